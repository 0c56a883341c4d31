# SPDX-License-Identifier: Apache-2.0
"""Chooses the Arrow type that holds each value of a column of Python or numpy values exactly.

A column is shown all of its values, slice by slice. The library then converts them to that type,
and builds the arrays (core/load_values.c), so that none of this needs pyarrow.
"""

from __future__ import annotations

import math
import re
import reprlib
import struct
import sys
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from itertools import chain, repeat
from typing import Any, NoReturn
from uuid import UUID

from . import _core
from ._buffers import item_of, members_of
from ._cells import UNIT_NS, pairs_of
from ._errors import Error, Invalid, WrongType

Field = tuple[bytes, bytes, bytes | None, tuple[Any, ...]]

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
# What core/load_values.c needs to convert the most common objects by itself.
TYPES = (date, datetime, Decimal, _EPOCH.replace(tzinfo=None), _EPOCH, _MICROSECOND)
_DECIMAL_DIGITS = 38
_VECTOR_DIMS_MAX, _VECTOR_BYTES_MAX = 4, 2**22  # Larger arrays are lists.
_DEPTH_MAX = 15  # MESHSYNC_DEPTH_MAX
_MEMBERS_MAX = 256  # Dicts with more names than this use them as data, and stay JSON.
_TOO_DEEP = "is nested too deeply: declare the column as json"
_DATETIME_US = range(-62135596800 * 10**6, 253402300800 * 10**6)  # The years 1 to 9999.
_FLOAT_DIGITS = {2: 11, 4: 24, 8: 53}  # The binary digits of a float of each size.
# Arrow's format for each numpy type.
_FORMATS = {"b1": "b", "i1": "c", "i2": "s", "i4": "i", "i8": "l", "u1": "C", "u2": "S", "u4": "I",
            "u8": "L", "f2": "e", "f4": "f", "f8": "g"}
_SURROGATE = re.compile("[\ud800-\udfff]")  # It stands for a byte of a key that is not UTF-8.
_DTYPES = {format: dtype for dtype, format in _FORMATS.items()}
_KINDS: tuple[tuple[Any, str], ...] = (
    (type(None), "missing"), (bool, "bool"), (int, "int"), (float, "float"), (str, "str"),
    ((bytes, bytearray, memoryview), "bytes"), (UUID, "uuid"), (Decimal, "decimal"),
    (datetime, "time"), (date, "date"), (time, "time_of_day"), (timedelta, "duration"),
    ((list, tuple), "list"), (Mapping, "json"))
_NUMPY_KINDS = {"b": "bool", "i": "int", "u": "int", "f": "float", "M": "time", "m": "duration"}
_PLAIN_FORMATS = {"missing": "n", "bool": "b", "str": "u", "uuid": "u", "json": "u", "text": "z",
                  "bytes": "z", "date": "tdD", "time_of_day": "ttu"}


class Overflow(WrongType, Invalid, OverflowError):
    """A number is outside the range of its column."""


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


def _metadata(name: str, text: str) -> bytes:
    return struct.pack(f"=ii{len(name)}si{len(text)}s", 1, len(name), name.encode(), len(text),
                       text.encode())


def _ticks(value: Any, unit: str) -> int | None:
    """Convert a NumPy time, or return None if it does not fit. NumPy refuses some that do."""
    own, step = sys.modules["numpy"].datetime_data(value.dtype)
    if own in UNIT_NS:
        ticks, rest = divmod(int(value.astype("i8")) * step * UNIT_NS[own], UNIT_NS[unit])
        return ticks if rest == 0 and abs(ticks) < 2**63 else None
    try:
        converted = value.astype(f"{value.dtype.kind}8[{unit}]")
        return int(converted.astype("i8")) if converted.astype(value.dtype) == value else None
    except OverflowError:
        return None


