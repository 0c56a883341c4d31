# SPDX-License-Identifier: Apache-2.0
"""Values as files of fsspec: meshsync://space/table/key, for all that takes such addresses."""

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
from ._table import Table

FILE_BYTES_MAX = 4 << 20
_NAME_BYTES_MAX = 64
# Arguments that fsspec itself uses or passes along. They concern caching and progress, not results.
_OF_FSSPEC = {"asynchronous", "block_size", "cache_options", "cache_type", "callback", "detail",
              "listings_expiry_time", "loop", "max_paths", "maxdepth", "on_error", "refresh",
              "size", "skip_instance_cache", "use_listings_cache", "withdirs"}
_OF_WRITES = {"if_absent", "if_seen", "ttl"}


def _unused(options: dict[str, Any]) -> None:
    """Reports keyword arguments that this file system does not implement."""
    for name in sorted(options.keys() - _OF_FSSPEC):
        if name in _OF_WRITES and options[name]:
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
    except WrongType:  # Numbers, rows and the like.
        return {"name": path, "size": None, "type": "other"}


def _children(table: Table, prefix: str) -> Iterator[tuple[str, bool]]:
    """What follows the prefix up to the next "/", and whether it is a folder. What is below a
    folder is skipped, not read."""
    start: str | None = None
    while True:
        for key in table.keys(prefix=prefix, start=start):
            name, below, _ = key[len(prefix):].partition("/")
            if name:  # Paths cannot name keys with "//".
                yield name, bool(below)
            if below:
                start = f"{prefix}{name}0"  # "0" comes after "/".
                break
        else:
            return


class _Writing(io.BytesIO):
    """A file that is stored as a whole when it is closed, or not at all."""

    def __init__(self, fs: MeshFileSystem, path: str, data: bytes, new: bool, now: bool) -> None:
        super().__init__(data)
        self.seek(0, io.SEEK_END)
        self.path = path
        self._fs, self._new, self._now = fs, new, now
        self._wanted = True
        self._data = b""

    def write(self, data: Any) -> int:
        """Refuses what would not fit, before it is held in memory."""
        if self.tell() + memoryview(data).nbytes > FILE_BYTES_MAX:
            self._wanted = False
            raise Limit(f"meshsync://{self.path} would be over {FILE_BYTES_MAX >> 20} MiB, the "
                        "most that a value has: write it in parts, with a key for each")
        return super().write(data)

    def commit(self) -> None:
        """Stores it. A transaction of the file system does so at its end."""
        if self._wanted:
            self._wanted = False
            self._fs._store(self.path, self._data if self.closed else self.getvalue(), self._new)

    def discard(self) -> None:
        """Leaves what was there before."""
        self._wanted = False

    def close(self) -> None:
        """Stores it, unless a transaction of the file system will."""
        if not self.closed:
            self._data = self.getvalue() if self._wanted else b""
            super().close()
            if self._now:
                self.commit()

    def __exit__(self, kind: Any, *args: Any) -> None:
        if kind is not None:
            self.discard()
        self.close()


class _Together(Transaction):
    """`with fs.transaction:` makes the files of a space visible at once, everywhere."""

    def complete(self, commit: bool = True) -> None:
        """Stores all files, or none."""
        with contextlib.ExitStack() as spaces:
            try:
                if commit:
                    for file in self.files:  # A transaction does not see tables that come later.
                        self.fs._table(file.path)
                    for name in {file.path.split("/")[0] for file in self.files}:
                        spaces.enter_context(self.fs._space(name).txn())
            except BaseException:
                super().complete(False)
                raise
            super().complete(commit)


