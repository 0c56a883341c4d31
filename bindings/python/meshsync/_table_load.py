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
from ._load import KeyFunction, Source, Target, from_rows
from ._load_arrow import from_arrow, from_batches, from_polars
from ._load_column import Overflow, key_text
from ._load_dataset import DataSet
from ._load_file import FileOptions, choice, files_of, from_file, from_files, name_of, open_data_set
from ._load_frames import from_pandas, from_typed_columns
from ._load_restore import restored
from ._policy import Span
from ._portable import typed_key
from ._schema import Schema
from ._space_base import SnapshotBase
from ._txn import LineageArgs, Txn, TxnMixin

_COMPUTED_KEY = (("key", "str"),)  # The typed key that a key function gives a new table.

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
    added: int
    """How many of the loaded rows the table lacked."""
    changed: int
    """How many of the loaded rows overwrote stored ones."""
    removed: int
    """The number of rows that mode="mirror" deleted."""

    def __new__(cls, rows: int = 0, skipped: int = 0, id: str = "", version: str = "",
                unchanged: int = 0, *counts: int) -> Self:
        result = super().__new__(cls, rows)
        result.skipped, result.id, result.version = skipped, id, version
        result.unchanged = unchanged
        result.added, result.changed, result.removed = counts or (0, 0, 0)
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


def _source(frame: Any, options: FileOptions, target: Target) -> Source:
    if _is_file(frame):
        return from_file(frame, options, target)
    for name, value in options.items():
        if value is not None and value is not False:
            raise Invalid(f"{name} applies only to a file: leave it out")
    if is_hugging_face(frame):
        return from_batches(*hugging_face_rows(frame, target), None, target)
    if hasattr(frame, "reset_index"):
        return from_pandas(frame, target)
    if hasattr(frame, "lazy") and hasattr(frame, "with_columns"):
        return from_polars(frame, target)
    if hasattr(frame, "__arrow_c_stream__") or hasattr(frame, "__arrow_c_array__") or (
            type(frame).__module__ == "pyarrow.lib"):
        return from_arrow(frame, target)
    if getattr(getattr(frame, "dtype", None), "names", None):
        frame = {name: frame[name] for name in frame.dtype.names}
    return (from_typed_columns if isinstance(frame, Mapping) else from_rows)(frame, target)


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


def _as_text(function: KeyFunction) -> KeyFunction:
    def text(row: dict[str, Any]) -> str | None:
        key = function(row)
        key = key[0] if isinstance(key, tuple) and len(key) == 1 else key
        return None if key is None or key != key else key_text(key).decode()
    return text


def own_key(frame: Any, data_set: DataSet | None = None) -> tuple[str, ...] | None:
    """Return the key that an input has for a new table."""
    if data_set is not None:
        return tuple(typed_key(data_set.schema)) or None
    if hasattr(frame, "reset_index") and all(frame.index.names):
        return tuple(frame.index.names)
    return None


