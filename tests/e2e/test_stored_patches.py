#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A version in a storage costs what changed, and stays readable through prunes, erasures, kills and
damage. `--all` adds a long chain and a recovery, and stops commands at every request."""

import itertools
import random
import re
import shutil
import subprocess
import sys
from collections.abc import Callable

from sharers import Machine
from stepped_bucket import URL, Actor, Bucket
from support import MESHNODE, Checks, Place, main

MIB = 1 << 20
SIZE = MIB + 50000
PATCH_BYTES_MAX = 20000
IS_LONG = "--all" in sys.argv
PRUNE = "prune", "d", "--keep", "1", "--grace", "0s", "--yes"
chance = random.Random(1)


def compressible(size: int = SIZE) -> bytes:
    """Half of the bits are zeros."""
    return chance.randbytes(size).translate(bytes(range(16)) * 16)


def edited(data: bytes, size: int = 500) -> bytes:
    at = chance.randrange(len(data) - size)
    return data[:at] + chance.randbytes(size) + data[at + size:]


class Team:
    """Ada writes patches. Most jobs lack the switch, as readers need none."""

    def __init__(self, checks: Checks, bucket: Bucket, first: bytes, path: str = "model") -> None:
        self.checks, self.bucket = checks, bucket
        self.ada = self.machine("ada", writes_patches=True)
        self.ada.write(f"d/{path}", first)
        self.ada.must("push", "d", "--to", URL)
        self.key = self.ada.must("share", "d", "--read-key", "ci", "--json").one()["key"]
        self.jobs = 0

    def machine(self, name: str, writes_patches: bool = False) -> Machine:
        machine = self.bucket.machine(name)
        machine.env["MESHSYNC_UNFINISHED"] = "patches" if writes_patches else ""
        return machine

    def member(self, name: str) -> Machine:
        member = self.machine(name, writes_patches=True)
        member.must("clone", self.ada.share("d", "--write"), "d")
        return member

    def job(self, pin: str | None = None) -> Machine:
        self.jobs += 1
        job = self.machine(f"job{self.jobs}")
        job.env["MESHNODE_KEY"] = self.key
        job.write("d.mesh", pin or self.ada.text("d.mesh"))
        return job

    def push(self, data: bytes, *more: str, path: str = "model") -> int:
        """Returns the uploaded bytes of packs."""
        self.ada.write(f"d/{path}", data)
        self.bucket.requests.clear()
        self.notes = self.ada.must("push", "d", *more).err
        return int(self.bucket.traffic("PUT")[1])

    def pull(self, member: Machine, *more: str) -> int:
        self.bucket.requests.clear()
        member.must("pull", "d", *more)
        return int(self.bucket.traffic("GET")[1])

    def expect(self, files: dict[str, bytes], what: str, pin: str | None = None) -> None:
        job = self.job(pin)
        answer = job.run("pull", "d")
        self.checks.that(answer.code == 0 and job.tree("d") == files, what, answer)
        shutil.rmtree(job.home)

    def cached(self) -> list[bytes]:
        return [path.read_bytes() for path in self.ada.home.glob(".cache/meshsync/*/*/*")
                if path.stat().st_size > MIB]


def costs(checks: Checks, bucket: Bucket) -> None:
    data = compressible(2 * MIB) + bytes(MIB // 2) + compressible(1000)
    team = Team(checks, bucket, data)
    checks.that(bucket.objects["id"].startswith(b"meshsync storage 2 "), "0.5 is kept out")
    checks.that(bucket.size() < 1.3 * MIB, "a first version is compressed", bucket.size())
    size = bucket.size() - -(-bucket.size() // (4096 + 40)) * 40
    checks.equal(size % (32 << 10), 0, "and padded")
    bob, job = team.member("bob"), team.job()
    job.env["MESHSYNC_UNFINISHED"] = "patches"
    job.must("pull", "d")
    for _ in range(2):
        data = edited(data)
        checks.that(team.push(data) < PATCH_BYTES_MAX, "a push uploads a patch")
        job.write("d.mesh", team.ada.text("d.mesh"))
        for follower, size in (bob, team.pull(bob, "--at", "main")), (job, team.pull(job)):
            checks.that(size < PATCH_BYTES_MAX and follower.tree("d") == {"model": data},
                        "a follower downloads it", size)
    checks.equal(len(team.cached()), 2, "the cache has the last version and a shortcut's base")
    reader = team.job()
    printed = subprocess.run([MESHNODE, "cat", "d/model"], cwd=reader.home, env=reader.env,
                             capture_output=True, timeout=120, check=False)
    checks.that(printed.stdout == data, "cat", printed.stderr)
    bob.must("get", "d", "files", "model", "--file", "copy")
    checks.that((bob.home / "copy").read_bytes() == data, "a read through the store")

    team.push(chance.randbytes(len(data)), path="other")
    files = team.ada.tree("d") | {"step-2/model": edited(data)}
    size = team.push(files["step-2/model"], path="step-2/model")
    checks.that(size < PATCH_BYTES_MAX, "a new path finds its base", size)
    team.expect(files, "a newcomer follows the chain")

    for path in team.ada.home.glob(".cache/meshsync/*/*/*"):
        path.write_bytes(edited(path.read_bytes()) if path.stat().st_size > MIB else b"")
    for what in "a damaged base", "no base":
        files["model"] = edited(files["model"])
        size = team.push(files["model"])
        checks.that(size < MIB // 4 and "cache lacks" in team.notes, what, (size, team.notes))
        team.expect(files, f"{what} only costs the changed chunks")
        shutil.rmtree(team.ada.home / ".cache")


def old_storage(checks: Checks, bucket: Bucket) -> None:
    ada, data = bucket.machine("ada"), compressible()
    for switch in "", "patches":
        ada.env["MESHSYNC_UNFINISHED"] = switch
        data = edited(data)
        ada.write("d/model", data)
        ada.must("push", "d", "--to", URL)
        checks.that(bucket.traffic("PUT")[1] > SIZE, "a storage of format 1 gets plain bytes")


def shortcuts(checks: Checks, bucket: Bucket) -> None:
    data = chance.randbytes(SIZE)
    team = Team(checks, bucket, data)
    wholes = []
    for step in range(1, 270):
        data = edited(data, 50)
        wholes += [step] * (team.push(data) > SIZE)
        if step in (16, 33, 255, 256, 269):
            team.expect({"model": data}, f"step {step}")
    checks.equal(wholes, [256], "shortcuts keep paths short")


def chains(checks: Checks, bucket: Bucket) -> None:
    data = chance.randbytes(SIZE)
    team = Team(checks, bucket, data)
    sizes = []
    for _ in range(4):
        data = edited(data, SIZE * 3 // 10)
        sizes.append(team.push(data))
    checks.that(team.pull(team.job()) < 2.1 * SIZE, "a newcomer needs two copies at most")
    checks.that(max(sizes[:3]) < SIZE // 2 and sizes[3] > SIZE, "so a whole copy follows", sizes)


def pruning(checks: Checks, bucket: Bucket) -> None:
    data = chance.randbytes(SIZE)
    team = Team(checks, bucket, data)
    data = edited(data)
    shutil.rmtree(team.ada.home / ".cache")
    checks.that(team.push(data) < SIZE // 2, "a plain base needs no cache either")
    team.expect({"model": data}, "its patch is readable")
    team.push(data := chance.randbytes(SIZE))
    team.push(data := edited(data))
    answer = team.ada.must(*PRUNE)
    checks.that("patches on them" in answer.err + answer.out, "a base stays", answer)

    before = set(bucket.names("packs/"))
    data = edited(data)
    team.push(data)
    hidden = {name: bucket.objects.pop(name) for name in set(bucket.names("packs/")) - before}
    team.ada.run(*PRUNE)
    bucket.objects |= hidden
    team.expect({"model": data}, "a prune spares the bases of a missing link")

    for _ in range(2):
        data = edited(data, SIZE // 4)
        team.push(data)
    team.ada.must(*PRUNE)
    checks.that(bucket.size() < 1.1 * SIZE, "a whole copy frees the bases", bucket.size())
    team.expect({"model": data}, "and is readable")


def erasing(checks: Checks, bucket: Bucket) -> None:
    """Each secret is large, so that the size of the packs shows whether a patch has kept it."""
    shared = chance.randbytes(SIZE)
    secret = shared + chance.randbytes(SIZE // 2)
    team = Team(checks, bucket, secret, "first")
    team.push(shared, path="model")
    team.push(edited(shared), path="next")
    team.push(shared + chance.randbytes(SIZE // 2), path="last")
    checks.that(bucket.size() < 2.1 * SIZE, "all are patches", bucket.size())
    for name in "first", "last":
        (team.ada.home / "d" / name).unlink()
    team.ada.must("push", "d")
    files = team.ada.tree("d")
    eraser = Actor(bucket, team.ada, "erase", "d", "files", "first")
    assert eraser.run(until="DELETE packs/") and eraser.run(1)
    eraser.kill()
    team.expect(files, "a killed erasure has copied the dependants")
    team.ada.must("erase", "d", "files", "last")
    team.ada.must("storage", "sync", "d")
    checks.that(bucket.size() < 1.1 * SIZE, "no patch from or to an erased file", bucket.size())
    checks.that(secret not in team.cached(), "nor a cached base")
    team.expect(files, "the dependants survive")


def damage(checks: Checks, bucket: Bucket) -> None:
    versions = [compressible()]
    team = Team(checks, bucket, versions[0])
    for step in 1, 2:
        before = set(bucket.names("packs/"))
        versions.append(edited(versions[-1]))
        team.push(versions[-1], "--tag", f"v{step}")
        if step == 1:
            (pack,), bob = set(bucket.names("packs/")) - before, team.member("bob")
    bucket.objects[pack] = bytes([bucket.objects[pack][0] ^ 1]) + bucket.objects[pack][1:]
    job = team.job()
    answer = job.run("pull", "d")
    checks.that(answer.code != 0 and "d/model" in answer.err and "damaged" in answer.err
                and not job.tree("d"), "a damaged patch names the file", answer)
    answer = team.ada.run("content", "verify", "d")
    checks.that(answer.code != 0 and re.search("v1|[0-9a-z]{8}", answer.err)
                and "2 files" in answer.err, "a verification finds its dependant too", answer)
    checks.that("storage is damaged" in team.ada.run("doctor").out, "doctor knows")
    bob.must("storage", "sync", "d")
    team.expect({"model": versions[2]}, "a copy of the base repairs the dependant")
    team.ada.must("content", "verify", "d")

    before = set(bucket.names("packs/"))
    data = edited(versions[2])
    team.push(data)
    bucket.lose(set(bucket.names("packs/")) - before)
    team.ada.must("push", "d")
    team.expect({"model": data}, "a push replaces a lost patch")


def leaving(checks: Checks, bucket: Bucket) -> None:
    data = compressible()
    team = Team(checks, bucket, data)
    team.push(data := edited(data))
    (file,) = team.ada.home.glob(".local/state/meshsync/recovery-keys/*.txt")
    heir = team.machine("heir")
    heir.must("init")
    heir.must("storage", "recover", "d", URL, data=file.read_bytes())
    heir.must("storage", "remove", "d")
    bucket.objects.clear()
    heir.must("get", "d", "files", "model", "--file", "copy")
    checks.that((heir.home / "copy").read_bytes() == data, "a recovery and an evacuation")


def race(team: Team, bob: Machine, pause: Callable[[Actor, Actor], bool], what: str) -> bool:
    """Bob pushes a patch on a version while Ada prunes that version."""
    base = chance.randbytes(SIZE)
    bob.write("d/model", base)
    bob.must("push", "d", "--force")
    team.ada.must("pull", "d", "--at", "main", "--force")
    team.push(chance.randbytes(1000))
    data = edited(base)
    bob.write("d/model", data)
    tag = f"t{chance.getrandbits(32)}"
    words = "push", "d", "--detach", "--tag", tag
    push, prune = Actor(team.bucket, bob, *words), Actor(team.bucket, team.ada, *PRUNE)
    is_early = pause(push, prune)
    for actor in push, prune:
        actor.run()
        team.checks.that(actor.code in (0, -9), f"{what}: {actor.words}", actor.errors)
    if push.code != 0:
        bob.must(*words)
    team.expect({"model": data}, what, bob.text("d.mesh"))
    if IS_LONG:
        team.ada.must(*PRUNE)
        team.expect({"model": data}, f"{what}, and another prune", bob.text("d.mesh"))
    team.ada.must("tag", "d", tag, "--delete")
    return is_early


def races(checks: Checks, bucket: Bucket) -> None:
    team = Team(checks, bucket, b"first")
    bob = team.member("bob")

    def prune_first(push: Actor, prune: Actor) -> bool:
        return push.run(until="PUT spare/log-") and not prune.run()

    def push_first(push: Actor, prune: Actor) -> bool:
        return (push.run(until="PUT spare/log-") and prune.run(until="PUT retired/")
                and not push.run())

    def killed_push(push: Actor, prune: Actor) -> bool:
        is_running = push.run(until="PUT index/")
        push.kill()
        return is_running

    for pause in prune_first, push_first, killed_push:
        checks.that(race(team, bob, pause, pause.__name__), f"{pause.__name__} has happened")
    for side, kills in itertools.product((0, 1), (False, True)) if IS_LONG else ():
        for count in itertools.count(1):
            def stop(*actors: Actor, side: int = side, kills: bool = kills,
                     count: int = count) -> bool:
                actors[0].run(side * 10 ** 6, until="PUT spare/log-")
                is_running = actors[side].run(count)
                if kills:
                    actors[side].kill()
                actors[1 - side].run()
                return is_running

            if not race(team, bob, stop, f"command {side} stops at {count}, killed: {kills}"):
                break


def test(checks: Checks) -> None:
    names = [word for word in sys.argv[1:] if word != "--all"]
    usual = [costs, old_storage, chains, pruning, erasing, damage, races]
    for case in (*usual, shortcuts, leaving):
        if case.__name__ in names or (not names and (IS_LONG or case in usual)):
            with Place("patches") as place, Bucket(place) as bucket:
                case(checks, bucket)


if __name__ == "__main__":
    main(test)
