# SPDX-License-Identifier: Apache-2.0
"""Parses, stores and extends table schemas.

Schemas are stored as values of a reserved table, so they replicate like any other data.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any

from . import _arguments, _core
from ._errors import WrongType
from ._space_base import SnapshotBase, SpaceBase
from ._txn import TxnMixin

TABLE = "meshsync.schemas"
KINDS = ("f4", "f8", "i1", "i2", "i4", "i8", "u1", "u2", "u4", "bool", "time", "str", "bytes")
_COLUMNS_MAX = 4096  # CORE_COLUMNS_MAX of the extension.
_TYPES: dict[Any, str] = {float: "f8", int: "i8", bool: "bool", str: "str", bytes: "bytes",
                          datetime: "time"}
_LONG = {f"{name}{8 * size}": f"{name[0]}{size}" for name in ("float", "int", "uint")
         for size in (1, 2, 4, 8) if (name, size) != ("uint", 8)}
# These types are stored as i8, so writing a value of 2**63 or more raises OverflowError.
_UNSIGNED_64 = ("u8", "uint64")

Schema = tuple[tuple[str, str], ...]


def kind_of(wanted: Any) -> str:
    """Return the column type for a Python type, a type name or a numpy dtype."""
    if isinstance(wanted, str) and wanted in KINDS:
        return wanted
    kind = _TYPES.get(wanted) if isinstance(wanted, type) else _LONG.get(str(wanted))
    if kind is None:
        text = str(getattr(wanted, "str", wanted)).lstrip("<=|")
        kind = ("time" if text.startswith("M8") else "bool" if text in ("b1", "?") else
                "str" if text == "O" or re.fullmatch(r"U\d+", text) else
                "i8" if text in _UNSIGNED_64 else text)
    if kind not in KINDS:
        raise ValueError(f"{wanted!r} is not a column type: use one of {', '.join(KINDS)}, or "
                         "float, int, bool, str, bytes, datetime")
    return kind


def columns_of(schema: Mapping[str, Any]) -> Schema:
    """Validate a user's schema and convert it to (name, type) pairs."""
    if not hasattr(schema, "items"):
        raise TypeError(f"schema must map column names to types, as in {{'x': 'f4'}}: {schema!r}")
    if "key" in schema:
        raise ValueError("the column name 'key' is reserved for the row key: rename the column")
    if not schema:
        raise ValueError("a schema needs at least one column besides the key")
    if len(schema) > _COLUMNS_MAX:
        raise ValueError(f"a schema must have 1 to {_COLUMNS_MAX} columns, not {len(schema)}")
    for name, wanted in schema.items():
        if str(wanted).lstrip("<=|") in _UNSIGNED_64:
            _arguments.warn(f"column {name!r}: {wanted!r} is treated as 'i8', a signed 64-bit "
                            "integer: pass 'i8', or 'u1' for an unsigned 8-bit integer")
    return tuple((_arguments.text("a column name", name), kind_of(wanted))
                 for name, wanted in schema.items())


def stored(space: SpaceBase, table: str, past: SnapshotBase | None = None) -> Schema | None:
    """Return the stored schema of a table, or None if it has no schema.

    If `past` is a snapshot of a past version in which the table had a schema, that schema is
    returned. The read does not use the current transaction, because a transaction that has read
    cannot see tables that are created afterwards.
    """
    found = None
    if past is not None and past.tag is not None:
        found = _core.Table(space, TABLE, past, None, None).get(table)
    if found is None:
        found = _core.Table(space, TABLE, _core.Snapshot(space), None, None).get(table)
    return None if found is None else tuple((name, kind) for name, kind in found["columns"])


def cell(columns: Schema | None, key: Any, convert: Callable[[Any], Any], value: Any) -> Any:
    """Apply `convert` to a cell of a by-column table if its column holds times.

    The key of a cell is (row, column). Times are stored as microseconds.
    """
    is_time = isinstance(key, tuple) and len(key) == 2 and dict(columns or ()).get(key[1]) == "time"
    return convert(value) if is_time and value is not None else value


def extends(table: str, existing: Schema | None, wanted: Schema) -> bool:
    """Return whether `wanted` adds columns to the stored schema. Raises if the two conflict."""
    if existing is not None and existing[:len(wanted)] == wanted:
        return False
    if existing is not None and wanted[:len(existing)] != existing:
        raise WrongType(f"table {table} has the columns {dict(existing)}, which {dict(wanted)} "
                        "would change: columns can only be added at the end")
    return True


def reconcile(space: TxnMixin, table: str, wanted: Schema | None) -> Schema | None:
    """Store any columns that `wanted` appends to the table's schema, and return the result."""
    existing = stored(space, table)
    if wanted is None or not extends(table, existing, wanted):
        return existing
    if space._collection(TABLE) is None:
        space._create(TABLE, 1, 1, None, 0)
    with space.txn(ttl=math.inf):  # The schema must not inherit an outer transaction's TTL.
        _core.Table(space, TABLE, None, None, None)[table] = {
            "columns": [list(one) for one in wanted]}
    return wanted
