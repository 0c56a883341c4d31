#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a device keeps its data, role and connections when it rotates its key, and that a copy
of the old key is refused once it has been replaced."""

import os
import pathlib
import select
import shlex
import shutil
import socket

from devices import WAIT_SECONDS, access, do, found, gets, has, id_of, says, shows, ticket
from support import VERSION_1, Place, Shapes, converged, main, until


def finds(node, code):
    return code in [finding["code"] for finding in node.json("doctor").one()["findings"]]


def pair(place, *options, role=()):
    """A founder and a member that have synced and stopped."""
    founder, member = place.node("founder"), place.node("member")
    founder.key = found(founder, *options)
    do(founder, "put", "s", "r", "first", "x")
    do(member, "space", "join", ticket(founder))
    founder.id, member.id = id_of(founder), id_of(member)
    if role:
        do(founder, "access", "grant", "s", member.id, *role)
    connect(founder, member)
    assert gets(member, "first") and converged([founder, member], "s", WAIT_SECONDS)
    founder.stop()
    member.stop()
    return founder, member


def connect(first, *others):
    assert first.start()
    for node in others:
        assert node.start(peers=[first.address()])


def rotate(node, *options):
    result = do(node, "key", "rotate", *options)[0]
    node.old, node.id = result["previous"], result["id"]
    node.steps = [shlex.split(step["command"] or "")[1:] for step in result["steps"]]
    return result


def exchange(checks, what, *nodes):
    for index, node in enumerate(nodes):
        do(node, "put", "s", "r", f"{what}{index}", "x")
    checks.that(all(gets(node, f"{what}{index}") for node in nodes for index in range(len(nodes))),
                f"writes arrive {what}")


def a_writer(place, checks):
    founder, member = pair(place, role=["writer"])
    directory = pathlib.Path(place.path("directory"))
    do(member, "folder", "add", "s", directory)
    do(member, "access", "name", "s", "laptop")
    do(member, "token", "create", "t", "--role", "read")
    do(member, "put", "s", "r", "unsent", "x")
    thief = place.node("thief")
    shutil.copytree(member.folder, thief.folder)
    log = member.run("audit", "log").out
    checks.equal(Shapes().wrong("key-rotate", rotate(member)), "", "the documented output")
    checks.that(id_of(member) == member.id != member.old, "the id changes")
    after = member.run("audit", "log").out
    checks.that(log in after and "key rotate" in after, "the audit log continues", after)
    checks.that(founder.run(*member.steps[0]).code != 0, "no replacement before the last writes")
    checks.that("still valid" in member.run("key", "discard").err, "nor an early discard")
    checks.that(finds(member, "old-key-valid"), "doctor shows the open step")
    do(member, "put", "s", "r", "between", "x")
    connect(founder, member)
    checks.that("stop" in member.run("key", "rotate").err, "a running node does not rotate")
    checks.that(gets(founder, "between"), "the new key is a member")
    do(founder, *member.steps[0])
    exchange(checks, "after the replacement", founder, member)
    checks.that(has(founder, "unsent") and has(founder, "between"), "no write is lost")
    line = access(founder, member.id)
    checks.equal((line["name"], line["rights"]), ("laptop", ["read", "write", "delete"]), "kept")
    checks.that(not finds(member, "old-key-valid"), "no step remains")
    (directory / "note").write_text("text")
    checks.that(until(lambda: "note" in founder.run("scan", "s", "directory").out, WAIT_SECONDS),
                "the folder syncs")
    member.stop()
    do(thief, "put", "s", "r", "forged", "x")
    thief.start(peers=[founder.address()])
    checks.that(says(thief, "was removed"), "the old key is refused")
    checks.that(not has(thief, "between") and not has(founder, "forged"), "in both directions")
    discarded = do(member, "key", "discard")
    checks.equal(discarded, [{"discarded": 1}], "the old key is deleted")
    checks.equal(Shapes().wrong("key-discard", discarded[0]), "", "the documented output")
    checks.that("nothing to repair" in member.run("repair").out, "all spaces verify")
    do(member, "token", "revoke", "t")


def a_thief_rotates(place, checks):
    founder, member = pair(place)
    do(founder, "access", "revoke", "s", member.id)
    do(founder, "put", "s", "r", "later", "x")
    rotate(member)
    do(member, "put", "s", "r", "forged", "x")
    connect(founder, member)
    checks.that(says(founder, "refuses", "peers"), "the successor of a revoked key is refused")
    checks.that(not has(member, "later") and not has(founder, "forged"), "in both directions")


def a_founder_and_a_reader_at_once(place, checks):
    founder, reader = pair(place, "--version", 2, role=["reader"])
    invitation = do(founder, "space", "invite", "s", "--list")[0]["id"]
    for node in (founder, reader, reader):
        rotate(node)
    do(founder, "space", "invite", "s", "--withdraw", invitation, "--offline")
    checks.that(not do(founder, "space", "invite", "s", "--list")[0]["open"], "an old ticket")
    connect(founder, reader)
    checks.that(shows(founder, reader.id, "let in"), "two new keys recognize each other")
    for step in reader.steps + founder.steps:
        do(founder, *step, data=founder.key)
    do(founder, "space", "upgrade", "s", "--version", 3)
    do(founder, "put", "s", "r", "later", "x")
    checks.that(gets(reader, "later"), "the reader reads")
    checks.equal({line["id"]: len(line["rights"]) for line in do(reader, "access", "s")
                  if line["rights"] and line["reason"] != "recovery"},
                 {founder.id: 5, reader.id: 1}, "only the new keys remain")
    do(founder, "access", "grant", "s", reader.id, "admin", "--level", 2)


def version_1(place, checks):
    founder, member = pair(place, "--version", VERSION_1)
    do(member, "space", "create", "left", "--version", VERSION_1)
    do(member, "space", "leave", "left")
    checks.that("--anyway" in founder.run("key", "rotate").err and id_of(founder) == founder.id,
                "a founder without a recovery key is warned")
    rotate(founder, "--anyway")
    rotate(member)
    connect(founder, member)
    exchange(checks, "in version 1", founder, member)
    do(founder, *founder.steps[0])
    do(founder, "access", "replace", "s", member.old, member.id)
    exchange(checks, "after the upgrade", founder, member)
    checks.that(has(founder, "in version 11"), "earlier writes of the new key stay")


def with_a_label(place, checks):
    founder, member = pair(place, "--require-label", "eu", role=["writer", "--label", "eu"])
    do(member, "put", "s", "r", "unsent", "x")
    do(founder, "put", "s", "r", "later", "x")
    rotate(member)
    connect(founder, member)
    checks.that(shows(founder, member.id, "unlabelled") and says(member, "grant the label eu")
                and not has(member, "later"), "the new key waits for the label")
    do(founder, *member.steps[0])
    checks.that(gets(member, "later") and has(founder, "unsent"), "and then continues")
    founder.stop()
    rotate(founder)
    founder.start(peers=[member.address()])
    exchange(checks, "from an administrator's new key", founder, member)


def with_a_secret(place, checks):
    secret = place.write("secret", os.urandom(32).hex().encode())
    os.chmod(secret, 0o600)
    unlock = ("--secret-file", secret)
    for name, *words in (("protected", "key", "protect", "--new-secret-file", secret),
                         ("encrypted", "encrypt", *unlock)):
        node, bundle = place.node(name), place.path(name + ".bundle")
        found(node)
        do(node, "bundle", "create", "s", bundle, "--encrypt")
        do(node, *words, "--cost", "minimal")
        checks.that("locked" in node.run("key", "rotate").err, f"{name}: it needs the secret")
        rotate(node, *unlock)
        checks.that("locked" in node.run("tag", "s", "t").err, f"{name}: and still does")
        ids = []
        for _ in range(2):
            assert node.start(extra=[*unlock, "--rotate-key", f"{'0' * 16}, {node.id[:16]}"])
            ids.append(id_of(node))
            node.stop()
        checks.that(node.id != ids[0] == ids[1], f"{name}: a service rotates once")
        do(node, "bundle", "apply", bundle, *unlock)
        do(node, "key", "discard", "--anyway", *unlock)
        checks.that(node.run("bundle", "apply", bundle, *unlock).code != 0,
                    f"{name}: an envelope opens only until its key is discarded")


def through_a_relay(place, checks):
    relay, founder, member = (place.node(name) for name in ("relay", "founder", "member"))
    listen = [f"unix:{place.path('relay.sock')}"]
    relay.start(listen)
    key = found(founder)
    do(founder, "relay", "add", "s", do(relay, "relay", "create", "--quota", "10MiB")[0]["ticket"])
    do(founder, "put", "s", "r", "first", "x")
    do(member, "space", "join", ticket(founder))
    for node in (founder, member):
        node.start(listen=())
    assert gets(member, "first")
    member.stop()
    do(member, "put", "s", "r", "unsent", "x")
    do(founder, "put", "s", "r", "retained", "x")
    do(founder, "wait", "s", "--relay")
    founder.stop()
    relay.stop()
    for node in (relay, founder, member):
        rotate(node)
    do(relay, "key", "discard")
    relay.start(listen)
    member.start(listen=())
    checks.that(gets(member, "retained"), "the old key opens a retained envelope")
    founder.start(listen=())
    exchange(checks, "through the relay", founder, member)
    for step in member.steps + founder.steps:
        do(founder, *step, data=key)
    exchange(checks, "after the replacements", founder, member)
    checks.that(has(founder, "unsent"), "no write is lost")


def with_a_label_through_a_relay(place, checks):
    founder, member = pair(place, "--require-label", "eu", role=["writer", "--label", "eu"])
    relay = place.node("relay")
    relay.start()
    mailbox = do(relay, "relay", "create", "--quota", "10MiB")[0]["ticket"]
    do(founder, "relay", "add", "s", mailbox, "--label", "eu")
    connect(founder, member)
    exchange(checks, "directly", founder, member)
    for node in (founder, member):
        do(node, "wait", "s", "--relay")
        node.stop()
    do(member, "put", "s", "r", "unsent", "x")
    rotate(member)
    for node in (founder, member):
        node.start(listen=())
    checks.that(shows(founder, member.id, "unlabelled"), "the old key's last changes arrive")
    do(member, "wait", "s", "--relay")
    do(founder, *member.steps[0])
    checks.that(shows(member, member.id, "decided") and has(founder, "unsent"), "none is lost")
    exchange(checks, "with the label", founder, member)


def forward_until_next(server, target):
    """Forwards one connection until another arrives, and of that only the handshake."""
    near, far = server.accept()[0], socket.socket(socket.AF_UNIX)
    far.connect(target)
    while server not in (ready := select.select([server, near, far], [], [], WAIT_SECONDS)[0]):
        data = ready[0].recv(65536)
        assert data
        (far if ready[0] is near else near).sendall(data)
    stalled = server.accept()[0]
    with socket.socket(socket.AF_UNIX) as other:
        other.connect(target)
        while select.select([stalled, other], [], [], WAIT_SECONDS)[0][0] is stalled:
            other.sendall(stalled.recv(65536))
        while select.select([stalled, other], [], [], WAIT_SECONDS)[0][0] is other:
            stalled.sendall(other.recv(65536))
    return near, far, stalled


def a_relay_stalls_the_old_key(place, checks):
    relay, path, moved = place.node("relay"), place.path("relay.sock"), place.path("moved.sock")
    secret = place.write("secret", "s" * 32)
    relay.start([f"unix:{path}"])
    for name, unlock in (("plain", ()), ("encrypted", ("--secret-file", secret))):
        node = place.node(name)
        found(node)
        mailbox = do(relay, "relay", "create", "--quota", "10MiB")[0]["ticket"]
        do(node, "relay", "add", "s", mailbox)
        do(node, "sync")
        rotate(node)
        if unlock:
            do(node, "encrypt", *unlock, "--cost", "minimal")
        os.rename(path, moved)
        with socket.socket(socket.AF_UNIX) as server:
            server.bind(path)
            server.listen()
            server.settimeout(WAIT_SECONDS)
            assert node.start(listen=(), extra=unlock)
            near, far, stalled = forward_until_next(server, moved)
            with near, far, stalled:
                node.process.terminate()
                # Unless it is cancelled, the connection waits for a minute.
                checks.that(until(lambda node=node: node.process.poll() == 0, 30),
                            f"{name}: it stops")
        os.rename(moved, path)


def test(checks):
    for part in (a_writer, a_thief_rotates, a_founder_and_a_reader_at_once, version_1, with_a_label,
                 with_a_secret, through_a_relay, with_a_label_through_a_relay,
                 a_relay_stalls_the_old_key):
        with Place("rotation") as place:
            part(place, checks)


if __name__ == "__main__":
    main(test)
