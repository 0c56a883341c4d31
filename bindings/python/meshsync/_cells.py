# SPDX-License-Identifier: Apache-2.0
"""The hooks with which the extension converts cells that are not plain Python values."""

from __future__ import annotations

import json
import operator
from collections.abc import Callable, Mapping
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from fractions import Fraction
from typing import Any, NamedTuple, NoReturn
from uuid import UUID

from ._errors import Error, Invalid
from ._escape import escaped
from ._renames import Renames
from ._values import ARRAY_DTYPES, from_us, to_us

Schema = tuple[tuple[str, str], ...]
_Columns = tuple[tuple[str, str, bytes], ...]  # Name, type and the bytes of the meshsync_type.

# The values of the library's enum meshsync_kind for the types that decode() converts.
KINDS = {"json": 18, "time": 19, "time_ns": 20, "date": 21, "time_of_day": 22, "duration": 23,
         "duration_ns": 24, "decimal": 25, "local_time": 26, "local_time_ns": 27}
_DIGITS_MAX = 38
_VECTOR_DIMS_MAX = 4
_EPOCH_DAY = date(1970, 1, 1).toordinal()
_US = timedelta(microseconds=1)
_DAY_NS = 86400 * 10**9
UNIT_NS = {"W": 7 * _DAY_NS, "D": _DAY_NS, "h": 3600 * 10**9, "m": 60 * 10**9, "s": 10**9,
           "ms": 10**6, "us": 1000, "ns": 1}


class OutOfRange(Invalid, OverflowError):
    """A value is outside the range of its column's type, or of the Python type that reads it."""


