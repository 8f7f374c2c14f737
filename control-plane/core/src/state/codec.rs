//! Commands to and from the messages of the log.

use bosun_proto::log::OmittedParts;
use bosun_proto::{Key, Kind, Object, api, log};

use super::omitted_parts::{self, created, stored_at};
use super::requests::{CompletedRequest, RequestId};
use super::snapshot::Snapshot;
use super::write::{Command, Write};

/// The newest version of the rules for reading and applying entries. Raise it with every change that an older program
/// would apply differently without noticing, for example a new field that is a precondition.
///
/// Each entry has the version by which it is applied: the newest that every server knew when the leader wrote it. So
/// `apply` goes by the entry's format, never by this number, and keeps the rules of older formats.
///
/// The formats up to 9 are closed, because releases apply them: 0.6.0 writes format 9. A new rule or kind needs format 10.
///
/// 2: requests of a pod as a whole count on its node.
/// 3: CronJobs have `status.nextScheduleTime`, which older programs would drop.
/// 4: finished pods leave their Job's active pods with the count. ServiceAccounts, Users, Credentials, Invitations, roles
/// and their bindings; the kind table has the format of each kind.
/// 5: Notifications, Deployments, StatefulSets, DaemonSets, ControllerRevisions, PersistentVolumeClaims, PersistentVolumes
/// and StorageClasses. The latest requests are remembered whatever their age. Writes leave out parts of pods, Jobs and
/// CronJobs that others have as well. So a new field in one of these parts (see [`omitted_parts`]) must not be stored before all servers
/// read the format that has it. An older program would drop it, and later writes would not bring it back.
/// 6: a pod's status records what happens when its node is lost, and a bind writes that.
/// Jobs have `status.nodeLosses`, and a count adds to it.
/// ResourceQuotas and LimitRanges. No write exceeds a quota.
/// The state records at which version the newest format began, for its digest.
/// Services, Endpoints, EndpointSlices, Ingresses, IngressClasses and NetworkPolicies. No write takes an address, port or range that another
/// object has.
/// 7: a write uses the key of a Job, and the state keeps the used keys.
/// The ports of a LoadBalancer in the range of node ports count against `services.nodeports`.
/// LoadedImages, ImagePrefetches, and the kinds after them in the kind table. A new custom object needs a definition that is not being
/// deleted, and no two definitions of a group share a name.
/// 8: containers of finished pods have assumed ends, which older programs would take for real ones.
/// The status of Notifications has outages.
/// CSINodes and VolumeAttachments.
/// Tokens have a public key, and may end with a Secret.
/// New pods have the volume of their token, which servers must not pass to agents.
/// 9: directories have generations, which claims can adopt. The servers supply the script of volume backups.
/// A holder of an NFS volume gets orders while it has pods, and older leaders would take the answer for a release.
/// Pods have `status.usage`, and Notifications may quote output. Leaders obey parameters and maintenance windows, and account for due times.
/// 10: servers confine the pods of callers without full control, and keep pods from running without the isolation that they ask for.
/// Volumes have `status.deletedClaim` and `generationBeforeRestore`. A pod that names the taint of a cordon may be bound to such a node.
/// LostPods, `status.lostWork` of Jobs, `status.failedRuns` of CronJobs, and the permission to start in `status.onNodeLoss`.
pub const ENTRY_FORMAT: u32 = 10;

/// From this format on, writes leave out parts of objects.
const OMITTING_FORMAT: u32 = 5;
/// From this format on, a count adds to `status.nodeLosses`.
const NODE_LOSSES_FORMAT: u32 = 6;
/// The most bytes that a write takes besides its object: two names of 253 bytes, a namespace of 63, a uid and some numbers.
const WRITE_BYTES_MAX: usize = 700;

