//! kube-rs, the client of Kubernetes for Rust, against a cluster of ours: what operators written with it rely on.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{AsyncBufReadExt, StreamExt, TryStreamExt};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, Node, Pod};
use kube::api::{
    Api, AttachParams, DeleteParams, EvictParams, ListParams, LogParams, Patch, PatchParams, PostParams,
};
use kube::runtime::controller::Action;
use kube::runtime::wait::{await_condition, conditions};
use kube::runtime::{Controller, WatchStreamExt, reflector, watcher};
use kube::{Client, Config, ResourceExt};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::cluster::Cluster;

fn client(cluster: &Cluster) -> Client {
    let address = format!("http://{}", cluster.address());
    let config = Config::new(address.parse().expect("an address"));
    Client::try_from(config).expect("a client")
}

fn config_map(name: &str, value: &str) -> ConfigMap {
    let map = json!({"metadata": {"name": name}, "data": {"a": value}});
    serde_json::from_value(map).expect("a ConfigMap")
}

fn data(map: &ConfigMap) -> Option<&str> {
    map.data.as_ref()?.get("a").map(String::as_str)
}

#[tokio::test]
async fn kube_rs_creates_changes_and_deletes() {
    let cluster = Cluster::up().await;
    let maps: Api<ConfigMap> = Api::default_namespaced(client(&cluster));
    let created = maps
        .create(&PostParams::default(), &config_map("x", "1"))
        .await
        .expect("created");
    let mut replaced = created.clone();
    replaced.data = Some(BTreeMap::from([("a".to_owned(), "2".to_owned())]));
    maps.replace("x", &PostParams::default(), &replaced)
        .await
        .expect("replaced");
    let refused = maps.replace("x", &PostParams::default(), &replaced).await;
    assert!(matches!(refused, Err(kube::Error::Api(status)) if status.is_conflict()));

    let wanted = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"a": "3"}});
    let apply = Patch::Apply(&wanted);
    let refused = maps.patch("x", &PatchParams::apply("test"), &apply).await;
    assert!(
        matches!(refused, Err(kube::Error::Api(status)) if status.is_conflict()),
        "another manager has set it"
    );
    let applied = maps
        .patch("x", &PatchParams::apply("test").force(), &apply)
        .await
        .expect("applied");
    assert_eq!(data(&applied), Some("3"));
    let merged = maps
        .patch(
            "x",
            &PatchParams::default(),
            &Patch::Merge(json!({"data": {"a": "4"}})),
        )
        .await;
    assert_eq!(data(&merged.expect("merged")), Some("4"));

    for number in 0..5 {
        let map = config_map(&format!("y-{number}"), "");
        maps.create(&PostParams::default(), &map).await.expect("created");
    }
    // The server creates it soon after its start.
    while maps.get("kube-root-ca.crt").await.is_err() {}
    let page = maps.list(&ListParams::default().limit(4)).await.expect("a page");
    assert_eq!(
        (page.items.len(), page.metadata.remaining_item_count),
        (4, Some(3))
    );
    let all = ListParams::default();
    maps.delete_collection(&DeleteParams::default(), &all)
        .await
        .expect("deleted");
    let own = ListParams::default().fields("metadata.name!=kube-root-ca.crt");
    assert!(maps.list(&own).await.expect("a list").items.is_empty());
    assert!(maps.get_opt("x").await.expect("an answer").is_none());
}

#[tokio::test]
async fn kube_rs_runs_a_job_and_reads_its_output() {
    let cluster = Cluster::up().await;
    let client = client(&cluster);
    let jobs: Api<Job> = Api::default_namespaced(client.clone());
    let container = json!({"name": "c", "image": "busybox", "command": ["sh", "-c", "echo one; echo two"]});
    let job = json!({
        "metadata": {"name": "hello"},
        "spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}},
    });
    let job = serde_json::from_value(job).expect("a Job");
    jobs.create(&PostParams::default(), &job).await.expect("created");
    let done = await_condition(jobs.clone(), "hello", conditions::is_job_completed()).await;
    assert_eq!(
        done.expect("a watch").and_then(|job| job.status?.succeeded),
        Some(1)
    );
    let pods: Api<Pod> = Api::default_namespaced(client.clone());
    let found = pods
        .list(&ListParams::default().labels("job-name=hello"))
        .await
        .expect("a list");
    let pod = found.items[0].name_any();
    assert_eq!(
        pods.logs(&pod, &LogParams::default()).await.expect("output"),
        "one\ntwo\n"
    );
    let lines = pods
        .log_stream(&pod, &LogParams::default())
        .await
        .expect("a stream")
        .lines();
    assert_eq!(
        lines.try_collect::<Vec<_>>().await.expect("lines"),
        ["one", "two"]
    );
    pods.evict(&pod, &EvictParams::default()).await.expect("evicted");
    let nodes: Api<Node> = Api::all(client);
    let node = nodes.list(&ListParams::default()).await.expect("a list").items[0].name_any();
    nodes.cordon(&node).await.expect("cordoned");
    nodes.uncordon(&node).await.expect("uncordoned");
}

