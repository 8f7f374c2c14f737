//! The store of an ordinary user.

use std::path::Path;

use bosun_images_testing::{Layer, TestImage};

use crate::rig::{AGE, CAPABILITY, Rig, xattr};

const NOBODY: &str = "setpriv --reuid 65534 --regid 65534 --clear-groups";

/// A rig in whose mount namespace /etc/subuid and /etc/subgid have this line.
fn rig(range: &str) -> Rig {
    let rig = Rig::on_disk();
    rig.shell("command -v newuidmap || { echo install the package uidmap >&2; false; }");
    rig.shell("chown 65534 .; touch program; mount --bind $PROGRAM program");
    rig.shell(&format!(
        "echo {range} >ids; chmod 644 ids; mount --bind ids /etc/subuid; mount --bind ids /etc/subgid"
    ));
    let lower = Layer::new()
        .file("replaced/old", 0, "")
        .owner(5, 6)
        .directory("closed", 0)
        .file("closed/old", 0, "");
    let upper = Layer::new()
        .whiteout("closed/old")
        .whiteout("replaced")
        .directory("replaced", 0o555)
        .xattr("security.capability", CAPABILITY)
        .file("root", 0o4755, "")
        .owner(70_000, 6)
        .file("beyond", 0o4755, "");
    rig.registry
        .push("t/app", &TestImage::new().layer(lower).layer(upper));
    rig
}

/// Pulls and collects. Returns the owners and modes in the top layer.
fn check(range: &str, wrapper: &str) -> String {
    let rig = rig(range);
    let top = rig.shell(&format!("{NOBODY} {wrapper} ./program store $MIRROR t/app"));
    assert_eq!(
        xattr(&Path::new(&top).join("replaced"), "user.overlay.opaque").as_deref(),
        Some(&b"y"[..]),
        "{top}"
    );
    assert!(xattr(&Path::new(&top).join("root"), "security.capability").is_some());
    let owners = rig.shell(&format!(
        "cd {top}; test -c closed/old; stat --printf '%u:%g/%a ' root closed beyond"
    ));
    assert_eq!(
        rig.shell(&format!(
            "{AGE}; {NOBODY} {wrapper} ./program store none; find store -mindepth 3"
        )),
        ""
    );
    rig.shell("umount /etc/subuid /etc/subgid");
    owners
}

#[test]
fn files_get_subordinate_ids() {
    assert_eq!(
        check("nobody:200000:65536", ""),
        "65534:65534/4755 200004:200005/0 65534:200005/755"
    );
}

#[test]
fn the_user_can_remove_what_containers_have_written() {
    let rig = rig("nobody:200000:65536");
    rig.shell("mkdir -p volume/data; chown -R 200998:200998 volume; chmod 700 volume");
    rig.shell(&format!("{NOBODY} ./program volume; test ! -e volume"));
}

#[test]
fn without_a_range_the_user_owns_all_files() {
    for wrapper in ["", "unshare --map-root-user"] {
        assert_eq!(
            check("", wrapper),
            "65534:65534/4755 65534:65534/0 65534:65534/755"
        );
    }
}

#[test]
fn without_user_namespaces_the_message_says_what_to_set() {
    // The kernel refuses user namespaces inside a chroot.
    let script = format!(
        "unshare -m sh -ec 'mount --rbind / /mnt; chroot /mnt {NOBODY} $PWD/program $PWD/store $MIRROR t/app'"
    );
    let output = rig("").shell(&script);
    assert!(
        output.contains("run as root, or allow user namespaces"),
        "{output}"
    );
}
