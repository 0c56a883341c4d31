#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a release reads lineage records with ranks, and that its own records, which have none,
give the right lineage or a declared guess.
usage: lineage_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import Checks, Place, main  # noqa: E402
from test_compacted_clocks import Device, hand_over  # noqa: E402


def carry(source: Device, target: Device) -> None:
    source.do(f"bundle create lab {source.folder}.bundle")
    target.do(f"bundle apply {source.folder}.bundle")
    os.remove(f"{source.folder}.bundle")


def found(place: Place, old: Device, *models: str) -> Device:
    """Returns a current administrator of the release's space."""
    owner = Device(place, "owner")
    old.do("space create lab")
    for name in "raw", *models:
        old.do(f"collection lab {name} --type register")
    owner.do("space join -", old.do("space invite lab")["ticket"])
    old.do(f"access grant lab {owner.do('id')['id']} admin")
    carry(old, owner)
    carry(owner, old)
    return owner


def compact(checks: Checks, *devices: Device) -> None:
    """Each administrator must hear from the other before it discards anything."""
    discarded = dict.fromkeys(devices, 0)
    for one, other in [devices, devices[::-1]] * 2:
        discarded[one] += one.do("space compact lab")["changes"]
        carry(one, other)
    checks.that(all(discarded.values()), "both discard changes", list(discarded.values()))


def right_clocks(checks: Checks, place: Place, old: Device) -> None:
    """The two take turns to tag."""
    owner = found(place, old, *"abcd")
    for model, (one, other) in zip("abcd", [(owner, old), (old, owner)] * 2, strict=True):
        other.load(f"for-{model}")
        carry(other, one)
        one.train(model)
        one.do(f"tag lab with-{model}")
        carry(one, other)
    owner.load("last")
    wanted = [["raw", *(f"for-{name}" for name in "abcd"[count::-1])] for count in range(4)]
    compact(checks, owner, old)
    for device in owner, old:
        checks.equal([device.inputs(model) for model in "abcd"], wanted, "the lineage")
    checks.equal(owner.do("lineage lab d --at with-d")["complete"], True, "it is complete")


def a_fast_clock(checks: Checks, place: Place, old: Device) -> None:
    """The release accepts the change once its time has come, and keeps only the timestamps."""
    owner, guest = found(place, old, "model", "later"), Device(place, "guest")
    owner.do(f"storage add lab {place.path('disk')}")
    guest.join(owner)
    owner.load("first")
    hand_over(owner, guest)
    guest.clock = "+10m"
    guest.load("fast")
    hand_over(guest, owner)
    owner.train("model")
    owner.load("second")
    owner.clock = old.clock = "+20m"
    carry(owner, old)
    old.do("tag lab v1")
    carry(old, owner)
    owner.train("later")
    owner.load("last")
    owner.do("tag lab v2")
    checks.equal(owner.inputs("model"), ["raw", "fast", "first"], "the log has the order")
    compact(checks, owner, old)
    checks.equal([owner.inputs("model")[0], owner.do("lineage lab model --at v1")["complete"]],
                 ["raw?", False], "a guess is declared")
    checks.equal(sorted(owner.inputs("later")), ["fast", "first", "raw", "second"],
                 "a later commit needs no guess")


def test(checks: Checks) -> None:
    for case in right_clocks, a_fast_clock:
        with Place("lineage-released") as place:
            case(checks, place, Device(place, "old", releases.meshnode(sys.argv[1])))


if __name__ == "__main__":
    main(test)
