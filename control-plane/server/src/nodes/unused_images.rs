//! Finds the workloads in a report whose pods name an image and run as host processes. Each workload gets one Event, because one for
//! each pod would slow short pods down.

use bosun_core::kinds::{self, node, pod};
use bosun_core::plan::Note;
use bosun_core::state::Snapshot;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::node::PodReport;
use bosun_proto::pod_runtime::{IMAGE_NOT_USED, from_image};
use bosun_proto::{Key, Kind, Object, Resource};

/// The distinct notes about the pods whose choice the agent reports for the first time.
pub(super) fn notes(snapshot: &Snapshot, node: &str, reports: &[PodReport]) -> Vec<Note> {
    let mut notes = Vec::new();
    let stored = snapshot.find::<Node>("", node);
    if stored.is_some_and(|stored| node::has_builtin_images(stored)) {
        for note in reports.iter().filter_map(|report| note(snapshot, node, report)) {
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
    }
    notes
}

fn note(snapshot: &Snapshot, node: &str, report: &PodReport) -> Option<Note> {
    let object = snapshot.get(&Key::new(Kind::Pod, &report.namespace, &report.name))?;
    let stored = Pod::from_object(object)?;
    let spec = pod::spec(stored);
    if stored.metadata().uid != report.uid || spec.node_name != node || from_image(stored).is_some() {
        return None;
    }
    let unused = pod::unused_image(spec, report.status.as_ref()?)?;
    let workload = workload_of(snapshot, object);
    Some(Note {
        about: workload.key(),
        uid: workload.metadata().uid.clone(),
        reason: IMAGE_NOT_USED.to_owned(),
        message: unused.message,
        warning: unused.is_warning,
        failed_pod: None,
    })
}

/// The object in which the user can change the pod's spec. It is always in the pod's namespace.
fn workload_of<'a>(snapshot: &'a Snapshot, pod: &'a Object) -> &'a Object {
    let namespace = &pod.metadata().namespace;
    let controller = |object: &Object| {
        let owner = snapshot.owner(namespace, kinds::controller_of(object.metadata())?)?;
        (owner.metadata().namespace == *namespace).then_some(owner)
    };
    // A Job may belong to a CronJob, and a ReplicaSet to a Deployment.
    controller(pod).map_or(pod, |owner| controller(owner).unwrap_or(owner))
}
