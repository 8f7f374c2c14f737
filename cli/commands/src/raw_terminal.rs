//! Raw mode of the terminal: each key goes to a remote program and has no meaning here.

use std::io::{self, IsTerminal, Stdin};

use bosun_proto::api::TerminalSize;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};

/// This program's terminal in raw mode. Dropping it restores the earlier mode, however this program ends, except by SIGKILL.
pub struct RawTerminal {
    stdin: Stdin,
    before: Termios,
}

impl RawTerminal {
    /// Whether standard input is a terminal.
    pub fn is_there() -> bool {
        io::stdin().is_terminal()
    }

    /// Takes it.
    pub(crate) fn take() -> io::Result<Self> {
        let stdin = io::stdin();
        let before = tcgetattr(&stdin)?;
        let mut raw = before.clone();
        raw.make_raw();
        tcsetattr(&stdin, OptionalActions::Now, &raw)?;
        Ok(Self { stdin, before })
    }

    /// Its size, if it has one.
    pub(crate) fn size(&self) -> Option<TerminalSize> {
        let size = tcgetwinsize(&self.stdin).ok();
        let size = size.filter(|size| size.ws_col > 0 && size.ws_row > 0)?;
        Some(TerminalSize {
            columns: size.ws_col.into(),
            rows: size.ws_row.into(),
        })
    }
}

impl Drop for RawTerminal {
    fn drop(&mut self) {
        if let Err(error) = tcsetattr(&self.stdin, OptionalActions::Now, &self.before) {
            tracing::debug!(%error, "the terminal has gone");
        }
    }
}
