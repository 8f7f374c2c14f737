//! Containers survive their agent, and what happens when their supervisor, their engine or another program
//! interferes.
#![expect(clippy::disallowed_methods, reason = "ends real processes")]

use std::time::Duration;

use bosun_runtime::{LEASE_EXPIRED, LogRequest, RunState, Runtime, StopSignal};
use rustix::process::{Pid, Signal, kill_process};

use super::{Rig, id, logs};
use crate::engines::{holds, stop_sandbox_of};

pub async fn containers_survive_their_agent(rig: &mut Rig) {
    let runs = rig.shell("runs", "echo first; sleep 1000");
    rig.start(&runs).await;
    rig.started().await;
    let ends = rig.shell("ends", "exit 5");
    rig.run(&ends).await;
    rig.connect().await;
    assert_eq!(rig.runtime().problem().await, None);
    let mut found: Vec<_> = rig
        .inventory
        .containers
        .iter()
        .map(|(id, found)| (&*id.pod_uid, found))
        .collect();
    found.sort_by_key(|(pod, _)| *pod);
    assert!(
        matches!(found[..], [("ends", RunState::Ended(ended)), ("runs", RunState::Running { .. })] if ended.exit_code == 5),
        "{found:?}"
    );
    assert_eq!(rig.output(logs("runs")).await, "first\n");
    rig.runtime().signal(&runs.id, StopSignal::Kill);
    assert_eq!(rig.ended().await.exit_code, 137);
}

/// Containers in an engine keep running, and their exits are reported later. Processes end with the supervisor.
pub async fn containers_after_the_death_of_their_supervisor(rig: &mut Rig) {
    let mut runs = rig.shell("runs", "sleep 1000");
    runs.fenced = true;
    // It lasts until the end of the test, however busy the machine is.
    let lease = tokio::time::Instant::now() + Duration::from_hours(1);
    rig.runtime().extend_lease(lease);
    rig.start(&runs).await;
    rig.started().await;
    let ends = rig.shell("ends", "read line; exit 6");
    if rig.kind.is_engine() {
        let mut ends = ends.clone();
        ends.stdin = true;
        ends.environment = vec![("MARK".to_owned(), mark(rig).into())];
        rig.start(&ends).await;
        rig.started().await;
    }
    drop(rig.runtime.take());
    rig.supervisor.kill();
    if rig.kind.is_engine() {
        // Ends while there is no supervisor.
        kill_first_process(rig, "read line").await;
    }
    rig.connect().await;
    let found = |pod: &str| {
        let mut all = rig.inventory.containers.iter();
        all.find(|(id, _)| &*id.pod_uid == pod)
            .map(|(_, found)| found.clone())
    };
    let (first, second) = (found("runs"), found("ends"));
    assert_eq!(
        matches!(first, Some(RunState::Running { .. })),
        rig.kind.is_engine()
    );
    if rig.kind.is_engine() {
        let ended = match second {
            Some(RunState::Ended(ended)) => ended,
            // The engine may notice that late.
            _ => rig.ended().await,
        };
        assert_eq!(ended.exit_code, 137);
        // The lease under which it was started is still valid.
        rig.runtime().extend_lease(lease + Duration::from_secs(1));
        assert_eq!(rig.exec(&runs.id, &["true"]).await, Ok((String::new(), 0)));
        rig.runtime().signal(&runs.id, StopSignal::Kill);
        assert_eq!(rig.ended().await.reason, "Error");
    }
}

/// A container that started in a sandbox which its engine was about to stop would be stopped, too.
pub async fn a_sandbox_survives_its_supervisor_unless_it_was_being_stopped(rig: &mut Rig) {
    let spec = rig.shell("p", "true");
    rig.run(&spec).await;
    let path = rig.supervisor.path().to_owned();
    for begun in [false, true] {
        drop(rig.runtime.take());
        rig.supervisor.kill();
        if begun {
            std::fs::write(path.join("leaving"), "").unwrap();
        }
        rig.connect().await;
        assert_eq!(holds(&rig.kind, &path, "p").await, rig.kind.is_engine() && !begun);
    }
}

