//! Collects lines, and writes many at once. A request never waits for the disk.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Host;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::event;
use super::log_file::LogFile;

/// How long a line waits for others. A server that crashes loses the lines of this time.
const WRITE_INTERVAL: Duration = Duration::from_millis(250);

/// Writes lines to a file. Cheap to clone.
#[derive(Clone)]
pub(super) struct LineWriter(Arc<Parts>);

struct Parts {
    host: Host,
    file: LogFile,
    /// The bytes that may wait. When there are more, lines are lost. So the file gets at most four times as many in a second.
    waiting_bytes_max: usize,
    waiting: Mutex<WaitingLines>,
    /// Notified about the first line that waits.
    added: Notify,
    /// Only one task writes at a time.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct WaitingLines {
    text: Vec<u8>,
    count: u64,
    /// Lines that are missing in the file since the last ones were written.
    lost: u64,
}

impl LineWriter {
    /// A writer for the file at `path`. It does nothing before the first line.
    pub(super) fn new(host: &Host, path: PathBuf, waiting_bytes_max: usize) -> Self {
        Self(Arc::new(Parts {
            host: host.clone(),
            file: LogFile::new(&host.disk, path),
            waiting_bytes_max,
            waiting: Mutex::default(),
            added: Notify::new(),
            turn: tokio::sync::Mutex::default(),
        }))
    }

    /// Adds a line, which ends with a line break.
    pub(super) fn add(&self, line: &[u8]) {
        let mut waiting = self.waiting();
        if waiting.text.len() + line.len() > self.0.waiting_bytes_max {
            waiting.lost += 1;
            return;
        }
        let is_first = waiting.text.is_empty();
        waiting.text.extend_from_slice(line);
        waiting.count += 1;
        drop(waiting);
        if is_first {
            self.0.added.notify_one();
        }
    }

    /// Writes what waits, again and again, until `end`.
    pub(super) async fn write_until(self, end: CancellationToken) {
        loop {
            tokio::select! {
                () = end.cancelled() => return,
                () = self.until_due() => self.write().await,
            }
        }
    }

    async fn until_due(&self) {
        self.0.added.notified().await;
        sleep(WRITE_INTERVAL).await;
    }

    /// Writes what waits now.
    pub(super) async fn write(&self) {
        let _turn = self.0.turn.lock().await;
        let (mut text, count, lost) = {
            let mut waiting = self.waiting();
            if waiting.text.is_empty() {
                return;
            }
            let WaitingLines { text, count, lost } = std::mem::take(&mut *waiting);
            (text, count, lost)
        };
        let host = &self.0.host;
        if lost > 0 {
            let id = host.entropy.uuid().to_string();
            text.extend(event::lost_lines(lost, &id, host.clock.wall()));
        }
        let parts = Arc::clone(&self.0);
        let written = host.workers.run("audit-log", move || parts.file.append(&text));
        if let Err(error) = written.await.and_then(|appended| appended) {
            // Logged once until a write succeeds.
            if lost == 0 {
                let path = self.0.file.path().display();
                tracing::warn!(%path, %error, "cannot write the audit log, so lines are missing there");
            }
            self.waiting().lost += count + lost;
        }
    }

    fn waiting(&self) -> MutexGuard<'_, WaitingLines> {
        self.0.waiting.lock()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use bosun_host::{Disk, WallTime};
    use serde_json::Value;

    use super::*;

    const PATH: &str = "/data/audit/audit.log";
    const WAITING_BYTES_MAX: usize = 1 << 10;

    fn lines(disk: &dyn Disk) -> Vec<Value> {
        let text = disk.read(Path::new(PATH)).unwrap();
        let lines = text.split_inclusive(|byte| *byte == b'\n');
        lines.map(|line| serde_json::from_slice(line).unwrap()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn lines_are_on_disk_within_a_second() {
        let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let (writer, end) = (
            LineWriter::new(&host, PATH.into(), WAITING_BYTES_MAX),
            CancellationToken::new(),
        );
        let writing = tokio::spawn(writer.clone().write_until(end.clone()));
        for count in 1..4 {
            writer.add(b"1\n");
            writer.add(b"2\n");
            sleep(Duration::from_secs(1)).await;
            assert_eq!(lines(&disk).len(), 2 * count);
        }
        end.cancel();
        writing.await.unwrap();
        // The last ones, when the server ends.
        writer.add(b"3\n");
        writer.write().await;
        assert_eq!(lines(&disk).len(), 7);
    }

    #[tokio::test(start_paused = true)]
    async fn a_line_says_how_many_are_missing() {
        let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let writer = LineWriter::new(&host, PATH.into(), WAITING_BYTES_MAX);
        let long = format!("\"{}\"\n", "x".repeat(WAITING_BYTES_MAX / 2));
        // There is room for one.
        for _ in 0..3 {
            writer.add(long.as_bytes());
        }
        // The disk takes nothing.
        disk.set_capacity(Some(0));
        writer.write().await;
        disk.set_capacity(None);
        writer.add(b"1\n");
        writer.write().await;
        writer.add(b"2\n");
        writer.write().await;
        let lines = lines(&disk);
        assert_eq!(
            (lines.len(), &lines[0], &lines[2]),
            (3, &Value::from(1), &Value::from(2))
        );
        assert_eq!(lines[1]["annotations"]["bosun.dev/lost-lines"], "3");
    }
}