/// The pods of a cluster, among which `x` runs and waits.
async fn with_pod(cluster: &Cluster) -> Api<Pod> {
    let pods: Api<Pod> = Api::default_namespaced(client(cluster));
    let container = json!({"name": "c", "image": "busybox", "command": ["sleep", "1000"]});
    let pod = json!({"metadata": {"name": "x"}, "spec": {"terminationGracePeriodSeconds": 0, "containers": [container]}});
    let pod = serde_json::from_value(pod).expect("a Pod");
    pods.create(&PostParams::default(), &pod).await.expect("created");
    let running = await_condition(pods.clone(), "x", conditions::is_pod_running()).await;
    running.expect("a watch");
    pods
}

#[tokio::test]
async fn kube_rs_talks_with_a_command() {
    let cluster = Cluster::up().await;
    let pods = with_pod(&cluster).await;
    let command = ["sh", "-c", "read word; echo heard $word; exit 3"];
    let asked = AttachParams::default().stdin(true);
    let mut process = pods.exec("x", command, &asked).await.expect("it begins");
    let mut input = process.stdin().expect("it is asked for");
    input.write_all(b"this\n").await.expect("it is taken");
    let mut output = String::new();
    let mut stdout = process.stdout().expect("there is always one");
    stdout.read_to_string(&mut output).await.expect("text");
    assert_eq!(output, "heard this\n");
    let status = process
        .take_status()
        .expect("it is asked once")
        .await
        .expect("how it ended");
    assert_eq!(status.reason.as_deref(), Some("NonZeroExitCode"));
}

#[tokio::test]
async fn kube_rs_reaches_a_port_of_a_pod() {
    let cluster = Cluster::up().await;
    let pods = with_pod(&cluster).await;
    // Pods share the network of their node, which is this machine.
    let server = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = server.local_addr().expect("an address").port();
    let mut forwarder = pods.portforward("x", &[port]).await.expect("it begins");
    let mut stream = forwarder.take_stream(port).expect("it is asked for");
    let answer = async {
        let (mut accepted, _) = server.accept().await.expect("a connection");
        let mut question = [0; 8];
        accepted.read_exact(&mut question).await.expect("a question");
        accepted.write_all(&question).await.expect("it is taken");
        accepted
    };
    let ask = async {
        stream.write_all(b"question").await.expect("it is taken");
        let mut answer = [0; 8];
        stream.read_exact(&mut answer).await.expect("an answer");
        answer
    };
    // Open to the end: the client takes it for an error when the other side closes first.
    let (_accepted, answer) = tokio::join!(answer, ask);
    assert_eq!(&answer, b"question");
    drop(stream);
    forwarder.join().await.expect("it ends in peace");
}

/// Watches the ConfigMaps of a test, without the one that the server creates.
fn own_maps() -> watcher::Config {
    watcher::Config::default().fields("metadata.name!=kube-root-ca.crt")
}

#[tokio::test]
async fn kube_rs_follows_changes() {
    let cluster = Cluster::up().await;
    let maps: Api<ConfigMap> = Api::default_namespaced(client(&cluster));
    maps.create(&PostParams::default(), &config_map("before", "1"))
        .await
        .expect("created");
    for config in [own_maps(), own_maps().streaming_lists()] {
        let (store, writer) = reflector::store();
        let changes = reflector(writer, watcher(maps.clone(), config)).applied_objects();
        let mut changes = std::pin::pin!(changes);
        let first = changes.next().await.expect("what is there").expect("no error");
        assert_eq!(first.name_any(), "before");
        maps.create(&PostParams::default(), &config_map("after", "1"))
            .await
            .expect("created");
        let second = changes.next().await.expect("what is new").expect("no error");
        assert_eq!((second.name_any().as_str(), store.len()), ("after", 2));
        maps.delete("after", &DeleteParams::default())
            .await
            .expect("deleted");
    }
}

#[tokio::test]
async fn a_controller_of_kube_rs_does_its_work() {
    let cluster = Cluster::up().await;
    let maps: Api<ConfigMap> = Api::default_namespaced(client(&cluster));
    maps.create(&PostParams::default(), &config_map("x", "to do"))
        .await
        .expect("created");
    let reconcile = async |map: Arc<ConfigMap>, maps: Arc<Api<ConfigMap>>| {
        if data(&map) == Some("to do") {
            let done = Patch::Merge(json!({"data": {"a": "done"}}));
            maps.patch(&map.name_any(), &PatchParams::default(), &done)
                .await?;
        }
        Ok::<_, kube::Error>(Action::await_change())
    };
    let controller = Controller::new(maps.clone(), own_maps())
        .run(
            reconcile,
            |_, _, _| Action::await_change(),
            Arc::new(maps.clone()),
        )
        .for_each(|_| std::future::ready(()));
    let is_done = |map: Option<&ConfigMap>| map.is_some_and(|map| data(map) == Some("done"));
    tokio::select! {
        () = controller => panic!("the controller has ended"),
        done = await_condition(maps, "x", is_done) => drop(done.expect("a watch")),
    }
}
