//! What golden scripts cannot set up: Jobs of other hands, stored texts that nobody can read any more, many at once.

use bosun_core::kinds;
use bosun_core::plan::PLAN_OBJECTS_MAX;
use bosun_core::state::Write;
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::{Key, Kind, Object, Resource};

use crate::Fixture;

/// A CronJob `c` whose Jobs run nothing, so that they stay active and cost little; `more` goes into its spec.
fn apply(fixture: &mut Fixture, schedule: &str, more: &str) {
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: c}}, spec: {{schedule: '{schedule}', {more} jobTemplate: \
         {{spec: {{parallelism: 0, completions: 1, template: {{spec: {{restartPolicy: Never, containers: [{{name: c, image: \
         busybox, command: [date]}}]}}}}}}}}}}}}"
    ));
}

/// A CronJob `c` whose runs wait for each other. The first one runs.
fn with_queue() -> Fixture {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "* * * * *", "concurrencyPolicy: Forbid,");
    fixture.update::<CronJob>("c", |cron_job| {
        let annotations = &mut cron_job.metadata_mut().annotations;
        annotations.insert("bosun.dev/on-overlap".into(), "queue".into());
    });
    fixture.advance(60);
    fixture
}

fn active(fixture: &Fixture) -> Vec<String> {
    let status = fixture.cron_job("c").status.unwrap_or_default();
    status.active.into_iter().map(|listed| listed.name).collect()
}

fn jobs(fixture: &Fixture) -> usize {
    fixture.snapshot().count(Kind::Job)
}

/// A Job that names the CronJob as its controller, as `bosun create job --from` makes it.
fn add_owned_job(fixture: &mut Fixture, name: &str) {
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: {name}}}, spec: {{parallelism: 0, completions: 1, template: \
         {{spec: {{restartPolicy: Never, containers: [{{name: c, image: busybox, command: [date]}}]}}}}}}}}"
    ));
    let owner = fixture.cron_job("c");
    fixture.update::<Job>(name, |job| {
        job.metadata_mut().owner_references =
            vec![kinds::controller_reference(Kind::CronJob, owner.metadata())].into();
    });
}

/// Puts something into the state that admission would refuse, as an older version may have stored it.
fn store(fixture: &mut Fixture, change: impl FnOnce(&mut CronJob)) {
    let stored = Object::from(fixture.cron_job("c"));
    let mut changed = fixture.cron_job("c");
    change(&mut changed);
    assert!(fixture.execute(vec![Write::replace(&stored, changed)]).is_ok());
    fixture.settle();
}

#[test]
fn an_owned_job_of_the_name_that_is_due_is_the_run_and_counts_as_active() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "* * * * *", "concurrencyPolicy: Forbid,");
    add_owned_job(&mut fixture, "c-29453761");
    fixture.advance(60);
    assert_eq!(active(&fixture), ["c-29453761"]);
    fixture.advance(60);
    assert_eq!(jobs(&fixture), 1, "it forbids the next");
}

#[test]
fn more_jobs_than_a_plan_holds_are_replaced_in_parts_and_the_new_one_comes_last() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "* * * * *", "");
    let count = PLAN_OBJECTS_MAX + 20;
    fixture.advance(60 * i64::try_from(count).expect("a small number"));
    assert_eq!(active(&fixture).len(), count);
    apply(&mut fixture, "* * * * *", "concurrencyPolicy: Replace,");
    fixture.advance(60);
    assert_eq!((active(&fixture).len(), jobs(&fixture)), (1, 1));
}

#[test]
fn a_manifest_without_the_controllers_annotation_does_not_bring_back_due_times_before_it() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "0 12 * * *", "");
    fixture.advance(11 * 3_600);
    apply(&mut fixture, "30 10 * * *", "");
    fixture.advance(60);
    assert_eq!(jobs(&fixture), 0);
}

#[test]
fn a_leader_whose_clock_was_a_year_ahead_stops_no_schedule() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "* * * * *", "");
    let next_year = fixture.now().plus_seconds(365 * 86_400);
    store(&mut fixture, |cron_job| {
        let record = format!("{next_year} UTC * * * * *");
        let metadata = cron_job.metadata_mut();
        metadata.creation_timestamp = Some(next_year);
        metadata
            .annotations
            .insert("bosun.dev/schedule-since".into(), record);
        cron_job.status.get_or_insert_default().last_schedule_time = Some(next_year);
    });
    fixture.advance(120);
    assert_eq!(active(&fixture), ["c-29453761", "c-29453762"]);
}

