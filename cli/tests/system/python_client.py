"""What programs do with the Python client of Kubernetes; ends with "all done"."""

import socket
import sys

from kubernetes import client, dynamic, watch
from kubernetes.client.rest import ApiException
from kubernetes.stream import portforward, stream

configuration = client.Configuration(host=sys.argv[1])
api = client.ApiClient(configuration)
batch, core, apps = client.BatchV1Api(api), client.CoreV1Api(api), client.AppsV1Api(api)


def template(restart, *command):
    container = client.V1Container(name="c", command=list(command))
    spec = client.V1PodSpec(containers=[container], restart_policy=restart, termination_grace_period_seconds=1)
    return client.V1PodTemplateSpec(metadata=client.V1ObjectMeta(labels={"app": "web"}), spec=spec)


# A Job: created from typed objects, watched to its end, its output read.
job = client.V1Job(
    metadata=client.V1ObjectMeta(name="hello"),
    spec=client.V1JobSpec(template=template("Never", "echo", "hello from python"), backoff_limit=1),
)
batch.create_namespaced_job("default", job)
follower = watch.Watch()
for event in follower.stream(batch.list_namespaced_job, "default", timeout_seconds=60):
    if event["object"].status.succeeded:
        follower.stop()
pod = core.list_namespaced_pod("default", label_selector="job-name=hello").items[0]
assert core.read_namespaced_pod_log(pod.metadata.name, "default") == "hello from python\n"

# Without a policy the pods of a deleted Job stay.
batch.delete_namespaced_job("hello", "default")
named = f"metadata.name={pod.metadata.name}"
for event in follower.stream(core.list_namespaced_pod, "default", field_selector=named, timeout_seconds=60):
    if event["object"].metadata.owner_references is None:
        follower.stop()
assert core.read_namespaced_pod(pod.metadata.name, "default").metadata.owner_references is None

# A ReplicaSet, scaled by its subresource.
selector = client.V1LabelSelector(match_labels={"app": "web"})
spec = client.V1ReplicaSetSpec(replicas=0, selector=selector, template=template("Always", "sleep", "1000"))
apps.create_namespaced_replica_set("default", client.V1ReplicaSet(metadata=client.V1ObjectMeta(name="web"), spec=spec))
scale = apps.patch_namespaced_replica_set_scale("web", "default", {"spec": {"replicas": 2}})
assert scale.spec.replicas == 2, scale
apps.delete_namespaced_replica_set("web", "default", propagation_policy="Foreground")

# A command beside a container, over a WebSocket.
spec = template("Always", "sleep", "1000").spec
core.create_namespaced_pod("default", client.V1Pod(metadata=client.V1ObjectMeta(name="talk"), spec=spec))
for event in follower.stream(core.list_namespaced_pod, "default", field_selector="metadata.name=talk", timeout_seconds=60):
    if event["object"].status.phase == "Running":
        follower.stop()
said = stream(core.connect_get_namespaced_pod_exec, "talk", "default", command=["echo", "hi"], stdout=True, stderr=True)
assert said == "hi\n", said

# A port of that pod, which is one of this machine, also over a WebSocket.
server = socket.create_server(("127.0.0.1", 0))
port = server.getsockname()[1]
tunnel = portforward(core.connect_get_namespaced_pod_portforward, "talk", "default", ports=str(port))
ours = tunnel.socket(port)
ours.setblocking(True)
ours.sendall(b"question")
theirs, _ = server.accept()
assert theirs.recv(8) == b"question"
theirs.sendall(b"answer")
assert ours.recv(6) == b"answer"
assert tunnel.error(port) is None
ours.close()

# The dynamic client finds its way by the older form of discovery.
maps = dynamic.DynamicClient(api).resources.get(api_version="v1", kind="ConfigMap")
maps.create(body={"metadata": {"name": "x"}, "data": {"a": "1"}}, namespace="default")
maps.patch(name="x", namespace="default", body={"data": {"b": "2"}}, content_type="application/merge-patch+json")
assert maps.get(name="x", namespace="default").data.to_dict() == {"a": "1", "b": "2"}

try:
    core.read_namespaced_config_map("none", "default")
    raise AssertionError("there is no such object")
except ApiException as error:
    assert error.status == 404 and "not found" in error.body, error

print("all done")
