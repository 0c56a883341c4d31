# SPDX-License-Identifier: Apache-2.0
"""Table.lazy(): a polars source that reads only the columns and keys that a query needs."""

from __future__ import annotations

from collections.abc import Iterator
from contextvars import Context
from typing import TYPE_CHECKING, Any

from . import _core
from ._columns import Columns
from ._errors import WrongType
from ._key_ranges import ALL_KEYS, KeyRange, key_ranges

if TYPE_CHECKING:
    import polars


def _stored(key: str | bytes | None) -> bytes:
    return key.encode("utf-8", "surrogateescape") if isinstance(key, str) else key or b""


class LazySource:
    """Reads a range of a table for polars, with the columns that it had at the start."""

    def __init__(self, table: Any, part: tuple[Any, ...]) -> None:
        self._prefix, self._start, self._stop = map(_stored, part[1:4])
        header = _core.stream_read(table._stream(part, None, 1), False)
        self._key = table.key_kinds or ()
        empty = Columns(header, table.name, self._key)
        self._empty, self._kinds = empty.to_polars(), set(header.kinds)
        self.schema = self._empty.schema
        self._key_types = {name: self.schema[name] for name in empty.key_names}
        # Keys of another type lie outside the ranges, even if their values are equal.
        self._seeks = not self._key or "key" not in table.clashes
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

    def _pack(self, values: list[Any], upper: bool) -> bytes:
        if self._key:
            return bytes(self._table._pack(tuple(values), False))
        return _stored(values[0]) + b"\0" * upper

    def _frames(self, ranges: list[KeyRange], names: list[str],
                limit: int) -> Iterator[polars.DataFrame]:
        table = self._table
        if len(ranges) > 1 and table._snapshot is None:
            table = self._reopen(_core.Snapshot(table.space, None, True), table._given)
        for start, stop in ranges:
            part = (None, self._prefix, max(start, self._start),
                    min(stop or self._stop, self._stop or stop), False, limit)
            # polars chooses the thread, so the read must not depend on that thread's transaction.
            stream = Context().run(table._stream, part, names, 0)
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
        ranges = [] if limit == 0 else [ALL_KEYS]
        if predicate is not None and limit is None and self._seeks:  # The limit applies first.
            ranges = key_ranges(predicate, self._key_types, self._pack)
        frame = None
        for frame in self._frames(ranges, list(needed), limit or 0):
            found = frame if predicate is None else frame.filter(predicate)
            yield found if found.columns == wanted else found[:, wanted]
        if frame is None:
            yield self._empty[:, wanted]
