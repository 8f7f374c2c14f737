"""The node service and the registrar of the mock driver: driver.py WORK_DIRECTORY NODE

Before and after each call, it asks the trial what to do (calls.py).
"""

import importlib
import json
import os
import socket
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from threading import Lock
from typing import Any

import grpc
from google.protobuf.json_format import MessageToDict

WORK = Path(sys.argv[1])
NODE = sys.argv[2]
ENDPOINT = WORK / "machine/kubelet/plugins/mock.sock"
REGISTRAR = WORK / "machine/kubelet/plugins_registry/mock.sock"

# tests/trials/csi/run generates the messages.
sys.path.append(str(WORK))
csi = importlib.import_module("csi_pb2")
registration = importlib.import_module("registration_pb2")
volume_locks: dict[str, Lock] = {}


def run(*command: str) -> None:
    subprocess.run(command, check=True)


def is_mounted(path: str) -> bool:
    return f" {path} " in Path("/proc/self/mountinfo").read_text()


def unmount(path: str) -> None:
    if is_mounted(path):
        run("umount", path)


def staged(request: Any) -> str:
    """A subdirectory, so that the agent has to look below the staging path."""
    return f"{request.staging_target_path}/disk"


def stage(request: Any) -> None:
    mount = request.volume_capability.mount
    if not is_mounted(staged(request)):
        device = request.publish_context["device"]
        Path(staged(request)).mkdir(exist_ok=True)
        run("mount", "-t", mount.fs_type or "ext4", "-o", ",".join(mount.mount_flags), device, staged(request))


def unstage(request: Any) -> None:
    unmount(staged(request))
    with suppress(FileNotFoundError):
        os.rmdir(staged(request))


def publish(request: Any) -> None:
    assert is_mounted(staged(request)), "the volume is not staged"
    if not is_mounted(request.target_path):
        Path(request.target_path).mkdir(exist_ok=True)
        run("mount", "-o", "bind,ro" if request.readonly else "bind", staged(request), request.target_path)


def unpublish(request: Any) -> None:
    unmount(request.target_path)
    with suppress(FileNotFoundError):
        Path(request.target_path).rmdir()


def expand(request: Any) -> None:
    """Leaves the file system as it is. The trial checks the arguments."""
    if not is_mounted(request.volume_path):
        raise FileNotFoundError("the volume is not published")


METHODS: dict[str, Callable[[Any], dict[str, Any] | None]] = {
    "GetInfo": lambda _: {"type": "CSIPlugin", "name": "mock.example.org", "endpoint": str(ENDPOINT), "supported_versions": ["1.0.0"]},
    "NotifyRegistrationStatus": lambda _: None,
    "NodeGetInfo": lambda _: {
        "node_id": f"id-{NODE}",
        "max_volumes_per_node": 20,
        "accessible_topology": {"segments": {"mock.example.org/zone": "a"}},
    },
    "NodeGetCapabilities": lambda _: {"capabilities": [{"rpc": {"type": name}} for name in ("STAGE_UNSTAGE_VOLUME", "EXPAND_VOLUME")]},
    "NodeStageVolume": stage,
    "NodePublishVolume": publish,
    "NodeExpandVolume": expand,
    "NodeUnpublishVolume": unpublish,
    "NodeUnstageVolume": unstage,
}
# Source: the CSI specification.
REQUIRED_FIELDS = {
    "NodeStageVolume": {"volume_id", "staging_target_path", "volume_capability"},
    "NodePublishVolume": {"volume_id", "target_path", "volume_capability"},
    "NodeExpandVolume": {"volume_id", "volume_path"},
    "NodeUnpublishVolume": {"volume_id", "target_path"},
    "NodeUnstageVolume": {"volume_id", "staging_target_path"},
}


def ask(phase: str, method: str, request: Any) -> str:
    call = {"node": NODE, "phase": phase, "method": method, "request": MessageToDict(request)}
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(str(WORK / "calls.sock"))
        connection.sendall(json.dumps(call).encode() + b"\n")
        order = connection.makefile().read()
    if order == "die":
        os._exit(1)
    return order


def handler(messages: Any, method: Any) -> Any:
    def answer(request: Any, context: grpc.ServicerContext) -> Any:
        if missing := REQUIRED_FIELDS.get(method.name, set()) - {field.name for field, _ in request.ListFields()}:
            context.abort(grpc.StatusCode.INVALID_ARGUMENT, f"the request lacks {missing}")
        lock = volume_locks.setdefault(request.volume_id, Lock()) if hasattr(request, "volume_id") else Lock()
        if not lock.acquire(blocking=False):
            context.abort(grpc.StatusCode.ABORTED, "another call for this volume is in progress")
        try:
            fields = None if ask("before", method.name, request) == "pretend" else METHODS[method.name](request)
            ask("after", method.name, request)
        except FileNotFoundError as error:
            context.abort(grpc.StatusCode.NOT_FOUND, str(error))
        finally:
            lock.release()
        return getattr(messages, method.output_type.name)(**fields or {}).SerializeToString()

    return grpc.unary_unary_rpc_method_handler(answer, getattr(messages, method.input_type.name).FromString)


def serve(messages: Any, path: Path) -> grpc.Server:
    (service,) = messages.DESCRIPTOR.services_by_name.values()
    handlers = {method.name: handler(messages, method) for method in service.methods}
    server = grpc.server(ThreadPoolExecutor(32), [grpc.method_handlers_generic_handler(service.full_name, handlers)])
    server.add_insecure_port(f"unix://{path}")
    server.start()
    return server


if __name__ == "__main__":
    servers = [serve(csi, ENDPOINT), serve(registration, REGISTRAR)]
    servers[0].wait_for_termination()
