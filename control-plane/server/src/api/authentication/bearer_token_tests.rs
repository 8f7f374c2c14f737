//! Which tokens give which access.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bosun_core::access::{BoundObject, BoundObjects, TOKEN_AUDIENCE, TOKEN_ISSUER, TokenClaims};
use bosun_core::state::Write;
use bosun_host::{PeerIdentity, WallTime};
use bosun_identity::Keyring;
use bosun_proto::Object;
use bosun_proto::core_v1::{Namespace, Pod, PodStatus, ServiceAccount};
use bosun_proto::meta_v1::ObjectMeta;
use http::{Request, StatusCode};
use serde_json::json;
use tonic::body::Body;

use super::super::{Authenticator, answer};
use super::*;
use crate::config::{Config, LocalUsers};
use crate::replica::test_replica::{leading, write};

/// A server with the ServiceAccount robot (uid 1) and the pods running (2) and finished (3), all in the namespace shop.
async fn replica() -> Replica {
    let epoch = WallTime::from_timestamp(1_800_000_000, 0).unwrap();
    let (host, _) = bosun_host_testing::host(1, epoch);
    let replica = leading(&host).await;
    let metadata = |namespace: &str, name: &str, uid: &str| {
        Some(ObjectMeta {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            uid: uid.to_owned(),
            ..ObjectMeta::default()
        })
    };
    let pod = |name, uid, phase: &str| Pod {
        metadata: metadata("shop", name, uid),
        status: Some(PodStatus {
            phase: phase.to_owned(),
            ..PodStatus::default()
        }),
        ..Pod::default()
    };
    let namespace = Namespace {
        metadata: metadata("", "shop", "0"),
        ..Namespace::default()
    };
    let account = ServiceAccount {
        metadata: metadata("shop", "robot", "1"),
        ..ServiceAccount::default()
    };
    let pods = [pod("running", "2", "Running"), pod("finished", "3", "Succeeded")];
    let objects = [Object::from(namespace), account.into()];
    for object in objects.into_iter().chain(pods.map(Object::from)) {
        write(&replica, vec![Write::Create(object)]).await;
    }
    replica
}

fn signer() -> TokenSigner {
    TokenSigner::of(&Keyring::generate().unwrap())
}

fn authenticator(replica: &Replica, key: &TokenSigner, local_users: LocalUsers) -> Authenticator {
    let address = "127.0.0.1:7600";
    let config = Config {
        local_users,
        ..Config::new("/data", address.parse().unwrap())
    };
    Authenticator {
        token_signer: Some(key.clone()),
        ..Authenticator::new(&config, address).with_members(replica.clone())
    }
}

/// What a valid token of robot says that ends with the pod running.
fn claims(replica: &Replica) -> TokenClaims {
    let now = replica.now().seconds;
    let object = |name: &str, uid: &str| BoundObject {
        name: name.to_owned(),
        uid: uid.to_owned(),
    };
    TokenClaims {
        audiences: vec![TOKEN_AUDIENCE.to_owned()],
        expires_at: now + 600,
        issued_at: now,
        issuer: TOKEN_ISSUER.to_owned(),
        id: String::new(),
        bound_to: BoundObjects {
            namespace: "shop".to_owned(),
            account: object("robot", "1"),
            pod: Some(object("running", "2")),
            secret: None,
        },
        not_before: now,
        subject: "system:serviceaccount:shop:robot".to_owned(),
    }
}

fn request(token: &str) -> Request<Body> {
    let request = Request::get("/api/v1/namespaces");
    let request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
    request.body(Body::empty()).unwrap()
}

fn peer(address: [u8; 4], encryption: Encryption) -> Peer {
    Peer {
        encryption,
        ..Peer::unknown((address, 1).into())
    }
}

/// The caller, or why there is none. Every refusal has the status 401.
fn identified(authenticator: &Authenticator, peer: &Peer, token: &str) -> String {
    let mut request = request(token);
    match authenticator.check(peer, &mut request) {
        Ok(caller) => format!("{caller:?}"),
        Err(refused) => {
            let response = answer(&request, &refused);
            assert_eq!(response.status(), StatusCode::UNAUTHORIZED, "{refused}");
            refused.to_string()
        }
    }
}

const LOOPBACK: [u8; 4] = [127, 0, 0, 1];
const ELSEWHERE: [u8; 4] = [10, 0, 0, 9];

/// Changes the claims of a valid token.
type Change = fn(&mut TokenClaims);

