//! Decides a request on one snapshot: the client's object, mutating webhooks, admission, policies and validating webhooks.

use std::time::Duration;

use bosun_core::admission::review::{self, Operation, Request, internal_error};
use bosun_core::admission::{self, Admitted, Patch, PatchType};
use bosun_core::kinds::job::step;
use bosun_core::managed_fields::STATUS;
use bosun_core::refusal::{Refusal, ReviewRefusal};
use bosun_core::scale;
use bosun_core::state::{Snapshot, Write};
use bosun_proto::{Key, Object, Time};
use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::operations::Operations;
use super::rest::view::View;
use crate::reviews::{Converter, OnFailure, Review};
use crate::shared_value::SharedValue;

/// How long all reviews of one request may take. Source: Kubernetes' limit for a whole request.
const REVIEW_TIME_MAX: Duration = Duration::from_mins(1);
const SCALE: &str = "scale";

/// The object that the client asks for, and warnings.
pub(super) type Candidate<'a> =
    &'a (dyn Fn(&Snapshot, Time) -> Result<(Object, Vec<String>), Refusal> + Sync);
pub(super) type AdmitObject<'a> = &'a (dyn Fn(&Snapshot, Object, Time) -> Result<Admitted, Refusal> + Sync);
pub(super) type AdmitAction<'a> = &'a (dyn Fn(&Snapshot, Time) -> Result<Admitted, Refusal> + Sync);

/// A write, in the parts between which webhooks have their turn.
pub(super) struct WriteRequest<'a> {
    pub(super) key: &'a Key,
    pub(super) subresource: &'a str,
    pub(super) dry_run: bool,
    pub(super) steps: Steps<'a>,
}

#[derive(Clone, Copy)]
pub(super) enum Steps<'a> {
    Create(Candidate<'a>, AdmitObject<'a>),
    Update(Candidate<'a>, AdmitObject<'a>),
    /// Creates the object if it does not exist.
    Apply(Candidate<'a>, AdmitObject<'a>),
    /// A deletion, an eviction or a binding, with its DeleteOptions, Eviction or Binding. Webhooks cannot change these.
    Action(&'a (dyn Fn() -> Value + Sync), AdmitAction<'a>),
}

impl Operations {
    /// The write as webhooks and policies see it, still without documents. `None` if none of them has a rule for it.
    pub(super) fn to_review(
        &self,
        snapshot: &Snapshot,
        write: &WriteRequest<'_>,
    ) -> Result<Option<Box<Request>>, Refusal> {
        if !review::is_configured(snapshot) {
            return Ok(None);
        }
        let operation = match (write.steps, snapshot.get(write.key)) {
            (Steps::Action(..), Some(_)) if write.subresource.is_empty() => Operation::Delete,
            (Steps::Create(..), _) | (Steps::Apply(..), None) | (Steps::Action(..), Some(_)) => {
                Operation::Create
            }
            (Steps::Update(..) | Steps::Apply(..), Some(_)) => Operation::Update,
            // Admission answers NotFound.
            (Steps::Update(..) | Steps::Action(..), None) => return Ok(None),
        };
        // gRPC takes a write to the status of any kind, and it can change labels. No rule names a subresource that does not exist.
        let is_whole =
            write.subresource == STATUS && self.custom().is_none() && !write.key.kind.info().has_status;
        let subresource = if is_whole { "" } else { write.subresource };
        let mut request = self.request(snapshot, operation, write.key, subresource)?;
        if let Some(request) = request.as_mut().filter(|_| write.dry_run) {
            request.dry_run = true;
            request.options["dryRun"] = json!(["All"]);
        }
        Ok(request)
    }

    /// The servers' own requests are not reviewed: their Events, and their connections to webhooks.
    fn request(
        &self,
        snapshot: &Snapshot,
        operation: Operation,
        key: &Key,
        subresource: &str,
    ) -> Result<Option<Box<Request>>, Refusal> {
        let (api_version, resource) = match self.custom() {
            Some(custom) => (custom.api_version(), custom.definition().names().plural.as_str()),
            None => (key.kind.api_version(), key.kind.info().plural),
        };
        let mut request = Request::named(operation, key, api_version, resource);
        subresource.clone_into(&mut request.subresource);
        if self.requester().is_server() || !review::concerns(snapshot, &request) {
            return Ok(None);
        }
        request.user = self.requester().subject(snapshot)?;
        Ok(Some(Box::new(request)))
    }

