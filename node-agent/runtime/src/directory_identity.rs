//! The identity of a data directory. Several agents may use one container engine or one machine, so what an agent
//! creates there carries the identity of its data directory.

use std::io;
use std::path::Path;

use bosun_host::Host;

use crate::error::RuntimeError;

/// The file with the identity, in the data directory.
const FILE: &str = "owner";

/// The identity of this data directory. Created once, and unique.
pub(crate) fn directory_identity(host: &Host, directory: &Path) -> Result<String, RuntimeError> {
    let path = directory.join(FILE);
    read_or_create(host, &path).map_err(|source| RuntimeError::File {
        path: path.display().to_string(),
        source,
    })
}

fn read_or_create(host: &Host, path: &Path) -> io::Result<String> {
    let stored = match host.disk.read(path) {
        Ok(text) => String::from_utf8_lossy(&text).trim().to_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(error) => return Err(error),
    };
    if !stored.is_empty() {
        return Ok(stored);
    }
    let identity = host.entropy.uuid().to_string();
    host.disk.write_atomically(path, identity.as_bytes())?;
    Ok(identity)
}
