# SPDX-License-Identifier: Apache-2.0
"""Nodes that never connect to each other sync a space through a relay."""

import pytest
from old_spaces import version_1_space

import meshsync as ms


@pytest.fixture
def hub(tmp_path):
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as node:
        yield node


def test_join_wait_and_catch_up(tmp_path, hub):
    with ms.open(tmp_path / "a") as a:
        here = a.space("lab")
        assert here.relay() is None
        here.add_relay(hub.create_mailbox("lab", quota=10 ** 7))
        here.table("t")["k"] = 1
        with ms.open(tmp_path / "b") as b:
            assert b.join(here.invite(), wait=60).table("t")["k"] == 1 and not b.peers()
        here.table("t")["k"] = 2
        here.wait_relay(60)
        relay = here.relay()
        assert (relay.id, relay.state, relay.unsent, relay.faults) == (hub.id, "live", 0, 0)
    with ms.open(tmp_path / "b") as b:
        there = b.space("lab")
        there.catch_up(60)
        assert there.table("t")["k"] == 2
        with pytest.raises(ms.Refused, match="administrator"):
            there.remove_relay()
        hub.close()
        with pytest.raises(ms.Timeout, match="relay"):
            there.wait_relay(0.1)


def test_a_sync_is_incomplete_until_a_member_has_sent_the_data_of_a_tag(tmp_path, hub):
    with ms.open(tmp_path / "a") as a:
        here = a.space("lab")
        here.add_relay(hub.create_mailbox("lab", quota=10 ** 7))
        here.table("t")["k"] = "tagged"
        with ms.open(tmp_path / "b") as b:
            b.join(here.invite(), wait=60).wait_relay(60)
        here.wait_relay(60)
    with ms.open(tmp_path / "b") as b:
        there = b.space("lab")
        there.table("t")["other"] = 1
        there.tag("v1")
        there.wait_relay(60)
        version = there.version
    with ms.open(tmp_path / "a", network=False) as a:  # It discards a value that the tag has.
        for number in range(3):
            a.space("lab").table("t")["k"] = number
        a.space("lab").compact()
    with ms.open(tmp_path / "a", metered=True) as a:
        for _ in range(2):
            with pytest.raises(ms.Timeout, match="incomplete"):
                a.sync()
        with pytest.raises(ms.Timeout, match="data of a tag"):
            a.space("lab").wait(version, timeout=0.1)
        with ms.open(tmp_path / "b", metered=True) as b:
            b.sync()
        a.sync(budget="1GB")
        a.space("lab").wait(version, timeout=60)
        assert not a.sync().more
        with a.space("lab").at("v1") as tagged:
            assert dict(tagged["t"]) == {"k": "tagged", "other": 1}


def test_a_client_process_uses_the_owners_relay(tmp_path, hub, run):
    with ms.open(tmp_path / "a") as a:
        a.space("lab")
        assert run("""
            import sys, meshsync
            with meshsync.open(sys.argv[1], client=True) as node:
                space = node.space("lab")
                space.add_relay(sys.argv[2])
                space.wait_relay(25)
                print(space.relay().state, space.invite()[:4])
            """, tmp_path / "a", hub.create_mailbox("lab", quota=10 ** 7)) == "live mst3\n"


def test_files_are_counted(tmp_path, hub):
    with ms.open(tmp_path / "a") as a:
        here = a.space("lab")
        here.add_relay(hub.create_mailbox("lab", quota=10 ** 7))
        here.files("f").write("sent", b"a" * 1000)
        here.wait_relay(60)
        assert here.relay().unsent_files == 0
        hub.close()
        here.files("f").write("unsent", b"b" * 1000)
        assert (here.relay().unsent_files, here.relay().missing_files) == (1, 0)


def test_refusals(node, space, hub):
    ticket = hub.create_mailbox("lab", quota=10 ** 7)
    for error, call in ((ms.NotFound, space.wait_relay), (ms.NotFound, space.remove_relay),
                        (ms.Invalid, lambda: space.add_relay(space.invite())),
                        (ms.Invalid, lambda: space.add_relay(ticket, label="eu")),
                        (ms.Refused, lambda: version_1_space(node, "old").add_relay(ticket))):
        with pytest.raises(error):
            call()
    space.add_relay(ticket)
    with pytest.raises(ms.Exists):
        node.space("second").add_relay(ticket)
    with pytest.raises(ms.Error, match="not started"):
        space.wait_relay()
