# SPDX-License-Identifier: Apache-2.0
"""Table.load(): checks the arguments, and passes the input to the library's loader."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, Literal, Self, Unpack, cast

from . import _arguments, _core
from ._arguments import flag
from ._errors import Error, Invalid, ReadOnly, Reason, WrongType
from ._hugging_face import check_classes, hugging_face_rows, is_hugging_face
from ._load import FileColumn, KeyFunction, Source, Target, from_columns, from_pandas, from_rows
from ._load_arrow import from_arrow, from_batches, from_polars
from ._load_column import Overflow
from ._load_dataset import DataSet
from ._load_exact import from_exact_columns, from_exact_pandas, has_arrow_type
from ._load_file import FileOptions, choice, files_of, from_file, name_of, open_data_set
from ._load_files import from_files
from ._load_restore import restored
from ._policy import Span
from ._portable import typed_key
from ._schema import Schema
from ._space_base import SnapshotBase
from ._txn import LineageArgs, Txn, TxnMixin

Progress = bool | Callable[[int, int | None], object]


class LoadArgs(LineageArgs, FileOptions, total=False):
    """The further keyword arguments of Table.load()."""


class LoadResult(int):
    """The number of rows that Table.load() loaded. Pass it to Space.undo() as `load`."""

    skipped: int
    """The number of rows that were skipped because their key was missing or repeated."""
    id: str
    """Identifies the commits of the load on every node, or the transaction that contains it."""
    version: str
    """The version after the last commit, or "" if the load committed nothing."""
    unchanged: int
    """How many of the loaded rows equalled the stored ones, and needed no write."""

    def __new__(cls, rows: int = 0, skipped: int = 0, id: str = "", version: str = "",
                unchanged: int = 0) -> Self:
        result = super().__new__(cls, rows)
        result.skipped, result.id, result.version = skipped, id, version
        result.unchanged = unchanged
        return result


@contextmanager
def _reporter(progress: Progress, total: int | None) -> Iterator[Callable[[int], None]]:
    """Yield a callback that shows each new number of written rows."""
    bar, shown = None, 0
    if progress is True:
        with suppress(ImportError):
            from tqdm.auto import tqdm
            bar = tqdm(total=total, unit=" rows")

    def report(count: int) -> None:
        nonlocal shown
        added, shown = count - shown, count
        if added and callable(progress):
            progress(count, total)
        elif added and bar is not None:
            bar.update(added)
        elif added and progress:
            print(f"\r{count}{f' of {total}' if total else ''} rows", end="", file=sys.stderr,
                  flush=True)
    try:
        yield report
    finally:
        if bar is not None:
            bar.close()
        elif progress is True and shown:
            print(file=sys.stderr)


def _is_file(frame: Any) -> bool:
    return isinstance(frame, (str, os.PathLike)) or callable(getattr(frame, "read", None))


def _is_arrow_backed(frame: Any) -> bool:
    """Return whether a pandas frame is valid, and holds only Arrow arrays."""
    return bool(frame.ndim == 2 and len(frame.columns) and not frame.columns.has_duplicates and
                all(isinstance(name, str) and hasattr(dtype, "pyarrow_dtype")
                    for name, dtype in frame.dtypes.items()))


def _hides_nan(frame: Any) -> bool:
    """Return whether the input comes from pandas, whose NaN is loaded as a missing value."""
    if isinstance(frame, Mapping):
        return any(hasattr(column, "iloc") for column in frame.values())
    return hasattr(frame, "reset_index") and not _is_arrow_backed(frame)


def _source(frame: Any, options: FileOptions, target: Target, table: Any, adds: bool) -> Source:
    if (files := files_of(frame)) is not None:
        return from_files(files[1], options, target, table)
    if _is_file(frame) and target.exact and adds:
        return from_files([frame], options, target, table)
    if _is_file(frame):
        return from_file(frame, options, target)
    for name, value in options.items():
        if value is not None and value is not False:
            raise Invalid(f"{name} applies only to a file: leave it out")
    if target.exact and is_hugging_face(frame):
        return from_batches(*hugging_face_rows(frame, target), None, target)
    if hasattr(frame, "reset_index"):
        if not (target.key or any(frame.index.names) or frame.empty
                or frame.index.dtype.kind in "iu"):
            raise Invalid("generate_keys=True would lose the labels of the unnamed index: keep "
                          "them with reset_index(), or discard them with reset_index(drop=True)")
        if target.exact:
            return from_exact_pandas(frame, target)
        if _is_arrow_backed(frame):
            return from_arrow(sys.modules["pyarrow"].Table.from_pandas(
                frame, preserve_index=any(frame.index.names)), target)
        return from_pandas(frame, target)
    if hasattr(frame, "lazy") and hasattr(frame, "with_columns"):
        return from_polars(frame, target)
    if hasattr(frame, "__arrow_c_stream__") or hasattr(frame, "__arrow_c_array__") or (
            type(frame).__module__ == "pyarrow.lib"):
        return from_arrow(frame, target)
    if getattr(getattr(frame, "dtype", None), "names", None):
        frame = {name: frame[name] for name in frame.dtype.names}
    if target.exact and isinstance(frame, Mapping) and any(map(has_arrow_type, frame.values())):
        return from_exact_columns(frame, target)
    return from_columns(frame, target) if isinstance(frame, Mapping) else from_rows(frame, target)


def _explain(error: Error, frame: Any) -> None:
    """Name the file in a library error, and make a number that is too large an OverflowError."""
    if _is_file(frame) and name_of(frame) and error.args:
        error.args = (f"{name_of(frame)}: {error.args[0]}",)
    if error.reason == Reason.NO_KEY_COLUMN:
        error.add_note("name the key column with key=..., or pass generate_keys=True")
    if error.reason == Reason.NOT_A_NUMBER and _hides_nan(frame):
        error.add_note('to load a column\'s NaN as empty cells, convert it with astype("Float64")')
    if type(error) in (WrongType, Invalid) and error.reason == Reason.OUT_OF_RANGE:
        error.__class__ = Overflow


def _warn_of_conversions(table: str, target: Target, wrote: bool) -> None:
    for column in map(FileColumn._make, target.file_columns):
        is_local = column.has_local and column.kind in ("time", "time_ns")
        target.note_type(column.name, is_text=not column.is_json_number,
                         is_nested=column.kind == "json", is_local=is_local)
        if wrote and is_local and target.exact and not target.creates and (
                column.name in target.columns or column.name in target.key):
            target.warnings.append(f"column {column.name!r} has a time zone, so its times without "
                                   "an offset were taken for UTC: give them an offset")
    if target.conversions:
        _arguments.warn(f"table {table}: {'; '.join(dict.fromkeys(target.conversions))}: to keep "
                        "the types of the input, use space.create_table(name, data, key=...)",
                        _arguments.ConversionWarning)


class LoadMixin(_core.Table):
    """Adds load() to Table."""

    space: TxnMixin
    _snapshot: SnapshotBase | None

    def _target(self, key: str | Sequence[str] | KeyFunction | None, generate: bool,
                cleanup: ExitStack, creates: bool) -> Target:
        table = cast(Any, self)
        typed: Schema = table.key_kinds or ()
        if isinstance(key, (set, frozenset)) and len(key) > 1:
            raise TypeError("key is a set, whose order differs from run to run: pass a list")
        names: tuple[str, ...] = ()  # Without key columns, the library generates keys.
        if generate:
            if key is not None:
                raise Invalid("generate_keys=True contradicts key: pass only one")
        elif callable(key):
            names = tuple(f"key (part {at + 1})" for at in range(len(typed) or 1))
        elif key is None:
            names = tuple(name for name, _ in typed) or ("key",)
        elif not (names := _arguments.texts("key", key)):
            raise Invalid("key is empty, so all rows would get the same key: name a column")
        described = table._describe()[0]
        columns = {name: kind for name, kind in described.kinds if name not in described.untyped}
        columns.update(pair for pair in table._given if pair[0] in described.outdated)
        with self.space._reading_to_write():
            blank = not (described.names or table)
        return Target(columns, tuple(kind for _, kind in typed), names,
                      key if callable(key) else None, cleanup,
                      not generate and (key is None or names == tuple(name for name, _ in typed)),
                      [], table.space.node.path, table.space._forbids_nan(self.name),
                      creates or self._is_exact(), creates, blank)

    def _keyed_like(self, data_set: DataSet) -> LoadMixin:
        """Return this table, with the typed key of a published table if it is still blank."""
        table, key = cast(Any, self), typed_key(data_set.schema)
        if not key or table.key_kinds or table.columns_kinds or table:
            return self
        return cast(LoadMixin, table.space.table(self.name, key=key))

    def _lineage(self, txn: Txn, data_set: DataSet | None) -> tuple[Any, ...]:
        """Return the lineage of the commits. That of an enclosing transaction is already fixed."""
        why, job, run, inputs, notes = txn._lineage
        if data_set is not None and not self.space._in_txn():
            inputs = tuple(dict.fromkeys([*inputs, data_set.place.url]))
            notes = {**(notes or {}), **data_set.notes}
        return (why, job, run, tuple(inputs),
                tuple(text for pair in (notes or {}).items() for text in pair))

    def load(self, frame: Any, key: str | Sequence[str] | KeyFunction | None = None, *,
             mode: Literal["update", "replace"] = "update",
             duplicates: Literal["error", "first", "last"] = "error",
             missing_keys: Literal["error", "skip"] = "error", add_columns: bool = False,
             progress: Progress = False, ttl: Span | None = None, rewrite: bool = False,
             generate_keys: bool = False, **options: Unpack[LoadArgs]) -> LoadResult:
        """Store many rows exactly, and return their number.

        A row that equals this node's stored row is not written, unless it has a TTL or a conflict.
        Concurrent edits that other nodes make to such a row survive.

        A table without columns takes those of the input. Like update(), the call may use several
        transactions. If it fails, the exception's `load` attribute is the result so far. Pass
        either result to `space.undo(load=...)` to revert the load.

        Args:
            frame: A pandas or polars frame, Arrow data, a dict of columns, an iterable of dicts, or
                a CSV, JSON, xlsx or Parquet file, given as a path or as an open file. A folder or
                an s3:// URL is read as Parquet files or a Delta table, and is added to `inputs`.
                A glob or a list of paths names several files.
            key: The name of the key column, a list of columns, or a function that returns the key
                of a row. Without a typed key, several columns are joined with "/". The default is
                the columns of the typed key, or the column "key". Key columns are stored as
                columns only if the table has them.
            mode: With "update", the columns that the input lacks keep their values. "replace"
                fails instead if a stored row has a value in such a column.
            duplicates: Whether a repeated key is an error, or which of its rows to keep.
            missing_keys: Whether a row without a key is an error, or is skipped.
            add_columns: Add the input's new columns to the table instead of failing.
            progress: True to show progress, or a function that receives the number of rows written
                and the total.
            ttl: How long until the rows expire.
            rewrite: Also write the rows that equal the stored ones.
            generate_keys: Append the rows under new keys, for input without a key column. The keys
                are strings that keep the order of the rows, and that no other node generates.
            **options: `why`, `job`, `run`, `inputs` and `notes` for each transaction, as in
                Space.txn(). For files, also `format`, `encoding`, `separator`, `decimal`,
                `date_order`, `missing`, `skip_lines`, `comment`, `quote`, `short_rows`,
                `spreadsheet`, `list` and `sheet`, as in the guide to loading data. For a Delta
                table, `version`. For an s3:// URL, `storage_options`, as in publish().
        """
        return self._load(frame, key, options, mode=mode, duplicates=duplicates,
                          missing_keys=missing_keys, add_columns=add_columns, progress=progress,
                          ttl=ttl, rewrite=rewrite, generate_keys=generate_keys)

    def _load(self, frame: Any, key: str | Sequence[str] | KeyFunction | None, options: LoadArgs, *,
              duplicates: str, missing_keys: str, add_columns: bool, progress: Progress,
              ttl: Span | None, generate_keys: bool, mode: str = "update", rewrite: bool = False,
              creates: bool = False) -> LoadResult:
        if self._snapshot is not None or self.space.node.read_only:
            raise ReadOnly("cannot load into a snapshot or a read-only node: use space.table(name) "
                           "on a writable node")
        if unknown := options.keys() - LoadArgs.__annotations__.keys():
            raise TypeError(f"{'create_table' if creates else 'load'}() got an unexpected keyword "
                            f"argument {min(unknown)!r}")
        rules = (choice("mode", mode, ("replace", "update")),
                 choice("duplicates", duplicates, ("error", "first", "last")),
                 choice("missing_keys", missing_keys, ("error", "skip")),
                 flag("add_columns", add_columns), flag("rewrite", rewrite), _hides_nan(frame),
                 creates)
        progress = progress if callable(progress) else flag("progress", progress)
        said: dict[str, Any] = dict(options)
        of_file = cast(FileOptions, {name: said.pop(name) for name in options
                                     if name in FileOptions.__annotations__})
        self.space.txn(ttl=ttl, **said)._validate()
        txn = self.space.txn(ttl=ttl, **said)
        reports: list[tuple[int, int, str, str, int]] = []
        try:
            with ExitStack() as cleanup:
                generate = flag("generate_keys", generate_keys)
                data_set = open_data_set(frame, of_file)
                lineage = self._lineage(txn, data_set)
                into = self
                if data_set and not (key or generate):
                    if creates:
                        key = tuple(typed_key(data_set.schema)) or None
                    else:
                        into = self._keyed_like(data_set)
                target = into._target(key, generate, cleanup, creates)
                source = (data_set.source(target) if data_set else
                          _source(frame, of_file, target, into, rules[3]))
                if source.rows and source.rows.schema.metadata and not creates:
                    own = sys.modules["pyarrow"].table(cast(Any, self).gather([])).schema
                    check_classes({"the table": own, "the input": source.rows.schema}, True)
                if target.exact and not creates:
                    source = restored(source, target, self, _hides_nan(frame))
                report = cleanup.enter_context(_reporter(progress, source.total))
                if self.space._in_txn():
                    cleanup.enter_context(txn)  # If the load fails, the outer block cannot commit.
                # A first pass finds the earlier rows of each key, which must not replace stored
                # rows. An input of known length can be read twice.
                marks = duplicates == "last" and (self.space._in_txn() or bool(self))
                superseded = bytearray(source.total // 8 + 1 if marks and source.total else 0)
                passes = (True, False) if source.check or superseded or creates else (False,)
                for check in () if source.total == 0 and not creates else passes:
                    _core.load(into, source.open(), target.key,
                               (*rules, source.line_column, check, txn._ttl_ms or 0),
                               lineage, bool if check else report, [] if check else reports,
                               [] if check else target.warnings, superseded)
                result = LoadResult(*reports[0]) if reports else LoadResult()
                report(int(result))
        except BaseException as error:
            with suppress(AttributeError):
                cast(Any, error).load = LoadResult(*reports[0]) if reports else LoadResult()
            if isinstance(error, Error):
                _explain(error, frame)
            if not (isinstance(error, Error) and error.code) and reports and reports[0][3]:
                error.add_note(f"{reports[0][0] - reports[0][4]} rows were written: to revert "
                               f"them, call space.undo(load={reports[0][2]!r})")
            raise
        cast(Any, self)._columns_added()
        cast(Any, self.space)._review_rules(self)
        if result:
            _warn_of_conversions(self.name, target, result > result.unchanged)
        for warning in dict.fromkeys(target.warnings):
            _arguments.warn(f"{name_of(frame) or 'the file'}: {warning}" if _is_file(frame) else
                            warning)
        return result
