#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""No single damaged or lost object of the log or the keys loses a version, and a prune deletes
nothing while the storage shows that its log has lost changes."""

import shutil
import sys
import tarfile
from pathlib import Path

from stepped_bucket import URL, Actor, Bucket, spare_of
from support import Place, main
from working_copies import User, noise

PRUNE = "prune", "d", "--keep", "99", "--grace", "0s", "--yes"
HARMS = {"flipped": lambda data: (data[:len(data) // 2] + bytes([data[len(data) // 2] ^ 1])
                                  + data[len(data) // 2 + 1:]),
         "lost": lambda data: None}


class Team:
    """Ada has pushed three tagged versions, and has merged the log. Ben knows only the first."""

    def __init__(self, checks, bucket):
        self.checks, self.bucket, self.count = checks, bucket, 0
        self.ada, self.ben, self.pins, self.trees = self.user(), self.user(), {}, {}
        self.packs = {}
        self.push("v1", "--to", URL)
        self.is_paired("the first push")
        self.recovery_key = next(self.ada.home.rglob("recovery-keys/*.txt")).read_bytes()
        self.ben.must("clone", self.ada.share("d", "--write"), "d")
        self.key = self.ada.must("share", "d", "--read-key", "ci").out.strip()
        self.push("v2")
        self.push("v3")
        self.ada.must("storage", "compact", "d")
        (self.log,) = bucket.names("log/")

    def user(self):
        self.count += 1
        return self.bucket.machine(f"user{self.count}")

    def push(self, tag, *words):
        before = set(self.bucket.names("packs/"))
        self.ada.write("d/f", noise(tag))
        self.ada.must("push", "d", "--tag", tag, *words)
        self.pins[tag], self.trees[tag] = self.ada.text("d.mesh"), self.ada.tree("d")
        self.packs[tag] = set(self.bucket.names("packs/")) - before

    def harm(self, harm, *names):
        for name in names:
            if (data := harm(self.bucket.objects.pop(name))) is not None:
                self.bucket.objects[name] = data

    def gets(self, user, tag, what):
        user.write("d.mesh", self.pins[tag])
        answer = user.run("pull", "d", "--force")
        self.checks.that(answer.code == 0 and user.tree("d") == self.trees[tag],
                         f"{what}: {tag}", answer)

    def job_gets(self, tag, what):
        job = self.user()
        job.env["MESHNODE_KEY"] = self.key
        self.gets(job, tag, what)

    def recover(self):
        heir = self.user()
        heir.must("init")
        return heir, heir.run("storage", "recover", "d", URL, data=self.recovery_key)

    def is_paired(self, what):
        objects = self.bucket.objects
        self.checks.equal({name: hash(objects[name]) for name in self.bucket.names("spare/")},
                          {spare_of(name): hash(objects[name]) for name in objects
                           if name.startswith(("log/0", "keys/"))}, f"{what}: the spares")


def every_object(checks, team):
    """All laptops are gone."""
    intact = dict(team.bucket.objects)
    team.is_paired("the pushes")
    for name in intact:
        for how, harm in HARMS.items():
            team.bucket.objects, what = dict(intact), f"{name} is {how}"
            team.harm(harm, name)
            heir, answer = team.recover()
            checks.that(answer.code == 0, what, answer)
            for tag in (tag for tag in team.pins if name not in team.packs[tag]):
                team.gets(heir, tag, what)
            if name.startswith(("log/", "keys/", "spare/keys")):
                team.is_paired(what)


def readers(_, team):
    """A job reads the spare of a damaged object, and writes nothing."""
    intact, team.bucket.is_read_only = dict(team.bucket.objects), True
    for how, harm in (("flipped", HARMS["flipped"]), ("cut", lambda data: data[:-9]),
                      ("empty", lambda _: b""), ("longer", lambda data: data + b"x")):
        team.bucket.objects = dict(intact)
        team.harm(harm, team.log, *team.bucket.names("keys/"))
        team.job_gets("v2", f"all originals are {how}")


def outdated_prune(checks, team):
    """A member that is behind finds the versions in the spare."""
    team.harm(HARMS["lost"], team.log)
    team.ben.must(*PRUNE)
    team.job_gets("v2", "a prune")
    team.is_paired("a prune")
    for prefix in "log/", "keys/", "spare/log-", "spare/keys-":
        for how, harm in HARMS.items():
            team.harm(harm, name := team.bucket.names(prefix)[0])
            answer = team.ben.run("content", "verify", "d")
            checks.that(name in answer.err and (answer.code == 0) == (how == "lost"),
                        f"a verification names {name}, which is {how}", answer)
            if answer.code != 0:
                team.ben.must("storage", "repair", "d")
            team.is_paired(f"{name} was {how}")
    team.job_gets("v2", "the repairs")


def killed(checks, team):
    """A killed put leaves only the spare, and a killed deletion only the original."""
    for words, request in ((("push", "d"), "PUT log/"),
                           (("storage", "compact", "d"), "DELETE log/")):
        team.ada.write("d/f", noise(request))
        actor = Actor(team.bucket, team.ada, *words)
        assert actor.run(until=request)
        actor.kill()
        answer = team.ben.run("content", "verify", "d")
        checks.that(answer.code == 0, f"a verification after a killed {request}", answer)
        team.is_paired(request)


def erasure(checks, team):
    """A spare without its original has a version that must stay, and a value that must go."""
    team.ada.write("d/secret", "inline")
    team.ada.must("push", "d")
    team.ben.must("pull", "d", "--at", "main")
    team.ben.write("d/f", noise("last"))
    before = set(team.bucket.objects)
    team.ben.must("push", "d")
    team.harm(HARMS["lost"], *set(team.bucket.names("log/")) - before)
    old = set(team.bucket.names("spare/log-"))
    team.ada.run("erase", "d", "files", "secret")
    checks.equal(old & team.bucket.objects.keys(), set(), "no spare keeps the erased value")
    team.ada.must("pull", "d", "--at", "main", "--allow-erased", "--force")
    checks.that(team.ada.tree("d") == {"f": noise("last")}, "the last version stays")


def both_damaged(checks, team):
    """Without a readable note, nothing shows that a repair may delete the envelope."""
    team.harm(lambda data: data[:40] + bytes(len(data) - 40), team.log, spare_of(team.log))
    packs = team.bucket.names("packs/")
    for words in ("storage", "repair", "d"), ("content", "verify", "d"), PRUNE:
        answer = team.ben.run(*words)
        checks.that(answer.code > 0 and team.log in answer.err, f"{words} fails", answer)
    checks.equal(team.bucket.names("packs/"), packs, "the packs stay")
    team.ada.must("storage", "repair", "d")
    team.ben.must(*PRUNE)
    team.job_gets("v2", "the last writer has repaired the log")


def both_lost(checks, team):
    team.bucket.lose([team.log])
    heir, answer = team.recover()
    checks.that(answer.code > 0 and "lost its log" in answer.err, "a recovery", answer)
    answer = heir.run("content", "verify", "d")
    checks.that(answer.code > 0, "a verification after it", answer)
    team.ada.must("push", "d")
    heir.must("storage", "recover", "d", URL, data=team.recovery_key)
    team.gets(heir, "v2", "a member has pushed")


def summary_knows(checks, team):
    """The summary names a version of which both copies are lost."""
    for number in range(400):  # Their history makes the log long enough for a summary.
        team.ada.write(f"d/old/{number}", noise(number, 130))
    team.push("long")
    shutil.rmtree(team.ada.home / "d/old")
    while not team.bucket.names("log/sum-"):
        assert len(team.pins) < 20
        team.push(f"t{len(team.pins)}")
    for remedy in "push", "give up":
        team.ben.must("pull", "d", "--at", "main")
        before = set(team.bucket.objects)
        team.push(tag := remedy.replace(" ", "-"))
        team.bucket.lose(set(team.bucket.names("log/0")) - before)
        team.ben.must("storage", "repair", "d")  # It must not replace the summary.
        for words in ("content", "verify", "d"), PRUNE:
            answer = team.ben.run(*words)
            checks.that(answer.code > 0 and "has lost version" in answer.err, f"{words}", answer)
        if remedy == "push":
            team.ada.must("push", "d")
            team.ben.must("content", "verify", "d")
            team.job_gets(tag, "its author has pushed")
        else:
            team.harm(HARMS["lost"], *team.bucket.names("log/sum-"))
            team.ben.must(*PRUNE)


def kept_storage(checks, place):
    """Its originals are deleted, so only the spares can serve."""
    heir = User(checks, place, "heir")
    with tarfile.open(Path(__file__).parents[1] / "vectors/spares-1.tar.xz") as archive:
        archive.extractall(kept := Path(place.path("kept")), filter="data")
    for path in *kept.glob("storage/log/*"), *kept.glob("storage/keys/*"):
        path.unlink()
    heir.must("init")
    heir.must("storage", "recover", "d", kept / "storage", data=(kept / "recovery").read_bytes())
    heir.write("d.mesh", (kept / "pin").read_bytes())
    heir.pulls({"text": b"second " * 100})
    heir.pulls({"text": b"first " * 100}, "--at", "v1")


def test(checks):
    for case in (every_object, readers, outdated_prune, killed, erasure, both_damaged, both_lost,
                 summary_knows, kept_storage):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("spares") as place, Bucket(place) as bucket:
                case(checks, place if case is kept_storage else Team(checks, bucket))


if __name__ == "__main__":
    main(test)
