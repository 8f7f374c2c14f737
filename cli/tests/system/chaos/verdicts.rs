//! Broken applications and their sound twins, through a real trial of `bosun chaos` as an ordinary user.
//!
//! They share one cluster, because two would starve each other on a small machine.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::{cron_job, deployment, job, pod};
use crate::needs;
use crate::ordinary_user::start_without_root;
use crate::program::{TestDirectory, text};

/// Its faults are short.
const SEED: u64 = 26_812;
const SLEEP: &str = "exec sleep 900";
/// Works until the test lets it end, so that a fault can hit it at any moment. `$MARK` is a path that outlives pods.
const WORK: &str = "until [ -e $MARK.done ]; do sleep 1; done";
const HOSTNAME: &str = "kubernetes.io/hostname";
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
const MOVED: &str = "moved within";
const POD: &str = "spec.template.spec";
const CONTAINER: &str = "spec.template.spec.containers.0";

#[test]
fn broken_applications_break_and_their_sound_twins_hold() {
    needs::root();
    let _running = super::RUNNING.lock();
    let _own_ports = bosun_local_cluster::Network::make().expect("a network namespace");
    let _other_program = std::net::TcpListener::bind("0.0.0.0:8100").expect("a free port");
    let mut table = Table::new();
    table
        .manifests
        .push(include_str!("../../../../examples/chaos.yaml").into());
    table.expected.push(("held", "service/greeter".into(), ""));
    workloads(&mut table);
    moves(&mut table);
    waits(&mut table);
    jobs(&mut table);
    services(&mut table);
    cron_jobs(&mut table);
    let file = table.place.file("all.yaml", table.manifests.join("\n---\n"));
    // After the third loss of one node, its containers back off for 20 s.
    let mut trial = start_without_root(
        &table.place,
        &format!("chaos {file} --seed {SEED} --faults kill-node --settle 30s"),
    );
    loop {
        let line = trial.until("");
        if line.contains("loses power") {
            trial.renew_deadline();
        } else if line.contains("job/once-ok loses pods") {
            // The Job `step` waits for this one, so it needs a later fault.
            table.place.file("once-ok.done", "");
        } else if line.contains("no more faults") {
            break;
        }
    }
    for (_, subject, _) in &table.expected {
        let (_, name) = subject.split_once('/').expect("a kind and a name");
        table.place.file(&format!("{name}.done"), "");
    }
    let output = trial.end();
    assert_eq!(output.code, Some(1), "{output:#?}");
    let unmet = table.unmet(&output.stdout);
    assert!(unmet.is_empty(), "{}\n\n{}", unmet.join("\n"), output.stdout);
}

#[test]
fn the_preview_agrees_with_chaos_about_what_can_move() {
    let mut table = Table::new();
    moves(&mut table);
    let mut cluster = Cluster::not_started();
    cluster.start_as(&format!("{} --nodes 3", cluster.up_line()), "BOSUN_SERVER=");
    cluster.apply(table.manifests.join("\n---\n"));
    cluster.ok("wait pods --all --for condition=PodScheduled");
    let report: Value = serde_json::from_str(&cluster.ok("what-if -o json")).expect("JSON");
    let losses = report["losses"].as_array().expect("losses").iter();
    let effects = losses.flat_map(|loss| loss["effects"].as_array().expect("effects"));
    let stuck: BTreeSet<&str> = effects.filter_map(|effect| effect["name"].as_str()).collect();
    // Chaos calls an application untested if it came back only with its node.
    let unmoved = table.expected.iter().filter(|(status, ..)| *status == "untested");
    let unmoved = unmoved.filter_map(|(_, subject, _)| Some(subject.split_once('/')?.1));
    assert_eq!(stuck, unmoved.collect(), "{report:#}");
}

