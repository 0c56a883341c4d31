#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Lists the releases, extracts them from this repository's history, and builds each one once.
Exits with 77 in a source archive or shallow clone that lacks the release.
usage: releases.py RELEASE"""

import contextlib
import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NoReturn

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.path.abspath(os.environ.get("MESHSYNC_BUILD", os.path.join(ROOT, "build")))
COMMITS = {
    "0.1": "7d4a9909e3017d048ca9f21c94d3b0c328377ab2",
    "0.2": "777aeb0f46683e0f9350772394e807b81cf233c1",
    "0.3": "8f7e92b85ebdcd52bbc179df2ef406190eb91874",
    "0.4": "2d4a10529dd268fc7bdc28e2550aec714e738f3d",
    "0.5": "979f8d649f321f5c0ec39da0e15a657104ef33ca",
}
# The oldest release that syncs with the current one. It also syncs with all earlier ones, so a node
# of this release brings their changes to a current node.
BRIDGE = "0.5"
SKIPPED_CODE = 77


def missing(release: str, why: str, code: int) -> NoReturn:
    print(f"release {release} (commit {COMMITS[release][:7]}) is missing {why}")
    sys.exit(code)


def from_history(release: str, *words: str) -> bytes:
    """The output of a git command that needs the release's commit."""
    def git(*arguments: str) -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(["git", "-C", ROOT, *arguments], capture_output=True, check=False)

    # Without this check, git would use a repository in which the archive was unpacked.
    if not os.path.exists(os.path.join(ROOT, ".git")):
        missing(release, "from a source archive; use 'git clone' to get it", SKIPPED_CODE)
    done = git(*words)
    if done.returncode == 0:
        return done.stdout
    if git("cat-file", "-e", COMMITS[release]).returncode == 0:
        sys.exit(done.stderr.decode())
    if git("rev-parse", "--is-shallow-repository").stdout.strip() == b"true":
        missing(release, "from this shallow clone; run 'git fetch --unshallow'", SKIPPED_CODE)
    print(done.stderr.decode(), end="")
    missing(release, "although this clone is not shallow; fetch the project's main branch", 1)


@contextlib.contextmanager
def locked(path: str) -> Iterator[None]:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path + ".lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def source_tree(release: str) -> str:
    """The directory with the release's files."""
    tree = os.path.join(BUILD, "releases", release)
    with locked(tree):
        if not os.path.isdir(tree):
            archive = from_history(release, "archive", COMMITS[release])
            staging = tree + ".partial"  # An interrupted run must not leave half a tree.
            os.makedirs(staging, exist_ok=True)
            subprocess.run(["tar", "-x", "-C", staging], input=archive, check=True)
            os.rename(staging, tree)
    return tree


def built(release: str, *more: str) -> str:
    """The release's build directory, with `more` targets. It is not optimized, to save time."""
    tree = source_tree(release)
    build = os.path.join(tree, "build")
    targets = ["meshnode"] + (["python"] if os.path.isdir(f"{tree}/bindings/python") else [])
    targets += more
    stamp = Path(build, "-".join(["built", *map(os.path.basename, targets)]))
    with locked(build):
        if not stamp.exists():
            compiler = os.environ.get("CC", "cc")
            if shutil.which("ccache") and "ccache" not in compiler:
                compiler = "ccache " + compiler
            # The settings of a calling make are meant for the current tree.
            subprocess.run(["make", "-s", "-C", tree, f"CC={compiler}", "CFLAGS=-O0 -w", "WERROR=0",
                            "O=build", "FLAVOUR=plain", "HTTP=1", f"PYTHON={sys.executable}",
                            *targets], env={**os.environ, "MAKEFLAGS": ""}, check=True,
                           stdout=subprocess.DEVNULL)
            stamp.touch()
    return build


def meshnode(release: str) -> str:
    """The release's own binary."""
    return os.path.join(built(release), "meshnode")


def python_package(release: str) -> str:
    """The directory with the release's own Python package, for PYTHONPATH."""
    return os.path.join(built(release), "python")


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1] not in COMMITS:
        sys.exit(f"usage: releases.py {'|'.join(COMMITS)}")
    print(f"release {sys.argv[1]} is built in {built(sys.argv[1])}")
