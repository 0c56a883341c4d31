# SPDX-License-Identifier: Apache-2.0
"""Writes a published table so that readers see all of it or none: docs/internals/publishing.md."""

from __future__ import annotations

import contextlib
import json
import re
import time
import uuid
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from ._errors import Busy, Conflict, Exists, Invalid
from ._load_dataset import deltalake_for, open_delta
from ._optional import require
from ._places import DELTA_LOG, Place
from ._portable import KEY_KEY, TYPE_KEY

RECORD_KEY = "meshsync.publication"
_PARQUET_FILE = "meshsync.parquet"
_DELTA_FILE = re.compile(r"meshsync-[0-9a-f]{32}\.parquet")
_GROUP_BYTES = 32 << 20  # A row group is the unit of this writer's memory, and of a reader's tasks.
_COMMIT_TRIES_MAX = 20  # Each failure means that another writer has committed.


class Publication(NamedTuple):
    """The rows to publish."""

    record: dict[str, Any]
    schema: Any
    batches: Callable[[], Iterator[Any]]
    """Yields small Arrow tables. It raises at the end if the rows must not be published."""


class _AlreadyPublished(Exception):
    """Abandons an upload, because the destination has received the same rows."""


def _write(place: Place, name: str, rows: Publication) -> None:
    pyarrow, parquet = require("pyarrow", "publish()"), require("pyarrow.parquet", "publish()")
    with (place.create(name) as file,
          parquet.ParquetWriter(file, rows.schema, compression="zstd") as writer):
        # In the schema's metadata, the record would pass to every file derived from this one.
        writer.add_key_value_metadata({RECORD_KEY: json.dumps(rows.record)})
        group: list[Any] = []
        for batch in rows.batches():
            group.append(batch)
            if sum(one.nbytes for one in group) >= _GROUP_BYTES:
                writer.write_table(pyarrow.concat_tables(group), _GROUP_BYTES)
                group.clear()
        if group:
            writer.write_table(pyarrow.concat_tables(group), _GROUP_BYTES)


def _removed(place: Place) -> Conflict:
    return Conflict(f"another program replaced or deleted the new file at {place.url}: publish "
                    "again")


def _record(place: Place, name: str) -> dict[str, Any] | None:
    """Return the record of a published file, or None if the file is missing."""
    parquet = require("pyarrow.parquet", "publish()")
    try:
        with place.open(name) as file:
            return dict(json.loads(parquet.read_metadata(file).metadata[RECORD_KEY.encode()]))
    except FileNotFoundError:
        return None
    except (KeyError, TypeError, ValueError):
        raise Exists(f"{place.url} holds {name!r}, which is damaged or which publish() did not "
                     "write: delete it, or publish to another URL") from None


def _file_names(table: Any) -> list[str]:
    return [uri.rpartition("/")[2] for uri in table.file_uris()]


def _columns(schema: Any) -> list[tuple[Any, ...]]:
    """Return the part of a Delta schema that decides which values a reader gets."""
    return [(field["name"], field["type"],
             *(field["metadata"].get(key.decode()) for key in (TYPE_KEY, KEY_KEY)))
            for field in json.loads(schema.to_json())["fields"]]


def _check_names(place: Place, is_own: Callable[[str], object]) -> None:
    """Refuse a place with other files, which a reader would take for a part of the table."""
    if place.stamp("") is not None:
        raise Exists(f"{place.url} is a file: publish to a directory or a prefix")
    for name in place.names():
        if not name.startswith(".") and not is_own(name):
            raise Exists(f"{place.url} holds {name!r}, which publish() did not write in this "
                         "format: publish to another URL")
    # Readers of the outer table would count these rows too, or its VACUUM would delete them.
    if outer := place.above(_PARQUET_FILE) or place.above(DELTA_LOG):
        raise Exists(f"{place.url} is inside another table, which has {outer}: publish beside "
                     "that table, or remove it")


class ParquetTarget:
    """A single file, because a bucket can replace only one object at a time."""

    version: int | None = None

    def __init__(self, place: Place, replace: bool) -> None:
        self._place, self._replace = place, replace

    def check_columns(self, names: list[str]) -> None:
        """Refuse the column names that the format cannot hold."""

    def has(self, record: dict[str, Any]) -> bool:
        """Return whether this publication is there. Raises if it must not be written."""
        _check_names(self._place, _PARQUET_FILE.__eq__)
        found = _record(self._place, _PARQUET_FILE)
        if found is not None and found.get("id") != record["id"] and not self._replace:
            raise Exists(
                f"{self._place.url} holds other rows, of table {found.get('table')} at the tag "
                f"{found.get('tag')!r}, and a running job could read parts of both: publish to a "
                'new URL, use format="delta", or pass replace=True while no job reads it')
        return found is not None and found.get("id") == record["id"]

    def write(self, rows: Publication) -> bool:
        """Publish the rows. Returns false if another publisher has just published the same."""
        def batches() -> Iterator[Any]:
            yield from rows.batches()
            turn.enter_context(self._place.finishing(rows.record["id"], self._replace))
            if self.has(rows.record):  # Another publisher may have finished since the first look.
                raise _AlreadyPublished

        with contextlib.suppress(_AlreadyPublished), contextlib.ExitStack() as turn:
            _write(self._place, _PARQUET_FILE, rows._replace(batches=batches))
            if not self.has(rows.record):
                raise _removed(self._place)
            return True
        return False


