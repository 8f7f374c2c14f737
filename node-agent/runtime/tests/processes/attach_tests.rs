//! Clients that are attached to containers, through a supervisor as in production.

use bosun_runtime::{ContainerSpec, ExecInput, ExecOutput, Runtime, StopSignal, TerminalSize};
use bosun_runtime_testing::processes::{gone, id, rig, shell, whole};

use super::exec_tests::{say, until};

fn listening(script: &str) -> ContainerSpec {
    ContainerSpec {
        stdin: true,
        ..shell("p", script)
    }
}

#[tokio::test]
async fn all_attached_clients_get_output_and_can_send_input() {
    let mut rig = rig().await;
    let script = "echo early; while read line; do printf '<%s>' $line; [ $line = end ] && exit 6; done";
    rig.runtime().start(listening(script));
    rig.started().await;
    let log = rig.open("p", true).await.recv().await;
    assert_eq!(log.unwrap().unwrap(), "early\n");
    let mut first = rig.attach(&id("p", 0), true).await.unwrap();
    let second = rig.attach(&id("p", 0), false).await.unwrap();
    say(&first, "one\n").await;
    assert_eq!(
        until(&mut first, ">").await,
        "<one>",
        "only what is said from now on"
    );
    // Clients do not disturb each other, and one that disconnects changes nothing for the others.
    let third = rig.attach(&id("p", 0), true).await.unwrap();
    say(&third, "two\n").await;
    assert_eq!(until(&mut first, "<two>").await, "<two>");
    drop(first);
    say(&third, "end\n").await;
    let (second, third) = tokio::join!(whole(second), whole(third));
    assert_eq!(second.unwrap(), (6, "<one><two><end>".to_owned(), String::new()));
    assert_eq!(third.unwrap(), (6, "<two><end>".to_owned(), String::new()));
    assert_eq!(rig.ended().await.exit_code, 6);
    assert_eq!(rig.output("p", false).await, "early\n<one><two><end>");
    assert!(rig.attach(&id("p", 0), false).await.is_err());
}

#[tokio::test]
async fn a_container_without_stdin_accepts_no_input() {
    let mut rig = rig().await;
    rig.runtime().start(shell("p", "exec sleep 30"));
    rig.started().await;
    let error = rig.attach(&id("p", 0), true).await.unwrap_err();
    assert!(error.contains("stdin: true"), "{error}");
    rig.runtime().start(ContainerSpec {
        stdin_once: true,
        id: id("q", 0),
        ..listening("cat; exit 3")
    });
    rig.started().await;
    let first = rig.attach(&id("q", 0), true).await.unwrap();
    let error = rig.attach(&id("q", 0), true).await.unwrap_err();
    assert!(error.contains("stdinOnce"), "{error}");
    // Its input ends with the first client.
    drop(first);
    assert_eq!(rig.ended().await.exit_code, 3);
}

#[tokio::test]
async fn a_container_can_have_a_terminal_with_jobs_that_end_with_it() {
    let mut rig = rig().await;
    rig.runtime().start(ContainerSpec {
        tty: true,
        ..listening("set -m; sleep 30 & echo $!; read line; stty size; read line")
    });
    rig.started().await;
    let line = rig.open("p", true).await.recv().await.unwrap().unwrap();
    let job = std::str::from_utf8(&line).unwrap().trim().parse().unwrap();
    let mut attached = rig.attach(&id("p", 0), true).await.unwrap();
    let size = TerminalSize { columns: 99, rows: 9 };
    attached.input.send(ExecInput::Resize(size)).await.unwrap();
    say(&attached, "x\r").await;
    assert!(
        until(&mut attached, "9 99").await.starts_with('x'),
        "a terminal shows what is typed"
    );
    rig.runtime().signal(&id("p", 0), StopSignal::Kill);
    assert_eq!(rig.ended().await.exit_code, 137);
    assert!(gone(job));
    while let Some(piece) = attached.output.recv().await {
        if matches!(piece, Ok(ExecOutput::Ended(137))) {
            return;
        }
    }
    panic!("the end was not told");
}
