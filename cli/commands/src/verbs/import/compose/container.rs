//! What a service runs: its command, variables, user, limits and health check.

use super::super::shell_words;
use super::super::variables::{Variables, reveals};
use super::fields::{GENERAL_ADVICE, Service, text_of};
use super::images::Image;
use super::warnings::Concern;
use crate::duration;
use crate::verbs::command_pod::literal;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Compose's default.
const GRACE_SECONDS: u64 = 10;
/// A startup probe with this `failureThreshold` never restarts its container. Compose restarts no unhealthy container either.
const NEVER: u32 = 1_000_000;

/// The pod with the service's container, but without volumes and its Secret. Also returns the content of that Secret. `values` are those
/// that the pod must not show.
pub(super) fn pod(
    service: &mut Service,
    image: &Image,
    values: &[String],
) -> (Value, BTreeMap<String, String>) {
    let mut variables = variables(service);
    let (command, args) = command(service);
    let (command, args) = (variables.hide(&command, values), variables.hide(&args, values));
    let check = health_check(service, image).map(|words| hide_check(&words, &mut variables, values));
    let (startup_probe, readiness_probe) = probes(service, image, check);
    let signal = service
        .take_text(&["stop_signal"])
        .map(|signal| signal_name(&signal));
    let container = json!({
        "name": service.label,
        "image": image.name,
        "imagePullPolicy": pull_policy(service, image),
        "command": command,
        "args": args,
        "workingDir": service.take_text(&["working_dir"]),
        "env": variables.plain,
        "resources": resources(service),
        "securityContext": security_context(service, image),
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
        .map(|group| {
            number_of(service, "group_add", &group, || {
                image.account("/etc/group", &group)
            })
        })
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
        "terminationGracePeriodSeconds": seconds(service, "stop_grace_period").unwrap_or(GRACE_SECONDS),
    });
    (pod, variables.secret)
}

fn sysctls(service: &mut Service) -> Vec<Value> {
    let mut sysctls = Vec::new();
    for (name, value) in service.take::<BTreeMap<String, Value>>("sysctls") {
        if bosun_proto::sysctls::SAFE.contains(&name.as_str()) {
            sysctls.push(json!({"name": name, "value": text_of(&value)}));
        } else {
            service.warn(
                Concern::Behaviour,
                "nodes do not set this sysctl; check that the service works without it",
                name,
            );
        }
    }
    sysctls
}

fn command(service: &mut Service) -> (Vec<String>, Vec<String>) {
    let entrypoint: Option<Vec<String>> = service.take("entrypoint");
    let command = service.take::<Vec<String>>("command");
    match entrypoint {
        Some(words) if words.concat().is_empty() => {
            if command.is_empty() {
                service.refuse("a pod cannot remove the entrypoint and keep the command of its image; give `command` as well");
            }
            (command, Vec::new())
        }
        words => (words.unwrap_or_default(), command),
    }
}

/// A run may get other values for the variables of `x-bosun.parameters`, so they are in no Secret.
fn variables(service: &mut Service) -> Variables {
    let mut variables = Variables::default();
    let parameters: Vec<String> = service.take("x-bosun.parameters");
    let all = service.take::<BTreeMap<String, Value>>("environment");
    for name in parameters.iter().filter(|name| !all.contains_key(*name)) {
        service.refuse(&format!(
            "x-bosun.parameters: {name} is not in its environment; give it a default there"
        ));
    }
    for (name, value) in all {
        match text_of(&value) {
            None => service.warn(
                Concern::Detail,
                "the variable has no value here, and is left out",
                name,
            ),
            Some(value) if parameters.contains(&name) => variables.add_plain(&name, &value),
            Some(value) if variables.add(&name, &value) => {}
            Some(_) => service.warn(
                Concern::Data,
                "no Secret can have this name, so the role view can read the value",
                name,
            ),
        }
    }
    variables
}

