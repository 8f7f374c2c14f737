//! `bosun run`: one command from a file to its end.

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::Signal;
use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::{WAIT, job, seeing_processes};
use crate::program::TestDirectory;

#[test]
fn a_job_is_run_to_its_end_and_accounted_for() {
    let place = TestDirectory::new();
    let output = place.bosun("run examples/job.yaml");
    let lines: Vec<&str> = output
        .stdout
        .lines()
        .filter(|line| line.contains(" | "))
        .collect();
    let said: Vec<&str> = lines
        .iter()
        .filter_map(|line| Some(line.split_once(" | ")?.1))
        .collect();
    let [first, middle @ .., last] = &said[..] else {
        panic!("{output:#?}");
    };
    assert!(first.starts_with("hello from "), "{output:#?}");
    assert_eq!(
        middle,
        ["step 1 of 3 done", "step 2 of 3 done", "step 3 of 3 done"]
    );
    assert_eq!(*last, "goodbye");
    assert!(lines.iter().all(|line| line.starts_with("hello-")), "{output:#?}");
    let row = table_row(&output.stdout, "hello");
    assert_eq!(row[..5], ["Job", "hello", "Completed", "1", "0"]);
    assert!(!output.stderr.to_lowercase().contains("warn"), "{output:#?}");
    // Nothing for a terminal where there is none.
    assert!(!output.stdout.contains('\u{1b}') && !output.stderr.contains('\u{1b}'));
    output.succeeded();
    assert_eq!(place.left_in_tmp(), [""; 0]);
}

#[test]
fn a_failed_host_process_says_why_it_had_no_image() {
    let place = TestDirectory::new();
    for (program, parts) in [
        ("false", ["exit code 1", "--runtime builtin"]),
        ("no-such-program", ["not found on this node", "cannot be pulled"]),
    ] {
        let mut manifest = job("j", "");
        manifest["spec"]["backoffLimit"] = json!(0);
        manifest["spec"]["template"]["spec"]["containers"] =
            json!([{"name": "main", "image": "app", "command": [program]}]);
        let said = place
            .bosun(&format!(
                "run --runtime mixed {}",
                place.file("job.json", manifest.to_string())
            ))
            .failed();
        assert!(parts.iter().all(|part| said.contains(part)), "{said}");
    }
}

#[test]
fn an_unused_image_gives_one_line_and_one_event_for_all_pods() {
    let place = TestDirectory::new();
    let mut cluster = Cluster::not_started();
    cluster.start_with("--runtime mixed");
    for (name, field, class, expected) in [
        ("command", "command", None, &["Normal 1"][..]),
        ("offline", "args", None, &["Warning 1"]),
        ("host", "args", Some("bosun-host"), &[]),
    ] {
        let mut manifest = job(name, "");
        manifest["spec"]["completions"] = json!(3);
        let spec = &mut manifest["spec"]["template"]["spec"];
        spec["containers"] = json!([{"name": "main", "image": "app", field: ["true"]}]);
        spec["runtimeClassName"] = json!(class);
        let file = place.file("job.json", manifest.to_string());
        let output = place.bosun(&format!("run --server {} {file}", cluster.address()));
        assert_eq!(
            output.stderr.matches("bosun-image").count(),
            expected.len(),
            "{output:#?}"
        );
        output.succeeded();
        let events = cluster.get(&format!(
            "events --field-selector reason=ImageNotUsed,involvedObject.name={name}"
        ));
        let events = events["items"].as_array().unwrap().iter();
        let events: Vec<String> = events
            .map(|event| format!("{} {}", event["type"].as_str().unwrap(), event["count"]))
            .collect();
        assert_eq!(events, expected);
    }
    for (runtime, lines) in [("mixed", 1), ("process", 0)] {
        let output = place.bosun(&format!("run --runtime {runtime} --image app -- echo hello"));
        assert_eq!(output.stderr.matches("bosun-image").count(), lines, "{output:#?}");
        assert_eq!(output.succeeded().trim(), "hello");
    }
}

