//! A machine made of processes of this one: its place in the network, the program it is there for, and all that runs on it.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::OpenOptions;
use std::net::IpAddr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};

use crate::layout::{Supervision, mounts};
use crate::machine::{Machine, Needs};
use crate::network::{Holder, run_tool};
use crate::process::Process;
use crate::process_table::{self, Entry};
use crate::slow_disk::SlowDisk;
use crate::wall_clock::WallClock;

/// How often killed processes are looked for before that counts as a failure.
const SWEEPS_MAX: usize = 500;
/// The pause between two looks.
const SWEEP: Duration = Duration::from_millis(10);

/// A server's or a node's machine. Dropping it powers it off.
pub struct Processes {
    pub(crate) name: String,
    pub(crate) address: IpAddr,
    /// Has its data directory. Its log is beside it.
    pub directory: PathBuf,
    /// Its namespaces, if it has any.
    pub(crate) place: Option<Holder>,
    /// Absent where it is the system's.
    pub(crate) wall_clock: Option<WallClock>,
    /// The program `bosun`.
    pub program: PathBuf,
    /// The words before the program in its command line.
    pub(crate) wrapper: Vec<String>,
    pub(crate) arguments: Vec<OsString>,
    pub(crate) variables: Vec<(&'static str, OsString)>,
    pub(crate) supervision: Supervision,
    pub(crate) process: Option<Process>,
    /// How its program has last ended by itself, once [`Machine::pid`] has noticed that.
    pub exit_status: Option<ExitStatus>,
}

impl Processes {
    /// Where its program keeps its data.
    pub fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// The file with what its program says.
    pub fn log(&self) -> PathBuf {
        self.directory.with_extension("log")
    }

    /// Runs lines of shell in the data directory of its program.
    pub fn in_data_directory(&self, script: &str) -> Result<()> {
        let script = format!("cd \"$0\" || exit; {script}");
        run_tool(self.command("sh").args(["-ec", &script]).arg(self.data())).context(script)
    }

    /// Unmounts each tmpfs below its data directory. Without root, they have ended with the processes that had their namespace.
    fn lose_memory_volumes(&self) -> Result<()> {
        let table = self
            .command("cat")
            .arg("/proc/self/mounts")
            .stdout(Stdio::piped())
            .output()?
            .stdout;
        let data = self.data();
        for (point, kind) in mounts(&String::from_utf8_lossy(&table)).into_iter().rev() {
            if kind == "tmpfs" && point.parent().is_some_and(|parent| parent.starts_with(&data)) {
                run_tool(self.command("umount").arg("--lazy").arg(point))?;
            }
        }
        Ok(())
    }

    /// Sends a signal to its program alone.
    pub fn signal(&self, signal: Signal) {
        if let Some(process) = &self.process {
            // It may have ended by itself; then nothing hears it.
            process.signal(signal).unwrap_or_default();
        }
    }

    /// The process of its program, unless that was killed or its end was noticed.
    pub fn process(&self) -> Option<&Process> {
        self.process.as_ref()
    }

    /// From now on nothing that `other` sends arrives here, if this machine has links of its own.
    pub fn deafen(&self, other: &Self) -> Result<()> {
        self.place
            .iter()
            .try_for_each(|place| place.deafen(other.address))
    }

    /// Delays and drops packets that this machine sends, if it has links of its own.
    pub fn slow_links(&self) -> Result<()> {
        self.place.iter().try_for_each(Holder::slow)
    }

    fn command(&self, program: impl Into<OsString>) -> Command {
        match &self.place {
            Some(place) => place.command(program.into()),
            None => Command::new(program.into()),
        }
    }

    fn all(&self) -> Vec<Entry> {
        process_table::below(&self.program, &self.directory)
    }
}

impl Machine for Processes {
    fn name(&self) -> &str {
        &self.name
    }

    fn can(&self, needs: Needs) -> bool {
        match needs {
            Needs::Nothing | Needs::Processes => true,
            Needs::Network | Needs::Places => self.place.is_some(),
            Needs::WallClocks => self.wall_clock.is_some(),
            // Only root has places, and root may trace any process.
            Needs::Tracer => self.place.is_some() && SlowDisk::is_possible(),
        }
    }

