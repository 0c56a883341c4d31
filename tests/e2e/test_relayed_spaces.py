# SPDX-License-Identifier: Apache-2.0
"""Real processes join, sync, compact, erase and revoke through a relay that learns nothing."""

import os
import shutil
from pathlib import Path

from diagnosis import SECONDS, SHAPES, do, id_of, paste, run_scenes
from marker_search import search
from support import converged, main, until


def relay_for(scene, name="hub", quota="50MB"):
    hub = scene.place.node(name)
    assert hub.start()
    return hub, do(hub, "relay", "create", "box", "--quota", quota,
                   "--address", hub.address())["ticket"]


def begin(scene, quota="50MB"):
    hub, ticket = relay_for(scene, quota=quota)
    a = scene.founder()
    do(a, "relay", "add", "s", "-", data=ticket + "\n")
    sync(a)
    return hub, a


def sync(*nodes):
    """Runs a round on each node. One that waits for another member's round is incomplete."""
    for node in nodes:
        answer = node.json("sync", "--timeout", SECONDS, seconds=SECONDS)
        assert answer.code == 0 or (answer.code == 1 and "SYNC_INCOMPLETE" in answer.err), answer
    return answer.one() if answer.code == 0 else {"more": True}


def admit(scene, a, name, *options):
    node = scene.join(a, name, *options)
    sync(node, a, node)
    return node


def status(node):
    found = do(node, "relay", "status", "s")
    assert not SHAPES.wrong("relay-status", found), SHAPES.wrong("relay-status", found)
    return found


def value(node, key):
    return node.run("get", "s", "c", key).out.strip()


def never_together(scene, checks):
    hub, a = begin(scene)
    do(a, "put", "s", "c", "marker-key", "marker-value")
    checks.equal(status(a)["unsent"], 1, "a stopped node knows what it has to send")
    b = admit(scene, a, "b")
    once = do(a, "space", "invite", "s", "--uses", "1", "--role", "reader")["ticket"]
    reader, late, mine = scene.place.node("r"), scene.place.node("l"), scene.join(a, "m", "--mine")
    do(a, "wait", "s", "--relay")
    checks.equal(status(a)["unsent"], 0, "waiting stores everything")
    for node in reader, late:
        do(node, "space", "join", once)
    do(late, "access", "name", "s", "marker-name")
    checks.that(sync(reader)["more"], "a newcomer is not in sync yet")
    sync(b, reader, late)
    checks.that("used up" in b.run("sync").err, "a member says why it refuses a ticket")
    checks.equal(late.run("sync").code, 5, "the newcomer is refused")
    checks.that("used up" in late.run("relay", "status", "s").err, "and its status says why")
    do(late, "space", "join", do(a, "space", "invite", "s", "--uses", "1")["ticket"])
    sync(late, mine)
    markers = ["marker-key", "marker-value", "marker-name",
               bytes.fromhex(do(a, "space", "info", "s")["id"])]
    checks.equal(search(markers, paths=[hub.folder, hub.log]), {}, "the relay's disk")
    sync(a, late, mine)
    checks.equal({value(node, "marker-key") for node in (b, reader, late, mine)}, {"marker-value"},
                 "each kind of ticket admits")
    do(a, "access", "revoke", "s", id_of(b))
    sync(a)
    checks.that("revoked" in b.run("sync").err, "a revoked device loses the mailbox")


def unfetched_writes(scene, checks):
    _, a = begin(scene)
    b, c = admit(scene, a, "b"), admit(scene, a, "c")
    do(c, "put", "s", "c", "k", "v")
    do(c, "put", "s", "c", "file", "--file", "-", "--content", data="text" * 50000)
    out = c.run("sync").out
    checks.that("in sync" in out and "peer" not in out, "the relay is not called a peer", out)
    do(a, "access", "revoke", "s", id_of(c), "--offline")
    sync(a, b, a)
    checks.equal(value(a, "k"), "", "they are excluded")
    checks.equal(c.run("sync").code, 5, "the device is refused")
    checks.that("revoked" in (status(c)["problem"] or ""), "and remembers it when stopped")
    do(a, "access", "grant", "s", id_of(c), "writer")
    do(a, "wait", "s", "--relay")
    checks.equal(value(a, "k"), "v", "values return without the device")
    sync(c, a)
    checks.equal(status(c)["problem"], None, "a successful sync clears the refusal")
    do(c, "put", "s", "c", "k", "last")
    sync(c)
    do(a, "access", "revoke", "s", id_of(c), "--with-invited")
    checks.that("revoked" in c.run("sync").err, "the revocation reaches the relay at once")
    sync(a, b, a, b)
    for node in a, b:
        checks.equal(value(node, "k"), "last", "fetching first keeps a write")
        checks.that(node.run("get", "s", "c", "file", "--file", "-").out == "text" * 50000,
                    "the recovered file stays")


