//! Owns the command line: the list of verbs, their help, and hints for users of kubectl. Each verb's own arguments are declared beside the verb.

pub(crate) mod completion;
mod help;
mod kubectl_hints;
pub(crate) mod manual;

use crate::daemons;
use bosun_commands::options::{ClusterUse, Global};
use bosun_commands::verbs;
use bosun_commands::version::VERSION;
use clap::{Command, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

/// Runs containers and jobs on many machines, in the language of Kubernetes manifests.
#[derive(Debug, Parser)]
#[command(name = "bosun", version = VERSION, disable_help_subcommand = true, max_term_width = 110)]
#[command(after_help = "Try it: bosun run examples/job.yaml")]
pub(crate) struct Args {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The command line as clap knows it.
pub(crate) fn command() -> Command {
    let command = Args::command();
    let template = help::template(&command);
    command.help_template(template)
}

/// Reads the command line of this process. Ends the process if the line asks for help or cannot be understood.
pub(crate) fn read() -> Args {
    let words = kubectl_hints::without_help_word(std::env::args_os().collect());
    let read = command()
        .try_get_matches_from(&words)
        .and_then(|matches| Args::from_arg_matches(&matches));
    read.unwrap_or_else(|error| {
        let error: clap::Error = match kubectl_hints::advice(&error, &words) {
            Some(advice) => clap::Error::raw(error.kind(), advice + "\n"),
            None => error,
        };
        error.exit()
    })
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Run manifests or a command to their end
    Run(daemons::run::Args),
    /// Run a cluster on this machine
    Up(daemons::up::Args),
    /// Find out whether manifests survive failures
    Chaos(daemons::chaos::Args),
    /// Take a Compose project to the cluster
    Deploy(verbs::deploy::Args),
    /// Create or change objects so that they match manifests
    Apply(verbs::apply::Args),
    /// Create objects from manifests, or a Job or CronJob
    Create(verbs::create::Args),
    /// Turn a crontab or a Compose file into manifests
    Import(verbs::import::Args),
    /// Bring your own images to a cluster, without a registry
    Image(verbs::image::Args),
    /// Show what `bosun apply` would change
    Diff(verbs::diff::Args),
    /// Change an object in an editor
    Edit(verbs::edit::Args),
    /// Change some fields of objects
    Patch(verbs::patch::Args),
    /// Set or remove labels
    Label(verbs::label::Args),
    /// Set or remove annotations
    Annotate(verbs::label::Args),
    /// Say whether everything is all right
    Status(verbs::status::Args),
    /// Say what would happen if nodes died
    WhatIf(verbs::what_if::Args),
    /// Show objects
    Get(verbs::get::Args),
    /// Show one object in detail, with its events
    Describe(verbs::describe::Args),
    /// Show what happened, to everything or to one object
    Events(verbs::events::Args),
    /// Show the output of containers, or search it
    Logs(verbs::logs::Args),
    /// Show past runs of CronJobs and Jobs, also deleted ones
    History(verbs::history::Args),
    /// Show what each namespace uses, and who waits and why
    Queue(verbs::queue::Args),
    /// Show the CPU and memory usage of nodes and pods
    Top(verbs::top::Args),
    /// Run a command in a container
    Exec(verbs::exec::Args),
    /// Copy files to and from pods and claims
    Cp(verbs::cp::Args),
    /// Back up, restore and move the data of claims
    Volume(verbs::volume::Args),
    /// Attach to the main process of a container
    Attach(verbs::attach::Args),
    /// Forward local ports to a pod
    PortForward(verbs::port_forward::Args),
    /// Delete objects
    Delete(verbs::delete::Args),
    /// Set how many pods a Deployment, StatefulSet or Job runs
    Scale(verbs::scale::Args),
    /// Follow a rollout, undo it, or restart all pods
    Rollout(verbs::rollout::Args),
    /// Run a CronJob or a pipeline now, or for past due times
    Trigger(verbs::trigger::Args),
    /// Stop a Job, or the run of a pipeline
    Stop(verbs::stop::Args),
    /// Run the failed part of a Job or a pipeline again
    Retry(verbs::retry::Args),
    /// Settle a run whose result is unknown
    Resolve(verbs::resolve::Args),
    /// Pause Jobs, and keep CronJobs from starting any
    Suspend(verbs::suspend::Args),
    /// Resume what `bosun suspend` has suspended
    Resume(verbs::suspend::Args),
    /// Hold all CronJobs for a time, for maintenance
    Pause(verbs::pause::Args),
    /// Keep new pods away from nodes
    Cordon(verbs::cordon::Args),
    /// Let nodes take new pods again
    Uncordon(verbs::cordon::Args),
    /// Cordon nodes and evict their pods, to run elsewhere
    Drain(verbs::drain::Args),
    /// Say that silent nodes are off, to replace their pods
    DeclareOff(verbs::declare_off::Args),
    /// Check the network between nodes, or remove it from one
    Network(daemons::network::Args),
    /// Wait until objects are in a certain state
    Wait(verbs::wait::Args),
    /// Open the web page, or make a link to it for a phone
    Ui(verbs::ui::Args),
    /// Join or leave a cluster, under systemd
    Cluster(daemons::cluster::Args),
    /// Run a server of the control plane
    Server(daemons::server::Args),
    /// List or remove servers, transfer leadership, or recover
    Servers(verbs::servers::Args),
    /// Let a person or new nodes into the cluster
    Invite(verbs::invite::Args),
    /// Accept an invitation to a cluster
    Login(verbs::login::Args),
    /// Leave a cluster that `bosun login` has joined
    Logout(verbs::logout::Args),
    /// Create a cluster's keyring, or rotate its data key
    Keys(verbs::keys::Args),
    /// Save all that is needed to restore a lost cluster
    Backup(daemons::backup::Args),
    /// Run a node's agent
    Agent(daemons::agent::Args),
    /// Keep the containers of an agent; agents start this by themselves
    #[command(hide = true)]
    Supervisor(daemons::supervisor::Args),
    /// Forward connections to a living server; docker-compose.yml starts this
    #[command(hide = true)]
    Gateway(verbs::gateway::Args),
    /// Show the clusters you are logged in to, or choose one
    Config(verbs::config::Args),
    /// Print a configuration for kubectl and similar clients
    Kubeconfig(verbs::kubeconfig::Args),
    /// Explain kinds and their fields
    Explain(verbs::explain::Args),
    /// Print a completion script for a shell
    Completion(completion::Args),
    /// Print the manual page, in the format of man
    #[command(hide = true)]
    Manual,
    /// Show the versions of client and server
    Version(verbs::version::Args),
}

impl Verb {
    /// The exit code after a failure that has none of its own.
    pub(crate) fn failure_code(&self) -> u8 {
        if matches!(self, Self::Diff(_)) {
            verbs::diff::FAILURE
        } else if matches!(self, Self::Chaos(_)) {
            daemons::chaos::FAILURE
        } else {
            1
        }
    }

    /// How the verb uses a cluster that is there already.
    pub(crate) fn cluster_use(&self) -> ClusterUse {
        match self {
            Self::Apply(_)
            | Self::Deploy(_)
            | Self::Create(_)
            | Self::Delete(_)
            | Self::Diff(_)
            | Self::Edit(_)
            | Self::Patch(_)
            | Self::Label(_)
            | Self::Annotate(_)
            | Self::Scale(_)
            | Self::Trigger(_)
            | Self::Stop(_)
            | Self::Retry(_)
            | Self::Resolve(_)
            | Self::Suspend(_)
            | Self::Resume(_)
            | Self::Pause(_)
            | Self::Cordon(_)
            | Self::Uncordon(_)
            | Self::DeclareOff(_)
            | Self::Volume(_)
            | Self::Drain(_) => ClusterUse::Changed,
            Self::Image(args) => args.cluster_use(),
            Self::Invite(args) if args.needs_server() => ClusterUse::Changed,
            Self::Servers(args) if args.is_change() => ClusterUse::Changed,
            Self::Keys(args) if args.is_change() => ClusterUse::Changed,
            Self::Rollout(args) if args.is_change() => ClusterUse::Changed,
            Self::Exec(_) | Self::Cp(_) | Self::Attach(_) | Self::PortForward(_) => ClusterUse::Streamed,
            #[cfg(feature = "daemons")]
            Self::Backup(args) if args.needs_server() => ClusterUse::Read,
            Self::Servers(_)
            | Self::Status(_)
            | Self::WhatIf(_)
            | Self::Get(_)
            | Self::Describe(_)
            | Self::Events(_)
            | Self::Logs(_)
            | Self::History(_)
            | Self::Queue(_)
            | Self::Rollout(_)
            | Self::Top(_)
            | Self::Wait(_)
            | Self::Ui(_)
            | Self::Version(_) => ClusterUse::Read,
            Self::Login(_) | Self::Logout(_) => ClusterUse::Context,
            Self::Network(args) if args.needs_cluster() => ClusterUse::Read,
            Self::Run(_)
            | Self::Network(_)
            | Self::Up(_)
            | Self::Chaos(_)
            | Self::Cluster(_)
            | Self::Server(_)
            | Self::Invite(_)
            | Self::Keys(_)
            | Self::Backup(_)
            | Self::Agent(_)
            | Self::Supervisor(_)
            | Self::Gateway(_)
            // Its output has a private key if it is for a login. Only --context asks for that.
            | Self::Kubeconfig(_)
            | Self::Config(_)
            | Self::Import(_)
            | Self::Explain(_)
            | Self::Completion(_)
            | Self::Manual => ClusterUse::Unused,
        }
    }
}

#[cfg(test)]
mod reference_tests;

#[cfg(test)]
mod tests {
    use super::{Args, ClusterUse, command};
    use bosun_host::Host;
    use clap::Parser as _;
    use std::path::{Path, PathBuf};

    #[test]
    fn the_command_line_is_consistent() {
        command().debug_assert();
    }

    /// Command lines that people write, also those of kubectl.
    const UNDERSTOOD: &[&str] = &[
        "get pods,jobs -o wide -w -A -l a=b --field-selector x=y --show-labels --sort-by .metadata.name",
        "get job/x -ojson -nother",
        "apply -f a.yaml -f - -n x",
        "apply -f a.yaml --server-side --force-conflicts --prune -l a=b",
        "apply -k overlays/test --dry-run=server",
        "create -f a.yaml",
        "create job once --from=cronjob/nightly",
        "create job again --from=job/once",
        "diff -f a.yaml -R",
        "edit cronjob/x",
        "patch rs x -p {} --type=merge -o yaml",
        "patch rs x --patch-file a.yaml",
        "label pods x a=b c- --overwrite",
        "annotate pods --all a=b",
        "explain",
        "explain job.spec --recursive",
        "config get-contexts -o name",
        "config current-context",
        "config use-context alice@10.0.0.1",
        "config set-context --current --namespace=shop",
        "describe pods x y",
        "logs x -c main -f -p --tail=5 --timestamps --since=5m",
        "logs job/x --all-pods",
        "logs job/x --all --tail=9 --since=1h --timestamps -c main",
        "history cronjob/x --failed --limit=0 -o json",
        "history -A",
        "queue -A -o json",
        "delete job x y --cascade=orphan --wait=false",
        "delete -f a.yaml --now",
        "delete -k overlays/test",
        "delete pods --all --grace-period=0 --force",
        "scale rs/x --replicas=3",
        "scale --replicas=3 rs x",
        "scale deploy/x --current-replicas=1 --replicas=3",
        "rollout status deploy/x --timeout=60s",
        "rollout status deployment x --watch=false",
        "rollout history deploy/x --revision=2",
        "rollout undo deploy x --to-revision=1 --dry-run=server",
        "rollout restart deployments -l app=web",
        "rollout history sts/x",
        "rollout restart ds/x",
        "rollout pause deploy/x",
        "rollout resume deploy/x",
        "retry job/x --dry-run=server",
        "retry cronjob x",
        "retry job/x --unknown",
        "resolve job/x --as complete",
        "retry pipeline/x --from y",
        "stop pipeline/x --run x-1",
        "trigger cronjob/x --from 2026-01-01 --again",
        "suspend cronjobs --all",
        "pause -A --for 2h --reason upgrade",
        "pause a b --end",
        "logs --grep error",
        "resume cronjob/x job/y",
        "events",
        "events --for job/x --types=Warning,Normal -w --no-headers",
        "events job x --since 1h -o yaml",
        "top",
        "top node n-1",
        "top pods -A --sort-by=memory --containers -l a=b",
        "logs job/x --grep error --grep warning --since=7d",
        "cordon n-1 node/n-2",
        "uncordon n-1",
        "network check",
        "declare-off n-1 node/n-2",
        "drain n-1 --force --ignore-daemonsets --delete-emptydir-data --grace-period=-1 --timeout=60s",
        "wait --for=condition=Complete job/x --timeout=10s",
        "wait --for=delete pod/x",
        "run a.yaml b.yaml --keep",
        "run -f a.yaml --until-interrupted",
        "run a.yaml --local-users all",
        "servers",
        "servers remove server-2",
        "servers transfer server-1",
        "servers recover",
        "servers recover server-1 --force",
        "server --name a --listen 10.0.0.1:7600 --servers a:7600,b:7600,c:7600 --advertise a:7600",
        "server --allow-host bosun.example.org,bosun --allow-host b",
        "server --tls-san 10.0.0.9 --keys cluster.keys",
        "server --restore nightly.backup --key backup.key",
        "backup nightly.backup",
        "backup --check nightly.backup --key backup.key",
        "keys new cluster.keys",
        "keys rotate",
        "invite node",
        "invite node --once --valid-for 1h --address 10.0.0.1:7600",
        "invite node --keys cluster.keys --address 10.0.0.1:7600 --quiet",
        "invite user alice",
        "invite user alice --role edit -n shop",
        // The verb refuses it, without its secret.
        "login bosun-incomplete",
        "login --context there",
        "logout alice@10.0.0.1",
        "get pods --context alice@10.0.0.1",
        "up --data-dir /tmp/x --listen 127.0.0.1:0 --allow-host bosun.example.org",
        "up --local-users all",
        "server --local-users=owner",
        "agent --keep-pods",
        "supervisor --directory /tmp/x",
        "kubeconfig",
        "completion bash",
        "manual",
        "ui",
        "ui cronjob/nightly --no-browser",
        "ui --link --address 10.0.0.1:7600 --valid-for 7d",
        "version --client",
    ];

    #[test]
    fn kubectl_habits_are_understood() {
        for line in UNDERSTOOD {
            let words = std::iter::once("bosun").chain(line.split(' '));
            Args::try_parse_from(words).unwrap_or_else(|error| panic!("{line}: {error}"));
        }
    }

    #[test]
    fn commands_in_the_docs_are_understood() {
        let disk = Host::system().disk;
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
        let mut count = 0;
        let is_page = |path: &PathBuf| path.extension() == Some("md".as_ref());
        let entries = |folder: PathBuf| {
            let names = disk.list(&folder).unwrap();
            names.into_iter().map(move |name| folder.join(name))
        };
        for path in entries(folder)
            .filter(|path| !is_page(path))
            .flat_map(entries)
            .filter(is_page)
        {
            let (name, page) = (path.display(), disk.read(&path).unwrap());
            let page = String::from_utf8(page).unwrap().replace("\\\n", " ");
            // Every second part is a code block.
            for line in page.split("```").skip(1).step_by(2).flat_map(str::lines) {
                // Without comments, redirections and the commands behind.
                let ends = [" #", " <", " >", " 2>", " |", " &", ";"].into_iter();
                let end = ends.filter_map(|end| line.find(end)).min();
                let line = &line[..end.unwrap_or(line.len())];
                // Text in double quotes is one word.
                let unquoted = line.split('"').step_by(2).collect::<Vec<_>>().join("text");
                let words = unquoted
                    .split_whitespace()
                    .skip_while(|word| ["$", "sudo"].contains(word));
                if words.clone().next() == Some("bosun") {
                    Args::try_parse_from(words).unwrap_or_else(|error| panic!("{name}: {line}: {error}"));
                    count += 1;
                }
            }
        }
        assert!(count > 30, "only {count} were found");
    }

    #[test]
    fn it_is_known_how_a_verb_uses_a_cluster() {
        for (line, expected) in [
            ("get pods", ClusterUse::Read),
            ("delete pod x", ClusterUse::Changed),
            ("diff -f x", ClusterUse::Changed),
            ("create -f secret.yaml", ClusterUse::Changed),
            ("exec x -- true", ClusterUse::Streamed),
            ("attach -i db", ClusterUse::Streamed),
            ("port-forward db 5432", ClusterUse::Streamed),
            ("network check", ClusterUse::Read),
            ("network remove", ClusterUse::Unused),
            ("servers", ClusterUse::Read),
            ("servers remove server-2", ClusterUse::Changed),
            ("invite node", ClusterUse::Changed),
            ("invite node --keys x", ClusterUse::Unused),
            ("rollout status deploy/x", ClusterUse::Read),
            ("rollout undo deploy/x", ClusterUse::Changed),
            ("keys new x", ClusterUse::Unused),
            ("keys rotate", ClusterUse::Changed),
            ("backup x", ClusterUse::Read),
            ("backup x --check", ClusterUse::Unused),
            ("kubeconfig", ClusterUse::Unused),
        ] {
            let words = std::iter::once("bosun").chain(line.split(' '));
            let args = Args::try_parse_from(words).unwrap();
            assert_eq!(args.verb.cluster_use(), expected, "{line}");
        }
    }

    #[test]
    fn nonsense_is_refused_with_exit_code_2() {
        let lines = [
            "gett pods",
            "get -o nonsense pods",
            "apply",
            "delete",
            "get pods -A -n x",
            "wait pod/x",
            "scale rs/x",
            "cordon",
            "drain n --grace-period=-2",
            "up --listen nowhere",
            "up --allow-host bosun:7600",
            "up --local-users alice",
            "logs x --tail=many",
            "logs job/x --all -f",
            "events job/x -A",
            "apply -f a.yaml --force-conflicts",
            "apply -f a.yaml -k b",
            "patch rs/x",
            "label",
            "config",
            "config set-context",
            "top pods --sort-by disk",
            "retry",
            "rollout",
            "rollout status",
            "completion cmd",
            "backup",
            "server --key backup.key",
            "servers recover --force",
            "ui --address 10.0.0.1:7600",
            "ui --link --valid-for 31d",
        ];
        for line in lines {
            let words = std::iter::once("bosun").chain(line.split(' '));
            let error = Args::try_parse_from(words).expect_err(line);
            assert_eq!(error.exit_code(), 2, "{line}");
        }
    }
}
