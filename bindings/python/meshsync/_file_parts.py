# SPDX-License-Identifier: Apache-2.0
"""Reads and finds the parts in which the fsspec file system stored large files before contents.

The key of such a file holds a manifest, and the same table has these hidden keys:

    /parts/UPLOAD-FILE/INDEX  A part. FILE is a hash of the file's key.
    /parts/discarded          Its history lists the uploads whose files were never committed.
"""

from __future__ import annotations

import contextlib
import hashlib
import itertools
from collections.abc import Callable, Iterable
from errno import EIO
from typing import Any

from ._errors import Forgotten, NotFound, WrongType
from ._space_base import SnapshotBase
from ._table import TableBase

PARTS_PREFIX = "/parts/"  # No listing shows keys that start with "/".
_PART_BYTES = 1 << 20
_ID = "meshsync.parts"


def is_manifest(value: Any) -> bool:
    return (isinstance(value, dict) and value.keys() == {_ID, "size"}
            and isinstance(value[_ID], str) and isinstance(value["size"], int)
            and value["size"] >= 0)


def reader(table: TableBase, key: str, manifest: dict[str, Any]) -> Callable[[int, int], bytes]:
    """Return a function that reads a range of a file, even after the table's snapshot is closed."""
    space, snapshot = table.space, table._snapshot
    version = space.version if snapshot is None else snapshot._name()

    def part(index: int) -> bytes:
        for at in (None, version):  # The file may have been replaced since.
            with (contextlib.suppress(NotFound, Forgotten, WrongType),
                  contextlib.closing(SnapshotBase(space, at)) as source,
                  TableBase._make(space, table.name, source, None).view(
                      f"{PARTS_PREFIX}{manifest[_ID]}/{index}") as data):
                if data.nbytes == min(_PART_BYTES, manifest["size"] - index * _PART_BYTES):
                    return bytes(data)
        raise OSError(EIO, f"part {index} of the file was deleted or damaged: open the file again, "
                      "or restore it with undo", key)

    def read(start: int, end: int) -> bytes:
        return b"".join(part(index)[max(start - index * _PART_BYTES, 0):end - index * _PART_BYTES]
                        for index in range(start // _PART_BYTES, -(-end // _PART_BYTES)))
    return read


def replaced(table: TableBase, keys: Iterable[str]) -> list[str]:
    """Return the keys of the parts that become unused when files are replaced or deleted."""
    if not list(table.keys(prefix=PARTS_PREFIX, limit=1)):
        return []
    return [part for key in keys for manifest in filter(is_manifest, table.entry(key).values)
            for part in table.keys(prefix=f"{PARTS_PREFIX}{manifest[_ID]}/")]


def ever(table: TableBase, tagged: Iterable[TableBase], key: str) -> list[str] | None:
    """Return the keys of the parts of all versions of a file, whether they are deleted or not.

    Returns None if this node has no trace of the file.
    """
    ending = f"-{hashlib.sha256(key.encode(errors='surrogatepass')).hexdigest()[:24]}/"
    found: set[str] = set()
    known = False
    for one in itertools.chain([table], tagged):  # A tag keeps values whose history is discarded.
        found.update(name for name in one.keys(prefix=PARTS_PREFIX) if ending in name)
        known = known or key in one
    for upload in {op.value for change in table.history(PARTS_PREFIX + "discarded")
                   for op in change.ops if op.kind == "put"}:
        names = (f"{PARTS_PREFIX}{upload}{ending}{index}" for index in itertools.count())
        found.update(itertools.takewhile(lambda name: next(table.history(name), None), names))
    for change in table.history(key):
        known = True
        for manifest in filter(is_manifest, (op.value for op in change.ops)):
            found.update(f"{PARTS_PREFIX}{manifest[_ID]}/{index}"
                         for index in range(-(-manifest["size"] // _PART_BYTES)))
    return sorted(found) if found or known else None
