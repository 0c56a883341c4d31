#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that an earlier release refuses key files of version 2, encrypted nodes and their backups
without harming them, and opens a node again once its secret is removed.

usage: keys_with_release.py RELEASE"""

import os
import sys
from pathlib import Path

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import Place, command, main  # noqa: E402
from test_key_file import SECRET, unpack, whole  # noqa: E402


def files_of(node):
    return {path: path.read_bytes() for path in Path(node.folder).rglob("*")
            if path.is_file() and "lock" not in path.name}


def test(checks):
    program = releases.meshnode(sys.argv[1])

    def refused(folder, *words):
        answer = command(folder, "--json", *words, program=program)
        checks.that(answer.code > 0 and "STORE_VERSION" in answer.err, f"{folder} {words}", answer)

    with Place("keys-release") as place:
        os.environ["CREDENTIALS_DIRECTORY"] = place.folder
        secret = place.write("meshsync.secret", SECRET)
        for node in unpack(place):
            before = files_of(node)
            refused(node.folder, "put", "s", "r", "k", "v")
            refused(node.folder, "run", "--listen", "127.0.0.1:0")
            checks.that(files_of(node) == before, f"{node.folder} is unchanged")
            refused(place.path("restored"), "restore", node.folder + ".backup")
            checks.that(not os.path.exists(place.path("restored")), "nothing is restored")
            whole(checks, node, "afterwards")
        node = place.node("own")
        command(node.folder, "space", "create", "s", program=program)
        node.run("key", "protect", "--new-secret-file", secret, "--cost", "minimal")
        refused(node.folder, "space", "create", "t")
        node.run("key", "unprotect")
        checks.equal(command(node.folder, "space", "create", "t", program=program).code, 0,
                     "without a secret, the key file has version 1 again")
        checks.equal(node.run("encrypt", "--cost", "minimal").code, 0, "its store converts")
        refused(node.folder, "space", "list")
        checks.equal(node.run("verify", "t").code, 0, "and is whole")
        node.start()
        node.run("collection", "t", "r", "--type", "register")
        for number in range(8):
            node.run("put", "t", "r", "k", f"value{number}")
        node.kill()
        checks.that(Path(node.folder, "journal.encrypted").exists(), "a kill leaves the journal")
        before = files_of(node)
        for line in ("space create u", "get t r k", "repair", "run --listen 127.0.0.1:0"):
            refused(node.folder, *line.split())
        checks.that(files_of(node) == before, "the killed node is unchanged")
        checks.that("value7" in node.run("get", "t", "r", "k").out, "and no commit is lost")


if __name__ == "__main__":
    main(test)
