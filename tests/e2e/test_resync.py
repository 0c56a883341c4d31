#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`space resync` ends a mismatch that no repair finds, keeps all writes, and lists what differed.

Release 0.4 wrote the kept sample. The node "wrong" compacted a part of the history of the counter
k.f, and then reset it. It lacks the field, which is 1 at "right". Both pass `verify`."""

import json
import subprocess
from pathlib import Path

from diagnosis import SECONDS, Scene, do, id_of, paste, run_scenes
from scrape import must
from support import Checks, Node, main

SAMPLE = Path(__file__).resolve().parents[1] / "vectors/diverged-1.tar.gz"
DIFFERENCE = {"collection": "m", "change": "added", "key": "k", "field": ["f"],
              "after": {"value": 1}}


def unpack(scene: Scene) -> tuple[Node, Node]:
    subprocess.run(["tar", "-xzof", SAMPLE, "-C", scene.place.folder], check=True)
    return scene.place.node("wrong"), scene.place.node("right")


def lines(text: str) -> list[object]:
    return [json.loads(line) for line in text.splitlines()]


def connected(scene: Scene, checks: Checks) -> None:
    wrong, right = unpack(scene)
    assert right.start() and wrong.start(peers=[right.address()])
    refused = paste(scene.finds(right, "digests-differ", exits=())["next"] + " --timeout 0.1")
    checks.that(refused.returncode and "on that member" in refused.stderr, "not adopted", refused)
    command = scene.finds(wrong, "digests-differ", exits=())["next"]
    done = paste(f"{command} --json --timeout {SECONDS}")
    checks.equal(lines(done.stdout), [DIFFERENCE, {"replaced": True, "confirmed": True}], "adopted")
    must(right, "wait", "s", "--agreed", "--timeout", str(SECONDS))
    checks.that("digests-differ" not in scene.codes(wrong) + scene.codes(right), "no finding")


def offline(scene: Scene, checks: Checks) -> None:
    wrong, right = unpack(scene)
    do(wrong, "mset", "s", "m", "unsent", "f", "tagged")
    do(wrong, "tag", "s", "t")
    do(wrong, "mset", "s", "m", "unsent", "f", "latest")
    refused = wrong.run("space", "resync", "s", id_of(right))
    checks.that(refused.code and "not connected" in refused.err, "no confirmation", refused)
    checks.equal(lines(must(wrong, "space", "resync", "s", "--json")),
                 [DIFFERENCE, {"replaced": True, "confirmed": False}], "replaced")
    checks.equal(do(wrong, "space", "resync", "s")["replaced"], False, "a second run")
    checks.equal(wrong.json("diff", "s", "previous-copy").one(), DIFFERENCE, "listed again")
    checks.that("tagged" in must(wrong, "mget", "s", "m", "unsent", "--at", "t"), "the tag stays")
    version = do(wrong, "mset", "s", "m", "new", "f", "first")["version"]
    do(wrong, "mset", "s", "m", "new", "f", "second")
    scene.carry(wrong, right)
    checks.that("latest" in must(right, "mget", "s", "m", "unsent"), "unsent writes arrive")
    checks.equal(do(right, "space", "resync", "s")["replaced"], False, "a correct node")
    checks.that("first" in must(right, "mget", "s", "m", "new", "--at", version), "keeps history")
    checks.equal(do(wrong, "digest", "s"), do(right, "digest", "s"), "converged")
    must(wrong, "verify", "s")
    must(wrong, "space", "compact", "s", "--drop-previous")


def compacted(scene: Scene, checks: Checks) -> None:
    """A snapshot is computed from the log, so the wrong state does not become a part of it."""
    wrong, right = unpack(scene)
    do(wrong, "mset", "s", "m", "other", "f", "sealed")
    do(wrong, "space", "compact", "s")
    new = scene.join(wrong, "new")
    for source, target in ((wrong, new), (new, wrong), (wrong, right), (wrong, new)):
        scene.carry(source, target)
    checks.equal(lines(must(wrong, "space", "resync", "s", "--json"))[0], DIFFERENCE, "replaced")
    for node in (right, new):
        checks.equal(do(node, "digest", "s"), do(wrong, "digest", "s"), "converged")


def test(checks: Checks) -> None:
    run_scenes(checks, connected, offline, compacted)


if __name__ == "__main__":
    main(test)
