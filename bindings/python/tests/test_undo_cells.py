# SPDX-License-Identifier: Apache-2.0
"""An undo restores the cells of a row that nobody has written since."""

import contextlib
import itertools
import random
import time

import pytest

Sites = pytest.importorskip("test_sites").Sites
SCHEMA = {"price": int, "stock": int, "note": int}
FIRST = {"price": 3, "stock": 0, "note": 0}


@pytest.fixture
def mesh(tmp_path):
    with contextlib.closing(Sites(tmp_path, 2)) as made:
        yield made


@pytest.fixture
def sites(mesh):
    return mesh.spaces


@pytest.fixture
def table(sites):
    made = sites[0].table("t", SCHEMA)
    made["k"] = FIRST
    return made


def patch(table, **cells):
    table.patch("k", cells)
    return commit(table)


def commit(table):
    return next(iter(table.history("k"))).version


def other(table, sites, exchange):
    exchange(*sites)
    return sites[1].table(table.name)


def test_a_load_is_undone_under_a_later_load(sites):
    space = sites[0]
    table = space.create_table("t", [{"id": i, **FIRST} for i in range(3)], key="id")
    bad = table.load([{"id": i, "price": 300, "extra": "x"} for i in range(3)], add_columns=True)
    table.load([{"id": i, "stock": 5} for i in range(3)])
    table.patch(2, {"price": 4, "extra": "y"})
    assert space.undo(load=bad, dry_run=True).changed == 2
    report = space.undo(load=bad)
    assert (report.changed, report.restored, report.left) == (2, 2, 1)
    rows = [(row["price"], row["stock"], row["extra"]) for row in space.table("t").values()]
    assert rows == [(3, 5, None), (3, 5, None), (4, 5, "y")]
    assert space.undo(load=bad).commits == 0


@pytest.mark.parametrize("seed", range(12))
def test_random_edits_and_undos_match_a_replay(table, seed):
    """The row is always what the commits that remain in effect would make of it."""
    chance, values, log = random.Random(seed), itertools.count(10), []
    for _ in range(30):
        if log and chance.random() < 0.45:
            target = chance.choice(log[-8:])[0]
            report = table.space.undo(target)
            if report.commits:
                log.append((report.version, target))
            assert table.space.undo(target).changed == 0
        else:
            names = chance.sample(list(SCHEMA), chance.randint(1, 2))
            cells = {name: next(values) for name in names}
            log.append((patch(table, **cells), cells))
        undone, wanted = set(), {}
        for version, what in reversed(log):
            if version not in undone and isinstance(what, dict):
                wanted = what | wanted
            elif version not in undone:
                undone.add(what)
        assert table["k"] == FIRST | wanted, log
        assert not list(table.space.conflicts())


def test_an_edited_row_outlasts_the_undo_of_its_insert(table):
    inserted, edited = commit(table), patch(table, stock=5)
    assert table.space.undo(inserted).left == 1
    assert table["k"] == FIRST | {"stock": 5}
    table.space.undo(edited)
    assert "k" not in table


def test_a_deleted_row_returns_without_the_undone_cells(table):
    bad = patch(table, price=300)
    patch(table, stock=5)
    del table["k"]
    deleted = commit(table)
    assert table.space.undo(bad).left == 1 and "k" not in table
    table.space.undo(deleted)
    assert table["k"] == FIRST | {"stock": 5}


def test_a_redo_reaches_a_row_that_was_deleted_and_restored(table):
    bad = patch(table, price=300)
    del table["k"]
    deleted = commit(table)
    first = table.space.undo(bad).version
    table.space.undo(deleted)
    patch(table, stock=5)
    table.space.undo(first)
    assert table["k"] == FIRST | {"price": 300, "stock": 5}


def test_a_new_insert_takes_no_old_cells(table):
    bad = patch(table, price=300)
    del table["k"]
    table["k"] = {"price": 300}
    patch(table, stock=5)
    assert table.space.undo(bad).changed == 0
    assert table["k"] == {"price": 300, "stock": 5, "note": None}


def test_repeating_reaches_the_edit_of_a_node_that_was_offline(table, sites, exchange):
    bad = patch(table, price=300)
    there = other(table, sites, exchange)
    table.space.undo(bad)
    patch(there, stock=5)
    exchange(*sites)
    table.space.undo(bad)
    exchange(*sites)
    assert table["k"] == there["k"] == FIRST | {"stock": 5}
    assert table.space.undo(bad).commits == 0


def test_an_undo_reaches_cells_that_a_merge_has_copied(table, sites, exchange):
    there = other(table, sites, exchange)
    bad = patch(table, price=300)
    patch(there, stock=5)
    exchange(*sites)
    table.merge_conflicts()
    patch(table, note=1)
    table.space.undo(bad)
    assert table["k"] == {"price": 3, "stock": 5, "note": 1}


def test_changed_columns_do_not_hide_a_cell(table):
    space = table.space
    space.table("narrow", {"price": "i2", "stock": "i2"})["k"] = {"price": 3, "stock": 0}
    bad = patch(space.table("narrow"), price=300)
    wide = space.table("narrow", {"price": "i8", "stock": "i8"}, widen=True)
    wide.rename_column("price", "cost")
    patch(wide, stock=1 << 40)
    space.undo(bad)
    assert wide["k"] == {"cost": 3, "stock": 1 << 40}


def test_a_cell_returns_to_a_row_whose_writer_lacks_the_column(table):
    bad = patch(table, price=None)
    patch(table.space.table("t", {"stock": int, "note": int}), stock=5)
    table.space.undo(bad)
    assert table["k"] == FIRST | {"stock": 5}


def test_the_expiry_time_is_undone_like_a_cell(table):
    with table.space.txn(ttl=3600):
        table.patch("k", {"price": 300})
    bad = commit(table)
    patch(table, stock=5)
    assert table.due("k") is not None
    table.space.undo(bad)
    assert table["k"] == FIRST | {"stock": 5} and table.due("k") is None


def test_expired_cells_do_not_return(table):
    table.put("k", FIRST, ttl=2)
    due = table.due("k")
    table.put("k", FIRST | {"price": 300}, ttl=3600)
    bad = commit(table)
    patch(table, stock=5)
    time.sleep(max(0, due.timestamp() - time.time()) + 0.01)
    table.space.undo(bad)
    assert table["k"]["price"] == 300


def test_an_erasure_removes_what_an_undo_restores(mesh, table, sites, exchange):
    bad = patch(table, price=300)
    patch(table, stock=5)
    exchange(*sites)
    sites[1].erase("t", "k", allow_pending=True)
    assert table.space.undo(bad).changed == 1
    mesh.sync()
    for space in mesh.spaces:
        assert "k" not in space.table("t")
        assert space.undo(bad).restored == 0 and "k" not in space.table("t")
