# SPDX-License-Identifier: Apache-2.0
"""Erasure: destroys all past values of keys, on all nodes."""

from __future__ import annotations

import contextlib
import logging
import os
from typing import Any, NamedTuple

from . import _core
from ._arguments import warn
from ._errors import Error, Invalid
from ._file_paths import encoded
from ._files import Files
from ._history import converter
from ._escape import escaped
from ._log import warn_unless_caught_up

_WARNED_MAX = 10


class Dependent(NamedTuple):
    """A copy that an erasure does not reach."""

    kind: str
    """Is "branch", "copy", "dropped", "profile", "letter", "published", "source" or "damaged"."""
    space: str
    """The name of its space."""
    table: str
    """The name of its table."""
    reason: str
    """Why it is listed."""
    command: str
    """The shell command that removes it. It is empty for a source."""


class _Progress(NamedTuple):
    values: int
    """The number of values that this node destroyed."""
    version: str
    """The version of the erasure, for space.wait(). "" if no keys were given."""
    waits_for: str | None
    """The ID of an administrator whose confirmation is missing, or None if this node is done. A
    storage awaits every device that can write."""
    name: str
    """The name of that administrator's device."""


class Erased(_Progress):
    """The result of Space.erase(): the progress of erasure on this node."""

    copies: tuple[Dependent, ...] = ()
    """The copies that remain. This is not an item of the tuple."""


def _note(one: Dependent) -> str:
    return f"{one.reason}; to remove that, run: {one.command}" if one.command else one.reason


def dependents(space: Any, table: str | None,
               *keys: Any) -> tuple[tuple[Dependent, ...], list[str]]:
    """Return the copies of keys, or else the state that names a table, and sentences about them."""
    rows: list[tuple[str, str, str, str, str]] = []
    failure = []
    try:
        _core.dependents(space, table, keys, os.fsencode(space.node.path), rows)
    except Error as error:  # A failed search must not prevent an erasure.
        failure = [f"more may remain, because the search failed: {error}"]
    found = tuple(Dependent(*row) for row in rows)
    notes = [_note(one) for one in found]
    if keys and len(notes) > _WARNED_MAX:
        notes[_WARNED_MAX:] = [f"`copies` of the result lists all {len(found)} copies"]
    return found, notes + failure


def log_notes(notes: list[str]) -> None:
    """Log what remains. A warning would fail the programs that turn warnings into errors."""
    for note in notes:
        logging.getLogger("meshsync").warning("%s", escaped(note))


def _file_keys(space: Any, table: str, keys: tuple[Any, ...]) -> tuple[Any, ...]:
    """Replace the long paths of files by their keys, and warn of directories and links."""
    found = list(keys)
    paths = {key for key in keys if isinstance(key, str)}
    with contextlib.suppress(Error, ValueError):  # Not every table can hold files.
        files = Files(space, table, None)
        for at, path in enumerate(keys):
            if not isinstance(path, str):
                continue
            key = _core.file_key(encoded(path))
            if key not in (None, path) and (path in files or next(files._table.history(key), None)):
                found[at] = key
            first = next(files._below(path.removesuffix("/")), None)
            if first is not None and first.content is not None:
                warn(f"{path!r} is a directory, and its files are not erased: pass the path of "
                     "each file")
            with contextlib.suppress(Error):  # The text of a long link may not be here.
                target = None if key is None else files._links(0).resolve(path)
                if target is not None and not target.error and target.path not in paths:
                    warn(f"{path!r} leads through a symbolic link to {target.path!r}, which is not "
                         "erased: pass that path too")
    return tuple(found)


class ErasureMixin(_core.Space):
    """Adds erase() to Space."""

    def erase(self, table: str | None = None, *keys: Any, why: str | None = None) -> Erased:
        """Delete keys and irreversibly destroy all their past values, on all nodes.

        The values also disappear from histories and tags. Without arguments, the call only reports
        whether an erasure is still waiting for an administrator. The result's `copies` lists the
        branches, renamed files, profiles and published copies that still have the values. Without
        arguments, it lists the copies of files that were made concurrently with an erasure.

        Args:
            table: The name of the table.
            *keys: The keys to erase. A tuple selects a field of a map.
            why: The reason, stored with the erasure.
        """
        if table is None and keys:
            raise Invalid("keys were given without a table: name the table to erase them from")
        if table is None and why is not None:
            warn("why has no effect without keys to erase")
        if table is not None and not keys:
            raise ValueError(f"no keys were given: name the keys of {table!r} to erase")
        if table:
            warn_unless_caught_up(self)
            of = converter(self, table)
            keys = tuple(of._pack(key, True) for key in _file_keys(self, table, keys))
        found, notes = dependents(self, table, *keys) if table else ((), [])
        _core.sweep()  # An open snapshot would keep the erased pages.
        try:
            values, version, held_by, device, name = _core.erase(self, table, keys, why)
        except BaseException:  # The values may be gone, so a second search would find less.
            log_notes([_note(one) for one in found])
            raise
        _core.purge_views()
        if table is None:
            found, notes = dependents(self, None)
        related = _core.branches(self, table) if table else []
        if copies := sorted({one for branch in related for one in branch[:2]} - {table}):
            warn("an erasure does not reach the copies that branching made: erase the keys also in "
                 + ", ".join(map(repr, copies)))
        if _core.storage_get(self) is not None:
            notes.append("the owner of the storage must delete any backups, snapshots and replicas")
            if held_by:
                notes.append(f"the storage may hold the data until device {device[:16]} has synced "
                             "or is revoked; then call space.erase() again")
        log_notes(notes)
        erased = Erased(values, version, device if held_by else None, name)
        erased.copies = found
        return erased
