//! Ephemeral containers as ordinary ones, so that the code for containers also checks and runs them.

use prost::Message;

use crate::core_v1::{Container, EphemeralContainer, EphemeralContainerCommon};

/// Part of `status.declaredFeatures` of a node whose agent runs ephemeral containers. Only servers of 0.6.0 read it.
pub const RUNS_EPHEMERAL_CONTAINERS: &str = "bosun.dev/ephemeral-containers";

const SAME_FIELDS: &str = "both messages have the same fields";

impl EphemeralContainer {
    /// The name of the container.
    pub fn name(&self) -> &str {
        self.ephemeral_container_common
            .as_ref()
            .map_or("", |common| &common.name)
    }

    /// All fields but `targetContainerName`.
    pub fn to_container(&self) -> Container {
        let encoded = self
            .ephemeral_container_common
            .as_ref()
            .map(Message::encode_to_vec);
        Container::decode(encoded.unwrap_or_default().as_slice()).expect(SAME_FIELDS)
    }

    /// Replaces all fields but `targetContainerName`.
    pub fn set_container(&mut self, container: &Container) {
        let common = EphemeralContainerCommon::decode(container.encode_to_vec().as_slice());
        self.ephemeral_container_common = Some(common.expect(SAME_FIELDS));
    }
}
