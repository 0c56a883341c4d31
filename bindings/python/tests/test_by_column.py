# SPDX-License-Identifier: Apache-2.0
"""By-column tables behave like packed tables, and two nodes can change one row concurrently."""

import pickle
from datetime import datetime, UTC

import pytest

import meshsync as ms

pytestmark = pytest.mark.version3
SCHEMA = {"delay": "f4", "count": int, "carrier": str, "late": bool, "at": datetime, "raw": bytes}
AT = datetime(2013, 1, 1, 10, 5, tzinfo=UTC)
FULL = {"delay": 1.5, "count": 2, "carrier": "ü", "late": False, "at": AT, "raw": b"\0"}
NONE = dict.fromkeys(SCHEMA)


@pytest.fixture
def both(space):
    """The same rows in a by-column table and a packed table."""
    tables = space.table("rows", SCHEMA, by_column=True), space.table("packed", SCHEMA)
    for table in tables:
        table["a"] = FULL
        table["b"] = {}
        table.update(c={"count": 1}, d=(2, 5, None, True, None, None))
        table["b"] = {"count": 7}
        table["d"] = {"late": True}
        table["x"] = FULL
        del table["x"]
    return tables


def test_reads_are_like_those_of_packed_rows(both):
    rows, packed = both
    assert dict(rows) == dict(packed) == {"a": FULL, "b": {**NONE, "count": 7},
                                          "c": {**NONE, "count": 1}, "d": {**NONE, "late": True}}
    assert len(rows) == 4 and "b" in rows and "x" not in rows and rows.get("x", 5) == 5
    for part in ({"reverse": True, "limit": 2}, {"start": "b", "stop": "d"}, {"prefix": "c"}):
        assert list(rows.items(**part)) == list(packed.items(**part))
    with rows.space.txn():
        rows["e"] = {"count": 3}
        assert rows["e"]["count"] == 3 and [row["count"] for row in rows.values()] == [
            2, 7, 1, None, 3]
        rows["e"] = {}
        assert rows["e"] == NONE
    with pytest.raises(KeyError):
        rows["x"]
    rows.clear()
    assert not rows


def test_columns_are_like_those_of_packed_rows(both):
    np = pytest.importorskip("numpy")
    rows, packed = both
    for name in ("key", "carrier", "raw"):
        assert rows.columns()[name].tolist() == packed.columns()[name].tolist()
    assert rows.columns().filled("count", -1).tolist() == [2, 7, 1, -1]
    for part in ({"prefix": "c"}, {"start": "b", "stop": "d"}, {"limit": 2}, {"start": "x"}):
        assert rows.columns(**part)["key"].tolist() == packed.columns(**part)["key"].tolist()
    with rows.space.txn():
        rows["bb"] = {}
        assert rows.columns()["key"].tolist() == ["a", "b", "bb", "c", "d"]
        del rows["bb"]
    assert rows.gather(["x", "a"]).present("at").tolist() == [False, True]
    frozen = [rows.space.snapshot().freeze(name) for name in ("rows", "packed")]
    assert frozen[0]["key"].tolist() == ["a", "b", "c", "d"]
    assert np.array_equal(frozen[0]["delay"], frozen[1]["delay"], equal_nan=True)
    frame = {"k": np.arange(3), "count": np.arange(3), "delay": np.arange(3, dtype="f4")}
    assert rows.load(frame, key="k") == 3 and rows["2"] == {**NONE, "count": 2, "delay": 2.0}


def test_a_write_leaves_alone_what_it_does_not_change(both):
    rows = both[0]
    watch = rows.watch()
    rows["a"] = {**rows["a"], "count": 3}
    rows["a"] = rows["a"]
    rows["a"] = {**rows["a"], "at": datetime(2014, 1, 1, tzinfo=UTC), "late": None}
    events = [watch.next(timeout=0.2) for _ in range(4)]
    assert [(one.kind, one.key) for one in events[:3]] == [
        ("put", ("a", "count")), ("clear", ("a", "late")), ("put", ("a", "at"))]
    assert events[0].value == 3 and events[2].value == datetime(2014, 1, 1, tzinfo=UTC)
    assert events[3] is None


