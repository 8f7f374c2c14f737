//! The table of all names that begin with `bosun.dev/`. docs/reference/reserved-names.md is generated from it.

use bosun_proto::Kind::{
    self, ConfigMap, CronJob, CsiDriver, DaemonSet, Deployment, Invitation, Job, Lease, LoadedImage,
    Namespace, Node, PersistentVolume, PersistentVolumeClaim, Pod, PriorityClass, ReplicaSet,
    ReplicationController, Secret, Service, StatefulSet,
};

use super::Place::{self, Annotation, Condition, Feature, Finalizer, Label, Other, Setting};
use super::ReservedName;
use super::Writer::{
    self, Administrators, Admission, Agents, Commands, Confinement, Creator, Requests, Servers, Users,
};

/// Every name has one row for each place in which it has a meaning of its own.
#[rustfmt::skip]
pub const NAMES: &[ReservedName] = &[
    // CronJobs
    row("bosun.dev/catch-up", CRON_JOB, Users, "Which missed runs start: `latest`, `all` or `none`"),
    row("bosun.dev/on-overlap", CRON_JOB, Users, "What becomes of a due time while a Job runs: `skip`, `queue` or `queue=N`"),
    row("bosun.dev/jitter", CRON_JOB, Users, "The span over which the starts of CronJobs are spread"),
    row("bosun.dev/schedule-rules", CRON_JOB, Users, "Whose rules the schedule follows: `kubernetes` or `cron`"),
    row("bosun.dev/expected-duration", CRON_JOB, Users, "How long a run may take before it is a problem, or `off`"),
    row("bosun.dev/ping", CRON_JOB, Users, "The URL of a watchdog that hears of each run, or a Secret with that URL"),
    row("bosun.dev/run-deadline", Annotation(&[CronJob, Job]), Users, "How long a run of a pipeline may take. Its Jobs get a copy"),
    row("bosun.dev/backup-of", CRON_JOB, Users, "The claim that the CronJob backs up"),
    row("bosun.dev/crontab", Label(CronJob), Users, "What the names of an imported crontab begin with"),
    row("bosun.dev/crontab-source", CRON_JOB, Users, "The machine and the file from which the CronJob was imported"),
    row("bosun.dev/trigger", CRON_JOB, Requests, "The runs that `bosun trigger` has queued. The controller removes each as it starts"),
    row("bosun.dev/trigger-parameters", CRON_JOB, Requests, "The parameters of the queued runs"),
    row("bosun.dev/schedule-since", CRON_JOB, Servers, "The schedule, and the time up to which its due times are handled"),
    row("bosun.dev/schedule-resumes", CRON_JOB, Servers, "From when the schedule disregards stored times that are in the future"),
    row("bosun.dev/queued", CRON_JOB, Servers, "The due times that wait for an active run"),
    row("bosun.dev/unstarted", CRON_JOB, Servers, "Why due times cannot start, and which ones were given up last"),
    row("bosun.dev/last-result", CRON_JOB, Servers, "When and how the last run ended, and its Job"),
    row("bosun.dev/longest-runs", CRON_JOB, Servers, "The longest successful runs of the last five weeks"),
    // Jobs and other workloads
    row("bosun.dev/after", JOB, Users, "The Jobs after which this one starts. In the template of a CronJob, the earlier steps of a pipeline"),
    row("bosun.dev/depends-on", Annotation(&[Job, Deployment]), Users, "The Jobs, Deployments and claims that have to be ready first"),
    row("bosun.dev/start-deadline", JOB, Users, "How long the Job may be unable to start a pod before it fails"),
    row("bosun.dev/only-indexes", JOB, Users, "The indexes that a new Job runs"),
    row("bosun.dev/shared-files", Annotation(&[Deployment]), Users, "`true` lets the old and the new pod use a ReadWriteOnce claim together. Also counts in the template"),
    row("bosun.dev/stop", JOB, Commands, "`true` stops a step of a pipeline"),
    row("bosun.dev/parameters", JOB, Creator, "The parameters of the run"),
    row("bosun.dev/retry-of", JOB, Creator, "The uid of the Job that this one retries"),
    row("bosun.dev/retry-from", JOB, Creator, "The step from which a retry runs the pipeline again"),
    row("bosun.dev/due-time", JOB, Creator, "The due time of the retried Job, which admission fills in"),
    row("bosun.dev/work-digest", JOB, Creator, "A digest of a gRPC request to run a Job, which tells a repetition from another request"),
    row("bosun.dev/notification", JOB, Creator, "The Notification whose message the Job sends. Its failure causes no message"),
    row("bosun.dev/pipeline-run", Label(Job), Servers, "The run of a pipeline that the Job belongs to"),
    row("bosun.dev/pipeline-steps", JOB, Servers, "The steps of the run, each with the number of its last retry"),
    row("bosun.dev/blocked-steps", JOB, Servers, "The steps that have no Job in the run, because their wait could not end"),
    row("bosun.dev/cleanup-step", JOB, Servers, "The step was part of the cleanup when its Job was created"),
    row("bosun.dev/superseded", JOB, Servers, "A retry has repeated this step, so its success no longer counts"),
    row("bosun.dev/unenforced-before-upgrade", Annotation(WORKLOADS), Admission, "The workload is older than the check for missing isolation, and keeps getting pods"),
    row("bosun.dev/confined", Annotation(&[Pod, ConfigMap, Secret, LoadedImage]), Confinement, "A caller without full control has written the object, or the pod template that has this mark"),
    row("bosun.dev/Waiting", Condition(&[Job]), Servers, "What the Job waits for. False once it may start"),
    row("bosun.dev/FailedCreate", Condition(&[Job]), Servers, "Why the Job's pods are refused"),
    row("bosun.dev/OverQuota", Condition(&[Job, ReplicaSet, StatefulSet, DaemonSet]), Servers, "A ResourceQuota keeps the workload from creating pods"),
    row("bosun.dev/PendingResult", Condition(&[Job]), Servers, "The result of a step that has not succeeded yet"),
    row("bosun.dev/result.*", Condition(&[Job]), Servers, "The named step has succeeded. The message is its result"),
    row("bosun.dev/RunEnded", Condition(&[Job]), Servers, "The run of the pipeline has ended. The reason is its result"),
    // Pods
    row("bosun.dev/on-node-loss", POD, Users, "What becomes of the pod when its node is cut off"),
    row("bosun.dev/node-loss-delay", Annotation(&[Pod, Namespace]), Users, "How much later the pod is paused and replaced. On a Namespace, the default for new pods"),
    row("bosun.dev/pause-limit", POD, Users, "How long the pod may stay paused"),
    row("bosun.dev/gang-completions", POD, Servers, "How many pods of the Job have succeeded once this pod's gang has"),
    row("bosun.dev/eviction-grace-seconds", POD, Servers, "The grace period of an eviction that waits for the pod's replacement"),
    row("bosun.dev/job-history", Finalizer(Pod), Servers, "Keeps a failed pod for as long as its Job needs it"),
    row("bosun.dev/FromImage", Condition(&[Pod]), Agents, "Whether the pod runs from its images, on a `mixed` or `builtin` node"),
    row("bosun.dev/Paused", Condition(&[Pod]), Agents, "When the pod was paused, because its node was cut off"),
    row("bosun.dev/NeedsIsolation", Other("A pod's conditions, as sent to its agent"), Servers, "The pod must not run as a host process"),
    row("bosun.dev/EndWanted", Other("A pod's conditions, as sent to its agent"), Servers, "The pod was given up, and the servers ask how it has ended"),
    row("bosun.dev/NoRuntimeHandler", Other("A pod's conditions, as sent to its agent"), Servers, "Why the node cannot run the pod as its RuntimeClass asks"),
    // Volumes
    row("bosun.dev/filled", CLAIM, Users, "`true` tells `depends-on` that the claim has its data"),
    row("bosun.dev/freeze-seconds", CLAIM, Users, "How long the writers of a clone's source may be frozen"),
    row("bosun.dev/backup-clone", CLAIM, Creator, "Only a backup reads this clone"),
    row("bosun.dev/adopt", CLAIM, Commands, "The volume that `bosun volume adopt` or `undelete` has chosen. The controller removes it"),
    row("bosun.dev/undelete", CLAIM, Commands, "Asks for a new claim if this one is being deleted, and for the Secret of its backups. The controller removes it"),
    row("bosun.dev/command", CLAIM, Commands, "The restore or move that has created this incoming claim"),
    row("bosun.dev/replaces", CLAIM, Commands, "The uid of the claim whose data this incoming claim replaces. Once set, it cannot change"),
    row("bosun.dev/renew", CLAIM, Commands, "Asks the controller for a new `deadline`. The controller removes it"),
    row("bosun.dev/deadline", CLAIM, Servers, "When the controller undoes the restore or move"),
    row("bosun.dev/restored", CLAIM, Servers, "The incoming claim comes from a backup of the cluster"),
    row("bosun.dev/used-by", CLAIM, Servers, "The last pod of a ReadWriteOncePod claim"),
    row("bosun.dev/newer-generation", VOLUME, Administrators, "A directory with later data of the claim, which an agent has reported or `bosun volume adopt` has named"),
    row("bosun.dev/generation", VOLUME, Creator, "The number that orders the directories of a claim"),
    row("bosun.dev/directory-owner", VOLUME, Creator, "The uid of the claim that the agent has recorded beside the directory"),
    row("bosun.dev/clone-of", VOLUME, Creator, "The volume from which this one is copied"),
    row("bosun.dev/ephemeral", VOLUME, Creator, "The directory skips the bin, because it is of an `ephemeral` volume, or of an undone restore or move"),
    row("bosun.dev/of-original", VOLUME, Creator, "In a rehearsal, the original cluster uses this storage"),
    row("bosun.dev/deleted-by-provisioner", VOLUME, Admission, "An external provisioner deletes the data with the claim"),
    row("bosun.dev/holders", VOLUME, Servers, "The nodes that may still write to the volume. A client may replace an unreadable value with `rebuild`"),
    row("bosun.dev/clone-failure", VOLUME, Agents, "Why the copy has failed"),
    row("bosun.dev/directory", Finalizer(PersistentVolume), Servers, "Keeps the volume until the agent has dealt with its directory"),
    row("bosun.dev/detach-fences", Annotation(&[CsiDriver]), Users, "`true` says that a node cannot write to a volume after its detach"),
    row("bosun.dev/local", Other("`provisioner` of a StorageClass"), Users, "The volumes are directories that agents create"),
    // Namespaces and settings
    row("bosun.dev/weight", NAMESPACE, Users, "The weight of the namespace in fair shares"),
    row("bosun.dev/unenforced", Label(Namespace), Users, "`accept` runs pods without isolation that they ask for"),
    row("bosun.dev/maintenance", NAMESPACE, Commands, "The window in which `bosun pause` holds the namespace's CronJobs"),
    row("bosun.dev/labelled-by-upgrade", NAMESPACE, Commands, "An upgrade has labelled the namespace `privileged`. Remove the annotation to agree"),
    row("bosun.dev/default-tokens", Setting, Users, "`true` gives all pods a token, unless they or their account refuse it"),
    row("bosun.dev/token-issuer", Setting, Users, "The issuer of new tokens"),
    row("bosun.dev/load-balancer", Setting, Users, "`off` leaves LoadBalancers without a class to another program"),
    row("bosun.dev/cluster-maintenance", Setting, Commands, "The window in which `bosun pause` holds all CronJobs"),
    row("bosun.dev/network-check", Setting, Commands, "Each new value asks all nodes to probe their peers"),
    row("bosun.dev/last-backup", Setting, Commands, "The time of the last successful daily backup"),
    row("bosun.dev/backup-on-server-*", Setting, Commands, "Why the last daily backup of the server with this id has failed. Empty after a success"),
    row("bosun.dev/backup-key-id", Setting, Administrators, "The id of the key for daily backups. They are off if it is empty"),
    row("bosun.dev/backups-to", Setting, Administrators, "The URL to which servers copy their daily backups"),
    row("bosun.dev/priority-scope", Setting, Administrators, "Against which pods a priority without a class counts: `namespace` or `cluster`"),
    row("bosun.dev/pod-cidr", Setting, Servers, "The address range of pods, from the servers' `--pod-cidr`"),
    row("bosun.dev/service-cidr", Setting, Servers, "The address range of Services, from the servers' `--service-cidr`"),
    row("bosun.dev/lines", Setting, Servers, "The lines of history that restores of the cluster have begun"),
    row("bosun.dev/rehearsal", Setting, Servers, "The cluster is a rehearsal, and starts pods only in these namespaces"),
    row("bosun.dev/migration", Setting, Servers, "The number of the last migration of stored objects"),
    // Nodes
    row("bosun.dev/wireguard-key", NODE, Administrators, "The public key of the node's tunnel. The agent sets it each time it joins"),
    row("bosun.dev/wireguard-port", NODE, Agents, "The UDP port of the node's tunnel"),
    row("bosun.dev/data-directory", NODE, Agents, "Tells the agent's data directory from a copy of it"),
    row("bosun.dev/watchdog-seconds", NODE, Agents, "How soon after the end of its lease the node has released its volumes, or is reset"),
    row("bosun.dev/outdated-supervisor", NODE, Agents, "The version of a supervisor that is older than its agent"),
    row("bosun.dev/agent-resources", NODE, Agents, "The extended resources that the agent has reported"),
    row("bosun.dev/ShuttingDown", Condition(&[Node]), Agents, "The agent stops its pods, or has signed off"),
    row("bosun.dev/VolumesReleased", Condition(&[Node]), Agents, "The agent has released all volumes before it signed off"),
    row("bosun.dev/TunnelBlocked", Condition(&[Node]), Agents, "No other node answers probes through the tunnel"),
    row("bosun.dev/UnknownPods", Condition(&[Node]), Servers, "Since a restore of the cluster, the node may run pods that the servers do not know"),
    row("bosun.dev/UnknownDirectories", Condition(&[Node]), Servers, "Since a restore of the cluster, the node has not reported the directories of its volumes"),
    row("bosun.dev/LostPods", Condition(&[Node]), Servers, "The node is back, and gets no pod until it has told how its lost pods have ended"),
    row("bosun.dev/lost-pods", Other("A taint of a Node"), Servers, "Follows from the condition `LostPods`"),
    row("bosun.dev/DirectoriesLost", Condition(&[Namespace]), Servers, "On `kube-system`, a node with `UnknownDirectories` was deleted or replaced"),
    row("bosun.dev/creates-repository", Label(Pod), Users, "The repository that the pod creates. Only one such pod runs at a time"),
    row("bosun.dev/builtin-runtime", Feature, Agents, "The node has the runtime `builtin`"),
    row("bosun.dev/mixed-runtime", Feature, Agents, "The node has the runtime `mixed`"),
    row("bosun.dev/kept-mixed-runtime", Feature, Agents, "The runtime is `mixed` only because the data directory had it before"),
    row("bosun.dev/cannot-run-images", Feature, Agents, "The machine can start no container from an image"),
    row("bosun.dev/cannot-pause", Feature, Agents, "The node can pause no container"),
    row("bosun.dev/pod-isolation", Feature, Agents, "The node isolates all pods"),
    row("bosun.dev/image-isolation", Feature, Agents, "The node has host processes, and isolates the pods that run from images"),
    row("bosun.dev/pod-addresses", Feature, Agents, "Pods get addresses from the node's `podCIDR`"),
    row("bosun.dev/image-addresses", Feature, Agents, "The node has host processes, and gives each pod from images its own address"),
    row("bosun.dev/trial-node", Feature, Agents, "A node of `bosun up`, `run` or `chaos`. It takes pods whose NetworkPolicies it cannot enforce"),
    row("bosun.dev/csi-volumes", Feature, Agents, "The agent calls CSI drivers"),
    row("bosun.dev/clones-and-ephemeral-volumes", Feature, Agents, "The agent makes clones, and finds the claims of `ephemeral` volumes"),
    row("bosun.dev/releases-volumes", Feature, Agents, "The agent answers orders to release volumes"),
    row("bosun.dev/ephemeral-containers", Feature, Agents, "The agent runs ephemeral containers"),
    row("bosun.dev/reports-lost-pods", Feature, Agents, "The agent asks before it starts a pod without retries, and answers for lost pods"),
    row("bosun.dev/node-loss-policies", Feature, Agents, "The agent follows `status.onNodeLoss` of pods"),
    // Other kinds
    row("bosun.dev/aliases", Annotation(&[Service]), Users, "More names of the Service in its namespace"),
    row("bosun.dev/all-ports", Annotation(&[Service]), Users, "`true` forwards every port of the cluster IP"),
    row("bosun.dev/namespaces", Annotation(&[PriorityClass]), Users, "The namespaces whose pods may use the class"),
    row("bosun.dev/replaced-at", Annotation(&[LoadedImage]), Commands, "When another archive was last loaded under this name"),
    row("bosun.dev/replaces-node", Annotation(&[Invitation]), Commands, "The uid of the Node whose machine may be replaced"),
    row("bosun.dev/lease-ms", Annotation(&[Lease]), Servers, "On `bosun-node-timeouts`, the longest lease that a leader may grant to a node"),
    row("bosun.dev/lost-after-ms", Annotation(&[Lease]), Servers, "On `bosun-node-timeouts`, the shortest silence after which a leader gives up a node"),
    // Outside the state
    row("bosun.dev/upload-warning", Other("The answer to an image upload"), Servers, "Why the image may not run"),
    row("bosun.dev/custom", Other("API discovery"), Servers, "The group is that of a CustomResourceDefinition"),
    row("bosun.dev/command", AUDIT_LOG, Servers, "The command of an `exec`"),
    row("bosun.dev/dry-run", AUDIT_LOG, Servers, "The request has changed nothing"),
    row("bosun.dev/local-user", AUDIT_LOG, Servers, "The uid of a client on the server's machine"),
    row("bosun.dev/lost-lines", AUDIT_LOG, Servers, "How many lines the server has dropped"),
    row("bosun.dev/servers", CLIENT_CONFIG, Commands, "The addresses of all servers of a cluster"),
    row("bosun.dev/invitation", CLIENT_CONFIG, Commands, "The invitation by which a context was made, without its secret"),
    row("bosun.dev/owner", CONTAINERD, Agents, "The agent that owns the container or sandbox"),
    row("bosun.dev/pod-uid", CONTAINERD, Agents, "The uid of the pod"),
    row("bosun.dev/container", CONTAINERD, Agents, "The name of the container"),
    row("bosun.dev/run", CONTAINERD, Agents, "The container's restart count"),
    row("bosun.dev/facts", CONTAINERD, Agents, "What the agent needs to take the container over after a restart"),
    row("bosun.dev/host-network", CONTAINERD, Agents, "The sandbox uses the node's network"),
];

const CLAIM: Place = Annotation(&[PersistentVolumeClaim]);
const CRON_JOB: Place = Annotation(&[CronJob]);
const JOB: Place = Annotation(&[Job]);
const NAMESPACE: Place = Annotation(&[Namespace]);
const NODE: Place = Annotation(&[Node]);
const POD: Place = Annotation(&[Pod]);
const VOLUME: Place = Annotation(&[PersistentVolume]);
const AUDIT_LOG: Place = Other("The audit log");
const CLIENT_CONFIG: Place = Other("The client's configuration");
const CONTAINERD: Place = Other("containerd");
const WORKLOADS: &[Kind] = &[
    Pod,
    Job,
    CronJob,
    Deployment,
    ReplicaSet,
    StatefulSet,
    DaemonSet,
    ReplicationController,
];

const fn row(name: &'static str, place: Place, writer: Writer, meaning: &'static str) -> ReservedName {
    ReservedName {
        name,
        place,
        writer,
        meaning,
    }
}
