# SPDX-License-Identifier: Apache-2.0
"""Tables whose keys or rows have other types than the table."""

import contextlib
import io
import re
import shutil
import subprocess
from datetime import date
from decimal import Decimal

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
    assert (dict(table), dict(keyed)) == ({1: {"v": 2}}, {1: {"w": None, "v": 2}})
    assert lab._collection("t")["view"] == view


def test_rows_of_an_undone_load_bring_its_columns_back(sites):
    loads = [sites.spaces[0].table(name).load([{"id": 1, "v": "a"}], key="id") for name in "tu"]
    sites.sync()
    here, there = sites.spaces
    there.table("t")[2] = {"v": "b"}
    here.undo(load=loads[0])
    here.undo(here.undo(load=loads[1]).version)
    sites.sync()
    for space in sites.spaces:
        assert dict(space.table("t")) == {2: {"v": "b"}}
        assert dict(space.table("u")) == {1: {"v": "a"}}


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
    assert dict(table) == {1: {"v": 2}}


@pytest.mark.parametrize("by_column", [False, True])
def test_key_columns_in_another_order_are_never_swapped(sites, by_column):
    keys = [{"user": int, "item": int}, {"item": int, "user": int}]
    for site, space in enumerate(sites.spaces):
        space.table("t", {"x": int}, key=keys[site], by_column=by_column)[site, 9] = {"x": site}
    sites.sync()
    space = sites.spaces[0]
    for key in None, *keys:
        table = space.table("t", key=key)
        assert "key" in table.clashes and list(table) == [(0, 9), (1, 9)]
        with pytest.raises(ms.WrongType, match="different orders"):
            table.columns()
        with pytest.raises(ms.WrongType, match="different orders"):
            list(table.items())
    for site, key in enumerate(keys):
        assert space.table("t", key=key)[site, 9] == {"x": site}


def test_a_clash_of_numbers_reads_as_the_wider_type(sites):
    for space, text in zip(sites.spaces, ["id,x,y\na,1,0.5\n", "id,x,y\nb,2.5,3\n"]):
        space.table("t").load(io.StringIO(text), key="id")
    sites.sync()
    space = sites.spaces[0]
    space.table("t", {"x": float, "y": float}).load(io.StringIO("id,x,y\nc,.5,.5\n"), key="id")
    table = space.table("t")
    assert table.clashes == {"x": ("f8", "i8"), "y": ("f8", "i8")}
    assert [list(table.columns()[name]) for name in "xy"] == [[1, 2.5, .5], [.5, 3, .5]]
    with space.snapshot() as snapshot:
        assert [list(snapshot.freeze("t")[name]) for name in "xy"] == [[1, 2.5, .5], [.5, 3, .5]]
    table["d"] = {"x": 2**53 + 1}
    with pytest.raises(ms.WrongType, match='key "d", column "x"'):
        table.columns()


@pytest.mark.parametrize("by_column", [False, True])
def test_a_float_that_survives_a_drop_is_not_rounded(sites, by_column):
    sites.spaces[0].table("t", {"x": "f8"}, by_column=by_column)["a"] = {"x": 1}
    sites.sync()
    here, there = sites.spaces
    here.drop("t")
    here.table("t", {"x": "f2"}, by_column=by_column)["a"] = {"x": 1}
    there.table("t", {"x": "f8"})["b"] = {"x": 0.1}
    sites.sync()
    with pytest.raises(ms.WrongType, match='key "b".*rounded'):
        sites.spaces[0].table("t").columns()


@pytest.mark.parametrize("by_column", [False, True])
@pytest.mark.parametrize("key", [None, {"id": str}])
def test_only_a_value_gives_an_empty_column_its_type(lab, by_column, key):
    values = {"i8": 1, "bool": True, "date": date(2024, 1, 1), "list[f8]": [1, None, 0.5],
              "json": {"a": 1}, "decimal(38,1)": Decimal("1.5"), "list[list[i8]]": [[], [1]]}
    table = lab.table("t", {"x": int}, key=key, by_column=by_column)
    table.load([{"id": "a", "f8": None, **dict.fromkeys(values)}], key="id", add_columns=True)
    table = lab.table("t")
    table["b"] = {"x": 1}
    with lab.txn():
        table.patch("a", values)
        with pytest.raises(TypeError):
            table.patch("b", {"i8": "text"})
    table.load(io.StringIO("id,f8\na,0.5\n"), key="id")
    assert table["a"] == {"x": None, "f8": 0.5, **values} and not table.clashes
    assert all(name in (kind, "x") for name, kind in table.columns_kinds)


@pytest.mark.parametrize("by_column", [False, True])
def test_an_undone_load_leaves_the_types_of_its_columns_open(lab, by_column):
    def load(row):
        return table.load(io.StringIO(f"id,y\n{row}\n"), key="id", add_columns=True)

    lab.table("t", {"x": int}, by_column=by_column)["a"] = {"x": 1}
    table = lab.table("t")
    for _ in range(2):
        wrong = load("a,oops")
        lab.undo(load=wrong)
        assert table["a"] == {"x": 1, "y": None}
    undone = lab.undo(load=load("a,5"))
    lab.undo(undone.version)
    assert table["a"] == {"x": 1, "y": 5} and not table.clashes
    with pytest.raises(ms.Invalid, match="does not fit the type i8"):
        load("b,oops")
    lab.undo(to=wrong.version)
    assert table["a"]["y"] == "oops" and table.clashes == {"y": ("i8", "str")}


def test_an_undone_load_keeps_the_types_that_other_rows_use(lab):
    table = lab.table("t")
    first = table.load([{"id": 1, "v": 1}], key="id")
    table.load([{"id": 2, "v": 2}], key="id")
    lab.undo(load=first)
    with pytest.raises(ms.WrongType):
        table.load([{"id": 3, "v": "x"}], key="id")
