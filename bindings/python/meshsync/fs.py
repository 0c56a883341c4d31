# SPDX-License-Identifier: Apache-2.0
"""An fsspec file system that exposes files at meshsync://space[@tag]/table/key."""

from __future__ import annotations

import contextlib
import hashlib
import math
import os
import threading
import time
from collections.abc import Iterable, Iterator
from datetime import datetime
from errno import EEXIST, EISDIR, ENOENT, ENOTDIR, ENOTEMPTY
from glob import has_magic
from typing import Any, SupportsIndex

from fsspec.callbacks import DEFAULT_CALLBACK
from fsspec.spec import AbstractFileSystem
from fsspec.transaction import Transaction

from . import _arguments, _file_batch, _file_parts, _open, _options
from ._arguments import DEFAULT, flag, integer, warn
from ._erasure import Erased
from ._errors import (Forgotten, Forked, Invalid, Limit, NotFound, ReadOnly, WrongState,
                      WrongType)
from ._file_batch import VALUE_BYTES_MAX, Batch, Path, Source, key_fits
from ._file_listing import Folder, name_of
from ._file_parts import PARTS_PREFIX
from ._fs_ahead import PlansReads
from ._fs_joining import JoinsTransactions, note_change
from ._fs_reader import _Reader
from ._fs_versions import TABLE, PathSnapshot, Version, Versions, projects, top_names
from ._fs_writer import _Writer
from ._local_files import open_local
from ._node import Node, Snapshot, Space, Table
from ._pushed_files import READ_ONLY, is_project, is_pushed
from ._user_paths import expanded

_NAME_BYTES_MAX = 64
# A call that reads many files renews its snapshot after this time, before the snapshot expires.
_SNAPSHOT_S_MAX = 20
# Arguments that fsspec itself uses or passes along. They concern caching and progress, not results.
_FSSPEC_OPTIONS = {
    "asynchronous", "block_size", "cache_options", "cache_type", "callback", "detail",
    "listings_expiry_time", "loop", "max_paths", "maxdepth", "on_error", "refresh", "size",
    "skip_instance_cache", "use_listings_cache", "withdirs"}
_OPEN_ARGUMENTS = ("client", "listen", "peers", "lan", "secret_file", "secret_command")
_WRITE_OPTIONS = {"if_absent", "if_seen", "ttl"}
_Changes = Iterable[tuple[Path, str, Source | None]]


def _unused(options: dict[str, Any]) -> None:
    """Reject or warn about keyword arguments that this file system does not implement."""
    for name in sorted(options.keys() - _FSSPEC_OPTIONS):
        if name in _WRITE_OPTIONS and options[name]:
            raise Invalid(f"{name} is not supported for files: use Table.put({name}=...)")
        warn(f"{name} has no effect on the meshsync file system: remove it")


def _mode(mode: str) -> str:
    """Convert the mode of pipe_file() and put_file() to that of open()."""
    if mode not in ("overwrite", "create"):
        raise Invalid(f"invalid mode={mode!r}: expected overwrite or create")
    return "xb" if mode == "create" else "wb"


def _missing(path: Path, why: str = "no such file") -> FileNotFoundError:
    return FileNotFoundError(ENOENT, why, str(path))


def _raise_unless_missing(error: OSError) -> None:
    if not isinstance(error, FileNotFoundError):
        raise error


def _folder(path: Path) -> dict[str, Any]:
    return {"name": name_of(path), "size": 0, "type": "directory"}


def _check_table_name(name: str) -> None:
    if len(name.encode()) > _NAME_BYTES_MAX or "\0" in name:
        raise Invalid(f"{name!r} is not a table name: use at most {_NAME_BYTES_MAX} bytes")


def _tagged(table: Table) -> Iterator[Table]:
    """Yield the table at each tag that this node can read."""
    for tag in table.space.tags():
        if not tag.of and not tag.clash:
            with contextlib.suppress(Forgotten, NotFound), table.space.at(tag.name) as snapshot:
                yield snapshot[table.name]


