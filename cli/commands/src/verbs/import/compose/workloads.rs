//! What runs the pod of a service: a Deployment, a Job or a CronJob.

use super::fields::{self, Service, digest};
use super::warnings::Concern;
use serde_json::{Value, json};

/// Each revision keeps its image and its Secrets in the cluster.
const REVISIONS_KEPT: u32 = 5;
/// The proxies of all nodes learn within this time that a pod ends.
const HANDOVER_SECONDS: u32 = 1;

pub(super) fn deployment(service: &mut Service, mut template: Value, writes_to_claim: bool) -> Value {
    let is_global = service
        .take_text(&["deploy.mode"])
        .is_some_and(|mode| mode == "global");
    if is_global {
        service.warn(
            Concern::Behaviour,
            "left out, so the service gets one pod instead of one on each node",
            "deploy.mode",
        );
    }
    let starts_first = service
        .take_text(&["deploy.update_config.order"])
        .is_some_and(|order| order == "start-first");
    let scale: Option<u32> = service.take("scale");
    let mut replicas = service.take::<Option<u32>>("deploy.replicas").or(scale);
    if writes_to_claim && !starts_first && replicas > Some(1) {
        service.warn(Concern::Behaviour, "it gets one replica, because it writes to a volume; if its copies can share the files, set deploy.update_config.order: start-first", "replicas");
        replicas = None;
    }
    let container = &mut template["spec"]["containers"][0];
    if !matches!(
        service.take_text(&["restart"]).as_deref(),
        Some("always" | "unless-stopped")
    ) {
        container["restartPolicy"] = json!("OnFailure");
    }
    let rolling = |surge: u32| json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": surge, "maxUnavailable": 1 - surge}});
    let strategy = match replicas {
        _ if starts_first => rolling(1),
        Some(2..) => rolling(0),
        None | Some(_) => json!({"type": "Recreate"}),
    };
    if starts_first {
        container["lifecycle"]["preStop"] = json!({"sleep": {"seconds": HANDOVER_SECONDS}});
    }
    // Without a check, a version that crashes at once would count as available.
    let min_ready = container["readinessProbe"].is_null().then_some(1);
    let annotations = json!({"bosun.dev/shared-files": (starts_first && writes_to_claim).then_some("true")});
    let spec = json!({
        "replicas": replicas, "selector": {"matchLabels": {"app": service.label}}, "strategy": strategy, "minReadySeconds": min_ready,
        "revisionHistoryLimit": REVISIONS_KEPT, "template": template,
    });
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": service.label, "annotations": annotations}, "spec": spec})
}

/// A Job cannot be changed. Its name follows its pod, so a changed migration runs again, and the services wait for that run.
pub(super) fn job(service: &mut Service, template: Value) -> Value {
    let spec = job_spec(service, template);
    let name = format!("{}-{}", service.label, &digest(&spec)[..8]);
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec})
}

pub(super) fn cron_job(service: &mut Service, template: Value, schedule: &str) -> Value {
    // A scheduled service usually extends one that serves.
    service.take_text(&[
        "ports",
        "expose",
        "scale",
        "deploy.replicas",
        "deploy.update_config",
        "x-bosun.domain",
        "x-bosun.port",
    ]);
    let spec = json!({
        "schedule": schedule, "timeZone": service.take_text(&["x-bosun.time_zone"]), "concurrencyPolicy": "Forbid",
        "jobTemplate": {"spec": job_spec(service, template)},
    });
    json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": service.label}, "spec": spec})
}

fn job_spec(service: &mut Service, mut template: Value) -> Value {
    let restart = service.take_text(&["restart"]).unwrap_or_default();
    let retries = restart
        .strip_prefix("on-failure")
        .map_or(Some(0), |count| count.trim_start_matches(':').parse().ok());
    template["spec"]["restartPolicy"] = json!("Never");
    for probe in ["startupProbe", "readinessProbe"] {
        template["spec"]["containers"][0][probe].take();
    }
    fields::prune(&mut template);
    json!({"backoffLimit": retries, "template": template})
}
