# SPDX-License-Identifier: Apache-2.0
"""Writes files to a local directory: one of the caller's, or a checkout that the node owns.

A checkout is the directory checkouts/NAME of the pin NAME, which is derived from the files. It is
built as the directory of a second pin and then renamed, so erasure also finds an unfinished one.
checkouts/.NAME has a hash of the sizes and modification times, which reveals a modified checkout.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import os
import re
import secrets
import shutil
import stat
from collections.abc import Callable, Iterator

from . import _core
from ._contents import Contents, prefetched
from ._directories import sync_directory
from ._errors import DiskFull, Error, Invalid, NotFound, ReadOnly
from ._file_io import LINK, NO_SYNC
from ._file_paths import File, encoded, key_of, key_prefix
from ._progress import Meter
from ._space_base import SpaceBase
from ._temporary import check_destination

Read = Callable[[File], bytes]
_FSYNCS_MAX = 64  # For more files, one sync of the whole file system is faster.
LINK_BYTES_MAX = 4095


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


@contextlib.contextmanager
def _replacing(path: str) -> Iterator[str]:
    temporary = os.path.join(os.path.dirname(path), f".meshsync-{secrets.token_hex(8)}.tmp")
    try:
        yield temporary
        os.replace(temporary, path)
    finally:
        with contextlib.suppress(FileNotFoundError):
            os.remove(temporary)


def _link_target(name: str, file: File, read: Read) -> str:
    target = os.fsdecode(read(file)) if file.size <= LINK_BYTES_MAX else "/"
    names = [one for one in target.split("/") if one not in ("", ".")]
    ups = names.count("..")
    # A ".." after another name is refused, because that name may be a link.
    if target.startswith("/") or ups > name.count("/") or ".." in names[ups:]:
        raise Invalid(f"{file.path!r} is a symbolic link that leaves the directory: exclude it")
    return target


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


def _write_file(space: SpaceBase, file: File, read: Read, path: str, meter: Meter,
                flags: int) -> None:
    if file.content is not None:
        _core.content_save(space, file.content._data, os.fsencode(path), meter.options(flags))
        return
    if os.path.lexists(path) and not stat.S_ISREG(os.lstat(path).st_mode):
        raise Invalid(f"{path} is not a regular file: choose another path")
    mode = 0o444 if flags & LINK else 0o666
    with (_replacing(path) as temporary,
          open(temporary, "xb", opener=lambda name, how: os.open(name, how, mode)) as out):
        out.write(read(file))
        out.flush()
        if not flags & NO_SYNC:
            os.fsync(out.fileno())


def write_tree(space: SpaceBase, files: dict[str, File], read: Read, root: str, meter: Meter,
               flags: int = 0) -> None:
    """Durably write files, given by relative path. Each file appears atomically."""
    directories = [os.path.join(root, name) for name in _directories(files)]
    links = {name: _link_target(name, file, read) for name, file in files.items()
             if file.kind == "link"}
    os.makedirs(root, exist_ok=True)
    for directory in directories:
        if os.path.islink(directory):
            raise Invalid(f"{directory} is a symbolic link: remove it, or save that directory "
                          "separately")
        os.makedirs(directory, exist_ok=True)
    flags |= NO_SYNC if len(files) > _FSYNCS_MAX else 0
    regular = [name for name, file in files.items() if file.kind == "file"]
    meter.expect(sum(files[name].size for name in regular), len(regular))
    for name in regular if flags & LINK or len(regular) == 1 else prefetched(
            space, regular, lambda name: files[name].content):
        _write_file(space, files[name], read, os.path.join(root, name), meter, flags)
        meter.advance(files[name].size)
    for name, target in links.items():
        with _replacing(os.path.join(root, name)) as temporary:
            os.symlink(target, temporary)
    for directory in [root] if flags & NO_SYNC else [root, *directories]:
        if flags & NO_SYNC:
            with _opened(directory) as fd:
                _core.syncfs(fd)
        else:
            sync_directory(directory)


def _fingerprint(root: str, files: dict[str, File]) -> bytes:
    found = hashlib.sha256()
    for name, file in files.items():
        info = os.lstat(os.path.join(root, name))
        if file.kind != "directory":
            found.update(b"%d %d " % (info.st_size, info.st_mtime_ns))
    return found.digest()


def _is_intact(parent: str, name: str, files: dict[str, File]) -> bool:
    try:
        with open(f"{parent}/.{name}", "rb") as recorded:
            return recorded.read() == _fingerprint(f"{parent}/{name}", files)
    except (FileNotFoundError, NotADirectoryError):
        return False


def _publish(parent: str, name: str, staged: str, files: dict[str, File]) -> None:
    with contextlib.suppress(FileNotFoundError):
        shutil.rmtree(f"{parent}/{name}")
    present = set(os.listdir(parent))
    for unused in (one for one in present if one[0] == "." and one[1:] not in present):
        with contextlib.suppress(OSError):
            os.remove(f"{parent}/{unused}")
    with open(f"{parent}/.{name}", "wb", buffering=0) as recorded:
        recorded.write(_fingerprint(f"{parent}/{staged}", files))
        os.fsync(recorded.fileno())
    os.rename(f"{parent}/{staged}", f"{parent}/{name}")
    sync_directory(parent)


def _directory_mark(table: str, files: dict[str, File]) -> str:
    """Return the part of a pin's name by which erasure tells equally named files apart."""
    name, file = next(iter(files.items()))
    directory = file.path.removesuffix(name)
    origin = encoded(table)
    if key_prefix(directory[:-1]) == encoded(directory):  # Otherwise the keys may lack its end.
        origin += encoded(f"\0{directory}")
    return f".dir-{hashlib.blake2b(origin, digest_size=32).hexdigest()[:8]}"


