# SPDX-License-Identifier: Apache-2.0
"""A relay's status counts the files that have yet to travel, and an edited relay_ticket_file takes
effect without overriding later decisions."""

import hashlib
import os
from pathlib import Path

from diagnosis import SECONDS, do, id_of, run_scenes
from support import main
from test_relayed_files import MB, put
from test_relayed_spaces import admit, relay_for, status, sync


def left(node):
    found = status(node)
    return found["unsent_files"], found["missing_files"]


def backlog(scene, checks):
    hub, ticket = relay_for(scene, quota="4MB")
    a = scene.founder()
    put(scene, a, "early", os.urandom(1000))
    do(a, "relay", "add", "s", ticket)
    checks.equal(left(a), (1, 0), "a file from before the relay")
    sync(a)
    b = admit(scene, a, "b")
    checks.equal([left(a), left(b)], [(0, 0)] * 2, "it has travelled")
    put(scene, a, "large", os.urandom(4 * MB))
    checks.equal(left(a), (1, 0), "a stopped node counts a new file")
    a.run("sync")
    sync(b)
    for node, says in (a, "0 changes and 1 file to send"), (b, "nothing to send, 1 file to fetch"):
        answer = node.run("relay", "status", "s")
        checks.that(says in answer.out, "the change fits, but its file does not", answer)
    assert a.start(listen=(), extra=["--metered", "critical"])
    put(scene, a, "small", os.urandom(1000))
    checks.equal(left(a), (2, 0), "a running node counts a new file")
    put(scene, a, "small", os.urandom(1000))
    do(hub, "relay", "quota", "box", "50MB")
    sync(a, b)
    checks.equal([left(a), left(b)], [(0, 0)] * 2, "nothing is left, not even a replaced file")
    a.stop()
    checks.equal(left(a), (0, 0), "nor after stopping")
    do(a, "relay", "add", "s", do(hub, "relay", "create", "two")["ticket"])
    checks.equal(left(a), (3, 0), "another mailbox lacks all live files")


def ticket_file(scene, checks):
    (one, stale), (two, second) = relay_for(scene), relay_for(scene, "two")
    config = scene.place.write("conf", "[space s]\nrelay_ticket_file = ticket\n")

    def fresh():
        return do(one, "relay", "ticket", "box", "--address", one.address())["ticket"]

    def restart(node, text):
        scene.place.write("ticket", text)
        assert node.start(listen=(), extra=["--config", config])
        found = do(node, "status")["spaces"][0].get("relay")
        node.stop()
        return found and found["address"]

    a, first = scene.founder(), fresh()
    restart(a, stale)
    checks.that("already used" in a.run("sync", seconds=SECONDS).err, "the ticket is wrong")
    restart(a, first)
    checks.equal(a.run("sync", seconds=SECONDS).code, 0, "a corrected ticket takes effect")
    key = bytes.fromhex(do(a, "space", "info", "s")["id"])
    name, ticket = (hashlib.blake2b(data, digest_size=16, key=key).digest()
                    for data in (b"", first[:32].encode()))
    checks.equal(Path(a.folder, "relay-ticket-" + name[:8].hex()).read_bytes()[:16], ticket,
                 "the record has the documented format")
    b = admit(scene, a, "b")
    do(a, "access", "grant", "s", id_of(b), "admin")
    sync(a, b)
    checks.equal([restart(b, second) for _ in range(2)], [one.address()] * 2,
                 "another administrator's file replaces nothing")
    do(a, "relay", "add", "s", "-", data=f'"{second[:40]}\n{second[40:]}"')
    sync(a, b)
    for text in "", first, f"{first[:20]}\r\n{first[20:]}", first + " # old", "junk", first:
        checks.equal(restart(a, text), two.address(), f"a replacement outlasts {text[:4]!r}")
    third = fresh()
    checks.equal(restart(b, third), two.address(), "and an edit that may be older")
    checks.that("is not applied" in Path(b.log).read_text(), "which is logged")
    checks.equal(restart(a, third), one.address(), "a later edit moves the space")
    do(a, "relay", "remove", "s")
    checks.equal([restart(a, third) for _ in range(2)], [None] * 2, "a removal stays")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, backlog, ticket_file))
