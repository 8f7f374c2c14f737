//! What mutating and validating webhooks have in common. `admission/review/` decides which requests they get.

use std::collections::BTreeSet;

use bosun_proto::Object;
use bosun_proto::admissionregistration_v1::{MatchCondition, RuleWithOperations, WebhookClientConfig};
use bosun_proto::meta_v1::LabelSelector;

use super::admission_rules::{check_client_config, check_rule};
use super::selector::check_label_selector;
use super::{match_conditions, mutating_webhook_configuration, validating_webhook_configuration};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// A webhook of either kind. The fields are those of the API, with their defaults.
#[derive(Clone, Copy, Debug)]
pub struct Webhook<'a> {
    /// Unique only in its configuration.
    pub name: &'a str,
    /// A stored webhook has one.
    pub client_config: Option<&'a WebhookClientConfig>,
    /// How long a call may take.
    pub timeout_seconds: i32,
    /// CEL expressions that all have to be true.
    pub match_conditions: &'a [MatchCondition],
    pub(crate) rules: &'a [RuleWithOperations],
    pub(crate) namespace_selector: Option<&'a LabelSelector>,
    pub(crate) object_selector: Option<&'a LabelSelector>,
    pub(crate) failure_policy: &'a str,
    pub(crate) match_policy: &'a str,
    pub(crate) side_effects: &'a str,
    pub(crate) review_versions: &'a [String],
    /// `None` for a validating webhook.
    pub(crate) reinvocation_policy: Option<&'a str>,
}

/// The [`Webhook`] for a message. A macro, because the two messages are different types with the same fields.
macro_rules! view {
    ($hook:ident, $reinvocation_policy:expr) => {
        Webhook {
            name: &$hook.name,
            client_config: $hook.client_config.as_ref(),
            timeout_seconds: $hook.timeout_seconds.unwrap_or_default(),
            match_conditions: &$hook.match_conditions,
            rules: &$hook.rules,
            namespace_selector: $hook.namespace_selector.as_ref(),
            object_selector: $hook.object_selector.as_ref(),
            failure_policy: $hook.failure_policy.as_deref().unwrap_or_default(),
            match_policy: $hook.match_policy.as_deref().unwrap_or_default(),
            side_effects: $hook.side_effects.as_deref().unwrap_or_default(),
            review_versions: &$hook.admission_review_versions,
            reinvocation_policy: $reinvocation_policy,
        }
    };
}

/// Fills in the defaults of either message.
macro_rules! fill_defaults {
    ($hook:ident) => {
        $hook.failure_policy.get_or_insert_with(|| "Fail".into());
        $hook.match_policy.get_or_insert_with(|| "Equivalent".into());
        $hook.namespace_selector.get_or_insert_default();
        $hook.object_selector.get_or_insert_default();
        $hook.timeout_seconds.get_or_insert(10);
        $hook.rules.iter_mut().for_each(super::admission_rules::fill_rule);
        if let Some(service) = &mut $hook.client_config.get_or_insert_default().service {
            service.port.get_or_insert(443);
        }
    };
}
pub(super) use {fill_defaults, view};

impl<'a> Webhook<'a> {
    /// The webhooks of a configuration, in their order.
    pub(crate) fn all_of(configuration: &'a Object) -> Vec<Self> {
        match configuration {
            Object::MutatingWebhookConfiguration(found) => mutating_webhook_configuration::webhooks(found),
            Object::ValidatingWebhookConfiguration(found) => {
                validating_webhook_configuration::webhooks(found)
            }
            _ => Vec::new(),
        }
    }

    /// Whether it may change objects.
    pub fn is_mutating(&self) -> bool {
        self.reinvocation_policy.is_some()
    }

    /// Whether it gets a second call after another webhook has changed the object.
    pub fn is_reinvoked(&self) -> bool {
        self.reinvocation_policy == Some("IfNeeded")
    }

    /// Whether a request passes if the call fails.
    pub fn ignores_failures(&self) -> bool {
        self.failure_policy == "Ignore"
    }

    /// The version of AdmissionReview that it gets.
    pub(crate) fn review_version(&self) -> Option<&'a str> {
        let mut versions = self.review_versions.iter().map(String::as_str);
        versions.find(|version| ["v1", "v1beta1"].contains(version))
    }

    fn check(&self, check: &mut Check) {
        check.required_text(
            "name",
            self.name,
            name_problem,
            "give one such as images.example.org",
        );
        check.each("rules", self.rules, check_rule);
        check.one_of("failurePolicy", self.failure_policy, &["Fail", "Ignore"]);
        check.one_of("matchPolicy", self.match_policy, &["Equivalent", "Exact"]);
        check.one_of("sideEffects", self.side_effects, &["None", "NoneOnDryRun"]);
        check.in_range("timeoutSeconds", self.timeout_seconds, 1, 30);
        for (field, selector) in [
            ("namespaceSelector", self.namespace_selector),
            ("objectSelector", self.object_selector),
        ] {
            if let Some(selector) = selector {
                check.at(field, |check| check_label_selector(check, selector));
            }
        }
        if let Some(policy) = self.reinvocation_policy {
            check.one_of("reinvocationPolicy", policy, &["IfNeeded", "Never"]);
        }
        if let Some(config) = self.client_config {
            check.at("clientConfig", |check| check_client_config(check, config));
        }
        match_conditions::check(check, self.match_conditions, &mut match_conditions::checker());
        let (field, mut seen) = ("admissionReviewVersions", BTreeSet::new());
        check.each(field, self.review_versions, |check, version| {
            check.text("", names::dns_label(version));
            if !seen.insert(version.clone()) {
                check.invalid("", "is in the list twice: remove one");
            }
        });
        if self.review_versions.is_empty() {
            check.required(field, "name v1 or v1beta1");
        } else if self.review_version().is_none() {
            check.invalid(field, "must include v1 or v1beta1");
        }
    }
}

/// The errors in the field `webhooks` of a configuration.
pub(super) fn validate(webhooks: &[Webhook<'_>]) -> Vec<FieldError> {
    let mut seen = BTreeSet::new();
    Check::collect(|check| {
        check.each("webhooks", webhooks, |check, webhook| {
            webhook.check(check);
            if !webhook.name.is_empty() && !seen.insert(webhook.name) {
                check.duplicate("name", "an earlier webhook has this name: choose another");
            }
        });
    })
}

fn name_problem(name: &str) -> Option<String> {
    let is_short = name.split('.').count() < 3;
    names::dns_subdomain(name)
        .or_else(|| is_short.then(|| "must have three or more parts, such as images.example.org".into()))
}
