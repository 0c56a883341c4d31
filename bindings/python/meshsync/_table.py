# SPDX-License-Identifier: Apache-2.0
"""The methods of Table and ByColumn: reading, scanning, writing and bulk loading."""

from __future__ import annotations

import math
from collections.abc import (Callable, ItemsView, Iterable, Iterator, KeysView, Mapping,
                             MutableMapping, ValuesView)
from datetime import datetime
from itertools import chain
from typing import TYPE_CHECKING, Any, NamedTuple, Self, Unpack, cast

from . import _arguments, _core
from ._arguments import flag, warn
from ._columns import Columns
from ._errors import Invalid, Limit, NotFound, Unsupported
from ._history import HistoryMixin
from ._policy import Span
from ._schema import Schema, cell
from ._space_base import SnapshotBase
from ._table_load import LoadMixin
from ._txn import LineageArgs, TxnMixin
from ._values import from_us
from ._watch import Watch

if TYPE_CHECKING:
    import pandas
    import polars

Key = str | bytes | tuple[str | bytes, ...]
# These values match the enums of the library and the extension.
_REGISTER, _COUNTER, _SET, _MAP = 1, 2, 3, 4
_KEYS, _VALUES, _ITEMS = 0, 1, 2
_DELETE, _ADD, _SET_ADD, _SET_REMOVE, _TOUCH = 1, 2, 3, 4, 5
_IF_ANY, _IF_ABSENT, _IF_SEEN, _REPLACING_SEEN = 0, 1, 2, 3
_LAST_MS = 253402300799999  # The end of the year 9999, the limit of datetime.
_WRITE_OPTIONS = {"inputs", "job", "mass", "notes", "peers", "run", "ttl", "why"}
_Range = tuple[Any, Any, Any, Any, bool, int]
_EVERYTHING: _Range = (None, None, None, None, False, 0)


class Entry(NamedTuple):
    """The state of a key when it was read. Pass it to put(if_seen=...) for a conditional write."""

    value: Any
    seen: bytes
    values: list[Any]
    """All concurrent values. More than one value means a conflict."""


class _Keys(KeysView[str]):
    def __init__(self, of: _core.Table, part: _Range) -> None:
        super().__init__(cast("TableBase", of))
        self._of, self._part = of, part

    def __iter__(self) -> Iterator[str]:
        return self._of._scan(_KEYS, self._part)

    def __len__(self) -> int:
        return sum(1 for _ in iter(self))

    def __contains__(self, key: object) -> bool:
        return key in self._of and (self._part == _EVERYTHING or any(key == one for one in self))


class _Values(ValuesView[Any]):
    def __init__(self, of: _core.Table, part: _Range) -> None:
        super().__init__(cast("TableBase", of))
        self._of, self._part = of, part

    def __iter__(self) -> Iterator[Any]:
        return self._of._scan(_VALUES, self._part)

    def __len__(self) -> int:
        return len(_Keys(self._of, self._part))

    def __contains__(self, value: object) -> bool:
        return any(value == one for one in self)


class _Items(ItemsView[str, Any]):
    def __init__(self, of: _core.Table, part: _Range) -> None:
        super().__init__(cast("TableBase", of))
        self._of, self._part = of, part

    def __iter__(self) -> Iterator[tuple[str, Any]]:
        return self._of._scan(_ITEMS, self._part)

    def __len__(self) -> int:
        return len(_Keys(self._of, self._part))

    def __contains__(self, item: object) -> bool:
        return any(item == one for one in self)


def _range(prefix: str | None, start: str | None, stop: str | None, reverse: bool,
           limit: int | None) -> _Range:
    """Build the range tuple that the extension's scans take."""
    if stop in ("", b""):
        warn(f"stop={stop!r} is treated as None, no bound")
    count = 0 if limit is None else _arguments.integer("limit", limit, -math.inf)
    if limit is not None and count <= 0:
        warn(f"limit={count} is treated as None, no limit")
    return (None, prefix, start, stop, flag("reverse", reverse),
            min(max(count, 0), _arguments.U64_MAX))


def _due(table: _core.Table, key: Key) -> datetime | None:
    due_ms = table._source()._due(table.name, key)
    if due_ms is None:
        raise NotFound(repr(key))
    return from_us(min(due_ms, _LAST_MS) * 1000) if due_ms else None


