//! The lifecycle of a single container.
#![expect(clippy::disallowed_methods, reason = "looks at the real files")]

use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use bosun_runtime::{
    Cleanup, ContainerSpec, HostPathKind, Limits, LogRequest, Mount, MountSource, Preparation, PrepareError,
    Propagation, PullPolicy, Runtime, StopSignal, TerminationMessage, User,
};
use tokio::time::timeout;

use super::registry::Registry;
use super::{Rig, WAIT_TIMEOUT, id, logs};
use crate::engines;

pub async fn exit_codes_are_reported(rig: &mut Rig) {
    for (pod, script, exit_code, reason) in [
        ("good", "true", 0, "Completed"),
        ("bad", "exit 7", 7, "Error"),
        ("killed", "sh -c 'kill -9 $$'; exit $?", 137, "Error"),
    ] {
        let spec = rig.shell(pod, script);
        let ended = rig.run(&spec).await;
        assert_eq!(
            (ended.exit_code, ended.reason.as_str()),
            (exit_code, reason),
            "{pod}"
        );
        assert!(ended.started_at.unwrap() <= ended.finished_at);
    }
}

pub async fn a_failed_start_has_a_reason(rig: &mut Rig) {
    let mut spec = rig.shell("p", "");
    spec.command = vec!["no-such-program".into()];
    rig.start(&spec).await;
    let ended = rig.ended().await;
    assert_eq!((ended.exit_code, ended.reason.as_str()), (128, "StartError"));
    assert_eq!(ended.started_at, None);
    assert!(ended.message.contains("no-such-program"), "{}", ended.message);
}

pub async fn output_survives_a_restart_and_can_be_selected(rig: &mut Rig) {
    let mut spec = rig.shell("p", "echo one; echo two >&2; printf three; exit 1");
    rig.run(&spec).await;
    // The order of stdout and stderr is not defined.
    let first = rig.output(logs("p")).await;
    assert!(
        first.contains("one\n") && first.contains("two\n") && first.contains("three"),
        "{first:?}"
    );
    spec.id.run = 1;
    spec.command = ["sh", "-c", "for i in 1 2 3; do echo $i; done"]
        .map(OsString::from)
        .to_vec();
    rig.run(&spec).await;
    assert_eq!(rig.output(logs("p")).await, "1\n2\n3\n");
    let previous = LogRequest {
        previous: true,
        ..logs("p")
    };
    assert_eq!(rig.output(previous).await, first);
    let picked = LogRequest {
        tail_lines: Some(2),
        limit_bytes: Some(3),
        ..logs("p")
    };
    assert_eq!(rig.output(picked).await, "2\n3");
    let timed = rig
        .output(LogRequest {
            timestamps: true,
            ..logs("p")
        })
        .await;
    let (time, text) = timed.lines().next().unwrap().split_once(' ').unwrap();
    assert_eq!((time.len(), text), ("2026-01-01T00:00:00.000000000Z".len(), "1"));
    let since = chrono::DateTime::parse_from_rfc3339(time).unwrap() + Duration::from_hours(1);
    let later = LogRequest {
        since: Some(since.into()),
        ..logs("p")
    };
    assert_eq!(rig.output(later).await, "");
}

pub async fn output_is_followed_to_the_end(rig: &mut Rig) {
    let mut spec = rig.shell("p", "echo begun; read line; echo $line");
    spec.stdin = true;
    rig.start(&spec).await;
    rig.started().await;
    let request = LogRequest {
        follow: true,
        ..logs("p")
    };
    let mut stream = rig.runtime().logs(request).await.unwrap();
    assert_eq!(stream.recv().await.unwrap().unwrap(), "begun\n");
    let exec = rig.attach(&spec.id, true).await.unwrap();
    let word = bosun_runtime::ExecInput::Data("done\n".into());
    exec.input.send(word).await.unwrap();
    assert_eq!(stream.recv().await.unwrap().unwrap(), "done\n");
    assert!(stream.recv().await.is_none());
    rig.ended().await;
}

