# SPDX-License-Identifier: Apache-2.0
"""Tables, counters, sets and maps of a space."""

from __future__ import annotations

import math
from collections.abc import (Callable, ItemsView, Iterable, Iterator, KeysView, Mapping,
                             MutableMapping, MutableSet, Sequence, ValuesView)
from datetime import datetime
from itertools import chain
from typing import TYPE_CHECKING, Any, NamedTuple, SupportsIndex, Unpack, cast

from . import _arguments, _core
from ._arguments import flag, warn
from ._columns import Columns as ColumnsOf
from ._columns import Progress, keyed, source_of, told
from ._errors import Invalid, Limit, NotFound, ReadOnly, Unsupported
from ._history import Past, Said
from ._policy import Span
from ._schema import Columns, agree, cell, columns_of
from ._values import from_us
from ._watch import Watch

if TYPE_CHECKING:
    import pandas
    import polars

    from ._node import Snapshot, Space

Key = str | bytes | tuple[str | bytes, ...]
# As the extension numbers them.
_REGISTER, _COUNTER, _SET, _MAP = 1, 2, 3, 4
_KEYS, _VALUES, _ITEMS = 0, 1, 2
_DELETE, _ADD, _SET_ADD, _SET_REMOVE, _TOUCH = 1, 2, 3, 4, 5
_IF_ANY, _IF_ABSENT, _IF_SEEN, _REPLACING_SEEN = 0, 1, 2, 3
_LAST_MS = 253402300799999  # Of the year 9999, behind which Python has no dates.
_WRITE_OPTIONS = {"inputs", "job", "mass", "notes", "peers", "run", "ttl", "why"}
_Range = tuple[Any, Any, Any, Any, bool, int]
_EVERYTHING: _Range = (None, None, None, None, False, 0)


class Entry(NamedTuple):
    """What lives at a key, for put(if_seen=…)."""

    value: Any
    seen: bytes
    values: list[Any]
    """All values that were written at the same time; more than one is a conflict."""


class _Keys(KeysView[str]):
    def __init__(self, of: _core.Table, part: _Range) -> None:
        super().__init__(cast("Table", of))
        self._of, self._part = of, part

    def __iter__(self) -> Iterator[str]:
        return self._of._scan(_KEYS, self._part)

    def __len__(self) -> int:
        return sum(1 for _ in iter(self))

    def __contains__(self, key: object) -> bool:
        return key in self._of and (self._part == _EVERYTHING or any(key == one for one in self))


class _Values(ValuesView[Any]):
    def __init__(self, of: _core.Table, part: _Range) -> None:
        super().__init__(cast("Table", of))
        self._of, self._part = of, part

    def __iter__(self) -> Iterator[Any]:
        return self._of._scan(_VALUES, self._part)

    def __len__(self) -> int:
        return len(_Keys(self._of, self._part))

    def __contains__(self, value: object) -> bool:
        return any(value == one for one in self)


class _Items(ItemsView[str, Any]):
    def __init__(self, of: _core.Table, part: _Range) -> None:
        super().__init__(cast("Table", of))
        self._of, self._part = of, part

    def __iter__(self) -> Iterator[tuple[str, Any]]:
        return self._of._scan(_ITEMS, self._part)

    def __len__(self) -> int:
        return len(_Keys(self._of, self._part))

    def __contains__(self, item: object) -> bool:
        return any(item == one for one in self)


def _range(prefix: str | None, start: str | None, stop: str | None, reverse: bool,
           limit: int | None) -> _Range:
    """The range of a scan, as the extension takes it."""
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


def _reopened(path: str, space: str, name: str) -> Table:
    """A table in another process, such as a worker that serves: it reads beside the writer."""
    from . import _node

    return _node.open(path, read_only=True).space(space).table(name)


