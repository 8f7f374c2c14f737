//! A network on which connections to servers are encrypted.

use std::io;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bosun_host::{Connection, Encryption, Network, Peer};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::authority::COMMON_SERVER_NAME;
use crate::certified_key::{CertifiedKey, certificate_to_pem};
use crate::tls_settings::{HANDSHAKE_TIMEOUT, HTTP2, URGENT_HTTP2, client_config, provider, roots};
use crate::{AuthorityDigest, ClientKey, IdentityError, tls_error};

/// How a client connects to servers.
#[derive(Clone, Debug)]
pub struct TlsClient {
    /// Which servers it believes.
    pub trust: ServerTrust,
    /// The key by which they know it.
    pub key: Option<ClientKey>,
}

/// Which servers a client believes.
#[derive(Clone, Debug)]
pub enum ServerTrust {
    /// Those with a certificate of this authority, whose own certificate is given in PEM.
    Authority(String),
    /// Those with a certificate of the authority with this digest, from an invitation. The servers send its certificate.
    Invitation(AuthorityDigest),
}

/// What a server does if another one does not speak TLS with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fallback {
    /// It connects in plain text, which the user has allowed for the whole network.
    PlainText,
    /// It connects in plain text only on this machine, to a program of its own user or of root. Any other one may pass for a server that is
    /// stopped.
    PlainTextOnLoopback,
}

/// Another network, on which [`Network::connect`] speaks TLS with a server of the cluster. Everything else passes through, also
/// connections that the other network has encrypted itself.
pub struct TlsNetwork {
    network: Arc<dyn Network>,
    connector: TlsConnector,
    /// `None` for clients, which never connect in plain text.
    fallback: Option<Fallback>,
    /// What is known of the authority.
    authority: Arc<OnceLock<String>>,
}

impl TlsNetwork {
    /// The network as a client sees it.
    pub fn new(network: Arc<dyn Network>, client: &TlsClient) -> Result<Arc<Self>, IdentityError> {
        let authority = Arc::new(OnceLock::new());
        let verifier: Arc<dyn ServerCertVerifier> = match &client.trust {
            ServerTrust::Authority(pem) => {
                let certificate = CertificateDer::from_pem_slice(pem.as_bytes())
                    .map_err(|error| IdentityError::Malformed(error.to_string()))?;
                authority.get_or_init(|| certificate_to_pem(&certificate));
                verifier(roots(&certificate)?)?
            }
            ServerTrust::Invitation(digest) => Arc::new(InvitedVerifier {
                expected: *digest,
                authority: Arc::clone(&authority),
            }),
        };
        let key = client.key.as_ref().map(ClientKey::certified_key);
        Ok(Arc::new(Self {
            network,
            connector: connector(key, verifier)?,
            fallback: None,
            authority,
        }))
    }

    /// The network as a server with this key sees it.
    pub(crate) fn between_servers(
        network: Arc<dyn Network>,
        key: &CertifiedKey,
        roots: Arc<RootCertStore>,
        fallback: Fallback,
    ) -> Result<Arc<Self>, IdentityError> {
        Ok(Arc::new(Self {
            network,
            connector: connector(Some(key), verifier(roots)?)?,
            fallback: Some(fallback),
            authority: Arc::default(),
        }))
    }

    /// The certificate of the authority, in PEM. A client that only had its digest knows it after the first connection.
    pub fn authority_pem(&self) -> Option<String> {
        self.authority.get().cloned()
    }

    /// Connects, and offers these protocols in the handshake.
    async fn connect_with(&self, address: &str, protocols: &[&[u8]]) -> io::Result<Connection> {
        let connection = self.network.connect(address).await?;
        if connection.peer().encryption == Encryption::Tls {
            return Ok(connection);
        }
        let peer = connection.peer().clone();
        match self.secure(address, connection, protocols).await {
            Err(error) => self.fall_back(address, &peer, error).await,
            secured => secured,
        }
    }

    async fn secure(
        &self,
        address: &str,
        connection: Connection,
        protocols: &[&[u8]],
    ) -> io::Result<Connection> {
        let peer = Peer {
            encryption: Encryption::Tls,
            ..connection.peer().clone()
        };
        let name = ServerName::try_from(COMMON_SERVER_NAME).expect("it is a host name");
        let protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
        let connector = self.connector.with_alpn(protocols);
        let handshake = timeout(HANDSHAKE_TIMEOUT, connector.connect(name, connection));
        let secured = handshake
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        secured
            .map(|stream| Connection::new(stream, peer))
            .map_err(|error| {
                let text = format!("cannot connect to {address} by TLS: {}", self.explain(&error));
                let kind = if is_of_other_authority(&error) {
                    io::ErrorKind::PermissionDenied
                } else {
                    error.kind()
                };
                io::Error::new(kind, text)
            })
    }