/// The earlier Jobs are deleted, so only the record tells that they have run.
#[test]
fn a_leader_whose_clock_is_hours_behind_repeats_no_run() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "* * * * *", "");
    let last_run = fixture.now().plus_seconds(5 * 3_600);
    store(&mut fixture, |cron_job| {
        let record = format!("{last_run} UTC * * * * *");
        let annotations = &mut cron_job.metadata_mut().annotations;
        annotations.insert("bosun.dev/schedule-since".into(), record);
        cron_job.status.get_or_insert_default().last_schedule_time = Some(last_run);
    });
    fixture.advance(120);
    assert_eq!(jobs(&fixture), 0);
}

/// As a leader whose clock is 23 hours ahead leaves it.
fn store_run_of_tomorrow(fixture: &mut Fixture) {
    let tomorrow = fixture.now().plus_seconds(23 * 3_600);
    store(fixture, |cron_job| {
        let record = format!("{tomorrow} UTC * * * * *");
        let annotations = &mut cron_job.metadata_mut().annotations;
        annotations.insert("bosun.dev/schedule-since".into(), record);
        cron_job.status.get_or_insert_default().last_schedule_time = Some(tomorrow);
    });
}

#[test]
fn a_schedule_goes_on_at_once_after_a_clock_was_corrected_if_its_jobs_show_what_has_run() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "* * * * *", "");
    fixture.advance(60);
    store_run_of_tomorrow(&mut fixture);
    fixture.change_leader();
    fixture.advance(120);
    assert_eq!(active(&fixture), ["c-29453761", "c-29453762", "c-29453763"]);
    let cron_job = fixture.cron_job("c");
    assert!(
        !cron_job
            .metadata()
            .annotations
            .contains_key("bosun.dev/schedule-resumes")
    );
}

#[test]
fn a_schedule_without_such_jobs_goes_on_after_five_minutes() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "* * * * *", "");
    store_run_of_tomorrow(&mut fixture);
    fixture.advance(299);
    assert_eq!(jobs(&fixture), 0);
    fixture.change_leader();
    fixture.advance(121);
    assert_eq!(active(&fixture), ["c-29453766", "c-29453767"]);
}

#[test]
fn a_deadline_that_reaches_back_beyond_the_calendar_is_no_deadline() {
    for deadline in [i64::MAX, i64::MAX / 1_000, 9_000_000_000_000] {
        let mut fixture = Fixture::with_node();
        apply(
            &mut fixture,
            "* * * * *",
            &format!("startingDeadlineSeconds: {deadline},"),
        );
        fixture.advance(90);
        assert_eq!((active(&fixture).len(), jobs(&fixture)), (1, 1));
    }
}

#[test]
fn what_waited_and_has_run_is_not_run_again_whatever_is_written_there() {
    let mut fixture = with_queue();
    fixture.delete(&Key::new(Kind::Job, "default", "c-29453761"), Some("Background"));
    let queued = "2026-01-01T00:01:00Z".to_owned();
    store(&mut fixture, |cron_job| {
        let annotations = &mut cron_job.metadata_mut().annotations;
        annotations.insert("bosun.dev/queued".into(), queued);
    });
    assert_eq!(jobs(&fixture), 0);
    fixture.advance(60);
    assert_eq!(active(&fixture), ["c-29453762"]);
}

#[test]
fn a_leader_whose_clock_was_a_year_ahead_empties_no_queue() {
    let mut fixture = with_queue();
    let next_year = fixture.now().plus_seconds(365 * 86_400);
    store(&mut fixture, |cron_job| {
        cron_job.status.get_or_insert_default().last_schedule_time = Some(next_year);
    });
    fixture.advance(120);
    let cron_job = fixture.cron_job("c");
    let queued = &cron_job.metadata().annotations["bosun.dev/queued"];
    assert_eq!(queued.split(' ').count(), 2, "{queued}");
}

#[test]
fn the_last_result_stays_when_its_job_is_deleted() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "* * * * *", "failedJobsHistoryLimit: 0,");
    fixture.advance(60);
    fixture.update::<Job>("c-29453761", |job| {
        job.spec.get_or_insert_default().active_deadline_seconds = Some(1);
    });
    fixture.advance(2);
    assert_eq!(jobs(&fixture), 0);
    let cron_job = fixture.cron_job("c");
    let result = &cron_job.metadata().annotations["bosun.dev/last-result"];
    assert!(result.ends_with("Z Failed c-29453761"), "{result}");
}

