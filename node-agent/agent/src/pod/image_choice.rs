//! Decides whether a pod runs from its images or as host processes, on a node without an engine. The rule is that of
//! [`bosun_proto::pod_runtime`]; this module adds what only the node knows. The result is a condition of the pod.
//!
//! A pod that has got its images never becomes a host process. A host process can get its images until a container starts.

use bosun_host::WallTime;
use bosun_proto::core_v1::{PodCondition, PodStatus};
use bosun_proto::pod_runtime::{FROM_IMAGE, ImageNeed, NEEDS_ISOLATION, NodeRuntime, condition, from_image};
use bosun_runtime::{ContainerId, Ended};

use super::lifecycle::{Advance, Note, Step};
use super::programs::needed_programs;
use super::starting::refused;
use super::{Cause, ContainerRecord, ContainerState, NodeFacts, PodRecord, image_name};

/// What to do about a host process that has an image and fails.
const ADVICE: &str = "the pod ran as a host process, without its image; if it needs the image, use --runtime builtin, or set \
                      runtimeClassName: bosun-image";
/// The same on a node with the process runtime, which has no class for images.
const PROCESS_ADVICE: &str =
    "the pod ran as a host process, without its image; if it needs the image, use --runtime builtin";
/// Why a node with the process runtime does not start a pod.
const NO_IMAGES: &str = "the pod may only run from its image, and this node has --runtime process; delete the pod, or start the \
                         agent with --runtime mixed";

/// How far this agent is with the decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImageChoice {
    /// Nothing is decided.
    Open,
    /// The agent looks for the pod's programs on the node.
    Searching,
    /// The node lacks the program of the container with this index, so its image is pulled once. The pod counts as one with
    /// images meanwhile, but that is not reported.
    Trying(usize),
    /// The pod's condition has the result. Without one, the pod's containers are host processes.
    Made,
}

