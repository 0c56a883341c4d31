#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The probes and the watchdog follow the real state of a node, expiry is announced, and blocked
output does not block the node."""

import contextlib
import glob
import os
import select
import socket
import ssl
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from diagnosis import SECONDS, Scene, do, id_of, run_scenes
from scrape import get, must, samples, start, url_of
from support import Checks, Node, main, until

# A thread stops while a file of its name exists. With a file "works", it computes meanwhile.
HANG = """
#define _GNU_SOURCE
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
static void hang(const char *path)
{
    while (access(path, F_OK) == 0) {
        const clock_t end = clock() + CLOCKS_PER_SEC / 25;
        while (access(PLACE "/works", F_OK) == 0 && clock() < end) {}
        usleep(200000);
    }
}
int fdatasync(int fd) { return hang(PLACE "/disk"), syscall(SYS_fdatasync, fd); }
int clock_gettime(clockid_t id, struct timespec *now)
{
    char path[sizeof PLACE + 17] = PLACE "/";
    prctl(PR_GET_NAME, path + sizeof PLACE);
    return hang(path), syscall(SYS_clock_gettime, id, now);
}
"""


def becomes(node: Node, path: str, status: int, says: str = "") -> bool:
    def holds() -> bool:
        answer = get(url_of(node), path)
        return bool(answer[0] == status and says in answer[2])
    return bool(until(holds, SECONDS, 0.3))


def revocation(scene: Scene, checks: Checks) -> None:
    a = scene.founder()
    b = scene.join(a, "b")
    start(b)
    checks.that(becomes(b, "/readyz", 503, "first sync"), "a node without any data is not ready")
    must(b, "space", "create", "own")
    checks.that(becomes(b, "/readyz", 200), "a pending join does not stop another space")
    start(a, peers=[b])
    assert until(lambda: id_of(b) in must(a, "access", "s", "--json") and
                 samples(b)['space_synced{space="s"}'], SECONDS, 0.2)
    must(a, "access", "revoke", "s", id_of(b))
    checks.that(becomes(b, "/readyz", 503, "space 's'"), "a revoked node is not ready")
    checks.equal((get(url_of(b), "/livez")[0], samples(b)["ready"]), (200, 0), "but it is live")
    assert a.stop() == 0
    for text, status in (("[space s]", 503), ("[space own]", 200), ("[space x]", 503), ("", 503)):
        assert b.stop() == 0
        start(b, "--config", scene.place.write("conf", f"[node]\n{text}\n"))
        checks.equal(get(url_of(b), "/readyz")[0], status, f"offline, with '{text}'")
    must(b, "space", "leave", "s")
    checks.that(becomes(b, "/readyz", 200), "a space that was left does not count")


def watched(scene: Scene, manager: socket.socket) -> Node:
    place, node = scene.place, scene.founder()
    subprocess.run(["cc", "-shared", "-fPIC", f'-DPLACE="{place.folder}"', "-o",
                    place.path("hang.so"), place.write("hang.c", HANG)], check=True)
    manager.bind(place.path("notify"))
    manager.settimeout(SECONDS)
    node.within = ["env", "LD_PRELOAD=" + place.path("hang.so"), "MESHNODE_STUCK_SECONDS=4",
                   "NOTIFY_SOCKET=" + place.path("notify"), "WATCHDOG_USEC=60000000"]
    start(node)
    return node


def drain(manager: socket.socket) -> None:
    while select.select([manager], [], [], 0)[0]:
        manager.recv(100)


def stuck(fault: str, role: str) -> Callable[[Scene, Checks], None]:
    def scenario(scene: Scene, checks: Checks) -> None:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            node = watched(scene, manager)
            if role == "folder":
                os.mkdir(scene.place.path("dir"))
                must(node, "folder", "add", "s", scene.place.path("dir"))
            flag = scene.place.write(fault, "")
            with subprocess.Popen([node.program, "-d", node.folder, "put", "s", "c", "k", "v"],
                                  stdout=subprocess.DEVNULL) as write:
                try:
                    checks.that(becomes(node, "/livez", 503, f"{role} thread is stuck"), fault)
                    drain(manager)
                    checks.equal((get(url_of(node), "/readyz")[0], samples(node)["stuck"]),
                                 (503, 1), "a stuck node is not ready")
                    checks.equal(select.select([manager], [], [], 1.5)[0], [], "nor feeds systemd")
                    if fault == "disk":
                        scene.finds(node, "restart-needed", says="stuck")
                finally:
                    os.unlink(flag)
            checks.equal((write.returncode, manager.recv(100)), (0, b"WATCHDOG=1"), "it resumes")
            checks.that(becomes(node, "/livez", 200), "and is live again")
    return scenario


def stuck_at_start(scene: Scene, checks: Checks) -> None:
    scene.place.write("meshsync-net", "")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        node = watched(scene, manager)
        checks.that(becomes(node, "/livez", 503, "network thread is stuck"), "in its first step")
        os.unlink(scene.place.path("meshsync-net"))
        checks.that(becomes(node, "/livez", 200), "and is live again")


def long_work(scene: Scene, checks: Checks) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        node = watched(scene, manager)
        scene.place.write("works", "")
        scene.place.write("meshsync-write", "")
        for _ in range(9):
            manager.recv(100)
        checks.equal(get(url_of(node), "/livez")[0], 200, "long work is no failure")


def certify(scene: Scene, name: str, days: int, age: int = 0) -> int:
    """Writes NAME.crt and NAME.key, and returns the expiry according to OpenSSL."""
    path = scene.place.path(name)
    library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0]
    subprocess.run(["env", f"LD_PRELOAD={library}", f"FAKETIME=-{age}d", "openssl", "req", "-x509",
                    "-newkey", "ed25519", "-nodes", "-days", str(days), "-subj", "/CN=a", "-keyout",
                    path + ".key", "-out", path + ".crt"], check=True, capture_output=True)
    end = subprocess.check_output(["openssl", "x509", "-noout", "-enddate", "-in", path + ".crt"])
    return ssl.cert_time_to_seconds(end.decode().strip().removeprefix("notAfter="))


def expiry(scene: Scene, checks: Checks) -> None:
    place, node = scene.place, scene.founder()

    def times() -> dict[str, float]:
        return {name.split('"')[3]: at for name, at in samples(node).items() if "expiry_" in name}

    before = time.time()
    token = do(node, "token", "create", "soon", "--role", "read", "--expires", "1d")["token"]
    must(node, "token", "create", "later", "--role", "read", "--expires", "15d")
    must(node, "token", "create", "never", "--role", "read")
    place.write("ticket", must(node, "space", "invite", "s", "--expires", "1d"))
    scene.finds(node, "expiring", says="token")
    start(node, "--http", "0")
    status, _, text = get(url_of(node, "http"), "/v1/spaces/s/doctor",
                          Authorization="Bearer " + token)
    checks.equal((status, "soon" in text), (200, False), "a space's report names no tokens")
    assert node.stop() == 0
    near, far = certify(scene, "http", 3), certify(scene, "far", 20000)
    place.write("both", "".join(Path(place.path(n + ".crt")).read_text() for n in ("far", "http")))
    os.chmod(place.write("driver", """#!/bin/sh
        read -r hello; case $hello in *'"check"'*) exit; esac; read -r end"""), 0o755)
    start(node, "--config", place.write(
        "conf", "[http]\nlisten = 0\ncert_file = http.crt\nkey_file = http.key\n[space s]\n"
        "ticket_file = ticket\n[source in]\ndriver = ./driver\nspace = s\ncert_file = both\n"
        "ca_file = both\n"))
    must(node, "ui")
    found = times()
    for name, days in (("soon", 1), ("later", 15), ("s", 1)):
        checks.that(before - 1 <= found.pop(name) - days * 86400 <= time.time(), name)
    checks.equal(found, {"http cert_file": near, "source/in cert_file": near,
                         "source/in ca_file": far}, "certificates")
    checks.equal({one["summary"].split("'")[1] for one in scene.doctor(node)["findings"]
                  if one["code"] == "expiring"},
                 {"soon", "s", "http cert_file", "source/in cert_file"}, "doctor gives notice")
    checks.equal(get(url_of(node), "/readyz")[0], 200, "ready until then")
    certify(scene, "http", 1, age=5)
    checks.equal(times()["http cert_file"], near, "the loaded certificate counts")
    must(node, "reload")
    scene.finds(node, "expired", says="TLS")
    checks.that(becomes(node, "/readyz", 503, "certificate"), "no client can connect")


def fill(path: str) -> None:
    with contextlib.suppress(BlockingIOError):
        fd = os.open(path, os.O_WRONLY | os.O_NONBLOCK)
        while True:
            os.write(fd, b"\n" * 4096)
    os.close(fd)


def blocked_output(scene: Scene, checks: Checks) -> None:
    place, node = scene.place, scene.founder()
    os.mkfifo(node.log)
    reader = os.open(node.log, os.O_RDONLY | os.O_NONBLOCK)
    fill(node.log)
    os.chmod(place.write("driver", """#!/bin/sh
        read -r hello; case $hello in *'"check"'*) exit; esac
        yes "$(printf %01000d 0)" | head -n 200 >&2; read -r end"""), 0o755)
    start(node, "-vv", "--config", place.write("conf", "".join(
        f"[source in{i}]\ndriver = ./driver\nspace = s\n" for i in range(16))))
    checks.that(until(lambda: samples(node)["log_dropped_lines_total"], SECONDS, 0.3), "counted")
    must(node, "put", "s", "c", "k", "v")
    log = bytearray()

    def reports() -> bool:
        while select.select([reader], [], [], 0.1)[0] and (part := os.read(reader, 65536)):
            log.extend(part)
        return b"while the output was blocked" in log
    checks.that(until(reports, SECONDS), "the log reports its gap")
    fill(node.log)
    checks.equal(node.stop(), 0, "the node and its connectors stop")
    with open(node.log, "wb") as pipe:
        process = subprocess.Popen([node.program, "-d", node.folder, "run", "-vv"], stdout=pipe,
                                   stderr=pipe)
    try:
        checks.that(until(lambda: list(Path(node.folder).glob("*.sock")), SECONDS), "it starts")
        must(node, "put", "s", "c", "k", "w")
        process.terminate()
        checks.equal(process.wait(SECONDS), 0, "and stops with both streams blocked")
    finally:
        process.kill()
        process.wait()
        os.close(reader)


def test(checks: Checks) -> None:
    run_scenes(checks, revocation, stuck("disk", "writer"), stuck("meshsync-net", ""),
               stuck("meshsync-folder", "folder"), stuck_at_start, long_work, expiry,
               blocked_output)


if __name__ == "__main__":
    main(test)
