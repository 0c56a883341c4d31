#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests on running nodes that `status` shows the download of a signed snapshot, that the download
continues after a crash, and that an offline node syncs through an unknown read-only hub."""

import json
import random

from support import Place, converged, main, until

VALUES = 200
VALUES_PER_COMMIT = 10


def space_status(node):
    return node.json("status").one()["spaces"][0]


def overwrite(checks, node, seed):
    """Uses many commits, because a quota cannot stop a download in the middle of one."""
    draw = random.Random(seed)
    rows = [json.dumps({"key": f"k{i}", "value": draw.randbytes(1000).hex()}) + "\n"
            for i in range(VALUES)]
    codes = {node.run("import", "s", "c", "-", data="".join(rows[i:i + VALUES_PER_COMMIT])).code
             for i in range(0, VALUES, VALUES_PER_COMMIT)}
    checks.equal(codes, {0}, "the imports")


def compact(checks, node):
    node.run("put", "s", "c", "last", "value")
    checks.that(node.json("space", "compact", "s").one().get("changes"), "changes are discarded")


def join(checks, member, node, *options):
    ticket = member.run("space", "invite", "s", *options).out
    checks.equal(node.run("space", "join", "-", data=ticket).code, 0, "a node joins")


def progress(checks, founder, edge):
    """The daily quota stops the download halfway, whatever the speed of the machine."""
    checks.that(founder.start(extra=("--day-bytes", "70kB", "--rate", "100kB")), "the founder runs")
    join(checks, founder, edge)
    checks.that(edge.start(peers=[founder.address()]), "the newcomer runs")
    checks.that(until(lambda: founder.json("status").one()["stats"]["paused"] == 2, 60),
                "the founder uses up its quota")
    checks.that(until(lambda: space_status(edge).get("install", {}).get("bytes"), 60),
                "status shows the download")
    install = space_status(edge)["install"]
    checks.equal(install["state"], "downloading", "its state")
    checks.that(0 < install["bytes"] < install["total_bytes"], "its progress", install)
    checks.that("downloading a snapshot" in edge.run("status").out, "also as text")
    checks.that(edge.run("get", "s", "c", "k0").code != 0, "no value is visible yet")
    edge.kill()
    checks.that(space_status(edge)["install"]["bytes"] >= install["bytes"], "the rows are kept")
    founder.stop()
    checks.that(founder.start() and edge.start(peers=[founder.address()]), "both run again")
    checks.that(converged((founder, edge), "s", 60), "the newcomer finishes")
    checks.that("install" not in space_status(edge), "and status no longer shows the download")


def unknown_hub(checks, founder, edge, hub):
    edge.stop()
    for seed in (3, 4):
        overwrite(checks, founder, seed)
    checks.equal(founder.stop(), 0, "the founder stops")
    compact(checks, founder)
    checks.that(founder.start(), "and runs again")
    join(checks, founder, hub, "--role", "reader")
    checks.that(hub.start(peers=[founder.address()]), "the hub runs")
    checks.that(converged((founder, hub), "s", 60), "the hub catches up")
    checks.that(space_status(hub)["readable_ms"], "from a snapshot")
    wanted = founder.run("get", "s", "c", "k7").out
    founder.stop()
    checks.that(edge.start(peers=[hub.address()]), "the offline node returns")
    checks.that(converged((edge, hub), "s", 60), "and syncs through the hub")
    checks.equal(edge.run("get", "s", "c", "k7").out, wanted, "it has the founder's value")
    checks.equal(edge.run("verify", "s").code, 0, "and a sound store")


def test(checks):
    with Place("install") as place:
        founder, edge, hub = (place.node(name) for name in ("founder", "edge", "hub"))
        founder.run("space", "create", "s")
        founder.run("collection", "s", "c", "--type", "register")
        for seed in (1, 2):
            overwrite(checks, founder, seed)
        compact(checks, founder)
        progress(checks, founder, edge)
        unknown_hub(checks, founder, edge, hub)


if __name__ == "__main__":
    main(test)
