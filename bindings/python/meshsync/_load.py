# SPDX-License-Identifier: Apache-2.0
"""Reads the input of Table.load(): data frames, Arrow tables, CSV files and dicts."""

from __future__ import annotations

import csv
import gzip
import os
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from operator import itemgetter
from typing import Any, TextIO, cast

from ._errors import Invalid
from ._messages import counted
from ._schema import Schema, kind_of

Progress = bool | Callable[[int, int | None], object]


def progress_reporter(progress: Progress, total: int | None) -> Callable[[int], object] | None:
    """Return a callback that takes the number of rows written so far, or None for no progress."""
    if progress is False:
        return None
    if callable(progress):
        return lambda count: progress(count, total)
    try:
        from tqdm.auto import tqdm
    except ImportError:
        def line(count: int) -> None:
            part = f" of {total}" if total else ""
            end = "\n" if count == total else ""
            print(f"\r{count}{part} rows", end=end, file=sys.stderr, flush=True)
        return line
    bar = tqdm(total=total, unit=" rows")

    def show(count: int) -> None:
        bar.update(count - bar.n)
        if count == total:
            bar.close()
    return show


class Source:
    """Input rows in a common form: column names, row tuples, row count and column types."""

    def __init__(self, names: Sequence[str], rows: Iterable[Sequence[Any]], total: int | None,
                 kinds: Mapping[str, str] | None = None) -> None:
        self.names = list(names)
        self.rows = rows
        self.total = total
        self.kinds = kinds


def _from_pandas(frame: Any) -> Source:
    if not all(isinstance(name, (str, type(None))) for name in [*frame.columns,
                                                                 *frame.index.names]):
        raise TypeError("the column and index names of a DataFrame must be str")
    if any(frame.index.names):
        frame = frame.reset_index()
    columns, kinds = [], {}
    for name in frame.columns:
        column = frame[name]
        if column.dtype.kind == "M":
            # Naive times are treated as UTC, as in numpy.
            column = column.dt.tz_convert("UTC").dt.tz_localize(None) if getattr(
                column.dt, "tz", None) else column
            kinds[name] = "time"
            values = column.astype("datetime64[us]").astype("int64").astype(object)
        else:
            numpy_name = getattr(column.dtype, "numpy_dtype", column.dtype)
            values = column.astype(object)
            kinds[name] = (kind_of(numpy_name) if column.dtype.kind != "O" else
                           kind_of(type(next(iter(column.dropna()), ""))))
        if column.dtype.kind not in "fiub" or kinds[name] not in ("f4", "f8"):
            values = values.where(column.notna(), None)
        columns.append(values.tolist())
    return Source(frame.columns, zip(*columns), len(frame), kinds)


def _from_polars(frame: Any) -> Source:
    names = {"Float32": "f4", "Float64": "f8", "Int8": "i1", "Int16": "i2", "Int32": "i4",
             "Int64": "i8", "UInt8": "u1", "UInt16": "u2", "UInt32": "u4", "UInt64": "i8",
             "Boolean": "bool", "String": "str", "Utf8": "str", "Categorical": "str", "Enum": "str",
             "Binary": "bytes", "Datetime": "time"}
    import polars

    kinds = {}
    for name, dtype in frame.schema.items():
        kinds[name] = names.get(type(dtype).__name__, names.get(str(dtype), str(dtype)))
        if kinds[name] == "time":
            frame = frame.with_columns(polars.col(name).dt.epoch("us"))
    return Source(frame.columns, frame.iter_rows(), frame.height, kinds)


def _from_arrow(table: Any) -> Source:
    if hasattr(table, "read_all"):
        table = table.read_all()
    names = {"float": "f4", "double": "f8", "int8": "i1", "int16": "i2", "int32": "i4",
             "int64": "i8", "uint8": "u1", "uint16": "u2", "uint32": "u4", "uint64": "i8",
             "bool": "bool", "string": "str", "large_string": "str", "string_view": "str",
             "binary": "bytes", "large_binary": "bytes"}
    kinds = {field.name: "time" if str(field.type).startswith("timestamp") else
             names.get(str(field.type), str(field.type)) for field in table.schema}
    columns = [column.cast("timestamp[us]").cast("int64") if kinds[name] == "time" else column
               for name, column in zip(table.schema.names, table.columns)]
    return Source(table.schema.names, zip(*(column.to_pylist() for column in columns)),
                  table.num_rows, kinds)


_PARSERS: dict[str, Callable[[str], Any]] = {
    "bool": lambda text: {"true": True, "1": True, "false": False, "0": False}[text.lower()],
    "time": lambda text: datetime.fromisoformat(text if "+" in text or text.endswith("Z")
                                                else text + "+00:00"),
    "str": str, "bytes": str.encode}


