//! A pull that fails says why, leaves no half image, and harms no other pull.

use std::fs;

use bosun_images::ImageError;
use bosun_images::PullPolicy::{IfMissing, Never};
use bosun_images_testing::{Layer, Registry, Reply, TestImage, digest};
use rustix::process::{Pid, Signal, kill_process};

use crate::rig::{AGE, Rig, assert_fails, image, until};

/// Pulls `t/bad`, whose first layer is good.
async fn check(rig: &Rig, expected: &str) {
    assert_fails(rig.get("t/bad", IfMissing).await, expected);
    assert_eq!(rig.get("t/bad", Never).await, Err(ImageError::NotPresent));
    assert_eq!(
        ["layers", "scratch", "names"].map(|name| rig.count(name)),
        [1, 0, 0]
    );
    assert_eq!(rig.shell("ls"), "store");
}

#[tokio::test]
async fn a_bad_layer_leaves_nothing() {
    let rig = Rig::new();
    rig.shell("mount -o remount,size=8m,nr_inodes=600 .");
    let through_link = Layer::new()
        .symlink("l", rig.path("").to_str().unwrap())
        .file("l/a", 0, "");
    let many = |count, size| {
        (0..count).fold(Layer::new(), |layer, name: u32| {
            layer.file(&name.to_string(), 0, vec![1; size])
        })
    };
    for (layer, expected) in [
        (
            through_link.file("../../../../../a", 0, ""),
            "layer 2 of 2: ../../../../../a: the entry points outside",
        ),
        (
            Layer::new().pax("size", "1099511627776").file("a", 0, ""),
            "unpacks to more than 8192 MiB",
        ),
        (many(100, 100_000), "MiB are free"),
        (many(600, 0), "inodes are free"),
    ] {
        rig.registry.push("t/bad", &image(&["base"]).layer(layer));
        check(&rig, expected).await;
    }
}

#[tokio::test]
async fn hard_links_into_a_lower_layer_count_as_copies() {
    let rig = Rig::new();
    rig.shell("mount -o remount,size=8m .");
    let lower = TestImage::new().layer(Layer::new().file("a", 0, vec![1; 5 << 20]));
    rig.registry
        .push("t/bad", &lower.layer(Layer::new().hard_link("b", "a")));
    check(&rig, "is too full").await;
}

#[tokio::test]
async fn both_digests_of_a_layer_are_checked() {
    let (rig, good, other) = (Rig::new(), image(&["base", "a"]), image(&["base", "b"]));
    rig.registry.push("t/bad", &good);
    rig.registry.push("t/bad", &other);
    let mut manifest = good.manifest();
    manifest["layers"] = other.manifest()["layers"].take();
    rig.registry.push_manifest("t/bad", &manifest);
    check(&rig, "wrong digest").await;

    rig.registry.push("t/bad", &good);
    let (mut blob, name) = (good.blobs()[1].clone(), digest(&good.blobs()[1]));
    let expected = format!("wrong digest: expected {name}");
    // The time in the header of gzip, which does not change the content.
    blob[4] ^= 1;
    rig.registry.intercept(move |request, usual| {
        if request.path.ends_with(&name) {
            Reply::new(200, blob.clone())
        } else {
            usual
        }
    });
    check(&rig, &expected).await;
}

#[tokio::test]
async fn unused_images_make_room_on_a_full_disk() {
    let rig = Rig::new();
    rig.shell("mount -o remount,size=8m .");
    for name in ["a", "b"] {
        rig.registry.push(
            &format!("t/{name}"),
            &TestImage::new().layer(Layer::new().file(name, 0, vec![1; 4 << 20])),
        );
    }
    rig.get("t/a", IfMissing).await.unwrap();
    assert_fails(rig.get("t/b", IfMissing).await, "is too full");
    rig.shell("! cat /dev/zero >filler");
    rig.get("t/a", IfMissing).await.unwrap();
    rig.shell(&format!("rm filler; {AGE}"));
    rig.get("t/b", IfMissing).await.unwrap();
    rig.shell(&format!("! cat /dev/zero >filler; {AGE}; $PROGRAM store none"));
    assert_eq!(rig.shell("find store -mindepth 3"), "");
}

