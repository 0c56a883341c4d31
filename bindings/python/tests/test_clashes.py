# SPDX-License-Identifier: Apache-2.0
"""Tables whose keys or rows have other types than the table."""

import contextlib
import re
import shutil
import subprocess
from datetime import date

import pytest

import meshsync as ms

pytest.importorskip("numpy")
Sites = pytest.importorskip("test_sites").Sites

KEYS = [({"id": "i8"}, 7), ({"id": "str"}, "007"), ({"id": "bytes"}, b"007"), (None, "007"),
        ({"id": "f8"}, 7.0), ({"id": "date"}, date(2024, 1, 1)), ({"id": "i1"}, 1),
        ({"id": "i8"}, 300), ({"id": "i8", "part": "str"}, (7, "a"))]


@pytest.fixture
def sites(tmp_path):
    with contextlib.closing(Sites(tmp_path, 2)) as made:
        yield made


@pytest.fixture
def lab(tmp_path):
    with ms.open(tmp_path / "lab", network=False) as node:
        yield node.space("lab")


def test_every_key_of_a_clash_can_be_passed_back(sites):
    pairs = [(a, b) for i, a in enumerate(KEYS) for b in KEYS[:i] if a[0] != b[0]]
    for site, space in enumerate(sites.spaces):
        for i, pair in enumerate(pairs):
            kinds, key = pair[site]
            space.table(f"t{i}", {"x": int}, key=kinds, by_column=i % 2 == 1)[key] = {"x": site}
    sites.sync()
    space = sites.spaces[0]
    for i, pair in enumerate(pairs):
        for kinds in (None, pair[0][0], pair[1][0]):
            table = space.table(f"t{i}", key=kinds)
            assert sorted(row["x"] for row in dict(table).values()) == [0, 1], (pair, kinds)
            assert table.clashes == {"key": tuple(kind for _, kind in table.key_kinds)}
        for key in list(table):
            del table[key]
        assert len(table) == 0


def test_a_row_that_survives_a_drop_is_a_reported_clash(sites):
    names = {"rows": False, "columns": True}
    for name, by_column in names.items():
        sites.spaces[0].table(name, {"x": int}, by_column=by_column)["a"] = {"x": 1}
    sites.sync()
    for name, by_column in names.items():
        sites.spaces[0].drop(name)
        sites.spaces[0].table(name, {"x": str}, by_column=by_column)["a"] = {"x": "new"}
        sites.spaces[1].table(name)["b"] = {"x": 3}
    sites.sync()
    for space in sites.spaces:
        for name in names:
            table = space.table(name)
            assert table.clashes == {"x": ("i8", "str")}
            assert dict(table) == {"a": {"x": "new"}, "b": {"x": 3}}
            with pytest.raises(ms.WrongType, match=r'key "b".*rewrite or delete the row'):
                table.columns()
            with pytest.raises(ms.WrongType, match=r'key "b".*rewrite or delete the row'):
                space.table(name, {"x": str}).columns()
            if shutil.which("meshnode"):
                listed = subprocess.run(["meshnode", "-d", space.node.path, "collection", "list",
                                         space.name], capture_output=True, text=True, timeout=60)
                assert re.search(f"{name}.*clashing types of x", listed.stdout), listed
            table["b"] = {"x": "3"}
            assert table.clashes == {} and table.columns().rows == 2


@pytest.mark.parametrize("written", [True, False])
def test_an_undo_across_a_drop_restores_the_columns_and_the_key(lab, written):
    lab.table("u", {"a": int})["1"] = {"a": 5}
    lab.tag("v1")
    lab.drop("u")
    lab.table("u", {"a": str, "b": int}, key={"id": int}).update({1: {"a": "z"}} if written else {})
    lab.tag("v2")
    for tag in "v1", "v2", "v1":
        lab.undo(to=tag, dry_run=True)
        lab.undo(to=tag)
        table, tagged = lab.table("u"), lab.at(tag)["u"]
        assert (table.columns_kinds, table.key_kinds) == (tagged.columns_kinds, tagged.key_kinds)
        assert dict(table) == dict(tagged) and not table.clashes
    table["2"] = {"a": 6}
    assert list(table.columns()["a"]) == [5, 6]


def test_an_undone_first_load_leaves_no_types(lab):
    table, keyed = lab.table("t", merge="max"), lab.table("k", {"w": int}, key={"id": int})
    view = lab._collection("t")["view"]
    for one in table, keyed:
        lab.undo(load=one.load([{"id": 1, "v": "bad"}], key="id", add_columns=True))
    assert (table.columns_kinds, keyed.columns_kinds) == (None, (("w", "i8"),))
    for one in table, keyed:
        one.load([{"id": 1, "v": 2}], key="id", add_columns=True)
        assert not one.clashes
    assert (dict(table), dict(keyed)) == ({"1": {"v": 2}}, {1: {"w": None, "v": 2}})
    assert lab._collection("t")["view"] == view


def test_rows_of_an_undone_load_bring_its_columns_back(sites):
    loads = [sites.spaces[0].table(name).load([{"id": 1, "v": "a"}], key="id") for name in "tu"]
    sites.sync()
    here, there = sites.spaces
    there.table("t")["2"] = {"v": "b"}
    here.undo(load=loads[0])
    here.undo(here.undo(load=loads[1]).version)
    sites.sync()
    for space in sites.spaces:
        assert dict(space.table("t")) == {"2": {"v": "b"}}
        assert dict(space.table("u")) == {"1": {"v": "a"}}


def test_a_type_error_in_a_table_without_rows_suggests_a_drop(lab):
    table = lab.table("t")
    table.load([{"id": 1, "v": "bad"}], key="id")
    with pytest.raises(ms.WrongType) as refused:
        table.load([{"id": 1, "v": 2}], key="id")
    assert "drop" not in str(refused.value)
    table.clear()
    with pytest.raises(ms.WrongType, match="no rows, so you can drop it"):
        table.load([{"id": 1, "v": 2}], key="id")
    lab.drop("t")
    table.load([{"id": 1, "v": 2}], key="id")
    assert dict(table) == {"1": {"v": 2}}
