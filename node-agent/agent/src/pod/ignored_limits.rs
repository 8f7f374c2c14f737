//! Warns of the CPU and memory limits that this node cannot enforce.

use std::collections::VecDeque;

use bosun_proto::Resource as _;
use bosun_proto::core_v1::Pod;
use bosun_runtime::Limits;

use super::Note;

/// How many warnings are remembered. An older one may be repeated.
const WARNINGS_MAX: usize = 256;

/// The limits that the runtime ignores, and the workloads that have been warned of that.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IgnoredLimits {
    missing_controllers: Vec<String>,
    /// The uid of a workload and the names of its limits, the oldest first.
    warned: VecDeque<(String, Vec<&'static str>)>,
}

impl IgnoredLimits {
    /// Takes [`bosun_runtime::Recovery::missing_controllers`].
    pub fn new(missing_controllers: Vec<String>) -> Self {
        Self {
            missing_controllers,
            warned: VecDeque::new(),
        }
    }

    /// Whether the limit of this cgroup controller is ignored.
    pub fn contains(&self, controller: &str) -> bool {
        self.missing_controllers
            .iter()
            .any(|missing| missing == controller)
    }

    /// The Event for a container that starts with these limits. Only the first pod of a workload gets it, because a Job can have
    /// millions.
    pub fn warn_once(&mut self, pod: &Pod, limits: Limits) -> Option<Note> {
        let all = [("cpu", limits.cpu_milli), ("memory", limits.memory)].into_iter();
        let ignored = all.filter(|(name, limit)| limit.is_some() && self.contains(name));
        let names: Vec<&str> = ignored.map(|(name, _)| name).collect();
        if names.is_empty() {
            return None;
        }
        let metadata = pod.metadata();
        let workload = metadata
            .owner_references
            .first()
            .map_or(&metadata.uid, |owner| &owner.uid);
        let warning = (workload.clone(), names.clone());
        if self.warned.contains(&warning) {
            return None;
        }
        if self.warned.len() == WARNINGS_MAX {
            self.warned.pop_front();
        }
        self.warned.push_back(warning);
        Some(Note {
            warning: true,
            reason: "FieldIgnored",
            message: format!(
                "limits of {} are ignored for all pods on this node, which cannot create such control groups; run the agent as root \
                 with a writable /sys/fs/cgroup, and enable the controllers in the kernel",
                names.join(" and ")
            ),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::pod;
    use super::*;

    #[test]
    fn each_workload_is_warned_once_of_a_limit_that_it_has_set() {
        let mut ignored = IgnoredLimits::new(vec!["memory".to_owned(), "pids".to_owned()]);
        let of_job = r#"{"uid": "job"}"#;
        for (uid, owners, memory, is_warned) in [
            ("a", of_job, None, false),
            ("a", of_job, Some(1), true),
            ("b", of_job, Some(1), false),
            ("c", "", Some(1), true),
            ("c", "", Some(1), false),
            ("d", "", Some(1), true),
        ] {
            let pod = pod(&format!(
                r#"{{"metadata": {{"uid": "{uid}", "ownerReferences": [{owners}]}}}}"#
            ));
            let limits = Limits {
                cpu_milli: Some(1),
                memory,
                processes: Some(1),
            };
            let note = ignored.warn_once(&pod, limits);
            assert_eq!(note.is_some(), is_warned, "{uid}");
            assert!(note.is_none_or(|note| note.message.starts_with("limits of memory are")));
        }
    }
}
