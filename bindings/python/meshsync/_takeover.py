# SPDX-License-Identifier: Apache-2.0
"""Lets a client that was opened with client="auto" replace an owner that has gone."""

from __future__ import annotations

import logging
import threading
import time
import weakref
from collections.abc import Callable

from ._errors import Error, Locked
from ._node_base import NodeBase

_POLL_S = 0.25
# How long a folder must be without an owner. The delay lets a restarted `meshnode run`, or the
# worker that replaces a recycled one, get its folder back.
_GRACE_S = 2.0


def watch(client: NodeBase, open_owner: Callable[[NodeBase], NodeBase]) -> None:
    """Start a thread that calls `open_owner` once the client's folder has lost its owner.

    The new owner is a second node in this process. The client connects to it as to any other owner,
    so its spaces, tables and snapshots stay valid. The writer lock decides between several clients.
    """
    threading.Thread(target=_run, args=(weakref.ref(client), open_owner), daemon=True,
                     name="meshsync-takeover").start()


def _run(reference: weakref.ref[NodeBase], open_owner: Callable[[NodeBase], NodeBase]) -> None:
    owned_at = time.monotonic()
    warned = False
    while (client := reference()) is not None and not client.closed and client._inner is None:
        try:
            if client.owner() is not None:
                owned_at, warned = time.monotonic(), False
            elif time.monotonic() - owned_at >= _GRACE_S:
                with client._closing:
                    if not client.closed:
                        client._inner = open_owner(client)
        except Locked:
            pass  # Another client was first.
        except Error as error:
            if not warned and not client.closed:
                logging.getLogger("meshsync").warning("cannot take over %s: %s", client.path, error)
            owned_at, warned = time.monotonic(), True
        del client
        time.sleep(_POLL_S)
