//! The wall clock of a server's machine, which can be set while the server runs: libfaketime stands between the program and the
//! system's clock. Monotonic clocks stay as they are, as when somebody sets the time of day.

use std::path::PathBuf;

use anyhow::{Context, Result};

/// How far a wall clock is put wrong at most, in seconds.
pub const OFF_MAX_SECONDS: usize = 15;
/// For how long the library goes by what it has read of the file, in seconds.
const READ_AGAIN_SECONDS: usize = 1;

/// One machine's wall clock.
pub(crate) struct WallClock {
    library: PathBuf,
    /// Says how far it is off.
    file: PathBuf,
}

impl WallClock {
    /// A right one, kept in `file`; `None` where libfaketime is not installed.
    pub(crate) fn new(file: PathBuf) -> Result<Option<Self>> {
        let Some(library) = library() else {
            return Ok(None);
        };
        let wall_clock = Self { library, file };
        wall_clock.set(0)?;
        Ok(Some(wall_clock))
    }

    /// What is put before a command line, so that the program sees this wall clock.
    pub(crate) fn words(&self) -> Vec<String> {
        vec![
            "env".to_owned(),
            format!("LD_PRELOAD={}", self.library.display()),
            format!("FAKETIME_TIMESTAMP_FILE={}", self.file.display()),
            format!("FAKETIME_CACHE_DURATION={READ_AGAIN_SECONDS}"),
            "FAKETIME_DONT_FAKE_MONOTONIC=1".to_owned(),
            "NO_FAKE_STAT=1".to_owned(),
        ]
    }

    /// From now on, or a second later, it is ahead of the truth by so much.
    pub(crate) fn set(&self, ahead_seconds: i64) -> Result<()> {
        // Renamed, so that nobody reads half of it.
        let draft = self.file.with_extension("new");
        std::fs::write(&draft, format!("{ahead_seconds:+}\n"))
            .and_then(|()| std::fs::rename(&draft, &self.file))
            .with_context(|| format!("set {}", self.file.display()))
    }
}

/// Where Debian puts it, whatever the machine's architecture.
fn library() -> Option<PathBuf> {
    let folders = std::fs::read_dir("/usr/lib").ok()?;
    let library = |folder: std::fs::DirEntry| folder.path().join("faketime/libfaketimeMT.so.1");
    folders
        .filter_map(Result::ok)
        .map(library)
        .find(|library| library.exists())
}

/// A stretch of time, in milliseconds of the true wall clock, in which one was wrong.
pub(crate) type Wrong = (i64, i64);

/// Whether any wall clock was wrong at a time that such a stretch could have had to do with.
pub(crate) fn touches(wrong: &[Wrong], from_ms: i64, to_ms: i64) -> bool {
    let margin = i64::try_from((OFF_MAX_SECONDS + 2 * READ_AGAIN_SECONDS) * 1_000).expect("some seconds");
    wrong
        .iter()
        .any(|(begin, end)| *begin - margin < to_ms && from_ms < *end + margin)
}
