//! Policies, sharing and collection.

use std::time::Duration;

use bosun_images::PullPolicy::{Always, IfMissing, Never};
use bosun_images::{ImageError, Progress};
use bosun_images_testing::{Layer, Registry, Reply, TestImage};
use futures::future::join_all;

use crate::rig::{AGE, Rig, assert_fails, hold, image, request, until, xattr};

#[tokio::test]
async fn the_policy_decides_when_the_registry_is_asked() {
    let mut rig = Rig::new();
    let digest = rig.registry.push("library/app", &image(&["a", "b"]).user("7"));
    assert_eq!(rig.get("app", Never).await, Err(ImageError::NotPresent));
    rig.store.collect(Duration::ZERO).await;
    assert!(!rig.path("store").exists());

    let pulled = rig.get("app", IfMissing).await.unwrap();
    assert_eq!(pulled.id, format!("docker.io/library/app@{digest}"));
    assert!(pulled.pulled_in.is_some() && pulled.config.user == "7");
    assert_eq!(rig.get("app", IfMissing).await.unwrap().pulled_in, None);
    assert_eq!(rig.get(&pulled.id, Never).await.unwrap().layers, pulled.layers);
    assert!(
        join_all((0..20).map(|_| rig.get("app", Always)))
            .await
            .iter()
            .all(Result::is_ok)
    );
    assert_eq!(
        rig.registry.requests()[4..],
        ["HEAD /v2/library/app/manifests/latest"]
    );

    let newer = image(&["a", "c"]);
    rig.registry.push("library/app", &newer);
    assert_eq!(rig.get("app", IfMissing).await.unwrap().id, pulled.id);
    rig.mount(&rig.get("app", Always).await.unwrap());
    assert_eq!(rig.shell("cat merged/*"), "ac");
    assert_eq!(rig.downloads(&newer.blobs()[0]), 1);

    rig.registry.intercept(|request, usual| {
        if request.method == "HEAD" {
            Reply::new(405, "")
        } else {
            usual
        }
    });
    rig.get("app", Always).await.unwrap();
    rig.registry.intercept(|_, _| Reply::new(404, ""));
    assert!(matches!(
        rig.get("app", Always).await,
        Err(ImageError::Pull {
            is_on_node: true,
            is_absent: true,
            ..
        })
    ));
    rig.restart(|settings| settings.registries.mirrors = vec!["none".parse().unwrap()]);
    rig.get("app", Always).await.unwrap();
    assert_fails(rig.get("other", Always).await, "no registry may be asked");
}

#[tokio::test]
async fn a_request_that_joins_a_long_pull_sees_a_newer_push() {
    let rig = Rig::new();
    rig.registry.push("t/app", &image(&["old"]));
    rig.registry.hold_layers();
    let late = async {
        until(|| rig.count("scratch") == 1).await;
        let digest = rig.registry.push("t/app", &image(&["new"]));
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(2)).await;
        tokio::time::resume();
        rig.registry.release_layers();
        assert!(rig.get("t/app", Always).await.unwrap().id.ends_with(&digest));
    };
    tokio::join!(rig.get("t/app", Always), late).0.unwrap();
}

#[tokio::test]
async fn pods_and_processes_share_one_download() {
    let (rig, base) = (Rig::new(), image(&["base"]));
    for name in ["a", "b", "c"] {
        rig.registry.push(&format!("t/{name}"), &image(&["base", name]));
    }
    rig.registry.hold_layers();
    let (first, second) = (Progress::default(), Progress::default());
    // The first pod is deleted, and its pull goes on for the second.
    let mut deleted = Box::pin(rig.store.get(request("t/a", IfMissing), &first));
    assert!(futures::poll!(&mut deleted).is_pending());
    let others = async {
        until(|| {
            second
                .get()
                .is_some_and(|progress| progress.done_bytes >= base.blobs()[0].len() as u64 / 2)
        })
        .await;
        drop(deleted);
        let others = ["b", "c"].map(|name| {
            rig.command(&format!("$PROGRAM store $MIRROR t/{name}"))
                .spawn()
                .unwrap()
        });
        until(|| rig.count("stacks") == 3).await;
        rig.registry.release_layers();
        others
    };
    let (pulled, others) = tokio::join!(rig.store.get(request("t/a", IfMissing), &second), others);
    pulled.unwrap();
    for other in others {
        assert!(other.wait_with_output().unwrap().stdout.starts_with(b"/"));
    }
    assert_eq!(
        (rig.downloads(&base.blobs()[0]), rig.count("layers"), second.get()),
        (1, 4, None)
    );
}

#[tokio::test]
async fn unused_images_are_collected() {
    let rig = Rig::new();
    for name in ["running", "unused", "pulling"] {
        rig.registry.push(&format!("t/{name}"), &image(&["base", name]));
    }
    let container = hold(&rig.get("t/running", IfMissing).await.unwrap());
    rig.get("t/unused", IfMissing).await.unwrap();
    rig.store.collect(Duration::ZERO).await;
    rig.shell(AGE);
    rig.store.collect(Duration::from_hours(2)).await;
    assert_eq!(rig.count("layers"), 3);
    rig.shell(&format!("{AGE}; $PROGRAM store none"));
    assert_eq!(rig.get("t/unused", Never).await, Err(ImageError::NotPresent));
    assert_eq!(rig.count("layers"), 2);

    container.unlock().unwrap();
    rig.registry.hold_layers();
    let meanwhile = async {
        until(|| rig.count("scratch") == 1).await;
        rig.shell(AGE);
        rig.store.collect(Duration::ZERO).await;
        assert_eq!(rig.count("layers"), 1);
        rig.registry.release_layers();
    };
    tokio::join!(rig.get("t/pulling", IfMissing), meanwhile)
        .0
        .unwrap();
    rig.shell(&format!("{AGE}; $PROGRAM store none"));
    assert_eq!(rig.shell("find store -mindepth 3"), "");
}

