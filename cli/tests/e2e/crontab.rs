//! `bosun import crontab`.

use serde_json::Value;

use crate::cluster::Cluster;
use crate::program::{Output, TestDirectory, spin, text};

const EXAMPLE: &str = include_str!("../../../examples/crontab");

fn import(options: &str, crontab: impl AsRef<[u8]>) -> Output {
    import_in(&TestDirectory::new(), options, crontab)
}

fn import_in(place: &TestDirectory, options: &str, crontab: impl AsRef<[u8]>) -> Output {
    let file = place.file("tab", crontab);
    place.bosun(&format!(
        "import crontab {file} --time-zone Asia/Tokyo --any-node {options}"
    ))
}

/// One field of each CronJob.
fn fields(manifests: &str, pointer: &str) -> Vec<Value> {
    let documents = bosun_yaml::documents(manifests).expect("YAML");
    documents
        .iter()
        .map(bosun_yaml::YamlNode::to_json)
        .filter(|object| object["kind"] == "CronJob")
        .map(|object| object.pointer(pointer).cloned().unwrap_or_default())
        .collect()
}

#[test]
fn commands_print_what_they_print_under_cron() {
    let variables =
        "A = two  words  \nB=\"  quoted\"\nC='$A $(A) $$' \nD=x # no comment\nE=\"\"\nHOME=/usr\n";
    let cases = [
        (
            r#"echo "[$A] [$B] [$C] [$D] [$E]""#,
            "[two  words] [  quoted] [$A $(A) $$] [x # no comment] []\n",
        ),
        (r"echo 100\% $PWD $SHELL # comment", "100% /usr /bin/sh\n"),
        (r"cat%one%%t\%wo $A \x%", "one\n\nt%wo $A \\x\n"),
        (r"cat%a\\%b\", "a\\%b\\\n"),
        ("seq 300000 | tail -n 1 & # comment", "300000\n"),
        // Background work of a script, and work that leaves the process group.
        (
            "sh -c 'tail -s 0.2 --pid $$ -f /dev/null && echo sent &'",
            "sent\n",
        ),
        ("setsid -f sh -c 'seq 3000000 | tail -n 1'", "3000000\n"),
    ];
    let cluster = Cluster::up();
    for (number, (command, expected)) in cases.iter().enumerate() {
        cluster.apply(
            import(
                &format!("--name c{number}"),
                format!("{variables}@yearly {command}"),
            )
            .succeeded(),
        );
        let name = cluster.name(&format!("cronjobs -l bosun.dev/crontab=c{number}"));
        cluster.ok(&format!("create job {name} --from=cronjob/{name}"));
        cluster.wait(&format!("job/{name}"), "condition=Complete");
        assert_eq!(cluster.ok(&format!("logs job/{name}")), *expected);
    }
}

#[test]
fn a_daemon_is_ended_with_an_event_or_with_its_pod() {
    let cluster = Cluster::up();
    let crontab =
        "@yearly setsid -f tail -f /etc/passwd\nBOSUN_BACKGROUND_SECONDS=0\n@yearly tail -f /dev/null &";
    cluster.apply(import("", crontab).succeeded());
    cluster.ok("create job late --from=cronjob/tab-tail");
    cluster.wait("job/late", "condition=Failed");
    cluster.begin("get events --watch").until("BackgroundKilled");

    cluster.ok("create job stopped --from=cronjob/tab-setsid");
    let pod = cluster.wait_pod_of("stopped");
    cluster.wait_line(&pod, ":");
    cluster.ok(&format!("delete pod {pod} --grace-period 3000"));
}

#[test]
fn a_cron_job_from_another_source_is_not_overwritten() {
    let cluster = Cluster::of_server_alone();
    let shop = TestDirectory::new();
    cluster.apply(import_in(&shop, "", "@yearly echo shop").succeeded());
    cluster.apply(import_in(&shop, "", "@monthly echo shop").succeeded());
    let blog = import("", "@yearly echo blog").succeeded();
    cluster
        .pipe("apply -f -", &blog)
        .refused(&[&text(&shop.path("tab")), "--name"]);
    assert_eq!(cluster.get("cronjob/tab-echo")["spec"]["schedule"], "@monthly");
    // Now it is like the import of an older release.
    cluster.ok("annotate cronjob tab-echo bosun.dev/crontab-source-");
    cluster.apply(&blog);

    cluster.ok("create cronjob tab-date --schedule @yearly -- date");
    cluster
        .pipe("apply -f -", import("", "@yearly date").succeeded())
        .refused(&["was not imported"]);
}

#[test]
fn commands_without_an_image_stay_on_this_machine() {
    let node = "/spec/jobTemplate/spec/template/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution\
                /nodeSelectorTerms/0/matchFields/0/values/0";
    let cluster = Cluster::of_server_alone();
    let import = |options: &str| {
        cluster.pipe(
            &format!("import crontab - --name a --time-zone UTC {options}"),
            "@daily a",
        )
    };
    import("").refused(&["not a node", "--node NAME", "--any-node"]);
    for (options, expected) in [
        ("--any-node", Value::Null),
        ("--image a", Value::Null),
        ("--node b", "b".into()),
    ] {
        assert_eq!(fields(&import(options).succeeded(), node), [expected]);
    }

    let _agent = cluster.start_agent_of("renamed", "agent");
    spin("the node", || cluster.names("nodes").len() == 1);
    let manifests = import("").succeeded();
    assert_eq!(fields(&manifests, node), ["renamed"]);
    let hostname = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .to_lowercase();
    let source = fields(&manifests, "/metadata/annotations/bosun.dev~1crontab-source");
    assert!(source[0].as_str().unwrap().ends_with(&format!(" on {hostname}")));

    // No server listens on this port.
    let output = import("--server 127.0.0.1:1");
    assert!(output.stderr.contains("cannot look up"), "{output:?}");
    assert_eq!(fields(&output.succeeded(), node), [hostname]);
}

#[test]
fn schedules_and_zones_are_translated() {
    let crontab = "0 1 * * 5-7 a\n-0 1 7 JUL Mon-7/2 a\nCRON_TZ=Europe/Berlin\n@daily a\nCRON_TZ=\"\"\n9~9 07 */2 * 7 a";
    let manifests = import("", crontab).succeeded();
    assert_eq!(
        fields(&manifests, "/spec/schedule"),
        ["0 1 * * 5,6,0", "0 1 7 JUL 1,3,5,0", "@daily", "9 07 */2 * 0"]
    );
    assert_eq!(
        fields(&manifests, "/spec/timeZone")[1..],
        ["Asia/Tokyo", "Europe/Berlin", "Asia/Tokyo"]
    );
    assert_eq!(
        fields(&manifests, "/metadata/annotations/bosun.dev~1schedule-rules")[0],
        "cron"
    );
    let annotations = fields(&manifests, "/metadata/annotations");
    assert_eq!(
        annotations[0].as_object().unwrap().len(),
        2,
        "only the rules and the source"
    );
    let manifests = import("", "0 3 * * sat-sun a\n0 3 * * 2,5-0 a\n0 3 * * sun-sun a").succeeded();
    assert_eq!(
        fields(&manifests, "/spec/schedule"),
        ["0 3 * * 6,0", "0 3 * * 2,5,6,0", "0 3 * * sun-sun"]
    );
}

#[test]
fn a_file_may_come_from_any_editor() {
    let place = TestDirectory::new();
    let plain = import_in(&place, "", EXAMPLE).succeeded();
    assert_eq!(
        fields(&plain, "/metadata/name"),
        ["tab-echo", "tab-date", "tab-sort", "tab-df"]
    );
    let windows = format!("\u{feff}{}", EXAMPLE.replace('\n', "\r\n"));
    for bytes in [
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.into_bytes(),
        EXAMPLE.replace('\n', "\r").into_bytes(),
        [&b"# caf\xe9\n"[..], EXAMPLE.trim_end().as_bytes()].concat(),
    ] {
        assert_eq!(
            fields(&import_in(&place, "", bytes).succeeded(), ""),
            fields(&plain, "")
        );
    }
}

#[test]
fn a_line_that_is_left_out_is_named_and_the_rest_is_kept() {
    for (line, why) in [
        ("@reboot a", "@reboot"),
        ("61 * * * * a", "61"),
        ("5/10 * * * * a", "5-59/10"),
        ("0 0 * * sat-mon a", "backwards"),
        ("0 0 30 2 * a", "never"),
        ("0 0 * * * * a", "more than five"),
        ("0 0 * * *", "a command"),
        ("export A=b", "export"),
        ("A=\"b\" # c", "quotes"),
    ] {
        let output = import("", format!("# first\n{line}\n@daily kept\n"));
        assert_eq!(fields(&output.stdout, "/metadata/name"), ["tab-kept"]);
        output.refused(&["line 2 is left out", why]);
    }
    import("", "CRON_TZ=Mars\n@daily a").refused(&["line 2", "CRON_TZ", "Mars"]);
    import("", "# nothing").refused(&["nothing to import"]);
}

#[test]
fn system_crontabs_name_their_users() {
    let user = "/spec/jobTemplate/spec/template/spec/securityContext/runAsUser";
    assert_eq!(
        fields(&import("", "@daily root a\n@daily nobody b").succeeded(), user),
        [0, 65_534]
    );
    import("", "@daily nobody b").refused(&["--system", "--user"]);
    let warnings = import(
        "",
        "@daily no-such-user /bin/sh a\n@daily umask 077; a\n@daily cat a",
    )
    .stderr;
    assert!(
        warnings.contains("line 1: \"no-such-user\"") && warnings.matches("--system").count() == 1,
        "{warnings}"
    );
    import("--system", "@daily no-such-user b").refused(&["line 1", "no-such-user"]);
    let place = TestDirectory::new();
    std::fs::create_dir(place.path("cron.d")).unwrap();
    place.file("cron.d/db", "@daily nobody dump");
    place.file("cron.d/db~", "@daily nobody old");
    let output = place.bosun(&format!(
        "import crontab {} --time-zone UTC --node n1",
        text(&place.path("cron.d"))
    ));
    assert_eq!(fields(&output.succeeded(), "/metadata/name"), ["n1-db-dump"]);
}

#[test]
fn a_crontab_of_alpine_is_named_after_its_user() {
    let place = TestDirectory::new();
    std::fs::create_dir_all(place.path("etc/crontabs")).unwrap();
    let file = place.file("etc/crontabs/nobody", "@daily a\n@daily a\n@daily a");
    let manifests = place
        .bosun(&format!("import crontab {file} --time-zone UTC --any-node"))
        .succeeded();
    let user = "/spec/jobTemplate/spec/template/spec/securityContext/runAsUser";
    assert_eq!(fields(&manifests, user), [65_534; 3]);
    let names: std::collections::BTreeSet<String> = fields(&manifests, "/metadata/name")
        .iter()
        .map(Value::to_string)
        .collect();
    assert!(
        names.len() == 3 && names.iter().all(|name| name.starts_with("\"nobody-a-")),
        "{names:?}"
    );
}

#[test]
fn long_names_stay_apart() {
    let name = |end: &str| {
        let manifests = import(&format!("--name {}{end}", "n".repeat(60)), "@daily a").succeeded();
        fields(&manifests, "/metadata/name").remove(0)
    };
    assert_ne!(name("a"), name("b"));
    assert!(name("a").as_str().unwrap().len() <= 52);
}

#[test]
fn a_job_keeps_its_name_through_each_edit_and_never_runs_under_two() {
    let cluster = Cluster::of_server_alone();
    let import = |crontab: &str| {
        let manifests = cluster
            .pipe("import crontab - --name a --time-zone UTC --any-node", crontab)
            .succeeded();
        cluster.apply(&manifests);
        fields(&manifests, "/metadata/name")
    };
    let purge = import("@yearly echo purge").remove(0);
    cluster.ok("suspend cronjob/a-echo");
    let names = import("@yearly echo mail\n@yearly echo purge\n@monthly echo report");
    assert_eq!(names[1], purge);
    let edited = import("@monthly echo report twice\n@daily echo mail\n@yearly echo purge");
    assert_eq!(edited, [2, 0, 1].map(|line| names[line].clone()));
    import("@daily echo mail\n@yearly echo purge\n@weekly echo report thrice");
    let active = cluster.ok("get cronjobs -o jsonpath={.items[?(@.spec.suspend==false)].spec.schedule}");
    let mut active: Vec<&str> = active.split_whitespace().collect();
    active.sort_unstable();
    assert_eq!(active, ["@daily", "@weekly"]);
}

#[test]
fn values_go_into_a_secret_and_an_image_keeps_its_path() {
    let crontab = "PATH=/opt\nA=MARKER\n@daily a -pMARKER\n@daily b --token=MARKER2";
    let manifests = import("--image x", crontab).succeeded();
    let cron_jobs = Value::from(fields(&manifests, "")).to_string();
    assert!(
        manifests.contains("MARKER2") && !cron_jobs.contains("MARKER") && !manifests.contains("/opt"),
        "{manifests}"
    );
}

#[test]
fn lines_that_call_docker_go_to_the_deployed_service() {
    let command = "/spec/jobTemplate/spec/template/spec/containers/0/command/2";
    for line in [
        "docker compose -f a.yml exec -T db",
        "/usr/bin/docker-compose exec db",
        "docker exec -i shop-db-1",
    ] {
        let manifests = import(
            "-n shop",
            format!("@daily cd /shop && {line} pg_dump 'a b' | gzip >x"),
        )
        .succeeded();
        let found = fields(&manifests, command).remove(0);
        let found = found.as_str().unwrap();
        assert!(
            found.starts_with("cd /shop && /")
                && found.ends_with(" -n shop exec -i deployment/db -- pg_dump 'a b' | gzip >x"),
            "{found}"
        );
        assert_eq!(fields(&manifests, "/metadata/name"), ["tab-pg-dump"]);
    }
    for line in [
        "test -e a && docker compose run web a",
        "docker compose run web a >dump",
    ] {
        let manifests = import("-n shop", format!("@daily {line}")).succeeded();
        assert!(
            manifests.contains("-n shop run -i --from deployment/web -- a"),
            "{manifests}"
        );
    }
    for line in [
        "docker compose -p blog exec",
        "cd /srv/blog; docker compose exec",
        "docker compose -f /blog/a.yml exec",
        "docker exec",
    ] {
        import("-n shop", format!("@daily {line} db a")).refused(&["left out", "-p "]);
    }
    assert!(
        import("", "@daily docker compose restart")
            .stderr
            .contains("Docker's containers")
    );
    import("", "@daily docker compose exec db a").refused(&["add -n", "extends: db"]);
    import("-n shop", "@daily docker compose exec -u me db a").refused(&["nothing like -u", "user: me"]);
    import(
        "",
        "@daily docker compose run --rm -e A=b web mail 'x > y' >>a.log 2>&1",
    )
    .refused(&["web-mail:", "extends: web", "mail 'x > y'", "A: b"]);
    assert_eq!(
        fields(&import("", "@daily docker run --rm a b").succeeded(), command),
        ["docker run --rm a b"]
    );
}
