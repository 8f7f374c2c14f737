//! Makes a CronJob of each entry of a crontab: its name, user, variables and command.

use super::Options;
use super::line::{self, Dialect, Line};
use super::machine::{self, Machine};
use crate::verbs::command_pod::CommandPod;
use crate::verbs::import::name_part;
use anyhow::{Context as _, Result, ensure};
use bosun_core::cron::TimeZones;
use bosun_core::kinds::cron_job::SCHEDULE_RULES_ANNOTATION;
use bosun_core::kinds::cron_job::crontab::{LABEL, SOURCE_ANNOTATION};
use bosun_proto::pod_runtime::BACKGROUND_SECONDS;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// How long background processes may outlive their command: enough for a mail or an upload.
pub(super) const BACKGROUND_SECONDS_DEFAULT: u32 = 3600;
/// How much of the crontab's and the program's name is kept. With a number, they fit the 52 characters of a CronJob's name.
const PREFIX_MAX: usize = 28;
const PROGRAM_MAX: usize = 17;
/// cron makes up for five minutes if it wakes late, and for nothing after it was off.
const LATE_SECONDS_MAX: u32 = 300;
/// The longest `bosun.dev/jitter`.
const DELAY_MINUTES_MAX: u32 = 24 * 60;
/// Commands that only prepare the work of a line, and programs that only start another one. Neither makes a good name.
const PREPARATIONS: [&str; 8] = ["cd", "test", "[", ".", "source", "sleep", "export", "command"];
const STARTERS: [&str; 11] = [
    "sh", "bash", "env", "exec", "nice", "ionice", "timeout", "php", "perl", "python", "python3",
];

/// One file.
pub(super) struct Crontab {
    /// What messages call it.
    pub(super) source: String,
    /// Tells it from other crontabs, and is the same at each import.
    pub(super) origin: String,
    /// What the names of its CronJobs begin with.
    pub(super) name: String,
    /// The user of all commands; `None` if each line names its own.
    pub(super) owner: Option<String>,
    pub(super) lines: Vec<Result<Line>>,
}

/// What became of a crontab, by line numbers.
#[derive(Default)]
pub(super) struct Converted {
    pub(super) cron_jobs: Vec<(usize, Value)>,
    pub(super) warnings: Vec<(usize, String)>,
    pub(super) left_out: Vec<(usize, String)>,
}

/// Converts crontabs, and gives no name twice.
pub(super) struct Converter<'a> {
    options: &'a Options,
    machine: &'a Machine,
    zone: &'a str,
    /// The only node that runs the commands.
    node: Option<&'a str>,
    /// The names that were given, each with the last number that was put behind it.
    names: BTreeMap<String, usize>,
}

impl<'a> Converter<'a> {
    pub(super) fn new(
        options: &'a Options,
        machine: &'a Machine,
        zone: &'a str,
        node: Option<&'a str>,
    ) -> Self {
        Self {
            options,
            machine,
            zone,
            node,
            names: BTreeMap::new(),
        }
    }

    /// Converts each line that can be kept.
    pub(super) fn convert(&mut self, crontab: &Crontab) -> Converted {
        let mut converted = Converted::default();
        let mut variables = self.machine.variables.clone();
        for (number, line) in (1..).zip(&crontab.lines) {
            match line {
                Ok(Line::Blank) => {}
                Ok(Line::Variable { name, value }) => {
                    let warning = variable_warning(name, value, self.machine.dialect);
                    converted
                        .warnings
                        .extend(warning.map(|text| (number, format!("{name} {text}"))));
                    variables.insert(name.clone(), value.clone());
                }
                Ok(Line::Entry {
                    schedule,
                    has_range_to_sunday,
                    rest,
                }) => {
                    let mut warnings = self.command_warnings(crontab, rest, &variables["PATH"]);
                    if *has_range_to_sunday && self.machine.dialect == Dialect::Debian {
                        warnings.push("the range of days up to Sunday takes effect, as in cronie; Debian's cron skips it".to_owned());
                    }
                    converted
                        .warnings
                        .extend(warnings.into_iter().map(|text| (number, text)));
                    match self.cron_job(crontab, schedule, rest, &variables) {
                        Ok(cron_job) => converted.cron_jobs.push((number, cron_job)),
                        Err(error) => converted.left_out.push((number, format!("{error:#}"))),
                    }
                }
                Err(error) => converted.left_out.push((number, format!("{error:#}"))),
            }
        }
        converted
    }

