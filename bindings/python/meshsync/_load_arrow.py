# SPDX-License-Identifier: Apache-2.0
"""Prepares polars frames, Arrow data and Parquet files for the loader."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import chain
from typing import IO, Any

from . import _core
from ._errors import Invalid, Unsupported
from ._load import Rows, Source, Target, slice_rows
from ._load_column import is_number, key_text, key_value
from ._optional import installed, require
from ._portable import restored_field

_DASK_NO_NAME = "__null_dask_index__"  # Dask's metadata has this where that of pandas has null.
ARROW_STREAM = b"\xff" * 4  # The start of the .arrow files that `datasets` writes.
_HELD_BYTES = 1 << 26  # A stream that yields more than this is copied to a temporary file.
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
    for name, dtype in frame.schema.items():
        if dtype == polars.Object:
            raise TypeError(f"column {name!r} holds Python objects: convert it to a polars type")
        if dtype == polars.Boolean and is_number(target.columns.get(name, "")):
            frame = frame.with_columns(frame[name].cast(polars.UInt8))
    is_portable = "Int128" not in str(frame.schema)  # Only the loader reads that format of polars.
    if installed("pyarrow") and is_portable or not hasattr(frame, "__arrow_c_stream__"):
        require("pyarrow", "this release of polars")
        return from_arrow(frame.to_arrow(), target)
    target.check_names(frame.columns)
    if target.function is not None:
        keys = _keys(target, frame.iter_rows(named=True))
        frame = frame.with_columns([polars.Series(name, part) for name, part in keys.items()])
    return _from_stream(frame, frame.height)


def _from_stream(data: Any, total: int | None) -> Source:
    """Read an Arrow stream without pyarrow. It stays in memory, to be read twice."""
    held = _core.hold(data.__arrow_c_stream__())
    return Source(lambda: (held[-1], iter(held)), total)


def _lost_nan(schema: Any, target: Target) -> dict[str, Any]:
    """Return the float lists for vector columns, whose missing items pandas made from NaN."""
    types = require("pyarrow", "Arrow data").types
    objects = {column.get("field_name") for column in (schema.pandas_metadata or {}).get(
        "columns", ()) if column.get("numpy_type") == "object"}
    return {field.name: field.type for field in schema if field.name in objects and
            types.is_list(field.type) and types.is_floating(field.type.value_type) and
            re.match(r"f\d\[", target.columns.get(field.name, ""))}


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


def _unwanted_indexes(schema: Any, target: Target) -> set[str]:
    """Return the fields that the metadata declares as indexes without a name, unless they are kept.

    A new table keeps those that pandas thought worth storing. Dask stores even plain row numbers.
    """
    described = schema.pandas_metadata or {}
    return {column["field_name"] for column in described.get("columns", ())
            if column.get("field_name") in described.get("index_columns", ())
            and column.get("name") in (None, _DASK_NO_NAME)
            and (not target.creates or column.get("name") and column.get("pandas_type") == "int64")
            } - {*target.key, *target.columns}


def from_batches(schema: Any, batches: Callable[[], Iterator[Any]], total: int | None,
                 target: Target) -> Source:
    """Read record batches. They may be read several times."""
    pyarrow = require("pyarrow", "Arrow data")
    if len(set(schema.names)) < len(schema.names):
        name = next(name for name in schema.names if schema.names.count(name) > 1)
        raise Invalid(f"the input has several columns named {name!r}: rename or drop them")
    schema, batches = _with_range_index(schema, batches, total, target)
    target.check_names(schema.names)
    for field in schema:
        target.check_key(field.name, field.type != pyarrow.null())
    if lists := _lost_nan(schema, target):
        batches = partial(lambda read: (_with_nan(batch, lists) for batch in read()), batches)
    keys: dict[str, list[Any]] = {name: [] for name in target.key if target.function is not None}
    for batch in batches() if keys else ():
        for name, part in _keys(target, batch.to_pylist()).items():
            keys[name] += part
    computed = {name: pyarrow.array(part) for name, part in keys.items()}
    unwanted = _unwanted_indexes(schema, target)
    fields = [restored_field(field) for field in schema if field.name not in unwanted]
    fields = [field.with_type(pyarrow.uint8()) if pyarrow.types.is_boolean(field.type) and
              is_number(target.columns.get(field.name, "")) else field for field in fields]
    result = pyarrow.schema([*fields, *((name, part.type) for name, part in computed.items())],
                            _lasting_metadata(schema))

    def converted() -> Iterator[Any]:
        start = 0
        for batch in batches():
            arrays = [array if (array := batch[field.name]).type == field.type else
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
    if target.function is None and not installed("pyarrow"):
        if streams:
            return _from_stream(data, None)

        def one_batch() -> tuple[Any, Iterator[Any]]:
            schema, array = data.__arrow_c_array__()
            return schema, iter([array])
        return Source(one_batch)
    pyarrow = require("pyarrow", "a key function for Arrow data")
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
    held, size = [], 0
    for batch in reader:
        held.append(batch)
        if (size := size + batch.get_total_buffer_size()) > _HELD_BYTES:
            return from_batches(*spooled(reader.schema, chain(held, reader), target.spool()), None,
                                target)
    return from_batches(reader.schema, lambda: iter(held), None, target)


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
    return from_batches(parquet.schema_arrow, partial(parquet_batches, parquet), total, target)


def from_feather(file: Any, target: Target) -> Source:
    """Read a file in Arrow's own format."""
    ipc = require("pyarrow.ipc", "an Arrow file")
    is_stream = file.read(len(ARROW_STREAM)) == ARROW_STREAM
    file.seek(0)
    if is_stream:
        return from_batches(ipc.open_stream(file).schema, partial(unspooled, file, 0), None, target)
    reader = ipc.open_file(file)

    def batches() -> Iterator[Any]:
        return map(reader.get_batch, range(reader.num_record_batches))
    total = sum(map(len, batches())) if reader.schema.pandas_metadata else None
    return from_batches(reader.schema, batches, total, target)
