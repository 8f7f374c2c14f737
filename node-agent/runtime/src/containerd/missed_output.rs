//! Output that containerd did not send to an attached client.
//!
//! containerd accepts the streams of a client, and connects them to the container a moment later. It does not report
//! when. On a busy machine, the container may write something in between, such as the response to the client's first
//! input. That is only in the container's log, so the client gets it from there.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::logs::AddedOutput;
use crate::logs::early_output::EarlyOutput;
use crate::streams::{Exec, OUTPUT_CHUNKS_MAX, pass_on};

/// containerd writes output to the log and sends it to clients at the same time. If it is in the log for this long and
/// nothing has been sent, then it will not be sent.
const OVERDUE: Duration = Duration::from_secs(1);

/// Puts what containerd does not send before what it sends. `log` begins before the client was attached.
pub(super) fn add_missed(mut log: AddedOutput, attached: Exec) -> Exec {
    let Exec { input, mut output } = attached;
    let (sender, whole) = mpsc::channel(OUTPUT_CHUNKS_MAX);
    bosun_host::spawn(async move {
        let mut missed = EarlyOutput::default();
        let first = loop {
            let next = tokio::select! {
                next = timeout(OVERDUE, output.recv()) => next,
                () = sender.closed() => return,
            };
            if next.is_err() && !missed.is_empty() {
                break None;
            }
            if let Err(error) = log.read_into(&mut missed) {
                tracing::debug!(%error, "cannot read the log of a container for an attached client");
            }
            if let Ok(first) = next {
                break first;
            }
        };
        if let Some(Ok(first)) = &first {
            missed.end_before(first);
        }
        if !missed.send(&sender).await {
            return;
        }
        if let Some(first) = first
            && sender.send(first).await.is_err()
        {
            return;
        }
        pass_on(&mut output, &sender).await;
    });
    Exec { input, output: whole }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use bosun_host::{OpenMode, WallTime};

    use super::*;
    use crate::streams::ExecOutput;

    /// A client waited for ever for the response to its first input.
    #[tokio::test(start_paused = true)]
    async fn output_that_containerd_does_not_send_comes_from_the_log() {
        for (logged, sent, expected) in [
            ("a\n", None, "a\n"),
            ("a\nb\n", Some("b\n"), "a\nb\n"),
            ("b\n", Some("b\n"), "b\n"),
            ("", Some("prompt"), "prompt"),
        ] {
            let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
            let path = Path::new("/logs/main.0.log");
            host.disk.create_directory(Path::new("/logs")).unwrap();
            let file = host.disk.open(path, OpenMode::CreateNew).unwrap();
            let log = AddedOutput::from_now(&*host.disk, path, false).unwrap();
            let (engine, output) = mpsc::channel(1);
            let input = mpsc::channel(1).0;
            let mut attached = add_missed(log, Exec { input, output });
            let records = logged
                .lines()
                .map(|line| format!("2026-01-01T00:00:01Z stdout F {line}\n"));
            let records = records.collect::<Vec<_>>().concat();
            file.write_at(0, records.as_bytes()).unwrap();
            if let Some(sent) = sent {
                engine.send(Ok(ExecOutput::Stdout(sent.into()))).await.unwrap();
            }
            let mut received = String::new();
            while received.len() < expected.len() {
                let Some(Ok(ExecOutput::Stdout(data))) = attached.output.recv().await else {
                    panic!("{received:?}");
                };
                received += std::str::from_utf8(&data).unwrap();
            }
            assert_eq!(received, expected);
            engine.send(Ok(ExecOutput::Ended(3))).await.unwrap();
            assert_eq!(
                attached.output.recv().await.unwrap().unwrap(),
                ExecOutput::Ended(3)
            );
        }
    }
}
