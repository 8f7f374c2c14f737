//! The operations on objects: decide on a snapshot, propose the result, and decide again if the state has changed
//! meanwhile. Whether the requester may do it was decided before, except for what only the result shows.

use bosun_core::admission::{
    self, Admitted, DeleteRequest, EPHEMERAL_CONTAINERS, Patch, ServerSideApply, request_key,
};
use bosun_core::managed_fields::{FieldManager, STATUS};
use bosun_core::refusal::Refusal;
use bosun_core::stamp::Stamp;
use bosun_core::state::{NO_REQUEST, Outcome, Reason, RequestId, Snapshot, Write};
use bosun_proto::{Key, Object, Time};
use serde_json::json;
use tokio::time::Instant;

use super::decision::{Candidate, Steps, WriteRequest};
use super::operations::Operations;
use crate::refusals::{refusal_of_proposal, refusal_of_read};
use crate::replica::Freshness;

/// How often a request is decided again because the state has changed. Each time, another request has succeeded.
const DECISIONS_MAX: usize = 32;
const FINALIZE: &str = "finalize";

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

    /// The subresource that the request is for; empty for the object itself.
    fn subresource(&self) -> &str {
        self.manager.as_ref().map_or("", |manager| &manager.subresource)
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
        self.shown(stored.ok_or_else(|| Refusal::NotFound(key.clone()))?)
            .await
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
        let write = WriteRequest {
            key: &request_key(&object),
            subresource: "",
            dry_run: options.dry_run,
            steps: Steps::Create(
                &|snapshot, now| Ok((options.tracked(snapshot, object.clone(), now), Vec::new())),
                &|snapshot, object, now| self.admit_creation(snapshot, object, now),
            ),
        };
        // If a generated name is taken, another one may be free. The retry of a Job also changes its CronJob, which may be stale.
        let again = if has_generated_name {
            is_stale_or_taken
        } else {
            is_stale
        };
        self.write(request_id, again, write).await
    }

    /// Creates the Job that a key starts. Fails with [`Refusal::AlreadyExists`] if the key has started one before.
    pub(crate) async fn create_for_key(&self, job: Object) -> Result<Written, Refusal> {
        let write = WriteRequest {
            key: &request_key(&job),
            subresource: "",
            dry_run: false,
            steps: Steps::Create(&|_, _| Ok((job.clone(), Vec::new())), &|snapshot, job, now| {
                let mut admitted = self.admit_creation(snapshot, job, now)?;
                let (job, job_uid) = (admitted.object.key(), admitted.object.metadata().uid.clone());
                admitted.writes.push(Write::UseKey { job, job_uid });
                Ok(admitted)
            }),
        };
        self.write(NO_REQUEST, is_stale, write).await
    }

    fn admit_creation(&self, snapshot: &Snapshot, object: Object, now: Time) -> Result<Admitted, Refusal> {
        let entropy = &mut || self.host().entropy.next_u64();
        let admitted = admission::create(
            snapshot,
            self.signed(snapshot, object),
            &mut Stamp { now, entropy },
        )?;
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
        let candidate: Candidate<'_> =
            &|snapshot, now| Ok((options.tracked(snapshot, object.clone(), now), Vec::new()));
        self.change(
            request_id,
            &request_key(&object),
            options.subresource(),
            options.dry_run,
            candidate,
        )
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
        let candidate: Candidate<'_> =
            &|snapshot, now| Ok((options.tracked(snapshot, object.clone(), now), Vec::new()));
        self.change(
            request_id,
            &request_key(&object),
            STATUS,
            options.dry_run,
            candidate,
        )
        .await
    }

    /// Replaces the `spec.finalizers` of a Namespace.
    pub(crate) async fn finalize(
        &self,
        request_id: RequestId,
        object: Object,
        dry_run: bool,
    ) -> Result<Written, Refusal> {
        let candidate: Candidate<'_> = &|_, _| Ok((object.clone(), Vec::new()));
        self.change(request_id, &request_key(&object), FINALIZE, dry_run, candidate)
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
        let candidate: Candidate<'_> = &|snapshot, now| {
            let stored = snapshot.get(key).ok_or_else(|| Refusal::NotFound(key.clone()))?;
            let (patched, warnings) = admission::patched_in(snapshot, stored, patch)?;
            let patched = options.tracked(snapshot, patched, now);
            Ok((admission::with_undo_tracked(snapshot, stored, patched), warnings))
        };
        let subresource = if status { STATUS } else { options.subresource() };
        self.change(request_id, key, subresource, options.dry_run, candidate)
            .await
    }

    /// Replaces the part of an object that belongs to a subresource.
    async fn change(
        &self,
        request_id: RequestId,
        key: &Key,
        subresource: &str,
        dry_run: bool,
        candidate: Candidate<'_>,
    ) -> Result<Written, Refusal> {
        let write = WriteRequest {
            key,
            subresource,
            dry_run,
            steps: Steps::Update(candidate, &|snapshot, object, now| {
                let object = self.signed(snapshot, object);
                let admitted = match subresource {
                    STATUS => admission::update_status(snapshot, object, now),
                    EPHEMERAL_CONTAINERS => admission::update_ephemeral_containers(snapshot, object, now),
                    FINALIZE => return admission::finalize(snapshot, &object, now),
                    _ => admission::update(snapshot, object, now),
                };
                // A write to the status can change labels too, by which a ClusterRole may include others.
                self.authorization().check_write(snapshot, admitted?)
            }),
        };
        self.write(request_id, is_stale, write).await
    }

    /// Merges a manager's fields into an object, and creates it if it does not exist.
    pub(crate) async fn server_side_apply(
        &self,
        request_id: RequestId,
        request: &ServerSideApply<'_>,
        dry_run: bool,
    ) -> Result<Written, Refusal> {
        let write = WriteRequest {
            key: request.key,
            subresource: &request.manager.subresource,
            dry_run,
            steps: Steps::Apply(
                &|snapshot, now| Ok((admission::applied_object(snapshot, request, now)?, Vec::new())),
                &|snapshot, object, now| {
                    let entropy = &mut || self.host().entropy.next_u64();
                    let admitted = admission::admit_applied(
                        snapshot,
                        request,
                        self.signed(snapshot, object),
                        &mut Stamp { now, entropy },
                    )?;
                    self.authorization().check_write(snapshot, admitted)
                },
            ),
        };
        self.write(request_id, is_stale_or_taken, write).await
    }

    /// Deletes an object, or begins to.
    pub(crate) async fn delete(
        &self,
        request_id: RequestId,
        request: &DeleteRequest,
    ) -> Result<Written, Refusal> {
        let written = self.delete_unconverted(request_id, request).await?;
        Ok(self.shown_if_possible(written).await)
    }

    /// Like [`Self::delete`], but returns a custom object in its stored version.
    pub(super) async fn delete_unconverted(
        &self,
        request_id: RequestId,
        request: &DeleteRequest,
    ) -> Result<Written, Refusal> {
        let write = WriteRequest {
            key: &request.key,
            subresource: "",
            dry_run: is_dry_run(request),
            steps: Steps::Action(&|| json!(request.options), &|snapshot, now| {
                admission::delete(snapshot, request, now)
            }),
        };
        self.write(request_id, is_stale, write).await
    }

    /// Deletes a pod, or begins to, if its disruption budgets allow it.
    pub(crate) async fn evict(
        &self,
        request_id: RequestId,
        request: &DeleteRequest,
    ) -> Result<Written, Refusal> {
        let key = &request.key;
        let eviction = || {
            let metadata = json!({"name": &*key.name, "namespace": &*key.namespace});
            json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata, "deleteOptions": request.options})
        };
        let write = WriteRequest {
            key,
            subresource: "eviction",
            dry_run: is_dry_run(request),
            steps: Steps::Action(&eviction, &|snapshot, now| {
                admission::evict(snapshot, request, now)
            }),
        };
        self.write(request_id, is_stale, write).await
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
        let binding = || {
            let metadata = json!({"name": &*key.name, "namespace": &*key.namespace, "uid": uid});
            json!({"apiVersion": "v1", "kind": "Binding", "metadata": metadata, "target": {"kind": "Node", "name": node}})
        };
        let write = WriteRequest {
            key,
            subresource: "binding",
            dry_run,
            steps: Steps::Action(&binding, &|snapshot, now| {
                let entropy = &mut || self.host().entropy.next_u64();
                admission::bind(snapshot, key, uid, node, &mut Stamp { now, entropy })
            }),
        };
        self.write(request_id, is_stale, write).await
    }

    /// Decides a request, and carries it out. A request with the same id is carried out only once.
    async fn write(
        &self,
        request_id: RequestId,
        again: fn(&Reason) -> bool,
        write: WriteRequest<'_>,
    ) -> Result<Written, Refusal> {
        let (begin, dry_run) = (Instant::now(), write.dry_run);
        let mut decisions = 0;
        let mut snapshot = self.replica().snapshot();
        let mut is_current = false;
        loop {
            if let Some(done) = snapshot.done(&request_id) {
                return Box::pin(self.answer_again(&snapshot, done)).await;
            }
            let decided = match self.to_review(&snapshot, &write)? {
                // A review begins on the current state, or each refusal and each timeout would happen twice.
                Some(_) if !is_current => None,
                review => Some(self.decide(&snapshot, &write, review, begin).await),
            };
            let proposes = matches!(&decided, Some(Ok(admitted)) if !dry_run && !admitted.writes.is_empty());
            // `apply` checks what is proposed. Any other answer depends on this snapshot alone, which may be outdated:
            // another server may have become the leader.
            let Some(decided) = decided.filter(|_| proposes || is_current) else {
                snapshot = self.replica().current().await.map_err(refusal_of_read)?;
                is_current = true;
                continue;
            };
            let Admitted {
                writes,
                object,
                warnings,
            } = decided?;
            self.audited().writes(&snapshot, &object, dry_run);
            let key = object.key();
            let mut written = Written {
                object,
                created: creates(&writes, &key),
                changed: !writes.is_empty(),
                gone: removes(&writes, &key),
                warnings,
            };
            if !proposes {
                return Ok(written);
            }
            if self.replica().is_overloaded() {
                return Err(overloaded(self.replica().raft().sync_time()));
            }
            let position = writes.iter().position(|write| write.key() == key);
            decisions += 1;
            let outcome = self.replica().propose_for(request_id, writes).await;
            match outcome.map_err(refusal_of_proposal)? {
                Outcome::Applied(versions) => {
                    let version = position.and_then(|position| versions.get(position));
                    written.object = at_version(written.object, version.copied().unwrap_or(0));
                    return Ok(written);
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

/// Admission may have read an older state than `apply`. What the client wants may still be possible. If its own
/// preconditions no longer hold, the next decision says so.
fn is_stale(reason: &Reason) -> bool {
    matches!(
        reason,
        Reason::Conflict { .. } | Reason::NotFound | Reason::NotAllocatable { .. }
    )
}

fn is_stale_or_taken(reason: &Reason) -> bool {
    is_stale(reason) || *reason == Reason::AlreadyExists
}

fn is_dry_run(request: &DeleteRequest) -> bool {
    request.options.dry_run.iter().any(|stage| stage == "All")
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
