//! Tokens of ServiceAccounts: issues them, and tells other programs whose they are.

use axum::response::Response;
use bosun_core::access::rbac::Subject;
use bosun_core::access::{TOKEN_AUDIENCE, TokenClaims, issue_token};
use bosun_core::refusal::Refusal;
use bosun_core::stamp::Stamp;
use bosun_proto::Time;
use bosun_proto::authentication_v1::{TokenRequest, TokenRequestStatus, TokenReview};
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use super::request_body::ParsedBody;
use super::responses::{RestError, json_response, typed_document};
use super::{ObjectRequest, Rest};
use crate::replica::Freshness;

const API_VERSION: &str = "authentication.k8s.io/v1";

impl Rest {
    /// Issues a token of a ServiceAccount. It is stored nowhere.
    pub(super) async fn create_token(
        &self,
        request: &ObjectRequest,
        body: &Bytes,
    ) -> Result<Response, RestError> {
        let mut document: TokenRequest = ParsedBody::parse(&request.headers, body)?.message()?;
        let account = request.target.key()?;
        let Some(key) = &self.token_key else {
            let message = "this server has no keyring, and so no key to sign tokens; start it with --keys FILE, which `bosun keys new FILE` \
                           makes";
            return Err(Refusal::BadRequest(message.into()).into());
        };
        let snapshot = Freshness::MostRecent.snapshot(self.operations.replica()).await?;
        let spec = document.spec.get_or_insert_default();
        let claims = {
            let mut entropy = || self.host.entropy.next_u64();
            let mut stamp = Stamp {
                now: self.now(),
                entropy: &mut entropy,
            };
            issue_token(&snapshot, &account, spec.clone(), &mut stamp)?
        };
        document.status = Some(TokenRequestStatus {
            token: key.sign(&claims),
            expiration_timestamp: Some(Time::from_seconds(claims.expires_at)),
        });
        // Clients learn what was chosen for them.
        spec.audiences = claims.audiences;
        spec.expiration_seconds = Some(claims.expires_at - claims.issued_at);
        let metadata = document.metadata.get_or_insert_default();
        metadata.name = account.name.to_string();
        metadata.namespace = account.namespace.to_string();
        Ok(json_response(
            StatusCode::CREATED,
            &typed_document(API_VERSION, "TokenRequest", &document),
        ))
    }

    /// Answers a program that has got a token from somebody, and asks whose it is.
    pub(super) async fn review_token(
        &self,
        headers: &HeaderMap,
        content: &Bytes,
    ) -> Result<Response, RestError> {
        let mut review: TokenReview = ParsedBody::parse(headers, content)?.message()?;
        let spec = review.spec.get_or_insert_default();
        if spec.token.is_empty() {
            let message = "spec.token: missing: say which token is meant";
            return Err(Refusal::BadRequest(message.into()).into());
        }
        let mut audiences = spec.audiences.clone();
        if audiences.is_empty() {
            audiences.push(TOKEN_AUDIENCE.to_owned());
        }
        let key = self.token_key.as_ref();
        let status = match key.and_then(|key| key.verify::<TokenClaims>(&spec.token)) {
            None => not_valid("this cluster has not signed the token"),
            Some(claims) => {
                let replica = self.operations.replica();
                let snapshot = Freshness::MostRecent.snapshot(replica).await?;
                match claims.check(&snapshot, &audiences, replica.now()) {
                    Ok(subject) => valid(claims, subject, &audiences),
                    Err(why) => not_valid(&format!("the token is not valid: {why}")),
                }
            }
        };
        let mut document = typed_document(API_VERSION, "TokenReview", &review);
        document["status"] = status;
        Ok(json_response(StatusCode::CREATED, &document))
    }
}

fn not_valid(why: &str) -> Value {
    json!({"authenticated": false, "user": {}, "error": why})
}

/// Whose token it is, and for which of the names in `audiences`.
fn valid(claims: TokenClaims, subject: Subject, audiences: &[String]) -> Value {
    let bound_to = claims.bound_to;
    // Source of the names: Kubernetes.
    let mut extra = json!({"authentication.kubernetes.io/credential-id": [format!("JTI={}", claims.id)]});
    if let Some(pod) = bound_to.pod {
        extra["authentication.kubernetes.io/pod-name"] = json!([pod.name]);
        extra["authentication.kubernetes.io/pod-uid"] = json!([pod.uid]);
    }
    let common = claims.audiences.iter().filter(|name| audiences.contains(name));
    json!({
        "authenticated": true,
        "user": {
            "username": subject.name,
            "uid": bound_to.account.uid,
            "groups": subject.groups,
            "extra": extra,
        },
        "audiences": common.collect::<Vec<_>>(),
    })
}
