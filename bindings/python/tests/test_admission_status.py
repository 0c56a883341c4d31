# SPDX-License-Identifier: Apache-2.0
"""A device that is not admitted says why: in waits, in refusal() and in peers()."""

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
