//! Memory, CPU time and threads that processes use, measured through /proc.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bosun_host::{Disk, Host};

use super::proc::{ProcessStat, all_processes, read_proc};

/// What a process and everything below it use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Resident memory in bytes. Shared memory counts once, and so do pages that processes still share after a fork.
    pub memory_bytes: u64,
    /// CPU time since their start, including processes that have exited and were waited for.
    pub cpu: Duration,
    /// How many threads they have.
    pub threads: u64,
}

/// Measures containers, each by the PID of its first process, on a worker if possible.
pub(crate) async fn measure<K: Clone + Send + 'static>(host: &Host, first: Vec<(K, i32)>) -> Vec<(K, Usage)> {
    let disk = std::sync::Arc::clone(&host.disk);
    let read = move || read_all(&*disk, first);
    let measured = host.workers.run("bosun-usage", read.clone()).await;
    // No thread starts while the process table is full, and just then the agent has to find the pod that has filled it.
    measured.unwrap_or_else(|_| read())
}

fn read_all<K>(disk: &dyn Disk, first: Vec<(K, i32)>) -> Vec<(K, Usage)> {
    if first.is_empty() {
        return Vec::new();
    }
    let processes = all_processes(disk);
    let children = by_parent(&processes);
    let measured = first.into_iter().map(|(key, pid)| {
        let own = processes.iter().find(|process| process.pid == pid);
        let family = family(own, &children);
        // The kernel walks all page tables of a process for its proportional share, so a single one is spared that.
        let has_forked = family.len() > 1;
        let memory = |process: &ProcessStat| {
            let (own, shared) = memory(disk, process);
            let share = has_forked.then(|| anonymous_share(disk, process)).flatten();
            (share.unwrap_or(own), shared)
        };
        (key, sum(&family, memory))
    });
    measured.filter(|(_, usage)| usage.threads > 0).collect()
}

/// The processes below each one: its children and its process group. Orphans usually stay in the group.
fn by_parent(processes: &[ProcessStat]) -> BTreeMap<i32, Vec<&ProcessStat>> {
    let mut children: BTreeMap<i32, Vec<&ProcessStat>> = BTreeMap::new();
    for process in processes {
        for above in BTreeSet::from([process.parent, process.group]) {
            children.entry(above).or_default().push(process);
        }
    }
    children
}

/// A process and everything below it.
fn family<'p>(
    first: Option<&'p ProcessStat>,
    children: &BTreeMap<i32, Vec<&'p ProcessStat>>,
) -> Vec<&'p ProcessStat> {
    let mut waiting: Vec<&ProcessStat> = first.into_iter().collect();
    let mut found = BTreeMap::new();
    while let Some(process) = waiting.pop() {
        if found.insert(process.pid, process).is_none() {
            waiting.extend(children.get(&process.pid).into_iter().flatten());
        }
    }
    found.into_values().collect()
}

/// Adds up processes. `memory` returns private and shared memory, in bytes.
fn sum(processes: &[&ProcessStat], memory: impl Fn(&ProcessStat) -> (u64, u64)) -> Usage {
    let mut usage = Usage::default();
    let mut shared_bytes = 0;
    for process in processes {
        let (own, shared) = memory(process);
        usage.memory_bytes += own;
        shared_bytes = shared.max(shared_bytes);
        usage.cpu += process.cpu();
        usage.threads += process.threads;
    }
    usage.memory_bytes += shared_bytes;
    usage
}

/// The anonymous memory of a process in bytes, with each page divided among the processes that share it. `None` if the kernel
/// does not say it, or not to this user.
fn anonymous_share(disk: &dyn Disk, process: &ProcessStat) -> Option<u64> {
    let text = read_proc(disk, &format!("/proc/{}/smaps_rollup", process.pid))?;
    let value = text.lines().find_map(|line| line.strip_prefix("Pss_Anon:"))?;
    Some(value.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}

/// Anonymous and other resident memory in bytes, by /proc/PID/statm: size, resident, shared ...
fn memory(disk: &dyn Disk, process: &ProcessStat) -> (u64, u64) {
    let text = read_proc(disk, &format!("/proc/{}/statm", process.pid)).unwrap_or_default();
    let mut pages = text
        .split(' ')
        .skip(1)
        .map_while(|pages| pages.parse::<u64>().ok());
    let (resident, shared) = (pages.next().unwrap_or(0), pages.next().unwrap_or(0));
    let page_bytes = rustix::param::page_size() as u64;
    (resident.saturating_sub(shared) * page_bytes, shared * page_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_is_its_first_process_and_all_below_it() {
        let process = |pid, parent, group| ProcessStat {
            pid,
            parent,
            group,
            threads: 2,
            cpu_ticks: 100,
            ..ProcessStat::default()
        };
        // 12 has lost its parent, 13 has left the group, 20 is another container.
        let processes = [
            process(10, 1, 10),
            process(11, 10, 10),
            process(12, 1, 10),
            process(13, 11, 13),
            process(20, 1, 20),
        ];
        let children = by_parent(&processes);
        let memory = |process: &ProcessStat| (1, if process.pid == 12 { 7 } else { 5 });
        let usage = sum(&family(processes.first(), &children), memory);
        assert_eq!((usage.threads, usage.cpu), (8, Duration::from_secs(4)));
        assert_eq!(usage.memory_bytes, 4 + 7);
        assert_eq!(sum(&family(None, &children), memory), Usage::default());
    }

    #[tokio::test]
    async fn this_process_uses_something() {
        let own = i32::try_from(std::process::id()).unwrap();
        let measured = measure(&Host::system(), vec![((), own)]).await;
        let usage = measured[0].1;
        assert!(usage.memory_bytes > 100_000 && usage.threads > 0, "{usage:?}");
    }
}
