# SPDX-License-Identifier: Apache-2.0
"""Turns pandas frames, dicts of columns and iterables of dicts into input for the loader."""

from __future__ import annotations

import pickle
import reprlib
import sys
import tempfile
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from itertools import chain, islice
from numbers import Number
from typing import IO, Any, NamedTuple

from ._errors import Invalid, WrongType
from ._load_column import Array, ArrowStrings, Column, Strings, is_array, python_values
from ._temporary import is_plain, temporary_file

KeyFunction = Callable[[dict[str, Any]], Any]
# The number of rows, and the values of each column that these rows have.
Slice = tuple[int, dict[str, Any]]

_SLICE_ROWS = 16384
_SLICE_CELLS = 2**19  # Bounds the memory of a slice of a wide frame, or of one with embeddings.
_SPOOL_BYTES = 2**24  # An iterator that yields more than this is buffered on disk.


class FileColumn(NamedTuple):
    """What the C reader found in a column of a text file."""

    name: str
    kind: str
    """The type. It is "" without values, and "list" for lists without items."""
    has_zoned: bool
    has_local: bool
    is_json_number: bool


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
    warnings: list[str]
    """Issued if the load succeeds."""
    node: str
    """The node's folder."""
    forbids_nan: Callable[[str], bool]
    exact: bool
    """Whether new columns keep the types of the input."""
    creates: bool
    """Whether the input also gives the table its typed key."""
    is_blank: bool
    """Whether the table has neither columns nor rows."""
    conversions: list[str] = field(default_factory=list)
    """How the table differs from the input, where create_table() would not."""
    file_columns: list[tuple[Any, ...]] = field(default_factory=list)
    """Receives the members of a FileColumn for each column of a text file."""

    @property
    def has_text_key(self) -> bool:
        """Whether the key columns are converted to text."""
        return not (self.key_kinds or self.creates)

    def note_type(self, name: str, *, is_text: bool, is_nested: bool, is_local: bool) -> None:
        """Note what a new column or key loses. Later loads find its type, and say nothing."""
        if self.exact or name in self.columns:
            return
        if name in self.key:
            if self.has_text_key and self.is_blank and not is_text and self.function is None:
                self.conversions.append(f"the key {name!r} became text")
        elif is_nested:
            self.conversions.append(f"column {name!r} became JSON")
        elif is_local:
            self.conversions.append(f"the times of column {name!r} have no zone, and were taken "
                                    "for UTC")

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
        """Refuse an input that would give the table no columns at all, or lacks declared ones."""
        if self.creates and (absent := self.columns.keys() - set(names)):
            raise Invalid(f"schema has the column {min(absent)!r}, but the data does not: correct "
                          "the name, or add the column later with space.table()")
        if self.key and self.has_text_key and not self.columns and set(names) == set(self.key):
            raise Invalid("the input needs at least one column besides the key")

    def check_key(self, name: str, has_type: bool) -> None:
        """Refuse a column that should give a new key its type, but has none."""
        if self.creates and name in self.key and not (has_type or self.key_kinds):
            raise Invalid(f"the key {name!r} has no values: add some, or give its type in schema=")

    def note_scale(self, name: str, scale: int) -> None:
        """Warn about a decimal key. It keeps its trailing zeros, as it did in release 0.2."""
        if scale > 0 and name in self.key and self.has_text_key:
            self.warnings.append(
                f"the keys from column {name!r} keep the trailing zeros of its decimals, so 1.5 "
                "from another source is not the key 1.50: give the table a typed key, or convert "
                "the column to text")

    def note_gaps(self, name: str) -> None:
        """Warn about float lists that would be vectors if they had no missing items."""
        self.warnings.append(f"column {name!r} became a list, because a vector cannot have missing "
                             "items: replace them with NaN, or declare the column as a list")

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
    """Returns the source argument of _core.load()."""
    total: int | None = None
    check: bool = False
    """Whether to read the input once more, to check all of it before anything is written."""
    rows: Rows | None = None
    """The same input for pyarrow, if it has read it."""
    line_column: str | None = None


