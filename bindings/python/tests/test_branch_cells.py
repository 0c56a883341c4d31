# SPDX-License-Identifier: Apache-2.0
"""The merge or deletion of a branch loses no editor's cells."""

import contextlib

import pytest

import meshsync as ms

ZEROS = dict.fromkeys("abcd", 0)
STORAGES = pytest.mark.parametrize("by_column", [False, True])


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


def start(sites, exchange, typed=True, **options):
    table = sites[0].table("t", dict.fromkeys("abcd", int) if typed else None, **options)
    table.update({"j": ZEROS, "k": ZEROS})
    sites[0].branch("t", "b")
    exchange(*sites)
    return table


def edit(sites, exchange, name, here, there):
    sites[1].table(name).patch("k", there)
    sites[0].table(name).patch("k", here)
    exchange(*sites)


@pytest.mark.parametrize("options", [{}, {"by_column": True}, {"typed": False}])
def test_four_editors_are_all_merged(sites, exchange, options):
    table = start(sites, exchange, **options)
    edit(sites, exchange, "b", {"a": 1}, {"b": 2})
    edit(sites, exchange, "t", {"c": 3}, {"d": 4})
    before = sites[0].version
    planned = sites[0].merge("b", dry_run=True)
    assert planned.changes > 0 and not planned.conflicts and sites[0].version == before
    assert sites[0].merge("b")[:3] == planned[:3]
    assert table["k"] == {"a": 1, "b": 2, "c": 3, "d": 4}
    assert sites[0].merge("b").changes == 0


def test_an_edit_behind_an_unchanged_row_is_merged(sites, exchange):
    table = start(sites, exchange)
    sites[1].table("b").patch("k", {"a": 1})
    for value in 2, 0:
        sites[0].table("b").patch("k", {"b": value})
    exchange(*sites)
    assert sites[0].merge("b").changes == 1 and table["k"] == ZEROS | {"a": 1}


def test_a_hidden_edit_conflicts_with_the_other_side(sites, exchange):
    table = start(sites, exchange)
    edit(sites, exchange, "b", {"a": 1}, {"b": 2})
    table.patch("k", {"b": 5})
    table.rename_column("b", "e")
    before = sites[0].version
    with pytest.raises(ms.Conflict, match=r"'k' \(in 'e'\)"):
        sites[0].merge("b")
    assert sites[0].version == before
    merged = sites[0].merge("b", prefer="target")
    assert (merged.conflicts, merged.cells) == (["k"], [("k", "e")])
    assert table["k"] == {"a": 1, "e": 5, "c": 0, "d": 0}


@STORAGES
@pytest.mark.parametrize("side", ["b", "t"])
def test_a_conflict_within_a_side_stops_the_merge(sites, exchange, by_column, side):
    table = start(sites, exchange, by_column=by_column)
    sites[0].table("b").patch("k", {"a": 7})
    exchange(*sites)
    sites[1].table(side).patch("k", {"a": 1})
    for value in 2, 0:  # The value that reads return is that of the base.
        sites[0].table(side).patch("k", {"a": value})
    exchange(*sites)
    assert sites[0].merge("b", dry_run=True).cells == [("k", "a")]
    with pytest.raises(ms.Conflict):
        sites[0].merge("b")
    assert len(sites[0].merge("b", prefer="branch").conflicts) == 1
    assert table["k"] == sites[0].table("b")["k"]


def test_a_conflict_in_the_target_stays_unless_the_branch_wins(sites, exchange):
    table = start(sites, exchange)
    edit(sites, exchange, "t", {"a": 1}, {"a": 2})
    sites[0].table("b").patch("j", {"b": 1})
    assert sites[0].merge("b")[:3] == (1, 0, [])
    del sites[0].table("b")["k"]
    assert sites[0].merge("b", prefer="target").conflicts == ["k"]
    assert "k" in table and len(list(sites[0].conflicts())) == 1


@STORAGES
@pytest.mark.parametrize("dropper", ["branch", "target"])
def test_a_drop_against_an_edit_is_a_conflict(sites, exchange, by_column, dropper):
    space, table = sites[0], start(sites, exchange, by_column=by_column)
    drops, edits = (space.table("b"), table)[::1 if dropper == "branch" else -1]
    edits.patch("j", {"b": 1})
    drops.drop_column("a")
    assert not space.merge("b", dry_run=True).conflicts
    edits.update({"k": ZEROS | {"a": 1}, "new": {"a": 2}, "other": {"b": 2}})
    assert space.merge("b", dry_run=True).cells == [("k", "a"), ("new", "a")]
    with pytest.raises(ms.Conflict):
        space.merge("b")
    with pytest.raises(ms.Refused, match='dropped the column "a".* undo the drop'):
        space.merge("b", prefer="target" if dropper == "branch" else "branch")
    assert edits["k"]["a"] == 1
    assert len(space.merge("b", prefer=dropper).conflicts) == 2
    assert space.table("t")["j"] == {"b": 1, "c": 0, "d": 0}
    assert not space.merge("b").conflicts


def test_the_target_can_undo_a_merged_drop(sites, exchange):
    space, table = sites[0], start(sites, exchange)
    space.table("b").drop_column("a")
    before = space.version
    space.merge("b")
    space.undo(to=before, table="t")
    table.patch("k", {"a": 1})
    assert not space.merge("b").conflicts and table["k"]["a"] == 1


