//! Distributes backends over EndpointSlices. A backend stays in its slice, so a change of one pod writes one slice.

use std::sync::Arc;

use bosun_core::kinds::controller_reference;
use bosun_core::kinds::endpoint_slice::SERVICE_LABEL;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::core_v1::{Endpoints, Service};
use bosun_proto::discovery_v1::EndpointSlice;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::network::API_SERVICE;
use bosun_proto::{Key, Resource, SharedTexts};

use super::backends::{Group, identity};
use super::write_of;

/// Source: Kubernetes' default.
const SLICE_ENDPOINTS_MAX: usize = 100;
/// Full slices of this number have less than a megabyte. The next plan writes the others.
const PLAN_SLICES_MAX: usize = 32;

const MANAGER_LABEL: &str = "endpointslice.kubernetes.io/managed-by";
const FROM_PODS: &str = "endpointslice-controller.k8s.io";
const MIRRORED: &str = "endpointslicemirroring-controller.k8s.io";

/// The writes for a Service with a selector. Without backends it has one empty slice, which tells clients that none is missing.
pub(super) fn of_service(
    snapshot: &Snapshot,
    service: &Service,
    labels: SharedTexts,
    groups: Vec<Group>,
) -> Vec<Write> {
    let stored = managed(snapshot, &service.key());
    let is_empty = groups.is_empty();
    let mut wanted = distributed(&stored, groups);
    if is_empty {
        wanted.resize(stored.len().max(1), None);
        wanted[0] = Some(EndpointSlice {
            address_type: "IPv4".into(),
            ..EndpointSlice::default()
        });
    }
    writes(&stored, wanted, &metadata(service, labels, FROM_PODS))
}

/// The writes that mirror Endpoints.
pub(super) fn of_endpoints(snapshot: &Snapshot, endpoints: &Endpoints, groups: Vec<Group>) -> Vec<Write> {
    let key = endpoints.key();
    let metadata = metadata(endpoints, endpoints.metadata().labels.clone(), MIRRORED);
    let is_of_api = (&*key.namespace, &*key.name) == API_SERVICE;
    if is_of_api
        && snapshot
            .find::<EndpointSlice>(&key.namespace, &key.name)
            .is_none()
    {
        // Programs get the slice of the API by the name of its Service. Source: Kubernetes.
        let mut writes = writes(&[], distributed(&[], groups), &metadata);
        if let Some(Write::Create(first)) = writes.first_mut() {
            first.metadata_mut().name = key.name.to_string();
            first.metadata_mut().generate_name.clear();
        }
        return [removal(snapshot, &key), writes].concat();
    }
    let stored = managed(snapshot, &key);
    writes(&stored, distributed(&stored, groups), &metadata)
}

/// The writes that remove the slices which this controller has made for a Service.
pub(super) fn removal(snapshot: &Snapshot, service: &Key) -> Vec<Write> {
    let stored = managed(snapshot, service).into_iter().take(PLAN_SLICES_MAX);
    stored.map(|slice| Write::delete(&slice.into())).collect()
}

fn managed(snapshot: &Snapshot, service: &Key) -> Vec<Arc<EndpointSlice>> {
    let is_ours = |manager: &String| manager == FROM_PODS || manager == MIRRORED;
    let slices = snapshot.endpoint_slices_of(&service.namespace, &service.name);
    slices
        .filter(|slice| slice.metadata().labels.get(MANAGER_LABEL).is_some_and(is_ours))
        .cloned()
        .collect()
}

/// The content for each stored slice in their order, `None` where one is not needed, and then that for new slices.
fn distributed(stored: &[Arc<EndpointSlice>], mut groups: Vec<Group>) -> Vec<Option<EndpointSlice>> {
    let fits = |slice: &EndpointSlice, group: &Group| {
        slice.address_type == group.address_type && slice.ports == group.ports
    };
    let slice_of = |group: &Group, endpoints| EndpointSlice {
        metadata: None,
        address_type: group.address_type.into(),
        ports: group.ports.clone(),
        endpoints,
    };
    let kept = stored.iter().map(|slice| {
        let group = groups.iter_mut().find(|group| fits(slice, group))?;
        let endpoints: Vec<_> = slice
            .endpoints
            .iter()
            .filter_map(|old| group.endpoints.remove(&identity(old)))
            .collect();
        (!endpoints.is_empty()).then(|| slice_of(group, endpoints))
    });
    let mut slices: Vec<_> = kept.collect();
    for mut group in groups {
        let mut left = std::mem::take(&mut group.endpoints).into_values();
        for slice in slices.iter_mut().flatten().filter(|slice| fits(slice, &group)) {
            let room = SLICE_ENDPOINTS_MAX.saturating_sub(slice.endpoints.len());
            slice.endpoints.extend(left.by_ref().take(room));
        }
        while left.len() > 0 {
            let slice = Some(slice_of(
                &group,
                left.by_ref().take(SLICE_ENDPOINTS_MAX).collect(),
            ));
            let mut pairs = slices.iter_mut().zip(stored);
            match pairs.find(|(wanted, stored)| wanted.is_none() && stored.address_type == group.address_type)
            {
                Some((unused, _)) => *unused = slice,
                None => slices.push(slice),
            }
        }
    }
    slices
}

fn metadata<R: Resource>(owner: &R, mut labels: SharedTexts, manager: &str) -> ObjectMeta {
    let owner = owner.metadata();
    labels.insert(SERVICE_LABEL.into(), owner.name.clone());
    labels.insert(MANAGER_LABEL.into(), manager.into());
    ObjectMeta {
        generate_name: format!("{}-", owner.name),
        namespace: owner.namespace.clone(),
        labels,
        owner_references: vec![controller_reference(R::KIND, owner)].into(),
        ..ObjectMeta::default()
    }
}

fn writes(
    stored: &[Arc<EndpointSlice>],
    wanted: Vec<Option<EndpointSlice>>,
    metadata: &ObjectMeta,
) -> Vec<Write> {
    let writes = wanted.into_iter().enumerate().filter_map(|(index, slice)| {
        let stored = stored.get(index);
        let Some(mut slice) = slice else {
            return Some(Write::delete(&stored?.clone().into()));
        };
        slice.metadata = Some(ObjectMeta {
            labels: metadata.labels.clone(),
            owner_references: metadata.owner_references.clone(),
            ..stored.map_or(metadata, |stored| stored.metadata()).clone()
        });
        write_of(stored.cloned().map(Into::into), slice.into())
    });
    writes.take(PLAN_SLICES_MAX).collect()
}
