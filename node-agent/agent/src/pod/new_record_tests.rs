//! A restarted agent continues where the previous one stopped, as short scripts.

use bosun_runtime::RunState;

use super::testing::{Life, at, ended, simple};
use super::*;

#[test]
fn a_restarted_agent_continues_with_the_runtimes_record() {
    let fresh = |policy: &str, found: &[(ContainerId, RunState)]| {
        let mut life = simple(policy);
        life.record = new_record(life.record.pod.clone(), found, at(100));
        life.now = 100;
        life
    };
    let run = |run| ContainerId {
        pod_uid: "u".into(),
        container: "a".into(),
        run,
    };
    // Finished, but not reported.
    let mut life = fresh("Never", &[(run(0), RunState::Ended(ended(0, "Completed")))]);
    assert_eq!(
        (life.step(), life.phase()),
        (String::new(), (Phase::Succeeded, true))
    );
    // Lost with the agent.
    let lost = RunState::Ended(ended(137, "ContainerStatusUnknown"));
    let mut life = fresh("Never", &[(run(0), lost.clone())]);
    assert_eq!(
        (life.step(), life.phase()),
        (String::new(), (Phase::Failed, true))
    );
    assert_eq!(life.told("a"), "terminated 137 ContainerStatusUnknown x0");
    let mut life = fresh("Always", &[(run(0), lost.clone())]);
    assert_eq!(life.step(), "start a/1");
    assert_eq!(life.told("a"), "waiting CrashLoopBackOff x0 | 137");
    // Two runs: the back-off continues as well.
    let mut life = fresh(
        "Always",
        &[(run(3), RunState::Ended(ended(9, "Error"))), (run(4), lost)],
    );
    assert_eq!((life.at(2).step().as_str(), life.requeue_at), ("", Some(82)));
    assert_eq!(life.told("a"), "waiting CrashLoopBackOff x4 | 137");
    assert_eq!(life.at(82).step(), "start a/5");
    // The runtime has survived the agent.
    let mut life = fresh("Always", &[(run(1), RunState::Running { started_at: at(3) })]);
    assert_eq!(
        (life.step(), life.told("a")),
        (String::new(), "running x1".to_owned())
    );
    assert_eq!(life.at(200).ended("a", 0), "");
}

#[test]
fn without_a_runtime_record_the_reported_status_counts() {
    let reported = |mut life: Life| {
        let status = life.status();
        let mut pod = life.record.pod.clone();
        pod.status = Some(status);
        life.record = new_record(pod, &[], at(50));
        life.now = 50;
        life
    };
    // Reported as running: it is lost, and not started as if it were new.
    let mut life = simple("Never");
    life.step();
    life.started("a");
    let mut life = reported(life);
    assert_eq!(
        (life.step(), life.phase()),
        (String::new(), (Phase::Failed, true))
    );
    assert_eq!(life.record.start_time, at(0));
    // Reported as waiting for its third start.
    let mut life = simple("Always");
    life.step();
    for _ in 0..2 {
        life.started("a");
        life.ended("a", 7);
    }
    assert_eq!(life.told("a"), "waiting CrashLoopBackOff x1 | 7");
    let mut life = reported(life);
    assert_eq!((life.at(5).step().as_str(), life.requeue_at), ("", Some(10)));
    assert_eq!(life.told("a"), "waiting CrashLoopBackOff x1 | 7");
    // Reported as never started.
    let mut life = simple("Never");
    life.step();
    let mut life = reported(life);
    assert_eq!(life.step(), "start a/0");
}