class LoadMixin(_core.Table):
    """Adds load() to Table."""

    space: TxnMixin
    _snapshot: SnapshotBase | None

    def _target(self, key: str | Sequence[str] | KeyFunction | None, generate: bool,
                cleanup: ExitStack, creates: bool, records: bool) -> Target:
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
        function = key if callable(key) else None
        return Target(columns, tuple(kind for _, kind in typed), names,
                      _as_text(function) if function and typed == _COMPUTED_KEY else function,
                      cleanup,
                      not generate and (key is None or names == tuple(name for name, _ in typed)),
                      table.space.node.path, table.space._forbids_nan(self.name), creates,
                      records)

    def _is_blank(self) -> bool:
        with self.space._reading_to_write():
            return not (self._describe()[0].names or self)

    def _fitted(self, source: Source, target: Target, frame: Any) -> Source:
        """Compare Arrow input with the Arrow schema that the table keeps."""
        if source.rows is None or target.creates:
            return source
        if b"huggingface" in (source.rows.schema.metadata or {}):
            own = sys.modules["pyarrow"].table(cast(Any, self).gather([])).schema
            check_classes({"the table": own, "the input": source.rows.schema}, True)
        return restored(source, target, self, _hides_nan(frame)) if self._is_exact() else source

    def _lineage(self, txn: Txn, data_set: DataSet | None) -> tuple[Any, ...]:
        """Return the lineage of the commits. That of an enclosing transaction is already fixed."""
        why, job, run, inputs, notes = txn._lineage
        if data_set is not None and not self.space._in_txn():
            inputs = tuple(dict.fromkeys([*inputs, data_set.place.url]))
            notes = {**(notes or {}), **data_set.notes}
        return (why, job, run, tuple(inputs),
                tuple(text for pair in (notes or {}).items() for text in pair))

    def load(self, frame: Any, key: str | Sequence[str] | KeyFunction | None = None, *,
             mode: Literal["update", "replace", "mirror"] = "update",
             duplicates: Literal["error", "first", "last"] = "error",
             missing_keys: Literal["error", "skip"] = "error", add_columns: bool = False,
             progress: Progress = False, ttl: Span | None = None, rewrite: bool = False,
             generate_keys: bool = False, mass: bool = False,
             **options: Unpack[LoadArgs]) -> LoadResult:
        """Store many rows exactly, and return their number.

        A row that equals this node's stored row is not written, unless it has a TTL or a conflict.
        Concurrent edits that other nodes make to such a row survive.

        A table without columns and rows takes the input's key, columns and types, as in
        Space.create_table(). All rows are checked before the first is written. Like update(), the
        call may use several transactions. If it fails, the exception's `load` attribute is the
        result so far. Pass either result to `space.undo(load=...)` to revert the load.

        Args:
            frame: A pandas or polars frame, Arrow data, a Hugging Face data set, a dict of
                columns, an iterable of dicts, or a CSV, JSON, xlsx or Parquet file, given as a path
                or as an open file. A folder or an s3:// URL of Parquet files or of a Delta table is
                added to `inputs`.
                A glob, a list of paths or a folder of CSV or JSON files names several files.
            key: The name of the key column, a list of columns, or a function that returns the key
                of a row. The default is the table's typed key, the named index of a pandas frame
                for a new table, or else the column "key". If the table has text keys, several
                columns are joined with "/". A function gives a new table keys of the type str.
            mode: With "update", a cell that a row does not name keeps its value, and None clears
                it. "replace" fails instead if such a cell has a value. "mirror" makes the table
                equal the input: it also deletes the rows and columns that the input lacks.
            duplicates: Whether a repeated key is an error, or which of its rows to keep.
            missing_keys: Whether a row without a key is an error, or is skipped.
            add_columns: Add the input's new columns to the table instead of failing.
            progress: True to show progress, or a function that receives the number of rows written
                and the total.
            ttl: How long until the rows expire.
            rewrite: Also write the rows that equal the stored ones.
            generate_keys: Append the rows under new keys, for input without a key column. The keys
                are strings that keep the order of the rows, and that no other node generates.
            mass: Let a mirror delete more rows than the delete guard allows, or all of them.
            **options: `why`, `job`, `run`, `inputs` and `notes` for each transaction, as in
                Space.txn(). For files, also `format`, `encoding`, `separator`, `decimal`,
                `date_order`, `missing`, `skip_lines`, `comment`, `quote`, `short_rows`,
                `all_rows`, `skip_headers`, `spreadsheet`, `list` and `sheet`, as in the guide to
                loading data. For a Delta table, `version`. For an s3:// URL, `storage_options`, as
                in publish().
        """
        return self._load(frame, key, options, mode=mode, duplicates=duplicates,
                          missing_keys=missing_keys, add_columns=add_columns, progress=progress,
                          ttl=ttl, rewrite=rewrite, generate_keys=generate_keys, mass=mass)

    def _load(self, frame: Any, key: str | Sequence[str] | KeyFunction | None, options: LoadArgs, *,
              duplicates: str, missing_keys: str, add_columns: bool, progress: Progress,
              ttl: Span | None, generate_keys: bool, mode: str = "update", rewrite: bool = False,
              mass: bool = False, records: bool = False) -> LoadResult:
        if self._snapshot is not None or self.space.node.read_only:
            raise ReadOnly("cannot load into a snapshot or a read-only node: use space.table(name) "
                           "on a writable node")
        if unknown := options.keys() - LoadArgs.__annotations__.keys():
            raise TypeError(f"{'create_table' if records else 'load'}() got an unexpected keyword "
                            f"argument {min(unknown)!r}")
        mirror = choice("mode", mode, ("update", "replace", "mirror")) == 2
        if flag("mass", mass) and (not mirror or self.space._in_txn()):
            raise Invalid('mass applies only to mode="mirror" outside a transaction: leave it out, '
                          "or pass it to space.txn()")
        rules = (mode != "replace", choice("duplicates", duplicates, ("error", "first", "last")),
                 choice("missing_keys", missing_keys, ("error", "skip")),
                 flag("add_columns", add_columns), flag("rewrite", rewrite), _hides_nan(frame),
                 records, mirror, mass)
        progress = progress if callable(progress) else flag("progress", progress)
        said: dict[str, Any] = dict(options)
        of_file = cast(FileOptions, {name: said.pop(name) for name in options
                                     if name in FileOptions.__annotations__})
        self.space.txn(ttl=ttl, **said)._validate()
        txn = self.space.txn(ttl=ttl, **said)
        reports: list[tuple[Any, ...]] = []
        try:
            with ExitStack() as cleanup:
                generate = flag("generate_keys", generate_keys)
                files = files_of(frame, of_file)
                data_set = open_data_set(frame, files, of_file)
                into, creates = self, records or self._is_blank()
                if creates and not (generate or cast(Any, self).key_kinds):
                    key = own_key(frame, data_set) if key is None else key
                    if callable(key):
                        into = cast(Any, self)._make(self.space, self.name, None, None, (),
                                                     _COMPUTED_KEY)
                target = into._target(key, generate, cleanup, creates, records)
                source = self._fitted(data_set.source(target) if data_set else
                                      from_files(files, of_file, target) if files else
                                      _source(frame, of_file, target), target, frame)
                report = cleanup.enter_context(_reporter(progress, source.total))
                if self.space._in_txn():
                    cleanup.enter_context(txn)  # If the load fails, the outer block cannot commit.
                # A first pass finds the earlier rows of each key, which must not replace stored
                # rows. An input of known length can be read twice.
                marks = duplicates == "last" and (self.space._in_txn() or bool(self))
                superseded = bytearray(source.total // 8 + 1 if marks and source.total else 0)
                # An input that is too large to hold is only checked at first, and gives no report.
                for checked in False, True:
                    if not reports and (source.total != 0 or records or mirror):
                        _core.load(into, source.open(), target.key,
                                   (*rules, txn._ttl_ms or 0, source.absent_column, checked),
                                   self._lineage(txn, data_set), report, reports, superseded)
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
        return result