/// Kills a container without its engine.
async fn kill_first_process(rig: &Rig, words: &str) {
    let read = |path: std::path::PathBuf| {
        let text = std::fs::read(path).unwrap_or_default();
        String::from_utf8_lossy(&text).replace('\0', " ")
    };
    let find = || {
        let processes = std::fs::read_dir("/proc").unwrap().flatten().filter(|entry| {
            read(entry.path().join("cmdline")).contains(words)
                && read(entry.path().join("environ")).contains(&mark(rig))
        });
        processes.map(|entry| entry.file_name()).collect::<Vec<_>>()
    };
    let found = async {
        loop {
            let processes = find();
            if !processes.is_empty() {
                return processes;
            }
            // Engines report a container as running just before its process executes the program.
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let processes = tokio::time::timeout(super::WAIT_TIMEOUT, found).await.unwrap();
    // Some may end with the first one. The runtime shows whether the right one was killed.
    for name in processes {
        let pid = Pid::from_raw(name.to_str().unwrap().parse().unwrap()).unwrap();
        kill_process(pid, Signal::KILL).unwrap_or_default();
    }
}

/// The environment variable by which [`kill_first_process`] finds a container.
fn mark(rig: &Rig) -> String {
    rig.supervisor.path().display().to_string()
}

pub async fn a_container_killed_by_another_program_is_noticed(rig: &mut Rig) {
    let mut spec = rig.shell("p", "sleep 999");
    spec.environment = vec![("MARK".to_owned(), mark(rig).into())];
    rig.start(&spec).await;
    rig.started().await;
    kill_first_process(rig, "sleep 999").await;
    let ended = rig.ended().await;
    assert_eq!((ended.exit_code, ended.reason.as_str()), (137, "Error"));
}

pub async fn a_container_is_killed_if_its_sandbox_is_stopped(rig: &mut Rig) {
    let spec = rig.shell("p", "sleep 999");
    rig.start(&spec).await;
    rig.started().await;
    stop_sandbox_of(&rig.kind, rig.supervisor.path(), "p").await;
    assert_eq!(rig.ended().await.exit_code, 137);
}

pub async fn fenced_containers_run_only_under_a_lease(rig: &mut Rig) {
    let mut fenced = rig.shell("fenced", "sleep 1000");
    fenced.fenced = true;
    rig.start(&fenced).await;
    let refused = rig.ended().await;
    assert_eq!(
        (refused.reason.as_str(), refused.started_at),
        (LEASE_EXPIRED, None)
    );
    fenced.id = id("again", 0);
    let free = rig.shell("free", "sleep 1000");
    // Both start under it, however busy the machine is.
    let lease = Duration::from_hours(1);
    rig.runtime().extend_lease(tokio::time::Instant::now() + lease);
    for spec in [&fenced, &free] {
        rig.start(spec).await;
        rig.started().await;
    }
    rig.clock.go_ahead(lease);
    let deadline = tokio::time::Instant::now() + super::WAIT_TIMEOUT;
    // Agents connect and disconnect, and none of them extends the lease.
    let found = |rig: &Rig, pod: &str| {
        let mut all = rig.inventory.containers.iter();
        all.find(|(id, _)| &*id.pod_uid == pod)
            .map(|(_, found)| found.clone())
    };
    let ended = loop {
        rig.connect().await;
        if let Some(RunState::Ended(ended)) = found(rig, "again") {
            break ended;
        }
        assert!(tokio::time::Instant::now() < deadline);
    };
    assert_eq!(ended.reason, LEASE_EXPIRED);
    assert!(matches!(found(rig, "free"), Some(RunState::Running { .. })));
    let nothing = LogRequest {
        tail_lines: Some(0),
        ..logs("free")
    };
    assert_eq!(rig.output(nothing).await, "");
    rig.runtime().signal(&free.id, StopSignal::Kill);
    assert_eq!(rig.ended().await.exit_code, 137);
}
