//! Finds out whether the loss of one node would take both a claim and its backups.

use super::facts::node_of;
use super::repository::{Location, Repository, RepositoryArgs};
use crate::command_context::CommandContext;
use bosun_client::{Client, Query};
use bosun_core::kinds::persistent_volume;
use bosun_proto::Kind;
use bosun_proto::core_v1::{Node, PersistentVolume, PersistentVolumeClaim, Service};
use bosun_proto::discovery_v1::EndpointSlice;
use std::net::IpAddr;

/// Warns if a claim is on the node of a repository, by default that of the claim's CronJob. It goes by what the user may read.
pub(super) async fn warn_of_shared_node(
    context: &CommandContext,
    client: &Client,
    claim: &str,
    repository: Option<&Repository>,
) {
    let namespace = context.namespace();
    let of_cron_job = match repository {
        Some(_) => None,
        None => Repository::open(client, namespace, claim, &RepositoryArgs::default())
            .await
            .ok(),
    };
    if let Some(repository) = repository.or(of_cron_job.as_ref())
        && let Some(node) = node_of(client, namespace, claim).await
    {
        if is_on(client, namespace, &repository.location, &node).await {
            context.terminal.warning(&format!(
                "pvc/{claim} and its repository are both on node {node}, and would be lost together; back up to another machine, or use \
                 `bosun volume move`"
            ));
        } else if let Some(problem) = unreachable_folder(client, namespace, claim, repository).await {
            context.terminal.warning(&problem);
        } else if let Some(path) = host_path(client, namespace, &repository.location).await {
            context.terminal.warning(&format!(
                "pvc/{claim} and its repository are both on node {node}, unless another machine serves the hostPath {path}"
            ));
        }
    }
}

/// The `hostPath` of a repository's claim. A backup finds that folder on the node of the data.
async fn host_path(client: &Client, namespace: &str, location: &Location) -> Option<String> {
    let Location::Folder { claim, .. } = location else {
        return None;
    };
    let claim = client
        .get_as::<PersistentVolumeClaim>(namespace, claim)
        .await
        .ok()?;
    let name = &claim.spec.as_ref()?.volume_name;
    let volume = client.get_as::<PersistentVolume>("", name).await.ok()?;
    let folder = persistent_volume::source(&volume)?.host_path.as_ref()?;
    Some(folder.path.clone())
}

/// Why no pod can mount both a claim and the claim of its repository.
pub(super) async fn unreachable_folder(
    client: &Client,
    namespace: &str,
    claim: &str,
    repository: &Repository,
) -> Option<String> {
    let Location::Folder { claim: holder, .. } = &repository.location else {
        return None;
    };
    let here = node_of(client, namespace, claim).await?;
    let there = node_of(client, namespace, holder).await?;
    (here != there).then(|| {
        format!(
            "pvc/{claim} on node {here} cannot be backed up to a folder of pvc/{holder} on node {there}, because no pod can mount both; \
             serve pvc/{holder} over the network, as docs/use/volume-backups.md shows"
        )
    })
}

async fn is_on(client: &Client, namespace: &str, location: &Location, node: &str) -> bool {
    match location {
        Location::Folder { claim, .. } => node_of(client, namespace, claim).await.as_deref() == Some(node),
        Location::Remote(server) => {
            let backends = nodes_of_service(client, namespace, server)
                .await
                .unwrap_or_default();
            if backends.is_empty() {
                is_address_of(client, server, node).await
            } else {
                backends.iter().all(|backend| backend == node)
            }
        }
    }
}

async fn is_address_of(client: &Client, server: &str, node: &str) -> bool {
    if [node, "localhost"].contains(&server)
        || server
            .parse::<IpAddr>()
            .is_ok_and(|address| address.is_loopback())
    {
        return true;
    }
    let node = client.get_as::<Node>("", node).await;
    node.is_ok_and(|node| {
        node.status
            .iter()
            .flat_map(|status| &status.addresses)
            .any(|known| known.address == server)
    })
}

/// The nodes behind `SERVICE[.NAMESPACE[.svc...]]`, or behind the cluster IP of a Service in this namespace.
async fn nodes_of_service(client: &Client, namespace: &str, server: &str) -> Option<Vec<String>> {
    let services = client
        .list_as::<Service>(Query::new(Kind::Service, namespace))
        .await
        .ok()?;
    let by_address = services.iter().find(|service| {
        service
            .spec
            .as_ref()
            .is_some_and(|spec| spec.cluster_ip == server)
    });
    let server = by_address
        .and_then(|service| service.metadata.as_ref())
        .map_or(server, |metadata| &metadata.name);
    let (service, namespace) = match server.split('.').collect::<Vec<_>>()[..] {
        [service] => (service, namespace),
        [service, namespace] | [service, namespace, "svc", ..] | [_, service, namespace, "svc", ..] => {
            (service, namespace)
        }
        _ => return None,
    };
    let query =
        Query::new(Kind::EndpointSlice, namespace).labels(&format!("kubernetes.io/service-name={service}"));
    let slices = client.list_as::<EndpointSlice>(query).await.ok()?;
    let endpoints = slices.iter().flat_map(|slice| &slice.endpoints);
    Some(
        endpoints
            .filter_map(|endpoint| endpoint.node_name.clone())
            .collect(),
    )
}
