#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that ordinary tools work in a folder that two running nodes sync by themselves."""

import os
import random
import shutil
import subprocess
import time
from pathlib import Path

import support

SECONDS = 40  # Less than the interval at which a folder retries its problems anyway.
NAMES = ("数据/模型.txt", "данные/отчёт", "بيانات/ملف", "דוח", "डेटा", "ข้อมูล", "한국어", "🙂/🧪",
         "caf\u00e9", "cafe\u0301", "new\nline", " space ", "-rf", "back\\slash", "*?[",
         "latin\udce9")


def tree(root):
    """Maps each path to what is synced of it. Returns None if a file vanishes meanwhile."""
    found = {}
    try:
        for parent, directories, files in os.walk(root):
            directories[:] = set(directories) - {".meshsync", ".git"}
            for path in (Path(parent, name) for name in directories + files):
                found[str(path.relative_to(root))] = (
                    os.readlink(path) if path.is_symlink() else "directory" if path.is_dir()
                    else (path.read_bytes(), path.stat().st_mode & 0o100))
    except OSError:
        return None
    return found


class Pair:
    def __init__(self, checks, place):
        self.checks = checks
        self.nodes = place.node("first"), place.node("second")
        self.here, self.there = Path(place.path("a/data")), Path(place.path("b/data"))
        first, second = self.nodes
        first.run("space", "create", "lab")
        first.start()
        second.run("space", "join", first.run("space", "invite", "lab").out.strip())
        second.start()
        for node, directory in zip(self.nodes, (self.here, self.there)):
            directory.mkdir(parents=True)
            added = node.run("folder", "add", "lab", directory)
            checks.that(added.code == 0, "a folder is added", added)

    def arrives(self, what):
        wanted = tree(self.here)
        support.until(lambda: tree(self.there) == wanted, SECONDS, 0.3)
        for root in (self.there, self.here):
            differing = (tree(root) or {}).items() ^ wanted.items()
            self.checks.equal(sorted(path for path, _ in differing)[:10], [], what)

    def tool(self, *words):
        environment = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
        return subprocess.run(words, cwd=self.here, env=environment, check=True, timeout=SECONDS,
                              stdout=subprocess.PIPE).stdout

    def git(self, *words):
        return self.tool("git", "-c", "user.name=T", "-c", "user.email=t@example.org", *words)


def editors(pair):
    """One editor renames a new file over the old one. Another first renames the old one away."""
    notes, backup = pair.here / "notes.txt", pair.here / "notes.txt~"
    notes.write_text("draft\n" * 1000)
    pair.arrives("a new file")
    pair.tool("sed", "-i", "s/draft/final/", notes)
    pair.arrives("a file that was saved by renaming")
    for number in range(3):
        notes.rename(backup)
        notes.write_text(f"{number}\n" * 1000)
        backup.unlink()
    pair.arrives("a file that was saved with a backup")


def download(pair):
    data = random.Random(1).randbytes(3 << 20)
    target = pair.there / "model.bin"
    sizes = set()
    with open(pair.here / target.name, "wb", buffering=0) as file:
        (pair.here / "meanwhile").write_text("other files do not wait")
        for at in range(0, len(data), 32768):
            file.write(data[at:at + 32768])
            time.sleep(2.5 if at == 1 << 20 else 0.01)
            sizes |= {target.stat().st_size} if target.exists() else set()
    pair.checks.that(not sizes, "a download in progress is not synced", sizes)
    pair.arrives("a finished download")


