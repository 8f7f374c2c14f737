//! Checks the spec of a HorizontalPodAutoscaler. Source of the rules: Kubernetes, which has no limit on the lengths of the lists.

use bosun_proto::autoscaling_v2::{
    CrossVersionObjectReference, HorizontalPodAutoscalerSpec, HpaScalingRules, MetricIdentifier, MetricSpec,
    MetricTarget,
};

use crate::kinds::resource_names;
use crate::validation::check::Check;
use crate::validation::names;

/// The most metrics, and the most policies for each direction. The leader walks all pods of the workload for each metric.
const ENTRIES_MAX: usize = 100;

pub(super) fn check_spec(check: &mut Check, spec: &HorizontalPodAutoscalerSpec) {
    let least = spec.min_replicas.unwrap_or(1);
    check.at_least("minReplicas", least, 1);
    check.at_least("maxReplicas", spec.max_replicas, least.max(1).into());
    check_reference(check, "scaleTargetRef", spec.scale_target_ref.as_ref());
    if let Some(target) = &spec.scale_target_ref
        && target.kind != "ReplicationController"
        && !target.api_version.contains('/')
    {
        check.invalid(
            "scaleTargetRef.apiVersion",
            "name the group of the workload, as in apps/v1",
        );
    }
    check.at_most("metrics", &spec.metrics, ENTRIES_MAX);
    check.each("metrics", &spec.metrics, check_metric);
    let Some(behavior) = &spec.behavior else { return };
    for (field, rules) in [
        ("behavior.scaleUp", &behavior.scale_up),
        ("behavior.scaleDown", &behavior.scale_down),
    ] {
        if let Some(rules) = rules {
            check.at(field, |check| check_rules(check, rules));
        }
    }
}

fn check_reference(check: &mut Check, field: &str, reference: Option<&CrossVersionObjectReference>) {
    let reference = reference.cloned().unwrap_or_default();
    check.at(field, |check| {
        check.required_text(
            "kind",
            &reference.kind,
            names::path_segment,
            "name a kind, such as Deployment",
        );
        check.required_text("name", &reference.name, names::path_segment, "name the object");
        if reference.api_version.matches('/').count() > 1 {
            check.invalid("apiVersion", "write group and version, as in apps/v1");
        }
    });
}

fn check_rules(check: &mut Check, rules: &HpaScalingRules) {
    check.in_range(
        "stabilizationWindowSeconds",
        rules.stabilization_window_seconds.unwrap_or(0),
        0,
        3_600,
    );
    check.one_of("selectPolicy", rules.select_policy(), &["Disabled", "Max", "Min"]);
    check.at_most("policies", &rules.policies, ENTRIES_MAX);
    check.each("policies", &rules.policies, |check, policy| {
        check.one_of("type", &policy.r#type, &["Percent", "Pods"]);
        check.at_least("value", policy.value, 1);
        check.in_range("periodSeconds", policy.period_seconds, 1, 1_800);
    });
    if let Some(tolerance) = &rules.tolerance {
        check.amount("tolerance", tolerance);
    }
}

fn check_metric(check: &mut Check, metric: &MetricSpec) {
    let sources = [
        (
            "ContainerResource",
            "containerResource",
            metric.container_resource.is_some(),
        ),
        ("External", "external", metric.external.is_some()),
        ("Object", "object", metric.object.is_some()),
        ("Pods", "pods", metric.pods.is_some()),
        ("Resource", "resource", metric.resource.is_some()),
    ];
    check.one_of("type", &metric.r#type, &sources.map(|(name, ..)| name));
    for (name, field, is_set) in sources {
        match (metric.r#type == name, is_set) {
            (true, false) => check.required(field, format!("a metric of the type {name} needs it")),
            (false, true) => check.forbidden(field, format!("is only for a metric of the type {name}")),
            (true, true) => check.at(field, |check| check_source(check, metric)),
            (false, false) => {}
        }
    }
}

fn check_source(check: &mut Check, metric: &MetricSpec) {
    const OF_RESOURCES: &[&str] = &["averageUtilization", "averageValue"];
    let check_name = |check: &mut Check, metric: Option<&MetricIdentifier>| {
        let name = metric.map_or("", |metric| metric.name.as_str());
        check.required_text("metric.name", name, names::path_segment, "name the metric");
    };
    if let Some(source) = &metric.resource {
        check.required_text("name", &source.name, |_| None, "write cpu or memory");
        check_target(check, source.target.as_ref(), OF_RESOURCES);
    } else if let Some(source) = &metric.container_resource {
        let problem =
            |name: &str| resource_names::problem(name, resource_names::is_of_containers, "cpu or memory");
        check.required_text("name", &source.name, problem, "write cpu or memory");
        check.required_text(
            "container",
            &source.container,
            names::dns_label,
            "name the container",
        );
        check_target(check, source.target.as_ref(), OF_RESOURCES);
    } else if let Some(source) = &metric.pods {
        check_name(check, source.metric.as_ref());
        check_target(check, source.target.as_ref(), &["averageValue"]);
    } else if let Some(source) = &metric.external {
        check_name(check, source.metric.as_ref());
        check_target(check, source.target.as_ref(), &["averageValue", "value"]);
    } else if let Some(source) = &metric.object {
        check_name(check, source.metric.as_ref());
        check_reference(check, "describedObject", source.described_object.as_ref());
        // This type may have both values.
        let has_value = source
            .target
            .as_ref()
            .is_some_and(|target| target.value.is_some());
        check_target(
            check,
            source.target.as_ref(),
            &[if has_value { "value" } else { "averageValue" }],
        );
    }
}

/// Exactly one of the fields in `choices` must be set.
fn check_target(check: &mut Check, target: Option<&MetricTarget>, choices: &[&str]) {
    let target = target.cloned().unwrap_or_default();
    let levels = [
        ("averageUtilization", target.average_utilization.map(i128::from)),
        (
            "averageValue",
            target.average_value.as_ref().map(resource_names::nanos),
        ),
        ("value", target.value.as_ref().map(resource_names::nanos)),
    ];
    check.at("target", |check| {
        check.one_of("type", &target.r#type, &["Utilization", "Value", "AverageValue"]);
        let mut chosen = None;
        for (field, level) in levels {
            let Some(level) = level else { continue };
            if level <= 0 {
                check.invalid(field, "must be more than 0");
            }
            if choices.contains(&field)
                && let Some(first) = chosen.replace(field)
            {
                check.forbidden(field, format!("{first} is set, too: leave one of them out"));
            }
        }
        if chosen.is_none() {
            check.required(choices[0], format!("set {}", choices.join(" or ")));
        }
    });
}
