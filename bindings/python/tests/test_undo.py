# SPDX-License-Identifier: Apache-2.0
"""Undoing commits in either order, and undoing in a table that has a delete guard."""

import pytest

import meshsync as ms


@pytest.mark.parametrize("order", [(2, 1), (1, 2)])
def test_two_overwrites_are_undone_in_either_order(space, order):
    prices = space.table("prices")
    versions = []
    for price in (3, 30, 300):
        with space.txn() as txn:
            prices["bread"] = price
        versions.append(txn.version)
    for index in order:
        space.undo(versions[index])
    assert prices["bread"] == 3


def test_a_guard_refuses_an_undo_without_mass(space):
    prices = space.table("prices")
    space.set_policy("prices", guard_keys=2)
    with space.txn() as txn:
        prices.update(dict.fromkeys("abcd", 1))
    for dry_run in (False, True):
        with pytest.raises(ms.Refused, match="4 of 4 keys"):
            space.undo(txn.version, dry_run=dry_run)
    assert len(prices) == 4
    assert space.undo(txn.version, mass=True).changed == 4
    assert len(prices) == 0


@pytest.mark.parametrize("kept", [40, 400, 1400])
def test_a_new_member_erases_nothing_of_a_trimmed_undo(space, tmp_path, kept):
    """Compaction drops the undo's first ops, so the indexes of the rest exceed their number."""
    prices = space.table("prices")
    keys = [f"{number:04}" for number in range(3000)]
    prices.update(dict.fromkeys(keys, 1))
    with space.txn() as txn:
        prices.update(dict.fromkeys(keys, 2))
    space.undo(txn.version)
    prices.update(dict.fromkeys(keys[:-kept], 3))
    space.erase("prices", keys[-1])
    space.compact()
    with ms.open(tmp_path / "member", network=False) as member:
        joined = member.join(space.invite())
        space.create_bundle(tmp_path / "bundle")
        member.apply_bundle(tmp_path / "bundle", trust=True)
        assert set(keys) - set(joined.table("prices")) == {keys[-1]}
