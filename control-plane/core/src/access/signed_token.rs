//! Decides whether a token with a correct signature is valid. The server checks the signature.

use bosun_proto::core_v1::Secret;
use bosun_proto::{Resource as _, Time};
use serde::{Deserialize, Serialize};

use super::account_token::{API_AUDIENCES, BoundObject, BoundObjects, TokenClaims, TokenError};
use crate::kinds::secret::TOKEN_KEY;
use crate::state::Snapshot;

/// The claims of a token that this cluster has signed.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
pub enum SignedToken {
    /// From a TokenRequest, or for a pod.
    Requested(Box<TokenClaims>),
    /// From a token Secret.
    Stored(SecretClaims),
}

/// What the token in a token Secret says. It has no expiry, and is for the API. Source of the names: Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretClaims {
    #[serde(rename = "iss")]
    pub(crate) issuer: String,
    #[serde(rename = "kubernetes.io/serviceaccount/namespace")]
    pub(crate) namespace: String,
    #[serde(rename = "kubernetes.io/serviceaccount/secret.name")]
    pub(crate) secret_name: String,
    #[serde(rename = "kubernetes.io/serviceaccount/service-account.name")]
    pub(crate) account_name: String,
    #[serde(rename = "kubernetes.io/serviceaccount/service-account.uid")]
    pub(crate) account_uid: String,
    #[serde(rename = "sub")]
    pub(crate) subject: String,
}

impl SignedToken {
    /// The objects of the token `text`, if it is valid `now` for a program that has these names as audiences.
    pub fn check(
        &self,
        text: &str,
        snapshot: &Snapshot,
        audiences: &[&str],
        now: Time,
    ) -> Result<BoundObjects, TokenError> {
        let bound_to = match self {
            Self::Requested(claims) => {
                claims.check_time(now)?;
                claims.bound_to.clone()
            }
            Self::Stored(claims) => claims
                .bound_objects(text, snapshot)
                .ok_or(TokenError::SecretGone)?,
        };
        let own = self.audiences();
        if !own.iter().any(|name| audiences.contains(name)) {
            return Err(TokenError::OtherAudience(own.join(", ")));
        }
        bound_to.subject(snapshot)?;
        Ok(bound_to)
    }

    /// For which programs the token is.
    pub fn audiences(&self) -> Vec<&str> {
        match self {
            Self::Requested(claims) => claims.audiences.iter().map(String::as_str).collect(),
            Self::Stored(_) => API_AUDIENCES.to_vec(),
        }
    }

    /// The name by which roles know the token's ServiceAccount.
    pub fn subject(&self) -> &str {
        match self {
            Self::Requested(claims) => &claims.subject,
            Self::Stored(claims) => &claims.subject,
        }
    }
}

impl SecretClaims {
    /// `None` unless the Secret holds exactly the token `text`.
    fn bound_objects(&self, text: &str, snapshot: &Snapshot) -> Option<BoundObjects> {
        let secret = snapshot.find::<Secret>(&self.namespace, &self.secret_name)?;
        // Only signed tokens get here, so nobody can try out prefixes by the time of this comparison.
        (secret.data.get(TOKEN_KEY)? == text.as_bytes()).then(|| BoundObjects {
            namespace: self.namespace.clone(),
            account: BoundObject {
                name: self.account_name.clone(),
                uid: self.account_uid.clone(),
            },
            pod: None,
            secret: Some(BoundObject {
                name: self.secret_name.clone(),
                uid: secret.metadata().uid.clone(),
            }),
        })
    }
}
