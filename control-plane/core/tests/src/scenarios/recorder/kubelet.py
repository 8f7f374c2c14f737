"""Simulates the kubelets of three nodes. No container runs: the command of a pod says what is reported.

`serve` is ready, `hang` never is, and `exit N` ends at once. `linger` is ready, and uses up its grace period when it is deleted.
control-plane/core/tests/src/scenarios/replay.rs does the same for Bosun.
"""

import json
import time

from recorder import MERGE, STRATEGIC, Json, Recorder, manifest, path_of


def register_nodes(api: Recorder) -> None:
    resources = {"cpu": "2", "memory": "16Gi", "pods": "110"}
    status = {"capacity": resources, "allocatable": resources, "conditions": [{"type": "Ready", "status": "True"}]}
    for name in ("node-1", "node-2", "node-3"):
        node = manifest("Node", name, metadata={"labels": {"kubernetes.io/hostname": name}}, status=status)
        api.send("POST", path_of("Node"), json.dumps(node))
        # The node controller would remove the taint of a new node. It is off, so that the nodes need no heartbeats.
        api.send("PATCH", path_of("Node", name), json.dumps({"spec": {"taints": None}}), MERGE)


def report_pods(api: Recorder) -> None:
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    for pod in api.send("GET", "/api/v1/pods?fieldSelector=spec.nodeName!=").body["items"]:
        metadata, phase = pod["metadata"], pod["status"]["phase"]
        path = path_of("Pod", metadata["name"], metadata["namespace"])
        program, *arguments = pod["spec"]["containers"][0]["command"]
        if "deletionTimestamp" not in metadata:
            if phase != "Pending":
                continue
            status = ended(int(arguments[0]), now) if program == "exit" else running(program != "hang", now)
        elif phase in ("Succeeded", "Failed"):
            api.send("DELETE", path, json.dumps({"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}}))
            continue
        elif program == "linger" and now < metadata["deletionTimestamp"]:
            continue
        else:
            status = ended(143, now)
        api.send("PATCH", path + "/status", json.dumps({"metadata": {"uid": metadata["uid"]}, "status": status}), STRATEGIC)


def running(ready: bool, now: str) -> Json:
    return status_of("Running", {"running": {"startedAt": now}}, ready, now)


def ended(code: int, now: str) -> Json:
    state = {"running": None, "terminated": {"exitCode": code, "startedAt": now, "finishedAt": now}}
    return status_of("Failed" if code else "Succeeded", state, False, now)


def status_of(phase: str, state: Json, ready: bool, now: str) -> Json:
    container = {"name": "c", "image": "i:1", "imageID": "", "ready": ready, "restartCount": 0, "state": state}
    condition = {"type": "Ready", "status": str(ready), "lastTransitionTime": now}
    return {"phase": phase, "startTime": now, "conditions": [condition], "containerStatuses": [container]}
