"""Records the cases for ResourceQuotas and LimitRanges. Usage: limits_cases.py ADDRESS AUTHORITY TOKEN > LINES"""

import itertools
import json
import sys
import time

import field_cases
import request_cases
from recorder import MERGE, NAMESPACE, Answer, Json, Recorder, manifest, path_of
from request_cases import TABLE, Cases

# The quota controller of Kubernetes counts a change within this time.
COUNT_SECONDS = 2
GPU = "example.com/gpu"
SCOPES = [
    "Terminating",
    "NotTerminating",
    "BestEffort",
    "NotBestEffort",
    "PriorityClass",
    "CrossNamespacePodAffinity",
    "VolumeAttributesClass",
]
COMPUTE = [side + name for side in ("", "requests.", "limits.") for name in ("cpu", "memory")]
OTHERS = [side + name for side in ("", "requests.", "limits.") for name in ("ephemeral-storage", "hugepages-2Mi", GPU, "storage")]
OTHERS += ["pods", "services", "services.nodeports", "services.loadbalancers", "secrets", "resourcequotas", "replicationcontrollers"]
OTHERS += ["persistentvolumeclaims", "requests.kubernetes.io/x"]
OTHERS += [f"count/{name}" for name in ("pods", "jobs.batch", "jobs", "secrets", "events", "nodes", "podtemplates", "things.example.com")]
OTHERS += [f"gold.storageclass.storage.k8s.io/{name}" for name in ("requests.storage", "persistentvolumeclaims")]
INVALID = ["storage", "limits.storage", "limits.hugepages-2Mi"]


class QuotaRecorder(Recorder):
    """Kubernetes enforces a quota only after its controller has written the status."""

    def write(self, name: str, answer: Answer, view: str, **request: Json) -> None:
        is_quota = "/resourcequotas" in request["path"] and answer.code < 300
        if is_quota and request["method"] == "GET" and view in ("status", "cells"):
            request["settles"] = True
        super().write(name, answer, view, **request)
        if is_quota and answer.code == 201 and "dryRun" not in request["path"]:
            path = path_of("ResourceQuota", answer.body["metadata"]["name"], answer.body["metadata"]["namespace"])
            for _ in range(600):
                if self.send("GET", path).body["status"]:
                    return
                time.sleep(0.1)
            raise RuntimeError(f"{path} gets no status")


def container(name: str = "a", **resources: Json) -> Json:
    return {"name": name, "image": "i", "resources": resources}


def pod(*containers: Json, **spec: Json) -> tuple[str, Json]:
    return "Pod", {"spec": {"containers": list(containers) or [container()], **spec}}


def claim(size: str, storage_class: str, **spec: Json) -> tuple[str, Json]:
    spec |= {"accessModes": ["ReadWriteOnce"], "storageClassName": storage_class, "resources": {"requests": {"storage": size}}}
    return "PersistentVolumeClaim", {"spec": spec}


def service(**spec: Json) -> tuple[str, Json]:
    return "Service", {"spec": {"ports": [{"name": "a", "port": 80}, {"name": "b", "port": 81}], **spec}}


