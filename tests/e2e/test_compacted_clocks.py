#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Another device's wrong clock changes neither lineage, retention nor reads by time. With --keep,
this build first writes the kept store of lineage records with ranks."""

import glob
import json
import os
import sys
import tarfile
import time
from pathlib import Path
from typing import Any

from support import MESHNODE, Answer, Checks, Place, command, main

KEPT = Path(__file__).resolve().parents[1] / "vectors" / "lineage-2.tar.xz"
# The inputs of each model, and the loads behind them.
SOURCES = {"early": ["raw", "first"], "plain": ["raw", "fast", "first"],
           "tagged": ["raw@v1", "fast", "first"], "token": ["raw@TOKEN", "second", "fast", "first"],
           "hasty": ["raw", "second", "fast", "first"],
           "corrected": ["raw", "third", "second", "fast", "first"],
           "tardy": ["raw", "slow", "fourth", "third", "second", "fast", "first"]}


class Device:
    """A node with a clock of its own, whose commands run one at a time."""

    def __init__(self, place: Place, name: str, program: str = MESHNODE) -> None:
        self.folder, self.program, self.clock = place.path(name), program, "+0"

    def run(self, line: str, data: str | None = None) -> Answer:
        [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        faked = {"LD_PRELOAD": f"{os.environ.get('LD_PRELOAD', '')} {library}", "NO_FAKE_STAT": "1",
                 "FAKETIME": self.clock, "FAKETIME_DONT_FAKE_MONOTONIC": "1",
                 "FAKETIME_FORCE_MONOTONIC_FIX": "0"}
        return command(self.folder, "--json", *line.split(), data=data, program=self.program,
                       env=os.environ | (faked if self.clock != "+0" else {}))

    def do(self, line: str, data: str | None = None) -> dict[str, Any]:
        answer = self.run(line, data)
        assert answer.code == 0, f"{self.folder}: {line}: {answer}"
        return answer.one()

    def sync(self) -> None:
        self.do("storage sync lab")

    def join(self, founder: Device) -> None:
        ticket = founder.do("space invite lab --role member")["ticket"]
        founder.sync()
        self.do("space join -", ticket)
        self.sync()

    def load(self, source: str) -> str:
        return str(self.do(f"put lab raw latest {source} --input {source}")["version"])

    def train(self, model: str, rows: str = "raw") -> None:
        self.do(f"put lab {model} weight 1 --input lab/{rows}")

    def inputs(self, query: str) -> list[str]:
        return [step["input"] + "?" * step["unknown_version"]
                for step in self.do(f"lineage lab {query}")["steps"]]


def found(place: Place, *models: str) -> tuple[Device, Device]:
    """Returns two members of a space with a storage, where future-dated changes apply at once."""
    owner, guest = Device(place, "owner"), Device(place, "guest")
    owner.do("space create lab")
    for name in "raw", *models:
        owner.do(f"collection lab {name} --type register")
    owner.do(f"storage add lab {place.path('disk')}")
    guest.join(owner)
    return owner, guest


def hand_over(source: Device, target: Device) -> None:
    source.sync()
    target.sync()


def pipeline(place: Place) -> tuple[Device, Device, dict[str, str]]:
    """Each load overwrites the last, so that a compaction discards it."""
    owner, guest = found(place, *SOURCES)
    owner.load("first")
    owner.train("early")
    hand_over(owner, guest)
    guest.clock = "+1y"
    tokens = {"fast": guest.load("fast")}
    hand_over(guest, owner)
    owner.train("plain")
    owner.do("tag lab v1")
    tokens["second"] = owner.load("second")
    owner.train("tagged", "raw@v1")
    hand_over(owner, guest)
    guest.train("hasty")
    guest.do("tag lab v2")
    hand_over(guest, owner)
    tokens["third"] = owner.load("third")
    owner.train("token", f"raw@{tokens['second']}")
    guest.clock = "+0"
    hand_over(owner, guest)
    guest.train("corrected")
    guest.do("tag lab v3")
    guest.load("fourth")
    hand_over(guest, owner)
    owner.clock = "-1y"
    owner.load("slow")
    owner.train("tardy")
    owner.clock = "+0"
    owner.load("last")
    owner.do("tag lab v4")
    hand_over(owner, guest)
    return owner, guest, tokens


def queries(tokens: dict[str, str]) -> list[str]:
    versions = ("v1", "v2", "v3", *tokens.values())
    return [*SOURCES, "raw --downstream", "fast --downstream", "third --downstream",
            *(f"raw {option}={version}" for option in ("--at", "--since") for version in versions)]


def answers(device: Device, asked: list[str]) -> dict[str, Any]:
    return {query: device.do(f"lineage lab {query}")["steps"] for query in asked}


def compare(checks: Checks, device: Device, wanted: dict[str, Any], when: str) -> None:
    for query, steps in answers(device, list(wanted)).items():
        checks.that(steps == wanted[query], f"{when}: {query}",
                    [[(step["collection"], step["input"], step["unknown_version"]) for step in one]
                     for one in (steps, wanted[query])])


def compacted_lineage(checks: Checks, place: Place) -> None:
    owner, guest, tokens = pipeline(place)
    before = answers(owner, queries(tokens))
    checks.equal({model: [step["input"].replace(tokens["second"], "TOKEN")
                          for step in before[model]] for model in SOURCES}, SOURCES, "the sources")
    for device in owner, guest:
        hand_over(owner, guest)  # The guest needs the owner's signed snapshot.
        checks.that(device.do("space compact lab")["changes"] > 0, "changes are discarded")
        compare(checks, device, before, "after a compaction")
    owner.do("storage compact lab")
    late = Device(place, "late")
    late.join(owner)
    compare(checks, late, before, "from a snapshot")
    checks.equal([late.do(f"lineage lab tardy {at}")["complete"] for at in ("", "--at v4")],
                 [False, True], "the newcomer lacks history, but not that of a tag")
    late.train("early")
    late.load("unseen")
    late.do("tag lab v5")
    late.do("space compact lab")
    checks.equal(late.inputs("early"), ["raw", "last", *SOURCES["tardy"][1:], "raw"],
                 "the newcomer's commits follow those that it never had")


def untagged_in_a_snapshot(checks: Checks, place: Place) -> None:
    """Nothing but timestamps orders these commits for a newcomer, or for those who read its tag."""
    owner, guest = found(place, "model")
    guest.clock = "+1y"
    guest.do("put lab raw live 1 --input fast")
    hand_over(guest, owner)
    owner.train("model")
    owner.load("discarded")
    owner.load("later")
    owner.do("space compact lab")
    checks.equal(owner.inputs("model"), ["raw", "fast"], "the log keeps its order")
    owner.do("storage compact lab")
    late = Device(place, "late")
    late.join(owner)
    checks.equal(late.inputs("model")[0], "raw?", "the newcomer says that it guesses")
    late.do("tag lab v1")
    checks.equal([late.inputs("model")[0], late.do("lineage lab model --at v1")["complete"]],
                 ["raw?", False], "its tag does not make the guess a fact")


def reads_by_time(checks: Checks, place: Place) -> None:
    owner, guest = found(place)
    hasty, start = Device(place, "hasty"), int(time.time())
    reader = Device(place, "reader")  # No commit of its own dates the future-dated one.
    for device in hasty, reader:
        device.join(owner)
    hasty.clock = "+1y"
    version = hasty.load("fast")
    hasty.sync()
    for day in 1, 3, 5:
        owner.clock = guest.clock = f"+{day}d"
        guest.sync()
        guest.load(f"day{day}")
        hand_over(guest, owner)
    owner.clock = reader.clock = "+6d"
    reader.sync()

    def at(day: int) -> str:
        return f"--at time:{(start + day * 86400) * 1000}"

    def read(day: int, device: Device = owner) -> object:
        answer = device.run(f"get lab raw latest {at(day)}")
        return answer.one().get("value") or answer.error().get("name")

    checks.equal([read(2, reader), read(4, reader)], ["day1", "day3"],
                 "a future-dated commit hides no others")
    before = owner.inputs(f"raw {at(4)}")
    checks.equal(before, ["day3", "day1", "fast"], "nor their lineage")
    owner.do("tag lab v1")
    owner.do("space compact lab --keep 4d")
    checks.equal([read(2), read(4), owner.run("get lab raw latest --at " + version).code],
                 ["day1", "day3", 5], "it neither stops the retention nor ends all history")
    owner.do("space compact lab")
    kept_from = owner.do("lineage lab raw")["compacted_ms"] / 1000 - start
    checks.equal([read(4), kept_from // 86400], ["MESHSYNC_E_FORGOTTEN", 6],
                 "history begins at the compaction, not in a year")
    checks.equal(owner.inputs(f"raw {at(4)}"), before, "a time has the same lineage")


def keep() -> None:
    with Place("lineage") as place, tarfile.open(KEPT, "w:xz") as archive:
        owner, _, tokens = pipeline(place)
        place.write("answers.json", json.dumps(answers(owner, queries(tokens))))
        owner.do("storage remove lab --force")
        owner.do("space compact lab")
        for name in "answers.json", "owner/data.mdb", "owner/identity.key":
            archive.add(place.path(name), name)


def kept(checks: Checks, place: Place) -> None:
    owner = Device(place, "owner")
    os.mkdir(owner.folder, 0o700)
    with tarfile.open(KEPT) as archive:
        archive.extractall(place.folder)
    compare(checks, owner, json.loads(Path(place.path("answers.json")).read_text()), "kept")


def test(checks: Checks) -> None:
    if "--keep" in sys.argv:
        keep()
    for case in compacted_lineage, untagged_in_a_snapshot, reads_by_time, kept:
        with Place("clocks") as place:
            case(checks, place)


if __name__ == "__main__":
    main(test)
