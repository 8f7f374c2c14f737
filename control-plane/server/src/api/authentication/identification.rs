//! Decides who sends a request, and whether this server answers them. Pure.
//!
//! Servers are known by their certificates, people and nodes by their keys. [`super::bearer_token`] has identified programs with
//! a token before. The owner of a server is known by the user at the other end of a loopback connection. But a proxy of the
//! owner also passes on what others send, so requests that name a proxy are not the owner's.

use std::net::IpAddr;

use bosun_host::{Encryption, POD_SOURCE, Peer, PeerIdentity};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Version, header};

use super::rules::{BlockReason, SEC_FETCH_SITE};
use crate::caller::Caller;
use crate::config::Answered;
use crate::headers::{CALLER, FORWARDED_BY};

/// The number of root.
const ROOT: u32 = 0;
/// In this header, a proxy adds the address of its client to those that other proxies have named.
const X_FORWARDED_FOR: &str = "x-forwarded-for";

/// Who sends a request with these headers over a connection from `peer`. A client with a key is a [`Caller::UnknownKey`] here:
/// only the state knows whose key it is.
pub(super) fn identify(peer: &Peer, headers: &HeaderMap, answered: Answered) -> Result<Caller, BlockReason> {
    match (&peer.identity, answered) {
        (PeerIdentity::Server { number, key: _ }, _) => Ok(Caller::Server(*number)),
        // A credential decides alone, even if the server answers everybody. Of two, one is wrong: a token of this cluster
        // would have decided before.
        (PeerIdentity::Key(_), _) if headers.contains_key(header::AUTHORIZATION) => {
            Err(BlockReason::UnknownCredential)
        }
        (PeerIdentity::Key(key), _) => Ok(Caller::UnknownKey(*key)),
        (PeerIdentity::LocalUser { .. } | PeerIdentity::UnidentifiedUser { .. }, Answered::LocalUsers)
        | (_, Answered::Everybody) => Ok(Caller::Anybody),
        (_, Answered::Owner | Answered::LocalUsers) => check_owner(peer, headers).map(|()| Caller::Owner),
    }
}

/// Refuses requests that are not certainly the owner's.
fn check_owner(peer: &Peer, headers: &HeaderMap) -> Result<(), BlockReason> {
    // A credential decides alone: one that is not valid never falls back to the rights of the owner.
    if headers.contains_key(header::AUTHORIZATION) {
        return Err(BlockReason::UnknownCredential);
    }
    match &peer.identity {
        // Root can read the memory of this server, so a refusal would protect nothing.
        PeerIdentity::LocalUser { uid, is_own } if *is_own || *uid == ROOT => {}
        PeerIdentity::LocalUser { uid, is_own: _ } => return Err(BlockReason::OtherUser(*uid)),
        PeerIdentity::UnidentifiedUser { reason } => {
            return Err(BlockReason::UnidentifiedUser(reason.clone()));
        }
        PeerIdentity::Unknown => {
            return Err(match peer.encryption {
                Encryption::None => BlockReason::PlainText,
                Encryption::Tls => BlockReason::NoCertificate,
            });
        }
        PeerIdentity::Key(key) | PeerIdentity::Server { number: _, key } => {
            return Err(BlockReason::UnknownKey(*key));
        }
    }
    let proxied = headers
        .iter()
        .find(|(name, value)| names_other_client(name, value));
    match proxied {
        Some((name, _)) => Err(BlockReason::Proxied(name.clone())),
        None => Ok(()),
    }
}

/// Who has sent a request that another server forwards, and `connected` for all other requests. Removes the headers by
/// which servers say so from requests that no server has sent. Asked again about the same request, it says the same.
pub(super) fn original_caller<B>(request: &mut Request<B>, connected: Caller) -> Result<Caller, BlockReason> {
    // Servers forward over HTTP/2 only.
    let may_be_forwarded = request.version() == Version::HTTP_2 && connected.may_do_everything();
    let headers = request.headers_mut();
    if !may_be_forwarded || !headers.contains_key(FORWARDED_BY) {
        headers.remove(FORWARDED_BY);
        headers.remove(CALLER);
        return Ok(connected);
    }
    let name = headers
        .get(CALLER)
        .cloned()
        .unwrap_or(HeaderValue::from_static(""));
    Caller::from_header(&name).ok_or(BlockReason::UnknownCaller(name))
}

