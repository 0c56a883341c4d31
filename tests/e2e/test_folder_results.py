# SPDX-License-Identifier: Apache-2.0
"""Syncs, clones, tags and archives succeed only if nothing is missing, and refuse nothing else."""

import mmap
import os
import sqlite3
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import support
from sharers import Machine, first_line
from test_deltas import do
from test_folder_retention import holding, write


def mapped_file(checks: support.Checks, place: support.Place) -> None:
    a, b = Machine(place, "a"), Machine(place, "b")
    a.write("data/array", bytes(200_000))
    ticket = a.serve("data")[1]
    b.must("clone", ticket)
    with open(a.home / "data/array", "r+b") as file, mmap.mmap(file.fileno(), 0) as array:
        array[:3] = b"new"
        array.flush()
        checks.equal(b.run("clone", ticket).code, 1, "a stale clone")
        for words in ("tag", "data", "v1"), ("folder", "sync", "data"):
            done = a.run(*words)
            checks.that(done.code == 1 and "array" in done.err, f"{words} names the file", done)
        checks.equal(a.must("tag", "data").out, "", "no tag is left")
    b.must("clone", ticket)
    a.must("tag", "data", "v1")
    checks.equal(b.tree("data")["array"][:3], b"new", "the closed file arrives")


def programs(checks: support.Checks, place: support.Place) -> None:
    a, b = Machine(place, "a"), Machine(place, "b")
    a.write("data/log", "1\n")
    os.mkfifo(a.home / "data/pipe")
    ticket = a.serve("data")[1]
    b.must("clone", ticket)
    b.write("data/notes", "mine")
    b.must("folder", "sync", "data")
    with open(a.home / "data/log", "ab", 0) as log, \
            closing(sqlite3.connect(a.home / "data/db")) as db:
        db.executescript("pragma journal_mode=wal; create table t(n); insert into t values (7)")
        log.write(b"2\n")
        a.must("folder", "sync", "data")
        log.write(b"3\n")
        b.must("clone", ticket)
        checks.equal(b.text("data/log"), "1\n2\n3\n", "an open log is current")
        with closing(sqlite3.connect(f"file:{b.home}/data/db?immutable=1", uri=True)) as copy:
            checks.equal(copy.execute("select * from t").fetchall(), [(7,)], "so is a database")
    checks.equal([a.run("folder", "get", "data", name).code for name in ("log", "typo")], [0, 1],
                 "only a file that exists is in place")
    b.write("data/log", "mine")
    checks.equal(b.run("folder", "sync", "data").code, 1, "a reader has edited a file")


def archives(machine: Machine, space: str) -> list[support.Answer]:
    return [machine.run(*words, machine.home / os.urandom(8).hex())
            for words in (["backup"], ["bundle", "create", space])]


def local_only(checks: support.Checks, place: support.Place) -> None:
    """Files that a receive-only folder cannot send, because of its role or of its option."""
    a, reader, writer = (Machine(place, name) for name in ("a", "reader", "writer"))
    a.write("data/model", os.urandom(5000))
    ticket = a.serve("data")[1]
    checks.that("--ignore" not in a.must("folder", "add", "data", "data").out, "none was given")
    for b in reader, writer:
        b.must("clone", ticket if b is reader else a.share("data", "--write"))
        add = "folder", "add", "data", "data"
        if b is writer:
            b.must(*add, "--receive-only")
        os.mkfifo(b.home / "data/pipe")
        checks.equal([done.code for done in archives(b, "data")], [0, 0], "a pipe has no data")
        b.write("data/cache/mine", os.urandom(5000))
        for done in archives(b, "data"):
            checks.that(done.code == 6 and "cache/mine" in done.err and "--ignore" in done.err,
                        "an archive names an added file", done)
        checks.that("1 file included" in b.must("backup", "partial", "--anyway").out,
                    "the file is not counted")
        follower = b.start("clone", ticket, "--follow")
        first_line(follower)
        b.must("folder", "sync", "data")
        wait = "folder", "sync", "data", "--peers", "1"
        done = b.run(*wait)
        checks.that(done.code == 1 and "cache/mine" in done.err, "so does a wait for peers", done)
        checks.equal(b.must(*add, "--ignore", "cache/").err, "", "no pattern is replaced")
        checks.that("earlier --ignore" in b.must(*add).out, "this one was given")
        b.write("data/meshnode-data/x", "is still ignored")
        b.must(*wait)
        checks.equal([done.code for done in archives(b, "data")], [0, 0], "ignored files")
        follower.stop()
        with open(b.home / "data/log", "wb", 0) as log:
            log.write(b"line\n")
            done = b.run("backup", "open")
            checks.that(done.code == 6 and "log (receive-only" in done.err, "an open file", done)
        (b.home / "data/log").unlink()
        b.write("data/model", "edited")
        for done in archives(b, "data"):
            checks.that(done.code == 6 and "data/model" in done.err, "an edited file", done)
        files = b.tree("data")
        b.must(*(("folder", "remove", "data") if b is writer else
                 ("space", "leave", "data", "--erase", "--force")))
        checks.equal(b.tree("data"), files, "the files outlast their folder")


