# SPDX-License-Identifier: Apache-2.0
"""Predicts the next reads of a Parquet file from its footer.

Libraries read a Python file object one range at a time, even if they know all their ranges.
"""

from __future__ import annotations

import bisect
from collections.abc import Callable, Iterator
from typing import Any

_FOOTER_BYTES_MAX = 4 << 20  # Parsing this much takes about a second.
_DEPTH_MAX = 16  # Parquet nests its structures about half as deep.
_GROUPS_AHEAD = 4  # For each row group read in a row. This bounds the waste if the reader stops.
# The types of Thrift's compact protocol.
_TRUE, _FALSE, _BYTE, _I16, _I32, _I64, _DOUBLE, _BINARY, _LIST, _SET, _MAP, _STRUCT = range(1, 13)
Range = tuple[int, int]


class _Thrift:
    """Reads integers, lists and structs, and skips other values."""

    def __init__(self, data: bytes) -> None:
        self._data, self._at = data, 0

    def _byte(self) -> int:
        self._at += 1
        return self._data[self._at - 1]

    def _varint(self) -> int:
        value = 0
        for shift in range(0, 70, 7):
            byte = self._byte()
            value |= (byte & 127) << shift
            if byte < 128:
                return value
        raise ValueError("the integer is too long")

    def read(self, kind: int, depth: int = 0) -> Any:
        if depth > _DEPTH_MAX or self._at >= len(self._data):
            raise ValueError("the value is truncated or nested too deeply")
        if kind in (_I16, _I32, _I64):
            value = self._varint()
            return value >> 1 ^ -(value & 1)
        if kind == _STRUCT:
            fields, number = {}, 0
            while head := self._byte():
                number = number + (head >> 4) if head >> 4 else self.read(_I16)
                if head & 15 not in (_TRUE, _FALSE):
                    fields[number] = self.read(head & 15, depth + 1)
            return fields
        if kind in (_LIST, _SET):
            head = self._byte()
            count = self._varint() if head >> 4 == 15 else head >> 4
            return [self.read(head & 15, depth + 1) for _ in range(count)]
        size = (self._varint() if kind == _BINARY
                else {_TRUE: 1, _FALSE: 1, _BYTE: 1, _DOUBLE: 8}[kind])
        self._at += size
        return None


def row_groups(read: Callable[[int, int], bytes], size: int) -> list[list[Range]]:
    """Return the ranges of the columns in each row group, or [] if this is no Parquet file."""
    def column(meta: dict[int, int]) -> Range:
        start = meta.get(11) or meta[9]  # The dictionary page, or the first data page.
        if not 0 <= start <= start + meta[7] <= size:
            raise ValueError("the column is outside of the file")
        return start, start + meta[7]

    tail = read(size - 8, size)
    length = int.from_bytes(tail[:4], "little")
    if tail[4:] != b"PAR1" or length > min(size - 8, _FOOTER_BYTES_MAX):
        return []
    footer = _Thrift(read(size - 8 - length, size - 8))
    try:
        return [[column(chunk[3]) for chunk in group[1]] for group in footer.read(_STRUCT)[4]]
    except (LookupError, TypeError, ValueError, AttributeError):
        return []  # The library that reads the file reports the damage.


class Scan:
    """Expects a reader of successive row groups to read the same columns in the next ones."""

    def __init__(self, groups: list[list[Range]], bytes_max: int) -> None:
        self._groups, self._bytes_max = groups, bytes_max
        self._chunks = sorted((start, group, column) for group, columns in enumerate(groups)
                              for column, (start, _) in enumerate(columns))
        self._read: dict[int, set[int]] = {}
        self._streaks: dict[int, int] = {}
        self._known: set[Range] = set()

    def after(self, start: int, end: int) -> Iterator[Range]:
        """Note a read, and yield the ranges that are newly expected, in order."""
        chunks = self._chunks[bisect.bisect_left(self._chunks, (start,)):
                              bisect.bisect_left(self._chunks, (end,))]
        if not chunks or chunks[0][0] != start:
            return
        for _, group, column in chunks:
            self._read.setdefault(group, set()).add(column)
        if group in self._streaks:
            return
        streak = self._streaks[group] = self._streaks.get(group - 1, 0) + 1
        columns = sorted(self._read.get(group - 1, ()))
        room = self._bytes_max
        for ranges in self._groups[group:group + 1 + _GROUPS_AHEAD * streak]:
            for one in (ranges[column] for column in columns if column < len(ranges)):
                room -= one[1] - one[0]
                if room < 0:
                    return
                if one not in self._known:
                    self._known.add(one)
                    yield one
