# SPDX-License-Identifier: Apache-2.0
"""Reads the data sets that clusters write: folders of Parquet files, and Delta tables."""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import contextmanager, suppress
from datetime import date
from decimal import Decimal
from pathlib import PurePosixPath
from typing import Any
from urllib.parse import unquote

from ._errors import Conflict, FileNotFound, Invalid, WrongType
from ._hugging_face import check_classes
from ._load import Rows, Source, Target
from ._load_arrow import from_arrow, from_batches, open_parquet, parquet_batches
from ._optional import require, require_release
from ._places import DELTA_LOG, Place, is_data
from ._portable import TYPE_KEY, native_type

_DELTALAKE_OLDEST = "1.7"  # It has scan(), which applies deletion vectors and column mappings.
_SUFFIXES = (".parquet", ".parq", ".pq")
_MARKERS = {  # Hidden folders which show that the files are not simply the rows of a table.
    "_temporary": "a Spark job is writing or has failed, so rows may be missing: wait for the job "
                  "or repeat it",
    DELTA_LOG: "the files belong to a Delta table, so they may hold deleted rows: load the folder "
               "that holds this log",
    "_spark_metadata": "a Spark stream wrote the files, so they may hold uncommitted rows: export "
                       "the rows with Spark",
    ".hoodie": "the files belong to a Hudi table, so they may hold deleted rows: export the rows "
               "with Hudi"}
# The work folders of other committers: Spark's partition overwrite, Hive, and S3A's "magic".
_STAGING = re.compile(r"\.spark-staging-|\.hive-staging|__magic")
_STARTED = re.compile(r"(.*/)?_started_(\d+)")  # Databricks writes the files in place after this.
_WIDTH = re.compile(r"large_|half|u(?=int)|\d+|\[[mun]?s")  # What the types of one kind differ in.
_PARSED = re.compile(r"bool|[iu]\d|f[48]|decimal\(.*\)")
_SPLIT_VALUE = re.compile(r"=[^/]*/[^/=]*/")  # Dask does not escape a / in a partition's value.
_NO_VALUE = ("", "null", "none", "nan", "nat", "<na>")  # How programs print a missing value.

_Partition = dict[str, str | None]


def _unfinished_job(tree: list[str]) -> str | None:
    """Return a work folder, or the start marker of a transaction that has not been committed."""
    known = set(tree)
    for path in tree:
        *folders, _ = path.split("/")
        for depth, folder in enumerate(folders, 1):
            if _STAGING.match(folder) and "=" not in folder:
                return "/".join(folders[:depth])
        started = _STARTED.fullmatch(path)
        if started and f"{started[1] or ''}_committed_{started[2]}" not in known:
            return path
    return None


def check_finished(place: Place, tree: list[str]) -> None:
    """Refuse files that a marker in `tree`, or around the place, shows to be no table's rows."""
    if marker := _unfinished_job(tree):
        raise Invalid(f"{place.url}/{marker} shows that {_MARKERS['_temporary']}, or pass a list "
                      "of the files to load")
    found = {folder: f"{place.url}/{path.partition(f'{folder}/')[0]}{folder}"
             for path in tree for folder in path.split("/")[:-1] if folder in _MARKERS}
    for name in _MARKERS:
        # A job's folder covers its partitions, but not other data sets below it.
        if (url := place.above(name)) and (name in (DELTA_LOG, ".hoodie") or all(
                "=" in part for part in place.url[len(url) - len(name):].split("/"))):
            found.setdefault(name, url)
    for name, url in found.items():
        raise Invalid(f"{url} shows that {_MARKERS[name]}, or pass a list of the files to load")


def check_partitions(paths: Iterable[str]) -> None:
    """Refuse a folder that may be the rest of a partition's value."""
    if split := next(filter(_SPLIT_VALUE.search, paths), None):
        raise Invalid(f"{split} has a plain folder below a partition, which may be the rest of a "
                      "value with /: write that / as %2F, or name the folder as column=value")


