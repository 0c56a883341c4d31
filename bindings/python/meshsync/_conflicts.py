# SPDX-License-Identifier: Apache-2.0
"""Inspecting and resolving conflicts: keys that have several concurrently written values."""

from __future__ import annotations

from datetime import datetime
from typing import Any, NamedTuple

from . import _core, _schema
from ._escape import escaped
from ._space_base import SpaceBase
from ._table import _REGISTER, _REPLACING_SEEN, Key
from ._values import to_us


class Written(NamedTuple):
    """One of the concurrent values of a key, with its author and time."""

    value: Any
    device: str
    at: datetime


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

    def resolve(self, value: Any) -> None:
        """Replace the listed values with `value`.

        A value that arrived after this object was created is kept, and conflicts with `value`.
        """
        info = self._space._collection(self.table)
        columns = _schema.stored(self._space, self.table)
        plain = _core.Table(self._space, self.table, None, None,
                            columns if info is not None and info["type"] == _REGISTER else None)
        plain._put(self.key, _schema.cell(columns, self.key, to_us, value), _REPLACING_SEEN,
                   self._seen)

    def __repr__(self) -> str:
        return f"<meshsync conflict at {escaped(self.table)}[{self.key!r}]: {self.values!r}>"
