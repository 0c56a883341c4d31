# SPDX-License-Identifier: Apache-2.0
"""The results of push(), pull() and the other functions on a pushed path."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from types import MappingProxyType
from typing import Any, NamedTuple

from ._errors import of_status

_CHANGES = ("added", "modified", "removed", "conflict", "erased", "outside", "withheld")
_SWITCH = re.compile(r"`(force|merge|detach|copy_links|allow_erased|approve|offline|no_files"
                     r"|replace_unpulled|fetch|lines)`")
_VALUED = re.compile(r"`(at|only|tag|peers|to|storage|grace)`(?: '?(main|push-\w+|\*\*)'?)?")
_EPOCH = datetime.fromtimestamp(0, UTC)


class PathVersion(NamedTuple):
    """A version of a pushed path."""

    id: str
    message: str
    author: str
    tags: tuple[str, ...]
    parents: tuple[str, ...]
    time: datetime
    files: int
    bytes: int
    is_main: bool
    is_head: bool
    """No push has replaced it. Several heads need a merge."""
    is_detached: bool
    is_pruned: bool


class PathChange(NamedTuple):
    """A file that differs, or that made a call fail."""

    path: str
    change: str
    """One of added, modified, removed, conflict, erased, outside (a link) and withheld."""
    bytes_before: int
    bytes: int


class PathReport(NamedTuple):
    """The outcome of a call for one path. A text that does not apply is ""."""

    path: str
    directory: str
    """The folder of the node."""
    space: str
    """The name of the space that holds the versions, in its table "files"."""
    version: str
    """The version on which the path is now based."""
    pinned: str
    latest: str
    """The version "main", or "" if there are several heads."""
    versions: tuple[PathVersion, ...]
    files: tuple[PathChange, ...]
    """All differences for status() and diff(). Otherwise, files that need attention."""
    notes: tuple[str, ...]
    added: int
    modified: int
    removed: int
    bytes: int
    """The size of the added and modified files, or the bytes that prune() has freed."""
    heads: int
    copies: int
    """After push(), 1 if another machine is known to hold the version, or else 0."""
    created: bool
    """Whether push() has made a new version."""
    interrupted: bool
    """Whether status() has found a pull that did not finish."""
    error: str

    @property
    def collection(self) -> str:
        """The table of a project's path, or "" for any other path."""
        return getattr(self, "_collection", "")


class _ProjectReport(PathReport):
    """Holds the collection outside the tuple, which programs may unpack."""

    _collection: str


class PathDiff(_ProjectReport):
    """The result of diff(). It unpacks like any other report."""

    renames: Mapping[str, str] = MappingProxyType({})
    """The new name of each removed file whose bytes an added one has. Both are in `files`."""
    patch: str = ""
    """With lines=True, a unified diff of the text files. It is decoded like a file name."""


def _text(data: bytes) -> str:
    return data.decode(errors="replace")


def _in_python(message: bytes) -> str:
    """Write the library's names of options as keyword arguments."""
    text = _SWITCH.sub(r"\1=True", _text(message))
    return _VALUED.sub(lambda found: found[1] + (f'="{found[2]}"' if found[2] else "="), text)


def error_of(code: int, name: str, errno: int, message: bytes, reason: int) -> BaseException:
    return of_status(code, name, errno, _in_python(message), reason)


def _version_of(row: tuple[Any, ...]) -> PathVersion:
    texts, tags, parents, time_ms, files, size, marks = row
    return PathVersion._make((*map(_text, texts), tuple(map(_text, tags)),
                              tuple(map(_text, parents)), _EPOCH + timedelta(milliseconds=time_ms),
                              files, size, *(bool(marks >> bit & 1) for bit in range(4))))


def report_of(row: tuple[Any, ...]) -> PathReport:
    path, directory, names, versions, files, notes, counts, created, interrupted, error = row[:10]
    changes = (PathChange(os.fsdecode(name), _CHANGES[change - 1], before, after)
               for name, change, before, after in files)
    *names, collection = map(_text, names)
    fields = (os.fsdecode(path), os.fsdecode(directory), *names, tuple(map(_version_of, versions)),
              tuple(changes), tuple(map(_in_python, notes)), *counts, bool(created),
              bool(interrupted), str(error_of(*error)) if error else "")
    if not collection:
        return PathReport._make(fields)
    report = _ProjectReport._make(fields)
    report._collection = collection
    return report


def diff_of(row: tuple[Any, ...]) -> PathDiff:
    plain = report_of(row)
    report = PathDiff._make(plain)
    report._collection = plain.collection
    others, patch = row[10:]
    report.renames = {file.path: os.fsdecode(other)
                      for file, other in zip(report.files, others, strict=False)
                      if other and file.change == "removed"}
    report.patch = os.fsdecode(patch)
    return report
