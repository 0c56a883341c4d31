# SPDX-License-Identifier: Apache-2.0
"""Mergeable column statistics, and the drift between two sets of rows."""

from __future__ import annotations

import math
import numbers
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from datetime import UTC, date, datetime, timedelta
from typing import Any, NamedTuple
from uuid import UUID

from . import _charts, _core
from ._arguments import text, texts
from ._errors import Invalid, NotFound
from ._space_base import SnapshotBase, SpaceBase
from ._values import from_us

_FROM_UNITS: dict[str, Callable[[int], Any]] = {
    "bool": bool,
    "time": from_us,
    "date": lambda days: date(1970, 1, 1) + timedelta(days=days),
    "time_of_day": lambda us: from_us(us).time(),
    "duration": lambda us: timedelta(microseconds=us),
}
_UNFIT = (TypeError, ValueError, OverflowError)
_HEADER = ("column", "type", "count", "nulls", "distinct", "min", "median", "mean", "max", "")


def _selection(columns: str | Iterable[str] | None) -> tuple[str, ...]:
    if columns is None:
        return ()
    if not (names := texts("columns", columns)):
        raise Invalid("columns is empty: pass None for all columns")
    return names


def _embeddings(embeddings: str | Iterable[str] | None) -> tuple[str, ...]:
    return () if embeddings is None else texts("embeddings", embeddings)


def _require(names: Iterable[str], *profiles: Profile, argument: str = "columns") -> None:
    for name in names:
        if not any(name in profile for profile in profiles):
            raise NotFound(f"{argument} includes {name!r}, but there is no such column")


def _share(name: str, value: Any) -> float:
    if isinstance(value, bool) or not isinstance(value, numbers.Real):
        raise TypeError(f"{name} must be a number from 0 to 1, not {value!r}")
    if not 0 <= float(value) <= 1:
        raise Invalid(f"{name}={value!r} is out of range: it must be from 0 to 1")
    return float(value)


def _checked(name: str, profile: Profile) -> Profile:
    if not isinstance(profile, Profile):
        raise TypeError(f"{name} must be a Profile, not {type(profile).__name__}: use "
                        "space.profile(table), Profile(data) or Profile.from_rows(rows)")
    return profile


class ColumnProfile:
    """The statistics of a column. If its values have several types, they describe the commonest.

    Times, dates and durations are returned as objects of the datetime module. A statistic that does
    not apply is None.
    """

    name: str
    type: str
    """One of number, bool, string, time, date, time_of_day, duration, other and null."""
    count: int
    nulls: int
    """The number of rows in which the column is absent, None or NaN."""
    mismatched: int
    """The number of values of other types."""
    distinct: int | None
    exact: bool
    """Whether `distinct`, the quantiles and the counts in `frequent` are exact."""
    variance: float | None
    """The sample variance of the finite values. Dates count in days, and times in microseconds."""
    frequent: list[tuple[str, int]]
    """Up to 64 strings with their counts, including all that make up over 1/65 of the values."""
    bins: list[tuple[str, int]]
    """The distribution for display, as labels with counts."""

    def __init__(self, handle: object, name: str) -> None:
        self._handle, self.name = handle, name
        (self.type, self.count, self.nulls, self.mismatched, distinct, exact, self._integers,
         self._min, self._max, self._mean, variance, self._texts, self.bins,
         self.frequent) = _core.profile_column(handle, name)
        self.distinct = None if self.type == "other" else distinct
        self.exact = bool(exact)
        self.variance = None if math.isnan(variance) else variance

    def _value(self, number: float, rest: int = 0) -> Any:
        if not math.isfinite(number):
            return None if math.isnan(number) else number
        if self.type == "number" and not self._integers:
            return number
        # A rounded value can lie outside the extremes, for example after datetime.max.
        number, rest = min(max((number, rest), self._min), self._max)
        return _FROM_UNITS.get(self.type, int)(round(number) + rest)

    @property
    def min(self) -> Any:
        """The least value."""
        return self._value(*self._min)

    @property
    def max(self) -> Any:
        """The greatest value."""
        return self._value(*self._max)

    @property
    def mean(self) -> Any:
        """The mean of the finite values. For booleans, this is the share of True."""
        plain = self.type in ("number", "bool") and not math.isnan(self._mean)
        return self._mean if plain else self._value(self._mean)

    def _quantile(self, share: float) -> tuple[float, float, float]:
        return _core.profile_quantile(self._handle, self.name, _share("share", share))

    def quantile(self, share: float) -> Any:
        """Estimate the least value that at least this share of the values do not exceed."""
        return self._value(self._quantile(share)[0])

    def quantile_bounds(self, share: float) -> tuple[Any, Any]:
        """Return two values between which the true quantile lies."""
        _, low, high = self._quantile(share)
        slack = int(math.ulp(min(max(-low, high), 2.0**64)) / 2)  # The rounding of large integers.
        return self._value(low, -slack), self._value(high, slack)

    def _row(self) -> tuple[str, ...]:
        top = self.frequent and self.frequent[0][1] > 1 + self.count // 64
        return (self.name, self.type, f"{self.count:,}", f"{self.nulls:,}",
                f"{'' if self.exact else '~'}{self.distinct:,}" if self.distinct else "",
                *self._texts, f"{self.mismatched:,} of other types" if self.mismatched
                else f"top: {self.frequent[0][0]}" if top else "")

    def __repr__(self) -> str:
        return _charts.text_table([_HEADER, self._row()], "").rstrip()

    def _repr_html_(self) -> str:
        return _charts.html_table([_HEADER, self._row()],
                                  ["", _charts.bars(self.bins, [self.count])])


