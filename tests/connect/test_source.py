#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the source half of the engine line by line, the schedule driver and the manual's driver."""

import datetime
import json
import random
import resource
import signal
import threading
import time
from pathlib import Path

from harness import ROOT, SEED, WAIT_SECONDS, Place, concurrently, main, section, tail, wait
from puppet import Puppet

MIB = 1 << 20


def op(kind, key, collection="c", **more):
    return {"op": kind, "collection": collection, "key": key, **more}


def put(key, value, collection="c", **more):
    return op("put", key, collection, value=value, **more)


def patch(key, value, collection="c", start=None, **more):
    return op("patch", key, collection, value=value, **{"from": start}, **more)


def declare(name, kind=None, **columns):
    return {"declare": name, "type": kind, "key": [{"name": "id", "type": "i8"}],
            "columns": [{"name": column, "type": given} for column, given in columns.items()]}


class Source(Puppet):
    """A running node with the source "in", whose driver is the test."""

    def __init__(self, place, name, **settings):
        super().__init__(place.path(name + ".sock"), WAIT_SECONDS)
        self.node = place.node(name).configure(section("source", "in", self.settings, **settings))
        self.node.start()
        self.position = 0
        assert self.accept() is None

    def end(self):
        self.position += 1
        return {"commit": self.position}

    def commit(self, *lines):
        self.send(*lines, self.end())
        while (line := self.receive()) != {"ack": self.position}:
            assert line is not None, tail(self.node.log)

    def fails(self, *lines):
        """The error that the lines cause. The driver is then started again."""
        self.send(*lines)
        error = self.node.wait_state("in", "failed")["error"]
        self.node.must("connector", "restart", "in")
        self.started_at = self.accept()
        return error

    def get(self, key, collection="c"):
        return self.node.json("get", "s", collection, key).one().get("value")

    def record(self):
        [record] = self.node.values("meshsync.connectors").values()
        return record

    def history(self, key, collection="c"):
        return self.node.must("history", "s", collection, key).lines()

    def letters(self):
        return {letter["id"]: letter for letter in self.node.dead_letters("in")}


