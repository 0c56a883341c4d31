#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Connectors draw no conclusions from lost history, and fail over through a relay. The cases wait
for the real timeouts, all at the same time."""

import json
import os
import shutil
import sys
import time
from pathlib import Path

from harness import MESHNODE, Place, concurrently, main, wait
from test_failover import DRIVER, RECORDS, Link, Outside, expect, expect_roles, mesh, states


def carry(place, sender, receiver):
    path = place.path(f"{sender.id}.bundle")
    sender.must("bundle", "create", "s", path)
    receiver.must("bundle", "apply", path)
    os.unlink(path)


def offline(place, name):
    """Two members that have met only through bundles."""
    a, b = mesh(place, name, 2)
    b.peers = []
    carry(place, b, a)
    carry(place, a, b)
    return a, b, Outside(place, name)


def add_relay(place, a, b):
    relay = place.node(f"relay{a.id[:8]}", None)
    ticket = relay.must("relay", "create", "s", "--address", relay.listen).one()["ticket"]
    relay.start()
    a.must("relay", "add", "s", ticket)
    a.must("sync")
    carry(place, a, b)
    b.must("sync")
    return relay


def restore(node):
    shutil.rmtree(node.folder)
    node.must("restore", node.folder + ".backup")


def caught_up(node):
    return node.must("status").one()["spaces"][0]["catch_up"]["caught_up"]


def expect_held(checks, node, *names):
    expect(checks, "connectors wait and say why", lambda: all(
        "not caught up" in (node.connector(name).get("error") or "") for name in names), node)


def failover_through_relay(checks, place):
    a, b, outside = offline(place, "relayed")
    add_relay(place, a, b)
    outside.put("1")
    for node in (a, b):
        node.configure(*outside.both([a, b])).start(listen=[])
    expect_roles(checks, a, b)
    expect(checks, "the source is acknowledged", outside.acked, a, b)
    serial = a.values(RECORDS)["source/in"]["serial"]
    expect(checks, "an idle owner answers probes",
           lambda: b.values(RECORDS)["source/in"]["serial"] >= serial + 3, a, b)
    checks.equal(outside.read("starts"), [None], "the owner keeps the source")
    a.kill()
    a.must("sync")  # An unsent record would be an overlap, which the first node wins.
    outside.put("2")
    expect(checks, "the standby takes over",
           lambda: outside.acked() and outside.replica() == outside.state, b)
    a.start(listen=[])
    expect_roles(checks, b, a)
    checks.equal(outside.read("starts"), [None, 1], "at the owner's position")


def expect_no_takeover(checks, node, outside, reason, seconds):
    expect(checks, f"the standby says '{reason}'",
           lambda: reason in (node.connector("in").get("error") or ""), node)
    time.sleep(seconds)
    checks.equal((states(node), outside.read("starts")), ({"standby"}, [None]), reason)


def relayed_source(checks, place, name, *extra):
    a, b, outside = offline(place, name)
    relay = add_relay(place, a, b)
    outside.put("1")
    a.configure(outside.section("source", "in", [a, b])).start(listen=[], extra=extra)
    b.configure(outside.section("source", "in", [a, b])).start(listen=[])
    expect(checks, "the first node runs", lambda: outside.read("starts") == [None], a)
    return a, b, outside, relay


def metered_owner(checks, place):
    a, b, outside, _ = relayed_source(checks, place, "metered", "--metered", "notes")
    expect_no_takeover(checks, b, outside, "the first node", 23)
    a.must("sync")
    expect_no_takeover(checks, b, outside, "is metered", 35)
    a.kill()
    b.configure(outside.section("source", "in", [b])).must("reload")
    expect(checks, "the remedy works", lambda: outside.read("starts") == [None, 1], b)


def relay_outage(checks, place):
    a, b, outside, relay = relayed_source(checks, place, "outage")
    expect_roles(checks, a, b)
    relay.kill()
    expect_no_takeover(checks, b, outside, "connected to the relay", 35)
    serial = a.values(RECORDS)["source/in"]["serial"]
    relay.start()
    expect(checks, "the owner answers again",
           lambda: b.values(RECORDS)["source/in"]["serial"] > serial, a, b)
    checks.equal((states(b), outside.read("starts")), ({"standby"}, [None]), "the owner stays")
    expect(checks, "the owner reports its outage",
           lambda: "intermittent" in (b.connector("in").get("error") or ""), a, b)


def isolated_standby(checks, place):
    """The standby loses its direct link and the relay at once."""
    a, b, outside = offline(place, "isolated")
    relay = add_relay(place, a, b)
    source = outside.section("source", "in", [a, b])
    link = Link(a.configure(source))
    b.configure(source).start(listen=[], peers=[link.address])
    expect_roles(checks, a, b)
    b.must("wait", "s", "--peers", "1")
    relay.kill()
    link.cut()
    expect_no_takeover(checks, b, outside, "connected to the relay", 15)


def intermittent_link(checks, place):
    a, b = nodes = mesh(place, "seldom", 2)
    outside = Outside(place, "seldom")
    source = outside.section("source", "in", nodes)
    link = Link(a.configure(source))
    b.configure(source).start(listen=[], peers=[link.address])
    expect_roles(checks, a, b)
    link.cut()
    expect_roles(checks, b)  # The first outage looks like a crash.
    link.up = True
    expect(checks, "one node gives way and learns", lambda: any(
        "intermittent" in (node.connector("in").get("error") or "") for node in nodes), a, b)
    standby = a if states(a) == {"standby"} else b
    begin = time.monotonic()
    link.cut()
    expect_roles(checks, standby)
    checks.that(time.monotonic() - begin > 30, "the next takeover needs a longer silence")


def listening_founder(checks, place):
    a, b, outside = offline(place, "listener")
    outside.put("1")
    b.configure(outside.section("source", "in", [b, a])).start(listen=[])
    expect(checks, "the first node runs the source", outside.acked, b)
    carry(place, b, a)
    a.configure(outside.section("source", "in", [b, a])).start()
    expect_no_takeover(checks, a, outside, "bundles", 13)


def no_failover_through_bundles(checks, place):
    a, b, outside = offline(place, "carried")
    outside.put("1")
    a.configure(outside.section("source", "in", [a, b])).start(listen=[])
    b.configure(outside.section("source", "in", [a, b])).start()
    expect(checks, "the standby says that it cannot take over",
           lambda: "bundles" in (b.connector("in").get("error") or ""), b)
    expect(checks, "the first node runs the source", outside.acked, a)
    a.configure(outside.section("source", "in", [b])).must("reload")
    assert wait(lambda: a.values(RECORDS)["source/in"].get("released"))
    carry(place, a, b)
    expect(checks, "a handover works", lambda: outside.read("starts") == [None, 1], a, b)


def restore_through_relay(checks, place):
    a, b, outside = offline(place, "mailbox")
    relay = add_relay(place, a, b)
    b.must("backup", b.folder + ".backup")  # It is older than both connectors.
    outside.put("1", "2")
    b.configure(*outside.both([])).start(listen=[])
    expect(checks, "both run", lambda: outside.replica() == outside.state, b)
    b.must("wait", "s", "--relay")
    b.stop()
    relay.stop()
    restore(b)
    expect_held(checks, b.start(listen=[]), "in", "out")
    checks.equal(outside.replica(), outside.state, "no reset removes newer rows")
    relay.start()
    b.must("space", "caught-up", "s", "--timeout", "150")
    expect(checks, "the source continues", lambda: outside.read("starts") == [None, 2], b)


def empty_mailbox(checks, place):
    a, b, _ = offline(place, "empty")
    a.must("backup", a.folder + ".backup")
    b.must("put", "s", "c", "later", "x")
    restore(a)
    relay = place.node("empty-relay", None)
    ticket = relay.must("relay", "create", "s", "--address", relay.listen).one()["ticket"]
    relay.start()
    a.must("relay", "add", "s", ticket)
    for _ in range(2):
        a.must("sync")
        checks.that(not caught_up(a), "a mailbox that the node has filled itself proves nothing")
    carry(place, a, b)
    b.must("sync")
    a.must("sync")
    checks.that(caught_up(a) and a.values("c"), "another member's envelope does")


def lost_commits_return(checks, place):
    a, b, outside = offline(place, "assumed")
    outside.put("1")
    b.configure(outside.section("source", "in")).start()
    expect(checks, "the source runs", outside.acked, b)
    b.must("backup", b.folder + ".backup")
    outside.put("2")
    expect(checks, "the source continues", outside.acked, b)
    carry(place, b, a)
    b.stop()
    restore(b)
    outside.put("3")
    expect_held(checks, b.start(), "in")
    b.must("space", "caught-up", "s", "--assume")
    expect(checks, "the operator lets it go on", outside.acked, b)
    carry(place, a, b)
    expect(checks, "it never starts over", lambda: outside.read("starts") == [None, 1, 3], b)
    expect(checks, "an alarm names the overlap", lambda: (
        "source/in: lost commits up to position 2 " in Path(b.log).read_text()), b)


def backup_before_rotation(checks, place):
    a, b, outside = offline(place, "rotated")
    b.must("backup", b.folder + ".backup")
    b.must("key", "rotate")
    outside.put("1", "2")
    b.configure(outside.section("source", "in")).start()
    expect(checks, "the source runs", outside.acked, b)
    carry(place, b, a)
    b.stop()
    restore(b)
    carry(place, a, b)
    expect(checks, "the old key continues at the new key's position",
           lambda: outside.read("starts") == [None, 2], b.start())


def late_under_another_key(checks, place, name="rekeyed", stopped=False):
    a, b, outside = offline(place, name)
    b.must("backup", b.folder + ".backup")
    b.must("key", "rotate")
    outside.put("1", "2")
    b.configure(outside.section("source", "in")).start()
    expect(checks, "the source runs", outside.acked, b)
    carry(place, b, a)
    b.stop()
    restore(b)
    b.must("space", "caught-up", "s", "--assume")
    if stopped:
        b.must("key", "rotate")
    outside.put("3")
    expect(checks, "the source runs again", outside.acked, b.start())
    if stopped:
        b.stop()
    carry(place, a, b)
    if stopped:
        b.start()
    alarm = "lost commits up to position 2 "
    expect(checks, "an alarm names the overlap", lambda: alarm in Path(b.log).read_text(), b)
    b.stop()
    Path(b.log).write_text("")
    outside.put("4")
    expect(checks, "the source continues", outside.acked, b.start())
    checks.that(alarm not in Path(b.log).read_text(), "the alarm is not repeated")


def late_after_a_second_rotation(checks, place):
    late_under_another_key(checks, place, "forked", stopped=True)


def copy_put_back(checks, place):
    a, b, outside = offline(place, "copied")
    add_relay(place, a, b)
    shutil.copytree(b.folder, b.folder + ".copy")
    outside.put("1", "2")
    b.configure(outside.section("source", "in")).start(listen=[])
    expect(checks, "the source runs", outside.acked, b)
    b.must("wait", "s", "--relay")
    b.stop()
    shutil.rmtree(b.folder)
    os.rename(b.folder + ".copy", b.folder)
    expect(checks, "the source reads the mailbox first",
           lambda: outside.read("starts") == [None, 2], b.start(listen=[]))


def repair(checks, place):
    a, b, outside = offline(place, "repair")
    outside.put("1")
    a.configure(*outside.both([], start="now")).start()
    expect(checks, "both run", lambda: outside.events() == ["1"], a)
    ticket = a.must("space", "invite", "s").one()["ticket"]
    carry(place, a, b)
    a.stop()
    Path(a.folder, "data.mdb").write_bytes(b"x" * 65536)
    a.must("repair")
    a.must("space", "join", "-", data=ticket)
    expect_held(checks, a.start(), "in", "out")
    carry(place, b, a)
    assert wait(lambda: states(a) == {"running"})
    outside.put("2")
    expect(checks, "both continue", lambda: "2" in outside.events(), a)
    checks.equal((outside.read("starts"), outside.events().count("1")), ([None, 1], 1),
                 "neither repeats the history")


def erased_position(checks, place):
    a, = mesh(place, "erased", 1)
    outside = Outside(place, "erased")
    a.configure(outside.section("source", "in")).start()
    for end in (a.stop, a.kill):
        outside.put("k")
        expect(checks, "the source runs", outside.acked, a)
        end()
        a.must("erase", "s", RECORDS, f"source/in/{a.id[:16]}")
        a.must("space", "compact", "s")
        a.start()
    checks.that("resync" in a.wait_state("in", "failed")["error"], "a lost position is not guessed")
    a.must("connector", "resync", "in")
    expect(checks, "only a resync starts over",
           lambda: outside.read("starts") == [None, 1, None], a)


def removed_and_repaired(checks, place, command):
    a, b, outside = offline(place, f"forgotten-{command}")
    outside.put("1")
    b.configure(outside.section("source", "in")).start()
    expect(checks, "the source runs", outside.acked, b)
    b.stop()
    carry(place, b, a)
    a.must(command, "s", RECORDS, "--drop" if command == "collection" else f"source/in/{b.id[:16]}")
    a.start()
    b.configure().start(peers=[a.listen])

    def forgotten():
        for node in (a, b):
            node.must("put", "s", "c", "k", "v")
            node.must("wait", "s", "--peers", "1")
        a.must("space", "compact", "s")
        return '"ops"' not in a.json("history", "s", RECORDS, f"source/in/{b.id[:16]}").out

    expect(checks, "compaction removes the erasure from the history", forgotten, a)
    b.stop()
    Path(b.folder, "data.mdb").write_bytes(b"x" * 65536)
    b.must("repair")
    b.must("space", "join", "-", data=a.must("space", "invite", "s").one()["ticket"])
    b.configure(outside.section("source", "in")).start(peers=[a.listen])
    checks.that("resync" in b.wait_state("in", "failed")["error"], "a lost position is not guessed")
    checks.equal(outside.read("starts"), [None], "the driver has not started again")
    b.must("connector", "resync", "in")
    expect(checks, "a resync starts over", lambda: outside.read("starts") == [None, None], b)


def erased_and_repaired(checks, place):
    removed_and_repaired(checks, place, "erase")


def deleted_and_repaired(checks, place):
    removed_and_repaired(checks, place, "del")


def dropped_and_repaired(checks, place):
    removed_and_repaired(checks, place, "collection")


def count(checks, node, outside, *deltas, key="n"):
    for delta in deltas:
        outside.send(op="incr", collection="sums", key=key, delta=delta)
    expect(checks, "the source counts", outside.acked, node)


def expect_alarms(checks, node, text, number):
    expect(checks, f"an alarm says '{text}'",
           lambda: Path(node.log).read_text().count(text) >= number, node)


def repeats_after_stale_member(checks, place):
    """The lost commits arrive in two parts, and were batched differently."""
    a, b, outside = offline(place, "stale")
    count(checks, b.configure(outside.section("source", "in")).start(), outside, 1)
    b.must("backup", b.folder + ".backup")
    parts = [place.path("stale-1"), place.path("stale-2")]
    count(checks, b, outside, 5, key="reset")
    outside.send(op="del", collection="sums", key="reset")
    count(checks, b, outside, 2, key="reset")
    for part in parts:
        count(checks, b, outside, 10, 100)
        b.must("bundle", "create", "s", part)
    b.stop()
    restore(b)
    carry(place, a, b)
    count(checks, b.start(), outside, 1000)
    for number, part in enumerate(parts, 1):
        b.must("bundle", "apply", part)
        expect_alarms(checks, b, "increments count once", number)
        checks.equal(b.values("sums"), {"n": 1221, "reset": 2}, "each message counts once")
    count(checks, b, outside, 1)
    carry(place, b, a)
    checks.equal(a.values("sums")["n"], 1222, "the source continues")


def undo_last_count(node, program):
    version = node.must("history", "s", "sums", "n", "--limit", "1").one()["version"]
    node.program = program
    node.must("undo", "s", version)
    node.program = MESHNODE


def repeats_without_history(checks, place, event, undoer=MESHNODE):
    """The lost commits end amid the messages that the restored source finds."""
    b, a, holder = mesh(place, f"repeats-{event}", 3)
    outside = Outside(place, f"repeats-{event}")
    for sender, receiver in ((a, b), (holder, b), (b, a)):
        carry(place, sender, receiver)
    count(checks, b.configure(outside.section("source", "in")).start(), outside, 1)
    b.must("backup", b.folder + ".backup")
    if event == "rotate":
        b.stop()
        b.must("key", "rotate")
        b.start()
    for key, delta in (("m", 5), ("n", 10), ("n", 100)):
        count(checks, b, outside, delta, key=key)
    b.stop()
    if event == "undo":
        undo_last_count(b, undoer)
    elif event == "compact":
        b.must("put", "s", "c", "k", "v")
        b.must("erase", "s", "c", "k")
        b.must("space", "compact", "s")
    b.must("bundle", "create", "s", b.folder + ".lost")
    restore(b)
    carry(place, a, b)
    outside.send(op="incr", collection="sums", key="n", delta=1000)
    count(checks, b.start(), outside)
    b.must("bundle", "apply", b.folder + ".lost")
    expect_alarms(checks, b, "lost commits up to position 4", 1)
    b.stop()
    count(checks, b.start(), outside, 1)
    checks.equal(b.values("sums"), {"n": 1012 if event == "undo" else 1112, "m": 5}, event)
    checks.that("check its counters" not in Path(b.log).read_text(), "no doubt remains")


def compacted_repeats(checks, place):
    repeats_without_history(checks, place, "compact")


def undone_repeats(checks, place):
    repeats_without_history(checks, place, "undo")


def rotated_repeats(checks, place):
    repeats_without_history(checks, place, "rotate")


def repeat_lost_messages(checks, place, name, while_lost=lambda node: None, loss="restore"):
    """Returns a source that has counted to 1111, of which 110 are in a lost bundle too."""
    b, a, holder = mesh(place, name, 3)
    outside = Outside(place, name)
    for sender, receiver in ((a, b), (holder, b), (b, a)):
        carry(place, sender, receiver)
    count(checks, b.configure(outside.section("source", "in")).start(), outside, 1)
    b.must("backup", b.folder + ".backup")
    ticket = b.must("space", "invite", "s").one()["ticket"]
    carry(place, b, a)
    count(checks, b, outside, 10, 100)
    b.stop()
    while_lost(b)
    b.must("bundle", "create", "s", b.folder + ".lost")
    if loss == "restore":
        restore(b)
    else:
        if loss == "repair":
            Path(b.folder, "data.mdb").write_bytes(b"x" * 65536)
            b.must("repair")
        else:
            b.must("space", "leave", "s", "--erase", "--force")
        b.must("space", "join", "-", data=ticket)
    carry(place, a, b)
    count(checks, b.start(), outside, 1000)
    return b, outside


def stale_member_after_joining(checks, place):
    for loss in ("repair", "rejoin"):
        b, _ = repeat_lost_messages(checks, place, f"stale-{loss}", loss=loss)
        b.must("bundle", "apply", b.folder + ".lost")
        expect_alarms(checks, b, "increments count once", 1)
        checks.equal(b.values("sums"), {"n": 1111}, loss)


def undone_correction(checks, place, undoer=MESHNODE):
    """An undo by release 0.4 brings back both records, but no lost commit has arrived again."""
    b, outside = repeat_lost_messages(checks, place, "uncorrected")
    b.must("bundle", "apply", b.folder + ".lost")
    expect_alarms(checks, b, "increments count once", 1)
    b.stop()
    Path(b.log).write_text("")
    undo_last_count(b, undoer)
    count(checks, b.start(), outside, 1)
    checks.equal((b.values("sums"), outside.read("starts")[-1]), ({"n": 1222}, 4),
                 "the undo holds, and the position stays")
    checks.that("lost commits" not in Path(b.log).read_text(), "the overlap stays resolved")


def removed_lost_record(checks, place, how, alarm, stopped=False):
    """The lost commits leave no sibling. The count is exact, or an alarm doubts it."""
    def remove(node):
        key = "--drop" if how == "collection" else f"source/in/{node.id[:16]}"
        node.must(how.split("-")[0], "s", RECORDS, key)
        if how.endswith("compact"):
            node.must("put", "s", "c", "k", "v")
            node.must("erase", "s", "c", "k")
            node.must("space", "compact", "s")

    b, outside = repeat_lost_messages(checks, place, f"hidden-{how}-{stopped}".lower(), remove)
    if stopped:
        b.stop()
    b.must("bundle", "apply", b.folder + ".lost", "--trust")
    outside.send(op="incr", collection="sums", key="n", delta=1)
    if stopped:
        b.start()
    expect_alarms(checks, b, alarm, 1)
    count(checks, b, outside, 1)
    b.stop()
    exact = "increments count once" in Path(b.log).read_text()
    Path(b.log).write_text("")
    count(checks, b.start(), outside, 1)
    checks.equal(b.values("sums"), {"n": 1114 if exact else 1224}, how)
    checks.that("lost commits" not in Path(b.log).read_text(), "the alarm is not repeated")


def deleted_lost_record(checks, place):
    for stopped in (False, True):
        removed_lost_record(checks, place, "del", "increments count once", stopped)


def erased_lost_record(checks, place):
    for stopped in (False, True):
        removed_lost_record(checks, place, "erase", "increments count once", stopped)


def dropped_lost_record(checks, place):
    removed_lost_record(checks, place, "collection", "lost commits up to position 3")


def compacted_lost_record(checks, place):
    removed_lost_record(checks, place, "del-compact", "check its counters")


def both_records_deleted(checks, place):
    """The history offers the lost record, which has the higher serial."""
    def rewrite(node):
        node.start()
        for _ in range(2):
            node.must("del", "s", RECORDS, f"source/in/{node.id[:16]}")
            expect(checks, "the source restores its record", lambda: node.values(RECORDS), node)
        node.stop()

    b, _ = repeat_lost_messages(checks, place, "both", rewrite)
    b.stop()
    b.must("bundle", "apply", b.folder + ".lost")
    b.must("del", "s", RECORDS, f"source/in/{b.id[:16]}")
    expect_alarms(checks, b.start(), "check its counters", 1)


def count_in_copy(checks, place, name, upstream, alarm):
    """Puts a copy back, after which the upstream system has the lines that `upstream` returns."""
    a, b, outside = offline(place, name)
    shutil.copytree(b.folder, b.folder + ".copy")
    outside.send(op="put", key="k", value=1)
    count(checks, b.configure(outside.section("source", "in")).start(), outside, 1, 10)
    carry(place, b, a)
    b.stop()
    shutil.rmtree(b.folder)
    os.rename(b.folder + ".copy", b.folder)
    file = outside.folder / "in"
    lines = file.read_text().splitlines(keepends=True)
    file.write_text("".join(upstream(lines)))
    (outside.folder / "acks").write_text("")
    outside.count = len(upstream(lines))
    count(checks, b.start(), outside)
    carry(place, a, b)
    expect_alarms(checks, b, alarm, 1)
    for line in lines[outside.count:]:
        outside.send(**json.loads(line))
    count(checks, b, outside, 100)
    total = b.values("sums")["n"]
    if "resync" in alarm:
        b.must("del", "s", "sums", "n")
        b.must("connector", "resync", "in")
        expect(checks, "the remedy counts again", lambda: b.values("sums") == {"n": 110}, b)
    return total


def repeats_in_copy(checks, place):
    for length in (1, 2, 3):
        checks.equal(count_in_copy(checks, place, f"replay{length}", lambda x, n=length: x[:n],
                                   "increments count once"), 111, f"{length} repeated messages")


def no_repeats_after_trimming(checks, place):
    checks.equal(count_in_copy(checks, place, "trimmed", lambda x: [x[0]] * 3 + [x[2]],
                               "connector resync"), 121, "nothing is subtracted")


def new_source_after_restore(checks, place):
    a, = mesh(place, "fresh", 1)
    outside = Outside(place, "fresh")
    a.must("put", "s", "c", "k", "v")
    a.must("erase", "s", "c", "k")
    a.must("space", "compact", "s")
    a.must("backup", a.folder + ".backup")
    restore(a)
    outside.put("1")
    expect(checks, "a new source needs no resync", outside.acked,
           a.configure(outside.section("source", "in")).start())


def test(checks):
    with Place("lifecycle") as place:
        os.chmod(place.write("driver", f"#!{sys.executable} -S{DRIVER}"), 0o755)
        concurrently(checks, [
            failover_through_relay, no_failover_through_bundles, restore_through_relay,
            empty_mailbox, lost_commits_return, backup_before_rotation, copy_put_back, repair,
            intermittent_link, listening_founder, late_under_another_key,
            late_after_a_second_rotation, isolated_standby,
            compacted_repeats, undone_repeats, rotated_repeats, undone_correction,
            both_records_deleted, stale_member_after_joining,
            deleted_lost_record, erased_lost_record, dropped_lost_record, compacted_lost_record,
            erased_position, metered_owner, relay_outage, erased_and_repaired,
            deleted_and_repaired, dropped_and_repaired, repeats_after_stale_member,
            repeats_in_copy, no_repeats_after_trimming, new_source_after_restore], place)


if __name__ == "__main__":
    main(test)
