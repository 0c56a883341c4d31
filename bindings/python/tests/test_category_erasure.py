# SPDX-License-Identifier: Apache-2.0
"""An erasure destroys the categories that no remaining row uses, in the bytes of every store."""

import contextlib
import pathlib
import time

import pytest

import meshsync as ms

pytestmark = pytest.mark.optional
RISKS = ["low risk", "medium risk", "high risk", "extreme risk"]


@pytest.fixture
def pa():
    return pytest.importorskip("pyarrow")


@pytest.fixture
def sites(tmp_path):
    with contextlib.closing(pytest.importorskip("test_sites").Sites(tmp_path, 2)) as both:
        yield both


def frame(pa, codes, values, ordered=False, first=0, index="int8"):
    column = pa.DictionaryArray.from_arrays(pa.array(codes, index), values, ordered=ordered)
    return pa.table({"x": column, "id": range(first, first + len(codes))})


def categories(table):
    return table.to_arrow()["x"].chunk(0).dictionary.to_pylist()


def stored(folder, names):
    """Return the names that are in the files of a closed node."""
    ms.shrink(folder)
    files = [one.read_bytes() for one in pathlib.Path(folder).rglob("*") if one.is_file()]
    return {name for name in names if any(name.encode() in data for data in files)}


def test_no_store_bundle_or_backup_keeps_an_erased_category(sites, pa, tmp_path):
    ways = ("row", "ordered", "nested", "cells", "later", "deleted", "column", "dropped", "undone",
            "merged")
    space = sites.spaces[0]
    for way in ways:
        source = frame(pa, [0, 1], [f"gone {way}", f"kept {way}"], ordered=way == "ordered")
        if way == "nested":
            member = pa.StructArray.from_arrays([source["x"].chunk(0)], ["m"])
            source = source.set_column(0, "x", pa.ListArray.from_arrays([0, 1, 2], member))
        if way in ("later", "undone", "merged"):
            source = frame(pa, [0], [f"kept {way}"], first=1)
        space.create_table(way, source.append_column("n", source["id"]), key="id",
                           by_column=way == "cells")
    space.table("later")[0] = {"x": "gone later"}
    del space.table("deleted")[0]
    space.table("column").drop_column("x")
    space.drop("dropped")
    space.create_table("dropped", [{"id": 1, "x": "kept dropped"}], key="id")
    space.undo(load=space.table("undone").load([{"id": 0, "x": "gone undone"}]))
    space.branch("merged", "branch")
    space.table("branch")[0] = {"x": "gone merged"}
    space.merge("branch")
    space.create_table("other", frame(pa, [0], ["used", "unused"]), key="id")
    space.tag("before")
    sites.sync()
    space = sites.spaces[0]
    for name in ways:
        assert not space.erase(name, 0).copies
    space.create_bundle(tmp_path / "bundle", encrypt=False)
    space.node.backup(tmp_path / "backup")
    sites.sync()
    for space in sites.spaces:
        assert categories(space.table("row")) == ["kept row"]
        assert categories(space.at("before")["ordered"]) == ["kept ordered"]
        assert categories(space.table("other")) == ["used", "unused"]
    sites.close()
    kept = {f"kept {way}" for way in ways}
    for path in sites.paths:
        assert stored(path, kept | {f"gone {way}" for way in ways}) == kept
    for path in (tmp_path / "bundle", tmp_path / "backup"):
        for one in [path] if path.is_file() else path.rglob("*.*"):
            assert b"gone " not in one.read_bytes()


def test_concurrent_erasures_of_the_last_two_rows_destroy_their_category(sites, pa):
    sites.spaces[0].create_table("t", frame(pa, [0, 0, 1], ["shared name", "kept name"]), key="id")
    sites.spaces[1].create_table("t", frame(pa, [0], ["shared name"]), key="id")
    sites.sync()
    for key, space in enumerate(sites.spaces):
        space.erase("t", key, allow_pending=True)
        assert "shared name" in categories(space.table("t"))
    sites.sync()
    for space in sites.spaces:
        space.erase(allow_pending=True)
    sites.sync()
    sites.close()
    for path in sites.paths:
        assert stored(path, ["shared name", "kept name"]) == {"kept name"}


def test_a_running_node_finishes_what_concurrent_erasures_left(sites, pa, tmp_path):
    sites.spaces[0].create_table("t", frame(pa, [0, 0, 1], ["shared name", "kept name"]), key="id")
    sites.sync()
    for key, space in enumerate(sites.spaces):
        space.erase("t", key, allow_pending=True)
    sites.spaces[1].create_bundle(tmp_path / "bundle", encrypt=False)
    sites.close()
    with ms.open(sites.paths[0], listen="127.0.0.1:0") as node:
        node.apply_bundle(tmp_path / "bundle")
        deadline = time.monotonic() + 120
        while categories(node.space("lab").table("t")) != ["kept name"]:
            assert time.monotonic() < deadline
            time.sleep(0.1)


