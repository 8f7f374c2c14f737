//! Containers with their own PID and mount namespaces, through a supervisor as in production.
#![expect(clippy::disallowed_methods, reason = "looks at the real processes")]

use std::ffi::OsString;

use bosun_host::Host;
use bosun_runtime::inspection::started_processes;
use bosun_runtime::{ContainerSpec, Runtime, User};
use bosun_runtime_testing::machine::require_namespaces;
use bosun_runtime_testing::processes::{rig, shell, volume};
use rustix::process::{Pid, WaitOptions, waitpid};

fn separate(pod: &str, script: &str) -> ContainerSpec {
    ContainerSpec {
        host_pid: false,
        ..shell(pod, script)
    }
}

#[tokio::test]
async fn a_container_sees_its_own_processes_and_those_of_the_node_only_if_it_asks() {
    require_namespaces();
    let mut rig = rig().await;
    let list = "cd /proc; set -- [0-9]*; echo $# $$";
    assert_eq!(rig.run(separate("own", list)).await.exit_code, 0);
    assert_eq!(rig.output("own", false).await, "2 2\n");
    assert_eq!(rig.run(shell("node", list)).await.exit_code, 0);
    let said = rig.output("node", false).await;
    let count: usize = said.split(' ').next().unwrap().parse().unwrap();
    assert!(count > 2, "{said}");
}

#[tokio::test]
async fn what_is_sent_to_process_1_reaches_the_container_and_not_the_machine() {
    require_namespaces();
    let mut rig = rig().await;
    let script = "trap 'exit 7' TERM; kill 1; while :; do sleep 0.01; done";
    assert_eq!(rig.run(separate("p", script)).await.exit_code, 7);
}

#[tokio::test]
async fn orphans_are_reaped_while_the_container_runs() {
    require_namespaces();
    let mut rig = rig().await;
    let script = "cd /proc; (sleep 0.01 &); set -- [0-9]*; while [ $# != 2 ]; do set -- [0-9]*; done; exit 3";
    assert_eq!(rig.run(separate("p", script)).await.exit_code, 3);
}

#[tokio::test]
async fn nothing_of_a_container_is_left_for_the_next() {
    require_namespaces();
    let mut rig = rig().await;
    let look = "cd /proc; set -- [0-9]*; test -e /mnt/bosun-test; echo $# $?";
    let with_volume = ContainerSpec {
        mounts: vec![volume("v", "/mnt")],
        ..separate("volume", "touch /mnt/bosun-test")
    };
    let mounting = separate("mount", "mount -t tmpfs none /mnt && touch /mnt/bosun-test");
    let left = [with_volume, mounting, separate("process", "setsid sleep 1000 &")];
    for (number, leaving) in left.into_iter().enumerate() {
        assert_eq!(rig.run(leaving).await.exit_code, 0);
        let pod = format!("after-{number}");
        rig.run(separate(&pod, look)).await;
        assert_eq!(rig.output(&pod, false).await, "2 1\n");
    }
}

/// The node's root file system may be private, so that other mount namespaces do not get new mounts.
#[tokio::test]
async fn a_container_sees_earlier_mounts_of_the_node() {
    require_namespaces();
    let mut rig = rig().await;
    let place = rig.supervisor.path().join("mounted");
    std::fs::create_dir(&place).unwrap();
    let look = format!("test -e {}/file", place.display());
    assert_eq!(rig.run(separate("before", &look)).await.exit_code, 1);
    rustix::mount::mount("none", &place, "tmpfs", rustix::mount::MountFlags::empty(), None).unwrap();
    std::fs::write(place.join("file"), "").unwrap();
    let ended = rig.run(separate("after", &look)).await;
    rustix::mount::unmount(&place, rustix::mount::UnmountFlags::DETACH).unwrap();
    assert_eq!(ended.exit_code, 0);
}

/// Outside a PID namespace, a process that leaves its process group and clears its environment escapes.
#[tokio::test]
async fn no_process_escapes_when_a_container_ends() {
    require_namespaces();
    let mut rig = rig().await;
    // So unusual that no other test has the same.
    let command = format!("sleep\0{}.25\0", 100_000 + std::process::id());
    let script = format!(
        "env -i setsid {} & while ! kill -0 $!; do :; done",
        command.replace('\0', " ")
    );
    assert_eq!(rig.run(separate("p", &script)).await.exit_code, 0);
    for process in std::fs::read_dir("/proc").unwrap() {
        let line = std::fs::read_to_string(process.unwrap().path().join("cmdline"));
        assert!(!line.is_ok_and(|line| line == command), "it goes on");
    }
}

#[tokio::test]
async fn a_command_is_in_the_namespace_and_process_group_of_its_container() {
    require_namespaces();
    let mut rig = rig().await;
    let mut spec = separate("p", "");
    spec.command = ["sleep", "1000"].map(OsString::from).to_vec();
    rig.runtime().start(spec);
    rig.started().await;
    let (code, said, _) = rig.exec_whole("p", "cat /proc/2/comm; kill 0").await.unwrap();
    assert_eq!((code, said.as_str()), (143, "sleep\n"));
    assert_eq!(rig.ended().await.exit_code, 143);
}

/// However the supervisor died: if the agent is dead as well, nothing else would end the containers.
#[tokio::test]
async fn containers_end_with_their_supervisor() {
    require_namespaces();
    let mut rig = rig().await;
    rig.runtime()
        .start(separate("p", "trap '' HUP INT TERM; echo up; exec sleep 1000"));
    rig.started().await;
    assert_eq!(rig.open("p", true).await.recv().await.unwrap().unwrap(), "up\n");
    let [pid] = started_processes(&Host::system(), rig.path())[..] else {
        panic!("one container runs");
    };
    rig.runtime = None;
    rig.supervisor.kill();
    let (_, status) = waitpid(Pid::from_raw(pid), WaitOptions::empty())
        .unwrap()
        .unwrap();
    assert_eq!(status.terminating_signal(), Some(9));
}

/// In containers without their own PID namespace, and in those with an image, process 1 is the container's own
/// program. With one, it is our init process, which must behave the same.
#[tokio::test]
async fn process_1_has_the_streams_and_signals_of_the_container() {
    require_namespaces();
    let mut rig = rig().await;
    let script = "trap 'echo heard >/proc/1/fd/2; exit 7' HUP; echo said >/proc/1/fd/1; kill -HUP 1; while :; do sleep 0.01; done";
    let users = [
        None,
        Some(User {
            uid: Some(65_534),
            gid: None,
        }),
    ];
    for (pod, user) in ["root", "nobody"].into_iter().zip(users) {
        let spec = ContainerSpec {
            user,
            ..separate(pod, script)
        };
        assert_eq!(rig.run(spec).await.exit_code, 7);
        assert_eq!(rig.output(pod, false).await, "said\nheard\n");
    }
}
