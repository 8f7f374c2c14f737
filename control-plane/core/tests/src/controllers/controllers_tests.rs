//! What every controller in the table owes, checked for each of them without writing a test for it.
//!
//! The fourth debt, to write only the fields it owns, is checked in the fixture for every plan that any test carries out
//! (`fields.rs`).

use std::collections::BTreeSet;

use bosun_controllers::CONTROLLERS;
use bosun_core::kinds::pod;
use bosun_proto::core_v1::{ContainerStatus, Node, Taint};
use bosun_proto::{Key, Kind, Object, Resource};

use crate::Fixture;

/// Something to do for each controller.
const OBJECTS: &str = "
apiVersion: v1
kind: Namespace
metadata: {name: extra}
---
apiVersion: batch/v1
kind: Job
metadata: {name: job}
spec:
  completions: 3
  parallelism: 2
  ttlSecondsAfterFinished: 60
  template:
    spec: {restartPolicy: Never, containers: [{name: main, image: busybox, command: ['true']}]}
---
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: set}
spec:
  replicas: 2
  selector: {matchLabels: {app: set}}
  template:
    metadata: {labels: {app: set}}
    spec: {containers: [{name: main, image: busybox, command: [sleep]}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: main, image: busybox, command: [sleep]}]}
---
apiVersion: v1
kind: ReplicationController
metadata: {name: older}
spec: {template: {metadata: {labels: {app: older}}, spec: {containers: [{name: main, image: busybox, command: [sleep]}]}}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: older}
spec: {scaleTargetRef: {apiVersion: v1, kind: ReplicationController, name: older}, minReplicas: 2, maxReplicas: 3}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: state}
spec:
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: state}}
  template:
    metadata: {labels: {app: state}}
    spec: {containers: [{name: main, image: busybox, command: [sleep]}]}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: daemon}
spec:
  selector: {matchLabels: {app: daemon}}
  template:
    metadata: {labels: {app: daemon}}
    spec: {containers: [{name: main, image: busybox, command: [sleep]}]}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: cron}
spec:
  schedule: '*/1 * * * *'
  jobTemplate:
    spec:
      template:
        spec: {restartPolicy: Never, containers: [{name: main, image: busybox, command: ['true']}]}
---
apiVersion: bosun.dev/v1
kind: LoadedImage
metadata: {name: 'app:1'}
spec: {sha256: abababababababababababababababababababababababababababababababab, sizeBytes: 1}
---
apiVersion: bosun.dev/v1
kind: ImagePrefetch
metadata: {name: job.gone}
---
apiVersion: bosun.dev/v1
kind: Notification
metadata: {name: team}
spec: {secretName: chat}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: claim}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume}
spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /data}}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: {name: csi-abababababababababababababababababababababababababababababababab}
spec: {attacher: disks.example.com, nodeName: n1, source: {persistentVolumeName: gone}}
---
apiVersion: v1
kind: Pod
metadata: {name: scratch}
spec:
  containers: [{name: main, image: busybox, command: [sleep]}]
  volumes: [{name: v, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}}}}]
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: quota}
spec: {hard: {pods: 100}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 22}]}
---
apiVersion: v1
kind: Node
metadata: {name: n1, annotations: {bosun.dev/wireguard-key: key}}
";

/// Panics when a controller decides differently the second time; how many plans had something to write.
fn plans_with_writes(fixture: &Fixture) -> usize {
    let (snapshot, now) = (fixture.snapshot(), fixture.now());
    let mut with_writes = 0;
    for controller in CONTROLLERS {
        for key in controller.keys(&snapshot) {
            let plan = controller.reconcile(&snapshot, &key, now);
            let again = controller.reconcile(&snapshot, &key, now);
            assert_eq!(
                plan,
                again,
                "{} decides differently about {key}",
                controller.name()
            );
            with_writes += usize::from(!plan.writes.is_empty());
        }
    }
    with_writes
}

