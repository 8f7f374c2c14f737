"""Scenarios for the controllers. Each one names the kinds whose objects are compared after each step."""

from collections.abc import Callable, Sequence

from recorder import Json, manifest
from scenario_recorder import Cluster

Scenario = Callable[[Cluster], None]
SCENARIOS: list[tuple[Scenario, list[str]]] = []
DEPLOYMENT = "Deployment ReplicaSet Pod"
STATEFUL = "StatefulSet ControllerRevision Pod PersistentVolumeClaim"
DAEMON = "DaemonSet ControllerRevision Pod"
JOB = "Job Pod"
VOLUMES = "PersistentVolume PersistentVolumeClaim Pod"


def scenario(kinds: str) -> Callable[[Scenario], None]:
    return lambda function: SCENARIOS.append((function, kinds.split()))


def template(version: str = "v1", command: str = "serve", **spec: Json) -> Json:
    """kubelet.py lists the commands. The label `version` stands for the hash of the template in the comparison."""
    container = {"name": "c", "image": "i:1", "command": command.split()}
    labels = {"app": "a", "version": version}
    return {"metadata": {"labels": labels}, "spec": {"containers": [container], "terminationGracePeriodSeconds": 25, **spec}}


def workload(kind: str, name: str = "a", **spec: Json) -> Json:
    return manifest(kind, name, spec={"selector": {"matchLabels": {"app": "a"}}, "template": template(), **spec})


def job(command: str, name: str = "a", **spec: Json) -> Json:
    return manifest("Job", name, spec={"template": template(command=command, restartPolicy="Never"), **spec})


def pod(name: str, metadata: Json = None, **options: Json) -> Json:
    made = template(**options)
    return manifest("Pod", name, metadata={**made["metadata"], **(metadata or {})}, spec=made["spec"])


def volume(c: Cluster, name: str, size: str = "1Gi", modes: Sequence[str] = ("ReadWriteOnce",), labels: Json = None, **spec: Json) -> Json:
    spec = {"capacity": {"storage": size}, "accessModes": modes, "storageClassName": c.namespace, "hostPath": {"path": "/v"}, **spec}
    return manifest("PersistentVolume", f"{c.namespace}-{name}", metadata={"labels": labels}, spec=spec)


def claim(c: Cluster, name: str, size: str = "1Gi", **spec: Json) -> Json:
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": c.namespace, "resources": {"requests": {"storage": size}}, **spec}
    return manifest("PersistentVolumeClaim", name, spec=spec)


def owned(name: str, *owners: Json, finalizers: Json = None, block: bool = True) -> Json:
    def reference(owner: Json) -> Json:
        return {key: (owner | owner["metadata"])[key] for key in ("apiVersion", "kind", "name", "uid")} | {"blockOwnerDeletion": block}

    return manifest("ConfigMap", name, metadata={"ownerReferences": list(map(reference, owners)), "finalizers": finalizers})


def start(c: Cluster, document: Json, label: str = "created", at_least: int = 0) -> None:
    c.create(document)
    c.settle(label, at_least)


def change(c: Cluster, kind: str, label: str, at_least: int = 0, **spec: Json) -> None:
    c.patch(kind, "a", {"spec": spec})
    c.settle(label, at_least)


def rolling(**limits: Json) -> Json:
    return {"type": "RollingUpdate", "rollingUpdate": limits}


@scenario(DEPLOYMENT)
def deployment_rollout_and_undo(c: Cluster) -> None:
    start(c, workload("Deployment", replicas=3, strategy=rolling(maxSurge=1, maxUnavailable=0)))
    c.patch(
        "Deployment",
        "a",
        {"metadata": {"annotations": {"kubernetes.io/change-cause": "two", "team": "x"}}, "spec": {"template": template("v2")}},
    )
    c.settle("v2")
    c.patch(
        "Deployment",
        "a",
        {"metadata": {"annotations": {"kubernetes.io/change-cause": None, "team": None}}, "spec": {"template": template()}},
    )
    c.settle("undone")
    change(c, "Deployment", "v2 again", template=template("v2"))


@scenario(DEPLOYMENT)
def deployment_scaled_in_a_stuck_rollout(c: Cluster) -> None:
    start(c, workload("Deployment", replicas=6, strategy=rolling(maxSurge=3, maxUnavailable=2)))
    change(c, "Deployment", "stuck", template=template("v2", "hang"))
    for replicas in (11, 3, 0, 4):
        change(c, "Deployment", f"scaled to {replicas}", replicas=replicas)


