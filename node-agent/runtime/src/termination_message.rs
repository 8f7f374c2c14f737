//! The termination message of a container: the end of the file that it has for this or, if the pod wants that, the end
//! of its output.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bosun_host::{Disk, OpenMode, read_fully};
use tokio::time::timeout;

use crate::error::StreamError;
use crate::logs::{LogRequest, LogStream};

/// How much of the file counts, in bytes. Source: Kubernetes.
const FILE_BYTES_MAX: usize = 4096;
/// How much of the output counts, in bytes and lines. Source: Kubernetes.
const OUTPUT_BYTES_MAX: usize = 2048;
const OUTPUT_LINES_MAX: u64 = 80;
/// How long reading the output may take. The exit of the container is reported afterwards, whatever its engine does.
const READING_MAX: Duration = Duration::from_secs(10);

/// The output that may become the message.
pub(crate) fn last_lines() -> LogRequest {
    LogRequest {
        tail_lines: Some(OUTPUT_LINES_MAX),
        ..LogRequest::default()
    }
}

/// Reads the message of a container that has ended. `output` gives its [`last_lines`], if they may be the message.
pub(crate) async fn read(
    disk: &dyn Disk,
    file: Option<PathBuf>,
    output: Option<impl Future<Output = Result<LogStream, StreamError>>>,
) -> String {
    let content = file.and_then(|path| read_end(disk, &path).ok());
    let content = content.unwrap_or_default();
    if !content.is_empty() {
        return end_of(&content, FILE_BYTES_MAX);
    }
    let Some(output) = output else {
        return String::new();
    };
    let mut end = Vec::new();
    let reading = async {
        let Ok(mut chunks) = output.await else { return };
        while let Some(Ok(chunk)) = chunks.recv().await {
            end.extend_from_slice(&chunk);
            let surplus = end.len().saturating_sub(OUTPUT_BYTES_MAX);
            end.drain(..surplus);
        }
    };
    if timeout(READING_MAX, reading).await.is_err() {
        tracing::warn!("the last output of a container cannot be read in time");
    }
    end_of(&end, OUTPUT_BYTES_MAX)
}

/// The end of a file, which the container may have made longer than the memory of the node. Has one byte more than
/// counts, so that [`end_of`] sees whether a character is cut in two.
fn read_end(disk: &dyn Disk, path: &Path) -> io::Result<Vec<u8>> {
    let file = disk.open(path, OpenMode::Read)?;
    let mut end = vec![0_u8; FILE_BYTES_MAX + 1];
    let start = file.length()?.saturating_sub(end.len() as u64);
    let count = read_fully(&*file, start, &mut end)?;
    end.truncate(count);
    Ok(end)
}

/// The last bytes as text, without a character that is cut in two.
fn end_of(content: &[u8], bytes_max: usize) -> String {
    let mut start = content.len().saturating_sub(bytes_max);
    while start > 0 && content.get(start).is_some_and(|byte| byte & 0xC0 == 0x80) {
        start += 1;
    }
    String::from_utf8_lossy(&content[start..]).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_counts_and_begins_with_a_whole_character() {
        assert_eq!(end_of(b"abc", 2), "bc");
        assert_eq!(end_of("aäb".as_bytes(), 2), "b");
        assert_eq!(end_of("aäb".as_bytes(), 3), "äb");
    }

    /// A container could end the supervisor of its node with `truncate -s 1T /dev/termination-log`.
    #[tokio::test]
    async fn only_the_end_of_the_file_is_read() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("message");
        let disk = bosun_host::Host::system().disk;
        let file = disk.open(&path, OpenMode::CreateNew).unwrap();
        // What lies before it takes no space on the disk.
        file.write_at(1 << 40, b"end").unwrap();
        let no_output = None::<std::future::Ready<Result<LogStream, StreamError>>>;
        let message = read(&*disk, Some(path), no_output).await;
        assert!(message.ends_with("end"));
        assert_eq!(message.len(), FILE_BYTES_MAX);
    }
}
