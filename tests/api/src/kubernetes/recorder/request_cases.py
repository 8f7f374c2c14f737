"""Cases that are written by hand, or are the product of a few lists: patches, subresources, options, tables."""

import itertools
import json
import urllib.parse

from field_cases import Schema, seeds
from recorder import APPLY, JSON, JSON_PATCH, KINDS, MERGE, NAMESPACE, STRATEGIC, Json, Recorder, group_path, manifest, merged, path_of

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


class Cases:
    def __init__(self, recorder: Recorder, schema: Schema) -> None:
        self.ask, self.must = recorder.ask, recorder.must
        self.numbers = itertools.count()
        self.samples: dict[str, Json] = {}
        for seed in seeds(schema, few=True):
            self.samples.setdefault(seed.kind, merged(seed.document, seed.quiet))
        self.kinds = [kind for kind in KINDS if kind in self.samples]

    def new(self, kind: str, *patches: Json) -> tuple[Json, str]:
        """Returns a manifest with an unused name, and its path."""
        name = f"r{next(self.numbers)}"
        document = merged(self.samples[kind], {"metadata": {"name": name}})
        for patch in patches:
            document = merged(document, patch)
        return document, path_of(kind, name)

    def stored(self, kind: str, *patches: Json) -> tuple[Json, str]:
        document, path = self.new(kind, *patches)
        self.must("POST", path_of(kind), document)
        return document, path


def query(**parameters: Json) -> str:
    return "?" + urllib.parse.urlencode(parameters)


def everywhere(cases: Cases) -> None:
    for kind in cases.kinds:
        cases.ask(kind, "POST", path_of(kind) + "?dryRun=All", cases.new(kind)[0], view="everything")


def life(cases: Cases) -> None:
    for kind in cases.kinds:
        document, path = cases.new(kind)
        collection = path_of(kind)
        label = {"metadata": {"labels": {"l": "1"}}}
        requests: list[Json] = [
            ("get missing", "GET", path),
            ("put missing", "PUT", path + "?dryRun=All", document),
            ("patch missing", "PATCH", path, label, MERGE),
            ("delete missing", "DELETE", path),
            ("create with a version", "POST", collection, merged(document, {"metadata": {"resourceVersion": "5"}})),
            ("create in another namespace", "POST", collection + "?dryRun=All", merged(document, {"metadata": {"namespace": "x"}})),
            ("create without kind", "POST", collection + "?dryRun=All", {**document, "kind": "", "apiVersion": ""}),
            ("create", "POST", collection, document),
            ("create twice", "POST", collection, document),
            ("put without a version", "PUT", path + "?dryRun=All", document),
            ("put an old version", "PUT", path, merged(document, {"metadata": {"resourceVersion": "1"}})),
            ("patch an old version", "PATCH", path, {"metadata": {"resourceVersion": "1", "labels": {"a": "b"}}}, MERGE),
            ("patch the uid", "PATCH", path, {"metadata": {"uid": "other"}}, MERGE),
            ("label", "PATCH", path, label, STRATEGIC),
            ("annotate", "PATCH", path, {"metadata": {"annotations": {"a": "1"}}}, MERGE),
            ("get status", "GET", path + "/status"),
            ("get scale", "GET", path + "/scale"),
            ("delete dry", "DELETE", path + "?dryRun=All"),
            ("delete with another uid", "DELETE", path, {"preconditions": {"uid": "other"}}),
            ("delete with an old version", "DELETE", path, {"preconditions": {"resourceVersion": "1"}}),
            ("add a finalizer", "PATCH", path, {"metadata": {"finalizers": ["example.com/f"]}}, STRATEGIC),
            ("delete with a finalizer", "DELETE", path, {"propagationPolicy": "Background"}),
            ("add a finalizer too late", "PATCH", path, {"metadata": {"finalizers": ["example.com/g"]}}, STRATEGIC),
            ("create while it is deleted", "POST", collection, document),
            ("remove the finalizers", "PATCH", path, {"metadata": {"finalizers": None}}, MERGE),
        ]
        for name, *request in requests:
            cases.ask(f"{name}: {kind}", *request)
        cases.ask(f"delete: {kind}", "DELETE", cases.stored(kind)[1], view="kind")


