//! Apply: commands in, outcomes out.

use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{NodeLossPolicy, Pod, PodCondition};
use bosun_proto::log::{Count, Progress};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, log};

use super::codec::{ENTRY_FORMAT, LoggedCommand, UnreadableEntry};
use super::precondition;
use super::requests::{CompletedRequest, NO_REQUEST, REQUESTS_KEPT};
use super::snapshot::Snapshot;
use super::write::{Command, Outcome, Reason, Rejection, Write};
use crate::kinds::{job, pod};

/// Commands with at most this many writes are checked for independent writes, which need no draft.
const INDEPENDENT_WRITES_MAX: usize = 4;

/// The state and the only way to change it.
#[derive(Debug, Default)]
pub struct Machine {
    state: Snapshot,
}

impl Machine {
    /// A machine that continues from a restored state.
    pub fn new(state: Snapshot) -> Self {
        Self { state }
    }

    /// The state as it is now.
    pub fn snapshot(&self) -> Snapshot {
        self.state.clone()
    }

    /// Keeps the changes after this version for longer than others, because a reader still needs them. No outcome depends on that.
    pub fn keep_history_after(&mut self, version: Option<u64>) {
        self.state.history_mut().keep_after(version);
    }

    /// Applies the commands of one entry in order. Deterministic, and never fails: the same entries give the same
    /// state and the same outcomes on every server.
    ///
    /// An entry that this version cannot read changes nothing and is an error: servers that can read it have a
    /// different state from here on, so this one must stop.
    pub fn apply(&mut self, entry: log::Entry) -> Result<Vec<Outcome>, UnreadableEntry> {
        let log::Entry { commands, format } = entry;
        if format > ENTRY_FORMAT {
            return Err(UnreadableEntry::Format(format));
        }
        let commands = commands
            .into_iter()
            .map(|command| LoggedCommand::from_wire(command, format));
        let commands = commands.collect::<Result<Vec<_>, _>>()?;
        self.state.set_entry_format(format);
        self.state.newest_format = self.state.newest_format.after(format, self.state.version());
        Ok(commands
            .into_iter()
            .map(|command| self.execute_as(command.complete(&self.state), format))
            .collect())
    }

    /// Applies one command: all of its writes, or none; none, too, if its request was carried out before.
    pub fn execute(&mut self, command: Command) -> Outcome {
        self.execute_as(command, ENTRY_FORMAT)
    }

    /// The same by the rules of this format.
    fn execute_as(&mut self, command: Command, format: u32) -> Outcome {
        self.state.time = command.time;
        let kept = if format < 5 { 0 } else { REQUESTS_KEPT };
        self.state.requests_mut().forget(command.time, kept);
        for write in &command.writes {
            if let Write::UseKey { job, .. } = write {
                self.state.used_keys.expire(&job.namespace, command.time);
            }
        }
        if let Some(done) = self.state.done(&command.request_id) {
            return Outcome::Rejected(Rejection {
                key: done.key.clone(),
                reason: Reason::DoneBefore,
            });
        }
        // If all preconditions can be checked first, no draft is needed. A draft shares the state's trees, so every
        // change would copy parts of them: most of the cost of applying.
        if are_independent(&command.writes) && !may_share_quota(&self.state, &command.writes) {
            if let Err(rejection) = command
                .writes
                .iter()
                .try_for_each(|write| check(&self.state, write))
            {
                return Outcome::Rejected(rejection);
            }
            return carry_out(&mut self.state, command, |_, _| Ok(()));
        }
        let mut draft = self.state.clone();
        let outcome = carry_out(&mut draft, command, check);
        if matches!(outcome, Outcome::Applied(_)) {
            self.state = draft;
        }
        outcome
    }
}

/// True when no write changes what the precondition of another one reads, so that all can be checked first. Only
/// checked for short commands; long ones always get a draft.
fn are_independent(writes: &[Write]) -> bool {
    if let [_] = writes {
        return true;
    }
    // Writes to nodes, namespaces and definitions matter to the preconditions of others: room on the node, and whether the
    // namespace or definition accepts objects.
    let concerns_others = |write: &Write| {
        matches!(write, Write::Bind { .. })
            || matches!(write.kind(), Kind::Namespace | Kind::CustomResourceDefinition)
    };
    if writes.len() > INDEPENDENT_WRITES_MAX || writes.iter().any(concerns_others) {
        return false;
    }
    // Two of these may ask for the same address, port or range.
    let allocates = |write: &&Write| matches!(write.kind(), Kind::Node | Kind::Service);
    if writes.iter().filter(allocates).count() > 1 {
        return false;
    }
    let keys: Vec<Key> = writes.iter().map(Write::key).collect();
    // A count has no precondition, but changes the version that later writes expect.
    let is_free = |(place, write): (usize, &Write)| {
        matches!(write, Write::Count(_)) || !keys[..place].contains(&keys[place])
    };
    writes.iter().enumerate().all(is_free)
}

