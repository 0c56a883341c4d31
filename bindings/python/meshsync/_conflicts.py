# SPDX-License-Identifier: Apache-2.0
"""Inspecting and resolving conflicts: keys that have several concurrently written values."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any, NamedTuple

from ._escape import escaped
from ._history import converter
from ._space_base import SpaceBase
from ._table import _REPLACING_SEEN, _UPDATE, Key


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
        # A repr also compares NaNs and arrays, but abbreviates long arrays.
        found = {name: {repr(v.tolist() if hasattr(v, "tolist") else v): v
                        for v in (row.get(name) for row in rows)} for name in names}
        return {name: list(values.values()) for name, values in found.items() if len(values) > 1}

    def resolve(self, value: Any) -> None:
        """Replace the listed values with `value`.

        A value that arrived after this object was created is kept, and conflicts with `value`.
        """
        table = converter(self._space, self.table)
        if isinstance(table._pack(self.key, True), tuple) and table._describe()[0].names:
            table._put(self.key[0], {self.key[1]: value}, _REPLACING_SEEN, self._seen, _UPDATE)
        else:
            table._put(self.key, value, _REPLACING_SEEN, self._seen)

    def __repr__(self) -> str:
        return f"<meshsync conflict at {escaped(self.table)}[{self.key!r}]: {self.values!r}>"
