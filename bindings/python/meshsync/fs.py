# SPDX-License-Identifier: Apache-2.0
"""An fsspec file system that exposes values as files at meshsync://space/table/key."""

from __future__ import annotations

import contextlib
import hashlib
import io
import os
from collections.abc import Iterator
from errno import EEXIST, EISDIR, ENOENT
from typing import Any

from fsspec.spec import AbstractFileSystem
from fsspec.transaction import Transaction

from . import _core, _node, _options
from ._arguments import DEFAULT, flag, integer, warn
from ._errors import Conflict, Invalid, Limit, NotFound, ReadOnly, WrongType
from ._node import Table

FILE_BYTES_MAX = 4 << 20
_NAME_BYTES_MAX = 64
# Arguments that fsspec itself uses or passes along. They concern caching and progress, not results.
_FSSPEC_OPTIONS = {
    "asynchronous", "block_size", "cache_options", "cache_type", "callback", "detail",
    "listings_expiry_time", "loop", "max_paths", "maxdepth", "on_error", "refresh", "size",
    "skip_instance_cache", "use_listings_cache", "withdirs"}
_WRITE_OPTIONS = {"if_absent", "if_seen", "ttl"}


def _unused(options: dict[str, Any]) -> None:
    """Reject or warn about keyword arguments that this file system does not implement."""
    for name in sorted(options.keys() - _FSSPEC_OPTIONS):
        if name in _WRITE_OPTIONS and options[name]:
            raise Invalid(f"{name} is not supported for files: use Table.put({name}=...)")
        warn(f"{name} has no effect on the meshsync file system: remove it")


def _missing(path: str, why: str = "no such value") -> FileNotFoundError:
    return FileNotFoundError(ENOENT, why, f"meshsync://{path}")


def _folder(path: str) -> dict[str, Any]:
    return {"name": path, "size": 0, "type": "directory"}


def _file(table: Table, path: str, key: str) -> dict[str, Any]:
    try:
        with table.view(key) as data:
            return {"name": path, "size": data.nbytes, "type": "file"}
    except WrongType:  # The value is neither bytes nor str.
        return {"name": path, "size": None, "type": "other"}


def _children(table: Table, prefix: str) -> Iterator[tuple[str, bool]]:
    """Yield (name, is_folder) for each direct child of a prefix, without scanning subfolders."""
    start: str | None = None
    while True:
        for key in table.keys(prefix=prefix, start=start):
            name, below, _ = key[len(prefix):].partition("/")
            if name:  # Paths cannot name keys with "//".
                yield name, bool(below)
            if below:
                start = f"{prefix}{name}0"  # Skip the subfolder: "0" follows "/" in ASCII.
                break
        else:
            return


class _WriteBuffer(io.BytesIO):
    """A writable file that is buffered in memory and stored atomically on close."""

    def __init__(self, fs: MeshFileSystem, path: str, data: bytes, new: bool, now: bool) -> None:
        super().__init__(data)
        self.seek(0, io.SEEK_END)
        self.path = path
        self._fs, self._new, self._now = fs, new, now
        self._wanted = True
        self._data = b""

    def write(self, data: Any) -> int:
        """Buffer data. Raises Limit before the buffer would exceed the maximum file size."""
        if self.tell() + memoryview(data).nbytes > FILE_BYTES_MAX:
            self._wanted = False
            raise Limit(f"meshsync://{self.path} would be over {FILE_BYTES_MAX >> 20} MiB, the "
                        "maximum size of a value: write it in parts, each under its own key")
        return super().write(data)

    def commit(self) -> None:
        """Store the file. An fsspec transaction calls this when it completes."""
        if self._wanted:
            self._wanted = False
            self._fs._store(self.path, self._data if self.closed else self.getvalue(), self._new)

    def discard(self) -> None:
        """Drop the buffered data, leaving the stored file unchanged."""
        self._wanted = False

    def close(self) -> None:
        """Close the file and store it, unless an fsspec transaction will store it later."""
        if not self.closed:
            self._data = self.getvalue() if self._wanted else b""
            super().close()
            if self._now:
                self.commit()

    def __exit__(self, kind: Any, *args: Any) -> None:
        if kind is not None:
            self.discard()
        self.close()


