//! Selects the runs and lines for an answer. Pure.

use std::collections::BTreeMap;

use bosun_core::refusal::Refusal;
use bosun_host::WallTime;
use bosun_proto::api::{FindTailsRequest, FindTailsResponse, LogsRequest, Tail as RetainedLog};
use bosun_proto::{Time, output_gap};
use bytes::Bytes;

/// The most output in one answer, in bytes.
pub(crate) const FOUND_BYTES_MAX: usize = 32 << 20;

/// Whether a run belongs to the requested pod or owner.
pub(super) fn is_selected(retained_log: &RetainedLog, wanted: &FindTailsRequest) -> bool {
    let uid = if wanted.pod.is_empty() {
        (&retained_log.owner_kind, &retained_log.owner_name) == (&wanted.owner_kind, &wanted.owner_name)
    } else {
        retained_log.pod == wanted.pod
    };
    uid && retained_log.namespace == wanted.namespace
        && (wanted.uid.is_empty() || *uid_of(retained_log, wanted) == wanted.uid)
}

/// The uid of the requested pod or owner in this run.
fn uid_of<'a>(retained_log: &'a RetainedLog, wanted: &FindTailsRequest) -> &'a String {
    if wanted.pod.is_empty() {
        &retained_log.owner_uid
    } else {
        &retained_log.pod_uid
    }
}

/// Combines the answers of several servers: each run once, and only of the latest pod or owner with the name.
pub(super) fn merge(answers: Vec<FindTailsResponse>, wanted: &FindTailsRequest) -> FindTailsResponse {
    let mut more = answers.iter().any(|answer| answer.more);
    let mut runs: BTreeMap<_, RetainedLog> = BTreeMap::new();
    for retained_log in answers.into_iter().flat_map(|answer| answer.tails) {
        let run = (
            retained_log.pod_uid.clone(),
            retained_log.container.clone(),
            retained_log.run,
        );
        // A restarted agent may send a run again, with fewer lines. A run that could not be read at first comes as a cut one.
        let known = runs.get(&run);
        let worth = |run: &RetainedLog| (run.lines.len(), !run.cut);
        if known.is_none_or(|known| worth(known) < worth(&retained_log)) {
            runs.insert(run, retained_log);
        }
    }
    let mut retained_logs: Vec<RetainedLog> = runs.into_values().collect();
    retained_logs.sort_by_key(|retained_log| retained_log.finished_at);
    if let Some(last) = retained_logs
        .last()
        .map(|retained_log| uid_of(retained_log, wanted).clone())
    {
        retained_logs.retain(|retained_log| *uid_of(retained_log, wanted) == last);
    }
    let mut bytes = 0;
    let fitting = retained_logs.iter().rev().take_while(|retained_log| {
        bytes += retained_log.lines.len();
        bytes <= FOUND_BYTES_MAX
    });
    let surplus = retained_logs.len() - fitting.count();
    more |= surplus > 0;
    retained_logs.drain(..surplus);
    FindTailsResponse {
        tails: retained_logs,
        more,
    }
}

/// The run that a request selects; `None` if its container wrote nothing. With `run`, only that one.
pub(super) fn choose_run<'a>(
    retained_logs: &'a [RetainedLog],
    request: &LogsRequest,
    run: Option<u32>,
) -> Result<Option<&'a RetainedLog>, Refusal> {
    let mut containers: Vec<&str> = retained_logs
        .iter()
        .map(|retained_log| retained_log.container.as_str())
        .collect();
    containers.sort_unstable();
    containers.dedup();
    let default = retained_logs
        .first()
        .map_or("", |retained_log| &retained_log.default_container);
    let container = match (request.container.as_str(), default, containers.as_slice()) {
        ("", "", [only]) => only,
        ("", "", _) => {
            let (pod, containers) = (&request.pod, containers.join(", "));
            let message = format!("pod \"{pod}\" had several containers; name one of: {containers}");
            return Err(Refusal::BadRequest(message));
        }
        ("", default, _) => default,
        (name, ..) => name,
    };
    let mut runs: Vec<&RetainedLog> = retained_logs
        .iter()
        .filter(|retained_log| retained_log.container == container)
        .collect();
    if let Some(run) = run {
        return Ok(runs.into_iter().find(|retained_log| retained_log.run == run));
    }
    runs.sort_by_key(|retained_log| std::cmp::Reverse(retained_log.run));
    let Some(retained_log) = runs.get(usize::from(request.previous)) else {
        if !request.previous && (request.container.is_empty() || request.container == default) {
            // The container ended successfully and wrote nothing.
            return Ok(None);
        }
        let (pod, containers) = (&request.pod, containers.join(", "));
        return Err(Refusal::BadRequest(format!(
            "pod \"{pod}\" has gone, and no such output of its container {container} was kept; there is some of: {containers}"
        )));
    };
    Ok(Some(retained_log))
}

