//! `bosun queue`.

use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::job;

#[test]
fn the_queue_says_why_a_gang_waits() {
    let cluster = Cluster::of_server_alone();
    let mut gang = job("pair", "true");
    gang["spec"]["parallelism"] = json!(2);
    gang["spec"]["scheduling"] = json!({"schedulingPolicy": {"gang": {}}});
    cluster.apply(&gang);
    cluster.wait_field("job/pair", ".status.active", "2");
    cluster.wait("pods --all", "condition=PodScheduled=False");
    let zero = cluster.bosun("annotate namespace default bosun.dev/weight=0");
    zero.refused(&["bosun.dev/weight", "from 1 to 1000"]);
    cluster.ok("annotate namespace default bosun.dev/weight=3");
    let shown = cluster
        .ok("queue")
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    for part in [
        "default 3 0% 0 2",
        "1 default job/pair 2",
        "needs room for 2 pods at once",
    ] {
        assert!(shown.contains(part), "{shown}");
    }
    assert!(!cluster.ok("queue -n kube-system -o json").contains("default"));
    cluster.bosun("queue -n a/b").refused(&["a/b", "not found"]);
}
