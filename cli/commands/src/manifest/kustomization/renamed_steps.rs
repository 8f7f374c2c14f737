//! Warns of names in `bosun.dev/after` that `namePrefix` or `nameSuffix` has left behind. Kustomize does not know the annotation.
//! Only finished objects are read, so this also covers what an installed Kustomize builds.

use bosun_core::kinds::{cron_job, job};
use bosun_proto::{Kind, Object};

/// One warning for each awaited name that no Job or CronJob has, but that is a part of the name of one.
pub(super) fn warnings<'a>(objects: impl Iterator<Item = &'a Object>) -> Vec<String> {
    let steps: Vec<&Object> = objects
        .filter(|object| matches!(object.kind(), Kind::Job | Kind::CronJob))
        .collect();
    let mut warnings = Vec::new();
    for &step in &steps {
        let own = step.metadata();
        let awaited = match step {
            Object::CronJob(found) => cron_job::predecessors(found),
            _ => job::predecessors(own).unwrap_or_default(),
        };
        for name in awaited.iter().map(|named| named.job.as_str()) {
            let others = steps
                .iter()
                .map(|other| other.metadata())
                .filter(|other| other.namespace == own.namespace && other.name != own.name);
            let similar = others
                .map(|other| other.name.as_str())
                .filter(|other| other.contains(name));
            if let Some(renamed) = similar
                .min_by_key(|other| other.len())
                .filter(|other| *other != name)
            {
                warnings.push(format!(
                    "{} waits for {name}, not for {renamed}, because namePrefix and nameSuffix do not change bosun.dev/after; \
                     patch the annotation if you mean {renamed}",
                    own.name
                ));
            }
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_name_that_was_left_behind_is_reported() {
        for (after, count) in [("load=failed", 1), ("test-load", 0), ("elsewhere", 0)] {
            let template = json!({"metadata": {"annotations": {"bosun.dev/after": after}}});
            let steps = [("test-load", json!({})), ("test-mail", template)].map(|(name, template)| {
                let step = json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": name}, "spec": {"jobTemplate": template}});
                Object::from_json(step).unwrap().0
            });
            assert_eq!(warnings(steps.iter()).len(), count, "{after}");
        }
    }
}
