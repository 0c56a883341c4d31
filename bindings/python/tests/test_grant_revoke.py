# SPDX-License-Identifier: Apache-2.0
"""Granting and revoking access, upgrading and recovering a space, on connected nodes."""

import time
from datetime import UTC, datetime, timedelta

import pytest
from old_spaces import version_1_space

import meshsync as ms

ALL = {"read", "write", "delete", "tag", "invite"}


@pytest.fixture
def mesh(tmp_path):
    """Opens nodes by their names, and closes them at the end."""
    opened = {}

    def open_it(name, **options):
        opened[name] = ms.open(tmp_path / name, listen="127.0.0.1:0", **options)
        return opened[name]
    yield open_it
    for node in opened.values():
        node.close()


@pytest.fixture
def fleet(mesh):
    """A space with administrators, and a table in it."""
    space, _ = mesh("founder").create_administered("fleet")
    space.table("notes")["first"] = 1
    return space


def until(true, seconds=20):
    end = time.monotonic() + seconds
    while not true() and time.monotonic() < end:
        time.sleep(0.02)
    return true()


def test_compacting_waits_for_administrators(mesh, fleet):
    with pytest.raises(ms.Unsupported, match="compactable"):
        fleet.compact()
    office = mesh("office")
    home, _ = office.create_administered("home", compactable=True)
    home.name_device("office")
    home.table("notes")["key"] = 0
    ben = mesh("ben").join(home.invite(), wait=20)
    for number in range(5):
        ben.wait(ben.table("notes").put("key", number), peers=1, timeout=20)
    assert until(lambda: ben.compact().readable_since is not None)
    founder = office.id
    office.close()
    ben.table("notes")["key"] = 5
    ben.table("notes")["key"] = 6
    told = ben.compact()
    assert (told.held_by, told.device, told.name) == ("administrator", founder, "office")


def test_an_upgraded_space_has_an_administrator(mesh):
    home = version_1_space(mesh("founder"), "home")
    home.table("notes")["first"] = 1
    home.name_device("office")
    ben = mesh("ben").join(home.invite(), wait=20)
    home.wait(ben.table("notes").put("second", 2), timeout=20)
    with pytest.raises(ms.Refused, match="version 1"):
        home.grant(ben.node.id, "reader")
    with pytest.raises(ms.Refused, match=r"only \w+ \(office\) can upgrade"):
        ben.upgrade()
    with pytest.raises(ms.Invalid, match="control characters"):
        ben.name_device("two\nlines")
    home.upgrade()
    home.grant(ben.node.id, "reader")
    assert until(lambda: not ben.explain(ben.node.id, "write"))
    assert ben.info()["space_version"] == 2
    assert [one.name for one in ben.access()] == ["office", ""]
    assert dict(ben.table("notes")) == {"first": 1, "second": 2}


def test_writes_of_a_revoked_device_are_excluded(mesh, fleet):
    """Ben writes after his revocation. Carl receives those writes before the revocation."""
    ben, carl = (mesh(name).join(fleet.invite(), wait=20) for name in ("ben", "carl"))
    removed, founder = ben.node.id, fleet.node.id
    for space in (fleet, carl):
        space.wait(ben.table("notes").put("before", "counts"), timeout=20)
    ben.node.close()
    carl.node.close()
    assert [one.device for one in fleet.revoke(removed[:12], dry_run=True)] == [removed]
    assert fleet.explain(removed, "write")
    with pytest.raises(ms.Refused, match="no peer answered.*offline=True"):
        fleet.revoke(removed[:12])
    (gone,) = fleet.revoke(removed[:12], offline=True)
    assert (gone.device, gone.reason, gone.rights, gone.decided_by) == (removed, "removed", set(),
                                                                        founder)
    fleet.table("notes")["secret"] = "not for Ben"
    fleet.node.close()

    ben, carl = mesh("ben").space("fleet"), mesh("carl").space("fleet")
    late = ben.table("notes").put("after", "counts nowhere")
    ben.table("notes")["before"] = "changed"
    carl.node.add_peer(ben.node.addresses[0])
    carl.wait(late, timeout=20)
    assert carl.table("notes")["after"] == "counts nowhere"

    fleet = mesh("founder").space("fleet")
    carl.node.add_peer(fleet.node.addresses[0])
    carl.wait(fleet.version, timeout=20)
    assert until(lambda: carl.digest == fleet.digest)
    for space in (fleet, carl):
        assert dict(space.table("notes")) == {"first": 1, "before": "counts",
                                              "secret": "not for Ben"}
    assert until(lambda: not ben.explain(removed, "write"))
    with pytest.raises(ms.Refused, match="was removed from"):
        ben.table("notes")["more"] = 1
    assert "secret" not in ben.table("notes")

    fleet.grant(removed, "member")
    assert fleet.table("notes")["after"] == "counts nowhere"
    assert [str(one) for one in fleet.decisions()] == [
        f"{founder[:16]} removed {removed[:16]}",
        f"{founder[:16]} lets {removed[:16]} read, write, delete, tag, invite"]


