//! What happens to the requests of a caller without full control: their writes are marked, and they reach no privileged workload.

use bosun_proto::{Key, Kind, Object};

use super::{CONFINED, applies, has_same_pods, is_confined, is_marked, privilege, way_out};
use crate::access::rbac::{Subject, holds_everything, limited_writer};
use crate::kinds::pod_security::ENFORCE_LABEL;
use crate::kinds::{self, secret};
use crate::refusal::Refusal;
use crate::state::{Snapshot, Write};

/// The kinds without pods whose content a pod may run.
const INPUTS: [Kind; 3] = [Kind::ConfigMap, Kind::Secret, Kind::LoadedImage];

/// A person or program without full control.
#[derive(Clone, Debug)]
pub struct LimitedCaller {
    /// The pod whose token the caller uses.
    pod: Option<Key>,
}

impl LimitedCaller {
    /// `None` if the subject has full control.
    pub fn of(snapshot: &Snapshot, subject: &Subject, pod: Option<Key>) -> Option<Self> {
        (!holds_everything(snapshot, subject) && !snapshot.awaits_migration()).then_some(Self { pod })
    }

    /// Marks an object that the caller wants to store at this key, unless its content stays as an administrator has written it.
    pub fn mark(&self, snapshot: &Snapshot, key: &Key, object: &mut Object) {
        let is_input = INPUTS.contains(&key.kind);
        if !is_input && kinds::pod_spec_and_path(object).is_none() {
            return;
        }
        let stored = snapshot.get(key);
        let keeps_content = stored.is_some_and(|stored| has_same_content(stored, object))
            || (is_input && self.acts_for_administrator(snapshot, &key.namespace));
        if keeps_content && !stored.is_some_and(is_confined) {
            return;
        }
        let metadata = match kinds::template_mut(object) {
            Some(template) => template.metadata.get_or_insert_default(),
            None => object.metadata_mut(),
        };
        metadata.annotations.insert(CONFINED.into(), "true".into());
    }

    /// Refuses writes that change a privileged workload, or something that it runs.
    ///
    /// # Errors
    /// `Forbidden` names the workload, and the label that allows the write.
    pub fn check_writes(&self, snapshot: &Snapshot, writes: &[Write]) -> Result<(), Refusal> {
        for write in writes {
            let (Write::Create(new) | Write::Replace { object: new, .. }) = write else {
                continue;
            };
            let key = new.key();
            let old = snapshot.get(&key);
            check_bypass(snapshot, old, new)?;
            if !INPUTS.contains(&key.kind)
                && !matches!(key.kind, Kind::PersistentVolumeClaim | Kind::Notification)
                && kinds::pod_spec_and_path(new).is_none()
            {
                continue;
            }
            let keeps_pods = old.map_or(kinds::pod_spec_and_path(new).is_none(), |old| {
                has_same_pods(old, new)
            });
            // A running pod stays where it is, whatever its new mark says.
            let running = old.filter(|_| key.kind == Kind::Pod);
            let reached = running
                .into_iter()
                .chain([new])
                .try_for_each(|object| check_reach(snapshot, object));
            if reached.is_err() && !(keeps_pods && self.acts_for_administrator(snapshot, &key.namespace)) {
                return reached;
            }
        }
        Ok(())
    }

    /// Refuses `exec`, `attach` and connections to the ports of a pod that is privileged, or that can influence one.
    ///
    /// # Errors
    /// `Forbidden` names the workload, and the label that allows the connection.
    pub fn check_connection(&self, snapshot: &Snapshot, pod: &Key) -> Result<(), Refusal> {
        match snapshot.get(pod).map(|found| check_reach(snapshot, found)) {
            Some(Err(refusal)) if !self.acts_for_administrator(snapshot, &pod.namespace) => Err(refusal),
            Some(_) | None => Ok(()),
        }
    }

