//! A StatefulSet that writes to an NFS export. The operator sends its pod from node to node, and sometimes deletes it by force.

use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::manifests::{self, object};
use super::operator::Operator;
use crate::world::elapsed;

const NAME: &str = "writer";

pub(super) async fn move_writer(operator: &Operator) {
    let dice = operator.dice("shared storage");
    let modes = [dice.one_of(&["ReadWriteOnce", "ReadWriteOncePod"])];
    let volume = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": "export"},
        "spec": {"accessModes": modes, "capacity": {"storage": "1Mi"}, "nfs": {"server": "files", "path": "/"}},
    });
    operator.create(&object(volume)).await;
    let mut manifest = manifests::stateful_set_with_claims(NAME, 1).to_json();
    manifest["spec"]["template"]["spec"]["affinity"] = preference_for("node-1");
    let claim = &mut manifest["spec"]["volumeClaimTemplates"][0]["spec"];
    claim["accessModes"] = json!(modes);
    claim["volumeName"] = json!("export");
    let set = operator.create(&object(manifest)).await.key();
    let by_force = DeleteOptions {
        grace_period_seconds: Some(0),
        ..DeleteOptions::default()
    };
    let shape = operator.shape();
    for _ in 0..dice.within(1..=4) {
        sleep(dice.up_to(shape.faults_end.saturating_sub(elapsed()))).await;
        let affinity = preference_for(&dice.one_of(&shape.node_names()));
        operator
            .merge(
                &set,
                &json!({"spec": {"template": {"spec": {"affinity": affinity}}}}),
            )
            .await;
        if dice.one_in(2) {
            let pod = Key::new(Kind::Pod, "default", format!("{NAME}-0"));
            operator.delete(&pod, &by_force).await;
        }
    }
}

fn preference_for(node: &str) -> Value {
    let term =
        json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]});
    json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": term}]}})
}
