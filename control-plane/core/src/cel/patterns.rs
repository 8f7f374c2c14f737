//! Regular expressions in the dialect of Go, which schemas and rules are written for, within a limit of memory.

use std::sync::Arc;

use imbl::OrdMap;
use regex::{Regex, RegexBuilder};

use super::lexer::{take_any, take_letter, take_while};

const PATTERN_BYTES_MAX: usize = 16 * 1024;
/// For the compiled patterns of one [`Patterns`]. A single `\pL{1,256}` takes more than 10 MiB.
const COMPILED_BYTES_MAX: usize = 64 << 20;
/// The library does not tell the size of a compiled pattern, so each counts with the first of these sizes that it fits into.
const COMPILED_SIZES: [usize; 4] = [16 << 10, 256 << 10, 2 << 20, 16 << 20];
/// For `a{n}`. Source: Go.
const REPEATS_MAX: usize = 1000;

/// Compiles each pattern once. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct Patterns {
    compiled: OrdMap<String, Arc<Regex>>,
    /// Failed attempts count too, because they take as long.
    bytes: usize,
}

impl Patterns {
    /// Fails if the pattern is malformed, or too large alone or together with the earlier ones.
    pub(crate) fn compile(&mut self, pattern: &str) -> Result<Arc<Regex>, String> {
        if let Some(regex) = self.compiled.get(pattern) {
            return Ok(regex.clone());
        }
        let invalid = |why: &str| format!("invalid regular expression `{pattern:.60}`: {why}");
        if pattern.len() > PATTERN_BYTES_MAX {
            return Err(invalid(&format!("it has more than {PATTERN_BYTES_MAX} bytes")));
        }
        let mut builder = RegexBuilder::new(&translate(pattern).map_err(invalid)?);
        let before = self.bytes;
        for size in COMPILED_SIZES
            .into_iter()
            .filter(|size| before + size <= COMPILED_BYTES_MAX)
        {
            self.bytes = before + size;
            match builder
                .octal(true)
                .nest_limit(64)
                .size_limit(size)
                .dfa_size_limit(size)
                .build()
            {
                Ok(regex) => {
                    let regex = Arc::new(regex);
                    self.compiled.insert(pattern.to_owned(), regex.clone());
                    return Ok(regex);
                }
                Err(regex::Error::Syntax(why)) => {
                    return Err(invalid(why.rsplit("error: ").next().unwrap_or(&why)));
                }
                Err(_) => {}
            }
        }
        Err(invalid(
            "the patterns take too much memory: use fewer, and limit lengths without counts such as {1,256}",
        ))
    }
}

/// Go has only ASCII in `\d`, `\s`, `\w` and `\b`, and takes more characters literally than the crate regex.
fn translate(mut rest: &str) -> Result<String, &'static str> {
    let mut out = String::new();
    while let Some(letter) = take_letter(&mut rest) {
        match letter {
            '\\' => out += &escape(&mut rest)?,
            '[' => class(&mut rest, &mut out)?,
            '{' => {
                let counts = take_while(&mut rest, |letter| letter.is_ascii_digit() || letter == ',');
                if !rest.starts_with('}')
                    || counts.is_empty()
                    || counts.starts_with(',')
                    || counts.matches(',').count() > 1
                {
                    out.push('\\');
                } else if counts
                    .split(',')
                    .any(|count| count.parse().is_ok_and(|count: usize| count > REPEATS_MAX))
                {
                    return Err("a repeat count is above 1000");
                }
                out.extend(["{", counts]);
            }
            // Go allows one name for several groups.
            '(' if !rest.starts_with("?<=")
                && !rest.starts_with("?<!")
                && take_any(&mut rest, &["?P<", "?<"]).is_some() =>
            {
                rest = rest.split_once('>').ok_or("a group's name has no end")?.1;
                out += "(?:";
            }
            '(' if !rest.starts_with('?') => out += "(?:",
            _ => out.push(letter),
        }
    }
    Ok(out)
}

/// From after the opening bracket.
fn class(rest: &mut &str, out: &mut String) -> Result<(), &'static str> {
    out.extend(["[", take_any(rest, &["^"]).unwrap_or_default()]);
    loop {
        let member = class_member(rest)?;
        out.push_str(&member);
        let is_set = ["[", r"\p", r"\P"].iter().any(|start| member.starts_with(*start));
        if !is_set && !rest.starts_with("-]") && take_any(rest, &["-"]).is_some() {
            out.push('-');
            out.push_str(&class_member(rest)?);
        }
        if take_any(rest, &["]"]).is_some() {
            out.push(']');
            return Ok(());
        }
    }
}

fn class_member(rest: &mut &str) -> Result<String, &'static str> {
    if let Some((name, tail)) = rest.strip_prefix("[:").and_then(|tail| tail.split_once(":]"))
        && name
            .chars()
            .all(|letter| letter.is_ascii_lowercase() || letter == '^')
    {
        *rest = tail;
        return Ok(format!("[:{name}:]"));
    }
    match take_letter(rest).ok_or("a closing ] is missing")? {
        '\\' => escape(rest),
        letter => Ok(literal(letter)),
    }
}

/// From after the backslash.
fn escape(rest: &mut &str) -> Result<String, &'static str> {
    let letter = take_letter(rest).ok_or("it ends with a backslash")?;
    let not = if letter.is_ascii_uppercase() { "^" } else { "" };
    Ok(match letter {
        'd' | 'D' => format!("[{not}0-9]"),
        's' | 'S' => format!(r"[{not}\t\n\f\r ]"),
        'w' | 'W' => format!("[{not}0-9A-Za-z_]"),
        'b' | 'B' => format!(r"(?-u:\{letter})"),
        'Q' => {
            let (quoted, tail) = rest.split_once(r"\E").unwrap_or((*rest, ""));
            *rest = tail;
            regex::escape(quoted)
        }
        'p' | 'P' | 'x' if rest.starts_with('{') => {
            let (name, tail) = rest[1..].split_once('}').ok_or("a closing } is missing")?;
            *rest = tail;
            match name.strip_prefix('^') {
                Some(name) => format!(r"[^\{letter}{{{name}}}]"),
                None => format!(r"\{letter}{{{name}}}"),
            }
        }
        'p' | 'P' | 'x' => {
            let length = if letter == 'x' { 2 } else { 1 };
            let (name, tail) = rest.split_at_checked(length).ok_or("an escape is incomplete")?;
            *rest = tail;
            format!(r"\{letter}{name}")
        }
        '1'..='7' if !rest.starts_with(|next: char| next.is_digit(8)) => {
            return Err("backreferences are not supported");
        }
        '0'..='7' | 'a' | 'f' | 'n' | 'r' | 't' | 'v' | 'A' | 'z' => format!(r"\{letter}"),
        _ if letter.is_alphanumeric() => return Err("it has an unknown escape"),
        _ => literal(letter),
    })
}

fn literal(letter: char) -> String {
    regex::escape(letter.encode_utf8(&mut [0; 4]))
}
