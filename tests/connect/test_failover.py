#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""One node at a time runs a connector that has `nodes`, and crashes, partitions and foreign writes
to its record lose nothing. The cases wait for the real timeouts, all at the same time."""

import contextlib
import json
import os
import shutil
import socket
import sys
import threading
import time
from pathlib import Path

from broker_cases import RAW, texts
from broker_servers import Nats
from harness import SOAK, WAIT_SECONDS, Place, concurrently, converged, main, section, tail, wait
from servers import Postgres

RECORDS = "meshsync.connectors"
QUIET_SECONDS = 6.5  # Longer than the interval of receipts.

# As a source, it follows the file `in`. As a sink, it appends to `out` unless `stall` exists.
DRIVER = """
import json, os, sys, threading, time
hello = json.loads(sys.stdin.readline())
if hello.get("check"):
    sys.exit(0)
os.chdir(hello["settings"]["folder"])

def note(name, line):
    with open(name, "a") as file:
        file.write(line)

def produce(position):
    note("starts", json.dumps(position) + "\\n")
    if os.path.exists(f"trimmed{position}"):
        os._exit(2)
    with open("in") as file:
        count = 0
        while True:
            line = file.readline()
            while not line.endswith("\\n"):
                time.sleep(0.2)
                line += file.readline()
            count += 1
            if count > (position or 0):
                print(line + json.dumps({"commit": count}), flush=True)

print('{"ready":true}', flush=True)
if hello["role"] == "source":
    threading.Thread(target=produce, args=[hello["position"]], daemon=True).start()
for line in sys.stdin:
    if hello["role"] == "source":
        note("acks", line)
    elif "id" in json.loads(line):
        while os.path.exists("stall"):
            time.sleep(0.2)
        note("out", line)
        print(json.dumps({"ack": json.loads(line)["id"]}), flush=True)
