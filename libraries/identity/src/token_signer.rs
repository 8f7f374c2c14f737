//! Signs the tokens of ServiceAccounts with ES256 (RFC 7518), so that other programs can verify them with a public key.
//!
//! The key is the authority's, because every keyring and backup already has it: a new key would be missing from the copies that
//! operators keep. A token cannot pass for a certificate, nor the other way round. The signed bytes of a token begin with its fixed
//! header, and those of a certificate with the tag of a DER sequence.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _, UnparsedPublicKey,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{Keyring, TokenKey, sha256};

/// How many verified tokens a signer remembers. Beyond that, it forgets them all and verifies each again.
const VERIFIED_MAX: usize = 16_384;
const COORDINATE_BYTES: usize = 32;

/// Signs tokens, and recognises all that were signed with its keyring. Cheap to clone.
#[derive(Clone)]
pub struct TokenSigner {
    key: Arc<EcdsaKeyPair>,
    /// The first part of each token. As with a [`TokenKey`], no other header is accepted.
    header: Arc<str>,
    shared_key: TokenKey,
    /// The digests of tokens with a correct signature. Programs send their token with each request, and ECDSA verifies slowly.
    verified: Arc<Mutex<BTreeSet<[u8; 32]>>>,
}

impl TokenSigner {
    /// The signer of a cluster.
    pub fn of(keyring: &Keyring) -> Self {
        let pkcs8 = keyring.authority.private_key();
        let key = EcdsaKeyPair::from_pkcs8(
            &ECDSA_P256_SHA256_FIXED_SIGNING,
            pkcs8.secret_der(),
            &SystemRandom::new(),
        );
        let key = key.expect("ring has accepted this key when the authority was made or read");
        let header = format!(r#"{{"alg":"ES256","kid":"{}"}}"#, key_id(&key));
        Self {
            key: Arc::new(key),
            header: URL_SAFE_NO_PAD.encode(header).into(),
            shared_key: keyring.token_key.clone(),
            verified: Arc::default(),
        }
    }

    /// A token with these claims. Its signature is random, but always has the same length.
    pub fn sign(&self, claims: &impl Serialize) -> String {
        let claims = serde_json::to_vec(claims).expect("claims have string keys and no failing parts");
        let mut token = format!("{}.{}", self.header, URL_SAFE_NO_PAD.encode(claims));
        let signature = self.key.sign(&SystemRandom::new(), token.as_bytes());
        let signature = signature.expect("the system has given random numbers when the key was read");
        token.push('.');
        URL_SAFE_NO_PAD.encode_string(signature, &mut token);
        token
    }

    /// The key of stored tokens that have no public key.
    pub fn shared_key(&self) -> &TokenKey {
        &self.shared_key
    }

    /// The claims of a token that either key has signed; `None` for any other text. The caller decides whether they are still valid.
    pub fn verify<T: DeserializeOwned>(&self, token: &str) -> Option<T> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        if header != &*self.header {
            return self.shared_key.verify(token);
        }
        let digest = sha256(token.as_bytes());
        let is_verified = self.verified.lock().contains(&digest);
        if !is_verified {
            let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
            let public_key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, self.key.public_key());
            public_key.verify(signed.as_bytes(), &signature).ok()?;
            let mut verified = self.verified.lock();
            if verified.len() >= VERIFIED_MAX {
                verified.clear();
            }
            verified.insert(digest);
        }
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()
    }

    /// The public key as a JSON Web Key (RFC 7517).
    pub fn public_key(&self) -> Value {
        // The first byte says that the point is uncompressed.
        let (x, y) = self.key.public_key().as_ref()[1..].split_at(COORDINATE_BYTES);
        json!({
            "use": "sig",
            "kty": "EC",
            "kid": key_id(&self.key),
            "crv": "P-256",
            "alg": "ES256",
            "x": URL_SAFE_NO_PAD.encode(x),
            "y": URL_SAFE_NO_PAD.encode(y),
        })
    }
}

/// Each token has this id in its header, so a change would make all tokens invalid.
fn key_id(key: &EcdsaKeyPair) -> String {
    URL_SAFE_NO_PAD.encode(sha256(key.public_key().as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_tokens_of_the_same_keyring_pass() {
        let keyring = Keyring::generate().unwrap();
        let signer = TokenSigner::of(&keyring);
        let stranger = TokenSigner::of(&Keyring::generate().unwrap());
        let claims = json!({"sub": "robot"});
        for token in [
            TokenSigner::of(&keyring).sign(&claims),
            keyring.token_key.sign(&claims),
        ] {
            let parts: Vec<_> = token.split('.').collect();
            let changed = [parts[0], &URL_SAFE_NO_PAD.encode(r#"{"sub":"admin"}"#), parts[2]].join(".");
            // In the second round, the signer remembers the first.
            for _ in 0..2 {
                assert_eq!(signer.verify::<Value>(&token), Some(claims.clone()));
                assert_eq!(signer.verify::<Value>(&changed), None);
                assert_eq!(stranger.verify::<Value>(&token), None);
            }
            for end in 0..token.len() {
                assert_eq!(signer.verify::<Value>(&token[..end]), None, "cut to {end}");
            }
        }
    }

    #[test]
    fn the_published_key_verifies_a_token() {
        let signer = TokenSigner::of(&Keyring::generate().unwrap());
        let decode = |text: &str| URL_SAFE_NO_PAD.decode(text).unwrap();
        let published = signer.public_key();
        let field = |name: &str| decode(published[name].as_str().unwrap());
        let point = [vec![4], field("x"), field("y")].concat();
        assert_eq!(field("kid"), sha256(&point));

        let token = signer.sign(&json!({"sub": "robot"}));
        let header = format!(r#"{{"alg":"ES256","kid":{}}}"#, published["kid"]);
        assert_eq!(decode(token.split_once('.').unwrap().0), header.as_bytes());
        let (message, signature) = token.rsplit_once('.').unwrap();
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point);
        key.verify(message.as_bytes(), &decode(signature)).unwrap();
    }
}
