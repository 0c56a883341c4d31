#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Causes the findings of `meshnode doctor` that take time on real nodes, and tests that they clear.
A healthy mesh has none, even while it is busy or depends on a relay.
usage: test_diagnosis.py [SCENARIO...]"""

import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e"))
from diagnosis import SECONDS, do, id_of, paste, run_scenes  # noqa: E402
from proxy import Mesh  # noqa: E402
from support import VERSION_1, ROOT, converged, main, until  # noqa: E402

BUILD = os.environ.get("MESHSYNC_BUILD", os.path.join(ROOT, "build"))
PATIENT = ("--timeout", "100")
AHEAD = """
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now)
{
    int result = (int)syscall(SYS_clock_gettime, clock, now);
    now->tv_sec += clock == CLOCK_REALTIME ? 3600 : 0;
    return result;
}
"""
WRITER = """
import itertools, select
for i in itertools.count():
    node.space("s").table("c")[f"{os.getpid()} {i % 50}"] = i
    if select.select([0], [], [], 0.002)[0]:
        break
"""
FILLER = """
for size in (100000, 1000):
    try:
        while True:
            node.space("s").table("c")[os.urandom(8).hex()] = os.urandom(size)
    except ms.Error:
        pass
"""


@contextlib.contextmanager
def program(node, body="", **options):
    """A Python process that has the node's folder open."""
    code = (f"import os, sys, meshsync as ms\nnode = ms.open({node.folder!r}, **{options!r})\n"
            f"print(flush=True)\n{body}\nsys.stdin.read()\nnode.close()")
    with open(node.log, "ab") as log, subprocess.Popen(
            [sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
            env=dict(os.environ, PYTHONPATH=os.path.join(BUILD, "python"))) as process:
        assert process.stdout.readline(), "the program did not start"
        yield
    assert process.returncode == 0


def partition(scene, checks):
    a = scene.founder()
    nodes = {"a": a, "b": scene.member(a, "b"), "c": scene.member(a, "c")}
    b, c = nodes["b"], nodes["c"]
    mesh = Mesh()
    fronts = {name: mesh.add(name) for name in nodes}
    mesh.only = {frozenset("ab"), frozenset("bc")}
    try:
        for name, node in nodes.items():
            assert node.start(listen=[f"unix:{node.folder}.sock"], extra=("--exchange", "none"))
            mesh.hide(name, f"{node.folder}.sock")
            mesh.processes[name] = node.process.pid
        for name, other in ("ab", "ac", "cb"):
            do(nodes[name], "peer", "add", fronts[other])
        scene.connected(a, b, c)
        scene.healthy(a, b, c)
        row = scene.rows(a, *PATIENT)[id_of(c)]
        checks.equal((row["answer"], row["agrees"], row["seen_by"]), ("fresh", True, [id_of(b)]),
                     "an answer passes through a relay")
        checks.equal([peer["address"] for peer in row["peers"]], [""], "--exchange is respected")
        mesh.forbid([frozenset("bc")])
        scene.finds(c, "isolated")
        scene.finds(c, "dial-failed")
        scene.finds(c, "node-unreachable")
        for node in (a, b):
            checks.equal(scene.finds(node, "node-unreachable")["peer"], id_of(c), "who is cut off")
        found = scene.doctor(a, "--mesh", *PATIENT)["findings"]
        checks.equal({item["node"] for item in found if item["code"] == "node-unreachable"},
                     {id_of(a), id_of(b)}, "both nodes of the larger side report it")
        checks.equal(scene.rows(a, "--cached")[id_of(c)]["answer"], "old", "its answer is dated")
        checks.that(scene.doctor(c, "--mesh")["notes"], "the other side says that it cannot ask")
        mesh.heal()
        do(b, "peer", "add", fronts["c"])
        scene.healthy(a, b, c)
    finally:
        mesh.end()


def busy(scene, checks):
    a, b = scene.pair()
    with program(a, WRITER, client=True), program(b, WRITER, client=True):
        assert until(lambda: do(a, "digest", "s")["changes"] > 200, SECONDS)
        # A machine that stalls for seconds causes a true finding, so a second series is allowed.
        checks.that(any(not any(scene.codes(node) for node in (a, b) * 10) for _ in range(2)),
                    "a busy mesh has no findings")
        checks.that(any(not scene.codes(a, "--mesh", *PATIENT) for _ in range(2)), "nor its survey")


def repeated_surveys(scene, checks):
    a = scene.founder("--version", VERSION_1)
    b = scene.member(a, "b")
    assert a.start() and b.start(peers=[a.address()])
    scene.connected(a, b)
    first = scene.rows(a, *PATIENT)[id_of(b)]
    asked = [scene.survey(a, "--timeout", "0")["asked_ms"] for _ in range(3)]
    second = scene.rows(a, *PATIENT)[id_of(b)]
    checks.equal((first["answer"], second["answer"]), ("fresh", "fresh"), "version 1 has surveys")
    checks.that(asked[2] - asked[0] > 1900, "requests are a second apart", asked)
    checks.that(second["time_ms"] - first["time_ms"] > 9900, "answers are ten seconds apart")


def silent_nodes(scene, checks):
    a = scene.founder("--version", "2")
    reader = scene.member(a, "reader", "--role", "reader")
    embedded = scene.member(a, "embedded", "--role", "writer")
    with program(embedded, network=False):
        scene.finds(embedded, "network-off")
    with program(embedded, share=False):
        scene.finds(embedded, "owner-silent")
    assert a.start() and reader.start(peers=[a.address()])
    with program(embedded, peers=[a.address()]):
        scene.connected(a, reader, embedded)
        scene.healthy(a, reader, embedded)
        rows = scene.rows(embedded, *PATIENT)
        checks.equal(rows[id_of(a)]["answer"], "fresh", "a Python program's node can ask")
        row = rows[id_of(reader)]
        checks.that("only read" in row["reason"] and id_of(a) in row["seen_by"], "a reader", row)
        checks.that("only read" in scene.survey(reader)["not_asked"], "a reader cannot ask")
        result = scene.doctor(a, "--mesh")
        checks.equal((result["findings"], len(result["notes"])), ([], 2), "silence is only noted")


def full_store(scene, _):
    a = scene.founder()
    b = scene.member(a, "b")
    assert a.start()
    with program(b, FILLER, store_bytes_max="4MiB", peers=[a.address()]):
        scene.finds(b, "store-full")
        do(a, "put", "s", "c", "large", "--file", "-", data=os.urandom(900000))
        scene.finds(a, "peer-behind")


def metered(scene, _):
    a, b = scene.pair("--metered", "notes")
    do(b, "put", "s", "c", "from b", "value")
    do(a, "put", "s", "c", "from a", "value")
    scene.finds(b, "peer-metered")
    scene.finds(a, "metered")  # Its command runs a round.
    scene.healthy(a, b)


def paused(scene, _):
    a, _ = scene.pair("--day-bytes", "64KiB")

    def exhausted():
        do(a, "put", "s", "c", "key", os.urandom(40000).hex())
        return "paused" in scene.codes(a)
    assert until(exhausted, SECONDS)
    do(a, "put", "s", "c", "key", os.urandom(40000).hex())
    scene.finds(a, "paused", says="--day-bytes")


def slow(scene, checks):
    a, b = scene.pair("--rate", "16KiB")
    b.stop()
    for i in range(20):
        do(a, "put", "s", "c", i, "--file", "-", data=os.urandom(100000))
    assert b.start(peers=[a.address()])
    scene.finds(a, "rate-limited")
    command = scene.finds(b, "catching-up", exits=())["next"]
    checks.equal(scene.rows(a, "--cached")[id_of(b)]["agrees"], False, "a lagging peer differs")
    a.stop()
    assert a.start(peers=[b.address()])
    checks.that(until(lambda: paste(command).returncode == 0, SECONDS), "the command waits")
    scene.healthy(a, b)


def clocks(scene, _):
    a = scene.founder()
    b = scene.member(a, "b")
    shim = scene.place.path("ahead.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", shim, scene.place.write("ahead.c", AHEAD)],
                   check=True)
    b.within = ("env", f"LD_PRELOAD={shim}", "ASAN_OPTIONS=verify_asan_link_order=0")
    assert a.start() and b.start()
    do(b, "put", "s", "c", "key", "from the future")
    do(b, "peer", "add", a.address())
    scene.finds(a, "clock-wrong", says="s ahead")
    scene.finds(b, "clock-wrong", says="s behind")
    scene.finds(a, "changes-held", exits=(1,))


