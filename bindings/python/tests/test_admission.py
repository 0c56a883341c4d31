# SPDX-License-Identifier: Apache-2.0
"""The effect of a revocation on invited devices and open tickets; inviting before a first sync."""

import pytest

import meshsync as ms


@pytest.fixture
def nodes(tmp_path):
    opened = [ms.open(tmp_path / str(number), listen="127.0.0.1:0") for number in range(3)]
    yield opened
    for node in opened:
        node.close()


def ids(invitations):
    return {one.id for one in invitations}


def test_a_device_invites_before_its_first_sync(nodes, tmp_path):
    with ms.open(tmp_path / "founder") as founder:  # It does not listen, so nobody reaches it.
        home = founder.space("home")
        home.table("notes")["key"] = 1
        ben = nodes[0].join(home.invite())
        assert not ben.info()["joined"]
        carl = nodes[1].join(ben.invite())
        founder.add_peer(nodes[0].addresses[0])
        carl.wait(home.version, timeout=20)
        assert carl.table("notes")["key"] == 1


def test_revoke_names_and_withdraws_open_tickets(nodes, caplog):
    home = nodes[0].space("home")
    ben = nodes[1].join(home.invite(), wait=20)
    carl = nodes[2].join(home.invite(uses=2), wait=20)
    founders = ids(home.invitations())
    home.grant(ben.node.id, "admin")
    ben.wait(home.version, timeout=20)
    puppet = "ab" * 32
    ben.grant(puppet, "member")
    ben.invite()
    carl.invite()
    for space in (ben, carl):
        home.wait(space.version, timeout=20)
    carls = ids(one for one in home.invitations() if one.inviter == carl.node.id)

    with pytest.raises(ms.Refused, match="outranks"):
        ben.revoke(home.node.id, dry_run=True)
    plan = home.revoke(ben.node.id, with_invited=True, withdraw_tickets=True, dry_run=True)
    assert [one.device for one in plan] == [ben.node.id, puppet]
    assert plan[1].admitted_by == ben.node.id and plan[1].ticket is None
    assert plan[0].ticket in founders and not plan[0].withdrawn_ticket
    assert (ids(plan.withdrawn), ids(plan.open_tickets)) == (founders | carls, set())
    assert all(one.open for one in home.invitations())

    gone = home.revoke(ben.node.id, with_invited=True)
    assert len(gone) == 2 and not any(gone)
    assert ids(gone.withdrawn) == {plan[0].ticket}
    assert ids(gone.open_tickets) == (founders | carls) - {plan[0].ticket}

    replaced = home.replace(carl.node.id, "cd" * 32, withdraw_tickets=True)
    assert ids(replaced.withdrawn) == founders - {plan[0].ticket} and not replaced.open_tickets
    assert not any(one.open for one in home.invitations())
