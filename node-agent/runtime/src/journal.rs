//! The record of the containers that were started and how they ended: an append-only file of JSON lines. Writes the file
//! and keeps it small. [`crate::journal_format`] has its lines. What a record means after a crash is decided
//! by the runtime that wrote it.
//!
//! The file survives a crash of its writer, but not a power failure: records are not synced, since after a power
//! failure no process is left that they could name. Each rewrite is synced. Records that do not fit on a full disk stay
//! in memory and are written when there is space again.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Disk, DiskFile, Host, OpenMode};
use parking_lot::Mutex;

use crate::container::{ContainerId, Inventory, RunState};
use crate::error::RuntimeError;
use crate::exit::Ended;
pub(crate) use crate::journal_format::RunRecord;
use crate::journal_format::{FORMAT, Header, JournalContent, Line, ended_line, parse, render, started_line};
use crate::linux::leftovers::{ProcessMark, SessionMark};

/// A file smaller than this is rewritten only at the start, in bytes.
const REWRITE_MIN: u64 = 4 << 20;
/// The file is rewritten when it has grown by this factor since the last rewrite.
const REWRITE_GROWTH: u64 = 4;

/// The process that wrote the journal before this one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PreviousWriter {
    /// The machine was not restarted since. If it was, no process in the journal exists any more.
    pub same_boot: bool,
    /// The session in which every container was started, if there was one.
    pub session: Option<SessionMark>,
}

/// The open journal.
pub(crate) struct Journal {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    boot_id: String,
    state: Mutex<State>,
}

struct State {
    content: JournalContent,
    file: Option<Box<dyn DiskFile>>,
    length: u64,
    rewritten_length: u64,
    /// Something in `content` could not be written to the file.
    broken: bool,
    session: Option<SessionMark>,
}

