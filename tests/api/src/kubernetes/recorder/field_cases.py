"""Cases that are derived from the OpenAPI schema: many values for each field, at creation and in an update."""

import json
import pathlib
from collections.abc import Iterator
from typing import NamedTuple

import yaml
from recorder import APPLY, KINDS, NAMESPACE, REMOVE, Json, Path, Recorder, changed, group_path, manifest, merged, path_of

STRINGS = ["", "a", "A_b", "a b", "a.b", "a/b", "/a", "../a", "-a", "1", "é", "a" * 63, "a" * 64, "a" * 254]
INTEGERS: list[Json] = [-1, 0, 1, 2, 101, 512, 65536, 2**31 - 1, 2**31, "1", 1.5]
KEYS = ["", "A_b", "a b", "a.b/c", "A/b", "a/b/c", ".", "..a", "a" * 64, "a" * 254]
SPECIAL: dict[str, list[Json]] = {
    "Quantity": ["0", "-1", "1", "100m", "0.0001", "1.5Gi", "1e3", "1024Mi", "1000m", "1K", "1 Gi", "", "+1", ".5", "9Ei", 1, 0.5],
    "IntOrString": [-1, 0, 1, 65536, "0%", "50%", "100%", "101%", "-1%", "5.5%", "1", "http", "", "a" * 16],
    "Time": ["2020-01-02T03:04:05Z", "2020-01-02T03:04:05+02:00", "2020-01-02T03:04:05.678Z", "2020-01-02", ""],
    "MicroTime": ["2020-01-02T03:04:05.000006Z", "2020-01-02T03:04:05Z", "2020-01-02T03:04:05.000000+02:00", ""],
    "RawExtension": [{}, {"x": [1]}, "text", [1]],
}
# Values for strings whose grammar the schema does not tell.
BY_NAME = {
    "schedule": """* * * * *|*/5 * * * *|0 0 * * 7|0 0 * * 6|0 0 ? * MON-FRI|0 0 1 jan *|60 * * * *|*/0 * * * *|5-1 * * * *
        |1/2 * * * *|1,2,3-9/2 * * * *|* * * *|* * * * * *|@hourly|@midnight|@annually|@reboot|@every 1h30m|@every 1d|@HOURLY
        |TZ=UTC * * * * *|CRON_TZ=UTC * * * * *|0 0 L * *|0 0 * * 1#2|0 0 0 * *|0 24 * * *|*/100 * * * *|? ? ? ? ?
        |0 0 * * sunday|00 01 * * *|+1 * * * *|1,,2 * * * *|*-5 * * * *|0  0 * * *|0 0 29 2 *""",
    "timeZone": "UTC|Etc/UTC|Europe/Berlin|europe/berlin|Local|CET|EST5EDT|+02:00|Etc/GMT+5|US/Pacific|Mars/Base",
    "fieldPath": """metadata.name|metadata.namespace|metadata.uid|metadata.labels|metadata.annotations|metadata.labels['a']
        |metadata.labels['a b']|metadata.annotations['A/b']|metadata.labels[a]|spec.nodeName|spec.host|spec.serviceAccountName
        |spec.restartPolicy|status.phase|status.hostIP|status.hostIPs|status.podIP|status.podIPs""",
    "resource": "limits.cpu|requests.memory|limits.ephemeral-storage|limits.hugepages-2Mi|limits.example.com/gpu|cpu",
    "succeededIndexes": "0|4|5|0,1|1,0|0-4|0-5|2-1|1-1|0,0|0-1,1-2|0, 1|,|01|+1",
    "image": "i|i:latest|host:5000/i|i@sha256:" + "a" * 64 + "|i:latest@sha256:" + "a" * 64 + "|I:latest",
    "ip": "192.0.2.1|2001:db8::1|192.0.2.01|::ffff:192.0.2.1|2001:DB8::1|192.0.2.0/24",
    "hostIP": "192.0.2.1|2001:db8::1|0.0.0.0",
    "podCIDR": "192.0.2.0/24|192.0.2.1/24|192.0.2.1",
    "medium": "Memory|HugePages",
    "operator": "In|NotIn|Exists|DoesNotExist",
    "restartPolicy": "Always|Never|OnFailure|RestartContainer",
    "finalizers": "kubernetes|orphan|foregroundDeletion",
    "managedBy": "kubernetes.io/job-controller|example.com/c",
    "priorityClassName": "system-node-critical",
    "kind": "User|Group|ServiceAccount|Role|ClusterRole|VolumeSnapshot",
    "mountPath": "/|/a:b|/a/../b",
    "subPath": "a/..|.|a/./b|..a",
    "path": "/|a/..|.|..a|a//b|a/",
    "add": "CAP_SYS_ADMIN|SYS_ADMIN",
    "generateName": "a-|a.",
}
RESOURCE_NAMES = ["cpu", "memory", "storage", "ephemeral-storage", "pods", "gpu", "kubernetes.io/x", "requests.a/b", "hugepages-x"]
# The server writes these, or they choose the path of the request.
SKIPPED = {"status", "managedFields", "uid", "resourceVersion", "selfLink", "creationTimestamp", "namespace"}


