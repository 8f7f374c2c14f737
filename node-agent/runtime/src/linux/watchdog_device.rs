//! A watchdog device, which resets the machine unless it is fed. Refuses devices that cannot serve as a fence.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bosun_host::Disk;
use bosun_linux::watchdog::{WDIOF_ALARMONLY, WDIOF_MAGICCLOSE, options, pretimeout, set_timeout, timeout};
use rustix::fs::{FileType, Mode, OFlags, major, minor, open, stat};
use rustix::io::{Errno, write};

use super::proc::read_proc;

/// The time without feeding that a device is asked to allow.
const TIMEOUT_SECONDS: u32 = 10;
/// With a shorter timeout, a busy machine would reset.
const TIMEOUT_SECONDS_MIN: u32 = 5;
/// The numbers of /dev/watchdog, which is another name for the first device.
const FIRST_DEVICE: (u32, u32) = (10, 130);
/// The files in it name the modules that systemd loads at boot. Source: modules-load.d(5).
const MODULE_LISTS: &str = "/etc/modules-load.d";
const NO_WATCHDOG: &str = "it is no watchdog device; name one such as /dev/watchdog";

/// A device that is on. It stays on when it is dropped.
pub(crate) struct WatchdogDevice(OwnedFd);

impl WatchdogDevice {
    /// Turns the device on, which also feeds it. Also returns its real timeout. The error is a sentence for users.
    pub(crate) fn open(disk: &dyn Disk, path: &str) -> Result<(Self, Duration), String> {
        if stat(path).is_err() && is_softdog_wanted(disk) {
            load_softdog();
        }
        check_unopened(disk, path)?;
        let flags = OFlags::WRONLY | OFlags::CLOEXEC | OFlags::NOCTTY | OFlags::NONBLOCK;
        let device = Self(open(path, flags, Mode::empty()).map_err(explain)?);
        let options = options(&device.0).map_err(|_| NO_WATCHDOG)?;
        // hpwdt, for example, panics the kernel 9 s before its timeout.
        let early = || pretimeout(&device.0).unwrap_or(0);
        // Some devices have a fixed timeout.
        let seconds =
            set_timeout(&device.0, TIMEOUT_SECONDS.saturating_add(early())).or_else(|_| timeout(&device.0));
        let problem = match seconds {
            _ if options & WDIOF_MAGICCLOSE == 0 => "it would stop if the supervisor died".to_owned(),
            _ if options & WDIOF_ALARMONLY != 0 => "it does not reset the machine".to_owned(),
            Ok(seconds) => match seconds.saturating_sub(early()) {
                TIMEOUT_SECONDS_MIN.. => return Ok((device, Duration::from_secs(seconds.into()))),
                left => format!(
                    "its timeout of {left} s, counted to any pretimeout, is below {TIMEOUT_SECONDS_MIN} s"
                ),
            },
            Err(error) => format!("its timeout is unknown: {error}"),
        };
        device
            .turn_off()
            .map_err(|error| format!("{problem}, and it cannot be turned off again: {error}"))?;
        Err(format!(
            "{problem}; use another device, such as that of `modprobe softdog`"
        ))
    }

    /// Starts the timeout again.
    pub(crate) fn feed(&self) -> io::Result<()> {
        write(&self.0, b"\0")?;
        Ok(())
    }

    /// The kernel's manual calls this the magic close.
    pub(crate) fn turn_off(self) -> io::Result<()> {
        write(&self.0, b"V")?;
        Ok(())
    }
}

/// Whether the machine is set up to load softdog when it boots. Ubuntu's kernels blacklist the module, so systemd leaves it out there.
fn is_softdog_wanted(disk: &dyn Disk) -> bool {
    let directory = Path::new(MODULE_LISTS);
    let lists = disk.list(directory).unwrap_or_default();
    let mut texts = lists
        .iter()
        .filter_map(|name| disk.read(&directory.join(name)).ok());
    texts.any(|text| {
        String::from_utf8_lossy(&text)
            .lines()
            .any(|line| line.trim() == "softdog")
    })
}

/// Only an option makes modprobe obey a blacklist. After a failure, the device is reported as missing.
fn load_softdog() {
    if let Err(error) = Command::new("modprobe").arg("softdog").status() {
        tracing::warn!(%error, "cannot run modprobe");
    }
}

/// A device with `nowayout` can never be turned off again, so it is refused before it is opened.
fn check_unopened(disk: &dyn Disk, path: &str) -> Result<(), String> {
    let file = stat(path).map_err(explain)?;
    if FileType::from_raw_mode(file.st_mode) != FileType::CharacterDevice {
        return Err(NO_WATCHDOG.to_owned());
    }
    let attribute = match (major(file.st_rdev), minor(file.st_rdev)) {
        FIRST_DEVICE => "/sys/class/watchdog/watchdog0/nowayout".to_owned(),
        (major, minor) => format!("/sys/dev/char/{major}:{minor}/nowayout"),
    };
    if read_proc(disk, &attribute).is_some_and(|value| value.trim() == "1") {
        let problem = "it cannot be turned off, so stopping the agent would reset the machine; load its driver with nowayout=0";
        return Err(problem.to_owned());
    }
    Ok(())
}

fn explain(error: Errno) -> String {
    match error {
        Errno::NOENT => "it does not exist; load its driver, or run `modprobe softdog`".to_owned(),
        Errno::BUSY => {
            "another program uses it, such as systemd with RuntimeWatchdogSec; name another device".to_owned()
        }
        Errno::ACCESS | Errno::PERM => format!("{error}; run the agent as root"),
        _ => error.to_string(),
    }
}
