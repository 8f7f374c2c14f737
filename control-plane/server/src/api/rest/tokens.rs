//! Tokens of ServiceAccounts: issues them, publishes their key, and tells other programs whose they are.

use axum::response::Response;
use bosun_core::access::confinement::check_account;
use bosun_core::access::rbac::Subject;
use bosun_core::access::{API_AUDIENCES, BoundObjects, SignedToken, issue_token, token_issuer};
use bosun_core::refusal::Refusal;
use bosun_core::stamp::Stamp;
use bosun_proto::Time;
use bosun_proto::authentication_v1::{TokenRequest, TokenRequestStatus, TokenReview};
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use super::request_body::ParsedBody;
use super::responses::{RestError, json_response, response_of_type, typed_document};
use super::{ObjectRequest, Rest};
use crate::nodes::sign_token;
use crate::replica::Freshness;

const API_VERSION: &str = "authentication.k8s.io/v1";
/// The path of the public keys. Source: Kubernetes.
pub(super) const KEYS_PATH: &str = "/openid/v1/jwks";

impl Rest {
    /// The document of OpenID Connect Discovery. A server without a keyring has none.
    pub(super) fn describe_issuer(&self) -> Result<Response, RestError> {
        let signer = self.token_signer.as_ref().ok_or_else(RestError::no_such_path)?;
        let snapshot = self.operations.replica().snapshot();
        let issuer = token_issuer(&snapshot);
        let document = json!({
            "issuer": issuer,
            "jwks_uri": format!("{}{KEYS_PATH}", issuer.trim_end_matches('/')),
            "response_types_supported": ["id_token"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": [signer.public_key()["alg"]],
        });
        Ok(json_response(StatusCode::OK, &document))
    }

    /// The keys that verify tokens, as a JSON Web Key Set.
    pub(super) fn public_keys(&self) -> Result<Response, RestError> {
        let signer = self.token_signer.as_ref().ok_or_else(RestError::no_such_path)?;
        let keys = json!({"keys": [signer.public_key()]}).to_string();
        Ok(response_of_type(
            StatusCode::OK,
            "application/jwk-set+json",
            keys.into(),
        ))
    }

    /// Issues a token of a ServiceAccount. It is stored nowhere.
    pub(super) async fn create_token(
        &self,
        request: &ObjectRequest,
        body: &Bytes,
    ) -> Result<Response, RestError> {
        let mut document: TokenRequest = ParsedBody::parse(&request.headers, body)?.message()?;
        let account = request.target.key()?;
        let Some(signer) = &self.token_signer else {
            let message = "this server has no keyring, and so no key to sign tokens; start it with --keys FILE, which `bosun keys new FILE` \
                           makes";
            return Err(Refusal::BadRequest(message.into()).into());
        };
        let snapshot = Freshness::MostRecent.snapshot(self.operations.replica()).await?;
        if self
            .operations
            .authorization()
            .limited_caller(&snapshot)
            .is_some()
        {
            check_account(&snapshot, &account.namespace, &account.name)?;
        }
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
            token: sign_token(signer, &claims),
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
        let mut audiences: Vec<_> = spec.audiences.iter().map(String::as_str).collect();
        if audiences.is_empty() {
            audiences.extend(API_AUDIENCES);
        }
        let signer = self.token_signer.as_ref();
        let status = match signer.and_then(|signer| signer.verify::<SignedToken>(&spec.token)) {
            None => not_valid("this cluster has not signed the token"),
            Some(token) => {
                let replica = self.operations.replica();
                let snapshot = Freshness::MostRecent.snapshot(replica).await?;
                match token.check(&spec.token, &snapshot, &audiences, replica.now()) {
                    Ok(bound_to) => valid(&token, bound_to, &audiences),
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
fn valid(token: &SignedToken, bound_to: BoundObjects, audiences: &[&str]) -> Value {
    let subject = Subject::of_service_account(&bound_to.namespace, &bound_to.account.name);
    // Source of the names: Kubernetes.
    let mut extra = json!({});
    if let SignedToken::Requested(claims) = token {
        extra["authentication.kubernetes.io/credential-id"] = json!([format!("JTI={}", claims.id)]);
    }
    if let Some(pod) = bound_to.pod {
        extra["authentication.kubernetes.io/pod-name"] = json!([pod.name]);
        extra["authentication.kubernetes.io/pod-uid"] = json!([pod.uid]);
    }
    let common = token
        .audiences()
        .into_iter()
        .filter(|name| audiences.contains(name));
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
