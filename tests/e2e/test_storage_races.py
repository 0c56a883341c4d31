#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Simultaneous pushes, tags, compactions and prunes, each killed at any request, lose no confirmed
version. `--all` pauses and kills each command at every request, and `--seeds A B` mixes them."""

import itertools
import json
import os
import random
import re
import shutil
import sys
from pathlib import Path

from stepped_bucket import URL, Actor, Bucket
from support import Place, main, until

PRUNE = "prune", "d", "--keep", "1", "--grace", "0s", "--yes"
ENVELOPE = "PUT spare/log-"  # Its first request. From then on, a prune sees its changes.


class Team:
    def __init__(self, checks, bucket):
        self.checks, self.bucket, self.confirmed, self.round = checks, bucket, {}, 0
        self.ada, self.bob, self.cy, self.dan, self.reader = (
            bucket.machine(name) for name in ("ada", "bob", "cy", "dan", "reader"))
        self.ada.write("d/first", "1")
        self.ada.must("push", "d", "--to", URL)
        self.ticket = self.ada.share("d", "--write")
        self.job = bucket.machine("job")
        self.job.env["MESHNODE_KEY"] = json.loads(
            self.ada.must("share", "d", "--read-key", "ci", "--json").out)["key"]
        for member in self.bob, self.cy, self.dan, self.reader:
            member.must("clone", self.ticket, "d")

    def fill(self, member, *names):
        shutil.rmtree(member.home / "d")
        for name in names:
            member.write(f"d/{name}", random.Random(f"{self.round} {name}").randbytes(3000))
        return member.tree("d")

    def begin(self):
        """Makes a pack in which "kept" is needed, and "reused" is garbage until the next push."""
        self.round += 1
        self.fill(self.ada, "reused", "kept", "garbage")
        self.ada.must("push", "d", "--force")
        self.due = {f"base{self.round}": (None, self.fill(self.ada, "kept"))}
        self.ada.must("push", "d", "--tag", f"base{self.round}")

    def push(self, member=None):
        member = member or self.bob
        tag = f"{member.home.name}{self.round}"
        files = self.fill(member, "reused", member.home.name)
        actor = Actor(self.bucket, member, "push", "d", "--detach", "--tag", tag)
        self.due[tag] = (member, actor), files
        return actor

    def prune(self, member=None):
        return Actor(self.bucket, member or self.ada, *PRUNE)

    def compact(self):
        return Actor(self.bucket, self.cy, "storage", "compact", "d")

    def end(self, what, *actors):
        for actor in actors:
            actor.run()
            self.checks.that(actor.code in (0, -9), f"{what}: {actor.words}", actor.errors)
        for member, actor in (pusher for pusher, _ in self.due.values() if pusher):
            if actor.code != 0:  # Its tag may exist, and a prune may have deleted the files.
                answer = member.run(*actor.words)
                assert answer.code == 0, answer
        versions = {tag: files for tag, (_, files) in self.due.items()}
        self.confirmed |= versions
        self.read(self.reader, versions, what)

    def end_with_jobs(self, what, *actors):
        """A job has no history of its own, so it also depends on what remains of the log."""
        for actor in actors:
            actor.run()
        for tag, (pusher, files) in self.due.items():
            if pusher and pusher[1].code == 0:
                self.job.write("d.mesh", pusher[0].text("d.mesh"))
                self.read(self.job, {tag: files}, f"{what}, for a job")
        self.end(what, *actors)

    def read(self, member, versions, what):
        for tag, files in versions.items():
            shutil.rmtree(member.home / "d", ignore_errors=True)
            answer = member.run("pull", "d", "--at", tag, "--force")
            self.checks.that(answer.code == 0 and member.tree("d") == files, f"{what}: {tag}",
                             answer)

    def begin_old(self):
        """Gives Dan a working copy of a version that the next prune deletes."""
        self.round += 1
        self.due, self.tag = {}, f"old{self.round}"
        self.old_files = self.fill(self.ada, "weights", "labels")
        self.ada.must("push", "d", "--force")
        self.dan.must("pull", "d", "--at", "main", "--force")
        self.old_pin = self.dan.text("d.mesh")
        self.old = re.search(r"version: (\S+)", self.old_pin)[1]
        self.fill(self.ada, "newer")
        self.ada.must("push", "d")

    def tagger(self, option="--at"):
        return Actor(self.bucket, self.dan, "tag", "d", self.tag, option, self.old)

    def end_old(self, what, tagger, *others, fails=None):
        """A job gets the version if the tagger succeeded, or else after Dan's next push."""
        self.end(what, *others)
        tagger.run()
        if fails is not None:
            self.checks.equal(tagger.code, 6 if fails else 0, f"{what}: {tagger.errors}")
        if tagger.code != 0:
            if not fails and self.tag not in self.dan.must("tag", "d").out:
                # The tagger saw the prune first, or was killed before it made the tag.
                self.checks.that(any(actor.code for actor in others)
                                 or self.old not in self.dan.must("log", "d").out, what)
                return
            self.checks.that(tagger.code == -9 or f'"{self.tag}"' in tagger.errors, what,
                             tagger.errors)
            self.dan.must("push", "d", "--detach")
        self.read_old(what)

    def read_old(self, what):
        self.job.write("d.mesh", self.old_pin)
        self.read(self.job, {self.tag: self.old_files}, what)
        self.confirmed[self.tag] = self.old_files

    def finish(self):
        self.ada.must(*PRUNE)
        self.checks.equal(self.bucket.names("retired/"), [], "a prune finishes the killed ones")
        newcomer = self.bucket.machine("newcomer")
        newcomer.must("clone", self.ticket, "d")
        self.read(newcomer, self.confirmed, "a newcomer")


