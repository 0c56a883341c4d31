# SPDX-License-Identifier: Apache-2.0
"""Columns can be widened, get no fixed type without a value, and outlive discarded history."""

import contextlib
import io
import json
import subprocess
import time
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest
from test_load_keys import meshnode

import meshsync as ms

numpy = pytest.importorskip("numpy")
Sites = pytest.importorskip("test_sites").Sites
both_storages = pytest.mark.parametrize("by_column", [False, True])


@pytest.fixture
def sites(tmp_path):
    with contextlib.closing(Sites(tmp_path, 2)) as made:
        yield made


def load(table, source):
    return table.load(io.StringIO(source) if isinstance(source, str) else source, key="id",
                      add_columns=True)


def without_values():
    """Returns columns as pandas reads them from a file in which x is empty."""
    return {"id": ["a"], "x": numpy.ma.masked_invalid([numpy.nan]), "y": [1]}


@both_storages
def test_the_error_names_the_way_to_widen_a_column(space, by_column):
    old = space.table("t", {"x": int, "y": int}, by_column=by_column)
    table = space.table("t")
    load(table, "id,x,y\na,1,1\n")
    space.tag("before")
    for source in "id,x\nb,2.5\n", [{"id": "b", "x": 2.5}]:
        with pytest.raises(ms.Error, match=r"as f8 with space.table\(.*widen=True"):
            load(table, source)
    with pytest.raises(ms.WrongType, match="set widen"):
        space.table("t", {"x": float})
    space.table("t", {"x": float}, widen=True)
    version = space.version
    space.table("t", {"x": float}, widen=True)
    assert space.version == version
    table["b"] = {"x": 0.5}
    load(table, "id,x\nb,2.5\n")
    old["c"] = {"x": 3}
    space.table("t", {"y": int})["a"] = {"y": 2}
    assert repr([row["x"] for row in table.values()]) == "[1.0, 2.5, 3.0]"
    assert space.table("t").columns_kinds == (("x", "f8"), ("y", "i8")) and not table.clashes
    with space.snapshot() as snapshot:
        assert list(snapshot.freeze("t")["x"]) == [1, 2.5, 3]
    assert repr(space.at("before")["t"]["a"]["x"]) == repr(old["a"]["x"]) == "1"
    with pytest.raises(ms.WrongType, match='key "b".*current type'):
        space.table("t", {"x": int})["b"]
    space.tag("wide")
    space.drop("t")
    space.table("t", {"x": str}, by_column=by_column)["a"] = {"x": ""}
    space.undo(to="wide")
    assert space.table("t").columns_kinds == (("x", "f8"), ("y", "i8")) and not table.clashes


@both_storages
@pytest.mark.parametrize("narrow, first, wide, expected", [
    ("i1", 1, "i8", 1), ("f4", 0.1, "f8", float(numpy.float32(0.1))),
    ("decimal(38,1)", Decimal("1.5"), "decimal(38,2)", Decimal("1.50")),
    ("date", date(2024, 1, 2), "time", datetime(2024, 1, 2, tzinfo=UTC)),
    ("f8[2]", [1, 2], "list[f8]", [1.0, 2.0]), ("list[i8]", [1], "list[f8]", [1.0])])
def test_wider_types(space, by_column, narrow, first, wide, expected):
    space.table("t", {"x": narrow}, key={"id": int}, by_column=by_column)[1] = {"x": first}
    space.table("t", {"x": wide}, widen=True)
    table = space.table("t")
    assert repr(table[1]["x"]) == repr(expected)
    assert table.columns_kinds == (("x", wide),) and not table.clashes


