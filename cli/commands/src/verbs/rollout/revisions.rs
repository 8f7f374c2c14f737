//! `bosun rollout history` and `undo`: the pod templates that an object has had, and the way back to them.

use super::{Chosen, change, check_not_paused};
use crate::command_context::CommandContext;
use crate::failure::AlreadyReported;
use crate::output::names::reference;
use crate::output::table::Table;
use crate::output::terminal::{print_bytes, print_line, print_lines};
use crate::output::{age, yaml};
use crate::three_way_merge::difference;
use crate::verbs::ownership::controlled_by;
use crate::verbs::shared_options::DryRun;
use anyhow::{Context as _, Result, bail};
use bosun_client::{ApiError, Client};
use bosun_core::kinds::controller_revision::{self, REVISION_LABEL};
use bosun_core::kinds::deployment::revision::{
    CHANGE_CAUSE_ANNOTATION, is_same, is_shared, number, template_of,
};
use bosun_core::kinds::loaded_image::REPLACED_AT;
use bosun_core::kinds::{daemon_set, deployment, pod, replica_set, stateful_set};
use bosun_proto::core_v1::PodTemplateSpec;
use bosun_proto::images::loaded_key;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Key, Kind, Object, Time};
use clap::Args as ClapArgs;
use std::collections::BTreeSet;

/// The arguments of `rollout history`.
#[derive(Debug, ClapArgs)]
pub(super) struct HistoryArgs {
    #[command(flatten)]
    chosen: Chosen,
    /// Show the pod template of this revision
    #[arg(long, value_name = "NUMBER")]
    revision: Option<i64>,
}

/// The arguments of `rollout undo`.
#[derive(Debug, ClapArgs)]
pub(super) struct UndoArgs {
    #[command(flatten)]
    chosen: Chosen,
    /// To which revision; 0 for the one before
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    to_revision: i64,
    #[command(flatten)]
    dry_run: DryRun,
}

/// A pod template that an object has had.
#[derive(Debug)]
struct Revision {
    number: i64,
    /// How many pods there are from it.
    pods: usize,
    template: PodTemplateSpec,
    /// That of the object which keeps the template.
    metadata: ObjectMeta,
}

impl Revision {
    /// `None` if the object keeps no revision. `pods` are those of the owner.
    fn kept_by(object: &Object, pods: &[Object]) -> Option<Self> {
        let metadata = object.metadata().clone();
        match object {
            Object::ReplicaSet(set) => Some(Self {
                number: Some(number(&metadata)).filter(|number| *number > 0)?,
                pods: usize::try_from(replica_set::status(set).replicas).unwrap_or(0),
                template: template_of(set),
                metadata,
            }),
            Object::ControllerRevision(revision) => {
                // The pods of a StatefulSet have the whole name in their label.
                let labels = [Some(&metadata.name), metadata.labels.get(REVISION_LABEL)];
                let is_from = |pod: &&Object| {
                    let label = pod.metadata().labels.get(REVISION_LABEL);
                    label.is_some() && labels.contains(&label)
                };
                Some(Self {
                    number: revision.revision,
                    pods: pods.iter().filter(is_from).count(),
                    template: controller_revision::template(revision)?,
                    metadata,
                })
            }
            _ => None,
        }
    }
}

/// Shows the revisions of each object, or one of them in full.
pub(super) async fn show(context: &CommandContext, args: HistoryArgs) -> Result<()> {
    let client = context.client()?;
    let keys = args.chosen.keys(context, &client, "show").await?;
    for (index, key) in keys.iter().enumerate() {
        let revisions = revisions(&client, &client.get(key).await?).await?;
        if let Some(wanted) = args.revision.filter(|wanted| *wanted != 0) {
            let template = find(key, &revisions, wanted)?.template.to_json();
            print_bytes(yaml::write(&template).as_bytes())?;
            continue;
        }
        if keys.len() > 1 {
            let gap = if index > 0 { "\n" } else { "" };
            print_line(&format!("{gap}{}", reference(key.kind, &key.name)))?;
        }
        print_lines(table(&revisions, context.now()).lines(true))?;
    }
    Ok(())
}

