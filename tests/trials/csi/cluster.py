"""Servers in the namespaces of the trial, and two nodes that have their own network, mounts, processes and boot id."""

import json
import os
import signal
import subprocess
import time
import uuid
from collections.abc import Callable
from contextlib import closing, suppress
from glob import glob
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any, TypeVar

BOSUN = os.environ["BOSUN"]
T = TypeVar("T")


def until(what: str, find: Callable[[], T | None], seconds: float = 60) -> T:
    deadline = time.monotonic() + seconds
    while not (found := find()):
        assert time.monotonic() < deadline, f"not within {seconds} s: {what}"
        time.sleep(0.1)
    return found


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True)


def start(log: Path, *command: str | Path) -> subprocess.Popen[bytes]:
    with log.open("a") as output:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)


def child_of(process: subprocess.Popen[bytes]) -> int:
    return int(until("a child process", Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text))


class Node:
    """Each node sees its own disk at WORK/machine, so that one DaemonSet fits all nodes."""

    def __init__(self, work: Path, number: int, servers: str) -> None:
        self.work = work
        self.number = number
        self.servers = servers
        self.name = f"node-{number}"
        self.disk = work / self.name
        self.log = work / f"{self.name}.log"
        self.disk.mkdir()
        self.boot()

    def boot(self) -> None:
        boot_id = uuid.uuid4()
        (self.disk / "boot-id").write_text(f"{boot_id}\n")
        # Bash reaps orphans while it waits.
        init = f"""mount --bind {self.disk} {self.work}/machine
            mount --bind {self.disk}/boot-id /proc/sys/kernel/random/boot_id
            echo {boot_id}; sleep infinity & wait"""
        self.machine = start(self.log, "unshare", "--net", "--pid", "--mount-proc", "--fork", "bash", "-ec", init)
        until("the machine boots", lambda: str(boot_id) in self.log.read_text())
        self.init = child_of(self.machine)
        self.link = f"link-{self.init}"
        shell(f"""ip link add {self.link} up master switch type veth peer eth0 address 02:00:00:00:00:0{self.number} netns {self.init}
            nsenter -n -t {self.init} sh -ec 'ip link set lo up; ip link set eth0 up; ip address add 192.0.2.1{self.number}/24 dev eth0'""")
        self.start_agent()

    def power_off(self) -> None:
        os.kill(self.init, signal.SIGKILL)
        self.machine.wait()

    def start_agent(self, kubelet_directory: str = "kubelet") -> None:
        options = f"""--server {self.servers} --insecure-plaintext --node-name {self.name} --runtime process --network off
            --data-dir {self.work}/machine/agent --kubelet-dir {self.work}/machine/{kubelet_directory}"""
        self.agent = start(self.log, "nsenter", "--net", "--mount", "--pid", "--target", str(self.init), BOSUN, "agent", *options.split())

    def end_agent(self, how: signal.Signals) -> None:
        os.kill(child_of(self.agent), how)
        self.agent.wait(90)

    def cut(self) -> None:
        shell(f"ip link set {self.link} nomaster")

    def reconnect(self) -> None:
        shell(f"ip link set {self.link} master switch")

    def leftovers(self) -> list[Path]:
        """Mount points and journal entries. Without a mount point, there is no mount either."""
        # Path.glob would fail if the agent removed a directory meanwhile.
        return [
            self.disk / path
            for pattern in ("pods/*", "plugins/kubernetes.io/csi/*/*", "bosun-volumes/*.json")
            for path in glob(f"kubelet/{pattern}", root_dir=self.disk)
        ]


class Cluster:
    def __init__(self, work: Path, servers: int) -> None:
        self.work = work
        self.addresses = [f"192.0.2.1:{7600 + number}" for number in range(servers)]
        (work / "machine").mkdir()
        shell("ip link set lo up; ip link add switch address 02:00:00:00:01:00 up type bridge; ip address add 192.0.2.1/24 dev switch")
        self.servers = {address: self.start_server(address) for address in self.addresses}
        self.get("/api/v1/nodes")
        nodes = [Node(work, number, ",".join(self.addresses)) for number in (1, 2)]
        self.nodes = {node.name: node for node in nodes}

    def start_server(self, address: str) -> subprocess.Popen[bytes]:
        name = f"server-{address[-1]}"
        options = (
            f"--name {name} --listen {address} --servers {','.join(self.addresses)} --insecure-plaintext --data-dir {self.work / name}"
        )
        return start(self.work / f"{name}.log", BOSUN, "server", *options.split())

    def kill_servers(self) -> None:
        for server in self.servers.values():
            server.kill()
            server.wait()

    def restart_leader(self) -> None:
        line = until("a leader", lambda: [line for line in self.bosun("servers").splitlines() if "leader" in line.lower().split()])[0]
        address = next(address for address in self.addresses if address in line)
        self.servers[address].kill()
        self.servers[address].wait()
        self.servers[address] = self.start_server(address)

    def bosun(self, line: str, manifest: str = "") -> str:
        command = [BOSUN, "--server", ",".join(self.addresses), *line.split()]
        result = subprocess.run(command, input=manifest, text=True, capture_output=True, check=False)
        assert result.returncode == 0, f"bosun {line}: {result.stderr}"
        return result.stdout

    def get(self, path: str) -> Any:
        return self.request("GET", path, None)

    def patch(self, path: str, changes: Any) -> Any:
        return self.request("PATCH", path, json.dumps(changes))

    def request(self, method: str, path: str, body: str | None) -> Any:
        """The answer of any server, which is a Status for a missing object or a conflict."""

        def ask() -> Any:
            for address in self.addresses:
                with closing(HTTPConnection(address, timeout=10)) as connection, suppress(OSError, HTTPException):
                    connection.request(method, path, body, {"Content-Type": "application/merge-patch+json"})
                    response = connection.getresponse()
                    if response.status < 429:
                        assert response.status in (200, 404, 409), response.read()
                        return json.load(response)
            return None

        return until(f"an answer to {method} {path}", ask)
