//! Reviews: clients ask who they are, and what they or others may do (`kubectl auth whoami` and `can-i`).

use std::collections::BTreeMap;

use axum::response::Response;
use bosun_core::access::rbac::{
    AccessRequest, AccessTarget, AccessedObject, Subject, Verdict, decide, rules_of,
};
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::Kind;
use bosun_proto::authorization_v1::{
    NonResourceRule, ResourceRule, SelfSubjectRulesReview, SubjectAccessReview, SubjectAccessReviewSpec,
    SubjectAccessReviewStatus, SubjectRulesReviewStatus,
};
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use super::Rest;
use super::request_body::ParsedBody;
use super::responses::{RestError, json_response};
use crate::caller::Requester;
use crate::replica::Freshness;

/// A kind whose objects are only created to get an answer, and never stored.
pub(super) struct Review {
    pub(super) group: &'static str,
    pub(super) plural: &'static str,
    pub(super) kind: &'static str,
    pub(super) namespaced: bool,
}

const AUTHORIZATION: &str = "authorization.k8s.io";
/// The review that [`super::tokens`] answers.
pub(super) const TOKEN_REVIEW: &str = "TokenReview";

/// The review that tells people who they are.
const SELF_REVIEW: &str = "SelfSubjectReview";

/// All review kinds.
pub(super) const REVIEWS: [Review; 6] = [
    Review {
        group: "authentication.k8s.io",
        plural: "selfsubjectreviews",
        kind: SELF_REVIEW,
        namespaced: false,
    },
    Review {
        group: "authentication.k8s.io",
        plural: "tokenreviews",
        kind: TOKEN_REVIEW,
        namespaced: false,
    },
    Review {
        group: AUTHORIZATION,
        plural: "localsubjectaccessreviews",
        kind: "LocalSubjectAccessReview",
        namespaced: true,
    },
    Review {
        group: AUTHORIZATION,
        plural: "selfsubjectaccessreviews",
        kind: "SelfSubjectAccessReview",
        namespaced: false,
    },
    Review {
        group: AUTHORIZATION,
        plural: "selfsubjectrulesreviews",
        kind: "SelfSubjectRulesReview",
        namespaced: false,
    },
    Review {
        group: AUTHORIZATION,
        plural: "subjectaccessreviews",
        kind: "SubjectAccessReview",
        namespaced: false,
    },
];

/// A path that names a kind of review.
pub(super) struct ReviewPath<'a> {
    review: &'static Review,
    /// Empty for kinds without namespaces.
    namespace: &'a str,
}

impl<'a> ReviewPath<'a> {
    /// `None` for all other paths.
    pub(super) fn parse(path: &'a str) -> Option<Self> {
        let (group, rest) = path.strip_prefix("/apis/")?.split_once("/v1/")?;
        let (namespace, plural) = match rest.strip_prefix("namespaces/") {
            Some(rest) => rest.split_once('/')?,
            None => ("", rest),
        };
        let review = REVIEWS.iter().find(|review| {
            (review.group, review.plural, review.namespaced) == (group, plural, !namespace.is_empty())
        })?;
        Some(Self { review, namespace })
    }

    /// What roles know it as.
    pub(super) fn target(&self) -> AccessTarget<'_> {
        AccessTarget::Object(AccessedObject {
            group: self.review.group,
            resource: self.review.plural,
            subresource: "",
            namespace: self.namespace,
            name: "",
        })
    }
}

impl Rest {
    /// Responds with the review and its status.
    pub(super) async fn review(
        &self,
        path: &ReviewPath<'_>,
        headers: &HeaderMap,
        content: &Bytes,
    ) -> Result<Response, RestError> {
        let ReviewPath { review, namespace } = path;
        if review.kind == TOKEN_REVIEW {
            return self.review_token(headers, content).await;
        }
        // The web page first asks who its user is, and has to open without a leader, too.
        let freshness = if review.kind == SELF_REVIEW {
            Freshness::Any
        } else {
            Freshness::MostRecent
        };
        let snapshot = freshness.snapshot(self.operations.replica()).await?;
        let body = ParsedBody::parse(headers, content)?;
        let mut document = match &body {
            ParsedBody::Text {
                value: value @ Value::Object(_),
                ..
            } => value.clone(),
            // Go clients only read the status.
            ParsedBody::Text { .. } | ParsedBody::Binary { .. } => json!({"metadata": {}, "spec": {}}),
        };
        let requester = self.requester.subject(&snapshot)?;
        document["status"] = match review.kind {
            SELF_REVIEW => identity(requester, &self.requester)?,
            "SelfSubjectRulesReview" => {
                let review: SelfSubjectRulesReview = body.message()?;
                let namespace = review.spec.unwrap_or_default().namespace;
                json!(rules(&snapshot, &requester, &namespace))
            }
            kind => {
                let review: SubjectAccessReview = body.message()?;
                let spec = review.spec.unwrap_or_default();
                let subject = if kind == "SelfSubjectAccessReview" {
                    requester
                } else {
                    named_subject(&spec)?
                };
                json!(access(&snapshot, &subject, &request(&spec, namespace)?))
            }
        };
        document["apiVersion"] = format!("{}/v1", review.group).into();
        document["kind"] = review.kind.into();
        Ok(json_response(StatusCode::CREATED, &document))
    }
}