/// Gives each object the template of an earlier revision.
pub(super) async fn undo(context: &CommandContext, args: UndoArgs) -> Result<()> {
    let client = context.client()?;
    let mut is_complete = true;
    for key in args.chosen.keys(context, &client, "undo").await? {
        let name = reference(key.kind, &key.name);
        let present = client.get(&key).await?;
        let revisions = revisions(&client, &present).await?;
        let wanted = match args.to_revision {
            0 => before(&revisions, &present).with_context(|| format!("{name} has no earlier revision"))?,
            number => find(&key, &revisions, number)?,
        };
        let patch_for = |present: &Object| going_back(present, wanted);
        let written = change(&client, &key, args.dry_run.on(), patch_for).await?;
        let number = wanted.number;
        let told = match written {
            Some(written) => {
                context.warn_all(&name, &written.warnings);
                format!("{name} goes back to revision {number}{}", args.dry_run.suffix())
            }
            None => format!("{name} has the pod template of revision {number} already"),
        };
        print_line(&told)?;
        for image in replaced_images(&client, wanted).await {
            context.terminal.error(&format!(
                "{name} does not get its earlier {image} back, because another archive was loaded under that name after revision {number}. \
                 Load the earlier archive again, and run `bosun rollout restart {name}`. Give each build its own tag to avoid that"
            ));
            is_complete = false;
        }
    }
    if is_complete {
        Ok(())
    } else {
        Err(AlreadyReported.into())
    }
}

/// The loaded images of a revision that have another content now.
async fn replaced_images<'a>(client: &Client, revision: &'a Revision) -> BTreeSet<&'a str> {
    let mut replaced = BTreeSet::new();
    for image in revision.template.spec.iter().flat_map(|spec| pod::images(spec)) {
        // Most images are not loaded, and a role may hide those that are.
        let loaded = client
            .get(&loaded_key(&revision.metadata.namespace, image))
            .await
            .ok();
        let time = loaded.and_then(|loaded| {
            loaded
                .metadata()
                .annotations
                .get(REPLACED_AT)?
                .parse::<Time>()
                .ok()
        });
        if time > revision.metadata.creation_timestamp {
            replaced.insert(image);
        }
    }
    replaced
}

/// The revisions of an object that are kept, oldest first.
async fn revisions(client: &Client, owner: &Object) -> Result<Vec<Revision>, ApiError> {
    let (kind, pods) = if owner.kind() == Kind::Deployment {
        (Kind::ReplicaSet, Vec::new())
    } else {
        let pods = controlled_by(client, owner, Kind::Pod).await?;
        (Kind::ControllerRevision, pods)
    };
    let keepers = controlled_by(client, owner, kind).await?;
    let kept = keepers
        .iter()
        .filter_map(|object| Revision::kept_by(object, &pods));
    let mut revisions: Vec<Revision> = kept.collect();
    revisions.sort_by_key(|revision| revision.number);
    Ok(revisions)
}

fn find<'a>(key: &Key, revisions: &'a [Revision], wanted: i64) -> Result<&'a Revision> {
    if let Some(found) = revisions.iter().find(|revision| revision.number == wanted) {
        return Ok(found);
    }
    let name = reference(key.kind, &key.name);
    let known: Vec<String> = revisions
        .iter()
        .map(|revision| revision.number.to_string())
        .collect();
    if known.is_empty() {
        bail!("{name} has no revisions yet");
    }
    bail!("{name} has no revision {wanted}; it has {}", known.join(", "))
}

/// The newest revision with another template than the present one.
fn before<'a>(revisions: &'a [Revision], present: &Object) -> Option<&'a Revision> {
    let present = template(present)?;
    let mut newest_first = revisions.iter().rev();
    newest_first.find(|revision| !is_same(&revision.template, present))
}

fn template(object: &Object) -> Option<&PodTemplateSpec> {
    match object {
        Object::Deployment(deployment) => deployment::spec(deployment).template.as_ref(),
        Object::StatefulSet(set) => stateful_set::spec(set).template.as_ref(),
        Object::DaemonSet(set) => daemon_set::spec(set).template.as_ref(),
        _ => None,
    }
}

/// The patch that gives an object the template of a revision and, as kubectl does for Deployments alone, the annotations that it
/// had then. `None` if it has the template already.
fn going_back(present: &Object, wanted: &Revision) -> Result<Option<serde_json::Value>> {
    check_not_paused(present)?;
    if template(present).is_some_and(|present| is_same(present, &wanted.template)) {
        return Ok(None);
    }
    let mut changed = present.clone();
    if present.kind() == Kind::Deployment {
        let annotations = &mut changed.metadata_mut().annotations;
        annotations.retain(|name, _| !is_shared(name));
        let then = wanted.metadata.annotations.iter();
        let then = then.filter(|(name, _)| is_shared(name));
        annotations.extend(then.map(|(name, value)| (name.clone(), value.clone())));
    }
    let mut changed = changed.to_json();
    changed["spec"]["template"] = wanted.template.to_json();
    Ok(difference(&present.to_json(), &changed))
}