class _FileTransaction(Transaction):
    """Implements `with fs.transaction:`. The files of each space appear atomically on all nodes."""

    def complete(self, commit: bool = True) -> None:
        """Store all files, or none if `commit` is false."""
        with contextlib.ExitStack() as spaces:
            try:
                if commit:
                    for file in self.files:  # A transaction cannot see tables created later.
                        self.fs._table(file.path)
                    for name in {file.path.split("/")[0] for file in self.files}:
                        spaces.enter_context(self.fs._space(name).txn())
            except BaseException:
                super().complete(False)
                raise
            super().complete(commit)


class MeshFileSystem(AbstractFileSystem):
    """Exposes spaces and tables as folders, and bytes or str values as files of up to 4 MiB.

    Create a space with mkdir() or through the node. A table is created with its first file.

    Args:
        node: The node's folder.
        read_only: Open for reading only, which works while another process writes.
        network: Pass False to stay offline.
        **options: Further arguments for meshsync.open().
    """

    protocol = "meshsync"
    root_marker = ""
    transaction_type = _FileTransaction

    def __init__(self, node: str | os.PathLike[str] | None = None, read_only: bool = False,
                 network: bool = DEFAULT, **options: Any) -> None:
        super().__init__(**options)
        if node is None:
            raise Invalid('no node given: pass its folder, as in fsspec.open(url, node="~/mesh") '
                          'or storage_options={"node": "~/mesh"}, or set FSSPEC_MESHSYNC_NODE')
        self._folder = os.fspath(node)
        self._read_only = flag("read_only", read_only)
        self._settings = {name: value for name, value in options.items()
                          if name in ("listen", "peers", "lan") or _options.exists(name)}
        _unused({name: value for name, value in options.items() if name not in self._settings})
        if network is not DEFAULT:
            self._settings["network"] = flag("network", network)
        self._node: _node.Node | None = None

    # Path resolution.

    def _opened(self) -> _node.Node:
        if self._node is None or self._node.closed:  # After a fork, the node reports closed.
            self._node = _node.open(self._folder, read_only=self._read_only, **self._settings)
        return self._node

    def _space(self, name: str) -> _node.Space:
        try:
            return self._opened().space(name, create=False)
        except (NotFound, Invalid):
            raise _missing(name, "no such space: create it with mkdir() or join it with "
                           "node.join()") from None

    def _parts(self, path: str) -> tuple[str, str, str]:
        space, _, rest = self._strip_protocol(path).partition("/")
        table, _, key = rest.partition("/")
        return space, table, key

    def _table(self, path: str) -> Table:
        """Return the table of a path for writing, creating it if necessary."""
        space, table, _ = self._parts(path)
        return self._space(space).table(table)

    @contextlib.contextmanager
    def _reading(self, path: str) -> Iterator[tuple[Table, str]]:
        """Yield the table of a path in a new snapshot, and the key."""
        space, table, key = self._parts(path)
        with self._space(space).snapshot() as now:
            try:
                found = now[table]
            except (NotFound, Invalid):
                raise _missing(path) from None
            if not isinstance(found, Table):
                raise WrongType(f"meshsync://{space}/{table} is not a table and cannot hold files: "
                                f"{found!r}")
            yield found, key

    @contextlib.contextmanager
    def _viewing(self, path: str) -> Iterator[memoryview]:
        """Yield a zero-copy view of a file's content."""
        with self._reading(path) as (table, key):
            if not key:
                raise IsADirectoryError(EISDIR, "a table is a folder, not a file",
                                        f"meshsync://{path}")
            try:
                data = table.view(key)
            except NotFound:
                raise _missing(path) from None
            except WrongType:
                raise WrongType(f"meshsync://{path} is not a file, because it is neither bytes nor "
                                "str: read it with table[key]") from None
            with data:
                yield data

    # Reading.

    def info(self, path: str, **options: Any) -> dict[str, Any]:
        """Return the name, size and type of a file or folder."""
        _unused(options)
        path = self._strip_protocol(path)
        space, table, _ = self._parts(path)
        if not table:
            if space:
                self._space(space)
            return _folder(path)
        with self._reading(path) as (found, key):
            if not key:
                return _folder(path)
            if key in found:
                return _file(found, path, key)
            if any(True for _ in found.keys(prefix=f"{key}/", limit=1)):
                return _folder(path)
        raise _missing(path)

    def ls(self, path: str, detail: bool = True, **options: Any) -> list[Any]:
        """List a folder. A "/" within a key separates subfolders."""
        _unused(options)
        detail = flag("detail", detail)
        path = self._strip_protocol(path)
        space, table, _ = self._parts(path)
        if not space:
            found = [_folder(name) for name in self._opened().spaces()]
        elif not table:
            tables = self._space(space).tables().items()
            found = [_folder(f"{space}/{name}") for name, kind in tables if kind == "table"]
        else:
            with self._reading(path) as (rows, key):
                prefix = f"{key}/" if key else ""
                found = [_folder(f"{path}/{name}") if folder
                         else _file(rows, f"{path}/{name}", prefix + name)
                         for name, folder in _children(rows, prefix)]
            if not found and self.info(path)["type"] != "directory":
                found = [self.info(path)]
        return found if detail else [one["name"] for one in found]

    def ukey(self, path: str) -> str:
        """Return a hash of a file's content, so that caches can detect changes."""
        with self._viewing(self._strip_protocol(path)) as data:
            return hashlib.sha256(data).hexdigest()

    def _open(self, path: str, mode: str = "rb", autocommit: bool = True,
              **options: Any) -> io.BytesIO:
        _unused(options)
        if mode not in ("rb", "wb", "ab", "xb"):
            raise Invalid(f"unsupported mode {mode!r}: use 'rb', 'wb', 'ab' or 'xb'")
        data = b""
        if mode in ("rb", "ab"):
            try:
                with self._viewing(path) as seen:
                    data = bytes(seen)
            except FileNotFoundError:
                if mode == "rb":
                    raise
        if mode == "rb":
            return io.BytesIO(data)
        if self._read_only:
            raise ReadOnly(f"meshsync://{path}: the node is open for reading only")
        if not self._parts(path)[2]:
            raise Invalid(f"meshsync://{path} has no key: write to meshsync://space/table/key")
        space, table, key = self._parts(path)
        # Let the library validate the table name and the key before any table is created.
        _core.Table(self._space(space), table, None, None, None).get(key)
        return _WriteBuffer(self, path, data, mode == "xb", autocommit)

    # Writing.

    def _store(self, path: str, data: bytes, new: bool) -> None:
        try:
            self._table(path).put(self._parts(path)[2], data, if_absent=new)
        except Conflict:
            raise FileExistsError(EEXIST, "file exists", f"meshsync://{path}") from None

    def mkdir(self, path: str, create_parents: bool = True, **options: Any) -> None:
        """Create a space and, if the path names one, a table. Subfolders need no creation."""
        _unused(options)
        space, table, _ = self._parts(path)
        parents = flag("create_parents", create_parents)
        if len(table.encode()) > _NAME_BYTES_MAX or "\0" in table:
            raise Invalid(f"{table!r} is not a table name: use at most {_NAME_BYTES_MAX} bytes")
        made = self._opened().space(space) if parents or not table else self._space(space)
        if table:
            made.table(table)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        """Create a space and a table, like mkdir()."""
        if not flag("exist_ok", exist_ok) and self.exists(path):
            warn(f"exist_ok=False is not enforced: meshsync://{self._strip_protocol(path)} exists")
        self.mkdir(path)

    def cp_file(self, path1: str, path2: str, **options: Any) -> None:
        """Copy one file."""
        _unused(options)
        if not self.isdir(path1):
            self.pipe_file(path2, self.cat_file(path1))

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        """Delete files, or with `recursive` all files in a folder. Tables are not deleted."""
        recursive = flag("recursive", recursive)
        if maxdepth is not None:
            maxdepth = integer("maxdepth", maxdepth, 1)
            if not recursive and "**" not in str(path):
                warn("maxdepth has no effect without recursive=True")
        files = []
        for one in self.expand_path(path, recursive=recursive, maxdepth=maxdepth):
            if self.info(one)["type"] != "directory":
                files.append(one)
            elif not recursive:
                raise IsADirectoryError(EISDIR, "is a folder: use recursive=True",
                                        f"meshsync://{one}")
        for one in files:  # Delete after all checks, so that a refused call deletes nothing.
            self.rm_file(one)

    def _rm(self, path: str) -> None:
        path = self._strip_protocol(path)
        with self._reading(path) as (table, key):
            if key not in table:
                raise _missing(path)
        del self._table(path)[key]
