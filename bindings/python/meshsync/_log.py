# SPDX-License-Identifier: Apache-2.0
"""Log lines of the library go to logging.getLogger("meshsync").

They wait in the extension for a thread of Python: a thread of the library that waited for the
interpreter could wait for ever, for one that waits for the library."""

from __future__ import annotations

import logging
import threading

from . import _core

logger = logging.getLogger("meshsync")
_LEVELS = {1: logging.ERROR, 2: logging.WARNING, 3: logging.INFO, 4: logging.DEBUG}
_thread: threading.Thread | None = None


def _pass_on(line: tuple[int, str, str]) -> None:
    level, component, message = line
    logger.log(_LEVELS.get(level, logging.INFO), "%s: %s", component, message)


def _run() -> None:
    while True:
        line = _core.Node._log(60_000)
        if line is not None:
            _pass_on(line)


def start() -> None:
    """Begins to pass lines on, once in a process."""
    global _thread
    if _thread is None:
        _thread = threading.Thread(target=_run, name="meshsync-log", daemon=True)
        _thread.start()


def drain() -> None:
    """Passes on what waits."""
    while (line := _core.Node._log(0)) is not None:
        _pass_on(line)


def after_fork() -> None:
    """In a child the thread is gone, and the parent's lines are the parent's."""
    global _thread
    _thread = None
    _core.Node._log_reset()
