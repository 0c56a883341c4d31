# SPDX-License-Identifier: Apache-2.0
"""The methods of Table and ByColumn: reading, scanning, writing and bulk loading."""

from __future__ import annotations

import math
from collections.abc import (Callable, ItemsView, Iterable, Iterator, KeysView, Mapping,
                             MappingView, MutableMapping, ValuesView)
from contextlib import contextmanager
from datetime import datetime
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Any, NamedTuple, Self, cast

from . import _arguments, _core
from ._arguments import flag
from ._batches import ColumnBatches
from ._buffers import split_kind
from ._columns import BOTH, EXACT, PLAIN, Columns
from ._errors import Conflict, Error, Invalid, NotFound, Reason, Unsupported, WrongState, WrongType
from ._history import HistoryMixin, converter, stored_prefix
from ._lazy import LazySource
from ._node_base import VIEWS
from ._policy import Span, ttl_ms
from ._schema import Schema
from ._space_base import SnapshotBase, SpaceBase
from ._table_changes import ChangesMixin
from ._table_load import LoadMixin
from ._txn import TxnMixin
from ._values import from_us
from ._watch import Watch

if TYPE_CHECKING:
    import pandas
    import polars

Key = Any  # A str or bytes, a value of a typed key, or a tuple of them.
# These values match the enums of the library and the extension.
_REGISTER, _COUNTER, _SET, _MAP = 1, 2, 3, 4
_KEYS, _VALUES, _ITEMS = 0, 1, 2
_DELETE, _ADD, _SET_ADD, _SET_REMOVE, _TOUCH = 1, 2, 3, 4, 5
_IF_ANY, _IF_ABSENT, _IF_SEEN, _REPLACING_SEEN = 0, 1, 2, 3
_REPLACE, _UPDATE = 0, 1
_BATCH_ROWS_MAX = 2**32 - 1
_BATCH_BYTES, _SAMPLE_ROWS = 4 << 20, 32
_EXACT_BATCH_ROWS_MAX = 4096  # Later rows may be larger than those of the sample.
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


class _View(MappingView):
    """The keys, values or items of a range of a table."""

    _what: int

    def __init__(self, of: _core.Table, part: _Range) -> None:
        super().__init__(cast("TableBase", of))
        self._of, self._part = of, part

    def __iter__(self) -> Iterator[Any]:
        return self._of._scan(self._what, self._part)

    def __len__(self) -> int:
        return self._of._count(self._part)

    def __contains__(self, wanted: object) -> bool:
        return any(wanted == one for one in self)


class _Keys(_View, KeysView[Any]):
    _what = _KEYS

    def __contains__(self, key: object) -> bool:
        return key in self._of and (self._part == _EVERYTHING or super().__contains__(key))


class _Values(_View, ValuesView[Any]):
    _what = _VALUES


class _Items(_View, ItemsView[Any, Any]):
    _what = _ITEMS


def _range(table: _core.Table, prefix: Key, start: Key, stop: Key, reverse: bool,
           limit: int | None) -> _Range:
    """Build the range tuple that the extension's scans take."""
    start, stop = (None if bound is None else table._pack(bound, False) for bound in (start, stop))
    count = 0 if limit is None else min(_arguments.integer("limit", limit, 0), _arguments.U64_MAX)
    reverse = flag("reverse", reverse)
    # The library takes an empty bound and a limit of 0 for none, so give it an empty range.
    if (limit is not None and count == 0) or (stop in ("", b"") and not reverse):
        start = stop = b"\0"
    return (None, stored_prefix(table, prefix), start, stop, reverse, count)


def _refuse_options(other: object, more: Mapping[str, Any]) -> None:
    """Like dict.update(), update() takes keywords for keys, so it would store an option."""
    if (names := more.keys() & _WRITE_OPTIONS) and (not isinstance(other, tuple) or other):
        raise TypeError(f"update() has no option {min(names)!r}: call it within `with space.txn("
                        f"{min(names)}=...)`, or put a key of that name among the other values")


