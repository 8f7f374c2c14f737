//! Tokens of ServiceAccounts: what they say, who gets one, and whether one is valid. Servers sign them. Only the tokens
//! of token Secrets are stored.
//!
//! The claims are those of Kubernetes' bound tokens. A token names the ServiceAccount and mostly a pod, by their uids. So all
//! tokens of a ServiceAccount or pod end with it, and an object that later has its name does not inherit them.

use bosun_proto::authentication_v1::{BoundObjectReference, TokenRequestSpec};
use bosun_proto::core_v1::{Namespace, Pod, Secret, ServiceAccount};
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Key, Kind, Resource, Time};
use serde::{Deserialize, Serialize};

use super::rbac::Subject;
use crate::field_error::FieldError;
pub use crate::kinds::namespace::TOKEN_AUDIENCE;
use crate::kinds::namespace::TOKEN_ISSUER_ANNOTATION;
use crate::kinds::pod;
use crate::refusal::Refusal;
use crate::stamp::Stamp;
use crate::state::Snapshot;

/// The default issuer of tokens with a public key. Programs in pods find the key below this address.
pub const TOKEN_ISSUER: &str = "https://kubernetes.default.svc.cluster.local";
/// The audiences that the API accepts. As in Kubernetes, the issuer is one of them.
pub const API_AUDIENCES: [&str; 2] = [TOKEN_AUDIENCE, TOKEN_ISSUER];

/// How long a token is valid unless the request says it, in seconds. Source of this and the limits: Kubernetes.
const SECONDS_DEFAULT: i64 = 3_600;
const SECONDS_MIN: i64 = 600;
const SECONDS_MAX: i64 = 1 << 32;
/// How far the clocks of the server that signs a token and the one that checks it may be apart, in seconds. Source: Kubernetes.
pub const CLOCK_DIFFERENCE_MAX: i64 = 60;

/// What a token says. Times are in seconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenClaims {
    /// For which programs it is.
    #[serde(rename = "aud")]
    pub audiences: Vec<String>,
    /// When it expires.
    #[serde(rename = "exp")]
    pub expires_at: i64,
    /// When it was signed.
    #[serde(rename = "iat")]
    pub issued_at: i64,
    /// See [`token_issuer`]. A stored token may have [`TOKEN_AUDIENCE`].
    #[serde(rename = "iss")]
    pub issuer: String,
    /// The id of the token.
    #[serde(rename = "jti")]
    pub id: String,
    /// The objects with which it ends.
    #[serde(rename = "kubernetes.io")]
    pub bound_to: BoundObjects,
    /// From when on it is valid.
    #[serde(rename = "nbf")]
    pub not_before: i64,
    /// The name by which roles know its ServiceAccount.
    #[serde(rename = "sub")]
    pub subject: String,
}

/// The objects with which a token ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundObjects {
    /// The namespace of the objects.
    pub namespace: String,
    /// The ServiceAccount.
    #[serde(rename = "serviceaccount")]
    pub account: BoundObject,
    /// The pod whose programs use the token; `None` if others do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod: Option<BoundObject>,
    /// The Secret with which the token ends, instead of a pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<BoundObject>,
}

/// An object with which a token ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundObject {
    /// Its name.
    pub name: String,
    /// Its uid.
    pub uid: String,
}

/// Why a token that this cluster has signed is not valid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// Its time is over.
    #[error("it expired at {0}; ask for a new one, for example with `kubectl create token`")]
    Expired(Time),
    /// Its time has not begun.
    #[error(
        "it is valid only from {0} on, and the clock of this server is behind that; compare the clocks of the servers"
    )]
    NotYetValid(Time),
    /// It is for other programs.
    #[error("it is for {0} only; ask for one with the right audience")]
    OtherAudience(String),
    /// Its ServiceAccount does not exist any more.
    #[error("its ServiceAccount was deleted; if there is a new one with this name, ask for a new token")]
    AccountGone,
    /// Its pod does not exist any more, or has finished.
    #[error("its pod was deleted or has finished")]
    PodGone,
    /// Its Secret does not exist any more, or has another token.
    #[error("its Secret was deleted or has another token")]
    SecretGone,
}

impl TokenClaims {
    /// Whether the public key verifies the token. Otherwise the servers' shared key signs it.
    pub fn has_public_key(&self) -> bool {
        self.issuer != TOKEN_AUDIENCE
    }

    pub(super) fn check_time(&self, now: Time) -> Result<(), TokenError> {
        if now.seconds >= self.expires_at.saturating_add(CLOCK_DIFFERENCE_MAX) {
            return Err(TokenError::Expired(Time::from_seconds(self.expires_at)));
        }
        if now.seconds.saturating_add(CLOCK_DIFFERENCE_MAX) < self.not_before {
            return Err(TokenError::NotYetValid(Time::from_seconds(self.not_before)));
        }
        Ok(())
    }
}

