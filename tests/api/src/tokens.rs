//! Programs with a token of a ServiceAccount, as `kubectl create token` requests it.

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use bosun_proto::Kind;
use bosun_proto::api::WatchRequest;
use http::{Method, StatusCode};
use serde_json::json;

use crate::http::Http;
use crate::invitations;
use crate::server::{soon, wire};

const ACCOUNT: &str = "/api/v1/namespaces/default/serviceaccounts/robot";

/// The status of the answer to somebody with this token. Everybody whom the cluster knows may ask for the version.
pub(crate) async fn status(http: Http, token: &str) -> StatusCode {
    let credential = format!("Bearer {token}");
    let headers = [("authorization", credential.as_str())];
    http.send(Method::GET, "/version", &headers, "").await.code
}

/// How long a token is valid, by its claims.
pub(crate) fn seconds_valid(token: &str) -> Option<i64> {
    let claims = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?);
    let claims: serde_json::Value = serde_json::from_slice(&claims.ok()?).ok()?;
    Some(claims["exp"].as_i64()? - claims["iat"].as_i64()?)
}

#[tokio::test]
async fn a_token_identifies_its_service_account_until_that_is_deleted() {
    let server = invitations::server().await;
    let http = server.http();
    let account = json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "robot", "namespace": "default"},
    });
    server.create(account).await;
    let request = json!({
        "kind": "TokenRequest", "apiVersion": "authentication.k8s.io/v1", "metadata": {},
        "spec": {"audiences": null, "expirationSeconds": null, "boundObjectRef": null},
        "status": {"token": "", "expirationTimestamp": null},
    });
    let answer = http
        .put_json(Method::POST, &format!("{ACCOUNT}/token"), &request)
        .await;
    assert_eq!(answer.code, StatusCode::CREATED, "{answer:?}");
    assert_eq!(answer.json()["spec"]["expirationSeconds"], 3600);
    let token = answer.json()["status"]["token"]
        .as_str()
        .expect("a token")
        .to_owned();

    let review = async || {
        let question = json!({
            "kind": "TokenReview", "apiVersion": "authentication.k8s.io/v1", "spec": {"token": token},
        });
        let path = "/apis/authentication.k8s.io/v1/tokenreviews";
        let answer = http.put_json(Method::POST, path, &question).await;
        assert_eq!(answer.code, StatusCode::CREATED, "{answer:?}");
        answer.json()["status"].clone()
    };
    assert_eq!(status(http, &token).await, StatusCode::OK);
    let answer = review().await;
    let username = &answer["user"]["username"];
    assert_eq!(username, "system:serviceaccount:default:robot", "{answer}");

    invitations::give_role(&server, "system:serviceaccount:default:robot", "view").await;
    let mut request = tonic::Request::new(WatchRequest {
        kind: wire(Kind::Pod),
        ..WatchRequest::default()
    });
    let credential = format!("Bearer {token}").parse().expect("text");
    request.metadata_mut().insert("authorization", credential);
    let watch = soon(server.objects().watch(request)).await;
    let mut watch = watch.expect("it may watch").into_inner();

    let deleted = http.send(Method::DELETE, ACCOUNT, &[], "").await;
    assert_eq!(deleted.code, StatusCode::OK, "{deleted:?}");
    assert_eq!(status(http, &token).await, StatusCode::UNAUTHORIZED);
    let answer = review().await;
    assert_eq!(answer["authenticated"], false, "{answer}");
    let ended = soon(watch.message()).await.expect_err("its access has ended");
    assert!(ended.message().contains("deleted"), "{ended}");
    server.stop().await;
}

#[tokio::test]
async fn each_namespace_has_the_certificate_of_the_servers_also_after_its_deletion() {
    let server = invitations::server().await;
    server.create(crate::server::namespace("shop", json!({}))).await;
    let (http, path) = (
        server.http(),
        "/api/v1/namespaces/shop/configmaps/kube-root-ca.crt",
    );
    for _ in 0..2 {
        soon(async { while http.get(path).await.code != StatusCode::OK {} }).await;
        let certificate = http.get(path).await.json()["data"]["ca.crt"].to_string();
        assert!(certificate.contains("BEGIN CERTIFICATE"), "{certificate}");
        http.send(Method::DELETE, path, &[], "").await;
    }
    server.stop().await;
}

#[tokio::test]
async fn the_message_for_a_wrong_token_has_the_word_that_clients_look_for() {
    let server = invitations::server().await;
    let headers = [("authorization", "Bearer wrong")];
    let refusal = server
        .http()
        .send(Method::GET, "/version", &headers, "")
        .await
        .json();
    assert!(
        refusal["message"].to_string().contains("Unauthorized"),
        "{refusal}"
    );
    server.stop().await;
}

#[tokio::test]
async fn the_token_of_a_secret_names_the_published_key_and_ends_with_the_secret() {
    let server = invitations::server().await;
    let http = server.http();
    let path = "/api/v1/namespaces/default/secrets/token";
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
        "metadata": {"name": "token", "namespace": "default", "annotations": {"kubernetes.io/service-account.name": "default"}},
    });
    let create = async || {
        server.create(secret.clone()).await;
        soon(async { while http.get(path).await.json()["data"]["token"].is_null() {} }).await;
        let filled = http.get(path).await.json();
        let token = BASE64_STANDARD.decode(filled["data"]["token"].as_str().expect("text"));
        String::from_utf8(token.expect("base64")).expect("text")
    };
    let first = create().await;
    assert_eq!(status(http, &first).await, StatusCode::OK);

    let issuer = http.get("/.well-known/openid-configuration").await.json();
    assert_eq!(
        issuer["jwks_uri"],
        "https://kubernetes.default.svc.cluster.local/openid/v1/jwks"
    );
    let keys = http.get("/openid/v1/jwks").await.json();
    let header = json!({"alg": "ES256", "kid": keys["keys"][0]["kid"]}).to_string();
    assert!(first.starts_with(&BASE64_URL_SAFE_NO_PAD.encode(header)));

    http.send(Method::DELETE, path, &[], "").await;
    let second = create().await;
    assert_eq!(status(http, &first).await, StatusCode::UNAUTHORIZED);
    assert_eq!(status(http, &second).await, StatusCode::OK);
    server.stop().await;
}
