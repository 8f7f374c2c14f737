//! Servers and clients that meet in memory.

use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use bosun_host::{Connection, Encryption, Host, Network, Peer, PeerIdentity};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::certified_key::digest_of_key;
use crate::tls_network::{Fallback, ServerTrust, TlsClient, TlsNetwork};
use crate::tls_settings::roots;
use crate::{AuthorityDigest, ClientKey, Keyring, ServerTls};

const ADDRESS: &str = "10.0.0.1:7600";

/// Another user of this machine listens there.
const OF_OTHER_USER: &str = "127.0.0.1:7601";

/// A network in which every address leads to one server.
struct Wire(UnboundedSender<Connection>);

#[async_trait]
impl Network for Wire {
    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let (near, far) = tokio::io::duplex(1 << 16);
        let peer = || Peer::unknown(address.parse().unwrap());
        self.0.send(Connection::new(far, peer())).unwrap();
        Ok(Connection::new(near, peer()))
    }

    async fn connect_identified(&self, address: &str) -> io::Result<Connection> {
        let connection = self.connect(address).await?;
        let identity = PeerIdentity::LocalUser {
            uid: 1001,
            is_own: address != OF_OTHER_USER,
        };
        let peer = Peer {
            identity,
            ..connection.peer().clone()
        };
        Ok(Connection::new(connection, peer))
    }
}

/// Another network, all of whose connections are encrypted already.
struct Encrypted(Arc<dyn Network>);

#[async_trait]
impl Network for Encrypted {
    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let connection = self.0.connect(address).await?;
        let peer = Peer {
            encryption: Encryption::Tls,
            ..connection.peer().clone()
        };
        Ok(Connection::new(connection, peer))
    }
}

fn wire() -> (Arc<dyn Network>, UnboundedReceiver<Connection>) {
    let (sender, accepted) = unbounded_channel();
    (Arc::new(Wire(sender)), accepted)
}

fn server(keyring: &Keyring) -> ServerTls {
    ServerTls::new(
        keyring,
        1,
        &["server_1".to_owned(), "10.0.0.1".to_owned(), "*?".to_owned()],
        &*Host::system().workers,
    )
    .unwrap()
}

/// What both ends get when a client connects by `network`.
async fn meet(
    network: &TlsNetwork,
    server: &ServerTls,
    accepted: &mut UnboundedReceiver<Connection>,
) -> (io::Result<Connection>, io::Result<Connection>) {
    let accept = async {
        let connection = accepted.recv().await.unwrap();
        server.accept(connection).await
    };
    tokio::join!(network.connect(ADDRESS), accept)
}

/// Checks that bytes cross in both directions.
async fn exchange(near: &mut Connection, far: &mut Connection) {
    let mut buffer = [0; 4];
    near.write_all(b"ahoy").await.unwrap();
    near.flush().await.unwrap();
    far.read_exact(&mut buffer).await.unwrap();
    assert_eq!(&buffer, b"ahoy");
    far.write_all(b"hoya").await.unwrap();
    far.flush().await.unwrap();
    near.read_exact(&mut buffer).await.unwrap();
    assert_eq!(&buffer, b"hoya");
}

#[tokio::test]
async fn a_server_learns_the_key_of_a_client() {
    let keyring = Keyring::generate().unwrap();
    let server = server(&keyring);
    let key = ClientKey::generate().unwrap();
    for (key, expected) in [
        (Some(key.clone()), PeerIdentity::Key(key.digest())),
        (None, PeerIdentity::Unknown),
    ] {
        let (network, mut accepted) = wire();
        let trust = ServerTrust::Authority(keyring.authority.certificate_pem());
        let network = TlsNetwork::new(network, &TlsClient { trust, key }).unwrap();
        let (near, far) = meet(&network, &server, &mut accepted).await;
        let (mut near, mut far) = (near.unwrap(), far.unwrap());
        assert_eq!(far.peer().identity, expected);
        assert_eq!(far.peer().encryption, Encryption::Tls);
        exchange(&mut near, &mut far).await;
    }
}

