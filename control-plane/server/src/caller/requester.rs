//! On whose behalf a request is carried out: that of its caller or, with the headers that `kubectl --as` sends, of somebody as
//! whom the caller acts.

use bosun_core::access::rbac::{
    ANONYMOUS, AUTHENTICATED, AccessRequest, Impersonation, MASTERS, Subject, UNAUTHENTICATED, impersonate,
};
use bosun_core::access::{KeyOwner, owner_of_key};
use bosun_core::refusal::Denial;
use bosun_core::refusal::Refusal;
use bosun_core::state::{NO_REQUEST, RequestId, Snapshot};
use bosun_host::KeyDigest;
use bosun_identity::sha256;
use bosun_proto::access_v1::User;
use bosun_proto::{Key, Kind};
use http::{HeaderMap, HeaderName, HeaderValue, Request};
use percent_encoding::percent_decode_str;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

use super::{Caller, CallerRequest, missing_caller};
use crate::audit::{AuditedRequest, Identity};
use crate::headers::REQUEST_ID;

/// The longest request id, in bytes.
const REQUEST_ID_BYTES_MAX: usize = 256;
/// How the names of the headers begin by which a caller acts as somebody else. Source: Kubernetes.
const PREFIX: &str = "impersonate-";
/// The header of each further thing that is known of them, before its name.
const EXTRA: &str = "extra-";

/// What agents and callers with unknown keys are told. They do not get as far as this, because the authenticator keeps them away from the API.
const NOT_FOR_AGENTS: &str =
    "the agents of nodes cannot use the API; use the credentials of a person, which `bosun login` makes";

/// The one on whose behalf a request is carried out.
#[derive(Clone, Debug)]
pub(crate) struct Requester {
    caller: Caller,
    /// The headers by which the caller acts as somebody else. Mostly there are none.
    impersonation: Vec<(HeaderName, HeaderValue)>,
    audited: AuditedRequest,
}

impl Requester {
    /// The requester of a request with these headers and this record for the audit log.
    pub(crate) fn new(caller: Caller, headers: &HeaderMap, audited: AuditedRequest) -> Self {
        let impersonation = headers
            .iter()
            .filter(|(name, _)| name.as_str().starts_with(PREFIX))
            .map(|(name, value)| (name.clone(), value.clone()));
        Self {
            caller,
            impersonation: impersonation.collect(),
            audited,
        }
    }

    /// The requester of a call, and its message.
    pub(crate) fn of_call<T>(request: tonic::Request<T>) -> Result<(Self, MetadataMap, T), Status> {
        let (metadata, mut extensions, message) = request.into_parts();
        let caller = extensions.remove().ok_or_else(missing_caller)?;
        let audited = AuditedRequest::of(&extensions);
        let requester = Self::new(caller, metadata.as_ref(), audited);
        Ok((requester, metadata, message))
    }

    /// A request within this server on behalf of the same requester. It belongs to one that has a record for the audit log.
    pub(crate) fn request(&self, mut request: Request<Body>) -> CallerRequest {
        request.headers_mut().extend(self.impersonation.iter().cloned());
        CallerRequest {
            caller: self.caller.clone(),
            audited: AuditedRequest::default(),
            request,
        }
    }

    /// The id of a write with these headers; [`NO_REQUEST`] if it has none. A UUID is the id itself. Other text counts only for this
    /// caller, because two programs may well choose the same.
    pub(crate) fn request_id(&self, headers: &HeaderMap) -> Result<RequestId, Refusal> {
        let Some(given) = headers.get(REQUEST_ID) else {
            return Ok(NO_REQUEST);
        };
        if !(1..=REQUEST_ID_BYTES_MAX).contains(&given.len()) {
            return Err(Refusal::BadRequest(format!(
                "metadata {REQUEST_ID}: must have 1 to {REQUEST_ID_BYTES_MAX} bytes; use a new UUID for each write"
            )));
        }
        let digits = given.to_str().unwrap_or_default().replace('-', "");
        let id = u128::from_str_radix(&digits, 16).unwrap_or_default();
        if digits.len() == 32 && id != 0 {
            return Ok(id.to_be_bytes());
        }
        let digest = sha256(&[user_name(&self.caller).as_bytes(), b"\n", given.as_bytes()].concat());
        Ok(*digest.first_chunk().expect("a digest is longer than an id"))
    }

    /// The record of the request for the audit log.
    pub(crate) fn audited(&self) -> &AuditedRequest {
        &self.audited
    }

