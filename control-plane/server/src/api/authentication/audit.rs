//! The audit log in the authenticator, where each request comes in and each answer goes out.

use bosun_core::access::rbac::{AccessRequest, AccessTarget};
use bosun_host::{Peer, PeerIdentity};
use http::{HeaderMap, Request, Response};
use tonic::body::Body;

use super::route_authorization::{is_for_everybody, is_for_programs};
use super::rules::BlockReason;
use super::{Authenticator, answer};
use crate::audit::{AuditedClient, AuditedRequest, Identity};
use crate::caller::Caller;
use crate::headers::{CLIENT, FORWARDED_BY};

impl Authenticator {
    /// The record of a request that the authenticator lets through. It stays empty for servers and agents.
    pub(super) fn audit(&self, peer: &Peer, caller: &Caller, request: &Request<Body>) -> AuditedRequest {
        // Everybody may send these, also with POST. If they had lines, unknown callers could fill the log until older lines are removed.
        if is_for_everybody(request.uri().path()) {
            return AuditedRequest::default();
        }
        // The authenticator has removed the header if no server can have sent it.
        let is_forwarded = request.headers().contains_key(FORWARDED_BY);
        match caller {
            Caller::Node { .. } => AuditedRequest::default(),
            Caller::Server(_) if has_proved_server(peer) => AuditedRequest::default(),
            Caller::Server(_)
            | Caller::Owner
            | Caller::Anybody
            | Caller::User { .. }
            | Caller::ServiceAccount(_)
            | Caller::UnknownKey(_) => self.begin(peer, request, is_forwarded),
        }
    }

    /// Answers a request that the authenticator refuses.
    pub(super) fn refuse(
        &self,
        peer: &Peer,
        request: &Request<Body>,
        refused: &BlockReason,
    ) -> Response<Body> {
        let answer = answer(request, refused);
        let path = request.uri().path();
        // An agent whose Node was deleted tries again and again.
        if is_for_programs(path) && refused.user().is_empty() {
            return answer;
        }
        let is_forwarded = has_proved_server(peer) && request.headers().contains_key(FORWARDED_BY);
        let verb = request.method().as_str().to_ascii_lowercase();
        let wanted = AccessRequest {
            verb: &verb,
            target: AccessTarget::Path(path),
        };
        let audited = self.begin(peer, request, is_forwarded);
        audited.decided(&wanted, Err(refused.to_string()), || {
            Identity::named(refused.user())
        });
        audited.answered(answer)
    }

    fn begin(&self, peer: &Peer, request: &Request<Body>, is_forwarded: bool) -> AuditedRequest {
        let named = is_forwarded.then(|| named_client(request.headers())).flatten();
        // A server that names no client writes the line itself. But without a common keyring, any client that may do everything can
        // pass for a server, and must not get rid of its lines.
        let is_logged_there = is_forwarded && has_proved_server(peer);
        let client = named.or_else(|| (!is_logged_there).then(|| AuditedClient::new(peer)));
        match (&self.audit_log, client) {
            (Some(log), Some(client)) => log.begin(client, request),
            (None, _) | (_, None) => AuditedRequest::default(),
        }
    }
}

/// Whether the other end has the certificate of a server.
fn has_proved_server(peer: &Peer) -> bool {
    matches!(peer.identity, PeerIdentity::Server { .. })
}

