//! Takes backups of the cluster at any moment, goes back to one of them, and watches the nodes that this one lacks.

use std::cell::RefCell;
use std::convert::Infallible;
use std::time::Duration;

use bosun_client::Query;
use bosun_core::volumes::unclaimed;
use bosun_proto::Kind;
use bosun_proto::core_v1::PersistentVolume;
use tokio::time::sleep;

use super::DURATION_MAX;
use super::person::{Person, REPORT_TIME};
use crate::rare_paths::RollbackPath;
use crate::workload::{LOOK, back_up, restore_from};
use crate::world::elapsed;

#[derive(Clone)]
pub(super) struct Backup {
    /// When it was complete.
    time: Duration,
    /// After how many restores it was taken.
    line: usize,
    /// The nodes that had not joined when it began.
    unknown_nodes: Vec<String>,
    file: Vec<u8>,
}

impl Person<'_> {
    pub(super) async fn back_up(&self, line: usize, backups: &RefCell<Vec<Backup>>) {
        let query = &Query::new(Kind::Node, "");
        let nodes = self
            .operator
            .until_done(|client| async move { client.list(query).await })
            .await;
        let mut unknown_nodes = self.operator.shape().node_names();
        unknown_nodes.retain(|name| nodes.items.iter().all(|node| node.metadata().name != *name));
        let file = back_up(self.operator).await;
        backups.borrow_mut().push(Backup {
            time: elapsed(),
            line,
            unknown_nodes,
            file,
        });
    }

    pub(super) async fn keep_backing_up(&self, line: usize, backups: &RefCell<Vec<Backup>>) -> Infallible {
        loop {
            sleep(self.dice.milliseconds(50..=900)).await;
            self.back_up(line, backups).await;
        }
    }

    /// Goes back to any backup, of this line of history or of an earlier one. The first ones lack the most, so they come more often.
    pub(super) async fn restore_cluster(&self, line: usize, backups: &RefCell<Vec<Backup>>) {
        let count = backups.borrow().len();
        let index = self
            .dice
            .index(if self.dice.one_in(3) { count.min(4) } else { count });
        let backup = backups.borrow()[index].clone();
        if index == 0 {
            self.scenario.reach(RollbackPath::UnknownClaim);
        }
        if backup.line < line {
            self.scenario.reach(RollbackPath::OtherLine);
        }
        if self
            .dice
            .one_in(if backup.unknown_nodes.is_empty() { 3 } else { 2 })
        {
            // The node with the last rows matters most.
            let mut nodes = self.operator.shape().node_names();
            let is_last = |node: &&String| self.scenario.lock().data.has_last_row_on(node);
            let last = nodes.iter().find(is_last).cloned();
            nodes.extend(last.iter().chain(&last).cloned());
            self.cut_power(&self.dice.one_of(&nodes), self.dice.milliseconds(6_000..=12_000));
            self.scenario.reach(RollbackPath::DeadAtRestore);
        }
        self.scenario.note(&format!(
            "restores the backup of {:.1?}, which lacks {:?}",
            backup.time, backup.unknown_nodes
        ));
        let unknown = backup.unknown_nodes.into_iter().map(|node| (node, DURATION_MAX));
        self.scenario.lock().data.unknown_until = unknown.collect();
        restore_from(self.operator, backup.file).await;
        self.scenario.note("the restored cluster answers");
    }

    /// Notes when each unknown node has joined, and when the cluster points out the rows that the database has started without. Both
    /// directories have acknowledged rows by then, so the adoption of the unseen one counts as a choice.
    pub(super) async fn watch_unknown_nodes(&self) -> Infallible {
        loop {
            sleep(LOOK).await;
            let view = self.view().await;
            for node in view.ready_nodes() {
                if let Some(until) = self.scenario.lock().data.unknown_until.get_mut(&node) {
                    *until = (*until).min(elapsed() + REPORT_TIME);
                }
            }
            let Some((node, name)) = self.scenario.lock().data.unseen.clone() else {
                continue;
            };
            let volume = self.client.get_as::<PersistentVolume>("", &name).await;
            if view
                .newer()
                .is_some_and(|newer| newer.node == node && newer.directory == name)
                || volume.is_ok_and(|volume| unclaimed::is_found(&volume))
            {
                self.scenario.note(&format!("learns of {name} on {node}"));
                self.scenario.reach(RollbackPath::TurnedUp);
                self.scenario.lock().data.unseen = None;
                self.choose(&name);
            }
        }
    }
}
