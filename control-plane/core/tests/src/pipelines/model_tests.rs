//! Compares the real controllers with the model, on drawn graphs, outcomes, stops, deletions and retries.

use std::collections::{BTreeMap, BTreeSet};

use bosun_core::kinds::job::retry::retry_from;
use bosun_core::kinds::job::step;
use bosun_core::kinds::{job, pod};
use bosun_core::pipelines::{Run, RunState};
use bosun_proto::Resource;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::Pod;

use super::model::{Model, State};
use super::pipelines_tests;
use crate::Fixture;
use crate::fixture::next_random;

const SEEDS: u64 = 12;
const ACTIONS: usize = 20;
const RUN: &str = "s0-29453820";

#[test]
fn runs_follow_the_model() {
    let mut reached = BTreeSet::new();
    for seed in 0..SEEDS {
        let mut trial = Trial::new(seed);
        for _ in 0..ACTIONS {
            trial.act();
            trial.fixture.settle();
            trial.check_pods();
            trial.fixture.stop_ending();
            trial.check_pods();
            trial.check_states();
            reached.extend(trial.model.states.iter().map(|state| format!("{state:?}")));
        }
    }
    assert_eq!(reached.len(), 8, "some state was never reached: {reached:?}");
}

/// Each Job is deleted as soon as it ends, and takes its links with it.
#[test]
fn plain_jobs_run_after_all_jobs_before_them_and_none_waits_for_ever() {
    for seed in 0..5 * SEEDS {
        let mut fixture = Fixture::with_node();
        let mut random = seed;
        let model = Model {
            links: draw_links(&mut random),
            states: Vec::new(),
        };
        for (index, named) in model.links.iter().enumerate() {
            fixture.apply(&pipelines_tests::plain_job(&format!("s{index}"), &after(named)));
        }
        fixture.settle();
        loop {
            let pods = open_pods(&fixture);
            if pods.is_empty() {
                break;
            }
            let mut before = pods.keys().flat_map(|index| model.before(*index));
            assert_eq!(
                before.find(|earlier| pods.contains_key(earlier)),
                None,
                "seed {seed}: {model:?}"
            );
            let drawn = pods.values().nth(draw(&mut random, pods.len())).unwrap();
            fixture.finish(&drawn.metadata().name, [0, 0, 1][draw(&mut random, 3)]);
            fixture.settle();
        }
        assert_eq!(
            fixture.snapshot().all::<Job>(None).count(),
            0,
            "seed {seed}: {model:?}"
        );
    }
}

struct Trial {
    fixture: Fixture,
    model: Model,
    random: u64,
    /// What each step wrote when it last succeeded.
    results: BTreeMap<usize, String>,
    /// For the message of a failure.
    log: Vec<String>,
}

fn draw(random: &mut u64, count: usize) -> usize {
    usize::try_from(next_random(random) >> 32).unwrap() % count
}

/// A graph of four to seven steps, for [`Model::links`].
fn draw_links(random: &mut u64) -> Vec<Vec<(usize, &'static str)>> {
    let mut links = Vec::new();
    for index in 0..4 + draw(random, 4) {
        let mut named = BTreeMap::new();
        for _ in 0..index.min(1 + draw(random, 3)) {
            let how = ["succeeded", "succeeded", "failed", "finished"][draw(random, 4)];
            named.insert(draw(random, index), how);
        }
        links.push(Vec::from_iter(named));
    }
    links
}

/// The value of `bosun.dev/after`.
fn after(named: &[(usize, &str)]) -> String {
    let entries = named.iter().map(|(earlier, how)| format!("s{earlier}={how}"));
    entries.collect::<Vec<_>>().join(",")
}

/// The pods that have not ended, by their step.
fn open_pods(fixture: &Fixture) -> BTreeMap<usize, Pod> {
    let open = fixture
        .pods()
        .into_iter()
        .filter(|found| !pod::is_finished(found));
    open.map(|found| (found.metadata().name[1..2].parse().unwrap(), found))
        .collect()
}

impl Trial {
    fn new(seed: u64) -> Self {
        let mut fixture = Fixture::with_node();
        let mut random = seed;
        let links = draw_links(&mut random);
        for (index, named) in links.iter().enumerate() {
            let deadline = "bosun.dev/run-deadline: 30m";
            fixture.apply(&pipelines_tests::step(
                &format!("s{index}"),
                &after(named),
                deadline,
                "",
                "",
            ));
        }
        fixture.advance(3_600);
        let log = vec![format!("seed {seed}: {links:?}")];
        let mut model = Model {
            states: vec![State::Waiting; links.len()],
            links,
        };
        model.settle();
        Self {
            fixture,
            model,
            random,
            results: BTreeMap::new(),
            log,
        }
    }

