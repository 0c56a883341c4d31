#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A sink sends what docs/reference/drivers.md says, so that a replica built from `current` equals
the space after concurrent writes, crashes and every kind of gap, at a bounded cost."""

import json
import os
import random
import re
import shutil
import time
from pathlib import Path

from harness import SEED, SOAK, WAIT_SECONDS, Place, concurrently, converged, main, section, wait
from sink_support import RELAY, Tap, ops, put, txn

WINDOW = 16 << 20
GAP = [("reset", None), ("reset.end", None)]
SOURCE = """#!/bin/sh
read -r hello
case $hello in *'"check"'*) exit 0;; esac
echo '{"op":"put","collection":"a","key":"NAME","value":1}'
echo '{"op":"put","collection":"z","key":"NAME","value":1}'
echo '{"commit":1}'
exec cat 3>&1 >/dev/null
"""
IDLE = """#!/bin/sh
read -r hello
case $hello in *'"check"'*) exit 0;; esac
exec cat 3>&1 >/dev/null
"""


def exported(node, collection="c"):
    return {str(row.pop("key")): row for row in node.must("export", "s", collection).lines()}


def started(place, name, **settings):
    tap = Tap(place.node(name), **{"start": "now", **settings}).start()
    return tap.node, tap


def caught_up(node):
    return wait(lambda: node.connector("sink/tap")["lag_ms"] == 0)


def stop(node):
    caught_up(node)
    assert node.stop() == 0


def quarantined(checks, place):
    node, tap = started(place, "quarantined")
    stop(node)
    txn(node, [put("k", -1)])
    node.must("rules", "s", "c", "-", "--force", data='{"minimum": 0}')
    tap.start()
    checks.equal([event["data"]["current"] for event in tap.drain()], [None],
                 "a sink gets neither a quarantined value nor the rules")


def values(checks, place):
    node, tap = started(place, "values")
    deep = "[" * 100 + "]" * 100
    plain = [put("null", None), put("text", 'é"\n\0'), put("float", 1.5), put("bool", False),
             put("big", str(2 ** 60), type="int"), put("nan", "nan", type="float"),
             put("bytes", "a", type="bytes"), put({"b64": "_wA"}, {"b64": "_w"}), put("a\nb", ""),
             put("", 0), put("b64:x", [1]), put("json", {"n": 10 ** 30}),
             put("scalar", '"a"', type="json"), put("alike", '{"b64":"_w"}', type="json"),
             put("array", {"array": [1.5], "dtype": "f4", "shape": [1]}, type="array"),
             put("due", 1, due_ms=int(time.time() + 86400) * 1000), put("gone", 1)]
    txn(node, plain)
    packed = {"value": {"b64": "gaFhAQ"}, "type": "msgpack"}
    txn(node, [put("packed", collection="odd", **packed),
               put("k", collection="map", op="mset", field=["p"], **packed),
               put("k", "a", "set", op="add"), put("k", {"b64": "_w"}, "set", op="add")])
    for words in ("collection s counter --type counter", "collection s files --type register",
                  "del s c gone", "incr s counter k 5", "incr s counter k 2", "add s set k b",
                  "remove s set k b", "mset s map k a.b x", "mset s map k c y", "mdel s map k c",
                  "collection s rows --key zone:str,id:i8 --columns n:i4,note:str",
                  "collection s columns --key id:i8 --columns n:i4,note:str --type map",
                  'put s rows eu/7 {"n":1}', 'put s columns 7 {"n":1}',
                  "collection s nested --key at:local_time --columns x:map[i1,struct[b:bytes]]",
                  'put s nested 2026-07-01T01:30 {"x":{"7":{"b":"_w"},"1":{}}}',
                  'put s columns 7 {"note":"x"} --update'):
        node.must(*words.split())
    node.must("put", "s", "files", "f", "--file", place.write("file", bytes(5 << 20)))
    events = tap.drain()
    watched = node.must("watch", "s", "--from", "start", "--limit", len(events)).lines()
    for event, line in zip(events, watched, strict=True):
        checks.equal({**event["data"], "current": 0, "cursor": 0},
                     {**line, "current": 0, "cursor": 0}, "data is the line of watch")
        checks.that(re.fullmatch(line["version"] + r"-\d+", event["id"])
                    and event["type"] == "meshsync." + line["op"], "id and type", event)
    checks.that({"c/b64:_wA", "c/b64:YQpi", "c/b64:YjY0Ong", "rows/eu/7"}
                <= {event["subject"] for event in events}, "subjects are printable")
    txn(node, [put("lines", '{"a":\r\n1}', "odd", type="json"),
               put("deep", deep, "odd", type="json")])
    tap.drain()
    file = {"value": node.must("get", "s", "files", "f").one()["value"], "type": "content"}
    wanted = {
        "c": exported(node), "files": {"f": file},
        "odd": {"packed": {**packed, "unpacked": {"a": 1}}, "lines": {"value": {"a": 1}},
                "deep": {"value": deep, "type": "json"}},
        "counter": {"k": {"value": 7, "type": "counter"}},
        "set": {"k": {"value": ["a", {"b64": "_w"}], "type": "set"}},
        "map": {"k": {"value": {"a": {"b": "x"}, "p": {"a": 1}}, "type": "map", "fields": [
            {"field": ["a", "b"], "value": "x"}, {"field": ["p"], **packed}]}},
        "rows": {"eu/7": {"value": {"n": 1, "note": None}}},
        "nested": {"2026-07-01 01:30:00": {"value": {"x": {"7": {"b": "_w"}, "1": {"b": None}}}}},
        "columns": {"7": {"value": {"n": 1, "note": "x"}}}}
    checks.equal({name: tap.table(name) for name in wanted}, wanted, "current values")
    tap.configure(start="snapshot")
    node.must("reload")
    tap.attach().until(op="reset.end")
    checks.equal({name: tap.table(name) for name in wanted}, wanted, "the same in a reset")
    stop(node)
    for name in wanted:
        node.must("collection", "s", name, "--drop")
    tap.start().drain()
    checks.equal([name for name in wanted if tap.table(name)], [], "a drop deletes every key")
    stop(node)


def timestamps(checks, place):
    node, tap = started(place, "timestamps")
    times = {"1v9pVbkA": "2026-01-01T00:00:00Z", "1_8AD0JAaVW5AA": "2026-01-01T00:00:00.000250Z",
             "xwz_AAAAAf__________": "1969-12-31T23:59:59.000000001Z",
             "xwz_AAAAAAAAAQAAAAAA": {"ext": -1, "b64": "AAAAAAAAAQAAAAAA"}}
    txn(node, [put(packed, {"b64": packed}, type="msgpack") for packed in times])
    tap.drain()
    checks.equal({key: current["unpacked"] for key, current in tap.table("c").items()}, times,
                 "each size of timestamp is text, unless its year is out of range")
    checks.equal(node.must("get", "s", "c", "1v9pVbkA").one()["unpacked"],
                 {"ext": -1, "b64": "aVW5AA"}, "get keeps its form")
    stop(node)


def large_values(checks, place):
    node, tap = started(place, "large")
    txn(node, [put("k", "\1" * 800_000)])
    for field in "ab":
        txn(node, [put("k", "x" * 2_200_000, "map", op="mset", field=[field])])
    first, _, last = (event["data"] for event in tap.drain())
    checks.that(first["too_large"] and first["value_too_large"] and last["too_large"]
                and "current" not in {*first, *last}, "too large is not deleted")
    txn(node, [put("k", f"{i:08}", "set", op="add") for i in range(3000)])
    checks.equal([event["data"].get("continued") for event in tap.drain()], [True] * 2999 + [None],
                 "a large set is sent once")
    checks.equal(len(tap.table("set")["k"]["value"]), 3000, "and whole")
    stop(node)


def window(checks, place):
    node, tap = started(place, "window")
    txn(node, [put(f"{i:03}", "\1" * 10_000) for i in range(180)])
    first = tap.batch()
    checks.that(WINDOW - 200_000 < tap.bytes <= WINDOW and not tap.waiting(0.5),
                "a larger transaction is flushed when it fills the window", tap.bytes)
    tap.settle(first[:100])
    checks.equal(len(first + tap.batch()), 180, "an acknowledgement opens the window")
    rest = tap.attach().settle(tap.batch())
    checks.equal((len(rest), rest[0]["id"]), (80, first[100]["id"]), "a new driver resumes")
    for _ in range(3):
        txn(node, [put(f"{i:03}", "\1" * 10_000) for i in range(50)])
    batches = [tap.batch(), tap.batch()]
    tap.settle(batches[0])
    checks.equal([len(batch) for batch in (*batches, tap.batch())], [50] * 3,
                 "smaller transactions stay whole")
    checks.equal(node.stop(), 0, "a clean exit with events pending")


def start_now(checks, place):
    tap = Tap(node := place.node("now"), start="now")
    txn(node, [put("old", 1)])
    node.start().kill()
    txn(node, [put("new", 1)])
    tap.listener.close()  # The first driver may have connected.
    os.unlink(node.folder + ".tap")
    tap = Tap(node, start="now").start()
    first = tap.batch()
    checks.equal(ops(first), [("put", "new")], "the start is durable when the node is ready")
    checks.that(wait(lambda: node.connector("tap")["lag_ms"] > 200), "the lag grows")
    node.kill()
    checks.equal(tap.start().batch(), first, "an event is repeated unchanged")
    node.must("connector", "resync", "tap")
    events = tap.attach().drain()
    checks.equal((ops(events), events[1]["data"]["keys"]), ([*GAP, ("put", "new")], False),
                 "a resync sends no keys and keeps the backlog")
    checks.that(caught_up(node), "the lag ends")
    stop(node)
    checks.equal(tap.start().drain(), [], "a clean stop repeats nothing")

    tap = Tap(node := place.node("later", space=None), start="now")
    node.start().stop()
    node.must("space", "create", "s")
    txn(node, [put("first", 1)])
    checks.equal(ops(tap.start().drain()), [("put", "first")], "all of a later space is new")


def filters(checks, place):
    tap = Tap(node := place.node("filters"), collections="c, rows, missing", prefix="eu/")
    node.must("collection", "s", "rows", "--key", "zone:str,id:i8", "--columns", "n:i4")
    writes = [put(key, {"n": 1}, name) for name in ("c", "d", "rows", "meshsync.x")
              for key in ("eu/1", "us/1")]
    txn(node, writes)

    def subjects(events):
        return sorted(event["subject"] for event in events if "subject" in event)
    events = tap.start().until(op="reset.end")
    checks.equal(subjects(events), ["c/eu/1", "rows/eu/1"], "filters apply to a reset")
    checks.equal([events[-1]["data"][name] for name in ("collections", "all", "prefix")],
                 [["c", "rows", "missing"], False, "eu/"], "its scope")
    stop(node)
    tap.configure(collections="missing, rows, c", prefix="eu/")
    txn(node, writes)
    checks.equal(ops(tap.start().until(op="put")), [("put", "eu/1")] * 2, "and to the feed")
    tap.configure()
    node.must("reload")
    checks.equal(subjects(tap.attach().until(op="reset.end")),
                 [f"{name}/{zone}/1" for name in ("c", "d", "rows") for zone in ("eu", "us")],
                 "changed filters cause a reset, without meshsync's own collections")


def interrupted_reset(checks, place):
    tap = Tap(node := place.node("reset"))
    txn(node, [put(f"{i:04}", "x" * 1000, name) for name in "cd" for i in range(1200)])
    first = tap.start().batch()
    tap.settle(first[:101])
    txn(node, [{"op": "del", "collection": name, "key": "0050"} for name in "cd"]
        + [put("0000a", 1), put("0500a", 1), put("k", 1, "a")])
    checks.equal(tap.attach().line()["id"], first[101]["id"], "a reset resumes")
    node.kill()
    events = tap.start().batch()
    checks.equal(events[0]["id"], first[101]["id"], "also after a crash")
    while events[-1]["type"] != "meshsync.reset.end":
        events += tap.batch()
    checks.that(not tap.waiting(0.2), "no operation overtakes the end")
    checks.equal(len({event["id"] for event in events}), len(events), "ids are unique")
    tap.settle(events)
    tap.drain()
    for name in "acd":
        checks.that(tap.table(name) == exported(node, name), "writes during a reset arrive", name)
    node.kill()
    checks.that(GAP[1] not in ops(tap.start().drain()), "a finished reset is not repeated")


def gaps(checks, place):
    tap = Tap(node := place.node("gaps"))
    txn(node, [put(key, 1) for key in "abc"])
    tap.start().drain()
    stop(node)
    node.must("del", "s", "c", "a")
    node.must("put", "s", "c", "b", "2")
    node.must("space", "compact", "s", "--force")
    tap.start().until(op="reset.end")
    checks.equal(tap.table(), exported(node), "compaction past a stopped sink")
    for value in ("x" * 1000, 1):  # The feed does not show these.
        txn(node, [put("k", value, "meshsync.survey")])
    stop(node)
    node.must("space", "compact", "s", "--force")
    checks.equal(tap.start().drain() + tap.drain(), [], "compaction behind it needs no reset")
    node.must("backup", place.path("backup"))
    txn(node, [put("lost", 1)])
    tap.drain()
    stop(node)
    shutil.rmtree(node.folder)
    node.must("restore", place.path("backup"))
    tap.start().until(op="reset.end")
    checks.equal(sorted(tap.table()), ["b", "c"], "a restored backup")
    stop(node)


def installed_snapshot(checks, place):
    other = place.node("signer")
    txn(other, [put(key, 1) for key in "ab"])
    tap = Tap(node := place.node("offline", space=None).join(other.start()))
    tap.start().until(key="b")
    tap.drain()
    converged([node, other], "s", WAIT_SECONDS)
    stop(node)
    other.must("del", "s", "c", "a")
    for value in ("x" * 200_000, 1):  # A backlog larger than the image does not delay compaction.
        txn(other, [put("new", value)])
    other.restart()
    other.must("space", "compact", "s", "--force")
    tap.start().until(op="reset.end")
    converged([node, other], "s", WAIT_SECONDS)
    tap.drain()
    checks.equal(sorted(tap.table()), ["b", "new"], "an installed snapshot")


def revocation(checks, place, lagging=False):
    admin = place.node(f"admin{lagging}").start()
    thief = place.node(f"thief{lagging}", space=None).join(admin).start()
    tap = Tap(node := place.node(f"witness{lagging}", space=None).join(admin))
    node.peers.append(thief.listen)
    tap.start().until(op="reset.end")
    filler = [put(str(i), "\1" * 5000, "filler") for i in range(40 if lagging else 1)]
    for operations in (filler, [put("k", "good")], filler):
        txn(admin, operations)
    converged([admin, thief, node], "s", WAIT_SECONDS)
    admin.stop()
    txn(thief, [put("k", "bad"), put("extra", "bad")])
    if lagging:
        converged([thief, node], "s", WAIT_SECONDS)
        tap.settle([next(line for line in iter(tap.line, None) if line.get("subject") == "c/k")])
        tap.attach()
    else:
        tap.until(op="put", key="extra")
    checks.equal(tap.table()["k"], {"value": "bad"}, "the replica has the write")
    admin.must("access", "revoke", "s", thief.must("id").one()["id"], "--offline")
    admin.start(peers=[node.listen])
    wait(lambda: node.values("c") == {"k": "good"})
    tap.until(op="reset.end")
    checks.equal(tap.table(), {"k": {"value": "good"}}, "revoked writes leave the replica")


def revocation_ahead(checks, place):
    """The write was sent as a current value, and is revoked before the feed reaches it."""
    revocation(checks, place, lagging=True)


def revocation_in_crash(checks, place):
    admin = place.node("judge").start()
    thief = place.node("robber", space=None).join(admin).start()
    tap = Tap(node := place.node("victim", space=None).join(admin))
    node.peers.append(thief.listen)
    tap.start().until(op="reset.end")
    txn(admin, [put("k", "good")])
    tap.until(key="k")
    converged([admin, thief, node], "s", WAIT_SECONDS)
    admin.stop()
    txn(thief, [put("k", "bad")])
    while tap.line().get("data", {}).get("current") != {"value": "bad"}:
        pass
    node.kill()
    admin.must("access", "revoke", "s", thief.must("id").one()["id"], "--offline")
    admin.start()
    node.configure().start()
    wait(lambda: node.values("c") == {"k": "good"})
    node.stop()
    tap.configure()
    events = tap.start().drain() + tap.drain()
    checks.that(("snapshot", "k") in ops(events), "a value that no cursor covers is replaced")
    stop(node)
    checks.equal(tap.start().drain() + tap.drain(), [], "once")


def hidden_changes_and_crash(checks, place):
    node, tap = started(place, "hidden")

    def written():
        return max(path.stat().st_mtime_ns for path in Path(node.folder).rglob("*"))

    def saved():
        before = written()
        time.sleep(7)  # Longer than the interval of saves.
        return written() == before
    for value in ("x" * 1000, 1):
        txn(node, [put("k", value, "meshsync.survey")])
    checks.that(wait(saved), "an idle sink stops saving")
    node.kill()
    node.must("space", "compact", "s", "--force")
    checks.equal(tap.start().drain() + tap.drain(), [], "compacted surveys cause no reset")


def expiry_undo_erasure(checks, place):
    node, tap = started(place, "undo")
    txn(node, [put("k", 1), put("person", "secret")])
    txn(node, [put("brief", 1)], "--ttl", "1s")
    tap.until(op="del", key="brief")
    node.must("undo", "s", txn(node, [put("k", 2), put("new", 1)])["version"])
    tap.drain()
    stop(node)
    txn(node, [put("person", "secret too")])
    node.must("erase", "s", "c", "person")
    txn(node, [put("late", 1)], "--ttl", "1ms")
    events = tap.start().drain()
    checks.equal(tap.table(), {"k": {"value": 1}}, "expiry, undo and erasure reach the replica")
    checks.that("secret" not in json.dumps(events), "an erased value is not sent", events)
    checks.equal({str(event["data"]["current"]) for event in events}, {"None"},
                 "an expired value is not current")


def loops(checks, place):
    tap = Tap(node := place.node("loops"), start="now")
    tap.configure(*(section("source", name, driver=place.path(name), owns="a, z")
                    for name in ("tap", "tap2")), start="now")
    tap.start()
    wait(lambda: len(node.values("z")) == 2)
    checks.equal(ops(tap.drain()), [("put", "tap2")] * 2, "only the namesake's writes are skipped")


def source_listed_first(checks, place):
    tap = Tap(node := place.node("ordered"), start="now")
    # The sinks in between take longer to store their positions than the source takes to write.
    idle = [section("sink", f"idle{i}", driver=place.path("idle"), start="now") for i in range(30)]
    node.configure(section("source", "tap2", driver=place.path("tap2")), *idle,
                   Path(node.config).read_text())
    tap.start()
    wait(lambda: node.values("z"))
    checks.equal(ops(tap.drain()), [("put", "tap2")] * 2, "now is before a new source's writes")


def changed_columns(checks, place):
    node, tap = started(place, "columns", start="snapshot", collections="c, mark")
    for name in ("c", "other"):
        node.must("collection", "s", name, "--key", "id:i8", "--columns", "a:i8,b:i8,day:date")
    txn(node, [put(key, {"a": 1, "b": 2, "day": "2026-01-02"}) for key in "12"])
    tap.drain()
    tap.drain()

    def follows(what):
        events = tap.until(op="reset.end")
        checks.equal(tap.table(), {key: {"value": row["value"]}
                                   for key, row in scanned().items()}, what)
        return events

    def scanned():
        return {str(row["key"]): row for row in node.must("scan", "s", "c").lines()}

    renamed = node.must("collection", "s", "c", "--rename-column", "a=z").one()["version"]
    follows("a rename")
    node.must("undo", "s", renamed)
    follows("its undo")
    node.must("collection", "s", "c", "--columns", "day:time", "--widen")
    follows("a wider type")
    node.must("collection", "s", "c", "--columns", "new:str")
    node.must("collection", "s", "other", "--drop-column", "b")
    checks.equal(tap.drain() + tap.drain(), [], "new columns and other tables need no reset")
    stop(node)
    node.must("collection", "s", "c", "--drop-column", "b")
    node.must("del", "s", "c", "2")
    node.must("collection", "s", "c", "--rename-column", "a=y")
    tap.start()
    checks.equal(ops(tap.batch())[0], ("del", "2"), "the reset replaces no operation")
    node.restart()
    tap.attach()
    follows("changes during a stop, and a crash before the reset")
    checks.equal(tap.drain() + tap.drain(), [], "one reset covers them all")
    stop(node)
    tap.configure(start="now", collections="c, mark")
    tap.start()
    node.must("collection", "s", "c", "--rename-column", "y=x")
    checks.equal(tap.drain() + tap.drain(), [], "a trigger gets no reset")


def full_letters(checks, place):
    node, tap = started(place, "full")
    txn(node, [put(str(i), 1) for i in range(10002)])
    ids = [event["id"] for event in tap.batch()]
    tap.say(ack=ids[0])
    for name in ids[1:5001]:
        tap.say(reject=name, reason="no")
    tap.say(ack=ids[5001])
    for name in ids[5002:]:
        tap.say(reject=name, reason="no")
    state = node.wait_state("tap", "failed")
    checks.equal((state["dead_letters"], "are full" in state["error"]), (10000, True),
                 "a sink stops although the rejections were not in a row")


def rejects(checks, place):
    node, tap = started(place, "rejects")
    node.must("collection", "s", "c", "--key", "id:i8", "--columns", "n:i4")
    txn(node, [put(key, {"n": 1}) for key in "123"])
    ids = [event["id"] for event in tap.batch()]
    tap.say(reject=ids[1], reason="no")
    checks.equal([event["id"] for event in tap.attach().batch()], ids, "a reject is no ack")
    tap.say(reject=ids[1], reason="no")
    for name in (*ids, ids[2]):
        tap.say(ack=name)
    txn(node, [put("2", {"n": 2})])
    tap.drain()
    checks.equal([(letter["id"], letter["key"]) for letter in node.dead_letters("tap")],
                 [(ids[1], "2")], "one dead letter")
    node.must("connector", "retry", "tap")
    [event] = tap.batch()
    checks.equal([event["data"][name] for name in ("op", "retry_of", "key", "current")],
                 ["retry", ids[1], "2", {"value": {"n": 2}}], "a retry has the current value")
    tap.say(reject=event["id"], reason="again")
    checks.that(wait(lambda: [x["reason"] for x in node.dead_letters("tap")] == ["again"]),
                "a rejected retry keeps one letter")
    node.must("connector", "retry", "tap")
    tap.until(op="retry")
    checks.that(wait(lambda: not node.dead_letters("tap")), "a delivered retry removes it")
    txn(node, [put("4", {"n": 1})])
    for line in ({"ack": "unknown"}, {"ack": 1}, {"reject": "unknown", "reason": ""}):
        checks.equal(ops(tap.batch()), [("put", "4")], "a wrong answer loses nothing")
        tap.say(**line)
        node.wait_state("tap", "failed")
        node.must("connector", "restart", "tap")
        tap.attach()


def node_events(checks, place):
    node, tap = started(place, "events", events="member, guard", collections="none")
    node.must("collection", "s", "c", "--type", "register", "--guard", "2")
    txn(node, [put(key, 1) for key in "abcde"])
    other = place.node("visitor", space=None).join(node).start()
    tap.until(op="member", message="alive", device=other.must("id").one()["id"])
    converged([node, other], "s", WAIT_SECONDS)
    txn(other, [{"op": "del", "collection": "c", "key": key} for key in "abcde"], "--mass")
    data = next(e["data"] for e in tap.until(op="guard") if e["type"] == "meshsync.guard")
    checks.equal((data["collection"], data["deleted"], data["node"]),
                 ("c", 5, node.must("id").one()["id"]), "a guard event")


def alarm(checks, place):
    node, tap = started(place, "alarm", events="alarm")
    other = place.node("rival", space=None).join(node).start()
    converged([node, other], "s", WAIT_SECONDS)
    other.stop()
    node.must("collection", "s", "disputed", "--type", "register")
    other.must("collection", "s", "disputed", "--type", "counter")
    other.start()
    event = tap.until(op="alarm")[0]
    checks.that(event["type"] == "meshsync.alarm" and "disputed" in event["data"]["message"],
                "an alarm is sent, and no other node event", event)


def three_writers(checks, place):
    draw = random.Random(SEED)
    nodes = [place.node("writer0").start()]
    nodes += [place.node(f"writer{i}", space=None).join(nodes[0]).start() for i in (1, 2)]
    txn(nodes[0], [put("0", 0)])
    converged(nodes, "s", WAIT_SECONDS)
    taps = [Tap(node) for node in nodes]
    for tap in taps:
        tap.node.must("reload")
        tap.attach().until(op="reset.end")
        caught_up(tap.node)

    def write():
        for node in draw.sample(nodes, 3):
            txn(node, [put(str(key), draw.random()) if draw.random() < 0.6
                       else {"op": "del", "collection": "c", "key": str(key)}
                       for key in draw.sample(range(60), 25)])
    seen = [set(), set(), set()]
    for _ in range(30 if SOAK else 2):
        for node in nodes:
            node.kill()
            txn(node, [put("offline", draw.random())])  # No later write resolves this conflict.
        write()
        for tap in taps:
            tap.start()
        write()
        checks.that(converged(nodes, "s", WAIT_SECONDS), "the nodes converge")
        for tap, ids in zip(taps, seen, strict=True):
            ids.update(event["id"] for event in tap.drain())
            checks.equal(tap.table(), exported(tap.node), "the replica equals export")
    checks.that(seen[0] == seen[1] == seen[2], "every node gives the same ids")
    checks.that(nodes[0].json("conflicts", "s").lines(), "the writes were concurrent")


def stalled(checks, place):
    count = 1_000_000 if SOAK else 60_000
    plain = os.environ.get("MESHSYNC_FLAVOUR", "plain") == "plain"
    tap = Tap(node := place.node("stalled"))
    txn(node, [put(str(i), "x" * 500) for i in range(2000)])

    def memory():
        return int(re.search(r"RssAnon:\s*(\d+)",
                             Path(f"/proc/{node.process.pid}/status").read_text())[1]) << 10

    def holds_no_snapshot():
        return wait(lambda: node.must("status").one()["stats"]["snapshot_oldest_ms"] == 0)
    tap.start().line()
    checks.that(holds_no_snapshot(), "a stalled reset holds no snapshot")
    tap.until(op="reset.end")
    stop(node)
    txn(node, [put(str(i), "x" * 500) for i in range(2000)])
    tap.start().line()
    checks.that(holds_no_snapshot(), "nor does a stalled feed")
    before = memory()
    node.stop()
    for _ in range(count // 10_000 if plain else 1):
        txn(node, [put(str(i), i) for i in range(10_000)])
    tap.start().line()
    time.sleep(1)  # Time to buffer the backlog, which the sink must not do.
    checks.that(not plain or memory() < before + (4 << 20), "a backlog takes no memory")
    for _ in range(count // 10_000 if plain else 1):
        tap.until(key="9999")
    checks.that(not plain or memory() < before + WINDOW, "nor does sending it", memory() - before)


def saved_cursors(checks, place):
    # The filter is saved with the cursor, so each save here weighs as much as hundreds.
    node, tap = started(place, "saves",
                        collections=" ".join(["c", *(f"{i:060}" for i in range(4000))]))
    sizes = []
    for i in range(300 if SOAK else 30):
        txn(node, [put(str(i), 1)])
        checks.equal(ops(tap.settle(tap.batch())), [("put", str(i))], "the cursor survives")
        tap.attach()
        sizes.append(node.must("status").one()["stats"]["store_used_bytes"])
    checks.that(2 << 20 < max(sizes) < 8 << 20, "10 MB of saves reuse disk space", sizes)


def test(checks):
    with Place("sink") as place:
        drivers = {name: SOURCE.replace("NAME", name) for name in ("tap", "tap2")}
        for name, text in {**drivers, "relay": RELAY, "idle": IDLE}.items():
            os.chmod(place.write(name, text), 0o755)
        concurrently(checks, [hidden_changes_and_crash, revocation_in_crash, alarm,
                              three_writers, stalled, revocation, installed_snapshot, values,
                              large_values, window, start_now, filters, interrupted_reset, gaps,
                              expiry_undo_erasure, loops, rejects, node_events, saved_cursors,
                              revocation_ahead, timestamps, quarantined, source_listed_first,
                              changed_columns, full_letters],
                     place, workers=6)


main(test)
