//! Creates the standard streams of a process: pipes or a terminal. The near ends belong to its supervisor, the far ends to
//! the process.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::process::{Command, Stdio};

use rustix::fs::{Mode, OFlags, Uid, fchown, fcntl_getfl, fcntl_setfl, open};
use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};

/// The near ends of a process's standard streams.
pub struct Streams {
    /// Absent if it has no standard input.
    pub stdin: Option<OwnedFd>,
    /// Its standard output, or its terminal.
    pub stdout: OwnedFd,
    /// Absent with a terminal, which carries all output.
    pub stderr: Option<OwnedFd>,
}

impl Streams {
    pub(crate) fn into_list(self) -> Vec<OwnedFd> {
        [self.stdout]
            .into_iter()
            .chain(self.stderr)
            .chain(self.stdin)
            .collect()
    }

    /// The reverse of [`Self::into_list`].
    pub(crate) fn from_list(list: Vec<OwnedFd>, is_terminal: bool) -> Option<Self> {
        let mut ends = list.into_iter();
        Some(Self {
            stdout: ends.next()?,
            stderr: if is_terminal { None } else { ends.next() },
            stdin: ends.next(),
        })
    }
}

/// The far ends, for the process itself.
pub struct FarEnds {
    stdin: Option<OwnedFd>,
    stdout: OwnedFd,
    stderr: OwnedFd,
}

impl FarEnds {
    /// Connects them to a process that is about to be started.
    pub fn connect(self, command: &mut Command) {
        let stdin = self.stdin.map_or_else(Stdio::null, Stdio::from);
        command.stdin(stdin).stdout(self.stdout).stderr(self.stderr);
    }

    /// Standard input, output and error. A process without input gets /dev/null.
    pub fn into_array(self) -> io::Result<[OwnedFd; 3]> {
        let stdin = match self.stdin {
            Some(stdin) => stdin,
            None => open("/dev/null", OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty())?,
        };
        Ok([stdin, self.stdout, self.stderr])
    }

    /// Makes a user their owner. Programs also open them by their path: /dev/stdout.
    pub fn give_to(&self, uid: u32) -> io::Result<()> {
        let mut ends = self.stdin.iter().chain([&self.stdout, &self.stderr]);
        Ok(ends.try_for_each(|end| fchown(end, Some(Uid::from_raw(uid)), None))?)
    }

    /// A duplicate of the end for its output.
    pub fn output(&self) -> io::Result<OwnedFd> {
        self.stdout.try_clone()
    }
}

/// Pipes for the output and, if the process reads, for its input.
pub fn pipes(reads: bool) -> io::Result<(Streams, FarEnds)> {
    let (read_end, write_end) = reads.then(std::io::pipe).transpose()?.unzip();
    let ((stdout, far_stdout), (stderr, far_stderr)) = (std::io::pipe()?, std::io::pipe()?);
    let near = Streams {
        stdin: write_end.map(OwnedFd::from),
        stdout: stdout.into(),
        stderr: Some(stderr.into()),
    };
    let far = FarEnds {
        stdin: read_end.map(OwnedFd::from),
        stdout: far_stdout.into(),
        stderr: far_stderr.into(),
    };
    Ok((near, far))
}

/// A new terminal of 80 columns and 24 rows.
pub fn terminal() -> io::Result<(Streams, FarEnds)> {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let near = openpt(flags)?;
    grantpt(&near)?;
    unlockpt(&near)?;
    let far = ioctl_tiocgptpeer(&near, flags)?;
    resize(&far, 80, 24)?;
    fcntl_setfl(&near, fcntl_getfl(&near)? | OFlags::NONBLOCK)?;
    let far = FarEnds {
        stdin: Some(far.try_clone()?),
        stdout: far.try_clone()?,
        stderr: far,
    };
    let near = Streams {
        stdin: Some(near.try_clone()?),
        stdout: near,
        stderr: None,
    };
    Ok((near, far))
}

/// Sets the size of a terminal.
pub fn resize(terminal: impl AsFd, columns: u16, rows: u16) -> io::Result<()> {
    let size = Winsize {
        ws_row: rows,
        ws_col: columns,
        ws_xpixel: 0,
        ws_ypixel: 0,
    };
    Ok(tcsetwinsize(terminal, size)?)
}