def tables(cases: Cases) -> None:
    for kind in cases.kinds:
        _, path = cases.stored(kind)
        cases.ask(f"columns: {kind}", "GET", path, accept=TABLE, view="columns")
        cases.ask(f"cells: {kind}", "GET", path, accept=TABLE, view="cells")
    for choice in ("None", "Metadata", "Object", "bad"):
        cases.ask(f"includeObject={choice}", "GET", f"{path}?includeObject={choice}", accept=TABLE, view="kind of row")
    for version, form in itertools.product(("v1", "v1beta1"), ("PartialObjectMetadata", "PartialObjectMetadataList", "Table")):
        for what, url in [("object", path), ("list", path.rsplit("/", 1)[0])]:
            accept = f"application/json;as={form};v={version};g=meta.k8s.io"
            cases.ask(f"{what} as {version} {form}", "GET", url, accept=accept, view="kind")


def discovery(cases: Cases) -> None:
    for kind in cases.kinds:
        cases.ask(kind, "GET", group_path(kind), view=f"resource {KINDS[kind].plural}")


RICH = {
    "metadata": {"labels": {"a": "1", "b": "2"}, "finalizers": ["example.com/a", "example.com/b"]},
    "spec": {
        "template": {
            "spec": {
                "containers": [
                    {
                        "env": [{"name": "A", "value": "1"}, {"name": "B", "value": "2"}, {"name": "C", "value": "3"}],
                        "ports": [
                            {"containerPort": 53, "protocol": "TCP"},
                            {"containerPort": 53, "protocol": "UDP"},
                            {"containerPort": 80},
                        ],
                        "volumeMounts": [{"name": "v", "mountPath": "/v"}],
                        "args": ["1", "2"],
                    },
                    {"name": "d", "image": "d:1"},
                ],
                "volumes": [{"name": "v", "emptyDir": {}}, {"name": "w", "emptyDir": {}}],
                "tolerations": [{"key": "a", "operator": "Exists"}],
                "nodeSelector": {"a": "b"},
                "imagePullSecrets": [{"name": "a"}],
                "hostAliases": [{"ip": "192.0.2.1", "hostnames": ["a"]}],
                "topologySpreadConstraints": [
                    {"topologyKey": "z", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}}
                ],
            }
        }
    },
}


def in_pod(**spec: Json) -> Json:
    return {"spec": {"template": {"spec": spec}}}


def in_container(**fields: Json) -> Json:
    return in_pod(containers=[{"name": "c", **fields}])


def order(field: str, *keys: str) -> Json:
    return {f"$setElementOrder/{field}": [{"name": key} for key in keys]}


