//! Writes container output and reads it back: records, rotation, last lines, following.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bosun_host::{Host, OpenMode, WallTime};
use bosun_proto::output_gap;
use tokio::sync::mpsc;

use super::filter::Stream;
use super::writer::LogWriter;
use super::{AddedOutput, Follow, rotated_path, run_of, run_path};
use crate::container::ContainerId;
use crate::logs::early_output::EarlyOutput;
use crate::logs::{LogRequest, LogStream};
use crate::streams::ExecOutput;

fn id(run: u32) -> ContainerId {
    ContainerId {
        pod_uid: "uid".into(),
        container: "main".into(),
        run,
    }
}

fn at(seconds: i64) -> WallTime {
    WallTime::from_timestamp(seconds, 123_456_789).unwrap()
}

fn root() -> &'static Path {
    Path::new("/logs")
}

fn host() -> Host {
    bosun_host_testing::host(1, at(0)).0
}

fn output(host: &Host, run: u32) -> LogWriter {
    LogWriter::new(Arc::clone(&host.disk), root(), &id(run))
}

fn open(host: &Host, run: u32, follow: Option<Follow>, request: &LogRequest) -> LogStream {
    super::read(&host.disk, run_path(root(), &id(run)), follow, request)
}

async fn all(mut stream: LogStream) -> String {
    let mut text = Vec::new();
    while let Some(chunk) = stream.recv().await {
        text.extend_from_slice(&chunk.unwrap());
    }
    String::from_utf8(text).unwrap()
}

/// The text without newlines, and with `!` for each gap mark.
fn short(text: &str) -> String {
    text.lines()
        .map(|line| {
            if line.starts_with(output_gap::PREFIX) {
                "!"
            } else {
                line
            }
        })
        .collect()
}

async fn read(host: &Host, run: u32, request: LogRequest) -> String {
    all(open(host, run, None, &request)).await
}

#[tokio::test]
async fn records_carry_time_stream_and_flag() {
    let host = host();
    let mut out = output(&host, 0);
    out.append(Stream::Stdout, b"one\ntw", at(0));
    out.append(Stream::Stderr, b"bad\n", at(1));
    out.append(Stream::Stdout, b"o\nrest", at(2));
    out.close(at(3));
    let text = String::from_utf8(host.disk.read(&run_path(root(), &id(0))).unwrap()).unwrap();
    assert_eq!(
        text,
        "1970-01-01T00:00:00.123456789Z stdout F one\n\
         1970-01-01T00:00:01.123456789Z stderr F bad\n\
         1970-01-01T00:00:02.123456789Z stdout F two\n\
         1970-01-01T00:00:03.123456789Z stdout P rest\n"
    );
    let all = LogRequest::default();
    assert_eq!(read(&host, 0, all).await, "one\nbad\ntwo\nrest");
}

/// containerd sends an attached client only new output.
#[tokio::test]
async fn earlier_output_comes_from_the_file_for_an_attached_client() {
    for (tty, line_end) in [(false, "\n"), (true, "\r\n")] {
        let host = host();
        let mut out = output(&host, 0);
        out.append(Stream::Stdout, b"one\n", at(0));
        out.append(Stream::Stderr, b"bad\n", at(1));
        let path = run_path(root(), &id(0));
        let (early, mut added) = AddedOutput::with_earlier(&*host.disk, &path, tty).unwrap();
        let mut new = AddedOutput::from_now(&*host.disk, &path, tty).unwrap();
        let one = ExecOutput::Stdout(format!("one{line_end}").into());
        let bad = ExecOutput::Stderr(format!("bad{line_end}").into());
        assert_eq!(pieces(early).await, [one, bad]);
        out.append(Stream::Stdout, b"two\n", at(2));
        for added in [&mut added, &mut new] {
            let mut later = EarlyOutput::default();
            added.read_into(&mut later).unwrap();
            let two = ExecOutput::Stdout(format!("two{line_end}").into());
            assert_eq!(pieces(later).await, [two]);
        }
    }
}

/// What a client gets of this output.
async fn pieces(early: EarlyOutput) -> Vec<ExecOutput> {
    let (sender, mut output) = mpsc::channel(8);
    assert!(early.send(&sender).await);
    drop(sender);
    let mut pieces = Vec::new();
    while let Some(piece) = output.recv().await {
        pieces.push(piece.unwrap());
    }
    pieces
}

#[tokio::test]
async fn a_silent_first_run_leaves_no_file_and_reads_as_empty() {
    let host = host();
    output(&host, 0).close(at(1));
    assert!(host.disk.read(&run_path(root(), &id(0))).is_err());
    assert_eq!(read(&host, 0, LogRequest::default()).await, "");
}

#[tokio::test]
async fn a_restart_creates_a_file_and_removes_the_run_before_the_last() {
    let host = host();
    for run in 0..4 {
        let mut out = output(&host, run);
        if run != 3 {
            out.append(Stream::Stdout, b"x\n", at(0));
        }
        out.close(at(1));
    }
    let names = host.disk.list(Path::new("/logs/uid")).unwrap();
    assert_eq!(names, ["main.2.log", "main.3.log"]);
    assert_eq!(run_of("main.3.log", "main"), Some(3));
    assert_eq!(run_of("main.3.log.1", "main"), None);
    assert_eq!(run_of("main.3.log", "mai"), None);
}

