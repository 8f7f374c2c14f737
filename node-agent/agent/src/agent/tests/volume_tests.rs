//! PersistentVolumeClaims: a directory of the node, until a server orders its removal.

use bosun_proto::core_v1::{PersistentVolume, Pod};
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{ClaimedVolume, CloneOrder, RemoveVolumes, Settings, VolumeRemoval, VolumeReport};
use bosun_proto::volumes::{LOCAL_PROVISIONER, PROVISIONED_BY};

use crate::pod::testing::pod;
use crate::whole_agent::Rig;

/// The volume of the claim `data`, while the servers know this path of its directory.
fn claimed(path: &str) -> Event {
    let volume = format!(
        r#"{{"metadata": {{"name": "pvc-1", "uid": "v", "annotations": {{"{PROVISIONED_BY}": "{LOCAL_PROVISIONER}"}}}},
            "spec": {{"local": {{"path": "{path}"}}}}}}"#
    );
    let volume: PersistentVolume = serde_json::from_str(&volume).unwrap();
    let claimed = ClaimedVolume {
        namespace: "default".to_owned(),
        claim: "data".to_owned(),
        claim_uid: "c".to_owned(),
        volume: Some(volume),
        ..ClaimedVolume::default()
    };
    Event::Settings(Settings {
        claimed_volumes: vec![claimed],
        ..Settings::default()
    })
}

/// A pod that mounts the claim at the path of its directory, which needs no root.
fn pod_with_claim(script: &str, path: &str) -> Pod {
    pod(&format!(
        r#"{{"metadata": {{"name": "a", "namespace": "default", "uid": "a"}}, "spec": {{"restartPolicy": "Never",
            "volumes": [{{"name": "v", "persistentVolumeClaim": {{"claimName": "data"}}}}],
            "containers": [{{"name": "main", "command": ["sh", "-c", "{script}"],
                "volumeMounts": [{{"name": "v", "mountPath": "{path}"}}]}}]}}}}"#
    ))
}

/// Acknowledges reports until one is about a volume.
async fn volume_report(rig: &mut Rig) -> VolumeReport {
    loop {
        if let Some(report) = rig.report().await.volumes.pop() {
            return report;
        }
    }
}

#[tokio::test]
async fn data_is_written_when_the_servers_know_where_and_goes_by_their_order() {
    let mut rig = Rig::new().await;
    let files = rig.directory.path().join("persistent-volumes/pvc-1/files");
    let path = files.to_str().unwrap();
    let pod = pod_with_claim(&format!("echo kept >{path}/data"), path);
    rig.send(claimed("")).await;
    rig.full_set(vec![pod], &[]).await;
    assert_eq!(volume_report(&mut rig).await.path, path);
    assert!(!files.join("data").exists(), "nothing runs yet");
    rig.send(claimed(path)).await;
    rig.until("a", "Succeeded").await;
    assert_eq!(std::fs::read_to_string(files.join("data")).unwrap(), "kept\n");

    let removal = VolumeRemoval {
        is_from_bin: false,
        name: "pvc-1".to_owned(),
        uid: "v".to_owned(),
        claim_uid: "c".to_owned(),
        generation: Some(0),
    };
    let order = RemoveVolumes {
        volumes: vec![removal],
    };
    rig.send(Event::RemoveVolumes(order)).await;
    let expected = VolumeReport {
        name: "pvc-1".to_owned(),
        uid: "v".to_owned(),
        ..VolumeReport::default()
    };
    assert_eq!(volume_report(&mut rig).await, expected);
    assert!(!files.exists());
}

/// The order to fill the volume of the claim `data` from the volume `source`.
fn clone_order(failure: &str) -> Event {
    let mut event = claimed("");
    if let Event::Settings(settings) = &mut event {
        settings.claimed_volumes[0].clone_order = Some(CloneOrder {
            source_volume: "source".to_owned(),
            source_claim: "original".to_owned(),
            freeze_seconds: 10,
            failure: failure.to_owned(),
        });
    }
    event
}

fn write_source(rig: &Rig, content: &str) {
    let source = rig.directory.path().join("persistent-volumes/source");
    std::fs::create_dir_all(source.join("files")).unwrap();
    std::fs::write(source.join("owner"), "s o\n").unwrap();
    std::fs::write(source.join("files/data"), content).unwrap();
}

#[tokio::test]
async fn a_repeated_order_does_not_clone_again() {
    let mut rig = Rig::new().await;
    rig.full_set(vec![pod_with_claim("true", "/data")], &[]).await;
    for content in ["first", "second"] {
        write_source(&rig, content);
        rig.send(clone_order("")).await;
        let report = volume_report(&mut rig).await;
        assert_eq!(report.clone_failure, "");
        assert_eq!(std::fs::read_to_string(report.path + "/data").unwrap(), "first");
    }
}

#[tokio::test]
async fn a_failed_clone_is_not_tried_again_and_fails_its_pod() {
    let mut rig = Rig::new().await;
    rig.send(clone_order("")).await;
    rig.full_set(vec![pod_with_claim("true", "/data")], &[]).await;
    let failed = volume_report(&mut rig).await;
    assert!(failed.clone_failure.contains("No such file"), "{failed:?}");
    write_source(&rig, "late");
    rig.send(clone_order("")).await;
    assert_eq!(volume_report(&mut rig).await, failed);
    rig.send(clone_order("the reason")).await;
    let state = rig.until("a", "Failed").await.container_statuses[0].state.clone();
    let ended = state.unwrap().terminated.unwrap();
    assert_eq!((&*ended.reason, &*ended.message), ("CloneFailed", "the reason"));
    assert!(!rig.directory.path().join("persistent-volumes/pvc-1").exists());
}