def _names(argument: str, names: Iterable[str] | None) -> tuple[str, ...] | None:
    return None if names is None else _arguments.texts(argument, names)


def _quarantined(table: _core.Table) -> list[Any]:
    """Return the stored keys of the values that the rules hide."""
    try:
        return [key for key, *_ in _core.quarantine(table)]
    except NotFound:
        return []


def _due(table: _core.Table, key: Key) -> datetime | None:
    due_ms = table._source()._due(table.name, table._pack(key, True))
    if due_ms is None:
        raise NotFound(repr(key))
    return from_us(min(due_ms, _LAST_MS) * 1000) if due_ms else None


@contextmanager
def keeping_expiry(space: SpaceBase, due_ms: int | None) -> Iterator[None]:
    """Give writes this expiry time, where 0 is never, unless the open transaction has a TTL."""
    txn = cast(_core.Txn, space._txn())
    given_ms = txn._ttl(0)
    try:
        if given_ms or due_ms is None:
            txn._ttl(given_ms)
        else:
            txn._ttl(0 if due_ms else ttl_ms(math.inf), due_ms)
        yield
    finally:
        txn._ttl(given_ms)


class _HiddenEdit(Exception):
    """A patch of a dict would discard what another node wrote."""


def _check_hidden_edits(key: Key, row: dict[str, Any], siblings: list[Any],
                        columns: dict[str, Any]) -> None:
    for other in siblings:
        patched = {**other, **columns} if isinstance(other, dict) else None
        if patched != row and repr(patched) != repr(row):  # NaN equals only in its text.
            raise _HiddenEdit(
                f"nodes wrote {key!r} concurrently, and this patch would discard an edit: call "
                "merge_conflicts(), or choose among table.entry(key).values and put() the row")


