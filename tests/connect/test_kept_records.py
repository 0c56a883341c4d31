#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the source "in" continues on four nodes of release 0.4:

- "counted" was restored, and has read two increments again. Its bundle has the lost commits.
- "rekeyed" is the same, with the lost commits under another key, which `other-keys` lacks.
- "resumed" also has them under another key, and its record says where it resumed.
- "standby" has `met` the owner, whose record has a `patience_ms` of an hour."""

import tarfile
from pathlib import Path

from harness import ROOT, WAIT_SECONDS, Node, Place, main, section, wait
from puppet import Puppet
from support import Checks


def start(place: Place, node: Node, **more: str) -> Puppet:
    driver = Puppet(node.folder + ".sock", WAIT_SECONDS)
    place.nodes.append(node)
    node.configure(section("source", "in", driver.settings, **more)).start()
    return driver


def late_commits(checks: Checks, place: Place, name: str, alarm: str) -> Node:
    node = Node(place, name)
    node.must("bundle", "apply", node.folder + ".bundle")
    node.must("space", "caught-up", "s", "--assume")
    driver = start(place, node)
    checks.equal(driver.accept(), 3, f"the position of {name}")
    checks.that(wait(lambda: alarm in Path(node.log).read_text()), alarm)
    node.stop()
    return node


def test(checks: Checks) -> None:
    with Place("kept-records") as place:
        for number in (2, 3):
            with tarfile.open(f"{ROOT}/tests/vectors/store-connectors-{number}.tar.gz") as archive:
                archive.extractall(place.folder)
        resumed = late_commits(checks, place, "resumed", "increments count once")
        checks.equal(resumed.values("sums"), {"n": 111}, "the node subtracts its own repeats")
        counted = late_commits(checks, place, "counted", "increments count once")
        checks.equal(counted.values("sums"), {"n": 111}, "the repeated increments are subtracted")
        late_commits(checks, place, "rekeyed", "lost commits up to position 2 ")

        node = Node(place, "standby")
        owner = node.values("meshsync.connectors")["source/in"]["owner"]
        start(place, node, nodes=f"{owner}, {node.must('id').one()['id']}")
        # A starting node first waits 30 seconds for its peers.
        checks.that(wait(lambda: "failover is delayed" in str(node.connector("in")), 1),
                    "the standby has a route, and waits longer", node.connector("in"))


if __name__ == "__main__":
    main(test)
