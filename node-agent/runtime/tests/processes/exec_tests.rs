//! Exec commands in containers that are processes, through a supervisor as in production.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::process::Command;
use std::time::Duration;

use bosun_host::Host;
use bosun_runtime::process::ProcessRuntime;
use bosun_runtime::{
    ContainerSpec, Exec, ExecInput, ExecOutput, ExecRequest, Runtime, StopSignal, StreamRequest, TerminalSize,
};
use bosun_runtime_testing::processes::{
    LONG, gone, id, rig, rig_with_sleeper, shell, state_and_parent, whole,
};
use bytes::Bytes;
use futures::FutureExt as _;
use tokio::sync::mpsc;
use tokio::time::Instant;

fn reading() -> ExecRequest {
    ExecRequest {
        stdin: true,
        ..ExecRequest::default()
    }
}

fn on_terminal() -> ExecRequest {
    ExecRequest {
        tty: true,
        ..reading()
    }
}

/// Reads until the output contains `part`. Returns all of it so far.
pub(super) async fn until(exec: &mut Exec, part: &str) -> String {
    let mut text = String::new();
    while !text.contains(part) {
        match exec.output.recv().await {
            Some(Ok(ExecOutput::Stdout(data))) => text.push_str(std::str::from_utf8(&data).unwrap()),
            other => panic!("{other:?} after {text:?}"),
        }
    }
    text
}

/// The number in the first line of output.
async fn first_number(exec: &mut Exec) -> i32 {
    until(exec, "\n").await.trim().parse().unwrap()
}

pub(super) async fn say(exec: &Exec, text: &str) {
    let data = Bytes::copy_from_slice(text.as_bytes());
    exec.input.send(ExecInput::Data(data)).await.unwrap();
}

#[tokio::test]
async fn a_command_has_its_containers_environment_and_returns_all_output() {
    let mut rig = rig().await;
    let mut spec = shell("p", "exec sleep 30");
    spec.environment = vec![("A".to_owned(), "1".into())];
    spec.working_directory = Some("/usr".to_owned());
    rig.runtime().start(spec);
    rig.started().await;
    let said = rig
        .exec_whole("p", "echo $A $HOSTNAME; pwd; echo no >&2; exit 3")
        .await;
    assert_eq!(said, Ok((3, "1 host\n/usr\n".to_owned(), "no\n".to_owned())));
    assert_eq!(rig.exec_whole("p", "kill -9 $$").await.unwrap().0, 137);
    let much = rig.exec_whole("p", "head -c 1000000 /dev/zero").await.unwrap();
    assert_eq!(much.1.len(), 1_000_000);
    let error = rig.exec_whole("other", "true").await.unwrap_err();
    assert!(error.contains("does not run"), "{error}");
}

#[tokio::test]
async fn a_container_and_a_command_get_bytes_that_are_not_utf8() {
    let mut rig = rig().await;
    let bytes = |bytes: &[u8]| OsString::from_vec(bytes.to_vec());
    let script = "printf %s \"$V$1\" | od -An -tx1";
    let words = || {
        vec![
            "sh".into(),
            "-c".into(),
            script.into(),
            "sh".into(),
            bytes(b"\xf6"),
        ]
    };
    let spec = |pod: &str| ContainerSpec {
        environment: vec![("V".to_owned(), bytes(b"p\xe4"))],
        ..shell(pod, "exec sleep 30")
    };
    let command = words();
    rig.run(ContainerSpec { command, ..spec("p") }).await;
    assert_eq!(rig.output("p", false).await, " 70 e4 f6\n");
    rig.runtime().start(spec("q"));
    rig.started().await;
    let request = ExecRequest {
        id: id("q", 0),
        command: words(),
        ..ExecRequest::default()
    };
    let said = whole(rig.runtime().connect(StreamRequest::Exec(request)).await.unwrap())
        .await
        .unwrap();
    assert_eq!(said.1, " 70 e4 f6\n");
}