def archive_and_git(pair, place):
    archive = place.path("sources.tar")
    pair.tool("tar", "cf", archive, "-C", support.ROOT, "lib/data/replica", "lib/foundation/base",
              "include", "mk")
    (pair.here / ".meshignore").write_text(".git/\n")
    pair.tool("tar", "xf", archive)
    pair.arrives("an extracted source tree")

    pair.git("init", "-q", "-b", "one")
    pair.git("add", ".")
    pair.git("commit", "-qm", "one")
    pair.git("checkout", "-qb", "two")
    pair.git("mv", "lib", "source")
    shutil.rmtree(pair.here / "mk")
    (pair.here / "mk").symlink_to("source/base")
    (pair.here / "notes.txt").unlink()
    (pair.here / "notes.txt").mkdir()
    (pair.here / "notes.txt/run").touch(0o755)
    pair.tool("sed", "-i", "s/@since/@after/", *pair.here.glob("include/*/*.h"))
    pair.git("add", "-A")
    pair.git("commit", "-qm", "two")
    pair.arrives("a reorganized tree")
    for branch in ("one", "two"):
        pair.git("checkout", "-q", branch)
        if branch == "two":
            time.sleep(0.3)
            pair.nodes[1].kill()
            pair.nodes[1].start()
        pair.arrives(f"git checkout {branch}")
        pair.checks.equal(pair.git("status", "--porcelain"), b"", "git sees no change")
    pair.checks.that(not (pair.there / ".git").exists(), "an ignored directory stays local")


def accident(pair, place):
    before = tree(pair.here)
    (pair.here / "source").rename(place.path("trash"))
    pair.nodes[0].run("folder", "sync", "lab")
    time.sleep(3)  # No timer of the earlier work may start the fetches.
    pair.checks.that(tree(pair.there) == before, "a mass deletion is held")
    restored = pair.nodes[0].run("folder", "restore", "lab", seconds=SECONDS / 2)
    pair.checks.that(restored.code == 0 and tree(pair.here) == before, "files are restored")


def scripts(pair):
    pair.here, pair.there = pair.there, pair.here
    for name in NAMES:
        path = pair.here / os.fsdecode(name.encode("utf-8", "surrogateescape"))
        path.parent.mkdir(exist_ok=True)
        path.write_text(ascii(name) * 30)
    pair.arrives("names in many scripts, in the other direction")


def second_folder(pair, place):
    """The peer takes no files of another collection, which must not delay this folder."""
    (first, second), that = pair.nodes, pair.checks.that
    second.run("content", "want", "lab", "unwanted", "none")
    first.run("collection", "lab", "unwanted", "--type", "register")
    put = first.run("put", "lab", "unwanted", "a", "--content", "--file", os.path.abspath(__file__))
    that(put.code == 0, "a file in another collection", put)
    full, empty = Path(place.path("full")), place.path("empty")
    full.mkdir()
    (full / "a").write_bytes(random.Random(1).randbytes(2 << 20))
    for directory in full, empty:
        added = first.run("folder", "add", "lab", directory)
        that(("has no files yet" in added.err) == (directory == empty), "the name's warning", added)
    for how in "control socket", "client":
        if how == "client":
            os.unlink(os.path.join(first.folder, "control.sock"))
        synced = first.run("folder", "sync", "lab", full, "--peers", "1", seconds=SECONDS)
        that(synced.code == 0, f"--peers waits only for the folder ({how})", synced)
    released = first.run("folder", "release", "lab", "--collection", "full", "-v")
    that(released.code == 0 and "releasing" in released.err, "a release shows progress", released)
    first.run("folder", "add", "lab", place.path("unwanted"))
    first.run("folder", "sync", "lab")
    late = first.run("folder", "sync", "lab", "--peers", "1", "--timeout", "1")
    that(late.code != 0, "--peers waits for each folder", late)
    second.stop()
    Path(empty, "tiny").write_text("1")
    first.run("folder", "sync", "lab", empty)
    late = first.run("folder", "sync", "lab", empty, "--peers", "1", "--timeout", "1")
    that(late.code != 0, "--peers waits for a file that is part of its reference", late)


def test(checks):
    with support.Place("folder-use") as place:
        pair = Pair(checks, place)
        editors(pair)
        download(pair)
        archive_and_git(pair, place)
        accident(pair, place)
        scripts(pair)
        second_folder(pair, place)


if __name__ == "__main__":
    support.main(test)
