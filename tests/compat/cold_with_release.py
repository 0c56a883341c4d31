#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A released meshnode hands files over to a hub with a cold tier, and reads them back through it.
The hub returns to 0.3 only after it has left the tier, and to later releases with it.
usage: cold_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "cold"))
from cold_kit import BUDGET_BYTES, Tier, do, s3_server  # noqa: E402
from support import MESHNODE, main  # noqa: E402


def take_turns(tier, release):
    """Each release reads the objects and the index that the other has written."""
    released = os.path.join(releases.built(release, "build/meshnode-s3"), "meshnode")
    for turn, program in enumerate((released, MESHNODE, released)):
        tier.hub.program = program
        tier.start()
        tier.reads(tier.hub, f"in turn {turn}")
        tier.put(tier.hub, f"turn-{turn}", 300_000)
        tier.evict()
        do(tier.hub, "content", "verify", "s")
        tier.hub.stop()


def return_to_0_3(tier, old):
    hub = tier.hub
    tier.fails(hub.json("migrate", "0.3"), "--cold-tier off", "a migration is refused")
    hub.program = old.program
    tier.fails(hub.json("content", "clean", "s"), "E_STORE_VERSION", "a rollback is refused")
    hub.program = MESHNODE
    tier.reads(hub, "after the rollback is undone")

    tier.start(peers=[old.address()])
    do(old, "content", "want", "s", "all")
    do(hub, "content", "want", "s", "ask", "--until", "1")
    tier.eventually(lambda: do(hub, "content", "clean", "s", "--cache", "--replaced")
                    and tier.cold()["objects"] == 0, "the tier is emptied")
    hub.stop()
    do(hub, "init", "--cold-tier", "off")
    do(hub, "content", "want", "s", "all")
    tier.put(hub, "never-uploaded", 5000)
    do(hub, "migrate", "0.3")
    tier.fails(hub.json("init", "--cold-tier", tier.url), "migrate 0.4", "the format stays")
    hub.program = old.program
    assert hub.start(peers=[old.address()], extra=["--content-bytes-max", str(8 * BUDGET_BYTES)])
    do(hub, "wait", "s", "--content")
    tier.reads(hub, "after the rollback")
    hub.stop()

    hub.program = MESHNODE
    do(hub, "migrate", "0.5")
    old.stop()
    tier.start()
    tier.checks.equal(tier.evict()["count"], 3, "a tier can be attached again")
    tier.reads(hub, "from the second tier")


def test(checks):
    with s3_server() as server, Tier.open(checks, server, "released") as tier:
        hub, old = tier.hub, tier.place.node("old")
        old.program = releases.meshnode(sys.argv[1])
        do(old, "space", "join", do(hub, "space", "invite", "s")["ticket"])
        do(old, "content", "want", "s", "ask", "--until", "1")
        tier.start()
        assert old.start(peers=[hub.address()])
        do(old, "wait", "s", "--peers", "1")
        tier.put(old, "large", 2 * BUDGET_BYTES)
        tier.put(old, "small", 5000)
        tier.eventually(lambda: tier.cold()["count"] == 2, "the hub uploads the files")
        tier.eventually(lambda: do(old, "content", "info", "s")["handover"] == 0, "and confirms")
        tier.evict()
        do(old, "content", "clean", "s", "--cache")
        tier.reads(old, "on the release")
        checks.that(tier.metric("cold_downloaded_bytes_total") >= 2 * BUDGET_BYTES, "cold reads")

        hub.stop()
        if sys.argv[1] == "0.3":
            return_to_0_3(tier, old)
        else:
            old.stop()
            take_turns(tier, sys.argv[1])


main(test)
