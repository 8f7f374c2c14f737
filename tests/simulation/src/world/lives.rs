//! What really ran: every run of every container, on whatever machine, by true time. Nobody in the cluster sees it; the
//! invariants do.

use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use bosun_runtime::ContainerId;
use parking_lot::Mutex;

/// The environment variable of a container with the name of the Job it belongs to.
pub(crate) const JOB: &str = "SIM_JOB";
/// The environment variable of a container with the name of its pod, if a StatefulSet has given that.
pub(crate) const MEMBER: &str = "SIM_MEMBER";
/// The environment variable of a container with the name of its step in a pipeline.
pub(crate) const STEP: &str = "SIM_STEP";
/// The environment variable of a container with the name of the payment that it makes.
pub(crate) const PAYMENT: &str = "SIM_PAYMENT";
/// The resource of which each node has a few devices.
pub(crate) const DEVICE_RESOURCE: &str = "example.com/device";
/// The environment variable of a container with how many of those devices it requests.
pub(crate) const DEVICES_REQUESTED: &str = "SIM_DEVICES";

/// One run of one container.
#[derive(Clone, Debug)]
pub(crate) struct Life {
    pub(crate) node: String,
    pub(crate) id: ContainerId,
    /// The Job, and the completion index if it has such.
    pub(crate) job: Option<(String, Option<String>)>,
    /// The name of its pod, if a StatefulSet has given that.
    pub(crate) member: Option<String>,
    /// The run of a pipeline, and the step.
    pub(crate) step: Option<(String, String)>,
    pub(crate) payment: Option<String>,
    /// A power cut has taken its exit code, and perhaps every trace of it.
    pub(crate) is_forgotten: bool,
    pub(crate) was_told_to_stop: bool,
    /// The names of the PersistentVolumes that it has.
    pub(crate) volumes: Vec<String>,
    /// The devices that it was told to use.
    pub(crate) devices: Vec<String>,
    pub(crate) devices_requested: usize,
    pub(crate) from: Duration,
    /// `None` while it runs.
    pub(crate) end: Option<(Duration, i32)>,
}

impl Life {
    pub(super) fn begin(
        node: &str,
        id: &ContainerId,
        environment: &[(String, OsString)],
        volumes: Vec<String>,
        from: Duration,
    ) -> Self {
        let variable = |name: &str| {
            let found = environment.iter().find(|(key, _)| key == name);
            found.and_then(|(_, value)| value.to_str().map(str::to_owned))
        };
        let devices = variable("BOSUN_DEVICES_EXAMPLE_COM_DEVICE").unwrap_or_default();
        Self {
            node: node.to_owned(),
            id: id.clone(),
            job: variable(JOB).map(|job| (job, variable("JOB_COMPLETION_INDEX"))),
            member: variable(MEMBER),
            payment: variable(PAYMENT),
            is_forgotten: false,
            was_told_to_stop: false,
            step: variable("BOSUN_RUN").zip(variable(STEP)),
            devices: devices.split_terminator(',').map(str::to_owned).collect(),
            devices_requested: variable(DEVICES_REQUESTED).map_or(0, |count| count.parse().expect("a count")),
            volumes,
            from,
            end: None,
        }
    }

    /// Whether both run at some instant. Touching ends do not count.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        let before = |first: &Self, second: &Self| first.end.is_some_and(|(at, _)| at <= second.from);
        !before(self, other) && !before(other, self)
    }
}

/// All of them, in the order of their beginnings. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Lives(Arc<Mutex<Vec<Life>>>);

impl Lives {
    pub(super) fn begun(&self, life: Life) -> usize {
        let mut lives = self.0.lock();
        lives.push(life);
        lives.len() - 1
    }

    pub(super) fn ended(&self, life: usize, at: Duration, exit_code: i32) {
        let mut lives = self.0.lock();
        lives[life].end = Some((at, exit_code));
    }

    pub(super) fn change<T>(&self, life: usize, change: impl FnOnce(&mut Life) -> T) -> T {
        change(&mut self.0.lock()[life])
    }

    pub(super) fn end_of(&self, life: usize) -> Option<Duration> {
        self.0.lock()[life].end.map(|(at, _)| at)
    }

    pub(crate) fn all(&self) -> Vec<Life> {
        self.0.lock().clone()
    }
}
