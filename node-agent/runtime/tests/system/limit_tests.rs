//! The limits of containers that are processes, through a supervisor as in production.
#![expect(clippy::disallowed_methods, reason = "looks at the real control groups")]

use std::path::Path;

use bosun_runtime::supervisor::Lifetime;
use bosun_runtime::{Limits, Runtime, StopSignal, User};
use bosun_runtime_testing::machine::{require_control_groups, require_root};
use bosun_runtime_testing::processes::{id, rig, rig_of, shell, spec};

#[tokio::test]
async fn limits_hold_where_the_machine_allows_it() {
    require_control_groups();
    let mut rig = rig().await;
    let owner = rig.owner();
    let mut limited = shell(
        "p",
        "cat /proc/self/cgroup; echo \"$0\"; setsid sleep 30 & exit 3",
    );
    limited.limits = Limits {
        cpu_milli: Some(500),
        memory: Some(64 << 20),
        processes: Some(100),
    };
    let ended = rig.run(limited).await;
    assert_eq!(ended.exit_code, 3);
    let output = rig.output("p", false).await;
    assert!(
        output.contains(&format!("/bosun/p.main.0.{owner}\n")) && output.ends_with("sh\n"),
        "{output}"
    );

    let hungry = "exec tail /dev/zero";
    let mut limited = shell("q", hungry);
    limited.limits.memory = Some(16 << 20);
    let ended = rig.run(limited).await;
    assert_eq!((ended.exit_code, ended.reason.as_str()), (137, "OOMKilled"));

    let mut missing = spec("r", 0, &["/no/such/program"]);
    missing.limits.cpu_milli = Some(1);
    rig.runtime().start(missing);
    assert_eq!(rig.ended().await.reason, "StartError");
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
    for mount in mounts.lines().filter_map(|line| line.split(' ').nth(1)) {
        for pod in ["p", "q", "r"] {
            let left = Path::new(mount).join(format!("bosun/{pod}.main.0.{owner}"));
            assert!(!left.exists(), "{} is left", left.display());
        }
    }
}

#[tokio::test]
async fn a_container_can_have_limits_a_user_and_a_terminal_together() {
    require_root();
    require_control_groups();
    let mut rig = rig().await;
    let script = "id -u; id -G; grep -q /bosun/p.main /proc/self/cgroup && true </dev/tty && echo both";
    let mut spec = shell("p", script);
    spec.tty = true;
    spec.user = Some(User {
        uid: Some(1234),
        gid: Some(5678),
    });
    spec.limits = Limits {
        cpu_milli: Some(500),
        memory: Some(64 << 20),
        processes: Some(100),
    };
    assert_eq!(rig.run(spec).await.exit_code, 0);
    let output = rig.output("p", false).await;
    assert_eq!(output.lines().collect::<Vec<_>>(), ["1234", "5678", "both"]);
}

#[tokio::test]
async fn the_control_groups_of_the_previous_run_are_removed() {
    require_control_groups();
    let mut rig = rig().await;
    let owner = rig.owner();
    let mut limited = shell("left", "exec sleep 30");
    limited.limits.memory = Some(64 << 20);
    rig.runtime().start(limited);
    rig.started().await;
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
    let mounts = mounts.lines().filter_map(|line| line.split(' ').nth(1));
    let places: Vec<_> = mounts
        .map(|mount| Path::new(mount).join(format!("bosun/left.main.0.{owner}")))
        .collect();
    assert!(places.iter().any(|place| place.exists()));
    rig.runtime = None;
    rig.supervisor.kill();
    let _again = rig_of(rig.supervisor.clone(), Lifetime::TheirOwn).await;
    assert!(!places.iter().any(|place| place.exists()));
}

/// The end of one container ended the other, or its limits were not set.
#[tokio::test]
async fn agents_on_one_machine_have_control_groups_of_their_own() {
    require_control_groups();
    let [mut first, mut second] = [rig().await, rig().await];
    let limited = |script: &str| {
        let mut spec = shell("p", script);
        spec.limits.memory = Some(64 << 20);
        spec
    };
    first.runtime().start(limited("exec sleep 30"));
    first.started().await;
    assert_eq!(second.run(limited("true")).await.exit_code, 0);
    first.runtime().signal(&id("p", 0), StopSignal::Terminate);
    assert_eq!(first.ended().await.exit_code, 143);
}

/// Only some containers are started through a shell, which sets the variable.
#[tokio::test]
async fn programs_with_limits_find_their_working_directory_in_the_environment() {
    require_control_groups();
    let mut rig = rig().await;
    let mut spec = spec("p", 0, &["env"]);
    spec.working_directory = Some("/usr".to_owned());
    spec.limits.memory = Some(64 << 20);
    rig.run(spec).await;
    let output = rig.output("p", false).await;
    assert!(output.lines().any(|line| line == "PWD=/usr"), "{output}");
}
