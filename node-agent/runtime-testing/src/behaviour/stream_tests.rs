//! Exec commands, and clients that are attached to containers.

use std::ffi::OsString;

use bosun_host::Host;
use bosun_runtime::process::tether;
use bosun_runtime::{
    Exec, ExecInput, ExecOutput, ExecRequest, LogRequest, Runtime, StopSignal, StreamRequest, TerminalSize,
};

use super::{Rig, WAIT_TIMEOUT, logs};

/// Reads output until it contains `wanted`.
async fn hear(exec: &mut Exec, wanted: &str) -> String {
    let mut said = String::new();
    while !said.contains(wanted) {
        let piece = tokio::time::timeout(WAIT_TIMEOUT, exec.output.recv()).await;
        match piece.unwrap_or_else(|_| panic!("{said:?}")) {
            Some(Ok(ExecOutput::Stdout(data) | ExecOutput::Stderr(data))) => {
                said += std::str::from_utf8(&data).unwrap();
            }
            other => panic!("{other:?} after {said:?}"),
        }
    }
    said
}

async fn say(exec: &Exec, words: &'static str) {
    exec.input.send(ExecInput::Data(words.into())).await.unwrap();
}

/// A container that runs until it is killed.
async fn sleeper(rig: &mut Rig) -> bosun_runtime::ContainerId {
    let mut spec = rig.shell("p", "echo ready; sleep 1000");
    spec.environment = vec![("A".to_owned(), "1".into())];
    rig.start(&spec).await;
    rig.started().await;
    spec.id
}

async fn end(rig: &mut Rig, id: &bosun_runtime::ContainerId) {
    rig.runtime().signal(id, StopSignal::Kill);
    rig.ended().await;
}

pub async fn commands_run_in_a_container(rig: &mut Rig) {
    let id = sleeper(rig).await;
    let said = rig
        .exec(&id, &["sh", "-c", "echo $A; echo no >&2; exit 9"])
        .await
        .unwrap();
    assert_eq!(said.1, 9);
    assert!(said.0.contains("1\n") && said.0.contains("no\n"), "{said:?}");
    assert_eq!(rig.exec(&id, &["true"]).await, Ok((String::new(), 0)));
    let missing = rig.exec(&id, &["no-such-program"]).await.unwrap_err();
    assert!(missing.contains("no-such-program"), "{missing}");
    end(rig, &id).await;
    let refused = rig.exec(&id, &["true"]).await.unwrap_err();
    assert!(refused.contains("does not run"), "{refused}");
}

/// With containerd, the input of a command never ended, and so `kubectl cp` into a pod hung.
pub async fn a_command_notices_the_end_of_its_input(rig: &mut Rig) {
    let id = sleeper(rig).await;
    let request = ExecRequest {
        id: id.clone(),
        command: vec!["cat".into()],
        stdin: true,
        ..ExecRequest::default()
    };
    let Exec { input, mut output } = rig.runtime().connect(StreamRequest::Exec(request)).await.unwrap();
    input.send(ExecInput::Data("words".into())).await.unwrap();
    drop(input);
    let mut said = Vec::new();
    while let Some(piece) = tokio::time::timeout(WAIT_TIMEOUT, output.recv()).await.unwrap() {
        said.push(piece.unwrap());
    }
    let words = ExecOutput::Stdout("words".into());
    assert_eq!(said, [words, ExecOutput::Ended(0)]);
    end(rig, &id).await;
}

pub async fn a_command_gets_input_and_ends_with_its_client(rig: &mut Rig) {
    let id = sleeper(rig).await;
    // Containers that are processes see those of other tests.
    let nap = format!("sleep {}", 9000 + rig.kind.name().len());
    let script = format!("read line; echo heard $line; exec {nap}");
    let request = ExecRequest {
        id: id.clone(),
        command: vec!["sh".into(), "-c".into(), script.into()],
        stdin: true,
        ..ExecRequest::default()
    };
    let mut exec = rig.runtime().connect(StreamRequest::Exec(request)).await.unwrap();
    say(&exec, "this\n").await;
    hear(&mut exec, "heard this\n").await;
    drop(exec);
    let gone = async {
        let count = format!(
            "cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\\0' ' ' | grep -c '[s]{}'",
            &nap[1..]
        );
        while rig.exec(&id, &["sh", "-c", &count]).await.unwrap().0.trim() != "0" {}
    };
    tokio::time::timeout(WAIT_TIMEOUT, gone)
        .await
        .expect("a command ends when its client disconnects");
    end(rig, &id).await;
}

pub async fn a_terminal_has_a_size(rig: &mut Rig) {
    let id = sleeper(rig).await;
    let request = ExecRequest {
        id: id.clone(),
        command: [
            "sh",
            "-c",
            "read line; until stty size 2>&1 | grep 30; do sleep 0.1; done",
        ]
        .map(OsString::from)
        .to_vec(),
        stdin: true,
        tty: true,
    };
    let mut exec = rig.runtime().connect(StreamRequest::Exec(request)).await.unwrap();
    let size = TerminalSize {
        columns: 90,
        rows: 30,
    };
    exec.input.send(ExecInput::Resize(size)).await.unwrap();
    say(&exec, "\n").await;
    hear(&mut exec, "30 90").await;
    end(rig, &id).await;
}