fn pull_policy(service: &mut Service, image: &Image) -> Option<&'static str> {
    let name = image.name.rsplit('/').next().unwrap_or_default();
    // Kubernetes pulls such an image for each container, so a restart could bring another version.
    let is_latest = name.ends_with(":latest") || !name.contains(':');
    match service.take_text(&["pull_policy"]).as_deref() {
        _ if image.is_own => Some("Never"),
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

fn security_context(service: &mut Service, image: &Image) -> Value {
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
            service.warn(Concern::Detail, GENERAL_ADVICE, format!("security_opt {option}"));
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
        "runAsUser": number_of(service, "user", user, || image.account("/etc/passwd", user)),
        "runAsGroup": number_of(service, "user", group, || image.account("/etc/group", group)),
        "privileged": is_privileged.then_some(true),
        // Kubernetes refuses the combination.
        "allowPrivilegeEscalation": may_escalate.filter(|_| !is_privileged),
        "readOnlyRootFilesystem": service.take::<bool>("read_only").then_some(true),
        "capabilities": {"add": added, "drop": dropped},
    })
}

/// The id of a user or group.
fn number_of(service: &mut Service, key: &str, name: &str, look_up: impl Fn() -> Option<u32>) -> Option<u32> {
    let number = if name == "root" {
        Some(0)
    } else {
        name.parse().ok().or_else(|| (!name.is_empty()).then(look_up)?)
    };
    if number.is_none() && !name.is_empty() {
        service.refuse(&format!(
            "{key}: a pod needs a number in place of {name:?}, which was not found in the image; give the number"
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

/// The command of the service's check, or else of the image's.
fn health_check(service: &mut Service, image: &Image) -> Option<Vec<String>> {
    let own: Vec<String> = service.take("healthcheck.test");
    let test = if own.is_empty() { &image.check.test } else { &own };
    let command = match test.split_first() {
        Some((form, words)) if form == "CMD" => Some(words.to_vec()),
        Some((form, words)) if form == "CMD-SHELL" => {
            Some(vec!["/bin/sh".to_owned(), "-c".to_owned(), words.join(" ")])
        }
        Some(_) | None => None,
    };
    if service.take("healthcheck.disable") || (command.is_none() && !own.is_empty()) {
        service.take::<Value>("healthcheck");
        return None;
    }
    service.check.extend(command.clone().unwrap_or_default());
    command
}

/// A probe cannot refer to a Secret, so a shell reads the check from there. An image whose check is not on the PATH may have no shell.
fn hide_check(words: &[String], variables: &mut Variables, values: &[String]) -> Vec<String> {
    let script = shell_words(words);
    let has_shell = words
        .first()
        .is_some_and(|program| program == "/bin/sh" || !program.starts_with('/'));
    if reveals(&words.join(" "), if has_shell { values } else { &[] }) {
        vec![
            "/bin/sh".to_owned(),
            "-c".to_owned(),
            format!("eval \"exec ${}\"", variables.name_for(&script)),
        ]
    } else {
        words.iter().map(|word| literal(word)).collect()
    }
}

/// The startup probe and the readiness probe. A pod gets no connections before its first good check, so the startup probe repeats the
/// check each second until then.
fn probes(service: &mut Service, image: &Image, command: Option<Vec<String>>) -> (Value, Value) {
    let Some(command) = command else {
        return (Value::Null, Value::Null);
    };
    // The defaults are Docker's.
    let mut setting = |path: &str, nanoseconds: u64| {
        let of_image = (nanoseconds > 0).then(|| nanoseconds.div_ceil(1_000_000_000));
        seconds(service, path).or(of_image).unwrap_or(30).max(1)
    };
    let interval = setting("healthcheck.interval", image.check.interval);
    let timeout = setting("healthcheck.timeout", image.check.timeout);
    let retries = service
        .take::<Option<u32>>("healthcheck.retries")
        .or(image.check.retries)
        .unwrap_or(3)
        .max(1);
    // Failures count for nothing before a pod's first good check.
    service.take_text(&["healthcheck.start_period", "healthcheck.start_interval"]);
    let probe = |period: u64, failures: u32| json!({"exec": {"command": command}, "periodSeconds": period, "timeoutSeconds": timeout, "failureThreshold": failures});
    (
        (interval > 1).then(|| probe(1, NEVER)).into(),
        probe(interval, retries),
    )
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
