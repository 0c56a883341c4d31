# SPDX-License-Identifier: Apache-2.0
"""Tracks the parts of large files, so that unused parts are deleted and all parts can be erased.

An upload is the set of parts that one commit of files needs in one table. It uses these keys:

    /parts/UPLOAD-FILE/INDEX     A part. FILE is a hash of the file's key.
    /parts/pending/STORE/UPLOAD  A marker with the start time. The commit of the files deletes it.
    /parts/discarded             Its history lists the uploads whose files were never committed.
"""

from __future__ import annotations

import contextlib
import hashlib
import itertools
import os
import secrets
import time
from collections.abc import Iterable, Iterator
from errno import EIO

from ._errors import Conflict, Error, NotFound
from ._node import Table

PARTS_PREFIX = "/parts/"  # No listing shows keys that start with "/".
_PENDING = PARTS_PREFIX + "pending/"
_DISCARDED = PARTS_PREFIX + "discarded"
# A writer that takes longer is presumed dead. If it is alive after all, its commit fails.
_UPLOAD_S_MAX = 24 * 3600
_DELETES_MAX = 16384  # A quarter of the ops of one commit.
_CANCELLED = 0  # As a start time, it lets anyone continue an interrupted discard().


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()[:24]


def _own_prefix(table: Table) -> str:
    """Return the prefix of the markers that this store may discard.

    Another store may have committed the files of its upload without this node knowing. That also
    applies to the original of a restored backup, which has the same ID but an older key file.
    """
    node, created = table.space.node, 0
    with contextlib.suppress(FileNotFoundError):
        created = os.stat(os.path.join(node.path, "identity.key")).st_mtime_ns
    return f"{_PENDING}{_hash(f'{node.id} {created}')}/"


class Upload:
    """An upload of this store: a new one, or the one that has the given marker."""

    def __init__(self, table: Table, marker: str | None = None) -> None:
        self._table = table
        self._marker = marker or _own_prefix(table) + secrets.token_hex(12)
        self._id = self._marker.rpartition("/")[2]

    def parts_id(self, key: str) -> str:
        return f"{self._id}-{_hash(key)}"

    def write(self, files: Iterable[tuple[str, Iterable[bytes]]]) -> None:
        """Store the marker, and then the parts of files given as (key, parts)."""
        self._table.update(itertools.chain([(self._marker, int(time.time()))], (
            (f"{PARTS_PREFIX}{self.parts_id(key)}/{index}", data)
            for key, parts in files for index, data in enumerate(parts))))

    def _cancel(self) -> bool:
        """Change the marker in a transaction that conflicts with any other that changes it."""
        seen = self._table.entry(self._marker)
        if seen.values:
            self._table.put(self._marker, _CANCELLED, if_seen=seen)
        return bool(seen.values)

    def finish(self) -> None:
        """Delete the marker in the transaction that commits the files."""
        if self._table.entry(self._marker).values == [_CANCELLED] or not self._cancel():
            raise OSError(EIO, "no file was changed, because the parts were removed while they "
                          "were being stored: write the files again")
        del self._table[self._marker]

    def _delete(self, keys: Iterable[str]) -> None:
        with self._table.space.txn(mass=not self._table.space._in_txn()):
            for key in keys:
                with contextlib.suppress(NotFound):
                    del self._table[key]

    def discard(self) -> None:
        """Delete the parts, unless the files have been committed."""
        try:
            with self._table.space.txn():
                if not self._cancel():
                    return
                self._table[_DISCARDED] = self._id
        except Conflict:
            return
        while keys := list(self._table.keys(prefix=f"{PARTS_PREFIX}{self._id}-",
                                            limit=_DELETES_MAX)):
            self._delete(keys)
        self._delete([self._marker, _DISCARDED])


def discard_stale(table: Table) -> None:
    """Delete the parts that killed writers left. After a failure, the next write tries again."""
    with contextlib.suppress(Error):
        for marker in list(table.keys(prefix=_own_prefix(table))):
            if any(isinstance(start, int) and time.time() - start > _UPLOAD_S_MAX
                   for start in table.entry(marker).values):
                Upload(table, marker).discard()


def visible_parts(table: Table, key: str) -> list[str]:
    """Return the keys of the parts that a table or its snapshot has of any version of a file."""
    ending = f"-{_hash(key)}/"
    return [name for name in table.keys(prefix=PARTS_PREFIX) if ending in name]


def unreferenced_parts(table: Table, key: str) -> Iterator[str]:
    """Yield the keys of a file's parts that its history may not refer to, for erasing them.

    This store's pending uploads of the file are discarded, so that they cannot commit without them.
    """
    def parts(upload: str) -> list[str]:
        names = (f"{PARTS_PREFIX}{upload}-{_hash(key)}/{index}" for index in itertools.count())
        return list(itertools.takewhile(lambda name: next(table.history(name), None), names))

    for marker in list(table.keys(prefix=_own_prefix(table))):
        if parts(marker.rpartition("/")[2]):
            Upload(table, marker).discard()
    yield from visible_parts(table, key)
    for upload in {op.value for change in table.history(_DISCARDED) for op in change.ops
                   if op.kind == "put"}:
        yield from parts(upload)