def _partition_of(path: str) -> _Partition:
    """Return the columns and values that the folders of a file name, such as year=2024."""
    found: _Partition = {}
    for folder in (part for part in path.split("/")[:-1] if "=" in part):
        try:
            name, text = (unquote(one, errors="strict") for one in folder.split("=", 1))
        except UnicodeDecodeError:
            raise Invalid(f"the folder {folder} has an escape that is not UTF-8: rename it, and "
                          "write % as %25") from None
        value = None if text == "__HIVE_DEFAULT_PARTITION__" else text
        if found.setdefault(name, value) != value:
            raise Invalid(f"the folders of {path} give column {name!r} two values: rename one")
    return found


def _parsed(text: str, arrow_type: Any) -> Any:
    """Return a partition's value as an Arrow scalar, or None if the type has no such value."""
    pyarrow = require("pyarrow", "a Parquet folder")
    compute, types = require("pyarrow.compute", "a Parquet folder"), pyarrow.types
    with suppress(pyarrow.ArrowException):
        return pyarrow.scalar(text).cast(arrow_type)
    with suppress(pyarrow.ArrowException, ArithmeticError, TypeError, ValueError):
        if types.is_integer(arrow_type):  # pandas turns integers with gaps into floats.
            return pyarrow.scalar(Decimal(text)).cast(arrow_type)
        if types.is_date(arrow_type):
            return pyarrow.scalar(date.fromisoformat(text), arrow_type)
        if types.is_time(arrow_type):
            return pyarrow.scalar(f"1970-01-01 {text}").cast("timestamp[ns]").cast(arrow_type)
        if types.is_timestamp(arrow_type) and arrow_type.tz:
            local = pyarrow.scalar(text).cast(pyarrow.timestamp(arrow_type.unit))
            return compute.assume_timezone(local, arrow_type.tz)
    return None


def _exact(name: str, text: str | None, arrow_type: Any, kind: str) -> Any:
    """Read a partition's value, such as 01, 2.5 or True, as the type of its column."""
    pyarrow = require("pyarrow", "a Parquet folder")
    value = None if text is None else _parsed(text, arrow_type)
    if value is None and not text:
        return pyarrow.scalar(None, arrow_type)
    with suppress(ArithmeticError, pyarrow.ArrowException):
        if value is not None and (
                not re.match("u?int|halffloat|float|double|decimal", str(arrow_type))
                or Decimal(str(text)) == Decimal(value.cast("string").as_py())):
            return value
    raise WrongType(f"the folder {name}={text} does not fit the type {kind} of its column: rename "
                    "the folder, or give the column another type")


def _check_agreement(path: str, name: str, text: str | None, column: Any) -> None:
    """Refuse a file whose column contradicts its folder. Readers differ in which one they use."""
    pyarrow = require("pyarrow", "a Parquet folder")
    expected = None if text is None else _parsed(text, column.type)
    with suppress(pyarrow.ArrowNotImplementedError):
        column = column.unique()
    for value in column:
        if expected is not None and value.equals(expected):
            continue
        found = value.as_py()
        if found is None or found != found:
            agrees = (text or "").lower() in _NO_VALUE
        else:  # Hive puts empty strings in the partition of missing values.
            agrees = found in ("", b"") if text is None else text == str(found)
        if not agrees:
            raise Invalid(f"column {name!r} is ambiguous: {path} holds {found!r}, but its folder "
                          f"says {text!r}; rename the folder, or load that folder alone to use the "
                          "values of its files")


def _folder_columns(found: list[_Partition], stored: list[str], target: Target) -> dict[str, Any]:
    """Return the columns that only folders hold, with one value for each file."""
    pyarrow = require("pyarrow", "a Parquet folder")
    kinds = target.columns | dict(zip(target.key, target.key_kinds))
    columns = {}
    for name in dict.fromkeys(name for parts in found for name in parts if name not in stored):
        texts = [parts.get(name) for parts in found]
        columns[name] = pyarrow.array(texts)
        # pyarrow's own inference would turn 007 into 7.
        for kind in ("int64", "date32", "bool") if any(texts) and kinds.get(name) != "str" else ():
            with suppress(pyarrow.ArrowException):
                if (typed := columns[name].cast(kind)).cast("string").equals(columns[name]):
                    columns[name] = typed
                    break
        if (str(columns[name].type) == "string" and name not in target.key
                and _PARSED.fullmatch(kinds.get(name, ""))):
            declared = native_type(kinds[name])
            values = {text: _exact(name, text, declared, kinds[name]).as_py()
                      for text in dict.fromkeys(texts)}
            columns[name] = pyarrow.array([values[text] for text in texts], declared)
    return columns


