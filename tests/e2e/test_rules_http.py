#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the HTTP API refuses and hides the values that break a collection's rules."""

import json

from cli_rules import BAD, GOOD, RULES
from devices import do
from http_support import JSON, Api, C
from support import Place, main


def test(checks):
    with Place("rules") as place:
        api = Api(checks, place)
        for name, shape in (("r", "type=register"), ("t", "columns=n:i8")):
            keys = f"{C}/{name}/keys"
            api.put(f"{C}/{name}?{shape}")
            api.put(f"{keys}/7", BAD, JSON)
            do(api.node, "rules", "s", name, "-", "--force", data=json.dumps(RULES))
            api.put(f"{keys}/1", GOOD, JSON)
            checks.that(b"minimum 0" in api.expect(400, "PUT", f"{keys}/8", BAD, JSON).body, "why")
            api.txn(400, {"op": "put", "collection": name, "key": "8", "value": {"n": -4}})
            api.expect(404, "GET", f"{keys}/7")
            checks.equal([line["key"] for line in api.get(keys).lines()], ["1"], "a scan")
            checks.equal(api.get("/v1/status").json()["spaces"][0]["quarantined"], 1, "the count")
            api.expect(412, "PUT", f"{keys}/7", GOOD, {**JSON, "If-None-Match": "*"})
            api.expect(200, "DELETE", f"{keys}/7")
            checks.equal(do(api.node, "quarantine", "s", name), [], "a delete ends the quarantine")


if __name__ == "__main__":
    main(test)