    /// Tells the audit log what the requester wants to do, and why they may or may not.
    pub(crate) fn audit(
        &self,
        snapshot: &Snapshot,
        request: &AccessRequest<'_>,
        verdict: Result<&str, &Refusal>,
    ) {
        let verdict = verdict.map_err(ToString::to_string);
        self.audited.decided(request, verdict, || {
            let user = subject_of(&self.caller, snapshot);
            Identity {
                // Their access may have ended just now.
                user: user.unwrap_or_else(|_| Subject {
                    name: user_name(&self.caller),
                    ..Subject::default()
                }),
                acts_as: self.wanted().ok().filter(|wanted| !wanted.user.is_empty()),
            }
        });
    }

    /// Whether the requester may do everything, so that no role has to be looked up.
    pub(crate) fn may_do_everything(&self) -> bool {
        self.impersonation.is_empty() && self.caller.may_do_everything()
    }

    /// Whether a server of the cluster sends the request for itself.
    pub(crate) fn is_server(&self) -> bool {
        matches!(self.caller, Caller::Server(_))
    }

    /// Whether a program sends the request, by the token of a ServiceAccount.
    pub(crate) fn is_program(&self) -> bool {
        matches!(self.caller, Caller::ServiceAccount(_))
    }

    /// The pod whose token the request has, unless its sender acts as somebody else.
    pub(crate) fn pod(&self) -> Option<Key> {
        let Caller::ServiceAccount(bound_to) = &self.caller else {
            return None;
        };
        let pod = bound_to.pod.as_ref().filter(|_| self.impersonation.is_empty())?;
        Some(Key::new(Kind::Pod, &bound_to.namespace, &pod.name))
    }

    /// The name and the groups to which roles are bound.
    pub(crate) fn subject(&self, snapshot: &Snapshot) -> Result<Subject, Refusal> {
        let subject = subject_of(&self.caller, snapshot)?;
        if self.impersonation.is_empty() {
            return Ok(subject);
        }
        impersonate(snapshot, &subject, &self.wanted()?)
    }

    /// Whom the caller acts as.
    pub(crate) fn wanted(&self) -> Result<Impersonation, Refusal> {
        let mut wanted = Impersonation::default();
        for (name, value) in &self.impersonation {
            let text = String::from_utf8_lossy(value.as_bytes()).into_owned();
            match &name.as_str()[PREFIX.len()..] {
                "user" => wanted.user = text,
                "group" => wanted.groups.push(text),
                "uid" => wanted.uid = text,
                other => match other.strip_prefix(EXTRA) {
                    Some(extra) => {
                        let extra = percent_decode_str(extra).decode_utf8_lossy();
                        wanted.extra.push((extra.into_owned(), text));
                    }
                    // If it were ignored, the request could be allowed more than its sender wants.
                    None => return Err(Refusal::BadRequest(format!("{name}: there is no such header"))),
                },
            }
        }
        Ok(wanted)
    }
}

/// The name by which roles and the audit log know a caller. Empty for somebody whom the cluster does not know.
pub(crate) fn user_name(caller: &Caller) -> String {
    match caller {
        Caller::Owner => "bosun:owner".to_owned(),
        Caller::Server(number) => format!("bosun:server:{number}"),
        Caller::Anybody => ANONYMOUS.to_owned(),
        Caller::User { name, key: _ } => name.clone(),
        Caller::ServiceAccount(bound_to) => {
            Subject::of_service_account(&bound_to.namespace, &bound_to.account.name).name
        }
        Caller::Node { name, key: _ } => format!("system:node:{name}"),
        Caller::UnknownKey(_) => String::new(),
    }
}

/// The name and the groups of a caller. Those who may do everything are in [`MASTERS`], so that they need no role.
fn subject_of(caller: &Caller, snapshot: &Snapshot) -> Result<Subject, Refusal> {
    let master = |everybody: &str| Subject {
        name: user_name(caller),
        groups: vec![MASTERS.to_owned(), everybody.to_owned()],
    };
    match caller {
        Caller::Owner | Caller::Server(_) => Ok(master(AUTHENTICATED)),
        Caller::Anybody => Ok(master(UNAUTHENTICATED)),
        Caller::User { name, key } => person(snapshot, name, *key),
        Caller::ServiceAccount(bound_to) => bound_to.subject(snapshot).map_err(|why| {
            let (namespace, name) = (&bound_to.namespace, &bound_to.account.name);
            denied(format!(
                "the token of ServiceAccount {namespace}/{name} is not valid: {why}"
            ))
        }),
        Caller::Node { .. } | Caller::UnknownKey(_) => Err(denied(NOT_FOR_AGENTS.to_owned())),
    }
}

