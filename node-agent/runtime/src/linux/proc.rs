//! Reads and parses /proc. Source of the field numbers: proc(5).

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use bosun_host::{Disk, OpenMode, read_fully};
use rustix::param::clock_ticks_per_second;
use rustix::time::{ClockId, clock_gettime};

/// Longer than any /proc/PID/stat: 52 numbers and a name of at most 64 bytes.
const STAT_BYTES_MAX: usize = 2048;
/// Longer than the other files that are read here, in bytes.
const FILE_BYTES_MAX: usize = 64 << 10;

/// The parts of /proc/PID/stat that are of use here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProcessStat {
    pub(crate) pid: i32,
    /// `Z` is a zombie: it has exited and waits to be reaped.
    pub(crate) state: char,
    pub(crate) parent: i32,
    pub(crate) group: i32,
    pub(crate) session: i32,
    /// CPU time in clock ticks, including that of children that it has waited for.
    pub(crate) cpu_ticks: u64,
    /// Clock ticks since boot.
    pub(crate) start_ticks: u64,
    pub(crate) threads: u64,
    /// It has waited for a child.
    pub(crate) had_children: bool,
}

impl ProcessStat {
    /// CPU time, including that of children that it has waited for.
    pub(crate) fn cpu(&self) -> Duration {
        Duration::from_millis(self.cpu_ticks.saturating_mul(1000) / clock_ticks_per_second())
    }
}

/// One process; `None` if it does not exist.
pub(crate) fn process_stat(disk: &dyn Disk, pid: i32) -> Option<ProcessStat> {
    let mut buffer = [0_u8; STAT_BYTES_MAX];
    parse(&read_into(disk, &format!("/proc/{pid}/stat"), &mut buffer)?)
}

/// The state of each thread of a process; none if the process does not exist.
pub(crate) fn thread_states(disk: &dyn Disk, pid: i32) -> Vec<char> {
    let directory = format!("/proc/{pid}/task");
    let mut buffer = [0_u8; STAT_BYTES_MAX];
    let threads = disk.list(Path::new(&directory)).unwrap_or_default();
    let state = |thread: &String| {
        let text = read_into(disk, &format!("{directory}/{thread}/stat"), &mut buffer)?;
        Some(parse(&text)?.state)
    };
    threads.iter().filter_map(state).collect()
}

/// All visible processes.
pub(crate) fn all_processes(disk: &dyn Disk) -> Vec<ProcessStat> {
    let names = disk.list(Path::new("/proc")).unwrap_or_default();
    names
        .iter()
        .filter_map(|name| name.parse().ok())
        .filter_map(|pid| process_stat(disk, pid))
        .collect()
}

/// The children that one thread of a process has started. Not every kernel has these lists
/// (`CONFIG_PROC_CHILDREN`).
fn children_of(disk: &dyn Disk, process: &str, thread: &str) -> Option<Vec<i32>> {
    let listed = read_proc(disk, &format!("/proc/{process}/task/{thread}/children"))?;
    let pids = listed.split_whitespace().filter_map(|pid| pid.parse().ok());
    Some(pids.collect())
}

/// A process and all its descendants, as far as their parents are alive. `None` if the kernel has no lists of
/// children.
pub(crate) fn descendants(disk: &dyn Disk, pid: i32) -> Option<BTreeSet<i32>> {
    let mut family = BTreeSet::from([pid]);
    let mut waiting = vec![pid];
    while let Some(pid) = waiting.pop() {
        let process = pid.to_string();
        let threads = disk.list(&Path::new("/proc").join(&process).join("task"));
        for thread in threads.unwrap_or_default() {
            match children_of(disk, &process, &thread) {
                Some(children) => waiting.extend(children.into_iter().filter(|child| family.insert(*child))),
                // It has just exited.
                None if process_stat(disk, pid).is_none() => {}
                None => return None,
            }
        }
    }
    Some(family)
}

/// The children of this process. Omits most of those that its other threads started: orphans are reparented to the
/// first thread.
pub(crate) fn children(disk: &dyn Disk) -> Vec<i32> {
    let own = std::process::id();
    match children_of(disk, "self", &own.to_string()) {
        Some(children) => children,
        None => all_processes(disk)
            .into_iter()
            .filter(|process| u32::try_from(process.parent) == Ok(own))
            .map(|process| process.pid)
            .collect(),
    }
}

