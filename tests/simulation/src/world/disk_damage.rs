//! What can happen to the data of a server that is down, although the disk has said that it was durable.

use std::path::{Path, PathBuf};

use bosun_host::{Disk, Entropy};
use bosun_host_testing::{Crash, SimulatedDisk};

/// The data directory of a server.
const DATA: &str = "/data";
/// The bytes of a segment of the log before its first record.
const HEAD_BYTES: usize = 64;

/// One kind of damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskDamage {
    /// The last segment of the log has zeroes from some place on, or is gone.
    LoseEnd,
    /// The data directory is as it was when the latest copy was taken.
    GoBack,
    /// One byte of the log or of a snapshot is another one.
    FlipByte,
}

impl DiskDamage {
    /// Does the damage to `disk`, of which `copy` is an older copy.
    pub(super) fn apply(self, disk: &SimulatedDisk, copy: &SimulatedDisk, entropy: &dyn Entropy) {
        let below =
            |limit: usize| usize::try_from(entropy.next_u64() % limit as u64).expect("it is below a usize");
        let used = |bytes: &[u8]| {
            bytes
                .iter()
                .rposition(|byte| *byte != 0)
                .map_or(1, |last| last + 1)
        };
        let with_extension = |extensions: &[&str]| {
            let mut files = files(disk, &Path::new(DATA).join("raft"));
            files.retain(|file| {
                extensions
                    .iter()
                    .any(|wanted| file.extension() == Some(wanted.as_ref()))
            });
            files
        };
        let damaged = match self {
            Self::LoseEnd => {
                let last = with_extension(&["log"]).pop().expect("a voter has a log");
                if below(4) == 0 {
                    disk.remove(&last)
                } else {
                    disk.tamper(&last, |bytes| {
                        let from = HEAD_BYTES + below(used(bytes) - HEAD_BYTES);
                        bytes[from..].fill(0);
                    })
                }
            }
            Self::FlipByte => {
                let files = with_extension(&["log", "snapshot"]);
                disk.tamper(&files[below(files.len())], |bytes| {
                    let place = below(used(bytes));
                    bytes[place] ^= 1 << below(8);
                })
            }
            Self::GoBack => put_back(disk, copy),
        };
        damaged.expect("a simulated disk takes any damage");
        disk.crash(Crash::KeepAll);
    }
}

fn put_back(disk: &SimulatedDisk, copy: &SimulatedDisk) -> std::io::Result<()> {
    disk.set_capacity(None);
    disk.remove_directory(Path::new(DATA))?;
    disk.crash(Crash::KeepAll);
    for file in files(copy, Path::new(DATA)) {
        disk.create_directory(file.parent().expect("it is in a folder"))?;
        disk.write_atomically(&file, &copy.read(&file)?)?;
    }
    Ok(())
}

/// All files at or below a path, in the order of their names.
fn files(disk: &SimulatedDisk, path: &Path) -> Vec<PathBuf> {
    match disk.list(path) {
        Ok(names) => names
            .iter()
            .flat_map(|name| files(disk, &path.join(name)))
            .collect(),
        Err(_) => vec![path.to_owned()],
    }
}
