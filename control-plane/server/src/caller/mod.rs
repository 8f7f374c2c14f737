//! Who sends a request. Nothing is answered without a caller, and types make sure of it:
//!
//! 1. A connection shows who its other end has proved to be ([`bosun_host::Peer`]).
//! 2. The authenticator in front of all routes turns that into a [`Caller`] for each request, and refuses callers at routes that are
//!    not for them ([`crate::api::authentication`]).
//! 3. From there on a request travels as a [`CallerRequest`]: through forwarding, which tells the leader who the caller is
//!    ([`Caller::to_header`]), and through calls within this server ([`CallsFor`]).
//! 4. [`deliver`] hands it to the routes, whose services read the caller with [`caller_of`].
//! 5. What clients do is behind [`Api::authorize`](crate::api::operations::Api::authorize), which decides by roles whether the caller may do
//!    it. Calls that are about no objects are decided before the routes ([`crate::api::authorization::grpc_calls`]).

mod requester;

use std::convert::Infallible;
use std::task::{Context, Poll};

use bosun_core::access::{BoundObject, BoundObjects, KeyOwner, owner_of_key};
use bosun_core::state::Snapshot;
use bosun_host::KeyDigest;
use http::{HeaderValue, Request, Response};
use tonic::Status;
use tonic::body::Body;
use tower::util::MapRequest;
use tower::{Service, ServiceExt};

pub(crate) use requester::{Requester, user_name};

use crate::audit::AuditedRequest;
use crate::headers::FORWARDED_BY;

/// Who sends a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// The owner of a server: the user who runs it, or root on its machine. May do everything.
    Owner,
    /// Anybody who can reach a server that answers everybody. May do everything, too.
    Anybody,
    /// The server of this cluster with this number; 0 before it has one. May do everything, because it has the keyring.
    Server(u64),
    /// A person. May do what their roles allow.
    User {
        /// The name of their User.
        name: String,
        /// The key that they have.
        key: KeyDigest,
    },
    /// A program with a token of a ServiceAccount, which ends with these objects. May do what its roles allow.
    ServiceAccount(BoundObjects),
    /// The agent of a node. May only use what is for agents.
    Node {
        /// The name of the Node.
        name: String,
        /// The key that it has.
        key: KeyDigest,
    },
    /// Somebody with a key that the cluster does not know. May only use an invitation.
    UnknownKey(KeyDigest),
}

impl Caller {
    /// What a forwarded request says about its caller, in the header [`CALLER`](crate::headers::CALLER). Of people and nodes, it
    /// names the key, and of programs the objects of their token. So the leader looks them up, and a server that has not heard of
    /// a deletion cannot extend an access.
    pub(crate) fn to_header(&self) -> HeaderValue {
        let text = match self {
            Self::Owner => return HeaderValue::from_static("owner"),
            Self::Anybody => return HeaderValue::from_static("anybody"),
            Self::Server(number) => format!("server/{number}"),
            Self::User { name: _, key } | Self::Node { name: _, key } | Self::UnknownKey(key) => {
                format!("key/{key}")
            }
            Self::ServiceAccount(BoundObjects {
                namespace,
                account,
                pod,
                secret,
            }) => {
                let mut parts = vec!["serviceaccount", namespace, &account.name, &account.uid];
                parts.extend(pod.iter().flat_map(|pod| [pod.name.as_str(), pod.uid.as_str()]));
                parts.extend(
                    secret
                        .iter()
                        .flat_map(|secret| ["secret", secret.name.as_str(), secret.uid.as_str()]),
                );
                parts.join("/")
            }
        };
        HeaderValue::try_from(text).expect("names, numbers and hashes are ASCII")
    }

    /// The caller whom such a header names; `None` if only a later version knows them.
    pub(crate) fn from_header(header: &HeaderValue) -> Option<Self> {
        let text = header.to_str().ok()?;
        let Some((kind, name)) = text.split_once('/') else {
            let callers = [Self::Owner, Self::Anybody];
            return callers.into_iter().find(|caller| caller.to_header() == header);
        };
        match kind {
            "server" => name.parse().ok().map(Self::Server),
            "serviceaccount" => bound_objects(name).map(Self::ServiceAccount),
            "key" => name.parse().ok().map(Self::UnknownKey),
            _ => None,
        }
    }

    /// The same caller, with the name of the person or node if it is known whose key it is.
    pub(crate) fn recognised(self, snapshot: &Snapshot) -> Self {
        let Self::UnknownKey(key) = self else {
            return self;
        };
        match owner_of_key(snapshot, &key.to_string()) {
            Some(KeyOwner::User(name)) => Self::User { name, key },
            Some(KeyOwner::Node(name)) => Self::Node { name, key },
            None => self,
        }
    }

    /// Whether this caller may do everything, whatever roles there are.
    ///
    /// So they may also say that they send a request for somebody else, as servers do. Servers connect as the owner if they share
    /// a machine and have no common keyring, and as anybody where everybody is answered in plain text.
    pub(crate) fn may_do_everything(&self) -> bool {
        match self {
            Self::Owner | Self::Anybody | Self::Server(_) => true,
            Self::User { .. } | Self::ServiceAccount(_) | Self::Node { .. } | Self::UnknownKey(_) => false,
        }
    }
}

