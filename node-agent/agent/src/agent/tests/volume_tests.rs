//! PersistentVolumeClaims: a directory of the node, until a server orders its removal.

use bosun_proto::core_v1::{PersistentVolume, Pod};
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{ClaimedVolume, RemoveVolumes, Settings, VolumeRemoval, VolumeReport};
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
        name: "pvc-1".to_owned(),
        uid: "v".to_owned(),
        claim_uid: "c".to_owned(),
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
