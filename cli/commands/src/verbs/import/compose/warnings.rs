//! What works differently from Compose. Each kind is told once, the worst first.

use std::collections::BTreeMap;

/// A line names at most this many cases.
const CASES_MAX: usize = 8;

/// What is at stake, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Concern {
    Data,
    Behaviour,
    Detail,
}

pub(super) struct Warning {
    pub(super) concern: Concern,
    /// Follows the cases in the line.
    pub(super) kind: &'static str,
    /// A service, a volume or a network.
    pub(super) subject: String,
    pub(super) detail: String,
}

/// One line for each kind: `web (init), db (init): left out`.
pub(super) fn lines(warnings: &[Warning]) -> Vec<String> {
    let mut kinds = BTreeMap::<_, Vec<String>>::new();
    for warning in warnings {
        let case = format!("{} ({})", warning.subject, warning.detail);
        kinds
            .entry((warning.concern, warning.kind))
            .or_default()
            .push(case);
    }
    let lines = kinds.into_iter().map(|((_, kind), mut cases)| {
        if cases.len() > CASES_MAX {
            let more = cases.split_off(CASES_MAX).len();
            cases.push(format!("and {more} more"));
        }
        format!("{}: {kind}", cases.join(", "))
    });
    lines.collect()
}
