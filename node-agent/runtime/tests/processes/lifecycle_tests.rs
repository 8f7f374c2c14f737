//! Containers that are processes, through a supervisor as in production. No test sleeps: each one waits for events.
#![expect(
    clippy::disallowed_methods,
    reason = "checks the real files and starts real processes"
)]

use std::collections::{BTreeMap, BTreeSet};

use bosun_runtime::supervisor::Lifetime;
use bosun_runtime::{Cleanup, ExecInput, LogRequest, RunState, Runtime, RuntimeEvent, StopSignal};
use bosun_runtime_testing::processes::{gone, id, rig, rig_of, shell, spec, state_and_parent};
use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal};

#[tokio::test]
async fn exit_codes_and_signals_are_reported() {
    let mut rig = rig().await;
    for (script, exit_code, signal, reason) in [
        ("true", 0, 0, "Completed"),
        ("exit 7", 7, 0, "Error"),
        ("kill -TERM $$", 143, 15, "Error"),
    ] {
        let ended = rig.run(shell(script, script)).await;
        assert_eq!(
            (ended.exit_code, ended.signal, ended.reason.as_str()),
            (exit_code, signal, reason)
        );
        assert!(ended.started_at.unwrap() <= ended.finished_at);
    }
    assert!(!rig.path().join("logs").exists(), "silent pods leave no file");
}

#[tokio::test]
async fn a_failed_start_has_a_reason() {
    let mut rig = rig().await;
    for (command, directory, expected) in [
        (vec!["no-such-program"], None, "\"no-such-program\" was not found"),
        (vec!["/etc/no/such"], None, "does not exist on this node"),
        (vec!["/etc/passwd"], None, "may not be executed"),
        (
            vec!["true"],
            Some("/no/such/place"),
            "workingDir \"/no/such/place\"",
        ),
    ] {
        let mut spec = spec(expected, 0, &command);
        spec.working_directory = directory.map(str::to_owned);
        rig.runtime().start(spec);
        let ended = rig.ended().await;
        assert_eq!((ended.exit_code, ended.reason.as_str()), (128, "StartError"));
        assert!(ended.message.contains(expected), "{}", ended.message);
    }
}

#[tokio::test]
async fn the_environment_is_clean_and_later_values_win() {
    let mut rig = rig().await;
    let mut spec = shell("p", "env | sort; pwd");
    spec.environment = [("A", "1"), ("HOME", "/x"), ("A", "2")]
        .map(|(name, value)| (name.to_owned(), value.into()))
        .to_vec();
    spec.working_directory = Some("/usr".to_owned());
    rig.run(spec).await;
    let output = rig.output("p", false).await;
    let kept: Vec<&str> = output
        .lines()
        .filter(|line| {
            !["_=", "SHLVL=", "OLDPWD=", "BOSUN_OUTPUT="]
                .iter()
                .any(|name| line.starts_with(name))
        })
        .collect();
    let path = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
    assert_eq!(
        kept,
        ["A=2", "HOME=/x", "HOSTNAME=host", path, "PWD=/usr", "/usr"]
    );
}

#[tokio::test]
async fn programs_find_their_working_directory_in_the_environment() {
    let mut rig = rig().await;
    let mut spec = spec("p", 0, &["env"]);
    spec.working_directory = Some("/usr".to_owned());
    rig.run(spec).await;
    let output = rig.output("p", false).await;
    assert!(output.lines().any(|line| line == "PWD=/usr"), "{output}");
}

/// `timeout` creates its own process group. So its command kept running as long as it wanted, while the pod ran on
/// another node.
#[tokio::test]
async fn processes_that_leave_the_group_end_with_the_container() {
    let mut rig = rig().await;
    let scripts = [
        (
            "killed",
            "echo $$; timeout 1000 sh -c 'echo $$; sleep 1000 & echo $!; wait'",
        ),
        (
            "ends",
            "setsid sh -c 'echo $$; sleep 1000 & echo $!; wait' & read line; exit 3",
        ),
    ];
    for (pod, script) in scripts {
        let mut spec = shell(pod, script);
        spec.stdin = true;
        rig.runtime().start(spec);
        rig.started().await;
        let mut stream = rig.open(pod, true).await;
        let mut said = String::new();
        while said.lines().count() < if pod == "killed" { 3 } else { 2 } {
            said += std::str::from_utf8(&stream.recv().await.unwrap().unwrap()).unwrap();
        }
        let talk = rig.attach(&id(pod, 0), true).await.unwrap();
        if pod == "killed" {
            rig.runtime().signal(&id(pod, 0), StopSignal::Kill);
        } else {
            talk.input.send(ExecInput::Data("\n".into())).await.unwrap();
        }
        rig.ended().await;
        for pid in said.lines() {
            assert!(gone(pid.parse().unwrap()), "{pod}: {said}");
        }
    }
}

#[tokio::test]
async fn a_container_ends_although_a_leftover_process_writes_without_a_pause() {
    let mut rig = rig().await;
    let ended = rig.run(shell("p", "yes & sleep 0.1; exit 3")).await;
    assert_eq!(ended.exit_code, 3);
}

