# SPDX-License-Identifier: Apache-2.0
"""The methods of Table that change its columns, and that merge its conflicts."""

from __future__ import annotations

from typing import Any

from . import _core
from ._arguments import flag, text, warn
from ._branch import Merged
from ._errors import ReadOnly, WrongState
from ._escape import escaped
from ._log import logger
from ._schema import Schema, kind_of


class ChangesMixin(_core.Table):
    """Part of Table."""

    space: Any
    _snapshot: Any
    _given: Schema

    def _check_own_commit(self, call: str, why: str | None) -> str | None:
        if self._snapshot is not None:
            raise ReadOnly(f"a snapshot is read-only: call {call}() on space.table(name)")
        if self.space._in_txn():
            raise WrongState(f"{call}() commits by itself: call it outside `with space.txn()`")
        return None if why is None else text("why", why)

    def _change(self, old: str | None, new: str | None, kind: str | None, why: str | None) -> str:
        """Change a column, and with it the schema that this object was opened with."""
        renames = self._describe()[0].renames
        version = self._alter(old, new, kind, why)
        given = {name: type_ for first, type_ in self._given
                 if (current := renames.current(first)) is not None
                 and (name := new if current == old else current) is not None}
        added = {} if new is None or kind is None else {new: kind}
        if self._given and self._redeclare(columns := tuple((given | added).items())):
            self._given = columns
        if new is None or added:
            self._describe(tuple(dict.fromkeys((*self._describe()[0].known, *added))))
        # Rules that name the column's predecessor now apply to it.
        reused = new is not None and renames.current(new) not in (new, old or new)
        if reused and (status := _core.rules_status(self.space, self.name, True)) and status[0]:
            warn(f"the rules of {self.name!r} now apply to the new column {new!r}, and "
                 f"{status[0]} rows break them: see space.quarantine()")
        self.space._review_rules(self)
        return version

    def drop_column(self, name: str, *, why: str | None = None) -> str:
        """Drop a column on all nodes, and return the version of the commit.

        This rewrites no row and erases nothing. Tags keep the column, and space.undo(version)
        brings it back. Declaring it again does not.
        """
        why = self._check_own_commit("drop_column", why)
        version = self._change(text("name", name), None, None, why)
        logger.warning("%s", escaped(
            f"dropping column {name!r} erases nothing: its values stay in the rows of "
            f"{self.name!r}, where tags, an undo and earlier releases can read them"))
        return version

    def rename_column(self, name: str, new_name: str, *, why: str | None = None) -> str:
        """Rename a column on all nodes, and return the version of the commit.

        This rewrites no row. Tags and nodes of earlier releases keep the old name, and a program
        that declares the old name can still write it.
        """
        why = self._check_own_commit("rename_column", why)
        return self._change(text("name", name), text("new_name", new_name), None, why)

    def add_column(self, name: str, kind: Any, *, why: str | None = None) -> str:
        """Add a column of the type `kind`, without values, and return the version of the commit.

        Unlike a schema, this can reuse the name of a dropped or renamed column.
        """
        why = self._check_own_commit("add_column", why)
        return self._change(None, text("name", name), kind_of(kind), why)

    def make_nullable(self, name: str, *, why: str | None = None) -> str:
        """Let a column that an Arrow schema made required lack values, on all nodes.

        The same applies to its members and items. This rewrites no row, and returns the version
        of the commit. Tags keep their schema, and an undo does not revert the change.
        """
        why = self._check_own_commit("make_nullable", why)
        return self._alter(text("name", name), None, None, why, True)

    def _warn_of_former_names(self) -> None:
        described = self._describe()[0]
        for name in described.outdated:
            warn(f"{described.renames.explain(self.name, name)}, so reads do not return that "
                 "name: update the schema, or reuse the name with table.add_column()")

    def merge_conflicts(self, *, dry_run: bool = False, why: str | None = None) -> Merged:
        """Merge the rows that nodes wrote concurrently, cell by cell.

        A row stays a conflict if the nodes changed one cell differently, if the row that they
        started from was compacted, or if the result would break the rules.

        Returns:
            The number of merged rows in `changes`, and the keys that remain in `conflicts`.
        """
        why = self._check_own_commit("merge_conflicts", why)
        conflicts: list[Any] = []
        self._describe()
        changes, skipped, version, _ = _core.branch_merge(self, 0, flag("dry_run", dry_run), False,
                                                          why, conflicts, True)
        return Merged(changes, skipped, conflicts, version)