/// Reads a short file without asking for its length, which files of /proc and /sys do not report.
pub fn read_proc(disk: &dyn Disk, path: &str) -> Option<String> {
    let mut buffer = vec![0_u8; FILE_BYTES_MAX];
    read_into(disk, path, &mut buffer)
}

/// Identifies this boot of the machine.
pub fn boot_id(disk: &dyn Disk) -> String {
    let id = read_proc(disk, "/proc/sys/kernel/random/boot_id").unwrap_or_default();
    id.trim().to_owned()
}

/// The time since boot in clock ticks, as /proc/PID/stat has it for the start of a process. Does not need /proc.
///
/// The result identifies a process, so it has to come from the kernel's clock. An injected clock may differ from that.
pub(crate) fn ticks_since_boot() -> u64 {
    let now = Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default();
    let tick = Duration::from_secs(1).as_nanos() / u128::from(clock_ticks_per_second());
    u64::try_from(now.as_nanos() / tick).unwrap_or(u64::MAX)
}

/// The environment that a process was started with, as `NAME=VALUE`. `None` if the process has exited or may not be
/// read.
pub(crate) fn environment(disk: &dyn Disk, pid: i32) -> Option<Vec<Vec<u8>>> {
    let mut buffer = vec![0_u8; FILE_BYTES_MAX];
    let path = format!("/proc/{pid}/environ");
    let file = disk.open(Path::new(&path), OpenMode::Read).ok()?;
    let length = read_fully(&*file, 0, &mut buffer).ok()?;
    let variables = buffer[..length].split(|byte| *byte == 0);
    Some(variables.map(<[u8]>::to_vec).collect())
}

fn read_into(disk: &dyn Disk, path: &str, buffer: &mut [u8]) -> Option<String> {
    let file = disk.open(Path::new(path), OpenMode::Read).ok()?;
    let length = read_fully(&*file, 0, buffer).ok()?;
    Some(String::from_utf8_lossy(&buffer[..length]).into_owned())
}

/// The second field is the program's name in parentheses and may itself hold spaces and parentheses.
fn parse(text: &str) -> Option<ProcessStat> {
    let (pid, _) = text.split_once(' ')?;
    let (_, rest) = text.rsplit_once(") ")?;
    let fields: Vec<&str> = rest.split(' ').collect();
    // `rest` begins with field 3.
    let field = |number: usize| fields.get(number - 3).copied();
    Some(ProcessStat {
        pid: pid.parse().ok()?,
        state: field(3)?.chars().next()?,
        parent: field(4)?.parse().ok()?,
        group: field(5)?.parse().ok()?,
        session: field(6)?.parse().ok()?,
        cpu_ticks: (14..=17)
            .filter_map(|number| field(number)?.parse::<u64>().ok())
            .sum(),
        start_ticks: field(22)?.trim_end().parse().ok()?,
        threads: field(20)?.parse().ok()?,
        // The page faults of such children. No process runs without any.
        had_children: field(11)? != "0",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_spaces_and_parentheses_does_not_shift_the_fields() {
        let text = "42 (a ) Z (b) S 7 41 40 0 -1 4194560 1 0 0 0 5 6 7 8 20 0 3 0 123456 0 9 1\n";
        let stat = parse(text).unwrap();
        assert_eq!(
            stat,
            ProcessStat {
                pid: 42,
                state: 'S',
                parent: 7,
                group: 41,
                session: 40,
                cpu_ticks: 26,
                start_ticks: 123_456,
                threads: 3,
                had_children: false,
            }
        );
        assert_eq!(parse("42 (cut"), None);
    }

    #[test]
    fn the_clock_shows_when_a_process_started() {
        let host = bosun_host::Host::system();
        loop {
            let before = ticks_since_boot();
            let mut child = std::process::Command::new("true").spawn().unwrap();
            let after = ticks_since_boot();
            let pid = i32::try_from(child.id()).unwrap();
            let started = process_stat(&*host.disk, pid).unwrap().start_ticks;
            child.wait().unwrap();
            assert!((before..=after).contains(&started));
            if before == after {
                return;
            }
        }
    }

    #[test]
    fn this_process_is_found() {
        let disk = bosun_host::Host::system().disk;
        let own = i32::try_from(std::process::id()).unwrap();
        assert_eq!(process_stat(&*disk, own).unwrap().pid, own);
        assert!(all_processes(&*disk).iter().any(|stat| stat.pid == own));
    }
}
