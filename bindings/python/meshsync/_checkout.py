# SPDX-License-Identifier: Apache-2.0
"""Writes files to a local directory: one of the caller's, or a checkout that the node owns.

A checkout is the directory checkouts/NAME of the pin NAME, which is derived from the files. It is
built as the directory of a second pin and then renamed, so erasure also finds an unfinished one.
sources/NAME tells erasure of the files that symbolic links have brought in under other names.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import hashlib
import os
import posixpath
import re
import secrets
import shutil
import stat
from collections.abc import Callable, Iterator

from . import _checkout_stamps, _core
from ._arguments import warn
from ._contents import Contents, prefetched
from ._directories import sync_directory
from ._errors import DiskFull, Error, Invalid, NotFound, ReadOnly
from ._file_io import COPY_BYTES, LINK, NO_SYNC, Reader
from ._file_links import Tree
from ._file_paths import File, encoded, key_of, key_prefix
from ._local_files import open_local
from ._progress import Meter
from ._space_base import SpaceBase
from ._temporary import check_destination
from ._values import Content

Read = Callable[[File], bytes]
_FSYNCS_MAX = 64  # For more files, one sync of the whole file system is faster.


def digest(name: str, file: File, read: Read) -> bytes:
    """Identify a file by its name and bytes."""
    identity = file.content.id if file.content else hashlib.sha256(read(file)).hexdigest()
    return encoded(f"{name}\0{file.kind} {identity}\0")


@contextlib.contextmanager
def _opened(directory: str) -> Iterator[int]:
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield fd
    finally:
        os.close(fd)


@contextlib.contextmanager
def _locked(directory: str) -> Iterator[None]:
    os.makedirs(directory, exist_ok=True)
    with _opened(directory) as fd:
        fcntl.flock(fd, fcntl.LOCK_EX)
        try:
            yield
        finally:
            fcntl.flock(fd, fcntl.LOCK_UN)  # A forked child may still have the descriptor.


def report_broken(tree: Tree) -> None:
    """Warn of the links that were left out, or raise if nothing else was selected."""
    if tree.broken:
        link, target = next(iter(tree.broken.items()))
        if not tree.files:
            raise target.failure(link)
        warn(f"{target.failure(link)}; repair or exclude such links ({len(tree.broken)} left out)")


def check(tree: Tree) -> None:
    """Refuse to write a tree with a link that leaves the table."""
    for link, target in tree.broken.items():
        if target.error == errno.EXDEV:
            raise Invalid(f"{link!r} is a symbolic link that leaves the table: exclude it")
    report_broken(tree)


def contents_of(tree: Tree) -> list[Content]:
    """Return the contents that reading a tree needs."""
    files = {file.path: file for file in (*tree.files.values(), *tree.long_links())}
    return [file.content for file in files.values() if file.content is not None]


def _directories(files: dict[str, File]) -> list[str]:
    """Return the directories to create, parents first. Any member may have chosen the names."""
    found = {name for name, file in files.items() if file.kind == "directory"}
    for name in files:
        key_of(name)
        while (name := name.rpartition("/")[0]) and name not in found:
            if name in files:
                raise Invalid(f"{files[name].path!r} is both a file and a directory: delete one")
            found.add(name)
    return sorted(found)


def _write(root: str, entries: Iterator[tuple[bytes, int, bytes]], flags: int = 0) -> None:
    is_new = not os.path.isdir(root)  # Otherwise it may be a synced folder.
    os.makedirs(root, exist_ok=True)
    with _opened(root) as fd:
        failure, name = _core.write_tree(fd, entries, f".meshsync-{secrets.token_hex(8)}.tmp",
                                         bool(flags & NO_SYNC), is_new)
    path = os.path.join(root, os.fsdecode(name))
    if failure == errno.ENOTDIR and os.path.islink(path):
        raise Invalid(f"{path} is a symbolic link: remove it, or save that directory separately")
    if failure:
        raise OSError(failure, os.strerror(failure), path)


def write_tree(space: SpaceBase, tree: Tree, read: Read, root: str, meter: Meter,
               flags: int = 0) -> None:
    """Durably write a tree. Each file appears atomically."""
    files, links, directories = tree.files, tree.texts, _directories(tree.files)
    flags |= NO_SYNC if len(files) > _FSYNCS_MAX else 0
    regular = [name for name, file in files.items() if file.kind == "file" and name not in links]
    meter.expect(sum(files[name].size for name in regular), len(regular))

    def entries() -> Iterator[tuple[bytes, int, bytes]]:
        yield from ((os.fsencode(name), stat.S_IFDIR, b"") for name in directories)
        for name in regular if flags & LINK or len(regular) == 1 else prefetched(
                space, regular, lambda name: files[name].content):
            file, path = files[name], f"{root}/{name}"
            if file.content is not None:
                yield os.fsencode(name), 0, b""
                _core.content_save(space, file.content._data, os.fsencode(path),
                                   meter.options(flags))
            elif os.path.lexists(path) and not stat.S_ISREG(os.lstat(path).st_mode):
                raise Invalid(f"{path} is not a regular file: choose another path")
            else:
                yield os.fsencode(name), 0o444 if flags & LINK else 0o666, read(file)
            meter.advance(file.size)
        for name, target in links.items():
            yield os.fsencode(name), stat.S_IFLNK, os.fsencode(target)
    _write(root, entries(), flags)


def _is_intact(space: SpaceBase, tree: Tree, read: Read, root: str) -> bool:
    def is_copy(path: str, file: File) -> bool:
        info = os.stat(path)
        if info.st_size != file.size or (info.st_nlink > 1 and not space.node.read_only):
            return False
        if info.st_nlink > 1:
            warn("this checkout has hard links, so writing to it can damage the store: open the "
                 "node once without read_only=True")
        with open_local(path) as local:
            if file.content is None:
                return local.read() == read(file)
            with contextlib.suppress(Error), Reader(space, file.content, Meter(0)) as stored:
                return all(data == stored.read(len(data))
                           for data in iter(lambda: local.read(COPY_BYTES), b""))
        return False  # Building the checkout fetches the bytes, or reports why it cannot.
    return _checkout_stamps.is_intact(root, tree, _directories(tree.files), is_copy)


def _publish(parent: str, name: str, staged: str, tree: Tree) -> None:
    with contextlib.suppress(FileNotFoundError):
        shutil.rmtree(f"{parent}/{name}")
    _checkout_stamps.record(parent, name, staged, tree)
    os.rename(f"{parent}/{staged}", f"{parent}/{name}")
    sync_directory(parent)


def _sources(table: str, tree: Tree) -> bytes:
    """Return the sorted hashes of the keys that a checkout uses but does not have by name."""
    paths = {link.path for link in tree.long_links()} | {file.path for file in tree.files.values()}
    paths.difference_update(posixpath.join(tree.directory, name) for name in tree.files)
    return b"".join(sorted(hashlib.blake2b(encoded(f"{table}\0{key_of(path)}"),
                                           digest_size=32).digest() for path in paths))


def _record_sources(parent: str, name: str, sources: bytes) -> None:
    if sources:
        store = os.path.dirname(parent)
        _write(f"{store}/sources", iter([(os.fsencode(name), 0o666, sources)]))
        sync_directory(store)


def _directory_mark(table: str, tree: Tree) -> str:
    """Return the part of a pin's name by which erasure tells equally named files apart."""
    directory = posixpath.join(tree.directory, "")
    origin = encoded(table)
    if key_prefix(directory[:-1]) == encoded(directory):  # Otherwise the keys may lack its end.
        origin += encoded(f"\0{directory}")
    return f".dir-{hashlib.blake2b(origin, digest_size=32).hexdigest()[:8]}"