fn workloads(table: &mut Table) {
    let locks = "mkdir $MARK || { echo stale lock; exit 3; }; exec sleep 900";
    table.add(server("lock", locks), "broken", "stale lock");
    table.add(
        server("lock-ok", &locks.replace("mkdir", "mkdir -p")),
        "held",
        "hit by",
    );

    table.add(pod("bare", SLEEP), "broken", "nothing replaces");
    table.add(server("bare-ok", SLEEP), "held", "not ready for");

    let setting = |name| server(name, "[ $URL ] || { echo no URL; exit 2; }; exec sleep 900");
    table.add(setting("setting"), "broken", "code 2: \"no URL\"");
    let url = json!([{"name": "URL", "value": "x"}]);
    table.add(with(setting("setting-ok"), CONTAINER, "env", url), "held", "");

    let cpu = |amount| json!({"requests": {"cpu": amount}});
    let init = |program| json!([{"name": "init", "command": [program]}]);
    let secret = |is_optional| json!([{"secretRef": {"name": "absent", "optional": is_optional}}]);
    for (name, path, field, wrong, right, reason) in [
        (
            "node",
            POD,
            "nodeSelector",
            json!({HOSTNAME: "node-9"}),
            json!({"kubernetes.io/os": "linux"}),
            "never ready; pod node-",
        ),
        (
            "cpu",
            CONTAINER,
            "resources",
            cpu("9999"),
            cpu("1m"),
            "never ready; pod cpu-",
        ),
        (
            "probe",
            CONTAINER,
            "readinessProbe",
            probe("false"),
            probe("true"),
            "never ready",
        ),
        (
            "init",
            POD,
            "initContainers",
            init("false"),
            init("true"),
            "init has exited with code 1",
        ),
        (
            "secret",
            CONTAINER,
            "envFrom",
            secret(false),
            secret(true),
            "CreateContainerConfigError",
        ),
    ] {
        table.add(with(server(name, SLEEP), path, field, wrong), "broken", reason);
        let twin = server(&format!("{name}-ok"), SLEEP);
        table.add(with(twin, path, field, right), "held", "");
    }
}

/// Applications that work until their node stays dead.
fn moves(table: &mut Table) {
    let placed = |name, field, value| with(server(name, SLEEP), POD, field, value);
    let among =
        |nodes: &[&str]| json!({"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": nodes}]});
    let only_on = |nodes: &[&str]| json!({"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [among(nodes)]}}});
    table.add(
        placed("pinned", "nodeSelector", json!({HOSTNAME: "node-1"})),
        "untested",
        "affinity/selector",
    );
    table.add(
        placed("pinned-ok", "affinity", only_on(&["node-1", "node-2"])),
        "held",
        MOVED,
    );

    let preference =
        json!({"nodeAffinity": {PREFERRED: [{"weight": 100, "preference": among(&["node-2"])}]}});
    table.add(
        placed("named", "nodeName", json!("node-2")),
        "untested",
        "its nodeName",
    );
    table.add(placed("named-ok", "affinity", preference), "held", MOVED);

    let batch = |name, nodes: &[&str]| with(retrying(name), POD, "affinity", only_on(nodes));
    // Faults go on until they have hit each Job, so these three also make each node die.
    for (name, node) in [
        ("batch-1", "node-1"),
        ("batch-2", "node-2"),
        ("batch-3", "node-3"),
    ] {
        table.add(batch(name, &[node]), "untested", "came back only with");
    }
    table.add(batch("batch-ok", &["node-3", "node-1"]), "held", MOVED);

    let apart = |name, replicas: u32| {
        let term = json!({"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": name}}});
        let manifest = placed(name, "affinity", json!({"podAntiAffinity": {REQUIRED: [term]}}));
        with(manifest, "spec", "replicas", json!(replicas))
    };
    table.add(apart("apart", 3), "untested", "anti-affinity");
    table.add(apart("apart-ok", 2), "held", MOVED);

    let cpus = std::thread::available_parallelism().expect("CPUs").get();
    let sized = |name, percent: usize| {
        let resources = json!({"requests": {"cpu": format!("{}m", 10 * percent * cpus)}});
        let manifest = with(server(name, SLEEP), CONTAINER, "resources", resources);
        with(manifest, "spec", "replicas", json!(3))
    };
    table.add(sized("room", 55), "untested", "Insufficient cpu");
    table.add(sized("room-ok", 10), "held", MOVED);

    let hanging = |name, lock| {
        let script = format!("trap '' TERM; {lock} $MARK || touch $MARK/hung; {SLEEP}");
        with(
            server(name, &script),
            CONTAINER,
            "livenessProbe",
            probe("[ ! -e $MARK/hung ]"),
        )
    };
    table.add(hanging("hung", "mkdir"), "broken", "exited with code 137");
    table.add(hanging("hung-ok", "mkdir -p"), "held", MOVED);
}

