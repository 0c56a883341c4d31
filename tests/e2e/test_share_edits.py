#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Several people edit a shared table. `share` and a writer's `clone` apply only the edits of their
file, whatever has happened to the node since, and a damaged file deletes nothing."""

import ctypes
import gzip
import os
import shutil
import sys

from sharers import Machine
from support import MESHNODE, Place, main, until

SHARE = ("t.csv", "--key", "id", "--write")


def refused(checks, answer, *says):
    checks.that(answer.code > 0 and all(part in answer.err for part in says), says[0], answer)


def table(machine):
    return machine.must("export", "t", "t", "--format", "csv").out.split()


def reshare(machine, *rows, options=()):
    machine.write("t.csv", "\n".join(rows) + "\n")
    return machine.run("share", *SHARE, *options)


def patch(machine, key, cells):
    machine.must("put", "t", "t", key, cells, "--json-value", "--update")


def count_bases(machine):
    """Asks the library, because no command reads the local spaces of a node."""
    lib = ctypes.CDLL(os.path.join(os.path.dirname(MESHNODE), "libmeshsync.so"))
    options = (ctypes.c_char_p * 512)()  # Larger than meshsync_options, whose path is second.
    node, space, snapshot = (ctypes.c_void_p() for _ in range(3))
    count, out = ctypes.c_uint64(), ctypes.byref
    lib.meshsync_options_init(options, ctypes.c_size_t(ctypes.sizeof(options)))
    options[1] = os.fsencode(machine.home / "meshnode-data")
    assert lib.meshsync_node_open(options, out(node), None) == 0
    assert lib.meshsync_local_ensure(node, b"_shares", out(space), None) == 0
    assert lib.meshsync_snapshot_open(space, out(snapshot), None) == 0
    assert lib.meshsync_snapshot_count(snapshot, b"bases", out(count), None) == 0
    lib.meshsync_snapshot_close(snapshot)
    lib.meshsync_node_close(node)
    return count.value


def both_edit(checks, a, b):
    a.write("t.csv", "id,x,y\n1,1,1\n2,2,2\n3,3,3\n4,4,4\n")
    ticket = a.serve(*SHARE)[1]
    b.must("clone", ticket, "t.csv")
    patch(b, "1", '{"y":10}')
    b.must("del", "t", "t", "2")
    b.must("put", "t", "t", "5", '{"x":5,"y":5}', "--json-value")
    b.must("clone", ticket, "t.csv")
    checks.that(until(lambda: "5,5,5" in table(a), 30), "the colleague's edits arrive")
    for x, counts in ((11, [1, 1, 1]), (12, [0, 1, 0])):
        done = reshare(a, "id,x,y", f"1,{x},1", "2,2,2", "3,3,3", "6,6,6", options=("--json",))
        update = done.one().get("update", {})
        checks.equal([update.get(word) for word in ("added", "changed", "removed")], counts, "rows")
        checks.equal(table(a), ["id,x,y", f"1,{x},10", "3,3,3", "5,5,5", "6,6,6"], "all edits")
    before = table(a)
    clash = ("id,x,y", "1,12,20", "2,2,2", "3,30,3", "6,6,6")
    refused(checks, reshare(a, *clash), "line 2", "y", "--prefer file")
    checks.equal(table(a), before, "a conflict changes nothing")
    b.must("clone", ticket, "t.csv", "--anyway")
    refused(checks, reshare(a, *clash, options=("--prefer", "table")), "only 'file'")
    done = reshare(a, *clash, options=("--prefer", "file"))
    checks.that("0 rows added, 2 changed, 0 removed" in done.err, "the report", done)
    checks.equal(table(a), ["id,x,y", "1,12,20", "3,30,3", "5,5,5", "6,6,6"], "only the cell")

    patch(a, "6", '{"y":60}')
    done = reshare(a, "id,x,y,z", "1,0.5,20,a", "2,2,2,", "3,30,n.a.?,")
    checks.that("'y' is now text" in done.err and "others have edited" in done.err, "told", done)
    checks.equal(table(a),
                 ["id,x,y,z", '1,0.5,"20",a', "3,30.0,n.a.?,", '5,5.0,"5",', '6,6.0,"60",'],
                 "edits survive new and wider columns, and the deletion of their row")
    a.must("collection", "t", "t", "--add-column", "note:str")
    patch(a, "3", '{"note":"n"}')
    done = reshare(a, "id,x,y", "1,0.5,20", "2,2,2", "3,30,7")
    checks.that(done.code == 0, "a column goes", done)
    checks.equal(table(a)[:3], ["id,x,y,note", '1,0.5,"20",', '3,30.0,"7",n'],
                 "a colleague's column")
    refused(checks, reshare(a, "id,x", "k,1"), "--overwrite")
    reshare(a, "id,x", "1,1", options=("--overwrite",))
    checks.equal(table(a), ["id,x", "1,1.0"], "the file wins on request")


def edited_copy(checks, a, b):
    a.write("t.csv", 'id,x,y\n1,1,a\n2,2,""\n3,3,\n')
    ticket = a.serve(*SHARE)[1]
    b.must("clone", ticket, "t.csv")
    reshare(a, "id,x,y", "1,10,a", '2,2,""', "3,3,")
    b.write("t.csv", b.text("t.csv").replace("1,1,a", "1,1,b").replace("3,3,", "4,4,d"))
    done = b.must("clone", ticket, "t.csv")
    wanted = ["id,x,y", "1,10,b", '2,2,""', "4,4,d"]
    checks.that("1 row added, 1 changed, 1 removed" in done.err, "the report", done)
    checks.equal([b.text("t.csv").split(), table(a)], [wanted] * 2, "both have all edits")
    reshare(a, "id,x,y", "1,11,a", '2,2,""', "3,3,")
    for text, says in ((b.text("t.csv").replace("1,10", "1,12"), "--prefer file"),
                       ("id,x,y\n", "--mass"), ("notes\n", "not sent")):
        b.write("t.csv", text)
        refused(checks, b.run("clone", ticket, "t.csv"), says)
        checks.equal((b.text("t.csv"), len(table(b))), (text, 4), "nothing changes")
    b.write("t.csv", "\n".join(wanted).replace("1,10", "1,12"))
    b.must("clone", ticket, "t.csv", "--prefer", "file")
    checks.equal(table(a)[1], "1,12,b", "the copy wins on request")
    earlier = b.text("t.csv")
    for text in (earlier.replace("1,12", "1,13"), earlier):
        b.write("t.csv", text)
        b.must("clone", ticket, "t.csv")
    checks.equal(table(a)[1], "1,12,b", "a return to an earlier version is an edit too")
    b.write("t.csv", "# mine\nx,id,y\n12,1,b\n2,2,\n#N/A,4,d\n")
    refused(checks, b.run("clone", ticket, "t.csv"), "--all-rows")
    b.must("clone", ticket, "t.csv", "--all-rows")


def lasting_base(checks, a, _):
    def share_again(x):
        a.write("t.csv", f"id,x,y\n1,{x},1\n2,2,secret\n")
        a.serve(*SHARE)[0].stop()

    share_again(1)
    patch(a, "1", '{"y":"mine"}')
    share_again(2)
    a.must("space", "compact", "t")
    share_again(3)
    a.must("backup", a.home / "saved")
    restore(a)
    a.must("space", "caught-up", "t", "--assume")
    share_again(4)
    checks.equal(table(a), ["id,x,y", "1,4,mine", "2,2,secret"], "after compaction and a restore")
    a.run("erase", "t", "t", "2")
    share_again(5)
    checks.equal(table(a), ["id,x,y", "1,5,mine"], "an erased row does not return")
    checks.that("t.csv may hold" in repr(vars(a.run("erase", "t"))), "the file is listed")
    checks.that(count_bases(a) > 0, "there is a base")
    a.must("space", "leave", "t", "--erase", "--force")
    checks.equal(count_bases(a), 0, "it ends with the share")


def restore(machine):
    shutil.rmtree(machine.home / "meshnode-data")
    machine.must("-d", "meshnode-data", "restore", machine.home / "saved")


def restored_sharer(checks, a, b):
    a.write("t.csv", "id,x,y,z\n1,1,1,1\n2,2,2,2\n3,3,3,3\n")
    node, ticket = a.serve(*SHARE)
    b.must("clone", ticket, "t.csv")
    a.must("backup", a.home / "saved")
    lost = ["id,x,y,z", "1,10,10,10", "2,2,2,2", "4,4,4,4", "5,5,5,5"]
    reshare(a, *lost)
    b.must("clone", ticket, "t.csv")
    node.stop()
    patch(b, "1", '{"x":1,"y":20}')
    b.must("del", "t", "t", "4")
    restore(a)
    refused(checks, reshare(a, *lost), "may have lost edits", "caught-up")
    address = f"unix:{a.place.path('a.sock')}"
    a.start("run", "--shares", "--listen", address)
    until(lambda: os.path.exists(address[5:]), 30)
    b.run("clone", ticket, "t.csv", "--peer", address)
    checks.that(until(lambda: a.run("space", "caught-up", "t").code == 0, 30), "it catches up")
    for older, says in ((["id,x,y,z", "1,10,10,1", *lost[2:]], 'column "z"'),
                        ([*lost, "3,3,3,3"], "this row"), (lost[:-1], 'key "5"')):
        refused(checks, reshare(a, *older), "may be an older copy", says, "--prefer file")
    done = reshare(a, "id,x,y,z", "1,10,10,11", *lost[2:])
    checks.that("0 rows added, 1 changed, 0 removed" in done.err, "only the new edit", done)
    checks.equal(table(a), ["id,x,y,z", "1,1,20,11", "2,2,2,2", "5,5,5,5"], "later edits stay")
    reshare(a, "id,x,y,z", "1,10,10,1", *lost[2:])
    checks.equal(table(a)[1], "1,1,20,1", "the base is current again")


def restored_before_a_join(checks, a, b, reader=None):
    a.write("t.csv", "id,x,y\n1,1,1\n")
    node, ticket = a.serve(*(SHARE[:-1] if reader else SHARE))
    if reader:
        reader.must("clone", ticket, "t.csv")
    a.must("backup", a.home / "saved")
    ticket = reshare(a, "id,x,y", "1,10,1").out.split()[2]
    b.must("clone", ticket, "t.csv")
    node.stop()
    patch(b, "1", '{"x":20}')
    restore(a)
    refused(checks, a.run("share", *SHARE[:-1], "--listen", "127.0.0.1:0"), "may have lost edits")
    address = f"unix:{a.place.path('a.sock')}"
    a.start("run", "--shares", "--listen", address)
    until(lambda: os.path.exists(address[5:]), 30)
    b.run("clone", ticket, "t.csv", "--peer", address)
    if reader:
        until(lambda: a.run("space", "caught-up", "t").code == 0, 30)
        refused(checks, reshare(a, "id,x,y", "1,10,2"), "sync with device")
        a.must("space", "caught-up", "t", "--assume")
    checks.that(until(lambda: reshare(a, "id,x,y", "1,10,2").code == 0, 30), "it catches up")
    checks.equal(table(a), ["id,x,y", "1,20,2"], "the later edit stays")


def restored_with_a_reader(checks, a, b):
    restored_before_a_join(checks, a, b, Machine(a.place, "reader"))


def restored_beside_an_outdated_member(checks, a, b):
    outdated = Machine(a.place, "outdated")
    a.write("t.csv", "id,x,y\n1,1,1\n")
    node, ticket = a.serve(*SHARE)
    for member in b, outdated:
        member.must("clone", ticket, "t.csv")
    a.must("backup", a.home / "saved")
    reshare(a, "id,x,y", "1,10,1", "2,2,2")
    b.must("clone", ticket, "t.csv")
    node.stop()
    patch(b, "1", '{"x":20}')
    b.must("del", "t", "t", "2")
    restore(a)
    address = f"unix:{a.place.path('a.sock')}"
    a.start("run", "--shares", "--listen", address)
    until(lambda: os.path.exists(address[5:]), 30)
    outdated.run("clone", ticket, "t.csv", "--peer", address)
    checks.that(until(lambda: a.run("space", "caught-up", "t").code == 0, 30), "it catches up")
    rows = "id,x,y", "1,10,2", "2,2,2"
    refused(checks, reshare(a, *rows), "may have lost edits", "sync with device", "--assume")
    b.run("clone", ticket, "t.csv", "--peer", address)
    checks.that(until(lambda: reshare(a, *rows).code == 0, 30), "it has heard from everyone")
    checks.equal(table(a), ["id,x,y", "1,20,2"], "the colleague's edits stay")


def ids_stay_text(checks, a, _):
    a.write("t.csv", "id,x\n1.1,a\n1.10,b\n")
    a.serve(*SHARE[:-1])
    a.write("t.csv", "id,x\n1.1,a\n")
    a.must("share", *SHARE[:-1])
    checks.equal(a.must("export", "t", "t").one()["key"], "1.1", "the key keeps its type")


def restored_reverts(checks, a, b):
    def clone(text, *options):
        if text:
            b.write("t.csv", text)
        return b.run("clone", ticket, "t.csv", *options)

    a.write("t.csv", "id,x\n1,a\n2,b\n")
    ticket = a.serve(*SHARE)[1]
    clone("")
    first = (b.home / "t.csv").read_bytes()
    b.must("backup", b.home / "saved")
    reshare(a, "id,x", "1,new", "3,c")
    restore(b)
    done = clone("")
    checks.that(done.code == 0, "a copy that is older than the change is updated", done)
    restore(b)
    for text, says in ((first, "t.csv has missed"), ("id,x\n1,a\n3,d\n", 'column "x"'),
                       ("id,x\n1,new\n2,b\n3,d\n", "this row"), ("id,x\n1,e\n", "")):
        refused(checks, clone(text), "--anyway" if says else "--prefer file", says)
    refused(checks, clone("id,x\n1,new\n"), "--anyway", 'key "3"')
    checks.equal(table(a), ["id,x", "1,new", "3,c"], "nothing was sent")
    for options in ("--anyway",), ():
        done = clone(first, *options)
        checks.that(done.code == 0, "the remedy", done)
    checks.equal(table(a), first.decode().split(), "the repeated revert is sent")


def restored_writer(checks, a, b):
    def edit(old, new, *options):
        b.write("t.csv", b.text("t.csv").replace(old, new))
        return b.run("clone", ticket, "t.csv", *options)

    a.write("t.csv", "id,x,y,z\n1,a,b,c\n")
    ticket = a.serve(*SHARE)[1]
    b.must("clone", ticket, "t.csv")
    for old, new, x in (("c", "d", "sent"), ("d", "e", "a")):  # One lost clone only receives.
        b.must("backup", b.home / "saved")
        patch(a, "1", '{"y":"received"}')
        edit(",a,", f",{x},")
        patch(a, "1", '{"x":"a","y":"later"}')
        restore(b)
        edited = f",{old}\n", f",{new}\n"
        if x == "sent":  # The copy may have received the later values, and have reverted them.
            refused(checks, edit(*edited), "--anyway")
        done = edit(*edited, "--anyway")
        checks.that(done.code == 0, "the clone succeeds", done)
        checks.equal(table(a)[1], f"1,a,later,{new}", "only the new edit is sent")
        (b.home / "saved").unlink()


def stale_columns(checks, a, b):
    a.write("t.csv", "id,day,code,x,y\n1,01/02/2024,1.50,1,1\n2,03/04/2024,a,2,2\n")
    ticket = a.serve(*SHARE, "--date-order", "dmy")[1]
    a.must("put", "t", "t", "2", '{"code":"2.50"}', "--json-value", "--update")
    b.must("clone", ticket, "t.csv")
    a.must("collection", "t", "t", "--drop-column", "code")
    a.must("collection", "t", "t", "--rename-column", "x=z")
    copy = b.text("t.csv")
    b.write("t.csv", copy.replace("1.50", "7"))
    refused(checks, b.run("clone", ticket, "t.csv"), "dropped from the table", "line 2")
    b.write("t.csv", copy.replace("1.50,1", "1.50,10") + "3,,,3,3\n")
    b.must("clone", ticket, "t.csv")
    for y in 20, 21:
        done = reshare(a, "id,day,code,x,y", "1,01/02/2024,1.50,1,1", f"2,05/06/2024,a,2,{y}")
        checks.that(done.code == 0, "a file with former columns is shared", done)
    checks.equal(table(a), ["id,day,z,y", "1,2024-02-01,10,1", "2,2024-06-05,2,21", "3,,3,3"],
                 "both files apply, with the first order of day and month")


def times_become_text(checks, a, _):
    a.write("t.csv", "id,day,at\n1,2024-01-31,2024-01-31T09:00+01:00\n2,2024-02-01,\n")
    a.serve(*SHARE)
    patch(a, "2", '{"day":"2025-01-01"}')
    done = reshare(a, "id,day,at", "1,soon,later", "2,2024-02-01,")
    checks.that(done.code == 0, "a widening is no edit of the table", done)
    checks.equal(table(a), ["id,day,at", "1,soon,later", '2,"2025-01-01",'], "an edit stays")


def erased_rows(checks, a, b):
    a.write("t.csv", "id,x\n1,a\n2,secret\n3,c\n")
    ticket = a.serve(*SHARE)[1]
    b.must("clone", ticket, "t.csv")
    a.run("erase", "t", "t", "2")
    a.must("del", "t", "t", "3")
    b.write("t.csv", b.text("t.csv").replace("1,a", "1,b"))
    refused(checks, b.run("clone", ticket, "t.csv"), "was erased", "line 3")
    reshare(a, "id,x,y", "1,a,1", "2,secret,1", "3,c,1")
    checks.equal(table(a), ["id,x,y", "1,a,1"], "a new column brings no row back")
    edited = ("id,x,y", "1,a,1", "2,other,1", "3,d,1")
    refused(checks, reshare(a, *edited), "was erased", "--prefer file")
    reshare(a, *edited, options=("--prefer", "file"))
    checks.equal(table(a), list(edited), "an erased key is written again on request")


def damaged_file(checks, a, b):
    rows = ["id,code", *(f"{i},{i}" for i in range(299)), "299,x"]
    a.write("t.csv.gz", gzip.compress("\n".join(rows).encode()))
    share = ("t.csv.gz", "--key", "id")
    ticket = a.serve(*share)[1]
    whole = gzip.compress("\n".join(rows[:-1]).encode())
    for data, options, says in (
            (b"id,code\n", (), "--mass"), (b"", (), "missing"), (whole[:-20], (), "cut short"),
            (b"id,code\n299,x\n", (), "--mass"), (b"id,code\n1,1\n", (), "--mass"),
            (b"id,code\n1,1\n", ("--overwrite",), "--mass")):
        a.write("t.csv.gz", data)
        refused(checks, a.run("share", *share, *options), says)
    b.must("clone", ticket, "--anyway")
    checks.equal(b.text("t.csv").split(), rows, "the copy is complete, and not compressed")
    refused(checks, b.run("clone", ticket, "u.csv.gz", "--anyway"), "change the extension")
    a.must("share", *share, "--mass")
    checks.equal(table(a), ["id,code", "1,1"], "the deletion on request")
    a.write("p.parquet", b"PAR1\x15\x04")
    refused(checks, a.run("share", "p.parquet", "--key", "id"), "Parquet file")


def test(checks):
    for case in (both_edit, edited_copy, lasting_base, restored_sharer, restored_writer,
                 restored_before_a_join, restored_with_a_reader, restored_reverts, stale_columns,
                 restored_beside_an_outdated_member, ids_stay_text, times_become_text, erased_rows,
                 damaged_file):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("share-edits") as place:
                case(checks, Machine(place, "a"), Machine(place, "b"))


if __name__ == "__main__":
    main(test)
