//! Chooses the due times of a range that get a run. It repeats nothing on a guess: no record does not mean that there was no run. Pure.

use anyhow::{Result, bail};
use bosun_core::job_records::KEPT_SECONDS;
use bosun_core::kinds::cron_job::parameters::Parameters;
use bosun_proto::Time;

use super::past_runs::{AttemptResult, PastRuns};

/// What a person asks for.
pub(super) struct Backfill<'a> {
    /// The due times of the range, by the present schedule. Not empty.
    pub(super) times: Vec<Time>,
    pub(super) is_in_range: &'a dyn Fn(Time) -> bool,
    pub(super) next_after: &'a dyn Fn(Time) -> Option<Time>,
    pub(super) parameters: Parameters,
    pub(super) repeat: Repeat,
    /// Due times may run although their work may have been done.
    pub(super) takes_risk: bool,
    pub(super) now: Time,
}

/// Which runs are repeated.
#[derive(Clone, Copy, Debug)]
pub(super) enum Repeat {
    Nothing,
    /// Due times without a run get none.
    Failed,
    All,
}

/// The runs to start, and what to say about the other due times.
#[derive(Debug, Default)]
pub(super) struct Choice {
    pub(super) runs: Vec<(Time, Parameters)>,
    pub(super) notes: Vec<String>,
    pub(super) warnings: Vec<String>,
}