def _parser(kind: str) -> Callable[[str], Any]:
    parse = _PARSERS.get(kind, float if kind[0] == "f" else int)
    return lambda text: None if text == "" or text == "NA" else parse(text)


def _guess(texts: Iterable[str]) -> str:
    """Infer the type of a CSV column from a sample of its values."""
    seen = [text for text in texts if text not in ("", "NA")]
    for kind in ("i8", "f8", "time"):
        try:
            for text in seen:
                _parser(kind)(text)
            if seen:
                return kind
        except ValueError:
            pass
    return "str"


def _from_csv(path: str, schema: Schema | None) -> Source:
    def opened() -> TextIO:
        if path.endswith(".gz"):
            return gzip.open(path, "rt", encoding="utf-8", newline="")
        return open(path, encoding="utf-8", newline="")

    with opened() as file:
        reader = csv.reader(file)
        names = next(reader)
        first = [row for row, _ in zip(reader, range(1000))]
    known = dict(schema or ())
    kinds = {name: known.get(name) or _guess(row[i] for row in first)
             for i, name in enumerate(names)}

    def rows() -> Iterator[Sequence[Any]]:
        parsers = [_parser(kinds[name]) for name in names]
        with opened() as file:
            reader = csv.reader(file)
            next(reader)
            for row in reader:
                if len(row) != len(names):
                    raise ValueError(f"{path}, line {reader.line_num}: expected "
                                     f"{counted(len(names), 'field')}, found {len(row)}")
                yield [parse(text) for parse, text in zip(parsers, row)]
    return Source(names, rows(), None, kinds)


def _from_dicts(rows: Iterable[Mapping[str, Any]], schema: Schema | None) -> Source:
    total = len(rows) if isinstance(rows, Sequence) else None
    iterator = iter(rows)
    first = next(iterator, None)
    if first is None:
        return Source([name for name, _ in schema or ()], (), 0)
    names = list(dict.fromkeys([*first, *(name for name, _ in schema or ())]))

    def tuples() -> Iterator[Sequence[Any]]:
        row: Mapping[str, Any] | None = first
        while row is not None:
            if not row.keys() <= set(names):
                raise ValueError(f"a row has columns that the first row lacks: "
                                 f"{sorted(row.keys() - set(names))}")
            yield [row.get(name) for name in names]
            row = next(iterator, None)
    kinds = {name: kind_of(type(value)) for name, value in first.items()
             if value is not None} if schema is None else None
    return Source(names, tuples(), total, kinds)


def source_of(frame: Any, schema: Schema | None) -> Source:
    """Wrap a DataFrame, an Arrow table, a CSV path, a dict of columns or an iterable of dicts."""
    if isinstance(frame, (str, os.PathLike)):
        return _from_csv(os.fspath(frame), schema)
    if hasattr(frame, "reset_index"):
        return _from_pandas(frame)
    if hasattr(frame, "collect") and hasattr(frame, "lazy"):
        frame = frame.collect()
    if hasattr(frame, "iter_rows"):
        return _from_polars(frame)
    if hasattr(frame, "schema") and hasattr(frame, "read_all") or hasattr(frame, "num_rows"):
        return _from_arrow(frame)
    if isinstance(frame, Mapping):
        lengths = {name: len(column) for name, column in frame.items()}
        if len(set(lengths.values())) > 1:
            raise Invalid(f"the columns have different lengths, {lengths}: pad them with None")
        return Source(list(frame), zip(*frame.values()), None,
                      {name: kind_of(getattr(column, "dtype", None) or type(column[0]))
                       for name, column in frame.items()})
    return _from_dicts(frame, schema)


def keyed(source: Source, key: str | Sequence[str] | Callable[[dict[str, Any]], str],
          schema: Schema) -> Iterator[tuple[str, tuple[Any, ...]]]:
    """Yield (key, row) pairs with the row in schema order. Composite keys are joined with "/"."""
    places = {name: i for i, name in enumerate(source.names)}
    columns = [places.get(name) for name, _ in schema]
    if callable(key):
        for row in source.rows:
            yield (key(dict(zip(source.names, row))),
                   tuple(None if at is None else row[at] for at in columns))
        return
    parts = [places[name] for name in ([key] if isinstance(key, str) else key)]
    # This runs once per row, so use the faster itemgetter if the source has every column.
    whole = len(columns) > 1 and None not in columns
    pick: Callable[[Any], tuple[Any, ...]] = (
        itemgetter(*cast("list[int]", columns)) if whole
        else lambda row: tuple([None if at is None else row[at] for at in columns]))
    if len(parts) == 1:
        at_key = parts[0]
        for row in source.rows:
            yield str(row[at_key]), pick(row)
        return
    for row in source.rows:
        yield "/".join([str(row[at]) for at in parts]), pick(row)
