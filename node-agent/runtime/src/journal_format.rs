//! The lines of the [journal](crate::journal), and the content that they add up to. Reading ignores a damaged end.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::container::ContainerId;
use crate::error::RuntimeError;
use crate::exit::{Ended, TotalUsage};
use crate::linux::leftovers::{ProcessMark, SessionMark};

/// The version of the format. Files of any other version are refused.
pub(crate) const FORMAT: u32 = 1;
/// How many runs of each container are kept: the current one and the previous one.
const RUNS_KEPT: usize = 2;

/// What is known about one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RunRecord {
    /// It was started. Its exit is not recorded.
    Started(ProcessMark),
    /// It has ended.
    Ended(Ended),
}

/// Runs by number, at most [`RUNS_KEPT`].
type Runs = BTreeMap<u32, RunRecord>;

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct JournalContent {
    /// Runs by pod uid and container name, of pods that are not finished.
    pub pods: BTreeMap<Arc<str>, BTreeMap<Arc<str>, Runs>>,
    /// Pods that the control plane knows to be finished. Only their output is kept.
    pub finished: BTreeSet<Arc<str>>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) bosun_agent_journal: u32,
    pub(crate) boot_id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) session: Option<SessionMark>,
}

/// One line. Its field names are part of the format.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Line {
    Started {
        pod: Arc<str>,
        container: Arc<str>,
        run: u32,
        pid: i32,
        ticks: u64,
        at: i64,
    },
    Ended {
        pod: Arc<str>,
        container: Arc<str>,
        run: u32,
        code: i32,
        #[serde(default, skip_serializing_if = "is_zero")]
        signal: i32,
        reason: String,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        message: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<i64>,
        at: i64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        usage: Option<TotalUsage>,
    },
    Finished {
        pod: Arc<str>,
    },
    Removed {
        pod: Arc<str>,
    },
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it so")]
fn is_zero(number: &i32) -> bool {
    *number == 0
}

impl JournalContent {
    pub(crate) fn apply(&mut self, line: Line) {
        match line {
            Line::Started {
                pod,
                container,
                run,
                pid,
                ticks,
                at,
            } => {
                let mark = ProcessMark {
                    pid,
                    start_ticks: ticks,
                    started_at: wall(at),
                };
                self.put(pod, container, run, RunRecord::Started(mark));
            }
            Line::Ended {
                pod,
                container,
                run,
                code,
                signal,
                reason,
                message,
                from,
                at,
                usage,
            } => {
                let ended = Ended {
                    exit_code: code,
                    signal,
                    reason,
                    message,
                    started_at: from.map(wall),
                    finished_at: wall(at),
                    silent: false,
                    usage,
                };
                self.put(pod, container, run, RunRecord::Ended(ended));
            }
            Line::Finished { pod } => {
                self.pods.remove(&pod);
                self.finished.insert(pod);
            }
            Line::Removed { pod } => {
                self.pods.remove(&pod);
                self.finished.remove(&pod);
            }
        }
    }

    fn put(&mut self, pod: Arc<str>, container: Arc<str>, run: u32, record: RunRecord) {
        if self.finished.contains(&pod) {
            return;
        }
        let runs = self.pods.entry(pod).or_default().entry(container).or_default();
        runs.insert(run, record);
        while runs.len() > RUNS_KEPT {
            runs.pop_first();
        }
    }

    pub(crate) fn lines(&self) -> impl Iterator<Item = Line> + '_ {
        let finished = self
            .finished
            .iter()
            .map(|pod| Line::Finished { pod: Arc::clone(pod) });
        let runs = self.pods.iter().flat_map(|(pod, containers)| {
            containers.iter().flat_map(move |(container, runs)| {
                runs.iter().map(move |(run, record)| {
                    let id = ContainerId {
                        pod_uid: Arc::clone(pod),
                        container: Arc::clone(container),
                        run: *run,
                    };
                    match record {
                        RunRecord::Started(mark) => started_line(&id, *mark),
                        RunRecord::Ended(ended) => ended_line(&id, ended),
                    }
                })
            })
        });
        finished.chain(runs)
    }
}

pub(crate) fn started_line(id: &ContainerId, mark: ProcessMark) -> Line {
    Line::Started {
        pod: Arc::clone(&id.pod_uid),
        container: Arc::clone(&id.container),
        run: id.run,
        pid: mark.pid,
        ticks: mark.start_ticks,
        at: nanoseconds(mark.started_at),
    }
}

pub(crate) fn ended_line(id: &ContainerId, ended: &Ended) -> Line {
    Line::Ended {
        pod: Arc::clone(&id.pod_uid),
        container: Arc::clone(&id.container),
        run: id.run,
        code: ended.exit_code,
        signal: ended.signal,
        reason: ended.reason.clone(),
        message: ended.message.clone(),
        from: ended.started_at.map(nanoseconds),
        at: nanoseconds(ended.finished_at),
        usage: ended.usage,
    }
}

pub(crate) fn render(line: &Line) -> String {
    let mut text = serde_json::to_string(line).expect("a line is made of strings and numbers");
    text.push('\n');
    text
}

pub(crate) fn parse(path: &Path, bytes: &[u8]) -> Result<(JournalContent, Option<Header>), RuntimeError> {
    let mut content = JournalContent::default();
    if bytes.is_empty() {
        return Ok((content, None));
    }
    let mut lines = bytes.split_inclusive(|byte| *byte == b'\n');
    let first = lines.next().unwrap_or_default();
    let header: Header = serde_json::from_slice(first).map_err(|_| RuntimeError::Format {
        path: path.display().to_string(),
        found: "unknown".to_owned(),
        known: FORMAT,
    })?;
    if header.bosun_agent_journal != FORMAT {
        return Err(RuntimeError::Format {
            path: path.display().to_string(),
            found: header.bosun_agent_journal.to_string(),
            known: FORMAT,
        });
    }
    for (number, line) in lines.enumerate() {
        let complete = line.ends_with(b"\n");
        match serde_json::from_slice::<Line>(line) {
            Ok(line) if complete => content.apply(line),
            Ok(_) | Err(_) => {
                let path = path.display();
                tracing::warn!(%path, line = number + 2, "the record of containers is damaged from this line on; the rest is ignored");
                break;
            }
        }
    }
    Ok((content, Some(header)))
}

fn nanoseconds(time: bosun_host::WallTime) -> i64 {
    time.timestamp_nanos_opt().unwrap_or(i64::MAX)
}

pub(crate) fn wall(nanoseconds: i64) -> bosun_host::WallTime {
    bosun_host::WallTime::from_timestamp_nanos(nanoseconds)
}
