# SPDX-License-Identifier: Apache-2.0
"""Presents the keys of a table as a tree of files and folders."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator
from typing import Any

from . import _core, _file_batch
from ._errors import Unsupported, WrongType
from ._file_batch import Batch, Path, Source, key_fits
from ._file_links import Links
from ._file_paths import KEY_PREFIX_BYTES, File, encoded
from ._files import Files, file_of
from ._node import Table
from ._values import from_us


def name_of(path: Path) -> str:
    return "/".join(filter(None, path))


def _head(path: str) -> bytes:
    return encoded(path)[:KEY_PREFIX_BYTES]


def _paths(table: Table, prefix: str, start: str) -> Iterator[str]:
    """Yield paths in order. Shortened keys are in that order only as far as their heads go."""
    def path_of(key: str) -> str:
        is_shortened = encoded(key).startswith(b"\1", KEY_PREFIX_BYTES)
        file = file_of(table.space.id, key, table.get(key)) if is_shortened else None
        return key if file is None else file.path

    for head, keys in itertools.groupby(
            table.keys(prefix=_head(prefix), start=_head(start) or None), _head):
        yield from keys if len(head) < KEY_PREFIX_BYTES else (
            path for path in sorted(map(path_of, keys), key=encoded)
            if path.startswith(prefix) and encoded(path) >= encoded(start))


class Folder:
    """One table in a snapshot, with the changes of the current transaction applied to it."""

    def __init__(self, table: Table | None, pending: Batch | None, timeout: float | None) -> None:
        self.table, self._pending, self._timeout = table, pending, timeout

    def _change(self, path: Path) -> _file_batch.Change | None:
        return None if self._pending is None else self._pending.changes.get(path)

    def real(self, path: Path) -> Path:
        """Return the file or folder to which symbolic links lead a path, or else the path."""
        table = self.table
        if table is None or _core.file_key(encoded(path.key)) is None:
            return path

        def find(name: str) -> File | None:
            if (change := self._change(path._replace(key=name))) is not None:
                return None if change.mode == "d" else File(name, change.size, None)
            key = _core.file_key(encoded(name))
            try:
                return None if key is None else file_of(table.space.id, key, table.get(key))
            except (WrongType, Unsupported):  # Such a value is no link.
                return None

        target = Links(
            find, lambda name: (File(key, 0, None) for key in self.keys(path._replace(key=name))),
            lambda link: Files(table.space, table.name, table._snapshot)._read(link, self._timeout)
        ).resolve(path.key)
        return path if target.error else path._replace(key=target.path)

    def content(self, path: Path) -> Source | None:
        change = self._change(path)
        if change is not None and change.mode != "a":
            return None if change.mode == "d" else _file_batch.joined(change.pieces)
        found = None if self.table is None else _file_batch.stored(self.table, path, self._timeout)
        if change is None:
            return found
        return _file_batch.joined([*([found.loaded()] if found else []), *change.pieces])

    def file(self, path: Path) -> dict[str, Any] | None:
        """Return the details of a file, or None if it does not exist."""
        try:
            content = self.content(path)
        except _file_batch.EmptyDirectory:
            return {"name": name_of(path), "size": 0, "type": "directory"}
        except WrongType:
            return {"name": name_of(path), "size": None, "type": "other"}
        if content is None:
            return None
        change = self._change(path)
        if change is not None or self.table is None:
            modified = change and change.at
        else:
            siblings = self.table._entry(path.stored_key, False)[1][1]
            modified = from_us((max(hlc for _, _, hlc in siblings) >> 16) * 1000)
        return {"name": name_of(path), "size": content.size, "type": "file", "mtime": modified}

    def keys(self, folder: Path, start: str = "") -> Iterator[str]:
        """Iterate over the keys below a folder, in order."""
        prefix = f"{folder.key}/" if folder.key else ""
        start = start or prefix
        found: Iterable[str] = ()
        if self.table is not None and key_fits(_head(start).decode(errors="surrogateescape")):
            found = _paths(self.table, prefix, start)
        if self._pending is None:
            return iter(found)
        return self._pending.keys(folder._replace(key=prefix), start, found)

    def children(self, folder: Path) -> Iterator[tuple[Path, bool]]:
        """Yield (path, is_folder) for each child of a folder, without scanning subfolders."""
        prefix = f"{folder.key}/" if folder.key else ""
        start, last = "", None
        while True:
            for key in self.keys(folder, start):
                name, below, _ = key[len(prefix):].partition("/")
                if name and name + below != last:  # Paths cannot name keys with "//".
                    yield folder._replace(key=prefix + name), bool(below)
                last = name + below
                if below and len(encoded(prefix + name)) < KEY_PREFIX_BYTES:
                    start = f"{prefix}{name}0"  # Skip the subfolder: "0" follows "/" in ASCII.
                    break
            else:
                return
