#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests merges of branches that release 0.3 has created, merged or emptied in the same store. The
store alternates between 0.3 and 0.5, and the current meshnode continues a copy after each turn of
0.3."""

import json
import os
import shutil
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import Place, main


def test(checks):
    with Place("branches-released") as place:
        node, upgraded = place.node("node"), place.node("upgraded")
        new, old = releases.meshnode(releases.BRIDGE), releases.meshnode("0.3")

        def do(program, *lines, code=0):
            if node.program == old and program == new:
                shutil.rmtree(upgraded.folder, ignore_errors=True)
                shutil.copytree(node.folder, upgraded.folder)
            node.program = program
            for line in lines:
                for one in (node, upgraded) if program == new else (node,):
                    answer = one.run(*line.split())
                    checks.that(answer.code == code, f"{one.folder}: {line}", answer)
            return answer.out.strip()

        do(old, "space create s", "collection s t --type register",
           *(f"put s t {key} 0" for key in "abc"), "branch s t b", "put s b a 1", "put s b b 1",
           "put s t b 2", 'put s b row {"m":0,"n":0} --json-value', "merge s b --prefer target",
           "put s t a 0", 'put s t row {"m":1,"n":0} --json-value')
        for value in (1, 2):
            do(new, f'put s b row {{"m":0,"n":{value}}} --json-value', "merge s b",
               "space compact s --force")
            checks.equal([json.loads(do(new, f"get s t {key}")) for key in ("a", "b", "row")],
                         [0, 2, {"m": 1, "n": value}], "the target keeps its decisions")
        do(old, "put s b c 1", "merge s b --prefer target", "put s t c 0")
        checks.equal(do(new, "merge s b", "get s t c"), "0", "also after alternating releases")

        for name, creator, emptier in (("x", old, new), ("y", new, old)):
            do(creator, f"tag s {name}", f"branch s t {name}1", f"branch s t {name}2")
            do(emptier, f"undo s --to {name} --collection {name}1", f"collection s {name}2 --drop",
               f"collection s {name}2 --type register")
            do(new, f"merge s {name}1", f"merge s {name}2", code=5)
        do(new, "space compact s --force")
        do(new, "merge s x1", "merge s x2", "merge s y1", "merge s y2", code=5)

        do(old, "tag s z", "branch s t z1", "undo s --to z --prefix a", "space compact s --force")
        do(new, "merge s z1", code=5)
        do(new, "merge s z1 --mass")

        # Compaction trims the merge if one of its values is live, and otherwise discards it.
        for name, live in (("trimmed", ["put s trimmed live 1"]), ("discarded", [])):
            do(old, f"branch s t {name}", f"put s {name} b 7", f"put s {name} added 7", *live,
               f'put s {name} row {{"m":7,"n":2}} --json-value', f"merge s {name}", "put s t b 2",
               "del s t added", f'put s t row {{"m":1,"n":2,"{name}":1}} --json-value',
               f"put s {name} c {name}", f"put s {name} {name} 1", "space compact s --force")
            before = do(new, "get s t row")
            do(new, f"merge s {name}", code=1)
            do(new, f"merge s {name} --prefer target", f"merge s {name}")
            checks.equal([do(new, f"get s t {key}") for key in ("b", "row", "c", name)],
                         ["2", before, name, "1"], f"only new edits follow a {name} merge")
            do(new, "get s t added", code=1)

        for space, compactor in (("p", new), ("q", old)):
            new_branches(checks, do, space, (new, old, compactor))


def new_branches(checks, run, space, programs):
    """A later release creates the branches, and compaction hides what release 0.3 did to them."""
    new, old, compactor = programs

    def do(program, lines, code=0):
        return run(program, *(line.replace(" ", f" {space} ", 1) for line in lines.split("; ")),
                   code=code)

    def hidden(lines, program=old):
        do(program, lines)
        do(new, "put t last 0")  # Compaction keeps a device's last change.
        run(compactor, f"space compact {space} --force")

    run(old, f"space create {space}")
    do(new, "collection t --type register; put t a 0; put t b 0; put t c 0; tag early; "
       "branch t undone; branch t dropped; branch t x")
    hidden("undo --to early --collection undone --prefix a; collection dropped --drop; "
           "collection dropped --type register; put dropped a 0; put dropped b 0")
    do(new, "merge undone; merge dropped", code=5)

    for value in "12":  # The second time, the later release has merged before.
        hidden(f"put x b {value}; put x k{value} 1; merge x --prefer branch; put t b 0; "
               "del t k1" + "; del t k2" * (value == "2"))
        do(new, "merge x", code=1)
        checks.equal(do(new, "merge x --prefer target; merge x; get t b"), "0", "a revert stays")
        do(new, f"get t k{value}", code=1)
    hidden("del x c; put x d 1", new)
    checks.equal(do(new, "merge x; get t d"), "1", "no doubt without new writes by 0.3")

    do(new, "branch t y")
    hidden("put y a 1; put y e 1; merge y; put y a 0; del y e")
    checks.equal(do(new, "merge y; get t a"), "0", "the branch reverts a merged edit")
    do(new, "get t e", code=1)
    hidden("del y b; merge y; put y b 0")
    do(new, "merge y", code=1)
    checks.equal(do(new, "merge y --prefer branch; get t b"), "0", "and a merged deletion")


if __name__ == "__main__":
    main(test)
