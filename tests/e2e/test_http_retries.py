#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""HTTP clients can page through lists, retry writes, and move an event stream to another node."""

import glob
import json
import lzma
import os
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

from http_support import Api, C, S, next_event, quote
from support import ROOT, Place, converged, main, until

PAGED = {"Accept": "application/json"}
INCREMENT = json.dumps({"op": "incr", "collection": "c", "key": "k"})


def do(api, *words):
    answer = api.node.json(*words)
    assert answer.code == 0, (words, answer)
    return answer


def items(api, path, token=""):
    found = []
    while token is not None:
        page = api.get(f"{path}{'&' if '?' in path else '?'}page_size=1&page={token}").json()
        assert len(page["items"]) <= 1 and len(found) < 100, page
        found, token = found + page["items"], page.get("next")
    return found


def pages(checks, api):
    for key in (b"", b"\0", b"a/b", b"\xff"):
        api.put(f"{C}/r/keys/?key={quote(key)}", "v")
    for day in (-1, 2, 10):
        api.put(f"{C}/t/keys/oslo/{day}", '{"x": 1.5, "label": "a"}')
        api.txn(200, {"op": "add", "collection": "e", "key": "k", "value": str(day)})
    api.put(C + "/u?key=a:str,b:str&columns=x:f8")
    for key in ("a/b", "a/", "/"):
        api.put(f"{C}/u/keys/{key}", '{"x": 1}')
    for path in (C, C + "/r/keys", C + "/r/keys?reverse", C + "/t/keys?prefix=oslo/&from=oslo/0",
                 C + "/u/keys?reverse", C + "/e/keys/k", C + "/e/history/k", C + "/r/quarantine",
                 S + "/diff?from=k", S + "/conflicts", S + "/tags", S + "/connectors"):
        checks.equal(items(api, path), api.get(path).lines(), f"the pages of {path}")
    for accept, paged in (("application/json", True), ("Application/JSON; q=0.5, */*;q=0.0", True),
                          ("application/json, text/plain, */*", False), ("text/html", False),
                          ("application/x-ndjson,application/json", False)):
        reply = api.expect(200, "GET", C, None, {"Accept": accept})
        checks.equal(reply.headers["Content-Type"] == "application/json", paged, accept)
    for path in (C + "/r/keys", S + "/diff?from=k"):
        api.put(C + "/r/keys/?key=", "v")
        rest = api.get(path).lines()[1:]
        token = api.get(f"{path}{'&' if '?' in path else '?'}page_size=1").json()["next"]
        api.expect(200, "DELETE", C + "/r/keys/?key=")
        checks.equal(items(api, path, token), [row for row in rest if row["key"] != ""],
                     "a delete between pages skips nothing")
    api.expect(410, "GET", f"{C}?page={token}")
    for query in ("page=k!", f"page={token}", "page_size=0", "limit=10001"):
        api.expect(400, "GET", f"{C}/r/keys?{query}", None, PAGED)
    api.expect(404, "GET", C + "/none/keys", None, PAGED)


def reverse_scans(checks, api):
    """The row after the first 10,000 has a key whose text also means a range."""
    keys = [f"b/{i:04}" for i in reversed(range(10_000))] + ["b/", "a/", "/"]
    api.put(C + "/long?key=a:str,b:str&columns=x:i8")
    rows = "a,b,x\n" + "".join('"{}","{}",1\n'.format(*key.split("/")) for key in keys)
    do(api, "import", "s", "long", api.place.write("long.csv", rows))
    *first, last = api.get(C + "/long/keys?reverse").lines()
    rest = api.get(f"{C}/long/keys?reverse&from={quote(last['next'])}").lines()
    checks.that([row.get("key") for row in first + rest] == keys, "no row repeats", last)


def count(api):
    return api.get(C + "/c/keys/k").json()["value"]


def increment(api, key, status=200, query="", **more):
    return api.expect(status, "POST", S + "/txn" + query, INCREMENT, {"Idempotency-Key": key},
                      **more)


