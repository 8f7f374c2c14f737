//! An NFS export, and what the kernels of the nodes still have to write to it. A kernel keeps the writes of a container after the container
//! has ended, and for as long as it does not reach the NFS server.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::{Links, Lives};
use crate::settings::OBSERVER;

/// Where each node has the export mounted.
pub(super) const MOUNT_POINT: &str = "/export";
/// How long after a container's end a kernel writes by itself.
const WRITEBACK: Duration = Duration::from_secs(5);

/// The export. Clones are the same.
#[derive(Clone)]
pub(crate) struct Export {
    links: Links,
    lives: Lives,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// All containers that have had the export, in the order of their starts.
    writers: Vec<Writer>,
    late_write: Option<String>,
}

struct Writer {
    node: String,
    /// Its index in [`Lives`].
    life: usize,
    /// Its kernel has writes that the server has not.
    is_dirty: bool,
}

impl Export {
    pub(super) fn new(links: &Links, lives: &Lives) -> Self {
        Self {
            links: links.clone(),
            lives: lives.clone(),
            state: Arc::default(),
        }
    }

    /// A container starts, and writes for as long as it runs.
    pub(super) fn add_writer(&self, node: &str, life: usize) {
        self.state.lock().writers.push(Writer {
            node: node.to_owned(),
            life,
            is_dirty: true,
        });
    }

    /// Sends all that the node has buffered. False if the node is cut off from the server, which is on the observer's machine.
    pub(super) fn flush(&self, node: &str, now: Duration) -> bool {
        self.write(now, |writer, _| writer.node == node);
        self.links.joins(node, OBSERVER)
    }

    /// Sends the writes that kernels send by themselves.
    pub(crate) fn write_back(&self, now: Duration) {
        self.write(now, |_, end| end.is_none_or(|end| end + WRITEBACK <= now));
    }

    /// `is_due` gets each writer with the time of its end.
    fn write(&self, now: Duration, is_due: impl Fn(&Writer, Option<Duration>) -> bool) {
        let State { writers, late_write } = &mut *self.state.lock();
        for index in 0..writers.len() {
            let writer = &writers[index];
            let end = self.lives.end_of(writer.life);
            if !writer.is_dirty || !is_due(writer, end) || !self.links.joins(&writer.node, OBSERVER) {
                continue;
            }
            if let Some(later) = writers[index..].iter().find(|later| later.node != writer.node) {
                late_write.get_or_insert_with(|| {
                    format!(
                        "at {now:?}, the kernel of {} overwrites what a later pod on {} has written",
                        writer.node, later.node
                    )
                });
            }
            writers[index].is_dirty = end.is_none();
        }
    }

    /// The node's kernel is gone, with its buffers.
    pub(super) fn lose_power(&self, node: &str) {
        for writer in self
            .state
            .lock()
            .writers
            .iter_mut()
            .filter(|writer| writer.node == node)
        {
            writer.is_dirty = false;
        }
    }

    /// The first write that has reached the server after a container on another node had started.
    pub(crate) fn late_write(&self) -> Option<String> {
        self.state.lock().late_write.clone()
    }

    /// Whether containers on several nodes have had the export.
    pub(crate) fn has_moved(&self) -> bool {
        self.state
            .lock()
            .writers
            .windows(2)
            .any(|pair| pair[0].node != pair[1].node)
    }
}
