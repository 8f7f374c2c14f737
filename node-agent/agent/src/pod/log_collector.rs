//! Recognizes log collectors by their volumes. `logs/links/` keeps the links that they read.

use std::path::Path;

use bosun_proto::core_v1::Pod;
use bosun_runtime::{HostPathKind, Mount, MountSource, Propagation};

use super::NodeFacts;

/// The directory with `pods` and `containers`. Source: the kubelet.
pub(crate) const LOG_DIRECTORY: &str = "/var/log";

/// Whether the pod has a `hostPath` in which it would find the output of other pods.
pub(crate) fn is_collector(pod: &Pod) -> bool {
    let volumes = pod.spec.iter().flat_map(|spec| &spec.volumes);
    let mut host_paths = volumes.filter_map(|volume| volume.volume_source.as_ref()?.host_path.as_ref());
    host_paths.any(|host_path| has_links(&host_path.path))
}

/// The files to which the links lead, for a container with these `mounts`. `None` if it sees no links, or sees the files already.
pub(super) fn mount(pod: &Pod, mounts: &[Mount], node: &NodeFacts) -> Option<Mount> {
    let sees_links = |mount: &Mount| match &mount.source {
        MountSource::Host { path, .. } => has_links(path) && has_links(Path::new(path).join(&mount.sub_path)),
        MountSource::Volume { .. } => false,
    };
    let logs = node.logs.as_ref().filter(|_| node.runs_image(pod))?;
    if !mounts.iter().any(sees_links) || mounts.iter().any(|mount| Path::new(&mount.path) == logs) {
        return None;
    }
    let path = logs.display().to_string();
    Some(Mount {
        path: path.clone(),
        source: MountSource::Host {
            path,
            kind: HostPathKind::DirectoryOrCreate,
        },
        sub_path: String::new(),
        read_only: true,
        propagation: Propagation::Private,
    })
}

fn has_links(path: impl AsRef<Path>) -> bool {
    let below = path.as_ref().strip_prefix(LOG_DIRECTORY);
    below.is_ok_and(|below| below == Path::new("") || below == Path::new("pods"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::pod::testing::{node, pod};
    use crate::pod::volumes::mounts;

    /// Whether the pod is a collector, and the paths at which its container gets read-only mounts.
    fn check(host_path: &str, mount: &str, node: &NodeFacts) -> (bool, String) {
        let pod = pod(&format!(
            r#"{{"metadata": {{}}, "spec": {{"containers": [{{"name": "a", "volumeMounts": [{{"name": "v", {mount}}}]}}],
                "volumes": [{{"name": "v", "hostPath": {{"path": "{host_path}"}}}}]}}}}"#
        ));
        let container = &pod.spec.as_ref().unwrap().containers[0];
        let mounts = mounts(&pod, container, &BTreeMap::new(), node).unwrap();
        let read_only = mounts.into_iter().filter(|mount| mount.read_only);
        (is_collector(&pod), read_only.map(|mount| mount.path).collect())
    }

    #[test]
    fn only_a_container_that_sees_the_links_gets_their_files() {
        let mut node = NodeFacts {
            has_images: true,
            ..node()
        };
        let plain = r#""mountPath": "/m""#;
        for (host_path, mount, is_collector, mounted) in [
            ("/var/log", plain, true, "/data/logs"),
            ("/var/log/pods/", plain, true, "/data/logs"),
            (
                "/var/log",
                r#""mountPath": "/m", "subPath": "pods""#,
                true,
                "/data/logs",
            ),
            ("/var/log", r#""mountPath": "/m", "subPath": "nginx""#, true, ""),
            ("/var/log", r#""mountPath": "/data/logs/""#, true, ""),
            ("/var/log/nginx", plain, false, ""),
            ("/var/logs", plain, false, ""),
        ] {
            let found = check(host_path, mount, &node);
            assert_eq!(found, (is_collector, mounted.to_owned()), "{host_path} {mount}");
        }
        node.has_images = false;
        assert_eq!(check("/var/log", plain, &node), (true, String::new()));
    }
}
