# SPDX-License-Identifier: Apache-2.0
"""Turns dicts of columns and iterables of dicts into input for the loader."""

from __future__ import annotations

import pickle
import reprlib
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from itertools import chain, islice
from numbers import Number
from typing import IO, Any, NamedTuple

from ._errors import Invalid, WrongType
from ._load_column import Column, build, is_array, python_values, zone_name
from ._temporary import is_plain, temporary_file

KeyFunction = Callable[[dict[str, Any]], Any]

ABSENT = "meshsync.absent"  # The column that tells the loader which cells a row does not name.
_SLICE_ROWS = 16384
_SLICE_CELLS = 2**19  # Bounds the memory of a slice of a wide frame, or of one with embeddings.
_SPOOL_BYTES = 2**24  # An iterator that yields more than this is buffered on disk.


class Slice(NamedTuple):
    """Some rows of the input."""

    rows: int
    values: dict[str, Any]
    """The values of each column that any of these rows has."""
    names: list[tuple[str, ...]] | None = None
    """The columns that each row has, if the rows differ in them."""


@dataclass
class Target:
    """What the readers need to know about the table and the key."""

    columns: dict[str, str]
    key_kinds: tuple[str, ...]
    key: tuple[str, ...]
    """The input columns that form the key. For a key function, the names of its results."""
    function: KeyFunction | None
    cleanup: ExitStack
    default_key: bool
    """Whether the key is the one that the rows of an exported file have."""
    node: str
    """The node's folder."""
    forbids_nan: Callable[[str], bool]
    creates: bool
    """Whether the table has neither columns nor rows, so that the input gives it its types."""
    records: bool
    """Whether that happens even if the input has no rows."""

    @property
    def has_text_key(self) -> bool:
        """Whether the key columns are converted to text."""
        return not (self.key_kinds or self.creates)

    def shows_nan(self, name: str, series: Any) -> bool:
        """Return whether the rules must see a pandas column's NaN, which is otherwise missing."""
        if (not isinstance(series.dtype, sys.modules["numpy"].dtype) or
                series.dtype.kind not in "fO" or name in self.key or not self.forbids_nan(name)):
            return False
        # Among strings, dates or lists, NaN is only pandas' mark for a gap.
        return series.dtype.kind == "f" or all(
            isinstance(one, Number) and not isinstance(one, bool) for one in series.dropna())

    def spool(self) -> IO[bytes]:
        """Return a temporary file that lasts as long as the load."""
        return self.cleanup.enter_context(temporary_file(self.node))

    def check_names(self, names: Iterable[str]) -> None:
        """Refuse an input that lacks a column which create_table() was given a type for."""
        if self.records and (absent := self.columns.keys() - set(names)):
            raise Invalid(f"schema has the column {min(absent)!r}, but the data does not: correct "
                          "the name, or add the column later with space.table()")

    def check_key(self, name: str, has_type: bool) -> None:
        """Refuse a column that should give a new key its type, but has none."""
        if self.records and name in self.key and not (has_type or self.key_kinds):
            raise Invalid(f"the key {name!r} has no values: add some, or give its type in schema=")

    def key_parts(self, row: dict[str, Any]) -> tuple[Any, ...]:
        """Call the key function, and return one value for each part of the key."""
        assert self.function is not None
        key = self.function(row)
        if len(self.key) == 1:
            return key if self.key_kinds and isinstance(key, tuple) and len(key) == 1 else (key,)
        if key is not None and not (isinstance(key, tuple) and len(key) == len(self.key)):
            raise WrongType(f"the key function returned {reprlib.repr(key)}, but the table's key "
                            f"is a tuple of {len(self.key)} values")
        return key or (None,) * len(self.key)

    def key_columns(self, rows: Iterable[dict[str, Any]]) -> dict[str, list[Any]]:
        """Return the results of the key function as columns."""
        keys = [self.key_parts(row) for row in rows]
        return {name: [key[at] for key in keys] for at, name in enumerate(self.key)}


class Rows(NamedTuple):
    """pyarrow's record batches, which can be read several times."""

    schema: Any
    batches: Callable[[], Iterator[Any]]


class Source(NamedTuple):
    """Input for the loader."""

    open: Callable[[], Any]
    """Returns the source argument of _core.load(). A large input is opened twice."""
    total: int | None = None
    rows: Rows | None = None
    """The same input for pyarrow, if it has read it."""
    absent_column: str | None = None


