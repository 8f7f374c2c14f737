//! The service Jobs, with three servers and a real agent.

use std::fmt::Write as _;

use bosun_client::{Client, JobEvent, JobEvents, LogOptions, command};
use bosun_proto::api::job_result::Outcome;
use bosun_proto::api::run_job_request::Work;
use bosun_proto::api::{FollowJobRequest, JobResult, RunJobRequest};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::node::Node;
use crate::server::{idle_pod, object, soon};

/// What a client has got.
#[derive(Debug, Default)]
struct Transcript {
    name: String,
    /// The output, with a line for each exit and each gap.
    text: String,
    /// After each event: the cursor, and the length of the text.
    cursors: Vec<(String, usize)>,
    result: Option<JobResult>,
}

impl Transcript {
    /// Reads until the text has this part, or to the end.
    async fn read(&mut self, events: &mut JobEvents, part: Option<&str>) {
        while part.is_none_or(|part| !self.text.contains(part))
            && let Some(event) = soon(events.next()).await.expect("an event")
        {
            match event {
                JobEvent::Progress(progress) => self.name = progress.name,
                JobEvent::Output(output) => self.text += &output.text,
                JobEvent::Gap(gap) => writeln!(self.text, "[{}]", gap.message).expect("text"),
                JobEvent::Exit(exit) => writeln!(self.text, "[exit {}]", exit.exit_code).expect("text"),
                JobEvent::Result(result) => self.result = Some(result),
            }
            self.cursors.push((events.cursor().to_owned(), self.text.len()));
        }
    }

    async fn of(mut events: JobEvents) -> Self {
        let mut transcript = Self::default();
        transcript.read(&mut events, None).await;
        transcript
    }

    fn end(&self) -> (Outcome, Option<i32>) {
        let result = self.result.as_ref().expect("a result");
        (result.outcome(), result.exit_code)
    }
}

fn follow(client: &Client, name: &str, cursor: &str) -> JobEvents {
    client.follow_job(FollowJobRequest {
        name: name.to_owned(),
        cursor: cursor.to_owned(),
        ..FollowJobRequest::default()
    })
}

async fn until_retained(client: &Client, job: &str) {
    let key = Key::new(Kind::Job, "default", job);
    let is_retained = async || {
        !client
            .retained_logs(&key, "")
            .await
            .expect("an answer")
            .tails
            .is_empty()
    };
    soon(async { while !is_retained().await {} }).await;
}

fn container(name: &str, script: &str) -> Value {
    json!({"name": name, "image": "busybox", "command": ["sh", "-c", script]})
}

fn request(work: Work) -> RunJobRequest {
    RunJobRequest {
        work: Some(work),
        ..RunJobRequest::default()
    }
}

