//! The rows of the database, and the invariant: acknowledged data is never deleted, and never rolled back without a person's choice.
//!
//! The database appends a row at each check. So the number of a directory's last row stands for all of its data.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::report::Broken;
use crate::world::{Life, VolumeData};

const NOT_DELETED: &str = "acknowledged data is never deleted";
const NOT_ROLLED_BACK: &str = "acknowledged data is rolled back only by a person's choice";
const NEEDS_ATTENTION: &str = "later data needs attention as soon as its node has joined";

/// A node, and the name of a volume.
pub(super) type Directory = (String, String);

/// The directory of a container, which has one volume.
pub(super) fn directory_of(life: &Life) -> Directory {
    (life.node.clone(), life.volumes[0].clone())
}

/// What the directories hold, and what the person has allowed. Nobody in the cluster sees it.
#[derive(Default)]
pub(super) struct Data {
    /// The last row of each directory that exists.
    last_rows: BTreeMap<Directory, u64>,
    /// The last row that the database has acknowledged. 0 before the first.
    acknowledged: u64,
    /// The directories to which the database has written, until the person deletes their claims.
    protected: BTreeSet<Directory>,
    /// The volumes with which the person has chosen to go on, whatever rows they lack. A choice counts once.
    pub(super) chosen: BTreeSet<String>,
    /// The usual name of the volume of a claim that the person lets start empty. That is no choice of a directory with older rows.
    pub(super) chosen_empty: Option<String>,
    /// The nodes that the restored backup lacks, each with the time by which it has joined and reported.
    pub(super) unknown_until: BTreeMap<String, Duration>,
    /// The directory that each copy or adopted directory is to replace, if the database has used it and its node is on.
    pub(super) replaces: BTreeMap<Directory, Directory>,
    /// The directories whose nodes have seen them replaced since their last row.
    replaced: BTreeSet<Directory>,
    /// A directory with acknowledged rows that nothing showed when the database started, until the cluster points it out.
    pub(super) unseen: Option<Directory>,
    /// That directory, and when the database started without it. A container of the lost cluster may still run there, without clients.
    passed_over: Option<(Directory, Duration)>,
}

impl Data {
    /// Lets each container of the database write that has run since the last check. Fails if its directory lacks a row.
    pub(super) fn write(&mut self, lives: &[Life], since: Duration, now: Duration) -> Result<(), Broken> {
        if let Some(unseen) = self
            .unseen
            .as_ref()
            .filter(|(node, _)| self.has_reported(node, now))
        {
            return Err(Broken::new(
                NEEDS_ATTENTION,
                format!("{now:?}: nothing names {unseen:?}"),
            ));
        }
        let has_run = |life: &&Life| life.member.is_some() && life.end.is_none_or(|(end, _)| end >= since);
        for life in lives.iter().filter(has_run) {
            let directory = directory_of(life);
            if self
                .passed_over
                .as_ref()
                .is_some_and(|(passed, at)| *passed == directory && life.from < *at)
            {
                continue;
            }
            let last_row = self.last_rows.get(&directory).copied().unwrap_or(0);
            // The directory of a claim that starts empty by choice has the time at the end of its name.
            let is_for_it = |start: &mut String| last_row == 0 && directory.1.starts_with(&*start);
            let starts_empty = self.chosen_empty.take_if(is_for_it).is_some();
            let is_chosen = self.chosen.remove(&directory.1) || starts_empty;
            if starts_empty {
                // The person could not know of these, so the cluster asks again. Both sides have rows by then, and either answer is a choice.
                let unseen = self
                    .protected
                    .iter()
                    .filter(|(node, _)| !self.has_reported(node, now));
                let unseen: Vec<String> = unseen.map(|(_, name)| name.clone()).collect();
                self.chosen.extend(unseen);
            }
            if last_row != self.acknowledged && !is_chosen {
                let why = format!(
                    "{now:?}: the database runs with {directory:?}, which lacks row {}: {:#?}",
                    self.acknowledged, self.last_rows
                );
                let unseen = self
                    .without_sign(&directory, now)
                    .ok_or(Broken::new(NOT_ROLLED_BACK, why))?;
                self.passed_over = Some((unseen.clone(), now));
                self.unseen = Some(unseen);
            }
            self.replaced.remove(&directory);
            self.replaced.extend(self.replaces.remove(&directory));
            self.acknowledged += 1;
            self.last_rows.insert(directory.clone(), self.acknowledged);
            self.protected.insert(directory);
        }
        Ok(())
    }

    /// The directory with the last row, if neither it nor `used` can have told the restored cluster that `used` is not the latest.
    fn without_sign(&self, used: &Directory, now: Duration) -> Option<Directory> {
        // A copy that the database has never used is no later generation.
        let mut used_ones = self.protected.iter();
        let latest = used_ones.find(|directory| self.last_rows.get(directory) == Some(&self.acknowledged))?;
        (!self.replaced.contains(used) && !self.has_reported(&latest.0, now)).then(|| latest.clone())
    }

    /// A node that the backup has counts at once, because the cluster knows that it has to wait for that node.
    fn has_reported(&self, node: &str, now: Duration) -> bool {
        self.unknown_until.get(node).is_none_or(|until| now > *until)
    }

    /// Fails if a protected directory is gone, or the last directory with the last row.
    pub(super) fn check_losses(&mut self, lost: Vec<VolumeData>, now: Duration) -> Result<(), Broken> {
        for volume in lost {
            let directory = (volume.node, volume.volume);
            let had_last_row = self.last_rows.remove(&directory) == Some(self.acknowledged);
            let has_copy = self.last_rows.values().any(|row| *row == self.acknowledged);
            if self.protected.contains(&directory) || (had_last_row && !has_copy) {
                let why = format!("{now:?}: {directory:?} is gone");
                return Err(Broken::new(NOT_DELETED, why));
            }
        }
        Ok(())
    }

    /// Gives `target` the rows of `source`. A choice of those rows also counts for the copy.
    pub(super) fn copy(&mut self, source: &Directory, target: Directory) {
        if self.chosen.contains(&source.1) {
            self.chosen.insert(target.1.clone());
        }
        if let Some(last_row) = self.last_rows.get(source).copied() {
            self.last_rows.insert(target, last_row);
        }
    }

    /// The person deletes the claim of this volume.
    pub(super) fn release(&mut self, volume: &str) {
        self.protected.retain(|(_, name)| name != volume);
    }

    /// Whether the database has ever run.
    pub(super) fn has_rows(&self) -> bool {
        self.acknowledged > 0
    }

    /// Whether the volume has rows that the person has not given up.
    pub(super) fn is_protected(&self, volume: &str) -> bool {
        self.protected.iter().any(|(_, name)| name == volume)
    }

    /// Whether the database has written its last row on this node.
    pub(super) fn has_last_row_on(&self, node: &str) -> bool {
        let mut directories = self.protected.iter().filter(|(name, _)| name == node);
        directories.any(|directory| self.last_rows.get(directory) == Some(&self.acknowledged))
    }
}
