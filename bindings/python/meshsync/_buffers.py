# SPDX-License-Identifier: Apache-2.0
"""One column as plain numpy arrays, in the layout of Arrow."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterable
from functools import lru_cache
from itertools import chain
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _cells, _core

if TYPE_CHECKING:
    import numpy as np

DTYPES = {"f2": "<f2", "f4": "<f4", "f8": "<f8", "i1": "i1", "i2": "<i2", "i4": "<i4", "i8": "<i8",
          "u1": "u1", "u2": "<u2", "u4": "<u4", "u8": "<u8", "bool": "?", "time": "<M8[us]",
          "time_ns": "<M8[ns]", "date": "<M8[D]", "time_of_day": "<m8[us]", "duration": "<m8[us]",
          "duration_ns": "<m8[ns]", "local_time": "<M8[us]", "local_time_ns": "<M8[ns]"}
NESTED = ("list", "struct", "map")
_PUNCTUATION = re.compile(r'"(?:\\.|[^"\\])*"|[][(),:]')  # It skips quoted names.
_DECIMAL_BYTES = 16


def split_kind(kind: str) -> tuple[str, tuple[int, ...]]:
    """Split a type into its base and its shape: ("f4", (384,)), ("list", ()) or ("decimal", ())."""
    base, _, shape = kind.partition("(")[0].partition("[")
    return base, tuple(map(int, shape[:-1].split(","))) if shape and base not in NESTED else ()


@lru_cache(1024)
def members_of(kind: str) -> dict[str, str]:
    """Return the names and types of a struct's members, or of a map's "key" and "value"."""
    found: dict[str, str] = {}
    name, start, depth = "key", kind.index("[") + 1, 0
    for mark in _PUNCTUATION.finditer(kind, start):
        if depth == 0 and mark[0] in ":,]":
            text, start = kind[start:mark.start()], mark.end()
            if mark[0] == ":":
                name = json.loads(text) if text.startswith('"') else text
            elif text:
                found[name], name = text, "value"
        depth += (mark[0] in "[(") - (mark[0] in "])")
    return found


def item_of(kind: str) -> str:
    """Return the type of a list's items. As in Arrow, those of a map are structs."""
    if kind.startswith("map"):
        return "struct[key:{key},value:{value}]".format_map(members_of(kind))
    return kind[len("list["):-1]


class Buffers(NamedTuple):
    """The arrays of a column."""

    kind: str
    missing: int
    present: np.ndarray[Any, Any]
    values: np.ndarray[Any, Any] | None
    """One element for each row, which is NaN or 0 if it is missing. For text, all its bytes."""
    offsets: np.ndarray[Any, Any] | None
    """For text and lists, where each row starts, followed by the end."""
    items: Buffers | None
    """For lists and maps, the items of all rows."""
    members: tuple[Buffers, ...] = ()
    """For structs, each member of all rows."""

    @property
    def nbytes(self) -> int:
        """The size of all arrays."""
        parts = (self.present, self.values, self.offsets, self.items, *self.members)
        return sum(part.nbytes for part in parts if part is not None)

    def objects(self, rows: Iterable[int] | None = None) -> list[Any]:
        """Return the Python values of all rows or of the given ones, with None if missing."""
        import numpy as np

        count = len(self.present)
        at = np.arange(count) if rows is None else np.fromiter(rows, "i8")
        present = self.present[at]
        at = at[present]
        found = self._convert(np.where(at < 0, at + count, at))
        if len(found) == len(present):
            return found
        rest = iter(found)
        return [next(rest) if there else None for there in present.tolist()]

    def _convert(self, at: np.ndarray[Any, Any]) -> list[Any]:
        import numpy as np

        base, shape = split_kind(self.kind)
        values: Any = self.values
        if base == "struct":
            names = members_of(self.kind)
            return [dict(zip(names, row))
                    for row in zip(*(member.objects(at) for member in self.members), at)]
        if self.offsets is not None:
            starts, ends = self.offsets[at], self.offsets[at + 1]
            if self.items is not None:
                stops = np.cumsum(ends - starts)
                flat = self.items.objects(np.arange(stops[-1] if len(at) else 0)
                                          + np.repeat(ends - stops, ends - starts))
                cuts = [0, *stops.tolist()]
                lists = [flat[start:end] for start, end in zip(cuts, cuts[1:])]
                return lists if base == "list" else [
                    _cells.map_of(list(chain(*map(dict.values, entries)))) for entries in lists]
            data = memoryview(values)
            parts = (data[start:end] for start, end in zip(starts.tolist(), ends.tolist()))
            if base == "str":
                return [str(part, "utf-8", "surrogateescape") for part in parts]
            if base == "bytes":
                return [bytes(part) for part in parts]
            return [_cells.decode(_cells.KINDS[base], bytes(part)) for part in parts]
        if base == "decimal":
            scale = int(self.kind[:-1].partition(",")[2])
            return [_cells.decode(_cells.KINDS[base], one.tobytes(), scale) for one in values[at]]
        if base in _cells.KINDS:
            counts = values[at].view("i8").tolist()
            return [_cells.decode(_cells.KINDS[base], count) for count in counts]
        return list(values[at]) if shape else list(values[at].tolist())


def buffers_of(batch: _core.Columns, path: tuple[int, ...], kind: str) -> Buffers:
    """Wrap a column of an Arrow batch. Only booleans and dates are copied."""
    import numpy as np

    def numbers(index: int, dtype: str, count: int) -> np.ndarray[Any, Any]:
        return np.frombuffer(batch.buffer(path, index, count * np.dtype(dtype).itemsize), dtype)

    def bits(index: int, count: int) -> np.ndarray[Any, Any]:
        packed = numbers(index, "u1", (count + 7) // 8)
        return np.unpackbits(packed, count=count, bitorder="little").view(bool)

    rows, missing, _ = batch.node(*path)
    base, shape = split_kind(kind)
    present = bits(0, rows) if missing else np.ones(rows, bool)
    if base == "struct":
        return Buffers(kind, missing, present, None, None, None, tuple(
            buffers_of(batch, (*path, at), one)
            for at, one in enumerate(members_of(kind).values())))
    if base in ("list", "map", "str", "bytes", "json"):
        offsets = numbers(1, "<i4" if base == "map" else "<i8", rows + 1).astype("<i8", copy=False)
        if base in NESTED:
            items = buffers_of(batch, (*path, 0), item_of(kind))
            return Buffers(kind, missing, present, None, offsets, items)
        return Buffers(kind, missing, present, numbers(2, "u1", int(offsets[-1])), offsets, None)
    while batch.node(*path)[2]:  # Descend to the elements of a vector.
        path += (0,)
    shape = (_DECIMAL_BYTES,) if base == "decimal" else shape
    count = rows * math.prod(shape)
    values = (bits(1, count) if base == "bool" else
              numbers(1, "<i4", count).astype("<i8").view(DTYPES[base]) if base == "date" else
              numbers(1, DTYPES.get(base, "u1"), count))
    return Buffers(kind, missing, present, values.reshape(rows, *shape), None, None)