def operations(checks, place):
    source = Source(place, "operations")
    node = source.node
    values = ["", "\"\\/\b\f\n\r\t\0é€😀", 7, -1.5, True, None, [], {}, {"b64": "_w"},
              {"b64": "_w", "x": 1}, {"a": [1, {"b": None}]}, 2**70, ["é \\", "\" \n"],
              ["\b\f \\", -0.5]]
    lines = [*(put(str(i), value) for i, value in enumerate(values)),
             put({"b64": "_wA"}, "5", type="int"), put("é😀", "x", type="bytes"),
             put("text", '{"a":1}', type="json"), put("object", {"b64": "_w"}, type="json"),
             put("timed", 1, due_ms=4 * 10**12), put("untimed", 1), put("x", 1), op("del", "x"),
             op("incr", "k", "counter", delta=5), op("add", "k", "set", value="a"),
             op("add", "k", "set", value="b"), op("remove", "k", "set", value="a"),
             op("mset", "k", "map", field=["a", "b"], value=1),
             op("mset", "k", "map", field=["c"], value=2), op("mdel", "k", "map", field=["c"])]
    source.commit(op("del", "k", "counter"), *lines)
    node.must("space", "create", "model")
    types = {"c": "register", "counter": "counter", "set": "set", "map": "map"}
    for name, kind in types.items():
        node.must("collection", "model", name, "--type", kind)
    node.must("txn", "model", data="\n".join(map(json.dumps, lines)))
    for name in types:
        checks.equal(node.must("export", "s", name).lines(),
                     node.must("export", "model", name).lines(), f"{name} equals the result of txn")
    change = source.history("text")[0]
    checks.equal((change["job"], change["run"]), ("source/in", "1"), "the lineage")

    exact = '{"n":123456789012345678901234567890,"f":0.10000000000000000001'
    source.commit(b'{"op":"put","collection":"c","key":"n","value":%s}}' % exact.encode(),
                  patch("n", {"more": 1}))
    checks.that(exact in node.must("get", "s", "c", "n").out, "numbers keep their digits")

    nested = {"a": {"x": {"b64": "_w"}}, "d": [1]}
    whole = [put("k", -3, "counter", type="counter"), put("k", ["z"], "set", type="set"),
             put("k", nested, "map", type="map")]
    source.commit(*whole, *whole, put("k", ["y", 1], "set", type="set"))
    checks.equal((source.get("k", "counter"), node.must("members", "s", "set", "k").lines(),
                  node.must("mget", "s", "map", "k").one()["value"], list(source.letters())),
                 (-3, [{"element": "z"}], nested, ["set/k"]), "whole values, all or nothing")

    source.commit(put("a", {"x": 1}), patch("a", {"y": 2}), put("a", {"x": 1}, "new"),
                  patch("a", {"y": 2}, "new"))
    checks.equal(source.get("a", "new"), {"x": 1, "y": 2}, "a patch in a new collection")
    node.must("collection", "s", "new", "--drop")
    node.must("collection", "s", "new", "--key", "id:i8", "--columns", "x:f8")
    source.commit(put(7, {"x": 1}, "new"))
    checks.equal(source.get("7", "new"), {"x": 1.0}, "a table that was declared meanwhile")

    rows = {"0": {"a": -12, "b": "as"}, "1": {"a": 2**63 - 1, "b": "é\n"}, "2": {"b": "", "a": 0},
            "3": {"a": None, "b": None}, "4": {"a": 1e3, "b": "7"}}
    source.commit(declare("t", a="i8", b="str"), *(put(*row, "t") for row in rows.items()))
    checks.equal(node.values("t"), rows, "the cells of rows")

    source.send({"commit": {"é": [1, 2**70]}})
    checks.equal([source.receive()["ack"], source.record()["position"]], [{"é": [1, 2**70]}] * 2,
                 "a position in any spelling")
    source.send({"lag": 5})
    checks.that(wait(lambda: node.connector("in")["lag_ms"] > 0), "a backlog is a lag")
    source.send({"lag": 0})
    checks.that(wait(lambda: node.connector("in")["lag_ms"] == 0), "the lag ends")
    for lines in ([patch("missing", {}), source.end()], [{"resync": "lost"}]):
        source.commit()
        source.send(put("open", 1), *lines)
        checks.equal((source.accept(), source.get("open")), (None, None), f"{lines[0]} resyncs")