#[test]
fn each_controller_decides_the_same_twice_settles_and_then_wants_nothing() {
    let mut fixture = Fixture::with_node();
    fixture.apply(OBJECTS);
    assert!(
        plans_with_writes(&fixture) >= 2,
        "there is something to do at first"
    );
    fixture.settle();
    assert_eq!(plans_with_writes(&fixture), 0, "nothing is left to do at rest");
    fixture.advance(61);
    assert_eq!(
        plans_with_writes(&fixture),
        0,
        "nor a minute later, with a Job of the CronJob"
    );
    let pods: Vec<String> = fixture
        .pods()
        .into_iter()
        .filter_map(|pod| Some(pod.metadata?.name))
        .collect();
    for name in pods.iter().filter(|name| name.starts_with("job-")) {
        fixture.finish(name, 0);
    }
    assert!(
        plans_with_writes(&fixture) >= 1,
        "finished pods are something to do"
    );
    fixture.settle();
    assert_eq!(plans_with_writes(&fixture), 0, "and that is done, too");
}

/// Those of which a test would need thousands of objects to have something to do have tests of their own.
const OF_MANY: [&str; 2] = ["pod-garbage-collector", "event-garbage-collector"];

/// Who has something to write now; each must decide the same when asked again. Then it is done.
fn at_work(fixture: &mut Fixture) -> BTreeSet<&'static str> {
    let (snapshot, now) = (fixture.snapshot(), fixture.now());
    let mut names = BTreeSet::new();
    for controller in CONTROLLERS {
        for key in controller.keys(&snapshot) {
            let plan = controller.reconcile(&snapshot, &key, now);
            assert_eq!(plan, controller.reconcile(&snapshot, &key, now), "{key}");
            if !plan.writes.is_empty() {
                names.insert(controller.name());
            }
        }
    }
    fixture.settle();
    assert_eq!(plans_with_writes(fixture), 0, "{names:?} are done");
    names
}

/// The controllers that act when the writer of an NFS claim has ended, and an incoming claim asks for a swap.
fn at_work_on_shared_storage(fixture: &mut Fixture) -> BTreeSet<&'static str> {
    let request =
        "accessModes: [ReadWriteOnce], storageClassName: nfs, resources: {requests: {storage: 1Gi}}";
    fixture.apply(
        "{apiVersion: v1, kind: PersistentVolume, metadata: {name: export}, spec: {accessModes: [ReadWriteOnce], \
         storageClassName: nfs, capacity: {storage: 1Gi}, nfs: {server: files.example, path: /data}}}",
    );
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: shared}}, spec: {{{request}}}}}"
    ));
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: writer}, spec: {restartPolicy: Never, \
         volumes: [{name: v, persistentVolumeClaim: {claimName: shared}}], \
         containers: [{name: main, image: busybox, command: [sleep], volumeMounts: [{name: v, mountPath: /data}]}]}}",
    );
    fixture.settle();
    fixture.finish("writer", 0);
    let snapshot = fixture.snapshot();
    let claim = snapshot.get(&Key::new(Kind::PersistentVolumeClaim, "default", "shared"));
    let uid = &claim.expect("it was just created").metadata().uid;
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: PersistentVolumeClaim, \
         metadata: {{name: shared.incoming, annotations: {{bosun.dev/replaces: '{uid}'}}}}, spec: {{{request}}}}}"
    ));
    at_work(fixture)
}

/// The controllers that act when a pod needs the storage of a finished one.
fn at_work_on_a_full_disk() -> BTreeSet<&'static str> {
    let mut fixture = Fixture::default();
    fixture.add_node("n1", &[("pods", "9"), ("ephemeral-storage", "1Gi")]);
    fixture.create(bosun_core::kinds::storage_class::built_in());
    fixture.apply(
        "{apiVersion: batch/v1, kind: Job, metadata: {name: j}, spec: {completions: 2, template: {spec: {restartPolicy: Never, containers: \
         [{name: c, image: i, volumeMounts: [{name: v, mountPath: /v}]}], volumes: [{name: v, ephemeral: {volumeClaimTemplate: {spec: \
         {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}]}}}}",
    );
    fixture.settle();
    let first = fixture.pod_names().remove(0);
    fixture.update::<bosun_proto::batch_v1::Job>("j", |job| {
        job.spec.get_or_insert_default().parallelism = Some(2);
    });
    fixture.settle();
    fixture.finish(&first, 0);
    at_work(&mut fixture)
}

