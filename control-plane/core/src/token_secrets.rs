//! Fills Secrets of the type `kubernetes.io/service-account-token`, and deletes them after their ServiceAccount. This is no
//! controller, because it needs the keyring.
//!
//! Unlike Kubernetes, it never overwrites or deletes a user's data, because users may have filled such Secrets themselves.

use bosun_proto::core_v1::{Secret, ServiceAccount};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Object, Resource as _, Time};

use crate::access::SecretClaims;
use crate::access::rbac::Subject;
use crate::admission::{Propagation, deletion};
use crate::kinds::secret::{ACCOUNT_ANNOTATION, ACCOUNT_TOKEN, TOKEN_KEY};
use crate::state::{Snapshot, Write};

/// A Secret that was last written in an earlier entry format was not meant to be filled.
const FILLING_FORMAT: u32 = 8;
const UID_ANNOTATION: &str = "kubernetes.io/service-account.uid";
/// Differs from the issuer of other tokens, so programs that verify by discovery refuse a token that never expires. Source: Kubernetes.
const ISSUER: &str = "kubernetes/serviceaccount";

/// What token Secrets need of the keyring.
pub trait SecretSigner {
    /// The certificate of the cluster's authority, in PEM.
    fn certificate(&self) -> &str;
    /// A token with these claims. It differs from all earlier ones, so that a replaced token ends.
    fn sign(&self, claims: &SecretClaims) -> String;
    /// The claims of a token that `sign` has returned.
    fn verify(&self, token: &str) -> Option<SecretClaims>;
}

/// Why a token Secret gets no token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum NoToken {
    /// Nothing can sign the token.
    #[error("the servers have no keyring; start them with --keys FILE, which `bosun keys new FILE` makes")]
    NoKeyring,
    /// An upgrade alone must not give the readers of a Secret the rights of an account.
    #[error(
        "it was stored before all servers were upgraded; after the upgrade, change it (add a label) or recreate it"
    )]
    StoredEarlier,
    /// The data cannot change.
    #[error("it is immutable; recreate it without that field")]
    Immutable,
    /// The Secret waits for its ServiceAccount.
    #[error("the ServiceAccount in its annotation {ACCOUNT_ANNOTATION} does not exist; create the account")]
    NoAccount,
    /// The Secret was made for an earlier ServiceAccount of the same name.
    #[error("its annotation {UID_ANNOTATION} is not the uid of its ServiceAccount; remove the annotation")]
    OtherAccount,
}

/// The write that a Secret needs, if any. A server without a keyring has no `signer`.
pub fn next_write(
    snapshot: &Snapshot,
    stored: &Object,
    signer: Option<&impl SecretSigner>,
    now: Time,
) -> Result<Option<Write>, NoToken> {
    let metadata = stored.metadata();
    let secret = Secret::from_object(stored)
        .filter(|secret| secret.r#type == ACCOUNT_TOKEN && metadata.deletion_timestamp.is_none());
    let Some(secret) = secret else {
        return Ok(None);
    };
    if let Some(token) = secret.data.get(TOKEN_KEY).filter(|token| !token.is_empty()) {
        if signer.is_some_and(|signer| is_obsolete(snapshot, secret, token, signer)) {
            return Ok(deletion::begin(stored, Propagation::Background, None, now));
        }
        return Ok(None);
    }
    let signer = signer.ok_or(NoToken::NoKeyring)?;
    if !snapshot.was_written_since(FILLING_FORMAT, stored) {
        return Err(NoToken::StoredEarlier);
    }
    if secret.immutable == Some(true) {
        return Err(NoToken::Immutable);
    }
    let account = account_of(snapshot, metadata)?;
    Ok(Some(Write::replace(stored, filled(secret, account, signer))))
}

/// The ServiceAccount that the annotations of a Secret name.
fn account_of<'a>(snapshot: &'a Snapshot, secret: &ObjectMeta) -> Result<&'a ObjectMeta, NoToken> {
    let annotation = |name: &str| secret.annotations.get(name).map_or("", String::as_str);
    let account = snapshot.find::<ServiceAccount>(&secret.namespace, annotation(ACCOUNT_ANNOTATION));
    let account = account.ok_or(NoToken::NoAccount)?.metadata();
    let uid = annotation(UID_ANNOTATION);
    if !uid.is_empty() && uid != account.uid {
        return Err(NoToken::OtherAccount);
    }
    Ok(account)
}

/// Whether the Secret's account is gone, and the Secret holds only what [`filled`] has put there.
fn is_obsolete(snapshot: &Snapshot, secret: &Secret, token: &[u8], signer: &impl SecretSigner) -> bool {
    let metadata = secret.metadata();
    if account_of(snapshot, metadata).is_ok() {
        return false;
    }
    let own = other_entries(metadata, signer);
    let has_user_data = secret
        .data
        .iter()
        .any(|(key, value)| key != TOKEN_KEY && !own.contains(&(key.as_str(), &value[..])));
    let is_for_secret =
        |claims: SecretClaims| claims.namespace == metadata.namespace && claims.secret_name == metadata.name;
    !has_user_data
        && signer
            .verify(&String::from_utf8_lossy(token))
            .is_some_and(is_for_secret)
}

fn filled(secret: &Secret, account: &ObjectMeta, signer: &impl SecretSigner) -> Secret {
    let token = signer.sign(&SecretClaims {
        issuer: ISSUER.to_owned(),
        namespace: account.namespace.clone(),
        secret_name: secret.metadata().name.clone(),
        account_name: account.name.clone(),
        account_uid: account.uid.clone(),
        subject: Subject::of_service_account(&account.namespace, &account.name).name,
    });
    let mut filled = secret.clone();
    filled.data.insert(TOKEN_KEY.to_owned(), token.into());
    for (key, value) in other_entries(secret.metadata(), signer) {
        let entry = filled.data.entry(key.to_owned()).or_default();
        if entry.is_empty() {
            *entry = value.to_vec().into();
        }
    }
    let annotations = &mut filled.metadata_mut().annotations;
    annotations.insert(UID_ANNOTATION.to_owned(), account.uid.clone());
    filled
}

/// What a token Secret gets beside its token.
fn other_entries<'a>(secret: &'a ObjectMeta, signer: &'a impl SecretSigner) -> [(&'a str, &'a [u8]); 2] {
    [
        ("ca.crt", signer.certificate().as_bytes()),
        ("namespace", secret.namespace.as_bytes()),
    ]
}