/// A command in the log that this version of the program cannot read.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0}")]
pub struct UnreadableCommand(pub(super) &'static str);

/// An entry of the log that this version of the program cannot read.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum UnreadableEntry {
    /// It was written with newer rules.
    #[error("it has format {0}, and this bosun knows formats up to {ENTRY_FORMAT}")]
    Format(u32),
    /// It has a command of an unknown kind.
    #[error("a command in it is unknown here: {0}")]
    Command(#[from] UnreadableCommand),
}

impl Command {
    /// The most bytes that its message takes.
    pub fn bytes_max(&self) -> usize {
        let object_bytes = |write: &Write| match write {
            Write::Create(object) | Write::Replace { object, .. } => object.encoded_len(),
            Write::Delete { .. }
            | Write::Bind { .. }
            | Write::Count(_)
            | Write::Progress(_)
            | Write::UseKey { .. }
            | Write::Expect { .. } => 0,
        };
        let writes = self.writes.iter();
        writes.map(|write| object_bytes(write) + WRITE_BYTES_MAX).sum()
    }

    /// The message for an entry of this format. `state` may
    /// be any state that this server has applied; the newest saves most.
    pub fn into_wire(mut self, format: u32, state: &Snapshot) -> log::Command {
        let omitted = if format >= OMITTING_FORMAT {
            omitted_parts::omit(&mut self.writes, state)
        } else {
            vec![None; self.writes.len()]
        };
        log::Command {
            request_id: self.request_id.to_vec().into(),
            time: Some(self.time),
            writes: self
                .writes
                .into_iter()
                .zip(omitted)
                .map(|(write, omitted)| log::Write {
                    write: Some(write_to_wire(write, omitted)),
                })
                .collect(),
        }
    }
}

/// A command as an entry has it: what it replaces may lack parts of the stored objects.
pub(super) struct LoggedCommand {
    command: Command,
    /// By the number of the write.
    omitted: Vec<(usize, OmittedParts)>,
}

impl LoggedCommand {
    /// The command of a message in an entry of this format.
    pub(super) fn from_wire(wire: log::Command, format: u32) -> Result<Self, UnreadableCommand> {
        let mut writes: Vec<Write> = Vec::with_capacity(wire.writes.len());
        let mut omitted = Vec::new();
        for write in wire.writes {
            let parts = omitted_from(&write).filter(|_| format >= OMITTING_FORMAT);
            let mut write = write_from_wire(write, format)?;
            if let Some(parts) = parts {
                if let Write::Create(object) = &mut write {
                    let model = writes.last().and_then(created);
                    let model =
                        model.ok_or(UnreadableCommand("an object without the one that it is like"))?;
                    omitted_parts::restore(object, parts, model);
                } else {
                    omitted.push((writes.len(), parts));
                }
            }
            writes.push(write);
        }
        let command = Command {
            request_id: request_id_from_wire(&wire.request_id)?,
            time: wire.time.ok_or(UnreadableCommand("no time"))?,
            writes,
        };
        Ok(Self { command, omitted })
    }

    /// The complete command, to be applied to `state`.
    pub(super) fn complete(self, state: &Snapshot) -> Command {
        let Self { mut command, omitted } = self;
        for (index, parts) in omitted {
            // If the stored object has changed since, this one stays incomplete, and the write is refused.
            if let Write::Replace {
                object,
                expected_version,
            } = &mut command.writes[index]
                && let Some(stored) = stored_at(state, object, *expected_version)
            {
                omitted_parts::restore(object, parts, stored);
            }
        }
        command
    }
}

/// What the object in a write lacks.
fn omitted_from(wire: &log::Write) -> Option<OmittedParts> {
    use log::write::Write as Wire;
    match wire.write.as_ref()? {
        Wire::Create(create) => create.omitted,
        Wire::Replace(replace) => replace.omitted,
        Wire::Delete(_)
        | Wire::Bind(_)
        | Wire::Count(_)
        | Wire::Progress(_)
        | Wire::UseKey(_)
        | Wire::Expect(_) => None,
    }
}

impl CompletedRequest {
    /// The message that stands for it in a snapshot.
    pub(super) fn to_wire(&self, request_id: &RequestId) -> log::DoneRequest {
        log::DoneRequest {
            request_id: request_id.to_vec().into(),
            time: Some(self.time),
            key: Some(key_to_wire(&self.key)),
            uid: self.uid.clone(),
            version: self.version,
            removed: self.removed,
        }
    }

    /// The request and what it did, of a message in a snapshot.
    pub(super) fn from_wire(wire: &log::DoneRequest) -> Result<(RequestId, Self), UnreadableCommand> {
        let done = Self {
            time: wire.time.ok_or(UnreadableCommand("no time"))?,
            key: key_from_wire(wire.key.as_ref())?,
            uid: wire.uid.clone(),
            version: wire.version,
            removed: wire.removed,
        };
        Ok((request_id_from_wire(&wire.request_id)?, done))
    }
}

fn request_id_from_wire(bytes: &[u8]) -> Result<RequestId, UnreadableCommand> {
    bytes.try_into().map_err(|_| UnreadableCommand("request id"))
}

fn write_to_wire(write: Write, omitted: Option<OmittedParts>) -> log::write::Write {
    use log::write::Write as Wire;
    match write {
        Write::Create(object) => Wire::Create(log::Create {
            object: Some(object.into_wire()),
            omitted,
        }),
        Write::Replace {
            object,
            expected_version,
        } => Wire::Replace(log::Replace {
            object: Some(object.into_wire()),
            expected_version,
            omitted,
        }),
        Write::Delete {
            key,
            uid,
            expected_version,
        } => Wire::Delete(log::Delete {
            key: Some(key_to_wire(&key)),
            uid,
            expected_version,
        }),
        Write::Bind {
            pod,
            expected_version,
            node,
            on_node_loss,
        } => Wire::Bind(log::Bind {
            namespace: pod.namespace.to_string(),
            pod: pod.name.to_string(),
            expected_version,
            node,
            on_node_loss,
        }),
        Write::Count(count) => Wire::Count(count),
        Write::Progress(progress) => Wire::Progress(progress),
        Write::UseKey { job, job_uid } => Wire::UseKey(log::UseKey {
            namespace: job.namespace.to_string(),
            job: job.name.to_string(),
            job_uid,
        }),
        Write::Expect { key, version } => Wire::Expect(log::Expect {
            key: Some(key_to_wire(&key)),
            version,
        }),
    }
}

fn write_from_wire(wire: log::Write, format: u32) -> Result<Write, UnreadableCommand> {
    use log::write::Write as Wire;
    Ok(
        match wire.write.ok_or(UnreadableCommand("a write of unknown kind"))? {
            Wire::Create(create) => Write::Create(object_from_wire(create.object)?),
            Wire::Replace(replace) => Write::Replace {
                object: object_from_wire(replace.object)?,
                expected_version: replace.expected_version,
            },
            Wire::Delete(delete) => Write::Delete {
                key: key_from_wire(delete.key.as_ref())?,
                uid: delete.uid,
                expected_version: delete.expected_version,
            },
            Wire::Bind(bind) => Write::Bind {
                pod: Key::new(Kind::Pod, &bind.namespace, &bind.pod),
                expected_version: bind.expected_version,
                node: bind.node,
                on_node_loss: bind.on_node_loss,
            },
            // The leader always sets `active`, and servers that know only format 3 do not see it.
            Wire::Count(count) if format < NODE_LOSSES_FORMAT => Write::Count(log::Count {
                active: if format < 4 { 0 } else { count.active },
                scheduled_time: None,
                ..count
            }),
            Wire::Count(count) => Write::Count(count),
            Wire::Progress(progress) => Write::Progress(progress),
            Wire::UseKey(used) => Write::UseKey {
                job: Key::new(Kind::Job, &used.namespace, &used.job),
                job_uid: used.job_uid,
            },
            Wire::Expect(expect) => Write::Expect {
                key: key_from_wire(expect.key.as_ref())?,
                version: expect.version,
            },
        },
    )
}

fn object_from_wire(wire: Option<api::Object>) -> Result<Object, UnreadableCommand> {
    wire.and_then(Object::from_wire)
        .ok_or(UnreadableCommand("an object of unknown kind"))
}

fn key_to_wire(key: &Key) -> log::ObjectKey {
    log::ObjectKey {
        kind: api::Kind::from(key.kind).into(),
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
    }
}

fn key_from_wire(wire: Option<&log::ObjectKey>) -> Result<Key, UnreadableCommand> {
    let wire = wire.ok_or(UnreadableCommand("no key"))?;
    let kind = Kind::try_from(wire.kind()).map_err(|_| UnreadableCommand("a key of unknown kind"))?;
    Ok(Key::new(kind, &wire.namespace, &wire.name))
}
