//! How many pods wait for a node, and how large they are. Controllers limit that.

use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use imbl::OrdMap;
use prost::Message;

use super::index::Uid;
use crate::kinds::{self, pod};

/// Part of the indexes of the state.
#[derive(Clone, Debug, Default)]
pub struct WaitingPods {
    /// Has no zeros.
    by_controller: OrdMap<Uid, usize>,
    bytes: usize,
}

impl WaitingPods {
    /// An object counts with at least this many bytes, so that a limit of bytes also limits the number of small ones.
    pub const OBJECT_BYTES_MIN: usize = 4_000;

    /// How many of them the controller with this uid has.
    pub fn count_of(&self, uid: &str) -> usize {
        self.by_controller.get(&Uid::new(uid)).copied().unwrap_or(0)
    }

    /// The encoded size of all of them, each with at least [`Self::OBJECT_BYTES_MIN`].
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn update(&mut self, old: Option<&Pod>, new: Option<&Pod>) {
        let (old, new) = (old.filter(|pod| waits(pod)), new.filter(|pod| waits(pod)));
        let size = |pod: &Pod| pod.encoded_len().max(Self::OBJECT_BYTES_MIN);
        self.bytes = self.bytes + new.map_or(0, size) - old.map_or(0, size);
        let controller = |pod: &Pod| kinds::controller_of(pod.metadata()).map(|owner| Uid::new(&owner.uid));
        let (was, is) = (old.and_then(controller), new.and_then(controller));
        if was == is {
            return;
        }
        if let Some(uid) = is {
            *self.by_controller.entry(uid).or_default() += 1;
        }
        if let Some(uid) = was {
            match self.by_controller.get_mut(&uid) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(self.by_controller.remove(&uid)),
            }
        }
    }
}

/// A pod whose template names a node waits, too: until the scheduler has accepted it, the room on that node limits nothing.
fn waits(pod: &Pod) -> bool {
    (pod::spec(pod).node_name.is_empty() && pod::is_active(pod)) || pod::awaits_node_admission(pod)
}
