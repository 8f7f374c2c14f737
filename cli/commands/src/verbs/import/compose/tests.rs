//! The input has the form that Docker Compose 5.5 prints.
#![expect(clippy::disallowed_methods, reason = "the import reads real files")]

use super::mounts::Source;
use super::project::{Converted, Input, convert};
use bosun_proto::Object;
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const CONTAINER: &str = "/spec/template/spec/containers/0";

/// What Docker says of an image. The name of a built one tells its content.
fn image(name: &str) -> Value {
    let check = json!({"Test": ["CMD", "of-image"], "Interval": 2_000_000_000});
    match name {
        "absent" => Value::Null,
        "checked" => {
            json!({"Id": "1", "RepoDigests": ["d"], "Config": {"Healthcheck": check, "Volumes": {"/v": {}}}})
        }
        "x" | "y" => json!({"Id": "1", "RepoDigests": ["d"]}),
        _ => {
            json!({"Id": name, "RepoDigests": ["d"], "RootFS": name.contains("new"), "Config": {"Labels": {"service": name}}})
        }
    }
}

fn import_in(directory: &Path, project: &str) -> Converted {
    let text = project.replace("DIR", &directory.to_string_lossy());
    let json = bosun_yaml::documents(&text).unwrap()[0]
        .to_json()
        .to_string()
        .into_bytes();
    let input = Input {
        config: json,
        directory: directory.to_owned(),
        ..Input::default()
    };
    let converted = convert(&input, image).unwrap();
    for object in &converted.objects {
        assert_eq!(Object::from_json(object.clone()).unwrap().1, [""; 0], "{object}");
    }
    converted
}

fn import(services: &str) -> Converted {
    import_in(
        Path::new("/shop"),
        &format!("{{name: shop, services: {{{services}}}}}"),
    )
}

/// A field of the first object whose `KIND/NAME` begins like this.
fn field(converted: &Converted, object: &str, pointer: &str) -> Value {
    let found = converted
        .objects
        .iter()
        .find(|found| reference(found).starts_with(object));
    found
        .and_then(|found| found.pointer(pointer))
        .cloned()
        .unwrap_or_default()
}

fn reference(object: &Value) -> String {
    format!(
        "{}/{}",
        object["kind"].as_str().unwrap(),
        object["metadata"]["name"].as_str().unwrap()
    )
}

/// Checks that the keys of a service give its container this value, without a warning.
fn check_container(keys: &str, pointer: &str, expected: &Value) {
    let converted = import(&format!("a: {{image: x, {keys}}}"));
    assert_eq!(
        field(&converted, "Deployment", &format!("{CONTAINER}{pointer}")),
        *expected,
        "{keys}"
    );
    assert_eq!([converted.warnings, converted.errors].concat(), [""; 0], "{keys}");
}

#[test]
fn keys_keep_their_meaning() {
    for (keys, pointer, expected) in [
        (
            "command: ['$$A', '$$(A)', '$$$$']",
            "/args",
            json!(["$A", "$$(A)", "$$$"]),
        ),
        ("entrypoint: [], command: [a]", "/command", json!(["a"])),
        ("entrypoint: [a], command: [b]", "/command", json!(["a"])),
        (
            "environment: {A: a, TZ: ''}",
            "/env/0",
            json!({"name": "TZ", "value": ""}),
        ),
        (
            "user: 'root:5'",
            "/securityContext",
            json!({"runAsUser": 0, "runAsGroup": 5}),
        ),
        (
            "cap_add: [cap_net_admin]",
            "/securityContext/capabilities/add/0",
            json!("NET_ADMIN"),
        ),
        (
            "security_opt: ['no-new-privileges:true']",
            "/securityContext/allowPrivilegeEscalation",
            json!(false),
        ),
        (
            "security_opt: [no-new-privileges], privileged: true",
            "/securityContext",
            json!({"privileged": true}),
        ),
        (
            "cpus: 0.5",
            "/resources",
            json!({"limits": {"cpu": "0.5"}, "requests": {"cpu": "0"}}),
        ),
        (
            "mem_limit: '1073741824'",
            "/resources/limits/memory",
            json!("1Gi"),
        ),
        (
            "deploy: {resources: {reservations: {memory: 1536}}}",
            "/resources",
            json!({"requests": {"memory": "1536"}}),
        ),
        ("stop_signal: int", "/lifecycle/stopSignal", json!("SIGINT")),
        (
            "x-own: 1, expose: ['1']",
            "/imagePullPolicy",
            json!("IfNotPresent"),
        ),
    ] {
        check_container(keys, pointer, &expected);
    }
}

