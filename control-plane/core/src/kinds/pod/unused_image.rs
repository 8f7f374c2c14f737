//! What users are told about a pod that names an image and runs as host processes. An Event and `bosun run` use the same words.

use bosun_proto::core_v1::{PodSpec, PodStatus};
use bosun_proto::pod_runtime::{
    FROM_IMAGE, HOST_CLASS, HOST_COMMAND, IMAGE_CLASS, IMAGE_UNAVAILABLE, NO_IMAGE,
};

/// Why a pod runs without its image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusedImage {
    /// The node could not get the image, so the wrong program may run.
    pub is_warning: bool,
    /// One line with the cure. It names no pod and quotes no error, so the pods of a workload have equal messages.
    pub message: String,
}

/// `None` until the agent has decided, and for a pod that has got its images or has asked for the host.
pub fn unused_image(spec: &PodSpec, status: &PodStatus) -> Option<UnusedImage> {
    let choice = status
        .conditions
        .iter()
        .find(|condition| condition.r#type == FROM_IMAGE)?;
    let mut containers = spec.containers.iter().chain(&spec.init_containers);
    let image = &containers.find(|container| !container.image.is_empty())?.image;
    let message = match choice.reason.as_str() {
        HOST_COMMAND => format!(
            "the command runs on the host, without image {image:?}; --runtime builtin or runtimeClassName: {IMAGE_CLASS} uses the \
             image, and {HOST_CLASS} hides this note"
        ),
        NO_IMAGE => format!(
            "the pod runs on the host, without image {image:?}, because one container has no image; give each container an \
             image, or hide this note with runtimeClassName: {HOST_CLASS}"
        ),
        IMAGE_UNAVAILABLE => format!(
            "the pod runs on the host, without image {image:?}, because the node cannot get one of its images (`bosun describe \
             pod` says why); runtimeClassName: {IMAGE_CLASS} waits for the image, and {HOST_CLASS} hides this warning"
        ),
        _ => return None,
    };
    Some(UnusedImage {
        is_warning: choice.reason == IMAGE_UNAVAILABLE,
        message,
    })
}
