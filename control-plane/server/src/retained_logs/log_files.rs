//! The retained logs in the files of this server: a record for each run.

use std::ops::ControlFlow;

use bosun_proto::api::{FindTailsRequest, FindTailsResponse, Tail as RetainedLog};
use prost::Message as _;

use super::selection::{FOUND_BYTES_MAX, is_selected};
use crate::record_files::{FileRecord, RecordFiles, hash};

/// The files with retained logs.
pub(super) type LogFiles = RecordFiles<RetainedLog>;

impl FileRecord for RetainedLog {
    const SUFFIX: &'static str = ".tails";
    const GIVES_WAY: bool = true;
    const IS_DURABLE: bool = false;

    /// The pod and its owner.
    fn keys(&self) -> [u64; 2] {
        [
            hash(&[&self.namespace, &self.pod]),
            hash(&[&self.namespace, &self.owner_kind, &self.owner_name]),
        ]
    }
}

/// The latest matching runs that fit into an answer, unordered.
pub(super) fn find(files: &LogFiles, wanted: &FindTailsRequest) -> FindTailsResponse {
    let FindTailsRequest {
        namespace,
        pod,
        owner_kind,
        owner_name,
        ..
    } = wanted;
    let by_pod = !pod.is_empty();
    let key = if by_pod {
        hash(&[namespace, pod])
    } else {
        hash(&[namespace, owner_kind, owner_name])
    };
    let is_wanted = |[of_pod, of_owner]: &[u64; 2]| key == if by_pod { *of_pod } else { *of_owner };
    let mut found = FindTailsResponse::default();
    let mut bytes = 0;
    files.read_newest(is_wanted, |retained_log| {
        if !is_selected(&retained_log, wanted) {
            return ControlFlow::Continue(());
        }
        bytes += retained_log.encoded_len();
        if bytes > FOUND_BYTES_MAX {
            found.more = true;
            return ControlFlow::Break(());
        }
        found.tails.push(retained_log);
        ControlFlow::Continue(())
    });
    found
}

#[cfg(test)]
#[path = "log_files_tests.rs"]
mod tests;
