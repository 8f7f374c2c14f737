//! The name of a public key.

use std::fmt;
use std::str::FromStr;

/// The length in bytes.
const BYTES: usize = 32;
const DIGITS: &[u8; 16] = b"0123456789abcdef";

/// The SHA-256 digest of a public key (its SubjectPublicKeyInfo). Written as 64 lower-case hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyDigest(pub [u8; BYTES]);

impl fmt::Display for KeyDigest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Servers write one for each heartbeat, so this takes no detour over the formatting of numbers.
        let mut text = [0; 2 * BYTES];
        for (digits, byte) in text.chunks_exact_mut(2).zip(self.0) {
            digits[0] = DIGITS[usize::from(byte >> 4)];
            digits[1] = DIGITS[usize::from(byte & 15)];
        }
        formatter.write_str(std::str::from_utf8(&text).map_err(|_| fmt::Error)?)
    }
}

impl fmt::Debug for KeyDigest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "KeyDigest({self})")
    }
}

impl FromStr for KeyDigest {
    type Err = MalformedDigest;

    fn from_str(text: &str) -> Result<Self, MalformedDigest> {
        let is_digit = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if text.len() != 2 * BYTES || !text.as_bytes().iter().all(is_digit) {
            return Err(MalformedDigest);
        }
        let mut bytes = [0_u8; BYTES];
        for (index, byte) in bytes.iter_mut().enumerate() {
            let digits = &text[2 * index..2 * index + 2];
            *byte = u8::from_str_radix(digits, 16).map_err(|_| MalformedDigest)?;
        }
        Ok(Self(bytes))
    }
}

/// A text is not a digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MalformedDigest;

impl fmt::Display for MalformedDigest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("not a digest: it must have 64 lower-case hexadecimal digits")
    }
}

impl std::error::Error for MalformedDigest {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_are_read_as_they_are_written() {
        let mut bytes = [0xa5; BYTES];
        bytes[0] = 0x0f;
        let text = KeyDigest(bytes).to_string();
        assert_eq!(text, format!("0f{}", "a5".repeat(31)));
        assert_eq!(text.parse(), Ok(KeyDigest(bytes)));
        for wrong in [
            "",
            &text[1..],
            &text.to_uppercase(),
            &format!("+f{}", &text[2..]),
            &"\u{e9}".repeat(32),
        ] {
            assert_eq!(wrong.parse::<KeyDigest>(), Err(MalformedDigest), "{wrong}");
        }
    }
}
