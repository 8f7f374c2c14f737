//! Mounts that are made after a container has started.
#![expect(clippy::disallowed_methods, reason = "looks at the files of the real machine")]

use std::path::Path;
use std::time::Duration;

use bosun_runtime::{
    Cleanup, HostPathKind, Mount, MountSource, Propagation, Runtime, RuntimeKind, StopSignal,
};
use tokio::time::timeout;

use super::{Rig, WAIT_TIMEOUT};
use crate::engines::shell;

const TARGET: &str = "/tmp/bosun-test-a";

fn mount(source: MountSource, propagation: Propagation) -> Mount {
    Mount {
        path: TARGET.to_owned(),
        source,
        sub_path: String::new(),
        read_only: false,
        propagation,
    }
}

fn of_node(path: &Path) -> MountSource {
    MountSource::Host {
        path: path.display().to_string(),
        kind: HostPathKind::Directory,
    }
}

/// Docker refused it, because it contains Docker's own directory. It also works where the root is a private mount.
pub async fn the_root_of_the_node_can_be_mounted(rig: &mut Rig) {
    for (pod, propagation) in [
        ("none", Propagation::Private),
        ("slave", Propagation::HostToContainer),
    ] {
        let mut spec = rig.shell(pod, &format!("test -d {TARGET}/etc"));
        spec.mounts = vec![Mount {
            read_only: true,
            ..mount(of_node(Path::new("/")), propagation)
        }];
        assert_eq!(rig.run(&spec).await.exit_code, 0);
    }
}

/// Docker does not see the mounts of this process if the tests run in a mount namespace of their own.
fn require_same_mounts_as_engine(rig: &Rig) {
    let same =
        r#"test "$(readlink /proc/self/ns/mnt)" = "$(readlink "/proc/$(cat /run/docker.pid)/ns/mnt")""#;
    assert!(
        !matches!(rig.kind, RuntimeKind::Docker(_)) || shell(same, &[]).is_ok(),
        "Docker does not see the mounts of this test; run the test in the mount namespace of dockerd"
    );
}

pub async fn later_mounts_of_the_node_reach_a_container(rig: &mut Rig) {
    require_same_mounts_as_engine(rig);
    // The rig unmounts everything below this directory.
    let shared = rig.supervisor.path().join("shared");
    let on_node = |script: &str| shell(script, &[shared.to_str().unwrap()]).unwrap();
    on_node(r#"mkdir "$1" && mount -t tmpfs shared "$1" && mount --make-shared "$1" && mkdir "$1/later""#);
    let mut spec = rig.shell("p", "sleep 1000");
    spec.mounts = vec![mount(of_node(&shared), Propagation::HostToContainer)];
    rig.start(&spec).await;
    rig.started().await;
    on_node(r#"mount -t tmpfs later "$1/later" && echo word >"$1/later/file""#);
    let seen = rig
        .exec(&spec.id, &["cat", &format!("{TARGET}/later/file")])
        .await;
    assert_eq!(seen, Ok(("word\n".to_owned(), 0)));
}

/// As a sidecar does that mounts a bucket for the other containers.
pub async fn mounts_of_a_container_reach_its_pod_and_keep_their_files(rig: &mut Rig) {
    require_same_mounts_as_engine(rig);
    // As with systemd, the volumes are on a shared mount.
    let volumes = rig.supervisor.path().join("volumes");
    let share = r#"mkdir -p "$1" && mount --bind "$1" "$1" && mount --make-shared "$1""#;
    shell(share, &[volumes.to_str().unwrap()]).unwrap();
    let bucket = tempfile::tempdir().unwrap();
    std::fs::write(bucket.path().join("file"), "word\n").unwrap();
    let volume = MountSource::Volume {
        name: "a".to_owned(),
        memory: false,
        size_limit: None,
        group: None,
    };
    let mut reader = rig.shell("p", "sleep 1000");
    reader.mounts = vec![mount(volume.clone(), Propagation::HostToContainer)];
    rig.start(&reader).await;
    rig.started().await;
    let mut mounter = rig.shell(
        "p",
        &format!("mkdir {TARGET}/in && mount --bind /tmp/bosun-test-b {TARGET}/in"),
    );
    mounter.id.container = "mounter".into();
    mounter.security.added_capabilities = vec!["SYS_ADMIN".to_owned()];
    mounter.mounts = vec![
        mount(volume, Propagation::Bidirectional),
        Mount {
            path: "/tmp/bosun-test-b".to_owned(),
            ..mount(of_node(bucket.path()), Propagation::Private)
        },
    ];
    let ended = rig.run(&mounter).await;
    assert_eq!(
        ended.exit_code, 0,
        "the container cannot mount; this test needs an engine without AppArmor"
    );
    let seen = rig.exec(&reader.id, &["cat", &format!("{TARGET}/in/file")]).await;
    assert_eq!(seen, Ok(("word\n".to_owned(), 0)));
    rig.runtime().signal(&reader.id, StopSignal::Kill);
    rig.ended().await;
    rig.runtime().clean_up(Cleanup::Pod("p".into()));
    let removed = async {
        while volumes.join("p").exists() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    timeout(WAIT_TIMEOUT, removed).await.unwrap();
    assert!(bucket.path().join("file").exists());
}
