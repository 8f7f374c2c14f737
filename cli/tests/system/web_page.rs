//! The web page in a real browser, with a cluster behind it.

use std::process::Command;

use bosun_proto::pod_runtime::{FROM_IMAGE, PULLING};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::manifests::{WAIT, cron_job, deployment, job, pod, replica_set};
use crate::program::{Program, TestDirectory, text};
use crate::web_page_tab::Tab;

/// The names of the browser in Debian and elsewhere.
const BROWSERS: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

#[test]
fn a_browser_shows_which_job_has_failed_and_why() {
    let browser = browser();
    let cluster = Cluster::up();
    cluster.apply(job("import", "echo 'no table <b>orders</b>'; exit 3"));
    cluster.wait("job/import", "condition=Failed");
    let mut tab = overview(browser, &cluster);
    // The markup in the output has to be shown as text.
    let reason = ["import", "exit code 3", "no table <b>orders</b>"];
    tab.shows(&["attention"]).shows(&reason);
    tab.go("#/jobs/default/import")
        .shows(&["Attempts", "Retry"])
        .shows(&reason);
}

#[test]
fn the_page_names_a_claim_without_a_backup_and_marks_a_rehearsal() {
    let browser = browser();
    let mut cluster = Cluster::of_server_alone();
    let spec = "accessModes: [ReadWriteOnce], storageClassName: disks";
    cluster.apply(format!(
        "{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: disk}}, spec: {{{spec}, capacity: {{storage: 1Mi}}, hostPath: {{path: /a}}}}}}"
    ));
    cluster.apply(format!(
        "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: data}}, spec: {{{spec}, resources: {{requests: {{storage: 1Mi}}}}}}}}"
    ));
    let mut tab = overview(browser, &cluster);
    tab.shows(&["0 of 1 claim backed up", "no backup of default/data"]);
    assert!(!tab.text().contains("rehearsal"));
    drop(tab);

    let backup = text(&cluster.place.path("nightly"));
    cluster.ok(&format!("backup {backup} --key {backup}.key"));
    cluster.stop().succeeded();
    std::fs::remove_dir_all(cluster.place.path("server")).expect("its data directory");
    cluster.restart_server(&format!("--restore {backup} --rehearsal"));
    overview(browser, &cluster).shows(&["This cluster is a rehearsal"]);
}

#[test]
fn the_queue_shows_who_waits_and_leads_to_the_job() {
    let browser = browser();
    let cluster = Cluster::up();
    let mut tab = overview(browser, &cluster);
    let mut huge = job("huge", "true");
    huge["spec"]["template"]["spec"]["containers"][0]["resources"] = json!({"requests": {"cpu": "999"}});
    cluster.apply(huge);
    tab.click("Queue")
        .shows(&["Shares", "999 cpu", "Insufficient cpu"]);
    tab.click("huge").shows(&["Suspend"]);
}

#[test]
fn a_custom_object_is_shown_with_the_columns_of_its_definition() {
    let browser = browser();
    let cluster = Cluster::up();
    cluster.apply(json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "widgets.a.example"},
        "spec": {"group": "a.example", "scope": "Cluster", "names": {"plural": "widgets", "kind": "Widget"}, "versions": [{
            "name": "v1", "served": true, "storage": true,
            "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}},
            "additionalPrinterColumns": [{"name": "Color", "type": "string", "jsonPath": ".color"}],
        }]},
    }));
    cluster.apply("{apiVersion: a.example/v1, kind: Widget, metadata: {name: first}, color: crimson, status: {phase: Dry}}");
    let mut tab = overview(browser, &cluster);
    tab.shows(&["Custom"]).click("Custom").shows(&["a.example/v1"]);
    tab.click("Widget").shows(&["crimson"]);
    tab.click("first").shows(&["phase: Dry", "Manifest"]);
}

