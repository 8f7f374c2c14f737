//! Servers and clients that speak TLS.

use std::sync::Arc;

use bosun_client::{Client, Query};
use bosun_control_plane::Keys;
use bosun_host::Host;
use bosun_identity::{ClientKey, Keyring, ServerTrust, TlsClient, TlsNetwork};
use bosun_proto::{Key, Kind};

use crate::cluster::Cluster;
use crate::server::{idle_pod, object, soon};

/// Three servers that share `keyring` and take no plain text from other machines.
async fn cluster(keyring: &Keyring) -> Cluster {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("cluster.keys");
    keyring
        .write(&*Host::system().disk, &file)
        .expect("it is written");
    let cluster = Cluster::start_with(|config| {
        config.keys = Keys::File(file.clone());
        config.insecure_plaintext = false;
    });
    cluster.await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn servers_replicate_and_forward_by_tls() {
    let cluster = cluster(&Keyring::generate().expect("keys")).await;
    for (number, member) in &cluster.members {
        let name = format!("p{number}");
        soon(member.client.create(&object(idle_pod(&name)), false))
            .await
            .expect("it is created");
        for other in cluster.members.values() {
            let key = Key::new(Kind::Pod, "default", &name);
            soon(other.client.get(&key)).await.expect("it is there");
        }
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_owner_may_use_tls_and_an_unknown_key_decides_alone() {
    let keyring = Keyring::generate().expect("keys");
    let cluster = cluster(&keyring).await;
    let client = |key: Option<ClientKey>| {
        let trust = ServerTrust::Invitation(keyring.authority.digest());
        let host = cluster.host();
        let network = TlsNetwork::new(Arc::clone(&host.network), &TlsClient { trust, key });
        let host = Host {
            network: network.expect("TLS"),
            ..host
        };
        Client::new(&host, &Cluster::addresses()).expect("addresses")
    };
    let namespaces = Query::new(Kind::Namespace, "");
    soon(client(None).list(&namespaces))
        .await
        .expect("it is the owner");
    let key = ClientKey::generate().expect("a key");
    let refused = soon(client(Some(key.clone())).list(&namespaces)).await;
    let refused = refused.expect_err("nobody knows the key").to_string();
    assert!(refused.contains(&key.digest().to_string()), "{refused}");
    cluster.stop().await;
}
