//! What a service runs: its command, variables, user, limits and health check.

use super::fields::{Service, text_of};
use crate::duration;
use crate::verbs::command_pod::literal;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Variables with one of these in their names are credentials, ...
const CREDENTIAL_PARTS: [&str; 5] = ["PASS", "SECRET", "TOKEN", "CREDENTIAL", "PRIVATE"];
/// ... and so are those in which a word ends with one of these.
const CREDENTIAL_ENDINGS: [&str; 5] = ["KEY", "KEYS", "PWD", "PW", "SALT"];
/// A startup probe with this `failureThreshold` never restarts its container. Compose restarts no unhealthy container either.
const NEVER: u32 = 1_000_000;

/// The pod with the service's container, but without volumes and credentials. Also returns the credentials.
pub(super) fn pod(service: &mut Service, image: &str) -> (Value, BTreeMap<String, String>) {
    let (command, args) = command(service);
    let (plain, credentials) = variables(service);
    if let Some(option) = credential_option(&[&command[..], &args[..]].concat()) {
        service.warn(&format!(
            "the value of {option} in its command is in no Secret; put it into a variable of one, and write $(NAME) in the command"
        ));
    }
    let (startup_probe, readiness_probe) = probes(service);
    let signal = service
        .take_text(&["stop_signal"])
        .map(|signal| signal_name(&signal));
    let container = json!({
        "name": service.label,
        "image": image,
        "imagePullPolicy": pull_policy(service, image),
        "command": command,
        "args": args,
        "workingDir": service.take_text(&["working_dir"]),
        "env": plain,
        "resources": resources(service),
        "securityContext": security_context(service),
        "startupProbe": startup_probe,
        "readinessProbe": readiness_probe,
        "lifecycle": {"stopSignal": signal},
        "stdin": service.take::<Option<bool>>("stdin_open"),
        "tty": service.take::<Option<bool>>("tty"),
    });
    let sysctls = sysctls(service);
    let groups: Vec<Value> = service.take("group_add");
    let groups: Vec<_> = groups
        .iter()
        .filter_map(text_of)
        .map(|group| number_of(service, "group_add", &group))
        .collect();
    let pod = json!({
        "containers": [container],
        // A node with the runtime `mixed` would otherwise run a command such as `sh` without the image.
        "runtimeClassName": bosun_proto::pod_runtime::IMAGE_CLASS,
        // Variables such as DB_PORT=tcp://... would mislead many programs.
        "enableServiceLinks": false,
        "os": {"name": signal.map(|_| "linux")},
        "securityContext": {"sysctls": sysctls, "supplementalGroups": groups},
        "hostPID": shares_processes(service).then_some(true),
        "terminationGracePeriodSeconds": seconds(service, "stop_grace_period"),
    });
    (pod, credentials)
}

fn sysctls(service: &mut Service) -> Vec<Value> {
    let mut sysctls = Vec::new();
    for (name, value) in service.take::<BTreeMap<String, Value>>("sysctls") {
        if bosun_proto::sysctls::SAFE.contains(&name.as_str()) {
            sysctls.push(json!({"name": name, "value": text_of(&value)}));
        } else {
            service.warn(&format!("nodes do not set the sysctl {name}; if the service needs it, set it in a privileged init container"));
        }
    }
    sysctls
}

fn literals(words: &[String]) -> Vec<String> {
    words.iter().map(|word| literal(word)).collect()
}

fn command(service: &mut Service) -> (Vec<String>, Vec<String>) {
    let entrypoint: Option<Vec<String>> = service.take("entrypoint");
    let command = literals(&service.take::<Vec<String>>("command"));
    match entrypoint {
        Some(words) if words.concat().is_empty() => {
            if command.is_empty() {
                service.refuse("a pod cannot remove the entrypoint and keep the command of its image; give `command` as well");
            }
            (command, Vec::new())
        }
        words => (literals(&words.unwrap_or_default()), command),
    }
}

/// The first option in a command that seems to take a credential, as in `--requirepass word`. The command may be a shell's script.
fn credential_option(command: &[String]) -> Option<String> {
    let words: Vec<&str> = command.iter().flat_map(|part| part.split([' ', '='])).collect();
    let option = words.windows(2).find(|pair| {
        // These begin another option, a file or a variable.
        let is_literal = !pair[1]
            .trim_start_matches(['"', '\''])
            .starts_with(['-', '/', '$']);
        pair[0].starts_with("--") && is_literal && is_credential(pair[0], pair[1])
    });
    option.map(|pair| pair[0].to_owned())
}

