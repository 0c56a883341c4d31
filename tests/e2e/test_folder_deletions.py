#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a folder lets Git delete files, and that mistaken deletions can be restored."""

import shutil

import support
from test_folder_use import SECONDS, Pair, tree


def folder(pair: Pair, *words: str) -> None:
    done = pair.nodes[0].run("folder", *words, seconds=SECONDS)
    pair.checks.that(done.code == 0, " ".join(words), done)


def held(pair: Pair) -> int:
    """Brings the second folder up to date, and returns the first one's held deletions."""
    first, second = pair.nodes
    status = first.run("--json", "folder", "sync", "lab", seconds=SECONDS).one()
    for words in ("wait", "lab", "--version", status["version"]), ("folder", "sync", "lab"):
        done = second.run(*words, seconds=SECONDS)
        pair.checks.that(done.code == 0, "the peer follows", done)
    return int(status["folders"][0]["held_deletions"])


def write_sources(pair: Pair, text: str) -> None:
    (pair.here / "source").mkdir(exist_ok=True)
    for number in range(30):
        (pair.here / f"source/{number}.py").write_text(f"{text} {number}")
    pair.git("add", ".", ":!.meshsync")


def git_work(pair: Pair) -> None:
    first, equal = pair.nodes[0], pair.checks.equal
    equal(first.run("collection", "lab", "data", "--guard", "20", "10").code, 0, "a low limit")
    (pair.here / "notes").write_text("notes")
    pair.git("init", "-q", "-b", "one", "--template=")
    pair.git("add", "notes")
    pair.git("commit", "-qm", "one")
    pair.git("checkout", "-qb", "two")
    write_sources(pair, "draft")
    write_sources(pair, "final")
    pair.git("commit", "-qm", "two")
    equal(held(pair), 0, "a new repository")
    for words in ("prune",), ("gc", "-q"):
        pair.git(*words)
        equal(held(pair), 0, words[0])
    (pair.here / "source").rename(pair.here / "../source")
    equal(held(pair), 30, "a deletion in the work tree")
    (pair.here / "../source").rename(pair.here / "source")
    equal(held(pair), 0, "the files are back")
    first.stop()
    pair.git("checkout", "-q", "one")
    first.start()
    equal((held(pair), (pair.there / "source").exists()), (0, False), "checkout")

    (pair.here / ".git").rename(pair.here / "../trash")
    count = held(pair)
    pair.checks.that(count > 0 and (pair.there / ".git/HEAD").exists(), "a repository is held")
    (pair.here / "notes").unlink()
    equal((held(pair), (pair.there / "notes").exists()), (count, False), "an unrelated deletion")
    folder(pair, "restore", "lab")
    equal(held(pair), 0, "the repository is restored")
    pair.git("fsck", "--no-progress")


def slow_mistake(pair: Pair) -> None:
    shards = pair.here / "shards"
    shards.mkdir()
    for name in "abcd":
        with open(shards / name, "wb") as file:
            file.write(name.encode())
            file.truncate(6 << 20)
    before = tree(shards)
    held(pair)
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


def test(checks: support.Checks) -> None:
    with support.Place("folder-deletions") as place:
        pair = Pair(checks, place)
        git_work(pair)
        slow_mistake(pair)


if __name__ == "__main__":
    support.main(test)