class _FileTransaction(Transaction):
    """Implements `with fs.transaction:`. The changes to a space appear atomically on all nodes."""

    def __init__(self, fs: MeshFileSystem, **options: Any) -> None:
        super().__init__(fs, **options)
        self.folder = fs._real_folder()
        self.batch = Batch(self.folder)
        self.process: int | None = None  # The one in which it is open.
        self._depth = 0
        self._failed = False

    def start(self) -> None:
        """Start the transaction. A nested block becomes part of the outer one."""
        self._depth += 1
        self.fs._intrans, self.fs._transaction = True, self
        self.process = self.process or os.getpid()
        note_change(self)

    def __exit__(self, kind: Any, *args: Any) -> None:
        self.complete(kind is None)

    def complete(self, commit: bool = True) -> None:
        """Make all changes, or none if `commit` is false."""
        self._depth = max(self._depth - 1, 0)
        self._failed |= not commit
        if self._depth:
            return
        try:
            if commit and self._failed:
                raise WrongState("no file was changed, because a nested transaction failed: retry "
                                 "the whole transaction")
            if commit:
                for file in self.files:  # Some may still be open.
                    file.commit()
                self.batch.commit(self.fs._space, atomic=True)
        finally:
            while self.files:
                self.files.pop().discard()
            self.batch.close()
            self.batch, self._failed = Batch(self.fs._real_folder()), False
            self.fs._intrans, self.fs._transaction = False, None
            self.process = None
            note_change(self)


class _Pairs:
    """Stands in for a file system in fsspec's copy(), to learn where each file would go."""

    def __init__(self, fs: MeshFileSystem) -> None:
        self._fs = fs
        self.found: list[tuple[Path, Path]] = []

    def __getattr__(self, name: str) -> Any:
        return getattr(self._fs, name)

    def cp_file(self, path1: str, path2: str) -> None:
        if not self._fs.isdir(path1):
            self.found.append((self._fs._path(path1), self._fs._path(path2)))