def missing_causes(scene, checks):
    a = scene.founder()
    b = scene.member(a, "b")
    first, second = scene.place.path("first"), scene.place.path("second")
    for words in ((first,), (second, "--since", first)):
        do(a, "put", "s", "c", "key", words[0])
        do(a, "bundle", "create", "s", *words)
    assert b.start()
    b.run("bundle", "apply", second)
    scene.finds(b, "missing-causes", exits=(1,))
    do(b, "bundle", "apply", first)
    checks.that("missing-causes" not in scene.codes(b), "the earlier bundle clears it")


def redial(scene, checks):
    a = scene.founder()
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(SECONDS)
        assert a.start(peers=[f"127.0.0.1:{server.getsockname()[1]}"])
        server.accept()[0].close()
        with server.accept()[0]:
            checks.that(scene.codes(a), "a failure stays visible while the next attempt hangs")
        a.stop()


def member_left(scene, checks):
    a, b = scene.pair()
    do(a, "space", "create", "other")
    do(b, "space", "join", do(a, "space", "invite", "other")["ticket"])
    assert converged((a, b), "other", SECONDS)
    do(b, "space", "leave", "s")
    checks.equal(scene.finds(a, "wrong-peer")["space"], "s", "a member that has left one space")
    checks.that(until(lambda: not scene.codes(a, "other"), SECONDS), "the other is not affected")


