//! The records of Jobs that have ended, over both protocols.

use std::time::Duration;

use bosun_proto::api::{FindJobRecordsRequest, TriggerRequest};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind};
use http::Method;
use serde_json::json;

use crate::server::{TestServer, job, soon};

#[tokio::test]
async fn a_deleted_job_has_a_record() {
    const PATH: &str = "/apis/bosun.dev/v1/namespaces/default/jobrecords";
    let server = TestServer::start().await;
    let mut manifest = job("nothing-to-do");
    manifest["spec"]["completions"] = json!(0);
    server.create(manifest).await;
    let recorded = async {
        loop {
            let found = server.client.job_records(FindJobRecordsRequest::default()).await;
            if let Some(record) = found.expect("an answer").records.pop() {
                return record;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let record = soon(recorded).await;
    assert_eq!(record.result, "Complete");
    let key = Key::new(Kind::Job, "default", "nothing-to-do");
    let deleted = soon(server.client.delete(&key, DeleteOptions::default())).await;
    deleted.expect("it is deleted");

    let http = server.http();
    let list = http
        .get(&format!("{PATH}?fieldSelector=result%3DComplete"))
        .await
        .json();
    assert_eq!(
        (&list["kind"], &list["items"][0]["metadata"]["name"]),
        (&json!("JobRecordList"), &json!("nothing-to-do"))
    );
    let none = http
        .get(&format!("{PATH}?fieldSelector=result%3DFailed"))
        .await
        .json();
    assert_eq!(none["items"], json!([]));
    let accept = ("accept", "application/json;as=Table;v=v1;g=meta.k8s.io");
    let table = http.send(Method::GET, PATH, &[accept], "").await.json();
    let cells = &table["rows"][0]["cells"];
    assert_eq!(
        (&cells[0], &cells[4]),
        (&json!("nothing-to-do"), &json!("Complete"))
    );
    server.stop().await;
}

#[tokio::test]
async fn a_key_triggers_one_run_whose_record_has_the_parameters() {
    let server = TestServer::start().await;
    let mut spec = job("")["spec"].clone();
    spec["completions"] = json!(0);
    spec["template"]["spec"]["containers"][0]["env"] = json!([{"name": "WHO", "value": "all"}]);
    let spec = json!({"schedule": "@yearly", "successfulJobsHistoryLimit": 0, "jobTemplate": {"spec": spec}});
    let cron_job =
        json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "bill"}, "spec": spec});
    server.create(cron_job).await;
    let request = |name: &str, key: &str| TriggerRequest {
        cron_job: "bill".into(),
        env: [(name.to_owned(), key.to_owned())].into(),
        key: key.into(),
        ..TriggerRequest::default()
    };
    let refusal = soon(server.client.trigger(request("WHAT", "one")))
        .await
        .unwrap_err();
    assert!(refusal.to_string().contains("no variable"), "{refusal}");
    let find = async |request| {
        soon(server.client.job_records(request))
            .await
            .expect("an answer")
            .records
    };
    for key in ["one", "two"] {
        let first = soon(server.client.trigger(request("WHO", key)))
            .await
            .expect("a run");
        let recorded = async {
            loop {
                let again = server
                    .client
                    .trigger(request("WHO", key))
                    .await
                    .expect("the same run");
                assert!(first.created && !again.created && again.name == first.name);
                let wanted = FindJobRecordsRequest {
                    job: first.name.clone(),
                    ..FindJobRecordsRequest::default()
                };
                if let Some(record) = find(wanted).await.pop() {
                    return record;
                }
            }
        };
        assert_eq!(soon(recorded).await.parameters["WHO"], key);
    }
    let latest = FindJobRecordsRequest {
        limit_per_cron_job: 1,
        ..FindJobRecordsRequest::default()
    };
    assert_eq!(find(FindJobRecordsRequest::default()).await.len(), 2);
    let found = find(latest).await;
    assert!(
        found.len() == 1 && found[0].parameters["WHO"] == "two",
        "{found:?}"
    );
    server.stop().await;
}

#[tokio::test]
async fn a_triggered_run_that_waits_keeps_its_parameters_and_can_be_cancelled() {
    let server = TestServer::start().await;
    let mut spec = job("")["spec"].clone();
    spec["template"]["spec"]["containers"][0]["env"] = json!([{"name": "WHO", "value": "all"}]);
    let spec = json!({"schedule": "@yearly", "concurrencyPolicy": "Forbid", "jobTemplate": {"spec": spec}});
    server
        .create(
            json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "bill"}, "spec": spec}),
        )
        .await;
    let trigger = |key: &str, who: &str| {
        soon(server.client.trigger(TriggerRequest {
            cron_job: "bill".into(),
            env: [("WHO".to_owned(), who.to_owned())].into(),
            key: key.into(),
            ..TriggerRequest::default()
        }))
    };
    trigger("first", "a").await.expect("a run that never ends");
    let waiting = trigger("second", "a").await.expect("a run");
    for key in ["first", "second"] {
        assert!(trigger(key, "b").await.unwrap_err().is_already_exists());
    }
    soon(server.client.cancel_job("default", &waiting.name))
        .await
        .expect("it is withdrawn");
    assert!(trigger("second", "b").await.expect("another run").created);
}
