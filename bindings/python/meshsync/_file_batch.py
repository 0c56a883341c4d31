# SPDX-License-Identifier: Apache-2.0
"""How the fsspec file system stores files, and commits a batch of changes to them atomically.

A file is one bytes value, which release 0.2 and `table[key]` can read. A file that does not fit a
value, or the rest of its commit, is stored as a content. So is a file whose path does not fit a
key, because only a reference can hold the path.
"""

from __future__ import annotations

import bisect
import contextlib
import heapq
import threading
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from errno import EEXIST, ENOENT
from typing import Any, NamedTuple

from . import _core, _file_parts
from ._errors import Conflict, Error, Limit, NotFound, Reason, Unsupported, WrongType
from ._file_io import COPY_BYTES, NO_SYNC, Reader, Spool
from ._file_paths import encoded, value_for
from ._files import Files
from ._node import Space, Table
from ._progress import Meter
from ._txn import abandon, adding
from ._values import Content

KEY_BYTES_MAX = 478
VALUE_BYTES_MAX = 4 << 20
# A commit has at most 8 MiB and 65,536 ops.
_COMMIT_BYTES_MAX = 7 << 20
_COMMIT_FILES_MAX = 16384
_OP_BYTES = 48  # An upper estimate of what an op takes in addition to its key and value.
_REFERENCE_BYTES = 96
_INLINE_BYTES_MAX = 128  # A reference to fewer bytes contains them, and so saves nothing.


def key_fits(key: str) -> bool:
    return len(key.encode(errors="replace")) + key.count("\0") <= KEY_BYTES_MAX


class EmptyDirectory(FileNotFoundError):
    """The key stands for an empty directory of a synced folder."""


class Path(NamedTuple):
    """The location of a file or folder. The trailing members are empty for a table or a space."""

    space: str
    table: str
    key: str

    @property
    def stored_key(self) -> str:
        """The key in the table, which is shortened if `key` is a long, valid path."""
        return self.key if key_fits(self.key) else _core.file_key(encoded(self.key)) or self.key

    def __str__(self) -> str:
        return "meshsync://" + "/".join(filter(None, self))


class Source(NamedTuple):
    """The bytes of a file. `read` takes a start and an end, with 0 <= start <= end <= size."""

    size: int
    read: Callable[[int, int], bytes]
    content: Content | None = None
    space: str = ""
    """The name of the space that has `content`."""
    lasting: bool = False
    """Whether it stays readable after its snapshot is closed."""
    added_to: Space | None = None
    """The space to which `content` was added for this write, if it was."""
    reader: Reader | None = None
    id: str = ""
    """The id of the content, if the bytes are one."""

    def chunks(self) -> Iterator[bytes]:
        for start in range(0, self.size, COPY_BYTES):
            yield self.read(start, min(start + COPY_BYTES, self.size))

    def loaded(self) -> Source:
        """Return a source that stays readable after its snapshot is closed."""
        return self if self.lasting or self.size > VALUE_BYTES_MAX else of_bytes(
            self.read(0, self.size))


def of_content(space: Space, content: Content, timeout: float | None = None) -> Source:
    reader = Reader(space, content, Meter(timeout))
    return Source(content.size, reader.read_range, content, space.name, True, reader=reader,
                  id=content.id)


def of_bytes(data: bytes) -> Source:
    return Source(len(data), lambda start, end: data[start:end])


def joined(contents: Iterable[Source]) -> Source:
    """Concatenate contents without reading them."""
    pieces = list(contents)
    if len(pieces) == 1:
        return pieces[0]
    starts = [0]
    for piece in pieces:
        starts.append(starts[-1] + piece.size)

    def read(start: int, end: int) -> bytes:
        return b"".join(
            pieces[at].read(max(start - starts[at], 0), min(end, starts[at + 1]) - starts[at])
            for at in range(bisect.bisect_right(starts, start) - 1,
                            bisect.bisect_left(starts, end)))
    return Source(starts[-1], read)


