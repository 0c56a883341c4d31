# SPDX-License-Identifier: Apache-2.0
"""How files are stored in tables, and how a batch of changes to files is committed atomically.

A file is normally one bytes value. A file that does not fit a value, or the rest of its commit, is
stored as parts under hidden keys of the same table, and the file's key holds a manifest. The parts
are committed first, so causal consistency guarantees that a node with the manifest has them all.
"""

from __future__ import annotations

import bisect
import contextlib
import heapq
import tempfile
import threading
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from errno import EEXIST, EIO
from typing import Any, NamedTuple

from ._errors import Conflict, Error, Forgotten, Limit, NotFound, Unsupported, WrongType
from ._file_uploads import PARTS_PREFIX, Upload, discard_stale, unreferenced_parts, visible_parts
from ._node import Space, Table

VALUE_BYTES_MAX = 4 << 20
PART_BYTES = 1 << 20
# A commit has at most 8 MiB and 65,536 ops. The rest is left for deleting the replaced parts.
_COMMIT_BYTES_MAX = 7 << 20
_COMMIT_FILES_MAX = 16384
_OP_BYTES = 48  # An upper estimate of what an op takes in addition to its key and value.
_MANIFEST_BYTES = 96
_MANIFEST = {"meshsync.parts", "size"}


class Path(NamedTuple):
    """The location of a file or folder. The trailing members are empty for a table or a space."""

    space: str
    table: str
    key: str

    def __str__(self) -> str:
        return "meshsync://" + "/".join(filter(None, self))


class Content(NamedTuple):
    """The bytes of a file. `read` takes a start and an end, with 0 <= start <= end <= size."""

    size: int
    read: Callable[[int, int], bytes]
    parts: str | None = None
    """The unique ID of the stored parts, if there are any."""

    def chunks(self) -> Iterator[bytes]:
        for start in range(0, self.size, PART_BYTES):
            yield self.read(start, min(start + PART_BYTES, self.size))

    def loaded(self) -> Content:
        """Return content that stays readable after its snapshot is closed."""
        return self if self.parts or self.size > VALUE_BYTES_MAX else of_bytes(
            self.read(0, self.size))


def of_bytes(data: bytes) -> Content:
    return Content(len(data), lambda start, end: data[start:end])


def joined(contents: Iterable[Content]) -> Content:
    """Concatenate contents without reading them."""
    pieces = list(contents)
    starts = [0]
    for piece in pieces:
        starts.append(starts[-1] + piece.size)

    def read(start: int, end: int) -> bytes:
        return b"".join(
            pieces[at].read(max(start - starts[at], 0), min(end, starts[at + 1]) - starts[at])
            for at in range(bisect.bisect_right(starts, start) - 1,
                            bisect.bisect_left(starts, end)))
    return Content(starts[-1], read)


def _is_manifest(value: Any) -> bool:
    return (isinstance(value, dict) and value.keys() == _MANIFEST
            and isinstance(value["meshsync.parts"], str)
            and isinstance(value["size"], int) and value["size"] >= 0)