#[test]
fn a_job_that_never_started_is_pruned_last() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "0 0 1 1 *", "failedJobsHistoryLimit: 1,");
    for name in ["a", "b"] {
        add_owned_job(&mut fixture, name);
        fixture.settle();
        fixture.update::<Job>(name, |job| {
            job.spec.get_or_insert_default().active_deadline_seconds = Some(1);
        });
    }
    // As if a had failed before it was seen.
    let stored = Object::from(fixture.job("a"));
    let mut unseen = fixture.job("a");
    unseen.status.get_or_insert_default().start_time = None;
    unseen.spec.get_or_insert_default().managed_by = Some("example.com/other".into());
    let failed = bosun_proto::batch_v1::JobCondition {
        r#type: "Failed".into(),
        status: "True".into(),
        ..Default::default()
    };
    unseen.status.get_or_insert_default().conditions = vec![failed];
    assert!(fixture.execute(vec![Write::replace(&stored, unseen)]).is_ok());
    fixture.advance(5);
    let left: Vec<String> = fixture
        .snapshot()
        .all::<Job>(None)
        .map(|job| job.metadata().name.clone())
        .collect();
    assert_eq!(left, ["a"]);
}

#[test]
fn each_thing_that_keeps_it_from_running_is_said_once() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "0 0 1 1 *", "");
    add_owned_job(&mut fixture, "by-hand");
    fixture.settle();
    let spec = |cron_job: &mut CronJob, schedule: &str, zone: Option<&str>| {
        let spec = cron_job.spec.get_or_insert_default();
        spec.schedule = schedule.into();
        spec.time_zone = zone.map(str::to_owned);
    };
    store(&mut fixture, |cron_job| {
        spec(cron_job, "* * * * *", Some("Mars/Base"));
    });
    store(&mut fixture, |cron_job| spec(cron_job, "now and then", None));
    store(&mut fixture, |cron_job| spec(cron_job, "0 0 30 2 *", None));
    fixture.advance(3_600);
    let expected = [
        "UnexpectedJob",
        "UnknownTimeZone",
        "UnparseableSchedule",
        "InvalidSchedule",
    ];
    assert_eq!(fixture.reasons(Kind::CronJob, "c"), expected);
    assert_eq!(jobs(&fixture), 1);
}

#[test]
fn a_run_that_somebody_has_asked_for_is_no_warning() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "0 0 1 1 *", "");
    let uid = fixture.cron_job("c").metadata().uid.clone();
    fixture.apply(&format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: now, annotations: {{cronjob.kubernetes.io/instantiate: manual}}, \
         ownerReferences: [{{apiVersion: batch/v1, kind: CronJob, name: c, uid: {uid}, controller: true}}]}}, spec: {{parallelism: 0, \
         completions: 1, template: {{spec: {{restartPolicy: Never, containers: [{{name: c, image: busybox, command: [date]}}]}}}}}}}}"
    ));
    fixture.settle();
    assert_eq!(fixture.reasons(Kind::CronJob, "c"), ["ManualJob"]);
}

#[test]
fn with_a_queue_the_starts_that_were_missed_are_told_too() {
    let mut fixture = Fixture::with_node();
    fixture.apply(
        "{apiVersion: batch/v1, kind: CronJob, metadata: {name: c, annotations: {bosun.dev/on-overlap: queue=2}}, spec: \
         {schedule: '0 * * * *', concurrencyPolicy: Forbid, jobTemplate: {spec: {template: {spec: {restartPolicy: Never, \
         containers: [{name: c, image: busybox, command: [date]}]}}}}}}",
    );
    fixture.advance(60);
    // Nobody leads for three hours.
    fixture.let_time_pass(3 * 3_600);
    fixture.change_leader();
    fixture.settle();
    let reasons = fixture.reasons(Kind::CronJob, "c");
    let skipped = reasons
        .iter()
        .filter(|reason| **reason == "SkippedSchedule")
        .count();
    assert_eq!(skipped, 2, "{reasons:?}");
    assert_eq!(jobs(&fixture), 1);
}

#[test]
fn a_template_that_makes_no_valid_job_makes_none() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "* * * * *", "");
    store(&mut fixture, |cron_job| {
        let template = cron_job
            .spec
            .get_or_insert_default()
            .job_template
            .get_or_insert_default();
        template.spec.get_or_insert_default().parallelism = Some(-1);
    });
    fixture.advance(120);
    assert_eq!(
        fixture.reasons(Kind::CronJob, "c"),
        ["FailedCreate", "FailedCreate"]
    );
    assert_eq!(jobs(&fixture), 0);
}

#[test]
fn a_stop_signal_that_older_releases_accepted_prevents_no_job() {
    let mut fixture = Fixture::with_node();
    apply(&mut fixture, "* * * * *", "");
    store(&mut fixture, |cron_job| {
        let template = cron_job
            .spec
            .get_or_insert_default()
            .job_template
            .get_or_insert_default();
        let pods = template
            .spec
            .get_or_insert_default()
            .template
            .get_or_insert_default();
        let container = &mut pods.spec.get_or_insert_default().containers[0];
        // Without spec.os.name, which admission asks for now.
        container.lifecycle.get_or_insert_default().stop_signal = Some("SIGUSR1".into());
    });
    fixture.advance(60);
    assert_eq!(jobs(&fixture), 1);
}
