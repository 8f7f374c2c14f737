//! Combines list and watch into an endless stream: first the current objects, then their changes. When a watch cannot
//! resume, it lists again and returns the differences.

use crate::client::Client;
use crate::error::ApiError;
use crate::list::{List, Query};
use crate::watch::{Change, ChangeKind, Watch};
use bosun_proto::{Key, Object};
use std::collections::{BTreeMap, VecDeque};

/// A step of the stream.
#[derive(Clone, Debug)]
pub enum Step {
    /// An object was created, changed or deleted.
    Change(Change),
    /// All objects that existed at the beginning have been returned. Happens once.
    CaughtUp,
}

/// The current objects and then the changes of a query.
#[derive(Debug)]
pub struct Follow {
    client: Client,
    query: Query,
    known: BTreeMap<Key, Object>,
    waiting: VecDeque<Step>,
    watch: Option<Watch>,
    caught_up: bool,
}

impl Follow {
    pub(crate) fn new(client: Client, query: Query) -> Self {
        Self {
            client,
            query,
            known: BTreeMap::new(),
            waiting: VecDeque::new(),
            watch: None,
            caught_up: false,
        }
    }

    /// The latest objects, ordered by key.
    pub fn known(&self) -> &BTreeMap<Key, Object> {
        &self.known
    }

    /// Waits for the next step. Dropping the future loses nothing.
    ///
    /// # Errors
    /// When the servers do not answer within the client's retry timeout, or refuse the query.
    pub async fn next(&mut self) -> Result<Step, ApiError> {
        loop {
            if let Some(step) = self.waiting.pop_front() {
                return Ok(step);
            }
            let Some(watch) = &mut self.watch else {
                let list = self.client.list(&self.query).await?;
                self.watch = Some(self.client.watch(self.query.clone(), &list.resource_version));
                self.waiting
                    .extend(differences(&mut self.known, list).into_iter().map(Step::Change));
                if !std::mem::replace(&mut self.caught_up, true) {
                    self.waiting.push_back(Step::CaughtUp);
                }
                continue;
            };
            match watch.next().await {
                Ok(change) if is_known(&self.known, &change) => {}
                Ok(change) => {
                    match change.kind {
                        ChangeKind::Added | ChangeKind::Modified => {
                            self.known.insert(change.object.key(), change.object.clone());
                        }
                        ChangeKind::Deleted => {
                            self.known.remove(&change.object.key());
                        }
                    }
                    return Ok(Step::Change(change));
                }
                Err(ApiError::TooOld { .. }) => self.watch = None,
                Err(error) => return Err(error),
            }
        }
    }
}

/// Later pages of a list are newer than its version, so the watch from there repeats changes that they have.
fn is_known(known: &BTreeMap<Key, Object>, change: &Change) -> bool {
    let version = |object: &Object| object.metadata().resource_version.parse::<u64>().ok();
    let versions = known
        .get(&change.object.key())
        .and_then(version)
        .zip(version(&change.object));
    versions.is_some_and(|(known, changed)| {
        changed < known || (changed == known && change.kind != ChangeKind::Deleted)
    })
}

/// The changes between the known objects and a list, ordered by key, deletions first.
fn differences(known: &mut BTreeMap<Key, Object>, list: List) -> Vec<Change> {
    let listed: BTreeMap<Key, Object> = list
        .items
        .into_iter()
        .map(|object| (object.key(), object))
        .collect();
    let identity = |object: &Object| object.metadata().uid.clone();
    let version = |object: &Object| object.metadata().resource_version.clone();
    let mut changes = Vec::new();
    for (key, object) in &*known {
        let still = listed
            .get(key)
            .is_some_and(|now| identity(now) == identity(object));
        if !still {
            changes.push(Change {
                kind: ChangeKind::Deleted,
                object: object.clone(),
            });
        }
    }
    for (key, object) in &listed {
        let kind = match known.get(key) {
            Some(before) if identity(before) != identity(object) => ChangeKind::Added,
            Some(before) if version(before) == version(object) => continue,
            Some(_) => ChangeKind::Modified,
            None => ChangeKind::Added,
        };
        changes.push(Change {
            kind,
            object: object.clone(),
        });
    }
    *known = listed;
    changes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripted_server;

    fn pod(name: &str, uid: &str, version: &str) -> Object {
        let mut pod = scripted_server::pod(name, version);
        pod.metadata_mut().uid = uid.to_owned();
        pod
    }

    #[test]
    fn a_change_that_a_later_page_had_is_not_told_again() {
        let listed = pod("a", "1", "7");
        let known = BTreeMap::from([(listed.key(), listed)]);
        for (kind, version, expected) in [
            (ChangeKind::Deleted, "5", true),
            (ChangeKind::Added, "6", true),
            (ChangeKind::Modified, "7", true),
            (ChangeKind::Modified, "10", false),
        ] {
            let object = pod("a", "1", version);
            assert_eq!(is_known(&known, &Change { kind, object }), expected, "{version}");
        }
    }

    #[test]
    fn a_new_list_is_told_as_changes() {
        let mut known = BTreeMap::new();
        let mut tell = |items: Vec<Object>| {
            let list = List {
                items,
                resource_version: "9".into(),
            };
            let told = differences(&mut known, list);
            let told = told.iter().map(|change| {
                let meta = change.object.metadata();
                format!("{:?} {} {}", change.kind, meta.name, meta.uid)
            });
            told.collect::<Vec<_>>().join(", ")
        };
        assert_eq!(
            tell(vec![pod("a", "1", "1"), pod("b", "2", "2")]),
            "Added a 1, Added b 2"
        );
        assert_eq!(tell(vec![pod("a", "1", "1"), pod("b", "2", "3")]), "Modified b 2");
        assert_eq!(
            tell(vec![pod("b", "4", "5"), pod("c", "3", "4")]),
            "Deleted a 1, Deleted b 2, Added b 4, Added c 3"
        );
        assert_eq!(tell(Vec::new()), "Deleted b 4, Deleted c 3");
    }
}
