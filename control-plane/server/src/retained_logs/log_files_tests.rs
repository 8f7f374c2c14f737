//! Storing, finding and removing retained logs.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Disk, WallTime};
use bosun_host_testing::SimulatedDisk;

use super::*;
use crate::record_files::{FREE_BYTES_MIN, Retention};

const LIMITS: Retention = Retention {
    age: Duration::from_secs(1600),
    bytes: 160_000,
};

fn at(seconds: i64) -> WallTime {
    WallTime::from_timestamp(seconds, 0).unwrap()
}

fn open(disk: &SimulatedDisk) -> LogFiles {
    LogFiles::open(Arc::new(disk.clone()), Path::new("/data/tails"), LIMITS)
}

fn retained_log(pod: &str, length: usize) -> RetainedLog {
    RetainedLog {
        namespace: "n".into(),
        pod: pod.into(),
        pod_uid: format!("uid of {pod}"),
        owner_kind: "Job".into(),
        owner_name: "j".into(),
        lines: vec![b'x'; length].into(),
        ..RetainedLog::default()
    }
}

/// The pods with matching runs, the latest first.
fn pods(store: &LogFiles, wanted: FindTailsRequest) -> Vec<String> {
    let wanted = FindTailsRequest {
        namespace: "n".into(),
        ..wanted
    };
    find(store, &wanted)
        .tails
        .into_iter()
        .map(|retained_log| retained_log.pod)
        .collect()
}

fn of_job(store: &LogFiles) -> Vec<String> {
    let wanted = FindTailsRequest {
        owner_kind: "Job".into(),
        owner_name: "j".into(),
        ..FindTailsRequest::default()
    };
    pods(store, wanted)
}

#[test]
fn what_is_kept_is_found_by_pod_and_by_owner_also_after_a_restart() {
    let disk = SimulatedDisk::new();
    let mut store = open(&disk);
    store.keep(&[retained_log("a", 10), retained_log("b", 20)], at(0));
    store.keep(&[retained_log("c", 30)], at(1));
    for _ in 0..2 {
        let named = |pod: &str| FindTailsRequest {
            pod: pod.into(),
            ..FindTailsRequest::default()
        };
        assert_eq!(pods(&store, named("b")), ["b"]);
        assert_eq!(pods(&store, named("d")), [""; 0]);
        assert_eq!(of_job(&store), ["c", "b", "a"]);
        let other = FindTailsRequest {
            uid: "another".into(),
            ..named("a")
        };
        assert_eq!(pods(&store, other), [""; 0]);
        store = open(&disk);
    }
    store.keep(&[retained_log("d", 10)], at(2));
    assert_eq!(of_job(&store), ["d", "c", "b", "a"]);
    assert_eq!(
        disk.list(Path::new("/data/tails")).unwrap().len(),
        1,
        "many share a file"
    );
}

fn bytes(disk: &SimulatedDisk) -> u64 {
    let directory = Path::new("/data/tails");
    let names = disk.list(directory).unwrap().into_iter();
    names
        .map(|name| disk.read(&directory.join(name)).unwrap().len() as u64)
        .sum()
}

#[test]
fn size_and_age_are_limited() {
    let disk = SimulatedDisk::new();
    let mut store = open(&disk);
    for number in 0..100 {
        store.keep(&[retained_log(&number.to_string(), 6000)], at(0));
        let bytes = bytes(&disk);
        assert!(bytes <= LIMITS.bytes, "{bytes} bytes");
    }
    let kept = of_job(&store);
    assert!(kept.len() > 20 && kept[0] == "99", "{kept:?}");
    store.sweep(at(1600), 0);
    assert_eq!(of_job(&store), kept);
    store.sweep(at(1701), 0);
    assert_eq!(of_job(&store), [""; 0]);
    assert_eq!(bytes(&disk), 0);
}

#[test]
fn damage_costs_the_retained_log_that_has_it() {
    let disk = SimulatedDisk::new();
    open(&disk).keep(
        &[
            retained_log("a", 100),
            retained_log("b", 100),
            retained_log("c", 100),
        ],
        at(0),
    );
    let name = disk.list(Path::new("/data/tails")).unwrap().remove(0);
    let path = Path::new("/data/tails").join(name);
    let length = disk.read(&path).unwrap().len();
    disk.tamper(&path, |bytes| bytes[length / 2] ^= 1).unwrap();
    let mut store = open(&disk);
    assert_eq!(of_job(&store), ["c", "a"]);
    store.keep(&[retained_log("d", 100)], at(1));
    assert_eq!(of_job(&store), ["d", "c", "a"]);
    // Damages the length of the first record. The records after it can no longer be found.
    disk.tamper(&path, |bytes| bytes[3] = 0xff).unwrap();
    assert_eq!(of_job(&open(&disk)), ["d"]);
}

#[test]
fn a_full_disk_costs_retained_logs_until_it_has_room_again() {
    let disk = SimulatedDisk::new();
    let mut store = open(&disk);
    store.keep(&[retained_log("a", 9000)], at(0));
    disk.set_capacity(Some(FREE_BYTES_MIN));
    store.keep(&[retained_log("d", 9000)], at(0));
    assert_eq!(of_job(&store), [""; 0]);
    assert_eq!(bytes(&disk), 0, "the room is the raft log's");
    disk.set_capacity(None);
    store.keep(&[retained_log("e", 9000)], at(0));
    assert_eq!(of_job(&store), ["e"]);
}
