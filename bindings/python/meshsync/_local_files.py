# SPDX-License-Identifier: Apache-2.0
"""Reads the user's files. Closing an ordinary descriptor would release the program's locks."""

from __future__ import annotations

import errno
import io
import os
import stat
from typing import IO, Any

from . import _core


class _LocalFile(io.RawIOBase):
    def __init__(self, path: str, found: os.stat_result) -> None:
        self._path, self._found, self._at = path, found, 0

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        count = _core.local_read(os.fsencode(self._path), self._at, buffer)
        if self._at and not os.path.samestat(os.stat(self._path), self._found):
            raise OSError(errno.ESTALE, "the file was replaced while it was read", self._path)
        self._at += count
        return count


def open_local(path: str) -> IO[bytes]:
    """Open a file for reading from start to end."""
    found = os.stat(path)
    if stat.S_ISREG(found.st_mode):
        return io.BufferedReader(_LocalFile(path, found))
    return open(path, "rb")
