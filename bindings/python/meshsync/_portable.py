# SPDX-License-Identifier: Apache-2.0
"""Converts columns to the Arrow types that Spark and Delta hold exactly, and back.

Each field keeps its column type in its metadata, so a published table loads back unchanged.
"""

from __future__ import annotations

from typing import Any

from ._buffers import split_kind
from ._optional import require

TYPE_KEY = b"meshsync.type"
KEY_KEY = b"meshsync.key"  # The position of a column in a typed key.

_NATIVE = {"bool": "bool", "i1": "int8", "i2": "int16", "i4": "int32", "i8": "int64",
           "u1": "uint8", "u2": "uint16", "u4": "uint32", "u8": "uint64", "f2": "halffloat",
           "f4": "float", "f8": "double", "str": "string", "bytes": "binary", "json": "string",
           "date": "date32", "time_of_day": "time64[us]", "duration": "duration[us]",
           "duration_ns": "duration[ns]"}
_PORTABLE = {"u1": "i2", "u2": "i4", "u4": "i8", "u8": "decimal(20,0)", "f2": "f4", "json": "str",
             "time_ns": "time", "time_of_day": "i8", "duration": "i8", "duration_ns": "i8"}


def _item_field(pyarrow: Any, kind: str, portable: bool) -> Any:
    # The loader needs the mark to tell JSON text from a string.
    marked = kind == "json" and not portable
    return pyarrow.field("item", _arrow_type(pyarrow, kind, portable),
                         metadata={"ARROW:extension:name": "arrow.json"} if marked else None)


def _arrow_type(pyarrow: Any, kind: str, portable: bool) -> Any:
    base, shape = split_kind(kind)
    if base == "list":
        return pyarrow.list_(_item_field(pyarrow, kind[len("list["):-1], portable))
    if shape:  # Lists of any length stand for vectors, because Delta has no others.
        found = _arrow_type(pyarrow, base, portable)
        for _ in shape:
            found = pyarrow.list_(found)
        return found
    if portable and kind in _PORTABLE:
        return _arrow_type(pyarrow, _PORTABLE[kind], portable)
    if base == "decimal":
        return pyarrow.decimal128(*map(int, kind[len("decimal("):-1].split(",")))
    if base in ("time", "time_ns"):
        return pyarrow.timestamp("us" if base == "time" else "ns", "UTC")
    return pyarrow.type_for_alias(_NATIVE[kind])


def native_type(kind: str) -> Any:
    """Return the Arrow type of a column type."""
    return _arrow_type(require("pyarrow", "Arrow data"), kind, False)


def portable_field(name: str, kind: str, key_position: int | None) -> Any:
    """Return the field as which a column is published."""
    pyarrow = require("pyarrow", "Arrow data")
    marks = {TYPE_KEY: kind} | ({} if key_position is None else {KEY_KEY: str(key_position)})
    return pyarrow.field(name, _arrow_type(pyarrow, kind, True), metadata=marks)


def _outline(pyarrow: Any, found: Any) -> tuple[int, str]:
    """Return the depth of lists and the items' type. Readers choose among layouts of the same."""
    types, depth = pyarrow.types, 0
    while types.is_list(found) or types.is_large_list(found):
        found, depth = found.value_type, depth + 1
    return depth, str(found).removeprefix("large_").removesuffix("_view")


def restored_field(field: Any) -> Any:
    """Give a published field the Arrow type of its column. Any other field stays as it is."""
    pyarrow = require("pyarrow", "Arrow data")
    try:
        kind = (field.metadata or {})[TYPE_KEY].decode()
        portable, native = (_arrow_type(pyarrow, kind, flag) for flag in (True, False))
    except (KeyError, ValueError, TypeError):  # The loader judges a mark that is not a type.
        return field
    changes = not portable.equals(native, check_metadata=True)
    is_published = _outline(pyarrow, field.type) == _outline(pyarrow, portable)
    return field.with_type(native) if changes and is_published else field


def typed_key(schema: Any) -> dict[str, str]:
    """Return the typed key that a published table had, or {}."""
    marked = sorted((int(field.metadata[KEY_KEY]), field.name, field.metadata[TYPE_KEY].decode())
                    for field in schema if {KEY_KEY, TYPE_KEY} <= (field.metadata or {}).keys())
    return {name: kind for _, name, kind in marked}
