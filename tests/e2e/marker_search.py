# SPDX-License-Identifier: Apache-2.0
"""Searches everything that a node has written for markers, as someone with its disk would."""

import base64
import contextlib
import os
import stat

BLOCK_BYTES = 1 << 22


def forms(marker):
    """Return a marker as it is, in hex, in UTF-16 and UTF-32, and in base64 at each alignment."""
    raw = marker.encode() if isinstance(marker, str) else bytes(marker)
    if len(raw) < 8:
        raise ValueError(f"{marker!r} could occur by chance")
    found = {raw, raw.hex().encode(), raw.hex().upper().encode()}
    if isinstance(marker, str):
        found |= {marker.encode("utf-16-le")[:-1], marker.encode("utf-32-le")[:-3]}
    for part in (raw, raw[1:], raw[2:]):
        whole = part[:len(part) // 3 * 3]
        found |= {base64.b64encode(whole), base64.urlsafe_b64encode(whole)}
    return found


def _blocks(path, overlap):
    """Yield the bytes of a file, without most of its zeros."""
    # Closing a file releases the POSIX locks that this process has on it.
    if path.endswith("lock.mdb") and os.path.realpath(path) in _descriptors("self").values():
        return
    with open(path, "rb") as file:
        tail = b""
        while block := file.read(BLOCK_BYTES):
            yield (tail + block).replace(bytes(4096), bytes(64))
            tail = block[-overlap:]


def _descriptors(pid):
    found = {}
    for entry in os.scandir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            found[entry.path] = os.readlink(entry.path)
    return found


def _tree(path, overlap, seen):
    with contextlib.suppress(FileNotFoundError):  # A running node deletes files.
        if os.path.islink(path):
            yield f"{path} (link)", os.fsencode(os.readlink(path))
        about = os.stat(path)
        if stat.S_ISREG(about.st_mode):
            yield from ((path, block) for block in _blocks(path, overlap))
        elif stat.S_ISDIR(about.st_mode) and (about.st_dev, about.st_ino) not in seen:
            seen.add((about.st_dev, about.st_ino))
            for name in os.listdir(path):
                yield f"{path}/{name} (name)", os.fsencode(name)
                yield from _tree(f"{path}/{name}", overlap, seen)


def _places(paths, pids, overlap):
    for path in map(os.fspath, paths):
        os.lstat(path)  # A wrong path must not pass as a clean one.
        yield from _tree(path, overlap, set())
    for pid in pids:
        for path, target in _descriptors(pid).items():
            if target.endswith(" (deleted)") and not target.startswith("/memfd:"):
                yield from ((target, data) for _, data in _tree(path, overlap, set()))


def search(markers, paths=(), pids=()):
    """Return {marker: [where]} for the markers, of str or bytes, that occur in any of their forms.

    It reads the files, names and links below `paths`, and the unlinked files that the processes
    `pids` have open.
    """
    wanted = {marker: forms(marker) for marker in markers}
    overlap = max(len(form) for one in wanted.values() for form in one)
    found = {}
    for where, data in _places(paths, pids, overlap):
        for marker, its_forms in wanted.items():
            if where not in found.get(marker, ()) and any(form in data for form in its_forms):
                found.setdefault(marker, []).append(where)
    return found