/// The entries of `env`, and the credentials.
fn variables(service: &mut Service) -> (Vec<Value>, BTreeMap<String, String>) {
    let (mut plain, mut credentials) = (Vec::new(), BTreeMap::new());
    for (name, value) in service.take::<BTreeMap<String, Value>>("environment") {
        let fits_secret = name.chars().all(is_key_character);
        match text_of(&value) {
            None => service.warn(&format!(
                "the variable {name} has no value here, and is left out; set it for the import"
            )),
            Some(value) if fits_secret && is_credential(&name, &value) => {
                credentials.insert(name, value);
            }
            Some(value) => plain.push(json!({"name": name, "value": literal(&value)})),
        }
    }
    (plain, credentials)
}

/// Whether a key of a ConfigMap or Secret may have this character.
pub(super) fn is_key_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-._".contains(character)
}

pub(super) fn is_credential(name: &str, value: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let mut words = name.split(|character: char| !character.is_ascii_alphanumeric());
    let is_named = CREDENTIAL_PARTS.iter().any(|part| name.contains(part))
        // As REDISCLI_AUTH, but not AUTH_URL.
        || name.ends_with("AUTH")
        || words.any(|word| CREDENTIAL_ENDINGS.iter().any(|ending| word.ends_with(ending)));
    // As in postgres://user:password@db, also without the scheme.
    let login = value
        .split_once('@')
        .map(|(login, _)| login.split_once("://").map_or(login, |(_, login)| login));
    (is_named && !name.ends_with("_FILE") && !value.is_empty())
        || login.is_some_and(|login| login.contains(':') && !login.contains(' '))
        || value.to_ascii_lowercase().contains("password=")
        || value.contains("PRIVATE KEY-----")
}

fn pull_policy(service: &mut Service, image: &str) -> Option<&'static str> {
    let name = image.rsplit('/').next().unwrap_or(image);
    // Kubernetes pulls such an image for each container, so a restart could bring another version.
    let is_latest = name.ends_with(":latest") || !name.contains(':');
    match service.take_text(&["pull_policy"]).as_deref() {
        None | Some("missing" | "if_not_present" | "build") => is_latest.then_some("IfNotPresent"),
        Some("never") => Some("Never"),
        Some(_) => Some("Always"),
    }
}

fn resources(service: &mut Service) -> Value {
    let mut amounts = |cpu: &[&str], memory: &[&str]| {
        let cpu = service.take_text(cpu).filter(|cpu| cpu != "0");
        let memory = service
            .take_text(memory)
            .and_then(|size| quantity(service, &size));
        (cpu, memory)
    };
    let limits = amounts(
        &["cpus", "deploy.resources.limits.cpus"],
        &["mem_limit", "deploy.resources.limits.memory"],
    );
    let requests = amounts(
        &["deploy.resources.reservations.cpus"],
        &["mem_reservation", "deploy.resources.reservations.memory"],
    );
    // A limit reserves nothing in Compose, but is the default of the request in Kubernetes.
    let request =
        |request: Option<String>, limit: &Option<String>| request.or(limit.as_ref().map(|_| "0".to_owned()));
    json!({
        "limits": {"cpu": limits.0, "memory": limits.1},
        "requests": {"cpu": request(requests.0, &limits.0), "memory": request(requests.1, &limits.1)},
    })
}

/// The quantity for a size of Docker, such as `512m`. `None` for 0 and -1, which mean no limit.
pub(super) fn quantity(service: &mut Service, size: &str) -> Option<String> {
    let size = size.to_ascii_lowercase();
    let (digits, unit) = size.split_at(size.find(char::is_alphabetic).unwrap_or(size.len()));
    let power = ["", "k", "m", "g"]
        .iter()
        .position(|known| *known == unit.trim_end_matches('b'));
    let Some((mut number, mut power)) = digits.parse::<i64>().ok().zip(power) else {
        service.refuse(&format!("{size:?} is no size; write it like 512m"));
        return None;
    };
    while number % 1024 == 0 && power < 3 {
        (number, power) = (number / 1024, power + 1);
    }
    (number > 0).then(|| format!("{number}{}", ["", "Ki", "Mi", "Gi"][power]))
}

