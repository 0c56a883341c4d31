#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Data follows Git. Three people run random Git operations on a project with three pushed paths,
and on a twin that commits the same files directly. Both must have the same files after each pull,
and conflict on the same files. With `git install`, nobody pulls except to resolve a conflict.

MESHSYNC_SEED and MESHSYNC_GIT_STEPS select the run, and an argument "plain" or "installed" a mode.
Each file has one line, so the twin merges by file too. Files of different names never resemble each
other, because some releases of Git detect renames in spite of merge.renames."""

import os
import random
import subprocess
import sys

from support import Place, main
from working_copies import User, read_tree

SEED = int(os.environ.get("MESHSYNC_SEED", "20260301"))
STEPS = int(os.environ.get("MESHSYNC_GIT_STEPS", "16"))
PATHS = ("images", "tables", "deep/model")
FILES = ("a", "b", "sub/c")
SIDES = ("real", "twin")
CONFIG = """[user]\nname = test\nemail = test@example.com
[merge]\nrenames = false
[init]\ndefaultBranch = main
[core]\neditor = true
[gc]\nauto = 0
[maintenance]\nauto = false
[sequence]\neditor = sed -i '/^pick/a break'
"""


class Checkout:
    """A work tree of one person, and its twin."""

    def __init__(self, run, user, suffix=""):
        self.run, self.user, self.suffix, self.random = run, user, suffix, run.random

    def git(self, side, *words, check=True):
        date = f"{1700000000 + self.run.count} +0000"  # Git orders commits by their dates.
        done = subprocess.run(
            ["git", *words], cwd=self.user.home / (side + self.suffix), capture_output=True,
            env={**self.user.env, "GIT_AUTHOR_DATE": date, "GIT_COMMITTER_DATE": date}, text=True,
            timeout=300, check=False)
        if side == "real" and words[0] not in ("diff", "rev-parse", "for-each-ref", "rev-list"):
            self.run.log.append(f"{self.user.home.name}{self.suffix}: git {' '.join(words)}\n"
                                + done.stderr)
        assert done.returncode == 0 or not check, (side, words, done.stdout, done.stderr)
        return done

    def both(self, *words, check=True):
        self.run.count += 1
        return [self.git(side, *words, check=check) for side in SIDES]

    def alike(self, *words):
        """Runs a command that may fail, but then on both sides."""
        real, twin = self.both(*words, check=False)
        assert bool(real.returncode) == bool(twin.returncode), (words, real.stderr, twin.stderr)
        return twin.returncode == 0

    def meshnode(self, *words, check=True):
        answer = self.user.run(*words, cwd="real" + self.suffix)
        self.run.log.append(f"{self.user.home.name}{self.suffix}: meshnode {' '.join(words)}\n"
                            + answer.err)
        assert answer.code == 0 or not check, (words, answer.err)
        return answer

    def compare(self):
        for path in PATHS:
            real, twin = (read_tree(self.user.home / (side + self.suffix) / path) for side in SIDES)
            wrong = {name: (real.get(name, b"")[:12], twin.get(name, b"")[:12])
                     for name in {*real, *twin} if real.get(name) != twin.get(name)}
            assert self.user.checks.equal(wrong, {}, f"{path} equals its twin")

    def follow(self):
        if not self.run.is_installed:
            self.meshnode("pull")
        self.compare()

    def write(self, name, data):
        for side in SIDES:
            file = self.user.home / (side + self.suffix) / name
            if data is not None:
                self.user.write(file, data)
            elif file.exists():
                file.unlink()
                if not any(file.parent.iterdir()):
                    file.parent.rmdir()

    def edit(self):
        """Changes and pushes some files. Two people may happen to make the same change."""
        self.run.count += 1
        new = f"{self.run.count:04} " * self.random.choice((1, 60))
        changes = {}
        for data in (*self.random.sample((None, None, "same "), self.random.randrange(3)), new):
            changes[self.random.choice(PATHS), self.random.choice(FILES)] = data
        for (path, name), data in changes.items():
            self.write(f"{path}/{name}", data and f"{data}{path}/{name}\n")
        for path in sorted({path for path, _ in changes}):
            self.meshnode("push", path)
        self.both("add", "-A")

    def record(self, sides=SIDES):
        self.run.count += 1
        for side in sides:
            self.git(side, "commit", "--allow-empty", "-m", f"change {self.run.count}")

    def settle(self):
        """Takes their side of each conflict. Returns the sides on which Git had one."""
        pins, files = (self.git(side, "diff", "--name-only", "--diff-filter=U").stdout.split()
                       for side in SIDES)
        paths, found = [pin.removesuffix(".mesh") for pin in pins], []
        for path in paths:
            answer = self.meshnode("pull", path, "--json", check=False)
            names = [file["path"] for file in answer.error().get("files", ())]
            assert bool(names) == bool(answer.code), answer.err
            assert names or not self.run.is_installed, f"the driver did not merge {path}"
            found += [f"{path}/{name}" for name in names]
            if names:
                self.meshnode("pull", path, "--merge", "--force")
        assert self.user.checks.equal(sorted(found), sorted(files), "the same files conflict")
        self.run.conflicts += len(files)
        for name in files:
            if self.git("twin", "checkout", "--theirs", name, check=False).returncode != 0:
                self.git("twin", "rm", name)
            file = self.user.home / f"twin{self.suffix}" / name
            self.write(name, file.read_bytes() if file.exists() else None)
        for path in paths:
            self.meshnode("push", path)
        self.both("add", "-A")
        self.follow()
        return [side for side, names in zip(SIDES, (pins, files), strict=True) if names]

    def branches(self, *where):
        names = self.git("twin", "for-each-ref", "--format=%(refname:short)", *where).stdout
        return [name for name in names.split() if name not in ("origin", "origin/HEAD")]

    def any_branch(self):
        return self.random.choice(self.branches("refs/heads", "refs/remotes"))

    def any_commit(self, branch):
        """Names a recent commit with one parent, in a way that fits both sides."""
        lines = self.git("twin", "rev-list", "--first-parent", "--parents", "-4", branch).stdout
        steps = [i for i, line in enumerate(lines.splitlines()) if len(line.split()) == 2]
        return f"{branch}~{self.random.choice(steps)}" if steps else None

    # ---- The operations. Each one leaves the work trees clean. ----

    def commit(self):
        self.edit()
        self.record()

    def branch(self):
        self.both("switch", "--no-track", "-c", f"topic{self.run.count}", self.any_branch())
        self.follow()
        self.commit()

    def switch(self):
        """A file that is not pushed yet comes along."""
        path = self.random.choice(PATHS)
        self.write(f"{path}/new{self.run.count}", f"carried {self.run.count}\n")
        self.alike("switch", self.random.choice(self.branches("refs/heads")))
        self.follow()
        self.meshnode("push", path)
        self.both("add", "-A")
        self.record()

    def merge(self, *words):
        self.both(*words or ("merge", "--no-edit", self.any_branch()), check=False)
        self.record(self.settle())

    def pull(self):
        self.both("fetch")
        theirs = self.random.choice(self.branches("refs/remotes")).removeprefix("origin/")
        self.merge("pull", "--no-rebase", "--no-edit", "origin", theirs)

    def push(self):
        self.alike("push", "origin", "HEAD")

    def rebase(self):
        """A break after each commit keeps both sides in step."""
        self.both("rebase", "-i", "--empty=keep", "--reapply-cherry-picks", self.any_branch(),
                  check=False)
        while self.git("twin", "symbolic-ref", "HEAD", check=False).returncode != 0:
            stopped = self.settle()
            self.record(stopped)
            for side in stopped:
                self.git(side, "rebase", "--continue")
            self.both("rebase", "--continue", check=False)
        self.follow()

    def apply(self, verb, commit):
        """Git stops at a result without changes, which is committed all the same."""
        if commit is not None:
            outcomes = self.both(verb, "--no-edit", commit, check=False)
            self.settle()
            self.record([side for side, done in zip(SIDES, outcomes, strict=True)
                         if done.returncode != 0])

    def revert(self):
        self.apply("revert", self.any_commit("HEAD"))

    def cherry_pick(self):
        self.apply("cherry-pick", self.any_commit(self.any_branch()))

    def stash(self):
        self.edit()
        self.both("stash")
        self.follow()
        self.random.choice((self.commit, self.switch, self.pull))()
        self.both("stash", "apply", check=False)
        self.settle()
        self.both("stash", "drop")
        self.record()

    def reset(self):
        self.both("reset", "--hard", self.any_branch())
        self.follow()

    def worktree(self):
        added, start = Checkout(self.run, self.user, f"-{self.run.count}"), self.any_branch()
        for side in SIDES:
            self.git(side, "worktree", "add", "--no-track", "-b", f"tree{added.suffix}",
                     f"../{side}{added.suffix}", start)
        added.follow()
        added.commit()
        self.run.checkouts.append(added)


OPERATIONS = (*[Checkout.commit, Checkout.pull, Checkout.push, Checkout.merge] * 2, Checkout.branch,
              Checkout.switch, Checkout.rebase, Checkout.revert, Checkout.cherry_pick,
              Checkout.stash, Checkout.reset, Checkout.worktree)


class Run:
    def __init__(self, checks, place, is_installed):
        self.random, self.is_installed = random.Random(SEED + is_installed), is_installed
        self.count, self.conflicts, self.log = 0, 0, []
        users = [User(checks, place, name) for name in ("ada", "ben", "cy")]
        self.checkouts = [Checkout(self, user) for user in users]
        first = self.checkouts[0]
        for user in users:
            user.write(".gitconfig", CONFIG)
        for side in SIDES:
            users[0].git("init", "--bare", place.path(f"{side}.git"), cwd=".")
            users[0].git("clone", place.path(f"{side}.git"), side, cwd=".")
        for path in PATHS:
            for name in ("kept", *FILES[::2]):
                first.write(f"{path}/{name}", f"{path} {name}\n")
        first.meshnode("project", "create", "--to", place.path("storage"))
        first.meshnode("push", *PATHS)
        ticket = first.meshnode("share", "--write").out.split()[2]
        first.both("add", "-A")
        first.record()
        first.push()
        for checkout in self.checkouts:
            for side in SIDES if checkout is not first else ():
                checkout.user.git("clone", place.path(f"{side}.git"), side, cwd=".")
            if checkout is not first:
                checkout.meshnode("clone", ticket)
            checkout.compare()
            if is_installed:
                checkout.meshnode("git", "install")
            checkout.commit()
            checkout.both("push", "origin", f"HEAD:refs/heads/{checkout.user.home.name}")

    def play(self):
        """Every operation occurs once before any is repeated."""
        for step in range(STEPS):
            if step % len(OPERATIONS) == 0:
                order = self.random.sample(OPERATIONS, len(OPERATIONS))
            self.log.append(f"---- step {step}: {order[-1].__name__}")
            order.pop()(self.random.choice(self.checkouts))

    def prune(self):
        """The owner has not fetched the latest branches, and must spare them too."""
        first = self.checkouts[0]
        for path in PATHS:
            first.meshnode("prune", path, "--keep", "0", "--grace", "0", "--yes")
        first.both("fetch")
        for name in first.branches("refs/heads", "refs/remotes"):
            first.both("switch", "--detach", name)
            first.follow()


def test(checks):
    for mode in sys.argv[1:] or ("plain", "installed"):
        with Place("git-twin") as place:
            run = Run(checks, place, mode == "installed")
            try:
                run.play()
                run.prune()
            except AssertionError:
                print(*run.log[-40:], f"{mode}, MESHSYNC_SEED={SEED}", sep="\n")
                raise
            checks.that(run.conflicts > 0, f"{mode}: some files have conflicted")


if __name__ == "__main__":
    main(test)
