//! Init containers after a reboot, a restart of the agent, and a crash.

use bosun_runtime::{ContainerId, RunState, RuntimeEvent};

use super::*;
use crate::pod::testing::{Life, at, container, ended, life, sidecar};
use crate::pod::{Phase, new_record};

/// Runs the init containers `i` and `j` and starts the sidecar `s`. The app `a` is starting.
fn initialized(policy: &str) -> Life {
    let init = [container("i"), sidecar("s"), container("j")];
    let mut life = life(policy, &init, &[container("a")], "");
    life.record.recover_sandbox(None, at(0));
    life.step();
    initialize(&mut life, 0);
    life
}

fn initialize(life: &mut Life, run: u32) {
    life.started("i");
    assert_eq!(life.ended("i", 0), format!("start s/{run}"));
    assert_eq!(life.started("s"), format!("start j/{run}"));
    life.started("j");
    assert_eq!(life.ended("j", 0), format!("start a/{run}"));
}

/// A new agent, which finds what the servers know, these containers, and this record of the sandbox.
fn take_over(life: &mut Life, found: &[(ContainerId, RunState)], recorded: Option<FirstRuns>) {
    let mut pod = life.record.pod.clone();
    pod.status = Some(life.status());
    life.now += 100;
    life.record = new_record(pod, found, at(life.now));
    life.record.recover_sandbox(recorded, at(life.now));
}

fn running(life: &Life, name: &str) -> (ContainerId, RunState) {
    (life.id(name), RunState::Running { started_at: at(0) })
}

#[test]
fn after_a_reboot_init_containers_run_again_in_order_and_the_phase_stays() {
    for policy in ["Always", "OnFailure"] {
        let mut life = initialized(policy);
        life.started("a");
        take_over(&mut life, &[], None);
        assert_eq!(life.step(), "start i/1");
        assert_eq!(life.phase(), (Phase::Running, false));
        assert_eq!(life.told("j"), "waiting PodInitializing x0 | 0");
        initialize(&mut life, 1);
    }
}

#[test]
fn an_agent_that_restarts_in_the_new_sandbox_goes_on_with_the_next_init_container() {
    let mut life = initialized("Always");
    life.started("a");
    take_over(&mut life, &[], None);
    life.step();
    life.started("i");
    let (done, recorded) = (life.id("i"), life.record.first_runs.clone());
    take_over(
        &mut life,
        &[(done, RunState::Ended(ended(0, "Completed")))],
        recorded,
    );
    assert_eq!(life.step(), "start s/1");
    assert_eq!(life.started("s"), "start j/1");
}

#[test]
fn a_crash_or_a_restart_of_the_agent_repeats_no_init_container() {
    // The record of the sandbox may be missing.
    for recorded in [Some(FirstRuns::new()), None] {
        let mut life = initialized("Always");
        life.started("a");
        let found = [running(&life, "s"), running(&life, "a")];
        take_over(&mut life, &found, recorded);
        assert_eq!(life.step(), "");
        assert_eq!(life.ended("a", 1), "start a/1");
    }
    let mut life = life("Always", &[container("i")], &[container("a")], "");
    life.step();
    life.started("i");
    life.ended("i", 0);
    life.started("a");
    let crashed = (life.id("a"), RunState::Ended(ended(1, "Error")));
    take_over(&mut life, &[crashed], Some(FirstRuns::new()));
    assert_eq!(life.step(), "start a/1");
}

#[test]
fn the_death_of_the_supervisor_ends_the_sandbox() {
    let mut life = initialized("Always");
    life.started("a");
    for name in ["s", "a"] {
        let event = RuntimeEvent::Ended {
            id: life.id(name),
            ended: ended(137, STATUS_UNKNOWN),
        };
        life.record.observe(&event, at(2));
    }
    assert_eq!(life.at(2).step(), "start i/1");
    initialize(&mut life, 1);
}

#[test]
fn a_pod_that_never_restarts_fails_instead_and_a_finished_one_stays_finished() {
    for has_started in [true, false] {
        let mut life = life("Never", &[container("i")], &[container("a")], "");
        life.step();
        life.started("i");
        life.ended("i", 0);
        if has_started {
            life.started("a");
        }
        take_over(&mut life, &[], None);
        assert_eq!(
            (life.step(), life.phase()),
            (String::new(), (Phase::Failed, true))
        );
    }
    let mut life = life("OnFailure", &[container("i")], &[container("a")], "");
    life.step();
    life.started("i");
    life.ended("i", 0);
    life.started("a");
    let done = (life.id("a"), RunState::Ended(ended(0, "Completed")));
    take_over(&mut life, &[done], None);
    assert_eq!(
        (life.step(), life.phase()),
        (String::new(), (Phase::Succeeded, true))
    );
}