#[tokio::test]
async fn servers_know_each_other_by_the_authority() {
    let keyring = Keyring::generate().unwrap();
    let server = server(&keyring);
    let (network, mut accepted) = wire();
    let other = ServerTls::new(&keyring, 3, &[], &*Host::system().workers).unwrap();
    let network = other.network(network, Fallback::PlainTextOnLoopback).unwrap();
    let (near, far) = meet(&network, &server, &mut accepted).await;
    near.unwrap();
    let identity = far.unwrap().peer().identity.clone();
    assert!(
        matches!(identity, PeerIdentity::Server { number: 3, .. }),
        "{identity:?}"
    );
}

/// Others could hold up the cluster.
#[tokio::test]
async fn only_servers_are_served_before_others_and_only_if_they_ask() {
    let keyring = Keyring::generate().unwrap();
    let server = server(&keyring);
    let (wire, mut accepted) = wire();
    let peer = ServerTls::new(&keyring, 3, &[], &*Host::system().workers).unwrap();
    let peer = peer.network(Arc::clone(&wire), Fallback::PlainText).unwrap();
    let agent = TlsClient {
        trust: ServerTrust::Authority(keyring.authority.certificate_pem()),
        key: Some(ClientKey::generate().unwrap()),
    };
    let agent = TlsNetwork::new(wire, &agent).unwrap();
    for (network, asks, expected) in [(&peer, true, true), (&peer, false, false), (&agent, true, false)] {
        let connect = async {
            if asks {
                network.connect_urgently(ADDRESS).await
            } else {
                network.connect(ADDRESS).await
            }
        };
        let accept = async { server.accept(accepted.recv().await.unwrap()).await };
        let (near, far) = tokio::join!(connect, accept);
        let (mut near, mut far) = (near.unwrap(), far.unwrap());
        assert_eq!(far.is_urgent(), expected);
        exchange(&mut near, &mut far).await;
    }
}

#[tokio::test]
async fn a_certificate_of_another_authority_makes_no_server() {
    let keyring = Keyring::generate().unwrap();
    let server = server(&keyring);
    let forged = Keyring::generate()
        .unwrap()
        .authority
        .certify_server(1, &[])
        .unwrap();
    let (network, mut accepted) = wire();
    let roots = roots(keyring.authority.certificate()).unwrap();
    let network = TlsNetwork::between_servers(network, &forged, roots, Fallback::PlainText).unwrap();
    let (_near, far) = meet(&network, &server, &mut accepted).await;
    let digest = digest_of_key(forged.certificate()).unwrap();
    assert_eq!(far.unwrap().peer().identity, PeerIdentity::Key(digest));
}

#[tokio::test]
async fn an_invited_client_learns_the_authority_and_believes_no_other() {
    let keyring = Keyring::generate().unwrap();
    let server = server(&keyring);
    let client = |digest| TlsClient {
        trust: ServerTrust::Invitation(digest),
        key: None,
    };
    let (network, mut accepted) = wire();
    let network = TlsNetwork::new(network, &client(keyring.authority.digest())).unwrap();
    assert_eq!(network.authority_pem(), None);
    let (near, far) = meet(&network, &server, &mut accepted).await;
    exchange(&mut near.unwrap(), &mut far.unwrap()).await;
    assert_eq!(network.authority_pem(), Some(keyring.authority.certificate_pem()));

    let (network, mut accepted) = wire();
    let network = TlsNetwork::new(network, &client(AuthorityDigest([7; 32]))).unwrap();
    let (near, _far) = meet(&network, &server, &mut accepted).await;
    let error = near.unwrap_err().to_string();
    assert!(
        error.contains("copy the whole invitation") && error.contains(ADDRESS),
        "{error}"
    );
    assert_eq!(network.authority_pem(), None);
}

