# SPDX-License-Identifier: Apache-2.0
"""A device that is not admitted reports why: in waits, in refusal() and in peers()."""

import contextlib
import time

import pytest

import meshsync as ms


def until(condition):
    deadline = time.monotonic() + 20
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.02)
    return condition()


def test_a_used_up_ticket_is_explained(tmp_path, caplog):
    with (ms.open(tmp_path / "one", listen="127.0.0.1:0") as one,
          ms.open(tmp_path / "two") as two, ms.open(tmp_path / "three") as three):
        ticket = one.space("lab").invite(uses=1)
        assert two.join(ticket, wait=20).refusal() is None
        late = three.join(ticket)
        assert until(lambda: late.refusal()["reason"] == "ticket-used-up")
        with pytest.raises(ms.Timeout, match="its ticket is used up"):
            three.join(ticket, wait=0.01)
        late.table("notes")["a"] = 1
        assert until(lambda: "written locally only" in caplog.text)
        with pytest.raises(ms.Timeout, match="its ticket is used up"):
            late.wait(peers=1, timeout=0.01)
        with pytest.raises(ms.Timeout, match="its ticket is used up"):
            with late.txn(peers=1, timeout=0.01):
                late.table("notes")["b"] = 2
        (peer,) = [peer for peer in three.peers() if peer["id"] == one.id]
        assert peer["state"] == "refused"
        assert [(one["space"], one["direction"], one["reason"]) for one in peer["refusals"]] == [
            ("lab", "by-peer", "ticket-used-up")]


def test_a_wait_ends_when_the_admission_follows_the_data(tmp_path):
    with ms.open(tmp_path / "one", listen="127.0.0.1:0") as one:
        space = one.space("lab")
        for number in range(6):
            with ms.open(tmp_path / f"guest{number}") as guest:
                assert guest.join(space.invite(uses=1), wait=20).refusal() is None


@pytest.mark.parametrize("name", [None, "other"])
def test_a_new_ticket_replaces_a_refused_one(tmp_path, name):
    with (ms.open(tmp_path / "one", listen="127.0.0.1:0") as one,
          ms.open(tmp_path / "two") as two):
        space = one.space("lab")
        ticket = space.invite()
        space.withdraw(space.invitations()[0])
        late = two.join(ticket)
        late.table("notes")["a"] = 1
        assert until(lambda: late.refusal()["reason"] == "ticket-withdrawn")
        with pytest.warns(match="no effect") if name else contextlib.nullcontext():
            assert two.join(space.invite(uses=1), name=name, wait=20) is late
        space.wait(late.version, timeout=20)
        assert late.refusal() is None and space.table("notes")["a"] == 1


def test_joining_again_is_harmless_unless_a_removed_device_has_a_new_ticket(tmp_path):
    with (ms.open(tmp_path / "one", listen="127.0.0.1:0") as one,
          ms.open(tmp_path / "two") as two, ms.open(tmp_path / "three", network=False) as three):
        space = one.space("lab")
        ticket = space.invite()
        unsynced, member = three.join(ticket), two.join(ticket, wait=20)
        fresh = space.invite()
        member.wait(space.version, timeout=20)
        for joined in (unsynced, member):
            version = joined.version
            assert joined.node.join(fresh) is joined and joined.version == version
        space.revoke(two.id)
        assert until(member.refusal)
        assert two.join(ticket) is member
        with pytest.raises(ms.Refused, match="ask an administrator"):
            two.join(fresh)
