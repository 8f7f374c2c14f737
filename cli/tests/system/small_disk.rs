//! A disk that is soon full.

use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;

use crate::needs;
use crate::program::{TestDirectory, text};

/// A small file system, unmounted when dropped.
pub(crate) struct SmallDisk(pub(crate) String);

impl SmallDisk {
    pub(crate) fn mount(place: &TestDirectory, mebibytes: u32) -> Self {
        needs::root();
        let path = place.path("small");
        std::fs::create_dir(&path).expect("a mount point");
        let path = text(&path);
        let size = format!("size={mebibytes}m");
        needs::success(
            Command::new("mount").args(["-t", "tmpfs", "-o", &size, "bosun-test", &path]),
            "permission to mount a tmpfs: run it with CAP_SYS_ADMIN",
        );
        Self(path)
    }

    /// Takes all free bytes.
    pub(crate) fn fill_bytes(&self) {
        let mut file = File::create(self.ballast().join("bytes")).expect("a free inode");
        while file.write_all(&[0; 4096]).is_ok() {}
    }

    /// Takes all free inodes.
    pub(crate) fn fill_inodes(&self) {
        let limited = Command::new("mount")
            .args(["-o", "remount,nr_inodes=500", &self.0])
            .output();
        assert!(limited.is_ok_and(|output| output.status.success()));
        let ballast = self.ballast();
        assert!((0..500).any(|number| File::create(ballast.join(number.to_string())).is_err()));
    }

    /// Frees what [`Self::fill_bytes`] and [`Self::fill_inodes`] have taken.
    pub(crate) fn make_room(&self) {
        std::fs::remove_dir_all(self.ballast()).expect("only the test uses the ballast");
    }

    fn ballast(&self) -> PathBuf {
        let path = PathBuf::from(&self.0).join("ballast");
        std::fs::create_dir_all(&path).expect("a free inode");
        path
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        drop(Command::new("umount").args(["-l", &self.0]).output());
    }
}
