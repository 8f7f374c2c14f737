//! Server-side apply, case by case: what becomes of an object when managers apply and update in turn. The cases are those of
//! Kubernetes' own tests of structured merges, told with our kinds.

use bosun_proto::{Object, Time};
use serde_json::{Value, json};

use super::{FieldManager, LAST_APPLIED, applied, track};
use crate::refusal::Refusal;

/// A pod as several managers see it, with what each of them does.
struct Cluster {
    object: Option<Object>,
    second: i64,
}

fn document(spec: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec})
}

impl Cluster {
    fn new() -> Self {
        Self {
            object: None,
            second: 0,
        }
    }

    fn now(&mut self) -> Time {
        self.second += 1;
        Time::from_millis(self.second * 1_000)
    }

    fn try_apply(&mut self, manager: &str, document: &Value, force: bool) -> Result<(), Refusal> {
        let now = self.now();
        let object = applied(
            super::Model::BuiltIn,
            self.object.as_ref(),
            document,
            &FieldManager::new(manager),
            force,
            now,
        )?;
        self.object = Some(object);
        Ok(())
    }

    fn apply(&mut self, manager: &str, spec: Value) -> &mut Self {
        self.try_apply(manager, &document(spec), false).unwrap();
        self
    }

    fn update(&mut self, manager: &str, spec: Value) -> &mut Self {
        let now = self.now();
        let mut object = Object::from_json(document(spec)).unwrap().0;
        track(
            super::Model::BuiltIn,
            self.object.as_ref(),
            &mut object,
            &FieldManager::new(manager),
            now,
        );
        self.object = Some(object);
        self
    }

    fn spec(&self) -> Value {
        self.object.as_ref().unwrap().to_json()["spec"].take()
    }

    fn managers(&self) -> Vec<String> {
        let entries = &self.object.as_ref().unwrap().metadata().managed_fields;
        entries
            .iter()
            .map(|entry| format!("{} {}", entry.operation, entry.manager))
            .collect()
    }
}

fn containers(all: Value) -> Value {
    json!({"containers": all})
}

#[test]
fn what_a_manager_stops_to_apply_goes_unless_somebody_else_has_it() {
    let both = json!({"hostname": "h", "subdomain": "s", "containers": [{"name": "c"}]});
    let mut cluster = Cluster::new();
    cluster
        .apply("one", both.clone())
        .apply("one", containers(json!([{"name": "c"}])));
    assert_eq!(cluster.spec(), containers(json!([{"name": "c"}])));

    let mut cluster = Cluster::new();
    cluster
        .apply("one", both)
        .apply("two", json!({"hostname": "h", "containers": []}))
        .apply("one", containers(json!([{"name": "c"}])));
    assert_eq!(
        cluster.spec(),
        json!({"hostname": "h", "containers": [{"name": "c"}]})
    );
    assert_eq!(cluster.managers(), ["Apply two", "Apply one"]);
    cluster.apply("two", json!({"containers": []}));
    assert_eq!(cluster.spec(), containers(json!([{"name": "c"}])));
}

#[test]
fn a_manifest_with_only_a_name_changes_nothing_when_applied_again() {
    let manifest = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}});
    let mut cluster = Cluster::new();
    cluster.try_apply("one", &manifest, false).unwrap();
    crate::kinds::fill_defaults(cluster.object.as_mut().unwrap());
    let before = cluster.object.clone();
    cluster.try_apply("one", &manifest, false).unwrap();
    assert_eq!(cluster.object, before);
}

#[test]
fn an_entry_of_a_secret_goes_with_its_text() {
    let secret = |field: &str, entries: Value| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, field: entries});
    let data = |cluster: &Cluster| cluster.object.as_ref().unwrap().to_json()["data"].take();
    let mut cluster = Cluster::new();
    let both = secret("stringData", json!({"a": "1", "b": "2"}));
    cluster.try_apply("one", &both, false).unwrap();
    assert_eq!(data(&cluster), json!({"a": "MQ==", "b": "Mg=="}));
    let before = cluster.object.clone();
    cluster.try_apply("one", &both, false).unwrap();
    assert_eq!(cluster.object, before, "nothing has changed");

    let refusal = cluster
        .try_apply("two", &secret("data", json!({"a": "Mw=="})), false)
        .unwrap_err();
    assert!(refusal.to_string().ends_with("\"one\": .data.a"), "{refusal}");

    // Older versions noted who had set `stringData`.
    let object = cluster.object.as_mut().unwrap();
    let fields = object.metadata_mut().managed_fields[0]
        .fields_v1
        .as_mut()
        .unwrap();
    let text = String::from_utf8(fields.raw.to_vec()).unwrap();
    fields.raw = text.replace("f:data", "f:stringData").into();
    cluster
        .try_apply("one", &secret("stringData", json!({"a": "3"})), false)
        .unwrap();
    assert_eq!(data(&cluster), json!({"a": "Mw=="}));
}

