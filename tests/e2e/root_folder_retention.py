#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests which old files make room on a full disk, and that a download waits for the others."""

import os
import shutil
import sys
from pathlib import Path

import support
from root_folders import tool
from test_deltas import do
from test_folder_retention import MIB, SECONDS, connect, send, write
from test_folder_use import tree


def fill(checks: support.Checks, place: support.Place) -> None:
    first, second, here = connect(place, "disk/node")
    there = Path(place.path("disk/data"))
    send(first, second)
    do(second, "folder", "add", "lab", there)

    def arrives(what: str) -> None:
        send(first, second)
        send(second)
        checks.that(tree(here) == tree(there), what)

    size = shutil.disk_usage(there).free // 5
    write(here / "precious", os.urandom(2 * size), 3600)
    arrives("a large file")
    (here / "precious").unlink()
    send(first)
    first.run("folder", "approve", "lab")
    for _ in range(4):
        write(here / "changing", os.urandom(size))
        arrives("overwritten versions make room")
    write(here / "next", os.urandom(2 * size + MIB))
    checks.that(support.until(lambda: "clean --old" in second.run("folder", "status", "lab").out,
                              SECONDS), "the download waits")
    checks.that("precious" in second.run("folder", "status", "lab", "--list", "old").out, "kept")
    with open(place.path("disk/filler"), "wb", buffering=0) as filler:
        filler.write(bytes(shutil.disk_usage(there).free))
    do(second, "content", "clean", "lab", "--old")
    os.unlink(filler.name)
    assert support.until((there / "next").exists, SECONDS)
    arrives("the download continues after a clean")


def test(checks: support.Checks) -> None:
    with support.Place("retention-disk") as place:
        os.mkdir(disk := place.path("disk"))
        if not tool("mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", disk):
            sys.exit(77)
        try:
            fill(checks, place)
        finally:
            for node in place.nodes:
                node.kill()
            tool("umount", "-l", disk)


if __name__ == "__main__":
    support.main(test)
