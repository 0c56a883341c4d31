# SPDX-License-Identifier: Apache-2.0
"""Loads and undo refuse the internal collections, as meshnode does."""

import pytest

import meshsync as ms


@pytest.mark.parametrize("name", ["connectors", "sources", "publications", "survey", "tasks"])
def test_records_are_not_loaded_or_undone(space: ms.Space, name: str) -> None:
    assert space.table("meshsync.mine").load([{"key": "k", "x": 1}]) == 1
    records = space.table(f"meshsync.{name}")
    version = space.version
    with pytest.raises(ms.Refused, match="internal collection"):
        records.load([{"key": "k", "x": 1}])
    with pytest.raises(ms.Refused, match="internal collection"):
        space.undo(to=version, table=f"meshsync.{name}")
    assert space.version == version
