//! Users who are not root: `bosun run` without the capabilities of root, on machines that allow user namespaces, and the
//! cluster of another user.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::os::unix::fs::chown;
use std::process::Command;

use rustix::process::getuid;
use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::{job, pod_spec};
use crate::needs;
use crate::ordinary_user::{USER, as_user};
use crate::program::{Output, Program, TestDirectory, text};

/// Containers saw and could end all processes of the user, and those with volumes did not start.
#[test]
fn containers_have_processes_and_volumes_of_their_own_without_root() {
    needs::user_namespaces();
    // This directory does not exist on any node, and the user may not create it.
    let directory = "/bosun-test-data";
    let mut manifest = job(
        "own",
        &format!(
            "cd /proc; echo processes [0-9]*; cat {directory}/file; test -c /dev/ptmx && exec 3<>/dev/ptmx && echo terminals"
        ),
    );
    let spec = &mut manifest["spec"]["template"]["spec"];
    spec["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
    spec["initContainers"] = pod_spec(&format!("echo kept >{directory}/file"))["containers"].clone();
    spec["initContainers"][0]["name"] = json!("first");
    for containers in ["initContainers", "containers"] {
        // Nor may the user create a file in /dev.
        spec[containers][0]["terminationMessagePath"] = json!("/dev/bosun-test-message");
        spec[containers][0]["volumeMounts"] = json!([{"name": "data", "mountPath": directory}]);
    }
    let place = TestDirectory::new();
    place.file("own.yaml", manifest.to_string());
    // The checkout may be in root's home, where the user cannot open the program by its path. An open file can still be run.
    let program = File::open(env!("CARGO_BIN_EXE_bosun")).expect("cargo builds it before the tests");
    let line = format!("run {}", place.path("own.yaml").display());
    let command = place.command(&format!("/proc/self/fd/{}", program.as_raw_fd()), &line);
    if getuid().is_root() {
        for name in ["", "home", "tmp", "own.yaml"] {
            chown(place.path(name), Some(USER), Some(USER)).expect("root may do that");
        }
    }
    let said = Program::start(as_user(command), &line, "").end().succeeded();
    for expected in ["| processes 1 2\n", "| kept\n", "| terminals\n"] {
        assert!(said.contains(expected), "no {expected:?} in {said}");
    }
}

/// Root in most containers has no CAP_SYS_ADMIN. Its pods shared all processes, and those with volumes did not start.
#[test]
fn containers_have_processes_and_volumes_of_their_own_if_root_may_not_mount() {
    needs::root();
    needs::user_namespaces();
    let place = TestDirectory::new();
    let directory = text(&place.path("data"));
    let script = format!(
        "cd /proc; echo processes [0-9]*; grep -q ' {directory} ' self/mountinfo && echo mounted; id -u"
    );
    let mut manifest = job("own", &script);
    let spec = &mut manifest["spec"]["template"]["spec"];
    spec["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
    spec["containers"][0]["volumeMounts"] = json!([{"name": "data", "mountPath": directory}]);
    spec["containers"][0]["securityContext"] = json!({"runAsUser": USER});
    let manifest = place.file("own.yaml", manifest.to_string());
    let line = format!(
        "--bounding-set -sys_admin {} run {manifest}",
        env!("CARGO_BIN_EXE_bosun")
    );
    let said = Program::start(place.command("setpriv", &line), &line, "")
        .end()
        .succeeded();
    for expected in ["| processes 1 2\n", "| mounted\n", &format!("| {USER}\n")] {
        assert!(said.contains(expected), "no {expected:?} in {said}");
    }
}

/// A new network namespace has the kernel's default for low ports, whatever the machine has.
#[test]
fn a_refused_port_names_the_cure() {
    needs::root();
    let place = TestDirectory::new();
    let mut manifest = job("web", "busybox httpd -f -p 127.0.0.1:80");
    manifest["spec"]["backoffLimit"] = json!(0);
    place.file("web.yaml", manifest.to_string());
    let start = format!(
        "cd {directory}; cp {program} bosun; chown -R {USER}:{USER} .; busybox ip link set lo up
         exec setpriv --reuid {USER} --regid {USER} --clear-groups ./bosun run web.yaml",
        directory = text(&place.path("")),
        program = env!("CARGO_BIN_EXE_bosun"),
    );
    let line = format!("--net sh -e {}", place.file("start", start));
    let output = Program::start(place.command("unshare", &line), &line, "").end();
    let said = format!("{}{}", output.stdout, output.stderr);
    assert!(said.contains("ip_unprivileged_port_start=80"), "{said}");
}

fn as_this_user(command: Command) -> Command {
    command
}

/// Lists the namespaces over gRPC; `by` sets the user.
fn list_by_grpc(cluster: &Cluster, by: fn(Command) -> Command) -> Output {
    let program = File::open(env!("CARGO_BIN_EXE_bosun")).expect("cargo builds it before the tests");
    let path = format!("/proc/self/fd/{}", program.as_raw_fd());
    let mut command = cluster.place.command(&path, "get namespaces");
    command.env("BOSUN_SERVER", cluster.address()).current_dir("/");
    Program::start(by(command), "get namespaces", "").end()
}

/// The same over the Kubernetes API; the answer with its headers.
fn list_by_rest(cluster: &Cluster, by: fn(Command) -> Command) -> String {
    get(cluster, by, "/api/v1/namespaces")
}

fn get(cluster: &Cluster, by: fn(Command) -> Command, path: &str) -> String {
    let (ip, port) = cluster.address().rsplit_once(':').expect("an address");
    let script = format!(
        "exec 3<>/dev/tcp/{ip}/{port}
         printf 'GET {path} HTTP/1.1\\r\\nHost: localhost\\r\\nConnection: close\\r\\n\\r\\n' >&3
         cat <&3"
    );
    let mut command = Command::new("bash");
    command.args(["-c", &script]).current_dir("/");
    Program::start(by(command), "(bash, for a plain request)", "")
        .end()
        .succeeded()
}

#[test]
fn other_users_are_refused_unless_all_may_use_the_cluster() {
    needs::root();
    let mut cluster = Cluster::of_server_alone();
    list_by_grpc(&cluster, as_this_user).succeeded();
    assert!(list_by_rest(&cluster, as_this_user).starts_with("HTTP/1.1 200 "));
    let number = format!("number {USER}");
    let way_out = [number.as_str(), "--local-users all"];
    list_by_grpc(&cluster, as_user).refused(&way_out);
    let answer = list_by_rest(&cluster, as_user);
    assert!(answer.starts_with("HTTP/1.1 403 "), "{answer}");
    assert!(way_out.iter().all(|part| answer.contains(part)), "{answer}");
    assert!(get(&cluster, as_user, "/livez").starts_with("HTTP/1.1 200 "));

    cluster.stop().succeeded();
    cluster.start_server("--local-users all");
    for by in [as_this_user, as_user] {
        list_by_grpc(&cluster, by).succeeded();
        assert!(list_by_rest(&cluster, by).starts_with("HTTP/1.1 200 "));
    }
}
