//! What the loss of a node can do to an object.

use bosun_proto::Key;
use bosun_proto::previews_v1::NodeLossEffect;

/// Its name is the `outcome` of an effect, so it is never changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// All its pods get other nodes.
    Moves,
    /// They do, and other pods end for them.
    Preempts,
    /// They do, if an admission webhook or policy allows the new pods.
    MayMove,
    /// It competes with other workloads for the same capacity, and the faster one gets it.
    Competes,
    /// Another program decides, such as an operator or a provisioner.
    Unknown,
    /// Its data is only on the dead node.
    WaitsForData,
    /// Its pod is not replaced until a person says that the machine is off.
    WaitsForNode,
    /// No node takes a replacement, or none can be created.
    FitsNowhere,
    /// A Job fails, or loses a pod that it does not repeat.
    Fails,
    /// A pod has no controller.
    NotReplaced,
    /// A Service is without a backend for a time.
    Interrupted,
    /// A Service stays without a backend.
    NoBackend,
    /// No other node suits the pods of a CronJob.
    NoSuitableNode,
    /// Too few servers are left to decide anything.
    MajorityLost,
}

impl Outcome {
    /// Whether the object goes on without a person, as far as the servers know.
    pub fn survives(self) -> bool {
        match self {
            Self::Moves | Self::Preempts | Self::MayMove | Self::Unknown | Self::Interrupted => true,
            Self::Competes
            | Self::WaitsForData
            | Self::WaitsForNode
            | Self::FitsNowhere
            | Self::Fails
            | Self::NotReplaced
            | Self::NoBackend
            | Self::NoSuitableNode
            | Self::MajorityLost => false,
        }
    }

    pub(super) fn effect(self, message: impl Into<String>) -> NodeLossEffect {
        NodeLossEffect {
            outcome: self.word(),
            survives: Some(self.survives()),
            message: message.into(),
            ..NodeLossEffect::default()
        }
    }

    pub(super) fn effect_on(self, key: &Key, message: impl Into<String>) -> NodeLossEffect {
        NodeLossEffect {
            kind: key.kind.info().kind.to_owned(),
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
            ..self.effect(message)
        }
    }

    pub(super) fn word(self) -> String {
        format!("{self:?}")
    }
}
