# SPDX-License-Identifier: Apache-2.0
"""The history of a key: which commits changed it, when, on which device and why."""

from __future__ import annotations

import os
from collections.abc import Iterator
from datetime import datetime
from typing import Any, NamedTuple

from . import _core
from ._errors import WrongType
from ._space_base import SnapshotBase, SpaceBase
from ._values import from_us, to_us

# Operation types, with their values in the library's enum meshsync_event_type.
OP_KINDS = {1: "put", 2: "delete", 3: "add", 4: "reset", 5: "set_add", 6: "touch", 7: "clear",
            8: "other"}
_OPS = {**OP_KINDS, 37: "erased"}


class Op(NamedTuple):
    """One operation that a change performed on a key."""

    kind: str
    """One of "put", "delete", "add", "reset", "set_add", "touch" and "clear", as in events, or
    "erased" for a put whose value has since been erased.
    """
    key: Any
    value: Any


class Change(NamedTuple):
    """A commit that changed a key."""

    version: str
    """Pass this to space.at() to read the data as of this commit."""
    at: datetime
    device: str
    device_name: str
    why: str | None
    job: str | None
    run: str | None
    inputs: list[str]
    notes: dict[str, str]
    ops: list[Op]


def version_of(version: str | datetime) -> str:
    """Convert a version or a datetime to the library's version syntax."""
    if isinstance(version, str):
        return version
    if isinstance(version, int):  # Ambiguous: it could be seconds or milliseconds.
        raise TypeError(f"no version can be derived from the number {version!r}: pass a str or a "
                        "datetime with a time zone")
    return f"time:{max(to_us(version), 0) // 1000}"


def version_or_none(version: str | datetime | None) -> str | None:
    return None if version is None else version_of(version)


def converter(space: _core.Space, name: str, snapshot: _core.Snapshot | None = None) -> _core.Table:
    """Open a collection of any type, to convert its stored keys and values. Writes nothing."""
    try:
        return _core.Table(space, name, snapshot, None, ((), (), False, False, False))
    except WrongType:
        return _core.Table(space, name, snapshot, None, None)


def stored_prefix(table: _core.Table, prefix: Any) -> Any:
    """Convert a prefix of keys to its stored form.

    With a typed key, a tuple gives whole columns, and a str or bytes the start of the first column.
    """
    packed = None if prefix is None else table._pack(prefix, False)
    if packed is prefix or not isinstance(prefix, (str, bytes)):
        return packed
    ends: Any = "ab" if isinstance(prefix, str) else (b"a", b"b")
    return os.path.commonprefix([table._pack(prefix + end, False) for end in ends])


class HistoryMixin(_core.Table):
    """Adds history() to tables, counters, sets and maps."""

    space: SpaceBase
    _snapshot: SnapshotBase | None = None

    def _as_input(self) -> str:
        """Name this as a commit's input. Unlike its name, the space's ID is valid on every node."""
        seen = self._snapshot
        version = "" if seen is None else seen._opened_at or getattr(seen, "version", "")
        return f"{self.space.id}/{self.name}" + (f"@{version}" if version else "")

    def history(self, key: Any) -> Iterator[Change]:
        """Iterate over the changes to a key, newest first, even if the key has been deleted.

        A tuple key selects an element of a set or a field of a map.
        """
        found = _core.history(self.space, self.name, self._pack(key, True))
        while (step := _core.history_next(self, found)) is not None:
            version, hlc, device, name, why, job, run, inputs, notes, ops = step
            yield Change(version, from_us((hlc >> 16) * 1000), device, name, why, job, run, inputs,
                         notes, [Op(_OPS.get(kind, "other"), *change) for kind, change in ops])