pub async fn a_slow_follower_gets_each_line_or_a_gap(rig: &mut Rig) {
    // 48 MB in few lines, which are quick to read.
    let spec = rig.shell("p", "for i in $(seq 4000); do printf '%-12000s\\n' $i; done");
    rig.start(&spec).await;
    rig.started().await;
    let request = LogRequest {
        follow: true,
        ..logs("p")
    };
    let mut stream = rig.runtime().logs(request).await.unwrap();
    rig.ended().await;
    let mut output = Vec::new();
    while let Some(piece) = stream.recv().await {
        output.extend_from_slice(&piece.unwrap());
    }
    let mut next = Some(1);
    for line in String::from_utf8(output).unwrap().lines() {
        if line.starts_with("bosun: output may be missing here") {
            next = None;
        } else if line.trim().is_empty() {
            // containerd rotates in the middle of a line, so the rest of one may follow a gap.
            assert_eq!(next, None, "the beginning of a line is missing");
        } else {
            let number: u32 = line.split(' ').next().unwrap().parse().unwrap();
            assert_eq!(number, next.unwrap_or(number));
            next = Some(number + 1);
        }
    }
    // containerd may lose the very end.
    assert!(next > Some(3000), "{next:?}");
}

pub async fn a_container_may_clean_up_and_is_killed_if_it_does_not_exit(rig: &mut Rig) {
    let wait = "while :; do sleep 0.1; done";
    for (pod, trap, signal, exit_code) in [
        ("clean", "trap 'echo bye; exit 3' TERM", StopSignal::Terminate, 3),
        ("own", "trap 'exit 4' USR1", StopSignal::Terminate, 4),
        ("deaf", "trap '' TERM", StopSignal::Kill, 137),
        // Only the first process gets the signal: it may need the others to shut down cleanly.
        (
            "drains",
            "(sleep 1; exit 5) & trap 'wait $!; exit $?' TERM",
            StopSignal::Terminate,
            5,
        ),
    ] {
        let mut spec = rig.shell(pod, &format!("{trap}; echo ready; {wait}"));
        spec.stop_signal = (pod == "own").then_some(rustix::process::Signal::USR1.as_raw());
        rig.start(&spec).await;
        rig.started().await;
        let mut said = rig
            .runtime()
            .logs(LogRequest {
                follow: true,
                ..logs(pod)
            })
            .await
            .unwrap();
        said.recv().await.unwrap().unwrap();
        rig.runtime().signal(&spec.id, signal);
        assert_eq!(rig.ended().await.exit_code, exit_code, "{pod}");
    }
    // Some shells write more.
    assert!(rig.output(logs("clean")).await.contains("bye\n"));
}

pub async fn containers_get_the_stop_signal_of_their_image(rig: &mut Rig) {
    let mut spec = rig.shell("p", "trap 'exit 4' 37; echo ready; while :; do sleep 0.1; done");
    engines::STOPPING_IMAGE.clone_into(&mut spec.image);
    rig.start(&spec).await;
    rig.started().await;
    let request = LogRequest {
        follow: true,
        ..logs("p")
    };
    let mut said = rig.runtime().logs(request).await.unwrap();
    assert_eq!(said.recv().await.unwrap().unwrap(), "ready\n");
    rig.runtime().signal(&spec.id, StopSignal::Terminate);
    assert_eq!(rig.ended().await.exit_code, 4);
}

pub async fn too_much_memory_ends_a_container(rig: &mut Rig) {
    let mut spec = rig.shell("p", "x=a; while :; do x=$x$x; done");
    spec.limits = Limits {
        cpu_milli: Some(1000),
        memory: Some(32 << 20),
        ..Limits::default()
    };
    let ended = rig.run(&spec).await;
    assert_eq!((ended.exit_code, ended.reason.as_str()), (137, "OOMKilled"));
}