#[test]
fn health_checks_become_probes() {
    for (keys, pointer, expected) in [
        (
            "healthcheck: {test: [CMD, a], interval: 1m0.5s}",
            "/readinessProbe/periodSeconds",
            json!(61),
        ),
        (
            "healthcheck: {test: [CMD, a], timeout: 500ms}",
            "/startupProbe/timeoutSeconds",
            json!(1),
        ),
        (
            "healthcheck: {test: [CMD, a], interval: 1s}",
            "/startupProbe",
            Value::Null,
        ),
        (
            "healthcheck: {test: [CMD-SHELL, a b]}",
            "/readinessProbe/exec/command",
            json!(["/bin/sh", "-c", "a b"]),
        ),
        (
            "healthcheck: {test: [CMD, a], disable: true}",
            "/readinessProbe",
            Value::Null,
        ),
    ] {
        check_container(keys, pointer, &expected);
    }
}

#[test]
fn settings_without_an_effect_get_a_warning() {
    for (keys, expected) in [
        (
            "healthcheck: {interval: 5s}",
            "a (healthcheck.interval): left out",
        ),
        (
            "sysctls: {net.ipv4.ip_forward: '1'}",
            "(net.ipv4.ip_forward): nodes do not set",
        ),
    ] {
        let warnings = import(&format!("a: {{image: x, {keys}}}")).warnings;
        assert!(
            warnings.iter().any(|warning| warning.contains(expected)),
            "{warnings:?}"
        );
    }
    let safe = import("a: {image: x, sysctls: {net.ipv4.tcp_syncookies: '1'}}");
    assert_eq!(safe.warnings, [""; 0]);
}

#[test]
fn nothing_is_dropped_in_silence() {
    let socket = "volumes: [{type: bind, source: /var/run/docker.sock, target: /s}]";
    for (keys, is_error, expected) in [
        ("brand_new: 1", false, "(brand_new): left out"),
        (
            "deploy: {resources: {limits: {pids: 4}}}",
            false,
            "(deploy.resources.limits.pids): left out",
        ),
        ("labels: {a: b}", false, "x-bosun.domain"),
        ("environment: {A: null}", false, "(A): the variable has no value"),
        (
            "ports: [{host_ip: 127.0.0.1, target: 2, published: '1'}]",
            false,
            "(127.0.0.1:1): not published",
        ),
        ("ports: [{target: 2}]", false, "(port 2): not published"),
        ("x-bosun: {shedule: a}", true, "x-bosun.shedule is unknown"),
        ("x-bosun: {domain: a.example}", true, "needs a port"),
        ("x-bosun: {parameters: [A]}", true, "not in its environment"),
        ("tmpfs: ['/t:noexec']", false, "noexec"),
        (
            "volumes: [{type: bind, source: /proc, target: /t}]",
            false,
            "hostPath",
        ),
        (socket, true, "docker.sock cannot be mounted"),
        ("user: www-data", true, "needs a number"),
        ("network_mode: 'service:b'", true, "its own pod"),
        ("ports: [{target: 22, published: '22'}]", true, "need port 22"),
        (
            "depends_on: {b: {condition: service_started}}, ports: [{target: 1, published: 80}]}, \
             b: {image: x, ports: [{target: 2, published: 80}]",
            true,
            "b also publishes port 80",
        ),
        ("secrets: [{source: s}]", true, "external"),
        ("command: 1", true, "cannot read command"),
    ] {
        let converted = import(&format!("a: {{image: x, {keys}}}"));
        let said = if is_error {
            &converted.errors
        } else {
            &converted.warnings
        };
        let is_said = matches!(&said[..], [only] if only.starts_with(if is_error { "service a: " } else { "a (" }) && only.contains(expected));
        assert!(is_said, "{keys}: {said:?}");
    }
}

