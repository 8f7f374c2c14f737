"""Records the cases for Services and the other kinds of the network. Usage: network_cases.py ADDRESS AUTHORITY TOKEN > LINES"""

import itertools
import json
import sys

import field_cases
import request_cases
from recorder import APPLY, JSON, MERGE, NAMESPACE, Json, Recorder, manifest, path_of
from request_cases import TABLE, Cases

ADDRESSES = "192.0.2.9|2001:db8::1|192.0.2.01|::ffff:192.0.2.1|0.0.0.0|127.0.0.1|169.254.1.1|224.0.0.1|224.0.1.1|fe80::1|ff02::1"
RANGES = "192.0.2.0/24|192.0.2.0/26|192.0.2.1/26|192.0.2.1|0.0.0.0/0|198.51.100.0/25|2001:db8::/64|192.0.02.0/26"
HOSTS = "*.a.b|*|a.*.b|*a.b|192.0.2.1|a.b.|a.b:80"
GRAMMARS = {
    **dict.fromkeys(["ip", "addresses", "externalIPs"], ADDRESSES),
    **dict.fromkeys(["cidr", "except", "loadBalancerSourceRanges"], RANGES),
    **dict.fromkeys(["host", "hosts", "externalName"], HOSTS),
    **dict.fromkeys(["clusterIP", "clusterIPs"], "None|10.96.0.5|2001:db8::1|10.96.0.05"),
    "path": "/|/a/|/a//b|/a/./b|/a/../b|/a/..|/a/.|/a%2fb|/a%2Fb|/a.*",
    "controller": "a.b/c/d|a.b/|A.b/c|a.b/c d",
    "scope": "Cluster|Namespace",
    "trafficDistribution": "PreferClose|PreferSameZone|PreferSameNode",
}
TYPES: dict[str, Json] = {
    "ClusterIP": {"type": "ClusterIP"},
    "headless": {"type": "ClusterIP", "clusterIP": "None"},
    "NodePort": {"type": "NodePort"},
    "LoadBalancer": {"type": "LoadBalancer"},
    "local": {"type": "LoadBalancer", "externalTrafficPolicy": "Local"},
    "without node ports": {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False},
    "ExternalName": {"type": "ExternalName", "externalName": "a.example"},
}


def types(cases: Cases) -> None:
    for (first, old), (second, new) in itertools.product(TYPES.items(), repeat=2):
        for method, type in [("PUT", JSON), ("PATCH", MERGE), ("PATCH", APPLY)]:
            document, path = cases.new("Service", {"spec": old})
            cases.must("PATCH", path + "?fieldManager=m", document, APPLY)
            document["spec"] = {**cases.samples["Service"]["spec"], **new}
            body = {"spec": new} if type == MERGE else document
            cases.ask(f"{first} to {second} by {type}", method, path + "?fieldManager=m", body, type)
            cases.ask(f"delete {first} to {second}", "DELETE", path, view="kind")


def allocations(cases: Cases) -> None:
    """Without dry runs, in which Kubernetes does not ask its allocators."""

    def ports(*each: tuple[int, str, int]) -> Json:
        found = [{"name": f"p{n}", "port": port, "protocol": protocol, "nodePort": node} for n, (port, protocol, node) in enumerate(each)]
        return {"type": "NodePort", "ports": found}

    specs: list[Json] = [{"clusterIP": address} for address in ("10.96.0.7", "10.96.0.7", "10.96.0.1", "10.96.0.0", "192.0.2.1")]
    specs += [ports((80, "TCP", port)) for port in (30007, 30007, 29999, 32768)]
    specs += [ports((80, "UDP", 30007)), ports((80, "TCP", 30008), (80, "UDP", 30008)), ports((80, "TCP", 30009), (81, "TCP", 30009))]
    specs += [ports((80, "TCP", 30010), (80, "UDP", 0)), ports((80, "TCP", 0), (80, "UDP", 30011))]
    specs += [{**TYPES["local"], "healthCheckNodePort": port} for port in (30012, 30012, 30007)]
    for spec in specs:
        cases.ask(json.dumps(spec), "POST", path_of("Service"), cases.new("Service", {"spec": spec})[0])


def statuses(cases: Cases) -> None:
    entries: list[Json] = [{}, {"ip": "192.0.2.1"}, {"ip": "bad"}, {"hostname": "a.b"}, {"hostname": "192.0.2.1"}, {"hostname": "A b"}]
    entries += [{"ip": "192.0.2.1", "ports": [{"port": 80, "protocol": "TCP"}]}]
    modes = [{"ip": "192.0.2.1", "ipMode": "Proxy"}, {"ip": "192.0.2.1", "ipMode": "bad"}, {"hostname": "a.b", "ipMode": "VIP"}]
    for kind, spec in [("Service", {}), ("Service", {"type": "LoadBalancer", "loadBalancerClass": "a.b/c"}), ("Ingress", {})]:
        _, path = cases.stored(kind, {"spec": spec})
        for entry in entries + modes * (kind == "Service"):
            status = {"status": {"loadBalancer": {"ingress": [entry]}}}
            cases.ask(f"{kind} {spec} {entry}", "PATCH", path + "/status", status, MERGE, view="status")
        if spec:
            cases.ask("no longer a LoadBalancer", "PATCH", path, {"spec": {"type": "ClusterIP"}}, MERGE, view="status")


def rows(cases: Cases) -> None:
    for seed in field_cases.seeds(schema, few=True):
        cases.ask(seed.case(), "GET", path_of(seed.kind, seed.document["metadata"]["name"]), accept=TABLE, view="cells")
    for selector in ("spec.type=ExternalName", "spec.clusterIP=None", "spec.externalName=a"):
        cases.ask(selector, "GET", path_of("Service") + request_cases.query(fieldSelector=selector), view="names")


def default_class(cases: Cases) -> None:
    cases.stored("IngressClass", {"metadata": {"annotations": {"ingressclass.kubernetes.io/is-default-class": "true"}}})
    for change in ({}, {"spec": {"ingressClassName": "a"}}, {"metadata": {"annotations": {"kubernetes.io/ingress.class": "a"}}}):
        cases.ask(json.dumps(change), "POST", path_of("Ingress"), cases.new("Ingress", change)[0])


field_cases.BY_NAME.update(GRAMMARS)
recorder = Recorder(sys.argv[1], sys.argv[2], sys.argv[3], sys.stdout)
recorder.group = "start"
recorder.must("POST", path_of("Namespace"), manifest("Namespace", NAMESPACE))
schema = field_cases.Schema(recorder, "network_seeds.yaml")
field_cases.record(recorder, schema)
all_cases = Cases(recorder, schema)
for_each_kind = (request_cases.everywhere, request_cases.life, request_cases.tables, request_cases.discovery)
for group in (*for_each_kind, types, allocations, statuses, rows, default_class):
    recorder.group = group.__name__
    group(all_cases)