/// The lines of a run, after a gap mark if they are only the last ones.
pub(crate) fn marked_lines(retained_log: &RetainedLog) -> Bytes {
    if !retained_log.cut {
        return retained_log.lines.clone();
    }
    let ended = retained_log.finished_at.unwrap_or_default().into();
    let time = split_timestamp(&retained_log.lines).0.unwrap_or(ended);
    let mark = output_gap::mark(
        Some(time),
        "neither the node nor an archive delivers it, and the servers keep at most the last 64 KiB",
    );
    [mark.as_bytes(), &retained_log.lines[..]].concat().into()
}

/// Whether a request selects the first of these lines.
pub(super) fn selects_first_line(lines: &Bytes, request: &LogsRequest, now: WallTime) -> bool {
    let unchanged = LogsRequest {
        timestamps: true,
        limit_bytes: None,
        ..request.clone()
    };
    select_lines(lines, &unchanged, now).len() == lines.len()
}

/// The lines that a request selects.
pub(super) fn select_lines(lines: &Bytes, request: &LogsRequest, now: WallTime) -> Bytes {
    let young = |seconds: i64| Time::from(now).plus_seconds(seconds.saturating_neg());
    let since = request.since_time.or(request.since_seconds.map(young));
    let is_young =
        |time: Option<WallTime>| since.is_none_or(|since| time.is_none_or(|time| Time::from(time) >= since));
    let lines: Vec<_> = lines
        .split_inclusive(|byte| *byte == b'\n')
        .map(split_timestamp)
        .collect();
    let mut lines: Vec<_> = lines.into_iter().filter(|(time, ..)| is_young(*time)).collect();
    if let Some(count) = request.tail_lines.and_then(|count| usize::try_from(count).ok()) {
        lines.drain(..lines.len().saturating_sub(count));
    }
    let shown = |(_, whole, text): (_, &[u8], &[u8])| {
        if request.timestamps {
            whole.to_vec()
        } else {
            text.to_vec()
        }
    };
    let mut text: Vec<u8> = lines.into_iter().flat_map(shown).collect();
    if let Some(bytes) = request.limit_bytes.and_then(|bytes| usize::try_from(bytes).ok()) {
        text.truncate(bytes);
    }
    text.into()
}