def _range_index(schema: Any, rows: int, partition: _Partition) -> tuple[str, range | None] | None:
    """Return the name and values of a file's RangeIndex, which pandas stores only as metadata.

    The values are None if the metadata describes a frame that was later split, and so reordered.
    """
    described = schema.pandas_metadata or {}
    index = next(iter(described.get("index_columns", ())), None)
    if (not isinstance(index, dict) or index.get("kind") != "range"
            or not isinstance(index["name"], str) or index["name"] in schema.names):
        return None
    values = range(index["start"], index["stop"], index["step"])
    was_split = any(column.get("name") in partition and column["name"] not in schema.names
                    for column in described.get("columns", ()))
    return index["name"], (values[:rows] if not rows or len(values) == rows and not was_split
                           else None)


def _check_marks(schemas: dict[str, Any]) -> None:
    """Refuse published files in which one Arrow type has two meanings, such as two time units."""
    marks: dict[str, bytes] = {}
    for path, schema in schemas.items():
        for field in schema:
            mark = (field.metadata or {}).get(TYPE_KEY)
            if mark is not None and marks.setdefault(field.name, mark) != mark:
                raise _incompatible(field.name, path, mark.decode(), marks[field.name].decode())


def _incompatible(name: str, path: str, kind: object, before: object,
                  remedy: str = "load them one by one") -> Invalid:
    return Invalid(f"the files cannot be combined: column {name!r} is {kind} in {path}, but "
                   f"{before} in the files before it; {remedy}")


def _nullable_if_absent(common: Any, schemas: dict[str, Any]) -> Any:
    for at, field in enumerate(common):
        if not field.nullable and any(field.name not in one.names for one in schemas.values()):
            common = common.set(at, field.with_nullable(True))
    return common


def float_columns(target: Target) -> set[str]:
    return {name for name, kind in target.columns.items() if kind == "f8"}


def _are_categories(one: Any, other: Any) -> bool:
    """Return whether two types are dictionaries that differ at most in their indices."""
    return (hasattr(one, "ordered") and hasattr(other, "ordered")
            and (one.value_type, one.ordered) == (other.value_type, other.ordered))


def common_schema(schemas: dict[str, Any], floats: Container[str] = ()) -> Any:
    """Combine the schemas of files. A column may differ in width and layout, but not in kind.

    The columns in `floats` may also hold integers, as pandas writes them if none is missing.
    """
    pyarrow = require("pyarrow", "a Parquet folder")
    _check_marks(schemas)
    check_classes(schemas)
    with suppress(pyarrow.ArrowException):
        return _nullable_if_absent(pyarrow.unify_schemas(list(schemas.values())), schemas)
    fields: dict[str, Any] = {}
    for path, schema in schemas.items():
        if len(set(schema.names)) < len(schema.names):
            raise Invalid(f"{path or 'the file'} has several columns with one name: rename them")
        for field in schema:
            known = fields.get(field.name, field)
            if not _are_categories(known.type, field.type):
                known, field = (one.with_type(one.type.value_type)
                                if pyarrow.types.is_dictionary(one.type) else one
                                for one in (known, field))
            kinds = {_WIDTH.sub("", str(one.type)).replace("double", "float")
                     for one in (known, field)}
            if kinds == {"int", "float"}:
                if field.name not in floats:
                    raise _incompatible(field.name, path, field.type, known.type,
                                        "declare the column as f8")
                known, field = (one.with_type(pyarrow.float64()) for one in (known, field))
            merged = None
            with suppress(pyarrow.ArrowException):
                merged = pyarrow.unify_schemas(
                    [pyarrow.schema([one]) for one in (known, field)],
                    promote_options="permissive" if len(kinds) == 1 else "default")
            if merged is None:
                raise _incompatible(field.name, path, field.type, known.type)
            fields[field.name] = merged.field(0)
    return _nullable_if_absent(
        pyarrow.schema(fields.values(), next(iter(schemas.values())).metadata), schemas)


