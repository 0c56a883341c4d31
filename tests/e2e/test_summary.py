#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A job pulls from the summary of a long log, and gets the same answers as from the log."""

import os
import shutil
import tarfile
from pathlib import Path

from sharers import Machine
from stepped_bucket import URL, Actor, Bucket
from support import Answer, Checks, Place, main

ROOTS, PIECES = "log/sum-", "summary/"


class Team:
    def __init__(self, checks: Checks, bucket: Bucket) -> None:
        self.checks, self.bucket = checks, bucket
        self.versions: list[tuple[str, dict[str, bytes]]] = []
        self.ada, self.job = bucket.machine("ada"), bucket.machine("job")
        for number in range(400):  # Their history makes the log long.
            self.ada.write(f"d/old/{number}", os.urandom(130))
        self.push("--to", URL)
        shutil.rmtree(self.ada.home / "d/old")
        for name, size in ("empty", 0), ("inline", 9), ("secret", 200), ("chunks", 300_000):
            self.ada.write(f"d/{name}", os.urandom(size))
        self.ada.write("d/" + "/".join(["long" * 50] * 4), os.urandom(200))
        (self.ada.home / "d/link").symlink_to("inline")
        (self.ada.home / "d/directory").mkdir()
        self.push("--tag", "first")
        self.key = self.read_key("ci")
        while not bucket.names(ROOTS):
            assert len(self.versions) < 20
            self.push()

    def read_key(self, name: str) -> str:
        return str(self.ada.must("share", "d", "--read-key", name).out.strip())

    def push(self, *words: str, who: Machine | None = None) -> None:
        who = who or self.ada
        who.write(f"d/{len(self.versions) % 4}", os.urandom(200))
        who.must("push", "d", *words)
        self.versions.append((who.text("d.mesh"), who.tree("d")))

    def run(self, version: int, *words: str, key: str = "", is_new: bool = True) -> Answer:
        if is_new:
            shutil.rmtree(self.job.home)
        self.job.write("d.mesh", self.versions[version][0])
        self.job.env["MESHNODE_KEY"] = key or self.key
        self.bucket.requests.clear()
        return self.job.run("pull", *words)

    def read(self) -> set[str]:
        """Which of the log and the indexes the last job has downloaded."""
        return {name.split("/")[0] for verb, name, _ in self.bucket.requests
                if verb == "GET" and not name.startswith(ROOTS)} & {"log", "index"}

    def pull(self, what: str, reads: set[str], version: int = -1, key: str = "",
             is_new: bool = True) -> None:
        answer = self.run(version, key=key, is_new=is_new)
        self.checks.that(answer.code == 0 and self.job.tree("d") == self.versions[version][1],
                         what, answer)
        self.checks.equal(self.read(), reads, f"{what}: the downloads")

    def refuse(self, what: str, cause: str, version: int = -1, key: str = "") -> None:
        answer = self.run(version, key=key)
        self.checks.that(answer.code != 0 and cause in answer.err and not self.job.tree("d"),
                         what, answer)

    def outcome(self, version: int, words: tuple[str, ...]) -> object:
        if words[:1] == ("clone",):
            shutil.rmtree(self.job.home)
            self.job.home.mkdir()
            self.bucket.requests.clear()
            answer = self.job.run(*words, "--json")
        else:
            answer = self.run(version, *words, "--json")
        pins = [pin.read_text() for pin in self.job.home.glob("*.mesh")]
        return answer.code, answer.out, answer.err, pins, self.job.tree("d")

    def compare(self, what: str, version: int, *words: str, reads: set[str] | None = None) -> None:
        """Runs a pull or a clone with the summary, and then without it."""
        [root] = self.bucket.names(ROOTS)
        short = self.outcome(version, words)
        if reads is not None:
            self.checks.equal(self.read(), reads, f"{what}: the downloads")
        kept = self.bucket.objects.pop(root)
        self.checks.equal(short, self.outcome(version, words), what)
        self.bucket.objects[root] = kept

    def id(self, version: int) -> str:
        return "push-" + self.versions[version][0].split("push-")[1][:16]

    def summary(self) -> set[str]:
        return {*self.bucket.names(ROOTS), *self.bucket.names(PIECES)}