class MeshFileSystem(JoinsTransactions, PlansReads):
    """Exposes spaces and tables as folders, and contents, bytes and str values as files.

    "lab@v7" is the space "lab" at the tag or alias "v7". Reads fetch only the ranges they need.
    A pushed path is read-only. Its default version is the one that the Git work tree pins, or else
    "main".

    Create a space with mkdir() or through the node. A table is created with its first file. If
    another process has the node open for writing, the file system writes through that process.

    Args:
        node: The node's folder. Without it, pushed paths are read as pull() would, for example
            with $MESHNODE_KEY.
        read_only: Open for reading only.
        network: Pass False to stay offline.
        timeout: The longest wait for peers in one read. The default is 30 s without progress.
        at: The version of pushed paths whose URL names none, such as "origin/cleanup".
        **options: Further arguments for meshsync.open().
    """

    protocol = "meshsync"
    root_marker = ""
    transaction_type = _FileTransaction
    _location: os.PathLike[str] | None = None
    _inherited: dict[str, str] = {}  # Only unpickling replaces it.  # noqa: RUF012

    def __init__(self, node: str | os.PathLike[str] | None = None, read_only: bool = False,
                 network: bool = DEFAULT, timeout: float | None = None, *,
                 at: str | None = None, **options: Any) -> None:
        super().__init__(**options)
        if "secret" in options:
            raise Invalid("libraries pickle and log storage options, so they cannot hold the "
                          "secret: pass secret_file or secret_command, or first call "
                          "meshsync.open(secret=...)")
        self._given = None if node is None else os.fspath(node)
        self._timeout = None if timeout is None else _arguments.timeout("timeout", timeout)
        self._read_only = flag("read_only", read_only)
        self._settings = {name: value for name, value in options.items()
                          if name in _OPEN_ARGUMENTS or _options.exists(name)}
        _unused({name: value for name, value in options.items() if name not in self._settings})
        if network is not DEFAULT:
            self._settings["network"] = flag("network", network)
        if node is None and (unusable := sorted(self._settings.keys() - {"network", "peers"})):
            raise Invalid(f"{unusable[0]} needs a node: pass its folder as node=")
        if not isinstance(at, str | None):
            raise TypeError(f"at must be a str, not {type(at).__name__}")
        self._versions = Versions(at, timeout=self._timeout, offline=network is False,
                                  peers=options.get("peers", ()) if node is None else ())
        if not self._read_only and "mode" not in self._settings:
            self._settings.setdefault("client", "auto")
        self._node: Node | None = None
        self._thread = threading.local()
        self._made: Path | None = None

    def __reduce__(self) -> tuple[Any, ...]:
        state: dict[str, Any] = {"_inherited": self._inherited | self._versions.pinned()}
        if self._given is not None:  # Unpickling the location gives a worker process the key.
            state["_location"] = _open.location_of(self._real_folder())
        return *super().__reduce__(), state

    def invalidate_cache(self, path: str | None = None) -> None:
        """Look for pins again, and ask other machines again what the names of versions mean."""
        self._versions.clear(None if path is None else self._path(path).space.partition("@")[0])

    def start_transaction(self) -> Any:
        """Start a transaction that end_transaction() commits."""
        self.transaction.start()
        return self.transaction

    def end_transaction(self) -> None:
        """Commit the transaction."""
        self.transaction.complete()

    def _pending(self) -> Batch | None:
        return self.transaction.batch if self._intrans else None

    # Path resolution.

    @property
    def _folder(self) -> str:
        if self._given is None:
            raise Invalid('no node given: pass its folder, as in fsspec.open(url, node="~/mesh") '
                          'or storage_options={"node": "~/mesh"}, or set FSSPEC_MESHSYNC_NODE')
        return self._given

    def _real_folder(self) -> str:
        return os.path.realpath(expanded(self._folder))

    def _joined(self) -> Any:
        return None if self._given is None else super()._joined()

    def _has_node(self) -> bool:
        """Return False if opening the folder would create a node, which only mkdir() may do."""
        if self._node is not None or self._settings.get("client") not in ("auto", False):
            return True
        folder = self._real_folder()
        try:
            return not set(os.listdir(folder)).isdisjoint(_options._NODE_FILES)
        except FileNotFoundError:
            return not os.path.isdir(os.path.dirname(folder))
        except OSError:
            return True  # Opening it reports the cause.

    def _opened(self) -> Node:
        if self._node is None or self._node.closed:  # After a fork, the node reports closed.
            self._node = _open.open(self._location or self._folder, read_only=self._read_only,
                                    **self._settings)
        return self._node

    def _split(self, name: str) -> tuple[str, str | None]:
        """Split "space@tag". The name of a space may itself contain "@"."""
        spaces = ([name.partition("@")[0]] if self._given is None
                  else self._opened().spaces() if "@" in name and self._has_node() else [])
        space = max((one for one in spaces if f"{name}@".startswith(f"{one}@")), key=len,
                    default=None)
        if space is None:
            space = name.partition("@")[0] if spaces and projects(self._opened()) else name
        return space, None if space == name else name[len(space) + 1:]

    def _snapshot(self, name: str) -> Snapshot | PathSnapshot | Version:
        own, tag = self._split(name)
        if self._given is None:
            return self._versions.open(own, tag, self._inherited)
        space = self._space(name)
        try:
            if is_pushed(space):
                return self._versions.snapshot(self._opened(), own, tag, self._inherited)
            return space._unnamed_snapshot() if tag is None else space.at(tag)
        except (NotFound, Invalid) as error:
            raise _missing(Path(name, "", ""), str(error)) from None

    def _space(self, name: str) -> Space:
        if not self._has_node():
            raise _missing(Path(name, "", ""), "no such space, because there is no node in "
                           f"{self._folder}: correct the node option, or create both with mkdir()")
        node = self._opened()
        own, tag = self._split(name)
        with contextlib.suppress(NotFound, Invalid):
            return node.space(own, create=False)
        if projects(node) and (project := self._versions.space_of(node, own, tag, self._inherited)):
            return node.space(project, create=False)
        raise _missing(Path(name, "", ""), "no such space: create it with mkdir() or join it with "
                       "node.join()")

    def _is_in_project(self, name: str) -> bool:
        with contextlib.suppress(FileNotFoundError):
            return is_project(self._space(name))
        return False

    def _path(self, path: str) -> Path:
        space, _, rest = self._strip_protocol(path).partition("/")
        table, _, key = rest.partition("/")
        return Path(space, table, key)

    @contextlib.contextmanager
    def _consistently(self) -> Iterator[dict[str, tuple[float, Snapshot | PathSnapshot | Version]]]:
        """Make the reads of this thread share a snapshot, so that they see whole transactions."""
        snapshots = getattr(self._thread, "snapshots", None)
        if snapshots is not None:
            yield snapshots
            return
        snapshots = self._thread.snapshots = {}
        try:
            yield snapshots
        finally:
            self._thread.snapshots = None
            for _, snapshot in snapshots.values():
                snapshot.close()

    @contextlib.contextmanager
    def _reading(self, path: Path) -> Iterator[Folder | Version]:
        """Yield the table of a path. Raises FileNotFoundError if there is none."""
        self._made = None
        with self._consistently() as snapshots:
            if time.monotonic() > snapshots.get(path.space, (-math.inf,))[0]:
                snapshots[path.space] = (time.monotonic() + _SNAPSHOT_S_MAX,
                                         self._snapshot(path.space))
            snapshot, pending = snapshots[path.space][1], self._pending()
            if isinstance(snapshot, Version):
                if path.table != TABLE:
                    raise _missing(path, f'the files of a pushed path are below "{TABLE}"')
                yield snapshot
                return
            try:
                table = (snapshot.table(path.table) if isinstance(snapshot, PathSnapshot)
                         else snapshot[path.table])
            except (NotFound, Invalid):
                if pending is None or path._replace(key="") not in pending.tables:
                    raise _missing(path) from None
                table = None
            if table is not None and (not isinstance(table, Table)
                                      or getattr(table, "key_kinds", None)):
                raise WrongType(f"{path._replace(key='')} is not a table with text keys and cannot "
                                f"hold files: {table!r}")
            yield Folder(table, pending, self._timeout)

    @contextlib.contextmanager
    def _literally(self) -> Iterator[None]:
        """Follow no links to folders in this thread, so that removing one spares its target."""
        before, self._thread.is_literal = getattr(self._thread, "is_literal", False), True
        try:
            yield
        finally:
            self._thread.is_literal = before

    def _real(self, folder: Folder | Version, path: Path) -> Path:
        return path if getattr(self._thread, "is_literal", False) else folder.real(path)

    @contextlib.contextmanager
    def _content(self, path: Path) -> Iterator[Source]:
        if path.table:
            with self._reading(path) as folder:
                if path.key and (content := folder.content(path)
                                 or folder.content(self._real(folder, path))) is not None:
                    yield self._meet(content)
                    return
                if path.key:  # Zarr and fsspec's mappers expect this error for a subfolder too.
                    raise _missing(path)
        self.info(name_of(path))
        raise IsADirectoryError(EISDIR, "is a folder, not a file", str(path))

    # Reading.

    def info(self, path: str, **options: Any) -> dict[str, Any]:
        """Return the name, size and type of a file or folder, and the `mtime` of a file."""
        _unused(options)
        at = self._path(path)
        if not at.table:
            if at.space:
                self._snapshot(at.space).close()
            return _folder(at)
        with self._reading(at) as folder:
            found = folder.file(at) if at.key else _folder(at)
            if found is None and next(folder.keys(at), None) is not None:
                return _folder(at)
            if (found is None or found["type"] == "other") and (
                    real := self._real(folder, at)) != at:
                return {**self.info(name_of(real)), "name": name_of(at)}
            if found is not None:
                return found
        raise _missing(at)

    def _type(self, path: str) -> Any:
        # fsspec's own tests for existence would take any failure, such as Locked, for "no".
        try:
            return self.info(path)["type"]
        except (FileNotFoundError, WrongType):
            return None

    def exists(self, path: str, **options: Any) -> bool:
        """Return whether a file or folder exists. Raises if the node cannot be read."""
        _unused(options)
        return self._type(path) is not None

    def isfile(self, path: str) -> bool:
        """Return whether a path is a file. Raises if the node cannot be read."""
        return bool(self._type(path) == "file")

    def isdir(self, path: str) -> bool:
        """Return whether a path is a folder. Raises if the node cannot be read."""
        return bool(self._type(path) == "directory")

    def ls(self, path: str, detail: bool = True, **options: Any) -> list[Any]:
        """List a folder. A "/" within a key separates subfolders."""
        _unused(options)
        detail = flag("detail", detail)
        at = self._path(path)
        found: list[Any]
        if not at.space:
            spaces = top_names(self._opened()) if self._has_node() else []
            found = [_folder(Path(name, "", "")) for name in spaces]
        elif not at.table and (self._given is None or self._is_in_project(at.space)):
            found = [self.info(name_of(at._replace(table=TABLE)))]
        elif not at.table:
            self.info(path)
            pending = self._pending()
            tables = {at._replace(table=name)
                      for name, kind in self._space(at.space).tables().items() if kind == "table"}
            with self._consistently():  # Tables with typed keys are not folders.
                tables = {table for table in tables if self.isdir(name_of(table))}
            tables |= {new for new in (pending.tables if pending else ()) if new.space == at.space}
            found = [_folder(table) for table in sorted(tables)]
        else:
            # Empty subfolders are not stored, and fsspec's tests require that listing one fails.
            # DuckDB, however, lists the URL of one directly after creating it.
            made = self._made == at and path == str(at)
            with self._reading(at) as folder:
                found = [_folder(child) if is_folder or not detail else folder.file(child)
                         for child, is_folder in folder.children(at)]
                found = [one for one in found if one is not None]  # A value may have just expired.
                if not found and (real := self._real(folder, at)) != at:
                    found = [{**one, "name": name_of(at) + one["name"][len(name_of(real)):]}
                             for one in self.ls(name_of(real))]
                if not found and not made and (itself := self.info(path))["type"] != "directory":
                    found = [itself]
        return found if detail else [one["name"] for one in found]

    def _check_tag(self, path: str) -> None:
        """Raise for an unknown tag, which a search would report as a version without files."""
        space = self._path(path).space
        if not has_magic(space) and self._split(space)[1] is not None:
            with self._consistently() as snapshots:
                if space not in snapshots:
                    self._snapshot(space).close()

    def glob(self, path: str, maxdepth: int | None = None, **options: Any) -> Any:
        """Find the paths that match a pattern."""
        _unused(options)
        self._check_tag(path)
        if maxdepth is not None:
            options["maxdepth"] = integer("maxdepth", maxdepth, 1)
        return super().glob(path, **options)

    def walk(self, path: str, maxdepth: int | None = None, topdown: bool = True,
             on_error: Any = _raise_unless_missing, **options: Any) -> Any:
        """Walk a tree like os.walk(). By default, only a missing folder is skipped."""
        _unused(options)
        if maxdepth is not None:
            maxdepth = integer("maxdepth", maxdepth, 1)
        if not callable(on_error) and on_error not in ("omit", "raise"):
            raise Invalid(f"invalid on_error={on_error!r}: expected omit, raise or a function")
        if on_error is _raise_unless_missing:
            self._check_tag(path)
        return super().walk(path, maxdepth, flag("topdown", topdown), on_error, **options)

    def find(self, path: str, maxdepth: int | None = None, withdirs: bool = False,
             detail: bool = False, **options: Any) -> Any:
        """List all files below a path, from one snapshot of each space."""
        _unused(options)
        if maxdepth is not None:
            maxdepth = integer("maxdepth", maxdepth, 1)
        with self._consistently():
            detail = flag("detail", detail)
            found = super().find(path, maxdepth, flag("withdirs", withdirs), True, **options)
            for name in (name for name, one in found.items() if one.get("type") == "other"):
                if maxdepth is None and self.isdir(name):
                    warn(f"{name!r} is a symbolic link to a folder, which recursive calls do not "
                         "enter: pass its own path, or use files.save()")
            return found if detail else list(found)

    def du(self, path: str, total: bool = True, maxdepth: int | None = None,
           withdirs: bool = False, **options: Any) -> Any:
        """Return the size of the files below a path. Other values count as 0."""
        found = self.find(path, maxdepth, withdirs, detail=True, **options)
        sizes = {name: info["size"] or 0 for name, info in found.items()}
        return sum(sizes.values()) if flag("total", total) else sizes

    def modified(self, path: str) -> datetime:
        """Return when a file was last written, by the clock of the node that wrote it."""
        with self._content(self._path(path)):
            found: datetime = self.info(path)["mtime"]
        return found

    def created(self, path: str) -> datetime:
        """Return when a file was first written, as far as this node's history reaches."""
        found, at = self.modified(path), self._path(path)
        with self._reading(at) as folder:
            for change in () if folder.table is None else folder.table.history(at.stored_key):
                if any(op.kind != "put" for op in change.ops):
                    break
                found = min(found, change.at)
        return found

    def ukey(self, path: str) -> str:
        """Return a hash of a file's bytes. For a content this is its ID, and fetches nothing."""
        with self._content(self._path(path)) as content:
            if content.id:
                return content.id
            found = hashlib.sha256()
            for data in content.chunks():
                found.update(data)
        return found.hexdigest()

    def cat(self, path: Any, recursive: bool = False, on_error: str = "raise",
            **options: Any) -> Any:
        """Return the content of one or several files, from one snapshot of each space."""
        if on_error not in ("raise", "omit", "return"):
            raise Invalid(f"invalid on_error={on_error!r}: expected raise, omit or return")
        with self._consistently():
            return super().cat(path, flag("recursive", recursive), on_error, **options)

    def cat_file(self, path: str, start: SupportsIndex | None = None,
                 end: SupportsIndex | None = None, **options: Any) -> bytes:
        """Return a range of a file. Negative positions count from the end, as in a slice."""
        self._begin_read()
        compression = options.pop("compression", None)
        _unused(options)
        if compression is not None:
            with self.open(path, compression=compression) as file:
                return bytes(file.read()[start:end])
        with self._content(self._path(path)) as content:
            first, stop, _ = slice(start, end).indices(content.size)
            return content.read(first, stop) if first < stop else b""

    def _open(self, path: str, mode: str = "rb", autocommit: bool = True,
              **options: Any) -> _Reader | _Writer:
        _unused(options)
        if mode not in ("rb", "wb", "ab", "xb"):
            raise Invalid(f"unsupported mode {mode!r}: use 'rb', 'wb', 'ab' or 'xb'")
        at = self._path(path)
        if mode == "rb":
            with self._content(at) as content:
                return _Reader(self, name_of(at), content.loaded(), options)
        self._check_target(at)
        offset = 0
        if mode == "xb" and self._type(path) not in (None, "directory"):
            raise _file_batch.exists_error(at)
        if mode == "ab":
            with contextlib.suppress(FileNotFoundError), self._content(at) as content:
                offset = content.size
        return _Writer(self, at, mode, offset, autocommit)

    # Writing.

    def _check_writable(self, path: Path, erases: bool = False) -> None:
        if self._read_only:
            raise ReadOnly(f"{path}: the node is open for reading only")
        if self._split(path.space)[1] is not None:
            raise ReadOnly(f'{path}: the files at a tag cannot change: remove the "@" and the tag')
        with contextlib.suppress(FileNotFoundError):
            if not erases and is_pushed(self._space(path.space)):
                raise ReadOnly(f"{path}: {READ_ONLY}")

    def _check_target(self, path: Path) -> None:
        """Raise if a file cannot be written at a path."""
        self._check_writable(path)
        if not path.key or not path.table:
            raise Invalid(f"{path} has no key: write to meshsync://space/table/key")
        if path.key.startswith(PARTS_PREFIX):
            raise Invalid(f"{path} is reserved for the parts of large files: remove the double "
                          "slash")
        if "//" in name_of(path):
            raise Invalid(f"{path} has a double slash, so listing, copying and removing its folder "
                          "would skip it: use single slashes")
        self._space(path.space)
        _check_table_name(path.table)
        if not key_fits(path.stored_key):
            raise Limit(f"the path of {path} within its table is too long: use at most 4095 bytes, "
                        'and no name that is empty, "." or ".."')
        with contextlib.suppress(FileNotFoundError), self._reading(path) as folder:
            if folder.table is not None and folder.table.columns_kinds:
                raise WrongType(f"{path._replace(key='')} has rows with a schema and cannot hold "
                                "files: write to another table")
            parent = path._replace(key=path.key.rpartition("/")[0])
            if (real := folder.real(parent)) != parent:
                raise NotADirectoryError(ENOTDIR, f"is behind a symbolic link: write to {real}",
                                         str(path))

    def _change(self, changes: _Changes, pending: Batch | None) -> None:
        """Add changes to a transaction's batch, or commit them if there is none."""
        if pending is not None:
            if self._intrans and self.transaction.process != os.getpid():
                raise Forked("the open transaction belongs to the parent process, which would not "
                             "see this change: create a file system in this process")
            pending.add(changes)
            return
        with contextlib.closing(Batch(self._real_folder())) as batch:
            batch.add(changes)
            batch.commit(self._space, atomic=False)

    def pipe_file(self, path: str, value: Any, mode: str = "overwrite", **options: Any) -> None:
        """Write a file. With mode="create", raise FileExistsError if it exists."""
        with self.open(path, _mode(mode), **options) as file:
            file.write(value)

    def put_file(self, lpath: str, rpath: str, callback: Any = DEFAULT_CALLBACK,
                 mode: str = "overwrite", **options: Any) -> None:
        """Store a local file. With mode="create", raise FileExistsError if it exists."""
        lpath = expanded(lpath)
        if os.path.isdir(lpath):
            self.mkdir(rpath)
            return
        at, writes = self._path(rpath), _mode(mode)
        _unused(options)
        with open_local(lpath) as source:
            callback.set_size(os.stat(lpath).st_size)
            self._check_writable(at)
            self.mkdir(at.space)
            if os.stat(lpath).st_size > VALUE_BYTES_MAX:
                self._check_target(at)
                space = self._space(at.space)
                content = space.contents.add(
                    lpath, progress=lambda now: callback.absolute_update(now.done_bytes))
                self._change([(at, writes[0], _file_batch.of_content(space, content))],
                             self._pending())
                return
            with self.open(rpath, writes) as file:
                while data := source.read(self.blocksize):
                    callback.relative_update(file.write(data))

    def get_file(self, rpath: str, lpath: Any = None, callback: Any = DEFAULT_CALLBACK,
                 outfile: Any = None, **options: Any) -> None:
        """Copy a file to a local path, or to an open file."""
        if isinstance(lpath, (str, os.PathLike)):
            lpath = expanded(lpath)
        self._begin_read()
        super().get_file(rpath, lpath, callback=callback, outfile=outfile, **options)

    def mkdir(self, path: str, create_parents: bool = True, **options: Any) -> None:
        """Create a space and, if the path names one, a table. Subfolders need no creation."""
        _unused(options)
        at, pending = self._path(path), self._pending()
        parents = flag("create_parents", create_parents)
        _check_table_name(at.table)
        if self._split(at.space)[1] is not None:
            self._check_writable(at)
        if self._is_in_project(at.space):
            if self.isdir(path):
                return
            raise ReadOnly(f"{at}: {READ_ONLY}")
        space = (self._opened().space(at.space) if parents or not at.table
                 else self._space(at.space))
        if at.table and pending is not None:
            pending.tables.add(at._replace(key=""))
        elif at.table:
            space.table(at.table)
        self._made = None if self.exists(path) else at

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        """Create a space and a table, like mkdir()."""
        if not flag("exist_ok", exist_ok) and self.exists(path):
            raise FileExistsError(EEXIST, "exists: pass exist_ok=True", str(self._path(path)))
        self.mkdir(path)

    def rmdir(self, path: str) -> None:
        """Check that a folder is empty. A subfolder ends with its last file, and tables remain."""
        if self.isfile(path):
            raise NotADirectoryError(ENOTDIR, "is a file: use rm()", str(self._path(path)))
        if self.isdir(path) and self.ls(path, detail=False):
            raise OSError(ENOTEMPTY, "the folder is not empty: use rm(recursive=True)",
                          str(self._path(path)))

    def _copies(self, pairs: list[tuple[Path, Path]]) -> Iterator[tuple[Path, str, Source | None]]:
        for source, target in pairs:
            self._check_target(target)
            with self._content(source) as content:
                loaded = content.loaded()
            yield target, "w", loaded

    def cp_file(self, path1: str, path2: str, **options: Any) -> None:
        """Copy one file."""
        _unused(options)
        if not self.isdir(path1):
            self._change(self._copies([(self._path(path1), self._path(path2))]), self._pending())

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None,
           **options: Any) -> None:
        """Move files. Within a space, a move that fits one commit is atomic."""
        _unused(options)
        recursive = flag("recursive", recursive)
        if maxdepth is not None:
            maxdepth = integer("maxdepth", maxdepth, 1)
        path1, path2 = (os.fspath(one) if isinstance(one, os.PathLike) else one
                        for one in (path1, path2))
        if self._strip_protocol(path1) == self._strip_protocol(path2):
            return
        single = isinstance(path1, str) and isinstance(path2, str)
        if single and self.isfile(path1):  # A name such as "a[1]" is then not a pattern.
            if path2.endswith("/") or self.isdir(path2):
                path2 = f"{path2.rstrip('/')}/{self._strip_protocol(path1).rpartition('/')[2]}"
            path1, path2 = [path1], [path2]
        elif not recursive:
            self._files_of(path1, False, maxdepth)
        pairs = _Pairs(self)
        with self._literally():
            AbstractFileSystem.copy(pairs, path1, path2, recursive, maxdepth, on_error="raise")
            for source, _ in pairs.found:
                self._check_writable(source)
                self.info(name_of(source))  # A file behind a link could be copied, but not removed.
        targets = {target for _, target in pairs.found}
        if len(targets) < len(set(pairs.found)):
            raise Invalid("several files would be moved to the same path: move them separately")

        def changes() -> _Changes:
            yield from self._copies(pairs.found)
            yield from ((source, "d", None) for source, _ in pairs.found if source not in targets)
        self._change(changes(), self._pending())

    def _files_of(self, path: Any, recursive: bool, maxdepth: int | None) -> list[Path]:
        """Expand paths to the files to remove. Raises for a missing file."""
        found = []
        with self._consistently(), self._literally():
            for one in self.expand_path(path, recursive=recursive, maxdepth=maxdepth):
                if self.info(one)["type"] != "directory":
                    found.append(self._path(one))
                elif not recursive:
                    raise IsADirectoryError(EISDIR, "is a folder: use recursive=True",
                                            str(self._path(one)))
                elif (at := self._path(one)).key:
                    with self._reading(at) as folder:  # A synced folder stores empty directories.
                        found += [at] if folder.file(at) is not None else []
        return found

    def _delete(self, files: list[Path]) -> None:
        for path in files:
            self._check_writable(path)
        self._change(((path, "d", None) for path in files), self._pending())

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        """Delete files, or with `recursive` all files in a folder. Tables are not deleted."""
        recursive = flag("recursive", recursive)
        if maxdepth is not None:
            maxdepth = integer("maxdepth", maxdepth, 1)
            if not recursive and "**" not in str(path):
                warn("maxdepth has no effect without recursive=True")
        self._delete(self._files_of(path, recursive, maxdepth))

    def erase(self, path: str, why: str | None = None, *, allow_pending: bool = False) -> Erased:
        """Delete a file and irreversibly destroy all its versions, on all nodes.

        The file may already be deleted. See Space.erase() for the options and the result."""
        at = self._path(path)
        self._check_writable(at, erases=True)
        if self._intrans:
            raise WrongState("an erasure cannot be part of a transaction: erase the file after it")
        with self._literally():
            if self.isdir(path):
                raise IsADirectoryError(EISDIR, "is a folder: erase each of its files", str(at))
        if not at.key or not key_fits(at.stored_key):
            raise _missing(at)
        with self._reading(at) as folder:  # A pin may have led to another space of the node.
            space = self._space(at.space if folder.table is None else folder.table.space.name)
            name = at.table if folder.table is None else folder.table.name
        table = space.table(name)
        parts = _file_parts.ever(table, _tagged(table), at.stored_key)
        if parts is None:
            raise _missing(at)
        # The manifests go last, because repeating an interrupted call needs them.
        values = space.erase(name, *parts, why=why, if_present=True,
                             allow_pending=True).values if parts else 0
        erased = space.erase(name, at.stored_key, why=why, allow_pending=allow_pending)
        total = erased._replace(values=erased.values + values)
        total.copies = erased.copies
        return total

    def _rm(self, path: str) -> None:
        with self._literally():
            if self._type(path) in (None, "directory"):
                raise _missing(self._path(path))
        self._delete([self._path(path)])
