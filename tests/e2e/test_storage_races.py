#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Simultaneous pushes, compactions and prunes, each killed at any request, lose no confirmed
version. `--all` pauses and kills each command at every request, and `--seeds A B` mixes them."""

import itertools
import random
import shutil
import sys

from stepped_bucket import URL, Actor, Bucket
from support import Place, main

PRUNE = "prune", "d", "--keep", "1", "--grace", "0s", "--yes"


class Team:
    def __init__(self, checks, bucket):
        self.checks, self.bucket, self.confirmed, self.round = checks, bucket, {}, 0
        self.ada, self.bob, self.cy, self.dan, self.reader = (
            bucket.machine(name) for name in ("ada", "bob", "cy", "dan", "reader"))
        self.ada.write("d/first", "1")
        self.ada.must("push", "d", "--to", URL)
        self.ticket = self.ada.share("d", "--write")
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
        self.due[tag] = Actor(self.bucket, member, "push", "d", "--detach", "--tag", tag), files
        return self.due[tag][0]

    def prune(self, member=None):
        return Actor(self.bucket, member or self.ada, *PRUNE)

    def compact(self):
        return Actor(self.bucket, self.cy, "storage", "compact", "d")

    def end(self, what, *actors):
        for actor in actors:
            actor.run()
            self.checks.that(actor.code in (0, -9), f"{what}: {actor.words}", actor.errors)
        versions = {tag: files for tag, (actor, files) in self.due.items()
                    if not actor or actor.code == 0}
        self.confirmed |= versions
        self.read(self.reader, versions, what)

    def read(self, member, versions, what):
        for tag, files in versions.items():
            shutil.rmtree(member.home / "d", ignore_errors=True)
            answer = member.run("pull", "d", "--at", tag, "--force")
            self.checks.that(answer.code == 0 and member.tree("d") == files, f"{what}: {tag}",
                             answer)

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
    team.end(f"seed {seed}", *actors)


def test(checks):
    with Place("races") as place, Bucket(place) as bucket:
        team = Team(checks, bucket)
        (every_request if "--all" in sys.argv else known_races)(team)
        for seed in range(*map(int, sys.argv[-2:])) if "--seeds" in sys.argv else range(3):
            mixed(team, seed)
        team.finish()


if __name__ == "__main__":
    main(test)
