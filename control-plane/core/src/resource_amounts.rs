//! Sums of the resources that pods request.

use std::collections::BTreeMap;

use bosun_proto::core_v1::{NodeStatus, PodSpec};
use bosun_proto::scalars::Quantity;

/// Amounts by resource: `cpu` in thousandths, everything else in whole units (bytes, pods, devices).
///
/// Wider than any single amount, so that no sum overflows. Then subtracting what was added always restores the old
/// sum, in any order, and a server that sums up a snapshot gets the same result as one that replayed the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceAmounts {
    /// Thousandths of processors.
    pub cpu: i128,
    /// Bytes.
    pub memory: i128,
    /// How many pods.
    pub pods: i128,
    /// Other resources by name, without zeros. Nearly always empty, so that a sum costs three additions.
    others: BTreeMap<String, i128>,
}

/// Nothing at all.
pub static NO_AMOUNTS: ResourceAmounts = ResourceAmounts {
    cpu: 0,
    memory: 0,
    pods: 0,
    others: BTreeMap::new(),
};

impl ResourceAmounts {
    /// What a pod takes from its node until it has finished: per resource, the larger of the biggest init container
    /// (with the sidecars that start before it) and the sum of app containers and sidecars; plus the pod's overhead,
    /// and one of `pods`. Source: Kubernetes' effective request of a pod.
    pub fn of_pod(spec: &PodSpec) -> Self {
        let mut held = Self::of_containers(spec);
        // Requests of the pod as a whole replace those of its containers.
        let of_all = requests(spec.resources.as_ref());
        held.combine(&of_all, |sum, of_all| if of_all == 0 { sum } else { of_all });
        held.add(&amounts(&spec.overhead));
        held.pods = 1;
        held
    }

    /// The sum of the containers' own requests.
    pub fn of_containers(spec: &PodSpec) -> Self {
        let mut steady = Self::default();
        for container in &spec.containers {
            steady.add(&requests(container.resources.as_ref()));
        }
        let mut sidecars = Self::default();
        let mut peak = Self::default();
        for container in &spec.init_containers {
            let asked = requests(container.resources.as_ref());
            if container.is_sidecar() {
                sidecars.add(&asked);
                peak.raise_to(&sidecars);
            } else {
                let mut together = sidecars.clone();
                together.add(&asked);
                peak.raise_to(&together);
            }
        }
        steady.add(&sidecars);
        steady.raise_to(&peak);
        steady
    }

    /// An amount of one resource in the unit in which it is summed.
    pub fn amount(resource: &str, quantity: &Quantity) -> i128 {
        if resource == "cpu" {
            quantity.milli().into()
        } else {
            quantity.value().into()
        }
    }

    /// What a node offers to pods.
    pub fn allocatable(status: &NodeStatus) -> Self {
        amounts(&status.allocatable)
    }

    /// Adds, resource by resource.
    pub fn add(&mut self, other: &Self) {
        self.combine(other, |mine, more| mine + more);
    }

    /// Takes away, resource by resource.
    pub fn subtract(&mut self, other: &Self) {
        self.combine(other, |mine, less| mine - less);
    }

    /// The amount of one resource; 0 when it is not named.
    pub fn get(&self, resource: &str) -> i128 {
        match resource {
            "cpu" => self.cpu,
            "memory" => self.memory,
            "pods" => self.pods,
            other => self.others.get(other).copied().unwrap_or(0),
        }
    }

    /// Sets the amount of one resource.
    pub fn set(&mut self, resource: &str, amount: i128) {
        match resource {
            "cpu" => self.cpu = amount,
            "memory" => self.memory = amount,
            "pods" => self.pods = amount,
            _ if amount == 0 => drop(self.others.remove(resource)),
            _ => drop(self.others.insert(resource.to_owned(), amount)),
        }
    }

    /// True when all amounts are zero.
    pub fn is_empty(&self) -> bool {
        self.named().next().is_none() && self.others.is_empty()
    }

    /// Whether a node with `allocatable`, of which `self` is in use, has room for `asked`.
    pub fn leaves_room(&self, allocatable: &Self, asked: &Self) -> bool {
        let fits = |asked: i128, offered: i128, given: i128| asked <= 0 || offered - given >= asked;
        fits(asked.pods, allocatable.pods, self.pods)
            && fits(asked.cpu, allocatable.cpu, self.cpu)
            && fits(asked.memory, allocatable.memory, self.memory)
            && asked
                .others
                .iter()
                .all(|(resource, amount)| fits(*amount, allocatable.get(resource), self.get(resource)))
    }