#[tokio::test]
async fn long_lines_are_cut_and_read_back_whole() {
    let host = host();
    let line = "y".repeat(100_000);
    let mut out = output(&host, 0);
    for piece in format!("{line}\nend\n").as_bytes().chunks(7_001) {
        out.append(Stream::Stdout, piece, at(0));
    }
    out.close(at(1));
    assert_eq!(
        read(&host, 0, LogRequest::default()).await,
        format!("{line}\nend\n")
    );
    let tail = LogRequest {
        tail_lines: Some(1),
        ..LogRequest::default()
    };
    assert_eq!(read(&host, 0, tail).await, "end\n");
}

#[tokio::test]
async fn tail_since_limit_and_times_select() {
    let host = host();
    let mut out = output(&host, 0);
    for second in 0..5 {
        out.append(Stream::Stdout, format!("line {second}\n").as_bytes(), at(second));
    }
    out.close(at(9));
    let base = LogRequest::default;
    let cases = [
        (
            LogRequest {
                tail_lines: Some(2),
                ..base()
            },
            "line 3\nline 4\n",
        ),
        (
            LogRequest {
                tail_lines: Some(0),
                ..base()
            },
            "",
        ),
        (
            LogRequest {
                tail_lines: Some(99),
                limit_bytes: Some(8),
                ..base()
            },
            "line 0\nl",
        ),
        (
            LogRequest {
                since: Some(at(3)),
                ..base()
            },
            "line 3\nline 4\n",
        ),
        (
            LogRequest {
                since: Some(at(3)),
                tail_lines: Some(1),
                ..base()
            },
            "line 4\n",
        ),
        (
            LogRequest {
                timestamps: true,
                tail_lines: Some(1),
                ..base()
            },
            "1970-01-01T00:00:04.123456789Z line 4\n",
        ),
    ];
    for (request, expected) in cases {
        assert_eq!(read(&host, 0, request.clone()).await, expected, "{request:?}");
    }
}

/// The last two lines of a container that wrote without a pause came with a million more.
#[tokio::test]
async fn output_that_arrives_during_a_read_is_not_read() {
    let host = host();
    let mut out = output(&host, 0);
    let long = "x".repeat(10_000);
    for second in 0..20 {
        out.append(Stream::Stdout, format!("{long}\n").as_bytes(), at(second));
    }
    let follow = Some(Follow::Notified(out.progress()));
    let mut receiver = open(&host, 0, follow, &LogRequest::default());
    let mut length = receiver.recv().await.unwrap().unwrap().len();
    out.append(Stream::Stdout, b"later\n", at(30));
    while let Some(piece) = receiver.recv().await {
        length += piece.unwrap().len();
    }
    assert_eq!(length, 20 * (long.len() + 1));
}

#[tokio::test]
async fn a_full_file_is_rotated_and_both_are_read() {
    let host = host();
    let mut out = output(&host, 0).with_file_bytes_max(100);
    for second in 0..6 {
        out.append(Stream::Stdout, format!("line {second}\n").as_bytes(), at(second));
    }
    out.close(at(9));
    assert!(host.disk.read(&rotated_path(&run_path(root(), &id(0)))).is_ok());
    // Two records fit into a file, so the first two are gone. Only a reader that has asked for them sees a gap.
    for (tail_lines, since, expected) in [
        (None, None, "!2345"),
        (Some(5), None, "!2345"),
        (Some(4), None, "2345"),
        (None, Some(at(1)), "!2345"),
        (None, Some(at(3)), "345"),
    ] {
        let request = LogRequest {
            tail_lines,
            since,
            ..LogRequest::default()
        };
        assert_eq!(
            short(&read(&host, 0, request).await).replace("line ", ""),
            expected
        );
    }
}

/// A time in the middle of a line would reach readers as output.
#[tokio::test]
async fn a_time_stands_only_at_the_beginning_of_a_line() {
    let host = host();
    let mut out = output(&host, 0);
    out.append(Stream::Stdout, b"a", at(0));
    out.append(Stream::Stderr, b"b", at(0));
    out.close(at(1));
    let request = LogRequest {
        timestamps: true,
        ..LogRequest::default()
    };
    assert_eq!(read(&host, 0, request).await, "1970-01-01T00:00:01.123456789Z ab");
}

#[tokio::test]
async fn following_sees_every_line_across_a_rotation_and_ends_with_the_run() {
    let host = host();
    let mut out = output(&host, 0).with_file_bytes_max(100);
    let request = LogRequest {
        follow: true,
        ..LogRequest::default()
    };
    let follow = Some(Follow::Notified(out.progress()));
    let mut receiver = open(&host, 0, follow, &request);
    for second in 0..7 {
        let line = format!("line {second}\n");
        out.append(Stream::Stdout, line.as_bytes(), at(second));
        assert_eq!(receiver.recv().await.unwrap().unwrap(), line.as_bytes());
    }
    out.close(at(9));
    assert!(receiver.recv().await.is_none());
}