pub async fn a_container_and_its_commands_start_with_its_oom_score(rig: &mut Rig) {
    let file = "/proc/self/oom_score_adj";
    let mut spec = rig.shell("p", &format!("read score <{file}; [ $score = 1000 ]"));
    spec.oom_score_adj = 1000;
    assert_eq!(rig.run(&spec).await.exit_code, 0);
    let mut spec = rig.shell("q", "exec sleep 1000");
    spec.oom_score_adj = 1000;
    rig.start(&spec).await;
    rig.started().await;
    assert_eq!(
        rig.exec(&spec.id, &["cat", file]).await,
        Ok(("1000\n".to_owned(), 0))
    );
    // A value that needs a privilege does not keep a container from starting.
    let mut spec = rig.shell("r", "true");
    spec.oom_score_adj = -997;
    assert_eq!(rig.run(&spec).await.exit_code, 0);
}

pub async fn a_container_cannot_fork_without_end(rig: &mut Rig) {
    // Without a limit, it ends by itself.
    let mut spec = rig.shell(
        "p",
        "for i in $(seq 2000); do sleep 1000 & done; echo nothing stopped it",
    );
    spec.limits.processes = Some(50);
    let ended = rig.run(&spec).await;
    let output = rig.output(logs("p")).await;
    assert!(
        ended.exit_code != 0 && !output.contains("nothing stopped it"),
        "{ended:?}: {output}"
    );
}

pub async fn environment_directory_user_and_host_name_are_set(rig: &mut Rig) {
    let mut spec = rig.shell("p", "echo $A $(pwd) $(id -u) $(id -g) $HOSTNAME");
    spec.environment = [("A", "1"), ("A", "2")]
        .map(|(name, value)| (name.to_owned(), value.into()))
        .to_vec();
    spec.working_directory = Some("/tmp".to_owned());
    spec.user = Some(User {
        uid: Some(7),
        gid: Some(8),
    });
    let ended = rig.run(&spec).await;
    assert_eq!(ended.exit_code, 0, "{ended:?}");
    assert_eq!(rig.output(logs("p")).await, "2 /tmp 7 8 box\n");
    if rig.has_images() {
        // The image has the defaults.
        let spec = ContainerSpec {
            command: Vec::new(),
            image_entrypoint: true,
            ..rig.shell("own", "")
        };
        rig.start(&spec).await;
        rig.started().await;
        let (said, _) = rig.exec(&spec.id, &["cat", "/proc/1/cmdline"]).await.unwrap();
        assert_eq!(said, "sleep\x002147483647\0");
        rig.runtime().signal(&spec.id, StopSignal::Kill);
        rig.ended().await;
    }
}

pub async fn volumes_are_shared_and_may_be_read_only(rig: &mut Rig) {
    let outside = tempfile::tempdir().unwrap();
    std::fs::set_permissions(outside.path(), PermissionsExt::from_mode(0o755)).unwrap();
    std::fs::write(outside.path().join("file"), "of the node\n").unwrap();
    let mount = |path: &str, source: MountSource, sub_path: &str, read_only| Mount {
        path: path.to_owned(),
        source,
        sub_path: sub_path.to_owned(),
        read_only,
        propagation: Propagation::Private,
    };
    let own = |memory| MountSource::Volume {
        name: format!("own-{memory}"),
        memory,
        size_limit: Some(1 << 20),
        group: Some(7),
    };
    let host = MountSource::Host {
        path: outside.path().to_str().unwrap().to_owned(),
        kind: HostPathKind::Directory,
    };
    let mut spec = rig.shell(
        "p",
        "cat /tmp/bosun-test-host/file; touch /tmp/bosun-test-host/no 2>/dev/null || echo read-only; \
         echo kept >/tmp/bosun-test-a/x; echo part >/tmp/bosun-test-part/y; stat -c %g /tmp/bosun-test-a/x /tmp/bosun-test-part/y",
    );
    spec.mounts = vec![
        mount("/tmp/bosun-test-host", host, "", true),
        mount("/tmp/bosun-test-a", own(false), "", false),
        mount("/tmp/bosun-test-part", own(true), "deep/er", false),
    ];
    let ended = rig.run(&spec).await;
    assert_eq!(ended.exit_code, 0, "{ended:?}");
    assert_eq!(rig.output(logs("p")).await, "of the node\nread-only\n7\n7\n");
    let mut second = rig.shell("p", "cat /tmp/bosun-test-b/x /tmp/bosun-test-all/deep/er/y");
    second.id.container = "second".into();
    second.mounts = vec![
        mount("/tmp/bosun-test-b", own(false), "", false),
        mount("/tmp/bosun-test-all", own(true), "", true),
    ];
    assert_eq!(rig.run(&second).await.exit_code, 0);
    let request = LogRequest {
        container: "second".into(),
        ..logs("p")
    };
    assert_eq!(rig.output(request).await, "kept\npart\n");
}