def _with_folders(schema: Any, paths: list[str], target: Target) -> tuple[Any, dict[str, Any]]:
    """Add the columns that only the folders of files hold, and return their values too."""
    pyarrow = require("pyarrow", "a Parquet folder")
    typed = [field.name for field in schema if not pyarrow.types.is_null(field.type)]
    folders = _folder_columns(list(map(_partition_of, paths)), typed, target)
    for name, values in folders.items():
        field, at = pyarrow.field(name, values.type), schema.get_field_index(name)
        schema = schema.append(field) if at < 0 else schema.set(at, field)
    return schema, folders


def _completed(own: dict[str, Any], rows: int, path: str, schema: Any,
               constants: dict[str, Any]) -> Any:
    """Return the columns of one file as a batch with the schema of all files."""
    pyarrow, partition, arrays = require("pyarrow", "a Parquet folder"), _partition_of(path), []
    for field in schema:
        name, text = field.name, partition.get(field.name)
        if name in own:
            same = own[name].type == field.type  # pyarrow damages lists of nulls.
            arrays.append(own[name] if same else own[name].cast(field.type))
            if name in partition:
                _check_agreement(path, name, text, arrays[-1])
        elif name in constants:
            arrays.append(pyarrow.repeat(constants[name], rows))
        elif name in partition:
            arrays.append(pyarrow.repeat(_exact(name, text, field.type, str(field.type)), rows))
        else:
            arrays.append(pyarrow.nulls(rows, field.type))
    return pyarrow.RecordBatch.from_arrays(arrays, schema=schema)


def joined(paths: list[str], read: Callable[[int], Rows], target: Target) -> Source:
    """Combine Arrow files, or compressed Parquet files. read() may close the previous file."""
    schemas = {path: read(at).schema for at, path in enumerate(paths)}
    schema, folders = _with_folders(common_schema(schemas, float_columns(target)), paths, target)

    def batches() -> Iterator[Any]:
        for at, path in enumerate(paths):
            constants = {name: values[at] for name, values in folders.items()}
            for batch in read(at).batches():
                yield _completed(dict(zip(batch.schema.names, batch.columns)), len(batch), path,
                                 schema, constants)
    return from_batches(schema, batches, None, target)