#[test]
fn a_pod_that_names_an_image_does_not_run_on_the_host() {
    let place = TestDirectory::new();
    let file = place.file("kept", "");
    let mut manifest = job("j", &format!("rm '{file}'"));
    manifest["spec"]["activeDeadlineSeconds"] = json!(2);
    manifest["spec"]["template"]["spec"]["containers"][0]["image"] = json!("app");
    place
        .bosun(&format!("run {}", place.file("job.json", manifest.to_string())))
        .failed();
    assert!(place.path("kept").exists());
}

#[test]
fn up_runs_images_unless_its_directory_has_used_another_runtime_which_status_then_names() {
    let mut cluster = Cluster::not_started();
    for (options, expected) in [
        ("", "builtin"),
        ("--runtime mixed", "mixed"),
        ("", "mixed kept-mixed"),
        ("--runtime process", ""),
        ("", ""),
    ] {
        cluster.start_with(options);
        // The Node may still be that of the run before.
        crate::program::spin("the runtime", || {
            let node = cluster.ok("get nodes -o json");
            let mut declared = vec!["builtin", "mixed", "kept-mixed"];
            declared.retain(|name| node.contains(&format!("bosun.dev/{name}-runtime")));
            declared.join(" ") == expected
        });
        assert_eq!(
            cluster.bosun("status").stdout.contains("MixedRuntime"),
            expected.contains("kept")
        );
        cluster.stop();
    }
}

#[test]
fn six_pieces_of_work_are_done_once_each() {
    let output = TestDirectory::new()
        .start_with("run examples/job-parallel.yaml", Some("127.0.0.1:1"), "")
        .end();
    assert!(output.stderr.contains("not BOSUN_SERVER"), "{output:#?}");
    for piece in 0..6 {
        for what in ["begins", "is done"] {
            let line = format!("piece {piece} {what}");
            assert_eq!(output.stdout.matches(&line).count(), 1, "{line}: {output:#?}");
        }
    }
    let row = table_row(&output.stdout, "six-pieces");
    assert_eq!(row[..5], ["Job", "six-pieces", "Completed", "6", "0"]);
    output.succeeded();
}

/// After `bosun run FILE 9>lock`, containers and their supervisor still held the lock.
#[test]
fn descriptors_of_the_caller_reach_neither_supervisor_nor_container() {
    let place = TestDirectory::new();
    let held = std::fs::File::create(place.path("held-by-caller")).expect("a file");
    fcntl_setfd(&held, FdFlags::empty()).expect("what is started from here on inherits it");
    let look = format!(
        "ls -l /proc/self/fd; echo parent $PPID; until [ -e {} ]; do sleep 0.05; done",
        place.path("seen").display()
    );
    let manifest = place.file("look.yaml", seeing_processes(job("look", &look)).to_string());
    let mut run = place.start(&format!("run {manifest}"));
    // From outside, because a container with a user namespace may not read the descriptors of its supervisor.
    let line = run.until("| parent ");
    let supervisor = line.split_whitespace().last().expect("a process id");
    let descriptors = std::fs::read_dir(format!("/proc/{supervisor}/fd")).expect("the supervisor runs");
    let files: Vec<_> = descriptors
        .flat_map(|entry| std::fs::read_link(entry?.path()))
        .collect();
    assert!(
        !files.is_empty() && !files.iter().any(|file| file.ends_with("held-by-caller")),
        "{files:?}"
    );
    place.file("seen", "");
    let said = run.end().succeeded();
    assert!(
        said.contains("pipe:") && !said.contains("held-by-caller"),
        "{said}"
    );
}

#[test]
fn a_failure_names_pod_reason_exit_code_and_last_lines() {
    let place = TestDirectory::new();
    let fine = place.file("fine.yaml", job("fine", "echo all good").to_string());
    let wrong = place.file(
        "wrong.yaml",
        job("wrong", "echo one; echo two >&2; exit 3").to_string(),
    );
    let output = place.bosun(&format!("run {fine} {wrong}"));
    assert_eq!(table_row(&output.stdout, "fine")[2], "Completed");
    assert_eq!(
        table_row(&output.stdout, "wrong")[2..4],
        ["Failed", "(BackoffLimitExceeded)"]
    );
    assert_eq!(output.code, Some(1));
    output.refused(&[
        "wrong",
        "pod wrong-",
        "BackoffLimitExceeded",
        "exit code 3",
        "| one",
        "| two",
    ]);
    assert_eq!(place.left_in_tmp(), [""; 0]);
}

