//! ControllerRevisions: the templates that a StatefulSet or a DaemonSet has had. Each holds a patch of its owner that
//! brings the template back, which is all that `kubectl rollout undo` needs.

use bosun_proto::Resource;
use bosun_proto::apps_v1::ControllerRevision;
use bosun_proto::core_v1::PodTemplateSpec;
use bosun_proto::json::ReadJson;
use bosun_proto::meta_v1::OwnerReference;
use bosun_proto::scalars::{RawExtension, Time};
use serde_json::{Value, json};

use super::{Column, Rules, age, controller_of, or_none, workload};
use crate::field_error::FieldError;
use crate::validation::check::Check;

/// The label that says from which revision a pod is. Source: Kubernetes.
pub const REVISION_LABEL: &str = "controller-revision-hash";

impl Rules for ControllerRevision {
    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            if self.data.is_none() {
                check.required("data", "give the patch that brings this revision back");
            }
            check.not_negative("revision", self.revision);
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.unchanged("data", &old.data, &self.data, "create another ControllerRevision");
        })
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Controller"),
        Column::new("Revision"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let metadata = self.metadata();
        vec![
            or_none(&controller_of(metadata).map(reference).unwrap_or_default()),
            self.revision.to_string(),
            age::since(metadata.creation_timestamp, now),
        ]
    }
}

/// `statefulset.apps/web`.
fn reference(owner: &OwnerReference) -> String {
    let kind = owner.kind.to_lowercase();
    match owner.api_version.split_once('/') {
        Some((group, _)) => format!("{kind}.{group}/{}", owner.name),
        None => format!("{kind}/{}", owner.name),
    }
}

/// The data of a revision with this template. Source of the form: Kubernetes.
pub fn data(template: &PodTemplateSpec) -> RawExtension {
    let mut template = template.to_json();
    template["$patch"] = "replace".into();
    RawExtension {
        raw: json!({"spec": {"template": template}}).to_string().into(),
    }
}

/// The template of a revision; `None` when its data has another form.
pub fn template(revision: &ControllerRevision) -> Option<PodTemplateSpec> {
    let mut patch: Value = serde_json::from_slice(&revision.data.as_ref()?.raw).ok()?;
    let template = patch.pointer_mut("/spec/template")?.take();
    // It also has `$patch`, which is no field of a template.
    PodTemplateSpec::read(template, &mut Vec::new()).ok()
}

/// Whether a revision has this template, apart from defaults that one of them lacks. A later version of Bosun may know
/// more defaults. It must not take a stored template for a new one, because then it would replace all pods.
pub fn is_of(revision: &ControllerRevision, template: &PodTemplateSpec) -> bool {
    let of_revision = self::template(revision).map(with_defaults);
    of_revision.is_some_and(|of_revision| of_revision == with_defaults(template.clone()))
}

fn with_defaults(mut template: PodTemplateSpec) -> PodTemplateSpec {
    workload::fill_defaults(Some(&mut template));
    template
}

#[cfg(test)]
mod tests {
    use bosun_proto::apps_v1::StatefulSet;

    use super::*;
    use crate::kinds::fixtures::{NOW, check, check_rows, check_update, created, object};

    const GOOD: &str = "
apiVersion: apps/v1
kind: ControllerRevision
metadata:
  name: web-1
  namespace: default
  ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: web, uid: u, controller: true}]
data: {spec: {template: {$patch: replace}}}
revision: 3
";

    #[test]
    fn rules_and_row() {
        check(
            GOOD,
            "
            data = - => data: give the patch
            revision = -1 => revision: 0 or more
            data = [1] => fine
            ",
        );
        let stored = created(object(GOOD));
        check_update(
            &stored,
            "
            revision = 4 => fine
            data = {} => data: another ControllerRevision
            ",
        );
        check_rows(
            &stored,
            NOW,
            "
            nothing => statefulset.apps/web | 3 | 0s
            metadata.ownerReferences = - => <none> | 3 | 0s
            ",
        );
    }

    #[test]
    fn a_template_comes_back_from_its_revision() {
        let set = object(
            "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web, namespace: default}
spec: {template: {metadata: {labels: {app: web}}, spec: {containers: [{name: a, image: 'x:1'}]}}}
",
        );
        let set = StatefulSet::from_object(&set).expect("it is one");
        let bare = set.spec.as_ref().and_then(|spec| spec.template.clone()).unwrap();
        let revision = ControllerRevision {
            data: Some(data(&bare)),
            ..ControllerRevision::default()
        };
        assert_eq!(template(&revision), Some(bare.clone()));
        assert!(
            is_of(&revision, &with_defaults(bare.clone())),
            "defaults are no change"
        );
        let mut other = bare;
        other.spec.get_or_insert_default().host_pid = true;
        assert!(!is_of(&revision, &other));
    }
}
