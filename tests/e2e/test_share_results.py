#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`clone`, `sync` and `tag` are silent only if they have the bytes that are on the sharer's disk.
Single files and the targets of links can be shared, and no output has a misleading name."""

import json
import os
import shutil
import subprocess
import sys

from sharers import Machine, first_line
from support import MESHNODE, Place, main, until
from test_share import refused


def restart(a):
    node = a.start("run", "--shares")
    assert until(lambda: a.run("peers").code == 0, 60)
    return node


def single_file(checks, a, b, _):
    def clone(why):
        done = b.must("clone", ticket, "out")
        checks.equal((b.tree("out") == a.tree("in"), done.err), (True, ""), why)

    a.write("blob", os.urandom(2_000_000))
    (a.home / "in").mkdir()
    (b.home / "out").mkdir()
    (a.home / "in/m.parquet").symlink_to("../blob")
    sharer, ticket = a.serve("in/m.parquet")
    clone("the bytes arrive under the link's name")
    checks.equal(a.must("tag", "m", "v1").err, "", "a tag has nothing to report")
    refused(checks, b.run("clone", ticket, "m.csv"), "says csv")
    a.write("blob", "")
    shutil.rmtree(b.home / "meshnode-data")
    clone("an edit follows, also to a new node")
    sharer.kill()
    a.write("blob", "1.50,\r\n")
    refused(checks, a.run("tag", "m", "v2"), "has changed")
    a.home = a.home.rename(a.home.with_name("renamed"))
    restart(a)
    clone("so does an edit while the node was down, in a renamed project")
    with open(a.home / "blob", "wb", buffering=0) as unfinished:
        unfinished.write(b"half")
        refused(checks, b.run("clone", ticket, "out"), "outdated")
        checks.that("outdated" in b.must("clone", ticket, "out", "--anyway").err, "or it warns")
        checks.equal(b.tree("out"), {"m.parquet": b"1.50,\r\n"}, "and is not sent")
    b.write("out/m.parquet", "mine")
    refused(checks, b.run("clone", ticket, "out"), "not an unedited clone")


def table(checks, a, b, _):
    a.write("t.csv", "id,v\n1,a\n")
    _, ticket = a.serve("t.csv", "--key", "id")
    for name in ("t.parquet", "t.XLSX", "t.csv.gz"):
        refused(checks, b.run("clone", ticket, name), "change the extension")
    for words in (("backup", "own.zip"), ("bundle", "create", "t", "own.tar"),
                  ("audit", "export", "t", "own.csv")):
        checks.that("change the extension" in a.must(*words).err and (a.home / words[-1]).exists(),
                    "a container of meshsync is written with a warning")
    refused(checks, a.run("get", "t", "t", "a.csv", "--file", "x.npy"), "change the extension")
    checks.equal([*a.home.glob("x.*"), *b.home.glob("t.*")], [], "nothing is written")
    for name in ("out.csv", "out.jsonl"):
        with open(a.home / name, "w") as out:
            done = subprocess.run([MESHNODE, "export", "t", "t"], cwd=a.home, env=a.env, stdout=out,
                                  stderr=subprocess.PIPE, check=True)
        checks.equal(bool(done.stderr), name == "out.csv", f"a redirection to {name}")
    refused(checks, a.run("share", "t.csv"), "with --key")
    for n, (rows, differs) in enumerate((("id,v\n1,a\n1,b\n", True), ("id,v\n1,a\n", False))):
        a.write("t.csv", rows)
        said = [b.run("clone", ticket, "t.csv"), b.run("sync"), a.run("tag", "t", f"v{n}")]
        checks.equal([one.code for one in said], [int(differs)] * 3, f"the codes for {rows!r}")
        checks.equal(["has changed" in one.err for one in said], [differs] * 3, repr(rows))


def links(checks, a, b, _):
    wanted = {"w.bin": os.urandom(300_000), "config": b"{}", "images/cat/1": b"c" * 999}
    (a.home / "model").mkdir()
    for name, data in wanted.items():
        a.write(f"blobs/{name}", data)
        top = name.split("/")[0]
        (a.home / "model" / top).symlink_to(f"../blobs/{top}")
    a.write("secret", "private")
    sharer, ticket = a.serve("model", "--write")
    checks.that(all(word in a.text(sharer.log) for word in ("'w.bin'", "'images'", "--copy-links")),
                "the links are named", a.text(sharer.log))
    (a.home / "model/node").symlink_to("../meshnode-data")
    refused(checks, a.run("share", "model", "--copy-links"), "secret key")
    (a.home / "model/node").unlink()
    checks.that("warning" not in a.must("share", "model", "--copy-links").err, "or copied")
    b.must("clone", ticket, "copy")
    checks.equal(b.tree("copy") == wanted, True, "the targets arrive as files")
    sharer.stop()
    wanted["config"] = b"{ }"
    a.write("blobs/config", wanted["config"])
    restart(a)
    (a.home / "model/loop").symlink_to("..")
    (a.home / "blobs/images").rename(a.home / "away")
    refused(checks, b.run("clone", ticket, "copy"), "outdated")
    checks.equal(b.tree("copy") == wanted, True, "they neither add nor delete, and edits follow")
    (a.home / "away").rename(a.home / "blobs/images")
    (a.home / "model/loop").unlink()
    b.write("copy/w.bin", "edited")
    b.write("copy/images/new", "n")
    (b.home / "copy/images/cat/1").unlink()
    (b.home / "copy/config").chmod(0o755)
    (b.home / "copy/leak").symlink_to("../secret")
    b.must("clone", ticket, "copy", "--anyway")
    told = a.run("folder", "sync", "model")
    checks.that(told.code == 1 and "through a link" in told.out, "the owner is told", told)
    checks.equal((a.tree("blobs") == wanted, os.access(a.home / "blobs/config", os.X_OK),
                  sorted(os.listdir(a.home / "model"))),
                 (True, False, [".meshsync", "config", "images", "w.bin"]), "nothing is written")


def folder(checks, a, b, c):
    for n in range(150):
        a.write(f"data/many/{n}", "x" * 100)
    a.write("data/kept", "k")
    sharer, ticket = a.serve("data", "--write")
    b.must("clone", ticket, "copy")
    shutil.rmtree(a.home / "data/many")
    refused(checks, a.run("share", "data"), "delete guard")
    refused(checks, b.run("clone", ticket, "copy"), "differs from the shared folder")
    refused(checks, a.run("tag", "data", "v1"), "deletions are held")
    checks.that("are held" in a.must("tag", "data", "v1", "--anyway").err, "or it warns")
    synced = b.run("sync")
    checks.that(synced.code == 1 and "not in sync" in synced.out, "a colleague's sync fails")
    checks.that(a.run("folder", "sync", "data", "--peers", "1").code > 0, "--peers fails")
    a.must("folder", "approve", "data")
    b.write("copy/model", os.urandom(3_000_000))
    b.must("clone", ticket, "copy", "--rate", "2MB")
    c.must("clone", ticket, "copy")
    checks.equal(c.tree("copy") == b.tree("copy"), True, "a writer's clone has uploaded")
    (a.home / "data").rename(a.home / "away")
    refused(checks, b.run("clone", ticket, "copy"), "differs from the shared folder")
    (a.home / "away").rename(a.home / "data")
    with open(a.home / "data/open", "wb", buffering=0) as unfinished:
        unfinished.write(b"\0half")
        a.share("data")
    sharer.kill()
    (a.home / "data/open").unlink()
    a.write("data/kept", os.urandom(5_000_000))
    restart(a)
    done = b.must("clone", ticket, "copy")
    checks.equal((b.tree("copy") == a.tree("data"), done.err), (True, ""), "offline edits arrive")
    a.must("put", "data", "meshsync.share", "manifest",
           '{"collection":"data","format":"folder","ready":false}')
    checks.equal(b.run("clone", ticket, "copy").code, 0, "the node finishes an interrupted share")


def lacking_file(checks, a, b, c):
    """The only connected peer has edited its copy of one file."""
    a.write("d/first", "1")
    sharer, ticket = a.serve("d")
    c.must("clone", ticket)
    sharer.stop()
    for index in range(9):
        a.write(f"d/{index}.jpg", os.urandom(70000))
    sharer, ticket = a.serve("d")
    b.must("clone", ticket)
    sharer.stop()
    b.write("d/5.jpg", "edited")
    peer = b.start("run", "--listen", "127.0.0.1:0", "--json")
    address = json.loads(first_line(peer))["listening"]
    refused(checks, c.run("clone", ticket, "--peer", address, "--timeout", "10"), "has '5.jpg'")


PYTHON_SHARER = """
import sys, meshsync
with meshsync.open("meshnode-data", listen="127.0.0.1:0") as node:
    print(node.addresses[0], flush=True)
    sys.stdin.read()
