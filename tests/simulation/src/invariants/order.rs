//! No step of a pipeline starts while a container of a step before it runs, or is yet to run. Judged by what really ran.

use std::collections::BTreeSet;

use crate::evidence::{Evidence, Notes};

/// For the steps that a step names.
pub(super) fn check_direct(_: &Evidence, notes: &Notes) -> Result<(), String> {
    check(notes, |step| notes.steps[step].iter().collect())
}

/// For the steps that those steps name, and so on.
pub(super) fn check_indirect(_: &Evidence, notes: &Notes) -> Result<(), String> {
    check(notes, |step| {
        let (mut indirect, mut open) = (BTreeSet::new(), Vec::from_iter(&notes.steps[step]));
        while let Some(earlier) = open.pop() {
            indirect.extend(&notes.steps[earlier]);
            open.extend(&notes.steps[earlier]);
        }
        indirect
    })
}

fn check<'a>(notes: &'a Notes, steps_before: impl Fn(&str) -> BTreeSet<&'a String>) -> Result<(), String> {
    let lives = || {
        notes
            .lives
            .iter()
            .filter_map(|life| Some((life.step.as_ref()?, life)))
    };
    for ((run, step), life) in lives() {
        let before = steps_before(step);
        for ((_, earlier), other) in lives().filter(|((of, other), _)| of == run && before.contains(other)) {
            let is_later_retry = notes
                .retried
                .is_some_and(|at| life.end.is_some_and(|(end, _)| end <= at) && at <= other.from);
            if !is_later_retry && other.end.is_none_or(|(end, _)| end > life.from) {
                return Err(format!(
                    "{step} started at {:?}, and {earlier} ran from {:?} to {:?}; the steps name {:?}",
                    life.from, other.from, other.end, notes.steps
                ));
            }
        }
    }
    Ok(())
}
