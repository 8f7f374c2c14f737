//! The operations on objects: decide on a snapshot, propose the result, and decide again if the state has changed
//! meanwhile. Whether the requester may do it was decided before, except for what only the result shows.

use bosun_core::admission::{self, Admitted, DeleteRequest, Patch, ServerSideApply};
use bosun_core::managed_fields::{FieldManager, STATUS};
use bosun_core::refusal::Refusal;
use bosun_core::stamp::Stamp;
use bosun_core::state::{
    Change, CompletedRequest, NO_REQUEST, Outcome, Reason, RequestId, Snapshot, USED_KEYS_FORMAT, Write,
};
use bosun_proto::{Key, Object, Time};

use super::operations::Operations;
use crate::refusals::{refusal_of_proposal, refusal_of_read};
use crate::replica::Freshness;

/// How often a request is decided again because the state has changed. Each time, another request has succeeded.
const DECISIONS_MAX: usize = 32;

/// The options of a write.
#[derive(Clone, Debug, Default)]
pub(crate) struct WriteOptions {
    /// Check everything, but store nothing.
    pub(crate) dry_run: bool,
    /// Who sets the fields. Without a manager, `managedFields` does not change.
    pub(crate) manager: Option<FieldManager>,
}

impl WriteOptions {
    /// Options without a manager.
    pub(crate) fn dry_run(dry_run: bool) -> Self {
        Self {
            dry_run,
            manager: None,
        }
    }

    /// The same options for a write to the status.
    fn at_status(&self) -> Self {
        Self {
            dry_run: self.dry_run,
            manager: self.manager.clone().map(|manager| manager.at(STATUS)),
        }
    }

    /// The options for a change of the object itself. Without a manager, a later apply would remove values that this write has changed.
    fn at_object(&self) -> Self {
        Self {
            dry_run: self.dry_run,
            manager: Some(self.manager.clone().unwrap_or_default()),
        }
    }

    /// The object with the manager's fields recorded in it.
    fn tracked(&self, snapshot: &Snapshot, object: Object, now: Time) -> Object {
        match &self.manager {
            None => object,
            Some(manager) => admission::tracked(snapshot, object, manager, now),
        }
    }
}

/// The result of a write.
#[derive(Clone, Debug)]
pub(crate) struct Written {
    /// The object as stored or, if it is gone, as it last was.
    pub(crate) object: Object,
    /// The object did not exist before.
    pub(crate) created: bool,
    /// Something was written, or would have been without the dry run.
    pub(crate) changed: bool,
    /// The object no longer exists.
    pub(crate) gone: bool,
    /// What was accepted but will not have the effect its author may expect.
    pub(crate) warnings: Vec<String>,
}

impl Operations {
    /// Reads an object.
    pub(crate) async fn get(&self, key: &Key, freshness: Freshness) -> Result<Object, Refusal> {
        let snapshot = self.snapshot(freshness).await?;
        let stored = snapshot.get(key).cloned();
        stored.ok_or_else(|| Refusal::NotFound(key.clone()))
    }

    /// Creates an object.
    pub(crate) async fn create(
        &self,
        request_id: RequestId,
        object: Object,
        options: &WriteOptions,
    ) -> Result<Written, Refusal> {
        let has_generated_name =
            object.metadata().name.is_empty() && !object.metadata().generate_name.is_empty();
        let decide = |snapshot: &Snapshot, now| {
            self.admit_creation(snapshot, options.tracked(snapshot, object.clone(), now), now)
        };
        // If a generated name is taken, another one may be free. The retry of a Job also changes its CronJob, which may be stale.
        self.write(
            request_id,
            options.dry_run,
            |reason| is_stale(reason) || (has_generated_name && *reason == Reason::AlreadyExists),
            decide,
        )
        .await
    }

    /// Creates the Job that a key starts. Fails with [`Refusal::AlreadyExists`] if the key has started one before.
    pub(crate) async fn create_for_key(&self, job: Object) -> Result<Written, Refusal> {
        self.write(NO_REQUEST, false, is_stale, |snapshot, now| {
            let mut admitted = self.admit_creation(snapshot, job.clone(), now)?;
            if self.replica().raft().entry_format() >= USED_KEYS_FORMAT {
                let (job, job_uid) = (admitted.object.key(), admitted.object.metadata().uid.clone());
                admitted.writes.push(Write::UseKey { job, job_uid });
            }
            Ok(admitted)
        })
        .await
    }

    fn admit_creation(&self, snapshot: &Snapshot, object: Object, now: Time) -> Result<Admitted, Refusal> {
        let entropy = &mut || self.host().entropy.next_u64();
        let admitted = admission::create(snapshot, object, &mut Stamp { now, entropy })?;
        self.authorization().check_write(snapshot, admitted)
    }

