//! Copies to and from a PersistentVolumeClaim, through a temporary pod that mounts it. Where no such pod may run, a running pod
//! with the claim serves instead.

use super::container::Container;
use super::{Args, Direction, Transfer};
use crate::command_context::CommandContext;
use crate::signals::Stop;
use crate::verbs::exec::start_of;
use crate::verbs::{pod_problems, restricted_container};
use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bosun_client::{ApiError, Client, Query};
use bosun_core::kinds::{self, persistent_volume_claim};
use bosun_proto::api::DialogueStart;
use bosun_proto::core_v1::{LimitRange, Namespace, Node, PersistentVolume, PersistentVolumeClaim, Pod};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::scalars::Quantity;
use bosun_proto::{Key, Kind, Object, Resource as _};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// Where the temporary pod has the claim. Nodes have this folder, so a host process leaves no new one behind.
const MOUNT_PATH: &str = "/mnt";
/// The pod ends by itself when nothing is copied, because this program may be killed before it deletes the pod. After an
/// interrupted upload, it gives `receive.sh` a moment to remove its files.
const WHILE_COPYING: &str = "busy() { grep -qsw 'ta[r]' /proc/[0-9]*/cmdline; }; trap 'busy && sleep 1; exit 0' TERM; \
                             while sleep 60 & wait; busy; do :; done";
/// How long the pod may take to start.
const START_TIMEOUT: Duration = Duration::from_mins(2);
/// How long to wait until the pod is gone, and its share of a quota is free for the next copy.
const DELETION_TIMEOUT: Duration = Duration::from_secs(10);
/// What the pod asks for if it has to say so.
const RESOURCES: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "64Mi")];

/// Carries out a transfer whose remote path begins at the root of the claim.
pub(super) async fn copy(
    context: &CommandContext,
    args: &Args,
    name: &str,
    transfer: Transfer<'_>,
) -> Result<()> {
    ensure!(
        !transfer.remote.split('/').any(|part| part == ".."),
        "the path in pvc/{name} has `..`; write it from the root of the claim"
    );
    let client = &context.client()?;
    let claim = client
        .get_as::<PersistentVolumeClaim>(context.namespace(), name)
        .await?;
    ensure!(
        transfer.direction == Direction::Upload || persistent_volume_claim::is_bound(&claim),
        "pvc/{name} has no files, because it has no volume; see `bosun describe pvc {name}`"
    );
    let stop = &Stop::listen();
    let copy_in = async |(start, root): (DialogueStart, String)| {
        let remote = &format!("{root}/./{}", transfer.remote.trim_start_matches('/'));
        Container {
            context,
            client,
            stop,
            start,
        }
        .copy(Transfer { remote, ..transfer })
        .await
    };
    if persistent_volume_claim::is_for_one_pod(&claim)
        && let Some(mount) = running_mount(client, &claim, transfer.direction).await?
    {
        return copy_in(mount).await;
    }
    let fall_back = async |error: anyhow::Error| {
        let mount = running_mount(client, &claim, transfer.direction)
            .await?
            .ok_or(error);
        copy_in(mount.with_context(|| format!("cannot start a pod that mounts pvc/{name}"))?).await
    };
    // A cordon lasts until somebody lifts it.
    if let Some(node) = cordoned_node(client, &claim).await {
        return fall_back(anyhow!(
            "the node of its volume is cordoned; use `bosun uncordon {node}`"
        ))
        .await;
    }
    let pod = temporary_pod(client, args, &claim, transfer.direction).await;
    match with_pod(context, client, pod, stop, async |pod| {
        copy_in((start_of(pod), MOUNT_PATH.to_owned())).await
    })
    .await
    {
        Ok(copied) => copied,
        Err(error) => fall_back(error).await,
    }
}

/// Starts a pod, does the work, and deletes the pod. The outer error means that the pod has not started.
pub(in crate::verbs) async fn with_pod(
    context: &CommandContext,
    client: &Client,
    pod: Value,
    stop: &Stop,
    work: impl AsyncFnOnce(&Pod) -> Result<()>,
) -> Result<Result<()>> {
    let key = create(client, context.namespace(), pod).await?;
    let done = match started(context, client, &key, stop).await {
        Ok(pod) => Ok(work(&pod).await),
        Err(error) => Err(error),
    };
    if !matches!(
        tokio::time::timeout(DELETION_TIMEOUT, delete(client, &key)).await,
        Ok(Ok(()))
    ) {
        context.terminal.warning(&format!(
            "the temporary pod is still there; `bosun delete pod {}` removes it",
            key.name
        ));
    }
    done
}

/// A pod without volumes, which ends by itself once nothing is copied.
pub(in crate::verbs) fn waiting_pod(image: &str, namespace: &str) -> Value {
    let spec = json!({
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        "automountServiceAccountToken": false,
        "containers": [{"name": "main", "image": image, "command": ["sh", "-c", WHILE_COPYING]}],
    });
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": "bosun-cp-", "namespace": namespace}, "spec": spec})
}

/// The only node of the claim's volume, if it is cordoned and the user may see that.
async fn cordoned_node(client: &Client, claim: &PersistentVolumeClaim) -> Option<String> {
    let volume = &persistent_volume_claim::spec(claim).volume_name;
    let volume = client.get_as::<PersistentVolume>("", volume).await.ok()?;
    let name = kinds::persistent_volume::only_node(&volume)?;
    let node = client.get_as::<Node>("", name).await.ok()?;
    kinds::node::spec(&node).unschedulable.then(|| name.to_owned())
}

