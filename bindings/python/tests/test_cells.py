# SPDX-License-Identifier: Apache-2.0
"""In a space of version 4, concurrent edits of one row merge by cell, on every route."""

import contextlib
import tarfile
import threading
from pathlib import Path

import pytest

import meshsync as ms

SCHEMA = {"a": int, "b": int, "c": str, "d": "list[str]"}
FIRST = {"a": 0, "b": 0, "c": "", "d": []}
YEAR = 365 * 86400


@pytest.fixture
def sites(tmp_path, exchange):
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(ms.open(tmp_path / name, network=False)) for name in "abc"]
        first = nodes[0].space("lab", version=4)
        spaces = [first, *(node.join(first.invite()) for node in nodes[1:])]
        exchange(*spaces)
        yield spaces


@pytest.fixture
def tables(sites, exchange):
    sites[0].table("t", SCHEMA)["k"] = FIRST
    exchange(*sites)
    return [space.table("t") for space in sites]


def listed(space):
    return {one.key: {name: sorted(values, key=repr) for name, values in one.cells.items()}
            for one in space.conflicts()}


def test_edits_of_different_cells_merge(sites, tables, exchange):
    before = sites[0].version
    tables[0].patch("k", {"a": 1})
    tables[1]["k"] = {**FIRST, "b": 2}
    tables[2].update({"k": {**FIRST, "d": ["x"]}})
    exchange(*sites)
    merged = {"a": 1, "b": 2, "c": "", "d": ["x"]}
    for space, table in zip(sites, tables):
        assert table["k"] == merged and dict(table.items()) == {"k": merged}
        assert listed(space) == {}
    sites[0].tag("met")
    assert [(one.before, one.after) for one in sites[0].diff(before)] == [(FIRST, merged)]
    tables[1].patch("k", {"c": "later"})
    exchange(*sites)
    assert tables[0]["k"] == {**merged, "c": "later"}
    assert sites[2].at("met")["t"]["k"] == merged


def test_a_conflict_stays_listed_until_its_cell_is_written(sites, tables, exchange):
    tables[0].patch("k", {"a": 1, "b": 5})
    tables[1].patch("k", {"a": None, "b": 5})
    tables[2].patch("k", {"c": "x"})
    exchange(*sites)
    shown = tables[0]["k"]
    assert listed(sites[0]) == {"k": {"a": [1, None]}}
    assert {one.device for one in next(sites[0].conflicts()).siblings} == {
        sites[0].node.id, sites[1].node.id}
    tables[2].patch("k", {"c": "y"})
    tables[2]["k"] = {**shown, "c": "z"}
    exchange(*sites)
    assert tables[0]["k"] == {**shown, "c": "z"}
    assert listed(sites[0]) == {"k": {"a": [1, None]}}
    assert tables[0].load([{"key": "k", **shown, "c": "z"}]).unchanged == 1
    tables[0].patch("k", {"a": shown["a"]})
    assert listed(sites[0]) == {}


def test_resolving_writes_the_cells_in_conflict(sites, tables, exchange):
    tables[0].patch("k", {"a": 1})
    tables[1].patch("k", {"a": 2})
    exchange(*sites)
    conflict, = sites[0].conflicts()
    conflict.resolve(conflict.values[-1])
    tables[2].patch("k", {"b": 3})
    exchange(*sites)
    assert tables[1]["k"] == {**conflict.values[-1], "b": 3}
    assert listed(sites[1]) == {}


def test_a_write_with_an_old_context_hides_nothing(sites, tables, exchange):
    tables[0].patch("k", {"a": 1})
    tables[1].patch("k", {"a": 2})
    exchange(*sites)
    conflict, = sites[0].conflicts()
    tables[0].patch("k", {"b": 7})
    tables[0].patch("k", {"c": "x"})
    conflict.resolve({**FIRST, "a": 3, "b": 5})
    assert listed(sites[0])["k"]["b"] == [5, 7]


@pytest.mark.parametrize(("later", "conflicts"), [
    ([{"b": 7}, {"c": "x"}], set()),
    ([{"b": 7}, {"a": 9}], {"a"}),
    ([{"b": 7}, {"b": 8}], {"a", "b"}),
])
def test_resolving_keeps_later_edits_of_other_cells(sites, tables, exchange, later, conflicts):
    tables[0].patch("k", {"a": 1})
    tables[1].patch("k", {"a": 2})
    exchange(*sites)
    conflict, = sites[0].conflicts()
    for table, cells in zip(tables[1:], later):
        table.patch("k", cells)
    exchange(*sites)
    shown = tables[0]["k"]
    conflict.resolve({**FIRST, "a": 3})
    exchange(*sites)
    assert tables[1]["k"] == {**shown, "a": 3}
    assert set(listed(sites[1]).get("k", ())) == conflicts


