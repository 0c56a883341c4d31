# SPDX-License-Identifier: Apache-2.0
"""The exception classes, and the mapping from library statuses to them.

Most classes also derive from the matching built-in exception. For example, NotFound is a KeyError.
"""

from __future__ import annotations

import enum
import threading
from typing import Any

from ._core import for_python
from ._escape import escaped


class Reason(enum.IntEnum):
    """Tells apart errors of one class. The C API describes each value under meshsync_reason."""

    NONE = 0
    STALE_READ = 1
    YIELDED = 2
    ROW_CHANGED = 3
    FOREIGN_CONTEXT = 4
    TXN_FULL = 5
    VALUE_TOO_LARGE = 6
    DELETE_GUARD = 7
    RULES_BROKEN = 8
    NO_MATCH = 15
    DIRECTORY = 16
    UNPROVEN = 17
    ERASURE_PENDING = 18
    NO_TABLE = 20
    NO_COLUMN = 21
    NO_KEY_COLUMN = 22
    OUT_OF_RANGE = 23
    NOT_A_NUMBER = 24
    MISFIT = 25
    VECTOR_LENGTH = 26
    STORE_DAMAGED = 40
    JOURNAL_DAMAGED = 41
    JOURNAL_NEWER = 42
    KEY_FILE_DAMAGED = 43
    FILE_UNREADABLE = 50
    CHANGES_PENDING = 51
    NO_PEER = 60
    CONNECTION_REFUSED = 61
    PROXY = 62
    HANDSHAKE = 63
    READ_KEY_UNLISTED = 64
    PEER_TOO_OLD = 65
    SYNC_INCOMPLETE = 70
    ONLY_COPY = 71
    FOLDER_INCOMPLETE = 78
    TAG_INCOMPLETE = 79
    HELD_OUTDATED = 80
    HELD_IGNORED = 81
    LINK_OUTSIDE = 82


class Error(Exception):
    """Base class of all meshsync errors. The message states the cause and any remedy."""

    code: int = 0
    """The library's negative status code, or 0 if the package itself raised the error."""
    name: str = ""
    """The name of the status, such as "MESHSYNC_E_LIMIT"."""
    reason: Reason = Reason.NONE
    """The cause in more detail. Test this, and not the message, whose wording may change."""
    errno: int | None = None
    """The underlying operating system error number, or None."""
    reports: tuple[Any, ...] = ()
    """After a call such as pull(), a PathReport for each path, with the files at fault."""

    def __str__(self) -> str:
        text = str(self.args[0]) if self.args else ""
        if text.startswith(f"Caught {type(self).__name__} in "):
            # PyTorch raises a worker's error again, with its traceback as the message.
            return "\n".join(map(escaped, text.split("\n")))
        return escaped(text)


class Invalid(Error, ValueError):
    """An argument is out of range or malformed."""


class NotFound(Error, KeyError):
    """The key, table, space or file does not exist."""


class FileNotFound(NotFound, FileNotFoundError):
    """The file does not exist."""


class Exists(Error, ValueError):
    """The name is already in use."""


class Limit(Error, ValueError):
    """A documented limit was exceeded."""


class WrongState(Error, RuntimeError):
    """The operation is not possible in the current state."""


class Conflict(Error):
    """A write condition failed, or a transaction read outdated data. Read again, and retry."""


class Unsupported(Error, NotImplementedError):
    """The operation is not supported by this release, store, space or table."""


class Forked(Error, RuntimeError):
    """The object was created before a fork and belongs to the parent process."""


class Busy(Error):
    """Too many operations are in progress. Try again later."""


class ErasurePending(Busy):
    """The deletion is committed, but the erased values are not all destroyed yet."""

    erased: Any = None
    """The Erased that the call would have returned. Its `waits_for` names the cause."""


class Timeout(Error, TimeoutError):
    """A wait timed out.

    If `version` is set, it is the version that the call waited for. The commit with that version is
    not rolled back, and can still reach the peers later.
    """

    version: str | None = None


