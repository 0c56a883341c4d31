# SPDX-License-Identifier: Apache-2.0
"""Reads and writes that skip deleted keys, dropped tables and old epochs miss nothing."""

import random
import subprocess
import sys
import time
from datetime import timedelta

import meshsync
import pytest

KEYS = [f"job{i:04}" for i in range(600)]


def send(source, target, folder):
    source.create_bundle(folder / "bundle")
    target.node.apply_bundle(folder / "bundle")
    (folder / "bundle").unlink()


@pytest.fixture
def pair(tmp_path):
    """Opens the administrator or the member of a space, without a network."""
    online = {"listen": ["127.0.0.1:0"], "lan": False}
    with meshsync.open(tmp_path / "a", **online) as a, meshsync.open(tmp_path / "b", **online) as b:
        space, _ = a.create_administered("lab", compactable=True)
        b.join(space.invite()).wait(space.version, timeout=60)
        space.wait(peers=1, agreed=True, timeout=60)
    return lambda name: meshsync.open(tmp_path / name, network=False)


@pytest.mark.parametrize("kind", ["table", "counters", "maps", "fields"])
def test_scans_agree_with_a_set_of_keys(tmp_path, kind):
    draw = random.Random(kind)
    with meshsync.open(tmp_path, network=False) as node:
        space = node.space("lab")
        data = space.maps("data")["one"] if kind == "fields" else getattr(space, kind)("data")
        live = set()

        def toggle(key):
            if key in live:
                del data[key]
            elif kind == "counters":
                data.add(key)
            else:
                data[key] = {"x": 1}
            live.symmetric_difference_update([key])

        def work(steps):
            for _ in range(steps):
                toggle(draw.choice(sorted(live) if len(live) > 4 else KEYS))
                assert list(data) == sorted(live)
                if kind == "table":
                    start = draw.choice(KEYS)
                    assert list(data.keys(reverse=True)) == sorted(live, reverse=True)
                    assert list(data.keys(start=start)) == sorted(k for k in live if k >= start)
                elif kind == "fields" and live and draw.random() < 0.2:
                    del space.maps("data")["one"]
                    live.clear()

        for _ in range(2):
            with space.txn(mass=True):
                for key in KEYS:
                    toggle(key)
        for _ in range(6):
            before, version = set(live), space.version
            with space.snapshot() as old:
                work(10)
                seen = old["data"]["one"] if kind == "fields" else old["data"]
                assert list(seen) == sorted(before)
            with space.txn():
                work(30)
            space.undo(to=version, mass=True)
            live = set(before)
            with pytest.raises(ZeroDivisionError), space.txn():
                work(30)
                raise ZeroDivisionError
            live = before
            work(5)


