"""A cluster with the mock driver, and writers on its disks."""

import json
import sys
from pathlib import Path
from string import Template
from typing import Any

from calls import Calls
from cluster import Cluster, Node, until
from storage import ATTACHMENTS, Storage

SCRIPTS = Path(__file__).resolve().parent


class Rig(Cluster):
    def __init__(self, work: Path, servers: int) -> None:
        super().__init__(work, servers)
        self.calls = Calls(work / "calls.sock")
        self.storage = Storage(self, self.calls)
        self.apply("driver.yaml", python=sys.executable, scripts=str(SCRIPTS))

    def apply(self, file: str, **values: str) -> None:
        self.bosun("apply -f -", Template((SCRIPTS / file).read_text()).safe_substitute(values, work=self.work))

    def drivers(self, node: str) -> Any:
        return self.get(f"/apis/storage.k8s.io/v1/csinodes/{node}").get("spec", {}).get("drivers")

    def is_usable(self, node: str) -> bool:
        return bool(self.drivers(node)) and not self.get(f"/api/v1/nodes/{node}").get("spec", {}).get("taints")

    def wait_for_nodes(self) -> None:
        until("all nodes are ready, and have the driver", lambda: all(map(self.is_usable, self.nodes)))

    def other(self, node: Node) -> Node:
        return next(other for other in self.nodes.values() if other is not node)

    def is_tidy(self) -> bool:
        return not (self.get(ATTACHMENTS)["items"] or self.storage.devices or any(node.leftovers() for node in self.nodes.values()))


class Writer:
    def __init__(self, rig: Rig, name: str) -> None:
        self.rig = rig
        self.name = name
        self.file = rig.work / f"{name}.acknowledged"
        self.file.touch()
        self.file.chmod(0o666)
        rig.storage.create(name)
        rig.apply("writer.yaml", name=name)

    def acknowledged(self) -> list[str]:
        return self.file.read_text().splitlines()

    def writes(self, node: Node | None = None) -> Node:
        """Waits for a new record, from this node or from any. Returns its node."""
        count = len(self.acknowledged())
        prefix = node.name if node else "node"
        records = until(
            f"{self.name} writes on {prefix}", lambda: [line for line in self.acknowledged()[count:] if line.startswith(prefix)]
        )
        return self.rig.nodes[records[-1].split()[0]]

    def pod(self) -> Any:
        return self.rig.get(f"/api/v1/namespaces/default/pods/{self.name}-0")

    def shows(self, text: str) -> None:
        until(f"the pod shows {text!r}", lambda: text in json.dumps(self.pod()))

    def grow(self) -> None:
        """Does what a user and a resizer do, and waits for the node."""
        claim = f"/api/v1/namespaces/default/persistentvolumeclaims/{self.name}"
        size = {"storage": "32Mi"}
        self.rig.patch(claim, {"spec": {"resources": {"requests": size}}})
        self.rig.patch(f"/api/v1/persistentvolumes/{self.name}", {"spec": {"capacity": size}})
        self.rig.patch(f"{claim}/status", {"status": {"conditions": [{"type": "FileSystemResizePending", "status": "True"}]}})
        until("the claim has grown", lambda: self.rig.get(claim)["status"]["capacity"] == size)

    def stop(self) -> None:
        self.rig.patch(f"/apis/apps/v1/namespaces/default/statefulsets/{self.name}", {"spec": {"replicas": 0}})

    def lost_records(self) -> set[str]:
        """Stops the writer, which has to be the last one."""
        self.stop()
        until("no mount or attachment is left", self.rig.is_tidy)
        return set(self.acknowledged()) - set(self.rig.storage.read(self.name, "records").splitlines())

    def finish(self, forced_detaches: int = 0) -> None:
        storage = self.rig.storage
        lost = self.lost_records()
        assert not lost, f"{self.name} has lost {lost}"
        assert storage.is_clean(self.name), f"e2fsck finds damage on {self.name}"
        assert not storage.attached_twice, storage.attached_twice
        assert storage.detached_while_mounted.count(self.name) == forced_detaches, storage.detached_while_mounted
