//! The output of ended containers, with a real agent: it is there when the pods are not, whichever server is asked.

use std::time::Duration;

use bosun_client::{ApiError, Client, LogOptions, Query, Step};
use bosun_proto::api::tails_client::TailsClient;
use bosun_proto::api::{FindTailsResponse, KeepTailsRequest, Tail};
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind, Resource as _};
use serde_json::{Value, json};
use tonic::Code;

use crate::cluster::Cluster;
use crate::node::Node;
use crate::server::{TestServer, object, soon};

/// A Job whose pods run a script, one after the other until one succeeds.
fn job(name: &str, script: &str) -> Value {
    let container = json!({"name": "main", "image": "busybox", "command": ["sh", "-c", script]});
    json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}},
    })
}

/// Waits until the Job has ended, and gives its pods.
async fn ended(client: &Client, name: &str) -> Vec<String> {
    let mut follow = client.follow(Query::new(Kind::Job, "default").named(name));
    loop {
        if let Step::Change(change) = soon(follow.next()).await.expect("it goes on")
            && change.object.to_json()["status"]["completionTime"].is_string()
        {
            break;
        }
    }
    let pods = soon(client.list_as::<Pod>(Query::new(Kind::Pod, "default"))).await;
    let pods = pods.expect("a list").into_iter();
    pods.map(|pod| pod.metadata().name.clone()).collect()
}

async fn read(client: &Client, options: LogOptions) -> Result<String, ApiError> {
    let mut output = soon(client.logs(options)).await?;
    let mut text = Vec::new();
    while let Some(piece) = soon(output.next()).await? {
        text.extend_from_slice(&piece);
    }
    Ok(String::from_utf8(text).expect("text"))
}

/// Waits until something is kept.
async fn kept(client: &Client, of: &Key) -> FindTailsResponse {
    let found = async {
        loop {
            let found = client.retained_logs(of, "").await.expect("an answer");
            if !found.tails.is_empty() {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    soon(found).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logs_outlive_their_pod_and_its_node_on_each_server() {
    let cluster = Cluster::start().await;
    let node = Node::start(&cluster);
    soon(
        cluster
            .client
            .create(&object(job("x", "echo one; echo two >&2; echo three")), false),
    )
    .await
    .expect("it is created");
    let pods = ended(&cluster.client, "x").await;
    let [pod] = pods.as_slice() else {
        panic!("{pods:?}");
    };
    let key = Key::new(Kind::Pod, "default", pod);
    let tail = kept(&cluster.client, &key).await.tails.remove(0);
    assert_eq!(
        (&*tail.container, &*tail.owner_name, &*tail.node, tail.exit_code),
        ("main", "x", "n1", 0)
    );
    node.stop().await;
    // The pod is there, its node is not.
    let text = read(&cluster.client, LogOptions::of("default", pod, ""))
        .await
        .expect("output");
    // The two outputs of a process have no order between them.
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["one", "three", "two"]);
    let last_line = text.split_inclusive('\n').next_back().expect("three lines");
    let job = Key::new(Kind::Job, "default", "x");
    // With its pods, which a Job would leave behind.
    let with_pods = DeleteOptions {
        propagation_policy: Some("Background".into()),
        ..DeleteOptions::default()
    };
    soon(cluster.client.delete(&job, with_pods))
        .await
        .expect("deleted");
    let gone = async { while cluster.client.get(&key).await.is_ok() {} };
    soon(gone).await;
    for member in cluster.members.values() {
        let options = LogOptions {
            tail_lines: Some(1),
            ..LogOptions::of("default", pod, "main")
        };
        assert_eq!(read(&member.client, options).await.expect("output"), last_line);
        assert_eq!(
            kept(&member.client, &job).await.tails,
            std::slice::from_ref(&tail)
        );
    }
    let stranger = read(&cluster.client, LogOptions::of("default", "stranger", "")).await;
    assert!(stranger.expect_err("nothing is kept").is_not_found());
    cluster.stop().await;
}

#[tokio::test]
async fn what_is_kept_has_limits() {
    let server = TestServer::start().await;
    let mut tails = TailsClient::new(server.channel.clone());
    let long = Tail {
        lines: vec![b'x'; (64 << 10) + 1].into(),
        ..Tail::default()
    };
    for refused in [vec![long], vec![Tail::default(); 257]] {
        let request = KeepTailsRequest {
            tails: refused,
            local: false,
        };
        let status = soon(tails.keep(request)).await.expect_err("too much");
        assert_eq!(status.code(), Code::InvalidArgument, "{status}");
    }
    server.stop().await;
}