def _copy_out(space: SpaceBase, files: dict[str, File], read: Read, path: str,
              meter: Meter) -> str:
    """Make a checkout that the node does not own."""
    parent, name = os.path.split(path)
    os.makedirs(parent, 0o700, exist_ok=True)
    with _locked(parent):
        if not _is_intact(parent, name, files):
            shutil.rmtree(f"{path}.new", ignore_errors=True)  # A process may have died.
            try:
                write_tree(space, files, read, f"{path}.new", meter)
                for one in (f"{path}.new/{at}" for at in files if files[at].kind == "file"):
                    os.chmod(one, os.stat(one).st_mode & 0o555)
                _publish(parent, name, f"{name}.new", files)
            finally:
                shutil.rmtree(f"{path}.new", ignore_errors=True)
    return path


def checkout(space: SpaceBase, table: str, files: dict[str, File], read: Read,
             meter: Meter, folder: str | None) -> str:
    """Return a directory with the given files, creating it if necessary."""
    check_destination(space.node.path, folder, "checkout()")
    _directories(files)
    store, identity = Contents(space), hashlib.sha256()
    for path, file in files.items():
        executable = file.content is not None and (file.content.mode or 0) & 0o100
        identity.update(digest(path, file, read) + (b"x" if executable else b"-"))
    name = f"{re.sub('[^A-Za-z0-9]', '_', table)[:14]}-{identity.hexdigest()[:32]}"
    if folder is not None:
        return _copy_out(space, files, read, f"{folder}/meshsync-checkouts/{name}", meter)
    name += _directory_mark(table, files)
    parent, staged = os.path.join(store.status().directory, "checkouts"), f"{name}.new"
    if _is_intact(parent, name, files):
        return f"{parent}/{name}"
    if space.node.read_only:
        raise ReadOnly("these files are not checked out yet, and a read-only node cannot pin them: "
                       'open it with client="auto"')
    contents = [file.content for file in files.values() if file.content is not None]
    try:
        store.pin(staged, contents)
        _core.content_fetch(space, tuple(one._data for one in contents), meter.options())
        with _locked(parent):
            if not _is_intact(parent, name, files):
                store.pin(staged, contents)  # A concurrent call that failed has removed the pin.
                with contextlib.suppress(FileNotFoundError):
                    shutil.rmtree(f"{parent}/{staged}")
                meter.begin("checking out")
                write_tree(space, files, read, f"{parent}/{staged}", meter, LINK)
                store.pin(name, contents)
                _publish(parent, name, staged, files)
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