@scenario(DEPLOYMENT)
def deployment_rollover(c: Cluster) -> None:
    start(c, workload("Deployment", replicas=5))
    change(c, "Deployment", "stuck", template=template("v2", "hang"))
    change(c, "Deployment", "stuck again", template=template("v3", "hang"))
    change(c, "Deployment", "wider limits", strategy=rolling(maxSurge="50%", maxUnavailable="50%"))
    change(c, "Deployment", "repaired", template=template("v4"))


@scenario(DEPLOYMENT)
def deployment_pause(c: Cluster) -> None:
    start(c, workload("Deployment", replicas=2, paused=True))
    change(c, "Deployment", "resumed", paused=False)
    change(c, "Deployment", "changed while paused", paused=True, template=template("v2", "hang"))
    change(c, "Deployment", "scaled while paused", replicas=4)
    change(c, "Deployment", "resumed again", paused=False)
    change(c, "Deployment", "paused and scaled in mid-rollout", paused=True, replicas=7)


@scenario(DEPLOYMENT)
def deployment_recreate(c: Cluster) -> None:
    start(c, workload("Deployment", replicas=2, strategy={"type": "Recreate"}, template=template(command="linger")))
    change(c, "Deployment", "old pods end", template=template("v2"))
    c.settle("new pods run", 25)


@scenario(DEPLOYMENT)
def deployment_deadline(c: Cluster) -> None:
    start(c, workload("Deployment", replicas=2, progressDeadlineSeconds=15))
    change(c, "Deployment", "too late", 20, template=template("v2", "hang"))
    change(c, "Deployment", "paused", paused=True)
    change(c, "Deployment", "resumed", paused=False)
    change(c, "Deployment", "back", template=template("v1"))


@scenario(DEPLOYMENT)
def deployment_history_limit(c: Cluster) -> None:
    start(c, workload("Deployment", replicas=1, revisionHistoryLimit=1))
    change(c, "Deployment", "v2", template=template("v2"))
    change(c, "Deployment", "v3", template=template("v3"))
    change(c, "Deployment", "v4 without pods", template=template("v4"), replicas=0)
    change(c, "Deployment", "no history", revisionHistoryLimit=0)


@scenario(DEPLOYMENT)
def deployment_adoption(c: Cluster) -> None:
    old = workload("ReplicaSet", "old", replicas=2, template=template("v0"))
    old["metadata"]["labels"] = {"app": "a"}
    start(c, old)
    start(c, workload("Deployment", replicas=2), "adopted")
    c.delete("Deployment", "a", "Orphan")
    c.settle("orphaned")
    start(c, workload("Deployment", replicas=3), "adopted again")
    c.delete("Deployment", "a", "Foreground")
    c.settle("deleted")


@scenario(DEPLOYMENT)
def deployment_min_ready_and_meddling(c: Cluster) -> None:
    start(c, workload("Deployment", replicas=2, minReadySeconds=300))
    change(c, "Deployment", "available", minReadySeconds=0)
    c.patch("ReplicaSet", "version=v1", {"spec": {"replicas": 4}})
    c.settle("ReplicaSet scaled by hand")
    c.delete("ReplicaSet", "version=v1")
    c.settle("ReplicaSet deleted")


