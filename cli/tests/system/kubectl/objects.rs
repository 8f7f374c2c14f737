//! Objects: read, applied, changed and replaced.

use std::path::Path;

use serde_json::{Value, json};

use super::{Kubectl, has, web};
use crate::program::spin;

/// Tells the image and the labels.
const IMAGE: &str = "get rs web -o jsonpath={.spec.template.spec.containers[0].image}{.metadata.labels}";

#[test]
fn kubectl_reads() {
    let kubectl = Kubectl::with_cluster();
    kubectl.pipe("create -f -", &web(1, "one"));
    kubectl.ok("wait --for=jsonpath={.status.readyReplicas}=1 rs/web --timeout=60s");
    let table = kubectl.ok("get rs");
    has(&table, &["NAME", "DESIRED", "CURRENT", "READY", "AGE", "web"]);
    has(
        &kubectl.ok("get rs web -o wide"),
        &["CONTAINERS", "IMAGES", "SELECTOR", "app=web"],
    );
    has(
        &kubectl.ok("get all --show-labels"),
        &["pod/web-", "replicaset.apps/web", "tier=front"],
    );
    assert_eq!(
        kubectl.ok("get rs -l tier=front -o name"),
        "replicaset.apps/web\n"
    );
    assert_eq!(kubectl.ok("get rs web -o jsonpath={.spec.replicas}"), "1");
    has(
        &kubectl.ok("get rs web -o yaml"),
        &["kind: ReplicaSet", "  name: web"],
    );
    has(
        &kubectl.ok("get rs -o custom-columns=N:.metadata.name,R:.spec.replicas"),
        &["N     R", "web   1"],
    );
    has(
        &kubectl.ok("get pods -A --sort-by=.metadata.name --field-selector=status.phase=Running"),
        &["web-"],
    );
    has(
        &kubectl.ok("describe rs web"),
        &["1 current / 1 desired", "SuccessfulCreate"],
    );
    // An agent may send its Events after the status.
    spin("the Event of the start", || {
        kubectl.ok("describe pods").contains("container \"c\" runs")
    });
    has(&kubectl.ok("describe pods"), &["Node:", "PodScheduled"]);
    has(
        &kubectl.ok("describe node"),
        &["Capacity:", "web-", "Non-terminated Pods:          (1 in total)"],
    );
    has(&kubectl.ok("describe ns default"), &["Status:       Active"]);
    has(&kubectl.ok("events --for rs/web"), &["SuccessfulCreate"]);
    has(&kubectl.ok("api-resources"), &["cronjobs", "cj", "batch/v1"]);
    has(&kubectl.ok("api-versions"), &["apps/v1", "batch/v1"]);
    has(
        &kubectl.ok("explain job.spec.backoffLimit"),
        &["GROUP:      batch", "FIELD: backoffLimit <integer>"],
    );
    has(&kubectl.ok("version"), &["Server Version: "]);
    has(&kubectl.ok("cluster-info"), &[kubectl.cluster.address()]);
    has(
        &kubectl.ok("get events.events.k8s.io"),
        &["SuccessfulCreate", "replicaset/web"],
    );
    assert_eq!(kubectl.ok("auth can-i create jobs"), "yes\n");
    has(
        &kubectl.run("get pod none").failed(),
        &["Error from server (NotFound): pods \"none\" not found"],
    );
    has(
        &kubectl.run("get things").failed(),
        &["the server doesn't have a resource type \"things\""],
    );
}

#[test]
fn kubectl_applies_and_compares() {
    let kubectl = Kubectl::with_cluster();
    has(
        &kubectl.pipe("apply -f -", &web(0, "one")),
        &["replicaset.apps/web created"],
    );
    has(
        &kubectl.pipe("apply -f -", &web(0, "one")),
        &["replicaset.apps/web unchanged"],
    );
    // Neither of the two removes what the other has noted.
    assert_eq!(
        kubectl.cluster.apply(web(0, "one")),
        "replicaset.apps/web unchanged\n"
    );
    has(
        &kubectl.pipe("apply -f -", &web(0, "one")),
        &["replicaset.apps/web unchanged"],
    );
    let mut changed = web(0, "two");
    changed["metadata"]["labels"] = json!({"added": "x"});
    let diff = kubectl.start(&["diff", "-f", "-"], &changed.to_string()).end();
    assert_eq!(diff.code, Some(1), "{diff:#?}");
    has(&diff.stdout, &["-        image: one", "+        image: two"]);
    has(
        &kubectl.pipe("apply --dry-run=server -f -", &changed),
        &["configured (server dry run)"],
    );
    has(
        &kubectl.pipe("apply -f -", &changed),
        &["replicaset.apps/web configured"],
    );
    assert_eq!(
        kubectl.ok(IMAGE),
        r#"two{"added":"x"}"#,
        "a label that the manifest has no more is gone"
    );
}