    fn command_warnings(&self, crontab: &Crontab, rest: &str, path: &str) -> Vec<String> {
        let mut warnings = Vec::new();
        if rest.contains("+%") && self.machine.dialect != Dialect::Busybox {
            warnings.push(
                r"the command ends at the first %, as in cron; write \% in the format of a date".to_owned(),
            );
        }
        let (word, arguments) = line::first_word(rest);
        let is_user_guessed = crontab.owner.is_some() && self.options.user.is_none();
        if is_user_guessed
            && !arguments.is_empty()
            && !PREPARATIONS.contains(&word)
            && self.machine.may_be_user(word, path)
        {
            warnings.push(format!(
                "{word:?} is taken for a program, but is not on the PATH of this line; add --system if the lines name their users, \
                 or else --user NAME"
            ));
        }
        warnings
    }

    fn cron_job(
        &mut self,
        crontab: &Crontab,
        schedule: &str,
        rest: &str,
        variables: &BTreeMap<String, String>,
    ) -> Result<Value> {
        let (user, text) = crontab
            .owner
            .as_deref()
            .map_or_else(|| line::first_word(rest), |owner| (owner, rest));
        // With -n, cronie mails the output only after a failure.
        let (command, input) = line::command_and_input(text.trim_start_matches("-n "), self.machine.dialect);
        ensure!(!command.is_empty(), "it has no command for the user {user:?}");
        let variable = |name: &str| {
            variables
                .get(name)
                .map(String::as_str)
                .filter(|value| !value.is_empty())
        };
        let zone = variable("CRON_TZ").unwrap_or(self.zone);
        TimeZones::default().find(Some(zone)).context("CRON_TZ")?;
        let mut annotations = json!({SCHEDULE_RULES_ANNOTATION: "cron", SOURCE_ANNOTATION: crontab.origin});
        if let Some(text) = variable("RANDOM_DELAY").filter(|text| *text != "0") {
            let minutes = text
                .parse::<u32>()
                .ok()
                .filter(|minutes| *minutes <= DELAY_MINUTES_MAX);
            let minutes = minutes.with_context(|| {
                format!("RANDOM_DELAY is {text:?}; give up to {DELAY_MINUTES_MAX} minutes")
            })?;
            annotations["bosun.dev/jitter"] = json!(format!("{minutes}m"));
        }
        let words = shell_words(&variables["SHELL"], &command, &input);
        let job = self.job_spec(user, &words, variables.clone())?;
        let prefix = prefix(&crontab.name);
        let name = self.unused_name(&format!("{prefix}-{}", program_name(&command)));
        let mut cron_job = json!({
            "apiVersion": "batch/v1",
            "kind": "CronJob",
            "metadata": {"name": name, "labels": {LABEL: prefix}, "annotations": annotations},
            "spec": {
                "schedule": schedule,
                "timeZone": zone,
                "startingDeadlineSeconds": LATE_SECONDS_MAX,
                "jobTemplate": {
                    // Otherwise the runs for a node that is down would pile up, and all start when it returns.
                    "metadata": {"annotations": {"bosun.dev/start-deadline": format!("{LATE_SECONDS_MAX}s")}},
                    "spec": job,
                },
            },
        });
        if self.machine.dialect == Dialect::Busybox {
            cron_job["spec"]["concurrencyPolicy"] = json!("Forbid");
        }
        Ok(cron_job)
    }

    fn job_spec(
        &self,
        user_name: &str,
        words: &[String],
        mut variables: BTreeMap<String, String>,
    ) -> Result<Value> {
        let user = self.machine.user(user_name)?;
        variables.insert("LOGNAME".to_owned(), user_name.to_owned());
        variables
            .entry("USER".to_owned())
            .or_insert_with(|| user_name.to_owned());
        let seconds = variables
            .entry(BACKGROUND_SECONDS.to_owned())
            .or_insert_with(|| BACKGROUND_SECONDS_DEFAULT.to_string());
        ensure!(
            seconds.parse::<u32>().is_ok(),
            "{BACKGROUND_SECONDS} is {seconds:?}; give a number of seconds"
        );
        let home = variables.entry("HOME".to_owned()).or_insert(user.home);
        let is_on_host = self.options.image.is_none();
        // Debian's cron also runs the commands of users without a home, such as nobody.
        let workdir = (is_on_host && machine::has_folder(home)).then(|| PathBuf::from(home.as_str()));
        let pod = CommandPod {
            image: self.options.image.clone(),
            node: self.node.map(str::to_owned),
            workdir,
            env: variables.into_iter().collect(),
            ..CommandPod::default()
        };
        let mut job = pod.job_spec(words)?;
        let spec = &mut job["template"]["spec"];
        spec["securityContext"] = json!({"runAsUser": user.uid, "runAsGroup": user.gid});
        if !user.groups.is_empty() {
            spec["securityContext"]["supplementalGroups"] = json!(user.groups);
        }
        if is_on_host {
            // Commands such as logrotate send signals to other processes of the machine.
            spec["hostPID"] = json!(true);
        }
        Ok(job)
    }

