//! People and nodes are let in by invitations, with the commands that the docs name.

use std::net::TcpStream;

use rustix::process::Signal;

use crate::cluster::Cluster;
use crate::manifests::{WAIT, pod};
use crate::program::text;

#[test]
fn nodes_are_invited_before_the_first_server_runs() {
    let mut cluster = Cluster::of_server_alone();
    cluster.stop().succeeded();
    let path = |name: &str| text(&cluster.place.path(name));
    let (keys, data, agent) = (path("cluster.keys"), path("invited"), path("agent"));
    cluster.place.bosun(&format!("keys new {keys}")).succeeded();
    let invite = format!("invite node --keys {keys}");
    cluster.place.bosun(&invite).refused(&["--address"]);
    // The port is only known later. The agent gets it by BOSUN_SERVER.
    let invite = format!("{invite} --address 127.0.0.1:1 --quiet");
    let invitation = cluster.place.bosun(&invite).succeeded();

    let server = format!("server --listen 127.0.0.1:0 --data-dir {data} --keys {keys}");
    cluster.start_as(&server, "listening on ");
    let late = format!("invite node --keys {data}/keyring --address 127.0.0.1:1");
    cluster.place.bosun(&late).refused(&["leave out --keys"]);
    let agent = format!(
        "agent --network relay --runtime process --node-name n --data-dir {agent} --invitation {invitation}"
    );
    let agent = cluster.begin(&agent);
    cluster.wait("node/n", "create");
    let credential = cluster.get(&format!("credential/{}", cluster.name("credentials")));
    assert_eq!(credential["invitation"], cluster.name("invitations"));
    agent.signal(Signal::TERM);
    agent.end().succeeded();

    // The keyring still has it, but it was for a new cluster.
    cluster.ok("delete invitations --all");
    cluster.stop().succeeded();
    cluster.start_as(&server, "listening on ");
    assert_eq!(cluster.names("invitations"), [""; 0]);
}

#[test]
fn a_login_says_when_commands_do_not_use_it() {
    let cluster = Cluster::of_server_alone();
    let invitation = cluster.ok("invite user ci --quiet");
    let login = cluster.bosun(&format!("login --context ci {invitation}"));
    assert!(login.stderr.contains("add --context ci"), "{login:?}");
    login.succeeded();
}

#[test]
fn a_deletion_goes_on_after_a_refusal() {
    let cluster = Cluster::of_server_alone();
    let invitation = cluster.ok("invite user alice --role edit -A --quiet");
    cluster.ok(&format!("login --context alice {invitation}"));
    cluster.ok("create namespace kept");
    cluster.apply(pod("p", WAIT));
    let answer = cluster.bosun("delete namespace/kept pod/p --context alice");
    assert!(answer.stdout.contains("\"p\" deleted"), "{answer:?}");
    assert!(answer.stderr.contains("cannot delete"), "{answer:?}");
    assert_eq!(answer.code, Some(1));
}

#[test]
fn a_role_in_one_namespace_does_not_reach_the_host() {
    let cluster = Cluster::up();
    let invitation = cluster.ok("invite user alice --quiet");
    cluster.ok(&format!("login --context alice {invitation}"));
    cluster
        .bosun("get pods --context alice")
        .refused(&["cannot list"]);
    cluster.ok("invite user alice --role edit -n default");
    let mut of_owner = pod("p", WAIT);
    of_owner["spec"]["containers"][0]["envFrom"] =
        serde_json::json!([{"configMapRef": {"name": "settings", "optional": true}}]);
    cluster.apply(of_owner);
    cluster.wait("pod/p", "condition=Ready");
    cluster.ok("create cronjob nightly --schedule @yearly -- id");
    let settings = cluster.place.file(
        "settings.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}",
    );
    let settings = format!("apply -f {settings}");
    let label = "pod-security.kubernetes.io/enforce=privileged";
    let requests = ["run -- id", "exec p -- id", &settings, "trigger cronjob/nightly"];
    for request in requests.into_iter().chain(["attach p", "port-forward p :80"]) {
        cluster
            .bosun(&format!("--context alice {request}"))
            .refused(&[label]);
    }
    cluster.ok(&format!("label namespace default {label}"));
    for request in requests {
        cluster.ok(&format!("--context alice {request}"));
    }
}

