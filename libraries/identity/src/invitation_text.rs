//! The line of text that lets a person or a machine into a cluster. People pass it on; the cluster stores only a hash of
//! its secret.

use std::fmt::{self, Write as _};
use std::str::FromStr;

use bosun_host::Entropy;

use crate::AuthorityDigest;
use crate::certified_key::sha256;

/// What the text begins with, so that people and scanners for secrets recognise it.
const PREFIX: &str = "bosun-";
/// The length of a secret in bytes: 160 bits, which nobody can guess.
const SECRET_BYTES: usize = 20;

/// An invitation as people pass it on: `bosun-ID.SECRET.AUTHORITY@ADDRESS,ADDRESS`.
#[derive(Clone, Debug)]
pub struct InvitationText {
    /// The name of the Invitation.
    pub id: String,
    /// Proves that the sender was invited.
    pub secret: Secret,
    /// Which servers to believe.
    pub authority: AuthorityDigest,
    /// Where the servers are, `HOST:PORT`. At least one.
    pub addresses: Vec<String>,
}

impl fmt::Display for InvitationText {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let addresses = self.addresses.join(",");
        let (id, secret, authority) = (&self.id, self.secret.reveal(), self.authority);
        write!(formatter, "{PREFIX}{id}.{secret}.{authority}@{addresses}")
    }
}

impl FromStr for InvitationText {
    type Err = InvitationTextError;

    fn from_str(text: &str) -> Result<Self, InvitationTextError> {
        parse(text.trim()).ok_or(InvitationTextError)
    }
}

fn parse(text: &str) -> Option<InvitationText> {
    let (invitation, addresses) = text.strip_prefix(PREFIX)?.split_once('@')?;
    let mut parts = invitation.split('.');
    let (id, secret, authority) = (parts.next()?, parts.next()?, parts.next()?);
    let is_name = |id: &str| {
        let fits = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        !id.is_empty() && id.bytes().all(fits)
    };
    let addresses: Vec<String> = addresses.split(',').map(str::to_owned).collect();
    let is_complete =
        parts.next().is_none() && is_name(id) && addresses.iter().all(|address| address.contains(':'));
    is_complete.then_some(InvitationText {
        id: id.to_owned(),
        secret: secret.parse().ok()?,
        authority: authority.parse().ok()?,
        addresses,
    })
}

/// A text is not an invitation, or only a part of one. The message does not repeat it, because it may contain a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this is not a complete invitation: copy the whole text that `bosun invite` has printed, from bosun- to the last address"
)]
pub struct InvitationTextError;

/// The secret of an invitation. Its Debug form does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret([u8; SECRET_BYTES]);

impl Secret {
    /// Makes a new one.
    pub fn generate(entropy: &dyn Entropy) -> Self {
        let mut bytes = [0; SECRET_BYTES];
        entropy.fill(&mut bytes);
        Self(bytes)
    }

    /// The secret as text, for the invitation and for the server that checks it.
    pub fn reveal(&self) -> String {
        hexadecimal(&self.0)
    }

    /// The SHA-256 hash of the text, by which the cluster recognises the secret: 64 hexadecimal digits.
    pub fn hash(&self) -> String {
        hexadecimal(&sha256(self.reveal().as_bytes()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Secret")
    }
}

impl FromStr for Secret {
    type Err = InvitationTextError;

    fn from_str(text: &str) -> Result<Self, InvitationTextError> {
        let is_digit = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if text.len() != 2 * SECRET_BYTES || !text.as_bytes().iter().all(is_digit) {
            return Err(InvitationTextError);
        }
        let mut bytes = [0; SECRET_BYTES];
        for (index, byte) in bytes.iter_mut().enumerate() {
            let digits = &text[2 * index..2 * index + 2];
            *byte = u8::from_str_radix(digits, 16).map_err(|_| InvitationTextError)?;
        }
        Ok(Self(bytes))
    }
}

fn hexadecimal(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        write!(text, "{byte:02x}").expect("a String takes everything");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invitation_is_read_as_it_was_written() {
        let text = format!(
            "bosun-node-x1.{}.{}@10.0.0.1:7600,[::1]:7600",
            "0f".repeat(SECRET_BYTES),
            "a5".repeat(32)
        );
        let invitation: InvitationText = format!(" {text}\n").parse().unwrap();
        assert_eq!(invitation.to_string(), text);
        assert_eq!(invitation.id, "node-x1");
        assert_eq!(invitation.addresses, ["10.0.0.1:7600", "[::1]:7600"]);
        assert_eq!(invitation.secret.hash().len(), 64);
        assert!(!format!("{invitation:?}").contains("0f0f"));

        let (invitation, _) = text.split_once('@').unwrap();
        for wrong in [
            "",
            "bosun-",
            invitation,
            &format!("{invitation}@"),
            &format!("{invitation}.x@a:1"),
            &text[1..],
            &text.replace("0f0f", "0f"),
            &text.replace("a5a5", "A5a5"),
            &text.replace("node-x1", ""),
        ] {
            assert_eq!(
                wrong.parse::<InvitationText>().err(),
                Some(InvitationTextError),
                "{wrong}"
            );
        }
    }
}
