# SPDX-License-Identifier: Apache-2.0
"""Change feeds that can be consumed with `for` or `async for`."""

from __future__ import annotations

import functools
import math
import time
from collections.abc import AsyncIterator, Iterator
from datetime import datetime
from typing import Any, NamedTuple

from . import _arguments, _core
from ._history import OP_KINDS, converter, stored_prefix
from ._space_base import SpaceBase
from ._values import from_us

_KINDS = {**OP_KINDS, 20: "peer_up", 21: "peer_down", 22: "synced", 23: "alarm", 24: "overflow",
          26: "mapped", 27: "unmapped", 28: "member", 29: "content", 30: "folder",
          31: "held", 38: "unusual"}
_FIRST_NODE_EVENT = 20  # Event types with lower numbers report writes.
_DELETE = 2
_OVERFLOW = 24
_SLICE_MS = 100


class Event(NamedTuple):
    """A write on this or another node, or an event of the node itself."""

    kind: str
    table: str | None
    key: Any
    value: Any
    device: str
    at: datetime
    version: str
    cursor: str
    """Pass this as `since` to watch() to resume after this event."""
    local: bool


class Watch(Iterator[Event], AsyncIterator[Event]):
    """An endless iterator over events, in causal order.

    An event of the kind "overflow" has no key. It means that writes were missed or have lost their
    effect, as after compaction, a revocation or a change of rules, so read the data again.

    To stop, break out of the loop or call close() from another thread.
    """

    def __init__(self, space: SpaceBase, table: _core.Table | None, prefix: Any,
                 since: str | None, node_events: bool) -> None:
        name = None if table is None else table.name
        stored = None if table is None else stored_prefix(table, prefix)
        self._queue = _core.Queue(space, name, stored or "", since, since is None)
        self._tables = functools.cache(
            lambda name: converter(space, name) if table is None else table)
        self._merged_value = space._merged_value  # type: ignore[attr-defined]
        self._pause = 0.02 if space.node.read_only else 1
        self._node_events = node_events
        self.cursor = since
        """The position after the last event returned. Initially `since`."""

    def _take(self, wait_ms: int) -> Event | None:
        """Return the next event that passes the filter, or None after `wait_ms`."""
        while (found := self._queue.next(wait_ms, self._tables)) is not None:
            number, table, (key, value), device, hlc, version, cursor, local, _, _ = found
            if number == _OVERFLOW and cursor:  # Without a cursor, only node events were missed.
                self.cursor, table = cursor, None
            elif number >= _FIRST_NODE_EVENT:
                if not self._node_events:
                    continue
            else:
                if value is ...:  # The table's merge function decides.
                    value = self._merged_value(None, table, key, ...)
                    number, value = (_DELETE, None) if value is ... else (number, value)
                self.cursor = cursor
            return Event(_KINDS.get(number, "other"), table, key, value, device,
                         from_us((hlc >> 16) * 1000), version, cursor, local)
        return None

    def next(self, timeout: float | None = None) -> Event | None:
        """Return the next event, or None if none arrives within `timeout` seconds."""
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
        import asyncio  # Imported late: it loads more slowly than this whole package.

        loop = asyncio.get_running_loop()
        while True:
            event = self._take(0)
            if event is not None:
                return event
            came = asyncio.Event()
            descriptor = self._queue.fileno()
            loop.add_reader(descriptor, came.set)
            try:
                # Wake up periodically, because the descriptor does not become readable when the
                # node closes or when another process writes.
                await asyncio.wait_for(came.wait(), self._pause)
            except TimeoutError:
                pass
            finally:
                loop.remove_reader(descriptor)

    def close(self) -> None:
        """Close the watch. A thread that is waiting for an event gets Closed."""
        self._queue.close()

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *args: object) -> None:
        self.close()
