//! JSON files about the running kernel, which count only until the machine restarts. So they are never synced.

use std::io;
use std::path::Path;

use bosun_host::{Disk, OpenMode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::proc::boot_id;

/// `None` if the file was not written in this boot.
pub fn read<T: DeserializeOwned>(disk: &dyn Disk, path: &Path) -> io::Result<Option<T>> {
    let bytes = match disk.read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read?,
    };
    // Only a loss of power leaves a part of a file.
    let whole = serde_json::from_slice::<(String, serde_json::Value)>(&bytes).ok();
    let current = whole.filter(|(boot, _)| *boot == boot_id(disk));
    Ok(current
        .map(|(_, content)| serde_json::from_value(content))
        .transpose()?)
}

/// Replaces the file in one step.
pub fn write(disk: &dyn Disk, path: &Path, content: &impl Serialize) -> io::Result<()> {
    let draft = path.with_extension("new");
    let file = disk.open(&draft, OpenMode::WriteOrCreate)?;
    file.set_length(0)?;
    file.write_at(0, &serde_json::to_vec(&(boot_id(disk), content))?)?;
    disk.rename(&draft, path)
}