#[tokio::test]
async fn a_command_ends_with_its_client_and_so_do_its_children() {
    let mut rig = rig().await;
    rig.runtime().start(shell("p", "exec sleep 30"));
    rig.started().await;
    let mut stream = rig.exec("p", "sleep 30 & echo $!; wait").await.unwrap();
    let child = first_number(&mut stream).await;
    drop(stream);
    while !gone(child) {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    assert_eq!(
        rig.exec_whole("p", "true").await.unwrap().0,
        0,
        "the container goes on"
    );
}

/// A busy supervisor saw the start and the disconnect at once. The zombie then kept its PID namespace, and so its pod, from ending.
#[tokio::test]
async fn a_command_is_reaped_if_its_client_leaves_without_having_seen_the_start() {
    let (host, directory) = (Host::system(), tempfile::tempdir().unwrap());
    // Without a supervisor, so that the test decides when the start is polled.
    let runtime = ProcessRuntime::new(host.clone(), directory.path());
    let (sender, mut events) = mpsc::channel(64);
    runtime.recover(sender).await.unwrap();
    runtime.start(shell("p", "exec sleep 30"));
    events.recv().await.unwrap();
    let file = directory.path().join("pid");
    let request = ExecRequest {
        id: id("p", 0),
        command: shell("p", &format!("echo $$ >{}; exec sleep 30", file.display())).command,
        ..ExecRequest::default()
    };
    let mut starting = Box::pin(runtime.connect(StreamRequest::Exec(request)));
    assert!(starting.as_mut().now_or_never().is_none());
    let pid = loop {
        tokio::time::sleep(Duration::from_millis(2)).await;
        let text = String::from_utf8(host.disk.read(&file).unwrap_or_default()).unwrap();
        if let Ok(pid) = text.trim().parse() {
            break pid;
        }
    };
    drop(starting);
    let deadline = Instant::now() + Duration::from_secs(20);
    while state_and_parent(pid).is_some() {
        assert!(Instant::now() < deadline, "the command was not ended and reaped");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    runtime.signal(&id("p", 0), StopSignal::Kill);
    events.recv().await.unwrap();
}

#[tokio::test]
async fn a_command_ends_with_its_container_also_when_that_is_fenced() {
    let (mut rig, clock) = rig_with_sleeper().await;
    rig.runtime().extend_lease(Instant::now() + LONG);
    rig.runtime().start(ContainerSpec {
        fenced: true,
        ..shell("p", "exec sleep 30")
    });
    rig.started().await;
    let mut stream = rig
        .exec("p", "trap '' TERM; sleep 30 & echo $!; wait; sleep 30")
        .await
        .unwrap();
    let child = first_number(&mut stream).await;
    clock.suspend(LONG * 2);
    assert_eq!(rig.ended().await.exit_code, 137);
    assert!(gone(child), "nothing of a fenced pod outlives its lease");
    assert_eq!(
        stream.output.recv().await.unwrap().unwrap(),
        ExecOutput::Ended(137)
    );
}

#[tokio::test]
async fn a_command_reads_to_the_end_while_it_writes() {
    const PIECES: usize = 200;
    let mut rig = rig().await;
    rig.idle("p").await;
    let Exec { input, output } = rig.exec_with("p", "cat; echo end >&2", reading()).await.unwrap();
    let piece = Bytes::from(vec![b'x'; 20_000]);
    let tell = async move {
        for _ in 0..PIECES {
            input.send(ExecInput::Data(piece.clone())).await.unwrap();
        }
    };
    // A client that only reads can drop the input.
    let (input, _) = tokio::sync::mpsc::channel(1);
    let (said, ()) = tokio::join!(whole(Exec { input, output }), tell);
    let (code, out, err) = said.unwrap();
    assert_eq!((code, out.len(), err.as_str()), (0, PIECES * 20_000, "end\n"));
    // A command that does not read its input does not block the client.
    let deaf = rig
        .exec_with("p", "exec <&-; sleep 0.1; exit 4", reading())
        .await
        .unwrap();
    for _ in 0..PIECES {
        if deaf
            .input
            .send(ExecInput::Data(vec![0; 20_000].into()))
            .await
            .is_err()
        {
            break;
        }
    }
    assert_eq!(whole(deaf).await.unwrap().0, 4);
}

#[tokio::test]
async fn output_before_the_exit_arrives_even_if_it_is_read_slowly() {
    let mut rig = rig().await;
    rig.idle("p").await;
    let mut exec = rig
        .exec("p", "head -c 3000000 /dev/zero; echo $$ >&2; exit 5")
        .await
        .unwrap();
    let mut length = 0;
    loop {
        // Longer than the runtime waits for the output of leftover processes.
        tokio::time::sleep(Duration::from_millis(2)).await;
        match exec.output.recv().await.unwrap().unwrap() {
            ExecOutput::Stdout(data) => length += data.len(),
            ExecOutput::Stderr(_) => {}
            ExecOutput::Ended(code) => {
                assert_eq!((code, length), (5, 3_000_000));
                return;
            }
        }
    }
}

#[tokio::test]
async fn a_terminal_has_a_size_a_controlling_process_and_one_stream() {
    let mut rig = rig().await;
    rig.idle("p").await;
    let script = "trap 'stty size; exit 7' WINCH; stty size; echo err >&2; test -t 0 && echo $TERM >/dev/tty; \
                  while :; do sleep 0.01; done";
    let mut exec = rig.exec_with("p", script, on_terminal()).await.unwrap();
    assert_eq!(
        until(&mut exec, "xterm\r\n").await.replace('\r', ""),
        "24 80\nerr\nxterm\n"
    );
    let size = TerminalSize {
        columns: 132,
        rows: 50,
    };
    exec.input.send(ExecInput::Resize(size)).await.unwrap();
    let (code, out, _) = whole(exec).await.unwrap();
    assert_eq!((code, out.trim()), (7, "50 132"));
}

#[tokio::test]
async fn a_command_whose_output_is_not_read_can_be_interrupted() {
    let mut rig = rig().await;
    rig.idle("p").await;
    let mut exec = rig
        .exec_with("p", "echo $$; exec yes", on_terminal())
        .await
        .unwrap();
    let pid = until(&mut exec, "\n")
        .await
        .lines()
        .next()
        .unwrap()
        .trim()
        .parse()
        .unwrap();
    say(&exec, "\u{3}").await;
    while !gone(pid) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(whole(exec).await.unwrap().0, 130);
}

#[tokio::test]
async fn what_was_started_from_a_terminal_ends_with_the_container_at_the_latest() {
    let mut rig = rig().await;
    rig.idle("p").await;
    let script = "set -m; trap '' HUP; sleep 30 & echo $!; exec sleep 30";
    let mut hung_up = rig.exec_with("p", script, on_terminal()).await.unwrap();
    let ignores = first_number(&mut hung_up).await;
    drop(hung_up);
    let mut open = rig
        .exec_with("p", "set -m; sleep 30 & echo $!; wait", on_terminal())
        .await
        .unwrap();
    let job = first_number(&mut open).await;
    let mut ended = rig
        .exec_with(
            "p",
            "set -m; nohup sleep 30 >/dev/null 2>&1 & echo $!",
            on_terminal(),
        )
        .await
        .unwrap();
    let left = first_number(&mut ended).await;
    assert_eq!(whole(ended).await.unwrap().0, 0);
    // It has survived its terminal, as it should.
    assert!(!gone(left));
    rig.runtime().signal(&id("p", 0), bosun_runtime::StopSignal::Kill);
    assert_eq!(rig.ended().await.exit_code, 137);
    assert!(gone(job) && gone(left) && gone(ignores));
    assert_eq!(whole(open).await.unwrap().0, 137);
}

/// Containers could not be interrupted if a script had started their agent in the background.
#[test]
fn containers_get_signals_that_this_process_was_started_to_ignore() {
    let test = "exec_tests::a_command_whose_output_is_not_read_can_be_interrupted";
    let ended = Command::new("sh")
        .args(["-c", "trap '' HUP INT QUIT; exec \"$0\" --exact \"$1\""])
        .arg(std::env::current_exe().unwrap())
        .arg(test)
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&ended.stdout);
    assert!(ended.status.success() && said.contains("1 passed"), "{said}");
}
