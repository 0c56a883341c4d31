# SPDX-License-Identifier: Apache-2.0
"""A Python node hosts mailboxes."""

import pytest

import meshsync as ms


def test_mailboxes_are_managed(node, tmp_path, monkeypatch):
    assert node.mailboxes() == []
    with pytest.raises(ms.WrongState, match="address"):
        node.create_mailbox("b")
    with pytest.raises(ms.Invalid, match="50GiB"):
        node.create_mailbox("b", quota="much", address="unix:a")
    ticket = node.create_mailbox("b", quota="3TiB", address="unix:a")
    assert ticket.startswith("msm1") and ticket not in repr(ticket)
    assert node.mailbox_ticket("b", address="unix:a") != ticket
    node.create_mailbox("a", address="unix:a")
    node.set_mailbox_quota("a", "100 kB")
    assert [box[:3] for box in node.mailboxes()] == [("a", 100000, 0), ("b", 3 << 40, 0)]
    node.delete_mailbox("b")
    with pytest.raises(ms.NotFound):
        node.set_mailbox_quota("b", 1 << 20)
    node.close()
    monkeypatch.chdir(tmp_path)
    with ms.open("node", read_only=True) as reader:
        monkeypatch.chdir("/")
        (box,) = reader.mailboxes()
        assert (box.name, box.ticket_open, box.written) == ("a", True, None)
        with pytest.raises(ms.ReadOnly):
            reader.delete_mailbox("a")
