//! What /proc says about the whole machine: memory, CPU time, the number of processes, the kernel. Single processes are
//! in [`super::proc`]. Source of the formats: proc(5).

use std::time::Duration;

use bosun_host::Disk;
use rustix::param::clock_ticks_per_second;

use super::proc::read_proc;

/// The memory of the machine. A value is `None` if the kernel does not report it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// All memory that the kernel can use.
    pub total_bytes: Option<i64>,
    /// Free, or in use but reclaimable.
    pub available_bytes: Option<i64>,
}

/// The memory of the machine now.
pub fn memory(disk: &dyn Disk) -> Memory {
    parse_meminfo(&read_proc(disk, "/proc/meminfo").unwrap_or_default())
}

/// The CPU time of all processors since boot; zero if unknown. Idle time and waiting for I/O do not count.
pub fn cpu_time(disk: &dyn Disk) -> Duration {
    parse_cpu_time(&read_proc(disk, "/proc/stat").unwrap_or_default())
}

/// How many processes and threads exist.
pub fn running_processes(disk: &dyn Disk) -> Option<u64> {
    parse_process_count(&read_proc(disk, "/proc/loadavg")?)
}

/// How many processes and threads the machine can have.
pub fn possible_processes(disk: &dyn Disk) -> Option<u64> {
    let bounds = ["/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max"];
    let numbers = bounds
        .iter()
        .filter_map(|path| read_proc(disk, path)?.trim().parse().ok());
    numbers.min()
}

/// The release of the kernel, as `uname -r` prints it; empty if unknown.
pub fn kernel_release(disk: &dyn Disk) -> String {
    let release = read_proc(disk, "/proc/sys/kernel/osrelease").unwrap_or_default();
    release.trim().to_owned()
}

fn parse_meminfo(meminfo: &str) -> Memory {
    let bytes = |label: &str| -> Option<i64> {
        let rest = meminfo.lines().find_map(|line| line.strip_prefix(label))?;
        let kibibytes: i64 = rest.trim().strip_suffix(" kB")?.trim().parse().ok()?;
        Some(kibibytes.saturating_mul(1024))
    };
    Memory {
        total_bytes: bytes("MemTotal:"),
        available_bytes: bytes("MemAvailable:"),
    }
}

/// The first line is `cpu  user nice system idle iowait irq softirq steal ...`, in clock ticks.
fn parse_cpu_time(stat: &str) -> Duration {
    let line = stat.lines().next().unwrap_or_default();
    let numbers: Vec<u64> = line
        .split_whitespace()
        .skip(1)
        .map_while(|text| text.parse().ok())
        .collect();
    let worked = numbers
        .iter()
        .take(7)
        .enumerate()
        .filter(|(position, _)| !matches!(position, 3 | 4));
    let ticks: u64 = worked.map(|(_, ticks)| ticks).sum();
    Duration::from_millis(ticks.saturating_mul(1000) / clock_ticks_per_second())
}

/// The number of processes and threads in a line such as `0.20 0.18 0.12 1/80 11206`: 80, of which 1 is runnable.
fn parse_process_count(loadavg: &str) -> Option<u64> {
    loadavg.split(' ').nth(3)?.split_once('/')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_in_bytes() {
        let memory = parse_meminfo("MemTotal:       24684084 kB\nMemFree: 1 kB\nMemAvailable: 2 kB\n");
        assert_eq!(memory.total_bytes, Some(24_684_084 * 1024));
        assert_eq!(memory.available_bytes, Some(2048));
        assert_eq!(parse_meminfo("nothing").total_bytes, None);
    }

    #[test]
    fn idle_time_does_not_count() {
        let ticks = clock_ticks_per_second();
        let stat = format!("cpu  {ticks} {ticks} {ticks} 999 999 {ticks} {ticks} {ticks} 7 7\ncpu0 1\n");
        assert_eq!(parse_cpu_time(&stat), Duration::from_secs(5));
        assert_eq!(parse_cpu_time(""), Duration::ZERO);
    }

    #[test]
    fn processes_that_sleep_count_too() {
        assert_eq!(parse_process_count("0.20 0.18 0.12 1/80 11206\n"), Some(80));
        assert_eq!(parse_process_count(""), None);
    }
}
