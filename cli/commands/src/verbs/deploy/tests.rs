//! The decisions of a deploy, and the script that fills claims.

use super::domains::changed_hosts;
use super::plan::Project;
use super::progress::{self, Progress};
use super::sources::Origin;
use bosun_proto::{Object, Time};
use serde_json::{Value, json};

const OWN: &str = "labels: {bosun.dev/project: shop}, managedFields: [{manager: bosun, operation: Apply}]";
const IMPORTED: &str = "selector: {matchLabels: {app: db}}, template: {spec: {runtimeClassName: CLASS, enableServiceLinks: false}}";
const WRITER: &str = "template: {spec: {volumes: [{name: data, persistentVolumeClaim: {claimName: data}}], containers: [{volumeMounts: [{name: data}]}]}}";
const PORT: &str = "type: LoadBalancer, ports: [{port: 80}]";

/// `Deployment/db; more metadata; spec; status`, in the namespace `shop` unless the metadata has one.
fn json_of(text: &str) -> Value {
    let text = text
        .replace("OWN", OWN)
        .replace("CLASS", bosun_proto::pod_runtime::IMAGE_CLASS);
    let parts: Vec<&str> = text.split(';').chain(["", "", ""]).collect();
    let (kind, name) = parts[0].split_once('/').unwrap();
    let yaml = format!(
        "{{metadata: {{{}}}, spec: {{{}}}, status: {{{}}}}}",
        parts[1], parts[2], parts[3]
    );
    let mut json = bosun_yaml::documents(&yaml).unwrap()[0].to_json();
    let info = bosun_proto::Kind::parse_word(kind).unwrap().info();
    json["apiVersion"] = json!(format!("{}/v1", info.group).trim_start_matches('/'));
    json["kind"] = json!(info.kind);
    json["metadata"]["name"] = json!(name);
    json["metadata"]["uid"] = json!(name);
    json["metadata"]
        .as_object_mut()
        .unwrap()
        .entry("namespace")
        .or_insert(json!("shop"));
    json
}

fn stored(texts: &[&str]) -> Vec<Object> {
    texts
        .iter()
        .map(|text| Object::from_json(json_of(text)).unwrap().0)
        .collect()
}

fn project(texts: &[&str]) -> Project {
    Project {
        name: "shop".into(),
        namespace: "shop".into(),
        objects: texts.iter().map(|text| json_of(text)).collect(),
        inactive: ["tools".into()].into(),
    }
}

fn names(objects: &[&Object]) -> Vec<String> {
    objects
        .iter()
        .map(|object| object.metadata().name.clone())
        .collect()
}

#[test]
fn no_second_copy_starts_unasked() {
    let project = project(&["Deployment/db;; selector: {matchLabels: {app: db}}"]);
    let imported = format!("Deployment/db; namespace: default; {IMPORTED}");
    for (everywhere, is_allowed) in [
        (&[][..], true),
        (&["Deployment/db; namespace: other"], true),
        (&[&imported], false),
        (&["CronJob/a; namespace: staging, OWN"], false),
        (
            &["Deployment/db; namespace: staging, OWN", "Deployment/db; OWN"],
            true,
        ),
    ] {
        assert_eq!(
            project.check_only_copy(&stored(everywhere)).is_ok(),
            is_allowed,
            "{everywhere:?}"
        );
    }
}

#[test]
fn no_address_is_taken_from_others() {
    let project = project(&[
        &format!("Service/web;; {PORT}"),
        "Ingress/web;; rules: [{host: a.example}]",
    ]);
    for (other, is_allowed) in [
        (format!("Service/web; namespace: other, OWN; {PORT}"), false),
        (format!("Service/foreign;; {PORT}"), false),
        (format!("Service/web;; {PORT}"), true),
        (format!("Service/old; OWN; {PORT}"), true),
        ("Service/inner;; ports: [{port: 80}]".into(), true),
        (
            "Ingress/web; namespace: other; rules: [{host: a.example}]".into(),
            false,
        ),
    ] {
        assert_eq!(
            project.check_addresses(&stored(&[&other])).is_ok(),
            is_allowed,
            "{other}"
        );
    }
}

