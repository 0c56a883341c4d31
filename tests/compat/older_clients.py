#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a daemon refuses a client of an earlier release, and the reverse, with an error that
says which process to upgrade. Writes succeed once the older process is upgraded.
usage: older_clients.py RELEASE"""

import os
import subprocess
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Checks, Node, Place, main

CURRENT = os.path.join(releases.BUILD, "python")
CLIENT = """
import sys, meshsync as ms
try:
    with ms.open(sys.argv[1], client=True) as node:
        node.space("lab").table("notes")[sys.argv[2]] = "value"
    print("written")
except ms.Error as error:
    print(error)
"""
READER = """
import sys, meshsync as ms
with ms.open(sys.argv[1], read_only=True):
    print("open", flush=True)
    sys.stdin.read()
"""


def write(package: str, node: Node, key: str) -> str:
    """The outcome of a client's write."""
    return subprocess.run([sys.executable, "-c", CLIENT, node.folder, key], check=True, text=True,
                          env={**os.environ, "PYTHONPATH": package},
                          stdout=subprocess.PIPE).stdout.strip()


def test(checks: Checks, release: str) -> None:
    old = releases.python_package(release)
    with Place("older-clients") as place:
        node = place.node("owner")
        node.program = releases.meshnode(release)
        assert node.run("space", "create", "lab").code == 0 and node.start(listen=())
        checks.equal(write(old, node, "before"), "written", "both run the earlier release")
        error = write(CURRENT, node, "new client")
        checks.that("release before 0.6" in error and "start it with this release" in error,
                    "a current client names the older daemon", error)
        node.stop()

        node.program = MESHNODE
        with subprocess.Popen([sys.executable, "-c", READER, node.folder], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE,
                              env={**os.environ, "PYTHONPATH": old}) as reader:
            assert reader.stdout is not None and reader.stdout.readline()
            answer = node.run("doctor")
            checks.that(answer.code == 1 and "cannot be upgraded" in answer.out,
                        "doctor names an earlier reader", answer)
        checks.that("cannot be upgraded" not in node.run("doctor").out, "but none that has ended")
        assert node.start(listen=())
        error = write(old, node, "old client")
        # The store's format stops it before it reaches the socket, which test_share.c covers.
        checks.that("newer version" in error, "the older client is told to upgrade", error)
        checks.equal(write(CURRENT, node, "after"), "written", "both are upgraded")
        checks.equal([row["key"] for row in node.json("scan", "lab", "notes").lines()],
                     ["after", "before"], "refused clients wrote nothing")


if __name__ == "__main__":
    main(lambda checks: test(checks, sys.argv[1]))
