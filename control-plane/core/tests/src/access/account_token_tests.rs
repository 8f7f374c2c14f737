//! Which tokens are issued, and what they say. The tests of the guard in bosun-control-plane check which ones are valid.

use bosun_core::access::{TokenClaims, TokenError, issue_token};
use bosun_core::refusal::Refusal;
use bosun_proto::core_v1::{Pod, ServiceAccount};
use bosun_proto::{Key, Kind, Resource};
use serde_json::json;

use crate::Fixture;

const SECRET: &str = "{apiVersion: v1, kind: Secret, metadata: {name: s}}";

/// The ServiceAccounts robot and idle, and a pod that runs under robot.
fn fixture() -> Fixture {
    let mut fixture = Fixture::default();
    for name in ["robot", "idle"] {
        fixture.apply(&format!(
            "{{apiVersion: v1, kind: ServiceAccount, metadata: {{name: {name}}}}}"
        ));
    }
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {serviceAccountName: robot, containers: [{name: c, image: i}]}}",
    );
    fixture
}

fn issue(fixture: &mut Fixture, account: &str, request: serde_json::Value) -> Result<TokenClaims, Refusal> {
    let request = serde_json::from_value(request).expect("the spec of a TokenRequest");
    let snapshot = fixture.snapshot();
    let account = Key::new(Kind::ServiceAccount, "default", account);
    fixture.stamp(|stamp| issue_token(&snapshot, &account, request, stamp))
}

#[test]
fn a_token_says_what_those_of_kubernetes_say() {
    let mut fixture = fixture();
    let request =
        json!({"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": "p"}, "expirationSeconds": 600});
    let claims = issue(&mut fixture, "robot", request).unwrap();
    let now = fixture.now().seconds;
    let account = fixture.get::<ServiceAccount>("robot").metadata().uid.clone();
    let pod = fixture.get::<Pod>("p").metadata().uid.clone();
    assert_eq!(
        serde_json::to_value(&claims).unwrap(),
        json!({
            "aud": ["https://bosun.internal"], "exp": now + 600, "iat": now, "jti": claims.id,
            "iss": "https://kubernetes.default.svc.cluster.local",
            "kubernetes.io": {
                "namespace": "default",
                "serviceaccount": {"name": "robot", "uid": account},
                "pod": {"name": "p", "uid": pod},
            },
            "nbf": now, "sub": "system:serviceaccount:default:robot",
        })
    );
}

#[test]
fn requests_that_cannot_be_met_are_refused() {
    let mut fixture = fixture();
    let pod =
        |kind: &str, name: &str| json!({"boundObjectRef": {"apiVersion": "v1", "kind": kind, "name": name}});
    for (account, request, expected) in [
        ("robot", json!({"expirationSeconds": 1_i64 << 32}), "fine"),
        ("robot", json!({"expirationSeconds": 599}), "from 600"),
        (
            "robot",
            json!({"expirationSeconds": (1_i64 << 32) + 1}),
            "to 4294967296",
        ),
        ("missing", json!({}), "not found"),
        ("robot", pod("Pod", "missing"), "not found"),
        ("robot", pod("Secret", "p"), "not found"),
        ("robot", pod("Node", "p"), "only with a Pod"),
        ("idle", pod("Pod", "p"), "runs under the ServiceAccount \"robot\""),
    ] {
        let answer = match issue(&mut fixture, account, request.clone()) {
            Ok(_) => "fine".to_owned(),
            Err(refusal) => refusal.to_string(),
        };
        assert!(answer.contains(expected), "{account} {request}: {answer}");
    }
}

#[test]
fn a_token_ends_with_the_secret_that_it_is_bound_to() {
    let mut fixture = fixture();
    fixture.apply(SECRET);
    let request = json!({"boundObjectRef": {"kind": "Secret", "name": "s"}});
    let bound_to = issue(&mut fixture, "robot", request).unwrap().bound_to;
    fixture.delete(&Key::new(Kind::Secret, "default", "s"), None);
    fixture.apply(SECRET);
    assert_eq!(
        bound_to.subject(&fixture.snapshot()).err(),
        Some(TokenError::SecretGone)
    );
}

#[test]
fn a_token_has_a_public_key() {
    assert!(
        issue(&mut fixture(), "robot", json!({}))
            .unwrap()
            .has_public_key()
    );
}

#[test]
fn the_issuer_can_be_set_and_earlier_tokens_stay_valid() {
    let mut fixture = fixture();
    let earlier = issue(&mut fixture, "robot", json!({})).unwrap();
    let settings = |issuer| {
        format!(
            "{{apiVersion: v1, kind: Namespace, metadata: {{name: kube-system, annotations: {{bosun.dev/token-issuer: '{issuer}'}}}}}}"
        )
    };
    for wrong in [
        "http://example.com",
        "https://",
        "https://example.com?a",
        "https://bosun.internal",
    ] {
        assert!(fixture.try_apply(&settings(wrong)).is_err(), "{wrong}");
    }
    fixture.apply(&settings("https://example.com/oidc"));
    let later = issue(&mut fixture, "robot", json!({})).unwrap();
    assert_eq!(
        (later.issuer.as_str(), later.has_public_key()),
        ("https://example.com/oidc", true)
    );
    for claims in [earlier, later] {
        let token = bosun_core::access::SignedToken::Requested(Box::new(claims));
        token
            .check(
                "",
                &fixture.snapshot(),
                &bosun_core::access::API_AUDIENCES,
                fixture.now(),
            )
            .unwrap();
    }
}
