#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what `meshnode doctor` and `meshnode survey` cost on a healthy mesh, and on a large
space. `status` and `conflicts` are the baselines."""

import os
import statistics
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "e2e"))
from diagnosis import Scene, do  # noqa: E402
from support import Checks, Place, converged, until  # noqa: E402

KEYS = 1_000_000


def show(node, line, rounds=21):
    times, failed = [], 0
    for _ in range(rounds):
        begin = time.monotonic()
        failed += node.json(*line.split()).code != 0
        times.append(time.monotonic() - begin)
    print(f"  {line}: {statistics.median(times) * 1000:.1f} ms, {failed} of {rounds} not 0")


def mesh(scene, count):
    first = scene.founder()
    assert first.start()
    nodes = [first] + [scene.join(first, f"n{i}") for i in range(1, count)]
    assert all(node.start() for node in nodes[1:])
    scene.connected(*nodes)
    before, after = scene.place.path("before"), scene.place.path("after")
    do(first, "bundle", "request", "s", before)
    print(f"{count} nodes")
    show(first, "doctor --mesh", 1)
    until(lambda: len(first.json("scan", "s", "meshsync.survey").lines()) > count, 30)
    assert converged(nodes, "s")
    do(first, "bundle", "create", "s", after, "--since", before)
    print(f"  changes of one survey: {os.path.getsize(after)} bytes")
    for line in ("status", "doctor", "survey s --cached"):
        show(first, line)


def large(scene, keys):
    node = scene.founder()
    do(node, "import", "s", "c", "-", seconds=600,
       data="".join(f'{{"key":"{i:08}","value":1}}\n' for i in range(keys)))
    assert node.start()
    print(f"{keys} keys")
    show(node, "conflicts s", 3)
    show(node, "doctor", 1)
    show(node, "doctor")


if __name__ == "__main__":
    for measure, size in ((mesh, 3), (mesh, 20), (large, KEYS)):
        with Place("diagnosis") as place:
            measure(Scene(Checks(), place), size)
