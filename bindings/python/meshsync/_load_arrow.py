# SPDX-License-Identifier: Apache-2.0
"""Prepares polars frames, Arrow data and Parquet files for the loader.

The loader maps Arrow types to column types one to one. Two choices depend on the values, and are
made here for the columns that the table lacks: float lists of equal length become vectors, and
times keep their nanoseconds if they have any.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import IO, Any

from ._errors import Invalid, Unsupported
from ._load import Rows, Source, Target, slice_rows
from ._load_column import is_number, key_text, key_value
from ._optional import require
from ._portable import restored_field

# pandas and Dask store an index without a name under these names. A DataFrame's is not loaded.
_UNNAMED_INDEX = re.compile(r"__index_level_\d+__|__null_dask_index__")
ARROW_STREAM = b"\xff" * 4  # The start of the .arrow files that `datasets` writes.
_READ_BYTES = 1 << 20  # Parquet columns are read in pieces, because a row group may be huge.


def _keys(target: Target, rows: Any) -> dict[str, list[Any]]:
    """Return the results of the key function, with one type in each column."""
    convert = key_value if target.key_kinds else key_text
    return {name: [None if key is None or key != key else convert(key) for key in keys]
            for name, keys in target.key_columns(rows).items()}


def from_polars(frame: Any, target: Target) -> Source:
    """Read a polars DataFrame or LazyFrame."""
    polars = require("polars", "a polars frame")
    frame = frame.collect() if hasattr(frame, "collect") else frame
    if target.exact and polars.Object not in frame.dtypes:
        require("pyarrow", "a polars frame in a table from create_table()")
        return from_arrow(frame.to_arrow(), target)
    target.check_names(frame.columns)
    precise = False
    for name, dtype in frame.schema.items():
        column = frame[name]
        if dtype == polars.Object:
            raise TypeError(f"column {name!r} holds Python objects: convert it to a polars type")
        if dtype == polars.Boolean and is_number(target.columns.get(name, "")):
            frame = frame.with_columns(column.cast(polars.UInt8))
        target.note_scale(name, getattr(dtype, "scale", None) or 0)
        inner = dtype
        while hasattr(inner, "inner"):
            inner = inner.inner
        target.note_type(name, is_nested=inner == polars.Struct,
                         is_text=dtype in (polars.String, polars.Binary, polars.Categorical,
                                           polars.Enum),
                         is_local=getattr(inner, "time_zone", "") is None)
        if name in target.columns:
            continue
        if isinstance(dtype, polars.List) and dtype.inner.is_float():
            present = column.drop_nulls()
            lengths = present.list.len().unique().to_list()
            if len(lengths) == 1 and lengths[0] > 1:
                if (present.list.drop_nulls().list.len() < lengths[0]).any():
                    target.note_gaps(name)
                else:
                    frame = frame.with_columns(column.list.to_array(lengths[0]))
        elif getattr(dtype, "time_unit", "") == "ns":
            precise = precise or (column.to_physical() % 1000 != 0).any()
    # Only pyarrow can attach the metadata that asks for nanoseconds.
    if precise or not hasattr(frame, "__arrow_c_stream__"):
        require("pyarrow", "this polars frame")
        return from_arrow(frame.to_arrow(), target)
    if target.function is not None:
        keys = _keys(target, frame.iter_rows(named=True))
        frame = frame.with_columns([polars.Series(name, part) for name, part in keys.items()])
    return Source(frame.__arrow_c_stream__, frame.height)


def _open_choices(schema: Any, target: Target) -> list[str]:
    """Return the columns whose type depends on their values."""
    types = require("pyarrow", "Arrow data").types
    return [field.name for field in schema if field.name not in target.columns and
            not target.exact and b"meshsync.type" not in (field.metadata or {}) and (
        ((types.is_list(field.type) or types.is_large_list(field.type)) and
         types.is_floating(field.type.value_type)) or
        ((types.is_timestamp(field.type) or types.is_duration(field.type)) and
         field.type.unit == "ns"))]


def _lost_nan(schema: Any, target: Target) -> dict[str, Any]:
    """Return the float lists whose missing items were NaN until pandas wrote them, with their type.

    Only numpy arrays have floats narrower than 64 bits, and a vector cannot have a missing item.
    """
    types = require("pyarrow", "Arrow data").types
    objects = {column.get("field_name") for column in (schema.pandas_metadata or {}).get(
        "columns", ()) if column.get("numpy_type") == "object"}
    return {field.name: field.type for field in schema if field.name in objects and
            types.is_list(field.type) and types.is_floating(field.type.value_type) and
            (field.type.value_type.bit_width < 64 and not target.exact or
             re.match(r"f\d\[", target.columns.get(field.name, "")))}


def _with_nan(batch: Any, lists: dict[str, Any]) -> Any:
    """Replace the missing items of these list columns with NaN."""
    pyarrow, compute = require("pyarrow", "Arrow data"), require("pyarrow.compute", "Arrow data")
    arrays = dict(zip(batch.schema.names, batch.columns))
    for name, kind in lists.items():
        if arrays[name].values.null_count:
            array = pyarrow.concat_arrays([arrays[name]])  # from_arrays() takes no slice.
            items = compute.fill_null(array.values.cast("float64"), float("nan"))
            arrays[name] = pyarrow.ListArray.from_arrays(
                array.offsets, items.cast(kind.value_type), type=kind, mask=array.is_null())
    return pyarrow.RecordBatch.from_arrays(list(arrays.values()), schema=batch.schema)


def _observe(array: Any) -> int:
    """Return 1 for times that have nanoseconds, the length of lists that are vectors, or else 0.

    The length is negative if the lists would be vectors but have missing items.
    """
    pyarrow, compute = require("pyarrow", "Arrow data"), require("pyarrow.compute", "Arrow data")
    if pyarrow.types.is_temporal(array.type):
        counts = array.cast("int64")
        return int(not compute.multiply(compute.divide(counts, 1000), 1000).equals(counts))
    lengths = compute.unique(compute.list_value_length(array)).drop_null().to_pylist()
    length: int = lengths[0] if len(lengths) == 1 and lengths[0] > 1 else 0
    return -length if array.flatten().null_count else length


def _annotated(field: Any, observed: set[int]) -> Any:
    """Add the type of the new column to the field's metadata, if the values suggest one."""
    types = require("pyarrow", "Arrow data").types
    if max(observed, default=0) <= 0:
        return field
    if types.is_temporal(field.type):
        kind = "time_ns" if types.is_timestamp(field.type) else "duration_ns"
    elif len(observed) == 1:
        kind = f"f{field.type.value_type.bit_width // 8}[{min(observed)}]"
    else:
        return field
    return field.with_metadata({**(field.metadata or {}), b"meshsync.type": kind})


