# SPDX-License-Identifier: Apache-2.0
"""Queries through lazy() and streams equal those of a copy, and read only what they need."""

import operator
import random
import re
import subprocess
import sys
import textwrap
from datetime import UTC, date, datetime
from decimal import Decimal

import duckdb
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from polars.testing import assert_frame_equal
from test_docs import read_page

import meshsync as ms

TEXTS = ["a", "a\0", "a\0b", "ab", "b", "é", "\ud7ff", "\U0010ffff", "z" * 200, "z" * 200 + "a"]
VALUES = {"i8": [-2**63, -257, -256, -1, 0, 1, 255, 256, 2**63 - 1], "u1": [0, 7, 254, 255],
          "str": ["", *TEXTS], "bytes": [b"", b"\0", b"a", b"\xff", b"\xff\xff"],
          "f8": [-1.5, 0.0, 0.1, float("inf")], "date": [date(1960, 1, 1), date(2020, 1, 1)],
          "time": [datetime(2020, 1, 1, 0, 0, 0, us, UTC) for us in (0, 1, 1000)],
          "decimal(5,2)": [Decimal("-1.25"), Decimal("0.10"), Decimal("3.00")], None: TEXTS}


@pytest.fixture
def db():
    with duckdb.connect(config={"threads": 2, "autoinstall_known_extensions": False}) as opened:
        yield opened


@pytest.fixture
def reads(monkeypatch):
    """The batches that lazy frames have read."""
    found, read = [], ms._core.stream_read

    def record(*arguments):
        found.append(batch := read(*arguments))
        return batch
    monkeypatch.setattr(ms._core, "stream_read", record)
    return found


def predicate(rng, columns, depth):
    if depth and rng.random() < 0.7:
        one, other = (predicate(rng, columns, depth - 1) for _ in range(2))
        return rng.choice([one & other, one & other, one | other, ~one])
    name = rng.choice(list(columns))
    column, values = pl.col(name), rng.choices(columns[name], k=2)
    one, other = map(pl.lit, values)
    compare = getattr(operator, rng.choice(["eq", "eq", "ne", "lt", "le", "gt", "ge"]))
    more = ([column.str.starts_with(one)] if isinstance(values[0], str) else
            [compare(column, rng.choice([0.5, -300, 300]))] if isinstance(values[0], int) else [])
    return rng.choice([compare(column, one), compare(one, column), column.is_between(one, other),
                       column.is_in(values), *more])


@pytest.mark.parametrize("kind", VALUES)
def test_random_predicates(space, kind):
    rng, values = random.Random(str(kind)), VALUES[kind]
    table = space.table("t", {"n": int}, key=kind and {"key": kind, "part": int})
    keys = [(value, part) for value in values for part in (-1, 0, 255)] if kind else values
    table.update((key, (n % 3,)) for n, key in enumerate(keys))
    columns = {"key": values, "part" if kind else "n": [-1, 0, 1, 255]}
    for part in ({}, {"start": keys[1], "stop": keys[-2]}):
        lazy, copy = table.lazy(**part), table.columns(**part).to_polars()
        for _ in range(40):
            where = predicate(rng, columns, 2)
            assert lazy.filter(where).collect().equals(copy.filter(where)), str(where)
        for query in (lambda f, w=where: f.head(3).filter(w),
                      lambda f, w=where: f.filter(w).head(1),
                      lambda f: f.select(pl.len()), lambda f: f.head(0), lambda f: f.tail(2),
                      lambda f: f.with_row_index().select("index"),
                      lambda f, w=where: f.filter(w).with_row_index().select("index"),
                      lambda f: f.select("n", "key")):
            assert_frame_equal(query(lazy).collect(), query(copy))


def test_duckdb_reads_only_what_it_needs(space, db, reads):
    table = space.table("t", key={"site": str, "id": int})
    table.load({"site": ["a", "b"] * 1500, "id": range(3000), "x": range(3000), "y": ["y"] * 3000})
    for name, source in {"lazy": table.lazy(), "stream": table, "batches": table.batches(100),
                         "copied": table.to_arrow()}.items():
        db.register(name, source)
    for where, rows in {"site = 'b' and id = 7": 1, "site = 'a' and id between 10 and 20": 6,
                        "site = 'a' and id in (2, 8, 2000)": 3, "site = 'c'": 0,
                        "site >= 'b'": 1500, "id = 7 or x = 9": 3000}.items():
        reads.clear()
        answers = {db.sql(f"select sum(x) from {name} where {where}").fetchall()[0]
                   for name in ("lazy", "stream", "batches", "copied")}
        assert len(answers) == 1 and sum(map(len, reads)) == rows, where
        assert not any("y" in dict(batch.kinds) for batch in reads)
    assert db.sql("select count(*) from stream a join stream b on a.id = b.x + 1 join lazy c on "
                  "c.id = a.id").fetchall() == [(2999,)]
    assert pl.DataFrame(table.batches()).equals(table.to_polars())
    assert pa.table(table) == table.to_arrow()


def test_sources_and_changes(space):
    table = space.table("t")
    assert table.lazy().collect().shape == (0, 1)
    table.update({"a": {"n": 1}, "b": {"n": 0.5, "s": "x"}})
    space.tag("v1")
    lazy, tagged = table.lazy(), space.at("v1")["t"].lazy()
    with space.txn():
        table["c"] = {"n": 3}
        inside = table.lazy()
        assert lazy.collect().height == 2
    some = pl.col("key").is_in(["a", "c"])
    assert tagged.filter(some).collect().rows() == [("a", 1.0, None)]
    for frame in (lazy, inside):
        assert_frame_equal(frame.filter(some).collect(), table.to_polars().filter(some))
    table[b"\xff"] = {"n": 4}
    with pytest.raises(Exception, match=r"call lazy\(\) again"):
        lazy.collect()
    assert table.lazy().filter(pl.col("key") == b"a").collect().rows() == [(b"a", 1.0, None)]


