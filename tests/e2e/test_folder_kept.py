#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that two stopped nodes of release 0.4 continue with their folders. The second one:

- holds ".env", which the first has stopped ignoring, and still ignores "a.key";
- holds its deletion of "large", and has the guard's counts;
- keeps the deleted "ckpt-0" until the bytes of "ckpt-1" arrive;
- remembers the mode of the deleted "notes", in a row that is dated a century ahead;
- has "step-1.pt" in the series of its content index."""

import os
import subprocess
from pathlib import Path

import support
from folder_steps import sync_rest
from test_deltas import do, edited
from test_folder_use import tree

SECONDS = 90


def unpack(place: support.Place, store: str = "folders-2") -> list[tuple[support.Node, Path]]:
    sample = Path(support.ROOT, f"tests/vectors/{store}.tar.xz")
    subprocess.run(["tar", "-xpf", sample, "-C", place.folder], check=True)
    machines = [(place.node(name), Path(place.path(f"{name}-files/data")))
                for name in ("first", "second")]
    for node, data in machines:
        do(node, "folder", "add", "lab", data)
    return machines


def six_rules(checks: support.Checks, place: support.Place) -> None:
    """Two nodes of release 0.5. The first has deleted "gone", which compaction has discarded, and
    holds the deletion of "large" together with "new". At the second, an edit of "latest" and the
    deletion of "ckpt-0" wait for "ckpt-1". The row of "gone" is dated a century ahead."""
    (first, there), (second, here) = unpack(place, "folders-3")
    second.run("folder", "sync", "lab", "--timeout", "1")
    checks.that((here / (here / "latest").read_text()).exists(), "the round still waits")
    checks.equal(sync_rest(first, "lab")["folders"][0]["held_deletions"], 1, "the hold stays")
    checks.that(first.run("get", "lab", "data", "new").code != 0, "the new file still waits")
    (there / "larger").write_bytes(bytes(20000))
    checks.equal(do(first, "folder", "sync", "lab").one()["folders"][0]["held_deletions"], 0,
                 "regaining the peak ends the hold")
    do(first, "folder", "restore", "lab", "gone")
    assert second.start() and first.start(peers=[second.address()])
    checks.that(support.until(lambda: tree(here) == tree(there), SECONDS), "the round ends")
    checks.equal((here / "gone").read_bytes(), b"kept", "the deletion was remembered")


def test(checks: support.Checks) -> None:
    os.umask(0o022)
    with support.Place("folder-kept") as place:
        six_rules(checks, place)
    with support.Place("folder-kept") as place:
        (first, there), (second, here) = unpack(place)

        def arrives(path: str) -> None:
            assert support.until((here / path).exists, SECONDS), path

        def reports(text: str) -> bool:
            return bool(support.until(lambda: text in second.run("folder", "status", "lab").out,
                                      SECONDS))

        def received() -> int:
            return int(do(second, "content", "info", "lab").one()["received_bytes"])

        assert second.start()
        checks.that(reports("wait for ckpt-1/"), "the deletion still waits")
        checks.that((here / "latest/weights.bin").exists(), "a checkpoint is usable")
        (there / "notes").write_bytes(b"again")
        (there / ".meshignore").write_bytes(b"# nothing\n")
        do(first, "folder", "sync", "lab")
        assert first.start(peers=[second.address()])
        arrives("ckpt-1")
        arrives("notes")
        checks.that(support.until(lambda: not (here / "ckpt-0").exists(), SECONDS), "the wait ends")
        checks.equal((here / "notes").stat().st_mode & 0o777, 0o600, "the mode returns")
        checks.that(reports(".env: held") and reports("a.key: held"), "private files are held")

        sync_rest(second, "lab")
        before = received()
        (there / "step-2.pt").write_bytes(edited((there / "step-1.pt").read_bytes()))
        arrives("step-2.pt")
        checks.that(received() - before < 15000, "20 kB come as a delta", received() - before)
        checks.equal(do(second, "folder", "approve", "lab", "large").one()["count"], 1,
                     "the deletion was still held")


if __name__ == "__main__":
    support.main(test)
