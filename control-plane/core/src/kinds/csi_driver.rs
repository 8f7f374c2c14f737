//! CSIDrivers: how the volumes of a driver are attached and mounted. Source of the rules: Kubernetes.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use bosun_proto::Resource;
use bosun_proto::scalars::Time;
use bosun_proto::storage_v1::{CsiDriver, CsiDriverSpec};
use bosun_proto::volumes::DETACH_FENCES;

use super::{Column, Rules, age, or_none};
use crate::field_error::FieldError;
use crate::validation::check::Check;

static NO_SPEC: LazyLock<CsiDriverSpec> = LazyLock::new(CsiDriverSpec::default);

/// The first of each is the default.
const MODES: [&str; 2] = ["Persistent", "Ephemeral"];
const GROUP_POLICIES: [&str; 3] = ["ReadWriteOnceWithFSType", "File", "None"];

impl Rules for CsiDriver {
    fn fill_defaults(&mut self) {
        let spec = self.spec.get_or_insert_default();
        spec.attach_required.get_or_insert(true);
        spec.pod_info_on_mount.get_or_insert(false);
        spec.storage_capacity.get_or_insert(false);
        spec.requires_republish.get_or_insert(false);
        spec.se_linux_mount.get_or_insert(false);
        spec.fs_group_policy
            .get_or_insert_with(|| GROUP_POLICIES[0].into());
        if spec.volume_lifecycle_modes.is_empty() {
            spec.volume_lifecycle_modes.push(MODES[0].into());
        }
    }

    fn validate(&self) -> Vec<FieldError> {
        let spec = spec(self);
        Check::collect(|check| {
            let policy = spec.fs_group_policy.as_deref().unwrap_or_default();
            check.one_of("spec.fsGroupPolicy", policy, &GROUP_POLICIES);
            for mode in &spec.volume_lifecycle_modes {
                check.one_of("spec.volumeLifecycleModes", mode, &MODES);
            }
            let mut audiences = BTreeSet::new();
            check.each("spec.tokenRequests", &spec.token_requests, |check, request| {
                if !audiences.insert(request.audience.clone()) {
                    check.duplicate("audience", "an earlier request has the same audience");
                }
                if let Some(seconds) = request.expiration_seconds {
                    check.in_range("expirationSeconds", seconds, 600, 1 << 32);
                }
            });
            if let Some(seconds) = spec.node_allocatable_update_period_seconds {
                check.at_least("spec.nodeAllocatableUpdatePeriodSeconds", seconds, 10);
            }
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        let (old, new, way_out) = (spec(old), spec(self), "delete the CSIDriver and recreate it");
        Check::collect(|check| {
            check.unchanged(
                "spec.attachRequired",
                &old.attach_required,
                &new.attach_required,
                way_out,
            );
            let (old, new) = (&old.volume_lifecycle_modes, &new.volume_lifecycle_modes);
            check.unchanged("spec.volumeLifecycleModes", old, new, way_out);
        })
    }

    fn warnings(&self) -> Vec<String> {
        let spec = spec(self);
        let fences = self.metadata().annotations.get(DETACH_FENCES);
        let ignored = [
            (
                !spec.token_requests.is_empty(),
                "spec.tokenRequests",
                "the driver gets no tokens of pods",
            ),
            (
                spec.requires_republish == Some(true),
                "spec.requiresRepublish",
                "a volume is published once for each pod",
            ),
            (
                spec.storage_capacity == Some(true),
                "spec.storageCapacity",
                "pods are not placed by the driver's free space",
            ),
            (
                spec.se_linux_mount == Some(true),
                "spec.seLinuxMount",
                "mounts get no SELinux context",
            ),
            (
                spec.node_allocatable_update_period_seconds.is_some(),
                "spec.nodeAllocatableUpdatePeriodSeconds",
                "the limit is read when the driver registers",
            ),
            (
                spec.volume_lifecycle_modes.iter().any(|mode| mode == "Ephemeral"),
                "spec.volumeLifecycleModes: Ephemeral",
                "pods need a claim or an `ephemeral` volume",
            ),
            (
                fences.is_some() && spec.attach_required == Some(false),
                DETACH_FENCES,
                "nothing is detached without spec.attachRequired",
            ),
        ];
        ignored
            .into_iter()
            .filter(|(is_set, ..)| *is_set)
            .map(|(_, field, why)| format!("{field} is ignored: {why}"))
            .collect()
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("AttachRequired"),
        Column::new("PodInfoOnMount"),
        Column::new("StorageCapacity"),
        Column::new("TokenRequests"),
        Column::new("RequiresRepublish"),
        Column::new("Modes"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let spec = spec(self);
        let flag = |value: Option<bool>| value.unwrap_or(false).to_string();
        let audiences: Vec<&str> = spec
            .token_requests
            .iter()
            .map(|request| request.audience.as_str())
            .collect();
        vec![
            flag(spec.attach_required),
            flag(spec.pod_info_on_mount),
            flag(spec.storage_capacity),
            if audiences.is_empty() {
                "<unset>".into()
            } else {
                audiences.join(",")
            },
            flag(spec.requires_republish),
            or_none(&spec.volume_lifecycle_modes.join(",")),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

fn spec(driver: &CsiDriver) -> &CsiDriverSpec {
    driver.spec.as_ref().unwrap_or(&NO_SPEC)
}
