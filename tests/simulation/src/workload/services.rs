//! Gives each workload a Service, and recreates these now and then, all at once, so that they compete for addresses and for one port.

use std::collections::BTreeSet;
use std::time::Duration;

use bosun_core::kinds::{endpoint_slice, pod, service};
use bosun_proto::core_v1::{Pod, Service};
use bosun_proto::discovery_v1::EndpointSlice;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Object, Resource};
use futures::future::join_all;
use tokio::time::sleep;

use super::manifests;
use super::operator::Operator;
use crate::world::elapsed;

/// How long the Services exist before they are deleted.
const LASTS: Duration = Duration::from_secs(3);

/// Does so until things stop going wrong.
pub(super) async fn renew_services(operator: &Operator) {
    let services = ["web", "shop", "ledger"].map(manifests::service);
    loop {
        join_all(services.iter().map(|service| operator.create(service))).await;
        if elapsed() + LASTS >= operator.shape().faults_end {
            return;
        }
        sleep(LASTS).await;
        // The last one stays, so that its slices have to follow all changes.
        for service in &services[..2] {
            operator.delete(&service.key(), &DeleteOptions::default()).await;
        }
    }
}

/// Says so if the ready backends of a Service are not exactly its ready pods, each once.
pub(super) fn wrong_backends(objects: &[&Object]) -> Option<String> {
    let all = || objects.iter().copied();
    let mut services = all()
        .filter_map(Service::from_object)
        .filter(|found| !service::is_api(found));
    services.find_map(|found| {
        let pods = all()
            .filter_map(Pod::from_object)
            .filter(|pod| pod::is_healthy(pod) && service::selects(found, pod));
        let wanted: BTreeSet<_> = pods.map(|pod| &pod.metadata().uid).collect();
        let slices = all()
            .filter_map(EndpointSlice::from_object)
            .filter(|slice| endpoint_slice::service_of(slice) == Some(found.key()));
        let ready = slices
            .flat_map(|slice| &slice.endpoints)
            .filter(|endpoint| endpoint_slice::is_ready(endpoint));
        let mut backends: Vec<_> = ready
            .filter_map(|endpoint| Some(&endpoint.target_ref.as_ref()?.uid))
            .collect();
        backends.sort();
        backends.iter().ne(&wanted).then(|| {
            format!(
                "{} has the backends {backends:?}, and the ready pods {wanted:?}",
                found.key()
            )
        })
    })
}
