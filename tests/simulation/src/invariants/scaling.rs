//! An autoscaler keeps to its policy and its maximum, also across leaders. Only a wrong clock lets the policy's period pass.

use crate::evidence::{Evidence, Notes};
use crate::workload::autoscaler::replicas;

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    for seen in &notes.seen {
        let most = if seen.at < notes.in_time_until { 2 } else { 3 };
        if let Some(replicas) = replicas(&seen.object).filter(|replicas| !(1..=most).contains(replicas)) {
            return Err(format!(
                "{} has {replicas} replicas at {:?}",
                seen.object.key(),
                seen.at
            ));
        }
    }
    Ok(())
}
