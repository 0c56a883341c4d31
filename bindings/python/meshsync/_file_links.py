# SPDX-License-Identifier: Apache-2.0
"""Follows the symbolic links in a table of files. Targets are looked up only in that table."""

from __future__ import annotations

import errno
import os
import posixpath
from collections import deque
from collections.abc import Callable, Iterator
from typing import NamedTuple

from . import _core
from ._errors import FileNotFound, Limit
from ._file_paths import File, Selection, relative

_LINKS_MAX = 40  # In one path, as in Linux.
_LINK_BYTES_MAX = 4095
INLINE_BYTES_MAX = 128  # A file of this size is part of its reference.
# Links to directories can multiply paths exponentially. A walk may visit this many entries
# through them, plus a number for each distinct entry.
_VISITS_MAX = 10_000
_VISITS_PER_ENTRY_MAX = 32


class Target(NamedTuple):
    """Where a path leads."""

    path: str
    file: File | None = None
    """The regular file at `path`, if there is one."""
    error: int = 0
    """ENOENT, ELOOP, or EXDEV if a link leaves the table."""

    def failure(self, start: str) -> OSError:
        if self.error == errno.ELOOP:
            return OSError(errno.ELOOP, os.strerror(errno.ELOOP), start)
        why = "it leads outside" if self.error == errno.EXDEV else f"{self.path!r} is missing"
        return FileNotFound(f"{start!r} is a symbolic link to no file of the table: {why}")


class Links:
    """Resolves paths in one version of a table, as the kernel would in its synced folder."""

    def __init__(self, find: Callable[[str], File | None], below: Callable[[str], Iterator[File]],
                 read: Callable[[File], bytes]) -> None:
        self.find, self.below, self._read = find, below, read
        self.used: dict[str, tuple[File, str]] = {}
        """The links that were read, with their texts."""
        self._directories = {"": True}

    def text(self, link: File) -> str:
        if link.path not in self.used:
            data = self._read(link) if 0 < link.size <= _LINK_BYTES_MAX else b"/"
            self.used[link.path] = link, ("/" if 0 in data
                                          else data.decode(errors="surrogateescape"))
        return self.used[link.path][1]

    def _is_directory(self, path: str) -> bool:
        if path not in self._directories:
            file = self.find(path)
            self._directories[path] = (next(self.below(path), None) is not None if file is None
                                       else file.kind == "directory")
        return self._directories[path]

    def resolve(self, path: str) -> Target:
        """Follow all links in a path. A path without links is not checked for existence."""
        seen: dict[str, File | None] = {}

        def look(name: bytes, needs_directory: int) -> bytes | bool:
            child = name.decode(errors="surrogateescape")
            found = seen[child] = None if self._directories.get(child) else self.find(child)
            if found is not None and found.kind == "link":
                return self.text(found).encode(errors="surrogateescape")
            return not needs_directory or self._is_directory(child)

        end, count, error = _core.walk_links(path.encode(errors="surrogateescape"), look)
        at = end.decode(errors="surrogateescape").rstrip("/")
        if error == errno.ENAMETOOLONG:
            return Target(path, error=errno.ENOENT if count else 0)
        if error:
            return Target(f"{at}/" if error == errno.ENOENT else at, error=error)
        file = seen.get(at)
        if file is not None and file.kind == "file":
            return Target(at, file)
        return Target(at, error=errno.ENOENT if count and not self._is_directory(at) else 0)


def _stays_inside(name: str, text: str) -> bool:
    """Return true if a link at the relative path `name` cannot leave the top directory."""
    names = [one for one in text.split("/") if one not in ("", ".")]
    ups = names.count("..")
    # A ".." after another name may leave, because that name may be a link.
    return not text.startswith("/") and ups <= name.count("/") and ".." not in names[ups:]


def _place_of(path: str, places: dict[str, str]) -> str | None:
    """Return the name of a path, given the names of some directories."""
    top = path
    while top and top not in places:
        top = posixpath.dirname(top)
    return posixpath.join(places[top], path[len(top):].lstrip("/")) if top in places else None


class _Visit(NamedTuple):
    """A directory to walk under a name, with the directories and links that led to it."""

    directory: str
    name: str
    places: dict[str, str]
    route: tuple[str, ...]


