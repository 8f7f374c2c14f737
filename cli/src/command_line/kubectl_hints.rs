//! What people type who know kubectl or similar tools, and Bosun does not have: a sentence says what to do instead.

use bosun_proto::Kind;
use bosun_proto::absent_kinds::AbsentKind;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use std::ffi::OsString;

/// Commands of other tools.
const VERBS: &[(&str, &str)] = &[
    ("api-resources", "`bosun explain` lists the kinds"),
    (
        "api-versions",
        "`bosun explain` lists the kinds with their versions",
    ),
    (
        "auth",
        "`kubectl auth can-i` and `kubectl auth whoami` work with Bosun: see `bosun kubeconfig`",
    ),
    (
        "autoscale",
        "there is no autoscaling; `bosun scale` sets how many pods run",
    ),
    (
        "certificate",
        "servers make their certificates themselves; `bosun invite` lets people and nodes in",
    ),
    (
        "cluster-info",
        "`bosun servers` shows the servers, and `bosun get nodes` the nodes",
    ),
    ("dashboard", "`bosun ui` opens the web page of the cluster"),
    (
        "debug",
        "nothing can be added to a pod that runs; `bosun exec POD -- sh` opens a shell beside its container",
    ),
    (
        "expose",
        "`bosun apply -f FILE` creates a Service from a manifest, and `kubectl expose` works with Bosun",
    ),
    ("delete-context", "`bosun logout NAME` leaves a cluster"),
    ("kill", "`bosun delete KIND/NAME --now` ends it quickly"),
    (
        "kustomize",
        "`bosun apply -k FOLDER` applies a Kustomization, and `bosun diff -k FOLDER` shows its changes",
    ),
    ("ls", "`bosun get` lists objects, for example `bosun get pods`"),
    (
        "options",
        "each command lists the global options: `bosun get --help`",
    ),
    ("plugin", "there are no plugins"),
    (
        "proxy",
        "the API needs no proxy: see `bosun kubeconfig`; `bosun port-forward` reaches the ports of a pod",
    ),
    ("ps", "`bosun get pods` lists what runs"),
    (
        "replace",
        "`bosun apply -f FILE` changes an object; `bosun delete -f FILE` before it makes a new one",
    ),
    (
        "restart",
        "`bosun rollout restart deploy/NAME` replaces the pods of a Deployment; `bosun retry` runs a failed Job again",
    ),
    ("rm", "`bosun delete KIND/NAME` deletes an object"),
    ("set", "`bosun patch` and `bosun edit` change any field"),
    (
        "start",
        "`bosun run FILE` runs manifests, `bosun up` a cluster, and `bosun resume` what was suspended",
    ),
    (
        "taint",
        "`bosun cordon` keeps new pods away from a node; `bosun edit node/NAME` changes its spec.taints",
    ),
    (
        "view",
        "`bosun config get-contexts` shows the contexts, and `bosun kubeconfig --context NAME` one for other programs",
    ),
];

/// Options of kubectl: of which command (none for all), and its name.
const OPTIONS: &[(&str, &str, &str)] = &[
    (
        "apply",
        "--overwrite",
        "the values of a manifest always count; leave it out",
    ),
    (
        "apply",
        "--record",
        "the audit log of the servers has each change; leave it out",
    ),
    (
        "apply",
        "--validate",
        "manifests are always checked; leave it out",
    ),
    (
        "create",
        "--image",
        "write a manifest, or use `kubectl create`, which works with Bosun",
    ),
    (
        "create",
        "--save-config",
        "`bosun apply` needs no annotation; leave it out",
    ),
    (
        "create",
        "--validate",
        "manifests are always checked; leave it out",
    ),
    (
        "get",
        "--chunk-size",
        "large lists are read in parts anyway; leave it out",
    ),
    ("get", "--filename", "name the objects as KIND/NAME"),
    ("get", "--label-columns", "--show-labels shows all labels"),
    (
        "get",
        "--raw",
        "`kubectl get --raw` works with Bosun: see `bosun kubeconfig`",
    ),
    ("get", "--template", "use -o jsonpath=TEMPLATE"),
    ("get", "--watch-only", "--watch shows the present objects first"),
    ("get", "-L", "--show-labels shows all labels"),
    ("get", "-f", "name the objects as KIND/NAME"),
    (
        "logs",
        "--ignore-errors",
        "an error of one pod does not keep the others back; leave it out",
    ),
    ("logs", "--limit-bytes", "use --tail=LINES"),
    (
        "logs",
        "--max-log-requests",
        "up to 100 containers are read at once; leave it out",
    ),
    (
        "logs",
        "--since-time",
        "use --since with a span, such as --since=2h",
    ),
    (
        "",
        "--as",
        "`kubectl --as` works with Bosun: see `bosun kubeconfig`",
    ),
    ("", "--cluster", "--context chooses a cluster"),
    (
        "",
        "--kubeconfig",
        "--context chooses a cluster that `bosun login` has joined, and --server any other",
    ),
    (
        "",
        "--request-timeout",
        "requests end after 30 s by themselves; leave it out",
    ),
    (
        "",
        "--token",
        "programs with a token use the Kubernetes API; `bosun login` is for people",
    ),
    ("", "--user", "--context chooses a cluster and a key"),
];