    fn act(&mut self) {
        let count = self.model.states.len();
        let (action, any) = (draw(&mut self.random, 16), draw(&mut self.random, count));
        let running = (any..count)
            .chain(0..any)
            .find(|index| self.model.states[*index] == State::Running);
        self.log
            .push(format!("action {action} on s{any} in {:?}", self.model.states));
        let snapshot = self.fixture.snapshot();
        let run = Run::find(&snapshot, "default", RUN);
        let drawn = run
            .step(&format!("s{any}"))
            .unwrap()
            .job
            .filter(|_| self.model.states[any].is_open());
        // Only its Jobs say that a retry took place, so one of them stays.
        let newest = run.steps.iter().map(|step| step.retry).max();
        let of_newest = run
            .steps
            .iter()
            .filter(|step| step.job.is_some() && Some(step.retry) == newest)
            .count();
        match (action, running, drawn) {
            (_, None, _) | (0, ..) => {
                let request = retry_from(
                    run.jobs[0],
                    &format!("s{any}"),
                    &format!("s{any}-again-{}", self.log.len()),
                );
                let refusal = self.fixture.try_create(request).err();
                assert_eq!(
                    refusal.is_none(),
                    self.model.retry(any),
                    "{refusal:?} {:#?}",
                    self.log
                );
            }
            (1, ..) => {
                for found in &run.jobs {
                    if job::outcome_of(found).is_none() && !step::is_cleanup(found.metadata()) {
                        self.stop(found);
                    }
                }
                self.model.stop();
            }
            (2, _, Some(found)) => {
                self.stop(found);
                self.model.states[any] = State::Stopped;
            }
            (3 | 4, _, Some(found)) if of_newest > 1 => {
                self.fixture
                    .delete(&found.key(), Some(["Background", "Foreground"][action - 3]));
                self.model.states[any] = State::Deleted;
            }
            (5, ..) => self.fixture.change_leader(),
            (6..=8, Some(index), _) => {
                let name = open_pods(&self.fixture)[&index].metadata().name.clone();
                self.fixture.fail(&name);
                self.model.states[index] = State::Failed;
            }
            (_, Some(index), _) => {
                let name = open_pods(&self.fixture)[&index].metadata().name.clone();
                self.fixture.succeed_with(&name, &name);
                self.results.insert(index, name);
                self.model.states[index] = State::Complete;
            }
        }
        self.model.settle();
    }

    fn stop(&mut self, found: &Job) {
        self.fixture.update(&found.metadata().name, |job: &mut Job| {
            job.metadata_mut()
                .annotations
                .insert(step::STOP_ANNOTATION.into(), "true".into());
        });
    }

    /// No pod runs beside one of an earlier step, and each has exactly the latest results of the earlier steps.
    fn check_pods(&self) {
        let pods = open_pods(&self.fixture);
        for (index, found) in &pods {
            let before = self.model.before(*index);
            assert!(
                !before.iter().any(|earlier| pods.contains_key(earlier)),
                "s{index} is early: {:#?}",
                self.log
            );
            let variables = pod::spec(found).containers[0].env.iter();
            let got: BTreeMap<usize, &String> = variables
                .filter_map(|variable| {
                    Some((
                        variable.name.strip_prefix("BOSUN_RESULT_S")?.parse().ok()?,
                        &variable.value,
                    ))
                })
                .collect();
            let complete = before
                .into_iter()
                .filter(|earlier| self.model.states[*earlier] == State::Complete);
            let expected: BTreeMap<usize, &String> = complete
                .map(|earlier| (earlier, &self.results[&earlier]))
                .collect();
            assert_eq!(got, expected, "s{index}: {:#?}", self.log);
        }
    }

    fn check_states(&self) {
        let snapshot = self.fixture.snapshot();
        let run = Run::find(&snapshot, "default", RUN);
        let states = BTreeMap::from_iter(run.states());
        let got: Vec<String> = states.values().map(|state| format!("{state:?}")).collect();
        let expected = self.model.states.iter().map(|state| match state {
            State::UpstreamFailed | State::NotNeeded => "Skipped".to_owned(),
            other => format!("{other:?}"),
        });
        assert_eq!(got, expected.collect::<Vec<_>>(), "{:#?}", self.log);
        for listed in &run.steps {
            let Some(found) = listed.job else { continue };
            let has_deadline = found
                .metadata()
                .annotations
                .contains_key(step::RUN_DEADLINE_ANNOTATION);
            let is_cleanup = self.model.is_cleanup(listed.name[1..].parse().unwrap());
            assert_ne!(has_deadline, is_cleanup, "{}: {:#?}", listed.name, self.log);
        }
        let newest = run
            .jobs
            .iter()
            .max_by_key(|found| step::retry_of(found.metadata()))
            .unwrap();
        assert_eq!(
            RunState::recorded_in(newest).word(),
            self.model.result(),
            "{:#?}",
            self.log
        );
    }
}
