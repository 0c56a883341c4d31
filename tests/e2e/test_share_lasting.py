#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shares and copies outlast restarts, renamed projects and lost nodes. `clone` chooses a safe path,
and says what it changed."""

import json
import os
import select
import shutil
import socket
import sys
import urllib.request

from sharers import Machine, first_line
from support import Place, main, until
from test_share import refused

SHARES = {"data": (), "t.csv": ("--key", "id"), "model.bin": ()}


def fill(machine, top, generation):
    shutil.rmtree(machine.home / top / "data/sub", ignore_errors=True)
    machine.write(f"{top}/data/sub/{generation}/part", os.urandom(20_000))
    machine.write(f"{top}/data/changing", os.urandom(20_000))
    if generation == 1:
        machine.write(f"{top}/data/constant", os.urandom(20_000))
    machine.write(f"{top}/t.csv", f"id,v\n1,same\n2,v{generation}\n{generation + 2},new\n")
    machine.write(f"{top}/model.bin", os.urandom(9000).hex())


def share_all(machine, top, *more):
    return {name: machine.must("share", name, *options, *more, cwd=top).out.split()[2]
            for name, options in SHARES.items()}


def contents(machine, top):
    return [machine.tree(f"{top}/data") if name == "data" else machine.text(f"{top}/{name}")
            for name in SHARES]


def await_ready(machine, node):
    output, said = node.process.stdout, b""
    while b"ready" not in said:
        more = output.read1() if select.select([output], [], [], 60)[0] else b""
        assert more, machine.text(node.log)
        said += more
    return node


def run(machine, *words, **more):
    return await_ready(machine, machine.start("run", *words, **more))


def restarts(checks, a, b, c):
    refused(checks, a.run("run", "--shares"), "no node")
    fill(a, "old", 1)
    node, _ = a.serve("data", cwd="old")
    tickets = share_all(a, "old")
    (b.home / "old").mkdir()
    for ticket in tickets.values():
        checks.that("update" not in b.must("clone", ticket, "--json", cwd="old").one(), "is new")
    node.kill()
    for machine in a, b:
        (machine.home / "old").rename(machine.home / "new")
    node = run(a, "--listen", f"unix:{a.home}/socket", cwd="new")
    checks.that("run --shares" in a.text(node.log), "plain run names the option")
    node.stop()
    node = run(a, "--shares", cwd="new")
    for ticket in tickets.values():
        checks.equal(c.must("clone", ticket).err, "", "the sharer has found its data")
        checks.that("up to date" in c.must("clone", ticket).out, "nothing has changed")
    checks.equal(contents(c, "."), contents(a, "new"), "old tickets reach a renamed project")
    checks.equal(a.text(node.log), "", "without a warning")
    fill(a, "new", 2)
    share_all(a, "new")
    said = "".join(b.must("clone", ticket, cwd="new").out for ticket in tickets.values())
    checks.equal(contents(b, "new"), contents(a, "new"), "a renamed copy is updated")
    for line in ("1 file added: sub/2/part", "1 file changed: changing",
                 "1 file removed: sub/1/part", "1 row added", "1 row changed", "1 row removed"):
        checks.that(line in said.splitlines(), line, said)
    (c.home / "data").rename(c.home / "moved")
    c.must("clone", tickets["data"], "moved")
    c.must("clone", tickets["data"])
    checks.equal((c.tree("moved"), c.tree("data")), (a.tree("new/data"), {}), "a moved copy")


def running(checks, a, b, _):
    fill(a, "1", 1)
    node, _ = a.serve("data", cwd="1")
    tickets = share_all(a, "1")
    for old, new in "12", "23":
        (a.home / old).rename(a.home / new)
        await_ready(a, node)
    a.write("3/data/new", os.urandom(20_000))
    a.write("3/model.bin", "new")
    checks.that(until(lambda: all(b.must("clone", ticket) for ticket in tickets.values())
                      and contents(b, ".") == contents(a, "3"), 60), "a running sharer follows")
    checks.equal(node.stop(), 0, "in the same process")


def outside(checks, a, b, _):
    """The node stays where it is, and is encrypted."""
    a.write("secret", os.urandom(16).hex())
    own = "-d", "../node", "--secret-file", "../secret"
    fill(a, "old", 1)
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    node = a.start("share", "data", *own, "--encrypt", "--cost", "minimal", "--json", "--listen",
                   f"127.0.0.1:{port}", "--advertise", f"localhost:{port}", "--http", "127.0.0.1:0",
                   cwd="old")
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(json.loads(first_line(node))["http"]) as page:
        checks.that(b"<html" in page.read(), "--http serves the dashboard")
    tickets = share_all(a, "old", *own)
    node.stop()
    with socket.create_server(("127.0.0.1", port)):
        refused(checks, a.run("run", "--shares", *own, cwd="old"), "--listen")
    run(a, "--shares", *own, cwd="old")
    (a.home / "old").rename(a.home / "new")
    fill(a, "new", 2)
    checks.equal(len(share_all(a, "new", *own)["data"]), len(tickets["data"]),
                 "new tickets have the advertised address too")
    for ticket in tickets.values():
        b.must("clone", ticket)
    checks.equal(contents(b, "."), contents(a, "new"), "the shares have moved")


def takeover(checks, a, b, c):
    fill(a, ".", 1)
    a.serve("data")
    readers = share_all(a, ".")
    writers = readers | {name: a.share(name, *SHARES[name], "--write")
                         for name in ("data", "t.csv")}
    refused(checks, a.run("clone", readers["data"], "-d", "second"), "sharer's own")
    for generation, job in (2, "one"), (3, "two"), (4, "one"):
        for machine, tickets in (b, readers), (c, writers):
            said = [machine.must("clone", ticket, "-d", job, "--json").one().get("update")
                    for ticket in tickets.values()]
            checks.equal(contents(machine, "."), contents(a, "."), f"job {job} has the data")
            checks.that(generation == 2 or said[:2] == [
                {"unit": unit, "added": 1, "changed": 1, "removed": 1} for unit in ("file", "row")],
                "and reports the changes", said)
            checks.equal(os.listdir(machine.home / "data/sub"), [str(generation - 1)],
                         "deleted directories go too")
        fill(a, ".", generation)
        share_all(a, ".")
    follower = b.start("clone", readers["data"], "-d", "two", "--follow")
    first_line(follower)
    refused(checks, b.run("clone", readers["data"], "-d", "one", "--timeout", "3"), "is running")
    follower.kill()
    b.write("data/result", "mine")
    b.must("clone", readers["data"], "-d", "three")
    checks.equal(b.text("data/result"), "mine", "an added file stays")
    shared = contents(a, ".")
    for machine, tickets in (b, readers), (c, writers):
        for name, ticket in tickets.items():
            edited = "data/changing" if name == "data" else name
            machine.write(edited, "edited")
            refused(checks, machine.run("clone", ticket, "-d", "four"), os.path.basename(edited))
            checks.equal(machine.text(edited), "edited", "an edit stays")
    checks.equal(contents(a, "."), shared, "and replaces nothing at the sharer")


def names(checks, a, b, _):
    a.write("t.csv", "id,v\n1,2\n")
    _, ticket = a.serve("t.csv", "--key", "id")
    b.write("here/mine", "mine")
    (b.home / "here/bin").mkdir()
    (b.home / "here/link").symlink_to("../target")
    for name, safe in (("../up", "up"), (f"{b.home}/absolute", "absolute"), (".profile", "profile"),
                       ("-rf \x1b[2J", "rf-2J"), ("..", "data"), (None, "t.csv"), ("mine", None),
                       ("bin", None), ("link", None), ("meshnode-data", None)):
        a.must("put", "t", "meshsync.share", "manifest",
               json.dumps({"collection": "t", "format": "csv", "ready": True, "name": name}))
        before = b.tree(".")
        answer = b.run("clone", ticket, "-d", a.home / "second", cwd="here")
        added = {f"here/{safe}": b"id,v\r\n1,2\r\n"} if safe else {}
        checks.equal((answer.code, b.tree(".")), (0 if safe else 5, before | added), repr(name))


def test(checks):
    for case in (restarts, running, outside, takeover, names):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("lasting") as place:
                case(checks, *(Machine(place, name) for name in "abc"))


if __name__ == "__main__":
    main(test)
