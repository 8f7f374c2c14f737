//! Which requests the rules and selectors of webhooks and policies select, and in which version.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::once;

use bosun_proto::admissionregistration_v1::{
    MatchResources, NamedRuleWithOperations, RuleWithOperations, ValidatingAdmissionPolicy,
};
use bosun_proto::core_v1::Namespace;
use bosun_proto::custom::split_api_version;
use bosun_proto::meta_v1::LabelSelector;
use bosun_proto::{Key, Kind, Resource, selector};
use serde_json::Value;

use super::{Operation, Request, Webhook, webhooks};
use crate::kinds::custom_resource_definition::Version;
use crate::state::Snapshot;

/// Nothing in this group is reviewed, so that a broken webhook or policy can always be removed.
const OWN_GROUP: &str = "admissionregistration.k8s.io";

/// The built-in resources with a second version: the stored version, the resource, and the other version. Their requests come here
/// in the stored version, whichever the client has used. So `matchPolicy: Exact` matches both.
const SECOND_VERSIONS: [[&str; 3]; 2] = [
    ["v1", "events", "events.k8s.io/v1"],
    ["autoscaling/v2", "horizontalpodautoscalers", "autoscaling/v1"],
];

/// Whether any webhook or policy has a rule for the request. Reads no document, so the caller makes those only afterwards.
pub fn concerns(snapshot: &Snapshot, request: &Request) -> bool {
    let by_webhook = |webhook: &Webhook<'_>| {
        request.version_by_rules(snapshot, webhook).is_some()
            && (request.is_about_namespace() || request.is_in(snapshot, webhook.namespace_selector))
    };
    request.group() != OWN_GROUP
        && (webhooks(snapshot).iter().any(by_webhook) || !policy_versions(snapshot, request).is_empty())
}

/// Whether a mutating webhook has a rule for new objects of this kind in the namespace. If so, all of them are reviewed.
pub fn may_mutate(snapshot: &Snapshot, kind: Kind, namespace: &str) -> bool {
    if snapshot.count(Kind::MutatingWebhookConfiguration) == 0 {
        return false;
    }
    let key = Key::new(kind, namespace, "");
    let request = Request::named(Operation::Create, &key, kind.api_version(), kind.info().plural);
    webhooks(snapshot).iter().any(|webhook| {
        webhook.is_mutating()
            && request.version_by_rules(snapshot, webhook).is_some()
            && request.is_in(snapshot, webhook.namespace_selector)
    })
}

/// The versions in which the rules of policies match the request.
pub fn policy_versions(snapshot: &Snapshot, request: &Request) -> BTreeSet<String> {
    let policies = snapshot.all::<ValidatingAdmissionPolicy>(None);
    let versions = policies.filter_map(|policy| {
        let resources = policy.spec.as_ref()?.match_constraints.as_ref()?;
        request.version_by_named_rules(snapshot, resources, &resources.resource_rules)
    });
    versions.collect()
}

impl Request {
    /// The version in which a webhook gets this request; `None` if its rules and selectors do not match.
    pub fn version_for(&self, snapshot: &Snapshot, webhook: &Webhook<'_>) -> Option<String> {
        let version = self.version_by_rules(snapshot, webhook)?;
        (self.is_in(snapshot, webhook.namespace_selector) && self.has_labels(webhook.object_selector))
            .then_some(version)
    }

    /// This request in the version in which a policy or binding selects it. Without rules, only the selectors and exclusions count.
    pub fn matching(&self, snapshot: &Snapshot, resources: &MatchResources) -> Option<&Self> {
        let version =
            |rules: &[NamedRuleWithOperations]| self.version_by_named_rules(snapshot, resources, rules);
        if version(&resources.exclude_resource_rules).is_some()
            || !self.is_in(snapshot, resources.namespace_selector.as_ref())
            || !self.has_labels(resources.object_selector.as_ref())
        {
            return None;
        }
        if resources.resource_rules.is_empty() {
            return Some(self);
        }
        let version = version(&resources.resource_rules)?;
        Some(
            self.conversions
                .iter()
                .find(|other| other.api_version == version)
                .unwrap_or(self),
        )
    }

