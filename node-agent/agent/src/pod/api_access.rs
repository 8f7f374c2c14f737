//! What programs in a pod need to use the API as the pod's ServiceAccount, where the libraries of Kubernetes look for it: a
//! directory with a token, the certificate of the servers and the pod's namespace, and variables with an address. The agent
//! listens there and forwards to the servers ([`crate::api_forwarder`]).
//!
//! Host processes also get a kubeconfig. kubectl would otherwise take the one of the node's user, with the rights of that user.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use bosun_host::WallTime;
use bosun_proto::core_v1::{Container, Pod};
use bosun_runtime::{API_HOST, Mount, MountSource, Propagation};
use bytes::Bytes;
use chrono::TimeDelta;
use serde_json::json;

use super::images::has_own_address;
use super::lifecycle::Note;
use super::network::reaches_cluster_ips;
use super::security_context::group_of_volumes;
use super::settings::ApiAccess;
use super::{NodeFacts, PodRecord};
use crate::volumes::files::{VolumeFile, VolumeFiles};

/// Where pods with the node's network find the agent. The certificates of the servers have this, too.
const LOOPBACK: &str = "127.0.0.1";
/// The kubelet's other variables for the Service `kubernetes`, which guides to Vault use. They have its name instead of its cluster IP,
/// because only the name is in the certificates of the servers.
const LINK_VARIABLES: [(&str, &str); 5] = [
    ("KUBERNETES_PORT", "tcp://kubernetes.default.svc:443"),
    ("KUBERNETES_PORT_443_TCP", "tcp://kubernetes.default.svc:443"),
    ("KUBERNETES_PORT_443_TCP_ADDR", "kubernetes.default.svc"),
    ("KUBERNETES_PORT_443_TCP_PORT", "443"),
    ("KUBERNETES_PORT_443_TCP_PROTO", "tcp"),
];
/// Where the libraries look for the files.
const DIRECTORY: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The volume with the files. Users cannot give this name to a volume, because it has a dot.
const VOLUME: &str = "bosun.api";
const KUBECONFIG: &str = "kubeconfig";
/// Every user of a container may read the files, as with Kubernetes.
const FILE_MODE: u32 = 0o644;
/// How long a new pod waits for its ServiceAccount. A folder of manifests is applied in the order of its files, and Kubernetes creates no
/// pods before their ServiceAccount. After that time, the pod starts, and gets its token later.
const ACCOUNT_WAIT: TimeDelta = TimeDelta::seconds(5);
/// How often such a pod checks.
const ACCOUNT_CHECK: TimeDelta = TimeDelta::milliseconds(200);

/// Whether programs in the pod may use the API, as far as the pod says. The servers know whether its ServiceAccount allows it.
pub(crate) fn is_wanted(pod: &Pod) -> bool {
    let spec = pod.spec.as_ref();
    spec.is_some_and(|spec| {
        !spec.service_account_name.is_empty() && spec.automount_service_account_token != Some(false)
    })
}

/// What the programs of a pod need, if they can use the API.
struct Access<'n> {
    /// The port on which the agent forwards for them.
    port: u16,
    token: &'n Bytes,
    /// The certificate of the servers.
    authority: &'n Bytes,
}

fn access<'n>(pod: &Pod, node: &'n NodeFacts) -> Option<Access<'n>> {
    match node.settings.api_access(uid(pod))? {
        ApiAccess::Granted { token, authority } => node.api_port.map(|port| Access {
            port,
            token,
            authority,
        }),
        ApiAccess::AwaitsAccount | ApiAccess::Refused(_) => None,
    }
}

/// Whether the servers expect the pod's ServiceAccount to be created in a moment.
fn awaits_account(pod: &Pod, node: &NodeFacts) -> bool {
    matches!(node.settings.api_access(uid(pod)), Some(ApiAccess::AwaitsAccount))
}

fn uid(pod: &Pod) -> &str {
    pod.metadata
        .as_ref()
        .map(|metadata| metadata.uid.as_str())
        .unwrap_or_default()
}

/// The volume with the files, if the pod has a token.
pub(super) fn files(pod: &Pod, node: &NodeFacts) -> Option<VolumeFiles> {
    let Access {
        port,
        token,
        authority,
    } = access(pod, node)?;
    let namespace = pod.metadata.as_ref().map(|metadata| metadata.namespace.clone());
    let namespace = namespace.unwrap_or_default();
    let mut files = BTreeMap::from([
        ("token", token.clone()),
        ("ca.crt", authority.clone()),
        ("namespace", Bytes::from(namespace.clone())),
    ]);
    if !node.runs_image(pod) {
        files.insert(KUBECONFIG, kubeconfig(port, &namespace));
    }
    let file = |(name, data): (&str, Bytes)| {
        (
            name.to_owned(),
            VolumeFile {
                mode: FILE_MODE,
                owner: None,
                data,
            },
        )
    };
    Some(VolumeFiles {
        volume: VOLUME.to_owned(),
        group: group_of_volumes(pod, node),
        files: files.into_iter().map(file).collect(),
    })
}

