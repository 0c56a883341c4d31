#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Any number of jobs pull with one read key, on every route. They add nothing, count for nothing,
leave nothing behind, and stop at a revocation. The arguments select cases."""

import os
import shutil
import sys
from pathlib import Path

from diagnosis import do
from read_keys import SECONDS, SLOW, Owner, files, outcome, reveals, temporary
from support import Place, converged, main

JOBS = 8


def fails(checks, answer, says):
    checks.that(answer.code > 0 and says in answer.err, f"a failure with {says!r}", answer)


def crowd(checks, owner, key, tree, count, *words):
    jobs = [owner.job(key) for _ in range(count)]
    for job, process in [(job, job.start("pull", *words)) for job in jobs]:
        code, said = outcome(process)
        checks.that(code == 0 and "warning" not in said and job.tree("d") == tree
                    and not temporary(job), "a job gets the version, and cleans up", said)


def many(checks, owner):
    owner.listen("--sessions-max", "1")
    key = owner.key("d")
    before = do(owner.node, "digest", "d")
    crowd(checks, owner, key, files(1), JOBS)
    checks.equal(do(owner.node, "digest", "d"), before, "the jobs add no change")
    checks.equal(owner.node.run("wait", "d", "--peers", "1", "--timeout", "0.1").code, 1,
                 "a past job is no acknowledgement")
    checks.equal(do(owner.node, "space", "info", "d")["members"], 1, "a key is no member")
    checks.equal(len(owner.node.json("nodes").lines()), 1, "a job is no node of the mesh")
    (listed,) = [line for line in owner.node.json("access", "d").lines()
                 if line.get("name") == "ci"]
    checks.equal((listed["reason"], listed["rights"]), ("read key", ["read"]), "the key is listed")
    owner.move_recovery_keys()
    doctor = owner.node.run("doctor")
    checks.that(doctor.code == 0 and listed["id"][:8] not in doctor.out, "doctor omits it", doctor)
    fails(checks, owner.node.run("access", "grant", "d", listed["id"], "writer"), "key for jobs")


def several_pins(checks, owner):
    owner.push("e", files(2))
    owner.listen()
    old, twin, d, e = owner.key("d", "old"), owner.key("d", "old"), owner.key("d"), owner.key("e")
    fails(checks, owner.run("share", "d", "--revoke-key", "odl"), '"old"')
    owner.must("share", "d", "--revoke-key", "old")
    job = owner.job(f" {e},{old}\r\n{d}\n")
    job.must("pull")
    checks.that([job.tree(path) for path in "de"] == [files(1), files(2)], "each pin has its key")
    for word in ("log", "status", "diff"):
        job.must(word, "d")
    job.write("d/new", "x")
    fails(checks, job.run("push", "d"), "read key")
    job = owner.job("")
    job.must("clone", "-", "copy", data=d + "\n")
    checks.that(job.tree("copy") == files(1), "a key can be cloned")
    for keys, words, says in (
            (twin, ("pull", "d"), "was revoked"), (e, ("pull",), "no read key is for 'd'"),
            (f"{e} {d[:-9]}", ("pull",), "read key 2 in MESHNODE_KEY is invalid"),
            (f"'{d}'", ("pull",), "msk1"), ("msk2" + d[4:], ("pull",), "later release"),
            (owner.share("d"), ("pull",), "it is a ticket"),
            ("", ("space", "join", d), "read key"),
            ("", ("space", "join", "mst2" + d[4:]), "alter"),
            ("", ("pull", d), "MESHNODE_KEY"), ("", ("pull", "--key=" + d), "unknown option"),
            ("", (d,), "MESHNODE_KEY"), ("", ("pull", d, "--json"), "MESHNODE_KEY"),
            (d, ("pull", "d", "--peer", d), "")):
        answer = owner.job(keys).run(*words)
        fails(checks, answer, says)
        checks.that(not any(reveals(answer.err.encode(), key) for key in (d, e, twin)), "no key")
    fails(checks, owner.run("share", "d", "--revoke-key", d), "name")
    owner.node.stop()
    answer = owner.job(d).run("pull", "d", "--timeout", "0.2")
    checks.that(answer.code == 3 and "cannot get the versions" in answer.err, "no server", answer)
    checks.equal(leaks(owner.place, d), [], "no file has the key")


def leaks(place, key):
    return [path for path in Path(place.folder).rglob("*")
            if path.is_file() and reveals(path.read_bytes(), key)]


def running_jobs(checks, owner):
    tree = {**files(1), "z.bin": os.urandom(8 << 20)}
    owner.push("d", tree)
    owner.listen(*SLOW)
    key, other = owner.key("d"), owner.key("d", "other")
    killed, job = owner.job(other), owner.job(key)
    owner.stall(killed).kill()
    checks.equal(len(temporary(killed)), 2, "a killed job leaves its node")
    stopped = owner.job(key)
    checks.that(owner.stall(stopped).stop() != 0 and not temporary(stopped), "SIGTERM cleans up")
    process = owner.stall(job)
    alive = temporary(job)
    job.must("log", "d")
    checks.equal(temporary(job), alive, "another command spares a node that is in use")
    checks.equal(owner.node.run("wait", "d", "--peers", "1", "--timeout", "0.2").code, 1,
                 "a running job is no acknowledgement")
    checks.equal(owner.push("d", {})["copies"], 0, "it is no copy")
    owner.move_recovery_keys()
    checks.equal(owner.node.run("doctor").code, 0, "it is no finding")
    do(owner.node, "content", "want", "d", "none", "--until", "1")
    do(owner.node, "access", "revoke", "d", "ci")
    code, said = outcome(process)
    checks.that(code == 5 and "was revoked" in said and not job.tree("d") and not temporary(job),
                "a revocation stops a transfer", (code, said))
    owner.node.stop()
    checks.equal(leaks(owner.place, other), [], "no file has the killed job's key")
    owner.listen()
    killed.must("pull")
    checks.that(killed.tree("d") == tree and not temporary(killed), "the next pull cleans up")
    crowd(checks, owner, other, tree, 1)


def through_a_hub(checks, owner):
    owner.listen()
    hub = owner.place.node("hub")
    do(hub, "space", "join", owner.share("d"))
    assert hub.start() and converged([owner.node, hub], "d", SECONDS)
    key = owner.key("d")
    do(owner.node, "wait", "d", "--peers", "1", "--content")
    hub.stop()
    unknown = owner.key("d", "later")
    owner.node.stop()
    assert hub.start()
    crowd(checks, owner, key, files(1), 2, "--peer", hub.address())
    fails(checks, owner.job(unknown).run("pull", "--peer", hub.address()), "is unknown")


def through_a_relay(checks, owner):
    relay = owner.place.node("relay")
    assert relay.start()
    owner.listen()
    do(owner.node, "relay", "add", "d", do(relay, "relay", "create", "d")["ticket"])
    key = owner.key("d")
    owner.push("d", files(2))
    do(owner.node, "wait", "d", "--relay")
    owner.node.stop()
    before = do(relay, "relay", "list")
    crowd(checks, owner, key, files(2), 3)
    crowd(checks, owner, key, files(1), 1, "d", "--at", "v1")
    checks.equal(do(relay, "relay", "list"), before, "the jobs add nothing to the mailbox")
    owner.must("share", "d", "--revoke-key", "ci")
    fails(checks, owner.job(key).run("pull"), "was revoked")


def compacted(checks, owner):
    owner.push("d", {**files(2), "secret": os.urandom(500)})
    (owner.home / "d/secret").unlink()
    owner.push("d", files(3))
    owner.listen()
    key = owner.key("d")
    do(owner.node, "erase", "d", "files", "secret")
    do(owner.node, "space", "compact", "d")
    before = do(owner.node, "digest", "d")
    crowd(checks, owner, key, files(3), 1)
    crowd(checks, owner, key, files(1), 2, "d", "--at", "v1")
    checks.equal(do(owner.node, "digest", "d"), before, "the jobs add no change")
    relay = owner.place.node("relay")
    assert relay.start()
    do(owner.node, "relay", "add", "d", do(relay, "relay", "create", "d")["ticket"])
    key = owner.key("d")
    do(owner.node, "wait", "d", "--relay")
    os.unlink(owner.address.removeprefix("unix:"))
    crowd(checks, owner, key, files(1), 3, "d", "--at", "v1")
    checks.equal(do(owner.node, "relay", "status", "d")["faults"], 0, "a request is no replay")


def restored(checks, owner):
    owner.listen()
    key, backup = owner.key("d"), owner.place.path("backup")
    do(owner.node, "backup", backup, "--content")
    owner.node.stop()
    shutil.rmtree(owner.node.folder)
    do(owner.node, "restore", backup)
    owner.listen()
    do(owner.node, "space", "caught-up", "d")
    doctor = owner.node.run("doctor")
    checks.that("been heard" not in doctor.out, "a restored node does not wait for a key", doctor)
    fails(checks, owner.node.run("budget", "people", "--epsilon", "1", "--delta", "1e-6"),
          "read key")
    crowd(checks, owner, key, files(1), 1)


def test(checks):
    for case in (many, several_pins, running_jobs, through_a_hub, through_a_relay, compacted,
                 restored):
        if case.__name__ in (sys.argv[1:] or [case.__name__]):
            with Place("keys") as place:
                owner = Owner(place)
                owner.push("d", files(1), "--tag", "v1")
                case(checks, owner)


if __name__ == "__main__":
    main(test)
