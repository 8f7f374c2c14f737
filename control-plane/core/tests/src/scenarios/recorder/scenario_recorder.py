"""Plays a scenario on Kubernetes, and notes each request and the objects that the controllers leave."""

import json
import time

from recorder import JSON, KINDS, MERGE, Answer, Json, Recorder, manifest, path_of

# The controllers count as done when no object has changed for this long.
QUIET_SECONDS = 4


class Cluster:
    """The namespace of one scenario. control-plane/core/tests/src/scenarios/replay.rs describes the steps.

    Names of objects without a namespace begin with the name of the namespace. The name `version=v1` means all objects with that label.
    """

    def __init__(self, api: Recorder, namespace: str, kinds: list[str]) -> None:
        self.api, self.namespace, self.kinds = api, namespace, kinds
        self.steps: list[Json] = []
        self.send("POST", path_of("Namespace"), manifest("Namespace", namespace))
        self.started = time.monotonic()

    def create(self, document: Json, dry: bool = False) -> Json:
        answer = self.send("POST", self.path(document["kind"]), document, dry)
        self.note("create", body=document, dry=dry, code=answer.code, uid=answer.body["metadata"].get("uid"))
        return answer.body

    def patch(self, kind: str, name: str, patch: Json, dry: bool = False) -> None:
        (path,) = self.paths(kind, name)
        self.note("patch", kind=kind, name=name, body=patch, dry=dry, code=self.send("PATCH", path, patch, dry).code)

    def delete(self, kind: str, name: str, policy: str = "Background") -> None:
        for path in self.paths(kind, name):
            self.send("DELETE", path, {"propagationPolicy": policy})
        self.note("delete", kind=kind, name=name, policy=policy)

    def try_eviction(self, name: str) -> None:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        self.note(
            "evict", kind="Pod", name=name, dry=True, code=self.send("POST", self.path("Pod", name) + "/eviction", eviction, True).code
        )

    def settle(self, label: str, seconds_min: int = 0) -> None:
        """Waits until the controllers are done, and notes all objects."""
        time.sleep(seconds_min)
        last, since = None, 0.0
        while True:
            objects = [each for kind in self.kinds for each in self.items(kind)]
            if objects != last:
                last, since = objects, time.monotonic()
            elif time.monotonic() - since >= QUIET_SECONDS:
                return self.note("compare", name=label, kinds=self.kinds, objects=objects)
            time.sleep(1)

    def finish(self) -> Json:
        self.note("compare", name="at the end", kinds=["Event"], objects=self.items("Event"))
        self.api.send("DELETE", path_of("Namespace", self.namespace))
        return json.loads(json.dumps(self.steps).replace(self.namespace, "default"))

    def items(self, kind: str) -> list[Json]:
        items = self.send("GET", self.path(kind)).body["items"]
        for item in items:
            item["kind"] = kind
            item["metadata"].pop("managedFields", None)
        return [each for each in items if KINDS[kind].namespaced or each["metadata"]["name"].startswith(self.namespace)]

    def paths(self, kind: str, name: str) -> list[str]:
        if "=" not in name:
            return [self.path(kind, name)]
        return [
            self.path(kind, each["metadata"]["name"]) for each in self.send("GET", f"{self.path(kind)}?labelSelector={name}").body["items"]
        ]

    def path(self, kind: str, name: str = "") -> str:
        return path_of(kind, name, self.namespace)

    def send(self, method: str, path: str, body: Json = None, dry: bool = False) -> Answer:
        """Only a dry run may be refused."""
        text = None if body is None else json.dumps(body)
        answer = self.api.send(method, path + "?dryRun=All" * dry, text, MERGE if method == "PATCH" else JSON)
        if answer.code >= (500 if dry else 300):
            raise RuntimeError(f"{method} {path}: {answer}")
        return answer

    def note(self, verb: str, **step: Json) -> None:
        self.steps.append({"second": round(time.monotonic() - self.started), "verb": verb, **step})
