//! What released versions have stored opens whole. Each folder of `cli/tests/released/` was written by the program of that commit: a
//! server's data directory, and the objects that it listed, one list a line. Its keys and tokens protect nothing else.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::ops::RangeInclusive;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::pod;
use crate::program::{spin, text};
use crate::support::released::{RELEASED, open, unpack};

const LAST_MIGRATION: &str = "7";

/// Controllers rightly change the version of objects, and how far a schedule has come. `bosun get` leaves out the managed fields.
fn assert_has_objects_of(cluster: &Cluster, release: &str) {
    spin("the last migration", || {
        let settings = cluster.get("namespace/kube-system");
        settings["metadata"]["annotations"]["bosun.dev/migration"] == LAST_MIGRATION
    });
    let lists = std::fs::read_to_string(format!("{RELEASED}/{release}/objects.jsonl")).expect("the lists");
    for line in lists.lines().filter(|line| !line.is_empty()) {
        let list: Value = serde_json::from_str(line).expect("a list");
        let items = list["items"].as_array().expect("its items");
        let Some(first) = items.first() else { continue };
        let kind = first["kind"].as_str().or(list["kind"].as_str());
        let kind = kind.expect("a kind").trim_end_matches("List");
        let all = cluster.get(&format!("{kind} -A"));
        for stored in items {
            let name = format!("{kind}/{}", stored["metadata"]["name"]);
            let is_same = |opened: &&Value| {
                ["namespace", "name"]
                    .iter()
                    .all(|field| opened["metadata"][field] == stored["metadata"][field])
            };
            let opened = all["items"].as_array().expect("a list").iter().find(is_same);
            let opened = opened.unwrap_or_else(|| panic!("{release}: {name} is lost"));
            let mut stored = stored.clone();
            forget_moving_status(kind, &mut stored);
            let metadata = stored["metadata"].as_object_mut().expect("its metadata");
            metadata.retain(|field, _| field != "resourceVersion" && field != "managedFields");
            if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
                annotations.remove("bosun.dev/schedule-since");
            }
            // The leader keeps the port of its own Service current.
            if name == r#"Service/"kubernetes""# {
                stored["metadata"]["generation"] = opened["metadata"]["generation"].clone();
                stored["spec"]["ports"][0]["targetPort"] = opened["spec"]["ports"][0]["targetPort"].clone();
            }
            assert_contains(opened, &stored, &name);
        }
    }
}

/// Removes the parts of a status that change with time, or because the pods have ended with the cluster that wrote the data.
fn forget_moving_status(kind: &str, stored: &mut Value) {
    let is_moving = |field: &str| match kind {
        "CronJob" => ["nextScheduleTime", "lastScheduleTime", "active"].contains(&field),
        "Deployment"
        | "StatefulSet"
        | "DaemonSet"
        | "ReplicaSet"
        | "ReplicationController"
        | "PodDisruptionBudget" => ![
            "observedGeneration",
            "currentRevision",
            "updateRevision",
            "collisionCount",
        ]
        .contains(&field),
        "HorizontalPodAutoscaler" => field != "desiredReplicas",
        "ResourceQuota" => field == "used",
        _ => false,
    };
    if let Some(Value::Object(status)) = stored.get_mut("status") {
        status.retain(|field, _| !is_moving(field));
    }
}

/// A later version may add fields.
fn assert_contains(opened: &Value, stored: &Value, path: &str) {
    match (opened, stored) {
        (_, Value::Object(fields)) => {
            for (name, field) in fields {
                assert_contains(&opened[name], field, &format!("{path}.{name}"));
            }
        }
        (Value::Array(opened), Value::Array(stored)) if opened.len() == stored.len() => {
            for (place, (opened, stored)) in opened.iter().zip(stored).enumerate() {
                assert_contains(opened, stored, &format!("{path}[{place}]"));
            }
        }
        _ => assert_eq!(opened, stored, "{path}"),
    }
}

#[test]
fn the_data_directories_of_all_releases_open() {
    for release in [
        "6b23446", "5a823d95", "d392794e", "18576c7f", "1460f9f1", "2ffef0c4",
    ] {
        let cluster = open(release);
        assert_has_objects_of(&cluster, release);
        let output = cluster.ok("logs job/broken -n shop");
        assert!(output.contains("no disk"), "{release}: {output}");
    }
}

/// The CronJob `ticks` has run every 5 s in this range of Unix times. Only its last Job still exists.
fn assert_has_runs(release: &str, times: RangeInclusive<u64>) {
    let cluster = open(release);
    let runs = cluster.ok("history cronjob/ticks --limit 0 -o name");
    for due in times.step_by(5) {
        assert!(runs.contains(&format!("ticks-{due}")), "{runs}");
        assert!(cluster.ok(&format!("logs job/ticks-{due}")).contains("tick"));
    }
}

#[test]
fn the_runs_that_5a823d95_has_recorded_stay_readable() {
    assert_has_runs("5a823d95", 1_798_363_608..=1_798_363_643);
}