def test_another_process_sees_a_key_return(tmp_path):
    program = """
import sys, meshsync
with meshsync.open(sys.argv[1], read_only=True) as node:
    for _ in sys.stdin:
        print(*node.space("lab").table("data"), flush=True)
"""
    with meshsync.open(tmp_path, network=False) as node:
        data = node.space("lab").table("data")
        data.update(dict.fromkeys(KEYS, 1))
        data.clear()
        with subprocess.Popen([sys.executable, "-c", program, tmp_path], text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as reader:
            for key in KEYS[::70]:
                data[key] = 1
                print(file=reader.stdin, flush=True)
                assert reader.stdout.readline().split() == [key]
                del data[key]


def test_a_revocation_brings_back_skipped_keys(pair, tmp_path):
    with pair("a") as a, pair("b") as b:
        ours, theirs = a.space("lab"), b.space("lab")
        ours.table("data").update(dict.fromkeys(KEYS, 1))
        with ours.txn(mass=True):
            for key in KEYS[:300] + KEYS[301:]:
                del ours.table("data")[key]
        send(ours, theirs, tmp_path)
        del theirs.table("data")[KEYS[300]]
        assert list(theirs.table("data")) == []
        ours.revoke(b.id, withdraw_tickets=True)
        send(ours, theirs, tmp_path)
        assert list(theirs.table("data")) == [KEYS[300]]


def test_dropped_tables_return(pair, tmp_path):
    with pair("a") as a, pair("b") as b:
        ours, theirs = a.space("lab"), b.space("lab")
        for name in KEYS[:30]:
            ours.table(name)["x"] = 1
        send(ours, theirs, tmp_path)
        for name in KEYS[:30]:
            ours.drop(name)
        assert not ours.tables()
        theirs.table(KEYS[10])["concurrent"] = 1
        send(theirs, ours, tmp_path)
        assert list(ours.tables()) == [KEYS[10]]
        ours.table(KEYS[20], {"x": int})
        assert list(ours.tables()) == [KEYS[10], KEYS[20]]
        send(ours, theirs, tmp_path)
        assert ours.digest == theirs.digest


def test_dropped_tables_return_after_their_run_was_stored(pair, tmp_path):
    def lists(*numbers):
        for _ in range(2):
            with pair("b") as b:
                assert list(b.space("lab").tables()) == ["data", *(KEYS[i] for i in numbers)]
                b.space("lab").table("data")["x"] = 1  # This commit stores the runs.

    with pair("a") as a, pair("b") as b:
        ours, theirs = a.space("lab"), b.space("lab")
        for name in ["data", *KEYS[:100]]:
            ours.table(name)["x"] = 1
        send(ours, theirs, tmp_path)
        for name in KEYS[:100]:
            theirs.drop(name)
    lists()
    with pair("a") as a, pair("b") as b:
        a.space("lab").table(KEYS[10])["concurrent"] = 1
        send(a.space("lab"), b.space("lab"), tmp_path)
    lists(10)
    with pair("b") as b:
        b.space("lab").table(KEYS[50], {"x": int})
    lists(10, 50)
    with pair("a") as a, pair("b") as b:
        a.space("lab").revoke(b.id, withdraw_tickets=True)
        send(a.space("lab"), b.space("lab"), tmp_path)
    with pair("b") as b:
        assert list(b.space("lab").tables()) == ["data", *KEYS[:100]]


def test_a_delete_of_a_counter_does_not_rely_on_an_earlier_one(pair, tmp_path):
    with pair("a") as a, pair("b") as b:
        ours, theirs = a.space("lab"), b.space("lab")
        ours.counters("data").add("one", 5)
        send(ours, theirs, tmp_path)
        del theirs.counters("data")["one"]
        send(theirs, ours, tmp_path)
    with pair("a") as a, pair("b") as b:
        ours = a.space("lab")
        ours.counters("data").add("one")
        del ours.counters("data")["one"]
        ours.undo(device=b.id)
        assert list(ours.counters("data")) == []


def test_a_revocation_finds_the_open_tickets_among_closed_ones(pair):
    with pair("a") as a, pair("b") as b:
        space = a.space("lab")
        for uses in (None, 1, 2):
            space.invite(uses=uses)
        for invitation in space.invitations():
            space.withdraw(invitation, offline=True)
        for uses in (None, 1, 2):
            space.invite(uses=uses)
            space.invite(uses=uses, expires=timedelta(days=1))
            space.invite(uses=uses, expires=timedelta(seconds=1))
        time.sleep(1.1)
        still_open = [one for one in space.invitations() if one.open]
        assert len(still_open) == 6
        assert space.revoke(b.id, offline=True).open_tickets == still_open


def test_deletes_reach_the_values_of_every_earlier_opening(pair, tmp_path):
    for key in KEYS[:40]:
        with pair("a") as a:
            a.space("lab").maps("data")[key] = {"old": 1}
    with pair("a") as a, pair("b") as b:
        ours, theirs = a.space("lab"), b.space("lab")
        for key in KEYS[:40]:
            ours.maps("data")[key] = {"new": 1}
        send(ours, theirs, tmp_path)
        assert [list(theirs.maps("data")[key]) for key in KEYS[:40]] == [["new"]] * 40


def test_a_reset_covers_an_increment_that_was_undone_before_a_concurrent_reset(pair, tmp_path):
    with pair("a") as a, pair("b") as b:
        ours, theirs = a.space("lab"), b.space("lab")
        ours.counters("data").add("one")
        send(ours, theirs, tmp_path)
        before = ours.version
        ours.counters("data").add("one", 10)
        ours.undo(to=before)
        del theirs.counters("data")["one"]
        send(theirs, ours, tmp_path)
        send(ours, theirs, tmp_path)
        for _ in range(3):
            theirs.counters("data").add("one", 100)
            del theirs.counters("data")["one"]
            send(theirs, ours, tmp_path)
            assert list(ours.counters("data")) == []
            assert ours.digest == theirs.digest