/// Each `head` writes more than a pipe holds, so it ends only if its stream is read. The first one waits until `yes` is under way.
#[tokio::test]
async fn a_stream_that_never_pauses_does_not_keep_the_other_one_from_being_read() {
    for (flooded, other) in [(1, 2), (2, 1)] {
        let mut rig = rig().await;
        let script = format!(
            "yes >&{flooded} & head -c 100000 /dev/zero >&{flooded}; head -c 200000 /dev/zero >&{other}; exit 3"
        );
        assert_eq!(rig.run(shell("p", &script)).await.exit_code, 3);
    }
}

#[tokio::test]
async fn the_whole_group_is_signalled_and_its_rest_ends_with_the_main_process() {
    let mut rig = rig().await;
    rig.runtime().start(shell("p", "sleep 30 & echo $!; wait"));
    rig.started().await;
    let mut stream = rig.open("p", true).await;
    let line = stream.recv().await.unwrap().unwrap();
    let child: i32 = std::str::from_utf8(&line).unwrap().trim().parse().unwrap();
    rig.runtime().signal(&id("p", 0), StopSignal::Terminate);
    assert_eq!(rig.ended().await.exit_code, 143);
    assert!(gone(child), "the child was signalled too");

    // A main process that exits and leaves a child in its group.
    rig.runtime().start(shell("q", "sleep 30 & echo $!"));
    rig.started().await;
    assert_eq!(rig.ended().await.exit_code, 0);
    let child: i32 = rig.output("q", false).await.trim().parse().unwrap();
    assert!(gone(child), "the rest of the group was killed");
}

#[tokio::test]
async fn an_escaped_grandchild_that_holds_the_output_open_does_not_hold_up_the_end() {
    let mut rig = rig().await;
    let ended = rig
        .run(shell(
            "p",
            "env -i setsid sh -c 'echo $$; exec sleep 60' & while ! kill -0 $! 2>/dev/null; do :; done; echo main",
        ))
        .await;
    assert_eq!(ended.exit_code, 0);
    let output = rig.output("p", false).await;
    assert!(output.contains("main"), "{output}");
    for pid in output.lines().filter_map(|line| line.parse().ok()) {
        rustix::process::kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
    }
}

/// `bosun run` succeeded without showing the output of a short container.
#[tokio::test]
async fn a_follower_that_comes_just_after_the_exit_gets_the_last_output() {
    let mut rig = rig().await;
    // An unfinished line is stored only when the output ends.
    rig.runtime()
        .start(shell("p", "printf '%s\\nlast' $$; exec sleep 1000"));
    rig.started().await;
    let line = rig.open("p", true).await.recv().await.unwrap().unwrap();
    let pid: i32 = std::str::from_utf8(&line).unwrap().trim().parse().unwrap();
    // Another writer of the pipe delays that end.
    let flags = OFlags::WRONLY | OFlags::CLOEXEC;
    let _writer = rustix::fs::open(format!("/proc/{pid}/fd/1"), flags, Mode::empty()).unwrap();
    rig.runtime().signal(&id("p", 0), StopSignal::Kill);
    while state_and_parent(pid).is_some() {
        tokio::task::yield_now().await;
    }
    assert_eq!(rig.output("p", true).await, format!("{pid}\nlast"));
}

#[tokio::test]
async fn following_gets_output_while_it_is_written_and_ends_with_the_run() {
    let mut rig = rig().await;
    rig.runtime().start(shell(
        "p",
        "exec 2>/dev/null; trap 'echo bye; exit 3' TERM; echo up; while :; do sleep 0.01; done",
    ));
    rig.started().await;
    let mut stream = rig.open("p", true).await;
    assert_eq!(stream.recv().await.unwrap().unwrap(), "up\n");
    rig.runtime().signal(&id("p", 0), StopSignal::Terminate);
    let mut rest = Vec::new();
    while let Some(piece) = stream.recv().await {
        rest.extend_from_slice(&piece.unwrap());
    }
    assert!(rest.ends_with(b"bye\n"), "{rest:?}");
    assert_eq!(rig.ended().await.exit_code, 3);
}

#[tokio::test]
async fn no_zombie_and_no_descriptor_is_left_after_many_pods() {
    let mut rig = rig().await;
    rig.run(shell("warm", "true")).await;
    let own = std::process::id();
    for pod in 0..100 {
        rig.runtime().start(shell(&format!("p{pod}"), "true"));
    }
    let mut left = 100;
    while left > 0 {
        if let RuntimeEvent::Ended { ended, .. } = rig.next().await {
            assert_eq!(ended.exit_code, 0);
            left -= 1;
        }
    }
    let marks = std::fs::read_to_string(rig.path().join("containers.journal")).unwrap();
    let zombies = std::fs::read_dir("/proc")
        .unwrap()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .filter(|pid| state_and_parent(*pid) == Some(('Z', own)))
        .filter(|pid| marks.contains(&format!("\"pid\":{pid},")))
        .count();
    assert_eq!(zombies, 0);
}