def large_space(scene, checks):
    a = scene.founder()
    b = scene.member(a, "b")
    do(a, "import", "s", "c", "-",
       data="".join(f'{{"key":"{i}","value":1}}\n' for i in range(50000)))
    do(b, "put", "s", "c", "9999", "other")
    assert a.start()
    checks.that("conflicts" not in scene.codes(a), "no conflict yet")
    scene.carry(b, a)
    scene.finds(a, "conflicts")  # The cached count is replaced.
    assert b.start(peers=[a.address()])
    scene.connected(a, b)
    scene.finds(b, "conflicts")
    checks.equal(scene.codes(a, "--mesh", *PATIENT).count("conflicts"), 1, "it is listed once")


def edit_store(node, edit):
    """Keeps the file's time, as a failing disk would. Otherwise the node checks it on starting."""
    path = os.path.join(node.folder, "data.mdb")
    about = os.stat(path)
    with open(path, "r+b") as file:
        before = file.read()
        after = edit(before)
        assert after != before
        file.seek(0)
        file.write(after)
    os.utime(path, ns=(about.st_atime_ns, about.st_mtime_ns))


def damage(scene, _):
    a = scene.founder()
    b = scene.member(a, "b")
    do(a, "put", "s", "c", "key", "intact" * 200)
    do(a, "put", "s", "c", "later", "value")
    scene.carry(a, b)
    edit_store(b, lambda data: data.replace(b"intact" * 200, b"broken" * 200))
    assert b.start()
    b.run("verify", "s")
    scene.finds(b, "store-damaged", exits=(4,))
    assert a.start(peers=[b.address()])
    scene.healthy(b)


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return (crc ^ 0xFFFFFFFF).to_bytes(4, "big")


def alter_digests(data):
    """Changes the rows of digest deltas (storage.md) and corrects their checksums."""
    edited = bytearray(data)
    for match in re.finditer(rb"\0\0\0[^\0]\0\0\0[^\0]\x01\0{7}[^\0]", data):
        for end in range(match.end() + 45, match.end() + 9 * 45, 45):
            if crc32c(data[match.start():end]) == data[end:end + 4]:
                edited[match.end()] ^= 1
                edited[end:end + 4] = crc32c(edited[match.start():end])
    return edited


