# SPDX-License-Identifier: Apache-2.0
"""TTLs, history retention, and guards against mass deletion."""

import math
import time
from datetime import UTC, datetime, timedelta

import pytest

import meshsync as ms

HOUR = timedelta(hours=1)


def ends_in(due, span):
    return timedelta(0) <= datetime.now(UTC) + span - due + timedelta(seconds=1) < HOUR / 4


def until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_a_value_ends_at_both_nodes(pair):
    here, there = pair
    seen = here.table("seen")
    seen.put("short", 1, ttl=0.2)
    there.wait(seen.put("long", [2], ttl=HOUR))
    other = there.table("seen")
    assert other.due("long") == seen.due("long") and ends_in(seen.due("long"), HOUR)
    until(lambda: "short" not in other)
    assert (dict(other), len(other)) == ({"long": [2]}, 1)
    with pytest.raises(ms.NotFound):
        other.due("short")
    until(lambda: next(other.history("short")).why == "expired")
    assert other.put("short", 3, if_absent=True) and other.due("short") is None


def test_the_innermost_word_counts(space):
    table, maps = space.table("t"), space.maps("m")
    space.set_policy("t", ttl=HOUR)
    with space.txn(ttl=2 * HOUR):
        assert table.put("own", 1, ttl=3 * HOUR) is None
        table.put("never", 1, ttl=math.inf)
        table["txn"] = 1
        maps["k"]["f"] = 1
    table["policy"] = 1
    assert table.due("never") is None and ends_in(maps["k"].due("f"), 2 * HOUR)
    for key, hours in (("policy", 1), ("txn", 2), ("own", 3)):
        assert ends_in(table.due(key), hours * HOUR)


def test_rows_end_and_their_schema_stays(space):
    with space.txn(ttl=0.001):
        space.table("rows", {"n": "i4"})
    rows = space.table("rows", {"n": "i4"})
    rows.load([{"id": "a", "n": 1}], "id", ttl=HOUR)
    rows.load([{"id": "b", "n": 2}], "id", ttl=0.001)
    with space.txn(ttl=0.001):
        space.table("other", {"n": "i4"})
    until(lambda: "b" not in rows)
    time.sleep(0.01)
    assert space.table("other").columns_kinds == (("n", "i4"),)
    assert list(rows.columns()["n"]) == [1] and ends_in(rows.due("a"), HOUR)


def test_a_row_by_column_ends_as_a_whole(space):
    rows = space.table("rows", {"a": "i4", "b": "i4"}, by_column=True)
    rows["k"] = {"a": 1, "b": 1}
    rows.put("k", {"a": 1, "b": 2}, ttl=HOUR)
    assert ends_in(rows.due(("k", "a")), HOUR) and ends_in(rows.due("k"), HOUR)
    rows["k"] = {"a": 1, "b": 3}
    assert rows.due(("k", "a")) is None and rows.due("k") is None
    space.set_policy("rows", ttl=0.05)
    rows["k"] = {"a": 1, "b": 3}
    until(lambda: "k" not in rows)


def test_a_frozen_table_is_named_by_the_rows_that_are_left(tmp_path):
    with ms.open(tmp_path / "node", network=False) as node:
        rows = node.space("lab").table("rows", {"n": "i4"})
        rows["stays"] = {"n": 1}
        rows.put("ends", {"n": 2}, ttl=2)
        with rows.space.snapshot() as now:
            before = now.freeze("rows")
    with ms.open(tmp_path / "node", read_only=True) as node:  # Nobody deletes meanwhile.
        space = node.space("lab")
        until(lambda: "ends" not in space.table("rows"))
        with space.snapshot() as now:
            after = now.freeze("rows")
    assert list(after["n"]) == [1]
    assert before.digest != after.digest or before.rows == 1  # It may already have expired.


def test_a_guard_refuses_what_is_not_meant(space):
    table = space.table("t")
    table.update((str(i), i) for i in range(10))
    space.set_policy("t", guard_keys=3)
    with pytest.raises(ms.Refused, match="10 of 10"):
        table.clear()
    with pytest.raises(ms.WrongState, match="outer"), space.txn(), space.txn(mass=True):
        pass
    with space.txn(mass=True):
        table.clear()
    assert len(table) == 0


def test_a_policy_changes_by_its_parts(space):
    space.table("t")
    assert space.policy("t") == ms.Policy(None, 0, 0)
    space.set_policy("t", guard_keys=5, guard_percent=20)
    space.set_policy("t", ttl=90)
    space.set_policy("t", guard_keys=6)
    assert space.policy("t") == (timedelta(seconds=90), 6, 20)
    space.set_policy("t", ttl=math.inf, guard_keys=0)
    assert space.policy("t") == (None, 0, 0)


def test_tables_keep_histories_of_their_own(space):
    audit, samples = space.table("audit"), space.table("samples")
    space.set_policy("audit", history="all")
    space.set_policy("samples", history=HOUR, guard_keys=5)
    space.set_policy("samples", ttl=HOUR)
    assert [space.policy(name).history for name in ("audit", "samples")] == ["all", HOUR]
    space.set_policy("samples", history="live")
    versions = []
    for number in range(4):
        audit["k"] = number
        versions.append(samples.put("k", number))
    assert space.compact().changes > 0
    with space.at(versions[1]) as then:
        assert then["audit"]["k"] == 1
        with pytest.raises(ms.Forgotten):
            then["samples"]["k"]


@pytest.mark.parametrize("wrong", [{"history": 0}, {"history": "some"},
                                   {"ttl": 0}, {"ttl": -1}, {"ttl": math.nan}, {"ttl": True},
                                   {"guard_keys": -1}, {"guard_percent": 10},
                                   {"guard_keys": 1, "guard_percent": 100}])
def test_a_wrong_policy_is_named(space, wrong):
    space.table("t")
    with pytest.raises(ms.Invalid, match=list(wrong)[-1]):
        space.set_policy("t", **wrong)


def test_only_values_that_are_put_end(space):
    space.counters("hits")
    with pytest.raises(ms.WrongType, match="registers and maps"):
        space.set_policy("hits", ttl=HOUR)
    with pytest.raises(ms.NotFound):
        space.set_policy("none", ttl=HOUR)
