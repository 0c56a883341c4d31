#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that plain and encrypted nodes keep their synced folders, the proof of their earlier keys,
their labels and their mailboxes across a repair."""

import os
import shutil
from pathlib import Path

from devices import WAIT_SECONDS, do, found, gets, id_of, ticket
from support import ROOT, Place, main, until
from test_key_file import unpack
from test_rotation import exchange, finds, rotate


def replace_store(node):
    node.stop()
    os.truncate(Path(node.folder, "data.mdb"), 10000)
    assert "aside" in do(node, "repair")[0]


def write(root, **files):
    for name, text in files.items():
        (root / name).write_text(f"{text}\n" * 100)


def texts(root):
    try:
        return sorted(path.read_text().split()[-1] for path in root.iterdir() if path.is_file())
    except FileNotFoundError:
        return None


def damage_index(node):
    """Alters the record of one file, or an encrypted index as a whole."""
    path = Path(node.folder, "folders/data.mdb")
    data = path.read_bytes()
    path.write_bytes(data.replace(b"unsent", b"unsenu") if b"unsent" in data else data[:10000])


def folders(place, checks, node):
    peer, here, there = place.node("peer"), Path(place.path("a/d")), Path(place.path("b/d"))

    def expect(what, words, local=""):
        wanted = [sorted(f"{words} {local}".split()), sorted(words.split())]
        until(lambda: [texts(here), texts(there)] == wanted, WAIT_SECONDS)
        for each in (node, peer):
            do(each, "folder", "sync", "s")
        checks.equal([texts(here), texts(there)], wanted, what)

    found(peer)
    peer.start()
    do(node, "space", "join", ticket(peer))
    node.start()
    do(peer, "folder", "add", "s", there)
    do(node, "folder", "add", "s", here, "--ignore", "private")
    write(there, same="same", edited="first", replaced="old", missing="missing")
    expect("the first files", "same first old missing")
    write(there, replaced="new")
    expect("a replaced file", "same first new missing")
    node.stop()
    write(here, unsent="unsent", edited="second", private="private")
    do(node, "folder", "sync", "s")
    (here / "missing").unlink()
    write(there, later="later")
    old, = (here / ".meshsync/old").iterdir()
    old.write_text("late")
    replace_store(node)
    node.start()
    checks.that(old.exists(), "replaced files stay while the space is missing")
    do(node, "space", "create", "other")
    checks.that("overlaps" in node.run("folder", "add", "other", here / "sub").err, "its directory")
    do(node, "space", "join", ticket(peer))
    words = "same first second missing unsent later late"
    expect("the folder resumes, and nothing is lost", words + " new", "private")

    node.stop()
    rotate(node)
    checks.that("nothing to repair" in node.run("repair").out, "an intact index stays")
    damage_index(node)
    (here / "same").unlink()
    checks.that("moved aside" in node.run("repair").err, "a damaged index is found")
    Path(node.folder, "data.mdb.damaged-1").unlink()
    checks.that("folders/data" in node.run("encrypt").err, "a conversion does not overlook it")
    node.start()
    do(node, "folder", "add", "s", here)
    expect("a new index deletes nothing, and has the options", words + " new", "private")

    before = set(old.parent.iterdir())
    write(there, replaced="newer")
    expect("it syncs again", words + " newer", "private")
    node.stop()
    old, = set(old.parent.iterdir()) - before
    old.write_text("last")
    do(node, "space", "leave", "s", "--erase", "--force")
    checks.that("last" in texts(here) and not old.parent.exists(), "leaving rescues a late write")


def a_relay(place, checks, relay):
    founder, member = place.node("founder"), place.node("member")
    listen = [f"unix:{place.path('relay.sock')}"]
    relay.start(listen)
    found(founder)
    do(founder, "relay", "add", "s", do(relay, "relay", "create", "--quota", "10MiB")[0]["ticket"])
    do(member, "space", "join", ticket(founder))
    for node in (founder, member):
        node.start(listen=())
    do(founder, "put", "s", "r", "first", "x")
    assert gets(member, "first")
    member.stop()
    do(founder, "put", "s", "r", "retained", "x")
    do(founder, "wait", "s", "--relay")
    founder.stop()
    relay.stop()
    rotate(relay)
    Path(relay.folder, "succession").write_bytes(b"torn")
    do(relay, "key", "discard")
    replace_store(relay)
    relay.start(listen)
    relay.stop()
    rotate(relay)
    replace_store(relay)
    relay.start(listen)
    member.start(listen=())
    checks.that(gets(member, "retained"), "the relay has its mailbox, and proves its first key")


def a_member(place, checks, member):
    founder, relay = place.node("founder"), place.node("relay")
    do(relay, "init")
    assert relay.start(), relay.run("status")
    found(founder, "--require-label", "eu")
    mailbox = do(relay, "relay", "create", "--quota", "10MiB")[0]["ticket"]
    do(founder, "relay", "add", "s", mailbox, "--label", "eu")
    do(founder, "access", "grant", "s", id_of(member), "writer", "--label", "eu")
    do(founder, "put", "s", "r", "first", "x")
    founder.start(listen=())
    for when in ("before", "after"):
        do(member, "space", "join", ticket(founder))
        member.start(listen=())
        checks.that(gets(member, "first"), f"the label and the relay work {when} the repair")
        exchange(checks, when, founder, member)
        replace_store(member)


def kept_sample(place, checks):
    node, peer = unpack(place)[0], place.node("peer")
    node.start()
    do(peer, "space", "join", ticket(node))
    peer.start()
    assert gets(peer, "value")
    replace_store(node)
    shutil.copy(Path(ROOT, "tests/vectors/succession-1.bin"), Path(node.folder, "succession"))
    do(node, "space", "join", ticket(peer))
    node.start()
    checks.that(gets(node, "value") and finds(node, "old-key-valid"), "the open step is remembered")


def test(checks):
    for part in (folders, a_relay, a_member):
        for options in ((), ("--encrypt", "--cost", "minimal")):
            with Place("repair") as place:
                os.environ["CREDENTIALS_DIRECTORY"] = place.folder
                os.chmod(place.write("meshsync.secret", "s" * 32), 0o600)
                node = place.node("node")
                do(node, "init", *options)
                part(place, checks, node)
    with Place("repair") as place:
        kept_sample(place, checks)


if __name__ == "__main__":
    main(test)
