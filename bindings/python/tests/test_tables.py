# SPDX-License-Identifier: Apache-2.0
"""Tables, transactions, rows and errors on a single node."""

import math
import struct
import warnings
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone, UTC

import pytest

import meshsync as ms
from meshsync import _core, _errors, _values

VALUES = [None, True, False, 0, -1, 127, 128, 65535, 2**31, 2**63 - 1, -2**63, -33, -129, -32769,
          0.5, -0.0, float("inf"), "", "text", "ü" * 40, b"", b"\0\xff" * 200, [], {},
          [1, [2, [3]]], {"b": 1, "a": {"z": None, "y": [1.5, "x", b"y"]}},
          {f"key {i}": i for i in range(70)}, list(range(70000)),
          datetime(2013, 1, 1, 10, 5, tzinfo=UTC), datetime(1969, 1, 1, 1, 1, 1, 1,
                                                                     tzinfo=UTC),
          [datetime(2030, 5, 6, 7, 8, 9, 123456, tzinfo=UTC)]]


def test_values_come_back_as_they_were(space):
    table = space.table("values")
    table.update({f"{i:03}": value for i, value in enumerate(VALUES)})
    got = list(table.values())
    assert got == VALUES
    assert [type(value) for value in got] == [type(value) for value in VALUES]
    table["nan"] = math.nan
    assert math.isnan(table["nan"])
    table["tuple"] = (1, 2)
    assert table["tuple"] == [1, 2]


def test_what_cannot_be_stored_says_so(space):
    table = space.table("values")
    deep = []
    for _ in range(40):
        deep = [deep]
    for value, error, words in (
            (2**63, OverflowError, "64 bits"), (object(), TypeError, "cannot be stored"),
            ({1: 2}, TypeError, "are str"), (datetime(2020, 1, 1), ValueError, "no time zone"),
            (deep, ValueError, "deep"), (b"x" * (5 << 20), ms.Limit, "limit"),
            ("\ud800", UnicodeEncodeError, "surrogates"), ([object()], TypeError, "stored")):
        with pytest.raises(error, match=words):
            table["x"] = value
    assert "x" not in table


def test_a_table_is_a_mapping(space):
    table = space.table("notes")
    table.update(a=1, b=2, c=3)
    assert dict(table) == {"a": 1, "b": 2, "c": 3} == table
    assert len(table) == 3 and "b" in table and "x" not in table
    assert table.get("x") is None and table.get("x", 5) == 5
    assert table.pop("b") == 2 and table.setdefault("d", 4) == 4
    del table["a"]
    with pytest.raises(KeyError):
        del table["a"]
    assert list(table) == ["c", "d"]
    table.clear()
    assert not table and list(table.items()) == []


def test_ranges_of_keys(space):
    table = space.table("notes")
    table.update((key, key.upper()) for key in ("a/1", "a/2", "b/1", "b/2", "c"))
    assert list(table.keys(prefix="b/")) == ["b/1", "b/2"]
    assert list(table.keys(start="a/2", stop="b/2")) == ["a/2", "b/1"]
    assert list(table.items(reverse=True, limit=2)) == [("c", "C"), ("b/2", "B/2")]
    assert list(table.values(prefix="a")) == ["A/1", "A/2"]
    assert len(table.keys(prefix="b/")) == 2 and "c" not in table.keys(prefix="b/")
    table[b"\xff\0"] = 1
    assert table[list(table)[-1]] == 1, "keys that are no text come back as they went in"


def test_transactions_are_whole(space):
    notes, served = space.table("notes"), space.counters("served")
    with space.txn() as outer:
        notes["a"] = 1
        with space.txn() as inner:
            notes["b"] = 2
            served.add("model", 3)
        assert inner.version is None and notes["b"] == 2 and served["model"] == 3
        assert space.snapshot()["notes"].get("a") is None, "nobody else sees it yet"
    assert dict(notes) == {"a": 1, "b": 2} and outer.version == space.version
    with pytest.raises(ZeroDivisionError):
        with space.txn():
            notes["a"] = 5
            1 / 0
    assert notes["a"] == 1
    with space.txn():
        assert notes["a"] == 1
        with pytest.raises(ms.WrongState, match="open it before"):
            space.table("new")


