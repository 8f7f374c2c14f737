//! TLS with a program whose identity does not matter, for the HTTPS probes and hooks of containers. Their certificates are
//! mostly self-signed, and the kubelet checks none either. Never use this for a server of the cluster.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use bosun_host::Connection;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring::kx_group::SECP384R1;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use tokio_rustls::TlsConnector;

use crate::tls_settings::{FixedTime, provider};

/// Speaks TLS 1.2 or 1.3 on `connection`, and accepts any certificate. `host` is sent as the server name (SNI), unless it
/// is an IP address. The caller sets the timeout.
///
/// # Errors
/// The handshake fails. The kind is [`io::ErrorKind::Unsupported`] if the other end answers in another protocol.
pub async fn connect_unverified(connection: Connection, host: &str) -> io::Result<Connection> {
    let mut provider = Arc::unwrap_or_clone(provider());
    provider.kx_groups.push(SECP384R1);
    let mut schemes = provider.signature_verification_algorithms.supported_schemes();
    // ring cannot verify it, and does not have to.
    schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
    let config = ClientConfig::builder_with_details(Arc::new(provider), Arc::new(FixedTime))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate(schemes)))
        .with_no_client_auth();
    let no_name = ServerName::IpAddress(Ipv4Addr::UNSPECIFIED.into());
    let name = ServerName::try_from(host.to_owned()).unwrap_or(no_name);
    let peer = connection.peer().clone();
    let secured = TlsConnector::from(Arc::new(config))
        .connect(name, connection)
        .await;
    secured
        .map(|stream| Connection::new(stream, peer))
        .map_err(
            |error| match error.get_ref().and_then(|cause| cause.downcast_ref()) {
                Some(rustls::Error::InvalidMessage(_)) => {
                    io::Error::new(io::ErrorKind::Unsupported, "the program does not speak TLS")
                }
                _ => error,
            },
        )
}

/// Accepts every certificate, and every signature of these schemes. Checking a signature would mean parsing the
/// certificate, which fails for some that programs use, such as those of X.509 version 1.
#[derive(Debug)]
struct AnyCertificate(Vec<SignatureScheme>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.clone()
    }
}
