//! Where the node must have a pod's programs, if the pod is to run as host processes. A task looks there.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use bosun_proto::core_v1::{Container, Pod};
use bosun_proto::pod_runtime::program;
use bosun_runtime::{ContainerId, DEFAULT_PATH};

use super::environment::{environment, expand_command};
use super::{ContainerState, NodeFacts, PodRecord, Role};

/// With a longer PATH, the program counts as present.
const DIRECTORIES_MAX: usize = 256;

/// The program of a container, which only the node or the image can have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NeededProgram {
    /// The container.
    pub id: ContainerId,
    /// The node has the program if one of these is a file.
    pub paths: Vec<PathBuf>,
}

/// The programs that neither a volume nor an earlier container could bring. An init container can install anything on the node.
pub(super) fn needed_programs(record: &PodRecord, node: &NodeFacts) -> Vec<NeededProgram> {
    let has_init = record
        .regular_containers()
        .any(|container| container.role != Role::App);
    let first = record
        .regular_containers()
        .take(if has_init { 1 } else { usize::MAX });
    first
        .filter(|container| !matches!(container.state, ContainerState::Ended(_)))
        .filter_map(|container| {
            let paths = paths(&record.pod, record.spec_of(container)?, node)?;
            Some(NeededProgram {
                id: record.container_id(container),
                paths,
            })
        })
        .collect()
}

/// Where a host process would look for its program. `None` if that is unknown, or in a volume.
fn paths(pod: &Pod, container: &Container, node: &NodeFacts) -> Option<Vec<PathBuf>> {
    let name = program(container)?;
    let values: BTreeMap<String, OsString> = if let Ok(variables) = environment(pod, container, node) {
        variables.into_iter().collect()
    } else {
        // A ConfigMap or Secret is still missing.
        let path = container.env.iter().rfind(|variable| variable.name == "PATH");
        if name.contains("$(")
            || path.is_some_and(|path| path.value_from.is_some() || path.value.contains("$("))
        {
            return None;
        }
        path.map(|path| (path.name.clone(), path.value.as_str().into()))
            .into_iter()
            .collect()
    };
    let name = expand_command(std::iter::once(name), &values).ok()?.pop()?;
    let search = match values.get("PATH") {
        _ if name.as_bytes().contains(&b'/') => OsStr::new(""),
        Some(path) => path,
        None => OsStr::new(DEFAULT_PATH),
    };
    let root = Path::new("/");
    let working_directory = root.join(&container.working_dir);
    let directories = std::env::split_paths(search).take(DIRECTORIES_MAX + 1);
    let paths: Vec<PathBuf> = directories
        .map(|directory| working_directory.join(directory).join(&name))
        .collect();
    let mut volumes = container
        .volume_mounts
        .iter()
        .map(|mount| root.join(&mount.mount_path));
    let is_in_volume = volumes.any(|volume| paths.iter().any(|path| may_lead_into(path, &volume)));
    (!is_in_volume && paths.len() <= DIRECTORIES_MAX).then_some(paths)
}

fn may_lead_into(path: &Path, volume: &Path) -> bool {
    path.starts_with(volume) || path.iter().any(|part| part == "..")
}