os._exit(0)
"""


class Outside:
    """The system at the other end of a source and a sink."""

    def __init__(self, place, name):
        self.driver = place.path("driver")
        self.folder = Path(place.path(name + "-outside"))
        self.folder.mkdir()
        self.stall = self.folder / "stall"
        self.count = 0
        self.state = {}
        for file in ("in", "out", "acks", "starts"):
            (self.folder / file).touch()

    def section(self, role, name, nodes=(), **more):
        return section(role, name, driver=self.driver, folder=self.folder, nodes=ids(nodes), **more)

    def both(self, nodes, **more):
        return self.section("source", "in", nodes), self.section("sink", "out", nodes, **more)

    def send(self, **operation):
        self.count += 1
        with open(self.folder / "in", "a") as file:
            file.write(json.dumps({"collection": "c", **operation}) + "\n")

    def put(self, *keys):
        for key in keys:
            self.state[key] = self.count
            self.send(op="put", key=key, value=self.count)

    def delete(self, key):
        del self.state[key]
        self.send(op="del", key=key)

    def read(self, name):
        return [json.loads(line) for line in (self.folder / name).read_text().split("\n")[:-1]]

    def acked(self):
        return {"ack": self.count} in self.read("acks")

    def events(self):
        return [event["data"].get("key", event["data"]["op"]) for event in self.read("out")]

    def replica(self):
        rows = {}
        for data in (event["data"] for event in self.read("out")):
            if "current" in data:
                rows[data["key"]] = data
            elif data["op"] == "reset.end" and data["keys"]:
                rows = {key: row for key, row in rows.items() if row["version"] == data["version"]}
        return {key: row["current"]["value"] for key, row in rows.items() if row["current"]}


class Link:
    """The only route to a node: its socket is moved, so the address that it advertises is dead."""

    def __init__(self, node):
        self.node = node
        self.up = True
        self.sockets = []
        self.lock = threading.Lock()
        self.server = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.server.getsockname()[1]}"
        node.start(listen=[f"unix:{node.folder}.sock"])
        os.rename(node.folder + ".sock", node.folder + ".moved")
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            near, far = self.server.accept()[0], socket.socket(socket.AF_UNIX)
            wait(lambda: self.up)  # Holding the connection spares the test the dialler's back-off.
            with self.lock:
                if not self.up or far.connect_ex(self.node.folder + ".moved") != 0:
                    near.close()
                    continue
                self.sockets += [near, far]
            for ends in ((near, far), (far, near)):
                threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def cut(self):
        with self.lock:
            self.up = False
            for end in self.sockets:
                with contextlib.suppress(OSError):
                    end.shutdown(socket.SHUT_RDWR)


def ids(nodes):
    return ", ".join(node.id[:16] for node in nodes) or None


def mesh(place, name, count):
    """Nodes that will dial the first one."""
    nodes = [place.node(f"{name}{i}", None if i else "s") for i in range(count)]
    nodes[0].must("collection", "s", "c", "--type", "register")
    for node in nodes:
        node.id = node.must("id").one()["id"]
    for node in nodes[1:]:
        ticket = nodes[0].must("space", "invite", "s", "--role", "writer").one()["ticket"]
        node.must("space", "join", "-", data=ticket)
        node.peers = [nodes[0].listen]
    return nodes


def expect(checks, what, condition, *nodes):
    if not checks.that(wait(condition, 0.4), what):
        raise RuntimeError("\n".join(f"{node.values(RECORDS)}\n{tail(node.log)}" for node in nodes))


def states(node):
    return {line["state"] for line in node.json("connector", "list").lines()}


def expect_roles(checks, owner, *standbys):
    def settled():
        return states(owner) == {"running"} and all(
            line["state"] == "standby" and owner.id.startswith(line["owner"] or "-")
            for node in standbys for line in node.must("connector", "list").lines())
    expect(checks, f"{owner.folder} alone is the owner", settled, owner, *standbys)


def expect_quiet(checks, *nodes, seconds=QUIET_SECONDS):
    def quiet():
        before = nodes[0].must("digest", "s").one()
        time.sleep(seconds)
        return nodes[0].must("digest", "s").one() == before
    expect(checks, "idle connectors stop writing", quiet, *nodes)


def has_cursor(node):
    return node.id in node.values(RECORDS).get("sink/out", {}).get("cursors", {})


def reload(node, *sections):
    node.configure(*sections).must("reload")


def rotated_keys(checks, place):
    a, b = nodes = mesh(place, "rotate", 2)
    shared, single = Outside(place, "rotate"), Outside(place, "rotate-single")
    a.configure(*shared.both(nodes, start="now"), single.section("source", "own", owns="c")).start()
    b.configure(*shared.both(nodes, start="now")).start()
    expect_roles(checks, a, b)
    for turn in ("1", "2"):
        shared.put(turn)
        expect(checks, "the first source has the collection", shared.acked, a)
        single.put("own" + turn)
        keys = {*shared.state, *single.state}
        expect(checks, "the events arrive", lambda keys=keys: shared.acked() and single.acked()
               and keys <= set(shared.events()), a, b)
        if turn == "1":
            for node in (b, a):
                node.stop()
                node.id = node.must("key", "rotate").one()["id"]
            for node in nodes:
                node.start()
            expect_roles(checks, a, b)
    checks.equal((shared.read("starts"), single.read("starts")), ([None, 1], [None, 1]),
                 "sources keep their positions under new keys")


def takeover_and_return(checks, place):
    a, b, c = nodes = mesh(place, "take", 3)
    outside = Outside(place, "take")
    for node in nodes:
        node.configure(*outside.both(nodes, start="now")).start()
    outside.put("1")
    expect_roles(checks, a, b, c)
    expect(checks, "the standby has a cursor", lambda: has_cursor(b) and "1" in outside.events(), b)
    outside.stall.touch()
    outside.put("2")
    b.must("put", "s", "c", "local", "x")
    expect(checks, "the source acknowledges", outside.acked, a)
    checks.that("2" in b.values("c") and "2" in c.values("c"), "standbys hold what is acknowledged")
    expect_quiet(checks, a, seconds=2)  # A write that only the owner has would be an overlap.
    checks.that(converged(nodes, "s", WAIT_SECONDS), "the nodes agree")
    a.kill()
    killed = time.monotonic()
    outside.put("3")
    expect_roles(checks, b, c)
    print(f"takeover after {time.monotonic() - killed:.1f} s")
    outside.stall.unlink()
    expect(checks, "the sink has no gap", lambda: {"2", "3", "local"} <= set(outside.events()), b)
    expect(checks, "a dead node delays no acknowledgement", outside.acked, b)
    a.start(peers=[b.listen])
    expect_roles(checks, b, a, c)
    checks.equal(outside.read("starts"), [None, 2], "the source continues at its position")
    checks.that("reset" not in outside.events(), "neither the takeover nor the return resets")


def partition(checks, place):
    a, b = nodes = mesh(place, "part", 2)
    outside = Outside(place, "part")
    link = Link(a.configure(*outside.both(nodes)))
    b.configure(*outside.both(nodes)).start(listen=[], peers=[link.address])
    outside.put("kept", "old")
    expect(checks, "the standby is ready", lambda: has_cursor(b) and outside.acked(), a, b)
    link.cut()
    outside.put("new")
    outside.delete("old")
    expect_roles(checks, b)
    expect(checks, "both sides run", lambda: a.values("c") == b.values("c") == outside.state, a, b)
    # Only one side sees this delete, so the other side's put survives the merge.
    reload(b, outside.both(nodes)[1])
    outside.delete("new")
    expect(checks, "one side deletes", lambda: a.values("c") == outside.state, a)
    link.up = True
    expect(checks, "the source resyncs", lambda: outside.read("starts").count(None) > 1, a, b)
    expect(checks, "the sink resets", lambda: outside.events().count("reset.end") > 1, a, b)
    expect_roles(checks, a, b)
    expect(checks, "all systems agree, and no siblings remain",
           lambda: a.values("c") == b.values("c") == outside.replica() == outside.state
           and not a.must("conflicts", "s").lines(), a, b)


def return_with_unseen_commits(checks, place, name="tail", start="now", trimmed=False):
    a, b = nodes = mesh(place, name, 2)
    outside = Outside(place, name)
    source = outside.section("source", "in", nodes, start=start)
    link = Link(a.configure(source))
    b.configure(source).start(listen=[], peers=[link.address])
    outside.put("1")
    expect(checks, "the standby has the position", lambda: b.values("c") == outside.state, a, b)
    link.cut()
    outside.put("2")
    expect(checks, "the owner commits alone", lambda: a.values("c") == outside.state, a)
    a.kill()
    outside.delete("2")
    expect(checks, "the standby continues", outside.acked, b)
    if trimmed:
        (outside.folder / "trimmed1").touch()
    b.must("peer", "add", a.start().listen)
    expect(checks, "only the messages since the takeover are repeated",
           lambda: outside.read("starts")[:3] == [None, 1, 1], a, b)
    expect_roles(checks, a, b)
    expect(checks, "the key stays deleted", lambda: a.values("c") == b.values("c") == {"1": 0}, a)
    checks.equal(None in outside.read("starts")[1:], trimmed, "a resync is the last resort")


def return_to_topic(checks, place):
    a, b = nodes = mesh(place, "topic", 2)
    server = Nats(place).start()
    server.create("in")
    source = section("source", "in", server.source("in") | RAW, collection="c", nodes=ids(nodes))
    link = Link(a.configure(source))
    b.configure(source).start(listen=[], peers=[link.address])
    server.publish("in", texts(1))
    expect(checks, "the standby has the position", lambda: "1" in b.values("c"), a, b)
    link.cut()
    server.publish("in", texts(2))
    expect(checks, "the owner commits alone", lambda: "2" in a.values("c"), a)
    a.kill()
    expect(checks, "the standby continues", lambda: "2" in b.values("c"), b)
    b.must("peer", "add", a.start().listen)
    expect(checks, "the message that both have read is repeated",
           lambda: len(b.must("history", "s", "c", "2").lines()) > 2, a, b)
    checks.equal(len(b.must("history", "s", "c", "1").lines()), 1, "the earlier one is not")


def return_to_trimmed_topic(checks, place):
    return_with_unseen_commits(checks, place, "trimmed", "earliest", trimmed=True)


def return_after_two_takeovers(checks, place):
    b, a, c = mesh(place, "twice", 3)
    outside = Outside(place, "twice")
    source = outside.section("source", "in", [a, b, c], start="earliest")
    b.start()
    c.start()
    a.configure(source).start()
    outside.put("1")
    expect(checks, "all have the position", lambda: b.values("c") and c.values("c"), a, b)
    b.stop()
    c.stop()
    outside.put("2")
    expect(checks, "the owner commits alone", lambda: a.values("c") == outside.state, a)
    a.kill()
    outside.delete("2")
    b.configure(source).start()
    c.start()
    expect(checks, "the second owner continues", outside.acked, b)
    reload(c, source)
    reload(b, outside.section("source", "in", [a, c], start="earliest"))
    expect(checks, "and the third", lambda: outside.read("starts") == [None, 1, 3], c)
    a.start()
    expect(checks, "the overlap returns to the first takeover",
           lambda: 1 in outside.read("starts")[3:]
           and a.values("c") == c.values("c") == {"1": 0}, a)


def revocation_after_takeover(checks, place):
    b, a = mesh(place, "void", 2)
    outside = Outside(place, "void")
    sink = outside.section("sink", "out", [a, b])
    b.start().must("put", "s", "c", "k", "good")
    expect_roles(checks, a.configure(sink).start())
    reload(b, sink)
    expect(checks, "the standby has a cursor", lambda: has_cursor(b), a, b)
    b.stop()
    a.must("put", "s", "c", "k", "bad")
    expect(checks, "only the owner sees a write", lambda: outside.replica() == {"k": "bad"}, a)
    a.kill()
    other = place.node("void-peer", None).join(b.start()).start()
    expect_roles(checks, b)
    b.restart()
    other.must("put", "s", "c", "later", "x")
    expect(checks, "the standby continues", lambda: "later" in outside.events(), b)
    checks.equal(outside.events().count("reset"), 1, "a new member causes no reset")
    b.must("access", "revoke", "s", a.id)
    expect(checks, "the revoked write leaves the replica",
           lambda: outside.replica() == {"k": "good", "later": "x"}, b)


def silent_standby(checks, place):
    _, a, b, outside = behind_hub(checks, place, "silent")
    reload(b)
    outside.put("1")
    expect(checks, "the source stops waiting for a live standby that is silent", outside.acked, a)
    checks.that(f"standby {b.id[:16]} delays" in Path(a.log).read_text(), "and names it")


def handover_after_compaction(checks, place):
    a, b = nodes = mesh(place, "trim", 2)
    outside = Outside(place, "trim")
    for node in nodes:
        node.configure(*outside.both(nodes)).start()
    for _ in range(3):
        outside.put("1")
        expect(checks, "the source runs", outside.acked, a)
    expect_quiet(checks, a, b)
    for node in nodes:
        node.must("space", "compact", "s")
        checks.that(converged(nodes, "s", WAIT_SECONDS), "the nodes agree")
    checks.equal(len(b.must("history", "s", "c", "1").lines()), 1, "the history is discarded")
    expect_quiet(checks, a, b)
    reload(a, *outside.both([b]))
    outside.put("2")
    expect(checks, "the standby continues", lambda: outside.replica() == outside.state, b)
    checks.equal(outside.read("starts"), [None, 3], "the position outlives its history")
    checks.equal(outside.events().count("reset"), 1, "and so does the cursor")


def partition_with_postgres(checks, place):
    a, b = nodes = mesh(place, "pg", 2)
    server = Postgres(place).start()
    conninfo = place.write("conninfo", server.conninfo())
    server.sql("create table t (id int primary key, n int); create publication p for table t;"
               "insert into t select i, 0 from generate_series(1, 9) i")
    common = {"driver": "postgres", "conninfo_file": conninfo, "nodes": ids(nodes),
              "retry_max": "2s"}
    source = section("source", "in", common, publication="p")
    sink = section("sink", "out", common, table_prefix="copy_")

    def agree(*some):
        rows = {str(row["id"]): {"n": row["n"]} for row in server.rows("table t")}
        return server.sql("select to_regclass('copy_t')") and rows == {
            row["key"]: row["value"] for row in server.rows("table copy_t")} and all(
            set(node.values("t")) == set(rows) for node in some)

    link = Link(a.configure(source, sink))
    b.configure(source, sink).start(listen=[], peers=[link.address])
    expect(checks, "the table is captured", lambda: has_cursor(b) and agree(a, b), a, b)
    link.cut()
    server.sql("delete from t where id = 1; insert into t values (10, 0), (11, 0)")
    expect(checks, "the standby takes over", lambda: "standby" not in states(b), b)
    expect(checks, "the owner keeps its slot", lambda: "11" in a.values("t"), a, b)
    reload(a, sink)  # The other side gets the slot, and deletes a row that it never held.
    server.sql("delete from t where id in (2, 10); update t set n = 1")
    expect(checks, "the other side reads the slot", lambda: "2" not in b.values("t"), b)
    reload(a, source, sink)
    link.up = True
    expect_roles(checks, a, b)
    expect(checks, "both tables and both nodes agree", lambda: agree(a, b), a, b)
    server.kill()


def behind_hub(checks, place, name):
    hub, a, b = mesh(place, name, 3)
    outside = Outside(place, name)
    hub.configure(*outside.both([a, b])).start()
    a.configure(*outside.both([a, b])).start(listen=[])
    expect_roles(checks, a, hub)
    b.configure(*outside.both([a, b])).start(listen=[])
    expect(checks, "the cursor passes through the hub", lambda: has_cursor(b), a, b)
    return hub, a, b, outside


def idle_through_hub(checks, place):
    hub, a, b, outside = behind_hub(checks, place, "idle")
    reload(b)
    outside.put("1")
    expect(checks, "the data arrives", lambda: b.values("c") == outside.state, b)
    time.sleep(1)
    checks.that(not outside.acked(), "nothing is acknowledged without the standby's receipt")
    reload(b, *outside.both([a, b]))
    expect(checks, "the receipt passes through the hub", outside.acked, a, b)
    expect_quiet(checks, hub, a, b)
    reload(a, *outside.both([b]))
    expect_roles(checks, b, a)
    outside.put("2")
    expect(checks, "the new owner continues", lambda: "2" in outside.events(), b)
    checks.equal(outside.events(), ["reset", "reset.end", "1", "2"], "a handover repeats nothing")


def takeover_through_hub(checks, place):
    hub, a, b, outside = behind_hub(checks, place, "hub")
    a.kill()
    outside.put("1")
    expect_roles(checks, b, hub)
    expect(checks, "the standby continues", lambda: outside.replica() == outside.state, b)


def hub_and_owner_fail(checks, place):
    hub, a, b, _ = behind_hub(checks, place, "site")
    hub.kill()
    a.kill()
    expect_roles(checks, b)


def bystander_leaves(checks, place):
    hub, a, b, outside = behind_hub(checks, place, "probe")
    other = place.node("bystander", None).join(hub).start(listen=[])
    name = other.must("id").one()["id"]
    expect(checks, "the standby knows the bystander", lambda: name in b.must("nodes").out, b)
    other.stop()
    expect(checks, "the idle owner answers a probe",
           lambda: b.values(RECORDS)["source/in"]["serial"] > 1, a, b)
    time.sleep(11)
    checks.equal((states(b), outside.read("starts")), ({"standby"}, [None]), "and stays the owner")


def standby_without_cursor(checks, place):
    a, b = nodes = mesh(place, "late", 2)
    full, now = Outside(place, "late"), Outside(place, "late-now")
    sections = full.section("sink", "out", nodes), now.section("sink", "now", nodes, start="now")
    full.stall.touch()
    now.stall.touch()
    a.configure(*sections).start().must("put", "s", "c", "1", "x")
    expect_roles(checks, a)
    b.configure(*sections).start()
    expect_roles(checks, a, b)
    b.must("put", "s", "c", "2", "y")
    a.stop()
    full.stall.unlink()
    now.stall.unlink()
    expect(checks, "a reset sends every key", lambda: full.replica() == {"1": "x", "2": "y"}, b)
    expect(checks, "start = now sends the standby's backlog", lambda: "2" in now.events(), b)
    checks.equal(now.events()[:2], ["reset", "reset.end"], "and reports the possible gap")


def owner_removed_elsewhere(checks, place):
    a, b = mesh(place, "list", 2)
    outside = Outside(place, "list")
    outside.put("1")
    a.configure(*outside.both([a])).start()
    expect(checks, "the first owner runs", lambda: outside.replica() == outside.state, a)
    b.configure(*outside.both([b])).start()
    expect_roles(checks, b, a)
    expect(checks, "a replaced sink leaves a sibling, which the new owner resolves",
           lambda: "released" in b.must("history", "s", RECORDS, "sink/out").out
           and not b.must("conflicts", "s").lines() and states(b) == {"running"}, a, b)
    time.sleep(12)
    checks.equal(outside.read("starts"), [None, 1], "different lists do not make nodes take turns")
    expect_roles(checks, b, a)


def first_node_lacks_connector(checks, place):
    a, b = nodes = mesh(place, "lack", 2)
    a.start()
    b.configure(*Outside(place, "lack").both(nodes)).start()
    expect_roles(checks, b)


def owner_loses_rights(checks, place):
    a, b = mesh(place, "role", 2)
    outside, plain = Outside(place, "role"), Outside(place, "role-plain")
    a.start()
    b.configure(*outside.both([b, a]), plain.section("sink", "plain")).start()
    expect_roles(checks, b)
    reload(a, *outside.both([b, a]))
    expect_roles(checks, b, a)
    a.must("access", "grant", "s", b.id, "reader")
    expect_roles(checks, a)
    expect(checks, "a reader explains why it cannot take part", lambda: all(
        "may not write" in (b.connector(name)["error"] or "") for name in ("in", "out")), b)
    outside.put("1")
    expect(checks, "a reader runs a sink without nodes", lambda: plain.replica() == {"1": 0}, b)


def edge_devices(checks, place):
    """Both create the collection of records while they are apart."""
    a, b = nodes = mesh(place, "edge", 2)
    sensors = [Outside(place, f"edge{i}") for i in range(2)]
    checks.that(converged([a.start(), b.start()], "s", WAIT_SECONDS), "the devices meet")
    a.stop()
    b.stop()
    for node, sensor in zip(nodes, sensors):
        sensor.put(node.id)
        node.configure(sensor.section("source", "in")).start()
        expect(checks, "a source without nodes runs offline", sensor.acked, node)
        node.stop()
    for node, sensor in zip(nodes, sensors):
        sensor.put(node.id + "2")
        node.start()
    expect(checks, "both sources run", lambda: len(a.values("c")) == len(b.values("c")) == 4, a, b)
    checks.equal([s.read("starts") for s in sensors], [[None, 1]] * 2, "each has its own position")
    checks.equal(a.must("conflicts", "s").lines(), [], "and there is no conflict")
    for listed in ([a], []):
        reload(a, sensors[0].section("source", "in", listed))
        sensors[0].put("more")
        expect(checks, "the source runs after a reload", sensors[0].acked, a)
    checks.equal(sensors[0].read("starts"), [None, 1, 2, 3], "setting nodes keeps the position")


def foreign_writes(checks, place):
    a, b = mesh(place, "harm", 2)
    outside = Outside(place, "harm")
    key = f"source/in/{a.id[:16]}"
    forged = {"owner": b.id, "serial": 999, "position": 0}
    a.must("collection", "s", RECORDS, "--type", "register", "--ttl", "1h")
    a.must("put", "s", RECORDS, key, "damaged")
    a.configure(outside.section("source", "in")).start()
    b.start()
    checks.that("resync" in a.wait_state("in", "failed")["error"], "a lost position is not guessed")
    a.must("connector", "resync", "in")
    outside.put("first")
    expect(checks, "a resync starts again", outside.acked, a)
    a.must("tag", "s", "early")
    harms = [("del", "s", RECORDS, key), ("put", "s", RECORDS, key, "{"),
             ("undo", "s", "--to", "early"),
             *(("put", "s", RECORDS, key, json.dumps(value), "--json-value") for value in (
                 forged, {**forged, "owner": a.id, "applied": -1}))]
    for harm in harms:
        checks.that(converged([a, b], "s", WAIT_SECONDS), "the peer has the record")
        before = b.values(RECORDS)[key]

        def repaired(before=before):
            now = b.values(RECORDS).get(key)
            return isinstance(now, dict) and now == {**before, "serial": before["serial"] + 1}
        b.must(*harm)
        if harm[0] == "undo":
            checks.equal(b.values(RECORDS)[key], before, "an undo leaves the record alone")
        else:
            expect(checks, f"the running owner repairs {harm}", repaired, a, b)
        outside.put(str(outside.count))
        expect(checks, "and continues", outside.acked, a)
        reload(a)
        a.must(*harm)
        starts = outside.read("starts")
        reload(a, outside.section("source", "in"))
        expect(checks, f"a starting owner finds its position after {harm}",
               lambda starts=starts: outside.read("starts") == [*starts, outside.count], a)
    checks.equal(set(a.values("c")), {"first", "4", "5"}, "undone writes stay undone")
    checks.that("due_ms" not in a.must("export", "s", RECORDS).out, "records ignore a TTL policy")
    checks.that(RECORDS not in a.json("doctor").out, "doctor has no complaint about the records")


def undo_is_no_echo(checks, place):
    a, = mesh(place, "echo", 1)
    outside = Outside(place, "echo")
    a.configure(outside.section("source", "x"), outside.section("sink", "x", start="now")).start()
    outside.put("1")
    expect(checks, "the source runs", outside.acked, a)
    a.must("tag", "s", "early")
    outside.put("2")
    expect(checks, "the source continues", outside.acked, a)
    a.must("undo", "s", "--to", "early")
    a.must("put", "s", "c", "end", "x")
    expect(checks, "the sink runs", lambda: "end" in outside.events(), a)
    checks.equal([(event["type"], event["subject"]) for event in outside.read("out")],
                 [("meshsync.del", "c/2"), ("meshsync.put", "c/end")], "a bridge sends an undo")


def restored_backup(checks, place):
    b, a = mesh(place, "back", 2)
    outside = Outside(place, "back")
    b.start()
    a.configure(outside.section("source", "in")).start()
    outside.put("1")
    expect(checks, "the source runs", outside.acked, a)
    a.must("backup", place.path("backup"))
    outside.put("2")
    expect(checks, "the peer has later data", lambda: b.values("c") == outside.state, b)
    a.kill()
    b.stop()
    shutil.rmtree(a.folder)
    a.must("restore", place.path("backup"))
    a.start().wait_state("in", "standby")
    b.start(peers=[a.listen])
    outside.put("3")
    expect(checks, "the restored node continues", outside.acked, a)
    checks.equal(outside.read("starts"), [None, 2], "from the position that its peer kept")


def test(checks):
    with Place("failover") as place:
        os.chmod(place.write("driver", f"#!{sys.executable} -S{DRIVER}"), 0o755)
        concurrently(checks, [
            rotated_keys,
            takeover_and_return, partition, partition_with_postgres, idle_through_hub,
            takeover_through_hub, hub_and_owner_fail, bystander_leaves, standby_without_cursor,
            owner_removed_elsewhere, first_node_lacks_connector, owner_loses_rights, edge_devices,
            return_with_unseen_commits, handover_after_compaction,
            foreign_writes, undo_is_no_echo, restored_backup, return_to_topic,
            return_to_trimmed_topic, return_after_two_takeovers, revocation_after_takeover,
            *([silent_standby] if SOAK else [])], place)


if __name__ == "__main__":
    main(test)
