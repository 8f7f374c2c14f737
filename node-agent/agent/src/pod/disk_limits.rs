//! How much disk space a pod may use, by `emptyDir.sizeLimit` and the limits of `ephemeral-storage`, and whether it uses more.
//! Pure; the agent measures. Source of the rules: the kubelet.

use std::collections::BTreeMap;

use bosun_proto::core_v1::{Container, PodSpec};
use bosun_proto::scalars::{Amount, Quantity};

use super::PodRecord;
use super::eviction::{ScarceResource, is_critical};

/// The limits of a pod, in bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskLimits {
    /// Its emptyDir volumes on disk, each with its limit if it has one. The kernel enforces the limits of those in memory.
    volumes: BTreeMap<String, Option<u64>>,
    /// The containers that have a limit.
    containers: BTreeMap<String, u64>,
    /// For these volumes and all containers together; 0 for none.
    total: u64,
}

/// What a pod uses, in bytes by name.
#[derive(Debug, Default)]
pub struct DiskUsage {
    /// The volumes of [`DiskLimits::volumes`].
    pub volumes: BTreeMap<String, u64>,
    /// The output and the writable layer of each running container.
    pub containers: BTreeMap<String, u64>,
}

impl DiskLimits {
    /// The limits to check now. `None` if the pod has none, may not be evicted, or is ending anyway.
    pub fn of(record: &PodRecord) -> Option<Self> {
        if record.ending.is_some() || is_critical(record) {
            return None;
        }
        Self::of_spec(record.pod.spec.as_deref()?)
    }

    /// `None` if the spec has no limit.
    pub(super) fn of_spec(spec: &PodSpec) -> Option<Self> {
        let volumes = spec.volumes.iter().filter_map(|volume| {
            let empty = volume.volume_source.as_ref()?.empty_dir.as_deref()?;
            (empty.medium != "Memory")
                .then(|| (volume.name.clone(), empty.size_limit.as_ref().and_then(bytes)))
        });
        let containers = spec.init_containers.iter().chain(&spec.containers);
        let containers = containers.filter_map(|container| Some((limit(container)?, container)));
        let limits = Self {
            volumes: volumes.collect(),
            containers: containers
                .map(|(limit, container)| (container.name.clone(), limit))
                .collect(),
            total: total(spec),
        };
        (limits.total > 0 || limits.volumes.values().any(Option::is_some)).then_some(limits)
    }

    /// The names of the volumes to measure.
    pub fn volumes(&self) -> impl Iterator<Item = &String> {
        let counted = self
            .volumes
            .iter()
            .filter(|(_, limit)| limit.is_some() || self.total > 0);
        counted.map(|(name, _)| name)
    }

    /// Whether the containers have to be measured, too.
    pub fn counts_containers(&self) -> bool {
        self.total > 0
    }

    /// Which limit is exceeded, for users.
    pub fn exceeded(&self, usage: &DiskUsage) -> Option<String> {
        let of_volume = usage.volumes.iter().find_map(|(name, used)| {
            let limit = (*self.volumes.get(name)?)?;
            excess(
                &format!("The emptyDir volume {name:?}"),
                *used,
                "its sizeLimit",
                limit,
            )
        });
        let of_container = usage.containers.iter().find_map(|(name, used)| {
            let limit = *self.containers.get(name)?;
            excess(
                &format!("The container {name:?}"),
                *used,
                "its ephemeral-storage limit",
                limit,
            )
        });
        let used = usage.volumes.values().chain(usage.containers.values()).sum();
        let of_pod = excess(
            "The pod",
            used,
            "its containers' total ephemeral-storage limit",
            self.total,
        );
        of_volume.or(of_container).or(of_pod)
    }
}

fn excess(subject: &str, used: u64, limit_name: &str, limit: u64) -> Option<String> {
    (limit > 0 && used > limit).then(|| {
        let limit = Amount::from_bytes(i64::try_from(limit).unwrap_or(i64::MAX));
        format!("{subject} uses {used} bytes of disk space, more than {limit_name} of {limit}. Raise the limit, or write less.")
    })
}

