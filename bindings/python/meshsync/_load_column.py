# SPDX-License-Identifier: Apache-2.0
"""Encodes a column of Python or numpy values in Arrow's format, without needing pyarrow.

A column is first shown all of its values, slice by slice, to choose a type that holds each of them
exactly. It then encodes the slices. core/load_stream.h describes the resulting tuples.
"""

from __future__ import annotations

import json
import reprlib
import struct
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from itertools import chain
from typing import Any
from uuid import UUID

from . import _core
from ._buffers import item_of, members_of
from ._cells import pairs_of
from ._errors import Invalid, WrongType

Field = tuple[bytes, bytes, bytes | None, tuple[Any, ...]]
Array = tuple[int, int, tuple[bytes | None, ...], tuple[Any, ...]]

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
_DECIMAL_DIGITS = 38
_LISTS_MAX = 3
_DEPTH_MAX = 15  # MESHSYNC_DEPTH_MAX
_MEMBERS_MAX = 256  # Dicts with more names than this use them as data, and stay JSON.
_TOO_DEEP = "is nested too deeply: declare the column as json"
_DATETIME_US = range(-62135596800 * 10**6, 253402300800 * 10**6)  # The years 1 to 9999.
_FLOAT_DIGITS = {2: 11, 4: 24, 8: 53}  # The binary digits of a float of each size.
# Arrow's format for each numpy type, and struct's code for each format of a fixed width.
_FORMATS = {"b1": "b", "i1": "c", "i2": "s", "i4": "i", "i8": "l", "u1": "C", "u2": "S", "u4": "I",
            "u8": "L", "f2": "e", "f4": "f", "f8": "g"}
_CODES = {**dict(zip("csilCSILefg", "bhiqBHIQefd")), "tdD": "i"}
_KINDS: tuple[tuple[Any, str], ...] = (
    (type(None), "missing"), (bool, "bool"), (int, "int"), (float, "float"), (str, "str"),
    ((bytes, bytearray, memoryview), "bytes"), (UUID, "uuid"), (Decimal, "decimal"),
    (datetime, "time"), (date, "date"), (time, "time_of_day"), (timedelta, "duration"),
    ((list, tuple), "list"), (Mapping, "json"))
_NUMPY_KINDS = {"b": "bool", "i": "int", "u": "int", "f": "float", "M": "time", "m": "duration"}
_PLAIN_FORMATS = {"missing": "n", "bool": "b", "str": "U", "uuid": "U", "json": "U", "text": "U",
                  "bytes": "Z", "date": "tdD", "time_of_day": "ttu"}


class Overflow(WrongType, Invalid, OverflowError):
    """A number is outside the range of its column."""


class Strings(list[str]):
    """A slice whose values are known to be strings."""


class ArrowStrings:
    """A slice of a pyarrow array of large strings, which is encoded without Python objects."""

    def __init__(self, chunks: Any) -> None:
        self.chunks = chunks

    def __len__(self) -> int:
        return len(self.chunks)

    def __iter__(self) -> Iterator[str | None]:
        strings: list[str | None] = self.chunks.to_pylist()
        return iter(strings)

    def encode(self) -> Array:
        """Return a copy of the slice's part of each buffer."""
        array = sys.modules["pyarrow"].concat_arrays(self.chunks.chunks)
        valid, offsets, text = (bytes(buffer or b"") for buffer in array.buffers())
        return (len(array), array.null_count, (valid or None, offsets, text), ())


def is_number(kind: str) -> bool:
    """Return whether a column type is a single integer or float."""
    return kind in _FORMATS


def is_array(value: Any) -> bool:
    """Return whether the value is a numpy array."""
    numpy = sys.modules.get("numpy")
    return numpy is not None and isinstance(value, numpy.ndarray)


_kinds: dict[type, str] = {}


def _kind(cls: type) -> str:
    return _kinds.get(cls) or _kinds.setdefault(cls, _classify(cls))


def _classify(cls: type) -> str:
    if cls.__name__ in ("NAType", "NaTType", "MaskedConstant"):
        return "missing"
    for bases, kind in _KINDS:
        if issubclass(cls, bases):
            return kind
    numpy = sys.modules.get("numpy")
    if numpy is not None and issubclass(cls, numpy.generic):
        return "other" if cls is numpy.longdouble else _NUMPY_KINDS.get(numpy.dtype(cls).kind,
                                                                        "other")
    return "list" if hasattr(cls, "__array__") and hasattr(cls, "tolist") else "other"


