#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests TTLs through meshnode: set per collection, per write and per row, and shown in output and
exports. An expired value must be hidden while no node runs, and deleted on both nodes once one
runs."""

import glob
import json
import os
import time
from unittest import mock

from support import Place, Shapes, converged, main, until

DAY_MS = 86400000
FAR_MS = 7258118400000  # 2200-01-01.


def now_ms():
    return int(time.time() * 1000)


def due(node, *words):
    return node.json(*words).one().get("due_ms")


def entries(node, name):
    return next(line["entries"] for line in node.json("collection", "list", "lab").lines()
                if line["name"] == name)


def policy(checks, shapes, node):
    told = node.json("collection", "lab", "seen", "--type", "register", "--ttl", "30d").one()
    checks.equal((told.get("ttl_ms"), shapes.wrong("collection", told)), (30 * DAY_MS, ""),
                 "a collection with a time to live")
    told = node.json("collection", "lab", "seen", "--guard", "9").one()
    checks.equal((told.get("ttl_ms"), told["guard"]["keys"]), (30 * DAY_MS, 9), "a guard keeps it")
    checks.that("values expire after 30d" in node.run("collection", "list", "lab").out, "in words")
    before = now_ms()
    node.run("put", "lab", "seen", "usual", "1")
    node.run("put", "lab", "seen", "never", "1", "--ttl", "off")
    got = node.json("get", "lab", "seen", "usual").one()
    checks.that(before <= got.get("due_ms", 0) - 30 * DAY_MS <= now_ms(), "a put has it", got)
    checks.equal(shapes.wrong("get", got), "", "the answer's form")
    checks.equal(due(node, "get", "lab", "seen", "never"), None, "unless it says off")
    told = node.json("collection", "lab", "seen", "--ttl", "off").one()
    checks.equal((told.get("ttl_ms"), told["guard"]["keys"]), (None, 9), "it is lifted alone")


def refusals(checks, node):
    node.run("collection", "lab", "hits", "--type", "counter")
    answer = node.run("collection", "lab", "hits", "--ttl", "1h")
    checks.that(answer.code != 0 and "registers and maps" in answer.err, "not of counters", answer)
    for words in (("put", "lab", "r", "k", "v"), ("collection", "lab", "r"), ("txn", "lab"),
                  ("import", "lab", "r", "-")):
        for span in ("0s", "5", "5m", ""):
            answer = node.run(*words, "--ttl", span, data="")
            checks.that(answer.code == 2 and "15min" in answer.err, f"{words} {span!r}", answer)
    for wrong in (now_ms() // 1000, "tomorrow", -1, 1.5e12):
        row = json.dumps({"key": "wrong", "value": 1, "due_ms": wrong}) + "\n"
        answer = node.run("import", "lab", "r", "-", data=row)
        checks.that(answer.code != 0 and "milliseconds" in answer.err, f"due {wrong!r}", answer)
    checks.equal(entries(node, "r"), 0, "nothing of that was written")


def files(checks, shapes, node):
    """What is exported as JSON lines and imported again ends when it would have."""
    lines = [{"op": "mset", "collection": "m", "key": "k", "field": [name], "value": 1, **more}
             for name, more in (("a", {"due_ms": FAR_MS}), ("b", {}))]
    node.run("txn", "lab", "--ttl", "1d", data="".join(json.dumps(one) + "\n" for one in lines))
    node.run("mset", "lab", "m", "k", "c", "1")
    ends = [due(node, "mget", "lab", "m", "k", name) for name in "abc"]
    checks.that(ends[0] == FAR_MS and 0 <= now_ms() + DAY_MS - ends[1] < DAY_MS // 24
                and ends[2] is None, "a line says it, or else the option", ends)
    rows = node.run("export", "lab", "m")
    checks.equal([shapes.wrong("export", row) for row in rows.lines()], [""] * 3, "their form")
    node.run("collection", "lab", "copy", "--type", "map")
    node.run("import", "lab", "copy", "-", data=rows.out)
    checks.equal([due(node, "mget", "lab", "copy", "k", name) for name in "abc"], ends, "a copy")
    answer = node.run("export", "lab", "m", "--format", "csv")
    checks.that("which CSV leaves out: 2" in answer.err, "CSV says what it lacks", answer)
    node.run("import", "lab", "copy", "-", "--format", "csv", "--key", "id", "--ttl", "1y",
             data="id,n\nrow,5\n")
    checks.that(due(node, "mget", "lab", "copy", "row", "n") > now_ms() + 364 * DAY_MS, "a table")


def ending(checks, first, second):
    first.run("put", "lab", "r", "short", "gone", "--ttl", "1s")
    first.run("put", "lab", "r", "long", "stays", "--ttl", "1h")
    checks.that(until(lambda: first.run("get", "lab", "r", "short").code == 1, 20), "it is hidden")
    checks.equal([row["key"] for row in first.json("scan", "lab", "r").lines()], ["long"], "a scan")
    checks.that(first.start(), "the first starts")
    second.run("init")
    checks.that(second.start(peers=(first.address(),)), "the second starts")
    second.run("space", "join", "-", data=first.run("space", "invite", "lab").out)
    checks.that(until(lambda: entries(first, "r") == 1, 30), "a running node deletes it")
    checks.that(converged((first, second), "lab"), "both agree")
    told = second.json("history", "lab", "r", "short").lines()
    checks.equal([(line.get("why"), line["ops"][0].get("value")) for line in told],
                 [("expired", None), (None, "gone")], "the history says why")
    checks.equal(second.run("get", "lab", "r", "short", "--at", told[1]["version"]).out, "gone\n",
                 "the earlier version has it")
    checks.equal(due(second, "get", "lab", "r", "long"), due(first, "get", "lab", "r", "long"),
                 "the other one ends at the same time at both")
    checks.equal(second.run("verify", "lab").code, 0, "verify")


def slow_clock(checks, node):
    library, = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    before = now_ms()
    node.run("space", "create", "lab")
    node.run("collection", "lab", "r", "--type", "register", "--ttl", "90d")
    node.run("collection", "lab", "t", "--columns", "a:i8", "--ttl", "90d")
    for lag, name, options, life_ms in (("-400d", "r", (), 90 * DAY_MS),
                                        ("-1d", "t", (), 90 * DAY_MS),
                                        ("-1h", "r", ("--ttl", "10min"), 600000),
                                        ("-400d", "r", ("--ttl", "off"), None),
                                        ("-5", "r", (), None)):
        with mock.patch.dict(os.environ, LD_PRELOAD=library, FAKETIME=lag,
                             FAKETIME_DONT_FAKE_MONOTONIC="1",
                             ASAN_OPTIONS="verify_asan_link_order=0"):
            answer = node.run("put", "lab", name, "k", '{"a": 1}', *options)
        checks.equal((answer.code, "set the clock" in answer.err), (0, life_ms is not None),
                     f"the warning at {lag} {options}")
        if life_ms:
            checks.that(before <= due(node, "get", "lab", name, "k") - life_ms <= now_ms(),
                        f"at {lag}, the TTL counts from the last commit")


def before_the_first_sync(checks, place):
    """The TTL arrives in a snapshot. The writes come from a client of a running node."""
    hub, device = place.node("hub"), place.node("device")
    hub.run("space", "create", "lab")
    for name in "r", "t":
        hub.run("collection", "lab", name, "--columns", "a:i8,b:i8", "--ttl", "1h")
    hub.run("collection", "lab", "j", "--type", "register", "--ttl", "1h")
    for number in range(3):
        hub.run("put", "lab", "r", "own", json.dumps({"a": number}), "--ttl", "off")
    device.run("space", "join", "-", data=hub.run("space", "invite", "lab").out)
    hub.run("space", "compact", "lab")
    checks.that(device.start(), "the device starts")
    for name in "r", "t":
        device.run("collection", "lab", name, "--columns", "a:i8,b:i8")
    device.run("put", "lab", "r", "early", '{"a": 1}')
    device.run("put", "lab", "r", "early", '{"b": 2}', "--update")
    device.run("put", "lab", "t", "usual", '{"a": 1}')
    device.run("collection", "lab", "j", "--type", "register")
    for key, ttl in ("early", ()), ("never", ("--ttl", "off")):
        device.run("put", "lab", "j", key, '{"a": 1}', "--json-value", *ttl)
        checks.equal(device.run("put", "lab", "j", key, '{"b": 2}', "--update").code, 0, "JSON")
    rows = place.path("rows.csv")
    with open(rows, "w", encoding="utf-8") as out:
        out.write("key,a,b\nloaded,1,2\n")
    for ttl in (), ("--ttl", "off"):  # The second load changes no cell.
        checks.equal(device.run("import", "lab", "t", rows, *ttl).code, 0, "a load")
    device.run("put", "lab", "t", "never", '{"a": 1}', "--ttl", "off")
    device.run("put", "lab", "t", "never", '{"b": 2}', "--update")
    device.stop()
    for source, target in (device, hub), (hub, device):
        bundle = place.path(f"{os.path.basename(source.folder)}.bundle")
        source.run("bundle", "create", "lab", bundle)
        applied = target.json("bundle", "apply", bundle)
    checks.equal(applied.one().get("installed"), 1, "the device installs a snapshot")
    library, = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    for ahead in "+40m", "+80m":  # A node distrusts a clock that has jumped by over an hour.
        with mock.patch.dict(os.environ, LD_PRELOAD=library, FAKETIME=ahead,
                             FAKETIME_DONT_FAKE_MONOTONIC="1",
                             ASAN_OPTIONS="verify_asan_link_order=0"):
            checks.that(device.start(), "the device starts later")
            device.run("put", "lab", "t", "clock", '{"a": 1}')
            if ahead == "+40m":
                time.sleep(1.5)  # Its first tick queues the row.
                checks.equal(entries(device, "r"), 2, "the row lasts for its TTL")
            else:
                checks.that(until(lambda: entries(device, "r") == 1, 30), "and is then deleted")
                checks.that(until(lambda: device.run("get", "lab", "t", "usual").code != 0, 30),
                            "as is one that preceded a write without a TTL")
                checks.that(until(lambda: entries(device, "j") == 1, 30), "and updated JSON")
            device.stop()
    lasting = ("r", "own"), ("t", "never"), ("t", "loaded"), ("j", "never")
    checks.equal([device.run("get", "lab", *at).code for at in lasting],
                 [0, 0, 0, 0], "the rows without a TTL stay")


def test(checks):
    shapes = Shapes()
    with Place("expiry") as place:
        first = place.node("first")
        first.run("space", "create", "lab")
        first.run("collection", "lab", "r", "--type", "register")
        first.run("collection", "lab", "m", "--type", "map")
        policy(checks, shapes, first)
        refusals(checks, first)
        files(checks, shapes, first)
        ending(checks, first, place.node("second"))
        slow_clock(checks, place.node("slow"))
        before_the_first_sync(checks, place)


if __name__ == "__main__":
    main(test)