@both_storages
def test_widening_changes_no_value(sites, by_column):
    table = sites.spaces[0].table("t", {"x": int, "y": int}, by_column=by_column)
    table["a"] = {"x": 1, "y": 2**53 + 1}
    for kind, words in ((float, 'key "a", column "y"'), (bytes, "type is i8;"),
                        ("i4", "type is i8;")):
        with pytest.raises(ms.WrongType, match=words):
            sites.spaces[0].table("t", {"x": float, "y": kind}, widen=True)
    assert sites.spaces[0].table("t").columns_kinds == (("x", "i8"), ("y", "i8"))
    sites.sync()
    sites.spaces[0].table("t", {"x": float}, widen=True)
    sites.spaces[1].table("t")["b"] = {"x": 2**53 + 1}
    sites.sync()
    for space in sites.spaces:
        table = space.table("t")
        assert table["b"]["x"] == 2**53 + 1 and table.clashes == {"x": ("f8", "i8")}
        with pytest.raises(ms.WrongType, match='key "b"'):
            table.columns()


def test_widening_resolves_a_clash_and_works_in_a_transaction(sites):
    for space, text in zip(sites.spaces, ["id,x,y\na,1,1\n", "id,x,y\nb,2.5,1\n"]):
        load(space.table("t"), text)
    sites.sync()
    space = sites.spaces[0]
    with space.txn():
        assert len(space.table("t")) == 2
        load(space.table("t", {"x": float, "y": float}, widen=True), "id,x,y\nc,0.5,0.5\n")
    assert space.table("t").columns_kinds == (("x", "f8"), ("y", "f8"))
    assert not space.table("t").clashes


def test_a_vector_of_another_length_suggests_a_list(space):
    table = space.table("t")
    table["plain"] = 5
    load(table, [{"id": "a", "x": numpy.array([0.5, 1])}])
    with pytest.raises(ms.WrongType, match=r"as list\[f8\] with"):
        load(table, "id,x\nb,[0.5]\n")
    load(space.table("t", {"x": "list[f8]"}, widen=True), "id,x\nb,[0.5]\n")
    assert [table[key]["x"] for key in "ab"] == [[0.5, 1], [0.5]]


def test_meshnode_widens_a_column(space, tmp_path):
    load(space.table("t"), "id,x\na,1\n")
    (tmp_path / "t.csv").write_text("id,x\nb,2.5\n")
    command = (space.node.path, "import", "lab", "t", tmp_path / "t.csv")
    with pytest.raises(subprocess.CalledProcessError) as failed:
        meshnode(*command)
    assert b"--columns NAME:TYPE --widen" in failed.value.stderr
    meshnode(space.node.path, "collection", "lab", "t", "--columns", "x:f8", "--widen")
    meshnode(*command)
    assert list(space.table("t").columns()["x"]) == [1, 2.5]


@both_storages
@pytest.mark.parametrize("later, kind, value", [
    ("id,x\nb,text\n", "str", "text"), ([{"id": "b", "x": True}], "bool", True),
    ("id,x\nb,1\n", "f8", 1.0), ([{"id": "b", "x": 1}], "f8", 1.0)])
def test_a_column_of_nan_has_floats_until_it_gets_values(space, by_column, later, kind, value):
    space.table("t", {"w": int}, by_column=by_column)
    table = space.table("t")
    for source in without_values(), "id,x\na,NA\n", without_values():
        load(table, source)
        assert numpy.isnan(table.columns()["x"]).all()
    table["c"] = {"y": 1}
    load(table, later)
    load(table, without_values())
    assert space.table("t").columns_kinds == (("w", "i8"), ("x", kind), ("y", "i8"))
    assert table["b"]["x"] == value and not table.clashes
    with pytest.raises(ms.WrongType):
        load(table, [{"id": "d", "x": date(2024, 1, 1)}])


@pytest.mark.optional
def test_a_schema_or_another_site_gives_a_column_of_nan_its_type(sites):
    frame = pytest.importorskip("pandas").read_csv(io.StringIO("id,x\na,\n"))
    for name in "tuv":
        load(sites.spaces[0].table(name), frame)
    sites.spaces[0].table("t", {"x": int})
    sites.spaces[0].table("v")["a"] = {"x": 0.5}
    for name in "uv":
        load(sites.spaces[1].table(name), "id,x\nb,text\n")
    sites.sync()
    for space in sites.spaces:
        assert [space.table(name).columns_kinds[0][1] for name in "tu"] == ["i8", "str"]
        assert [space.table(name).clashes for name in "tuv"] == [{}, {}, {"x": ("f8", "str")}]


