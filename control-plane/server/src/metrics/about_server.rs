//! What a server tells about itself and, as the leader, about the others.

use std::path::PathBuf;

use bosun_core::metrics::{MetricType, MetricsPieces, MetricsText};
use bosun_core::state::Snapshot;
use bosun_host::Host;
use bosun_proto::Kind;
use bosun_raft::ClockVerdict;

use super::process;
use crate::nodes::Sessions;
use crate::replica::Replica;
use crate::traces::Traces;

/// Where the metrics come from.
pub(crate) struct AboutServer {
    /// The name of the server.
    pub(crate) name: String,
    /// The version of the program.
    pub(crate) version: String,
    pub(crate) data_directory: PathBuf,
    pub(crate) replica: Replica,
    pub(crate) sessions: Sessions,
    pub(crate) traces: Option<Traces>,
    pub(crate) host: Host,
}

impl AboutServer {
    /// The metrics with these names, or all if there are none. Reads files, so it is for a worker.
    pub(super) fn metrics(&self, names: Vec<String>) -> MetricsPieces {
        let mut text = MetricsText::new(names);
        let snapshot = self.replica.snapshot();
        let leads = self.replica.leadership().borrow().leader;
        self.write_about_server(&mut text);
        self.write_about_disk(&mut text);
        self.write_about_times(&mut text);
        process::write(&*self.host.disk, &mut text);
        if leads {
            self.write_about_members(&mut text);
            write_counts(&snapshot, &mut text);
        }
        let mut pieces = MetricsPieces::new(text);
        if leads {
            let nodes = self.sessions.heard_nodes(self.host.clock.instant());
            pieces.add_cluster(&snapshot, nodes);
        }
        pieces
    }

    fn write_about_server(&self, text: &mut MetricsText) {
        let leadership = self.replica.leadership().borrow().clone();
        let status = self.replica.raft().status();
        let help = "The name and the version of the server.";
        if let Some(mut samples) = text.metric("bosun_server_info", MetricType::Gauge, help) {
            samples.add(&[("server", &self.name), ("version", &self.version)], 1);
        }
        text.gauge(
            "bosun_server_has_leader",
            "Whether the server hears from a leader, or leads.",
            i32::from(self.replica.raft().is_led()),
        );
        text.gauge(
            "bosun_server_is_leader",
            "Whether the server leads.",
            i32::from(leadership.leader),
        );
        text.gauge(
            "bosun_raft_term",
            "The number of elections so far, as the server knows them.",
            leadership.term,
        );
        text.gauge(
            "bosun_raft_applied_index",
            "The latest entry that is part of the state of the server.",
            status.applied_index.unwrap_or(0),
        );
        text.gauge(
            "bosun_raft_log_bytes",
            "The size of the entries in the log.",
            status.log_bytes,
        );
        self.replica.commits().write(
            text,
            "bosun_raft_commit_duration_seconds",
            "Time until a majority has an entry on disk and this server has applied it.",
        );
        text.gauge(
            "bosun_commands_waiting",
            "Changes that wait for an entry of the log.",
            self.replica.commands_waiting(),
        );
        let help =
            "How often the changes of a controller for one object were rejected for ten seconds in a row.";
        if let Some(mut samples) = text.metric("bosun_stuck_plans_total", MetricType::Counter, help) {
            samples.add(
                &[],
                self.replica
                    .stuck_plans
                    .load(std::sync::atomic::Ordering::Relaxed),
            );
        }
        let help =
            "How often this server, as the leader, has restarted or extended the timeouts of all nodes.";
        if let Some(mut samples) = text.metric("bosun_grace_periods_total", MetricType::Counter, help) {
            samples.add(&[], self.sessions.grace_periods());
        }
        if let Some(traces) = &self.traces {
            traces.write_metrics(text);
        }
    }

    fn write_about_times(&self, text: &mut MetricsText) {
        let raft = self.replica.raft();
        text.gauge(
            "bosun_disk_fsync_seconds",
            "How long an fsync of the log takes at present.",
            raft.sync_time().as_secs_f64(),
        );
        let disagrees = matches!(
            raft.clocks().now().1,
            ClockVerdict::Wrong { .. } | ClockVerdict::Disputed
        );
        text.gauge(
            "bosun_server_clock_disagrees",
            "Whether the clock of the server disagrees with those of the others.",
            i32::from(disagrees),
        );
    }

    fn write_about_disk(&self, text: &mut MetricsText) {
        let Ok(space) = self.host.disk.space(&self.data_directory) else {
            return;
        };
        text.gauge(
            "bosun_disk_size_bytes",
            "The size of the disk with the data directory.",
            space.total,
        );
        text.gauge(
            "bosun_disk_free_bytes",
            "What the server may still use of that disk.",
            space.free,
        );
    }

    /// How the other servers are, as the leader knows it. Two can have the same name while one takes the place of the other.
    fn write_about_members(&self, text: &mut MetricsText) {
        let members = self.replica.raft().members();
        let help = "Time since a server has last answered the leader.";
        if let Some(mut samples) = text.metric("bosun_server_heartbeat_age_seconds", MetricType::Gauge, help)
        {
            for member in &members.servers {
                if let Some(silence) = member.heard {
                    let number = member.server_id.to_string();
                    let labels = [("server", &*member.server.name), ("number", &*number)];
                    samples.add(&labels, silence.as_secs_f64());
                }
            }
        }
        let help = "Whether the state of a server differs from that of the leader.";
        if let Some(mut samples) = text.metric("bosun_server_differs", MetricType::Gauge, help) {
            for member in &members.servers {
                let number = member.server_id.to_string();
                let labels = [("server", &*member.server.name), ("number", &*number)];
                samples.add(
                    &labels,
                    i32::from(self.replica.comparison().differs(member.server_id)),
                );
            }
        }
        let help = "Entries of the log that a server does not have yet.";
        if let Some(mut samples) = text.metric("bosun_server_entries_behind", MetricType::Gauge, help) {
            for member in &members.servers {
                if let Some(index) = member.matched_index {
                    let number = member.server_id.to_string();
                    let labels = [("server", &*member.server.name), ("number", &*number)];
                    samples.add(&labels, members.last_index.saturating_sub(index));
                }
            }
        }
    }
}

fn write_counts(snapshot: &Snapshot, text: &mut MetricsText) {
    if let Some(mut samples) = text.metric("bosun_objects", MetricType::Gauge, "Stored objects.") {
        for kind in Kind::STORED {
            samples.add(&[("kind", kind.info().kind)], snapshot.count(*kind));
        }
    }
    text.gauge(
        "bosun_pods_without_node",
        "Pods that wait for a node.",
        snapshot.unassigned_pods().count(),
    );
}