def known_races(team):
    """Each round fails without one step of the protocol."""
    team.begin()
    prune, push = team.prune(), team.push()
    assert prune.run(until="PUT retired/")
    team.end("the prune reads the log again", push, prune)

    team.begin()
    prune, push = team.prune(), team.push()
    assert push.run(until="PUT index/")
    team.end("the push lists the packs again", prune, push)

    team.begin()
    prune, push = team.prune(), team.push()
    assert push.run(until="PUT index/") and prune.run(until="DELETE packs/")
    team.end("the push obeys markers", push, prune)


def after(actor, *requests):
    """Runs an actor until it is about to make the last of these requests."""
    for number, request in enumerate(requests):
        assert (number == 0 or actor.run(1)) and actor.run(until=request), (actor.words, request)
    return actor


def first_snapshot(team):
    """The log is replaced while the snapshot is on its way, as a push does at every eighth
    envelope. Only that replacement has the history of the new version."""
    team.begin()
    push = after(team.push(), ENVELOPE)
    prune = after(team.prune(), ENVELOPE, ENVELOPE)
    team.end_with_jobs("the history moves to a later envelope", push, team.compact(), prune)


def reused_packs(team):
    """The push counts on a pack that the prune deletes, and both are interrupted."""
    for deleting in "DELETE retired/", "DELETE index/":
        team.begin()
        push = after(team.push(), "PUT index/")
        prune = after(team.prune(), "DELETE packs/")
        after(push, ENVELOPE, "LIST retired/")
        after(prune, deleting)
        team.end_with_jobs(f"a push lists the markers before {deleting}", push, prune)

    team.begin()
    push = after(team.push(), ENVELOPE, "LIST retired/", "LIST packs/")
    team.end_with_jobs("a whole prune runs between two listings", team.prune(), push)

    team.begin()
    push = after(team.push(), "PUT index/")
    first = after(team.prune(), "DELETE packs/")
    after(push, ENVELOPE, "PUT packs/")
    second = after(team.prune(team.dan), "DELETE packs/")
    team.end_with_jobs("two prunes know different references", first, push, second)


def log_races(team):
    """The prune's second envelope is its snapshot, from which no job can compute the version."""
    team.begin()
    push = after(team.push(), ENVELOPE)
    prune = after(team.prune(), ENVELOPE, ENVELOPE, "DELETE log/")
    team.end_with_jobs("a push follows the prune's last read", push, prune)

    team.begin()
    push = after(team.push(), ENVELOPE, "LIST log/")
    prune = after(team.prune(), ENVELOPE, ENVELOPE)
    team.end_with_jobs("a snapshot falls between an envelope and its read", prune, push)

    team.begin()
    push = after(team.push(), ENVELOPE)
    prune = after(team.prune(), ENVELOPE, ENVELOPE)
    push.run()
    after(prune, ENVELOPE, "LIST log/").kill()
    team.end_with_jobs("another member compacts what a killed prune leaves", team.compact())