/// Whether one write may take or free room in a ResourceQuota that another one needs.
fn may_share_quota(state: &Snapshot, writes: &[Write]) -> bool {
    if writes.iter().any(|write| write.kind() == Kind::ResourceQuota) {
        return writes.len() > 1;
    }
    let is_counted = |write: &&Write| {
        matches!(
            write,
            Write::Create(_) | Write::Replace { .. } | Write::Delete { .. }
        ) && state
            .list(Kind::ResourceQuota, Some(&write.key().namespace))
            .next()
            .is_some()
    };
    state.count(Kind::ResourceQuota) > 0 && writes.iter().filter(is_counted).count() > 1
}

fn check(state: &Snapshot, write: &Write) -> Result<(), Rejection> {
    precondition::check(state, write).map_err(|reason| Rejection {
        key: write.key(),
        reason,
    })
}

/// Carries out the writes in order up to the first that `check` refuses, and remembers the request by the first.
fn carry_out(
    state: &mut Snapshot,
    command: Command,
    check: fn(&Snapshot, &Write) -> Result<(), Rejection>,
) -> Outcome {
    let Command {
        request_id,
        time,
        writes,
    } = command;
    let mut versions = Vec::with_capacity(writes.len());
    for write in writes {
        if let Err(rejection) = check(state, &write) {
            return Outcome::Rejected(rejection);
        }
        let is_to_remember = versions.is_empty() && request_id != NO_REQUEST;
        // Must come before the write is carried out, which consumes it. A clone of the write would make it copy the
        // object.
        let done = is_to_remember.then(|| CompletedRequest::by(&write, 0, time));
        let version = perform(state, write, time);
        if let Some(done) = done {
            state
                .requests_mut()
                .remember(request_id, CompletedRequest { version, ..done });
        }
        versions.push(version);
    }
    Outcome::Applied(versions)
}

/// Carries out a write whose precondition holds; the version its object has afterwards.
fn perform(draft: &mut Snapshot, write: Write, time: Time) -> u64 {
    match write {
        Write::Create(object) | Write::Replace { object, .. } => draft.put(object.key(), Some(object)),
        Write::Delete { key, .. } => draft.put(key, None),
        Write::Bind {
            pod,
            node,
            on_node_loss,
            ..
        } => {
            let bound = draft
                .find_key::<Pod>(&pod)
                .map(|pod| bound(pod, node, on_node_loss, time));
            draft.put(pod, bound)
        }
        Write::Count(count) => count_finished_pod(draft, &count, time),
        Write::Progress(progress) => note_progress(draft, &progress),
        Write::UseKey { job, job_uid } => {
            draft.used_keys.add(&job, job_uid, None, time);
            0
        }
        Write::Expect { .. } => 0,
    }
}

/// The pod with its node. Changing what this writes needs a new entry format, see [`ENTRY_FORMAT`].
pub fn bound(pod: &Pod, node: String, on_node_loss: Option<NodeLossPolicy>, time: Time) -> Object {
    let mut pod = pod.clone();
    pod.spec.get_or_insert_default().node_name = node;
    let status = pod.status.get_or_insert_default();
    status.on_node_loss = on_node_loss;
    pod::set_condition(
        status,
        PodCondition {
            r#type: "PodScheduled".into(),
            status: "True".into(),
            last_transition_time: Some(time),
            ..PodCondition::default()
        },
    );
    pod.into()
}

fn count_finished_pod(draft: &mut Snapshot, count: &Count, time: Time) -> u64 {
    let key = Key::new(Kind::Job, &count.namespace, &count.job);
    let Some(stored) = draft.find_key::<Job>(&key) else {
        return 0;
    };
    if stored
        .metadata
        .as_ref()
        .is_none_or(|metadata| metadata.uid != count.job_uid)
    {
        return 0;
    }
    let mut counted = stored.as_ref().clone();
    let status = counted.status.get_or_insert_default();
    job::add_count(status, count);
    if let Some(scheduled) = count.scheduled_time {
        job::node_losses::add(status, &count.lost_node, scheduled, time);
    }
    draft.put(key, Some(counted.into()))
}

fn note_progress(draft: &mut Snapshot, progress: &Progress) -> u64 {
    let key = Key::new(Kind::Job, &progress.namespace, &progress.job);
    let Some(stored) = draft.find_key::<Job>(&key) else {
        return 0;
    };
    let mut noted = stored.as_ref().clone();
    let status = noted.status.get_or_insert_default();
    status.active = progress.active;
    status.ready = Some(progress.ready);
    status.terminating = Some(progress.terminating);
    draft.put(key, Some(noted.into()))
}
