//! The input has the form that Docker Compose 5.5 prints.
#![expect(clippy::disallowed_methods, reason = "the import reads real files")]

use super::project::{Converted, Input, convert};
use bosun_proto::Object;
use serde_json::{Value, json};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const CONTAINER: &str = "/spec/template/spec/containers/0";

fn import_in(directory: &Path, project: &str) -> Converted {
    let text = project.replace("DIR", &directory.to_string_lossy());
    let json = bosun_yaml::documents(&text).unwrap()[0]
        .to_json()
        .to_string()
        .into_bytes();
    let input = Input {
        json,
        directory: directory.to_owned(),
        compose: vec!["compose".to_owned()],
    };
    let converted = convert(input, None).unwrap();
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
            "environment: {A: '', B_FILE: x}",
            "/env/0",
            json!({"name": "A", "value": ""}),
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
            "healthcheck: {test: [CMD, a], interval: 10s}",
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
        ("healthcheck: {interval: 5s}", "healthcheck.interval is left out"),
        (
            "sysctls: {net.ipv4.ip_forward: '1'}",
            "do not set the sysctl net.ipv4.ip_forward",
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
        ("brand_new: 1", false, "brand_new is left out"),
        (
            "deploy: {resources: {limits: {pids: 4}}}",
            false,
            "deploy.resources.limits.pids is left out",
        ),
        ("labels: {a: b}", false, "Ingress"),
        ("environment: {A: null}", false, "A has no value"),
        (
            "ports: [{host_ip: 127.0.0.1, target: 2, published: '1'}]",
            false,
            "port-forward deployment/a 1:2",
        ),
        ("ports: [{target: 2}]", false, "port 2 is not published"),
        ("restart: 'no'", false, "make it a Job"),
        ("tmpfs: ['/t:noexec']", false, "noexec"),
        (
            "volumes: [{type: volume, target: /t}]",
            false,
            "give the volume a name",
        ),
        (
            "volumes: [{type: bind, source: /proc, target: /t}]",
            false,
            "hostPath",
        ),
        (
            "networks: {one: null}}, b: {image: x, networks: {two: null}",
            false,
            "apart from b",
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
        let is_said =
            matches!(&said[..], [only] if only.starts_with("service a: ") && only.contains(expected));
        assert!(is_said, "{keys}: {said:?}");
    }
}

#[test]
fn a_credential_in_a_command_gets_a_warning() {
    for (command, is_warned) in [
        ("[redis-server, --requirepass, word]", true),
        ("[sh, -c, 'serve --api-token=word']", true),
        ("[sh, -c, 'redis-server --requirepass \"$$WORD\"']", false),
        ("[serve, --tls-key, /run/key]", false),
        ("[serve, --no-password, --port, '80']", false),
        ("[echo, password, word]", false),
    ] {
        let warnings = import(&format!("a: {{image: x, command: {command}}}")).warnings;
        let found = warnings.iter().any(|warning| warning.contains("is in no Secret"));
        assert_eq!(found, is_warned, "{command}: {warnings:?}");
    }
}

#[test]
fn credentials_go_into_a_secret() {
    for (name, value, is_secret) in [
        ("DB_PASSWORD", "a", true),
        ("apiKey", "a", true),
        ("REDISCLI_AUTH", "a", true),
        ("AUTH_URL", "a", false),
        ("URL", "postgres://u:p@db/x", true),
        ("URL", "host=db Password=a", true),
        ("URL", "postgres://u@db:1/x", false),
        ("PEM", "-----BEGIN PRIVATE KEY-----", true),
        ("DB_PASSWORD_FILE", "/run/a", false),
        ("KEYCLOAK_HOST", "a", false),
    ] {
        let converted = import(&format!("a: {{image: x, environment: {{{name}: '{value}'}}}}"));
        let stored = field(&converted, "Secret/a-env", &format!("/stringData/{name}"));
        let has_plain = !field(&converted, "Deployment", &format!("{CONTAINER}/env")).is_null();
        assert_eq!(
            (stored == value, has_plain),
            (is_secret, !is_secret),
            "{name}={value}"
        );
    }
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
    assert!(converted.notes[0].contains("compose build\n  docker save shop-app | bosun image load -"));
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
        ("b", "null 2 two"),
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
fn files_become_objects_and_directories_get_commands() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    std::fs::create_dir_all(path("my site/inner")).unwrap();
    let files: [(&str, &[u8]); 5] = [
        ("run.sh", b"echo $$"),
        ("db.ini", b"[db]\npassword = a"),
        ("logo", b"\xff"),
        ("my site/inner/page", b""),
        ("large", &vec![0; (512 << 10) + 1]),
    ];
    for (name, bytes) in files {
        std::fs::write(path(name), bytes).unwrap();
    }
    std::fs::set_permissions(path("run.sh"), std::fs::Permissions::from_mode(0o700)).unwrap();
    let mounts = ["run.sh", "db.ini", "logo", "large", "my site", "my site/inner"]
        .map(|name| format!("{{type: bind, source: 'DIR/{name}', target: '/{name}', read_only: true}}"));
    let project = format!(
        "services: {{a: {{image: x, user: '7', volumes: [{}]}}}}",
        mounts.join(", ")
    );
    let converted = import_in(directory.path(), &project);
    for (object, pointer, expected) in [
        ("ConfigMap/run-sh", "/data/run.sh", json!("echo $$")),
        ("Secret/db-ini", "/stringData/db.ini", json!("[db]\npassword = a")),
        ("ConfigMap/logo", "/binaryData/logo", json!("/w==")),
        (
            "Deployment",
            "/spec/template/spec/volumes/0/configMap/defaultMode",
            json!(0o755),
        ),
        (
            "Deployment",
            "/metadata/annotations/bosun.dev~1depends-on",
            json!("pvc/files"),
        ),
    ] {
        assert_eq!(field(&converted, object, pointer), expected, "{object}");
    }
    let root = directory.path().display();
    assert_eq!(
        converted.notes[1..4],
        [
            format!("  bosun cp {root}/large pvc/files:project/large --user=7"),
            format!("  bosun cp '{root}/my site/.' 'pvc/files:project/my site' --user=7"),
            "  bosun annotate pvc files bosun.dev/filled=true".to_owned(),
        ]
    );
}
