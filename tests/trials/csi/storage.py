"""The storage and the attacher of the mock driver. A disk is a file. Each attachment is a loop device of its own, so that two nodes
have separate caches of one disk, as two machines have."""

import errno
import fcntl
import os
import struct
import subprocess
import time
from pathlib import Path
from threading import Thread
from typing import Any

from calls import Call, Calls
from cluster import Cluster

ATTACHMENTS = "/apis/storage.k8s.io/v1/volumeattachments"
# Source: loop(4).
LOOP_SET_STATUS64 = 0x4C04
LOOP_CONFIGURE = 0x4C0A
LOOP_CTL_GET_FREE = 0x4C82
LO_FLAGS_AUTOCLEAR = 4


def loop_info(size_limit: int) -> bytes:
    return struct.pack("=32xQ12xI176x", size_limit, LO_FLAGS_AUTOCLEAR)


class Device:
    """A loop device, which the kernel frees once it is closed and unmounted."""

    def __init__(self, image: Path) -> None:
        with open("/dev/loop-control", "rb") as control, image.open("r+b") as backing:
            while True:
                self.path = f"/dev/loop{fcntl.ioctl(control, LOOP_CTL_GET_FREE)}"
                self.descriptor = os.open(self.path, os.O_RDWR)
                try:
                    fcntl.ioctl(self.descriptor, LOOP_CONFIGURE, struct.pack("=I4x232s64x", backing.fileno(), loop_info(0)))
                    return
                except OSError as error:
                    os.close(self.descriptor)
                    # Another program may have taken the device first.
                    if error.errno != errno.EBUSY:
                        raise

    def is_mounted(self) -> bool:
        """In any mount namespace."""
        try:
            os.close(os.open(self.path, os.O_EXCL))
        except OSError as error:
            return error.errno == errno.EBUSY
        return False

    def revoke(self) -> None:
        """Shrinks the device to the first sector, which ext4 does not use. All later writes fail."""
        fcntl.ioctl(self.descriptor, LOOP_SET_STATUS64, loop_info(512))


class Storage:
    def __init__(self, cluster: Cluster, calls: Calls) -> None:
        self.cluster = cluster
        self.calls = calls
        self.detach_fences = False
        # By volume and node.
        self.devices: dict[tuple[str, str], Device] = {}
        self.detached_while_mounted: list[str] = []
        self.attached_twice: list[str] = []
        Thread(target=self.run_attacher, daemon=True).start()

    def image(self, volume: str) -> Path:
        return self.cluster.work / f"{volume}.image"

    def create(self, volume: str) -> None:
        subprocess.run(["mkfs.ext4", "-q", self.image(volume), "16M"], check=True, stdout=subprocess.DEVNULL)

    def is_clean(self, volume: str) -> bool:
        return subprocess.run(["e2fsck", "-fn", self.image(volume)], check=False, capture_output=True).returncode == 0

    def read(self, volume: str, file: str) -> str:
        return subprocess.check_output(["debugfs", "-R", f"cat {file}", self.image(volume)], stderr=subprocess.DEVNULL, errors="replace")

    def run_attacher(self) -> None:
        while True:
            for attachment in self.cluster.get(ATTACHMENTS)["items"]:
                self.reconcile(attachment)
            time.sleep(0.1)

    def reconcile(self, attachment: Any) -> None:
        metadata = attachment["metadata"]
        path = f"{ATTACHMENTS}/{metadata['name']}"
        version = {"resourceVersion": metadata["resourceVersion"]}
        volume = attachment["spec"]["source"]["persistentVolumeName"]
        node = attachment["spec"]["nodeName"]

        def survives(phase: str, method: str) -> bool:
            return self.calls.decide(Call(node, phase, method, {"volumeId": volume})) != "die"

        if "deletionTimestamp" in metadata:
            if survives("before", "ControllerUnpublishVolume"):
                self.detach(volume, node)
                if survives("after", "ControllerUnpublishVolume"):
                    self.cluster.patch(path, {"metadata": version | {"finalizers": None}})
        elif not metadata.get("finalizers"):
            self.cluster.patch(path, {"metadata": version | {"finalizers": ["mock.example.org/attacher"]}})
        elif not attachment.get("status", {}).get("attached") and survives("before", "ControllerPublishVolume"):
            status = {"attached": True, "attachmentMetadata": {"device": self.attach(volume, node)}}
            if survives("after", "ControllerPublishVolume"):
                self.cluster.patch(f"{path}/status", {"metadata": version, "status": status})

    def attach(self, volume: str, node: str) -> str:
        if (volume, node) not in self.devices:
            self.attached_twice += [other for other, _ in self.devices if other == volume]
            self.devices[volume, node] = Device(self.image(volume))
        return self.devices[volume, node].path

    def detach(self, volume: str, node: str) -> None:
        if device := self.devices.pop((volume, node), None):
            if device.is_mounted():
                self.detached_while_mounted.append(volume)
            if self.detach_fences:
                device.revoke()
            os.close(device.descriptor)