def test_conditions(space):
    notes = space.table("notes")
    assert notes.put("a", 1, if_absent=True)
    with pytest.raises(ms.Conflict):
        notes.put("a", 2, if_absent=True)
    seen = notes.entry("a")
    assert seen.value == 1 and seen.values == [1]
    notes.put("a", seen.value + 1, if_seen=seen)
    with pytest.raises(ms.Conflict):
        notes.put("a", seen.value + 1, if_seen=seen)
    assert notes["a"] == 2 and notes.entry("x").value is None


def test_more_than_a_transaction_holds(space):
    table = space.table("many")
    table.update((f"{i:06}", i) for i in range(70000))
    assert len(table) == 70000 and table["069999"] == 69999
    table.update((f"big {i}", b"x" * (1 << 20)) for i in range(12))
    assert len(table.keys(prefix="big")) == 12
    with pytest.raises(ms.Limit), space.txn():
        table.update((f"{i:06}", -i) for i in range(70000))
    assert table["000001"] == 1, "a transaction of the caller's is whole, or not at all"
    for pairs in ([("a",)], [5], ["abc"]):
        with pytest.raises(TypeError, match="no pair"):
            table.update(pairs)
    table.update(["ab", ["c", 5]], d=6)
    assert [table[key] for key in "acd"] == ["b", 5, 6]


def test_a_scan_goes_on_behind_a_value_that_fails(space, monkeypatch):
    """Scans read ahead, but raise an entry's error only when iteration reaches that entry."""
    table = space.table("notes")
    table.update((f"{i:02}", i) for i in range(40))
    monkeypatch.setattr(_values, "_time_bytes", lambda value: struct.pack(">Iq", 0, 1 << 40))
    table["20"] = datetime(2030, 1, 1, tzinfo=UTC)
    seen = []
    scan = iter(table.values())
    for i in range(40):
        if i == 20:
            with pytest.raises(OverflowError):
                next(scan)
        else:
            seen.append(next(scan))
    assert seen == [i for i in range(40) if i != 20] and list(scan) == []
    with space.txn():
        scan = iter(table)
        assert next(scan) == "00"
        table["00x"] = 1
        assert next(scan) == "00x"


def test_counters_sets_and_maps(space):
    served = space.counters("served")
    served.add("model", 2)
    served.add("model", -1)
    assert served["model"] == 1 and served["other"] == 0 and dict(served) == {"model": 1}
    with pytest.raises(TypeError, match="add"):
        served["model"] += 1
    tags = space.sets("tags")["img-1"]
    tags.add("cat")
    tags |= {"dog", "bird"}
    tags.discard("bird")
    assert tags == {"cat", "dog"} and "cat" in tags and len(tags) == 2
    assert "cat" not in space.sets("tags")["img-2"]
    docs = space.maps("docs")
    docs["a"] = {"title": "x", "size": {"w": 1, "h": 2}}
    docs["a"]["size"]["w"] = 5
    del docs["a"]["title"]
    assert docs["a"].plain() == {"size": {"w": 5, "h": 2}}
    assert space.tables() == {"served": "counters", "tags": "sets", "docs": "maps"}
    with pytest.raises(ms.WrongType, match=r"space.sets\('tags'\)"):
        space.table("tags")


def test_rows(space):
    rows = space.table("rows", {"delay": "f4", "count": int, "carrier": str, "late": bool,
                                "at": datetime, "small": "i1", "raw": bytes})
    at = datetime(2013, 1, 1, 10, tzinfo=timezone(timedelta(hours=-5)))
    rows["a"] = {"delay": 1.5, "count": 2, "carrier": "UA", "late": True, "at": at, "small": -5,
                 "raw": b"x"}
    rows["b"] = (None, None, "AA", False, None, None, None)
    rows["c"] = {"delay": 3}
    assert rows["a"]["at"] == at and rows["a"]["small"] == -5
    assert rows["b"] == {"delay": None, "count": None, "carrier": "AA", "late": False, "at": None,
                         "small": None, "raw": None}
    for row, error, words in (({"dely": 1}, ValueError, "no column 'dely'"),
                              ({"small": 300}, OverflowError, "does not fit into i1"),
                              ({"carrier": 5}, TypeError, "carrier.*5 does not fit str"),
                              ({"count": 1.5}, TypeError, "column count"),
                              ({"delay": "x"}, TypeError, "column delay"),
                              ((1, 2), TypeError, "all 7 columns"), (5, TypeError, "has rows")):
        with pytest.raises(error, match=words):
            rows["x"] = row
    assert _core.unpack(_core.pack([1, "a"])) == [1, "a"]
    # Opening without a schema uses the stored one, and new columns are added.
    assert space.table("rows")["a"] == rows["a"]
    more = space.table("rows", {**dict(rows.columns_kinds), "new": "u2"})
    assert more["a"]["new"] is None
    with pytest.raises(ms.WrongType, match="count"):
        space.table("rows", {"count": str})


