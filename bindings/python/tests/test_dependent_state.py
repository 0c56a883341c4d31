# SPDX-License-Identifier: Apache-2.0
"""References to a device follow its key rotations, and references to a space follow its ID."""

import pickle
import shutil
import subprocess
import sys
import time

import pytest
from federated_kit import NOISE, Sites

import meshsync as ms


class Team(Sites):
    """Site 0 is the administrator."""

    def rotate(self, site):
        old, path = self.nodes[site].id, self.nodes[site].path
        self.nodes[site].close()
        ms.rotate_key(path)
        self.nodes[site] = ms.open(path, network=False)
        self.sync()
        return old

    def replace(self, site):
        for old, action in self[site].rotation_steps().items():
            if action == "replace":
                self[0].replace(old, self.nodes[site].id)
            else:
                self[0].revoke(old)
        self.sync()

    def add(self, ticket):
        self.nodes.append(ms.open(self.folder / str(len(self.nodes)), network=False))
        return self.nodes[-1].join(ticket)

    def steal(self, site):
        path = self.nodes[site].path
        self.nodes[site].close()
        shutil.copytree(path, self.folder / "thief")
        self.nodes[site] = ms.open(path, network=False)
        self.nodes.append(ms.open(self.folder / "thief", network=False))

    def contest(self, key, site):
        """Let a site and then site 0 write a key concurrently, and return the winner."""
        for writer in (site, 0):
            time.sleep(0.005)
            self[writer].table("t")[key] = writer
        self.sync()
        return self[0].table("t")[key]


@pytest.fixture
def team(tmp_path):
    with Team(tmp_path) as made:
        for tag in ("v1", "v2"):
            made[0].table("t")["model"] = tag
            made[0].tag(tag)
        made[0].alias("prod", "v1")
        made[0].set_rules("t", {"x-prefer": {"devices": [made.ids[1]]}})
        made.sync()
        yield made


def targets(space):
    return {one.device: one.state for one in space.rollout("prod").devices}


def test_references_outlast_rotations_and_compaction(team):
    team[1].rollout("prod", "v2", devices="b")
    with team[1].trial("prod"):
        pass
    for key in "xyz":
        team.rotate(1)
        assert team.contest(key, 1) == 1
        assert targets(team[0]) == {team.nodes[1].id: "healthy"}
        if key != "x":
            team.replace(1)
    team[0].compact(keep=0, force=True)
    newcomer = team.add(team[0].invite())
    team.sync()
    for space in (team[0], team[1], newcomer):
        assert [space.table("t")[key] for key in "xyz"] == [1, 1, 1]
        assert targets(space) == {team.nodes[1].id: "healthy"}
    assert team[1].report("prod", False)
    team.rotate(1)
    assert targets(team[0]) == {team.nodes[1].id: "failed"}


def test_a_rotation_does_not_change_the_share_of_a_rollout(team):
    team[0].rollout("prod", "v2", percent=50, devices="a")
    chosen = team.ids[1] in targets(team[0])
    for _ in range(5):
        team.rotate(1)
        assert (team.nodes[1].id in targets(team[0])) == chosen


def test_the_successor_of_a_stolen_key_inherits_nothing(team):
    team[0].grant(team.ids[1], "admin")  # So the thief can sign grants for its own keys.
    team[0].rollout("prod", "v2", devices="b")
    team.sync()
    team.steal(1)
    for site in (1, 3, 3):
        team.rotate(site)
    team.replace(1)
    assert team.contest("owner", 1) == 1
    with pytest.raises(ms.Refused, match="was removed"):
        team.contest("thief", 3)
    assert list(targets(team[0])) == [team.nodes[1].id]


@pytest.mark.parametrize("named", range(3))
def test_a_device_loses_its_rights_with_all_its_keys(team, named):
    keys = [team.rotate(1), team.rotate(1), team.nodes[1].id]
    with pytest.raises(ms.Refused, match="has rotated its key"):
        team[0].grant(keys[named], "reader", offline=True)
    team[0].revoke(keys[named], offline=True)
    assert not any(one.rights for one in team[0].access() if one.device in keys)


def test_an_erasure_is_unfinished_while_a_concurrent_write_remains(team):
    team[0].table("u")["k"] = "Ann, 1 Old Street"
    team.sync()
    team[1].table("u")["k"] = "Ann, 1 Old Street, flat 2"
    team[0].erase("u", "k")
    team.send(1, 0)
    with pytest.raises(ms.ErasurePending, match="cop"):
        team[0].erase()
    team[0].erase("u", "k")
    assert team[0].erase().waits_for is None


