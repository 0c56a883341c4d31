# SPDX-License-Identifier: Apache-2.0
"""An undo restores the cells of a row that nobody has written since."""

import contextlib
import itertools
import math
import random
import time

import pytest

import meshsync as ms

SCHEMA = {"price": int, "stock": int, "note": int}
FIRST = {"price": 3, "stock": 0, "note": 0}


@pytest.fixture(params=[3, 4])
def version(request):
    return request.param


@pytest.fixture
def sites(tmp_path, exchange, version):
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(ms.open(tmp_path / name, network=False)) for name in "01"]
        first = nodes[0].space("lab", version=2)  # The only earlier version that Python creates.
        first.upgrade(version=version)
        spaces = [first, nodes[1].join(first.invite())]
        exchange(*spaces)
        yield spaces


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


def exchange_erased(sites, folder):
    for sender, receiver in (sites, sites[::-1]) * 2:
        sender.create_bundle(folder / "erased", encrypt=False)
        receiver.node.apply_bundle(folder / "erased", trust=True)
        (folder / "erased").unlink()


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


@pytest.mark.parametrize("seed", range(6))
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


def test_a_value_that_is_written_again_stays(table):
    bad = patch(table, price=300)
    table.space.undo(bad)
    patch(table, price=300)
    assert table.space.undo(bad).changed == 0 and table["k"]["price"] == 300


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


@pytest.mark.parametrize("undone", ["edit", "insert"])
def test_a_new_insert_takes_no_old_cells(table, sites, exchange, undone):
    """The insert refers to the old row too, because another device has deleted that."""
    edit = patch(table, price=300)
    del other(table, sites, exchange)["k"]
    exchange(*sites)
    table["k"] = {"price": 300}
    insert = commit(table)
    patch(table, stock=5)
    assert table.space.undo(edit if undone == "edit" else insert).changed == 0
    assert table["k"] == {"price": 300, "stock": 5, "note": None}


def test_erased_cells_do_not_return_to_a_concurrent_edit(table, sites, exchange, tmp_path):
    there = other(table, sites, exchange)
    sites[0].erase("t", "k", allow_pending=True)
    bad = patch(there, price=300)
    patch(there, stock=5)
    exchange_erased(sites, tmp_path)
    for space in sites:
        space.undo(bad)
        assert space.table("t")["k"]["price"] == 300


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


def test_an_erasure_removes_what_an_undo_restores(table, sites, exchange, tmp_path):
    bad = patch(table, price=300)
    patch(table, stock=5)
    exchange(*sites)
    sites[0].erase("t", "k", allow_pending=True)
    assert sites[1].undo(bad).changed == 1
    exchange_erased(sites, tmp_path)
    for space in sites:
        assert "k" not in space.table("t")
        assert space.undo(bad).restored == 0 and "k" not in space.table("t")


def test_an_edit_that_outlived_an_erasure_is_undone(table, sites, exchange, tmp_path):
    there = other(table, sites, exchange)
    patch(there, price=4)
    bad = patch(there, note=300)
    sites[0].erase("t", "k", allow_pending=True)
    sites[0].create_bundle(tmp_path / "erased", encrypt=False)
    sites[1].node.apply_bundle(tmp_path / "erased", trust=True)
    later = patch(there, stock=5)
    patch(there, price=6)
    assert sites[1].undo(later).changed == sites[1].undo(bad).changed == 1
    assert there["k"] == FIRST | {"price": 6}


def listed(space):
    return [{name: sorted(values) for name, values in one.cells.items()}
            for one in space.conflicts()]


def test_a_settled_conflict_returns(table, sites, exchange):
    patch(other(table, sites, exchange), price=1)
    patch(table, price=2)
    exchange(*sites)
    before = table["k"]
    settled = patch(table, price=9)
    assert not listed(table.space)
    table.space.undo(settled)
    assert table["k"] == before and listed(table.space) == [{"price": [1, 2]}]
    assert table.space.undo(settled).commits == 0


def test_edits_from_before_the_upgrade_are_undone(table, sites):
    bad = patch(table, price=300)
    patch(table, stock=5)
    table.space.upgrade(version=4)
    patch(table, note=1)
    table.space.undo(bad)
    assert table["k"] == {"price": 3, "stock": 5, "note": 1}


def test_the_rules_still_choose_among_siblings(table, sites, exchange):
    table.space.set_rules("t", {"x-prefer": {"column": "note"}})
    bad = patch(table, price=300)
    patch(other(table, sites, exchange), note=2)
    patch(table, note=1, stock=5)
    exchange(*sites)
    table.space.undo(bad)
    assert table["k"] == FIRST | {"note": 2}


WITH_STAMPS = pytest.mark.parametrize("version", [4])


@WITH_STAMPS
@pytest.mark.parametrize("how", ["commit", "tag", "pinned tag"])
def test_an_undo_merges_with_a_concurrent_edit(table, sites, exchange, how):
    space = table.space
    space.tag("good")
    for price in 30, 300:
        bad = patch(table, price=price)
    there = other(table, sites, exchange)
    if how == "pinned tag":
        exchange(*sites)
        assert space.compact(keep=0).changes > 0
    patch(there, stock=5)
    space.undo(bad) if how == "commit" else space.undo(to="good")
    exchange(*sites)
    assert table["k"] == there["k"] == FIRST | {"price": 30 if how == "commit" else 3, "stock": 5}
    assert not listed(space)


