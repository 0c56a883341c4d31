# SPDX-License-Identifier: Apache-2.0
"""Reads the data sets that clusters write: folders of Parquet files, and Delta tables."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from decimal import Decimal
from pathlib import PurePosixPath
from typing import Any
from urllib.parse import unquote

from ._errors import Conflict, FileNotFound, Invalid, WrongType
from ._load import Source, Target
from ._load_arrow import from_arrow, from_batches, open_parquet, parquet_batches
from ._optional import require, require_release
from ._places import DELTA_LOG, Place, is_data
from ._portable import native_type

_DELTALAKE_OLDEST = "1.7"  # It has scan(), which applies deletion vectors and column mappings.
_SUFFIXES = (".parquet", ".parq", ".pq")
_MARKERS = {  # Hidden folders which show that the files are not simply the rows of a table.
    "_temporary": "a Spark job is writing or has failed, so rows may be missing",
    DELTA_LOG: "files belong to a Delta table, so deleted rows may be included: load the folder "
               "that holds this log instead",
    "_spark_metadata": "a Spark stream wrote the files, so uncommitted rows may be included: "
                       "export the rows with Spark",
    ".hoodie": "files belong to a Hudi table, so deleted rows may be included: export the rows "
               "with Hudi"}
_WIDTH = re.compile(r"large_|half|u(?=int)|\d+|\[[mun]?s")  # What the types of one kind differ in.
_PARSED = re.compile(r"bool|[iu]\d|f[48]|decimal\(.*\)")
_SPLIT_VALUE = re.compile(r"=[^/]*/[^/=]*/")  # Dask does not escape a / in a partition's value.


def _as_declared(name: str, texts: list[str | None], kind: str) -> Any:
    """Read partition values such as 01, 2.5 and True as the type of their column."""
    pyarrow = require("pyarrow", "a Parquet folder")
    arrow_type, values = native_type(kind), {}
    for text in filter(None, set(texts)):
        with suppress(pyarrow.ArrowException, ArithmeticError):
            typed = pyarrow.array([text]).cast(arrow_type)
            if kind == "bool" or not Decimal(text).compare(
                    Decimal(typed.cast("string")[0].as_py())):
                values[text] = typed[0].as_py()
        if text not in values:
            raise WrongType(f"the folder {name}={text} does not fit the type {kind} of its column: "
                            "rename the folder, or load into a table with another type")
    return pyarrow.array([values.get(text or "") for text in texts], arrow_type)


def _partitions(names: list[str], stored: list[str], target: Target) -> dict[str, Any]:
    """Return the columns that folders such as year=2024 stand for, with one value for each file."""
    pyarrow = require("pyarrow", "a Parquet folder")
    found = [{unquote(name): unquote(text) for name, text in
              (part.split("=", 1) for part in path.split("/")[:-1] if "=" in part)}
             for path in names]
    kinds = target.columns | dict(zip(target.key, target.key_kinds))
    columns = {}
    for name in dict.fromkeys(name for parts in found for name in parts):
        texts = [None if parts.get(name) == "__HIVE_DEFAULT_PARTITION__" else parts.get(name)
                 for parts in found]
        columns[name] = pyarrow.array(texts)
        # pyarrow's own inference would turn 007 into 7.
        for kind in ("int64", "date32", "bool") if any(texts) and kinds.get(name) != "str" else ():
            with suppress(pyarrow.ArrowException):
                if (typed := columns[name].cast(kind)).cast("string").equals(columns[name]):
                    columns[name] = typed
                    break
        if (str(columns[name].type) == "string" and name not in target.key and name not in stored
                and _PARSED.fullmatch(kinds.get(name, ""))):
            columns[name] = _as_declared(name, texts, kinds[name])
    return columns


def _common_schema(schemas: dict[str, Any]) -> Any:
    """Combine the schemas of files. A column may differ in width and layout, but not in kind."""
    pyarrow = require("pyarrow", "a Parquet folder")
    with suppress(pyarrow.ArrowException):
        return pyarrow.unify_schemas(list(schemas.values()))
    fields: dict[str, Any] = {}
    for path, schema in schemas.items():
        if len(set(schema.names)) < len(schema.names):
            raise Invalid(f"{path or 'the file'} has several columns with one name: rename them")
        for field in schema:
            if pyarrow.types.is_dictionary(field.type):
                field = field.with_type(field.type.value_type)
            known = fields.get(field.name, field)
            kinds = {_WIDTH.sub("", str(one.type)).replace("double", "float")
                     for one in (known, field)}
            merged = None
            with suppress(pyarrow.ArrowException):
                merged = pyarrow.unify_schemas(
                    [pyarrow.schema([one]) for one in (known, field)],
                    promote_options="permissive" if len(kinds) == 1 else "default")
            if merged is None:
                raise Invalid(f"the files cannot be combined: column {field.name!r} is "
                              f"{field.type} in {path}, but {known.type} in the files before it; "
                              "load them one by one")
            fields[field.name] = merged.field(0)
    return pyarrow.schema(fields.values(), next(iter(schemas.values())).metadata)


class ParquetFiles:
    """All Parquet files below a place, as Spark, Dask, DuckDB and pandas write a data set."""

    def __init__(self, place: Place) -> None:
        self.place = place
        self.notes: dict[str, str] = {}
        is_file = place.stamp("") is not None
        tree = [""] if is_file else place.tree()
        names = list(filter(is_data, tree))
        other = [PurePosixPath(name).name for name in names if not name.endswith(_SUFFIXES)]
        if not names and place.url.startswith("s3://"):
            raise FileNotFound("there are no files at this URL: check the bucket and the prefix")
        if not is_file and (other or not names):
            raise IsADirectoryError(f"{place.url} is a folder that holds {other[:3] or 'nothing'}: "
                                    "pass a file, or a folder that holds only Parquet files")
        self._markers = {folder: f"{place.url}/{path.partition(f'{folder}/')[0]}{folder}"
                         for path in tree for folder in path.split("/")[:-1] if folder in _MARKERS}
        if not is_file and (log := place.above(DELTA_LOG)):
            self._markers[DELTA_LOG] = log
        self._stamps = {name: place.stamp(name) for name in names}
        schemas, self._total = {}, 0
        for name in names:
            with self._open(name) as file:
                schemas[name] = file.schema_arrow
                self._total += file.metadata.num_rows
        self.schema = _common_schema(schemas)

    @contextmanager
    def _open(self, name: str) -> Iterator[Any]:
        """Open a file, and fail if it changes. A load reads it in several passes."""
        def check() -> None:
            if self.place.stamp(name) != self._stamps[name]:
                raise Conflict(f"{name or 'the file'} changed during the load: repeat the load "
                               "after its writer has finished")

        try:
            with self.place.open(name) as raw:
                check()
                yield open_parquet(raw)
        except (OSError, ValueError) as error:
            check()
            error.add_note(f"in {self.place.url}/{name}".rstrip("/"))
            raise
        check()

    def source(self, target: Target) -> Source:
        """Return the rows of all files."""
        pyarrow = require("pyarrow", "a Parquet folder")
        schema, partitions = self.schema, _partitions(list(self._stamps), self.schema.names, target)
        for name, values in partitions.items():
            if name not in schema.names:
                schema = schema.append(pyarrow.field(name, values.type))
        if split := next(filter(_SPLIT_VALUE.search, self._stamps), None):
            target.warnings.append(f"{split} has a plain folder below a partition, which is "
                                   "ignored: if a value contains /, do not partition by its column")
        target.warnings.extend(f"{url} shows that {_MARKERS[name]}"
                               for name, url in self._markers.items())

        def batches() -> Iterator[Any]:
            for at, path in enumerate(self._stamps):
                with self._open(path) as file:
                    for batch in parquet_batches(file):
                        arrays = {name: pyarrow.repeat(values[at], len(batch))
                                  for name, values in partitions.items()}
                        arrays.update(zip(batch.schema.names, batch.columns))
                        yield pyarrow.RecordBatch.from_arrays(
                            [arrays[field.name].cast(field.type) if field.name in arrays else
                             pyarrow.nulls(len(batch), field.type) for field in schema],
                            schema=schema)
        # Partitioning reorders the rows, so they no longer match the range index in the metadata.
        total = self._total if "" in self._stamps else None
        return from_batches(schema, batches, total, target)._replace(total=self._total, check=True)


def deltalake_for(place: Place) -> Any:
    """Return the deltalake module, if it can work at this place."""
    if found := re.search(r"%[0-9A-Fa-f]{2}", place.url):  # It decodes the paths of its log twice.
        raise Invalid(f"deltalake cannot use a path that contains {found[0]}: choose another")
    return require_release("deltalake", "a Delta table", _DELTALAKE_OLDEST)


def open_delta(place: Place, version: int | None = None) -> Any:
    """Return the Delta table at a place, or None if it has none."""
    deltalake = deltalake_for(place)
    uri, options = place.for_deltalake()
    try:
        table = deltalake.DeltaTable(uri, storage_options=options)
    except deltalake.exceptions.TableNotFoundError:
        return None
    if version is not None and version > table.version():
        raise Invalid(f"the Delta table has no version {version}: its latest is {table.version()}")
    return table if version is None else deltalake.DeltaTable(uri, version, options)


class DeltaVersion:
    """One version of a Delta table. Later commits do not affect a running load."""

    def __init__(self, place: Place, version: int | None) -> None:
        self.place = place
        self._pyarrow = require("pyarrow", "a Delta table")
        self._table: Any = open_delta(place, version) if place.names() else None
        if self._table is None:
            raise FileNotFound("there is no Delta table here, or its first commit is missing: "
                               "check the URL, or write the table again")
        self.schema = self._pyarrow.schema(self._table.schema().to_arrow())
        self.notes = {"delta.version": str(self._table.version())}

    def _scan(self) -> Any:
        return self._pyarrow.RecordBatchReader.from_stream(self._table.scan())

    def source(self, target: Target) -> Source:
        """Return the rows of the version."""
        with self._scan() as first:
            schema = self._pyarrow.schema(field.with_metadata(
                self.schema.field(field.name).metadata or {}) for field in first.schema)

        def batches() -> Iterator[Any]:
            try:
                with self._scan() as reader:
                    for batch in reader:
                        yield self._pyarrow.RecordBatch.from_arrays(batch.columns, schema=schema)
            except self._pyarrow.ArrowInvalid as error:
                if not re.search("Object at location .* not found", str(error)):
                    raise
                raise FileNotFound(
                    f"a file of version {self._table.version()} is missing, as after VACUUM or an "
                    "erasure: load a later version, or write the table again") from error
        # Each scan may have another order. The keys of a function and a known total would both
        # match the rows of two passes by position, so this spools the rows or omits the total.
        if target.function is not None:
            return from_arrow(self._pyarrow.RecordBatchReader.from_batches(schema, batches()),
                              target)._replace(check=True)
        return from_batches(schema, batches, None, target)._replace(check=True)


DataSet = ParquetFiles | DeltaVersion