@pytest.mark.parametrize("by_column", [False, True])
@pytest.mark.parametrize("ours, theirs", [("i8", "f8"), ("decimal(5,2)", "i8"),
                                          ("decimal(5,2)", "decimal(5,1)")])
def test_key_types_that_clash_later(space, tmp_path, exchange, reads, ours, theirs, by_column):
    with ms.open(tmp_path / "other", network=False) as node:
        other = node.join(space.invite())
        exchange(space, other)
        table, rival = (site.table("t", {"n": int}, key={"g": str, "id": kind}, by_column=by_column)
                        for site, kind in ((space, ours), (other, theirs)))
        table.update(((g, i), (0,)) for g in "abc" for i in (1, 3))
        rival["b", 2] = (7,)
        lazy = table.lazy()
        exchange(space, other)
    two = pl.lit(2, lazy.collect_schema()["id"])
    assert lazy.filter(g="b", id=two).collect().rows() == [("b", 2, 7)]
    reads.clear()
    assert lazy.filter(g="a").collect().height == sum(map(len, reads)) == 2


@pytest.mark.parametrize("key", [None, {"key": str}])
def test_a_table_that_was_replaced(space, key):
    space.table("t", {"n": int}, key=key)["a"] = (1,)
    lazy = space.table("t").lazy().filter(key="a")
    space.drop("t")
    assert lazy.collect().height == 0
    space.table("t", {"n": int}, key={"part": int, "key": str})[1, "a"] = (2,)
    with pytest.raises(Exception, match=r"call lazy\(\) again"):
        lazy.collect()


@pytest.mark.parametrize("schema", [None, {"n": int}])
def test_constructors_that_ignore_the_stream(space, schema):
    table = space.table("t", schema)
    table["a"] = {"n": 1}
    for make, remedy in ((pl.DataFrame, "to_polars"), (pl.LazyFrame, "to_polars"),
                         (pd.DataFrame, "to_pandas")):
        with pytest.raises(TypeError, match=remedy):
            make(table)
    with pytest.raises(TypeError, match="to_pandas"):
        pd.DataFrame(table.batches())


def test_frames_without_keys(space, tmp_path):
    frame = pd.DataFrame({"n": [3, 1, 1], "s": ["é", None, ""]})
    frame.to_parquet(tmp_path / "f.parquet")
    table = space.table("t")
    for source in (frame, pl.from_pandas(frame), pa.table(frame), tmp_path / "f.parquet"):
        table.load(source, generate_keys=True)
    pd.testing.assert_frame_equal(table.to_pandas(columns=["s", "n"]).reset_index(drop=True),
                                  pd.concat([frame[["s", "n"]]] * 4, ignore_index=True))
    with pytest.raises(ms.Invalid, match="unnamed index"):
        table.load(frame.set_axis(pd.date_range("2020", periods=3)), generate_keys=True)
    assert list(table.to_pandas(columns=[]).index) == list(table)
    with pytest.raises(ms.Invalid, match='"nope"'):
        table.to_pandas(columns=["nope"])


def run(program, *arguments):
    """Unlike the fixture, this allows for a slow import of the engines."""
    return subprocess.check_output([sys.executable, "-c", textwrap.dedent(program), *arguments],
                                   stderr=subprocess.STDOUT, text=True, timeout=600)


def test_exit_with_unfinished_queries(tmp_path):
    assert run("""
        import sys, duckdb, meshsync as ms, numpy as np, pyarrow as pa
        table = ms.open(sys.argv[1], network=False).space("lab").table("t", key={"id": int})
        table.load({"id": np.arange(20000), "x": np.arange(20000)})
        reader = pa.RecordBatchReader.from_stream(table)
        rows, lazy = table.batches(10), table.lazy()
        for name in ("rows", "lazy"):
            print(duckdb.sql(f'select x from "{name}" limit 1').fetchall())
        """, tmp_path / "node") == "[(0,)]\n" * 2


def test_the_guide(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    page = read_page("guides/queries.md")
    program = "".join(re.findall(r"```python\n(.*?)```", page, re.DOTALL))
    assert run(program).splitlines() == re.findall(r"print\(.*\)  # (.*)", program)


def test_keys_whose_types_have_their_own_order(space):
    sizes = ["small", "medium", "large"]
    repeated_hour = pl.Series([datetime(2026, 11, 1, 5, 50, tzinfo=UTC),
                               datetime(2026, 11, 1, 6, 10, tzinfo=UTC),
                               datetime(2026, 11, 1, 6, 50, tzinfo=UTC)])
    for at, keys in enumerate([pl.Series(sizes, dtype=pl.Enum(sizes)),
                               repeated_hour.dt.convert_time_zone("America/New_York"),
                               repeated_hour.dt.replace_time_zone(None)]):
        table = space.create_table(f"t{at}", pl.DataFrame({"k": keys, "n": range(3)}), key="k")
        k, (a, b, c) = pl.col("k"), (pl.lit(key, dtype=keys.dtype) for key in keys)
        for test in (k >= b, k <= b, k.is_between(a, b), (k == a) | (k == c), k.is_in(list(keys))):
            assert_frame_equal(table.lazy().filter(test).collect(), table.to_polars().filter(test))
