//! The lines of scripts that change what is there, as a client's patch does.

use bosun_core::{admission, kinds};
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::OwnerReference;
use serde_json::{Value, json};

use super::super::fixture::Fixture;
use super::super::{manifests, select};

/// `job x suspend=true`: one field of the spec; the value is JSON, or text.
pub(super) fn set(fixture: &mut Fixture, kind: &str, name: &str, assignment: &str) -> Result<(), String> {
    let (field, value) = assignment
        .split_once('=')
        .ok_or("a change is written like suspend=true")?;
    let value: Value = serde_json::from_str(value).unwrap_or_else(|_| Value::String(value.to_owned()));
    let key = select::key(select::kind(kind)?, name);
    fixture.try_patch(&key, &json!({"spec": {field: value}}), admission::update)
}

/// `job x` or `2 of job x`, which are its oldest pods: a merge patch as YAML.
pub(super) fn patch(fixture: &mut Fixture, what: &[&str], yaml: &str) -> Result<(), String> {
    patch_by(fixture, what, yaml, admission::update)
}

/// The same by way of the status, which takes over labels and annotations as well.
pub(super) fn patch_status(fixture: &mut Fixture, what: &[&str], yaml: &str) -> Result<(), String> {
    patch_by(fixture, what, yaml, admission::update_status)
}

/// Evicts pods; tells the refusals, without the names of pods, which are random.
pub(super) fn evict(fixture: &mut Fixture, who: &[&str]) -> Result<Vec<String>, String> {
    let mut refusals = Vec::new();
    for pod in select::pods(fixture, who, |_| true)? {
        if let Err(refusal) = fixture.try_evict(&pod) {
            let status = refusal.to_status();
            let causes = status.details.unwrap_or_default().causes.into_iter();
            let causes: Vec<String> = causes.map(|cause| cause.message).collect();
            refusals.push(format!("{}: {}", status.reason, causes.join(", ")));
        }
    }
    Ok(refusals)
}

/// The same by way of the request that changes what holds a namespace.
pub(super) fn patch_finalizers(fixture: &mut Fixture, what: &[&str], yaml: &str) -> Result<(), String> {
    patch_by(fixture, what, yaml, |snapshot, object, now| {
        admission::finalize(snapshot, &object, now)
    })
}

/// Pods get one more owner, which in the foreground waits for them.
pub(super) fn own(fixture: &mut Fixture, pods: &[&str], kind: &str, name: &str) -> Result<(), String> {
    let key = select::key(select::kind(kind)?, name);
    let owner = fixture
        .snapshot()
        .get(&key)
        .cloned()
        .ok_or("there is no such owner")?;
    let reference = OwnerReference {
        controller: None,
        ..kinds::controller_reference(key.kind, owner.metadata())
    };
    for pod in select::pods(fixture, pods, |_| true)? {
        fixture.update::<Pod>(&pod, |pod| {
            pod.metadata_mut().owner_references.push(reference.clone());
        });
    }
    Ok(())
}

fn patch_by(
    fixture: &mut Fixture,
    what: &[&str],
    yaml: &str,
    admit: super::super::clients::Admit,
) -> Result<(), String> {
    let patch = manifests::values(yaml)?
        .pop()
        .ok_or("say in indented YAML what to change")?;
    let keys = match what {
        [kind, name] => vec![select::key(select::kind(kind)?, name)],
        pods => select::pods(fixture, pods, |_| true)?
            .iter()
            .map(|name| select::key(bosun_proto::Kind::Pod, name))
            .collect(),
    };
    keys.iter()
        .try_for_each(|key| fixture.try_patch(key, &patch, admit))
}
