//! Which requests are refused because a web page or a pod may have sent them.

use super::*;

const REST: &str = "/api/v1/pods";
const GRPC: &str = "/bosun.api.v1.Objects/Create";

/// The result for a request from `peer` with these headers, on a server called `server-1`.
fn check(peer: &str, target: &str, headers: &str) -> String {
    let address = (peer.parse::<IpAddr>().unwrap(), 1).into();
    check_from(&Peer::unknown(address), target, headers)
}

fn check_from(peer: &Peer, target: &str, headers: &str) -> String {
    check_version(peer, Version::HTTP_11, target, headers)
}

fn check_version(peer: &Peer, version: Version, target: &str, headers: &str) -> String {
    let mut request = Request::post(target).version(version);
    for line in headers.split(", ").filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(": ").unwrap();
        request = request.header(name, value);
    }
    let request = request.body(()).unwrap();
    match check_request(
        peer,
        &request,
        |name| name == "server-1",
        &["https://dashboard.example".to_owned()],
    ) {
        Ok(()) => "ok".to_owned(),
        Err(refused) => refused.to_string(),
    }
}

#[test]
fn only_names_of_this_server_are_answered() {
    for host in [
        "127.0.0.1:7600",
        "10.0.0.1",
        "127.1:7600",
        "0x7f000001",
        "[::1]:7600",
        "localhost:9",
        "LOCALHOST.",
        "a.localhost",
        "server-1:7600",
        "Server-1.:7600",
    ] {
        assert_eq!(check("127.0.0.1", REST, &format!("host: {host}")), "ok", "{host}");
        let target = format!("http://{host}{GRPC}");
        let of_grpc = check(
            "127.0.0.1",
            &target,
            "content-type: application/grpc, host: evil.example",
        );
        assert_eq!(of_grpc, "ok", "{host}: :authority counts, not Host");
    }
    assert_eq!(check("127.0.0.1", REST, ""), "ok");
    for host in [
        "evil.example:7600",
        "localhost.evil.example",
        "server-1.evil.example",
        "127.0.0.1.evil.example",
        "server-1@evil.example",
        "evil",
    ] {
        let name = host_name_of(host);
        for (target, headers) in [
            (REST.to_owned(), format!("host: {host}")),
            (
                format!("http://{host}{GRPC}"),
                "content-type: application/grpc".to_owned(),
            ),
        ] {
            let told = check("127.0.0.1", &target, &headers);
            assert!(told.ends_with(&format!("--allow-host {name}")), "{host}: {told}");
        }
    }
}

/// `bosun invite --address` may name a load balancer that the servers do not know.
#[test]
fn clients_with_a_key_may_use_any_name() {
    let key = KeyDigest([7; 32]);
    let address = ([10, 0, 0, 9], 1).into();
    for identity in [PeerIdentity::Key(key), PeerIdentity::Server { number: 2, key }] {
        let peer = Peer {
            identity,
            encryption: Encryption::Tls,
            ..Peer::unknown(address)
        };
        assert_eq!(check_from(&peer, REST, "host: balancer.example:7600"), "ok");
        let of_page = "host: balancer.example:7600, origin: http://evil.example";
        assert!(
            check_from(&peer, REST, of_page).contains("evil.example"),
            "{peer:?}"
        );
    }
}

/// gRPC clients may know the servers by names that these do not know.
#[test]
fn clients_that_speak_http2_in_plain_text_may_use_any_name() {
    let grpc = "content-type: application/grpc";
    for (version, encryption, is_answered) in [
        (Version::HTTP_2, Encryption::None, true),
        (Version::HTTP_2, Encryption::Tls, false),
        (Version::HTTP_11, Encryption::None, false),
        (Version::HTTP_11, Encryption::Tls, false),
    ] {
        let peer = Peer {
            encryption,
            ..Peer::unknown(([10, 0, 0, 9], 1).into())
        };
        let told = check_version(&peer, version, &format!("http://alias:7600{GRPC}"), grpc);
        assert_eq!(told == "ok", is_answered, "{version:?} {encryption:?}: {told}");
    }
}