def answers(checks: Checks, team: Team) -> None:
    team.pull("the latest version", set())
    team.pull("an earlier one, in the same copy", set(), 1, is_new=False)
    team.job.write("d/inline", "edited")
    answer = team.run(-1, is_new=False)
    checks.that(answer.code != 0 and team.job.text("d/inline") == "edited", "an edit", answer)
    for version in -1, 1:
        team.compare("the report is the log's", version)
    pin, files = team.versions[-1]
    team.versions.append((pin.replace(pin.split("hash: ")[1][:64], "0" * 64), files))
    team.refuse("another hash", "is not that of version")
    team.versions.pop()
    team.bucket.requests.clear()
    team.ada.must("push", "d")
    checks.equal(team.bucket.traffic("PUT", PIECES)[0], 0, "a push without changes adds no piece")


def names(_: Checks, team: Team) -> None:
    ada, log = team.ada, {"log", "index"}
    team.compare("a clone", -1, "clone", team.key, reads=set())
    team.compare("a clone at a tag", -1, "clone", team.key, "d", "--at", "first", reads=set())
    team.compare("a clone into no directory", -1, "clone", team.key, "/dev/null/d")
    for name in "main", team.id(2):
        team.compare(f"--at {name}", 1, "--at", name, reads=set())
    team.compare("the start of an id", 1, "--at", team.id(2)[:12], reads=log)
    team.compare("an unknown name", 1, "--at", "second", reads={"log"})
    ada.must("tag", "d", "prod", "--as", "first")
    ada.must("tag", "d", "main", "--as", team.id(-3))
    ada.must("storage", "sync", "d")
    team.compare("an alias", -1, "--at", "prod", reads=set())
    team.compare("a moved main", -1, "--at", "main", reads=set())
    team.compare("a version that derives from main", -1, reads=set())
    for name in "prod", "first":
        ada.must("tag", "d", name, "--delete")
    ada.must("tag", "d", "main", "--as", team.id(-1))
    ada.must("storage", "sync", "d")
    team.compare("a deleted tag", -1, "--at", "first", reads={"log"})
    team.compare("its version", 1, reads=set())


def old_versions(checks: Checks, team: Team) -> None:
    """They fill more than one chapter, and their packs have been merged."""
    for number in range(280):
        team.ada.write(f"d/wide/{number}", os.urandom(1000))
    team.push()
    for number in range(40, 280):
        (team.ada.home / f"d/wide/{number}").unlink()
    team.push()
    wide = len(team.versions) - 1
    shutil.rmtree(team.ada.home / "d/wide")
    while len(team.versions) < 36:
        team.push()
    team.pull("a version that needs the catalog of a pack", set(), wide)
    for version in 0, 20, 2:
        team.pull(f"version {version} of 36", set(), version)
    for index, what in (0, "chapter"), (-1, "piece"):
        names = [name for _, name, _ in team.bucket.requests if name.startswith(PIECES)]
        del team.bucket.objects[names[index]]
        team.pull(f"with a lost {what}", {"log", "index"}, 2)
        team.push()
        team.pull(f"a push writes the {what} again", set(), 2)
    checks.that(len(team.bucket.names(PIECES)) < len(team.versions) + 8, "nothing is left over")


def damage(checks: Checks, team: Team) -> None:
    objects = team.bucket.objects
    for prefix in PIECES, ROOTS:
        for name in team.bucket.names(prefix):
            del objects[name]
        team.pull(f"without {prefix}", {"log", "index"})
        team.ada.must("push", "d")
        team.pull(f"a push restores {prefix}", set())
    for prefix in PIECES, ROOTS:
        for name in team.bucket.names(prefix):
            objects[name] = objects[name][::-1]
        team.pull(f"with a damaged {prefix}", {"log", "index"})
        answer = team.ada.run("content", "verify", "d")
        checks.that(answer.code != 0 and prefix in answer.err, "a verification names it", answer)
        team.ada.must("storage", "repair", "d")
        team.pull(f"a repair restores {prefix}", set())
    team.ada.must("content", "verify", "d")


def interruptions(checks: Checks, team: Team) -> None:
    team.ada.write("d/killed", os.urandom(200))
    push = Actor(team.bucket, team.ada, "push", "d")
    assert push.run(until=f"PUT {ROOTS}")
    push.kill()
    team.pull("the summary of an older log", {"log", "index"})
    team.push()
    checks.equal(len(team.bucket.names(ROOTS)), 1, "the next push replaces it")
    team.run(-1)
    shutil.rmtree(team.job.home / "d")
    reader, version = Actor(team.bucket, team.job, "pull"), len(team.versions) - 1
    assert reader.run(until="GET packs/")
    name = reader.waiting[0][0].split()[1]
    while name in team.bucket.objects and len(team.versions) < version + 9:
        team.push()
    reader.run()
    checks.that(reader.code == 0 and team.job.tree("d") == team.versions[version][1],
                "a job follows its files into a merged pack", reader.errors)


