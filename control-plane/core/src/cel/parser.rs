//! Builds the syntax tree of an expression, by precedence climbing.

use super::functions;
use super::lexer::{self, Token};
use super::syntax::{DEPTH_MAX, Expression, Operation, too_deep};
use super::value::Value;

/// Source: Kubernetes, which counts characters.
const SOURCE_BYTES_MAX: usize = 100_000;
/// Binary operators, from the lowest precedence to the highest.
const OPERATORS: [&[&str]; 5] = [
    &["||"],
    &["&&"],
    &["==", "!=", "<", "<=", ">", ">=", "in"],
    &["+", "-"],
    &["*", "/", "%"],
];

/// Fails for wrong syntax and unknown functions. Variables and types are left to the checker.
pub(crate) fn parse(source: &str) -> Result<Expression, String> {
    if source.len() > SOURCE_BYTES_MAX {
        return Err(format!(
            "the expression has more than {SOURCE_BYTES_MAX} bytes: split it"
        ));
    }
    let mut tokens = lexer::tokens(source)
        .map_err(|offset| syntax_error(source, offset, "a name, literal or operator"))?;
    tokens.reverse();
    let mut parser = Parser {
        source,
        tokens,
        depth: 0,
    };
    let expression = parser.expression(0)?;
    if !parser.tokens.is_empty() {
        return Err(parser.expected("an operator"));
    }
    Ok(expression)
}

struct Parser<'a> {
    source: &'a str,
    /// The next token is the last.
    tokens: Vec<(usize, Token<'a>)>,
    depth: usize,
}

impl<'a> Parser<'a> {
    /// Takes only the operators from `OPERATORS[lowest]` on. All recursion passes through here.
    fn expression(&mut self, lowest: usize) -> Result<Expression, String> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(too_deep());
        }
        let mut left = self.unary()?;
        while let Token::Symbol(symbol) = self.peek()
            && let Some(level) = OPERATORS.iter().position(|level| level.contains(&symbol))
            && level >= lowest
        {
            self.tokens.pop();
            let mut operands = vec![left, self.expression(level + 1)?];
            while matches!(symbol, "||" | "&&") && self.take(symbol) {
                operands.push(self.expression(level + 1)?);
            }
            left = match symbol {
                "||" => Expression::new(Operation::Or, operands),
                "&&" => Expression::new(Operation::And, operands),
                _ => Expression::call(symbol, operands),
            }?;
        }
        if lowest == 0 && self.take("?") {
            let then = self.expression_before(":")?;
            left = Expression::new(Operation::Conditional, vec![left, then, self.expression(0)?])?;
        }
        self.depth -= 1;
        Ok(left)
    }

    fn expression_before(&mut self, end: &str) -> Result<Expression, String> {
        let expression = self.expression(0)?;
        self.require(end)?;
        Ok(expression)
    }

    fn unary(&mut self) -> Result<Expression, String> {
        let mut signs = Vec::new();
        while let Token::Symbol(sign @ ("!" | "-")) = self.peek() {
            self.tokens.pop();
            signs.push(sign);
        }
        let mut operand = self.primary(&mut signs)?;
        while let Token::Symbol(symbol @ ("." | "[")) = self.peek() {
            self.tokens.pop();
            if self.take("?") {
                operand = Expression::new(Operation::Optional, vec![operand])?;
            }
            operand = match symbol {
                "." => self.member(operand),
                _ => Expression::new(Operation::Index, vec![operand, self.expression_before("]")?]),
            }?;
        }
        signs
            .into_iter()
            .try_rfold(operand, |operand, sign| Expression::call(sign, vec![operand]))
    }

    /// An integer takes its minus out of `signs`, because the lowest integer has no positive counterpart.
    fn primary(&mut self, signs: &mut Vec<&str>) -> Result<Expression, String> {
        let (offset, token) = self.tokens.pop().unwrap_or((self.source.len(), Token::End));
        let (operation, operands) = match token {
            Token::Literal(value) => (Operation::Literal(value), Vec::new()),
            Token::Integer(number) => {
                let sign = signs.pop_if(|sign| *sign == "-").map_or(1, |_| -1);
                let number = i64::try_from(i128::from(number) * sign)
                    .map_err(|_| syntax_error(self.source, offset, "an integer of 64 bits"))?;
                (Operation::Literal(Value::Int(number)), Vec::new())
            }
            Token::Name(name) if self.take("(") => return Expression::call(name, self.elements(")")?),
            Token::Name(name) => (Operation::Variable(name.into()), Vec::new()),
            Token::Symbol("(") => return self.expression_before(")"),
            Token::Symbol("[") => (Operation::List, self.elements("]")?),
            Token::Symbol("{") => (Operation::Map, self.elements("}")?),
            Token::Symbol(_) | Token::End => return Err(syntax_error(self.source, offset, "a value")),
        };
        Expression::new(operation, operands)
    }

    /// What follows a dot: a field, a method, or the rest of the name of a function or type.
    fn member(&mut self, operand: Expression) -> Result<Expression, String> {
        let Token::Name(name) = self.peek() else {
            return Err(self.expected("a name"));
        };
        self.tokens.pop();
        let qualified = match &operand.operation {
            Operation::Variable(prefix) => format!("{prefix}.{name}"),
            _ => String::new(),
        };
        if qualified == "google.protobuf" || Value::type_named(&qualified).is_some() {
            return Expression::new(Operation::Variable(qualified.into()), Vec::new());
        }
        if !self.take("(") {
            return Expression::new(Operation::Select(name.into()), vec![operand]);
        }
        let mut operands = self.elements(")")?;
        if functions::find(&qualified).is_some() {
            return Expression::call(&qualified, operands);
        }
        operands.insert(0, operand);
        Expression::call(&format!(".{name}"), operands)
    }

    /// The arguments of a call, the elements of a list, or the keys and values of a map.
    fn elements(&mut self, end: &str) -> Result<Vec<Expression>, String> {
        let mut elements = Vec::new();
        while !self.take(end) {
            let is_optional = end != ")" && self.take("?");
            if end == "}" {
                elements.push(self.expression_before(":")?);
            }
            let mut element = self.expression(0)?;
            if is_optional {
                element = Expression::new(Operation::IfPresent, vec![element])?;
            }
            elements.push(element);
            if !self.take(",") {
                self.require(end)?;
                break;
            }
            if matches!(self.peek(), Token::Symbol(")")) {
                return Err(self.expected("a value"));
            }
        }
        Ok(elements)
    }

    fn peek(&self) -> Token<'a> {
        self.tokens.last().map_or(Token::End, |(_, token)| token.clone())
    }

    fn take(&mut self, symbol: &str) -> bool {
        self.tokens
            .pop_if(|(_, token)| matches!(token, Token::Symbol(next) if *next == symbol))
            .is_some()
    }

    fn require(&mut self, symbol: &str) -> Result<(), String> {
        if self.take(symbol) {
            return Ok(());
        }
        Err(self.expected(&format!("'{symbol}'")))
    }

    fn expected(&self, what: &str) -> String {
        let offset = self
            .tokens
            .last()
            .map_or(self.source.len(), |(offset, _)| *offset);
        syntax_error(self.source, offset, what)
    }
}

fn syntax_error(source: &str, offset: usize, expected: &str) -> String {
    match &source[offset..] {
        "" => format!("Syntax error: expected {expected} at the end"),
        rest => format!(
            "Syntax error: expected {expected} at byte {}: {rest:.20}",
            offset + 1
        ),
    }
}
