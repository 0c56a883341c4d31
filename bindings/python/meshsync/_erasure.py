# SPDX-License-Identifier: Apache-2.0
"""Erasure: destroys all past values of keys, on all nodes."""

from __future__ import annotations

import contextlib
import logging
import os
from typing import Any, NamedTuple

from . import _core
from ._arguments import flag, warn
from ._errors import ErasurePending, Error, Invalid
from ._file_paths import encoded
from ._files import Files
from ._history import converter
from ._escape import escaped
from ._log import warn_unless_caught_up
from ._space_base import SpaceBase

_WARNED_MAX = 10
_IF_PRESENT, _ONLY_HERE = 1, 2  # enum meshsync_erase_flag
_HOLDERS = {101: "reader", 102: "damaged", 103: "copy"}  # MESHSYNC_HELD_BY_READER and so on.


class Dependent(NamedTuple):
    """A copy that an erasure does not reach."""

    kind: str
    """Is "branch", "copy", "dropped", "profile", "letter", "published", "source", "damaged",
    "file", "link", "report" or "unsearched"."""
    space: str
    """The name of its space."""
    table: str
    """The name of its table."""
    reason: str
    """Why it is listed."""
    command: str
    """The shell command that removes it. It is empty if there is none."""


class _Progress(NamedTuple):
    values: int
    """The number of values that this node destroyed."""
    version: str
    """The version of the erasure, for space.wait(). "" if no keys were given."""
    waits_for: str | None
    """None if no file of this node holds an erased value. Otherwise the ID of an administrator
    whose confirmation is missing, or of a device that a storage awaits. It is "reader" while an
    earlier snapshot is open, "damaged" while a file that a repair set aside exists, and "copy"
    while copies remain."""
    name: str
    """The name of that administrator's device, or of the damaged file."""


class Erased(_Progress):
    """The result of Space.erase(): the progress of erasure on this node."""

    copies: tuple[Dependent, ...] = ()
    """The copies that remain. This is not an item of the tuple."""


def _note(one: Dependent) -> str:
    return f"{one.reason}; to remove that, run: {one.command}" if one.command else one.reason


def dependents(space: Any, table: str) -> tuple[tuple[Dependent, ...], list[str]]:
    """Return the state that names a table, and sentences about it."""
    rows: list[tuple[str, str, str, str, str]] = []
    failure = []
    try:
        _core.dependents(space, table, os.fsencode(space.node.path), rows)
    except Error as error:  # A failed search must not prevent a drop.
        failure = [f"more may remain, because the search failed: {error}"]
    found = tuple(Dependent(*row) for row in rows)
    return found, [_note(one) for one in found] + failure


def log_notes(notes: list[str]) -> None:
    """Log what remains. A warning would fail the programs that turn warnings into errors."""
    for note in notes:
        logging.getLogger("meshsync").warning("%s", escaped(note))


def _file_keys(space: Any, table: str, keys: tuple[Any, ...]) -> tuple[Any, ...]:
    """Replace the long paths of files by their keys."""
    found = list(keys)
    with contextlib.suppress(Error, ValueError):  # Not every table can hold files.
        files = Files(space, table, None)
        for at, path in enumerate(keys):
            if not isinstance(path, str):
                continue
            key = _core.file_key(encoded(path))
            if key not in (None, path) and (path in files or next(files._table.history(key), None)):
                found[at] = key
    return tuple(found)


def _stored_keys(space: Any, table: str, keys: tuple[Any, ...]) -> tuple[Any, ...]:
    """Encode keys with the table's type of key, which a dropped table has in earlier versions."""
    version = _core.key_version(space, table)
    with contextlib.ExitStack() as stack:
        earlier = _core.Snapshot(space, version) if version else None
        if earlier is not None:
            stack.callback(earlier.close)
        of = converter(space, table, earlier)
        return tuple(of._pack(key, True) for key in _file_keys(space, table, keys))


class ErasureMixin(SpaceBase):
    """Adds erase() to Space."""

    def erase(self, table: str | None = None, *keys: Any, why: str | None = None,
              if_present: bool = False, only_here: bool = False, dismiss: bool = False,
              allow_pending: bool = False) -> Erased:
        """Delete keys and irreversibly destroy all their past values, on all nodes.

        The values also disappear from histories, tags and related branches. The result's `copies`
        lists the renamed files, profiles and published copies that still have the values. Without
        arguments, the call reports whether earlier erasures are complete on this node, and lists
        the copies that they have left.

        Args:
            table: The name of the table.
            *keys: The keys to erase. A tuple selects a field of a map. A directory's path with a
                final slash selects every file that it has ever held.
            why: The reason, stored with the erasure.
            if_present: Accept keys of which this node has no trace, instead of raising NotFound.
            only_here: Spare the related branches.
            dismiss: Without keys, accept the copies that remain, and never list them again.
            allow_pending: Return the result even if the erasure is not complete on this node.

        Raises:
            ErasurePending: The deletion is committed, but values remain. `erased` has the result.
        """
        if table is None and keys:
            raise Invalid("keys were given without a table: name the table to erase them from")
        if table is None and why is not None:
            warn("why has no effect without keys to erase")
        if table is not None and not keys:
            raise ValueError(f"no keys were given: name the keys of {table!r} to erase")
        if table:
            warn_unless_caught_up(self)
            keys = _stored_keys(self, table, keys)
        rows: list[tuple[str, str, str, str, str]] = []
        flags = (_IF_PRESENT * flag("if_present", if_present)
                 | _ONLY_HERE * flag("only_here", only_here))
        dismiss, allow_pending = flag("dismiss", dismiss), flag("allow_pending", allow_pending)
        _core.sweep()  # An open snapshot would keep the erased pages.
        pending = None
        try:
            values, version, held_by, device, name = _core.erase(
                self, table, keys, why, flags, dismiss, os.fsencode(self.node.path), rows)
        except ErasurePending as error:
            pending = error
            values, version, held_by, device, name = error.erased
        except BaseException:
            log_notes([_note(Dependent(*row)) for row in rows])
            raise
        _core.purge_views()
        found = tuple(Dependent(*row) for row in rows)
        notes = [_note(one) for one in found]
        if len(notes) > _WARNED_MAX:
            notes[_WARNED_MAX:] = [f"`copies` of the result lists all {len(found)} copies"]
        if _core.storage_get(self) is not None:
            notes.append("the owner of the storage must delete any backups, snapshots and replicas")
            if held_by and held_by not in _HOLDERS:
                notes.append(f"the storage may hold the data until device {device[:16]} has synced "
                             "or is revoked; then call space.erase() again")
        log_notes(notes)
        erased = Erased(values, version, _HOLDERS.get(held_by, device) if held_by else None, name)
        erased.copies = found
        if pending is not None and not allow_pending:
            pending.erased = erased
            raise pending
        return erased