def _only_nan(schema: Any, batches: Callable[[], Iterator[Any]], target: Target) -> set[str]:
    """Return the new columns that have doubles only because pandas had no values for them."""
    names = {field.name for field in schema if str(field.type) == "double" and
             field.name not in target.columns and b"meshsync.type" not in (field.metadata or {})}
    for batch in batches() if names else ():
        if not (names := {name for name in names if batch[name].null_count == len(batch)}):
            break
    return names


def _with_range_index(schema: Any, batches: Callable[[], Iterator[Any]], total: int | None,
                      target: Target) -> tuple[Any, Callable[[], Iterator[Any]]]:
    """Add a named RangeIndex as a column. pandas stores it only in the schema's metadata."""
    pyarrow = require("pyarrow", "Arrow data")
    index = next(iter((schema.pandas_metadata or {}).get("index_columns", ())), None)
    if not isinstance(index, dict) or index.get("kind") != "range":
        return schema, batches
    name, values = index["name"], range(index["start"], index["stop"], index["step"])
    wanted = name in target.key or name in target.columns or not target.columns or target.creates
    # Another length means that rows were removed after pandas wrote the metadata.
    if not isinstance(name, str) or name in schema.names or not wanted or len(values) != total:
        return schema, batches
    extended = schema.append(pyarrow.field(name, pyarrow.int64()))

    def indexed() -> Iterator[Any]:
        start = 0
        for batch in batches():
            column = pyarrow.array(values[start:start + len(batch)], pyarrow.int64())
            start += len(batch)
            yield pyarrow.RecordBatch.from_arrays([*batch.columns, column], schema=extended)
    return extended, indexed