#[test]
fn only_secrets_have_values_that_may_be_passwords() {
    for keys in [
        "environment: {ANY_NAME: MARKER}",
        "environment: {A: MARKER}, command: [serve, -pMARKER]",
        "environment: {A: MARKER}, healthcheck: {test: [CMD, ping, -pMARKER]}",
        "command: [redis-server, --requirepass, MARKER]",
        "command: [sh, -c, 'serve --api-token=MARKER']",
        "entrypoint: [serve, 'postgres://u:MARKER@db']",
    ] {
        let objects = import(&format!("a: {{image: x, {keys}}}")).objects;
        let with_marker = objects
            .iter()
            .filter(|object| object.to_string().contains("MARKER"));
        assert_eq!(
            with_marker.map(|object| &object["kind"]).collect::<Vec<_>>(),
            ["Secret"],
            "{keys}"
        );
    }
    for words in [
        json!(["serve", "--tls-key", "/run/key"]),
        json!(["serve", "--no-password", "--port", "80"]),
    ] {
        check_container(&format!("command: {words}"), "/args", &words);
    }
    check_container(
        "environment: {A: a, DAY: b}, x-bosun: {parameters: [DAY]}",
        "/env",
        &json!([{"name": "DAY", "value": "b"}]),
    );
}

#[test]
fn each_kind_of_warning_is_told_once_and_the_worst_first() {
    let services: Vec<String> = (0..20)
        .map(|number| format!("s{number}: {{image: checked, environment: {{A: null}}}}"))
        .collect();
    let warnings = import(&services.join(", ")).warnings;
    assert!(
        matches!(&warnings[..], [data, detail] if data.contains("are lost") && detail.contains("and 12 more")),
        "{warnings:?}"
    );
}

#[test]
fn the_file_chooses_the_workload() {
    let restart = format!("{CONTAINER}/restartPolicy");
    let writer =
        "volumes: [{type: volume, target: /t}], scale: 2, deploy: {update_config: {order: start-first}}";
    for (keys, object, pointer, expected) in [
        ("image: x", "Deployment", restart.as_str(), json!("OnFailure")),
        (
            "image: x, restart: unless-stopped",
            "Deployment",
            &restart,
            Value::Null,
        ),
        ("image: x", "Deployment", "/spec/strategy/type", json!("Recreate")),
        (
            &format!("image: x, {writer}"),
            "Deployment",
            "/spec/replicas",
            json!(2),
        ),
        (
            &format!("image: x, {writer}"),
            "Deployment",
            "/spec/strategy/rollingUpdate/maxUnavailable",
            json!(0),
        ),
        (
            &format!("image: x, {writer}"),
            "Deployment",
            "/metadata/annotations/bosun.dev~1shared-files",
            json!("true"),
        ),
        (
            &format!("image: x, {writer}"),
            "PersistentVolumeClaim",
            "/metadata/name",
            json!("a-t"),
        ),
    ] {
        assert_eq!(
            field(&import(&format!("a: {{{keys}}}")), object, pointer),
            expected,
            "{keys}"
        );
    }
}

