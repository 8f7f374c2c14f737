//! The samples of a few objects, with names and labels as the documents of kube-state-metrics have them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bosun_core::metrics::{HeardNode, MetricsPieces, MetricsText, PIECE_BYTES};
use bosun_core::state::{Snapshot, Write};
use bosun_proto::Resource;
use bosun_proto::core_v1::{ContainerState, ContainerStateWaiting, ContainerStatus};
use bosun_proto::node::{ContainerUsage, NodeUsage};

use crate::Fixture;

/// The samples of one metric, without its description.
fn samples(snapshot: &Snapshot, nodes: &[HeardNode], metric: &str) -> Vec<String> {
    let mut pieces = MetricsPieces::new(MetricsText::new(vec![metric.to_owned()]));
    pieces.add_cluster(snapshot, nodes.to_vec());
    let text: String = pieces.collect();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.map(str::to_owned).collect()
}

/// Compares the samples of metrics with lines such as `kube_job_info{...} 1`.
fn check(fixture: &Fixture, expected: &str) {
    let snapshot = fixture.snapshot();
    let lines: Vec<&str> = expected.trim().lines().collect();
    let name = |line: &str| line.split('{').next().unwrap_or_default().to_owned();
    for metric in lines.iter().map(|line| name(line)).collect::<BTreeSet<_>>() {
        let expected: Vec<&str> = lines
            .iter()
            .copied()
            .filter(|line| name(line) == metric)
            .collect();
        assert_eq!(samples(&snapshot, &[], &metric), expected);
    }
}

/// 01:00 on the day on which a fixture begins.
const FIRST_RUN: &str = "1767229200";