/// A kubeconfig that names the files beside it. JSON is YAML, too.
fn kubeconfig(port: u16, namespace: &str) -> Bytes {
    let cluster = json!({"server": format!("https://{LOOPBACK}:{port}"), "certificate-authority": "ca.crt"});
    let context = json!({"cluster": "bosun", "user": "pod", "namespace": namespace});
    let config = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "bosun", "cluster": cluster}],
        "users": [{"name": "pod", "user": {"tokenFile": "token"}}],
        "contexts": [{"name": "pod", "context": context}],
        "current-context": "pod",
    });
    config.to_string().into()
}

/// Where the container sees the files, unless it has mounted something else there. While the ServiceAccount is
/// missing, the directory is mounted empty, because nothing can be mounted into a running container.
pub(super) fn mount(pod: &Pod, container: &Container, node: &NodeFacts) -> Option<Mount> {
    let lacks_account =
        awaits_account(pod, node) || (is_wanted(pod) && !node.settings.knows_tokens(uid(pod)));
    let has_directory = lacks_account || access(pod, node).is_some();
    (has_directory && node.mounts_volumes && !covers_files(container)).then(|| Mount {
        path: DIRECTORY.to_owned(),
        source: MountSource::Volume {
            name: VOLUME.to_owned(),
            memory: false,
            size_limit: None,
            group: group_of_volumes(pod, node),
        },
        sub_path: String::new(),
        read_only: true,
        propagation: Propagation::Private,
    })
}

fn covers_files(container: &Container) -> bool {
    let mut mounts = container.volume_mounts.iter();
    mounts.any(|mount| mount.mount_path.trim_end_matches('/') == DIRECTORY)
}

/// The variables by which programs find the API. Those of the container's own spec come later, and win.
///
/// A pod whose ServiceAccount may never come gets none: libraries take them as a sign that they have to use the token.
pub(super) fn variables(pod: &Pod, container: &Container, node: &NodeFacts) -> Vec<(String, OsString)> {
    let expects_token = awaits_account(pod, node) || access(pod, node).is_some();
    let Some(port) = node.api_port.filter(|_| expects_token) else {
        return Vec::new();
    };
    let mut variables = Vec::new();
    let mut set = |name: &str, value: OsString| variables.push((name.to_owned(), value));
    let directory = if node.mounts_volumes {
        let host = if has_own_address(pod) { API_HOST } else { LOOPBACK };
        set("KUBERNETES_SERVICE_HOST", host.into());
        set("KUBERNETES_SERVICE_PORT", port.to_string().into());
        set("KUBERNETES_SERVICE_PORT_HTTPS", port.to_string().into());
        if reaches_cluster_ips(pod, node) {
            for (name, value) in LINK_VARIABLES {
                set(name, value.into());
            }
        }
        PathBuf::from(DIRECTORY)
    } else {
        // The libraries would take the variables for a promise that the files are in their directory.
        node.volumes.join(uid(pod)).join(VOLUME)
    };
    if !node.runs_image(pod) && !covers_files(container) {
        set("KUBECONFIG", directory.join(KUBECONFIG).into());
    }
    variables
}

/// When to check again whether the pod's ServiceAccount exists. `None` if the pod need not wait for it, or has waited long enough.
pub(super) fn account_check(record: &PodRecord, node: &NodeFacts, now: WallTime) -> Option<WallTime> {
    let is_missing = awaits_account(&record.pod, node);
    let age = now - record.start_time;
    let may_wait = age >= TimeDelta::zero() && age < ACCOUNT_WAIT;
    (is_missing && may_wait).then(|| now + ACCOUNT_CHECK)
}

/// The Event about a pod whose programs cannot use the API although it names a ServiceAccount.
pub(super) fn obstacle(pod: &Pod, node: &NodeFacts) -> Option<Note> {
    let message = match node.settings.api_access(uid(pod))? {
        ApiAccess::Refused(reason) => String::from_utf8_lossy(reason).into_owned(),
        ApiAccess::Granted { .. } if node.api_port.is_none() => {
            "programs in the pod cannot use the API: the agent of this node cannot listen on 127.0.0.1"
                .to_owned()
        }
        ApiAccess::Granted { .. } | ApiAccess::AwaitsAccount => return None,
    };
    Some(Note {
        warning: true,
        reason: "NoApiAccess",
        message,
    })
}

#[cfg(test)]
#[path = "api_access_tests.rs"]
mod tests;
