#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shows that a source changes only its own collections, that one collection's problem leaves the
others running, and that 'connector check' and 'connector skip' do what they say."""

import json
import sys
import tarfile
from pathlib import Path

from harness import ROOT, WAIT_SECONDS, Node, Place, concurrently, main, section, wait
from puppet import Puppet
from test_engine import SHAPES, Scene
from test_source import Source, declare, op, put

REFILLS = {"refills": True}
TEAM = {"k": "team"}


def clear(name):
    return {"op": "clear", "collection": name}


def fill(node, name):
    node.must("collection", "s", name, "--type", "register")
    node.must("put", "s", name, "k", "team")


def warnings(node):
    return {one["id"] for one in node.connector("in").get("warnings", ())}


def again(source, command="restart"):
    source.node.must("connector", command, "in")
    return source.accept()


def give(source, names):
    source.node.configure(section("source", "in", source.settings, owns=names)).must("reload")
    return source.accept()


def foreign(checks, place):
    source = Source(place, "foreign")
    node = source.node
    fill(node, "c")
    for line in (put("k", 1), op("del", "k"), clear("c"), {"snapshot": ["c"]},
                 declare("c", a="i8")):
        checks.that("'owns'" in source.fails(line, source.end()), f"{line} is refused")
    checks.equal(node.values("c"), TEAM, "the collection is untouched")

    node.must("collection", "s", "prepared", "--type", "register")
    source.commit(put("a", 1, "prepared"), put("k", 1, "own"), put("k", 1, "dropped"))
    node.must("collection", "s", "dropped", "--drop")
    for name in ("prepared", "own", "dropped"):
        fill(node, name)
    checks.that("other writers" in source.fails(put("k", 2, "dropped"), source.end()),
                "a drop ends a claim")
    checks.that("other writers" in source.fails(clear("prepared"), source.end()),
                "a prepared collection is only shared")
    source.commit({"snapshot": ["own"]})
    checks.equal(node.values("own"), {}, "a snapshot repairs the source's own collection")
    give(source, "x, c")
    source.commit({"snapshot": ["c"]}, put("a", 1))
    checks.equal(node.values("c"), {"a": 1}, "and one that it was given")

    node.configure(section("source", "other", source.settings)).must("reload")
    source.accept()
    source.send(put("k", 1, "own"), source.end())
    checks.that("source/in" in node.wait_state("other", "failed")["error"], "a second source")


def paused(checks, place):
    source = Source(place, "paused")
    node = source.node
    fill(node, "labels")
    node.must("collection", "s", "empty", "--type", "register")
    guarded = ["cleared", "swept", "deleted", "retyped"]
    source.commit(REFILLS, {"snapshot": ["labels", "empty", *guarded]}, declare("labels", a="i8"),
                  declare("retyped", a="i8"),
                  *(put(str(i), {"a": i}, name) for i in range(9)
                    for name in ("labels", "empty", *guarded)))
    for name in guarded:
        node.must("collection", "s", name, "--guard", "2")
    source.commit(clear("cleared"), put("new", 1, "cleared"), source.end(),
                  *(op("del", str(i), "deleted") for i in range(9)), source.end(),
                  {"snapshot": ["swept", "retyped"]}, declare("retyped", a="str"), source.end(),
                  put("k", 1))
    node.restart()
    checks.equal(source.accept(), source.position, "a restart continues")
    source.commit(REFILLS, put("k", 2), put("k", 2, "labels"), put("k", 2, "swept"))
    node.must("connector", "discard", "in")
    checks.equal([len(node.values(name)) for name in guarded], [9] * 4, "the guards hold")
    checks.equal((node.values("labels"), node.values("empty"), source.get("k")), (TEAM, {}, 2),
                 "only the other collection goes on")
    checks.equal(warnings(node), {f"paused/{name}" for name in ("labels", "empty", *guarded)},
                 "each pause is reported")
    node.must("collection", "s", "swept", "--guard", "off")
    checks.equal(again(source), None, "a lifted guard causes a resync")
    source.commit(REFILLS, {"snapshot": ["swept", "labels"]})
    checks.equal((node.values("swept"), warnings(node)), ({}, {"paused/labels"}), "which refills")
    checks.equal(give(source, "*"), None, "as does a collection that is given")


def offline_peer(checks, place):
    source = Source(place, "online")
    node = source.node
    peer = place.node("offline", None).join(node).start()
    source.commit(put("k", 1, "first"))
    assert wait(lambda: peer.values("first"))
    peer.stop()
    fill(peer, "before")
    source.commit(*(put("a", 1, name) for name in ("before", "after")), put("k", 1, "after"),
                  {"declare": "empty"})
    fill(peer, "after")
    peer.start()
    assert wait(lambda: source.get("k", "after") == "team" and peer.values("before").get("a"))
    for name in ("before", "after"):
        source.commit(put("a", 2, name))
        for line in (put("k", 2, name), {"snapshot": [name]}):
            checks.that("'owns'" in source.fails(line, source.end()), f"{line} is refused")
        checks.equal(node.values(name), {"a": 2, **TEAM}, "the peer's data stays")
    node.stop()
    peer.must("put", "s", "first", "k", "edited")
    peer.configure(section("source", "in", source.settings)).must("reload")
    source.accept()
    source.commit({"snapshot": ["first", "empty"]})
    checks.equal(peer.values("first"), {}, "the claims hold on another node")


def kept_claims(checks, place):
    """Release 0.3 filled "old" and declared "void". After a compaction, 0.4 created "new", and
    paused "labels". Each collection but "void" has a key that the team wrote."""
    with tarfile.open(f"{ROOT}/tests/vectors/store-claims.tar.gz") as archive:
        archive.extractall(place.folder)
    driver = Puppet(place.path("claims.sock"), WAIT_SECONDS)
    node = Node(place, "claims").configure(section("source", "in", driver.settings))
    place.nodes.append(node)
    node.start()
    checks.equal((driver.accept(), driver.hello["kept"], warnings(node)),
                 (2, {"n": 1}, {"gap", "paused/labels"}), "the stored state")
    names = ["old", "void", "new", "labels"]
    driver.send(REFILLS, {"snapshot": names}, *(put("a", 2, name) for name in names), {"commit": 3})
    checks.equal((driver.receive(), [node.values(name) for name in names]),
                 ({"ack": 3}, [{"a": 2}] * 3 + [TEAM]), "the stored claims")


def clearing(checks, place):
    source = Source(place, "clearing")
    node = source.node
    source.commit(put("a", 1), op("incr", "a", "n"), op("mset", "a", "m", field=["f"], value=1))
    source.commit(put("b", 1), clear("c"), put("c", 1), clear("n"), clear("m"), clear("none"))
    checks.equal([node.values(name) for name in "cnm"], [{"c": 1}, {}, {}], "a clear is in order")
    checks.equal(source.history("a")[0]["version"], source.history("c")[0]["version"], "and atomic")
    source.commit(*(put(f"{i:0400}", 1) for i in range(5500)))
    node.must("collection", "s", "c", "--guard", "10", "90")
    lines = [op("incr", "a", "n"), clear("c"), put("z", 1)]
    checks.that("guard" in source.fails(*lines, source.end()), "a guard refuses a large clear")
    checks.equal(source.get("0" * 400), 1, "before its first part")
    node.must("collection", "s", "c", "--guard", "off")
    source.commit(*lines)
    checks.equal((node.values("c"), source.get("a", "n")), ({"z": 1}, 1), "a clear in parts")


def pieces(checks, place):
    source = Source(place, "pieces")
    node = source.node
    source.send(declare("t", a="i4"), *(put(key, 1) for key in "abc"),
                {**source.end(), "keep": {"n": 1}})
    source.commit({"snapshot": ["c"]}, put("a", 2), {"commit": 0, "partial": True, "more": True},
                  put("k", 1, "other"))
    checks.equal(node.values("c"), {"a": 2, "b": 1, "c": 1}, "a piece deletes nothing")
    node.must("tag", "s", "early")
    source.commit({"snapshot": ["c"], "more": True}, put("b", 2), {"commit": 0, "keep": {"n": 2}})
    checks.equal(node.values("c"), {"a": 2, "b": 2}, "the last piece does")
    checks.that("continue" in source.fails({"snapshot": ["c"], "more": True}), "a stray piece")
    checks.that("keep" in source.fails({"commit": 0, "keep": 1}), "a state is an object")
    node.must("undo", "s", "--to", "early")
    again(source, "resync")
    checks.equal((source.hello["kept"], source.hello["tables"]), ({"n": 2}, {"t": {"a": "i4"}}),
                 "the state outlasts an undo and a resync")


def lasting_warnings(checks, place):
    source = Source(place, "warned")
    node = source.node
    source.commit({"warning": "gap", "text": "lost 3", "remedy": "look"},
                  {"warning": "brief", "text": "x"}, {"warning": "brief"})
    node.kill()
    checks.equal(warnings(node), {"gap"}, "a warning outlasts a crash")
    node.start()
    source.accept()
    Scene(checks, place).finds(node, "connector-warning", says="lost 3; look")
    checks.that("malformed" in source.fails({"warning": 1}), "a malformed warning")
    node.must("connector", "discard", "in")
    checks.equal(warnings(node), set(), "an operator discards it")


def erasure_while_rejecting(checks, place):
    source = Source(place, "rejecting")
    source.commit(put("k", 1))
    source.commit(*({"reject": str(i), "reason": "no"} for i in range(100)))
    source.node.must("erase", "s", "c", "k")
    source.commit()
    source.commit()
    checks.equal(source.node.connector("in")["state"], "rejecting", "an erasure hides no problem")


def skip_source(checks, place):
    source = Source(place, "skipping")
    node = source.node
    fill(node, "labels")
    source.commit(put("k", 0))
    checks.that(node.json("connector", "skip", "in").code != 0, "nothing to skip")
    for bad in ([put("new", 1, "labels")], [b"nonsense"], [{"snapshot": ["labels"]}],
                [{"declare": "c", "type": "set"}]):
        first = source.position
        stream = [[*lines, source.end()]
                  for lines in ([op("incr", "n", "n")], bad, [op("incr", "n", "n")])]
        source.send(*(line for lines in stream for line in lines))
        node.wait_state("in", "failed")
        node.must("connector", "skip", "in")
        for _ in range(2):
            source.send(*(line for lines in stream[source.accept() - first:] for line in lines))
        source.commit()
    checks.equal((source.get("n", "n"), node.values("labels"), len(source.letters()),
                  warnings(node)), (8, TEAM, 4, {"skipped"}), "only refused ones are skipped")
    give(source, "labels")
    node.must("connector", "retry", "in")
    checks.that(wait(lambda: source.get("new", "labels")), "a skipped operation can be retried")


def skip_sink(checks, place):
    sink = Puppet(place.path("sink.sock"), WAIT_SECONDS)
    node = place.node("sink").configure(section("sink", "out", sink.settings, start="now")).start()
    sink.accept()
    checks.that(node.json("connector", "skip", "out").code != 0, "nothing to skip")
    fill(node, "c")
    node.must("put", "s", "c", "next", "x")
    assert sink.receive()["subject"] == "c/k"
    sink.exit(2)
    node.wait_state("out", "failed")
    node.must("connector", "skip", "out")
    for _ in range(2):
        sink.accept()
        checks.equal(sink.receive()["subject"], "c/next", "the sink goes on, also after a crash")
        node.restart()
    checks.equal([one["key"] for one in node.dead_letters("out")], ["k"], "the event is a letter")


def check(checks, place):
    node = place.node("checked")
    for name in ("c", "labels"):
        fill(node, name)
    driver = Path(place.path("reporter"))
    driver.write_text(f"#!{sys.executable} -S\nimport json\nhello = json.loads(input())\n"
                      "assert hello['check']\nif hello.get('inspect'):\n"
                      "    print(open(hello['name']).read())\n")
    driver.chmod(0o755)
    done = {"inspected": True}
    outputs = {"good": [{"finding": "copy", "subject": name} for name in ("new", "c")] + [done],
               "second": [{"finding": "copy", "subject": "new"}, done],
               "taken": [{"finding": "copy", "subject": "labels"}, done],
               "unset": [{"finding": "problem", "subject": "x", "remedy": "set x"}, done],
               "old": [], "eager": [put("k", 1), {"commit": 1}, done]}
    for name, lines in outputs.items():
        Path(place.path(name)).write_text("\n".join(map(json.dumps, lines)))
    trigger = section("sink", "run", driver="exec", command=sys.executable, collections="c, typo")
    config = Path(place.path("planned.conf"))
    config.write_text(trigger + section("source", "lost", driver="schedule", every="1h", space="no")
                      + "".join(section("source", name, driver=driver, owns="c")
                                for name in outputs))
    expected = {"run": (True, "copy exclude warning note"), "lost": (False, "problem copy"),
                "good": (True, "copy overwrite copy"), "taken": (False, "problem"),
                "second": (False, "problem copy"),
                "unset": (False, "problem"), "old": (False, "unknown"), "eager": (False, "unknown")}
    for running in (False, True):
        if running:
            node.configure(trigger).start()
        before = node.must("digest", "s").lines()
        answer = node.json("connector", "check", "--config", config, seconds=WAIT_SECONDS)
        found = {line["connector"].split("/")[1]:
                 (line["ok"], " ".join(one["finding"] for one in line["findings"]))
                 for line in answer.lines()}
        checks.equal((answer.code, found), (1, expected), "the findings")
        checks.equal(node.must("digest", "s").lines(), before, "nothing is written")
    checks.equal(SHAPES.wrong("connector-check", node.must("connector", "check").one()), "",
                 "a running node checks its own settings")
    checks.that("remedy: set x" in node.run("connector", "check", "unset", "--config", config).out,
                "the text has the remedy")
    checks.equal(node.run("connector", "check", "nobody").code, 1, "an unknown name")


def test(checks):
    with Place("ownership") as place:
        concurrently(checks, [foreign, paused, offline_peer, clearing, pieces, lasting_warnings,
                              skip_source, skip_sink, check, kept_claims, erasure_while_rejecting],
                     place)


if __name__ == "__main__":
    main(test)
