# SPDX-License-Identifier: Apache-2.0
"""Opens a table at a tag for publish() and to_dask(), and identifies the rows that it has there."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any, NamedTuple

from . import _arguments, _tags
from ._columns import Columns
from ._errors import Conflict, Invalid, NotFound, WrongState, WrongType
from ._history import converter
from ._table import TableBase


class Tagged(NamedTuple):
    """The selected columns of a table at a tag."""

    table: Any
    tag: _tags.Tag
    names: tuple[str, ...] | None
    sample: Columns
    """The first row, if there is one. It has the names and types that fit all rows."""

    def batches(self, rows: int | None = None) -> Iterator[Columns]:
        """Read the table. An empty one has one batch, which gives its columns."""
        with self.table.batches(rows, names=self.names) as batches:
            yield from batches if self.sample.rows else [self.sample]

    def check_tag(self) -> None:
        """Fail unless the tag still names the data that was read."""
        now = _tags.resolve(self.table.space, self.tag.name)
        if now is None or now.digest != self.tag.digest:
            raise _moved(self.tag.name)


def _moved(tag: str) -> Conflict:
    return Conflict(f"the tag {tag!r} was deleted or given to other data after it was opened: "
                    "open it again, or use another tag")


def _open_at(table: Any, tag: str, cleanup: ExitStack) -> Any:
    """Open a live table at a tag."""
    if table._snapshot is not None:
        raise Invalid("tag does not apply to the table of a snapshot: leave it out")
    if _tags.resolve(table.space, _arguments.text("tag", tag)) is None:
        raise NotFound(f"this node has no tag {tag!r}, or two nodes gave that name to different "
                       "data: see space.tags()")
    found = cleanup.enter_context(table.space.at(tag))[table.name]
    if not isinstance(found, TableBase):
        raise WrongType(f"{table.name!r} is not a table at the tag {tag!r}: use another tag")
    # The schema with which the table was opened decides between the types of a clash.
    chosen = tuple(pair for pair in table._given if pair[0] in found._describe()[0].clashes)
    return found._make(table.space, table.name, found._snapshot, found._merge,
                       chosen) if chosen else found


@contextmanager
def tagged(table: Any, tag: str | None, names: tuple[str, ...] | None,
           call: str) -> Iterator[Tagged]:
    """Open a table at the given tag, or at the tag of its snapshot."""
    if table.space._in_txn():
        raise WrongState(f"{call} cannot be part of a transaction: call it outside "
                         "`with space.txn()`")
    with ExitStack() as cleanup:
        table = table if tag is None else _open_at(table, tag, cleanup)
        snapshot = table._snapshot
        if snapshot is None or not snapshot.tag:
            raise Invalid(f"{call} needs a tag, because only a tag has the same rows on every "
                          'node: call space.tag("v1"), and pass tag="v1"')
        found = _tags.resolve(table.space, snapshot.tag)
        if found is None or found.digest != snapshot.digest:
            raise _moved(snapshot.tag)
        described = converter(table.space, table.name, snapshot)._describe()[0]
        if not (table or described.names or described.key):
            raise NotFound(f"table {table.name} has neither rows nor columns at the tag "
                           f"{found.name!r}: use a later tag")
        with table.batches(1, names=names) as batches:
            sample = next(batches, None) or table.columns(names=names)
        yield Tagged(table, found, names, sample)


def key_at(batch: Columns, row: int) -> Any:
    """Return the key of a row, as keys() would."""
    columns = (batch._buffers(name) for name in batch.key_names)
    key = tuple((one if batch._typed_key else one._replace(kind="str")).objects([row])[0]
                for one in columns)
    return key if len(key) > 1 else key[0]
