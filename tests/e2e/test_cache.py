#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The user's cache spares downloads, stays within its limit, and never keeps what it must not. A
pull has downloaded nothing if it succeeds without the storage's packs. Arguments select cases."""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from support import Place, main, until
from test_pull_faults import faults, repeats
from working_copies import User, noise, remove

SIZE = 40_960
SHARED = {"same": noise(0, SIZE), "tiny": b"1"}
ONE = SHARED | {"a": noise(1, SIZE), "only/one": ("x", noise(2, SIZE)), "l": ("link", "n" * 200)}
TWO = SHARED | {"a": noise(3, SIZE), "two": noise(4, 1_500_000), "twin": noise(3, SIZE)}


def files(folder):
    return [path for path in folder.rglob("*") if path.is_file() and not path.is_symlink()]


def holders(folder, data):
    return [path for path in files(folder) if data[:64] in path.read_bytes()]


def said(answer):
    return answer.out + answer.err


def cached(folder):
    return list(folder.glob("contents-1/*-*/" + "[0-9a-f]" * 64))


class Team:
    """Ada has pushed the versions "one" and "two" to a storage."""

    def __init__(self, checks, place):
        self.checks, self.place, self.disk = checks, place, Path(place.path("disk"))
        self.ada, self.pins = self.user("ada"), {}
        for tag, tree in (("one", ONE), ("two", TWO)):
            self.push(tag, tree)

    def user(self, name):
        user = User(self.checks, self.place, name)
        user.cache = user.home / ".cache/meshsync"
        return user

    def push(self, tag, tree):
        self.ada.push(tree, "--tag", tag, "--to", self.disk)
        self.pins[tag] = self.ada.text("d.mesh")

    def clone(self, at="one", name="ben"):
        user = self.user(name)
        user.must("clone", self.ada.share("d", "--write"), "--at", at)
        return user

    def job(self, name, tag, **variables):
        if not hasattr(self, "key"):
            self.key = self.ada.must("share", "d", "--read-key", "ci").out.strip()
        job = self.user(name)
        job.env |= {"MESHNODE_KEY": self.key} | {key: str(text) for key, text in variables.items()}
        job.write("d.mesh", self.pins[tag])
        return job

    @contextlib.contextmanager
    def without(self, part=""):
        """Takes away the storage, or only its directory `part`."""
        path = next(self.disk.rglob(part)) if part else self.disk
        path.rename(self.place.path("away"))
        try:
            yield
        finally:
            remove(path)
            os.rename(self.place.path("away"), path)


def switches(checks, team):
    ben = team.clone()
    checks.that(not ben.cache.exists(), "a first pull fills no cache")
    inode = (ben.d / "a").stat().st_ino
    os.link(ben.d / "only/one", ben.home / "linked")
    ben.pulls(TWO, "--at", "two")
    checks.equal([path.stat().st_ino for path in holders(ben.cache, ONE["a"])], [inode], "a move")
    checks.equal(holders(ben.cache, SHARED["same"]), [], "an unchanged file")
    checks.equal({(one.st_nlink, one.st_mode & 0o777) for one in map(os.stat, cached(ben.cache))},
                 {(1, 0o600)}, "private files without hard links")
    checks.equal((ben.home / "linked").stat().st_mode & 0o777, 0o755, "the user's other link")
    (ben.home / "linked").write_bytes(b"overwritten")
    with team.without():
        for tag, tree in (("one", ONE), ("two", TWO), ("one", ONE)):
            ben.write("d.mesh", team.pins[tag])
            ben.pulls(tree)
        checks.equal({path.stat().st_nlink for path in files(ben.d)}, {1}, "the working files")
        ben.write("d/a", noise(9, SIZE))
        ben.pulls(TWO, "--at", "two", "--force", "--offline")
    checks.equal(holders(ben.cache, noise(9)), [], "a discarded edit")
    shutil.rmtree(ben.cache)
    ben.pulls({"a": TWO["a"]}, "--only", "a")
    checks.equal(cached(ben.cache), [], "a narrower selection frees the disk")


