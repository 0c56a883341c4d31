#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`clone` awaits the sharer's confirmation, however slow that is and by whichever route, also after
a key rotation or a restore. It outlasts an outage and a suspension. Every interface warns of a tag
on an outdated share."""

import json
import os
import shutil
import signal
import subprocess
import sys
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from sharers import Machine, first_line
from support import MESHNODE, Place, main, until
from test_share import refused
from test_share_lasting import run

# Makes the threads that watch shares sleep for two seconds instead of a moment.
SLOW = r"""
#define _GNU_SOURCE
#include <poll.h>
#include <string.h>
#include <sys/prctl.h>
int poll(struct pollfd *fds, nfds_t count, int ms) {
    char name[16] = "";
    prctl(PR_GET_NAME, name);
    if (ms > 0 && strcmp(name, "meshsync-share") == 0) ms = 2000;
    return ppoll(fds, count, ms < 0 ? 0 : &(struct timespec){ms / 1000, ms % 1000 * 1000000}, 0);
}
"""


def share_polled(a, *options):
    """No file system event announces an edit of the target of a link."""
    a.write("target", "first")
    (a.home / "data").mkdir()
    (a.home / "data/link").symlink_to("../target")
    return a.serve("data", "--copy-links", *options)


def edit_arrives(checks, a, b, ticket, copy, why):
    a.write("target", text := os.urandom(500).hex())
    done = b.must("clone", ticket)
    checks.equal((b.text(copy) == text, done.err), (True, ""), why)


def slow_sharer(checks, a, b):
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", a.home / "slow.so"], input=SLOW,
                   text=True, check=True)
    a.env["LD_PRELOAD"] = str(a.home / "slow.so")
    a.env["ASAN_OPTIONS"] = a.env.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
    tickets = {"data/link": share_polled(a)[1], "target": a.share("target")}
    for why in ("a new node", "an update", "beside a connected node"):
        if "beside" in why:
            run(b, "--name", "laptop")
        for copy, ticket in tickets.items():
            edit_arrives(checks, a, b, ticket, copy, f"{copy}: {why}")
        if "beside" in why:
            b.must("meter", "notes")
        a.write("target", why * 999)
        done = b.must("sync")
        checks.equal((b.text("data/link") == why * 999, done.err), (True, ""), f"sync: {why}")
    checks.that("may be outdated" in b.must("sync", "--budget", "1MB").err, "no silent success")
    checks.that("laptop" in a.must("access", "data").out, "a request keeps the name")


def relayed(checks, a, b):
    relay = a.place.node("relay")
    assert relay.start()
    sharer, ticket = share_polled(a, "--relay", relay.json("relay", "create", "m").one()["ticket"])
    b.must("clone", ticket)
    sharer.stop()
    sharer = run(a)
    edit_arrives(checks, a, b, ticket, "data/link", "the request crosses a relay")
    sharer.stop()
    done = b.run("clone", ticket, "--timeout", "4")
    checks.that(done.code == 3 and "last published" in done.err, "an absent sharer fails it", done)


def rotated(checks, a, b):
    sharer, ticket = share_polled(a)
    for _ in range(2):
        b.must("clone", ticket)
        sharer.stop()
        a.must("key", "rotate", "--anyway")
        sharer = run(a, "--shares")
        edit_arrives(checks, a, b, ticket, "data/link", "the new key watches the folder")
    refused(checks, a.run("clone", ticket, "copy"), "the one that shares")
    (a.home / "data").rename(a.home / "away")
    refused(checks, b.run("clone", ticket), "differs from the shared folder")


def restored(checks, a, b):
    sharer, folder = share_polled(a)
    a.write("model", os.urandom(50_000).hex())
    file = a.share("model")
    b.must("clone", folder)
    checks.that("says tar" in a.must("backup", "nightly.tar", "--no-content").err,
                "a backup takes any name")
    sharer.stop()
    shutil.rmtree(a.home / "meshnode-data")
    a.must("restore", "nightly.tar")
    run(a, "--shares")
    checks.that("the sharer's machine" in (said := b.run("clone", folder).err) or "paused" in said,
                "the paused folder is reported", said)
    b.must("clone", file)
    checks.that(b.text("model") == a.text("model"), "bytes that the backup lacks are read again")


def single_file(checks, a, b):
    for _ in range(100):  # Files that are written within one tick have the same times.
        a.write("1", "1")
        a.write("2", "2")
        if (a.home / "1").stat().st_ctime_ns == (a.home / "2").stat().st_ctime_ns:
            break
    (a.home / "best").symlink_to("1")
    _, ticket = a.serve("best")
    refused(checks, b.run("clone", ticket, "--work-dir", "w"), "only to a folder")
    (a.home / "best").unlink()
    (a.home / "best").symlink_to("2")
    b.must("clone", ticket, "new/")
    checks.equal(b.tree("new"), {"best": b"2"}, "a new target arrives in a new directory")
    a.must("erase", "best", "best", "best")
    (a.home / "2").touch()
    refused(checks, b.run("clone", ticket), "erased the file")


def listed(machine, space):
    answer = machine.run("erase", space, "--json")
    return answer.code, [one["kind"] for one in json.loads(answer.out)["copies"]]


def erased_file(checks, a, b):
    a.write("m.bin", "SECRET" * 9000)
    _, ticket = a.serve("m.bin")
    first_line(b.start("clone", ticket, "m.bin", "--follow"))
    a.must("erase", "m", "m", "m.bin")
    checks.that(until(lambda: not (b.home / "m.bin").exists(), 60), "a follower removes its file")
    checks.equal(listed(a, "m"), (1, ["file"]), "the source is listed")
    (a.home / "m.bin").unlink()
    checks.equal(listed(a, "m"), (0, []), "until it is gone")


def erased_row(checks, a, b):
    a.write("t.csv", "id,v\n1,a\n2,b\n3,c\n")
    _, ticket = a.serve("t.csv", "--key", "id")
    b.must("clone", ticket, "t.csv")
    a.must("erase", "t", "t", "1")
    a.share("t.csv", "--key", "id")
    b.must("sync")
    checks.equal([listed(a, "t"), listed(b, "t")], [(1, ["file"])] * 2, "both files are listed")
    b.must("clone", ticket, "t.csv")
    checks.equal((listed(b, "t"), b.text("t.csv")), ((0, []), "id,v\n2,b\n3,c\n"), "a new clone")
    a.must("erase", "t", "--dismiss")
    a.must("erase", "t", "t", "2")
    checks.equal(listed(a, "t"), (1, ["file"]), "a dismissal does not cover the next erasure")
    a.write("t.csv", "id,v\n3,c\n")
    a.share("t.csv", "--key", "id", "--overwrite")
    checks.equal(listed(a, "t"), (0, []), "a source that was shared again")


def tags(checks, a, b):
    a.write("t.csv", "id,v\n1,a\n")
    shared = json.loads(first_line(a.start("share", "t.csv", "--key", "id", "--json", "--listen",
                                           "127.0.0.1:0", "--http", "127.0.0.1:0")))
    refused(checks, b.run("clone", shared["ticket"], "--work-dir", "w"), "only to a folder")
    token = a.must("token", "create", "t", "--role", "admin", "--json").one()["token"]
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def put(path):
        request = urllib.request.Request(f"{shared['http'].rstrip('/')}/v1/spaces/t/tags/{path}",
                                         method="PUT", headers={"Authorization": f"Bearer {token}"})
        try:
            with direct.open(request) as reply:
                return True, reply.headers.get("Meshsync-Warning", ""), json.load(reply)
        except urllib.error.HTTPError as error:
            return False, error.code, json.load(error)

    def python(arguments):
        done = subprocess.run(
            [sys.executable, "-c", "import meshsync\n"
             "with meshsync.open('meshnode-data', client=True) as node:\n"
             f"    node.space('t').tag({arguments})"],
            cwd=a.home, env=a.env | {"PYTHONPATH": f"{os.path.dirname(MESHNODE)}/python"},
            capture_output=True, text=True, check=False)
        return done.returncode == 0, done.stderr

    def expect(said, is_made, is_outdated):
        checks.equal([(one[0], "has changed" in str(one)) for one in said],
                     [(is_made, is_outdated)] * 2, f"tags: {said}")

    expect([put("http-1"), python("'v1'")], True, False)
    a.write("t.csv", "id,v\n1,edited\n")
    expect([put("http-2"), python("'v2'")], False, True)
    expect([forced := put("http-2?anyway=true"), python("'v2', anyway=True")], True, True)
    checks.that("has changed" in forced[1] and "has changed" in forced[2]["warning"], "both say so")


def pause(nodes, seconds):
    for node in nodes:
        node.process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    for node in nodes:
        node.process.send_signal(signal.SIGCONT)


def outage(checks, a, b):
    sharer, ticket = share_polled(a)
    sharer.process.send_signal(signal.SIGSTOP)
    clone = b.start("clone", ticket)
    pause([sharer], 10)
    checks.equal((clone.process.wait(60), b.text("data/link")), (0, "first"), b.text(clone.log))


def suspended(checks, a, b):
    a.write("data/big", text := os.urandom(400_000).hex())
    tickets = {"data": a.serve("data", "--rate", "200KB")[1], "big": a.share("data/big")}
    clones = [b.start("clone", ticket, "-d", f"{name}-node", "-v")
              for name, ticket in tickets.items()]
    assert until(lambda: all(" of 800" in b.text(one.log) or one.process.poll() is not None
                             for one in clones), 60)
    pause(clones, 32)
    checks.equal([one.process.wait(60) for one in clones], [0, 0],
                 f"suspended clones continue: {[b.text(one.log)[-300:] for one in clones]}")
    checks.that(b.text("big") == b.text("data/big") == text, "and complete")


def test(checks):
    def attempt(case):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place(case.__name__) as place:
                case(checks, Machine(place, "a"), Machine(place, "b"))

    with ThreadPoolExecutor(4) as pool:  # The cases mostly wait.
        list(pool.map(attempt, (suspended, slow_sharer, outage, relayed, rotated, restored,
                                single_file, erased_file, erased_row, tags)))


if __name__ == "__main__":
    main(test)
