//! Converts private keys of the curve P-256 between PKCS #8 (RFC 5208) and SEC1 (RFC 5915).
//!
//! All parts of such a key have a fixed length, so the formats differ only in constant bytes around the secret.

use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;

use crate::IdentityError;
use crate::certified_key::to_pem;

/// The version, the algorithm with its curve, and the start of the inner key.
const PKCS8_START: &[u8] = b"\x30\x81\x87\x02\x01\x00\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\
                             \x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x04\x6d\x30\x6b\x02\x01\x01\x04\x20";
/// The version, and the length of the secret.
const SEC1_START: &[u8] = b"\x30\x77\x02\x01\x01\x04\x20";
/// SEC1 names the curve between the secret and the public key.
const SEC1_CURVE: &[u8] = b"\xa0\x0a\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
const SECRET_BYTES: usize = 32;

/// The PKCS #8 key in `pem` as an `EC PRIVATE KEY`. `None` if `pem` has no key of the kind that Bosun makes.
pub fn to_sec1_pem(pem: &[u8]) -> Option<String> {
    let key = PrivateKeyDer::from_pem_slice(pem).ok()?;
    let (secret, public) = key
        .secret_der()
        .strip_prefix(PKCS8_START)?
        .split_at_checked(SECRET_BYTES)?;
    Some(to_pem(
        "EC PRIVATE KEY",
        &[SEC1_START, secret, SEC1_CURVE, public].concat(),
    ))
}

/// Reads a key in either format, and returns it in PKCS #8. Other keys are returned as they are, for the caller to refuse.
pub(crate) fn read_as_pkcs8(pem: &[u8]) -> Result<Vec<u8>, IdentityError> {
    let key =
        PrivateKeyDer::from_pem_slice(pem).map_err(|error| IdentityError::Malformed(error.to_string()))?;
    Ok(from_sec1(key.secret_der()).unwrap_or_else(|| key.secret_der().to_vec()))
}

fn from_sec1(der: &[u8]) -> Option<Vec<u8>> {
    let (secret, rest) = der.strip_prefix(SEC1_START)?.split_at_checked(SECRET_BYTES)?;
    Some([PKCS8_START, secret, rest.strip_prefix(SEC1_CURVE)?].concat())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClientKey;

    #[test]
    fn a_key_is_the_same_in_both_formats() {
        let key = ClientKey::generate().unwrap();
        let sec1 = to_sec1_pem(key.private_key_pem().as_bytes()).unwrap();
        assert_eq!(to_sec1_pem(sec1.as_bytes()), None);
        // rustls has its own reader of SEC1.
        let der = PrivateKeyDer::from_pem_slice(sec1.as_bytes()).unwrap();
        assert!(matches!(der, PrivateKeyDer::Sec1(_)));
        rustls::crypto::ring::sign::any_ecdsa_type(&der).unwrap();
        let read = ClientKey::from_pem(&(sec1 + &key.certificate_pem())).unwrap();
        assert_eq!(read.private_key_pem(), key.private_key_pem());
    }
}
