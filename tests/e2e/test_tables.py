#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests how commands accept and display arrays, rows and the columns of collections."""

import json

from support import Place, Shapes, main
from test_cli import Case


def arrays(case, space):
    """Arrays and rows are read as they were put, and export's rows lead back to them."""
    put, get = ("put", space, "registers"), ("get", space, "registers")
    for kind, text in (
            ("array", '{"array":[1.5,"nan",-2.0,65504.0],"dtype":"f2","shape":[2,2]}'),
            ("array", '{"array":[1.5,"-inf",0.1015625],"dtype":"bf16","shape":[3]}'),
            ("array", '{"array":["18446744073709551615",0],"dtype":"u8","shape":[2]}'),
            ("array", '{"array":[-128,127],"dtype":"i1","shape":[2,1]}'),
            ("array", '{"array":[true],"dtype":"b1","shape":[]}'),
            ("array", '{"array":[],"dtype":"f8","shape":[0,3]}'),
            ("row", '{"row":[1,"a",null,{"value":"x","type":"bytes"},{"b64":"_w"},'
                    '{"value":{"x":1},"type":"json"}],"version":6}')):
        case.one("write", *put, "typed", text, "--json-value", "--type", kind)
        got = case.one("get", *get, "typed")
        case.checks.equal((got.get("value"), got.get("type")), (json.loads(text), kind), text)
        for form in ("jsonl", "csv"):
            table = case.node.run("export", space, "registers", "--format", form).raw
            file = case.place.write("typed." + form, table)
            case.one("write", "del", space, "registers", "typed")
            case.node.run("import", space, "registers", file)
            got = case.one("get", *get, "typed")
            case.checks.equal((got.get("value"), got.get("type")), (json.loads(text), kind), form)
    for kind, text in (("array", '{"array":[300],"dtype":"i1","shape":[1]}'),
                       ("array", '{"array":[-1],"dtype":"u8","shape":[1]}'),
                       ("array", '{"array":[1],"dtype":"i1","shape":[2]}'),
                       ("array", '{"array":[1],"dtype":"q","shape":[1]}'),
                       ("array", "[1]"), ("row", '{"row":[1]}'), ("opaque", '"x"')):
        case.fails(2, "MESHSYNC_E_INVALID", *put, "k", text, "--json-value", "--type", kind)
    case.fails(2, "MESHSYNC_E_INVALID", *put, "k", "text", "--type", "array", says="--json-value")


def columns(case, space):
    """The columns of a collection are shown, and only grow at their end."""
    make = ("collection", space, "flights-" + ("running" if case.running else "stored"))
    case.one("collection", *make, "--type", "register", "--fields", "delay:f4,carrier:str")
    got = case.one("collection", *make, "--fields", "delay:f4,carrier:str,late")
    case.checks.equal(got.get("fields"),
                      [{"name": "delay", "type": "f4"}, {"name": "carrier", "type": "str"},
                       {"name": "late", "type": ""}], "columns")
    got = case.one("collection", *make, "--priority", "bulk")
    case.checks.equal(len(got.get("fields", ())), 3, "columns stay when something else changes")
    shown = case.node.run("collection", "list", space).out
    case.checks.that("columns delay:f4,carrier:str,late" in shown, "columns in the list", shown)
    place = (space, make[2], "UA1545")
    case.one("write", "put", *place, '{"row":[2.5,"UA"],"version":2}', "--json-value", "--type",
             "row")
    case.checks.equal(case.one("get", "get", *place).get("unpacked"),
                      {"delay": 2.5, "carrier": "UA"}, "a row by names")
    case.fails(2, "MESHSYNC_E_INVALID", *make, "--fields", "carrier:str", says="delay")
    case.fails(2, "MESHSYNC_E_INVALID", *make, "--fields", "x" * 65, says="64")
    never = ("collection", space, "never")  # It is not made when its columns are wrong.
    case.fails(2, "MESHSYNC_E_INVALID", *never, "--type", "register", "--fields", "a,")
    case.fails(1, "MESHSYNC_E_NOT_FOUND", *never, "--priority", "bulk")


def every_table(case, space):
    arrays(case, space)
    columns(case, space)


def test(checks):
    shapes = Shapes()
    with Place("tables") as place:
        node = place.node("node")
        node.run("space", "create", "home")
        node.run("collection", "home", "registers", "--type", "register")
        every_table(Case(checks, shapes, place, node, False), "home")
        if checks.that(node.start(), "run"):
            every_table(Case(checks, shapes, place, node, True), "home")
            checks.equal(node.stop(), 0, "stop")


if __name__ == "__main__":
    main(test)
