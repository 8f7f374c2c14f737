//! A file that lines are appended to. When it is full, it is renamed, and the oldest one is removed.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Disk, DiskFile, OpenMode};

use crate::record_files::FREE_BYTES_MIN;

/// The size at which a file is full.
const FILE_BYTES_MAX: u64 = 32 << 20;
/// How many files there are, with the one that is written.
const FILES_MAX: u32 = 4;

/// The file at `path`. Those that are full have a number behind their name, and `.1` is the latest. Nothing is in memory, so everybody may
/// remove or rename the files while the server runs.
pub(super) struct LogFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    bytes_max: u64,
}

impl LogFile {
    pub(super) fn new(disk: &Arc<dyn Disk>, path: PathBuf) -> Self {
        Self {
            disk: Arc::clone(disk),
            path,
            bytes_max: FILE_BYTES_MAX,
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Appends whole lines. If that fails, it may have written some of them.
    pub(super) fn append(&self, lines: &[u8]) -> io::Result<()> {
        let more = lines.len() as u64;
        let mut file = self.open()?;
        let mut length = self.remove_half_line(&*file)?;
        if length > 0 && length + more > self.bytes_max {
            self.rotate()?;
            file = self.open()?;
            length = 0;
        }
        if self.disk.space(&self.path)?.free < FREE_BYTES_MIN + more {
            return Err(io::ErrorKind::StorageFull.into());
        }
        file.write_at(length, lines)
    }

    fn open(&self) -> io::Result<Box<dyn DiskFile>> {
        match self.disk.open(&self.path, OpenMode::Write) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                if let Some(directory) = self.path.parent() {
                    self.disk.create_directory(directory)?;
                }
                // Only the user of the server may read it.
                self.disk.write_secret(&self.path, b"")?;
                self.disk.open(&self.path, OpenMode::Write)
            }
            opened => opened,
        }
    }

    /// Removes what a full disk or a crash has left of a line, because programs could not read the next one. Returns the length of the file.
    fn remove_half_line(&self, file: &dyn DiskFile) -> io::Result<u64> {
        let length = file.length()?;
        let mut last = [0];
        if length == 0 || (file.read_at(length - 1, &mut last)? == 1 && last == *b"\n") {
            return Ok(length);
        }
        let content = self.disk.read(&self.path)?;
        let end = content.iter().rposition(|byte| *byte == b'\n');
        let length = end.map_or(0, |end| end as u64 + 1);
        file.set_length(length)?;
        Ok(length)
    }

    fn rotate(&self) -> io::Result<()> {
        for number in (1..FILES_MAX).rev() {
            match self
                .disk
                .rename(&self.numbered(number - 1), &self.numbered(number))
            {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                renamed => renamed?,
            }
        }
        Ok(())
    }

    fn numbered(&self, number: u32) -> PathBuf {
        if number == 0 {
            return self.path.clone();
        }
        let mut path = self.path.clone().into_os_string();
        path.push(format!(".{number}"));
        path.into()
    }
}

#[cfg(test)]
mod tests {
    use bosun_host::WallTime;

    use super::*;

    const PATH: &str = "/data/audit/audit.log";

    #[test]
    fn the_oldest_lines_are_removed_by_the_file() {
        let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let file = LogFile {
            bytes_max: 6,
            ..LogFile::new(&host.disk, PATH.into())
        };
        let read = |name: &str| String::from_utf8(disk.read(Path::new(name)).unwrap()).unwrap();
        for line in 10..23 {
            file.append(format!("{line}\n").as_bytes()).unwrap();
        }
        let names = disk.list(Path::new("/data/audit")).unwrap();
        assert_eq!(names, ["audit.log", "audit.log.1", "audit.log.2", "audit.log.3"]);
        let contents: Vec<_> = names
            .iter()
            .map(|name| read(&format!("/data/audit/{name}")))
            .collect();
        assert_eq!(contents, ["22\n", "20\n21\n", "18\n19\n", "16\n17\n"]);
    }

    #[test]
    fn half_a_line_is_removed_and_a_deleted_file_is_created_again() {
        let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let (file, path) = (LogFile::new(&host.disk, PATH.into()), Path::new(PATH));
        for (left, expected) in [("", "3\n"), ("1", "3\n"), ("1\n", "1\n3\n"), ("1\n2", "1\n3\n")] {
            disk.create_directory(Path::new("/data/audit")).unwrap();
            disk.write_atomically(path, left.as_bytes()).unwrap();
            file.append(b"3\n").unwrap();
            assert_eq!(disk.read(path).unwrap(), expected.as_bytes(), "{left:?}");
            disk.remove(path).unwrap();
        }
        file.append(b"3\n").unwrap();
        assert_eq!(disk.read(path).unwrap(), b"3\n");
    }
}
