# SPDX-License-Identifier: Apache-2.0
"""Files of any size, stored in a table whose keys are their paths."""

from __future__ import annotations

import builtins
import contextlib
import difflib
import hashlib
import io
import itertools
import os
import posixpath
import re
import secrets
import shutil
from collections.abc import Callable, Container, Iterable, Iterator
from errno import EEXIST, EISDIR, ENOTDIR
from typing import IO, Any, cast

from . import _access, _checkout, _core, _file_parts, _schema, _tags
from ._arguments import flag, text, warn
from ._contents import Contents, LocalPath, checked, local_path
from ._errors import (Conflict, DiskFull, Error, FileNotFound, Invalid, NotFound, ReadOnly, Refused,
                      WrongType)
from ._file_io import COPY_BYTES, NO_SYNC, Reader, Spool, Text, Writer, read_once
from ._file_links import INLINE_BYTES_MAX, Links, Target, Tree
from ._file_paths import (File, Patterns, Selection, checked_path, encoded, key_of, key_prefix,
                          relative, size_of, value_for, walk, with_mode_of)
from ._local_files import open_local
from ._progress import Meter, Reporter
from ._space_base import SnapshotBase
from ._table import TableBase
from ._txn import TxnMixin, adding
from ._values import Content

# A commit has at most 65,536 ops and 8 MiB.
_COMMIT_FILES_MAX = 60_000
_COMMIT_BYTES_MAX = 7 << 20
_OP_BYTES = 48
_PATTERN_HINT = "; a path has no wildcards, so pass the pattern as include="
_SAMPLE_BYTES = 4096  # Enough to tell most files of one size apart.


def file_of(space: str, key: str, value: Any) -> File | None:
    """Return the file that a value represents, or None for another kind of value."""
    if isinstance(value, Content):
        value._space = space
        is_long = value._path and _core.file_key(encoded(value._path)) == key
        return File(value._path if is_long else key, value.size, value)
    if isinstance(value, (bytes, str)):
        return File(key, len(value if isinstance(value, bytes) else encoded(value)), None)
    return File(key, value["size"], None) if _file_parts.is_manifest(value) else None


def _key(file: File) -> str:
    return _core.file_key(encoded(file.path)) or file.path


class _Plain(io.BytesIO):
    """A plain value that is open for reading."""

    def writable(self) -> bool:
        return False

    def write(self, data: object) -> int:
        raise io.UnsupportedOperation("the file is open for reading")


