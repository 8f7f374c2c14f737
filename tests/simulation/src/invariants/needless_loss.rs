//! While no node is heard, the servers give up no pod before its pause limit. The fault is probably their own then, and no node could
//! take a replacement. Nobody runs `declare-off` here.

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_core::admission::disruption::reason::TAINT;
use bosun_core::kinds::pod;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::node_loss::{NODE_LOST, OnNodeLoss, pause_limit};

use crate::evidence::{Evidence, Notes};
use crate::world::epoch;

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let mut given_up = BTreeSet::new();
    // The time in a condition is that of the leader's wall clock.
    for seen in notes.seen.iter().take_while(|seen| seen.at < notes.in_time_until) {
        let Some((pod, decided)) =
            Pod::from_object(&seen.object).and_then(|pod| Some((pod, given_up_in(pod)?)))
        else {
            continue;
        };
        if !given_up.insert(&pod.metadata().uid) {
            continue;
        }
        let node = &pod::spec(pod).node_name;
        // A decision from before the silence may be committed, or reach the watcher, during the silence.
        let silence = notes.silences.iter().find(|silence| {
            silence.from <= decided && seen.at <= silence.to && silence.heard_before.contains(node)
        });
        let is_past_limit =
            |since: Duration| OnNodeLoss::of(pod).needs_lease() && since + pause_limit(pod) <= seen.at;
        if let Some(silence) = silence.filter(|silence| !is_past_limit(silence.from)) {
            return Err(format!(
                "{} on {node} was given up at {:?}, although no node was heard from {:?} to {:?}",
                pod.key(),
                seen.at,
                silence.from,
                silence.to
            ));
        }
    }
    Ok(())
}

/// The beginning of the second in which the servers gave up the pod.
fn given_up_in(pod: &Pod) -> Option<Duration> {
    // An eviction for a taint has the same condition.
    if pod::status(pod).reason != NODE_LOST {
        return None;
    }
    let disruption = pod::condition(pod, "DisruptionTarget").filter(|found| found.reason == TAINT)?;
    let seconds = disruption.last_transition_time?.seconds - epoch().timestamp();
    u64::try_from(seconds).ok().map(Duration::from_secs)
}