#[test]
fn the_file_and_the_image_say_the_rest() {
    for (keys, object, pointer, expected) in [
        (
            "image: checked",
            "Deployment",
            format!("{CONTAINER}/readinessProbe/periodSeconds").as_str(),
            json!(2),
        ),
        (
            "image: checked, healthcheck: {test: [NONE]}",
            "Deployment",
            &format!("{CONTAINER}/readinessProbe"),
            Value::Null,
        ),
        (
            "image: x, x-bosun: {schedule: '@daily'}",
            "CronJob/a",
            "/spec/jobTemplate/spec/backoffLimit",
            json!(0),
        ),
        (
            "image: x, x-bosun: {schedule: '@daily'}",
            "Service",
            "/kind",
            Value::Null,
        ),
        (
            "image: x, expose: ['80'], x-bosun: {domain: a.example}",
            "Ingress",
            "/spec/rules/0/host",
            json!("a.example"),
        ),
        (
            "image: x, container_name: own, healthcheck: {test: [CMD, ping, own]}",
            "Deployment",
            "/spec/template/spec/hostAliases/0/hostnames",
            json!(["own"]),
        ),
        (
            "image: x, networks: {one: null}}, b: {image: x, networks: {one: null}",
            "NetworkPolicy",
            "/kind",
            Value::Null,
        ),
        (
            "image: x, networks: {one: null}}, b: {image: x, networks: {two: null}",
            "NetworkPolicy/a",
            "/spec/ingress/0/from/0/podSelector/matchExpressions/0/values",
            json!(["b"]),
        ),
        (
            "image: x, network_mode: none",
            "NetworkPolicy/a",
            "/spec/policyTypes",
            json!(["Ingress", "Egress"]),
        ),
    ] {
        assert_eq!(
            field(&import(&format!("a: {{{keys}}}")), object, pointer),
            expected,
            "{keys}"
        );
    }
}

#[test]
fn a_template_changes_exactly_with_its_content() {
    let template = |keys: &str| {
        field(
            &import(&format!("a: {{{keys}}}")),
            "Deployment/a",
            "/spec/template",
        )
    };
    let first = template("build: {}, environment: {A: a}");
    assert_ne!(first, template("build: {}, environment: {A: b}"));
    assert_ne!(first, template("build: {}, image: new, environment: {A: a}"));
    assert_eq!(
        first,
        template("image: shop-b, environment: {A: a}}, b: {build: {}")
    );
}

#[test]
fn services_come_in_order_and_keep_their_names() {
    let services = |image: &str| {
        import(&format!(
            "app: {{build: {{}}, depends_on: {{migrate: {{condition: service_completed_successfully}}, my-db: {{condition: service_started}}}}, \
             ports: [{{target: 80, published: 8080}}, {{target: 80, published: '8080', host_ip: '::'}}]}}, \
             migrate: {{image: {image}, depends_on: {{my_db: {{condition: service_healthy}}}}}}, \
             my-db: {{image: x}}, my_db: {{image: x, container_name: Old.DB}}"
        ))
    };
    let converted = services("x");
    let job = field(&converted, "Job", "/metadata/name");
    let job = job.as_str().unwrap();
    assert_eq!(
        converted
            .objects
            .iter()
            .map(reference)
            .collect::<Vec<_>>()
            .join(" "),
        format!(
            "Service/my-db-2 Deployment/my-db-2 Job/{job} Service/my-db Deployment/my-db Service/app Service/app-published Deployment/app"
        )
    );
    let annotation = |object, name| {
        field(
            &converted,
            object,
            &format!("/metadata/annotations/bosun.dev~1{name}"),
        )
    };
    assert_eq!(annotation("Service/my-db-2", "aliases"), "my_db, old.db");
    assert_eq!(annotation("Job", "depends-on"), "deployment/my-db-2");
    assert_eq!(
        annotation("Deployment/app", "depends-on"),
        format!("job/{job}, deployment/my-db=started")
    );
    let ports = field(&converted, "Service/app-published", "/spec/ports");
    assert_eq!(
        ports,
        json!([{"name": "tcp-8080", "port": 8080, "targetPort": 80}])
    );
    assert_eq!(services("x").objects, converted.objects);
    assert_ne!(field(&services("y"), "Job", "/metadata/name"), job);
}

