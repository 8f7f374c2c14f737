//! Sends one request to the kernel, and reads the responses.

use std::io;

use netlink_packet_core::{
    NLM_F_ACK, NLM_F_REQUEST, NetlinkDeserializable, NetlinkHeader, NetlinkMessage, NetlinkPayload,
    NetlinkSerializable,
};
use rustix::net::{AddressFamily, Protocol, SocketFlags, SocketType, socket_with};

/// The kernel puts at most 32 KiB of a dump into one datagram.
const DATAGRAM_BYTES_MAX: usize = 64 << 10;

/// `protocol` is `None` for links, addresses and routes.
pub(super) fn request<M>(protocol: Option<Protocol>, message: M, flags: u16) -> io::Result<Vec<M>>
where
    M: NetlinkSerializable + NetlinkDeserializable,
{
    let socket = socket_with(
        AddressFamily::NETLINK,
        SocketType::RAW,
        SocketFlags::CLOEXEC,
        protocol,
    )?;
    let mut message = NetlinkMessage::new(NetlinkHeader::default(), NetlinkPayload::InnerMessage(message));
    message.header.flags = NLM_F_REQUEST | NLM_F_ACK | flags;
    message.finalize();
    let mut buffer = vec![0; message.buffer_len()];
    message.serialize(&mut buffer);
    rustix::io::write(&socket, &buffer)?;
    buffer.resize(DATAGRAM_BYTES_MAX, 0);
    let mut responses = Vec::new();
    loop {
        let length = rustix::io::retry_on_intr(|| rustix::io::read(&socket, &mut buffer[..]))?;
        let mut rest = &buffer[..length];
        while !rest.is_empty() {
            let response = NetlinkMessage::<M>::deserialize(rest).map_err(io::Error::other)?;
            rest = rest
                .get((response.header.length as usize).next_multiple_of(4)..)
                .unwrap_or_default();
            match response.payload {
                NetlinkPayload::InnerMessage(response) => responses.push(response),
                NetlinkPayload::Error(error) if error.code.is_some() => return Err(error.to_io()),
                // An acknowledgement, or the end of a dump.
                _ => return Ok(responses),
            }
        }
    }
}