/// The person who has this key. Their access may have ended since the request came, while a stream is open.
fn person(snapshot: &Snapshot, name: &str, key: KeyDigest) -> Result<Subject, Refusal> {
    let owner = owner_of_key(snapshot, &key.to_string());
    let user = snapshot.find::<User>("", name);
    let user = user.filter(|_| owner.is_some_and(|owner| owner == KeyOwner::User(name.to_owned())));
    let user = user.ok_or_else(|| {
        denied(format!(
            "the access of user {name} by this key has ended, because one of them was deleted; ask an administrator for a new \
             invitation, which `bosun invite user {name}` prints"
        ))
    })?;
    let mut groups = user.groups.clone();
    groups.push(AUTHENTICATED.to_owned());
    Ok(Subject {
        name: name.to_owned(),
        groups,
    })
}

fn denied(message: String) -> Refusal {
    Refusal::Denied(Denial {
        message,
        ..Denial::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requester(caller: Caller, headers: &[(&'static str, &'static str)]) -> Requester {
        let headers = headers
            .iter()
            .map(|&(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        Requester::new(caller, &headers.collect(), AuditedRequest::default())
    }

    #[test]
    fn who_may_do_everything_needs_no_role_unless_acting_as_somebody_else() {
        let snapshot = Snapshot::default();
        for (caller, name) in [
            (Caller::Owner, "bosun:owner"),
            (Caller::Server(3), "bosun:server:3"),
            (Caller::Anybody, "system:anonymous"),
        ] {
            let plain = requester(caller.clone(), &[("accept", "*/*")]);
            assert!(plain.may_do_everything());
            let subject = plain.subject(&snapshot).unwrap();
            assert_eq!((&*subject.name, &*subject.groups[0]), (name, MASTERS));
            let careful = requester(caller, &[("impersonate-user", "alice")]);
            assert!(!careful.may_do_everything());
            let subject = careful.subject(&snapshot).unwrap();
            assert_eq!(
                (&*subject.name, &*subject.groups),
                ("alice", &[AUTHENTICATED.to_owned()][..])
            );
        }
        let key = KeyDigest([1; 32]);
        for caller in [
            Caller::User {
                name: "alice".to_owned(),
                key,
            },
            Caller::Node {
                name: "n1".to_owned(),
                key,
            },
            Caller::UnknownKey(key),
        ] {
            let requester = requester(caller, &[]);
            assert!(!requester.may_do_everything());
            assert!(requester.subject(&snapshot).is_err(), "{requester:?}");
        }
    }

    #[test]
    fn a_request_id_is_a_uuid_or_any_short_text_of_one_caller() {
        let id = |caller: Caller, text: &str| {
            let headers = [(HeaderName::from_static(REQUEST_ID), text.parse().unwrap())];
            requester(caller, &[]).request_id(&headers.into_iter().collect())
        };
        let uuid = Ok(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef_u128.to_be_bytes());
        assert_eq!(id(Caller::Owner, "01234567-89ab-cdef-0123-456789abcdef"), uuid);
        assert_eq!(id(Caller::Anybody, "0123456789abcdef0123456789ABCDEF"), uuid);
        assert!(id(Caller::Owner, &"0".repeat(32)).is_ok_and(|id| id != NO_REQUEST));
        assert_eq!(id(Caller::Owner, "order 7"), id(Caller::Owner, "order 7"));
        assert_ne!(id(Caller::Owner, "order 7"), id(Caller::Owner, "order 8"));
        assert_ne!(id(Caller::Owner, "order 7"), id(Caller::Anybody, "order 7"));
        assert!(id(Caller::Owner, "").is_err() && id(Caller::Owner, &"x".repeat(257)).is_err());
    }

    #[test]
    fn headers_that_are_not_understood_are_refused() {
        let headers = [
            ("impersonate-user", "alice"),
            ("impersonate-group", "a"),
            ("impersonate-group", "b"),
            ("impersonate-uid", "1"),
            ("impersonate-extra-example.org%2fscope", "all"),
        ];
        let understood = requester(Caller::Owner, &headers);
        let extra = ("example.org/scope".to_owned(), "all".to_owned());
        let expected = Impersonation {
            user: "alice".to_owned(),
            groups: vec!["a".to_owned(), "b".to_owned()],
            uid: "1".to_owned(),
            extra: vec![extra],
        };
        assert_eq!(understood.wanted(), Ok(expected));
        // Another server gets all of them.
        let passed_on = understood.request(Request::default());
        let again = Requester::new(passed_on.caller, passed_on.request.headers(), passed_on.audited);
        assert_eq!(again.wanted(), understood.wanted());
        let unknown = requester(Caller::Owner, &[("impersonate-role", "view")]);
        assert!(unknown.subject(&Snapshot::default()).is_err());
    }
}