    /// Replaces an object apart from its status.
    pub(crate) async fn update(
        &self,
        request_id: RequestId,
        object: Object,
        options: &WriteOptions,
    ) -> Result<Written, Refusal> {
        let options = options.at_object();
        self.write(request_id, options.dry_run, is_stale, |snapshot, now| {
            let admitted = admission::update(snapshot, options.tracked(snapshot, object.clone(), now), now);
            self.authorization().check_write(snapshot, admitted?)
        })
        .await
    }

    /// Replaces an object's status.
    pub(crate) async fn update_status(
        &self,
        request_id: RequestId,
        object: Object,
        options: &WriteOptions,
    ) -> Result<Written, Refusal> {
        let options = options.at_status();
        self.write(request_id, options.dry_run, is_stale, |snapshot, now| {
            let object = options.tracked(snapshot, object.clone(), now);
            let admitted = admission::update_status(snapshot, object, now);
            // It can also change labels, by which a ClusterRole may include others.
            self.authorization().check_write(snapshot, admitted?)
        })
        .await
    }

    /// Replaces the `spec.finalizers` of a Namespace.
    pub(crate) async fn finalize(
        &self,
        request_id: RequestId,
        object: Object,
        dry_run: bool,
    ) -> Result<Written, Refusal> {
        self.write(request_id, dry_run, is_stale, |snapshot, now| {
            admission::finalize(snapshot, &object, now)
        })
        .await
    }

    /// Patches an object or its status.
    pub(crate) async fn patch(
        &self,
        request_id: RequestId,
        key: &Key,
        patch: &Patch<'_>,
        status: bool,
        options: &WriteOptions,
    ) -> Result<Written, Refusal> {
        let options = if status {
            options.at_status()
        } else {
            options.at_object()
        };
        let decide = |snapshot: &Snapshot, now| {
            let stored = snapshot.get(key).ok_or_else(|| Refusal::NotFound(key.clone()))?;
            let (patched, warnings) = admission::patched(stored, patch)?;
            let patched =
                admission::with_undo_tracked(snapshot, stored, options.tracked(snapshot, patched, now));
            let mut admitted = if status {
                admission::update_status(snapshot, patched, now)
            } else {
                admission::update(snapshot, patched, now)
            }?;
            admitted.warnings.extend(warnings);
            self.authorization().check_write(snapshot, admitted)
        };
        self.write(request_id, options.dry_run, is_stale, decide).await
    }

    /// Merges a manager's fields into an object, and creates it if it does not exist.
    pub(crate) async fn server_side_apply(
        &self,
        request_id: RequestId,
        request: &ServerSideApply<'_>,
        dry_run: bool,
    ) -> Result<Written, Refusal> {
        let again = |reason: &Reason| is_stale(reason) || *reason == Reason::AlreadyExists;
        self.write(request_id, dry_run, again, |snapshot, now| {
            let mut entropy = || self.host().entropy.next_u64();
            let admitted = admission::server_side_apply(
                snapshot,
                request,
                &mut Stamp {
                    now,
                    entropy: &mut entropy,
                },
            );
            self.authorization().check_write(snapshot, admitted?)
        })
        .await
    }

    /// Deletes an object, or begins to.
    pub(crate) async fn delete(
        &self,
        request_id: RequestId,
        request: &DeleteRequest,
    ) -> Result<Written, Refusal> {
        self.end(request_id, request, admission::delete).await
    }

    /// Deletes a pod, or begins to, if its disruption budgets allow it.
    pub(crate) async fn evict(
        &self,
        request_id: RequestId,
        request: &DeleteRequest,
    ) -> Result<Written, Refusal> {
        self.end(request_id, request, admission::evict).await
    }

    async fn end(
        &self,
        request_id: RequestId,
        request: &DeleteRequest,
        admit: fn(&Snapshot, &DeleteRequest, Time) -> Result<Admitted, Refusal>,
    ) -> Result<Written, Refusal> {
        let dry_run = request.options.dry_run.iter().any(|stage| stage == "All");
        self.write(request_id, dry_run, is_stale, |snapshot, now| {
            admit(snapshot, request, now)
        })
        .await
    }

    /// Assigns a pod to a node.
    pub(crate) async fn bind(
        &self,
        request_id: RequestId,
        key: &Key,
        uid: &str,
        node: &str,
        dry_run: bool,
    ) -> Result<Written, Refusal> {
        self.write(request_id, dry_run, is_stale, |snapshot, now| {
            let mut entropy = || self.host().entropy.next_u64();
            let mut stamp = Stamp {
                now,
                entropy: &mut entropy,
            };
            admission::bind(snapshot, key, uid, node, &mut stamp)
        })
        .await
    }

