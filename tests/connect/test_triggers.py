#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Triggers fire for tags and at local times, and find their node. Settings that would select
nothing either work or are reported."""

import datetime
import json
import os
import zoneinfo
from pathlib import Path

from broker_cases import Driver
from harness import MESHNODE, Place, concurrently, main, section, wait
from sink_support import RELAY, Tap, put, txn


def targets(events):
    return [(event["data"].get("tag", event["type"]), event["data"].get("target"))
            for event in events]


def tags(checks, place):
    node = place.node("tags")
    txn(node, [put("k", 1)])
    for name in ("other", "v1", "v10", "vé"):
        node.must("tag", "s", name)
    tap = Tap(node, tags="v*, prod").start()
    events = tap.until(op="reset.end")
    checks.equal(targets(events[1:-1]), [("v1", "v1"), ("v10", "v10"), ("vé", "vé")], "a reset")
    checks.equal([events[-1]["data"][key] for key in ("all", "collections")], [False, []],
                 "covers no collection")
    txn(node, [put("k", 2)])
    node.must("tag", "s", "staging", "--as", "v10")
    node.must("tag", "s", "prod", "--as", "staging")
    events = tap.batch()
    checks.equal(targets(events), [("prod", "v10")], "only a selected name has an event")
    checks.that(events[0]["type"] == "meshsync.tag" and
                not {"collection", "key", "current"} & set(events[0]["data"]), "it is not data")
    node.kill()
    checks.equal(tap.start().batch(), events, "a crash repeats it")
    tap.say(reject=events[0]["id"], reason="no")
    wait(lambda: node.dead_letters("tap"))
    node.must("tag", "s", "staging", "--as", "vé")
    checks.equal(node.run("connector", "retry", "tap").out,
                 "retrying the dead letters of sink/tap\n", "retry")
    checks.equal(targets(tap.until(op="tag")), [("prod", "vé")], "sends the present target")
    checks.that(wait(lambda: not node.dead_letters("tap")), "and deletes the letter")
    node.must("tag", "s", "v1", "--delete")
    checks.equal(targets(tap.until(op="tag")), [("v1", None)], "a deleted tag")
    tap.configure(tags="v*, prod", collections="*")
    node.must("reload")
    checks.equal([name for name, _ in targets(tap.attach().until(op="reset.end"))][1:-1],
                 ["meshsync.snapshot", "prod", "v10", "vé"], "* adds all collections")


def program_reads_a_peers_tag(checks, place):
    writer = place.node("writer").start()
    place.write("read.sh", f"'{os.path.abspath(MESHNODE)}' get s c k --at v1 > read")
    result = Path(place.write("read", ""))
    place.node("reader", space=None).join(writer).configure(
        section("sink", "x", driver="exec", tags="v1", command="sh read.sh")).start()
    txn(writer, [put("k", "tagged")])
    writer.must("tag", "s", "v1")
    checks.that(wait(lambda: result.read_text() == "tagged\n"), "meshnode needs no -d")


def program_sees_the_folder(checks, place):
    theirs, ours = Path(place.path("theirs")), Path(place.path("ours"))
    writer = place.node("sharer")
    writer.must("folder", "add", "s", theirs, "--collection", "files")
    writer.start()
    seen = Path(place.write("seen", ""))
    node = place.node("trainer", space=None).join(writer).start()
    node.must("folder", "add", "s", ours, "--collection", "files")

    def publish(text):
        (theirs / "data").write_text(text)
        writer.must("folder", "sync", "s")

    publish("1\n")
    wait(lambda: (ours / "data").exists())
    node.configure(section("sink", "x", driver="exec", collections="files", start="now",
                           command="sh -c 'cat ours/data >> seen; echo run >> seen'"))
    node.must("reload")
    wait(lambda: node.connector("x")["state"] == "running")
    ours.rename(away := ours.with_name("unmounted"))
    publish("2\n")
    wait(lambda: seen.read_text() or node.connector("x")["state"] == "waiting")
    checks.that('the folder of "files" is behind' in (node.connector("x").get("error") or ""),
                "a missing directory holds the trigger up", node.connector("x"))
    away.rename(ours)
    wait(lambda: "run" in seen.read_text())
    checks.equal(seen.read_text(), "2\nrun\n", "the program reads the new file")
    with open(ours / "log", "w", buffering=1) as log:
        publish("3\n")
        checks.that(wait(lambda: print("more", file=log) or "3" in seen.read_text()),
                    "a growing local file does not hold it up")


def debounce(checks, place):
    def sink(delay):
        return section("sink", "x", driver="exec", command="sh -c 'cat >> runs'", debounce=delay)

    runs = Path(place.write("runs", ""))
    node = place.node("debounce").configure(sink("1h")).start()
    txn(node, [put(f"{i:03}", "\1" * 10_000) for i in range(150)])  # More than the sink's window.
    checks.that(wait(lambda: node.connector("x")["processed"] == 149), "the last event waits")
    node.stop()
    node.configure(sink("50ms")).start()
    wait(lambda: node.connector("x")["processed"])
    txn(node, [put("later", 1)])
    wait(lambda: node.connector("x")["processed"] == 2)
    checks.equal([json.loads(line)["data"]["key"] for line in runs.read_text().splitlines()],
                 ["149", "later"], "each series has one run, even across a restart")


def scripts(checks, place):
    for text, words in (("#!/bin/sh\r\n", "Windows"), ("\ufeff#!/bin/sh\n", "byte order mark"),
                        ("true\n", "#!/bin/sh"), ("#! /no/python -u\n", "interpreter")):
        os.chmod(path := place.write("script", text), 0o755)
        settings = {"driver": "exec", "command": path}
        Driver(place, "sink", settings, check=True).fails(checks, 2, words)


def mistakes(checks, place):
    node = place.node("mistakes")
    clock = section("source", "x", driver="schedule", every="36500d")
    sink = section("sink", "x", driver="exec", command="true")
    for text, words in ((clock + sink, "rename the sink"), (sink + "prefix = #", "quote a value"),
                        (sink + "  --more", "only a list"), (clock + "timezone = Berlin", "tzdata"),
                        (clock.replace("36500d", "1h") + "timezone = UTC", "whole days")):
        answer = node.configure(text).run("config", "check", node.config)
        checks.that(answer.code == 2 and words in answer.err, words, answer)
    os.chmod(place.write("echo", "#!/bin/sh\nhead -1 > hello"), 0o755)
    node.configure(section("source", "x", driver="./echo", collections='a b, "c d"\n  e',
                           brokers="h:1,\n  h:2\nbrokers = h:3"))
    node.must("config", "check", node.config)
    checks.equal(json.loads(Path(place.path("hello")).read_text())["settings"],
                 {"collections": "a, b, c d, e", "brokers": "h:1, h:2, h:3"}, "a driver's lists")
    node.configure(clock, sink + "bridge = yes\ncollections = c, typo").start()
    txn(node, [put("k", 1)])
    checks.equal([line for line in node.run("status").out.split("\n") if "note:" in line],
                 ["  note: skips what source/x writes",
                  "  note: there is no collection 'typo' yet"], "status explains a silent sink")


def time_zones(checks, place):
    def last_tick(**settings):
        with Driver(place, "source", {"driver": "schedule", **settings}, 0) as source:
            source.commit(ack=False)
            return source.position / 1000

    for name, days in (("Europe/Berlin", ("2024-03-31", "2024-10-27")),
                       ("America/New_York", ("2024-03-10", "2024-11-03")),
                       ("Pacific/Auckland", ("2024-04-07", "2024-09-29"))):
        zone = zoneinfo.ZoneInfo(name)
        for text in (f"{day}T0{hour}:30+00:00" for day in days for hour in (1, 2, 3)):
            local = datetime.datetime.fromisoformat(text)
            checks.equal(last_tick(every="36500d", offset=f"{local.timestamp()}s", timezone=name),
                         local.replace(tzinfo=zone).timestamp(), f"{text[:16]} in {name}")
        today = datetime.datetime.now(zone).date()
        tick = datetime.datetime.fromtimestamp(last_tick(every="1d", timezone=name), zone)
        checks.that(tick.hour == 0 and today <= tick.date() <= datetime.datetime.now(zone).date(),
                    f"the last midnight in {name}", tick)


def test(checks):
    with Place("triggers") as place:
        os.chmod(place.write("relay", RELAY), 0o755)
        concurrently(checks, [tags, program_reads_a_peers_tag, program_sees_the_folder, debounce,
                              scripts, mistakes, time_zones], place)


main(test)
