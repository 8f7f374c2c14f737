//! Hanging runs, loops of evictions, quoted output, and which messages never wait.

use bosun_controllers::notifications::last_lines;

use super::*;

fn evict(fixture: &mut Fixture) {
    run_on(fixture, "n1");
    let pods = fixture.pods();
    let name = &pods
        .iter()
        .find(|found| pod::is_active(found))
        .expect("a pod")
        .metadata()
        .name;
    let (now, before) = (fixture.now(), fixture.snapshot().version());
    fixture.report(name, true, |_, status| {
        status.phase = pod::phase::FAILED.into();
        status.reason = pod::EVICTED.into();
        status.message = format!("its volume has {before} bytes");
        status
            .conditions
            .iter_mut()
            .for_each(|said| said.status = "False".into());
        for container in &mut status.container_statuses {
            let state = container.state.get_or_insert_default();
            state.running = None;
            state.terminated.get_or_insert_default().exit_code = 137;
            state.terminated.get_or_insert_default().finished_at = Some(now);
        }
    });
    run_on(fixture, "n1");
}

#[test]
fn a_hang_is_told_within_a_minute_however_many_messages_came_before() {
    let mut fixture = fixture(TEAM);
    start_hourly(&mut fixture, "concurrencyPolicy: Forbid");
    fixture.advance(3_604 - fixture.now().as_millis() / 1_000 % 3_600);
    end_run(&mut fixture, 0);
    // The run of the second hour hangs.
    fixture.update::<CronJob>("hourly", |found| {
        let annotations = &mut found.metadata_mut().annotations;
        annotations.insert("bosun.dev/expected-duration".into(), "2h".into());
    });
    fixture.advance(3 * 3_600 - 4 - 900);
    fail_jobs(&mut fixture, 15);
    let told = messages_within(&mut fixture, 60).concat();
    assert!(told.contains("CronJob default/hourly runs too long"), "{told}");
    assert!(
        told.contains("should take at most 120m; later runs wait for it"),
        "{told}"
    );
    end_run(&mut fixture, 0);
    end_run(&mut fixture, 0);
    assert!(
        messages(&mut fixture, 12)
            .concat()
            .contains("no longer runs too long")
    );
}

/// Lets one Job fail each minute, so that the pauses between messages grow.
fn fail_jobs(fixture: &mut Fixture, minutes: usize) {
    for number in 0..minutes {
        let name = format!("j{number}");
        start(fixture, &name);
        end(fixture, &name, 1);
        messages(fixture, 1);
    }
}

#[test]
fn a_dead_node_neither_waits_behind_failed_jobs_nor_finds_the_list_full() {
    let mut fixture = fixture(CENTRAL);
    fail_jobs(&mut fixture, 15);
    for number in 0..PROBLEMS_MAX {
        start(&mut fixture, &format!("k{number}"));
        end(&mut fixture, &format!("k{number}"), 1);
    }
    assert_eq!(messages_within(&mut fixture, 10), [""; 0]);
    kill_n1(&mut fixture);
    let told = messages_within(&mut fixture, 45).concat();
    assert!(
        told.lines()
            .nth(1)
            .is_some_and(|line| line.starts_with("- Node n1")),
        "{told}"
    );
}

#[test]
fn a_loop_of_evictions_is_one_outage_and_a_single_eviction_is_none() {
    for workload in ["Deployment web", "StatefulSet web", "DaemonSet web"] {
        let mut fixture = fixture(TEAM);
        add(&mut fixture, workload, MAIN);
        fixture.advance(20);
        evict(&mut fixture);
        assert_eq!(messages(&mut fixture, 2), [""; 0], "{workload}");
        let mut told = Vec::new();
        for _ in 0..8 {
            evict(&mut fixture);
            told.extend(messages_within(&mut fixture, 20));
        }
        told.extend(messages(&mut fixture, 3));
        let kind = workload.trim_end_matches(" web");
        let expected = ["keeps being evicted", "is no longer evicted"]
            .map(|words| format!("{kind} default/web {words}"));
        assert_eq!(titles(&told), expected);
    }
}

#[test]
fn the_message_about_an_evicted_job_begins_with_the_eviction() {
    let mut fixture = fixture(TEAM);
    start(&mut fixture, "report");
    evict(&mut fixture);
    let told = messages(&mut fixture, 1).concat();
    assert!(
        told.starts_with("Job default/report has failed\nEvicted: its volume has"),
        "{told}"
    );
}

#[test]
fn a_message_quotes_the_last_line_only_if_asked_and_does_not_wait_long_for_it() {
    let mut fixture = fixture(TEAM);
    let fail = |fixture: &mut Fixture, name: &str| {
        fixture.advance(1_500);
        start(fixture, name);
        end(fixture, name, 1);
        fixture.advance(2);
        last_lines::wanted(&fixture.snapshot(), fixture.now())
    };
    assert!(fail(&mut fixture, "a").is_empty());
    fixture.apply(&TEAM.replace("chat", "chat, includeOutput: true"));
    messages(&mut fixture, 1);

    let wanted = fail(&mut fixture, "b");
    assert!(wanted.len() == 1 && wanted[0].pod.starts_with("b-"), "{wanted:?}");
    assert_eq!(messages_within(&mut fixture, 2), [""; 0]);
    let write = last_lines::record(&fixture.snapshot(), &wanted[0], "first\n50%\rdisk\u{1b}full\n\n");
    record(&mut fixture, write);
    let told = messages_within(&mut fixture, 1).concat();
    assert!(told.contains("Last line: \"disk full\". See"), "{told}");

    fail(&mut fixture, "c");
    let told = messages_within(&mut fixture, 8).concat();
    assert!(
        told.contains("default/c has failed") && !told.contains("Last line"),
        "{told}"
    );
}
