# SPDX-License-Identifier: Apache-2.0
"""In a space before version 4, one call merges concurrent edits cell by cell."""

import contextlib
import random

import pytest

pytest.importorskip("numpy")
Sites = pytest.importorskip("test_sites").Sites
pytestmark = pytest.mark.version3
SCHEMA = dict.fromkeys("abcd", int)
ZEROS = dict.fromkeys("abcd", 0)


@pytest.fixture
def sites(tmp_path):
    with contextlib.closing(Sites(tmp_path, 3)) as made:
        yield made.spaces


def start(sites, exchange, keys, schema=SCHEMA, name="t", **options):
    sites[0].table(name, schema, **options).update(dict.fromkeys(keys, ZEROS))
    exchange(*sites)
    return [space.table(name) for space in sites]


@pytest.mark.parametrize("schema", [SCHEMA, None])
def test_random_edits_of_three_sites(sites, exchange, schema):
    chance, keys = random.Random(1), [f"k{i:03}" for i in range(120)]
    tables = start(sites, exchange, keys, schema)
    for table in tables * 2:
        with table.space.txn():
            for key in chance.sample(keys, k=80):
                table.patch(key, {chance.choice("abcd"): chance.choice([0, 1, 2, None])})
    edits = {key: {name: {table[key][name] for table in tables} - {0} for name in ZEROS}
             for key in keys}
    true = [key for key in keys if any(len(found) > 1 for found in edits[key].values())]
    exchange(*sites)
    before = {one.key: one.values for one in sites[1].conflicts()}
    assert tables[1].merge_conflicts(dry_run=True) == (len(before) - len(true), 0, true, "")
    assert tables[1].merge_conflicts()[:3] == (len(before) - len(true), 0, true)
    exchange(*sites)
    assert true and {one.key: one.values for one in sites[2].conflicts()} == {
        key: before[key] for key in true}
    for key in set(keys) - set(true):
        assert tables[2][key] == {name: next(iter(found), 0) for name, found in edits[key].items()}


def test_each_pair_of_siblings_has_its_own_base(sites, exchange):
    a, b, c = start(sites, exchange, ["k"])
    a.patch("k", {"a": 1, "d": 1})
    exchange(*sites[:2])
    a.patch("k", {"a": 0})
    c.patch("k", {"c": 3})
    b.patch("k", {"b": 2})
    a.rename_column("b", "e")
    exchange(*sites)
    assert a.merge_conflicts().changes == b.merge_conflicts().changes == 1
    assert a["k"] == {"a": 0, "e": 2, "c": 3, "d": 1}
    exchange(*sites)
    a.columns()  # Equal siblings hide nothing.
    a.patch("k", {"c": 4})
    b.patch("k", {"e": None})
    exchange(*sites)
    merged = c.merge_conflicts()
    assert c["k"] == {"a": 0, "e": None, "c": 4, "d": 1}
    sites[2].undo(merged.version)
    assert len(c.entry("k").values) == 2


def test_only_a_known_base_and_a_valid_result_are_merged(sites, exchange):
    sites[0].set_rules("t", {"not": {"properties": {"a": {"const": 9}, "b": {"const": 9}},
                                     "required": ["a", "b"]}})
    a, b, _ = start(sites, exchange, ["again", "rules"])
    a["new"], b["new"] = {"a": 1, "c": 3}, {"b": 2, "c": 3}
    del a["again"]
    a["again"] = {"a": 0}
    b.patch("again", {"b": 2})
    a.patch("rules", {"a": 9})
    b.patch("rules", {"b": 9})
    exchange(*sites)
    assert a.merge_conflicts().conflicts == ["again", "rules"]
    assert a["new"] == {"a": 1, "b": 2, "c": 3, "d": None}


def test_a_compacted_base_leaves_the_conflict(sites, exchange):
    a, b, _ = start(sites, exchange, ["k"])
    a.patch("k", {"c": 1})
    exchange(*sites)
    a.patch("k", {"a": None})
    b.patch("k", {"b": None})
    exchange(*sites)
    for space in sites[1:]:
        sites[0].revoke(space.node.id)
    assert sites[0].compact(keep=0).changes
    assert a.merge_conflicts().conflicts == ["k"]


def test_a_nested_value_is_one_cell(sites, exchange):
    first = {"s": {"x": 0, "y": 0}, "m": {"k": [0]}}
    sites[0].table("t", {"s": "struct[x:i8,y:i8]", "m": "map[str,list[i8]]"}).update(
        dict.fromkeys("jk", first))
    exchange(*sites)
    a, b, _ = (space.table("t") for space in sites)
    for key in "jk":
        a.patch(key, {"s": {"x": 1, "y": 0}})
    b.patch("j", {"m": {"k": [1]}})
    b.patch("k", {"s": {"x": 0, "y": 1}})
    exchange(*sites)
    assert a.merge_conflicts().conflicts == ["k"]
    assert a["j"] == {"s": {"x": 1, "y": 0}, "m": {"k": [1]}}
    sites[0].branch("t", "b")
    sites[0].table("b")["j"] = first
    assert sites[0].merge("b").changes == 1 and a["j"] == first


def edited(sites, exchange, x, y):
    """Let each site edit its own cell of one row."""
    for site, cell in zip(sites, ({"x": x}, {"y": y})):
        site.table("t").patch(1, cell)
    exchange(*sites)


def test_equal_merges_at_two_sites_are_one_base(sites, exchange):
    sites[0].create_table("t", [{"id": 1, "x": 0, "y": 0}], key="id")
    exchange(*sites)
    for day in range(1, 5):
        edited(sites, exchange, day, day)
        for site in sites[:2]:
            assert not site.table("t").merge_conflicts().conflicts
            assert site.table("t")[1] == {"x": day, "y": day}
    sites[0].table("t").patch(1, {"x": 0})
    exchange(*sites)
    assert not sites[0].table("t").merge_conflicts().conflicts
    assert sites[0].table("t")[1] == {"x": 0, "y": 4}


def test_a_branch_does_not_replace_a_hidden_edit(sites, exchange):
    here = sites[0]
    table = here.create_table("t", [{"id": 1, "x": 0, "y": 0, "z": 0}], key="id")
    exchange(*sites)
    edited(sites, exchange, 1, 1)
    here.branch("t", "b")
    here.table("b").patch(1, {"z": 1})
    here.merge("b")
    assert table[1] == {"x": 1, "y": 1, "z": 1}
