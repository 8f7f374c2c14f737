//! Directories of volumes, with real files.
#![expect(clippy::disallowed_methods, reason = "looks at the real files")]

use std::fs;
use std::time::Duration;

use tempfile::TempDir;

use super::*;

const NAME: &str = "pvc-1";

struct Node {
    directory: TempDir,
    volumes: VolumeDirectories,
}

impl Node {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let volumes = VolumeDirectories::new(&Host::system(), directory.path());
        Self { directory, volumes }
    }

    fn provide(&self, uid: &str, claim_uid: &str, known_path: &str) -> Result<PathBuf, String> {
        self.volumes.provide(&WantedDirectory {
            name: NAME.to_owned(),
            uid: uid.to_owned(),
            claim_uid: claim_uid.to_owned(),
            known_path: known_path.to_owned(),
        })
    }

    fn remove(&self, uid: &str, claim_uid: &str) -> Removal {
        let until = self.volumes.clock.boot_instant() + Duration::from_mins(1);
        self.remove_until(uid, claim_uid, until)
    }

    fn remove_until(&self, uid: &str, claim_uid: &str, until: Instant) -> Removal {
        let removal = VolumeRemoval {
            name: NAME.to_owned(),
            uid: uid.to_owned(),
            claim_uid: claim_uid.to_owned(),
        };
        self.volumes.remove(&removal, until)
    }

    fn trash(&self) -> Vec<String> {
        let trash = self.directory.path().join("persistent-volumes").join(TRASH);
        Host::system().disk.list(&trash).unwrap_or_default()
    }
}

#[test]
fn a_directory_is_created_once_and_found_again() {
    let node = Node::new();
    let files = node.provide("v", "c", "").unwrap();
    fs::write(files.join("data"), "1").unwrap();
    for known_path in ["", "/anywhere"] {
        assert_eq!(node.provide("v", "c", known_path), Ok(files.clone()));
    }
    assert_eq!(fs::read_to_string(files.join("data")).unwrap(), "1");
}

/// Another machine has the name of the node, or the disk was lost. An empty directory would look like lost data.
#[test]
fn a_directory_that_the_servers_know_is_never_created_again() {
    let node = Node::new();
    let problem = node.provide("v", "c", "/data").unwrap_err();
    assert!(problem.contains("not on this node"), "{problem}");
    assert!(node.provide("v", "c", "").is_ok());
}

#[test]
fn only_an_order_for_the_last_claim_removes_data() {
    let node = Node::new();
    assert_eq!(node.remove("v", "c"), Removal::Done, "there is nothing");
    let files = node.provide("v", "c", "").unwrap();
    fs::write(files.join("data"), "1").unwrap();
    let kept = |removal: Removal| matches!(removal, Removal::Kept(_));
    assert!(kept(node.remove("v", "other")) && kept(node.remove("other", "c")));

    // The cluster was restored from a backup that does not have the volume, or the volume has another claim.
    for (uid, claim_uid) in [("w", "c"), ("w", "d")] {
        assert_eq!(node.provide(uid, claim_uid, ""), Ok(files.clone()));
    }
    assert!(kept(node.remove("v", "c")) && kept(node.remove("w", "c")));
    assert_eq!(fs::read_to_string(files.join("data")).unwrap(), "1");

    let now = node.volumes.clock.boot_instant();
    assert_eq!(node.remove_until("w", "d", now), Removal::TooLate);
    assert!(files.exists());
    assert_eq!(node.remove("w", "d"), Removal::Done);
    assert!(!files.exists());
}

#[test]
fn files_go_after_their_directory_and_nothing_else_goes() {
    let node = Node::new();
    let files = node.provide("v", "c", "").unwrap();
    fs::create_dir(files.join("deep")).unwrap();
    fs::write(files.join("deep/data"), "1").unwrap();
    let unknown = node
        .directory
        .path()
        .join("persistent-volumes/of-another-cluster");
    fs::create_dir(&unknown).unwrap();
    assert_eq!(node.remove("v", "c"), Removal::Done);
    assert_eq!(node.trash(), ["pvc-1.v"]);
    // Also after a restart of the agent.
    node.volumes.empty_trash();
    assert_eq!(node.trash(), [""; 0]);
    assert!(unknown.exists());
    for name in ["", ".removed", "../x", "a/b"] {
        let removal = VolumeRemoval {
            name: name.to_owned(),
            ..VolumeRemoval::default()
        };
        let until = node.volumes.clock.boot_instant() + Duration::from_mins(1);
        assert!(
            matches!(node.volumes.remove(&removal, until), Removal::Kept(_)),
            "{name:?}"
        );
    }
}
