//! The mounts of this process. Reading them touches no file system, so storage that hangs does not block the reader.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// A line of proc_pid_mountinfo(5).
#[derive(Debug, PartialEq, Eq)]
struct Mount {
    point: PathBuf,
    is_shared: bool,
}

/// Whether something is mounted at a path.
pub(crate) fn is_mount_point(path: &Path) -> io::Result<bool> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        return Ok(true);
    };
    let path = fs::canonicalize(parent)?.join(name);
    Ok(read()?.iter().any(|mount| mount.point == path))
}

/// Whether something is mounted in a directory.
pub(crate) fn has_mounts_in(directory: &Path) -> io::Result<bool> {
    let directory = fs::canonicalize(directory)?;
    Ok(read()?.iter().any(|mount| mount.point.starts_with(&directory)))
}

/// Whether mounts below a directory propagate between the node and its containers.
pub(crate) fn is_shared(directory: &Path) -> io::Result<bool> {
    let directory = fs::canonicalize(directory)?;
    let mounts = read()?;
    let above = mounts.iter().filter(|mount| directory.starts_with(&mount.point));
    let nearest = above.max_by_key(|mount| mount.point.as_os_str().len());
    Ok(nearest.is_some_and(|mount| mount.is_shared))
}

fn read() -> io::Result<Vec<Mount>> {
    let text = fs::read("/proc/thread-self/mountinfo")?;
    Ok(String::from_utf8_lossy(&text).lines().filter_map(parse).collect())
}

fn parse(line: &str) -> Option<Mount> {
    let mut fields = line.split(' ').take_while(|field| *field != "-");
    let mut point = fields.nth(4)?.to_owned();
    for (escape, character) in [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")] {
        point = point.replace(escape, character);
    }
    Some(Mount {
        point: point.into(),
        is_shared: fields.any(|field| field.starts_with("shared:")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_the_mount_point_and_its_propagation() {
        for (line, point, is_shared) in [
            (
                "3 1 8:1 / /a\\040b rw master:2 shared:7 - ext4 /dev/a rw",
                "/a b",
                true,
            ),
            ("3 1 0:9 /x /c rw master:2 - nfs shared:/ rw", "/c", false),
        ] {
            let point = point.into();
            assert_eq!(parse(line), Some(Mount { point, is_shared }));
        }
    }
}
