"""The scenarios of tests/trials/csi/run: trial.py WORK_DIRECTORY [SCENARIO...]"""

import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import product
from pathlib import Path
from signal import SIGKILL, SIGTERM
from threading import Event

from calls import Call, Order
from cluster import Node, until
from rig import Rig, Writer

# The calls in the life of a volume.
LIFE = [
    f"{name}Volume" for name in "ControllerPublish NodeStage NodePublish NodeExpand NodeUnpublish NodeUnstage ControllerUnpublish".split()
]
FAILOVER_SECONDS_MAX = 15


def lifecycle(rig: Rig) -> None:
    """A volume is mounted, outlives its agent, grows, and moves when its node shuts down."""
    (driver,) = rig.drivers("node-1")
    assert (driver["nodeID"], driver["allocatable"], driver["topologyKeys"]) == ("id-node-1", {"count": 20}, ["mock.example.org/zone"])
    writer = Writer(rig, "life")
    node = writer.writes()
    (entry,) = node.disk.glob("kubelet/bosun-volumes/*")
    assert "secret-for" not in entry.read_text()
    node.end_agent(SIGKILL)
    node.start_agent("elsewhere")
    assert node.agent.wait(60) != 0 and "drain the node before you change it" in node.log.read_text()
    node.start_agent()
    writer.grow()
    node.end_agent(SIGTERM)
    assert not node.leftovers(), "the driver stops after its volumes are unmounted"
    writer.writes(rig.other(node))
    node.start_agent()
    writer.finish()

    calls = [call for call in rig.calls.of("life") if call.node == node.name and call.method.startswith("Node")]
    assert [call.method for call in calls] == LIFE[1:-1], calls
    stage, publish, expand = (call.request for call in calls[:3])
    assert stage["volumeCapability"] == {
        "mount": {"fsType": "ext4", "mountFlags": ["noatime"]},
        "accessMode": {"mode": "SINGLE_NODE_WRITER"},
    }
    assert (stage["secrets"], stage["volumeContext"]) == ({"key": "secret-for-stage"}, {"tier": "fast"})
    assert (publish["secrets"], publish["volumeContext"]["csi.storage.k8s.io/pod.name"]) == ({"key": "secret-for-publish"}, "life-0")
    assert expand["capacityRange"] == {"requiredBytes": str(32 << 20)}


def false_success(rig: Rig) -> None:
    """The agent believes no driver that only pretends to mount or unmount."""
    with rig.calls.hooked(lambda call: "pretend" if call.method == "NodePublishVolume" else "go"):
        writer = Writer(rig, "pretended")
        writer.shows("the node sees no mount")
    writer.writes()
    unmounts = ("NodeUnpublishVolume", "NodeUnstageVolume")
    with rig.calls.hooked(lambda call: "pretend" if call.method in unmounts and len(rig.calls.of("pretended", call.method)) == 1 else "go"):
        writer.finish()
    assert all(rig.calls.of("pretended", method)[1:] for method in unmounts)


def hang(rig: Rig) -> None:
    """A call that hangs delays neither other volumes nor the lease. Its volume stays attached, although its pod is deleted."""
    rig.bosun("cordon node-2")
    with rig.calls.hanging(lambda call: call.method == "NodeStageVolume" and call.request["volumeId"] == "stuck"):
        stuck = Writer(rig, "stuck")
        until("the call hangs", lambda: rig.calls.of("stuck", "NodeStageVolume"))
        other = Writer(rig, "other")
        stuck.stop()
        # That takes longer than a lease.
        while len(other.acknowledged()) < 60:
            assert rig.is_usable(other.writes().name)
        assert stuck.pod()["kind"] == "Status" and ("stuck", "node-1") in rig.storage.devices
    other.finish()
    stuck.finish()
    rig.bosun("uncordon node-2")


def reboot(rig: Rig) -> None:
    """After a reboot, the volume is mounted again before its pod starts."""
    writer = Writer(rig, "reboot")
    node = writer.writes()
    node.power_off()
    node.boot()
    writer.writes()
    writer.finish()


def no_fence(rig: Rig) -> None:
    """Without the annotation, the pod of a silent node waits for declare-off."""
    writer = Writer(rig, "waits")
    node = writer.writes()
    node.cut()
    # Twice the time after which the node is lost.
    for _ in range(100):
        assert writer.writes() is node
    node.power_off()
    rig.bosun(f"declare-off {node.name}")
    writer.writes(rig.other(node))
    node.boot()
    writer.finish()


@contextmanager
def trusting_detaches(rig: Rig) -> Iterator[None]:
    driver = "/apis/storage.k8s.io/v1/csidrivers/mock.example.org"
    rig.patch(driver, {"metadata": {"annotations": {"bosun.dev/detach-fences": "true"}}})
    yield
    rig.patch(driver, {"metadata": {"annotations": None}})


