#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Any number of jobs push with one write key, through a storage or a sharing member. A push that
succeeds can be pulled, whatever it races with. The arguments select cases, and `--all` pauses and
kills the racing commands at every request."""

import itertools
import json
import random
import shutil
import subprocess
import sys

from diagnosis import do
from read_keys import Owner, files, outcome, temporary
from stepped_bucket import URL, Actor, Bucket
from support import Place, main

ALL = "--all" in sys.argv
ENVELOPE = "PUT spare/log-"
PRUNE = "prune", "d", "--keep", "1", "--grace", "0s", "--yes"


def noise(seed, size=3000):
    return random.Random(seed).randbytes(size)


def fill(machine, tree, path="d"):
    shutil.rmtree(machine.home / path, ignore_errors=True)
    for name, data in tree.items():
        machine.write(f"{path}/{name}", data)
    return tree


def fails(checks, answer, says):
    checks.that(answer.code > 0 and says in answer.err, f"a failure with {says!r}", answer)


class Team:
    def __init__(self, checks, bucket):
        self.checks, self.bucket, self.numbers = checks, bucket, itertools.count()
        self.ada = bucket.machine("ada")
        fill(self.ada, files(1))
        self.ada.must("push", "d", "--to", URL)
        self.reader_key = self.ada.must("share", "d", "--read-key", "reader").out.strip()
        self.renew()

    def renew(self):
        self.key = self.ada.must("share", "d", "--write-key", "ci").out.strip()

    def job(self, key=None):
        job = self.bucket.machine(f"job-{next(self.numbers)}")
        job.env.update(MESHNODE_KEY=key or self.key, HOME="", TMPDIR=str(job.home))
        shutil.copy(self.ada.home / "d.mesh", job.home)
        return job

    def pulls(self, job, tree, what, *words):
        """A reader without any history gets the version that the job has pinned."""
        reader = self.job(self.reader_key)
        shutil.copy(job.home / "d.mesh", reader.home)
        answer = reader.run("pull", "d", *words)
        self.checks.that(answer.code == 0 and reader.tree("d") == tree, what, answer)

    def info(self):
        return self.ada.must("space", "info", "d", "--json").one()


def through_a_storage(checks, team):
    ada, job = team.ada, team.job(f"{team.reader_key} {team.key}")
    job.must("pull")
    job.write("d/result", noise(0))
    pushed = job.must("push", "--tag", "first", "--json").one()
    ada.must("pull", "d", "--at", "main")
    checks.that(pushed["copies"] and ada.tree("d") == job.tree("d"), "a job moves main", pushed)

    tips = team.info()["tips"]
    for number in range(9):
        job.write("d/result", noise(number + 1))
        job.must("push")
    ada.must("pull", "d", "--at", "main")
    checks.equal(team.info()["tips"], tips, "each job continues the previous one's epoch")
    checks.that(len(team.bucket.names("log/")) < 9 and len(team.bucket.names("packs/")) < 9,
                "jobs merge the log and the packs", sorted(team.bucket.objects))

    jobs = [team.job() for _ in range(3)]
    trees = [fill(job, files(10 + number)) for number, job in enumerate(jobs)]
    actors = [Actor(team.bucket, job, "push", "d", "--detach", "--tag", job.home.name)
              for job in jobs]
    assert all(actor.run(until=ENVELOPE) for actor in actors)
    for job, tree, actor in zip(jobs, trees, actors, strict=True):
        actor.run()
        checks.that(actor.code == 0 and not temporary(job), "jobs push at once", actor.errors)
        team.pulls(job, tree, "each has its tag", "--at", job.home.name)
    ada.write("d/by-ada", "x")
    ada.must("push", "d")
    ada.move_recovery_keys()
    doctor = ada.run("doctor")
    checks.that(doctor.code == 0 and team.info()["members"] == 1, "no fork, and no member", doctor)
    listed = [json.loads(line) for line in ada.must("access", "d", "--json").out.splitlines()]
    checks.equal([line["reason"] for line in listed if line.get("name") == "ci"], ["write key"],
                 "the key is listed once")

    (ada.home / "d/result").unlink()
    ada.must("erase", "d", "files", "result")
    ada.must("erase", "d")  # It would fail while any writer is awaited.
    ada.must(*PRUNE)
    tips, job = team.info()["tips"], team.job()
    tree = fill(job, files(20))
    job.must("push", "d", "--force")
    ada.must("pull", "d", "--at", "main", "--force")
    checks.equal(team.info()["tips"], tips, "a job continues a compacted epoch")
    ada.must("share", "d", "--revoke-key", "ci")
    team.pulls(job, tree, "a revocation keeps the delivered versions")
    job.write("d/late", "x")
    fails(checks, job.run("push"), "revoked")


def limits(checks, team):
    job = team.job()
    job.must("pull")
    job.write("d/new", "x")
    job.write("e/new", "x")
    before = dict(team.bucket.objects)
    for words, says in ((PRUNE, "a write key can only"), (("push", "--offline"), "while online"),
                        (("push", "d", "--to", "s3://team/other"), "cannot choose the storage"),
                        (("push", "e"), "cannot start a data set"), (("share", "d"), ""),
                        (("erase", "d", "files", "labels.csv"), "")):
        fails(checks, job.run(*words), says)
    job.env["MESHNODE_KEY"] = team.reader_key
    fails(checks, job.run("push", "d"), "use a write key")
    checks.that(team.bucket.objects == before, "a pull and the refusals write nothing")
    fails(checks, team.ada.run("share", "d", "--write-key", "a", "--read-key", "b"), "two commands")

    job.env["MESHNODE_KEY"], pin = team.key, job.text("d.mesh")
    push = Actor(team.bucket, job, "push", "d")
    assert push.run(until=ENVELOPE)
    team.bucket.is_read_only = True
    push.run()
    team.bucket.is_read_only = False
    checks.that(push.code > 0 and job.text("d.mesh") == pin, "no delivery, no pin", push.errors)
    job.must("push", "d", "--to", URL)
    team.pulls(job, files(1) | {"new": b"x"}, "the push can be repeated")


def steps(*usual):
    """Yields the arguments of Actor.run() that lead to each point of a race."""
    return ({"count": n} for n in itertools.count()) if ALL else ({"until": at} for at in usual)


def race(first, second, step, kills=False):
    """Runs all of `second` while `first` is paused. Returns False if that had already ended."""
    is_paused = first.run(**step)
    assert is_paused or ALL, (first.words, step, first.errors)
    second.run()
    if kills:
        first.run(1)
        first.kill()
    first.run()
    return is_paused


def against_a_revocation(checks, team):
    def round_of(order):
        job = team.job()
        tree = fill(job, files(next(team.numbers)))
        push = Actor(team.bucket, job, "push", "d", "--detach")
        revoke = Actor(team.bucket, team.ada, "share", "d", "--revoke-key", "ci")
        goes_on = order(push, revoke)
        checks.that(revoke.code == 0 and (push.code == 0 or "revoked" in push.errors),
                    "the outcomes", (revoke.errors, push.errors))
        if push.code == 0:
            team.pulls(job, tree, "a push that succeeds outlasts the revocation")
        team.renew()
        return goes_on

    all(round_of(lambda push, revoke, at=at: race(push, revoke, at)) for at in steps(ENVELOPE))
    all(round_of(lambda push, revoke, at=at: race(revoke, push, at))
        for at in steps(ENVELOPE, "PUT spare/keys-"))


def against_a_prune(checks, team):
    def round_of(step, pauses_push, kills=False):
        job, seed = team.job(), next(team.numbers)
        tree = fill(job, {"reused": noise(seed), "own": noise(-seed)})
        for versions in {"reused": tree["reused"]}, {"other": noise(f"other {seed}")}:
            fill(team.ada, versions)
            team.ada.must("push", "d", "--force")
        push = Actor(team.bucket, job, "push", "d", "--detach")
        prune = Actor(team.bucket, team.ada, *PRUNE)
        goes_on = race(push, prune, step, kills) if pauses_push else race(prune, push, step)
        checks.that(prune.code == 0 and push.code in (0, -9), "both succeed",
                    (prune.errors, push.errors))
        if push.code != 0:
            job.must("push", "d", "--detach")
        team.pulls(job, tree, f"the version outlasts a prune and its compaction at {step}")
        checks.equal(temporary(job), [], "no node remains")
        return goes_on

    all(round_of(at, True) for at in steps(ENVELOPE))
    all(round_of(at, True, True) for at in steps("PUT log/"))
    all(round_of(at, False) for at in steps("DELETE packs/"))


def against_an_erasure(checks, team):
    """The job writes the file again, because the latest version lacks it."""
    def round_of(step, kills):
        seed, ada, job = next(team.numbers), team.ada, team.job()
        name = f"secret-{seed}"
        fill(ada, {name: noise(seed, 400_000), "tiny": b"1"})
        ada.must("push", "d", "--force")
        shutil.copy(ada.home / "d.mesh", job.home)
        job.must("pull")
        job.write("d/result", noise(-seed))
        fill(ada, {"tiny": b"1"})
        ada.must("push", "d")
        push = Actor(team.bucket, job, "push", "d", "--detach")
        erase = Actor(team.bucket, ada, "erase", "d", "files", name)
        goes_on = race(push, erase, step, kills)
        checks.that(push.code in (0, -9) or "erased" in push.errors, "the push", push.errors)
        checks.that(push.code != 0 or ALL, "an overtaken push fails")
        ada.must(*PRUNE) if push.code == -9 else ada.must("pull", "d")
        checks.that(team.bucket.size() < 400_000, f"the file does not return at {step}",
                    (team.bucket.size(), push.errors, erase.errors))
        answer = ada.run("erase", "d")
        checks.that(answer.code == 0, "the erasure covers the job's concurrent write", answer)
        return goes_on

    all(round_of(at, False) for at in steps("LIST packs/", ENVELOPE))
    all(round_of(at, True) for at in steps("PUT log/"))


def sharing_owner(place, *options):
    owner = Owner(place)
    owner.push("d", files(1))
    owner.listen(*options)
    return owner, owner.must("share", "d", "--write-key", "ci").out.strip()


def through_a_member(checks, place):
    owner, key = sharing_owner(place)
    jobs = [owner.job(key) for _ in range(8 if ALL else 3)]
    trees = [fill(job, files(10 + number)) for number, job in enumerate(jobs)]
    for job, process in [(job, job.start("push", "d", "--detach", "--tag", job.home.name))
                         for job in jobs]:
        code, said = outcome(process)
        checks.that(code == 0 and not temporary(job), "jobs push at once", said)
    job = owner.job(key)
    job.must("pull")
    job.write("d/result", noise(0))
    job.must("push")
    checks.equal(owner.node.run("wait", "d", "--peers", "1", "--timeout", "0.1").code, 1,
                 "a job is no copy")
    owner.must("share", "d", "--revoke-key", "ci")
    tags = [other.home.name for other in jobs]
    for name, tree in ("main", job.tree("d")), *zip(tags, trees, strict=True):
        owner.must("pull", "d", "--at", name, "--offline")
        checks.that(owner.tree("d") == tree, f"the owner holds {name}")
    job.write("d/late", "x")
    fails(checks, job.run("push"), "the write key for 'd' was revoked")


def without_a_keeper(checks, place):
    """The member takes the changes but no files, as when a job is killed between the two."""
    owner, key = sharing_owner(place)
    job, pin = owner.job(key), owner.text("d.mesh")
    job.must("pull")
    do(owner.node, "content", "want", "d", "ask")
    job.write("d/result", noise(0))
    fails(checks, job.run("push", "--tag", "v2", "--timeout", "1"), "no machine has taken")
    owner.must("pull", "d", "--at", "main")
    checks.that(job.text("d.mesh") == pin == owner.text("d.mesh"), "main and the pin stay")
    do(owner.node, "content", "want", "d", "all")
    job.must("push", "--tag", "v2")
    owner.must("pull", "d", "--at", "main", "--offline")
    checks.that(owner.tree("d") == job.tree("d"), "the push can be repeated")


def in_a_project(checks, place):
    """One key covers all paths, also one that two jobs are the first to push."""
    def checkout(machine, *pins):
        subprocess.run(["git", "init", "-q", "-b", "main", machine.home / "p"], check=True)
        for pin in pins:
            shutil.copy(pin, machine.home / "p")
        return machine

    for storage in ("--to", place.path("disk")), ():
        owner = checkout(Owner(place))
        owner.must("project", "create", *storage, cwd="p")
        fill(owner, files(1), "p/images")
        owner.must("push", "images", cwd="p")
        if not storage:
            owner.listen()
        key = owner.must("share", "--write-key", "ci", cwd="p").out.strip()
        pins = owner.home / "p/.meshproject", owner.home / "p/images.mesh"
        jobs = [checkout(owner.job(key), *pins) for _ in range(2)]
        models = [fill(job, {"weights": noise(n)}, "p/model") for n, job in enumerate(jobs)]
        for process in [job.start("push", "model", "--detach", "--tag", job.home.name, cwd="p")
                        for job in jobs]:
            code, said = outcome(process)
            checks.that(code == 0, "a job adds a path", said)
        job = jobs[0]
        job.must("pull", cwd="p")
        job.write("p/images/new", noise(3))
        job.write("p/model/weights", noise(4))
        job.must("push", cwd="p")
        checks.that(not temporary(job) and not list(job.home.rglob("meshnode-data")), "no node")
        for pin in (job.home / "p").glob("*.mesh"):
            shutil.copy(pin, owner.home / "p")
        owner.must("pull", cwd="p")
        checks.that(all(owner.tree(path) == job.tree(path) for path in ("p/images", "p/model")),
                    "the owner pulls both pins")
        owner.must("pull", "model", "--at", jobs[1].home.name, cwd="p")
        checks.that(owner.tree("p/model") == models[1], "and the other job's tag")
        owner.must("share", "--revoke-key", "ci", cwd="p")
        fails(checks, job.run("push", "model", cwd="p"), "revoked")


def test(checks):
    chosen = [word for word in sys.argv[1:] if word != "--all"]
    for case in (through_a_storage, limits, against_a_revocation, against_a_prune,
                 against_an_erasure):
        if case.__name__ in (chosen or [case.__name__]):
            with Place("keys") as place, Bucket(place) as bucket:
                case(checks, Team(checks, bucket))
    for case in through_a_member, without_a_keeper, in_a_project:
        if case.__name__ in (chosen or [case.__name__]):
            with Place("keys") as place:
                case(checks, place)


if __name__ == "__main__":
    main(test)
