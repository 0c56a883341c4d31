# SPDX-License-Identifier: Apache-2.0
"""Gives the columns of an exact table the pandas types that their source has."""

from __future__ import annotations

import json
from typing import Any

from ._optional import installed, require


def _categorical(array: Any) -> Any:
    """Convert categories of an extension type, such as the intervals of pandas.cut()."""
    pandas = require("pandas", "to_pandas()")
    return pandas.Series(pandas.Categorical.from_codes(
        array.indices.fill_null(-1).to_numpy(), pandas.Index(array.dictionary.to_pandas()),
        array.type.ordered))


def exact_series(columns: Any) -> dict[str, Any]:
    """Convert the columns that pyarrow converts best. It rounds integers that have gaps."""
    if not (pyarrow := installed("pyarrow")):
        return {}  # The caller converts the plain types.
    rows, found = pyarrow.table(columns), {}
    recorded = {one.get("field_name"): one
                for one in (rows.schema.pandas_metadata or {}).get("columns", ())}
    for field in rows.schema:
        column, record = rows.select([field.name]), recorded.get(field.name)
        # A column that was widened or replaced must not get the dtype that pandas recorded.
        if record and not _fits(record["numpy_type"], field.type):
            record = None
        metadata = {"pandas": json.dumps({"index_columns": [], "columns": [record]})}
        if _is_json(field):
            continue
        if getattr(getattr(field.type, "value_type", None), "extension_name", "") and hasattr(
                field.type, "ordered"):
            found[field.name] = _categorical(column[0].combine_chunks())
            continue
        series = column.replace_schema_metadata(record and metadata).to_pandas(
            integer_object_nulls=True, use_threads=False).iloc[:, 0]
        if not (pyarrow.types.is_integer(field.type) and series.dtype == object):
            found[field.name] = series
    return found


def _fits(dtype: str, kind: Any) -> bool:
    pyarrow, pandas = require("pyarrow", "to_pandas()"), require("pandas", "to_pandas()")
    try:
        found = pyarrow.array(pandas.Series([], dtype=dtype)).type
    except (TypeError, ValueError, NotImplementedError):  # pandas cannot parse all its own names.
        return False
    return str(found).removeprefix("large_") == str(kind).removeprefix("large_")


def _is_json(field: Any) -> bool:
    """Return whether a field or a part of it is JSON, which pyarrow would leave as text."""
    return (getattr(field.type, "extension_name", "") == "arrow.json"
            or (field.metadata or {}).get(b"ARROW:extension:name") == b"arrow.json"
            or any(_is_json(field.type.field(at)) for at in range(field.type.num_fields)))
