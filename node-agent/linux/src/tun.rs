//! Opens TUN devices. The constants are from linux/if_tun.h.

use std::os::fd::OwnedFd;

use rustix::fs::{Mode, OFlags, open};
use rustix::io::Errno;
use rustix::ioctl::{IntegerSetter, Opcode, Updater, ioctl, opcode};

const TUNSETIFF: Opcode = opcode::write::<i32>(b'T', 202);
const TUNSETPERSIST: Opcode = opcode::write::<i32>(b'T', 203);
const IFF_TUN: u16 = 0x0001;
const IFF_NO_PI: u16 = 0x1000;

/// `struct ifreq`, with the flags from its union.
#[repr(C, align(8))]
struct InterfaceRequest {
    name: [u8; 16],
    flags: u16,
    rest: [u8; 22],
}

/// Attaches to the TUN device of this name, and creates it if necessary. Each read or write is one IP packet. The device outlives
/// the descriptor, and so do its routes.
pub fn open_tun(name: &str) -> Result<OwnedFd, Errno> {
    let mut request = InterfaceRequest {
        name: [0; 16],
        flags: IFF_TUN | IFF_NO_PI,
        rest: [0; 22],
    };
    if name.len() >= request.name.len() {
        return Err(Errno::NAMETOOLONG);
    }
    request.name[..name.len()].copy_from_slice(name.as_bytes());
    let device = open("/dev/net/tun", OFlags::RDWR | OFlags::CLOEXEC, Mode::empty())?;
    // SAFETY: TUNSETIFF reads and writes one `struct ifreq`. `request` has its 40 bytes, and any value of them is valid.
    let attach = unsafe { Updater::<TUNSETIFF, _>::new(&mut request) };
    // SAFETY: The descriptor is the TUN driver's, where the opcode has that meaning.
    unsafe { ioctl(&device, attach) }?;
    // SAFETY: TUNSETPERSIST takes an integer, and touches no memory.
    let persist = unsafe { IntegerSetter::<TUNSETPERSIST>::new_usize(1) };
    // SAFETY: The descriptor is the TUN driver's, where the opcode has that meaning.
    unsafe { ioctl(&device, persist) }?;
    Ok(device)
}