pub async fn termination_messages_are_reported(rig: &mut Rig) {
    let mut spec = rig.shell("file", "echo out; printf why >/tmp/bosun-test-message; exit 1");
    spec.termination_message = TerminationMessage {
        path: Some("/tmp/bosun-test-message".to_owned()),
        or_output: true,
    };
    assert_eq!(rig.run(&spec).await.message, "why");
    spec.id = id("output", 0);
    spec.command = ["sh", "-c", "echo out; exit 1"].map(OsString::from).to_vec();
    assert_eq!(rig.run(&spec).await.message, "out\n");
}

/// A part of a volume in memory.
fn part_of_memory() -> Mount {
    Mount {
        path: "/tmp/bosun-test-a".to_owned(),
        source: MountSource::Volume {
            name: "a".to_owned(),
            memory: true,
            size_limit: None,
            group: None,
        },
        sub_path: "part".to_owned(),
        read_only: false,
        propagation: Propagation::Private,
    }
}

/// Volumes in memory stayed mounted, and their memory in use.
pub async fn nothing_stays_mounted_when_a_node_stops(rig: &mut Rig) {
    let mut spec = rig.shell("p", "sleep 1000");
    spec.mounts = vec![part_of_memory()];
    rig.start(&spec).await;
    rig.started().await;
    let mounts = || std::fs::read_to_string("/proc/self/mounts").unwrap();
    let directory = rig.supervisor.path().to_str().unwrap();
    assert!(mounts().contains(directory));
    rig.runtime().stop_all().await;
    assert!(!mounts().contains(directory), "{}", mounts());
}