class Closed(Error, ValueError):
    """The object, or the node that it belongs to, has been closed."""


class Expired(Error):
    """The snapshot was open for too long. Take a new snapshot."""


class Forgotten(Error, LookupError):
    """This node has compacted the requested version. Another node may still have it."""


class WrongType(Error, TypeError):
    """The collection or value has a different type than the operation requires."""


class ReadOnly(Error, PermissionError):
    """A write was attempted on a read-only node or a snapshot."""


class DiskFull(Error, OSError):
    """The disk is full, or `store_bytes_max` or `content_bytes_max` is reached."""


class Corrupt(Error, OSError):
    """The store is damaged."""


class Locked(Error):
    """Another process has the folder open for writing."""


class SecretError(Error):
    """The node's secret is missing or wrong, or its source failed."""


class ClockWrong(Error):
    """The clock of this machine is far ahead of its peers' clocks."""


class Refused(Error, ConnectionError):
    """The operation is not permitted or breaks the rules, or a peer is unreachable or refuses."""


class MergeMissing(Error, LookupError):
    """The table uses a merge function that this program has not registered."""


_CLASSES: dict[str, type[Error]] = {
    "INVALID": Invalid, "NOT_FOUND": NotFound, "EXISTS": Exists, "LIMIT": Limit,
    "STATE": WrongState, "CONFLICT": Conflict, "UNSUPPORTED": Unsupported, "FORKED": Forked,
    "IN_CALLBACK": WrongState, "BUSY": Busy, "TIMEOUT": Timeout, "CANCELLED": Closed,
    "EXPIRED": Expired, "TYPE": WrongType, "READ_ONLY": ReadOnly, "FORGOTTEN": Forgotten,
    "DISK_FULL": DiskFull, "STORE_FULL": DiskFull, "STORE_CORRUPT": Corrupt,
    "STORE_LOCKED": Locked, "CLOCK": ClockWrong, "STORE_VERSION": Unsupported,
    "UNREACHABLE": Refused, "AUTH": Refused, "REFUSED": Refused, "SECRET": SecretError,
}
SALVAGE = "call meshsync.salvage() to keep the commits before the damage"
REPAIR = "run `meshnode repair` to rebuild the store from peers, or restore a backup"
# Remedies in Python terms, appended to the library's message. The key is a reason or a status.
_REMEDIES: dict[Reason | str, str] = {
    "STORE_LOCKED": "open it with read_only=True, or close it in the other process. To write "
                    'through that process, pass client=True or client="auto"',
    "EXPIRED": "take another snapshot, or raise snapshot_ms_max in meshsync.open()",
    Reason.VALUE_TOO_LARGE: "use space.files()",
    Reason.ERASURE_PENDING: "space.erase(). To accept a pending erasure, pass allow_pending=True",
    Reason.STORE_DAMAGED: REPAIR,
    Reason.JOURNAL_DAMAGED: SALVAGE,
    Reason.JOURNAL_NEWER: SALVAGE,
}


_exiting = False


def mark_exiting() -> None:
    """Record that the process is exiting and its nodes are being closed.

    From then on, a daemon thread that uses a closed node exits silently instead of raising Closed.
    """
    global _exiting
    _exiting = True


def of_status(code: int, name: str, errno: int, message: str, reason: int = 0) -> BaseException:
    """Create the exception for a library status."""
    short = name.removeprefix("MESHSYNC_E_")
    if _exiting and short == "CANCELLED" and threading.current_thread().daemon:
        return SystemExit()
    message = for_python(message)
    cause = Reason(reason) if reason in Reason.__members__.values() else Reason.NONE
    remedy = _REMEDIES.get(cause or short)
    if remedy and remedy not in message:  # Do not repeat it.
        message = f"{message}: {remedy}"
    kind = ErasurePending if cause == Reason.ERASURE_PENDING else _CLASSES.get(short, Error)
    error = kind(message)
    error.reason = cause
    error.code = code
    error.name = name
    error.errno = errno or None
    return error