fn security_context(service: &mut Service) -> Value {
    let user = service.take_text(&["user"]).unwrap_or_default();
    let (user, group) = user.split_once(':').unwrap_or((&user, ""));
    let mut may_escalate = None;
    for option in service.take::<Vec<String>>("security_opt") {
        if matches!(
            option.strip_prefix("no-new-privileges"),
            Some("" | ":true" | "=true")
        ) {
            may_escalate = Some(false);
        } else {
            service.warn(&format!(
                "security_opt {option} is left out: check that the service works without it"
            ));
        }
    }
    let [added, dropped] = ["cap_add", "cap_drop"].map(|key| {
        let names = service.take::<Vec<String>>(key).into_iter();
        names
            .map(|name| name.to_ascii_uppercase().trim_start_matches("CAP_").to_owned())
            .collect::<Vec<_>>()
    });
    let is_privileged: bool = service.take("privileged");
    json!({
        "runAsUser": number_of(service, "user", user),
        "runAsGroup": number_of(service, "user", group),
        "privileged": is_privileged.then_some(true),
        // Kubernetes refuses the combination.
        "allowPrivilegeEscalation": may_escalate.filter(|_| !is_privileged),
        "readOnlyRootFilesystem": service.take::<bool>("read_only").then_some(true),
        "capabilities": {"add": added, "drop": dropped},
    })
}

/// The id of a user or group.
fn number_of(service: &mut Service, key: &str, name: &str) -> Option<u32> {
    let number = if name == "root" {
        Some(0)
    } else {
        name.parse().ok()
    };
    if number.is_none() && !name.is_empty() {
        service.refuse(&format!(
            "{key}: a pod needs a number in place of {name:?}; /etc/passwd and /etc/group of the image have it"
        ));
    }
    number
}

fn shares_processes(service: &mut Service) -> bool {
    let mode = service.take_text(&["pid"]);
    if let Some(mode) = mode.as_ref().filter(|mode| *mode != "host") {
        service.refuse(&format!(
            "pid: {mode} cannot work, because each service gets its own pod; remove it"
        ));
    }
    mode.is_some()
}

/// The startup probe and the readiness probe. A pod gets no connections before its first good check. So unless the checks are frequent anyway,
/// the startup probe repeats them sooner until then.
fn probes(service: &mut Service) -> (Value, Value) {
    let test: Vec<String> = service.take("healthcheck.test");
    let is_disabled: bool = service.take("healthcheck.disable");
    // The other keys then adjust the image's check, which pods never run. They stay in the service, so each gets a warning.
    if test.is_empty() && !is_disabled {
        return (Value::Null, Value::Null);
    }
    // The defaults are Docker's.
    let interval = seconds(service, "healthcheck.interval").unwrap_or(30).max(1);
    let start_interval = seconds(service, "healthcheck.start_interval").unwrap_or(5).max(1);
    let timeout = seconds(service, "healthcheck.timeout").unwrap_or(30).max(1);
    let retries = service
        .take::<Option<u32>>("healthcheck.retries")
        .unwrap_or(3)
        .max(1);
    // Failures count for nothing before a pod's first good check.
    seconds(service, "healthcheck.start_period");
    let command = match test.split_first() {
        Some((form, words)) if form == "CMD" && !is_disabled => literals(words),
        Some((form, words)) if form == "CMD-SHELL" && !is_disabled => {
            literals(&["/bin/sh".to_owned(), "-c".to_owned(), words.join(" ")])
        }
        Some(_) | None => return (Value::Null, Value::Null),
    };
    let probe = |period: u64, failures: u32| json!({"exec": {"command": command}, "periodSeconds": period, "timeoutSeconds": timeout, "failureThreshold": failures});
    let startup = (interval > 2 * start_interval).then(|| probe(start_interval, NEVER));
    (startup.into(), probe(interval, retries))
}

/// A duration in whole seconds, rounded up.
fn seconds(service: &mut Service, path: &str) -> Option<u64> {
    let text = service.take_text(&[path])?;
    // Compose writes 90.5 seconds as 1m30.5s.
    let (whole, fraction) = text
        .split_once('.')
        .map_or((text.clone(), 0), |(whole, _)| (format!("{whole}s"), 1));
    let parsed = duration::parse(&whole).inspect_err(|why| service.refuse(&format!("{path}: {why}")));
    parsed
        .ok()
        .map(|time| time.as_secs() + u64::from(time.subsec_nanos() > 0) + fraction)
}

/// `SIGINT` for `int`, `SIGINT` and `2`.
fn signal_name(signal: &str) -> String {
    let name = match signal {
        "1" => "HUP",
        "2" => "INT",
        "3" => "QUIT",
        "9" => "KILL",
        "15" => "TERM",
        name => name,
    };
    format!("SIG{}", name.to_ascii_uppercase().trim_start_matches("SIG"))
}