#[test]
fn another_value_is_a_conflict_that_names_owner_and_field() {
    let mut cluster = Cluster::new();
    let image = |image: &str| containers(json!([{"name": "c", "image": image}]));
    cluster.apply("one", image("a")).apply("two", image("a"));
    let refusal = cluster
        .try_apply("two", &document(image("b")), false)
        .unwrap_err();
    let path = ".spec.containers[name=\"c\"].image";
    assert_eq!(
        refusal.to_string(),
        format!("Apply failed with 1 conflict: conflict with \"one\": {path}")
    );
    let status = refusal.to_status();
    assert_eq!((status.code, status.reason.as_str()), (409, "Conflict"));
    let cause = &status.details.unwrap().causes[0];
    assert_eq!(
        (cause.reason.as_str(), cause.field.as_str()),
        ("FieldManagerConflict", path)
    );

    cluster.try_apply("two", &document(image("b")), true).unwrap();
    assert_eq!(cluster.spec(), image("b"));
    // What it lost is not its own any more, so that it may stop to apply it.
    cluster.apply("one", containers(json!([{"name": "c"}])));
    assert_eq!(cluster.spec(), image("b"));
}

#[test]
fn an_update_takes_fields_and_applying_over_it_is_a_conflict() {
    let mut cluster = Cluster::new();
    let wanted = json!({"hostname": "h", "subdomain": "s", "containers": []});
    cluster.apply("one", wanted.clone());
    cluster.update(
        "kubectl-edit",
        json!({"hostname": "x", "subdomain": "y", "containers": []}),
    );
    let refusal = cluster.try_apply("one", &document(wanted), false).unwrap_err();
    assert_eq!(
        refusal.to_string(),
        "Apply failed with 2 conflicts: conflicts with \"kubectl-edit\" using v1:\n- .spec.hostname\n- .spec.subdomain"
    );
}

#[test]
fn an_object_in_an_object_goes_with_its_last_field() {
    let context = |context: Value| json!({"securityContext": context, "containers": []});
    // Each with what "one" applies in the end, and what is left.
    let cases = [
        (None, json!({"containers": []}), json!({"containers": []})),
        (
            Some(context(json!({"runAsUser": 1, "runAsGroup": 2}))),
            json!({"containers": []}),
            context(json!({"runAsGroup": 2})),
        ),
        (
            Some(context(json!({"runAsUser": 1, "runAsGroup": 2}))),
            context(json!({})),
            context(json!({"runAsGroup": 2})),
        ),
        (
            Some(context(json!({"runAsUser": 1, "runAsGroup": 2}))),
            context(Value::Null),
            context(json!({"runAsGroup": 2})),
        ),
        (
            Some(context(json!({"runAsUser": 3, "runAsGroup": 2}))),
            json!({"containers": []}),
            context(json!({"runAsUser": 3, "runAsGroup": 2})),
        ),
    ];
    for (update, last, expected) in cases {
        let mut cluster = Cluster::new();
        cluster.apply("one", context(json!({"runAsUser": 1})));
        if let Some(update) = update {
            cluster.update("controller", update);
        }
        cluster.apply("one", last.clone());
        assert_eq!(cluster.spec(), expected, "{last}");
    }
}