class Profile(Mapping[str, ColumnProfile]):
    """Immutable statistics of a set of rows, by column name.

    `bytes(profile)` encodes it, and `Profile(data)` decodes it. A profile is not anonymous: it
    contains extremes, frequent strings and rare numbers. A profile that was made from rows also
    keeps a bounded sample of their values for drift(), which its bytes omit.
    """

    rows: int

    def __init__(self, data: bytes | bytearray | memoryview) -> None:
        if not isinstance(data, (bytes, bytearray, memoryview)):
            raise TypeError(f"data must be the result of bytes(profile), not {type(data).__name__}:"
                            " use Profile.from_rows() for rows")
        self._adopt(_core.profile_unpack(bytes(data)))

    def _adopt(self, handle: object) -> Profile:
        self._handle = handle
        self.rows, self._names = _core.profile_info(handle)
        return self

    @classmethod
    def _of(cls, handle: object) -> Profile:
        return cls.__new__(cls)._adopt(handle)

    @classmethod
    def _merged(cls, profiles: Iterable[Profile], names: tuple[str, ...]) -> Profile:
        handle = _core.profile_new(names)
        for profile in profiles:
            _core.profile_merge(handle, _checked("each item of profiles", profile)._handle)
        return cls._of(handle)

    @classmethod
    def merge(cls, profiles: Iterable[Profile]) -> Profile:
        """Return the profile of all their rows. Rows that several have seen count repeatedly."""
        return cls._merged(profiles, ())

    @classmethod
    def from_rows(cls, rows: Any, *, columns: str | Iterable[str] | None = None,
                  embeddings: str | Iterable[str] | None = None) -> Profile:
        """Profile rows without storing them.

        Args:
            rows: An iterable of dicts, a dict of columns, a pandas or Polars DataFrame, or an
                Arrow table.
            columns: The only columns to include.
            embeddings: Further columns that drift() compares as vectors, such as vectors in text.
        """
        names, vectors = _selection(columns), _embeddings(embeddings)
        names += vectors if names else ()
        handle = _core.profile_new(vectors, len(vectors))
        for number, cells in enumerate(_cells(rows)):
            _add(handle, number,
                 tuple((cell for cell in cells if cell[0] in names) if names else cells))
        if (profile := cls._of(handle)).rows:
            _require(vectors, profile, argument="embeddings")
            _require(names, profile)
        return profile

    def __getitem__(self, name: str) -> ColumnProfile:
        if name not in self._names:
            raise KeyError(name)
        return ColumnProfile(self._handle, name)

    def __contains__(self, name: object) -> bool:
        return name in self._names

    def __iter__(self) -> Iterator[str]:
        return iter(self._names)

    def __len__(self) -> int:
        return len(self._names)

    def __bytes__(self) -> bytes:
        return _core.profile_pack(self._handle)

    def _statistics(self) -> bytes:
        """Selecting all columns leaves out which of them are keys."""
        return bytes(self._merged([self], tuple(self._names)))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Profile) and self._statistics() == other._statistics()

    def __reduce__(self) -> tuple[Any, ...]:
        return Profile, (bytes(self),)

    def _caption(self) -> str:
        return f"{self.rows:,} row{'' if self.rows == 1 else 's'}"

    def __repr__(self) -> str:
        return _charts.text_table([_HEADER, *(one._row() for one in self.values())],
                                  self._caption())

    def _repr_html_(self) -> str:
        columns = list(self.values())
        return _charts.html_table(
            [_HEADER, *(one._row() for one in columns)],
            [self._caption(), *(_charts.bars(one.bins, [one.count]) for one in columns)])