class DeltaTarget:
    """A new file for each version, which one commit puts in the place of the previous one.

    pyarrow writes the file, because the memory of deltalake's writer is not bounded. The methods
    are those of ParquetTarget.
    """

    def __init__(self, place: Place, replace: bool) -> None:
        self._deltalake = deltalake_for(place)
        self._place, self._replace = place, replace
        self._table: Any = None
        self._files: list[str] = []
        self.version: int | None = None

    def check_columns(self, names: list[str]) -> None:
        seen: dict[str, str] = {}
        for name in names:
            if (other := seen.setdefault(name.lower(), name)) != name:
                raise Invalid(f"Delta ignores case, so it cannot hold both columns {other!r} and "
                              f'{name!r}: omit one with columns=, or use format="parquet"')

    def _load(self) -> None:
        has_log = self._place.stamp("") is None and DELTA_LOG in self._place.names()
        self._table = open_delta(self._place) if has_log else None
        if self._table is not None:
            self.version = self._table.version()
            self._files = _file_names(self._table)

    def has(self, record: dict[str, Any]) -> bool:
        self._load()
        if self._table is None:
            _check_names(self._place, lambda name: name == DELTA_LOG or _DELTA_FILE.fullmatch(name))
            return False
        protocol = self._table.protocol()
        # A later protocol allows deletion vectors and renamed columns, which leave the file intact.
        if (len(self._files) != 1 or not _DELTA_FILE.fullmatch(self._files[0])
                or (protocol.min_reader_version > 1
                    and protocol.reader_features != ["timestampNtz"])):
            raise Exists(
                f"{self._place.url} holds version {self.version} of a Delta table, which publish() "
                "did not write: publish to another URL; if it is a rewritten copy with erased "
                f"rows, delete the whole table, including {DELTA_LOG}")
        found = _record(self._place, self._files[0])  # It may have been deleted after an erasure.
        if found is not None and not self._replace and any(
                found.get(name) != record[name] for name in ("space", "table")):
            raise Exists(f"{self._place.url} holds table {found.get('table')} of the space "
                         f"{found.get('space')}: publish to another URL, or pass replace=True")
        is_intact = found is not None and self._has_columns_of(self._files[0])
        if found is not None and not is_intact and not self._replace:
            raise Exists(f"another program has changed the columns of {self._place.url}: publish "
                         "to another URL, or pass replace=True to discard that change")
        if is_intact and found is not None and found.get("id") == record["id"]:
            return True
        for name in self._table.metadata().configuration:
            if name.startswith("delta.constraints."):
                raise Exists(f"{self._place.url} has {name}, which publish() cannot enforce: drop "
                             "the constraint, or publish to another URL")
        return False

    def _has_columns_of(self, name: str) -> bool:
        """Return whether the log describes the columns of a file. ALTER TABLE changes no file."""
        with self._place.open(name) as file:
            written = require("pyarrow.parquet", "publish()").read_schema(file)
        return _columns(self._deltalake.Schema.from_arrow(written)) == _columns(
            self._table.schema())

    def _check_protocol(self, schema: Any) -> None:
        """deltalake enables local times only in a new table, and would make another unreadable."""
        if (self._table is not None and not self._table.protocol().reader_features
                and '"timestamp_ntz"' in self._deltalake.Schema.from_arrow(schema).to_json()):
            raise Exists(f"the Delta table {self._place.url} was created without support for "
                         "local times: publish to another URL, or omit them with columns=")

    def _commit(self, added: Any, rows: Publication) -> None:
        """Write the version after the one that has() saw, or fail."""
        module = self._deltalake.transaction
        schema = self._deltalake.Schema.from_arrow(rows.schema)
        # deltalake's own retry could keep the rows of a concurrent publisher beside these.
        properties = {
            "commit_properties": module.CommitProperties({RECORD_KEY: rows.record}, 0),
            "post_commithook_properties": module.PostCommitHookProperties(
                cleanup_expired_logs=False)}
        if self._table is None:
            uri, options = self._place.for_deltalake()
            module.create_table_with_add_actions(uri, schema, [added], storage_options=options,
                                                 **properties)
        else:
            self._table.create_write_transaction([added], "overwrite", schema, **properties)
        self.version = 0 if self.version is None else self.version + 1
        self._place.sync(f"{DELTA_LOG}/{self.version:020}.json")

    def write(self, rows: Publication) -> bool:
        self._check_protocol(rows.schema)
        name = f"meshsync-{uuid.uuid4().hex}.parquet"
        _write(self._place, name, rows)
        if (stamp := self._place.stamp(name)) is None:  # VACUUM deletes uncommitted files.
            raise _removed(self._place)
        # The statistics omit minima and maxima, so that the log holds no values to erase.
        added = self._deltalake.transaction.AddAction(
            name, stamp[0], {}, time.time_ns() // 10**6, True,
            json.dumps({"numRecords": rows.record["rows"]}))
        for _ in range(_COMMIT_TRIES_MAX):
            seen = self.version
            try:
                self._commit(added, rows)
                return True
            except (self._deltalake.exceptions.DeltaError, FileExistsError):
                with contextlib.ExitStack() as unused:
                    self._load()
                    if self.version == seen:
                        raise
                    tried = 0 if seen is None else seen + 1
                    if name in _file_names(open_delta(self._place, tried)):
                        self.version = tried  # Only the reply to the commit was lost.
                        return True
                    unused.callback(self._place.delete, name)
                    if self.has(rows.record):
                        return False
                    self._check_protocol(rows.schema)
                    unused.pop_all()
        self._place.delete(name)
        raise Busy(f"other writers keep changing {self._place.url}: publish again later")


FORMATS: dict[str, type[ParquetTarget | DeltaTarget]] = {"parquet": ParquetTarget,
                                                         "delta": DeltaTarget}
