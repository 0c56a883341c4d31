#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a release's Python package writes through a current meshnode that owns the folder, and
the reverse. A system's package and a virtual environment are rarely upgraded together.
usage: sharing_with_release.py RELEASE"""

import os
import re
import subprocess
import sys
from pathlib import Path

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Checks, Place, main  # noqa: E402

SERVERS = ("lib/node/share_requests.c", "lib/files/requests.c", "lib/folder/remote.c")
CLIENT = """
import sys, meshsync as ms
with ms.open(sys.argv[1], client=True) as node:
    assert node.client and node.owner() and node.stats() and node.peers() == []
    space = node.space("lab")
    space.table("notes")["key"] = "value"
    space.files("models").write("large", b"12" * (3 << 20))
    assert space.contents.status()
    space.compact()
"""


def sent_structs(tree: str) -> set[str]:
    """The sizes of the public structs that an owner can send to its clients."""
    code = "".join(Path(tree, path).read_text() for path in SERVERS)
    names = set(re.findall(r"meshsync_\w+", code))
    names.discard("meshsync_folder_options")  # A client sends its members one by one.
    layout = Path(tree, "tests/abi/layout.golden").read_text().splitlines()
    return {line for line in layout if line.split()[1] in names}


def test(checks: Checks) -> None:
    release = sys.argv[1]
    released = sent_structs(releases.source_tree(release))
    changed = released - sent_structs(releases.ROOT)
    checks.that(released and not changed, "replies keep their size", changed)
    with Place("sharing") as place:
        for name, program, package in (
                ("current", MESHNODE, releases.python_package(release)),
                ("released", releases.meshnode(release), f"{releases.BUILD}/python")):
            owner = place.node(name)
            owner.program = program
            owner.run("init")
            checks.that(owner.start(), f"the {name} owner runs")
            done = subprocess.run([sys.executable, "-c", CLIENT, owner.folder], text=True,
                                  env={**os.environ, "PYTHONPATH": package}, capture_output=True,
                                  timeout=300, check=False)
            checks.equal(done.returncode, 0, f"the client of the {name} owner: {done.stderr}")
            checks.equal(owner.run("get", "lab", "notes", "key").out.strip(), "value", "its value")
            copy = Path(place.path(f"{name}.bin"))
            owner.run("get", "lab", "models", "large", "--file", str(copy))
            checks.that(copy.read_bytes() == b"12" * (3 << 20), "its file")
            owner.stop()


if __name__ == "__main__":
    main(test)
