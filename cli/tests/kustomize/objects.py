"""Random objects and patches. They share a few names, so that they refer to each other."""

import random
from typing import Any

Json = dict[str, Any]

NAMES = ["a", "b", "db"]
NAMESPACES = ["default", "test", "prod"]
IMAGES = ["app", "app:1", "app:2", "r.io:5000/app:1", "app:1@sha256:0a", "apps:1"]
RBAC = "rbac.authorization.k8s.io"
POD_PATHS = {
    "Pod": ["spec"],
    "CronJob": ["spec", "jobTemplate", "spec", "template", "spec"],
} | {kind: ["spec", "template", "spec"] for kind in ["Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "Job"]}
API_VERSIONS = {
    "v1": "Pod ConfigMap Secret ServiceAccount Service Namespace PersistentVolume PersistentVolumeClaim",
    "apps/v1": "Deployment StatefulSet DaemonSet ReplicaSet",
    "batch/v1": "Job CronJob",
    f"{RBAC}/v1": "Role ClusterRole RoleBinding ClusterRoleBinding",
    "policy/v1": "PodDisruptionBudget",
    "scheduling.k8s.io/v1": "PriorityClass",
    "storage.k8s.io/v1": "StorageClass",
    "bosun.dev/v1": "Notification User",
}
KINDS = {kind: api for api, kinds in API_VERSIONS.items() for kind in kinds.split()}
CLUSTER_SCOPED = [
    "Namespace",
    "PersistentVolume",
    "ClusterRole",
    "ClusterRoleBinding",
    "PriorityClass",
    "StorageClass",
    "User",
]
# Marks for the notation of a value.
OMITTED = "<omitted>"
QUOTED = "<quoted>"


def nested(path: list[str], value: Json) -> Json:
    return {path[0]: nested(path[1:], value)} if path else value


class Objects(random.Random):
    """Makes parts of objects, which also serve as strategic merge patches."""

    def chance(self, share: float) -> bool:
        return self.random() < share

    def some(self, share: float, /, **fields: object) -> Json:
        """Keeps each field with this probability."""
        return {name: value for name, value in fields.items() if self.chance(share)}

    def few(self, values: list[Any]) -> list[Any]:
        """Some of the values, or none, in any order."""
        return self.sample(values, self.randint(0, min(3, len(values))))

    def name(self) -> str:
        """A name for a reference. A layer may have given an object the longer ones."""
        return self.choice(NAMES * 4 + ["p-a", "a-s"])

    def pairs(self) -> Json:
        return {key: self.choice(["x", "z"]) for key in self.few(["app", "tier"])}

    def container(self, name: str) -> Json:
        protocol = self.some(0.3, protocol="TCP")
        env = [
            {"name": "A", "value": self.name()},
            {"name": "B", "valueFrom": {"configMapKeyRef": {"name": self.name()}}},
            {"name": "C", "valueFrom": {"secretKeyRef": {"name": self.name()}}},
        ]
        sources = [{"configMapRef": {"name": self.name()}}]
        sources.append({"secretRef": {"name": self.name()}})
        return (
            {"name": name}
            | self.some(0.8, image=self.choice(IMAGES))
            | self.some(0.4, env=self.few(env), envFrom=self.few(sources))
            | self.some(
                0.2,
                args=self.few(NAMES),
                readinessProbe={"tcpSocket": {"port": self.choice(["http", 80])}},
                ports=[{"containerPort": port, "name": self.name()} | protocol for port in self.few([53, 80, 443])],
                volumeMounts=[{"mountPath": path, "name": self.name()} for path in self.few(["/a", "/b"])],
                resources=self.some(0.5, limits={"cpu": self.choice(["1m", "2m"])}),
            )
        )

    def pod(self) -> Json:
        projected = [{kind: {"name": self.name()}} for kind in ["configMap", "secret"]]
        volumes = [
            {"name": "a", "configMap": {"name": self.name()}},
            {"name": "b", "secret": {"secretName": self.name()}},
            {"name": "c", "persistentVolumeClaim": {"claimName": self.name()}},
            {"name": "d", "projected": {"sources": projected}},
            {"name": "e", "image": {"reference": self.choice(IMAGES)}},
        ]
        selector = {"labelSelector": self.some(0.8, matchLabels=self.pairs())}
        term = {"requiredDuringSchedulingIgnoredDuringExecution": [selector]}
        names = self.sample(NAMES, self.randint(1, 2))
        return (
            {"containers": [self.container(name) for name in names]}
            | self.some(0.4, volumes=self.few(volumes), serviceAccountName=self.name())
            | self.some(
                0.12,
                initContainers=[self.container("i")],
                imagePullSecrets=[{"name": name} for name in self.few(NAMES)],
                schedulingGates=[{"name": name} for name in self.few(NAMES)],
                hostAliases=[{"ip": ip} for ip in self.few(["10.0.0.1", "10.0.0.2"])],
                tolerations=[{"key": key} for key in self.few(NAMES)],
                serviceAccount=self.name(),
                priorityClassName=self.name(),
                nodeSelector=self.pairs(),
                affinity={self.choice(["podAffinity", "podAntiAffinity"]): term},
                topologySpreadConstraints=[
                    {"topologyKey": key, "whenUnsatisfiable": "DoNotSchedule"} | selector for key in self.few(["zone", "host"])
                ],
            )
        )

    def workload(self, kind: str) -> Json:
        body = nested(POD_PATHS[kind], self.pod())
        if kind not in ["Pod", "CronJob"]:
            body["spec"] |= self.some(0.5, selector={"matchLabels": self.pairs()})
            body["spec"]["template"] |= self.some(0.5, metadata={"labels": self.pairs()})
        if kind == "StatefulSet":
            claim = {"spec": {"storageClassName": self.name()}}
            body["spec"] |= self.some(0.6, serviceName=self.name(), volumeClaimTemplates=[claim])
        return body

    def binding(self) -> Json:
        subjects = [
            {"kind": self.choice(["ServiceAccount"] * 4 + ["User"]), "name": name} | self.some(0.7, namespace=self.choice(NAMESPACES))
            for name in self.few([*NAMES, "default"])
        ]
        role = {"kind": self.choice(["Role", "ClusterRole"]), "name": self.name()}
        return {"subjects": subjects, "roleRef": role | self.some(0.8, apiGroup=RBAC)}

    def body(self, kind: str) -> Json:
        """The fields of an object beside apiVersion, kind and metadata."""
        if kind in POD_PATHS:
            return self.workload(kind)
        if kind.endswith("Binding"):
            return self.binding()
        rule = {"resources": [self.choice(["secrets", "configmaps", "pods"])]}
        rules = {"rules": [rule | {"resourceNames": self.few(NAMES)}]}
        secrets = [{"name": name} for name in self.few(NAMES)]
        storage = {"storageClassName": self.name()}
        bodies: dict[str, Json] = {
            "ConfigMap": self.some(0.7, data=self.pairs()),
            "Secret": self.some(0.5, data={"k": "eA=="}, stringData=self.pairs()),
            "ServiceAccount": self.some(0.4, secrets=secrets, imagePullSecrets=secrets),
            "Role": rules,
            "ClusterRole": rules,
            "PersistentVolume": {"spec": storage},
            "PersistentVolumeClaim": {"spec": storage | {"volumeName": self.name()}},
            "PodDisruptionBudget": {"spec": {"selector": self.some(0.8, matchLabels=self.pairs())}},
            "StorageClass": {"parameters": {"secretName": self.name()}},
        }
        return bodies.get(kind, {})

    def document(self, kind: str, name: str, namespace: str) -> Json:
        metadata: Json = {"name": name}
        if namespace and kind not in CLUSTER_SCOPED:
            metadata["namespace"] = namespace
        metadata |= self.some(0.3, labels=self.pairs(), annotations=self.pairs())
        if kind != "Service":
            metadata |= self.some(0.1, finalizers=self.few(NAMES))
        head = {"apiVersion": KINDS[kind], "kind": kind, "metadata": metadata}
        return head | self.body(kind)

    def with_directives(self, value: Any, field: str = "") -> Any:
        """Turns some parts of a patch into null, `$patch: delete` or `$patch: replace`."""
        if isinstance(value, list):
            if field not in ["containers", "env", "volumes", "volumeMounts", "ports"]:
                return value
            items = [item | {"$patch": "delete"} if self.chance(0.15) else self.with_directives(item) for item in value]
            if field == "containers" and self.chance(0.1):
                items.append({"$patch": self.choice(["replace", "merge"])})
            return items
        if not isinstance(value, dict):
            return value
        removable = ["image", "env", "args", "volumes", "resources", "selector", "data"]
        changed = {
            name: None if name in removable and self.chance(0.1) else self.with_directives(inner, name) for name, inner in value.items()
        }
        if field in ["resources", "nodeSelector", "labels", "data", "matchLabels"]:
            changed |= self.some(0.2, **{"$patch": self.choice(["replace", "delete"])})
        return changed

    def with_notation(self, value: Any, field: str = "") -> Any:
        """Puts some texts in quotes, and leaves some fields without a value or makes them null."""
        optional = ["env", "envFrom", "args", "resources", "volumes", "value", "key", "nodeSelector", "labels", "data", "app", "secrets"]
        if value is None or (field in optional and self.chance(0.12)):
            return self.choice([OMITTED, OMITTED, None])
        if isinstance(value, list):
            return [self.with_notation(item) for item in value]
        if isinstance(value, dict):
            return {name: self.with_notation(inner, name) for name, inner in value.items()}
        return QUOTED + value if isinstance(value, str) and self.chance(0.3) else value

    def operations(self, document: Json) -> list[Json]:
        """A JSON patch that mostly fits the document as it was written."""
        operations: list[Json] = [
            {"op": "add", "path": "/metadata/labels", "value": self.pairs()},
            {"op": "add", "path": "/metadata/annotations", "value": self.pairs()},
            {"op": "replace", "path": "/metadata/finalizers", "value": ["b"]},
        ]
        if self.chance(0.3):
            operations += [
                {"op": "add", "path": "/metadata/annotations/k", "value": 1},
                {"op": "replace", "path": "/metadata/name", "value": self.name()},
                {"op": "add", "path": "/metadata/namespace", "value": "prod"},
                {"op": "copy", "from": "/metadata/name", "path": "/metadata/uid"},
            ]
        if document["kind"] in POD_PATHS:
            path, pod = "", document
            for step in POD_PATHS[document["kind"]]:
                path, pod = f"{path}/{step}", pod[step]
            path += "/containers"
            for field, value in pod["containers"][0].items():
                if field != "name":
                    operations.append({"op": "remove", "path": f"{path}/0/{field}"})
                if field == "env" and len(value) < 3:
                    new = {"name": "D"}
                    operations.append({"op": "add", "path": f"{path}/0/env/-", "value": new})
            operations += [
                {"op": "replace", "path": f"{path}/0/image", "value": "app:3"},
                {"op": "add", "path": f"{path}/-", "value": self.container("new")},
            ]
        return self.sample(operations, self.randint(1, 2))