def shown(path: Path) -> str:
    return "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in path).lstrip(".")


class Schema:
    def __init__(self, recorder: Recorder, seeds_file: str = "seeds.yaml") -> None:
        self.seeds_file = seeds_file
        self.types: dict[str, Json] = {}
        for path in sorted({group_path(kind) for kind in KINDS}):
            self.types.update(recorder.send("GET", "/openapi/v3" + path).body["components"]["schemas"])

    def of_kind(self, kind: str) -> Json:
        version = KINDS[kind].version.split("/")[-1]
        return next(each for name, each in self.types.items() if name.endswith(f".{version}.{kind}") and ".events." not in name)

    def resolve(self, schema: Json) -> tuple[str, Json]:
        reference = schema.get("allOf", [schema])[0].get("$ref")
        if not reference:
            return "", schema
        name = reference.rsplit("/", 1)[1]
        return name.rsplit(".", 1)[1], self.types[name]

    def scalars(self, schema: Json, field: str, few: bool) -> list[Json] | None:
        """Returns values to try, or None if the schema is not that of a scalar."""
        name, schema = self.resolve(schema)
        if name in SPECIAL:
            return SPECIAL[name][:3] if few else SPECIAL[name]
        if schema.get("type") == "boolean":
            return [True, False]
        if schema.get("type") == "integer":
            return [-1, 0, 2] if few else INTEGERS
        if schema.get("type") != "string":
            return None
        if schema.get("format") == "byte":
            return ["", "Yg==", "Yg", "Y g==", "Yg==\n", "-_-_"]
        if "enum" in schema:
            return [*schema["enum"][:8], *([] if few else ["", "bad"])]
        known = [each.strip() for each in BY_NAME.get(field, "").split("|") if each]
        return ["", "z"] + known[:2] if few else STRINGS + known

    def variations(self, schema: Json, value: Json, focus: Json, few: bool, path: Path = ()) -> Iterator[tuple[Path, Json]]:
        """Yields (path, new value). `focus` is the part of `value` that the seed has set; True means all of it."""
        field = next((step for step in reversed(path) if isinstance(step, str)), "")
        scalars = self.scalars(schema, field, few)
        _, schema = self.resolve(schema)
        if path and value is not None:
            yield path, REMOVE
        if scalars is not None:
            yield from ((path, each) for each in scalars if each != value or type(each) is not type(value))
        elif schema.get("type") == "array":
            yield path, []
            if value:
                yield path, value + value[:1]
                for index, item in enumerate(value):
                    inner = focus is True or focus[index]
                    yield from self.variations(schema["items"], item, inner, few, path + (index,))
            else:
                yield from ((path, [each]) for each in self.scalars(schema["items"], field, few) or [{}])
        elif "additionalProperties" in schema:
            items = schema["additionalProperties"]
            quantities = self.resolve(items)[0] == "Quantity"
            sample = "1" if quantities else "YQ==" if items.get("format") == "byte" else "v"
            for key in ["k"] if few else KEYS + RESOURCE_NAMES * quantities:
                yield path, {**(value or {}), key: sample}
            for key, item in (value or {}).items():
                yield from self.variations(items, item, True, few, path + (key,))
        else:
            if path and value != {}:
                yield path, {}
            for key, inner in schema.get("properties", {}).items() if value is not None else ():
                if len(path) <= 1 and key in SKIPPED or not path and key in ("apiVersion", "kind"):
                    continue
                if focus is True or key in focus:
                    yield from self.variations(inner, value.get(key), focus is True or focus[key], few, path + (key,))
                elif key not in value and not self.is_shared(path):
                    yield from self.variations(inner, None, True, few, path + (key,))

    @staticmethod
    def is_shared(path: Path) -> bool:
        """Whether the first seed has already varied the fields of this part."""
        return shown(path) in ("", "spec.containers[0]", "spec.template", "spec.template.spec", "spec.template.spec.containers[0]")


class Seed(NamedTuple):
    kind: str
    # What it adds to the base of its kind.
    part: Json
    document: Json
    # What keeps controllers from acting on it.
    quiet: Json
    variations: list[tuple[Path, Json]]

    def case(self, path: Path = (), value: Json = None) -> str:
        return f"{self.kind} {shown(path)} = {json.dumps(value)} (in {self.document['metadata']['name']})"