class Table(_core.Table, Past, MutableMapping[str, Any]):
    """A table of a space: keys with values or rows. Reads see the newest state, or that of the
    snapshot it was taken from."""

    space: Space
    columns_kinds: Columns | None = None
    _merge: Callable[[list[Any]], Any] | None = None
    _snapshot: Snapshot | None = None

    @classmethod
    def _make(cls, space: Space, name: str, snapshot: Snapshot | None,
              merge: Callable[[list[Any]], Any] | None, columns: Columns | None) -> Table:
        table = cls(space, name, snapshot, merge, columns, issubclass(cls, ByColumn))
        table.space = space
        table.columns_kinds = columns
        table._merge = merge
        table._snapshot = snapshot
        return table

    def __reduce__(self) -> tuple[Callable[..., Any], tuple[str, str, str]]:
        if self._snapshot is not None:
            raise TypeError("a table of a snapshot is no use elsewhere: freeze() it")
        return _reopened, (self.space.node.path, self.space.name, self.name)

    def __repr__(self) -> str:
        columns = "" if self.columns_kinds is None else f", columns {dict(self.columns_kinds)}"
        return f"<meshsync table {self.name!r}{columns}>"

    def _shown(self, key: Any, value: Any) -> Any:
        """A value as events have it, like a read shows it."""
        if self.columns_kinds is None or not isinstance(value, list):
            return value
        padded = value + [None] * (len(self.columns_kinds) - len(value))
        return {name: from_us(item) if kind == "time" and item is not None else item
                for (name, kind), item in zip(self.columns_kinds, padded)}

    # Reading.

    def keys(self, *, prefix: str | None = None, start: str | None = None,
             stop: str | None = None, reverse: bool = False,
             limit: int | None = None) -> KeysView[str]:
        """The keys in order. `start` is the first one wanted, `stop` the first one not wanted."""
        return _Keys(self, _range(prefix, start, stop, reverse, limit))

    def values(self, *, prefix: str | None = None, start: str | None = None,
               stop: str | None = None, reverse: bool = False,
               limit: int | None = None) -> ValuesView[Any]:
        """The values in the order of their keys."""
        return _Values(self, _range(prefix, start, stop, reverse, limit))

    def items(self, *, prefix: str | None = None, start: str | None = None,
              stop: str | None = None, reverse: bool = False,
              limit: int | None = None) -> ItemsView[str, Any]:
        """Keys and values in the order of the keys."""
        return _Items(self, _range(prefix, start, stop, reverse, limit))

    def entry(self, key: Key) -> Entry:
        """The value with all that was written at the same time, and what names it for a write."""
        source = self._source()
        shown, every = (_core.Table(self.space, self.name, source, merge, self.columns_kinds)
                        for merge in (self._merge, list))
        return Entry(shown.get(key), source._entry(self.name, key)[1], every.get(key, []))

    def due(self, key: Key) -> datetime | None:
        """When the value at a key ends; None if it has no time to live."""
        return _due(self, key)

    def view(self, key: Key) -> memoryview:
        """A value of bytes or text as memory of the store, without a copy. It keeps its snapshot:
        release() it before the node is closed."""
        return _core.lend(self, key)

    def watch(self, *, prefix: str | None = None, since: str | None = None) -> Watch:
        """What is written from now on, or behind a cursor; since="" begins with the oldest."""
        return Watch(self.space, self, prefix, since, False)

    # Writing.

    def put(self, key: Key, value: Any, *, if_absent: bool = False,
            if_seen: Entry | None = None, ttl: Span | None = None) -> str | None:
        """Writes durably and returns the version; within a transaction None. With a condition it
        raises Conflict when somebody else was faster. The value ends after `ttl`, a timedelta or
        seconds."""
        if if_absent is not False:
            if_absent = flag("if_absent", if_absent)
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
        """Calls write for each item, in as few transactions as their limits allow."""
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
                  ttl: Span | None = None, **said: Unpack[Said]) -> int:
        """Like _bulk() for pairs of key and value, which the extension takes. Returns how many."""
        joined = self.space._joined.get()
        rest = iter(pairs)
        count, pair = 0, None
        while joined is None:
            with self.space.txn(ttl=ttl, **said) as txn:
                core = cast(_core.Txn, txn._core)
                pair = self._fill(core, rest, pair)
            count += core.pairs
            if done is not None:
                done(count)
            if pair is None:
                return count
        before = joined.pairs
        with self.space.txn(ttl=ttl, **said):  # WrongState where the caller's has to say why.
            while (pair := self._fill(joined, rest, None)) is not None:
                self._put(pair[0], pair[1])  # Raises Limit: the transaction is the caller's.
        return joined.pairs - before

    def update(self, other: Any = (), /, **more: Any) -> None:
        """Writes many keys in few transactions, of which each is whole by itself."""
        if not isinstance(other, tuple) or other:
            for name in sorted(more.keys() & _WRITE_OPTIONS):
                warn(f"update() stores {name!r} as a key, as dict.update() does: for the option, "
                     f"call it within `with space.txn({name}=...)`")
        pairs = other.items() if isinstance(other, Mapping) or hasattr(other, "items") else other
        self._fill_all(chain(pairs, more.items()) if more else pairs)

    def load(self, frame: Any, key: str | Sequence[str] | Callable[[dict[str, Any]], str], *,
             progress: Progress = False, ttl: Span | None = None, **said: Unpack[Said]) -> int:
        """Writes the rows of a frame of pandas or polars, a table of Arrow, a csv file or of dicts,
        and returns their number.

        `key` names the column that has the keys, or several, whose values are joined by "/", or is
        a function of a row. Key columns that the schema lacks are not stored again. A table without
        a schema takes that of the frame. `progress` is True, or a function of rows and total.
        `ttl`, `why`, `job`, `run`, `inputs` and `notes` go to each transaction, as in
        space.txn()."""
        if self._snapshot is not None or self.space.node.read_only:
            raise ReadOnly("load into the table of a space that is open for writing")
        if isinstance(key, (set, frozenset)) and len(key) > 1:
            raise TypeError("key is a set, whose order differs from run to run: pass a list")
        if not callable(key) and not (key := _arguments.texts("key", key)):
            raise Invalid("key is empty, so all rows would get the same key: name a column")
        if not callable(progress):
            progress = flag("progress", progress)
        self.space.txn(ttl=ttl, **said)._rehearse()  # Before a schema is stored.
        source = source_of(frame, self.columns_kinds)
        parts = set() if callable(key) else set(key)
        if parts - set(source.names):
            raise Invalid(f"no column {sorted(parts - set(source.names))}: there are "
                          f"{source.names}")
        if self.columns_kinds is None:
            if source.kinds is None:
                raise Invalid("open the table with a schema to load this")
            wanted = columns_of({name: kind for name, kind in source.kinds.items()
                                 if name not in parts})
            columns = agree(self.space, self.name, wanted) or wanted
            self._schema(columns)
            self.columns_kinds = columns
        unknown = set(source.names) - parts - {name for name, _ in self.columns_kinds}
        if unknown:
            raise Invalid(f"table {self.name} has no columns for {sorted(unknown)}: leave them "
                          "out, or add them to the end of its schema")
        return self._fill_all(keyed(source, key, self.columns_kinds),
                              told(progress, source.total), ttl, **said)

    # As columns.

    def columns(self, *, prefix: str | None = None, start: str | None = None,
                stop: str | None = None, limit: int | None = None) -> ColumnsOf:
        """The rows as columns, for numpy and Arrow."""
        return ColumnsOf(_core.columns(self, _range(prefix, start, stop, False, limit)))

    def gather(self, keys: Iterable[str], out: Any = None) -> Any:
        """The rows of these keys, in their order, as columns; a row that is absent has nothing in
        any. Or into `out`, an array of numpy with a line for each key and a column for each
        column."""
        found = ColumnsOf(_core.columns(self, _arguments.items("keys", keys)))
        return found if out is None else found._copy_into(out)

    def to_polars(self) -> polars.DataFrame:
        """All rows as a frame of polars."""
        return self.columns().to_polars()

    def to_pandas(self) -> pandas.DataFrame:
        """All rows as a frame of pandas, with the keys as its index."""
        return self.columns().to_pandas()

    def to_arrow(self) -> Any:
        """All rows as a table of pyarrow."""
        import pyarrow

        return pyarrow.table(self)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.columns().__arrow_c_stream__()

    def clear(self) -> None:
        """Deletes all keys that are there now."""
        self._bulk(lambda key: self._write(_DELETE, key), list(self))


