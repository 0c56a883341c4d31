#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that errors name the meshnode command or flag that solves them, and that 'repair' and
'space upgrade' do not report or act on faults that do not exist."""

import os
import pathlib
import re

from support import ROOT, Place, main


def new_node(place, name):
    node = place.node(name)
    node.run("space", "create", "s")
    node.run("collection", "s", "r", "--type", "register")
    node.run("put", "s", "r", "k", "kept")
    return node


def fails(checks, answer, code, *fragments):
    checks.that(answer.code == code and all(text in answer.err for text in fragments),
                f"exit code {code} and {fragments}", answer)


def repair_with_bad_key(checks, place):
    """A fault in identity.key must not cost the healthy store, even if the path is too long for
    the library's message."""
    for name in ("key", "k" * 250):
        node = new_node(place, name)
        key, store = (pathlib.Path(node.folder, file) for file in ("identity.key", "data.mdb"))
        good, data = key.read_bytes(), store.read_bytes()
        for bad in (b"x\n", good[:-1], good[:-1] + bytes([good[-1] ^ 1]), None):
            if bad is None:
                key.unlink()
            else:
                key.write_bytes(bad)
            files = sorted(os.listdir(node.folder))
            fails(checks, node.run("put", "s", "r", "k", "v"), 4, "meshnode restore")
            fails(checks, node.run("repair"), 4, "cannot replace the key")
            checks.that(sorted(os.listdir(node.folder)) == files and store.read_bytes() == data,
                        "repair changes nothing")
        key.touch(0o600)
        key.write_bytes(good)
        checks.equal(node.run("put", "s", "r", "other", "v").code, 0, "the restored key works")
        checks.equal(node.run("get", "s", "r", "k").out, "kept\n", "the data is kept")


def repair_with_bad_store(checks, place):
    node = new_node(place, "store")
    ticket = node.run("space", "invite", "s").out.strip()
    os.truncate(os.path.join(node.folder, "data.mdb"), 12288)
    for words in (("get", "s", "r", "k"), ("run",)):
        fails(checks, node.run(*words), 4, "meshnode repair", "meshnode restore")
    checks.equal(node.run("repair").code, 0, "repair")
    joined = node.run("space", "join", ticket)
    checks.that(joined.code == 0 and "existing identity" in joined.err, "the same node", joined)


def upgrade_of_a_default_space(checks, node):
    checks.equal(node.json("space", "upgrade", "s").one(),
                 {"too_old": [], "away": [], "space_version": 4}, "the recovery key is not away")
    checks.equal(node.run("space", "upgrade", "s").out,
                 "'s' has version 4 already; there is nothing to upgrade\n", "no warning")


def flags_and_commands(checks, node):
    node.run("collection", "s", "g", "--type", "register", "--guard", "1", "1")
    node.run("import", "s", "g", "-", "--format", "json", data='{"a":1,"b":2,"c":3}')
    deletes = "".join(f'{{"op":"del","collection":"g","key":"{key}"}}\n' for key in "abc")
    fails(checks, node.run("txn", "s", data=deletes), 5, "--mass")
    for flag, value in (("--history", "10"), ("--rate", "1kB")):
        answer = node.run("run", flag, value)
        fails(checks, answer, 2, flag)
        checks.that("option " not in answer.err, "no C option name", answer)
    fails(checks, node.run("restore", "-", data=node.run("backup", "-").raw), 5, "-d DIR")
    fails(checks, node.run("undo", "s", "2026-07-01T12:00Z"), 2, "--to")
    fails(checks, node.run("sync", "--timeout", "0.1"), 1, "--peer")
    ticket = node.run("space", "invite", "s").out.strip()
    answer = node.run("space", "invite", "s", "--withdraw", ticket)
    fails(checks, answer, 1, "--list")
    checks.that(ticket[:12] not in answer.err, "the ticket is not echoed", answer)
    checks.that(node.start(listen=()), "the node runs")
    fails(checks, node.run("sync"), 5, "meshnode wait")


def fragments_exist(checks):
    """Library errors are recognized by their text, so a reworded error loses its remedy."""
    sources = {path: re.sub(r'"\s+"', "", re.sub(r"(?s)/\* .*?\*/", "", path.read_text("utf-8")))
               for path in pathlib.Path(ROOT, "lib").rglob("*.[ch]")}
    table = sources.pop(pathlib.Path(ROOT, "lib", "tables", "reader", "remedies.c"))
    library = "".join(sources.values())
    text = r'"((?:[^"\\]|\\.)*)"'
    cell = rf",\s+(?:{text}|REMEDY_\w+)"
    rows = re.findall(rf"\{{(?:NULL|REMEDY_ANYWHERE|{text}),\s+{text}{cell}{cell}\}}", table)
    checks.that(5 < len(rows) == table.count("},\n"), "each row fills every column", rows)
    for _, fragment, _, _ in rows:
        checks.that(fragment in library, "a library message has the fragment", fragment)
        # The message of a load passes through the table twice on its way to Python.
        checks.that(all(fragment not in row[3] for row in rows), "it is replaced once", fragment)
    programs = "".join(re.sub(r'"\s+"', "", re.sub(r"(?s)/\* .*?\*/", "", path.read_text("utf-8")))
                       for path in pathlib.Path(ROOT, "programs", "meshnode").rglob("*.c"))
    restated = programs + "".join(row[2] for row in rows)
    for fragment in re.findall(rf"REMEDY_ANYWHERE,\s+{text}", table):
        checks.that(fragment not in restated, "meshnode's own text stays as it is", fragment)


def test(checks):
    fragments_exist(checks)
    with Place("remedies") as place:
        repair_with_bad_key(checks, place)
        repair_with_bad_store(checks, place)
        node = new_node(place, "node")
        upgrade_of_a_default_space(checks, node)
        flags_and_commands(checks, node)


if __name__ == "__main__":
    main(test)