def patches(cases: Cases) -> None:
    _, path = cases.stored("Deployment", RICH)
    new, delete, replace = {"name": "N", "value": "n"}, {"$patch": "delete"}, {"$patch": "replace"}
    lists: list[Json] = [
        [],
        None,
        [new],
        [{"name": "B", "value": "x"}],
        [{"name": "C"}, {"name": "A"}],
        [new, {"name": "B"}],
        [{"name": "B"}, new],
        [{"name": "C"}, new, {"name": "A"}],
        [{"name": "B", **delete}],
        [{"name": "Z", **delete}],
        [replace, new],
        [replace],
        [delete],
        [{"value": "no key"}],
        [new, {**new, "value": "twice"}],
        [{"name": "A", "value": None}],
        [{"name": "A", **replace}],
        [{"name": "A", "$patch": "merge"}],
        [{"name": "A", "$patch": "bad"}],
        [None],
        ["text"],
        {},
        [{"name": "A", **delete}, {"name": "A", "value": "again"}],
        [{**new, "valueFrom": None}],
    ]
    orders: list[Json] = [{}, order("env", "C", "B", "A"), order("env", "N", "A"), order("env", "A", "B", "N", "C"), order("env")]
    bodies = (
        [in_container(env=env, **each) for env in lists for each in orders]
        + [in_container(**each) for each in orders]
        + [
            {},
            [],
            None,
            "text",
            delete,
            {"spec": None},
            {"spec": replace},
            {"spec": {"replicas": None}},
            {"spec": {"replicas": "1"}},
            {"spec": {"unknown": 1}},
            {"kind": "Job"},
            {"apiVersion": "v1"},
            {"status": {"replicas": 9}},
            {"metadata": {"name": "other"}},
            {"metadata": {"namespace": "other"}},
            {"metadata": None},
            {"metadata": {"creationTimestamp": None}},
            {"metadata": {"generation": 9}},
            *({"metadata": {"labels": each}} for each in [None, {}, {"a": None}, {"c": "3", **replace}, delete, {"a": 1}, {"a": ""}]),
            *({"metadata": {"finalizers": each}} for each in [None, [], ["example.com/c"], ["example.com/b", "example.com/a"]]),
            {"metadata": {"$deleteFromPrimitiveList/finalizers": ["example.com/a"]}},
            {"metadata": {"$setElementOrder/finalizers": ["example.com/b", "example.com/a"]}},
            in_container(**{"$deleteFromPrimitiveList/args": ["1"]}),
            in_container(args=["3"]),
            *(
                {"spec": {"strategy": each}}
                for each in [
                    {"type": "Recreate", "$retainKeys": ["type"]},
                    {"type": "Recreate", "rollingUpdate": None},
                    {"type": "Recreate", **replace},
                    delete,
                    {"type": "Recreate", "$retainKeys": []},
                    {"rollingUpdate": {"maxSurge": 3}},
                ]
            ),
            in_pod(volumes=[{"name": "v", "hostPath": {"path": "/x"}}]),
            in_pod(volumes=[{"name": "v", "hostPath": {"path": "/x"}, "$retainKeys": ["name", "hostPath"]}]),
            in_pod(volumes=[{"name": "v", "emptyDir": None, "secret": {"secretName": "s"}}]),
            in_pod(containers=[{"name": "e", "image": "e:1"}]),
            in_pod(containers=[{"name": "c", **delete}]),
            in_pod(**order("containers", "d", "c")),
            in_pod(tolerations=[{"key": "b", "operator": "Exists"}]),
            in_pod(tolerations=[replace]),
            in_pod(imagePullSecrets=[{"name": "b"}]),
            in_pod(hostAliases=[{"ip": "192.0.2.1", "hostnames": ["b"]}]),
            in_pod(topologySpreadConstraints=[{"topologyKey": "z", "maxSkew": 2}]),
            in_pod(nodeSelector={"c": "d"}),
            in_pod(affinity={"nodeAffinity": None}),
            in_pod(affinity=delete),
            in_pod(affinity={**replace}),
            in_container(ports=[{"containerPort": 53, "name": "dns"}]),
            in_container(ports=[{"containerPort": 53, **delete}]),
            in_container(ports=[{"containerPort": 80, "protocol": "UDP"}]),
            in_container(ports=[{"containerPort": "80"}]),
            in_container(volumeMounts=[{"name": "w", "mountPath": "/v"}]),
            in_container(resources={"limits": {"cpu": 0.5}}),
        ]
    )
    for type, body in itertools.product((STRATEGIC, MERGE), bodies):
        text = json.dumps(body)
        if type == MERGE:  # It replaces the list of containers.
            text = text.replace('"name": "c",', '"name": "c", "image": "i:1",')
        if type == STRATEGIC or "$" not in text:
            cases.ask(f"{type[12:21]} {text}", "PATCH", path + "?dryRun=All", text.encode(), type)
    env = "/spec/template/spec/containers/0/env"
    places = [
        "",
        "/",
        "spec",
        "/spec/replicas",
        "/spec/paused",
        "/metadata/labels/a",
        "/metadata/labels/a~1b",
        "/metadata/labels/z/y",
        "/spec/template/metadata/annotations/x",
        env + "/-",
        env + "/0",
        env + "/3",
        env + "/4",
        env + "/-1",
        env + "/01",
        env + "/x",
    ]
    for operation, place in itertools.product(("add", "replace", "remove", "test", "copy", "move"), places):
        value = new if env in place else 0 if "replicas" in place else True if "paused" in place else "1"
        source = {"from": env + "/1" if env in place else "/metadata/labels/b"}
        body = [{"op": operation, "path": place, **(source if operation in ("copy", "move") else {"value": value})}]
        cases.ask(f"json {operation} {place}", "PATCH", path + "?dryRun=All", body, JSON_PATCH)
    for body in [
        [],
        {},
        [{}],
        [{"op": "bad", "path": "/spec"}],
        [{"op": "add", "path": "/spec/paused"}],
        [{"op": "test", "path": "/spec/paused", "value": None}],
        [{"op": "test", "path": "/spec/replicas", "value": 0.0}],
        [{"op": "replace", "path": "/spec/replicas", "value": None}],
        [{"op": "add", "path": "/spec/unknown", "value": 1}],
        [{"op": "add", "path": "/spec/template/spec/securityContext/runAsUser", "value": 1}],
        [{"op": "add", "path": "/spec/template/spec/containers/1/resources/limits", "value": {"cpu": "1"}}],
    ]:
        cases.ask(f"json {json.dumps(body)}", "PATCH", path + "?dryRun=All", body, JSON_PATCH)


