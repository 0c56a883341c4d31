#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests a synced folder whose disk is unmounted, or loses all that was not synced to it."""

import json
import os
import subprocess
import sys
from pathlib import Path

from root_disk_full import mount
from support import Place, main, until
from test_folder_use import SECONDS, tree


def tool(*words):
    return subprocess.run(words, capture_output=True, check=False).returncode == 0


class Pair:
    def __init__(self, checks, place, disk):
        self.checks, self.disk, self.image = checks, disk, disk + ".img"
        self.first, self.second = place.node(disk + "-first"), place.node(disk + "-second")
        self.here, self.there = Path(disk + "-files", "data"), Path(disk, "data")
        self.first.run("space", "create", "s")
        self.first.start()
        self.second.run("space", "join", self.first.run("space", "invite", "s").out.strip())
        self.second.start()
        self.first.run("folder", "add", "s", self.here)
        self.second.run("folder", "add", "s", self.there)

    def write(self, count):
        (self.here / f"d{count}").mkdir(exist_ok=True)
        for number in range(count):
            size = (1_500_000, 50)[number] if number < 2 else 3000
            (self.here / f"d{count}/{number}").write_bytes(os.urandom(size))
        return tree(self.here)

    def expect(self, wanted, what):
        for source, target in ((self.first, self.second), (self.second, self.first)) * 2:
            version = json.loads(source.json("folder", "sync", "s").out)["version"]
            target.run("wait", "s", "--version", version)
        self.checks.that(tree(self.here) == wanted == tree(self.there), what, self.disk)

    def unmount(self):
        assert until(lambda: tool("umount", self.disk), SECONDS, 0.2), "the disk stays busy"

    def mount(self):
        assert until(lambda: tool("mount", "-o", "loop", self.image, self.disk), SECONDS, 0.2)

    def cut_power(self):
        """The image has only what reached the device. The node's own disk loses nothing."""
        self.second.kill()
        assert tool("cp", "--sparse=always", self.image, self.image + ".cut")
        self.unmount()
        os.rename(self.image + ".cut", self.image)
        self.mount()


def remount(pair):
    pair.expect(pair.write(2), "the first files")
    pair.unmount()
    wanted = pair.write(3)
    paused = pair.second.run("folder", "sync", "s")
    pair.checks.that("mount its disk" in paused.err and not os.listdir(pair.disk),
                     "the folder pauses, and leaves the mount point empty", paused)
    pair.mount()
    pair.checks.that(until(lambda: tree(pair.there) == wanted, SECONDS, 0.3), "it resumes")
    (pair.there / "d2/new").write_text("seen by a new watch")
    pair.checks.that(until((pair.here / "d2/new").exists, SECONDS), "in both directions")
    pair.expect(tree(pair.there), "after the remount")


def power_loss(pair):
    for count in (3, 4, 60):  # Small and large batches are synced differently.
        wanted = pair.write(count)
        pair.expect(wanted, "before the power loss")
        pair.cut_power()
        pair.checks.that(tree(pair.there) == wanted, "recorded files are durable", pair.disk)
        pair.second.start()
    before = wanted
    pair.second.kill()
    wanted = pair.write(60)
    pair.first.run("folder", "sync", "s")
    inode = (pair.there / "d60/0").stat().st_ino
    pair.second.start()
    until(lambda: (pair.there / "d60/0").stat().st_ino != inode, SECONDS, 0.001)
    pair.cut_power()
    found = tree(pair.there)
    pair.checks.that(all(found.get(path) in (before[path], wanted[path]) for path in wanted),
                     "an interrupted install leaves whole files", pair.disk)
    pair.second.start()
    pair.expect(wanted, "and is completed without a conflict")


def test(checks):
    with Place("folder-disks") as place:
        for kind in ("ext4", "xfs", "btrfs"):
            if (disk := mount(place, kind)) is None:
                print(f"SKIP: cannot mount {kind}")
                continue
            try:
                pair = Pair(checks, place, disk)
                remount(pair)
                power_loss(pair)
            finally:
                for node in place.nodes:
                    node.kill()
                tool("umount", "-l", disk)
    if checks.passed + checks.failed == 0:
        sys.exit(77)


if __name__ == "__main__":
    if "MESHSYNC_MOUNTS" not in os.environ:
        if not tool("unshare", "-m", "true"):
            print("SKIP: no mount namespaces here")
            sys.exit(77)
        os.environ["MESHSYNC_MOUNTS"] = "own"
        os.execvp("unshare", ["unshare", "-m", sys.executable, *sys.argv])
    main(test)
