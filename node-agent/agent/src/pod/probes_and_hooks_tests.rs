//! Probes, hooks and restarts as short scripts, by means of [`super::testing`].

use bosun_proto::core_v1::PodStatus;
use bosun_runtime::RuntimeEvent;

use super::lifecycle::fence;
use super::probes::ProbeKind::{Liveness, Readiness, Startup};
use super::probes::ProbeVerdict::{Fails, FirstFailure, Passes};
use super::probes_and_hooks::Hook::{PostStart, PreStop};
use super::testing::{Life, at, container, life, sidecar, simple};
use super::*;

const PROBE: &str = r#"{"tcpSocket": {"port": 1}}"#;
const HOOK: &str = r#"{"exec": {"command": ["x"]}}"#;

/// A container with these additional fields.
fn with(name: &str, fields: &str) -> String {
    format!(r#"{{"name": "{name}", "command": ["run"], {fields}}}"#)
}

fn probed(policy: &str, fields: &str) -> Life {
    life(policy, &[], &[with("a", fields)], "")
}

/// `started ready` of a container.
fn health(life: &mut Life, name: &str) -> (bool, bool) {
    let found = life.container_status(name);
    (found.started.unwrap(), found.ready)
}

#[test]
fn the_other_probes_begin_when_the_startup_probe_has_passed() {
    let mut life = probed(
        "Always",
        &format!(r#""startupProbe": {PROBE}, "livenessProbe": {PROBE}, "readinessProbe": {PROBE}"#),
    );
    life.step();
    assert_eq!(life.started("a"), "Startup a/0");
    assert_eq!(
        (life.step().as_str(), health(&mut life, "a")),
        ("", (false, false))
    );
    assert_eq!(life.probed("a", Startup, FirstFailure), "");
    assert_eq!(life.probed("a", Startup, Passes), "Liveness a/0, Readiness a/0");
    assert_eq!(health(&mut life, "a"), (true, false));
    assert_eq!(life.conditions(), "T F(ContainersNotReady) F(ContainersNotReady)");
    life.probed("a", Readiness, Passes);
    assert_eq!(
        (health(&mut life, "a"), life.conditions().as_str()),
        ((true, true), "T T T")
    );
    life.probed("a", Readiness, Fails);
    assert_eq!(health(&mut life, "a"), (true, false));
    assert_eq!(
        life.phase(),
        (Phase::Running, false),
        "unready containers are left alone"
    );
    assert_eq!(
        life.notes,
        [
            "Unhealthy: the startup probe of container \"a\" failed: R",
            "Unhealthy: container \"a\" is not ready, because its readiness probe failed: R"
        ]
    );
}

#[test]
fn a_container_whose_liveness_probe_fails_is_restarted() {
    for (kind, field) in [(Liveness, "livenessProbe"), (Startup, "startupProbe")] {
        let fields =
            format!(r#""{field}": {{"tcpSocket": {{"port": 1}}, "terminationGracePeriodSeconds": 4}}"#);
        let mut life = probed("OnFailure", &fields);
        life.step();
        assert_eq!(life.started("a"), format!("{kind:?} a/0"));
        assert_eq!(life.at(10).probed("a", kind, Fails), "term a/0");
        assert_eq!(life.requeue_at, Some(14), "the probe's own grace period");
        assert_eq!(life.probed("a", kind, Fails), "", "it is ending already");
        assert_eq!(life.at(14).step(), "kill a/0");
        assert_eq!(
            life.ended("a", 0),
            "start a/1",
            "whatever it says at last, it has failed"
        );
        assert_eq!(life.started("a"), format!("{kind:?} a/1"));
        // Without restarts, the pod has finished.
        let mut life = probed("Never", &fields);
        life.step();
        life.started("a");
        assert_eq!(life.probed("a", kind, Fails), "term a/0");
        assert_eq!(life.ended("a", 143), "");
        assert_eq!(life.phase(), (Phase::Failed, true));
    }
}

#[test]
fn readiness_counts_until_the_exit_and_liveness_only_until_the_stop_begins() {
    let mut life = probed(
        "Always",
        &format!(r#""livenessProbe": {PROBE}, "readinessProbe": {PROBE}"#),
    );
    life.step();
    life.started("a");
    life.probed("a", Readiness, Passes);
    assert_eq!(life.delete(30), "term a/0");
    assert_eq!(health(&mut life, "a"), (true, true));
    assert_eq!(life.probed("a", Liveness, Fails), "");
    life.probed("a", Readiness, Fails);
    assert_eq!(health(&mut life, "a"), (true, false));
    assert_eq!(life.notes.len(), 2, "{:?}", life.notes);
}

#[test]
fn after_a_sidecar_the_next_container_waits_until_it_has_started() {
    let slow = with(
        "s",
        &format!(r#""restartPolicy": "Always", "startupProbe": {PROBE}"#),
    );
    let mut life = life("Never", &[slow], &[container("a")], "");
    assert_eq!(life.step(), "start s/0");
    assert_eq!(life.started("s"), "Startup s/0");
    assert_eq!(
        life.conditions(),
        "F(ContainersNotInitialized) F(ContainersNotReady) F(ContainersNotReady)"
    );
    assert_eq!(life.probed("s", Startup, Passes), "start a/0");
    life.started("a");
    assert_eq!(life.conditions(), "T T T");
    // It fails later. The others keep running.
    assert_eq!(life.ended("s", 1), "start s/1");
    assert_eq!(life.told("a"), "running x0");
}

#[test]
fn a_container_has_started_when_its_post_start_hook_is_over() {
    let hooked = || {
        probed(
            "Always",
            &format!(r#""lifecycle": {{"postStart": {HOOK}}}, "readinessProbe": {PROBE}"#),
        )
    };
    let mut life = hooked();
    life.step();
    assert_eq!(life.started("a"), "PostStart a/0");
    assert_eq!(
        (life.step().as_str(), health(&mut life, "a")),
        ("", (false, false))
    );
    assert_eq!(life.hook_over("a", PostStart, Ok(())), "Readiness a/0");
    assert_eq!(health(&mut life, "a"), (true, false));
    let mut life = hooked();
    life.step();
    life.started("a");
    assert_eq!(life.hook_over("a", PostStart, Err("no")), "term a/0");
    assert_eq!(health(&mut life, "a"), (false, false));
    assert_eq!(life.ended("a", 143), "start a/1");
    assert!(
        life.notes[0].starts_with("FailedPostStartHook: "),
        "{:?}",
        life.notes
    );
}

#[test]
fn probes_and_hooks_reach_programs_that_listen_only_on_the_loopback_of_the_node() {
    let fields =
        format!(r#""lifecycle": {{"postStart": {PROBE}, "preStop": {PROBE}}}, "readinessProbe": {PROBE}"#);
    for (own_address, expected) in [("", "127.0.0.1:1"), ("172.17.0.2", "172.17.0.2:1")] {
        let mut life = probed("Always", &fields);
        life.record.pod.status = Some(PodStatus {
            pod_ip: own_address.to_owned(),
            ..PodStatus::default()
        });
        life.step();
        life.started("a");
        life.hook_over("a", PostStart, Ok(()));
        life.delete(30);
        assert_eq!(life.connections, [expected; 3]);
    }
}

fn stopping(grace: i64) -> Life {
    let mut life = probed("Always", &format!(r#""lifecycle": {{"preStop": {HOOK}}}"#));
    life.step();
    life.started("a");
    assert_eq!(life.at(10).delete(grace), "PreStop a/0");
    assert_eq!(life.requeue_at, Some(10 + grace));
    life
}

#[test]
fn the_pre_stop_hook_runs_within_the_grace_period_and_before_the_signal() {
    let mut life = stopping(30);
    assert_eq!(life.at(12).step(), "");
    assert_eq!(life.at(15).hook_over("a", PreStop, Err("no")), "term a/0");
    assert_eq!(life.requeue_at, Some(40));
    assert_eq!(life.at(40).step(), "kill a/0");
    assert_eq!(life.notes[0], "Killing: stopping container \"a\"");
    assert!(
        life.notes[1].starts_with("FailedPreStopHook: "),
        "{:?}",
        life.notes
    );
}

#[test]
fn a_pre_stop_hook_that_takes_all_the_time_leaves_the_container_two_seconds() {
    let mut life = stopping(5);
    assert_eq!(life.at(15).step(), "term a/0");
    assert_eq!(life.requeue_at, Some(17));
    assert_eq!(life.at(16).hook_over("a", PreStop, Ok(())), "");
    assert_eq!(life.at(17).step(), "kill a/0");
    // But not if the pod may run on another node by now.
    let mut life = stopping(5);
    fence(&mut life.record, at(12));
    assert_eq!(life.at(12).step(), "kill a/0");
    let mut life = stopping(5);
    assert_eq!(life.at(15).step(), "term a/0");
    fence(&mut life.record, at(16));
    assert_eq!(life.at(16).step(), "kill a/0");
}

#[test]
fn a_container_is_killed_after_its_hook_although_the_clock_was_set_back() {
    let mut life = probed("Always", &format!(r#""lifecycle": {{"preStop": {HOOK}}}"#));
    life.step();
    life.started("a");
    assert_eq!(life.at(1_000_000).delete(5), "PreStop a/0");
    assert_eq!(life.at(1_000_005).step(), "term a/0");
    assert_eq!((life.at(10).step().as_str(), life.requeue_at), ("", Some(40)));
    assert_eq!((life.at(40).step().as_str(), life.requeue_at), ("", Some(42)));
    assert_eq!(life.at(42).step(), "kill a/0");
}

#[test]
fn a_start_is_reported_once_and_not_for_short_containers() {
    let mut life = simple("Always");
    life.step();
    let event = RuntimeEvent::Started {
        id: life.id("a"),
        at: at(5),
    };
    assert_eq!(life.record.observe(&event, at(0)), None);
    assert_eq!((life.at(5).step().as_str(), life.requeue_at), ("", Some(6)));
    assert!(life.notes.is_empty());
    life.at(6).step();
    life.at(7).step();
    assert_eq!(life.notes, ["Started: container \"a\" runs"]);
}

#[test]
fn a_rule_may_restart_all_containers() {
    let rule = r#""restartPolicy": "Never", "restartPolicyRules": [{"action": "RestartAllContainers",
        "exitCodes": {"operator": "In", "values": [42]}}]"#;
    let mut life = life(
        "Never",
        &[container("i"), sidecar("s")],
        &[with("a", rule), container("b")],
        "",
    );
    life.step();
    life.started("i");
    life.ended("i", 0);
    life.started("s");
    life.started("a");
    life.started("b");
    assert_eq!(life.at(5).ended("a", 42), "term b/0, term s/0");
    assert_eq!(life.requeue_at, Some(35));
    assert_eq!(life.ended("b", 0), "", "what has ended well begins again, too");
    assert_eq!(life.at(6).ended("s", 143), "start i/1");
    assert_eq!(life.phase(), (Phase::Running, false));
    assert_eq!(life.told("b"), "waiting PodInitializing x0 | 0");
    life.started("i");
    assert_eq!(life.ended("i", 0), "start s/1");
    assert_eq!(life.started("s"), "start a/1");
    assert_eq!(life.started("a"), "start b/1");
    life.started("b");
    life.ended("b", 0);
    assert_eq!(
        life.ended("a", 1),
        "term s/1",
        "another code is an end like any other"
    );
}

#[test]
fn a_container_starts_after_the_post_start_hook_of_the_one_before() {
    for (result, steps) in [(Ok(()), "start b/0"), (Err("no"), "term a/0, start b/0")] {
        let proxy = with("a", &format!(r#""lifecycle": {{"postStart": {HOOK}}}"#));
        let mut life = life("Never", &[], &[proxy, container("b")], "");
        assert_eq!(life.step(), "start a/0");
        assert_eq!(life.started("a"), "PostStart a/0");
        let waiting = life.container_status("b").state.unwrap().waiting.unwrap();
        assert!(waiting.message.contains("postStart hook"), "{waiting:?}");
        assert_eq!(life.hook_over("a", PostStart, result), steps);
    }
}