/// Applications that are meant to wait for their node.
fn waits(table: &mut Table) {
    let spec = &server("daemon", SLEEP)["spec"];
    let daemon = json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "daemon"},
        "spec": {"selector": spec["selector"], "template": spec["template"]}});
    table.add(daemon.clone(), "held", "(a DaemonSet)");
    // The first one sets its memory up only once, although a power cut empties that.
    for (name, guard, status, part) in [
        ("memory", "! mkdir $MARK ||", "broken", "No such file"),
        ("memory-ok", "", "held", ""),
    ] {
        let mut manifest = with(daemon.clone(), "metadata", "name", json!(name));
        manifest["spec"]["selector"]["matchLabels"] = json!({"app": name});
        manifest["spec"]["template"]["metadata"]["labels"] = json!({"app": name});
        let container = |name, script: &str| json!([{"name": name, "command": ["sh", "-c", script], "volumeMounts": [{"name": "v", "mountPath": "/mnt"}]}]);
        let pod = &mut manifest["spec"]["template"]["spec"];
        pod["nodeSelector"] = json!({HOSTNAME: "node-1"});
        pod["volumes"] = json!([{"name": "v", "emptyDir": {"medium": "Memory"}}]);
        pod["initContainers"] = container("init", &format!("{guard} touch /mnt/password"));
        pod["containers"] = container("main", &format!("cat /mnt/password && {SLEEP}"));
        table.add(manifest, status, part);
    }
    let policy = json!({"bosun.dev/on-node-loss": "wait"});
    table.add(
        with(
            server("data", SLEEP),
            "spec.template.metadata",
            "annotations",
            policy,
        ),
        "held",
        "(policy wait)",
    );
}

fn jobs(table: &mut Table) {
    table.add(job("once", WORK), "broken", "backoffLimit of 0");
    table.add(retrying("once-ok"), "held", "hit by");

    let resuming = |name, script| with(job(name, script), "spec", "backoffLimit", json!(1));
    table.add(
        resuming("resume", "mkdir $MARK && exec sleep 900"),
        "broken",
        "File exists",
    );
    table.add(resuming("resume-ok", WORK), "held", "complete with 1 of 1");

    let deadline = |name, seconds| with(retrying(name), "spec", "activeDeadlineSeconds", json!(seconds));
    table.add(deadline("deadline", 1), "broken", "DeadlineExceeded");
    table.add(deadline("deadline-ok", 900), "held", "");

    let after = |name, earlier| {
        with(
            retrying(name),
            "metadata",
            "annotations",
            json!({"bosun.dev/after": earlier}),
        )
    };
    table.add(after("alert", "once-ok=failed"), "untested", "skipped");
    table.add(after("step", "once-ok"), "held", "hit by");
}

