//! The annotations by which a pod changes the times that apply when its node is cut off.

use std::collections::BTreeMap;

use crate::cron;
use crate::validation::check::Check;

/// How much later than other pods the pod is paused or stopped, and replaced.
pub const DELAY: TimeAnnotation = TimeAnnotation {
    name: "bosun.dev/node-loss-delay",
    default_seconds: 0,
    hours_max: 1,
};

/// How long the pod may stay paused. It keeps its locks and connections for that time.
pub const PAUSE_LIMIT: TimeAnnotation = TimeAnnotation {
    name: "bosun.dev/pause-limit",
    default_seconds: 3600,
    hours_max: 30 * 24,
};

/// An annotation whose value is a duration, such as `90s` or `1h30m`.
#[derive(Clone, Copy, Debug)]
pub struct TimeAnnotation {
    /// Its key.
    pub name: &'static str,
    default_seconds: i32,
    hours_max: i32,
}

impl TimeAnnotation {
    /// Its value in seconds. The default also replaces a value that an older release has stored without a check.
    pub fn seconds(&self, annotations: &BTreeMap<String, String>) -> i32 {
        let stated = annotations.get(self.name).and_then(|text| self.parse(text).ok());
        stated.unwrap_or(self.default_seconds)
    }

    /// Reports a value that cannot be used. `check` is at the annotations.
    pub(in crate::kinds) fn check(&self, check: &mut Check, annotations: &BTreeMap<String, String>) {
        if let Some(Err(problem)) = annotations.get(self.name).map(|text| self.parse(text)) {
            check.invalid(&format!("[{}]", self.name), problem);
        }
    }

    fn parse(&self, text: &str) -> Result<i32, String> {
        let seconds = i32::try_from(cron::duration(text)?.num_seconds()).ok();
        seconds
            .filter(|seconds| (0..=self.hours_max * 3600).contains(seconds))
            .ok_or_else(|| format!("must be between 0s and {}h", self.hours_max))
    }
}