#[tokio::test]
async fn a_cancelled_or_killed_pull_is_cleaned_up() {
    let rig = Rig::new();
    rig.registry.push("t/base", &image(&["base"]));
    rig.registry.push(
        "t/app",
        &image(&["base"]).layer(Layer::new().file("large", 0, vec![1; 4 << 20])),
    );
    rig.get("t/base", IfMissing).await.unwrap();
    rig.registry.hold_layers();
    let is_half_way = || !rig.shell("find store -name large").is_empty();
    tokio::select! {
        pulled = rig.get("t/app", IfMissing) => panic!("{pulled:?}"),
        () = until(is_half_way) => {}
    }
    until(|| rig.count("scratch") == 0).await;

    let mut agent = rig.command("exec $PROGRAM store $MIRROR t/app").spawn().unwrap();
    until(is_half_way).await;
    agent.kill().and_then(|()| agent.wait()).unwrap();
    until(|| rig.count("scratch") == 0).await;

    let agent = rig.command("exec $PROGRAM store $MIRROR t/app").spawn().unwrap();
    until(is_half_way).await;
    let child = rig.shell(&format!("pgrep -P {}", agent.id())).parse().unwrap();
    kill_process(Pid::from_raw(child).unwrap(), Signal::KILL).unwrap();
    assert!(
        String::from_utf8(agent.wait_with_output().unwrap().stdout)
            .unwrap()
            .contains("SIGKILL")
    );
    assert_eq!(rig.get("t/app", Never).await, Err(ImageError::NotPresent));
    assert_eq!(rig.count("scratch"), 1);

    rig.registry.release_layers();
    let merged = rig.mount(&rig.get("t/app", IfMissing).await.unwrap());
    assert_eq!(
        (
            fs::metadata(merged.join("large")).unwrap().len(),
            rig.count("scratch")
        ),
        (4 << 20, 0)
    );
}

#[tokio::test]
async fn a_registry_that_hangs_does_not_hold_up_another() {
    let (mut rig, slow) = (Rig::new(), Registry::start());
    rig.restart(|settings| {
        settings
            .registries
            .mirrors
            .push(format!("slow.invalid={}", slow.url()).parse().unwrap());
    });
    rig.registry.push("t/app", &image(&["popular"]));
    slow.push("app", &image(&["popular"]));
    slow.hold_layers();
    let other = async {
        until(|| rig.count("scratch") == 1).await;
        rig.get("t/app", IfMissing).await.unwrap();
        slow.release_layers();
    };
    tokio::join!(rig.get("slow.invalid/app", IfMissing), other)
        .0
        .unwrap();
    assert_eq!((rig.count("layers"), rig.count("scratch")), (1, 0));
}

#[tokio::test]
async fn a_damaged_store_is_repaired_by_the_next_pull() {
    let rig = Rig::new();
    rig.registry.push("t/app", &image(&["a", "b"]));
    for damage in [
        ":",
        "truncate -s 9 store/*/names/* store/*/stacks/*",
        "rm -r store/*/layers/*",
        "rm -r store",
    ] {
        rig.shell(damage);
        rig.mount(&rig.get("t/app", IfMissing).await.unwrap());
        assert_eq!(
            rig.shell("$PROGRAM store none; cat merged/*; umount merged"),
            "ab"
        );
    }
}

#[tokio::test]
async fn a_throttled_pull_goes_on_one_layer_at_a_time() {
    let rig = Rig::new();
    let app = image(&["a", "b"]);
    rig.registry.push("t/app", &app);
    let second = digest(&app.blobs()[1]);
    // The first request and its three retries.
    let mut refusals = 0..4;
    rig.registry.intercept(move |request, usual| {
        if request.path.ends_with(&second) && refusals.next().is_some() {
            Reply::new(429, "").header("retry-after", "0")
        } else {
            usual
        }
    });
    rig.get("t/app", IfMissing).await.unwrap();
    assert_eq!(rig.downloads(&app.blobs()[0]), 1);
}
