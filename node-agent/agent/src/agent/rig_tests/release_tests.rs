//! When the agent says that it has released a volume on NFS.

use bosun_proto::core_v1::{PersistentVolume, PodSpec};
use bosun_proto::node::{ClaimedVolume, ReleaseOrder, ReleaseVolumes, Settings};
use bosun_proto::node_loss::SIGNED_OFF;
use bosun_proto::volumes::VOLUMES_RELEASED;

use super::*;
use crate::shutdown::ShutdownMode;

fn volume() -> PersistentVolume {
    let text = r#"{"metadata": {"name": "data"}, "spec": {"nfs": {"server": "files", "path": "/"}}}"#;
    serde_json::from_str(text).unwrap()
}

/// An agent with a running pod of a StatefulSet, whose NFS server does not answer.
async fn rig_with_writer() -> Shared {
    rig_with(|_, _| {}).await
}

async fn rig_with(change: fn(&mut Pod, &mut ClaimedVolume)) -> Shared {
    let mut writer = pod(
        r#"{"metadata": {"name": "writer", "namespace": "default", "uid": "writer",
                "ownerReferences": [{"kind": "StatefulSet", "controller": true}]},
            "spec": {"restartPolicy": "Always", "containers": [{"name": "main", "command": ["run"]}],
                "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]},
            "status": {"onNodeLoss": {"action": "wait"}}}"#,
    );
    let mut claimed = ClaimedVolume {
        namespace: "default".to_owned(),
        claim: "data".to_owned(),
        volume: Some(volume()),
        ..ClaimedVolume::default()
    };
    change(&mut writer, &mut claimed);
    let script = spawn_rig();
    script.lock().unwrap().assigned = vec![writer];
    script.lock().unwrap().before_pods = Some(Event::Settings(Settings {
        claimed_volumes: vec![claimed],
        ..Settings::default()
    }));
    until(&script, |script| !script.asked.is_empty()).await;
    script
}

#[tokio::test(start_paused = true)]
async fn an_order_and_a_restore_wait_for_a_flush_that_began_after_the_end_of_the_pod() {
    let script = rig_with_writer().await;
    {
        let orders = vec![ReleaseOrder {
            volume: Some(volume()),
            number: 7,
        }];
        let mut script = script.lock().unwrap();
        script.assigned.clear();
        script.before_pods = None;
        script.after_pods = Some(Event::ReleaseVolumes(ReleaseVolumes { orders }));
        script.is_restored = true;
        script.sessions += 1;
    }
    sleep(Duration::from_mins(1)).await;
    assert_eq!(
        asked(&script)[..3],
        ["start writer", "kill writer", "flush files:/"]
    );
    assert!(script.lock().unwrap().released.is_empty());
    assert!(!script.lock().unwrap().has_stopped_surplus);
    script.lock().unwrap().nfs_answers = true;
    until(&script, |script| {
        script.released == [7] && script.has_stopped_surplus
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_order_is_answered_beside_a_writer_that_runs_or_is_in_its_grace_period() {
    for is_deleted in [false, true] {
        let script = rig_with_writer().await;
        {
            let orders = vec![ReleaseOrder {
                volume: Some(volume()),
                number: 7,
            }];
            let mut script = script.lock().unwrap();
            let metadata = script.assigned[0].metadata.get_or_insert_default();
            metadata.deletion_timestamp = is_deleted.then(Default::default);
            metadata.deletion_grace_period_seconds = Some(3600);
            script.ignores_term = true;
            script.after_pods = Some(Event::ReleaseVolumes(ReleaseVolumes { orders }));
            script.sessions += 1;
        }
        sleep(Duration::from_mins(1)).await;
        assert!(script.lock().unwrap().released.is_empty());
        script.lock().unwrap().nfs_answers = true;
        sleep(Duration::from_mins(1)).await;
        assert_eq!(script.lock().unwrap().released, [7]);
        assert_eq!(
            asked(&script).iter().any(|asked| asked == "term writer"),
            is_deleted
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_ends_the_pod_and_is_a_proof_only_if_the_storage_answers() {
    for nfs_answers in [true, false] {
        let script = rig_with_writer().await;
        script.lock().unwrap().nfs_answers = nfs_answers;
        script.lock().unwrap().shutdown.request(ShutdownMode::StopPods);
        until(&script, |script| {
            script.conditions.values().any(|reason| reason == SIGNED_OFF)
        })
        .await;
        let script = script.lock().unwrap();
        assert_eq!(script.conditions.contains_key(VOLUMES_RELEASED), nfs_answers);
        assert_eq!(script.told["writer"].0, "Failed");
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_export_holds_up_no_restore_unless_the_pod_was_its_single_writer() {
    let changes: [fn(&mut Pod, &mut ClaimedVolume); 2] = [
        |_, claimed| claimed.is_for_many_nodes = true,
        |pod, _| {
            let spec = r#"{"containers": [{"name": "main", "command": ["run"]}],
                "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data", "readOnly": true}}]}"#;
            pod.spec = Some(serde_json::from_str::<PodSpec>(spec).unwrap().into());
        },
    ];
    for change in changes {
        let script = rig_with(change).await;
        {
            let mut script = script.lock().unwrap();
            script.assigned.clear();
            script.is_restored = true;
            script.sessions += 1;
        }
        until(&script, |script| script.has_stopped_surplus).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_unmounted_csi_volume_is_released_while_a_pod_waits_for_another_claim() {
    let waiting = pod(
        r#"{"metadata": {"name": "other", "namespace": "default", "uid": "other"},
        "spec": {"containers": [{"name": "main", "command": ["run"]}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "unknown"}}]},
        "status": {"onNodeLoss": {"action": "wait"}}}"#,
    );
    let disk = r#"{"metadata": {"name": "disk"}, "spec": {"csi": {"driver": "d", "volumeHandle": "h"}}}"#;
    let orders = vec![ReleaseOrder {
        volume: Some(serde_json::from_str(disk).unwrap()),
        number: 7,
    }];
    let script = spawn_rig();
    script.lock().unwrap().assigned = vec![waiting];
    script.lock().unwrap().after_pods = Some(Event::ReleaseVolumes(ReleaseVolumes { orders }));
    until(&script, |script| script.released == [7]).await;
}
