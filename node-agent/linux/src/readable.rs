//! Registers a descriptor with tokio, which has no safe function for a pidfd.

use std::io;
use std::ops::Deref;
use std::os::fd::OwnedFd;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// A descriptor for which a task can wait until it is readable. The field is private, so that the descriptor cannot be
/// replaced.
#[derive(Debug)]
pub struct Readable(AsyncFd<OwnedFd>);

impl Readable {
    /// Fails if epoll(7) refuses the descriptor. Panics outside a tokio runtime.
    pub fn register(descriptor: OwnedFd) -> io::Result<Self> {
        // SAFETY: The descriptor must stay open and unchanged as long as the `AsyncFd` lives. An `OwnedFd` closes only
        // when it is dropped, and `Readable` gives no mutable access by which a caller could replace it.
        let registered = unsafe { AsyncFd::register_with_interest(descriptor, Interest::READABLE) };
        Ok(Self(registered?))
    }
}

impl Deref for Readable {
    type Target = AsyncFd<OwnedFd>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}
