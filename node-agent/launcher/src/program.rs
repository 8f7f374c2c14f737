//! The launcher's side: enters the namespaces of a container, forks, and executes the container's program.

use std::convert::Infallible;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use bosun_linux::{Forked, before_exec, fork_sibling, join_new_keyring, unshare};
use rustix::fs::{Mode, OFlags, open};
use rustix::process::{DumpableBehavior, fchdir, set_dumpable_behavior, setsid, umask};
use rustix::system::sethostname;
use rustix::thread::{
    ThreadNameSpaceType, UnshareFlags, move_into_link_name_space, move_into_thread_name_spaces,
};

use crate::channel::{Channel, Report};
use crate::exec::exec;
use crate::mount_points::{Root, write_file};
use crate::path_search::find_program;
use crate::plan::{Container, IdMapping, Identity, Plan, Process, Target};
use crate::step::Step;
use crate::{privileges, root, streams};

/// Carries out the plan that arrives on standard input. Must be called while the process has a single thread.
pub fn main() -> ExitCode {
    // The caller may have inherited descriptors, which no container is to get.
    close_fds::set_fds_cloexec(libc::STDERR_FILENO + 1, &[]);
    let Ok(socket) = io::stdin().as_fd().try_clone_to_owned() else {
        return ExitCode::FAILURE;
    };
    let channel = Channel(socket.into());
    let Err(problem) = run(&channel) else {
        return ExitCode::SUCCESS;
    };
    // Fails only if the caller has given up.
    drop(channel.send(&Report::Failed(problem), Vec::new()));
    ExitCode::FAILURE
}

/// Returns `Ok` only in the launcher itself, not in the process that it forks.
fn run(channel: &Channel) -> Result<(), String> {
    let received = channel.receive::<Plan>(&|| Ok(())).or_cannot("read the plan")?;
    let (plan, mut descriptors) = (received.message, received.descriptors);
    let oom_score_adj = plan.process.oom_score_adj.to_string();
    write_file("/proc/self/oom_score_adj", &oom_score_adj).unwrap_or_default();
    for file in &plan.control_groups {
        write_file(file, "0").or_cannot(format_args!("join the control group {}", file.display()))?;
    }
    match &plan.target {
        Target::New(container) => {
            let shared = descriptors.split_off(container.binds.len());
            create_namespaces(&plan, container, shared)
                .or_cannot("create the namespaces of the container")?;
        }
        Target::Running { own_network, .. } => {
            let first = descriptors.pop().ok_or("the plan names no container")?;
            enter_namespaces(&plan, first, *own_network)
                .or_cannot("enter the container (the agent needs CAP_SYS_PTRACE for that)")?;
        }
    }
    // Only a new process is in the new PID namespace.
    if fork_sibling().or_cannot("create a process")? == Forked::Original {
        return Ok(());
    }
    channel.send(&Report::Forked, Vec::new()).or_cannot("report")?;
    umask(Mode::from_raw_mode(0o022));
    let (identity, is_in_chroot) = match &plan.target {
        Target::New(container) => {
            let (identity, is_in_chroot) = root::enter(container, &plan.process, descriptors)?;
            if plan.ids != IdMapping::Same {
                unshare(UnshareFlags::NEWUSER).or_cannot("create a user namespace")?;
                ask(channel, &Report::Unmapped(identity.clone()), Vec::new())?;
            }
            (identity, is_in_chroot)
        }
        Target::Running { identity, .. } => (identity.clone(), false),
    };
    match execute(channel, &plan, identity, is_in_chroot)? {}
}

/// Reports, and waits until the caller lets this process go on.
fn ask(channel: &Channel, report: &Report, descriptors: Vec<OwnedFd>) -> Result<(), String> {
    let answer = channel
        .send(report, descriptors)
        .and_then(|()| channel.receive::<()>(&|| Ok(())));
    answer.map(drop).or_cannot("report")
}

