#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests merges of branches that release 0.3 has created, merged or emptied in the same store."""

import json
import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import Place, main


def test(checks):
    with Place("branches-released") as place:
        node = place.node("node")
        new, old = node.program, releases.meshnode("0.3")

        def do(program, *lines, code=0):
            node.program = program
            for line in lines:
                answer = node.run(*line.split())
                checks.that(answer.code == code, line, answer)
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


if __name__ == "__main__":
    main(test)