#[test]
fn the_runs_that_d392794e_has_recorded_stay_readable() {
    assert_has_runs("d392794e", 1_798_644_077..=1_798_644_092);
}

#[test]
fn the_runs_that_18576c7f_has_recorded_stay_readable() {
    assert_has_runs("18576c7f", 1_798_871_241..=1_798_871_256);
}

#[test]
fn the_runs_that_1460f9f1_has_recorded_stay_readable() {
    assert_has_runs("1460f9f1", 1_799_067_789..=1_799_067_809);
}

#[test]
fn the_runs_that_2ffef0c4_has_recorded_stay_readable() {
    assert_has_runs("2ffef0c4", 1_799_430_475..=1_799_430_490);
}

#[test]
fn the_due_times_and_parameters_that_2ffef0c4_has_recorded_stay_readable() {
    let cluster = open("2ffef0c4");
    for (file, command) in [
        ("due-times", "cronjob/slow --due-times"),
        ("parameters", "cronjob/invoices"),
    ] {
        let stored =
            std::fs::read_to_string(format!("{RELEASED}/2ffef0c4/{file}.json")).expect("the history");
        let stored: Value = serde_json::from_str(&stored).expect("a list");
        let opened: Value =
            serde_json::from_str(&cluster.ok(&format!("history {command} --limit 0 -o json")))
                .expect("a list");
        // A stretch of due times without a Job may have grown since.
        for record in stored["items"].as_array().expect("its items") {
            let is_same = |found: &Value| {
                ["dueTime", "result", "parameters", "usage"]
                    .iter()
                    .all(|field| found[field] == record[field])
            };
            assert!(
                opened["items"].as_array().expect("its items").iter().any(is_same),
                "{record}"
            );
        }
    }
}

/// Both namespaces have host processes. `works` has no pods.
#[test]
fn the_namespaces_of_2ffef0c4_are_labelled_for_their_pods() {
    for cluster in [open("2ffef0c4"), assert_backup_is_restored("2ffef0c4")] {
        cluster.wait_field(
            "namespace/kube-system",
            r".metadata.annotations.bosun\.dev/migration",
            LAST_MIGRATION,
        );
        let labelled = cluster.ok("get namespaces -l pod-security.kubernetes.io/enforce=privileged -o name");
        assert_eq!(labelled, "namespace/default\nnamespace/shop\n");
    }
}

fn assert_backup_is_restored(release: &str) -> Cluster {
    // Relative, because the path of the checkout may have a space.
    let options = format!("--restore cli/tests/released/{release}/backup --lease 1s --lost-after 3s");
    let cluster = Cluster::of_server_with(&options);
    assert_has_objects_of(&cluster, release);
    cluster
}

#[test]
fn a_backup_of_5a823d95_is_restored() {
    assert_backup_is_restored("5a823d95");
}

#[test]
fn a_backup_of_d392794e_is_restored() {
    assert_backup_is_restored("d392794e");
}

#[test]
fn a_backup_of_18576c7f_is_restored() {
    assert_backup_is_restored("18576c7f");
}

#[test]
fn a_backup_of_1460f9f1_is_restored_and_its_token_stays_valid() {
    assert_accepts_token_of_1460f9f1(&assert_backup_is_restored("1460f9f1"));
}

#[test]
fn the_token_secret_of_1460f9f1_stays_valid() {
    assert_accepts_token_of_1460f9f1(&open("1460f9f1"));
}

/// The file has the token of the Secret `robot-token`, as a program outside the cluster would keep it.
fn assert_accepts_token_of_1460f9f1(cluster: &Cluster) {
    let token = std::fs::read_to_string(format!("{RELEASED}/1460f9f1/robot-token")).expect("the token");
    let mut connection = TcpStream::connect(cluster.address()).expect("the server listens");
    let request = format!(
        "GET /api/v1/secrets HTTP/1.0\r\nHost: {}\r\nAuthorization: Bearer {token}\r\n\r\n",
        cluster.address()
    );
    connection
        .write_all(request.as_bytes())
        .expect("the server reads");
    let mut answer = String::new();
    connection.read_to_string(&mut answer).expect("an answer");
    // The account has no role, so the server refuses the request, and names the user that it has authenticated.
    assert!(answer.contains("system:serviceaccount:default:robot"), "{answer}");
}

