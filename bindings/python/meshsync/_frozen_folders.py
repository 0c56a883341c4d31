# SPDX-License-Identifier: Apache-2.0
"""The folders of frozen tables: their names, who uses them, and their deletion.

A process that uses a folder holds a shared lock on its meta.json, and deletion needs the exclusive
lock. The kernel releases the locks of a process that dies.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import json
import os
import re
import shutil
import threading
import time
import weakref
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

from ._arguments import integer
from ._errors import Invalid, NotFound
from ._user_paths import expanded

FORMAT = 2
_PREFIX_CHARS_MAX = 200  # Leaves room for the digest in a file name of 255 bytes.
_LEASE_S = 600  # Enough for a spawned worker to start and unpickle a table.
_SCRATCH = re.compile(r"\.meshsync-[0-9a-f]{16}")
_guard = threading.RLock()
_open: weakref.WeakSet[Folder] = weakref.WeakSet()


def prefix_of(table: str) -> str:
    """Return how the names of a table's folders begin."""
    return quote(table, safe="")[:_PREFIX_CHARS_MAX]


def _lock(folder: str, how: int, flags: int = 0) -> int | None:
    """Return a locked descriptor of a folder's meta.json, or None if it is gone or in use."""
    path = f"{folder}/meta.json"
    # On NFS, an exclusive lock needs a descriptor that can write.
    writes = how & fcntl.LOCK_EX and (flags or os.access(path, os.W_OK))
    try:
        descriptor = os.open(path, flags | (os.O_RDWR if writes else os.O_RDONLY), 0o666)
    except (FileNotFoundError, NotADirectoryError):
        return None
    with contextlib.ExitStack() as undo, contextlib.suppress(BlockingIOError, FileNotFoundError):
        undo.callback(os.close, descriptor)
        try:
            fcntl.flock(descriptor, how)
        except OSError as error:  # Without locks, a table can be read but not deleted.
            if how & fcntl.LOCK_EX or error.errno not in (errno.ENOLCK, errno.ENOSYS):
                raise
        if os.path.samestat(os.fstat(descriptor), os.stat(path)):
            undo.pop_all()
            return descriptor
    return None


class Folder:
    """An open folder of a frozen table, which other processes cannot delete."""

    _descriptor: int | None = None

    def __init__(self, path: str) -> None:
        self.path = path
        self.pinned = False
        """Whether workers may open the folder later, so that this process must not delete it."""
        self._arrays: dict[str, Any] = {}
        with _guard:
            self._descriptor = _lock(path, fcntl.LOCK_SH)
            if self._descriptor is None:
                raise NotFound(f"{path} is not a frozen table")
            self.meta = _meta_of(path)
            self.names = {name[:-len(".npy")] for name in os.listdir(path) if name.endswith(".npy")}
            _open.add(self)
        if not self.meta:
            raise Invalid(f"{path} is not a valid frozen table: move it away and freeze again")
        if self.meta["format"] > FORMAT:
            raise Invalid(f"{path} was written by a newer release: upgrade pymeshsync")

    def __del__(self, close: Any = os.close) -> None:
        # Unlocking instead of closing would also release the lock of forked workers.
        descriptor, self._descriptor = self._descriptor, None
        if descriptor is not None:
            close(descriptor)

    def array(self, name: str) -> Any:
        """Map a file."""
        if name not in self._arrays:
            import numpy as np

            if not os.path.isdir(self.path):
                raise NotFound(f"{self.path} was deleted, for example by an erasure: freeze again")
            # Map copy-on-write, because torch warns about read-only arrays.
            self._arrays[name] = np.asarray(np.load(f"{self.path}/{name}.npy", mmap_mode="c"))
        return self._arrays[name]

    def lease(self) -> str:
        """Protect the folder until another process has opened it and called end_lease()."""
        self.pinned = True
        name = f"lease-{os.urandom(8).hex()}"
        with contextlib.suppress(OSError):  # The folder may be read-only.
            open(f"{self.path}/{name}", "x").close()
        return name

    def end_lease(self, name: str) -> None:
        """Remove a lease."""
        with contextlib.suppress(OSError):
            os.remove(f"{self.path}/{name}")


