# SPDX-License-Identifier: Apache-2.0
"""Lookups by column and vector search, through the library's query views."""

from __future__ import annotations

import struct
from array import array
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple, overload

from . import _arguments, _core
from ._errors import Invalid, Reason
from ._history import converter, stored_prefix
from ._table import Key, TableBase

# The positions match the library's enums.
_METRICS = ("cosine", "dot", "l2")
_EQUALS, _CONTAINS = 0, 5
_SEVERAL: tuple[type[Any], ...] = (set, frozenset, list, type({}.keys()), type({}.values()))
_Filter = tuple[str, int, tuple[Any, ...]]


@dataclass(frozen=True, kw_only=True)
class Range:
    """A condition of Table.find() with one or two bounds, such as Range(ge=10, lt=20)."""

    gt: Any = None
    """The value must be greater than this."""
    ge: Any = None
    """The value must be greater than or equal to this."""
    lt: Any = None
    """The value must be less than this."""
    le: Any = None
    """The value must be less than or equal to this."""


@dataclass(frozen=True, init=False)
class Contains:
    """A condition of Table.find() on a column of lists, such as Contains("cat").

    The list must contain every argument. An argument that is a list or set accepts any of its
    values, so Contains("pet", ["cat", "dog"]) needs "pet" and one of the other two.
    """

    items: tuple[Any, ...]
    """The arguments."""

    def __init__(self, item: Any, /, *more: Any) -> None:
        object.__setattr__(self, "items", (item, *more))


class Neighbor(NamedTuple):
    """A row that Table.nearest() found. A smaller distance is nearer."""

    key: Any
    distance: float


def _accepted(name: str, wanted: Any) -> tuple[Any, ...]:
    if isinstance(wanted, (tuple, slice, range)):
        raise TypeError(f"the condition {wanted!r} for column {name!r} is ambiguous: pass "
                        "meshsync.Range(ge=..., lt=...), or a list of the values to accept")
    several = isinstance(wanted, _SEVERAL) or (
        getattr(wanted, "ndim", 0) == 1 and not isinstance(wanted, memoryview))
    return tuple(wanted) if several else (wanted,)


def _filters(where: Mapping[str, Any] | None) -> tuple[_Filter, ...]:
    if where is None:
        return ()
    if not isinstance(where, (dict, Mapping)):
        raise TypeError(f"where must be a dict from column names to conditions, not {where!r}")
    found: list[_Filter] = []
    for name, wanted in where.items():
        if not isinstance(name, str):
            raise TypeError(f"a column name must be a str, not {name!r}")
        if isinstance(wanted, Range):
            bounds = [(name, how, (bound,)) for how, bound in enumerate(
                (wanted.lt, wanted.le, wanted.gt, wanted.ge), 1) if bound is not None]
            if not bounds:
                raise Invalid(f"the Range for column {name!r} has no bound: give gt, ge, lt or le")
            found += bounds
        elif isinstance(wanted, Contains):
            found += [(name, _CONTAINS, _accepted(name, item)) for item in wanted.items]
        else:
            found.append((name, _EQUALS, _accepted(name, wanted)))
    return tuple(found)


def _elements(vector: Any) -> array[float]:
    try:
        if isinstance(vector, (str, bytes, bytearray, Mapping, set, frozenset)):
            raise TypeError
        return array("d", vector.reshape(-1).tolist() if getattr(vector, "ndim", 1) > 1
                     else vector.tolist() if hasattr(vector, "tolist") else vector)
    except TypeError:
        raise TypeError(f"vector must be an array or a flat list of numbers, not {vector!r:.80}; "
                        "pass one vector as vector=, and several as vectors=") from None


def _batch(vectors: Any) -> tuple[array[float], int]:
    """Return the elements of all vectors, and the number of vectors."""
    elements, count = array("d"), 0
    for vector in vectors.to_pylist() if hasattr(vectors, "to_pylist") else vectors:
        one = _elements(vector)
        if len(one) * count != len(elements):
            raise Invalid(f"vectors[{count}] has the length {len(one)}, but vectors[0] has "
                          f"{len(elements) // count}: pass vectors of one length")
        elements += one
        count += 1
    return elements, count


def _search(k: int, metric: str) -> tuple[int, int]:
    if metric not in _METRICS:
        raise Invalid(f"metric={metric!r} is unknown: use 'cosine', 'dot' or 'l2'")
    return min(_arguments.integer("k", k, 0), _arguments.U64_MAX), _METRICS.index(metric)


