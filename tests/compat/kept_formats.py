#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Writes tests/vectors/formats-0.6.tar.xz, which bindings/python/tests/test_bulk_rows.py reads.
Only "current" and its backup come from this build. Release 0.5 writes the other nodes, and converts
them to the format of 0.3, whose leaves copy their rows.
usage: kept_formats.py"""

import os
import subprocess
import sys
import tarfile
import tempfile

import releases

SHARED = """
import os, shutil, meshsync as ms

def load(space, word, count):
    rows = [{"id": f"{key:05}", "text": f"<{word}-{key}>" + "x" * (key % 150)}
            for key in range(count)]
    space.table("t").load(rows, key="id")
"""
CURRENT = """
with ms.open("current", network=False) as node:
    load(node.space("lab"), "old", 1500)
    node.backup("current.backup")
ms.shrink("current")
"""
ROLLED_BACK = """
with ms.open("copied", network=False) as node:
    load(node.space("lab"), "old", 17000)
for replaced in (900, 1400):
    with ms.open(f"trimmed-{replaced}", network=False) as node:
        lab = node.space("lab")
        load(lab, "old", 1500)
        load(lab, "new", replaced)
        lab.compact()
        lab.erase("t", "00007", "01450")
with ms.open("concurrent", network=False) as one, ms.open("other", network=False) as two:
    here = one.space("lab")
    there = two.join(here.invite())

    def exchange():
        for sender, receiver in ((here, there), (there, here), (here, there)):
            sender.create_bundle("bundle", encrypt=False)
            receiver.node.apply_bundle("bundle")
            os.unlink("bundle")

    exchange()
    load(here, "one", 1500)
    load(there, "two", 1500)
    exchange()
shutil.rmtree("other")
for name in ("copied", "trimmed-900", "trimmed-1400", "concurrent"):
    ms.migrate(name, "0.3")
"""


def main() -> None:
    with tempfile.TemporaryDirectory() as place:
        for package, program in ((f"{releases.BUILD}/python", CURRENT),
                                 (releases.python_package("0.5"), ROLLED_BACK)):
            subprocess.run([sys.executable, "-c", SHARED + program], cwd=place, check=True,
                           env={**os.environ, "PYTHONPATH": package})
        with tarfile.open(f"{releases.ROOT}/tests/vectors/formats-0.6.tar.xz", "w:xz",
                          preset=9) as archive:
            for name in sorted(os.listdir(place)):
                archive.add(os.path.join(place, name), name)


if __name__ == "__main__":
    main()
