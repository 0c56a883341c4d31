#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that at every amount of free disk space, 'migrate 0.3' completes or changes nothing."""

import os
import random
import subprocess
import sys
from pathlib import Path

from root_disk_full import MIB, fill
from support import Checks, Place, main, until
from test_old_versions import SECONDS, run

ROWS = 20000


def migrate_on_full_disk(checks: Checks, place: Place) -> None:
    node, filler = place.node("disk/node"), Path(place.path("disk/filler"))
    folder, data = Path(node.folder), random.Random(1).randbytes(3 * MIB)
    versions = {f"v{i}": data[:2 * MIB + 5000 * i] for i in range(4)}
    run(node, "space", "create", "lab")
    assert node.start(listen=())
    run(node, "collection", "lab", "rows", "--key", "id:i8", "--columns", "text:str")
    run(node, "import", "lab", "rows", "--format", "csv", place.write(
        "rows", "id,text\n" + "".join(f"{i},{'x' * 200}\n" for i in range(ROWS))))
    run(node, "collection", "lab", "files", "--type", "register")
    for tag, version in versions.items():
        run(node, "put", "lab", "files", "f", "--content", "--file", place.write("f", version))
        run(node, "tag", "lab", tag)
    assert until(lambda: len(list(folder.glob("content/*/data/*.bin"))) == 1, SECONDS)
    node.stop()

    before = sorted(folder.glob("content/*/data/*"))
    fill(filler)
    refusals = 0
    while (answer := node.run("migrate", "0.3")).code != 0:
        assert "free some space" in answer.err and not (folder / "format.0.3").exists(), answer
        assert sorted(folder.glob("content/*/data/*")) == before
        os.truncate(filler, filler.stat().st_size - 2 * MIB)
        refusals += 1
    checks.that(refusals > 8, "both the rows and the files need space", refusals)
    checks.equal(list(folder.glob("content/*/data/*.part")), [], "no pieces remain")
    for tag, version in versions.items():
        checks.that(node.run("get", "lab", "files", "f", "--at", tag, "--file", "-").raw == version,
                    f"the file at {tag}")
    checks.equal(len(run(node, "scan", "lab", "rows").splitlines()), ROWS, "the rows")
    fill(filler)
    run(node, "migrate", "0.3")  # With nothing to convert, it needs no space.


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
