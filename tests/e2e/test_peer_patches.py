#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a step of training reaches a folder and a working copy as a patch."""

import os
import random
from collections.abc import Iterator
from pathlib import Path

import support
from working_copies import User

SIZE = 2 << 20
STEP_BYTES_MAX = SIZE // 50  # Without a patch, a step costs several times as much.
SWITCH = "MESHSYNC_UNFINISHED"


def steps() -> Iterator[bytes]:
    """Yields bf16 weights, of which each step changes one in 100."""
    rng = random.Random(1)
    weights = bytearray(rng.randbytes(SIZE))
    weights[1::2] = weights[1::2].translate(bytes(0x3c + i % 3 + (i & 0x80) for i in range(256)))
    while True:
        yield bytes(weights)
        for word in rng.sample(range(SIZE // 2), SIZE // 200):
            weights[2 * word] ^= 1


def do(node: support.Node, *words: object) -> support.Answer:
    answer = node.json(*words)
    assert answer.code == 0, (words, answer)
    return answer


def folders(checks: support.Checks, place: support.Place) -> None:
    trainer, server = place.node("trainer"), place.node("server")
    here, there = Path(place.path("here")), Path(place.path("there"))
    do(trainer, "space", "create", "s")
    trainer.start()
    do(server, "space", "join", trainer.run("space", "invite", "s").out.strip())
    server.start(peers=[trainer.address()])
    for node, path in ((trainer, here), (server, there)):
        path.mkdir()
        do(node, "folder", "add", "s", path, "--collection", "run")
    weights = steps()

    def cost(name: str) -> int:
        before = int(do(server, "content", "info", "s").one()["received_bytes"])
        (here / name).write_bytes(data := next(weights))
        do(server, "wait", "s", "--version", do(trainer, "folder", "sync", "s").one()["version"])
        do(server, "folder", "sync", "s")
        checks.that((there / name).read_bytes() == data, f"{name} arrives")
        return int(do(server, "content", "info", "s").one()["received_bytes"]) - before

    cost("step-1")
    for name in ("step-2", "step-3"):
        size = cost(name)
        checks.that(size < STEP_BYTES_MAX, f"{name} is a patch", size)
    server.stop()
    del os.environ[SWITCH]
    server.start(peers=[trainer.address()])
    size = cost("step-4")
    checks.that(size > 2 * STEP_BYTES_MAX, "a peer without patches gets decoded bytes", size)


def pulls(checks: support.Checks, place: support.Place) -> None:
    ada, ben = User(checks, place, "ada"), User(checks, place, "ben")
    weights = steps()
    ada.push({"model": next(weights)})
    ben.must("clone", ada.serve("d")[1])

    def cost(tree: dict[str, bytes], *words: str) -> int:
        before = int(ada.must("content", "info", "d", "--json").one()["sent_bytes"])
        ada.push(tree)
        ben.pulls(tree, "--at", "main", *words)
        return int(ada.must("content", "info", "d", "--json").one()["sent_bytes"]) - before

    size = cost({"model": next(weights)})
    checks.that(0 < size < STEP_BYTES_MAX, "the working file is the base", size)
    ada.push({"model": next(weights)})
    size = cost({"model": next(weights)})
    checks.that(size < 2 * STEP_BYTES_MAX, "a version is skipped", size)
    checks.equal(ben.must("content", "info", "d", "--json").one()["count"], 0,
                 "the receiver's store keeps no patch and no copy")
    ben.write("d/model", bytes(SIZE))
    cost({"model": next(weights)}, "--force")


def test(checks: support.Checks) -> None:
    for case in (pulls, folders):
        os.environ[SWITCH] = "patches"
        with support.Place("peer-patches") as place:
            case(checks, place)


if __name__ == "__main__":
    support.main(test)
