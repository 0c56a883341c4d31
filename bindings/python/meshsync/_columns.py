# SPDX-License-Identifier: Apache-2.0
"""Table rows in columnar form, and their export to numpy, polars, pandas and Arrow."""

from __future__ import annotations

import contextlib
import copy
import math
from collections.abc import Iterator
from datetime import UTC
from typing import TYPE_CHECKING, Any, cast

from . import _cells, _core
from ._arguments import warn
from ._buffers import DTYPES as DTYPES
from ._buffers import Buffers, buffers_of, split_kind
from ._errors import Invalid, NotFound
from ._escape import escaped
from ._exact_pandas import exact_series
from ._messages import counted

if TYPE_CHECKING:
    import numpy as np
    import pandas
    import polars

# The Arrow layouts of a read. numpy needs the plain one, and an exact table also has its source's.
PLAIN, EXACT, BOTH = 1, 2, 3


def _fits(values: np.ndarray[Any, Any], dtype: np.dtype[Any]) -> bool:
    """Return whether a cast to `dtype` preserves the values. Float rounding is accepted."""
    import numpy as np

    if values.dtype == dtype:
        return True
    if dtype.kind == "f" and values.dtype.kind in "biuf":
        with np.errstate(over="ignore", invalid="ignore"):
            rounded = values.astype(dtype)
            return bool((np.isinf(rounded) == np.isinf(values)).all() if values.dtype.kind == "f"
                        else np.isfinite(rounded).all()
                        and (rounded.astype(values.dtype) == values).all())
    if dtype.kind in "biuf" and values.dtype.kind in "MmO":
        return False
    try:
        with np.errstate(invalid="ignore"):
            converted = values.astype(dtype)
    except (TypeError, ValueError, OverflowError):
        return False
    if dtype.kind in "iub" and values.dtype.kind in "iubf" or dtype.kind in "SU":
        return bool(converted.tolist() == values.tolist())
    if dtype.kind in "Mm" and values.dtype.kind in "Mm":
        return bool(((converted == values) | np.isnat(values)).all())
    return True


def _object_array(values: list[Any]) -> np.ndarray[Any, Any]:
    import numpy as np

    return np.fromiter(values, object, len(values))


