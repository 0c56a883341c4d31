#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a missing release is skipped in a source archive and a shallow clone, even in CI, and
is a failure in a full clone. Also tests that concurrent callers build a release once."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import Checks, Place  # noqa: E402

ENVIRONMENT = {"PATH": os.environ["PATH"], "CI": "true"}
MAKEFILE = "meshnode:\n\tmkdir -p build && echo built >>build/meshnode\n"


def git(folder: Path, *words: str) -> str:
    return subprocess.check_output(
        ["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *words], cwd=folder,
        env=ENVIRONMENT, text=True).strip()


def prepare(root: Path, commit: str) -> set[tuple[int, str]]:
    """The exit codes and last lines of three concurrent runs, if `commit` is release 0.1."""
    script = root / "tests/compat/releases.py"
    script.parent.mkdir(parents=True, exist_ok=True)
    script.write_text(Path(releases.__file__).read_text().replace(releases.COMMITS["0.1"], commit))

    def run(_: int) -> tuple[int, str]:
        done = subprocess.run([sys.executable, script, "0.1"], env=ENVIRONMENT, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        return done.returncode, done.stdout.splitlines()[-1]

    with ThreadPoolExecutor(3) as pool:
        return set(pool.map(run, range(3)))


def test(checks: Checks) -> None:
    def expect(root: Path, commit: str, wanted: int, text: str) -> None:
        for code, line in prepare(root, commit):
            checks.that(code == wanted and "release 0.1" in line and text in line, root.name, line)

    with Place("history") as place:
        top = Path(place.folder)
        full, shallow = top / "full", top / "shallow"
        git(top, "init", "-q", "full")
        (full / "Makefile").write_text(MAKEFILE)
        git(full, "add", ".")
        for message in ("Release", "Continue"):
            git(full, "commit", "-q", "--allow-empty", "-m", message)
        commit = git(full, "rev-parse", "HEAD~")
        git(top, "clone", "-q", "--depth", "1", full.as_uri(), "shallow")

        expect(top / "archive", commit, 77, "git clone")
        expect(full / "vendored", commit, 77, "git clone")
        expect(full, "1" * 40, 1, "not shallow")
        expect(shallow, commit, 77, "git fetch --unshallow")
        git(shallow, "fetch", "-q", "--unshallow")
        expect(shallow, commit, 0, "is built")
        checks.equal((shallow / "build/releases/0.1/build/meshnode").read_text(), "built\n", "once")


if __name__ == "__main__":
    results = Checks()
    test(results)
    sys.exit(results.end())