#[test]
fn the_page_opens_in_the_namespace_of_the_command() {
    let browser = browser();
    let cluster = Cluster::up();
    let address = cluster.ok("ui -n kube-system --no-browser");
    let mut tab = Tab::open(browser, &cluster.place, address.trim());
    assert_eq!(
        tab.evaluate("localStorage.getItem('bosun-namespace') + location.search"),
        "kube-system"
    );
}

#[test]
fn the_link_of_a_member_shows_the_failed_step_and_its_output_on_a_phone() {
    const OUTPUT: &str = "the database does not answer";
    let browser = browser();
    let cluster = Cluster::up();
    cluster.apply(cron_job("extract", "0 0 29 2 *", "true"));
    let fails = format!("seq 100; echo {OUTPUT}; exit 3");
    for (name, after, script) in [
        ("transform", "extract", "true"),
        ("load", "transform", fails.as_str()),
    ] {
        let mut step = cron_job(name, "0 0 29 2 *", script);
        step["spec"]["jobTemplate"]["metadata"] = json!({"annotations": {"bosun.dev/after": after}});
        cluster.apply(step);
    }
    cluster.ok("trigger pipeline/extract");
    let invitation = cluster.ok("invite user alice --role edit -n default --quiet");
    cluster
        .place
        .bosun(&format!("login --context alice {invitation}"))
        .succeeded();
    let link = cluster
        .place
        .bosun("ui --link --context alice -n default")
        .succeeded();
    assert!(link.contains("/ui/?namespace=default#link="), "{link}");
    // Without -n, the page finds her namespace by itself.
    let link = cluster.place.bosun("ui --link --context alice").succeeded();
    let mut tab = Tab::open(browser, &cluster.place, link.trim());
    tab.set_width(390);
    tab.shows(&[
        "1 thing needs attention",
        "pipeline extract, step 3 of 3",
        "Claims",
    ]);
    assert!(!tab.text().contains("Nodes"));
    tab.shows_without_scrolling(".what", "load step of the pipeline extract")
        .shows_without_scrolling(".output", OUTPUT);
    tab.click("Output").shows_without_scrolling(".lines div", OUTPUT);
    tab.go("#/cronjobs/default/extract");
    tab.shows_without_scrolling("section p", "load failed")
        .shows_without_scrolling(".output", OUTPUT);
    for width in [390, 1280] {
        tab.set_width(width);
        for check in [
            "document.querySelector('.step.bad').getBoundingClientRect().right <= innerWidth",
            "document.documentElement.scrollWidth <= innerWidth",
            "document.querySelector('header').offsetHeight - (document.querySelector('.lost')?.offsetHeight ?? 0) < 100",
            "new Set([...document.querySelectorAll('nav a')].map((tab) => tab.offsetTop)).size === 1",
        ] {
            assert_eq!(tab.evaluate(check), true, "{width} px: {check}");
        }
    }
    cluster.apply("{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {pods: 0}}}");
    cluster.apply(job("never", "true"));
    tab.go("#/").shows(&["2 things need attention", "never fits"]);
    tab.go("#/jobs").shows(&["never OverQuota"]);
}

#[test]
fn a_handler_that_returns_false_does_not_cancel_a_key() {
    let browser = browser();
    let dom = include_str!("../../../control-plane/server/src/ui/page/dom.js");
    let script = "
        let calls = 0;
        render(document.body, h('input', {onkeydown: () => ++calls < 0}));
        const key = new KeyboardEvent('keydown', {cancelable: true});
        document.querySelector('input').dispatchEvent(key);
        document.title = `calls: ${calls}, cancelled: ${key.defaultPrevented}`;";
    let place = TestDirectory::new();
    let html = format!("<script type=module>{dom}{script}</script>");
    let address = format!("file://{}", place.file("key.html", html));
    let page = loaded_page(browser, &place, &address);
    assert!(page.contains("calls: 1, cancelled: false"), "{page}");
}

