//! WireGuard for kernels without it. boringtun speaks the protocol, and this module moves packets between it, a TUN device and
//! a UDP socket. A packet that cannot be delivered is dropped, as on any link.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use boringtun::noise::handshake::parse_handshake_anon;
use boringtun::noise::rate_limiter::RateLimiter;
use boringtun::noise::{Packet, Tunn, TunnResult};
use boringtun::x25519::{PublicKey, StaticSecret};
use parking_lot::{Mutex, RwLock};
use rustix::net::sockopt::{set_socket_recv_buffer_size, set_socket_recv_buffer_size_force};

use crate::TUNNEL;

const PACKET_BYTES_MAX: usize = 1 << 16;
/// Room for a burst of TCP while the receiving thread does not run.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;
/// How often boringtun wants its timers checked.
const TIMER_INTERVAL: Duration = Duration::from_millis(250);
/// Above this rate, a sender has to prove its address with a cookie before its handshake costs CPU time.
const HANDSHAKES_PER_SECOND_MAX: u64 = 1000;
/// How often, and after which pause, the device and the port are tried while the previous tunnel still has them.
const OPEN_ATTEMPTS_MAX: u32 = 200;
const OPEN_PAUSE: Duration = Duration::from_millis(5);

/// Its threads end once it is dropped and its device is removed.
pub(super) struct UserTunnel(Arc<Shared>);

struct Shared {
    device: File,
    socket: UdpSocket,
    private_key: StaticSecret,
    public_key: PublicKey,
    handshakes: RateLimiter,
    /// By [`index_of`] their pods.
    peers: RwLock<HashMap<u32, Mutex<Peer>>>,
    is_closed: AtomicBool,
}

struct Peer {
    key: [u8; 32],
    endpoint: SocketAddr,
    protocol: Tunn,
}

impl UserTunnel {
    pub(super) fn open(private_key: [u8; 32], port: u16) -> Result<Self> {
        let device = when_free(|| Ok(bosun_linux::open_tun(TUNNEL)?)).context(
            "the kernel has no WireGuard, and /dev/net/tun cannot be used; load the module wireguard or tun",
        )?;
        let addresses = [
            SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)),
            (Ipv4Addr::UNSPECIFIED, port).into(),
        ];
        let socket = when_free(|| UdpSocket::bind(&addresses[..])).with_context(|| {
            format!("cannot listen on UDP port {port}; give the agent another --wireguard-port")
        })?;
        set_socket_recv_buffer_size_force(&socket, SOCKET_BUFFER_BYTES)
            .or_else(|_| set_socket_recv_buffer_size(&socket, SOCKET_BUFFER_BYTES))?;
        socket.set_read_timeout(Some(TIMER_INTERVAL))?;
        let private_key = StaticSecret::from(private_key);
        let public_key = PublicKey::from(&private_key);
        let shared = Arc::new(Shared {
            device: device.into(),
            socket,
            handshakes: RateLimiter::new(&public_key, HANDSHAKES_PER_SECOND_MAX),
            private_key,
            public_key,
            peers: RwLock::default(),
            is_closed: AtomicBool::default(),
        });
        for step in [Shared::encrypt_next, Shared::decrypt_next, Shared::run_timers] {
            let shared = Arc::clone(&shared);
            thread::Builder::new().name(TUNNEL.to_owned()).spawn(move || {
                let (mut input, mut output) = (vec![0; PACKET_BYTES_MAX], vec![0; 2 * PACKET_BYTES_MAX]);
                while !shared.is_closed.load(Ordering::Relaxed) {
                    step(&shared, &mut input, &mut output);
                }
            })?;
        }
        Ok(Self(shared))
    }

    pub(super) fn set_peer(&self, key: [u8; 32], pods: Ipv4Addr, endpoint: SocketAddr) {
        self.remove_peer(key);
        let index = index_of(pods.to_bits());
        let protocol = Tunn::new(self.0.private_key.clone(), key.into(), None, None, index, None);
        self.0.peers.write().insert(
            index,
            Mutex::new(Peer {
                key,
                endpoint,
                protocol,
            }),
        );
    }

    pub(super) fn remove_peer(&self, key: [u8; 32]) {
        self.0.peers.write().retain(|_, peer| peer.get_mut().key != key);
    }
}

