#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that no command prints a terminal control sequence written by another device. Every command
in --help runs on a space full of such text: to a pipe and to a terminal, with and without --json,
and with and without a running node. A command that is missing from cases() fails the test."""

import json
import os
import pty
import re
import select
import shutil
import subprocess
import tty

from support import COMMAND_SECONDS, MESHNODE, Answer, Place, command, converged, main

NAME = "evil\u200e\u200f\u061c"  # Device names cannot have the others.
EVIL = NAME + "\u202e\u2066\u2028\x9b7m\x1b[7m\x07\x7f\r\nFORGED"
RAW = b"evil\x9b7m\xe2\x80\xff"  # Not UTF-8.
CONTROL = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069"
                     "\udc80-\udcff]")
# Of import and of transfers, on a terminal.
PROGRESS = re.compile(r"\r([0-9,]+ rows?, [0-9.]+ \w+|[a-z]+ing[ -~]*|)\x1b\[K")
LINEAGE = ("--why", EVIL, "--job", EVIL, "--run", EVIL, "--input", EVIL)
SPACE, VALUES, COUNTERS, SETS, MAPS, ROWS = (EVIL + end for end in ("", "v", "c", "s", "m", "r"))
FILES = EVIL + "f"
JSON_VALUE = json.dumps({NAME: EVIL}, ensure_ascii=False, indent=1)


class Case:
    """A command line. shows: its text output must quote the hostile text, which proves that the
    case reaches it. raw: it prints stored data, which only a terminal gets escaped."""

    def __init__(self, *words, shows=True, raw=False, data=b""):
        self.words, self.shows, self.raw, self.data = words, shows, raw, data


def quiet(*words, **more):
    return Case(*words, shows=False, **more)


def cases(world):
    """By command, in the order in which they run: those that destroy data come last."""
    other, version = world["other"], world["version"]
    line = json.dumps({"op": "incr", "collection": VALUES, "key": EVIL}).encode()
    return {
        "ui": [Case("--" + EVIL)],
        "demo": [Case("--" + EVIL)],
        "init": [quiet()],
        "id": [quiet()],
        "version": [quiet()],
        "run": [Case("--listen", "127.0.0.1:" + EVIL, shows=False)],
        "config check": [Case(EVIL), Case("-", data=b"[node]\nrate = " + RAW)],
        "share": [Case(EVIL + "?")],
        "clone": [quiet(EVIL, EVIL)],
        "push": [Case(EVIL + "?")],  # test_version_commands.py has hostile files and messages.
        "project create": [Case(EVIL + "?")],
        "pull": [Case(EVIL + "?")],
        "log": [Case(EVIL + "?")],
        "ls": [Case(EVIL + "?")],
        "cat": [Case(EVIL + "?")],
        "prune": [Case(EVIL + "?", "--keep", "1")],
        "git install": [Case(EVIL, shows=False)],  # The test may run inside a repository.
        "git uninstall": [Case(EVIL, shows=False)],
        "git hook": [Case(EVIL), Case("diff", EVIL)],
        "reload": [quiet()],
        "completion": [Case(EVIL), quiet("bash")],
        "status": [Case()],
        "peers": [quiet()],
        "nodes": [quiet()],
        "doctor": [Case(SPACE, "--mesh", "--timeout", "0")],
        "survey": [Case(SPACE, "--cached")],
        "space list": [Case()],
        "space info": [Case(SPACE), Case(EVIL + "?")],
        "space create": [Case(SPACE)],
        "space join": [Case(world["ticket"]), quiet(world["ticket"], "--as", "again")],
        "space invite": [quiet(SPACE), quiet(SPACE, "--list")],
        "space upgrade": [Case(SPACE)],
        "access": [Case(SPACE)],
        "access explain": [Case(SPACE, other, "write", VALUES, EVIL)],
        "access log": [quiet(SPACE)],
        "access name": [Case(SPACE, NAME)],
        "collection list": [Case(SPACE)],
        "collection": [Case(SPACE, ROWS, "--priority", "bulk"), Case(SPACE, SETS, "--type", "map")],
        "meter": [quiet("off")],
        "sync": [quiet("--timeout", "0.01")],
        "peer add": [quiet("127.0.0.1:" + EVIL)],
        "peer remove": [quiet("127.0.0.1:" + EVIL)],
        "get": [*(Case(SPACE, VALUES, key, raw=True)
                  for key in (EVIL, RAW, "json", "packed", "row")),
                Case(SPACE, VALUES, RAW + b"?"), Case(SPACE, FILES, EVIL, raw=True)],
        "scan": [Case(SPACE, name) for name in (VALUES, COUNTERS, SETS, MAPS)],
        "members": [Case(SPACE, SETS, EVIL), Case(SPACE, SETS, EVIL, EVIL), Case(SPACE, MAPS, "k")],
        "mget": [Case(SPACE, MAPS, EVIL), Case(SPACE, MAPS, EVIL, EVIL, raw=True)],
        "list": [Case(SPACE, MAPS, "list")],
        "text": [Case(SPACE, MAPS, "text", raw=True), Case(SPACE, MAPS, EVIL)],
        "export": [Case(SPACE, VALUES), Case(SPACE, VALUES, "--format", "csv", raw=True),
                   Case(SPACE, MAPS, "--format", "csv", "--spreadsheet", raw=True)],
        "sql": [Case(SPACE, 'SELECT * FROM "' + name.replace('"', '""') + '"')
                for name in (VALUES, ROWS, SETS, MAPS, EVIL + "?")],
        "watch": [Case(SPACE, "--from", "start", "--limit", "20", "--timeout", "0.05")],
        "conflicts": [Case(SPACE)],
        "rules": [quiet(SPACE, MAPS, "-", "--force", data=json.dumps(
                      {"properties": {EVIL: {"pattern": "^x" + NAME}}}).encode()),
                  Case(SPACE, MAPS), Case(SPACE, MAPS, "-", data=json.dumps({EVIL: 1}).encode())],
        "quarantine": [Case(SPACE, MAPS)],
        "history": [Case(SPACE, name, EVIL) for name in (VALUES, COUNTERS, SETS, MAPS)],
        "task create": [Case(SPACE, "-", data=json.dumps({EVIL: 1}).encode()),
                        quiet(SPACE, "-", data=json.dumps({
                            "name": EVIL, "size": 1, "clip": 1, "rounds": 1, "aggregators": [other],
                            "contributors": [other, world["here"]]}).encode())],
        "task": [Case(SPACE)],
        "task aggregate": [Case(SPACE, EVIL)],
        "task submit": [Case(SPACE, EVIL, "-")],
        "task result": [Case(SPACE, EVIL, "1")],
        "task ledger": [quiet(SPACE)],
        "budget": [Case(EVIL), Case(EVIL, "--epsilon", "1", "--delta", "0.1")],
        "lineage": [Case(SPACE, VALUES), Case(SPACE, EVIL + "?", "--downstream")],
        "profile": [Case(SPACE, ROWS), Case(SPACE, VALUES)],
        "drift": [Case(f"{SPACE}/{ROWS}", f"{SPACE}/{VALUES}")],
        "diff": [Case(SPACE, version)],
        "branch": [quiet(SPACE, SETS, EVIL + "b"), Case(SPACE), Case(SPACE, EVIL, "--delete")],
        "merge": [quiet(SPACE, EVIL + "b"), Case(SPACE, EVIL)],
        "rollout": [Case(SPACE, EVIL + "a", *more) for more in (
            (EVIL + "b.base", "--percent", "100"), ("--begin",), ("--failed", "--why", EVIL), ())],
        "tag": [Case(SPACE), Case(SPACE, EVIL, "--check"), Case(SPACE, EVIL)],
        "content want": [Case(SPACE, FILES, "all", "--match", EVIL)],
        "content pin": [quiet(SPACE, EVIL, FILES), Case(SPACE, EVIL, VALUES)],
        "content info": [Case(SPACE), Case(SPACE, VALUES, EVIL)],
        "content unpin": [Case(SPACE, EVIL)],
        "content verify": [quiet(SPACE)],
        "content clean": [quiet(SPACE)],
        "content flush": [quiet(SPACE)],
        "folder add": [Case(SPACE, FILES)],
        "folder sync": [Case(SPACE)],
        "folder release": [quiet(SPACE)],
        "folder status": [Case(SPACE, "--list", "absent")],
        "folder get": [Case(SPACE, RAW)],
        "folder restore": [Case(SPACE, EVIL)],
        "folder approve": [Case(SPACE, EVIL)],
        "folder remove": [Case(SPACE)],
        "wait": [quiet(SPACE)],
        "digest": [quiet(SPACE)],
        "verify": [Case(SPACE)],
        "backup": [quiet("backup"), quiet("-", raw=True)],
        "bundle create": [quiet(SPACE, "bundle"), quiet(SPACE, "-", raw=True),
                          quiet(SPACE, "/dev/stdout", raw=True)],
        "bundle request": [quiet(SPACE, "request"), quiet(SPACE, "-", raw=True)],
        "bundle apply": [quiet(world["bundle"]), quiet(world["stranger"])],
        "connector list": [quiet()],
        "connector restart": [quiet(EVIL)],
        "connector resync": [quiet(EVIL)],
        "connector dead-letters": [quiet(EVIL)],
        "connector check": [quiet(EVIL), Case("--config", EVIL)],
        "connector skip": [quiet(EVIL)],
        "connector retry": [quiet(EVIL)],
        "connector discard": [quiet(EVIL)],
        "relay create": [quiet("m", "--address", "unix:a"), quiet(EVIL), quiet("--address", EVIL)],
        "relay ticket": [quiet("m", "--address", "unix:a"), quiet(EVIL)],
        "relay add": [quiet(SPACE, EVIL), quiet(SPACE, "-", "--label", EVIL, data=EVIL.encode())],
        "relay status": [Case(SPACE)],
        "relay remove": [Case(SPACE)],
        "storage add": [quiet(SPACE, "s3:/" + EVIL), quiet(SPACE, "/absent/" + EVIL)],
        "storage locate": [quiet(SPACE, "/absent/" + EVIL)],
        "storage recover": [quiet(SPACE, "/absent/" + EVIL, data=EVIL.encode())],
        "storage confirm": [quiet(SPACE, EVIL)],
        **{f"storage {verb}": [Case(SPACE)]
           for verb in ("sync", "status", "compact", "repair", "remove")},
        "relay list": [quiet()],
        "relay quota": [quiet("m", "1MB"), quiet("m", EVIL)],
        "relay delete": [quiet("m"), quiet(EVIL)],
        "token create": [quiet("t", "--role", "read", "--space", SPACE)],
        "token list": [Case()],
        "token enable": [quiet("t"), quiet(EVIL)],
        "token revoke": [quiet("t"), quiet(EVIL)],
        "audit log": [Case()],
        "audit export": [Case(SPACE, EVIL.replace("/", ""))],
        "audit verify": [Case(world["export"]["file"], "--space", world["export"]["space"],
                              "--digest", world["export"]["digest"], "--changes", "--allow-gaps")],
        "restore": [quiet("backup")],
        "put": [Case(SPACE, COUNTERS, EVIL, EVIL), quiet(SPACE, VALUES, EVIL, "v", "--if-absent")],
        "incr": [Case(SPACE, VALUES, EVIL)],
        "add": [Case(SPACE, VALUES, EVIL, EVIL)],
        "remove": [Case(SPACE, VALUES, EVIL, EVIL)],
        "mset": [Case(SPACE, SETS, EVIL, EVIL, EVIL)],
        "mdel": [Case(SPACE, SETS, EVIL, EVIL)],
        "txn": [Case(SPACE, data=line)],
        "import": [Case(SPACE, VALUES, "-", "--format", "csv", data=NAME.encode()),
                   Case(SPACE, VALUES, "-", "--format", "csv",
                        data=f'key,value,"{EVIL}"\na,b,c\n'.encode())],
        "undo": [quiet(SPACE, "--by", other, "--dry-run"), quiet(SPACE, "--to", version)],
        "del": [quiet(SPACE, VALUES, EVIL)],
        "erase": [quiet(SPACE, VALUES, EVIL), quiet(SPACE)],
        "space compact": [quiet(SPACE, "--dry-run")],
        "access grant": [Case(SPACE, other, "writer")],
        "access revoke": [Case(SPACE, other, "--dry-run"), Case(SPACE, other)],
        "access replace": [quiet(SPACE, other, world["here"])],
        "access recover": [quiet(SPACE, data=EVIL.encode())],
        "space caught-up": [quiet(SPACE)],
        "space resync": [quiet(SPACE)],
        "space leave": [Case(SPACE, "--force")],
        "key status": [quiet()],
        "key protect": [Case("--secret-file", EVIL, "--secret-file", "other")],
        "key unprotect": [quiet()],
        "encrypt": [quiet("--secret-file", EVIL)],
        "key rotate": [quiet("--anyway")],
        "key discard": [quiet("--anyway")],
        "shrink": [quiet()],
        "migrate": [quiet("0.4")],
        "repair": [quiet()],
    }


def commands():
    """The names in the command table, as --help lists them."""
    names = re.findall(r"^  ([a-z]+(?: [a-z-]+)?)(?= |$)",
                       command(None, "help", "--all").out, re.M)
    return set(names)


def on_terminal(folder, *words, data=b"", cwd=None):
    """Runs meshnode with a terminal as its standard output and error."""
    master, slave = pty.openpty()
    tty.setraw(slave)
    with subprocess.Popen([MESHNODE, "-d", folder, *words], stdin=subprocess.PIPE, stdout=slave,
                          stderr=slave, cwd=cwd, bufsize=0) as process:
        os.close(slave)
        if data:
            process.stdin.write(data)
        process.stdin.close()
        shown = b""
        try:
            while select.select([master], [], [], COMMAND_SECONDS)[0]:
                shown += os.read(master, 65536)
            process.kill()
        except OSError:
            pass  # Linux reports the end of a terminal as EIO.
        os.close(master)
    return Answer(process.returncode, shown, b"")


def must(answer):
    assert answer.code == 0, answer
    return answer


def fill(node):
    """Writes hostile text wherever a device can."""
    for name, kind in ((COUNTERS, "counter"), (SETS, "set"), (MAPS, "map"), (FILES, "register")):
        must(node.run("collection", SPACE, name, "--type", kind))
    must(node.run("collection", SPACE, ROWS, "--type", "register", "--fields", EVIL + ":str"))
    for words in (("access", "name", SPACE, NAME),
                  ("put", SPACE, VALUES, EVIL, EVIL, *LINEAGE),
                  ("put", SPACE, VALUES, RAW, RAW),
                  ("put", SPACE, VALUES, "json", "--json-value", json.dumps(JSON_VALUE),
                   "--type", "json"),
                  ("put", SPACE, VALUES, "row", "--json-value",
                   json.dumps({"row": [EVIL], "version": 1}), "--type", "row"),
                  ("incr", SPACE, COUNTERS, EVIL, *LINEAGE),
                  ("add", SPACE, SETS, EVIL, EVIL, RAW),
                  ("mset", SPACE, MAPS, EVIL, EVIL, EVIL),
                  ("mset", SPACE, MAPS, EVIL, RAW, RAW),
                  ("list", SPACE, MAPS, "list", "--insert", "end", EVIL, RAW),
                  ("mset", SPACE, MAPS, "text", ",9AAAAA9", EVIL),
                  ("tag", SPACE, EVIL, "--note", EVIL),
                  ("tag", SPACE, EVIL + "a", "--as", EVIL)):
        must(node.run(*words))
    for key in (EVIL, "../" + EVIL):
        must(node.run("put", SPACE, FILES, key, "--content", "--file", "-", data=EVIL))
    must(node.run("put", SPACE, VALUES, "packed", "--msgpack", "--file", "-",
                  data=bytes([0xd9, len(EVIL.encode())]) + EVIL.encode()))


def make_world(place, here, other):
    """Here administers a space that the other device has filled; both wrote one key."""
    stranger = place.node("stranger")
    world = {"bundle": place.path("other.bundle"), "stranger": place.path("stranger.bundle")}
    must(stranger.run("space", "create", EVIL + "t"))
    must(stranger.run("bundle", "create", EVIL + "t", world["stranger"]))
    must(stranger.run("space", "create", EVIL + "u"))
    world["ticket"] = must(stranger.json("space", "invite", EVIL + "u")).one()["ticket"]
    must(here.run("space", "create", SPACE))
    must(here.run("collection", SPACE, VALUES, "--type", "register"))
    world["version"] = must(here.json("put", SPACE, VALUES, "first", "1")).one()["version"]
    must(other.run("space", "join", must(here.json("space", "invite", SPACE)).one()["ticket"]))
    must(here.run("bundle", "create", SPACE, place.path("here.bundle")))
    must(other.run("bundle", "apply", place.path("here.bundle")))
    must(here.run("put", SPACE, VALUES, EVIL, EVIL + "2"))
    fill(other)
    must(other.run("bundle", "create", SPACE, world["bundle"]))
    must(here.run("bundle", "apply", world["bundle"]))
    world["here"], world["other"] = (must(node.run("id")).out.strip() for node in (here, other))
    must(here.run("access", "grant", SPACE, world["other"], "member"))
    world["export"] = must(here.json("audit", "export", SPACE, place.path("export"))).one()
    return world


def check_safe(checks, what, text, raw=False):
    text = PROGRESS.sub("", text.replace("\r\n", "\n") if raw else text)
    checks.equal(CONTROL.findall(text), [], f"{what}: control characters in {text[:300]!r}")
    checks.that(raw or "\nFORGED" not in text, f"{what}: a name starts a line", repr(text))


def run_cases(checks, node, table, terminal, as_json):
    cwd = node.folder + ".files"
    os.makedirs(cwd, exist_ok=True)
    for name, some in table.items():
        for number, case in enumerate(some):
            words = (*["--json"] * as_json, *name.split(), *case.words)
            what = f"{name} #{number} ({os.path.basename(node.folder)})"
            answer = (on_terminal if terminal else command)(node.folder, *words, data=case.data,
                                                            cwd=cwd)
            raw = case.raw and (not as_json or name not in ("get", "mget"))
            check_safe(checks, what, answer.err + ("" if raw and not terminal else answer.out), raw)
            checks.that(0 <= answer.code <= 5, f"{what} ends normally", answer)
            if case.shows and not as_json:
                checks.that("evil" in answer.out + answer.err, f"{what} shows the text", answer)


def check_exact(checks, node):
    """Redirected data is byte-exact, and JSON is equal as JSON."""
    for key, wanted in ((EVIL, EVIL.encode() + b"\n"), (RAW, RAW),
                        ("json", JSON_VALUE.encode() + b"\n")):
        checks.equal(node.run("get", SPACE, VALUES, key).raw, wanted, f"get of {key!r}")
    checks.equal(node.run("mget", SPACE, MAPS, EVIL, EVIL).out, EVIL + "\n", "mget of a field")
    checks.that(f'"{EVIL}","{EVIL}",string' in node.run("export", SPACE, VALUES, "--format",
                                                        "csv").out, "CSV has the text as it is")
    got = node.json("get", SPACE, VALUES, EVIL).one()
    checks.equal((got.get("key"), got.get("value")), (EVIL, EVIL), "escaped JSON")
    checks.that(EVIL + "?" in node.json("get", SPACE, VALUES, EVIL + "?").error()["message"],
                "a JSON error has the key")
    checks.that(r"evil\x9B7m" in node.json("get", SPACE, VALUES, RAW + b"?").error()["message"],
                "a JSON error names a key that is not UTF-8")


def check_session(checks, here, other, table):
    """What a node shows and logs of a peer, also once that peer is removed."""
    checks.that(here.start(extra=("-v",)), "the node starts")
    with open(other.log, "wb") as log:  # Node.start() would log as JSON.
        other.process = subprocess.Popen([MESHNODE, "-d", other.folder, "run", "-v", "--peer",
                                          here.address()], stdout=subprocess.PIPE, stderr=log)
    other.process.stdout.readline()
    checks.that(converged((here, other), SPACE), "the nodes sync")
    about_peers = {name: table[name] for name in ("status", "peers", "nodes", "access")}
    run_cases(checks, here, {**about_peers, "access revoke": table["access revoke"]}, True, False)
    for node in (here, other):
        run_cases(checks, node, {name: [quiet()] for name in ("status", "peers")}, True, False)
        node.stop()
        with open(node.log, encoding="utf-8", errors="surrogateescape", newline="") as log:
            text = log.read()
        checks.that("evil" in text, "the log names the space", text[:500])
        check_safe(checks, "the log", text)


def test(checks):
    with Place("terminal") as place:
        here, other = place.node("here"), place.node("other")
        table = cases(make_world(place, here, other))
        checks.equal(commands() ^ set(table), set(), "every command has a case")
        for name in table:
            checks.that("\\n" not in command(None, *name.split(), "--help").out,
                        f"the newlines of {name} --help are not escaped")
        for running, terminal, as_json in ((False, False, False), (False, True, True),
                                           (True, True, False), (True, False, True)):
            node = place.node(f"running-{running}-terminal-{terminal}-json-{as_json}")
            shutil.copytree(here.folder, node.folder)
            checks.that(not running or node.start(listen=()), "the node starts")
            check_exact(checks, node)
            run_cases(checks, node, {name: table[name] for name in ("get", "mget", "export")},
                      not terminal, as_json)
            run_cases(checks, node, table, terminal, as_json)
            node.stop()
        check_session(checks, here, other, table)


if __name__ == "__main__":
    main(test)
