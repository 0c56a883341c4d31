#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A kept read key pulls from its kept store, before and after an upgrade. RELEASE does not know
read keys, and uses one as an ordinary identity. With --keep, this build first writes the key and
the store into tests/vectors.
usage: read_keys_with_release.py RELEASE [--keep]"""

import os
import subprocess
import sys
import tarfile

import releases

sys.path.insert(0, f"{releases.ROOT}/tests/e2e")
from diagnosis import do  # noqa: E402
from key_file import checksum  # noqa: E402
from read_keys import SECONDS, Owner, files, outcome, seed_of  # noqa: E402
from support import MESHNODE, Place, converged, main, until  # noqa: E402

KEPT = f"{releases.ROOT}/tests/vectors/read-key-0.5.tar.xz"


def keep():
    with Place("keys") as place, tarfile.open(KEPT, "w:xz") as archive:
        owner = Owner(place)
        owner.push("d", files(1))
        os.chdir(place.folder)
        owner.address = "unix:gone.sock"
        owner.listen("--audit", "off")
        owner.write("key", owner.key("d"))
        for _ in range(30):  # These records make the node store its access index.
            do(owner.node, "space", "invite", "d", "--expires", "never")
        owner.node.stop()
        os.chdir(releases.ROOT)
        for name in ("key", "d.mesh", *(f"meshnode-data/{part}" for part in (
                "data.mdb", "identity.key", "writer.lock", "content"))):
            archive.add(owner.home / name, name)


def ordinary_node_with_the_key(checks, place):
    """The owner's rules hold even if the other side claims copies, and admits a device."""
    owner = Owner(place)
    for name, data in files(1).items():
        owner.write(f"d/{name}", data)
    # An earlier release cannot join a space that this one has pushed.
    subprocess.run([releases.meshnode(releases.BRIDGE), "push", "d"], cwd=owner.home,
                   env=owner.env, check=True, capture_output=True, timeout=SECONDS)
    owner.listen()
    identity = b"MSYKEY\1\0" + seed_of(owner.key("d"))
    user, old, hub, guest = map(place.node, ("user", "old", "hub", "guest"))
    user.program = hub.program = guest.program = releases.meshnode(releases.BRIDGE)
    old.program = releases.meshnode(sys.argv[1])
    for node in (user, old):
        os.mkdir(node.folder, 0o700)
        os.chmod(place.write(f"{node.folder}/identity.key", identity + checksum(identity)), 0o600)
        do(node, "init", "--anyway")
        do(node, "space", "join", owner.share("d"))
    assert user.start() and converged([owner.node, user], "d", SECONDS)
    assert until(lambda: do(user, "content", "info", "d")["count"] == 2, SECONDS)
    checks.equal(do(owner.node, "content", "info", "d", "files", "a/1.bin")["holders"], [],
                 "a key is no holder")
    checks.equal(owner.push("d", {})["copies"], 0, "a key is no copy")
    user.stop()
    do(hub, "space", "join", owner.share("d"))
    assert hub.start() and old.start(peers=hub.addresses)
    assert converged([owner.node, old], "d", SECONDS)
    do(guest, "space", "join", do(old, "space", "invite", "d", "--mine")["ticket"])
    assert guest.start()
    assert until(lambda: do(owner.node, "space", "info", "d")["members"] == 3, SECONDS)
    do(owner.node, "access", "revoke", "d", "ci")
    checks.equal(do(owner.node, "space", "info", "d")["members"], 2, "its guest is revoked too")


def test(checks):
    if "--keep" in sys.argv:
        keep()
    with Place("keys") as place:
        ordinary_node_with_the_key(checks, place)
    with Place("keys") as place, tarfile.open(KEPT) as archive:
        owner = Owner(place)
        os.mkdir(owner.node.folder, 0o700)
        archive.extractall(owner.home)
        key = owner.text("key")
        for program in (releases.meshnode(releases.BRIDGE), MESHNODE):
            owner.node.stop()
            owner.node.program = program
            owner.listen()
            do(owner.node, "content", "want", "d", "none", "--until", "1")
            before = do(owner.node, "digest", "d")
            jobs = [owner.job(key) for _ in range(3)]
            for job, process in [(job, job.start("pull", "--peer", owner.address)) for job in jobs]:
                code, said = outcome(process)
                checks.that(code == 0 and job.tree("d") == files(1), f"{program} serves", said)
            checks.equal(do(owner.node, "digest", "d"), before, "the jobs add no change")
            checks.equal(do(owner.node, "content", "info", "d")["count"], 2, "they take no file")
        (listed,) = [line for line in owner.node.json("access", "d").lines()
                     if (line.get("name"), line["reason"]) == ("ci", "read key")]
        do(owner.node, "access", "revoke", "d", listed["id"])
        answer = owner.job(key).run("pull", "--peer", owner.address)
        checks.that(answer.code == 5 and "was revoked" in answer.err, "a revocation", answer)


if __name__ == "__main__":
    main(test)