/// Splits a line into its time, the whole line, and the text after the time. The second part of an overlong line has no
/// time.
fn split_timestamp(line: &[u8]) -> (Option<WallTime>, &[u8], &[u8]) {
    let parts = line.iter().position(|byte| *byte == b' ').and_then(|space| {
        let time = std::str::from_utf8(&line[..space]).ok()?.parse().ok()?;
        Some((Some(time), line, &line[space + 1..]))
    });
    parts.unwrap_or((None, line, line))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn retained_log(uid: &str, container: &str, run: u32, at: i64, text: &'static str) -> RetainedLog {
        RetainedLog {
            pod: "p".into(),
            pod_uid: uid.into(),
            container: container.into(),
            run,
            finished_at: Some(WallTime::from_timestamp(at, 0).unwrap().into()),
            lines: text.into(),
            ..RetainedLog::default()
        }
    }

    fn shown(retained_logs: &[RetainedLog], request: LogsRequest) -> Result<String, String> {
        let now = "2026-01-01T00:01:00Z".parse().unwrap();
        match choose_run(retained_logs, &request, None) {
            Ok(retained_log) => {
                let text = retained_log.map(|retained_log| select_lines(&retained_log.lines, &request, now));
                Ok(String::from_utf8(text.unwrap_or_default().to_vec()).unwrap())
            }
            Err(refusal) => Err(format!("{refusal:?}")),
        }
    }

    #[test]
    fn what_a_request_asks_for_is_cut_out_of_the_last_run() {
        const LINES: &str = "2026-01-01T00:00:10.000000000Z a b\n2026-01-01T00:00:50.000000000Z\n2026-01-01T00:00:50.000000000Z c\n";
        let retained_logs = [
            retained_log("u", "main", 0, 1, "2026-01-01T00:00:01.0Z old\n"),
            retained_log("u", "main", 1, 2, LINES),
        ];
        let all = LogsRequest::default;
        for (request, expected) in [
            (all(), "a b\n2026-01-01T00:00:50.000000000Z\nc\n"),
            (
                LogsRequest {
                    timestamps: true,
                    ..all()
                },
                LINES,
            ),
            (
                LogsRequest {
                    previous: true,
                    ..all()
                },
                "old\n",
            ),
            (
                LogsRequest {
                    tail_lines: Some(1),
                    ..all()
                },
                "c\n",
            ),
            (
                LogsRequest {
                    since_seconds: Some(10),
                    tail_lines: Some(9),
                    ..all()
                },
                "2026-01-01T00:00:50.000000000Z\nc\n",
            ),
            (
                LogsRequest {
                    since_time: Some("2026-01-01T00:00:10.5Z".parse().unwrap()),
                    ..all()
                },
                "2026-01-01T00:00:50.000000000Z\nc\n",
            ),
            (
                LogsRequest {
                    since_time: Some("2026-01-01T00:00:10Z".parse().unwrap()),
                    tail_lines: Some(3),
                    ..all()
                },
                "a b\n2026-01-01T00:00:50.000000000Z\nc\n",
            ),
            (
                LogsRequest {
                    limit_bytes: Some(2),
                    ..all()
                },
                "a ",
            ),
        ] {
            assert_eq!(
                shown(&retained_logs, request.clone()).unwrap(),
                expected,
                "{request:?}"
            );
        }
    }

    #[test]
    fn a_container_is_named_or_the_default_or_the_only_one() {
        let mut retained_logs = [
            retained_log("u", "a", 0, 1, "A"),
            retained_log("u", "b", 0, 2, "B"),
        ];
        let of = |container: &str| LogsRequest {
            container: container.into(),
            ..LogsRequest::default()
        };
        assert_eq!(shown(&retained_logs, of("b")).unwrap(), "B");
        assert_eq!(shown(&retained_logs[..1], of("")).unwrap(), "A");
        assert!(shown(&retained_logs, of("")).unwrap_err().contains("a, b"));
        assert!(shown(&retained_logs, of("c")).unwrap_err().contains("a, b"));
        let of_run = |run| choose_run(&retained_logs, &of("b"), Some(run)).unwrap();
        assert_eq!((of_run(0), of_run(1)), (Some(&retained_logs[1]), None));
        for retained_log in &mut retained_logs {
            retained_log.default_container = "silent".into();
        }
        assert_eq!(shown(&retained_logs, of("")).unwrap(), "");
    }

    #[test]
    fn the_answers_of_servers_become_one() {
        let answer = |retained_logs: &[RetainedLog]| FindTailsResponse {
            tails: retained_logs.to_vec(),
            more: false,
        };
        let old = retained_log("old", "main", 0, 1, "old");
        let (first, second) = (
            retained_log("new", "main", 0, 2, "1"),
            retained_log("new", "main", 1, 3, "2"),
        );
        let brought_again = retained_log("new", "main", 0, 2, "");
        let wanted = FindTailsRequest {
            pod: "p".into(),
            ..FindTailsRequest::default()
        };
        let answers = vec![
            answer(&[second.clone(), old]),
            answer(&[brought_again, first.clone()]),
        ];
        assert_eq!(merge(answers, &wanted).tails, [first, second]);
    }
}
