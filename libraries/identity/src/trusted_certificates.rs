//! TLS to services outside the cluster, such as webhooks and registries: which of their certificates are accepted.

use std::io;
use std::sync::Arc;

use bosun_host::Connection;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme,
};
use tokio_rustls::TlsConnector;

/// The settings of a TLS client that trusts only these certificates. Unlike in the cluster, certificates expire.
pub fn client_trusting(certificates: Vec<CertificateDer<'static>>) -> ClientConfig {
    let provider = Arc::new(default_provider());
    let verifier = TrustedCertificates::new(certificates, &provider);
    ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("ring has the default versions of TLS")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth()
}

/// The readable certificates of a PEM text.
pub fn certificates_in(pem: &[u8]) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem)
        .map_while(Result::ok)
        .collect()
}

/// Speaks TLS on `connection` with the server `name`, and trusts only the certificates in `pem`. The caller sets the timeout.
pub async fn connect_trusting(connection: Connection, name: &str, pem: &[u8]) -> io::Result<Connection> {
    let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
    let peer = connection.peer().clone();
    let connector = TlsConnector::from(Arc::new(client_trusting(certificates_in(pem))));
    Ok(Connection::new(connector.connect(name, connection).await?, peer))
}

/// The cryptography for services outside the cluster.
#[expect(
    deprecated,
    reason = "the other provider needs more than a C compiler to be built"
)]
pub fn default_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Accepts a certificate for the right name if a trusted certificate has signed it, or if it is a trusted certificate itself.
///
/// The verifier of rustls refuses the second case if the certificate is marked as a CA, which `openssl req -x509` does by default, or
/// if its issuer is unknown. That verifier also cannot be made without any trusted certificate.
#[derive(Debug)]
struct TrustedCertificates {
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl TrustedCertificates {
    /// Trusts these certificates.
    fn new(certificates: Vec<CertificateDer<'static>>, provider: &CryptoProvider) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        Self {
            certificates,
            roots,
            algorithms: provider.signature_verification_algorithms,
        }
    }
}

impl ServerCertVerifier for TrustedCertificates {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(end_entity)?;
        let signed = verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        );
        let is_trusted = || self.certificates.iter().any(|trusted| **trusted == **end_entity);
        // webpki reports these errors only for a certificate that is valid now. A test below makes sure of that.
        match signed {
            Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) if is_trusted() => {}
            Err(error) if is_marked_as_ca(&error) => {
                if !is_trusted() {
                    return Err(CertificateError::UnknownIssuer.into());
                }
            }
            signed => signed?,
        }
        verify_server_name(&parsed, server_name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn is_marked_as_ca(error: &Error) -> bool {
    let Error::InvalidCertificate(CertificateError::Other(OtherError(cause))) = error else {
        return false;
    };
    matches!(
        cause.downcast_ref::<webpki::Error>(),
        Some(webpki::Error::CaUsedAsEndEntity)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
    use std::time::Duration;

    const IN_2026: u64 = 1_780_000_000;
    const IN_2033: u64 = 2_000_000_000;

    fn parameters() -> CertificateParams {
        let mut parameters = CertificateParams::new(["hooks.example".to_owned()]).unwrap();
        parameters.not_after = date_time_ymd(2030, 1, 1);
        parameters
    }

    /// A certificate like that of `openssl req -x509`, and an ordinary one that it has signed.
    fn self_signed_and_signed() -> (CertificateDer<'static>, CertificateDer<'static>) {
        let (mut authority, key) = (parameters(), KeyPair::generate().unwrap());
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        authority.distinguished_name.push(DnType::CommonName, "authority");
        let self_signed = authority.self_signed(&key).unwrap();
        let signed = parameters().signed_by(&KeyPair::generate().unwrap(), &Issuer::new(authority, key));
        (self_signed.der().clone(), signed.unwrap().der().clone())
    }

    #[test]
    fn a_certificate_has_to_be_trusted_valid_and_for_the_name() {
        let ((self_signed, signed), (other, _)) = (self_signed_and_signed(), self_signed_and_signed());
        for shown in [&self_signed, &signed] {
            for (trusted, name, seconds, expected) in [
                (Some(&self_signed), "hooks.example", IN_2026, true),
                (Some(&self_signed), "other.example", IN_2026, false),
                (Some(&self_signed), "hooks.example", IN_2033, false),
                (Some(shown), "hooks.example", IN_2026, true),
                (Some(shown), "other.example", IN_2026, false),
                (Some(shown), "hooks.example", IN_2033, false),
                (Some(&other), "hooks.example", IN_2026, false),
                (None, "hooks.example", IN_2026, false),
            ] {
                let verifier =
                    TrustedCertificates::new(trusted.into_iter().cloned().collect(), &default_provider());
                let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
                let verdict =
                    verifier.verify_server_cert(shown, &[], &ServerName::try_from(name).unwrap(), &[], now);
                assert_eq!(verdict.is_ok(), expected, "{name} {seconds}: {verdict:?}");
            }
        }
    }
}
