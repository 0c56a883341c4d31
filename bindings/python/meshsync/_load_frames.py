# SPDX-License-Identifier: Apache-2.0
"""Reads pandas frames, and dicts of typed columns.

If pyarrow is installed, it converts the typed columns, so that the table keeps details such as
categories. It would silently change Python objects of mixed types, so _load.py converts those.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from . import _core
from ._errors import Invalid, WrongType
from ._load import Source, Target, from_columns, pandas_columns
from ._load_arrow import from_arrow
from ._optional import installed


class _Held:
    """Shows a held batch to pyarrow."""

    def __init__(self, batch: object) -> None:
        self._batch = batch

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return _core.share(self._batch)


def _has_arrow_type(column: Any) -> bool:
    """Return whether a column comes from pyarrow or polars, or has a pandas type."""
    if hasattr(column, "iloc"):
        return bool(column.dtype != object)
    return hasattr(column, "to_pylist") or hasattr(column, "to_arrow")


def _is_empty_floats(column: Any) -> bool:
    """Return whether a pandas column is only NaN, which it may be whatever its real type is."""
    return bool(hasattr(column, "iloc") and str(column.dtype) == "float64" and len(column) and
                not column.count())


def _column(pyarrow: Any, name: str, values: Any, target: Target) -> Any:
    """Return a table of one column."""
    if not _has_arrow_type(values) or (name not in (*target.columns, *target.key) and
                                       _is_empty_floats(values)):
        alone = replace(target, function=None, records=False,
                        key=() if target.function else target.key)
        _, batches = from_columns({name: values}, alone).open()
        return pyarrow.concat_tables([pyarrow.table(_Held(batch)) for batch in batches])
    if not hasattr(values, "iloc"):
        return pyarrow.table({name: values.to_arrow() if hasattr(values, "to_arrow") else values})
    try:
        array = pyarrow.array(values, from_pandas=not target.shows_nan(name, values))
    except (pyarrow.ArrowException, TypeError, ValueError) as error:
        raise WrongType(f"column {name!r} has the dtype {values.dtype}, which Arrow cannot hold "
                        f"({error}): convert the column, or leave it out") from None
    is_empty = name in target.columns and array.null_count == len(array)  # pandas makes it floats.
    return pyarrow.table({name: pyarrow.nulls(len(array)) if is_empty else array})


def from_typed_columns(columns: Mapping[str, Any], target: Target, frame: Any = None) -> Source:
    """Read a dict of columns. `frame` is the pandas frame that they come from, if any."""
    is_typed = frame is not None or any(map(_has_arrow_type, columns.values()))
    if not (columns and is_typed and (pyarrow := installed("pyarrow"))):
        return from_columns(columns, target)
    tables = {name: _column(pyarrow, name, values, target) for name, values in columns.items()}
    lengths = {name: len(table) for name, table in tables.items()}
    if len(set(lengths.values())) > 1:
        raise Invalid(f"the columns have different lengths, {lengths}: pad them with None")
    metadata = None
    if frame is not None and target.creates:
        index = all(frame.index.names) and not set(frame.index.names) & set(frame.columns)
        metadata = pyarrow.Table.from_pandas(frame.iloc[:0], preserve_index=index).schema.metadata
    schema = pyarrow.schema([table.field(0) for table in tables.values()], metadata)
    return from_arrow(pyarrow.table([table[0] for table in tables.values()], schema=schema), target)


def from_pandas(frame: Any, target: Target) -> Source:
    """Read a DataFrame or a Series."""
    frame = frame.to_frame() if frame.ndim == 1 else frame
    index = frame.index
    if (target.creates or not target.key) and not (
            any(index.names) or frame.empty or index.dtype.kind in "iu"):
        raise Invalid("the labels of the unnamed index would be lost: keep them with "
                      "reset_index(), or discard them with reset_index(drop=True)")
    return from_typed_columns(pandas_columns(frame), target, frame)
