//! What a run leaves for the invariants to judge: what clients were told, what watchers saw, what was there at the end,
//! what really ran.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bosun_proto::core_v1::{PersistentVolume, Pod};
use bosun_proto::{Key, Kind, Object, Resource};
use bosun_tests::linearizability::History;
use parking_lot::{Mutex, MutexGuard};

use crate::faults::{Planned, Silence};
use crate::shape::Shape;
use crate::world::{Life, VolumeData};

/// A change as one server told it to a watcher.
#[derive(Clone, Debug)]
pub(crate) struct Seen {
    pub(crate) server: String,
    pub(crate) version: u64,
    /// When the watcher was told.
    pub(crate) at: Duration,
    pub(crate) object: Object,
}

/// All objects of a kind as one server lists them.
#[derive(Clone, Debug)]
pub(crate) struct Listed {
    pub(crate) server: String,
    pub(crate) kind: Kind,
    pub(crate) version: String,
    pub(crate) objects: Vec<Object>,
}

/// What happened to the guest: a person who is let in for a while.
#[derive(Clone, Debug, Default)]
pub(crate) struct Guest {
    /// The operator has begun to let them in.
    pub(crate) is_invited: bool,
    /// When the operator was told that they are deleted.
    pub(crate) deleted: Option<Duration>,
    /// When they last sent a request that was carried out.
    pub(crate) last_served: Option<Duration>,
    /// A request was carried out although they had no key.
    pub(crate) was_served_uninvited: bool,
}

/// A Job that a client submitted.
#[derive(Clone, Debug)]
pub(crate) struct Submitted {
    pub(crate) completions: i32,
    pub(crate) parallelism: i32,
    pub(crate) indexed: bool,
}

/// A write of a large object.
#[derive(Clone, Debug)]
pub(crate) struct LargeWrite {
    pub(crate) bytes: u64,
    pub(crate) sent: Duration,
    /// When the servers acknowledged the small write that followed it.
    pub(crate) passed: Duration,
}

#[derive(Default)]
pub(crate) struct Notes {
    /// Clients that have not finished what they began, the operator among them.
    pub(crate) at_work: usize,
    /// Objects whose creation was acknowledged and that nobody deletes.
    pub(crate) created: BTreeSet<Key>,
    /// The requests that were told to have made a mark.
    pub(crate) marks: BTreeSet<String>,
    /// From when to when each request took that was answered: a leader was at work in between.
    pub(crate) answered: Vec<(Duration, Duration)>,
    /// Until then the wall clocks of all servers were right.
    pub(crate) in_time_until: Duration,
    /// If the servers are only slow: when the operator asked for the leader, and whether one answered.
    pub(crate) looks_for_leader: Option<Vec<(Duration, bool)>>,
    /// Nothing went wrong but that servers were away.
    pub(crate) is_only_outage: bool,
    /// The clients whom the operator has let in.
    pub(crate) let_in: BTreeSet<String>,
    pub(crate) guest: Guest,
    /// Files of servers in which a word of a client was found, after the run.
    pub(crate) plain_files: Vec<String>,
    /// The servers that have joined again although their disks were not damaged.
    pub(crate) intact_logs_given_up: Vec<String>,
    pub(crate) jobs: BTreeMap<String, Submitted>,
    pub(crate) seen: Vec<Seen>,
    /// At the end, once everything had converged.
    pub(crate) listed: Vec<Listed>,
    /// What each server says at the end about the due times of the frequent CronJob.
    pub(crate) due_times: BTreeMap<String, Vec<bosun_proto::records_v1::JobRecord>>,
    /// The names of the Jobs that pay.
    pub(crate) payments: Vec<String>,
    /// Their records at the end, from each server.
    pub(crate) payment_records: Vec<Vec<bosun_proto::records_v1::JobRecord>>,
    /// What the observer still waits for; empty once everything has converged.
    pub(crate) missing: Option<String>,
    pub(crate) lives: Vec<Life>,
    /// The uids of the claims that the operator has deleted, and when they were first asked to go.
    pub(crate) deleted_claims: BTreeMap<String, Duration>,
    /// What containers have written into volumes.
    pub(crate) volume_data: Vec<VolumeData>,
    /// The first write of an earlier node that has reached the export after its next writer had started.
    pub(crate) late_write: Option<String>,
    /// The faults that have happened.
    pub(crate) faults: Vec<Planned>,
    /// How often the operator has tainted a node.
    pub(crate) taints: usize,
    pub(crate) silences: Vec<Silence>,
    pub(crate) large_writes: Vec<LargeWrite>,
    /// The unfinished pods of the teams, if some still waited when nothing moved any more.
    pub(crate) standstill: Vec<Arc<Pod>>,
    /// For each step of the drawn pipeline, the steps that it names.
    pub(crate) steps: BTreeMap<String, Vec<String>>,
    /// When the run of the drawn pipeline had ended, and its retry was about to be asked for.
    pub(crate) retried: Option<Duration>,
    /// When a server answered that a key has just started the Job of this name.
    pub(crate) started_by_key: Vec<(Duration, String)>,
    /// When the servers lost their disks, before the restore.
    pub(crate) restored: Option<Duration>,
    /// The uids of the objects that the validating webhook has allowed.
    pub(crate) approved: BTreeSet<String>,
    /// The uids of the objects that have gone with their namespace, under a webhook for deletions.
    pub(crate) emptied: BTreeSet<String>,
    /// The last acknowledged count of the custom object that counts.
    pub(crate) counted: Option<u64>,
    /// A custom object that was still there after its definition had been deleted and created again.
    pub(crate) outlived_definition: Option<Key>,
    /// The servers kept writing after everything had converged.
    pub(crate) is_restless: bool,
    /// When all was over.
    pub(crate) end: Duration,
}

/// Shared by the clients and the observer of a run.
pub(crate) struct Evidence {
    pub(crate) seed: u64,
    pub(crate) shape: Shape,
    /// What clients did to registers.
    pub(crate) history: History,
    notes: Mutex<Notes>,
}

impl Evidence {
    pub(crate) fn new(seed: u64, shape: Shape) -> Self {
        Self {
            seed,
            shape,
            history: History::default(),
            notes: Mutex::default(),
        }
    }

    pub(crate) fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock()
    }
}

impl Notes {
    /// The objects of a kind at the end, as the first server has them; all servers have the same.
    pub(crate) fn at_the_end(&self, kind: Kind) -> impl Iterator<Item = &Object> {
        let listed = self.listed.iter().find(|listed| listed.kind == kind);
        listed.into_iter().flat_map(|listed| &listed.objects)
    }

    /// All versions of all PersistentVolumes that watchers saw.
    pub(crate) fn seen_volumes(&self) -> impl Iterator<Item = &Arc<PersistentVolume>> {
        let objects = self.seen.iter().map(|seen| &seen.object);
        objects.filter_map(PersistentVolume::from_object)
    }
}