#[test]
fn a_person_logs_in_and_out() {
    let cluster = Cluster::of_server_alone();
    cluster
        .bosun("invite user alice --role captain -A")
        .refused(&["captain", "view, edit"]);
    let invitation = cluster.ok("invite user alice --role view -A --quiet");
    let node = cluster.ok("invite node --quiet");
    let place = &cluster.place;
    place
        .bosun(&format!("login {node}"))
        .refused(&["is for nodes: start the agent with it"]);
    // At once, as from two terminals.
    let login = format!("login --context there {invitation}");
    for login in [place.start(&login), place.start(&login)] {
        login.end().succeeded();
    }
    place.bosun("get pods --context there").succeeded();
    place.bosun("config use-context there").succeeded();
    let current = place
        .start_with("config current-context", Some("127.0.0.1:1"), "")
        .end();
    assert!(
        current.stdout == "there\n" && current.stderr.contains("add --context there"),
        "{current:?}"
    );
    let contexts = place.bosun("config get-contexts").succeeded();
    assert!(
        contexts
            .lines()
            .any(|line| line.split_whitespace().take(2).eq(["*", "there"])),
        "{contexts}"
    );
    place
        .bosun("top --context there")
        .refused(&["nothing is measured yet"]);
    place
        .bosun("get secrets --context there")
        .refused(&["User \"alice\" cannot list resource \"secrets\""]);
    cluster.apply(pod("p", WAIT));
    cluster.ok("label namespace default pod-security.kubernetes.io/enforce=privileged");
    let denial = ["pods/portforward", "the role edit there"];
    place.bosun("port-forward p :80 --context there").refused(&denial);
    cluster.ok("invite user alice --role edit -A");
    let mut forward = place.start("port-forward p :80 --context there");
    let told = forward.until("leads to port");
    cluster.ok("delete clusterrolebinding alice:edit");
    let connection = TcpStream::connect(told.split(' ').next().expect("the address"));
    forward.end().refused(&denial);
    drop(connection);
    assert_eq!(cluster.names("credentials").len(), 1);
    place.bosun("logout elsewhere").refused(&["elsewhere", "there"]);
    place.bosun("logout").succeeded();
    assert_eq!(cluster.names("credentials"), [""; 0]);
    place.bosun("logout").refused(&["not logged in"]);
}

#[test]
fn a_person_is_invited_to_the_address_that_the_inviter_uses() {
    let cluster = Cluster::of_server_alone();
    let advertised = cluster.address();
    let mapped = advertised.replace("127.0.0.1", "localhost");
    let run = |line: &str| cluster.place.bosun(line).succeeded();
    let first = cluster.ok(&format!(
        "invite user admin --role cluster-admin --quiet --address {mapped}"
    ));
    run(&format!("login --context admin {first}"));
    let person = run("invite user alice --quiet --context admin");
    assert!(person.trim().ends_with(&format!("@{mapped}")), "{person}");
    run(&format!("login {person}"));
    let node = run("invite node --quiet --context admin");
    assert!(node.trim().ends_with(&format!("@{advertised}")), "{node}");
}

#[test]
fn a_login_that_cannot_work_says_why_and_nothing_else() {
    let cluster = Cluster::of_server_alone();
    let invite =
        |cluster: &Cluster, options: &str| cluster.ok(&format!("invite user alice --quiet {options}"));
    let login = |invitation: &str| cluster.place.bosun(&format!("login {invitation}"));
    let invitation = invite(&cluster, "");
    login(&invitation).succeeded();
    assert!(login(&invitation).succeeded().contains("logged in already"));
    cluster.ok("delete user alice");
    login(&invitation).refused(&["access has ended", "new invitation"]);

    let other = Cluster::of_server_alone();
    let address = other.address();
    let told = login(&invite(&cluster, &format!("--address {address},{address}"))).failed();
    assert_eq!(told.matches("another cluster answers there").count(), 1, "{told}");
    assert_eq!(told.lines().count(), 1, "{told}");
}
