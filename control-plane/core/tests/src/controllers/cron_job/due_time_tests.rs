//! Every due time has exactly one answer, whatever keeps it from running.

use std::collections::BTreeMap;

use bosun_core::job_records::{ended_since, open_records};
use bosun_core::kinds::pod;
use bosun_core::maintenance_window::WINDOW_ANNOTATION;
use bosun_proto::batch_v1::CronJob;
use bosun_proto::core_v1::Namespace;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::{Resource, Time};

use crate::Fixture;
use crate::fixture::next_random;

/// A CronJob `c` that is due each minute, and the records that a server has made.
struct Night {
    fixture: Fixture,
    start: Time,
    version: u64,
    records: Vec<JobRecord>,
}

impl Night {
    fn new(annotations: &str, spec: &str) -> Self {
        let mut fixture = Fixture::with_node();
        fixture.apply(&format!(
            "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: c, annotations: {{{annotations}}}}}, spec: {{schedule: '* * * * *', \
             {spec} jobTemplate: {{spec: {{template: {{spec: {{restartPolicy: Never, containers: [{{name: c, image: i}}]}}}}}}}}}}}}"
        ));
        fixture.advance(5);
        Self {
            start: fixture.now().plus_seconds(-5),
            fixture,
            version: 0,
            records: Vec::new(),
        }
    }

