# SPDX-License-Identifier: Apache-2.0
"""Tables whose keys or rows have other types than the table."""

import contextlib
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
            table["b"] = {"x": "3"}
            assert table.clashes == {} and table.columns().rows == 2


def test_rows_that_an_undo_restores_across_a_drop_are_a_reported_clash(lab):
    lab.table("u", {"a": int})["1"] = {"a": 5}
    lab.tag("v1")
    lab.drop("u")
    lab.table("u", {"a": str}, key={"id": int})[1] = {"a": "z"}
    lab.undo(to="v1")
    table = lab.table("u")
    assert table.clashes == {"a": ("i8", "str"), "key": ("i8",)}
    assert dict(table) == {b"1": {"a": 5}}
    assert lab.at("v1")["u"].clashes == {}
    with pytest.raises(ms.WrongType, match="move it to a key of this type"):
        table.columns()
    table[1] = {"a": str(table.pop(b"1")["a"])}
    assert table.clashes == {} and table.columns().rows == 1


def test_a_type_error_in_a_table_without_rows_suggests_a_drop(lab):
    table = lab.table("t")
    first = table.load([{"id": 1, "v": "bad"}], key="id")
    with pytest.raises(ms.WrongType) as refused:
        table.load([{"id": 1, "v": 2}], key="id")
    assert "drop" not in str(refused.value)
    lab.undo(load=first)
    with pytest.raises(ms.WrongType, match="no rows, so you can drop it"):
        table.load([{"id": 1, "v": 2}], key="id")
    lab.drop("t")
    table.load([{"id": 1, "v": 2}], key="id")
    assert dict(table) == {"1": {"v": 2}}
