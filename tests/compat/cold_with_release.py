#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A released meshnode hands files over to a hub with a cold tier, and reads them back through it.
usage: cold_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "cold"))
from cold_kit import BUDGET_BYTES, Tier, do, s3_server  # noqa: E402
from support import main  # noqa: E402


class OlderTier(Tier):
    def founder(self, *options):
        return super().founder("--version", 3, *options)  # The release cannot join a later one.


def test(checks):
    with s3_server() as server, OlderTier.open(checks, server, "released") as tier:
        hub, old = tier.hub, tier.place.node("old")
        old.program = releases.meshnode(sys.argv[1])
        do(old, "space", "join", do(hub, "space", "invite", "s")["ticket"])
        do(old, "content", "want", "s", "ask", "--until", "1")
        tier.back_up()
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


main(test)
