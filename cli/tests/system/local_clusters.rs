//! Images in `bosun up` with several nodes, and in `bosun chaos`.

use bosun_images_testing::{Registry, TestImage};
use rustix::process::Signal;
use serde_json::json;

use crate::manifests::{job, replica_set};
use crate::needs;
use crate::ordinary_user::start_without_root;
use crate::program::{Program, TestDirectory};

/// Asks a server for its Secrets over loopback: from a host process, while a pod from an image has the same uid, and from that pod.
fn only_host_processes_are_the_owner(start: fn(&TestDirectory, &str) -> Program) {
    needs::root();
    let (place, registry) = (TestDirectory::new(), Registry::start());
    registry.push("library/app:latest", &TestImage::busybox());
    let line = format!(
        "up --nodes 1 --listen 127.0.0.1:0 --runtime builtin --registry-mirror {}",
        registry.url()
    );
    let mut cluster = start(&place, &line);
    let line = cluster.until("BOSUN_SERVER=");
    let server = line.trim().rsplit_once('=').expect("an address").1;
    let ask = format!("busybox wget -Y off -S -O /dev/null http://{server}/api/v1/secrets 2>&1; true");
    let run = |line: &str| place.bosun(&format!("--server {server} {line}")).succeeded();
    let mut stays = crate::manifests::pod("stays", &format!("{ask}; touch /tmp/asked; exec sleep 600"));
    stays["spec"]["hostNetwork"] = json!(true);
    stays["spec"]["terminationGracePeriodSeconds"] = json!(0);
    stays["spec"]["containers"][0]["image"] = json!("app");
    stays["spec"]["containers"][0]["readinessProbe"] =
        json!({"exec": {"command": ["ls", "/tmp/asked"]}, "periodSeconds": 1});
    run(&format!("apply -f {}", place.file("pod.yaml", stays.to_string())));
    run("wait --for=condition=Ready pod/stays");
    let in_exec = place
        .start_with("exec -i stays -- sh", Some(server), &ask)
        .end()
        .succeeded();
    for said in [run("logs stays"), in_exec] {
        assert!(said.contains("403 Forbidden"), "{said}");
    }
    // `bosun cp` reaches the files of the image, in both directions.
    let content = b"\0\xff\r\n";
    run(&format!("cp {} stays:/tmp/copied", place.file("sent", content)));
    let received = place.path("received");
    run(&format!("cp stays:/tmp {}", received.display()));
    assert_eq!(std::fs::read(received.join("copied")).expect("a copy"), content);
    assert!(received.join("asked").exists());
    let mut on_host = job("host", &ask);
    on_host["spec"]["template"]["spec"]["runtimeClassName"] = json!("bosun-host");
    let said = run(&format!("run {}", place.file("job.yaml", on_host.to_string())));
    assert!(said.contains("200 OK"), "{said}");
    cluster.signal(Signal::INT);
    cluster.end().succeeded();
}

#[test]
fn a_pod_from_an_image_is_not_the_owner_with_or_without_root() {
    needs::root();
    needs::user_namespaces();
    // Beside root's pod, the servers of other tests' ordinary users could not recognise root.
    let _own_loopback = bosun_local_cluster::Network::make().expect("a network namespace");
    only_host_processes_are_the_owner(TestDirectory::start);
    only_host_processes_are_the_owner(start_without_root);
}

#[test]
fn chaos_pulls_a_private_image_for_nodes_that_reach_no_registry() {
    needs::root();
    let (place, registry) = (TestDirectory::new(), Registry::start());
    registry.push(
        "team/app:latest",
        &TestImage::busybox().cmd(&["httpd", "-f", "-h", "/tmp"]),
    );
    registry.require_login("team/app", "alice", "secret");
    let logins = json!({"auths": {registry.address(): {"username": "alice", "password": "secret"}}});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"},
        "type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": logins.to_string()}});
    let mut web = replica_set("web", 3);
    let mut fenced = replica_set("fenced", 3);
    fenced["spec"]["template"]["metadata"]["annotations"] = json!({"bosun.dev/on-node-loss": "pause"});
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
        "spec": {"selector": web["spec"]["selector"]["matchLabels"], "ports": [{"port": 80}]}});
    web["spec"]["template"]["spec"] = json!({"imagePullSecrets": [{"name": "login"}],
        "containers": [{"name": "main", "image": format!("{}/team/app", registry.address())}]});
    let chaos = |options: &str, manifests: String| {
        let file = place.file("all.yaml", manifests);
        place.bosun(&format!(
            "chaos {file} {options} --seed 1 --settle 20s --registry-mirror {}",
            registry.url()
        ))
    };
    let refused = chaos("--faults cut-leader", web.to_string());
    assert!(
        refused.code == Some(2) && refused.stderr.contains("cannot pull image"),
        "{refused:#?}"
    );
    let manifests = format!("{secret}\n---\n{web}\n---\n{service}");
    let said = chaos("--faults cut-leader", manifests.clone()).succeeded();
    assert!(
        said.contains("cut-leader") && said.contains("service/web"),
        "{said}"
    );
    // The Service holds only if the trial finds the processes of its pods, and connects inside their networks.
    let said = chaos(
        "--strict --faults cut-node",
        format!("{manifests}\n---\n{fenced}"),
    )
    .succeeded();
    for part in [
        "service/web",
        "connections failed",
        "warning: pod/web-",
        "outlived a lease",
    ] {
        assert!(said.contains(part), "no {part:?} in {said}");
    }
    assert!(!said.contains("warning: pod/fenced-"), "{said}");
    assert_eq!(place.left_in_tmp(), [""; 0]);
}
