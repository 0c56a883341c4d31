# SPDX-License-Identifier: Apache-2.0
"""Lets the fsspec calls that read several files or ranges request them together."""

from __future__ import annotations

import contextlib
import itertools
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from fsspec.callbacks import DEFAULT_CALLBACK
from fsspec.spec import AbstractFileSystem

from ._arguments import flag, integer
from ._errors import Error
from ._file_batch import Source

_READS_AHEAD_MAX = 1024  # The library keeps this many open ranges of one file.
_CHUNK_BYTES = 64 << 10  # About the least that a range fetches.
_Read = tuple[str, Any, Any]


class _Plan:
    """The reads of one call. They are listed only once a read meets a file that is not here."""

    def __init__(self, fs: Any, reads: Callable[[], Iterable[_Read]]) -> None:
        self._fs, self._reads = fs, reads
        self._rest: Iterator[_Read] | None = None
        self._sizes: deque[int] = deque()
        self._begun = self._room = 0

    def advance(self) -> None:
        self._begun += 1
        self._room += self._sizes.popleft() if self._sizes else 0
        self._request()

    def meet(self, source: Source) -> None:
        if self._rest is None and self._begun and source.reader is not None:
            self._room = source.reader.prefetch_bytes()
            if self._room:
                self._rest = itertools.islice(self._reads(), self._begun - 1, None)
                self._request()

    def _request(self) -> None:
        while (self._rest is not None and self._room > 0 and len(self._sizes) < _READS_AHEAD_MAX
               and (read := next(self._rest, None))):
            size = 0
            # The read itself reports a bad path or range.
            with (contextlib.suppress(Error, OSError, TypeError, ValueError),
                  self._fs._content(self._fs._path(read[0])) as source):
                start, end, _ = slice(*read[1:]).indices(source.size)
                if source.reader is not None and start < end:
                    source.reader.prefetch(start, min(end, start + self._room))
                    size = min(end - start + _CHUNK_BYTES, source.size)
            self._sizes.append(size)
            self._room -= size


class PlansReads(AbstractFileSystem):
    """The subclass calls _begin_read() for each file or range, and _meet() with its bytes."""

    _thread: threading.local

    @contextlib.contextmanager
    def _planning(self, reads: Callable[[], Iterable[_Read]]) -> Iterator[None]:
        before, self._thread.plan = getattr(self._thread, "plan", None), _Plan(self, reads)
        try:
            yield
        finally:
            self._thread.plan = before

    def _begin_read(self) -> None:
        if plan := getattr(self._thread, "plan", None):
            plan.advance()

    def _meet(self, source: Source) -> Source:
        if plan := getattr(self._thread, "plan", None):
            plan.meet(source)
        return source

    def cat(self, path: Any, recursive: bool = False, on_error: str = "raise",
            **options: Any) -> Any:
        with self._planning(lambda: (
                (one, options.get("start"), options.get("end"))
                for one in self.expand_path(path, recursive, options.get("maxdepth")))):
            return super().cat(path, recursive, on_error, **options)

    def cat_ranges(self, paths: list[str], starts: Any, ends: Any, max_gap: None = None,
                   on_error: str = "return", **options: Any) -> Any:
        """Return ranges of files. The missing ones are requested together."""
        if not isinstance(max_gap, int | None) or not isinstance(on_error, str):
            raise TypeError('max_gap must be None, and on_error must be "return" or "raise"')

        def each(limits: Any) -> Iterable[Any]:
            return limits if isinstance(limits, list) else itertools.repeat(limits)

        with self._planning(lambda: zip(paths, each(starts), each(ends), strict=False)):
            return super().cat_ranges(paths, starts, ends, max_gap, on_error, **options)

    def get(self, rpath: Any, lpath: Any, recursive: bool = False, callback: Any = DEFAULT_CALLBACK,
            maxdepth: int | None = None, **options: Any) -> None:
        """Copy files to local paths. The missing ones are requested together."""
        recursive = flag("recursive", recursive)
        maxdepth = None if maxdepth is None else integer("maxdepth", maxdepth, 1)
        are_pairs = isinstance(rpath, list) and isinstance(lpath, list)
        with self._planning(lambda: ((one, None, None) for one in (
                rpath if are_pairs else self.expand_path(rpath, recursive, maxdepth)))):
            super().get(rpath, lpath, recursive, callback, maxdepth=maxdepth, **options)