class Tree:
    """The selected files of a directory, completed with the targets of their links.

    Patterns match the names under which files appear, not the paths of their targets. A flat tree
    has each file under all of its names, and no links.
    """

    def __init__(self, links: Links, start: Target, name: str, selection: Selection,
                 is_flat: bool) -> None:
        self.is_file = start.file is not None
        self.directory = posixpath.dirname(start.path) if self.is_file else start.path
        self.files: dict[str, File] = {}
        """The entries by name. Their `path` is their place in the table."""
        self.texts: dict[str, str] = {}
        """The entries to create as links, none of which leaves the tree."""
        self.broken: dict[str, Target] = {}
        """The selected links that were left out, by their paths in the table."""
        self._links, self._selection, self._is_flat = links, selection, is_flat
        self._is_whole = selection.is_everything and not is_flat
        self._todo = deque([_Visit(start.path, "", {start.path: ""}, ())])
        self._linked: list[tuple[str, bool]] = []
        if start.file is None:
            self._walk()
        elif name in selection:
            self.files[name] = start.file

    def long_links(self) -> list[File]:
        """Return the links that were read, and whose texts are too long for their references."""
        return [link for link, _ in self._links.used.values() if link.size > INLINE_BYTES_MAX]

    def _walk(self) -> None:
        seen: set[str] = set()
        visits = 0
        while self._todo:
            visit = self._todo.popleft()
            for file in self._links.below(visit.directory):
                name = relative(file.path, visit.directory)
                if visit.name:
                    name, visits = f"{visit.name}/{name}", visits + 1
                    seen.update((file.path, visit.route[0]))
                    if visits > _VISITS_MAX + _VISITS_PER_ENTRY_MAX * len(seen):
                        raise Limit(f"symbolic links such as {visit.route[0]!r} repeat the same "
                                    "directories too often: exclude them")
                if file.kind == "link":
                    self._add_link(visit, name, file)
                elif name in self._selection:
                    self.files[name] = file
                    if visit.name and file.kind == "file":
                        self._linked.append((name, True))
        if not self._is_flat:
            self._share()

    def _point(self, name: str, other: str) -> None:
        self.texts[name] = posixpath.relpath(f"/{other}", posixpath.dirname(f"/{name}"))

    def _share(self) -> None:
        """Make links of files that the tree has in their own place, or that directories repeat."""
        first: dict[str, str] = {}
        for name, is_nested in self._linked:
            path = self.files[name].path
            own = _place_of(path, {self.directory: ""})
            if own is not None and own in self.files:
                self._point(name, own)
            elif first.setdefault(path, name) != name and is_nested:
                self._point(name, first[path])

    def _add_link(self, visit: _Visit, name: str, link: File) -> None:
        is_selected = name in self._selection
        if self._selection.excludes(name):
            return
        text = self._links.text(link)
        may_stay = not visit.name and not self._is_flat and _stays_inside(name, text)
        target = None if may_stay and self._is_whole else self._links.resolve(link.path)
        if target is not None and not target.error and target.file is None:
            self._add_directory(visit, name, link, target.path)
        elif not is_selected:
            return
        elif target is None or (target.error and may_stay):
            self.files[name], self.texts[name] = link, text
        elif target.file is None:
            self.broken[link.path] = target
        else:
            self.files[name] = target.file
            self._linked.append((name, bool(visit.name)))

    def _add_directory(self, visit: _Visit, name: str, link: File, path: str) -> None:
        route, place = (*visit.route, link.path), _place_of(path, visit.places)
        is_cycle = not path or any(one.startswith(f"{path}/") for one in route)
        if place is not None and (self._is_whole or is_cycle):
            if not self._is_flat and name in self._selection:
                self.files[name] = link
                self._point(name, place)
        elif len(route) > _LINKS_MAX:
            self.broken[link.path] = Target(path, error=errno.ELOOP)
        else:
            # Without patterns a directory is the same under all names, so one copy serves them.
            places = visit.places if self._is_whole else dict(visit.places)
            places[path] = name
            self._todo.append(_Visit(path, name, places, route))
            if (empty := self._links.find(path)) is not None and name in self._selection:
                self.files[name] = empty