def retries(checks, api):
    before = count(api)
    with ThreadPoolExecutor(8) as pool:
        replies = list(pool.map(lambda _: increment(api, "once"), range(8)))
    checks.equal((count(api) - before, len({reply.body for reply in replies}),
                  sum("Idempotent-Replayed" in reply.headers for reply in replies)), (1, 1, 7),
                 "concurrent retries")
    api.expect(422, "POST", S + "/txn", INCREMENT + " ", {"Idempotency-Key": "once"})
    increment(api, "once", 422, "?why=other")
    increment(api, "once", 403, token=api.token("reader", "read"))
    increment(api, "x" * 256, 400)
    increment(api, "once", token=api.token("writer", "write"))
    api.expect(400, "POST", S + "/txn", "{", {"Idempotency-Key": "refused"})
    increment(api, "refused")
    checks.equal(count(api) - before, 3, "each token has its own keys, and a refusal uses none")
    for method, path, body, headers in (
            ("PUT", C + "/r/keys/new", "v", {"If-None-Match": "*"}),
            ("PUT", C + "/r/files/file", bytes(600000), {"If-None-Match": "*"}),
            ("PUT", C + "/r/files/plain", bytes(600000), {}), ("PUT", S + "/tags/new", None, {}),
            ("DELETE", C + "/r/keys/absent", None, {})):
        request = (method, path, body, {**headers, "Idempotency-Key": path})
        first = api.expect(200, *request)
        api.put(C + "/r/keys/absent", "v")
        checks.equal(api.expect(200, *request).body, first.body, f"retrying {path}")
    api.get(C + "/r/keys/absent")
    api.expect(422, "PUT", C + "/r/files/plain", b"x", {"Idempotency-Key": C + "/r/files/plain"})
    for query in ("", "&at=new"):
        checks.that(b"meshsync.request" not in api.get(C + "/c/lineage?upstream" + query).body,
                    "marks do not split the lineage")


def crashes(checks, api):
    """A write that waits for an absent peer stays between its commit and its reply."""
    def send(line, key, body):
        return api.send(line + "?ack=1&timeout=600", f"Idempotency-Key: {key}\r\n"
                        f"Content-Length: {len(body)}\r\n\r\n{body}")

    def put(status, key):
        api.expect(status, "PUT", f"{C}/r/keys/{key}?ack=1&timeout=1ms", "v",
                   {"Idempotency-Key": key})

    before = count(api)
    with (send(f"POST {S}/txn", "killed-midway", INCREMENT),
          send(f"PUT {C}/r/keys/p1", "p1", "v"), send(f"PUT {C}/r/keys/p2", "p2", "v")):
        assert until(lambda: count(api) > before and
                     len(api.get(C + "/r/keys?prefix=p&limit=3").lines()) == 3, 60)
        api.node.kill()
    api.start()
    increment(api, "once")
    version = increment(api, "killed-midway", 202, "?ack=1&timeout=1ms").json()["version"]
    checks.equal(count(api) - before, 1, "a retry after a crash")
    do(api, "erase", "s", "r", "p1")
    put(202, "p1")
    api.expect(404, "GET", C + "/r/keys/p1")
    api.put(C + "/r/keys/p2", "later")
    do(api, "space", "compact", "s")
    put(409, "p2")
    checks.that(not any(b"killed-midway" in path.read_bytes()
                        for path in Path(api.node.folder).glob("*") if path.is_file()),
                "the key is not stored")
    other = Api(checks, api.place, "peer", do(api, "space", "invite", "s").one()["ticket"],
                [api.node.address()])
    checks.equal(increment(api, "killed-midway", 200, "?ack=1").json(),
                 {"version": version, "ops": 1}, "a retry waits for the peer again")
    assert other.node.stop() == 0


def expiry(checks, api):
    library, = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    for hours, kept in ((23, True), (25, False)):
        assert api.node.stop() == 0
        with mock.patch.dict(os.environ, LD_PRELOAD=library, FAKETIME=f"+{hours}h",
                             FAKETIME_DONT_FAKE_MONOTONIC="1"):
            api.start()
        increment(api, f"sweeps {hours}")
        checks.equal("Idempotent-Replayed" in increment(api, "once").headers, kept, f"{hours} h")


def kept_sample(checks, api):
    token = "a-token-for-this-sample"
    backup = lzma.decompress(Path(ROOT, "tests/vectors/receipts-1.xz").read_bytes())
    assert api.node.stop() == 0
    api.node = api.place.node("kept")
    do(api, "restore", api.place.write("kept.backup", backup))
    os.chmod(api.place.write("token", token), 0o600)
    api.start(f"token_file = {api.place.path('token')}")
    checks.that("Idempotent-Replayed" in increment(api, "kept", token=token).headers, "a sample")


def write(api, *keys):
    return api.txn(200, *({"op": "put", "collection": "r", "key": key, "value": 1}
                          for key in keys)).json()["version"]


def resumed(api, version):
    """Returns the keys of all events from a version until now, with None for a reread."""
    end, keys = f"end {uuid.uuid4()}", []
    with api.open("GET", S + "/events?collection=r", None, {"Last-Event-ID": version}) as stream:
        assert stream.status == 200, stream.read()
        next_event(stream)
        write(api, end)
        while (key := next_event(stream)[1].get("key")) != end:
            keys += [] if key and key.startswith("end ") else [key]
    return keys


