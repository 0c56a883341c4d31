# SPDX-License-Identifier: Apache-2.0
"""Converts columns to the Arrow types that Spark and Delta hold exactly, and back.

Each field keeps its column type in its metadata, so a published table loads back unchanged.
"""

from __future__ import annotations

from typing import Any

from ._buffers import item_of, members_of, split_kind
from ._optional import require

TYPE_KEY = b"meshsync.type"
KEY_KEY = b"meshsync.key"  # The position of a column in a typed key.

_NATIVE = {"bool": "bool", "i1": "int8", "i2": "int16", "i4": "int32", "i8": "int64",
           "u1": "uint8", "u2": "uint16", "u4": "uint32", "u8": "uint64", "f2": "halffloat",
           "f4": "float", "f8": "double", "str": "string", "bytes": "binary", "json": "string",
           "date": "date32", "time_of_day": "time64[us]", "duration": "duration[us]",
           "duration_ns": "duration[ns]", "local_time": "timestamp[us]",
           "local_time_ns": "timestamp[ns]"}
_PORTABLE = {"u1": "i2", "u2": "i4", "u4": "i8", "u8": "decimal(20,0)", "f2": "f4", "json": "str",
             "time_ns": "time", "time_of_day": "i8", "duration": "i8", "duration_ns": "i8",
             "local_time_ns": "local_time"}


def _child(pyarrow: Any, name: str, kind: str, portable: bool) -> Any:
    # The loader needs the mark to tell JSON text from a string.
    marked = kind == "json" and not portable
    return pyarrow.field(name, _arrow_type(pyarrow, kind, portable),
                         metadata={"ARROW:extension:name": "arrow.json"} if marked else None)


def _arrow_type(pyarrow: Any, kind: str, portable: bool) -> Any:
    base, shape = split_kind(kind)
    if base == "list":
        return pyarrow.list_(_child(pyarrow, "item", item_of(kind), portable))
    if base in ("struct", "map"):
        fields = [_child(pyarrow, *member, portable) for member in members_of(kind).items()]
        return (pyarrow.struct(fields) if base == "struct" else
                pyarrow.map_(fields[0].with_nullable(False), fields[1]))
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


def lacks_vectors(array: Any) -> bool:
    """Return whether a list of fixed size is missing. pyarrow fails to read that from Parquet."""
    types = require("pyarrow", "Arrow data").types
    if types.is_struct(array.type):
        return any(map(lacks_vectors, array.flatten()))
    if types.is_fixed_size_list(array.type) and array.null_count:
        return True
    return hasattr(array, "values") and lacks_vectors(array.values)


def _parquet_type(pyarrow: Any, found: Any, fixed: bool) -> Any:
    """Replace the views, which not every release of pyarrow can write."""
    def child(field: Any) -> Any:
        return field.with_type(_parquet_type(pyarrow, field.type, fixed))

    types = pyarrow.types
    if types.is_struct(found):
        return pyarrow.struct(map(child, found))
    if types.is_map(found):
        return pyarrow.map_(child(found.key_field), child(found.item_field), found.keys_sorted)
    if types.is_large_list(found):
        return pyarrow.large_list(child(found.value_field))
    if types.is_list(found) or types.is_fixed_size_list(found):
        size = getattr(found, "list_size", -1) if fixed else -1
        return pyarrow.list_(child(found.value_field), size)
    return {"string_view": pyarrow.large_string(),
            "binary_view": pyarrow.large_binary()}.get(str(found), found)


def exact_field(field: Any, kind: str, key_position: int | None, fixed: bool) -> Any:
    """Return the field as which a column of an exact table is published in Parquet.

    Lists keep their fixed size only if `fixed` is true.
    """
    field = field.with_type(_parquet_type(require("pyarrow", "Arrow data"), field.type, fixed))
    return field if key_position is None else field.with_metadata(
        {**(field.metadata or {}), TYPE_KEY: kind, KEY_KEY: str(key_position)})


def _outline(found: Any) -> Any:
    """Return a type without its layout, which each reader chooses."""
    if found.num_fields and not hasattr(found, "list_size"):
        return [_outline(found.field(at).type) for at in range(found.num_fields)]
    return str(found).removeprefix("large_").removesuffix("_view")


def restored_field(field: Any) -> Any:
    """Give a published field the Arrow type of its column. Any other field stays as it is."""
    pyarrow = require("pyarrow", "Arrow data")
    if KEY_KEY in (field.metadata or {}):  # The next table may have another key.
        field = field.with_metadata({name: text for name, text in field.metadata.items()
                                     if name != KEY_KEY})
    try:
        kind = (field.metadata or {})[TYPE_KEY].decode()
        portable, native = (_arrow_type(pyarrow, kind, flag) for flag in (True, False))
    except (KeyError, ValueError, TypeError):  # The loader judges a mark that is not a type.
        return field
    changes = not portable.equals(native, check_metadata=True)
    is_published = _outline(field.type) == _outline(portable)
    return field.with_type(native) if changes and is_published else field


def typed_key(schema: Any) -> dict[str, str]:
    """Return the typed key that a published table had, or {}."""
    marked = sorted((int(field.metadata[KEY_KEY]), field.name, field.metadata[TYPE_KEY].decode())
                    for field in schema if {KEY_KEY, TYPE_KEY} <= (field.metadata or {}).keys())
    return {name: kind for _, name, kind in marked}
