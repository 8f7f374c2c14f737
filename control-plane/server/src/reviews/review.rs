//! The order of a review: the mutating webhooks one after the other, then the policies, then the validating webhooks all at once.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bosun_core::access::rbac::Subject;
use bosun_core::admission::review::{self, Answer, Operation, Request, Webhook, internal_error};
use bosun_core::admission::{default_account, policies};
use bosun_core::kinds::controller_of;
use bosun_core::refusal::{Refusal, ReviewRefusal};
use bosun_core::state::Snapshot;
use bosun_proto::custom::split_api_version;
use bosun_proto::{Kind, Object, Time};
use futures::future::{BoxFuture, try_join_all};
use parking_lot::Mutex;
use serde_json::Value;

use super::CustomVersion;
use super::transport::{CallError, Transport};
use crate::audit::AuditedRequest;
use crate::shared_value::SharedValue;

/// The most warnings of one review.
const WARNINGS_MAX: usize = 32;

/// Converts documents between the versions of a built-in resource.
pub(crate) trait Converter: Sync {
    fn in_version<'a>(
        &'a self,
        document: Value,
        api_version: &'a str,
    ) -> BoxFuture<'a, Result<Value, Refusal>>;
}

/// What a failed call means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnFailure {
    FollowPolicy,
    /// For the replacement or deletion of a webhook's own pod.
    Skip,
}

/// The review of one request, or of the new objects or deletions of one plan.
pub(crate) struct Review<'a> {
    transport: &'a Transport,
    snapshot: &'a SharedValue<Snapshot>,
    webhooks: Vec<Webhook<'a>>,
    /// Without one, built-in objects are sent in their stored version.
    converter: Option<&'a dyn Converter>,
    /// By position in `webhooks`. These are not called again, so that a plan waits once, and not for each of its pods.
    timeouts: Mutex<BTreeMap<usize, CallError>>,
    audited: AuditedRequest,
    warnings: Mutex<Vec<String>>,
    skipped: Mutex<BTreeSet<&'a str>>,
}

impl<'a> Review<'a> {
    pub(crate) fn new(
        transport: &'a Transport,
        snapshot: &'a SharedValue<Snapshot>,
        converter: Option<&'a dyn Converter>,
    ) -> Self {
        Self {
            transport,
            snapshot,
            webhooks: review::webhooks(snapshot),
            converter,
            timeouts: Mutex::default(),
            audited: AuditedRequest::default(),
            warnings: Mutex::default(),
            skipped: Mutex::default(),
        }
    }

    /// Lets policies and webhooks annotate the line of a request in the audit log.
    pub(crate) fn audited_in(mut self, audited: &AuditedRequest) -> Self {
        self.audited = audited.clone();
        self
    }

