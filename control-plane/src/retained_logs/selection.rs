//! Selects the runs and lines for an answer. Pure.

use std::collections::BTreeMap;

use bosun_core::refusal::Refusal;
use bosun_host::WallTime;
use bosun_proto::Time;
use bosun_proto::api::{FindTailsRequest, FindTailsResponse, LogsRequest, Tail};
use bytes::Bytes;

/// The most output in one answer, in bytes.
pub(crate) const FOUND_BYTES_MAX: usize = 32 << 20;

/// Whether a run belongs to the requested pod or owner.
pub(super) fn is_selected(tail: &Tail, wanted: &FindTailsRequest) -> bool {
    let uid = if wanted.pod.is_empty() {
        (&tail.owner_kind, &tail.owner_name) == (&wanted.owner_kind, &wanted.owner_name)
    } else {
        tail.pod == wanted.pod
    };
    uid && tail.namespace == wanted.namespace
        && (wanted.uid.is_empty() || *uid_of(tail, wanted) == wanted.uid)
}

/// The uid of the requested pod or owner in this run.
fn uid_of<'a>(tail: &'a Tail, wanted: &FindTailsRequest) -> &'a String {
    if wanted.pod.is_empty() {
        &tail.owner_uid
    } else {
        &tail.pod_uid
    }
}

/// Combines the answers of several servers: each run once, and only of the latest pod or owner with the name.
pub(super) fn merge(answers: Vec<FindTailsResponse>, wanted: &FindTailsRequest) -> FindTailsResponse {
    let mut more = answers.iter().any(|answer| answer.more);
    let mut runs: BTreeMap<_, Tail> = BTreeMap::new();
    for tail in answers.into_iter().flat_map(|answer| answer.tails) {
        let run = (tail.pod_uid.clone(), tail.container.clone(), tail.run);
        // A restarted agent may send a run again, with fewer lines.
        let known = runs.get(&run);
        if known.is_none_or(|known| known.lines.len() < tail.lines.len()) {
            runs.insert(run, tail);
        }
    }
    let mut tails: Vec<Tail> = runs.into_values().collect();
    tails.sort_by_key(|tail| tail.finished_at);
    if let Some(last) = tails.last().map(|tail| uid_of(tail, wanted).clone()) {
        tails.retain(|tail| *uid_of(tail, wanted) == last);
    }
    let mut bytes = 0;
    let fitting = tails.iter().rev().take_while(|tail| {
        bytes += tail.lines.len();
        bytes <= FOUND_BYTES_MAX
    });
    let surplus = tails.len() - fitting.count();
    more |= surplus > 0;
    tails.drain(..surplus);
    FindTailsResponse { tails, more }
}

/// The run that a request selects; `None` if its container wrote nothing. With `run`, only that one.
pub(super) fn choose_run<'a>(
    tails: &'a [Tail],
    request: &LogsRequest,
    run: Option<u32>,
) -> Result<Option<&'a Tail>, Refusal> {
    let mut containers: Vec<&str> = tails.iter().map(|tail| tail.container.as_str()).collect();
    containers.sort_unstable();
    containers.dedup();
    let default = tails.first().map_or("", |tail| &tail.default_container);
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
    let mut runs: Vec<&Tail> = tails.iter().filter(|tail| tail.container == container).collect();
    if let Some(run) = run {
        return Ok(runs.into_iter().find(|tail| tail.run == run));
    }
    runs.sort_by_key(|tail| std::cmp::Reverse(tail.run));
    let Some(tail) = runs.get(usize::from(request.previous)) else {
        if !request.previous && (request.container.is_empty() || request.container == default) {
            // The container ended successfully and wrote nothing.
            return Ok(None);
        }
        let (pod, containers) = (&request.pod, containers.join(", "));
        return Err(Refusal::BadRequest(format!(
            "pod \"{pod}\" has gone, and no such output of its container {container} was kept; there is some of: {containers}"
        )));
    };
    Ok(Some(tail))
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

    fn tail(uid: &str, container: &str, run: u32, at: i64, text: &'static str) -> Tail {
        Tail {
            pod: "p".into(),
            pod_uid: uid.into(),
            container: container.into(),
            run,
            finished_at: Some(WallTime::from_timestamp(at, 0).unwrap().into()),
            lines: text.into(),
            ..Tail::default()
        }
    }

    fn shown(tails: &[Tail], request: LogsRequest) -> Result<String, String> {
        let now = "2026-01-01T00:01:00Z".parse().unwrap();
        match choose_run(tails, &request, None) {
            Ok(tail) => {
                let text = tail.map(|tail| select_lines(&tail.lines, &request, now));
                Ok(String::from_utf8(text.unwrap_or_default().to_vec()).unwrap())
            }
            Err(refusal) => Err(format!("{refusal:?}")),
        }
    }

    #[test]
    fn what_a_request_asks_for_is_cut_out_of_the_last_run() {
        const LINES: &str = "2026-01-01T00:00:10.000000000Z a b\n2026-01-01T00:00:50.000000000Z\n2026-01-01T00:00:50.000000000Z c\n";
        let tails = [
            tail("u", "main", 0, 1, "2026-01-01T00:00:01.0Z old\n"),
            tail("u", "main", 1, 2, LINES),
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
            assert_eq!(shown(&tails, request.clone()).unwrap(), expected, "{request:?}");
        }
    }

    #[test]
    fn a_container_is_named_or_the_default_or_the_only_one() {
        let mut tails = [tail("u", "a", 0, 1, "A"), tail("u", "b", 0, 2, "B")];
        let of = |container: &str| LogsRequest {
            container: container.into(),
            ..LogsRequest::default()
        };
        assert_eq!(shown(&tails, of("b")).unwrap(), "B");
        assert_eq!(shown(&tails[..1], of("")).unwrap(), "A");
        assert!(shown(&tails, of("")).unwrap_err().contains("a, b"));
        assert!(shown(&tails, of("c")).unwrap_err().contains("a, b"));
        let of_run = |run| choose_run(&tails, &of("b"), Some(run)).unwrap();
        assert_eq!((of_run(0), of_run(1)), (Some(&tails[1]), None));
        for tail in &mut tails {
            tail.default_container = "silent".into();
        }
        assert_eq!(shown(&tails, of("")).unwrap(), "");
    }

    #[test]
    fn the_answers_of_servers_become_one() {
        let answer = |tails: &[Tail]| FindTailsResponse {
            tails: tails.to_vec(),
            more: false,
        };
        let old = tail("old", "main", 0, 1, "old");
        let (first, second) = (tail("new", "main", 0, 2, "1"), tail("new", "main", 1, 3, "2"));
        let brought_again = tail("new", "main", 0, 2, "");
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
