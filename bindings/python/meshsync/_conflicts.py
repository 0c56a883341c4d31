# SPDX-License-Identifier: Apache-2.0
"""Keys that were written concurrently, and resolving them."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _core, _schema
from ._escape import escaped
from ._table import _REGISTER, _REPLACING_SEEN, Key
from ._values import to_us

if TYPE_CHECKING:
    from ._node import Space


class Written(NamedTuple):
    """One of several values that were written at the same time."""

    value: Any
    device: str
    at: datetime


class Contested:
    """A key at which several places wrote without knowing of each other."""

    def __init__(self, space: Space, table: str, key: Key, written: list[Written],
                 seen: bytes) -> None:
        self._space = space
        self._seen = seen
        self.table = table
        self.key = key
        self.siblings = written

    @property
    def values(self) -> list[Any]:
        """The values, the last writer's at the end."""
        return [one.value for one in self.siblings]

    def resolve(self, value: Any) -> None:
        """Replaces the values that are listed here. One that came since stays, as a conflict."""
        facts = self._space._collection(self.table)
        columns = _schema.stored(self._space, self.table)
        plain = _core.Table(self._space, self.table, None, None,
                            columns if facts is not None and facts["type"] == _REGISTER else None)
        plain._put(self.key, _schema.cell(columns, self.key, to_us, value), _REPLACING_SEEN,
                   self._seen)

    def __repr__(self) -> str:
        return f"<meshsync conflict at {escaped(self.table)}[{self.key!r}]: {self.values!r}>"