def slice_rows(cells: int) -> int:
    """Return how many rows of this many cells to convert at a time."""
    return max(1, min(_SLICE_ROWS, _SLICE_CELLS // max(1, cells)))


def _cells(row: Iterable[Any]) -> int:
    return sum(value.size if is_array(value) else len(value) if isinstance(value, (list, tuple))
               else len(value) // 16 + 1 if isinstance(value, (str, bytes)) else 1 for value in row)


def _from_slices(slices: Callable[[], Iterator[Slice]], target: Target,
                 zoned: Container[str] = ()) -> Source:
    """Infer the types from all slices, and return a source that encodes them.

    The columns in `zoned` had a time zone before they became numpy arrays.
    """
    columns: dict[str, Column] = {}
    keys: list[dict[str, list[Any]]] = []
    total = 0
    for count, values in slices():
        if target.function is not None:
            rows = zip(*map(python_values, values.values())) if values else [()] * count
            absent = dict.fromkeys([*target.columns, *columns.keys() - set(target.key)])
            keys.append(target.key_columns(absent | dict(zip(values, row)) for row in rows))
            values = values | keys[-1]
        for name, part in values.items():
            if name not in columns:
                columns[name] = _column(name, target)
                columns[name].gaps, columns[name].in_utc = total > 0, name in zoned
            columns[name].observe(part, range(total, total + count))
        for name in columns.keys() - values.keys():
            columns[name].gaps = True
        total += count
    target.check_names(columns)
    for column in columns.values():
        column.decide()
        target.check_key(column.name, column.format != "n")
        target.note_scale(column.name, column.scale)
        target.note_type(column.name, is_text=column.first.keys() <= {"str", "bytes"},
                         is_nested=column.kind == "json", is_local="local" in column.leaf().zones)
        if column.is_vector_with_gaps():
            target.note_gaps(column.name)
        if target.exact and column.quotes_json():
            target.warnings.append(f"column {column.name!r} has the type json, so its JSON texts "
                                   "were stored as strings: parse them with json.loads()")

    def batches() -> Iterator[Array]:
        start = 0
        for number, (count, values) in enumerate(slices()):
            values = values | keys[number] if keys else values
            yield (count, 0, (None,), tuple(
                column.encode(values[name] if name in values else [None] * count, start)
                for name, column in columns.items()))
            start += count

    schema = (b"+s", b"", None, tuple(column.field() for column in columns.values()))
    return Source(lambda: (schema, batches()), total)


def _column(name: Any, target: Target) -> Column:
    if not isinstance(name, str):
        raise TypeError(f"column names must be str, not {name!r}: convert them with str()")
    if "\0" in name:
        raise Invalid(f"the column name {name!r} contains a zero byte: rename the column")
    key = name in target.key
    declared = dict(zip(target.key, target.key_kinds)).get(name) or target.columns.get(name, "")
    return Column(name, declared, key=key, text_key=key and not declared and target.has_text_key,
                  exact=target.exact)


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


def _pandas_reader(series: Any) -> Callable[[slice], Any]:
    """Return a function that reads parts of a column, if possible without slicing the Series."""
    numpy = sys.modules["numpy"]
    if _holds_strings(series):
        strings = series.to_numpy()
        return lambda rows: Strings(strings[rows].tolist())
    if getattr(series.dtype, "storage", "") == "pyarrow" and series.dtype.type is str:
        chunks = series.array.__arrow_array__()
        return lambda rows: ArrowStrings(chunks[rows].cast("large_string"))
    if isinstance(series.dtype, numpy.dtype) and series.dtype.kind in "biuf":
        numbers = series.to_numpy()
        return lambda rows: numpy.ma.array(numbers[rows], mask=numpy.isnan(numbers[rows]))
    return lambda rows: _pandas_values(series.iloc[rows])


def _zoned(columns: Iterable[tuple[str, Any]]) -> set[str]:
    return {name for name, one in columns if getattr(getattr(one, "dtype", None), "tz", None)}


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


def from_pandas(frame: Any, target: Target) -> Source:
    """Read a DataFrame."""
    columns = pandas_columns(frame)
    step = slice_rows(_cells(one.iloc[0] for one in columns.values()) if len(frame) else 1)
    readers = {name: _with_nan(series).__getitem__ if target.shows_nan(name, series) else
               _pandas_reader(series) for name, series in columns.items()}

    def slices() -> Iterator[Slice]:
        for start in range(0, len(frame), step):
            rows = slice(start, min(start + step, len(frame)))
            yield rows.stop - start, {name: read(rows) for name, read in readers.items()}
    return _from_slices(slices, target, _zoned(columns.items()))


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
        for start in range(0, total or target.creates, step):
            yield min(step, total - start), {
                name: _pandas_values(column.iloc[start:start + step]) if hasattr(column, "iloc")
                else column[start:start + step] for name, column in columns.items()}
    return _from_slices(slices, target, _zoned(columns.items()))


def _row_slices(rows: Iterable[Any]) -> Iterator[Slice]:
    def copy(number: int, row: Any) -> dict[str, Any]:
        if not hasattr(row, "keys"):
            raise TypeError(f"row {number} is {reprlib.repr(row)}, not a dict of column values")
        return dict(row)  # A generator may yield one dict again and again.

    copies = (copy(number, row) for number, row in enumerate(rows))
    for first in copies:
        part = [first, *islice(copies, slice_rows(_cells(first.values())) - 1)]
        names = dict.fromkeys(chain.from_iterable(part))
        yield len(part), {name: [row.get(name) for row in part] for name in names}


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
