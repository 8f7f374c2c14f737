//! Who leads, as the rest of the server needs to know it, worked out of what the raft library reports.

use std::sync::Arc;
use std::time::Duration;

use bosun_host::Clock;
use openraft::rt::WatchReceiver;
use openraft::{Instant, RaftMetrics, ServerState};
use tokio::sync::watch;

use super::leader_contact::{ClockReadings, ContactTracker, LastContact, QuorumContact, ROUND, Seen};
use super::probes::AcceptedProbes;
use crate::role_watch::RoleWatch;
use crate::types::{MetricsWatch, ServerAddress, ServerId, Types};

/// The shortest pause between two checks of the library's reports while the leadership does not change. Each entry causes several
/// reports. The lease on the contact with the majority is much longer, so this delay does not matter to it.
const LOOK_PAUSE: Duration = Duration::from_millis(10);

/// The server that leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// Its number.
    pub server_id: ServerId,
    /// Where it is.
    pub server: ServerAddress,
}

/// The leadership, as this server sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// This server was elected for `term`, *and* its state machine holds everything that earlier leaders agreed on:
    /// decisions may be made from its state. A gap in the contact with its majority does not change this. It becomes
    /// false when this server learns of another leader, so another one may lead already. A server never leads the same
    /// term twice.
    pub elected: bool,
    /// The same, and a majority has answered this server within its lease. Clients are served only then.
    pub leader: bool,
    /// The term; each term has at most one leader that gets anything agreed.
    pub term: u64,
    /// The leader, this server or another, if one is known.
    pub current: Option<Leader>,
    /// Since when `leader` has been true; `None` while it is false. Before that this server has heard of nobody.
    pub since: Option<tokio::time::Instant>,
}

impl Leadership {
    /// What `metrics` and the answers of the majority mean now, with a lease of the given length.
    fn from_metrics(metrics: &RaftMetrics<Types>, quorum: Option<&Seen>, lease: Duration) -> Self {
        let membership = metrics.membership_config.membership();
        let current = metrics.current_leader.and_then(|server_id| {
            let server = membership.get_node(&server_id)?.clone();
            Some(Leader { server_id, server })
        });
        let leads = metrics.state == ServerState::Leader && metrics.running_state.is_ok();
        // The first entry of a new leader comes after all those of earlier ones.
        let caught_up = metrics
            .last_applied
            .is_some_and(|applied| applied.leader_id == metrics.vote.leader_id);
        let alone = membership.voter_ids().eq([metrics.id]);
        let acknowledged = quorum.and_then(|quorum| quorum.acknowledged);
        let heard = acknowledged.is_some_and(|sent| sent.elapsed() < lease);
        let elected = leads && caught_up;
        Self {
            elected,
            leader: elected && (alone || heard),
            term: metrics.current_term,
            current,
            since: None,
        }
    }
}

/// Waits until the leader may have changed, but not beyond `until`. After raft has stopped, no change is reported any
/// more. Then this always waits until `until`, so that callers that retry still pause.
pub async fn change_before(leadership: &mut watch::Receiver<Leadership>, until: tokio::time::Instant) {
    if let Ok(Err(_)) = tokio::time::timeout_at(until, leadership.changed()).await {
        tokio::time::sleep_until(until).await;
    }
}

/// What the library and the probes know of this leader's majority; `None` when this server does not lead.
fn seen_quorum(
    metrics: &RaftMetrics<Types>,
    probes: &AcceptedProbes,
    now: tokio::time::Instant,
) -> Option<Seen> {
    if metrics.state != ServerState::Leader || metrics.running_state.is_err() {
        return None;
    }
    let membership = metrics.membership_config.membership();
    // The library's own instants cannot be had; so read, it is never later than it was.
    let of_library = metrics.last_quorum_acked.as_ref();
    let of_library = of_library.and_then(|heard| now.checked_sub(heard.elapsed()));
    let of_probes = probes.by_majority(metrics.current_term, metrics.id, membership.get_joint_config());
    let accepted = metrics
        .heartbeat
        .iter()
        .flatten()
        .filter_map(|(follower, heard)| {
            let of_library = heard.as_ref().and_then(|heard| now.checked_sub(heard.elapsed()));
            Some((
                *follower,
                of_library.max(probes.by_follower(metrics.current_term, *follower))?,
            ))
        });
    Some(Seen {
        term: metrics.current_term,
        leader: metrics.id,
        voters: membership.get_joint_config().clone(),
        acknowledged: of_library.max(of_probes),
        accepted: accepted.collect(),
    })
}

