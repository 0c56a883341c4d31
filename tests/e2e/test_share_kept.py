#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A kept sharer and a kept clone of a folder, a table and a single file continue in another
directory, as does the base of a table that others have edited. With --keep or --keep-base, this
build writes them into tests/vectors instead."""

import json
import subprocess
import sys

from sharers import Machine, first_line
from support import ROOT, Place, main
from test_share_lasting import SHARES, contents, run, share_all

KEPT = f"{ROOT}/tests/vectors/shares-1.tar.xz"
KEPT_BASE = f"{ROOT}/tests/vectors/share-base-1.tar.xz"


def fill(a, word):
    a.write("data/file", word * 500)
    a.write("model.bin", word * 600)
    a.write("t.csv", f"id,v\n1,same\n2,{word}\n")


def keep(place, a, b):
    fill(a, "kept")
    node = a.start("share", "data", "--listen", f"unix:{place.path('kept.sock')}")
    first_line(node)
    tickets = share_all(a, ".", "--expires", "never")
    b.write("tickets.json", json.dumps(tickets))
    for ticket in tickets.values():
        b.must("clone", ticket)
    node.stop()
    subprocess.run(["tar", "-cSJf", KEPT, "--format=posix", "-C", place.folder, "a", "b"],
                   check=True)


def kept_base(checks, place):
    a = Machine(place, "a")
    rows = "id,day,x,y\n1,01/02/2024,1.5,a\n2,03/04/2024,2.5,b\n3,05/06/2024,3.5,c\n"
    if "--keep-base" in sys.argv:
        a.write("t.csv", rows)
        a.serve("t.csv", "--key", "id", "--date-order", "dmy")[0].stop()
        a.must("put", "t", "t", "1", '{"y":"edited"}', "--json-value", "--update")
        subprocess.run(["tar", "-cSJf", KEPT_BASE, "--format=posix", "-C", place.folder, "a"],
                       check=True)
        return
    subprocess.run(["tar", "-xpf", KEPT_BASE, "-C", place.folder], check=True)
    a.write("t.csv", rows.replace("1.5", "7.5").replace("3,05/06", "4,07/08"))
    a.serve("t.csv", "--key", "id")
    checks.equal(a.must("export", "t", "t", "--format", "csv").out.split()[1:],
                 ["1,2024-02-01,7.5,edited", "2,2024-04-03,2.5,b", "4,2024-08-07,3.5,c"],
                 "the kept base shows the file's edits")


def test(checks):
    with Place("share-base") as place:
        kept_base(checks, place)
    with Place("shares") as place:
        a, b = (Machine(place, name) for name in "ab")
        if "--keep" in sys.argv:
            keep(place, a, b)
            return
        subprocess.run(["tar", "-xpf", KEPT, "-C", place.folder], check=True)
        tickets = json.loads(b.text("tickets.json"))
        address = f"unix:{place.path('new.sock')}"
        a.write("model.bin", "edited while the node was down")
        node = run(a, "--shares", "--listen", address)
        checks.that("kept.sock" in a.text(node.log), "the address is known", a.text(node.log))
        for name, upgrades in (("model.bin", [True]), ("t.csv", [])):
            said = b.must("clone", tickets[name], "--peer", address).err
            checks.equal(["node: upgraded" in line for line in said.splitlines()], upgrades,
                         f"{name} is found, and only the first opening logs the upgrade: {said}")
            checks.equal(b.text(name), a.text(name), "and current")
        b.must("clone", tickets["data"], "--peer", address)
        fill(a, "new")
        share_all(a, ".")
        updates = [b.must("clone", tickets[name], "--json").one()["update"] for name in SHARES]
        checks.equal([(one["unit"], one["changed"]) for one in updates],
                     [("file", 1), ("row", 1), ("file", 1)], "the earlier copies are known")
        checks.equal(contents(b, "."), contents(a, "."), "and updated")


if __name__ == "__main__":
    main(test)