#[test]
fn pages_of_other_sites_are_refused() {
    for (headers, expected) in [
        ("sec-fetch-site: none", "ok"),
        ("sec-fetch-site: same-origin", "ok"),
        ("sec-fetch-site: same-site", "another site"),
        ("sec-fetch-site: cross-site", "another site"),
        ("origin: http://127.0.0.1:7600", "ok"),
        ("origin: https://127.0.0.1:7600", "ok"),
        ("origin: http://127.0.0.1:3000", "http://127.0.0.1:3000"),
        ("origin: http://evil.example", "http://evil.example"),
        ("origin: null", "null"),
        ("origin: http://localhost:8001, sec-fetch-site: same-origin", "ok"),
        (
            "origin: http://evil.example:8001, sec-fetch-site: same-origin",
            "http://evil.example:8001",
        ),
    ] {
        let headers = format!("host: 127.0.0.1:7600, {headers}");
        let told = check("127.0.0.1", REST, &headers);
        assert!(told.contains(expected), "{headers}: {told}");
        let told = check(
            "127.0.0.1",
            GRPC,
            &format!("{headers}, content-type: application/grpc"),
        );
        assert!(told.contains(expected), "{headers}: {told}");
    }
    // Links may lead to the web page, but to nothing else.
    for (target, headers, expected) in [
        (
            "/ui/",
            "sec-fetch-site: cross-site, sec-fetch-mode: navigate",
            "ok",
        ),
        (
            "/ui/",
            "sec-fetch-site: cross-site, sec-fetch-mode: no-cors",
            "another site",
        ),
        (
            REST,
            "sec-fetch-site: cross-site, sec-fetch-mode: navigate",
            "another site",
        ),
        (
            "/ui/",
            "sec-fetch-site: cross-site, sec-fetch-mode: navigate, origin: http://evil.example",
            "http://evil.example",
        ),
    ] {
        let told = check("127.0.0.1", target, &format!("host: 127.0.0.1:7600, {headers}"));
        assert!(told.contains(expected), "{target} {headers}: {told}");
    }
    let default_port = "host: localhost, origin: http://localhost:80";
    assert_eq!(check("127.0.0.1", REST, default_port), "ok");
}

#[test]
fn services_of_grpc_need_its_content_type() {
    for service in [GRPC, "/grpc.health.v1.Health/Check", "/bosun.raft.v1.Raft/Append"] {
        for (content_type, expected) in [
            ("text/plain", "Content-Type"),
            ("application/grpc-web", "Content-Type"),
            ("application/grpc", "ok"),
            ("application/grpc+proto", "ok"),
        ] {
            let told = check("127.0.0.1", service, &format!("content-type: {content_type}"));
            assert!(told.contains(expected), "{service} {content_type}: {told}");
        }
        assert!(check("127.0.0.1", service, "").contains("Content-Type"));
    }
    for path in [REST, "/favicon.ico", "/.well-known/openid-configuration"] {
        assert_eq!(
            check("127.0.0.1", path, "content-type: text/plain"),
            "ok",
            "{path}"
        );
    }
}

#[test]
fn connections_for_pods_are_known_by_their_address() {
    for (ip, expected) in [
        ("127.0.0.2", true),
        ("::ffff:127.0.0.2", true),
        ("127.0.0.1", false),
        ("::1", false),
    ] {
        let peer = Peer::unknown((ip.parse::<IpAddr>().unwrap(), 1).into());
        assert_eq!(is_from_pod(&peer), expected, "{ip}");
    }
}

#[test]
fn only_a_web_socket_with_its_own_token_may_have_another_origin() {
    for (more, is_answered) in [
        ("upgrade: websocket, authorization: Bearer t", true),
        ("upgrade: websocket", false),
        ("authorization: Bearer t", false),
        ("upgrade: websocket, authorization: Basic dDp0", false),
        (
            "upgrade: websocket, authorization: Bearer t, x-forwarded-for: 127.0.0.1",
            false,
        ),
        (
            "upgrade: websocket, authorization: Bearer t, sec-fetch-site: cross-site",
            false,
        ),
    ] {
        let answer = check(
            "127.0.0.1",
            REST,
            &format!("host: server-1, origin: http://localhost, {more}"),
        );
        assert_eq!(answer == "ok", is_answered, "{more}: {answer}");
    }
}

#[test]
fn an_allowed_origin_counts_only_exactly_and_lifts_no_other_check() {
    for (headers, is_allowed) in [
        ("origin: https://dashboard.example", true),
        (
            "origin: https://dashboard.example, sec-fetch-site: same-origin",
            true,
        ),
        (
            "origin: https://dashboard.example, sec-fetch-site: cross-site",
            false,
        ),
        (
            "origin: https://dashboard.example, host: dashboard.example",
            false,
        ),
        ("origin: http://dashboard.example", false),
        ("origin: https://dashboard.example:8443", false),
        ("origin: https://dashboard.example.evil.example", false),
    ] {
        assert_eq!(check("127.0.0.1", REST, headers) == "ok", is_allowed, "{headers}");
    }
}

#[test]
fn only_old_clients_of_bosun_are_refused_for_their_release() {
    let current = format!("bosun/{RELEASE_MIN} tonic/0.14.2");
    for (target, user_agent, is_refused) in [
        (GRPC, "bosun/0.5.0 tonic/0.14.2", true),
        (REST, "bosun/0.5.0", true),
        (GRPC, current.as_str(), false),
        (GRPC, "grpc-python/0.1.0", false),
        ("/bosun.node.v1.NodeAgents/Join", "bosun/0.5.0", false),
    ] {
        let request = Request::post(target)
            .header("user-agent", user_agent)
            .body(())
            .unwrap();
        let expected = is_refused.then(|| BlockReason::OldClient("0.5.0".into()));
        assert_eq!(check_release(&request).err(), expected, "{target} {user_agent}");
    }
}