    /// The resources that such a node lacks for `asked`.
    pub fn lacking<'a>(&self, allocatable: &Self, asked: &'a Self) -> impl Iterator<Item = &'a str> {
        asked
            .amounts()
            .filter(|(name, amount)| *amount > 0 && allocatable.get(name) - self.get(name) < *amount)
            .map(|(name, _)| name)
    }

    /// Each resource whose amount is not zero.
    pub fn amounts(&self) -> impl Iterator<Item = (&str, i128)> {
        self.named()
            .chain(self.others.iter().map(|(name, amount)| (name.as_str(), *amount)))
    }

    /// The smaller amount of each resource.
    #[must_use]
    pub fn least(mut self, other: &Self) -> Self {
        self.others.retain(|name, _| other.others.contains_key(name));
        self.combine(other, i128::min);
        self
    }

    fn named<'a>(&self) -> impl Iterator<Item = (&'a str, i128)> + use<'a> {
        [("cpu", self.cpu), ("memory", self.memory), ("pods", self.pods)]
            .into_iter()
            .filter(|(_, amount)| *amount != 0)
    }

    /// Keeps the larger amount of each resource.
    pub fn raise_to(&mut self, other: &Self) {
        self.combine(other, i128::max);
    }

    fn combine(&mut self, other: &Self, combined: fn(i128, i128) -> i128) {
        self.cpu = combined(self.cpu, other.cpu);
        self.memory = combined(self.memory, other.memory);
        self.pods = combined(self.pods, other.pods);
        for (resource, amount) in &other.others {
            match combined(self.get(resource), *amount) {
                0 => drop(self.others.remove(resource)),
                amount => drop(self.others.insert(resource.clone(), amount)),
            }
        }
    }
}

fn requests(resources: Option<&bosun_proto::core_v1::ResourceRequirements>) -> ResourceAmounts {
    resources
        .map(|resources| amounts(&resources.requests))
        .unwrap_or_default()
}

fn amounts(list: &BTreeMap<String, Quantity>) -> ResourceAmounts {
    let mut sum = ResourceAmounts::default();
    for (resource, quantity) in list {
        sum.set(resource, ResourceAmounts::amount(resource, quantity));
    }
    sum
}

#[cfg(test)]
mod tests {
    use bosun_proto::core_v1::{Container, ResourceRequirements};

    use super::*;

    fn resources(requests: &[(&str, &str)]) -> ResourceRequirements {
        let requests = requests
            .iter()
            .map(|(name, amount)| ((*name).into(), (*amount).into()));
        ResourceRequirements {
            requests: requests.collect(),
            ..ResourceRequirements::default()
        }
    }

    #[test]
    fn what_the_pod_as_a_whole_asks_for_counts_instead_of_the_sum() {
        let container = Container {
            resources: Some(resources(&[
                ("cpu", "2"),
                ("memory", "1Ki"),
                ("example.com/gpu", "1"),
            ])),
            ..Container::default()
        };
        let mut spec = PodSpec {
            containers: vec![container.clone(), container].into(),
            ..PodSpec::default()
        };
        let amounts = |spec: &PodSpec| {
            let sum = ResourceAmounts::of_pod(spec);
            ["cpu", "memory", "pods", "example.com/gpu"].map(|name| sum.get(name))
        };
        assert_eq!(amounts(&spec), [4_000, 2_048, 1, 2]);
        spec.resources = Some(resources(&[("cpu", "3")]));
        assert_eq!(amounts(&spec), [3_000, 2_048, 1, 2]);
    }

    #[test]
    fn what_was_taken_away_again_leaves_nothing() {
        let spec = PodSpec {
            containers: vec![Container {
                resources: Some(resources(&[("cpu", "2"), ("example.com/gpu", "1")])),
                ..Container::default()
            }]
            .into(),
            ..PodSpec::default()
        };
        let mut sum = ResourceAmounts::default();
        sum.add(&ResourceAmounts::of_pod(&spec));
        assert!(!sum.is_empty());
        sum.subtract(&ResourceAmounts::of_pod(&spec));
        assert_eq!(sum, ResourceAmounts::default());
        assert!(sum.is_empty());
    }
}
