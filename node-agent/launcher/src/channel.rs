//! The socket between the caller and the launcher. A message is JSON, followed by descriptors.

use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;

use rustix::io::retry_on_intr;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use rustix::process::Pid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::plan::Identity;

/// The longest message, in bytes: a command and an environment of the kernel's limit fit, with each byte as a number.
const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// The byte that carries a descriptor.
const DESCRIPTOR: u8 = 1;
/// The byte that ends a message.
const END: u8 = 0;

/// What the launcher tells its caller, in this order. After `Ready`, the socket closes when the program is executed.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Report {
    /// The sender is the new process.
    Forked,
    /// It has entered a new user namespace, and waits for the caller to map its IDs.
    Unmapped(Identity),
    /// It waits for the permission to execute its program. The descriptors are its standard streams.
    Ready { identity: Identity, is_in_chroot: bool },
    /// It has given up, at any step.
    Failed(String),
}

/// A message that has arrived.
pub(crate) struct Received<T> {
    pub(crate) message: T,
    pub(crate) descriptors: Vec<OwnedFd>,
    /// As the receiver's PID namespace numbers it. Needs `SO_PASSCRED`.
    pub(crate) sender: Option<Pid>,
}

/// Called regularly while the other side is silent. An error ends the wait, and says why.
pub type KeepWaiting<'a> = &'a dyn Fn() -> Result<(), String>;

/// One end of the socket.
pub(crate) struct Channel(pub(crate) UnixStream);

impl Channel {
    pub(crate) fn send(&self, message: &impl Serialize, descriptors: Vec<OwnedFd>) -> io::Result<()> {
        let text = serde_json::to_vec(message)?;
        (&self.0).write_all(&[&text.len().to_le_bytes()[..], &text].concat())?;
        for descriptor in descriptors {
            let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
            let mut control = SendAncillaryBuffer::new(&mut space);
            let rights = [descriptor.as_fd()];
            control.push(SendAncillaryMessage::ScmRights(&rights));
            let byte = [IoSlice::new(&[DESCRIPTOR])];
            retry_on_intr(|| sendmsg(&self.0, &byte, &mut control, SendFlags::NOSIGNAL))?;
        }
        (&self.0).write_all(&[END])
    }

    /// Fails with `UnexpectedEof` if the other side has closed the socket. Calls `keep_waiting` after each read timeout of the
    /// socket, and returns its error as `TimedOut`.
    pub(crate) fn receive<T: DeserializeOwned>(
        &self,
        keep_waiting: KeepWaiting<'_>,
    ) -> io::Result<Received<T>> {
        let mut length = [0; size_of::<usize>()];
        self.read_exact(&mut length, keep_waiting)?;
        let length = usize::from_le_bytes(length);
        if length > MESSAGE_BYTES_MAX {
            return Err(io::ErrorKind::ArgumentListTooLong.into());
        }
        let mut text = vec![0; length];
        self.read_exact(&mut text, keep_waiting)?;
        let mut received = Received {
            message: serde_json::from_slice(&text)?,
            descriptors: Vec::new(),
            sender: None,
        };
        let mut count = 0;
        while retry(keep_waiting, || self.receive_byte(&mut received))? == DESCRIPTOR {
            count += 1;
        }
        // The kernel drops descriptors for which the receiver has no room.
        if count == received.descriptors.len() {
            Ok(received)
        } else {
            Err(rustix::io::Errno::MFILE.into())
        }
    }

    fn read_exact(&self, buffer: &mut [u8], keep_waiting: KeepWaiting<'_>) -> io::Result<()> {
        let mut filled = 0;
        while filled < buffer.len() {
            match retry(keep_waiting, || (&self.0).read(&mut buffer[filled..]))? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => filled += count,
            }
        }
        Ok(())
    }

    fn receive_byte<T>(&self, received: &mut Received<T>) -> io::Result<u8> {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1), ScmCredentials(1))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let mut byte = [END];
        let flags = RecvFlags::CMSG_CLOEXEC;
        recvmsg(&self.0, &mut [IoSliceMut::new(&mut byte)], &mut control, flags)?;
        for message in control.drain() {
            match message {
                RecvAncillaryMessage::ScmRights(rights) => received.descriptors.extend(rights),
                RecvAncillaryMessage::ScmCredentials(credentials) => received.sender = Some(credentials.pid),
                _ => {}
            }
        }
        Ok(byte[0])
    }
}

fn retry<T>(keep_waiting: KeepWaiting<'_>, mut read: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match read() {
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted
                ) =>
            {
                keep_waiting().map_err(|reason| io::Error::new(io::ErrorKind::TimedOut, reason))?;
            }
            result => return result,
        }
    }
}
