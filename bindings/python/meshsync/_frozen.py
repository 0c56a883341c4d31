# SPDX-License-Identifier: Apache-2.0
"""Frozen tables: read-only exports of a table as memory-mapped numpy files, for model training.

Training does not read from a snapshot, because a long-lived snapshot prevents the store from
reusing disk space, and because a forked worker cannot use it. Plain files have neither problem.
Each export's folder is named after its content, so all processes on a machine share one copy.
"""

from __future__ import annotations

import hashlib
import json
import os
import shutil
import tempfile
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import quote

from ._arguments import integer
from ._columns import DTYPES, Columns
from ._errors import Invalid, NotFound
from ._messages import counted
from ._space_base import SnapshotBase
from ._table import TableBase

if TYPE_CHECKING:
    import numpy as np

_FORMAT = 1
_TEXT = ("str", "bytes")


class _Column(NamedTuple):
    kind: str
    place: int
    """A numeric column's index in the matrix of its type, or the number in a text column's file
    names.
    """
    missing: int


def _name_of(table: str, digest: str, columns: object) -> str:
    """Return the folder name. It depends on the schema, because added columns change the files."""
    of_schema = hashlib.sha256(json.dumps([digest, columns]).encode())
    return f"{quote(table, safe='')}-{of_schema.hexdigest()[:32]}"


def _write(folder: str, columns: Columns) -> dict[str, _Column]:
    """Write the column files. Each numeric type gets one row-major matrix, for fast batch reads."""
    import numpy as np

    kinds: dict[str, list[str]] = {}
    found = {}
    for at, name in enumerate(columns):
        kind, missing, data, offsets, _ = columns._core.column(at)
        if kind in _TEXT:
            np.save(f"{folder}/{at}.bytes.npy", np.frombuffer(data, "u1"))
            np.save(f"{folder}/{at}.ends.npy", np.frombuffer(offsets, "<i8"))
            found[name] = _Column(kind, at, missing)
        else:
            found[name] = _Column(kind, len(kinds.setdefault(kind, [])), missing)
            kinds[kind].append(name)
        if missing:
            np.save(f"{folder}/{at}.present.npy", columns.present(name))
    for kind, names in kinds.items():
        matrix = np.empty((columns.rows, len(names)), DTYPES[kind])
        for place, name in enumerate(names):
            matrix[:, place] = np.frombuffer(columns._core.column(list(columns).index(name))[2],
                                             DTYPES[kind])
        np.save(f"{folder}/{kind}.npy", matrix)
    return found


def freeze(snapshot: SnapshotBase, wanted: TableBase, folder: str | None) -> Frozen:
    """Export a table that was opened from `snapshot`, or reuse an existing export."""
    table = wanted.name
    # A tag has the same digest on all nodes. Any other past version is identified by its position
    # in this node's log.
    digest = (snapshot._collection(table) if snapshot.tag is None else snapshot.digest
              or hashlib.sha256(snapshot.cursor.encode()).hexdigest())
    kinds = getattr(wanted, "columns_kinds", None)  # Maps, sets and counters have no schema.
    if digest is None or kinds is None:
        raise Invalid(f"{table} has no columns: only a table with a schema can be frozen")
    if snapshot.tag is not None:
        digest += snapshot._erased()  # An erasure also removes rows from past versions.
    base = folder or os.path.join(snapshot.space.node.path, "frozen")
    path = os.path.join(base, _name_of(table, digest, kinds))
    if os.path.exists(path):
        os.utime(path)
        return Frozen(path)
    os.makedirs(base, exist_ok=True)
    staging = tempfile.mkdtemp(prefix=".", dir=base)
    try:
        columns = wanted.columns()
        found = _write(staging, columns)
        with open(f"{staging}/meta.json", "w", encoding="utf-8") as file:
            json.dump({"format": _FORMAT, "table": table, "digest": path.rsplit("-", 1)[1],
                       "space_digest": snapshot.digest, "version": snapshot.version,
                       "rows": columns.rows, "columns": found}, file, indent=1)
        os.chmod(staging, 0o755)
        try:
            os.rename(staging, path)
        except OSError:
            if not os.path.exists(path):  # If it exists, another process wrote the same export.
                raise
    finally:
        shutil.rmtree(staging, ignore_errors=True)
    return Frozen(path)


