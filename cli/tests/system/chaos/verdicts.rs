//! Broken applications and their sound twins, through real trials of `bosun chaos` as an ordinary user.
//!
//! One trial has the applications that a dying node breaks, and nearly all twins. The other has those that never work, for which the
//! first fault waits in vain, and most CronJobs. Both mostly wait, so they run at the same time.

use serde_json::{Value, json};

use crate::manifests::{cron_job, deployment, job, pod};
use crate::needs;
use crate::ordinary_user::start_without_root;
use crate::program::{Program, TestDirectory, text};

/// Its faults are short.
const SEED: u64 = 26_812;
const SLEEP: &str = "exec sleep 300";
/// Works until it is killed, and succeeds at the second attempt. `$MARK` outlives pods, as a database would.
const WORK: &str = "mkdir $MARK && exec sleep 300; true";
const POD: &str = "spec.template.spec";
const CONTAINER: &str = "spec.template.spec.containers.0";

#[test]
fn broken_applications_break_and_their_sound_twins_hold() {
    needs::root();
    let _running = super::RUNNING.lock();
    let _own_ports = bosun_local_cluster::Network::make().expect("a network namespace");
    let _other_program = std::net::TcpListener::bind("0.0.0.0:8100").expect("a free port");
    let (mut nodes, mut outage) = (Table::new(), Table::new());
    workloads(&mut nodes, &mut outage);
    jobs(&mut nodes, &mut outage);
    services(&mut nodes, &mut outage);
    cron_jobs(&mut nodes, &mut outage);
    nodes
        .manifests
        .push(include_str!("../../../../examples/chaos.yaml").into());
    nodes.expected.push(("held", "service/greeter".into(), ""));
    let trials = [
        nodes.start("kill-node --settle 20s"),
        outage.start("stop-servers --settle 15s"),
    ];
    for (table, output) in [&nodes, &outage].into_iter().zip(trials.map(Program::end)) {
        assert_eq!(output.code, Some(1), "{output:#?}");
        assert_eq!(table.unmet(&output.stdout), [""; 0], "{}", output.stdout);
    }
}

