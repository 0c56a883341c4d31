#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the rules of release 0.3 keep their meaning, and that it converges with new ones.

usage: dialects_with_release.py RELEASE"""

import json
import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from devices import do, found, ticket  # noqa: E402
from support import Place, converged, main  # noqa: E402

RULES = {"required": ["n"], "properties": {"n": {"type": ["number", "null"], "minimum": 0}}}
ROWS = {"extra": {"n": 1, "m": 1}, "good": {"n": 1}, "low": {"n": -1}, "null": {"n": None}}


def test(checks):
    def shows(node, *at):
        return [line["key"] for line in node.json("scan", "s", *at).lines()]

    with Place("dialects") as place:
        nodes = old, hub, new = place.node("old"), place.node("hub"), place.node("new")
        hub.program = releases.meshnode(releases.BRIDGE)
        old.program = releases.meshnode(sys.argv[1])
        found(old)
        old.start()
        for key, row in ROWS.items():
            do(old, "put", "s", "r", key, "--json-value", json.dumps(row))
        do(old, "rules", "s", "r", "-", "--force", data=json.dumps(RULES))
        do(old, "tag", "s", "v1")
        for node, inviter in ((hub, old), (new, hub)):
            do(node, "space", "join", ticket(inviter))
            node.start()
        checks.that(converged(nodes, "s"), "the node has joined")
        do(new, "branch", "s", "r", "copy")
        do(new, "rules", "s", "r", "-", data=json.dumps(RULES, indent=1))
        checks.equal(shows(new, "r"), ["extra", "good"], "the same rules, set again")
        do(new, "rules", "s", "r", "-", data=new.run("rules", "s", "r").out)
        checks.equal(shows(new, "r"), ["extra", "good"], "rules that were read and set again")
        do(new, "rules", "s", "r", "-", "--force",
           data=json.dumps({**RULES, "additionalProperties": False}))
        checks.that(converged(nodes, "s"), "the release stores the new keywords")
        do(old, "put", "s", "r", "extra", "--json-value", '{"n": 2, "m": 2}')
        do(new, "put", "s", "r", "null", "--json-value", '{"n": null}')
        checks.that(converged(nodes, "s"), "each stores what it would refuse")
        checks.equal(shows(new, "r"), ["good", "null"], "the new meaning")
        for node, *at in ((old, "r"), (new, "r", "--at", "v1"), (new, "copy")):
            checks.equal(shows(node, *at), ["extra", "good"], f"the old meaning: {at}")
        checks.that(new.run("put", "s", "copy", "k", "--json-value", '{"n": null}').code == 5,
                    "the branch has the old rules")


if __name__ == "__main__":
    main(test)
