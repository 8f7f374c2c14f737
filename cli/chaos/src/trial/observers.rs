//! Feeds the history of a trial: from the API, the process table, the journals, and connections to Services.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bosun_client::{Client, LogOptions, Query, Step};
use bosun_local_cluster::{PodPorts, now_ms, process_table, uptime_seconds};
use bosun_proto::{Kind, Resource as _, Time};
use parking_lot::{Mutex, MutexGuard};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

use super::connections;
use super::history::History;
use super::verdict::reasons;

/// The pause between two looks at the processes.
pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// The pause between two rounds of connections.
const CONNECT_INTERVAL: Duration = Duration::from_millis(200);
/// How many of the last lines of a crashed container are searched for a cause.
const OUTPUT_LINES: i64 = 30;
/// How long the verdict waits for those lines.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct SharedHistory(pub(super) Arc<Mutex<History>>);

impl SharedHistory {
    /// The history, with its clocks at the present.
    pub(super) fn now(&self) -> MutexGuard<'_, History> {
        let mut history = self.0.lock();
        history.set_clock(uptime_seconds().unwrap_or_default());
        history.wall = Time::from_seconds(now_ms() / 1_000);
        history
    }

    /// Ends the history: neither the observers nor the clock change it any more.
    pub(super) fn take(&self) -> History {
        std::mem::replace(&mut self.0.lock(), History::new(0.0, Box::new(|_| {})))
    }
}

pub(super) async fn follow(client: Client, kind: Kind, history: SharedHistory) {
    let mut follow = client.follow(Query::new(kind, ""));
    loop {
        match follow.next().await {
            Ok(Step::Change(change)) => history.now().note(change),
            Ok(Step::CaughtUp) => {}
            // If the servers stay away, `Trial::run` fails.
            Err(_) => sleep(SAMPLE_INTERVAL).await,
        }
    }
}

/// Looks which pods really run. The API cannot know that of a node that is cut off.
pub(super) async fn sample(program: PathBuf, directory: PathBuf, history: SharedHistory) {
    loop {
        let (program, directory) = (program.clone(), directory.clone());
        // On a worker, reading all of /proc would delay the timers of the connections.
        if let Ok(pods) = spawn_blocking(move || pod_processes(&program, &directory)).await {
            history.now().sample(pods);
        }
        sleep(SAMPLE_INTERVAL).await;
    }
}

/// Notes which containers have really succeeded on a node.
pub(super) async fn read_journal(data_directory: PathBuf, history: SharedHistory) {
    let mut journal = super::journals::Journal::of(&data_directory);
    loop {
        // The file is missing while a node is replaced.
        let successes = journal.new_successes().unwrap_or_default();
        history.now().successes.extend(successes);
        sleep(SAMPLE_INTERVAL).await;
    }
}

fn pod_processes(program: &Path, directory: &Path) -> BTreeMap<String, Vec<i32>> {
    let mut pods = BTreeMap::<String, Vec<i32>>::new();
    for process in process_table::below(program, directory) {
        if let Some(uid) = process.pod() {
            pods.entry(uid.to_owned())
                .or_default()
                .extend(process.is_running().then_some(process.pid));
        }
    }
    pods
}

/// Connects to the backends of all Services, round after round.
pub(super) async fn connect(ports: Arc<PodPorts>, history: SharedHistory) {
    loop {
        let targets = connections::targets(&history.now());
        let mut attempts = JoinSet::new();
        for target in targets {
            let ports = Arc::clone(&ports);
            attempts.spawn_blocking(move || {
                let result = ports.connect(&target.pids, target.address);
                (target, result)
            });
        }
        let mut round = Vec::new();
        while let Some(attempt) = attempts.join_next().await {
            round.extend(attempt.ok());
        }
        connections::note(&mut history.now(), &round);
        sleep(CONNECT_INTERVAL).await;
    }
}

/// Adds to each subject what its crashed container has printed. A verdict can do without that.
pub(super) async fn read_crash_output(client: &Client, history: &mut History) {
    for (uid, options) in crash_requests(history) {
        let mut output = Vec::new();
        let read = async {
            let mut stream = client.logs(options).await?;
            while let Some(lines) = stream.next().await? {
                output.extend_from_slice(&lines);
            }
            anyhow::Ok(())
        };
        drop(timeout(OUTPUT_TIMEOUT, read).await);
        if let Some(seen) = history.objects.get_mut(&uid) {
            seen.output = String::from_utf8_lossy(&output).into_owned();
        }
    }
}

fn crash_requests(history: &History) -> Vec<(String, LogOptions)> {
    let requests = history.subjects().filter_map(|seen| {
        let crash = reasons::crash(history, seen)?;
        let pod = crash.pod.metadata();
        let options = LogOptions {
            previous: crash.is_previous,
            tail_lines: Some(OUTPUT_LINES),
            ..LogOptions::of(&pod.namespace, &pod.name, crash.container)
        };
        Some((seen.uid().to_owned(), options))
    });
    requests.collect()
}