    /// What webhooks and policies want to tell the client.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.warnings.lock().clone()
    }

    /// The webhooks that were passed over because of [`OnFailure::Skip`].
    pub(crate) fn skipped(&self) -> Vec<&'a str> {
        self.skipped.lock().iter().copied().collect()
    }

    /// The whole review of a complete new object that Bosun has made from a template.
    pub(crate) async fn created(
        &self,
        mut object: Object,
        user: &Subject,
        dry_run: bool,
        on_failure: OnFailure,
        now: Time,
    ) -> Result<Object, Refusal> {
        let mut request = Request::new(Operation::Create, &object, user.clone());
        let owner = controller_of(object.metadata()).and_then(|owner| self.snapshot.by_uid(&owner.uid));
        let mut candidate = object.clone();
        let is_withheld =
            owner.is_some_and(|owner| default_account::before_webhooks(self.snapshot, owner, &mut candidate));
        (request.object, request.dry_run) = (candidate.to_json(), dry_run);
        if self.mutate(&mut request, on_failure).await? {
            let mut changed = review::read_changed(&object, request.object.take())?;
            if is_withheld {
                default_account::after_webhooks(&mut changed);
            }
            object = review::readmit(self.snapshot, &object, changed, now)?;
        }
        request.object = object.to_json();
        review::check_created(self.snapshot, &object)?;
        self.validate(request, on_failure).await?;
        Ok(object)
    }

    /// The whole review of a deletion that a controller wants. `request` has no document yet.
    pub(crate) async fn deleted(
        &self,
        mut request: Request,
        stored: &Object,
        on_failure: OnFailure,
    ) -> Result<(), Refusal> {
        request.old_object = self
            .converted(stored.to_json(), stored.api_version(), &request.api_version)
            .await?;
        self.action(request, on_failure).await
    }

    /// The whole review of a request that webhooks cannot change: a deletion, eviction, binding or connection.
    pub(crate) async fn action(&self, mut request: Request, on_failure: OnFailure) -> Result<(), Refusal> {
        if self.mutate(&mut request, on_failure).await? {
            return Err(internal_error(
                "a mutating webhook has sent a patch, but this request stores no object that it could change",
            ));
        }
        self.validate(request, on_failure).await
    }

    /// Lets the mutating webhooks change `request.object`. True if one has.
    pub(crate) async fn mutate(&self, request: &mut Request, on_failure: OnFailure) -> Result<bool, Refusal> {
        // The webhooks that want a second call, each with the number of changes that it has seen.
        let (mut changes, mut again) = (0_usize, Vec::new());
        for (position, webhook) in self.webhooks.iter().enumerate() {
            if webhook.is_mutating()
                && let Some(has_changed) = self.mutate_by(position, request, on_failure).await?
            {
                changes += usize::from(has_changed);
                again.extend(webhook.is_reinvoked().then_some((position, changes)));
            }
        }
        for (position, seen) in again {
            if seen < changes && self.mutate_by(position, request, on_failure).await? == Some(true) {
                changes += 1;
            }
        }
        Ok(changes > 0)
    }

    /// Whether the webhook has changed the object; `None` if it does not match.
    async fn mutate_by(
        &self,
        position: usize,
        request: &mut Request,
        on_failure: OnFailure,
    ) -> Result<Option<bool>, Refusal> {
        let Some((sent, answer)) = self.ask(position, request, on_failure).await? else {
            return Ok(None);
        };
        if answer.patch.is_empty() {
            return Ok(Some(false));
        }
        let patched = review::patched(&self.webhooks[position], sent.object.clone(), &answer.patch)?;
        if patched == sent.object {
            return Ok(Some(false));
        }
        let patched = self
            .converted(patched, &sent.api_version, &request.api_version)
            .await?;
        drop(sent);
        request.object = patched;
        Ok(Some(true))
    }

    /// Asks the policies and the validating webhooks. The first refusal counts.
    pub(crate) async fn validate(&self, request: Request, on_failure: OnFailure) -> Result<(), Refusal> {
        self.check_policies(&request).await?;
        let mut calls = Vec::new();
        for (position, webhook) in self.webhooks.iter().enumerate() {
            if !webhook.is_mutating() && request.version_for(self.snapshot, webhook).is_some() {
                calls.push(self.validate_by(position, &request, on_failure));
            }
        }
        try_join_all(calls).await.map(drop)
    }

    async fn check_policies(&self, request: &Request) -> Result<(), Refusal> {
        let versions = review::policy_versions(self.snapshot, request);
        if versions.is_empty() {
            return Ok(());
        }
        let (snapshot, mut complete) = (self.snapshot.clone(), request.clone());
        for version in versions {
            if let Cow::Owned(converted) = self.in_version(request, version).await? {
                complete.conversions.push(converted);
            }
        }
        let findings = self
            .transport
            .evaluate(move || policies::evaluate(&snapshot, &complete))
            .await;
        let findings = findings.map_err(|error| internal_error(&error.to_string()))?;
        self.warn(findings.warnings);
        self.audited.annotate(findings.audit_annotations);
        findings.refusal.map_or(Ok(()), Err)
    }

    fn validate_by<'r>(
        &'r self,
        position: usize,
        request: &'r Request,
        on_failure: OnFailure,
    ) -> BoxFuture<'r, Result<(), Refusal>> {
        Box::pin(async move { self.ask(position, request, on_failure).await.map(drop) })
    }

    /// What a webhook was sent, and its consent; `None` if it does not match.
    async fn ask<'r>(
        &self,
        position: usize,
        request: &'r Request,
        on_failure: OnFailure,
    ) -> Result<Option<(Cow<'r, Request>, Answer)>, Refusal> {
        let webhook = &self.webhooks[position];
        let name = webhook.name;
        let Some(version) = request.version_for(self.snapshot, webhook) else {
            return Ok(None);
        };
        if review::has_ended_with_namespace(self.snapshot, webhook, request) {
            return Ok(None);
        }
        let sent = self.in_version(request, version).await?;
        match self.conditions_match(webhook, &sent).await {
            Ok(true) => {}
            Err(why) if !webhook.ignores_failures() => {
                let message = format!("the matchConditions of admission webhook {name:?} have failed: {why}");
                return Err(ReviewRefusal::new(403, "Forbidden", message).into());
            }
            Ok(false) | Err(_) => return Ok(None),
        }
        let mut answer = match self.call(position, &sent).await {
            Ok(answer) => answer,
            Err(_) if webhook.ignores_failures() => Answer::default(),
            Err(_) if on_failure == OnFailure::Skip => {
                self.skipped.lock().insert(name);
                Answer::default()
            }
            Err(why) => return Err(internal_error(&format!("failed calling webhook {name:?}: {why}"))),
        };
        self.warn(std::mem::take(&mut answer.warnings));
        self.audited
            .annotate(std::mem::take(&mut answer.audit_annotations));
        answer.refusal.take().map_or(Ok(Some((sent, answer))), Err)
    }

    async fn conditions_match(&self, webhook: &Webhook<'_>, request: &Request) -> Result<bool, String> {
        if webhook.match_conditions.is_empty() {
            return Ok(true);
        }
        let (snapshot, conditions, request) = (
            self.snapshot.clone(),
            webhook.match_conditions.to_vec(),
            request.clone(),
        );
        let matches = self
            .transport
            .evaluate(move || policies::conditions_match(&snapshot, &conditions, &request));
        matches.await.map_err(|error| error.to_string())?
    }

    async fn call(&self, position: usize, request: &Request) -> Result<Answer, String> {
        let earlier = self.timeouts.lock().get(&position).map(ToString::to_string);
        earlier.map_or(Ok(()), Err)?;
        let (webhook, uid) = (&self.webhooks[position], self.transport.new_uid());
        let config = webhook.client_config.ok_or("it has no clientConfig")?;
        let timeout = Duration::from_secs(webhook.timeout_seconds.unsigned_abs().into());
        match self
            .transport
            .post(
                config,
                request.body(webhook, &uid).into(),
                timeout,
                Answer::BYTES_MAX,
            )
            .await
        {
            Ok(body) => Answer::read(webhook, &uid, &body),
            Err(error) => {
                if matches!(error, CallError::Timeout(_)) {
                    self.timeouts.lock().insert(position, error.clone());
                }
                Err(error.to_string())
            }
        }
    }

    async fn in_version<'r>(
        &self,
        request: &'r Request,
        api_version: String,
    ) -> Result<Cow<'r, Request>, Refusal> {
        if api_version == request.api_version {
            return Ok(Cow::Borrowed(request));
        }
        let mut other = request.clone();
        other.object = self
            .converted(other.object.take(), &request.api_version, &api_version)
            .await?;
        other.old_object = self
            .converted(other.old_object.take(), &request.api_version, &api_version)
            .await?;
        other.requested_version = Some(std::mem::replace(&mut other.api_version, api_version));
        Ok(Cow::Owned(other))
    }

    /// A document of another group, such as a Scale, stays as it is.
    async fn converted(&self, document: Value, from: &str, to: &str) -> Result<Value, Refusal> {
        if from == to || document["apiVersion"] != from {
            return Ok(document);
        }
        let kind = document["kind"].as_str().unwrap_or_default();
        let custom = self
            .snapshot
            .definition_of_kind(split_api_version(from).0, kind)
            .and_then(|definition| Some(CustomVersion::new(definition, definition.version(to)?)));
        match (custom, self.converter) {
            (Some(wanted), _) => {
                let (object, _) = Object::from_json_of(Kind::CustomObject, document).map_err(|error| {
                    internal_error(&format!("cannot convert the object to {to}: {error}"))
                })?;
                Ok(self.transport.convert(wanted, vec![object]).await?[0].to_json())
            }
            (None, Some(converter)) => converter.in_version(document, to).await,
            (None, None) => Ok(document),
        }
    }

    fn warn(&self, new: Vec<String>) {
        let mut warnings = self.warnings.lock();
        for warning in new {
            if warnings.len() < WARNINGS_MAX && !warning.is_empty() && !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
    }
}
