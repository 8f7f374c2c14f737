//! Jobs, rollouts and single pods, and programs in pods that call kubectl.

use serde_json::json;

use super::{Kubectl, has, program, web};
use crate::cluster::Cluster;
use crate::needs;

#[test]
fn kubectl_runs_jobs_and_reads_their_output() {
    let kubectl = Kubectl::with_cluster();
    kubectl.words(&[
        "create",
        "job",
        "hello",
        "--image=busybox",
        "--",
        "sh",
        "-c",
        "echo one; echo two",
    ]);
    kubectl.ok("wait --for=condition=Complete job/hello --timeout=60s");
    assert_eq!(kubectl.ok("logs job/hello"), "one\ntwo\n");
    assert_eq!(kubectl.ok("logs -l job-name=hello --tail=1"), "two\n");
    has(&kubectl.ok("get job hello"), &["Complete", "1/1"]);
    has(&kubectl.ok("describe job hello"), &["1 Succeeded", "Completed"]);
    kubectl.words(&[
        "create",
        "cronjob",
        "nightly",
        "--image=busybox",
        "--schedule=0 0 1 1 *",
        "--",
        "echo",
        "by hand",
    ]);
    kubectl.ok("create job now --from=cronjob/nightly");
    kubectl.ok("wait --for=condition=Complete job/now --timeout=60s");
    assert_eq!(kubectl.ok("logs -f job/now"), "by hand\n");
    has(&kubectl.ok("get cj"), &["0 0 1 1 *", "<none>"]);
    has(
        &kubectl.ok("delete cronjob nightly --cascade=foreground"),
        &["deleted"],
    );
    has(&kubectl.run("get job now").failed(), &["NotFound"]);
    has(&kubectl.ok("delete job hello --cascade=orphan"), &["deleted"]);
    has(&kubectl.ok("get pods -o name"), &["pod/hello-"]);
}

#[test]
fn kubectl_scales_watches_and_empties_a_node() {
    let kubectl = Kubectl::with_cluster();
    kubectl.pipe("create -f -", &web(1, "one"));
    let mut watch = kubectl.start(&["get", "rs", "web", "-w"], "");
    watch.until("web    1 ");
    has(&kubectl.ok("scale rs/web --replicas=2"), &["scaled"]);
    watch.until("web    2 ");
    drop(watch);
    has(
        &kubectl
            .run("scale rs/web --replicas=3 --current-replicas=7")
            .failed(),
        &["Expected replicas to be 7"],
    );
    kubectl.ok("wait --for=jsonpath={.status.readyReplicas}=2 rs/web --timeout=60s");
    let node = kubectl.ok("get nodes -o jsonpath={.items[0].metadata.name}");
    has(
        &kubectl.ok(&format!("taint node {node} a=b:NoSchedule")),
        &["tainted"],
    );
    has(&kubectl.ok(&format!("taint node {node} a-")), &["untainted"]);
    has(
        &kubectl.ok(&format!("drain {node} --force")),
        &["cordoned", "evicting pod", "drained"],
    );
    has(&kubectl.ok("get nodes"), &["Ready,SchedulingDisabled"]);
    has(&kubectl.ok("get pods"), &["Pending"]);
    has(&kubectl.ok(&format!("uncordon {node}")), &["uncordoned"]);
    kubectl.ok("wait --for=jsonpath={.status.readyReplicas}=2 rs/web --timeout=60s");
    has(&kubectl.ok("delete pods --all --now"), &["deleted"]);
    has(&kubectl.ok("delete rs web --wait"), &["deleted"]);
}

#[test]
fn kubectl_rolls_a_deployment_out_and_back() {
    let kubectl = Kubectl::with_cluster();
    let mut deployment = web(2, "one");
    deployment["kind"] = "Deployment".into();
    kubectl.pipe("apply -f -", &deployment);
    let status = "rollout status deploy/web --timeout=60s";
    has(&kubectl.ok(status), &["successfully rolled out"]);
    let table = kubectl.ok("get deploy");
    has(&table, &["READY", "UP-TO-DATE", "AVAILABLE", "2/2"]);
    kubectl.ok("annotate deploy web kubernetes.io/change-cause=because");
    has(&kubectl.ok("set image deploy/web c=two"), &["image updated"]);
    kubectl.ok(status);
    let history = kubectl.ok("rollout history deploy/web");
    has(&history, &["REVISION", "CHANGE-CAUSE", "because"]);
    let first = kubectl.ok("rollout history deploy/web --revision=1");
    has(&first, &["revision #1", "one"]);
    has(&kubectl.ok("rollout undo deploy/web"), &["rolled back"]);
    kubectl.ok(status);
    let image = kubectl.ok("get deploy web -o jsonpath={.spec.template.spec.containers[0].image}");
    assert_eq!(image, "one");
    has(&kubectl.ok("rollout pause deploy/web"), &["paused"]);
    has(&kubectl.run("rollout restart deploy/web").failed(), &["paused"]);
    has(&kubectl.ok("rollout resume deploy/web"), &["resumed"]);
    has(&kubectl.ok("rollout restart deploy/web"), &["restarted"]);
    has(&kubectl.ok("scale deploy/web --replicas=3"), &["scaled"]);
    kubectl.ok(status);
    let described = kubectl.ok("describe deploy web");
    has(&described, &["3 desired | 3 updated", "NewReplicaSet:"]);
    has(&described, &["RollingUpdate", "ScalingReplicaSet"]);
    kubectl.ok("delete deploy web");
    kubectl.ok("wait --for=delete pod -l app=web --timeout=60s");
}