def _zoned(value: Any) -> Any:
    """As in a declared time column, a frame's times without a zone are in UTC."""
    naive = isinstance(value, datetime) and value.tzinfo is None
    return value.replace(tzinfo=UTC) if naive else value


def _fitted(value: Any) -> Any:
    """Convert a value that needs a column's type. Nested values are only counted."""
    nested = isinstance(value, (Mapping, list)) or getattr(value, "dtype", None) == "object"
    if nested and _unfit_column([("value", value)]):
        return {}
    return str(value) if isinstance(value, UUID) else _zoned(value)


def _add(handle: object, number: int, cells: tuple[tuple[str, Any], ...]) -> None:
    try:
        return _core.profile_add(handle, cells)
    except _UNFIT:  # Few rows need a conversion, and the failure has changed nothing.
        cells = tuple((name, _fitted(one)) for name, one in cells)
    try:
        return _core.profile_add(handle, cells)
    except _UNFIT as error:
        error.args = (f"row {number}{_unfit_column(cells)}: {error}",)
        raise


def _unfit_column(cells: Iterable[tuple[str, Any]]) -> str:
    for cell in cells:
        try:
            _core.profile_add(_core.profile_new(()), (cell,))
        except _UNFIT:
            return f", column {cell[0]!r}"
    return ""


def _is_column(values: Any) -> bool:
    return isinstance(values, Collection) and not isinstance(values, (str, bytes, Mapping))


def _frame_rows(frame: Any) -> Iterator[Any] | None:
    """Iterate over the rows of pandas, Polars or Arrow as pairs. Return None for other objects."""
    if hasattr(frame, "itertuples"):
        names = [str(name) for name in frame.columns]
        return (zip(names, row) for row in frame.itertuples(index=False, name=None))
    if hasattr(frame, "lazy") and hasattr(frame, "with_columns"):
        return (row.items() for row in frame.lazy().collect().iter_rows(named=True))
    if hasattr(frame, "to_batches"):
        return (row.items() for batch in frame.to_batches(max_chunksize=4096)
                for row in batch.to_pylist())
    return None


def _cells(rows: Any) -> Iterator[Iterable[tuple[str, Any]]]:
    """Yield the (name, value) pairs of each row."""
    if (frame := _frame_rows(rows)) is not None:
        yield from ([(name, _zoned(value)) for name, value in row] for row in frame)
    elif isinstance(rows, dict) and all(map(_is_column, rows.values())):
        if len(lengths := {len(values) for values in rows.values()}) > 1:
            raise Invalid(f"the columns of rows must have one length, not {sorted(lengths)}")
        columns = [map(_zoned, one) if hasattr(one, "dtype") else one for one in rows.values()]
        yield from (zip(rows, row) for row in zip(*columns))
    else:
        for row in rows:
            if not isinstance(row, (dict, Mapping)):
                raise TypeError(
                    f"rows must be dicts, a dict of columns or a data frame, but this "
                    f"{type(rows).__name__} yields {type(row).__name__}: use {{name: values}} for "
                    "one column, and space.profile(name) for a table")
            yield row.items()


class _DriftFields(NamedTuple):
    name: str
    drifted: bool
    verdict: str
    """One of drift, nulls, type, missing and added; or stable, too_few_rows, undecided,
    not_compared, empty and key.
    """
    note: str
    """The verdict for display."""
    distance: float
    """Total variation for categories, the normalized energy distance for embeddings, and otherwise
    Kolmogorov-Smirnov. NaN if no values were compared.
    """
    margin: float
    """The distance that sampling alone can explain."""
    psi: float
    """The population stability index over the bins. It does not affect the verdict."""
    types: tuple[str | None, str | None]
    counts: tuple[int, int]
    null_shares: tuple[float, float]
    bins: list[tuple[str, int, int]]
    """Both distributions for display, as (label, before, after)."""


class ColumnDrift(_DriftFields):
    """How a column differs between two profiles. Each pair is (before, after).

    It unpacks into the eleven fields from `name` to `bins`.
    """

    reason: str = ""
    """Why the column has its verdict, with the figures."""

    @classmethod
    def _of(cls, fields: tuple[Any, ...]) -> ColumnDrift:
        column = cls._make(fields[:-1])
        column.reason = fields[-1]
        return column

    def __repr__(self) -> str:
        return f"{super().__repr__()[:-1]}, reason={self.reason!r})"


class _Default(float):
    """Tells a default from the same number given explicitly."""


_THRESHOLD = _Default(0.1)