/// Removes the headers that the authenticator has checked from a request that this server forwards. They concern the connection
/// to this server; the leader has another address, and gets the result of the checks as the header [`CALLER`].
pub(crate) fn remove_checked_headers(headers: &mut HeaderMap) {
    headers.remove(SEC_FETCH_SITE);
    for name in [
        header::HOST,
        header::ORIGIN,
        header::AUTHORIZATION,
        header::SEC_WEBSOCKET_PROTOCOL,
    ] {
        headers.remove(name);
    }
    let of_proxies: Vec<HeaderName> = headers.keys().filter(|name| is_of_proxy(name)).cloned().collect();
    for name in of_proxies {
        headers.remove(name);
    }
}

/// Whether proxies add this header to requests that they pass on. `X-Real-IP` is often the only one that nginx is
/// configured to add.
pub(super) fn is_of_proxy(name: &HeaderName) -> bool {
    let name = name.as_str();
    matches!(name, "forwarded" | "via" | "x-real-ip") || name.starts_with("x-forwarded-")
}

/// Whether a proxy says by this header that the request may come from somebody else. `kubectl proxy` names only its
/// client on this machine. The user who starts it lends their rights to all users of the machine, on any cluster.
fn names_other_client(name: &HeaderName, value: &HeaderValue) -> bool {
    let is_user_of_machine = |address: &str| {
        let ip = address.trim().parse::<IpAddr>().map(|ip| ip.to_canonical());
        ip.is_ok_and(|ip| ip.is_loopback() && ip != POD_SOURCE)
    };
    let is_harmless = || {
        let addresses = value.to_str().ok().filter(|_| *name == X_FORWARDED_FOR);
        addresses.is_some_and(|addresses| addresses.split(',').all(is_user_of_machine))
    };
    is_of_proxy(name) && !is_harmless()
}

#[cfg(test)]
mod tests {
    use bosun_host::KeyDigest;

    use super::*;

    const ALICE: u32 = 1000;

    /// The caller, or why there is none, for a request to a server of Alice that answers only its owner.
    fn check(identity: &PeerIdentity, lines: &str) -> String {
        let peer = peer(identity, Encryption::None);
        told(identify(&peer, &headers(lines), Answered::Owner))
    }

    fn peer(identity: &PeerIdentity, encryption: Encryption) -> Peer {
        Peer {
            address: ([10, 0, 0, 9], 1).into(),
            identity: identity.clone(),
            encryption,
        }
    }

    fn told(caller: Result<Caller, BlockReason>) -> String {
        caller.map_or_else(|refused| refused.to_string(), |caller| format!("{caller:?}"))
    }

    fn headers(lines: &str) -> HeaderMap {
        let lines = lines.split("; ").filter(|line| !line.is_empty());
        let header = |line: &str| {
            let (name, value) = line.split_once(": ").unwrap();
            let name: HeaderName = name.parse().unwrap();
            (name, HeaderValue::from_str(value).unwrap())
        };
        lines.map(header).collect()
    }

    fn user(uid: u32) -> PeerIdentity {
        PeerIdentity::LocalUser {
            uid,
            is_own: uid == ALICE,
        }
    }

    #[test]
    fn only_the_owner_is_answered_unless_all_users_are() {
        let unidentified = PeerIdentity::UnidentifiedUser {
            reason: "no answer".to_owned(),
        };
        for (identity, expected) in [
            (user(ALICE), "Owner"),
            (user(ROOT), "Owner"),
            (user(1001), "1001"),
            (unidentified, "no answer"),
        ] {
            let answer = check(&identity, "");
            assert!(answer.contains(expected), "{identity:?}: {answer}");
            assert!(
                expected == "Owner" || answer.contains("--local-users all"),
                "{answer}"
            );
            for answered in [Answered::LocalUsers, Answered::Everybody] {
                let lines = headers("authorization: Bearer x; via: 1.1 proxy");
                let shared = identify(&peer(&identity, Encryption::None), &lines, answered);
                assert_eq!(told(shared), "Anybody", "{identity:?}");
            }
        }
    }

    #[test]
    fn other_machines_need_a_certificate_that_the_cluster_knows() {
        let key = KeyDigest([0xab; 32]);
        for (identity, encryption, expected) in [
            (PeerIdentity::Unknown, Encryption::None, "bosun invite user"),
            (PeerIdentity::Unknown, Encryption::Tls, "certificate"),
            (PeerIdentity::Key(key), Encryption::Tls, "UnknownKey"),
            (
                PeerIdentity::Server { number: 3, key },
                Encryption::Tls,
                "Server(3)",
            ),
        ] {
            let peer = peer(&identity, encryption);
            for answered in [Answered::Owner, Answered::LocalUsers] {
                let answer = told(identify(&peer, &HeaderMap::new(), answered));
                assert!(answer.contains(expected), "{identity:?}: {answer}");
            }
            let answer = told(identify(&peer, &HeaderMap::new(), Answered::Everybody));
            let has_key = identity != PeerIdentity::Unknown;
            assert!(
                if has_key {
                    answer.contains(expected)
                } else {
                    answer == "Anybody"
                },
                "{identity:?}: {answer}"
            );
        }
        let two = identify(
            &peer(&PeerIdentity::Key(key), Encryption::Tls),
            &headers("authorization: Bearer x"),
            Answered::Everybody,
        );
        assert_eq!(two, Err(BlockReason::UnknownCredential));
    }