#[test]
fn kubectl_rolls_sets_out_and_back() {
    let kubectl = Kubectl::with_cluster();
    for (kind, name, done) in [
        ("StatefulSet", "sts/web", "roll out complete"),
        ("DaemonSet", "ds/web", "successfully rolled out"),
    ] {
        let mut set = web(1, "one");
        set["kind"] = kind.into();
        if kind == "DaemonSet"
            && let Some(spec) = set["spec"].as_object_mut()
        {
            spec.remove("replicas");
        }
        kubectl.pipe("apply -f -", &set);
        let status = format!("rollout status {name} --timeout=60s");
        has(&kubectl.ok(&status), &[done]);
        let image = || {
            kubectl.ok(&format!(
                "get {name} -o jsonpath={{.spec.template.spec.containers[0].image}}"
            ))
        };
        has(
            &kubectl.ok(&format!("set image {name} c=two")),
            &["image updated"],
        );
        kubectl.ok(&status);
        has(
            &kubectl.ok(&format!("rollout history {name}")),
            &["REVISION", "1", "2"],
        );
        has(
            &kubectl.ok(&format!("rollout history {name} --revision=1")),
            &["one"],
        );
        has(&kubectl.ok(&format!("rollout undo {name}")), &["rolled back"]);
        assert_eq!(image(), "one");
        kubectl.ok(&status);
        has(&kubectl.ok(&format!("rollout restart {name}")), &["restarted"]);
        kubectl.ok(&status);
        has(&kubectl.ok(&format!("describe {name}")), &["SuccessfulCreate"]);
        has(&kubectl.ok(&format!("delete {name}")), &["deleted"]);
        kubectl.ok("wait --for=delete pod -l app=web --timeout=60s");
    }
}

#[test]
fn kubectl_follows_a_pod_to_its_end() {
    let kubectl = Kubectl::with_cluster();
    kubectl.words(&[
        "run",
        "once",
        "--image=busybox",
        "--restart=Never",
        "--command",
        "--",
        "echo",
        "ran",
    ]);
    kubectl.ok("wait --for=jsonpath={.status.phase}=Succeeded pod/once --timeout=60s");
    assert_eq!(kubectl.ok("logs once"), "ran\n");
    kubectl.pipe("create -f -", &web(1, "one"));
    kubectl.ok("wait --for=jsonpath={.status.readyReplicas}=1 rs/web --timeout=60s");
    let pod = kubectl.ok("get pods -l app=web -o jsonpath={.items[0].metadata.name}");
    // The whole process group of the container, to which this command belongs.
    kubectl
        .start(&["exec", &pod, "--", "sh", "-c", "kill -9 0"], "")
        .end();
    kubectl.ok(&format!(
        "wait --for=jsonpath={{.status.containerStatuses[0].restartCount}}=1 pod/{pod} --timeout=60s"
    ));
    assert_eq!(kubectl.ok(&format!("logs {pod} --previous")), "started\n");
    let node = kubectl.ok("get nodes -o jsonpath={.items[0].metadata.name}");
    has(&kubectl.ok(&format!("cordon {node}")), &["cordoned"]);
    has(
        &kubectl.ok(&format!("drain {node} --force --disable-eviction")),
        &["deleted", "drained"],
    );
    has(&kubectl.ok("delete rs web --cascade=background"), &["deleted"]);
    kubectl.ok("wait --for=delete pod -l app=web --timeout=60s");
    assert_eq!(kubectl.ok("get pods -l app=web -o name"), "");
}

/// A common chore: a Job that uses the API as a ServiceAccount with a Role of its own.
#[test]
fn kubectl_works_in_a_pod() {
    needs::container_namespaces();
    let program = program();
    let cluster = Cluster::of_runtime("process");
    let program = program.to_string_lossy();
    let example =
        include_str!("../../../../examples/api-access.yaml").replace("[kubectl,", &format!("[{program},"));
    cluster.ok(&format!("apply -f {}", cluster.place.file("chore.yaml", example)));
    cluster.ok("wait --for=condition=Complete job/clean-up --timeout=60s");
    has(&cluster.ok("logs job/clean-up --all"), &["No resources found"]);

    // Without the kubeconfig, kubectl and all other programs with client-go find the files at the usual place.
    let script =
        "unset KUBECONFIG; export HOME=/nowhere; $KUBECTL get pods -o name && ! $KUBECTL get secrets";
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "plain"},
        "spec": {
            "serviceAccountName": "janitor",
            "restartPolicy": "Never",
            "containers": [{"name": "c", "command": ["sh", "-c", script], "env": [{"name": "KUBECTL", "value": program}]}],
        },
    });
    cluster.ok(&format!(
        "apply -f {}",
        cluster.place.file("pod.yaml", pod.to_string())
    ));
    cluster.ok("wait --for=jsonpath={.status.phase}=Succeeded pod/plain --timeout=60s");
    let output = cluster.ok("logs plain");
    has(
        &output,
        &[
            "pod/plain",
            "system:serviceaccount:default:janitor",
            "cannot list resource \"secrets\"",
        ],
    );
}
