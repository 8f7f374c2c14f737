//! Owns `bosun manual`: the page for man(1). It has the texts of `--help`, so that it lacks no command.

use crate::output::terminal::print_bytes;
use crate::version::VERSION;
use anyhow::Result;
use clap::Command;

/// How long lines may be: what man(1) leaves of a terminal of 80 columns.
pub(crate) const WIDTH: usize = 72;

/// Prints the page.
pub(crate) fn run(program: Command) -> Result<()> {
    Ok(print_bytes(page(program).as_bytes())?)
}

fn page(mut program: Command) -> String {
    // Gives each command its full name.
    program.build();
    let about = program.get_about().map(ToString::to_string).unwrap_or_default();
    let head = format!(
        ".TH BOSUN 1 \"\" \"bosun {VERSION}\"\n.SH NAME\nbosun \\- {}\n",
        escape(&about)
    );
    let overview = help(program.clone());
    let mut commands = String::new();
    add_commands(&mut commands, &program);
    format!("{head}.SH DESCRIPTION\n{overview}.SH COMMANDS\n{commands}")
}

/// Adds a section for each command below this one.
fn add_commands(page: &mut String, parent: &Command) {
    // The library adds `help` to each command that has others, and below it all of these once more.
    let is_told = |command: &&Command| !command.is_hide_set() && command.get_name() != "help";
    for command in parent.get_subcommands().filter(is_told) {
        let name = command.get_bin_name().unwrap_or_default();
        let without_global = command.clone().mut_args(|arg| {
            let is_hidden = arg.is_hide_set() || arg.is_global_set();
            arg.hide(is_hidden)
        });
        page.extend([".SS ", &escape(name), "\n", &help(without_global)]);
        add_commands(page, command);
    }
}

/// The text of `--help`, with its own line breaks.
fn help(command: Command) -> String {
    let text = command.term_width(WIDTH).render_long_help().to_string();
    format!(".nf\n{}\n.fi\n", escape(text.trim_end()))
}

/// Keeps troff from taking characters for its own, and from printing typographic ones, which nobody can paste into a shell.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for line in text.lines() {
        if !escaped.is_empty() {
            escaped.push('\n');
        }
        // A line that begins with a dot would be a request.
        escaped.push_str("\\&");
        for character in line.chars() {
            match character {
                '\\' => escaped.push_str("\\e"),
                '-' => escaped.push_str("\\-"),
                '\'' => escaped.push_str("\\(aq"),
                '`' => escaped.push_str("\\(ga"),
                '^' => escaped.push_str("\\(ha"),
                '~' => escaped.push_str("\\(ti"),
                other => escaped.push(other),
            }
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::{escape, page};

    #[test]
    fn the_page_has_each_command_and_the_global_options_once() {
        let page = page(crate::command_line::command());
        for name in ["bosun run", "bosun servers remove", "bosun port\\-forward"] {
            assert!(page.contains(&format!("\n.SS \\&{name}\n")), "{name}: {page}");
        }
        for name in ["bosun supervisor", "bosun servers help"] {
            assert!(!page.contains(&format!(".SS \\&{name}")), "{name}: {page}");
        }
        assert_eq!(page.matches("\\-\\-namespace <NAME>").count(), 1, "{page}");
    }

    #[test]
    fn troff_takes_no_text_for_its_own() {
        assert_eq!(escape(".x 'a-b'\n\\n"), "\\&.x \\(aqa\\-b\\(aq\n\\&\\en");
    }
}
