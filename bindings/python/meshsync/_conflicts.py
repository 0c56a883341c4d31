# SPDX-License-Identifier: Apache-2.0
"""Inspecting and resolving conflicts: keys that have several concurrently written values."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing
from datetime import datetime
from typing import Any, NamedTuple, cast

from . import _core
from ._escape import escaped
from ._history import converter
from ._space_base import SpaceBase
from ._table import _REPLACING_SEEN, _UPDATE, Key, keeping_expiry
from ._txn import TxnMixin


class Written(NamedTuple):
    """One of the concurrent values of a key, with its author and time."""

    value: Any
    device: str
    at: datetime


def is_dropped(table: Any, field: Any) -> bool:
    """Return whether a stored field belongs to a dropped column."""
    try:
        return table._describe()[0].renames.of_stored(field) is None
    except TypeError:  # Counters and sets have no columns.
        return False


def read_siblings(table: Any, key: Key) -> tuple[bytes, list[Any]]:
    """Return the context of a key, and its siblings as a conflict lists them."""
    _, (seen, siblings) = table._entry(key, False, True)
    if len(siblings) == 1:  # The cells merge, but the result may break the rules.
        _, (seen, siblings) = table._entry(key, False)
    return seen, siblings


def _distinct(rows: Sequence[Mapping[str, Any]], name: str) -> dict[str, Any]:
    """Return the different values of a column, each under a text that identifies it."""
    # A repr also compares NaNs and arrays, but abbreviates long arrays.
    values: list[Any] = [row.get(name) for row in rows]
    return {repr(v.tolist() if hasattr(v, "tolist") else v): v for v in values}


class Contested:
    """A key that several nodes wrote concurrently.

    Attributes:
        table: The name of the table.
        key: The key. For a by-column table it is (row, column).
        siblings: The concurrent values, as Written tuples.
    """

    def __init__(self, space: SpaceBase, table: str, key: Key, written: list[Written],
                 seen: bytes) -> None:
        self._space = space
        self._seen = seen
        self.table = table
        self.key = key
        self.siblings = written

    @property
    def values(self) -> list[Any]:
        """The concurrent values, with the last writer's value at the end."""
        return [one.value for one in self.siblings]

    @property
    def cells(self) -> dict[str, list[Any]]:
        """For a row, the different values of each column that is in conflict."""
        rows = [one for one in self.values if isinstance(one, Mapping)]
        names = dict.fromkeys(name for row in rows for name in row)
        found = {name: _distinct(rows, name) for name in names}
        return {name: list(values.values()) for name, values in found.items() if len(values) > 1}

    def resolve(self, value: Any) -> None:
        """Replace the listed values with `value`, which keeps the key's expiry time.

        A value that arrived after this object was created is kept, and conflicts with `value`.
        In a row, later edits of the cells that `value` leaves as they were listed are merged.
        """
        table = converter(self._space, self.table)
        if isinstance(table._pack(self.key, True), tuple) and table._describe()[0].names:
            table._put(self.key[0], {self.key[1]: value}, _REPLACING_SEEN, self._seen, _UPDATE)
        else:
            value, seen = self._with_later_edits(value)
            with closing(_core.Snapshot(self._space)) as snapshot:
                due_ms = snapshot._due(self.table, table._pack(self.key, True))
            with cast(TxnMixin, self._space).txn(), keeping_expiry(self._space, due_ms or None):
                table._put(self.key, value, _REPLACING_SEEN, seen)

    def _with_later_edits(self, value: Any) -> tuple[Any, bytes]:
        """Return the value to write and its context.

        A row with an old context sets every cell, and would thus hide the edits made since.
        """
        listed = self.values
        if not listed or not all(isinstance(row, Mapping) for row in (value, *listed)):
            return value, self._seen
        with closing(_core.Snapshot(self._space)) as snapshot:
            table = converter(self._space, self.table, snapshot)
            try:
                seen, siblings = read_siblings(table, self.key)
            except KeyError:
                return value, self._seen
        rows = [sibling[0] for sibling in siblings]
        if not rows or not all(isinstance(row, Mapping) and row.keys() == listed[-1].keys()
                               for row in rows):
            return value, self._seen
        merged = dict(value)
        for name in rows[-1]:
            before, now = _distinct(listed, name), _distinct(rows, name)
            if before.keys() == now.keys():
                continue
            untouched = before.keys() == _distinct([value], name).keys()
            if untouched:
                merged[name] = rows[-1][name]
            if not untouched or len(now) > 1:  # The caller has not seen a value that would be lost.
                seen = self._seen
        return merged, seen

    def __repr__(self) -> str:
        return f"<meshsync conflict at {escaped(self.table)}[{self.key!r}]: {self.values!r}>"