def hide_a_cell(sites, pa):
    """Give row 0 two concurrent categories, then replace both siblings. Return the hidden one."""
    names = ["first name", "other name", "left name", "right name"]
    source = frame(pa, [0, 1], names).append_column("n", pa.array([0, 0]))
    sites.spaces[0].create_table("t", source, key="id")
    sites.sync()
    for space, name in zip(sites.spaces, names[2:]):
        space.table("t").patch(0, {"x": name})
    sites.sync()
    sites.spaces[0].table("t").patch(0, {"n": 1})
    sites.sync()
    conflict, = sites.spaces[0].conflicts()
    hidden, = set(conflict.cells["x"]) - {sites.spaces[0].table("t")[0]["x"]}
    return hidden


def test_a_hidden_value_keeps_its_category(sites, pa):
    hide_a_cell(sites, pa)
    sites.spaces[0].erase("t", 1, allow_pending=True)
    sites.sync()
    for space in sites.spaces:
        kept = set(categories(space.table("t")))
        assert {"left name", "right name"} <= kept and "other name" not in kept


def test_no_file_keeps_the_hidden_values_of_an_erased_row(sites, pa):
    hidden = hide_a_cell(sites, pa)
    sites.spaces[0].tag("before")
    sites.sync()
    sites.spaces[0].erase("t", 0, allow_pending=True)
    sites.sync()
    assert [list(space.conflicts()) for space in sites.spaces] == [[], []]
    sites.close()
    for path in sites.paths:
        assert stored(path, [hidden, "left name", "right name", "other name"]) == {"other name"}


def test_ordered_categories_keep_their_places(space, pa):
    table = space.create_table("t", frame(pa, [0, 1, 3], RISKS, ordered=True), key="id")
    space.tag("before")
    del table[1]
    space.erase("t", 0)
    assert categories(table) == RISKS[1:]  # A tag has one of them, and no row has had another.
    with pytest.raises(ms.Error, match="load a frame"):
        table[5] = {"x": "low risk"}
    with pytest.raises(ms.Error, match="ordered categories"):
        table.load(frame(pa, [3], RISKS[::-1], ordered=True, first=5))
    table.load(frame(pa, [0], RISKS, ordered=True, first=5))
    assert categories(table) == RISKS
    with pytest.raises(ZeroDivisionError), space.txn():
        table[6] = {"x": "high risk"}
        raise ZeroDivisionError
    table[6] = {"x": "high risk"}
    space.erase("t", 6)
    assert categories(table) == ["low risk", "extreme risk"]
    assert categories(space.at("before")["t"]) == ["medium risk", "extreme risk"]


def test_a_value_without_its_place_warns(space, pa, caplog):
    table = space.create_table("t", frame(pa, [0, 1, 2], RISKS, ordered=True), key="id")
    del table[0]
    deletion = space.version
    space.erase("t", 1)
    space.undo(commit=deletion)
    assert table.to_arrow()["x"].to_pylist() == ["low risk", "high risk"]
    space.node.close()
    assert "whose order is unknown" in caplog.text


def test_an_open_table_records_an_erased_category_again(space, pa):
    table = space.create_table("t", frame(pa, [0, 1], ["a", "b"]), key="id")
    table[2] = {"x": "a"}
    space.erase("t", 1)
    table[3] = {"x": "b"}
    del table[3]
    assert categories(table) == ["a", "b"]


def test_a_transaction_reads_its_own_categories(space, pa):
    table = space.create_table("t", [{"id": 0, "n": 1}], key="id")
    with space.txn():
        table.load(frame(pa, [1], ["z", "y"]), add_columns=True)
        table[1] = {"x": "a"}
        assert categories(table) == ["z", "y", "a"]
    assert categories(table) == ["z", "y", "a"]


def test_more_categories_than_one_commit_holds(space, pa):
    source = frame(pa, [69_999], [str(-number) for number in range(70_000)], index="int32")
    assert space.create_table("t", source, key="id").to_arrow().equals(source)


def test_a_storage_keeps_no_erased_category(pa, tmp_path):
    names = {"gone name", "kept name"}
    with ms.open(tmp_path / "a", network=False) as node:
        space = node.space("lab")
        space.create_table("t", frame(pa, [0, 1], sorted(names)), key="id")
        space.add_storage(tmp_path / "disk")
        space.sync_storage()
        before = list((tmp_path / "disk/log").iterdir())
        space.erase("t", 0)
        space.sync_storage()
        # The files are encrypted, so only a new node shows what replaced them.
        assert before and not any(one.exists() for one in before)
        ticket = space.invite()
        space.sync_storage()
    with ms.open(tmp_path / "b", network=False) as node:
        assert categories(node.join(ticket, wait=60).table("t")) == ["kept name"]
    assert stored(tmp_path / "b", names) == {"kept name"}
