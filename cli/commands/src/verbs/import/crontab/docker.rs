//! Understands the lines of a crontab that run a command in a service of Docker Compose.

use crate::verbs::import::compose::label_of;
use crate::verbs::import::shell_words;
use anyhow::{Result, bail, ensure};
use serde_json::json;

/// The options of Docker and Compose that take a value as the next word.
const WITH_VALUE: [&str; 21] = [
    "-f",
    "--file",
    "-p",
    "--project-name",
    "--project-directory",
    "--env-file",
    "--profile",
    "--ansi",
    "--progress",
    "-e",
    "--env",
    "-u",
    "--user",
    "-w",
    "--workdir",
    "--index",
    "--name",
    "--entrypoint",
    "-v",
    "--volume",
    "--label",
];

/// `docker compose exec`, `docker compose run` or `docker exec` in a command line.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Call<'a> {
    /// The text before the program.
    before: &'a str,
    pub(super) is_exec: bool,
    /// Those after `exec` or `run` that have a value.
    options: Vec<(&'a str, &'a str)>,
    /// For `docker exec`, the name of a container.
    service: &'a str,
    /// The command, and whatever the shell does after it.
    pub(super) rest: &'a str,
}

impl<'a> Call<'a> {
    pub(super) fn find(line: &'a str) -> Option<Self> {
        let mut rest = line;
        while !rest.is_empty() {
            let before = &line[..line.len() - rest.len()];
            let program = next_word(&mut rest).rsplit('/').next();
            // `docker run` starts an image, and no service.
            if (program == Some("docker-compose") || (program == Some("docker") && !rest.starts_with("run ")))
                && let Some(call) = Self::parse(before, rest)
            {
                return Some(call);
            }
        }
        None
    }

    fn parse(before: &'a str, mut rest: &'a str) -> Option<Self> {
        let (mut verb, mut options) = (None, Vec::new());
        loop {
            match (next_word(&mut rest), verb) {
                (option, _) if WITH_VALUE.contains(&option) => options.push((option, next_word(&mut rest))),
                (option, _) if option.starts_with('-') => options.extend(option.split_once('=')),
                ("compose", None) => {}
                (word @ ("exec" | "run"), None) => (verb, options) = (Some(word), Vec::new()),
                ("", _) | (_, None) => return None,
                (service, Some(verb)) => {
                    return Some(Self {
                        before,
                        is_exec: verb == "exec",
                        options,
                        service,
                        rest,
                    });
                }
            }
        }
    }

    /// The same line for `bosun exec`, which is `program`. Pipes and files stay on the machine of the crontab.
    pub(super) fn through(&self, program: &[String], namespace: Option<&str>) -> Result<String> {
        let Some(namespace) = namespace else {
            bail!(
                "it needs the running container of {}; add -n with the namespace of the deployed project",
                self.service
            );
        };
        ensure!(
            Call::find(self.rest).is_none(),
            "it calls Docker twice; put it into a script that calls `bosun exec`"
        );
        let mut variables = String::new();
        for (option, value) in &self.options {
            ensure!(
                matches!(*option, "-e" | "--env"),
                "`bosun exec` has nothing like {option}; write the command without it"
            );
            variables += &if value.contains('=') {
                format!("env {value} ")
            } else {
                format!("env {value}=\"${value}\" ")
            };
        }
        // Compose calls its containers PROJECT-SERVICE-1.
        let name = label_of(self.service);
        let service = name
            .strip_prefix(&format!("{namespace}-"))
            .and_then(|name| name.strip_suffix("-1"))
            .unwrap_or(&name);
        Ok(format!(
            "{}{} exec -i -n {namespace} deployment/{service} -- {variables}{}",
            self.before,
            shell_words(program),
            self.rest
        ))
    }

    /// The service to add to the Compose file in place of the line.
    pub(super) fn as_service(&self, program: &str, schedule: &str, zone: &str) -> String {
        let command = before_operator(self.rest).replace('$', "$$");
        let mut service = json!({
            "extends": self.service,
            // The shell of cron has expanded these.
            "command": if command.contains(['$', '`']) { json!(["sh", "-c", command]) } else { json!(command) },
            "deploy": {"replicas": 0},
            "x-bosun": {"schedule": schedule, "time_zone": zone},
        });
        for (option, value) in &self.options {
            let value = value.trim_matches(['"', '\'']);
            match (*option, value.split_once('=')) {
                ("-e" | "--env", Some((name, value))) => {
                    service["environment"][name] = json!(value.trim_matches(['"', '\'']))
                }
                ("-e" | "--env", None) => service["environment"][value] = json!(null),
                ("-u" | "--user", _) => service["user"] = json!(value),
                ("-w" | "--workdir", _) => service["working_dir"] = json!(value),
                ("--entrypoint", _) => service["entrypoint"] = json!(value),
                ("-v" | "--volume", _) => {
                    service["volumes"] = service["volumes"]
                        .as_array()
                        .into_iter()
                        .flatten()
                        .cloned()
                        .chain([json!(value)])
                        .collect()
                }
                _ => {}
            }
        }
        if let Some(fields) = service.as_object_mut().filter(|_| command.is_empty()) {
            fields.remove("command");
        }
        let yaml = crate::output::yaml::write_ordered(
            &json!({format!("{}-{program}", self.service): service}),
            &["extends", "command"],
        );
        let left_out = self.rest[before_operator(self.rest).len()..].trim();
        let remark = if left_out.is_empty() {
            String::new()
        } else {
            format!("# without: {left_out}\n")
        };
        (remark + &yaml)
            .lines()
            .fold(String::new(), |text, line| text + "\n  " + line)
    }
}

/// Takes the first word, in which quotes keep spaces.
fn next_word<'a>(rest: &mut &'a str) -> &'a str {
    let (word, others) = rest.split_at(find_unquoted(rest, char::is_whitespace));
    *rest = others.trim_start();
    word
}

/// The command up to a pipe, a redirection or the next command.
fn before_operator(text: &str) -> &str {
    let command = &text[..find_unquoted(text, |character| "|&;<>".contains(character))];
    command
        .strip_suffix(" 2")
        .or(command.strip_suffix(" 1"))
        .unwrap_or(command)
        .trim_end()
}

/// The position of the first such character outside of quotes, or the length of the text.
fn find_unquoted(text: &str, is_wanted: impl Fn(char) -> bool) -> usize {
    let (mut quote, mut is_escaped) = (None, false);
    let found = text.find(|character| {
        match (std::mem::take(&mut is_escaped), quote, character) {
            (false, None | Some('"'), '\\') => is_escaped = true,
            (false, None, '"' | '\'') => quote = Some(character),
            (false, Some(open), _) if open == character => quote = None,
            (false, None, _) => return is_wanted(character),
            _ => {}
        }
        false
    });
    found.unwrap_or(text.len())
}
