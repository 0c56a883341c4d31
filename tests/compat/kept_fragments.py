#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that separate `sync --budget` processes continue a change or file from a kept store. With
--keep, this build first writes the stores into tests/vectors.
usage: kept_fragments.py [--keep]"""

import hashlib
import os
import sys
import tarfile
from pathlib import Path

import releases
from kept_vectors import clock_of

sys.path.insert(0, f"{releases.ROOT}/tests/e2e")
from support import Place, main  # noqa: E402

KEPT = f"{releases.ROOT}/tests/vectors/partial-change-0.5.tar.xz"
KEPT_FILE = f"{releases.ROOT}/tests/vectors/partial-file-0.5.tar.xz"
FILE = hashlib.shake_128(b"file").digest(24_000)
VALUE = hashlib.shake_128(b"value").hexdigest(20_000)
BUDGET = 16_000


def sync(node, source):
    return node.json("sync", "--budget", str(BUDGET), "--peer", source.address()).one()["in_bytes"]


def keep(kept):
    with Place("fragments") as place:
        source, node = place.node("source"), place.node("node")
        source.run("space", "create", "s")
        source.run("collection", "s", "c", "--type", "register")
        ticket = source.run("space", "invite", "s", "--expires", "never").out.strip()
        node.run("space", "join", ticket)
        source.start()
        sync(node, source)
        value = [VALUE] if kept == KEPT else ["--content", "--file", place.write("in", FILE)]
        source.run("put", "s", "c", "k", *value)
        sync(node, source)
        source.stop()
        with tarfile.open(kept, "w:xz") as archive:
            for folder in map(Path, (source.folder, node.folder)):
                for name in ("data.mdb", "identity.key", "writer.lock"):
                    archive.add(folder / name, f"{folder.name}/{name}")
                for path in filter(Path.is_file, folder.glob("content*/**/*")):
                    archive.add(path, str(path.relative_to(folder.parent)))


def restore(place, kept=KEPT):
    source, node = place.node("source"), place.node("node")
    with tarfile.open(kept) as archive:
        for member in archive:
            path = Path(node.folder).parent / member.name
            path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            path.touch(mode=0o600)
            path.write_bytes(archive.extractfile(member).read())
    source.start()
    return source, node


def continue_file(checks):
    with Place("fragments") as place:
        source, node = restore(place, KEPT_FILE)
        sync(node, source)
        source.stop()
        node.run("get", "s", "c", "k", "--file", place.path("out"))
        checks.that(Path(place.path("out")).read_bytes() == FILE, "the file is whole")


def test(checks):
    if "--keep" in sys.argv:
        keep(KEPT)
        keep(KEPT_FILE)
    os.environ.update(clock_of(Path(KEPT), 0))  # A node deletes a part after 90 days.
    continue_file(checks)
    for migrates in (False, True):
        with Place("fragments") as place:
            source, node = restore(place)
            if migrates:
                checks.equal(node.run("migrate", "0.5").code, 0, "a migration keeps the part")
            checks.that(abs(sync(node, source) - BUDGET) < 1500, "a sync spends its budget")
            checks.equal(node.run("get", "s", "c", "k").code, 1, "a part is invisible")
            sync(node, source)
            checks.that(node.run("get", "s", "c", "k").out.strip() == VALUE, "the value is whole")
    with Place("fragments") as place:
        source, new = restore(place)[0], place.node("new")
        new.run("space", "join", source.run("space", "invite", "s").out.strip())
        done = new.run("sync", "--budget", str(BUDGET), "--peer", source.address())
        checks.that("remain" in done.out and not done.err, "a first part is no fault", done.err)


if __name__ == "__main__":
    main(test)