def _note_type(field: Any, target: Target) -> None:
    types = require("pyarrow", "Arrow data").types
    kind = field.type
    while hasattr(kind := getattr(kind, "storage_type", kind), "value_type"):
        kind = kind.value_type
    if b"meshsync.type" not in (field.metadata or {}) or field.name in target.key:
        target.note_type(field.name, is_text=bool(re.search("string|binary", str(kind))),
                         is_nested=types.is_struct(kind) or "map<" in str(field.type),
                         is_local=types.is_timestamp(kind) and not kind.tz)


def _lasting_metadata(schema: Any) -> dict[bytes, bytes] | None:
    """Return the schema's metadata without the parts that hold only for its present rows."""
    metadata = dict(schema.metadata or {})
    described = schema.pandas_metadata or {}
    match described.get("index_columns"):
        case [{"name": str(name)}] if name in schema.names:
            record = {"name": name, "field_name": name, "pandas_type": "int64",
                      "numpy_type": "int64", "metadata": None}
            known = any(one.get("field_name") == name for one in described["columns"])
            metadata[b"pandas"] = json.dumps(described | ({"index_columns": []} if known else {
                "index_columns": [name], "columns": [*described["columns"], record]})).encode()
        case [{"name": name, "start": start, "step": step}] if (name, start, step) != (None, 0, 1):
            metadata[b"pandas"] = json.dumps(described | {"index_columns": []}).encode()
    if b'"fingerprint"' in metadata.get(b"huggingface", b""):  # It selects cached results.
        described = json.loads(metadata[b"huggingface"])
        described.pop("fingerprint", None)
        metadata[b"huggingface"] = json.dumps(described).encode()
    return metadata or None


def spooled(schema: Any, batches: Iterable[Any], spool: IO[bytes]) -> Rows:
    """Append batches to a temporary file, from which they can be read several times."""
    ipc, start = require("pyarrow.ipc", "Arrow data"), spool.seek(0, os.SEEK_END)
    with ipc.new_stream(spool, schema) as writer:
        for batch in batches:
            writer.write_batch(batch)
    return Rows(schema, partial(unspooled, spool, start))


def unspooled(spool: IO[bytes], start: int) -> Iterator[Any]:
    """Read the stream at a place in a temporary file."""
    spool.seek(start)
    yield from require("pyarrow.ipc", "Arrow data").open_stream(spool)


