//! Decides whether a pod runs from its images or as host processes, on a node without an engine. The rule is that of
//! [`bosun_proto::pod_runtime`]; this module adds what only the node knows. The result is a condition of the pod.
//!
//! Where the rule leaves the choice to the node, the pod gets its images if one of them was loaded for its namespace, if the node lacks
//! one of its programs, or if a container without `command` has an image with an entrypoint. The agent checks in this order.
//!
//! A pod that has got its images never becomes a host process. A host process can get its images until a container starts.

use bosun_host::WallTime;
use bosun_proto::Resource as _;
use bosun_proto::core_v1::{PodCondition, PodStatus};
use bosun_proto::images::loaded_key;
use bosun_proto::pod_runtime::{
    FROM_IMAGE, HOST_COMMAND, IMAGE_NOT_USED, IMAGE_UNAVAILABLE, ImageNeed, NEEDS_ISOLATION, NO_IMAGE,
    NodeRuntime, condition, from_image,
};
use bosun_runtime::{ContainerId, Ended, Prepared};

use super::lifecycle::{Advance, Note, Step, restart};
use super::programs::needed_programs;
use super::restart::Restart;
use super::starting::refused;
use super::{Cause, ContainerRecord, ContainerState, NodeFacts, PodRecord, image_name, images};

/// What to do about a host process that has an image and fails.
const ADVICE: &str = "the pod ran as a host process, without its image; if it needs the image, use --runtime builtin, or set \
                      runtimeClassName: bosun-image";
/// The same on a node with the process runtime, which has no class for images.
const PROCESS_ADVICE: &str =
    "the pod ran as a host process, without its image; if it needs the image, use --runtime builtin";
/// Why a node with the process runtime does not start a pod.
const NO_IMAGES: &str = "the pod may only run from its image, and this node has --runtime process; delete the pod, or start the \
                         agent with --runtime builtin";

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
    /// The container with this index has no `command`, so its image is pulled to look for an entrypoint. The pod counts as a host
    /// process meanwhile, but that is not reported.
    Inspecting(usize),
    /// The pod's condition has the result. Without one, the pod's containers are host processes.
    Made,
}

