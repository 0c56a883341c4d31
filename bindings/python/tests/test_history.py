# SPDX-License-Identifier: Apache-2.0
"""Commit lineage, the history of a key, and reading past versions."""

from datetime import UTC, datetime, timedelta

import pytest

import meshsync as ms


def test_a_key_tells_who_changed_it_and_why(space):
    prices = space.table("prices")
    prices["bread"] = 1200
    with space.txn(why="prices were in cents", job="clean", run="7", inputs=["raw/a", "raw/b"],
                   notes={"ticket": "T-1"}) as txn:
        prices["bread"] = 12
    del prices["bread"]
    gone, changed, first = prices.history("bread")
    assert [op.kind for op in gone.ops] == ["delete"] and gone.why is None
    assert (changed.why, changed.job, changed.run) == ("prices were in cents", "clean", "7")
    assert changed.inputs == ["raw/a", "raw/b"] and changed.notes == {"ticket": "T-1"}
    assert changed.version == txn.version and changed.ops == [ms.Op("put", "bread", 12)]
    assert len(changed.device) == 64 and first.inputs == [] and first.notes == {}
    assert abs(datetime.now(UTC) - first.at) < timedelta(minutes=5)
    assert list(prices.history("never")) == []


def test_a_load_says_why_in_each_of_its_transactions(space):
    rows = space.table("rows", {"n": "i4"})
    frame = [{"id": f"{i:06}", "n": i} for i in range(100_000)]
    assert rows.load(frame, key="id", why="first load", inputs=["raw/a"]) == len(frame)
    first, last = next(rows.history("000000")), next(rows.history("099999"))
    assert first.version != last.version
    assert {(one.why, *one.inputs) for one in (first, last)} == {("first load", "raw/a")}
    with space.txn(why="all"):
        with pytest.raises(ms.WrongState, match="outer"):
            rows.load(frame[:1], key="id", why="a part")


def test_parts_of_sets_and_maps_have_a_history(space):
    tags, people, sums = space.sets("tags"), space.maps("people"), space.counters("sums")
    tags["a"].add("x")
    tags["a"].add("y")
    people["ada"]["born"] = 1815
    sums.add("n", 3)
    assert [change.ops[0].key for change in tags.history("a")] == [("a", "y"), ("a", "x")]
    assert len(list(tags.history(("a", "x")))) == 1
    assert next(people.history(("ada", "born"))).ops[0].value == 1815
    assert next(sums.history("n")).ops == [ms.Op("add", "n", 3)]


def test_rows_by_column_have_a_history(space):
    rows = space.table("wide", {"n": "i4", "at": "time"}, by_column=True)
    rows["a"] = {"n": 1, "at": datetime(2026, 1, 1, tzinfo=UTC)}
    version = space.version
    rows["a"] = {"n": 2, "at": datetime(2026, 1, 1, tzinfo=UTC)}
    del rows["a"]
    newest, changed, first = rows.history("a")
    assert changed.ops == [ms.Op("put", ("a", "n"), 2)] and len(first.ops) == 2
    assert newest.ops[0].kind in ("clear", "delete")
    with space.at(version) as then:
        assert then["wide"]["a"]["n"] == 1


def test_an_earlier_version_reads_as_it_was(space):
    rows = space.table("rows", {"n": "i4"})
    rows.update({f"k{i}": {"n": i} for i in range(100)})
    version = space.version
    rows.update({f"k{i}": {"n": -1} for i in range(50)})
    del rows["k7"]
    with space.at(version) as then:
        assert then.version == version and then.digest == ""
        assert len(then["rows"]) == 100 and then["rows"]["k7"] == {"n": 7}
        assert sum(then["rows"].columns()["n"]) == sum(range(100))
        frozen = then.freeze("rows")
        assert frozen.rows == 100 and frozen["n"].sum() == sum(range(100))
    assert "k7" not in rows
    for year in (2020, 1900):
        with pytest.raises(ms.Invalid, match="before the space was created"):
            space.at(datetime(year, 1, 1, tzinfo=UTC))
    with space.at("2999-01-01") as now:
        assert len(now["rows"]) == 99


def test_mistakes_are_told(space):
    table = space.table("t")
    with pytest.raises(ms.NotFound, match="no tag"):
        space.at("yesterday")
    with pytest.raises(TypeError, match="no version"):
        space.at(1797911852)  # type: ignore[arg-type]
    with pytest.raises(ms.Limit, match="4096"), space.txn(why="x" * 5000):
        table["a"] = 1
    with pytest.raises(ms.WrongState, match="outer"), space.txn():
        with space.txn(why="inside"):
            pass
    assert "a" not in table
    with pytest.raises(TypeError):
        with space.txn(inputs=[1]):  # type: ignore[list-item]
            pass
