#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests files on XFS and btrfs. Adding, saving and tagging a file must share its blocks, and
overwriting one copy in place must not change the others."""

import os
import pathlib
import subprocess
import sys

from root_disk_full import MIB, mount
from support import Place, main

SIZE = 6 * MIB + 123


def is_shared(path):
    extents = subprocess.run(["filefrag", "-sv", path], capture_output=True, text=True, check=True)
    return "shared" in extents.stdout


def one(checks, place, kind, disk):
    node = place.node(kind + "/node")

    def run(*words):
        answer = node.run(*map(str, words))
        checks.that(answer.code == 0, f"{kind}: {words}", answer)
        return answer.raw

    first, second = os.urandom(SIZE), os.urandom(SIZE)
    added, saved, tagged = disk / "added", disk / "c" / "saved", disk / "work" / "tagged"
    tagged.parent.mkdir()
    added.write_bytes(first)
    tagged.write_bytes(second)
    run("space", "create", "s")
    run("collection", "s", "c", "--type", "register")
    run("put", "s", "c", "saved", "--file", added)
    run("folder", "add", "s", saved.parent, "--receive-only")
    run("folder", "sync", "s")
    checks.that(saved.read_bytes() == first, f"{kind}: the saved bytes")
    checks.that(node.start(), f"{kind}: the node runs")
    run("folder", "add", "s", tagged.parent)
    run("folder", "sync", "s")
    checks.that(not is_shared(tagged), f"{kind}: a folder's file is served in place")
    run("tag", "s", "v1")
    run("wait", "s", "--content")
    for path in (added, saved, tagged):
        checks.that(is_shared(path), f"{kind}: the {path.name} file is a reflink")
        with open(path, "r+b") as file:
            file.write(b"overwritten")
    checks.that(run("get", "s", "c", "saved", "--file", "-") == first,
                f"{kind}: the stored bytes")
    checks.that(run("get", "s", "work", "tagged", "--at", "v1", "--file", "-") == second,
                f"{kind}: the tagged bytes")
    node.stop()


def test(checks):
    with Place("reflinks") as place:
        for kind in ("xfs", "btrfs"):
            if (disk := mount(place, kind)) is None:
                print(f"SKIP: cannot mount {kind}")
                continue
            try:
                one(checks, place, kind, pathlib.Path(disk))
            finally:
                subprocess.run(["umount", "-l", disk], check=False)
    if checks.passed + checks.failed == 0:
        sys.exit(77)


if __name__ == "__main__":
    if "MESHSYNC_MOUNTS" not in os.environ:
        within = ["unshare", "-m"] if os.geteuid() == 0 else ["unshare", "-rm"]
        if subprocess.run([*within, "true"], capture_output=True, check=False).returncode != 0:
            print("SKIP: no mount namespaces here")
            sys.exit(77)
        os.environ["MESHSYNC_MOUNTS"] = "own"
        os.execvp(within[0], [*within, sys.executable, *sys.argv])
    main(test)
