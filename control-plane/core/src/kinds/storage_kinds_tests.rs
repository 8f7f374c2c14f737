//! PersistentVolumeClaims, PersistentVolumes and StorageClasses.

use super::fixtures::{NOW, changed, check, check_rows, check_status_update, check_update, created, object};
use super::warnings;

const CLAIM: &str = "
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: default}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
";
const VOLUME: &str = "
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk}
spec: {capacity: {storage: 2Gi}, accessModes: [ReadWriteOnce, ReadOnlyMany], hostPath: {path: /data}}
";
const CLASS: &str =
    "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: c}, provisioner: bosun.dev/local}";

#[test]
fn claims() {
    check(
        CLAIM,
        r#"
        spec.accessModes = [] => spec.accessModes: how the data is used
        spec.accessModes = ["Once"] => spec.accessModes[0]: ReadWriteOnce
        spec.accessModes = ["ReadWriteOncePod","ReadWriteOnce"] => spec.accessModes: excludes
        spec.resources = - => spec.resources.requests[storage]: how much
        spec.resources.requests.storage = "0" => spec.resources.requests[storage]: more than 0
        spec.storageClassName = "A b" => spec.storageClassName: DNS name
        spec.storageClassName = "" => fine
        spec.volumeMode = "Tape" => spec.volumeMode: Block
        "#,
    );
    let stored = created(object(CLAIM));
    assert_eq!(stored.metadata().finalizers, ["kubernetes.io/pvc-protection"]);
    check_rows(&stored, NOW, "nothing => Pending | | | | | 0s");
    let bound = changed(
        &stored,
        r#"
        spec.volumeName = "disk"
        spec.storageClassName = "c"
        status = {"phase":"Bound","capacity":{"storage":"1Gi"},"accessModes":["ReadOnlyMany","ReadWriteOnce"]}
        "#,
    );
    check_rows(
        &bound,
        NOW,
        "nothing => Bound | disk | 1Gi | RWO,ROX | c | 0s | Filesystem",
    );
    check_update(
        &bound,
        r#"
        spec.resources.requests.storage = "3Gi" => fine
        spec.resources.requests.storage = "1Mi" => spec.resources.requests[storage]: only grow
        spec.accessModes = ["ReadWriteMany"] => spec: may not be changed
        spec.volumeName = "other" => spec: may not be changed
        "#,
    );
    check_update(
        &stored,
        r#"spec.volumeName = "disk"; spec.storageClassName = "c" => fine"#,
    );
    let older = changed(
        &object(CLAIM),
        r#"metadata.annotations = {"volume.beta.kubernetes.io/storage-class":"old"}"#,
    );
    check_rows(&created(older), NOW, "nothing => Pending | | | | old | 0s");
    let with_source = changed(
        &stored,
        r#"spec.dataSource = {"kind":"VolumeSnapshot","name":"s"}"#,
    );
    assert_eq!(warnings(&with_source).len(), 0);
}