/// The client that another server names.
fn named_client(headers: &HeaderMap) -> Option<AuditedClient> {
    AuditedClient::parse(headers.get(CLIENT)?.to_str().ok()?)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::path::Path;

    use bosun_core::access::rbac::AccessedObject;
    use bosun_host::{Disk, Encryption, KeyDigest, WallTime};
    use http::Version;
    use serde_json::Value;
    use tokio_util::sync::CancellationToken;
    use tower::ServiceExt;

    use super::*;
    use crate::audit::AuditLog;
    use crate::caller::CallerRequest;
    use crate::config::Config;
    use crate::headers::CALLER;

    const SERVER: PeerIdentity = PeerIdentity::Server {
        number: 2,
        key: KeyDigest([1; 32]),
    };
    const OWNER: PeerIdentity = PeerIdentity::LocalUser {
        uid: 1000,
        is_own: true,
    };

    const POD: &str = "/api/v1/namespaces/shop/pods/a";

    /// The files with a line about a deletion at this path, and the address and the local user in it. The client at 10.0.0.9 sends these
    /// headers.
    async fn logged(
        path: &str,
        identity: PeerIdentity,
        version: Version,
        headers: &[(&str, &str)],
    ) -> String {
        let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let log = AuditLog::start(&host, Path::new("/data"), &CancellationToken::new());
        let config = Config::new("/data", ([10, 0, 0, 1], 7600).into());
        let authenticator = Authenticator::new(&config, "10.0.0.1:7600").with_audit(log.clone());
        let peer = Peer {
            identity,
            encryption: Encryption::None,
            ..Peer::unknown(([10, 0, 0, 9], 1).into())
        };
        let routes = tower::service_fn(async |request: CallerRequest| {
            let wanted = AccessRequest {
                verb: "delete",
                target: AccessTarget::Object(AccessedObject {
                    resource: "pods",
                    namespace: "shop",
                    name: "a",
                    ..AccessedObject::default()
                }),
            };
            request
                .audited
                .decided(&wanted, Ok(""), || Identity::named("alice"));
            Ok::<_, Infallible>(Response::new(Body::empty()))
        });
        let mut request = Request::delete(path).version(version);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Body::empty()).unwrap();
        drop(
            authenticator
                .protect(peer, routes)
                .oneshot(request)
                .await
                .unwrap(),
        );
        log.flush().await;
        let lines = ["audit.log", "refused.log"].into_iter().filter_map(|name| {
            let line = disk.read(&Path::new("/data/audit").join(name)).ok()?;
            let line: Value = serde_json::from_slice(&line).unwrap();
            let user = &line["annotations"]["bosun.dev/local-user"];
            Some(format!("{name} {} {user}", line["sourceIPs"][0]))
        });
        lines.collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_line_names_the_client_and_only_servers_name_another_one() {
        let forwarded = [(FORWARDED_BY, "2"), (CALLER, "owner"), (CLIENT, "127.0.0.1 1001")];
        let by_server = [(FORWARDED_BY, "2"), (CALLER, "server/3")];
        for (identity, version, headers, expected) in [
            (
                OWNER,
                Version::HTTP_11,
                &forwarded[..0],
                r#"audit.log "10.0.0.9" "1000""#,
            ),
            (
                OWNER,
                Version::HTTP_11,
                &forwarded[..],
                r#"audit.log "10.0.0.9" "1000""#,
            ),
            (
                SERVER,
                Version::HTTP_2,
                &forwarded[..],
                r#"audit.log "127.0.0.1" "1001""#,
            ),
            // The other server writes the line.
            (SERVER, Version::HTTP_2, &forwarded[..2], ""),
            // Any client could say so.
            (
                OWNER,
                Version::HTTP_2,
                &forwarded[..2],
                r#"audit.log "10.0.0.9" "1000""#,
            ),
            (
                OWNER,
                Version::HTTP_2,
                &by_server[..],
                r#"audit.log "10.0.0.9" "1000""#,
            ),
            (SERVER, Version::HTTP_2, &forwarded[..0], ""),
            (
                PeerIdentity::Unknown,
                Version::HTTP_2,
                &forwarded[..],
                r#"refused.log "10.0.0.9" null"#,
            ),
        ] {
            let found = logged(POD, identity.clone(), version, headers).await;
            assert_eq!(found, expected, "{identity:?} {headers:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn unknown_callers_who_ask_if_the_server_is_well_get_no_line() {
        for path in ["/livez", "/readyz", "/healthz"] {
            let found = logged(path, PeerIdentity::Unknown, Version::HTTP_11, &[]).await;
            assert_eq!(found, "", "{path}");
        }
    }
}
