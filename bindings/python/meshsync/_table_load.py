# SPDX-License-Identifier: Apache-2.0
"""Table.load(): checks the arguments, and writes the rows of the input."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Unpack

from . import _arguments, _core
from ._arguments import flag
from ._errors import Invalid, ReadOnly
from ._load import Progress, keyed, progress_reporter, source_of
from ._policy import Span
from ._schema import Schema, columns_of, reconcile
from ._space_base import SnapshotBase
from ._txn import LineageArgs, TxnMixin


class LoadMixin(_core.Table):
    """Adds load() to Table."""

    space: TxnMixin
    columns_kinds: Schema | None
    _snapshot: SnapshotBase | None
    _fill_all: Callable[..., int]

    def load(self, frame: Any, key: str | Sequence[str] | Callable[[dict[str, Any]], str], *,
             progress: Progress = False, ttl: Span | None = None,
             **said: Unpack[LineageArgs]) -> int:
        """Bulk-load rows, and return how many were written.

        A table without a schema adopts the schema of the input. Like update(), the call may use
        several transactions.

        Args:
            frame: A pandas or polars DataFrame, an Arrow table, the path of a CSV file, a dict of
                columns or an iterable of dicts.
            key: The name of the key column, a list of columns whose values are joined with "/", or
                a function that returns the key of a row. Key columns are stored as columns only if
                the schema has them.
            progress: True to show progress, or a function that receives the number of rows written
                and the total.
            ttl: How long until the rows expire.
            **said: `why`, `job`, `run`, `inputs` and `notes` for each transaction. See Space.txn().
        """
        if self._snapshot is not None or self.space.node.read_only:
            raise ReadOnly("cannot load into a snapshot or a read-only node: use space.table(name) "
                           "on a writable node")
        if isinstance(key, (set, frozenset)) and len(key) > 1:
            raise TypeError("key is a set, whose order differs from run to run: pass a list")
        if not callable(key) and not (key := _arguments.texts("key", key)):
            raise Invalid("key is empty, so all rows would get the same key: name a column")
        if not callable(progress):
            progress = flag("progress", progress)
        self.space.txn(ttl=ttl, **said)._validate()  # Fail before a schema is stored.
        source = source_of(frame, self.columns_kinds)
        parts = set() if callable(key) else set(key)
        if parts - set(source.names):
            raise Invalid(f"the input has no column {sorted(parts - set(source.names))}: its "
                          f"columns are {source.names}")
        if self.columns_kinds is None:
            if source.kinds is None:
                raise Invalid("cannot infer the column types of the input: open the table with a "
                              "schema")
            wanted = columns_of({name: kind for name, kind in source.kinds.items()
                                 if name not in parts})
            columns = reconcile(self.space, self.name, wanted) or wanted
            self._schema(columns)
            self.columns_kinds = columns
        unknown = set(source.names) - parts - {name for name, _ in self.columns_kinds}
        if unknown:
            raise Invalid(f"table {self.name} has no columns for {sorted(unknown)}: leave them "
                          "out, or add them to the end of its schema")
        return self._fill_all(keyed(source, key, self.columns_kinds),
                              progress_reporter(progress, source.total), ttl, **said)
