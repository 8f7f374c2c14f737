//! What the agents have measured, for autoscalers. Only the leader has it: it is not replicated, and `apply` never reads it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bosun_proto::Time;
use bosun_proto::node::NodeUsage;

use super::Snapshot;

/// The latest measurement of each node, by the node's name.
pub type Measurements = BTreeMap<String, Measurement>;

/// What the containers of one node use.
#[derive(Clone, Debug)]
pub struct Measurement {
    /// When it arrived, by the leader's clock. The node's clock may be wrong.
    pub time: Time,
    /// What the agent has sent.
    pub usage: Arc<NodeUsage>,
}

impl Snapshot {
    /// The same state with these measurements for decisions.
    #[must_use]
    pub fn with_measurements(mut self, measurements: Arc<Measurements>) -> Self {
        self.measurements = Some(measurements);
        self
    }

    /// The latest measurement of a node, however old it is.
    pub fn measurement(&self, node: &str) -> Option<&Measurement> {
        self.measurements.as_ref()?.get(node)
    }
}