#[test]
fn what_is_refused_is_told_and_the_rest_runs() {
    let place = TestDirectory::new();
    let fine = place.file("fine.yaml", job("fine", "true").to_string());
    let wrong = place.file(
        "wrong.yaml",
        "apiVersion: batch/v1\nkind: Job\nmetadata:\n  nmae: x\n",
    );
    let mut negative = job("negative", "true");
    negative["spec"]["parallelism"] = json!(-1);
    let negative = place.file("negative.yaml", negative.to_string());
    let output = place.bosun(&format!("run {wrong} {negative} {fine}"));
    assert_eq!(table_row(&output.stdout, "fine")[2], "Completed");
    assert_eq!(output.code, Some(1));
    output.refused(&[
        "wrong.yaml:4: Job not run",
        "nmae",
        "name",
        "negative.yaml",
        "spec.parallelism",
        "1 document was not run",
    ]);
    // Nothing runs when a file is not there, which is rather a misspelt name.
    let mark = place.path("mark");
    let touch = job("touch", &format!("touch {}", mark.display())).to_string();
    let touch = place.file("touch.yaml", touch);
    place
        .bosun(&format!("run {touch} missing.yaml"))
        .refused(&["missing.yaml: there is no such file"]);
    assert!(!mark.exists());
    assert_eq!(place.left_in_tmp(), [""; 0]);
}

#[test]
fn what_only_the_server_can_refuse_is_told_with_its_file() {
    let place = TestDirectory::new();
    let mut negative = job("negative", "true");
    negative["spec"]["parallelism"] = json!(-1);
    let file = place.file("negative.yaml", negative.to_string());
    let data = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "data"}});
    let data = place.file("data.yaml", data.to_string());
    // Together with something that does not end, the run waited until it was interrupted.
    for files in [file.clone(), format!("{data} {file}")] {
        let output = place.bosun(&format!("run {files}"));
        assert_eq!(output.code, Some(1), "{output:#?}");
        output.refused(&["negative.yaml", "spec.parallelism"]);
    }
    assert_eq!(place.left_in_tmp(), [""; 0]);
}

#[test]
fn a_run_in_an_existing_cluster_leaves_its_objects_there() {
    let cluster = Cluster::up();
    let file = cluster
        .place
        .file("job.yaml", job("there", "echo done").to_string());
    let line = format!("run --server {} {file}", cluster.address());
    let told = cluster.place.bosun(&line).succeeded();
    assert_eq!(table_row(&told, "there")[2], "Completed");
    assert_eq!(cluster.get("job/there")["status"]["succeeded"], 1);
    cluster.place.bosun(&line).refused(&[
        "job.batch/there is in this cluster and has ended already",
        "bosun delete",
    ]);
}

#[test]
fn a_server_killed_in_the_middle_is_told_and_fails_the_run() {
    let mut cluster = Cluster::up();
    let file = cluster.place.file(
        "job.yaml",
        job("long", &format!("echo begun; {WAIT}")).to_string(),
    );
    let mut run = cluster
        .place
        .start(&format!("run --server {} {file}", cluster.address()));
    run.until("| begun");
    cluster.kill_9();
    run.end().refused(&["error: ", cluster.address()]);
}

#[test]
fn an_interrupted_run_stops_its_containers_and_cleans_up() {
    let place = TestDirectory::new();
    let mark = place.path("stopped");
    let script = format!("trap 'touch {}; exit 0' TERM; echo begun; {WAIT}", mark.display());
    let file = place.file("job.yaml", job("long", &script).to_string());
    let mut run = place.start(&format!("run {file}"));
    run.until("| begun");
    run.signal(Signal::INT);
    let output = run.end();
    assert_eq!(output.code, Some(1), "{output:#?}");
    output.failed();
    assert!(mark.exists(), "the container was not asked to stop");
    assert_eq!(place.left_in_tmp(), [""; 0]);
}

/// The words of a row of the final table.
#[track_caller]
fn table_row<'a>(stdout: &'a str, name: &str) -> Vec<&'a str> {
    let rows = stdout
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>());
    let mut found = rows.filter(|row| row.first() == Some(&"Job") && row.get(1) == Some(&name));
    found
        .next()
        .unwrap_or_else(|| panic!("no row for {name} in:\n{stdout}"))
}