#[test]
fn a_writer_never_runs_twice_and_connected_claims_share_a_node() {
    let mount = |name: &str, read_only| {
        format!("{{type: volume, source: {name}, target: /{name}, read_only: {read_only}}}")
    };
    let converted = import(&format!(
        "a: {{image: x, scale: 2, volumes: [{}]}}, b: {{image: x, deploy: {{replicas: 2}}, volumes: [{}]}}, \
         c: {{image: x, volumes: [{}, {}]}}, d: {{image: x, volumes: [{}]}}",
        mount("one", false),
        mount("two", true),
        mount("one", true),
        mount("two", true),
        mount("own", false)
    ));
    for (name, expected) in [
        ("a", "Recreate null one two"),
        ("b", "RollingUpdate 2 two"),
        ("d", "Recreate null own"),
    ] {
        let spec = field(&converted, &format!("Deployment/{name}"), "/spec");
        let volumes = spec["template"]["spec"]["volumes"].as_array().unwrap().iter();
        let found = [&spec["strategy"]["type"], &spec["replicas"]]
            .into_iter()
            .chain(volumes.map(|volume| &volume["name"]));
        assert_eq!(
            found
                .map(Value::to_string)
                .collect::<Vec<_>>()
                .join(" ")
                .replace('"', ""),
            expected
        );
    }
}

#[test]
fn configuration_becomes_secrets_and_data_goes_into_a_claim() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    std::fs::create_dir_all(path("my site/inner")).unwrap();
    let files: [(&str, &[u8]); 5] = [
        ("run.sh", b"echo $$"),
        ("nginx.conf", b"resolver 127.0.0.11;"),
        ("logo", b"\xff"),
        ("my site/inner/page", b""),
        ("large", &vec![0; (512 << 10) + 1]),
    ];
    for (name, bytes) in files {
        std::fs::write(path(name), bytes).unwrap();
    }
    std::fs::set_permissions(path("run.sh"), std::fs::Permissions::from_mode(0o700)).unwrap();
    let mount = |name: &str, read_only: bool| {
        format!("{{type: bind, source: 'DIR/{name}', target: '/{name}', read_only: {read_only}}}")
    };
    let with = |own: &str, other: &str| {
        import_in(
            directory.path(),
            &format!(
                "name: shop\nservices: {{a: {{image: x, volumes: [{own}]}}, b: {{image: x, volumes: [{other}]}}}}"
            ),
        )
    };
    let items = "/spec/template/spec/volumes/0/secret/items/0";
    for (name, object, pointer, expected) in [
        ("run.sh", "Secret", "/stringData/0-run.sh", json!("echo $$")),
        ("run.sh", "Deployment/a", &format!("{items}/mode"), json!(0o755)),
        ("logo", "Secret", "/data/0-logo", json!("/w==")),
        (
            "my site",
            "Deployment/a",
            &format!("{items}/path"),
            json!("inner/page"),
        ),
        ("my site", "PersistentVolumeClaim", "/kind", Value::Null),
        (
            "large",
            "Deployment/a",
            "/metadata/annotations/bosun.dev~1depends-on",
            json!("pvc/files"),
        ),
    ] {
        assert_eq!(
            field(&with(&mount(name, true), ""), object, pointer),
            expected,
            "{name}"
        );
    }
    assert!(with(&mount("nginx.conf", true), "").warnings[0].contains("127.0.0.11"));
    let inner = mount("my site", true) + ", {type: volume, target: /my site/modules}";
    assert_eq!(field(&with(&inner, ""), "Secret", "/kind"), Value::Null);
    let written = with(&mount("my site", true), &mount("my site/inner", false));
    let seeds: Vec<_> = written
        .seeds
        .iter()
        .map(|((_, at), seed)| (at.as_str(), &seed.source))
        .collect();
    assert_eq!(
        seeds,
        [
            ("project/my site", &Source::Path(path("my site"))),
            ("project/my site/inner", &Source::Path(path("my site/inner")))
        ]
    );
}
