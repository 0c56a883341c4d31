# SPDX-License-Identifier: Apache-2.0
"""Listing and explaining the rights of devices."""

import pytest

import meshsync as ms


def test_devices_and_their_rights(pair):
    here, there = pair
    here.wait(there.version)  # Afterwards the founder knows that the second device has joined.
    founder, guest = here.access()
    assert (founder.device, founder.reason, founder.invited_by) == (here.node.id, "founder", None)
    assert (guest.device, guest.reason, guest.invited_by) == (there.node.id, "invited",
                                                              here.node.id)
    assert founder.rights == guest.rights == {"read", "write", "delete", "tag", "invite"}
    assert founder.joined <= guest.invited <= guest.joined and guest.joined.tzinfo is not None
    assert there.access() == here.access()
    assert guest.last_contact >= guest.joined and not guest.departed


def test_explaining(space):
    mine = space.explain(space.node.id[:8], "write", "notes", "a")
    assert mine and mine.allowed and 'may write in "notes" of "lab": it created' in str(mine)
    stranger = space.explain("ab" * 32, "read")
    assert not stranger and stranger.reason == "stranger" and "did not join" in stranger.words
    with pytest.raises(ms.Invalid):
        space.explain(space.node.id, "dance")
    with pytest.raises(ms.Invalid):
        space.explain("x" * 64, "read")
    with pytest.raises(ms.NotFound, match="no device of the space"):
        space.explain("x", "read")
    assert [space.explain(one, "read").device for one in space.access()] == [space.node.id]


def test_a_peer_vouches_for_the_content(pair):
    here, there = pair
    version = there.table("notes").put("key", 1)
    here.wait(version, agreed=True)
    with pytest.raises(ms.Timeout, match="1 of 2 peers have shown the same content"):
        here.wait(version, agreed=True, peers=2, timeout=0)
