#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shows that sources share a collection, and that none of them deletes the rows of another."""

from harness import WAIT_SECONDS, Node, Place, concurrently, main, section, wait
from puppet import Puppet
from support import Checks
from test_ownership import REFILLS, clear
from test_source import Source, op, patch, put


class Sensor(Source):
    def __init__(self, node: Node, name: str) -> None:
        Puppet.__init__(self, f"{node.folder}-{name}.sock", WAIT_SECONDS)
        self.node, self.name, self.position = node, name, 0

    def is_refused(self, *lines: object) -> bool:
        self.send(*lines, self.end())
        error = self.node.wait_state(self.name, "failed")["error"]
        self.node.must("connector", "restart", self.name)
        self.accept()
        return "'owns'" in error


def start(node: Node, *names: str) -> list[Sensor]:
    sensors = [Sensor(node, name) for name in names]
    node.configure(*(section("source", one.name, one.settings) for one in sensors))
    node.start()
    for one in sensors:
        one.accept()
    return sensors


def nothing_is_deleted(checks: Checks, north: Sensor, south: Sensor) -> None:
    for one in (north, south, north):
        one.commit(put(one.name, {"n": 1}), put(one.name + "-gone", 1), op("incr", "k", "n"),
                   op("mset", "k", "m", field=[one.name], value=1))
        one.commit(op("del", one.name + "-gone"))
        assert wait(lambda: all(north.node.values(x) == south.node.values(x) for x in "cnm"))
    for one, other in ((north, "south"), (south, "north")):
        for line in (op("del", other), patch("moved", {}, start=other), clear("c"),
                     {"snapshot": ["c"]}, op("del", "k", "n"), op("del", "k", "m"),
                     op("mdel", "k", "m", field=[other])):
            checks.that(one.is_refused(line), f"{one.name}: {line}")
    checks.equal((north.node.values("c"), north.get("k", "n")),
                 ({"north": {"n": 1}, "south": {"n": 1}}, 3), "the rows of both stay")


def one_node(checks: Checks, place: Place) -> None:
    north, south = start(place.node("one"), "north", "south")
    nothing_is_deleted(checks, north, south)
    checks.that(south.is_refused(put("north", 2)) and north.is_refused(put("south", 2)), "a clash")
    names = [f"race{i}" for i in range(10)]
    for one in (north, south):
        one.send(*(put(one.name, 1, name) for name in names), one.end())
    for one in (north, south):
        one.commit()
    checks.equal({len(north.node.values(name)) for name in names}, {2}, "both create them at once")
    north.commit(REFILLS, put("k", 1, "mirror"))
    checks.that(south.is_refused(put("new", 1, "mirror")), "a resync would delete the row")


def two_nodes(checks: Checks, place: Place) -> None:
    [north] = start(place.node("first"), "north")
    [south] = start(place.node("second", None).join(north.node), "south")
    nothing_is_deleted(checks, north, south)


def test(checks: Checks) -> None:
    with Place("sharing") as place:
        concurrently(checks, [one_node, two_nodes], place)


if __name__ == "__main__":
    main(test)
