//! `spec.podFailurePolicy`: what a failed pod means for its Job, by exit codes and conditions.

use bosun_proto::Resource;
use bosun_proto::batch_v1::{Job, JobSpec, PodFailurePolicyOnExitCodesRequirement, PodFailurePolicyRule};
use bosun_proto::core_v1::{ContainerStatus, Pod};

use crate::kinds::{job, pod};

/// The action of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The Job fails.
    FailJob,
    /// The pod's index fails.
    FailIndex,
    /// The pod is replaced and not counted.
    Ignore,
    /// The failure counts, as without a policy.
    Count,
}

/// The first rule that matches a failed pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MatchedRule {
    /// The rule's action.
    pub action: Action,
    /// For the Job's condition: the pod, why it matched, and the rule.
    pub message: String,
}

/// The first rule that matches; `None` when none does. Rules apply to pods of phase Failed only.
pub fn decide(job: &Job, failed: &Pod) -> Option<MatchedRule> {
    if pod::status(failed).phase != pod::phase::FAILED || job::node_losses::is_lost_unstarted(failed) {
        return None;
    }
    let rules = &job::spec(job).pod_failure_policy.as_ref()?.rules;
    rules.iter().enumerate().find_map(|(place, rule)| {
        let why = reason_to_match(rule, failed)?;
        let metadata = failed.metadata();
        let message = format!(
            "{why} of pod {}/{}: rule {place} of spec.podFailurePolicy says {}",
            metadata.namespace, metadata.name, rule.action
        );
        Some(MatchedRule {
            action: action(&rule.action),
            message,
        })
    })
}

/// The action of the first rule that matches every pod with the condition DisruptionTarget.
pub(super) fn action_for_disruption(spec: &JobSpec) -> Option<Action> {
    let mut rules = spec.pod_failure_policy.as_ref()?.rules.iter();
    Some(action(&rules.find(|rule| matches_disruption(rule))?.action))
}

/// The worst action that an evicted pod may get. Its exit code is not known yet, so every rule up to the first one for disruptions may match.
pub(crate) fn worst_action_for_eviction(spec: &JobSpec) -> Action {
    let mut may_count = false;
    for rule in spec.pod_failure_policy.iter().flat_map(|policy| &policy.rules) {
        match action(&rule.action) {
            fatal @ (Action::FailJob | Action::FailIndex) => return fatal,
            Action::Ignore if matches_disruption(rule) && !may_count => return Action::Ignore,
            Action::Ignore | Action::Count if matches_disruption(rule) => break,
            Action::Ignore => {}
            Action::Count => may_count = true,
        }
    }
    Action::Count
}

fn matches_disruption(rule: &PodFailurePolicyRule) -> bool {
    let mut patterns = rule.on_pod_conditions.iter();
    patterns
        .any(|pattern| pattern.r#type == "DisruptionTarget" && matches!(pattern.status.as_str(), "" | "True"))
}

fn action(name: &str) -> Action {
    match name {
        "FailJob" => Action::FailJob,
        "FailIndex" => Action::FailIndex,
        "Ignore" => Action::Ignore,
        _ => Action::Count,
    }
}

fn reason_to_match(rule: &PodFailurePolicyRule, failed: &Pod) -> Option<String> {
    if let Some(requirement) = &rule.on_exit_codes {
        return exit_code_match(requirement, failed);
    }
    rule.on_pod_conditions.iter().find_map(|pattern| {
        let wanted = if pattern.status.is_empty() {
            "True"
        } else {
            &pattern.status
        };
        let found =
            pod::condition(failed, &pattern.r#type).is_some_and(|condition| condition.status == wanted);
        found.then(|| format!("condition {}={wanted}", pattern.r#type))
    })
}

/// Only containers with a reported exit code other than 0 are compared.
fn exit_code_match(requirement: &PodFailurePolicyOnExitCodesRequirement, failed: &Pod) -> Option<String> {
    let mut exits = pod::container_statuses(failed).filter_map(exit_code);
    exits.find_map(|(name, code)| {
        let named = requirement
            .container_name
            .as_deref()
            .is_none_or(|wanted| wanted == name);
        let listed = requirement.values.contains(&code);
        let fits = if requirement.operator == "NotIn" {
            !listed
        } else {
            listed
        };
        (named && fits).then(|| format!("exit code {code} of container {name}"))
    })
}

fn exit_code(container: &ContainerStatus) -> Option<(&str, i32)> {
    let code = pod::reported_end(container)?.exit_code;
    (code != 0).then_some((container.name.as_str(), code))
}
