//! Loaded images and pulling ahead, with several agents that each have a store of their own.

use bosun_images_testing::{Layer, Registry, TestImage};
use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::{deployment, pod, replica_set};
use crate::needs;
use crate::program::{Program, spin, text};

/// An agent that ends its containers when it is dropped.
struct Agent(Option<Program>);

impl Agent {
    fn start(cluster: &Cluster, name: &str, mirror: &str) -> Self {
        needs::root();
        let data = text(&cluster.place.path(name));
        let options = "--network relay --runtime builtin";
        let agent = cluster.begin(&format!(
            "agent {options} --node-name {name} --data-dir {data} --registry-mirror {mirror}"
        ));
        spin("the node joins", || {
            cluster.names("nodes").contains(&name.to_owned())
        });
        Self(Some(agent))
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        if let Some(agent) = self.0.take() {
            agent.signal(rustix::process::Signal::TERM);
            agent.end();
        }
    }
}

#[test]
fn a_loaded_image_reaches_a_later_node_and_no_other_namespace() {
    let cluster = Cluster::of_server_alone();
    let _first = Agent::start(&cluster, "first", "none");
    let load =
        |archive: Vec<u8>| cluster.bosun(&format!("image load {}", cluster.place.file("app.tar", archive)));
    let image =
        |version: &str| TestImage::busybox().layer(Layer::new().file("version", 0o644, version.as_bytes()));
    let start = |name: &str, namespace: &str| {
        let mut pod = pod(name, "cat /version");
        pod["spec"]["nodeName"] = json!("later");
        pod["spec"]["containers"][0]["image"] = json!("team/app");
        cluster
            .pipe(&format!("apply -n {namespace} -f -"), pod)
            .succeeded();
    };
    let is_not_pulled = |pod: &str| {
        spin("the pull fails", || {
            cluster.get(pod).to_string().contains("cannot be pulled")
        });
    };
    load(image("one\n").docker_archive("team/app:latest")).succeeded();
    cluster.pipe("image load -", "no archive").failed();

    let _later = Agent::start(&cluster, "later", "none");
    start("one", "default");
    cluster.wait_line("one", "one");
    start("stranger", "kube-system");
    is_not_pulled("pod/stranger -n kube-system");

    let loaded = load(image("two\n").oci_archive("team/app:latest")).succeeded();
    assert!(loaded.contains("first") && loaded.contains("later"), "{loaded}");
    start("two", "default");
    cluster.wait_line("two", "two");

    assert!(cluster.ok("image list").contains("team/app:latest"));
    cluster.ok("image remove team/app");
    assert!(
        cluster
            .bosun("image remove team/app")
            .failed()
            .contains("is not loaded")
    );
    start("late", "default");
    is_not_pulled("pod/late");
    for archives in ["first/loaded-images", "later/loaded-images"] {
        let count = || std::fs::read_dir(cluster.place.path(archives)).unwrap().count();
        spin("the archives are deleted", || count() == 0);
    }
}

#[test]
fn an_undo_fails_if_its_loaded_image_was_replaced() {
    let cluster = Cluster::of_server_alone();
    let _agent = Agent::start(&cluster, "first", "none");
    let load = |version: &str| {
        let image = TestImage::busybox().layer(Layer::new().file("version", 0o644, version.as_bytes()));
        let file = cluster.place.file("app.tar", image.docker_archive("app:latest"));
        cluster.ok(&format!("image load {file}"));
    };
    load("good");
    let mut web = deployment("web", 0, "1");
    web["spec"]["template"]["spec"]["containers"][0]["image"] = json!("app");
    cluster.apply(web);
    cluster.ok("rollout status deployment/web");
    cluster.ok("rollout restart deployment/web");
    cluster.ok("rollout status deployment/web");
    load("good");
    cluster.ok("rollout undo deployment/web");

    // Times have whole seconds, so a build in the second of the revision counts as older.
    let mut build = 0;
    spin("the undo is refused", || {
        build += 1;
        load(&format!("broken {build}"));
        let undo = cluster.bosun("rollout undo deployment/web");
        undo.code == Some(1) && undo.stderr.contains("Load the earlier archive again")
    });
}

#[test]
fn a_replacement_starts_without_asking_the_registry() {
    let (cluster, registry) = (Cluster::of_server_alone(), Registry::start());
    registry.push("private/app:1", &TestImage::busybox());
    registry.require_login("private/app", "team", "secret");
    let _first = Agent::start(&cluster, "first", &registry.url());
    let login = json!({"auths": {registry.address(): {"username": "team", "password": "secret"}}});
    cluster.apply(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"},
        "type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": login.to_string()},
    }));
    let mut set = replica_set("web", 1);
    set["spec"]["template"]["spec"] = json!({
        "containers": [{"name": "main", "image": format!("{}/private/app:1", registry.address())}],
        "imagePullSecrets": [{"name": "login"}],
        "terminationGracePeriodSeconds": 0,
    });
    cluster.apply(set);
    cluster.wait_field("replicaset/web", ".status.readyReplicas", "1");
    let _second = Agent::start(&cluster, "second", &registry.url());
    spin("the other node pulls ahead", || {
        cluster.get("imageprefetches")["items"][0]["status"]["nodes"][0]["present"] == true
    });

    let requests = registry.requests();
    cluster.ok("drain first");
    spin("the replacement runs", || {
        !cluster
            .names("pods --field-selector spec.nodeName=second,status.phase=Running")
            .is_empty()
    });
    assert_eq!(registry.requests(), requests);
}
