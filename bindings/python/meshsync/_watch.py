# SPDX-License-Identifier: Apache-2.0
"""Following what is written, in `for` and in `async for`."""

from __future__ import annotations

import math
import time
from collections.abc import AsyncIterator, Iterator
from datetime import datetime
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _arguments, _core
from ._values import from_us

if TYPE_CHECKING:
    from ._node import Space
    from ._table import Table

KINDS = {1: "put", 2: "delete", 3: "add", 4: "reset", 5: "set_add", 6: "touch", 7: "clear",
         8: "other", 20: "peer_up", 21: "peer_down", 22: "synced", 23: "alarm", 24: "overflow",
         26: "mapped", 27: "unmapped", 28: "member", 31: "held"}
_OF_NODE = 20  # Events from here on are the node's.
_SLICE_MS = 100


class Event(NamedTuple):
    """Something that was written, at this node or elsewhere."""

    kind: str
    table: str | None
    key: Any
    value: Any
    device: str
    at: datetime
    version: str
    cursor: str
    """watch(since=event.cursor) goes on behind this event."""
    local: bool


class Watch(Iterator[Event], AsyncIterator[Event]):
    """Events in causal order. It never ends by itself: break, or close() it from elsewhere."""

    def __init__(self, space: Space, table: Table | None, prefix: str | None,
                 since: str | None, node_events: bool) -> None:
        self._queue = _core.Queue(space, table.name if table is not None else None, prefix or "",
                                  since, since is None)
        self._table = table
        self._pause = 0.02 if space.node.read_only else 1
        self._node_events = node_events
        self.cursor = since
        """Behind the last event that was taken; None before the first."""

    def _take(self, wait_ms: int) -> Event | None:
        """The next event that is wanted, or None."""
        while (found := self._queue.next(wait_ms)) is not None:
            number, table, key, value, device, hlc, version, cursor, local, _, _ = found
            if number >= _OF_NODE:
                if not self._node_events:
                    continue
            else:
                self.cursor = cursor
            if self._table is not None and number == 1:
                value = self._table._shown(key, value)
            return Event(KINDS.get(number, "other"), table, key, value, device,
                         from_us((hlc >> 16) * 1000), version, cursor, local)
        return None

    def next(self, timeout: float | None = None) -> Event | None:
        """The next event, or None when none came in so many seconds."""
        seconds = math.inf if timeout is None else _arguments.timeout("timeout", timeout)
        until = time.monotonic() + seconds
        while True:
            left = int(min(_SLICE_MS, (until - time.monotonic()) * 1000))
            event = self._take(max(0, left))
            if event is not None or left <= 0:
                return event

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Event:
        while True:
            event = self._take(_SLICE_MS)
            if event is not None:
                return event

    def __aiter__(self) -> Watch:
        return self

    async def __anext__(self) -> Event:
        import asyncio  # Takes longer to import than all of this package.

        loop = asyncio.get_running_loop()
        while True:
            event = self._take(0)
            if event is not None:
                return event
            came = asyncio.Event()
            descriptor = self._queue.fileno()
            loop.add_reader(descriptor, came.set)
            try:
                # Closing the node, and what another process wrote, is seen by asking again.
                await asyncio.wait_for(came.wait(), self._pause)
            except TimeoutError:
                pass
            finally:
                loop.remove_reader(descriptor)

    def close(self) -> None:
        """Ends the watch. A thread that waits in it gets Closed."""
        self._queue.close()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *args: object) -> None:
        self.close()
