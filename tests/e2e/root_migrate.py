#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that at every amount of free disk space, 'migrate' completes or loses nothing."""

import os
import subprocess
import sys
from pathlib import Path

from root_disk_full import MIB, fill
from support import ROOT, Checks, Place, main
from test_old_versions import run


def migrate_on_full_disk(checks: Checks, place: Place) -> None:
    subprocess.run(["tar", "-xf", Path(ROOT, "tests/vectors/formats-0.6.tar.xz"), "-C",
                    place.path("disk"), "copied"], check=True)
    node, filler = place.node("disk/copied"), Path(place.path("disk/filler"))
    data = Path(node.folder, "data.mdb")
    rows, size = run(node, "scan", "lab", "t"), data.stat().st_size
    fill(filler)
    refusals = 0
    while (answer := node.run("migrate", "0.5")).code != 0:
        assert answer.code > 0 and "full" in answer.err, answer
        assert run(node, "scan", "lab", "t") == rows
        os.truncate(filler, filler.stat().st_size - MIB)
        refusals += 1
    checks.that(refusals > 2, "the copy needs space", refusals)
    checks.that(data.stat().st_size < size, "the store is smaller")
    checks.that(run(node, "scan", "lab", "t") == rows, "the rows")
    run(node, "verify", "lab")


def test(checks: Checks) -> None:
    with Place("migrate") as place:
        disk = place.path("disk")
        os.mkdir(disk)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=96m", "tmpfs", disk], check=True)
        try:
            migrate_on_full_disk(checks, place)
        finally:
            subprocess.run(["umount", "--lazy", disk], check=True)


if __name__ == "__main__":
    if "MESHSYNC_MOUNTS" not in os.environ:
        within = ["unshare", "-m"] if os.geteuid() == 0 else ["unshare", "-rm"]
        if subprocess.run([*within, "true"], capture_output=True, check=False).returncode != 0:
            print("SKIP: no mount namespaces here")
            sys.exit(77)
        os.environ["MESHSYNC_MOUNTS"] = "own"
        os.execvp(within[0], [*within, sys.executable, *sys.argv])
    main(test)
