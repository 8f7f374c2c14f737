//! How many pods may be missing, and how many surplus, while new pods replace old ones.

use bosun_proto::apps_v1::{DeploymentSpec, RollingUpdateDeployment};

use super::RECREATE;
use crate::kinds::pod_count::{percentage, rounded_down, rounded_up};

/// What `spec.strategy` allows, as numbers of pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeploymentBudget {
    /// How many pods may exist beyond `replicas`.
    pub surge: i32,
    /// How many of the `replicas` may be unavailable.
    pub unavailable: i32,
}

impl DeploymentBudget {
    /// Shares of surplus pods are rounded up, and those of missing ones down. If both come to 0, one pod may be missing,
    /// because nothing could be replaced otherwise. Source: Kubernetes.
    pub fn of(spec: &DeploymentSpec) -> Self {
        let replicas = spec.replicas.unwrap_or(1);
        let Some(rolling) = rolling(spec) else {
            return Self {
                surge: 0,
                unavailable: 0,
            };
        };
        let surge = rolling
            .max_surge
            .as_ref()
            .map_or(0, |count| rounded_up(count, replicas));
        let unavailable = rolling
            .max_unavailable
            .as_ref()
            .map_or(0, |count| rounded_down(count, replicas));
        let least = i32::from(surge == 0);
        Self {
            surge,
            unavailable: unavailable.max(least).min(replicas),
        }
    }

    /// The budget when a new pod can only start after an old one has ended, because both need the same port of a node.
    /// Then a share of missing pods is at least one pod, as it is without surplus pods. A number holds as it is, so that
    /// 0 keeps all pods.
    pub fn without_surplus(spec: &DeploymentSpec) -> Self {
        let budget = Self::of(spec);
        let unavailable = rolling(spec).and_then(|rolling| rolling.max_unavailable.as_ref());
        let is_share = unavailable
            .and_then(percentage)
            .is_some_and(|percent| percent > 0);
        Self {
            unavailable: budget
                .unavailable
                .max(i32::from(is_share))
                .min(spec.replicas.unwrap_or(1)),
            ..budget
        }
    }
}

fn rolling(spec: &DeploymentSpec) -> Option<&RollingUpdateDeployment> {
    let strategy = spec.strategy.as_ref()?;
    let rolling = strategy.rolling_update.as_ref();
    rolling.filter(|_| strategy.r#type != RECREATE)
}