def _nanoseconds(value: Any) -> int:
    """Return the exact length of a duration, or the distance of a time from 1970."""
    if isinstance(value, datetime):
        whole = datetime.combine(value.date(), value.time(), value.tzinfo or UTC)
        return (whole - _EPOCH) // _MICROSECOND * 1000 + int(getattr(value, "nanosecond", 0))
    if isinstance(value, timedelta):
        micros = (value.days * 86400 + value.seconds) * 10**6 + value.microseconds
        return micros * 1000 + int(getattr(value, "nanoseconds", 0))
    for unit in ("us", "ns"):
        if (ticks := _ticks(value, unit)) is not None:
            return ticks * UNIT_NS[unit]
    raise ValueError("is outside the range or the precision of a time")


def zone_name(zone: Any) -> str:
    """Return the name of a time zone, or "UTC" if it has none."""
    return getattr(zone, "key", None) or getattr(zone, "zone", None) or "UTC"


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
    """

    def __init__(self, name: str, declared: str = "", *, text_key: bool = False, key: bool = False,
                 depth: int = 0) -> None:
        self.name, self.declared, self.text_key, self.key = name, declared, text_key, key
        self.depth = depth
        self.members: dict[str, Column] = {}
        self.is_map = declared.startswith("map")
        self.zones: dict[str, tuple[int, Any]] = {}  # The first "local" and "zoned" time.
        self.zone_names: set[str] = set()
        # The zone of numpy's times, which have none. A read gives those of any column in UTC.
        self.zone: str | None = "UTC" if declared.startswith("time") else None
        self.dates = "date" in declared
        self.first: dict[str, tuple[int, Any]] = {}  # The first row and value of each kind.
        self.dtypes: set[str] = set()  # numpy's type of each number, or "" for Python's.
        self.low = self.high = 0  # The range of the integers.
        self.inexact: tuple[int, Any] | None = None  # An integer that a float cannot hold.
        self.nan = self.nanoseconds = self.surrogates = False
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

    def observe(self, values: Any, rows: Sequence[int]) -> None:
        """Look at a slice. `rows` has the row number of each value."""
        if not len(values):
            return
        self.all_masked = (self.all_masked and is_array(values) and values.dtype.kind == "f" and
                           values.ndim == 1 and not sys.modules["numpy"].ma.count(values))
        if self._is_native(values):
            self._observe_array(values, rows)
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
            if (kind == "float" and (total := sum(values) if cls is float and len(classes) == 1
                                     else float("nan")) != total
                    or kind == "decimal" and self.text_key
                    or cls.__name__ in ("datetime64", "timedelta64")):
                count = len(places)
                places = [at for at in places if values[at] == values[at]]
                self.nan = self.nan or (kind == "float" and len(places) < count)
            if cls.__name__ == "datetime64" and all(self._is_day(values[at]) for at in places):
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
                and (values.dtype.str[1:] in _FORMATS or
                     (values.dtype.kind in "Mm" and values.ndim == 1)))

    def _is_day(self, values: Any) -> bool:
        return bool(values.dtype == "M8[D]") and "time" not in self.declared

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
        return Column(self.name, declared, depth=self.depth + 1)

    def _observe_dicts(self, values: Sequence[Any], rows: Sequence[int]) -> None:
        names = {} if self.is_map else dict.fromkeys(chain.from_iterable(values))
        if not all(isinstance(name, str) for name in names):
            if self.members or any(isinstance(name, str) for name in names):
                at = next(at for at, value in enumerate(values)
                          if not all(isinstance(name, str) for name in value))
                raise self.error(rows[at], values[at], "is among dicts whose keys are only partly "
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
        zones = [getattr(value, "tzinfo", self.zone) for value in values]
        # Some libraries' zones cannot be hashed.
        for zone in dict(zip(map(id, zones), zones)).values():
            at = zones.index(zone)
            self.zones.setdefault("local" if zone is None else "zoned", (rows[at], values[at]))
            self.zone_names.add(zone if isinstance(zone, str) else zone_name(zone))

    def _child(self, row: int, value: Any) -> Column:
        item = item_of(self.declared) if self.declared.startswith(("list", "map")) else ""
        self.items = self.items or self._part(item, row, value)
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
        if self._is_day(values):
            self._note("date", rows[0], values[0])
            if (far := ~numpy.isnat(values) & (abs(values.astype("i8")) >= 2**31)).any():
                raise self.error(rows[far.argmax()], values[far.argmax()],
                                 "is outside the range of a date", Overflow)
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
        try:
            same = data.astype(f"{data.dtype.kind}8[{unit}]").astype(data.dtype) == data
        except OverflowError:
            same = numpy.reshape([_ticks(one, unit) is not None for one in data.flat], data.shape)
        return same | numpy.isnat(data) | numpy.ma.getmaskarray(values)

    def _observe_kind(self, kind: str, values: Sequence[Any], rows: Sequence[int]) -> None:
        self._note(kind, rows[0], values[0])
        if kind == "time":
            self._observe_zones(values, rows)
        if self.declared == "json":
            return
        if kind == "json":
            self._observe_dicts(values, rows)
        elif kind == "str" and self.text_key:
            self.surrogates = self.surrogates or not (text := "".join(values)).isascii() and bool(
                _SURROGATE.search(text))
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
        elif kind in ("time", "duration", "time_of_day", "decimal") and type(values[0]) not in (
                datetime, timedelta):  # These two have no nanoseconds.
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
        else:
            self.nanoseconds = _nanoseconds(value) % 1000 != 0 or self.nanoseconds

    def _observe_lists(self, values: Sequence[Any], rows: Sequence[int]) -> None:
        child = self._child(rows[0], values[0])
        if isinstance(values[0], (list, tuple)):
            self.only_arrays = False
            self.shapes.update((len(value),) for value in values)
            child.observe(list(chain.from_iterable(values)),
                          list(chain.from_iterable(map(repeat, rows, map(len, values)))))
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
        if self.declared == "json":  # The library refuses strings that are JSON text by mistake.
            return "str" if kinds == {"str"} else "json"
        if kinds == {"json"}:
            is_struct = self.declared.startswith("struct") or 0 < len(self.members) <= _MEMBERS_MAX
            return "map" if self.is_map else "struct" if is_struct else "json"
        if self.nan and not self.declared and (self.depth or kinds == {"int"}):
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
        if self.text_key and (len(kinds) > 1 or not fits or self.surrogates or "decimal" in kinds):
            return "text"
        if kinds == {"int", "float"} and self.inexact is not None:
            raise self.error(*self.inexact, "cannot be stored exactly in a column of floats")
        if kinds == {"int"} and not fits:
            raise Overflow(f"column {self.name!r}: the integers from {self.low} to {self.high} do "
                           "not fit into 64 bits: convert them to str or Decimal; nothing was "
                           "written")
        if kinds in ({"int", "float"}, {"int", "decimal"}, {"str", "uuid"}):
            kinds -= {"int", "str"}
        if len(kinds) > 1 and self.depth and not self.declared:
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
        elif self.kind == "time":
            self.format = f"ts{unit}:{self._zone()}"
        elif self.kind == "struct":
            self.format = "+s"
            for member in self.members.values():
                member.decide()
        elif self.kind == "map" and self.items is not None:
            self.format = "+m"
            if not self.items.first:  # Maps without entries fit any map.
                self.items = Column(self.name, depth=self.depth + 1)
                self.items.observe(_entries({"": ""}), [0])
            self.items.decide()
        elif self.kind == "duration":
            self.format = f"tD{unit}"
        elif self.kind == "decimal":
            self.format = f"d:{_DECIMAL_DIGITS},{self.scale}"
        elif self.kind == "list" and self.items is not None:
            self.items.decide()
            shape = next(iter(self.shapes))
            fixed = (len(self.shapes) == 1 and 0 not in shape and self.only_arrays and
                     (not self.depth or len(shape) > 1))
            self.shape = shape if fixed and not self.declared.startswith("list") else ()
            self.format = "+w" if self.shape else "+l"
        else:
            self.format = _PLAIN_FORMATS[self.kind]

    def _zone(self) -> str:
        if len(self.zones) > 1:
            raise self.error(*self.zones["local"], "has no time zone, unlike the time in row "
                             f"{self.zones['zoned'][0]}: give all of them a zone, or none",
                             Invalid)
        if "local" in self.zones:
            if type(self.zones["local"][1]) is datetime and self.declared in ("time", "time_ns"):
                raise self.error(*self.zones["local"], "has no time zone: use value.replace(tzinfo="
                                 "timezone.utc), or value.astimezone() for local time", Invalid)
            return ""
        return min(self.zone_names) if len(self.zone_names) == 1 else "UTC"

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
        return (self.format.encode(), name, metadata, children)

    def prepared(self, values: Any, first_row: int) -> Any:
        """Return a slice as a column for _core.build()."""
        if self.format == "n" or values is None:
            return None
        if self._is_native(values) and (values.ndim == 1 or self._is_vector()):
            return self._memory(values)
        values = self._objects(values)
        if self.kind == "text" or self.nan and (
                self.kind != "float" or self.declared[:1] not in ("", "f")):
            values = [None if (kind := _kind(type(value))) == "missing" or
                      kind in ("float", "decimal") and value != value else value
                      for value in values]
        if self.kind == "text":
            keys: list[bytes | None] = []
            self._each(lambda key: keys.append(None if key is None else key_text(key)), values,
                       range(first_row, first_row + len(values)))
            return keys
        if self._is_vector() and not (self.gaps or self.nan):
            numpy = sys.modules["numpy"]
            return self._memory(numpy.array(list(map(numpy.asarray, values))))
        return values if isinstance(values, list) else list(values)

    def _is_vector(self) -> bool:
        return bool(0 < len(self.shape) <= _VECTOR_DIMS_MAX and math.prod(self.shape) * int(
            _DTYPES[self.leaf().format][1]) <= _VECTOR_BYTES_MAX)

    def _memory(self, values: Any) -> tuple[bytes, bytes]:
        """Return the elements of a numpy array in the column's type, and which rows are missing."""
        numpy = sys.modules["numpy"]
        data, absent = numpy.ma.getdata(values), numpy.ma.getmaskarray(values)
        if values.ndim > 1:
            absent = absent.reshape(len(values), math.prod(self.shape)).all(axis=1)
        if data.dtype.kind in "Mm":
            absent = absent | numpy.isnat(data)
            data = data.astype("i8").astype("i4") if self.kind == "date" else data.astype(
                f"{data.dtype.kind}8[{'ns' if self.nanoseconds else 'us'}]")
        else:
            if values.ndim == 1 and self.declared[:1] not in ("", "f"):
                absent = absent | numpy.isnan(data)
            data = data.astype(_DTYPES.get(self.leaf().format, "i8"), copy=False)
        return data.tobytes(), absent.tobytes()


def build(columns: Sequence[Column], values: Sequence[Any], rows: range) -> object:
    """Return a slice of each column, or None for one without values, as a held Arrow batch."""
    def blame(column: int, row: int, error: BaseException) -> NoReturn:
        if not isinstance(error, (Error, ArithmeticError, TypeError, ValueError, RecursionError)):
            raise error
        cls = (Overflow if isinstance(error, OverflowError) else
               WrongType if isinstance(error, TypeError) else Invalid)
        raise columns[column].error(rows[row], parts[column][row], f"cannot be stored: {error}",
                                    cls) from None

    parts = tuple(one.prepared(part if rows else None, rows.start)
                  for one, part in zip(columns, values))
    return _core.build((b"+s", b"", None, tuple(one.field() for one in columns)), parts, len(rows),
                       blame, TYPES)