    /// The writes for a request that has arrived at `begin`. `request` comes from [`Self::to_review`].
    pub(super) fn decide<'a>(
        &'a self,
        stored: &'a SharedValue<Snapshot>,
        write: &'a WriteRequest<'a>,
        request: Option<Box<Request>>,
        begin: Instant,
    ) -> BoxFuture<'a, Result<Admitted, Refusal>> {
        Box::pin(async move {
            let (candidate, admit) = match write.steps {
                Steps::Create(candidate, admit)
                | Steps::Update(candidate, admit)
                | Steps::Apply(candidate, admit) => (candidate, admit),
                Steps::Action(document, admit) => {
                    let warnings = match request {
                        Some(request) => {
                            in_time(begin, self.review_action(stored, write.key, *request, document()))
                                .await?
                        }
                        None => Vec::new(),
                    };
                    let mut admitted = admit(stored, self.stored_now())?;
                    admitted.warnings.extend(warnings);
                    return Ok(admitted);
                }
            };
            let snapshot = self.in_request_version(stored.clone(), write.key).await?;
            let now = self.stored_now();
            let (object, warnings) = candidate(&snapshot, now)?;
            let mut admitted = match request {
                Some(request) => {
                    in_time(
                        begin,
                        self.review_object(&snapshot, write.key, *request, object, admit),
                    )
                    .await?
                }
                None => admit(&snapshot, object, now)?,
            };
            admitted.warnings.extend(warnings);
            self.in_storage_version(stored, admitted).await
        })
    }

    /// Refuses a connection to a pod or Service that a webhook or policy does not allow.
    pub(crate) async fn review_connect(
        &self,
        key: &Key,
        subresource: &str,
        options: Value,
    ) -> Result<(), Refusal> {
        let snapshot = self.replica().snapshot();
        let Some(request) = self.request(&snapshot, Operation::Connect, key, subresource)? else {
            return Ok(());
        };
        in_time(
            Instant::now(),
            self.review_action(&snapshot, key, *request, options),
        )
        .await
        .map(drop)
    }

    /// gRPC has no subresource `scale`, so `bosun scale` sends a merge patch that sets only the replicas. Such a patch is first reviewed
    /// as a write to that subresource. Returns the patch with the replicas that webhooks have chosen, and their warnings; `None` if
    /// there is nothing to review.
    pub(super) async fn review_scaling(
        &self,
        key: &Key,
        patch: &[u8],
        dry_run: bool,
    ) -> Result<Option<(String, Vec<String>)>, Refusal> {
        let stored = self.replica().snapshot();
        let Some(mut request) = self.request(&stored, Operation::Update, key, SCALE)? else {
            return Ok(None);
        };
        request.dry_run = dry_run;
        let snapshot = self.in_request_version(stored, key).await?;
        let Some((mut patch, scaled)) = scaled_by(&snapshot, key, patch) else {
            return Ok(None);
        };
        let unchecked: AdmitObject<'_> = &|_, object, _| {
            Ok(Admitted {
                writes: Vec::new(),
                object,
                warnings: Vec::new(),
            })
        };
        let review = self.review_object(&snapshot, key, *request, scaled, unchecked);
        let reviewed = in_time(Instant::now(), review).await?;
        let replicas = scale::of(&snapshot, &reviewed.object)?
            .spec
            .unwrap_or_default()
            .replicas;
        json_patch::merge(&mut patch, &scale::patch(&snapshot, &reviewed.object, replicas)?);
        Ok(Some((patch.to_string(), reviewed.warnings)))
    }

    /// Stored times have whole seconds, and the answer shows the object as stored.
    fn stored_now(&self) -> Time {
        self.replica().now().whole_seconds()
    }

    /// Returns the warnings.
    fn review_action<'a>(
        &'a self,
        snapshot: &'a SharedValue<Snapshot>,
        key: &'a Key,
        mut request: Request,
        document: Value,
    ) -> BoxFuture<'a, Result<Vec<String>, Refusal>> {
        Box::pin(async move {
            match snapshot.get(key) {
                Some(stored) if request.operation == Operation::Delete => {
                    json_patch::merge(&mut request.options, &document);
                    request.old_object = self.shown(stored.clone()).await?.to_json();
                }
                Some(_) | None => request.object = document,
            }
            let review = Review::new(self.webhooks(), snapshot, Some(self)).audited_in(self.audited());
            review.action(request, OnFailure::FollowPolicy).await?;
            Ok(review.warnings())
        })
    }

    fn review_object<'a>(
        &'a self,
        snapshot: &'a SharedValue<Snapshot>,
        key: &'a Key,
        mut request: Request,
        mut object: Object,
        admit: AdmitObject<'a>,
    ) -> BoxFuture<'a, Result<Admitted, Refusal>> {
        Box::pin(async move {
            let stored = snapshot
                .get(key)
                .filter(|_| request.operation == Operation::Update);
            let mut candidate = review::candidate(snapshot, stored, object.clone())?;
            let is_withheld = stored.is_none()
                && admission::default_account::before_webhooks(snapshot, &object, &mut candidate);
            request.object = document(snapshot, &request, &candidate)?;
            if let Some(stored) = stored {
                request.old_object = document(snapshot, &request, stored)?;
            }
            let review = Review::new(self.webhooks(), snapshot, Some(self)).audited_in(self.audited());
            if review.mutate(&mut request, OnFailure::FollowPolicy).await? {
                object = changed(snapshot, &mut request, &candidate)?;
                if is_withheld {
                    admission::default_account::after_webhooks(&mut object);
                }
            }
            let now = self.stored_now();
            let mut admitted = admit(snapshot, object, now)?;
            if is_retry_of_run(&request, &admitted) {
                for write in &mut admitted.writes {
                    if let Write::Create(job) = write {
                        *job = review
                            .created(
                                job.clone(),
                                &request.user,
                                request.dry_run,
                                OnFailure::FollowPolicy,
                                now,
                            )
                            .await?;
                        if job.key() == admitted.object.key() {
                            admitted.object = job.clone();
                        }
                    }
                }
            } else {
                request.name.clone_from(&admitted.object.metadata().name);
                request.object = document(snapshot, &request, &admitted.object)?;
                review.validate(request, OnFailure::FollowPolicy).await?;
            }
            admitted.warnings.extend(review.warnings());
            Ok(admitted)
        })
    }
}

