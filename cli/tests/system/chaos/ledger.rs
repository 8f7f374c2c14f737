//! CronJobs pay into a ledger outside the cluster, while nodes are cut off, freeze and lose power. The history has to agree with the ledger.
//! This is a release check. `BOSUN_PAYMENTS` asks for another number of payments.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use bosun_chaos::Random;
use bosun_client::{Client, PatchKind, Query};
use bosun_local_cluster::{Cluster, Layout, Network};
use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::batch_v1::Job;
use bosun_proto::records_v1::{JobRecord, LostPod};
use bosun_proto::{Key, Kind, Object, Time};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::manifests::cron_job;
use crate::needs;

/// Each CronJob is due each second.
const WITHOUT_RETRIES: usize = 9;
const WITH_RETRIES: usize = 3;
const PAYMENTS_PER_FAULT: usize = 50;
const NODES: u8 = 8;

#[test]
fn nothing_is_paid_twice_unnoticed_and_each_result_is_true() -> Result<()> {
    needs::root();
    let directory = tempfile::tempdir()?;
    let layout = Layout {
        servers: 1,
        nodes: NODES,
        ..Layout::new(needs::program(), directory.path())
    };
    let mut cluster = layout.start(Some(Network::make()?))?;
    // After the cluster, since its threads have to be where the cluster's network is.
    tokio::runtime::Runtime::new()?.block_on(pay(&mut cluster, &directory.path().join("ledger")))
}

async fn pay(cluster: &mut Cluster, ledger: &Path) -> Result<()> {
    let wanted = std::env::var("BOSUN_PAYMENTS").map_or(Ok(10_000), |number| number.parse())?;
    cluster.ready().await?;
    let client = cluster.client(Duration::from_mins(1));
    let once = (0..WITHOUT_RETRIES).map(|number| (format!("once{number}"), 0));
    let limits: Vec<_> = once
        .chain((0..WITH_RETRIES).map(|number| (format!("again{number}"), 6)))
        .collect();
    std::fs::write(ledger, "")?;
    for (name, limit) in &limits {
        let script = format!(
            "sleep 0.$$(($$(date +%N | cut -c5))); echo {name} $BOSUN_DUE_TIME >>{}",
            ledger.display()
        );
        let mut manifest = cron_job(name, "@every 1s", &script);
        manifest["metadata"]["namespace"] = "default".into();
        manifest["metadata"]["annotations"] = json!({"bosun.dev/catch-up": "all"});
        manifest["spec"]["jobTemplate"]["spec"]["backoffLimit"] = json!(limit);
        client.create(&Object::from_json(manifest)?.0, false).await?;
    }
    let mut random = Random::new(1, 1);
    let mut faults = 0;
    while faults < wanted / PAYMENTS_PER_FAULT
        || std::fs::read_to_string(ledger)?.matches("once").count() < wanted
    {
        faults += harm(cluster, &mut random).await?;
    }
    for (name, _) in &limits {
        let (key, patch) = (
            Key::new(Kind::CronJob, "default", name),
            json!({"spec": {"suspend": true}}),
        );
        client.patch(&key, PatchKind::Merge, &patch, false).await?;
    }
    timeout(Duration::from_mins(5), await_rest(&client)).await??;
    let request = FindJobRecordsRequest {
        with_due_times: true,
        ..FindJobRecordsRequest::default()
    };
    let records = client.all_job_records(request).await?.records;
    eprintln!("{faults} faults");
    compare(&records, &std::fs::read_to_string(ledger)?)
}

/// Cuts one node off, freezes another and powers a third one off, mostly until the servers have given them up. Returns how many faults that were.
async fn harm(cluster: &mut Cluster, random: &mut Random) -> Result<usize> {
    let mut nodes: Vec<usize> = (0..NODES.into()).collect();
    random.shuffle(&mut nodes);
    sleep(random.span(Duration::from_secs(3), Duration::from_secs(5))).await;
    let server = cluster.servers[0].processes().expect("processes");
    let cut_off = cluster.nodes[nodes[0]].processes().expect("processes");
    server.deafen(cut_off)?;
    cut_off.deafen(server)?;
    cluster.nodes[nodes[1]].freeze();
    cluster.nodes[nodes[2]].power_off()?;
    sleep(random.span(Duration::from_secs(5), Duration::from_secs(16))).await;
    cluster.machines().try_for_each(|machine| machine.heal())?;
    cluster.start_all()?;
    cluster.thaw(nodes[1]).await?;
    Ok(3)
}

/// Waits until all Jobs have ended, and all nodes have answered.
async fn await_rest(client: &Client) -> Result<()> {
    loop {
        sleep(Duration::from_secs(1)).await;
        let jobs = client.list_as::<Job>(Query::new(Kind::Job, "")).await?;
        let lost = client.list_as::<LostPod>(Query::new(Kind::LostPod, "")).await?;
        let has_ended = |job: &Job| {
            let mut conditions = job.status.iter().flat_map(|status| &status.conditions);
            conditions.any(|condition| ["Complete", "Failed"].contains(&condition.r#type.as_str()))
        };
        let is_open =
            |lost: &LostPod| lost.end.is_empty() || (lost.end == "Succeeded" && lost.counted.is_none());
        if jobs.iter().all(|job| has_ended(job)) && !lost.iter().any(|lost| is_open(lost)) {
            return Ok(());
        }
    }
}

fn compare(records: &[JobRecord], ledger: &str) -> Result<()> {
    let mut paid = BTreeMap::<(&str, Time), i32>::new();
    for (name, due) in ledger.lines().filter_map(|line| line.split_once(' ')) {
        *paid.entry((name, due.parse()?)).or_default() += 1;
    }
    let mut due_times = BTreeMap::<&str, Vec<i64>>::new();
    let mut counts = BTreeMap::<String, usize>::new();
    let mut wrong = Vec::new();
    for record in records.iter().filter(|record| record.result != "Suspended") {
        let due: Time = record.due_time.parse()?;
        due_times.entry(&record.cron_job).or_default().push(due.seconds);
        let times = paid.remove(&(record.cron_job.as_str(), due)).unwrap_or(0);
        let work = record.lost_work.clone().unwrap_or_default();
        let has_retries = record.cron_job.starts_with("again");
        let is_true = match record.result.as_str() {
            "Complete" if has_retries => (1 + work.twice..=1 + work.twice + work.unknown).contains(&times),
            "Complete" => times == 1,
            "Failed" => !has_retries && times == 0,
            "Unknown" => !has_retries && times <= 1,
            _ => false,
        };
        wrong.extend((!is_true).then(|| format!("paid {times} times: {record:?}")));
        let lost = if record.lost_work.is_some() {
            ", with a lost pod"
        } else {
            ""
        };
        *counts
            .entry(format!(
                "retries {has_retries}: {}{lost}, paid {times}",
                record.result
            ))
            .or_default() += 1;
    }
    eprintln!("{counts:#?}");
    ensure!(
        wrong.is_empty(),
        "{} records are false: {:#?}",
        wrong.len(),
        &wrong[..wrong.len().min(5)]
    );
    ensure!(paid.is_empty(), "these payments have no record: {paid:?}");
    ensure!(
        due_times.len() == WITHOUT_RETRIES + WITH_RETRIES,
        "a CronJob has never run"
    );
    for (name, mut seconds) in due_times {
        seconds.sort_unstable();
        let gap = seconds.windows(2).find(|pair| pair[1] != pair[0] + 1);
        ensure!(
            gap.is_none(),
            "{name} lacks a due time, or has one twice: {gap:?}"
        );
    }
    Ok(())
}