/// Whether the server that has sent a pod says that it must not be a host process.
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
        let is_alive = self.containers.iter().any(ContainerRecord::is_alive);
        let awaits_pull = match self.inspected_container() {
            // A start that the previous agent has requested can arrive late.
            Some(_) => !is_alive,
            None => self.may_fall_back(),
        };
        if runtime == NodeRuntime::Engine || awaits_pull || searches_again {
            return;
        }
        let is_made = self.image_choice == ImageChoice::Made;
        // A user may have written the status, and a power failure can lose the mark of an image. So ended runs that this agent
        // has only heard of do not prove that the pod is a host process.
        let is_on_host = is_alive || (is_made && self.has_begun());
        let is_loaded =
            need == ImageNeed::Optional && runtime == NodeRuntime::Mixed && self.names_loaded_image(node);
        let is_final = self.has_begun() || (is_made && !is_loaded);
        let chosen = if has_run_image || before == Some(true) {
            Some(true)
        } else if is_on_host || (before == Some(false) && !need.forbids_host() && is_final) {
            Some(false)
        } else {
            need.gets_image(runtime).or(is_loaded.then_some(true))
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
            let reason = if has_image && is_loaded {
                Reason::LoadedImage
            } else {
                Reason::of(need, runtime, has_image)
            };
            self.record_choice(reason, String::new(), now);
        }
    }

    /// Handles the result of a search: the container whose program the node lacks, if there is one.
    pub fn programs_searched(&mut self, lacking: Option<&ContainerId>, now: WallTime) {
        if self.image_choice != ImageChoice::Searching {
            return;
        }
        let Some(index) = lacking.and_then(|id| self.current(id)) else {
            self.record_choice(Reason::HostCommand, String::new(), now);
            return self.inspect_next(now);
        };
        self.image_choice = ImageChoice::Trying(index);
        self.record_choice(Reason::CommandNotOnNode, String::new(), now);
        self.check_image_name(index, now);
    }

    /// The container whose image has to be inspected before any container starts.
    pub(super) fn inspected_container(&self) -> Option<usize> {
        match self.image_choice {
            ImageChoice::Inspecting(index) => Some(index),
            ImageChoice::Open | ImageChoice::Searching | ImageChoice::Trying(_) | ImageChoice::Made => None,
        }
    }

    /// Handles the image of the inspected container.
    pub(super) fn image_inspected(&mut self, index: usize, image: &Prepared, now: WallTime) {
        self.containers[index].state = ContainerState::Waiting;
        self.containers[index].failed_pulls = 0;
        if self.has_other_image(&self.containers[index]) {
            // The spec has changed during the pull, so the new image is inspected next.
            return;
        }
        if image.has_entrypoint {
            self.image_choice = ImageChoice::Made;
            self.record_choice(Reason::NoCommand, String::new(), now);
        } else {
            self.inspect_next(now);
        }
    }

    /// Goes on to the next container without `command`. After the last one, the pod is a host process.
    fn inspect_next(&mut self, now: WallTime) {
        let first = self.inspected_container().map_or(0, |index| index + 1);
        let next = self.containers_without_command().find(|index| *index >= first);
        self.image_choice = next.map_or(ImageChoice::Made, ImageChoice::Inspecting);
        if let Some(index) = next {
            self.check_image_name(index, now);
        }
    }

    /// Whether the `args` of a container could be meant for the entrypoint of its image.
    pub(super) fn may_need_entrypoint(&self) -> bool {
        self.containers_without_command().next().is_some()
    }

    /// The indexes of the containers that have no `command` and are still to run.
    fn containers_without_command(&self) -> impl Iterator<Item = usize> {
        self.regular_containers().enumerate().filter_map(|(index, container)| {
            let is_over = matches!(&container.state, ContainerState::Ended(ended) if restart(self, container, ended) == Restart::No);
            (self.spec_of(container)?.command.is_empty() && !is_over).then_some(index)
        })
    }

    /// No registry has an image with an invalid name.
    fn check_image_name(&mut self, index: usize, now: WallTime) {
        let spec = self.spec_of(&self.containers[index]);
        if let Some(Err(problem)) = spec.map(|spec| image_name::check(&spec.image)) {
            self.record_unavailable(&format!("image: {problem}"), now);
        }
    }

    /// Whether the pod can become a host process if the current pull fails.
    pub(super) fn may_fall_back(&self) -> bool {
        matches!(
            self.image_choice,
            ImageChoice::Trying(_) | ImageChoice::Inspecting(_)
        ) && !self.needs_isolation
    }

    /// Gives up the pull for this container. A missing program may yet be installed.
    pub(super) fn fall_back(&mut self, index: usize, problem: &str, now: WallTime) {
        self.containers[index].state = ContainerState::Waiting;
        self.record_unavailable(problem, now);
    }

    /// Makes the pod a host process, unless the image of another container has an entrypoint.
    fn record_unavailable(&mut self, problem: &str, now: WallTime) {
        self.record_choice(
            Reason::ImageUnavailable,
            format!("the pod is a host process, because {problem}"),
            now,
        );
        self.inspect_next(now);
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
            reason: IMAGE_NOT_USED,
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

    fn names_loaded_image(&self, node: &NodeFacts) -> bool {
        let namespace = &self.pod.metadata().namespace;
        let mut specs = self
            .regular_containers()
            .filter_map(|container| self.spec_of(container));
        !node.loaded_images.is_empty()
            && specs.any(|spec| node.loaded_images.contains(&loaded_key(namespace, &spec.image)))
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

/// Whether a container that is due may go on to its start. Begins the search or the pull that the decision needs.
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
        (_, ImageChoice::Inspecting(_)) => {
            images::prepare(record, index, node, advance);
            false
        }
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
        && condition(&record.pod).is_some_and(|found| found.reason == IMAGE_UNAVAILABLE)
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
    LoadedImage,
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
            Self::LoadedImage => (true, "LoadedImage"),
            Self::CommandNotOnNode => (true, "CommandNotOnNode"),
            Self::HostClass => (false, "RuntimeClass"),
            Self::NoImage => (false, NO_IMAGE),
            Self::HostCommand => (false, HOST_COMMAND),
            Self::ImageUnavailable => (false, IMAGE_UNAVAILABLE),
        }
    }
}

#[cfg(test)]
#[path = "image_choice_tests.rs"]
mod tests;