def _bitmap(flags: Any) -> bytes:
    if is_array(flags):
        return bytes(sys.modules["numpy"].packbits(flags, bitorder="little"))
    digits = bytes(flags).translate(bytes.maketrans(b"\0\1", b"01"))[::-1]
    return int(digits or b"0", 2).to_bytes((len(digits) + 7) // 8, "little")


def _metadata(name: str, text: str) -> bytes:
    return struct.pack(f"=ii{len(name)}si{len(text)}s", 1, len(name), name.encode(), len(text),
                       text.encode())


def _nanoseconds(value: Any) -> int:
    """Return the exact length of a duration, or the distance of a time from 1970."""
    if isinstance(value, int):
        return value * 1000  # A time column takes microseconds.
    if isinstance(value, datetime):
        whole = datetime.combine(value.date(), value.time(), value.tzinfo or UTC)
        return (whole - _EPOCH) // _MICROSECOND * 1000 + int(getattr(value, "nanosecond", 0))
    if isinstance(value, timedelta):
        micros = (value.days * 86400 + value.seconds) * 10**6 + value.microseconds
        return micros * 1000 + int(getattr(value, "nanoseconds", 0))
    for unit, factor in (("us", 1000), ("ns", 1)):
        converted = value.astype(f"{value.dtype.kind}8[{unit}]")
        if converted.astype(value.dtype) == value:
            return int(converted.astype("i8")) * factor
    raise ValueError("is outside the range or the precision of a time")


def _plain(value: Any) -> Any:
    """Return the value in JSON's types, without changing it."""
    kind = _kind(type(value))
    if kind == "json" and all(isinstance(name, str) for name in value):
        return {name: _plain(item) for name, item in value.items()}
    if hasattr(value, "tolist") and kind in ("list", "bool", "int", "float"):
        return _plain(value.tolist())
    if kind == "list":
        return [_plain(item) for item in value]
    if kind in ("missing", "bool", "int", "float", "str"):
        return None if kind == "missing" else value
    raise TypeError(f"cannot be written as JSON, which has no {type(value).__name__}: give such "
                    "members their own columns, as pandas.json_normalize() does")


def _json(value: Any) -> str:
    return json.dumps(_plain(value), ensure_ascii=False, allow_nan=False, separators=(",", ":"))


def _is_json_text(text: str) -> bool:
    try:
        json.loads(text)
    except (ValueError, RecursionError):
        return False
    return True


def _entries(value: Any) -> list[dict[str, Any]]:
    return [{"key": key, "value": item} for key, item in pairs_of(value)]


def key_text(value: Any) -> bytes:
    """Return the text of a key, as the library writes it for a column of the value's type."""
    kind = _kind(type(value))
    if kind == "bytes":
        return bytes(value)
    if kind == "str":
        return str.encode(value, errors="surrogateescape")
    if kind == "float":
        digits = _FLOAT_DIGITS[getattr(value, "itemsize", 8)]
        if 2**digits <= abs(float(value)) < float("inf"):
            raise Invalid(f"the key {value} is a float of 2^{digits} or more, so it may be a "
                          "rounded id: read the ids as integers or text")
        value = float(str(value))  # numpy has the shortest digits, but its own use of exponents.
    if kind == "int" or (kind == "float" and value.is_integer()):
        return str(int(value)).encode()
    if kind == "decimal":  # A common scale would make one key depend on the other rows.
        return format(value, "f").encode()
    if kind in ("uuid", "date", "bool", "float"):
        return str(value).encode()
    raise TypeError("cannot be mixed with keys of other types: convert the keys to str")


def key_value(value: Any) -> Any:
    """Return a part of a typed key as a plain Python object."""
    kind = _kind(type(value))
    return str(value) if kind == "uuid" else int(value) if kind == "int" else value


def python_values(values: Any) -> list[Any]:
    """Return a slice as a list of Python objects, for a key function."""
    if not is_array(values):
        return list(values)
    if values.dtype.kind not in "Mm":
        return list(values.tolist() if values.ndim == 1 else values)
    items = values.astype(f"{values.dtype.kind}8[us]").tolist()
    return [item.replace(tzinfo=UTC) if isinstance(item, datetime) else item for item in items]


class Column:
    """One column of the input. A slice of it is a sequence, or a numpy array that may be masked.

    Args:
        name: The name of the column.
        declared: Its type in the table, or "".
        text_key: Whether it is only a part of an untyped key, so that its types may be mixed.
        key: Whether it is a part of the key.
        exact: Whether dicts become structs or maps, and times may lack a zone.
    """

    def __init__(self, name: str, declared: str = "", *, text_key: bool = False, key: bool = False,
                 depth: int = 0, exact: bool = False) -> None:
        self.name, self.declared, self.text_key, self.key = name, declared, text_key, key
        self.depth = depth
        self.exact = exact or any(part in declared for part in ("struct[", "map[", "local_time"))
        self.members: dict[str, Column] = {}
        self.is_map = declared.startswith("map")
        self.zones: dict[str, tuple[int, Any]] = {}  # The first "local" and "zoned" time.
        self.zone_names: set[str] = set()
        self.in_utc = False  # Whether numpy's times had a zone.
        self.dates = "date" in declared
        self.first: dict[str, tuple[int, Any]] = {}  # The first row and value of each kind.
        self.dtypes: set[str] = set()  # numpy's type of each number, or "" for Python's.
        self.low = self.high = 0  # The range of the integers.
        self.inexact: tuple[int, Any] | None = None  # An integer that a float cannot hold.
        self.nan = self.nanoseconds = False
        self.whole_digits = self.scale = 0
        self.shapes: set[tuple[int, ...]] = set()
        self.only_arrays = True
        self.gaps = False  # Whether any value is missing.
        self.all_masked = True  # Whether all slices are masked arrays of floats without a value.
        self.items: Column | None = None
        self.kind = self.format = ""
        self.shape: tuple[int, ...] = ()

    def error(self, row: int, value: Any, problem: str,
              cls: type[Exception] = WrongType) -> Exception:
        """Return the exception for a value that cannot be loaded."""
        return cls(f"row {row}, column {self.name!r}: {reprlib.repr(value)} {problem}; nothing was "
                   "written")

    # The first pass.

    def observe(self, values: Any, rows: Sequence[int]) -> None:
        """Look at a slice. `rows` has the row number of each value."""
        if not len(values):
            return
        self.all_masked = (self.all_masked and is_array(values) and values.dtype.kind == "f" and
                           values.ndim == 1 and not sys.modules["numpy"].ma.count(values))
        if self._is_native(values):
            self._observe_array(values, rows)
            return
        if isinstance(values, Strings):
            self._observe_kind("str", values, rows)
            return
        if isinstance(values, ArrowStrings) and "str" in self.first:
            self.gaps = self.gaps or values.chunks.null_count > 0
            return
        values = self._objects(values)
        classes = set(map(type, values))
        for cls in classes:
            kind = _kind(cls)
            kind = "json" if kind == "list" and self.declared.startswith("map") else kind
            if kind == "missing":
                self.gaps = True
                continue
            places: Sequence[int] = (range(len(values)) if len(classes) == 1 else
                                     [at for at, value in enumerate(values) if type(value) is cls])
            if (kind == "float" or kind == "decimal" and not self.exact
                    or cls.__name__ in ("datetime64", "timedelta64")):
                count = len(places)
                places = [at for at in places if values[at] == values[at]]
                self.nan = self.nan or (kind == "float" and len(places) < count)
            if (self.dates or self.exact) and cls.__name__ == "datetime64" and all(
                    values[at].dtype == "M8[D]" for at in places):
                kind, self.gaps = "date", True  # As read from a year that datetime.date lacks.
            if kind in ("int", "float") and (places or kind == "float"):
                numpy = cls.__module__ == "numpy"
                self.dtypes.add(sys.modules["numpy"].dtype(cls).str[1:] if numpy else "")
            if places:
                some = values if len(places) == len(values) else [values[at] for at in places]
                self._observe_kind(kind, some, rows if some is values else
                                   [rows[at] for at in places])

    def _is_native(self, values: Any) -> bool:
        return (is_array(values) and self.declared != "json" and self.kind not in ("text", "json")
                and not (self.exact and values.dtype == "M8[D]") and
                (values.dtype.str[1:] in _FORMATS or
                 (values.dtype.kind in "Mm" and values.ndim == 1)))

    @staticmethod
    def _objects(values: Any) -> Sequence[Any]:
        if is_array(values):
            return list(values.tolist() if values.dtype.kind in "OUST" else values)
        return values if isinstance(values, (list, tuple)) else list(values)

    def _note(self, kind: str, row: int, value: Any) -> None:
        if kind not in self.first or row < self.first[kind][0]:
            self.first[kind] = (row, value)

    def _part(self, declared: str, row: int, value: Any) -> Column:
        if self.depth > 2 * _DEPTH_MAX:  # A map takes two levels. The library has the exact limit.
            raise self.error(row, value, _TOO_DEEP)
        return Column(self.name, declared, depth=self.depth + 1, exact=True)

    def _observe_dicts(self, values: Sequence[Any], rows: Sequence[int]) -> None:
        names = {} if self.is_map else dict.fromkeys(chain.from_iterable(values))
        if not all(isinstance(name, str) for name in names):
            if self.members or any(isinstance(name, str) for name in names):
                raise self.error(rows[0], values[0], "is among dicts whose keys are only partly "
                                 "str: convert the keys to one type")
            self.is_map = True
        if self.is_map:
            self._each(pairs_of, values, rows)
            self._child(rows[0], values[0]).observe(
                list(chain.from_iterable(map(_entries, values))),
                [row for row, value in zip(rows, values) for _ in value])
            return
        declared = members_of(self.declared) if self.declared.startswith("struct") else {}
        for name in names:
            if len(self.members) > _MEMBERS_MAX + len(declared):
                return
            if "\0" in name:
                raise self.error(rows[0], name, "has a zero byte: rename the member", Invalid)
            if name not in self.members:
                self.members[name] = self._part(declared.get(name, ""), rows[0], values[0])
                self.members[name].gaps = True
            self.members[name].observe([value.get(name) for value in values], rows)

    def _observe_zones(self, values: Sequence[Any], rows: Sequence[int]) -> None:
        for row, value in zip(rows, values):
            zone = getattr(value, "tzinfo", UTC if self.in_utc else None)
            self.zones.setdefault("local" if zone is None else "zoned", (row, value))
            self.zone_names.add(getattr(zone, "key", None) or getattr(zone, "zone", None) or "UTC")

    def _child(self, row: int, value: Any) -> Column:
        if self.exact:
            item = item_of(self.declared) if self.declared.startswith(("list", "map")) else ""
            self.items = self.items or self._part(item, row, value)
            return self.items
        if self.depth > _LISTS_MAX:
            raise self.error(row, value, _TOO_DEEP)
        self.items = self.items or Column(self.name, "list" if self.declared else "",
                                          depth=self.depth + 1)
        self.items.dates = self.dates
        return self.items

    def _observe_array(self, values: Any, rows: Sequence[int]) -> None:
        numpy = sys.modules["numpy"]
        if values.ndim > 1:
            mask = numpy.ma.getmaskarray(values).reshape(len(values), -1)
            if (partial := mask.any(axis=1) & ~mask.all(axis=1)).any():
                raise self.error(rows[partial.argmax()], values[partial.argmax()].tolist(),
                                 "is partly masked: fill it, or mask the whole vector")
            self._note("list", rows[0], values[0])
            self.shapes.add(values.shape[1:])
            self._child(rows[0], values[0]).observe(numpy.zeros(1, values.dtype), rows)
            return
        self._note(_NUMPY_KINDS[values.dtype.kind], rows[0], values[0])
        if values.dtype.kind == "M":
            self._observe_zones(values[:1], rows)
        self.dtypes.add(values.dtype.str[1:])
        if values.dtype.kind in "Mm":
            self.nanoseconds = self.nanoseconds or not self._holds(values, "us").all()
            if self.nanoseconds and not (held := self._holds(values, "ns")).all():
                raise self.error(rows[held.argmin()], values[held.argmin()],
                                 "is outside the range or the precision of a time", Overflow)
        elif values.dtype.kind in "iu" and self.depth > 0:
            self._observe_kind("int", numpy.ma.filled(values, 0).tolist(), rows)
        elif values.dtype.kind in "iu" and self.declared == "time":
            filled = numpy.ma.filled(values, 0)
            ends = (filled.argmin(), filled.argmax())
            self._check_microseconds([filled[at] for at in ends], [rows[at] for at in ends])
        self.gaps = self.gaps or bool(numpy.ma.is_masked(values))

    def _check_microseconds(self, values: Sequence[Any], rows: Sequence[int]) -> None:
        for row, value in zip(rows, values):
            if int(value) not in _DATETIME_US:
                raise self.error(row, value, "is outside the years 1 to 9999: convert it to "
                                 "microseconds since 1970", Overflow)

    @staticmethod
    def _holds(values: Any, unit: str) -> Any:
        numpy = sys.modules["numpy"]
        data = numpy.ma.getdata(values)
        same = data.astype(f"{data.dtype.kind}8[{unit}]").astype(data.dtype) == data
        return same | numpy.isnat(data) | numpy.ma.getmaskarray(values)

    def _observe_kind(self, kind: str, values: Sequence[Any], rows: Sequence[int]) -> None:
        self._note(kind, rows[0], values[0])
        if kind == "time":
            self._observe_zones(values, rows)
        if kind == "json" and self.exact and self.declared != "json":
            self._observe_dicts(values, rows)
        elif self.declared == "json" or kind == "json":
            self._each(_json, values, rows)
        elif kind == "other":
            raise self.error(rows[0], values[0], f"is a {type(values[0]).__name__}, which no "
                             "column type holds: convert the column, or leave it out")
        elif kind == "int":
            if self.declared == "time":
                self._check_microseconds(values, rows)
            self.low, self.high = min(self.low, int(min(values))), max(self.high, int(max(values)))
            if self.inexact is None and max(self.high, -self.low) > 2**53:
                self.inexact = next(((row, value) for row, value in zip(rows, values) if
                                     abs(int(value)) >= 2**1023 or float(value) != int(value)),
                                    None)
        elif kind in ("time", "duration", "time_of_day", "decimal"):
            self._each(self._observe_value, values, rows)
        elif kind == "list":
            self._observe_lists(values, rows)

    def _each(self, visit: Callable[[Any], object], values: Sequence[Any],
              rows: Sequence[int]) -> None:
        for row, value in zip(rows, values):
            try:
                visit(value)
            except (TypeError, ValueError, RecursionError) as error:
                raise self.error(row, value, str(error),
                                 Invalid if isinstance(error, ValueError) else WrongType) from None

    def _observe_value(self, value: Any) -> None:
        if isinstance(value, Decimal):
            exponent = value.as_tuple().exponent
            if not isinstance(exponent, int):
                raise ValueError("is not finite, so a decimal column cannot hold it")
            self.scale = max(self.scale, -exponent)
            self.whole_digits = max(self.whole_digits, value.adjusted() + 1)
            if self.scale + self.whole_digits > _DECIMAL_DIGITS and self.declared[:1] != "f":
                raise ValueError(f"needs more than {_DECIMAL_DIGITS} digits in this column")
        elif isinstance(value, time):
            if value.tzinfo is not None:
                raise ValueError("has a time zone, which a time of day cannot keep")
        elif type(value) is datetime and value.tzinfo is None and not (self.key or self.exact):
            raise ValueError("has no time zone: use value.replace(tzinfo=timezone.utc), or "
                             "value.astimezone() for local time")
        else:
            self.nanoseconds = _nanoseconds(value) % 1000 != 0 or self.nanoseconds

    def _observe_lists(self, values: Sequence[Any], rows: Sequence[int]) -> None:
        child = self._child(rows[0], values[0])
        if self.exact and isinstance(values[0], (list, tuple)):
            self.only_arrays = False
            self.shapes.update((len(value),) for value in values)
            child.observe(list(chain.from_iterable(values)),
                          [row for row, value in zip(rows, values) for _ in value])
            return
        for row, value in zip(rows, values):
            value = value if isinstance(value, (list, tuple)) or is_array(value) else (
                value.__array__())
            if is_array(value) and value.ndim == 0:
                raise self.error(row, value, "has no dimensions: pass value.item()")
            plain = type(value).__name__ == "ndarray" and value.dtype.str[1:] in _FORMATS
            self.only_arrays = self.only_arrays and plain
            self.shapes.add(value.shape if plain else (len(value),))
            # Further arrays of the same float type tell nothing new.
            if not (plain and value.ndim == 1 and value.dtype.kind == "f" and
                    value.dtype.str[1:] in child.dtypes and "float" in child.first):
                child.observe(value, [row] * len(value))

    # The choice of the type.

    def _choose_kind(self) -> str:
        kinds = set(self.first)
        if not kinds:
            return "float" if self.nan else "missing"
        if self.declared == "json" or (
                not self.exact and self.items is not None and "json" in self.items.first):
            return "json"
        if self.exact and kinds == {"json"}:
            is_struct = self.declared.startswith("struct") or 0 < len(self.members) <= _MEMBERS_MAX
            return "map" if self.is_map else "struct" if is_struct else "json"
        if self.exact and self.nan and not self.declared and (self.depth or kinds == {"int"}):
            kinds.add("float")  # NaN is a value here, and not pandas' mark for a gap.
        if is_number(self.declared) and "bool" in kinds:
            kinds = kinds - {"bool"} | {"int"}
        if self.declared[:1] == "f" and "decimal" in kinds:
            kinds = kinds - {"decimal"} | {"float"}
        if self.dates and "time" in kinds and hasattr(self.first.get("date", (0, 0))[1], "dtype"):
            kinds -= {"date"}
        if self.declared == "time" and "int" in kinds:
            kinds = kinds - {"int"} | {"time"}
        fits = -2**63 <= self.low and self.high < (2**63 if self.low < 0 else 2**64)
        if self.declared[:1] == "f" and not fits:
            kinds.add("float")
        if self.text_key and (len(kinds) > 1 or not fits or kinds in ({"str"}, {"decimal"})):
            return "text"
        if kinds == {"int", "float"} and self.inexact is not None:
            raise self.error(*self.inexact, "cannot be stored exactly in a column of floats")
        if kinds == {"int"} and not fits:
            raise Overflow(f"column {self.name!r}: the integers from {self.low} to {self.high} do "
                           "not fit into 64 bits: convert them to str or Decimal; nothing was "
                           "written")
        if kinds in ({"int", "float"}, {"int", "decimal"}, {"str", "uuid"}):
            kinds -= {"int", "str"}
        if len(kinds) > 1 and self.exact and self.depth and not self.declared:
            return "json"  # For example, the content of a message is a text or a list of parts.
        if len(kinds) > 1:
            (row, value), other, *_ = sorted(self.first.values(), key=lambda first: first[0])
            raise self.error(*other, f"has another type than {reprlib.repr(value)} in row {row}: "
                             "convert the column to one type, or declare it as json")
        return kinds.pop()

    def decide(self) -> None:
        """Choose the type, after all slices have been observed."""
        self.kind = self._choose_kind()
        unit = "n" if self.nanoseconds else "u"
        if self.kind in ("int", "float"):
            usual = "g" if self.kind == "float" else "L" if self.high >= 2**63 else "l"
            only = next(iter(self.dtypes)) if len(self.dtypes) == 1 else ""
            self.format = _FORMATS.get(only, usual) if set(self.first) <= {self.kind} else usual
            if self.all_masked and not (self.declared or self.depth):
                self.format = "n"  # pandas gives any empty column floats, so the type is tentative.
        elif self.kind == "time" and self.exact:
            self.format = f"ts{unit}:{self._zone()}"
        elif self.kind == "struct":
            self.format = "+s"
            for member in self.members.values():
                member.decide()
        elif self.kind == "map" and self.items is not None:
            self.format = "+m" if self.items.first else "+l"
            self.items.decide()
        elif self.kind in ("time", "duration"):
            self.format = f"ts{unit}:UTC" if self.kind == "time" else f"tD{unit}"
        elif self.kind == "decimal":
            self.format = f"d:{_DECIMAL_DIGITS},{self.scale}"
        elif self.kind == "list" and self.items is not None:
            self.items.decide()
            shape = next(iter(self.shapes))
            floats = self.items.kind == "float" and not self.items.gaps and shape[0] > 1
            fixed = len(self.shapes) == 1 and 0 not in shape and (
                self.only_arrays and (not self.depth or len(shape) > 1) if self.exact else
                self.only_arrays or floats)
            self.shape = shape if fixed and not self.declared.startswith("list") else ()
            self.format = "+w" if self.shape else "+L"
        else:
            self.format = "Z" if self.kind == "text" else _PLAIN_FORMATS[self.kind]
        if self.exact and self.format in ("U", "Z", "+L"):
            self.format = self.format.lower()  # pyarrow would choose 32-bit offsets too.

    def _zone(self) -> str:
        if len(self.zones) > 1:
            raise self.error(*self.zones["local"], "has no time zone, unlike the time in row "
                             f"{self.zones['zoned'][0]}: give all of them a zone, or none")
        if "local" in self.zones:
            # numpy has no zones, and a read gives the times of any column in UTC.
            from_numpy = not isinstance(self.zones["local"][1], datetime)
            return "UTC" if from_numpy and self.declared.startswith("time") else ""
        return min(self.zone_names) if len(self.zone_names) == 1 else "UTC"

    def is_vector_with_gaps(self) -> bool:
        """Return whether only missing items kept a new column from being vectors."""
        return (self.format == "+L" and not self.declared and self.items is not None and
                self.items.kind == "float" and len(self.shapes) == 1 and min(self.shapes)[0] > 1)

    def quotes_json(self) -> bool:
        """Return whether a part of the type json got only strings, of which the first is JSON."""
        if self.declared == "json":
            return self.first.keys() == {"str"} and _is_json_text(self.first["str"][1])
        return any(part and part.quotes_json() for part in (self.items, *self.members.values()))

    def leaf(self) -> Column:
        """Return the innermost items of a list, or else the column itself."""
        return self if self.items is None else self.items.leaf()

    def field(self, label: str | None = None) -> Field:
        """Return the Arrow field."""
        name = (self.name if label is None else label).encode()
        if self.shape:
            field = self.leaf().field("item")
            for length in reversed(self.shape):
                field = (f"+w:{length}".encode(), b"item", None, (field,))
            return (field[0], name, *field[2:])
        children: tuple[Field, ...] = ()
        if self.kind == "struct":
            children = tuple(member.field(label) for label, member in self.members.items())
        elif self.kind in ("list", "map") and self.items is not None:
            children = (self.items.field("item" if self.kind == "list" else "entries"),)
        metadata = None
        if self.kind == "json":
            metadata = _metadata("ARROW:extension:name", "arrow.json")
        elif self.kind == "float" and self.format == "n":
            metadata = _metadata("meshsync.type", max(self.dtypes))
        elif (leaf := self.leaf()).nanoseconds and self.depth == 0 and not self.exact:
            metadata = _metadata("meshsync.type",
                                 f"{'list[' * leaf.depth}{leaf.kind}_ns{']' * leaf.depth}")
        return (self.format.encode(), name, metadata, children)

    # The second pass.

    def _nan_is_missing(self) -> bool:
        if self.exact and self.depth and self.kind == "json":
            return False
        return self.kind != "float" or (self.declared[:1] not in ("", "f") and not self.depth)

    def encode(self, values: Any, first_row: int) -> Array:
        """Return a slice as an Arrow array."""
        count = len(values)
        if self.format == "n":
            return (count, count, (), ())
        if self._is_native(values) and (values.ndim == 1 or self.shape):
            return self._encode_array(values)
        if isinstance(values, ArrowStrings) and self.format in ("U", "Z") and self.kind != "json":
            return values.encode()
        values = self._objects(values)
        present = None
        if self.gaps or (self.nan and self._nan_is_missing()) or self.kind in (
                "time", "duration") or "decimal" in self.first:
            kept = ("list", "json") if self._nan_is_missing() else ("list", "json", "float")
            present = [(kind := _kind(type(value))) != "missing" and
                       (kind in kept or bool(value == value)) for value in values]
        try:
            buffers, children = self._encode_objects(values, present, first_row)
        except (ValueError, TypeError, struct.error):
            if self.exact and self.depth:  # Only the column itself knows the row.
                raise
            for at, value in enumerate(values):
                try:
                    self._encode_objects([value], present and present[at:at + 1], first_row)
                except (ValueError, TypeError, struct.error) as error:
                    if isinstance(error, Invalid) and not isinstance(error, WrongType):
                        raise
                    cls = {UnicodeEncodeError: Invalid, ValueError: Invalid,
                           TypeError: WrongType}.get(type(error))
                    raise (cls or Overflow)(f"row {first_row + at}, column {self.name!r}: "
                                            f"{reprlib.repr(value)}: {error}") from None
            raise
        nulls = 0 if present is None else count - sum(present)
        return (count, nulls, (_bitmap(present) if nulls else None, *buffers), children)

    def _offsets(self, values: Sequence[Any]) -> bytes:
        wide = _core.offsets(values if isinstance(values, list) else list(values))
        ends = memoryview(wide).cast("q")
        return struct.pack(f"{len(ends)}i", *ends) if self.exact else wide

    def _encode_array(self, values: Any) -> Array:
        numpy = sys.modules["numpy"]
        count, data = len(values), numpy.ma.getdata(values)
        absent = numpy.ma.getmaskarray(values)
        absent = absent if values.ndim == 1 else absent.reshape(count, -1).all(axis=1)
        if self.shape:
            children, buffers = self._encode_vectors(data), ()
            return (count, int(absent.sum()), (_bitmap(~absent), *buffers), children)
        if data.dtype.kind in "Mm":
            absent = absent | numpy.isnat(data)
            data = data.astype(f"{data.dtype.kind}8[{'ns' if self.nanoseconds else 'us'}]")
        elif self.format != "b":
            absent = absent | numpy.isnan(data) if self._nan_is_missing() else absent
            data = data.astype(_CODES.get(self.format, "q"), copy=False)
        return (count, int(numpy.count_nonzero(absent)),
                (_bitmap(~absent), _bitmap(data) if self.format == "b" else data.tobytes()), ())

    def _encode_vectors(self, data: Any) -> tuple[Array]:
        """Encode the elements of a numpy array of vectors."""
        leaf = self.leaf()
        flat = data.reshape(-1)
        elements = (_bitmap(flat) if leaf.format == "b" else
                    flat.astype(_CODES[leaf.format], copy=False).tobytes())
        array: Array = (len(flat), 0, (None, elements), ())
        for length in reversed(self.shape[1:]):
            array = (array[0] // length, 0, (None,), (array,))
        return (array,)

    def _encode_objects(self, values: Sequence[Any], present: Sequence[bool] | None,
                        first_row: int) -> tuple[tuple[bytes, ...], tuple[Array, ...]]:
        def converted(convert: Callable[[Any], Any] | None, empty: Any) -> Sequence[Any]:
            if present is None:
                return values if convert is None else list(map(convert, values))
            return [empty if not there else value if convert is None else convert(value)
                    for value, there in zip(values, present)]

        if self.shape and self.only_arrays:
            numpy = sys.modules["numpy"]
            zeros = numpy.zeros(self.shape, _CODES.get(self.leaf().format, "?"))
            return (), self._encode_vectors(numpy.array(converted(numpy.asarray, zeros)))
        if self.kind == "struct":
            dicts = converted(None, {})
            return (), tuple(member.encode([one.get(name) for one in dicts], first_row)
                             for name, member in self.members.items())
        if self.kind in ("list", "map") and self.items is not None:
            lists = converted(_entries if self.kind == "map" else
                              lambda value: value if isinstance(value, (list, tuple)) else
                              self._objects(value.__array__() if not is_array(value) else value),
                              [0.0] * self.shape[0] if self.shape else ())
            items = self.items.encode(list(chain.from_iterable(lists)), first_row)
            return () if self.shape else (self._offsets(lists),), (items,)
        if self.kind in ("str", "text") and set(self.first) == {"str"}:
            strings = converted(None, "")
            if (joined := "".join(strings)).isascii():  # Each character is then one byte.
                return (self._offsets(strings), joined.encode()), ()
        if self.format in ("U", "Z", "u", "z"):
            encoders: dict[str, Callable[[Any], bytes]] = {
                "str": str.encode, "bytes": bytes, "uuid": lambda value: str(value).encode(),
                "text": key_text if set(self.first) != {"str"} else _key_bytes,
                "json": lambda value: _json(value).encode()}
            texts = converted(encoders[self.kind], b"")
            return (self._offsets(texts), b"".join(texts)), ()
        if self.kind == "bool":
            return (_bitmap(converted(bool, False)),), ()
        if self.kind == "decimal":
            return (b"".join(converted(self._decimal, bytes(16))),), ()
        unit = 1 if self.nanoseconds else 1000
        numbers: dict[str, Callable[[Any], int]] = {
            **({"int": int} if "bool" in self.first else {}),
            "time": lambda value: _nanoseconds(value) // unit,
            "duration": lambda value: _nanoseconds(value) // unit,
            "date": lambda value: (value.toordinal() - _EPOCH.toordinal()
                                   if isinstance(value, date) else int(value.astype("i8"))),
            "time_of_day": lambda value: _nanoseconds(datetime.combine(_EPOCH, value)) // 1000}
        return (struct.pack(f"{len(values)}{_CODES.get(self.format, 'q')}",
                            *converted(numbers.get(self.kind), 0)),), ()

    def _decimal(self, value: Any) -> bytes:
        numerator, denominator = (value if isinstance(value, Decimal) else
                                  int(value)).as_integer_ratio()
        scaled: int = numerator * 10**self.scale // denominator
        return scaled.to_bytes(16, "little", signed=True)


def _key_bytes(text: str) -> bytes:
    return str.encode(text, "utf-8", "surrogateescape")