def random_stream(checks, place):
    """Large values make batches overlap, and few keys make them depend on each other."""
    source = Source(place, "random")
    rng = random.Random(SEED)
    model = {"c": {}, "rows": {}, "cells": {}}
    lines = [declare("rows", a="i8", b="str"), declare("cells", "map", a="i8", b="str")]
    for step in range(4000):
        name = list(model)[step // 500 % 3]
        rows, key, choice = model[name], str(rng.randrange(40)), rng.random()
        if choice < 0.1:
            lines.append(op("del", key, name))
            rows.pop(key, None)
        elif choice < 0.5 and rows and step > 1500:
            start = rng.choice(sorted(rows))
            key = rng.choice([key, start])
            lines.append(patch(key, {"a": step}, name, start))
            rows[key] = {**rows.pop(start), "a": step}
        else:
            rows[key] = {"a": step % 2, "b": str(step) * 400}
            lines.append(put(key, rows[key], name))
        if rng.random() < 0.3:
            lines += [op("incr", "n", "count"), source.end()]
    source.commit(*lines)
    for name, rows in model.items():
        checks.that(source.node.values(name) == rows, f"{name} equals the model")
    checks.equal((source.get("n", "count"), source.letters()), (source.position - 1, {}),
                 "each transaction is applied once")
    checks.that(len(source.history("n", "count")) < source.position / 4, "transactions are merged")
    # The rows have an extra column, so a batch conflicts with the one that it overlaps.
    source.commit(*(put(str(key), {"a": 0, "extra": 1}, "wide") for key in range(2000)))
    source.commit({**declare("wide", a="i8", b="str"), "key": None},
                  *(line for step in range(6000) for line in (
                      put(str(step % 2000), {"a": step, "b": "x" * 300}, "wide"),
                      op("incr", "wide", "count"), source.end())))
    checks.equal((source.get("wide", "count"), source.get("1999", "wide")["a"]), (6000, 5999),
                 "a batch that is built again is applied once")


def patch_beside_a_writer(checks, place):
    source = Source(place, "beside")
    source.commit(put("k", {"theirs": 0}))

    def write():
        for i in range(1, 21):
            source.node.must("put", "s", "c", "k", "--json-value", json.dumps({"theirs": i}))

    writer = threading.Thread(target=write)
    writer.start()
    while writer.is_alive():  # The puts keep each transaction open after its read.
        source.commit(patch("k", {"ours": source.position}),
                      *(put(str(i), source.position) for i in range(100)))
    seen = [line["ops"][0]["value"]["theirs"] for line in source.history("k")]
    checks.equal(seen, sorted(seen, reverse=True), "no patch brings back an older value")
    checks.equal(source.get("k")["theirs"], 20, "the last write")


def dead_letters(checks, place):
    source = Source(place, "letters", max_rejections=30)
    node = source.node
    source.commit(declare("t", a="i1"), put("1", {"a": 1}, "t"), put("big", {"a": 1}))
    bad = [put("k" * 600, 1), op("del", "k" * 600), put(5, 1), put("k", "{", type="json"),
           put("k", "1\0", type="json"), put("k", "\ud800"), put("k", 1, type="what"),
           put("k", 1, due_ms=5), put("k", 1, ""), put("source/in", 1, "meshsync.connectors"),
           op("incr", "k"), put("x", {"a": 1}, "t"), put("1", "text", "t"), patch("big", 1),
           put("1", {"other": 1}, "t"), put("big", {"a": "x" * 4 * MIB}, if_refused="del"),
           patch("big", {"b": 1}), put("5", {"a": "x"}, "t"), patch("5", {"a": 1}, "t")]
    forged = json.dumps(put("forged", 1))
    source.commit(put("first", 1), *({**line, "id": str(i)} for i, line in enumerate(bad)),
                  b'{"op":"put","collection":"c","key":"deep","value":%s}'
                  % (b"[" * 50000 + b"]" * 50000),
                  {"reject": "own", "reason": "why", "raw": forged}, put("last", 1))
    letters = source.letters()
    checks.equal(set(letters), {*map(str, range(len(bad))), "c/deep", "own"}, "one letter each")
    checks.equal(letters[str(len(bad) - 1)]["key"], "5", "a typed key is shown as text")
    checks.equal((letters["own"]["reason"], letters["own"]["message"]), ("why", forged), "a reject")
    checks.equal((node.values("c"), node.values("t")), ({"first": 1, "last": 1}, {"1": {"a": 1}}),
                 "the rest is committed, and if_refused deletes")

    source.commit(put("4", {"a": 4}, "t"))
    source.commit(*(put(str(key), {"a": 1000 + i}, "t", id=f"r{i}")
                    for i, key in enumerate([3, 4, 2, 2])))
    source.commit(put("3", {"a": 3}, "t"), op("del", "4", "t"))
    node.must("collection", "s", "t", "--columns", "a:i8", "--widen")
    node.must("connector", "retry", "in")
    wait(lambda: "r3" not in source.letters())
    checks.equal((node.values("t"), source.get("forged"), set(source.letters()) - set(letters)),
                 ({"1": {"a": 1}, "2": {"a": 1003}, "3": {"a": 3}}, None, {"r0", "r1"}),
                 "a retry applies operations in order, but never over a newer change")
    source.commit(*(line for i in range(31) for line in (put("ok", i), put(i, 1))))
    checks.equal(node.connector("in")["state"], "running", "scattered rejections are not a run")


def full_letters(checks, place):
    source = Source(place, "full-letters")
    node = source.node
    node.must("rules", "s", "c", "-", data='{"maxLength": 1}')
    source.commit(*(put(str(i), "x" * (3 * MIB // 2)) for i in range(4)))
    source.commit(*({"reject": str(i), "reason": "no"} for i in range(9996)))
    source.send(put("late", "v"), source.end())
    checks.that("are full" in node.wait_state("in", "waiting")["error"], "the source stops")
    checks.equal((source.receive(0.3), source.get("late")), (None, None), "and confirms nothing")
    node.must("rules", "s", "c", "-", data='{"minLength": 1}')
    node.must("connector", "retry", "in")
    checks.equal(source.receive(), {"ack": 3}, "a retry makes room")
    checks.that(wait(lambda: node.connector("in")["dead_letters"] == 9996), "the others stay")
    checks.equal(len(source.get("3")), 3 * MIB // 2, "a large message was kept whole")


def oversize_letter(checks, place):
    source = Source(place, "oversize-letter")
    huge = {"reason": "no", "raw": "x" * (4 * MIB)}
    source.commit({"reject": "copied", **huge})
    lines = {"consumes": True}, {"reject": "only", **huge}, source.end()
    source.send(*lines)
    checks.that("stays upstream" in source.node.wait_state("in", "failed")["error"],
                "a source does not confirm a message that only the upstream has")
    source.node.must("connector", "skip", "in")
    for _ in range(2):  # The first attempt finds the transaction.
        checks.equal(source.accept(), 1, "the position stays")
        source.send(*lines)
    checks.equal(source.receive(), {"ack": 2}, "unless the operator skips it")
    checks.equal({k: (len(x["message"]), x["truncated"]) for k, x in source.letters().items()},
                 dict.fromkeys(("copied", "only"), (65536, True)), "the beginnings are kept")


def many_letters(checks, place):
    source = Source(place, "many")
    source.commit(*({"reject": str(i % 2000), "reason": "no"} for i in range(2100)))
    # The node's statistics leave out local state. Each commit takes at least one write.
    counts = Path(f"/proc/{source.node.process.pid}/io").read_text().split()
    writes = int(counts[counts.index("syscw:") + 1])
    checks.that(writes < 2000, "letters share commits", writes)
    checks.equal(source.node.connector("in")["dead_letters"], 2000, "each counts once")
    source.node.kill()
    checks.equal(len(source.letters()), 2000, "and is durable before the position")


def shared_ids(checks, place):
    source = Source(place, "shared-ids")
    node = source.node
    source.commit(declare("t", a="i1", b="i1"), put("1", {"a": 0, "b": 0}, "t"))
    lines = [patch("1", {"a": 1000}, "t"), patch("1", {"b": 2000}, "t"),
             *({"reject": "7", "reason": "no", "raw": raw} for raw in ("old", "new"))]
    source.commit(*lines)
    source.commit(*lines)
    checks.equal(sorted(letter["id"] for letter in node.dead_letters("in")),
                 ["7", "7", "t/1", "t/1"], "a letter replaces only one with the same message")
    node.must("collection", "s", "t", "--columns", "a:i8,b:i8", "--widen")
    node.must("connector", "retry", "in")
    wait(lambda: node.connector("in")["dead_letters"] == 2)
    checks.equal((node.values("t"), [letter["message"] for letter in node.dead_letters("in")]),
                 ({"1": {"a": 1000, "b": 2000}}, ["old", "new"]), "a retry applies each once")


def retry_after_delete(checks, place):
    source = Source(place, "revive")
    node = source.node
    big = {"a": 1000}
    source.commit(declare("t", a="i1"), declare("u", a="i1"), put("1", big, "u"),
                  put("1", big, "t"), op("del", "1", "t"), put("2", big, "t"), op("del", "2", "t"),
                  put("3", big, "t"))
    for lines in ([op("del", "3", "t"), op("del", "4", "t"), put("4", big, "t")],
                  [{"snapshot": ["u"]}, put("2", big, "u")]):
        source.commit(*lines)
        node.restart()
        source.accept()
    for name in "tu":
        node.must("collection", "s", name, "--columns", "a:i8", "--widen")
    node.must("connector", "retry", "in")
    wait(lambda: "u/2" not in source.letters())
    checks.equal((node.values("t"), node.values("u")), ({"4": big}, {"2": big}),
                 "a retry revives no row that a delete or a snapshot has removed")


def malformed(checks, place):
    source = Source(place, "malformed", batch=1, oversize="fail")
    source.commit(*(line for i in range(5) for line in (put("apart", i), source.end())))
    checks.equal(len(source.history("apart")), 5, "batch = 1 keeps transactions apart")
    for *lines, words in [
            (b'{"op":"put",', "malformed"), (b"[]", "not a JSON object"), ({}, '"op" is missing'),
            (b'{"commit":"\xff"}', "UTF-8"), (b'{"commit":1}\0', "more text"),
            ({"commit": None}, "position"), ({"commit": "p" * 65536}, "64 KiB"),
            (op("move", "k"), '"move"'), (put("k", 1, if_absent=True), '"if_absent"'),
            (op("incr", "k", value=2), "does not apply"), (put("k", 1, commit=1), "of its own"),
            ({"snapshot": []}, "first line"), ({"declare": "c", "type": "set"}, "cannot declare"),
            (*[put("k", "x" * 3 * MIB)] * 3, "oversize")]:
        error = source.fails(put("good", words), source.end(), put("open", 1), *lines,
                             {"commit": 0})
        checks.that(words in error, f"the error has {words}", error)
        checks.equal((source.started_at, source.node.values("c")),
                     (source.position, {"apart": 4, "good": words}), f"the state after {words}")
    source.send(*[put("k", "x" * MIB)] * 7, source.end(), put("k", 1), source.end(), put("k", 2))
    source.exit(1)
    checks.equal((source.accept(), source.get("k")), (source.position, 1),
                 "all complete transactions of a driver that exits are committed")


def partial_commits(checks, place):
    source = Source(place, "partial")
    source.send(put("a", 1), {"commit": "half", "partial": True}, {"waiting": "for a lock"})
    checks.equal(source.node.wait_state("in", "waiting")["error"], "for a lock", "a driver waits")
    checks.that(source.record()["partial"], "a driver marks a commit as partial")
    source.commit()
    checks.equal((source.record().get("partial"), source.node.connector("in")["state"]),
                 (None, "running"), "the next commit ends both")
    source.send(*[op("del", "a")] * 66000)
    wait(lambda: source.record().get("applied"))
    source.node.restart()
    source.accept()
    source.send({"commit": "half", "partial": True})
    checks.equal(source.accept(), None, "it cannot precede the repetition of a transaction")


def oversize(checks, place):
    source = Source(place, "oversize")
    source.commit(*(put(str(i), {"a": "x" * 3 * MIB}) for i in range(3)))
    source.send(*(patch(str(i), {"b": i}) for i in range(3)), {"commit": 0, "repeatable": False})
    source.commit()
    [key] = source.node.values("meshsync.connectors")
    records = [change["ops"][0]["value"] for change in source.history(key, "meshsync.connectors")]
    checks.equal({(record["position"], bool(record.get("applied")))
                  for record in records if record.get("partial")}, {(None, True), (1, False)},
                 "nothing is skipped of a transaction that is not repeatable")
    checks.equal((source.get("2")["b"], source.letters()), (2, {}), "small patches of large values")
    lines = [json.dumps(op("incr", str(i), "n")).encode() for i in range(1000)] * 70
    source.send(*lines[:66000])
    wait(lambda: source.record().get("applied"))
    source.node.restart()
    checks.equal(source.accept(), 2, "a part keeps the position")
    source.send(source.end())
    wait(lambda: source.record()["position"] == 3)
    record = source.record()
    checks.equal((record["partial"], record["applied"]),
                 (True, sum(source.node.values("n").values())), "the record counts the operations")
    source.commit(*lines)
    checks.equal(set(source.node.values("n").values()), {70}, "applied operations are skipped")
    checks.that(not source.record().get("partial"), "the record is whole again")
    deletes = [json.dumps(op("del", "k")).encode()] * 65536
    source.commit(*deletes)  # Only the record does not fit.
    source.send(*deletes, op("del", "k"))
    wait(lambda: source.record().get("applied"))
    source.exit(1)
    source.accept()
    source.send(put("other", 1), source.end())
    checks.equal(source.accept(), None, "another transaction in its place causes a resync")
    checks.that(source.record().get("partial"), "the data is still marked as partial")


def snapshots(checks, place):
    source = Source(place, "snapshots")
    node = source.node
    head = [{"snapshot": ["c", "t", "none"]}, declare("t", a="i8", b="str")]

    def rows(**values):
        return [put(key[1:], {"a": a, "b": "x"}, name)
                for key, a in values.items() for name in "ct"]

    source.commit(put("k", 1, "other"), source.end(), *head, *rows(k1=1, k2=2, k3=3, k4=4))
    source.commit(*head, *rows(k1=1, k2=20, k4=40), *rows(k4=4))
    for name in "ct":
        checks.equal({key: row["a"] for key, row in node.values(name).items()},
                     {"1": 1, "2": 20, "4": 4}, f"{name} equals the snapshot")
        checks.equal(len(source.history("1", name)), 1, "an equal value is not written")
    checks.equal(node.values("other"), {"k": 1}, "other collections stay")
    checks.that("not listed" in source.fails(*head, put("k", 2, "other"), source.end()), "unlisted")
    checks.that("only put" in source.fails(*head, op("del", "1")), "a delete in a snapshot")
    checks.that("cannot declare" in source.fails(declare("t", a="str")), "a change of type")
    source.commit({"snapshot": ["t"]}, declare("t", a="i8"), put("1", {"a": 1}, "t"))
    checks.equal(source.get("1", "t").get("b"), None, "an omitted column loses its values")
    source.commit({"snapshot": ["t"]}, declare("t", a="str"), put("9", {"a": "x"}, "t"))
    checks.equal(node.values("t"), {"9": {"a": "x"}}, "a snapshot replaces a table")

    many = [{"snapshot": ["c"]}, *(put(f"k{i}", i) for i in range(20000))]
    source.send(*many)
    wait(lambda: source.record().get("partial"))
    node.restart()
    checks.equal(source.accept(), source.position, "an interrupted snapshot keeps the position")
    source.commit(*many)
    node.must("collection", "s", "c", "--guard", "10", "90")
    error = source.fails(*many[:3], source.end())
    checks.that("19998 of 20000" in error, "the guard refuses", error)
    checks.equal(len(node.values("c")), 20000, "the guard refuses before the first delete")
    node.must("collection", "s", "c", "--guard", "off")
    source.commit(*many[:3])
    checks.equal((node.values("c"), bool(source.record().get("partial"))),
                 ({"k0": 0, "k1": 1}, False), "a sweep of several commits")


def pause_after_failure(node):
    """Stops the node's process if a write has failed so recently that no retry has begun."""
    def failures():
        return Path(node.log).read_text().count("restarting the writer")

    begun, before = time.monotonic(), failures()
    time.sleep(0.02)
    if before < 3 or failures() == before:  # The first retries follow too quickly.
        return False
    node.process.send_signal(signal.SIGSTOP)
    if time.monotonic() - begun < 0.06:
        return True
    node.process.send_signal(signal.SIGCONT)
    return False


def full_store(checks, place):
    source = Source(place, "full")
    node = source.node
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, (4 * MIB, limits[1]))
    lines = [line for i in range(120)
             for line in (put(str(i), "x" * 100000), op("incr", "n", "n"), source.end())]
    sender = threading.Thread(target=source.send, args=lines, daemon=True)
    sender.start()
    status = node.wait_state("in", "waiting")
    checks.that("full" in status["error"] and sender.is_alive(), "the driver blocks", status)
    acks = [line["ack"] for line in iter(lambda: source.receive(0), None)]
    checks.that(max(acks, default=0) <= (source.get("n", "n") or 0) < 120, "no early ack", acks)
    # Lift the limit between two retries. The node diagnoses a short write by the limit that it
    # finds afterwards, so a change at that moment would look like a faulty disk.
    assert wait(lambda: pause_after_failure(node), pause=0)
    resource.prlimit(node.process.pid, resource.RLIMIT_FSIZE, limits)
    node.process.send_signal(signal.SIGCONT)
    sender.join(WAIT_SECONDS)
    source.commit()
    checks.equal((source.get("n", "n"), node.wait_state("in", "running")["pid"]),
                 (120, status["pid"]), "the same driver continues, and nothing is lost or repeated")


def schedule(checks, place):
    node = place.node("schedule")
    for settings, words in [({}, "every"), ({"every": "0"}, "greater"),
                            ({"every": "1h", "offset": "1h"}, "less than")]:
        node.configure(section("source", "t", settings, driver="schedule"))
        answer = node.run("config", "check", node.config)
        checks.that(answer.code != 0 and words in answer.out + answer.err, words, answer)
    node.configure(section("source", "t", driver="schedule", every="200ms", offset="70ms"),
                   section("source", "rare", driver="schedule", every="36500d")).start()

    def ticks():
        texts = [op["value"] for change in node.json("history", "s", "ticks", "t").lines()
                 for op in change["ops"]]
        return [round(datetime.datetime.strptime(text, "%Y-%m-%dT%H:%M:%S.%f%z").timestamp() * 1000)
                for text in reversed(texts)]

    wait(lambda: len(ticks()) >= 2)
    node.wait_state("rare", "running")
    node.kill()
    before = ticks()
    wait(lambda: time.time() * 1000 > before[-1] + 1000)
    node.start()
    wait(lambda: len(ticks()) > len(before))
    after = ticks()
    checks.that(after == sorted(set(after)) and {tick % 200 for tick in after} == {70},
                "each tick is aligned and written once", after)
    checks.that(after[len(before)] >= before[-1] + 1000, "missed ticks collapse", after)
    checks.equal(list(node.values("ticks")), ["t"], "a start is not a tick")
    node.stop()


def edited_position(checks, place):
    source = Source(place, "edited")
    source.commit(put("k", 1))
    source.node.stop()
    [(key, record)] = source.node.values("meshsync.connectors").items()
    source.node.must("put", "s", "meshsync.connectors", key, "--json-value",
                     json.dumps({**record, "position": 9, "serial": record["serial"] + 1}))
    source.node.start()
    checks.equal(source.accept(), 9, "a writer of the records can make a source skip messages")


def rules(checks, place):
    source = Source(place, "rules")
    source.commit(declare("t", a="i8"),
                  *(put(key, {"a": -1}, name) for key in "12" for name in "ct"))
    for name in "ct":
        source.node.must("rules", "s", name, "-", "--force",
                         data='{"properties": {"a": {"minimum": 0}}}')
        source.commit(put("3", {"a": -3}, name), put("4", {"a": 4}, name),
                      patch("1", {"a": 1}, name))
        checks.equal(source.node.values(name), {"1": {"a": 1}, "4": {"a": 4}}, "valid rows arrive")
        checks.that("minimum" in str(source.letters()[f"{name}/3"]), "a bad row is a dead letter")
        source.commit({"snapshot": [name]}, put("4", {"a": 4}, name))
        checks.equal(source.node.run("quarantine", "s", name).code, 0, "a snapshot sweeps all rows")


def example(checks, place):
    path = Path(place.path("events.jsonl"))
    path.write_bytes(b'{"n":1}\noops\n\xff\n{"n":')
    node = place.node("example").configure(
        section("source", "events", driver=f"{ROOT}/examples/tail_driver.py", path=path)).start()
    wait(lambda: node.values("events"))
    node.restart()
    with path.open("ab") as file:
        file.write(b"2}\n")
    wait(lambda: len(node.values("events")) == 2)
    checks.equal((list(node.values("events").values()), len(node.dead_letters("events")),
                  len(node.must("history", "s", "events", "0" * 12).lines())),
                 ([{"n": 1}, {"n": 2}], 2, 1), "the manual's driver reads each line once")


def test(checks):
    with Place("source") as place:
        concurrently(checks, [partial_commits,
                              operations, random_stream, dead_letters, malformed, oversize,
                              snapshots, full_store, schedule, example, many_letters,
                              full_letters, oversize_letter, shared_ids, patch_beside_a_writer,
                              retry_after_delete, edited_position, rules], place)


if __name__ == "__main__":
    main(test)
