"""Records the cases for custom resources, webhooks, policies, autoscalers and the kinds that came with them.

Usage: extension_cases.py ADDRESS AUTHORITY TOKEN > LINES
"""

import json
import sys
from collections.abc import Iterator

import custom_cases
import field_cases
import request_cases
from recorder import MERGE, NAMESPACE, Json, Path, Recorder, changed, manifest, merged, path_of
from request_cases import TABLE, Cases

GRAMMARS = {
    **dict.fromkeys(["apiGroups", "apiVersions"], "*"),
    **dict.fromkeys(["admissionReviewVersions", "conversionReviewVersions"], "v1beta1|v2"),
    **dict.fromkeys(["specReplicasPath", "statusReplicasPath", "labelSelectorPath", "jsonPath"], ".spec.a|.status.a|.spec|.metadata.name"),
    **dict.fromkeys(["expression", "messageExpression", "valueExpression"], "object.a == 1|'a'|1 +|params.a == 1|variables.v == 1"),
    "resources": "*|*/*|*/status|things/*",
    "url": "http://a.invalid|https://a.invalid:1|https://u@a.invalid|https://a.invalid?a|https://a.invalid#a|https://",
    "scope": "Cluster|Namespaced|*",
    "selectPolicy": "Min|Disabled",
    "reason": "Forbidden|Unauthorized|Conflict",
    "kind": "Thing",
}


class FewerVariations(field_cases.Schema):
    """Leaves out pod templates, which the first recording covers, and schemas, which custom_cases.py covers."""

    def variations(self, schema: Json, value: Json, focus: Json, few: bool, path: Path = ()) -> Iterator[tuple[Path, Json]]:
        is_in_template = "template" in path[:-2] and path[-1] not in ("labels", "restartPolicy", "activeDeadlineSeconds")
        if not is_in_template and "openAPIV3Schema" not in path[:-1]:
            yield from super().variations(schema, value, focus, few, path)


def with_fixed_names(cases: Cases) -> None:
    """The names of these kinds follow from their specs, so they cannot be seeds."""
    service = {"namespace": "none", "name": "none"}
    api = {"group": "api.example.com", "version": "v1", "service": service, "groupPriorityMinimum": 100, "versionPriority": 10}
    plain = custom_cases.definition(
        "Sample", {"type": "object", "properties": {"a": {"type": "string"}}}, **custom_cases.CASES["widget"]["version"]
    )
    version = plain["spec"]["versions"][0]
    version["additionalPrinterColumns"], version["selectableFields"] = version["additionalPrinterColumns"][:1], [{"jsonPath": ".spec.a"}]
    conversion = {"strategy": "Webhook", "webhook": {"clientConfig": {"service": service}, "conversionReviewVersions": ["v1"]}}
    for document in (manifest("APIService", "v1.api.example.com", spec=api), merged(plain, {"spec": {"conversion": conversion}})):
        kind, focus = document["kind"], {"spec": True}
        seed, url = field_cases.Seed(kind, {}, document, {}, []), path_of(kind, document["metadata"]["name"])
        for path, value in schema.variations(schema.of_kind(kind), document, focus, few=False):
            cases.ask(f"create {seed.case(path, value)}", "POST", path_of(kind) + "?dryRun=All", changed(document, path, value))
        cases.must("POST", path_of(kind), document)
        custom_cases.settle()
        for path, value in schema.variations(schema.of_kind(kind), document, focus, few=True):
            recorder.edit(f"update {seed.case(path, value)}", url, path, value)
        cases.ask(f"columns: {kind}", "GET", url, accept=TABLE, view="columns")
        group, plural = path_of(kind).rsplit("/", 1)
        cases.ask(f"discovery: {kind}", "GET", group, view=f"resource {plural}")
        cases.ask(f"delete: {kind}", "DELETE", url, view="deletion")


def first_autoscalers(cases: Cases) -> None:
    """autoscaling/v1, which keeps in annotations what it has no fields for."""
    second = path_of("HorizontalPodAutoscaler")
    first = second.replace("/v2/", "/v1/")
    base = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "none"}, "maxReplicas": 3}
    specs: list[Json] = [{}, {"minReplicas": 0}, {"minReplicas": 4}, *({"targetCPUUtilizationPercentage": each} for each in (0, 50, 200))]
    for number, spec in enumerate(specs):
        document = manifest("HorizontalPodAutoscaler", f"first-{number}", apiVersion="autoscaling/v1", spec={**base, **spec})
        cases.ask(f"create {json.dumps(spec)}", "POST", first + "?dryRun=All", document)
    for name in ("seed-0", "seed-1"):
        cases.ask(f"patch {name}", "PATCH", f"{first}/{name}", {"spec": {"maxReplicas": 7}}, MERGE, view="kind")
        cases.ask(f"{name} has lost nothing", "GET", f"{second}/{name}")


field_cases.BY_NAME.update(GRAMMARS)
field_cases.STRINGS[:] = ["", "A_b", "a.b", "a/b", "1", "a" * 64]
field_cases.INTEGERS[:] = [-1, 0, 1, 31, 3601, 65536]
field_cases.SPECIAL["Quantity"] = ["0", "-1", "1000m"]
recorder = Recorder(sys.argv[1], sys.argv[2], sys.argv[3], sys.stdout)
recorder.group = "start"
recorder.must("POST", path_of("Namespace"), manifest("Namespace", NAMESPACE))
schema = FewerVariations(recorder, "extension_seeds.yaml")
custom_cases.record(recorder)
for of_fields in (field_cases.create, field_cases.update):
    recorder.group = of_fields.__name__
    of_fields(recorder, schema)
all_cases = Cases(recorder, schema)
for_each_kind = (request_cases.everywhere, request_cases.life, request_cases.tables, request_cases.discovery)
for group in (*for_each_kind, first_autoscalers, with_fixed_names):
    recorder.group = group.__name__
    group(all_cases)
