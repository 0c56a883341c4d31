#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A node that has received redacted values without their erasure reports no success, and gets the
values from another member. An erasure by the only administrator needs no reply to complete.

In the kept sample, "holder" has all values. One change wrote "erased", "first" and "other", and the
next one "second". "lacks" has applied the bundle "short", in which all but "other" are redacted,
but which ends after the erasure of "erased". The bundle "whole" has the other erasures too."""

import subprocess
from pathlib import Path

from diagnosis import SECONDS, Scene, run_scenes
from scrape import get, must, start, url_of
from support import Checks, Node, main, until

SAMPLE = Path(__file__).resolve().parents[1] / "vectors/redactions-1.tar.gz"
CAUSE = "without their erasure"


def unpack(scene: Scene) -> tuple[Node, Node]:
    subprocess.run(["tar", "-xzof", SAMPLE, "-C", scene.place.folder], check=True)
    return scene.place.node("lacks"), scene.place.node("holder")


def check_restored(checks: Checks, node: Node) -> None:
    for key in ("first", "second", "other"):
        checks.that(key * 100 in must(node, "get", "s", "c", key), f"{key} is readable")
    checks.that("erased" * 2 not in must(node, "history", "s", "c", "erased"), "an erasure holds")
    must(node, "space", "caught-up", "s")
    must(node, "verify", "s")


def from_a_peer(scene: Scene, checks: Checks) -> None:
    lacks, holder = unpack(scene)
    start(lacks, "--config", scene.place.write("conf", "[space s]\n"))
    probe = get(url_of(lacks), "/readyz")
    checks.that(probe[0] == 503 and CAUSE in str(probe), "not ready", probe)
    start(holder, peers=[lacks])
    checks.that(until(lambda: get(url_of(lacks), "/readyz")[0] == 200, SECONDS), "ready")
    check_restored(checks, lacks)


def from_a_bundle(scene: Scene, checks: Checks) -> None:
    lacks, holder = unpack(scene)
    applied = lacks.run("bundle", "apply", scene.place.path("short"), "--trust")
    checks.that(CAUSE in applied.err, "the alarm", applied)
    version = lacks.json("put", "s", "c", "own", "v").one()["version"]
    waited = lacks.run("wait", "s", "--version", version, "--timeout", "0.1")
    checks.that(waited.code and CAUSE in waited.err, "a wait fails", waited)
    for words in ("get", "s", "c", "first"), ("scan", "s", "c"):
        read = lacks.run(*words)
        checks.that(read.code > 1 and CAUSE in read.err, "a withheld value is not absent", read)
    checks.equal([lacks.run("get", "s", "c", key).code for key in ("erased", "none", "other")],
                 [1, 1, 0], "the other keys are read as usual")
    must(holder, "bundle", "create", "s", scene.place.path("full"))
    must(lacks, "bundle", "apply", scene.place.path("full"), "--trust")
    must(lacks, "wait", "s", "--version", version)
    check_restored(checks, lacks)
    must(lacks, "bundle", "apply", scene.place.path("whole"), "--trust")
    checks.that(until(lambda: "first" * 2 not in must(lacks, "history", "s", "c", "first"),
                      SECONDS), "a late erasure removes a restored value")


def in_a_round(scene: Scene, checks: Checks) -> None:
    lacks, holder = unpack(scene)
    twin = scene.place.node("twin")  # It is in the same state as "lacks".
    start(twin)
    synced = lacks.run("sync", "--peer", twin.address())
    checks.that(synced.code and CAUSE in synced.err, "a round without the values fails", synced)
    twin.stop()
    start(holder)
    assert until(lambda: "everything is" in lacks.run("sync", "--peer", holder.address()).out,
                 SECONDS)
    check_restored(checks, lacks)


def one_way(scene: Scene, checks: Checks) -> None:
    founder = scene.founder()
    must(founder, "put", "s", "c", "k", "secret")
    unknown = scene.join(founder, "b")
    scene.carry(founder, unknown)
    must(founder, "erase", "s", "c", "k")
    must(founder, "bundle", "create", "s", scene.place.path("erasure"))
    must(unknown, "bundle", "apply", scene.place.path("erasure"), "--trust")
    must(unknown, "erase", "s")
    checks.that("secret" not in must(unknown, "history", "s", "c", "k"), "erased without a reply")


def test(checks: Checks) -> None:
    run_scenes(checks, from_a_peer, from_a_bundle, in_a_round, one_way)


if __name__ == "__main__":
    main(test)