def edited_clones(checks: support.Checks, place: support.Place) -> None:
    a, b = Machine(place, "a"), Machine(place, "b")
    a.write("t.csv", "id,x\n1,1\n")
    a.write("one.bin", os.urandom(5000))
    table = a.serve("t.csv", "--key", "id", "--write")[1]
    b.must("clone", table)
    b.must("clone", a.share("one.bin"))
    (b.home / "t.csv").touch()
    checks.equal([done.code for done in archives(b, "t")], [0, 0], "no file is edited")
    b.write("t.csv", "id,x\n1,2\n")
    for done in archives(b, "t"):
        checks.that(done.code == 6 and "t.csv" in done.err, "an unsent edit of a table", done)
    b.must("clone", table)
    checks.equal([done.code for done in archives(b, "t")], [0, 0], "the edit is sent")
    b.write("one.bin", "mine")
    checks.equal([done.code for done in archives(b, "t")], [6, 0], "a file of another space")
    (b.home / "one.bin").rename(b.home / "mine.bin")
    b.must("backup", "whole")


def peers(checks: support.Checks, place: support.Place) -> None:
    first, hub, last = (place.node(name) for name in ("first", "hub", "last"))
    here, there = Path(place.path("here")), Path(place.path("there"))
    do(first, "space", "create", "lab")
    ticket = do(first, "space", "invite", "lab").one()["ticket"]
    for node in hub, last:
        do(node, "space", "join", ticket)
    for node, directory in (first, here), (last, there):
        do(node, "folder", "add", "lab", directory, "--collection", "data", "--no-guard")
    assert hub.start() and first.start(peers=[hub.address()])
    sync = "folder", "sync", "lab", "--peers", "1"
    (here / "early").write_bytes(os.urandom(5000))
    do(first, *sync)  # The hub has no directory to wait for.
    assert last.start(peers=[hub.address()])
    assert support.until((there / "early").exists, 60)
    for size in 3000, 10:  # The second ones are inside their keys.
        for path in here.glob("[0-9e]*"):
            path.unlink()
        files = {f"{size}-{number}": os.urandom(size) for number in range(200)}
        for name, data in files.items():
            (here / name).write_bytes(data)
        do(first, *sync)
        found = {path.name: path.read_bytes() for path in there.glob("[0-9e]*")}
        checks.that(found == files, f"files of {size} bytes are in place", len(found))
    (here / "link").symlink_to("/outside")
    done = first.run(*sync, "--timeout", "2")
    checks.that(done.code == 1 and "not all in the directory" in done.err, "a stuck peer", done)
    for words in ("sync", "lab"), ("get", "lab", "link"):
        done = last.run("folder", *words)
        checks.that(done.code != 0 and "link" in done.err, f"{words} fails there", done)


