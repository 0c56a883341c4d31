#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every command and route that shows a value which is no row of its table ends in a failure."""

import http.client

from http_support import Api, C, S
from support import Place, main

UNFIT = b"\x81\xa1n\xa1x"  # {"n": "x"}, in a column of integers.
ACCEPT = {"Meshsync-Accept-Unreadable": "1"}


def fill(api, place):
    """Gives the key "b" two concurrent values, of which neither fits."""
    node, other = api.node, place.node("other")
    unfit = ("--file", place.write("unfit", UNFIT), "--msgpack")
    other.run("space", "join", "-", data=node.run("space", "invite", "s").out)
    for one in node, other:
        one.run("collection", "s", "t", "--type", "register")
    node.run("tag", "s", "empty")
    node.run("put", "s", "t", "a", '{"n":1}', "--json-value")
    node.run("put", "s", "t", "b", *unfit)
    other.run("put", "s", "t", "b", "--file", place.write("y", UNFIT[:-1] + b"y"), "--msgpack")
    other.run("bundle", "create", "s", place.path("bundle"))
    node.run("bundle", "apply", place.path("bundle"))
    node.run("put", "s", "t", "c", '{"n":3}', "--json-value")
    node.run("collection", "s", "t", "--columns", "n:i4")


def commands(checks, node, place):
    audit = node.json("audit", "export", "s", place.path("audit")).one()
    verify = ("audit", "verify", place.path("audit"), "--space", audit["space"],
              "--digest", audit["digest"])
    for words in (("conflicts", "s"), ("export", "s", "t"), ("history", "s", "t", "b"),
                  ("watch", "s", "--from", "start", "--limit", 4), (*verify, "--changes")):
        for style in (), ("--json",):
            answer = node.run(*words, *style)
            checks.that(answer.code == 2 and "column" in answer.out + answer.err,
                        f"{words[:2]} {style} fails", answer)
    for words in ("history", "s", "t", "a"), verify:
        checks.equal(node.run(*words).code, 0, f"{words[:2]} shows no such value")
    keys, cursor = [], "start"
    for _ in range(3):
        answer = node.run("watch", "s", "--from", cursor, "--limit", 2, "--timeout", 0)
        keys += [line["key"] for line in answer.lines()]
        cursor = answer.lines()[-1]["cursor"]
        checks.that(keys[-1] != "b" or cursor in answer.err, "a watch says how to go on", answer)
    checks.equal(keys, list("abbc"), "and misses nothing")


def routes(checks, api):
    for path in (C + "/t/keys", C + "/t/keys?page_size=2", C + "/t/keys/b", C + "/t/history/b",
                 S + "/conflicts", S + "/diff?from=empty"):
        checks.that(b"column" in api.expect(400, "GET", path).body, f"{path} names the cause")
        checks.that(b'"error"' in api.expect(200, "GET", path, None, ACCEPT).body,
                    f"{path} shows the row on request")
    api.get(C + "/t/keys?page_size=1")
    api.get(C + "/t/keys?from=c")
    events = S + "/events?from=start&limit=4"
    try:
        checks.that(False, "the stream is aborted", api.open("GET", events).read())
    except http.client.IncompleteRead as aborted:
        checks.that(b'"error"' in aborted.partial, "after the event", aborted.partial)
    checks.equal(api.expect(200, "GET", events, None, ACCEPT).body.count(b"data: "), 4, "opt-in")
    api.put(C + "/t/keys/b", '{"n":2}', {"Content-Type": "application/json"})
    api.get(C + "/t/keys")


def test(checks):
    with Place("unreadable-rows") as place:
        api = Api(checks, place)
        fill(api, place)
        commands(checks, api.node, place)
        routes(checks, api)


if __name__ == "__main__":
    main(test)