def test_a_column_of_nan_does_not_narrow_the_floats_of_another_site(tmp_path):
    with contextlib.closing(Sites(tmp_path, 3)) as sites:
        for space, source in zip(sites.spaces, (without_values(), "id,x\nb,1\n", "id,x\nc,2.5\n")):
            load(space.table("t"), source)
        sites.sync()
        assert list(sites.spaces[0].table("t").columns()["x"][1:]) == [1, 2.5]


@both_storages
@pytest.mark.parametrize("form", [json.dumps, list])
@pytest.mark.parametrize("items, kind", [([1], "i8"), ([0.5, 1.5], "f8"), (["a"], "str"),
                                         ([{"a": 1}], "struct[a:i8]")])
def test_empty_lists_leave_the_type_of_their_items_open(space, by_column, form, items, kind):
    space.table("t", {"w": int}, by_column=by_column)
    table = space.table("t")
    for _ in range(2):
        load(table, form([{"id": "a", "x": []}]))
    with pytest.raises(ms.Error, match="list"):
        load(table, form([{"id": "b", "x": 5}]))
    load(table, form([{"id": "b", "x": items}]))
    assert [row["x"] for row in table.values()] == [[], items] and table.columns().rows == 2
    assert dict(table.columns_kinds)["x"] == f"list[{kind}]" and not table.clashes


@both_storages
def test_an_undo_on_another_node_frees_the_types(sites, by_column):
    loads = []
    for name in "tu":
        sites.spaces[0].table(name, {"x": int}, by_column=by_column)["a"] = {"x": 1}
        loads.append(load(sites.spaces[0].table(name), "id,y\na,oops\n"))
    sites.sync()
    for result in loads:
        sites.spaces[1].undo(load=result.id)
    load(sites.spaces[0].table("u"), "id,y\nb,concurrent\n")
    sites.sync()
    for space in sites.spaces:
        load(space.table("t"), "id,y\na,5\n")
        assert space.table("t")["a"] == {"x": 1, "y": 5} and not space.table("t").clashes
        table = space.table("u")
        assert list(table.columns()["y"]) == [None, "concurrent"]
        load(table, "id,y\na,5\n")
        assert table["b"]["y"] == "concurrent" and table.clashes == {"y": ("i8", "str")}


@both_storages
def test_layouts_survive_expiry_compaction_and_an_install(tmp_path, by_column):
    with ms.open(tmp_path / "a", listen="127.0.0.1:0") as a, ms.open(tmp_path / "b") as b:
        here = a.space("lab")
        here.table("t", {"x": int}, key={"id": int}, by_column=by_column)
        table = here.table("t")
        # The only commits that record these layouts have no live rows later.
        first = table.load([{"id": 1, "x": 1, "y": "a"}], add_columns=True, ttl=0.05)
        table.load([{"id": 1, "gone": True}], add_columns=True, ttl=0.05)
        for x in range(20):
            table.load([{"id": 2, "x": x, "y": "b"}])
        here.tag("narrow")
        here.table("t", {"x": float}, widen=True)
        deadline = time.monotonic() + 20
        while 1 in table and time.monotonic() < deadline:
            time.sleep(0.02)
        assert here.compact().changes > 0
        there = b.join(here.invite(), wait=60)
        there.wait(here.version, timeout=60)
        for space in here, there:
            with pytest.raises(ms.Forgotten):  # So the newcomer did not replay the history.
                space.at(first.version)["t"][1]
            assert repr(dict(space.table("t"))) == "{2: {'x': 19.0, 'y': 'b', 'gone': None}}"
            assert space.table("t").columns_kinds == (("x", "f8"), ("y", "str"), ("gone", "bool"))
            assert repr(space.at("narrow")["t"][2]["x"]) == "19"
