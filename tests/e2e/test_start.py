#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that meshnode either starts or reports the problem under adverse conditions: closed
standard descriptors, a missing node, and a store that is slow to open. It must never create a new
node silently."""

import os
import signal
import socket
import subprocess

from support import MESHNODE, ROOT, Place, main, until


def new_nodes(checks, place):
    node = place.node("new")
    answer = node.run("run", "--no-create")
    checks.equal(answer.code, 1, "--no-create without a node")
    checks.that("there is no node" in answer.err and "mounted" in answer.err, "why", answer.err)
    checks.that(not os.path.exists(node.folder), "nothing is made")
    checks.that(node.start(), "a node is made")
    with open(node.log, encoding="utf-8") as log:
        checks.that("a new one was created, id " in log.read(), "which is said")
    id_line = node.json("id").one()["id"]
    node.stop()
    os.unlink(node.log)
    checks.that(node.start(extra=("--no-create",)), "--no-create with a node")
    node.stop()
    with open(node.log, encoding="utf-8") as log:
        checks.equal(log.read(), "", "nothing new to say")
    for name in ("data.mdb", "identity.key"):
        os.unlink(os.path.join(node.folder, name))
    for words in (("run",), ("space", "create", "s"), ("init",)):
        answer = node.run(*words)
        checks.equal(answer.code, 5, f"{words[0]} where a node was lost")
        checks.that("init --anyway" in answer.err, "the way on", answer.err)
    checks.equal(node.json("init", "--anyway").one().get("created"), True, "init --anyway")
    checks.that(node.json("id").one()["id"] != id_line, "it is another node")


def no_folder(checks, place):
    node = place.node("missing/node")
    answer = node.run("init")
    checks.equal(answer.code, 1, "init without the folder above")
    checks.that("the folder above it is missing" in answer.err, "why", answer.err)


def no_descriptors(checks, place):
    node = place.node("closed")
    argv = ["sh", "-c", 'exec "$0" -d "$1" run --listen 127.0.0.1:0 <&- >&- 2>&-', MESHNODE,
            node.folder]
    with subprocess.Popen(argv) as process:
        created = until(lambda: node.run("space", "create", "s").code == 0, 10)
        checks.that(created, "a command in a node without descriptors")
        found = [os.readlink(f"/proc/{process.pid}/fd/{fd}") for fd in range(3)]
        checks.equal(found, ["/dev/null"] * 3, "what they lead to")
        process.send_signal(signal.SIGTERM)
        checks.equal(process.wait(20), 0, "its end")


def holds_signals(pid):
    try:
        return any("signalfd" in os.readlink(f"/proc/{pid}/fd/{fd}")
                   for fd in os.listdir(f"/proc/{pid}/fd"))
    except OSError:
        return False


# A large store, to the process: the first sync of an opening works for 3 s.
SLOW = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <time.h>
int fdatasync(int fd)
{
    static int before;
    while (!before && clock() < 3 * CLOCKS_PER_SEC) {
    }
    before = 1;
    return ((int (*)(int))dlsym(RTLD_NEXT, "fdatasync"))(fd);
}
"""


def long_start(checks, place):
    node = place.node("long")
    node.run("init")
    source = place.write("slow.c", SLOW)
    slow = place.path("slow.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", slow, source, "-ldl"], check=True)
    argv = [MESHNODE, "-d", node.folder, "run"]
    environment = dict(os.environ, LD_PRELOAD=slow, NOTIFY_SOCKET=place.path("notify"))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(place.path("notify"))
        manager.settimeout(30)
        with subprocess.Popen(argv, stdout=subprocess.DEVNULL, env=environment) as process:
            said = manager.recv(4096)
            checks.that(said.startswith(b"EXTEND_TIMEOUT_USEC="), "more time is asked for", said)
            while said.startswith(b"EXTEND_TIMEOUT_USEC="):
                said = manager.recv(4096)
            checks.that(said.startswith(b"READY=1"), "then it is ready", said)
            process.send_signal(signal.SIGTERM)
            checks.equal(process.wait(20), 0, "its end")
            checks.equal(manager.recv(4096), b"STOPPING=1", "which is told")
        with subprocess.Popen(argv, stdout=subprocess.DEVNULL, env=environment) as process:
            until(lambda: holds_signals(process.pid), 10)
            process.send_signal(signal.SIGTERM)
            checks.equal(process.wait(20), 0, "the end of one that is still opening")
            manager.settimeout(0)
            said = manager.recv(4096)
            checks.equal(said, b"STOPPING=1", "which was not ready before")


def small_system(checks):
    """The build for 32 bits ends with the reason; where there is no such compiler, with another."""
    header = os.path.join(ROOT, "lib", "foundation", "base", "limits.h")
    built = subprocess.run(["cc", "-m32", "-ffreestanding", "-fsyntax-only", "-x", "c",
                            "-I" + os.path.join(ROOT, "include"), header],
                           capture_output=True, text=True, check=False)
    if "-m32" not in built.stderr:
        checks.that(built.returncode != 0 and "needs a 64-bit system" in built.stderr,
                    "a build for 32 bits", built.stderr)


def test(checks):
    small_system(checks)
    with Place("start") as place:
        new_nodes(checks, place)
        no_folder(checks, place)
        no_descriptors(checks, place)
        long_start(checks, place)


if __name__ == "__main__":
    main(test)
