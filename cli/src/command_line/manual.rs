//! Owns `bosun manual`: the page for man(1). clap_mangen writes a page per command; this module joins them into one.

use anyhow::Result;
use bosun_commands::output::terminal::print_bytes;
use clap::Command;
use clap_mangen::Man;
use std::io::Write as _;

/// Prints the page.
pub(crate) fn run(program: Command) -> Result<()> {
    Ok(print_bytes(page(program)?.as_bytes())?)
}

fn page(mut program: Command) -> Result<String> {
    // Gives each command its full name.
    program.build();
    let mut page = Vec::new();
    let man = Man::new(program.clone());
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    man.render_synopsis_section(&mut page)?;
    man.render_options_section(&mut page)?;
    writeln!(page, ".SH COMMANDS")?;
    for command in commands_below(&program) {
        writeln!(
            page,
            ".SS {}",
            command.get_bin_name().unwrap_or_default().replace('-', r"\-")
        )?;
        let (man, mut sections) = (Man::new(command), Vec::new());
        man.render_synopsis_section(&mut sections)?;
        man.render_description_section(&mut sections)?;
        man.render_options_section(&mut sections)?;
        man.render_extra_section(&mut sections)?;
        // The sections of a command become paragraphs.
        for line in String::from_utf8(sections)?.lines() {
            writeln!(page, "{}", if line.starts_with(".SH") { ".PP" } else { line })?;
        }
    }
    // troff would print typographic forms of these characters, which nobody can paste into a shell.
    let page = String::from_utf8(page)?;
    Ok(page
        .replace('`', r"\(ga")
        .replace('^', r"\(ha")
        .replace('~', r"\(ti"))
}

/// All visible commands below a built command, depth first. The options that they inherit and `--help` are hidden.
pub(crate) fn commands_below(parent: &Command) -> Vec<Command> {
    // clap adds `help` to each command that has others, and below it all of these once more.
    let is_visible = |command: &&Command| !command.is_hide_set() && command.get_name() != "help";
    let mut commands = Vec::new();
    for command in parent.get_subcommands().filter(is_visible) {
        commands.push(command.clone().mut_args(|arg| {
            let is_inherited =
                arg.is_global_set() && parent.get_arguments().any(|own| own.get_id() == arg.get_id());
            let is_hidden = arg.is_hide_set() || is_inherited || arg.get_id() == "help";
            arg.hide(is_hidden)
        }));
        commands.extend(commands_below(command));
    }
    commands
}

#[cfg(test)]
mod tests {
    use super::page;

    #[test]
    fn the_page_has_each_command_and_the_global_options_once() {
        let page = page(crate::command_line::command()).unwrap();
        for name in ["bosun run", "bosun servers remove", r"bosun port\-forward"] {
            assert!(page.contains(&format!("\n.SS {name}\n")), "{name}: {page}");
        }
        for name in ["bosun supervisor", "bosun servers help"] {
            assert!(!page.contains(&format!(".SS {name}")), "{name}: {page}");
        }
        for help in ["The namespace to work in", "How long the invitation is valid"] {
            assert_eq!(page.matches(help).count(), 1, "{help}: {page}");
        }
        assert!(page.contains(r"bash > \(ti/.local"), "{page}");
    }
}
