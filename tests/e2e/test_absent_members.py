#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Members that have left or are away cause no dials, findings or alarms, and keep their rights."""

import os
import subprocess
import sys
import time
from pathlib import Path

from diagnosis import SECONDS, do, id_of, paste, run_scenes
from scrape import samples
from support import MESHNODE, main, until
from test_relayed_spaces import admit, begin, sync

EIGHT_DAYS_LATER = """
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now)
{
    int result = (int)syscall(SYS_clock_gettime, clock, now);
    now->tv_sec += clock == CLOCK_REALTIME ? 8 * 86400 : 0;
    return result;
}
"""


def row(node, device):
    return {line["id"]: line for line in node.json("access", "s").lines()}[id_of(device)]


def departs(node, device, expected=True):
    assert until(lambda: row(node, device)["departed"] == expected, SECONDS, 0.2), expected


def notes(scene, node):
    return "\n".join(scene.doctor(node)["notes"])


def postdate(scene, node):
    shim = scene.place.path("clock.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", shim,
                    scene.place.write("clock.c", EIGHT_DAYS_LATER)], check=True)
    node.within = ("env", f"LD_PRELOAD={shim}", "ASAN_OPTIONS=verify_asan_link_order=0")


def departure(scene, checks):
    a, b = scene.pair()
    for flags in (), ("--erase",), ():
        do(b, "space", "leave", "s", *flags)
        departs(a, b)
        checks.equal(scene.codes(a), [], "a departed member is no fault")
        do(b, "space", "join", do(a, "space", "invite", "s")["ticket"])
        scene.connected(a, b)
        b.stop()
        departs(a, b, False)
        assert b.start()
        scene.connected(a, b)
    saved, address = Path(a.folder, "addresses.txt"), b.address()
    assert until(lambda: address in saved.read_text(), SECONDS)
    do(b, "space", "leave", "s")
    b.stop()
    checks.that(until(lambda: address not in saved.read_text(), SECONDS), "its address is deleted")
    do(a, "space", "compact", "s")
    checks.that(row(a, b)["departed"] and "write" in row(a, b)["rights"], "its rights stay")
    do(a, "backup", scene.place.path("backup"))
    restored = scene.place.node("restored")
    do(restored, "restore", scene.place.path("backup"))
    checks.that(do(restored, "space", "caught-up", "s")["caught_up"], "a restore does not wait")


def jobs_without_a_daemon(scene, checks):
    a = scene.founder()
    assert a.start()
    for name in "done", "unsent", "twin":
        job = scene.join(a, name)
        sync(job)
        if name == "twin":
            twin = scene.place.node("copy")
            do(job, "backup", scene.place.path("backup"))
            do(twin, "restore", scene.place.path("backup"))
            do(twin, "put", "s", "c", "concurrent", "1")
        do(job, "put", "s", "c", name, "1")
        if name != "unsent":
            sync(job)
        do(job, "space", "leave", "s", "--erase", *(["--force"] if name == "unsent" else []))
        departs(a, job, name != "unsent")
    checks.equal(a.run("get", "s", "c", "unsent").code, 1, "leaving publishes no discarded write")
    scene.carry(twin, a)
    checks.equal(row(a, twin)["departed"], False, "a concurrent change cancels a departure")


def through_a_relay(scene, checks):
    _, a = begin(scene)
    for name in "done", "unsent":
        job = admit(scene, a, name)
        if name == "unsent":
            do(job, "put", "s", "c", name, "1")
        do(job, "space", "leave", "s", "--erase", *(["--force"] if name == "unsent" else []))
        sync(a)
        checks.equal(row(a, job)["departed"], name == "done", f"a job that is {name}")
    checks.equal(a.run("get", "s", "c", "unsent").code, 1, "leaving publishes no discarded write")


def sleepers(scene, checks):
    a = scene.founder()
    writer, reader = scene.member(a, "writer"), scene.member(a, "reader", "--role", "reader")
    began_ms = time.time() * 1000
    assert a.start() and all(node.start(peers=[a.address()]) for node in (writer, reader))
    scene.connected(a, writer, reader)
    address = reader.address()
    do(a, "wait", "s", "--agreed", "--peers", 2)
    reader.stop()
    writer.stop()
    checks.that(until(lambda: scene.codes(a) == ["node-stopped"], SECONDS, 0.2), "only the writer")
    checks.that(scene.rows(a, "--cached")[id_of(reader)]["away"], "the dashboard omits the reader")
    a.stop()
    checks.that(began_ms <= row(a, reader)["last_contact_ms"] <= time.time() * 1000, "a session")
    postdate(scene, a)
    assert a.start(extra=["--metrics", "0"])
    awaits = 'space_awaits_members{space="s"}'
    checks.equal(scene.codes(a), [], "the hub is not isolated")
    checks.that(until(lambda: samples(a)[awaits], SECONDS), "nor for the alert")
    checks.that("2 members are away" in notes(scene, a), "one note for all", notes(scene, a))
    do(a, "peer", "add", address)
    scene.finds(a, "dial-failed")
    checks.equal(samples(a)[awaits], 0, "a node that dials is no hub")
    assert writer.start()
    a.stop()
    scene.finds(writer, "isolated")


