# SPDX-License-Identifier: Apache-2.0
"""Sinks and SQL with `spaces` cover each matching space, keep the spaces' rows apart, and follow
new spaces. Plain SQLite and the written rows are the oracles."""

import json
import os
import shutil
import sqlite3
import sys
import urllib.request

from broker_cases import RAW, Driver
from broker_servers import Mosquitto
from harness import MESHNODE, Place, concurrently, main, section, wait
from postgres_kit import Database
from scrape import url_of
from servers import Postgres
from sink_support import RELAY, Tap

sys.path.insert(0, os.path.join(os.path.dirname(MESHNODE), "python"))
import meshsync as ms

MANY = {"space": None, "spaces": "device-*"}
QUERIES = (
    "SELECT * FROM r ORDER BY n DESC, space",
    "SELECT n FROM r ORDER BY n",
    "SELECT max(n), min(n) FROM r",
    "SELECT n, count(*), sum(v) FROM r GROUP BY n",
    "SELECT space, sum(v) FROM r WHERE n = 1 GROUP BY 1",
    "SELECT count(*) FROM r WHERE n = 0 OR n > 1 OR space = 'device-7'",
    "SELECT * FROM r WHERE space IN ('device-5', 'other', 'device-998', 3) ORDER BY 1, 2",
    "SELECT v FROM r WHERE space = 'DEVICE-5' COLLATE NOCASE AND n = 2",
    "SELECT sum(a.v * b.v) FROM r a JOIN r b ON a.space = b.space AND a.n = b.n + 1",
    "SELECT a.space, b.space, b.n FROM r a JOIN r b ON a.v = b.v + 9 ORDER BY 1, 2, 3, a.n",
    "SELECT count(*), sum(b.v) FROM r a CROSS JOIN r b ON a.v = b.n",
    "SELECT space, v FROM r a WHERE n = (SELECT max(n) FROM r WHERE space = a.space) ORDER BY 1")


def enrol(node, name, *options, **values):
    node.must("space", "create", name, *options)
    node.must("collection", name, "c", "--type", "register")
    for key, value in values.items():
        node.must("put", name, "c", key, value)


def seen(events):
    return [(e["data"]["space"], e["data"]["op"], e["data"].get("key")) for e in events]


def no_match_yet(checks, place):
    node = place.node("empty", "other")
    tap = Tap(node, **MANY)
    node.start()
    tap.attach()
    checks.that("no space matches" in node.must("doctor").out, "a note that fails nothing")
    enrol(node, "device-1", k="v")
    tap.until(key="k")
    checks.that("no space matches" not in node.must("connector", "list").out, "the note ends")


def thousand(checks, place):
    node = place.node("thousand", "other")
    rows = [(n, f"device-{i}", i * 7 % 1000 + n) for i in range(1000) for n in range(1 + i % 3)]
    with ms.open(node.folder, network=False) as hub:
        for n, name, v in [*rows, (0, "other", 5)]:
            hub.space(name).table("r", {"v": int}, key={"n": int})[n] = {"v": v}
    plain = sqlite3.connect(":memory:")
    plain.execute("CREATE TABLE r(n INTEGER, space TEXT, v INTEGER)")
    plain.executemany("INSERT INTO r VALUES (?, ?, ?)", rows)
    tap = Tap(node, **MANY)
    node.start(extra=("--readers-max", "64"))
    events = tap.attach().until(space="device-999", op="reset.end")
    checks.equal([(int(d["key"]), d["space"], d["current"]["value"]["v"])
                  for d in (e["data"] for e in events) if "key" in d], rows, "each row, once")
    for query in QUERIES:
        checks.equal(node.must("sql", "--spaces", "device-*", query).one()["rows"],
                     [list(row) for row in plain.execute(query)], query)
    node.stop()
    node.must("del", "device-700", "r", "0")
    checks.equal(seen(tap.start().until(op="del")), [("device-700", "del", "0")], "it resumes")
    enrol(node, "device-new", k="new")
    checks.equal({e["subject"] for e in tap.until(key="k") if "subject" in e}, {"c/device-new/k"},
                 "the sink follows a new space")
    checks.equal(node.must("sql", "--spaces", "device-*", "SELECT * FROM c").one()["rows"],
                 [["k", "device-new", "new"]], "so does SQL")
    node.kill()


def turns(checks, place):
    node = place.node("turns")
    enrol(node, "device-a", old="1")
    tap = Tap(node, **MANY, start="now").start()
    enrol(node, "device-eu", "--require-label", "eu", secret="1")
    checks.that("device-eu" in node.wait_state("tap", "waiting")["error"], "a label is respected")
    enrol(node, "device-b")
    for name in ("device-a", "device-b"):
        node.must("put", name, "c", "k", name)
        checks.equal(seen(batch := tap.batch()), [(name, "put", "k")], "only new changes")
        tap.say(reject=batch[0]["id"], reason="no")
    checks.that(wait(lambda: len(node.dead_letters("tap")) == 2), "a letter for each space")
    node.must("connector", "retry", "tap")
    checks.equal([e["data"]["current"]["value"] for e in tap.until(space="device-b")],
                 ["device-a", "device-b"], "each retry reads its own space")
    node.must("put", "device-b", "c", "stuck", "1")
    tap.batch()
    node.must("put", "device-a", "c", "next", "1")
    node.must("connector", "skip", "tap")
    checks.equal(seen(tap.attach().until(key="next")), [("device-a", "put", "next")], "skip")
    node.must("put", "device-b", "c", "unsettled", "1")
    tap.batch()
    node.kill()
    enrol(node, "device-c", first="1")
    checks.that(("device-b", "put", "unsettled") in seen(tap.start().until(key="first")),
                "a crash loses neither an event nor a new space's first row")
    node.must("space", "leave", "device-a", "--erase", "--force")
    node.must("put", "device-c", "c", "last", "1")
    checks.equal(seen(tap.until(key="last")), [("device-c", "put", "last")], "an erased space")
    tap.configure(**MANY, nodes="01234567")
    checks.that("needs a single space" in node.run("reload").err, "standbys are refused")