def diverged(scene, _):
    a = scene.founder()
    b = scene.member(a, "b")
    for key in "xyz":
        do(b, "put", "s", "c", key, "value")
    scene.carry(b, a)
    edit_store(b, alter_digests)
    assert a.start() and b.start(peers=[a.address()])
    scene.finds(a, "digests-differ")
    scene.healthy(a, b)  # The node repairs itself.


def full_peer(scene, checks):
    a = scene.founder()
    b = scene.member(a, "b")
    do(a, "put", "s", "c", "large", "--file", "-", "--content", data=os.urandom(2_000_000))
    assert a.start() and b.start(peers=[a.address()], extra=["--content-bytes-max", "1MiB"])
    checks.equal(scene.finds(a, "peer-full", says="lacks 1 file")["peer"], id_of(b), "who is full")
    do(a, "del", "s", "c", "large")
    scene.healthy(a)


def files(scene, checks):
    a = scene.founder()
    b = scene.member(a, "b")
    for node in (a, b):
        os.mkdir(node.folder + "-files")
        scene.place.write(node.folder + "-files/note", os.urandom(200000))
    do(a, "folder", "add", "s", a.folder + "-files", "--collection", "files")
    do(a, "folder", "sync", "s")
    do(a, "bundle", "create", "s", scene.place.path("changes"), "--no-content")
    do(b, "bundle", "apply", scene.place.path("changes"))
    do(b, "content", "want", "s", "all")
    assert b.start()
    scene.finds(b, "files-stalled")
    assert a.start(peers=[b.address()])
    scene.healthy(b)
    do(b, "folder", "add", "s", b.folder + "-files", "--collection", "files")
    scene.finds(b, "folder-conflicts")
    assert converged((a, b), "s", SECONDS)
    os.rename(b.folder + "-files", b.folder + "-gone")
    b.run("folder", "sync", "s")
    own = scene.finds(b, "folder-blocked")
    checks.equal(scene.finds(a, "peer-folder-blocked")["peer"], id_of(b), "its peer names it")
    checks.equal(scene.finds(a, "folder-blocked", "--mesh", *PATIENT), own, "a remote finding")


def frozen(scene, checks):
    a, b = scene.pair("--log-level", "warn")
    do(a, "space", "create", "t")
    do(b, "space", "join", do(a, "space", "invite", "t")["ticket"])
    do(b, "access", "name", "s", "only-here")
    assert converged((a, b), "s", SECONDS) and converged((a, b), "t", SECONDS)
    peer = id_of(b)

    def logs(news):
        line = re.compile(f"{peer[:8]} is {news}.*{peer[:16]}")
        checks.that(until(lambda: line.search(Path(a.log).read_text()), SECONDS), f"log: {news}")

    b.process.send_signal(signal.SIGSTOP)
    try:
        os.waitpid(b.process.pid, os.WUNTRACED)
        scene.finds(b, "not-responding")
        logs("unreachable")
        checks.equal(scene.codes(a).count("node-unreachable"), 1, "one finding for both spaces")
    finally:
        b.process.send_signal(signal.SIGCONT)
    logs("reachable again")
    scene.healthy(a, b)


def wrong_from_the_start(scene, checks):
    a, address = scene.founder(), "unix:" + scene.place.path("nobody")
    assert a.start(peers=[address], extra=("--log-level", "warn"))
    checks.that(until(lambda: f"{address} cannot be reached" in Path(a.log).read_text(), SECONDS),
                "the log names a peer that was never reached")


def test(checks):
    scenarios = (partition, busy, repeated_surveys, silent_nodes, full_store, metered, paused, slow,
                 clocks, missing_causes, redial, member_left, large_space, damage, diverged, files,
                 full_peer, frozen, wrong_from_the_start)
    run_scenes(checks, *[one for one in scenarios if one.__name__ in sys.argv or not sys.argv[1:]])


if __name__ == "__main__":
    main(test)
