# SPDX-License-Identifier: Apache-2.0
"""Gives Arrow input the types of an exact table back, where other tools had to replace them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

from ._errors import WrongType
from ._load import Rows, Source, Target
from ._load_arrow import spooled
from ._optional import require

Path = tuple[str, ...]


def _mapped(array: Any, own: Any, path: Path, visit: Callable[[Any, Any, Path], Any]) -> Any:
    """Replace the innermost arrays. `own` is the type that the table has in their place."""
    pyarrow, kind = require("pyarrow", "Arrow data"), array.type
    structs = pyarrow.types.is_struct(kind) + pyarrow.types.is_struct(own)
    if structs == 2:
        parts = [_mapped(array.field(at), own[one.name].type, (*path, one.name), visit)
                 if own.get_field_index(one.name) >= 0 else array.field(at)
                 for at, one in enumerate(kind)]
        if [part.type for part in parts] == [one.type for one in kind]:
            return array
        return pyarrow.StructArray.from_arrays(parts, [one.name for one in kind],
                                               mask=array.is_null())
    if structs or not own.num_fields or not isinstance(
            kind, (pyarrow.ListType, pyarrow.LargeListType)):
        return visit(array, own, path)
    items = _mapped(array.values, own.field(0).type, (*path, ""), visit)
    if items.type == array.values.type:
        return array
    # The loader reads a list of entries as a map.
    make = pyarrow.large_list if pyarrow.types.is_large_list(kind) else pyarrow.list_
    return pyarrow.Array.from_buffers(make(items.type), len(array), array.buffers()[:2],
                                      offset=array.offset, children=[items])


def _typed(array: Any, own: Any, counts_times: bool) -> Any:
    """Restore a UUID from its bytes, a tensor from its elements, or a time from nanoseconds."""
    pyarrow, kind = require("pyarrow", "Arrow data"), array.type
    types, extension = pyarrow.types, getattr(own, "extension_name", "")
    if extension == "arrow.uuid" and str(kind).removeprefix("large_").startswith(
            ("binary", "fixed_size_binary")):
        return own.wrap_array(array.cast("large_binary").cast(own.storage_type))
    if (extension == "arrow.fixed_shape_tensor" and len(own.shape) > 1 and kind.num_fields
            and types.is_primitive(getattr(kind, "value_type", kind))
            and kind.value_type != pyarrow.null()):
        tensor = pyarrow.fixed_shape_tensor(kind.value_type, own.shape, permutation=own.permutation)
        return tensor.wrap_array(array.cast(tensor.storage_type))
    if counts_times and kind == pyarrow.int64() and getattr(own, "unit", "") == "ns":
        return array.cast(own)
    return array


def restored(source: Source, target: Target, table: Any, from_pandas: bool) -> Source:
    """Return the source with the table's types. A null type stays until it gets a value."""
    if source.rows is None:
        return source
    pyarrow, rows, kinds = require("pyarrow", "Arrow data"), source.rows, {}
    with suppress(WrongType):  # The load reports a clash of types if it matters.
        kinds = {one.name: one.type for one in pyarrow.table(table.gather([])).schema}
    filled: set[Path] = set()
    empty: set[Path] = set()

    def visit(array: Any, own: Any, path: Path) -> Any:
        if own == pyarrow.null() != array.type:
            (empty if array.null_count == len(array) else filled).add(path)
            return array if path in filled else pyarrow.nulls(len(array))
        try:
            return _typed(array, own, from_pandas and len(path) > 1)
        except pyarrow.ArrowException as error:
            raise WrongType(f"column {path[0]!r} does not fit {own} ({error}): correct the "
                            "length of its values") from None

    def column(name: str, array: Any) -> Any:
        return _mapped(array, kinds[name], (name,), visit) if name in kinds else array

    def schema() -> Any:
        return pyarrow.schema([one if kinds.get(one.name, one.type) == one.type else one.with_type(
            column(one.name, pyarrow.nulls(0, one.type)).type) for one in rows.schema],
            rows.schema.metadata)

    def arrays() -> Iterator[list[Any]]:
        return (list(map(column, batch.schema.names, batch.columns)) for batch in rows.batches())

    if schema() == rows.schema:
        return source
    if empty:
        if source.total is None:
            rows = spooled(rows.schema, rows.batches(), target.spool())
        for _ in arrays():
            if empty <= filled:
                break
    result = schema()

    def batches() -> Iterator[Any]:
        return (pyarrow.RecordBatch.from_arrays(one, schema=result) for one in arrays())
    return source._replace(rows=Rows(result, batches), open=lambda: (
        result.__arrow_c_schema__(), (batch.__arrow_c_array__()[1] for batch in batches())))
