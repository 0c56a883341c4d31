#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Release 0.4 opens a node that has used a storage only after its removal and a migration."""

import subprocess
import sys

import releases

sys.path.append(f"{releases.ROOT}/tests/e2e")
from diagnosis import Scene, do  # noqa: E402
from support import Place, main  # noqa: E402


def old(node, *words):
    return subprocess.run([releases.meshnode("0.4"), "-d", node.folder, *words], text=True,
                          capture_output=True, check=False, timeout=60)


def test(checks):
    with Place("rollback") as place:
        scene, disk = Scene(checks, place), place.path("disk")
        a = scene.founder()
        do(a, "put", "s", "c", "k", "v")
        do(a, "storage", "add", "s", disk)
        b = scene.join(a, "b")
        do(b, "storage", "sync", "s")
        for node in a, b:
            for release in "0.4-rollback", "0.3":
                checks.that("storage remove" in node.run("migrate", release).err, release)
            do(node, "migrate", "0.4")
            checks.that("newer version" in old(node, "status").stderr, "0.4 refuses the node")
        do(a, "storage", "remove", "s")
        b.run("storage", "sync", "s")
        for node in a, b:
            do(node, "migrate", "0.4-rollback")
            checks.equal(old(node, "get", "s", "c", "k").stdout.strip(), "v", "0.4 opens it")
            checks.equal(old(node, "space", "caught-up", "s").returncode, 0, "without a gap")
        do(a, "storage", "add", "s", disk)  # The keys come back from the storage.


if __name__ == "__main__":
    main(test)