def apply(cases: Cases) -> None:
    def applied(name: str, path: str, manager: str, document: Json, force: bool = False) -> None:
        url = path + query(fieldManager=manager, force=str(force).lower())
        cases.ask(name, "PATCH", url, document, APPLY, view="managers")

    for kind in cases.kinds:
        document, path = cases.new(kind, {"metadata": {"labels": {"a": "1"}}})
        bare = manifest(kind, document["metadata"]["name"])
        other = merged(bare, {"metadata": {"labels": {"a": "2"}}})
        steps: list[Json] = [
            ("create", "one", document),
            ("again", "one", document),
            ("share", "two", document),
            ("let go", "two", bare),
            ("conflict", "two", other),
            ("force", "two", other, True),
            ("drop", "two", bare),
        ]
        for name, *request in steps:
            applied(f"{name}: {kind}", path, *request)
        document, path = cases.stored(kind)
        cases.ask(f"managers after a create: {kind}", "GET", path, view="managers")
    changes: dict[str, Json] = {
        "replicas": {"spec": {"replicas": 1}},
        "image": in_container(image="i:2"),
        "env added": in_container(env=[{"name": "N", "value": "n"}]),
        "env changed": in_container(env=[{"name": "B", "value": "x"}]),
        "env reordered": in_container(env=[{"name": "C"}, {"name": "A"}]),
        "env twice": in_container(env=[{"name": "N"}, {"name": "N"}]),
        "env without key": in_container(env=[{"value": "n"}]),
        "env empty": in_container(env=[]),
        "env null": in_container(env=None),
        "args": in_container(args=["3"]),
        "port": in_container(ports=[{"containerPort": 80, "name": "web"}]),
        "sidecar": in_pod(containers=[{"name": "e", "image": "e:1"}]),
        "tolerations": in_pod(tolerations=[{"operator": "Exists"}]),
        "nodeSelector": in_pod(nodeSelector={"c": "d"}),
        "volume": in_pod(volumes=[{"name": "v", "hostPath": {"path": "/x"}}]),
        "finalizer": {"metadata": {"finalizers": ["example.com/c"]}},
        "label null": {"metadata": {"labels": {"a": None}}},
        "defaulted field": in_pod(dnsPolicy="Default"),
        "null": {"spec": {"replicas": None}},
        "quantity": in_container(resources={"limits": {"cpu": 0.5}}),
        "status": {"status": {"replicas": 3}},
        "unknown": {"spec": {"x": 1}},
        "zero values": {"spec": {"minReadySeconds": 0, **in_pod(hostNetwork=False, hostname="")["spec"]}},
        "empty structs": in_container(resources={}, securityContext={}),
        "timestamp": {"metadata": {"creationTimestamp": None}},
    }
    for name, change in changes.items():
        document, path = cases.new("Deployment", RICH, {"spec": {"paused": True}})
        bare = manifest("Deployment", document["metadata"]["name"])
        cases.must("PATCH", path + "?fieldManager=one", document, APPLY)
        applied(f"{name}: second manager", path, "two", merged(bare, change))
        applied(f"{name}: by force", path, "two", merged(bare, change), True)
        applied(f"{name}: first again", path, "one", document)
        applied(f"{name}: second lets go", path, "two", bare)
        cases.ask(f"{name}: by a patch", "PATCH", path + "?fieldManager=three", change, STRATEGIC, view="managers")
        applied(f"{name}: first takes back", path, "one", document, True)
    document, path = cases.new("ConfigMap")
    cases.ask("no manager", "PATCH", path, document, APPLY)
    for name, change in [
        ("long manager", {}),
        ("no kind", {"kind": None}),
        ("no name", {"metadata": {"name": None}}),
        ("uid", {"metadata": {"uid": "u"}}),
        ("managedFields", {"metadata": {"managedFields": [{"manager": "m"}]}}),
        ("version", {"metadata": {"resourceVersion": "5"}}),
    ]:
        cases.ask(name, "PATCH", path + query(dryRun="All", fieldManager="m" if change else "m" * 129), merged(document, change), APPLY)


