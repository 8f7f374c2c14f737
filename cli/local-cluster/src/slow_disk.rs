//! A slow disk under a running server: strace delays each fsync of the thread that writes its log.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::process::Process;

/// The name of that thread.
const WRITER: &str = "log-writer";

/// The disk is slow until this is dropped: the kernel detaches the thread when its tracer dies.
pub struct SlowDisk(Process);

impl SlowDisk {
    /// Whether strace is installed.
    pub(crate) fn is_possible() -> bool {
        let version = Command::new("strace").arg("-V").output();
        version.is_ok_and(|output| output.status.success())
    }

    /// `None` if the server with this process id has not opened its log yet.
    pub fn under(server: u32, delay: Duration) -> Result<Option<Self>> {
        let threads = std::fs::read_dir(format!("/proc/{server}/task"))?;
        let is_writer = |thread: &std::fs::DirEntry| {
            let name = std::fs::read_to_string(thread.path().join("comm"));
            name.is_ok_and(|name| name.trim() == WRITER)
        };
        let Some(writer) = threads.filter_map(Result::ok).find(is_writer) else {
            return Ok(None);
        };
        let inject = format!("inject=fsync,fdatasync:delay_enter={}", delay.as_micros());
        let mut strace = Command::new("strace");
        strace
            .args(["-e", "trace=fsync,fdatasync", "-e", &inject, "-p"])
            .arg(writer.file_name())
            .stdin(Stdio::null())
            .stderr(Stdio::null());
        let tracer = Process::spawn(&mut strace).context("start strace")?;
        Ok(Some(Self(tracer)))
    }

    /// Makes the disk fast again. Fails if it was not slow all the time.
    pub fn end(mut self) -> Result<()> {
        ensure!(
            self.0.try_wait()?.is_none(),
            "strace has ended early: may it trace other processes here?"
        );
        Ok(())
    }
}