/// The controllers that act when a cluster is restored in which a claim asks for the Secret of its backups.
fn at_work_on_a_restored_claim() -> BTreeSet<&'static str> {
    let mut fixture = Fixture::with_node();
    at_work_on_shared_storage(&mut fixture);
    fixture.update::<bosun_proto::core_v1::PersistentVolumeClaim>("shared", |claim| {
        claim
            .metadata_mut()
            .annotations
            .insert("bosun.dev/undelete".into(), "true".into());
    });
    fixture.restore(&fixture.backup());
    at_work(&mut fixture)
}

/// The controllers that act when a pod cannot pull its image, and then its account appears.
fn at_work_on_a_failed_pull(fixture: &mut Fixture) -> BTreeSet<&'static str> {
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: private}, spec: {serviceAccountName: late, containers: [{name: c, image: i}]}}",
    );
    fixture.settle();
    fixture.report("private", false, |_, status| {
        let mut container = ContainerStatus {
            name: "c".into(),
            ..ContainerStatus::default()
        };
        let waiting = container
            .state
            .get_or_insert_default()
            .waiting
            .get_or_insert_default();
        waiting.reason = "ErrImagePull".into();
        status.container_statuses = vec![container];
    });
    fixture.apply(
        "{apiVersion: v1, kind: ServiceAccount, metadata: {name: late}, imagePullSecrets: [{name: login}]}",
    );
    at_work(fixture)
}

#[test]
fn every_controller_is_seen_at_work() {
    let mut fixture = Fixture::with_node();
    fixture.apply(OBJECTS);
    fixture.apply(
        "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: keep}, spec: {minAvailable: 1, selector: \
         {matchLabels: {app: set}}}}",
    );
    let mut seen = at_work(&mut fixture);
    fixture.apply(
        "{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: web}, webhooks: [{name: \
         a.b.c, clientConfig: {service: {namespace: default, name: web}}, sideEffects: None, admissionReviewVersions: [v1]}]}",
    );
    fixture.let_time_pass(61);
    seen.extend(at_work(&mut fixture));
    for _ in 0..2 {
        for pod in fixture.pods_of(Kind::Job, "job") {
            if !pod::is_finished(&pod) {
                fixture.finish(&pod.metadata().name, 0);
            }
        }
        seen.extend(at_work(&mut fixture));
    }
    fixture.let_time_pass(61);
    seen.extend(at_work(&mut fixture));
    fixture.delete(&Key::new(Kind::Namespace, "", "extra"), None);
    seen.extend(at_work(&mut fixture));
    seen.extend(at_work_on_shared_storage(&mut fixture));
    seen.extend(at_work_on_a_failed_pull(&mut fixture));
    seen.extend(at_work_on_a_full_disk());
    seen.extend(at_work_on_a_restored_claim());
    let node = fixture.snapshot().list(Kind::Node, None).next().map(Object::key);
    fixture.update::<Node>(&node.expect("there is one").name, |node| {
        node.spec.get_or_insert_default().taints.push(Taint {
            key: "a.b/c".into(),
            effect: "NoExecute".into(),
            ..Taint::default()
        });
    });
    seen.extend(at_work(&mut fixture));
    fixture.delete(&Key::new(Kind::ReplicaSet, "default", "set"), Some("Background"));
    seen.extend(at_work(&mut fixture));
    let idle: Vec<_> = CONTROLLERS
        .iter()
        .map(|controller| controller.name())
        .filter(|name| !OF_MANY.contains(name) && !seen.contains(name))
        .collect();
    assert!(idle.is_empty(), "{idle:?} had nothing to do");
}
