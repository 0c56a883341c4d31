# SPDX-License-Identifier: Apache-2.0
"""Branches: copies of a table whose changes can be merged back."""

from __future__ import annotations

from datetime import datetime
from typing import Any, NamedTuple

from . import _core
from ._arguments import flag, text
from ._errors import Conflict, Invalid, WrongState
from ._escape import escaped
from ._history import converter, version_or_none
from ._log import logger
from ._messages import counted
from ._space_base import SpaceBase

_PREFERENCES = (None, "branch", "target")
_CONFLICTS_SHOWN = 5


class Branch(NamedTuple):
    """A branch, and the table that it was copied from."""

    name: str
    source: str
    complete: bool
    """False while the branch is being created or deleted, or if that was interrupted."""


class Merged(NamedTuple):
    """The result of Space.merge() or Table.merge_conflicts(), in keys, fields and set elements."""

    changes: int
    """The number of changes to apply, apart from conflicts."""
    skipped: int
    """The number of changes that the target already has, or that have no effect."""
    conflicts: list[Any]
    """The keys that both sides changed differently. A field is a tuple that starts with its key."""
    version: str
    """The version of the last commit, or "" if no value was written."""


class BranchMixin(SpaceBase):
    """The branch methods of Space."""

    def _branch_name(self, name: str) -> str:
        if self._in_txn():
            raise WrongState("branching and merging commit by themselves: call them outside "
                             "`with space.txn()`")
        return text("name", name)

    def branch(self, source: str, name: str, *, at: str | datetime | None = None) -> None:
        """Copy a table, or a collection of maps, sets or files. Repeat an interrupted call.

        Args:
            source: The name of the collection to copy.
            name: The name of the branch, which is then opened like any other collection.
            at: The tag, version or time to copy. The default is the current data.
        """
        _core.branch(self, text("source", source), self._branch_name(name), version_or_none(at))

    def merge(self, name: str, *, prefer: str | None = None, dry_run: bool = False,
              mass: bool = False, why: str | None = None) -> Merged:
        """Apply the changes of a branch to the table that it was copied from.

        Args:
            name: The name of the branch.
            prefer: "branch" or "target": the side that wins a conflict.
            dry_run: Only return the result, with its conflicts.
            mass: Override the target's delete guard.
            why: The reason, stored with the commits.

        Raises:
            Conflict: There are conflicts and no preference. Nothing was written.
        """
        if prefer not in _PREFERENCES:
            raise Invalid(f"prefer must be 'branch' or 'target', not {prefer!r}")
        conflicts: list[Any] = []
        changes, skipped, version, hidden = _core.branch_merge(
            converter(self, self._branch_name(name)), _PREFERENCES.index(prefer),
            flag("dry_run", dry_run), flag("mass", mass),
            None if why is None else text("why", why), conflicts)
        if conflicts and prefer is None and not dry_run:
            shown = ", ".join(map(repr, conflicts[:_CONFLICTS_SHOWN]))
            if len(conflicts) > _CONFLICTS_SHOWN:
                shown += f" and {len(conflicts) - _CONFLICTS_SHOWN:,} more (see dry_run=True)"
            raise Conflict(f"{name!r} and its target both changed {shown}, so nothing was written: "
                           "make the values equal, or pass prefer='branch' or prefer='target'")
        if hidden:
            remedy = ("call merge_conflicts() on it first" if dry_run else
                      "copy them from the history of those rows")
            logger.warning("%s", escaped(
                f"merging {name!r} discards the edits that conflicts hid in "
                f"{counted(hidden, 'row')} of its target; to keep them, {remedy}"))
        return Merged(changes, skipped, conflicts, version)

    def branches(self) -> list[Branch]:
        """List the branches of the space, sorted by name."""
        return sorted(Branch(*one) for one in _core.branches(self, None))

    def delete_branch(self, name: str) -> None:
        """Delete a branch with its rows, whether or not it was merged."""
        _core.branch(self, None, self._branch_name(name), None)