@WITH_STAMPS
def test_an_undone_delete_merges_with_a_concurrent_edit(table, sites, exchange):
    there = other(table, sites, exchange)
    patch(table, price=4)
    del table["k"]
    table.space.undo(commit(table))
    patch(there, stock=5)
    exchange(*sites)
    assert table["k"] == {"price": 4, "stock": 5, "note": 0} and not listed(table.space)


@WITH_STAMPS
@pytest.mark.parametrize("schema", [SCHEMA, None])
@pytest.mark.parametrize("how", ["commit", "tag"])
def test_a_restored_insert_merges_with_a_concurrent_edit(sites, exchange, schema, how):
    space, table = sites[0], sites[0].table("t", schema)
    table["k"] = FIRST
    space.tag("good")
    patch(other(table, sites, exchange), stock=5)
    del table["k"]
    space.undo(commit(table)) if how == "commit" else space.undo(to="good")
    exchange(*sites)
    assert table["k"] == FIRST | {"stock": 5} and not listed(space)


@pytest.fixture
def outlived(table, sites, exchange, tmp_path):
    """Two edits outlive a delete. Only the one of the price keeps the deleted stock."""
    with ms.open(tmp_path / "2", network=False) as node:
        third = node.join(sites[0].invite())
        exchange(*sites, third)
        note = patch(third.table("t"), note=1)
        patch(sites[1].table("t"), stock=7)
        exchange(*sites)
        del sites[1].table("t")["k"]
        price = patch(table, price=300)
        exchange(*sites, third)
    assert table["k"] == {"price": 300, "stock": 7, "note": 1}
    return {"note": note, "price": price}


@WITH_STAMPS
def test_an_undo_drops_deleted_cells_without_setting_them(table, sites, exchange, outlived):
    patch(sites[1].table("t"), stock=9)
    table.space.undo(outlived["price"])
    assert table["k"] == FIRST | {"note": 1}
    exchange(*sites)
    assert table["k"] == FIRST | {"stock": 9, "note": 1} and not listed(table.space)


@WITH_STAMPS
def test_dropped_cells_return_only_with_their_edit(table, outlived):
    table.space.undo(outlived["price"])
    undo = commit(table)
    patch(table, note=2)
    table.space.undo(outlived["note"])
    assert table["k"] == FIRST | {"note": 2}
    table.space.undo(undo)
    assert table["k"] == {"price": 300, "stock": 7, "note": 2}


@WITH_STAMPS
def test_a_sibling_that_an_undo_makes_bad_still_merges(table, sites, exchange):
    forbidden = {"properties": {"price": {"const": 3}, "stock": {"const": 5}}}
    table.space.set_rules("t", {"not": forbidden})
    there = other(table, sites, exchange)
    bad = patch(table, price=4)
    patch(table, stock=5)
    patch(there, price=6)
    exchange(*sites)
    table.space.undo(bad)
    assert table["k"] == {"price": 6, "stock": 5, "note": 0} and not listed(table.space)


@WITH_STAMPS
def test_a_conflict_with_no_expiry_returns(table, sites, exchange):
    for site, ttl in ((other(table, sites, exchange), math.inf), (table, 3600)):
        with site.space.txn(ttl=ttl):
            site.patch("k", {"note": 1})
    exchange(*sites)
    with table.space.txn(ttl=60):
        table.patch("k", {"price": 300})
    bad = commit(table)
    patch(table, stock=5)
    table.space.undo(bad)
    assert table["k"] == {"price": 3, "stock": 5, "note": 1} and not listed(table.space)
    assert table.due("k") is None
    with pytest.raises(ms.Error, match="with and without an expiry time"):
        table.patch("k", {"stock": 6})


@WITH_STAMPS
def test_a_cell_that_was_confirmed_stays(table):
    bad = patch(table, price=300, note=1)
    patch(table, price=300)
    table.space.undo(bad)
    assert table["k"] == FIRST | {"price": 300}


@WITH_STAMPS
@pytest.mark.parametrize("seed", range(8))
def test_random_undos_on_two_nodes_match_a_register_for_each_cell(table, sites, exchange, seed):
    """Each cell has the values of the remaining writes that no remaining write has seen."""
    chance, values = random.Random(seed), itertools.count(10)
    tables, log, known = [table, other(table, sites, exchange)], {}, [set(), set()]
    for _ in range(10):
        for at in chance.choices(range(2), k=3):
            names = chance.sample(list(SCHEMA), chance.randint(1, 2))
            cells = {name: next(values) for name in names}
            version = patch(tables[at], **cells)
            log[version] = cells, set(known[at])
            known[at].add(version)
        exchange(*sites)
        target = chance.choice(list(log)[-7:])
        report = chance.choice(sites).undo(target)
        if report.commits:
            log[report.version] = target, None
        exchange(*sites)
        known = [set(log), set(log)]
        undone, writes = set(), {}
        for version, (what, past) in reversed(log.items()):
            if version not in undone and past is None:
                undone.add(what)
            elif version not in undone:
                writes[version] = what, past
        wanted = {}
        for name in SCHEMA:
            own = {version: one for version, one in writes.items() if name in one[0]}
            seen = set().union(*(past for _, past in own.values()))
            wanted[name] = sorted(cells[name] for version, (cells, _) in own.items()
                                  if version not in seen) or [FIRST[name]]
        for space in sites:
            found = {name: [cell] for name, cell in space.table("t")["k"].items()}
            assert found | next(iter(listed(space)), {}) == wanted, log
