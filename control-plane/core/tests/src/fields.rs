//! Which component may write which fields: the table behind docs/design/field-owners.md, checked for every plan that a test
//! carries out.

use bosun_core::state::{Snapshot, Write};
use bosun_proto::{Kind, Object};
use serde_json::Value;

/// The rights of a component.
struct Rights {
    component: &'static str,
    /// Kinds that it creates.
    creates: &'static [Kind],
    /// Kinds that it deletes; `None` for all.
    removes: Option<&'static [Kind]>,
    /// Fields that it changes, by kind (`None` for all) and beginning of the path.
    changes: &'static [(Option<Kind>, &'static [&'static str])],
    counts: bool,
}

/// The fields that a deletion changes.
const ENDING: &[&str] = &["metadata.deletion", "metadata.finalizers", "metadata.generation"];
const OWNERS: &[&str] = &["metadata.ownerReferences"];
const BINDING: &[&str] = &[
    "metadata.annotations.pv.kubernetes.io/bind-completed",
    "metadata.annotations.pv.kubernetes.io/bound-by-controller",
];
const HOLDERS: &[&str] = &["metadata.annotations.bosun.dev/holders"];

const RIGHTS: &[Rights] = &[
    Rights {
        component: "volume-holder-controller",
        creates: &[],
        removes: Some(&[]),
        changes: &[(Some(Kind::PersistentVolume), HOLDERS)],
        counts: false,
    },
    Rights {
        component: "webhook-backend-controller",
        creates: &[Kind::ConfigMap],
        removes: Some(&[Kind::ConfigMap]),
        changes: &[(Some(Kind::ConfigMap), &["data"])],
        counts: false,
    },
    Rights {
        component: "pull-secret-controller",
        creates: &[],
        removes: Some(&[]),
        changes: &[(Some(Kind::Pod), &["spec.imagePullSecrets", "metadata.generation"])],
        counts: false,
    },
    Rights {
        component: "job-controller",
        creates: &[Kind::Pod, Kind::LostPod],
        removes: Some(&[Kind::Pod]),
        changes: &[
            (Some(Kind::LostPod), &["counted", "repeated", "replaced"]),
            (Some(Kind::Job), &["status"]),
            (Some(Kind::Pod), ENDING),
            (Some(Kind::Pod), OWNERS),
        ],
        counts: true,
    },
    Rights {
        component: "cronjob-controller",
        creates: &[Kind::Job],
        removes: Some(&[Kind::Job]),
        changes: &[
            (
                Some(Kind::CronJob),
                &[
                    "status",
                    "metadata.annotations.bosun.dev/schedule-since",
                    "metadata.annotations.bosun.dev/queued",
                    "metadata.annotations.bosun.dev/schedule-resumes",
                    "metadata.annotations.bosun.dev/last-result",
                    "metadata.annotations.bosun.dev/trigger",
                    "metadata.annotations.bosun.dev/trigger-parameters",
                    "metadata.annotations.bosun.dev/unstarted",
                    "metadata.annotations.bosun.dev/longest-runs",
                ],
            ),
            (Some(Kind::Job), &["status.conditions"]),
            (Some(Kind::Job), ENDING),
        ],
        counts: false,
    },
    Rights {
        component: "deployment-controller",
        creates: &[Kind::ReplicaSet],
        removes: Some(&[Kind::ReplicaSet]),
        changes: &[
            (
                Some(Kind::Deployment),
                &["status", "metadata.annotations.deployment.kubernetes.io/revision"],
            ),
            (
                Some(Kind::ReplicaSet),
                &["spec.replicas", "spec.minReadySeconds", "metadata.annotations"],
            ),
            (Some(Kind::ReplicaSet), ENDING),
            (Some(Kind::ReplicaSet), OWNERS),
        ],
        counts: false,
    },
    Rights {
        component: "replicaset-controller",
        creates: &[Kind::Pod],
        removes: Some(&[Kind::Pod]),
        changes: &[
            (Some(Kind::ReplicaSet), &["status"]),
            (Some(Kind::Pod), ENDING),
            (Some(Kind::Pod), OWNERS),
        ],
        counts: false,
    },
    Rights {
        component: "replication-controller",
        creates: &[Kind::Pod],
        removes: Some(&[Kind::Pod]),
        changes: &[
            (Some(Kind::ReplicationController), &["status"]),
            (Some(Kind::Pod), ENDING),
            (Some(Kind::Pod), OWNERS),
        ],
        counts: false,
    },
    Rights {
        component: "horizontal-pod-autoscaler",
        creates: &[],
        removes: Some(&[]),
        changes: &[
            (Some(Kind::HorizontalPodAutoscaler), &["status"]),
            (
                None,
                &["spec.replicas", "metadata.generation", "metadata.managedFields"],
            ),
            // Its definition says where the replicas are.
            (Some(Kind::CustomObject), &["spec"]),
        ],
        counts: false,
    },
    Rights {
        component: "statefulset-controller",
        creates: &[Kind::Pod, Kind::PersistentVolumeClaim, Kind::ControllerRevision],
        removes: Some(&[Kind::Pod, Kind::ControllerRevision]),
        changes: &[
            (Some(Kind::StatefulSet), &["status"]),
            (Some(Kind::Pod), ENDING),
            (Some(Kind::Pod), OWNERS),
            // Those of the pod's name.
            (Some(Kind::Pod), &["metadata.labels"]),
            (Some(Kind::PersistentVolumeClaim), OWNERS),
            (Some(Kind::ControllerRevision), &["revision"]),
            (Some(Kind::ControllerRevision), OWNERS),
        ],
        counts: false,
    },
    Rights {
        component: "daemonset-controller",
        creates: &[Kind::Pod, Kind::ControllerRevision],
        removes: Some(&[Kind::Pod, Kind::ControllerRevision]),
        changes: &[
            (Some(Kind::DaemonSet), &["status"]),
            (Some(Kind::Pod), ENDING),
            (Some(Kind::Pod), OWNERS),
            (Some(Kind::ControllerRevision), &["revision"]),
            (Some(Kind::ControllerRevision), OWNERS),
        ],
        counts: false,
    },
    Rights {
        component: "ttl-controller",
        creates: &[],
        removes: Some(&[Kind::Job, Kind::Event, Kind::Invitation, Kind::LostPod]),
        changes: &[(Some(Kind::Job), ENDING), (Some(Kind::Event), ENDING)],
        counts: false,
    },
    Rights {
        component: "garbage-collector",
        creates: &[Kind::LostPod],
        removes: None,
        // No other component reports that pods whose node does not exist are lost.
        changes: &[(None, ENDING), (None, OWNERS), (Some(Kind::Pod), &["status"])],
        counts: true,
    },
    Rights {
        component: "namespace-controller",
        creates: &[Kind::Namespace],
        removes: None,
        changes: &[
            (None, ENDING),
            (Some(Kind::Namespace), &["status", "spec.finalizers"]),
        ],
        counts: false,
    },
    Rights {
        component: "node-controller",
        creates: &[Kind::LostPod],
        removes: Some(&[Kind::Pod]),
        changes: &[
            (
                Some(Kind::Node),
                &["status.conditions", "spec.taints", "metadata.generation"],
            ),
            (Some(Kind::PersistentVolume), HOLDERS),
            (Some(Kind::Pod), &["status"]),
            (Some(Kind::Pod), ENDING),
        ],
        counts: true,
    },
    Rights {
        component: "pod-garbage-collector",
        creates: &[],
        removes: Some(&[Kind::Pod]),
        changes: &[(Some(Kind::Pod), ENDING)],
        counts: false,
    },
    Rights {
        component: "event-garbage-collector",
        creates: &[],
        removes: Some(&[Kind::Event]),
        changes: &[(Some(Kind::Event), ENDING)],
        counts: false,
    },
    Rights {
        component: "taint-eviction-controller",
        creates: &[Kind::LostPod],
        removes: Some(&[Kind::Pod]),
        changes: &[(Some(Kind::Pod), &["status"]), (Some(Kind::Pod), ENDING)],
        counts: true,
    },
    Rights {
        component: "disruption-controller",
        creates: &[],
        removes: Some(&[]),
        changes: &[(Some(Kind::PodDisruptionBudget), &["status"])],
        counts: false,
    },
    Rights {
        component: "resourcequota-controller",
        creates: &[],
        removes: Some(&[]),
        changes: &[(Some(Kind::ResourceQuota), &["status"])],
        counts: false,
    },
    Rights {
        component: "endpoint-controller",
        creates: &[Kind::EndpointSlice, Kind::Endpoints],
        removes: Some(&[Kind::EndpointSlice, Kind::Endpoints]),
        changes: &[(Some(Kind::EndpointSlice), &[""]), (Some(Kind::Endpoints), &[""])],
        counts: false,
    },
    Rights {
        component: "service-controller",
        creates: &[],
        removes: Some(&[]),
        changes: &[(Some(Kind::Service), &["status"])],
        counts: false,
    },
    Rights {
        component: "node-ipam-controller",
        creates: &[],
        removes: Some(&[]),
        changes: &[(Some(Kind::Node), &["spec.podCIDR", "metadata.generation"])],
        counts: false,
    },
    Rights {
        component: "loaded-image-controller",
        creates: &[],
        removes: Some(&[]),
        changes: &[(Some(Kind::LoadedImage), &["status"])],
        counts: false,
    },
    Rights {
        component: "image-prefetch-controller",
        creates: &[Kind::ImagePrefetch],
        removes: Some(&[Kind::ImagePrefetch]),
        changes: &[(
            Some(Kind::ImagePrefetch),
            &["spec", "status", "metadata.generation"],
        )],
        counts: false,
    },
    Rights {
        component: "notification-controller",
        creates: &[Kind::Job],
        removes: Some(&[]),
        changes: &[(Some(Kind::Notification), &["status"])],
        counts: false,
    },
    Rights {
        component: "ephemeral-volume-controller",
        creates: &[Kind::PersistentVolumeClaim],
        removes: Some(&[Kind::PersistentVolumeClaim]),
        changes: &[(Some(Kind::PersistentVolumeClaim), ENDING)],
        counts: false,
    },
    Rights {
        component: "spare-volume-controller",
        creates: &[],
        removes: Some(&[Kind::PersistentVolumeClaim]),
        changes: &[(Some(Kind::PersistentVolumeClaim), ENDING)],
        counts: false,
    },
    Rights {
        component: "attachdetach-controller",
        creates: &[Kind::VolumeAttachment],
        removes: Some(&[Kind::VolumeAttachment]),
        changes: &[
            (Some(Kind::VolumeAttachment), ENDING),
            (
                Some(Kind::PersistentVolume),
                &["metadata.annotations.bosun.dev/holders"],
            ),
        ],
        counts: false,
    },
    Rights {
        component: "persistentvolume-controller",
        creates: &[],
        removes: Some(&[Kind::PersistentVolume, Kind::PersistentVolumeClaim]),
        changes: &[
            (None, BINDING),
            (
                Some(Kind::PersistentVolume),
                &["status", "spec.claimRef", "spec.capacity"],
            ),
            (
                Some(Kind::PersistentVolumeClaim),
                &[
                    "metadata.annotations.volume.kubernetes.io/storage-provisioner",
                    "metadata.annotations.volume.beta.kubernetes.io/storage-provisioner",
                ],
            ),
            // It keeps data that its policy would delete, and does the reverse only for the clone of a backup.
            (
                Some(Kind::PersistentVolume),
                &[
                    "spec.persistentVolumeReclaimPolicy",
                    "metadata.annotations.bosun.dev/deleted-by-provisioner",
                    "metadata.annotations.bosun.dev/ephemeral",
                ],
            ),
            (Some(Kind::PersistentVolume), ENDING),
            (
                Some(Kind::PersistentVolumeClaim),
                &["status", "spec.volumeName", "spec.storageClassName"],
            ),
            (Some(Kind::PersistentVolumeClaim), ENDING),
        ],
        counts: false,
    },
    Rights {
        component: "backup-secret-controller",
        creates: &[Kind::Secret],
        removes: Some(&[]),
        changes: &[
            (Some(Kind::Secret), &["data"]),
            (
                Some(Kind::PersistentVolumeClaim),
                &["metadata.annotations.bosun.dev/undelete"],
            ),
        ],
        counts: false,
    },
    Rights {
        component: "restored-claim-controller",
        creates: &[Kind::Job],
        removes: Some(&[Kind::Job]),
        changes: &[
            (
                Some(Kind::PersistentVolume),
                &[
                    "metadata.annotations.bosun.dev/generation",
                    "status.generationBeforeRestore",
                ],
            ),
            (Some(Kind::PersistentVolumeClaim), &["status.conditions"]),
        ],
        counts: false,
    },
    Rights {
        component: "volume-swap-controller",
        creates: &[Kind::PersistentVolume, Kind::PersistentVolumeClaim],
        removes: Some(&[Kind::PersistentVolumeClaim, Kind::Pod]),
        changes: &[
            (None, BINDING),
            (
                Some(Kind::PersistentVolume),
                &[
                    "metadata.annotations.bosun.dev/directory-owner",
                    "metadata.annotations.bosun.dev/generation",
                    "metadata.annotations.bosun.dev/newer-generation",
                    // The volume of an unclaimed directory gets the whole spec of its claim.
                    "spec",
                    "status",
                ],
            ),
            (
                Some(Kind::PersistentVolumeClaim),
                &[
                    "metadata.annotations.bosun.dev/adopt",
                    "metadata.annotations.bosun.dev/deadline",
                    "metadata.annotations.bosun.dev/renew",
                ],
            ),
            (Some(Kind::PersistentVolumeClaim), ENDING),
            (
                Some(Kind::PersistentVolumeClaim),
                &["status", "spec.volumeName", "spec.storageClassName"],
            ),
            (Some(Kind::Pod), &["status.conditions"]),
            (Some(Kind::Pod), ENDING),
        ],
        counts: false,
    },
    Rights {
        component: "default-scheduler",
        // With a pod that needs one.
        creates: &[Kind::PersistentVolume],
        removes: Some(&[]),
        changes: &[
            (None, BINDING),
            // Conditions, the nomination, and the failure of pods whose node refuses them.
            (Some(Kind::Pod), &["status"]),
            // Pods that are preempted.
            (Some(Kind::Pod), ENDING),
            // The volumes of the pod's claims.
            (Some(Kind::PersistentVolume), HOLDERS),
            (Some(Kind::PersistentVolume), &["status", "spec.claimRef"]),
            (
                Some(Kind::PersistentVolumeClaim),
                &[
                    "status",
                    "spec.volumeName",
                    "metadata.annotations.bosun.dev/used-by",
                    "metadata.annotations.volume.kubernetes.io/selected-node",
                ],
            ),
        ],
        counts: true,
    },
];

/// Whether a component may do all of these writes.
///
/// # Errors
/// The first write that the component may not make.
pub(crate) fn check(snapshot: &Snapshot, component: &str, writes: &[Write]) -> Result<(), String> {
    let rights = RIGHTS.iter().find(|rights| rights.component == component);
    let rights = rights.ok_or_else(|| format!("{component} is not in the table of fields.rs"))?;
    writes.iter().try_for_each(|write| {
        let kind = write.key().kind;
        let allowed = match write {
            Write::Create(_) => rights.creates.contains(&kind),
            Write::Delete { .. } => rights.removes.is_none_or(|kinds| kinds.contains(&kind)),
            Write::Count(_) => rights.counts,
            Write::Progress(_) => component == "job-controller",
            Write::Bind { .. } => component == "default-scheduler",
            Write::UseKey { .. } => false,
            Write::Expect { .. } => true,
            Write::Replace { object, .. } => return may_change(rights, snapshot, object),
        };
        if allowed {
            Ok(())
        } else {
            Err(format!(
                "{component} may not do this to {}: {write:?}",
                write.key()
            ))
        }
    })
}

fn may_change(rights: &Rights, snapshot: &Snapshot, object: &Object) -> Result<(), String> {
    // An outdated write fails its precondition anyway.
    let Some(stored) = snapshot.get(&object.key()) else {
        return Ok(());
    };
    if stored.metadata().resource_version != object.metadata().resource_version {
        return Ok(());
    }
    let mut changed = Vec::new();
    differences(&stored.to_json(), &object.to_json(), String::new(), &mut changed);
    let owned = |path: &String| {
        let fields = rights
            .changes
            .iter()
            .filter(|(kind, _)| kind.is_none_or(|kind| kind == object.kind()));
        fields
            .flat_map(|(_, fields)| *fields)
            .any(|field| path.starts_with(field))
    };
    match changed.iter().find(|path| !owned(path)) {
        None => Ok(()),
        Some(path) => Err(format!(
            "{} may not change {path} of {}",
            rights.component,
            object.key()
        )),
    }
}

/// The paths at which two objects differ; a list is one value.
fn differences(old: &Value, new: &Value, path: String, found: &mut Vec<String>) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            let fields = old
                .keys()
                .chain(new.keys().filter(|field| !old.contains_key(*field)));
            for field in fields.filter(|field| old.get(*field) != new.get(*field)) {
                let below = if path.is_empty() {
                    field.clone()
                } else {
                    format!("{path}.{field}")
                };
                let empty = Value::Object(serde_json::Map::new());
                let (old, new) = (old.get(field), new.get(field));
                let missing = if old.or(new).is_some_and(Value::is_object) {
                    &empty
                } else {
                    &Value::Null
                };
                differences(old.unwrap_or(missing), new.unwrap_or(missing), below, found);
            }
        }
        (old, new) if old != new => found.push(path),
        _ => {}
    }
}
