//! The processes and the temporary directory of one system, and their cleanup.

use std::ffi::OsStr;
use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Context;
use bosun_local_cluster::Process;
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, waitpid};
use tempfile::TempDir;

use crate::process::spawn;

/// The name of the program that runs a node.
pub(super) const AGENT: &str = "agent";
/// How many lines of each log an error shows.
const LOG_LINES_MAX: usize = 5;

/// The running programs of one system. Only one may exist at a time, because dropping it kills every child of this process.
pub(super) struct Programs {
    processes: Vec<(String, Process)>,
    directory: TempDir,
}

impl Programs {
    /// Runs a measurement, and then ends the programs that it has started. If the measurement fails, the error has the end of each log.
    pub(super) async fn scope<T>(
        measure: impl AsyncFnOnce(&mut Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        // Pods of Bosun and the executors of Nomad outlive their agents. The kernel reparents them to the nearest subreaper.
        set_child_subreaper(Some(getpid())).context("cannot become a subreaper")?;
        let mut programs = Self {
            processes: Vec::new(),
            directory: tempfile::tempdir().context("cannot create a temporary directory")?,
        };
        // Otherwise this system's calls of fsync would wait for what the previous system has written and deleted.
        rustix::fs::syncfs(File::open(programs.directory.path())?).context("cannot flush the disk")?;
        let measured = measure(&mut programs).await;
        measured.with_context(|| format!("the measurement failed{}", programs.log_tails()))
    }

    /// The path of a file in the temporary directory.
    pub(super) fn path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    /// Writes a file into the temporary directory, and returns its path.
    pub(super) fn write(&self, name: &str, text: &str) -> anyhow::Result<String> {
        let path = self.path(name);
        std::fs::write(&path, text).with_context(|| format!("cannot write {path}"))?;
        Ok(path)
    }

    /// Starts a program, with its output in a log file.
    pub(super) fn start(
        &mut self,
        name: &str,
        program: impl AsRef<OsStr>,
        arguments: &[String],
    ) -> anyhow::Result<()> {
        let log = File::create(self.path(&format!("{name}.log")))?;
        // With setpriv(1), the kernel kills the program even if this process gets SIGKILL.
        let mut command = Command::new("setpriv");
        command.arg("--pdeathsig=KILL").arg(program).args(arguments);
        // Variables such as `CONSUL_HTTP_ADDR` or `HTTPS_PROXY` could direct a program to another machine.
        command
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .envs(["HOME", "TMPDIR"].map(|variable| (variable, self.directory.path())));
        // The agents of `scale` end when their input closes, so the input is a pipe that stays open.
        command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        self.processes.push((name.to_owned(), spawn(&mut command)?));
        Ok(())
    }

    /// The processes of the control plane, and those of the node: the program [`AGENT`] and all helper processes.
    pub(super) fn control_plane_and_node(&self) -> (Vec<Pid>, Vec<Pid>) {
        let mut descendants = children(getpid());
        let mut next = 0;
        while let Some(parent) = descendants.get(next).copied() {
            descendants.extend(children(parent));
            next += 1;
        }
        descendants.into_iter().partition(|pid| {
            let id = pid.as_raw_nonzero().get().unsigned_abs();
            self.processes
                .iter()
                .any(|(name, process)| name != AGENT && process.id() == id)
        })
    }

    fn log_tails(&self) -> String {
        let tail = |(name, _): &(String, Process)| {
            let log = std::fs::read_to_string(self.path(&format!("{name}.log"))).unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            let last = lines[lines.len().saturating_sub(LOG_LINES_MAX)..].join("\n");
            format!("\n\nthe log of {name} ends with:\n{last}")
        };
        self.processes.iter().map(tail).collect()
    }
}

impl Drop for Programs {
    fn drop(&mut self) {
        self.processes.clear();
        // The children of a killed orphan become children of this process in turn.
        while let Some(orphan) = children(getpid()).pop() {
            if kill_process(orphan, Signal::KILL).is_err()
                || waitpid(Some(orphan), WaitOptions::empty()).is_err()
            {
                println!("cannot end the process {orphan}; some processes may be left");
                break;
            }
        }
        unmount_below(self.directory.path());
    }
}

/// The children of a process. Source: `PPid` in proc_pid_status(5).
fn children(parent: Pid) -> Vec<Pid> {
    let parent = format!("\nPPid:\t{parent}\n");
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let children = entries.filter_map(|entry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let status = std::fs::read_to_string(entry.path().join("status")).ok()?;
        status.contains(&parent).then_some(pid)
    });
    children.collect()
}

/// Removes the mounts below a directory. As root, Nomad mounts a tmpfs for the secrets of each task.
fn unmount_below(directory: &Path) {
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    let targets = mounts.lines().rev().filter_map(|line| line.split(' ').nth(1));
    for target in targets.filter(|target| Path::new(target).starts_with(directory)) {
        if let Err(error) = unmount(target, UnmountFlags::DETACH) {
            println!("cannot unmount {target}: {error}");
        }
    }
}
