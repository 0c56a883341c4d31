#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests API tokens and the access log: what is recorded and what never is, the filters, the bounds,
and backup, restore and repair. Also runs the commands of the audit guide."""

import json
import os
import pwd
import subprocess
import tarfile
from pathlib import Path

from http_support import Api, C
from console_guide import run_guide
from support import COMMAND_SECONDS, MESHNODE, ROOT, Place, Shapes, converged, main, until

SHAPES = Shapes()


def log(node, *filters):
    answer = node.json("audit", "log", *filters)
    assert answer.code == 0, answer
    return answer.lines()


def names(node):
    return [token["name"] for token in node.json("token", "list").lines()]


def stored(node):
    return b"".join(path.read_bytes() for path in Path(node.folder).iterdir() if path.is_file())


def guide(checks, place):
    run_guide(checks, place, "access.md", "Audit")


def commands(checks, node):
    key = node.json("space", "create", "s").one()["recovery_key"]
    ticket = node.run("space", "invite", "s").out.strip()
    token = node.json("token", "create", "t", "--role", "read", "--space", "s").one()
    checks.equal(SHAPES.wrong("token", token), "", "the form of a token")
    for line in ("collection s r --type register", "collection s m --type map",
                 "collection s e --type set --guard 1", "mset s m k f PRIVATE",
                 "add s e k PRIVATE1 PRIVATE2 PRIVATE3", "del s e k", "scan s r",
                 f"space join {ticket}", f"token revoke {token['token']}", f"space leave {ticket}",
                 f"access recover s {key}", "space create _local"):
        node.run(*line.split(), data=key)
    version = node.json("put", "s", "r", "a user=x\n", "PRIVATE", "--why", "PRIVATE").one()
    records = log(node)
    checks.equal({SHAPES.wrong("audit-log", record) for record in records}, {""}, "their form")
    checks.equal({**records[0], "time_ms": 0}, {
        "time_ms": 0, "kind": "write", "user": pwd.getpwuid(os.geteuid()).pw_name, "command": "put",
        "space": "s", "collection": "r", "key": "a user=x\n", "status": "MESHSYNC_OK", **version},
        "the record of a write")
    checks.that(r'key="a user=x\n"' in node.run("audit", "log").out, "a key cannot forge a field")
    checks.equal([secret for secret in ("PRIVATE", ticket[:40], key, token["token"])
                  if secret in json.dumps(records)], [], "no value or secret is recorded")
    checks.that(token["token"].encode() not in stored(node), "the secret is not stored")
    for filters, wanted in ((("--kind", "write"), ["put", "add", "mset"]),
                            (("--kind", "denied"), ["del"]), (("--kind", "read"), []),
                            (("--collection", "e"), ["del", "add", "collection"]),
                            (("--space", "_local"), ["space create"]),
                            (("--prefix", "a "), ["put"]),
                            (("--command", "token", "--space", "s"), ["token create"]),
                            (("--command", "pu"), []), (("--who", "nobody"), []),
                            (("--until", "1h"), []), (("--since", "2200-01-01"), []),
                            (("--since", "1h", "--limit", 2), ["put", "space create"])):
        checks.equal([record["command"] for record in log(node, *filters)], wanted, filters)
    checks.equal([space["name"] for space in node.json("space", "list").lines()], ["s", "_local"],
                 "only the user's _local is listed")
    node.run("space", "leave", "_local", "--erase")
    for name, code in (("t", 5), ("", 2), ("a b", 2), ("x" * 65, 2), ("token_file", 2)):
        checks.equal(node.run("token", "create", name, "--role", "read").code, code, f"name {name}")
    with open("/dev/full", "wb") as full:
        subprocess.run([MESHNODE, "-d", node.folder, "token", "create", "u", "--role", "read"],
                       stdout=full, stderr=full, timeout=COMMAND_SECONDS, check=False)
    checks.equal(names(node), ["t"], "a token that was not printed does not remain")


def maintenance(checks, place, node):
    records, copy = log(node), place.node("restored")
    node.run("backup", place.path("only-in-the-log"))
    answer = copy.run("restore", place.path("only-in-the-log"))
    checks.that("API tokens" in answer.err, "a restore warns of tokens", answer)
    checks.equal((names(copy), log(copy)), (["t"], records), "a backup has tokens and records")
    node.run("shrink")
    data = Path(node.folder, "data.mdb")
    data.write_bytes(data.read_bytes().replace(b"only-in-the-log", b"only-in-the-fog"))
    checks.equal(node.run("audit", "log").code, 4, "damage is reported")
    node.run("put", "s", "r", "after", "v")
    records[:0] = log(node, "--kind", "write", "--limit", 1)
    checks.equal((node.run("watch", "s", "--from", "start", "--collection", "r", "--limit", 2).code,
                  node.run("verify", "s").code), (0, 0), "but does not affect other spaces")
    answer = node.run("repair")
    checks.that(answer.code == 0 and "_audit.admin" in answer.err, "and is repaired", answer)
    checks.equal((names(node), log(node), node.run("verify", "s").code),
                 (["t"], [record for record in records if record["kind"] != "admin"], 0),
                 "without losing anything else")


def kept(checks, place):
    """The store has a token, records dated 2020, and records dated 2200."""
    with tarfile.open(Path(ROOT, "tests/vectors/store-local.tar.gz")) as archive:
        archive.extractall(place.folder)
    wanted = json.loads(Path(place.path("local.json")).read_bytes())
    node = place.node("local")
    checks.equal((node.json("token", "list").lines(), log(node)), (wanted["tokens"], wanted["log"]),
                 "the kept store, without its expired records")
    checks.that(b"expired-record" in stored(node), "which are still there")
    api = Api(checks, place, "local")
    api.expect(200, "GET", C + "/r/keys/k", token=wanted["secret"])
    api.node.stop()
    node.run("shrink")
    checks.that(b"expired-record" not in stored(node), "until the node writes")


def tokens(checks, api):
    node, path = api.node, C + "/r/keys/k"
    version = api.put(path, "PRIVATE").json()["version"]
    record, = log(node, "--who", "admin")
    checks.equal([record.get(name) for name in ("address", "key", "http_status", "version")],
                 ["127.0.0.1", "k", 200, version], "the record of a request")
    for key, shown in (("%00%22%5C", '\0"\\'), ("%FF", {"b64": "_w"}), ("%01" * 600, "\1" * 512)):
        api.ask("PUT", C + "/r/keys/" + key, "v")
        checks.equal(log(node, "--limit", 1)[0]["key"], shown, "an unusual key")
    secret = api.token("reader", "read")
    api.expect(200, "GET", path, token=secret)
    api.expect(403, "PUT", path, "v", token=secret)
    checks.equal([record["kind"] for record in log(node, "--who", "reader")], ["denied"], "denial")
    answer = node.json("token", "revoke", "reader").one()
    checks.equal(SHAPES.wrong("token-revoke", answer), "", "the form of a revocation")
    api.expect(401, "GET", path, token=secret)
    secret = api.token("brief", "read", "--expires", "1ms")
    checks.that(until(lambda: api.ask("GET", path, token=secret).status == 401, 60), "it expires")
    api.expect(200, "GET", path, token=api.token("brief", "read"))
    old, new = "a" * 32, "b" * 32
    for text, good, valid in ((old, True, old), ("short", False, old), (new, True, new)):
        answer = api.reload("audit_reads = yes\ntoken_file = " + api.place.write("t", text + "\n"))
        checks.equal((answer.code == 0, [one for one in (old, new)
                                         if api.ask("GET", path, token=one).status == 200]),
                     (good, [valid]), f"token_file with {text}")
    checks.equal(len(log(node, "--who", "token_file", "--kind", "read")), 3, "audit_reads")
    api.reload("")
    api.expect(401, "GET", path, token=new)


def floods(checks, api):
    node = api.node
    node.stop()
    admin = log(node, "--kind", "admin")
    before = len(log(node, "--kind", "denied"))
    api.start("audit_reads = yes\n[node]\naudit_max = 1MiB")
    stats = node.json("status").one()["stats"]
    for _ in range(300):
        api.ask("GET", "/v1/status", token="wrong")
    denied = log(node, "--kind", "denied")
    checks.equal(sum(record.get("count", 1) for record in denied), before + 300, "all are counted")
    checks.that(any("count" in record for record in denied), "but not all are stored")
    for i in range(700):
        api.ask("GET", f"{C}/r/keys/{i:0400}")
    log(node, "--limit", 1)
    reads = [int(record["key"]) for record in log(node, "--kind", "read", "--prefix", "0")]
    checks.that(0 < len(reads) * 400 < 1 << 18, "a kind keeps to its share", len(reads))
    checks.equal(reads, list(range(699, 699 - len(reads), -1)), "and keeps the newest records")
    checks.that(log(node, "--command", "audit", "--kind", "read") and
                "discarded" in node.run("audit", "log").out, "the log says so")
    checks.equal(log(node, "--kind", "admin"), admin, "other kinds lose nothing")
    now = node.json("status").one()["stats"]
    for name in ("changes_local", "ops_local", "lsn"):
        checks.equal(now[name], stats[name], f"{name} ignores the log")
    api.put(C + "/r/keys/last", "v")
    node.stop()
    checks.equal(log(node, "--kind", "write", "--limit", 1)[0].get("key"), "last",
                 "stopping stores the last records")


def test(checks):
    with Place("audit") as place:
        guide(checks, place)
        stopped, running, peer = map(place.node, ("stopped", "running", "peer"))
        commands(checks, stopped)
        maintenance(checks, place, stopped)
        kept(checks, place)
        running.start()
        commands(checks, running)
        peer.run("space", "join", running.run("space", "invite", "s").out.strip())
        peer.start()
        checks.that(converged((running, peer), "s"), "a peer syncs")
        checks.equal((names(peer), len(log(peer))), ([], 1), "and gets no token or record")
        api = Api(checks, place)
        api.node.run("collection", "s", "r", "--type", "register")
        tokens(checks, api)
        floods(checks, api)


if __name__ == "__main__":
    main(test)