    fn start(&mut self) -> Result<()> {
        if self.pid().is_some() {
            return Ok(());
        }
        let before = self
            .wall_clock
            .iter()
            .flat_map(WallClock::words)
            .chain(self.wrapper.iter().cloned())
            .map(OsString::from);
        let mut words: Vec<OsString> = before.chain([self.program.clone().into()]).collect();
        let log = OpenOptions::new().create(true).append(true).open(self.log())?;
        let mut command = self.command(words.remove(0));
        command
            .args(words)
            .args(&self.arguments)
            .env_remove("BOSUN_SERVER")
            .env_remove("BOSUN_INVITATION")
            .envs(self.variables.iter().cloned())
            .env("HOME", &self.directory)
            .stdin(Stdio::null())
            .stdout(Stdio::null());
        match self.supervision {
            Supervision::Background => command.stderr(log).process_group(0),
            Supervision::Foreground => command.stderr(log),
            Supervision::ForegroundWithErrors => command.env(
                "BOSUN_LOG",
                std::env::var_os("BOSUN_LOG").unwrap_or("error".into()),
            ),
        };
        let process = Process::spawn(&mut command).with_context(|| format!("cannot start {}", self.name))?;
        self.process = Some(process);
        Ok(())
    }

    /// Nothing on it sees anything else go first. Its control groups and its volumes in memory go too, as with a reboot.
    fn power_off(&mut self) -> Result<()> {
        let mut groups = BTreeSet::new();
        for _ in 0..SWEEPS_MAX {
            self.freeze();
            let present = self.all();
            groups.extend(present.iter().flat_map(Entry::control_groups));
            send(&present, Signal::KILL);
            self.kill()?;
            for group in &groups {
                // With version 1, a frozen process only dies when it is thawed. Other groups have no such file.
                drop(std::fs::write(group.join("freezer.state"), "THAWED"));
            }
            groups.retain(|group| std::fs::remove_dir(group).is_err() && group.exists());
            if present.is_empty() && groups.is_empty() {
                return self.lose_memory_volumes();
            }
            // `Drop` calls this and cannot await. Only a parent can wait for a process, so this polls for the others.
            std::thread::sleep(SWEEP);
        }
        bail!("processes of {} survive kill -9", self.name)
    }

    fn freeze(&self) {
        let mut frozen = BTreeSet::new();
        loop {
            let mut new = self.all();
            new.retain(|process| frozen.insert(process.pid));
            if new.is_empty() {
                return;
            }
            send(&new, Signal::STOP);
        }
    }

    fn thaw_bosun(&self) {
        send(self.all().iter().filter(|process| process.is_bosun), Signal::CONT);
    }

    fn heal(&self) -> Result<()> {
        self.place.iter().try_for_each(Holder::heal)
    }

    fn kill(&mut self) -> Result<()> {
        self.signal(Signal::KILL);
        if let Some(mut process) = self.process.take() {
            process.wait()?;
        }
        Ok(())
    }

    fn pause_program(&self) {
        self.signal(Signal::STOP);
    }

    fn thaw_containers(&self) {
        send(
            self.all().iter().filter(|process| !process.is_bosun),
            Signal::CONT,
        );
    }

    fn processes(&self) -> Option<&Processes> {
        Some(self)
    }

    /// A program that has ended by itself is noticed here.
    fn pid(&mut self) -> Option<u32> {
        match self.process.as_mut()?.try_wait() {
            Ok(None) => {}
            ended => (self.process, self.exit_status) = (None, ended.ok().flatten()),
        }
        self.process.as_ref().map(|process| process.id())
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        // Somebody who wants to know calls it before.
        drop(self.power_off());
    }
}

fn send<'a>(processes: impl IntoIterator<Item = &'a Entry>, signal: Signal) {
    for pid in processes
        .into_iter()
        .filter_map(|process| Pid::from_raw(process.pid))
    {
        // It may be gone by now.
        kill_process(pid, signal).unwrap_or_default();
    }
}