@scenario(DEPLOYMENT)
def deployment_pods_refused(c: Cluster) -> None:
    c.patch("Namespace", c.namespace, {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
    c.settle("restricted")
    start(c, workload("Deployment", replicas=2))
    change(c, "Deployment", "scaled to 0", replicas=0)


@scenario("ReplicaSet Pod")
def replicaset_adopts_too_many(c: Cluster) -> None:
    c.create(pod("ready"))
    start(c, pod("unready", command="hang"))
    start(c, workload("ReplicaSet", replicas=1), "adopted")


@scenario("ReplicaSet Pod")
def replicaset_order(c: Cluster) -> None:
    for name, cost in [("cheap", "-5"), ("dear", "5"), ("plain", "0")]:
        c.create(pod(name, {"annotations": {"controller.kubernetes.io/pod-deletion-cost": cost}}, nodeName="node-1"))
    start(c, pod("unready", {"annotations": {"controller.kubernetes.io/pod-deletion-cost": "9"}}, command="hang", nodeName="node-1"))
    start(c, workload("ReplicaSet", replicas=4), "adopted")
    change(c, "ReplicaSet", "scaled to 3", replicas=3)
    change(c, "ReplicaSet", "scaled to 1", replicas=1)
    c.patch("Pod", "dear", {"metadata": {"labels": {"app": "b"}}})
    c.settle("released")
    c.patch("Pod", "dear", {"metadata": {"labels": {"app": "a"}}})
    c.settle("taken back")


@scenario(DEPLOYMENT)
def deployment_replicaset_orphaned(c: Cluster) -> None:
    start(c, workload("Deployment", replicas=3, strategy=rolling(maxSurge=1, maxUnavailable=1)))
    change(c, "Deployment", "stuck", template=template("v2", "hang"))
    c.delete("ReplicaSet", "version=v1", "Orphan")
    c.settle("the old ReplicaSet is deleted without its pods")
    change(c, "Deployment", "back", template=template("v1"))


@scenario(STATEFUL)
def statefulset_adopts_too_many(c: Cluster) -> None:
    start(c, workload("StatefulSet", replicas=3, podManagementPolicy="Parallel"))
    c.delete("StatefulSet", "a", "Orphan")
    c.settle("orphaned")
    start(c, workload("StatefulSet", replicas=1, podManagementPolicy="Parallel", template=template("v2")), "adopted")


@scenario(DAEMON)
def daemonset_adopts_too_many(c: Cluster) -> None:
    start(c, workload("DaemonSet"))
    c.delete("DaemonSet", "a", "Orphan")
    c.settle("orphaned")
    start(c, workload("DaemonSet", template=template("v2", nodeSelector={"kubernetes.io/hostname": "node-1"})), "adopted")


@scenario(JOB)
def job_adopts_too_many(c: Cluster) -> None:
    c.create(pod("ready", restartPolicy="Never"))
    start(c, pod("unready", restartPolicy="Never", command="hang"))
    start(c, job("serve", manualSelector=True, selector={"matchLabels": {"app": "a"}}), "adopted")


@scenario(STATEFUL)
def statefulset_partition(c: Cluster) -> None:
    start(c, workload("StatefulSet", replicas=3, serviceName="s", updateStrategy=rolling(partition=2)))
    change(c, "StatefulSet", "canary", template=template("v2"))
    c.delete("Pod", "a-0")
    c.settle("an old pod is deleted")
    change(c, "StatefulSet", "scaled up", replicas=4)
    change(c, "StatefulSet", "all", updateStrategy=rolling(partition=0))
    change(c, "StatefulSet", "undone", template=template())


@scenario(STATEFUL)
def statefulset_stuck(c: Cluster) -> None:
    start(c, workload("StatefulSet", replicas=3))
    change(c, "StatefulSet", "stuck", template=template("v2", "hang"))
    c.delete("Pod", "a-0")
    c.settle("an old pod is deleted")
    change(c, "StatefulSet", "scaled up", replicas=4)
    change(c, "StatefulSet", "scaled down", replicas=1)


@scenario(STATEFUL)
def statefulset_parallel_on_delete(c: Cluster) -> None:
    start(
        c,
        workload(
            "StatefulSet",
            replicas=3,
            podManagementPolicy="Parallel",
            updateStrategy={"type": "OnDelete"},
            template=template(command="hang"),
            revisionHistoryLimit=0,
        ),
    )
    change(c, "StatefulSet", "changed", template=template("v2"))
    c.delete("Pod", "a-1")
    c.settle("one is deleted")
    for name in ("a-0", "a-2"):
        c.delete("Pod", name)
    c.settle("all are deleted")
    change(c, "StatefulSet", "other ordinals", ordinals={"start": 2})


@scenario(STATEFUL)
def statefulset_claims(c: Cluster) -> None:
    for number in range(3):
        c.create(volume(c, str(number), claimRef={"namespace": c.namespace, "name": f"d-a-{number}"}))
    claims = [{"metadata": {"name": "d", "labels": {"own": "label"}}, "spec": claim(c, "d")["spec"]}]
    start(c, workload("StatefulSet", replicas=3, volumeClaimTemplates=claims), at_least=20)
    change(c, "StatefulSet", "scaled to 2", replicas=2)
    change(c, "StatefulSet", "whenScaled", persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete"})
    change(c, "StatefulSet", "scaled down", replicas=1)
    change(c, "StatefulSet", "whenDeleted", persistentVolumeClaimRetentionPolicy={"whenDeleted": "Delete"})
    c.delete("StatefulSet", "a")
    c.settle("deleted")


@scenario(STATEFUL)
def statefulset_adoption(c: Cluster) -> None:
    start(c, workload("StatefulSet", replicas=2))
    c.delete("StatefulSet", "a", "Orphan")
    c.settle("orphaned")
    start(c, workload("StatefulSet", replicas=2, template=template("v2"), updateStrategy=rolling(partition=1)), "adopted")
    c.patch("Pod", "a-0", {"metadata": {"labels": {"app": "b"}}})
    c.settle("released")


@scenario(DAEMON)
def daemonset_rollout(c: Cluster) -> None:
    start(c, workload("DaemonSet", revisionHistoryLimit=1))
    change(c, "DaemonSet", "stuck", template=template("v2", "hang"))
    change(c, "DaemonSet", "wider", updateStrategy=rolling(maxUnavailable="50%"))
    change(c, "DaemonSet", "undone", template=template())
    change(c, "DaemonSet", "v3", template=template("v3"))


@scenario(DAEMON)
def daemonset_surge(c: Cluster) -> None:
    start(c, workload("DaemonSet", updateStrategy=rolling(maxSurge=2, maxUnavailable=0)))
    change(c, "DaemonSet", "stuck", template=template("v2", "hang"))
    change(c, "DaemonSet", "repaired", template=template("v3"))
    change(c, "DaemonSet", "OnDelete", template=template("v4"), updateStrategy={"type": "OnDelete"})


@scenario(DAEMON)
def daemonset_labels_and_adoption(c: Cluster) -> None:
    daemons = workload("DaemonSet", template=template(nodeSelector={c.namespace: "yes"}))
    start(c, daemons)
    for label, first in (("two nodes", "yes"), ("one node", None)):
        for node, value in (("node-1", first), ("node-2", "yes")):
            c.patch("Node", node, {"metadata": {"labels": {c.namespace: value}}})
        c.settle(label)
    c.delete("DaemonSet", "a", "Orphan")
    c.settle("orphaned")
    start(c, daemons, "adopted")


@scenario(JOB)
def job_completes(c: Cluster) -> None:
    c.create(job("exit 0", "queue", parallelism=2))
    c.create(job("exit 0", "none", completions=0))
    c.create(job("exit 0", "short-lived", ttlSecondsAfterFinished=0))
    start(c, job("exit 0", completions=3, parallelism=2), at_least=5)
    c.delete("Job", "a", "Orphan")
    c.settle("orphaned")


@scenario(JOB)
def job_fails(c: Cluster) -> None:
    c.create(job("serve", "late", activeDeadlineSeconds=3, parallelism=2))
    start(c, job("exit 1", backoffLimit=1), at_least=16)


@scenario(JOB)
def job_suspend(c: Cluster) -> None:
    start(c, job("serve", completions=4, parallelism=2, suspend=True))
    change(c, "Job", "resumed", suspend=False)
    change(c, "Job", "less parallel", parallelism=1)
    change(c, "Job", "suspended", suspend=True)
    change(c, "Job", "resumed again", 12, suspend=False)


@scenario(JOB)
def job_policies(c: Cluster) -> None:
    def policy(action: str) -> Json:
        return {"rules": [{"action": action, "onExitCodes": {"operator": "In", "values": [3]}}]}

    indexed: Json = {"completionMode": "Indexed", "completions": 2, "parallelism": 2}
    c.create(job("exit 3", "fail-job", podFailurePolicy=policy("FailJob")))
    c.create(job("exit 3", "fail-index", podFailurePolicy=policy("FailIndex"), backoffLimitPerIndex=5, **indexed))
    c.create(job("exit 1", "per-index", backoffLimitPerIndex=1, **indexed))
    start(c, job("exit 1", "too-many", backoffLimitPerIndex=0, maxFailedIndexes=0, **{**indexed, "parallelism": 1}), at_least=16)


@scenario(JOB)
def job_elastic(c: Cluster) -> None:
    start(c, job("serve", completionMode="Indexed", completions=3, parallelism=3))
    change(c, "Job", "shrunk", completions=1, parallelism=1)
    change(c, "Job", "grown", 12, completions=2, parallelism=2)
    change(c, "Job", "shrunk to nothing", completions=0, parallelism=0)


@scenario(JOB)
def job_pod_deleted(c: Cluster) -> None:
    c.create(job("linger", "waits", podReplacementPolicy="Failed"))
    start(c, job("linger", backoffLimit=0))
    c.delete("Pod", "version=v1")
    c.settle("the pods end")
    c.settle("they have ended", 35)


@scenario(VOLUMES)
def claims_choose(c: Cluster) -> None:
    for each in [
        volume(c, "small"),
        volume(c, "medium", "5Gi"),
        volume(c, "large", "9Gi"),
        volume(c, "gold", "20Gi", labels={"t": "gold"}),
        volume(c, "shared", "3Gi", ["ReadWriteOnce", "ReadWriteMany"]),
        volume(c, "block", "2Gi", volumeMode="Block"),
    ]:
        c.create(each)
    c.settle("volumes")
    start(c, claim(c, "two", "2Gi"), "the best fit")
    c.create(claim(c, "gold", selector={"matchLabels": {"t": "gold"}}))
    c.create(claim(c, "huge", "50Gi"))
    c.create(claim(c, "named-too-small", "2Gi", volumeName=f"{c.namespace}-small"))
    start(c, claim(c, "named", volumeName=f"{c.namespace}-large"), "others")


@scenario(VOLUMES)
def claims_protection(c: Cluster) -> None:
    start(c, volume(c, "v"))
    start(c, claim(c, "d"), "claimed")
    start(c, pod("p", volumes=[{"name": "d", "persistentVolumeClaim": {"claimName": "d"}}]), "used")
    c.delete("PersistentVolumeClaim", "d")
    c.settle("the claim waits")
    c.delete("Pod", "p")
    c.settle("released")
    start(c, claim(c, "d"), "a new claim of that name")
    c.patch("PersistentVolume", f"{c.namespace}-v", {"spec": {"claimRef": {"uid": None}}})
    c.settle("given to it", 16)
    c.delete("PersistentVolume", f"{c.namespace}-v")
    c.settle("the volume waits")
    c.patch("PersistentVolume", f"{c.namespace}-v", {"metadata": {"finalizers": None}})
    c.settle("lost")


@scenario(VOLUMES)
def claims_wait_for_a_pod(c: Cluster) -> None:
    c.create(manifest("StorageClass", c.namespace, provisioner="kubernetes.io/no-provisioner", volumeBindingMode="WaitForFirstConsumer"))
    for node in ("node-1", "node-2"):
        term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]}
        c.create(volume(c, node, nodeAffinity={"required": {"nodeSelectorTerms": [term]}}))
    start(c, claim(c, "d"))
    start(
        c,
        pod("p", volumes=[{"name": "d", "persistentVolumeClaim": {"claimName": "d"}}], nodeSelector={"kubernetes.io/hostname": "node-2"}),
        "used",
    )


@scenario(VOLUMES)
def claims_grow(c: Cluster) -> None:
    c.create(manifest("StorageClass", c.namespace, provisioner="kubernetes.io/no-provisioner"))
    start(c, volume(c, "v", persistentVolumeReclaimPolicy="Retain"))
    start(c, claim(c, "d"), "claimed")
    for spec in ({"resources": {"requests": {"storage": "2Gi"}}}, {"resources": {"requests": {"storage": "1Mi"}}}, {"volumeName": "x"}):
        c.patch("PersistentVolumeClaim", "d", {"spec": spec}, dry=True)


@scenario("ConfigMap")
def garbage(c: Cluster) -> None:
    one, two, three = (c.create(owned(name)) for name in ("one", "two", "three"))
    middle = c.create(owned("middle", one))
    for each in [
        owned("leaf", middle, finalizers=["example.com/f"]),
        owned("both", one, two),
        owned("loose", three, finalizers=["example.com/f"], block=False),
        owned("dangling", {**one, "metadata": {"name": "one", "uid": "none"}}),
        owned("misnamed", {**two, "metadata": {**two["metadata"], "name": "x"}}),
        owned("foreign", {"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": "t", "uid": "t"}}),
    ]:
        c.create(each)
    c.settle("created")
    for name in ("one", "three"):
        c.delete("ConfigMap", name, "Foreground")
    c.settle("deleted in the foreground")
    for name in ("leaf", "loose"):
        c.patch("ConfigMap", name, {"metadata": {"finalizers": None}})
    c.delete("ConfigMap", "two", "Orphan")
    c.settle("let go")


@scenario("PodDisruptionBudget Pod")
def budgets(c: Cluster) -> None:
    selector = {"matchLabels": {"app": "a"}}
    c.create(workload("StatefulSet", replicas=3, minReadySeconds=0))
    start(c, manifest("PodDisruptionBudget", "a", spec={"selector": selector, "minAvailable": "70%"}))
    c.try_eviction("a-0")
    change(c, "PodDisruptionBudget", "maxUnavailable", minAvailable=None, maxUnavailable="10%")
    c.try_eviction("a-0")
    start(c, pod("bare", command="hang"), "with a pod that has no controller")
    c.try_eviction("bare")
    change(c, "PodDisruptionBudget", "no limits", maxUnavailable=None)
    c.try_eviction("a-0")


@scenario("Namespace ConfigMap")
def namespace_deletion(c: Cluster) -> None:
    c.create(owned("held", finalizers=["example.com/f"]))
    start(c, workload("Deployment", replicas=1))
    c.delete("Namespace", c.namespace)
    c.settle("deleted", 15)
    c.create(owned("late"), dry=True)
    c.patch("ConfigMap", "held", {"metadata": {"finalizers": None}})
    c.settle("let go", 30)