def test_a_ticket_for_one_reader(mesh, fleet):
    ticket = fleet.invite(uses=1, role="reader", expires=timedelta(hours=1))
    (invitation,) = fleet.invitations()
    assert invitation.open and (invitation.uses, invitation.used) == (1, 0)
    dora = mesh("dora").join(ticket, wait=20)
    assert until(lambda: dora.explain(dora.node.id, "read"))
    assert dora.table("notes")["first"] == 1
    with pytest.raises(ms.Refused, match="may not write"):
        dora.table("notes")["k"] = "v"
    with pytest.raises(ms.Refused):
        dora.invite()
    with pytest.raises(ms.Timeout):
        mesh("late").join(ticket, wait=3)
    (invitation,) = fleet.invitations()
    assert not invitation.open and (invitation.uses, invitation.used) == (1, 1)
    assert invitation.rights == {"read"} and invitation.inviter == fleet.node.id
    assert timedelta(minutes=59) < invitation.expires - datetime.now(UTC) < timedelta(hours=1)
    assert "is closed: admitted 1 of 1, allowed to read, until 2" in str(invitation)
    fleet.grant(dora.node.id, "writer")
    dora.wait(fleet.version, timeout=20)
    fleet.wait(dora.table("notes").put("k", "v"), timeout=20)
    assert fleet.table("notes")["k"] == "v"


def test_invitations_expire_and_can_be_withdrawn(fleet):
    fleet.invite()
    fleet.invite(mine=True)
    plain, mine = sorted(fleet.invitations(), key=lambda one: one.mine)
    assert (plain.uses, plain.rights) == (None, ALL)
    assert timedelta(hours=23) < plain.expires - plain.made <= timedelta(hours=24)
    assert mine.uses == 1 and mine.expires - mine.made <= timedelta(minutes=10)
    fleet.withdraw(plain)
    fleet.withdraw(mine.id[:12])
    assert not any(one.open for one in fleet.invitations())
    fleet.invite(expires="never")
    assert [one.expires for one in fleet.invitations() if one.open] == [None]
    with pytest.raises(ms.NotFound, match="no invitation"):
        fleet.withdraw("x")
    with pytest.raises(ms.NotFound):
        fleet.withdraw("ab" * 32)


def test_the_key_takes_the_place_of_a_lost_founder(mesh):
    space, key = mesh("founder").create_administered("fleet")
    assert str(key).startswith("msr1") and str(key) not in repr([key])
    with pytest.raises(ms.Exists):
        space.node.create_administered("fleet")
    anna, ben = (mesh(name).join(space.invite(), wait=20) for name in ("anna", "ben"))
    founder = space.node.id
    anna.wait(space.version, timeout=20)
    space.node.close()
    with pytest.raises(ms.Refused, match="no administrator"):
        anna.revoke(founder)
    with pytest.raises(ms.Invalid):
        anna.recover("msr1")
    anna.recover(key.upper().replace("-", " "), instead=founder)
    levels = {one.device: (one.level, one.rights) for one in anna.access()}
    assert levels[anna.node.id] == (1, ALL) and levels[founder] == (None, set())
    anna.grant(ben.node.id, "admin", level=3)
    assert str(anna.decisions()[-1]).endswith("invite, as an administrator of level 3")
    anna.replace(ben.node.id, "ab" * 32)
    assert anna.explain("ab" * 32, "write").level == 3 and not anna.explain(ben.node.id, "read")


def test_revoking_with_invited_members(mesh, fleet):
    anna = mesh("anna").join(fleet.invite(), wait=20)
    ben = mesh("ben").join(anna.invite(), wait=20)
    fleet.wait(ben.version, timeout=20)
    both = [anna.node.id, ben.node.id]
    assert [one.device for one in fleet.revoke(both[0], dry_run=True)] == both[:1]
    going = fleet.revoke(both[0], with_invited=True, dry_run=True)
    assert [one.device for one in going] == both and all(going)
    gone = fleet.revoke(both[0], with_invited=True)
    assert [one.device for one in gone] == both and not any(gone)
    with pytest.raises(ms.NotFound, match="no member"):
        fleet.revoke(both[0], dry_run=True)
    fleet.grant(both[1].upper(), "member")
    assert [one.device for one in fleet.revoke(both[1].upper())] == both[1:]