pub async fn nothing_is_left_of_a_pod_that_is_removed(rig: &mut Rig) {
    for pod in ["over", "alive"] {
        let mut spec = rig.shell(pod, if pod == "over" { "echo" } else { "sleep 1000" });
        spec.mounts = vec![part_of_memory()];
        rig.start(&spec).await;
        rig.started().await;
        if pod == "over" {
            rig.ended().await;
        }
    }
    rig.runtime().clean_up(Cleanup::AllButOutput("over".into()));
    assert_eq!(rig.output(logs("over")).await, "\n");
    for pod in ["over", "alive"] {
        // A running container is removed after its end.
        rig.runtime().clean_up(Cleanup::Pod(pod.into()));
    }
    // An agent does this on a full disk. The mark has to outlast the removal, or the pod could start again.
    rig.runtime().clean_up(Cleanup::AllButOutput("over".into()));
    rig.runtime().signal(&id("alive", 0), StopSignal::Kill);
    rig.ended().await;
    let directory = rig.supervisor.path();
    let is_empty = |name: &str| {
        let entries = std::fs::read_dir(directory.join(name));
        entries.map_or(true, |mut entries| entries.next().is_none())
    };
    let gone = async {
        while !["logs", "volumes", "parts", "containers"]
            .into_iter()
            .all(is_empty)
            || engines::left(&rig.kind, directory).await > 0
        {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    let left = || {
        format!(
            "{:?} {}",
            std::fs::read_dir(directory).unwrap().collect::<Vec<_>>(),
            is_empty("volumes")
        )
    };
    tokio::time::timeout(super::WAIT_TIMEOUT, gone)
        .await
        .unwrap_or_else(|_| panic!("{}", left()));
    rig.runtime = None;
    rig.connect().await;
    assert!(rig.inventory.finished.contains("over"));
}

pub async fn unused_images_that_were_pulled_for_pods_are_removed(rig: &mut Rig) {
    let registry = Registry::start(&rig.kind);
    let preparation = Preparation {
        id: id("p", 0),
        image: registry.image(),
        credentials: vec![registry.credential(None)],
        ..Preparation::default()
    };
    let pulled = rig.runtime().prepare(preparation).await.unwrap();
    let directory = rig.supervisor.path();
    assert!(engines::has_unused(&rig.kind, directory, &pulled.image_id).await);
    // Until then, a container could still be created from it.
    rig.clock.go_ahead(Duration::from_mins(5));
    rig.runtime().clean_up(Cleanup::UnusedImages);
    let gone = async {
        while engines::has_unused(&rig.kind, directory, &pulled.image_id).await {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    timeout(WAIT_TIMEOUT, gone).await.unwrap();
    // Images that were not pulled for a pod are never removed.
    rig.prepare(&id("q", 0)).await;
}

pub async fn a_private_image_is_pulled_with_a_login(rig: &mut Rig) {
    let registry = Registry::start(&rig.kind);
    let preparation = |pull, credentials| Preparation {
        id: id("p", 0),
        image: registry.image(),
        pull,
        credentials,
        ..Preparation::default()
    };
    let prepare = |preparation| rig.runtime().prepare(preparation);
    let (wrong, right) = (registry.credential(Some("guessed")), registry.credential(None));
    for credentials in [vec![], vec![wrong.clone()]] {
        let refused = prepare(preparation(PullPolicy::IfMissing, credentials)).await;
        assert!(
            matches!(refused, Err(PrepareError::Absent(_) | PrepareError::Pull(_))),
            "{refused:?}"
        );
    }
    let pulled = prepare(preparation(PullPolicy::IfMissing, vec![wrong, right.clone()]))
        .await
        .unwrap();
    assert!(pulled.pulled_in.is_some());
    let there = prepare(preparation(PullPolicy::IfMissing, vec![])).await.unwrap();
    assert!(there.pulled_in.is_none() && there.image_id == pulled.image_id);
    let again = prepare(preparation(PullPolicy::Always, vec![right]))
        .await
        .unwrap();
    assert!(again.pulled_in.is_some());
}

pub async fn an_artifact_that_is_not_an_image_is_an_error(rig: &mut Rig) {
    let registry = Registry::start(&rig.kind);
    let config =
        r#"{"architecture":"amd64","os":"linux","rootfs":{"type":"layers","diff_ids":["sha256:0"]}}"#;
    let images = [
        registry.put("page", "<html>not found</html>", "<html>not found</html>"),
        registry.put("layer", config, "no archive"),
    ];
    for image in images {
        let preparation = Preparation {
            id: id("p", 0),
            image: image.clone(),
            credentials: vec![registry.credential(None)],
            ..Preparation::default()
        };
        let refused = rig.runtime().prepare(preparation).await;
        assert!(
            matches!(&refused, Err(PrepareError::Pull(why)) if !why.is_empty()),
            "{image}: {refused:?}"
        );
    }
}

pub async fn a_missing_image_has_its_own_error(rig: &mut Rig) {
    let preparation = |pull, image: &str| Preparation {
        id: id("p", 0),
        image: image.to_owned(),
        pull,
        ..Preparation::default()
    };
    // No registry listens there.
    let missing = "127.0.0.1:1/no/such:1";
    let prepare = |preparation| rig.runtime().prepare(preparation);
    assert_eq!(
        prepare(preparation(PullPolicy::Never, missing)).await,
        Err(PrepareError::NoImage)
    );
    let failed = prepare(preparation(PullPolicy::IfMissing, missing)).await;
    assert!(
        matches!(&failed, Err(PrepareError::Pull(why)) if why.contains("127.0.0.1:1")),
        "{failed:?}"
    );
    let there = prepare(preparation(PullPolicy::IfMissing, rig.image))
        .await
        .unwrap();
    assert!(!there.image_id.is_empty() && there.pulled_in.is_none());
}