    #[test]
    fn people_and_nodes_cannot_speak_for_others() {
        let (name, key) = ("alice".to_owned(), KeyDigest([1; 32]));
        for connected in [
            Caller::User {
                name: name.clone(),
                key,
            },
            Caller::Node { name, key },
            Caller::UnknownKey(key),
        ] {
            let mut request = Request::new(());
            *request.version_mut() = Version::HTTP_2;
            *request.headers_mut() = headers("bosun-forwarded-by: 2; bosun-caller: owner");
            assert_eq!(original_caller(&mut request, connected.clone()), Ok(connected));
            assert!(request.headers().is_empty());
        }
    }

    #[test]
    fn a_credential_decides_alone() {
        for uid in [ALICE, ROOT, 1001] {
            let answer = check(&user(uid), "authorization: Bearer x");
            assert!(answer.contains("Authorization"), "{uid}: {answer}");
        }
    }

    #[test]
    fn what_a_proxy_passes_on_is_not_the_owners() {
        for (lines, expected) in [
            ("via: 1.1 proxy", "via"),
            ("forwarded: for=127.0.0.1", "forwarded"),
            ("x-forwarded-host: bosun.example.org", "x-forwarded-host"),
            ("x-real-ip: 10.0.0.9", "x-real-ip"),
            ("x-forwarded-for: 10.0.0.9", "x-forwarded-for"),
            ("x-forwarded-for: 10.0.0.9, 127.0.0.1", "x-forwarded-for"),
            (
                "x-forwarded-for: 127.0.0.1; x-forwarded-for: 10.0.0.9",
                "x-forwarded-for",
            ),
            // A pod reaches a proxy on its node by port-forward.
            ("x-forwarded-for: 127.0.0.2", "x-forwarded-for"),
            // As `kubectl proxy` sends it.
            ("x-forwarded-for: 127.0.0.1", "Owner"),
            ("x-forwarded-for: ::1, ::ffff:127.0.0.1", "Owner"),
        ] {
            let answer = check(&user(ALICE), lines);
            assert!(answer.contains(expected), "{lines}: {answer}");
        }
    }

    #[test]
    fn only_forwarded_requests_name_another_caller() {
        let caller = |version, lines| {
            let mut request = Request::new(());
            *request.version_mut() = version;
            *request.headers_mut() = headers(lines);
            let caller = told(original_caller(&mut request, Caller::Owner));
            let again = told(original_caller(&mut request, Caller::Owner));
            assert_eq!(again, caller, "{lines}");
            (caller, request.headers().contains_key(FORWARDED_BY))
        };
        let forwarded = "bosun-forwarded-by: 2; bosun-caller: anybody";
        assert_eq!(caller(Version::HTTP_2, forwarded), ("Anybody".to_owned(), true));
        let by_server = "bosun-forwarded-by: 2; bosun-caller: server/3";
        assert_eq!(caller(Version::HTTP_2, by_server), ("Server(3)".to_owned(), true));
        assert_eq!(caller(Version::HTTP_11, forwarded), ("Owner".to_owned(), false));
        let (answer, _) = caller(Version::HTTP_2, "bosun-forwarded-by: 2");
        assert_eq!(
            answer,
            told(Err(BlockReason::UnknownCaller(HeaderValue::from_static(""))))
        );
        assert_eq!(
            caller(Version::HTTP_2, "bosun-caller: anybody"),
            ("Owner".to_owned(), false)
        );
        let (answer, _) = caller(Version::HTTP_2, "bosun-forwarded-by: 2; bosun-caller: robot/x");
        assert!(answer.contains("robot/x"), "{answer}");
    }

    #[test]
    fn forwarded_requests_keep_only_headers_that_concern_the_request() {
        let mut headers = headers(
            "host: a; origin: http://a; sec-fetch-site: none; authorization: Bearer x; via: 1.1 a; forwarded: for=a; \
             x-forwarded-for: a; x-forwarded-proto: http; x-real-ip: a; sec-websocket-protocol: a; accept: a; te: trailers",
        );
        remove_checked_headers(&mut headers);
        let mut kept: Vec<_> = headers.keys().map(HeaderName::as_str).collect();
        kept.sort_unstable();
        assert_eq!(kept, ["accept", "te"]);
    }
}
