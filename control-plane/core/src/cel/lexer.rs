//! Splits an expression into tokens, and reads its literals.

use super::value::Value;

/// A symbol comes before its prefixes.
const SYMBOLS: [&str; 24] = [
    "==", "!=", "<=", ">=", "&&", "||", "<", ">", "+", "-", "*", "/", "%", "!", "?", ":", ".", ",", "(", ")",
    "[", "]", "{", "}",
];
const RESERVED: &str = "true false null in as break const continue else for function if import let loop package \
                        namespace return var void while";

#[derive(Clone, Debug)]
pub(super) enum Token<'a> {
    Symbol(&'a str),
    Name(&'a str),
    /// Without its sign, which decides whether the number fits.
    Integer(u64),
    Literal(Value),
    End,
}

/// Whether a variable may have this name.
pub(crate) fn is_identifier(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.chars().all(is_in_name)
        && !is_reserved(name)
}

pub(super) fn is_reserved(name: &str) -> bool {
    RESERVED.split(' ').any(|word| word == name)
}

/// The tokens, each with its offset. An error is the offset of a malformed token.
pub(super) fn tokens(source: &str) -> Result<Vec<(usize, Token<'_>)>, usize> {
    let mut tokens = Vec::new();
    let mut rest = source.trim_start();
    while !rest.is_empty() {
        let offset = source.len() - rest.len();
        if rest.starts_with("//") {
            take_while(&mut rest, |letter| letter != '\n');
        } else {
            tokens.push((offset, token(&mut rest).ok_or(offset)?));
        }
        rest = rest.trim_start();
    }
    Ok(tokens)
}

fn token<'a>(rest: &mut &'a str) -> Option<Token<'a>> {
    if matches!(rest.as_bytes(), [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..]) {
        return number(rest);
    }
    if let Some(symbol) = take_any(rest, &SYMBOLS) {
        return Some(Token::Symbol(symbol));
    }
    let word = take_while(rest, is_in_name);
    if matches!(word.to_ascii_lowercase().as_str(), "" | "r" | "b" | "br")
        && let Some(quote) = take_any(rest, &["'''", "\"\"\"", "'", "\""])
    {
        return quoted(rest, word, quote).map(Token::Literal);
    }
    Some(match word {
        "" => return None,
        "in" => Token::Symbol(word),
        "true" | "false" => Token::Literal(Value::Bool(word == "true")),
        "null" => Token::Literal(Value::Null),
        _ => Token::Name(word),
    })
}

fn number<'a>(rest: &mut &'a str) -> Option<Token<'a>> {
    let start = *rest;
    let radix = if take_any(rest, &["0x"]).is_some() { 16 } else { 10 };
    let is_digit = |letter: char| letter.is_digit(radix);
    let whole = take_while(rest, is_digit);
    let after_whole = rest.len();
    if matches!(rest.as_bytes(), [b'.', b'0'..=b'9', ..]) {
        take_any(rest, &["."]);
        take_while(rest, is_digit);
    }
    if take_any(rest, &["e+", "e-", "e", "E+", "E-", "E"]).is_some() {
        take_while(rest, is_digit);
    }
    if rest.len() < after_whole {
        let number: f64 = start[..start.len() - rest.len()].parse().ok()?;
        return number
            .is_finite()
            .then_some(Token::Literal(Value::Double(number)));
    }
    let number = u64::from_str_radix(whole, radix).ok()?;
    Some(match take_any(rest, &["u", "U"]) {
        Some(_) => Token::Literal(Value::Uint(number)),
        None => Token::Integer(number),
    })
}

/// A string or bytes, from after the opening quote.
fn quoted(rest: &mut &str, prefix: &str, quote: &'static str) -> Option<Value> {
    let (is_raw, is_bytes) = (prefix.contains(['r', 'R']), prefix.contains(['b', 'B']));
    let mut bytes = Vec::new();
    while take_any(rest, &[quote]).is_none() {
        let mut letter = take_letter(rest)?;
        if quote.len() == 1 && matches!(letter, '\n' | '\r') {
            return None;
        }
        if letter == '\r' {
            take_any(rest, &["\n"]);
            letter = '\n';
        } else if letter == '\\' && !is_raw {
            letter = escape(rest)?;
            if is_bytes {
                bytes.push(u8::try_from(letter).ok()?);
                continue;
            }
        }
        bytes.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
    }
    if is_bytes {
        return Some(Value::Bytes(bytes.into()));
    }
    str::from_utf8(&bytes).ok().map(Value::text)
}

fn escape(rest: &mut &str) -> Option<char> {
    let letter = take_letter(rest)?;
    let (mut code, digits, radix) = match letter {
        'x' | 'X' => (0, 2, 16),
        'u' => (0, 4, 16),
        'U' => (0, 8, 16),
        '0'..='3' => (letter.to_digit(8)?, 2, 8),
        '\\' | '\'' | '"' | '`' | '?' => return Some(letter),
        _ => return ('\x07'..='\r').nth("abtnvfr".find(letter)?),
    };
    for _ in 0..digits {
        code = code * radix + take_letter(rest)?.to_digit(radix)?;
    }
    char::from_u32(code)
}

fn is_in_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

pub(super) fn take_letter(rest: &mut &str) -> Option<char> {
    let letter = rest.chars().next()?;
    *rest = &rest[letter.len_utf8()..];
    Some(letter)
}

pub(super) fn take_any(rest: &mut &str, prefixes: &[&'static str]) -> Option<&'static str> {
    let prefix = *prefixes.iter().find(|prefix| rest.starts_with(**prefix))?;
    *rest = &rest[prefix.len()..];
    Some(prefix)
}

pub(super) fn take_while<'a>(rest: &mut &'a str, is_wanted: impl Fn(char) -> bool) -> &'a str {
    let (taken, tail) = rest.split_at(rest.find(|letter| !is_wanted(letter)).unwrap_or(rest.len()));
    *rest = tail;
    taken
}