    /// Connects in plain text after TLS has failed with `error`, or returns that error.
    async fn fall_back(&self, address: &str, peer: &Peer, error: io::Error) -> io::Result<Connection> {
        // A server with another keyring could join in plain text. Then it could not decrypt the log, and its vote would be missing.
        if matches!(
            error.kind(),
            io::ErrorKind::TimedOut | io::ErrorKind::PermissionDenied
        ) {
            return Err(error);
        }
        let connection = match self.fallback {
            Some(Fallback::PlainText) => self.network.connect(address).await?,
            // A server answers its owner there in plain text as well.
            Some(Fallback::PlainTextOnLoopback) if peer.address.ip().is_loopback() => {
                let connection = self.network.connect_identified(address).await?;
                if connection.peer().identity.other_user().is_some() {
                    return Err(error);
                }
                connection
            }
            Some(Fallback::PlainTextOnLoopback) | None => return Err(error),
        };
        tracing::debug!(address, %error, "connected in plain text");
        Ok(connection)
    }

    /// Why a handshake failed, in words for users.
    fn explain(&self, error: &io::Error) -> String {
        match tls_error(error) {
            Some(rustls::Error::InvalidMessage(_)) => {
                "the other end does not speak TLS; if it is a server of Bosun, start it with a keyring (--keys)".to_owned()
            }
            Some(_) if is_of_other_authority(error) => self.explain_other_authority().to_owned(),
            Some(other) => other.to_string(),
            None if error.kind() == io::ErrorKind::TimedOut => {
                format!("no answer within {} s", HANDSHAKE_TIMEOUT.as_secs())
            }
            None => error.to_string(),
        }
    }

    /// What it means that the certificate of a server is from another authority, and what to do.
    fn explain_other_authority(&self) -> &'static str {
        if self.fallback.is_some() {
            "it has another keyring: it belongs to another cluster, or one of the two servers was started with the wrong --keys"
        } else if self.authority.get().is_none() {
            "another cluster answers there, or the invitation was changed on its way; copy the whole invitation again, or ask for a new one"
        } else {
            "another cluster answers there; if this one has new keys, ask for a new invitation"
        }
    }
}

fn connector(
    key: Option<&CertifiedKey>,
    verifier: Arc<dyn ServerCertVerifier>,
) -> Result<TlsConnector, IdentityError> {
    let config = client_config(key, verifier)?;
    Ok(TlsConnector::from(Arc::new(config)))
}

fn verifier(roots: Arc<RootCertStore>) -> Result<Arc<WebPkiServerVerifier>, IdentityError> {
    WebPkiServerVerifier::builder_with_provider(roots, provider())
        .build()
        .map_err(|error| IdentityError::Malformed(error.to_string()))
}

/// Whether the server has shown a certificate of another authority.
fn is_of_other_authority(error: &io::Error) -> bool {
    matches!(
        tls_error(error),
        Some(rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature
        ))
    )
}

#[async_trait]
impl Network for TlsNetwork {
    fn underlying(&self) -> Option<&dyn Network> {
        Some(&*self.network)
    }

    async fn connect(&self, address: &str) -> io::Result<Connection> {
        self.connect_with(address, &[]).await
    }

    async fn connect_urgently(&self, address: &str) -> io::Result<Connection> {
        // The second one is for a server that serves no connection before others.
        self.connect_with(address, &[URGENT_HTTP2, HTTP2]).await
    }
}

/// Believes servers of the authority whose certificate has the expected digest. The servers send that certificate; then it
/// is the only trust anchor of a full verification.
#[derive(Debug)]
struct InvitedVerifier {
    expected: AuthorityDigest,
    /// Gets the certificate, in PEM, once a server was verified by it.
    authority: Arc<OnceLock<String>>,
}

impl ServerCertVerifier for InvitedVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let unknown = || rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer);
        let authority = intermediates
            .iter()
            .find(|certificate| AuthorityDigest::of(certificate) == self.expected)
            .ok_or_else(unknown)?;
        let roots = roots(authority).map_err(|_| unknown())?;
        let verified = verifier(roots).map_err(|_| unknown())?.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            now,
        )?;
        self.authority.get_or_init(|| certificate_to_pem(authority));
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = provider().signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, certificate, signature, &algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = provider().signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}
