#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A hub of an earlier release holds and forwards pushed versions. They survive a compaction.
The release also uses a bucket that this build has merged and pruned, until a ticket closes.
usage: versions_with_release.py RELEASE"""

import os
import shutil
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from sharers import Machine  # noqa: E402
from stepped_bucket import URL, Bucket  # noqa: E402
from support import Place, main  # noqa: E402

ONE = {"a": os.urandom(300_000), "sub/b": b"b" * 200}
TWO = ONE | {"a": os.urandom(300_000)}


def through_a_hub(checks):
    with Place("versions") as place:
        ada, ben, hub = Machine(place, "ada"), Machine(place, "ben"), place.node("hub")
        hub.program = releases.meshnode(sys.argv[1])
        for name, data in ONE.items():
            ada.write(f"d/{name}", data)
        ada.within = "sh", "-c", 'shift; exec "$0" "$@"', hub.program  # It makes a version 3 space.
        ada.must("push", "d", "--tag", "v1")
        ada.within = ()
        sharer, ticket = ada.serve("d", "--write")
        checks.equal(hub.run("space", "join", ticket).code, 0, "the release joins")
        hub.start()
        ada.must("wait", "d", "--peers", "1", "--content")
        sharer.stop()

        ben.must("clone", ticket, "d", "--peer", hub.address())
        checks.equal(ben.tree("d"), ONE, "a clone from the hub")
        ben.write("d/a", TWO["a"])
        checks.equal(ben.must("push", "d", "--json").one()["copies"], 1, "the hub counts as a copy")
        ada.must("pull", "d", "--at", "main", "--peer", hub.address())
        checks.equal(ada.tree("d"), TWO, "a pull from the hub")
        ada.write("d/a", "three" * 100)
        ada.must("push", "d")
        hub.stop()

        ada.must("space", "compact", "d")
        ada.write("d/a", "four" * 100)
        ada.must("push", "d", "--detach")
        ada.must("space", "compact", "d")
        ada.must("push", "d")  # It has no difference to commit.
        ada.must("pull", "d", "--at", "v1")
        checks.equal(ada.tree("d"), ONE, "the first version")
        checks.equal(len(ada.must("log", "d", "--json").lines()), 5, "the log")
        cat = Machine(place, "cat")
        cat.must("clone", ada.serve("d")[1], "d", "--at", "v1")
        checks.equal(cat.tree("d"), ONE, "a newcomer gets a compacted version")


def through_a_bucket(checks, bucket):
    ada, ben, job = map(bucket.machine, ("ada", "ben", "job"))
    build = releases.built(sys.argv[1], "build/meshnode-s3")
    release = "sh", "-c", 'shift; exec "$0" "$@"', f"{build}/meshnode"
    ben.within = job.within = release
    versions = []

    def push(machine, *words):
        machine.write(f"d/{len(versions) % 5}", os.urandom(300))
        machine.must("push", "d", *words)
        versions.append((machine.text("d.mesh"), machine.tree("d")))

    def pull(version):
        shutil.rmtree(job.home)
        job.write("d.mesh", versions[version][0])
        return job.run("pull")

    def pulls(what, *numbers):
        for version in numbers:
            answer = pull(version)
            checks.that(answer.code == 0 and job.tree("d") == versions[version][1], what, answer)

    ada.within = release  # It cannot join a space of this build.
    push(ada, "--to", URL, "--tag", "first")
    ada.within = ()
    job.env["MESHNODE_KEY"] = ada.must("share", "d", "--read-key", "ci").out.strip()
    ben.must("clone", ada.share("d", "--write"), "d")
    for _ in range(12):
        push(ada)
    deleted = {name.partition("/")[0] for verb, name, _ in bucket.requests if verb == "DELETE"}
    checks.that(deleted >= {"log", "packs", "index"}, "this build has merged objects", deleted)
    pulls("a job of the release reads a merged bucket", 0, 5, -1)
    ben.must("pull", "d", "--at", "main")
    checks.equal(ben.tree("d"), versions[-1][1], "and so does a member that saw the old objects")
    push(ben)
    ada.must("pull", "d", "--at", "main")
    checks.equal(ada.tree("d"), versions[-1][1], "its push arrives")
    ada.must("prune", "d", "--keep", "1", "--yes", "--grace", "0s")
    pulls("a job reads a pruned bucket", 0, -1)

    ada.must("share", "d", "--read-key", "later")
    push(ada)
    pulls("the release keeps working while nobody is excluded", -1)
    ben.must("pull", "d", "--at", "main")
    ticket = ada.must("space", "invite", "d", "--list", "--json").lines()[0]
    ada.must("space", "invite", "d", "--withdraw", ticket["id"])
    push(ada)
    objects, tree = dict(bucket.objects), ben.tree("d")
    ben.write("d/new", b"new")
    for answer in (pull(0), pull(-1), *(ben.run(*line.split()) for line in (
            "pull d --at main --merge", "push d", "push d --detach", "prune d --keep 1 --yes",
            "storage sync d", "storage repair d", "sync"))):
        checks.that(answer.code > 0 and "update meshsync" in answer.out + answer.err,
                    "once a ticket is closed, the release is told to update", answer)
    checks.that(bucket.objects == objects and ben.tree("d") == tree | {"new": b"new"},
                "and changes nothing")
    job.within = ben.within = ()
    pulls("an upgraded job reads everything", 0, -2, -1)
    ben.must("pull", "d", "--at", "main", "--merge")
    push(ben)
    checks.that(ben.tree("d")["new"] == b"new", "the upgraded member continues")
    pulls("and its push arrives", -1)


def test(checks):
    through_a_hub(checks)
    with Place("bucket") as place, Bucket(place) as bucket:
        through_a_bucket(checks, bucket)


if __name__ == "__main__":
    main(test)
