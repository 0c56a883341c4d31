# SPDX-License-Identifier: Apache-2.0
"""Frozen tables: a state as files that numpy maps, for training.

Readers of the store keep old pages on disk, and a forked one has trouble. Files have neither. A
folder is named by what is in it, so all processes of a machine share one."""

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

if TYPE_CHECKING:
    import numpy as np

    from ._node import Snapshot

_FORMAT = 1
_TEXT = ("str", "bytes")


class _Column(NamedTuple):
    kind: str
    place: int
    """Among the columns of its kind, which share a file."""
    missing: int


def _name_of(table: str, digest: str, columns: object) -> str:
    """A schema that grew gives other files for the same rows."""
    of_schema = hashlib.sha256(json.dumps([digest, columns]).encode())
    return f"{quote(table, safe='')}-{of_schema.hexdigest()[:32]}"


def _write(folder: str, columns: Columns) -> dict[str, _Column]:
    """Numbers of one kind are one matrix, which a batch takes whole rows of."""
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


def freeze(snapshot: Snapshot, table: str, folder: str | None) -> Frozen:
    """Writes the rows of a snapshot's table, unless that was done before."""
    wanted = snapshot[table]
    # A tag has one digest at all nodes. Other earlier versions have a place in this node's log.
    digest = (snapshot._collection(table) if snapshot.tag is None else snapshot.digest
              or hashlib.sha256(snapshot.cursor.encode()).hexdigest())
    kinds = getattr(wanted, "columns_kinds", None)  # Maps, sets and counters have none.
    if digest is None or kinds is None:
        raise Invalid(f"{table} has no columns: only a table with a schema can be frozen")
    if snapshot.tag is not None:
        digest += snapshot._erased()  # An erasure takes rows out of earlier versions, too.
    base = folder or os.path.join(snapshot.space.node.path, "frozen")
    path = os.path.join(base, _name_of(table, digest, kinds))
    if os.path.exists(path):
        os.utime(path)
        return Frozen(path)
    os.makedirs(base, exist_ok=True)
    beside = tempfile.mkdtemp(prefix=".", dir=base)
    try:
        columns = wanted.columns()
        found = _write(beside, columns)
        with open(f"{beside}/meta.json", "w", encoding="utf-8") as file:
            json.dump({"format": _FORMAT, "table": table, "digest": path.rsplit("-", 1)[1],
                       "space_digest": snapshot.digest, "version": snapshot.version,
                       "rows": columns.rows, "columns": found}, file, indent=1)
        os.chmod(beside, 0o755)
        try:
            os.rename(beside, path)
        except OSError:
            if not os.path.exists(path):  # Else another process was faster, with the same files.
                raise
    finally:
        shutil.rmtree(beside, ignore_errors=True)
    return Frozen(path)


class Frozen(Mapping[str, Any]):
    """Rows in files. `frozen["delay"]` is an array that is mapped, not read."""

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self.path = os.path.abspath(os.fspath(path))
        try:
            with open(f"{self.path}/meta.json", encoding="utf-8") as file:
                meta = json.load(file)
        except FileNotFoundError:
            raise NotFound(f"{self.path} is no frozen table") from None
        if meta["format"] != _FORMAT:
            raise Invalid(f"{self.path} was written by a later version")
        self.table: str = meta["table"]
        self.digest: str = meta["digest"]
        """Names the rows: the same at every node and in every run that has them."""
        self.version: str = meta["version"]
        """The version of the space that was frozen."""
        self.rows: int = meta["rows"]
        self._columns = {name: _Column(*facts) for name, facts in meta["columns"].items()}
        self._files: dict[str, Any] = {}

    def __reduce__(self) -> tuple[type[Frozen], tuple[str]]:
        return Frozen, (self.path,)  # A worker maps the files by itself.

    def __iter__(self) -> Iterator[str]:
        return iter(self._columns)

    def __len__(self) -> int:
        return len(self._columns)

    def kind(self, name: str) -> str:
        """The kind of a column."""
        return self._columns[name].kind

    def _file(self, name: str) -> np.ndarray[Any, Any]:
        import numpy as np

        if name not in self._files:
            # Torch warns of memory that it may not write to: this is private to the process.
            mode: Any = "c" if self.rows else None
            self._files[name] = np.asarray(np.load(f"{self.path}/{name}.npy", mmap_mode=mode))
        found: np.ndarray[Any, Any] = self._files[name]
        return found

    def matrix(self, kind: str) -> np.ndarray[Any, Any]:
        """All columns of one kind, a line for each row."""
        return self._file(kind)

    def __getitem__(self, name: str) -> np.ndarray[Any, Any]:
        column = self._columns[name]
        if column.kind in _TEXT:
            return self.texts(name, range(self.rows))
        return self._file(column.kind)[:, column.place]

    def present(self, name: str) -> np.ndarray[Any, Any]:
        """Which rows have a value in a column; where there is none, numbers are NaN or 0."""
        import numpy as np

        at = list(self._columns).index(name)
        return (self._file(f"{at}.present") if self._columns[name].missing
                else np.ones(self.rows, bool))

    def texts(self, name: str, rows: Any) -> np.ndarray[Any, Any]:
        """The text of some rows in a column."""
        import numpy as np

        column = self._columns[name]
        if column.kind not in _TEXT:
            raise Invalid(f"column {name!r} has the kind {column.kind}, not text: use "
                          f"frozen[{name!r}]")
        ends, data = self._file(f"{column.place}.ends"), self._file(f"{column.place}.bytes")
        found = np.empty(len(rows), dtype=object)
        for at, row in enumerate(rows):
            row = range(self.rows)[row]  # A negative index counts from the end.
            part = data[ends[row]:ends[row + 1]].tobytes()
            found[at] = part.decode("utf-8", "surrogateescape") if column.kind == "str" else part
        return found

    def __repr__(self) -> str:
        return f"<meshsync frozen table {self.table!r}, {self.rows} rows, digest {self.digest}>"


def clean(folder: str | os.PathLike[str], keep: int = 3) -> int:
    """Removes all but the `keep` frozen tables of a folder that were used last. Processes that have
    one mapped go on reading it. Returns how many were removed."""
    keep = integer("keep", keep, 0)
    found = [entry for entry in os.scandir(folder)
             if os.path.exists(os.path.join(entry.path, "meta.json"))]
    found.sort(key=lambda entry: entry.stat().st_mtime, reverse=True)
    for entry in found[keep:]:
        shutil.rmtree(entry.path)
    return len(found[keep:])
