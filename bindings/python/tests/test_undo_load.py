# SPDX-License-Identifier: Apache-2.0
"""Undoing a whole load, on the node that made it or on another."""

import pytest

import meshsync as ms


def test_another_node_undoes_a_load_and_then_the_undo(pair):
    here, there = pair
    table = here.table("rows", {"x": int})
    table["0"] = {"x": -1}
    result = table.load({"id": [0, 1], "x": [5, 6]}, key="id", notes={"load": "mine"})
    table["2"] = {"x": 7}
    there.wait(here.version, timeout=20)
    undone = there.undo(load=result.id)
    assert dict(there.table("rows").items()) == {"0": {"x": -1}, "2": {"x": 7}}
    there.undo(undone.version)
    assert [row["x"] for row in there.table("rows").values()] == [5, 6, 7]


def test_a_load_without_commits_of_its_own(space):
    table = space.table("rows", {"x": int})
    with pytest.raises(ms.Error) as failure:
        table.load({"id": [1, 1], "x": [5, 6]}, key="id")
    assert space.undo(load=failure.value.load).changed == 0
    with space.txn():
        result = table.load({"id": [1], "x": [5]}, key="id")
    with pytest.raises(TypeError, match="result of Table.load"):
        space.undo(load=1)
    with pytest.raises(ms.NotFound, match="no commit of load"):
        space.undo(load="0" * 32)
    assert len(table) == 1
    assert space.undo(load=result).changed == 1 and len(table) == 0