class StoredKey(bytes):
    """A key of another type in a table whose key is bytes. It differs from the same plain bytes."""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, StoredKey) and bytes(self) == bytes(other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = bytes.__hash__

    def __repr__(self) -> str:
        return f"StoredKey({bytes(self)!r})"


class Described(NamedTuple):
    """The columns and the key of a table, as one Table object sees them.

    The extension reads the first four members by position.
    """

    names: tuple[str, ...]
    """All column names, starting with `known`."""
    known: tuple[str, ...]
    """The columns that the object was opened with. Assigning a row replaces only these."""
    types: dict[str, bytes | None]
    """The meshsync_type of each column, or None if the value decides: in a clash, or if untyped."""
    key: Schema
    kinds: Schema
    clashes: dict[str, tuple[str, ...]]
    untyped: frozenset[str]
    """The columns that have no values yet. The first values give them their type."""
    renames: Renames
    outdated: dict[str, bytes]
    """The former names in the object's schema, with their types. Renamed ones take values."""
    positions: tuple[str, ...]
    """The stored names of `known`, including the columns that others have dropped since."""

    def knowing(self, known: tuple[str, ...]) -> Described:
        return self._replace(known=known, names=tuple(dict.fromkeys((*known, *self.names))),
                             positions=tuple(map(self.renames.stored, known)))

    def stored_name(self, name: str) -> str:
        return self.renames.stored(name)

    def field_name(self, stored: str) -> str:
        return self.renames.of_stored(stored) or stored

    def current_row(self, table: str, row: Any) -> tuple[Any, Mapping[str, bytes | None]]:
        """Return a row with the current names of its columns, and the types of those."""
        renames = self.renames
        if isinstance(row, tuple) and len(row) == len(self.positions) != len(self.known):
            declared = {renames.stored(name): name for name in self.outdated}
            if any(renames.of_stored(one) is None and one not in declared
                   for one in self.positions):
                raise Invalid(f"a column of table {table} was dropped, so a tuple of {len(row)} "
                              "values is ambiguous: pass a dict, or open the table again")
            row = {declared.get(one) or self.field_name(one): value
                   for one, value in zip(self.positions, row)}
        if not isinstance(row, dict) or row.keys() <= self.types.keys():
            return row, self.types
        found = {}
        for name, value in row.items():
            current = renames.current(name)
            if current != name and (name not in self.outdated or current in row
                                    or (current is None and value is not None)):
                remedy = ("leave that name out" if current is None else
                          f"give its value only as {current!r}" if current in row else
                          f"use {current!r}")
                raise Invalid(f"{renames.explain(table, name)}: {remedy}, or reuse the old name "
                              "with table.add_column()")
            found[name if current is None else current] = value
        return found, {**self.types, **self.outdated}


def describe(altered: list[tuple[str, str | None, str]],
             given: _Columns, stored: _Columns, key: _Columns,
             before: Described | None, untyped: int, tentative: _Columns) -> Described:
    """Combine the schema that a table was opened with and the table's stored columns.

    An object never reorders its columns, because programs use their positions, and because the
    table's own order can change when nodes sync.
    """
    renames = Renames(altered)
    outdated = {name: packed for name, _, packed in given if renames.current(name) != name}
    positions = before.positions if before else tuple(renames.stored(one[0]) for one in given)
    given = tuple((current, kind, packed) for name, kind, packed in given
                  if (current := renames.current(name)) is not None)
    found: dict[str, dict[str, bytes]] = {}
    for name, kind, packed in (*given, *stored):
        found.setdefault(name, {})[kind] = packed
    chosen = dict.fromkeys(name for name, _, _ in given)
    if before and before.renames and not renames:  # The table was dropped.
        before, positions = None, tuple(chosen)
    positions = tuple(one for one in dict.fromkeys(positions)
                      if (current := renames.of_stored(one)) is None or current in found)
    known = renames.follow(positions, Renames(()))
    earlier = (name for name in (renames.follow(before.names, before.renames) if before else ())
               if name in found)
    names = tuple(dict.fromkeys((*known, *earlier, *found)))
    typeless = frozenset(name for name, _, _ in stored[len(stored) - untyped:])
    return Described(
        names, known or names,
        {name: next(iter(found[name].values()))
         if name in chosen or (len(found[name]) == 1 and name not in typeless) else None
         for name in names},
        tuple((name, kind) for name, kind, _ in key),
        tuple((name, next(iter(found[name]))) for name in names),
        {name: tuple(sorted(found[name])) for name in names if len(found[name]) > 1},
        typeless | {name for name, _, _ in tentative},
        renames, outdated, positions if known else tuple(map(renames.stored, names)))


# Errors.

def blame(error: BaseException, table: str, key: Any, column: str | None) -> BaseException:
    """Return the error of a conversion, with the place of the value. A query's key is `...`."""
    place = f"table {table}, " + (f"key {key!r}" if column is None else f"column {column}")
    message = f"{place}: {error}" + ("" if column is None or key is ... else f" (key {key!r})")
    if isinstance(error, OverflowError):
        return OutOfRange(message)
    if type(error) in (TypeError, ValueError):
        return type(error)(escaped(message))
    if isinstance(error, Error):
        error.args = (message,)
    elif isinstance(error, Exception):
        error.add_note(escaped(message))
    return error


def refuse_name(table: str, name: Any, columns: Mapping[str, Any]) -> NoReturn:
    raise ValueError(escaped(f"table {table} has no column {name!r}: it has {tuple(columns)!r}"))


def refuse_row(table: str, count: int) -> NoReturn:
    raise TypeError(escaped(f'table "{table}" has rows with a schema: pass a dict, or a tuple of '
                            + ("1 value" if count == 1 else f"all {count} columns")))


# Python to library.

def _is_missing(value: Any) -> bool:
    """Return whether a value is pandas.NA, pandas.NaT or numpy.ma.masked."""
    kind = type(value)
    return (kind.__name__ in ("NAType", "NaTType", "MaskedConstant")
            and kind.__module__.startswith(("pandas", "numpy")))


def _check_json(value: Any) -> Any:
    """Return a value that json.dumps() writes exactly. It would turn the key 1 into "1"."""
    if isinstance(value, (dict, Mapping)):
        for name in value:
            if not isinstance(name, str):
                raise TypeError(f"cannot store a dict unless its keys are str: found {name!r}")
        return {name: _check_json(item) for name, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_check_json(item) for item in value]
    if getattr(getattr(value, "dtype", None), "kind", "O") in "biufU":
        return value.tolist()
    return None if _is_missing(value) else value


def _json(value: Any) -> tuple[str, bytes]:
    return "json", json.dumps(_check_json(value), ensure_ascii=False, allow_nan=False,
                              separators=(",", ":")).encode()


def _decimal(value: Decimal) -> tuple[str, bytes]:
    sign, digits, exponent = value.as_tuple()
    if not isinstance(exponent, int):
        raise ValueError(f"{value!r} is not a finite decimal: pass None for a missing value")
    text = "".join(map(str, digits))
    kept = text.rstrip("0")
    exponent = exponent + len(text) - len(kept) if kept else 0
    precision = max(len(kept) + max(exponent, 0), -exponent, 1)
    if precision > _DIGITS_MAX:
        raise OverflowError(f"{value!r} has more than {_DIGITS_MAX} digits")
    number = int(kept or 0) * 10 ** max(exponent, 0) * (-1 if sign else 1)
    return f"decimal({precision},{max(-exponent, 0)})", number.to_bytes(16, "little", signed=True)


def _counted(kind: str, ns: int, hint: str, value: Any) -> tuple[str, int]:
    """Return a time or a duration in microseconds, or in nanoseconds if it needs them."""
    if ns % 1000 and hint == kind:
        raise ValueError(f"{value!r} has nanoseconds, which the type {kind} cannot hold: round it, "
                         f"or use the type {kind}_ns")
    if ns % 1000 or hint == f"{kind}_ns":
        kind += "_ns"
    else:
        ns //= 1000
    if not -2**63 < ns < 2**63:
        raise OverflowError(f"{value!r} does not fit into {kind}")
    return kind, ns


def _numpy_time(value: Any, hint: str) -> tuple[str | None, Any]:
    import numpy as np

    if np.isnat(value):
        return None, None
    instant = value.dtype.kind == "M"
    if instant and np.datetime_data(value.dtype)[0] in ("Y", "M"):
        value = value.astype("M8[D]")
    unit, step = np.datetime_data(value.dtype)
    if unit not in UNIT_NS:
        raise TypeError(f"{value!r} has the unit {unit!r}: convert it to a unit from weeks to "
                        "nanoseconds")
    ns = int(value.astype("i8")) * step * UNIT_NS[unit]
    if instant and ns % _DAY_NS == 0 and (hint == "date" or not hint and unit == "D"):
        if not -2**31 <= ns // _DAY_NS < 2**31:
            raise OverflowError(f"{value!r} does not fit into date")
        return "date", ns // _DAY_NS
    if not instant and hint == "time_of_day" and ns % 1000 == 0 and 0 <= ns < _DAY_NS:
        return hint, ns // 1000
    kind = "local_time" if hint.startswith("local_time") else "time"
    return _counted(kind if instant else "duration", ns, hint, value)


def _array(value: Any, hint: str) -> tuple[str | None, Any]:
    import numpy as np

    if hasattr(value, "detach"):  # A torch tensor, on any device. numpy lacks bfloat16.
        value = value.detach().cpu()
        value = value.float() if str(value.dtype) == "torch.bfloat16" else value
    if not isinstance(getattr(value, "dtype", None), np.dtype) and hasattr(value, "isna"):
        return None, list(value)  # Converting a nullable pandas array would round its integers.
    array = np.asanyarray(value)
    if isinstance(array, np.ma.MaskedArray) and np.any(array.mask):
        if np.all(array.mask) and not hint.startswith("list"):
            return None, None
        if hint.endswith("]") and not hint.startswith("list"):
            raise ValueError("the array is partly masked, but a vector has no missing elements: "
                             "call array.filled(), or use a list column")
        return None, list(array)
    array = np.asarray(array)
    kind = array.dtype.kind
    if array.ndim == 0:
        if kind in "Mm":
            return _numpy_time(array[()], hint)
        if kind not in "biufUSO" or array.dtype.itemsize > 8 and kind == "f":
            raise TypeError(f"{value!r} cannot be stored in a column")
        return None, array.item()
    name = array.dtype.str[1:].replace("b1", "?")
    if (hint.startswith("list") or name not in ARRAY_DTYPES or array.size == 0
            or array.ndim > _VECTOR_DIMS_MAX):
        return None, array.tolist() if array.ndim == 1 and kind in "biufUS" else list(array)
    return (f"{name.replace('?', 'bool')}[{','.join(map(str, array.shape))}]",
            array.astype(array.dtype.newbyteorder("<"), copy=False).tobytes())


def _number(value: Any, hint: str) -> tuple[str | None, Any]:
    """Convert an int of more than 64 bits, a Decimal, a Fraction or another kind of number."""
    if isinstance(value, int):
        if hint == "time":
            raise OverflowError(f"{value!r} does not fit into time: a number counts microseconds "
                                "since 1970, within the years 1 to 9999, so convert its unit")
        if hint.startswith("decimal"):
            return _decimal(Decimal(value))
        if hint[:1] == "f" and value.bit_length() < 1024 and float(value) == value:
            return None, float(value)
        raise OverflowError(f"{value!r} does not fit into {hint or '64 bits'}")
    if hasattr(value, "__index__"):
        return None, operator.index(value)
    if hint[:1] == "f" and isinstance(value, (Decimal, Fraction)):
        if abs(number := float(value)) == float("inf") and number != value:
            raise OverflowError(f"{value!r} does not fit into {hint}")
        return None, number
    if isinstance(value, Decimal):
        return _decimal(value)
    if hint[:1] == "f" and hasattr(value, "__float__"):
        return None, float(value)
    raise TypeError(f"{value!r} is not a valid {hint}" if hint else
                    f"{type(value).__name__} cannot be stored in a column")


def encode(value: Any, hint: str) -> tuple[str | None, Any]:
    """Return (type, integer or bytes), or (None, an equivalent value that is simpler).

    `hint` is the type of the column, or "" if it is unknown.
    """
    if _is_missing(value):
        return None, None
    if hint == "json" or not hint and isinstance(value, dict):
        return _json(value)
    if isinstance(value, Mapping) and hint.startswith(("struct", "map")):
        return None, dict(value)
    if isinstance(value, UUID) and hint == "str":
        return None, str(value)
    if isinstance(value, datetime) and hint.startswith("local_time"):
        if value.tzinfo is not None:
            raise ValueError(f"{value!r} has a time zone, but the column has none: use "
                             "value.replace(tzinfo=None)")
        ns = to_us(datetime.combine(value, value.time(), UTC)) * 1000
        return _counted("local_time", ns + getattr(value, "nanosecond", 0), hint, value)
    if isinstance(value, datetime):
        if hasattr(value, "to_datetime64") and value.tzinfo is not None:  # pandas.Timestamp
            return _numpy_time(value.to_datetime64(), "time" if hint == "date" else hint)
        return _counted("time", to_us(value) * 1000, hint, value)
    if isinstance(value, date):
        return "date", value.toordinal() - _EPOCH_DAY
    if isinstance(value, timedelta):
        if hasattr(value, "to_timedelta64"):  # pandas.Timedelta
            return _numpy_time(value.to_timedelta64(), hint)
        return _counted("duration", value // _US * 1000, hint, value)
    if isinstance(value, time):
        if value.tzinfo is not None:
            raise ValueError(f"{value!r} has a time zone, which time_of_day cannot hold")
        seconds = (value.hour * 60 + value.minute) * 60 + value.second
        return "time_of_day", seconds * 10**6 + value.microsecond
    if isinstance(value, (bytearray, memoryview)):
        return None, bytes(value)
    if hasattr(value, "__array__"):
        return _array(value, hint)
    return _number(value, hint)


def pairs_of(value: Any) -> list[tuple[Any, Any]]:
    """Return the entries of a map, which pyarrow gives as pairs and polars as dicts."""
    if isinstance(value, Mapping):
        return list(value.items())
    pairs = [(one["key"], one["value"]) if isinstance(one, dict) and one.keys() == {"key", "value"}
             else one for one in value]
    if not all(isinstance(one, (list, tuple)) and len(one) == 2 for one in pairs):
        raise TypeError("a map takes a dict, or a list of (key, value) pairs")
    return list(map(tuple, pairs))


# Library to Python.

def map_of(flat: list[Any]) -> dict[Any, Any] | list[tuple[Any, Any]]:
    """Return alternating keys and values as a dict, or as pairs if no dict can hold the keys."""
    pairs = list(zip(flat[::2], flat[1::2]))
    try:
        return found if len(found := dict(pairs)) == len(pairs) else pairs
    except TypeError:
        return pairs


def decode(kind: int, content: Any, scale: int = 0) -> Any:
    """Convert the integer or the bytes of a cell whose kind is in KINDS."""
    try:
        return _DECODERS[kind](content) if kind != KINDS["decimal"] else Decimal(
            f"{int.from_bytes(content, 'little', signed=True)}E-{scale}")
    except OverflowError:  # The datetime module has only the years 1 to 9999.
        import numpy as np

        return np.datetime64(content, "D" if kind == KINDS["date"] else "us")


def _integer(text: str) -> int | Decimal:
    try:
        return int(text)
    except ValueError:  # Python limits the digits of an int that it parses.
        return Decimal(text)


def _from_json(text: bytes) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return json.loads(text, parse_int=_integer)


def _date(days: int) -> date:
    return date(1970, 1, 1) + timedelta(days)


def _nanoseconds(name: str) -> Callable[[int], Any]:
    def convert(count: int) -> Any:
        import numpy as np

        return getattr(np, name)(count, "ns")
    return convert


_DECODERS: dict[int, Callable[[Any], Any]] = {
    KINDS["json"]: _from_json, KINDS["time"]: from_us, KINDS["date"]: _date,
    KINDS["time_of_day"]: lambda us: from_us(us).time(), KINDS["duration"]: lambda us: us * _US,
    KINDS["local_time"]: lambda us: from_us(us).replace(tzinfo=None),
    KINDS["local_time_ns"]: _nanoseconds("datetime64"),
    KINDS["time_ns"]: _nanoseconds("datetime64"), KINDS["duration_ns"]: _nanoseconds("timedelta64")}


def array_tools() -> tuple[Callable[..., Any], tuple[Any, ...]]:
    """Return numpy.frombuffer, and the dtype for each value of the enum meshsync_dtype."""
    import numpy as np

    return np.frombuffer, tuple(np.dtype("<" + name) if name else None for name in ARRAY_DTYPES)