#[test]
fn a_run_of_a_cron_job_that_fails() {
    let mut fixture = Fixture::with_node();
    fixture.apply(
        r#"
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "0 * * * *"
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          containers: [{name: main, image: busybox, resources: {requests: {cpu: 250m, memory: 64Mi}}}]
"#,
    );
    fixture.advance(3_700);
    check(
        &fixture,
        &format!(
            r#"
kube_cronjob_info{{namespace="default",cronjob="report",schedule="0 * * * *",concurrency_policy="Allow",timezone="UTC"}} 1
kube_cronjob_spec_suspend{{namespace="default",cronjob="report"}} 0
kube_cronjob_status_active{{namespace="default",cronjob="report"}} 1
kube_cronjob_status_last_schedule_time{{namespace="default",cronjob="report"}} {FIRST_RUN}
kube_cronjob_next_schedule_time{{namespace="default",cronjob="report"}} 1767232800
kube_job_status_failed{{namespace="default",job_name="report-29453820"}} 0
kube_job_owner{{namespace="default",job_name="report-29453820",owner_kind="CronJob",owner_name="report",owner_is_controller="true"}} 1
"#
        ),
    );
    let pod = fixture.pods().remove(0);
    let name = pod.metadata().name.clone();
    fixture.run(&name);
    fixture.fail(&name);
    fixture.settle();
    let identity = format!(r#"namespace="default",pod="{name}",uid="{}""#, pod.metadata().uid);
    check(
        &fixture,
        &format!(
            r#"
bosun_cronjob_last_run_failed{{namespace="default",cronjob="report"}} 1
kube_job_status_failed{{namespace="default",job_name="report-29453820",reason="BackoffLimitExceeded"}} 1
kube_job_status_failed{{namespace="default",job_name="report-29453820",reason="DeadlineExceeded"}} 0
kube_job_status_failed{{namespace="default",job_name="report-29453820",reason="Evicted"}} 0
kube_job_failed{{namespace="default",job_name="report-29453820",condition="true"}} 1
kube_job_failed{{namespace="default",job_name="report-29453820",condition="false"}} 0
kube_job_failed{{namespace="default",job_name="report-29453820",condition="unknown"}} 0
kube_pod_status_phase{{{identity},phase="Pending"}} 0
kube_pod_status_phase{{{identity},phase="Succeeded"}} 0
kube_pod_status_phase{{{identity},phase="Failed"}} 1
kube_pod_status_phase{{{identity},phase="Unknown"}} 0
kube_pod_status_phase{{{identity},phase="Running"}} 0
kube_pod_container_resource_requests{{{identity},container="main",node="n1",resource="cpu",unit="core"}} 0.250
kube_pod_container_resource_requests{{{identity},container="main",node="n1",resource="memory",unit="byte"}} 67108864
"#
        ),
    );
    let succeeded = samples(
        &fixture.snapshot(),
        &[],
        "kube_cronjob_status_last_successful_time",
    );
    assert_eq!(succeeded, [""; 0]);
}

#[test]
fn a_deployment_has_its_counts_and_conditions() {
    let mut fixture = Fixture::with_node();
    fixture.apply(
        "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 4, selector: {matchLabels: {app: web}}, \
         template: {metadata: {labels: {app: web}}, spec: {containers: [{name: main, image: web}]}}}}",
    );
    fixture.settle();
    check(
        &fixture,
        r#"
kube_deployment_spec_replicas{namespace="default",deployment="web"} 4
kube_deployment_spec_strategy_rollingupdate_max_surge{namespace="default",deployment="web"} 1
kube_deployment_status_replicas_updated{namespace="default",deployment="web"} 4
kube_deployment_status_replicas_unavailable{namespace="default",deployment="web"} 4
kube_deployment_status_condition{namespace="default",deployment="web",reason="ReplicaSetUpdated",condition="Progressing",status="true"} 1
kube_deployment_status_condition{namespace="default",deployment="web",reason="ReplicaSetUpdated",condition="Progressing",status="false"} 0
kube_deployment_status_condition{namespace="default",deployment="web",reason="ReplicaSetUpdated",condition="Progressing",status="unknown"} 0
kube_deployment_status_condition{namespace="default",deployment="web",reason="MinimumReplicasUnavailable",condition="Available",status="true"} 0
kube_deployment_status_condition{namespace="default",deployment="web",reason="MinimumReplicasUnavailable",condition="Available",status="false"} 1
kube_deployment_status_condition{namespace="default",deployment="web",reason="MinimumReplicasUnavailable",condition="Available",status="unknown"} 0
"#,
    );
}

#[test]
fn sets_have_their_counts() {
    let mut fixture = Fixture::with_node();
    for (kind, name) in [("StatefulSet", "db"), ("DaemonSet", "log")] {
        fixture.apply(&format!(
            "{{apiVersion: apps/v1, kind: {kind}, metadata: {{name: {name}}}, spec: {{selector: {{matchLabels: {{app: {name}}}}}, \
             template: {{metadata: {{labels: {{app: {name}}}}}, spec: {{containers: [{{name: main, image: web}}]}}}}}}}}",
        ));
    }
    fixture.settle();
    check(
        &fixture,
        r#"
kube_statefulset_replicas{namespace="default",statefulset="db"} 1
kube_statefulset_status_replicas_updated{namespace="default",statefulset="db"} 1
kube_statefulset_status_replicas_ready{namespace="default",statefulset="db"} 0
kube_daemonset_status_desired_number_scheduled{namespace="default",daemonset="log"} 1
kube_daemonset_status_number_unavailable{namespace="default",daemonset="log"} 1
"#,
    );
}

#[test]
fn a_claim_and_its_volume() {
    let mut fixture = Fixture::with_node();
    fixture.apply(
        "
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk}
spec: {storageClassName: own, accessModes: [ReadWriteOnce], capacity: {storage: 2Gi}, hostPath: {path: /data}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {storageClassName: own, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
",
    );
    fixture.settle();
    check(
        &fixture,
        r#"
kube_persistentvolumeclaim_info{namespace="default",persistentvolumeclaim="data",storageclass="own",volumename="disk"} 1
kube_persistentvolumeclaim_status_phase{namespace="default",persistentvolumeclaim="data",phase="Lost"} 0
kube_persistentvolumeclaim_status_phase{namespace="default",persistentvolumeclaim="data",phase="Bound"} 1
kube_persistentvolumeclaim_status_phase{namespace="default",persistentvolumeclaim="data",phase="Pending"} 0
kube_persistentvolumeclaim_resource_requests_storage_bytes{namespace="default",persistentvolumeclaim="data"} 1073741824
kube_persistentvolumeclaim_access_mode{namespace="default",persistentvolumeclaim="data",access_mode="ReadWriteOnce"} 1
kube_persistentvolume_info{persistentvolume="disk",storageclass="own",reclaim_policy="Retain",host_path="/data",host_path_type="",local_path="",local_fs="",nfs_server="",nfs_path="",csi_driver="",csi_volume_handle=""} 1
kube_persistentvolume_claim_ref{persistentvolume="disk",name="data",claim_namespace="default"} 1
kube_persistentvolume_capacity_bytes{persistentvolume="disk"} 2147483648
"#,
    );
}

#[test]
fn an_init_container_that_crashes_has_its_restarts_and_reason() {
    let mut fixture = Fixture::with_node();
    fixture.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {initContainers: [{name: first, image: i, resources: {requests: {cpu: \
         1}}}], containers: [{name: c, image: i}]}}",
    );
    fixture.settle();
    let stored = fixture.pods().remove(0);
    let mut crashing = stored.clone();
    let waiting = ContainerStateWaiting {
        reason: "CrashLoopBackOff".to_owned(),
        ..ContainerStateWaiting::default()
    };
    let state = ContainerState {
        waiting: Some(waiting),
        ..ContainerState::default()
    };
    crashing.status.get_or_insert_default().init_container_statuses = vec![ContainerStatus {
        name: "first".to_owned(),
        restart_count: 3,
        state: Some(state),
        ..ContainerStatus::default()
    }];
    let pod = format!(r#"namespace="default",pod="a",uid="{}""#, stored.metadata().uid);
    fixture
        .execute(vec![Write::replace(&stored.into(), crashing)])
        .unwrap();
    check(
        &fixture,
        &format!(
            r#"
kube_pod_init_container_info{{{pod},container="first",image_spec="i",image="",image_id="",container_id="",restart_policy=""}} 1
kube_pod_init_container_status_restarts_total{{{pod},container="first"}} 3
kube_pod_init_container_status_waiting_reason{{{pod},container="first",reason="CrashLoopBackOff"}} 1
kube_pod_init_container_resource_requests{{{pod},container="first",node="n1",resource="cpu",unit="core"}} 1.000
kube_pod_restart_policy{{{pod},type="Always"}} 1
kube_pod_status_scheduled{{{pod},condition="true"}} 1
kube_pod_status_scheduled{{{pod},condition="false"}} 0
kube_pod_status_scheduled{{{pod},condition="unknown"}} 0
"#
        ),
    );
}

#[test]
fn budgets_and_configuration_are_listed() {
    let mut fixture = Fixture::with_node();
    fixture.apply(
        "
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web}, spec: {minAvailable: 2, selector: {matchLabels: {app: web}}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: key}, stringData: {a: b}}
",
    );
    fixture.settle();
    check(
        &fixture,
        r#"
kube_poddisruptionbudget_status_desired_healthy{namespace="default",poddisruptionbudget="web"} 2
kube_poddisruptionbudget_status_current_healthy{namespace="default",poddisruptionbudget="web"} 0
kube_secret_type{namespace="default",secret="key",type="Opaque"} 1
"#,
    );
}

