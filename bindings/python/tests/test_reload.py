# SPDX-License-Identifier: Apache-2.0
"""A load writes only the rows that differ from the stored ones."""

import io
import math
import tarfile
from pathlib import Path

import pytest

import meshsync as ms

ROWS = [{"key": key, "label": "cat", "n": 1} for key in "abc"]


@pytest.fixture(params=[False, True], ids=["by_row", "by_column"])
def by_column(request):
    return request.param


@pytest.fixture
def table(space, by_column):
    table = space.table("t", {"label": str, "n": int}, by_column=by_column)
    assert table.load(ROWS).unchanged == 0
    return table


@pytest.fixture
def other(space, table, exchange, tmp_path):
    with ms.open(tmp_path / "other", network=False) as node:
        joined = node.join(space.invite())
        exchange(space, joined)
        yield joined


def writes(table):
    return [len(list(table.history(key))) for key in "abc"]


def test_concurrent_edits_survive(space, table, other, exchange):
    other.table("t").patch("b", {"label": "dog"})
    del other.table("t")["c"]
    result = table.load([{**ROWS[0], "label": "fox"}, *ROWS[1:]])
    assert (result, result.unchanged, result.skipped) == (3, 2, 0)
    exchange(space, other)
    assert {key: row["label"] for key, row in table.items()} == {"a": "fox", "b": "dog"}
    assert not list(space.conflicts())


def test_a_load_resolves_only_conflicts_of_fields(space, table, other, exchange, by_column):
    table.patch("a", {"label": "dog"})
    other.table("t").patch("a", {"label": "fox"})
    exchange(space, other)
    assert list(space.conflicts())
    other.table("t").patch("a", {"n": 2})
    assert table.load(table.columns()).unchanged == (2 if by_column else 3)
    exchange(space, other)
    assert table["a"]["n"] == 2
    assert bool(list(space.conflicts())) != by_column


def test_an_identical_load_records_its_lineage(space, table, other, exchange):
    result = table.load(ROWS, job="nightly", inputs=["s3://monday"])
    with space.txn(job="inside", inputs=["s3://tuesday"]):
        assert table.load(ROWS).unchanged == 3
    exchange(space, other)
    assert {step.job for step in other.upstream("t")} == {None, "nightly", "inside"}
    assert [step.table for step in other.downstream("s3://monday")] == ["t"]
    other.wait(result.version, timeout=20)
    space.undo(load=result)
    assert len(table) == 3 and writes(table) == [1, 1, 1]


def test_a_load_record_of_release_0_4(tmp_path):
    """The sample's second load changed no row."""
    with tarfile.open(Path(__file__).parents[3] / "tests/vectors/load-record-1.tar.gz") as archive:
        archive.extraction_filter = lambda member, _: member
        archive.extractall(tmp_path)
    with ms.open(tmp_path / "node", network=False) as node:
        space = node.space("lab")
        assert {step.job for step in space.upstream("t")} == {"first", "again"}
        assert space.table("t").load(ROWS).unchanged == 3


@pytest.mark.optional
def test_only_the_last_row_of_a_key_counts_across_groups(table):
    pa = pytest.importorskip("pyarrow")
    early = [{**row, "label": "dog", "tags": ["x", "", None]} for row in ROWS[:2]]
    # A group ends after 4,096 batches.
    frame = pa.Table.from_pylist([*early, {"key": "d", "n": 1}, *ROWS[2:] * 8200, ROWS[0],
                                  {"key": "d", "n": 2}])
    result = table.load(frame.to_reader(max_chunksize=1), duplicates="last", add_columns=True)
    assert (result, result.unchanged, result.skipped) == (4, 2, 8201)
    assert writes(table) == [1, 2, 1] and {"key": "b", **table["b"]} == early[1]


@pytest.mark.parametrize("form", ["rows", "csv"])
def test_earlier_rows_that_exceed_the_memory_are_not_written(space, form):
    last = [{"key": f"k{i}", "text": "last"} for i in range(110)]
    large = "x" * 2**20
    rows = [*({**row, "text": large} for row in last), *last, {"key": "k0", "text": "new"}]
    table = space.table("large")
    table.load(last)
    if form == "csv":
        text = "key,text\n" + "".join("{key},{text}\n".format(**row) for row in rows)
        result = table.load(io.BytesIO(text.encode()), format="csv", duplicates="last")
    else:
        result = table.load(rows, duplicates="last")
    assert (result, result.unchanged, result.skipped) == (110, 109, 111)
    assert table["k0"] == {"text": "new"}