"""


def python_sharer(checks, a, b, _):
    """The edits are made while no program has the node open."""
    a.write("d/x", "old")
    a.write("f.bin", "old")
    a.write("t.csv", "id,v\n1,old\n")
    sharer, of_folder = a.serve("d")
    of_file, of_table = a.share("f.bin"), a.share("t.csv", "--key", "id")
    sharer.stop()
    a.write("d/x", "edited")
    a.write("f.bin", "edited")
    with subprocess.Popen([sys.executable, "-c", PYTHON_SHARER], cwd=a.home, text=True,
                          env=a.env | {"PYTHONPATH": f"{os.path.dirname(MESHNODE)}/python"},
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
        peer = "--peer", program.stdout.readline().strip()
        for ticket in of_folder, of_file, of_table:
            checks.equal(b.run("clone", ticket, *peer).code, 0, "a clone is confirmed")
        checks.equal((b.text("d/x"), b.text("f.bin")), ("edited", "edited"), "and current")
        a.write("t.csv", "id,v\n1,edited\n")
        refused(checks, b.run("clone", of_table, *peer), "has changed")
    checks.equal(program.returncode, 0, "the program closes its node")


def refusals_leave_nothing(checks, a, b, _):
    for name in "f.bin", "t.csv", "pushed/x":
        a.write(name, "id,v\n1,shared\n")
        b.write(name, "mine")
    _, of_file = a.serve("f.bin")
    a.must("push", "pushed")
    of_table, of_path = a.share("t.csv", "--key", "id"), a.share("pushed")
    for ticket, text, *more in ((of_file, "exists"), (of_table, "exists"),
                                (of_table, "says parquet", "t.parquet"),
                                (of_path, "name another path"),
                                (of_path, "no version", "new", "--at", "absent")):
        refused(checks, b.run("clone", ticket, *more), text)
        checks.equal(b.run("space", "list", "--json").out, "", f"no space is left: {text}")
    for ticket, name in (of_file, "g.bin"), (of_table, "u.csv"), (of_path, "copy"):
        checks.equal(b.run("clone", ticket, name).code, 0, "the ticket still works")
    refused(checks, b.run("clone", of_file), "exists")
    checks.equal(len(b.must("space", "list", "--json").lines()), 3, "an earlier join stays")


def test(checks):
    for case in (single_file, table, links, folder, lacking_file, python_sharer,
                 refusals_leave_nothing):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("results") as place:
                case(checks, *(Machine(place, name) for name in "abc"))


if __name__ == "__main__":
    main(test)