    fn unused_name(&mut self, wanted: &str) -> String {
        let (mut name, mut number) = (wanted.to_owned(), self.names.get(wanted).copied().unwrap_or(1));
        while self.names.contains_key(&name) {
            number += 1;
            name = format!("{wanted}-{number}");
        }
        self.names
            .extend([(name.clone(), 1), (wanted.to_owned(), number)]);
        name
    }
}

fn variable_warning(name: &str, value: &str, dialect: Dialect) -> Option<&'static str> {
    match name {
        _ if value.is_empty() => None,
        "MAILTO" => Some("has no effect: `bosun logs` shows the output, and a Notification reports failures"),
        "CRON_TZ" | "RANDOM_DELAY" if dialect != Dialect::Cronie => {
            Some("takes effect, as in cronie; the crons of Debian and BusyBox ignore it")
        }
        "PATH" if value.contains('$') => Some("keeps its $ as text, as in cron; write out the folders"),
        _ => None,
    }
}

fn shell_words(shell: &str, command: &str, input: &str) -> Vec<String> {
    // The variable is still set where the runtime does not wait for background processes, as in an image.
    let may_fork = command.replace("&&", "").replace(">&", "").contains('&');
    let command = if may_fork {
        format!(r#"[ -z "${BACKGROUND_SECONDS}" ] || trap wait EXIT; {command}"#)
    } else {
        command.to_owned()
    };
    let mut words = Vec::new();
    if !input.is_empty() {
        words.extend(["/bin/sh", "-c", r#"printf %s "$1" | "$2" "$3" "$4""#, "sh", input]);
    }
    words.extend([shell, "-c", command.as_str()]);
    words.into_iter().map(str::to_owned).collect()
}

/// `backup` for `cd /srv && nice ./backup.sh --all`.
fn program_name(command: &str) -> String {
    let commands = command.split(['&', '|', ';', '(', '{']).map(str::trim);
    commands
        .filter(|command| !PREPARATIONS.contains(&line::first_word(command).0))
        .flat_map(str::split_whitespace)
        .filter(|word| !word.contains('='))
        .filter_map(|word| word.rsplit('/').next()?.split('.').next())
        .filter(|word| word.starts_with(char::is_alphabetic) && !STARTERS.contains(word))
        .find_map(|word| name_part(word, PROGRAM_MAX))
        .unwrap_or_else(|| "job".to_owned())
}

/// The name of a crontab, within [`PREFIX_MAX`]. A digest keeps shortened names apart.
fn prefix(name: &str) -> String {
    let mut prefix = name_part(name, usize::MAX).unwrap_or_else(|| "cron".to_owned());
    if prefix.len() > PREFIX_MAX {
        let [first, second, third, ..] = bosun_identity::sha256(name.as_bytes());
        let digest = format!("-{first:02x}{second:02x}{third:02x}");
        prefix.replace_range(PREFIX_MAX - digest.len().., &digest);
    }
    prefix
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the time would grow with the square of the number of equal lines.
    #[test]
    fn the_search_for_a_name_tries_no_number_twice() {
        let options = Options {
            files: Vec::new(),
            system: false,
            user: None,
            time_zone: None,
            node: None,
            any_node: false,
            image: None,
            name: None,
        };
        let machine = Machine::read();
        let mut converter = Converter::new(&options, &machine, "UTC", None);
        assert_eq!(converter.unused_name("a"), "a");
        assert_eq!(converter.unused_name("a"), "a-2");
        converter.names.remove("a-2");
        assert_eq!(converter.unused_name("a"), "a-3");
    }
}
