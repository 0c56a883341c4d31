# SPDX-License-Identifier: Apache-2.0
"""The differences between two versions of the data, for Space.diff()."""

from __future__ import annotations

import functools
from collections.abc import Iterator
from datetime import datetime
from typing import Any, NamedTuple

from . import _core, _schema
from ._history import converter, stored_prefix, version_or_none

_KINDS = {1: "added", 2: "changed", 3: "removed"}


class Difference(NamedTuple):
    """A key, set element or map field that differs between two versions."""

    kind: str
    """One of "added", "changed" and "removed"."""
    table: str
    key: Any
    """The key. A tuple identifies a set element or a map field."""
    before: Any
    after: Any


def _same(a: Any, b: Any) -> bool:
    try:
        return type(a) is type(b) and bool(a == b)
    except ValueError:  # Arrays have no truth value.
        return False


def diff(space: _core.Space, before: str | datetime | None, after: str | datetime | None,
         table: str | None, prefix: Any) -> Iterator[Difference]:
    """Yield the differences between two versions."""
    versions = version_or_none(before), version_or_none(after)

    @functools.cache
    def tables(name: str, side: int) -> _core.Table:
        # Both sides get the current columns, unless the table has been dropped or has changed.
        now, then = converter(space, name), converter(space, name, snapshots(side))
        try:
            current, past = now._describe()[0], then._describe()[0]
        except TypeError:  # Counters and sets have no columns.
            return then
        return now if current.key == past.key and {*past.kinds} <= {*current.kinds} else then

    def merged(name: str, side: int, key: Any) -> Any:
        return space._merged_value(snapshots(side), name, key)  # type: ignore[attr-defined]

    snapshots = functools.cache(lambda side: _core.Snapshot(space, versions[side], True))
    if table is not None and not (isinstance(prefix, str) and not prefix):
        prefix = stored_prefix(converter(space, table), prefix)
    found = _core.diff(space, *versions, table, prefix)
    while (step := _core.diff_next(space, found, tables)) is not None:
        kind, name, (old_key, old), (key, new) = step
        if old is ... or new is ...:  # The table's merge function decides.
            old = merged(name, 0, old_key) if old is ... else old
            new = merged(name, 1, key) if new is ... else new
            if _KINDS[kind] == "changed" and _same(old, new):
                continue
        if name != _schema.TABLE:
            yield Difference(_KINDS[kind], name, old_key if _KINDS[kind] == "removed" else key, old,
                             new)
