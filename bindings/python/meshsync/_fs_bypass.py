# SPDX-License-Identifier: Apache-2.0
"""Notices writes that bypass a transaction, because a library made a file system from a URL."""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Callable

from ._arguments import warn

# The process, thread and node folder of each open transaction, by the id of its file system.
open_transactions: dict[int, tuple[int, int, str]] = {}


def is_in_event_loop() -> bool:
    try:
        return asyncio.get_running_loop().is_running()
    except RuntimeError:
        return False


def warn_beside_transaction(node_folder: Callable[[], str], asynchronous: bool) -> None:
    for process, thread, folder in list(open_transactions.values()):
        # zarr makes its file system in an event loop, and uses it on threads of its own.
        if (process == os.getpid() and folder == node_folder()
                and (thread == threading.get_ident() or asynchronous)):
            warn("this change is not part of the open transaction, which belongs to another "
                 "file system object: use that object, as in files.open(path) or "
                 "files.get_mapper(path), instead of a URL")
            return