#[test]
fn only_its_own_objects_and_those_of_an_import_are_changed() {
    let project = project(&[
        "Deployment/db;; selector: {matchLabels: {app: db}}",
        "Service/db;; selector: {app: db}",
        "pvc/data",
        "CronJob/mail",
    ]);
    let (imported, foreign_writer) = (
        format!("Deployment/db;; {IMPORTED}"),
        format!("Deployment/other;; {WRITER}"),
    );
    for (objects, is_allowed) in [
        (
            &[
                &imported,
                "Service/db;; selector: {app: db}",
                "pvc/data",
                "CronJob/mail; OWN",
                "CronJob/other",
            ][..],
            true,
        ),
        (&["Deployment/db;; selector: {matchLabels: {app: db}}"], false),
        (&[&imported.replace("CLASS", "other")], false),
        (&["Service/db;; selector: {app: other}"], false),
        (&["pvc/data; labels: {bosun.dev/project: blog}"], false),
        (&["pvc/data", &foreign_writer], false),
        (&["CronJob/mail"], false),
    ] {
        assert_eq!(
            project.check_owners(&stored(objects)).is_ok(),
            is_allowed,
            "{objects:?}"
        );
    }
}

#[test]
fn only_what_a_deploy_has_made_is_removed() {
    let objects = stored(&[
        "Deployment/web; OWN",
        "Deployment/gone; OWN",
        "Job/old; OWN",
        "Job/old-retry-1; annotations: {bosun.dev/retry-of: old}",
        "pvc/data; OWN",
        "Deployment/foreign; managedFields: [{manager: bosun, operation: Apply}]",
        "Job/run; labels: {bosun.dev/project: shop}",
        "Deployment/tools; labels: {bosun.dev/project: shop, bosun.dev/service: tools}, managedFields: [{manager: bosun, operation: Apply}]",
        "ReplicaSet/web-1;; template: {spec: {containers: [{image: 'shop:1', envFrom: [{secretRef: {name: env-1}}]}]}}",
        "Secret/env-0; OWN",
        "Secret/env-1; OWN",
        "Secret/env-2; OWN",
        "Secret/foreign",
        "LoadedImage/shop:0; OWN",
        "LoadedImage/shop:1; OWN",
    ]);
    let project = project(&["Deployment/web", "Secret/env-2"]);
    assert_eq!(names(&project.gone(&objects)), ["gone", "old", "old-retry-1"]);
    assert_eq!(names(&project.unused(&objects)), ["env-0", "shop:0"]);
}

#[test]
fn a_renamed_service_goes_before_its_successor_starts() {
    let project = project(&[
        &format!("Deployment/new;; {WRITER}"),
        &format!("Service/new;; {PORT}"),
    ]);
    let reader = format!(
        "Deployment/reader;; {}",
        WRITER.replace("[{name: data}]", "[{name: data, readOnly: true}]")
    );
    let objects = stored(&[
        &format!("Deployment/old;; {WRITER}"),
        &format!("Service/old;; {PORT}"),
        &reader,
        "Service/inner",
    ]);
    let in_the_way = |all: &[Object]| {
        objects
            .iter()
            .map(|gone| project.is_in_the_way(gone, all))
            .collect::<Vec<_>>()
    };
    assert_eq!(in_the_way(&objects), [true, true, false, false]);
    assert_eq!(
        in_the_way(&stored(&["Deployment/new"])),
        [false, true, false, false]
    );
}

#[test]
fn an_old_name_that_becomes_an_alias_is_freed_first() {
    let project = project(&["Service/pg; annotations: {bosun.dev/aliases: 'a, db'}"]);
    assert!(project.is_in_the_way(&stored(&["Service/db"])[0], &[]));
}

#[test]
fn a_renamed_directory_does_not_replace_the_data() {
    let at = |path: &str| {
        format!(
            "Deployment/web;; {}",
            WRITER.replace(
                "[{name: data}]",
                &format!("[{{name: data, mountPath: /d, subPath: {path}}}]")
            )
        )
    };
    for (path, is_new, is_allowed) in [("old", true, true), ("new", true, false), ("new", false, true)] {
        assert_eq!(
            project(&[&at(path)])
                .check_mounts(&stored(&[&at("old")]), |_, _| is_new)
                .is_ok(),
            is_allowed,
            "{path}"
        );
    }
}