class DriftReport(Mapping[str, ColumnDrift]):
    """The result of drift(), by column name. It is true unless it has `passed`."""

    drifted: list[str]
    """The names of the columns that have drifted."""
    unjudged: list[str]
    """The names of the columns that may or may not have drifted, except keys and empty ones."""
    passed: bool
    """Whether no column has drifted or is unjudged, and at least one is stable."""
    rows: tuple[int, int]
    _explicit = False

    def __init__(self, columns: Iterable[ColumnDrift], rows: tuple[int, int]) -> None:
        self._columns = {column.name: column for column in columns}
        self.drifted = [name for name, column in self.items() if column.drifted]
        self.unjudged = [name for name, column in self.items()
                         if not column.drifted and column.verdict not in ("stable", "key", "empty")]
        self.passed = {one.verdict for one in self.values()} - {"key", "empty"} == {"stable"}
        self.rows = rows

    def __getitem__(self, name: str) -> ColumnDrift:
        return self._columns[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._columns)

    def __len__(self) -> int:
        return len(self._columns)

    def __bool__(self) -> bool:
        return not self.passed

    def _warning(self) -> str:
        if not self.drifted and all(one.verdict != "stable" for one in self.values()):
            return "; no column could be judged"
        return ("; not every column could be judged, so select the others with columns="
                if self.unjudged else "")

    @staticmethod
    def _table(columns: Iterable[ColumnDrift]) -> list[tuple[str, ...]]:
        return [("column", "distance", "margin", "nulls", ""), *(
            (one.name, *("-" if math.isnan(x) else f"{x:.3f}" for x in (one.distance, one.margin)),
             "{:.1%} -> {:.1%}".format(*one.null_shares) if sum(one.null_shares) > 0 else "-",
             one.note) for one in columns)]

    def __repr__(self) -> str:
        # The table already shows a distance above the caller's own threshold.
        reasons = [(f"{one.name}:", one.reason) for one in self.values()
                   if one.drifted and not (self._explicit and one.note == "DRIFT")]
        table = _charts.text_table(self._table(self.values()),
                                   f"{self.rows[0]:,} and {self.rows[1]:,} rows{self._warning()}")
        return f"{table}\n{_charts.text_table(reasons, '').rstrip()}" if reasons else table

    def _repr_html_(self) -> str:
        columns = sorted(self.values(), key=lambda one: not one.drifted)
        legend = _charts.legend(f"before ({self.rows[0]:,} rows)", f"after ({self.rows[1]:,} rows)")
        charts = [_charts.bars(one.bins, one.counts) for one in columns]
        reasons = ["reason", *(one.reason for one in columns)]
        rows = [(*row, reason) for row, reason in zip(self._table(columns), reasons, strict=True)]
        return _charts.html_table(rows, [legend + self._warning(), *charts])


def drift(before: Profile, after: Profile, *, threshold: float = _THRESHOLD,
          columns: str | Iterable[str] | None = None) -> DriftReport:
    """Compare two profiles. For independent rows, under 1% of the reports are false alarms.

    Args:
        before: The reference, such as the profile of the training data.
        after: The profile to compare with it.
        threshold: The distance, from 0 to 1, up to which a difference is tolerated. If it is
            omitted, nulls, outliers and placeholders in a few percent of the rows are drift too.
        columns: The only columns to compare.
    """
    before, after = _checked("before", before), _checked("after", after)
    if names := _selection(columns):
        _require(names, before, after)
        before, after = Profile._merged([before], names), Profile._merged([after], names)
    given = () if threshold is _THRESHOLD else (_share("threshold", threshold),)
    found = _core.profile_drift(before._handle, after._handle, *given)
    report = DriftReport(map(ColumnDrift._of, found), (before.rows, after.rows))
    report._explicit = bool(given)
    return report


class SnapshotProfileMixin(SnapshotBase):
    """Adds profile() to Snapshot."""

    def profile(self, table: str, *, columns: str | Iterable[str] | None = None,
                embeddings: str | Iterable[str] | None = None) -> Profile:
        """Return the statistics of a table's columns, or only of `columns`.

        `embeddings` is as for Profile.from_rows().
        """
        vectors = _embeddings(embeddings)
        return Profile._of(_core.profile_new(_selection(columns) + vectors, len(vectors), self,
                                             text("table", table)))


class ProfileMixin(SpaceBase):
    """Adds profile() to Space."""

    def profile(self, table: str, *, columns: str | Iterable[str] | None = None,
                embeddings: str | Iterable[str] | None = None) -> Profile:
        """Return the statistics of a table's committed rows, for all columns or for `columns`.

        `embeddings` is as for Profile.from_rows().
        """
        snapshot = SnapshotProfileMixin(self)
        try:
            return snapshot.profile(table, columns=columns, embeddings=embeddings)
        finally:
            snapshot.close()
