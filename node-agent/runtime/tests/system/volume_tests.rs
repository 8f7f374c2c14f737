//! Volumes, users and termination messages of containers that are processes, through a supervisor as in production.
#![expect(clippy::disallowed_methods, reason = "looks at the real files")]

use std::ffi::OsString;
use std::time::Duration;

use bosun_runtime::{
    Cleanup, ContainerSpec, ExecOutput, ExecRequest, HostPathKind, Mount, MountSource, Runtime, StopSignal,
    StreamRequest, TerminationMessage, User,
};
use bosun_runtime_testing::machine::{require_namespaces, require_root};
use bosun_runtime_testing::processes::{Rig, id, rig, shell, volume};

/// A container with these mounts.
fn mounting(run: u32, mounts: Vec<Mount>, script: &str) -> ContainerSpec {
    let mut spec = ContainerSpec {
        mounts,
        ..shell("p", script)
    };
    spec.id.run = run;
    spec
}

async fn run_mounting(rig: &mut Rig, run: u32, mounts: Vec<Mount>, script: &str) -> (i32, String) {
    let ended = rig.run(mounting(run, mounts, script)).await;
    (ended.exit_code, rig.output("p", false).await)
}

#[tokio::test]
async fn containers_of_a_pod_share_its_volumes_and_nobody_else_sees_them() {
    require_namespaces();
    let mut rig = rig().await;
    // A directory that every node has. The node's own one must not change.
    let seen = "/usr/share";
    let before = std::fs::read_dir(seen).unwrap().count();
    let (code, output) = run_mounting(
        &mut rig,
        0,
        vec![volume("v", seen)],
        &format!("echo kept >{seen}/file; ls {seen}"),
    )
    .await;
    assert_eq!((code, output.as_str()), (0, "file\n"));
    assert_eq!(std::fs::read_dir(seen).unwrap().count(), before);
    let below = Mount {
        sub_path: "new/deep".to_owned(),
        ..volume("v", "/mnt")
    };
    let protected = Mount {
        read_only: true,
        ..volume("v", seen)
    };
    let script = format!("cat {seen}/file; ls {seen}; touch {seen}/x || touch /mnt/y && ls {seen}/new/deep");
    let script = format!("exec 2>/dev/null; {script}");
    let (code, output) = run_mounting(&mut rig, 1, vec![below, protected], &script).await;
    assert_eq!((code, output.as_str()), (0, "kept\nfile\nnew\ny\n"));
    let volumes = rig.supervisor.path().join("volumes");
    assert!(volumes.join("p/v/file").exists());
    rig.runtime().clean_up(Cleanup::AllButOutput("p".into()));
    while volumes.join("p").exists() {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

fn in_memory(name: &str) -> Mount {
    Mount {
        source: MountSource::Volume {
            name: name.to_owned(),
            memory: true,
            size_limit: Some(1 << 20),
            group: None,
        },
        ..volume("v", "/usr/share")
    }
}

/// Each container mounted its own tmpfs, and all but the last one stayed mounted for ever.
#[tokio::test]
async fn containers_that_start_at_the_same_time_share_a_volume_in_memory() {
    require_namespaces();
    let mut rig = rig().await;
    let directory = rig.path().display().to_string();
    let mounted = || {
        let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
        mounts.matches(&directory).count()
    };
    let named = |number| in_memory(&format!("v{number}"));
    for container in ["a", "b", "c", "d"] {
        let mut spec = mounting(0, (0..50).map(named).collect(), "exec sleep 30");
        spec.id.container = container.into();
        rig.runtime().start(spec);
    }
    for _container in 0..4 {
        rig.started().await;
    }
    assert_eq!(mounted(), 50);
    rig.runtime().stop_all().await;
    assert_eq!(mounted(), 0);
}

#[tokio::test]
async fn a_volume_in_memory_is_sticky() {
    require_namespaces();
    let mut rig = rig().await;
    let (code, _) = run_mounting(&mut rig, 0, vec![in_memory("v")], "test -k /usr/share").await;
    rig.runtime().stop_all().await;
    assert_eq!(code, 0);
}

/// The first mount covered the source of the second one.
#[tokio::test]
async fn a_volume_may_cover_the_place_where_the_node_keeps_them() {
    require_namespaces();
    let mut rig = rig().await;
    let place = rig.supervisor.path().display().to_string();
    let mounts = vec![volume("v", &place), volume("w", "/usr/share")];
    let (code, _) = run_mounting(&mut rig, 0, mounts, "touch /usr/share/file").await;
    assert_eq!(code, 0);
    assert!(rig.supervisor.path().join("volumes/p/w/file").exists());
}

#[tokio::test]
async fn a_volume_in_memory_holds_no_more_than_its_limit_and_goes_with_the_pod() {
    require_namespaces();
    let mut rig = rig().await;
    let script = "stat -f -c %T /usr/share; head -c 2000000 /dev/zero >/usr/share/x 2>/dev/null || echo full";
    let (_, output) = run_mounting(&mut rig, 0, vec![in_memory("v")], script).await;
    assert_eq!(output, "tmpfs\nfull\n");
    rig.runtime().clean_up(Cleanup::Pod("p".into()));
    while rig.supervisor.path().join("volumes/p").exists() {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

#[tokio::test]
async fn paths_of_the_node_are_mounted_if_they_are_what_they_should_be() {
    require_namespaces();
    let mut rig = rig().await;
    let on_node = rig.supervisor.path().join("made");
    let host = |kind| Mount {
        source: MountSource::Host {
            path: on_node.display().to_string(),
            kind,
        },
        ..volume("", "/usr/share")
    };
    rig.runtime()
        .start(mounting(0, vec![host(HostPathKind::Directory)], "true"));
    let ended = rig.ended().await;
    assert_eq!(ended.reason, "StartError");
    assert!(
        ended.message.contains("made is not on this node"),
        "{}",
        ended.message
    );
    let mount = host(HostPathKind::DirectoryOrCreate);
    let (code, _) = run_mounting(&mut rig, 1, vec![mount], "echo x >/usr/share/file").await;
    assert_eq!(code, 0);
    assert_eq!(std::fs::read_to_string(on_node.join("file")).unwrap(), "x\n");
}

#[tokio::test]
async fn exec_commands_see_the_volumes_of_the_container() {
    require_namespaces();
    let mut rig = rig().await;
    rig.runtime().start(mounting(
        0,
        vec![volume("v", "/usr/share")],
        "echo x >/usr/share/file; exec sleep 30",
    ));
    rig.started().await;
    let command = ["sh", "-c", "until grep -s x /usr/share/file; do :; done"];
    let request = ExecRequest {
        id: id("p", 0),
        command: command.map(OsString::from).to_vec(),
        ..ExecRequest::default()
    };
    let mut exec = rig.runtime().connect(StreamRequest::Exec(request)).await.unwrap();
    assert_eq!(
        exec.output.recv().await.unwrap().unwrap(),
        ExecOutput::Stdout("x\n".into())
    );
}

#[tokio::test]
async fn the_termination_message_is_the_file_or_the_end_of_the_output() {
    require_namespaces();
    let mut rig = rig().await;
    let saying = |pod: &str, script: &str, path: Option<&str>| ContainerSpec {
        termination_message: TerminationMessage {
            path: path.map(str::to_owned),
            or_output: true,
        },
        ..shell(pod, script)
    };
    let file = Some("/dev/termination-log");
    let script = "echo out; echo file >/dev/termination-log; exit 1";
    assert_eq!(rig.run(saying("d", script, file)).await.message, "file\n");
    assert_eq!(
        rig.run(saying("e", "echo out; exit 1", file)).await.message,
        "out\n"
    );
}

#[tokio::test]
async fn a_container_runs_as_its_user_and_stops_at_its_signal() {
    require_root();
    let mut rig = rig().await;
    let spec = ContainerSpec {
        user: Some(User {
            uid: Some(1234),
            gid: Some(5678),
        }),
        ..shell("p", "id -u; id -g; id -G; echo $HOME")
    };
    rig.run(spec).await;
    assert_eq!(rig.output("p", false).await, "1234\n5678\n5678\n/\n");
    let script = "exec 2>/dev/null; trap 'exit 7' USR1; trap '' TERM; echo up; while :; do sleep 0.01; done";
    rig.runtime().start(ContainerSpec {
        stop_signal: Some(rustix::process::Signal::USR1.as_raw()),
        user: Some(User {
            uid: Some(1234),
            gid: None,
        }),
        ..shell("q", script)
    });
    rig.started().await;
    assert_eq!(rig.open("q", true).await.recv().await.unwrap().unwrap(), "up\n");
    rig.runtime().signal(&id("q", 0), StopSignal::Terminate);
    assert_eq!(rig.ended().await.exit_code, 7);
}
