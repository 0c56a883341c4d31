#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`share` and `clone` copy folders and tables completely, can be repeated, and neither reveal nor
overwrite anything else. `import` creates a missing table with a lossless key."""

import json
import os
import shutil
import signal
import sys
import time

from sharers import Machine, first_line
from support import Place, main, until


def refused(checks, answer, says):
    checks.that(answer.code > 0 and says in answer.err and not answer.out, says, answer)


def folders(checks, a, b, c):
    for name, data in (("big", os.urandom(300_000)), ("sub/ä b", "x"), ("empty", "")):
        a.write(f"data/{name}", data)
    a.write("other/data/secret", "private")
    sharer, ticket = a.serve("data")
    a.share("other/data", "--expires", "never")
    b.write("mine/big", "unrelated")
    refused(checks, b.run("clone", ticket, "mine"), "choose a new directory")
    checks.equal(os.listdir(b.home / "mine"), ["big"], "an unrelated folder is untouched")
    refused(checks, a.run("clone", ticket, "copy"), "second node")
    for _ in range(2):
        shutil.rmtree(b.home / "copy", ignore_errors=True)
        b.must("clone", "-", "copy", data=ticket)
        checks.equal(b.tree("copy"), a.tree("data"), "a new or deleted copy is filled")
    checks.equal(len(b.must("space", "list", "--json").lines()), 1, "a ticket gives one share")
    checks.equal(b.run("put", "copy", "data", "k", "v").code, 5, "the ticket is read-only")
    refused(checks, b.run("share", "copy", "--listen", "127.0.0.1:0"), "cannot invite")

    found = {item["code"] for item in a.run("doctor", "--json").one()["findings"]}
    checks.equal(found & {"isolated", "no-peer-address", "node-stopped"}, set(), "clones may exit")
    checks.equal(sharer.stop(), 0, "a signal ends the share")
    refused(checks, b.run("clone", ticket, "copy", "--timeout", "0.5"), "tried 127.0.0.1:")
    (a.home / "data/empty").unlink()
    a.write("data/new", "n")
    sharer, brief = a.serve("data", "--expires", "0.5", "--write")
    expired = time.time() + 0.6
    until(lambda: time.time() > expired, 5)
    checks.that("stays a reader" in b.must("clone", brief, "copy").err, "the role is reported")
    checks.equal(b.tree("copy"), a.tree("data"), "an expired ticket updates a copy")
    refused(checks, c.run("clone", brief, "copy"), "expired")
    b.write("copy/notes", "mine")
    b.must("clone", brief, "copy")
    b.write("copy/new", "edited")
    refused(checks, b.run("clone", brief, "copy"), "differs at 'new'")
    checks.equal(b.text("copy/new"), "edited", "an edit is kept")

    follower = c.start("clone", a.share("other/data", "--write"), "both", "--follow")
    first_line(follower)
    c.write("both/reply", "r")
    checks.that(until(lambda: a.text("other/data/reply") == "r", 60), "a writer's file arrives")
    c.must("clone", a.share("data"), "copy")
    checks.equal(c.tree("copy"), a.tree("data"), "a clone uses the running node")
    a.must("access", "revoke", "data-2", c.must("id", "--json").one()["id"])
    checks.equal(follower.process.wait(60), 5, "a revoked follower ends")
    (a.home / "other/data").rename(a.home / "moved")
    refused(checks, a.run("share", "moved"), "moved folder")
    a.must("folder", "add", "data-2", "moved", "--collection", "data")
    checks.equal([a.must("share", name, "--json").one()["space"] for name in ("data", "moved")],
                 ["data", "data-2"], "a moved folder keeps its share")
    (a.home / "moved").rename(a.home / "gone")
    a.write("moved/new", "not for the earlier readers")
    refused(checks, a.run("share", "moved"), "folder remove data-2")
    a.must("collection", "data", "payroll", "--type", "register")
    refused(checks, a.run("share", "data"), "would reveal")


def rejoin(checks, a, b, _):
    """The sharer opens the space at the start of the session, when the other node lacks it."""
    a.write("data/file", "x" * 999)
    _, ticket = a.serve("data")
    b.must("clone", ticket, "first")
    b.must("space", "leave", "first", "--erase")
    idle = b.start("run")
    assert until(lambda: '"live"' in b.run("peers", "--json").out, 60)
    b.must("clone", ticket, "second", "--timeout", "20")
    checks.equal(b.tree("second"), a.tree("data"), "a node that has left clones again")
    checks.that("PROTOCOL" not in b.text(idle.log), "without a violation", b.text(idle.log))


def incomplete(checks, a, b, c):
    a.write("data/big", os.urandom(3_000_000))
    sharer, ticket = a.serve("data", "--rate", "16KiB")
    for end, code in (("stop", 3), ("kill", -9)):
        clone = b.start("clone", ticket, "copy")
        until(lambda: b.run("peers").code == 0 and (b.home / "copy").exists(), 60)
        checks.equal(getattr(clone, end)(), code, "an interrupted clone fails")
    sharer.kill()
    sharer, ticket = a.serve("data")
    a.must("put", "data", "meshsync.share", "manifest",
           '{"collection":"data","format":"folder","ready":false}')
    clone = b.start("clone", ticket, "copy", "--verbose")
    checks.that(until(lambda: "has not finished" in b.text(clone.log), 60), "it awaits the scan")
    a.write("data/late", "l")
    a.share("data")
    checks.equal((clone.process.wait(60), b.tree("copy")), (0, a.tree("data")), "it resumes")
    with open(a.home / "data/model.pt", "wb", buffering=0) as unfinished:
        unfinished.write(b"half")
        refused(checks, b.run("clone", a.share("data"), "copy"), "lacks 'model.pt'")
    (a.home / "data/link").symlink_to("../outside")
    refused(checks, b.run("clone", a.share("data"), "copy"), "differs at 'link'")
    refused(checks, b.run("clone", ticket, "copy"), "--links all")
    b.must("clone", ticket, "copy", "--links", "all")
    a.write("t.csv", "id,v\n1,2\n")
    both = [c.start("clone", *words, "--links", "all")
            for words in ((a.share("t.csv", "--key", "id"), "t.csv"), (ticket, "copy"))]
    checks.equal([one.process.wait(60) for one in both], [0, 0],
                 f"two clones start at once: {[c.text(one.log) for one in both]}")
    checks.equal(c.tree("copy"), a.tree("data"), "and complete")


def own_directory(checks, a, b, _):
    a.write("work/file", "f")
    a.must("init", cwd="work")
    (a.home / "nodes").mkdir()
    a.must("init", "-d", "nodes/one")
    for words in (["."], ["meshnode-data"], ["nodes"], ["work", "-d", "work/node"]):
        refused(checks, a.run("share", *words), "node's")
    refused(checks, a.run("share", "typo"), "No such file")
    refused(checks, a.run("share", "work/file", "--write"), "--key")
    _, ticket = a.serve(".", cwd="work")
    (b.home / "here").mkdir()
    b.write("secret", os.urandom(16).hex())
    b.must("clone", ticket, ".", "--encrypt", "--cost", "minimal", "--secret-file", "../secret",
           cwd="here")
    checks.equal(b.tree("here"), {"file": b"f"}, "no node is shared")
    checks.that("identity" not in a.must("scan", "work", "work").out, "or committed")


def tables(checks, a, b, c):
    share = ("t.csv", "--key", "id")
    a.write("t.csv", "id,v\n1,a\n1,b\n")
    refused(checks, a.run("share", *share, "--listen", "127.0.0.1:0"), "line 3")
    checks.equal(a.run("space", "list").out, "", "a refused file leaves no space")
    a.write("t.csv", "id,v\n10,1\n2,2\n")
    _, ticket = a.serve(*share)
    follower = c.start("clone", ticket, "t.csv", "--follow")
    b.must("clone", ticket, "out/t.json")
    checks.equal(json.loads(b.text("out/t.json")), [{"id": 2, "v": 2}, {"id": 10, "v": 1}], "JSON")
    for rows in ("id,v\n2,5\n3,\n", "id,v,w\n2,0.5,x\n", "id,w\n", "id,w\n007,y\n7,z\n"):
        a.write("t.csv", rows)
        is_empty = rows == "id,w\n"
        if is_empty:
            refused(checks, a.run("share", *share), "--mass")
        b.must("clone", a.share(*share, *["--mass"] * is_empty), "t.csv")
        wanted = "id,v,w\n" if is_empty else rows  # Only rows show the types.
        checks.equal(b.text("t.csv"), wanted, "the copy follows an edited file")
    checks.that(until(lambda: c.text("t.csv") == rows, 60), "so does a follower's")
    checks.equal(follower.stop(), 0, "a signal ends it")
    a.write("t.csv", "id,other\n1,a\n1,b\n")
    refused(checks, a.run("share", *share), "line 3")
    refused(checks, b.run("clone", ticket, "out"), "may be outdated")
    checks.equal(b.text("out/t.csv"), rows, "a refused edit changes nothing")
    for name in ("t.csv", "unrelated.csv"):
        b.write(name, "mine")
        refused(checks, b.run("clone", ticket, name), "not an unedited clone")
        checks.equal(b.text(name), "mine", "the file is kept")
    a.must("put", "t", "t", "8", '{"w":"put"}', "--json-value")
    a.write("t.csv", rows)
    checks.that("clones get the table" in a.must("share", *share).err, "the file is outdated")
    a.write("t.csv", "id,w\nk,v\n")
    b.must("clone", a.share(*share), "t.tsv")
    checks.equal(b.text("t.tsv"), "id\tw\n8\tput\nk\tv\n", "the table's own row stays")
    b.must("clone", a.share(*share, "--overwrite"), "t.tsv")
    checks.equal(b.text("t.tsv"), "id\tw\nk\tv\n", "the file wins on request")
    a.write("b.csv", "id,on\n1,true\n")
    a.share("b.csv", "--key", "id")
    a.write("b.csv", "id,on\n1,WAHR\n")
    refused(checks, a.run("share", "b.csv", "--key", "id"), "write true or false")
    b.must("clone", a.share("b.csv", "--key", "id", "--overwrite"), "b.csv")
    checks.equal(b.text("b.csv"), "id,on\n1,WAHR\n", "booleans become text only on request")
    objects = [{"site": "a", "day": f"2024-01-0{n}", "tags": ["x"], "n": 2**60 + n} for n in (1, 2)]
    for kept in (objects, objects[1:]):
        a.write("j.json", json.dumps(kept))
        b.must("clone", a.share("j.json", "--key", "site,day"), "j")
        checks.equal(json.loads(b.text("j")), kept, "a compound key")


def interrupted_import(checks, a, b, _):
    """Kills `share` at each of its syncs, until one leaves the update unfinished."""
    def interrupt(value):
        for count in range(1, 50):
            a.write("t.csv", f"id,v\n1,{value}-{count}\n2,x\n")
            a.within = ("strace", "-fo", "/dev/null", "--trace=fdatasync",
                        f"--inject=fdatasync:signal=KILL:when={count}")
            a.run("share", *share, "--listen", "127.0.0.1:0")
            a.within = ()
            if '"ready":false' in a.must("get", "t", "meshsync.share", "manifest").out:
                return
        raise AssertionError("no import was interrupted")

    def repeat(value):
        a.serve(*share)[0].stop()
        checks.that(value in a.must("get", "t", "t", "1").out, "a repeat applies the file's edit")

    share = ("t.csv", "--key", "id", "--write")
    a.write("t.csv", "id,v\n1,x\n2,x\n")
    sharer, ticket = a.serve(*share)
    b.must("clone", ticket, "t.csv")
    sharer.stop()
    interrupt("first")
    repeat("first")
    interrupt("own")
    a.must("put", "t", "t", "2", '{"v":"local"}', "--json-value")
    repeat("own")
    checks.that("local" in a.must("get", "t", "t", "2").out, "an edit on this node is kept")
    sharer, ticket = a.serve(*share, "--overwrite")
    b.must("clone", ticket, "t.csv")
    sharer.stop()
    interrupt("second")
    b.must("put", "t", "t", "2", '{"v":"edited"}', "--json-value")
    b.must("bundle", "create", "t", b.home / "edit")
    a.must("bundle", "apply", b.home / "edit")
    repeat("second")
    checks.that("edited" in a.must("get", "t", "t", "2").out, "the other's edit is kept")
    a.serve(*share, "--overwrite")
    checks.that("edited" not in a.must("get", "t", "t", "2").out, "the file wins on request")


def edited_while_saving(checks, a, b, _):
    """`clone` stops at each sync. The user saves the old file while the temporary one is synced."""
    a.write("t.csv", "id,v\n1,x\n")
    b.must("clone", a.serve("t.csv", "--key", "id")[1], "t.csv")
    a.write("t.csv", "id,v\n1,y\n")
    trace = b.home / "trace"
    trace.touch()
    b.within = ("strace", "-Dfyo", trace, "--trace=fsync", "--inject=fsync:signal=STOP")
    clone = b.start("clone", a.share("t.csv", "--key", "id"), "t.csv").process
    resumed = 0
    while clone.poll() is None:
        calls = trace.read_text().split("fsync(")
        if len(calls) > resumed and "stopped by" in calls[-1]:
            resumed = len(calls)
            if calls[-1].partition("<")[2].startswith((f"{b.home}/#", f"{b.home}/.")):
                b.write("t.csv", "mine")
            clone.send_signal(signal.SIGCONT)
        time.sleep(0.01)
    checks.equal((clone.returncode != 0, b.text("t.csv")), (True, "mine"), "the edit is kept")


def imports(checks, a, *_):
    a.must("space", "create", "s")
    a.must("collection", "s", "empty", "--type", "register")
    a.must("collection", "s", "old", "--columns", "v:i8")

    def load(name, keys, *more, column="id"):
        return a.run("import", "s", name, "-", "--format", "csv", "--key", column, *more,
                     data=f"{column},v\n" + "".join(f"{key},1\n" for key in keys))

    def stored(name):
        return [line["key"] for line in a.must("export", "s", name).lines()]

    for n, keys in enumerate(([-1, 2, 10], ["007", "7"], ["+1", "2"], ["-0", "0"], ["1.0", "2"],
                              ["1", "9" * 30], ["1", "NA"], ["2024-01-31"], [" 1", "2"])):
        load(f"t{n}", keys, "--infer-types")
        checks.equal(stored(f"t{n}"), keys, "the key is lossless")
    load("named", [2, 10], "--infer-types", column="key")
    checks.equal(stored("named"), [2, 10], "a column named key")
    for name in ("old", "empty", "plain"):
        load(name, [2, 10])
    checks.equal([stored("empty"), stored("plain")], [[2, 10]] * 2, "keys are typed by default")
    checks.equal(stored("old"), ["10", "2"], "a table with columns keeps its text keys")
    checks.equal((load("bad", [1, 1], "--infer-types").code, a.run("export", "s", "bad").code),
                 (2, 1), "a refused file leaves no table")
    for keys in ([1, 1], [1, ""], [1, "2,3,4"], [1, "k" * 5000]):
        refused(checks, load("bad", keys), "line 3")
        checks.equal(a.run("export", "s", "bad").code, 1, "whatever its error")
    for name in ("plain", "many"):
        checks.equal(load(name, range(1001)).code, 0, "two batches")
    checks.equal(a.must("export", "s", "many").out, a.must("export", "s", "plain").out,
                 "a new table gets the same rows as an existing one")


def test(checks):
    for case in (imports, folders, rejoin, incomplete, own_directory, tables, interrupted_import,
                 edited_while_saving):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("share") as place:
                case(checks, *(Machine(place, name) for name in "abc"))


if __name__ == "__main__":
    main(test)
