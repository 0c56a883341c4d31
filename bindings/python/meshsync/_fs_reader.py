# SPDX-License-Identifier: Apache-2.0
"""The file object that the fsspec file system opens for reading."""

from __future__ import annotations

import math
import os
from typing import Any

from fsspec.spec import AbstractBufferedFile, AbstractFileSystem

from . import _file_batch
from ._file_batch import Source
from ._file_io import COPY_BYTES


class _Reader(AbstractBufferedFile):
    """A file as it was when it was opened."""

    def __init__(self, fs: AbstractFileSystem, path: str, content: Source,
                 options: dict[str, Any]) -> None:
        self._content = content
        # A content needs no cache: the node has one, and reads ahead only for sequential reads.
        has_parts = content.lasting and content.content is None
        super().__init__(fs, path, "rb", options.get("block_size") or COPY_BYTES,
                         cache_type=options.get("cache_type")
                         or ("readahead" if has_parts else "none"),
                         cache_options=options.get("cache_options"), size=content.size)

    def _fetch_range(self, start: int, end: int) -> bytes:
        end = min(end, self._content.size)
        return self._content.read(start, end) if start < end else b""

    def read1(self, size: int = -1) -> Any:
        return self.read(size)

    def readline(self, size: int | None = -1) -> bytes:
        """Read a line. fsspec's own method takes no size, and reads a block for each line."""
        line = b""
        left = math.inf if size is None or size < 0 else size
        while not line.endswith(b"\n") and (data := self.read(min(len(line) + 256, left))):
            used = data.find(b"\n") + 1 or len(data)
            self.seek(used - len(data), os.SEEK_CUR)
            line += data[:used]
            left -= used
        return line

    def getvalue(self) -> bytes:
        return self._content.read(0, self._content.size)

    def close(self) -> None:
        super().close()
        self._content = _file_batch.of_bytes(b"")  # Lets the node evict the content.
