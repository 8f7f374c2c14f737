//! The kernel names the user at the other end of a loopback connection with IPv6, too. `bosun-host` tests the same with IPv4.

use std::io::ErrorKind;

use bosun_host::{Host, PeerIdentity};
use rustix::process::geteuid;
use tokio::net::{TcpListener, TcpStream};

const NEEDS: &str = "this test needs IPv6: set the sysctl net.ipv6.conf.lo.disable_ipv6 to 0";

fn own_user() -> PeerIdentity {
    PeerIdentity::LocalUser {
        uid: geteuid().as_raw(),
        is_own: true,
    }
}

#[tokio::test]
async fn the_kernel_names_the_user_of_a_loopback_connection_with_ipv6() {
    let network = Host::system().network;
    for (listen, ip) in [
        ("[::1]:0", "[::1]"),
        ("[::]:0", "127.0.0.1"),
        ("127.0.0.1:0", "[::ffff:127.0.0.1]"),
    ] {
        let listener = network.listen(listen.parse().unwrap()).await.expect(NEEDS);
        let address = format!("{ip}:{}", listener.address().port());
        let _client = TcpStream::connect(address).await.expect(NEEDS);
        let connection = listener.accept().await.unwrap();
        assert_eq!(connection.peer().identity, own_user(), "{listen} {ip}");
    }
}

#[tokio::test]
async fn the_kernel_names_the_user_of_a_server_on_loopback_with_ipv6() {
    let listener = TcpListener::bind("[::1]:0").await.expect(NEEDS);
    let address = listener.local_addr().unwrap().to_string();
    let network = Host::system().network;
    // The first poll connects, and a later one asks the kernel.
    let connect = async || {
        let mut connecting = network.connect_identified(&address);
        assert!(futures::poll!(&mut connecting).is_pending());
        (connecting, listener.accept().await.unwrap().0)
    };

    let (connecting, _accepted) = connect().await;
    assert_eq!(connecting.await.unwrap().peer().identity, own_user());

    let (connecting, accepted) = connect().await;
    drop(accepted);
    let closed = connecting.await.expect_err("the server has closed its end");
    assert_eq!(closed.kind(), ErrorKind::ConnectionAborted, "{closed}");

    let unaccepted = network.connect_identified(&address).await.unwrap();
    assert_eq!(unaccepted.peer().identity, own_user());
}
