#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests marker files, --work-dir, rebuilt directories and FUSE mounts. Arguments select cases."""

import glob
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from sharers import Machine
from support import ROOT, Checks, Place, main, until

SECONDS = 60
KEPT_S = 1798864560  # An hour after the kept store's old version, which lasts for a week.
SECRET = b"the text of an old version "


def tool(*words: object) -> str:
    return subprocess.run(list(map(str, words)), check=True, capture_output=True, text=True).stdout


def old_versions(machine: Machine) -> list[bytes]:
    """Gets each old version under its portable name, and reads it."""
    found = []
    listing = machine.must("folder", "status", "data", "--list", "old").out
    for name in re.findall(r"/old/[0-9a-f]{16}", listing):
        line = machine.must("folder", "get", "data", ".meshsync" + name).out.splitlines()[0]
        path = Path(line) if line[0] == "/" else machine.home / ("data/.meshsync" + name)
        found.append(os.readlink(bytes(path)) if path.is_symlink() else path.read_bytes())
    return sorted(found)


def keys(machine: Machine, *names: str) -> list[str]:
    return [name for name in names if machine.run("get", "data", "data", name).code == 0]


def has_secret(*directories: Path) -> bool:
    return any(SECRET in path.read_bytes() for top in directories for path in top.rglob("*")
               if path.is_file() and path.stat().st_size < 1 << 26)


def old_files(checks: Checks, place: Place, *options: str) -> None:
    a, b = Machine(place, "a"), Machine(place, "b")
    if "--encrypt" in options:
        b.write("meshsync.secret", os.urandom(32))
        (b.home / "meshsync.secret").chmod(0o600)
        b.env["CREDENTIALS_DIRECTORY"] = str(b.home)
    files = {"dog/tiny": b"tiny", "dog/empty": b"", "dog/small": os.urandom(900),
             "cat/large": os.urandom(300_000), "cat/secret": SECRET * 40}
    for name, data in files.items():
        a.write("data/" + name, data)
    (a.home / "data/dog/link").symlink_to("tiny")
    _, ticket = a.serve("data")
    tool("git", "init", b.home)
    checks.that("info/exclude" in b.must("clone", ticket, "data", *options).err, "Git is named")
    checks.that(".meshsync" not in tool("git", "-C", b.home, "status", "-uall"), "and ignores it")
    for machine in a, b:
        checks.equal(sorted(os.listdir(machine.home / "data")), [".meshsync", "cat", "dog"], "tree")
        checks.equal((machine.home / "data/.meshsync").stat().st_mode, 0o100644, "a public file")
    shutil.rmtree(a.home / "data/dog")
    a.write("data/cat/large", "new")
    a.write("data/cat/secret", "new too")
    a.must("folder", "sync", "data")
    b.must("clone", ticket, "data")
    checks.equal(sorted(os.listdir(b.home / "data")), [".meshsync", "cat"], f"update {options}")
    work = Path(options[1]) if "--work-dir" in options else b.home / "meshnode-data"
    checks.equal(has_secret(work), "--encrypt" not in options, "old files are outside the folder")
    checks.equal(old_versions(b), sorted([*files.values(), b"tiny"]), f"versions {options}")
    a.run("erase", "data", "data", "cat/secret", "--why", "test")
    b.must("clone", ticket, "data")
    checks.that(not has_secret(work, b.home), f"an erasure reaches them {options}")
    del files["cat/secret"]
    for name in "first", "second/nested":
        b.must("folder", "add", "data", "data", "--work-dir", name)
    checks.equal(sorted(os.listdir(b.home / "data")), [".meshsync", "cat"], "converted again")
    checks.equal(list(work.glob("work-*")), [], "the first working directory is gone")
    checks.equal(old_versions(b), sorted([*files.values(), b"tiny"]), f"moved {options}")
    checks.equal(len(list(b.home.glob("second/nested/*/old/*"))), 5, "the old files follow")
    checks.that("inside" in b.run("folder", "add", "data", "data", "--work-dir", "data/x").err,
                "a working directory is never synced")
    b.must("folder", "remove", "data")
    checks.equal([os.listdir(b.home / name) for name in ("data", "first", "second/nested")],
                 [["cat"], [], []], "removing leaves only the files")


def encrypted(checks: Checks, place: Place) -> None:
    old_files(checks, place, "--encrypt", "--cost", "minimal")


def other_mount(checks: Checks, place: Place) -> None:
    with tempfile.TemporaryDirectory(dir="/dev/shm") as work:
        old_files(checks, place, "--work-dir", work)


