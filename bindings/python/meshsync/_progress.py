# SPDX-License-Identifier: Apache-2.0
"""Progress reports and time limits of the calls that add, fetch or check files."""

from __future__ import annotations

import math
import sys
import time
from collections import deque
from collections.abc import Callable
from typing import NamedTuple, Self

from . import _arguments
from ._values import Content

_REPORT_S = 0.09  # Just below the library's interval, so that none of its reports is dropped.
_LOG_LINE_S = 5  # Between lines if the output is neither a terminal nor a notebook.
_RATE_SAMPLES = 30


def _size(count: float) -> str:
    for unit in ("B", "kB", "MB", "GB"):
        if count < 1000:
            return f"{count:.{0 if unit == 'B' else 1}f} {unit}"
        count /= 1000
    return f"{count:.1f} TB"


class Progress(NamedTuple):
    """The state of a long call. str() formats it as one line."""

    done_bytes: int
    total_bytes: int
    done_files: int
    total_files: int
    bytes_per_s: float
    seconds_left: float | None
    sources: int
    """The number of peers that are sending."""
    reason: str
    """Why the call is not making progress, or ""."""
    phase: str = ""
    """The step of a call that counts several times, such as "checking out" or "fetching", or ""."""

    def __str__(self) -> str:
        if self.phase and not self.total_bytes:
            files = f": {self.done_files} of {self.total_files} files"
            return self.phase + (files if self.total_files else "")
        parts = [f"{_size(self.done_bytes)} of {_size(self.total_bytes)}"]
        if self.total_files > 1:
            parts.append(f"{self.done_files} of {self.total_files} files")
        if self.reason or self.bytes_per_s:
            parts.append(self.reason or f"{_size(self.bytes_per_s)}/s")
        if self.seconds_left:
            minutes, seconds = divmod(math.ceil(self.seconds_left), 60)
            parts.append(f"{minutes}:{seconds:02} left")
        return (f"{self.phase}: " if self.phase else "") + ", ".join(parts)


Reporter = bool | Callable[[Progress], object]


class Meter:
    """Gives a series of library calls one deadline and one series of progress reports."""

    def __init__(self, timeout: float | None = None, progress: Reporter = False) -> None:
        self._progress = progress if callable(progress) else _arguments.flag("progress", progress)
        self._timeout = None if timeout is None else _arguments.timeout("timeout", timeout)
        self._started = time.monotonic()
        self._totals: tuple[int, int] | None = None
        self._bytes = self._files = 0
        self._phase = ""
        self._samples: deque[tuple[float, int]] = deque(maxlen=_RATE_SAMPLES)
        self._unsent: Progress | None = None
        self._printed_at, self._width = -math.inf, 0

    @property
    def callback(self) -> Callable[..., None] | None:
        return None if self._progress is False else self.report

    def left(self) -> float | None:
        """Return the seconds until the deadline, if there is one."""
        return self._timeout and max(self._started + self._timeout - time.monotonic(), 0)

    def options(self, flags: int = 0, base: Content | None = None) -> tuple[object, ...]:
        """Return the options of the next library call."""
        left = self.left()
        timeout_ms = 0 if left is None else int(min(max(left * 1000, 1), _arguments.U64_MAX))
        return self.callback, timeout_ms, flags, None if base is None else base._data

    def expect(self, size: int, files: int) -> None:
        """Set the totals of all calls. Without this, the reports are those of a single call."""
        self._totals = size, files

    def begin(self, phase: str) -> None:
        """End the reports so far, and count from zero."""
        self.__exit__(None)
        self._phase, self._bytes, self._files, self._width = phase, 0, 0, 0
        self._samples.clear()

    def advance(self, size: int, files: int = 1) -> None:
        """Count the work of a finished call."""
        self._bytes += size
        self._files += files
        self.report(0, 0, 0, 0, 0, "")

    def report(self, done: int, total: int, done_files: int, files: int, sources: int,
               reason: str) -> None:
        if self._progress is False:
            return
        if self._totals is not None:
            total, files = self._totals
            done, done_files = min(self._bytes + done, total), self._files
        now = time.monotonic()
        then, before = self._samples[0] if self._samples else (now, done)
        rate = max(done - before, 0) / (now - then) if now - then >= _REPORT_S else 0.0
        left = None if reason else 0.0 if done >= total else (total - done) / rate if rate else None
        self._unsent = Progress(done, total, done_files, files, rate, left, sources, reason,
                                self._phase)
        if not self._samples or now - self._samples[-1][0] >= _REPORT_S:
            self._samples.append((now, done))
            self._send(self._unsent, now)

    def _send(self, progress: Progress, now: float) -> None:
        if callable(self._progress):
            self._progress(progress)
        elif sys.stderr.isatty() or "ipykernel" in sys.modules:
            print(f"\r{progress!s:{self._width}}", end="", file=sys.stderr, flush=True)
            self._width = len(str(progress))
        elif now - self._printed_at >= _LOG_LINE_S:
            print(progress, file=sys.stderr, flush=True)
            self._printed_at = time.monotonic()  # `now` is infinite at the end of a phase.
        else:
            return
        self._unsent = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *args: object) -> None:
        if self._unsent is not None and kind is None:
            self._send(self._unsent, math.inf)
        if self._width:
            print(file=sys.stderr)
