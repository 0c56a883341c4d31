#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests recovering deleted rows using only the output of commands. One node deletes rows; another
finds the commit in the history and uses its time to read them. A node that joined later must not
show an empty table for a time that it cannot know."""

import re

from support import Place, converged, main, until

ROWS = "id,delay\n" + "".join(f"f{i},{i}\n" for i in range(50))


def import_one(checks, place):
    """A node with a table, and the first line that `history` prints of a row."""
    first = place.node("first")
    first.run("space", "create", "lab")
    first.run("collection", "lab", "flights", "--type", "map")
    answer = first.run("import", "lab", "flights", place.write("rows.csv", ROWS), "--key", "id",
                       "--why", "loaded")
    checks.that("50 rows in 1 transaction," in answer.out, "one is one", answer)
    return first, first.run("history", "lab", "flights", "f7").out.splitlines()[0]


def times(checks, node, line):
    """A time as it is printed is a version, and so are the forms that other programs write."""
    stamp = re.match(r"[-0-9]+ [:.0-9]+ UTC", line)
    if not checks.that(stamp, "a line of the history begins with its time", line):
        return ""
    printed = stamp.group()
    bare = printed[:-len(" UTC")]
    for form in (printed, bare, bare + "Z", bare + "z", bare + "+00", bare + " +0000",
                 bare.replace(" ", "T") + "-00:00"):
        answer = node.run("mget", "lab", "flights", "f7", "delay", "--at", form)
        checks.equal((answer.code, answer.out), (0, "7\n"), f"as of {form!r}")
    for form in (bare + " CET", bare + " ", bare + "+0", bare + "+00:", bare + " UTC+1"):
        answer = node.run("mget", "lab", "flights", "f7", "delay", "--at", form)
        checks.that(answer.code == 2 and "is not a version" in answer.err, f"not as of {form!r}",
                    answer)
    return printed


def messages(checks, node):
    answer = node.run("history", "lab", "flights", "f7", "dealy")
    checks.that(answer.code == 1 and "'dealy' of 'f7'" in answer.err, "a field that never was",
                answer)
    node.run("tag", "lab", "early")
    node.run("mset", "lab", "flights", "late", "gate", "A")
    answer = node.run("mget", "lab", "flights", "late", "--at", "early")
    checks.that(answer.code == 1 and "'late' was not in collection 'flights' then" in answer.err,
                "what was not there then", answer)
    node.run("mset", "lab", "flights", "f8", "remarks", "x" * 5000)
    answer = node.run("history", "lab", "flights", "f8", "remarks")
    checks.that("mset remarks (5.0 kB; --json shows it)" in answer.out, "a long value", answer)
    value = node.json("history", "lab", "flights", "f8", "remarks").one()["ops"][0]["value"]
    checks.equal(value, "x" * 5000, "which JSON has whole")
    for fields, words in (("", "names of 1 to"), ("a:f4,:f4", "names of 1 to")):
        answer = node.run("collection", "lab", "flights", "--fields", fields)
        checks.that(answer.code == 2 and words in answer.err, f"columns {fields!r}", answer)
    answer = node.run("collection", "lab", "flights", "--fields", "a:f4, b:str")
    checks.that("columns a:f4,b:str" in answer.out, "columns with a space between", answer)
    answer = node.run("collection", "lab", "fligths", "--fields", "a:f4")
    checks.that(answer.code == 1 and "there is no collection 'fligths'" in answer.err,
                "columns of a collection that is not there", answer)
    answer = node.run("import", "lab", "new", "-", "--key", "id", "--infer-types", data="")
    checks.that(answer.code == 1 and "--type register" in answer.err,
                "import says how to create a collection", answer)
    node.run("collection", "lab", "tags", "--type", "set")
    node.run("add", "lab", "tags", "k", "v1.2")
    answer = node.run("history", "lab", "tags", "k")
    checks.that("    add v1.2\n" in answer.out, "an element as it was given", answer)
    answer = node.run("help", "history")
    checks.that(answer.code == 0 and "usage: meshnode history" in answer.out, "help after -d",
                answer)
    answer = node.run("access", "--help")
    checks.that("another command: explain, grant, revoke, replace, recover, name, log." in
                answer.out, "help names what goes on", answer)


def conflict(checks, first, second):
    """The values of a conflict name the devices that `access` lists."""
    ids = [node.json("id").one()["id"] for node in (first, second)]
    checks.equal(second.stop(), 0, "the second stops")  # Running nodes find each other again.
    for node in (first, second):
        node.run("mset", "lab", "flights", "f3", "gate", node.folder[-1:])
    checks.that(second.start(peers=(first.address(),)), "it starts again")
    checks.that(until(lambda: first.json("conflicts", "lab").lines(), 20), "there is a conflict")
    found = first.json("conflicts", "lab").lines()[0]["siblings"]
    checks.equal({one["device"] for one in found}, set(ids), "who wrote its values")
    words = first.run("conflicts", "lab").out
    checks.that(all(f"device {one[:8]}" in words for one in ids), "in words, too", words)


def late(checks, place, first, before):
    """One that joins now held nothing then, though the table was there."""
    node = place.node("late")
    checks.that(node.start(peers=(first.address(),)), "the late one starts")
    node.run("space", "join", "-", data=first.run("space", "invite", "lab").out)
    checks.that(converged((first, node), "lab"), "the late one has all")
    answer = node.json("export", "lab", "flights", "--at", before)
    checks.equal((answer.code, answer.error().get("name")), (1, "MESHSYNC_E_NOT_FOUND"),
                 "no empty table")
    checks.that("came to the space later" in answer.error().get("message", ""), "why", answer)
    version = first.json("history", "lab", "flights", "f7").lines()[-1]["version"]
    answer = node.run("mget", "lab", "flights", "f7", "delay", "--at", version)
    checks.equal((answer.code, answer.out), (0, "7\n"), "by its token it can be read")
    answer = node.run("export", "lab", "flights", "--at", "2020-01-01")
    checks.that(answer.code == 2 and "before the space was created" in answer.err,
                "a time before the space is refused", answer)


def test(checks):
    with Place("mistake") as place:
        first, line = import_one(checks, place)
        before = times(checks, first, line)
        messages(checks, first)
        checks.that(first.start(), "the first starts")
        second = place.node("second")
        checks.that(second.start(peers=(first.address(),)), "the second starts")
        second.run("space", "join", "-", data=first.run("space", "invite", "lab").out)
        checks.that(converged((first, second), "lab"), "both have the table")
        second.run("del", "lab", "flights", "f7")
        checks.that(until(lambda: first.run("mget", "lab", "flights", "f7").code == 1, 20),
                    "the row is gone everywhere")
        conflict(checks, first, second)
        told = first.json("history", "lab", "flights", "f7").lines()[0]
        checks.equal((told["device"], told["ops"][0]["op"]), (second.json("id").one()["id"], "del"),
                     "who did it")
        old = first.run("export", "lab", "flights", "--at", before).out
        answer = first.run("import", "lab", "flights", "-", "--why", "back", data=old)
        checks.equal(answer.code, 0, "the old rows are put back")
        checks.that(until(lambda: second.run("mget", "lab", "flights", "f7", "delay").out == "7\n",
                          20), "the row is back everywhere")
        late(checks, place, first, before)


if __name__ == "__main__":
    main(test)