@contextmanager
def cut_off(rig: Rig, node: Node) -> Iterator[None]:
    """The node reaches no server, and cannot unmount. So its kernel keeps its pending writes until it is back."""
    with rig.calls.hanging(lambda call: call.node == node.name and call.method == "NodeUnpublishVolume"):
        node.cut()
        yield
    node.reconnect()
    until("the stale mount is gone", lambda: not node.leftovers())
    rig.wait_for_nodes()


def cuts(rig: Rig) -> None:
    """With a detach that fences, the pod moves in time and loses nothing."""
    rig.storage.detach_fences = True
    seconds = []
    with trusting_detaches(rig):
        for number in range(int(os.environ.get("CUTS", "50"))):
            writer = Writer(rig, f"cut-{number}")
            seconds.append(fail_over(rig, writer))
            writer.finish(forced_detaches=1)
    rig.storage.detach_fences = False
    print(f"{len(seconds)} failovers took {min(seconds):.1f} to {max(seconds):.1f} s")
    assert max(seconds) < FAILOVER_SECONDS_MAX


def false_fence(rig: Rig) -> None:
    """Shows that `cuts` can fail: with the annotation on a driver that does not fence, records are lost."""
    with trusting_detaches(rig):
        writer = Writer(rig, "unfenced")
        fail_over(rig, writer)
        assert writer.lost_records()


def fail_over(rig: Rig, writer: Writer) -> float:
    """Returns the seconds from the cut to the first record of the replacement."""
    node = writer.writes()
    with cut_off(rig, node):
        cut_at = time.monotonic()
        other = writer.writes(rig.other(node))
        seconds = time.monotonic() - cut_at
        # A replacement that went on would write its own cache over the damage.
        writer.stop()
        until("the replacement has unmounted", lambda: not other.leftovers())
    return seconds


def outage(rig: Rig) -> None:
    """Without servers, a pod that waits for its node goes on writing. One that may fail over releases its volume, and comes back."""
    stays = Writer(rig, "stays")
    stays.writes()
    with trusting_detaches(rig):
        stops = Writer(rig, "stops")
        stops.writes()
        rig.kill_servers()
        until("the volume is released", lambda: rig.calls.of("stops", "NodeUnstageVolume"))
        stays.writes()
        rig.servers = {address: rig.start_server(address) for address in rig.addresses}
        stops.writes()
    assert not rig.calls.of("stays", "NodeUnpublishVolume")
    stays.stop()
    stops.finish()
    stays.finish()


def kills(victim: str, rig: Rig) -> None:
    """A kill before or after any call leaks no mount and no attachment."""
    for method, phase in product(LIFE, ("before", "after")):
        kill_at(rig, victim, method, phase)
    # The same if the pod goes meanwhile, so that nobody repeats the call.
    for method in LIFE[:3]:
        kill_at(rig, victim, method, "after", is_abandoned=True)


def kill_at(rig: Rig, victim: str, method: str, phase: str, is_abandoned: bool = False) -> None:
    name = f"{victim}-{'abandoned' if is_abandoned else phase}-{method}".lower()
    print(name)
    reached = Event()
    killed = Event()

    def hook(call: Call) -> Order:
        if (call.method, call.phase) != (method, phase) or reached.is_set():
            return "go"
        reached.set()
        if is_abandoned:
            rig.bosun(f"delete statefulset {name}")
        if victim == "agent":
            rig.nodes[call.node].end_agent(SIGKILL)
            rig.nodes[call.node].start_agent()
        elif victim == "leader":
            rig.restart_leader()
        killed.set()
        return "die" if victim == "driver" else "go"

    with rig.calls.hooked(hook):
        writer = Writer(rig, name)
        if not is_abandoned:
            writer.writes()
            writer.grow()
            writer.stop()
        until("the kill", killed.is_set)
        writer.finish()


SCENARIOS: dict[str, Callable[[Rig], None]] = {
    **{
        scenario.__name__.replace("_", "-"): scenario
        for scenario in (lifecycle, false_success, hang, reboot, outage, no_fence, false_fence, cuts)
    },
    **{f"kill-{victim}": partial(kills, victim) for victim in ("agent", "driver", "leader")},
}


def main() -> None:
    names = sys.argv[2:] or list(SCENARIOS)
    if unknown := set(names) - set(SCENARIOS):
        sys.exit(f"there is no scenario {unknown.pop()}; choose from: {' '.join(SCENARIOS)}")
    rig = Rig(Path(sys.argv[1]), servers=3 if "kill-leader" in names else 1)
    try:
        for name in names:
            started_at = time.monotonic()
            rig.wait_for_nodes()
            SCENARIOS[name](rig)
            print(f"passed: {name}, in {time.monotonic() - started_at:.0f} s")
    except AssertionError:
        for node in rig.nodes.values():
            print(node.name, node.leftovers(), node.log.read_text()[-3000:], sep="\n")
        print(rig.bosun("get pods -A -o wide"), rig.bosun("get volumeattachments"), rig.bosun("get events -A")[-3000:], sep="\n")
        raise


if __name__ == "__main__":
    main()
