//! Decides whether a gap in the output of a command fails `bosun run`. It does unless another pod has done the same work again.

use bosun_proto::api::{ContainerExit, ContainerRun};
use std::collections::{BTreeMap, BTreeSet};

/// The completion index and the container. All attempts at the same work have them in common.
type Work = (Option<i32>, String);

/// The gaps in the output of a Job that has one completion for each index.
#[derive(Default)]
pub(super) struct Gaps {
    /// The work and the pod of each gap. `None` stands for gaps in pods that the server could not name.
    missing: BTreeSet<Option<(Work, String)>>,
    /// The last pod in which each work has succeeded.
    succeeded: BTreeMap<Work, String>,
}

impl Gaps {
    pub(super) fn add(&mut self, source: Option<ContainerRun>) {
        self.missing.insert(source.map(work_and_pod));
    }

    pub(super) fn note_exit(&mut self, exit: &ContainerExit) {
        // A program that is stopped may exit with 0, but then has another reason.
        if exit.reason == "Completed" {
            self.succeeded.extend(exit.source.clone().map(work_and_pod));
        }
    }

    /// Whether some gap is in work that no other pod has finished.
    pub(super) fn lacks_output(&self) -> bool {
        let is_repeated =
            |(work, pod): &(Work, String)| self.succeeded.get(work).is_some_and(|other| other != pod);
        !self
            .missing
            .iter()
            .all(|gap| gap.as_ref().is_some_and(is_repeated))
    }
}

fn work_and_pod(run: ContainerRun) -> (Work, String) {
    ((run.index, run.container), run.pod)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads `POD INDEX CONTAINER`.
    fn source(text: &str) -> Option<ContainerRun> {
        let words: Vec<&str> = text.split(' ').collect();
        Some(ContainerRun {
            pod: words[0].into(),
            index: words.get(1)?.parse().ok(),
            container: words[2].into(),
            restarts: 0,
        })
    }

    #[test]
    fn a_gap_counts_unless_another_pod_has_done_the_work() {
        for (events, lacks_output) in [
            ("Completed a 0 main", false),
            ("gap a 0 main", true),
            ("gap a 0 main, Completed a 0 main", true),
            ("gap a 0 main, Completed b 0 main", false),
            ("Completed b 0 main, gap a 0 main, NodeLost a 0 main", false),
            ("gap a 0 main, gap b 0 main, Completed b 0 main", true),
            ("gap b 0 main, Completed b 0 main, Evicted a 0 main", true),
            ("gap a 0 main, Completed b 1 main", true),
            ("Completed a 0 init, gap b 0 main", true),
            ("gap unknown, Completed b 0 main", true),
        ] {
            let mut gaps = Gaps::default();
            for event in events.split(", ") {
                match event.split_once(' ').unwrap() {
                    ("gap", run) => gaps.add(source(run)),
                    (reason, run) => gaps.note_exit(&ContainerExit {
                        source: source(run),
                        reason: reason.into(),
                        ..ContainerExit::default()
                    }),
                }
            }
            assert_eq!(gaps.lacks_output(), lacks_output, "{events}");
        }
    }
}
