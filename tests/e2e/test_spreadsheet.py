#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that `export --spreadsheet` turns no stored text into a formula, whichever separator the
reader splits on, and that import restores the original data."""

import csv
import io
import itertools
import json
import re

from support import Place, main
from test_import_formats import Files

PIECES = (",", ";", "\t", "\n", "\r", '"', " ", "\u00a0", "x", "-")
TEXTS = ["".join(some) + end for count in (1, 2) for some in itertools.product(PIECES, repeat=count)
         for end in ("", "=PI()", "&PI()&")]
TEXTS += ["x" * length + ";=PI()" for length in range(252, 257)]
TEXTS += [f"x;{sign}PI()" for sign in "+@\uff1d"]
LONG = "x" * 9000 + "\n-PI()"
TYPED = (({"row": ["x;=PI()", -1], "version": 1}, "row"), ("-inf", "float"), (-7, "int"),
         ({"array": [1, -2] * 2000, "dtype": "i4", "shape": [4000]}, "array"), (LONG, "string"),
         ('["x,=PI()"]', "json"))
LITERAL = r'"(?:[^"]|"")*"'
# What release 0.2 wrote for these values.
OLD = ('\ufeffkey,value,type\r\n"=""007""",x;=PI(),string\r\nb,"=""=a;=b""",string\r\n'
       "c,-inf,float\r\n")
OLD_VALUES = {"007": "x;=PI()", "b": "=a;=b", "c": "-inf"}


def formulas(text, delimiter):
    """The cells that would compute something. Text literals do not; nor does a cell that a wrong
    split has left with a literal first and with no stored text outside of literals."""
    for row in csv.reader(io.StringIO(text, newline=""), delimiter=delimiter):
        for cell in map(str.strip, row):
            if cell.startswith(("=", "+", "-", "@", "\uff1d")) and not re.fullmatch(r"-\d+", cell):
                code = re.sub(LITERAL + '|"[^"]*$', "", cell)
                if not cell.startswith('="') or "PI" in code:
                    yield cell


def test(checks):
    with Place("spreadsheet") as place:
        files = Files(checks, place)
        node = files.node
        node.start()
        rows = [{"key": text, "field": ["f"], "value": "x"} for text in TEXTS]
        for key in ("k", "007"):  # The second is written as a formula.
            rows += [{"key": key, "field": [text], "value": text} for text in TEXTS]
            rows += [{"key": key, "field": [f"typed {kind}"], "value": value, "type": kind}
                     for value, kind in TYPED]
        first = files.fresh("map")
        made = node.json("import", "s", first, "-", data="\n".join(map(json.dumps, rows)))
        checks.equal((made.one().get("rows"), made.err), (len(rows), ""), "the texts are stored")
        stored = node.run("export", "s", first).raw
        for separator in ",;\t| =":
            style = ("--format", "csv", "--spreadsheet", f"--separator={separator}")
            made = node.run("export", "s", first, *style)
            checks.that(made.code == 0 and "base64url: 4;" in made.err, "long texts are told", made)
            for delimiter in {",", ";", "\t", separator}:
                found = list(formulas(made.raw.decode("utf-8-sig"), delimiter))
                checks.equal(found[:3], [], f"separated by {separator!r}, split on {delimiter!r}")
            second = files.fresh("map")
            node.run("import", "s", second, "-", *style, data=made.raw)
            checks.that(node.run("export", "s", second).raw == stored,
                        f"separated by {separator!r}, the data comes back")
        files.check("a table of release 0.2", place.write("x.csv", OLD), ("--spreadsheet",),
                    OLD_VALUES)


if __name__ == "__main__":
    main(test)
