//! The table with all figures, in Markdown: a column for each number of nodes, and the target of each line.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The lines of the table, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Figure {
    Health,
    Start,
    LeaderDeath,
    BusyDeaths,
    BusyHangs,
    NodeDeaths,
    Idle,
    FullLoad,
    HalfLoad,
    TimePerPod,
    SinglePods,
    Million,
    CronJobs,
    CronJobsAndDeaths,
    NetworkChanges,
}

impl Figure {
    /// What is measured, and the target with the number of nodes to which it applies.
    fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::Health => (
                "Healthy nodes called NotReady; sessions lost without a cause",
                "0; 0",
            ),
            Self::Start => ("Agents started, until all nodes are Ready", "15 s (5000 nodes)"),
            Self::LeaderDeath => (
                "Leader killed, until all agents have a session again",
                "5 s (5000 nodes)",
            ),
            Self::BusyDeaths => (
                "The same under full load: the leader; another server",
                "no lease expires",
            ),
            Self::BusyHangs => (
                "The same if they hang instead: the leader; another server",
                "no lease expires",
            ),
            Self::NodeDeaths => (
                "A tenth of the nodes killed, until all pods run elsewhere: ReplicaSet; Job",
                "4 s; 11 s (1000 nodes)",
            ),
            Self::Idle => ("Idle leader", "0.25 cores, 150 MB (5000 nodes)"),
            Self::FullLoad => ("Large Jobs, as fast as possible", "3000 pods/s (1000 nodes)"),
            Self::HalfLoad => ("Large Jobs, half as fast", ""),
            Self::TimePerPod => (
                "The leader's CPU time for each of these pods",
                "0.25 ms, and 25 % more with 5000 nodes than with 100",
            ),
            Self::SinglePods => ("Jobs of one pod, submitted until bound", "1500/s, p99 below 1 s"),
            Self::Million => (
                "200 pods for each node, submitted until finished; memory of the leader",
                "10 min, bounded (5000 nodes)",
            ),
            Self::CronJobs => (
                "CronJobs due in the same second, until all Jobs exist",
                "10000 in 1 s, none missed or doubled",
            ),
            Self::CronJobsAndDeaths => (
                "CronJobs with `@every 5s` while the leader is killed 100 times",
                "none missed or doubled",
            ),
            Self::NetworkChanges => (
                "CPU time of all servers for a change of a Service; of a pod under a NetworkPolicy",
                "grows no faster than the number of nodes",
            ),
        }
    }
}

/// Figures with their text.
pub(super) type Figures = BTreeMap<Figure, String>;

/// The figures for each number of nodes.
#[derive(Default)]
pub(super) struct Table(pub(super) Vec<(usize, Figures)>);

impl fmt::Display for Table {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = &self.0;
        let sizes: Vec<String> = columns
            .iter()
            .map(|(nodes, _)| format!("{nodes} nodes"))
            .collect();
        writeln!(formatter, "| What | {} | Target |", sizes.join(" | "))?;
        writeln!(formatter, "|---|{}---|", "---|".repeat(columns.len()))?;
        let measured: BTreeSet<Figure> = columns
            .iter()
            .flat_map(|(_, figures)| figures.keys().copied())
            .collect();
        for figure in measured {
            let (what, target) = figure.describe();
            let cells = columns.iter().map(|(_, figures)| figures.get(&figure));
            let cells: Vec<&str> = cells.map(|cell| cell.map_or("", String::as_str)).collect();
            writeln!(formatter, "| {what} | {} | {target} |", cells.join(" | "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_that_one_size_lacks_leaves_a_gap() {
        let figures = |figures: &[(Figure, &str)]| -> Figures {
            let figures = figures.iter();
            figures
                .map(|(figure, text)| (*figure, (*text).to_owned()))
                .collect()
        };
        let table = Table(vec![
            (
                100,
                figures(&[(Figure::FullLoad, "9/s"), (Figure::Health, "0; 0")]),
            ),
            (200, figures(&[(Figure::Health, "1; 2")])),
        ]);
        let text = table.to_string();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0], "| What | 100 nodes | 200 nodes | Target |");
        assert_eq!(lines[1], "|---|---|---|---|");
        assert!(lines[2].ends_with(" | 0; 0 | 1; 2 | 0; 0 |"), "{text}");
        assert!(lines[3].contains(" | 9/s |  | "), "{text}");
        assert_eq!(lines.len(), 4);
    }
}