#[test]
fn volumes() {
    check(
        VOLUME,
        r#"
        spec.capacity = - => spec.capacity[storage]: how much
        spec.hostPath = - => spec: where the data is
        spec.nfs = {"server":"s","path":"/"} => spec: one source
        spec.hostPath.path = "/a/../b" => spec.hostPath.path: ..
        spec.hostPath = -; spec.local = {"path":"/d"} => spec.nodeAffinity: on which nodes
        spec.persistentVolumeReclaimPolicy = "Burn" => spec.persistentVolumeReclaimPolicy: Retain
        "#,
    );
    let stored = created(changed(&object(VOLUME), r#"status = {"phase":"Bound"}"#));
    check_rows(
        &stored,
        NOW,
        "nothing => 2Gi | RWO,ROX | Retain | Pending | | | | 0s | Filesystem",
    );
    check_update(
        &stored,
        r#"
        spec.hostPath.path = "/other" => spec: source
        spec.persistentVolumeReclaimPolicy = "Delete" => fine
        spec.claimRef = {"namespace":"default","name":"data"} => fine
        "#,
    );
    assert_eq!(warnings(&stored), [""; 0]);
    let deletes = changed(&stored, r#"spec.persistentVolumeReclaimPolicy = "Delete""#);
    assert_eq!(warnings(&deletes).len(), 1);
}

/// Otherwise, an old manifest of the volume would take it from its claim, and the data would be deleted.
#[test]
fn clients_do_not_take_a_volume_from_its_claim() {
    let bound = changed(
        &created(object(VOLUME)),
        r#"
        metadata.annotations = {"pv.kubernetes.io/provisioned-by":"bosun.dev/local"}
        spec.claimRef = {"namespace":"default","name":"data","uid":"new"}
        status.phase = "Bound"
        "#,
    );
    check_update(
        &bound,
        r#"
        spec.claimRef = - => spec.claimRef: delete that first
        spec.claimRef.uid = "old" => spec.claimRef: delete that first
        spec.persistentVolumeReclaimPolicy = "Delete" => fine
        "#,
    );
    let released = changed(&bound, r#"status.phase = "Released""#);
    check_update(&released, "spec.claimRef = - => fine");
    check_status_update(
        &released,
        r#"status.phase = "Bound" => status.phase: the control plane sets it"#,
    );
}

/// Agents may hear of the removal at any time later.
#[test]
fn nothing_stops_the_removal_of_data_once_it_has_begun() {
    let removed = changed(
        &created(object(VOLUME)),
        r#"
        metadata.annotations = {"pv.kubernetes.io/provisioned-by":"bosun.dev/local"}
        metadata.deletionTimestamp = "2027-01-15T08:00:00Z"
        spec.persistentVolumeReclaimPolicy = "Delete"
        spec.claimRef = {"namespace":"default","name":"data","uid":"u"}
        status.phase = "Released"
        "#,
    );
    check_update(
        &removed,
        r#"
        spec.persistentVolumeReclaimPolicy = "Retain" => spec.persistentVolumeReclaimPolicy: being deleted
        spec.claimRef = - => spec.claimRef: being deleted
        metadata.annotations = {} => metadata.annotations: being deleted
        metadata.labels = {"a":"b"} => fine
        "#,
    );
    check_status_update(
        &removed,
        r#"status.phase = "Available" => status.phase: may not be changed"#,
    );
}

#[test]
fn classes() {
    check(
        CLASS,
        r#"
        provisioner = "" => provisioner: name what creates
        volumeBindingMode = "Immediate" => volumeBindingMode: WaitForFirstConsumer
        reclaimPolicy = "Recycle" => reclaimPolicy: Retain
        provisioner = "example.com/Disks"; volumeBindingMode = "Immediate" => fine
        "#,
    );
    let stored = created(object(CLASS));
    check_rows(
        &stored,
        NOW,
        r#"
        nothing => c | bosun.dev/local | Delete | WaitForFirstConsumer | false | 0s
        metadata.annotations = {"storageclass.kubernetes.io/is-default-class":"true"} => c (default)
        "#,
    );
    check_update(
        &stored,
        r#"
        reclaimPolicy = "Retain" => reclaimPolicy: recreate it
        allowVolumeExpansion = true => fine
        "#,
    );
    assert_eq!(warnings(&stored), [""; 0]);
    assert_eq!(
        warnings(&changed(&stored, r#"provisioner = "kubernetes.io/aws-ebs""#)).len(),
        1
    );
}

#[test]
fn attachments() {
    let attachment = "{apiVersion: storage.k8s.io/v1, kind: VolumeAttachment, metadata: {name: a}, status: {attached: true},
                       spec: {attacher: d, nodeName: n1, source: {persistentVolumeName: disk}}}";
    check(
        attachment,
        r#"
        spec.attacher = "" => spec.attacher: name the driver
        spec.nodeName = "" => spec.nodeName: name the node
        spec.source = {} => spec.source: either
        spec.source.inlineVolumeSpec = {} => spec.source: either
        "#,
    );
    let stored = created(object(attachment));
    check_rows(&stored, NOW, "nothing => d | disk | n1 | false | 0s");
    check_update(&stored, r#"spec.nodeName = "n2" => spec: create another"#);
}

#[test]
fn drivers_of_nodes() {
    let node = "{apiVersion: storage.k8s.io/v1, kind: CSINode, metadata: {name: n1}, spec: {drivers: [{name: d, nodeID: a}]}}";
    check(
        node,
        r#"
        spec.drivers = [{"name":"d"}] => spec.drivers[0].nodeID: what the storage calls
        spec.drivers = [{"name":"d","nodeID":"a"},{"name":"d","nodeID":"b"}] => spec.drivers[1].name: same name
        "#,
    );
    check_update(
        &created(object(node)),
        r#"
        spec.drivers = [] => fine
        spec.drivers = [{"name":"d","nodeID":"b"}] => spec.drivers[0]: add it again
        "#,
    );
}
