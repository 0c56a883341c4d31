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
from support import Checks, Node, converged, main, until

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


def stolen(scene: Scene, history: str) -> tuple[Node, Node]:
    """The victim accepts a snapshot that the founder voids, and writes while they are apart."""
    founder = scene.founder()
    do(founder, "collection", "s", "n", "--type", "counter")
    thief, victim = scene.member(founder, "thief"), scene.member(founder, "victim")
    do(founder, "access", "grant", "s", id_of(thief), "signer")
    for value in ("first", "true"):
        do(founder, "put", "s", "c", "k", value * 200)
        do(founder, "incr", "s", "n", "k", "1")
    if history == "compacted before":
        do(founder, "space", "compact", "s")
    scene.carry(founder, thief)
    scene.carry(founder, victim)
    for value in ("wrong", "false"):
        do(thief, "put", "s", "c", "k", value * 200)
    scene.carry(thief, victim)
    do(thief, "space", "compact", "s")
    scene.carry(thief, victim)
    if history == "compacted after":
        assert do(victim, "space", "compact", "s")["changes"]
    do(victim, "put", "s", "c", "unsent", "mine")
    do(victim, "incr", "s", "n", "k", "40")
    do(founder, "access", "revoke", "s", id_of(thief), "--stolen")
    do(founder, "bundle", "create", "s", scene.place.path("news"))
    victim.run("bundle", "apply", scene.place.path("news"))
    assert founder.start() and victim.start(peers=[founder.address()])
    return founder, victim


def recovers(scene: Scene, checks: Checks, founder: Node, victim: Node, more: str = "") -> None:
    command = scene.finds(victim, "snapshot-void", exits=())["next"]
    done = paste(f"{command} --json --timeout {SECONDS // 2} {more}")
    checks.equal(lines(done.stdout)[-1:], [{"replaced": True, "confirmed": True}], done.stderr)
    assert done.returncode == 0
    checks.that("falsefalse" in done.stdout, "the difference is exported", done)
    do(victim, "put", "s", "c", "later", "v")
    checks.that(converged([founder, victim], "s", SECONDS), "it syncs again")
    for node in (founder, victim):
        checks.equal(do(node, "get", "s", "c", "k")["value"], "true" * 200, "the true value")
        checks.equal(do(node, "get", "s", "n", "k")["value"], 2 if more else 42, "the counter")
        checks.that("mine" in (done.stdout if more else must(node, "get", "s", "c", "unsent")),
                    "the unsent write is kept, or else exported")
        must(node, "verify", "s")
    checks.that("snapshot-void" not in scene.codes(victim), "no finding")
    checks.that("missing-causes" not in scene.codes(founder), "the member waits for nothing")


def void_with_history(scene: Scene, checks: Checks) -> None:
    recovers(scene, checks, *stolen(scene, "complete"))


def void_without_history(scene: Scene, checks: Checks) -> None:
    recovers(scene, checks, *stolen(scene, "compacted before"))


def void_and_compacted(scene: Scene, checks: Checks) -> None:
    founder, victim = stolen(scene, "compacted after")
    command = ("space", "resync", "s", id_of(founder), "--timeout", "1")
    checks.that("compact the space on the member" in victim.run(*command).err, "no snapshot")
    scene.finds(victim, "snapshot-void", exits=())
    do(founder, "space", "compact", "s")
    checks.that(until(lambda: "--anyway" in victim.run(*command).err, SECONDS), "no silent loss")
    recovers(scene, checks, founder, victim, "--anyway")


def test(checks: Checks) -> None:
    run_scenes(checks, connected, offline, compacted, void_with_history, void_without_history,
               void_and_compacted)


if __name__ == "__main__":
    main(test)