fn table(revisions: &[Revision], now: Time) -> Table {
    let mut table = Table::new(["Revision", "Age", "Pods", "Images", "Change cause"]);
    for revision in revisions {
        let spec = revision.template.spec.as_ref();
        let images: Vec<&str> = spec.map_or_else(Vec::new, |spec| {
            let containers = spec.containers.iter();
            containers.map(|container| container.image.as_str()).collect()
        });
        let created = revision.metadata.creation_timestamp;
        let age = created.map_or_else(String::new, |time| {
            age::short(now.millis_since(time).max(0) / 1_000)
        });
        let cause = revision.metadata.annotations.get(CHANGE_CAUSE_ANNOTATION);
        table.push(vec![
            revision.number.to_string(),
            age,
            revision.pods.to_string(),
            images.join(","),
            cause.cloned().unwrap_or_default(),
        ]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn template_with(image: &str, labels: &Value) -> Value {
        json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": image}]}})
    }

    fn revision(number: i64, image: &str) -> Revision {
        let annotations =
            json!({"deployment.kubernetes.io/revision": number.to_string(), CHANGE_CAUSE_ANNOTATION: image});
        let template = template_with(image, &json!({"app": "web", "pod-template-hash": "bcdfg"}));
        let set = json!({
            "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": format!("web-{number}"), "annotations": annotations},
            "spec": {"template": template}, "status": {"replicas": 3},
        });
        Revision::kept_by(&Object::from_json(set).unwrap().0, &[]).unwrap()
    }

    fn deployment(image: &str) -> Object {
        let annotations = json!({"deployment.kubernetes.io/revision": "2", CHANGE_CAUSE_ANNOTATION: image});
        let template = template_with(image, &json!({"app": "web"}));
        let value = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "annotations": annotations},
            "spec": {"template": template},
        });
        Object::from_json(value).unwrap().0
    }

    #[test]
    fn an_undo_takes_over_the_template_and_the_cause_of_the_revision_before() {
        let revisions = [revision(1, "web:1"), revision(2, "web:2")];
        let present = deployment("web:2");
        let earlier = before(&revisions, &present).unwrap();
        let patch = going_back(&present, earlier).unwrap().unwrap();
        let expected = json!({
            "metadata": {"annotations": {CHANGE_CAUSE_ANNOTATION: "web:1"}},
            "spec": {"template": {"spec": {"containers": [{"name": "main", "image": "web:1"}]}}},
        });
        assert_eq!(patch, expected);
        assert_eq!(going_back(&present, &revisions[1]).unwrap(), None);
        assert!(before(&revisions[1..], &present).is_none());
    }

    #[test]
    fn a_stateful_set_goes_back_to_a_controller_revision() {
        let object = |value: Value| Object::from_json(value).unwrap().0;
        let present = object(json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"},
            "spec": {"template": template_with("db:2", &json!({"app": "db"}))},
        }));
        let kept = object(json!({
            "apiVersion": "apps/v1", "kind": "ControllerRevision", "metadata": {"name": "db-x"}, "revision": 3,
            "data": {"spec": {"template": template_with("db:1", &json!({"app": "db"}))}},
        }));
        let pod = |revision: &str| {
            let labels = json!({REVISION_LABEL: revision});
            object(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "db-0", "labels": labels}}))
        };
        let earlier = Revision::kept_by(&kept, &[pod("db-x"), pod("db-y")]).unwrap();
        assert_eq!((earlier.number, earlier.pods), (3, 1));
        let containers = json!([{"name": "main", "image": "db:1"}]);
        let patch = going_back(&present, &earlier).unwrap();
        assert_eq!(
            patch,
            Some(json!({"spec": {"template": {"spec": {"containers": containers}}}}))
        );
    }

    #[test]
    fn revisions_in_a_table() {
        let key = Key::new(Kind::Deployment, "default", "web");
        let revisions = [revision(1, "web:1"), revision(4, "web:2")];
        let lines = table(&revisions, Time::from_seconds(0)).lines(true);
        assert_eq!(
            lines,
            [
                "REVISION   AGE   PODS   IMAGES   CHANGE CAUSE",
                "1                3      web:1    web:1",
                "4                3      web:2    web:2",
            ]
        );
        let missing = find(&key, &revisions, 2).unwrap_err().to_string();
        assert_eq!(missing, "deployment.apps/web has no revision 2; it has 1, 4");
        let labels = revisions[0]
            .template
            .metadata
            .as_ref()
            .map(|it| it.labels.clone());
        assert_eq!(labels, Some([("app".to_owned(), "web".to_owned())].into()));
    }
}
