//! The parts of `bosun_runtime::linux` that need privileges: init processes, namespaces, programs in memory, and changes of the user.

use std::ffi::OsStr;
use std::io::pipe;
use std::process::Command;
use std::sync::Arc;

use bosun_host::Host;
use bosun_runtime::User;
use bosun_runtime::linux::init_process::{InitProcess, InitProgram};
use bosun_runtime::linux::join_program::{Join, JoinProgram, UserChange};
use bosun_runtime::linux::memfd::executable;
use bosun_runtime::linux::namespaces::{OwnNamespaces, enter_new, on_own_thread};
use bosun_runtime::linux::proc::read_proc;
use bosun_runtime::linux::user::with_groups;
use bosun_runtime_testing::machine::{require_namespaces, require_root};
use rustix::thread::UnshareFlags;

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

/// The output of `words`, or `None` if they did not start or failed.
fn output(join: &Join, joiner: Option<&JoinProgram>, words: &[&str]) -> Option<String> {
    let mut command = join.command(joiner, OsStr::new(words[0])).ok()?;
    let output = command.args(&words[1..]).env("A", "b c").output().ok()?;
    output
        .status
        .success()
        .then(|| String::from_utf8(output.stdout).unwrap())
}

#[test]
fn the_program_runs_only_after_the_user_has_changed() {
    require_root();
    // Only the owner may write to this file, as with a control group.
    let file = tempfile::NamedTempFile::new().unwrap();
    for joiner in [
        None,
        Some(JoinProgram::find().expect("programs in memory can be executed")),
    ] {
        let ids = |uid, clears_groups| {
            let join = Join {
                files: vec![file.path().to_owned()],
                user: Some(UserChange {
                    uid,
                    gid: 5678,
                    clears_groups,
                }),
            };
            let words = ["/bin/sh", "-c", "id -u; id -G"];
            with_groups(None, &[42], || Ok(output(&join, joiner.as_ref(), &words))).unwrap()
        };
        assert_eq!(ids(1234, true).unwrap(), "1234\n5678\n");
        assert_eq!(ids(1234, false).unwrap(), "1234\n5678 42\n");
        assert_eq!(ids(u32::MAX, true), None);
    }
}