def stored(table: Table, path: Path, timeout: float | None = None) -> Source | None:
    """Return the file at a key of a snapshot's table, or None if the key is absent."""
    def read(start: int, end: int) -> bytes:
        with table.view(path.stored_key) as data:
            return data[start:end].tobytes()

    try:
        with table.view(path.stored_key) as data:
            return Source(data.nbytes, read)
    except (NotFound, Limit):
        return None
    except WrongType:
        value: Any = None
        with contextlib.suppress(WrongType, Unsupported):
            value = table.entry(path.stored_key).value
        if isinstance(value, list) and value:  # The table has merge="all".
            value = value[0]
    if isinstance(value, Content):
        if value.kind == "file":
            return of_content(table.space, value, timeout)
        if value.kind == "directory":
            raise EmptyDirectory(ENOENT, "is a folder, not a file", str(path))
        try:
            target = Files(table.space, table.name, table._snapshot)._resolve(path.key, timeout)
        except OSError as error:
            if isinstance(error, Error) and not isinstance(error, NotFound):
                raise
            raise WrongType(f"{path} is a symbolic link to no file of its table") from None
        return stored(table, path._replace(key=target.path), timeout)
    if not _file_parts.is_manifest(value):
        raise WrongType(f"{path} is not a file, because it is neither bytes nor str: read it with "
                        "table[key]")
    return Source(value["size"], _file_parts.reader(table, path.key, value), lasting=True)


def exists_error(path: Path) -> FileExistsError:
    return FileExistsError(EEXIST, "file exists", str(path))


class Change(NamedTuple):
    """A change to one file."""

    mode: str
    """"w" to write, "x" to create, "a" to append or "d" to delete."""
    pieces: tuple[Source, ...] = ()
    at: datetime | None = None

    @property
    def size(self) -> int:
        return sum(piece.size for piece in self.pieces)


def _cost(path: Path, size: int) -> int:
    shortened = 0 if key_fits(path.key) else KEY_BYTES_MAX + _REFERENCE_BYTES
    return len(path.key.encode(errors="replace")) + shortened + _OP_BYTES + size


class _Commit:
    """The changes to one space."""

    def __init__(self, space: Space, changes: dict[Path, Change]) -> None:
        self.space, self._changes = space, changes
        self._tables = {name: space.table(name) for name in {path.table for path in changes}}
        self._writes: list[tuple[Path, Any, dict[str, Any]]] = []

    def prepare(self, added: list[Content]) -> None:
        """Work out the writes of the commit, and store the contents that they refer to."""
        contents: dict[Path, Source] = {}
        conditions: dict[Path, dict[str, Any]] = {}
        with self.space.snapshot() as now:
            tables = {name: now[name] for name in self._tables}
            for path, change in self._changes.items():
                table, pieces = tables[path.table], change.pieces
                if change.mode == "x":
                    if path.stored_key in table:
                        raise exists_error(path)
                    conditions[path] = {"if_absent": True}
                elif change.mode == "a":
                    conditions[path] = {"if_seen": table.entry(path.stored_key)._replace(
                        value=None, values=[])}
                    if (old := stored(table, path)) is not None:
                        pieces = (old.loaded(), *pieces)
                if change.mode == "d":
                    self._writes.append((path, None, {}))
                else:
                    contents[path] = joined(pieces)
            for name, table in tables.items():
                keys = (path.stored_key for path in self._changes if path.table == name)
                self._writes += [(Path(self.space.name, name, part), None, {})
                                 for part in _file_parts.replaced(table, keys)]
        total = (sum(_cost(path, 0) for path, _, _ in self._writes)
                 + sum(_cost(path, _REFERENCE_BYTES if source.content else source.size)
                       for path, source in contents.items()))
        must_sync = False
        for path, source in sorted(contents.items(), key=lambda item: -item[1].size):
            value: Content | bytes
            if source.content is not None:
                value = source.content
            elif source.size > VALUE_BYTES_MAX or not key_fits(path.key) or (
                    total > _COMMIT_BYTES_MAX and source.size > _INLINE_BYTES_MAX):
                value = Content(_core.content_store(self.space, source.chunks(),
                                                    Meter().options(NO_SYNC)))
                added.append(value)
                total -= source.size - _REFERENCE_BYTES
                must_sync = True
            else:
                value = source.read(0, source.size)
            if isinstance(value, Content):
                value = value_for(path.key, value)
            self._writes.append((path, value, conditions.get(path, {})))
        if must_sync:
            _core.content_sync(self.space)

    def write(self) -> None:
        """Add the writes to the current transaction."""
        for path, value, condition in self._writes:
            table = self._tables[path.table]
            try:
                if value is not None:
                    table.put(path.stored_key, value, **condition)
                else:
                    with contextlib.suppress(NotFound):
                        del table[path.stored_key]
            except Limit as error:
                raise Limit(f"no file was changed, because one commit cannot hold the changes to "
                            f"{len(self._changes)} files: use smaller transactions ({error})"
                            ) from None


