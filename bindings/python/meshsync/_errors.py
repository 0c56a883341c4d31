# SPDX-License-Identifier: Apache-2.0
"""What calls raise. Each class is also the built-in exception that people catch."""

from __future__ import annotations

import threading

from ._escape import escaped


class Error(Exception):
    """A call of meshsync failed. The message names the cause and the cure."""

    code: int = 0
    """The library's status, below 0."""
    name: str = ""
    """The name of the status, such as "MESHSYNC_E_LIMIT"."""
    errno: int | None = None
    """The system's error number that caused it, if there is one."""

    def __str__(self) -> str:
        return escaped(str(self.args[0])) if self.args else ""


class Invalid(Error, ValueError):
    """An argument is out of range or malformed."""


class NotFound(Error, KeyError):
    """There is no such key, table, space or file."""


class Exists(Error, ValueError):
    """There is one of that name already."""


class Limit(Error, ValueError):
    """Over a documented limit."""


class WrongState(Error, RuntimeError):
    """Not possible now."""


class Conflict(Error):
    """The condition of a write does not hold: read again, and decide again."""


class Unsupported(Error, NotImplementedError):
    """Not possible with this version."""


class Forked(Error, RuntimeError):
    """The object belongs to the parent process."""


class Busy(Error):
    """Too much is in flight: try again."""


class Timeout(Error, TimeoutError):
    """The time ran out. `version` names a commit that is durable here and may yet arrive."""

    version: str | None = None


class Closed(Error, ValueError):
    """The object, or what it belongs to, was closed."""


class Expired(Error):
    """The snapshot was open for too long: take another one."""


class Forgotten(Error, LookupError):
    """The version is older than the history that this node keeps; another node may have it."""


class WrongType(Error, TypeError):
    """The table has another type."""


class ReadOnly(Error, PermissionError):
    """Opened for reading only."""


class DiskFull(Error, OSError):
    """No room on the disk, or the store reached its cap. Deletes still work."""


class Corrupt(Error, OSError):
    """The store is damaged."""


class Locked(Error):
    """Another process has the folder open for writing."""


class ClockWrong(Error):
    """The clock of this machine is far ahead of its peers' clocks."""


class Refused(Error, ConnectionError):
    """A peer cannot be reached, or refused."""


class MergeMissing(Error, LookupError):
    """The table names a merge function that this program has not registered."""


_CLASSES: dict[str, type[Error]] = {
    "INVALID": Invalid, "NOT_FOUND": NotFound, "EXISTS": Exists, "LIMIT": Limit,
    "STATE": WrongState, "CONFLICT": Conflict, "UNSUPPORTED": Unsupported, "FORKED": Forked,
    "IN_CALLBACK": WrongState, "BUSY": Busy, "TIMEOUT": Timeout, "CANCELLED": Closed,
    "EXPIRED": Expired, "TYPE": WrongType, "READ_ONLY": ReadOnly, "FORGOTTEN": Forgotten,
    "DISK_FULL": DiskFull, "STORE_FULL": DiskFull, "STORE_CORRUPT": Corrupt,
    "STORE_LOCKED": Locked, "CLOCK": ClockWrong, "STORE_VERSION": Unsupported,
    "UNREACHABLE": Refused, "AUTH": Refused, "REFUSED": Refused,
}
# What a Python program can do about it, where the library speaks to C programs.
_CURES = {
    "STORE_LOCKED": "open it with read_only=True, or close it there",
    "EXPIRED": "take another snapshot, or raise snapshot_ms_max in open()",
}


_ending = False


def process_ends() -> None:
    """Nodes close when the process ends. Daemon threads that still use one end in silence."""
    global _ending
    _ending = True


def of_status(code: int, name: str, errno: int, message: str) -> BaseException:
    """The exception for a status of the library."""
    short = name.removeprefix("MESHSYNC_E_")
    if _ending and short == "CANCELLED" and threading.current_thread().daemon:
        return SystemExit()
    cure = _CURES.get(short)
    error = _CLASSES.get(short, Error)(f"{message}: {cure}" if cure else message)
    error.code = code
    error.name = name
    error.errno = errno or None
    return error
