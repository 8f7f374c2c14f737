//! The right to carry out one request, decided by the roles of its requester. Streams end when the right does.

use std::sync::Arc;
use std::time::Duration;

use bosun_core::access::rights::{AccessRequest, Subject, check_grant, require};
use bosun_core::admission::Admitted;
use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;
use bosun_proto::Key;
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

/// Proof that a request was decided. Empty if its requester may do everything, so that their requests cost nothing. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Permit(Option<Arc<Right>>);

/// What the roles of somebody allow.
struct Right {
    replica: Replica,
    requester: Requester,
    subject: Subject,
    request: OwnedRequest,
    /// The version of the state by which it was decided.
    decided_at: u64,
}

impl Permit {
    /// Decides a request.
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
        Ok(Self(Some(Arc::new(Right {
            replica: replica.clone(),
            requester,
            subject,
            request: OwnedRequest::from(request),
            decided_at: snapshot.version(),
        }))))
    }

    /// Refuses a read if the right to it has ended by this state, which answers it.
    pub(super) fn check_read(&self, snapshot: &Snapshot) -> Result<(), Refusal> {
        match &self.0 {
            Some(right) if right.decided_at != snapshot.version() => {
                decide(snapshot, &right.requester, &right.request.borrowed()).map(drop)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Refuses a write that creates an object though the requester may only change it, or that would give rights that the
    /// requester does not have.
    pub(super) fn check_write(&self, snapshot: &Snapshot, admitted: Admitted) -> Result<Admitted, Refusal> {
        let Some(right) = &self.0 else {
            return Ok(admitted);
        };
        let old = snapshot.get(&admitted.object.key());
        let request = right.request.borrowed();
        if old.is_none() && request.verb != CREATE {
            let verb = CREATE;
            require(snapshot, &right.subject, &AccessRequest { verb, ..request })?;
        }
        check_grant(snapshot, &right.subject, old, &admitted.object)?;
        Ok(admitted)
    }

    /// Whether the requester may see this object in the answer to a write that was carried out before.
    pub(super) fn may_see(&self, snapshot: &Snapshot, key: &Key) -> bool {
        let Some(right) = &self.0 else {
            return true;
        };
        let request = right.request.borrowed();
        // The first answer to a change of a part, such as the scale, shows the object as well. Only those who create or replace an
        // object see nothing that others have written.
        let changes_part = request.at("") == AccessRequest::on_object(request.verb, key)
            && request != AccessRequest::on_object("update", key);
        let may_read = |verb| require(snapshot, &right.subject, &AccessRequest::on_object(verb, key)).is_ok();
        changes_part || READ.into_iter().any(may_read)
    }

    /// Notices when the right ends.
    pub(super) fn revocation(&self) -> Revocation {
        Revocation(self.0.as_ref().map(|right| Recheck {
            right: Arc::clone(right),
            at: Instant::now() + CHECK_INTERVAL,
        }))
    }
}

/// Notices that the right to an open stream has ended. By default, it never does.
#[derive(Default)]
pub(crate) struct Revocation(Option<Recheck>);

struct Recheck {
    right: Arc<Right>,
    /// When the right is decided again.
    at: Instant,
}

impl Revocation {
    /// The same stream, until the right to it ends. The last item is then the refusal.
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

    /// Returns within a second after the end of the right. Cancelling it loses nothing.
    pub(crate) async fn ended(&mut self) -> Refusal {
        let Some(Recheck { right, at }) = &mut self.0 else {
            return std::future::pending().await;
        };
        loop {
            sleep_until(*at).await;
            *at = Instant::now() + CHECK_INTERVAL;
            let request = right.request.borrowed();
            if let Err(refusal) = decide(&right.replica.snapshot(), &right.requester, &request) {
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
