# SPDX-License-Identifier: Apache-2.0
"""Finds out whether a checkout was written to.

The file ..NAME beside a checkout has a hash of the change times, which no program can set. If they
differ, as they also do in a copy of the node, the files are compared with the store.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import stat
import time
from collections.abc import Callable

from ._file_links import Tree
from ._file_paths import File

_TICK_MS_MAX = 20  # Of the clock that file times come from.


def _entries(root: str, tree: Tree, directories: list[str]) -> dict[str, os.stat_result] | None:
    """Return the attributes of the files and links, or None if any name was added or removed."""
    found, known = {}, set(directories)
    for prefix in ["", *(f"{one}/" for one in directories)]:
        for last in os.listdir(f"{root}/{prefix}"):
            name = prefix + last
            info = os.lstat(f"{root}/{name}")
            if not stat.S_ISDIR(info.st_mode):
                found[name] = info
            elif name not in known and last != "__pycache__":  # Importing a module creates that.
                return None
    return found if found.keys() == tree.files.keys() - known else None


def _stamp(entries: dict[str, os.stat_result]) -> tuple[bytes, int]:
    """Return the hash of the attributes, and the latest change time."""
    found = hashlib.sha256()
    for _, info in sorted(entries.items()):
        found.update(b"%d %d %d " % (info.st_size, info.st_mtime_ns, info.st_ctime_ns))
    return found.digest(), max((info.st_ctime_ns for info in entries.values()), default=0)


def _write_stamp(path: str, stamp: bytes, latest_ns: int) -> None:
    with open(path, "wb") as file:
        file.write(stamp)
    for _ in range(_TICK_MS_MAX):  # A write in the same tick would leave the times unchanged.
        if os.stat(path).st_mtime_ns > latest_ns:
            break
        time.sleep(0.001)
        os.utime(path)


def record(parent: str, name: str, staged: str, tree: Tree) -> None:
    """Record the directory `staged`, which is about to become the checkout `name`."""
    present = set(os.listdir(parent))
    for unused in (one for one in present if one.lstrip(".") not in present):
        with contextlib.suppress(OSError):
            os.remove(f"{parent}/{unused}")
    entries = {one: os.lstat(f"{parent}/{staged}/{one}") for one, file in tree.files.items()
               if file.kind != "directory"}
    _write_stamp(f"{parent}/..{name}", *_stamp(entries))


def is_intact(root: str, tree: Tree, directories: list[str],
              is_copy: Callable[[str, File], bool]) -> bool:
    """Return true if `root` has exactly the tree. `is_copy` checks the bytes of a local file."""
    def is_same(name: str, mode: int) -> bool:
        if name in tree.texts:
            return stat.S_ISLNK(mode) and os.readlink(f"{root}/{name}") == tree.texts[name]
        return (stat.S_ISREG(mode) and mode & 0o600 == 0o400
                and is_copy(f"{root}/{name}", tree.files[name]))

    path = "/..".join(os.path.split(root))
    try:
        if (entries := _entries(root, tree, directories)) is None:
            return False
        stamp, latest_ns = _stamp(entries)
        with contextlib.suppress(OSError), open(path, "rb") as file:
            if file.read() == stamp and os.stat(path).st_mtime_ns > latest_ns:
                return True
        if not all(is_same(name, info.st_mode) for name, info in entries.items()):
            return False
    except (FileNotFoundError, NotADirectoryError):
        return False
    if all(info.st_nlink == 1 for info in entries.values()):
        with contextlib.suppress(OSError):  # The directory may be read-only.
            _write_stamp(path, stamp, latest_ns)
    return True
