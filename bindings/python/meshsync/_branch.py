# SPDX-License-Identifier: Apache-2.0
"""Branches: copies of a table whose changes can be merged back."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Any, NamedTuple

from . import _core
from ._arguments import flag, text
from ._errors import Conflict, Invalid, Reason, Refused, WrongState
from ._history import converter, version_or_none
from ._space_base import SpaceBase

_PREFERENCES = (None, "branch", "target")
_CONFLICTS_SHOWN = 5


class Branch(NamedTuple):
    """A branch, and the table that it was copied from."""

    name: str
    source: str
    complete: bool
    """False while the branch is being created or deleted, or if that was interrupted."""


class _MergedFields(NamedTuple):
    changes: int
    """The number of changes to apply, apart from conflicts."""
    skipped: int
    """The number of changes that the target already has, or that have no effect."""
    conflicts: list[Any]
    """The keys that both sides changed differently. A field is a tuple that starts with its key."""
    version: str
    """The version of the last commit, or "" if no value was written."""


class Merged(_MergedFields):
    """The result of Space.merge() or Table.merge_conflicts(), in keys, fields and set elements.

    It unpacks into the four fields from `changes` to `version`.
    """

    cells: Sequence[tuple[Any, str]] = ()
    """The key and the column of each cell that conflicts in the merge of a branch."""


def _describe(conflict: Any, cells: list[tuple[Any, str]]) -> str:
    columns = ", ".join(repr(column) for key, column in cells if key == conflict)
    return f"{conflict!r} (in {columns})" if columns else repr(conflict)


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
        changes, skipped, version, cells = _core.branch_merge(
            converter(self, self._branch_name(name)), _PREFERENCES.index(prefer),
            flag("dry_run", dry_run), flag("mass", mass),
            None if why is None else text("why", why), conflicts)
        if conflicts and prefer is None and not dry_run:
            shown = ", ".join(_describe(one, cells) for one in conflicts[:_CONFLICTS_SHOWN])
            if len(conflicts) > _CONFLICTS_SHOWN:
                shown += f" and {len(conflicts) - _CONFLICTS_SHOWN:,} more (see dry_run=True)"
            raise Conflict(f"{name!r} and its target both changed {shown}, so nothing was written: "
                           "make the values equal, or pass prefer='branch' or prefer='target'")
        merged = Merged(changes, skipped, conflicts, version)
        merged.cells = cells
        return merged

    def branches(self) -> list[Branch]:
        """List the branches of the space, sorted by name."""
        return sorted(Branch(*one) for one in _core.branches(self, None))

    def delete_branch(self, name: str, *, mass: bool = False) -> None:
        """Delete a branch with its rows.

        Args:
            name: The name of the branch.
            mass: Delete it even if it has unmerged changes.

        Raises:
            Refused: The branch has unmerged changes.
        """
        try:
            _core.branch(self, None, self._branch_name(name), None, flag("mass", mass))
        except Refused as error:
            if error.reason == Reason.ONLY_COPY:
                error.args = (f"{error.args[0]}, or pass mass=True to lose its changes",)
            raise