    fn version_by_rules(&self, snapshot: &Snapshot, webhook: &Webhook<'_>) -> Option<String> {
        self.matched_version(snapshot, webhook.match_policy, &mut webhook.rules.iter())
    }

    fn version_by_named_rules(
        &self,
        snapshot: &Snapshot,
        resources: &MatchResources,
        rules: &[NamedRuleWithOperations],
    ) -> Option<String> {
        let mut rules = rules
            .iter()
            .filter(|rule| rule.resource_names.is_empty() || rule.resource_names.contains(&self.name))
            .filter_map(|rule| rule.rule_with_operations.as_ref());
        self.matched_version(
            snapshot,
            resources.match_policy.as_deref().unwrap_or_default(),
            &mut rules,
        )
    }

    /// The request's own version comes first.
    fn matched_version(
        &self,
        snapshot: &Snapshot,
        match_policy: &str,
        rules: &mut dyn Iterator<Item = &RuleWithOperations>,
    ) -> Option<String> {
        let other_scope = if self.is_namespaced() {
            "Cluster"
        } else {
            "Namespaced"
        };
        let rules: Vec<_> = rules
            .filter(|rule| includes(&rule.operations, self.operation.name()))
            .filter_map(|rule| rule.rule.as_ref())
            .filter(|rule| rule.scope.as_deref() != Some(other_scope))
            .filter(|rule| rule.resources.iter().any(|pattern| self.is_for(pattern)))
            .collect();
        if rules.is_empty() {
            return None;
        }
        let built_in = SECOND_VERSIONS
            .into_iter()
            .filter(|[stored, resource, _]| *stored == self.api_version && *resource == self.resource)
            .map(|[.., other]| other.to_owned());
        let definition = snapshot
            .definition(self.group(), &self.resource)
            .filter(|_| match_policy != "Exact");
        let custom = definition
            .into_iter()
            .flat_map(|definition| definition.versions().map(Version::api_version));
        let mut versions = once(self.api_version.clone()).chain(built_in).chain(custom);
        versions.find(|api_version| {
            let (group, version) = split_api_version(api_version);
            rules
                .iter()
                .any(|rule| includes(&rule.api_groups, group) && includes(&rule.api_versions, version))
        })
    }

    fn is_for(&self, pattern: &str) -> bool {
        let (resource, part) = pattern.split_once('/').unwrap_or((pattern, ""));
        (resource == "*" || resource == self.resource) && (part == "*" || part == self.subresource)
    }

    /// Every selector matches an object outside of namespaces, and one whose namespace does not exist (yet).
    fn is_in(&self, snapshot: &Snapshot, wanted: Option<&LabelSelector>) -> bool {
        let Some(wanted) = narrowing(wanted) else {
            return true;
        };
        if self.is_about_namespace() && self.subresource.is_empty() && !self.object.is_null() {
            return wanted.matches(&labels(&self.object));
        }
        let namespace = snapshot.find::<Namespace>("", &self.namespace);
        namespace.is_none_or(|namespace| wanted.matches(&namespace.metadata().labels))
    }

    fn has_labels(&self, wanted: Option<&LabelSelector>) -> bool {
        let Some(wanted) = narrowing(wanted) else {
            return true;
        };
        let mut documents = [&self.object, &self.old_object].into_iter();
        documents.any(|document| document["metadata"].is_object() && wanted.matches(&labels(document)))
    }
}

fn includes(patterns: &[String], value: &str) -> bool {
    patterns.iter().any(|pattern| pattern == "*" || pattern == value)
}

/// `None` if the selector matches everything.
fn narrowing(wanted: Option<&LabelSelector>) -> Option<selector::LabelSelector> {
    selector::LabelSelector::try_from(wanted?)
        .ok()
        .filter(|parsed| !parsed.is_empty())
}

fn labels(document: &Value) -> BTreeMap<String, String> {
    let document = super::documents::shown(document);
    let all = document["metadata"]["labels"].as_object().into_iter().flatten();
    all.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())))
        .collect()
}