impl Backfill<'_> {
    pub(super) fn choose(&self, past: &PastRuns) -> Result<Choice> {
        let mut choice = Choice::default();
        let count = self.times.len();
        let failed = self.ended(past, AttemptResult::Failed);
        let unknown = self.ended(past, AttemptResult::Unknown);
        let open = self.without_run(past);
        let is_other_schedule = self.had_other_schedule(past);
        let doubts: Vec<(Time, &str)> = open
            .iter()
            .filter_map(|due| Some((*due, self.doubt(past, *due, is_other_schedule)?)))
            .collect();
        let asked = |due: &Time| (*due, self.parameters.clone());
        let repeats_unknown = (!unknown.is_empty()).then(|| {
            format!(
                "Runs that are repeated although their result is unknown: {}.",
                unknown.len()
            )
        });
        match self.repeat {
            Repeat::All => {
                choice.runs = self.times.iter().map(asked).collect();
                choice.notes.extend(repeats_unknown);
                return Ok(choice);
            }
            Repeat::Failed => {
                choice
                    .notes
                    .push(format!("{} of {count} due times have failed.", failed.len()));
                let unrecorded = doubts
                    .iter()
                    .filter(|(due, _)| !past.has_run(*due) && !is_other_schedule)
                    .count();
                choice.warnings.extend(
                    (unrecorded > 0).then(|| {
                        format!("{unrecorded} due times have no record, so they may have failed too")
                    }),
                );
                choice.runs = failed;
            }
            Repeat::Nothing => {
                self.refuse_guesses(&doubts)?;
                let had = (count - open.len()).saturating_sub(unknown.len());
                choice.notes.extend((had > 0).then(|| {
                    format!("{had} of {count} due times have a run already; --again runs them once more.")
                }));
                choice.warnings.extend((!failed.is_empty()).then(|| {
                    format!(
                        "{} of those runs have failed; --failed runs only those once more",
                        failed.len()
                    )
                }));
                choice.runs = open.iter().map(asked).collect();
            }
        }
        if self.takes_risk {
            choice.runs.extend(unknown);
            choice.notes.extend(repeats_unknown);
        } else if !unknown.is_empty() {
            choice.warnings.push(format!(
                "runs that are left out because their result is unknown: {}; `bosun resolve` records what you find out, and --unknown repeats them",
                unknown.len()
            ));
        }
        choice.runs.sort();
        choice.runs.dedup();
        Ok(choice)
    }

    /// The due times that have had no run with the wanted parameters.
    fn without_run(&self, past: &PastRuns) -> Vec<Time> {
        let has_run = |due: &Time| {
            past.runs
                .get(due)
                .is_some_and(|runs| runs.contains_key(&self.parameters))
        };
        self.times.iter().copied().filter(|due| !has_run(due)).collect()
    }

    fn refuse_guesses(&self, doubts: &[(Time, &str)]) -> Result<()> {
        if let Some(((first, why), (last, _))) =
            doubts.first().zip(doubts.last()).filter(|_| !self.takes_risk)
        {
            bail!(
                "nothing was triggered: the work of {} of {} due times, from {first} to {last}, may have been done already, \
                 because {why}. Check `bosun history --due-times`, and choose another range, or add --unknown to run them anyway",
                doubts.len(),
                self.times.len()
            );
        }
        Ok(())
    }

    /// The runs of the range whose latest attempt has this result, also those of an earlier schedule. They keep their parameters.
    fn ended(&self, past: &PastRuns, result: AttemptResult) -> Vec<(Time, Parameters)> {
        let is_due = |due: Time| {
            self.times.contains(&due) || (past.scheduled.contains(&due) && (self.is_in_range)(due))
        };
        let runs = past.runs.iter().filter(|(due, _)| is_due(**due));
        let attempts = runs.flat_map(|(due, runs)| {
            runs.iter()
                .map(move |(parameters, attempt)| (*due, parameters, attempt))
        });
        attempts
            .filter(|(_, _, attempt)| attempt.result == result)
            .map(|(due, parameters, _)| {
                (
                    due,
                    parameters
                        .clone()
                        .into_iter()
                        .chain(self.parameters.clone())
                        .collect(),
                )
            })
            .collect()
    }

    /// Whether the schedule has had a run in or beside the range, at a time that it does not have now.
    fn had_other_schedule(&self, past: &PastRuns) -> bool {
        let (first, last) = (self.times[0], self.times[self.times.len() - 1]);
        let gap = |due: Time| (self.next_after)(due).map_or(0, |next| next.seconds - due.seconds);
        let mut near = past
            .scheduled
            .range(first.plus_seconds(-gap(first))..=last.plus_seconds(gap(last)));
        near.any(|due| (self.next_after)(due.plus_seconds(-1)) != Some(*due))
    }

    /// Why the work of a due time may have been done, although it has no run with the wanted parameters.
    fn doubt(&self, past: &PastRuns, due: Time, is_other_schedule: bool) -> Option<&'static str> {
        let is_unstarted = past.unstarted.iter().any(|times| times.contains(&due));
        if past.has_run(due) {
            Some("they ran with other parameters")
        } else if past.forgotten.iter().any(|times| times.contains(&due)) {
            Some("their records were removed")
        } else if is_other_schedule && (!is_unstarted || due < past.created) {
            Some("the CronJob ran under another schedule then")
        } else if due > past.created {
            (!is_unstarted).then_some("no record says what became of them")
        } else {
            (past.created.plus_seconds(KEPT_SECONDS) < self.now)
                .then_some("the record of an earlier backfill would have expired")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400;

    /// A daily CronJob that was created just after day 3. Each word is a day, and what is known of it. Returns the chosen days of 1 to 6.
    fn check(known: &str, repeat: Repeat, takes_risk: bool) -> String {
        let day = |number: i64| Time::from_seconds(number * DAY);
        let mut past = PastRuns {
            created: day(3).plus_seconds(1),
            ..PastRuns::default()
        };
        for word in known.split(' ') {
            let due = day(word[..1].parse().unwrap());
            let mut ran = |due, parameters, result| {
                past.scheduled.insert(due);
                past.add(due, parameters, Some(due), result);
            };
            match &word[1..] {
                "ok" => ran(due, Parameters::new(), AttemptResult::Sound),
                "failed" => ran(due, Parameters::new(), AttemptResult::Failed),
                "unknown" => ran(due, Parameters::new(), AttemptResult::Unknown),
                "customer" => ran(due, [("C".into(), "42".into())].into(), AttemptResult::Sound),
                "failed-later" => ran(due.plus_seconds(1_800), Parameters::new(), AttemptResult::Failed),
                "missed" => past.unstarted.push(due..=due),
                "forgotten" => past.forgotten.push(due..=due),
                "old" => past.created = day(-400),
                other => panic!("{other}"),
            }
        }
        let backfill = Backfill {
            times: (1..=6).map(day).collect(),
            is_in_range: &|due| (day(1)..day(7)).contains(&due),
            next_after: &|time| Some(day(time.seconds.div_euclid(DAY) + 1)),
            parameters: Parameters::new(),
            repeat,
            takes_risk,
            now: day(7),
        };
        match backfill.choose(&past) {
            Ok(choice) => choice
                .runs
                .iter()
                .map(|(due, _)| (due.seconds / DAY).to_string())
                .collect(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn only_due_times_that_have_certainly_not_run_need_no_flag() {
        use Repeat::{All, Failed, Nothing};
        for (known, repeat, takes_risk, expected) in [
            ("4ok 5missed 6ok", Nothing, false, "1235"),
            ("2ok 4failed 5unknown 6ok", Nothing, false, "13"),
            ("2ok 4failed 5unknown 6ok", Nothing, true, "135"),
            ("4failed 5unknown", Failed, false, "4"),
            ("4failed 5unknown", Failed, true, "45"),
            ("4failed 4customer", Failed, false, "4"),
            ("2failed-later", Failed, false, "2"),
            ("4ok 5unknown", All, false, "123456"),
            ("4ok 6ok", Nothing, false, "no record says"),
            ("4ok 6ok", Nothing, true, "1235"),
            ("2forgotten 4ok 5ok 6ok", Nothing, false, "records were removed"),
            ("2customer 4ok 5ok 6ok", Nothing, false, "other parameters"),
            ("0failed-later 4ok 5ok 6ok", Nothing, false, "another schedule"),
            ("0old 4ok 5ok 6ok", Nothing, false, "no record says"),
        ] {
            let found = check(known, repeat, takes_risk);
            let is_refusal = expected.contains(' ');
            assert!(
                found == expected || (is_refusal && found.contains(expected)),
                "{known} {repeat:?}: {found}"
            );
        }
    }
}