#[tokio::test]
async fn a_client_refuses_the_server_of_another_cluster() {
    let server = server(&Keyring::generate().unwrap());
    let (network, mut accepted) = wire();
    let trust = ServerTrust::Authority(Keyring::generate().unwrap().authority.certificate_pem());
    let network = TlsNetwork::new(network, &TlsClient { trust, key: None }).unwrap();
    let (near, _far) = meet(&network, &server, &mut accepted).await;
    let error = near.unwrap_err().to_string();
    assert!(error.contains("another cluster"), "{error}");
}

#[tokio::test]
async fn plain_text_passes_unchanged() {
    let server = server(&Keyring::generate().unwrap());
    let (network, mut accepted) = wire();
    let mut near = network.connect(ADDRESS).await.unwrap();
    near.write_all(b"GET /").await.unwrap();
    let mut far = server.accept(accepted.recv().await.unwrap()).await.unwrap();
    assert_eq!(far.peer().encryption, Encryption::None);
    let mut buffer = [0; 5];
    far.read_exact(&mut buffer).await.unwrap();
    assert_eq!(&buffer, b"GET /");
}

#[tokio::test]
async fn servers_use_plain_text_only_where_it_is_allowed() {
    let keyring = Keyring::generate().unwrap();
    for (fallback, address, is_allowed) in [
        (Fallback::PlainText, ADDRESS, true),
        (Fallback::PlainTextOnLoopback, ADDRESS, false),
        (Fallback::PlainTextOnLoopback, "127.0.0.1:7600", true),
        (Fallback::PlainTextOnLoopback, OF_OTHER_USER, false),
        (Fallback::PlainText, OF_OTHER_USER, true),
    ] {
        let (network, mut accepted) = wire();
        let network = server(&keyring).network(network, fallback).unwrap();
        // A server without TLS takes the first bytes for a request that it does not understand.
        let answer = async {
            let mut connection = accepted.recv().await.unwrap();
            connection.read_u8().await.unwrap();
            connection
                .write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n")
                .await
                .unwrap();
        };
        let (connected, ()) = tokio::join!(network.connect(address), answer);
        match connected {
            Ok(connection) => {
                assert!(is_allowed, "{fallback:?} {address}");
                assert_eq!(connection.peer().encryption, Encryption::None);
            }
            Err(error) => {
                assert!(!is_allowed, "{fallback:?} {address}: {error}");
                assert!(error.to_string().contains("does not speak TLS"), "{error}");
            }
        }
    }
}

#[tokio::test]
async fn servers_with_different_keyrings_do_not_connect_in_plain_text() {
    let other = server(&Keyring::generate().unwrap());
    let (network, mut accepted) = wire();
    let own = server(&Keyring::generate().unwrap());
    let network = own.network(network, Fallback::PlainText).unwrap();
    let (near, _far) = meet(&network, &other, &mut accepted).await;
    let error = near.unwrap_err().to_string();
    assert!(error.contains("another cluster"), "{error}");
}

#[tokio::test]
async fn a_connection_that_is_encrypted_already_passes_unchanged() {
    let own = server(&Keyring::generate().unwrap());
    let (network, mut accepted) = wire();
    let network = own.network(Arc::new(Encrypted(network)), Fallback::PlainText);
    let mut near = network.unwrap().connect(ADDRESS).await.unwrap();
    exchange(&mut near, &mut accepted.recv().await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_finish_the_handshake_is_let_go() {
    let server = server(&Keyring::generate().unwrap());
    for sent in [&b""[..], &[22], &[22, 3, 1, 0, 200, 1]] {
        let (network, mut accepted) = wire();
        let mut near = network.connect(ADDRESS).await.unwrap();
        near.write_all(sent).await.unwrap();
        let refused = server.accept(accepted.recv().await.unwrap()).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::TimedOut);
    }
}
