//! What the users of the step simulator ask for: manifests that mix what there is, as a seed has it.

use super::fixture::next_random;

/// What pods may ask of nodes and of each other; empty for most.
const PLACEMENTS: [&str; 12] = [
    "",
    "",
    "",
    "",
    "",
    "tolerations: [{key: example.com/kept, operator: Exists}]",
    "nodeSelector: {kubernetes.io/hostname: n1}",
    "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, \
     labelSelector: {matchLabels: {team: TEAM}}}]}}",
    "affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, \
     labelSelector: {matchLabels: {team: TEAM}}}]}}",
    "affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 9, podAffinityTerm: {topologyKey: \
     kubernetes.io/hostname, labelSelector: {matchLabels: {team: TEAM}}}}]}}",
    "topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, \
     labelSelector: {matchLabels: {team: TEAM}}}]",
    "topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, \
     nodeTaintsPolicy: Honor, labelSelector: {matchLabels: {team: TEAM}}}]",
];
const PRIORITIES: [&str; 6] = [
    "",
    "",
    "",
    "priority: 5",
    "priority: 9",
    "priority: 9, preemptionPolicy: Never",
];
/// What CronJobs ask for beyond Kubernetes.
const OPTIONS: [&str; 6] = [
    "catch-up: latest",
    "catch-up: all",
    "catch-up: none",
    "on-overlap: queue=2",
    "on-overlap: skip",
    "jitter: 20s",
];
/// When a CronJob starts its Jobs, beside how often.
const STARTS: [&str; 4] = [
    "",
    "startingDeadlineSeconds: 30, ",
    "timeZone: Europe/Berlin, ",
    "successfulJobsHistoryLimit: 0, failedJobsHistoryLimit: 1, ",
];
/// What a Job whose pods are never restarted in place may say about failures.
const FAILURE_POLICIES: [&str; 4] = [
    "backoffLimit: 1",
    "podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]}",
    "podFailurePolicy: {rules: [{action: Ignore, onExitCodes: {operator: In, values: [1]}}]}",
    "podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {operator: In, values: [1]}}]}",
];
/// Containers beside the one that works.
const COMPANIONS: [&str; 4] = [
    "",
    "",
    "initContainers: [{name: first, image: busybox, command: [work]}], ",
    "initContainers: [{name: beside, image: busybox, command: [work], restartPolicy: Always}], ",
];
const REQUESTS: [&str; 4] = ["{}", "{cpu: 1}", "{cpu: 3}", "{cpu: 5, memory: 1Gi}"];

/// Kinds that keep pods running, and what their specs may have beside selector and template.
const LASTING: [(&str, &str); 7] = [
    ("ReplicaSet", "replicas: COUNT, "),
    ("Deployment", "replicas: COUNT, "),
    ("Deployment", "replicas: COUNT, strategy: {type: Recreate}, "),
    ("StatefulSet", "replicas: COUNT, "),
    ("StatefulSet", "replicas: COUNT, podManagementPolicy: Parallel, "),
    ("DaemonSet", ""),
    (
        "DaemonSet",
        "updateStrategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}, ",
    ),
];

/// Sometimes makes the object with this number wait for the object before it.
fn order_annotations(pick: &mut impl FnMut(usize) -> usize, number: u32) -> String {
    match pick(4) {
        0 => format!(", annotations: {{bosun.dev/after: x{}=finished}}", number - 1),
        1 => {
            let dependency = ["job/x", "deployment/x"][pick(2)];
            format!(
                ", annotations: {{bosun.dev/depends-on: {dependency}{}}}",
                number - 1
            )
        }
        _ => String::new(),
    }
}

