# SPDX-License-Identifier: Apache-2.0
"""A node that has joined, was restored or was repaired knows whether it has caught up."""

import contextlib
import shutil
import subprocess
import tarfile
import time
from pathlib import Path

import pytest

import meshsync as ms


class Lab:
    """Members of one space, whose network is off until a test connects them."""

    def __init__(self, folder, names="abc"):
        self.folder, self.nodes, self.bundles = folder, {}, 0
        self.ticket = self.open("a").space("lab").invite()
        for name in names[1:]:
            self.open(name).join(self.ticket)
            self.send(name, "a")
        for name in names[1:]:
            self.send("a", name)

    def __getitem__(self, name):
        return self.nodes[name].space("lab")

    def close(self):
        for node in self.nodes.values():
            node.close()

    def open(self, name, **options):
        if name in self.nodes:
            self.nodes[name].close()
        self.nodes[name] = ms.open(self.folder / name, **(options or {"network": False}))
        return self.nodes[name]

    def connect(self, name, to=None):
        self.open(name, lan=False, **({"peers": self.nodes[to].addresses} if to
                                      else {"listen": "127.0.0.1:0"}))

    def bundle(self, name, **options):
        self.bundles += 1
        time.sleep(0.002)  # Bundles are dated in milliseconds.
        self[name].create_bundle(self.folder / str(self.bundles), encrypt=False, **options)
        return self.folder / str(self.bundles)

    def send(self, sender, receiver, **options):
        self.nodes[receiver].apply_bundle(self.bundle(sender, **options))

    def restore(self, name, lost=lambda: None):
        self.nodes[name].backup(self.folder / f"{name}.backup")
        lost()
        self.nodes[name].close()
        shutil.rmtree(self.folder / name)
        ms.restore(self.folder / f"{name}.backup", self.folder / name)
        self.open(name)

    def state(self, name):
        state = self[name].catch_up_state()
        assert state.caught_up == (state.message is None)
        return state.caught_up, state.cause, state.route


@pytest.fixture
def lab(tmp_path):
    with contextlib.closing(Lab(tmp_path)) as made:
        yield made


def test_a_first_sync_is_remembered(lab):
    assert lab.state("a") == (True, None, None)
    assert lab.state("b") == (True, "joined", "bundle")
    lab.open("d").join(lab.ticket)
    assert lab.state("d") == (False, "joined", None)
    with pytest.raises(ms.Error, match="received nothing"):
        lab["d"].assume_caught_up()
    lab.connect("a")
    lab.connect("d", "a")
    lab.nodes["d"].join(lab.ticket, wait=60)
    lab.open("d")
    assert lab.state("d") == (True, "joined", "peer")


def test_only_a_new_and_complete_bundle_counts(lab):
    old = lab.bundle("a")
    lab["a"].name_device("office")
    base = lab.bundle("a")
    lab.restore("b")
    for useless in (old, lab.bundle("a", since=base), lab.bundle("b")):
        lab.nodes["b"].apply_bundle(useless)
        assert lab.state("b") == (False, "restored", None)
    lab.send("a", "b")
    lab.open("b")
    assert lab.state("b") == (True, "restored", "bundle")


def test_restored_members_count_only_all_together(lab):
    for name in "abc":
        lab.restore(name)
    lab.send("b", "a")
    lab.open("a")
    assert lab.state("a") == (False, "restored", None)
    lab.send("c", "a")
    assert lab.state("a") == (True, "restored", "bundle")


def test_a_gap_stored_by_release_0_4_closes(tmp_path):
    """All three members of the sample were restored. The bundle is from the one not yet heard."""
    with tarfile.open(Path(__file__).parents[3] / "tests/vectors/catch-up-1.tar.gz") as archive:
        archive.extraction_filter = lambda member, _: member
        archive.extractall(tmp_path)
    with ms.open(tmp_path / "a", network=False) as node:
        assert node.space("lab").catch_up_state()[:4] == (False, True, "restored", None)
        node.apply_bundle(tmp_path / "bundle")
        assert node.space("lab").catch_up_state()[:4] == (True, True, "restored", "bundle")


def test_a_restored_hub_counts_once_it_has_caught_up(lab):
    lab["c"].name_device("unseen")
    lab.restore("a")
    lab.restore("b")
    lab.connect("a")
    lab.connect("b", "a")
    lab["b"].wait(peers=1, timeout=60)
    with pytest.raises(ms.Timeout, match="was restored"):
        lab["b"].catch_up(timeout=0.3)
    lab.send("c", "a")
    lab["b"].catch_up(timeout=60)
    lab["b"].wait(lab["c"].version, timeout=0)
    assert lab.state("b") == (True, "restored", "peer")


