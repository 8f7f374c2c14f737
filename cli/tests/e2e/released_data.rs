//! What released versions have stored opens whole. Each folder of `cli/tests/released/` was written by the program of that commit: a
//! server's data directory, and the objects that it listed, one list a line. The key of the backup protects nothing else.

use std::process::Command;

use serde_json::Value;

use crate::cluster::Cluster;
use crate::program::text;

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");

/// A server on a copy of the data directory of this release. The data gets older with each day, so nothing may expire.
fn open(release: &str) -> Cluster {
    let mut cluster = Cluster::not_started();
    let archive = format!("{RELEASED}/{release}/server.tar.gz");
    let into = text(&cluster.place.path(""));
    let unpacked = Command::new("tar")
        .args(["--no-same-owner", "-xzf", &archive, "-C", &into])
        .status();
    assert!(unpacked.expect("tar runs").success());
    cluster.start_server("--keep-logs 36500d");
    cluster
}

/// Controllers rightly change the status and version of objects, and how far a schedule has come. `bosun get` leaves out the managed fields.
fn assert_has_objects_of(cluster: &Cluster, release: &str) {
    let lists = std::fs::read_to_string(format!("{RELEASED}/{release}/objects.jsonl")).expect("the lists");
    for line in lists.lines().filter(|line| !line.is_empty()) {
        let list: Value = serde_json::from_str(line).expect("a list");
        for stored in list["items"].as_array().expect("its items") {
            let word = |value: &Value| value.as_str().map(str::to_owned);
            let kind = word(&stored["kind"]).or_else(|| Some(word(&list["kind"])?.replace("List", "")));
            let (kind, name) = (
                kind.expect("a kind"),
                word(&stored["metadata"]["name"]).expect("a name"),
            );
            let namespace = word(&stored["metadata"]["namespace"]).unwrap_or_else(|| "default".to_owned());
            let opened = cluster.get(&format!("{kind}/{name} -n {namespace}"));
            let mut stored = stored.clone();
            stored.as_object_mut().expect("an object").remove("status");
            let metadata = stored["metadata"].as_object_mut().expect("its metadata");
            metadata.retain(|field, _| field != "resourceVersion" && field != "managedFields");
            if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
                annotations.remove("bosun.dev/schedule-since");
            }
            assert_contains(&opened, &stored, &format!("{kind}/{name}"));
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
    for release in ["6b23446", "5a823d95"] {
        let cluster = open(release);
        assert_has_objects_of(&cluster, release);
        let output = cluster.ok("logs job/broken -n shop");
        assert!(output.contains("no disk"), "{release}: {output}");
    }
}

#[test]
fn the_runs_that_5a823d95_has_recorded_stay_readable() {
    let cluster = open("5a823d95");
    let runs = cluster.ok("history cronjob/ticks --limit 0 -o name");
    for due in (1_798_363_608..=1_798_363_643).step_by(5) {
        assert!(runs.contains(&format!("ticks-{due}")), "{runs}");
        assert!(cluster.ok(&format!("logs job/ticks-{due}")).contains("tick"));
    }
}

#[test]
fn a_backup_of_5a823d95_is_restored() {
    let cluster = Cluster::of_server_with(&format!(
        "--restore {RELEASED}/5a823d95/backup --lease 1s --lost-after 3s"
    ));
    assert_has_objects_of(&cluster, "5a823d95");
}
