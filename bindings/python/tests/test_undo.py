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
