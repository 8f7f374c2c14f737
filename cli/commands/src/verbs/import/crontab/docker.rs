//! Understands the lines of a crontab that run a command in a service of Docker Compose.

use crate::verbs::import::compose::label_of;
use crate::verbs::import::shell_words;
use anyhow::{Context as _, Result, bail, ensure};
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
    is_compose: bool,
    /// The options before `exec` or `run` that have a value.
    of_project: Vec<(&'a str, &'a str)>,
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
                && let Some(call) = Self::parse(before, rest, program?)
            {
                return Some(call);
            }
        }
        None
    }

    fn parse(before: &'a str, mut rest: &'a str, program: &str) -> Option<Self> {
        let mut is_compose = program != "docker";
        let mut verb = None;
        let mut options = Vec::new();
        let mut of_project = Vec::new();
        loop {
            match (next_word(&mut rest), verb) {
                (option, _) if WITH_VALUE.contains(&option) => options.push((option, next_word(&mut rest))),
                (option, _) if option.starts_with('-') => options.extend(option.split_once('=')),
                ("compose", None) => is_compose = true,
                (word @ ("exec" | "run"), None) => {
                    (verb, of_project) = (Some(word), std::mem::take(&mut options));
                }
                ("", _) | (_, None) => return None,
                (service, Some(verb)) => {
                    return Some(Self {
                        before,
                        is_exec: verb == "exec",
                        is_compose,
                        of_project,
                        options,
                        service,
                        rest,
                    });
                }
            }
        }
    }

    /// Whether a scheduled service could do all that the line does. Conditions, pipes and files need the machine of the crontab.
    pub(super) fn is_plain(&self) -> bool {
        let before: Vec<&str> = self.before.split_whitespace().collect();
        let mut after = self.rest[before_operator(self.rest).len()..].split([' ', '>']);
        let is_log = |word: &str| {
            matches!(word, "" | "2" | "&" | "&1" | "/dev/null")
                || word.contains("/log/")
                || word.contains(".log")
        };
        self.is_compose
            && matches!(before[..], [] | ["cd", _, "&&"])
            && after.all(is_log)
            && self
                .options
                .iter()
                .all(|(option, _)| !matches!(*option, "-v" | "--volume"))
    }

    /// The name that Compose gives the project of the line, unless its file has another.
    fn project(&self) -> Option<String> {
        let value = |names: &[&str]| {
            self.of_project
                .iter()
                .find(|(option, _)| names.contains(option))
                .map(|(_, value)| *value)
        };
        let of_file = || {
            value(&["-f", "--file"])?
                .rsplit_once('/')
                .map(|(directory, _)| directory)
                .filter(|directory| *directory != ".")
        };
        let entered = || self.before.rsplit_once("cd ")?.1.split([' ', ';', '&']).next();
        let path = value(&["-p", "--project-name"])
            .or(value(&["--project-directory"]))
            .or_else(of_file)
            .or_else(entered)?;
        path.trim_end_matches('/').rsplit('/').next().map(label_of)
    }

    /// The same line with Bosun, which is `program`. Pipes and files stay on the machine of the crontab.
    pub(super) fn through(&self, program: &[String], namespace: Option<&str>) -> Result<String> {
        let namespace = namespace.with_context(|| {
            format!(
                "it needs the deployed {}; add -n with the namespace of its project",
                self.service
            )
        })?;
        let name = label_of(self.service);
        // Compose calls its containers PROJECT-SERVICE-1.
        let service = if self.is_compose {
            Some(name.as_str())
        } else {
            name.strip_prefix(&format!("{namespace}-"))
                .and_then(|name| name.strip_suffix("-1"))
        };
        let service = service.with_context(|| {
            format!(
                "{} may be no container of {namespace}; write `docker compose -p NAMESPACE exec SERVICE`",
                self.service
            )
        })?;
        if let Some(project) = self
            .project()
            .filter(|project| self.is_compose && project != namespace)
        {
            bail!(
                "it is for the project {project}, and -n names {namespace}; import it with another -n, or add `-p {namespace}` to the line if that is the same project"
            );
        }
        ensure!(
            Call::find(self.rest).is_none(),
            "it calls Docker twice; put it into a script that calls `bosun exec`"
        );
        let mut variables = Vec::new();
        for (option, value) in &self.options {
            ensure!(
                matches!(*option, "-e" | "--env"),
                "Bosun has nothing like {option} here; write the command without it"
            );
            variables.push(if value.contains('=') {
                format!("env {value} ")
            } else {
                format!("env {value}=\"${value}\" ")
            });
        }
        let variables = variables.concat();
        let verb = if self.is_exec { "exec -i" } else { "run -i --from" };
        Ok(format!(
            "{}{} -n {namespace} {verb} deployment/{service} -- {variables}{}",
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
                    service["environment"][name] = json!(value.trim_matches(['"', '\'']));
                }
                ("-e" | "--env", None) => service["environment"][value] = json!(null),
                ("-u" | "--user", _) => service["user"] = json!(value),
                ("-w" | "--workdir", _) => service["working_dir"] = json!(value),
                ("--entrypoint", _) => service["entrypoint"] = json!(value),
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
        yaml.lines()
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