SMALL, LARGE = {"cpu": "300m", "memory": "64Mi"}, {"cpu": "1500m", "memory": "1Gi"}
TERM = {"topologyKey": "a"}
PREFERRED = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "podAffinityTerm": {**TERM, "namespaceSelector": {}}}]}
OBJECTS = {
    "plain": pod(),
    "requests": pod(container(requests=SMALL)),
    "large-requests": pod(container(requests=LARGE)),
    "zero": pod(container(limits={"cpu": "0", "memory": "0"})),
    "limits": pod(container(limits=SMALL)),
    "both": pod(container(requests=SMALL, limits=LARGE)),
    "two": pod(container(limits=SMALL), container("b", limits=SMALL)),
    "one-of-two": pod(container(limits=SMALL), container("b")),
    "init": pod(container(limits=SMALL), initContainers=[container("i", limits=LARGE)]),
    "plain-init": pod(container(limits=SMALL), initContainers=[container("i")]),
    "sidecar": pod(
        container(limits=SMALL), initContainers=[{**container("s", limits=SMALL), "restartPolicy": "Always"}, container("i", limits=LARGE)]
    ),
    "whole": pod(resources={"requests": LARGE, "limits": LARGE}),
    "whole-cpu": pod(resources={"requests": {"cpu": "1"}}),
    "devices": pod(container(limits={**SMALL, GPU: "2", "hugepages-2Mi": "4Mi", "ephemeral-storage": "2G", "kubernetes.io/x": "2"})),
    "deadline": pod(activeDeadlineSeconds=600),
    "gold": pod(priorityClassName="gold"),
    "silver": pod(priorityClassName="silver"),
    "near": pod(affinity={"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}),
    "near-others": pod(affinity={"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{**TERM, "namespaces": ["a"]}]}}),
    "far-from-others": pod(affinity={"podAntiAffinity": PREFERRED}),
    "small-claim": claim("1Gi", "gold"),
    "large-claim": claim("5Gi", "silver"),
    "tuned-claim": claim("2Gi", "silver", volumeAttributesClassName="gold"),
    "cluster-ip": service(),
    "node-port": service(type="NodePort"),
    "balancer": service(type="LoadBalancer"),
    "bare-balancer": service(type="LoadBalancer", allocateLoadBalancerNodePorts=False),
    "secret": ("Secret", {}),
    "job": ("Job", {"spec": {"suspend": True, "template": pod(restartPolicy="Never")[1]}}),
}


def namespace_with(cases: Cases, kind: str, spec: Json) -> str:
    name = f"n{next(cases.numbers)}"
    cases.must("POST", path_of("Namespace"), manifest("Namespace", name))
    cases.must("POST", path_of(kind, namespace=name), manifest(kind, "limit", spec=spec))
    return name


def create_all(cases: Cases, title: Json, namespace: str, query: str = "", view: str = "kind") -> None:
    for name, (kind, rest) in OBJECTS.items():
        if kind == "Service" and "services" not in str(title):
            continue
        cases.ask(
            f"{name} under {json.dumps(title)}", "POST", path_of(kind, namespace=namespace) + query, manifest(kind, name, **rest), view=view
        )


def names(cases: Cases) -> None:
    for name, scope, amount in [
        *itertools.product(COMPUTE + OTHERS, SCOPES, ["1"]),
        *itertools.product(COMPUTE + OTHERS, [""], ["1", "1500m"]),
    ]:
        spec = {"hard": {name: amount}, "scopes": [scope] if scope else []}
        cases.ask(json.dumps(spec), "POST", path_of("ResourceQuota") + "?dryRun=All", manifest("ResourceQuota", "q", spec=spec))


def quotas(cases: Cases) -> None:
    for name in ("gold", "silver"):
        cases.must("POST", path_of("PriorityClass"), manifest("PriorityClass", name, value=1))
    specs: list[Json] = [{"hard": {name: "3" if "cpu" in name else "2Gi"}} for name in COMPUTE]
    specs += [{"hard": {name: "1"}} for name in OTHERS if name not in INVALID]
    specs += [
        {"hard": {"count/pods": "0", "count/persistentvolumeclaims": "0", "count/secrets": "0"}, "scopes": [scope]} for scope in SCOPES
    ]
    specs += [{"hard": {"cpu": "1"}, "scopes": ["NotBestEffort", "NotTerminating"]}]
    for scope, name in [("PriorityClass", "pods"), ("VolumeAttributesClass", "persistentvolumeclaims")]:
        for operator in ("In", "NotIn", "Exists", "DoesNotExist"):
            expression = {"scopeName": scope, "operator": operator, "values": ["gold"] * operator.endswith("In")}
            specs.append({"hard": {name: "0"}, "scopeSelector": {"matchExpressions": [expression]}})
    for spec in specs:
        create_all(cases, spec, namespace_with(cases, "ResourceQuota", spec))


def usage(cases: Cases) -> None:
    namespace = namespace_with(cases, "ResourceQuota", {"hard": {"pods": "1"}, "scopes": ["Terminating"]})
    create_all(cases, "no quota on services yet", namespace)
    hard = {name: "1" for name in COMPUTE + OTHERS if name not in INVALID}
    cases.must("POST", path_of("ResourceQuota", namespace=namespace), manifest("ResourceQuota", "late", spec={"hard": hard}))
    changes: list[tuple[str, str, Json]] = [
        ("Pod", "plain", {"metadata": {"labels": {"a": "b"}}}),
        ("Pod", "plain", {"spec": {"activeDeadlineSeconds": 600}}),
        ("Pod", "both/status", {"status": {"phase": "Failed"}}),
        ("Service", "cluster-ip", {"spec": {"type": "NodePort"}}),
        ("Service", "balancer", {"spec": {"type": "NodePort"}}),
    ]
    quota = path_of("ResourceQuota", "late", namespace)
    for kind, name, patch in changes:
        cases.ask(f"{name} {patch}", "PATCH", path_of(kind, name, namespace), patch, MERGE, view="kind")
        time.sleep(COUNT_SECONDS)
        cases.ask(f"after {name} {patch}", "GET", quota, view="status")
    cases.ask("row", "GET", quota, accept=TABLE, view="cells")
    for status in ({"used": {"pods": "-1"}}, {"hard": {"bad": "1"}}, {"used": {"pods": "3"}}):
        cases.ask(f"status {status}", "PATCH", quota + "/status?dryRun=All", {"status": status}, MERGE)


def ranges(cases: Cases) -> None:
    bounds: list[Json] = [{bound: {"cpu": amount}} for bound in ("min", "max") for amount in ("300m", "500m", "1500m")]
    bounds += [{"maxLimitRequestRatio": {"cpu": ratio}} for ratio in ("4999m", "5")]
    items: list[Json] = [{"type": type, **bound} for type in ("Container", "Pod") for bound in bounds]
    items += [{"type": "Container", field: amounts} for field in ("default", "defaultRequest") for amounts in (SMALL, {GPU: "1"})]
    items += [{"type": "PersistentVolumeClaim", bound: {"storage": "2Gi"}} for bound in ("min", "max")]
    for item in items:
        namespace = namespace_with(cases, "LimitRange", {"limits": [item]})
        # The admission plugin reads LimitRanges from a cache.
        time.sleep(0.3)
        create_all(cases, item, namespace, "?dryRun=All", "object" if item["type"] == "Container" else "kind")


field_cases.BY_NAME["type"] = "Pod|Container|PersistentVolumeClaim"
recorder = QuotaRecorder(sys.argv[1], sys.argv[2], sys.argv[3], sys.stdout)
recorder.group = "start"
recorder.must("POST", path_of("Namespace"), manifest("Namespace", NAMESPACE))
schema = field_cases.Schema(recorder, "limits_seeds.yaml")
field_cases.record(recorder, schema)
all_cases = Cases(recorder, schema)
for group in (request_cases.everywhere, request_cases.life, request_cases.tables, request_cases.discovery, names, quotas, usage, ranges):
    recorder.group = group.__name__
    group(all_cases)