def test_invalid_decisions_are_refused(fleet):
    other = "ab" * 32
    for role, level in (("king", None), ("reader", 2), ("admin", 1), ("admin", 16), ("admin", -1)):
        with pytest.raises(ms.Invalid):
            fleet.grant(other, role, level=level)
    for wish in ({"uses": 0}, {"uses": -1}, {"role": "admin"}):
        with pytest.raises(ms.Invalid):
            fleet.invite(**wish)
    with pytest.raises(ms.Invalid):
        fleet.grant("x" * 64, "reader")
    with pytest.raises(ms.NotFound):
        fleet.revoke(other)
    assert not fleet.decisions() and not fleet.invitations()


def test_the_usual_space_has_an_administrator(mesh):
    founder = mesh("founder")
    keyed, key = founder.create_administered("keyed", strict=False)
    assert str(key).startswith("msr1")
    ben = mesh("ben")
    for home in (founder.space("home"), keyed):
        there = ben.join(home.invite(), wait=20)
        assert there.info()["space_version"] == 4 and there.info()["members"] == 2
        there.table("notes")["k"] = 1
        there.set_policy("notes", guard_keys=5)
        there.compact()
        home.revoke(ben.id)
        assert not home.explain(ben.id, "read")
    version_1_space(founder, "older").upgrade()
    older = ben.join(founder.space("older").invite(), wait=20)
    assert older.info()["space_version"] == 2
    older.table("notes")["k"] = 1
    older.set_policy("notes", guard_keys=5)  # The space is not strict.
    with pytest.raises(ValueError, match="version"):
        founder.space("other", version=1)


def test_a_space_without_administrators(mesh):
    space = version_1_space(mesh("founder"), "home")
    other = "ab" * 32
    for call in (lambda: space.grant(other, "reader"), lambda: space.revoke(other),
                 lambda: space.replace(space.node.id, other), lambda: space.invite(uses=1)):
        with pytest.raises(ms.Refused, match="version 1"):
            call()
    assert str(space.invite()).startswith("mst1") and len(space.invitations()) == 1


def test_a_required_label_and_a_new_key(mesh):
    founder, guest = mesh("founder"), mesh("guest")
    space = founder.space("customers", require_label="eu")
    space.table("notes")["first"] = 1
    with pytest.raises(ms.Invalid, match="does not require the label 'us'"):
        founder.space("customers", require_label="us")
    joined, old = guest.join(space.invite()), guest.id
    assert joined.info()["label"] == "eu"
    assert until(lambda: space.explain(old, "read").reason == "unlabelled")
    with pytest.raises(ms.Refused, match="requires the label eu"):
        space.grant(old, "reader")
    bundle = founder.path + ".bundle"
    with pytest.raises(ms.Refused, match="must be encrypted"):
        space.create_bundle(bundle, encrypt=False)
    space.create_bundle(bundle)
    with pytest.raises(ms.Refused, match="encrypted for other devices"):
        guest.apply_bundle(bundle)
    with pytest.raises(ms.Locked, match="while it is open"):
        ms.rotate_key(guest.path)
    guest.close()
    with pytest.raises(ms.WrongState, match="not admitted.*anyway=True"):
        ms.rotate_key(guest.path)
    space.grant(old, "reader", label="eu")
    with mesh("guest") as guest:
        assert until(lambda: guest.space("customers").info()["joined"])
    ms.rotate_key(guest.path)
    with mesh("guest") as guest:
        joined = guest.space("customers")
        assert joined.rotation_steps() == {old: "replace"}
        assert until(lambda: space.explain(guest.id, "read").reason == "unlabelled")
        space.replace(old, guest.id[:16], label="eu")
        assert until(lambda: not joined.rotation_steps())
        assert joined.table("notes")["first"] == 1
    assert ms.discard_keys(guest.path) == 1


@pytest.mark.parametrize("length", [1, 31, 32, 64])
def test_labels_of_any_length_through_a_client(mesh, run, length):
    node = mesh("owner")
    run(f"import meshsync as ms\nwith ms.open({node.path!r}, client=True) as client:\n"
        f"    label = 'e' * {length}\n"
        "    client.space('s', require_label=label).grant('ab' * 32, 'reader', label=label)")
    assert node.space("s", require_label="e" * length).explain("ab" * 32, "read")
