//! Applies the LimitRanges of a namespace to new pods and to claims: first all defaults, then all bounds.

use bosun_proto::core_v1::{LimitRange, LimitRangeItem, PodSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Object, Resource};

use crate::field_error::FieldError;
use crate::kinds::limit_range::{CLAIM, CONTAINER, POD, add_missing, items};
use crate::kinds::pod::totals::ResourceList;
use crate::kinds::resource_names::{nanos, quantity};
use crate::kinds::{persistent_volume_claim, pod};
use crate::state::Snapshot;

/// The annotation that lists the defaults which a pod got. Source of its name and form: Kubernetes.
const DEFAULTS_ANNOTATION: &str = "kubernetes.io/limit-ranger";

/// Gives containers the requests and limits that they lack. Of several LimitRanges, the first by name wins.
pub(super) fn fill_defaults(
    snapshot: &Snapshot,
    namespace: &str,
    metadata: &mut ObjectMeta,
    spec: &mut PodSpec,
) {
    let mut filled = Vec::new();
    let all = snapshot
        .all::<LimitRange>(Some(namespace))
        .flat_map(|range| items(range));
    for item in all.filter(|item| item.r#type == CONTAINER) {
        let init = spec
            .init_containers
            .iter_mut()
            .map(|container| ("init container", container));
        for (role, container) in spec
            .containers
            .iter_mut()
            .map(|container| ("container", container))
            .chain(init)
        {
            let resources = container.resources.get_or_insert_default();
            let requests = add_missing(&mut resources.requests, &item.default_request);
            let limits = add_missing(&mut resources.limits, &item.default);
            for (list, names) in [("request", requests), ("limit", limits)] {
                if !names.is_empty() {
                    filled.push(format!(
                        "{} {list} for {role} {}",
                        names.join(", "),
                        container.name
                    ));
                }
            }
        }
    }
    if !filled.is_empty() {
        metadata.annotations.insert(
            DEFAULTS_ANNOTATION.into(),
            format!("LimitRanger plugin set: {}", filled.join("; ")),
        );
    }
}

/// Adds to the errors about resources that a LimitRange has a part in them. The author does not find its amounts in the manifest.
pub(super) fn blame_defaults(metadata: &ObjectMeta, errors: &mut [FieldError]) {
    if metadata.annotations.contains_key(DEFAULTS_ANNOTATION) {
        for error in errors
            .iter_mut()
            .filter(|error| error.field.contains(".resources"))
        {
            error
                .message
                .push_str(" (the pod got defaults from a LimitRange: see `bosun describe limits`)");
        }
    }
}

/// The first bound that a pod or claim violates.
pub(super) fn violation(snapshot: &Snapshot, object: &Object) -> Option<String> {
    snapshot
        .all::<LimitRange>(Some(&object.metadata().namespace))
        .find_map(|range| {
            let violated = items(range).iter().find_map(|item| violation_of(item, object))?;
            Some(format!("{violated} (LimitRange \"{}\")", range.metadata().name))
        })
}

fn violation_of(item: &LimitRangeItem, object: &Object) -> Option<String> {
    match (item.r#type.as_str(), object) {
        (CONTAINER, Object::Pod(found)) => {
            let spec = pod::spec(found);
            spec.containers
                .iter()
                .chain(&spec.init_containers)
                .find_map(|container| {
                    let violated =
                        out_of_bounds(item, |list, name| list.amount(container.resources.as_ref(), name))?;
                    Some(format!("container {}: {violated}", container.name))
                })
        }
        (POD, Object::Pod(found)) => out_of_bounds(item, |list, name| list.total(pod::spec(found), name)),
        // A claim has only a request, which both bounds apply to.
        (CLAIM, Object::PersistentVolumeClaim(claim)) => out_of_bounds(item, |_, name| {
            persistent_volume_claim::requested(claim)
                .filter(|_| name == "storage")
                .map(nanos)
        }),
        _ => None,
    }
}

fn out_of_bounds(
    item: &LimitRangeItem,
    amount: impl Fn(ResourceList, &str) -> Option<i128>,
) -> Option<String> {
    let both = |name: &str| {
        (
            amount(ResourceList::Requests, name),
            amount(ResourceList::Limits, name),
        )
    };
    let per = &item.r#type;
    for (name, min) in &item.min {
        let found = match both(name) {
            (None, _) => "there is no request".to_owned(),
            (Some(request), _) if request < nanos(min) => format!("request is {}", quantity(name, request)),
            (_, Some(limit)) if limit < nanos(min) => format!("limit is {}", quantity(name, limit)),
            _ => continue,
        };
        return Some(format!("minimum {name} usage per {per} is {min}, but {found}"));
    }
    for (name, max) in &item.max {
        let found = match both(name) {
            (_, None) => "there is no limit".to_owned(),
            (_, Some(limit)) if limit > nanos(max) && per != CLAIM => {
                format!("limit is {}", quantity(name, limit))
            }
            (Some(request), _) if request > nanos(max) => format!("request is {}", quantity(name, request)),
            _ => continue,
        };
        return Some(format!("maximum {name} usage per {per} is {max}, but {found}"));
    }
    for (name, ratio) in &item.max_limit_request_ratio {
        let found = match both(name) {
            (None | Some(0), _) => "there is no request".to_owned(),
            (_, None | Some(0)) => "there is no limit".to_owned(),
            (Some(request), Some(limit))
                if limit.saturating_mul(1_000) > request.saturating_mul(ratio.milli().into()) =>
            {
                format!(
                    "limit is {} and request is {}",
                    quantity(name, limit),
                    quantity(name, request)
                )
            }
            _ => continue,
        };
        return Some(format!(
            "the {name} limit per {per} may be {ratio} times the request, but {found}"
        ));
    }
    None
}