def retention(scene, checks):
    _, a = begin(scene)
    b = admit(scene, a, "b")
    for key in "key", "key", "key", "secret":
        do(b, "put", "s", "c", key, os.urandom(30000).hex())
    do(b, "space", "compact", "s")
    sync(b, a, b)
    checks.that(do(b, "space", "compact", "s")["changes"] >= 2, "a signature comes back")
    before = status(a)["stored_bytes"]
    do(a, "erase", "s", "c", "secret")
    sync(a, b)
    checks.that(status(a)["stored_bytes"] < before - 25000, "an erasure reaches the mailbox")
    do(b, "shrink")
    c = admit(scene, b, "c")
    # The newcomer may ask for a checkpoint, which takes another round.
    checks.that(until(lambda: sync(a, c, b) and converged([a, b, c], "s", 0), SECONDS),
                "a compacted member serves a newcomer")
    checks.equal([status(node)["faults"] for node in (a, b, c)], [0] * 3, "no false alarm")


def labelled(scene, checks):
    _, ticket = relay_for(scene)
    a = scene.founder("--require-label", "eu")
    checks.that("--label" in a.run("relay", "add", "s", ticket).err, "the relay needs the label")
    do(a, "relay", "add", "s", ticket, "--label", "eu")
    do(a, "put", "s", "c", "k", "v")
    sync(a)
    b = admit(scene, a, "b")
    checks.equal(do(b, "space", "info", "s")["changes"], 1, "no data without the label")
    do(a, "bundle", "create", "s", scene.place.path("early"))
    do(a, "access", "grant", "s", id_of(b), "writer", "--label", "eu")
    sync(a, b)
    checks.equal(value(b, "k"), "v", "the label admits")
    refusal = b.run("bundle", "apply", scene.place.path("early")).err
    checks.that("label" in refusal and "plaintext" not in refusal, "a remedy that works", refusal)


def running(scene, checks):
    hub, ticket = relay_for(scene, quota="1MiB")
    a = scene.founder()
    scene.place.write("box.ticket", ticket)
    config = scene.place.write("a.conf", "[space s]\nrelay_ticket_file = box.ticket\n")
    assert a.start(listen=(), extra=["--config", config])
    b = scene.join(a, "b")
    assert b.start(listen=()) and converged([a, b], "s", SECONDS)
    scene.healthy(a, b)
    checks.that("cannot sync" not in Path(b.log).read_text(), "a relay is a way to sync")
    checks.equal(do(b, "status")["spaces"][0]["relay"]["state"], "live", "status has the relay")
    hub.stop()
    shutil.copytree(hub.folder, hub.folder + ".old")
    scene.finds(b, "relay-failed")
    assert hub.start(listen=hub.addresses)
    do(b, "put", "s", "c", "k", "v")
    do(b, "wait", "s", "--relay")
    hub.kill()
    hub.folder += ".old"
    assert hub.start(listen=hub.addresses)
    scene.finds(b, "relay-faulty")
    large = scene.place.write("large", os.urandom(1_500_000))
    do(b, "put", "s", "c", "large", "--file", large)
    checks.that(until(lambda: status(b)["state"] == "full", SECONDS), "a full mailbox shows")
    checks.equal(b.run("wait", "s", "--relay", "--timeout", "0.2").code, 1, "and fails the wait")
    do(hub, "relay", "quota", "box", "50MB")
    checks.that(converged([a, b], "s", SECONDS), "the members heal by themselves")


def metered(scene, checks):
    _, a = begin(scene)
    do(a, "collection", "s", "alarms", "--type", "register", "--priority", "critical")
    sync(a)
    assert a.start(listen=(), extra=["--metered", "critical"])
    for key in "abcd":
        do(a, "put", "s", "c", key, os.urandom(20000).hex())
    checks.equal([status(a)[key] for key in ("state", "unsent", "out_bytes")], ["paused", 4, 0],
                 "a metered node waits")
    checks.that(do(a, "sync", "--budget", "10kB")["more"] and status(a)["unsent"] == 3, "budget")
    do(a, "put", "s", "alarms", "fire", "yes")
    checks.that(until(lambda: status(a)["unsent"] == 0, SECONDS), "a critical change is sent")