def test_resolving_restores_a_row_that_was_deleted_since(sites, tables, exchange):
    tables[0].patch("k", {"a": 1})
    tables[1].patch("k", {"a": 2})
    exchange(*sites)
    conflict, = sites[0].conflicts()
    del tables[0]["k"]
    conflict.resolve({**FIRST, "a": 3})
    assert tables[0]["k"] == {**FIRST, "a": 3}


@pytest.mark.parametrize("options", [{}, {"by_column": True}])
def test_a_delete_against_an_edit_keeps_the_whole_row(sites, exchange, options):
    sites[0].table("t", SCHEMA, **options)["k"] = {**FIRST, "b": 9}
    exchange(*sites)
    del sites[0].table("t", SCHEMA, **options)["k"]
    sites[1].table("t").patch("k", {"a": 1})
    exchange(*sites)
    assert sites[0].table("t")["k"] == {**FIRST, "a": 1, "b": 9}


def test_sites_add_different_columns(sites, tables, exchange):
    sites[0].table("t", {**SCHEMA, "x": int}).patch("k", {"x": 1})
    sites[1].table("t", {**SCHEMA, "y": str}).patch("k", {"y": "new"})
    exchange(*sites)
    merged = {**FIRST, "x": 1, "y": "new"}
    assert sites[2].table("t")["k"] == merged and listed(sites[2]) == {}
    sites[2].table("t", {"a": int}).patch("k", {"a": 4})
    exchange(*sites)
    assert sites[0].table("t")["k"] == {**merged, "a": 4}


def test_a_cleared_cell_stays_cleared_under_a_narrower_schema(sites, exchange):
    sites[0].table("t", SCHEMA)["k"] = {"a": 0, "b": 1}
    exchange(*sites)
    sites[0].table("t").patch("k", {"b": None})
    sites[0].table("t", {"a": int}).patch("k", {"a": 1})
    sites[1].table("t").patch("k", {"c": "x"})
    exchange(*sites)
    assert sites[2].table("t")["k"] == {"a": 1, "b": None, "c": "x", "d": None}
    assert listed(sites[2]) == {}


def test_a_dropped_column_has_no_conflict(sites, tables, exchange):
    tables[0].patch("k", {"a": 1})
    tables[1].patch("k", {"a": 2})
    exchange(*sites)
    tables[0].drop_column("a")
    assert list(sites[0].conflicts()) == []


def test_the_writes_of_one_transaction_count_together(sites, tables, exchange):
    with sites[0].txn():
        tables[0].patch("k", {"a": 1})
        tables[0].patch("k", {"b": 2})
    tables[1].patch("k", {"c": "x"})
    exchange(*sites)
    assert tables[2]["k"] == {"a": 1, "b": 2, "c": "x", "d": []} and listed(sites[2]) == {}


def test_a_commit_that_is_repeated_keeps_both_edits(sites, tables, exchange):
    with sites[0].txn():
        tables[0].patch("k", {"a": 0})
        other = threading.Thread(target=sites[0].table("t").patch, args=("k", {"b": 2}))
        other.start()
        other.join()
    tables[1].patch("k", {"a": 5})
    exchange(*sites)
    assert tables[2]["k"]["b"] == 2 and listed(sites[2]) == {"k": {"a": [0, 5]}}


def test_the_expiry_time_merges_like_a_cell(sites, exchange):
    sites[0].table("t", SCHEMA).put("k", FIRST, ttl=YEAR)
    exchange(*sites)
    tables = [space.table("t") for space in sites]
    tables[0].put("k", FIRST, ttl=3 * YEAR)
    renewed = tables[0].due("k")
    tables[1].patch("k", {"a": 1})
    exchange(*sites)
    tables[2].patch("k", {"b": 2})
    assert tables[2].due("k") == renewed and tables[2]["k"] == {**FIRST, "a": 1, "b": 2}
    exchange(*sites)
    tables[0]["k"] = tables[0]["k"]
    tables[1].put("k", tables[1]["k"], ttl=YEAR)
    exchange(*sites)
    with pytest.raises(ms.WrongState, match="with and without an expiry"):
        tables[2].patch("k", {"c": "x"})


