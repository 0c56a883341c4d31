#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that deleted files can be restored from a hub and after compaction, that cleaning frees
them, and that a clone takes the space of one copy."""

import os
import shutil
import time
from pathlib import Path

import support
from folder_steps import sync_rest
from sharers import Machine
from test_deltas import do
from test_folder_use import tree

SECONDS = 60
MIB = 1 << 20


def write(path: Path, data: bytes, age: float = 0) -> None:
    """Creates a file that is `age` seconds old."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)
    os.utime(path, (time.time() - age,) * 2)


def holding(root: str | Path, data: bytes) -> list[Path]:
    return [path for path in Path(root).rglob("*") if path.is_file() and data in path.read_bytes()]


def send(node: support.Node, *others: support.Node) -> None:
    version = sync_rest(node, "lab")["version"]
    for other in others:
        do(other, "wait", "lab", "--version", version, "--content")


def connect(place: support.Place, peer: str,
            *options: str) -> tuple[support.Node, support.Node, Path]:
    """Returns a node with a folder, a peer without one, and the directory."""
    first, second = place.node("first"), place.node(peer)
    data = Path(place.path("here/data"))
    data.mkdir(parents=True)
    do(first, "space", "create", "lab")
    assert first.start()
    do(second, "space", "join", first.run("space", "invite", "lab").out.strip())
    assert second.start(extra=options)
    do(first, "folder", "add", "lab", data)
    return first, second, data


def hub(checks: support.Checks, place: support.Place) -> None:
    node, keeper, data = connect(place, "hub", "--content-bytes-max", "12MiB")
    for number in range(3):
        write(data / f"set/{number}", os.urandom(2 * MIB), 3600)
    wanted = tree(data / "set")
    send(node, keeper)
    shutil.rmtree(data / "set")
    for number in range(4):
        (data / f"step-{number - 1}").unlink(missing_ok=True)
        write(data / f"step-{number}", os.urandom(2 * MIB))
        send(node, keeper)
    write(data / "large", os.urandom(7 * MIB))
    checks.that(support.until(lambda: "clean --old" in keeper.run("content", "info", "lab").out,
                              SECONDS), "a download that does not fit waits")
    do(node, "folder", "restore", "lab", "set")
    checks.that(tree(data / "set") == wanted, "the hub has kept the files")
    shutil.rmtree(data / "set")
    do(keeper, "wait", "lab", "--version", do(node, "folder", "sync", "lab").one()["version"])
    checks.that(do(keeper, "content", "clean", "lab", "--old").one()["bytes"] >= 6 * MIB, "a clean")
    send(node, keeper)


def compaction(checks: support.Checks, place: support.Place) -> None:
    first, second, here = connect(place, "pair")
    there = Path(place.path("there/data"))
    there.mkdir(parents=True)
    send(first, second)
    do(second, "folder", "add", "lab", there)
    secret = os.urandom(100)
    for name, data in {"tiny": secret, "none": b"", "a/b": os.urandom(5000),
                       "/".join(["long" * 50] * 3): os.urandom(200)}.items():
        write(here / "set" / name, data)
    (here / "set/a/b").chmod(0o755)
    (here / "set/empty").mkdir()
    (here / "set/link").symlink_to("a/b")
    wanted = tree(here)

    def settle(expected: object, what: str) -> None:
        checks.that(support.until(lambda: tree(here) == tree(there) == expected, SECONDS), what)
        send(first, second)
        send(second, first)

    def is_compacted(node: support.Node) -> bool:
        do(node, "space", "compact", "lab")
        return '"put"' not in node.run("history", "lab", "data", "set/tiny", "--json").out

    for node in (first, second, None):
        settle(wanted, "all files are there")
        assert '"put"' in first.run("history", "lab", "data", "set/tiny", "--json").out
        shutil.rmtree(here / "set")
        settle({}, "the files are deleted")
        if node:
            write(there / "later", b"a node keeps the last change of each writer")
            settle(tree(there), "a later file arrives")
            (there / "later").unlink()
            settle({}, "and is deleted")
            assert support.until(lambda: is_compacted(first) and is_compacted(second), SECONDS)
            do(first, "erase", "lab", "data", "later")  # The other old files must stay.
            send(first, second)
            send(second)
            checks.equal(holding(there, b"last change of each"), [], "a compacted file is erased")
            checks.equal(do(node, "folder", "restore", "lab", "set").one()["count"], 6, "restored")
    do(first, "erase", "lab", "data", "set/tiny")
    checks.equal(first.run("folder", "restore", "lab", "set/tiny").code, 1, "erased")
    checks.equal(holding(Path(first.folder, "folders"), secret) + holding(here, secret), [],
                 "no trace")
    checks.that(do(second, "content", "clean", "lab", "--old").one()["bytes"] >= 5000, "a clean")
    checks.equal(holding(there, wanted["set/a/b"][0]), [], "the old file is gone")
    checks.that("no connected peer" in second.run("folder", "restore", "lab", "set/a").err, "said")


def one_copy(checks: support.Checks, place: support.Place) -> None:
    owner, reader = Machine(place, "owner"), Machine(place, "reader")
    versions = [[os.urandom(300_000) for _ in range(10)] for _ in range(2)]
    owner.write("data/0", b"")
    ticket = owner.serve("data")[1]
    for tag, files in enumerate(versions):
        for name, data in enumerate(files):
            owner.write(f"data/{name}", data)
        owner.must("tag", "data", f"v{tag}")
    reader.must("clone", ticket, "data", "--current")
    checks.equal([len(holding(reader.home, files[3])) for files in versions], [0, 1], "copies")
    reader.start("clone", ticket, "data", "--follow")
    assert support.until(lambda: reader.run("peers").code == 0, SECONDS)
    reader.must("get", "data", "data", "3", "--at", "v0", "--file", "earlier")
    checks.that((reader.home / "earlier").read_bytes() == versions[0][3], "fetched on demand")
    wait = "wait", "data", "--content", "--peers", "1"
    checks.that(owner.run(*wait, "--timeout", "1").code != 0, "the clone does not hold the tags")
    reader.must("content", "want", "data", "--match", "//tagged", "--delete")
    owner.must(*wait)


def test(checks: support.Checks) -> None:
    for scenario in (hub, compaction, one_copy):
        with support.Place("retention") as place:
            scenario(checks, place)


if __name__ == "__main__":
    support.main(test)
