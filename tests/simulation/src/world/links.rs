//! Which machines can reach which, and how long their bytes wait. The simulator knows cuts, too, but there a call over a cut link fails
//! at once, while in the world it waits. It knows neither a bandwidth nor a packet that TCP sends again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::{Trace, elapsed};
use crate::dice::Dice;
use crate::faults::FaultKind;
use crate::rare_paths::RarePath;

/// The payload of a packet on Ethernet.
const PACKET_BYTES: usize = 1_460;
/// After this time, TCP sends a lost packet again. The time doubles with each further loss. Source: `TCP_RTO_MIN` of Linux.
const RETRANSMISSION: Duration = Duration::from_millis(200);
/// The time doubles at most so often.
const LOSSES_MAX: u32 = 6;

/// A sender and a receiver.
type Direction = (String, String);

/// What is wrong with one direction of a link that still carries bytes.
#[derive(Clone, Copy, Default)]
pub(crate) struct Impairment {
    /// All connections share this rate.
    pub(crate) bytes_per_second: Option<u64>,
    pub(crate) loss_percent: u64,
}

/// All links. Clones share them.
#[derive(Clone)]
pub(crate) struct Links(Arc<Mutex<State>>);

struct State {
    cut: BTreeSet<Direction>,
    impaired: BTreeMap<Direction, Impairment>,
    /// When a narrow link has carried all packets that wait for it.
    free_at: BTreeMap<Direction, Duration>,
    dice: Dice,
    trace: Trace,
}

impl Links {
    pub(super) fn new(seed: u64, trace: &Trace) -> Self {
        Self(Arc::new(Mutex::new(State {
            cut: BTreeSet::new(),
            impaired: BTreeMap::new(),
            free_at: BTreeMap::new(),
            dice: Dice::new(seed, "links"),
            trace: trace.clone(),
        })))
    }

    /// Replaces all cuts and impairments.
    pub(crate) fn set(&self, cut: BTreeSet<Direction>, impaired: BTreeMap<Direction, Impairment>) {
        let mut state = self.0.lock();
        (state.cut, state.impaired) = (cut, impaired);
    }

    /// Whether a connection between the two can be made: it takes both ways.
    pub(crate) fn joins(&self, one: &str, other: &str) -> bool {
        let state = self.0.lock();
        let mut cut = state.cut.iter();
        !cut.any(|(from, to)| (from == one && to == other) || (from == other && to == one))
    }

    /// Takes the beginning of `length` bytes. Returns how many bytes it has taken, and how long they have to wait.
    pub(super) fn take(&self, direction: &Direction, length: usize) -> (usize, Duration) {
        let state = &mut *self.0.lock();
        let Some(impairment) = state.impaired.get(direction) else {
            return (length, Duration::ZERO);
        };
        let (length, mut wait) = (length.min(PACKET_BYTES), Duration::ZERO);
        if let Some(rate) = impairment.bytes_per_second {
            state.trace.reach(RarePath::Fault(FaultKind::NarrowLinks));
            let (now, free_at) = (elapsed(), state.free_at.entry(direction.clone()).or_default());
            *free_at = now.max(*free_at) + Duration::from_micros(length as u64 * 1_000_000 / rate);
            wait = free_at.saturating_sub(now);
        }
        for losses in (0..LOSSES_MAX).take_while(|_| state.dice.below(100) < impairment.loss_percent) {
            state.trace.reach(RarePath::Fault(FaultKind::LossyLinks));
            wait += RETRANSMISSION * (1 << losses);
        }
        (length, wait)
    }
}
