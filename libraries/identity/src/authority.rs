//! The authority of a cluster, which signs the certificates of its servers.

use std::fmt;
use std::str::FromStr;

use bosun_host::{KeyDigest, MalformedDigest};
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyUsagePurpose, SanType,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};

use crate::IdentityError;
use crate::certified_key::{CertifiedKey, certificate_params, new_key, sha256};

/// A name that the certificate of every server has. Our own clients ask for it, so that no server is refused because its
/// address has changed; kubeconfigs name it as `tls-server-name`.
pub const COMMON_SERVER_NAME: &str = "bosun.internal";
/// The names by which pods find the Service of the API. The certificate of every server has them.
pub const API_SERVICE_NAMES: [&str; 4] = [
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
];
/// The subject of the authority's certificate. It is part of each certificate that the authority signs, so it must stay.
const SUBJECT: &str = "bosun authority";

/// The authority: a private key with its certificate.
#[derive(Clone)]
pub struct Authority(CertifiedKey);

impl Authority {
    /// Makes the authority of a new cluster.
    pub fn generate() -> Result<Self, IdentityError> {
        CertifiedKey::self_signed(&params()).map(Self)
    }

    /// Reads what [`Authority::to_pem`] has written.
    pub(crate) fn from_pem(text: &str) -> Result<Self, IdentityError> {
        CertifiedKey::from_pem(text).map(Self)
    }

    /// The private key, then the certificate, in PEM.
    pub(crate) fn to_pem(&self) -> String {
        self.0.to_pem()
    }

    /// The certificate, in PEM: what clients trust.
    pub fn certificate_pem(&self) -> String {
        self.0.certificate_pem()
    }

    /// The digest of the certificate, for invitations.
    pub fn digest(&self) -> AuthorityDigest {
        AuthorityDigest::of(self.0.certificate())
    }

    pub(crate) fn certificate(&self) -> &CertificateDer<'static> {
        self.0.certificate()
    }

    pub(crate) fn private_key(&self) -> PrivateKeyDer<'static> {
        self.0.private_key()
    }

    /// Makes the key and certificate of the server with this number, which clients reach by `names`: host names and IP
    /// addresses. Texts that are neither are left out.
    pub(crate) fn certify_server(
        &self,
        number: u64,
        names: &[String],
    ) -> Result<CertifiedKey, IdentityError> {
        let mut names: Vec<String> = names
            .iter()
            .filter(|name| ServerName::try_from(name.as_str()).is_ok())
            .cloned()
            .collect();
        names.extend([COMMON_SERVER_NAME, "localhost", "127.0.0.1", "::1"].map(str::to_owned));
        names.extend(API_SERVICE_NAMES.map(str::to_owned));
        names.push(numbered_name(number));
        names.sort_unstable();
        names.dedup();
        let mut params = certificate_params(&format!("bosun server {number}"));
        params.subject_alt_names = alternative_names(names)?;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Servers are also clients of each other.
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let key = new_key()?;
        let issuer = Issuer::new(self::params(), self.0.key_pair()?);
        let certificate = params.signed_by(&key, &issuer)?;
        Ok(CertifiedKey::new(&key, certificate.der()))
    }
}

impl fmt::Debug for Authority {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Authority({})", self.digest())
    }
}

/// The same for all authorities, so that they need not be read from the certificate before signing.
fn params() -> CertificateParams {
    let mut params = certificate_params(SUBJECT);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn alternative_names(names: Vec<String>) -> Result<Vec<SanType>, IdentityError> {
    Ok(CertificateParams::new(names)?.subject_alt_names)
}

/// How a certificate says which server it belongs to.
fn numbered_name(number: u64) -> String {
    format!("server-{number}.{COMMON_SERVER_NAME}")
}

/// The number of the server to which a certificate of the authority belongs.
pub(crate) fn server_number(certificate: &CertificateDer<'_>) -> Option<u64> {
    let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
    certificate.valid_dns_names().find_map(|name| {
        let number = name.strip_prefix("server-")?.strip_suffix(COMMON_SERVER_NAME)?;
        number.strip_suffix('.')?.parse().ok()
    })
}

/// The SHA-256 digest of an authority's certificate. Written as 64 lower-case hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AuthorityDigest(pub [u8; 32]);

impl AuthorityDigest {
    pub(crate) fn of(certificate: &CertificateDer<'_>) -> Self {
        Self(sha256(certificate))
    }
}

impl fmt::Display for AuthorityDigest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&KeyDigest(self.0), formatter)
    }
}

impl fmt::Debug for AuthorityDigest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "AuthorityDigest({self})")
    }
}

impl FromStr for AuthorityDigest {
    type Err = MalformedDigest;

    fn from_str(text: &str) -> Result<Self, MalformedDigest> {
        text.parse::<KeyDigest>().map(|digest| Self(digest.0))
    }
}