class TableBase(HistoryMixin, LoadMixin, MutableMapping[str, Any]):
    """Base class of Table."""

    space: TxnMixin
    columns_kinds: Schema | None = None
    _merge: Callable[[list[Any]], Any] | None = None
    _snapshot: SnapshotBase | None = None

    @classmethod
    def _make(cls, space: TxnMixin, name: str, snapshot: SnapshotBase | None,
              merge: Callable[[list[Any]], Any] | None, columns: Schema | None) -> Self:
        table = cls(space, name, snapshot, merge, columns, issubclass(cls, ByColumnBase))
        table.space = space
        table.columns_kinds = columns
        table._merge = merge
        table._snapshot = snapshot
        return table

    def __repr__(self) -> str:
        columns = "" if self.columns_kinds is None else f", columns {dict(self.columns_kinds)}"
        return f"<meshsync table {self.name!r}{columns}>"

    def _convert(self, key: Any, value: Any) -> Any:
        """Convert a row from its stored form, a list in column order, to a dict."""
        if self.columns_kinds is None or not isinstance(value, list):
            return value
        padded = value + [None] * (len(self.columns_kinds) - len(value))
        return {name: from_us(item) if kind == "time" and item is not None else item
                for (name, kind), item in zip(self.columns_kinds, padded)}

    # Reading.

    def keys(self, *, prefix: str | None = None, start: str | None = None,
             stop: str | None = None, reverse: bool = False,
             limit: int | None = None) -> KeysView[str]:
        """Return a view of the keys, in order.

        Args:
            prefix: Include only keys with this prefix.
            start: The inclusive lower bound.
            stop: The exclusive upper bound.
            reverse: Iterate in descending order.
            limit: The maximum number of keys.
        """
        return _Keys(self, _range(prefix, start, stop, reverse, limit))

    def values(self, *, prefix: str | None = None, start: str | None = None,
               stop: str | None = None, reverse: bool = False,
               limit: int | None = None) -> ValuesView[Any]:
        """Return a view of the values, in key order. The arguments are those of keys()."""
        return _Values(self, _range(prefix, start, stop, reverse, limit))

    def items(self, *, prefix: str | None = None, start: str | None = None,
              stop: str | None = None, reverse: bool = False,
              limit: int | None = None) -> ItemsView[str, Any]:
        """Return a view of the (key, value) pairs, in key order. See keys() for the arguments."""
        return _Items(self, _range(prefix, start, stop, reverse, limit))

    def entry(self, key: Key) -> Entry:
        """Return a key's value and its concurrent values, for use with put(if_seen=...)."""
        source = self._source()
        shown, every = (_core.Table(self.space, self.name, source, merge, self.columns_kinds)
                        for merge in (self._merge, list))
        return Entry(shown.get(key), source._entry(self.name, key)[1], every.get(key, []))

    def due(self, key: Key) -> datetime | None:
        """Return when the value at a key expires, or None if it has no TTL."""
        return _due(self, key)

    def view(self, key: Key) -> memoryview:
        """Return a zero-copy memoryview of a bytes or str value.

        The view keeps its snapshot open. Call release() on it before closing the node.
        """
        return _core.view(self, key)

    def watch(self, *, prefix: str | None = None, since: str | None = None) -> Watch:
        """Watch the writes to this table, from any node.

        Args:
            prefix: Report only keys with this prefix.
            since: The cursor to resume after. None reports only new writes, and "" starts with the
                oldest.
        """
        return Watch(self.space, self, prefix, since, False)

    # Writing.

    def put(self, key: Key, value: Any, *, if_absent: bool = False,
            if_seen: Entry | None = None, ttl: Span | None = None) -> str | None:
        """Write a value. Outside a transaction, the write is durable when the call returns.

        Args:
            key: The key to write.
            value: The value, or the row if the table has a schema.
            if_absent: Write only if the key does not exist.
            if_seen: Write only if the key has not changed since entry() returned this Entry.
            ttl: How long until the value expires, as a timedelta or seconds.

        Returns:
            The version of the commit, or None inside a transaction.

        Raises:
            Conflict: The `if_absent` or `if_seen` condition does not hold on this node.
        """
        if if_absent is not False:
            if_absent = flag("if_absent", if_absent)
        if if_seen is not None and not hasattr(if_seen, "seen"):
            raise TypeError(f"if_seen must be the result of table.entry(key), not {if_seen!r}")
        if if_absent and if_seen is not None and if_seen.values:
            raise Invalid("if_absent=True contradicts if_seen, which saw a value: pass only one")
        if ttl is not None:
            with self.space.txn(ttl=ttl) as txn:
                self.put(key, value, if_absent=if_absent, if_seen=if_seen)
            return txn.version
        if if_seen is not None:
            return self._put(key, value, _IF_SEEN, if_seen.seen)
        return self._put(key, value, _IF_ABSENT if if_absent else _IF_ANY)

    def _bulk(self, write: Callable[[Any], object], items: Iterable[Any],
              done: Callable[[int], object] | None = None) -> None:
        """Call `write` for each item, using as few transactions as the size limits allow."""
        if self.space._in_txn():
            for item in items:
                write(item)
            return
        count = 0
        txn = self.space.txn().__enter__()
        try:
            for item in items:
                try:
                    write(item)
                except Limit:
                    if txn.writes == 0:
                        raise
                    txn.__exit__(None, None, None)
                    if done is not None:
                        done(count)
                    txn = self.space.txn().__enter__()
                    write(item)
                count += 1
        except BaseException as error:
            txn.__exit__(type(error), error, None)
            raise
        txn.__exit__(None, None, None)
        if done is not None:
            done(count)

    def _fill_all(self, pairs: Iterable[Any], done: Callable[[int], object] | None = None,
                  ttl: Span | None = None, **said: Unpack[LineageArgs]) -> int:
        """Write (key, value) pairs as _bulk() would, but in C. Returns the number of pairs."""
        outer = self.space._txn()
        rest = iter(pairs)
        count, pair = 0, None
        while outer is None:
            with self.space.txn(ttl=ttl, **said) as txn:
                core = cast(_core.Txn, txn._core)
                pair = self._fill(core, rest, pair)
            count += core.pairs
            if done is not None:
                done(count)
            if pair is None:
                return count
        before = outer.pairs
        with self.space.txn(ttl=ttl, **said):  # Raises WrongState if lineage was given.
            while (pair := self._fill(outer, rest, None)) is not None:
                self._put(pair[0], pair[1])  # Raises Limit: the caller's transaction is full.
        return outer.pairs - before

    def update(self, other: Any = (), /, **more: Any) -> None:
        """Write many keys, like dict.update().

        The writes are batched into as few transactions as possible. Each transaction is atomic, but
        the call as a whole is atomic only inside `with space.txn()`.
        """
        if not isinstance(other, tuple) or other:
            for name in sorted(more.keys() & _WRITE_OPTIONS):
                warn(f"update() stores {name!r} as a key, as dict.update() does: for the option, "
                     f"call it within `with space.txn({name}=...)`")
        pairs = other.items() if isinstance(other, Mapping) or hasattr(other, "items") else other
        self._fill_all(chain(pairs, more.items()) if more else pairs)

    # Columnar access.

    def columns(self, *, prefix: str | None = None, start: str | None = None,
                stop: str | None = None, limit: int | None = None) -> Columns:
        """Read rows in columnar form, for numpy and Arrow. The arguments are those of keys()."""
        return Columns(_core.columns(self, _range(prefix, start, stop, False, limit)))

    def gather(self, keys: Iterable[str], out: Any = None) -> Any:
        """Read the rows of the given keys in columnar form, in the order given.

        An absent key yields a row of missing values.

        Args:
            keys: The keys to read.
            out: A numpy array of shape (keys, columns) to copy the rows into.

        Returns:
            `out` if it was given, and a Columns object otherwise.
        """
        found = Columns(_core.columns(self, _arguments.items("keys", keys)))
        return found if out is None else found._copy_into(out)

    def to_polars(self) -> polars.DataFrame:
        """Return all rows as a polars DataFrame."""
        return self.columns().to_polars()

    def to_pandas(self) -> pandas.DataFrame:
        """Return all rows as a pandas DataFrame, indexed by key."""
        return self.columns().to_pandas()

    def to_arrow(self) -> Any:
        """Return all rows as a pyarrow Table."""
        import pyarrow

        return pyarrow.table(self)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.columns().__arrow_c_stream__()

    def clear(self) -> None:
        """Delete all keys that currently exist."""
        self._bulk(lambda key: self._write(_DELETE, key), list(self))