/// The command line with `--help` in place of the word `help`: `bosun help logs`.
pub(crate) fn without_help_word(mut words: Vec<OsString>) -> Vec<OsString> {
    if words.get(1).is_some_and(|word| word == "help") {
        words.remove(1);
        words.push("--help".into());
    }
    words
}

/// What to do instead of what the command line asks for; `None` if nobody is known to have such a habit.
pub(crate) fn advice(error: &clap::Error, words: &[OsString]) -> Option<String> {
    let text = |kind: ContextKind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        Some(_) | None => None,
    };
    let has_word = |wanted: &str| words.iter().skip(1).any(|word| word == wanted);
    match error.kind() {
        ErrorKind::InvalidSubcommand if has_word("create") => {
            about_new(text(ContextKind::InvalidSubcommand)?)
        }
        ErrorKind::InvalidSubcommand => about_verb(text(ContextKind::InvalidSubcommand)?),
        ErrorKind::UnknownArgument => {
            let option = text(ContextKind::InvalidArg)?;
            let found = OPTIONS
                .iter()
                .find(|(verb, name, _)| *name == option && (verb.is_empty() || has_word(verb)));
            found.map(|(_, _, instead)| format!("Bosun has no option {option} here: {instead}"))
        }
        _ => None,
    }
}

fn about_verb(verb: &str) -> Option<String> {
    if let Some((_, instead)) = VERBS.iter().find(|(known, _)| *known == verb) {
        return Some(format!("Bosun has no command {verb:?}: {instead}"));
    }
    let kind = Kind::parse_word(verb)?;
    let plural = kind.info().plural;
    Some(format!(
        "{verb:?} is a kind and not a command: write `bosun get {plural}`"
    ))
}

/// `kubectl create` makes objects of many kinds without a manifest.
fn about_new(kind: &str) -> Option<String> {
    if let Some(absent) = AbsentKind::parse_word(kind) {
        return Some(absent.advice());
    }
    if kind == "token" {
        let instead = "use `kubectl create token`, which works with Bosun: see `bosun kubeconfig`";
        return Some(format!("`bosun create` makes no tokens: {instead}"));
    }
    Kind::parse_word(kind)?;
    Some(format!(
        "`bosun create` makes the kind {kind} from a manifest only: write one, or use `kubectl create {kind}`, which works with Bosun"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::command;

    fn told(line: &str) -> String {
        let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
        let error = command().try_get_matches_from(&words).expect_err(line);
        advice(&error, &words).unwrap_or_default()
    }

    #[test]
    fn each_habit_gets_a_sentence() {
        for (line, expected) in [
            ("bosun restart deploy/x", "bosun rollout restart"),
            ("bosun pods", "bosun get pods"),
            (
                "bosun create componentstatus x --image=y",
                "no objects of the kind ComponentStatus",
            ),
            ("bosun create deployment x --image=y", "kubectl create deployment"),
            (
                "bosun create configmap x --from-file=y",
                "kubectl create configmap",
            ),
            ("bosun create token x", "kubectl create token"),
            ("bosun apply -f x --validate=false", "leave it out"),
            ("bosun logs x --since-time=now", "--since=2h"),
            ("bosun get pods --kubeconfig x", "--context"),
            ("bosun get pods -L app", "--show-labels"),
            ("bosun gett pods", ""),
            ("bosun get pods --nonsense", ""),
        ] {
            let told = told(line);
            assert!(
                told.contains(expected) && expected.is_empty() == told.is_empty(),
                "{line}: {told}"
            );
        }
    }

    #[test]
    fn the_tables_name_only_what_is_not_there() {
        let command = command();
        for (verb, _) in VERBS {
            assert!(command.find_subcommand(verb).is_none(), "{verb} exists");
        }
        for (verb, option, _) in OPTIONS.iter().filter(|(verb, ..)| !verb.is_empty()) {
            assert!(command.find_subcommand(verb).is_some(), "{verb}");
            assert!(
                told(&format!("bosun {verb} {option}")).contains(option),
                "{verb} {option}"
            );
        }
    }

    #[test]
    fn help_may_be_a_word() {
        let words = |line: &str| -> Vec<OsString> { line.split(' ').map(OsString::from).collect() };
        assert_eq!(
            without_help_word(words("bosun help logs")),
            words("bosun logs --help")
        );
        assert_eq!(
            without_help_word(words("bosun get help")),
            words("bosun get help")
        );
    }
}
