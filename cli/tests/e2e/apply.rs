//! `bosun apply` and its relatives with the manifests that people have.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::{cron_job, job, pod, replica_set};

/// Data that takes no node to be there.
fn config_map(name: &str, data: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data})
}

#[test]
fn a_refused_document_does_not_keep_the_others_back() {
    let cluster = Cluster::up();
    let absent = json!({"apiVersion": "v1", "kind": "ComponentStatus", "metadata": {"name": "web"}});
    let mut misspelt = config_map("misspelt", &json!({}));
    misspelt["dataa"] = json!({});
    let documents = [
        config_map("one", &json!({})).to_string(),
        absent.to_string(),
        misspelt.to_string(),
        "kind: [".into(),
        config_map("two", &json!({})).to_string(),
    ];
    let file = cluster.place.file("all.yaml", documents.join("\n---\n"));
    for (verb, participle, is_kept) in [
        ("apply --dry-run=server", "applied", false),
        ("apply", "applied", true),
        ("delete", "deleted", false),
        ("create", "created", true),
    ] {
        let answer = cluster.bosun(&format!("{verb} -f {file}"));
        assert_eq!(answer.code, Some(1), "{answer:#?}");
        let done: Vec<&str> = answer.stdout.lines().collect();
        assert!(done[0].contains("one") && done[1].contains("two"), "{answer:#?}");
        let told: Vec<&str> = answer.stderr.lines().collect();
        assert!(
            told[0].contains(&format!(
                "all.yaml:3 (document 2): ComponentStatus web not {participle}: kind: Bosun has no objects of the kind ComponentStatus: \
                 leave it out, because it is about the servers of Kubernetes"
            )),
            "{answer:#?}"
        );
        // To delete an object takes no more than its name, and this one is not there.
        let expected = if verb == "delete" {
            "misspelt"
        } else {
            "all.yaml:5 (document 3): ConfigMap misspelt"
        };
        assert!(told.iter().any(|line| line.contains(expected)), "{answer:#?}");
        assert!(
            told.iter().any(|line| line.contains("all.yaml:7 (document 4)")),
            "{answer:#?}"
        );
        assert_eq!(told.len(), 3, "{answer:#?}");
        let maps = cluster.names("configmaps --field-selector metadata.name!=kube-root-ca.crt");
        assert_eq!(maps.is_empty(), !is_kept, "{verb}");
    }
}

#[test]
fn what_get_prints_can_be_made_again_here_and_elsewhere() {
    let cluster = Cluster::up();
    cluster.ok("create namespace other");
    cluster.apply(cron_job("yearly", "@yearly", "true"));
    cluster.ok("create job started --from=cronjob/yearly");
    cluster.apply(job("done", "true"));
    cluster.apply(replica_set("web", 1));
    cluster.apply(config_map("data", &json!({"a": "1"})));
    cluster.wait("job/done", "condition=Complete");
    cluster.wait("job/started", "condition=Complete");
    cluster.wait_field("rs/web", ".status.readyReplicas", "1");
    for name in [
        "job/done",
        "job/started",
        "rs/web",
        "cronjob/yearly",
        "configmap/data",
    ] {
        let printed = cluster.ok(&format!("get {name} -o yaml"));
        let elsewhere = printed.replace("namespace: default", "namespace: other");
        assert!(cluster.apply(&elsewhere).ends_with("created\n"), "{name}");
        cluster.ok(&format!("get {name} -n other"));
        let before = cluster.get(name);
        for verb in ["apply", "create"] {
            cluster.ok(&format!("delete {name}"));
            let answer = cluster.pipe(&format!("{verb} -f -"), &printed);
            assert!(answer.succeeded().ends_with("created\n"), "{verb} {name}");
            let after = cluster.get(name);
            assert_eq!(after["kind"], before["kind"]);
            assert_ne!(after["metadata"]["uid"], before["metadata"]["uid"]);
        }
    }
    cluster.wait("job/done", "condition=Complete");
}

#[test]
fn a_manifest_made_from_an_older_version_is_a_conflict() {
    let cluster = Cluster::up();
    cluster.apply(config_map("data", &json!({"a": "1"})));
    let printed = cluster.ok("get configmap data -o yaml");
    assert_eq!(cluster.apply(&printed), "configmap/data unchanged\n");
    cluster.apply(config_map("data", &json!({"a": "2"})));
    let mine = printed.replace("a: \"1\"", "a: \"3\"");
    cluster.pipe("apply -f -", &mine).refused(&[
        "standard input:1: configmap/data",
        "modified",
        "metadata.resourceVersion",
    ]);
    assert_eq!(cluster.get("configmap/data")["data"]["a"], "2");
}

#[test]
fn apply_takes_objects_up_to_the_limit_and_removes_what_left_the_file() {
    let cluster = Cluster::up();
    let large = config_map("large", &json!({"a": "x".repeat((1 << 20) - 10), "b": "y"}));
    assert_eq!(cluster.apply(&large), "configmap/large created\n");
    let version = |name: &str| cluster.get(name)["metadata"]["resourceVersion"].clone();
    let before = version("configmap/large");
    assert_eq!(cluster.apply(&large), "configmap/large unchanged\n");
    assert_eq!(version("configmap/large"), before);
    let small = config_map("large", &json!({"b": "y"}));
    assert_eq!(cluster.apply(&small), "configmap/large configured\n");
    assert_eq!(cluster.get("configmap/large")["data"], json!({"b": "y"}));

    // What others have changed is set back; what they have added stays.
    let web = replica_set("web", 0);
    cluster.apply(&web);
    cluster.ok("scale rs/web --replicas=1");
    assert_eq!(cluster.apply(&web), "replicaset.apps/web configured\n");
    assert_eq!(cluster.get("rs/web")["spec"]["replicas"], 0);
}

#[test]
fn apply_takes_over_from_client_side_apply() {
    const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
    let cluster = Cluster::up();
    let old = config_map("data", &json!({"a": "1", "b": "2"}));
    let mut stored = old.clone();
    stored["metadata"]["annotations"] = json!({LAST_APPLIED: old.to_string()});
    stored["data"]["c"] = json!("added by another");
    cluster.pipe("create -f -", &stored).succeeded();
    assert_eq!(cluster.apply(&old), "configmap/data unchanged\n");
    assert_eq!(
        cluster.apply(config_map("data", &json!({"a": "1"}))),
        "configmap/data configured\n"
    );
    let after = cluster.get("configmap/data");
    assert_eq!(after["data"], json!({"a": "1", "c": "added by another"}));
    assert_eq!(after["metadata"]["annotations"], json!(null));
}

#[test]
fn files_of_other_tools_are_read() {
    let cluster = Cluster::up();
    let windows = format!("\u{feff}{}\r\n", pod("windows", "true"));
    let bytes: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let file = cluster.place.file("windows.yaml", bytes);
    assert_eq!(cluster.ok(&format!("apply -f {file}")), "pod/windows created\n");
    let values = format!(
        "{}\n{}\n",
        config_map("one", &json!({})),
        config_map("two", &json!({}))
    );
    assert_eq!(
        cluster.apply(values),
        "configmap/one created\nconfigmap/two created\n"
    );
}
