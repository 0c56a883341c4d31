# SPDX-License-Identifier: Apache-2.0
"""Converts pandas frames and dicts of typed columns for a table that keeps their types.

pyarrow converts the typed columns. It would silently change Python objects of mixed types, so
_load_column.py converts those.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from . import _core
from ._errors import Invalid, WrongType
from ._load import Source, Target, from_columns, pandas_columns
from ._load_arrow import from_arrow
from ._optional import require

PURPOSE = "reading files and frames for a table from create_table()"


class Stream:
    """Shows a stream's capsule to pyarrow."""

    def __init__(self, capsule: object) -> None:
        self._capsule = capsule

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self._capsule


def to_pyarrow(schema: Any, batches: Iterator[Any]) -> Any:
    """Return the tuples of _load_column.py as a pyarrow table."""
    pyarrow, parts = require("pyarrow", PURPOSE), []
    _core.export(schema, batches, lambda capsule: parts.append(pyarrow.table(Stream(capsule))))
    return pyarrow.concat_tables(parts)


def has_arrow_type(column: Any) -> bool:
    """Return whether a column comes from pyarrow or polars, or has a pandas type."""
    if hasattr(column, "iloc"):
        return bool(column.dtype != object)
    return hasattr(column, "to_pylist") or hasattr(column, "to_arrow")


def _column(name: str, values: Any, target: Target) -> Any:
    """Return a table of one column."""
    pyarrow = require("pyarrow", PURPOSE)
    if not has_arrow_type(values):
        alone = replace(target, function=None, creates=True,
                        key=target.key if target.key_kinds else (),
                        columns={name: target.columns[name]} if name in target.columns else {})
        return to_pyarrow(*from_columns({name: values}, alone).open())
    if not hasattr(values, "iloc"):
        return pyarrow.table({name: values.to_arrow() if hasattr(values, "to_arrow") else values})
    try:
        array = pyarrow.array(values, from_pandas=not target.shows_nan(name, values))
    except (pyarrow.ArrowException, TypeError, ValueError) as error:
        raise WrongType(f"column {name!r} has the dtype {values.dtype}, which Arrow cannot hold "
                        f"({error}): convert the column, or leave it out") from None
    is_empty = name in target.columns and array.null_count == len(array)  # pandas makes it floats.
    return pyarrow.table({name: pyarrow.nulls(len(array)) if is_empty else array})


def from_exact_columns(columns: Mapping[str, Any], target: Target, frame: Any = None) -> Source:
    """Read a dict of columns. `frame` is the pandas frame that they come from, if any."""
    pyarrow = require("pyarrow", PURPOSE)
    tables = {name: _column(name, values, target) for name, values in columns.items()}
    lengths = {name: len(table) for name, table in tables.items()}
    if len(set(lengths.values())) > 1:
        raise Invalid(f"the columns have different lengths, {lengths}: pad them with None")
    metadata = None
    if frame is not None and target.creates:
        index = all(frame.index.names) and not set(frame.index.names) & set(frame.columns)
        metadata = pyarrow.Table.from_pandas(frame.iloc[:0], preserve_index=index).schema.metadata
    schema = pyarrow.schema([table.field(0) for table in tables.values()], metadata)
    return from_arrow(pyarrow.table([table[0] for table in tables.values()], schema=schema), target)


def from_exact_pandas(frame: Any, target: Target) -> Source:
    """Read a DataFrame."""
    frame = frame.to_frame() if frame.ndim == 1 else frame
    index = frame.index
    if target.creates and not (any(index.names) or frame.empty or index.dtype.kind in "iu"):
        raise Invalid("the labels of the unnamed index would be lost: keep them with "
                      "reset_index(), or discard them with reset_index(drop=True)")
    return from_exact_columns(pandas_columns(frame), target, frame)
