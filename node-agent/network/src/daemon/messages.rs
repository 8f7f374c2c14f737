//! What the agent and its daemon say to each other. Both are the same program, so these messages may change at any time.

use bosun_proto::node::{NetworkChanges, NetworkWarning};
use prost::Message;

/// From the agent. The daemon answers each request with a [`Status`].
#[derive(Clone, PartialEq, Message)]
pub struct Request {
    /// The same in each request.
    #[prost(message, optional, tag = "1")]
    pub setup: Option<Setup>,
    /// What has changed since the last request.
    #[prost(message, optional, tag = "2")]
    pub changes: Option<NetworkChanges>,
}

/// The settings of a daemon.
#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub struct Setup {
    /// The name of the node.
    #[prost(string, tag = "1")]
    pub node: String,
    /// The node's private key for WireGuard.
    #[prost(bytes, tag = "2")]
    pub private_key: Vec<u8>,
    /// The UDP port of the tunnel.
    #[prost(uint32, tag = "3")]
    pub port: u32,
    /// The MTU of pods, if the operator has set it.
    #[prost(uint32, optional, tag = "4")]
    pub mtu: Option<u32>,
    /// The port on which the agent forwards to the API; 0 if it cannot.
    #[prost(uint32, tag = "5")]
    pub api_port: u32,
    /// An engine attaches pods to the bridge.
    #[prost(bool, tag = "6")]
    pub has_engine: bool,
    /// The servers, as `HOST:PORT`. No range may hide them.
    #[prost(string, repeated, tag = "7")]
    pub servers: Vec<String>,
    /// The ranges may be a part of a wider route of the machine.
    #[prost(bool, tag = "8")]
    pub allows_wider_routes: bool,
}

/// Omits the key.
impl std::fmt::Debug for Setup {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Setup").finish_non_exhaustive()
    }
}

/// From the daemon.
#[derive(Clone, PartialEq, Message)]
pub struct Status {
    /// The kernel has the rules and peers of all requests so far.
    #[prost(bool, tag = "1")]
    pub is_applied: bool,
    /// What does not work, for people.
    #[prost(string, optional, tag = "2")]
    pub problem: Option<String>,
    /// The MTU of pods.
    #[prost(uint32, tag = "3")]
    pub mtu: u32,
    /// Which WireGuard is in use, for people.
    #[prost(string, tag = "4")]
    pub tunnel: String,
    /// All that hold at present.
    #[prost(message, repeated, tag = "5")]
    pub warnings: Vec<NetworkWarning>,
    /// The result of the latest probes.
    #[prost(message, optional, tag = "6")]
    pub check: Option<Check>,
    /// No other node answers the regular probes.
    #[prost(bool, tag = "7")]
    pub is_cut_off: bool,
}

/// The result of probing all peers.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Check {
    /// As in the settings.
    #[prost(string, tag = "1")]
    pub id: String,
    /// Which peers failed and why, for people. `None` if all answered.
    #[prost(string, optional, tag = "2")]
    pub problem: Option<String>,
}

/// Stands in place of a length, and no message follows. The daemon sends it regularly.
pub const SIGN_OF_LIFE: u32 = u32::MAX;

/// A message behind its length, which has four bytes in network order.
pub fn frame(message: &impl Message) -> Vec<u8> {
    let length = u32::try_from(message.encoded_len()).expect("no state has 4 GiB of records");
    [&length.to_be_bytes()[..], &message.encode_to_vec()].concat()
}