def failover(checks, place):
    a = Api(checks, place, "first")
    a.put(C + "/r?type=register")
    write(a, "old", "gone")
    b = Api(checks, place, "second", do(a, "space", "invite", "s").one()["ticket"],
            [a.node.address()])

    def rejoin():
        do(b, "peer", "add", a.node.address())
        assert converged([a.node, b.node], "s", 120)

    assert converged([a.node, b.node], "s", 120)
    do(b, "backup", place.path("backup"))
    assert b.node.stop() == 0
    version = write(a, "half", "other half")
    assert a.node.stop() == 0
    b.start()
    write(b, "concurrent")
    checks.equal(resumed(b, version)[-1:], ["concurrent"], "a node that lacks the version")
    a.start()
    rejoin()
    checks.equal(resumed(b, version), ["concurrent", "half", "other half"],
                 "concurrent changes before the version, and the rest of its transaction")
    a.expect(200, "DELETE", C + "/r/keys/gone")
    write(a, "gone")
    assert converged([a.node, b.node], "s", 120)
    a.get(S + "/wait?peers=1")
    do(a, "space", "compact", "s")
    checks.equal(resumed(a, version)[0], None, "a compacted node starts with reread")
    assert converged([a.node, b.node], "s", 120)
    recent = write(b, "recent")
    a.get(f"{S}?after={recent}")
    checks.equal(resumed(a, recent), ["recent"], "but not for a later version")
    assert b.node.stop() == 0
    b.node = place.node("restored")
    do(b, "restore", place.path("backup"))
    b.admin = b.token("restored", "admin")
    b.start()
    rejoin()
    checks.equal(resumed(b, version)[0], None, "a restored node that has installed a snapshot")
    revocation(checks, a, b)


def revocation(checks, a, b):
    c = Api(checks, a.place, "third", do(a, "space", "invite", "s").one()["ticket"],
            [a.node.address(), b.node.address()])
    assert converged([a.node, b.node, c.node], "s", 120)
    assert a.node.stop() == 0
    version = write(b, "void")
    c.get(f"{S}?after={version}")
    device, = (row["id"] for row in b.get(S + "/devices").lines() if row["self"])
    assert b.node.stop() == 0
    do(a, "access", "revoke", "s", device, "--offline")
    a.start(peers=[c.node.address()])
    assert until(lambda: c.ask("GET", C + "/r/keys/void").status == 404, 120)
    checks.equal(resumed(c, version)[:1], [None], "a revocation has cancelled the last event")
    assert (a.node.stop(), c.node.stop()) == (0, 0)


def lost_receipts(checks, place):
    a = Api(checks, place, "original")
    a.put(C + "/c?type=counter")
    b = Api(checks, place, "witness", do(a, "space", "invite", "s").one()["ticket"],
            [a.node.address()])
    c = Api(checks, place, "absent", do(a, "space", "invite", "s").one()["ticket"],
            [a.node.address()])
    increment(a, "early")
    assert converged([a.node, b.node, c.node], "s", 120)
    assert c.node.stop() == 0
    do(a, "backup", place.path("early"))
    increment(a, "late")
    increment(a, "later")
    assert converged([a.node, b.node], "s", 120)
    assert (a.node.stop(), b.node.stop()) == (0, 0)
    a.node = place.node("replacement")
    do(a, "restore", place.path("early"))
    a.start()
    checks.that(b"token enable admin" in a.expect(401, "GET", S).body, "a suspended token")
    do(a, "token", "enable", "admin")
    increment(a, "early")
    increment(a, "late", 503)
    b.start(peers=[a.node.address()])
    checks.that(until(lambda: b"may hold" in increment(a, "new", 503).body, 120), "an absent peer")
    c.start(peers=[a.node.address()])
    assert until(lambda: a.ask("POST", S + "/txn", INCREMENT,
                               {"Idempotency-Key": "new"}).status == 200, 120)
    for key, status in (("late", 409), ("later", 409), ("new", 200), ("newer", 200)):
        increment(a, key, status)
    checks.equal(count(a), 5, "a restored node applies each write once")
    assert converged([a.node, b.node, c.node], "s", 120)
    do(a, "space", "compact", "s", "--force")
    assert a.node.stop() == 0
    a.start()
    checks.that(b"compacted" in increment(a, "late", 409).body, "missing history proves nothing")
    increment(a, "newest", token=a.token("fresh", "write"))
    checks.equal(count(a), 6, "a new token has lost no keys")
    assert (a.node.stop(), b.node.stop(), c.node.stop()) == (0, 0, 0)


def test(checks):
    with Place("http-retries") as place:
        api = Api(checks, place)
        api.fill()
        for part in (pages, reverse_scans, retries, crashes, expiry, kept_sample):
            part(checks, api)
        checks.equal(api.node.stop(), 0, "the node stops")
        failover(checks, place)
        lost_receipts(checks, place)


if __name__ == "__main__":
    main(test)
