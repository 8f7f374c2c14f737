//! Finds and kills process groups and sessions that were recorded earlier, perhaps by another process. Owns the rule
//! that decides whether a process in /proc is still the recorded one.

use std::collections::BTreeMap;
use std::time::Duration;

use bosun_host::{Disk, WallTime};
use bosun_proto::Backoff;
use rustix::process::{Pid, Signal, kill_process_group};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::proc::{ProcessStat, all_processes};

/// A process that a container was started as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProcessMark {
    /// Process id, and process group id.
    pub pid: i32,
    /// Start time in clock ticks since boot (proc(5), /proc/PID/stat field 22); with the pid it names one process.
    pub start_ticks: u64,
    /// Start time by the calendar.
    pub started_at: WallTime,
}

/// A session of processes (setsid(2)), by the process that leads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SessionMark {
    /// Process id of the leader, and session id.
    pub pid: i32,
    /// The leader's start time in clock ticks since boot.
    pub ticks: u64,
}

/// How long killed processes may take to exit.
const LEFTOVER_END_MAX: Duration = Duration::from_secs(5);

/// Kills what is left of process groups and sessions, and waits until it is gone.
pub(crate) async fn kill_leftovers(
    disk: &dyn Disk,
    marks: &BTreeMap<i32, ProcessMark>,
    sessions: &[SessionMark],
) {
    if marks.is_empty() && sessions.is_empty() {
        return;
    }
    let deadline = Instant::now() + LEFTOVER_END_MAX;
    let mut pauses = Backoff::new(Duration::from_millis(1), Duration::from_millis(100));
    loop {
        let processes = all_processes(disk);
        let mut groups = leftover_groups(&processes, marks);
        groups.extend(
            sessions
                .iter()
                .flat_map(|session| groups_of_session(&processes, *session)),
        );
        groups.sort_unstable();
        groups.dedup();
        if groups.is_empty() {
            return;
        }
        if Instant::now() >= deadline {
            tracing::error!(?groups, "leftover process groups do not exit");
            return;
        }
        for group in groups {
            if let Some(pid) = Pid::from_raw(group) {
                let killed = kill_process_group(pid, Signal::KILL);
                tracing::info!(group, ?killed, "killed a leftover process group");
            }
        }
        sleep(pauses.next()).await;
    }
}

/// The process groups that belong to `marks`, also by the session that a container with a terminal leads. A leader
/// only counts with the recorded start time: its PID may have been reused. If the leader is gone, the number of the
/// group cannot have been reused as long as a member is left, and members are younger than the leader was.
fn leftover_groups(processes: &[ProcessStat], marks: &BTreeMap<i32, ProcessMark>) -> Vec<i32> {
    let leaders: BTreeMap<i32, u64> = processes
        .iter()
        .map(|process| (process.pid, process.start_ticks))
        .collect();
    let numbered_since = numbered_since(processes);
    let led_by_ours = |process: &ProcessStat, number: i32| {
        let mark = marks
            .get(&number)
            .filter(|mark| mark.start_ticks >= numbered_since);
        mark.is_some_and(|mark| {
            let is_leader = |start: &u64| *start == mark.start_ticks;
            leaders.get(&number).is_none_or(is_leader) && process.start_ticks >= mark.start_ticks
        })
    };
    processes
        .iter()
        .filter(|process| process.state != 'Z')
        .filter(|process| led_by_ours(process, process.group) || led_by_ours(process, process.session))
        .map(|process| process.group)
        .collect()
}

/// The process groups of a session, including those of containers that were never recorded. As with groups, the
/// number of a session is not reused as long as a member is left.
pub(crate) fn groups_of_session(processes: &[ProcessStat], session: SessionMark) -> Vec<i32> {
    let foreign = |process: &ProcessStat| process.pid == session.pid && process.start_ticks != session.ticks;
    if session.ticks < numbered_since(processes) || processes.iter().any(foreign) {
        return Vec::new();
    }
    processes
        .iter()
        .filter(|process| process.state != 'Z' && process.session == session.pid)
        .filter(|process| process.start_ticks >= session.ticks)
        .map(|process| process.group)
        .collect()
}

/// When PID 1 started, in clock ticks since boot. An older mark is from another PID namespace, as after a restart of the container
/// in which the node runs. Its number says nothing about these processes.
fn numbered_since(processes: &[ProcessStat]) -> u64 {
    let first = processes.iter().find(|process| process.pid == 1);
    first.map_or(0, |process| process.start_ticks)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(pid: i32, group: i32, start_ticks: u64) -> ProcessStat {
        ProcessStat {
            pid,
            state: 'S',
            parent: 1,
            group,
            session: group,
            start_ticks,
            ..ProcessStat::default()
        }
    }

    #[test]
    fn a_session_is_found_unless_its_number_was_reused() {
        let session = SessionMark { pid: 40, ticks: 90 };
        let member = ProcessStat {
            session: 40,
            ..process(51, 50, 101)
        };
        assert_eq!(groups_of_session(&[member, process(60, 60, 100)], session), [50]);
        let leader = |start_ticks| ProcessStat {
            session: 40,
            ..process(40, 40, start_ticks)
        };
        assert_eq!(groups_of_session(&[leader(90), member], session), [40, 50]);
        assert!(groups_of_session(&[leader(500), member], session).is_empty());
        assert!(groups_of_session(&[process(1, 1, 91), member], session).is_empty());
        let zombie = ProcessStat { state: 'Z', ..member };
        assert!(groups_of_session(&[zombie], session).is_empty());
    }

    #[test]
    fn only_groups_whose_leader_is_the_recorded_process_are_ours() {
        let mark = ProcessMark {
            pid: 50,
            start_ticks: 100,
            started_at: WallTime::UNIX_EPOCH,
        };
        let marks = BTreeMap::from([(50, mark)]);
        let check = |processes: &[ProcessStat]| leftover_groups(processes, &marks);
        assert_eq!(check(&[process(50, 50, 100), process(51, 50, 101)]), [50, 50]);
        // The leader is gone, a child is left.
        assert_eq!(check(&[process(51, 50, 101)]), [50]);
        // The PID namespace is younger than the mark.
        assert!(check(&[process(1, 1, 101), process(51, 50, 102)]).is_empty());
        // The pid belongs to a stranger now, who may have children.
        assert!(check(&[process(50, 50, 900), process(51, 50, 901)]).is_empty());
        assert!(check(&[process(50, 7, 900), process(60, 60, 100)]).is_empty());
        let zombie = ProcessStat {
            state: 'Z',
            ..process(50, 50, 100)
        };
        assert!(check(&[zombie]).is_empty());
    }
}