class ByColumnBase(TableBase):
    """Base class of ByColumn."""

    def _convert(self, key: Any, value: Any) -> Any:
        """Convert a single cell. Events of a by-column table have (row, column) keys."""
        return cell(self.columns_kinds, key, from_us, value)

    def __setitem__(self, key: str, value: Any) -> None:
        self.put(key, value)

    def put(self, key: Key, value: Any, *, if_absent: bool = False,
            if_seen: Entry | None = None, ttl: Span | None = None) -> str | None:
        """Write the columns of a row that differ from the stored row.

        If the stored row or the new row has a TTL, all columns are written. Returns the version of
        the commit, or None inside a transaction. `if_absent` and `if_seen` raise Unsupported.
        """
        if flag("if_absent", if_absent) or if_seen is not None:
            raise Unsupported(f"table {self.name} is stored by column and does not support "
                              "if_absent or if_seen: use a table with packed rows, which is the "
                              "default (by_column=False)")
        with self.space.txn(ttl=ttl) as txn:
            self._put(key, value)
        return txn.version

    def due(self, key: Key) -> datetime | None:
        """Return when the last column of a row expires, or None if the row never expires.

        Pass (row, column) to get the expiry time of one column.
        """
        if isinstance(key, tuple):
            return _due(self, key)
        row = self[key]
        ends = [_due(self, (key, name)) for name, _ in self.columns_kinds or ()
                if row[name] is not None]
        return None if None in ends else max(filter(None, ends), default=None)

    def entry(self, key: Key) -> Entry:
        """Raise Unsupported, because each column of a row has its own concurrent values."""
        raise Unsupported(f"table {self.name} is stored by column and does not support entry(): "
                          "use space.conflicts() to find columns with concurrent values")