/// Who asks.
fn identity(subject: Subject, requester: &Requester) -> Result<Value, Refusal> {
    let mut user = json!({"username": subject.name, "groups": subject.groups});
    let acted_as = requester.wanted()?;
    if !acted_as.uid.is_empty() {
        user["uid"] = acted_as.uid.into();
    }
    let mut extra: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, value) in acted_as.extra {
        extra.entry(name).or_default().push(value);
    }
    if !extra.is_empty() {
        user["extra"] = json!(extra);
    }
    Ok(json!({"userInfo": user}))
}

/// Everything that somebody may do in a namespace.
fn rules(snapshot: &Snapshot, subject: &Subject, namespace: &str) -> SubjectRulesReviewStatus {
    let rules = rules_of(snapshot, subject, namespace);
    let (for_paths, for_objects): (Vec<_>, Vec<_>) = rules
        .into_iter()
        .partition(|rule| !rule.non_resource_urls.is_empty());
    let for_objects = for_objects.into_iter().map(|rule| ResourceRule {
        verbs: rule.verbs,
        api_groups: rule.api_groups,
        resources: rule.resources,
        resource_names: rule.resource_names,
    });
    let for_paths = for_paths.into_iter().map(|rule| NonResourceRule {
        verbs: rule.verbs,
        non_resource_urls: rule.non_resource_urls,
    });
    SubjectRulesReviewStatus {
        resource_rules: for_objects.collect(),
        non_resource_rules: for_paths.collect(),
        ..SubjectRulesReviewStatus::default()
    }
}

/// Whether somebody may do something.
fn access(snapshot: &Snapshot, subject: &Subject, request: &AccessRequest<'_>) -> SubjectAccessReviewStatus {
    let (allowed, reason) = match decide(snapshot, subject, request) {
        Verdict::Allowed { reason } => (true, reason),
        Verdict::Denied => (false, String::new()),
    };
    SubjectAccessReviewStatus {
        allowed,
        reason,
        ..SubjectAccessReviewStatus::default()
    }
}

/// The person or program that a review is about. They are only in the groups that it names, as in Kubernetes.
fn named_subject(spec: &SubjectAccessReviewSpec) -> Result<Subject, Refusal> {
    if spec.user.is_empty() && spec.groups.is_empty() {
        let message = "spec.user: required, or spec.groups: whose rights do you want to know?";
        return Err(Refusal::BadRequest(message.to_owned()));
    }
    Ok(Subject {
        name: spec.user.clone(),
        groups: spec.groups.clone(),
    })
}

/// What a review asks about. One for a namespace, unless that is empty, cannot ask about others.
fn request<'a>(
    spec: &'a SubjectAccessReviewSpec,
    only_namespace: &'a str,
) -> Result<AccessRequest<'a>, Refusal> {
    let wrong = |message: &str| Err(Refusal::BadRequest(message.to_owned()));
    match (&spec.resource_attributes, &spec.non_resource_attributes) {
        (Some(wanted), None) => {
            let mut namespace = wanted.namespace.as_str();
            if !only_namespace.is_empty() {
                if !namespace.is_empty() && namespace != only_namespace {
                    return wrong("spec.resourceAttributes.namespace: must be that of the path");
                }
                namespace = only_namespace;
            }
            // kubectl always names a namespace. A role in it allows nothing with Nodes.
            if is_cluster_wide(&wanted.group, &wanted.resource) {
                namespace = "";
            }
            Ok(AccessRequest {
                verb: &wanted.verb,
                target: AccessTarget::Object(AccessedObject {
                    group: &wanted.group,
                    resource: &wanted.resource,
                    subresource: &wanted.subresource,
                    namespace,
                    name: &wanted.name,
                }),
            })
        }
        (None, Some(wanted)) if only_namespace.is_empty() => Ok(AccessRequest {
            verb: &wanted.verb,
            target: AccessTarget::Path(&wanted.path),
        }),
        _ => wrong("spec: exactly one of resourceAttributes and nonResourceAttributes is required"),
    }
}

/// Whether it is a kind without namespaces.
fn is_cluster_wide(group: &str, resource: &str) -> bool {
    let mut kinds = Kind::ALL.iter().map(|kind| kind.info());
    kinds.any(|info| !info.namespaced && (info.group, info.plural) == (group, resource))
}