#[test]
fn nodes_have_their_conditions_and_amounts() {
    let fixture = Fixture::with_node();
    check(
        &fixture,
        r#"
kube_node_status_condition{node="n1",condition="Ready",status="true"} 1
kube_node_status_condition{node="n1",condition="Ready",status="false"} 0
kube_node_status_condition{node="n1",condition="Ready",status="unknown"} 0
kube_node_status_allocatable{node="n1",resource="cpu",unit="core"} 64.000
kube_node_status_allocatable{node="n1",resource="memory",unit="byte"} 68719476736
kube_node_status_allocatable{node="n1",resource="pods",unit="integer"} 1000
kube_node_spec_unschedulable{node="n1"} 0
"#,
    );
}

#[test]
fn measurements_are_found_by_container() {
    let mut fixture = Fixture::with_node();
    fixture
        .apply("{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: c, image: i}]}}");
    fixture.settle();
    let measured = |uid: &str, seconds: u64| ContainerUsage {
        pod_uid: uid.to_owned(),
        container: "c".to_owned(),
        cpu_total_nanos: seconds * 1_000_000_000,
        memory_bytes: 4_096,
        ..ContainerUsage::default()
    };
    let uid = fixture.pods().remove(0).metadata().uid.clone();
    let usage = NodeUsage {
        cpu_total_nanos: 2_500_000_000,
        // The second run of the container has just begun, and the other pod is unknown.
        containers: vec![measured(&uid, 9), measured(&uid, 1), measured("unknown", 5)],
        ..NodeUsage::default()
    };
    let node = HeardNode {
        name: "n1".to_owned(),
        silence: Duration::from_millis(500),
        usage: Some(Arc::new(usage)),
    };
    let snapshot = fixture.snapshot();
    let samples = |metric| samples(&snapshot, std::slice::from_ref(&node), metric);
    for (metric, expected) in [
        (
            "container_cpu_usage_seconds_total",
            r#"{container="c",id="",image="i",namespace="default",node="n1",pod="a",cpu="total"} 1"#,
        ),
        (
            "container_memory_working_set_bytes",
            r#"{container="c",id="",image="i",namespace="default",node="n1",pod="a"} 4096"#,
        ),
        ("node_cpu_usage_seconds_total", r#"{node="n1"} 2.5"#),
        ("bosun_node_heartbeat_age_seconds", r#"{node="n1"} 0.5"#),
    ] {
        assert_eq!(samples(metric), [format!("{metric}{expected}")]);
    }
}

#[test]
fn many_things_come_in_pieces() {
    const NODES: usize = 5_000;
    let nodes = (0..NODES).map(|number| HeardNode {
        name: format!("n{number}"),
        silence: Duration::ZERO,
        usage: None,
    });
    let mut pieces = MetricsPieces::new(MetricsText::default());
    pieces.add_cluster(&Snapshot::default(), nodes.collect());
    let pieces: Vec<String> = pieces.collect();
    assert!(pieces.len() > 2, "{}", pieces.len());
    assert!(pieces.iter().all(|piece| piece.len() < 2 * PIECE_BYTES));
    let text = pieces.concat();
    let of_ages = text
        .lines()
        .filter(|line| line.starts_with("bosun_node_heartbeat_age_seconds{"));
    assert_eq!(of_ages.count(), NODES);
    let mut described = BTreeSet::new();
    for line in text.lines().filter(|line| line.starts_with("# TYPE ")) {
        assert!(described.insert(line), "twice: {line}");
    }
}