class ByColumn(Table):
    """A table whose rows are stored by column: places that change different columns of a row at the
    same time do not conflict. Assigning a row writes what differs from the row that is there."""

    def _shown(self, key: Any, value: Any) -> Any:
        """Events are of one column each, with the key (row, column)."""
        return cell(self.columns_kinds, key, from_us, value)

    def __setitem__(self, key: str, value: Any) -> None:
        self.put(key, value)

    def put(self, key: Key, value: Any, *, if_absent: bool = False,
            if_seen: Entry | None = None, ttl: Span | None = None) -> str | None:
        """Writes the columns that differ, durably, and returns the version; within a transaction
        None. Where a time to live is given or taken away it writes all columns."""
        if flag("if_absent", if_absent) or if_seen is not None:
            raise Unsupported(f"table {self.name} is stored by column, where a row has no "
                              "condition: use a table with packed rows for that")
        with self.space.txn(ttl=ttl) as txn:
            self._put(key, value)
        return txn.version

    def due(self, key: Key) -> datetime | None:
        """When the last column of a row ends, or with (row, column) that one; None if never."""
        if isinstance(key, tuple):
            return _due(self, key)
        row = self[key]
        ends = [_due(self, (key, name)) for name, _ in self.columns_kinds or ()
                if row[name] is not None]
        return None if None in ends else max(filter(None, ends), default=None)

    def entry(self, key: Key) -> Entry:
        """Not for rows by column: each column may have several values."""
        raise Unsupported(f"table {self.name} is stored by column: space.conflicts() tells of "
                          "columns that several places wrote at the same time")