def slice_rows(cells: int) -> int:
    """Return how many rows of this many cells to convert at a time."""
    return max(1, min(_SLICE_ROWS, _SLICE_CELLS // max(1, cells)))


def _cells(row: Iterable[Any]) -> int:
    return sum(value.size if is_array(value) else len(value) if isinstance(value, (list, tuple))
               else len(value) // 16 + 1 if isinstance(value, (str, bytes)) else 1 for value in row)


def _absent(part: Slice, columns: Sequence[str]) -> list[bytes]:
    """Return for each row a bit for each column that it does not name."""
    def bits(names: Iterable[str]) -> bytes:
        lacking = sum(1 << places[name] for name in places.keys() - names)
        return lacking.to_bytes(len(columns) // 8 + 1, "little")

    places = {name: at for at, name in enumerate(columns)}
    if part.names is None:
        return [bits(part.values)] * part.rows
    found = {names: bits(names) for names in set(part.names)}
    return [found[names] for names in part.names]


def _from_slices(slices: Callable[[], Iterator[Slice]], target: Target,
                 zones: Mapping[str, str | None] | None = None) -> Source:
    """Infer the types from all slices, and return a source that converts them.

    `zones` has the time zone, or None, that pandas columns had before they became numpy arrays.
    """
    columns: dict[str, Column] = {}
    keys: list[dict[str, list[Any]]] = []
    total, forms = 0, set()
    for count, values, names in slices():
        forms.add(frozenset(values) if names is None else None)
        if target.function is not None:
            rows = zip(*map(python_values, values.values())) if values else [()] * count
            absent = dict.fromkeys([*target.columns, *columns.keys() - set(target.key)])
            keys.append(target.key_columns(absent | dict(zip(values, row)) for row in rows))
            values = values | keys[-1]
        for name, part in values.items():
            if name not in columns:
                columns[name] = _column(name, target)
                columns[name].gaps = total > 0
                columns[name].zone = (zones or {}).get(name, columns[name].zone)
            columns[name].observe(part, range(total, total + count))
        for name in columns.keys() - values.keys():
            columns[name].gaps = True
        total += count
    target.check_names(columns)
    # A row names its computed key, so that comes after the columns that it may lack.
    named = [name for name in columns if target.function is None or name not in target.key]
    order = [columns[name] for name in dict.fromkeys([*named, *columns])]
    is_partial = (len(forms) > 1 or None in forms) and not target.creates
    if is_partial:
        order.append(Column(ABSENT))
        order[-1].observe([b""], [0])
    for column in order:
        column.decide()
        target.check_key(column.name, column.format != "n")

    def batches() -> Iterator[object]:
        start = 0
        for number, part in enumerate(slices()):
            values = part.values | (keys[number] if keys else {})
            if is_partial:
                values[ABSENT] = _absent(part, named)
            yield build(order, [values.get(one.name) for one in order],
                        range(start, start + part.rows))
            start += part.rows

    schema = build(order, [None] * len(order), range(0))
    return Source(lambda: (schema, batches()), total, absent_column=ABSENT if is_partial else None)


def _column(name: Any, target: Target) -> Column:
    if not isinstance(name, str):
        raise TypeError(f"column names must be str, not {name!r}: convert them with str()")
    if "\0" in name:
        raise Invalid(f"the column name {name!r} contains a zero byte: rename the column")
    key = name in target.key
    declared = dict(zip(target.key, target.key_kinds)).get(name) or target.columns.get(name, "")
    return Column(name, declared, key=key, text_key=key and not declared and target.has_text_key)


def _holds_strings(series: Any) -> bool:
    return bool(series.dtype == object and
                sys.modules["pandas"].api.types.infer_dtype(series, skipna=False) == "string")


def _pandas_values(series: Any) -> Any:
    """Return a part of a pandas column as a masked array or a list."""
    numpy = sys.modules["numpy"]
    if _holds_strings(series):
        return series.tolist()  # This is several times faster than looking for missing values.
    dtype, absent = series.dtype, numpy.asarray(series.isna())
    if str(dtype).startswith("datetime64") and getattr(dtype, "tz", None) is not None:
        return series.dt.tz_convert("UTC").dt.tz_localize(None).to_numpy()
    if isinstance(dtype, numpy.dtype) and dtype.kind != "O":
        return numpy.ma.array(series.to_numpy(), mask=absent)
    plain = getattr(dtype, "numpy_dtype", None)
    if plain is not None and plain.kind in "biuf":
        return numpy.ma.array(series.to_numpy(plain, na_value=plain.type(0)), mask=absent)
    if getattr(getattr(dtype, "pyarrow_dtype", None), "num_fields", 0):
        # astype() would turn a list's missing items into NaN, and its integers into floats.
        return sys.modules["pyarrow"].array(series).to_pylist()
    values = series.astype(object).tolist()
    for at in numpy.flatnonzero(absent).tolist():
        values[at] = None
    return values


def _with_nan(series: Any) -> Any:
    """Return a pandas column of numbers in which NaN is a value, unlike None and NA."""
    if series.dtype.kind == "f":
        return series.to_numpy()
    return [one if isinstance(one, Number) else None for one in series]


def pandas_columns(frame: Any) -> dict[str, Any]:
    """Return the Series of a DataFrame. Its index counts as columns if it has names."""
    frame = frame.to_frame() if frame.ndim == 1 else frame
    if not all(isinstance(name, (str, type(None))) for name in [*frame.columns,
                                                                 *frame.index.names]):
        raise TypeError("the column and index names of a DataFrame must be str: for numbers, pass "
                        "frame.rename(columns=str), and join the levels of a MultiIndex")
    if frame.columns.has_duplicates:
        raise Invalid(f"the input has several columns named "
                      f"{frame.columns[frame.columns.duplicated()][0]!r}: rename or drop them")
    if any(frame.index.names):
        index = frame.iloc[:, :0].reset_index()
        for name in index.columns.intersection(frame.columns):  # As after set_index(drop=False).
            if not index[name].equals(frame[name].reset_index(drop=True)):
                raise Invalid(f"the index and a column are both named {name!r}, but differ: rename "
                              "or drop one")
        return dict(index.items()) | dict(frame.items())
    return dict(frame.items())


def from_columns(frame: Mapping[str, Any], target: Target) -> Source:
    """Read a dict of sequences, numpy arrays or Series."""
    for name, column in frame.items():
        if isinstance(column, (str, bytes, Mapping, set)) or not hasattr(column, "__len__"):
            raise TypeError(f"column {name!r} is {reprlib.repr(column)}, not a sequence of values: "
                            "to load one row, pass [row]")
    lengths = {name: len(column) for name, column in frame.items()}
    if len(set(lengths.values())) > 1:
        raise Invalid(f"the columns have different lengths, {lengths}: pad them with None")
    total = next(iter(lengths.values()), 0)
    columns = {name: _with_nan(column)
               if hasattr(column, "iloc") and target.shows_nan(name, column) else
               column if is_array(column) or hasattr(column, "iloc") else
               column.to_pylist() if hasattr(column, "to_pylist") else
               column.to_list() if hasattr(column, "to_list") else
               column.__array__() if hasattr(column, "__array__") else
               column if isinstance(column, (list, tuple, range)) else list(column)
               for name, column in frame.items()}
    step = slice_rows(_cells(next(iter(column), None) for column in columns.values()))

    def slices() -> Iterator[Slice]:
        for start in range(0, total or 1, step):
            yield Slice(min(step, total - start), {
                name: _pandas_values(column.iloc[start:start + step]) if hasattr(column, "iloc")
                else column[start:start + step] for name, column in columns.items()})
    return _from_slices(slices, target, {
        name: zone_name(zone) if (zone := getattr(column.dtype, "tz", None)) else None
        for name, column in frame.items() if hasattr(column, "iloc") and column.dtype.kind == "M"})


def _row_slices(rows: Iterable[Any]) -> Iterator[Slice]:
    def copy(number: int, row: Any) -> dict[str, Any]:
        if not hasattr(row, "keys"):
            raise TypeError(f"row {number} is {reprlib.repr(row)}, not a dict of column values")
        return dict(row)

    shares = not isinstance(rows, (list, tuple))  # A generator may yield one dict again and again.
    copies = (copy(number, row) if shares or type(row) is not dict else row
              for number, row in enumerate(rows))
    for first in copies:
        part = [first, *islice(copies, slice_rows(_cells(first.values())) - 1)]
        names = dict.fromkeys(chain.from_iterable(part))
        yield Slice(len(part), {name: [row.get(name) for row in part] for name in names},
                    None if min(map(len, part)) == len(names) else list(map(tuple, part)))


def from_rows(rows: Any, target: Target) -> Source:
    """Read an iterable of dicts. The types depend on all rows, so an iterator is buffered."""
    if isinstance(rows, (bytes, bytearray)) or not (hasattr(rows, "__iter__") or
                                                    hasattr(rows, "__getitem__")):
        raise TypeError(f"cannot load a {type(rows).__name__}: pass a data frame, a path, an open "
                        "file, a dict of columns or an iterable of dicts")
    if isinstance(rows, Sequence):
        return _from_slices(partial(_row_slices, rows), target)
    spool = (target.cleanup.enter_context(tempfile.SpooledTemporaryFile(_SPOOL_BYTES))
             if is_plain(target.node) else target.spool())
    count = 0

    def slices() -> Iterator[Slice]:
        nonlocal count
        spool.seek(0)
        if count:
            yield from (pickle.load(spool) for _ in range(count))
            return
        for part in _row_slices(rows):
            yield part  # The caller refuses unsuitable values before they are pickled.
            pickle.dump(part, spool, pickle.HIGHEST_PROTOCOL)
            count += 1
    return _from_slices(slices, target)