class Columns:
    """Table rows in columnar form. The key comes first, as "key" or as the columns of a typed key.

    `columns["delay"]` returns a numpy array. polars, pandas, pyarrow and duckdb can read the whole
    object through the Arrow C stream interface, without copying.
    """

    def __init__(self, core: _core.Columns, table: str, key: _cells.Schema,
                 exact: _core.Columns | None = None) -> None:
        self._core = core
        self._exact = core if exact is None else exact
        self._table = table
        self._at = {name: (index, kind) for index, (name, kind) in enumerate(core.kinds)}
        self._typed_key = bool(key)
        self.key_names = tuple(name for name, _ in key) or ("key",)
        """The names of the columns that hold the key."""

    @property
    def rows(self) -> int:
        """The number of rows."""
        return len(self._core)

    def __iter__(self) -> Iterator[str]:
        return iter(self._at)

    def keys(self) -> list[str]:
        """Return the column names."""
        return list(self._at)

    def kind(self, name: str) -> str:
        """Return the type of a column, such as "f4[384]"."""
        if name not in self._at:
            raise NotFound(f"there is no column {name!r}: the columns are {self.keys()}")
        return self._at[name][1]

    def _plain(self) -> Columns:
        """Return the same rows, with the plain layout in Arrow too."""
        plain = copy.copy(self)
        plain._exact = self._core
        return plain

    def _buffers(self, name: str) -> Buffers:
        kind = self.kind(name)
        return buffers_of(self._core, (self._at[name][0],), kind)

    def _objects(self, name: str) -> np.ndarray[Any, Any]:
        # Keys are text as in keys(), even if they are not UTF-8.
        if self.kind(name) == "str" or (name == "key" and not self._typed_key):
            return _object_array(self._core.texts(self._at[name][0]))
        return _object_array(self._buffers(name).objects())

    def __getitem__(self, name: str) -> np.ndarray[Any, Any]:
        """Return a column. Vectors give an array of shape (rows, *shape).

        Types that numpy lacks give arrays of objects, in which missing values are None. Missing
        floats are NaN, and other missing values raise ValueError.
        """
        base = split_kind(self.kind(name))[0]
        if base not in DTYPES or base == "time_of_day":
            return self._objects(name)
        kind, missing, _, values, *_ = self._buffers(name)
        if missing and base[0] != "f":
            raise ValueError(f"column {escaped(name)} has {counted(missing, 'missing value')}, "
                             f"which a numpy array of {kind} cannot represent: use "
                             f"columns.filled({name!r}, value) or to_polars()")
        return cast("np.ndarray[Any, Any]", values)

    def present(self, name: str) -> np.ndarray[Any, Any]:
        """Return a boolean array that is true for the rows that have a value in a column."""
        return self._buffers(name).present

    def filled(self, name: str, value: Any) -> np.ndarray[Any, Any]:
        """Return a column with its missing values replaced by `value`."""
        import numpy as np

        kind, missing, present, values, *_ = self._buffers(name)
        base, shape = split_kind(kind)
        if values is None or base not in DTYPES or base == "time_of_day":
            return _object_array([one if there else value
                                  for one, there in zip(self[name], present.tolist())])
        given = np.asarray(value)
        if values.dtype.kind in "Mm" and given.dtype.kind == "O" and value is not None:
            given = np.asarray(value.astimezone(UTC).replace(tzinfo=None)
                               if getattr(value, "tzinfo", None) else value, values.dtype)
        if given.shape not in ((), shape) or not _fits(given, values.dtype):
            message = f"value={value!r} does not fit column {name!r}, whose type is {kind}"
            if missing:
                raise Invalid(f"{message}: choose another value")
            warn(message)
            return values.copy()
        return np.where(present.reshape(-1, *(1,) * len(shape)), values, given.astype(values.dtype))

    def _copy_into(self, out: Any) -> Any:
        """Copy all columns except the key into `out`, side by side. On error, it is unchanged."""
        columns = {name: self[name] for name in list(self)[len(self.key_names):]}
        widths = [math.prod(values.shape[1:]) for values in columns.values()]
        shape = (self.rows, sum(widths))
        whole = [values.shape for values in columns.values()] == [out.shape] and out.ndim > 2
        if not whole and (out.ndim != 2 or out.shape[0] != shape[0] or out.shape[1] < shape[1]):
            raise Invalid(f"out has the shape {out.shape}, but the result needs {shape}")
        for name, values in columns.items():
            if not _fits(values, out.dtype):
                raise Invalid(f"out has the dtype {out.dtype}, which cannot hold the values of "
                              f"column {name!r}: pass an array of a wider type")
        if whole:
            out[...], = columns.values()
            return out
        if out.shape[1] > shape[1]:
            warn(f"out has {out.shape[1]} columns, but the table fills only the first {shape[1]}")
        at = 0
        for values, width in zip(columns.values(), widths):
            out[:, at:at + width] = values.reshape(self.rows, width)
            at += width
        return out

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self._exact.stream()

    def to_polars(self) -> polars.DataFrame:
        """Convert to a polars DataFrame."""
        import polars

        return polars.DataFrame(self)

    def _arrow_texts(self, name: str) -> Any:
        """Return a str column without making objects, or None unless pandas keeps it in Arrow."""
        import numpy as np
        import pandas

        dtype = pandas.Series([""]).dtype
        column: Any = self._buffers(name)
        if getattr(dtype, "storage", "") != "pyarrow" or column.missing == self.rows:
            return None
        import pyarrow

        # The copies let the other columns be freed.
        buffers = (np.packbits(column.present, bitorder="little"), column.offsets.copy(),
                   column.values.copy())
        return pandas.array(pyarrow.Array.from_buffers(
            pyarrow.large_string(), self.rows, list(map(pyarrow.py_buffer, buffers))), dtype)

    def _series(self, name: str) -> Any:
        import numpy as np
        import pandas

        base, shape = split_kind(self.kind(name))
        if base == "str" and (texts := self._arrow_texts(name)) is not None:
            return pandas.Series(texts, copy=False)
        if shape or base not in DTYPES or base in ("date", "time_of_day"):
            objects = self._objects(name)
            with contextlib.suppress(UnicodeEncodeError):  # pandas 3 keeps text in UTF-8.
                if base == "str":
                    return pandas.Series(objects)
            return pandas.Series(objects, dtype=object)
        _, missing, present, found, *_ = self._buffers(name)
        values = cast("np.ndarray[Any, Any]", found)
        if values.dtype.kind in "Mm":
            series = pandas.Series(np.where(present, values, np.array("NaT", values.dtype)))
            return series.dt.tz_localize("UTC") if base in ("time", "time_ns") else series
        if not missing or base[0] == "f":
            return pandas.Series(values, copy=False)
        nullable = pandas.arrays.BooleanArray if base == "bool" else pandas.arrays.IntegerArray
        return pandas.Series(nullable(values, ~present), copy=False)

    def to_pandas(self) -> pandas.DataFrame:
        """Convert to a pandas DataFrame, indexed by key.

        Integer and boolean columns with missing values get pandas' nullable types.
        """
        import pandas

        found = {} if self._exact is self._core else exact_series(self)
        series = {name: found[name] if name in found else self._series(name) for name in self}
        frame = pandas.DataFrame({name: series[name] for name, _ in self._exact.kinds
                                  if name not in self.key_names}, pandas.RangeIndex(self.rows))
        index = pandas.DataFrame({name: series[name] for name in self.key_names})
        frame.index = index.set_index(list(self.key_names)).index
        return frame

    def __repr__(self) -> str:
        return f"<meshsync columns {escaped(', '.join(self))}, {counted(self.rows, 'row')}>"
