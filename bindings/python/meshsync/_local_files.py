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
    """Owns an O_PATH descriptor, which follows a renamed file and whose closing keeps all locks."""

    def __init__(self, path: str, fd: int) -> None:
        self.name, self._fd, self._at = path, fd, 0
        link = f"/proc/self/fd/{fd}"
        self._link = link if os.path.exists(link) else None

    def close(self) -> None:
        if not self.closed:
            super().close()
            os.close(self._fd)

    def fileno(self) -> int:
        return self._fd

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        offset += os.fstat(self._fd).st_size if whence == os.SEEK_END else (0, self._at)[whence]
        if offset < 0:
            raise OSError(errno.EINVAL, os.strerror(errno.EINVAL), self.name)
        self._at = offset
        return offset

    def readinto(self, buffer: Any) -> int:
        try:
            count = _core.local_read(os.fsencode(self._link or self.name), self._at, buffer)
        except OSError as error:
            error.filename = self.name
            raise
        if not self._link and not os.path.samestat(os.stat(self.name), os.fstat(self._fd)):
            raise OSError(errno.ESTALE, "the file was replaced while it was read", self.name)
        self._at += count
        return count


def open_local(path: str | os.PathLike[str]) -> IO[bytes]:
    """Open a file for reading. Do not read from its descriptor."""
    found = os.stat(path)
    if stat.S_ISREG(found.st_mode):
        return io.BufferedReader(_LocalFile(os.fspath(path), os.open(path, os.O_PATH)),
                                 min(found.st_size + io.DEFAULT_BUFFER_SIZE, 2**18))
    return open(path, "rb")
