#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that `bundle apply` installs a signed snapshot before it returns, with and without a
running node, and that a kept bundle of layout 2 stays readable."""

import os
import tarfile
import tempfile

from support import Place, digests, main, until

KEPT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "vectors", "bundle-2.tar.gz")


def fresh(checks, place):
    a = place.node("a")
    a.run("space", "create", "s")
    a.run("collection", "s", "r", "--type", "register")
    a.run("collection", "s", "n", "--type", "counter")
    ticket = a.run("space", "invite", "s").out
    for value in "123":
        a.run("put", "s", "r", "k", "value " + value)
        a.run("incr", "s", "n", "count", "2")
    checks.that(a.json("space", "compact", "s").one().get("changes"), "changes are discarded")
    file = place.path("bundle")
    checks.that("1 signed snapshot and " in a.run("bundle", "create", "s", file).out, "an image")
    for name in ("stopped", "running"):
        node = place.node(name)
        node.run("space", "join", "-", data=ticket)
        checks.that(name == "stopped" or node.start(), "the node runs")
        checks.equal(node.json("bundle", "apply", file).one().get("installed"), 1, name)
        checks.equal(node.json("get", "s", "r", "k").one().get("value"), "value 3", "the value")
        checks.equal(node.json("get", "s", "n", "count").one().get("value"), 6, "the counter")
        checks.that(": 0 installed; " in node.run("bundle", "apply", file).out, "only once")
        node.run("bundle", "create", "s", place.path(name + ".reply"), "--since", file)
        checks.equal(a.run("bundle", "apply", place.path(name + ".reply")).code, 0, "the reply")
        checks.equal(node.run("verify", "s").code, 0, "verify")
        if name == "stopped":
            found = digests([a, node], "s")
            checks.that(found[0] is not None and found[0] == found[1], "both are equal", found)


def run(node, *words, **options):
    result = node.run(*words, **options)
    assert result.code == 0, (words, result)
    return result.out


def send(sender, receiver):
    with tempfile.TemporaryDirectory() as folder:
        run(receiver, "bundle", "request", "s", f"{folder}/request")
        run(sender, "bundle", "create", "s", f"{folder}/bundle", "--since", f"{folder}/request")
        run(receiver, "bundle", "apply", f"{folder}/bundle", "--trust")


def three_members(place, case):
    """Only the first has the last two writes."""
    a, b, c = (place.node(case + name) for name in "abc")
    run(a, "space", "create", "s")
    run(a, "collection", "s", "r", "--type", "register")
    for name, node in (("b", b), ("c", c)):
        run(node, "space", "join", "-", data=run(a, "space", "invite", "s"))
        send(a, node)
        run(node, "put", "s", "r", name, "1")
        send(node, a)
    run(a, "put", "s", "r", "k", "tagged")
    run(a, "put", "s", "r", "last", "1")
    return a, b, c


def revoked_tag(checks, place):
    """No member serves the tag of a revoked device, so a wait must not depend on it."""
    a, b, c = three_members(place, "revoked")
    send(a, b)
    run(b, "tag", "s", "late")
    run(a, "put", "s", "r", "k", "overwritten")
    run(a, "access", "revoke", "s", run(b, "id").split()[0])
    run(a, "space", "compact", "s")
    send(a, c)
    checks.that(c.start(), "the node runs")
    send(b, c)
    checks.equal(c.run("wait", "s", "--timeout", "20").code, 0, "a wait after the revoked tag")


def erased_tag(checks, place, compacts_first):
    """A node passes on a tag that it received after erasing one of the tag's values."""
    a, b, c = three_members(place, f"erased-{compacts_first}")
    checks.that(a.start(), "the node runs")
    run(b, "sync", "--peer", a.address())  # Compaction keeps the history that this peer lacks.
    run(b, "tag", "s", "late")
    run(a, "erase", "s", "r", "k")
    if not compacts_first:
        send(b, a)
    run(a, "space", "compact", "s")

    def has_arrived():
        send(b, a)
        send(a, c)
        rows = c.json("scan", "s", "r", "--at", "late")
        return rows.code == 0 and [row["key"] for row in rows.lines()] == ["b", "c", "last"]

    checks.that(until(has_arrived, 20), f"the tag is readable, {compacts_first=}")


def many_small_rows(checks, place):
    """One batch of this bundle has more keys than the replica holds in memory."""
    a, b, _ = three_members(place, "rows")
    rows = "".join(f'{{"key":"{key:x}","value":1}}\n' for key in range(150_000))
    run(a, "import", "s", "r", place.write("rows.jsonl", rows.encode()))
    send(a, b)
    first, second = digests([a, b], "s")
    checks.that(first is not None and first == second, "all small rows arrive")


def erased_tag_after_install(checks, place):
    """One erased value is in the tag. A change that a snapshot omits had deleted the other."""
    a, b, c = three_members(place, "installed")
    run(a, "access", "grant", "s", run(b, "id").split()[0], "signer")
    run(a, "collection", "s", "m", "--columns", "a:str", "--type", "map")
    run(a, "put", "s", "m", "k", '{"a": "deleted"}')
    send(a, b)
    run(b, "del", "s", "m", "k")
    run(b, "put", "s", "r", "last", "2")
    run(b, "space", "compact", "s")
    send(b, a)
    run(a, "put", "s", "r", "last", "3")
    send(a, b)
    run(b, "tag", "s", "late")
    run(a, "erase", "s", "m", "k")
    run(a, "erase", "s", "r", "k")
    send(b, a)
    run(a, "put", "s", "r", "last", "4")  # The third node cannot compute the tag.
    run(a, "space", "compact", "s")

    def has_arrived():
        send(b, a)
        send(a, c)
        rows = c.json("scan", "s", "r", "--at", "late")
        return rows.code == 0 and [row["key"] for row in rows.lines()] == ["b", "c", "last"]

    checks.that(until(has_arrived, 20), "a node with an installed snapshot passes the tag on")


def kept(checks, place):
    with tarfile.open(KEPT) as archive:
        ticket, bundle = (archive.extractfile(name).read() for name in ("ticket", "bundle"))
    node = place.node("kept")
    node.run("space", "join", "-", data=ticket.decode())
    applied = node.json("bundle", "apply", place.write("kept.bundle", bundle)).one()
    checks.equal((applied.get("installed"), applied.get("pending")), (1, 0), "the kept bundle")
    found = {row["key"]: row["value"] for row in node.json("scan", "s", "r").lines()}
    checks.equal(found, {"k": "value 3", "later": "unsealed"}, "its values")
    checks.equal(node.json("get", "s", "n", "count").one().get("value"), 6, "its counter")
    checks.equal(node.run("verify", "s").code, 0, "verify")


def test(checks):
    with Place("bundle-snapshots") as place:
        fresh(checks, place)
        revoked_tag(checks, place)
        erased_tag(checks, place, False)
        erased_tag(checks, place, True)
        many_small_rows(checks, place)
        erased_tag_after_install(checks, place)
        kept(checks, place)


if __name__ == "__main__":
    main(test)
