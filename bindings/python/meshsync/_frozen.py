# SPDX-License-Identifier: Apache-2.0
"""Frozen tables: read-only exports of a table as memory-mapped numpy files, for model training.

Training does not read from a snapshot, because a long-lived snapshot prevents the store from
reusing disk space, and because a forked worker cannot use it. Plain files have neither problem.
docs/guides/training.md describes the files.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, NamedTuple

from ._buffers import DTYPES, NESTED, Buffers, item_of, members_of, split_kind
from ._columns import _fits
from ._errors import Error, Invalid
from ._frozen_folders import Folder
from ._messages import counted
from ._user_paths import expanded

if TYPE_CHECKING:
    import numpy as np

TEXTS = ("str", "bytes", "json")


class _Column(NamedTuple):
    kind: str
    place: int
    """A scalar column's index in the matrix of its type."""
    missing: int
    stem: str
    """How the names of the column's own files begin."""


def is_numeric(kind: str) -> bool:
    """Return whether a column of this type reads as an array of numbers or times."""
    return split_kind(kind)[0] in DTYPES and kind != "time_of_day"


def is_float(kind: str) -> bool:
    """Return whether a column of this type has NaN for its missing values."""
    return split_kind(kind)[0] in ("f2", "f4", "f8")


class Frozen(Mapping[str, Any]):
    """A table exported by Snapshot.freeze(), as a mapping from column names to numpy arrays.

    Numeric columns, such as `frozen["delay"]`, are memory-mapped rather than read into memory. A
    vector column has the shape (rows, *shape). Text, JSON, decimals and nested values are objects.

    A missing float is NaN, and a missing object is None. Any other column that has missing values
    is a masked array in memory. Integers and booleans then become floats, or objects if a float
    would round them. filled() keeps the type.
    """

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self.path = os.path.abspath(expanded(os.fspath(path)))
        self._folder = Folder(self.path)
        meta = self._folder.meta
        self.table: str = meta["table"]
        self.digest: str = meta["digest"]
        """Identifies the content. Equal rows have the same digest on every node."""
        self.space: str = meta.get("space", "")
        """The name of the space that was frozen, or "" if release 0.2 froze it."""
        self.version: str = meta["version"]
        """The version of the data that was frozen."""
        self.rows: int = meta["rows"]
        self.key_names: tuple[str, ...] = tuple(meta.get("key", ["key"]))
        """The names of the columns that hold the key."""
        self._columns = {name: _Column._make([*info, str(at)])
                         for at, (name, info) in enumerate(meta["columns"].items())}
        self._old_digests: list[str] = []  # What release 0.2 would have called these rows.
        self._input = f"{self.space}/{self.table}@{self.version}"

    def _as_input(self) -> str:
        return self._input

    def __reduce__(self) -> tuple[Callable[..., Frozen], tuple[str], dict[str, Any]]:
        # Each worker process maps the files itself.
        return Frozen, (self.path,), {"lease": self._folder.lease(), "space": self.space,
                                      "version": self.version, "old": self._old_digests,
                                      "input": self._input}

    def __setstate__(self, state: dict[str, Any]) -> None:
        self.space, self.version, self._old_digests = state["space"], state["version"], state["old"]
        self._input = state.get("input", self._input)
        self._folder.end_lease(state["lease"])

    def __iter__(self) -> Iterator[str]:
        return iter(self._columns)

    def __len__(self) -> int:
        return len(self._columns)

    def __contains__(self, name: object) -> bool:
        return name in self._columns

    if not TYPE_CHECKING:  # Type checkers would accept every attribute.
        def __getattr__(self, name):
            if name not in ("find", "index", "nearest"):
                return object.__getattribute__(self, name)
            raise AttributeError(f"a frozen table has only arrays, and no {name}(): call it on "
                                 "space.at(frozen.version)[frozen.table], or use NumPy")

    def kind(self, name: str) -> str:
        """Return the type of a column, such as "f4"."""
        return self._columns[name].kind

    def _buffers(self, name: str) -> Buffers:
        column = self._columns[name]
        return self._load(column, self.rows)

    def _load(self, column: _Column, rows: int) -> Buffers:
        import numpy as np

        kind, place, missing, stem = column
        array = self._folder.array
        present = array(f"{stem}.present") if missing else np.broadcast_to(True, rows)
        if kind in DTYPES and place >= 0:
            return Buffers(kind, missing, present, array(kind)[:, place], None, None)
        if kind in TEXTS:
            return Buffers(kind, missing, present, array(f"{stem}.bytes"), array(f"{stem}.ends"),
                           None)
        if split_kind(kind)[0] not in NESTED:
            return Buffers(kind, missing, present, array(f"{stem}.values"), None, None)

        def child(kind: str, name: str, rows: int) -> Buffers:
            gaps = f"{stem}.{name}.present" in self._folder.names
            return self._load(_Column(kind, -1, gaps, f"{stem}.{name}"), rows)

        if kind.startswith("struct"):
            return Buffers(kind, missing, present, None, None, None, tuple(
                child(one, f"member{at}", rows)
                for at, one in enumerate(members_of(kind).values())))
        ends = array(f"{stem}.ends")
        return Buffers(kind, missing, present, None, ends,
                       child(item_of(kind), "items", int(ends[-1])))

    def matrix(self, kind: str) -> np.ndarray[Any, Any]:
        """Return all columns of one numeric type as an array of shape (rows, columns)."""
        import numpy as np

        values: np.ndarray[Any, Any] = self._folder.array(kind)
        names = [name for name, column in self._columns.items()
                 if column.kind == kind and column.place >= 0]
        if is_float(kind) or not any(self._columns[name].missing for name in names):
            return values
        return _masked(values, np.stack([self.present(name) for name in names], axis=1))

    def __getitem__(self, name: str) -> np.ndarray[Any, Any]:
        import numpy as np

        column = self._buffers(name)
        if column.values is None or not is_numeric(column.kind):
            return np.fromiter(column.objects(), object, self.rows)
        if column.missing and not is_float(column.kind):
            return _masked(column.values, column.present)
        return column.values

    def present(self, name: str) -> np.ndarray[Any, Any]:
        """Return a boolean array that is true for the rows that have a value in a column."""
        column = self._buffers(name)
        return column.present if column.missing else column.present.copy()

    def _fill_value(self, name: str, value: Any) -> Any:
        """Convert the replacement for a column's missing values to the column's type."""
        import numpy as np

        kind = self.kind(name)
        base, shape = split_kind(kind)
        if is_numeric(kind):
            dtype = np.dtype(DTYPES[base])
            aware = isinstance(value, datetime) and value.tzinfo is not None
            given = np.asarray(value.astimezone(UTC).replace(tzinfo=None) if aware else value)
            if (value is not None and given.shape in ((), shape) and _fits(given, dtype)
                    and (given.dtype.kind not in "SU" or dtype.kind == "M")):
                return given.astype(dtype)
        elif isinstance(value, {"str": str, "bytes": bytes, "list": list}.get(base, object)):
            return value
        raise Invalid(f"the fill value {value!r} does not fit column {name!r}, whose type is "
                      f"{kind}: choose another value")

    def filled(self, name: str, value: Any) -> np.ndarray[Any, Any]:
        """Return a copy of a column with its missing values replaced by `value`."""
        import numpy as np

        found = self._take(name, np.arange(self.rows), self._fill_value(name, value))
        return found if isinstance(found, np.ndarray) else np.fromiter(found, object, self.rows)

    def _take(self, name: str, rows: np.ndarray[Any, Any], fill: Any) -> Any:
        """Copy some rows of a column to an array or a list. `fill` is a _fill_value() or None."""
        column = self._buffers(name)
        fills = column.missing and fill is not None
        if column.values is None or not is_numeric(column.kind):
            found = column.objects(rows)
            return [one if there else fill
                    for one, there in zip(found, column.present[rows])] if fills else found
        values = column.values[rows]
        if fills:
            values[~column.present[rows]] = fill
        return values

    def texts(self, name: str, rows: Any) -> np.ndarray[Any, Any]:
        """Return the values of a column of objects, such as str, at the given row indexes."""
        import numpy as np

        if is_numeric(self.kind(name)):
            raise Invalid(f"column {name!r} has the type {self.kind(name)}, not text: use "
                          f"frozen[{name!r}]")
        every = range(self.rows)  # A negative index counts from the end.
        found = self._buffers(name).objects(every[row] for row in rows)
        return np.fromiter(found, object, len(found))

    def _answers_to(self, digest: str) -> bool:
        """Return whether a digest names these rows. Release 0.2 derived it from their history."""
        if digest == self.digest or digest in self._old_digests:
            return True
        if os.path.exists(f"{self.path}/sources/0.2-{digest}"):
            return True
        base, name = os.path.split(self.path)
        try:
            other = Frozen(f"{base}/{name.rpartition(self.digest)[0]}{digest}")
        except Error:
            return False
        return (other.rows == self.rows and list(other) == list(self)
                and all(_same(self._buffers(name), other._buffers(name)) for name in self))

    def __repr__(self) -> str:
        return (f"<meshsync frozen table {self.table!r}, {counted(self.rows, 'row')}, "
                f"digest {self.digest}>")


def _masked(values: np.ndarray[Any, Any], present: np.ndarray[Any, Any]) -> np.ndarray[Any, Any]:
    """np.asarray() and most libraries drop a mask, so no value may lie beneath it."""
    import numpy as np

    mask = np.zeros(values.shape, bool)
    mask[~present] = True
    if values.dtype.kind in "Mm":
        values = np.where(mask, np.array("NaT", values.dtype), values)
    else:
        exact = max(int(values.max(initial=0)), -int(values.min(initial=0))) <= 2**53
        values = np.array(values, float if exact else object)
        values[mask] = np.nan if exact else None
    masked: Any = np.ma.MaskedArray
    found: np.ndarray[Any, Any] = masked(values, mask)
    return found


def _same(one: Buffers, other: Buffers) -> bool:
    """Compare two columns of the types that release 0.2 has."""
    import numpy as np

    pairs: Any = zip((one.present, one.values, one.offsets),
                     (other.present, other.values, other.offsets))
    return one.kind == other.kind and one.items is None and not one.members and all(
        a is None or np.array_equal(a, b, equal_nan=a.dtype.kind == "f") for a, b in pairs)