/// The values that [`follow`] keeps up to date.
pub(crate) struct LeadershipSenders {
    /// Who leads.
    pub(crate) leadership: watch::Sender<Leadership>,
    /// This leader's contact with its majority.
    pub(crate) quorum: watch::Sender<Option<QuorumContact>>,
    /// When this server last had contact with a leader, which may be itself.
    pub(crate) last: LastContact,
}

/// Keeps `senders` up to date for as long as the library reports. `news` are those of its `metrics` that do not come with each entry.
pub(crate) async fn follow(
    mut metrics: MetricsWatch,
    mut news: RoleWatch,
    mut probes: watch::Receiver<AcceptedProbes>,
    senders: LeadershipSenders,
    clock: Arc<dyn Clock>,
    heartbeat: Duration,
    lease: Duration,
) {
    let LeadershipSenders {
        leadership,
        quorum,
        last,
    } = senders;
    let (mut clocks, mut tracker) = (ClockReadings::default(), ContactTracker::default());
    loop {
        let boot_now = clock.boot_instant();
        let now = tokio::time::Instant::now();
        clocks.note(boot_now, now, ROUND + lease);
        let (mut seen, of_quorum) = {
            let metrics = metrics.borrow_and_update();
            let of_quorum = seen_quorum(&metrics, &probes.borrow_and_update(), now);
            (
                Leadership::from_metrics(&metrics, of_quorum.as_ref(), lease),
                of_quorum,
            )
        };
        let leads = of_quorum.is_some();
        let contact = of_quorum.and_then(|seen| {
            // First, because the tracker counts on this server not to say that there is no leader after the time that is read below.
            let heard = if seen.is_alone() {
                Some(now)
            } else {
                seen.acknowledged
            };
            if let Some(at) = heard.filter(|at| now < *at + lease) {
                last.note(at);
            }
            tracker.update(clocks.on_boot_clock(seen), lease, clock.boot_instant())
        });
        quorum.send_replace(contact);
        let changed = leadership.send_if_modified(|known| {
            if seen.leader {
                let before = known.since.filter(|_| known.leader && known.term == seen.term);
                seen.since = Some(before.unwrap_or(now));
            }
            let changed = *known != seen;
            if changed {
                known.clone_from(&seen);
            }
            changed
        });
        if changed {
            tracing::info!(
                elected = seen.elected,
                leader = seen.leader,
                term = seen.term,
                current = seen.current.as_ref().map(|leader| leader.server.name.as_str()),
                "leadership"
            );
        }
        let has_ended = async {
            // A leader that has not caught up yet does so with one of the next entries.
            if seen.elected == leads {
                drop(tokio::time::timeout(LOOK_PAUSE, news.changed()).await);
            }
            // A lease runs out without a report.
            matches!(
                tokio::time::timeout(heartbeat, metrics.changed()).await,
                Ok(Err(_))
            )
        };
        tokio::select! {
            biased;
            // Little of the lease is left when the answer of a far server arrives.
            Ok(()) = probes.changed() => {}
            has_ended = has_ended => if has_ended {
                return end_lead(&leadership, &quorum);
            },
        }
    }
}

/// Says that this server does not lead, after the library has stopped.
fn end_lead(leadership: &watch::Sender<Leadership>, quorum: &watch::Sender<Option<QuorumContact>>) {
    leadership.send_modify(|known| {
        known.elected = false;
        known.leader = false;
        known.since = None;
    });
    quorum.send_replace(None);
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    /// Seen when a disk was full: until the process had ended, requests were sent to the leader it knew without a pause.
    #[tokio::test(start_paused = true)]
    async fn a_server_whose_raft_has_ended_waits_for_no_change_and_still_pauses() {
        let (senders, mut leadership) = watch::channel(Leadership::default());
        drop(senders);
        let until = Instant::now() + Duration::from_millis(20);
        change_before(&mut leadership, until).await;
        assert!(Instant::now() >= until);
    }
}