#[test]
fn workloads_and_claims_have_pages_with_manifest_command_and_changes() {
    let browser = browser();
    let cluster = Cluster::up();
    let claim = json!({
        "metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Mi"}}},
    });
    let mut tab = overview(browser, &cluster);
    for (kind, name) in [
        ("StatefulSet", "db"),
        ("DaemonSet", "disks"),
        ("Deployment", "web"),
    ] {
        let singular = kind.to_lowercase();
        let object = format!("{singular}/{name}");
        for version in ["first", "<b>second</b>"] {
            let mut manifest = deployment(name, 1, version);
            manifest["kind"] = json!(kind);
            let spec = manifest["spec"].as_object_mut().expect("an object");
            spec.remove("replicas");
            if kind == "StatefulSet" {
                spec.insert("volumeClaimTemplates".into(), json!([claim]));
            }
            cluster.apply(manifest);
            cluster.ok(&format!("rollout status {object}"));
        }
        let address = cluster.ok(&format!("ui {object} --no-browser"));
        assert!(
            address.contains(&format!("#/{singular}s/default/{name}")),
            "{address}"
        );
        tab.click(&format!("{kind}s"))
            .shows(&["1 of 1 ready"])
            .click(name);
        tab.shows(&[
            "echo serving",
            r#"containers[main].env[VERSION].value first "<b>second</b>""#,
        ]);
        tab.click("Manifest");
        tab.shows(&[
            &format!("kind: {kind}"),
            &format!("bosun get {object} -n default -o yaml"),
        ]);
        tab.click("Go back");
        tab.shows(&[r#"env[VERSION].value "<b>second</b>" first"#]);
    }
    tab.click("Claims").click("data-db-0");
    tab.shows(&["Bound", "10Mi", "its data is deleted", "db-0 Running"]);
    tab.shows(&["Last backup", "never"]);
}

#[test]
fn a_deployment_shows_its_output_and_a_running_job_can_be_stopped() {
    let browser = browser();
    let cluster = Cluster::up();
    cluster.apply(deployment("web", 1, "1"));
    cluster.apply(job("hangs", &format!("trap 'exit 1' TERM; {WAIT}")));
    let mut tab = overview(browser, &cluster);
    tab.go("#/deployments/default/web")
        .shows(&["Output of web-", "Memory"]);
    tab.go("#/jobs/default/hangs")
        .click("Stop")
        .shows(&["Stop hangs?"])
        .click("Stop");
    cluster.wait("job/hangs", "condition=Failed");
}

#[test]
fn a_service_shows_its_backends() {
    let browser = browser();
    let cluster = Cluster::with_pod();
    cluster.ok("label pod p app=web");
    let spec = json!({"clusterIP": "None", "selector": {"app": "web"}, "ports": [{"port": 80}]});
    cluster.apply(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec}));
    cluster.apply("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: closed}}");
    let mut tab = overview(browser, &cluster);
    tab.click("Services")
        .shows(&["1 of 1 ready", "closed"])
        .click("web");
    tab.shows(&["web.default.svc.cluster.local", "127.0.0.1 Ready 80/TCP p"]);
}

#[test]
fn a_job_that_cannot_be_scheduled_says_so_on_every_page() {
    let browser = browser();
    let cluster = Cluster::up();
    let mut huge = cron_job("huge", "0 0 29 2 *", "true");
    let template = &mut huge["spec"]["jobTemplate"]["spec"]["template"];
    template["spec"]["containers"][0]["resources"] = json!({"requests": {"cpu": "5000"}});
    cluster.apply(huge);
    cluster.apply(job("import", "exit 3"));
    let mut tab = overview(browser, &cluster);
    tab.shows(&["1 CronJob: 1 not run yet", "import Job in default failed"]);
    tab.click("CronJobs").shows(&["huge default No run yet"]);
    tab.click("huge").click("Run now").shows(&["Unschedulable"]);
    for place in ["#/cronjobs", "#/jobs", "#/"] {
        let shown = tab.go(place).shows(&["Unschedulable"]).text();
        assert!(!shown.contains("Starting"), "{place}: {shown}");
    }
    tab.shows(&["1 CronJob: 1 held up"]);
}

