//! Asks systemd about this machine, and has it start Bosun's services.

use anyhow::{Context as _, Result, ensure};
use bosun_commands::output::terminal::print_line;
use bosun_host::Disk;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::timeout;

pub(super) const SERVER_UNIT: &str = "bosun-server";
pub(super) const AGENT_UNIT: &str = "bosun-agent";
/// The transient unit in which `init` waits for the other servers.
pub(super) const INIT_UNIT: &str = "bosun-init";
/// The units for a program that came without a package, where the tarball would put them.
pub(super) const UNIT_FILES: [(&str, &str); 2] = [
    (
        "/usr/local/lib/systemd/system/bosun-server.service",
        include_str!("../../../../../packaging/systemd/bosun-server.service"),
    ),
    (
        "/usr/local/lib/systemd/system/bosun-agent.service",
        include_str!("../../../../../packaging/systemd/bosun-agent.service"),
    ),
];
/// The search path of services. That of `su` may lack the folders for administrators.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// How long a command may take. A start waits for the network, for which systemd allows two minutes.
const COMMAND_MAX: Duration = Duration::from_mins(3);

/// Fails on a machine that this user cannot set up.
pub(super) fn require_root_and_systemd(disk: &dyn Disk) -> Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "only root can set this machine up; run the command with sudo"
    );
    // Source: sd_booted(3).
    ensure!(
        disk.list(Path::new("/run/systemd/system")).is_ok(),
        "systemd does not run this machine; start `bosun server` and `bosun agent` in another way, or try `bosun up`"
    );
    Ok(())
}

pub(super) async fn has_units() -> bool {
    succeeds("systemctl", &["cat", SERVER_UNIT, AGENT_UNIT]).await
}

pub(super) async fn is_active(unit: &str) -> bool {
    succeeds("systemctl", &["is-active", unit]).await
}

/// Stops the unit, if there is one.
pub(super) async fn stop(unit: &str) -> Result<()> {
    if succeeds("systemctl", &["cat", unit]).await {
        run("systemctl", &["stop", unit]).await?;
    }
    Ok(())
}

/// The same, and the unit does not start at the next boot.
pub(super) async fn disable(unit: &str) -> Result<()> {
    if succeeds("systemctl", &["cat", unit]).await {
        run("systemctl", &["disable", "--now", unit]).await?;
    }
    Ok(())
}

/// Runs the command of this process again as [`INIT_UNIT`].
pub(super) async fn repeat_in_background() -> Result<()> {
    let program = std::env::current_exe()?.to_string_lossy().into_owned();
    let words: Vec<String> = std::env::args().skip(1).collect();
    let mut arguments = vec!["--collect", "--unit", INIT_UNIT, &program];
    arguments.extend(words.iter().map(String::as_str).chain(["--in-background"]));
    run("systemd-run", &arguments).await.map(drop)
}

/// False also if systemd cannot tell.
pub(super) async fn is_clock_synchronized() -> bool {
    let answer = run("timedatectl", &["show", "--property=NTPSynchronized", "--value"]).await;
    answer.is_ok_and(|answer| answer == "yes")
}

/// One run of a service.
pub(super) struct Invocation {
    unit: &'static str,
    id: String,
}

impl Invocation {
    /// Enables the service, and starts it unless it runs.
    pub(super) async fn start(unit: &'static str) -> Result<Self> {
        run("systemctl", &["enable", "--now", unit]).await?;
        Self::current(unit).await
    }

    /// Enables the service, and starts it anew, so that it reads its settings.
    pub(super) async fn restart(unit: &'static str) -> Result<Self> {
        // systemd first waits for network-online.target, which can take minutes.
        print_line(&format!("Starting {unit}."))?;
        run("systemctl", &["enable", unit]).await?;
        run("systemctl", &["restart", unit]).await?;
        Self::current(unit).await
    }

    async fn current(unit: &'static str) -> Result<Self> {
        let id = run("systemctl", &["show", "--property=InvocationID", "--value", unit]).await?;
        Ok(Self { unit, id })
    }

    /// Whether the service has exited. systemd then starts it again and again.
    pub(super) async fn has_ended(&self) -> Result<bool> {
        Ok(Self::current(self.unit).await?.id != self.id)
    }

    /// The last lines that the service has logged, for an error message.
    pub(super) async fn last_lines(&self) -> String {
        let unit = self.unit;
        let lines = run("journalctl", &["--unit", unit, "--lines=8", "--output=cat"]).await;
        let lines = lines.unwrap_or_else(|error| format!("{error:#}"));
        format!("The end of `journalctl -u {unit}`:\n{lines}")
    }
}

pub(super) async fn succeeds(program: &str, arguments: &[&str]) -> bool {
    run(program, arguments).await.is_ok()
}

/// Returns the output of the program.
async fn run(program: &str, arguments: &[&str]) -> Result<String> {
    let line = format!("{program} {}", arguments.join(" "));
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env("PATH", PATH)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = timeout(COMMAND_MAX, command.output()).await;
    let output = output.with_context(|| {
        format!("`{line}` does not end; `systemctl list-jobs` shows what systemd waits for")
    })?;
    let output = output.with_context(|| format!("cannot run `{line}`"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    ensure!(
        output.status.success(),
        "`{line}` has failed: {}",
        text(&output.stderr)
    );
    Ok(text(&output.stdout))
}
