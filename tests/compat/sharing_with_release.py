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
from rollback_kit import CURRENT, await_pieces, is_refused_by_0_3, opened, parts, run
from support import MESHNODE, Checks, Place, main

SERVERS = ("lib/runtime/ipc/requests.c", "lib/contents/files/requests.c",
           "lib/directories/folder/remote.c")
CLIENT = """
import sys, meshsync as ms
with ms.open(sys.argv[1], client=True) as node:
    assert node.client and node.owner() and node.stats() and node.peers() == []
    space = node.space("lab")
    space.table("notes")["key"] = "value"
    space.files("models").write("large", b"12" * (3 << 20))
    assert space.contents.status()
    space.compact()
    if hasattr(space, "transact"):  # A blind write needs no check from the owner.
        notes = space.table("notes")
        space.transact(lambda: notes.put("copy", notes["key"]))
        try:
            space.transact(lambda: notes.put("copy", notes["copy"] + "!"))
            assert sys.argv[2] not in ("0.3", "0.4"), "the owner ignored the check"
        except ms.Unsupported as error:
            assert "upgrade it" in str(error) and notes["copy"] == "value"
        del notes["copy"]
"""


def sent_structs(tree: str) -> set[str]:
    """The sizes of the public structs that an owner can send to its clients."""
    code = "".join(Path(tree, path).read_text() for path in SERVERS)
    names = set(re.findall(r"meshsync_\w+", code))
    names.discard("meshsync_folder_options")  # A client sends its members one by one.
    names.discard("meshsync_stats")  # The owner cuts it to the client's size, as CLIENT shows.
    layout = Path(tree, "tests/abi/layout.golden").read_text().splitlines()
    return {line for line in layout if line.split()[1] in names}


def later_formats(checks: Checks, place: Place, release: str) -> None:
    """A daemon postpones the formats that an attached process may be unable to read."""
    owner, control = place.node("owner"), place.node("control")
    for node in (owner, control):
        run(CURRENT, node, "space", "create", "lab")
        assert node.start(listen=())
    with opened(release, owner, client=True) as old:
        old.do("write_rows('own'); read_rows('own')")
    # The lock of the first process hides that of the second, which never talks to the owner.
    with opened(CURRENT, owner, client=True) as new:
        with opened(release, owner, read_only=True) as old:
            owner.stop()
            assert owner.start(listen=())
            new.do("write_rows(); write_files()")
            with opened(CURRENT, control, client=True) as other:
                other.do("write_files()")
                await_pieces(control)
            checks.equal(parts(owner), [], "no pieces beside an earlier release")
            old.do("read_rows(); read_files()")
        await_pieces(owner)
        with opened(release, owner, client=True) as old:
            old.do("path = lab.at('v0').files('data').checkout(timeout=20)")
            old.do("assert pathlib.Path(path, 'plain').read_bytes() == VERSIONS['v0']['plain']")
            old.do(f"lab.at('v1').files('data').save('', {place.path('saved')!r}, timeout=20)")
            old.do(f"node.backup({place.path('backup')!r}, content=True)")
            old.do("read_files()")
        run(release, place.node("restored"), "restore", place.path("backup"))
        with opened(release, place.node("restored"), read_only=True) as old:
            old.do("read_rows(); read_files()")
        new.do("write_rows('bulk')")
    checks.that(is_refused_by_0_3(owner), "a current client gets bulk rows, which keep 0.3 out")
    checks.equal(len(run(release, owner, "scan", "lab", "bulk").splitlines()), 1000,
                 "the daemon serves the release's meshnode")
    if release != "0.3":
        with opened(release, owner, client=True) as old:
            old.do("read_rows('bulk'); write_rows('more'); read_rows('more')")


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
            done = subprocess.run([sys.executable, "-c", CLIENT, owner.folder, release], text=True,
                                  env={**os.environ, "PYTHONPATH": package}, capture_output=True,
                                  timeout=300, check=False)
            checks.equal(done.returncode, 0, f"the client of the {name} owner: {done.stderr}")
            checks.equal(owner.run("get", "lab", "notes", "key").out.strip(), "value", "its value")
            copy = Path(place.path(f"{name}.bin"))
            owner.run("get", "lab", "models", "large", "--file", str(copy))
            checks.that(copy.read_bytes() == b"12" * (3 << 20), "its file")
            owner.stop()
        later_formats(checks, place, release)


if __name__ == "__main__":
    main(test)
