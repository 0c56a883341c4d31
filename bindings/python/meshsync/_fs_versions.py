# SPDX-License-Identifier: Apache-2.0
"""The versions of pushed paths that URLs stand for. workcopy_read.h has the rule."""

from __future__ import annotations

import contextlib
import os
import threading
import weakref
from collections.abc import Callable, Iterator
from errno import ENOENT
from typing import Any, NamedTuple

from . import _core, _log, _tags, _workcopy
from ._errors import NotFound, Refused
from ._escape import escaped
from ._file_batch import Path, Source
from ._file_listing import name_of
from ._node import Node, Snapshot, Space
from ._path_report import PathReport, error_of
from ._pushed_files import MAIN, is_project, stored

TABLE = "files"
_DIRECTORY = 2  # In enum meshsync_content_kind.


class _Entry(NamedTuple):
    name: str
    kind: int
    size: int
    id: bytes


def _entry(row: tuple[Any, ...]) -> _Entry:
    return _Entry(row[0].decode(errors="surrogateescape"), *row[1:])


class Version:
    """A version that the library reads itself. It stands in for a Snapshot, and for its Folder."""

    table = None

    def __init__(self, reader: object, report: PathReport) -> None:
        self._reader, self._time = reader, report.versions[0].time
        self._lock = threading.Lock()
        weakref.finalize(self, self._close, reader, self._lock, os.getpid())

    @staticmethod
    def _close(reader: object, lock: threading.Lock, process: int) -> None:
        if process == os.getpid():
            with lock:
                _core.workcopy_close(reader)

    def close(self) -> None:
        """The reader lives as long as the file system or a file uses it."""

    def _call(self, function: Callable[..., Any], key: str, *arguments: int) -> Any:
        """Return None for a missing name."""
        if "\0" in key:
            return None
        with self._lock:
            failure, result = function(self._reader, key.encode(errors="surrogateescape"),
                                       *arguments)
        if failure is not None and not isinstance(error := error_of(*failure), NotFound):
            raise error
        return result

    def _find(self, path: Path) -> _Entry | None:
        row = self._call(_core.workcopy_find, path.key)
        return None if row is None else _entry(row)

    def real(self, path: Path) -> Path:
        found = self._find(path)
        return path if found is None else path._replace(key=found.name)

    def file(self, path: Path) -> dict[str, Any] | None:
        found = self._find(path)
        if found is None:
            return None
        if found.kind != _DIRECTORY:
            return {"name": name_of(path), "size": found.size, "type": "file", "mtime": self._time}
        is_link = found.name != path.key
        return {"name": name_of(path), "size": None if is_link else 0,
                "type": "other" if is_link else "directory"}

    def content(self, path: Path) -> Source | None:
        found = self._find(path)
        if found is None or found.kind == _DIRECTORY:
            return None
        return Source(found.size, lambda start, end: self._call(
            _core.workcopy_read, found.name, start, end - start), lasting=True, id=found.id.hex())

    def children(self, folder: Path) -> Iterator[tuple[Path, bool]]:
        top = self._find(folder)
        if top is not None and top.kind == _DIRECTORY and top.name == folder.key:
            for child in map(_entry, self._call(_core.workcopy_list, folder.key)):
                yield folder._replace(key=child.name), child.kind == _DIRECTORY

    def keys(self, folder: Path) -> Iterator[str]:
        return (child.key for child, _ in self.children(folder))


def projects(node: Node) -> list[Space]:
    spaces = (node.space(name, create=False) for name in node.spaces())
    return [space for space in spaces if is_project(space)]


def top_names(node: Node) -> list[str]:
    """Return the names of the spaces, but for a project those of its paths."""
    paths = {space.name: [f"{space.name}.{table}" for table in space.tables()
                          if not table.startswith("meshsync.")] for space in projects(node)}
    return [one for name in node.spaces() for one in paths.get(name, [name])]


class PathSnapshot(NamedTuple):
    """Shows one path of a project as a space whose only table is "files"."""

    snapshot: Snapshot
    collection: str

    def table(self, name: str) -> Any:
        if name != TABLE:
            raise NotFound(f'the files of a pushed path are below "{TABLE}"')
        return self.snapshot[self.collection]

    def close(self) -> None:
        self.snapshot.close()


