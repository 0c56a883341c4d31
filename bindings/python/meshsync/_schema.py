# SPDX-License-Identifier: Apache-2.0
"""The columns of tables that have rows. They replicate like data, as values of a table."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, Any

from . import _arguments, _core
from ._errors import WrongType

if TYPE_CHECKING:
    from ._node import Snapshot, Space

TABLE = "meshsync.schemas"
KINDS = ("f4", "f8", "i1", "i2", "i4", "i8", "u1", "u2", "u4", "bool", "time", "str", "bytes")
_COLUMNS_MAX = 4096  # CORE_COLUMNS_MAX of the extension.
_TYPES: dict[Any, str] = {float: "f8", int: "i8", bool: "bool", str: "str", bytes: "bytes",
                          datetime: "time"}
_LONG = {f"{name}{8 * size}": f"{name[0]}{size}" for name in ("float", "int", "uint")
         for size in (1, 2, 4, 8) if (name, size) != ("uint", 8)}

Columns = tuple[tuple[str, str], ...]


def kind_of(wanted: Any) -> str:
    """The kind of a column, from a Python type, a name, or a dtype of numpy."""
    if isinstance(wanted, str) and wanted in KINDS:
        return wanted
    kind = _TYPES.get(wanted) if isinstance(wanted, type) else _LONG.get(str(wanted))
    if kind is None:
        text = str(getattr(wanted, "str", wanted)).lstrip("<=|")
        kind = ("time" if text.startswith("M8") else "bool" if text in ("b1", "?") else
                "str" if text == "O" or re.fullmatch(r"U\d+", text) else
                "i8" if text in ("u8", "uint64") else text)  # A larger number is refused.
    if kind not in KINDS:
        raise ValueError(f"{wanted!r} is no kind of a column: take one of {', '.join(KINDS)}, or "
                         "float, int, bool, str, bytes, datetime")
    return kind


def columns_of(schema: Mapping[str, Any]) -> Columns:
    """The schema as names and kinds."""
    if not hasattr(schema, "items"):
        raise TypeError(f"schema must map column names to kinds, as in {{'x': 'f4'}}: {schema!r}")
    if "key" in schema:
        raise ValueError("no column can have the name key: rows have keys of their own")
    if not schema:
        raise ValueError("a schema has one column or more, besides the key")
    if len(schema) > _COLUMNS_MAX:
        raise ValueError(f"a schema has 1 to {_COLUMNS_MAX} columns, not {len(schema)}")
    return tuple((_arguments.text("a column name", name), kind_of(wanted))
                 for name, wanted in schema.items())


def stored(space: Space, table: str, past: Snapshot | None = None) -> Columns | None:
    """The schema that the space has for a table, or had at an earlier version. A transaction that
    is open has no part in it: reading there would pin its state."""
    found = None
    if past is not None and past.tag is not None:
        found = _core.Table(space, TABLE, past, None, None).get(table)
    if found is None:
        found = _core.Table(space, TABLE, _core.Snapshot(space), None, None).get(table)
    return None if found is None else tuple((name, kind) for name, kind in found["columns"])


def cell(columns: Columns | None, key: Any, convert: Callable[[Any], Any], value: Any) -> Any:
    """One value of a row that is stored by column, whose key is (row, column): times are kept as
    numbers there."""
    is_time = isinstance(key, tuple) and len(key) == 2 and dict(columns or ()).get(key[1]) == "time"
    return convert(value) if is_time and value is not None else value


def extends(table: str, there: Columns | None, wanted: Columns) -> bool:
    """Whether the wanted schema adds columns to the stored one. Raises if they contradict."""
    if there is not None and there[:len(wanted)] == wanted:
        return False
    if there is not None and wanted[:len(there)] != there:
        raise WrongType(f"table {table} has the columns {dict(there)}: new ones are added "
                        f"behind them, and {dict(wanted)} changes what is there")
    return True


def agree(space: Space, table: str, wanted: Columns | None) -> Columns | None:
    """Brings the wanted schema and the stored one together: columns are only added at the end."""
    there = stored(space, table)
    if wanted is None or not extends(table, there, wanted):
        return there
    if space._collection(TABLE) is None:
        space._create(TABLE, 1, 1, None, 0)
    with space.txn(ttl=math.inf):  # The schema stays when the rows of a transaction around end.
        _core.Table(space, TABLE, None, None, None)[table] = {
            "columns": [list(one) for one in wanted]}
    return wanted