def moving(scene, checks):
    hub, a = begin(scene)
    b = admit(scene, a, "b")
    do(b, "backup", scene.place.path("backup"))
    do(b, "put", "s", "c", "k", "v")
    sync(b)
    b = scene.place.node("restored")
    do(b, "restore", scene.place.path("backup"))
    second, ticket = relay_for(scene, "second")
    checks.that("administrator" in b.run("relay", "add", "s", ticket).err, "members cannot add")
    do(a, "relay", "add", "s", ticket)
    sync(a, b)
    hub.stop()
    checks.equal((status(b)["address"], value(b, "k")), (second.address(), "v"),
                 "a restored member gets its own writes back, and follows to the new relay")
    checks.equal(SHAPES.wrong("relay-remove", do(a, "relay", "remove", "s")), "", "shape")
    sync(a, b)
    checks.that("no relay" in b.run("relay", "status", "s").err, "a removal reaches the members")
    assert b.start()
    tasks = Path(f"/proc/{b.process.pid}/task")
    checks.that(until(lambda: "meshsync-relay" not in paste(f"cat {tasks}/*/comm").stdout,
                      SECONDS), "no thread remains")


def rotation(scene, checks):
    _, a = begin(scene)
    b = admit(scene, a, "b")
    old = id_of(b)
    do(a, "put", "s", "c", "before", "v")
    sync(a)
    do(b, "key", "rotate")
    sync(b, a)
    checks.equal(value(b, "before"), "v", "the earlier key opens earlier envelopes")
    do(a, "access", "replace", "s", old, id_of(b))
    do(b, "put", "s", "c", "after", "v")
    sync(a, b, a)
    checks.equal(value(a, "after"), "v", "the new key takes over")


def revoking_when_full(scene, checks):
    hub, a = begin(scene, "1MiB")
    b, c = admit(scene, a, "b"), admit(scene, a, "c")
    do(a, "access", "grant", "s", id_of(b), "admin")
    sync(a)
    do(a, "put", "s", "c", "large", "--file", scene.place.write("large", os.urandom(1_500_000)))
    for words in ("access", "revoke", "s", id_of(c)), ("sync",):
        failed = a.run(*words, seconds=SECONDS)
        checks.that(failed.code and "revocation is undelivered" in failed.err, words[0], failed)
    do(b, "put", "s", "c", "k", "v")
    sync(b)
    checks.that(c.run("sync").code != 0 and value(c, "k") == "", "the revoked device stays out")
    do(hub, "relay", "quota", "box", "50MB")
    do(a, "put", "s", "c", "large", "small")
    do(a, "space", "compact", "s", "--force")
    sync(a, b)
    hub.stop()
    checks.that("revocation" not in a.run("sync").err + b.run("sync").err, "it was delivered")


def compacting_when_full(scene, checks):
    _, a = begin(scene, "2MiB")
    for _ in range(4):
        do(a, "put", "s", "c", "k", "--file", scene.place.write("value", os.urandom(450_000)))
    sync(a)
    do(a, "space", "compact", "s")
    do(a, "put", "s", "c", "other", "v")
    sync(a)
    checks.that(status(a)["stored_bytes"] < 1_000_000, "compaction frees the mailbox", status(a))


def unusable_replacement(scene, checks):
    hub, first = relay_for(scene)
    a = scene.founder()
    do(a, "relay", "add", "s", first)
    sync(a)
    b = admit(scene, a, "b")
    stale = do(hub, "relay", "create", "two", "--address", hub.address())["ticket"]
    do(hub, "relay", "ticket", "two", "--address", hub.address())
    second, dead = relay_for(scene, "second")
    second.stop()
    for ticket, cause in (stale, "already used"), (dead, second.address()):
        do(a, "relay", "add", "s", ticket)
        checks.that(cause in a.run("sync").err, f"the move fails: {cause}")
        sync(b)
    config = scene.place.write("a.conf", "[space s]\nrelay_ticket_file = other\n")
    assert a.start(listen=(), extra=["--config", config])
    checks.that(until(lambda: status(a)["problem"], SECONDS), "status shows the failed move")
    checks.that(until(lambda: "cannot use relay_ticket" in Path(a.log).read_text(), SECONDS),
                "an ignored ticket file is logged")
    do(a, "relay", "add", "s", first)
    do(a, "put", "s", "c", "k", "v")
    do(a, "wait", "s", "--relay", "--timeout", SECONDS, seconds=SECONDS)
    sync(b)
    checks.equal(value(b, "k"), "v", "the members stay with the working relay")
    checks.equal(hub.run("relay", "delete", "two").out, "deleted mailbox two\n", "deleting")


def not_listed_yet(scene, checks):
    _, a = begin(scene)
    b = scene.member(a, "b")
    assert b.start()
    checks.that(until(lambda: "does not list" in str(status(b)), SECONDS), "the status says why")
    b.stop()
    with open(b.log) as log:
        warnings = [line for line in log if "revoked" in line and "warn" in line]
    checks.equal(warnings, [], "a member that is new to the relay gets no warning")


def test(checks):
    run_scenes(checks, never_together, retention, labelled, running, metered, moving, rotation,
               revoking_when_full, compacting_when_full, unfetched_writes, unusable_replacement,
               not_listed_yet)


if __name__ == "__main__":
    main(test)
