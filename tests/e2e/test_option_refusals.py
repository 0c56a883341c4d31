#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the option cases that test_options.py cannot generate because they depend on the data, the
device or the environment. A rejected command must leave nothing behind, and a harmless option must
produce a warning."""

import json
import os
import shlex
import socket

from support import Place, command, main
from test_options import ask, warnings


class Case:
    def __init__(self, checks, node):
        self.checks = checks
        self.node = node

    def do(self, line, warns="", **more):
        answer = self.node.json(*shlex.split(line), **more)
        said = "".join(warnings(answer))
        self.checks.that(answer.code == 0 and warns in said and bool(said) == bool(warns),
                         f"{line}: succeeds, warning {warns!r}", answer)
        return answer.one()

    def state(self):
        return self.node.json("space", "list").lines()

    def refused(self, line, says, **more):
        before = self.state()
        answer = self.node.json(*shlex.split(line), **more)
        self.checks.that(answer.code > 0 and says in answer.error().get("message", ""),
                         f"{line}: is refused with {says!r}", answer)
        self.checks.equal(self.state(), before, f"{line}: changes nothing")


def carry(source, target, space):
    path = f"{source.folder}.bundle"
    source.run("bundle", "create", space, path)
    target.run("bundle", "apply", path)
    os.unlink(path)


def collections(case, writer):
    case.do("space create strict --version 2")
    case.refused("collection strict new --type map --priority bulk --history 1d", "all history")
    case.refused("collection s new --type counter --priority bulk --ttl 1h", "time to live")
    case.refused("collection s c --priority bulk --guard 5 --view max", "view")
    case.refused("collection s r --type map --guard 5", "is a register")
    told = case.do("collection s r --view max --priority bulk --fields a:x --fields b:y")
    case.checks.equal((told.get("view"), len(told.get("fields", []))), ("max", 2),
                      "--view applies without --type, and --fields accumulates")
    case.refused("collection s r --priority critical --guard 5 --fields b:y", "column 0")
    writer.do("space join " + case.do("space invite s --role writer")["ticket"])
    carry(case.node, writer.node, "s")
    writer.refused("collection s new --type register --ttl 1h", "administrator")
    writer.refused("collection s r --priority critical --guard 5", "administrator")
    writer.do("collection s new --type register --ttl off")
    writer.do("space leave s")
    ticket = case.do("space invite s")["ticket"]
    writer.refused(f"space join {ticket} --as other", "another name")
    writer.do(f"space join {ticket} --as s")


def transactions(case):
    def lines(*ops):
        return "".join(json.dumps({"key": "k", **op}) + "\n" for op in ops)
    incr, put = {"op": "incr", "collection": "c"}, {"op": "put", "collection": "r", "value": 1}
    element = {"op": "add", "collection": "e", "value": "x"}
    case.refused("txn s --ttl 1h", "do not expire", data=lines(incr, element))
    case.do("txn s --ttl 1h", "only on put", data=lines(incr, put))
    case.do("txn s", "delta has no effect", data=lines({**put, "delta": 2}))
    for op, says in (({**incr, "value": 5}, "delta"), ({**element, "op": "del"}, "whole set"),
                     ({**incr, "due_ms": 4 * 10**12}, "due_ms"),
                     ({**element, "field": ["f"]}, "no fields")):
        case.refused("txn s", says, data=lines(put, op))
    case.refused("import s c - --ttl 1h", "expire", data=lines({"value": 1}))


def command_lines(case):
    folder = case.node.folder
    for line, warns in (("put s r k v --timeout 5", "--ack K"),
                        ("put s r k v --ttl 60s --ttl 1min", "--ttl is repeated"),
                        (f"id -d {folder}/.", "--dir is repeated"), ("id --json", "--json is"),
                        ("space upgrade s --dry-run --anyway", "dry run"),
                        ("wait s --version ''", "no version")):
        case.do(line, warns)
    case.refused("wait s --agreed --peers 0", "--peers 0 cannot be combined with --agreed")
    case.refused("get s r missing --json", "missing")  # The error is still the only line.
    case.refused("put s r k --if-absent", "VALUE", env={**os.environ, "POSIXLY_CORRECT": "1"})
    case.do("put s r k \x01a --why=\x01b --job \x01c")
    told = case.do("history s r k --limit 1")
    case.checks.equal((told["ops"][0]["value"], told["why"], told["job"]),
                      ("\x01a", "\x01b", "\x01c"), "arguments keep their first byte")
    empty = command("", "put", "s", "r", "k", "v", env={**os.environ, "MESHNODE_DIR": folder})
    case.checks.that(empty.code == 2 and "empty" in empty.err, "-d '' is not the default", empty)


def control_socket(case):
    before = case.state()
    helped = ask(case.node.folder, ["space", "leave", "s", "--erase", "--help"])
    case.checks.that(helped.code == 0 and helped.out.startswith("usage:"), "--help", helped)
    case.checks.equal(ask(case.node.folder, ["erase", "--help"]).code, 0, "--help alone")
    other = ask(case.node.folder, ["del", "s", "r", "k", "-d", os.path.dirname(case.node.folder)])
    case.checks.that(other.code == 2 and "--dir" in other.err, "another folder", other)
    case.checks.equal(case.state(), before, "none of these ran")


def failed_runs(checks, place, node):
    def saved():
        with open(os.path.join(node.folder, "addresses.txt"), encoding="utf-8") as file:
            return file.read()
    with socket.create_server(("127.0.0.1", 0)) as taken:
        listen = ("--listen", f"unix:{place.path('first')}",
                  "--listen", f"127.0.0.1:{taken.getsockname()[1]}")
        before = saved()
        answer = node.json("run", "--no-remember", *listen)
        checks.equal((answer.code, saved()), (5, before), "a failed run keeps the saved addresses")
        os.mkdir(place.path("empty"))
        for name in ("empty", "missing"):
            answer = place.node(name).json("run", *listen)
            checks.that(answer.code == 5 and answer.error(), f"run in the {name} folder", answer)
        checks.equal((os.listdir(place.path("empty")), os.path.exists(place.path("missing")),
                      os.path.exists(place.path("first"))), ([], False, False), "nothing is left")
    # After a repair the folder has only its key, which must survive.
    kept = place.node("kept")
    identity = kept.json("init").one()["id"]
    os.unlink(os.path.join(kept.folder, "data.mdb"))
    checks.equal(kept.run("space", "join", "no ticket").code, 2, "a bad ticket")
    checks.equal((kept.run("id").code, kept.json("init").one().get("id")), (1, identity),
                 "the new store is gone, and the key is not")


def test(checks):
    with Place("refusals") as place:
        case = Case(checks, place.node("a"))
        case.do("space create s --compactable", "--version 2")
        for words in ("r --type register", "c --type counter", "e --type set"):
            case.do(f"collection s {words}")
        collections(case, Case(checks, place.node("writer")))
        command_lines(case)
        idle = ("--burst", "1MB", "--day-bytes", "0", "--history", "1d")
        checks.that(case.node.start(extra=idle), "a node runs despite warnings")
        with open(case.node.log, encoding="utf-8") as log:
            said = [json.loads(line).get("warning", {}).get("message", "") for line in log]
        checks.equal([text.split()[0] for text in said if text],
                     ["--burst", "--day-bytes", "--history"], "it warns when it starts")
        transactions(case)
        command_lines(case)
        control_socket(case)
        case.node.stop()
        failed_runs(checks, place, case.node)


if __name__ == "__main__":
    main(test)