#[tokio::test(start_paused = true)]
async fn a_token_of_this_cluster_decides_alone() {
    let (replica, key) = (replica().await, signer());
    let own = authenticator(&replica, &key, LocalUsers::Owner);
    let everybodys = authenticator(&replica, &key, LocalUsers::All);
    let changes: [(Change, &str); 12] = [
        (|_| {}, "name: \"robot\""),
        (|claims| claims.bound_to.pod = None, "name: \"robot\""),
        (
            |claims| claims.expires_at = claims.issued_at - 59,
            "name: \"robot\"",
        ),
        (
            |claims| claims.expires_at = claims.issued_at - 60,
            "it expired at 2027",
        ),
        (|claims| claims.not_before += 60, "name: \"robot\""),
        (|claims| claims.not_before += 61, "only from 2027"),
        (
            |claims| claims.audiences = vec!["vault".to_owned()],
            "for vault only",
        ),
        (
            |claims| claims.bound_to.account.name = "gone".to_owned(),
            "ServiceAccount was deleted",
        ),
        // The ServiceAccount was deleted, and another one with the same name was created.
        (
            |claims| claims.bound_to.account.uid = "0".to_owned(),
            "ServiceAccount was deleted",
        ),
        (
            |claims| claims.bound_to.pod.as_mut().unwrap().name = "gone".to_owned(),
            "pod was deleted",
        ),
        (
            |claims| claims.bound_to.pod.as_mut().unwrap().uid = "0".to_owned(),
            "pod was deleted",
        ),
        (
            |claims| {
                claims.bound_to.pod = Some(BoundObject {
                    name: "finished".to_owned(),
                    uid: "3".to_owned(),
                });
            },
            "has finished",
        ),
    ];
    for (change, expected) in changes {
        let mut claims = claims(&replica);
        change(&mut claims);
        let token = key.sign(&claims);
        for authenticator in [&own, &everybodys] {
            let answer = identified(authenticator, &peer(LOOPBACK, Encryption::None), &token);
            assert!(answer.contains(expected), "{claims:?}: {answer}");
        }
    }
}

/// Programs that were written for servers without credentials send such texts, too.
#[tokio::test(start_paused = true)]
async fn other_tokens_count_nowhere_and_are_ignored_where_everybody_is_answered() {
    let (replica, key) = (replica().await, signer());
    let own = authenticator(&replica, &key, LocalUsers::Owner);
    let everybodys = authenticator(&replica, &key, LocalUsers::All);
    let claims = claims(&replica);
    let encoded = URL_SAFE_NO_PAD.encode(json!(claims).to_string());
    let signed = key.sign(&claims);
    let signature = signed.rsplit('.').next().unwrap();
    let with_header = |header: &str, signature: &str| {
        let header = URL_SAFE_NO_PAD.encode(header);
        format!("{header}.{encoded}.{signature}")
    };
    for (what, token) in [
        ("dummy", "x".to_owned()),
        ("another key", signer().sign(&claims)),
        ("no signature", signed.replace(signature, "")),
        ("no algorithm", with_header(r#"{"alg":"none","typ":"JWT"}"#, "")),
        (
            "another algorithm",
            with_header(r#"{"alg":"HS512","typ":"JWT"}"#, signature),
        ),
    ] {
        let peer = peer(LOOPBACK, Encryption::None);
        let answer = identified(&own, &peer, &token);
        assert!(
            answer.contains("no token that this cluster has signed"),
            "{what}: {answer}"
        );
        assert_eq!(identified(&everybodys, &peer, &token), "Anybody", "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn tokens_come_encrypted_or_from_this_machine() {
    let (replica, key) = (replica().await, signer());
    let authenticator = authenticator(&replica, &key, LocalUsers::Owner);
    let token = key.sign(&claims(&replica));
    let other_user = Peer {
        identity: PeerIdentity::LocalUser {
            uid: 1001,
            is_own: false,
        },
        ..peer(LOOPBACK, Encryption::None)
    };
    for (peer, expected) in [
        (peer(ELSEWHERE, Encryption::Tls), "robot"),
        (peer(ELSEWHERE, Encryption::None), "https"),
        (other_user, "robot"),
    ] {
        let answer = identified(&authenticator, &peer, &token);
        assert!(answer.contains(expected), "{peer:?}: {answer}");
    }
}

/// Agents connect for pods from an address of their own, but as the user who may do everything.
#[tokio::test(start_paused = true)]
async fn pods_need_a_token_and_tls() {
    let (replica, key) = (replica().await, signer());
    let token = key.sign(&claims(&replica));
    for local_users in [LocalUsers::Owner, LocalUsers::All] {
        let authenticator = authenticator(&replica, &key, local_users);
        for (encryption, credential, expected) in [
            (Encryption::Tls, token.as_str(), "name: \"robot\""),
            (Encryption::Tls, "x", "no token that this cluster has signed"),
            (Encryption::Tls, "", "serviceAccountName"),
            (Encryption::None, token.as_str(), "serviceAccountName"),
        ] {
            let peer = Peer {
                identity: PeerIdentity::LocalUser {
                    uid: 1000,
                    is_own: true,
                },
                ..peer([127, 0, 0, 2], encryption)
            };
            let mut request = request(credential);
            if credential.is_empty() {
                request.headers_mut().remove(header::AUTHORIZATION);
            }
            let checked = authenticator.check(&peer, &mut request);
            let answer = checked.map_or_else(|refused| refused.to_string(), |caller| format!("{caller:?}"));
            assert!(
                answer.contains(expected),
                "{encryption:?} {credential:?}: {answer}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn tokens_of_both_issuers_are_valid_and_older_servers_verify_those_of_theirs() {
    let replica = replica().await;
    let signer = signer();
    let authenticator = authenticator(&replica, &signer, LocalUsers::Owner);
    for issuer in [TOKEN_AUDIENCE, TOKEN_ISSUER] {
        let claims = TokenClaims {
            issuer: issuer.to_owned(),
            audiences: vec![issuer.to_owned()],
            ..claims(&replica)
        };
        let token = crate::nodes::sign_token(&signer, &claims);
        let caller = identified(&authenticator, &peer(LOOPBACK, Encryption::None), &token);
        assert!(caller.starts_with("ServiceAccount("), "{caller}");
        let by_older_server = signer.shared_key().verify::<TokenClaims>(&token);
        assert_eq!(by_older_server.is_some(), issuer == TOKEN_AUDIENCE);
    }
}
