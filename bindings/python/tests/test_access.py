# SPDX-License-Identifier: Apache-2.0
"""Listing and explaining the rights of devices."""

import os

import pytest
from test_tag_promise import eventually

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


def test_the_lag_of_a_device_that_is_away(pair):
    here, there = pair
    here.table("t")["seen"] = 1
    here.wait(peers=1)
    assert [one.lag_changes for one in here.access()] == [None, None]
    there.node.close()
    for key in "ab":
        here.table("t")[key] = 1
    eventually(lambda: [one.lag_changes for one in here.access()] == [None, 2])


def test_a_peer_reports_why_it_cannot_catch_up(tmp_path):
    def reported():
        return [(peer.lacks_room, peer.folder_blocked) for peer in here.contents.peers()]

    with (ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub,
          ms.open(tmp_path / "small", content_bytes_max=1 << 20) as small):
        here = hub.space("lab")
        here.files("f").write("large", b"")
        there = small.join(here.invite(), wait=60)
        eventually(lambda: reported() == [(False, False)])
        here.files("f").write("large", os.urandom(2_000_000))
        eventually(lambda: reported() == [(True, False)])
        del here.table("f")["large"]
        (tmp_path / "live").mkdir()
        there.add_folder(tmp_path / "live")
        (tmp_path / "live").rename(tmp_path / "moved")
        here.files("live").write("note", b"text")
        eventually(lambda: reported() == [(False, True)])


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