def test_two_places_change_one_row(tmp_path):
    with ms.open(tmp_path / "one", listen="127.0.0.1:0") as one:
        here = one.space("lab")
        rows = here.table("rows", SCHEMA, by_column=True)
        rows.update(a=FULL, b=FULL)
        ms.open(tmp_path / "two").join(here.invite(), wait=20).node.close()
        with ms.open(tmp_path / "two", network=False) as two:
            there = two.space("lab").table("rows")
            there["a"] = {**there["a"], "count": 3, "at": AT.replace(year=2014)}
            there["b"] = {**there["b"], "count": 9}
        del rows["b"]
        rows["a"] = {**rows["a"], "carrier": "AA", "at": AT.replace(year=2015)}
        with ms.open(tmp_path / "two", peers=one.addresses) as two:
            there = two.space("lab")
            there.wait(here.version, timeout=20)
            here.wait(there.version, timeout=20)
            merged = {**FULL, "count": 3, "carrier": "AA", "at": AT.replace(year=2015)}
            assert rows["a"] == there.table("rows")["a"] == merged and here.digest == there.digest
            assert rows["b"] == {**NONE, "count": 9}, "a delete takes what it has seen"
            conflict, = here.conflicts()
            assert conflict.key == ("a", "at")
            assert conflict.values == [AT.replace(year=2014), AT.replace(year=2015)]
            conflict.resolve(AT)
            assert rows["a"]["at"] == AT and not list(here.conflicts())


def test_more_rows_than_a_transaction_holds(space):
    """A row is never split across transactions, and each column counts toward the limits."""
    rows = space.table("rows", {"a": int, "b": int, "text": str}, by_column=True)
    before = space.snapshot().cursor
    rows.update((f"{i:05}", (i, i, "x" * (i % 3))) for i in range(25000))
    assert len(rows) == 25000 and rows["24999"] == {"a": 24999, "b": 24999, "text": ""}
    rows.update((f"big {i}", (1, 2, str(i) * (1 << 20))) for i in range(10))
    versions = {}
    for event in rows.watch(since=before):
        if event.table == "rows":
            versions.setdefault(event.key[0], set()).add(event.version)
            if event.key[0] == "big 9" and event.key[1] == "text":
                break
    assert len(versions) == 25010 and all(len(one) == 1 for one in versions.values())
    assert len(set.union(*versions.values())) >= 4


def test_it_stays_by_column(space, run):
    rows = space.table("rows", {"x": int}, by_column=True)
    rows["a"] = {"x": 1}
    assert space.table("rows", {"x": int, "y": str})["a"] == {"x": 1, "y": None}
    assert pickle.loads(pickle.dumps(rows))["a"] == {"x": 1, "y": None}
    space.table("packed", {"x": int})
    space.maps("maps")["m"] = {"x": 1}
    for call, error, words in (
            (lambda: space.table("packed", by_column=True), ms.WrongType, "as table"),
            (lambda: space.table("maps", {"x": int}, by_column=True), ms.WrongType, "as maps"),
            (lambda: space.table("maps"), ms.WrongType, "space.maps"),
            (lambda: space.table("new", by_column=True), ms.Invalid, "schema"),
            (lambda: space.table("new", {"x": int}, by_column=True, merge="max"), ms.Invalid,
             "last writer"),
            (lambda: rows.put("a", {}, if_absent=True), ms.Unsupported, "packed"),
            (lambda: rows.entry("a"), ms.Unsupported, "conflicts"),
            (lambda: rows.put("a", {"z": 1}), ValueError, "no column"),
            (lambda: rows.put(("a", "b"), {"x": 1}), TypeError, "one str")):
        with pytest.raises(error, match=words):
            call()
    assert "new" not in space.tables() and dict(space.maps("maps")["m"]) == {"x": 1}


def test_its_past(space):
    rows = space.table("rows", {"x": int, "at": datetime}, by_column=True)
    rows["a"] = {"x": 1, "at": AT}
    before = space.version
    rows["a"] = {"x": 2, "at": AT}
    assert [[(op.key, op.value) for op in change.ops] for change in rows.history("a")] == [
        [(("a", "x"), 2)], [(("a", "at"), AT), (("a", "x"), 1)]]
    assert len(list(rows.history(("a", "at")))) == 1
    with space.at(before) as then:
        assert dict(then["rows"]) == {"a": {"x": 1, "at": AT}} and rows["a"]["x"] == 2