fn services(table: &mut Table) {
    let web = |name, address| {
        let script = format!("mkdir -p $MARK; exec busybox httpd -f -h $MARK -p {address}");
        let variable = json!([{"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}]);
        with(server(name, &script), CONTAINER, "env", variable)
    };
    table.add(web("local", "127.0.0.1:8002"), "held", "");
    table.add(web("web", "$IP:8003"), "held", "");
    for (name, app, target, reason) in [
        ("selector", "typo", 8003, "compare its selector"),
        ("target", "web", 8009, "port 8009 of pod/web-"),
        ("address", "local", 8002, "connection refused"),
    ] {
        table.add(service(name, app, target), "broken", reason);
        table.add(
            service(&format!("{name}-ok"), "web", 8003),
            "held",
            "connections failed, longest outage",
        );
    }

    let deaf = "mkdir $MARK && exec busybox httpd -f -h $MARK -p 8004; exec sleep 900";
    table.add(server("deaf", deaf), "held", "");
    table.add(service("deaf", "deaf", 8004), "broken", "still fails at the end");
    table.add(
        server(
            "deaf-ok",
            &deaf.replace("mkdir", "mkdir -p").replace("8004", "8005"),
        ),
        "held",
        "",
    );
    table.add(service("deaf-ok", "deaf-ok", 8005), "held", "");

    table.add(service("taken", "web", 8100), "untested", "another program");
    table.add(
        with(web("ports", "8006"), "spec", "replicas", json!(2)),
        "broken",
        "share the machine's ports",
    );
}

fn cron_jobs(table: &mut Table) {
    for (name, script, policy, retries, status, part) in [
        ("nightly", WORK, "Allow", 0, "broken", "backoffLimit of 0"),
        ("nightly-ok", WORK, "Allow", 6, "held", "each once"),
        ("hangs", SLEEP, "Replace", 6, "broken", "no run has completed"),
        ("hangs-ok", WORK, "Replace", 6, "held", "each once"),
    ] {
        let cron = with(
            cron_job(name, "@every 30s", script),
            "spec",
            "concurrencyPolicy",
            json!(policy),
        );
        table.add(
            with(cron, "spec.jobTemplate.spec", "backoffLimit", json!(retries)),
            status,
            part,
        );
    }
}

fn retrying(name: &str) -> Value {
    with(job(name, WORK), "spec", "backoffLimit", json!(6))
}

/// The timeout allows for a busy machine. One failure decides, because a dead node waits for as long as the probe could take.
fn probe(script: &str) -> Value {
    json!({"exec": {"command": ["sh", "-c", script]}, "periodSeconds": 2, "timeoutSeconds": 15, "failureThreshold": 1})
}

fn server(name: &str, script: &str) -> Value {
    with(
        deployment(name, 1, "1"),
        CONTAINER,
        "command",
        json!(["sh", "-c", script]),
    )
}

fn service(name: &str, app: &str, target: u16) -> Value {
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
        "spec": {"selector": {"app": app}, "ports": [{"port": 9000, "targetPort": target}]}})
}

fn with(mut manifest: Value, path: &str, field: &str, value: Value) -> Value {
    let pointer = format!("/{}", path.replace('.', "/"));
    manifest.pointer_mut(&pointer).expect("the path exists")[field] = value;
    manifest
}

/// The manifests of one trial, and the verdicts that they should get.
struct Table {
    place: TestDirectory,
    manifests: Vec<String>,
    /// The status, the subject, and a part of the text.
    expected: Vec<(&'static str, String, &'static str)>,
}

impl Table {
    fn new() -> Self {
        Self {
            place: TestDirectory::new(),
            manifests: Vec::new(),
            expected: Vec::new(),
        }
    }

    fn add(&mut self, manifest: Value, status: &'static str, part: &'static str) {
        let name = manifest["metadata"]["name"].as_str().expect("a name");
        let kind = manifest["kind"].as_str().expect("a kind").to_lowercase();
        self.expected.push((status, format!("{kind}/{name}"), part));
        self.manifests.push(
            manifest
                .to_string()
                .replace("$MARK", &text(&self.place.path(name))),
        );
    }

    fn unmet(&self, printed: &str) -> Vec<String> {
        let (_, verdicts) = printed
            .split_once("no more faults")
            .expect("the end of the faults");
        let unmet = self.expected.iter().filter_map(|(status, subject, part)| {
            let is_verdict = |line: &&str| line.split_whitespace().nth(1) == Some(subject);
            let verdict = verdicts.lines().find(is_verdict).unwrap_or("no verdict").trim();
            let is_met = verdict.starts_with(status) && verdict.contains(part);
            (!is_met).then(|| format!("{subject} should be {status} with {part:?}, but got: {verdict}"))
        });
        unmet.collect()
    }
}
