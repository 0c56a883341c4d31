# SPDX-License-Identifier: Apache-2.0
"""The iterator that Table.batches() returns."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Self

from . import _core
from ._arguments import frame_library
from ._columns import BOTH, EXACT, Columns
from ._errors import WrongState


class ColumnBatches(Iterator[Columns]):
    """The rows of one snapshot, as a sequence of Columns objects. See Table.batches().

    Instead of iterating, you can pass the object to DuckDB, polars or pyarrow. Each of their reads
    then takes a new snapshot, as it does for the table itself.
    """

    def __init__(self, table: _core.Table,
                 open_stream: Callable[[int], tuple[object, object]]) -> None:
        self._open = open_stream
        self._stream: tuple[object, object] | None = open_stream(BOTH)
        self._name, self._key = table.name, table._describe()[0].key
        self._used = False

    def __iter__(self) -> Self:
        if frame_library() == "pandas":
            raise TypeError("pandas.DataFrame() would take each batch for a row: call to_pandas() "
                            "on the table or on each batch")
        return self

    def __next__(self) -> Columns:
        self._used = True
        stream = self._stream
        if stream is None:
            raise WrongState("the batches were closed or passed on: call batches() again")
        batch = _core.stream_read(stream[0], True)
        exact = batch if stream[1] is stream[0] else _core.stream_read(stream[1], True)
        if len(batch) == 0:
            raise StopIteration
        return Columns(batch, self._name, self._key, exact)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        if self._used:
            raise WrongState("the batches were closed or partly read: call batches() again")
        self._stream = None
        return self._open(EXACT)[1]

    def close(self) -> None:
        """Release the snapshot. Reaching the end or dropping the object also does this."""
        self._stream, self._used = None, True

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