@STORAGES
def test_a_dropped_column_takes_no_value(sites, exchange, by_column):
    table = start(sites, exchange, by_column=by_column)
    sites[0].table("t").drop_column("a")
    for write in (lambda: table.patch("k", {"a": 1}), lambda: table.put("k", (1, 2, 3, 4)),
                  lambda: table.load([{"key": "k", "a": 1, "b": 2}])):
        with pytest.raises(ms.Invalid, match="was dropped"):
            write()
    table["k"] = {"a": None, "b": 2}
    assert table["k"] == {"b": 2, "c": None, "d": None}


def test_unmerged_work_is_not_deleted(sites, exchange):
    space, table = sites[0], start(sites, exchange)
    space.table("b").patch("k", {"a": 1})
    for _ in range(2):  # A change, and then a conflict.
        with pytest.raises(ms.Refused, match="merge it first, or pass mass=True") as refused:
            space.delete_branch("b")
        assert refused.value.reason == ms.Reason.ONLY_COPY and space.table("b")["k"]["a"] == 1
        table.patch("k", {"a": 2})
    space.merge("b", prefer="target")
    space.delete_branch("b")
    space.branch("t", "b")
    space.drop("t")
    with pytest.raises(ms.Refused, match="cannot be merged"):
        space.delete_branch("b")
    space.delete_branch("b", mass=True)
    assert not space.branches()


def test_a_preference_of_the_rules_is_no_conflict(sites, exchange):
    table = start(sites, exchange)
    sites[0].set_rules("b", {"x-prefer": {"column": "a"}})
    exchange(*sites)
    edit(sites, exchange, "b", {"a": 1}, {"a": 2})
    assert not sites[0].merge("b").conflicts and table["k"]["a"] == 2


@pytest.mark.parametrize("version", [4])
def test_only_the_cells_that_conflict_stop_a_merge(sites, exchange):
    space, table = sites[0], start(sites, exchange)
    edit(sites, exchange, "t", {"a": 0}, {"a": 2})
    space.table("b").patch("k", {"b": 1})
    assert space.merge("b")[:3] == (1, 0, [])
    space.table("b").patch("k", {"a": 7, "c": 1})
    assert space.merge("b", prefer="target").cells == [("k", "a")]
    assert (table["k"]["b"], table["k"]["c"]) == (1, 1)
    assert [sorted(one.cells["a"]) for one in space.conflicts()] == [[0, 2]]


@pytest.mark.parametrize("version", [4])
def test_a_merge_writes_only_the_cells_that_the_branch_changed(sites, exchange):
    table = start(sites, exchange)
    sites[1].table("t").put("k", ZEROS | {"b": 2}, ttl=3600)
    sites[0].table("b").patch("k", {"a": 1})
    sites[0].table("b").put("j", ZEROS, ttl=3600)
    assert sites[0].merge("b").changes == 2
    exchange(*sites)
    assert table["k"] == ZEROS | {"a": 1, "b": 2} and not list(sites[0].conflicts())
    assert table.due("k") and table.due("j") == sites[0].table("b").due("j")


@pytest.mark.parametrize("version", [4])
@pytest.mark.parametrize("both", [False, True])
def test_a_merge_writes_only_the_members_that_the_branch_changed(sites, exchange, both):
    table = start(sites, exchange, typed=False)
    sites[1].table("t").put("k", ZEROS | {"b": 2}, ttl=3600)
    sites[0].table("b")["k"] = {"a": 1, "b": 0, "c": 0, "e": None}
    table.patch("k", {"c": int(both)})
    assert sites[0].merge("b").changes == 1
    exchange(*sites)
    assert table["k"] == {"a": 1, "b": 2, "c": int(both), "e": None}
    assert table.due("k") and not list(sites[0].conflicts())


@pytest.mark.parametrize("version", [4])
@pytest.mark.parametrize("prefer", [None, "branch", "target"])
@pytest.mark.parametrize("shown", [0, 1])
def test_a_merge_keeps_the_conflicts_of_other_members(sites, exchange, prefer, shown):
    table = start(sites, exchange, typed=False)
    edit(sites, exchange, "t", {"a": shown}, {"a": 2})
    sites[0].table("b")["k"] = {"a": 0, "b": 1, "c": 0}
    assert sites[0].merge("b", prefer=prefer)[:3] == (1, 0, [])
    assert table["k"] | {"a": 0} == {"a": 0, "b": 1, "c": 0}
    assert [sorted(one.cells["a"]) for one in sites[0].conflicts()] == [[shown, 2]]


@pytest.mark.parametrize("version", [4])
@pytest.mark.parametrize("shown", [0, 1])
def test_a_dict_with_too_many_members_is_merged_whole(sites, exchange, shown):
    table = sites[0].table("t")
    wide = {f"m{i}": 0 for i in range(300)}
    table["k"] = wide
    sites[0].branch("t", "b")
    table["k"] = wide | {"m0": shown}
    sites[0].table("b")["k"] = wide | {"m1": 2}
    assert sites[0].merge("b").changes == 1 and table["k"] == wide | {"m0": shown, "m1": 2}
