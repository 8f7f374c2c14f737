//! The shared key, for tokens whose issuer has no public key: JSON Web Tokens (RFC 7519) with one algorithm, HMAC with SHA-256.
//!
//! This uses no library for such tokens. Libraries know many algorithms, and attacks let the token choose one. Here the header
//! of a token must be equal, byte for byte, to the one that this file writes, so a token has nothing to choose. The usual
//! library, jsonwebtoken, would since its version 10 also bring other cryptography than ring into the program.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::hmac;
use ring::rand::{SecureRandom as _, SystemRandom};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::IdentityError;

const KEY_BYTES: usize = 32;
/// The first part of every token: `{"alg":"HS256","typ":"JWT"}` in base64.
const HEADER: &str = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9";

/// Signs tokens, and recognises those that it has signed. Its Debug form does not show the secret.
#[derive(Clone)]
pub struct TokenKey([u8; KEY_BYTES]);

impl TokenKey {
    /// Makes a key.
    pub fn generate() -> Result<Self, IdentityError> {
        let mut secret = [0; KEY_BYTES];
        let filled = SystemRandom::new().fill(&mut secret);
        filled.map_err(|_| IdentityError::NoRandomness)?;
        Ok(Self(secret))
    }

    /// Reads what [`TokenKey::to_text`] has written. `None` if that is no key.
    pub(crate) fn from_text(text: &str) -> Option<Self> {
        let secret = STANDARD.decode(text).ok()?;
        Some(Self(secret.try_into().ok()?))
    }

    pub(crate) fn to_text(&self) -> String {
        STANDARD.encode(self.0)
    }

    /// A token that says this.
    pub fn sign(&self, claims: &impl Serialize) -> String {
        let claims = serde_json::to_vec(claims).expect("claims have string keys and no failing parts");
        let mut token = format!("{HEADER}.{}", URL_SAFE_NO_PAD.encode(claims));
        let signature = hmac::sign(&self.signing_key(), token.as_bytes());
        token.push('.');
        URL_SAFE_NO_PAD.encode_string(signature, &mut token);
        token
    }

    /// What a token says that this key has signed; `None` for any other text. Whether the token still counts is for the caller
    /// to decide.
    pub fn verify<T: DeserializeOwned>(&self, token: &str) -> Option<T> {
        let (signed, signature) = token.rsplit_once('.')?;
        let claims = signed.strip_prefix(HEADER)?.strip_prefix('.')?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        hmac::verify(&self.signing_key(), signed.as_bytes(), &signature).ok()?;
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()
    }

    fn signing_key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.0)
    }
}

impl fmt::Debug for TokenKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("TokenKey")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// What Python's hmac module makes of the same key and claims.
    const TOKEN: &str = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJzdWIiOiJyb2JvdCJ9.wSBuHSBMC-KwIAdxn2j32XQrJNorHanF7Dv5TlqgX68";

    #[test]
    fn a_token_is_that_of_other_programs_and_no_other_text_passes() {
        let key = TokenKey([7; KEY_BYTES]);
        let claims = json!({"sub": "robot"});
        assert_eq!(key.sign(&claims), TOKEN);
        assert_eq!(key.verify::<Value>(TOKEN), Some(claims));
        assert_eq!(TokenKey([8; KEY_BYTES]).verify::<Value>(TOKEN), None);

        // Each with a correct signature, by which only the header differs.
        let (rest, _) = TOKEN.rsplit_once('.').unwrap();
        let claims_part = rest.strip_prefix(HEADER).unwrap();
        for header in [
            r#"{"typ":"JWT","alg":"HS256"}"#,
            r#"{"alg":"HS512","typ":"JWT"}"#,
            r#"{"alg":"none","typ":"JWT"}"#,
        ] {
            let signed = URL_SAFE_NO_PAD.encode(header) + claims_part;
            let signature = URL_SAFE_NO_PAD.encode(hmac::sign(&key.signing_key(), signed.as_bytes()));
            for token in [format!("{signed}.{signature}"), format!("{signed}.")] {
                assert_eq!(key.verify::<Value>(&token), None, "{header}");
            }
        }
        for end in 0..TOKEN.len() {
            assert_eq!(key.verify::<Value>(&TOKEN[..end]), None, "cut to {end}");
        }
    }
}