def test_rewrites_and_expiring_rows_are_written(table):
    assert table.load(ROWS, rewrite=True).unchanged == 0
    large = [{**row, "label": "x" * 5000} for row in ROWS[:1]] + ROWS[1:]
    for ttl, unchanged in ((3600, 0), (3600, 0), (None, 0), (None, 3)):
        assert table.load(large, ttl=ttl).unchanged == unchanged
    assert writes(table) == [5, 5, 5]


def test_only_values_count(space, table):
    assert table.load(io.StringIO("n;key;label\n1;b;cat\n"), format="csv",
                      mode="replace").unchanged == 1
    assert table.load([{"key": "a", "n": 2}, {"key": "a", "n": 1.0}],
                      duplicates="last").unchanged == 1
    assert table.load([{"key": "a", "new": None}], add_columns=True).unchanged == 1
    assert "new" in dict(space.table("t").columns_kinds)
    assert space.table("t", {"n": float}, widen=True).load(ROWS).unchanged == 3
    assert table.load(ROWS).unchanged == 3
    assert writes(table) == [1, 1, 1]
    assert table.load([{"key": "a", "n": None}, {"key": "d", "n": None}]).unchanged == 0


def test_a_transaction_compares_with_its_own_writes(space, table):
    with space.txn():
        del table["a"]
        table.patch("b", {"n": 2})
        assert table.load(ROWS).unchanged == 1
    with space.txn():
        table.clear()
        table.load(ROWS)
    assert list(table.values()) == [{"label": "cat", "n": 1}] * 3


def test_a_quarantined_value_is_replaced(space, table):
    table.patch("a", {"n": -1})
    space.set_rules("t", {"properties": {"n": {"minimum": 0}}}, force=True)
    assert table.load([{**ROWS[0], "n": None}, *ROWS[1:]]).unchanged == 2
    assert not space.quarantine("t")


def test_json_is_compared_by_value(space, by_column):
    table = space.table("t", {"v": "json"}, by_column=by_column)
    for stored, given, same in (
            ({"a": "é", "b": [0.1, {}]}, '{"b": [1.0e-1, { }], "\\u0061": "\\u00e9"}', True),
            ([1, 2], "[2,1]", False), ([1], "[1.0]", False), ([2**53], f"[{2**53 + 1}]", False),
            ({"a": 1}, '{"b":1}', False), ({"a": None}, "{}", False), ([], "{}", False)):
        table["k"] = {"v": stored}
        text = io.StringIO(f'{{"key": "k", "v": {given}}}\n')
        assert table.load(text, format="jsonl").unchanged == same, given


@pytest.mark.optional
def test_nan_differs_from_missing_except_in_pandas(space, by_column):
    table = space.table("t", {"x": float}, by_column=by_column)
    assert [table.load([{"key": "a", "x": x}]).unchanged
            for x in (0.0, -0.0, math.nan, None, math.nan, -math.nan)] == [0, 0, 0, 0, 0, 1]
    pytest.importorskip("pandas")
    table["b"] = {"x": None}
    assert table.load(table.to_pandas()).unchanged == 2 and math.isnan(table["a"]["x"])
    assert table.load(table.to_pandas().assign(y=1), add_columns=True).unchanged == 0
    assert math.isnan(table["a"]["x"]) and table["b"]["x"] is None


def test_nanoseconds_do_not_pass_for_microseconds(space):
    np = pytest.importorskip("numpy")
    table, now = space.table("t", {"at": "time"}), 1_800_000_000 * 10**9
    with pytest.raises(OverflowError, match="microseconds"):
        table["a"] = {"at": now}
    for column in ([0, now], np.array([0, now])):
        with pytest.raises(OverflowError, match="row 1.*microseconds"):
            table.load({"key": ["a", "b"], "at": column})


def test_objects_that_were_stored_without_a_schema(space):
    space.table("t").update(a={"n": 1, "label": "cat"}, b={"n": 1}, c=7)
    table = space.table("t", {"label": str, "n": int})
    assert table.load(ROWS).unchanged == 1 and table["c"] == table["a"]
