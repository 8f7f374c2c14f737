//! Whom the authenticator lets in, whom it limits, and when it ends a connection.

use std::path::Path;

use bosun_core::state::Write;
use bosun_host::{KeyDigest, WallTime};
use bosun_proto::access_v1::User;
use bosun_proto::{Key, Kind};
use bosun_raft::RaftSettings;
use http::Version;
use tokio::time::timeout;

use super::*;
use crate::headers;
use crate::replica::test_replica::{leading, let_in, write};

const KEY: KeyDigest = KeyDigest([7; 32]);

#[tokio::test(start_paused = true)]
async fn only_clients_that_the_cluster_does_not_know_are_limited() {
    let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let replica = leading(&host).await;
    let (known, unknown) = (KeyDigest([1; 32]), KeyDigest([2; 32]));
    let_in::<User>(&replica, "alice", known).await;
    let config = Config::new("/data", ([10, 0, 0, 1], 7600).into());
    let authenticator = Authenticator::new(&config, "10.0.0.1:7600").with_members(replica);
    let server = PeerIdentity::Server {
        number: 2,
        key: unknown,
    };
    let user = |uid| PeerIdentity::LocalUser {
        uid,
        is_own: uid == 1000,
    };
    for (ip, identity, is_limited) in [
        ([10, 0, 0, 9], PeerIdentity::Unknown, true),
        ([10, 0, 0, 9], PeerIdentity::Key(unknown), true),
        ([10, 0, 0, 9], PeerIdentity::Key(known), false),
        ([10, 0, 0, 9], server, false),
        ([127, 0, 0, 1], user(1000), false),
        ([127, 0, 0, 1], user(1001), true),
        // A pod, through its agent.
        ([127, 0, 0, 2], user(1000), true),
    ] {
        let peer = Peer {
            identity: identity.clone(),
            ..Peer::unknown((ip, 1).into())
        };
        let connection = Connection::new(tokio::io::empty(), peer);
        let (_, client) = authenticator.secure(connection).await.unwrap();
        assert_eq!(client.is_some(), is_limited, "{ip:?} {identity:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_connection_ends_after_the_access_of_its_key_and_not_before_it_has_any() {
    let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let replica = leading(&host).await;
    let config = Config::new("/data", ([10, 0, 0, 1], 7600).into());
    let authenticator = Authenticator::new(&config, "10.0.0.1:7600").with_members(replica.clone());
    let peer = Peer {
        identity: PeerIdentity::Key(KEY),
        ..Peer::unknown(([10, 0, 0, 9], 1).into())
    };
    let mut ended = std::pin::pin!(authenticator.access_ended(&peer));
    let minute = Duration::from_mins(1);
    assert!(timeout(minute, &mut ended).await.is_err());
    let_in::<User>(&replica, "alice", KEY).await;
    assert!(timeout(minute, &mut ended).await.is_err());
    let snapshot = replica.snapshot();
    let alice = snapshot.get(&Key::new(Kind::User, "", "alice")).unwrap();
    write(&replica, vec![Write::delete(alice)]).await;
    assert!(timeout(minute, &mut ended).await.is_ok());
}

/// The answer to a request by a key that nobody has let in. `identity` has sent it, or forwards it.
async fn status(authenticator: Authenticator, identity: PeerIdentity) -> StatusCode {
    let peer = Peer {
        identity,
        encryption: Encryption::Tls,
        ..Peer::unknown(([10, 0, 0, 9], 1).into())
    };
    let routes =
        tower::service_fn(async |_: CallerRequest| Ok::<_, Infallible>(Response::new(Body::empty())));
    let request = Request::get("/api/v1/namespaces")
        .version(Version::HTTP_2)
        .header(headers::FORWARDED_BY, "2")
        .header(headers::CALLER, Caller::UnknownKey(KEY).to_header());
    let request = request.body(Body::empty()).unwrap();
    authenticator
        .protect(peer, routes)
        .oneshot(request)
        .await
        .unwrap()
        .status()
}

/// Otherwise a command ends with an error because one server has just been replaced.
#[tokio::test(start_paused = true)]
async fn only_a_server_that_is_up_to_date_refuses_a_key() {
    let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let joining = RaftSettings::new(2, Path::new("/joining"));
    let joining = Replica::start(joining, &host).await.unwrap();
    let leading = leading(&host).await;

    let config = Config::new("/data", ([10, 0, 0, 1], 7600).into());
    let authenticator = Authenticator::new(&config, "10.0.0.1:7600");
    for (authenticator, expected) in [
        (authenticator.clone(), StatusCode::SERVICE_UNAVAILABLE),
        (
            authenticator.clone().with_members(joining),
            StatusCode::SERVICE_UNAVAILABLE,
        ),
        (authenticator.with_members(leading), StatusCode::UNAUTHORIZED),
    ] {
        let server = PeerIdentity::Server { number: 2, key: KEY };
        for identity in [PeerIdentity::Key(KEY), server] {
            assert_eq!(status(authenticator.clone(), identity).await, expected);
        }
    }
}

#[tokio::test]
async fn the_routes_learn_whether_a_request_came_by_tls() {
    let config = Config::new("/data", ([10, 0, 0, 1], 7600).into());
    let authenticator = Authenticator::new(&config, "10.0.0.1:7600");
    for encryption in [Encryption::None, Encryption::Tls] {
        let peer = Peer {
            encryption,
            ..Peer::unknown(([10, 0, 0, 9], 1).into())
        };
        let routes = tower::service_fn(async |request: CallerRequest| {
            let mut answer = Response::new(Body::empty());
            let known = request.request.extensions().get::<Encryption>().copied();
            answer.extensions_mut().insert(known);
            Ok::<_, Infallible>(answer)
        });
        let request = Request::get("/healthz").body(Body::empty()).unwrap();
        let answer = authenticator
            .protect(peer, routes)
            .oneshot(request)
            .await
            .unwrap();
        let known = answer.extensions().get::<Option<Encryption>>();
        assert_eq!(known, Some(&Some(encryption)));
    }
}

#[test]
fn a_server_that_answers_everybody_keeps_its_keys_from_those_who_prove_nothing() {
    let config = Config {
        insecure_plaintext: true,
        ..Config::new("/data", ([10, 0, 0, 1], 7600).into())
    };
    let authenticator = Authenticator::new(&config, "10.0.0.1:7600");
    let user = |uid, is_own| PeerIdentity::LocalUser { uid, is_own };
    for (identity, gets_keys) in [
        (PeerIdentity::Unknown, false),
        (user(1001, false), false),
        (user(1000, true), true),
        (user(0, false), true),
    ] {
        let peer = Peer {
            identity,
            ..Peer::unknown(([10, 0, 0, 9], 1).into())
        };
        let is_answered = |path: &str| {
            let request = Request::post(path).header(header::CONTENT_TYPE, "application/grpc");
            let mut request = request.body(Body::empty()).unwrap();
            authenticator.check(&peer, &mut request).is_ok()
        };
        assert!(is_answered("/bosun.api.v1.Objects/List"), "{peer:?}");
        assert_eq!(is_answered("/bosun.api.v1.Cluster/Backup"), gets_keys, "{peer:?}");
    }
}
