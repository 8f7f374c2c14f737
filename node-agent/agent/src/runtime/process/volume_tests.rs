//! Volumes, users and termination messages of containers that are processes, through a supervisor as in production.
#![expect(clippy::disallowed_methods, reason = "looks at the real files")]

use std::ffi::OsString;

use bosun_host::Host;

use super::testing::{Rig, can_mount, id, rig, shell};
use crate::runtime::volumes::Volumes;
use crate::runtime::{
    Cleanup, ContainerSpec, ExecOutput, ExecRequest, HostPathKind, Mount, MountSource, Propagation, Runtime,
    StopSignal, StreamRequest, TerminationMessage, User,
};

pub(super) fn volume(name: &str, path: &str) -> Mount {
    Mount {
        path: path.to_owned(),
        source: MountSource::Volume {
            name: name.to_owned(),
            memory: false,
            size_limit: None,
            group: None,
        },
        sub_path: String::new(),
        read_only: false,
        propagation: Propagation::Private,
    }
}

/// A container with these mounts.
fn mounting(run: u32, mounts: Vec<Mount>, script: &str) -> ContainerSpec {
    let mut spec = ContainerSpec {
        mounts,
        ..shell("p", script)
    };
    spec.id.run = run;
    spec
}

impl Rig {
    async fn run_mounting(&mut self, run: u32, mounts: Vec<Mount>, script: &str) -> (i32, String) {
        let ended = self.run(mounting(run, mounts, script)).await;
        (ended.exit_code, self.output("p", false).await)
    }
}

/// The volume was mounted where the container did not see it, and the container wrote to the node's directory.
#[test]
fn nothing_is_mounted_over_everything() {
    let directory = tempfile::tempdir().unwrap();
    let spec = mounting(0, vec![volume("v", "/")], "");
    let volumes = Volumes::new(directory.path().to_owned());
    let error = volumes.prepare(&*Host::system().disk, &spec).err().unwrap();
    assert!(error.contains("would hide everything"), "{error}");
}

#[tokio::test]
async fn containers_of_a_pod_share_its_volumes_and_nobody_else_sees_them() {
    if !can_mount() {
        return;
    }
    let mut rig = rig().await;
    // A directory that every node has. The node's own one must not change.
    let seen = "/usr/share";
    let before = std::fs::read_dir(seen).unwrap().count();
    let (code, output) = rig
        .run_mounting(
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
    let (code, output) = rig.run_mounting(1, vec![below, protected], &script).await;
    assert_eq!((code, output.as_str()), (0, "kept\nfile\nnew\ny\n"));
    let volumes = rig.supervisor.path().join("volumes");
    assert!(volumes.join("p/v/file").exists());
    rig.runtime().clean_up(Cleanup::AllButOutput("p".into()));
    while volumes.join("p").exists() {
        tokio::task::yield_now().await;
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
#[test]
fn containers_that_start_at_the_same_time_share_a_volume_in_memory() {
    if !can_mount() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let mounted = || {
        let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap();
        mounts.matches(directory.path().to_str().unwrap()).count()
    };
    let (host, volumes) = (Host::system(), Volumes::new(directory.path().to_owned()));
    let named = |number| in_memory(&format!("v{number}"));
    let spec = mounting(0, (0..50).map(named).collect(), "true");
    std::thread::scope(|scope| {
        for _container in 0..4 {
            scope.spawn(|| volumes.prepare(&*host.disk, &spec).map(drop).unwrap());
        }
    });
    assert_eq!(mounted(), 50);
    volumes.remove(&*host.disk, "p");
    assert_eq!(mounted(), 0);
}

/// The first mount covered the source of the second one.
#[tokio::test]
async fn a_volume_may_cover_the_place_where_the_node_keeps_them() {
    if !can_mount() {
        return;
    }
    let mut rig = rig().await;
    let place = rig.supervisor.path().display().to_string();
    let mounts = vec![volume("v", &place), volume("w", "/usr/share")];
    let (code, _) = rig.run_mounting(0, mounts, "touch /usr/share/file").await;
    assert_eq!(code, 0);
    assert!(rig.supervisor.path().join("volumes/p/w/file").exists());
}

#[tokio::test]
async fn a_volume_in_memory_holds_no_more_than_its_limit_and_goes_with_the_pod() {
    if !can_mount() {
        return;
    }
    let mut rig = rig().await;
    let script = "stat -f -c %T /usr/share; head -c 2000000 /dev/zero >/usr/share/x 2>/dev/null || echo full";
    let (_, output) = rig.run_mounting(0, vec![in_memory("v")], script).await;
    assert_eq!(output, "tmpfs\nfull\n");
    rig.runtime().clean_up(Cleanup::Pod("p".into()));
    while rig.supervisor.path().join("volumes/p").exists() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn paths_of_the_node_are_mounted_if_they_are_what_they_should_be() {
    if !can_mount() {
        return;
    }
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
    let (code, _) = rig.run_mounting(1, vec![mount], "echo x >/usr/share/file").await;
    assert_eq!(code, 0);
    assert_eq!(std::fs::read_to_string(on_node.join("file")).unwrap(), "x\n");
}

#[tokio::test]
async fn exec_commands_see_the_volumes_of_the_container() {
    if !can_mount() {
        return;
    }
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
    let mut rig = rig().await;
    let saying = |pod: &str, script: &str, path: Option<&str>| ContainerSpec {
        termination_message: TerminationMessage {
            path: path.map(str::to_owned),
            or_output: true,
        },
        ..shell(pod, script)
    };
    assert_eq!(
        rig.run(saying("a", "echo out; exit 1", None)).await.message,
        "out\n"
    );
    assert_eq!(rig.run(saying("b", "echo out", None)).await.message, "");
    let many = rig.run(saying("c", "seq 1 1000; exit 1", None)).await.message;
    assert!(many.starts_with("921\n") && many.ends_with("1000\n"), "{many}");
    if can_mount() {
        let file = Some("/dev/termination-log");
        let script = "echo out; echo file >/dev/termination-log; exit 1";
        assert_eq!(rig.run(saying("d", script, file)).await.message, "file\n");
        assert_eq!(
            rig.run(saying("e", "echo out; exit 1", file)).await.message,
            "out\n"
        );
    }
}

#[tokio::test]
async fn a_container_runs_as_its_user_and_stops_at_its_signal() {
    let mut rig = rig().await;
    if rustix::process::getuid().is_root() {
        let spec = ContainerSpec {
            user: Some(User {
                uid: Some(1234),
                gid: Some(5678),
            }),
            ..shell("p", "id -u; id -g; id -G; echo $HOME")
        };
        rig.run(spec).await;
        assert_eq!(rig.output("p", false).await, "1234\n5678\n5678\n/\n");
    }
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
