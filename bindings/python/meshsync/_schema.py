# SPDX-License-Identifier: Apache-2.0
"""Converts the schemas that programs give to the library's column types."""

from __future__ import annotations

import re
import sys
import types
import typing
from collections.abc import Mapping
from datetime import date, datetime, time, timedelta
from typing import Any

from . import _arguments, _core
from ._cells import Schema as Schema
from ._errors import Invalid

TABLE = "meshsync.schemas"  # Release 0.2 kept its schemas in this table.
_COLUMNS_MAX = 4096
_KEY_COLUMNS_MAX = 8
_TYPES: dict[Any, str] = {float: "f8", int: "i8", bool: "bool", str: "str", bytes: "bytes",
                          datetime: "time", date: "date", time: "time_of_day",
                          timedelta: "duration", dict: "json"}
# numpy's spellings, without a byte order.
_ALIASES = ((r"(f)loat(16|32|64)|(i)nt(8|16|32|64)|(u)int(8|16|32|64)", None), (r"b1|\?", "bool"),
            (r"O|U\d*|T|StringDType.*", "str"), (r"S\d*", "bytes"),
            (r"(M8|datetime64)\[ns\]", "time_ns"), (r"(M8|datetime64)\[D\]", "date"),
            (r"(M8|datetime64)(\[\w+\])?", "time"), (r"(m8|timedelta64)\[ns\]", "duration_ns"),
            (r"(m8|timedelta64)(\[\w+\])?", "duration"))


def _text_of(wanted: Any) -> str:
    origin, arguments = typing.get_origin(wanted), typing.get_args(wanted)
    if origin is list and len(arguments) == 1:
        return f"list[{_text_of(arguments[0])}]"
    if origin is dict:
        return "json"
    others = [one for one in arguments if one is not type(None)]
    if origin in (typing.Union, types.UnionType) and len(others) == 1:
        return _text_of(others[0])  # Any column may lack a value.
    if isinstance(wanted, type) and wanted in _TYPES:
        return _TYPES[wanted]
    numpy = sys.modules.get("numpy")
    if numpy is not None and isinstance(wanted, type) and issubclass(wanted, numpy.generic):
        wanted = numpy.dtype(wanted)
    if getattr(wanted, "subdtype", None) is not None:
        base, shape = wanted.subdtype
        return f"{_text_of(base)}[{','.join(map(str, shape))}]"
    text = str(getattr(wanted, "str", wanted)).lstrip("<>=|")
    for pattern, kind in _ALIASES:
        if found := re.fullmatch(pattern, text):
            if kind is not None:
                return kind
            letter, bits = filter(None, found.groups())
            return f"{letter}{int(bits) // 8}"
    return text


def kind_of(wanted: Any) -> str:
    """Return the column type for a Python type, a type name or a numpy dtype."""
    try:
        return _core.column_type(_text_of(wanted))
    except Invalid as error:
        raise Invalid(f"{wanted!r} is not a column type: use float, int, bool, str, bytes, "
                      f"datetime, date, timedelta, list[...] or a name: {error}") from None


def _pairs(name: str, schema: Mapping[str, Any], count_max: int) -> Schema:
    if not hasattr(schema, "items"):
        raise TypeError(f"{name} must map column names to types, as in {{'x': 'i8'}}: {schema!r}")
    if len(schema) > count_max or not schema:
        raise ValueError(f"a {name} must have 1 to {count_max} columns, not {len(schema)}")
    return tuple((_arguments.text("a column name", column), kind_of(wanted))
                 for column, wanted in schema.items())


def columns_of(schema: Mapping[str, Any]) -> Schema:
    """Validate a schema and convert it to (name, type) pairs."""
    if hasattr(schema, "items") and not schema:
        raise ValueError("a schema needs at least one column besides the key")
    return _pairs("schema", schema, _COLUMNS_MAX)


def key_of(key: Mapping[str, Any]) -> Schema:
    """Validate the columns of a typed key and convert them to (name, type) pairs."""
    return _pairs("key", key, _KEY_COLUMNS_MAX)
