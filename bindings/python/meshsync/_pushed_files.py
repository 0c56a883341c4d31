# SPDX-License-Identifier: Apache-2.0
"""Reads a pushed path at its version "main".

The table itself may hold half of a push, a detached version, or a mix of two pushes."""

from __future__ import annotations

import json
import os
import re
from typing import Any

from . import _core, _tags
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
_SHARE = "meshsync.share"
_FILES = "files"
_ID = re.compile(r"push-[0-9a-f]{16}")


def is_project(space: TxnMixin) -> bool:
    """Return whether each table of the space holds a pushed path."""
    if space._collection(_VERSIONS) is None or space._collection(_SHARE) is None:
        return False
    try:
        return any(json.loads(text)["format"] == "project"
                   for text in _values(space, _SHARE, "manifest"))
    except (ValueError, TypeError, KeyError):  # Any writer can forge it.
        return False


def is_pushed(space: TxnMixin, table: str = _FILES) -> bool:
    return space._collection(_VERSIONS) is not None if table == _FILES else is_project(space)


def stored(table: str, name: str) -> str:
    """Return the name that a tag, alias or key of a path has in its space."""
    return name if table in ("", _FILES) or _ID.fullmatch(name) else f"{table}:{name}"


def _values(space: TxnMixin, table: str, key: str) -> list[Any]:
    snapshot = SnapshotBase(space)
    try:
        return list(TableBase._make(space, table, snapshot, None).entry(key).values)
    finally:
        snapshot.close()


def main_of(space: TxnMixin, table: str = _FILES) -> str:
    """Return the tag that "main" names. Of several heads, the alias would silently pick one."""
    shown = space.name if table == _FILES else table
    ids = sorted({head for head in _values(space, _VERSIONS, stored(table, "head"))
                  if isinstance(head, str)})
    if not ids and table == _FILES and is_project(space):
        raise NotFound(f"each path of the project {space.name!r} has its own table and versions: "
                       'name one, as in files("images") or at("images:main")')
    if not ids:
        raise NotFound(f'this node has no version "main" of {shown!r} yet: sync or push first')
    if len(ids) > 1:
        raise Conflict(f"{' and '.join(ids)} of {shown!r} were pushed concurrently: name one, "
                       'or call meshsync.pull(path, at="main", merge=True) and push')
    tag = _tags.resolve(space, stored(table, MAIN))  # A member may have moved it back.
    return ids[0] if tag is None else tag.name


def exact(space: TxnMixin, version: str) -> str:
    """Replace the "main" of a pushed path with its tag."""
    table, _, name = version.rpartition(":")
    table = table or _FILES
    is_main = name == MAIN and version == stored(table, MAIN) and is_pushed(space, table)
    return main_of(space, table) if is_main else version


def check_own(space: TxnMixin, table: str, tag: str | None) -> None:
    """Refuse the version of another path, at which this one may hold half of a push."""
    if tag and is_project(space) and not (_core.path_has_version(space, table, tag)
                                          if _ID.fullmatch(tag) else tag.startswith(f"{table}:")):
        raise NotFound(f"{tag!r} is no version of {table!r}: meshsync.log() lists them")


class PushedFiles(Files):
    """Follows "main" from call to call, as other files follow their table."""

    _latest: tuple[tuple[int, str], Files] | None = None

    def __init__(self, space: TxnMixin, table: str) -> None:
        super().__init__(space, table, None)

    def _at(self, version: str | None) -> Files:
        return super()._at(version or main_of(self._space, self.name))

    def _fixed(self) -> Files:
        wanted, latest = (os.getpid(), main_of(self._space, self.name)), self._latest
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
