//! Owns `bosun up --servers --nodes`: keeps a cluster of processes running, and starts again what the user kills.

use anyhow::Result;
use bosun_commands::command_context::{CommandContext, DEFAULT_SERVER};
use bosun_commands::failure::UsageError;
use bosun_commands::output::terminal::{Terminal, print_line};
use bosun_commands::signals::{Stop, hung_up};
use bosun_host::DataDirectory;
use bosun_local_cluster::{Cluster, Layout, Machine};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a killed machine stays off: long enough to see all its pods replaced.
const OFF: Duration = Duration::from_secs(20);
/// The pause between two looks at the machines.
const PAUSE: Duration = Duration::from_millis(50);

/// Runs the cluster until SIGINT, SIGTERM or SIGHUP.
pub(super) async fn run(context: &CommandContext, layout: Layout) -> Result<()> {
    if !layout.listen.ip().is_loopback() {
        let message = "--listen: a cluster of --servers or --nodes stays on this machine; use an address such as 127.0.0.1:7600";
        return Err(UsageError::new(message).into());
    }
    let disk = &*context.host.disk;
    let directory = DataDirectory::claim(disk, &layout.directory).await?;
    let earlier = disk.list(directory.path())?;
    let earlier = earlier.iter().filter(|name| {
        name.strip_prefix("server-")
            .is_some_and(|number| number.parse::<u8>().is_ok())
    });
    let (earlier, path) = (earlier.count(), directory.path().display());
    if earlier > usize::from(layout.servers) {
        let message = format!(
            "--servers: the cluster in {path} has {earlier} servers; start all of them, or choose another --data-dir"
        );
        return Err(UsageError::new(message).into());
    }
    let stop = Stop::listen();
    let mut cluster = layout.start(None)?;
    let running = async {
        cluster.ready().await?;
        print_instructions(&mut cluster, directory.path())?;
        restart_killed(&mut cluster).await
    };
    let ended = tokio::select! {
        biased;
        () = hung_up() => Ok(()),
        () = stop.requested() => Ok(()),
        failed = running => failed,
    };
    context
        .terminal
        .note("Stopping. What is stored is there again at the next start.");
    // The agents report the ends of their pods to the servers.
    stop_gently(&mut cluster.nodes, &stop, context.terminal).await;
    stop_gently(&mut cluster.servers, &stop, context.terminal).await;
    ended
}

fn print_instructions(cluster: &mut Cluster, directory: &Path) -> Result<()> {
    let (addresses, first) = (cluster.addresses.join(","), &cluster.addresses[0]);
    let (servers, nodes) = (cluster.servers.len(), cluster.nodes.len());
    let other = if first == DEFAULT_SERVER {
        String::new()
    } else {
        format!(" --server {addresses}")
    };
    print_line(&format!(
        "A cluster is running, with servers: {servers}, nodes: {nodes}. Its data and logs are in {}. Ctrl-C stops it.\n\
         In other terminals: export BOSUN_SERVER={addresses}\n\
         In a browser: http://{first}/ui\n\
         For kubectl: bosun kubeconfig{other} > bosun.kubeconfig; export KUBECONFIG=$PWD/bosun.kubeconfig\n\
         Kill a machine, with all that runs on it. It comes back after {} s. `bosun servers` shows which server leads.",
        directory.display(),
        OFF.as_secs()
    ))?;
    cluster
        .machines()
        .try_for_each(|machine| print_kill(&mut **machine))
}

fn print_kill(machine: &mut dyn Machine) -> Result<()> {
    let pid = machine.pid().map_or_else(String::new, |pid| pid.to_string());
    Ok(print_line(&format!("  kill -9 {pid:<8} # {}", machine.name()))?)
}

/// Powers off a machine whose program has ended, and starts it again later. Returns only with an error.
async fn restart_killed(cluster: &mut Cluster) -> Result<()> {
    let mut off_since = BTreeMap::new();
    loop {
        for (index, machine) in cluster.machines().enumerate() {
            match off_since.get(&index).map(Instant::elapsed) {
                None if machine.pid().is_none() => {
                    machine.power_off()?;
                    off_since.insert(index, Instant::now());
                    print_line(&format!("{} is off.", machine.name()))?;
                }
                Some(off) if off >= OFF => {
                    machine.start()?;
                    off_since.remove(&index);
                    print_line(&format!("{} is back:", machine.name()))?;
                    print_kill(&mut **machine)?;
                }
                None | Some(_) => {}
            }
        }
        sleep(PAUSE).await;
    }
}

/// Sends SIGTERM, and waits until the programs have ended or the user asks again. Dropping the machines kills what is left.
async fn stop_gently(machines: &mut [Box<dyn Machine>], stop: &Stop, terminal: Terminal) {
    for machine in machines.iter().filter_map(|machine| machine.processes()) {
        machine.signal(Signal::TERM);
    }
    let ended = async {
        while machines.iter_mut().any(|machine| machine.pid().is_some()) {
            sleep(PAUSE).await;
        }
    };
    let hurried = async {
        let told = async {
            sleep(Duration::from_secs(2)).await;
            terminal.note("Waiting for the pods to end. Another Ctrl-C kills them.");
            std::future::pending::<()>().await;
        };
        tokio::select! { () = told => {}, () = stop.requested_again() => {} }
    };
    tokio::select! { () = ended => {}, () = hurried => {} }
}
