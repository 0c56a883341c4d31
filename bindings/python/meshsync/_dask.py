# SPDX-License-Identifier: Apache-2.0
"""Table.to_dask(): workers read key ranges of a tag from their own replicas.

A tag's digest cannot show that a replica has erased a row or merges conflicts differently. The
caller therefore hashes each range, and a worker returns only rows that have that hash.
"""

from __future__ import annotations

import os
import socket
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from . import _tags
from ._columns import Columns
from ._deadline import Deadline
from ._errors import Busy, Conflict, Error, NotFound, SecretError, Timeout
from ._freeze import RowDigest
from ._node_base import Merge, NodeBase
from ._optional import require
from ._schema import Schema
from ._secrets import Location
from ._tagged import Tagged, key_at

Replica = str | os.PathLike[str] | Callable[[], Any]

_PARTITION_BYTES = 64 << 20  # A worker holds several partitions, and each task has a fixed cost.
_POLL_S = 0.05


class _Range(NamedTuple):
    start: Any
    stop: Any
    digests: dict[str, str]


def _frame(batch: Columns, schema: Any, names: Sequence[str]) -> Any:
    """Convert to Arrow-backed dtypes, which are exact and do not depend on a partition's rows."""
    pyarrow, pandas = require("pyarrow", "to_dask()"), require("pandas", "to_dask()")
    rows = pyarrow.table(batch._plain())
    return pandas.DataFrame({name: pandas.arrays.ArrowExtensionArray(
        rows[name].cast(schema.field(name).type)) for name in names}, pandas.RangeIndex(batch.rows))


def _plain(pyarrow: Any, found: Any) -> Any:
    """Return the type that Dask can work with. It knows neither JSON nor 16-bit floats."""
    types = pyarrow.types
    if types.is_large_list(found) or types.is_fixed_size_list(found):
        return pyarrow.large_list(_plain(pyarrow, found.value_type))
    return pyarrow.float32() if types.is_float16(found) else getattr(found, "storage_type", found)


@dataclass(frozen=True)
class _Reader:
    """What a worker needs to read a range. It is pickled, and holds no secret."""

    open: Callable[[Any], Any]
    replica: Replica | Location
    space_id: str
    table: str
    tag: _tags.Tag
    erased: str
    """The version of the caller's last erasure, or ""."""
    merge: Merge | None
    kinds: Schema
    schema: Any
    timeout: float | None

    def _arrived(self, node: Any) -> Any:
        """Open the tag. Raises Busy as long as the replica lacks something."""
        spaces = (node.space(name, create=False) for name in node.spaces())
        space = next((one for one in spaces if one.id == self.space_id), None)
        if space is None:
            raise Busy("it has not joined the space")
        for version, what in ((self.tag.version, "the tag"), (self.erased, "an erasure")):
            if version and space._wait(version, 0, False, 0) is not None:
                raise Busy(f"it has not received {what}")
        found = _tags.resolve(space, self.tag.name)
        if found is None or found.digest != self.tag.digest:
            raise Conflict(f"the tag {self.tag.name!r} was deleted or given to other data: call "
                           "to_dask() again")
        return space.at(self.tag.name)

    def _wait(self, node: Any) -> Any:
        deadline = Deadline(lambda _: node.stats()["transfer_idle_ms"], self.timeout)
        while True:
            try:
                return self._arrived(node)
            except Busy as error:
                if not deadline.left():
                    raise Timeout(f"cannot read the tag {self.tag.name!r} after {deadline}, "
                                  f"because {error}: run its node, or raise timeout") from None
            time.sleep(_POLL_S)

    def _read(self, node: Any, part: _Range, names: Sequence[str]) -> Columns:
        with self._wait(node) as snapshot:
            table = snapshot[self.table]
            # Types that are inferred from rows would otherwise differ between ranges.
            table = table._make(table.space, self.table, snapshot, self.merge, self.kinds)
            batch: Columns = table.columns(names=names, start=part.start, stop=part.stop)
        found = RowDigest()
        found.add(batch)
        for name, digest in found.column_digests().items():
            if digest != part.digests[name]:
                raise Conflict(
                    f"column {name!r} of table {self.table} differs from the caller's at the tag "
                    f"{self.tag.name!r}: after an erasure, call to_dask() again, and otherwise "
                    "run `meshnode verify` on both nodes")
        return batch

    def __call__(self, part: _Range, columns: Sequence[str] | None = None) -> Any:
        names = self.schema.names if columns is None else list(columns)
        node = self.replica() if callable(self.replica) else self.replica
        where = node.path if isinstance(node, NodeBase) else os.fspath(node)
        try:
            if not isinstance(node, NodeBase):
                if not os.path.isdir(os.path.expanduser(where)):
                    raise NotFound("the folder does not exist: tell to_dask() where each worker's "
                                   "node is, with replica=")
                node = self.open(node)
            return _frame(self._read(node, part, names), self.schema, names)
        except Error as error:
            error.args = (f"the replica {where} on {socket.gethostname()}: {error.args[0]}",)
            if isinstance(error, SecretError):
                error.add_note("give to_dask() a function that opens the node on the worker: "
                               "replica=lambda: ms.open(folder, read_only=True, secret_file=...)")
            raise


def _ranges(source: Tagged, rows: int | None) -> Iterator[_Range]:
    """Cut the table into ranges that together cover all possible keys."""
    pyarrow = require("pyarrow", "to_dask()")
    start, digest, size = None, RowDigest(), 0
    for batch in source.batches(rows):
        if digest.rows and (rows is not None or size >= _PARTITION_BYTES):
            stop = key_at(batch, 0)
            yield _Range(start, stop, digest.column_digests())
            start, digest, size = stop, RowDigest(), 0
        digest.add(batch)
        size += pyarrow.table(batch).nbytes
    yield _Range(start, None, digest.column_digests())


def to_dask(source: Tagged, replica: Replica | None, rows: int | None,
            timeout: float | None) -> Any:
    """Return a Dask DataFrame with one partition for each range."""
    pyarrow = require("pyarrow", "to_dask()")
    frames = require("dask.dataframe", "to_dask()", '"dask[dataframe]"')
    table, sample = source.table, source.sample
    node = table.space.node
    zoned = {field.name: field.type for field in pyarrow.table(sample).schema
             if pyarrow.types.is_timestamp(field.type)}
    schema = pyarrow.schema((field.name, zoned.get(field.name) or _plain(pyarrow, field.type))
                            for field in pyarrow.table(sample._plain()).schema)
    kinds = tuple((name, sample.kind(name)) for name in sample if name not in sample.key_names)
    ranges = list(_ranges(source, rows))
    source.check_tag()
    with table.space._unnamed_snapshot() as now:
        erased = now._erased()
    reader = _Reader(node._open_reader, node._location if replica is None else replica,
                     table.space.id, table.name, source.tag, erased, table._merge, kinds, schema,
                     timeout)
    return frames.from_map(reader, ranges, meta=_frame(sample, schema, schema.names).iloc[:0],
                           label="read-meshsync", enforce_metadata=False)
