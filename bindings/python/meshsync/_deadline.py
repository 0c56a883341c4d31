# SPDX-License-Identifier: Apache-2.0
"""The end of a wait for peers: the caller's time limit, or else a time without progress."""

from __future__ import annotations

import time
from collections.abc import Callable

from . import _arguments

STALL_S = 30.0
WHILE_MOVING = 1 << 62  # MESHSYNC_WHILE_MOVING


def limit_of(timeout: float | None) -> float | None:
    """Validate an optional timeout."""
    return None if timeout is None else _arguments.timeout("timeout", timeout)


class Deadline:
    """Tracks the time that a wait for `peers` peers has left. `idle_ms` is Space._idle_ms."""

    def __init__(self, idle_ms: Callable[[int], int], limit: float | None, peers: int = 0) -> None:
        self._idle_ms, self._limit, self._peers = idle_ms, limit, peers
        self._looked = time.monotonic()
        self._until = self._looked + (STALL_S if limit is None else limit)

    def __str__(self) -> str:
        return f"{STALL_S:g} s without progress" if self._limit is None else f"{self._limit:g} s"

    def renew(self, idle: float = 0) -> None:
        """Note progress that was made `idle` seconds ago."""
        if self._limit is None:
            self._until = max(self._until, time.monotonic() - idle + STALL_S)

    def left(self) -> float:
        """Return the remaining seconds, or 0."""
        now = time.monotonic()
        if self._limit is None and now >= min(self._looked + 1, self._until):
            self._looked = now
            if idle_ms := self._idle_ms(self._peers):
                self.renew(idle_ms / 1000)
        return max(0.0, self._until - now)