#[tokio::test]
async fn a_slow_follower_gets_each_line_once_or_a_gap() {
    // Two records fit into a file.
    for (written, expected) in [(4, "123"), (6, "12345"), (8, "1!4567"), (9, "1!678")] {
        let host = host();
        let mut out = output(&host, 0).with_file_bytes_max(100);
        let request = LogRequest {
            follow: true,
            ..LogRequest::default()
        };
        let mut stream = open(&host, 0, Some(Follow::Notified(out.progress())), &request);
        out.append(Stream::Stdout, b"0\n", at(0));
        assert_eq!(stream.recv().await.unwrap().unwrap(), "0\n");
        for second in 1..written {
            out.append(Stream::Stdout, format!("{second}\n").as_bytes(), at(second));
        }
        out.close(at(9));
        assert_eq!(short(&all(stream).await), expected);
    }
}

/// Only the supervisor's log mentioned that.
#[tokio::test]
async fn output_lost_on_a_full_disk_is_marked() {
    let (host, disk) = bosun_host_testing::host(1, at(0));
    let mut out = output(&host, 0);
    out.append(Stream::Stdout, b"one\n", at(0));
    disk.set_capacity(Some(disk.used()));
    out.append(Stream::Stdout, b"two\nthree\n", at(1));
    out.append(Stream::Stdout, b"four\n", at(2));
    disk.set_capacity(None);
    out.append(Stream::Stdout, b"five\n", at(3));
    let text = read(&host, 0, LogRequest::default()).await;
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!((lines.len(), lines[0], lines[2]), (3, "one", "five"), "{text}");
    assert!(lines[1].contains("3 lines of output are lost"), "{text}");
    disk.set_capacity(Some(disk.used()));
    out.append(Stream::Stdout, b"six\n", at(4));
    let closed = out.close(at(5));
    let missing = closed.missing.unwrap();
    assert!(missing.contains("last 1 lines"), "{missing}");
    assert_eq!(short(&read(&host, 0, LogRequest::default()).await), "one!five!");
}

/// A log as containerd writes it: times in the zone of the node, and not always with nanoseconds.
fn write(host: &Host, path: &Path, text: &str) {
    host.disk.create_directory(path.parent().unwrap()).unwrap();
    host.disk.write_atomically(path, text.as_bytes()).unwrap();
}

#[tokio::test]
async fn lines_of_an_engine_are_put_together_over_both_files_and_picked() {
    let host = host();
    let path = run_path(root(), &id(0));
    let older = "2026-01-01T00:00:01Z stdout F one\n2026-01-01T00:00:02.5Z stderr P tw\n";
    write(&host, &rotated_path(&path), older);
    let newer = "2026-01-01T00:00:02.6Z stderr F o\n2026-01-01T01:00:03+01:00 stdout F three\nbroken";
    write(&host, &path, newer);
    assert_eq!(read(&host, 0, LogRequest::default()).await, "one\ntwo\nthree\n");
    let tail = LogRequest {
        tail_lines: Some(2),
        limit_bytes: Some(5),
        ..LogRequest::default()
    };
    assert_eq!(read(&host, 0, tail).await, "two\nt");
    let since = LogRequest {
        since: WallTime::from_timestamp(1_767_225_603, 0),
        timestamps: true,
        ..LogRequest::default()
    };
    assert_eq!(
        read(&host, 0, since).await,
        "2026-01-01T00:00:03.000000000Z three\n"
    );
}

/// The new file was taken for the old one as soon as it was longer.
#[tokio::test]
async fn a_file_that_an_engine_has_rotated_is_noticed() {
    let host = host();
    let path = run_path(root(), &id(0));
    let line = |second: u32| format!("2026-01-01T00:00:{second:02}.000000001Z stdout F {second}\n");
    write(&host, &path, &line(1));
    let ended = Arc::new(AtomicBool::new(false));
    let has_ended = Arc::clone(&ended);
    let request = LogRequest {
        follow: true,
        ..LogRequest::default()
    };
    let follow = Follow::Polled(Box::new(move || !has_ended.load(Ordering::SeqCst)));
    let mut stream = open(&host, 0, Some(follow), &request);
    assert_eq!(stream.recv().await.unwrap().unwrap(), "1\n");
    // The engine still writes to the old file, until it opens a new one.
    host.disk.rename(&path, &rotated_path(&path)).unwrap();
    let old = host.disk.open(&rotated_path(&path), OpenMode::Write).unwrap();
    old.write_at(line(1).len() as u64, line(2).as_bytes()).unwrap();
    write(&host, &path, &(line(3) + &line(4) + &line(5)));
    ended.store(true, Ordering::SeqCst);
    assert_eq!(all(stream).await, "2\n3\n4\n5\n");
}