def _meta_of(path: str) -> dict[str, Any]:
    """Return a folder's description, which is empty if the folder is not a frozen table."""
    try:
        with open(f"{path}/meta.json", encoding="utf-8") as file:
            meta = json.load(file)
    except (OSError, ValueError):
        return {}
    if not isinstance(meta, dict) or not isinstance(meta.get("format"), int):
        return {}
    needs = {"table": str, "digest": str, "version": str, "rows": int, "columns": dict}
    whole = all(isinstance(meta.get(name), kind) for name, kind in needs.items())
    return meta if whole or meta["format"] > FORMAT else {}


def _scratch_in(base: str) -> str:
    return f"{base}/.meshsync-{os.urandom(8).hex()}"


@contextlib.contextmanager
def staging(base: str) -> Iterator[str]:
    """Provide a locked folder with an empty meta.json. It is deleted unless it was renamed."""
    os.makedirs(base, exist_ok=True)
    with contextlib.ExitStack() as undo:
        descriptor = None
        while descriptor is None:  # A sweep may take the folder before it is locked.
            path = _scratch_in(base)
            undo.callback(shutil.rmtree, path, ignore_errors=True)
            os.mkdir(path)
            descriptor = _lock(path, fcntl.LOCK_SH, os.O_CREAT)
        undo.callback(os.close, descriptor)
        yield path


def _remove(path: str, flags: int = 0) -> bool:
    """Delete a folder unless it is in use. The rename makes it disappear all at once."""
    descriptor = _lock(path, fcntl.LOCK_EX | fcntl.LOCK_NB, flags)
    if descriptor is None:
        return False
    try:
        for entry in list(os.scandir(path)):
            if entry.name.startswith("lease-") and entry.stat().st_mtime > time.time() - _LEASE_S:
                return False
        trash = _scratch_in(os.path.dirname(path))
        os.rename(path, trash)
    finally:
        os.close(descriptor)
    shutil.rmtree(trash, ignore_errors=True)
    return True


def sweep(base: str) -> None:
    """Delete what a process that died left of a freeze or a deletion."""
    for entry in list(os.scandir(base)):
        if _SCRATCH.fullmatch(entry.name) and entry.is_dir(follow_symlinks=False):
            with contextlib.suppress(OSError):  # It may belong to another user.
                _remove(entry.path, os.O_CREAT)


def _evict(path: str) -> bool:
    """Delete a frozen table. This process's readers first map its files, and so keep working."""
    real = os.path.realpath(path)
    with _guard:
        mine = [folder for folder in _open if os.path.realpath(folder.path) == real]
        if any(folder.pinned for folder in mine):
            return False
        try:
            for folder in mine:
                for name in folder.names:
                    folder.array(name)
        except OSError:  # There are too many files to keep open.
            return False
        try:
            for folder in mine:
                folder.__del__()
            return _remove(path)
        finally:
            for folder in mine:
                folder._descriptor = _lock(path, fcntl.LOCK_SH)


def _is_frozen(entry: os.DirEntry[str]) -> bool:
    """Return whether freeze() made a folder and gave it its name."""
    meta = _meta_of(entry.path) if entry.is_dir(follow_symlinks=False) else {}
    if not meta or meta["format"] > FORMAT:
        return False
    name = rf"{re.escape(prefix_of(meta['table']))}.*-{re.escape(meta['digest'])}(-[0-9a-f]{{8}})?"
    return re.fullmatch(name, entry.name) is not None


def clean(folder: str | os.PathLike[str], keep: int = 3) -> int:
    """Delete all but the `keep` most recently used frozen tables in a folder.

    A table is spared while another process has it open, and while this process has given it to
    Batches or to a worker. Returns the number of tables deleted.
    """
    keep = integer("keep", keep, 0)
    base = expanded(os.fspath(folder))
    sweep(base)
    found = []
    for entry in list(os.scandir(base)):
        with contextlib.suppress(FileNotFoundError):  # Another process may be cleaning too.
            if _is_frozen(entry):
                found.append((entry.stat().st_mtime_ns, entry.path))
    return sum(_evict(path) for _, path in sorted(found, reverse=True)[keep:])


def _after_fork() -> None:
    global _guard
    _guard = threading.RLock()


os.register_at_fork(after_in_child=_after_fork)
