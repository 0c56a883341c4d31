#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs each program in examples/ twice in the same directory, checks its output, and verifies the
node that it leaves. MESHSYNC_EXAMPLES is the directory of the built programs."""

import os
import re
import subprocess

from support import ROOT, Place, command, main

EXAMPLES = os.path.abspath(os.environ.get("MESHSYNC_EXAMPLES",
                                          os.path.join(ROOT, "build", "examples")))


def run(checks, place, name, *arguments):
    done = subprocess.run([os.path.join(EXAMPLES, name), *arguments], cwd=place.folder,
                          capture_output=True, timeout=60, check=False)
    checks.that(done.returncode == 0 and done.stderr == b"", name, done)
    return done.stdout.decode()


def conflict(checks, place):
    folders = (place.path("soup"), place.path("pizza"))
    lines = run(checks, place, "conflict", *folders).splitlines()
    checks.equal([re.sub("[0-9a-f]{8}", "?", line) for line in sorted(lines)],
                 ["  pizza (device ?)", "  soup (device ?)", "left at the second node: 0",
                  "plans/dinner has several values:", "resolved at the first node: 1"], "conflict")


def first_application(checks, place):
    """Each change is told once, at a later run too, and at a device that joined."""
    node = place.node("first")
    told = [run(checks, place, "first_application", node.folder, task)
            for task in ("buy milk", "bake bread", "rest")]
    checks.equal(told, ["", "new: buy milk, written here\n", "new: bake bread, written here\n"],
                 "first_application")
    checks.that(node.start(), "its node serves")
    ticket = node.run("space", "invite", "household").out.strip()
    checks.equal(run(checks, place, "first_application", place.path("second"), "eat", ticket),
                 "".join(f"new: {task}, written elsewhere\n"
                         for task in ("buy milk", "bake bread", "rest")), "joined")
    node.stop()


def test(checks):
    with Place("examples") as place:
        for again in range(2):
            checks.equal(run(checks, place, "hello"), "hello, mesh\n", "hello")
            checks.equal(run(checks, place, "watch"), "".join(
                f"notes/counting = {word}\n" for word in ("one", "two", "three")), "watch")
            sums = [5 * (again + 1), -2 * (again + 1)]
            checks.equal(run(checks, place, "counter"), "".join(
                f"{when}: apples {sums[0]}\n{when}: pears {sums[1]}\n"
                for when in ("in the transaction", "committed")), "counter")
            checks.equal(run(checks, place, "uv_loop"), "seen: driven by the program\n", "uv_loop")
            checks.equal(run(checks, place, "epoll_loop"), "seen: driven by epoll\n", "epoll_loop")
        checks.equal(run(checks, place, "versions"), "prod: 12\nprod: 13\nv1: 12\n", "versions")
        checks.equal(run(checks, place, "looking_back"),
                     "it was 1200\n12: prices were in cents\n1200: -\n1200 -> 12\n"
                     "1 of 1 prices are back\n", "looking_back")
        checks.equal(run(checks, place, "table", place.path("table")),
                     '9 label="cat" embedding=[0.5,9.0]\n10 label="dog" embedding=[0.5,10.0]\n',
                     "table")
        checks.equal(run(checks, place, "simulated"), "2 values after 1400 ms\n", "simulated")
        folders = (place.path("one"), place.path("two"))
        checks.equal(run(checks, place, "two_nodes", *folders),
                     "the second node reads: good morning\n", "two_nodes")
        model = os.urandom(5 << 20)
        with open(place.path("from"), "wb") as file:
            file.write(model)
        run(checks, place, "files", *map(place.path, ("here", "there", "from", "to")))
        with open(place.path("to"), "rb") as file:
            checks.that(file.read() == model, "files")
        conflict(checks, place)
        first_application(checks, place)
        for folder, space in (("hello-data", "home"), ("counter-data", "shop"), ("one", "shared"),
                              ("two", "shared"), ("uv-loop-data", "home"),
                              ("first", "household"), ("second", "household"),
                              ("pizza", "home")):
            checks.equal(command(place.path(folder), "verify", space).code, 0, f"{folder} is sound")


if __name__ == "__main__":
    main(test)