@pytest.mark.parametrize("schema", [SCHEMA, {"a": int}])
def test_patches_that_create_one_row_merge(sites, exchange, schema):
    sites[0].table("t", schema)["other"] = {"a": 0}
    exchange(*sites)
    sites[0].table("t").patch("k", {"a": 1})
    sites[1].table("t", SCHEMA).patch("k", {"b": 2})
    with sites[2].txn():
        sites[2].table("t", SCHEMA).patch("k", {"c": "x"})
        sites[2].table("t", SCHEMA).patch("k", {"d": []})
    exchange(*sites)
    assert sites[0].table("t")["k"] == {"a": 1, "b": 2, "c": "x", "d": []}
    assert listed(sites[0]) == {}


def test_patches_that_create_one_dict_merge(sites, exchange):
    sites[0].table("t")["other"] = {"a": 0}
    exchange(*sites)
    sites[0].table("t").patch("k", {"a": 1})
    sites[1].table("t").patch("k", {"b": 2})
    exchange(*sites)
    assert sites[0].table("t")["k"] == {"a": 1, "b": 2} and listed(sites[0]) == {}


def test_whole_row_views_do_not_merge(sites, exchange):
    sites[0].table("t", SCHEMA, merge="all")["k"] = FIRST
    exchange(*sites)
    sites[0].table("t").patch("k", {"a": 1})
    sites[1].table("t").patch("k", {"b": 2})
    exchange(*sites)
    assert sorted((row["a"], row["b"]) for row in sites[2].table("t")["k"]) == [(0, 2), (1, 0)]


def test_a_merge_that_breaks_the_rules_is_a_conflict(sites, tables, exchange):
    both = {"properties": {"a": {"const": 1}, "b": {"const": 1}}, "required": ["a", "b"]}
    sites[0].set_rules("t", {"not": both})
    exchange(*sites)
    tables[0].patch("k", {"a": 1})
    tables[1].patch("k", {"b": 1})
    exchange(*sites)
    assert tables[2]["k"] in ({**FIRST, "a": 1}, {**FIRST, "b": 1})
    assert listed(sites[2]) == {"k": {"a": [0, 1], "b": [0, 1]}}
    with pytest.raises(ms.Refused):
        tables[2].patch("k", {"c": "x"})
    tables[2].patch("k", {"a": 2})
    assert tables[2]["k"] == {**FIRST, "a": 2, "b": 1} and listed(sites[2]) == {}


def test_a_patch_keeps_the_good_cells_of_a_quarantined_edit(sites, tables, exchange):
    tables[1].patch("k", {"b": 200})
    tables[1].patch("k", {"c": "good"})
    sites[0].set_rules("t", {"properties": {"b": {"maximum": 9}}})
    tables[0].patch("k", {"a": 1})
    exchange(*sites)
    assert tables[0]["k"] == {**FIRST, "a": 1}
    with pytest.raises(ms.Refused, match="b 200"):
        tables[0].patch("k", {"a": 2})
    tables[0].patch("k", {"b": 9})
    assert tables[0]["k"] == {**FIRST, "a": 1, "b": 9, "c": "good"}
    assert sites[0].quarantine("t") == [] and listed(sites[0]) == {}


def test_a_watch_delivers_merged_rows(sites, tables, exchange):
    with tables[0].watch() as watch:
        tables[0].patch("k", {"a": 1})
        cursor = next(watch).cursor
    tables[1].patch("k", {"b": 2})
    exchange(sites[0], sites[1])
    del tables[2]["k"]
    exchange(*sites)
    with tables[0].watch(since=cursor) as watch:
        assert [next(watch).value, next(watch).value] == [{**FIRST, "a": 1, "b": 2}] * 2


@pytest.mark.parametrize("route", ["items", "batches", "keys"])
def test_a_scan_does_not_keep_its_merged_rows(sites, exchange, route):
    size = 10000
    rows = {f"{n:03}": {**FIRST, "c": str(n).ljust(size)} for n in range(200)}
    sites[0].table("t", SCHEMA).update(rows)
    exchange(*sites[:2])
    for space, cells in zip(sites, ({"a": 1}, {"b": 2})):
        with space.txn():
            for key in rows:
                space.table("t").patch(key, cells)
    exchange(*sites[:2])
    path = sites[0].node.path
    sites[0].node.close()
    # A reader has no background work that could take memory.
    with ms.open(path, read_only=True) as node, node.space("lab").snapshot() as snapshot:
        table = snapshot["t"]
        used = [node.stats()["memory_bytes"]]
        if route == "items":
            assert dict(table.items()) == {key: {**row, "a": 1, "b": 2}
                                           for key, row in rows.items()}
        elif route == "keys":
            assert len(table) == len(rows) and list(table) == list(rows)
        else:
            for batch in table.batches(10, names=["a", "b"]):
                assert [list(batch[name]) for name in "ab"] == [[1] * 10, [2] * 10]
                used.append(node.stats()["memory_bytes"])
        assert max(*used, node.stats()["memory_bytes"]) - used[0] < len(rows) * size / 2


