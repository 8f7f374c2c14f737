//! What all TLS connections with servers have in common: the versions, the algorithms, and a clock that stands still.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::Resumption;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::ClientCertVerifier;
use rustls::time_provider::TimeProvider;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::IdentityError;
use crate::certified_key::CertifiedKey;

/// The time at which certificates are checked, in seconds since 1970: 1 January 2026. All of ours are valid then, so a
/// machine whose clock is wrong takes part like any other.
const CHECK_TIME: Duration = Duration::from_hours(490_896);
/// How long the other end may take to prove who it is.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// HTTP/2, as all servers know it.
pub(crate) const HTTP2: &[u8] = b"h2";
/// HTTP/2 on a connection that a server shall serve before others.
pub(crate) const URGENT_HTTP2: &[u8] = b"bosun-urgent-h2";
/// The protocols that a server offers, the preferred one first. Go's gRPC and HTTP/2 need the choice in the handshake.
const SERVER_PROTOCOLS: [&[u8]; 3] = [URGENT_HTTP2, HTTP2, b"http/1.1"];

/// The time at which certificates are checked.
pub(crate) fn check_time() -> UnixTime {
    UnixTime::since_unix_epoch(CHECK_TIME)
}

#[derive(Debug)]
pub(crate) struct FixedTime;

impl TimeProvider for FixedTime {
    fn current_time(&self) -> Option<UnixTime> {
        Some(check_time())
    }
}

/// The algorithms. P-384 is left out: a server of this library prefers it to the others in any order, and a handshake would
/// take another round trip and four times as long. All clients of TLS 1.3 have one of the others.
#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange; the other provider would add 90 s to a build and 2 MB to the program"
)]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        kx_groups: vec![ring::kx_group::X25519, ring::kx_group::SECP256R1],
        ..ring::default_provider()
    })
}

/// The certificates that an authority has signed are trusted, and no others.
pub(crate) fn roots(authority: &CertificateDer<'_>) -> Result<Arc<RootCertStore>, IdentityError> {
    let mut roots = RootCertStore::empty();
    roots.add(authority.clone().into_owned())?;
    Ok(Arc::new(roots))
}

/// A server with this key, which also sends `authority`: clients that only know its digest learn it so.
pub(crate) fn server_config(
    key: &CertifiedKey,
    authority: &CertificateDer<'static>,
    clients: Arc<dyn ClientCertVerifier>,
) -> Result<ServerConfig, IdentityError> {
    let chain = vec![key.certificate().clone(), authority.clone()];
    // Some Java clients of Kubernetes offer only TLS 1.2. Our own clients offer only 1.3.
    let mut config = ServerConfig::builder_with_details(provider(), Arc::new(FixedTime))
        .with_protocol_versions(&[&TLS13, &TLS12])?
        .with_client_cert_verifier(clients)
        .with_single_cert(chain, key.private_key())?;
    config.alpn_protocols = SERVER_PROTOCOLS.map(<[u8]>::to_vec).to_vec();
    // Without tickets and stored sessions, no session is resumed: each connection checks the certificate of the client.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// A client that checks servers with `servers`, and has a key or none.
pub(crate) fn client_config(
    key: Option<&CertifiedKey>,
    servers: Arc<dyn ServerCertVerifier>,
) -> Result<ClientConfig, IdentityError> {
    let builder = ClientConfig::builder_with_details(provider(), Arc::new(FixedTime))
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(servers);
    let mut config = match key {
        Some(key) => builder.with_client_auth_cert(vec![key.certificate().clone()], key.private_key())?,
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Ok(config)
}

#[cfg(test)]
mod tests {
    use rustls::client::WebPkiServerVerifier;
    use rustls::server::WebPkiClientVerifier;
    use rustls::{ClientConnection, HandshakeKind, NamedGroup, ServerConnection};

    use super::*;
    use crate::authority::{Authority, COMMON_SERVER_NAME};

    /// A server that has a new authority, and the verifier with which clients trust it.
    fn server() -> (Arc<ServerConfig>, Arc<WebPkiServerVerifier>) {
        let authority = Authority::generate().unwrap();
        let certificate = authority.certificate();
        let key = authority.certify_server(1, &[]).unwrap();
        let server = server_config(&key, certificate, WebPkiClientVerifier::no_client_auth()).unwrap();
        let servers = WebPkiServerVerifier::builder_with_provider(roots(certificate).unwrap(), provider());
        (Arc::new(server), servers.build().unwrap())
    }

    fn connect(client: ClientConfig, server: Arc<ServerConfig>) -> ClientConnection {
        let mut server = ServerConnection::new(server).unwrap();
        let name = COMMON_SERVER_NAME.try_into().unwrap();
        let mut client = ClientConnection::new(Arc::new(client), name).unwrap();
        while client.is_handshaking() || server.is_handshaking() {
            let mut sent = Vec::new();
            client.write_tls(&mut sent).unwrap();
            let mut received = sent.as_slice();
            while !received.is_empty() {
                server.read_tls(&mut received).unwrap();
                server.process_new_packets().unwrap();
            }
            let mut sent = Vec::new();
            while server.wants_write() {
                server.write_tls(&mut sent).unwrap();
            }
            let mut received = sent.as_slice();
            while !received.is_empty() {
                client.read_tls(&mut received).unwrap();
                client.process_new_packets().unwrap();
            }
        }
        client
    }

    /// A thousand agents that connect at once keep the servers busy for seconds otherwise.
    #[test]
    fn a_handshake_takes_one_round_trip_and_the_fastest_algorithm() {
        let (server, verifier) = server();
        let client = connect(client_config(None, verifier).unwrap(), server);
        assert_eq!(client.handshake_kind(), Some(HandshakeKind::Full));
        let group = client.negotiated_key_exchange_group().unwrap();
        assert_eq!(group.name(), NamedGroup::X25519);
    }

    #[test]
    fn a_client_of_tls_1_2_connects_and_resumes_no_session() {
        let (server, verifier) = server();
        let client = ClientConfig::builder_with_details(provider(), Arc::new(FixedTime))
            .with_protocol_versions(&[&TLS12])
            .unwrap()
            .with_webpki_verifier(verifier)
            .with_no_client_auth();
        for _ in 0..2 {
            let connection = connect(client.clone(), Arc::clone(&server));
            assert_eq!(connection.handshake_kind(), Some(HandshakeKind::Full));
        }
    }
}