class Counters(_core.Table, Past, Mapping[str, int]):
    """Sums to which any node adds. A key that nobody added to is 0."""

    space: Space

    def __getitem__(self, key: Key) -> int:
        return cast(int, self.get(key, 0))

    def add(self, key: Key, number: SupportsIndex = 1) -> str | None:
        """Adds to a counter; the number may be negative."""
        whole = (int(number) if isinstance(number, bool)
                 else _arguments.integer("number", number, -math.inf))
        return self._write(_ADD, key, whole)

    def __setitem__(self, key: Key, value: object) -> None:
        raise TypeError(f"a counter is changed by add({key!r}, number): an assignment would lose "
                        "what others add at the same time")

    def __repr__(self) -> str:
        return f"<meshsync counters {self.name!r}>"


class Elements(MutableSet[str]):
    """One set. Adding wins over removing at the same time."""

    def __init__(self, sets: Sets, key: str | bytes) -> None:
        if isinstance(key, tuple) and len(key) > 1:
            raise TypeError(f"the key of a set is one str or bytes, not {key!r}: join its parts")
        self._sets = sets
        self._key = key

    def __contains__(self, element: object) -> bool:
        return self._sets._source()._contains(self._sets.name, self._key, element)

    def __iter__(self) -> Iterator[str]:
        return self._sets._scan(_KEYS, ((self._key,), None, None, None, False, 0))

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def add(self, value: str | bytes) -> None:
        """Puts an element in."""
        self._sets._write(_SET_ADD, self._key, value)

    def discard(self, value: str | bytes) -> None:
        """Takes an element out, if it is there."""
        self._sets._write(_SET_REMOVE, self._key, value)

    @classmethod
    def _from_iterable(cls, it: Iterable[Any]) -> Any:
        return set(it)

    def __repr__(self) -> str:
        return f"<meshsync set {set(self)!r}>"


class Sets(_core.Table, Past, Mapping[str, Elements]):
    """Sets of text, by key. A key without elements is an empty set."""

    space: Space

    def __getitem__(self, key: str | bytes) -> Elements:
        return Elements(self, key)

    def get(self, key: Any, default: Any = None) -> Any:
        """The set; `default` when it has no elements."""
        return Elements(self, key) if key in self else default

    def __repr__(self) -> str:
        return f"<meshsync sets {self.name!r}>"


class Fields(MutableMapping[str, Any]):
    """The fields of one map. Nodes that write different fields at the same time do not conflict."""

    def __init__(self, maps: Maps, path: tuple[str | bytes, ...]) -> None:
        self._maps = maps
        self._path = path

    def __getitem__(self, field: str) -> Any:
        value, _, _, kind = self._maps._source()._entry(self._maps.name, (*self._path, field))
        if kind < 0:
            raise KeyError(field)
        return Fields(self._maps, (*self._path, field)) if kind == 3 else value

    def __setitem__(self, field: str, value: Any) -> None:
        path = (*self._path, field)
        if not isinstance(value, Mapping):
            self._maps._put(path, value)
            return
        with self._maps.space.txn():
            self._maps._write(_DELETE, path)
            self._maps._write(_TOUCH, path)
            for name, item in value.items():
                Fields(self._maps, path)[name] = item

    def __delitem__(self, field: str) -> None:
        self[field]  # Raises when there is none.
        self._maps._write(_DELETE, (*self._path, field))

    def __iter__(self) -> Iterator[str]:
        return self._maps._scan(_KEYS, (self._path, None, None, None, False, 0))

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def due(self, field: str) -> datetime | None:
        """When the value of a field ends; None if it has no time to live."""
        return _due(self._maps, (*self._path, field))

    def plain(self) -> dict[str, Any]:
        """All fields, and those below, as dicts."""
        return {name: item.plain() if isinstance(item, Fields) else item
                for name, item in self.items()}

    def __repr__(self) -> str:
        return f"<meshsync map {self.plain()!r}>"


class Maps(_core.Table, Past, MutableMapping[str, Fields]):
    """Maps by key, whose fields are written one by one."""

    space: Space

    def __getitem__(self, key: str) -> Fields:
        return Fields(self, (key,))

    def get(self, key: Any, default: Any = None) -> Any:
        """The map; `default` when there is none."""
        return Fields(self, (key,)) if key in self else default

    def __setitem__(self, key: str, value: Mapping[str, Any]) -> None:
        fields = value.items()
        with self.space.txn():
            self._write(_DELETE, key)
            self._write(_TOUCH, key)
            for name, item in fields:
                Fields(self, (key,))[name] = item

    def __repr__(self) -> str:
        return f"<meshsync maps {self.name!r}>"
