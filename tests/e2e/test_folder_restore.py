#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a restore gives a directory as it was, also through a relay and beside an open file,
and that peers warn only of a real loss."""

import os
import shutil
import socket
import time
from pathlib import Path

import support
from test_deltas import do
from test_folder_retention import SECONDS, send, write
from test_folder_use import Pair, tree


def generations(pair: Pair) -> None:
    first, second = pair.nodes
    run = pair.here / "run"

    def settle() -> None:
        send(first, second)
        send(second)

    def warns() -> bool:
        return "delete guard" in Path(second.log).read_text()

    write(run / "config", os.urandom(300))
    for step in range(3):
        for number in range(110):
            write(run / f"step-{step}/{number}", os.urandom(200))
        shutil.rmtree(run / f"step-{step - 1}", ignore_errors=True)
        settle()
    before = tree(run)
    write(pair.here / "ballast", os.urandom(100_000))
    settle()
    for node, lost in (first, run), (first, run / "step-2"), (second, run):
        shutil.rmtree(lost)
        settle()
        for name in "run", "./run/":  # Repeating it goes no further back.
            do(node, "folder", "restore", "lab", name)
            send(second, first)
            settle()
            pair.checks.that(tree(run) == tree(pair.there / "run") == before, f"{name} as it was")
    pair.checks.that(not warns(), "the peer accepts what the folder's guard has passed")
    shutil.rmtree(run)
    (pair.here / "ballast").unlink()
    send(first)
    do(first, "folder", "restore", "lab", "run")
    pair.checks.that(tree(run) == before, "also during a hold")
    do(first, "folder", "approve", "lab")
    do(first, "folder", "restore", "lab", "run/**")
    pair.checks.equal(len(list(run.glob("step-*/*"))), 330, "a pattern selects all generations")
    shutil.rmtree(run)
    send(first)
    do(first, "folder", "approve", "lab")
    pair.checks.that(support.until(warns, SECONDS), "the peer reports a real loss")


def young_files(pair: Pair) -> None:
    """Files that came in two commits, and go in two, are not two generations."""
    first, second = pair.nodes
    for number, deleted_first in enumerate(("abc", "abd", "abcde")):
        young = pair.here / f"young-{number}"
        for names in "abc", "def":
            for name in names:
                write(young / name, os.urandom(200))
            send(first, second)
        send(second)
        before, began = tree(young), time.monotonic()
        for name in deleted_first:
            (young / name).unlink()
        send(first)
        shutil.rmtree(young)
        send(first)
        # A pause of ten seconds would end the deletion, and only a stalled machine makes one.
        is_slow = time.monotonic() - began > 10
        send(first, second)
        send(second)
        do(first, "folder", "restore", "lab", young.name)
        pair.checks.that(tree(young) == before or is_slow,
                         f"{deleted_first} were deleted first", sorted(tree(young)))


def open_database(pair: Pair) -> None:
    first, second = pair.nodes
    for name in "train.py", "notes":
        write(pair.here / name, b"1" * 200)
    pair.arrives("two files")
    with (pair.here / "database").open("wb", 0) as database:
        database.write(os.urandom(100_000))
        (pair.here / "notes").unlink()
        send(first)
        do(first, "folder", "restore", "lab", "notes")
        pair.checks.that((pair.here / "notes").exists(), "a waiting deletion is cancelled")
        write(pair.here / "train.py", b"2")
        pair.checks.that(support.until(lambda: (pair.there / "train.py").read_bytes() == b"2",
                                       SECONDS), "an edit passes an idle file")
    do(first, "access", "revoke", "lab", second.run("id").out.strip())
    pair.checks.that(support.until(lambda: "was removed" in second.run("folder", "sync", "lab").out,
                                   SECONDS), "a revoked folder says so")


def relay(checks: support.Checks, place: support.Place) -> None:
    node, host, data = place.node("alone"), place.node("relay"), Path(place.path("c/data"))
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = f"127.0.0.1:{probe.getsockname()[1]}"
    mailbox = host.run("relay", "create", "lab", "--address", address).out.strip()
    do(node, "space", "create", "lab")
    assert host.start(listen=[address]) and node.start()
    do(node, "relay", "add", "lab", mailbox)
    for size in 10, 1000, 500_000:
        write(data / f"set/{size}", os.urandom(size))
    before = tree(data)
    do(node, "folder", "add", "lab", data)
    do(node, "wait", "lab", "--relay")
    shutil.rmtree(data / "set")
    do(node, "wait", "lab", "--relay")
    do(node, "folder", "restore", "lab", "set")
    checks.that(tree(data) == before, "the files return from the relay")


def test(checks: support.Checks) -> None:
    with support.Place("folder-restore") as place:
        pair = Pair(checks, place)
        generations(pair)
        young_files(pair)
        open_database(pair)
        relay(checks, place)


if __name__ == "__main__":
    support.main(test)
