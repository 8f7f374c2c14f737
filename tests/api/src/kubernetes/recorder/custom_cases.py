"""Cases for the schemas of definitions, and for custom objects. custom_cases.yaml has their data."""

import json
import pathlib
import time

import yaml
from recorder import APPLY, JSON_PATCH, MERGE, NAMESPACE, STRATEGIC, Json, Recorder, manifest, merged, path_of
from request_cases import TABLE, query

CASES = yaml.safe_load(pathlib.Path(__file__).with_suffix(".yaml").read_text().replace("x-", "x-kubernetes-"))
DEFINITIONS = path_of("CustomResourceDefinition")
ANY = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}


def settle() -> None:
    """Kubernetes serves a new or changed definition a moment after it has answered."""
    time.sleep(3)


def definition(kind: str, spec: Json, **version: Json) -> Json:
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec, "status": ANY}}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema, **version}]
    names = {"kind": kind, "plural": kind.lower() + "s"}
    whole = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": versions}
    return manifest("CustomResourceDefinition", f"{names['plural']}.example.com", spec=whole)


def define(recorder: Recorder, document: Json) -> str:
    """Returns the path of the objects."""
    recorder.must("POST", DEFINITIONS, document)
    settle()
    return f"/apis/example.com/v1/namespaces/{NAMESPACE}/{document['spec']['names']['plural']}"


def custom(kind: str, name: str, **rest: Json) -> Json:
    return merged({"apiVersion": "example.com/v1", "kind": kind, "metadata": {"name": name}}, rest)


def schemas(recorder: Recorder) -> None:
    url = DEFINITIONS + "?dryRun=All&fieldValidation=Strict"
    for schema in CASES["schemas"]:
        name, root = json.dumps(schema), {"openAPIV3Schema": schema}
        recorder.ask(f"field {name}", "POST", url, definition("Trial", schema))
        if schema.get("type", "object") == "object":
            recorder.ask(f"root {name}", "POST", url, definition("Trial", {}, schema=root))
            recorder.ask(f"root with status {name}", "POST", url, definition("Trial", {}, schema=root, subresources={"status": {}}))


def values(recorder: Recorder) -> None:
    rows = CASES["values"] + [[{"type": "string", "format": name}, "", *texts.split("|")] for name, texts in CASES["formats"].items()]
    # Each schema is in an object of its own, so that its default appears only in its own cases.
    fields = {f"f{number}": {"type": "object", "properties": {"v": row[0]}} for number, row in enumerate(rows)}
    url = define(recorder, definition("Value", {"type": "object", "properties": fields})) + "?dryRun=All"
    for field, (schema, *tried) in zip(fields, rows, strict=True):
        for value in tried:
            recorder.ask(f"{json.dumps(value)} for {json.dumps(schema)}", "POST", url, custom("Value", "a", spec={field: {"v": value}}))


def applies(recorder: Recorder) -> None:
    url = define(recorder, definition("Merge", CASES["applies"]["spec"]))
    for number, steps in enumerate(CASES["applies"]["steps"]):
        for manager, spec in steps:
            path = f"{url}/a{number}?fieldManager={manager}" + "&force=true" * (manager == "force")
            document, type = custom("Merge", f"a{number}", spec=spec), MERGE if manager == "patch" else APPLY
            recorder.ask(f"{number} {manager} {json.dumps(spec)}", "PATCH", path, document, type, view="managers")