pub async fn clients_can_attach_to_a_container(rig: &mut Rig) {
    let mut spec = rig.shell(
        "p",
        "while read line; do echo heard $line; test $line = end && exit 4; done",
    );
    spec.stdin = true;
    rig.start(&spec).await;
    rig.started().await;
    for words in ["one\n", "two\n"] {
        let mut exec = rig.attach(&spec.id, true).await.unwrap();
        say(&exec, words).await;
        hear(&mut exec, words).await;
        // It keeps running after the client has disconnected.
    }
    let mut exec = rig.attach(&spec.id, true).await.unwrap();
    say(&exec, "end\n").await;
    hear(&mut exec, "end\n").await;
    assert_eq!(exec.output.recv().await.unwrap().unwrap(), ExecOutput::Ended(4));
    assert_eq!(rig.ended().await.exit_code, 4);
    let last = LogRequest {
        tail_lines: Some(1),
        ..logs("p")
    };
    assert_eq!(rig.output(last).await, "heard end\n");
}

/// containerd and Docker stopped sending output when the client's input ended, containerd also when the container
/// closed stderr.
pub async fn attached_clients_get_output_until_the_container_ends(rig: &mut Rig) {
    let mut spec = rig.shell("p", "exec 2>&-; read line; sleep 0.3; echo heard $line; exit 4");
    spec.stdin = true;
    rig.start(&spec).await;
    rig.started().await;
    let Exec { input, mut output } = rig.attach(&spec.id, true).await.unwrap();
    input.send(ExecInput::Data("this\n".into())).await.unwrap();
    drop(input);
    let mut pieces = Vec::new();
    while let Some(piece) = tokio::time::timeout(WAIT_TIMEOUT, output.recv()).await.unwrap() {
        pieces.push(piece.unwrap());
    }
    let words = ExecOutput::Stdout("heard this\n".into());
    assert_eq!(pieces, [words, ExecOutput::Ended(4)]);
    rig.ended().await;
}

/// `kubectl run -i` showed only what the container wrote after the client was attached.
pub async fn the_client_of_a_container_gets_its_output_from_the_start(rig: &mut Rig) {
    let mut spec = rig.shell("p", "echo early; echo problem >&2; cat; exit 4");
    (spec.stdin, spec.stdin_once) = (true, true);
    rig.start(&spec).await;
    rig.started().await;
    let request = LogRequest {
        follow: true,
        ..logs("p")
    };
    let mut log = rig.runtime().logs(request).await.unwrap();
    let mut written = 0;
    while written < "early\nproblem\n".len() {
        let piece = tokio::time::timeout(WAIT_TIMEOUT, log.recv()).await.unwrap();
        written += piece.unwrap().unwrap().len();
    }
    let Exec { input, mut output } = rig.attach(&spec.id, true).await.unwrap();
    input.send(ExecInput::Data("late\n".into())).await.unwrap();
    drop(input);
    let (mut stdout, mut stderr, mut exit_code) = (Vec::new(), Vec::new(), None);
    while let Some(piece) = tokio::time::timeout(WAIT_TIMEOUT, output.recv()).await.unwrap() {
        match piece.unwrap() {
            ExecOutput::Stdout(data) => stdout.extend_from_slice(&data),
            ExecOutput::Stderr(data) => stderr.extend_from_slice(&data),
            ExecOutput::Ended(code) => exit_code = Some(code),
        }
    }
    assert_eq!(
        (stdout.as_slice(), stderr.as_slice()),
        (&b"early\nlate\n"[..], &b"problem\n"[..])
    );
    assert_eq!(exit_code, Some(4));
    rig.ended().await;
}

pub async fn a_tethered_command_gets_all_its_input_or_is_killed(rig: &mut Rig) {
    let directory = rig.supervisor.path().to_owned();
    for (pod, code) in [("whole", 3), ("cut", 137)] {
        let mut spec = rig.shell(pod, "echo first >&2; cat /dev/stdin; printf last; exit 3");
        spec.command.insert(0, "bosun-tether".into());
        tether::install(&*Host::system().disk, &directory, &mut spec).unwrap();
        rig.start(&spec).await;
        rig.started().await;
        let mut exec = tether::connect(&directory, &spec.id).await.unwrap();
        assert!(tether::connect(&directory, &spec.id).await.is_err());
        assert_eq!(
            exec.output.recv().await.unwrap().unwrap(),
            ExecOutput::Stderr("first\n".into())
        );
        say(&exec, "input").await;
        hear(&mut exec, "input").await;
        let mut expected = Vec::new();
        if pod == "whole" {
            say(&exec, "").await;
            expected = vec![ExecOutput::Stdout("last".into()), ExecOutput::Ended(code)];
        }
        drop(exec.input);
        assert_eq!(rig.ended().await.exit_code, code);
        let mut rest = Vec::new();
        while let Some(piece) = exec.output.recv().await {
            rest.push(piece.unwrap());
        }
        assert_eq!(rest, expected);
    }
}
