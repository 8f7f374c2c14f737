//! Proposes a plan as a command, and records its notes as Events.

use bosun_core::event;
use bosun_core::plan::{Note, Plan};
use bosun_core::stamp::Stamp;
use bosun_core::state::{Outcome, Reason};
use bosun_host::Host;
use bosun_proto::Time;
use bosun_raft::ProposeError;

use super::routine_events::RoutineEvents;
use crate::replica::Replica;

/// The result of a plan: the version that it created (`None` if it had no writes), or why it failed.
pub(super) type PlanResult = Result<Option<u64>, PlanError>;

/// Why a plan changed nothing.
#[derive(Debug)]
pub(super) enum PlanError {
    /// A precondition did not hold.
    Rejected(Reason),
    /// Raft did not accept it: the majority does not answer, or another server leads.
    NotProposed(ProposeError),
}

/// Proposes a plan as one transaction. Records its notes after it was applied.
pub(super) async fn execute(
    replica: &Replica,
    host: &Host,
    routine_events: &RoutineEvents,
    component: &'static str,
    mut plan: Plan,
) -> PlanResult {
    complete(&mut plan, replica, host);
    let version = if plan.writes.is_empty() {
        None
    } else {
        match replica
            .propose(plan.writes)
            .await
            .map_err(PlanError::NotProposed)?
        {
            Outcome::Applied(versions) => versions.into_iter().max(),
            Outcome::Rejected(rejection) => return Err(PlanError::Rejected(rejection.reason)),
        }
    };
    for note in plan.notes.extract_if(.., |note| note.is_routine()) {
        routine_events.add(component, note, replica.now());
    }
    if !plan.notes.is_empty() {
        let replica = replica.clone();
        bosun_host::spawn(async move {
            for note in plan.notes {
                record(&replica, component, note, replica.now()).await;
            }
        });
    }
    Ok(version)
}

/// Assigns uids, names and times to the new objects of a plan.
pub(super) fn complete(plan: &mut Plan, replica: &Replica, host: &Host) {
    // Each draw is a system call, and a plan may have hundreds of objects.
    let blocks = std::iter::repeat_with(|| {
        let mut block = [[0_u8; 8]; 32];
        host.entropy.fill(block.as_flattened_mut());
        block
    });
    let mut numbers = blocks.flatten().map(u64::from_le_bytes);
    let mut entropy = || numbers.next().expect("the blocks never end");
    Stamp {
        now: replica.now(),
        entropy: &mut entropy,
    }
    .complete_plan(plan, &replica.snapshot());
}

/// Events only explain. If one cannot be written, because its namespace is gone or another server leads, that is
/// logged.
pub(super) async fn record(replica: &Replica, component: &'static str, note: Note, time: Time) {
    let write = event::record(&replica.snapshot(), &note, component, time);
    match replica.propose(vec![write]).await {
        Ok(Outcome::Applied(_)) => {}
        Ok(Outcome::Rejected(rejection)) => {
            tracing::debug!(about = %note.about, reason = note.reason, ?rejection, "event not recorded");
        }
        Err(error) => {
            tracing::debug!(about = %note.about, reason = note.reason, %error, "event not recorded");
        }
    }
}
