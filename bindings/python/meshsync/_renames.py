# SPDX-License-Identifier: Apache-2.0
"""The names that a table's renamed and dropped columns have, had, and are stored under."""

from __future__ import annotations

from collections.abc import Iterable, Sequence


class Renames:
    """Translates names. A column that was never renamed or dropped has only one."""

    def __init__(self, names: Sequence[tuple[str, str | None, str]]) -> None:
        self._stored = {name: stored for name, _, stored in reversed(names)}
        self._current = {stored: current for _, current, stored in names}

    def __bool__(self) -> bool:
        return bool(self._stored)

    def stored(self, name: str) -> str:
        return self._stored.get(name, name)

    def of_stored(self, stored: str) -> str | None:
        """Return the current name for a stored one, or None if the column was dropped."""
        return self._current.get(stored, stored)

    def current(self, name: str) -> str | None:
        return self.of_stored(self.stored(name))

    def follow(self, names: Iterable[str], before: Renames) -> tuple[str, ...]:
        """Return the current names of the remaining columns that had these names `before`."""
        found = (self.of_stored(before.stored(name)) for name in names)
        return tuple(name for name in found if name is not None)

    def explain(self, table: str, name: str) -> str:
        current = self.current(name)
        return (f"column {name!r} of table {table} was "
                + ("dropped" if current is None else f"renamed to {current!r}"))
