//! The lines of a crontab. Pure. Sources: crontab(5), and the parsers of Debian's cron 3.0pl1 and of cronie.

use super::schedule;
use anyhow::{Context as _, Result, ensure};

/// One line of a crontab.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Line {
    /// An empty line or a comment.
    Blank,
    /// A variable for the entries below.
    Variable { name: String, value: String },
    /// The schedule as a CronJob has it, and the rest: the command, or a user and the command.
    Entry {
        schedule: String,
        has_range_to_sunday: bool,
        rest: String,
    },
}

/// Whose rules count where the programs differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    /// Ignores CRON_TZ and RANDOM_DELAY, and reads `\\` in a command as `\`.
    Debian,
    /// The cron of Red Hat, SUSE and Arch.
    Cronie,
    /// The crond of Alpine. `%` is plain text, and a line does not start while its last run goes on.
    Busybox,
}

/// Each line of a file, or why it cannot be imported. Fails if the file is not text.
pub(super) fn parse_file(bytes: &[u8]) -> Result<Vec<Result<Line>>> {
    // A comment in an old encoding does no harm.
    let text = bosun_yaml::decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes));
    ensure!(
        !text.contains('\0'),
        "this is not a text file; `crontab -l` prints a crontab"
    );
    let end = if text.contains('\n') { '\n' } else { '\r' };
    Ok(text.split(end).map(parse).collect())
}

/// Reads one line.
pub(super) fn parse(line: &str) -> Result<Line> {
    let line = line
        .trim_start_matches('\u{feff}')
        .trim_start()
        .trim_end_matches('\r');
    if line.is_empty() || line.starts_with('#') {
        return Ok(Line::Blank);
    }
    ensure!(
        !line.contains(char::REPLACEMENT_CHARACTER),
        "it is not UTF-8 text; save the file as UTF-8"
    );
    if let Some((name, value)) = line.split_once('=')
        && !name.is_empty()
        && !name.trim_end().contains(char::is_whitespace)
    {
        return Ok(Line::Variable {
            name: unquoted(name)?,
            value: unquoted(value)?,
        });
    }
    ensure!(
        first_word(line).0 != "export",
        "cron knows no `export`; write NAME=VALUE"
    );
    // With a dash, cronie leaves the command out of the system's log.
    let mut rest = line.strip_prefix('-').unwrap_or(line);
    let mut fields = vec![""; if rest.starts_with('@') { 1 } else { 5 }];
    for field in &mut fields {
        (*field, rest) = first_word(rest);
    }
    ensure!(
        !rest.is_empty(),
        "expected five time fields and a command, NAME=VALUE, or # before a comment"
    );
    ensure!(
        !rest.starts_with(['*', '?']),
        "it has more than five time fields; cron has none for seconds or years"
    );
    Ok(Line::Entry {
        schedule: schedule::translate(&fields, rest)?,
        has_range_to_sunday: schedule::has_range_to_sunday(&fields),
        rest: rest.to_owned(),
    })
}

/// The first word of a text, and what follows the blanks behind that word.
pub(super) fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim_start())
}

fn unquoted(text: &str) -> Result<String> {
    let text = text.trim();
    let Some(quote @ ('"' | '\'')) = text.chars().next() else {
        return Ok(text.to_owned());
    };
    let inner = text[1..]
        .strip_suffix(quote)
        .filter(|inner| !inner.contains(quote));
    inner
        .map(str::to_owned)
        .context("quotes must enclose the whole value, and no comment may follow")
}

/// The text for the shell, and its standard input, which follows the first `%` without a backslash.
pub(super) fn command_and_input(text: &str, dialect: Dialect) -> (String, String) {
    if dialect == Dialect::Busybox {
        return (text.trim_end().to_owned(), String::new());
    }
    let mut command = String::new();
    let mut chars = text.chars();
    while let Some(char) = chars.next() {
        match char {
            '%' => break,
            '\\' => match chars.next() {
                Some('%') => command.push('%'),
                Some('\\') if dialect == Dialect::Debian => command.push('\\'),
                other => command.extend(std::iter::once('\\').chain(other)),
            },
            _ => command.push(char),
        }
    }
    let parts: Vec<_> = chars
        .as_str()
        .split("\\%")
        .map(|part| part.replace('%', "\n"))
        .collect();
    let mut input = parts.join("%");
    if !input.is_empty() && !input.ends_with('\n') {
        input.push('\n');
    }
    (command.trim_end().to_owned(), input)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_debian_halves_backslashes() {
        assert_eq!(command_and_input(r"a\\b\\%c", Dialect::Debian).0, r"a\b\");
        assert_eq!(command_and_input(r"a\\b\\%c", Dialect::Cronie).0, r"a\\b\\");
        assert_eq!(
            command_and_input("echo 100%done", Dialect::Busybox).0,
            "echo 100%done"
        );
    }
}
