//! Checks a definition, and what an update may change in it. `version_checks` checks each version. Source: Kubernetes.

use std::collections::BTreeSet;

use bosun_proto::Resource;
use bosun_proto::custom::is_custom_group;
use bosun_proto::k8s::admissionregistration::v1::{ServiceReference, WebhookClientConfig};
use bosun_proto::k8s::apiextensions::v1::{
    CustomResourceConversion, CustomResourceDefinition, CustomResourceDefinitionNames,
    CustomResourceDefinitionVersion, WebhookConversion,
};

use super::spec;
use super::version_checks::check_version;
use crate::cel::Patterns;
use crate::kinds::admission_rules::check_client_config;
use crate::validation::check::Check;
use crate::validation::names;

/// The annotation that a definition in a group of the Kubernetes project needs.
const APPROVAL: &str = "api-approved.kubernetes.io";
/// Bosun's own limit: each version has its own budget for compiling rules and checking defaults.
const VERSIONS_MAX: usize = 32;

pub(super) fn check_definition(check: &mut Check, definition: &CustomResourceDefinition) {
    let (spec, kind_names) = (spec(definition), super::names(definition));
    let name = format!("{}.{}", kind_names.plural, spec.group);
    if definition.metadata().name != name {
        check.invalid(
            "metadata.name",
            format!(
                "must be spec.names.plural+\".\"+spec.group: {}",
                names::quoted(&name)
            ),
        );
    }
    check_approval(check, definition);
    check.at("spec", |check| {
        check.required_text(
            "group",
            &spec.group,
            group_problem,
            "give a domain of yours, such as example.com",
        );
        check.one_of("scope", &spec.scope, &["Cluster", "Namespaced"]);
        check.at("names", |check| check_names(check, kind_names));
        if spec.preserve_unknown_fields {
            check.invalid(
                "preserveUnknownFields",
                "must be false: set x-kubernetes-preserve-unknown-fields in the schema",
            );
        }
        if let Some(conversion) = &spec.conversion {
            check.at("conversion", |check| check_conversion(check, conversion));
        }
        check.at_most("versions", &spec.versions, VERSIONS_MAX);
        if spec.versions.len() <= VERSIONS_MAX {
            check_versions(check, &spec.versions);
        }
    });
}

/// The name of the definition already fixes group and plural.
pub(super) fn check_update(
    check: &mut Check,
    old: &CustomResourceDefinition,
    new: &CustomResourceDefinition,
) {
    let way_out = "create another definition, and copy the objects";
    check.unchanged("spec.scope", &spec(old).scope, &spec(new).scope, way_out);
    check.unchanged(
        "spec.names.kind",
        &super::names(old).kind,
        &super::names(new).kind,
        way_out,
    );
    // A new definition may have a placeholder, which a controller replaces. An update must not bring the placeholder back.
    if has_malformed_ca_bundle(new) && !has_malformed_ca_bundle(old) {
        check.invalid("spec.conversion.webhook.clientConfig.caBundle", "has no certificate in PEM format: give the certificate that has signed the webhook's, or leave it out");
    }
    let Some(status) = &new.status else { return };
    check.each(
        "status.storedVersions",
        &status.stored_versions,
        |check, stored| {
            if !spec(new).versions.iter().any(|version| version.name == *stored) {
                let way_out = "write all objects again, and then remove it from status.storedVersions";
                check.invalid(
                    "",
                    format!(
                        "{} must appear in spec.versions, because objects may be stored in it: {way_out}",
                        names::quoted(stored)
                    ),
                );
            }
        },
    );
}

fn has_malformed_ca_bundle(definition: &CustomResourceDefinition) -> bool {
    let conversion = spec(definition).conversion.as_ref();
    let config = conversion.and_then(|conversion| conversion.webhook.as_ref()?.client_config.as_ref());
    config.is_some_and(|config| {
        let text = String::from_utf8_lossy(&config.ca_bundle);
        !text.is_empty() && !text.contains("-----BEGIN CERTIFICATE-----")
    })
}