def damage(checks, team):
    ben = team.clone()
    ben.pulls(TWO, "--at", "two")
    [bad], [pipe] = holders(ben.cache, ONE["a"]), holders(ben.cache, ONE["only/one"][1])
    bad.write_bytes(ONE["a"][:-1] + bytes([ONE["a"][-1] ^ 1]))
    pipe.unlink()
    os.mkfifo(pipe)
    ben.write(".cache/meshsync/contents-1/usage", noise(5, 12))
    with team.without():
        ben.refuses("cannot fetch", "--at", "one", "--offline", "--timeout", "1s")
    checks.that(not bad.exists(), "the damaged file is dropped")
    ben.pulls(ONE, "--at", "one")
    ben.pulls(TWO, "--at", "two")
    with team.without():
        ben.pulls(ONE, "--at", "one", "--offline")
    remove(ben.cache)
    ben.write(".cache/meshsync", "no directory")
    ben.pulls(TWO, "--at", "two")
    ben.env["MESHNODE_CACHE"] = "~/.cache/meshsync"
    checks.that("cannot use the cache" in ben.pulls(ONE, "--at", "one"), "a chosen cache is noted")
    ben.refuses("cannot use the cache", "--fetch", "two")
    ben.env["MESHNODE_CACHE"] = "d/new/cache"
    ben.refuses("would be inside", "--at", "two")
    ben.env["MESHNODE_CACHE_SIZE"] = "10M"
    ben.refuses("MESHNODE_CACHE_SIZE is invalid", "--at", "two")


def other_disk(checks, team):
    ben = team.clone()
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        ben.env["MESHNODE_CACHE"] = folder
        ben.pulls(TWO, "--at", "two")
        with team.without():
            ben.pulls(ONE, "--at", "one", "--offline")
            ben.pulls(TWO, "--at", "two", "--offline")
        del ben.env["MESHNODE_CACHE"]
        ben.must("space", "leave", "d", "--erase", "--force")
        checks.equal(cached(Path(folder)), [], "leaving a space empties its cache")


def checkouts(checks, team):
    ben, job = team.clone("two"), team.job("job", "two")
    job.pulls(TWO)
    for user in (ben, job, team.ada):
        user.write("second/d.mesh", team.pins["two"])
        user.write("third/d.mesh", team.pins["two"])
        with team.without("packs"):
            user.pulls(TWO, path="second/d")
            user.write("d/two", noise(8, len(TWO["two"])))
            user.pulls(TWO, path="third/d")
        checks.equal(cached(user.cache), [], "the working files are the copies")


def fetches(checks, team):
    ben = team.clone()
    ben.write("d/tiny", "edited")
    first, again = (ben.must("pull", "d", "--fetch", "two", "--json").one() for _ in range(2))
    checks.equal((first["added"], again["added"]), (2, 0), "each content is fetched once")
    ben.has(ONE | {"tiny": b"edited"}, "a fetch changes no file")
    checks.equal(ben.text("d.mesh"), team.pins["one"], "and no pin")
    holders(ben.cache, TWO["a"])[0].write_bytes(bytes(SIZE))
    checks.that("1 added" in ben.must("pull", "--fetch", "two").out, "a fetch repairs damage")
    ben.write("d/same", "edited")
    with team.without():
        ben.pulls(TWO, "--at", "two", "--offline", "--force")
    ben.refuses("either --at or --fetch", "--fetch", "one", "--at", "one")
    ben.refuses("changes no files", "--fetch", "one", "--force")
    ben.env["MESHNODE_CACHE_SIZE"] = "50kB"
    ben.refuses("raise MESHNODE_CACHE_SIZE", "--fetch", "one")
    ben.env["MESHNODE_CACHE_SIZE"] = "0"
    ben.refuses("no cache to fill", "--fetch", "one")


def limit(checks, team):
    trees = [{name: noise(f"{number}{name}", SIZE) for name in "abc"} for number in range(5)]
    for number, tree in enumerate(trees):
        team.push(f"v{number}", tree)
    ben = team.clone("v0")
    ben.env["MESHNODE_CACHE_SIZE"] = str(8 * SIZE)
    ben.write(".cache/meshsync/mine", "the user's")
    for number in range(1, 5):
        ben.pulls(trees[number], "--at", f"v{number}")
        checks.that(3 <= len(cached(ben.cache)) <= 8, "the limit", cached(ben.cache))
    checks.equal([len(holders(ben.cache, trees[at][name])) for at in (0, 3) for name in "abc"],
                 [0, 0, 0, 1, 1, 1], "the oldest files go")
    ben.env["MESHNODE_CACHE_SIZE"] = str(4 * SIZE)
    with team.without():
        for number in (3, 4, 3):
            ben.pulls(trees[number], "--at", f"v{number}", "--offline")
    checks.that(len(cached(ben.cache)) <= 4, "a lowered limit", cached(ben.cache))
    checks.equal(ben.text(".cache/meshsync/mine"), "the user's", "other files stay")


