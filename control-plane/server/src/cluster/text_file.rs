//! Small text files in the data directory, read and written on a worker.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bosun_host::Host;

/// The content of a file; `None` if there is no such file.
pub(super) async fn read(host: &Host, path: &Path) -> Result<Option<String>, String> {
    let (disk, file) = (Arc::clone(&host.disk), path.to_owned());
    let read = host.workers.run("file-read", move || disk.read(&file)).await;
    match read.and_then(|read| read) {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("{} cannot be read: {error}", path.display())),
    }
}

/// Writes a file. It is durable when this returns.
pub(super) async fn write(host: &Host, path: &Path, text: String) -> Result<(), String> {
    let (disk, file) = (Arc::clone(&host.disk), path.to_owned());
    let write = move || disk.write_atomically(&file, text.as_bytes());
    let written = host.workers.run("file-write", write).await;
    written
        .and_then(|written| written)
        .map_err(|error| format!("{} cannot be written: {error}", path.display()))
}