class MeshFileSystem(AbstractFileSystem):
    """The tables of a node as folders, and their values of bytes or text as files of up to 4 MiB.

    `node` is the node's folder. With `read_only=True` it is read beside the process that writes.
    Further options are those of meshsync.open().
    A space is made by mkdir() or by the node; a table comes with its first file."""

    protocol = "meshsync"
    root_marker = ""
    transaction_type = _Together

    def __init__(self, node: str | os.PathLike[str] | None = None, read_only: bool = False,
                 network: bool = DEFAULT, **options: Any) -> None:
        super().__init__(**options)
        if node is None:
            raise Invalid('which node? Give its folder, as in fsspec.open(url, node="~/mesh") or '
                          'storage_options={"node": "~/mesh"}, or set FSSPEC_MESHSYNC_NODE')
        self._folder = os.fspath(node)
        self._read_only = flag("read_only", read_only)
        self._settings = {name: value for name, value in options.items()
                          if name in ("listen", "peers", "lan") or _options.exists(name)}
        _unused({name: value for name, value in options.items() if name not in self._settings})
        if network is not DEFAULT:
            self._settings["network"] = flag("network", network)
        self._node: _node.Node | None = None

    # Names.

    def _opened(self) -> _node.Node:
        if self._node is None or self._node.closed:  # A parent's node counts as closed.
            self._node = _node.open(self._folder, read_only=self._read_only, **self._settings)
        return self._node

    def _space(self, name: str) -> _node.Space:
        try:
            return self._opened().space(name, create=False)
        except (NotFound, Invalid):
            raise _missing(name, "no such space: mkdir() makes it, node.join() joins it") from None

    def _parts(self, path: str) -> tuple[str, str, str]:
        space, _, rest = self._strip_protocol(path).partition("/")
        table, _, key = rest.partition("/")
        return space, table, key

    def _table(self, path: str) -> Table:
        """The table of a path, for writing."""
        space, table, _ = self._parts(path)
        return self._space(space).table(table)

    @contextlib.contextmanager
    def _reading(self, path: str) -> Iterator[tuple[Table, str]]:
        """The table of a path as it is now, and the key."""
        space, table, key = self._parts(path)
        with self._space(space).snapshot() as now:
            try:
                found = now[table]
            except (NotFound, Invalid):
                raise _missing(path) from None
            if not isinstance(found, Table):
                raise WrongType(f"meshsync://{space}/{table} has no files: {found!r}")
            yield found, key

    @contextlib.contextmanager
    def _viewing(self, path: str) -> Iterator[memoryview]:
        """What a file has, without a copy."""
        with self._reading(path) as (table, key):
            if not key:
                raise IsADirectoryError(EISDIR, "a table, which is a folder", f"meshsync://{path}")
            try:
                data = table.view(key)
            except NotFound:
                raise _missing(path) from None
            except WrongType:
                raise WrongType(f"meshsync://{path} is neither bytes nor text, and so no file: "
                                "read it from its table") from None
            with data:
                yield data

    # Reading.

    def info(self, path: str, **options: Any) -> dict[str, Any]:
        """Name, size and type of a file or folder."""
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
        """What is in a folder; the parts of a key between "/" are folders, too."""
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
        """Names the content, so that caches see a change."""
        with self._viewing(self._strip_protocol(path)) as data:
            return hashlib.sha256(data).hexdigest()

    def _open(self, path: str, mode: str = "rb", autocommit: bool = True,
              **options: Any) -> io.BytesIO:
        _unused(options)
        if mode not in ("rb", "wb", "ab", "xb"):
            raise Invalid(f"a file is opened to read, write, append or create, not as {mode!r}")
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
        # The library checks the table name and the key here, before a table is created for them.
        _core.Table(self._space(space), table, None, None, None).get(key)
        return _Writing(self, path, data, mode == "xb", autocommit)

    # Writing.

    def _store(self, path: str, data: bytes, new: bool) -> None:
        try:
            self._table(path).put(self._parts(path)[2], data, if_absent=new)
        except Conflict:
            raise FileExistsError(EEXIST, "there already", f"meshsync://{path}") from None

    def mkdir(self, path: str, create_parents: bool = True, **options: Any) -> None:
        """Makes a space, and a table in it; folders below come with their files."""
        _unused(options)
        space, table, _ = self._parts(path)
        parents = flag("create_parents", create_parents)
        if len(table.encode()) > _NAME_BYTES_MAX or "\0" in table:
            raise Invalid(f"{table!r} is not a table name: use at most {_NAME_BYTES_MAX} bytes")
        made = self._opened().space(space) if parents or not table else self._space(space)
        if table:
            made.table(table)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        """Like mkdir()."""
        if not flag("exist_ok", exist_ok) and self.exists(path):
            warn(f"exist_ok=False is not enforced: meshsync://{self._strip_protocol(path)} exists")
        self.mkdir(path)

    def cp_file(self, path1: str, path2: str, **options: Any) -> None:
        """Copies one file."""
        _unused(options)
        if not self.isdir(path1):
            self.pipe_file(path2, self.cat_file(path1))

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        """Deletes files, and with `recursive` all that are in a folder. Tables stay."""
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
                raise IsADirectoryError(EISDIR, "a folder: use recursive=True", f"meshsync://{one}")
        for one in files:  # Only now, so that a refused call deletes nothing.
            self.rm_file(one)

    def _rm(self, path: str) -> None:
        path = self._strip_protocol(path)
        with self._reading(path) as (table, key):
            if key not in table:
                raise _missing(path)
        del self._table(path)[key]
