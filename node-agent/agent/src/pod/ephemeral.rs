//! Ephemeral containers: which ones a pod has, and whose processes they see. They start and stop like the others.

use bosun_proto::core_v1::EphemeralContainer;
use bosun_runtime::{ContainerId, RunState};

use super::container_spec::SpecError;
use super::images::uses_host_pid;
use super::new_record::new_container;
use super::{ContainerRecord, ContainerState, NodeFacts, PodRecord, Role};

impl PodRecord {
    /// Adds records for the new ephemeral containers of the spec. After a restore, the runtime may have `found` some that the spec
    /// lacks. They get records too, so that they end with the pod.
    pub(super) fn add_ephemeral_containers(&mut self, found: &[(ContainerId, RunState)]) {
        let specs = self.pod.spec.iter().flat_map(|spec| &spec.ephemeral_containers);
        self.ephemeral = specs.map(EphemeralContainer::to_container).collect();
        let names = self.ephemeral.iter().map(|spec| spec.name.as_str());
        for name in names.chain(found.iter().map(|(id, _)| &*id.container)) {
            if self.containers.iter().all(|known| *known.name != *name) {
                self.containers.push(new_container(name, Role::Ephemeral, 0));
            }
        }
    }

    /// The containers that decide how the pod fares: all but the ephemeral ones.
    pub(super) fn regular_containers(&self) -> impl Iterator<Item = &ContainerRecord> {
        self.containers
            .iter()
            .filter(|container| container.role != Role::Ephemeral)
    }
}

/// The run whose processes a container is to see, or why an ephemeral container cannot start.
pub(super) fn target(
    record: &PodRecord,
    container: &ContainerRecord,
    node: &NodeFacts,
) -> Result<Option<ContainerId>, SpecError> {
    let mut specs = record.pod.spec.iter().flat_map(|spec| &spec.ephemeral_containers);
    let Some(spec) = specs.find(|spec| *spec.name() == *container.name) else {
        return Ok(None);
    };
    let (name, has_image) = (spec.target_container_name.as_str(), node.runs_image(&record.pod));
    if record.needs_isolation && !has_image {
        return Err(SpecError {
            waits: false,
            ..SpecError::config("the pod runs as host processes, and its namespace now has a Pod Security level; recreate the pod".to_owned())
        });
    }
    if name.is_empty() || !has_image || uses_host_pid(&record.pod) {
        return Ok(None);
    }
    match record.containers.iter().find(|other| *other.name == *name) {
        Some(target) if matches!(target.state, ContainerState::Running { .. }) => {
            Ok(Some(record.container_id(target)))
        }
        Some(_) | None => Err(SpecError::config(format!(
            "the target container {name:?} does not run; wait for it, or add an ephemeral container without a target"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{Life, at, container, life, simple};
    use super::super::{Phase, new_record};
    use super::*;

    /// Adds an ephemeral container before the others, as a strategic merge patch does.
    fn debug(life: &mut Life, name: &str) -> String {
        let mut added: EphemeralContainer = serde_json::from_str(&container(name)).unwrap();
        added.target_container_name = "a".into();
        let mut pod = life.record.pod.clone();
        pod.spec
            .get_or_insert_default()
            .ephemeral_containers
            .insert(0, added);
        life.record.update(pod);
        life.step()
    }

    #[test]
    fn it_runs_once_and_decides_nothing_about_its_pod() {
        let mut life = simple("OnFailure");
        life.step();
        life.started("a");
        assert_eq!(debug(&mut life, "d"), "start d/0");
        life.started("d");
        assert_eq!(life.ended("d", 1), "");
        assert_eq!(debug(&mut life, "e"), "start e/0");
        assert_eq!(life.conditions(), "T T T");
        assert_eq!(life.told("d"), "terminated 1 Error x0");
        life.started("e");
        assert_eq!(life.ended("a", 0), "term e/0");
        life.ended("e", 143);
        assert_eq!(life.phase(), (Phase::Succeeded, true));
    }

    #[test]
    fn it_waits_for_its_target_but_not_for_init_containers() {
        let mut life = life("Never", &[container("a")], &[container("b")], "");
        life.step();
        assert_eq!(debug(&mut life, "d"), "start d/0");
        let engine = NodeFacts {
            has_images: true,
            ..life.node.clone()
        };
        let found = |life: &Life, node: &NodeFacts| {
            target(&life.record, &life.record.containers[2], node).map_err(|error| error.waits)
        };
        assert_eq!(found(&life, &engine), Err(true));
        life.started("a");
        assert_eq!(found(&life, &engine), Ok(Some(life.id("a"))));
        // No new host process under Pod Security.
        life.record.needs_isolation = true;
        assert_eq!(found(&life, &life.node), Err(false));
    }

    #[test]
    fn one_that_a_restore_has_removed_from_the_spec_ends_with_its_pod() {
        let mut life = simple("Never");
        let found = ["a", "d"].map(|name| {
            (
                ContainerId {
                    container: name.into(),
                    ..life.id("a")
                },
                RunState::Running { started_at: at(0) },
            )
        });
        life.record = new_record(life.record.pod.clone(), &found, at(0));
        assert_eq!(life.status().ephemeral_container_statuses, []);
        assert_eq!(life.delete(30), "term d/0, term a/0");
    }
}