impl Converter for Operations {
    fn in_version<'a>(
        &'a self,
        document: Value,
        api_version: &'a str,
    ) -> BoxFuture<'a, Result<Value, Refusal>> {
        let unreadable = move |error: bosun_proto::SchemaError| {
            internal_error(&format!("cannot convert the object to {api_version}: {error}"))
        };
        Box::pin(async move {
            let view = |version: &str| {
                View::all()
                    .find(|view| view.api_version() == version && document["kind"] == view.kind().info().kind)
            };
            let views = view(document["apiVersion"].as_str().unwrap_or_default()).zip(view(api_version));
            let (from, to) =
                views.ok_or_else(|| internal_error("a mutating webhook must not change the kind"))?;
            let (object, _) = Object::from_json(from.stored(document)).map_err(unreadable)?;
            Ok(to.shown(&object))
        })
    }
}

async fn in_time<T>(begin: Instant, review: BoxFuture<'_, Result<T, Refusal>>) -> Result<T, Refusal> {
    timeout_at(begin + REVIEW_TIME_MAX, review).await.unwrap_or_else(|_| {
        let message = "the admission webhooks have taken more than a minute, so nothing was stored: check their pods";
        Err(ReviewRefusal::new(500, "InternalError", message.to_owned()).into())
    })
}

/// The retry of a pipeline's run creates Jobs from the templates of its steps, which no webhook has seen yet.
fn is_retry_of_run(request: &Request, admitted: &Admitted) -> bool {
    request.operation == Operation::Create
        && admitted.writes.len() > 1
        && step::run_of(admitted.object.metadata()).is_some()
}

/// A merge patch and its result, if the patch sets only the replicas in the spec.
fn scaled_by(snapshot: &Snapshot, key: &Key, patch: &[u8]) -> Option<(Value, Object)> {
    let (scaled, _) =
        admission::patched_in(snapshot, snapshot.get(key)?, &Patch::new(PatchType::Merge, patch)).ok()?;
    let only_replicas = scale::patch(snapshot, &scaled, scale::replicas(snapshot, &scaled)?).ok()?;
    let patch: Value = serde_json::from_slice(patch).ok()?;
    (patch["spec"] == only_replicas["spec"]).then_some((patch, scaled))
}

/// An object as the subresource of the request shows it.
fn document(snapshot: &Snapshot, request: &Request, object: &Object) -> Result<Value, Refusal> {
    if request.subresource != SCALE {
        return Ok(object.to_json());
    }
    let mut document = json!(scale::of(snapshot, object)?);
    json_patch::merge(
        &mut document,
        &json!({"apiVersion": "autoscaling/v1", "kind": "Scale"}),
    );
    Ok(document)
}

/// The object after the changes that webhooks have made to its [`document`].
fn changed(snapshot: &Snapshot, request: &mut Request, candidate: &Object) -> Result<Object, Refusal> {
    let mut document = request.object.take();
    if request.subresource == SCALE {
        let replicas = serde_json::from_value::<Option<i32>>(document["spec"]["replicas"].clone());
        let replicas = replicas
            .map_err(|error| internal_error(&format!("a mutating webhook has set spec.replicas: {error}")))?;
        document = candidate.to_json();
        json_patch::merge(
            &mut document,
            &scale::patch(snapshot, candidate, replicas.unwrap_or(0))?,
        );
    }
    review::read_changed(candidate, document)
}
