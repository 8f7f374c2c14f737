//! What the proxy lets through, and where to.

use http::{HeaderMap, HeaderName, HeaderValue};

use super::*;

const URL: ProxiedUrl<'static> = ProxiedUrl {
    prefix: "/p/proxy",
    host: "10.0.0.5:80",
    path: "",
};

#[test]
fn credentials_and_headers_for_the_whole_server_stay_behind() {
    let named = |names: &'static str| -> HeaderMap {
        names
            .split(' ')
            .map(|name| (HeaderName::from_static(name), HeaderValue::from_static("x")))
            .collect()
    };
    let asked = named(
        "accept authorization cookie impersonate-user proxy-authorization sec-websocket-protocol bosun-caller",
    );
    assert_eq!(headers::for_pod(&asked), named("accept"));
    let answered =
        named("etag set-cookie access-control-allow-origin service-worker-allowed content-security-policy");
    let passed = headers::for_client(StatusCode::OK, &answered, URL).unwrap();
    assert_eq!(passed[header::CONTENT_SECURITY_POLICY], "sandbox");
    assert!(passed.contains_key("etag") && passed.len() == 3, "{passed:?}");
}

#[test]
fn a_redirect_stays_in_the_pod() {
    for (path, location, expected) in [
        ("/", "/a?next=../b", Some("/p/proxy/a?next=../b")),
        ("/", "/p/proxy/a", Some("/p/proxy/a")),
        ("/", "http://10.0.0.5/a/", Some("/p/proxy/a/")),
        ("/a/b", "c", Some("/p/proxy/a/c")),
        ("", "eviction", Some("/p/proxy/eviction")),
        ("/", "https://example.org/a", None),
        ("/", "HTTP://example.org/a", None),
        ("/", "//example.org/a", None),
        ("/", "/%2E./a", None),
        ("/", "..\\a", None),
    ] {
        let answered = HeaderMap::from_iter([(header::LOCATION, HeaderValue::from_static(location))]);
        let passed = headers::for_client(StatusCode::FOUND, &answered, ProxiedUrl { path, ..URL }).ok();
        let found = passed
            .as_ref()
            .map(|passed| passed[header::LOCATION].to_str().unwrap());
        assert_eq!(found, expected, "{location}");
    }
}

#[test]
fn links_are_rewritten_wherever_the_page_is_divided() {
    let page = r#"<a HREF="/">/x</a><img src='/i'><a href="//h/a" x-src="/b"><form action="/c">"#;
    let expected = r#"<a HREF="/p/">/x</a><img src='/p/i'><a href="//h/a" x-src="/b"><form action="/p/c">"#;
    for size in 1..=page.len() {
        let mut links = LinkRewriter::new("/p");
        let rewritten: Vec<u8> = page
            .as_bytes()
            .chunks(size)
            .flat_map(|chunk| links.rewrite(chunk))
            .collect();
        assert_eq!(rewritten, expected.as_bytes(), "{size}");
    }
}

#[test]
fn on_the_network_of_the_node_only_declared_ports_are_reached() {
    for (address, asked, expected) in [
        ("10.1.0.5", "", Some(8080)),
        ("10.1.0.5", "web", Some(8080)),
        ("10.1.0.5", "81", Some(81)),
        ("10.1.0.5", "65536", None),
        ("10.1.0.5", "other", None),
        ("10.0.0.1", "8080", Some(8080)),
        ("10.0.0.1", "81", None),
        ("", "8080", None),
    ] {
        let pod = json!({
            "spec": {"containers": [{"name": "a", "ports": [{"name": "web", "containerPort": 8080}]}]},
            "status": {"hostIP": "10.0.0.1", "podIP": address},
        });
        let found = destination::port_of(&serde_json::from_value(pod).unwrap(), asked, 80);
        assert_eq!(found.ok(), expected, "{address} {asked}");
    }
}