#[tokio::test]
async fn a_layer_sees_its_parents_and_cannot_steer_the_overlay() {
    let rig = Rig::on_disk();
    let lower = Layer::new()
        .directory("tmp", 0o1777)
        .file("usr/lib/a", 0o4755, "a")
        .symlink("lib", "usr/lib")
        .file("d/old", 0, "");
    let upper = Layer::new()
        .file("tmp/t", 0, "")
        .hard_link("lib/b", "lib/a")
        .xattr("trusted.overlay.opaque", "y")
        .xattr("user.overlay.opaque", "y")
        .xattr("user.overlay.origin", "")
        .directory("d", 0o755)
        .xattr("user.a", "links cannot have this")
        .symlink("l", "d");
    rig.registry
        .push("t/app", &TestImage::new().layer(lower).layer(upper));
    let merged = rig.mount(&rig.get("t/app", IfMissing).await.unwrap());
    assert_eq!(
        rig.shell("cd merged; test usr/lib/a -ef usr/lib/b; stat -c %a tmp lib lib/b d/old"),
        "1777\n777\n4755\n0"
    );
    assert_eq!(xattr(&merged.join("d"), "user.overlay.opaque"), None);
    assert_eq!(
        rig.shell("stat -c %a store/*; chmod 755 store/*; $PROGRAM store none; stat -c %a store/*"),
        "700\n700"
    );
    rig.shell("chown 1 store/*");
    assert_fails(rig.get("t/app", IfMissing).await, "not a directory of this user");
}

#[tokio::test]
async fn the_most_layers_can_be_mounted_from_any_directory() {
    let mut rig = Rig::new();
    rig.restart(|settings| settings.directory.push("a,b:c d"));
    rig.registry.push("t/app", &image(&["same"; 160]));
    rig.mount(&rig.get("t/app", IfMissing).await.unwrap());
}

#[tokio::test]
async fn the_next_mirror_is_asked() {
    let (mut rig, second) = (Rig::new(), Registry::start());
    rig.restart(|settings| settings.registries.mirrors.push(second.url().parse().unwrap()));
    second.push("t/app", &image(&["a"]));
    rig.get("t/app", IfMissing).await.unwrap();
    assert_eq!(rig.registry.requests().len(), 1);
}

/// Nothing can leave the new network namespace, even if a proxy is ignored.
fn go_offline() {
    bosun_linux::unshare(rustix::thread::UnshareFlags::NEWNET).unwrap();
    assert!(
        std::process::Command::new("ip")
            .args(["link", "set", "lo", "up"])
            .status()
            .unwrap()
            .success()
    );
}

#[test]
fn a_proxy_is_used_except_for_loopback() {
    go_offline();
    let (rig, proxy) = (Rig::new(), Registry::start());
    for mirror in ["https://mirror.invalid", "$MIRROR"] {
        rig.shell(&format!(
            "env -i HTTPS_PROXY={0} HTTP_PROXY={0} $PROGRAM store {mirror} app",
            proxy.url()
        ));
    }
    assert_eq!(proxy.requests(), ["CONNECT mirror.invalid:443"]);
    assert_eq!(rig.registry.requests().len(), 1);
}

#[test]
fn a_failed_connection_is_explained_and_told_from_an_absent_image() {
    go_offline();
    let rig = Rig::new();
    let distant = "https://192.0.2.1";
    for (proxy, mirror, start, part) in [
        ("", "none", "absent", "no registry may be asked"),
        ("", "$MIRROR", "absent", "404"),
        ("", distant, "absent", "unreachable"),
        ("", "http://127.0.0.1:1", "failed", "refused"),
        (
            "http://u:secret@192.0.2.2:1",
            distant,
            "failed",
            "through the proxy http://192.0.2.2:1: ",
        ),
        (
            "socks5://127.0.0.1:1",
            distant,
            "failed",
            "SOCKS is not supported",
        ),
    ] {
        let output = rig.shell(&format!("env -i ALL_PROXY={proxy} $PROGRAM store {mirror} app"));
        assert!(output.starts_with(start) && output.contains(part), "{output}");
    }
}

#[tokio::test]
async fn six_layers_download_at_once_and_are_applied_in_order() {
    let rig = Rig::new();
    let app = (0..9).fold(TestImage::new(), |app, number: u8| {
        app.layer(Layer::new().file("last", 0o644, number.to_string()))
    });
    rig.registry.push("t/app", &app);
    rig.registry.hold_layers();
    let downloads = || app.blobs().iter().map(|blob| rig.downloads(blob)).sum::<usize>();
    let halves: u64 = app.blobs()[..6].iter().map(|blob| blob.len() as u64 / 2).sum();
    let progress = Progress::default();
    let meanwhile = async {
        until(|| {
            progress
                .get()
                .is_some_and(|progress| progress.done_bytes >= halves)
        })
        .await;
        assert_eq!(downloads(), 6);
        rig.registry.release_layers();
    };
    let (pulled, ()) = tokio::join!(rig.store.get(request("t/app", IfMissing), &progress), meanwhile);
    rig.mount(&pulled.unwrap());
    assert_eq!(rig.shell("cat merged/last"), "8");
    assert_eq!(downloads(), 9);
}
