#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests a kept Git work tree, whose pin has a conflict that a pull has merged, and the kept cache
of a job. With --keep, this build writes them into tests/vectors instead.

Git's default branch is "trunk", and only the space says so. The mount and the clock are those of
kept_defaults.py.
usage: kept_git.py [--keep]"""

import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path
from unittest import mock

import releases
from kept_defaults import TOP, enter_own_mount
from kept_vectors import clock_of

sys.path.append(f"{releases.ROOT}/tests/e2e")
from support import Checks, Place, main
from working_copies import User, noise

KEPT = Path(releases.ROOT, "tests/vectors/git-merge-1.txz")
D = "p/d"
MERGED = {"a": b"1", "ours": b"2", "theirs": b"3"}
CACHED = {"large": noise(1, 256) * 160}


def user_in(checks: Checks, place: Place, name: str) -> User:
    user = User(checks, place, name)
    user.home = TOP / name
    user.home.mkdir(exist_ok=True)
    user.env["HOME"] = str(user.home)
    return user


def commit(ada: User, tree: dict[str, bytes], *words: str) -> str:
    ada.add(tree, D)
    version: str = ada.must("push", D, "--json", *words).one()["version"]
    ada.commit()
    return version


def switch(ada: User, *words: str) -> None:
    ada.git("checkout", *words)
    ada.must("pull", D)


def write_merge(ada: User) -> None:
    ada.git("init", "--template=", "-b", "trunk", "p", cwd=".")
    ids = {"first": commit(ada, {"a": b"1"})}
    for name, words in ("abandoned", ()), ("detached", ("--detach",)):
        switch(ada, "-b", name)
        ids[name] = commit(ada, {name: b"0"}, *words)
        switch(ada, "trunk")
        ada.git("branch", "-D", name)
    switch(ada, "-b", "side")
    ids["ours"] = commit(ada, {"ours": b"2"})
    switch(ada, "trunk")
    ids["theirs"] = commit(ada, {"theirs": b"3"})
    switch(ada, "side")
    ada.git("merge", "trunk", check=False)
    ada.pulls(MERGED, path=D)
    assert "<<<<<<<" in ada.text(f"{D}.mesh")
    assert list(ada.home.glob("p/.meshwork/*/merged"))
    for name, version in ids.items():
        ada.write(f"ids/{name}", version)


def check_merge(checks: Checks, ada: User) -> None:
    ids = {path.name: path.read_text() for path in (ada.home / "ids").iterdir()}
    pushed = ada.must("push", D, "--json").one()  # Without the file "merged", this is refused.
    ada.commit()
    checks.equal(pushed["versions"][0]["parents"], [ids["ours"], ids["theirs"]], "the parents")
    checks.equal(pushed["latest"], ids["theirs"], "only the recorded branch moves main")
    ada.pulls(MERGED, "--force", path=D)
    ada.git("checkout", "trunk")
    ada.git("merge", "side")
    checks.equal(ada.must("push", D, "--json").one()["latest"], pushed["version"], "and it does")
    ada.must("prune", D, "--keep", "0", "--grace", "0", "--yes")
    ada.pulls({"a": b"1", "detached": b"0"}, "--at", ids["detached"], path=D)
    ada.refuses("pruned", "--at", ids["abandoned"], path=D)  # Its flag leaves it to Git.


def write_cache(ben: User, job: User) -> None:
    ben.push(CACHED, "--to", ben.home / "disk")
    job.write("key", ben.must("share", "d", "--read-key", "ci").out.strip())
    job.write("d.mesh", ben.text("d.mesh"))
    as_job(job).must("pull", "d", "--fetch", "main")
    for path in ben.home.iterdir():
        if path.name != "disk":
            shutil.rmtree(path) if path.is_dir() else path.unlink()


def as_job(job: User) -> User:
    job.env |= {"MESHNODE_KEY": job.text("key"), "MESHNODE_CACHE": str(job.home / "cache")}
    return job


def check_cache(job: User) -> None:
    shutil.rmtree(next((TOP / "ben/disk").rglob("packs")))  # Only the cache has the file now.
    job.pulls(CACHED)


def keep(checks: Checks) -> None:
    with Place("git") as place:
        write_merge(user_in(checks, place, "ada"))
        write_cache(user_in(checks, place, "ben"), user_in(checks, place, "job"))
    with tarfile.open(KEPT, "w:xz") as archive:
        for path in sorted(TOP.iterdir()):
            archive.add(path, path.name)


def test(checks: Checks) -> None:
    subprocess.run(["tar", "-xpof", KEPT, "-C", TOP], check=True)
    with Place("git") as place, mock.patch.dict(os.environ, clock_of(KEPT, 0)):
        check_merge(checks, user_in(checks, place, "ada"))
        check_cache(as_job(user_in(checks, place, "job")))


if __name__ == "__main__":
    if "MESHSYNC_OWN_MOUNT" not in os.environ:
        enter_own_mount()
    main(keep if sys.argv[1:] == ["--keep"] else test)