#[test]
fn null_asks_for_the_absence_of_an_entry_or_value() {
    let mut cluster = Cluster::new();
    let pod = |labels: Value, hostname: Value| json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "labels": labels}, "spec": {"hostname": hostname}});
    let stored = pod(json!({"a": "1", "b": "1"}), json!("h"));
    cluster.object = Some(Object::from_json(stored).unwrap().0);
    let wanted = pod(json!({"a": null}), json!(null));
    cluster.try_apply("one", &wanted, true).unwrap();
    let object = cluster.object.as_ref().unwrap().to_json();
    assert_eq!(object["metadata"]["labels"], json!({"b": "1"}));
    assert_eq!(object["spec"]["hostname"], json!(null));
}

#[test]
fn elements_are_merged_by_their_keys_in_the_order_they_are_applied() {
    let port = |number: i32, protocol: &str| json!({"containerPort": number, "protocol": protocol});
    let ports = |ports: Value| containers(json!([{"name": "c", "ports": ports}]));
    let mut cluster = Cluster::new();
    cluster
        .apply("one", ports(json!([port(53, "TCP"), port(53, "UDP")])))
        .apply("two", ports(json!([port(80, "TCP"), port(53, "UDP")])));
    assert_eq!(
        cluster.spec(),
        ports(json!([port(53, "TCP"), port(80, "TCP"), port(53, "UDP")]))
    );
    // A protocol that is left out is TCP.
    let first = json!({"containerPort": 53});
    cluster.apply("one", ports(json!([first])));
    assert_eq!(
        cluster.spec(),
        ports(json!([first, port(80, "TCP"), port(53, "UDP")]))
    );
    cluster.apply("two", containers(json!([{"name": "c"}])));
    assert_eq!(cluster.spec(), ports(json!([first])));
}

#[test]
fn a_list_without_keys_is_one_value() {
    let tolerations = |keys: &[&str]| {
        let all: Vec<_> = keys.iter().map(|key| json!({"key": key})).collect();
        json!({"tolerations": all, "containers": []})
    };
    let mut cluster = Cluster::new();
    cluster.apply("one", tolerations(&["a"]));
    let refusal = cluster
        .try_apply("two", &document(tolerations(&["b"])), false)
        .unwrap_err();
    assert!(
        refusal.to_string().ends_with("\"one\": .spec.tolerations"),
        "{refusal}"
    );
    cluster.apply("one", tolerations(&["c"]));
    assert_eq!(cluster.spec(), tolerations(&["c"]));
}

#[test]
fn what_came_without_a_manager_belongs_to_those_before_and_stays() {
    let mut cluster = Cluster::new();
    let labelled = |labels: Value| json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "labels": labels}, "spec": {"hostname": "h"}});
    cluster.object = Some(Object::from_json(labelled(json!({"a": "1"}))).unwrap().0);
    let refusal = cluster
        .try_apply("one", &labelled(json!({"a": "2"})), false)
        .unwrap_err();
    assert!(
        refusal
            .to_string()
            .contains("\"before-first-apply\" using v1: .metadata.labels.a"),
        "{refusal}"
    );
    cluster
        .try_apply("one", &labelled(json!({"b": "1"})), false)
        .unwrap();
    let labels = |cluster: &Cluster| cluster.object.as_ref().unwrap().to_json()["metadata"]["labels"].take();
    assert_eq!(labels(&cluster), json!({"a": "1", "b": "1"}));
    // A controller adds a label, and nobody notes it.
    let metadata = cluster.object.as_mut().unwrap().metadata_mut();
    metadata.labels.insert("c".into(), "1".into());
    cluster.try_apply("one", &labelled(json!({})), false).unwrap();
    assert_eq!(labels(&cluster), json!({"a": "1", "c": "1"}));
}

#[test]
fn applying_the_same_again_changes_nothing() {
    let mut cluster = Cluster::new();
    cluster.apply(
        "one",
        json!({"hostname": "h", "containers": [{"name": "c", "resources": {"limits": {"cpu": "0.5"}}}]}),
    );
    let before = cluster.object.clone();
    cluster.apply(
        "one",
        json!({"hostname": "h", "containers": [{"name": "c", "resources": {"limits": {"cpu": "500m"}}}]}),
    );
    assert_eq!(cluster.object, before);
}