def _copy_out(space: SpaceBase, tree: Tree, read: Read, path: str, meter: Meter) -> str:
    """Make a checkout that the node does not own."""
    parent, name = os.path.split(path)
    os.makedirs(parent, 0o700, exist_ok=True)
    with _locked(parent):
        if not _is_intact(space, tree, read, path):
            shutil.rmtree(f"{path}.new", ignore_errors=True)  # A process may have died.
            try:
                write_tree(space, tree, read, f"{path}.new", meter)
                for one in (f"{path}.new/{at}" for at, file in tree.files.items()
                            if file.kind == "file" and at not in tree.texts):
                    os.chmod(one, os.stat(one).st_mode & 0o555)
                _publish(parent, name, f"{name}.new", tree)
            finally:
                shutil.rmtree(f"{path}.new", ignore_errors=True)
    return path


def checkout(space: SpaceBase, table: str, tree: Tree, read: Read,
             meter: Meter, folder: str | None) -> str:
    """Return a directory with the given files, creating it if necessary."""
    check_destination(space.node.path, folder, "checkout()")
    check(tree)
    _directories(tree.files)
    sources = _sources(table, tree)
    store, identity = Contents(space), hashlib.sha256(sources)
    for path, file in tree.files.items():
        if path in tree.texts and file.kind == "file":
            identity.update(encoded(f"{tree.texts[path]}\0"))
        executable = file.content is not None and (file.content.mode or 0) & 0o100
        identity.update(digest(path, file, read) + (b"x" if executable else b"-"))
    name = f"{re.sub('[^A-Za-z0-9]', '_', table)[:14]}-{identity.hexdigest()[:32]}"
    if folder is not None:
        return _copy_out(space, tree, read, f"{folder}/meshsync-checkouts/{name}", meter)
    name += _directory_mark(table, tree)
    parent, staged = os.path.join(store.status().directory, "checkouts"), f"{name}.new"
    if _is_intact(space, tree, read, f"{parent}/{name}"):
        return f"{parent}/{name}"
    if space.node.read_only:
        raise ReadOnly("these files are not checked out yet, and a read-only node cannot pin them: "
                       'open it with client="auto"')
    contents = contents_of(tree)
    try:
        store.pin(staged, contents)
        _core.content_fetch(space, tuple(one._data for one in contents), meter.options())
        with _locked(parent):
            if not _is_intact(space, tree, read, f"{parent}/{name}"):
                store.pin(staged, contents)  # A concurrent call that failed has removed the pin.
                with contextlib.suppress(FileNotFoundError):
                    shutil.rmtree(f"{parent}/{staged}")
                _record_sources(parent, staged, sources)
                meter.begin("checking out")
                write_tree(space, tree, read, f"{parent}/{staged}", meter, LINK)
                store.pin(name, contents)
                _record_sources(parent, name, sources)
                _publish(parent, name, staged, tree)
            with contextlib.suppress(NotFound):
                store.unpin(staged)
    except BaseException as error:
        with contextlib.suppress(Error, OSError), _locked(parent):
            store.unpin(staged)  # What has been fetched stays in the cache.
            if isinstance(error, DiskFull):
                error.add_note(
                    f"The checkout has {sum(one.size for one in contents):,} bytes, and the "
                    f"limit is {store.status().bytes_max:,}. Other checkouts and pins have "
                    f"{sum(pin.size for pin in store.pins()):,} bytes: see contents.pins() and "
                    "contents.unpin(). files.save() can copy more than the store holds.")
        raise
    return f"{parent}/{name}"
