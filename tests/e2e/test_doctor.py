#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests surveys, and the findings of `meshnode doctor` that appear at once. Survey records must
stay out of the user's data, and bad ones must be ignored. tests/operate/test_diagnosis.py causes
the findings that take time."""

import json
import os
import re
import shlex
import socket
import threading

from diagnosis import SECONDS, do, id_of, paste, run_scenes
from support import ROOT, converged, main, until

SURVEY = "meshsync.survey"


def offline(scene, checks):
    a = scene.founder()
    words = shlex.split(scene.finds(a, "not-running", exits=())["next"])
    checks.equal(words[:4], ["meshnode", "-d", os.path.realpath(a.folder), "run"], "how to start")
    checks.that("not running" in scene.survey(a)["not_asked"], "a stopped node cannot ask")
    checks.equal(a.json("doctor", "none").error()["name"], "MESHSYNC_E_NOT_FOUND", "no such space")
    assert a.start(listen=(), extra=words[4:])
    checks.equal(a.run("doctor").out, "no findings\n", "a single node is healthy")
    do(a, "space", "leave", "s")
    scene.finds(a, "space-left", "s")
    checks.equal(scene.codes(a), [], "a space that was left counts only if it is named")
    a.stop()
    os.truncate(os.path.join(a.folder, "data.mdb"), 10000)
    scene.finds(a, "store-unreadable")


def lost_journal(scene, checks):
    a, b = scene.pair()

    def loses_commits():  # An idle node flushes its journal, so this may take several attempts.
        for i in range(6):
            do(b, "put", "s", "c", f"k{i}", "v", "--ack", "1")
        b.kill()
        os.truncate(os.path.join(b.folder, "journal"), 0)
        assert b.start(peers=[a.address()])
        return "journal-damaged" in scene.codes(b)
    assert until(loses_commits, SECONDS)
    do(b, "put", "s", "c", "later", "v")
    checks.that(converged([a, b], "s", SECONDS), "the peer returns the lost changes")
    do(b, "space", "caught-up", "s", "--timeout", str(SECONDS))
    b.stop()
    scene.finds(b, "journal-damaged")
    checks.equal(scene.codes(b), ["not-running"], "the repair clears the finding")


def quoting(scene, checks):
    a = scene.founder()
    b = scene.member(a, "b")
    for node, kind in ((a, "set"), (b, "counter")):
        do(node, "put", "s", "c", "key", kind)
        do(node, "put", "s", "c", "equal", "values")
        do(node, "collection", "s", "both", "--type", kind)
    scene.carry(b, a)
    scene.finds(a, "collection-clash")
    do(a, "rules", "s", "trips", "-", data='{"properties": {"mk": {"minimum": 0}}}')
    do(b, "collection", "s", "trips", "--columns", "km:i8")
    scene.carry(b, a)
    scene.finds(a, "rules-unmatched")
    ticket = do(a, "space", "invite", "s")["ticket"]
    for name in ("--json", "it's $(echo x) `echo y` \\ * \"é\"!", "a\tb\u202e\n"):
        node = scene.place.node(name)
        do(node, "space", "join", ticket, f"--as={name}")
        scene.carry(a, node)
        finding = scene.finds(node, "conflicts")
        checks.that(finding["summary"].startswith("1 key "), "equal values do not count", finding)
        line = re.findall(r"next: +(.* conflicts .*)", node.run("doctor").out)[0]
        checks.that("key" in paste(line).stdout, "the printed command lists the conflict", line)


def stored_by_column(scene, checks):
    a = scene.founder("--version", "3")
    row = {"it's": 1, "b": "", "f": 0.1, "l": ["x"], "y": "AP8"}
    do(a, "collection", "s", "t", "--by-column", "--key", "id:i8,site:str",
       "--columns", "it's:i8,b:str,f:f4,l:list[str],y:bytes")
    do(a, "import", "s", "t", "-", data=json.dumps({"key": [1, "x"], "value": row}) + "\n" +
       json.dumps({"key": [2, "y"], "value": {**dict.fromkeys(row), "b": "only"}}))
    do(a, "collection", "s", "t-2", "--columns", "other:i8")
    do(a, "collection", "s", "plain", "--type", "map", "--fields", "a:i8")

    def remedies():
        return re.findall(r"stored by column.* run: (.*)", a.run("doctor").out)
    checks.equal(remedies(), [], "before version 4, only such a table merges by cell")
    do(a, "space", "upgrade", "s", "--version", "4")
    remedy, = remedies()
    pasted = paste(remedy)
    checks.equal(pasted.returncode, 0, f"the printed command works: {remedy} {pasted.stderr}")
    rows = a.run("export", "s", "t-3").out
    checks.equal(json.loads(rows.splitlines()[0])["value"], row, "the copy has the cells")
    checks.equal(rows, a.run("export", "s", "t").out, "the copy has all rows")
    do(a, "collection", "s", "t", "--drop")
    checks.equal(remedies(), [], "the copy is an ordinary table")


def addresses(scene, checks):
    a = scene.founder()
    b = scene.join(a, "b")
    assert b.start(listen=())
    checks.equal(scene.codes(b), ["never-synced", "no-peer-address"], "the order of findings")
    scene.finds(b, "never-synced")
    scene.finds(b, "no-peer-address")
    with socket.socket() as closed, socket.create_server(("127.0.0.1", 0)) as web:
        closed.bind(("127.0.0.1", 0))
        do(b, "peer", "add", f"127.0.0.1:{closed.getsockname()[1]}")
        scene.finds(b, "dial-failed")

        def serve():
            with web.accept()[0] as link:
                link.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
                while link.recv(4096):
                    pass
        threading.Thread(target=serve, daemon=True).start()
        do(b, "peer", "add", f"127.0.0.1:{web.getsockname()[1]}")
        scene.finds(b, "handshake-failed")
        namesake = scene.place.node("namesake")
        do(namesake, "space", "create", "s")
        assert namesake.start() and a.start()
        do(b, "peer", "add", namesake.address())
        scene.finds(b, "wrong-peer")
        do(b, "peer", "add", a.address())
        scene.healthy(b)  # The bad addresses no longer matter.
        b.stop()


def admission(scene, checks):
    a, b = scene.pair()
    ticket = do(a, "space", "invite", "s", "--uses", "1")["ticket"]
    for invite in a.json("space", "invite", "s", "--list").lines():
        do(a, "space", "invite", "s", "--withdraw", invite["id"])
    late = scene.place.node("late")
    do(late, "space", "join", ticket)
    assert late.start()
    scene.finds(late, "not-admitted", says="ticket-withdrawn", exits=(1,))
    checks.equal(scene.finds(a, "peer-not-admitted")["peer"], id_of(late), "who is refused")
    late.stop()
    do(a, "access", "revoke", "s", id_of(b))
    scene.finds(b, "device-removed", exits=(1,))
    scene.healthy(a)


def hidden_records(scene, checks):
    a, b = scene.pair()
    do(a, "tag", "s", "before")
    do(a, "put", "s", "c", "key", "value")
    assert converged((a, b), "s", SECONDS)
    own = scene.survey(a, "--cached")["nodes"][0]
    scene.doctor(a)
    checks.equal(a.run("scan", "s", SURVEY).code, 1, "looking writes nothing")
    row = scene.rows(a, "--timeout", "100")[id_of(b)]
    checks.equal([row[key] for key in ("answer", "agrees", "digest", "collections", "seen_by")],
                 ["fresh", True, own["digest"], own["collections"], [own["id"]]], "the answer")
    checks.that("due_ms" in json.dumps(do(a, "get", "s", SURVEY, row["id"])), "it expires")
    assert until(lambda: scene.rows(b, "--cached")[own["id"]]["answer"] == "fresh", SECONDS)
    checks.that(own["digest"][:16] in b.run("survey", "s", "--cached").out, "the text form")
    b.stop()
    scene.finds(a, "node-stopped")
    checks.equal(scene.rows(a, "--cached")[row["id"]]["agrees"], None, "it may have changed since")
    a.stop()
    for node in (a, b):
        do(node, "put", "s", SURVEY, "request", node.folder)
    scene.carry(b, a)
    do(a, "put", "s", "c", "last", "value")
    do(a, "tag", "s", "after")
    for line, count in (("collection list s", 1), ("conflicts s", 0), ("diff s before after", 2),
                        ("watch s --from start --limit 2", 2)):
        answer = a.json(*line.split())
        checks.that(len(answer.lines()) == count and SURVEY not in answer.out + answer.err,
                    f"{line} omits survey records", answer)
    checks.equal(len(a.json("diff", "s", "before", "after", "--collection", SURVEY).lines()), 3,
                 "unless they are asked for")
    checks.equal(do(a, "undo", "s", "--to", "before")["changed"], 2, "an undo leaves them alone")


def bad_answers(scene, checks):
    a = scene.founder()
    b, c = scene.member(a, "b"), scene.member(a, "c")
    do(b, "collection", "s", SURVEY, "--type", "register")
    key = id_of(b)
    with open(os.path.join(ROOT, "tests/fuzz/corpus/survey/answer"), encoding="utf-8") as file:
        good = json.load(file)

    def stored(writer, value):
        do(writer, "put", "s", SURVEY, key, "--file", "-",
           data=value if isinstance(value, bytes) else json.dumps(value))
        scene.carry(writer, a)
        return scene.rows(a, "--cached")[key]

    finding = good["findings"][0]
    for bad in (b"\xff{", [], {**good, "changes": -1}, {**good, "peers": [{}]},
                {**good, "digest": "<b>"}, {**good, "dir": "--help"}, {**good, "x": "x" * 140000},
                {**good, "findings": [{**finding, "code": "../x"}]}):
        checks.equal(stored(b, bad)["answer"], "invalid", f"malformed: {bad!r:.60}")
    row = stored(b, {**good, "later": 1, "dir": "/x; echo", "peers": good["peers"] * 70,
                     "findings": [{**finding, "code": code, "next": "echo", "summary": "\x1b[2J"}
                                  for code in ("of-a-later-release", "store-unreadable")]})
    checks.equal([item["next"] for item in row["findings"]],
                 ["meshnode -d '/x; echo' doctor home"] * 2, "an answer supplies no command")
    checks.equal((len(row["peers"]), row["truncated"]), (64, True), "long lists are cut")
    checks.that("\x1b" not in a.run("survey", "s", "--cached").out, "its text is escaped")
    scene.carry(a, c)
    checks.equal(stored(c, good)["answer"], "invalid", "an answer in another node's name")
    assert a.start() and c.start(peers=[a.address()])
    scene.connected(a, c)
    scene.finds(a, "invalid-answer", "--mesh", says=id_of(c)[:8])


def documented(checks):
    """Every code is in the index of runbooks, and some test causes it."""
    def read(*paths):
        for path in paths:
            with open(os.path.join(ROOT, path), encoding="utf-8") as file:
                yield file.read()
    source, index, *tests = read("programs/meshnode/doctor/findings.c", "docs/runbooks/README.md",
                                 __file__, "tests/operate/test_diagnosis.py",
                                 "tests/connect/test_engine.py", "tests/e2e/test_store_health.py",
                                 "tests/e2e/test_stored_spaces.py", "tests/e2e/test_resync.py",
                                 "tests/e2e/test_relayed_spaces.py", "tests/e2e/test_health.py",
                                 "tests/connect/test_ownership.py", "tests/cold/test_hub.py",
                                 "bindings/python/tests/test_local_program.py",
                                 "tests/e2e/test_mailboxes.py", "tests/e2e/test_rotation.py",
                                 "tests/e2e/test_git.py", "tests/e2e/root_links.py",
                                 "tests/e2e/root_disk_full.py", "tests/compat/mixed_mesh.py",
                                 "tests/compat/older_peers.py", "tests/e2e/test_recovery_key.py")
    kinds = re.findall(r'\w\] =\s+\{"([a-z-]+)",[^"]*"([a-z-]+)"', source)
    checks.equal(re.findall(r"^\| `([a-z-]+)` .*\(([a-z-]+)\.md\)", index, re.M), kinds, "index")
    checks.equal(set(re.findall(r'finds\(\w+, "([a-z-]+)"', "".join(tests))) ^ set(dict(kinds)),
                 set(), "each code is tested")


def test(checks):
    run_scenes(checks, offline, lost_journal, quoting, stored_by_column, addresses, admission,
               hidden_records, bad_answers)
    documented(checks)


if __name__ == "__main__":
    main(test)
