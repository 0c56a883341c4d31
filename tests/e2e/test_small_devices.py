#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that clients cannot exhaust a node's memory, connections or disk."""

import contextlib
import json
import os
import re
import resource
import socket
import urllib.request
from pathlib import Path
from unittest import mock

from http_support import Api, C, S, status_of
from support import COMMAND_SECONDS, MESHNODE, Place, main, until

JSON = {"Content-Type": "application/json"}
# A sanitizer's own memory would dominate.
MEASURES = not re.search(rb"__[at]san_init", Path(MESHNODE).read_bytes())


def log(node, *filters):
    answer = node.json("audit", "log", *filters)
    assert answer.code == 0, answer
    return answer.lines()


def listed(item, size):
    return "[" + ",".join([item] * (size // (len(item) + 1))) + "]"


def put(value, collection="r", more=""):
    return f'{{"op":"put","collection":"{collection}","key":"big","value":{value}{more}}}'


def memory(checks, api):
    def small(what):
        status = Path(f"/proc/{api.node.process.pid}/status").read_text(encoding="ascii")
        peak = int(re.search(r"VmHWM:\s*(\d+)", status)[1]) >> 10
        checks.that(peak < 64 or not MEASURES, f"{what} takes under 64 MiB", peak)

    size = 15_000_000 if MEASURES else 5_000_000
    for what, status, body in (
            ("tiny elements", 413, put(listed("{}", size))),
            ("deep nesting", 413, put(listed("[" * 500 + "]" * 500, 5_000_000))),
            ("many members", 413, put("{" + ",".join(f'"{i}":0' for i in range(500_000)) + "}")),
            ("many operations", 413, listed(put(1), size)),
            ("a string", 413, put('"\\n' + "x" * size + '"')),
            ("an array", 400, put(f'{{"array":{listed("0", size // 4)},"dtype":"f8","shape":[1]}}',
                                  more=',"type":"array"'))):
        api.expect(status, "POST", S + "/txn", body)
        small("refusing " + what)
    api.put(C + "/q?type=register")
    rules = {"properties": {"a": {"maxItems": 3, "uniqueItems": True,
                                  "items": {"maximum": 5, "required": ["x"]}}}}
    rules = {"properties": {"o": rules}}
    checks.equal(api.node.run("rules", "s", "q", api.place.write("q", json.dumps(rules))).code, 0,
                 "rules are set")
    api.expect(400, "PUT", C + "/q/keys/big", f'{{"o":{{"a":{listed("{}", 1_500_000)}}}}}', JSON)
    small("checking rules")
    api.put(C + "/r/keys/big", listed("{}", 1_500_000), JSON)
    checks.that(api.get(C + "/r/keys/big").json()["value"] == [{}] * 500_000, "a large value")
    small("writing and reading a value")


def large_like_small(checks, api):
    """White space makes a text large without changing its meaning."""
    def outcome(text):
        reply = api.ask("POST", S + "/txn", text.encode())
        return api.get(C + "/r/keys/big").json()["value"] if reply.status == 200 else reply.body

    for text in (put(r'{"a":[-0, -0.0,1e-0,"\u00e9\/\ud83d\ude00\u000a\u001f\\"," é\" -0",{ }]}'),
                 put(r'[{"a":1,"b":{"a":2},"\u0061":3}]'), put(r'[["\ud800"]]'), put("[[1,]]"),
                 put('[{"costarring":1,"liquid":2}]'), put('{"b64":"_w"}'),
                 put('{"array":[1,2],"dtype":"u1","shape":[2]}', more=',"type":"array"'),
                 put('{"row":[1,{"b64":"_w"},[2]],"version":1}', more=',"type":"row"')):
        large = "{" + " " * 70_000 + text[1:]
        checks.equal([outcome(large), outcome(f"[{large}]")],
                     [outcome(text), outcome(f"[{text}]")], text)
    for status, items in ((200, '1,{"x":[]},"\\u0000"'), (400, "1,6"), (400, "1,2,3,4"),
                          (400, "[1],[1]"), (400, '{"y":1}'), (400, "[1e999]"), (400, "1,"),
                          (200, "-" + "9" * 30), (400, '[{"\\u0000" :1}]'), (400, '["\\ud800"]')):
        for padding in ("", " " * 70_000):
            api.txn(status, {"op": "put", "collection": "q", "key": "k", "type": "json",
                             "value": f'{{"o":{{"a":[9],"a":[{padding}{items}]}}}}'})
    row = {"key": "big", "value": {"a": {"b": {"c": {"d": list(range(20_000)), "e": {}}}}}}
    answer = api.node.run("import", "s", "m", api.place.write("m.jsonl", json.dumps(row)))
    checks.that(answer.code == 0 and api.get(C + "/m/keys/big?field=a.b.c.d").json()["value"] ==
                list(range(20_000)), "the objects of a large row become fields", answer)


def connections(checks, api):
    other = api.token("other", "write")
    for what, line, rest in (("idle", f"HEAD {S}", "\r\n"), ("unfinished", f"GET {S}", "X: "),
                             ("slow", f"POST {S}/txn", "Content-Length: 9\r\n\r\n{"),
                             ("streaming", f"GET {S}/events", "\r\n")):
        with contextlib.ExitStack() as stack:
            for _ in range(460 if what == "unfinished" else 260):
                sock = stack.enter_context(api.send(line, rest))
                if rest == "\r\n":
                    status_of(sock)
            stream = stack.enter_context(api.send(f"GET {S}/events", "\r\n", other))
            checks.equal(status_of(stream), 200, f"another token is served beside {what} ones")
    url = re.match(r"http://.*:(\d+)", next(s["metrics"] for s in api.node.said if "metrics" in s))
    with contextlib.ExitStack() as stack:
        for _ in range(400):
            stack.enter_context(socket.create_connection(("127.0.0.1", int(url[1]))))
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(url[0] + "/livez", timeout=COMMAND_SECONDS) as reply:
            checks.equal(reply.status, 200, "and so is a probe")


def denials(checks, api):
    for i in range(100):
        api.ask("GET", C + "/r/keys/same", token="dead")
        api.ask("GET", f"{C}/r/keys/{i}", token="dead")
    checks.equal(api.node.stop(), 0, "the node stops")
    checks.equal([record.get("count") for record in log(api.node, "--prefix", "same")],
                 [95] + [None] * 5, "repeats are summed up")
    checks.equal(sum(record.get("count", 1) for record in log(api.node, "--kind", "denied")), 200,
                 "and a stop loses no count")


def readers(checks, api):
    api.start()
    peer = api.place.node("peer")
    checks.equal(peer.run("space", "join", api.node.run("space", "invite", "s").out.strip()).code,
                 0, "a peer joins")
    assert peer.start()
    token = api.token("reader", "read")

    def not_asked():
        return api.ask("POST", S + "/survey?timeout=1ms", token=token).json()["not_asked"]

    def written():
        return api.get("/v1/status").json()["stats"]["changes_local"]

    checks.that(until(lambda: not_asked() is None, 60), "a reader starts a survey")
    checks.equal([(record["command"], "version" in record)
                  for record in log(api.node, "--who", "reader")], [("survey", True)], "on record")
    checks.that(until(lambda: [row["answer"] for row in peer.json("survey", "s", "--cached")
                               .one()["nodes"]] == ["self", "fresh"], 60), "the node answers it")
    checks.equal((peer.stop(), api.node.stop()), (0, 0), "the nodes stop")
    api.start("[node]\naudit = off")
    before = written()
    checks.that("access log is off" in not_asked(), "but not without a log")
    for path, methods in api.get("/openapi.json").json()["paths"].items():
        if "get" in methods:
            url = re.sub("{.*?}", "k", path.replace("{space}", "s").replace("{collection}", "r"))
            api.open("GET", url, token=token).close()
    checks.equal(written(), before, "no other route of a reader writes")


def switch(checks, place):
    node = place.node("switch")

    def write(setting, *words):
        with mock.patch.dict(os.environ, MESHNODE_AUDIT=setting):
            answer = node.run(*(words or ("put", "s", "r", "k", "v")))
        assert answer.code == 0, answer
        return answer

    write("off", "space", "create", "s")
    write("off", "collection", "s", "r", "--type", "register")
    checks.equal((log(node), node.json("status").one()["audit"]["bytes"]), ([], 0), "no log")
    for setting in ("on", "off", "off"):
        write(setting)
    checks.that("on or off" in write("0").err, "an unknown setting is reported")
    assert node.start(extra=("--audit", "off"))
    write("on")
    audit = node.json("status").one()["audit"]
    checks.that(not audit["enabled"] and 4000 < audit["bytes"] < 6000, "five batches", audit)
    checks.equal([record.get("detail", "put").split()[-1] for record in log(node)],
                 ["off", "put", "on", "off", "put"], "each switch is recorded once")


def test(checks):
    # The node's limit on connections follows this one.
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024))
    with Place("small") as place:
        api = Api(checks, place)
        api.fill()
        checks.equal(api.node.stop(), 0, "the node stops")
        api.start("[node]\nmetrics = 0")
        for part in (memory, large_like_small, connections, denials, readers):
            part(checks, api)
        switch(checks, place)


if __name__ == "__main__":
    main(test)