class TableBase(HistoryMixin, LoadMixin, ChangesMixin, MutableMapping[Any, Any]):
    """Base class of Table."""

    space: TxnMixin
    _merge: Callable[[list[Any]], Any] | None = None
    _given: Schema = ()

    @classmethod
    def _make(cls, space: TxnMixin, name: str, snapshot: SnapshotBase | None,
              merge: Callable[[list[Any]], Any] | None, columns: Schema = (), key: Schema = (),
              create: bool = False, widen: bool = False) -> Self:
        table = cls(space, name, snapshot, merge,
                    (columns, key, issubclass(cls, ByColumnBase), create, widen))
        table.space = space
        table._merge = merge
        table._snapshot = snapshot
        table._given = columns
        return table

    @property
    def columns_kinds(self) -> Schema | None:
        """The (name, type) pairs of the table's columns, or None if it has none.

        The columns of the schema that the table was opened with come first, in that order.
        """
        return cast(Schema, self._describe()[0].kinds) or None

    @property
    def key_kinds(self) -> Schema | None:
        """The (name, type) pairs of the typed key, or None if the keys are strings."""
        return cast(Schema, self._describe()[0].key) or None

    @property
    def clashes(self) -> dict[str, tuple[str, ...]]:
        """The columns that have several types, with those types.

        If the table has keys of several types, "key" maps to the types of the key in use. This
        reads all rows of a table that was once dropped.
        """
        columns, other_keys = converter(self.space, self.name, self._snapshot)._inspect()
        kinds: dict[str, list[str]] = {}
        for name, kind, _ in columns:
            kinds.setdefault(name, []).append(kind)
        clashes = {name: tuple(sorted(found)) for name, found in kinds.items() if len(found) > 1}
        if other_keys:
            clashes["key"] = tuple(kind for _, kind in self.key_kinds or ())
        return clashes

    def _columns_added(self) -> None:
        """Let assignments replace the columns that this object has just added."""
        self._describe(self._describe()[0].names)

    def __repr__(self) -> str:
        try:
            parts = (("key", self.key_kinds), ("columns", self.columns_kinds))
        except Error:  # For example, the node is closed.
            return f"<meshsync table {self.name!r}>"
        return (f"<meshsync table {self.name!r}"
                + "".join(f", {what} {dict(kinds)}" for what, kinds in parts if kinds) + ">")

    # Reading.

    def keys(self, *, prefix: Key = None, start: Key = None,
             stop: Key = None, reverse: bool = False,
             limit: int | None = None) -> KeysView[Any]:
        """Return a view of the keys, in order.

        Args:
            prefix: Include only keys with this prefix. For a typed key, a tuple gives the values of
                its first columns, as it may for `start` and `stop`.
            start: The inclusive lower bound.
            stop: The exclusive upper bound.
            reverse: Iterate in descending order.
            limit: The maximum number of keys, or None for all.
        """
        return _Keys(self, _range(self, prefix, start, stop, reverse, limit))

    def values(self, *, prefix: Key = None, start: Key = None,
               stop: Key = None, reverse: bool = False,
               limit: int | None = None) -> ValuesView[Any]:
        """Return a view of the values, in key order. The arguments are those of keys()."""
        return _Values(self, _range(self, prefix, start, stop, reverse, limit))

    def items(self, *, prefix: Key = None, start: Key = None,
              stop: Key = None, reverse: bool = False,
              limit: int | None = None) -> ItemsView[Any, Any]:
        """Return a view of the (key, value) pairs, in key order. See keys() for the arguments."""
        return _Items(self, _range(self, prefix, start, stop, reverse, limit))

    def entry(self, key: Key) -> Entry:
        """Return a key's value and its concurrent values, for use with put(if_seen=...)."""
        if self._describe()[1]:
            raise Unsupported(f"table {self.name} is stored by column and does not support "
                              "entry(): use space.conflicts() to find conflicting columns")
        value, (seen, siblings) = self._entry(key, True)
        return Entry(value, seen, [sibling[0] for sibling in siblings])

    def due(self, key: Key) -> datetime | None:
        """Return when the value at a key expires, or None if it has no TTL.

        A row that is stored by column expires with its last column. Pass (row, column) to get the
        expiry time of one column.
        """
        if not self._describe()[1] or isinstance(self._pack(key, True), tuple):
            return _due(self, key)
        ends = [_due(self, (key, name)) for name, value in self[key].items() if value is not None]
        return None if None in ends else max(filter(None, ends), default=None)

    def view(self, key: Key) -> memoryview:
        """Return a zero-copy memoryview of a bytes or str value.

        The view keeps its snapshot open. Call release() on it before closing the node. The view
        keeps its bytes in forked processes, which share one copy that is made at the first fork.
        """
        return _core.view(self, self._pack(key, True))

    def watch(self, *, prefix: Key = None, since: str | None = None) -> Watch:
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
        if (if_absent or if_seen is not None) and self._describe()[1]:
            raise Unsupported(f"table {self.name} is stored by column and does not support "
                              "if_absent or if_seen: use a table with packed rows, which is the "
                              "default (by_column=False)")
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
        version = self._put(key, value, _IF_ABSENT if if_absent else _IF_ANY)
        return self.space.version if version == "" else version  # No column may have changed.

    def patch(self, key: Key, columns: Mapping[str, Any], *, ttl: Span | None = None) -> str | None:
        """Change only the given columns of a row, creating the row if necessary.

        Concurrent calls on this node do not lose each other's columns. The arguments and the result
        are those of put().

        Raises:
            Conflict: 1,000 attempts lost to other commits, as in Space.transact().
        """
        if not isinstance(columns, Mapping):
            raise TypeError(f"columns must be a dict from column names to values, not {columns!r}")
        may_merge, attempt = not self.space._in_txn(), 1
        while True:
            try:
                with self.space.txn(ttl=ttl) as txn:
                    self._patch(key, dict(columns))
                return txn.version
            except Conflict:  # A patch has no condition, so the row changed after it was read.
                if self.space._in_txn() or not (
                        attempt := _core.Txn._retry(attempt, Reason.STALE_READ)):
                    raise
            except _HiddenEdit as hidden:
                if not may_merge:
                    raise WrongState(*hidden.args) from None
                may_merge = False
                self.merge_conflicts()

    def _patch(self, key: Key, columns: dict[str, Any]) -> None:
        has_columns = self.columns_kinds is not None
        if self._merge in (None, list):
            try:
                self._put(key, columns, _IF_ANY, b"", _UPDATE)
                return
            except Unsupported:
                if has_columns:
                    raise
        # The library has no Python merge function, and merges only dicts that can have stamps.
        row, (seen, siblings) = self._entry(key, True)
        due_ms = self._source()._due(self.name, self._pack(key, True))
        if not siblings:  # Correcting a quarantined row keeps its other columns.
            row, (seen, siblings) = self._entry(key, True, True)
        if siblings and not isinstance(row, dict):
            raise WrongType(f"the value at {key!r} is not a row: replace it with put()")
        row = {**(row or {}), **columns}
        if len(siblings) > 1 and self._reads_last_writer():
            _check_hidden_edits(key, row, [other[0] for other in siblings], columns)
        with keeping_expiry(self.space, due_ms):
            self._put(key, row, _IF_SEEN, seen, _UPDATE if has_columns else _REPLACE)

    def _reads_last_writer(self) -> bool:
        """Tell whether nothing but their order decides between concurrent values."""
        space: Any = self.space
        return (space._collection(self.name)["view"] == VIEWS["last"]
                and "x-prefer" not in (space.rules(self.name) or {}))

    def _fill_all(self, pairs: Iterable[Any]) -> None:
        """Write (key, value) pairs as Space._bulk() would, but in C."""
        outer = self.space._txn()
        rest = iter(pairs)
        pair = None
        while outer is None:
            with self.space.txn() as txn:
                pair = self._fill(cast(_core.Txn, txn._core), rest, pair)
            if pair is None:
                return
        with self.space.txn():
            while (pair := self._fill(outer, rest, None)) is not None:
                self._put(pair[0], pair[1])  # Raises Limit: the caller's transaction is full.

    def update(self, other: Any = (), /, **more: Any) -> None:
        """Write many keys, like dict.update().

        The writes are batched into as few transactions as possible. Each transaction is atomic, but
        the call as a whole is atomic only inside `with space.txn()`.
        """
        _refuse_options(other, more)
        pairs = other.items() if isinstance(other, Mapping) or hasattr(other, "items") else other
        self._fill_all(chain(pairs, more.items()) if more else pairs)

    # Columnar access.

    @contextmanager
    def _noting_schema(self) -> Iterator[None]:
        try:
            yield
        except WrongType as error:
            if self.columns_kinds is None:
                error.args = (f"{error.args[0]} (the table has no schema)",)
            raise

    def _columns(self, part: _Range | list[Key], names: Iterable[str] | None,
                 layouts: int = BOTH) -> Columns:
        with self._noting_schema():
            found, exact = _core.columns(self, part, _names("names", names), layouts)
        return Columns(found, self.name, self._describe()[0].key, exact)

    def _stream(self, part: _Range, names: Iterable[str] | None, rows: int,
                layouts: int) -> tuple[object, object]:
        with self._noting_schema():
            return _core.stream(self, part, _names("names", names), layouts, rows)

    def columns(self, *, names: Iterable[str] | None = None, prefix: Key = None, start: Key = None,
                stop: Key = None, limit: int | None = None) -> Columns:
        """Read rows in columnar form, for numpy and Arrow.

        `names` selects the columns to read besides the key. See keys() for the other arguments.
        """
        return self._columns(_range(self, prefix, start, stop, False, limit), names)

    def gather(self, keys: Iterable[Key], out: Any = None, *,
               names: Iterable[str] | None = None) -> Any:
        """Read the rows of the given keys in columnar form, in the order given.

        An absent key yields a row of missing values.

        Args:
            keys: The keys to read.
            out: A numpy array with one row for each key, to copy the columns into side by side. A
                vector takes one place for each element.
            names: The columns to read. The default is all, or with `out` the columns that the table
                was opened with, unless `out` has room for all.

        Returns:
            `out` if it was given, and a Columns object otherwise.
        """
        if out is not None and names is None:
            described = self._describe()[0]
            width = sum(math.prod(split_kind(kind)[1]) for _, kind in described.kinds)
            names = described.known if math.prod(out.shape[1:]) < width else None
        found = self._columns(_arguments.items("keys", keys), names, BOTH if out is None else PLAIN)
        return found if out is None else found._copy_into(out)

    def batches(self, rows: int | None = None, *, names: Iterable[str] | None = None,
                prefix: Key = None, start: Key = None, stop: Key = None,
                limit: int | None = None) -> ColumnBatches:
        """Read what columns() would return in batches, so that a table need not fit in memory.

        All batches have the same columns, and show the table as it is at this call. `rows` is the
        size of each batch but the last. By default, batches have up to about 4 MiB.
        Inside a transaction, the call reads all batches at once.
        """
        size = 0 if rows is None else _arguments.integer("rows", rows, 1, _BATCH_ROWS_MAX)
        part = _range(self, prefix, start, stop, False, limit)
        names = _names("names", names)
        if not size and self._is_exact():  # The batches of its two layouts must have equal lengths.
            first = self._columns((*part[:5], _SAMPLE_ROWS), names, PLAIN)
            used = sum(first._buffers(name).nbytes for name in first)
            size = min(_BATCH_BYTES * first.rows // (used + 1) + 1, _EXACT_BATCH_ROWS_MAX)
        return ColumnBatches(self, partial(self._stream, part, names, size))

    def lazy(self, *, prefix: Key = None, start: Key = None, stop: Key = None) -> polars.LazyFrame:
        """Return a polars LazyFrame that reads only the columns and keys that a query needs.

        DuckDB can query the frame too. It has the columns that the table has now, and each scan
        reads the latest committed rows. Inside a transaction, it holds a copy of the rows that the
        transaction sees. See keys() for the arguments.
        """
        part = _range(self, prefix, start, stop, False, None)
        if self._snapshot is None and self.space._in_txn():
            return self._columns(part, None, EXACT).to_polars().lazy()
        return LazySource(self, part).frame()

    def to_polars(self, columns: Iterable[str] | None = None) -> polars.DataFrame:
        """Return all rows as a polars DataFrame, with the key and all or the given columns."""
        return self._columns(_EVERYTHING, _names("columns", columns), EXACT).to_polars()

    def to_pandas(self, columns: Iterable[str] | None = None) -> pandas.DataFrame:
        """Return all rows as a pandas DataFrame, indexed by key, with all or the given columns."""
        return self.columns(names=_names("columns", columns)).to_pandas()

    def to_arrow(self, columns: Iterable[str] | None = None) -> Any:
        """Return all rows as a pyarrow Table, with the key and all or the given columns."""
        names = _names("columns", columns)
        import pyarrow

        return pyarrow.table(self._columns(_EVERYTHING, names, EXACT))

    def __iter__(self) -> Iterator[Any]:
        # These constructors prefer a mapping to its Arrow stream, and offer no hook to change that.
        if (library := _arguments.frame_library()) and (
                self.columns_kinds or isinstance(next(iter(self.values(limit=1)), None), Mapping)):
            raise TypeError(f"{library}.DataFrame() takes table {self.name} for a mapping, and "
                            f"does not return its rows: use table.to_{library}()")
        return _core.Table.__iter__(self)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        # Programs may read this stream after closing the node.
        return _core.stream_keep(self._stream(_EVERYTHING, None, 0, EXACT)[1])

    def clear(self) -> None:
        """Delete all keys that currently exist, including those in quarantine."""
        stored = _core.Table(self.space, self.name, self._snapshot, None, None)
        self.space._bulk(lambda key: stored._write(_DELETE, key),
                         [*(stored if self else ()), *_quarantined(stored)])

    def __bool__(self) -> bool:
        return self._count((None, None, None, None, False, 1)) > 0


class ByColumnBase(TableBase):
    """Base class of ByColumn. The library decides how each row is stored."""
