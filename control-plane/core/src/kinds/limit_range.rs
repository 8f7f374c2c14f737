//! LimitRanges: defaults, checks, columns. `admission/limit_ranges.rs` applies them to pods and claims.

use std::collections::BTreeSet;

use bosun_proto::Resource;
use bosun_proto::core_v1::{LimitRange, LimitRangeItem};
use bosun_proto::scalars::Time;

use super::resource_names::{self, ONE, Quantities, nanos};
use super::{Column, Rules};
use crate::field_error::FieldError;
use crate::validation::check::Check;

/// The type of an item that bounds each container.
pub(crate) const CONTAINER: &str = "Container";
/// The type of an item that bounds the sums of each pod.
pub(crate) const POD: &str = "Pod";
/// The type of an item that bounds each claim.
pub(crate) const CLAIM: &str = "PersistentVolumeClaim";

impl Rules for LimitRange {
    fn fill_defaults(&mut self) {
        for item in &mut self.spec.get_or_insert_default().limits {
            if item.r#type == CONTAINER {
                add_missing(&mut item.default, &item.max);
                add_missing(&mut item.default_request, &item.default);
                add_missing(&mut item.default_request, &item.min);
            }
            for amounts in [
                &mut item.min,
                &mut item.default_request,
                &mut item.default,
                &mut item.max,
                &mut item.max_limit_request_ratio,
            ] {
                resource_names::round_up(amounts);
            }
        }
    }

    fn validate(&self) -> Vec<FieldError> {
        let mut types = BTreeSet::new();
        Check::collect(|check| {
            check.each("spec.limits", items(self), |check, item| {
                if !types.insert(item.r#type.clone()) {
                    check.duplicate("type", "an earlier item has this type: merge the two");
                }
                check_type(check, item);
                check_names(check, item);
                check_order(check, item);
            });
        })
    }

    const COLUMNS: &'static [Column] = &[Column::new("Created At")];

    fn cells(&self, _now: Time) -> Vec<String> {
        vec![
            self.metadata()
                .creation_timestamp
                .map(|time| time.whole_seconds().to_string())
                .unwrap_or_default(),
        ]
    }
}

/// The entries of `spec.limits`.
pub fn items(range: &LimitRange) -> &[LimitRangeItem] {
    range.spec.as_ref().map_or(&[], |spec| &spec.limits[..])
}

/// Copies the defaults that `amounts` lacks, and returns their names.
pub(crate) fn add_missing<'a>(amounts: &mut Quantities, defaults: &'a Quantities) -> Vec<&'a str> {
    let mut added = Vec::new();
    for (name, amount) in defaults {
        if !amounts.contains_key(name) {
            amounts.insert(name.clone(), amount.clone());
            added.push(name.as_str());
        }
    }
    added
}

/// The lists with amounts, from the lowest to the highest.
fn ascending(item: &LimitRangeItem) -> [(&'static str, &Quantities); 4] {
    [
        ("min", &item.min),
        ("defaultRequest", &item.default_request),
        ("default", &item.default),
        ("max", &item.max),
    ]
}

fn check_type(check: &mut Check, item: &LimitRangeItem) {
    let is_known = |name: &str| [CONTAINER, POD, CLAIM].contains(&name);
    check.text(
        "type",
        resource_names::problem(&item.r#type, is_known, "Container, Pod or PersistentVolumeClaim"),
    );
    for (field, defaults) in [
        ("default", &item.default),
        ("defaultRequest", &item.default_request),
    ] {
        if item.r#type == POD && !defaults.is_empty() {
            check.forbidden(
                field,
                "only containers get defaults: move it to an item of the type Container",
            );
        }
    }
    if item.r#type == CLAIM && !item.min.contains_key("storage") && !item.max.contains_key("storage") {
        check.required("max", "give min.storage, max.storage or both");
    }
}

fn check_names(check: &mut Check, item: &LimitRangeItem) {
    let problem = |name: &str| {
        if item.r#type != CONTAINER && item.r#type != POD {
            resource_names::problem(
                name,
                |name| name == "storage" || resource_names::is_of_quotas(name),
                "storage",
            )
        } else if name.starts_with("requests.") {
            Some("only the names in quotas begin with \"requests.\": leave that out".to_owned())
        } else {
            resource_names::problem(
                name,
                resource_names::is_of_containers,
                "cpu, memory or nvidia.com/gpu",
            )
        }
    };
    for (field, amounts) in ascending(item)
        .into_iter()
        .chain([("maxLimitRequestRatio", &item.max_limit_request_ratio)])
    {
        for (name, amount) in amounts {
            let place = format!("{field}[{name}]");
            check.text(&place, problem(name));
            check.amount(&place, amount);
        }
    }
}

fn check_order(check: &mut Check, item: &LimitRangeItem) {
    let lists = ascending(item);
    for (place, (field, amounts)) in lists.iter().enumerate() {
        for (name, amount) in *amounts {
            // From the end, because defaults may be copies of `max`, which is what the author wrote.
            let mut higher = lists[place + 1..]
                .iter()
                .rev()
                .filter_map(|(other, bounds)| Some((other, bounds.get(name)?)));
            if let Some((other, bound)) = higher.find(|(_, bound)| nanos(amount) > nanos(bound)) {
                check.invalid(
                    &format!("{field}[{name}]"),
                    format!("{amount} must not be more than {other}, which is {bound}"),
                );
            }
        }
    }
    for (name, request) in &item.default_request {
        let is_exclusive = resource_names::is_extended(name) || name.starts_with("hugepages-");
        if is_exclusive
            && let Some(limit) = item.default.get(name)
            && nanos(request) < nanos(limit)
        {
            check.invalid(
                &format!("defaultRequest[{name}]"),
                format!("the resource cannot be shared, so {request} must equal default, which is {limit}"),
            );
        }
    }
    for (name, ratio) in &item.max_limit_request_ratio {
        let place = format!("maxLimitRequestRatio[{name}]");
        if nanos(ratio) < ONE {
            check.invalid(&place, format!("{ratio} is too small: must be 1 or more"));
        } else if let (Some(min), Some(max)) = (item.min.get(name), item.max.get(name))
            && nanos(min).saturating_mul(ratio.milli().into()) > nanos(max) * 1_000
        {
            check.invalid(
                &place,
                format!("{ratio} must not be more than max divided by min, which is {max}/{min}"),
            );
        }
    }
}
