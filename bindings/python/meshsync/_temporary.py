# SPDX-License-Identifier: Apache-2.0
"""Keeps the plaintext of an encrypted node out of the files that the user has not named."""

from __future__ import annotations

import io
import os
import tempfile
from typing import IO, Any, cast

from . import _core
from ._errors import Invalid

_BUFFER_BYTES = 256 << 10  # A short write has to encrypt a whole block again.


def is_plain(node: str) -> bool:
    """Return whether a folder is known to hold a node that is not encrypted."""
    return _core.is_plain(os.fsencode(node))


def check_destination(node: str, folder: str | None, call: str) -> None:
    """Refuse to export from an encrypted node, except to a given folder outside its own."""
    if is_plain(node):
        return
    own = (os.path.realpath(one) + "/" for one in (node, os.path.join(node, "content")))
    if not folder or (os.path.realpath(os.path.expanduser(folder)) + "/").startswith(tuple(own)):
        raise Invalid(f"{call} writes unencrypted files, and this node is encrypted: pass folder= "
                      "with a directory outside the node's folder, such as one in /dev/shm")


class EncryptedFile(io.RawIOBase):
    """An unnamed file whose key exists only in this process."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file, self._key = file, os.urandom(32)
        self._at = self._size = 0

    def describe(self) -> tuple[int, bytes, int]:
        return self._file.fileno(), self._key, self._size

    def readable(self) -> bool:
        return True

    writable = seekable = readable

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        at = offset + (0, self._at, self._size)[whence]
        if at < 0:
            raise OSError("cannot seek before the start of a file")
        self._at = at
        return at

    def readinto(self, buffer: Any) -> int:
        view = memoryview(buffer).cast("B")[:max(self._size - self._at, 0)]
        _core.spool_read(self._file.fileno(), self._key, self._at, view)
        self._at += len(view)
        return len(view)

    def write(self, data: Any) -> int:
        count = memoryview(data).nbytes
        _core.spool_write(self._file.fileno(), self._key, self._at, data)
        self._at += count
        self._size = max(self._size, self._at if count else 0)
        return count

    def truncate(self, size: int | None = None) -> int:
        size = self._at if size is None else size
        # The bytes that are cut off must read as zeros if the file grows again.
        start, end = (size - 1, size) if size > self._size else (size, self._size)
        for at in range(start, end, _BUFFER_BYTES):
            _core.spool_write(self._file.fileno(), self._key, at,
                              bytes(min(_BUFFER_BYTES, end - at)))
        self._size = size
        return size

    def close(self) -> None:
        super().close()
        self._file.close()


def temporary_file(node: str, directory: str | None = None) -> IO[bytes]:
    """Return an unnamed file for data of the node in a folder."""
    if is_plain(node):
        return tempfile.TemporaryFile(dir=directory)
    raw = EncryptedFile(tempfile.TemporaryFile(buffering=0, dir=directory))
    return cast(IO[bytes], io.BufferedRandom(raw, _BUFFER_BYTES))


def describe(file: IO[bytes]) -> tuple[int, bytes | None, int]:
    """Flush a file, and return its descriptor and, if it is encrypted, its key and size."""
    file.flush()
    raw = getattr(file, "raw", None)
    return raw.describe() if isinstance(raw, EncryptedFile) else (file.fileno(), None, 0)