def seeds(schema: Schema, few: bool) -> Iterator[Seed]:
    text = pathlib.Path(__file__).with_name(schema.seeds_file).read_text()
    kinds = yaml.safe_load(text.replace("$NAMESPACE", NAMESPACE))
    for kind, entry in kinds.items():
        for number, seed in enumerate(entry["seeds"]):
            document = merged(manifest(kind, f"seed-{number}", **entry["base"]), seed)
            found = list(schema.variations(schema.of_kind(kind), document, number == 0 or seed, few))
            if kind == "Pod" and number > 0:  # The fields of its spec are many, and nearly independent.
                found = [each for each in found if each[0][0] != "spec" or each[0][1:2] and each[0][1] in seed["spec"]]
            if kind not in ("Pod", "Job", "Deployment"):  # The templates of all kinds are checked by the same code.
                found = [each for each in found if "containers" not in each[0] or number > 0]
            if kind not in ("Pod", "ConfigMap"):  # So is metadata, except for these fields.
                found = [each for each in found if each[0][0] != "metadata" or each[0][-1] in ("name", "generateName", "finalizers")]
            yield Seed(kind, seed, document, entry.get("quiet", {}), found)


def create(recorder: Recorder, schema: Schema) -> None:
    for seed in seeds(schema, few=False):
        url = path_of(seed.kind) + "?dryRun=All"
        recorder.ask(seed.case(), "POST", url, seed.document, view="status")
        for path, value in seed.variations:
            recorder.ask(seed.case(path, value), "POST", url, changed(seed.document, path, value), view="status")


def update(recorder: Recorder, schema: Schema) -> None:
    for seed in seeds(schema, few=True):
        if recorder.ask(seed.case(), "POST", path_of(seed.kind), merged(seed.document, seed.quiet)).code >= 300:
            continue
        url = path_of(seed.kind, seed.document["metadata"]["name"])
        for path, value in seed.variations:
            if path != ("metadata",) or value not in (REMOVE, {}):
                recorder.edit(seed.case(path, value), url, path, value)


def as_deployment(pod: Json, name: str) -> Json:
    metadata = merged(pod["metadata"], {"labels": {"app": "x"}})
    template = {"metadata": {key: metadata[key] for key in ("labels", "annotations") if key in metadata}, "spec": pod["spec"]}
    spec = {"replicas": 0, "selector": {"matchLabels": {"app": "x"}}, "template": template}
    return manifest("Deployment", name, spec=spec)


def switch(recorder: Recorder, schema: Schema) -> None:
    """Applies a template, and then one that has something else in the same place."""

    def places(seed: Seed) -> set[str]:
        spec = seed.part.get("spec", {})
        return set(spec) - {"containers"} | set(spec.get("containers", [{}])[0])

    pods = [seed for seed in seeds(schema, few=True) if seed.kind == "Pod"]
    for first in pods:
        name = first.document["metadata"]["name"] + "-switched"
        url = path_of("Deployment", name) + "?fieldManager=m"
        recorder.must("PATCH", url, as_deployment(first.document, name), APPLY)
        for second in pods:
            if not second.part or places(first) & places(second):
                case = f"{name} to {second.document['metadata']['name']}"
                recorder.ask(case, "PATCH", url + "&dryRun=All", as_deployment(second.document, name), APPLY)


def remove(recorder: Recorder, schema: Schema) -> None:
    """Applies an object, and then again without one of its parts, or with null in its place."""
    for seed in seeds(schema, few=True):
        kind, document = seed.kind, seed.document
        name = document["metadata"]["name"] + "-applied" + "-pod" * (kind == "Pod")
        paths = [path for path, value in seed.variations if value == REMOVE]
        if kind == "Pod":  # Pods cannot be changed, but templates can.
            kind, document = "Deployment", as_deployment(document, name)
            paths = [("spec", "template", *path) for path in paths if path[0] == "spec"]
        document = merged(merged(document, seed.quiet), {"metadata": {"name": name}})
        seed = seed._replace(kind=kind, document=document)
        url = path_of(kind, name) + "?fieldManager=m"
        if recorder.ask(seed.case(), "PATCH", url, document, APPLY).code >= 300:
            continue
        for path in paths:
            values = [REMOVE, None] if isinstance(path[-1], str) else [REMOVE]
            for value in values if path not in [("metadata",), ("metadata", "name")] else []:
                recorder.ask(seed.case(path, value), "PATCH", url + "&dryRun=All", changed(document, path, value), APPLY)


def record(recorder: Recorder, schema: Schema) -> None:
    for group in (create, update, remove, switch):
        recorder.group = group.__name__
        group(recorder, schema)