def test_a_patch_that_always_loses_gives_up(tables, monkeypatch):
    attempts = []

    def lose(*arguments):
        attempts.append(arguments)
        assert len(attempts) <= 1000
        raise ms.Conflict("the row has changed")

    monkeypatch.setattr(type(tables[0]), "_patch", lose)
    with pytest.raises(ms.Conflict):
        tables[0].patch("k", {"a": 1})
    assert len(attempts) == 1000


def test_an_upgrade_merges_the_existing_conflicts(tmp_path, exchange):
    with (ms.open(tmp_path / "a", network=False) as a, ms.open(tmp_path / "b", network=False) as b):
        here = a.space("lab", version=2)
        there = b.join(here.invite())
        here.table("t", SCHEMA).update({"k": FIRST, "both": FIRST})
        exchange(here, there)
        for key, column in ("k", "b"), ("both", "a"):
            here.table("t").patch(key, {"a": 1})
            there.table("t").patch(key, {column: 2})
        exchange(here, there)
        here.upgrade(version=4)
        there.table("t").patch("k", {"c": "late"})  # It has not learned of the upgrade.
        here.table("t").patch("both", {"c": "x"})
        assert here.table("t")["k"] == {**FIRST, "a": 1, "b": 2}
        assert listed(here) == {"both": {"a": [1, 2]}}
        exchange(here, there)
        assert there.info()["space_version"] == 4
        assert listed(there)["k"] == {"c": ["", "late"]}


@pytest.mark.parametrize("name", ["created", "upgraded"])
def test_kept_stamps_are_read(tmp_path, name):
    with tarfile.open(Path(__file__).parents[3] / "tests/vectors/cells-1.tar.xz") as archive:
        archive.extractall(tmp_path)
    with ms.open(tmp_path / "node", network=False) as node:
        space = node.space(name, create=False)
        for table in space.table("t"), space.at("met")["t"]:
            assert {key: tuple(row[name] for name in "abcd") for key, row in table.items()} == {
                "merged": (1, "x", None, None), "hidden": (2, "y", None, None),
                "wider": (0, "", 3, 4)}
        assert listed(space) == {"hidden": {"a": [1, 2]}}


def test_equal_inserts_are_no_conflict(sites, tables, exchange):
    for table, last in zip(tables, (0, 0, 1)):
        table.load([{"key": "same", **FIRST}, {"key": "differs", **FIRST, "a": last}])
    exchange(*sites)
    assert [listed(space) for space in sites] == [{"differs": {"a": [0, 1]}}] * 3


def test_resolving_keeps_the_expiry_time(sites, tables, exchange):
    tables[0].put("k", FIRST, ttl=YEAR)
    due = tables[0].due("k")
    exchange(*sites)
    for value, table in enumerate(tables[:2], 1):
        table.patch("k", {"a": value})
    exchange(*sites)
    (conflict,) = sites[2].conflicts()
    conflict.resolve(conflict.values[0])
    assert (listed(sites[2]), tables[2].due("k")) == ({}, due)


def test_an_edit_with_erased_cells_is_a_copy(sites, tables, exchange, tmp_path, caplog):
    tables[0].update({"k": {**FIRST, "c": "private"}, "new": FIRST})
    exchange(*sites)
    tables[1].patch("k", {"a": 1})
    del tables[1]["new"]
    tables[1]["new"] = FIRST  # An insert may repeat the erased data.
    sites[0].erase("t", "k", "new")
    sites[1].create_bundle(tmp_path / "late", encrypt=False)
    sites[0].node.apply_bundle(tmp_path / "late")
    with pytest.raises(ms.ErasurePending):
        sites[0].erase()
    assert "erase lab t k" in caplog.text and "erase lab t new" in caplog.text
    sites[0].erase("t", "k", "new")
    sites[0].erase()
    assert "k" not in tables[0]
