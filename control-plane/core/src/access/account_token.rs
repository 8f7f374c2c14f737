//! Tokens of ServiceAccounts: what they say, who gets one, and whether one is valid. Servers sign them, and no token is stored.
//!
//! The claims are those of Kubernetes' bound tokens. A token names the ServiceAccount and mostly a pod, by their uids. So all
//! tokens of a ServiceAccount or pod end with it, and an object that later has its name does not inherit them.

use bosun_proto::authentication_v1::{BoundObjectReference, TokenRequestSpec};
use bosun_proto::core_v1::{Pod, ServiceAccount};
use bosun_proto::{Key, Kind, Resource, Time};
use serde::{Deserialize, Serialize};

use super::rbac::Subject;
use crate::field_error::FieldError;
use crate::kinds::pod;
use crate::refusal::Refusal;
use crate::stamp::Stamp;
use crate::state::Snapshot;

/// The API of this cluster, as a token names it: it issues all tokens, and most are for it.
pub const TOKEN_AUDIENCE: &str = "https://bosun.internal";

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
    /// [`TOKEN_AUDIENCE`].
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
    /// The namespace of both.
    pub namespace: String,
    /// The ServiceAccount.
    #[serde(rename = "serviceaccount")]
    pub account: BoundObject,
    /// The pod whose programs use the token; `None` if others do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod: Option<BoundObject>,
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
}

impl TokenClaims {
    /// Whose token it is, if it is valid `now` for a program that has these names as audiences.
    pub fn check(
        &self,
        snapshot: &Snapshot,
        audiences: &[impl AsRef<str>],
        now: Time,
    ) -> Result<Subject, TokenError> {
        if now.seconds >= self.expires_at.saturating_add(CLOCK_DIFFERENCE_MAX) {
            return Err(TokenError::Expired(Time::from_seconds(self.expires_at)));
        }
        if now.seconds.saturating_add(CLOCK_DIFFERENCE_MAX) < self.not_before {
            return Err(TokenError::NotYetValid(Time::from_seconds(self.not_before)));
        }
        let is_asked = |own: &String| audiences.iter().any(|name| name.as_ref() == own);
        if !self.audiences.iter().any(is_asked) {
            return Err(TokenError::OtherAudience(self.audiences.join(", ")));
        }
        self.bound_to.subject(snapshot)
    }
}

impl BoundObjects {
    /// The program with the token, as long as both objects exist.
    ///
    /// The deletion of a ServiceAccount counts from its beginning, even if finalizers delay it. A pod that is being deleted
    /// still needs its token to end in good order.
    pub fn subject(&self, snapshot: &Snapshot) -> Result<Subject, TokenError> {
        let account = snapshot.find::<ServiceAccount>(&self.namespace, &self.account.name);
        let metadata = account.map(|account| account.metadata());
        if !metadata.is_some_and(|known| known.uid == self.account.uid && known.deletion_timestamp.is_none())
        {
            return Err(TokenError::AccountGone);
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
    let pod = request
        .bound_object_ref
        .map(|reference| bound_pod(snapshot, account, &reference))
        .transpose()?;
    let mut audiences = request.audiences;
    if audiences.is_empty() {
        audiences.push(TOKEN_AUDIENCE.to_owned());
    }
    let claims = TokenClaims {
        audiences,
        expires_at: stamp.now.seconds + seconds,
        issued_at: stamp.now.seconds,
        issuer: TOKEN_AUDIENCE.to_owned(),
        id: stamp.uid(),
        bound_to: BoundObjects {
            namespace: account.namespace.to_string(),
            account: BoundObject {
                name: account.name.to_string(),
                uid: stored.metadata().uid.clone(),
            },
            pod,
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

/// The pod with which a token shall end. It must run under the ServiceAccount.
fn bound_pod(
    snapshot: &Snapshot,
    account: &Key,
    reference: &BoundObjectReference,
) -> Result<BoundObject, Refusal> {
    let BoundObjectReference {
        kind,
        api_version,
        name,
        uid,
    } = reference;
    if kind != "Pod" || !matches!(api_version.as_str(), "" | "v1") {
        let message = format!(
            "spec.boundObjectRef: a token cannot end with a {kind:?} of {api_version:?}, only with a Pod of v1"
        );
        return Err(Refusal::BadRequest(message));
    }
    let key = Key::new(Kind::Pod, &account.namespace, name);
    let stored = snapshot.find_key::<Pod>(&key);
    let stored = stored.ok_or_else(|| Refusal::NotFound(key.clone()))?;
    let runs_under = pod::service_account_name(pod::spec(stored));
    if runs_under != &*account.name {
        let message = format!(
            "spec.boundObjectRef: {key} runs under the ServiceAccount {runs_under:?}, not under {:?}",
            account.name
        );
        return Err(Refusal::BadRequest(message));
    }
    let metadata = stored.metadata();
    if !uid.is_empty() && *uid != metadata.uid {
        let message = format!(
            "the request names the uid {uid}, and the pod's is {}",
            metadata.uid
        );
        return Err(Refusal::Conflict(key, message));
    }
    Ok(BoundObject {
        name: name.clone(),
        uid: metadata.uid.clone(),
    })
}