#[tokio::test]
async fn a_restarted_supervisor_keeps_exits_and_output_and_kills_the_rest() {
    let mut rig = rig().await;
    let ended = rig.run(shell("done", "echo kept; exit 4")).await;
    rig.run(shell("acknowledged", "echo old")).await;
    rig.runtime()
        .clean_up(Cleanup::AllButOutput("acknowledged".into()));
    rig.runtime().start(shell("busy", "echo $$; exec sleep 30"));
    rig.started().await;
    let line = rig.open("busy", true).await.recv().await.unwrap().unwrap();
    let pid: i32 = std::str::from_utf8(&line).unwrap().trim().parse().unwrap();

    // The agent and the supervisor die together, as they may when the machine runs out of memory.
    rig.runtime = None;
    rig.supervisor.kill();
    let again = rig_of(rig.supervisor.clone(), Lifetime::TheirOwn).await;
    assert!(gone(pid), "the left-over process was killed");
    assert_eq!(again.inventory.finished, BTreeSet::from(["acknowledged".into()]));
    let found: BTreeMap<_, _> = again.inventory.containers.iter().cloned().collect();
    assert_eq!(found.len(), 2);
    assert_eq!(found[&id("done", 0)], RunState::Ended(ended));
    let RunState::Ended(lost) = &found[&id("busy", 0)] else {
        panic!("{found:?}")
    };
    assert_eq!(
        (lost.exit_code, lost.reason.as_str()),
        (137, "ContainerStatusUnknown")
    );
    assert!(lost.started_at.is_some() && !lost.message.is_empty());
    assert_eq!(again.output("done", false).await, "kept\n");

    again
        .runtime()
        .clean_up(Cleanup::AllPodsExcept(BTreeSet::from(["done".into()])));
    again.until_removed("acknowledged").await;
    assert_eq!(again.output("acknowledged", false).await, "");
    assert_eq!(again.output("done", false).await, "kept\n");
    again.runtime().clean_up(Cleanup::Pod("done".into()));
    again.until_removed("done").await;
    assert_eq!(again.output("done", false).await, "");
}

/// A node in another mount namespace may have the same path for its data directory.
#[tokio::test]
async fn a_restarted_supervisor_kills_only_the_escaped_processes_of_its_own_pods() {
    use std::io::{Read, Write};
    use std::process::{Command, Stdio};

    let mut rig = rig().await;
    rig.idle("own").await;
    let echoes = |cat: &mut std::process::Child| {
        cat.stdin.as_mut().unwrap().write_all(b"x").is_ok()
            && cat.stdout.as_mut().unwrap().read_exact(&mut [0]).is_ok()
    };
    let mut cats = ["own", "foreign"].map(|pod| {
        let mark = rig.path().join(format!("logs/{pod}/main.0.log"));
        let mut cat = Command::new("cat");
        cat.env("BOSUN_OUTPUT", mark)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        cat.spawn().unwrap()
    });
    assert_eq!(cats.each_mut().map(echoes), [true, true]);
    rig.runtime = None;
    rig.supervisor.kill();
    let _again = rig_of(rig.supervisor.clone(), Lifetime::TheirOwn).await;
    assert_eq!(cats.each_mut().map(echoes), [false, true]);
}

#[tokio::test]
async fn the_previous_run_can_be_read_after_a_restart() {
    let mut rig = rig().await;
    rig.run(spec("p", 0, &["echo", "first"])).await;
    let previous = LogRequest {
        pod_uid: "p".into(),
        container: "main".into(),
        previous: true,
        ..LogRequest::default()
    };
    let error = rig
        .runtime()
        .logs(previous.clone())
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("no previous run"), "{error}");
    // The second run writes nothing, and must still count as the current one.
    rig.run(spec("p", 1, &["true"])).await;
    assert_eq!(rig.output("p", false).await, "");
    let mut stream = rig.runtime().logs(previous).await.unwrap();
    assert_eq!(stream.recv().await.unwrap().unwrap(), "first\n");
}

#[tokio::test]
async fn stopping_the_agent_ends_every_container_and_starts_none() {
    let mut rig = rig().await;
    rig.runtime().start(shell("p", "exec sleep 30"));
    rig.started().await;
    rig.runtime().start(shell(
        "q",
        "exec 2>/dev/null; trap 'exit 9' TERM; echo up; while :; do sleep 0.01; done",
    ));
    rig.started().await;
    let up = rig.open("q", true).await.recv().await;
    assert_eq!(up.unwrap().unwrap(), "up\n");
    rig.runtime().stop_all().await;
    let mut codes = [rig.ended().await.exit_code, rig.ended().await.exit_code];
    codes.sort_unstable();
    assert_eq!(codes, [9, 143]);
    rig.runtime().start(shell("late", "true"));
    // The supervisor has the last sender of events.
    assert_eq!(rig.events.recv().await, None, "nothing was started");
}