def access(_: Checks, team: Team) -> None:
    ada, ben, cy = team.ada, team.bucket.machine("ben"), team.bucket.machine("cy")
    old, team.key = team.key, team.read_key("new")
    team.pull("with a new key", set())
    ada.must("share", "d", "--revoke-key", "ci")
    team.refuse("a revoked key", "revoked", key=old)
    team.push()
    team.refuse("a revoked key, and a later version", "revoked", key=old)
    team.pull("the other key", set())

    for member in ben, cy:
        member.must("clone", ada.share("d", "--write"), "d")
        ada.must("storage", "sync", "d")
    before = dict(team.bucket.objects)
    team.push(who=ben)
    team.pull("a member's version", set())
    team.compare("a name that only a member has signed", 1, "--at", "main", reads={"log", "index"})
    cy.must("pull", "d", "--at", "main")
    team.push(who=cy)
    after, team.bucket.objects = team.bucket.objects, before  # The revoker sees neither version.
    ada.must("access", "revoke", "d", ben.must("id").out.split()[0])
    for name in team.summary():
        del team.bucket.objects[name]
    revoked = team.bucket.objects
    team.bucket.objects = after | {name: revoked[name] for name in team.bucket.names("keys/")}
    team.pull("a root that fits the log, from a device without the new key", {"log", "index"})
    team.bucket.objects = revoked | after
    team.refuse("an excluded version, with the summary that has it", "is not in the storage", -2)
    team.push("--force")
    team.refuse("an excluded version", "is not in the storage", -3)
    team.compare("a version that has a file of the excluded one", -2)
    team.pull("a later version", set())


def erasure(checks: Checks, team: Team) -> None:
    before = team.summary()
    (team.ada.home / "d/secret").unlink()
    team.ada.run("erase", "d", "files", "secret")  # It awaits the other members.
    checks.equal(before & team.summary(), set(), "an erasure deletes the summary")
    team.refuse("a version with an erased file", "erased")
    team.push("--tag", "kept")
    team.pull("a later version", set())
    team.refuse("the earlier one", "erased", -2)


def prune(checks: Checks, team: Team) -> None:
    for _ in range(2):
        team.push()
    before = len(team.bucket.names(PIECES))
    team.ada.must("prune", "d", "--keep", "1", "--yes")  # The packs stay for the grace period.
    checks.that(len(team.bucket.names(PIECES)) < before, "a prune deletes pieces")
    team.refuse("a pruned version", "was pruned", -2)
    team.pull("a tag", set(), -3)
    team.pull("the kept version", set())


def large_listing(checks: Checks, team: Team) -> None:
    """With 3,000 files, only a log of 600 kB gets a summary."""
    (team.ada.home / "d/chunks").unlink()
    for size in 128, 128, 1:
        for number in range(3000):
            team.ada.write(f"d/many/{number}", os.urandom(size))
        team.push()
    team.bucket.requests.clear()
    team.push()
    uploads = team.bucket.traffic("PUT", PIECES)
    team.pull("a listing in several pieces", set())
    pieces = team.bucket.traffic("GET", PIECES)
    checks.that(0 < uploads[1] < pieces[1] * 0.9, "a push shares one of them", (uploads, pieces))


def kept_storage(checks: Checks, place: Place) -> None:
    """Its envelopes are destroyed, so only the summary can serve."""
    job = Machine(place, "kept")
    with tarfile.open(Path(__file__).parents[1] / "vectors/summary-1.tar.xz") as archive:
        archive.extractall(job.home, filter="data")
    for envelope in (job.home / "storage/log").glob("[0-9]*"):
        envelope.write_bytes(bytes(envelope.stat().st_size))
    job.env["MESHNODE_KEY"] = job.text("read-key")
    job.write("d.mesh", job.text("pin"))
    for words, count in ((), b"17"), (("--at", "early"), b"3"):
        answer = job.run("pull", *words, "--storage", job.home / "storage")
        checks.equal((answer.err if answer.code else "", job.tree("d")),
                     ("", {"count": count, "text": b"kept " * 100}), "a kept summary")


def test(checks: Checks) -> None:
    with Place("summary") as place, Bucket(place) as bucket:
        team = Team(checks, bucket)
        for case in (answers, names, damage, interruptions, old_versions, access, erasure, prune,
                     large_listing):
            case(checks, team)
        kept_storage(checks, place)


if __name__ == "__main__":
    main(test)