def from_batches(schema: Any, batches: Callable[[], Iterator[Any]], total: int | None,
                 target: Target) -> Source:
    """Read record batches. They are read twice if a type depends on the values."""
    pyarrow = require("pyarrow", "Arrow data")
    if len(set(schema.names)) < len(schema.names):
        name = next(name for name in schema.names if schema.names.count(name) > 1)
        raise Invalid(f"the input has several columns named {name!r}: rename or drop them")
    schema, batches = _with_range_index(schema, batches, total, target)
    target.check_names(schema.names)
    for field in schema:
        target.note_scale(field.name, getattr(field.type, "scale", 0))
        target.check_key(field.name, field.type != pyarrow.null())
        _note_type(field, target)
    if lists := _lost_nan(schema, target):
        batches = partial(lambda read: (_with_nan(batch, lists) for batch in read()), batches)
    seen: dict[str, set[int]] = {name: set() for name in _open_choices(schema, target)}
    keys: dict[str, list[Any]] = {name: [] for name in target.key if target.function is not None}
    for batch in batches() if seen or keys else ():
        for name, observed in seen.items():
            if batch[name].null_count < len(batch):
                observed.add(_observe(batch[name]))
        for name, part in (_keys(target, batch.to_pylist()) if keys else {}).items():
            keys[name] += part
    for name, observed in seen.items():
        if len(set(map(abs, observed))) != 1 or min(observed) >= 0:
            continue
        if not schema.pandas_metadata:
            target.note_gaps(name)
        else:
            target.warnings.append(
                f"column {name!r} became a list, because pandas writes NaN as a missing item: to "
                f"read such items as NaN, declare the column as f8[{-min(observed)}]")
    computed = {name: pyarrow.array(part) for name, part in keys.items()}
    fields = [restored_field(_annotated(field, seen.get(field.name, set()))) for field in schema
              if field.name in target.key or not _UNNAMED_INDEX.fullmatch(field.name)
              or target.creates or target.exact and field.name in target.columns]
    fields = [field.with_type(pyarrow.uint8()) if pyarrow.types.is_boolean(field.type) and
              is_number(target.columns.get(field.name, "")) else field for field in fields]
    # Without a total, the batches may be readable only once.
    empty = (_only_nan(schema, batches, target)
             if total and schema.pandas_metadata and not target.exact else set())
    fields = [pyarrow.field(field.name, pyarrow.null(), metadata={"meshsync.type": "f8"})
              if field.name in empty else field for field in fields]
    result = pyarrow.schema([*fields, *((name, part.type) for name, part in computed.items())],
                            _lasting_metadata(schema) if target.exact else None)

    def converted() -> Iterator[Any]:
        start = 0
        for batch in batches():
            arrays = [array if (array := batch[field.name]).type == field.type else
                      pyarrow.nulls(len(batch)) if field.name in empty else
                      array.cast(field.type) for field in fields]
            arrays += [part.slice(start, len(batch)) for part in computed.values()]
            start += len(batch)
            yield pyarrow.RecordBatch.from_arrays(arrays, schema=result)

    if not hasattr(result, "__arrow_c_schema__"):
        raise Unsupported("loading Arrow data needs pyarrow 14 or later: run 'pip install -U "
                          "pyarrow'")
    return Source(lambda: (result.__arrow_c_schema__(),
                           (batch.__arrow_c_array__()[1] for batch in converted())),
                  total, rows=Rows(result, converted))


