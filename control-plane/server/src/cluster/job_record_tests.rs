//! A server that has missed the end of a Job copies its record from the others.

use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::batch_v1::{Job, JobCondition, JobStatus};

use super::*;

/// A Job that has failed.
fn failed_job() -> Job {
    let condition = JobCondition {
        r#type: "Failed".into(),
        status: "True".into(),
        ..JobCondition::default()
    };
    Job {
        metadata: Some(ObjectMeta {
            name: "nightly".into(),
            namespace: "written-1".into(),
            uid: "nightly".into(),
            ..ObjectMeta::default()
        }),
        status: Some(JobStatus {
            conditions: vec![condition],
            ..JobStatus::default()
        }),
        ..Job::default()
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_server_learns_of_jobs_that_are_deleted() {
    let mut world = World::of_three().await;
    world.write().await;
    let leader = world.leader().unwrap();
    let replica = &world.running[&leader].replica;
    let created = replica.propose(vec![Write::Create(failed_job().into())]).await;
    assert!(matches!(created, Ok(Outcome::Applied(_))), "{created:?}");
    let key = Key::new(Kind::Job, "written-1", "nightly");
    let deletion = Write::delete(replica.snapshot().get(&key).unwrap());
    let deleted = replica.propose(vec![deletion]).await;
    assert!(matches!(deleted, Ok(Outcome::Applied(_))), "{deleted:?}");
    world.until_equal().await;

    // As if this server had joined with a snapshot of the state.
    let new = world.follower();
    let replica = &world.running[&new].replica;
    let (mut host, _disk) = bosun_host_testing::host(99, WallTime::UNIX_EPOCH);
    host.network = world.network.at(&address(&new));
    let others = PeerServers::new(replica.clone(), &host, address(&new));
    let records = JobRecords::new(&host, replica, Path::new("/data"), others);
    let reached = records.catch_up(0).await;
    let found = records.find(FindJobRecordsRequest::default(), reached).await;
    let names = found.records.iter().map(|record| record.metadata.clone());
    let names: Vec<String> = names.map(|metadata| metadata.unwrap_or_default().name).collect();
    assert_eq!(names, ["nightly"]);
}
