//! A server records each Job once, also when it is started again or searches for Jobs that it has missed.

use bosun_core::state::Write;
use bosun_host::WallTime;
use bosun_proto::Object;
use bosun_proto::batch_v1::{Job, JobCondition, JobStatus};
use bosun_proto::core_v1::Namespace;
use bosun_proto::meta_v1::ObjectMeta;

use super::*;
use crate::record_files::RecordFiles;
use crate::replica::test_replica::{leading, write};

fn metadata(name: &str, namespace: &str) -> ObjectMeta {
    ObjectMeta {
        name: name.to_owned(),
        namespace: namespace.to_owned(),
        uid: format!("uid-{name}"),
        ..ObjectMeta::default()
    }
}

/// A Job that has failed.
fn failed(name: &str) -> Object {
    let condition = JobCondition {
        r#type: "Failed".to_owned(),
        status: "True".to_owned(),
        ..JobCondition::default()
    };
    let status = JobStatus {
        conditions: vec![condition],
        ..JobStatus::default()
    };
    Object::from(Job {
        metadata: Some(metadata(name, "default")),
        status: Some(status),
        ..Job::default()
    })
}

async fn create(replica: &Replica, object: Object) {
    write(replica, vec![Write::Create(object)]).await;
}

/// The names of the recorded Jobs, the latest first.
async fn names(records: &JobRecords, request: FindJobRecordsRequest) -> Vec<String> {
    let version = records.replica.snapshot().version();
    let found = records.find(request, version).await.records;
    let names = found.iter().map(|record| namespace_and_name(record).1.to_owned());
    names.collect()
}

