//! Slow servers elect a leader, and keep it: if nothing else goes wrong, one leads all the time from some seconds after the loss of the last.

use std::time::Duration;

use crate::evidence::{Evidence, Notes};

/// For how long before the end of the faults there must be a leader. That leaves 6.9 s for the election. It takes half a second and
/// six fsyncs, if writes were waiting for the disks and a follower lacks them.
const LED_FOR: Duration = Duration::from_millis(300);

pub(super) fn check(evidence: &Evidence, notes: &Notes) -> Result<(), String> {
    let Some(looks) = &notes.looks_for_leader else {
        return Ok(());
    };
    let faults_end = evidence.shape.faults_end;
    // Over a slow network, the pause between two looks can be longer than `LED_FOR`. Then the look before counts.
    let has_late_look = looks.iter().any(|(at, _)| *at + LED_FOR >= faults_end);
    let window = if has_late_look { LED_FOR } else { 2 * LED_FOR };
    let mut last = looks
        .iter()
        .filter(|(at, _)| *at + window >= faults_end)
        .peekable();
    let losses = looks.windows(2).filter(|pair| pair[0].1 && !pair[1].1).count();
    if losses <= 1 && last.peek().is_some() && last.all(|(_, is_led)| *is_led) {
        return Ok(());
    }
    Err(format!("whether a server led: {looks:?}"))
}
