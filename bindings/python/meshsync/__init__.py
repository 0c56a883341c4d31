# SPDX-License-Identifier: Apache-2.0
"""meshsync: the same tables at many places, without a server between them.

    import meshsync as ms
    node = ms.open("~/mesh", listen="0.0.0.0:7001")
    notes = node.space("lab").table("notes")
    notes["a"] = {"any": ["value"]}
"""

import logging
import os

from . import _core, _errors, _values

_core.setup(_errors.of_status, _values.encode, _values.decode, _values.to_us, _values.from_us)

from ._access import Access, Decision, Invitation, RecoveryKey, Revoked  # noqa: E402
from ._arguments import ArgumentWarning  # noqa: E402
from ._columns import Columns  # noqa: E402
from ._conflicts import Contested, Written  # noqa: E402
from ._errors import (Busy, ClockWrong, Closed, Conflict, Corrupt, DiskFull, Error,  # noqa: E402
                      Exists, Expired, Forgotten, Forked, Invalid, Limit, Locked, MergeMissing,
                      NotFound, ReadOnly, Refused, Timeout, Unsupported, WrongState, WrongType)
from ._frozen import Frozen, clean  # noqa: E402
from ._history import Change, Op  # noqa: E402
from ._node import Node, Snapshot, Space, Ticket, open  # noqa: E402
from ._policy import Policy  # noqa: E402
from ._table import (ByColumn, Counters, Elements, Entry, Fields, Maps, Sets,  # noqa: E402
                     Table)
from ._txn import Txn  # noqa: E402
from ._values import Extension  # noqa: E402
from ._versions import Compacted, Difference, Erased, Tag, Undone  # noqa: E402
from ._watch import Event, Watch  # noqa: E402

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
    """Restores a node from a backup into an empty or missing folder. Logs a warning if the node
    knows no peer, as after every backup of releases 0.1 and 0.2."""
    _core.restore(os.fspath(file), os.path.expanduser(folder))
    if _core.known_peers(os.path.expanduser(folder)) == 0:
        logging.getLogger("meshsync").warning(
            "the restored node knows no peer; unless peers dial it, open it with peers= or "
            "lan=True")


def shrink(folder: str | os.PathLike[str]) -> int:
    """Gives the free room in a node's file back to the disk, and returns how many bytes that was.
    Raises `Locked` while the node is open, here or in another process."""
    return _core.shrink(os.path.expanduser(folder))