/// How to reach a conversion webhook, in the form that admission webhooks have.
pub fn client_config(webhook: &WebhookConversion) -> WebhookClientConfig {
    let config = webhook.client_config.clone().unwrap_or_default();
    WebhookClientConfig {
        service: config.service.map(|service| ServiceReference {
            namespace: service.namespace,
            name: service.name,
            path: service.path,
            port: service.port,
        }),
        ca_bundle: config.ca_bundle,
        url: config.url,
    }
}

fn group_problem(group: &str) -> Option<String> {
    let taken =
        || format!("\"{group}\" must have a dot, and be no group of a built-in kind: use a domain of yours");
    names::dns_subdomain(group).or_else(|| (!is_custom_group(group)).then(taken))
}

fn check_approval(check: &mut Check, definition: &CustomResourceDefinition) {
    let mut labels = spec(definition).group.rsplit('.');
    let is_protected = matches!(
        (labels.next(), labels.next()),
        (Some("io"), Some("k8s" | "kubernetes"))
    );
    let approval = definition.metadata().annotations.get(APPROVAL);
    if is_protected && !approval.is_some_and(|text| text.starts_with("unapproved") || text.contains("://")) {
        check.required(
            &format!("metadata.annotations[{APPROVAL}]"),
            "the group belongs to the Kubernetes project: give the URL of its approval, or a text that begins with \"unapproved\"",
        );
    }
}

fn check_names(check: &mut Check, given: &CustomResourceDefinitionNames) {
    check.required_text(
        "plural",
        &given.plural,
        names::lettered_label,
        "give the name for paths, such as widgets",
    );
    check.required_text(
        "kind",
        &given.kind,
        names::kind,
        "give the name for manifests, such as Widget",
    );
    check.unless_empty("singular", &given.singular, names::lettered_label);
    check.unless_empty("listKind", &given.list_kind, names::kind);
    if !given.kind.is_empty() && given.kind == given.list_kind {
        check.invalid("listKind", "must differ from kind");
    }
    for (field, words) in [
        ("shortNames", &given.short_names),
        ("categories", &given.categories),
    ] {
        check.each(field, words, |check, word| {
            check.text("", names::lettered_label(word));
        });
    }
}

fn check_versions(check: &mut Check, versions: &[CustomResourceDefinitionVersion]) {
    if versions.iter().filter(|version| version.storage).count() != 1 {
        check.invalid("versions", "exactly one version must have storage: true");
    }
    let (mut seen, mut patterns) = (BTreeSet::new(), Patterns::default());
    check.each("versions", versions, |check, version| {
        if !seen.insert(version.name.clone()) {
            check.duplicate("name", "an earlier version has this name");
        }
        check_version(check, version, &mut patterns);
    });
}

fn check_conversion(check: &mut Check, conversion: &CustomResourceConversion) {
    check.one_of("strategy", &conversion.strategy, &["None", "Webhook"]);
    let webhook = conversion.webhook.clone().unwrap_or_default();
    if conversion.strategy != "Webhook" {
        if webhook != WebhookConversion::default() {
            check.forbidden("webhook", "needs strategy: Webhook");
        }
        return;
    }
    check.at("webhook.clientConfig", |check| {
        check_client_config(check, &client_config(&webhook));
    });
    let (field, versions) = (
        "webhook.conversionReviewVersions",
        &webhook.conversion_review_versions,
    );
    if !versions
        .iter()
        .any(|version| version == "v1" || version == "v1beta1")
    {
        check.invalid(field, "must include v1 or v1beta1");
    }
    let mut seen = BTreeSet::new();
    check.each(field, versions, |check, version| {
        check.text("", names::lettered_label(version));
        if !seen.insert(version.clone()) {
            check.duplicate("", "the list has this version already");
        }
    });
}
