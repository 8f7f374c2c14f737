//! The stop signal and the termination message of containers that are processes.

use bosun_runtime::{ContainerSpec, Runtime, StopSignal, TerminationMessage};
use bosun_runtime_testing::processes::{id, rig, shell};

#[tokio::test]
async fn the_termination_message_may_be_the_end_of_the_output() {
    let mut rig = rig().await;
    let saying = |pod: &str, script: &str| ContainerSpec {
        termination_message: TerminationMessage {
            path: None,
            or_output: true,
        },
        ..shell(pod, script)
    };
    assert_eq!(rig.run(saying("a", "echo out; exit 1")).await.message, "out\n");
    assert_eq!(rig.run(saying("b", "echo out")).await.message, "");
    let many = rig.run(saying("c", "seq 1 1000; exit 1")).await.message;
    assert!(many.starts_with("921\n") && many.ends_with("1000\n"), "{many}");
}

#[tokio::test]
async fn a_container_stops_at_its_signal() {
    let mut rig = rig().await;
    let script = "exec 2>/dev/null; trap 'exit 7' USR1; trap '' TERM; echo up; while :; do sleep 0.01; done";
    rig.runtime().start(ContainerSpec {
        stop_signal: Some(rustix::process::Signal::USR1.as_raw()),
        ..shell("q", script)
    });
    rig.started().await;
    assert_eq!(rig.open("q", true).await.recv().await.unwrap().unwrap(), "up\n");
    rig.runtime().signal(&id("q", 0), StopSignal::Terminate);
    assert_eq!(rig.ended().await.exit_code, 7);
}