impl Drop for UserTunnel {
    fn drop(&mut self) {
        self.0.is_closed.store(true, Ordering::Relaxed);
    }
}

impl Shared {
    fn encrypt_next(&self, input: &mut [u8], output: &mut [u8]) {
        let Ok(length) = (&self.device).read(input) else {
            // The device was removed. The next repair replaces this tunnel.
            return thread::sleep(TIMER_INTERVAL);
        };
        if let Some(IpAddr::V4(destination)) = Tunn::dst_address(&input[..length])
            && let Some(peer) = self.peers.read().get(&index_of(destination.to_bits()))
        {
            let mut peer = peer.lock();
            let (result, endpoint) = (peer.protocol.encapsulate(&input[..length], output), peer.endpoint);
            drop(peer);
            self.send(&result, endpoint);
        }
    }

    fn decrypt_next(&self, input: &mut [u8], output: &mut [u8]) {
        let Ok((length, sender)) = self.socket.recv_from(input) else {
            return;
        };
        let datagram = &input[..length];
        let Some(index) = self.find_peer(datagram, sender, output) else {
            return;
        };
        let peers = self.peers.read();
        let Some(mut peer) = peers.get(&index).map(Mutex::lock) else {
            return;
        };
        match peer.protocol.decapsulate(Some(sender.ip()), datagram, output) {
            // A peer speaks only for its own pods.
            TunnResult::WriteToTunnelV4(packet, source) if index_of(source.to_bits()) == index => {
                peer.endpoint = sender;
                drop(peer);
                drop((&self.device).write(packet));
            }
            TunnResult::WriteToNetwork(response) => {
                drop(self.socket.send_to(response, sender));
                // Packets may have waited for this handshake.
                while self.send(&peer.protocol.decapsulate(None, &[], output), peer.endpoint) {}
            }
            // The peer still uses its session with the previous daemon, and would notice that only after 15 s.
            TunnResult::Err(_) if peer.protocol.time_since_last_handshake().is_none() => {
                self.send(
                    &peer.protocol.format_handshake_initiation(output, false),
                    peer.endpoint,
                );
            }
            _ => {}
        }
    }

    /// The index of the peer from which a datagram claims to be.
    fn find_peer(&self, datagram: &[u8], sender: SocketAddr, output: &mut [u8]) -> Option<u32> {
        match self.handshakes.verify_packet(Some(sender.ip()), datagram, output) {
            Ok(Packet::HandshakeInit(packet)) => {
                let key = parse_handshake_anon(&self.private_key, &self.public_key, &packet)
                    .ok()?
                    .peer_static_public;
                self.peers
                    .read()
                    .iter()
                    .find_map(|(index, peer)| (peer.lock().key == key).then_some(*index))
            }
            Ok(Packet::HandshakeResponse(packet)) => Some(index_of(packet.receiver_idx)),
            Ok(Packet::PacketCookieReply(packet)) => Some(index_of(packet.receiver_idx)),
            Ok(Packet::PacketData(packet)) => Some(index_of(packet.receiver_idx)),
            Err(cookie) => {
                self.send(&cookie, sender);
                None
            }
        }
    }

    fn run_timers(&self, _: &mut [u8], output: &mut [u8]) {
        thread::sleep(TIMER_INTERVAL);
        self.handshakes.reset_count();
        for mut peer in self.peers.read().values().map(Mutex::lock) {
            self.send(&peer.protocol.update_timers(output), peer.endpoint);
        }
    }

    /// Returns whether there was a datagram to send.
    fn send(&self, result: &TunnResult<'_>, endpoint: SocketAddr) -> bool {
        let TunnResult::WriteToNetwork(datagram) = result else {
            return false;
        };
        drop(self.socket.send_to(datagram, endpoint));
        true
    }
}

/// The index of a peer is the first 24 bits of its pods' addresses. boringtun puts the index into the same bits of its session numbers.
fn index_of(address_or_session: u32) -> u32 {
    address_or_session >> 8
}

fn when_free<T>(open: impl Fn() -> io::Result<T>) -> io::Result<T> {
    for _ in 1..OPEN_ATTEMPTS_MAX {
        match open() {
            Err(error) if matches!(error.kind(), ErrorKind::ResourceBusy | ErrorKind::AddrInUse) => {
                thread::sleep(OPEN_PAUSE);
            }
            opened => return opened,
        }
    }
    open()
}
