//! A disk that is soon full.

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

    pub(crate) fn grow(&self, mebibytes: u32) {
        let size = format!("remount,size={mebibytes}m");
        let grown = Command::new("mount").args(["-o", &size, &self.0]).output();
        assert!(grown.is_ok_and(|output| output.status.success()));
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        drop(Command::new("umount").args(["-l", &self.0]).output());
    }
}
