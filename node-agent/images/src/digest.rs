//! Digests of content, and the short file names that the store derives from them.

use std::fmt::{self, Write as _};
use std::io::{self, Read};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{Algorithm, Context, SHA256, SHA512};
use serde::{Deserialize, Serialize};

/// `sha256:` or `sha512:` and the right number of hexadecimal digits. So it is safe in URLs and paths.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Digest(String);

impl Digest {
    /// The SHA-256 of these bytes.
    pub(crate) fn of(bytes: &[u8]) -> Self {
        Self::from_hash(ring::digest::digest(&SHA256, bytes))
    }

    /// Fails unless the bytes have this digest.
    pub(crate) fn check(&self, bytes: &[u8]) -> io::Result<()> {
        self.compare(ring::digest::digest(self.algorithm(), bytes))
    }

    fn compare(&self, hash: ring::digest::Digest) -> io::Result<()> {
        let found = Self::from_hash(hash);
        if found == *self {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "wrong digest: expected {self}, but got {found}"
        )))
    }

    fn algorithm(&self) -> &'static Algorithm {
        if self.0.starts_with("sha512:") {
            &SHA512
        } else {
            &SHA256
        }
    }

    fn from_hash(hash: ring::digest::Digest) -> Self {
        let mut text = format!("sha{}:", hash.as_ref().len() * 8);
        for byte in hash.as_ref() {
            write!(text, "{byte:02x}").expect("a String takes any text");
        }
        Self(text)
    }
}

impl TryFrom<String> for Digest {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let (algorithm, digits) = text.split_once(':').unwrap_or_default();
        let is_hex = digits
            .bytes()
            .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        if is_hex && matches!((algorithm, digits.len()), ("sha256", 64) | ("sha512", 128)) {
            Ok(Self(text))
        } else {
            Err("a digest has to be sha256 or sha512, in lower-case hexadecimal digits")
        }
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// A file name of 22 characters for this list of texts: 128 bits of their hash.
pub(crate) fn short_name(parts: &[&str]) -> String {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(&(part.len() as u64).to_le_bytes());
        context.update(part.as_bytes());
    }
    URL_SAFE_NO_PAD.encode(&context.finish().as_ref()[..16])
}

/// A reader that fails at its end unless the content had a certain digest.
pub(crate) struct Verified<R> {
    source: R,
    expected: Digest,
    context: Context,
}

impl<R> Verified<R> {
    pub(crate) fn new(source: R, expected: Digest) -> Self {
        let context = Context::new(expected.algorithm());
        Self {
            source,
            expected,
            context,
        }
    }
}

impl<R: Read> Read for Verified<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        self.context.update(&buffer[..count]);
        if count == 0 && !buffer.is_empty() {
            self.expected.compare(self.context.clone().finish())?;
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_cannot_be_a_path() {
        let parse = |text: String| Digest::try_from(text).is_ok();
        assert!(parse(Digest::of(b"").to_string()));
        assert!(parse(format!("sha512:{}", "0a".repeat(64))));
        assert!(!parse(format!("sha256:{}a", "../".repeat(21))));
        assert!(!parse(format!("md5:{}", "0a".repeat(32))));
        assert!(!parse("sha256:0".to_owned()));
    }

    #[test]
    fn the_parts_of_a_name_do_not_run_together() {
        assert_ne!(short_name(&["ab", "c"]), short_name(&["a", "bc"]));
    }
}
