# SPDX-License-Identifier: Apache-2.0
"""The differences between two versions of the data, for Space.diff()."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Any, NamedTuple

from . import _core, _schema
from ._history import version_or_none

_KINDS = {1: "added", 2: "changed", 3: "removed"}


class Difference(NamedTuple):
    """A key, set element or map field that differs between two versions."""

    kind: str
    """One of "added", "changed" and "removed"."""
    table: str
    key: Any
    """The key. A tuple identifies a set element or a map field."""
    before: Any
    after: Any


def diff(space: _core.Space, before: str | datetime | None, after: str | datetime | None,
         table: str | None, prefix: str) -> Iterator[Difference]:
    """Yield the differences between two versions, with values not yet converted to rows."""
    found = _core.diff(space, version_or_none(before), version_or_none(after), table, prefix)
    while (step := _core.diff_next(space, found)) is not None:
        kind, name, key, old, new = step
        if name != _schema.TABLE:
            yield Difference(_KINDS[kind], name, key, old, new)
