//! Follows the journals of the nodes, which show what has really run, whatever the servers have heard.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde::Deserialize;

/// The journal of one node. A supervisor replaces the file when it starts or shortens it, and leaves finished pods out.
pub(super) struct Journal {
    path: PathBuf,
    file: Option<File>,
    /// The beginning of a line that is still being written.
    unfinished: Vec<u8>,
}

#[derive(Deserialize)]
struct Line {
    ended: End,
}

#[derive(Deserialize)]
struct End {
    pod: String,
    container: String,
    code: i32,
}

impl Journal {
    pub(super) fn of(data_directory: &Path) -> Self {
        Self {
            path: data_directory.join("containers.journal"),
            file: None,
            unfinished: Vec::new(),
        }
    }

    /// The containers that have exited with 0 since the last call, each with the uid of its pod. Some may come again.
    #[expect(
        clippy::disallowed_methods,
        reason = "the nodes are real processes with real files"
    )]
    pub(super) fn new_successes(&mut self) -> io::Result<Vec<(String, String)>> {
        // Opened first, so that the end of a replaced file is read too.
        let present = File::open(&self.path)?;
        let mut text = std::mem::take(&mut self.unfinished);
        let mut is_replaced = true;
        if let Some(file) = &mut self.file {
            file.read_to_end(&mut text)?;
            is_replaced = file.metadata()?.ino() != present.metadata()?.ino();
        }
        if is_replaced {
            text.push(b'\n');
            self.file.insert(present).read_to_end(&mut text)?;
        }
        let whole = text
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |end| end + 1);
        self.unfinished = text.split_off(whole);
        let lines = text.split(|byte| *byte == b'\n');
        let ends = lines.filter_map(|line| Some(serde_json::from_slice::<Line>(line).ok()?.ended));
        Ok(ends
            .filter(|end| end.code == 0)
            .map(|end| (end.pod, end.container))
            .collect())
    }
}
