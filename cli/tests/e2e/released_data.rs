//! What released versions have stored opens whole. Each folder of `cli/tests/released/` was written by the program of that commit: a
//! server's data directory, and the objects that it listed, one list a line. The key of the backup protects nothing else.

use std::ops::RangeInclusive;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::support::released::{RELEASED, open};

/// Controllers rightly change the status and version of objects, and how far a schedule has come. `bosun get` leaves out the managed fields.
fn assert_has_objects_of(cluster: &Cluster, release: &str) {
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
            stored.as_object_mut().expect("an object").remove("status");
            let metadata = stored["metadata"].as_object_mut().expect("its metadata");
            metadata.retain(|field, _| field != "resourceVersion" && field != "managedFields");
            if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
                annotations.remove("bosun.dev/schedule-since");
            }
            assert_contains(opened, &stored, &name);
        }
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
    for release in ["6b23446", "5a823d95", "d392794e", "18576c7f"] {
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

fn assert_backup_is_restored(release: &str) {
    // Relative, because the path of the checkout may have a space.
    let options = format!("--restore cli/tests/released/{release}/backup --lease 1s --lost-after 3s");
    assert_has_objects_of(&Cluster::of_server_with(&options), release);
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