def _text_of(pin: str) -> bytes:
    with contextlib.suppress(OSError), open(pin, "rb") as file:
        return file.read()
    return b""


def _here() -> tuple[int, str]:
    with contextlib.suppress(FileNotFoundError):
        return os.getpid(), os.getcwd()
    return os.getpid(), ""


class _Choice(NamedTuple):
    here: tuple[int, str]
    report: PathReport
    pin_text: bytes | None
    """None if the pin has changed during the choice."""
    version: Version | None

    def is_current(self) -> bool:
        return self.here == _here() and (
            not self.report.pinned or self.pin_text == _text_of(f"{self.report.path}.mesh"))


class Versions:
    """Remembers each choice until the pin or the working directory changes."""

    def __init__(self, at: str | None, **options: Any) -> None:
        self._at, self._options = at, options
        self._choices: dict[tuple[str, str | None], _Choice] = {}

    def clear(self, name: str | None) -> None:
        """Drop the choices for the names that start with `name`, or all."""
        self._choices = {key: choice for key, choice in list(self._choices.items())
                         if not key[0].startswith(name or "")}

    def pinned(self) -> dict[str, str]:
        """The pinned versions that are in use, for a worker process that may lack the pins."""
        return {name: choice.report.pinned for (name, at), choice in list(self._choices.items())
                if at is None and choice.report.pinned}

    def _choose(self, node: Node | None, name: str, at: str | None) -> _Choice:
        choice = self._choices.get((name, at))
        if choice is not None and choice.is_current():
            return choice
        here = _here()
        try:
            reader, report = _workcopy.open_named(name, node, at=at, **self._options)
        except NotFound as error:
            report = error.reports[0]
            if report.pinned and (at is None or not report.space):
                raise Refused(str(error)) from None  # Its files exist, but cannot be read.
            raise
        version = None if node is not None else Version(reader, report)
        if version is None:
            _core.workcopy_close(reader)
        for note in report.notes:
            _log.logger.warning("%s", escaped(note))
        text = _text_of(f"{report.path}.mesh") if report.pinned else b""
        choice = self._choices[name, at] = _Choice(
            here, report, text if report.pinned.encode() in text else None, version)
        return choice

    def _find(self, node: Node | None, name: str, at: str | None,
              inherited: dict[str, str]) -> tuple[_Choice, str | None]:
        at = self._at if at is None else at
        choice = self._choose(node, name, at)
        if at is None and not choice.report.pinned and name in inherited:
            return self._choose(node, name, inherited[name]), inherited[name]
        return choice, at

    def open(self, name: str, at: str | None, inherited: dict[str, str]) -> Version:
        """Open a version with a read key, or else with the node that a pull would use."""
        try:
            version = self._find(None, name, at, inherited)[0].version
        except NotFound as error:
            raise FileNotFoundError(ENOENT, f"{error}; for another space, pass its node's folder "
                                    "as node=", f"meshsync://{name}") from None
        assert version is not None
        return version

    def space_of(self, node: Node, name: str, at: str | None, inherited: dict[str, str]) -> str:
        """Return the name of the space that holds a path, or ""."""
        try:
            return self._find(node, name, at, inherited)[0].report.space
        except NotFound as error:
            return str(error.reports[0].space)

    def snapshot(self, node: Node, name: str, at: str | None,
                 inherited: dict[str, str]) -> Snapshot | PathSnapshot:
        """Open a version in a node. "main" and other aliases keep following that node."""
        try:
            choice, at = self._find(node, name, at, inherited)
        except NotFound as error:
            if at is None or not error.reports[0].space or error.reports[0].collection:
                raise
            return node.space(error.reports[0].space, create=False).at(at)  # A tag of other data.
        report = choice.report
        space, version = node.space(report.space, create=False), report.versions[0].id
        at = at or report.pinned or MAIN
        is_alias = (version == report.latest if at == MAIN
                    else at != version and _tags.is_alias(space, stored(report.collection, at)))
        snapshot = space.at(stored(report.collection, at) if is_alias else version)
        return PathSnapshot(snapshot, report.collection) if report.collection else snapshot