def subresources(cases: Cases) -> None:
    for kind in ("Deployment", "ReplicaSet", "StatefulSet"):
        document, path = cases.stored(kind)
        scale = {"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": document["metadata"]["name"]}}
        for change in [{"spec": {"replicas": each}} for each in (3, 0, -1, None, "3")] + [
            {},
            {"metadata": {"resourceVersion": "1"}},
            {"metadata": {"uid": "u"}},
            {"metadata": {"name": "x"}},
            {"metadata": {"labels": {"a": "b"}}},
            {"status": {"replicas": 4}},
        ]:
            for method, type in [("PUT", JSON), ("PATCH", MERGE), ("PATCH", STRATEGIC), ("PATCH", APPLY)]:
                url = path + "/scale?dryRun=All&fieldManager=m" + "&force=true" * (type == APPLY)
                cases.ask(f"scale {kind} {type[12:17]} {json.dumps(change)}", method, url, merged(scale, change), type, view="status")
    condition = {"type": "example.com/C", "status": "True", "reason": "R", "message": "m", "lastTransitionTime": "2020-01-02T03:04:05Z"}

    def counters(*fields: str) -> list[Json]:
        return [{field: value} for field in fields for value in (-1, 5)]

    for kind, statuses in {
        "Deployment": counters("replicas", "updatedReplicas", "readyReplicas", "availableReplicas", "collisionCount", "observedGeneration"),
        "ReplicaSet": counters("replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas"),
        "StatefulSet": counters("replicas", "currentReplicas", "readyReplicas", "updatedReplicas"),
        "DaemonSet": counters("numberReady", "desiredNumberScheduled", "numberMisscheduled"),
        "Job": counters("active", "succeeded", "failed", "ready")
        + [
            {"completedIndexes": "1"},
            {"completionTime": "2020-01-02T03:04:05Z"},
            *({"conditions": [{**condition, "type": each}]} for each in ("Complete", "Failed", "SuccessCriteriaMet")),
        ],
        "CronJob": [{"lastScheduleTime": "2020-01-02T03:04:05Z"}],
        "Pod": [
            {"phase": "Running"},
            {"phase": "bad"},
            {"podIP": "bad"},
            {"podIP": "192.0.2.1"},
            {"hostIP": "bad"},
            {"qosClass": "Guaranteed"},
            {"nominatedNodeName": "a b"},
            {"conditions": [{**condition, "type": "a b"}]},
            {"podIPs": [{"ip": "192.0.2.1"}, {"ip": "192.0.2.2"}]},
        ],
        "PodDisruptionBudget": counters("disruptionsAllowed", "expectedPods") + [{"conditions": [{"type": "C"}]}],
        "PersistentVolumeClaim": [{"phase": "Bound"}, {"capacity": {"storage": "-1"}}],
        "PersistentVolume": [{"phase": "Failed"}, {"message": "m"}],
        "Namespace": [{"phase": "Terminating"}],
        "Node": [{"capacity": {"cpu": "-1"}}, {"capacity": {"example.com/x": "1"}}],
    }.items():
        _, path = cases.stored(kind, {"spec": {"managedBy": "example.com/c"}} if kind == "Job" else {})
        for status in statuses + [{"conditions": [condition]}] * (kind not in ("CronJob", "PersistentVolume")):
            cases.ask(
                f"status {kind} {json.dumps(status)[:70]}",
                "PATCH",
                path + "/status?dryRun=All",
                {"status": status},
                STRATEGIC,
                view="written status",
            )
        change = {"metadata": {"labels": {"x": "y"}, "annotations": {"x": "y"}, "finalizers": ["example.com/f"]}}
        cases.ask(f"metadata through status: {kind}", "PATCH", path + "/status?dryRun=All", change, MERGE)
    document, path = cases.stored("Pod")
    name = {"name": document["metadata"]["name"]}
    for change in [{}, {"apiVersion": "policy/v1beta1"}, {"metadata": {"name": "x"}}, {"deleteOptions": {"preconditions": {"uid": "u"}}}]:
        eviction = merged({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": name}, change)
        cases.ask(f"eviction {json.dumps(change)}", "POST", path + "/eviction?dryRun=All", eviction)
    for target in [{}, {"kind": "Pod", "name": "n"}, {"kind": "Node", "name": "n"}, {"name": "n"}]:
        cases.ask(
            f"binding {json.dumps(target)}",
            "POST",
            path + "/binding?dryRun=All",
            {"apiVersion": "v1", "kind": "Binding", "metadata": name, "target": target},
        )
    _, path = cases.stored("Pod")
    for option in ["", "container=x", "tailLines=-1", "limitBytes=0", "sinceSeconds=0", "sinceSeconds=1&sinceTime=2020-01-02T03:04:05Z"]:
        cases.ask(f"log {option}", "GET", f"{path}/log?{option}")


def lists(cases: Cases) -> None:
    marker = f"of={NAMESPACE}"
    for labels in [{}, {"a": "1"}, {"a": "2", "b": ""}, {"a": "x", "e.com/c": "y"}, {"a": "in"}]:
        cases.stored("ConfigMap", {"metadata": {"labels": {"of": NAMESPACE, **labels}}})
    path = path_of("ConfigMap")
    for selector in """a|!a|a=1|a==1|a!=1|a=|b=|b!=|a in (1,2)|a in(1)|a notin (1)|a in ()|b in ()|b in (,)|a in (1,)|a in 1|a in (1|a>1|a<2
            |a>x|a>=1|a>-1|a = 1|a=1,b|a=1,,b|a=1,|=1|a=1=2|a b|!a=1|! a|e.com/c=y|a/b/c|a=x y|a=in|in=a|a in (in)|A=1|a=-|a=1;b|a IN (1)""".split(
        "|"
    ):
        cases.ask(f"labelSelector {selector.strip()}", "GET", path + query(labelSelector=f"{marker},{selector.strip()}"), view="names")
    for selector in [
        "metadata.name=x",
        "metadata.name==x",
        "metadata.name!=x",
        "metadata.name",
        "metadata.name=",
        "metadata.name = x",
        ",",
        "metadata.name=a\\,b",
        "metadata.name=a=b",
        "metadata.name=a\\b",
        "metadata.name in (x)",
        "data.a=b",
        "=",
        "metadata.namespace!=x,",
    ]:
        cases.ask(f"fieldSelector {selector}", "GET", path + query(labelSelector=marker, fieldSelector=selector), view="names")
    fields = """metadata.name metadata.namespace metadata.uid spec.nodeName spec.restartPolicy spec.schedulerName spec.serviceAccountName
        spec.hostNetwork spec.unschedulable status.phase status.podIP status.podIPs status.nominatedNodeName status.successful status.replicas type
        reason source reportingComponent involvedObject.kind involvedObject.name involvedObject.uid involvedObject.fieldPath""".split()
    for kind, field in itertools.product(
        ("Pod", "Job", "ReplicaSet", "Secret", "Event", "Node", "Namespace", "PersistentVolumeClaim"), fields
    ):
        cases.ask(f"field {kind} {field}", "GET", path_of(kind) + query(fieldSelector=f"{field}=zz"), view="names")
    for option in """limit=2 limit=0 limit=-1 limit=5 limit=x limit= continue=x resourceVersion=0 resourceVersion=x resourceVersion=1 resourceVersion=-1
            resourceVersion=99999999 resourceVersionMatch=Exact resourceVersion=0&resourceVersionMatch=Exact resourceVersion=0&limit=2
            resourceVersion=0&resourceVersionMatch=NotOlderThan resourceVersion=1&resourceVersionMatch=x sendInitialEvents=true timeoutSeconds=x
            timeoutSeconds=-1 timeout=5s timeout=x watch=false watch=0 allowWatchBookmarks=true pretty=true unknown=1""".split():
        cases.ask(f"list {option}", "GET", f"{path}?labelSelector={marker}&{option}", view="names")
    cases.ask("remainingItemCount", "GET", f"{path}?limit=1", view="remaining")
    for option in [
        "",
        "resourceVersion=0",
        "resourceVersion=x",
        "resourceVersion=99999999",
        "limit=1",
        "resourceVersionMatch=NotOlderThan",
        "continue=x",
    ]:
        cases.ask(f"watch {option}", "GET", f"{path}?labelSelector={marker}&watch=1&timeoutSeconds=1&{option}", view="events")
    cases.ask("old watch path", "GET", path.replace("/v1/", "/v1/watch/") + f"?labelSelector={marker}&timeoutSeconds=1", view="events")
    cases.ask("list of a missing namespace", "GET", path_of("ConfigMap", namespace="missing"), view="names")
    cases.ask("delete a collection dry", "DELETE", f"{path}?labelSelector={marker}&dryRun=All", view="names")
    cases.ask("delete a collection", "DELETE", f"{path}?labelSelector={marker},a", view="names")
    cases.ask("what is left", "GET", f"{path}?labelSelector={marker}", view="names")


def deletions(cases: Cases) -> None:
    options: list[Json] = [
        {},
        *({"propagationPolicy": each} for each in ("Foreground", "Background", "Orphan", "bad", "")),
        *({"orphanDependents": each} for each in (True, False)),
        {"orphanDependents": True, "propagationPolicy": "Orphan"},
        *({"gracePeriodSeconds": each} for each in (0, 5, -1, "x")),
        {"dryRun": "x"},
        {"unknown": 1},
    ]
    for kind in ("ConfigMap", "Pod", "Deployment", "Job", "CronJob"):
        _, path = cases.stored(kind)
        for each in options:
            cases.ask(
                f"{kind} in the body {json.dumps(each)}", "DELETE", path, {**each, "dryRun": [each.get("dryRun", "All")]}, view="deletion"
            )
            cases.ask(f"{kind} in the query {json.dumps(each)}", "DELETE", path + query(**{"dryRun": "All", **each}), view="deletion")
    for name in ("default", "kube-system", "kube-public", "kube-node-lease"):
        cases.ask(f"namespace {name}", "DELETE", path_of("Namespace", name=name) + "?dryRun=All", view="deletion")
    cases.ask("all namespaces", "DELETE", path_of("Namespace") + query(dryRun="All", labelSelector="none"), view="names")
    cases.ask("a system priority", "DELETE", path_of("PriorityClass", name="system-node-critical") + "?dryRun=All", view="deletion")


def bodies(cases: Cases) -> None:
    path = path_of("ConfigMap") + "?dryRun=All"
    start = '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"b"}'
    texts = [
        "",
        "{",
        "[]",
        "null",
        "{}",
        start + "} x",
        start + ',"x":1}',
        start + ',"Data":{"a":"b"}}',
        start + ',"data":{"a":"b","a":"c"}}',
        start + ',"data":{"a":null}}',
        start + ',"data":{"a":1}}',
        start + ',"data":{"a":"\\ud800"}}',
        start + ',"data":{"a":"\\u0000"}}',
        start + ',"data":[]}',
        start.replace("ConfigMap", "Secret") + "}",
        start.replace('"v1"', '"v2"') + "}",
    ]
    for text, validation in itertools.product(texts, ("", "Strict", "Warn", "Ignore")):
        cases.ask(f"{validation} {text.replace(start, '…')}", "POST", f"{path}&fieldValidation={validation}", text.encode())
    for size in (2**20 - 1, 2**20, 2**20 + 1, 3 * 2**20 + 1):
        cases.ask(f"{size} bytes of data", "POST", path, manifest("ConfigMap", "b", data={"a": "x" * size}), view="kind")
    for size in (2**18 - 1, 2**18):
        cases.ask(
            f"{size} bytes of annotation",
            "POST",
            path,
            manifest("ConfigMap", "b", metadata={"annotations": {"a": "x" * size}}),
            view="kind",
        )
    for type in ("", "text/plain", "application/json; charset=utf-8", "application/x-www-form-urlencoded", "application/yaml"):
        cases.ask(f"Content-Type {type}", "POST", path, (start + "}").encode(), type)
    scalars = "yes|on|n|true|~|1|010|0o10|0x10|1_000|1e3|1.0|1:30|2020-01-02|.inf|'a''b'|\"\\x41\"|!!str 1|!!binary YQ==|&x a|a: b|a #b|>-\n    a\n    b|="
    for scalar in scalars.split("|"):
        text = f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: b}}\ndata:\n  a: {scalar}\n"
        cases.ask(f"YAML string {scalar}", "POST", path, text.encode(), "application/yaml")
        text = f"apiVersion: coordination.k8s.io/v1\nkind: Lease\nmetadata: {{name: b}}\nspec:\n  leaseTransitions: {scalar}\n"
        cases.ask(f"YAML number {scalar}", "POST", path_of("Lease") + "?dryRun=All", text.encode(), "application/yaml")
    cases.ask("a missing namespace", "POST", path_of("ConfigMap", namespace="missing"), manifest("ConfigMap", "b"))


def record(recorder: Recorder, schema: Schema) -> None:
    cases = Cases(recorder, schema)
    for group in (everywhere, life, tables, discovery, patches, apply, subresources, lists, deletions, bodies):
        recorder.group = group.__name__
        group(cases)