class QueryMixin(TableBase):
    """Adds find(), index() and nearest() to tables."""

    _chosen: tuple[Mapping[object, Any], Any, object] = ({}, None, None)
    """The table's views, the key of this object's view, and the columns that led to that key."""

    def _views(self) -> dict[object, Any]:
        """Return the views of this table. An earlier version has its own."""
        past = self._snapshot is not None and self._snapshot.tag is not None
        tables = vars(self._snapshot if past else self.space.node).setdefault("_query_views", {})
        views: dict[object, Any] = tables.setdefault((self.space.id, self.name), {})
        return views

    def _view(self, decode: object = None) -> _core.QueryView:
        """Return the view that all objects share which read the table in the same way."""
        views, described = self._views(), self._describe()[0]
        _, reading, before = self._chosen
        if described is not before:
            plain = converter(self.space, self.name, self._snapshot)._describe()[0]
            differs = described.key != plain.key or any(
                pair not in plain.kinds or pair[0] in plain.clashes for pair in self._given)
            reading = (self._given, described.key) if differs else None, id(self._merge)
            self._chosen = views, reading, described
        if decode is not None:
            reading = *reading, decode
        if (found := views.get(reading)) is None:
            limit = self.space.node._view_limits.get((self.space.id, self.name), 0)
            # Keeping the function keeps its id unique.
            found = views.setdefault(
                reading, (_core.QueryView(limit, reading[0] is not None), self._merge))
        view: _core.QueryView = found[0]
        return view

    def find(self, where: Mapping[str, Any] | None = None, limit: int | None = None, /,
             **columns: Any) -> dict[Any, Any]:
        """Return the rows that meet all conditions, as a dict in key order.

        A condition is a value, None for a missing value, a list, set or array of values to accept,
        a Range, or Contains. The first query on a column reads the table, and keeps that column in
        memory.

        Args:
            where: Conditions by column name, for names that cannot be keywords.
            limit: The maximum number of rows. It can also be a keyword, except in a table with a
                column named "limit", where that keyword is a condition.
            **columns: Conditions on columns of the table or of its key.

        Raises:
            Invalid: A column does not exist.
            WrongType: A value cannot be compared with its column.
        """
        if limit is None and "limit" in columns:
            if not self._has_limit_column():
                limit = columns.pop("limit")
            elif isinstance(columns["limit"], int) and self.find(None, 1):
                _arguments.warn('limit= is a condition, because the table has a column "limit": '
                                'write find({"limit": n}) for that, or find(where, n) for n rows')
        filters = _filters(where) + _filters(columns or None)
        count = _arguments.U64_MAX
        if limit is not None and not (count := min(_arguments.integer("limit", limit, 0), count)):
            return {}
        # Choosing the view takes longer than a lookup, so try the last one.
        views, reading, described = self._chosen
        last = views.get(reading)
        rows: dict[Any, Any] | None = last and last[0].find(self, filters, count, described)
        return self._view().find(self, filters, count) if rows is None else rows

    def _has_limit_column(self) -> bool:
        """Ask the view, since any row may have an undeclared member."""
        try:
            self._view().find(self, (("limit", _EQUALS, ()),), 1)
        except Invalid as error:
            if error.reason != Reason.NO_COLUMN:
                raise
            return False
        return True

    def index(self, column: str) -> None:
        """Keep a column sorted in memory, so that conditions on it need not examine every row.

        The index follows all writes. It belongs to this process, and lasts until the node closes.

        Raises:
            Limit: The index does not fit in the memory that limit_view() allows.
        """
        self._view().index(self, _arguments.text("column", column))

    @overload
    def nearest(self, column: str, vector: Iterable[Any], k: int = 10, *,
                metric: Literal["cosine", "dot", "l2"] = "cosine",
                where: Mapping[str, Any] | None = None, prefix: Key = None) -> list[Neighbor]: ...

    @overload
    def nearest(self, column: str, *, vectors: Iterable[Any], k: int = 10,
                metric: Literal["cosine", "dot", "l2"] = "cosine",
                where: Mapping[str, Any] | None = None,
                prefix: Key = None) -> list[list[Neighbor]]: ...

    def nearest(self, column: str, vector: Iterable[Any] | None = None, k: int = 10, *,
                vectors: Iterable[Any] | None = None,
                metric: Literal["cosine", "dot", "l2"] = "cosine",
                where: Mapping[str, Any] | None = None,
                prefix: Key = None) -> list[Neighbor] | list[list[Neighbor]]:
        """Return the keys and distances of the rows nearest to a vector, nearest first.

        The search is exact, and ties are in key order. It skips vectors that have no distance:
        missing ones, those with NaN or an infinity, and zero vectors for "cosine".

        Args:
            column: A column of vectors, or of lists of numbers.
            vector: An array, tensor or list of the same length.
            k: The maximum number of rows.
            vectors: In place of `vector`, a batch such as a matrix with one vector in each row. The
                result has a list for each vector, and all come from one snapshot.
            metric: "cosine" for 1 minus the cosine, "dot" for the negated dot product, or "l2" for
                the Euclidean distance.
            where: Search only the rows that meet these conditions. See find().
            prefix: Search only the keys with this prefix. See keys().

        Raises:
            Invalid: A column does not exist, or the vector has another length.
        """
        if (vector is None) == (vectors is None):
            raise TypeError("nearest() takes either a vector, or a batch as vectors=")
        search = _search(k, metric)
        try:
            elements, count = (_elements(vector), 1) if vectors is None else _batch(vectors)
            found = self._view().nearest(
                self, _filters(where), stored_prefix(self, prefix),
                _arguments.text("column", column), elements, count, *search) if count else []
        except Invalid as error:
            if getattr(vector, "ndim", 1) > 1 and error.reason == Reason.VECTOR_LENGTH:
                error.args = (f"{error.args[0]}, or pass a batch as vectors=",)
            raise
        neighbors = [list(map(Neighbor._make, one.items())) for one in found]
        return neighbors[0] if vectors is None else neighbors

    def _nearest_decoded(self, decode: Callable[[Any], Any], vector: Iterable[Any], k: int,
                         metric: str) -> list[Neighbor]:
        """Search the vectors, or None, that a pure function derives from the table's values."""
        def packed(value: Any) -> bytes:
            elements = decode(value)
            return b"" if elements is None else struct.pack(f"<{len(elements)}d", *elements)

        [found] = self._view(decode).nearest(self, (), None, "vector", _elements(vector), 1,
                                             *_search(k, metric), packed)
        return list(map(Neighbor._make, found.items()))

    def limit_view(self, bytes_max: int | str) -> None:
        """Discard the columns and indexes that this process keeps for the table, and set a limit.

        A query whose columns do not fit in the limit scans the table.

        Args:
            bytes_max: A number, or a string such as "4GiB". The limit is 1 GiB until it is set.
        """
        limit = _arguments.size("bytes_max", bytes_max, 0, _arguments.U64_MAX)
        self.space.node._view_limits[self.space.id, self.name] = max(limit, 1)
        self._views().clear()
