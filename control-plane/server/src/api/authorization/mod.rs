//! Authorizes the requests of people and programs by RBAC ([`bosun_core::access::rbac`] has the rules). A stream ends
//! when its authorization is revoked. [`grpc_calls`] authorizes the calls that are about no objects.
//!
//! Agents have no roles. [`super::authentication`] limits them to their routes, and
//! [`AgentCaller`](crate::nodes::AgentCaller) to their own node.

pub(crate) mod grpc_calls;

use std::sync::Arc;
use std::time::Duration;

use bosun_core::access::confinement::LimitedCaller;
use bosun_core::access::rbac::{AccessRequest, Subject, check_grant, require};
use bosun_core::admission::Admitted;
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::{Key, Kind};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use crate::audit::OwnedRequest;
use crate::caller::Requester;
use crate::refusals::status_of;
use crate::replica::{Freshness, Replica};
use crate::traces::name_request;

/// How often the objects are looked up on which an open connection or stream depends.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const CREATE: &str = "create";
/// Each of these verbs shows objects.
const READ: [&str; 3] = ["get", "list", "watch"];

/// Proof that a request was authorized. Empty if its requester may do everything, so that their requests cost nothing. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Authorization(Option<Arc<AllowedRequest>>);

/// A request that roles have allowed, with everything that is needed to authorize it again.
struct AllowedRequest {
    replica: Replica,
    requester: Requester,
    subject: Subject,
    request: OwnedRequest,
    /// The version of the state by which it was decided.
    decided_at: u64,
}

impl Authorization {
    /// Authorizes a request, or refuses it.
    pub(super) async fn for_request(
        replica: &Replica,
        requester: Requester,
        request: &AccessRequest<'_>,
    ) -> Result<Self, Refusal> {
        name_request(request);
        let mut snapshot = replica.snapshot();
        if requester.may_do_everything() {
            requester.audit(&snapshot, request, Ok(""));
            return Ok(Self(None));
        }
        let mut decided = decide(&snapshot, &requester, request);
        if decided.is_err() {
            // Clients take a refusal as final, and this server may not have heard of a new role yet.
            snapshot = Freshness::MostRecent.snapshot(replica).await?;
            decided = decide(&snapshot, &requester, request);
        }
        let verdict = decided.as_ref().map(|(_, reason)| reason.as_str());
        requester.audit(&snapshot, request, verdict);
        let (subject, _) = decided?;
        Ok(Self(Some(Arc::new(AllowedRequest {
            replica: replica.clone(),
            requester,
            subject,
            request: OwnedRequest::from(request),
            decided_at: snapshot.version(),
        }))))
    }

    /// Refuses a read if the state that answers it no longer authorizes it.
    pub(super) fn check_read(&self, snapshot: &Snapshot) -> Result<(), Refusal> {
        match &self.0 {
            Some(allowed) if allowed.decided_at != snapshot.version() => {
                decide(snapshot, &allowed.requester, &allowed.request.borrowed()).map(drop)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Refuses a write that creates an object though the requester may only change it, that would grant permissions that the
    /// requester does not have, or that reaches a privileged workload.
    pub(super) fn check_write(&self, snapshot: &Snapshot, admitted: Admitted) -> Result<Admitted, Refusal> {
        let Some(allowed) = &self.0 else {
            return Ok(admitted);
        };
        let old = snapshot.get(&admitted.object.key());
        let request = allowed.request.borrowed();
        if old.is_none() && request.verb != CREATE {
            let verb = CREATE;
            require(snapshot, &allowed.subject, &AccessRequest { verb, ..request })?;
        }
        check_grant(snapshot, &allowed.subject, old, &admitted.object)?;
        if let Some(caller) = self.limited_caller(snapshot) {
            caller.check_writes(snapshot, &admitted.writes)?;
        }
        Ok(admitted)
    }

    /// `None` if the requester has full control.
    pub(super) fn limited_caller(&self, snapshot: &Snapshot) -> Option<LimitedCaller> {
        let allowed = self.0.as_ref()?;
        LimitedCaller::of(snapshot, &allowed.subject, allowed.requester.pod())
    }

    /// Whether the requester may see this object in the answer to a write that was carried out before.
    pub(super) fn may_see(&self, snapshot: &Snapshot, key: &Key) -> bool {
        let Some(allowed) = &self.0 else {
            return true;
        };
        let request = allowed.request.borrowed();
        // The first answer to a change of a part, such as the scale, shows the object as well. Only those who create or replace an
        // object see nothing that others have written.
        let changes_part = request.at("") == AccessRequest::on_stored(request.verb, snapshot, key)
            && request != AccessRequest::on_stored("update", snapshot, key);
        let may_read = |verb| {
            require(
                snapshot,
                &allowed.subject,
                &AccessRequest::on_stored(verb, snapshot, key),
            )
            .is_ok()
        };
        changes_part || READ.into_iter().any(may_read)
    }

    /// Whether the requester may also list this kind, in a namespace or, with an empty one, in all.
    pub(super) fn may_list(&self, snapshot: &Snapshot, kind: Kind, namespace: &str) -> bool {
        let request = AccessRequest::on_kind("list", kind, namespace, "");
        self.0
            .as_ref()
            .is_none_or(|allowed| require(snapshot, &allowed.subject, &request).is_ok())
    }

    /// Notices when the authorization is revoked.
    pub(super) fn revocation(&self) -> Revocation {
        Revocation(self.0.as_ref().map(|allowed| Recheck {
            allowed: Arc::clone(allowed),
            at: Instant::now() + CHECK_INTERVAL,
        }))
    }
}

/// Notices that the authorization of an open stream was revoked. By default, that never happens.
#[derive(Default)]
pub(crate) struct Revocation(Option<Recheck>);

struct Recheck {
    allowed: Arc<AllowedRequest>,
    /// When the request is authorized again.
    at: Instant,
}

impl Revocation {
    /// The same stream, until its authorization is revoked. The last item is then the refusal.
    pub(super) fn limit<T: Send + 'static>(
        self,
        stream: BoxStream<'static, Result<T, Status>>,
    ) -> BoxStream<'static, Result<T, Status>> {
        if self.0.is_none() {
            return stream;
        }
        let state = Some((stream, self));
        let limited = stream::unfold(state, |state| async move {
            let (mut stream, mut revocation) = state?;
            tokio::select! {
                biased;
                refusal = revocation.ended() => Some((Err(status_of(refusal)), None)),
                item = stream.next() => Some((item?, Some((stream, revocation)))),
            }
        });
        limited.boxed()
    }

    /// Returns within a second after the revocation. Cancelling it loses nothing.
    pub(crate) async fn ended(&mut self) -> Refusal {
        let Some(Recheck { allowed, at }) = &mut self.0 else {
            return std::future::pending().await;
        };
        loop {
            sleep_until(*at).await;
            *at = Instant::now() + CHECK_INTERVAL;
            let request = allowed.request.borrowed();
            if let Err(refusal) = decide(&allowed.replica.snapshot(), &allowed.requester, &request) {
                return refusal;
            }
        }
    }
}

/// The subject as which the request counts, and why it is allowed.
fn decide(
    snapshot: &Snapshot,
    requester: &Requester,
    request: &AccessRequest<'_>,
) -> Result<(Subject, String), Refusal> {
    let subject = requester.subject(snapshot)?;
    let reason = require(snapshot, &subject, request)?;
    Ok((subject, reason))
}