impl Journal {
    /// Reads the journal at `path`, if there is one, and returns what is known of its writer. Writes nothing before
    /// [`Journal::begin`].
    pub(crate) fn read(
        host: &Host,
        path: &Path,
        boot_id: &str,
    ) -> Result<(Self, PreviousWriter), RuntimeError> {
        let bytes = match host.disk.read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Err(source) => return Err(file_error(path, source)),
        };
        let (content, header) = parse(path, &bytes)?;
        let previous_writer = header.map_or_else(PreviousWriter::default, |header| PreviousWriter {
            same_boot: header.boot_id == boot_id,
            session: header.session,
        });
        let journal = Self {
            disk: Arc::clone(&host.disk),
            path: path.to_owned(),
            boot_id: boot_id.to_owned(),
            state: Mutex::new(State {
                content,
                file: None,
                length: 0,
                rewritten_length: 0,
                broken: false,
                session: None,
            }),
        };
        Ok((journal, previous_writer))
    }

    /// Rewrites the file and appends to it from now on. Every container will be started in `session`, if there is one.
    pub(crate) fn begin(&self, session: Option<SessionMark>) -> Result<(), RuntimeError> {
        let mut state = self.state();
        state.session = session;
        match self.rewrite(&mut state) {
            // A node has to start on a full disk, because only its agent can free that disk.
            Err(error) if bosun_images::is_disk_full(&error) => {
                self.fall_behind(&mut state, &error);
                Ok(())
            }
            rewritten => rewritten.map_err(|source| file_error(&self.path, source)),
        }
    }

    /// A copy of everything that is recorded.
    pub(crate) fn content(&self) -> JournalContent {
        self.state().content.clone()
    }

    /// The containers in it, for an agent.
    pub(crate) fn inventory(&self) -> Inventory {
        let content = self.content();
        let mut containers = Vec::new();
        for (pod_uid, pod) in content.pods {
            for (container, runs) in pod {
                for (run, record) in runs {
                    let state = match record {
                        RunRecord::Started(mark) => RunState::Running {
                            started_at: mark.started_at,
                        },
                        RunRecord::Ended(ended) => RunState::Ended(ended),
                    };
                    let id = ContainerId {
                        pod_uid: Arc::clone(&pod_uid),
                        container: Arc::clone(&container),
                        run,
                    };
                    containers.push((id, state));
                }
            }
        }
        Inventory {
            containers,
            finished: content.finished,
        }
    }

    /// Whether the control plane knows that the pod is finished.
    pub(crate) fn is_finished(&self, pod_uid: &str) -> bool {
        self.state().content.finished.contains(pod_uid)
    }

    /// The record of a run.
    pub(crate) fn record(&self, id: &ContainerId) -> Option<RunRecord> {
        let state = self.state();
        let runs = state.content.pods.get(&id.pod_uid)?.get(&id.container)?;
        runs.get(&id.run).cloned()
    }

    /// Whether some records could not be written and wait in memory.
    pub(crate) fn is_behind(&self) -> bool {
        self.state().broken
    }

    /// Retries writing the records that wait in memory. Returns true if the file is complete.
    pub(crate) fn catch_up(&self) -> bool {
        let mut state = self.state();
        if !state.broken {
            return true;
        }
        match self.rewrite(&mut state) {
            Ok(()) => {
                tracing::info!(path = %self.path.display(), "containers are recorded again");
                true
            }
            Err(error) => {
                tracing::debug!(path = %self.path.display(), %error, "containers still cannot be recorded");
                false
            }
        }
    }

    /// Records that a container runs as this process.
    pub(crate) fn started(&self, id: &ContainerId, mark: ProcessMark) {
        self.append(started_line(id, mark));
    }

    /// Records that a container has ended.
    pub(crate) fn ended(&self, id: &ContainerId, ended: &Ended) {
        self.append(ended_line(id, ended));
    }

    /// Records that the control plane knows that the pod is finished.
    pub(crate) fn finished(&self, pod_uid: &Arc<str>) {
        self.append(Line::Finished {
            pod: Arc::clone(pod_uid),
        });
    }

    /// Records that everything of the pod was removed.
    pub(crate) fn removed(&self, pod_uid: &Arc<str>) {
        let known = {
            let state = self.state();
            state.content.pods.contains_key(pod_uid) || state.content.finished.contains(pod_uid)
        };
        if known {
            self.append(Line::Removed {
                pod: Arc::clone(pod_uid),
            });
        }
    }

    fn state(&self) -> parking_lot::MutexGuard<'_, State> {
        self.state.lock()
    }

    fn append(&self, line: Line) {
        let mut state = self.state();
        let text = render(&line);
        state.content.apply(line);
        let Some(file) = &state.file else {
            return;
        };
        if state.broken {
            // It waits with the others for `catch_up`.
            return;
        }
        if let Err(error) = file.write_at(state.length, text.as_bytes()) {
            self.fall_behind(&mut state, &error);
            return;
        }
        state.length += text.len() as u64;
        if state.length > REWRITE_MIN.max(state.rewritten_length * REWRITE_GROWTH)
            && let Err(error) = self.rewrite(&mut state)
        {
            tracing::warn!(path = %self.path.display(), %error, "cannot shorten the record of containers");
            // Retried once it has grown by the same factor again.
            state.rewritten_length = state.length;
        }
    }

    /// Keeps all further records in memory until [`Journal::catch_up`] succeeds.
    fn fall_behind(&self, state: &mut State, error: &io::Error) {
        tracing::error!(
            path = %self.path.display(),
            %error,
            "cannot record containers; retrying. Free some space on the disk of the data directory"
        );
        state.broken = true;
    }

    fn rewrite(&self, state: &mut State) -> io::Result<()> {
        let mut text = serde_json::to_string(&Header {
            bosun_agent_journal: FORMAT,
            boot_id: self.boot_id.clone(),
            session: state.session,
        })
        .map_err(io::Error::other)?;
        text.push('\n');
        for line in state.content.lines() {
            text.push_str(&render(&line));
        }
        self.disk.write_atomically(&self.path, text.as_bytes())?;
        state.file = Some(self.disk.open(&self.path, OpenMode::Write)?);
        state.length = text.len() as u64;
        state.rewritten_length = state.length;
        state.broken = false;
        Ok(())
    }
}

fn file_error(path: &Path, source: io::Error) -> RuntimeError {
    RuntimeError::File {
        path: path.display().to_string(),
        source,
    }
}

#[cfg(test)]
#[path = "journal_tests.rs"]
mod tests;