/// `volumes.tar.gz` has the directories of the release's node. Here they are in another place than its PersistentVolumes say.
#[test]
fn the_clone_of_1460f9f1_keeps_its_file_and_the_ephemeral_volume_ends_with_its_pod() {
    let cluster = open("1460f9f1");
    unpack(&cluster, "1460f9f1/volumes.tar.gz");
    let volume_of = |claim: &str| {
        let claim = cluster.get(&format!("pvc/{claim}"));
        claim["spec"]["volumeName"]
            .as_str()
            .expect("it is bound")
            .to_owned()
    };
    let directory_of = |claim: &str| {
        cluster
            .place
            .path("agent/persistent-volumes")
            .join(volume_of(claim))
    };
    let clone = directory_of("copy").join("files");
    let ephemeral = directory_of("look-25n2k-own");
    assert!(ephemeral.exists());
    // An agent that copied the source again would lose the file.
    std::fs::remove_file(directory_of("data-ledger-0").join("files/starts")).unwrap();

    // The pods of the release must not run on this machine.
    cluster.ok("cordon node-1");
    cluster.ok("delete daemonset/disks");
    for namespace in ["default", "shop"] {
        cluster.ok(&format!("delete pods --all --force -n {namespace}"));
    }
    let data = text(&cluster.place.path("agent"));
    let agent = cluster.begin(&format!(
        "agent --network relay --runtime process --node-name node-1 --data-dir {data}"
    ));

    // The pod does not mount the volume, because that needs more than a stock Linux. It still waits until the agent has found it.
    let mut reader = pod("reader", &format!("ls '{}'", text(&clone)));
    reader["spec"]["nodeName"] = json!("node-1");
    reader["spec"]["volumes"] = json!([{"name": "copy", "persistentVolumeClaim": {"claimName": "copy"}}]);
    cluster.apply(reader);
    cluster.wait_field("pod/reader", ".status.phase", "Succeeded");
    assert_eq!(cluster.ok("logs reader"), "starts\n");
    cluster.wait_field(
        &format!("pv/{}", volume_of("copy")),
        ".spec.local.path",
        &text(&clone),
    );

    cluster.wait("pvc/look-25n2k-own", "delete");
    spin("the ephemeral volume is deleted", || !ephemeral.exists());
    agent.signal(Signal::TERM);
    agent.end().succeeded();
}

/// A volume of an earlier release would get the policy Retain. No driver runs, so nothing deletes the volume.
#[test]
fn the_csi_volume_of_1460f9f1_is_bound_and_keeps_the_policy_delete() {
    let cluster = open("1460f9f1");
    cluster.apply(json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "berth"},
        "spec": {"storageClassName": "harbour", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    }));
    cluster.wait_field("pvc/berth", ".spec.volumeName", "quay");
    cluster.ok("delete pvc/berth");
    cluster.wait_field("pv/quay", ".status.phase", "Released");
    assert_eq!(
        cluster.get("pv/quay")["spec"]["persistentVolumeReclaimPolicy"],
        "Delete"
    );
}

#[test]
fn the_custom_object_of_18576c7f_keeps_its_values_schema_and_policy() {
    let cluster = open("18576c7f");
    let notes = json!({"large": 9_007_199_254_740_991_u64, "small": 0.25, "text": "Möwe ⚓", "none": null});
    cluster.ok(r#"patch boat/tern -n shop --type merge -p {"spec":{"crew":4}}"#);
    assert_eq!(
        cluster.get("boat/tern -n shop")["spec"],
        json!({"crew": 4, "berths": 4, "notes": notes})
    );
    for (crew, rule) in [(5, "self.crew <= self.berths"), (0, "object.spec.crew > 0")] {
        let boat = json!({
            "apiVersion": "harbour.example/v1", "kind": "Boat", "metadata": {"name": "gull"},
            "spec": {"crew": crew},
        });
        cluster.pipe("create -f -", boat).refused(&[rule]);
    }
}

/// A system test starts pods from the image.
#[test]
fn the_image_that_18576c7f_has_loaded_stays_listed() {
    let images = open("18576c7f").ok("image list");
    assert!(images.contains("greeter:1"), "{images}");
}

#[test]
fn services_and_the_quota_of_d392794e_keep_what_they_have_allocated() {
    let cluster = open("d392794e");
    for (spec, taken) in [
        ("type: NodePort, ports: [{port: 80, nodePort: 30080}]", "30080"),
        ("clusterIP: 10.96.71.254, ports: [{port: 80}]", "10.96.71.254"),
    ] {
        let service =
            format!("{{apiVersion: v1, kind: Service, metadata: {{name: second}}, spec: {{{spec}}}}}");
        cluster
            .pipe("apply -f -", service)
            .refused(&[taken, "is already allocated"]);
    }
    // The release has counted two pods. Any later night adds one of the CronJob `nightly`, which no node runs.
    cluster.ok("delete cronjob/nightly -n shop --cascade=foreground");
    cluster.wait_field("quota/team -n shop", ".status.used.pods", "2");
}

#[test]
fn the_failed_run_of_a_pipeline_of_d392794e_goes_on() {
    let cluster = open("d392794e");
    let runs = cluster.ok("history pipeline/extract --failed");
    assert!(runs.contains("failed: load; skipped: report"), "{runs}");
    assert_eq!(
        cluster.ok("logs job/load-t750bf037"),
        "the database does not answer\n"
    );
    let retried = cluster.ok("retry job/load-t750bf037");
    assert!(
        retried.contains("the run extract-t750bf037 goes on with load, report"),
        "{retried}"
    );
}
