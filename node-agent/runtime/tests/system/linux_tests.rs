//! The parts of `bosun_runtime::linux` that need privileges: init processes, namespaces, mounts, programs in memory, and changes of the user.

use std::io::{ErrorKind, pipe};
use std::process::Command;
use std::sync::Arc;

use bosun_host::Host;
use bosun_linux::Spawn;
use bosun_runtime::User;
use bosun_runtime::linux::init_process::{InitProcess, InitProgram};
use bosun_runtime::linux::join_program::JoinProgram;
use bosun_runtime::linux::memfd::executable;
use bosun_runtime::linux::namespaces::{OwnNamespaces, enter_new, on_own_thread};
use bosun_runtime::linux::nfs_mount;
use bosun_runtime::linux::proc::read_proc;
use bosun_runtime_testing::machine::{require_namespaces, require_root};
use rustix::fs::rmdir;
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};
use rustix::process::{WaitOptions, waitpid};
use rustix::thread::UnshareFlags;

#[test]
fn the_flush_of_a_detached_export_fails_until_it_is_mounted_again() {
    require_namespaces();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("export");
    let flushing = on_own_thread(&Host::system(), move || {
        enter_new(UnshareFlags::NEWNS)?;
        let disk = Host::system().disk;
        for _ in 0..2 {
            assert!(!nfs_mount::prepare(&*disk, &path).unwrap());
            mount("export", &path, "tmpfs", MountFlags::empty(), None).unwrap();
            nfs_mount::mark_used(&path).unwrap();
            assert!(nfs_mount::prepare(&*disk, &path).unwrap());
            nfs_mount::flush(&path).unwrap();
            unmount(&path, UnmountFlags::DETACH).unwrap();
            assert_eq!(nfs_mount::flush(&path).unwrap_err().kind(), ErrorKind::NotFound);
        }
        rmdir(&path).unwrap();
        nfs_mount::flush(&path).map_err(|error| error.to_string())
    });
    assert_eq!(flushing, Ok(()));
}

/// Starts init in new namespaces. Returns its status in /proc.
fn status_of_init(uid: u32) -> Result<String, String> {
    on_own_thread(&Host::system(), move || {
        let process = InitProcess {
            mark: None,
            init: Arc::new(InitProgram::new().map_err(|error| error.to_string())?),
            user: Some(User {
                uid: Some(uid),
                gid: Some(5678),
            }),
            output: pipe().unwrap().1.into(),
        };
        let init = Arc::clone(&process.init);
        enter_new(UnshareFlags::NEWNS | UnshareFlags::NEWPID)?;
        let mut child = process.start().map_err(|error| error.to_string())?;
        let status = read_proc(&*Host::system().disk, "/proc/1/status");
        // For init, this is the exit of the supervisor.
        drop(init);
        assert!(child.wait().unwrap().success());
        Ok(status.unwrap())
    })
}

#[test]
fn init_drops_its_privileges_or_does_not_start() {
    require_namespaces();
    let status = status_of_init(1234).unwrap();
    for line in [
        "Name:\tbosun-init\n",
        "Uid:\t1234\t1234\t1234\t1234\n",
        "Gid:\t5678\t5678\t5678\t5678\n",
        "CapPrm:\t0000000000000000\n",
    ] {
        assert!(status.contains(line), "{line:?} is not in {status}");
    }
    // setresuid(2) would take this ID for "leave unchanged", and init would stay root.
    assert_eq!(
        status_of_init(u32::MAX).unwrap_err(),
        "its user and group cannot be changed: Invalid argument (os error 22)"
    );
}

