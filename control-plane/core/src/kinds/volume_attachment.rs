//! VolumeAttachments: requests to the attacher of a CSI driver. Source of the rules: Kubernetes.

use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::scalars::Time;
use bosun_proto::storage_v1::{VolumeAttachment, VolumeAttachmentSpec, VolumeAttachmentStatus};

use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

static NO_SPEC: LazyLock<VolumeAttachmentSpec> = LazyLock::new(VolumeAttachmentSpec::default);
static NO_STATUS: LazyLock<VolumeAttachmentStatus> = LazyLock::new(VolumeAttachmentStatus::default);

impl Rules for VolumeAttachment {
    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(VolumeAttachmentStatus::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        let spec = spec(self);
        let inline = spec
            .source
            .as_ref()
            .and_then(|source| source.inline_volume_spec.as_ref());
        Check::collect(|check| {
            check.required_text(
                "spec.attacher",
                &spec.attacher,
                names::csi_driver,
                "name the driver",
            );
            check.required_text(
                "spec.nodeName",
                &spec.node_name,
                names::dns_subdomain,
                "name the node",
            );
            let choice = "set either persistentVolumeName or inlineVolumeSpec";
            match (volume_name(self), inline) {
                (None, None) => check.required("spec.source", choice),
                (Some(_), Some(_)) => check.forbidden("spec.source", choice),
                (Some(name), None) => {
                    check.text("spec.source.persistentVolumeName", names::dns_subdomain(name));
                }
                (None, Some(_)) => {}
            }
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.unchanged("spec", spec(old), spec(self), "create another VolumeAttachment");
        })
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Attacher"),
        Column::new("PV"),
        Column::new("Node"),
        Column::new("Attached"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        vec![
            spec(self).attacher.clone(),
            volume_name(self).unwrap_or_default().to_owned(),
            spec(self).node_name.clone(),
            status(self).attached.to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// The spec; an empty one when there is none.
pub fn spec(attachment: &VolumeAttachment) -> &VolumeAttachmentSpec {
    attachment.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The status; an empty one when there is none.
pub fn status(attachment: &VolumeAttachment) -> &VolumeAttachmentStatus {
    attachment.status.as_ref().unwrap_or(&NO_STATUS)
}

/// The name of the PersistentVolume; `None` for an inline volume.
pub fn volume_name(attachment: &VolumeAttachment) -> Option<&str> {
    spec(attachment)
        .source
        .as_ref()?
        .persistent_volume_name
        .as_deref()
}
