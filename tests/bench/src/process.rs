//! Programs as processes of their own, ended when dropped.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bosun_host::Host;
use rustix::process::{Pid, Signal, kill_process};

/// A running process; killed when dropped.
pub(crate) struct Process(Child);

impl Process {
    /// Starts a program, with what it prints thrown away and its errors shown.
    pub(crate) fn start<A: AsRef<OsStr>>(program: &OsStr, arguments: &[A]) -> anyhow::Result<Self> {
        let mut command = Command::new(program);
        Self::spawn(command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()))
    }

    /// Starts a command, with its errors shown.
    pub(crate) fn spawn(command: &mut Command) -> anyhow::Result<Self> {
        let log = std::env::var_os("BOSUN_LOG").unwrap_or("error".into());
        let child = command.env("BOSUN_LOG", log).spawn();
        let child = child.with_context(|| format!("cannot start {}", command.get_program().display()))?;
        Ok(Self(child))
    }

    /// Its input and output, if the command had pipes for them. They can be taken once.
    pub(crate) fn take_pipes(&mut self) -> Option<(ChildStdin, ChildStdout)> {
        self.0.stdin.take().zip(self.0.stdout.take())
    }

    /// Stops it (SIGSTOP). Its connections stay open and nobody answers, as when its machine has lost power.
    pub(crate) fn freeze(&self) -> anyhow::Result<()> {
        kill_process(Pid::from_child(&self.0), Signal::STOP).context("cannot stop a process")
    }

    /// Ends it at once (SIGKILL), and waits until it is gone.
    pub(crate) fn kill(mut self) {
        self.end();
    }

    /// Resident memory in bytes, as the kernel counts it.
    pub(crate) fn resident_bytes(&self) -> anyhow::Result<u64> {
        resident_bytes_of(&self.0.id().to_string())
    }

    /// How long processors have worked for it since its start. Source: proc(5), fields 14 and 15 of `/proc/PID/stat`.
    pub(crate) fn processor_time(&self) -> anyhow::Result<Duration> {
        let path = format!("/proc/{}/stat", self.0.id());
        let stat = std::fs::read_to_string(&path).with_context(|| path.clone())?;
        // Field 2 is the name of the program in brackets, which may contain spaces.
        let (_, fields) = stat
            .rsplit_once(')')
            .with_context(|| format!("{path} has no name"))?;
        let times = fields.split_whitespace().skip(11).take(2);
        let ticks: u64 = times.filter_map(|time| time.parse::<u64>().ok()).sum();
        let ticks_per_second = rustix::param::clock_ticks_per_second();
        Ok(Duration::from_millis(ticks * 1000 / ticks_per_second))
    }

    fn end(&mut self) {
        // It may have ended by itself; either way nothing is left of it.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
    }
}

/// Runs a command to its end, which must be a good one.
pub(crate) fn succeed(command: &mut Command) -> anyhow::Result<()> {
    output_of(command).map(drop)
}

/// Runs a command to its end, which must be a good one, and returns the text that it has printed.
pub(crate) fn output_of(command: &mut Command) -> anyhow::Result<String> {
    let output = command
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("{command:?}"))?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {complaint}");
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The program to measure: what `BOSUN` names, as for `scripts/image`, or the variable's older name `BOSUN_PROGRAM`. Without them, the build of
/// `bosun` beside this program, brought up to date first.
pub(crate) fn program() -> anyhow::Result<PathBuf> {
    let names = ["BOSUN", "BOSUN_PROGRAM"];
    if let Some(named) = names.into_iter().find_map(std::env::var_os) {
        return Ok(named.into());
    }
    let beside = std::env::current_exe()?.with_file_name("bosun");
    let mut build = Command::new(env!("CARGO"));
    build.args(["build", "-p", "bosun-cli"]);
    if !cfg!(debug_assertions) {
        build.arg("--release");
    }
    if !build.status().context("cargo build")?.success() {
        bail!("cargo could not build bosun");
    }
    Ok(beside)
}

/// So many different addresses on loopback that nobody listens on. A killed server finds its port free again, even if thousands of agents have
/// connected meanwhile: Linux gives other ports to connections than to listeners, as long as it can (`inet_csk_find_open_port`).
pub(crate) async fn free_addresses(host: &Host, count: usize) -> anyhow::Result<Vec<String>> {
    let mut listeners = Vec::new();
    for _ in 0..count {
        listeners.push(host.network.listen(SocketAddr::from(([127, 0, 0, 1], 0))).await?);
    }
    let addresses: BTreeSet<_> = listeners.iter().map(|listener| listener.address()).collect();
    Ok(addresses.iter().map(ToString::to_string).collect())
}

/// Resident memory in bytes of a process by its number, or of this one (`self`).
pub(crate) fn resident_bytes_of(process: &str) -> anyhow::Result<u64> {
    let path = format!("/proc/{process}/status");
    let status = std::fs::read_to_string(&path).with_context(|| path.clone())?;
    let kibibytes = status.lines().find_map(|line| {
        line.strip_prefix("VmRSS:")?
            .trim()
            .split(' ')
            .next()?
            .parse()
            .ok()
    });
    kibibytes
        .map(|kibibytes: u64| kibibytes * 1024)
        .with_context(|| format!("{path} has no VmRSS"))
}