fn workloads(nodes: &mut Table, outage: &mut Table) {
    let locks = "mkdir $MARK || { echo stale lock; exit 3; }; exec sleep 300";
    nodes.add(server("lock", locks), "broken", "stale lock");
    nodes.add(
        server("lock-ok", &locks.replace("mkdir", "mkdir -p")),
        "held",
        "hit by",
    );

    nodes.add(pod("bare", SLEEP), "broken", "nothing replaces");
    nodes.add(server("bare-ok", SLEEP), "held", "not ready for");

    let setting = server("setting", "[ $URL ] || { echo no URL; exit 2; }; exec sleep 300");
    outage.add(setting.clone(), "broken", "code 2: \"no URL\"");
    nodes.add(
        with(setting, CONTAINER, "env", json!([{"name": "URL", "value": "x"}])),
        "held",
        "",
    );

    let selector = |node| json!({"kubernetes.io/hostname": node});
    let cpu = |amount| json!({"requests": {"cpu": amount}});
    let probe = |program| json!({"exec": {"command": [program]}, "periodSeconds": 2, "timeoutSeconds": 60});
    let init = |program| json!([{"name": "init", "command": [program]}]);
    let secret = |is_optional| json!([{"secretRef": {"name": "absent", "optional": is_optional}}]);
    for (name, path, field, wrong, right, reason) in [
        (
            "node",
            POD,
            "nodeSelector",
            selector("node-9"),
            selector("node-3"),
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
        outage.add(with(server(name, SLEEP), path, field, wrong), "broken", reason);
        nodes.add(with(server(name, SLEEP), path, field, right), "held", "");
    }
    outage.add(server("not-hit", SLEEP), "untested", "add a fault of a node");
}

fn jobs(nodes: &mut Table, outage: &mut Table) {
    let retrying = |name| with(job(name, WORK), "spec", "backoffLimit", json!(6));
    nodes.add(job("once", WORK), "broken", "backoffLimit of 0");
    nodes.add(retrying("once-ok"), "held", "pods lost: 1");

    let resuming = |name, script| with(job(name, script), "spec", "backoffLimit", json!(1));
    nodes.add(
        resuming("resume", "mkdir $MARK && exec sleep 300"),
        "broken",
        "File exists",
    );
    nodes.add(resuming("resume-ok", WORK), "held", "complete with 1 of 1");

    let deadline = |seconds| {
        with(
            retrying("deadline"),
            "spec",
            "activeDeadlineSeconds",
            json!(seconds),
        )
    };
    outage.add(deadline(1), "broken", "DeadlineExceeded");
    nodes.add(deadline(600), "held", "");

    let after = |name, earlier| {
        with(
            retrying(name),
            "metadata",
            "annotations",
            json!({"bosun.dev/after": earlier}),
        )
    };
    outage.add(after("step", "typo"), "broken", "not finished");
    nodes.add(after("step", "once-ok"), "held", "pods lost: 1");
}

fn services(nodes: &mut Table, outage: &mut Table) {
    let web = |name, address| {
        let script = format!("mkdir -p $MARK; exec busybox httpd -f -h $MARK -p {address}");
        let variable = json!([{"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}]);
        with(server(name, &script), CONTAINER, "env", variable)
    };
    outage.add(web("web", "$IP:8001"), "untested", "");
    outage.add(web("local", "127.0.0.1:8002"), "untested", "");
    nodes.add(web("web", "$IP:8003"), "held", "");
    for (name, app, target, reason) in [
        ("selector", "typo", 8001, "compare its selector"),
        ("target", "web", 8009, "port 8009 of pod/web-"),
        ("address", "local", 8002, "connection refused"),
    ] {
        outage.add(service(name, app, target), "broken", reason);
        nodes.add(
            service(name, "web", 8003),
            "held",
            "connections failed, longest outage",
        );
    }

    let deaf = "mkdir $MARK && exec busybox httpd -f -h $MARK -p 8004; exec sleep 300";
    nodes.add(server("deaf", deaf), "held", "");
    nodes.add(service("deaf", "deaf", 8004), "broken", "still fails at the end");
    nodes.add(
        server(
            "deaf-ok",
            &deaf.replace("mkdir", "mkdir -p").replace("8004", "8005"),
        ),
        "held",
        "",
    );
    nodes.add(service("deaf-ok", "deaf-ok", 8005), "held", "");

    nodes.add(service("taken", "web", 8100), "untested", "another program");
    outage.add(
        with(web("ports", "8006"), "spec", "replicas", json!(2)),
        "broken",
        "share the machine's ports",
    );
}

fn cron_jobs(nodes: &mut Table, outage: &mut Table) {
    // The outage is longer than the interval, so it hits each of them.
    let catch_up = json!({"bosun.dev/catch-up": "all"});
    let cron = |name, script| {
        with(
            cron_job(name, "@every 10s", script),
            "metadata",
            "annotations",
            catch_up.clone(),
        )
    };
    let replacing = |name, script| with(cron(name, script), "spec", "concurrencyPolicy", json!("Replace"));
    outage.add(cron("fails", "false"), "broken", "did not complete");
    outage.add(cron("fails-ok", "true"), "held", "each once");
    outage.add(replacing("hangs", SLEEP), "broken", "no run has completed");
    let twin = with(replacing("hangs", WORK), "spec", "schedule", json!("@every 20s"));
    nodes.add(
        with(twin, "spec.jobTemplate.spec", "backoffLimit", json!(6)),
        "held",
        "each once",
    );
    let after = json!({"annotations": {"bosun.dev/after": "fails-ok=failed"}});
    outage.add(
        with(cron("alert", "true"), "spec.jobTemplate", "metadata", after),
        "untested",
        "skipped",
    );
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

    fn start(&self, faults: &str) -> Program {
        let file = self.place.file("all.yaml", self.manifests.join("\n---\n"));
        start_without_root(
            &self.place,
            &format!("chaos {file} --seed {SEED} --faults {faults}"),
        )
    }

    fn unmet(&self, printed: &str) -> Vec<String> {
        let unmet = self.expected.iter().filter(|(status, subject, part)| {
            !printed.lines().any(|line| {
                line.split_whitespace().take(2).eq([*status, subject.as_str()]) && line.contains(part)
            })
        });
        unmet.map(|expected| format!("{expected:?}")).collect()
    }
}