/// The `shared` namespaces are those of the pod, and replace new ones.
fn create_namespaces(plan: &Plan, container: &Container, shared: Vec<OwnedFd>) -> io::Result<()> {
    let mut new = UnshareFlags::NEWNS | UnshareFlags::NEWIPC | UnshareFlags::NEWUTS | UnshareFlags::NEWCGROUP;
    new.set(UnshareFlags::NEWPID, !plan.host_pid && !container.has_target);
    // As in `enter_namespaces`. A target in a user namespace can trace nothing outside of it.
    if container.has_target && plan.ids == IdMapping::Same {
        set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    }
    unshare(new)?;
    for namespace in shared {
        move_into_link_name_space(namespace.as_fd(), None)?;
    }
    if let Some(hostname) = &container.hostname {
        sethostname(hostname.as_bytes())?;
    }
    Ok(())
}

fn enter_namespaces(plan: &Plan, first: OwnedFd, own_network: bool) -> io::Result<()> {
    // The container sees the forked process while that still has all privileges, and must not trace it (CVE-2016-9962).
    set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    let mut own = ThreadNameSpaceType::MOUNT
        | ThreadNameSpaceType::INTER_PROCESS_COMMUNICATION
        | ThreadNameSpaceType::HOST_NAME_AND_NIS_DOMAIN_NAME
        | ThreadNameSpaceType::CONTROL_GROUP;
    // From a user namespace, those of the node cannot be entered, not even by a process that is in them.
    own.set(ThreadNameSpaceType::PROCESS_ID, !plan.host_pid);
    own.set(ThreadNameSpaceType::NETWORK, own_network);
    move_into_thread_name_spaces(first.as_fd(), own)?;
    if plan.ids != IdMapping::Same {
        move_into_thread_name_spaces(first.as_fd(), ThreadNameSpaceType::USER)?;
    }
    Ok(())
}

/// By now, no directory of the node is open: a path through /proc/self/fd would lead into it (CVE-2024-21626).
fn execute(
    channel: &Channel,
    plan: &Plan,
    identity: Identity,
    is_in_chroot: bool,
) -> Result<Infallible, String> {
    let process = &plan.process;
    bosun_host::mark_as_container().or_cannot("mark the process as a container")?;
    join_new_keyring().or_cannot("create a session keyring (the sysctl kernel.keys.maxkeys limits them)")?;
    privileges::change_user(&identity, &plan.ids)?;
    // As the container's user, because an NFS server may refuse root.
    let directory = &process.working_directory;
    Root::open("/")
        .and_then(|root| fchdir(root.find(directory)?))
        .or_cannot(format_args!("enter the workingDir {directory:?}"))?;
    privileges::restrict(process)?;
    // Created here, so that the user owns them, and a terminal is in the container's /dev/pts.
    let opened = if process.tty {
        streams::terminal()
    } else {
        streams::pipes(process.stdin)
    };
    let (near, far) = opened.or_cannot("create the standard streams")?;
    let home = identity.home.clone();
    ask(
        channel,
        &Report::Ready {
            identity,
            is_in_chroot,
        },
        near.into_list(),
    )?;
    let (name, arguments) = process
        .command
        .split_first()
        .ok_or("neither the container nor its image has a command; set command in its spec")?;
    let mut command = Command::new(program_of(name, process)?);
    command.args(arguments).env_clear().env("HOME", home);
    command.envs(process.environment.iter().map(|(name, value)| (name, value)));
    far.connect(&mut command);
    if !process.stdin && !process.tty {
        // The container may have replaced the file by a FIFO, or by a link to a descriptor of this process.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        command.stdin(open("/dev/null", flags, Mode::empty()).or_cannot("open /dev/null of the container")?);
    }
    match &plan.target {
        _ if process.tty => before_exec::take_terminal(&mut command),
        Target::New(_) => setsid().map(drop).or_cannot("create a session")?,
        Target::Running { .. } => {
            command.process_group(0);
        }
    }
    Err(exec(command, name))
}

fn program_of(name: &OsStr, process: &Process) -> Result<OsString, String> {
    if name.as_bytes().contains(&b'/') {
        return Ok(name.into());
    }
    let path = process.environment.iter().rfind(|(name, _)| name == "PATH");
    let path = path.map_or(OsStr::new(""), |(_, value)| value);
    find_program(name, path).ok_or_else(|| {
        let (name, path) = (name.to_string_lossy(), path.display());
        format!("command {name:?} was not found in the image (PATH is {path})")
    })
}