    /// Each letter is a step: a minute passes, the pods end, the servers are down for three minutes, the CronJob is suspended or
    /// resumed, a window of 150 s begins, or the window ends.
    fn play(&mut self, steps: &str) {
        for step in steps.chars() {
            let fixture = &mut self.fixture;
            match step {
                '.' => fixture.advance(60),
                'e' => {
                    for found in fixture.pods().iter().filter(|found| !pod::is_finished(found)) {
                        fixture.finish(&found.metadata().name, 0);
                    }
                }
                'o' => {
                    fixture.let_time_pass(180);
                    fixture.change_leader();
                }
                's' | 'r' => fixture.update::<CronJob>("c", |found| {
                    found.spec.get_or_insert_default().suspend = Some(step == 's');
                }),
                _ => {
                    let until = fixture.now().plus_seconds(if step == 'w' { 150 } else { 0 });
                    let window = format!(r#"{{"until": "{until}", "reason": "upgrade", "by": "alice"}}"#);
                    fixture.update::<Namespace>("default", |found| {
                        found
                            .metadata_mut()
                            .annotations
                            .insert(WINDOW_ANNOTATION.into(), window);
                    });
                }
            }
            fixture.settle();
            let snapshot = fixture.snapshot();
            let new = ended_since(&snapshot, self.version, fixture.now());
            self.records.extend(new.expect("a short history"));
            self.version = snapshot.version();
        }
    }

    /// The first minute of each row, the number of its due times, and its answer.
    fn rows(&self) -> Vec<(i64, i64, String)> {
        let open = open_records(
            &self.fixture.snapshot(),
            &self.fixture.cron_job("c"),
            self.fixture.now(),
        );
        let row = |record: &JobRecord| {
            let minute = record
                .due_time
                .parse::<Time>()
                .expect("a due time")
                .millis_since(self.start)
                / 60_000;
            let count = record.due_times.as_ref().map_or(1, |stretch| stretch.count);
            (
                minute,
                count,
                format!("{} {}", record.result, record.reason).trim().to_owned(),
            )
        };
        // The later record of a stretch replaces the earlier one.
        let key = |record: &JobRecord| (record.due_time.clone(), record.due_times.is_some());
        let latest: BTreeMap<_, _> = self
            .records
            .iter()
            .map(|record| (key(record), row(record)))
            .collect();
        let mut rows: Vec<_> = latest.into_values().chain(open.iter().map(row)).collect();
        rows.sort();
        rows
    }
}

#[test]
fn a_stretch_is_one_row_with_its_cause() {
    let forbid = "concurrencyPolicy: Forbid,";
    for (annotations, spec, steps, expected) in [
        (
            "",
            forbid,
            "....",
            "1 Running, 2x2 Skipped Overlap, 4 Waiting Overlap",
        ),
        ("", forbid, "....e", "1 Complete, 2x2 Skipped Overlap, 4 Running"),
        (
            "bosun.dev/on-overlap: skip",
            forbid,
            "....e",
            "1 Complete, 2x3 Skipped Overlap",
        ),
        (
            "bosun.dev/on-overlap: queue=1",
            forbid,
            "....",
            "1 Running, 2 Waiting Overlap, 3x2 Skipped Overlap",
        ),
        (
            "bosun.dev/catch-up: all",
            forbid,
            "...",
            "1 Running, 2x2 Waiting Overlap",
        ),
        ("", "", "s...", "1x3 Suspended Suspended"),
        ("", "", "s...r", "1x2 Suspended Suspended, 3 Running"),
        ("", "", "o", "1x2 Missed NoLeader, 3 Running"),
        ("", "startingDeadlineSeconds: 1,", "o", "1x3 Missed NoLeader"),
        ("", "", "w..", "1x2 Suspended Maintenance"),
        ("", "", "w..x", "1 Suspended Maintenance, 2 Running"),
        ("", "", "w...", "1 Suspended Maintenance, 2 Running, 3 Running"),
        (
            "",
            "",
            "woo",
            "1x2 Suspended Maintenance, 3 Running, 4x2 Missed NoLeader, 6 Running",
        ),
        ("", "", "w.s.x.", "1x3 Suspended Suspended"),
        ("bosun.dev/catch-up: all", "", "w..x", "1 Running, 2 Running"),
    ] {
        let mut night = Night::new(annotations, spec);
        night.play(steps);
        let words = night
            .rows()
            .into_iter()
            .map(|(minute, count, answer)| match count {
                1 => format!("{minute} {answer}"),
                _ => format!("{minute}x{count} {answer}"),
            });
        assert_eq!(
            words.collect::<Vec<_>>().join(", "),
            expected,
            "{annotations} {spec} {steps}"
        );
    }
}

#[test]
fn each_due_time_has_one_answer_in_drawn_nights() {
    let annotations = [
        "",
        "bosun.dev/catch-up: all",
        "bosun.dev/catch-up: none",
        "bosun.dev/on-overlap: skip",
        "bosun.dev/on-overlap: queue=2",
        "bosun.dev/on-overlap: queue=1, bosun.dev/catch-up: all",
    ];
    let specs = [
        "",
        "concurrencyPolicy: Forbid,",
        "concurrencyPolicy: Forbid, startingDeadlineSeconds: 100,",
        "concurrencyPolicy: Forbid, startingDeadlineSeconds: 2,",
        "concurrencyPolicy: Replace,",
    ];
    for seed in 0..120 {
        let mut random = seed;
        let mut draw = |count: usize| usize::try_from(next_random(&mut random) % count as u64).unwrap();
        let (annotations, spec) = (annotations[draw(annotations.len())], specs[draw(specs.len())]);
        let mut night = Night::new(annotations, spec);
        let steps: String = (0..25).map(|_| char::from(b".....eeosrrwx"[draw(13)])).collect();
        for step in steps.split_inclusive(|_| true) {
            night.play(step);
            let rows = night.rows();
            let answered = rows
                .iter()
                .flat_map(|(first, count, _)| *first..first + count)
                .collect::<Vec<_>>();
            let minutes = night.fixture.now().millis_since(night.start) / 60_000;
            assert_eq!(
                answered,
                (1..=minutes).collect::<Vec<_>>(),
                "{annotations} {spec} {steps}: {rows:?}"
            );
        }
    }
}

#[test]
fn an_edit_of_the_schedule_keeps_the_due_times_of_the_old_one() {
    let mut night = Night::new("", "");
    night.play("s...");
    night.fixture.update::<CronJob>("c", |found| {
        found.spec.get_or_insert_default().schedule = "@yearly".into();
    });
    night.play("..");
    assert_eq!(night.rows(), [(1, 3, "Suspended Suspended".to_owned())]);
}

#[test]
fn a_year_of_suspension_is_one_row_and_costs_no_write() {
    let mut night = Night::new("", "");
    night.play("s");
    let version = night.fixture.cron_job("c").metadata().resource_version.clone();
    night.fixture.advance(86_400);
    night.fixture.let_time_pass(364 * 86_400);
    night.fixture.change_leader();
    night.fixture.settle();
    assert_eq!(night.fixture.cron_job("c").metadata().resource_version, version);
    assert_eq!(night.rows(), [(1, 365 * 1_440, "Suspended Suspended".to_owned())]);
}

#[test]
fn an_edit_of_the_schedule_keeps_the_runs_that_a_window_has_promised() {
    for (catch_up, runs) in [("all", 2), ("latest", 1), ("none", 0)] {
        let mut night = Night::new(&format!("bosun.dev/catch-up: {catch_up}"), "");
        night.play("w..");
        night.fixture.update::<CronJob>("c", |found| {
            found.spec.get_or_insert_default().schedule = "@yearly".into();
        });
        night.play("..");
        assert_eq!(night.fixture.pods().len(), runs, "{catch_up}");
    }
}

#[test]
fn jitter_also_delays_the_run_after_a_window() {
    let start = |steps: &str| {
        let mut night = Night::new("bosun.dev/jitter: 20s", "");
        night.play(steps);
        let created = night.fixture.pods()[0].metadata().creation_timestamp.unwrap();
        created.seconds - night.start.seconds
    };
    let jitter = start("..") - 60;
    assert_eq!((jitter > 0, start("w...")), (true, 155 + jitter));
}