#[test]
fn a_pod_shows_its_usage_and_has_a_terminal_in_a_browser_with_a_link() {
    let browser = browser();
    let cluster = Cluster::up();
    let mut manifest = pod("tools", WAIT);
    manifest["spec"]["containers"][0]["resources"] = json!({"requests": {"memory": "24Mi"}});
    cluster.apply(manifest);
    let told = cluster.ok(&format!("ui --link --address {}", cluster.address()));
    let link = told.split_whitespace().find(|word| word.contains("#link="));
    let mut tab = Tab::open(browser, &cluster.place, link.expect("a link"));
    tab.shows(&["Sign out"]).go("#/pods/default/tools");
    tab.shows(&["It has written nothing yet."]);
    tab.click("Open a shell in main").shows(&["Ctrl+C"]);
    tab.type_line(r"printf '<i>%d</i>xx\b\b\033[K!\n' $((6 * 7))");
    tab.shows(&["<i>42</i>!"]);
    tab.type_line("exit 3").shows(&["exit code 3"]);
    tab.shows(&["iB requests 24 MiB, no limit"]);
}

#[test]
fn a_silent_container_is_not_loading_and_a_pull_shows_its_progress() {
    let browser = browser();
    let cluster = Cluster::up();
    cluster.apply(pod("silent", WAIT));
    cluster.wait("pod/silent", "condition=Ready");
    let mut tab = overview(browser, &cluster);
    tab.go("#/pods/default/silent")
        .shows(&["It has written nothing yet."]);

    // No agent has this pod, so the test reports its status.
    let mut large = job("large", "true");
    large["spec"]["template"]["spec"]["schedulerName"] = json!("absent");
    cluster.apply(large);
    cluster.wait_field("job/large", ".status.active", "1");
    let name = cluster.ok("get pods -l job-name=large -o jsonpath={.items[0].metadata.name}");
    let name = name.trim();
    let progress = format!("{PULLING} busybox: 1 of 5 MB");
    let waiting = json!({"reason": "ContainerCreating", "message": progress});
    let report = json!({"status": {
        "conditions": [{"type": FROM_IMAGE, "status": "True"}],
        "containerStatuses": [{"name": "main", "state": {"waiting": waiting}}],
    }});
    let path = format!("/api/v1/namespaces/default/pods/{name}/status");
    tab.evaluate(&format!(
        "import('/ui/api.js').then((api) => api.patch('{path}', {report}))"
    ));
    tab.go("#/jobs/default/large")
        .shows(&[&format!("Starting {progress}")]);
    tab.go(&format!("#/pods/default/{name}"))
        .shows(&[&format!("Pending {progress}"), "from its image"]);
}

#[test]
fn a_drain_asks_before_a_pod_is_lost_and_waits_for_budgets() {
    let browser = browser();
    let cluster = Cluster::up();
    let mut lone = pod("lone", &format!("trap 'exit 0' TERM; {WAIT}"));
    lone["spec"]["containers"][0]["resources"] = json!({"requests": {"cpu": "250m"}});
    cluster.apply(lone);
    cluster.apply(replica_set("web", 1));
    cluster.apply(json!({
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "keep-web"},
        "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "web"}}},
    }));
    cluster.wait_field("replicaset/web", ".status.readyReplicas", "1");
    cluster.wait("pod/lone", "condition=Ready");
    let mut tab = overview(browser, &cluster);
    tab.go("#/nodes/node-1");
    tab.shows(&["Processors requested 0.25 of", "lone default"]);
    tab.click("Drain…")
        .shows(&["no controller recreates: default/lone"]);
    // Without the check mark, the dialog stays.
    tab.click("Drain").shows(&["Drain node-1?"]);
    tab.click("Delete the pods").click("Drain");
    tab.shows(&["Cordoned", "1 pod left: default/web-", "keep-web"]);
    cluster.ok("delete poddisruptionbudget keep-web");
    tab.shows(&["node-1 is drained", "No pod is here"]);
}

