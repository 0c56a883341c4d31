# SPDX-License-Identifier: Apache-2.0
"""The paths of files: their keys, the patterns that select them, and walking a local tree."""

from __future__ import annotations

import errno
import fnmatch
import os
import stat
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from . import _arguments, _core
from ._errors import Invalid
from ._values import Content

Patterns = str | Sequence[str] | None
KEY_PREFIX_BYTES = 440  # The part of a long path that its key starts with.


class File(NamedTuple):
    """A file in a table."""

    path: str
    size: int
    content: Content | None
    """Its reference, or None if it is a plain bytes or str value."""

    @property
    def kind(self) -> str:
        """"file", or what else a synced folder stores: "link" or an empty "directory"."""
        return "file" if self.content is None else self.content.kind


def encoded(path: str) -> bytes:
    return path.encode(errors="surrogateescape")


def key_of(path: str) -> str:
    key = _core.file_key(encoded(path))
    if key is None:
        raise Invalid(f"invalid file path {path[:200]!r}: expected a relative path of up to 4095 "
                      'bytes, in which no name is empty, "." or ".."')
    return key


def checked_path(path: str | os.PathLike[str]) -> str:
    """Validate the path of a file or directory. The root is "", and a final slash is dropped."""
    path = _arguments.text("path", os.fspath(path)).removesuffix("/")
    if path:
        key_of(path)
    return path


def key_prefix(directory: str) -> bytes:
    return encoded(f"{directory}/")[:KEY_PREFIX_BYTES] if directory else b""


def value_for(path: str, content: Content) -> Content:
    """Return the reference to store for a path. It holds the path if the key is too short."""
    long_path = "" if _core.file_key(encoded(path)) in (None, path) else path
    if long_path == content._path:
        return content
    fields = _core.unpack(content._data)
    more = {name: one for name, one in (fields[7] or {}).items() if name != "path"}
    fields[7] = {**more, "path": encoded(path)} if long_path else more or None
    return Content(_core.pack(fields))


def with_mode_of(old: File | None, content: Content) -> Content:
    """Give new bytes the permissions of the file that they replace, as writing locally does."""
    if old is None or old.content is None or old.kind != "file" or old.content.mode is None:
        return content
    fields, before = _core.unpack(content._data), _core.unpack(old.content._data)
    fields[1], fields[5] = before[1], before[5]  # The kind and the mode.
    return Content(_core.pack(fields))


def relative(path: str, start: str) -> str:
    """Return a path below the directory `start`, or its last name if it is `start` itself."""
    return path.rpartition("/")[2] if path == start else path[len(start):].removeprefix("/")


def _matches(pattern: list[str], names: list[str]) -> bool:
    """Return whether a pattern matches a path or one of its directories."""
    ends = [0]
    for part in pattern:
        ends = (list(range(ends[0], len(names) + 1)) if part == "**" else
                [at + 1 for at in ends if at < len(names) and fnmatch.fnmatchcase(names[at], part)])
        if not ends:
            return False
    return True


def _parsed(name: str, patterns: str | Sequence[str]) -> dict[str, list[str]]:
    found = {}
    for pattern in _arguments.texts(name, patterns):
        if not pattern.strip("/") or pattern[0] == "!":
            raise Invalid(f"invalid pattern {pattern!r} in {name}: a pattern cannot be empty or "
                          "negated")
        anywhere = [] if "/" in pattern[:-1] else ["**"]
        below = ["*"] if pattern.endswith(("/", "/**")) else []
        found[pattern] = [*anywhere, *pattern.removeprefix("./").strip("/").split("/"), *below]
    return found


class Selection:
    """The `include` and `exclude` arguments, whose patterns work as in a .gitignore file."""

    def __init__(self, include: Patterns = None, exclude: Patterns = None) -> None:
        self._include = None if include is None else _parsed("include", include)
        self._exclude = [] if exclude is None else [*_parsed("exclude", exclude).values()]
        self._unused = self._include or {}
        self.is_everything = self._include is None and not self._exclude

    def warn_of_unused(self) -> None:
        """Warn of the `include` patterns that have matched none of the paths so far."""
        for pattern in self._unused:
            _arguments.warn(f"the pattern {pattern!r} in include matches no file: correct or "
                            "remove it")

    def excludes(self, path: str) -> bool:
        return any(_matches(pattern, path.split("/")) for pattern in self._exclude)

    def __contains__(self, path: str) -> bool:
        if self._unused:
            self._unused = {text: pattern for text, pattern in self._unused.items()
                            if not _matches(pattern, path.split("/"))}
        return not (self._exclude and self.excludes(path)) and (self._include is None or any(
            _matches(pattern, path.split("/")) for pattern in self._include.values()))


def size_of(path: str) -> int:
    found = os.stat(path)
    if not stat.S_ISREG(found.st_mode):
        raise Invalid(f"{path} is not a regular file: exclude it, or copy it into files.open()")
    return found.st_size


def walk(root: str, selection: Selection, node: str) -> Iterator[tuple[str, int]]:
    """Yield the relative path and size of each selected file. Symbolic links are followed."""
    todo: list[tuple[str, tuple[str, ...]]] = [("", ())]
    while todo:
        prefix, parents = todo.pop()
        real = os.path.realpath(os.path.join(root, prefix))
        if real in parents:
            raise OSError(errno.ELOOP, "a symbolic link leads to its own parent: exclude it",
                          os.path.join(root, prefix))
        if real == node:
            raise Invalid(f"{real} is the node's own folder, which has its secret key: exclude it")
        for entry in sorted(os.scandir(real), key=lambda entry: entry.name):
            path = prefix + entry.name
            if not entry.is_dir():
                if path in selection:
                    yield path, size_of(entry.path)
            # Only a pattern that excludes the whole directory matches these two names.
            elif entry.name != ".meshsync" and not (selection.excludes(f"{path}/\0")
                                                    and selection.excludes(f"{path}/\0\0")):
                todo.append((f"{path}/", (*parents, real)))
