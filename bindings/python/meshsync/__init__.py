# SPDX-License-Identifier: Apache-2.0
"""An embedded, peer-to-peer replicated key-value store.

Each node reads and writes its own copy of the data, and the copies converge without a server:

    import meshsync as ms
    node = ms.open("~/mesh", listen="0.0.0.0:7001")
    notes = node.space("lab").table("notes")
    notes["a"] = {"any": ["value"]}
"""

import logging
import os

from . import _core, _errors, _node, _old_pickles, _values  # noqa: F401
from ._access import Access, Decision, Invitation, RecoveryKey, Revoked
from ._arguments import ArgumentWarning
from ._columns import Columns
from ._compaction import Compacted
from ._conflicts import Contested, Written
from ._counters_sets_maps import Elements, Fields
from ._diff import Difference
from ._erasure import Erased
from ._errors import (Busy, ClockWrong, Closed, Conflict, Corrupt, DiskFull, Error,
                      Exists, Expired, Forgotten, Forked, Invalid, Limit, Locked, MergeMissing,
                      NotFound, ReadOnly, Refused, Timeout, Unsupported, WrongState, WrongType)
from ._frozen import Frozen, clean
from ._history import Change, Op
from ._node import ByColumn, Counters, Maps, Node, Sets, Snapshot, Space, Table, Ticket, open
from ._policy import Policy
from ._table import Entry
from ._tags import Tag
from ._txn import Txn
from ._undo import Undone
from ._values import Extension
from ._watch import Event, Watch

_core.setup(_errors.of_status, _values.encode, _values.decode, _values.to_us, _values.from_us)

__version__ = _core.version

__all__ = [
    "Access", "ArgumentWarning", "Busy", "ByColumn", "Change", "ClockWrong", "Closed", "Columns",
    "Compacted", "Conflict", "Contested", "Corrupt", "Counters", "Decision", "Difference",
    "DiskFull", "Elements", "Entry", "Erased", "Error", "Event", "Exists", "Expired", "Extension",
    "Fields", "Forgotten", "Forked", "Frozen", "Invalid", "Invitation", "Limit", "Locked", "Maps",
    "MergeMissing", "Node", "NotFound", "Op", "Policy", "ReadOnly", "RecoveryKey", "Refused",
    "Revoked", "Sets", "Snapshot", "Space", "Table", "Tag", "Ticket", "Timeout", "Txn", "Undone",
    "Unsupported", "Watch", "Written", "WrongState", "WrongType", "clean", "open", "restore",
    "shrink",
]


def restore(file: str | os.PathLike[str], folder: str | os.PathLike[str]) -> None:
    """Restore a node from a backup file into an empty or missing folder.

    Logs a warning if the restored node knows no peer. Backups made by releases 0.1 and 0.2 never
    contain peer addresses.
    """
    _core.restore(os.fspath(file), os.path.expanduser(folder))
    if _core.known_peers(os.path.expanduser(folder)) == 0:
        logging.getLogger("meshsync").warning(
            "the restored node knows no peer; unless peers dial it, open it with peers= or "
            "lan=True")


def shrink(folder: str | os.PathLike[str]) -> int:
    """Return the free space in a node's store file to the file system.

    Returns:
        The number of bytes freed.

    Raises:
        Locked: The node is open in this or another process.
    """
    path = os.path.expanduser(folder)
    try:
        return _core.shrink(path)
    except Locked as error:  # The usual remedy for this error, read_only=True, does not apply.
        remedy = "call node.close()" if _node.is_open(path) else "close it in the other process"
        error.args = (f"cannot shrink {path} while its node is open: {remedy} first",)
        raise