class Files:
    """The files of a table. Get them from Space.files() or, at a tag, from Snapshot.files().

    Iterating yields their paths. A path is relative, with "/" between its names. Where a method
    accepts a directory, "" is the whole table. Inside `with space.txn()`, all changes belong to
    that transaction. These arguments are common to several methods:

    Args:
        include: Use only the files that match one of these patterns. As in a .gitignore file, a
            pattern without a slash matches at any depth, and a directory stands for its files.
        exclude: Leave out the files that match one of these patterns.
        timeout: The longest wait for peers, in seconds. By default, Timeout is raised after 30
            seconds without progress. Repeating the call resumes the transfer.
        progress: True to print the progress, or a function that receives each Progress.
    """

    def __init__(self, space: TxnMixin, name: str, snapshot: SnapshotBase | None,
                 is_new: bool = False) -> None:
        self.name, self._is_new = name, is_new
        self._opened = space, snapshot, TableBase._make(space, name, snapshot, None)
        self._process = os.getpid()
        self._source: tuple[Callable[..., Files], tuple[Any, ...]] | None = None
        described, is_map = self._opened[2]._describe()
        if described.names or described.key or is_map:
            raise WrongType(f"table {name!r} has columns or a typed key, and cannot hold files: "
                            "use another name")

    def _inheritable(self) -> Files:
        """Let a forked process, such as a DataLoader worker, use this as if it were pickled."""
        self._source = self.__reduce__()
        return self

    def _handles(self) -> tuple[TxnMixin, SnapshotBase | None, TableBase]:
        if self._source is not None and self._process != os.getpid():
            self._opened = self._source[0](*self._source[1])._opened
            self._process = os.getpid()
        return self._opened

    @property
    def _space(self) -> TxnMixin:
        return self._handles()[0]

    @property
    def _snapshot(self) -> SnapshotBase | None:
        return self._handles()[1]

    @property
    def _table(self) -> TableBase:
        return self._handles()[2]

    def __repr__(self) -> str:
        return f"<meshsync files of {self._place()}>"

    def _as_input(self) -> str:
        return self._table._as_input()

    def _place(self) -> str:
        tag = self._snapshot and self._snapshot.tag
        return f"table {self.name!r}" + (f" at {tag!r}" if tag else "")

    def _version(self) -> str | None:
        return None if self._snapshot is None else self._snapshot._name()

    def __reduce__(self) -> tuple[Callable[..., Files], tuple[Any, ...]]:
        node = self._space.node
        return node._reopen_files, (node._location, (self._space.name, self._space.id), self.name,
                                    self._version())

    def _at(self, version: str | None) -> Files:
        """Return the files at a version, or as they are committed now."""
        snapshot = SnapshotBase(self._space, version, True)
        snapshot._opened_at = version
        return Files(self._space, self.name, snapshot, self._is_new)

    def _fixed(self) -> Files:
        """Return files that other writers cannot change during a long call."""
        return self if self._snapshot is not None or self._space._in_txn() else self._at(None)

    # Listing.

    def _typo_hint(self) -> str:
        """Return the end of a message if the table is empty, and another one is probably meant.

        Space.files() creates a table at once, because a transaction may be unable to do so later.
        """
        if self._table:
            return ""
        others = [one["name"] for one in self._space._collections()
                  if one["entries"] and one["name"] not in (self.name, _schema.TABLE)]
        meant = difflib.get_close_matches(self.name, others, cutoff=0 if self._is_new else 0.8)
        return f"; did you mean table {' or '.join(map(repr, meant))}?" if meant else ""

    def _warn_of_typo(self) -> None:
        if hint := self._typo_hint():
            warn(f"{self._place()} is empty{hint}")

    def _find(self, path: str) -> File | None:
        key = _core.file_key(encoded(path))
        return None if key is None else file_of(self._space.id, key, self._table.get(key))

    def _below(self, path: str) -> Iterator[File]:
        prefix = f"{path}/" if path else ""
        for key, value in self._table.items(prefix=key_prefix(path)):
            file = file_of(self._space.id, key, value)
            if file is not None and file.path.startswith(prefix) and not key.startswith("/"):
                yield file

    def _list(self, path: str, selection: Selection) -> builtins.list[File]:
        itself = self._find(path)
        return [file for file in itertools.chain([itself] if itself else [], self._below(path))
                if relative(file.path, path) in selection]

    def _links(self, timeout: float | None = None, pins: bool = False) -> Links:
        """With `pins`, the text of a long link is fetched whatever the rules say."""
        def read(link: File) -> bytes:
            try:
                return self._read(link, timeout)
            except Refused:
                if not pins or link.content is None:
                    raise
            store, name = Contents(self._space), f"link-{secrets.token_hex(8)}"
            store.pin(name, [link.content])
            try:
                store.fetch([link.content], timeout=timeout)
                return self._read(link, timeout)
            finally:
                store.unpin(name)
        return Links(self._find, self._below, read)

    def _real(self, path: str) -> str:
        """Follow the links among the directories of a path, if they lead to a directory."""
        directory, _, name = path.rpartition("/")
        if _core.file_key(encoded(directory)) is None:
            return path
        target = self._links().resolve(directory)
        return path if target.error or target.file else posixpath.join(target.path, name)

    def _select(self, path: LocalPath, include: Patterns, exclude: Patterns, links: Links,
                is_flat: bool = False) -> Tree:
        """Return the selected files. An empty result is an error, as it suggests a typo."""
        path, selection = checked_path(path), Selection(include, exclude)
        itself = self._find(path)
        if itself and itself.kind != "directory" and next(self._below(path), None):
            raise Invalid(f"{path!r} is both a file and a directory: delete one")
        start = Target(path, itself) if itself and itself.kind == "file" else links.resolve(path)
        if start.error:
            raise start.failure(path)
        tree = Tree(links, start, posixpath.basename(path), selection, is_flat)
        if not tree.files and not tree.broken:
            raise FileNotFound(f"{self._place()} has no file{f' at {path!r}' if path else ''}"
                               + ("" if include is exclude is None else " that fits the patterns")
                               + (_PATTERN_HINT if "*" in path else self._typo_hint()))
        selection.warn_of_unused()
        return tree

    def _contents(self, path: LocalPath, include: Patterns, exclude: Patterns,
                  timeout: float | None = None, pins: bool = False) -> builtins.list[Content]:
        fixed = self._fixed()
        tree = fixed._select(path, include, exclude, fixed._links(timeout, pins))
        _checkout.report_broken(tree)
        return _checkout.contents_of(tree)

    def list(self, path: LocalPath = "", *, include: Patterns = None,
             exclude: Patterns = None) -> builtins.list[File]:
        """Return all files in and below a directory, in key order. No file is fetched.

        A symbolic link is listed as itself. End its path with "/" to list its directory.
        """
        self._warn_of_typo()
        path, given = checked_path(path), os.fspath(path)
        real = self._real(given).removesuffix("/")
        found = self._list(real, Selection(include, exclude))
        if real != path:
            found = [file._replace(path=f"{path}/{file.path[len(real):].lstrip('/')}".rstrip("/"))
                     for file in found]
        if not found and "*" in path:
            warn(f"{self._place()} has no file at {path!r}{_PATTERN_HINT}")
        return found

    def info(self, path: LocalPath) -> File:
        """Return the size and the reference of a file, or raise FileNotFound."""
        path = checked_path(path)
        return self._find(path) or self._info(self._real(path))._replace(path=path)

    def _info(self, path: str) -> File:
        if (file := self._find(path)) is not None:
            return file
        if not path or next(self._below(path), None) is not None:
            raise IsADirectoryError(EISDIR, "is a directory: use list()", path)
        if key_of(path) in self._table:
            raise WrongType(f"the value at {path!r} is not a file: read it with table[key]")
        raise FileNotFound(f"{self._place()} has no file {path!r}{self._typo_hint()}")

    def __iter__(self) -> Iterator[str]:
        self._warn_of_typo()
        return (file.path for file in self._below(""))

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def __contains__(self, path: LocalPath) -> bool:
        path = os.fspath(path)
        return self._find(path) is not None or (
            (real := self._real(path)) != path and self._find(real) is not None)

    # Reading.

    def _reader(self, file: File, meter: Meter) -> io.BufferedIOBase:
        value = file.content or self._table[file.path]
        if isinstance(value, Content):
            return Reader(self._space, value, meter)
        if _file_parts.is_manifest(value):
            value = _file_parts.reader(self._table, file.path, value)(0, value["size"])
        return _Plain(encoded(value) if isinstance(value, str) else value)

    def _read(self, file: File, timeout: float | None = None, progress: Reporter = False) -> bytes:
        meter = Meter(timeout, progress)
        if file.content is not None and meter.callback is None:
            return read_once(self._space, file.content, 0, file.content.size, meter.options())
        with self._reader(file, meter) as reader:
            return reader.read()

    def _resolve(self, path: LocalPath, timeout: float | None = None) -> File:
        """Return the regular file at a path, following symbolic links."""
        path = checked_path(path)
        if (file := self._find(path)) is not None and file.kind == "file":
            return file
        target = self._fixed()._links(timeout).resolve(path)
        if target.error:
            raise target.failure(path)
        if (file := target.file or self._info(target.path)).kind != "file":
            raise IsADirectoryError(EISDIR, "is a directory", path)
        return file

    def open(self, path: LocalPath, mode: str = "rb", *, encoding: str | None = None,
             errors: str | None = None, newline: str | None = None,
             base: Content | str | None = None, timeout: float | None = None,
             progress: Reporter = False) -> IO[Any]:
        """Open a seekable file, with the modes of the built-in open(). Text is UTF-8 by default.

        A reader fetches only what it reads, and `timeout` applies to each read. Closing a writer
        commits the file, and an exception in its `with` block discards it. See add() for `base`.

        Raises:
            Conflict: On closing in mode "a" or "r+", if the file has changed since it was opened.
        """
        if not re.fullmatch(r"[rwxa](\+?[bt]?|[bt]\+)", text("mode", mode)):
            raise Invalid(f"invalid mode={mode!r}: expected r, w, x or a, optionally with b and +")
        if "b" not in mode:
            encoding = "utf-8" if encoding is None else encoding
            io.TextIOWrapper(io.BytesIO(), encoding, errors, newline)  # Validates them.
        elif (encoding, errors, newline) != (None, None, None):
            raise Invalid(f"mode={mode!r} is binary, and takes no encoding, errors or newline")
        meter = Meter(timeout, progress)
        if mode[0] != "r" or "+" in mode:
            file: Any = self._writer(os.fspath(path), mode[0] + "b" + "+" * ("+" in mode), base,
                                     timeout, meter)
        elif base is not None:
            raise Invalid("base applies only to writing: remove it")
        else:
            file = self._reader(self._resolve(path, timeout), meter)
        return cast(IO[Any], file if "b" in mode else Text(file, encoding, errors, newline))

    def read(self, path: LocalPath, *, timeout: float | None = None,
             progress: Reporter = False) -> bytes:
        """Return all bytes of a file."""
        return self._read(self._resolve(path, timeout), timeout, progress)

    def ready(self, path: LocalPath) -> Content:
        """Return the newest version of a file that is completely on this node, or raise NotFound.

        A server can thus use the previous model while the next arrives. See Contents.open().
        """
        if self._snapshot is not None:
            raise Invalid("a snapshot has one version of each file: call ready() on space.files()")
        return Content(_core.content_ready(self._space, self.name, _key(self._resolve(path))))

    def save(self, path: LocalPath, target: LocalPath, *, include: Patterns = None,
             exclude: Patterns = None, timeout: float | None = None,
             progress: Reporter = False) -> None:
        """Copy a file to the local file `target`, or a directory's files into that directory.

        Each file appears atomically, and replaces any file of that name. Other files stay.
        """
        path, root, fixed = checked_path(path), local_path(target), self._fixed()
        with Meter(timeout, progress) as meter:
            tree = fixed._select(path, include, exclude, fixed._links(timeout))
            _checkout.check(tree)
            if tree.is_file and not os.path.isdir(root) and not os.fsdecode(target).endswith("/"):
                root, name = os.path.split(root)
                tree.files = {name: tree.files[posixpath.basename(path)]}
            _checkout.write_tree(self._space, tree, fixed._read, root, meter)

    def checkout(self, path: LocalPath = "", *, include: Patterns = None, exclude: Patterns = None,
                 folder: LocalPath | None = None, timeout: float | None = None,
                 progress: Reporter = False) -> str:
        """Return a local directory that has read-only copies of the files of a directory.

        The checkout appears atomically and never changes. Its files are reflinks where the file
        system has them. A checkout that a program has written to is replaced by the next call.
        The same files give the same checkout again, even offline, until it is passed to
        `space.contents.unpin()` or one of its files is erased.

        With `folder`, which an encrypted node requires, the checkout is a full copy below that
        directory. It has no pin and erasure does not reach it, so delete it yourself.
        """
        fixed = self._fixed()
        with Meter(timeout, progress) as meter:
            tree = fixed._select(path, include, exclude, fixed._links(timeout, folder is None))
            return _checkout.checkout(self._space, self.name, tree, fixed._read, meter,
                                      None if folder is None else local_path(folder))

    def fetch(self, path: LocalPath = "", *, include: Patterns = None, exclude: Patterns = None,
              timeout: float | None = None, progress: Reporter = False) -> None:
        """Fetch a file or directory ahead of all background transfers, and wait for it."""
        Contents(self._space).fetch(self._contents(path, include, exclude, timeout),
                                    timeout=timeout, progress=progress)

    def prefetch(self, path: LocalPath = "", *, include: Patterns = None,
                 exclude: Patterns = None) -> None:
        """Fetch a file or directory into the cache in the background, in key order."""
        Contents(self._space).prefetch(self._contents(path, include, exclude))

    def pin(self, name: str, path: LocalPath = "", *, include: Patterns = None,
            exclude: Patterns = None) -> None:
        """Fetch these versions in the background, and keep them until `contents.unpin(name)`."""
        Contents(self._space).pin(name, self._contents(path, include, exclude, pins=True))

    # Writing.

    def _check_writable(self) -> None:
        if self._snapshot is not None:
            raise ReadOnly(f"the files of a snapshot cannot change: use space.files({self.name!r})")
        if self._space.node.read_only:
            raise ReadOnly("the node is open for reading only: open it without read_only=True")

    def _check_role(self) -> None:
        """Refuse a reader before it produces or copies a large file. The commit checks the rest."""
        self._check_writable()
        access = _access.explain(self._space, self._space.node.id, "write", self.name, None)
        if access.rights == {"read"}:
            raise Refused(f"a reader may not write {self._place()}: ask an administrator")

    def _before_write(self) -> Files:
        # Reading in a transaction would prevent it from creating further tables. One that has
        # deleted a file has already read.
        txn = self._space._txn()
        return self if txn is not None and txn.has_read else self._at(None)

    def _check_paths(self, paths: Iterable[str], deleted: Container[str] = ()) -> None:
        """Refuse to make a path both a file and a directory, which no checkout could show."""
        files = self._before_write()
        parents: set[str] = set()
        with self._space._reading_to_write():
            for path in paths:
                if any(_key(file) not in deleted for file in files._below(path)):
                    raise IsADirectoryError(EISDIR, "is a directory: name a file in it", path)
                while (path := path.rpartition("/")[0]) and path not in parents:
                    parents.add(path)
                    if (file := files._find(path)) and file.kind != "directory" and (
                            _key(file) not in deleted):
                        raise NotADirectoryError(ENOTDIR, "is a file: delete it first", path)

    def _bases(self, base: Content | str | None, path: str) -> Callable[[str], Content | None]:
        """Return a function that gives the base for each file at or below `path`."""
        if not isinstance(base, str):
            content = None if base is None else checked("base", base)
            return lambda name: content
        files = self if self._space._in_txn() else self._at(None)
        start = base.removesuffix("/")
        if files._find(start) is None and next(files._below(start), None) is None:
            if _tags.resolve(self._space, base) is None:
                raise FileNotFound(f"base={base!r} is neither a path in {self._place()} nor a tag")
            files, start = self._at(base), path

        def base_of(name: str) -> Content | None:
            file = files._find(start if name == path
                               else posixpath.join(start, relative(name, path)))
            return None if file is None else file.content
        return base_of

    def _commit(self, changes: dict[str, Content | None], mass: bool = False,
                **condition: Any) -> str | None:
        """Write references and delete keys, in as few commits as possible."""
        self._is_new = False
        changes = changes | dict.fromkeys(_file_parts.replaced(self._at(None)._table, changes))
        rest = [*reversed(changes.items())]
        while True:
            with self._space.txn(mass=mass) as txn, self._space._reading_to_write():
                count = size = 0
                while rest and (not txn._outermost or (count < _COMMIT_FILES_MAX
                                                       and size < _COMMIT_BYTES_MAX)):
                    key, content = rest.pop()
                    if content is not None:
                        self._table.put(key, content, **condition)
                    else:
                        with contextlib.suppress(NotFound):
                            del self._table[key]
                    count += 1
                    size += _OP_BYTES + len(encoded(key)) + (len(content._data) if content else 0)
            if not rest:
                return txn.version

    def _writer(self, path: str, mode: str, base: Content | str | None, timeout: float | None,
                meter: Meter) -> Writer:
        self._check_role()
        key, similar = key_of(text("path", path)), self._bases(base, path)(path)
        self._check_paths([path])
        condition: dict[str, Any] = {}
        old = None
        if mode[0] == "x":
            if key in self._table:
                raise FileExistsError(EEXIST, "file exists", path)
            condition["if_absent"] = True
        elif mode[0] != "w":
            condition["if_seen"] = seen = self._table.entry(key)
            old = self._resolve(path) if seen.values or mode[0] == "r" else None

        def commit(spool: Spool) -> None:
            try:
                with adding(self._space) as added:
                    with meter:
                        added.append(spool.store(self._space, meter, similar))
                    content = with_mode_of(self._before_write()._find(path), added[0])
                    self._commit({key: value_for(path, content)}, **condition)
            except Conflict:
                raise (FileExistsError(EEXIST, "file exists", path) if mode[0] == "x" else Conflict(
                    f"{path!r} changed while it was open: open and write it again")) from None

        with contextlib.ExitStack() as on_failure:
            writer = Writer(self._space.node.path, path, mode, commit)
            on_failure.callback(writer.discard)
            if old is not None:
                with self._reader(old, Meter(timeout)) as reader:
                    shutil.copyfileobj(reader, writer, COPY_BYTES)
                writer.seek(0, os.SEEK_END if mode[0] == "a" else os.SEEK_SET)
            on_failure.pop_all()
        return writer

    def write(self, path: LocalPath, data: bytes | str | Content, *,
              base: Content | str | None = None) -> str | None:
        """Create or replace a file, and return the version, or None in a transaction.

        Text is stored as UTF-8. Passing a Content of this space copies or restores a file without
        reading it. See add() for `base`.
        """
        self._check_writable()
        path = text("path", os.fspath(path))
        key, txn = key_of(path), self._space._txn()
        self._check_paths([path])
        if not isinstance(data, Content):
            try:
                piece = memoryview(data.encode() if isinstance(data, str) else data)
            except TypeError:
                raise TypeError(f"data must be bytes or str, not {type(data).__name__}: use add() "
                                "for a local file, or open() for a stream") from None
            options = Meter().options(0 if txn is None else NO_SYNC, self._bases(base, path)(path))
            with adding(self._space) as added:
                added.append(Content(_core.content_store(self._space, [piece], options)))
                if txn is not None:
                    cast(Any, txn).has_contents = True
                with self._space._reading_to_write():
                    data = with_mode_of(self._before_write()._find(path), added[0])
                return self._commit({key: value_for(path, data)})
        if data._space not in ("", self._space.id):
            raise Invalid("the Content belongs to another space, and spaces share no bytes: open "
                          "it there, and copy its bytes")
        if base is not None:
            raise Invalid("base does not apply to a Content, which is already stored: remove it")
        return self._commit({key: value_for(path, data)})

    def _is_unchanged(self, key: str, content: Content) -> bool:
        values = self._table.entry(key).values
        return (len(values) == 1 and isinstance(old := values[0], Content)
                and (old.id, old.kind, old.mode) == (content.id, content.kind, content.mode)
                and self._table.due(key) is None)

    def _has_copy(self, key: str, local: str, meter: Meter) -> bool:
        """Return true if a key has the bytes and permissions of a local file on this node."""
        old = self._table.get(key)
        if not isinstance(old, Content):
            return False
        info = os.stat(local)
        if ((old.kind, old.size, old.mode) != ("file", info.st_size, info.st_mode & 0o777)
                or not Contents(self._space).info(old).complete):
            return False
        with Reader(self._space, old, Meter(0)) as stored, open_local(local) as file:
            while data := file.read(COPY_BYTES):
                try:
                    if data != stored.read(len(data)):
                        return False
                except Error:  # Adding repairs a damaged copy.
                    return False
                meter.report(stored.tell(), old.size, 0, 1, 0, "")
            return stored.tell() == old.size and self._is_unchanged(key, old)

    def _check_room(self, sources: Iterable[tuple[str, int]]) -> None:
        """Refuse files that can never fit, before they evict the cache."""
        sizes = {local: size for local, size in sources if size > INLINE_BYTES_MAX}
        if len(sizes) < 2:
            return
        _core.content_store(self._space, [], Meter().options(NO_SYNC))  # Creates the store.
        room = limit = Contents(self._space).status().bytes_max
        if not 0 < limit < (total := sum(sizes.values())):
            return
        if Contents(self._space).cold_status().state not in ("none", "detached"):
            return  # Uploads make room.
        seen = set()  # Equal files are stored once.
        for local, size in sizes.items():
            with open_local(local) as file:
                sample = size, hashlib.sha256(file.read(_SAMPLE_BYTES)).digest()
            room -= 0 if sample in seen else size
            seen.add(sample)
            if room < 0:
                raise DiskFull(f"the files have {total} bytes, but this node stores at most "
                               f"{limit}: raise content_bytes_max, or add fewer files")

    def add(self, source: LocalPath, path: LocalPath = "", *, include: Patterns = None,
            exclude: Patterns = None, delete: bool = False, base: Content | str | None = None,
            progress: Reporter = False) -> str | None:
        """Store a copy of a local file, or of all files in and below a local directory.

        The files appear atomically if they fit one commit, which holds about 50,000. Symbolic
        links are followed.

        Args:
            source: The local file or directory.
            path: Its path in the table. If this is "" or ends with "/", a file keeps its name.
            include: See Files.
            exclude: See Files.
            delete: Also delete the selected files below `path` that the directory lacks.
            base: What peers should fetch a delta against: another path of this table, a tag or a
                Content. The default is the previous version of each file.
            progress: See Files.

        Returns:
            The version that has the files, or None inside a transaction.
        """
        self._check_role()
        root, start, selection = local_path(source), checked_path(path), Selection(include, exclude)
        delete, meter = flag("delete", delete), Meter(None, progress)
        if os.path.isdir(root):
            found = {posixpath.join(start, name): (os.path.join(root, name), size)
                     for name, size in walk(root, selection, self._space.node.path)}
        else:
            name, size = os.path.basename(root), size_of(root)
            if delete:
                raise Invalid(f"delete=True needs a directory, but {root} is a file")
            start = start if start and start == os.fspath(path) else posixpath.join(start, name)
            found = {start: (root, size)} if name in selection else {}
        if not found:  # With delete=True, an unmounted disk would otherwise delete everything.
            raise FileNotFound(f"{root} has no file to add: check the path and the patterns")
        selection.warn_of_unused()
        keys, base_of = [key_of(name) for name in found], self._bases(base, start)
        deleted = {_key(file): None for file in (self._list(start, selection) if delete else ())
                   if file.path not in found}
        self._check_paths(found, deleted)
        changes: dict[str, Content | None] = {}
        compares = not self._space._in_txn()  # A transaction may give the files a TTL or a reason.
        # Adding an unchanged file would need room for a second copy, so it is skipped. Under
        # other rules the stored copy may be cache, and adding retains it.
        skips = compares and all(rule.want == "all" or rule.table not in (None, self.name)
                                 for rule in Contents(self._space).rules())
        self._check_room(source for name, source in found.items()
                         if not skips or self._find(name) is None)
        with adding(self._space) as added:
            with meter:
                meter.expect(sum(size for _, size in found.values()), len(found))
                for key, (name, (local, size)) in zip(keys, found.items()):
                    if not (skips and self._has_copy(key, local, meter)):
                        content = Content(_core.content_add(self._space, os.fsencode(local),
                                                            meter.options(NO_SYNC, base_of(name))))
                        added.append(content)
                        if not compares or not self._is_unchanged(key, content):
                            changes[key] = value_for(name, content)
                    meter.advance(size)
                _core.content_sync(self._space)
            return self._commit(changes | deleted)

    def delete(self, path: LocalPath, *, recursive: bool = False, mass: bool = False) -> str | None:
        """Delete a file, and return the version. Tags keep it; to destroy it, use Space.erase().

        Args:
            path: The file or directory.
            recursive: Allow deleting all files of a directory.
            mass: Allow deleting more files than the table's delete guard permits.
        """
        self._check_writable()
        path, mass = checked_path(path), flag("mass", mass)
        if self._real(path) != path and not self._list(path, Selection()):
            raise FileNotFound(f"{path!r} is behind a symbolic link: delete {self._real(path)!r}")
        found = self._list(path, Selection()) if flag("recursive", recursive) else []
        try:
            if recursive and not found:
                self.list(path)  # Warns of a typo.
            found = found if found or (recursive and not path) else [self._info(path)]
        except IsADirectoryError:
            raise IsADirectoryError(EISDIR, "is a directory: pass recursive=True", path) from None
        return self._commit(dict.fromkeys(map(_key, found)), mass)
