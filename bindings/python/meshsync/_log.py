# SPDX-License-Identifier: Apache-2.0
"""Forwards the library's log messages to logging.getLogger("meshsync").

The extension queues the messages, and a Python thread fetches them. A library thread must not wait
for the GIL, because the thread that holds the GIL may be waiting for the library.
The same thread regularly releases the snapshots that are idle or have expired, and removes erased
values from query views.
"""

from __future__ import annotations

import logging
import threading
import time

from . import _core

logger = logging.getLogger("meshsync")
_LEVELS = {1: logging.ERROR, 2: logging.WARNING, 3: logging.INFO, 4: logging.DEBUG}
_SWEEP_MS = 1000
_thread: threading.Thread | None = None


def warn_unless_caught_up(space: _core.Space) -> None:
    """For calls that build on earlier decisions, which a restored node may have forgotten."""
    caught_up, has_data, *_, message = _core.catch_up(space, False)
    if has_data and not caught_up:
        logger.warning("%s", message)


def _forward(line: tuple[int, str, str]) -> None:
    level, component, message = line
    logger.log(_LEVELS.get(level, logging.INFO), "%s: %s", component, _core.for_python(message))


def _run() -> None:
    swept = time.monotonic()
    while True:
        line = _core.Node._log(_SWEEP_MS)
        if time.monotonic() - swept > _SWEEP_MS / 2000:
            _core.sweep()
            _core.purge_views()
            swept = time.monotonic()
        if line is not None:
            _forward(line)


def start() -> None:
    """Start the forwarding thread, unless it is already running."""
    global _thread
    if _thread is None:
        _thread = threading.Thread(target=_run, name="meshsync-log", daemon=True)
        _thread.start()


def drain() -> None:
    """Forward all queued messages."""
    while (line := _core.Node._log(0)) is not None:
        _forward(line)


def after_fork() -> None:
    """Reset logging in a forked child, which inherits the parent's queue but not its thread."""
    global _thread
    _thread = None
    _core.Node._log_reset()
