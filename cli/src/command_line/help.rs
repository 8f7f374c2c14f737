//! Owns the first page of help: the commands, grouped by task.

use clap::Command;
use clap::builder::Styles;
use std::fmt::Write as _;

/// The tasks, and the commands for each in the order in which people need them.
const TASKS: &[(&str, &[&str])] = &[
    (
        "See what runs and what happened",
        &[
            "status", "what-if", "get", "describe", "events", "history", "logs", "queue", "top", "ui", "wait",
        ],
    ),
    (
        "Keep Jobs going",
        &[
            "trigger", "stop", "retry", "resolve", "suspend", "resume", "pause",
        ],
    ),
    (
        "Deploy and change",
        &[
            "deploy", "run", "apply", "diff", "create", "import", "image", "edit", "patch", "scale",
            "rollout", "label", "annotate", "delete",
        ],
    ),
    ("Work in pods", &["exec", "cp", "attach", "port-forward"]),
    (
        "Look after nodes",
        &["cordon", "uncordon", "drain", "declare-off", "network"],
    ),
    (
        "Run a cluster",
        &[
            "up", "cluster", "chaos", "server", "servers", "agent", "keys", "backup", "volume",
        ],
    ),
    (
        "Let people and nodes in",
        &["invite", "login", "logout", "config", "kubeconfig"],
    ),
    ("Look things up", &["explain", "completion", "version"]),
];
/// Above commands that no task names.
const OTHERS: &str = "Other commands";

/// The template of the first page, for [`Command::help_template`].
pub(crate) fn template(command: &Command) -> String {
    let styles = Styles::styled();
    let header = styles.get_header();
    let literal = styles.get_literal();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    let width = visible(command).map(|verb| verb.get_name().len()).max();
    let width = width.unwrap_or_default();
    for (task, verbs) in grouped(command) {
        let mut text = format!("{header}{task}:{header:#}\n");
        for verb in verbs {
            let (name, about) = (verb.get_name(), verb.get_about());
            let about = about.map(ToString::to_string).unwrap_or_default();
            writeln!(text, "  {literal}{name:<width$}{literal:#}  {about}")
                .expect("a String takes everything");
        }
        template.push_str(&text);
        template.push('\n');
    }
    write!(template, "{header}Options:{header:#}\n{{options}}{{after-help}}")
        .expect("a String takes everything");
    template
}

fn visible(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|verb| !verb.is_hide_set())
}

/// All visible commands below their tasks. Tasks without any are left out.
fn grouped(command: &Command) -> Vec<(&'static str, Vec<&Command>)> {
    let find = |name: &&str| visible(command).find(|verb| verb.get_name() == *name);
    let is_known = |verb: &&Command| TASKS.iter().any(|(_, names)| names.contains(&verb.get_name()));
    let mut groups: Vec<(&str, Vec<&Command>)> = TASKS
        .iter()
        .map(|(task, names)| (*task, names.iter().filter_map(find).collect()))
        .collect();
    groups.push((OTHERS, visible(command).filter(|verb| !is_known(verb)).collect()));
    groups.retain(|(_, verbs)| !verbs.is_empty());
    groups
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::command;

    /// The longest line in the list of commands. It leaves a margin in a terminal of 80 columns.
    const WIDTH: usize = 72;

    #[test]
    fn every_command_has_a_task_and_a_short_description() {
        let command = command();
        let groups = grouped(&command);
        let others = groups.iter().find(|(task, _)| *task == OTHERS);
        let others = others.map(|(_, verbs)| verbs.iter().map(|verb| verb.get_name()).collect::<Vec<_>>());
        assert_eq!(others, None, "name them in TASKS");
        let count: usize = groups.iter().map(|(_, verbs)| verbs.len()).sum();
        assert_eq!(count, visible(&command).count(), "one is named twice");
        let page = command.clone().render_help().to_string();
        let (commands, _) = page.split_once("Options:").unwrap();
        for line in commands.lines().filter(|line| line.starts_with("  ")) {
            assert!(line.chars().count() <= WIDTH, "{line}");
        }
        assert!(
            page.contains("--namespace") && page.contains("bosun run examples/job.yaml"),
            "{page}"
        );
    }
}
