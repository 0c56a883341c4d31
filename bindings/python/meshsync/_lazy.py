# SPDX-License-Identifier: Apache-2.0
"""Table.lazy(): a polars source that reads only the columns and keys that a query needs."""

from __future__ import annotations

from collections.abc import Iterator
from contextvars import Context
from functools import partial
from typing import TYPE_CHECKING, Any

from . import _core
from ._columns import BOTH, EXACT, Columns
from ._errors import WrongType
from ._key_ranges import ALL_KEYS, KeyRange, key_ranges

if TYPE_CHECKING:
    import polars


def _stored(key: str | bytes | None) -> bytes:
    return key.encode("utf-8", "surrogateescape") if isinstance(key, str) else key or b""


def _pack(table: Any, checked: set[tuple[Any, ...]], values: list[Any], upper: bool) -> bytes:
    """Encode a bound. Raises WrongType if keys of another type could lie on its wrong side."""
    if not table.key_kinds:
        return _stored(values[0]) + b"\0" * upper
    for prefix in {tuple(values[:count]) for count in range(len(values))} - checked:
        checked.add(prefix)
        for reverse in (False, True):  # Keys sort by type first, so the two ends tell.
            for key in table.keys(prefix=prefix or None, reverse=reverse, limit=1):
                if table._pack(key, True) is key:  # It was returned in its stored form.
                    raise WrongType("the table has keys of several types")
    return bytes(table._pack(tuple(values), False))


class LazySource:
    """Reads a range of a table for polars, with the columns that it had at the start."""

    def __init__(self, table: Any, part: tuple[Any, ...]) -> None:
        self._prefix, self._start, self._stop = map(_stored, part[1:4])
        header, exact = (_core.stream_read(one, False)
                         for one in table._stream(part, None, 1, BOTH))
        self._key = table.key_kinds or ()
        empty = Columns(header, table.name, self._key, exact)
        self._empty, self._kinds = empty.to_polars(), set(header.kinds)
        self.schema = self._empty.schema
        self._key_types = {name: self.schema[name] for name in empty.key_names}
        self._table = table
        columns = header.kinds[len(empty.key_names):]
        if not dict(columns).keys() <= dict(table.columns_kinds or ()).keys():
            # Inferred types would otherwise depend on the rows that a query selects.
            self._table = self._reopen(table._snapshot, columns)

    def frame(self) -> polars.LazyFrame:
        """Return a frame that scans this source."""
        from polars.io.plugins import register_io_source

        return register_io_source(self, schema=self.schema)

    def _reopen(self, snapshot: Any, columns: Any) -> Any:
        table = self._table
        return table._make(table.space, table.name, snapshot, table._merge, columns, self._key)

    def _plan(self, predicate: polars.Expr | None) -> tuple[Any, list[KeyRange]]:
        """Return the table in one snapshot, and the ranges that hold its matching rows."""
        table = self._table
        if (table.key_kinds or self._key) != self._key:
            raise WrongType(f"the key of table {table.name} has changed: call lazy() again")
        if predicate is None:
            return table, [ALL_KEYS]
        if table._snapshot is None:
            table = self._reopen(_core.Snapshot(table.space, None, True), table._given)
        return table, key_ranges(predicate, self._key_types, partial(_pack, table, set()))

    def _frames(self, predicate: polars.Expr | None, names: list[str],
                limit: int | None) -> Iterator[polars.DataFrame]:
        if limit == 0:
            return
        # polars chooses the thread, so the read must not depend on that thread's transaction.
        context = Context()
        table, ranges = context.run(self._plan, None if limit else predicate)  # A limit goes first.
        for start, stop in ranges:
            part = (None, self._prefix, max(start, self._start),
                    min(stop or self._stop, self._stop or stop), False, limit or 0)
            stream = context.run(table._stream, part, names, 0, EXACT)[1]
            while len(batch := _core.stream_read(stream, True)):
                frame = Columns(batch, table.name, self._key).to_polars()
                yield frame if self._kinds.issuperset(batch.kinds) else self._conform(frame)

    def _conform(self, frame: polars.DataFrame) -> polars.DataFrame:
        import polars

        for name, dtype in frame.schema.items():
            if name == "key" and not self._key and self.schema[name] == polars.Binary:
                frame = frame.cast({name: polars.Binary})
            elif dtype != self.schema.get(name):
                raise WrongType(f"column {name!r} of table {self._table.name} has changed its "
                                "type: call lazy() again")
        return frame

    def __call__(self, columns: list[str] | None, predicate: polars.Expr | None,
                 limit: int | None, batch_size: int | None) -> Iterator[polars.DataFrame]:
        wanted = list(self.schema) if columns is None else columns
        needed = dict.fromkeys(wanted + ([] if predicate is None else predicate.meta.root_names()))
        frame = None
        for frame in self._frames(predicate, list(needed), limit):
            found = frame if predicate is None else frame.filter(predicate)
            found = found if wanted else found.drop("*")  # An empty selection has no rows.
            yield found if found.columns == wanted else found[:, wanted]
        if frame is None:
            yield self._empty[:, wanted]
