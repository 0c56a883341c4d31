# SPDX-License-Identifier: Apache-2.0
"""The ids in the logs of two nodes match, text cannot pass for an id, and no data is logged."""

import json
import os
import re
import subprocess

from support import MESHNODE, Place, Shapes, main, until

FORGED = " space=f0f0 peer=f0f0 session=f0f0 version=f0f0"
IDS = ("space", "peer", "session", "version")


def lines(node, start=""):
    with open(node.log, encoding="utf-8") as file:
        whole = [json.loads(line) for line in file if line.endswith("\n")]
    return [line for line in whole if line["message"].startswith(start)]


def values(node, start, *names):
    return {tuple(line.get(name) for name in names) for line in lines(node, start)}


def test(checks):
    with Place("log") as place:
        a, b = place.node("a"), place.node("b")
        space = a.json("space", "create", "s").one()["id"][:16]
        a.run("collection", "s", "c", "--type", "register")
        ticket = a.run("space", "invite", "s").out.strip()
        b.run("space", "join", ticket)
        id_a, id_b = (node.json("id").one()["id"][:16] for node in (a, b))
        # Messages of both the library and meshnode end in this address.
        os.chdir(place.folder)
        address = "unix:x" + FORGED
        assert a.start(listen=[address], extra=["-vv"])
        assert b.start(listen=(), peers=[address], extra=["-vv"])
        checks.that(until(lambda: any(found[:2] == (space, id_a) and found[2] for found in values(
            b, "space 's' is in sync", "space", "peer", "version")), 60), "a sync has its ids")
        version = a.json("put", "s", "c", "private-key", "private-value").one()["version"]
        b.run("wait", "s", "--version", version)
        b.stop()
        a.stop()
        for node, start in ((a, "committing"), (b, "applying")):
            checks.that((space, version) in values(node, start, "space", "version"),
                        f"'{start}' has the version of the write")
        session = lines(a, "session on")[0]["session"]
        checks.that(re.fullmatch("[0-9a-f]{16}", session), "the form of a session id", session)
        shapes = Shapes()
        for node, peer in ((a, id_b), (b, id_a)):
            checks.that((space, peer, session) in values(node, "link", *IDS[:3]),
                        "both ends log the same session and space")
            text = repr(lines(node))
            checks.that("f0f0" in text and not any("f0f0" in ids for ids in values(node, "", *IDS)),
                        "text does not become an id")
            checks.that("E_PROTOCOL" not in text, "spaces in a socket's path end no session")
            checks.that("private-" not in text and ticket not in text, "no data or secret")
            checks.equal({shapes.wrong("run-log", line) for line in lines(node)}, {""}, "the shape")

        assert a.start(listen=[address], extra=["-v"])
        b.process = subprocess.Popen([MESHNODE, "-d", b.folder, "run", "-v", "--peer", address],
                                     stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        text = ""
        for line in b.process.stdout:
            text += line
            if "is in sync" in line:
                break
        second = lines(a, "session on")[-1]["session"]
        checks.that(second != session and f" peer={id_a} session={second}\n" in text and
                    "=f0f0" not in text, "the text log has the ids of a new session", text)


main(test)
