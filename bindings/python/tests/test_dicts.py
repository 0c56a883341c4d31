# SPDX-License-Identifier: Apache-2.0
"""Dicts in a table without columns merge by member, as rows do by cell."""

import contextlib
import contextvars
import random
import tarfile
import threading
from datetime import UTC, datetime
from pathlib import Path

import pytest

import meshsync as ms

FIRST = {"label": "cat", "checked": False, "key": 7, "box": {"x": 1}}
YEAR = 365 * 86400


@pytest.fixture
def sites(tmp_path, exchange):
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(ms.open(tmp_path / name, network=False)) for name in "abc"]
        first = nodes[0].space("lab")
        spaces = [first, *(node.join(first.invite()) for node in nodes[1:])]
        exchange(*spaces)
        yield spaces


@pytest.fixture
def tables(sites, exchange):
    sites[0].table("t")["k"] = FIRST
    exchange(*sites)
    return [space.table("t") for space in sites]


def listed(space, table="t"):
    return {one.key: {name: sorted(values, key=repr) for name, values in one.cells.items()}
            for one in space.conflicts() if one.table == table}


def test_edits_of_different_members_merge(sites, tables, exchange):
    before = sites[0].version
    added = {"at": datetime(2020, 1, 1, tzinfo=UTC), "none": None, "": b"\0", "n": 1.0}
    tables[0].patch("k", {"label": "dog"})
    tables[1]["k"] = {**FIRST, "checked": True, **added}
    tables[2]["k"] = {name: value for name, value in FIRST.items() if name != "box"}
    exchange(*sites)
    merged = {"label": "dog", "checked": True, "key": 7, **added}
    for space, table in zip(sites, tables):
        assert repr(table["k"]) == repr(dict(sorted(merged.items())))
        assert dict(table.items()) == {"k": merged} and listed(space) == {}
    sites[0].tag("met")
    assert [(one.before, one.after) for one in sites[0].diff(before)] == [(FIRST, merged)]
    tables[1].patch("k", {"key": 8})
    exchange(*sites)
    assert tables[0]["k"] == {**merged, "key": 8} and sites[2].at("met")["t"]["k"] == merged


def test_a_conflict_stays_listed_until_its_member_is_written(sites, tables, exchange):
    tables[0].patch("k", {"label": "dog"})
    tables[1].patch("k", {"label": "fox"})
    exchange(*sites)
    tables[2].patch("k", {"checked": True})
    exchange(*sites)
    assert [listed(space) for space in sites] == [{"k": {"label": ["dog", "fox"]}}] * 3
    (conflict,) = sites[0].conflicts()
    tables[0].patch("k", {"key": 8})
    conflict.resolve({**conflict.values[0], "label": "dog"})
    assert tables[0]["k"] == {**FIRST, "label": "dog", "checked": True, "key": 8}
    assert listed(sites[0]) == {}


def test_an_undo_restores_what_nobody_wrote_since(sites, tables):
    wrong = tables[0].put("k", {**FIRST, "label": "wrong", "extra": 1})
    tables[0].patch("k", {"checked": True})
    sites[0].undo(wrong)
    assert tables[0]["k"] == {**FIRST, "checked": True}


def test_another_kind_of_value_is_a_conflict(sites, tables, exchange):
    large = {str(number): number for number in range(257)}
    tables[0].patch("k", {"label": "dog"})
    tables[1]["k"] = large
    tables[2]["k"] = 5
    exchange(*sites)
    (conflict,) = sites[0].conflicts()
    assert len(conflict.values) == 3
    assert all(value in conflict.values for value in ({**FIRST, "label": "dog"}, large, 5))
    tables[0]["k"] = large
    tables[0].patch("k", {"0": "changed"})
    assert tables[0]["k"] == {**large, "0": "changed"} and listed(sites[0]) == {}


def test_removed_members_do_not_accumulate(space):
    table = space.table("t")
    for start in range(0, 1000, 100):
        window = {str(number): number for number in range(start, start + 100)}
        table["k"] = window
        table.patch("k", {"last": start})
        assert table["k"] == {**window, "last": start}


def test_columns_that_are_declared_later_keep_the_edits(sites, exchange):
    sites[0].table("later")["k"] = dict.fromkeys("abcde", 0)
    exchange(*sites)
    sites[0].table("later").patch("k", {"a": 1, "e": 1})
    sites[1].table("later").patch("k", {"b": 2, "e": 2})
    exchange(*sites)
    latest = sites[0].table("later")["k"]["e"]
    sites[1].table("later").patch("k", {"d": None})
    sites[2].table("later", dict.fromkeys("abcde", int)).patch("k", {"c": 3})
    exchange(*sites)
    assert sites[0].table("later")["k"] == {"a": 1, "b": 2, "c": 3, "d": None, "e": latest}
    assert listed(sites[0], "later") == {"k": {"e": [1, 2]}}


