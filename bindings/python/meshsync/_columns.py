# SPDX-License-Identifier: Apache-2.0
"""Table rows in columnar form, and their export to numpy, polars, pandas and Arrow."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from . import _core
from ._arguments import warn
from ._errors import Invalid
from ._escape import escaped
from ._messages import counted

if TYPE_CHECKING:
    import numpy as np
    import pandas
    import polars

DTYPES = {"f4": "<f4", "f8": "<f8", "i1": "i1", "i2": "<i2", "i4": "<i4", "i8": "<i8", "u1": "u1",
          "u2": "<u2", "u4": "<u4", "bool": "?", "time": "<M8[us]"}


def _fits(values: np.ndarray[Any, Any], dtype: np.dtype[Any]) -> bool:
    """Return whether a cast to `dtype` preserves the values. Float rounding is accepted."""
    import numpy as np

    if values.dtype == dtype or (dtype.kind == "f" and values.dtype.kind != "O"):
        return True
    try:
        with np.errstate(invalid="ignore"):
            converted = values.astype(dtype)
    except (TypeError, ValueError, OverflowError):
        return False
    if dtype.kind in "iub" and values.dtype.kind in "iubf" or dtype.kind in "SU":
        return bool(converted.tolist() == values.tolist())
    return True


class Columns:
    """Table rows in columnar form. The first column, "key", holds the keys.

    `columns["delay"]` returns a numpy array. polars, pandas, pyarrow and duckdb can read the whole
    object through the Arrow C stream interface, without copying.
    """

    def __init__(self, core: _core.Columns) -> None:
        self._core = core
        self._at = {name: index for index, name in enumerate(core.names)}

    @property
    def rows(self) -> int:
        """The number of rows."""
        return len(self._core)

    def __iter__(self) -> Iterator[str]:
        return iter(self._at)

    def keys(self) -> list[str]:
        """Return the column names."""
        return list(self._at)

    def __getitem__(self, name: str) -> np.ndarray[Any, Any]:
        import numpy as np

        kind, missing, data, offsets, _ = self._core.column(self._at[name])
        if kind in ("str", "bytes"):
            texts = np.empty(self.rows, dtype=object)
            texts[:] = self._texts(name, kind, bytes(data), np.frombuffer(offsets, "<i8"))
            return texts
        if missing and kind not in ("f4", "f8"):
            raise ValueError(f"column {escaped(name)} has {counted(missing, 'missing value')}, "
                             f"which a numpy array of {kind} cannot represent: use "
                             f"columns.filled({name!r}, value) or to_polars()")
        return np.frombuffer(data, DTYPES[kind])

    def _texts(self, name: str, kind: str, data: bytes, offsets: Any) -> list[Any]:
        ends = offsets.tolist()
        parts: list[Any] = [data[start:end] for start, end in zip(ends, ends[1:])]
        if kind == "str":
            parts = [part.decode("utf-8", "surrogateescape") for part in parts]
        present = self.present(name)
        if not present.all():
            parts = [part if there else None for part, there in zip(parts, present)]
        return parts

    def present(self, name: str) -> np.ndarray[Any, Any]:
        """Return a boolean array that is true for the rows that have a value in a column."""
        import numpy as np

        bits = np.frombuffer(self._core.column(self._at[name])[4], "u1")
        return np.unpackbits(bits, count=self.rows, bitorder="little").astype(bool)

    def filled(self, name: str, value: Any) -> np.ndarray[Any, Any]:
        """Return a numeric column with its missing values replaced by `value`."""
        import numpy as np

        kind, missing, data, _, _ = self._core.column(self._at[name])
        if not _fits(np.asarray(value), np.dtype(DTYPES[kind])):
            message = f"value={value!r} does not fit column {name!r}, whose type is {kind}"
            if missing:
                raise Invalid(f"{message}: choose another value")
            warn(message)
            value = 0
        return np.where(self.present(name), np.frombuffer(data, DTYPES[kind]),
                        np.asarray(value, DTYPES[kind]))

    def _copy_into(self, out: Any) -> Any:
        """Copy all columns except the keys into `out`. On error, `out` is unchanged."""
        columns = {name: self[name] for name in list(self)[1:]}
        shape = (self.rows, len(columns))
        if out.ndim != 2 or out.shape[0] != shape[0] or out.shape[1] < shape[1]:
            raise Invalid(f"out has the shape {out.shape}, but the result needs {shape}")
        for name, values in columns.items():
            if not _fits(values, out.dtype):
                raise Invalid(f"out has the dtype {out.dtype}, which cannot hold the values of "
                              f"column {name!r}: pass an array of a wider type")
        if out.shape[1] > shape[1]:
            warn(f"out has {out.shape[1]} columns, but the table fills only the first {shape[1]}")
        for at, values in enumerate(columns.values()):
            out[:, at] = values
        return out

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self._core.stream()

    def to_polars(self) -> polars.DataFrame:
        """Convert to a polars DataFrame."""
        import polars

        return polars.DataFrame(self)

    def to_pandas(self) -> pandas.DataFrame:
        """Convert to a pandas DataFrame, indexed by key."""
        import pandas

        columns = {}
        for name in self:
            kind, missing = self._core.column(self._at[name])[:2]
            if missing and kind not in ("f4", "f8", "str", "bytes"):
                columns[name] = pandas.Series(self.filled(name, 0)).astype(
                    {"bool": "boolean", "time": "datetime64[us]"}.get(
                        kind, {"i": "Int", "u": "UInt"}.get(kind[0], "") + str(
                            int(kind[1]) * 8 if kind[1].isdigit() else "")))
                columns[name][~self.present(name)] = None
            else:
                columns[name] = pandas.Series(self[name])
            if kind == "time":
                columns[name] = columns[name].dt.tz_localize("UTC")
        return pandas.DataFrame(columns).set_index("key")

    def __repr__(self) -> str:
        return f"<meshsync columns {escaped(', '.join(self))}, {counted(self.rows, 'row')}>"