impl BoundObjects {
    /// The program with the token, as long as its objects exist.
    ///
    /// The deletion of a ServiceAccount or Secret counts from its beginning, even if finalizers delay it. A pod that is being deleted
    /// still needs its token to end in good order.
    pub fn subject(&self, snapshot: &Snapshot) -> Result<Subject, TokenError> {
        if !self.is_live::<ServiceAccount>(snapshot, &self.account) {
            return Err(TokenError::AccountGone);
        }
        if self
            .secret
            .as_ref()
            .is_some_and(|secret| !self.is_live::<Secret>(snapshot, secret))
        {
            return Err(TokenError::SecretGone);
        }
        if let Some(bound) = &self.pod {
            let stored = snapshot.find::<Pod>(&self.namespace, &bound.name);
            let stored = stored.filter(|stored| stored.metadata().uid == bound.uid);
            if stored.is_none_or(|stored| pod::is_finished(stored)) {
                return Err(TokenError::PodGone);
            }
        }
        Ok(Subject::of_service_account(&self.namespace, &self.account.name))
    }

    fn is_live<R: Resource>(&self, snapshot: &Snapshot, bound: &BoundObject) -> bool {
        snapshot
            .find::<R>(&self.namespace, &bound.name)
            .is_some_and(|stored| {
                stored.metadata().uid == bound.uid && stored.metadata().deletion_timestamp.is_none()
            })
    }
}

/// The issuer of new tokens. The servers accept a token by its signature, so those of an earlier issuer stay valid.
pub fn token_issuer(snapshot: &Snapshot) -> &str {
    let settings = snapshot.find::<Namespace>("", SETTINGS_NAMESPACE);
    let chosen = settings.and_then(|settings| settings.metadata().annotations.get(TOKEN_ISSUER_ANNOTATION));
    chosen.map_or(TOKEN_ISSUER, String::as_str)
}

/// The claims of a new token for a ServiceAccount.
pub fn issue_token(
    snapshot: &Snapshot,
    account: &Key,
    request: TokenRequestSpec,
    stamp: &mut Stamp<'_>,
) -> Result<TokenClaims, Refusal> {
    let stored = snapshot.find_key::<ServiceAccount>(account);
    let stored = stored.ok_or_else(|| Refusal::NotFound(account.clone()))?;
    let seconds = request.expiration_seconds.unwrap_or(SECONDS_DEFAULT);
    if !(SECONDS_MIN..=SECONDS_MAX).contains(&seconds) {
        let message = format!("{seconds} is out of range: must be from {SECONDS_MIN} to {SECONDS_MAX}");
        let wrong = FieldError::invalid("spec.expirationSeconds", message);
        return Err(Refusal::Invalid(account.clone(), vec![wrong]));
    }
    let bound = request
        .bound_object_ref
        .map(|reference| bound_object(snapshot, account, &reference));
    let (pod, secret) = match bound.transpose()? {
        Some((Kind::Pod, pod)) => (Some(pod), None),
        Some((_, secret)) => (None, Some(secret)),
        None => (None, None),
    };
    let mut audiences = request.audiences;
    if audiences.is_empty() {
        audiences.push(TOKEN_AUDIENCE.to_owned());
    }
    let claims = TokenClaims {
        audiences,
        expires_at: stamp.now.seconds + seconds,
        issued_at: stamp.now.seconds,
        issuer: token_issuer(snapshot).to_owned(),
        id: stamp.uid(),
        bound_to: BoundObjects {
            namespace: account.namespace.to_string(),
            account: BoundObject {
                name: account.name.to_string(),
                uid: stored.metadata().uid.clone(),
            },
            pod,
            secret,
        },
        not_before: stamp.now.seconds,
        subject: Subject::of_service_account(&account.namespace, &account.name).name,
    };
    match claims.bound_to.subject(snapshot) {
        Ok(_) => Ok(claims),
        Err(why) => Err(Refusal::BadRequest(format!(
            "the token would not be valid: {why}"
        ))),
    }
}

/// The pod or Secret with which a token shall end. A pod must run under the ServiceAccount.
fn bound_object(
    snapshot: &Snapshot,
    account: &Key,
    reference: &BoundObjectReference,
) -> Result<(Kind, BoundObject), Refusal> {
    let BoundObjectReference {
        kind,
        api_version,
        name,
        uid,
    } = reference;
    let kind = match (kind.as_str(), api_version.as_str()) {
        ("Pod", "" | "v1") => Kind::Pod,
        ("Secret", "" | "v1") => Kind::Secret,
        _ => {
            return Err(Refusal::BadRequest(format!(
                "spec.boundObjectRef: a token cannot end with a {kind:?} of {api_version:?}, only with a Pod or a Secret of v1"
            )));
        }
    };
    let key = Key::new(kind, &account.namespace, name);
    let stored = snapshot.get(&key).ok_or_else(|| Refusal::NotFound(key.clone()))?;
    let runs_under = Pod::from_object(stored).map(|stored| pod::service_account_name(pod::spec(stored)));
    if let Some(runs_under) = runs_under.filter(|runs_under| *runs_under != &*account.name) {
        let message = format!(
            "spec.boundObjectRef: {key} runs under the ServiceAccount {runs_under:?}, not under {:?}",
            account.name
        );
        return Err(Refusal::BadRequest(message));
    }
    let metadata = stored.metadata();
    if !uid.is_empty() && *uid != metadata.uid {
        let message = format!(
            "the request names the uid {uid}, and the object's is {}",
            metadata.uid
        );
        return Err(Refusal::Conflict(key, message));
    }
    let bound = BoundObject {
        name: name.clone(),
        uid: metadata.uid.clone(),
    };
    Ok((kind, bound))
}
