//! Converts between the types of the runtime and the messages of the supervisor's protocol.

mod container_state;
mod start_request;

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use bosun_host::WallTime;
use bosun_proto::supervisor as wire;
use bytes::Bytes;

pub(super) use self::container_state::{decode_inventory, decode_state, encode_event, encode_inventory};
pub(super) use self::start_request::{decode_alias, decode_start, encode_alias, encode_start};
use crate::container::ContainerId;
use crate::logs::LogRequest;
use crate::streams::{ExecRequest, TerminalSize};

pub(super) fn encode_id(id: &ContainerId) -> wire::ContainerId {
    wire::ContainerId {
        pod_uid: id.pod_uid.to_string(),
        container: id.container.to_string(),
        run: id.run,
    }
}

pub(super) fn decode_id(id: Option<wire::ContainerId>) -> ContainerId {
    let id = id.unwrap_or_default();
    ContainerId {
        pod_uid: id.pod_uid.into(),
        container: id.container.into(),
        run: id.run,
    }
}

pub(super) fn encode_log_request(request: &LogRequest) -> wire::LogQuery {
    wire::LogQuery {
        pod_uid: request.pod_uid.to_string(),
        container: request.container.to_string(),
        run: request.run,
        previous: request.previous,
        follow: request.follow,
        tail_lines: request.tail_lines,
        since: request.since.map(nanoseconds),
        timestamps: request.timestamps,
        limit_bytes: request.limit_bytes,
    }
}

pub(super) fn decode_log_request(query: wire::LogQuery) -> LogRequest {
    LogRequest {
        pod_uid: query.pod_uid.into(),
        container: query.container.into(),
        run: query.run,
        previous: query.previous,
        follow: query.follow,
        tail_lines: query.tail_lines,
        since: query.since.map(wall),
        timestamps: query.timestamps,
        limit_bytes: query.limit_bytes,
    }
}

pub(super) fn encode_exec_request(request: ExecRequest) -> wire::ExecQuery {
    wire::ExecQuery {
        id: Some(encode_id(&request.id)),
        command: request.command.iter().map(encode_bytes).collect(),
        stdin: request.stdin,
        tty: request.tty,
    }
}

pub(super) fn decode_exec_request(query: wire::ExecQuery) -> ExecRequest {
    ExecRequest {
        id: decode_id(query.id),
        command: query.command.into_iter().map(decode_bytes).collect(),
        stdin: query.stdin,
        tty: query.tty,
    }
}

pub(super) fn encode_size(size: TerminalSize) -> wire::WindowSize {
    wire::WindowSize {
        columns: size.columns.into(),
        rows: size.rows.into(),
    }
}

pub(super) fn decode_size(size: wire::WindowSize) -> TerminalSize {
    let fit = |number: u32| u16::try_from(number).unwrap_or(u16::MAX);
    TerminalSize {
        columns: fit(size.columns),
        rows: fit(size.rows),
    }
}

fn encode_bytes(word: &OsString) -> Bytes {
    Bytes::copy_from_slice(word.as_bytes())
}

fn decode_bytes(bytes: Bytes) -> OsString {
    OsString::from_vec(bytes.into())
}

/// Times before 1677 and after 2262 do not fit, and become the first or the last one that does.
fn nanoseconds(time: WallTime) -> i64 {
    let nearest = if time < WallTime::UNIX_EPOCH {
        i64::MIN
    } else {
        i64::MAX
    };
    time.timestamp_nanos_opt().unwrap_or(nearest)
}

fn wall(nanoseconds: i64) -> WallTime {
    WallTime::from_timestamp_nanos(nanoseconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_request_comes_out_as_it_went_in() {
        let request = LogRequest {
            pod_uid: "pod".into(),
            container: "main".into(),
            run: Some(1),
            previous: true,
            follow: true,
            tail_lines: Some(2),
            since: Some(wall(5)),
            timestamps: true,
            limit_bytes: Some(9),
        };
        assert_eq!(decode_log_request(encode_log_request(&request)), request);
    }

    #[test]
    fn a_time_that_is_too_early_for_nanoseconds_stays_early() {
        let first: WallTime = "0001-01-01T00:00:00Z".parse().unwrap();
        assert!(wall(nanoseconds(first)) < wall(0));
    }
}