class ParquetFiles:
    """All or the chosen Parquet files below a place, as Spark, Dask and DuckDB write them."""

    def __init__(self, place: Place, chosen: list[str] | None = None) -> None:
        self.place = place
        self.notes: dict[str, str] = {}
        is_file = place.stamp("") is not None
        tree = [""] if is_file else chosen or place.tree()
        names = chosen or list(filter(is_data, tree))
        other = [PurePosixPath(name).name for name in names if not name.endswith(_SUFFIXES)]
        if not names and place.url.startswith("s3://"):
            raise FileNotFound("there are no files at this URL: check the bucket and the prefix")
        if not (is_file or chosen):
            check_finished(place, tree)
        if not (is_file or chosen) and (other or not names):
            raise IsADirectoryError(f"{place.url} is a folder that holds {other[:3] or 'nothing'}: "
                                    "pass a glob, or a folder whose files have one format")
        check_partitions(names)
        self._stamps = {name: place.stamp(name) for name in names}
        self._partitions = {name: _partition_of(name) for name in names}
        self._schemas: dict[str, Any] = {}
        self._rows: dict[str, int] = {}
        for name in names:
            with self._open(name) as file:
                self._schemas[name], self._rows[name] = file.schema_arrow, file.metadata.num_rows
        columns = {name for schema in self._schemas.values() for name in schema.names}
        self.schema = common_schema(self._schemas, columns)  # source() knows the table's types.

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

    def _indexes(self, target: Target) -> dict[str, tuple[str, range]]:
        """Return the RangeIndex of each file, if the table takes it, as it does from one file."""
        found, lost = {}, set()
        for path, schema in self._schemas.items():
            match _range_index(schema, self._rows[path], self._partitions[path]):
                case name, range() as values:
                    found[path] = name, values
                case name, None if name not in self._partitions[path]:
                    lost.add(name)
        needed = {*target.key, *target.columns, *self.schema.names}
        if not target.columns:
            needed.update(name for name, values in found.values() if values)
        if missed := lost & needed:
            raise Invalid(f"the pandas index {min(missed)!r} cannot be loaded, because its values "
                          "were not stored when the frame was split: write the files again after "
                          "frame.reset_index()")
        return {path: index for path, index in found.items() if index[0] in needed}

    def _schema(self, indexes: dict[str, tuple[str, range]], target: Target) -> Any:
        """Return the columns that files hold."""
        pyarrow = require("pyarrow", "a Parquet folder")
        schema = common_schema(self._schemas | {
            path: self._schemas[path].append(pyarrow.field(name, pyarrow.int64()))
            for path, (name, _) in indexes.items()}, float_columns(target))
        in_folders = {name for partition in self._partitions.values() for name in partition}
        for at, field in enumerate(schema):
            if field.name in in_folders and pyarrow.types.is_dictionary(field.type):
                schema = schema.set(at, field.with_type(field.type.value_type))
        return schema

    def _batches(self, path: str, schema: Any, constants: dict[str, Any],
                 index: tuple[str, range] | None) -> Iterator[Any]:
        """Read one file, and add the columns that its folders and its metadata hold."""
        pyarrow = require("pyarrow", "a Parquet folder")
        start = 0
        with self._open(path) as file:
            for batch in parquet_batches(file):
                own, rows = dict(zip(batch.schema.names, batch.columns)), len(batch)
                if index is not None:
                    own[index[0]] = pyarrow.array(index[1][start:start + rows], pyarrow.int64())
                start += rows
                yield _completed(own, rows, path, schema, constants)

    def source(self, target: Target) -> Source:
        """Return the rows of all files."""
        indexes = self._indexes(target)
        schema = self._schema(indexes, target)
        schema, folders = _with_folders(schema, list(self._stamps), target)

        def batches() -> Iterator[Any]:
            for at, path in enumerate(self._stamps):
                constants = {name: values[at] for name, values in folders.items()}
                yield from self._batches(path, schema, constants, indexes.get(path))
        # With a total, from_batches() would apply the first file's RangeIndex to all rows.
        total = sum(self._rows.values())
        return from_batches(schema, batches, total if "" in self._stamps else None,
                            target)._replace(total=total)


def deltalake_for(place: Place) -> Any:
    """Return the deltalake module, if it can work at this place."""
    if found := re.search(r"%[0-9A-Fa-f]{2}", place.url):  # It decodes the paths of its log twice.
        raise Invalid(f"deltalake cannot use a path that contains {found[0]}: choose another")
    return require_release("deltalake", "a Delta table", _DELTALAKE_OLDEST)


def open_delta(place: Place, version: int | None = None) -> Any:
    """Return the Delta table at a place, or None if it has none."""
    deltalake = deltalake_for(place)
    uri, options = place.for_deltalake()
    with place.explained():
        try:
            table = deltalake.DeltaTable(uri, storage_options=options)
        except deltalake.exceptions.TableNotFoundError:
            return None
        if version is not None and version > table.version():
            raise Invalid(f"the Delta table has no version {version}: its latest is "
                          f"{table.version()}")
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

    @contextmanager
    def _scan(self) -> Iterator[Any]:
        with (self.place.explained(),
              self._pyarrow.RecordBatchReader.from_stream(self._table.scan()) as reader):
            yield reader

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
                              target)
        return from_batches(schema, batches, None, target)


DataSet = ParquetFiles | DeltaVersion