def absent_holder(checks: support.Checks, place: support.Place) -> None:
    a, b = place.node("a"), place.node("b")
    here = Path(place.path("here"))
    do(a, "space", "create", "lab")
    do(b, "space", "join", do(a, "space", "invite", "lab").one()["ticket"])
    do(b, "content", "want", "lab", "ask")
    do(a, "folder", "add", "lab", here, "--collection", "data")
    assert a.start() and b.start(peers=[a.address()])

    def add(name: str) -> None:
        (here / name).write_bytes(os.urandom(5000))
        do(a, "folder", "sync", "lab")
        do(a, "wait", "lab", "--peers", "1", "--no-content")

    add("one")
    do(b, "tag", "lab", "v1")
    add("two")
    a.stop()
    before = do(b, "put", "lab", "data", "k", "v").one()["version"]
    for words in (), ("--at", before):
        done = b.run("tag", "lab", "v2", *words)
        checks.that(done.code == 1 and "data/two" in done.err, "nobody has a file", done)
    checks.equal(do(b, "wait", "lab").one()["version"], before, "no tag was written meanwhile")
    do(b, "tag", "lab", "v2", "--anyway")  # As if the call had been killed after its write.
    done = b.run("tag", "lab", "v2")
    checks.that(done.code != 0 and "data/two" in done.err, "a repeat checks the files", done)


def secured_first(checks: support.Checks, place: support.Place) -> None:
    """Nobody sees a tag before its files have left the folder, whichever node makes it."""
    a, b = place.node("a"), place.node("b")
    here = Path(place.path("here"))
    do(a, "space", "create", "lab")
    do(b, "space", "join", do(a, "space", "invite", "lab").one()["ticket"])
    do(b, "content", "want", "lab", "ask")
    do(a, "folder", "add", "lab", here, "--collection", "data")

    def add(name: str, data: bytes) -> None:
        write(here / name, data, age=3600)  # A recent file is copied when it is committed.
        do(a, "folder", "sync", "lab")
        do(a, "wait", "lab", "--peers", "1", "--no-content")

    assert a.start(extra=["--content-bytes-max", "2MiB"]) and b.start(peers=[a.address()])
    small = os.urandom(5000)
    add("small", small)
    add("large", os.urandom(3 << 20))
    before = do(a, "wait", "lab").one()["version"]
    for node, cause in (a, "no room"), (b, "data/large"):
        done = node.run("tag", "lab", "v1")
        checks.that(done.code != 0 and cause in done.err, "a file does not fit", done)
        checks.equal(do(node, "wait", "lab").one()["version"], before, "no tag was written")
        if node is a:
            checks.that(support.until(lambda: not is_stored(a, small), 60), "no copy is left")
    a.stop()
    b.stop()
    assert a.start(extra=["--content-bytes-max", "1GiB"])
    data, saved = os.urandom(20 << 20), Path(place.path("saved"))
    write(here / "large", data, age=3600)
    do(a, "collection", "lab", "notes", "--type", "register")
    with ThreadPoolExecutor() as pool:
        tagging = pool.submit(a.run, "tag", "lab", "release-1")
        while not tagging.done() and "release-1" not in a.run("tag", "lab").out:
            do(a, "put", "lab", "notes", os.urandom(4).hex(), "a commit during the copying")
        a.kill()
        (here / "large").write_bytes(b"edited")
    done = a.run("get", "lab", "data", "large", "--at", "release-1", "--file", saved)
    checks.that(done.code == 0 and saved.read_bytes() == data, "a kill and an edit", done)
    do(a, "tag", "lab", "release-1", "--check")


def is_stored(node: support.Node, data: bytes) -> bool:
    try:
        return bool(holding(node.folder, data))
    except FileNotFoundError:  # The node is removing a file.
        return True


def test(checks: support.Checks) -> None:
    def run(case: str) -> None:
        with support.Place(f"folder-results-{case}") as place:
            globals()[case](checks, place)

    with ThreadPoolExecutor() as pool:
        list(pool.map(run, sys.argv[1:] or ["mapped_file", "programs", "peers", "absent_holder",
                                            "secured_first", "local_only", "edited_clones"]))


if __name__ == "__main__":
    support.main(test)