#[test]
fn no_label_of_a_timeline_covers_another() {
    let browser = browser();
    let cluster = Cluster::of_server_alone();
    let mut tab = overview(browser, &cluster);
    let script = "(async () => {
        const files = ['dom', 'format', 'timeline'].map((name) => import(`/ui/${name}.js`));
        const [{render}, {learnTime}, {rangeChoice, timeline}] = await Promise.all(files);
        const place = document.body.appendChild(Object.assign(document.createElement('div'), {className: 'page'}));
        const wrong = [];
        for (const [range, minutes] of [['hour', 1], ['day', 11]]) {
            for (let step = 0; step < 20; step += 1) {
                learnTime(new Date(2026, 5, 3, 3, step * minutes).toString());
                render(place, timeline([], {jobs: []}, rangeChoice(range).range(), false));
                const boxes = [...place.querySelectorAll('.track > *')].map((label) => label.getBoundingClientRect());
                const shown = boxes.filter(({width}) => width > 0).sort((a, b) => a.left - b.left);
                const overlaps = shown.some((box, index) => index > 0 && box.left < shown[index - 1].right);
                if (overlaps || shown.length < 4) wrong.push(place.innerText);
            }
        }
        place.remove();
        return wrong;
    })()";
    for width in [360, 770, 900, 1110, 1400] {
        tab.set_width(width);
        assert_eq!(tab.evaluate(script), Value::Array(Vec::new()), "{width} px");
    }
}

fn overview(browser: &str, cluster: &Cluster) -> Tab {
    Tab::open(
        browser,
        &cluster.place,
        &format!("http://{}/ui/", cluster.address()),
    )
}

/// The name of the installed browser.
fn browser() -> &'static str {
    let is_there = |name: &&str| Command::new(name).arg("--version").output().is_ok();
    let found = BROWSERS.into_iter().find(is_there);
    found.expect("this test needs a browser: install the Debian package chromium")
}

/// The HTML of a page after its scripts have run.
fn loaded_page(browser: &str, place: &TestDirectory, address: &str) -> String {
    let mut command = Command::new(browser);
    let profile = format!("--user-data-dir={}", text(&place.path("browser")));
    command
        .args([
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            // This time stands still until a response begins, but runs while its body comes, as that of a log does.
            "--virtual-time-budget=300000",
        ])
        .args([&*profile, "--dump-dom", address]);
    Program::start(command, address, "").end().succeeded()
}

#[test]
fn a_run_with_parameters_waits_for_a_window_and_its_failure_stays_in_the_night() {
    let browser = browser();
    let cluster = Cluster::up();
    let mut invoices = cron_job(
        "invoices",
        "@yearly",
        "echo \"no address for $WHO\"; [ $WHO = all ]",
    );
    invoices["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["env"] =
        json!([{"name": "WHO", "value": "all"}]);
    cluster.apply(invoices);
    cluster.ok("pause --for 1h --reason upgrade");
    let mut tab = overview(browser, &cluster);
    tab.shows(&["are paused until", "by bosun:owner: upgrade"]);
    tab.click("invoices").click("Run now").shows(&["WHO"]);
    tab.evaluate("document.querySelector('dialog input').value = '<b>42'");
    tab.click("Run").shows(&["Warning: the run waits"]);
    cluster.ok("pause --end");
    tab.shows(&["Peak memory", "Failed"]);
    cluster.ok("trigger invoices");
    cluster.wait("cronjob/invoices", "jsonpath={.status.lastSuccessfulTime}");
    tab.go("#/").shows(&[
        "Failed in the last 24 hours",
        "exit code 1",
        "no address for <b>42",
    ]);
}
