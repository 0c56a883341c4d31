# SPDX-License-Identifier: Apache-2.0
"""Every reader returns the extreme values of each type, and loading its result changes no row."""

from datetime import UTC, date, datetime, time
from decimal import Decimal
from math import inf, nan

import duckdb
import numpy as np
import pyarrow as pa
import pytest

MOST = 2**63 - 1
VALUES = {
    "bool": (True, False), "i8": (-MOST - 1, MOST), "u8": (0, 2**64 - 1), "f2": (65504.0, nan),
    "f4": (0.1, nan), "f8": (-0.0, -inf), "str": ("", "a\0\r\n"), "bytes": (b"", b"\xff\0"),
    "time": (datetime.min.replace(tzinfo=UTC), np.datetime64(MOST, "us")),
    "time_ns": (np.datetime64(-MOST, "ns"), np.datetime64(MOST, "ns")),
    "date": (date.max, np.datetime64(-2**31, "D")), "time_of_day": (time.min, time.max),
    "duration": (np.timedelta64(-MOST, "us"), np.timedelta64(MOST, "us")),
    "decimal(38,0)": (Decimal("9" * 38), Decimal(0)), "json": ({"b": 0.1, "a": [2**70]}, "1"),
    "f4[2]": ([nan, inf], [-nan, 0.1]), "list[f8]": ([], [nan, None]),
    "list[date]": ([date.min, None], [np.datetime64("10000-01-01")]),
    "list[json]": ([{"a": 1}, "x", None], [])}


@pytest.mark.parametrize("by_column", [False, True])
def test_round_trips_change_nothing(space, by_column):
    table = space.table("t", {kind: kind for kind in VALUES}, by_column=by_column)
    table.update(zip("abc", [*zip(*VALUES.values()), {}]))
    # DuckDB lacks 16-bit floats, and returns durations as nanoseconds.
    fitting = table.columns(names=[kind for kind in VALUES if kind not in ("f2", "duration")])
    with space.snapshot() as snapshot:
        frozen = snapshot.freeze("t")
    for frame in ([{"key": key, **row} for key, row in table.items()], table.columns(),
                  table.to_pandas(), table.to_polars(), table.to_arrow(),
                  pa.table(duckdb.from_arrow(pa.table(fitting))),
                  {name: frozen[name] for name in ("key", "json", "list[date]")}):
        assert table.load(frame).unchanged == 3, type(frame)


def test_duckdb_reads_half_floats_through_pandas(space):
    table = space.table("t", {"x": "f2", "v": "f2[2]", "items": "list[f2]"})
    table.update({"a": (65504.0, [0.5, -1], [2**-24]), "b": {}})
    assert duckdb.from_df(table.to_pandas().reset_index()).fetchall() == [
        ("a", 65504.0, [0.5, -1], [2**-24]), ("b", None, None, None)]


def test_a_json_integer_of_any_length_is_read(space):
    table = space.table("t")
    table.load(pa.table({"key": ["a"], "v": pa.array([f"[1,{'9' * 5000}]"], pa.json_())}))
    assert table["a"]["v"] == [1, 10**5000 - 1]