def interrupted_reset(checks, place):
    node = place.node("interrupted")
    enrol(node, "device-a")
    enrol(node, "device-b", x="1", y="2")
    tap = Tap(node, **MANY).start()
    tap.until(op="reset.end")
    tap.settle(tap.batch()[:2])
    node.must("put", "device-a", "c", "k", "1")
    wait(lambda: node.connector("tap")["processed"] == 4)
    node.stop()
    checks.equal(seen(tap.start().until(key="k")),
                 [("device-b", "snapshot", "y"), ("device-b", "reset.end", None),
                  ("device-a", "put", "k")], "no other space interrupts a reset")


def restored_hub(checks, place):
    def carry(source, target, name):
        source.must("bundle", "create", name, place.path("bundle"))
        target.must("bundle", "apply", place.path("bundle"))
        os.unlink(place.path("bundle"))

    def admit(name):
        enrol(hub, name)
        ticket = hub.must("space", "invite", name, "--role", "writer").one()["ticket"]
        device.must("space", "join", ticket)
        carry(hub, device, name)
        carry(device, hub, name)
        return ticket

    hub, device = place.node("hub"), place.node("device", None)
    tap = Tap(hub, **MANY, start="now").start()
    hub.stop()
    for name in ("device-a", "device-b"):
        admit(name)
        hub.must("access", "grant", name, device.must("id").one()["id"], "member")
        hub.must("put", name, "c", "old", "1")
    checks.equal(seen(tap.start().until(space="device-b")),
                 [("device-a", "put", "old"), ("device-b", "put", "old")], "an enrolment is no gap")
    hub.stop()
    hub.must("backup", place.path("backup"))
    ticket = admit("device-c")
    shutil.rmtree(hub.folder)
    hub.must("restore", place.path("backup"))
    hub.must("space", "join", ticket)
    tap.start().batch()  # The first space keeps its turn while the devices return.
    for name in ("device-a", "device-b", "device-c"):
        device.must("put", name, "c", "outage", "1")
        carry(device, hub, name)
    hub.stop()
    enrol(hub, "device-d", last="1")
    checks.equal([e for e in seen(tap.start().until(key="last")) if e[1] == "put"][:-1],
                 [(f"device-{n}", "put", "outage") for n in "abc"], "all rows since the backup")


def reports(checks, place):
    node = place.node("reports")
    enrol(node, "device-a")
    enrol(node, "device-eu", "--require-label", "eu")
    node.configure(section("sink", "out", MANY, driver="exec", command="/bin/true"))
    node.start(extra=("--http", "0"))
    checks.that(wait(lambda: "sink/out" in node.run("doctor", "device-a").out), "its space")
    checks.that("sink/out" not in node.run("doctor", "s").out, "another space")
    for scope in ((), ("--space", "device-a")):
        token = node.must("token", "create", "t-", "--role", "admin", *scope).one()["token"]
        for route in ("connectors", "doctor"):
            request = urllib.request.Request(f"{url_of(node, 'http')}/v1/spaces/device-a/{route}",
                                             headers={"Authorization": "Bearer " + token})
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as got:
                checks.equal(b"sink" in got.read(), not scope, f"{route} with the scope {scope}")
    node.stop()


def postgres(checks, place):
    def expect(what):
        db.expect(checks, lambda: db.sql("select to_regclass('c')") and json.loads(
            db.sql("select json_object_agg(space || ' ' || key, value) from c") or "{}"),
            {f"{name} {name}/k": value for name, value in wanted.items()}, what)

    db = Database(Postgres(place).start(), "fleet")
    node, wanted = db.run("sink", **MANY), {}
    for name in ("device-10", "device-1"):
        enrol(node, name, k=wanted.setdefault(name, name))
        expect("a new space's reset leaves the other spaces' rows")
    checks.that("matches 2 spaces" in node.must("connector", "check", "pg").out, "check")
    node.must("put", "device-1", "c", "k", "device-10")
    wanted["device-1"] = "device-10"
    expect("an update")
    checks.that("resyncing" not in db.log(), "no needless resync", db.log())
    ledger = db.sql("select oid::regclass from pg_class where relname ~ '^meshsync~[0-9a-f]+$'")
    for loss in ("truncate c", f"update c set key = key || 'x'; update {ledger} set version = '1'"):
        node.stop()
        db.sql(loss)
        node.start()
        expect(f"all spaces are sent again after: {loss}")
    node.must("del", "device-1", "c", "k")
    del wanted["device-1"]
    expect("a delete")


def broker(checks, place):
    server, node = Mosquitto(place).start(), place.node("broker")
    for name in ("device-a", "device-b"):
        enrol(node, name, k=name)
    node.configure(section("sink", "out", server.sink("fleet") | MANY, format="raw", value="text",
                           retain="yes")).start()
    with Driver(place, "source", server.source("fleet") | RAW) as source:
        checks.equal(sorted(key.removeprefix("c/") for key in source.keys(2)),
                     ["device-a/k", "device-b/k"], "equal keys of two spaces get two topics")


def test(checks):
    with Place("many-spaces") as place:
        os.chmod(place.write("relay", RELAY), 0o755)
        concurrently(checks, [thousand, turns, interrupted_reset, restored_hub, reports, postgres,
                              broker, no_match_yet], place)


if __name__ == "__main__":
    main(test)
