//! The one list of changes that the objects of an upgraded or restored cluster need.
//!
//! A server cannot rewrite its state as it starts, because the replicas would differ. So the leader proposes the migrations as ordinary
//! commands, in order, and records the number of each one that is complete. A new leader goes on from that number.

mod isolation;
mod repairs;

use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Key, Kind, Object, Time};

use crate::kinds::namespace::MIGRATION_ANNOTATION;
use crate::plan::Plan;
use crate::state::{Snapshot, Write};

/// The most objects in one transaction. A change of any of them fails it, and running workloads change often.
const OBJECTS_MAX: usize = 16;

struct Migration {
    /// It waits until every server reads this entry format, because an older leader may store more objects that need it.
    format: u32,
    /// Adds the next writes. The migration is complete when it adds none.
    decide: fn(&Snapshot, Time, &mut Plan),
}

/// The number of a migration is its place here, from 1. Clusters store that number, so add new ones at the end, and remove none.
const MIGRATIONS: [Migration; 7] = [
    Migration {
        format: 9,
        decide: repairs::release_from_unknown_owners,
    },
    Migration {
        format: 9,
        decide: repairs::end_lost_containers,
    },
    Migration {
        format: 9,
        decide: repairs::retain_promised_volumes,
    },
    Migration {
        format: 9,
        decide: repairs::replace_backup_scripts,
    },
    Migration {
        format: 10,
        decide: isolation::label_privileged_namespaces,
    },
    Migration {
        format: 10,
        decide: isolation::keep_isolation_gaps,
    },
    Migration {
        format: 10,
        decide: repairs::give_volumes_uids,
    },
];

/// The first command for a state whose last entry is older than the minimum format. No other command may come before it, because
/// the state would then look like one of 0.6.0.
pub fn begin(snapshot: &Snapshot) -> Vec<Write> {
    Vec::from_iter(settings(snapshot).map(|settings| Write::replace(settings, with_number(settings, 0))))
}

/// The next transaction. `None` when all migrations are complete that need no newer entry format than `format`.
pub fn next(snapshot: &Snapshot, format: u32, now: Time) -> Option<Plan> {
    let settings = settings(snapshot)?;
    let completed = snapshot.migration()?;
    let migration = MIGRATIONS.get(completed).filter(|next| next.format <= format)?;
    let mut plan = Plan::default();
    (migration.decide)(snapshot, now, &mut plan);
    if plan.writes.is_empty() {
        plan.writes
            .push(Write::replace(settings, with_number(settings, completed + 1)));
    }
    Some(plan)
}

/// Records in the settings' namespace of a new cluster that it needs no migration up to the entry format in which it begins.
pub fn skip_up_to(format: u32, settings: &mut Object) {
    let needless = MIGRATIONS
        .iter()
        .take_while(|migration| migration.format <= format);
    *settings = with_number(settings, needless.count());
}

/// Only a new cluster lacks this namespace.
fn settings(snapshot: &Snapshot) -> Option<&Object> {
    snapshot.get(&Key::new(Kind::Namespace, "", SETTINGS_NAMESPACE))
}

/// The number is an annotation, because servers of 0.6.0 would drop a new field.
fn with_number(settings: &Object, number: usize) -> Object {
    annotated(settings, MIGRATION_ANNOTATION, &number.to_string())
}

fn annotated(object: &Object, name: &str, value: &str) -> Object {
    let mut changed = object.clone();
    changed
        .metadata_mut()
        .annotations
        .insert(name.into(), value.into());
    changed
}