def late_news(scene, checks):
    a = scene.founder()
    bystander = scene.member(a, "bystander")
    guest = scene.join(a, "guest", "--expires", "1h")
    scene.carry(a, guest)
    for node in a, bystander:
        postdate(scene, node)
        assert node.start()
        scene.carry(guest, node)
        assert row(node, guest)["rights"]
        node.stop()
        checks.equal("had expired" in Path(node.log).read_text(), node is a, "who gets the alarm")


def waiver(scene, checks):
    a = scene.founder()
    b, _ = scene.member(a, "b"), scene.member(a, "gone")
    do(a, "backup", scene.place.path("backup"))
    a = scene.place.node("restored")
    do(a, "restore", scene.place.path("backup"))
    scene.carry(b, a)
    checks.equal([do(a, "space", "caught-up", "s", *flags)["route"]
                  for flags in ((), ("--assume",), ())], ["bundle", "assumed", "assumed"], "stored")
    checks.that("may hold lost writes" in notes(scene, a), "the member stays unheard")


def several_revocations(scene, checks):
    a = scene.founder()
    pods = [scene.member(a, name) for name in "bcd"]
    for pod, name in zip(pods, ("pod", "pod", "old laptop"), strict=True):
        do(pod, "access", "name", "s", name)
        scene.carry(pod, a)
    for wrong in "pod", "nobody", "", id_of(a):
        checks.that(a.run("access", "revoke", "s", "old laptop", wrong).code, f"refused: {wrong}")
    checks.that(all(row(a, pod)["rights"] for pod in pods), "a mistake revokes nobody")
    done = a.json("access", "revoke", "s", "old laptop", id_of(pods[0])[:12], id_of(pods[2]))
    checks.equal((done.code, [bool(row(a, pod)["rights"]) for pod in pods]),
                 (0, [False, True, False]), "a name, a prefix and a repetition")
    checks.equal(do(a, "access", "revoke", "s", "pod")["id"], id_of(pods[1]), "now it is unique")
    late = scene.member(a, "late")
    done = a.run("access", "revoke", "s", "old laptop", id_of(late))
    checks.equal((done.code, row(a, late)["rights"], "'old laptop' is revoked already" in done.err),
                 (0, [], True), "a list with a revoked device revokes the others")
    checks.equal(do(a, "access", "revoke", "s", "old laptop", "--stolen")["id"], id_of(pods[2]),
                 "a revoked device keeps its name")
    heir, bystander = scene.member(a, "heir"), scene.member(a, "bystander")
    prefix = id_of(bystander)[:6]
    for name, flags in ("old laptop", ["--stolen"]), (prefix, []):
        do(heir, "access", "name", "s", name)
        scene.carry(heir, a)
        checks.equal(a.run("access", "revoke", "s", name, *flags).code, 2, f"ambiguous: {name}")
    do(a, "access", "revoke", "s", id_of(heir))
    for words in ("revoke", "s", prefix), ("grant", "s", prefix, "admin"):
        checks.equal(a.run("access", *words).code, 2, f"{words[0]} takes no name for another's ID")


def lost_laptop(scene, checks):
    a = scene.place.node("laptop")
    code = ("import meshsync, sys\n"
            "with meshsync.open(sys.argv[1]) as node: node.space('s').table('c')['k'] = 1")
    subprocess.run([sys.executable, "-c", code, a.folder], check=True, env=dict(
        os.environ, PYTHONPATH=os.path.join(os.path.dirname(MESHNODE), "python")))
    checks.equal(notes(scene, a), "", "a single device needs no advice")
    server, reader = scene.member(a, "server"), scene.member(a, "reader", "--role", "reader")
    checks.equal(paste(notes(scene, a).split("run: ")[1]).returncode, 0, "the advice works")
    checks.equal(notes(scene, a), "", "and ends the note")
    scene.carry(a, server)
    do(server, "access", "revoke", "s", id_of(reader))
    do(server, "erase", "s", "c", "k")
    postdate(scene, server)
    assert server.start()
    checks.that("the administrator" not in notes(scene, server), "a signer waits for nobody")
    do(a, "access", "grant", "s", id_of(server), "member")
    scene.carry(a, server)
    checks.that("the administrator" in notes(scene, server), "a member does")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, departure, jobs_without_a_daemon, through_a_relay,
                                   sleepers, late_news, waiver, several_revocations, lost_laptop))
