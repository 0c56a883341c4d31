#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Old versions cost a job few requests, and the merges that achieve this lose nothing. `--all`
kills a merging push at every request."""

import os
import shutil
import sys

from stepped_bucket import URL, Actor, Bucket
from support import Place, main

FILES = 40


class Team:
    def __init__(self, checks, bucket):
        self.checks, self.bucket, self.versions = checks, bucket, []
        self.ada, self.job = bucket.machine("ada"), bucket.machine("job")
        for number in range(FILES):
            self.ada.write(f"d/{number}", os.urandom(200))
        self.push("--to", URL)
        self.job.env["MESHNODE_KEY"] = self.ada.must("share", "d", "--read-key", "ci").out.strip()

    def edit(self):
        self.ada.write(f"d/{len(self.versions) * 7 % FILES}", os.urandom(200))

    def note(self):
        self.versions.append((self.ada.text("d.mesh"), self.ada.tree("d")))

    def push(self, *words):
        self.edit()
        answer = self.ada.must("push", "d", *words)
        self.note()
        return answer

    def new_job(self, version):
        shutil.rmtree(self.job.home)
        self.job.write("d.mesh", self.versions[version][0])
        self.bucket.requests.clear()
        return self.job

    def pull(self, what, version=-1):
        """Returns the number of a new job's requests."""
        answer = self.new_job(version).run("pull")
        self.checks.that(answer.code == 0 and self.job.tree("d") == self.versions[version][1],
                         what, answer)
        return len(self.bucket.requests)

    def fill(self):
        """Makes the next push merge packs."""
        while len(self.bucket.names("packs/")) < 7:
            self.push()


def requests(checks, team):
    while len(team.versions) < 10:
        team.push()
    early = team.pull("version 10")
    while len(team.versions) < 24:
        team.push()
        counts = [len(team.bucket.names(kind)) for kind in ("log/", "index/", "packs/", "retired/")]
        checks.that(max(counts) <= 8 and counts[-1] == 0, "few objects", counts)
    late = team.pull("version 24")
    checks.that(late <= 2 * early, "the requests", (early, late))
    team.pull("the first version", 0)


def simultaneous_reader(_, team):
    team.fill()
    version = len(team.versions) - 1
    reader = Actor(team.bucket, team.new_job(version), "pull")
    assert reader.run(until="GET packs/")
    team.push()
    reader.run()
    team.checks.that(reader.code == 0 and team.job.tree("d") == team.versions[version][1],
                     "a reader follows the contents", reader.errors)


def kills(checks, team):
    """The push has reached the storage before it merges."""
    for count in range(40) if "--all" in sys.argv else (15,):
        team.fill()
        team.edit()
        push = Actor(team.bucket, team.ada, "push", "d")
        assert push.run(until="PUT retired/")
        push.run(count)
        push.kill()
        team.pull(f"after a kill at request {count}")
        team.ada.must("push", "d")
        team.note()
    for version in range(len(team.versions)) if "--all" in sys.argv else (0, -4):
        team.pull("after the kills", version)


def damage(checks, team):
    team.fill()
    before = set(team.bucket.names("packs/"))
    name = team.bucket.names("packs/")[-1]
    intact = team.bucket.objects[name]
    team.bucket.objects[name] = bytes(len(intact))
    team.push()
    checks.that(name in team.bucket.objects and len(before - set(team.bucket.objects)) >= 1,
                "a merge leaves a damaged pack, and takes the others")
    team.bucket.objects[name] = intact
    team.pull("the restored pack", -2)


def large_index(checks, team):
    ada, bucket = team.ada, team.bucket
    for number in range(800):
        ada.write(f"d/many/{number}", os.urandom(130))
    team.push()
    name = max(bucket.names("index/"), key=lambda name: len(bucket.objects[name]))
    copy = ada.home / ".meshwork/d" / name.replace("/", "-")
    for is_damaged in (False, True, False):
        if is_damaged:
            copy.write_bytes(copy.read_bytes()[::-1])
        bucket.requests.clear()
        ada.write("d/many/copy", (ada.home / f"d/many/{len(team.versions)}").read_bytes())
        ada.must("push", "d")  # It adds no pack, so no index is merged.
        team.note()
        checks.equal(bucket.traffic("GET", name)[0], int(is_damaged), "downloads of the index")
    del bucket.objects[name]
    team.push()
    checks.that(not copy.exists(), "the copy goes with its index")


def pruned_history(checks, team):
    """Ben's version is concurrent with the snapshot that replaces the history."""
    ada, ben, bucket = team.ada, team.bucket.machine("ben"), team.bucket
    ben.must("clone", ada.share("d", "--write"), "d")
    shutil.rmtree(ada.home / "d/many")
    team.push("--tag", "kept")
    kept = len(team.versions) - 1
    team.push()
    team.push()
    ben.write("d/offline", os.urandom(200))
    shutil.rmtree(ben.home / "d/many")
    ben.must("push", "d", "--offline", "--detach")
    before = bucket.size("log/")
    ada.must("prune", "d", "--keep", "2", "--yes")
    checks.that(bucket.size("log/") < before / 2, "the log shrinks", (before, bucket.size("log/")))
    for version in (kept, -2, -1):
        team.pull("a kept version", version)
    ben.must("push", "d", "--detach")
    team.versions.append((ben.text("d.mesh"), ben.tree("d")))
    team.pull("a concurrent version")
    for _ in range(7):
        team.push()
    team.pull("after a merge", -8)

    prune = Actor(bucket, ada, "prune", "d", "--keep", "1", "--yes")
    assert prune.run(until="PUT log/") and prune.run(1) and prune.run(until="PUT spare/log-")
    for number in range(FILES):  # The new version neither precedes nor follows the snapshot.
        ben.write(f"d/{number}", os.urandom(200))
    ben.must("push", "d", "--detach")
    team.versions.append((ben.text("d.mesh"), ben.tree("d")))
    prune.run()
    checks.equal(prune.code, 0, f"the prune: {prune.errors}")
    team.pull("a version that was pushed just before the snapshot arrived")
    team.pull("the tag", kept)


def test(checks):
    # A prune keeps the record of each version, so its case starts with few versions.
    for cases in (requests, simultaneous_reader, kills, damage), (large_index, pruned_history):
        with Place("old-history") as place, Bucket(place) as bucket:
            team = Team(checks, bucket)
            for case in cases:
                case(checks, team)


if __name__ == "__main__":
    main(test)