/// A disruption budget, a pod, or an object of a kind that makes pods, called `x` and this number.
pub(crate) fn manifest(random: &mut u64, number: u32) -> String {
    let mut pick = |of: usize| usize::try_from(next_random(random) % of as u64).unwrap_or(0);
    let team = ["a", "b"][pick(2)];
    let placement = PLACEMENTS[pick(PLACEMENTS.len())].replace("TEAM", team);
    let fields = [placement.as_str(), PRIORITIES[pick(PRIORITIES.len())]];
    let fields = fields.iter().filter(|field| !field.is_empty());
    let fields = fields.fold(String::new(), |text, field| text + field + ", ");
    let (requests, companions) = (REQUESTS[pick(REQUESTS.len())], COMPANIONS[pick(COMPANIONS.len())]);
    let containers = format!(
        "{companions}containers: [{{name: main, image: busybox, command: [work], resources: {{requests: {requests}}}}}]"
    );
    let restart = ["Never", "OnFailure"][pick(2)];
    let spec = format!("restartPolicy: {restart}, {fields}{containers}");
    let template = format!("{{metadata: {{labels: {{team: {team}}}}}, spec: {{{spec}}}}}");
    let (completions, parallelism) = (1 + pick(5), pick(4));
    let counts = format!("completions: {completions}, parallelism: {parallelism}");
    let job = match pick(10) {
        0 => format!("{counts}, completionMode: Indexed"),
        1 if restart == "Never" => {
            format!("{counts}, completionMode: Indexed, backoffLimitPerIndex: 1, maxFailedIndexes: 1")
        }
        2 => format!("parallelism: {parallelism}, activeDeadlineSeconds: 60"),
        3 => format!("{counts}, podReplacementPolicy: Failed"),
        4 => format!("{counts}, suspend: true"),
        5 | 6 if restart == "Never" => {
            let policy = FAILURE_POLICIES[pick(FAILURE_POLICIES.len())];
            format!("{counts}, {policy}")
        }
        7 => format!("{counts}, completionMode: Indexed, successPolicy: {{rules: [{{succeededCount: 1}}]}}"),
        8 => format!("{counts}, managedBy: example.com/somebody"),
        _ => format!("{counts}, ttlSecondsAfterFinished: 30"),
    };
    let annotations = order_annotations(&mut pick, number);
    let metadata = format!("metadata: {{name: x{number}{annotations}}}");
    let policy = ["Allow", "Forbid", "Replace"][pick(3)];
    match pick(8) {
        0 => {
            let (option, start) = (OPTIONS[pick(OPTIONS.len())], STARTS[pick(STARTS.len())]);
            format!(
                "{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: x{number}, annotations: {{bosun.dev/{option}}}}}, spec: \
                 {{schedule: '* * * * *', {start}concurrencyPolicy: {policy}, jobTemplate: {{spec: {{{job}, template: {template}}}}}}}}}"
            )
        }
        1 | 3 | 5 => {
            let (kind, options) = LASTING[pick(LASTING.len())];
            let options = options.replace("COUNT", &completions.to_string());
            format!(
                "{{apiVersion: apps/v1, kind: {kind}, {metadata}, spec: {{{options}selector: {{matchLabels: {{app: x{number}}}}}, template: \
                 {{metadata: {{labels: {{app: x{number}, team: {team}}}}}, spec: {{{fields}{containers}}}}}}}}}"
            )
        }
        2 => {
            let held = "schedulingGates: [{name: example.com/wait}], ";
            let node = ["", "nodeName: n1, ", "nodeName: n2, ", held][pick(4)];
            // Perhaps one that a ReplicaSet adopts.
            let app = pick(10);
            format!(
                "{{apiVersion: v1, kind: Pod, metadata: {{name: x{number}, labels: {{team: {team}, app: x{app}}}}}, spec: {{{node}{spec}}}}}"
            )
        }
        4 => format!(
            "{{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {{name: x{number}}}, spec: {{minAvailable: {parallelism}, \
             selector: {{matchLabels: {{team: {team}}}}}}}}}"
        ),
        _ => {
            format!("{{apiVersion: batch/v1, kind: Job, {metadata}, spec: {{{job}, template: {template}}}}}")
        }
    }
}
