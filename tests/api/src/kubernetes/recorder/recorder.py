"""Sends requests to Kubernetes, and writes each one with its answer as a line of JSON."""

import http.client
import json
import ssl
from typing import IO, Any, NamedTuple

Json = Any
Path = tuple[str | int, ...]

JSON = "application/json"
MERGE = "application/merge-patch+json"
STRATEGIC = "application/strategic-merge-patch+json"
JSON_PATCH = "application/json-patch+json"
APPLY = "application/apply-patch+yaml"
NAMESPACE = "judged"
REMOVE = "<remove>"


class Kind(NamedTuple):
    version: str
    plural: str
    namespaced: bool


PLURALS = {
    "Endpoints": "endpoints",
    "NetworkPolicy": "networkpolicies",
    "CSIStorageCapacity": "csistoragecapacities",
    "ValidatingAdmissionPolicy": "validatingadmissionpolicies",
}
KINDS = {
    name: Kind(version, PLURALS.get(name, name.lower() + ("es" if name.endswith("s") else "s")), namespaced)
    for version, namespaced, names in [
        ("v1", True, "Pod ConfigMap Secret ServiceAccount PersistentVolumeClaim Event"),
        ("v1", False, "Namespace Node PersistentVolume"),
        ("apps/v1", True, "Deployment ReplicaSet StatefulSet DaemonSet ControllerRevision"),
        ("batch/v1", True, "Job CronJob"),
        ("policy/v1", True, "PodDisruptionBudget"),
        ("coordination.k8s.io/v1", True, "Lease"),
        ("storage.k8s.io/v1", False, "StorageClass"),
        ("scheduling.k8s.io/v1", False, "PriorityClass"),
        ("rbac.authorization.k8s.io/v1", True, "Role RoleBinding"),
        ("rbac.authorization.k8s.io/v1", False, "ClusterRole ClusterRoleBinding"),
        ("v1", True, "Service Endpoints ResourceQuota LimitRange"),
        ("discovery.k8s.io/v1", True, "EndpointSlice"),
        ("networking.k8s.io/v1", True, "Ingress NetworkPolicy"),
        ("networking.k8s.io/v1", False, "IngressClass"),
        ("apiextensions.k8s.io/v1", False, "CustomResourceDefinition"),
        ("apiregistration.k8s.io/v1", False, "APIService"),
        ("admissionregistration.k8s.io/v1", False, "MutatingWebhookConfiguration ValidatingWebhookConfiguration"),
        ("admissionregistration.k8s.io/v1", False, "ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding"),
        ("autoscaling/v2", True, "HorizontalPodAutoscaler"),
        ("v1", True, "ReplicationController PodTemplate"),
        ("node.k8s.io/v1", False, "RuntimeClass"),
        ("storage.k8s.io/v1", False, "CSIDriver"),
        ("storage.k8s.io/v1", True, "CSIStorageCapacity"),
    ]
    for name in names.split()
}


def group_path(kind: str) -> str:
    version = KINDS[kind].version
    return "/api/v1" if version == "v1" else f"/apis/{version}"


def path_of(kind: str, name: str = "", namespace: str = NAMESPACE) -> str:
    scope = f"/namespaces/{namespace}" if KINDS[kind].namespaced else ""
    return f"{group_path(kind)}{scope}/{KINDS[kind].plural}" + (f"/{name}" if name else "")


def manifest(kind: str, name: str, **rest: Json) -> Json:
    metadata = {"name": name, **rest.pop("metadata", {})}
    return {"apiVersion": KINDS[kind].version, "kind": kind, "metadata": metadata, **rest}


def merged(base: Json, patch: Json) -> Json:
    """Merges maps by key, and lists by position."""
    if isinstance(base, dict) and isinstance(patch, dict):
        return {key: merged(base.get(key), patch[key]) if key in patch else base[key] for key in {**base, **patch}}
    if isinstance(base, list) and isinstance(patch, list):
        return [merged(base[index] if index < len(base) else None, item) for index, item in enumerate(patch)]
    return json.loads(json.dumps(patch))


def changed(document: Json, path: Path, value: Json) -> Json:
    document = place = json.loads(json.dumps(document))
    for step in path[:-1]:
        place = place.setdefault(step, {}) if isinstance(place, dict) else place[step]
    if value != REMOVE:
        place[path[-1]] = value
    elif isinstance(path[-1], int) or path[-1] in place:
        del place[path[-1]]
    return document


class Answer(NamedTuple):
    code: int
    # JSON, a list for several lines of JSON, or else text.
    body: Json


class Recorder:
    """tests/api/src/kubernetes/recording.rs describes the lines."""

    def __init__(self, address: str, authority: str, token: str, output: IO[str]) -> None:
        self.connection = http.client.HTTPSConnection(address, context=ssl.create_default_context(cafile=authority))
        self.token, self.output, self.group = token, output, ""

    def send(self, method: str, path: str, body: str | None = None, type: str = JSON, accept: str = JSON) -> Answer:
        headers = {"User-Agent": "judge", "Authorization": f"Bearer {self.token}", "Accept": accept}
        if body is not None:
            headers["Content-Type"] = type
        try:
            self.connection.request(method, path, body and body.encode(), headers)
            response = self.connection.getresponse()
            return Answer(response.status, parse(response.read().decode(errors="replace")))
        except (ConnectionError, ssl.SSLError):
            # A panic of kube-apiserver, or a body that it does not read to its end.
            self.connection.close()
            return Answer(599, {"message": "the server closed the connection"})

    def ask(
        self, name: str, method: str, path: str, body: Json = None, type: str = JSON, accept: str = JSON, view: str = "object"
    ) -> Answer:
        """Records one case. A body of bytes is sent as it is."""
        text = None if body is None else body.decode() if isinstance(body, bytes) else compact(body)
        answer = self.send(method, path, text, type, accept)
        self.write(name, answer, view, method=method, path=path, type=type, accept=accept, body=text)
        return answer

    def must(self, method: str, path: str, body: Json, type: str = JSON) -> None:
        """Records a request on which later cases build."""
        answer = self.ask(f"prepare {body['kind']} {body['metadata']['name']}", method, path, body, type)
        if answer.code >= 300:
            raise RuntimeError(f"{method} {path}: {answer}")

    def edit(self, name: str, path: str, field: Path, value: Json) -> None:
        """Records a dry run that reads an object, changes one field and writes it back."""
        body = changed(self.send("GET", path).body, field, value)
        answer = self.send("PUT", path + "?dryRun=All", compact(body))
        self.write(name, answer, "object", method="PUT", path=path, type=JSON, accept=JSON, edit=[field, value])

    def write(self, name: str, answer: Answer, view: str, **request: Json) -> None:
        body = answer.body
        if view != "managers" and isinstance(body, dict):
            (body.get("metadata") or {}).pop("managedFields", None)
        case = {"name": f"{self.group}: {name}", **request, "view": view, "code": answer.code, "answer": body}
        print(compact(case), file=self.output)


def compact(value: Json) -> str:
    """As Go writes it. Kubernetes compares the data of a ControllerRevision byte by byte, and could not patch one with spaces."""
    return json.dumps(value, separators=(",", ":"))


def parse(text: str) -> Json:
    try:
        return json.loads(text)
    except ValueError:
        try:
            return [json.loads(line) for line in text.splitlines()]
        except ValueError:
            return text
