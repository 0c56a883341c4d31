# SPDX-License-Identifier: Apache-2.0
"""Undo: reverts a commit, a load, a device's changes, or all changes since a version."""

from __future__ import annotations

from datetime import datetime
from typing import Any, NamedTuple, Protocol

from . import _core
from ._access import Access, device_of
from ._arguments import flag, warn
from ._history import converter, stored_prefix, version_or_none
from ._log import warn_unless_caught_up
from ._messages import counted


class Undone(NamedTuple):
    """The result of Space.undo(). A path is a key, a set element or a map field."""

    changes: int
    """The number of changes that the arguments of undo() selected."""
    changed: int
    """The number of paths at which a value was removed or restored."""
    restored: int
    """The number of changed paths at which a value was restored."""
    left: int
    """The number of paths left unchanged because they have newer writes."""
    lost: int
    """The number of paths whose earlier value was erased or has expired."""
    added: int
    """The number of deleted counters that were restored by adding their old value back.
    Before space version 3, it includes the counters that were restored from a pinned tag."""
    commits: int
    version: str
    """The version of the last commit, or "" if nothing was committed."""


class LoadResult(Protocol):
    """What undo() needs from the result of Table.load()."""

    @property
    def id(self) -> str | None: ...
    @property
    def version(self) -> str | None: ...


class UndoMixin(_core.Space):
    """Adds undo() to Space."""

    def undo(self, commit: str | None = None, *, to: str | datetime | None = None,
             device: str | Access | None = None, since: str | datetime | None = None,
             until: str | datetime | None = None, table: str | None = None, prefix: Any = "",
             why: str | None = None, dry_run: bool = False,
             mass: bool = False, load: LoadResult | str | None = None) -> Undone:
        """Revert changes on all nodes. Newer writes are kept.

        Select the changes with `commit`, with `load`, with `to`, or with any of `device`, `since`
        and `until`. If Ctrl-C interrupts the call, repeat it to complete the undo.
        Reverting the writes of a connector's source issues a warning, also in a dry run.

        Args:
            commit: Undo the commit with this version.
            to: Undo everything that this node has applied since this version.
            device: Undo only the changes of this device.
            since: Undo only changes from this time on.
            until: Undo only changes up to this time.
            table: Limit the undo to this table.
            prefix: Limit the undo to keys with this prefix.
            why: The reason, stored with the undo's commits.
            dry_run: Return the result without changing anything.
            mass: Allow deleting more keys than a table's delete guard permits. See set_policy().
            load: Undo all commits of this load. Pass the result of Table.load(), the `load`
                attribute of its exception, or its id.

        Raises:
            Refused: A delete guard refuses the undo. This also applies to a dry run.
        """
        dry_run, mass = flag("dry_run", dry_run), flag("mass", mass)
        since, until, to = (version_or_none(version) for version in (since, until, to))
        author = None if device is None else device_of(self, device)
        if load is not None and not isinstance(load, str):
            if not hasattr(load, "id"):
                raise TypeError("load must be the result of Table.load() or its id, not "
                                f"{type(load).__name__}")
            if not load.id:
                return Undone(0, 0, 0, 0, 0, 0, 0, "")
            load = load.id
        if table and not (isinstance(prefix, str) and not prefix):
            prefix = stored_prefix(converter(self, table), prefix)
        warn_unless_caught_up(self)
        result, missing, warning = _core.undo(
            self, (commit, to, author, since, until, table, prefix, why, dry_run), mass, load)
        if missing:
            warn(f"{counted(missing, 'file')} of this undo can be read only if a peer still has "
                 "the bytes; this node does not")
        if warning:
            warn(warning)
        return Undone(*result)
