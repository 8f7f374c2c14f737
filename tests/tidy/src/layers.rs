//! The layers inside a crate: each top-level module imports only modules in lower layers, so no two import each other.

use std::collections::BTreeSet;

use crate::expect_none;
use crate::repository::{TextFile, files};
use crate::sources::{code, lines};

/// The top-level modules of a crate, from the lowest layer up. Its root, `lib.rs` or `main.rs`, is above all of them.
type Layers = &'static [&'static [&'static str]];

/// The source folders whose layers are kept.
const CRATES: &[(&str, Layers)] = &[
    ("cli/src/", CLI),
    ("cli/commands/src/", COMMANDS),
    ("cli/daemons/src/", DAEMONS),
    ("control-plane/core/src/", CORE),
    ("control-plane/core/scheduler/src/", SCHEDULER),
    ("control-plane/core/controllers/src/", CONTROLLERS),
    ("control-plane/server/src/", SERVER),
    ("node-agent/runtime/src/", RUNTIME),
    ("node-agent/agent/src/", AGENT),
];

const CORE: Layers = &[
    &[
        "cron",
        "field_error",
        "json_path",
        "node_health",
        "resource_amounts",
        "test_manifests",
        "unknown_fields",
    ],
    &["validation"],
    &["cel"],
    &["kinds"],
    &["reserved_names", "state"],
    &["daily_backups", "maintenance_window", "rehearsal"],
    &["job_dependencies", "plan", "refusal", "volumes"],
    &["isolation_gaps", "metrics", "scale"],
    &["stamp"],
    &["results"],
    &["disruption_budgets", "managed_fields", "pipelines", "root_ca"],
    &["access", "event", "network"],
    &["load_balancers"],
    &["admission", "job_records", "problems"],
    &["migrations", "token_secrets", "traces"],
];

const SCHEDULER: Layers = &[
    &[
        "budgets",
        "dominant_share",
        "pod_end",
        "priority",
        "topology_rules",
        "triggers",
    ],
    &["reservation", "standing"],
    &["candidate", "pod_requirements"],
    &["fair_queue", "running_pod"],
    &["candidates", "node_info"],
    &["domains", "filters", "siblings"],
    &["anti_affinity", "suitable_nodes", "topology_counts"],
    &["scores", "topology_filters"],
    &["group"],
    &["chunks", "preemption_preview"],
    &["preemption"],
    &["pod_plans"],
    &["preassigned"],
    &["batch"],
    &["data_placement", "quota_ledger"],
    &["quota_line"],
    &["queue_report"],
];

const CONTROLLERS: Layers = &[
    &[
        "attempt",
        "availability",
        "controller",
        "early_failure",
        "pod_names",
        "queue",
        "waiting_limit",
    ],
    &[
        "attach_detach",
        "backup_secrets",
        "cron_job",
        "disruption_budget",
        "endpoints",
        "ephemeral_volumes",
        "images",
        "load_balancer",
        "namespace",
        "node_lifecycle",
        "notifications",
        "object_limit",
        "dependencies",
        "ownership",
        "persistent_volume",
        "pod_changes",
        "pod_cidr",
        "resource_quota",
        "restored_claims",
        "spare_volumes",
        "ttl",
        "volume_holders",
        "volume_swap",
        "webhook_backends",
    ],
    &[
        "autoscaler",
        "deployment",
        "garbage_collection",
        "job",
        "replica_set",
        "revisions",
        "taint_eviction",
    ],
    &["daemon_set", "stateful_set"],
    &["table"],
    &["what_if"],
];

const RUNTIME: Layers = &[
    &["agent_address", "error", "exit", "hosts_file", "linux"],
    &["directory_identity", "mount", "volume_uses"],
    &["device"],
    &["container"],
    &["journal_format"],
    &[
        "fence",
        "journal",
        "journal_tests",
        "prepare",
        "samples",
        "streams",
        "volumes",
    ],
    &["logs", "run_table"],
    &["interface", "lease_enforcement", "termination_message"],
    &["freeze"],
    &["backend", "replay", "volume_copy"],
    &["engine", "process"],
    &["containerd", "docker"],
    &["selection"],
    &["inspection", "supervisor"],
];

const AGENT: Layers = &[
    &[
        "conformance",
        "dns_name",
        "error",
        "own_address",
        "shutdown",
        "sync_tests",
        "volumes",
    ],
    &["devices", "session"],
    &["api_forwarder", "config", "pod", "pod_connections"],
    &["images"],
    &["container_tasks", "logs", "reports", "streams", "sync"],
    &["network", "node"],
    &["agent"],
];

const CLI: Layers = &[
    &["client_only"],
    &["daemons"],
    &["command_line"],
    &["tracing_setup"],
];

const DAEMONS: Layers = &[&["failure", "setup"], &["verbs"]];

const COMMANDS: Layers = &[
    &[
        "any_kind",
        "duration",
        "host_names",
        "minimum_version",
        "options",
        "raw_terminal",
        "signals",
        "spelling",
        "three_way_merge",
        "version",
    ],
    &["environment"],
    &["output"],
    &["contexts", "failure"],
    &["target"],
    &["manifest"],
    &["command_context"],
    &["login_servers", "person_roles", "pod_stream", "progress"],
    &["verbs"],
];

const SERVER: Layers = &[
    &[
        "drained_body",
        "duration_counts",
        "headers",
        "record_files",
        "shared_value",
        "test_network",
        "time_zones",
    ],
    &["audit"],
    &[
        "backup",
        "caller",
        "leader_channel",
        "refusals",
        "test_leadership",
    ],
    &["traces", "ui"],
    &["replica"],
    &["notifications", "registration", "retained_logs"],
    &["job_records", "nodes", "reviews"],
    &["leader", "metrics"],
    &["config"],
    &["api"],
    &["decoders", "health_warnings", "limited_connection"],
    &["serving"],
    &["cluster"],
    &["server"],
    &["restarting_server"],
];

fn layer_of(layers: Layers, module: &str) -> Option<usize> {
    layers.iter().position(|layer| layer.contains(&module))
}

/// The top-level module that has the file with this path below the source folder. `None` for the root.
fn module_of(path: &str) -> Option<&str> {
    let module = path.split(['/', '.']).next();
    module.filter(|_| !["lib.rs", "main.rs"].contains(&path))
}

/// The name with which a path begins.
fn first_name(path: &str) -> &str {
    let mut names = path
        .trim_start()
        .split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    names.next().unwrap_or_default()
}

/// The first name of each path in a group. `group` is the code after the opening brace.
fn first_names(group: &str) -> Vec<&str> {
    let mut names = vec![first_name(group)];
    let mut depth = 0;
    for (at, letter) in group.char_indices() {
        match (letter, depth) {
            ('}', 0) => break,
            ('}', _) => depth -= 1,
            ('{', _) => depth += 1,
            (',', 0) => names.push(first_name(&group[at + 1..])),
            _ => {}
        }
    }
    names
}

/// The names that a file takes from the root of its crate. `path` is below the source folder. Tests do not count,
/// because they may start a whole server to test one part of it.
fn imports(file: &TextFile, path: &str) -> BTreeSet<String> {
    let lines = lines(file, false);
    let lines: Vec<&str> = lines.iter().map(|(_, line)| code(line)).collect();
    let depth = path.trim_end_matches("/mod.rs").split('/').count();
    let text = lines.join("\n").replace(&"super::".repeat(depth), "crate::");
    let names = text.split("crate::").skip(1).flat_map(|rest| {
        let group = rest.strip_prefix('{');
        group.map_or_else(|| vec![first_name(rest)], first_names)
    });
    names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

/// The imports of a file that do not lead to a lower layer.
fn findings(layers: Layers, file: &TextFile, path: &str) -> Vec<String> {
    let Some(module) = module_of(path) else {
        return Vec::new();
    };
    let Some(layer) = layer_of(layers, module) else {
        return vec![format!("{}: `{module}` has no layer", file.path)];
    };
    let is_lower = |name: &str| layer_of(layers, name).is_some_and(|other| other < layer);
    let imports = imports(file, path).into_iter();
    imports
        .filter(|name| name != module && !is_lower(name))
        .map(|name| format!("{}: `{name}` is not below `{module}`", file.path))
        .collect()
}

#[test]
fn modules_import_only_lower_layers() {
    let files = files(&["rs"]);
    let mut found = Vec::new();
    for (folder, layers) in CRATES {
        let mut unseen: BTreeSet<&str> = layers.concat().into_iter().collect();
        for file in &files {
            if let Some(path) = file.path.strip_prefix(folder) {
                unseen.remove(module_of(path).unwrap_or_default());
                found.extend(findings(layers, file, path));
            }
        }
        found.extend(
            unseen
                .iter()
                .map(|module| format!("{folder}: `{module}` has a layer, but no file")),
        );
    }
    expect_none(
        "The layers in tests/tidy/src/layers.rs; move what two modules share below both",
        &found,
    );
}

#[test]
fn imports_from_other_layers_are_found() {
    const LAYERS: Layers = &[&["low"], &["middle", "sibling"], &["high"]];
    for (path, text, expected) in [
        ("middle.rs", "use crate::low::A;\nuse crate::middle::B;", 0),
        ("middle.rs", "use crate::high::A;", 1),
        ("middle.rs", "use crate::sibling::A;", 1),
        ("middle.rs", "use crate::ExportedByTheRoot;", 1),
        ("middle.rs", "use crate::{\n    low::{a, b},\n    high,\n};", 1),
        ("middle.rs", "// See crate::high.", 0),
        ("middle/mod.rs", "use super::high::A;", 1),
        ("middle/part.rs", "use super::high::A;", 0),
        ("middle/part.rs", "use super::super::high::A;", 1),
        ("middle/tests.rs", "use crate::high::A;", 0),
        ("lib.rs", "use crate::high::A;", 0),
        ("new.rs", "", 1),
    ] {
        let file = TextFile {
            path: format!("src/{path}"),
            text: text.to_owned(),
        };
        assert_eq!(findings(LAYERS, &file, path).len(), expected, "{path}: {text}");
    }
}