#[test]
fn kubectl_keeps_the_annotation_of_its_other_way_to_apply() {
    let annotated = |annotations: Value, hostname: &str| json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "annotations": annotations}, "spec": {"hostname": hostname}});
    let mut cluster = Cluster::new();
    let stored = annotated(json!({LAST_APPLIED: "{}"}), "a");
    cluster.object = Some(Object::from_json(stored).unwrap().0);
    let wanted = document(json!({"hostname": "b"}));
    cluster.try_apply("kubectl", &wanted, true).unwrap();
    let annotations = &cluster.object.as_ref().unwrap().metadata().annotations;
    let noted: Value = serde_json::from_str(&annotations[LAST_APPLIED]).unwrap();
    assert_eq!(noted, wanted);
}

/// The annotation in which kubectl keeps a manifest. It has a map of annotations even if the manifest has none.
fn noted_by_kubectl(manifest: &Value) -> String {
    let mut noted = manifest.clone();
    noted["metadata"]["annotations"] = json!({});
    noted.to_string()
}

/// An object as client-side apply leaves it, with a label that somebody has added and a field that another has changed.
fn applied_in_the_client(manifest: &Value, noted: String) -> Object {
    let mut stored = Object::from_json(manifest.clone()).unwrap().0;
    crate::kinds::fill_defaults(&mut stored);
    let metadata = stored.metadata_mut();
    metadata.labels.insert("added".into(), "1".into());
    metadata.annotations.insert(LAST_APPLIED.into(), noted);
    stored
}

#[test]
fn bosun_takes_over_what_it_or_kubectl_applied_in_the_client() {
    let probe = json!({"httpGet": {"port": 80}});
    let pod = |labels: Value, container: Value| json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", "labels": labels}, "spec": {"containers": [container]}});
    let old = pod(
        json!({"a": "1", "b": "1"}),
        json!({"name": "c", "image": "i", "livenessProbe": probe, "env": [{"name": "x", "value": "1"}]}),
    );
    let new = pod(json!({"a": "1"}), json!({"name": "c", "image": "i"}));
    let by_kubectl = |mut object: Object| {
        track(
            super::Model::BuiltIn,
            None,
            &mut object,
            &FieldManager::new("kubectl-client-side-apply"),
            Time::from_millis(0),
        );
        object
    };
    for stored in [
        applied_in_the_client(&old, old.to_string()),
        by_kubectl(applied_in_the_client(&old, noted_by_kubectl(&old))),
    ] {
        let mut cluster = Cluster::new();
        cluster.object = Some(stored.clone());
        cluster.try_apply("bosun", &old, true).unwrap();
        assert_eq!(
            cluster.object,
            Some(stored),
            "an unchanged manifest changes nothing"
        );

        cluster.try_apply("bosun", &new, true).unwrap();
        let object = cluster.object.clone().unwrap().to_json();
        assert_eq!(object["metadata"]["labels"], json!({"a": "1", "added": "1"}));
        assert_eq!(object["metadata"]["annotations"], json!(null));
        let container = &object["spec"]["containers"][0];
        assert_eq!(
            [&container["livenessProbe"], &container["env"]],
            [&json!(null); 2],
            "{container}"
        );

        cluster
            .try_apply("bosun", &pod(json!({}), json!({"name": "c", "image": "i"})), true)
            .unwrap();
        let labels = cluster.object.clone().unwrap().to_json()["metadata"]["labels"].take();
        assert_eq!(labels, json!({"added": "1"}));
    }
}

/// Each removed what the other had noted, so that the same file was "configured" every time.
#[test]
fn bosun_and_kubectl_apply_the_same_manifest_in_turn_without_a_change() {
    let manifest = document(json!({"hostname": "h", "containers": [{"name": "c", "image": "i"}]}));
    let mut cluster = Cluster::new();
    cluster.try_apply("bosun", &manifest, true).unwrap();
    let mut object = cluster.object.clone().unwrap();
    let annotations = &mut object.metadata_mut().annotations;
    annotations.insert(LAST_APPLIED.into(), noted_by_kubectl(&manifest));
    let kubectl = FieldManager::new("kubectl-client-side-apply");
    let now = cluster.now();
    track(
        super::Model::BuiltIn,
        cluster.object.as_ref(),
        &mut object,
        &kubectl,
        now,
    );
    cluster.object = Some(object.clone());

    cluster.try_apply("bosun", &manifest, true).unwrap();
    assert_eq!(cluster.object, Some(object));
}
