//! A cluster that has lost its only disk goes on with a backup, and so do its agent and the people whom it knows.

use rustix::process::Signal;
use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::{job, replica_set, wait_for};
use crate::program::{spin, text};

/// Short, because a restored server waits until agents have stopped pods that it does not know.
const TIMES: &str = "--heartbeat-interval 100ms --not-ready-after 4s --lease 3s --lost-after 4500ms";

#[test]
fn a_cluster_whose_disk_is_lost_goes_on_with_its_backup() {
    let mut cluster = Cluster::of_server_alone();
    cluster.stop().succeeded();
    let path = |name: &str| text(&cluster.place.path(name));
    let (data, backup, agent) = (path("data"), path("nightly"), path("agent"));
    let server = format!("server --data-dir {data} {TIMES}");
    cluster.start_as(&format!("{server} --listen 127.0.0.1:0"), "listening on ");
    let address = cluster.address().to_owned();
    let alice = cluster.ok("invite user alice --role view -A --quiet");
    let login = cluster.place.start_with("login --context there", None, &alice);
    login.end().succeeded();
    let invitation = cluster.ok("invite node --quiet");
    let agent = cluster.begin(&format!(
        "agent --network relay --runtime process --node-name n --data-dir {agent} --invitation {invitation}"
    ));
    cluster.apply(replica_set("web", 1));
    cluster.wait_field("rs/web", ".status.readyReplicas", "1");
    let web = format!("pod/{}", cluster.name("pods -l app=web"));
    let container_of_web =
        |cluster: &Cluster| cluster.get(&web)["status"]["containerStatuses"][0]["containerID"].clone();
    let before = container_of_web(&cluster);
    let mut late = job("late", &wait_for(&cluster.place.path("go")));
    late["spec"]["backoffLimit"] = json!(3);
    cluster.apply(late);
    cluster.wait_pod_of("late");
    cluster.apply(crate::custom_objects::POOL);
    let pool = |cluster: &Cluster| {
        let mut pool = cluster.get("pool/a");
        pool["metadata"]["resourceVersion"].take();
        pool
    };
    let saved_pool = pool(&cluster);

    cluster
        .bosun(&format!("backup {backup}/no/folder --key {backup}.key"))
        .refused(&["check that its folder exists"]);
    cluster
        .bosun(&format!("backup {backup}"))
        .refused(&["--key KEYFILE"]);
    assert!(!cluster.place.path("nightly").exists() && !cluster.place.path("nightly.key").exists());
    let made = cluster.ok(&format!("backup {backup} --key {backup}.key"));
    assert!(made.contains("Keep the key in another place"), "{made}");
    let again = cluster.ok(&format!("backup {backup}"));
    assert!(again.contains("still"), "{again}");
    cluster
        .place
        .bosun(&format!("backup --check {backup}"))
        .succeeded();
    cluster.place.file("go", "");
    cluster.wait("job/late", "condition=Complete");
    cluster.stop().succeeded();
    std::fs::remove_dir_all(&data).expect("its data directory");

    let restored = format!("{server} --listen {address} --restore {backup}");
    cluster.start_as(&restored, "listening on ");
    cluster.place.bosun("get pods --context there").succeeded();
    cluster.wait("node/n", "condition=Ready");
    assert_eq!(pool(&cluster), saved_pool);
    // The backup does not know that it has ended, and the node does not know any more how.
    cluster.wait("job/late", "condition=Complete");
    assert_eq!(container_of_web(&cluster), before, "it went on running");

    // The options may stay, and the backup may be gone.
    cluster.stop().succeeded();
    std::fs::remove_file(&backup).expect("the backup");
    cluster.start_as(&restored, "listening on ");
    cluster.wait("node/n", "condition=Ready");
    agent.signal(Signal::TERM);
    agent.end().succeeded();
}

#[test]
fn a_restored_cluster_says_which_missing_node_holds_its_jobs_back() {
    let mut cluster = Cluster::of_server_with(TIMES);
    let stays = cluster.start_agent_of("stays", "stays");
    let missing = cluster.start_agent_of("missing", "missing");
    spin("both nodes", || cluster.names("nodes").len() == 2);
    cluster.wait("nodes --all", "condition=Ready");
    let backup = text(&cluster.place.path("nightly"));
    cluster.ok(&format!("backup {backup} --key {backup}.key"));
    missing.signal(Signal::TERM);
    missing.end().succeeded();
    cluster.stop().succeeded();
    std::fs::remove_dir_all(cluster.place.path("server")).expect("its data directory");
    cluster.restart_server(&format!("{TIMES} --restore {backup}"));
    cluster.wait("node/missing", "condition=Ready=Unknown");
    cluster.wait("node/stays", "condition=Ready");

    let mut run = cluster.begin("run -- echo at last");
    run.until("the cluster was restored");
    let pod = cluster.ok("describe pods");
    assert!(pod.contains("`bosun declare-off NODE`"), "{pod}");
    let status = cluster.bosun("status").stdout;
    let node = status.lines().find(|line| line.contains("Node missing"));
    assert!(
        node.is_some_and(|line| line.contains("`bosun declare-off missing`")),
        "{status}"
    );
    spin("the node is declared off", || {
        cluster.bosun("declare-off missing").code == Some(0)
    });
    assert!(run.end().succeeded().contains("at last"));
    stays.signal(Signal::TERM);
    stays.end().succeeded();
}
