# SPDX-License-Identifier: Apache-2.0
"""Reads a pushed path at its version "main".

The table itself may hold half of a push, a detached version, or a mix of two pushes."""

from __future__ import annotations

import os

from . import _tags
from ._contents import LocalPath
from ._errors import Conflict, Invalid, NotFound, ReadOnly
from ._files import Files
from ._space_base import SnapshotBase
from ._table import TableBase
from ._txn import TxnMixin
from ._values import Content

MAIN = "main"
READ_ONLY = "only a push can change a pushed path: edit a local copy, and call meshsync.push()"
_VERSIONS = "meshsync.versions"
_FILES = "files"


def is_pushed(space: TxnMixin, table: str = _FILES) -> bool:
    return table == _FILES and space._collection(_VERSIONS) is not None


def main_of(space: TxnMixin) -> str:
    """Return the tag that "main" names. Of several heads, the alias would silently pick one."""
    snapshot = SnapshotBase(space)
    try:
        heads = TableBase._make(space, _VERSIONS, snapshot, None).entry("head").values
    finally:
        snapshot.close()
    ids = sorted({head for head in heads if isinstance(head, str)})
    if not ids:
        raise NotFound(f'this node has no version "main" of {space.name!r} yet: sync or push first')
    if len(ids) > 1:
        raise Conflict(f"{' and '.join(ids)} of {space.name!r} were pushed concurrently: name one, "
                       'or call meshsync.pull(path, at="main", merge=True) and push')
    tag = _tags.resolve(space, MAIN)  # A member may have moved it back.
    return ids[0] if tag is None else tag.name


class PushedFiles(Files):
    """Follows "main" from call to call, as other files follow their table."""

    _latest: tuple[tuple[int, str], Files] | None = None

    def __init__(self, space: TxnMixin) -> None:
        super().__init__(space, _FILES, None)

    def _at(self, version: str | None) -> Files:
        return super()._at(version or main_of(self._space))

    def _fixed(self) -> Files:
        wanted, latest = (os.getpid(), main_of(self._space)), self._latest
        if latest is None or latest[0] != wanted:
            latest = self._latest = wanted, self._at(wanted[1])
        return latest[1]

    @property
    def _table(self) -> TableBase:
        return self._fixed()._table

    def _check_writable(self) -> None:
        raise ReadOnly(READ_ONLY)

    def ready(self, path: LocalPath) -> Content:
        raise Invalid("ready() does not apply to a pushed path: call checkout() or meshsync.pull()")