/// Otherwise, the next container that the thread starts would be inside this one.
#[test]
fn a_thread_returns_from_the_namespaces_of_a_container() {
    let host = Host::system();
    require_namespaces();
    let own =
        OwnNamespaces::find(&host).expect("threads can return only outside a chroot and a user namespace");
    let mounts = || {
        let link = rustix::fs::readlink("/proc/thread-self/ns/mnt", Vec::new());
        link.map_err(|error| error.to_string())
    };
    let seen = on_own_thread(&host, move || {
        let both = UnshareFlags::NEWNS | UnshareFlags::NEWPID;
        let before = mounts()?;
        let away = own.leave_for(|| enter_new(both).and_then(|()| mounts()))?;
        let failed = own.leave_for(|| Err::<(), _>("it never left".to_owned()));
        // Also fails in the PID namespace of a container.
        own.leave_for(|| enter_new(both))?;
        Ok((before != away, failed, before == mounts()?))
    });
    assert_eq!(seen, Ok((true, Err("it never left".to_owned()), true)));
}

#[test]
fn a_program_in_memory_may_be_executed() {
    let file = executable("test", &[]).unwrap();
    assert_ne!(rustix::fs::fstat(file).unwrap().st_mode & 0o100, 0);
}

/// Runs the other test in a PID namespace, which has its own value of the setting.
#[test]
fn that_holds_where_files_in_memory_are_not_executable_by_default() {
    require_namespaces();
    assert!(
        read_proc(&*Host::system().disk, "/proc/sys/vm/memfd_noexec").is_some(),
        "this test needs the setting vm.memfd_noexec; run it on Linux 6.3 or newer"
    );
    let script = r#"echo 1 >/proc/sys/vm/memfd_noexec && exec "$0" a_program_in_memory_may_be_executed"#;
    let mut command = Command::new("unshare");
    command.args([
        "--pid",
        "--fork",
        "sh",
        "-c",
        script,
        &format!("/proc/{}/exe", std::process::id()),
    ]);
    let output = command
        .output()
        .expect("unshare is missing; install the package util-linux");
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("1 passed"),
        "{output:?}"
    );
}

fn shell(script: &str) -> Spawn {
    Spawn {
        program: "/bin/sh".into(),
        arguments: ["sh", "-c", script, "x y", "--"].map(Into::into).to_vec(),
        environment: [("A".into(), "b c".into())].into(),
        directory: "/".into(),
        ..Spawn::default()
    }
}

/// Compares the output, with and without the program that joins control groups. A process that does not start has none.
fn check_output(spawn: &Spawn, expected: &str) {
    let joiner = JoinProgram::find().expect("programs in memory can be executed");
    for spawn in [spawn.clone(), joiner.wrap(spawn.clone())] {
        let (output, stdout) = pipe().unwrap();
        let (stdin, stderr) = pipe().unwrap();
        if let Ok(pid) = spawn.start([stdin.into(), stdout.into(), stderr.into()]) {
            // The supervisor of another test may reap it first.
            waitpid(Some(pid), WaitOptions::empty()).unwrap_or_default();
        }
        assert_eq!(std::io::read_to_string(output).unwrap(), expected, "{spawn:?}");
    }
}

#[test]
fn the_program_runs_only_after_all_groups_are_joined() {
    let files = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
    let mut spawn = shell(r#"echo "$0|$1|$A"; cat $2 $3; : >$2 >$3"#);
    for file in &files {
        spawn.arguments.push(file.path().into());
        spawn.control_groups.push(file.path().into());
    }
    check_output(&spawn, "x y|--|b c\n00");
    for unusable in ["/no/group", "/dev/full"] {
        spawn.control_groups[1] = unusable.into();
        check_output(&spawn, "");
    }
}

#[test]
fn the_program_runs_only_after_its_score_and_user_have_changed() {
    require_root();
    // Only the owner may write to this file, as with a control group.
    let file = tempfile::NamedTempFile::new().unwrap();
    for (uid, groups, expected) in [
        (1234, vec![], "1234\n5678\n1000\n"),
        (1234, vec![42], "1234\n5678 42\n1000\n"),
        (u32::MAX, vec![], ""),
    ] {
        let spawn = Spawn {
            control_groups: vec![file.path().into()],
            user: Some((uid, 5678)),
            groups: Some(groups),
            oom_score_adj: 1000,
            ..shell("id -u; id -G; cat /proc/self/oom_score_adj")
        };
        check_output(&spawn, expected);
    }
}
