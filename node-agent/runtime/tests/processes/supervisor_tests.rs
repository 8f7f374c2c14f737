//! The supervisor: it outlives its agent, may be lost, and enforces the lease.
#![expect(clippy::disallowed_methods, reason = "checks the real files")]

use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use bosun_runtime::supervisor::Lifetime;
use bosun_runtime::{ContainerSpec, LEASE_EXPIRED, RunState, Runtime, StopSignal};
use bosun_runtime_testing::InProcess;
use bosun_runtime_testing::processes::{LONG, gone, id, rig, rig_of, rig_with_sleeper, shell};
use tokio::time::Instant;

fn fenced(spec: ContainerSpec) -> ContainerSpec {
    ContainerSpec { fenced: true, ..spec }
}

fn directory() -> Arc<tempfile::TempDir> {
    Arc::new(tempfile::tempdir().unwrap())
}

#[tokio::test]
async fn the_next_agent_finds_all_containers_and_can_signal_them() {
    let mut first = rig().await;
    let go = first.supervisor.path().join("go");
    let script = format!(
        "while [ ! -e {} ]; do sleep 0.01; done; echo late; exit 6",
        go.display()
    );
    first.runtime().start(shell("ends", &script));
    first.started().await;
    first.runtime().start(shell("runs", "echo $$; exec sleep 30"));
    first.started().await;
    let pid: i32 = {
        let line = first.open("runs", true).await.recv().await.unwrap().unwrap();
        std::str::from_utf8(&line).unwrap().trim().parse().unwrap()
    };
    let supervisor = first.supervisor.clone();
    first.runtime = None;
    std::fs::write(&go, "").unwrap();
    let journal = supervisor.path().join("containers.journal");
    while !std::fs::read_to_string(&journal).unwrap().contains("\"code\":6") {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    let mut second = rig_of(supervisor, Lifetime::TheirOwn).await;
    let found = &second.inventory.containers;
    assert!(
        matches!(&found[0], (found, RunState::Ended(ended)) if *found == id("ends", 0) && ended.exit_code == 6)
    );
    assert!(matches!(&found[1], (found, RunState::Running { .. }) if *found == id("runs", 0)));
    assert_eq!(second.output("ends", false).await, "late\n");
    assert!(!gone(pid));
    second.runtime().signal(&id("runs", 0), StopSignal::Terminate);
    assert_eq!(second.ended().await.exit_code, 143);
}

#[tokio::test]
async fn a_repeated_start_request_starts_one_container() {
    let mut rig = rig().await;
    let spec = shell("p", "echo once; exec sleep 30");
    rig.runtime().start(spec.clone());
    rig.runtime().start(spec.clone());
    rig.started().await;
    assert_eq!(rig.open("p", true).await.recv().await.unwrap().unwrap(), "once\n");
    rig.runtime().signal(&id("p", 0), StopSignal::Kill);
    let ended = rig.ended().await;
    // Also after its end: an agent may have died before it got the event. The exit is reported again.
    rig.runtime().start(spec);
    assert_eq!(rig.ended().await, ended);
    assert_eq!(rig.output("p", false).await, "once\n");
}

#[tokio::test]
async fn containers_bound_to_the_agent_end_with_it() {
    let supervisor = InProcess::new(Host::system(), directory());
    let mut rig = rig_of(supervisor, Lifetime::WithAgent).await;
    rig.runtime().start(shell("p", "echo $$; exec sleep 30"));
    rig.started().await;
    let line = rig.open("p", true).await.recv().await.unwrap().unwrap();
    let pid: i32 = std::str::from_utf8(&line).unwrap().trim().parse().unwrap();
    rig.runtime = None;
    while !gone(pid) {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

#[tokio::test]
async fn a_supervisor_whose_directory_was_removed_ends_its_containers() {
    let mut rig = rig().await;
    rig.runtime().start(shell("p", "echo $$; exec sleep 30"));
    rig.started().await;
    let line = rig.open("p", true).await.recv().await.unwrap().unwrap();
    let pid: i32 = std::str::from_utf8(&line).unwrap().trim().parse().unwrap();
    rig.runtime = None;
    std::fs::remove_file(rig.path().join("supervisor.sock")).unwrap();
    while !gone(pid) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn a_fenced_container_without_a_lease_is_not_started() {
    let mut rig = rig().await;
    rig.runtime().start(fenced(shell("p", "true")));
    let refused = rig.ended().await;
    assert_eq!(
        (refused.reason.as_str(), refused.started_at),
        (LEASE_EXPIRED, None)
    );
    // The lease reaches the supervisor before later requests.
    rig.runtime().extend_lease(Instant::now() + LONG);
    assert_eq!(rig.run(fenced(shell("q", "exit 3"))).await.exit_code, 3);
}

#[tokio::test]
async fn when_the_lease_expires_fenced_containers_are_killed_without_an_agent() {
    let (mut rig, clock) = rig_with_sleeper().await;
    rig.runtime().extend_lease(Instant::now() + LONG);
    rig.runtime()
        .start(fenced(shell("fenced", "sleep 30 & echo $! $$; wait")));
    rig.started().await;
    rig.runtime().start(shell("other", "exec sleep 30"));
    rig.started().await;
    let line = rig.open("fenced", true).await.recv().await.unwrap().unwrap();
    let line = std::str::from_utf8(&line).unwrap().to_owned();
    rig.runtime = None;
    clock.suspend(LONG * 2);
    for pid in line.split_whitespace() {
        while !gone(pid.parse().unwrap()) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
    // The processes are gone a moment before their exit is recorded.
    let journal = rig.supervisor.path().join("containers.journal");
    while !std::fs::read_to_string(&journal).unwrap().contains(LEASE_EXPIRED) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let again = rig_of(rig.supervisor.clone(), Lifetime::TheirOwn).await;
    let mut found = again.inventory.containers.clone();
    found.sort_by_key(|(id, _)| id.clone());
    let (_, RunState::Ended(ended)) = &found[0] else {
        panic!("{found:?}")
    };
    assert_eq!(
        (ended.exit_code, ended.signal, ended.reason.as_str()),
        (137, 9, LEASE_EXPIRED)
    );
    assert!(matches!(&found[1].1, RunState::Running { .. }), "{found:?}");
}

#[tokio::test]
async fn a_lease_that_expired_during_a_suspension_is_not_revived() {
    let (mut rig, clock) = rig_with_sleeper().await;
    rig.runtime().extend_lease(Instant::now() + LONG);
    rig.runtime().start(fenced(shell("p", "exec sleep 30")));
    rig.started().await;
    clock.suspend(LONG * 2);
    rig.runtime().extend_lease(Instant::now() + LONG);
    assert_eq!(rig.ended().await.reason, LEASE_EXPIRED);
}
