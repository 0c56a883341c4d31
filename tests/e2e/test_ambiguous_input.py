#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that meshnode neither misreads a request nor rejects a harmless one. Covers the members of
txn lines, numbers that look like dates, repeated options with equal values, abbreviations, and
closed or full standard streams."""

import datetime
import json
import os
import shlex
import subprocess

from support import VERSION_1, MESHNODE, Answer, Place, main
from test_options import warnings
from test_option_refusals import Case, carry


def shell(case, line, stdout=subprocess.PIPE):
    """Runs a command with the redirections in its line."""
    done = subprocess.run(["sh", "-c", f'exec "$0" -d "$1" {line}', MESHNODE, case.node.folder],
                          stdin=subprocess.DEVNULL, stdout=stdout, stderr=subprocess.PIPE,
                          timeout=30, check=False)
    return Answer(done.returncode, done.stdout or b"", done.stderr)


def members(case):
    put = {"op": "put", "collection": "r", "key": "k", "value": "v"}
    incr = {"op": "incr", "collection": "c", "key": "k"}
    delete = {"op": "del", "collection": "m", "key": "k"}
    for op, names in ((put, "if_absent ifAbsent if-context context ttl TTL expires_at due why Key"),
                      (put, "only_if_new expected source"),
                      (delete, "fields feild path element prefix"), (incr, "by amount detla")):
        for name in names.split():
            case.refused("txn s", f'line 2: "{name}"',
                         data=f"{json.dumps(put)}\n{json.dumps({**op, name: 5})}")
    for name, value in ("ttl", None), ("mass", False):
        case.refused("txn s", f'line 1: "{name}"', data=json.dumps({**put, name: value}))
    case.do("txn s", data=json.dumps(put))
    for read in "export s r", "scan s r":
        case.do("txn s", data=json.dumps({**case.do(read), **put}))
    case.do("txn s", data=json.dumps({**case.do("get s r k"), **put}))
    case.do("txn s", data=json.dumps(case.do("watch s --collection r --from start --limit 1")))


def dates(case):
    year = datetime.date.today().year + 1
    for number, date in ((f"{year}1228", f"{year}-12-28"), (f"{year}182", f"{year}-182")):
        case.refused(f"space invite s --expires {number}",
                     f"write {date} for the date, or {number}s for seconds")
        case.do(f"space invite s --expires {date}")
    for seconds in (1987200, 2419200, 31536000, f"{year}1228s"):
        case.do(f"space invite s --expires {seconds}")
    case.refused("space invite s --expires 2099-02-29T12:00Z", "2099-02-29 does not exist")


def repeats(case, place):
    table = place.write("t.csv", "key,value\na,1\n")
    for line, option, first, second in (
            (f"import s r {table}", "encoding", "utf-8", "UTF8"),
            (f"import s r {table}", "encoding", "latin1", "ISO-8859-1"),
            (f"import s keyed {table}", "key", "key", "KEY"),
            ("put s r k", "file", table, place.path("./t.csv")),
            ("put s r k", "file", "-", "/dev/stdin"),
            ("get s r k", "at", "2099-01-01", "2099-01-01T01:00+01:00"),
            ("scan s r", "limit", "1", "01"),
            ("put s r k v", "timeout", "5", "10"),
            ("put s r k v --ack queued", "timeout", "5", "10"),
            ("undo s --to 2099-01-01 --dry-run", "why", "a", "b")):
        case.do(f"{line} --{option} {first} --{option} {second}", f"only '{second}' is used")
    answer = shell(case, "export s r --format csv --separator tab --separator '\t'")
    case.checks.that(answer.code == 0 and "key\tvalue" in answer.out, "two tabs", answer)
    new = place.path("new")
    for words, code in ((("--hours", "22-6", "--hours", "22-06", "-d", f"{new}/."), 1),
                        (("--hours", "22-6", "--hours", "22-7"), 2), (("--no",), 1)):
        case.checks.equal(place.node("new").run("run", "--no-create", *words).code, code, words)
    case.refused(f"import s r {table} --encoding latin1 --encoding latin9", "given twice")
    case.refused("scan s r --limit 1 --limit 2 --limit 02", "given twice")
    for name, lists in enumerate((("a:f4", "a:f4,b:f4"), ("a:f4,b:f4", "b:f4"))):
        told = case.do(f"collection s f{name} --type register --fields {' --fields '.join(lists)}",
                       "repeats columns")
        case.checks.equal([field["name"] for field in told.get("fields", [])], ["a", "b"], lists)
    case.refused("collection s r --fields a,b --fields b,a", "rename one")
    case.do("put s r k v --t 5", "--timeout")


def streams(case, name):
    def lost(line, says, **more):
        answer = shell(case, line, **more)
        case.checks.that(answer.code == 4 and says in answer.err, f"{line}: {says}", answer)

    def open_tickets():
        return sum(row["open"] for row in case.node.json("space", "invite", "s", "--list").lines())

    before = case.state()
    for line in ("put s r k --file - <&-", "mset s m k f --file /dev/stdin <&-", "txn s <&-",
                 "import s r - <&-", "bundle apply - <&-", "backup - >&-", "export s r >&-",
                 "bundle create s - >&-", "get s r k >&-", "space create t >&-",
                 "space invite s >&-"):
        lost(line, "is closed")
    case.checks.equal(case.state(), before, "closed streams change nothing")
    for line in ("put s r k v --json", "collection s r --type register", "verify s",
                 f"backup {shlex.quote(case.node.folder)}.{name}"):
        case.checks.equal(shell(case, f"{line} <&- >&- 2>&-").code, 0, f"{line} needs no stream")
    tickets = open_tickets()
    reader, writer = os.pipe()
    os.close(reader)
    for redirection in (">/dev/full", ""):
        lost(f"space create {name} {redirection}", "was not created", stdout=writer)
        lost(f"space invite s {redirection}", "was withdrawn", stdout=writer)
    os.close(writer)
    case.checks.equal(open_tickets(), tickets, "only the lost tickets are withdrawn")
    case.checks.that("recovery_key" in case.do(f"space create {name}"), "the name is still free")
    case.do("space invite s")
    case.checks.equal(open_tickets(), tickets + 1, "a printed ticket stays open")
    lost("space invite v1 >/dev/full", "stays open")
    lost(f"put s r k {name} --json >/dev/full", "changes are kept")
    case.checks.equal(case.do("get s r k").get("value"), name, "and they are")
    lost("export s r >/dev/full", "No space left")
    case.checks.equal(shell(case, "txn s </").code, 2, "a directory as the input of txn")


def admission(case, guest):
    guest.do("space join " + case.do("space invite s")["ticket"])
    guest.do("collection s g --type register", "sync")
    version = guest.do("put s g k v", "sync")["version"]
    for line in ("tag s t", f"undo s {version}", "erase s g k", "access name s guest",
                 "space invite s"):
        answer = guest.node.json(*line.split())
        case.checks.that(answer.out and len(warnings(answer)) == 1, f"{line} warns", answer)
    for line in ("tag s", "space invite s --list", "collection list s"):
        guest.do(line)
    carry(guest.node, case.node, "s")
    revoked = case.node.json("access", "revoke", "s", guest.do("id")["id"], "--with", "--dry-run")
    case.checks.equal(revoked.code, 0, "--with is still --with-invited")
    guest.do("space leave s --force")
    answer = guest.node.run("sync", "--timeout", "0", "--peer", f"unix:{guest.node.folder}.none")
    case.checks.equal(warnings(answer), [], "sync does not warn about a space that was left")


def test(checks):
    with Place("intent") as place:
        case = Case(checks, place.node("node"))
        case.do("space create s")
        case.do(f"space create v1 --version {VERSION_1}")
        for kind in ("register", "counter", "map"):
            case.do(f"collection s {kind[0]} --type {kind}")
        members(case)
        dates(case)
        repeats(case, place)
        case.do("collection s c --fields a:f4", "no effect on a counter")
        answer = shell(case, "watch s --collection nope --timeout 0")
        checks.that("no collection 'nope'" in "".join(warnings(answer)), "watch warns", answer)
        streams(case, "direct")
        admission(case, Case(checks, place.node("guest")))
        checks.that(case.node.start(listen=()), "a node runs")
        streams(case, "served")
        table = place.path("t.csv")
        for line in ("put s r k v", "txn s", f"import s r {table}"):
            shell(case, f"{line} --ack 1 --timeout 0.01")
        case.node.stop()
        with open(case.node.log, encoding="utf-8") as log:
            checks.equal([line for line in log if "no effect" in line], [], "no argument warnings")


if __name__ == "__main__":
    main(test)