def test_an_earlier_id_selects_the_device(team):
    team[1].table("t")["before"] = 1
    old = team.rotate(1)
    team[1].table("t")["after"] = 1
    team.sync()
    settings = {"size": 2, "clip": 1, "rounds": 1, "aggregators": ["a", "c"]}
    by_name = team[0].create_task("t", contributors=["a", "b"], **settings)
    team.replace(1)
    assert team[0].create_task("t", contributors=["a", old], **settings).id == by_name.id
    team[0].rollout("prod", "v2", devices=old)
    assert list(targets(team[0])) == [team.nodes[1].id]
    team[0].undo(device=old)
    assert list(team[0].table("t")) == ["model"]


def test_the_ledger_lists_a_rotated_device_once(team):
    def spend(name, limit):
        task = team.create(name, **NOISE)
        team.nodes[2].set_budget("people", epsilon=limit, delta=NOISE["delta"])
        team[2].task(task, budget="people").submit(1, [1, 1])
        team.sync()

    spend("first", 3)
    team.rotate(2)
    spend("second", 4)
    assert team[0].ledger() == [team.nodes[2].budget("people")]


def test_invitations_follow_both_devices(team):
    team.add(team[1].invite())
    team.sync()
    for site in (1, 3):
        team.rotate(site)
        team.replace(site)
    revoked = team[0].revoke(team.nodes[1].id, with_invited=True)
    assert [one.device for one in revoked] == [team.nodes[1].id, team.nodes[3].id]


def test_a_rotated_device_admits_the_devices_of_its_user(team):
    ticket = team[1].invite(mine=True)
    team.rotate(1)
    added = team.add(ticket)
    team.send(3, 1)
    assert team[1].explain(added.node.id, "write")


@pytest.mark.parametrize("uses", [None, 1])
def test_a_second_ticket_sets_the_role(team, caplog, uses):
    known = {one.id for one in team[0].invitations()}
    late = team.add(team[0].invite())
    late.table("t")["early"] = 1
    time.sleep(0.005)
    team[0].withdraw(next(one for one in team[0].invitations() if one.id not in known))
    team.send(0, 1)
    late = team.nodes[3].join(team[1].invite(role="reader", uses=uses))
    for step in ((3, 1), (1, 3), (1, 0), (0, 1, 3)):
        assert late.info()["role"] == "reader"
        with pytest.raises(ms.Refused):
            late.table("t")["k"] = 1
        team.send(*step)
        assert not team[1].explain(late.node.id, "write")
    assert caplog.text.count("again, with the role reader") == 1
    assert late.table("t")["model"] == "v2"
    assert not any("early" in team[site].table("t") for site in (0, 1, 3))


@pytest.mark.parametrize("role, how", [("reader", "owner"), ("writer", "owner"),
                                       ("reader", "client"), ("reader", "left")])
def test_a_second_ticket_undoes_what_its_role_forbids(team, caplog, role, how):
    late = team.add(team.ticket)
    late.table("t").update(early=1, model="mine")
    late.tag("mine")
    late.alias("best", "mine")
    late.invite()
    ticket = team[1].invite(role=role)
    if how == "left":
        late.leave(force=True)
    if how == "client":
        code = "import sys, meshsync; meshsync.open(sys.argv[1], client=True).join(sys.argv[2])"
        subprocess.run([sys.executable, "-c", code, late.node.path, ticket], check=True)
    else:
        late.node.join(ticket)
        deadline = time.monotonic() + 60
        while "tags: 2, tickets: 1" not in caplog.text:  # Another thread writes the log.
            assert time.monotonic() < deadline
            time.sleep(0.01)
    team.send(3, 1)  # The administrator is away.
    assert dict(team[1].table("t")) == (
        {"model": "v2"} if role == "reader" else {"model": "mine", "early": 1})
    assert len(team[1].tags()) == len(team[0].tags())
    assert [one.open for one in team[1].invitations()].count(False) == 1


def test_a_member_that_erased_the_space_keeps_its_writes(team):
    team[2].table("t")["kept"] = 1
    team.sync()
    with pytest.raises(ms.WrongState, match="only copy"):  # A bundle brings no acknowledgement.
        team[2].leave(erase=True)
    team[2].leave(erase=True, force=True)
    team.nodes[2].join(team[1].invite(role="reader"))
    team.sync()
    assert team[2].info()["role"] == "reader" and team[2].table("t")["kept"] == 1


def test_a_pickle_names_its_space_by_id(team):
    pickles = [pickle.dumps(one) for one in (team[1].table("t"), team[1].files("t"))]
    team[1].leave(erase=True)
    team.nodes[1].space("lab").table("t")["model"] = "private"
    for data in pickles:
        with pytest.raises(ms.NotFound, match="no longer"):
            pickle.loads(data)
    team.nodes[1].join(team.ticket, "renamed")
    team.send(0, 1)
    assert pickle.loads(pickles[0])["model"] == "v2"
