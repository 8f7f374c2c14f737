//! The priority of a pod: from the PriorityClass that it names, else from its spec, else from the class with
//! `globalDefault`.
//!
//! Decided once, when the pod is created. Later changes of the class do not affect it.

use bosun_proto::core_v1::{Namespace, PodSpec, ResourceQuota};
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::scheduling_v1::PriorityClass;
use bosun_proto::{Object, Resource};

use crate::kinds::namespace::PRIORITY_SCOPE_ANNOTATION;
use crate::kinds::priority_class::{self, NAMESPACES_ANNOTATION};
use crate::kinds::{resource_quota, template};
use crate::refusal::Refusal;
use crate::state::{Snapshot, Write};

/// Sets class, priority and preemption policy of a new pod.
///
/// # Errors
/// Why the pod cannot be created, for people: the class is missing, is not for this namespace, or contradicts the pod.
pub fn resolve(snapshot: &Snapshot, namespace: &str, spec: &mut PodSpec) -> Result<(), String> {
    let class = match spec.priority_class_name.as_str() {
        "" if spec.priority.is_some() => {
            // The pod has the value of the default class for other namespaces, so it may not preempt if that class may not.
            let is_never = |class: &&PriorityClass| class.preemption_policy.as_deref() == Some("Never");
            if let Some(class) = default_class(snapshot).filter(is_never)
                && is_scoped_to_namespaces(snapshot)
            {
                agree(
                    "preemptionPolicy",
                    &mut spec.preemption_policy,
                    class.preemption_policy.clone(),
                    class,
                )?;
            }
            None
        }
        "" => default_class(snapshot).cloned(),
        name => Some(class_of_name(snapshot, name)?),
    };
    let Some(class) = class else { return Ok(()) };
    if !may_use(snapshot, namespace, &class) {
        return Err(not_for(namespace, &class));
    }
    spec.priority_class_name.clone_from(&class.metadata().name);
    agree("priority", &mut spec.priority, Some(class.value), &class)?;
    agree(
        "preemptionPolicy",
        &mut spec.preemption_policy,
        class.preemption_policy.clone(),
        &class,
    )
}

/// The warning about a pod template with a class of other namespaces. A missing class may follow in the same file.
pub(super) fn warning(snapshot: &Snapshot, object: &Object) -> Option<String> {
    let namespace = &object.metadata().namespace;
    let class =
        snapshot.find::<PriorityClass>("", &template(object)?.spec.as_deref()?.priority_class_name)?;
    (!may_use(snapshot, namespace, class))
        .then(|| format!("its pods will be refused: {}", not_for(namespace, class)))
}

fn not_for(namespace: &str, class: &PriorityClass) -> String {
    let by_quota = if priority_class::is_built_in(&class.metadata().name) {
        ", or give the namespace a ResourceQuota whose scopeSelector names the class"
    } else {
        ""
    };
    format!(
        "PriorityClass \"{}\" is not for namespace \"{namespace}\": name another class, or have an administrator add the \
         namespace to the class's annotation {NAMESPACES_ANNOTATION}{by_quota}",
        class.metadata().name
    )
}

/// The class of pods that set neither a class nor a priority.
pub(crate) fn default_class(snapshot: &Snapshot) -> Option<&PriorityClass> {
    let defaults = snapshot
        .all::<PriorityClass>(None)
        .filter(|class| class.global_default);
    defaults.min_by_key(|class| class.value).map(AsRef::as_ref)
}

/// Whether a priority without a class counts only within its namespace.
pub fn is_scoped_to_namespaces(snapshot: &Snapshot) -> bool {
    let settings = snapshot.find::<Namespace>("", SETTINGS_NAMESPACE);
    let scope = settings.and_then(|settings| settings.metadata().annotations.get(PRIORITY_SCOPE_ANNOTATION));
    scope.is_some_and(|scope| scope == "namespace")
}

/// The priority that a pod without a class has against other namespaces: that of a pod that sets none. `None` if its own
/// `spec.priority` counts there too.
pub fn without_class(snapshot: &Snapshot) -> Option<i32> {
    is_scoped_to_namespaces(snapshot).then(|| default_class(snapshot).map_or(0, |class| class.value))
}

fn may_use(snapshot: &Snapshot, namespace: &str, class: &PriorityClass) -> bool {
    let is_built_in = priority_class::is_built_in(&class.metadata().name);
    let has_quota = || {
        snapshot
            .all::<ResourceQuota>(Some(namespace))
            .flat_map(|quota| resource_quota::granted_classes(resource_quota::spec(quota)))
            .any(|name| *name == class.metadata().name)
    };
    if is_built_in && (namespace == SETTINGS_NAMESPACE || has_quota()) {
        return true;
    }
    match priority_class::namespaces(class) {
        Some(mut listed) => listed.any(|name| name == "*" || name == namespace),
        // Every cluster has the built-in classes, so any team could preempt all others with them.
        None => !is_built_in || !is_scoped_to_namespaces(snapshot),
    }
}

fn class_of_name(snapshot: &Snapshot, name: &str) -> Result<PriorityClass, String> {
    let stored = snapshot.find::<PriorityClass>("", name);
    stored
        .map(|class| class.as_ref().clone())
        .or_else(|| priority_class::built_in().find(|class| class.metadata().name == name))
        .ok_or_else(|| format!("there is no PriorityClass \"{name}\": create it, or name another one"))
}

/// A value in the pod must be equal to that of its class; mostly the pod has none.
fn agree<T: PartialEq + std::fmt::Display>(
    field: &str,
    own: &mut Option<T>,
    of_class: Option<T>,
    class: &PriorityClass,
) -> Result<(), String> {
    if let (Some(own), Some(of_class)) = (&own, &of_class)
        && own != of_class
    {
        let name = &class.metadata().name;
        return Err(format!(
            "spec.{field} is {own}, but PriorityClass \"{name}\" says {of_class}: leave spec.{field} out"
        ));
    }
    *own = of_class;
    Ok(())
}

/// Only one class may have `globalDefault`.
pub(super) fn check_default(snapshot: &Snapshot, object: &Object) -> Result<(), Refusal> {
    let Some(class) = PriorityClass::from_object(object).filter(|class| class.global_default) else {
        return Ok(());
    };
    let other = snapshot
        .all::<PriorityClass>(None)
        .find(|other| other.global_default && other.metadata().name != class.metadata().name);
    let Some(other) = other else { return Ok(()) };
    let name = &other.metadata().name;
    let message = format!("\"{name}\" is the globalDefault already: take that from it first");
    Err(Refusal::Forbidden(object.key(), message))
}

/// The writes that create the missing built-in classes. [`crate::stamp::Stamp`] has to complete them.
pub fn bootstrap(snapshot: &Snapshot) -> Vec<Write> {
    let missing = priority_class::built_in().filter(|class| snapshot.get(&class.key()).is_none());
    missing.map(|class| Write::Create(class.into())).collect()
}