/// The highest sum of the limits of containers that run at the same time. Those without a limit add nothing.
fn total(spec: &PodSpec) -> u64 {
    let (mut sidecars, mut highest) = (0_u64, 0_u64);
    for container in &spec.init_containers {
        let with_sidecars = sidecars.saturating_add(limit(container).unwrap_or(0));
        highest = highest.max(with_sidecars);
        if container.is_sidecar() {
            sidecars = with_sidecars;
        }
    }
    let limits = spec.containers.iter().filter_map(limit);
    limits.fold(sidecars, u64::saturating_add).max(highest)
}

fn limit(container: &Container) -> Option<u64> {
    bytes(
        container
            .resources
            .as_ref()?
            .limits
            .get(ScarceResource::Disk.resource())?,
    )
}

/// `None` for 0, which means no limit.
fn bytes(quantity: &Quantity) -> Option<u64> {
    let bytes = u64::try_from(quantity.amount().ok()?.value()).ok();
    bytes.filter(|bytes| *bytes > 0)
}

#[cfg(test)]
mod tests {
    use super::super::lifecycle::evict_over_limit;
    use super::super::status::status;
    use super::super::testing::{at, life};
    use super::*;

    const VOLUMES: &str = r#", "volumes": [{"name": "small", "emptyDir": {"sizeLimit": "10"}}, {"name": "free", "emptyDir": {}},
        {"name": "memory", "emptyDir": {"medium": "Memory", "sizeLimit": "10"}}]"#;

    fn limited(name: &str, limit: u64, more: &str) -> String {
        format!(
            r#"{{"name": "{name}", "command": ["run"], "resources": {{"limits": {{"ephemeral-storage": "{limit}"}}}} {more}}}"#
        )
    }

    #[test]
    fn volumes_containers_and_the_pod_each_have_a_limit() {
        let init = [
            limited("side", 20, r#", "restartPolicy": "Always""#),
            limited("init", 40, ""),
        ];
        let record = life(
            "Never",
            &init,
            &[limited("a", 30, ""), limited("b", 50, "")],
            VOLUMES,
        )
        .record;
        let limits = DiskLimits::of(&record).unwrap();
        assert_eq!(limits.volumes().collect::<Vec<_>>(), ["free", "small"]);
        for (small, free, container, expected) in [
            (10, 60, 30, None),
            (11, 0, 0, Some("The emptyDir volume \"small\" uses 11 bytes")),
            (0, 0, 31, Some("The container \"a\" uses 31 bytes")),
            (10, 61, 30, Some("The pod uses 101 bytes")),
        ] {
            let usage = DiskUsage {
                volumes: [("small".to_owned(), small), ("free".to_owned(), free)].into(),
                containers: [("a".to_owned(), container)].into(),
            };
            let found = limits.exceeded(&usage);
            assert_eq!(
                found.as_deref().and_then(|text| text.split(" of disk").next()),
                expected
            );
        }
    }

    #[test]
    fn critical_pods_and_a_limit_of_zero_are_exempt() {
        let of = |limit, more| DiskLimits::of(&life("Never", &[], &[limited("a", limit, "")], more).record);
        assert!(of(1, "").is_some());
        assert_eq!(of(0, ""), None);
        assert_eq!(of(1, r#", "priority": 2000000000"#), None);
    }

    #[test]
    fn a_pod_over_its_limit_has_failed_by_itself() {
        let mut life = life("Always", &[], &[limited("a", 1, "")], "");
        evict_over_limit(&mut life.record, "too much".to_owned(), at(0));
        life.step();
        let status = status(&mut life.record, &life.node, at(1));
        assert_eq!(
            [status.phase, status.reason, status.message],
            ["Failed", "Evicted", "too much"]
        );
        assert!(
            status
                .conditions
                .iter()
                .all(|condition| condition.r#type != "DisruptionTarget")
        );
    }
}