class Frozen(Mapping[str, Any]):
    """A table exported by Snapshot.freeze(), as a mapping from column names to numpy arrays.

    Numeric columns, such as `frozen["delay"]`, are memory-mapped rather than read into memory.
    """

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self.path = os.path.abspath(os.fspath(path))
        try:
            with open(f"{self.path}/meta.json", encoding="utf-8") as file:
                meta = json.load(file)
        except FileNotFoundError:
            raise NotFound(f"{self.path} is not a frozen table") from None
        if meta["format"] != _FORMAT:
            raise Invalid(f"{self.path} was written by a newer release: upgrade pymeshsync")
        self.table: str = meta["table"]
        self.digest: str = meta["digest"]
        """Identifies the content. Equal rows have the same digest on every node."""
        self.version: str = meta["version"]
        """The version of the data that was frozen."""
        self.rows: int = meta["rows"]
        self._columns = {name: _Column(*info) for name, info in meta["columns"].items()}
        self._files: dict[str, Any] = {}

    def __reduce__(self) -> tuple[type[Frozen], tuple[str]]:
        return Frozen, (self.path,)  # Each worker process maps the files itself.

    def __iter__(self) -> Iterator[str]:
        return iter(self._columns)

    def __len__(self) -> int:
        return len(self._columns)

    def kind(self, name: str) -> str:
        """Return the type of a column, such as "f4"."""
        return self._columns[name].kind

    def _file(self, name: str) -> np.ndarray[Any, Any]:
        import numpy as np

        if name not in self._files:
            # Map copy-on-write, because torch warns about read-only arrays.
            mode: Any = "c" if self.rows else None
            self._files[name] = np.asarray(np.load(f"{self.path}/{name}.npy", mmap_mode=mode))
        found: np.ndarray[Any, Any] = self._files[name]
        return found

    def matrix(self, kind: str) -> np.ndarray[Any, Any]:
        """Return all columns of one numeric type as an array of shape (rows, columns)."""
        return self._file(kind)

    def __getitem__(self, name: str) -> np.ndarray[Any, Any]:
        column = self._columns[name]
        if column.kind in _TEXT:
            return self.texts(name, range(self.rows))
        return self._file(column.kind)[:, column.place]

    def present(self, name: str) -> np.ndarray[Any, Any]:
        """Return a boolean array that is true for the rows that have a value in a column.

        Missing numbers read as NaN or 0.
        """
        import numpy as np

        at = list(self._columns).index(name)
        return (self._file(f"{at}.present") if self._columns[name].missing
                else np.ones(self.rows, bool))

    def texts(self, name: str, rows: Any) -> np.ndarray[Any, Any]:
        """Return the values of a str or bytes column at the given row indexes."""
        import numpy as np

        column = self._columns[name]
        if column.kind not in _TEXT:
            raise Invalid(f"column {name!r} has the type {column.kind}, not text: use "
                          f"frozen[{name!r}]")
        ends, data = self._file(f"{column.place}.ends"), self._file(f"{column.place}.bytes")
        found = np.empty(len(rows), dtype=object)
        for at, row in enumerate(rows):
            row = range(self.rows)[row]  # A negative index counts from the end.
            part = data[ends[row]:ends[row + 1]].tobytes()
            found[at] = part.decode("utf-8", "surrogateescape") if column.kind == "str" else part
        return found

    def __repr__(self) -> str:
        return (f"<meshsync frozen table {self.table!r}, {counted(self.rows, 'row')}, "
                f"digest {self.digest}>")


def clean(folder: str | os.PathLike[str], keep: int = 3) -> int:
    """Delete all but the `keep` most recently used frozen tables in a folder.

    Processes can still read the files that they have already mapped. Returns the number of tables
    deleted.
    """
    keep = integer("keep", keep, 0)
    found = [entry for entry in os.scandir(folder)
             if os.path.exists(os.path.join(entry.path, "meta.json"))]
    found.sort(key=lambda entry: entry.stat().st_mtime, reverse=True)
    for entry in found[keep:]:
        shutil.rmtree(entry.path)
    return len(found[keep:])