def rebuilds(checks: Checks, place: Place) -> None:
    a = Machine(place, "a")
    data = a.home / "data"
    a.write("data/1", "one")
    a.serve("data")
    shutil.copytree(data, a.home / "backup", ignore=shutil.ignore_patterns(".meshsync"))
    a.write("source/2", "two")
    os.utime(a.home / "source/2", (1e9, 1e9))
    tool("rsync", "-a", "--delete", f"{a.home}/source/", data)
    checks.that(until(lambda: keys(a, "1", "2") == ["2"], SECONDS, 1), "rsync --delete")
    shutil.rmtree(data)
    data.mkdir()
    checks.that("mount its disk" in a.run("folder", "sync", "data").err, "an empty one waits")
    a.write("data/3", "three")
    checks.that(until(lambda: keys(a, "2", "3") == ["3"], SECONDS, 2), "a rebuild resumes")
    shutil.rmtree(data)
    (a.home / "backup").rename(data)
    checks.equal(a.run("folder", "sync", "data").code, 1, "its outdated file is held")
    checks.equal(keys(a, "1", "3"), ["3"], "a backup undoes nothing")
    shutil.rmtree(data)
    a.must("folder", "restore", "data")
    checks.equal(a.tree("data"), {"3": b"three"}, "a deleted directory is restored")
    shutil.rmtree(data)
    data.mkdir()
    a.must("folder", "approve", "data")
    checks.equal(keys(a, "3"), [], "or its deletion is approved")
    tool("git", "init", data)
    checks.that(until(lambda: not tool("git", "-C", data, "status", "-s"), SECONDS, 0.5),
                "a later repository ignores the marker")


def sync_holding(a: Machine) -> None:
    done = a.run("folder", "sync", "data")
    assert done.code == 1 and "private are held (1)" in done.err, done


def private_files(checks: Checks, place: Place) -> None:
    a = Machine(place, "a")
    a.write("data/.meshignore", "key\n")
    a.write("data/key", "private")
    a.must("space", "create", "data")
    a.must("folder", "add", "data", "data", "--work-dir", "work")
    a.must("folder", "sync", "data")
    (a.home / "data/.meshignore").unlink()
    for lost in ["work/*"], ["work/*"], ["meshnode-data/content"], ["work/*", "*/content"]:
        for path in [path for pattern in lost for path in a.home.glob(pattern)]:
            shutil.rmtree(path)
        a.write("data/key", f"private without {lost}")
        sync_holding(a)
        checks.equal(keys(a, "key"), [], f"a file stays private without {lost}")
    shutil.rmtree(a.home / "work")
    checks.that("--work-dir" in a.run("folder", "sync", "data").err, "a lost one is reported")
    a.must("folder", "add", "data", "data", "--work-dir", "other")
    a.write("data/new", "public")
    sync_holding(a)
    checks.equal(keys(a, "key", "new"), ["new"], "later files sync")


def kept_store(checks: Checks, place: Place) -> None:
    a = Machine(place, "a")
    tool("tar", "-xpf", Path(ROOT, "tests/vectors/folders-marker-1.tar.xz"), "-C", a.home)
    today = a.env
    a.env = {**today, "LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
             "FAKETIME": f"{KEPT_S - time.time():+.0f}", "FAKETIME_DONT_FAKE_MONOTONIC": "1",
             "FAKETIME_FORCE_MONOTONIC_FIX": "0"}
    a.must("folder", "add", "data", "data")
    checks.equal(old_versions(a), [b"first"], "the kept old version")
    a.env = today  # The file system dates the following edits.
    a.write("data/key", "edited")
    (a.home / "data/file").unlink()
    sync_holding(a)
    checks.equal(keys(a, "key", "file", "other"), ["other"], "the kept mark, serial and records")
    a.must("folder", "add", "data", "data", "--work-dir", "work")
    sync_holding(a)
    checks.equal(keys(a, "key"), [], "conversions keep the mark")


def fuse(checks: Checks, place: Place) -> None:
    a = Machine(place, "a")
    a.write("server/1", "one")
    a.write("data/beneath", "the mount")
    mount = ["bindfs", "--no-allow-other", a.home / "server", a.home / "data"]
    if all(subprocess.run([*mount, *more], check=False, capture_output=True).returncode != 0
           for more in ([], ["-o", "nonempty"])):
        print("SKIP: FUSE cannot mount here")
        return
    try:
        a.serve("data")
        a.write("server/2", "from another machine")
        checks.that(until(lambda: keys(a, "2"), SECONDS, 1), "the mount is polled")
    finally:
        tool("fusermount3", "-uz", a.home / "data")
    for words in ("folder", "sync", "data"), ("share", "data"):
        checks.that("mount its disk" in a.run(*words).err, "a missing disk is no rebuild")
    checks.equal(keys(a, "1", "2", "beneath"), ["1", "2"], "and changes nothing")


def test(checks: Checks) -> None:
    def run(name: str) -> None:
        with Place("layout") as place:
            globals()[name](checks, place)

    cases = rebuilds, fuse, old_files, encrypted, other_mount, private_files, kept_store
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(run, sys.argv[1:] or [case.__name__ for case in cases]))


if __name__ == "__main__":
    main(test)