/// Reads the objects of a program's token: namespace, name and uid of the ServiceAccount, and mostly name and uid of a pod or Secret.
fn bound_objects(text: &str) -> Option<BoundObjects> {
    let object = |name: &str, uid: &str| BoundObject {
        name: name.to_owned(),
        uid: uid.to_owned(),
    };
    let parts: Vec<&str> = text.split('/').collect();
    let [namespace, name, uid, rest @ ..] = parts.as_slice() else {
        return None;
    };
    let (pod, secret) = match rest {
        [] => (None, None),
        [name, uid] => (Some(object(name, uid)), None),
        ["secret", name, uid] => (None, Some(object(name, uid))),
        _ => return None,
    };
    Some(BoundObjects {
        namespace: (*namespace).to_owned(),
        account: object(name, uid),
        pod,
        secret,
    })
}

/// A request with the one who sends it.
pub(crate) struct CallerRequest {
    pub(crate) caller: Caller,
    /// What the audit log gets to know about it.
    pub(crate) audited: AuditedRequest,
    pub(crate) request: Request<Body>,
}

/// Routes that take requests with their caller.
pub(crate) type Delivered<S> = MapRequest<S, fn(CallerRequest) -> Request<Body>>;

/// Puts the caller of each request where services find it with [`caller_of`], and its record for the audit log where they find that with
/// [`AuditedRequest::of`].
pub(crate) fn deliver<S>(routes: S) -> Delivered<S>
where
    S: Service<Request<Body>>,
{
    routes.map_request(|delivered: CallerRequest| {
        let mut request = delivered.request;
        request.extensions_mut().insert(delivered.caller);
        request.extensions_mut().insert(delivered.audited);
        request
    })
}

/// Who sends a request that has come through [`deliver`]; any other is refused.
pub(crate) fn caller_of<T>(request: &tonic::Request<T>) -> Result<&Caller, Status> {
    request.extensions().get().ok_or_else(missing_caller)
}

/// The refusal of a request that has not come through [`deliver`].
fn missing_caller() -> Status {
    Status::internal("the request has no caller; this is a defect of the server")
}

/// Refuses a request unless another server of the cluster sends it for itself, and has proved by TLS that it is one.
pub(crate) fn check_sent_by_server<T>(request: &tonic::Request<T>) -> Result<(), Status> {
    // Only a forwarded request names a caller that has proved nothing on this connection.
    let is_forwarded = request.metadata().contains_key(FORWARDED_BY);
    if matches!(caller_of(request)?, Caller::Server(_)) && !is_forwarded {
        return Ok(());
    }
    Err(Status::permission_denied(
        "only servers of the cluster may ask for this, over TLS; their certificates show who they are",
    ))
}

/// Calls within this server on behalf of a requester, for clients that gRPC generates.
#[derive(Clone)]
pub(crate) struct CallsFor<S> {
    requester: Requester,
    service: S,
}

impl<S> CallsFor<S> {
    pub(crate) fn new(requester: Requester, service: S) -> Self {
        Self { requester, service }
    }
}

impl<S> Service<Request<Body>> for CallsFor<S>
where
    S: Service<CallerRequest, Response = Response<Body>, Error = Infallible>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = S::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> S::Future {
        self.service.call(self.requester.request(request))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_connection_proves_a_server() {
        let request = |caller, forwarded_by: Option<&'static str>| {
            let mut request = tonic::Request::new(());
            request.extensions_mut().insert(caller);
            if let Some(server) = forwarded_by {
                request
                    .metadata_mut()
                    .insert(FORWARDED_BY, server.parse().unwrap());
            }
            check_sent_by_server(&request).is_ok()
        };
        assert!(request(Caller::Server(0), None));
        assert!(!request(Caller::Server(2), Some("2")));
        assert!(!request(Caller::Owner, None));
        assert!(!request(Caller::Anybody, None));
    }

    fn object(name: &str) -> BoundObject {
        BoundObject {
            name: name.to_owned(),
            uid: "0-1".to_owned(),
        }
    }

    fn program(pod: Option<BoundObject>, secret: Option<BoundObject>) -> Caller {
        Caller::ServiceAccount(BoundObjects {
            namespace: "shop".to_owned(),
            account: object("robot.example"),
            pod,
            secret,
        })
    }

    #[test]
    fn the_leader_reads_the_caller_that_a_server_has_written() {
        let (name, key) = ("alice.example".to_owned(), KeyDigest([7; 32]));
        for caller in [
            Caller::Owner,
            Caller::Anybody,
            Caller::Server(3),
            program(None, None),
            program(Some(object("secret")), None),
            program(None, Some(object("s"))),
            Caller::UnknownKey(key),
        ] {
            assert_eq!(Caller::from_header(&caller.to_header()), Some(caller));
        }
        // The leader may know better whose key it is.
        for caller in [
            Caller::User {
                name: name.clone(),
                key,
            },
            Caller::Node { name, key },
        ] {
            assert_eq!(
                Caller::from_header(&caller.to_header()),
                Some(Caller::UnknownKey(key))
            );
        }
        for unknown in [
            "",
            "robot",
            "robot/x",
            "user/alice",
            "key/x",
            "server/x",
            "serviceaccount/a/b",
        ] {
            assert_eq!(
                Caller::from_header(&HeaderValue::from_static(unknown)),
                None,
                "{unknown}"
            );
        }
    }
}