def snapshot_during_a_commit(team):
    """A running node learns of a snapshot after the push has chosen the state that it will tag."""
    team.begin()
    member = team.bucket.machine("eve")
    member.must("clone", team.ticket, "d")
    node = member.start("run", "--listen", "127.0.0.1:0")
    assert until(lambda: (member.home / "meshnode-data/control.sock").exists(), 60)
    pipe = member.home / ".meshwork/d/undelivered"  # The push opens it just before it tags.
    os.mkfifo(pipe)
    files = team.fill(member, "late")
    push = member.start("push", "d", "--detach", "--tag", "late")
    assert until(lambda: member.run("get", "d", "files", "late", "--file", "got").code == 0, 60)
    member.must("storage", "sync", "d")
    team.fill(team.ada, "newer")
    team.ada.must("push", "d")
    prune = after(team.prune(), ENVELOPE, ENVELOPE)
    member.run("storage", "sync", "d")  # Otherwise it would install the snapshot, and refuse.
    prune.run()
    member.run("storage", "sync", "d")
    pipe.read_bytes()
    team.checks.equal(push.process.wait(120), 0, Path(push.log).read_text())
    node.stop()
    team.job.write("d.mesh", member.text("d.mesh"))
    team.read(team.job, {"late": files}, "a job after a snapshot during a commit")


def pushes_beside_a_snapshot(team):
    """The prune learns of the pushes only after it has uploaded its snapshot. The spared history
    makes the log long enough to be replaced again."""
    for _ in range(2):  # The second snapshot replaces the first.
        team.begin()
        pushes = [after(team.push(member), ENVELOPE) for member in (team.bob, team.cy)]
        prune = after(team.prune(), ENVELOPE, ENVELOPE)
        team.end_with_jobs("pushes beside a snapshot", *pushes, prune)


def tag_races(team):
    for option in "--at", "--as":
        team.begin_old()
        prune, tagger = team.prune(), team.tagger(option)
        assert prune.run(until=ENVELOPE)
        tagger.run()
        team.end_old(f"a tag {option} keeps its version", tagger, prune, fails=False)

    team.begin_old()
    prune, tagger = team.prune(), team.tagger()
    assert tagger.run(until=ENVELOPE) and prune.run(until="DELETE packs/")
    tagger.run()
    team.end_old("the tagger obeys markers", tagger, prune, fails=False)

    team.begin_old()
    prune, tagger = team.prune(), team.tagger()
    assert tagger.run(until="LIST index/") and tagger.run(1) and tagger.run(until="LIST index/")
    prune.run()
    team.end_old("the packs go after the tag is written", tagger, prune, fails=False)

    for is_edited in False, True:  # An unedited working copy replaces the packs.
        team.begin_old()
        team.dan.write("d/weights", "edited" if is_edited else team.old_files["weights"])
        prune, tagger = team.prune(), team.tagger()
        assert tagger.run(until=ENVELOPE)
        prune.run()
        tagger.run()
        team.dan.write("d/weights", team.old_files["weights"])
        team.end_old("the tagger misses the packs", tagger, prune, fails=is_edited)