def from_arrow(data: Any, target: Target) -> Source:
    """Read any object with Arrow's stream or array interface."""
    streams = hasattr(data, "__arrow_c_stream__")
    try:
        pyarrow = require("pyarrow", "create_table() from Arrow data" if target.creates else
                          "a key function for Arrow data")
    except Unsupported:
        if target.function is not None or target.creates:
            raise
        if streams:
            return Source(data.__arrow_c_stream__)
        schema, array = data.__arrow_c_array__()
        return Source(lambda: (schema, iter([array])))
    if not streams and hasattr(data, "__arrow_c_array__"):
        data = pyarrow.record_batch(data)
    if isinstance(data, pyarrow.RecordBatch):
        data = pyarrow.Table.from_batches([data])
    if isinstance(data, pyarrow.Table):
        try:
            size = data.nbytes
        except pyarrow.ArrowTypeError:  # Some versions of pyarrow cannot measure view types.
            size = data.get_total_buffer_size()
        step = slice_rows(size // 8 // max(1, len(data)))
        parts = data.to_batches(step)
        if not len(data) and all(column.num_chunks for column in data.columns):  # Keep categories.
            parts = [pyarrow.record_batch([one.chunk(0) for one in data.columns],
                                          schema=data.schema)]
        return from_batches(data.schema, lambda: iter(parts), len(data), target)
    reader = (data if isinstance(data, pyarrow.RecordBatchReader) else
              pyarrow.RecordBatchReader.from_stream(data))
    if target.function is None and not target.creates and not _open_choices(reader.schema, target):
        return from_batches(reader.schema, lambda: iter(reader), None, target)
    return from_batches(*spooled(reader.schema, reader, target.spool()), None, target)


def _counts(batch: Any) -> Any:
    """Return the times in a batch of one column as integers, however they are nested."""
    types, array = require("pyarrow", "a Parquet file").types, batch.column(0)
    while not types.is_timestamp(array.type):
        array = array.flatten()[0] if types.is_struct(array.type) else array.flatten()
    return array.cast("int64")


def _int96_unit(in_unit: Callable[[str], Any]) -> str:
    """Return a unit that holds the INT96 times of a file, which Hive, Impala and Spark write.

    pyarrow silently cuts them in microseconds, and in nanoseconds wraps those outside 1677 to 2262.
    """
    compute, fine = require("pyarrow.compute", "a Parquet file"), in_unit("ns")
    paths = [column.path for column in fine.schema if column.physical_type == "INT96"]
    if paths and b"org.apache.spark.version" in (fine.metadata.metadata or {}):
        return "us"  # Spark has no finer times.
    unfit: dict[str, str] = {}
    for path in paths:
        for batches in zip(*(file.iter_batches(columns=[path]) for file in (fine, in_unit("us")))):
            nanos, micros = map(_counts, batches)
            if not compute.multiply(micros, 1000).equals(nanos):  # The product wraps alike.
                unfit["us"] = path
            # Wrapping never leaves whole microseconds. Those that remain are times before 1970
            # from pyarrow's own writer, which are right only in nanoseconds.
            far = nanos.filter(compute.greater(compute.abs(micros), 2**63 // 1000 - 1))
            if not compute.multiply(compute.divide(far, 1000), 1000).equals(far):
                unfit["ns"] = path
    if len(unfit) == 2:
        raise Invalid(f"column {unfit['ns']!r} has times outside the years 1677 to 2262, which "
                      f"cannot be read together with the nanoseconds of column {unfit['us']!r}: "
                      "write the file again with times in microseconds")
    return "us" if paths and "us" not in unfit else "ns"


def open_parquet(file: Any) -> Any:
    """Open a Parquet file so that reading it takes little memory, and changes no time."""
    parquet = require("pyarrow.parquet", "a Parquet file")
    metadata = parquet.read_metadata(file)

    def in_unit(unit: str) -> Any:
        return parquet.ParquetFile(file, metadata=metadata, pre_buffer=False,
                                   buffer_size=_READ_BYTES, coerce_int96_timestamp_unit=unit)
    return in_unit(_int96_unit(in_unit))


def parquet_batches(parquet: Any) -> Any:
    """Iterate over an open Parquet file."""
    size = sum(parquet.metadata.row_group(at).total_byte_size
               for at in range(parquet.num_row_groups))
    return parquet.iter_batches(slice_rows(size // 8 // max(1, parquet.metadata.num_rows)))


def from_parquet(file: Any, target: Target) -> Source:
    """Read a Parquet file in batches."""
    parquet = open_parquet(file)
    total = parquet.metadata.num_rows
    return from_batches(parquet.schema_arrow, partial(parquet_batches, parquet), total,
                        target)._replace(check=True)


def from_feather(file: Any, target: Target) -> Source:
    """Read a file in Arrow's own format."""
    ipc = require("pyarrow.ipc", "an Arrow file")
    is_stream = file.read(len(ARROW_STREAM)) == ARROW_STREAM
    file.seek(0)
    if is_stream:
        return from_batches(ipc.open_stream(file).schema, partial(unspooled, file, 0), None,
                            target)._replace(check=True)
    reader = ipc.open_file(file)

    def batches() -> Iterator[Any]:
        return map(reader.get_batch, range(reader.num_record_batches))
    total = sum(map(len, batches())) if reader.schema.pandas_metadata else None
    return from_batches(reader.schema, batches, total, target)._replace(check=True)
