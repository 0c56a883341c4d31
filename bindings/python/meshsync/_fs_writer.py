# SPDX-License-Identifier: Apache-2.0
"""The file object that the fsspec file system opens for writing."""

from __future__ import annotations

import contextlib
import io
from typing import Any

from . import _file_batch
from ._file_batch import VALUE_BYTES_MAX, Path, Source
from ._file_io import SpooledFile
from ._file_listing import name_of
from ._progress import Meter


class _Writer(SpooledFile):
    """A writable file that is buffered locally, and stored atomically when it is closed."""

    def __init__(self, fs: Any, path: Path, mode: str, offset: int,
                 autocommit: bool) -> None:
        """`offset` is the size of the file that is appended to. The buffer has a hole there."""
        super().__init__(fs._real_folder(), mode)
        self.fs, self.path = fs, name_of(path)
        self._path, self._offset, self._autocommit = path, offset, autocommit
        self._pending = None if autocommit else fs._pending()
        self.seek(self.truncate(offset))

    def truncate(self, size: int | None = None) -> int:
        if (self.tell() if size is None else size) < self._offset:
            raise io.UnsupportedOperation("the file is open for appending: open it with 'wb'")
        return super().truncate(size)

    def _read(self, start: int, end: int) -> bytes:
        return self._spool.read(self._offset + start, self._offset + end)

    def getvalue(self) -> bytes:
        return self._read(0, self.size - self._offset)

    def commit(self) -> None:
        """Store the file, or add it to the transaction in which it was opened."""
        if not self._spool.closed:
            with contextlib.closing(self._spool):
                source = Source(self.size - self._offset, self._read)
                if source.size > VALUE_BYTES_MAX and self.mode != "ab":
                    space = self.fs._space(self._path.space)
                    source = _file_batch.of_content(space, self._spool.store(space, Meter(), None))
                    source = source._replace(added_to=space)
                self.fs._change([(self._path, self.mode[0], source)], self._pending)
        super().close()

    def close(self) -> None:
        """Close the file. With autocommit=False outside a transaction, commit() stores it."""
        if self._may_be_failing():
            return
        try:
            if self._autocommit or self._pending is not None:
                self.commit()
        finally:
            super().close()