def offline_tags(team):
    checks, dan = team.checks, team.dan
    team.begin_old()
    dan.write("d/labels", "edited")
    dan.must("push", "d", "--offline", "--detach", "--tag", team.tag)
    team.old_pin, team.old_files = dan.text("d.mesh"), dan.tree("d")
    dan.write("d/weights", "trained")
    team.ada.must(*PRUNE)
    team.ada.must("space", "compact", "d")
    team.ada.must("storage", "compact", "d")
    push = "push", "d", "--detach"
    for words in push, ("storage", "sync", "d"), ("sync",), push:
        answer = dan.run(*words)
        checks.that(answer.code != 0 and f'"{team.tag}"' in answer.err and "weights" in answer.err,
                    f"{words} names the tag and its lost file", answer)
    dan.write("d/weights", team.old_files["weights"])
    dan.must("pull", "d", "--at", "main", "--force")
    team.read_old("a pull saves a tagged file before it replaces it")

    team.begin_old()
    dan.must("push", "d", "--offline", "--detach", "--tag", team.tag)
    team.fill(dan, "other")
    team.ada.must(*PRUNE)
    checks.that(dan.run("push", "d", "--detach").code != 0, "a tag whose files are nowhere")
    dan.must("tag", "d", team.tag, "--delete")
    answer = dan.run("push", "d", "--detach")
    checks.that(answer.code == 0 and team.old in answer.err, "its version is lost too", answer)
    dan.must("tag", "d", team.old, "--delete")

    for is_given_up in False, True:
        team.begin_old()
        dan.write("d/labels", "edited")
        lost = dan.must("push", "d", "--offline", "--detach", "--json").one()["version"]
        pin, files = dan.text("d.mesh"), dan.tree("d")
        team.fill(dan, "other")
        team.ada.must(*PRUNE)
        for _ in range(2):
            answer = dan.run(*push)
            checks.that(answer.code == 5 and f"tag PATH {lost} --delete" in answer.err
                        and lost not in dan.text("d.mesh"), "an offline version is lost", answer)
        checks.that("storage is damaged" in dan.run("doctor").out, "doctor knows")
        if is_given_up:
            dan.must("tag", "d", lost, "--delete")
        else:
            dan.write("d/weights", files["weights"])
        checks.that("cannot be" not in dan.must(*push).err, "both remedies work")
        checks.that("storage is damaged" not in dan.run("doctor").out, "and end the finding")
        if not is_given_up:
            team.job.write("d.mesh", pin)
            team.read(team.job, {lost: files}, "the repaired version")


def unrenewed_tags(team):
    """A tag of release 0.5 that meets a prune leaves a name whose version has lost its own tag."""
    for words in ("push", "d"), ("pull", "d"), PRUNE:
        team.begin_old()
        team.tagger().run()
        team.dan.must("tag", "d", team.old, "--delete")
        answer = team.job.run("pull", "d", "--at", team.tag, "--force")
        team.checks.that("a prune has overtaken" in answer.err, "a job names the cause", answer)
        team.ada.must(*words)
        team.read_old(f"a {words[0]} restores a named version")
        team.read(team.job, {team.old: team.old_files}, "also for its pins")


def tag_at_every_request(team):
    for pauses_tagger, kills in itertools.product((False, True), repeat=2):
        for count in itertools.count(1):
            team.begin_old()
            prune, tagger = team.prune(), team.tagger()
            paused, other = (tagger, prune) if pauses_tagger else (prune, tagger)
            is_running = paused.run(count)
            if kills:
                paused.kill()
            other.run()
            what = f"{paused.words[0]} stops after {count} requests"
            team.end_old(what, tagger, prune)
            if kills:
                team.end(f"{what}, and is repeated", team.prune())
            if not is_running:
                break


def every_request(team):
    kinds = team.push, team.prune, team.compact
    for first, kills in itertools.product(kinds, (False, True)):
        for count in itertools.count(1):
            team.begin()
            paused = first()
            is_running = paused.run(count)
            if kills:
                paused.kill()
            what = f"{first.__name__} stops after {count} requests"
            team.end(what, *(kind() for kind in kinds if kind != first), paused)
            # Otherwise the work that is left would grow faster than the count.
            if kills and first != team.push:
                team.end(f"{what}, and is repeated", first())
            if not is_running:
                break


def mixed(team, seed):
    chance = random.Random(seed)
    team.begin()
    actors = [team.push(), team.prune(), team.compact(),
              chance.choice((team.push, team.prune))(team.dan)]
    while running := [actor for actor in actors if actor.code is None]:
        actor = chance.choice(running)
        if actor.run(chance.choice((1, 2, 3, 5, 8, 13))) and chance.random() < 0.08:
            actor.kill()
    # One push may find another that has yet to replace the files which the prune has deleted.
    team.end_with_jobs(f"seed {seed}", *actors)


def test(checks):
    with Place("races") as place, Bucket(place) as bucket:
        team = Team(checks, bucket)
        for scene in ((tag_at_every_request, every_request) if "--all" in sys.argv
                      else (first_snapshot, known_races, reused_packs, log_races,
                            pushes_beside_a_snapshot, tag_races, offline_tags, unrenewed_tags)):
            scene(team)
        for seed in range(*map(int, sys.argv[-2:])) if "--seeds" in sys.argv else range(3):
            mixed(team, seed)
        team.finish()
    with Place("races") as place, Bucket(place) as bucket:  # Its member needs all the history.
        snapshot_during_a_commit(Team(checks, bucket))


if __name__ == "__main__":
    main(test)