/// Whether the server that has sent a pod says that its namespace has a Pod Security level.
pub(super) fn needs_isolation(sent: &PodStatus) -> bool {
    sent.conditions
        .iter()
        .any(|condition| condition.r#type == NEEDS_ISOLATION)
}

impl PodRecord {
    /// Decides as far as that needs no search. Called before each advance. `has_run_image` is true if an agent has started a
    /// container of the pod from an image.
    pub fn choose_image(&mut self, node: &NodeFacts, has_run_image: bool, now: WallTime) {
        let (runtime, need, before) = (node.runtime(), self.image_need(), from_image(&self.pod));
        let searches_again = self.image_choice == ImageChoice::Searching && before == Some(false);
        if runtime == NodeRuntime::Engine || self.may_fall_back() || searches_again {
            return;
        }
        let is_made = self.image_choice == ImageChoice::Made;
        // A user may have written the status, and a power failure can lose the mark of an image. So ended runs that this agent
        // has only heard of do not prove that the pod is a host process.
        let is_on_host =
            self.containers.iter().any(ContainerRecord::is_alive) || (is_made && self.has_begun());
        let chosen = if has_run_image || before == Some(true) {
            Some(true)
        } else if is_on_host
            || (before == Some(false) && !need.forbids_host() && (is_made || self.has_begun()))
        {
            Some(false)
        } else {
            need.gets_image(runtime)
        };
        let Some(has_image) = chosen else {
            if is_made {
                // A container has got an image in its spec.
                self.image_choice = ImageChoice::Open;
            }
            return;
        };
        self.image_choice = ImageChoice::Made;
        let had_choice = has_image || (runtime != NodeRuntime::Process && self.names_image());
        if chosen != before && had_choice {
            self.record_choice(Reason::of(need, runtime, has_image), String::new(), now);
        }
    }

    /// Handles the result of a search: the container whose program the node lacks, if there is one.
    pub fn programs_searched(&mut self, lacking: Option<&ContainerId>, now: WallTime) {
        if self.image_choice != ImageChoice::Searching {
            return;
        }
        let Some(index) = lacking.and_then(|id| self.current(id)) else {
            self.image_choice = ImageChoice::Made;
            return self.record_choice(Reason::HostCommand, String::new(), now);
        };
        self.image_choice = ImageChoice::Trying(index);
        self.record_choice(Reason::CommandNotOnNode, String::new(), now);
        if let Some(Err(problem)) = self
            .spec_of(&self.containers[index])
            .map(|spec| image_name::check(&spec.image))
        {
            self.fall_back(index, &format!("image: {problem}"), now);
        }
    }

    /// Whether the pod becomes a host process if the current pull fails.
    pub(super) fn may_fall_back(&self) -> bool {
        matches!(self.image_choice, ImageChoice::Trying(_)) && !self.needs_isolation
    }

    /// Makes the pod a host process, because the image of this container cannot be had. The program may yet be installed.
    pub(super) fn fall_back(&mut self, index: usize, problem: &str, now: WallTime) {
        self.image_choice = ImageChoice::Made;
        self.containers[index].state = ContainerState::Waiting;
        self.record_choice(
            Reason::ImageUnavailable,
            format!("the pod is a host process, because {problem}"),
            now,
        );
    }

    /// Once a host process that has an image has failed, says in the condition how it gets the image. Returns an Event about it.
    pub fn advise_image(&mut self, node: &NodeFacts, now: WallTime) -> Option<Note> {
        let was_stopped = self
            .ending
            .is_some_and(|ending| !matches!(ending.cause, Cause::Completed | Cause::InitFailed));
        if was_stopped || node.runs_image(&self.pod) || !self.regular_containers().any(has_failed) {
            return None;
        }
        let could_have_image = matches!(self.image_need(), ImageNeed::Entrypoint | ImageNeed::Optional);
        if self.why_on_host().is_some() || !could_have_image || self.image_choice != ImageChoice::Made {
            return None;
        }
        let advice = if node.runtime() == NodeRuntime::Process {
            PROCESS_ADVICE
        } else {
            ADVICE
        };
        self.record_choice(Reason::HostCommand, advice.to_owned(), now);
        Some(Note {
            warning: true,
            reason: "ImageNotUsed",
            message: advice.to_owned(),
        })
    }

    /// What users should know about a host process that has failed.
    pub(super) fn why_on_host(&self) -> Option<&str> {
        Some(condition(&self.pod)?.message.as_str()).filter(|message| !message.is_empty())
    }

    /// Whether the pod may yet run either way.
    pub(crate) fn is_undecided(&self, node: &NodeFacts) -> bool {
        node.builtin_images.is_some() && self.image_choice != ImageChoice::Made
    }

    fn image_need(&self) -> ImageNeed {
        let spec = self.pod.spec.as_deref();
        spec.map_or(ImageNeed::NoImage, |spec| {
            ImageNeed::of(spec, self.needs_isolation)
        })
    }

    fn names_image(&self) -> bool {
        self.regular_containers()
            .filter_map(|container| self.spec_of(container))
            .any(|spec| !spec.image.is_empty())
    }

    fn record_choice(&mut self, reason: Reason, message: String, now: WallTime) {
        let (has_image, reason) = reason.in_status();
        let status = self.pod.status.get_or_insert_default();
        if has_image {
            // This is the address that the pod would have had as a host process.
            status.host_ip.clear();
        }
        status
            .conditions
            .retain(|condition| condition.r#type != FROM_IMAGE);
        status.conditions.push(PodCondition {
            r#type: FROM_IMAGE.to_owned(),
            status: if has_image { "True" } else { "False" }.to_owned(),
            reason: reason.to_owned(),
            message,
            last_transition_time: Some(now.into()),
            ..PodCondition::default()
        });
        // The owners of files depend on it.
        self.files_due = true;
    }
}

/// Whether a container that is due may go on to its start. Begins the search if the decision needs one.
pub(super) fn may_start(
    record: &mut PodRecord,
    index: usize,
    node: &NodeFacts,
    advance: &mut Advance,
) -> bool {
    if node.builtin_images.is_some() && tries_image_again(record, index) {
        record.containers[index].progress.has_searched = true;
        record.image_choice = ImageChoice::Open;
    }
    match (node.runtime(), &record.image_choice) {
        (NodeRuntime::Process, _)
            if from_image(&record.pod) == Some(true)
                || (record.image_need().forbids_host() && !record.has_begun()) =>
        {
            let container = &mut record.containers[index];
            advance.notes.extend(refused(container, NO_IMAGES));
            container.state = ContainerState::Blocked {
                reason: "NoImageRuntime",
                message: NO_IMAGES.to_owned(),
                retry_at: None,
            };
            false
        }
        (NodeRuntime::Process | NodeRuntime::Engine, _) | (_, ImageChoice::Made) => true,
        (_, ImageChoice::Trying(tried)) => *tried == index,
        (_, ImageChoice::Searching) => false,
        (_, ImageChoice::Open) => {
            record.image_choice = ImageChoice::Searching;
            let id = record.container_id(&record.containers[index]);
            advance
                .steps
                .push(Step::SearchPrograms(id, needed_programs(record, node)));
            false
        }
    }
}

/// A pod that has neither its image nor its program tries both before each restart, as long as none of its containers runs.
fn tries_image_again(record: &PodRecord, index: usize) -> bool {
    let has_run = |container: &ContainerRecord| {
        container.is_alive()
            || matches!(container.state, ContainerState::Starting)
            || matches!(&container.state, ContainerState::Ended(ended) if ended.started_at.is_some())
            || container
                .last
                .as_ref()
                .is_some_and(|last| last.started_at.is_some())
    };
    let container = &record.containers[index];
    record.image_choice == ImageChoice::Made
        && container.last.is_some()
        && !container.progress.has_searched
        && condition(&record.pod).is_some_and(|found| found.reason == Reason::ImageUnavailable.in_status().1)
        && !record.containers.iter().any(has_run)
}

/// Whether the current run or the one before could not start, or has exited with an error by itself.
fn has_failed(container: &ContainerRecord) -> bool {
    let is_failure = |ended: &Ended| {
        ended.signal == 0 && ["Error", "ContainerCannotRun", "StartError"].contains(&ended.reason.as_str())
    };
    matches!(&container.state, ContainerState::Ended(ended) if is_failure(ended))
        || container.last.as_ref().is_some_and(is_failure)
}

/// Why a pod has got its images, or has not.
#[derive(Clone, Copy)]
enum Reason {
    PodSecurity,
    ImageClass,
    NoCommand,
    BuiltinRuntime,
    CommandNotOnNode,
    HostClass,
    NoImage,
    HostCommand,
    ImageUnavailable,
}

impl Reason {
    fn of(need: ImageNeed, runtime: NodeRuntime, has_image: bool) -> Self {
        match (has_image, need) {
            (true, ImageNeed::Isolation | ImageNeed::HostClass | ImageNeed::NoImage) => Self::PodSecurity,
            (true, ImageNeed::ImageClass) => Self::ImageClass,
            (true, ImageNeed::Entrypoint) => Self::NoCommand,
            (true, ImageNeed::Optional) if runtime == NodeRuntime::Builtin => Self::BuiltinRuntime,
            (true, ImageNeed::Optional) => Self::CommandNotOnNode,
            (false, ImageNeed::HostClass) => Self::HostClass,
            (false, ImageNeed::NoImage) => Self::NoImage,
            (false, _) => Self::HostCommand,
        }
    }

    /// Whether the condition holds, and its reason.
    fn in_status(self) -> (bool, &'static str) {
        match self {
            Self::PodSecurity => (true, "PodSecurity"),
            Self::ImageClass => (true, "RuntimeClass"),
            Self::NoCommand => (true, "NoCommand"),
            Self::BuiltinRuntime => (true, "BuiltinRuntime"),
            Self::CommandNotOnNode => (true, "CommandNotOnNode"),
            Self::HostClass => (false, "RuntimeClass"),
            Self::NoImage => (false, "NoImage"),
            Self::HostCommand => (false, "HostCommand"),
            Self::ImageUnavailable => (false, "ImageUnavailable"),
        }
    }
}

#[cfg(test)]
#[path = "image_choice_tests.rs"]
mod tests;
