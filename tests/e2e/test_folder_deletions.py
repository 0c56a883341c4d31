#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a folder holds only a net loss, that colleagues learn of holds and pauses, and that
mistaken deletions can be restored."""

import os
import shutil
from pathlib import Path

import support
from folder_steps import sync_rest
from test_deltas import do
from test_folder_use import SECONDS, Pair, tree


def folder(pair: Pair, *words: str) -> None:
    done = pair.nodes[0].run("folder", *words, seconds=SECONDS)
    pair.checks.that(done.code == 0, " ".join(words), done)


def held(pair: Pair) -> int:
    """Brings the second folder up to date, and returns the first one's held deletions."""
    first, second = pair.nodes
    status = sync_rest(first, "lab", seconds=SECONDS)
    for words in ("wait", "lab", "--version", status["version"]), ("folder", "sync", "lab"):
        done = second.run(*words, seconds=SECONDS)
        pair.checks.that(done.code == 0, "the peer follows", done)
    return int(status["folders"][0]["held_deletions"])


def write_large(path: Path, mebibytes: int) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with open(path, "wb") as file:
        file.write(os.urandom(16))
        file.truncate(mebibytes << 20)


def ordinary_work(pair: Pair) -> None:
    pair.git("init", "-q", "--template=")
    for _ in range(6):
        for number in range(30):
            (pair.here / f"{number}.py").write_bytes(os.urandom(100))
        pair.git("add", "*.py")
        pair.git("commit", "-qm", "edit")
    held(pair)
    pair.git("gc", "-q")
    pair.checks.equal(held(pair), 0, "git gc")
    shutil.rmtree(pair.here / ".git")
    held(pair)
    folder(pair, "approve", "lab")


def rebuild(pair: Pair) -> None:
    """Nobody calls 'folder sync' here, so the folder goes by its events alone."""
    def write(name: str, numbers: range) -> None:
        (pair.here / "out").mkdir(exist_ok=True)
        for number in numbers:
            (pair.here / f"out/{name}{number}").write_bytes(os.urandom(1000))

    write_large(pair.here / "large", 20)
    held(pair)
    (pair.here / "large").unlink()
    pair.checks.equal(held(pair), 0, "a new folder has no limit in bytes")
    write_large(pair.here / "large", 20)
    write("old", range(200))
    pair.arrives("the first generation")
    before = tree(pair.there)
    shutil.rmtree(pair.here / "out")
    (pair.here / "large").unlink()
    write("new", range(20))
    first = pair.nodes[0]
    assert support.until(lambda: "new files are held" in first.run("folder", "status", "lab").out,
                         SECONDS, 0.2)
    pair.checks.that("held" in first.run("tag", "lab", "early").err, "a tag fails")
    pair.checks.that(tree(pair.there) == before, "the peer keeps one generation")
    write("new", range(20, 200))
    pair.arrives("new files end the hold")
    write_large(pair.here / "large", 20)


def slow_mistake(pair: Pair) -> None:
    shards = pair.here / "shards"
    folder(pair, "add", "lab", str(pair.here), "--guard-bytes", "16MiB")
    again = pair.nodes[0].run("folder", "add", "lab", pair.here)
    pair.checks.that("keeps its earlier --guard-bytes" in again.out, "a kept option", again)
    for name in "dcba":
        write_large(shards / name, 6)
        held(pair)  # A file that is committed after a deleted one counts as its replacement.
    before = tree(shards)
    for name, count in ("a", 0), ("b", 0), ("c", 1):
        (shards / name).unlink()
        pair.checks.equal(held(pair), count, f"held after deleting {name}")
    pair.nodes[0].kill()
    shutil.rmtree(shards)
    pair.nodes[0].start()
    pair.checks.equal(held(pair), 2, "the rest joins the hold after a crash")
    pair.checks.equal(pair.nodes[0].run("wait", "lab", "--peers", "1").code, 0, "connected")
    folder(pair, "restore", "lab", "shards")
    held(pair)
    pair.checks.that(tree(shards) == tree(pair.there / "shards") == before, "all shards are back")


def without_sessions(checks: support.Checks, place: support.Place) -> None:
    """A reader whose release is unknown gets a limit in bytes, until it has answered the hold."""
    writer, reader, data = place.node("writer"), place.node("reader"), Path(place.path("c/data"))

    def carry(source: support.Node, target: support.Node) -> int:
        bundle = place.path(os.urandom(4).hex())
        do(source, "bundle", "create", "lab", bundle)
        do(target, "bundle", "apply", bundle)
        return int(sync_rest(target, "lab")["folders"][0]["held_deletions"])

    do(writer, "space", "create", "lab")
    ticket = writer.run("space", "invite", "lab", "--role", "reader").out.strip()
    do(reader, "space", "join", ticket)
    write_large(data / "large", 20)
    do(writer, "folder", "add", "lab", data)
    do(reader, "folder", "add", "lab", place.path("d/data"), "--ignore", "large")
    carry(writer, reader)
    carry(reader, writer)
    (data / "large").unlink()
    checks.equal(carry(reader, writer), 1, "the reader may run an earlier release")
    carry(writer, reader)
    checks.equal(carry(reader, writer), 0, "its answer ends the hold")


def test(checks: support.Checks) -> None:
    with support.Place("folder-deletions") as place:
        pair = Pair(checks, place)
        ordinary_work(pair)
        rebuild(pair)
        slow_mistake(pair)
        without_sessions(checks, place)


if __name__ == "__main__":
    support.main(test)