def _commit(space_of: Callable[[str], Space], changes: dict[Path, Change]) -> None:
    """Commit the changes of each space atomically, after all spaces have accepted the writes."""
    left: dict[str, dict[Path, Change]] = {}
    for path, change in changes.items():
        left.setdefault(path.space, {})[path] = change
    attempt = 1
    while left:
        # The first space commits last. It is one that only deletes, so a move loses nothing.
        names = sorted(left, key=lambda name: any(one.mode != "d" for one in left[name].values()))
        commits = [_Commit(space_of(name), left[name]) for name in names]
        txns = [commit.space.txn() for commit in commits]
        try:
            with contextlib.ExitStack() as stack:
                for commit in commits:
                    commit.prepare(stack.enter_context(adding(commit.space)))
                for commit, txn in zip(commits, txns):
                    stack.enter_context(txn)
                    commit.write()
            return
        except Conflict:  # Each condition stands for a read of prepare().
            if any(one.space._in_txn() for one in commits) or not (
                    attempt := _core.Txn._retry(attempt, Reason.STALE_READ)):
                raise
            left = {name: left[name] for name, txn in zip(names, txns) if txn.version is None}


class Batch:
    """Changes that are not committed yet. Their data is kept in memory or in a temporary file."""

    def __init__(self, node: str) -> None:
        self.changes: dict[Path, Change] = {}
        self.tables: set[Path] = set()
        """The tables that the batch creates if they are missing."""
        self._written: list[Path] = []  # Sorted. It includes files that were deleted again.
        self._added: list[tuple[Space, Content]] = []
        self._spool = Spool(node)
        self._lock = threading.RLock()

    def close(self) -> None:
        self._spool.close()
        while self._added:
            space, content = self._added.pop()
            abandon(space, [content])

    def _keep(self, path: Path, source: Source) -> Source:
        if source.content is not None and source.space == path.space:
            if source.added_to is not None:
                self._added.append((source.added_to, source.content))
            return source._replace(added_to=None)
        offset = self._spool.size
        for data in source.chunks():
            self._spool.write(self._spool.size, data)

        def read(start: int, end: int) -> bytes:
            with self._lock:
                return self._spool.read(offset + start, offset + end)
        return Source(source.size, read)

    def add(self, changes: Iterable[tuple[Path, str, Source | None]]) -> None:
        """Add all changes, given as (path, mode, content), or none if reading one fails."""
        with self._lock:
            kept: list[tuple[Path, str, tuple[Source, ...]]] = [
                (path, mode, () if content is None else (self._keep(path, content),))
                for path, mode, content in changes]
            for path, mode, pieces in kept:
                before = self.changes.get(path)
                if mode != "d":
                    self.tables.add(path._replace(key=""))
                    at = bisect.bisect_left(self._written, path)
                    if self._written[at:at + 1] != [path]:
                        self._written.insert(at, path)
                if before is not None and mode == "x" and before.mode != "d":
                    raise exists_error(path)
                if before is not None and mode == "a":
                    pieces = before.pieces + pieces
                    mode = "w" if before.mode == "d" else before.mode
                elif before is not None and mode != "d":
                    mode = "x" if before.mode == "x" else "w"
                self.changes[path] = Change(mode, pieces, datetime.now(UTC))

    def keys(self, folder: Path, start: str, others: Iterable[str]) -> Iterator[str]:
        """Apply the batch to the sorted stored keys from `start` that have `folder.key` as prefix.

        A key may be repeated.
        """
        def written() -> Iterator[str]:
            at = bisect.bisect_left(self._written, folder._replace(key=start))
            while at < len(self._written):
                path = self._written[at]
                if path[:2] != folder[:2] or not path.key.startswith(folder.key):
                    return
                yield path.key
                at += 1

        for key in heapq.merge(others, written()):
            change = self.changes.get(folder._replace(key=key))
            if change is None or change.mode != "d":
                yield key

    def commit(self, space_of: Callable[[str], Space], atomic: bool) -> None:
        """Commit the changes. Unless `atomic`, use as many commits as needed, deleting last."""
        for path in self.tables:
            space_of(path.space).table(path.table)
        group: dict[Path, Change] = {}
        size = 0
        for path, change in sorted(self.changes.items(), key=lambda item: item[1].mode == "d"):
            is_plain = change.size <= VALUE_BYTES_MAX and joined(change.pieces).content is None
            cost = _cost(path, change.size if is_plain else _REFERENCE_BYTES)
            if not atomic and (size + cost > _COMMIT_BYTES_MAX or len(group) == _COMMIT_FILES_MAX):
                _commit(space_of, group)
                group, size = {}, 0
            group[path] = change
            size += cost
        with contextlib.ExitStack() as stack:
            while self._added:
                space, content = self._added.pop()
                stack.enter_context(adding(space)).append(content)
            _commit(space_of, group)