def _of_parts(table: Table, path: Path, parts: str, size: int) -> Content:
    space, version = table.space, table._snapshot and table._snapshot.version

    def part(index: int) -> bytes:
        # If the file was replaced after it was opened, its parts are still in the history.
        for snapshot in (space.snapshot, lambda: space.at(version or space.version)):
            with (contextlib.suppress(NotFound, Forgotten, WrongType), snapshot() as source,
                  source[path.table].view(f"{PARTS_PREFIX}{parts}/{index}") as data):
                if data.nbytes == min(PART_BYTES, size - index * PART_BYTES):
                    return bytes(data)
        raise OSError(EIO, f"part {index} of the file was deleted or damaged: open the file again, "
                      "or restore it with undo", str(path))

    def read(start: int, end: int) -> bytes:
        return b"".join(part(index)[max(start - index * PART_BYTES, 0):end - index * PART_BYTES]
                        for index in range(start // PART_BYTES, -(-end // PART_BYTES)))
    return Content(size, read, parts)


def stored(table: Table, path: Path) -> Content | None:
    """Return the file at a key of a snapshot's table, or None if the key is absent."""
    def read(start: int, end: int) -> bytes:
        with table.view(path.key) as data:
            return data[start:end].tobytes()

    try:
        with table.view(path.key) as data:
            return Content(data.nbytes, read)
    except (NotFound, Limit):
        return None
    except WrongType:
        value: Any = None
        with contextlib.suppress(WrongType, Unsupported):
            value = table.entry(path.key).value
        if isinstance(value, list) and value:  # The table has merge="all".
            value = value[0]
    if not _is_manifest(value):
        raise WrongType(f"{path} is not a file, because it is neither bytes nor str: read it with "
                        "table[key]")
    return _of_parts(table, path, value["meshsync.parts"], value["size"])


def _tagged(table: Table) -> Iterator[Table]:
    """Yield the table at each tag that this node can read."""
    for tag in table.space.tags():
        if not tag.of and not tag.clash:
            with contextlib.suppress(Forgotten, NotFound), table.space.at(tag.name) as snapshot:
                yield snapshot[table.name]


def parts_ever(table: Table, key: str) -> list[str] | None:
    """Return the keys of the parts of all versions of a file, whether they are deleted or not.

    Returns None if this node has no trace of the file.
    """
    found = set(unreferenced_parts(table, key))
    known = False
    for tagged in _tagged(table):  # A pinned tag keeps values whose history is discarded.
        found.update(visible_parts(tagged, key))
        known = known or key in tagged
    for change in table.history(key):
        known = True
        for manifest in filter(_is_manifest, (op.value for op in change.ops)):
            found.update(f"{PARTS_PREFIX}{manifest['meshsync.parts']}/{index}"
                         for index in range(-(-manifest["size"] // PART_BYTES)))
    return sorted(found) if found or known else None


def exists_error(path: Path) -> FileExistsError:
    return FileExistsError(EEXIST, "file exists", str(path))


class Change(NamedTuple):
    """A change to one file."""

    mode: str
    """"w" to write, "x" to create, "a" to append or "d" to delete."""
    pieces: tuple[Content, ...] = ()
    at: datetime | None = None

    @property
    def size(self) -> int:
        return sum(piece.size for piece in self.pieces)


def _cost(path: Path, size: int) -> int:
    return len(path.key.encode(errors="replace")) + _OP_BYTES + size


class _Commit:
    """The changes to one space, with the parts that were written for them."""

    def __init__(self, space: Space, changes: dict[Path, Change]) -> None:
        self.space, self._changes = space, changes
        self._tables = {name: space.table(name) for name in {path.table for path in changes}}
        self._uploads: dict[str, Upload] = {}
        self._writes: list[tuple[Path, Any, dict[str, Any]]] = []

    def prepare(self) -> None:
        """Work out the writes of the final commit, and store the parts that they refer to."""
        contents: dict[Path, Content] = {}
        conditions: dict[Path, dict[str, Any]] = {}
        with self.space.snapshot() as now:
            tables = {name: now[name] for name in self._tables}
            with_parts = {name for name, table in tables.items()
                          if list(table.keys(prefix=PARTS_PREFIX, limit=1))}
            for path, change in self._changes.items():
                table, pieces = tables[path.table], change.pieces
                if change.mode == "x":
                    if path.key in table:
                        raise exists_error(path)
                    conditions[path] = {"if_absent": True}
                elif change.mode == "a":
                    conditions[path] = {"if_seen": table.entry(path.key)._replace(
                        value=None, values=[])}
                    if (old := stored(table, path)) is not None:
                        pieces = (old.loaded(), *pieces)
                if change.mode == "d":
                    self._writes.append((path, None, {}))
                else:
                    contents[path] = joined(pieces)
                if path.table in with_parts:
                    for manifest in filter(_is_manifest, table.entry(path.key).values):
                        prefix = f"{PARTS_PREFIX}{manifest['meshsync.parts']}/"
                        self._writes += [(path._replace(key=key), None, {})
                                         for key in table.keys(prefix=prefix)]
        for name in with_parts:
            discard_stale(self._tables[name])
        split: dict[str, list[tuple[str, Iterable[bytes]]]] = {}
        total = (sum(_cost(path, 0) for path, _, _ in self._writes)
                 + sum(_cost(path, content.size) for path, content in contents.items()))
        for path, content in sorted(contents.items(), key=lambda item: -item[1].size):
            value: Any
            if content.size > VALUE_BYTES_MAX or (total > _COMMIT_BYTES_MAX
                                                  and content.size > _MANIFEST_BYTES):
                if path.table not in self._uploads:
                    self._uploads[path.table] = Upload(self._tables[path.table])
                split.setdefault(path.table, []).append((path.key, content.chunks()))
                value = {"meshsync.parts": self._uploads[path.table].parts_id(path.key),
                         "size": content.size}
                total -= content.size - _MANIFEST_BYTES
            else:
                value = content.read(0, content.size)
            self._writes.append((path, value, conditions.get(path, {})))
        for name, files in split.items():
            self._uploads[name].write(files)

    def write(self) -> None:
        """Add the writes to the current transaction."""
        for upload in self._uploads.values():
            upload.finish()
        for path, value, condition in self._writes:
            table = self._tables[path.table]
            try:
                if value is not None:
                    table.put(path.key, value, **condition)
                else:
                    with contextlib.suppress(NotFound):
                        del table[path.key]
            except Limit as error:
                raise Limit(f"no file was changed, because one commit cannot hold the changes to "
                            f"{len(self._changes)} files: use smaller transactions ({error})"
                            ) from None

    def abandon(self) -> None:
        """Delete the parts unless they were committed. The original error is the one to report."""
        with contextlib.suppress(Error):
            for upload in self._uploads.values():
                upload.discard()


def _commit(space_of: Callable[[str], Space], changes: dict[Path, Change]) -> None:
    """Commit the changes of each space atomically, after all spaces have accepted the writes."""
    left: dict[str, dict[Path, Change]] = {}
    for path, change in changes.items():
        left.setdefault(path.space, {})[path] = change
    while left:
        # The first space commits last. It is one that only deletes, so a move loses nothing.
        names = sorted(left, key=lambda name: any(one.mode != "d" for one in left[name].values()))
        commits = [_Commit(space_of(name), left[name]) for name in names]
        txns = [commit.space.txn() for commit in commits]
        try:
            for commit in commits:
                commit.prepare()
            with contextlib.ExitStack() as stack:
                for commit, txn in zip(commits, txns):
                    stack.enter_context(txn)
                    commit.write()
            return
        except BaseException as error:
            for name, commit, txn in zip(names, commits, txns):
                if txn.version is not None:
                    del left[name]
                else:
                    commit.abandon()
            if not isinstance(error, Conflict) or any(one.space._in_txn() for one in commits):
                raise


class Batch:
    """Changes that are not committed yet. Their data is kept in memory or in a temporary file."""

    def __init__(self) -> None:
        self.changes: dict[Path, Change] = {}
        self.tables: set[Path] = set()
        """The tables that the batch creates if they are missing."""
        self._written: list[Path] = []  # Sorted. It includes files that were deleted again.
        self._spool = tempfile.SpooledTemporaryFile(2 * VALUE_BYTES_MAX)
        self._lock = threading.RLock()

    def close(self) -> None:
        self._spool.close()

    def _keep(self, content: Content) -> Content:
        offset = self._spool.seek(0, 2)
        for index, data in enumerate(content.chunks()):
            self._spool.seek(offset + index * PART_BYTES)  # The content may be in this spool too.
            self._spool.write(data)

        def read(start: int, end: int) -> bytes:
            with self._lock:
                self._spool.seek(offset + start)
                return self._spool.read(end - start)
        return Content(content.size, read)

    def add(self, changes: Iterable[tuple[Path, str, Content | None]]) -> None:
        """Add all changes, given as (path, mode, content), or none if reading one fails."""
        with self._lock:
            kept: list[tuple[Path, str, tuple[Content, ...]]] = [
                (path, mode, () if content is None else (self._keep(content),))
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
            cost = _cost(path, change.size if change.size <= VALUE_BYTES_MAX else _MANIFEST_BYTES)
            if not atomic and (size + cost > _COMMIT_BYTES_MAX or len(group) == _COMMIT_FILES_MAX):
                _commit(space_of, group)
                group, size = {}, 0
            group[path] = change
            size += cost
        _commit(space_of, group)
