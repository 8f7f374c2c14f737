//! Finds the program to measure, runs tools, and reads what a process has used.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bosun_local_cluster::Process;
use rustix::process::{Resource, getrlimit, setrlimit};

/// Starts a command, with its errors shown.
pub(crate) fn spawn(command: &mut Command) -> anyhow::Result<Process> {
    let log = std::env::var_os("BOSUN_LOG").unwrap_or("error".into());
    let process = Process::spawn(command.env("BOSUN_LOG", log));
    process.with_context(|| format!("cannot start {}", command.get_program().display()))
}

/// Raises the soft limit of open files to the hard limit, for this process and its children. Each connection holds a file.
pub(crate) fn raise_open_files_limit() -> anyhow::Result<()> {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit).context("cannot raise the limit of open files")
}

/// Resident memory in bytes, as the kernel counts it.
pub(crate) fn resident_bytes(process: &Process) -> anyhow::Result<u64> {
    resident_bytes_of(&process.id().to_string())
}

/// The CPU time of a process since its start. Source: proc(5), fields 14 and 15 of `/proc/PID/stat`.
pub(crate) fn processor_time(process: &Process) -> anyhow::Result<Duration> {
    let path = format!("/proc/{}/stat", process.id());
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

/// The program to measure: what `BOSUN` names, as for `packaging/image`, or the variable's older name `BOSUN_PROGRAM`. Without them, the build of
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

/// So many different addresses on loopback that nobody listens on.
pub(crate) fn free_addresses(count: u8) -> anyhow::Result<Vec<String>> {
    bosun_local_cluster::free_addresses(([127, 0, 0, 1], 0).into(), count)
}

/// Resident memory in bytes of a process by its number, or of this one (`self`).
pub(crate) fn resident_bytes_of(process: &str) -> anyhow::Result<u64> {
    bytes_in(&format!("/proc/{process}/status"), "VmRSS:")
}

/// The size in the line of a file of /proc that begins with `label`.
pub(crate) fn bytes_in(path: &str, label: &str) -> anyhow::Result<u64> {
    let text = std::fs::read_to_string(path).with_context(|| path.to_owned())?;
    let kibibytes = text
        .lines()
        .find_map(|line| line.strip_prefix(label)?.trim().split(' ').next()?.parse().ok());
    kibibytes
        .map(|kibibytes: u64| kibibytes * 1024)
        .with_context(|| format!("{path} has no line `{label}`"))
}
