//! Directories of volumes, with real files.
#![expect(clippy::disallowed_methods, reason = "looks at the real files")]

use std::fs;
use std::time::Duration;

use tempfile::TempDir;

use super::*;

/// Its first claim is `c`.
const NAME: &str = "pvc-c";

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
            ..WantedDirectory::default()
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
            generation: None,
            is_from_bin: false,
        };
        self.volumes.remove(&removal, until)
    }

    fn provide_generation(&self, claim_uid: &str, generation: u64) -> Result<PathBuf, String> {
        self.volumes.provide(&WantedDirectory {
            name: NAME.to_owned(),
            uid: "v".to_owned(),
            claim_uid: claim_uid.to_owned(),
            generation,
            ..WantedDirectory::default()
        })
    }

    fn removes_generation(&self, claim_uid: &str, generation: u64) -> bool {
        let removal = VolumeRemoval {
            name: NAME.to_owned(),
            uid: "v".to_owned(),
            claim_uid: claim_uid.to_owned(),
            generation: Some(generation),
            is_from_bin: false,
        };
        self.volumes.remove(
            &removal,
            self.volumes.clock.boot_instant() + Duration::from_mins(1),
        ) == Removal::Done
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
    assert_eq!(node.trash(), ["pvc-c.v"]);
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

#[test]
fn no_order_from_an_older_state_relabels_or_removes_a_directory() {
    for has_label in [true, false] {
        let node = Node::new();
        let files = node.provide_generation("c", 0).unwrap();
        node.provide_generation("d", 5).unwrap();
        if !has_label {
            fs::remove_file(files.with_file_name("label")).unwrap();
        }
        assert!(
            node.provide_generation("c", 0)
                .unwrap_err()
                .contains("later claim")
        );
        assert!(!node.removes_generation("c", 0) && !node.removes_generation("c", 9));
        let [listed] = node.volumes.list().try_into().unwrap();
        assert_eq!((listed.claim_uid.as_str(), listed.has_label), ("d", has_label));
        assert_eq!(listed.former_claim_uids, ["c"]);
        assert!(if has_label {
            listed.generation == 5
        } else {
            listed.generation > 1_700_000_000
        });

        node.provide_generation("e", 7).unwrap();
        node.provide_generation("e", 6).unwrap();
        assert!(node.provide_generation("d", 5).is_err());
        assert!(!node.removes_generation("d", 9) && !node.removes_generation("e", 6));
        assert!(node.removes_generation("e", 7));
    }
}

#[test]
fn a_swapped_directory_that_no_pod_has_used_goes_with_its_claim() {
    let node = Node::new();
    node.provide_generation("c", 0).unwrap();
    assert!(!node.removes_generation("d", 0));
    assert!(node.removes_generation("d", 5));
}

#[test]
fn a_damaged_label_keeps_the_data() {
    let node = Node::new();
    let files = node.provide_generation("c", 0).unwrap();
    fs::write(files.with_file_name("label"), "{").unwrap();
    assert!(node.provide_generation("c", 0).unwrap_err().contains("damaged"));
    assert!(!node.removes_generation("c", 0));
}

#[test]
fn only_the_claim_of_the_label_says_whether_the_directory_is_being_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let volumes = VolumeDirectories::new(&Host::system(), directory.path());
    for (claim, is_leaving, expected) in [
        ("data", false, false),
        ("data", true, true),
        ("data.old-1", false, true),
        ("data", false, false),
        ("data.old-1", true, false),
    ] {
        let wanted = WantedDirectory {
            name: NAME.to_owned(),
            claim_uid: "c".to_owned(),
            claim: claim.to_owned(),
            is_leaving,
            ..WantedDirectory::default()
        };
        volumes.provide(&wanted).unwrap();
        let listed = &volumes.list()[0];
        assert_eq!(
            (listed.is_leaving, listed.label_seconds > 0),
            (expected, true),
            "{claim}"
        );
    }
}

#[test]
fn a_directory_that_no_pod_may_use_gets_the_mark_of_its_own_claim() {
    let directory = tempfile::tempdir().unwrap();
    let volumes = VolumeDirectories::new(&Host::system(), directory.path());
    volumes.mark_leaving(NAME, "data").unwrap();
    assert_eq!(volumes.list(), []);
    let wanted = WantedDirectory {
        name: NAME.to_owned(),
        claim: "data".to_owned(),
        ..WantedDirectory::default()
    };
    volumes.provide(&wanted).unwrap();
    for (claim, expected) in [("other", false), ("data", true)] {
        volumes.mark_leaving(NAME, claim).unwrap();
        assert_eq!(volumes.list()[0].is_leaving, expected, "{claim}");
    }
}
