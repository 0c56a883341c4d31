# SPDX-License-Identifier: Apache-2.0
"""Derives ranges of stored keys from a polars predicate.

The ranges may hold more rows than match, because the caller applies the predicate afterwards. The
form in which polars serializes expressions is not stable, so whatever is not recognized selects
all keys.
"""

from __future__ import annotations

import io
import json
from collections.abc import Callable
from typing import Any

from ._errors import Error

# Inclusive bounds for some key columns. None is unbounded. A predicate is a union of boxes.
_Box = dict[str, tuple[Any, Any]]
# An inclusive and an exclusive bound. An empty one is unbounded.
KeyRange = tuple[bytes, bytes]

ALL_KEYS: KeyRange = (b"", b"")
_RANGES_MAX = 256  # Each range costs as much as some thousand rows, so more become a single one.
_BOUND_BYTES_MAX = 128  # Longer bounds are widened, so that they always fit in a path.
_SIDES = {"Eq": (True, True), "Gt": (True, False), "GtEq": (True, False), "Lt": (False, True),
          "LtEq": (False, True)}


def _intersect(one: _Box, other: _Box) -> _Box:
    box = one | other
    for name in one.keys() & other.keys():
        lows, highs = ([end for end in ends if end is not None]
                       for ends in zip(one[name], other[name]))
        box[name] = (max(lows, default=None), min(highs, default=None))
    return box


def _operands(column: Any, literal: Any, key: dict[str, Any]) -> tuple[str, list[Any]] | None:
    """Return a key column and the values of a literal, if they compare as stored keys do."""
    import polars

    match column:  # DuckDB adds this cast. Columns with another unit are refused below.
        case {"Function": {"input": [inner],
                           "function": {"TemporalExpr": {"CastTimeUnit": "Microseconds"}}}}:
            column = inner
    match column, literal:
        case {"Column": str(name)}, {"Literal": {"Scalar": {"Int64": value} | {"String": value}}
                                     | {"Dyn": {"Int": int(value)}}}:
            values = polars.Series([value])  # This is much faster than evaluating the literal.
        case {"Column": str(name)}, {"Literal": _} if name in key:
            expression = polars.Expr.deserialize(io.StringIO(json.dumps(literal)), format="json")
            values = polars.select(expression).to_series()
        case _:
            return None
    if name not in key or len(values) != 1:
        return None
    values = values[0] if values.dtype == polars.List else values
    dtype = key[name]
    # JSON does not preserve every float, and Python's times have no nanoseconds. An Enum has
    # its own order.
    if (values is None or dtype.is_float() or dtype in (polars.Time, polars.Enum)
            or getattr(dtype, "time_unit", "us") != "us"
            or not (values.dtype == dtype or values.dtype.is_integer() and dtype.is_integer())):
        return None
    return name, values.drop_nulls().to_list()


def _compare(column: Any, literal: Any, sides: tuple[bool, bool], key: dict[str, Any]) -> _Box:
    match _operands(column, literal, key):
        case name, [value]:
            return {name: (value if sides[0] else None, value if sides[1] else None)}
    return {}


def _boxes(node: Any, key: dict[str, Any]) -> list[_Box]:
    match node:
        case {"BinaryExpr": {"left": left, "op": "And" | "LogicalAnd", "right": right}}:
            ones, others = _boxes(left, key), _boxes(right, key)
            if len(ones) * len(others) > _RANGES_MAX:
                return ones if next(iter(key)) in ones[0] else others
            return [_intersect(one, other) for one in ones for other in others]
        case {"BinaryExpr": {"left": left, "op": "Or" | "LogicalOr", "right": right}}:
            return _boxes(left, key) + _boxes(right, key)
        case {"BinaryExpr": {"left": left, "op": str(op), "right": right}} if op in _SIDES:
            return [_compare(left, right, _SIDES[op], key)
                    or _compare(right, left, _SIDES[op][::-1], key)]
        case {"Function": {"input": [column, low, high],
                           "function": {"Boolean": {"IsBetween": _}}}}:
            return [_intersect(_compare(column, low, _SIDES["Gt"], key),
                               _compare(column, high, _SIDES["Lt"], key))]
        case {"Function": {"input": [column, listed], "function": {"Boolean": {"IsIn": _}}}}:
            match _operands(column, listed, key):
                case name, values if len(values) > _RANGES_MAX:
                    return [{name: (min(values), max(values))}]
                case name, values:
                    return [{name: (value, value)} for value in values]
        case {"Function": {"input": [column, start], "function": {"StringExpr": "StartsWith"}}}:
            match _operands(column, start, key):
                case name, [str(text)] if text:
                    return [{name: (text, text[:-1] + chr(ord(text[-1]) + 1))}]
        case {"Ternary": {"truthy": {"Literal": {"Scalar": {"Null": _}}}, "falsy": otherwise}}:
            return _boxes(otherwise, key)  # DuckDB's form of IN.
    return [{}]


def _range(box: _Box, key: dict[str, Any], pack: Callable[[list[Any], bool], bytes]) -> KeyRange:
    lows, highs = [], []
    for name in key:
        low, high = box.get(name, (None, None))
        lows += [] if low is None else [low]
        highs += [] if high is None else [high]
        if low is None or low != high:
            break
    last = pack(highs, True)[:_BOUND_BYTES_MAX].rstrip(b"\xff") if highs else b""
    return (pack(lows, False)[:_BOUND_BYTES_MAX] if lows else b"",
            last and last[:-1] + bytes([last[-1] + 1]))


def key_ranges(predicate: Any, key: dict[str, Any],
               pack: Callable[[list[Any], bool], bytes]) -> list[KeyRange]:
    """Return disjoint, ascending ranges that hold every row for which the predicate is true.

    Args:
        predicate: A polars expression.
        key: The polars types of the key columns.
        pack: Encodes the first columns of a key. With True, the result is an upper bound, and the
            range includes all keys that start with it.
    """
    import polars

    try:
        boxes = _boxes(json.loads(predicate.meta.serialize(format="json")), key)
        found = sorted(_range(box, key, pack) for box in boxes)
    except (Error, ValueError, TypeError, OverflowError, RecursionError,
            polars.exceptions.PolarsError):  # For example, a literal that no key can hold.
        return [ALL_KEYS]
    ranges: list[KeyRange] = []
    for start, stop in found:
        if stop and start >= stop:
            continue
        if ranges and (not ranges[-1][1] or start <= ranges[-1][1] or len(found) > _RANGES_MAX):
            start, before = ranges.pop()
            stop = stop and before and max(stop, before)
        ranges.append((start, stop))
    return ranges
