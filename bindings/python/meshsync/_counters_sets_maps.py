# SPDX-License-Identifier: Apache-2.0
"""The methods of the collection types other than tables: counters, sets and nested maps."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, MutableMapping, MutableSet
from datetime import datetime
from typing import Any, SupportsIndex, cast

from . import _arguments
from . import _core
from ._history import HistoryMixin
from ._table import (_ADD, _DELETE, _KEYS, _SET_ADD, _SET_REMOVE, _TOUCH, Key, _due, _quarantined,
                     _refuse_options)
from ._txn import TxnMixin

_ABSENT, _VALUE, _MAP = -1, 0, 3  # The kinds of entry.
_SINGLE_DELETES_MAX = 1000  # A larger map that keeps no field is deleted whole, in one operation.


class CountersBase(HistoryMixin, Mapping[str, int]):
    """Base class of Counters."""

    def __getitem__(self, key: Key) -> int:
        return cast(int, self.get(key, 0))

    def add(self, key: Key, number: SupportsIndex = 1) -> str | None:
        """Add a number, which may be negative, to a counter.

        Returns the version of the commit, or None inside a transaction.
        """
        whole = (int(number) if isinstance(number, bool)
                 else _arguments.integer("number", number, -math.inf))
        return self._write(_ADD, key, whole)

    def __setitem__(self, key: Key, value: object) -> None:
        raise TypeError("cannot assign to a counter, because concurrent additions would be lost: "
                        f"use add({key!r}, number)")

    def __repr__(self) -> str:
        return f"<meshsync counters {self.name!r}>"


def _element(value: object) -> str | bytes:
    if not isinstance(value, (str, bytes)):
        raise TypeError(f"an element of a set must be str or bytes, not {value!r}")
    return value


class Elements(MutableSet[str]):
    """One set of a Sets collection. An add wins over a concurrent remove."""

    def __init__(self, sets: SetsBase, key: str | bytes) -> None:
        if isinstance(key, tuple) and len(key) > 1:
            raise TypeError(f"the key of a set must be one str or bytes, not {key!r}: join its "
                            "parts")
        self._sets = sets
        self._key = key

    def __contains__(self, element: object) -> bool:
        return self._sets._source()._contains(self._sets.name, self._key, _element(element))

    def __iter__(self) -> Iterator[str]:
        return self._sets._scan(_KEYS, ((self._key,), None, None, None, False, 0))

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def add(self, value: str | bytes) -> None:
        """Add an element."""
        self._sets._write(_SET_ADD, self._key, _element(value))

    def discard(self, value: str | bytes) -> None:
        """Remove an element if it is present."""
        self._sets._write(_SET_REMOVE, self._key, _element(value))

    def clear(self) -> None:
        """Remove all elements that this node has."""
        self._sets.space._bulk(self.discard, list(self))

    @classmethod
    def _from_iterable(cls, it: Iterable[Any]) -> Any:
        return set(it)

    def __repr__(self) -> str:
        return f"<meshsync set {set(self)!r}>"


class SetsBase(HistoryMixin, Mapping[str, Elements]):
    """Base class of Sets."""

    space: TxnMixin

    def __getitem__(self, key: str | bytes) -> Elements:
        return Elements(self, key)

    def get(self, key: Any, default: Any = None) -> Any:
        """Return the set at a key, or `default` if the set is empty."""
        return Elements(self, key) if key in self else default

    def __repr__(self) -> str:
        return f"<meshsync sets {self.name!r}>"


class Fields(MutableMapping[str, Any]):
    """One map of a Maps collection. Concurrent writes to different fields do not conflict."""

    def __init__(self, maps: MapsBase, path: tuple[str | bytes, ...]) -> None:
        self._maps = maps
        self._path = path

    def __getitem__(self, field: str) -> Any:
        value, kind = self._maps._source()._entry(self._maps.name, (*self._path, field))
        if kind < 0:
            raise KeyError(field)
        return Fields(self._maps, (*self._path, field)) if kind == _MAP else value

    def __setitem__(self, field: str, value: Any) -> None:
        path = (*self._path, field)
        if isinstance(value, Mapping):
            self._maps._assign(path, value)
        else:
            self._maps._put(path, value)

    def __delitem__(self, field: str) -> None:
        try:
            _core.Table.__delitem__(self._maps, (*self._path, field))
        except KeyError:
            raise KeyError(field) from None

    def __iter__(self) -> Iterator[str]:
        return self._maps._scan(_KEYS, (self._path, None, None, None, False, 0))

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def update(self, other: Any = (), /, **more: Any) -> None:
        """Assign many fields, like dict.update()."""
        _refuse_options(other, more)
        super().update(other, **more)

    def clear(self) -> None:
        """Delete all fields that this node has."""
        self._maps.space._bulk(lambda field: self._maps._write(_DELETE, (*self._path, field)),
                               list(self))

    def due(self, field: str) -> datetime | None:
        """Return when the value of a field expires, or None if it has no TTL."""
        return _due(self._maps, (*self._path, field))

    def plain(self) -> dict[str, Any]:
        """Return a copy of the map as nested dicts."""
        return {name: item.plain() if isinstance(item, Fields) else item
                for name, item in self.items()}

    def __repr__(self) -> str:
        return f"<meshsync map {self.plain()!r}>"


def _copied(fields: Mapping[str, Any]) -> dict[str, Any]:
    """The fields may be a view of the map that they are about to change."""
    return {name: _copied(item) if isinstance(item, Mapping) else item
            for name, item in fields.items()}


class MapsBase(HistoryMixin, MutableMapping[str, Fields]):
    """Base class of Maps."""

    space: TxnMixin

    def __getitem__(self, key: str) -> Fields:
        return Fields(self, (key,))

    def get(self, key: Any, default: Any = None) -> Any:
        """Return the map at a key, or `default` if the key is absent."""
        return Fields(self, (key,)) if key in self else default

    def __setitem__(self, key: str, value: Mapping[str, Any]) -> None:
        if not hasattr(value, "items"):
            raise TypeError(f"a map must be a dict, not {value!r}: to set one field, assign to "
                            f"maps[{key!r}][field]")
        self._assign((key,), value)

    def _assign(self, path: tuple[str | bytes, ...], value: Mapping[str, Any]) -> None:
        """Store a map. Rewriting an unchanged field would hide another site's edit of it."""
        fields = _copied(value)

        def write() -> None:
            with self.space.txn(), self.space._reading_to_write():
                txn = cast(_core.Txn, self.space._txn())
                txn._ttl(ttl_ms := txn._ttl(0))
                kind = self._source()._entry(self.name, path)[1]
                self._merge_into(path, kind, fields, ttl_ms != 0)

        if self.space._in_txn():
            write()
        else:
            self.space.transact(write)

    def _merge_into(self, path: tuple[str | bytes, ...], kind: int, value: Any,
                    expires: bool) -> bool:
        """Turn an entry of the given kind into `value`. Return whether that took a write."""
        nested = isinstance(value, dict)
        if kind not in (_ABSENT, _MAP if nested else _VALUE):
            self._write(_DELETE, path)
        if not nested:
            if kind == _VALUE and not expires and self._source()._holds(self.name, path, value):
                return False
            self._put(path, value)
            return True
        stored = self._source()._fields(self.name, path)
        changed = kind != _MAP or expires
        if len(stored) > _SINGLE_DELETES_MAX and stored.keys().isdisjoint(value):
            self._write(_DELETE, path)
            stored, changed = {}, True
        for name in [name for name in stored if name not in value]:
            self._write(_DELETE, (*path, name))
            del stored[name]
            changed = True
        for name, item in value.items():
            changed |= self._merge_into((*path, name), stored.get(name, _ABSENT), item, expires)
        if changed:
            self._write(_TOUCH, path)  # The map outlasts its fields.
        return changed

    def update(self, other: Any = (), /, **more: Any) -> None:
        """Assign many maps, like dict.update()."""
        _refuse_options(other, more)
        super().update(other, **more)

    def clear(self) -> None:
        """Delete all maps, including the fields in quarantine."""
        self.space._bulk(lambda key: self._write(_DELETE, key), [*self, *_quarantined(self)])

    def __repr__(self) -> str:
        return f"<meshsync maps {self.name!r}>"
