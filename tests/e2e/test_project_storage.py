#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The paths of a project share a storage, yet each version keeps and needs only its own files, and
a job's cost stays flat. Arguments select cases."""

import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

from sharers import Machine
from stepped_bucket import URL, Actor, Bucket
from support import Checks, Place, main

SIZE = 300_000  # Such a file has its own pack, which is never merged.
PATHS = ("images", "tables", "model")
PRUNE = ("--keep", "1", "--yes", "--grace", "0")
ROOTS, PIECES = "log/sum-", "summary/"


class Team:
    def __init__(self, checks: Checks, bucket: Bucket) -> None:
        self.checks, self.bucket = checks, bucket
        self.ada, self.job = self.member("ada"), bucket.machine("job")
        self.ada.must("project", "create", "--to", URL)
        self.pins: dict[str, list[tuple[str, dict[str, bytes]]]] = {path: [] for path in PATHS}

    def member(self, name: str) -> Machine:
        machine = self.bucket.machine(name)
        subprocess.run(["git", "init", "-qb", "main"], cwd=machine.home, env=machine.env,
                       check=True)
        return machine

    def push(self, path: str, *words: str, who: Machine | None = None, **files: bytes) -> None:
        who = who or self.ada
        for name, data in files.items():
            who.write(f"{path}/{name}", data)
        who.must("push", path, *words)
        self.pins[path].append((who.text(f"{path}.mesh"), who.tree(path)))

    def allow_jobs(self) -> None:
        self.job.env["MESHNODE_KEY"] = self.ada.must("share", "--read-key", "ci").out.strip()

    def run_job(self, path: str, pin: int, *words: str) -> tuple[int, str]:
        shutil.rmtree(self.job.home)
        self.job.write(f"{path}.mesh", self.pins[path][pin][0])
        self.bucket.requests.clear()
        answer = self.job.run("pull", *words)
        return answer.code, answer.err

    def pulls(self, what: str, path: str, pin: int = -1, *words: str,
              gets: int | None = None) -> None:
        answer = self.run_job(path, pin, *words)
        files = self.pins[path][pin if gets is None else gets][1]
        self.checks.that(answer[0] == 0 and self.job.tree(path) == files, what, answer)

    def id(self, path: str, pin: int) -> str:
        return "push-" + self.pins[path][pin][0].split("push-")[1][:16]

    def has_read_log(self) -> bool:
        return any(verb == "GET" and name.startswith(("log/", "index/"))
                   and not name.startswith(ROOTS) for verb, name, _ in self.bucket.requests)

    def stores(self, count: int, what: str) -> None:
        self.checks.equal(self.bucket.size() // SIZE, count, what)


def large() -> bytes:
    return os.urandom(SIZE)


def prune(checks: Checks, team: Team) -> None:
    ada, first, second = team.ada, large(), large()
    team.push("images", own=large(), shared=first)
    team.push("model", "--tag", "v1", own=large(), shared=first)
    team.push("model", "--tag", "given-later")
    team.allow_jobs()
    team.stores(3, "a file of two paths is stored once")
    team.push("images", own=large(), shared=second)
    team.push("model", own=large(), shared=second)
    ada.must("prune", "images", *PRUNE)
    team.stores(5, "a prune frees a file that the other path's tags have in their cut")
    team.pulls("a tagged version with the shared file", "model", 0)
    ada.must("tag", "model", team.id("model", 0), "--check")
    ada.must("content", "verify", "model")
    checks.that("pruned" in team.run_job("images", 0)[1], "the pruned version is refused")

    team.push("tables", "--tag", "v1", file=b"1" * 200)
    (ada.home / "model/shared").unlink()
    team.push("model", own=large())
    ada.must("prune", "model", *PRUNE)
    team.stores(5, "a shared file also survives the prune of the other path")
    for path in PATHS:
        team.pulls(f"{path} after both prunes", path)

    ada.must("backup", "saved")
    cy = team.member("cy")
    cy.must("restore", ada.home / "saved")
    for path in PATHS:
        cy.write(f"{path}.mesh", team.pins[path][-1][0])
        cy.must("pull", path)
        checks.equal(cy.tree(path), team.pins[path][-1][1], f"{path} after a restore")


def killed(_: Checks, team: Team) -> None:
    """Its files are the current state of their path, which keeps them until the next push."""
    ada = team.ada
    team.push("images", file=large())
    team.push("model", file=b"1" * 200)
    team.allow_jobs()
    ada.write("images/file", large())
    push = Actor(team.bucket, ada, "push", "images")
    assert push.run(until="PUT log/")
    push.kill()
    team.push("model", "--tag", "kept", file=b"2" * 200)
    team.pulls("a push after the killed one of another path", "model")
    team.push("images", file=large())
    ada.must("prune", "images", *PRUNE)
    team.stores(1, "the tag of the model keeps nothing of the killed push")
    team.pulls("that tag", "model")
    ada.must("content", "verify", "model")


def lost(checks: Checks, team: Team) -> None:
    ada, ben = team.ada, team.member("ben")
    team.push("images", weights=large())
    team.push("model", file=b"1" * 200)
    team.allow_jobs()
    for name in ".meshproject", "images.mesh", "model.mesh":
        ben.write(name, ada.text(name))
    ben.must("clone", ada.share("--write"))
    ada.must("storage", "sync", "images")
    team.push("images", "--offline", "--tag", "mine", who=ben, labels=b"1" * 200)
    ben.write("images/weights", "trained")
    team.push("images", weights=large())
    ada.must("prune", "images", *PRUNE)
    for content in b"2", b"3":
        team.push("model", who=ben, file=content * 200)
    team.pulls("a version that follows another path's incomplete one", "model")
    answer = ben.run("push", "images")
    checks.that(answer.code != 0 and "weights" in answer.err, "that path reports it", answer)


def erasure(checks: Checks, team: Team) -> None:
    ada = team.ada
    team.push("images", secret=large(), other=b"1" * 200)
    team.push("model", file=large())
    team.allow_jobs()
    (ada.home / "images/secret").unlink()
    ada.must("erase", "images", "images", "secret")
    team.push("images")
    team.stores(1, "the erased file has left the storage")
    team.pulls("a version of another path from that time is whole", "model")
    checks.that("erased" in team.run_job("images", 0)[1], "that of its own path is refused")
    ada.must("content", "verify", "model")


def without_storage(checks: Checks, team: Team) -> None:
    cy, old = team.member("cy"), large()
    cy.must("project", "create")
    team.push("images", who=cy, file=old)
    team.push("model", "--tag", "v1", who=cy, file=large())
    team.push("images", who=cy, file=large())
    for keeps in True, False:
        cy.must("backup", f"{keeps}.backup", "--content")
        checks.equal(old[:64] in (cy.home / f"{keeps}.backup").read_bytes(), keeps,
                     "a backup has a file until its own path is pruned")
        cy.must("prune", "images", "--keep", "1", "--yes")
    cy.must("content", "verify", "model")
    dan = team.member("dan")
    dan.must("restore", cy.home / "False.backup")
    dan.write("model.mesh", cy.text("model.mesh"))
    dan.must("pull", "model")
    checks.equal(dan.tree("model"), cy.tree("model"), "a restored version")


def running_node(checks: Checks, team: Team) -> None:
    """It keeps all versions, and its owner's commands are its clients."""
    cy, dan, old = team.member("cy"), team.member("dan"), large()
    cy.must("project", "create")
    team.push("images", who=cy, file=old)
    _, ticket = cy.serve("--write")
    team.push("model", "--tag", "v1", who=cy, file=large())
    for name in ".meshproject", "images.mesh", "model.mesh":
        dan.write(name, cy.text(name))
    dan.must("clone", ticket)
    team.push("model", "--offline", who=dan, file=large())
    team.push("model", who=dan, file=large())
    for pin, files in team.pins["model"]:
        cy.write("model.mesh", pin)
        cy.must("pull", "model", "--offline")
        checks.equal(cy.tree("model"), files, "a push also delivers the earlier version")
    team.push("images", who=cy, file=large())
    cy.must("prune", "images", "--keep", "1", "--yes")
    cy.must("backup", "saved", "--content")
    checks.that(old[:64] not in (cy.home / "saved").read_bytes(), "the prune frees its file")


def summary(checks: Checks, team: Team) -> None:
    ada, bucket, rounds = team.ada, team.bucket, 6
    team.push("images", **{f"{number}": os.urandom(130) for number in range(400)})
    team.allow_jobs()
    for number in range(rounds):
        for path in PATHS:
            team.push(path, *(("--tag", "v1") if number == 1 else ()), file=os.urandom(200))
    for path in PATHS:
        for pin, words, gets in ((-1, (), -1), (0, (), 0), (0, ("--at", "main"), -1),
                                 (0, ("--at", "v1"), 1 - rounds)):
            team.pulls(f"{path} {pin} {words}", path, pin, *words, gets=gets)
            checks.that(not team.has_read_log(), f"{path} {pin} {words} needs no log")
    [root] = bucket.names(ROOTS)
    for pin, words in (0, ()), (-1, ()), (0, ("--at", team.id("images", -1))):
        short = team.run_job("model", pin, *words)
        kept = bucket.objects.pop(root)
        checks.equal(short, team.run_job("model", pin, *words), f"{pin} {words}: the log's answer")
        bucket.objects[root] = kept
    checks.that(short[0] != 0, "the id of another path is refused")

    ada.must("prune", "model", *PRUNE)
    for path, pin in ("images", 0), ("tables", 0), ("model", -1):
        team.pulls(f"{path} after a prune", path, pin)
        checks.that(not team.has_read_log(), f"{path} needs no log after a prune")


def shared_pieces(checks: Checks, team: Team) -> None:
    """A large listing has several pieces, and the versions of a small path end its chapter."""
    team.push("images", **{f"{number}": os.urandom(1) for number in range(3000)},
              **{f"stored{number}": os.urandom(130) for number in range(100)})
    while not team.bucket.names(ROOTS):
        assert len(team.pins["model"]) < 20
        team.push("model", file=os.urandom(200))
    team.push("model", file=os.urandom(200))
    team.allow_jobs()
    team.bucket.requests.clear()
    team.push("images", **{"0": b"new"})
    uploads = team.bucket.traffic("PUT", PIECES)
    team.pulls("a listing in several pieces", "images")
    pieces = team.bucket.traffic("GET", PIECES)
    checks.that(0 < uploads[1] < pieces[1] * 0.9, "a push shares one of them", (uploads, pieces))


def kept_storage(checks: Checks, team: Team) -> None:
    """Its envelopes are destroyed, so only the summary can serve."""
    job = team.job
    with tarfile.open(Path(__file__).parents[1] / "vectors/summary-2.tar.xz") as archive:
        archive.extractall(job.home, filter="data")
    for envelope in (job.home / "storage/log").glob("[0-9]*"):
        envelope.write_bytes(bytes(envelope.stat().st_size))
    job.env["MESHNODE_KEY"] = job.text("read-key")
    for path in "images", "model":
        job.write(f"{path}.mesh", job.text(f"{path}-pin"))
        for words, count in ((), 9), (("--at", "early"), 3):
            answer = job.run("pull", path, *words, "--storage", job.home / "storage")
            checks.equal((answer.err if answer.code else "", job.tree(path)),
                         ("", {"count": f"{path} {count}".encode(), "text": b"kept " * 100}),
                         "a kept summary")


def test(checks: Checks) -> None:
    for case in (prune, killed, lost, erasure, without_storage, running_node, summary,
                 shared_pieces, kept_storage):
        if case.__name__ in (sys.argv[1:] or [case.__name__]):
            with Place(case.__name__) as place, Bucket(place) as bucket:
                case(checks, Team(checks, bucket))


if __name__ == "__main__":
    main(test)