def test_merge_functions(node):
    space = node.space("lab")

    @node.merge("union", version=2)
    def union(values):
        return sorted({item for value in values for item in value})

    assert union([["b"], ["a"]]) == ["a", "b"]
    labels = space.table("labels", merge="union")
    labels["a"] = ["x"]
    assert labels["a"] == ["x"]
    assert space.table("every", merge="all").get("x") is None
    space.table("every")["a"] = 1
    assert space.table("every")["a"] == [1]
    with pytest.raises(ms.MergeMissing, match="node.merge"):
        space.table("labels", merge="other")


def test_every_status_has_a_class():
    for name, number in _core.statuses().items():
        error = _errors.of_status(number, name, 0, "words")
        assert error.code == number and error.name == name and "words" in str(error)
        assert isinstance(error, ms.Error)
    full = _errors.of_status(-102, "MESHSYNC_E_DISK_FULL", 28, "no room")
    assert isinstance(full, OSError) and full.errno == 28


def test_opening(tmp_path):
    with ms.open(tmp_path / "a", network=False, store_bytes_max="1GiB") as node:
        assert ms.open(tmp_path / "a") is node
        node.space("lab").table("notes")["a"] = 1
        node.backup(tmp_path / "copy")
    with pytest.raises(ms.Invalid, match="store_bytes_max"):
        ms.open(tmp_path / "a", store_bytes_max="much")
    with pytest.raises(ms.NotFound, match="nonsense"):
        ms.open(tmp_path / "a", nonsense=1)
    ms.restore(str(tmp_path / "copy"), str(tmp_path / "b"))
    with ms.open(tmp_path / "b", network=False) as again:
        assert again.space("lab").table("notes")["a"] == 1
        assert "hides" not in repr(again) and again.spaces() == ["lab"]


def test_snapshots_stay(space):
    notes = space.table("notes")
    notes["a"] = 1
    with space.snapshot() as then:
        digest = space.digest
        notes["a"] = 2
        assert then["notes"]["a"] == 1 and notes["a"] == 2
        assert then.digest == digest != space.digest and then.version != space.version
        with pytest.raises(ms.ReadOnly):
            then["notes"]["a"] = 3
        with pytest.raises(ms.NotFound, match="it has notes"):
            then["nots"]


def test_many_single_puts_are_told_of_once(space):
    notes = space.table("notes")
    with warnings.catch_warnings(record=True) as told:
        warnings.simplefilter("always")
        with ThreadPoolExecutor(32) as threads:  # Concurrent writes share disk syncs.
            list(threads.map(notes.put, map(str, range(1100)), range(1100), chunksize=1))
    assert len([one for one in told if "table.update()" in str(one.message)]) == 1


def test_clear_is_one_commit_for_every_type(node, space):
    keys = [f"k{number}" for number in range(50)]
    maps, nested, sets, texts = space.maps("m"), space.maps("n"), space.sets("s"), space.texts("t")
    nested["other"], nested["one"] = {"k1": 1}, {key: {"deep": 1} for key in keys}
    sets["other"].add("k1")
    with space.txn():
        for key in keys:
            maps[key], texts[key] = {"field": 1}, "two words"
            sets["one"].add(key)
    for filled in (maps, nested["one"], sets["one"], texts):
        assert len(filled) == len(keys)
        before = node.stats()["commits"]
        filled.clear()
        assert (list(filled), node.stats()["commits"] - before) == ([], 1)
    assert (nested["other"].plain(), set(sets["other"])) == ({"k1": 1}, {"k1"})
    texts["k1"] = "again"
    assert dict(texts) == {"k1": "again"}