def test_a_newcomer_cannot_vouch_for_the_node_that_it_copied(lab):
    lab.restore("a")
    lab.open("d").join(lab["a"].invite())
    lab.send("a", "d")
    lab.send("d", "a")
    assert lab.state("d")[0] and not lab.state("a")[0]


def test_a_sole_member_has_nobody_to_wait_for(tmp_path):
    with contextlib.closing(Lab(tmp_path, "a")) as lab:
        lab.restore("a")
        assert lab.state("a") == (True, "restored", "alone")
        lab.open("b").join(lab.ticket)
        lab.send("b", "a")
        assert lab.state("a") == (True, "restored", "alone")


@pytest.mark.parametrize("members", ["a", "ab"])
@pytest.mark.parametrize("route", ["peer", "bundle"])
def test_a_member_that_joined_after_an_erasure_serves_a_restored_node(tmp_path, members, route):
    def lost():
        table = lab["a"].table("t")
        table["erased"] = table["kept"] = 1
        lab["a"].erase("t", "erased")
        lab.open("late").join(lab["a"].invite())
        lab.send("late", "a")
        lab.nodes["late"].apply_bundle(lab.bundle("a"), trust=True)

    with contextlib.closing(Lab(tmp_path, members)) as lab:
        lab.restore("a", lost)
        if route == "peer":
            lab.connect("late")
            lab.connect("a", "late")
            lab["a"].wait(lab["late"].version, timeout=60)
            lab["a"].catch_up(timeout=60)
        else:
            lab.send("late", "a", since=lab.bundle("late"))
            lab.open("a")
            assert lab.state("a") == (False, "restored", None)
            assert lab.nodes["a"].apply_bundle(lab.bundle("late"), trust=True).pending == 0
        assert lab.state("a") == (True, "restored", route)
        assert dict(lab["a"].table("t")) == {"kept": 1}


def test_a_client_gives_up_on_lost_members_and_a_reader_sees_it(lab):
    lab.restore("b")
    lab.open("b", network=False, share=True)
    command = ["meshnode", "-d", lab.folder / "b", "space", "caught-up", "lab"]
    refused = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert refused.returncode != 0 and "--assume" in refused.stderr
    subprocess.run([*command, "--assume"], check=True, timeout=60)
    lab.open("b", read_only=True)
    assert lab.state("b") == (True, "restored", "assumed")


def test_decisions_warn_until_a_restored_node_has_caught_up(lab, caplog):
    table = lab["a"].table("t")
    table["k"] = 1
    lab["a"].tag("v1")
    lab["a"].alias("prod", "v1")
    table["k"] = 2
    lab["a"].tag("v2")
    lab.restore("a")
    lab.open("a", network=False, share=True)
    space, device = lab["a"], lab.nodes["b"].id
    decisions = {
        "grant": lambda: space.grant(device, "admin"),
        "revoke": lambda: space.revoke(device, dry_run=True),
        "invite": lambda: space.invite(uses=1),
        "withdraw": lambda: space.withdraw(space.invitations()[-1]),
        "undo": lambda: space.undo(to="v1", dry_run=True),
        "erase": lambda: space.erase("t", "other", if_present=True, allow_pending=True),
        "rollout": lambda: space.rollout("prod", "v2", percent=100),
    }
    command = ["meshnode", "-d", lab.folder / "a", "access", "revoke", "lab", device, "--dry-run"]
    warning = "has not caught up"
    for warns in (True, False):
        for name, decide in decisions.items():
            caplog.clear()
            decide()
            assert (warning in caplog.text) == warns, name
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True)
        assert (warning in done.stderr) == warns
        lab.send("c", "a")


@pytest.mark.parametrize("name", "ab")
@pytest.mark.parametrize("event", ["leave", "erase", "repair"])
def test_a_returning_member_is_no_newcomer(lab, name, event):
    old = lab.bundle("c")
    if event == "repair":
        lab.nodes[name].close()
        (lab.folder / name / "data.mdb").write_bytes(b"x" * 65536)
        subprocess.run(["meshnode", "-d", lab.folder / name, "repair"], check=True, timeout=60)
        (lab.folder / name / "data.mdb.damaged-1").unlink()
    else:
        lab[name].leave(erase=event == "erase", force=event == "erase")
    lab.open(name).join(lab.ticket)
    assert lab[name].catch_up_state().has_data == (event == "leave")
    lab.nodes[name].apply_bundle(old)
    cause = "repaired" if event == "repair" else "rejoined"
    assert lab.state(name) == (False, cause, None)
    lab.send("c", name)
    assert lab.state(name) == (True, cause, "bundle")
