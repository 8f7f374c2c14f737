//! The requests of watchdog devices. The constants are from linux/watchdog.h.

use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::ioctl::{Opcode, Updater, ioctl, opcode};

/// `struct watchdog_info`: the options, the version of the firmware, and a name of 32 bytes.
type Info = [u32; 10];

const WDIOC_GETSUPPORT: Opcode = opcode::read::<Info>(b'W', 0);
const WDIOC_SETTIMEOUT: Opcode = opcode::read_write::<u32>(b'W', 6);
const WDIOC_GETTIMEOUT: Opcode = opcode::read::<u32>(b'W', 7);
const WDIOC_GETPRETIMEOUT: Opcode = opcode::read::<u32>(b'W', 9);

/// The device goes on when it is closed, unless the character `V` was written last.
pub const WDIOF_MAGICCLOSE: u32 = 0x0100;
/// The device raises an alarm instead of a reset.
pub const WDIOF_ALARMONLY: u32 = 0x0400;

/// The `WDIOF_` flags of a device. Fails for a file that is no watchdog.
pub fn options(device: &OwnedFd) -> Result<u32, Errno> {
    exchange::<WDIOC_GETSUPPORT>(device, 0)
}

/// Asks for a timeout. Returns the timeout that the device has chosen, in seconds.
pub fn set_timeout(device: &OwnedFd, seconds: u32) -> Result<u32, Errno> {
    exchange::<WDIOC_SETTIMEOUT>(device, seconds)
}

/// The timeout of a device, in seconds.
pub fn timeout(device: &OwnedFd) -> Result<u32, Errno> {
    exchange::<WDIOC_GETTIMEOUT>(device, 0)
}

/// How many seconds before its timeout a device raises an interrupt, which may panic the kernel.
pub fn pretimeout(device: &OwnedFd) -> Result<u32, Errno> {
    exchange::<WDIOC_GETPRETIMEOUT>(device, 0)
}

/// Makes a request whose argument begins with `number`. Returns the number that the driver has left there.
fn exchange<const OPCODE: Opcode>(device: &OwnedFd, number: u32) -> Result<u32, Errno> {
    let mut argument = Info::default();
    argument[0] = number;
    // SAFETY: No opcode above has a larger argument than `Info`, and any value of its bytes is valid.
    let request = unsafe { Updater::<OPCODE, _>::new(&mut argument) };
    // SAFETY: An opcode encodes the size of its argument, so a driver touches no other memory.
    unsafe { ioctl(device, request) }?;
    Ok(argument[0])
}