    /// Carries out what `decide` returns. A request with the same id is carried out only once.
    async fn write(
        &self,
        request_id: RequestId,
        dry_run: bool,
        again: impl Fn(&Reason) -> bool,
        decide: impl Fn(&Snapshot, Time) -> Result<Admitted, Refusal>,
    ) -> Result<Written, Refusal> {
        let mut decisions = 0;
        let mut snapshot = self.replica().snapshot();
        let mut is_current = false;
        loop {
            if let Some(done) = snapshot.done(&request_id) {
                return self.answer_again(&snapshot, done);
            }
            // Stored times have whole seconds, and the answer shows the object as stored.
            let decided = decide(&snapshot, self.replica().now().whole_seconds());
            let proposes = decided
                .as_ref()
                .is_ok_and(|admitted| !dry_run && !admitted.writes.is_empty());
            // `apply` checks what is proposed. Any other answer depends on this snapshot alone, which may be outdated:
            // another server may have become the leader.
            if !proposes && !is_current {
                snapshot = self.replica().current().await.map_err(refusal_of_read)?;
                is_current = true;
                continue;
            }
            let Admitted {
                writes,
                object,
                warnings,
            } = decided?;
            self.audited().writes(&snapshot, &object, dry_run);
            let gone = removes(&writes, &object.key());
            let created = creates(&writes, &object.key());
            if !proposes {
                return Ok(Written {
                    object,
                    created,
                    changed: !writes.is_empty(),
                    gone,
                    warnings,
                });
            }
            if self.replica().is_overloaded() {
                return Err(overloaded(self.replica().raft().sync_time()));
            }
            let position = writes.iter().position(|write| write.key() == object.key());
            decisions += 1;
            match self
                .replica()
                .propose_for(request_id, writes)
                .await
                .map_err(refusal_of_proposal)?
            {
                Outcome::Applied(versions) => {
                    let version = position
                        .and_then(|position| versions.get(position))
                        .copied()
                        .unwrap_or(0);
                    return Ok(Written {
                        object: at_version(object, version),
                        created,
                        changed: true,
                        gone,
                        warnings,
                    });
                }
                Outcome::Rejected(rejection)
                    if decisions < DECISIONS_MAX
                        && (again(&rejection.reason) || rejection.reason == Reason::DoneBefore) =>
                {
                    snapshot = self.replica().snapshot();
                }
                Outcome::Rejected(rejection) => return Err(rejection.into()),
            }
        }
    }

    /// The answer to a request that was already carried out. The id does not prove that the requester has sent it, so they see
    /// only the name of an object that they may not see.
    fn answer_again(&self, snapshot: &Snapshot, done: &CompletedRequest) -> Result<Written, Refusal> {
        let mut written = repeated(snapshot, done)?;
        if !self.authorization().may_see(snapshot, &done.key) {
            written.object = named(done)?;
        }
        Ok(written)
    }
}

fn overloaded(sync_time: std::time::Duration) -> Refusal {
    let mut message =
        "the leader cannot store changes as fast as they come: try again in a second".to_owned();
    if sync_time >= bosun_raft::SLOW_SYNC {
        message = format!(
            "{message}. Its disk is slow: an fsync takes {} ms",
            sync_time.as_millis()
        );
    }
    Refusal::Overloaded(message)
}

/// The answer to a request that was already carried out: the object as that write left it or, if the history no longer
/// has the change, as it is now.
fn repeated(snapshot: &Snapshot, done: &CompletedRequest) -> Result<Written, Refusal> {
    let stored = snapshot
        .get(&done.key)
        .filter(|object| !done.removed && object.metadata().uid == done.uid);
    let since = snapshot.history().since(done.version.saturating_sub(1));
    let change = since.ok().and_then(|mut changes| changes.next());
    let change = change.filter(|change| change.key == done.key);
    let object = match change.map(Change::object).or(stored) {
        Some(object) => object.clone(),
        None => named(done)?,
    };
    Ok(Written {
        object,
        created: change.is_some_and(|change| change.old.is_none()),
        changed: true,
        gone: stored.is_none(),
        warnings: Vec::new(),
    })
}

/// An object of which only the name is known.
fn named(done: &CompletedRequest) -> Result<Object, Refusal> {
    let mut object = Object::from_kubernetes_bytes(done.key.kind, &[])
        .map_err(|error| Refusal::Unavailable(format!("{} is gone: {error}", done.key)))?;
    let metadata = object.metadata_mut();
    metadata.name = done.key.name.to_string();
    metadata.namespace = done.key.namespace.to_string();
    metadata.uid.clone_from(&done.uid);
    metadata.resource_version = done.version.to_string();
    Ok(object)
}

/// Admission may have read an older state than `apply`. What the client wants may still be possible. If its own
/// preconditions no longer hold, the next decision says so.
fn is_stale(reason: &Reason) -> bool {
    matches!(
        reason,
        Reason::Conflict { .. } | Reason::NotFound | Reason::NotAllocatable { .. }
    )
}

fn removes(writes: &[Write], key: &Key) -> bool {
    writes
        .iter()
        .any(|write| matches!(write, Write::Delete { key: removed, .. } if removed == key))
}

fn creates(writes: &[Write], key: &Key) -> bool {
    writes
        .iter()
        .any(|write| matches!(write, Write::Create(object) if object.key() == *key))
}

fn at_version(mut object: Object, version: u64) -> Object {
    if version > 0 {
        object.metadata_mut().resource_version = version.to_string();
    }
    object
}