#[test]
fn only_this_version_can_fail_a_deploy() {
    let owned =
        |kind: &str, owner: &str| format!("{kind}; ownerReferences: [{{uid: {owner}, controller: true}}]");
    let crashing = |owner: &str, count: u8| {
        format!(
            "{};; containerStatuses: [{{restartCount: {count}, state: {{waiting: {{}}}}}}]",
            owned("Pod/p", owner)
        )
    };
    let (set, old_set) = (
        owned("ReplicaSet/new", "web"),
        owned("ReplicaSet/old", "web") + "; template: {spec: {hostname: old}}",
    );
    let hangs = "Deployment/web;;; conditions: [{type: Progressing, reason: ProgressDeadlineExceeded}]";
    let failed = "Job/m;;; conditions: [{type: Failed, status: 'True'}]";
    let done = "replicas: 1, updatedReplicas: 1, availableReplicas: 1";
    for (objects, expected) in [
        (&[format!("Deployment/web;;; {done}").as_str()][..], "Done"),
        (&[&format!("Deployment/web; generation: 2;; {done}")], "Waits"),
        (&["Deployment/web;; paused: true"], "Failed"),
        (&[hangs], "Waits"),
        (&[hangs, &set], "Failed"),
        (&["Deployment/web", &set, &crashing("new", 2)], "Waits"),
        (&["Deployment/web", &set, &crashing("new", 3)], "Failed"),
        (&["Deployment/web", &old_set, &set, &crashing("old", 3)], "Waits"),
        (
            &[
                "Deployment/web",
                &set,
                &crashing("new", 3).replace("waiting", "running"),
            ],
            "Waits",
        ),
        (&[failed], "Failed"),
        (&[failed, "Job/m-retry-1"], "Waits"),
        (
            &[
                failed,
                "Job/m-retry-1;;; conditions: [{type: Complete, status: 'True'}]",
            ],
            "Done",
        ),
    ] {
        let all = stored(objects);
        let found = match progress::of(&all[0], &all, Time::default()).0 {
            Progress::Done => "Done",
            Progress::Waits(_) => "Waits",
            Progress::Failed(_) => "Failed",
        };
        assert_eq!(found, expected, "{objects:?}");
    }
}

#[test]
fn the_certificate_keeps_the_hosts_of_others() {
    assert_eq!(
        changed_hosts("old, other", &["old".into()], &["new".into()]).as_deref(),
        Some("new other")
    );
    assert_eq!(
        changed_hosts("own, other", &["own".into()], &["own".into()]),
        None
    );
}

#[test]
fn nothing_is_copied_from_under_a_writer() {
    let bind = |source: &str, writes: bool| json!({"Type": "bind", "Source": source, "RW": writes});
    let data = Origin::Path("/shop/data".into());
    for (origin, mount, is_allowed) in [
        (&data, bind("/shop", true), false),
        (&data, bind("/shop/data/inner", true), false),
        (&data, bind("/shop/data", false), true),
        (&data, bind("/shop/database", true), true),
        (
            &Origin::Volume("v".into()),
            json!({"Name": "v", "RW": true}),
            false,
        ),
    ] {
        assert_eq!(
            origin.check_unwritten(&[json!({"Mounts": [mount]})]).is_ok(),
            is_allowed,
            "{mount}"
        );
    }
}

#[test]
fn a_claim_is_filled_once_whatever_is_interrupted() {
    let script = r#"
        fill() { sh -c "$FILL" sh "$1" claim "$path"; }
        mkdir -p claim from/.hidden; echo 1 >from/a; echo 2 >from/.hidden/b; tar cf whole.tar from
        for path in '' 'project/my data'; do
            rm -rf claim; mkdir -p claim/lost+found; fill look
            head -c 1600 whole.tar | fill unpack || true; fill look
            fill unpack <whole.tar
            touch "$(echo claim/.bosun-fill-*)/whole"; mkdir -p "claim/$path"; mv claim/.bosun-fill-*/content/from/a "claim/$path"; fill look
            fill finish; fill look; find claim -type f | sort | xargs -d '\n' cat
        done"#;
    let directory = tempfile::tempdir().unwrap();
    let mut shell = std::process::Command::new("sh");
    shell
        .args(["-ec", script])
        .env("FILL", include_str!("fill.sh"))
        .env("LC_ALL", "C")
        .current_dir(directory.path());
    let output = shell.output().unwrap();
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        "empty\nempty\nreceived\nused\n2\n1\n".repeat(2),
        "{output:?}"
    );
}
