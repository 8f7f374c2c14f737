//! Follows the progress of a pull. Tells a queued pull from a stuck one: Docker downloads only a few layers at
//! once, for all pulls together, and sends no messages about queued layers.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::text;

/// A pull without progress for this long has failed.
const SILENCE_MAX: Duration = Duration::from_mins(2);
/// The limit while all remaining layers are queued behind other pulls.
const QUEUED_MAX: Duration = Duration::from_mins(30);

/// The progress of one pull.
#[derive(Default)]
pub(super) struct PullProgress {
    /// The layers that are not downloaded yet or are being unpacked.
    layers: BTreeMap<String, Layer>,
    problem: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Layer {
    /// It waits for other downloads.
    Queued,
    /// It is being downloaded or unpacked.
    Active,
}

impl PullProgress {
    /// Takes in one progress message.
    pub(super) fn read_line(&mut self, line: &[u8]) {
        let Ok(line) = serde_json::from_slice::<Value>(line) else {
            return;
        };
        let problem = text(&line, "/errorDetail/message")
            .or_else(|| text(&line, "/error"))
            .or_else(|| text(&line, "/message"));
        if let Some(problem) = problem {
            self.problem = Some(problem.to_owned());
        }
        let (Some(layer), Some(status)) = (text(&line, "/id"), text(&line, "/status")) else {
            return;
        };
        let state = match status {
            "Waiting" => Some(Layer::Queued),
            // A downloaded layer is unpacked after those below it, which may still be queued.
            "Already exists" | "Download complete" | "Pull complete" => None,
            // The first message has the tag in place of a layer.
            status if status.starts_with("Pulling from ") => None,
            _ => Some(Layer::Active),
        };
        match state {
            Some(state) => drop(self.layers.insert(layer.to_owned(), state)),
            None => drop(self.layers.remove(layer)),
        }
    }

    /// How long to wait for the next message.
    pub(super) fn idle_timeout(&self) -> Duration {
        let is_queued = !self.layers.is_empty() && self.layers.values().all(|layer| *layer == Layer::Queued);
        if is_queued { QUEUED_MAX } else { SILENCE_MAX }
    }

    /// The last error, if there was any.
    pub(super) fn into_problem(self) -> Option<String> {
        self.problem
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn progress(lines: &[&str]) -> PullProgress {
        let mut progress = PullProgress::default();
        for line in lines {
            progress.read_line(line.as_bytes());
        }
        progress
    }

    #[test]
    fn a_queued_pull_may_take_longer_than_a_stuck_one() {
        let step = |id: &str, status: &str| {
            format!(r#"{{"status": "{status}", "progressDetail": {{}}, "id": "{id}"}}"#)
        };
        let check = |steps: &[(&str, &str)]| {
            let lines: Vec<String> = steps.iter().map(|(id, status)| step(id, status)).collect();
            progress(&lines.iter().map(String::as_str).collect::<Vec<_>>()).idle_timeout()
        };
        let begun = [
            ("1", "Pulling from library/a"),
            ("a", "Pulling fs layer"),
            ("b", "Pulling fs layer"),
        ];
        assert_eq!(check(&begun), SILENCE_MAX);
        let queued = [&begun[..], &[("a", "Waiting"), ("b", "Waiting")]].concat();
        assert_eq!(check(&queued), QUEUED_MAX);
        let one_moves = [&queued[..], &[("a", "Downloading")]].concat();
        assert_eq!(check(&one_moves), SILENCE_MAX);
        let one_is_there = [
            &one_moves[..],
            &[("a", "Verifying Checksum"), ("a", "Download complete")],
        ]
        .concat();
        assert_eq!(check(&one_is_there), QUEUED_MAX);
        let unpacked = [
            &one_is_there[..],
            &[
                ("b", "Downloading"),
                ("b", "Download complete"),
                ("a", "Extracting"),
            ],
        ];
        assert_eq!(check(&unpacked.concat()), SILENCE_MAX);
    }

    #[test]
    fn errors_are_found_in_each_form() {
        let check = |line: &str| progress(&[line, r#"{"status": "Pulling"}"#]).into_problem();
        let problem = check(r#"{"errorDetail": {"message": "a"}, "error": "b"}"#);
        assert_eq!(problem.as_deref(), Some("a"));
        assert_eq!(check(r#"{"message": "c"}"#).as_deref(), Some("c"));
        assert_eq!(check(r#"{"status": "Pulling"}"#), None);
    }
}
