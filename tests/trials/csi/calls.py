"""Sees every call of the mock driver, and lets a scenario interfere with it."""

import json
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from threading import Event, Thread
from typing import Any, Literal

# "pretend" reports success without doing the work.
Order = Literal["go", "die", "pretend"]


@dataclass
class Call:
    node: str
    phase: str
    method: str
    request: dict[str, Any]


class Calls:
    def __init__(self, path: Path) -> None:
        self.seen: list[Call] = []
        self.hook: Callable[[Call], Order] = lambda _: "go"
        self.listener = socket.create_server(str(path), family=socket.AF_UNIX)
        Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            Thread(target=self.answer, args=[self.listener.accept()[0]], daemon=True).start()

    def answer(self, connection: socket.socket) -> None:
        with connection, suppress(BrokenPipeError):
            connection.sendall(self.decide(Call(**json.loads(connection.makefile().readline()))).encode())

    def decide(self, call: Call) -> Order:
        self.seen.append(call)
        return self.hook(call)

    def of(self, volume: str, method: str = "") -> list[Call]:
        begun = [call for call in self.seen if call.phase == "before" and call.request.get("volumeId") == volume]
        return [call for call in begun if method in ("", call.method)]

    @contextmanager
    def hooked(self, hook: Callable[[Call], Order]) -> Iterator[None]:
        self.hook = hook
        yield
        self.hook = lambda _: "go"

    @contextmanager
    def hanging(self, hangs: Callable[[Call], bool]) -> Iterator[None]:
        over = Event()

        def hook(call: Call) -> Order:
            if hangs(call):
                over.wait()
            return "go"

        with self.hooked(hook):
            yield
        over.set()
