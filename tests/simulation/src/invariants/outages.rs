//! Servers that are away cost no work: if nothing else goes wrong, no pod that waits or may be paused for long is lost.

use std::time::Duration;

use bosun_core::kinds::pod;
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::node_loss::{NODE_LOST, pause_limit, waits_for_its_node};

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let pods = notes
        .seen
        .iter()
        // A restore kills paused pods.
        .filter(|seen| notes.restored.is_none_or(|restored| seen.at < restored))
        .filter_map(|seen| Some((seen.at, Pod::from_object(&seen.object)?)))
        .filter(|(at, found)| has_run_containers(notes, &pod::spec(found).node_name, *at))
        .map(|(_, found)| found);
    let mut protected =
        pods.filter(|pod| waits_for_its_node(pod) || pause_limit(pod) > Duration::from_mins(1));
    match protected.find(|pod| {
        pod.status
            .as_ref()
            .is_some_and(|status| status.reason == NODE_LOST)
    }) {
        Some(pod) if notes.is_only_outage => Err(format!("{} was lost", pod.key())),
        Some(_) | None => Ok(()),
    }
}

/// A node that has not run anything yet has no work to lose. Its agent may still be in its first join, which can take longer than the
/// short timeouts of nodes here.
fn has_run_containers(notes: &Notes, node: &str, until: Duration) -> bool {
    let mut lives = notes.lives.iter();
    lives.any(|life| life.node == node && life.from < until)
}
