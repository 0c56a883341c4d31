#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests a kept store with a sorted list and conflicting texts. Release 0.5 wrote the tag "old",
which must keep its reading, and must refuse the sorted list. With --keep, that release and this
build's Python package write the store instead. The clock starts a year after the archive's date.
usage: kept_text.py 0.5|--keep"""

import os
import subprocess
import sys
import tarfile
from pathlib import Path
from unittest import mock

import releases
from kept_vectors import clock_of

sys.path.append(f"{releases.ROOT}/tests/e2e")
from support import Checks, Node, Place, main

KEPT = Path(releases.ROOT, "tests/vectors/text-0.6.tar.xz")


def do(node: Node, *words: object, data: str | None = None) -> str:
    answer = node.run(*words, data=data)
    assert answer.code == 0, f"{words}: {answer}"
    return str(answer.out)


def write_conflict(node: Node, key: str) -> None:
    write = ("text", "s", "c", key, "--file", "-")
    base = node.json(*write, data="pay 50 euros").one()["version"]
    for amount in 20, 100:
        do(node, *write, "--base", base, data=f"pay {amount} euros")


def send(place: Place, sender: Node, receiver: Node) -> None:
    do(sender, "bundle", "create", "s", place.path("bundle"))
    do(receiver, "bundle", "apply", place.path("bundle"))
    os.unlink(place.path("bundle"))


def edit_adjacent_words(place: Place, node: Node, other: Node, key: str) -> None:
    write = ("text", "s", "c", key, "--file", "-")
    do(node, *write, data="one two three four")
    send(place, node, other)
    do(node, *write, data="one TWO three four")
    do(other, *write, data="one two THREE four")
    send(place, other, node)


def keep() -> None:
    import meshsync

    with Place("text") as place:
        node = place.node("node")
        current, node.program = node.program, releases.meshnode("0.5")
        do(node, "space", "create", "s")
        do(node, "list", "s", "c", "list", "--insert", "end", *"dbcae")
        write_conflict(node, "old")
        do(node, "tag", "s", "old")
        node.program = current
        write_conflict(node, "new")
        with meshsync.open(node.folder, network=False) as opened:
            items = opened.space("s").lists("c")["list"]
            items.sort()
            items.move(-1, 1)
            items.remove("c")
        other = place.node("other")
        do(other, "space", "join", node.json("space", "invite", "s").one()["ticket"])
        edit_adjacent_words(place, node, other, "adjacent")
        do(node, "tag", "s", "new")
        with tarfile.open(KEPT, "w:xz") as archive:
            archive.add(node.folder, "node")


def test(checks: Checks) -> None:
    released = releases.meshnode("0.5")
    with Place("text") as place, mock.patch.dict(os.environ, clock_of(KEPT, 1)):
        subprocess.run(["tar", "-xpof", KEPT, "-C", place.path("")], check=True)
        node = place.node("node")
        for words, wanted in (("text s c old --at old", "pay 20 100 euros"),
                              ("text s c old", "pay 20 euros"),
                              ("text s c new --at new", "pay 20 euros"),
                              ("list s c list --at old", "d b c a e"),
                              ("list s c list --at new", "a e b d")):
            checks.equal(do(node, *words.split()).split(), wanted.split(), words)
        old = place.node("old")
        old.program = released
        do(old, "space", "join", node.json("space", "invite", "s").one()["ticket"])
        edit_adjacent_words(place, node, old, "mixed")
        send(place, node, old)
        for edit in "", "--remove 0", "--remove -1", "--insert end x":
            answer = old.run("list", "s", "c", "list", *edit.split())
            checks.that(answer.code != 0 and "needs-0.6" in answer.err, f"0.5 refuses '{edit}'")
        read = old.json("text", "s", "c", "new").one()
        checks.equal(read["conflicts"], ["20 100"], "0.5 reads the new notes")
        checks.equal(do(node, "export", "s", "c").count('"adjacent"'), 7,
                     "an export has four words and three notes, but no removed words")
        counted = node.json("sql", "s", "SELECT count(*) FROM c WHERE key = 'adjacent'").one()
        checks.equal(counted["rows"], [[7]], "so has SQL")
        do(node, "branch", "s", "c", "draft")  # A branch has no history.
        for key in "adjacent", "mixed":
            checks.equal(old.json("text", "s", "c", key).one()["conflicts"], ["TWO THREE"],
                         f"0.5 skips the removed words of '{key}'")
            read = node.json("text", "s", "draft", key).one()
            checks.that(read["text"] in ("one TWO three four", "one two THREE four"),
                        f"'{key}' reads as one side")


if __name__ == "__main__":
    keep() if sys.argv[1:] == ["--keep"] else main(test)