def test_a_patch_keeps_the_expiry_time_and_the_transactions_own_writes(space):
    table = space.table("t")
    table.put("k", FIRST, ttl=YEAR)
    due = table.due("k")
    with space.txn():
        table.patch("k", {"a": 1})
        table.patch("k", {"b": 2})
        table.patch("new", {"a": 1})
        table.patch("new", {"b": 2})
    assert dict(table) == {"k": {**FIRST, "a": 1, "b": 2}, "new": {"a": 1, "b": 2}}
    assert table.due("k") == due


def test_a_commit_repeats_a_patch_on_a_newer_dict(space):
    table = space.table("t")
    table["k"] = FIRST
    with space.txn():
        table.patch("k", {"label": "dog"})
        table.patch("new", {"a": 1})
        other = threading.Thread(
            target=table.update, args=[{"k": {**FIRST, "checked": True}, "new": {"b": 2}}])
        other.start()
        other.join()
    assert dict(table) == {"k": {**FIRST, "label": "dog", "checked": True}, "new": {"a": 1, "b": 2}}


def test_kept_dicts_are_read(tmp_path):
    with tarfile.open(Path(__file__).parents[3] / "tests/vectors/dicts-1.tar.xz") as archive:
        archive.extractall(tmp_path)
    with ms.open(tmp_path / "node", network=False) as node:
        space = node.space("lab", create=False)
        for table in space.table("t"), space.at("met")["t"]:
            assert dict(table) == {"merged": {"a": 1, "c": None}, "hidden": {"a": 2, "b": "y"}}
        assert listed(space) == {"hidden": {"a": [1, 2]}}


@pytest.mark.parametrize("other", ["delete", "undo"])
@pytest.mark.parametrize("seed", [2])
def test_dicts_read_as_rows_do(sites, exchange, seed, other):
    """The same random history goes to a table with columns, in which absent members are None.

    Deletes and undos are apart, because an undo treats concurrent inserts of dicts as plain values.
    """
    rng = random.Random(seed)
    for table in sites[0].table("rows", dict.fromkeys("abcd", int)), sites[0].table("t"):
        table.update(dict.fromkeys("xy", {"a": 0}))
    exchange(*sites)
    versions = {space: [] for space in sites}
    for _ in range(80):
        space = rng.choice(sites)
        rows, dicts, key = space.table("rows"), space.table("t"), rng.choice("xy")
        cells = {name: rng.randrange(4) for name in rng.sample("abcd", rng.randint(1, 2))}
        step = rng.choices(["patch", "put", other, "meet"], [5, 4, 2, 3])[0]
        if step == "meet":
            exchange(*rng.sample(sites, 2))
        elif step == "undo":
            if versions[space]:
                space.undo(versions[space].pop(rng.randrange(len(versions[space]))))
        elif step != "delete" or key in rows:
            with space.txn() as txn:
                if step == "patch":
                    rows.patch(key, cells)
                    dicts.patch(key, cells)
                elif step == "put":
                    kept = {name: n for name, n in dicts.get(key, {}).items() if rng.random() < 0.8}
                    rows[key] = dicts[key] = kept | cells
                else:
                    del rows[key], dicts[key]
            versions[space].append(txn.version)
        for one in sites:
            assert dict(one.table("t")) == {
                key: {name: n for name, n in row.items() if n is not None}
                for key, row in one.table("rows").items()}
            assert listed(one) == listed(one, "rows")


@pytest.mark.parametrize("arrives", ["before", "during"])
def test_an_assignment_after_new_keys_edits_a_stored_dict(sites, tables, exchange, arrives):
    """A run of new keys skips the lookups, but not beyond a stored key or a commit."""
    def insert():
        tables[1]["c"] = {"x": 1, "y": 1}
        exchange(*sites)

    if arrives == "before":
        insert()
    with sites[0].txn():
        tables[0]["a"] = tables[0]["b"] = {"x": 0}
        if arrives == "during":
            thread = threading.Thread(target=contextvars.Context().run, args=[insert])
            thread.start()
            thread.join()
        tables[0]["c"] = {"x": 2, "y": 1}
    tables[1].patch("c", {"y": 3})
    exchange(*sites)
    assert tables[0]["c"] == {"x": 2, "y": 3} and listed(sites[0]) == {}


def test_assignments_with_the_same_names_write_what_differs(sites, tables, exchange):
    names = ["é", "", "ab", "a", "a\x01", *(f"m{n}" for n in range(20))]
    first = dict.fromkeys(names, 1)
    tables[0]["wide"] = first
    exchange(*sites)
    with sites[0].txn():
        tables[0]["wide"] = {**first, "": "longer"}
        tables[0]["wide"] = {**first, "": "longer", "é": [1]}
    tables[1]["wide"] = {**first, "m9": None}
    tables[1]["wide"] = {**first, "m9": None, "a": 1.0}
    exchange(*sites)
    merged = {**first, "": "longer", "é": [1], "m9": None, "a": 1.0}
    assert repr(tables[2]["wide"]) == repr(dict(sorted(merged.items()))) and listed(sites[2]) == {}
