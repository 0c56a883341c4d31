#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that an erased value remains in no file of any node: the erasing node, a running peer, a
peer that was offline, a new node, and a node that receives a bundle. In a space with
administrators, only they can erase, and the value disappears once all of them have acknowledged
it."""

import itertools
import json
import os
import random
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from support import ENCRYPTED, Place, Shapes, converged, digests, main, until

KEYS = 600
ERASED = [f"k{i}" for i in range(0, KEYS, 15)]

# Kills the process before its write number KILL_AT of nothing but zeros to the data file.
KILLER = r"""
#define _GNU_SOURCE
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>
ssize_t pwrite(int fd, const void *data, size_t len, off_t at) {
    static int count;
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (len > 0 && *(const char *)data == 0 && !memcmp(data, (const char *)data + 1, len - 1) &&
        readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/data.mdb") &&
        ++count == atoi(getenv("KILL_AT"))) raise(SIGKILL);
    return pwritev(fd, &(struct iovec){(void *)data, len}, 1, at);
}
ssize_t pwrite64(int, const void *, size_t, off64_t) __attribute__((alias("pwrite")));
"""


def text(key, number):
    """Short values lie in the state too, long ones only in the log, some on overflow pages."""
    word = "SECRET" if key in ERASED else "public"
    return f"{word}-{key}-{number}-" + "x" * random.Random(key).choice((0, 40, 400, 9000))


def writes(checks, place, node, number):
    rows = "".join(json.dumps({"key": f"k{i}", "value": text(f"k{i}", number)}) + "\n"
                   for i in range(KEYS))
    answer = node.run("import", "home", "notes", place.write("rows.jsonl", rows))
    checks.equal(answer.code, 0, f"rows: {answer}")


def joins(checks, founder, node):
    node.run("init")
    checks.that(node.start(), "it runs")
    ticket = founder.json("space", "invite", "home").one().get("ticket", "")
    node.run("space", "join", "-", data=ticket + "\n")


def together(checks, nodes, words):
    checks.that(converged(nodes, "home", 60), words, digests(nodes, "home"))


def ops(node, key):
    return [op["op"] for change in node.json("history", "home", "notes", key).lines()
            for op in change.get("ops", [])]


def on_disk(folder, word):
    return [path.name for path in Path(folder).rglob("*")
            if path.is_file() and word in path.read_bytes()]


def redacted(node, key):
    """Asks a bundle, because the history hides values early, and `erase` would speed things up."""
    if ops(node, key)[-1] != "erased":
        return False
    with tempfile.TemporaryDirectory() as folder:
        answer = node.run("bundle", "create", "home", os.path.join(folder, "log"), "--plaintext")
        return answer.code == 0 and not on_disk(folder, b"SECRET")


def at_tag(node):
    return len(node.json("scan", "home", "notes", "--at", "v1").lines())


def is_clean(checks, node, name):
    checks.equal(node.run("verify", "home").code, 0, f"{name} is sound")
    checks.equal(on_disk(node.folder, b"SECRET"), [], f"no file of {name} has an erased value")
    checks.equal(bool(on_disk(node.folder, b"public-k1-0-")), not ENCRYPTED,
                 f"{name} has the others of the first import")
    checks.equal(at_tag(node), KEYS - len(ERASED), f"{name} shows the rest at the tag")


def everywhere(checks):
    with Place("erase") as place:
        nodes = [place.node(name) for name in ("eraser", "awake", "away", "late", "far")]
        eraser, awake, away, late, far = nodes
        eraser.run("space", "create", "home")
        eraser.run("collection", "home", "notes", "--type", "register", "--guard", "5", "1")
        checks.that(eraser.start(), "it runs")
        joins(checks, eraser, awake)
        joins(checks, eraser, away)
        writes(checks, place, eraser, 0)
        eraser.run("tag", "home", "v1")
        together(checks, nodes[:3], "all have the rows")
        checks.equal(away.stop(), 0, "one goes")
        writes(checks, place, awake, 1)
        together(checks, nodes[:2], "the others write them over")
        told = eraser.json("erase", "home", "notes", *ERASED, "--why", "asked for").one()
        checks.equal((told.get("values"), told.get("held_by")), (2 * len(ERASED), None), "erased")
        checks.equal(Shapes().wrong("erase", told), "", "as documented")
        checks.equal(ops(eraser, "k0")[-2:], ["erased", "erased"], "the history says so")
        checks.that(away.start(), "it is back")
        joins(checks, awake, late)
        together(checks, nodes[:4], "all are equal")

        ticket = eraser.json("space", "invite", "home").one().get("ticket", "")
        checks.equal(eraser.run("bundle", "create", "home", place.path("bundle")).code, 0, "a file")
        far.run("space", "join", "-", data=ticket + "\n")
        answer = far.run("bundle", "apply", place.path("bundle"))
        checks.that(answer.code == 5 and "--trust" in answer.err, "is not believed as such", answer)
        checks.equal(far.run("bundle", "apply", place.path("bundle"), "--trust").code, 0, "but so")
        for node in nodes[:4]:
            checks.that(until(lambda one=node: redacted(one, ERASED[-1]), 30), "by itself")
            checks.that(until(lambda one=node: at_tag(one) == KEYS - len(ERASED), 30), "tags too")
        for node in nodes[:4]:
            checks.that(until(lambda one=node: not on_disk(one.folder, b"SECRET"), 30), "on disk")
            checks.equal(node.stop(), 0, "it ends")
        for node in nodes:
            is_clean(checks, node, os.path.basename(node.folder))


def with_administrators(checks):
    with Place("erase-ruled") as place:
        nodes = [place.node(name) for name in ("founder", "deputy", "member")]
        founder, deputy, member = nodes
        founder.run("space", "create", "home", "--version", "2", "--compactable")
        founder.run("collection", "home", "notes", "--type", "register")
        checks.that(founder.start(), "it runs")
        joins(checks, founder, deputy)
        joins(checks, founder, member)
        founder.run("put", "home", "notes", "k", "SECRET")
        together(checks, nodes, "all are in")
        answer = member.run("erase", "home", "notes", "k")
        checks.that(answer.code == 5 and "administrator" in answer.err, "not a member", answer)
        device = deputy.json("id").one().get("id", "")
        founder.run("access", "grant", "home", device, "admin", "--level", "2")
        together(checks, nodes, "there is a second administrator")
        checks.equal(deputy.stop(), 0, "who goes")

        answer = founder.json("erase", "home", "notes", "k")
        checks.equal((answer.code, answer.one().get("device")), (1, device), "so the erasure waits")
        checks.equal(Shapes().wrong("erase", answer.one()), "", "as documented")
        together(checks, [founder, member], "the member has it")
        checks.equal(member.run("get", "home", "notes", "k").code, 1, "the key is deleted")
        checks.equal(ops(member, "k")[-1], "erased", "the history hides its value")
        checks.that(not redacted(member, "k"), "the value can still come back")
        checks.equal(member.run("erase", "home").code, 1, "the member tells that, too")
        checks.that(deputy.start(), "the administrator is back")
        for node in nodes:
            checks.that(until(lambda one=node: redacted(one, "k"), 30), "it is erased")
            checks.equal(node.run("erase", "home").code, 0, "nothing waits")

        founder.run("put", "home", "notes", "last", "SECRET")
        together(checks, nodes, "all have another value")
        checks.equal(member.stop(), 0, "the member goes")
        member.run("put", "home", "notes", "own", "no checkpoint has this")
        founder.run("erase", "home", "notes", "last")
        checks.that(until(lambda: redacted(founder, "last"), 30), "erased without it")
        checks.that(member.start(), "it is back")
        checks.that(until(lambda: redacted(member, "last"), 60), "it asks by itself")


def what_matches(checks):
    with Place("erase-match") as place:
        node = place.node("node")
        node.run("space", "create", "crm")
        node.run("collection", "crm", "people", "--key", "id:i8", "--columns", "note:str")
        for key in "789":
            node.run("put", "crm", "people", key, json.dumps({"note": f"SECRET{key}"}))
        for branch in "kept", "gone":
            checks.equal(node.run("branch", "crm", "people", branch).code, 0, "a branch")
        checks.equal(node.run("branch", "crm", "gone", "--delete").code, 0, "one is deleted")
        answer = node.run("erase", "crm", "people", "7", "70")
        checks.that(answer.code and "--if-present" in answer.err, "a mistyped key", answer)
        checks.equal(node.run("get", "crm", "people", "7").code, 0, "stops the whole erasure")
        for more in ["70", "--if-present"], []:
            checks.equal(node.run("erase", "crm", "people", "7", *more).code, 0, "also repeated")
        checks.equal(on_disk(node.folder, b"SECRET7"), [], "no branch has the value")
        checks.equal(node.run("erase", "crm", "people", "8", "--only-here").code, 0, "only here")
        checks.equal(node.run("get", "crm", "kept", "8").code, 0, "spares the branch")
        checks.equal(node.run("erase", "crm").code, 0, "on purpose")
        node.run("branch", "crm", "kept", "--delete")
        checks.equal(node.run("collection", "crm", "people", "--drop").code, 0, "a drop")
        for _ in range(2):
            checks.equal(node.run("erase", "crm", "people", "8", "9").code, 0, "keeps the key type")
        checks.equal(on_disk(node.folder, b"SECRET"), [], "of a dropped table")
        place.write("node/data.mdb.damaged-1", "")
        told = node.json("erase", "crm")
        checks.equal((told.code, told.one()["held_by"], told.one()["name"]),
                     (1, "damaged", "data.mdb.damaged-1"), "a damaged store may have values")
        checks.equal(Shapes().wrong("erase", told.one()), "", "as documented")


def other_copies(checks):
    with Place("erase-copies") as place:
        node, scans = place.node("node"), Path(place.path("work/scans"))
        (scans / "p7/sub").mkdir(parents=True)
        files = {"p7/a": "SECRET-a", "p7/sub/b": "SECRET-b" * 9000, "p7/old": "SECRET-old" * 50,
                 "p70": "public", "twin": "SECRET-b" * 9000}
        for name, data in files.items():
            (scans / name).write_text(data)
        checks.equal(node.run("push", scans, "--tag", "v1").code, 0, "a push")
        (scans / "p7/old").unlink()
        checks.equal(node.run("push", scans).code, 0, "and one without a file")
        answer = node.run("erase", "scans", "files", "p7")
        checks.that(answer.code == 2 and "directory" in answer.err, "a directory", answer)
        checks.equal(node.json("erase", "scans", "files", "p7/").one()["values"], 3, "with a slash")
        told = node.json("erase", "scans")
        copies = told.one()["copies"]
        checks.equal((told.code, told.one()["held_by"], sorted(one["kind"] for one in copies)),
                     (1, "copy", ["copy", "file", "file"]), "the list is kept")
        for one in copies:
            if one["kind"] == "file":
                subprocess.run(one["command"], shell=True, check=True)
        node.run("erase", "scans", "files", "twin")
        checks.equal(on_disk(node.folder, b"SECRET"), [], "the node has none of the files")
        checks.equal(on_disk(scans, b"SECRET"), ["twin"], "the path still has one")
        for words, code in ((), 1), (("--dismiss",), 0), ((), 0):
            checks.equal(node.run("erase", "scans", *words).code, code, "until it is dismissed")
        checks.equal(node.run("get", "scans", "files", "p70").out.strip(), "public", "others stay")


def concurrent_branch(checks):
    with Place("erase-branch") as place:
        ann, bob = place.node("ann"), place.node("bob")
        ann.run("space", "create", "home")
        ann.run("collection", "home", "notes", "--type", "register")
        ann.run("put", "home", "notes", "key", "SECRET")
        ann.start()
        bob.run("space", "join", ann.run("space", "invite", "home").out.strip())
        bob.run("sync")
        checks.equal(bob.run("branch", "home", "notes", "draft").code, 0, "an offline branch")
        ann.run("erase", "home", "notes", "key")
        bob.run("sync")
        for node in ann, bob:
            told = node.json("erase", "home")
            checks.equal((told.code, [one["command"].split()[-2:] for one in told.one()["copies"]]),
                         (1, [["draft", "key"]]), "its copy of the value is listed")
        ann.run("erase", "home", "draft", "key")
        bob.run("sync")
        for node in ann, bob:
            checks.equal((node.run("erase", "home").code, on_disk(node.folder, b"SECRET")), (0, []),
                         "until it is erased too")


def killed_while_scrubbing(checks):
    with Place("erase-killed") as place:
        node, shim = place.node("node"), place.path("killer.so")
        subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", shim], input=KILLER, text=True,
                       check=True)
        node.run("space", "create", "home")
        node.run("collection", "home", "notes", "--type", "register")
        for number in 0, 1:
            writes(checks, place, node, number)
        kept = [line for line in node.json("scan", "home", "notes").lines()
                if "SECRET" not in str(line)]
        shutil.copytree(node.folder, place.path("before"))
        for point in itertools.count():
            env = {**os.environ, "LD_PRELOAD": shim, "KILL_AT": str(7 ** point),
                   "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
            if node.run("erase", "home", "notes", *ERASED, env=env).code != -signal.SIGKILL:
                break
            when = f"after a kill at write {7 ** point}"
            checks.equal(node.run("erase", "home").code, 0, f"the erasure completes {when}")
            checks.equal(on_disk(node.folder, b"SECRET"), [], f"no value remains {when}")
            checks.equal(node.run("verify", "home").code, 0, f"the store is sound {when}")
            checks.that(node.json("scan", "home", "notes").lines() == kept, f"others stay {when}")
            shutil.rmtree(node.folder)
            shutil.copytree(place.path("before"), node.folder)
        checks.that(point >= 3, "the scrub was killed at several points", point)


def test(checks):
    killed_while_scrubbing(checks)
    what_matches(checks)
    other_copies(checks)
    concurrent_branch(checks)
    everywhere(checks)
    with_administrators(checks)


if __name__ == "__main__":
    main(test)