/// A running container that mounts the whole claim, and the path of the mount.
async fn running_mount(
    client: &Client,
    claim: &PersistentVolumeClaim,
    direction: Direction,
) -> Result<Option<(DialogueStart, String)>> {
    let query = Query::new(Kind::Pod, &claim.metadata().namespace).fields("status.phase=Running");
    let pods = client.list_as::<Pod>(query).await?;
    Ok(pods
        .iter()
        .filter(|pod| kinds::pod::is_active(pod))
        .find_map(|pod| {
            let spec = kinds::pod::spec(pod);
            let volume = spec.volumes.iter().find(|volume| {
                let source = volume
                    .volume_source
                    .as_ref()
                    .and_then(|source| source.persistent_volume_claim.as_ref());
                source.is_some_and(|source| source.claim_name == claim.metadata().name)
            })?;
            spec.containers.iter().find_map(|container| {
                let mount = container.volume_mounts.iter().find(|mount| {
                    let is_whole = mount.sub_path.is_empty() && mount.sub_path_expr.is_empty();
                    mount.name == volume.name
                        && is_whole
                        && (direction == Direction::Download || !mount.read_only)
                })?;
                Some((
                    DialogueStart {
                        container: container.name.clone(),
                        ..start_of(pod)
                    },
                    mount.mount_path.clone(),
                ))
            })
        }))
}

async fn temporary_pod(
    client: &Client,
    args: &Args,
    claim: &PersistentVolumeClaim,
    direction: Direction,
) -> Value {
    let metadata = claim.metadata();
    let mut pod = waiting_pod(&args.image, &metadata.namespace);
    let container = &mut pod["spec"]["containers"][0];
    container["volumeMounts"] =
        json!([{"name": "claim", "mountPath": MOUNT_PATH, "readOnly": direction == Direction::Download}]);
    if let Ok(namespace) = client.get_as::<Namespace>("", &metadata.namespace).await {
        restricted_container::adapt(&namespace, container);
    }
    if let Some(user) = args.user {
        container["securityContext"]["runAsUser"] = json!(user);
    }
    pod["spec"]["volumes"] =
        json!([{"name": "claim", "persistentVolumeClaim": {"claimName": metadata.name}}]);
    if persistent_volume_claim::is_bound(claim) {
        // The data may be on a node that a taint reserves.
        pod["spec"]["tolerations"] = json!([{"operator": "Exists", "effect": "NoSchedule"}]);
    }
    pod
}

/// Creates the pod. It first asks for no resources, so that it fits a full node. A quota may refuse that, or the defaults of a LimitRange.
async fn create(client: &Client, namespace: &str, mut pod: Value) -> Result<Key> {
    match client.create(&Object::from_json(pod.clone())?.0, false).await {
        Err(error) if error.reason() == Some("Forbidden") => {}
        created => return Ok(created?.object.key()),
    }
    let ranges = client
        .list_as::<LimitRange>(Query::new(Kind::LimitRange, namespace))
        .await
        .unwrap_or_default();
    for (resource, wanted) in RESOURCES {
        let amount = within(&ranges, resource, wanted)?;
        for field in ["requests", "limits"] {
            pod["spec"]["containers"][0]["resources"][field][resource] = json!(amount);
        }
    }
    Ok(client
        .create(&Object::from_json(pod)?.0, false)
        .await?
        .object
        .key())
}

/// The amount nearest to `wanted` that the LimitRanges allow.
pub(in crate::verbs) fn within(ranges: &[Arc<LimitRange>], resource: &str, wanted: &str) -> Result<String> {
    let mut chosen = &Quantity {
        string: wanted.to_owned(),
    };
    for limit in ranges
        .iter()
        .filter_map(|range| range.spec.as_ref())
        .flat_map(|spec| &spec.limits)
    {
        if let Some(min) = limit.min.get(resource)
            && min.amount()? > chosen.amount()?
        {
            chosen = min;
        }
        if let Some(max) = limit.max.get(resource)
            && max.amount()? < chosen.amount()?
        {
            chosen = max;
        }
    }
    Ok(chosen.string.clone())
}

/// Waits until the pod runs, and says what keeps it from running.
async fn started(context: &CommandContext, client: &Client, key: &Key, stop: &Stop) -> Result<Arc<Pod>> {
    let mut follow = client.follow(Query::new(Kind::Pod, &key.namespace).named(&key.name));
    let mut timeout = std::pin::pin!(tokio::time::sleep(START_TIMEOUT));
    let mut told = String::new();
    loop {
        tokio::select! {
            step = follow.next() => { step?; }
            () = &mut timeout => bail!("the temporary pod has not started within {} s", START_TIMEOUT.as_secs()),
            () = stop.requested() => bail!("the copy was interrupted"),
        }
        let pod = follow
            .known()
            .get(key)
            .and_then(Pod::from_object)
            .context("the temporary pod was deleted")?;
        if kinds::pod::is_ready(pod) {
            return Ok(Arc::clone(pod));
        }
        let trouble = pod_problems::trouble(pod).unwrap_or_default();
        ensure!(
            !kinds::pod::is_finished(pod),
            "the temporary pod has ended: {trouble}"
        );
        if !trouble.is_empty() && trouble != told {
            context
                .terminal
                .note(&format!("pod/{} waits: {trouble}", key.name));
            told = trouble;
        }
    }
}

async fn delete(client: &Client, key: &Key) -> Result<(), ApiError> {
    match client.delete(key, DeleteOptions::default()).await {
        Err(error) if !error.is_not_found() => return Err(error),
        Ok(_) | Err(_) => {}
    }
    let mut follow = client.follow(Query::new(Kind::Pod, &key.namespace).named(&key.name));
    loop {
        follow.next().await?;
        if follow.known().is_empty() {
            return Ok(());
        }
    }
}
