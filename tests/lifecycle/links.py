# SPDX-License-Identifier: Apache-2.0
"""The conditions of the links between devices, and a TCP proxy that imposes them."""

import contextlib
import dataclasses
import math
import socket
import threading
import time
from collections.abc import Callable
from random import Random

from shell import Shell

PIECE_BYTES = 4096  # Larger messages arrive in several reads.


@dataclasses.dataclass(frozen=True)
class Condition:
    name: str
    bytes_per_s: float = math.inf
    drop_bytes: tuple[int, int] | None = None  # The range of the bytes between two drops.


GOOD = Condition("good link")
CONDITIONS = (GOOD, Condition("slow link", bytes_per_s=1e6),
              Condition("dropping link", drop_bytes=(20_000, 200_000)))


class Proxy:
    """Forwards `address` to a node. Calls `took_effect` when it has slowed or dropped data."""

    def __init__(self, shell: Shell, target: str, condition: Condition, seed: int,
                 took_effect: Callable[[], None]) -> None:
        self._port, self._condition = int(target.split(":")[1]), condition
        self._random, self._took_effect = Random(seed), took_effect
        self._left = condition.drop_bytes[0] if condition.drop_bytes else math.inf
        self._listener = shell.enter_context(socket.create_server(("127.0.0.1", 0)))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        shell.note(f"# {self.address} is a {condition.name} to {target}")
        shell.callback(self._listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near = self._listener.accept()[0]
                threading.Thread(target=self._serve, args=(near,), daemon=True).start()

    def _serve(self, near: socket.socket) -> None:
        with (near, contextlib.suppress(OSError),
              socket.create_connection(("127.0.0.1", self._port)) as far):
            back = threading.Thread(target=self._forward, args=(far, near), daemon=True)
            back.start()
            self._forward(near, far)
            back.join()

    def _forward(self, source: socket.socket, sink: socket.socket) -> None:
        drops = self._condition.drop_bytes
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(PIECE_BYTES):
                self._left -= len(data)
                if drops and self._left < 0:
                    self._left = self._random.randint(*drops)
                    self._took_effect()
                    sink.sendall(data[:len(data) // 2])
                    break
                if pause_s := len(data) / self._condition.bytes_per_s:
                    self._took_effect()
                    time.sleep(pause_s)
                sink.sendall(data)
        for end in (source, sink):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
