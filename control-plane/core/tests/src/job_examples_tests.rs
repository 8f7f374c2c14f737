//! The manifests in examples/ with Jobs and CronJobs, tested like those in `examples_tests.rs`.

use bosun_core::node_health::NodeHealth;
use bosun_proto::Kind;

use super::Fixture;
use super::examples_tests::{
    apply, conditions, is_complete, jobs_of, open_pods, phase, run_open_pods, run_to_the_end,
};

/// 2026-01-01T00:00:00Z, when a fixture begins, in minutes since 1970.
const START_MINUTE: i64 = 29_453_760;

#[test]
fn job() {
    let mut fixture = apply(
        include_str!("../../../../examples/job.yaml"),
        &[(Kind::Job, "hello")],
    );
    assert_eq!(run_to_the_end(&mut fixture, "hello"), [1]);
    assert!(is_complete(&fixture, "hello"));
    assert_eq!(
        fixture.pods().iter().map(phase).collect::<Vec<_>>(),
        ["Succeeded"],
        "the finished pod stays"
    );
}

#[test]
fn job_parallel() {
    let example = include_str!("../../../../examples/job-parallel.yaml");
    let mut fixture = apply(example, &[(Kind::Job, "six-pieces")]);
    assert_eq!(run_to_the_end(&mut fixture, "six-pieces"), [2, 2, 2]);
    assert!(is_complete(&fixture, "six-pieces"));
    let status = fixture.job("six-pieces").status.expect("a status");
    assert_eq!((status.succeeded, status.completed_indexes.as_str()), (6, "0-5"));

    let mut slow = apply(example, &[(Kind::Job, "six-pieces")]);
    run_open_pods(&mut slow, Kind::Job, "six-pieces");
    slow.advance(31);
    slow.stop_ending();
    let failed = ("Failed".to_owned(), "DeadlineExceeded".to_owned());
    assert!(conditions(&slow.job("six-pieces")).contains(&failed));
}

#[test]
fn job_hundred() {
    let mut fixture = apply(
        include_str!("../../../../examples/job-hundred.yaml"),
        &[(Kind::Job, "hundred")],
    );
    let first = run_open_pods(&mut fixture, Kind::Job, "hundred");
    assert_eq!(first.len(), 12);
    for pod in &first[..5] {
        fixture.finish(pod, 0);
    }
    fixture.add_node("n2", &[("cpu", "4"), ("memory", "4Gi"), ("pods", "110")]);
    fixture.set_node_health("n1", NodeHealth::Lost);
    fixture.settle();
    run_to_the_end(&mut fixture, "hundred");
    assert!(
        is_complete(&fixture, "hundred"),
        "more were lost than backoffLimit allows failures"
    );
    let status = fixture.job("hundred").status.expect("a status");
    assert_eq!(status.succeeded, 100);
}

#[test]
fn pipeline() {
    let expected = [(Kind::Job, "load"), (Kind::Job, "check"), (Kind::Job, "alarm")];
    let mut fixture = apply(include_str!("../../../../examples/pipeline.yaml"), &expected);
    let runs = |fixture: &Fixture, job: &str| open_pods(fixture, Kind::Job, job).len();
    assert_eq!(
        ["load", "check", "alarm"].map(|job| runs(&fixture, job)),
        [1, 0, 0]
    );
    assert_eq!(run_to_the_end(&mut fixture, "load"), [1]);
    assert_eq!(
        ["load", "check", "alarm"].map(|job| runs(&fixture, job)),
        [0, 1, 0]
    );
    for pod in run_open_pods(&mut fixture, Kind::Job, "check") {
        fixture.fail(&pod);
    }
    fixture.settle();
    assert_eq!(run_to_the_end(&mut fixture, "alarm"), [1]);
    assert!(is_complete(&fixture, "alarm") && !is_complete(&fixture, "check"));
}

#[test]
fn pipeline_nightly() {
    let steps = ["extract", "transform", "load", "report"];
    let mut expected = vec![(Kind::PersistentVolumeClaim, "nightly")];
    expected.extend(steps.map(|step| (Kind::CronJob, step)));
    let mut fixture = apply(
        include_str!("../../../../examples/pipeline-nightly.yaml"),
        &expected,
    );
    fixture.advance(3 * 3_600);
    let waits =
        |step| bosun_core::kinds::job::is_waiting(&fixture.job(&format!("{step}-{}", START_MINUTE + 180)));
    assert_eq!(steps.map(waits), [false, true, true, true]);
}

#[test]
fn cronjob() {
    let mut fixture = apply(
        include_str!("../../../../examples/cronjob.yaml"),
        &[(Kind::CronJob, "every-minute")],
    );
    for minute in 1..=5 {
        fixture.advance(60);
        let due = format!("every-minute-{}", START_MINUTE + minute);
        assert!(jobs_of(&fixture, "every-minute").contains(&due), "no {due}");
        run_to_the_end(&mut fixture, &due);
    }
    let kept: Vec<_> = (3..=5)
        .map(|minute| format!("every-minute-{}", START_MINUTE + minute))
        .collect();
    assert_eq!(jobs_of(&fixture, "every-minute"), kept);
}

#[test]
fn cronjob_forbid() {
    let example = include_str!("../../../../examples/cronjob-forbid.yaml");
    let mut fixture = apply(example, &[(Kind::CronJob, "one-at-a-time")]);
    fixture.advance(60);
    let first = jobs_of(&fixture, "one-at-a-time");
    run_open_pods(&mut fixture, Kind::Job, &first[0]);
    fixture.advance(89);
    assert_eq!(jobs_of(&fixture, "one-at-a-time"), first, "the first still runs");
    assert!(
        fixture
            .reasons(Kind::CronJob, "one-at-a-time")
            .contains(&"JobAlreadyActive")
    );
    run_to_the_end(&mut fixture, &first[0]);
    let second = format!("one-at-a-time-{}", START_MINUTE + 2);
    assert_eq!(
        jobs_of(&fixture, "one-at-a-time"),
        [first[0].clone(), second],
        "the missed one starts late"
    );
}

#[test]
fn cronjob_replace() {
    let example = include_str!("../../../../examples/cronjob-replace.yaml");
    let mut fixture = apply(example, &[(Kind::CronJob, "newest-wins")]);
    for minute in 1..=3 {
        fixture.advance(60);
        fixture.stop_ending();
        let newest = format!("newest-wins-{}", START_MINUTE + minute);
        assert_eq!(jobs_of(&fixture, "newest-wins").join(" "), newest);
        assert_eq!(run_open_pods(&mut fixture, Kind::Job, &newest).len(), 1);
    }
    assert_eq!(fixture.pods().len(), 1, "the pods of the replaced Jobs are gone");
}