def jobs(checks, team):
    cache = Path(team.place.path("ci cache"))
    running = [team.job(f"job-{number}", "two", MESHNODE_CACHE=cache) for number in range(4)]
    started = [job.start("pull").process for job in running]
    for job, process in zip(running, started):
        process.communicate(timeout=120)
        checks.equal(process.returncode, 0, "jobs share a cache")
        job.has(TWO, "a concurrent job")
    team.job("filler", "two", MESHNODE_CACHE=cache).must("pull", "--fetch", "one")
    for job in running:
        shutil.rmtree(job.home)
    # A CI system restores its cache from an archive, with other modes and times.
    restored = Path(team.place.path("restored"))
    subprocess.run(["cp", "-r", "--no-preserve=mode", cache, restored], check=True)
    with team.without("packs"):
        team.job("later", "one", MESHNODE_CACHE=restored).pulls(ONE)
        team.job("last", "two", MESHNODE_CACHE=restored).pulls(TWO)
    checks.equal((restored / "contents-1").stat().st_mode & 0o777, 0o700, "it is private again")
    small = team.job("small", "two", MESHNODE_CACHE="cache", MESHNODE_CACHE_SIZE="100kB")
    checks.that("no room" in small.pulls(TWO), "a cache that is too small")
    small.git("init", cwd=".")
    checks.equal(small.git("status", "--porcelain", "cache", cwd="."), "", "Git ignores the cache")
    team.ada.must("share", "d", "--revoke-key", "ci")
    team.job("revoked", "two", MESHNODE_CACHE=restored).refuses("revoked")


def erasure(checks, team):
    ada, ben, cy = team.ada, team.clone(), team.clone("one", "cy")
    job = team.job("job", "one", MESHNODE_CACHE="~/.cache/meshsync")
    ada.env["MESHNODE_CACHE"] = str(ada.cache)
    ada.pulls(ONE, "--at", "one")
    for user in (ada, ben, cy, job):
        user.pulls(ONE)
        user.pulls(TWO, "--at", "two")
        checks.that(holders(user.cache, ONE["a"]), f"{user.home.name} has cached the file")
    del ada.env["MESHNODE_CACHE"]
    ada.env["XDG_CACHE_HOME"] = team.place.path("elsewhere")  # The node remembers its caches.
    obsolete = cached(ada.cache)[0].parent
    (obsolete / ("x/" * 300)).mkdir(parents=True)  # Too deep to delete, even for root.
    ada.run("erase", "d", "files", "a")
    checks.that(obsolete.name in said(ada.run("erase", "d")), "a cache that stays is named")
    remove(obsolete / "x")
    checks.that(obsolete.name not in said(ada.run("erase", "d")), "until it is gone")
    checks.equal(holders(ada.cache, ONE["a"]), [], "the erasing machine")
    cy.start("run", "--listen", "127.0.0.1:0")
    checks.that(until(lambda: not cached(cy.cache), 60), "a running node")
    rest = {name: entry for name, entry in ONE.items() if name != "a"}
    for user in (ben, job):
        user.pulls(rest, "--at", "one", "--allow-erased")
        checks.equal(holders(user.home, ONE["a"]) + holders(user.home, TWO["a"]), holders(
            user.cache, TWO["twin"]), f"{user.home.name} keeps only what another key has")
    ada.run("erase", "d", "files", "only/one")
    del rest["only/one"]
    for user in (ben, job):
        user.pulls(rest, "--allow-erased")
        checks.equal(holders(user.home, ONE["only/one"][1]), [], "an erased working file")


def encrypted(checks, team):
    ben = team.clone()
    ben.pulls(TWO, "--at", "two")
    ben.write("credentials/meshsync.secret", os.urandom(32))
    ben.env["CREDENTIALS_DIRECTORY"] = str(ben.home / "credentials")
    ben.must("encrypt", "--cost", "minimal")
    checks.equal(cached(ben.cache), [], "encrypting a node empties its cache")
    ben.must("pull", "--fetch", "one")
    with team.without():
        for tag, tree in (("one", ONE), ("two", TWO), ("one", ONE)):
            ben.pulls(tree, "--at", tag, "--offline")
    checks.equal(cached(ben.cache) + holders(ben.home, TWO["two"]), [], "no plain text")
    before = sum(path.stat().st_size for path in files(ben.home / "meshnode-data/content"))
    team.ada.run("erase", "d", "files", "two")
    ben.must("sync")
    ben.run("erase", "d")
    after = sum(path.stat().st_size for path in files(ben.home / "meshnode-data/content"))
    checks.that(before - after > len(TWO["two"]) * 0.9, "the erased file is gone", (before, after))


def kills(checks, team):
    ben = team.clone()
    for what, _ in faults(ben, "pull", "d", "--at", "two"):
        checks.equal([path for path in cached(ben.cache) if path.stat().st_nlink > 1], [], what)
        repeats(ben, what, "pull", "d", "--at", "two")
        ben.has(TWO, what)
        ben.pulls(ONE, "--at", "one")


def test(checks):
    for case in (switches, damage, other_disk, checkouts, fetches, limit, jobs, erasure, encrypted,
                 kills):
        if case.__name__ in sys.argv or not {*sys.argv[1:]} - {"--all"}:
            with Place("cache") as place:
                case(checks, Team(checks, place))


if __name__ == "__main__":
    main(test)