#[tokio::test(start_paused = true)]
async fn each_job_has_one_record() {
    let (host, _disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let replica = leading(&host).await;
    let start = |end: &CancellationToken| {
        let others = PeerServers::new(replica.clone(), &host, String::new());
        JobRecords::start(&host, &replica, Path::new("/data"), others, end.clone())
    };
    let namespace = Namespace {
        metadata: Some(metadata("default", "")),
        ..Namespace::default()
    };
    create(&replica, namespace.into()).await;
    let all = FindJobRecordsRequest::default;

    let end = CancellationToken::new();
    let records = start(&end);
    create(&replica, failed("a")).await;
    create(&replica, failed("b")).await;
    assert_eq!(names(&records, all()).await, ["b", "a"]);
    end.cancel();

    let records = start(&CancellationToken::new());
    create(&replica, failed("c")).await;
    assert_eq!(names(&records, all()).await, ["c", "b", "a"]);
    records.catch_up(0).await;
    assert_eq!(names(&records, all()).await, ["c", "b", "a"]);
    let named = FindJobRecordsRequest {
        namespace: "default".to_owned(),
        job: "b".to_owned(),
        ..all()
    };
    assert_eq!(names(&records, named).await, ["b"]);
    let latest = FindJobRecordsRequest { limit: 1, ..all() };
    assert_eq!(names(&records, latest).await, ["c"]);
}

#[tokio::test(start_paused = true)]
async fn records_wait_while_the_disk_is_full() {
    let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let replica = leading(&host).await;
    let open = || {
        let others = PeerServers::new(replica.clone(), &host, String::new());
        JobRecords::new(&host, &replica, Path::new("/data"), others)
    };
    let record = |name: &str, cron_job: &str| JobRecord {
        metadata: Some(ObjectMeta {
            resource_version: "1".to_owned(),
            ..metadata(name, "default")
        }),
        cron_job: cron_job.to_owned(),
        ..JobRecord::default()
    };
    let of_nightly = async |records: &JobRecords| {
        let request = FindJobRecordsRequest {
            namespace: "default".to_owned(),
            cron_job: "nightly".to_owned(),
            ..FindJobRecordsRequest::default()
        };
        let found = records.find(request, 1).await.records;
        let names = found.iter().map(|record| namespace_and_name(record).1.to_owned());
        let mut names: Vec<_> = names.collect();
        names.sort();
        names
    };

    let records = open();
    disk.set_capacity(Some(disk.used()));
    records.keep(vec![record("a", "nightly")]).await;
    records.keep(vec![record("b", "nightly")]).await;
    assert!(of_nightly(&open()).await.is_empty());
    assert_eq!(of_nightly(&records).await, ["a", "b"]);
    let job = Key::new(bosun_proto::Kind::Job, "default", "a");
    assert!(!records.certainly_lacks(&job, 0).await);

    disk.set_capacity(None);
    records.keep(vec![record("other", "")]).await;
    assert_eq!(of_nightly(&records).await, ["a", "b"]);
    assert_eq!(of_nightly(&open()).await, ["a", "b"]);
}

#[test]
fn records_survive_a_power_failure() {
    let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let directory = Path::new("/data/job-records/of-cron-jobs");
    let open = || RecordFiles::open(Arc::clone(&host.disk), directory, LIMITS);
    for name in ["first", "second"] {
        let record = JobRecord {
            metadata: Some(metadata(name, "default")),
            ..JobRecord::default()
        };
        open().keep(std::slice::from_ref(&record), WallTime::UNIX_EPOCH);
        disk.crash(bosun_host_testing::Crash::LoseAll);
        assert!(open().has(|keys| *keys == record.keys()), "{name}");
    }
}

#[test]
fn records_of_several_files_are_put_in_order() {
    let record = |name: &str, version: u64| JobRecord {
        metadata: Some(ObjectMeta {
            name: name.to_owned(),
            resource_version: version.to_string(),
            ..ObjectMeta::default()
        }),
        ..JobRecord::default()
    };
    let answer = |records: &[JobRecord]| FindJobRecordsResponse {
        records: records.to_vec(),
        ..FindJobRecordsResponse::default()
    };
    let answers = vec![
        answer(&[record("d", 9), record("b", 3)]),
        answer(&[record("c", 5)]),
    ];
    let wanted = FindJobRecordsRequest {
        limit: 2,
        ..FindJobRecordsRequest::default()
    };
    let merged = selection::merge(answers, &wanted);
    assert_eq!(merged.records, [record("d", 9), record("c", 5)]);
    assert!(merged.more);
}

#[tokio::test(start_paused = true)]
async fn a_record_that_is_late_or_unreadable_does_not_count_as_absent() {
    let (host, _disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let replica = leading(&host).await;
    let others = PeerServers::new(replica.clone(), &host, String::new());
    let records = JobRecords::new(&host, &replica, Path::new("/data"), others);
    let record = JobRecord {
        metadata: Some(metadata("ran", "default")),
        ..JobRecord::default()
    };
    records.keep(vec![record]).await;
    let folder = Path::new("/data/job-records/of-other-jobs");
    host.disk
        .remove(&folder.join(&host.disk.list(folder).unwrap()[0]))
        .unwrap();
    for (name, version, expected) in [("ran", 0, false), ("new", 0, true), ("new", 1, false)] {
        let job = Key::new(bosun_proto::Kind::Job, "default", name);
        assert_eq!(
            records.certainly_lacks(&job, version).await,
            expected,
            "{name} at {version}"
        );
    }
}

#[tokio::test]
async fn a_closed_store_has_finished_the_work_of_a_cancelled_caller() {
    let directory = tempfile::tempdir().unwrap();
    let store: Store = Arc::new(RecordStore::new(&Host::system(), directory.path().into(), LIMITS));
    let (release, released) = std::sync::mpsc::channel();
    let mut writing = Box::pin(store.with(move |_| released.recv()));
    assert!(futures::poll!(&mut writing).is_pending());
    drop(writing);
    let mut closing = Box::pin(store.close());
    assert!(futures::poll!(&mut closing).is_pending());
    release.send(()).unwrap();
    closing.await;
    assert_eq!(store.with(|_| ()).await, None);
}

fn numbered(cron_job: &str, number: i64, version: i64) -> JobRecord {
    JobRecord {
        metadata: Some(ObjectMeta {
            resource_version: version.to_string(),
            ..metadata(&format!("{cron_job}-{number}"), "default")
        }),
        cron_job: cron_job.to_owned(),
        due_time: bosun_proto::Time::from_seconds(number).to_string(),
        message: "x".repeat(200),
        ..JobRecord::default()
    }
}

fn all_of(files: &RecordFiles<JobRecord>, mut wanted: FindJobRecordsRequest) -> Vec<JobRecord> {
    wanted.until_version = u64::MAX;
    let mut all = Vec::new();
    loop {
        let page = selection::merge(vec![selection::find(files, &wanted)], &wanted);
        all.extend(page.records);
        wanted.page_token = page.next_page_token;
        if !page.more {
            return all;
        }
    }
}

#[test]
fn pages_have_each_job_once_with_its_latest_correction() {
    let (host, _disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let mut files = RecordFiles::open(Arc::clone(&host.disk), Path::new("/records"), LIMITS);
    let mut records: Vec<JobRecord> = (0..20)
        .map(|number| numbered("c", number, 1 + number / 7))
        .collect();
    for (version, result) in [(4, "Unknown"), (5, "Complete")] {
        records.push(JobRecord {
            result: result.to_owned(),
            lost_work: Some(bosun_proto::batch_v1::LostWork::default()),
            ..numbered("c", 2, version)
        });
    }
    files.keep(&records, WallTime::UNIX_EPOCH);
    let found = |limit, result: &str| {
        let wanted = FindJobRecordsRequest {
            limit,
            result: result.to_owned(),
            ..FindJobRecordsRequest::default()
        };
        all_of(&files, wanted)
    };
    assert_eq!(
        (
            found(0, "").len(),
            found(0, "Unknown").len(),
            found(0, "Complete").len()
        ),
        (20, 0, 1)
    );
    for limit in 1..9 {
        assert_eq!(found(limit, ""), found(0, ""));
    }
}

#[test]
fn a_busy_cron_job_pushes_out_only_its_own_records_and_a_full_disk_none() {
    let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    let limits = Retention {
        bytes: 64 << 10,
        ..LIMITS
    };
    let open = || RecordFiles::open(Arc::clone(&host.disk), Path::new("/records"), limits);
    let mut files = open();
    for number in 0..1_000 {
        let name = if number < 14 { "nightly" } else { "busy" };
        files.keep(&[numbered(name, number, number + 1)], WallTime::UNIX_EPOCH);
    }
    let of = |cron_job: &str| {
        let wanted = FindJobRecordsRequest {
            namespace: "default".to_owned(),
            cron_job: cron_job.to_owned(),
            with_due_times: true,
            ..FindJobRecordsRequest::default()
        };
        all_of(&open(), wanted)
    };
    let busy = of("busy");
    let counts = busy
        .iter()
        .map(|record| record.due_times.as_ref().map_or(1, |stretch| stretch.count));
    assert_eq!((of("nightly").len(), counts.sum::<i64>()), (14, 986));
    assert_eq!(busy.last().unwrap().result, bosun_core::job_records::FORGOTTEN);
    assert!(busy.len() < 300);

    disk.set_capacity(Some(disk.used()));
    for number in 1_000..1_300 {
        files.keep(&[numbered("busy", number, number + 1)], WallTime::UNIX_EPOCH);
    }
    assert_eq!(of("nightly").len(), 14);
    assert!(of("busy").ends_with(&busy));
}
