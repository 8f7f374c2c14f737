//! TLS of a server: what it proves to others, and what they prove to it.

use std::io;
use std::sync::Arc;

use bosun_host::{Connection, Encryption, KeyDigest, Network, Peer, PeerIdentity, Workers};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, RootCertStore, SignatureScheme};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::authority::server_number;
use crate::certified_key::{CertifiedKey, digest_of_key, sha256};
use crate::handshakes::Handshakes;
use crate::tls_network::{Fallback, TlsNetwork};
use crate::tls_settings::{HANDSHAKE_TIMEOUT, URGENT_HTTP2, check_time, provider, roots, server_config};
use crate::{IdentityError, Keyring};

/// The first byte of each TLS connection. No request in plain text begins with it. Source: RFC 8446, ContentType.
const TLS_HANDSHAKE: u8 = 22;

/// The TLS of one server. Cheap to clone.
#[derive(Clone)]
pub struct ServerTls {
    acceptor: TlsAcceptor,
    key: CertifiedKey,
    roots: Arc<RootCertStore>,
    handshakes: Handshakes,
}

impl ServerTls {
    /// Signs a certificate for the server with this number (0 before it has one), which clients reach by `names`.
    pub fn new(
        keyring: &Keyring,
        number: u64,
        names: &[String],
        workers: &dyn Workers,
    ) -> Result<Self, IdentityError> {
        let authority = keyring.authority.certificate();
        let key = keyring.authority.certify_server(number, names)?;
        let config = server_config(&key, authority, Arc::new(AnyKey::new()))?;
        Ok(Self {
            acceptor: TlsAcceptor::from(Arc::new(config)),
            key,
            roots: roots(authority)?,
            handshakes: Handshakes::start(workers).map_err(IdentityError::Thread)?,
        })
    }

    /// Takes a connection that a client has opened, in TLS or in plain text. The returned one says who the client has
    /// proved to be; without a certificate, this is what the network knew.
    ///
    /// # Errors
    /// When the client does not finish the handshake in time, or cannot prove that it has the key of its certificate.
    pub async fn accept(&self, connection: Connection) -> io::Result<Connection> {
        let tls = self.clone();
        let handshake = self
            .handshakes
            .run(async move { tls.accept_any(connection).await });
        timeout(HANDSHAKE_TIMEOUT, handshake)
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    async fn accept_any(&self, mut connection: Connection) -> io::Result<Connection> {
        if connection.peek().await? != TLS_HANDSHAKE {
            return Ok(connection);
        }
        let peer = connection.peer().clone();
        let stream = self.acceptor.accept(connection).await?;
        let session = stream.get_ref().1;
        let wants_urgent = session.alpn_protocol() == Some(URGENT_HTTP2);
        let certificates = session.peer_certificates();
        let identity = match certificates.and_then(<[_]>::first) {
            Some(certificate) => self.identify(certificate).map_err(io::Error::other)?,
            None => peer.identity,
        };
        // Others could hold up the cluster.
        let is_urgent = wants_urgent && matches!(identity, PeerIdentity::Server { .. });
        let peer = Peer {
            address: peer.address,
            identity,
            encryption: Encryption::Tls,
        };
        let connection = Connection::new(stream, peer);
        Ok(if is_urgent {
            connection.urgent()
        } else {
            connection
        })
    }

    /// Whose certificate it is. The handshake has proved that the other end has its key.
    fn identify(&self, certificate: &CertificateDer<'_>) -> Result<PeerIdentity, IdentityError> {
        let key = digest_of_key(certificate)?;
        let algorithms = provider().signature_verification_algorithms;
        let signed = verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(certificate)?,
            &self.roots,
            &[],
            check_time(),
            algorithms.all,
        );
        let number = signed.ok().and_then(|()| server_number(certificate));
        Ok(match number {
            Some(number) => PeerIdentity::Server { number, key },
            None => PeerIdentity::Key(key),
        })
    }

    /// The SHA-256 digest of the certificate, as browsers show it: 64 hexadecimal digits.
    pub fn certificate_digest(&self) -> String {
        KeyDigest(sha256(self.key.certificate())).to_string()
    }

    /// The network by which this server reaches the others.
    pub fn network(
        &self,
        network: Arc<dyn Network>,
        fallback: Fallback,
    ) -> Result<Arc<TlsNetwork>, IdentityError> {
        TlsNetwork::between_servers(network, &self.key, Arc::clone(&self.roots), fallback)
    }
}

/// Accepts every certificate whose key the client has, and clients without one. Whether anybody knows the key is decided
/// for each request.
#[derive(Debug)]
struct AnyKey(WebPkiSupportedAlgorithms);

impl AnyKey {
    fn new() -> Self {
        Self(provider().signature_verification_algorithms)
    }
}

impl ClientCertVerifier for AnyKey {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    /// None are named: clients would leave out a certificate that they have signed themselves.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        ParsedCertificate::try_from(end_entity)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