    /// Whether the caller is a program in an administrator's pod, and nobody else could have made it send the request. Charts let such
    /// programs write the certificates of their privileged pods.
    fn acts_for_administrator(&self, snapshot: &Snapshot, namespace: &str) -> bool {
        let pod = self.pod.as_ref().and_then(|key| snapshot.get(key));
        pod.is_some_and(|pod| {
            let namespaces = [namespace, pod.metadata().namespace.as_str()];
            !is_confined(pod)
                && namespaces
                    .into_iter()
                    .all(|name| limited_writer(snapshot, name).is_none())
        })
    }
}

/// Refuses to give a caller without full control the identity of a ServiceAccount that has it.
///
/// # Errors
/// `Forbidden` names the label that allows it.
pub fn check_account(snapshot: &Snapshot, namespace: &str, name: &str) -> Result<(), Refusal> {
    if !applies(snapshot, namespace)
        || !holds_everything(snapshot, &Subject::of_service_account(namespace, name))
    {
        return Ok(());
    }
    let message = format!(
        "it has full control, so only a caller with full control may act as it; {}",
        way_out(namespace)
    );
    Err(Refusal::Forbidden(
        Key::new(Kind::ServiceAccount, namespace, name),
        message,
    ))
}

/// Refuses the writes by which a caller would get around the rules, although they are no pods.
fn check_bypass(snapshot: &Snapshot, old: Option<&Object>, new: &Object) -> Result<(), Refusal> {
    let metadata = new.metadata();
    let is_open = |namespace: &Object| {
        namespace
            .metadata()
            .labels
            .get(ENFORCE_LABEL)
            .is_some_and(|level| level == "privileged")
    };
    let problem = match new {
        Object::Secret(found) if found.r#type == secret::ACCOUNT_TOKEN => {
            let account = metadata.annotations.get(secret::ACCOUNT_ANNOTATION);
            return account.map_or(Ok(()), |account| {
                check_account(snapshot, &metadata.namespace, account)
            });
        }
        Object::Namespace(_) if is_open(new) && !old.is_some_and(is_open) => {
            "the level privileged needs full control"
        }
        // StatefulSets create pods from their revisions, and adopt revisions without an owner.
        Object::ControllerRevision(found)
            if applies(snapshot, &metadata.namespace)
                && kinds::controller_of(metadata).is_none_or(|owner| owner.api_version == "apps/v1")
                && kinds::controller_revision::template(found)
                    .is_some_and(|template| !template.metadata.as_ref().is_some_and(is_marked)) =>
        {
            "its pods would not be confined, so this needs full control"
        }
        _ => return Ok(()),
    };
    Err(Refusal::Forbidden(
        new.key(),
        format!(
            "{problem}; {}",
            way_out(if metadata.namespace.is_empty() {
                &metadata.name
            } else {
                &metadata.namespace
            })
        ),
    ))
}

fn check_reach(snapshot: &Snapshot, object: &Object) -> Result<(), Refusal> {
    let key = object.key();
    let reached = applies(snapshot, &key.namespace).then(|| privilege::reached_by(snapshot, object));
    let Some((workload, why)) = reached.flatten() else {
        return Ok(());
    };
    let subject = if workload == key {
        "it".to_owned()
    } else {
        format!("it can influence {workload}, which")
    };
    let message = format!(
        "{subject} {why}, so this needs full control; {}",
        way_out(&key.namespace)
    );
    Err(Refusal::Forbidden(key, message))
}

/// Whether an update leaves the data or the pods of an object as they are. The client's object has no defaults yet.
fn has_same_content(stored: &Object, asked: &Object) -> bool {
    let mut old = stored.clone();
    let mut new = asked.clone();
    kinds::keep_omitted(stored, &mut new);
    kinds::fill_defaults(&mut old);
    kinds::fill_defaults(&mut new);
    match kinds::template(&old) {
        Some(template) => kinds::template(&new) == Some(template),
        None => old.spec_equal(&new),
    }
}