def objects(recorder: Recorder) -> None:
    widget = CASES["widget"]
    versions: dict[str, Json] = {"Widget": widget["version"], "Plain": {}}
    for kind, version in versions.items():
        url = define(recorder, definition(kind, widget["spec"], **version))
        path, document = f"{url}/a", custom(kind, "a", **widget["object"])
        both = {"metadata": {"labels": {"a": "b"}}, "spec": {"replicas": 3}, "status": {"replicas": 3, "selector": "a=b"}}
        requests: list[Json] = [
            ("create", "POST", url, document),
            ("create twice", "POST", url, document),
            *((f"name {name}", "POST", url + "?dryRun=All", custom(kind, name)) for name in ("", "A", "a.b", "a:b")),
            ("another kind", "POST", url, custom("Other", "b")),
            ("strict", "POST", url + "?fieldValidation=Strict", custom(kind, "b", other=1)),
            ("strict patch", "PATCH", path + "?fieldValidation=Strict", {"other": 1}, MERGE),
            ("put without a version", "PUT", path, document),
            ("strategic patch", "PATCH", path, both, STRATEGIC),
            ("patch through status", "PATCH", path + "/status", both, MERGE),
            ("patch", "PATCH", path, both, MERGE),
            ("patch only the status", "PATCH", path, {"status": {"replicas": 4}}, MERGE),
            ("JSON patch", "PATCH", path, [{"op": "replace", "path": "/spec/color", "value": "blue"}], JSON_PATCH),
            ("negative replicas", "PATCH", path + "?dryRun=All", {"spec": {"replicas": -1}}, MERGE),
            ("get scale", "GET", path + "/scale"),
            *((f"scale to {count}", "PATCH", path + "/scale", {"spec": {"replicas": count}}, MERGE) for count in (-1, 0, 99, 5)),
            ("apply a status", "PATCH", path + "/status?fieldManager=m", custom(kind, "a", spec={"color": "x"}, status={"a": 1}), APPLY),
            ("apply", "PATCH", path + "?fieldManager=m", custom(kind, "a", status={"b": 1}), APPLY),
        ]
        for name, method, target, *body in requests:
            sent = dict(zip(("body", "type"), body, strict=False))
            recorder.ask(f"{name}: {kind}", method, target, view="status", **sent)
        for view in ("columns", "cells"):
            recorder.ask(f"{view}: {kind}", "GET", path, accept=TABLE, view=view)
        for selector in ("spec.color=blue", "spec.color!=blue", "spec.replicas=5", "spec.other=1", "metadata.name=a"):
            recorder.ask(f"{selector}: {kind}", "GET", url + query(fieldSelector=selector), view="names")
        recorder.ask(f"discovery: {kind}", "GET", "/apis/example.com/v1", view=f"resource {kind.lower()}s")
        recorder.ask(f"delete: {kind}", "DELETE", path, view="kind")


def changes(recorder: Recorder) -> None:
    """An object meets a stricter schema, and a second version."""
    data, own = CASES["changes"], f"{DEFINITIONS}/olds.example.com"
    url = define(recorder, definition("Old", ANY))
    recorder.must("POST", url, custom("Old", "a", spec=data["stored"]))
    first = definition("Old", data["spec"], storage=False)["spec"]["versions"][0]
    second = {**first, "name": "v2", "storage": True}
    recorder.ask("a second version", "PATCH", own, {"spec": {"versions": [first, second]}}, MERGE, view="status")
    settle()
    for version in ("v1", "v2", "v3"):
        recorder.ask(f"read {version}", "GET", url.replace("v1", version) + "/a")
    for spec in data["patches"]:
        recorder.ask(json.dumps(spec), "PATCH", f"{url}/a?dryRun=All", {"spec": spec}, MERGE)
    recorder.ask("drop a stored version", "PATCH", own, {"spec": {"versions": [second]}}, MERGE)
    recorder.ask("migrate", "PATCH", f"{url}/a", {}, MERGE)
    recorder.ask("forget the version", "PATCH", own + "/status", {"status": {"storedVersions": ["v2"]}}, MERGE, view="status")
    recorder.ask("drop the version", "PATCH", own, {"spec": {"versions": [second]}}, MERGE, view="status")
    settle()
    for version in ("v1", "v2"):
        recorder.ask(f"then read {version}", "GET", url.replace("v1", version) + "/a")
    recorder.ask("a taken name", "POST", DEFINITIONS, merged(definition("New", ANY), {"spec": {"names": {"shortNames": ["old"]}}}))
    for approval in ("", "yes", "unapproved, a test", "https://example.com/1"):
        metadata = {"name": "news.a.k8s.io", "annotations": {"api-approved.kubernetes.io": approval}}
        document = merged(definition("New", ANY), {"metadata": metadata, "spec": {"group": "a.k8s.io"}})
        recorder.ask(f"approval {approval}", "POST", DEFINITIONS + "?dryRun=All", document)


def record(recorder: Recorder) -> None:
    for group in (schemas, values, applies, objects, changes):
        recorder.group = f"custom {group.__name__}"
        group(recorder)