#[test]
fn kubectl_changes_parts() {
    let kubectl = Kubectl::with_cluster();
    let mut first = web(0, "two");
    first["metadata"]["labels"] = json!({"added": "x"});
    kubectl.pipe("create -f -", &first);
    has(&kubectl.ok("set image rs/web c=three"), &["image updated"]);
    has(&kubectl.ok("label rs web a=b"), &["labeled"]);
    has(&kubectl.ok("annotate rs web a=b"), &["annotate"]);
    assert_eq!(kubectl.ok(IMAGE), r#"three{"a":"b","added":"x"}"#);
    for (kind, patch) in [
        (
            "strategic",
            r#"{"spec":{"template":{"spec":{"containers":[{"name":"c","image":"p1"}]}}}}"#,
        ),
        ("merge", r#"{"metadata":{"labels":{"a":null}}}"#),
        ("json", r#"[{"op":"remove","path":"/metadata/labels/added"}]"#),
    ] {
        has(
            &kubectl.words(&["patch", "rs", "web", "--type", kind, "-p", patch]),
            &["patched"],
        );
    }
    assert_eq!(kubectl.ok(IMAGE), "p1");
    let editor = kubectl.cluster.place.file(
        "editor",
        "#!/bin/sh\nsed -i 's/image: p1/image: edited/' \"$1\"\n",
    );
    std::fs::set_permissions(
        Path::new(&editor),
        std::os::unix::fs::PermissionsExt::from_mode(0o755),
    )
    .expect("a program");
    has(&kubectl.ok("edit rs web"), &["edited"]);
    assert_eq!(kubectl.ok(IMAGE), "edited");
}

#[test]
fn kubectl_replaces_and_applies_on_the_server() {
    let kubectl = Kubectl::with_cluster();
    kubectl.pipe("create -f -", &web(0, "one"));
    has(&kubectl.pipe("replace -f -", &web(0, "four")), &["replaced"]);
    has(
        &kubectl.pipe("replace --force -f -", &web(0, "five")),
        &["deleted", "replaced"],
    );
    let server_side = kubectl.start(
        &["apply", "--server-side", "--field-manager=other", "-f", "-"],
        &web(0, "six").to_string(),
    );
    has(&server_side.end().failed(), &["conflict", "kubectl-replace"]);
    has(
        &kubectl.pipe("apply --server-side --force-conflicts -f -", &web(0, "six")),
        &["serverside-applied"],
    );
    let mut wrong = web(0, "six");
    wrong["spec"]["replica"] = 1.into();
    let refused = kubectl
        .start(&["create", "-f", "-"], &wrong.to_string())
        .end()
        .failed();
    has(
        &refused,
        &["strict decoding error: unknown field \"spec.replica\""],
    );
    has(&kubectl.ok("delete rs web"), &["deleted"]);
}

#[test]
fn kubectl_makes_and_describes_the_small_kinds() {
    let kubectl = Kubectl::with_cluster();
    has(
        &kubectl.ok("create namespace extra"),
        &["namespace/extra created"],
    );
    kubectl.ok("create configmap settings --from-literal=color=blue");
    kubectl.ok("create secret generic token --from-literal=word=hidden");
    kubectl.ok("create poddisruptionbudget keep --selector=app=web --min-available=1");
    kubectl.ok("create priorityclass high --value=5");
    kubectl.ok("create cronjob nightly --image=busybox --schedule=@yearly");
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "turn"},
        "spec": {"holderIdentity": "somebody"},
    });
    kubectl.pipe("create -f -", &lease);
    for (what, part) in [
        ("configmap settings", "blue"),
        ("secret token", "word:  6 bytes"),
        ("pdb keep", "Min available:  1"),
        ("priorityclass high", "Value:"),
        ("cronjob nightly", "@yearly"),
        ("lease turn", "somebody"),
    ] {
        has(&kubectl.ok(&format!("describe {what}")), &[part]);
    }
    assert!(!kubectl.ok("describe secret token").contains("hidden"));
    let told: Value = serde_json::from_str(&kubectl.ok("get configmap settings -o json")).expect("JSON");
    assert_eq!(told["data"]["color"], "blue");
    assert_eq!(kubectl.ok("get --raw /readyz"), "ok");
    has(&kubectl.ok("auth can-i --list"), &["Resources", "*.*"]);
    has(&kubectl.ok("auth whoami"), &["Username"]);
    has(&kubectl.ok("delete namespace extra"), &["deleted"]);
}
