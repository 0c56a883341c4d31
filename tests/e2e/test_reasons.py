#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that meshnode reports the reasons of failures in JSON, and that 'clone' decides by them
and not by the wording of messages."""

import json
import os
import shutil
import socket
from pathlib import Path

from sharers import Machine
from support import MESHNODE, Place, command, main, until

# Words that 'clone' could search for, and replacements of the same length.
REWORDED = {b"elsewhere": b"by a peer", b"erased data": b"wiped stuff",
            b"allow all links": b"permit any link"}


def because(checks, answer, reason):
    error = answer.error()
    checks.that(error.get("reason") == f"MESHSYNC_REASON_{reason}", reason, answer)
    return error.get("message", "")


def new_node(place, name):
    node = place.node(name)
    node.run("space", "create", "s")
    node.run("collection", "s", "g", "--type", "register", "--guard", "1", "1")
    node.run("import", "s", "g", "-", "--format", "json", data='{"a":1,"b":2,"c":3}')
    return node


def commands(checks, place):
    node = new_node(place, "commands")
    deletes = "".join(f'{{"op":"del","collection":"g","key":"{key}"}}\n' for key in "abc")
    because(checks, node.run("txn", "s", "--json", data=deletes), "DELETE_GUARD")
    checks.that("reason" not in json.loads(node.run("get", "s", "g", "x", "--json").err)["error"],
                "a failure without a reason has no such key")
    node.run("collection", "s", "t", "--columns", "x:i1,v:f4[2]")
    because(checks, node.run("put", "s", "t", "a", '{"x":300}', "--json"), "OUT_OF_RANGE")
    because(checks, node.run("put", "s", "t", "a", '{"v":[1,2,3]}', "--json"), "MISFIT")
    because(checks, node.run("sync", "--timeout", "200ms", "--json"), "NO_PEER")
    journal = Path(node.folder, "journal")
    os.mkfifo(journal)
    because(checks, node.run("put", "s", "g", "a", "1", "--json"), "JOURNAL_DAMAGED")
    journal.unlink()
    key = Path(node.folder, "identity.key")
    key.rename(place.path("key"))
    because(checks, node.run("put", "s", "g", "a", "1", "--json"), "KEY_FILE_DAMAGED")
    os.rename(place.path("key"), key)
    os.truncate(Path(node.folder, "data.mdb"), 12288)
    because(checks, node.run("get", "s", "g", "a", "--json"), "STORE_DAMAGED")


def peers(checks, place):
    """One address refuses connections, and the other answers the handshake with nonsense."""
    def reasons():
        return {peer["address"]: (peer["error"] or {}).get("reason")
                for peer in node.json("status").one()["peers"]}

    node = new_node(place, "peers")
    with socket.socket() as closed, socket.create_server(("127.0.0.1", 0)) as stranger:
        closed.bind(("127.0.0.1", 0))
        wanted = {f"127.0.0.1:{one.getsockname()[1]}": f"MESHSYNC_REASON_{reason}"
                  for one, reason in ((closed, "CONNECTION_REFUSED"), (stranger, "HANDSHAKE"))}
        node.start(peers=wanted)
        stranger.settimeout(60)
        with stranger.accept()[0] as link:
            link.sendall(b"\0\4junk" * 100)
            checks.that(until(lambda: reasons() == wanted, 60), "peers have reasons", reasons())


def reworded_clone(checks, place):
    program = Path(place.path("reworded"))
    code = Path(MESHNODE).read_bytes()
    for old, new in REWORDED.items():
        code = code.replace(old, new)
    program.write_bytes(code)
    program.chmod(0o700)
    a, b = Machine(place, "a"), Machine(place, "b")

    def clone(*words):
        return command(None, "clone", *words, "--json", program=program, cwd=b.home, env=b.env)

    a.write("data/kept", "kept")
    a.write("data/gone", "gone")
    _, ticket = a.serve("data")
    checks.equal(clone(ticket, "copy").code, 0, "the first clone")
    shutil.copytree(b.home / "copy", b.home / "saved")
    (a.home / "data/gone").unlink()
    checks.equal(clone(a.share("data"), "copy").code, 0, "the deletion arrives")
    (b.home / "copy").rename(b.home / "newer")
    (b.home / "saved").rename(b.home / "copy")  # As if it were restored from a backup.
    message = because(checks, clone(ticket, "copy"), "HELD_OUTDATED")
    checks.that("by a peer" in message, "the message was reworded", message)

    (b.home / "copy/gone").unlink()
    (a.home / "data/link").symlink_to("../outside")
    message = because(checks, clone(a.share("data"), "copy"), "LINK_OUTSIDE")
    checks.that("permit any link" in message and "--links all" in message, "the remedy", message)


def test(checks):
    for case in (commands, peers, reworded_clone):
        with Place(case.__name__) as place:
            case(checks, place)


if __name__ == "__main__":
    main(test)
