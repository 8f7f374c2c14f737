//! Makes a CronJob of each entry of a crontab: its name, user, variables and command.

use super::Options;
use super::docker::Call;
use super::line::{self, Dialect, Line};
use super::machine::{self, Machine};
use crate::verbs::command_pod::CommandPod;
use crate::verbs::import::name_part;
use crate::verbs::import::variables::Variables;
use anyhow::{Context as _, Result, bail, ensure};
use bosun_core::cron::TimeZones;
use bosun_core::kinds::cron_job::SCHEDULE_RULES_ANNOTATION;
use bosun_core::kinds::cron_job::crontab::{LABEL, SOURCE_ANNOTATION};
use bosun_proto::pod_runtime::BACKGROUND_SECONDS;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// How long background processes may outlive their command: enough for a mail or an upload.
pub(super) const BACKGROUND_SECONDS_DEFAULT: u32 = 3600;
/// Where a CronJob has its container.
pub(super) const CONTAINER: &str = "/spec/jobTemplate/spec/template/spec/containers/0";
/// How much of the crontab's and the program's name is kept. With a digest, they fit the 52 characters of a CronJob's name.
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
    /// Each is named after its program, and has the content of its Secret beside it.
    pub(super) cron_jobs: Vec<(usize, Value, BTreeMap<String, String>)>,
    pub(super) warnings: Vec<(usize, String)>,
    pub(super) left_out: Vec<(usize, String)>,
}

/// Converts crontabs.
pub(super) struct Converter<'a> {
    pub(super) options: &'a Options,
    pub(super) machine: &'a Machine,
    pub(super) zone: &'a str,
    /// The only node that runs the commands.
    pub(super) node: Option<&'a str>,
    /// The one that the user has named.
    pub(super) namespace: Option<&'a str>,
    /// How a command of this machine calls Bosun.
    pub(super) program: Vec<String>,
}

impl Converter<'_> {
    /// Converts each line that can be kept.
    pub(super) fn convert(&self, crontab: &Crontab) -> Converted {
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
                        Ok((cron_job, secret)) => converted.cron_jobs.push((number, cron_job, secret)),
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
        if ["docker compose ", "docker-compose "]
            .iter()
            .any(|program| rest.contains(program))
            && Call::find(rest).is_none()
        {
            warnings.push(
                "the command acts on Docker's containers, and not on what `bosun deploy` has started"
                    .to_owned(),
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
        &self,
        crontab: &Crontab,
        schedule: &str,
        rest: &str,
        variables: &BTreeMap<String, String>,
    ) -> Result<(Value, BTreeMap<String, String>)> {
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
        let (program, command) = self.without_docker(&command, schedule, zone)?;
        let words = shell_words(&variables["SHELL"], &command, &input);
        let (job, secret) = self.job_spec(user, &words, variables.clone())?;
        let prefix = prefix(&crontab.name);
        let name = format!("{prefix}-{program}");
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
        Ok((cron_job, secret))
    }

    /// The name of the command's program, and the command with Bosun in place of Docker.
    fn without_docker(&self, command: &str, schedule: &str, zone: &str) -> Result<(String, String)> {
        let Some(call) = Call::find(command) else {
            return Ok((program_name(command), command.to_owned()));
        };
        let program = program_name(call.rest);
        let service = || call.as_service(&program, schedule, zone);
        ensure!(
            call.is_exec || !call.is_plain(),
            "it runs in a service; add this to the services of the Compose file, and run `bosun deploy`:{}",
            service()
        );
        ensure!(
            self.options.image.is_none(),
            "it calls Docker, which the image lacks; import it without --image"
        );
        match call.through(&self.program, self.namespace) {
            Err(why) if call.is_plain() => bail!(
                "{why}. If the command does not need the running container, add this to the services of the Compose file instead:{}",
                service()
            ),
            command => Ok((program, command?)),
        }
    }

    fn job_spec(
        &self,
        user_name: &str,
        words: &[String],
        mut variables: BTreeMap<String, String>,
    ) -> Result<(Value, BTreeMap<String, String>)> {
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
            ..CommandPod::default()
        };
        let mut job = pod.job_spec(words)?;
        let spec = &mut job["template"]["spec"];
        let mut env = Variables::default();
        // The programs of an image are on its own PATH.
        for (name, value) in variables.iter().filter(|(name, _)| is_on_host || *name != "PATH") {
            env.add(name, value);
        }
        let values: Vec<String> = env.secret.values().cloned().collect();
        spec["containers"][0]["command"] = json!(env.hide(words, &values));
        spec["containers"][0]["env"] = json!(env.plain);
        spec["securityContext"] = json!({"runAsUser": user.uid, "runAsGroup": user.gid});
        if !user.groups.is_empty() {
            spec["securityContext"]["supplementalGroups"] = json!(user.groups);
        }
        if is_on_host {
            // Commands such as logrotate send signals to other processes of the machine.
            spec["hostPID"] = json!(true);
        }
        Ok((job, env.secret))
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
pub(super) fn prefix(name: &str) -> String {
    let mut prefix = name_part(name, usize::MAX).unwrap_or_else(|| "cron".to_owned());
    if prefix.len() > PREFIX_MAX {
        let [first, second, third, ..] = bosun_identity::sha256(name.as_bytes());
        let digest = format!("-{first:02x}{second:02x}{third:02x}");
        prefix.replace_range(PREFIX_MAX - digest.len().., &digest);
    }
    prefix
}
