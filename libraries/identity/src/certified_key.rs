//! A private key with the certificate around it, and how both are written as text.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bosun_host::KeyDigest;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, PKCS_ECDSA_P256_SHA256, date_time_ymd};
use ring::digest::{SHA256, digest};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::server::ParsedCertificate;

use crate::IdentityError;
use crate::key_format::read_as_pkcs8;

/// The characters in a line of PEM. Source: RFC 7468.
const LINE_LENGTH: usize = 64;

/// A private key with its certificate.
#[derive(Clone)]
pub(crate) struct CertifiedKey {
    /// In the format PKCS #8.
    private_key: Vec<u8>,
    certificate: CertificateDer<'static>,
}

impl CertifiedKey {
    pub(crate) fn new(key: &KeyPair, certificate: &CertificateDer<'_>) -> Self {
        Self {
            private_key: key.serialize_der(),
            certificate: certificate.clone().into_owned(),
        }
    }

    /// Makes a key with a certificate that it signs itself.
    pub(crate) fn self_signed(params: &CertificateParams) -> Result<Self, IdentityError> {
        let key = new_key()?;
        let certificate = params.self_signed(&key)?;
        Ok(Self::new(&key, certificate.der()))
    }

    /// Reads what [`CertifiedKey::to_pem`] has written. The key may also be in the format SEC1.
    pub(crate) fn from_pem(text: &str) -> Result<Self, IdentityError> {
        let malformed = |error: rustls::pki_types::pem::Error| IdentityError::Malformed(error.to_string());
        let private_key = read_as_pkcs8(text.as_bytes())?;
        let certificate = CertificateDer::from_pem_slice(text.as_bytes()).map_err(malformed)?;
        let read = Self {
            private_key,
            certificate,
        };
        read.key_pair()?;
        digest_of_key(&read.certificate)?;
        Ok(read)
    }

    /// The private key, then the certificate.
    pub(crate) fn to_pem(&self) -> String {
        self.private_key_pem() + &self.certificate_pem()
    }

    pub(crate) fn private_key_pem(&self) -> String {
        to_pem("PRIVATE KEY", &self.private_key)
    }

    pub(crate) fn certificate_pem(&self) -> String {
        certificate_to_pem(&self.certificate)
    }

    pub(crate) fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// The key as rustls takes it.
    pub(crate) fn private_key(&self) -> PrivateKeyDer<'static> {
        PrivatePkcs8KeyDer::from(self.private_key.clone()).into()
    }

    /// The key as the library for certificates takes it.
    pub(crate) fn key_pair(&self) -> Result<KeyPair, IdentityError> {
        let private_key = PrivatePkcs8KeyDer::from(self.private_key.as_slice());
        Ok(KeyPair::from_pkcs8_der_and_sign_algo(
            &private_key,
            &PKCS_ECDSA_P256_SHA256,
        )?)
    }
}

/// A new private key. All clients know this algorithm.
pub(crate) fn new_key() -> Result<KeyPair, IdentityError> {
    Ok(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?)
}

/// What all certificates have in common: `subject`, and that they are valid from 1970 to 9999.
pub(crate) fn certificate_params(subject: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, subject);
    params.distinguished_name = name;
    params.not_before = date_time_ymd(1970, 1, 1);
    params.not_after = date_time_ymd(9999, 12, 31);
    params
}

/// The digest of the public key in a certificate.
pub(crate) fn digest_of_key(certificate: &CertificateDer<'_>) -> Result<KeyDigest, IdentityError> {
    let key = ParsedCertificate::try_from(certificate)?.subject_public_key_info();
    Ok(KeyDigest(sha256(&key)))
}

/// The SHA-256 digest of some bytes.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut result = [0; 32];
    result.copy_from_slice(digest(&SHA256, bytes).as_ref());
    result
}

pub(crate) fn certificate_to_pem(certificate: &CertificateDer<'_>) -> String {
    to_pem("CERTIFICATE", certificate)
}

pub(crate) fn to_pem(label: &str, der: &[u8]) -> String {
    let encoded = STANDARD.encode(der);
    let mut text = format!("-----BEGIN {label}-----\n");
    for line in encoded.as_bytes().chunks(LINE_LENGTH) {
        text.extend(line.iter().copied().map(char::from));
        text.push('\n');
    }
    writeln!(text, "-----END {label}-----").expect("a string takes all text");
    text
}