fn manifest(spec: Value) -> RunJobRequest {
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "x"}, "spec": spec});
    request(Work::Manifest(job.to_string()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_runs_a_command_once_also_after_its_job_is_deleted() {
    let cluster = Cluster::start().await;
    let (node, client) = (Node::start(&cluster), &cluster.client);
    let marks = tempfile::NamedTempFile::new().expect("a file");
    let script = format!(
        "echo run >>{}; echo \"$0\"; printf end; exit 3",
        marks.path().display()
    );
    let once = || command("once", &["sh", "-c", &script, "$(PATH) $$"]);
    let first = Transcript::of(client.run_job(once())).await;
    assert_eq!(first.text, "$(PATH) $$\nend[exit 3]\n");
    assert_eq!(first.end(), (Outcome::Failed, Some(3)));
    for member in cluster.members.values() {
        assert_eq!(
            Transcript::of(member.client.run_job(once())).await.text,
            first.text
        );
    }
    let other = soon(client.start_job(command("once", &["true"]))).await;
    assert!(other.expect_err("the key is taken").is_already_exists());

    let key = Key::new(Kind::Job, "default", &first.name);
    until_retained(client, &first.name).await;
    let with_pods = DeleteOptions {
        propagation_policy: Some("Foreground".into()),
        ..DeleteOptions::default()
    };
    soon(client.delete(&key, with_pods)).await.expect("deleted");
    soon(async { while client.get(&key).await.is_ok() {} }).await;
    let again = Transcript::of(client.run_job(once())).await;
    assert_eq!((&again.text, again.end()), (&first.text, first.end()));
    assert_eq!(marks.as_file().metadata().expect("a file").len(), 4);
    node.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_cursor_resumes_right_after_its_event() {
    let cluster = Cluster::start().await;
    let (node, client) = (Node::start(&cluster), &cluster.client);
    // Equal lines, of which only their number tells whether one is missing.
    let main = container("main", "yes same | head -n 9000");
    let pod = json!({"restartPolicy": "Never", "initContainers": [container("first", "echo init")], "containers": [main]});
    let whole =
        Transcript::of(client.run_job(manifest(json!({"completions": 2, "template": {"spec": pod}})))).await;
    let of_pod = format!("init\n[exit 0]\n{}[exit 0]\n", "same\n".repeat(9000));
    assert!(
        whole.text == of_pod.repeat(2),
        "{:?}",
        whole.text.replace("same\n", "")
    );
    assert_eq!(whole.end(), (Outcome::Complete, Some(0)));
    for (cursor, length) in &whole.cursors {
        let rest = Transcript::of(follow(client, "x", cursor)).await;
        let lengths: Vec<_> = rest.text.split("[exit 0]").map(str::len).collect();
        assert!(
            rest.text == whole.text[*length..],
            "after {length} bytes: {lengths:?}"
        );
        assert_eq!(rest.result, whole.result);
    }
    for (name, cursor) in [("x", "nonsense"), ("other", &whole.cursors[0].0)] {
        let error = soon(follow(client, name, cursor).next())
            .await
            .expect_err("a wrong cursor");
        assert!(error.to_string().contains("cursor: "), "{error}");
    }
    node.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_line_is_lost_or_repeated_when_the_leader_stops() {
    let mut cluster = Cluster::start().await;
    let node = Node::start(&cluster);
    let directory = tempfile::tempdir().expect("a directory");
    let wait = format!(
        "until [ -e {}/go ]; do sleep 0.01; done",
        directory.path().display()
    );
    let script = format!("seq 1 3; printf half; {wait}; echo way; seq 4 6");
    let pod = json!({"restartPolicy": "Never", "initContainers": [container("first", "echo 0")], "containers": [container("main", &script)]});
    let mut events = cluster
        .client
        .run_job(manifest(json!({"template": {"spec": pod}})));
    let mut transcript = Transcript::default();
    transcript.read(&mut events, Some("3\n")).await;
    cluster.stop_leader().await;
    bosun_host::Host::system()
        .disk
        .create_directory(&directory.path().join("go"))
        .expect("created");
    transcript.read(&mut events, None).await;
    assert_eq!(
        transcript.text,
        "0\n[exit 0]\n1\n2\n3\nhalfway\n4\n5\n6\n[exit 0]\n"
    );
    assert_eq!(transcript.end(), (Outcome::Complete, Some(0)));
    node.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_job_has_its_last_lines_before_its_result() {
    let cluster = Cluster::start().await;
    let (node, client) = (Node::start(&cluster), &cluster.client);
    let script = "trap 'echo bye; exit 1' TERM; echo here; while :; do sleep 0.01; done";
    let mut events = client.run_job(command("", &["sh", "-c", script]));
    let mut transcript = Transcript::default();
    transcript.read(&mut events, Some("here")).await;
    let name = transcript.name.clone();
    assert!(
        !soon(client.cancel_job("", &name))
            .await
            .expect("cancelled")
            .had_ended
    );
    transcript.read(&mut events, None).await;
    assert!(transcript.text.ends_with("bye\n[exit 1]\n"), "{transcript:?}");
    assert_eq!(transcript.end().0, Outcome::Deleted);
    assert_eq!(soon(client.wait_for_job("", &name)).await.ok(), transcript.result);
    assert!(
        soon(client.cancel_job("", &name))
            .await
            .expect("it is known")
            .had_ended
    );
    node.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cron_job_is_started_once_for_each_request_without_a_key() {
    let cluster = Cluster::start().await;
    let (node, client) = (Node::start(&cluster), &cluster.client);
    let pod = json!({"restartPolicy": "Never", "containers": [container("main", "true")]});
    let spec =
        json!({"schedule": "@yearly", "suspend": true, "jobTemplate": {"spec": {"template": {"spec": pod}}}});
    let cron_job = json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "c", "namespace": "default"}, "spec": spec});
    soon(client.create(&object(cron_job), false))
        .await
        .expect("created");
    for _ in 0..2 {
        let started = soon(client.start_job(request(Work::CronJob("c".into()))))
            .await
            .expect("started");
        assert!(started.created && started.name.starts_with("c-"), "{started:?}");
        let result = soon(client.wait_for_job("", &started.name))
            .await
            .expect("a result");
        assert_eq!((result.outcome(), result.succeeded), (Outcome::Complete, 1));
    }
    node.stop().await;
    cluster.stop().await;
}

/// Clients in other languages send no id of the request.
#[tokio::test]
async fn requests_without_key_and_id_start_a_job_each() {
    let server = crate::server::TestServer::start().await;
    let mut jobs = bosun_proto::api::jobs_client::JobsClient::new(server.channel.clone());
    for _ in 0..2 {
        let started = soon(jobs.start(command("", &["true"]))).await.expect("started");
        assert!(started.into_inner().created);
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn following_a_log_waits_for_the_start_of_the_container() {
    let cluster = Cluster::start().await;
    let mut pod = idle_pod("p");
    pod["spec"] = json!({"restartPolicy": "Never", "containers": [container("main", "echo hello")]});
    soon(cluster.client.create(&object(pod), false))
        .await
        .expect("created");
    let options = LogOptions {
        follow: true,
        ..LogOptions::of("default", "p", "")
    };
    let reading = async { cluster.client.logs(options).await?.next().await };
    let (line, node) = soon(async { tokio::join!(reading, async { Node::start(&cluster) }) }).await;
    assert_eq!(line.expect("it waits").as_deref(), Some(&b"hello\n"[..]));
    node.stop().await;
    cluster.stop().await;
}
