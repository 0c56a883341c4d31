#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a directory that was moved, restored or added again undoes nobody's changes."""

import os
import shutil
import subprocess
from pathlib import Path

import support
from folder_steps import sync_rest


class Pair:
    def __init__(self, checks, place):
        self.checks = checks
        self.first, self.second = place.node("first"), place.node("second")
        self.here, self.there = Path(place.path("a/data")), Path(place.path("b/data"))
        self.seconds = 1000
        self.first.run("space", "create", "lab")
        self.first.start()
        self.second.run("space", "join", self.first.run("space", "invite", "lab").out.strip())
        self.second.start()
        self.first.run("folder", "add", "lab", self.here)
        self.second.run("folder", "add", "lab", self.there)

    def write(self, path, text):
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"{text}\n" * 100)
        self.seconds += 10
        os.utime(path, (self.seconds, self.seconds))

    def send(self, source, target):
        status = sync_rest(source, "lab")
        target.run("wait", "lab", "--version", status["version"])
        return status["folders"][0]

    def expect(self, what, files, outdated=None):
        self.send(self.first, self.second)
        status = self.send(self.second, self.first)
        self.send(self.first, self.second)
        for root, wanted in ((self.here, files), (self.there, {**files, **(outdated or {})})):
            found = {str(path.relative_to(root)): path.read_text().split()[0]
                     for path in root.rglob("*")
                     if ".meshsync" not in path.parts and path.is_file()}
            self.checks.equal(found, wanted, what)
        self.checks.equal([item["path"] for item in status["items"]], sorted(outdated or {}), what)


def added_again(pair):
    for name in ("x", "d/gone", "back"):
        pair.write(pair.here / name, "1")
    pair.expect("the first files", {"x": "1", "d/gone": "1", "back": "1"})
    pair.second.run("folder", "remove", "lab")
    pair.write(pair.here / "x", "2")
    shutil.rmtree(pair.here / "d")
    (pair.here / "back").unlink()
    pair.send(pair.first, pair.second)
    pair.second.run("folder", "add", "lab", pair.there)
    for what in ("old files are not committed", "nor by a later scan"):
        pair.expect(what, {"x": "2"}, {"d/gone": "1", "back": "1"})
    shutil.rmtree(pair.there / "d")
    (pair.there / "back").touch()
    pair.expect("the user decides", {"x": "2", "back": "1"})
    (pair.there / "back").rename(pair.there / "../trash")
    pair.expect("a file in the trash", {"x": "2"})
    (pair.there / "../trash").rename(pair.there / "back")
    pair.expect("a file that returns from the trash", {"x": "2", "back": "1"})
    (pair.there / "back").unlink()


def restored(pair):
    backup = pair.there.with_name("backup")
    pair.expect("before the backup", {"x": "2"})
    shutil.copytree(pair.there, backup)
    pair.write(pair.here / "x", "3")
    pair.write(pair.there / "y", "4")
    pair.expect("after the backup", {"x": "3", "y": "4"})
    pair.second.kill()
    shutil.rmtree(pair.there)
    backup.rename(pair.there)
    pair.second.start()
    pair.expect("an older copy is brought up to date", {"x": "3", "y": "4"})


def moved(pair):
    old = pair.there
    pair.there = old.rename(old.with_name("moved"))
    result = pair.second.run("folder", "add", "lab", old)
    pair.checks.that("paused" in result.err, "adding a missing directory warns", result)
    result = pair.second.run("folder", "add", "lab", pair.there)
    pair.checks.that(result.code == 5 and '"data"' in result.err, "its collection is named", result)
    pair.write(pair.there / "x", "5")
    (pair.there / "y").unlink()
    pair.second.run("folder", "add", "lab", pair.there, "--collection", "data")
    pair.expect("a moved folder keeps its state", {"x": "5"})


def renamed(pair):
    for number in range(300):
        (pair.here / "many").mkdir(exist_ok=True)
        (pair.here / f"many/{number}").write_text(f"{number % 200}\n" * (1 + number % 2 * 99))
    pair.send(pair.first, pair.second)
    (pair.here / "many").rename(pair.here / "renamed")
    pair.send(pair.first, pair.second)
    pair.send(pair.second, pair.first)
    log = Path(pair.second.log)
    pair.checks.that("delete guard" not in log.read_text(), "a rename raises no alarm")
    (pair.here / "renamed").rename(pair.here / "../deleted")
    pair.send(pair.first, pair.second)
    pair.first.run("folder", "approve", "lab")
    pair.checks.that(support.until(lambda: "delete guard" in log.read_text(), 30),
                     "a deletion does")


def unusable_patterns(pair):
    (pair.here / ".meshignore").write_text("secret\n", encoding="utf-16")
    result = pair.first.run("folder", "sync", "lab", "--timeout", "1")
    pair.checks.that(result.code == 1, "patterns in UTF-16 stop the folder", result)
    pair.checks.that(
        support.until(lambda: "UTF-16" in pair.first.run("folder", "status", "lab").out, 30, 0.3),
        "the status says why")
    (pair.here / ".meshignore").unlink()


def one_file_is_stuck(pair):
    pair.second.run("content", "want", "lab", "ask")
    pair.write(pair.here / "stuck", "6")
    (pair.here / "tiny").write_text("7")
    pair.send(pair.first, pair.second)
    pair.first.kill()
    for name, seconds, code in (("stuck", "0.3", 1), ("tiny", "20", 0)):
        result = pair.second.run("folder", "get", "lab", name, "--timeout", seconds)
        pair.checks.equal((result.code, (pair.there / name).exists()), (code, code == 0),
                          "a command waits only for its own files")
    status = pair.second.run("folder", "status", "lab")
    pair.checks.that("peer" in status.out and "connected" in status.out, "the cause", status)


def kept_state(checks, place):
    """A node of 0.3 that ignores *.tmp, has released one file, and has replaced another."""
    archive = Path(support.ROOT, "tests/vectors/folders-1.tar.gz")
    subprocess.run(["tar", "-xzf", archive, "-C", place.folder], check=True)
    node, data = place.node("kept/node"), Path(place.path("kept/data"))
    status, = node.json("folder", "status", "s", "--list", "old").one()["folders"]
    checks.equal((status["files"], [item["path"] for item in status["items"]]), (4, ["replaced"]),
                 "a kept folder state opens")
    (data / "deleted").unlink()
    (data / "d/edited").write_text("edited")
    node.run("folder", "add", "s", data, "--ignore", "*.tmp")
    status, = sync_rest(node, "s")["folders"]
    checks.equal((status["files"], status["items"]), (3, []), "its records prevent conflicts")
    checks.equal([row["key"] for row in node.json("scan", "s", "data").lines()],
                 ["d/edited", "empty", "link", "released", "replaced"], "and explain missing files")
    node.run("folder", "get", "s")
    checks.equal((data / "released").read_text().split()[-1], "100", "a released file returns")


def offline_archives(checks, place):
    source, target, copy = (place.node(name) for name in ("source", "target", "copy"))
    here, there = Path(place.path("source-data")), Path(place.path("target-data"))
    source.run("space", "create", "s")
    target.run("space", "join", source.run("space", "invite", "s").out.strip())
    source.run("folder", "add", "s", here, "--collection", "data")
    for number in range(3):
        (here / "file").write_text(str(number) * 1000)
        source.run("bundle", "create", "s", place.path(f"{number}.bundle"), "--content")
        result = target.run("bundle", "apply", place.path(f"{number}.bundle"))
        if number == 0:
            target.run("folder", "add", "s", there, "--collection", "data", "--receive-only")
        else:
            checks.that((there / "file").read_text() == str(number) * 1000,
                        "a bundle carries the saved file into the other folder", result)
    (here / "file").write_text("last" * 1000)
    source.run("backup", place.path("offline.backup"), "--content")
    copy.run("restore", place.path("offline.backup"))
    copy.run("get", "s", "data", "file", "--file", place.path("restored"))
    checks.equal(Path(place.path("restored")).read_text(), "last" * 1000, "so does a backup")


def test(checks):
    with support.Place("folder-copies") as place:
        pair = Pair(checks, place)
        for case in (added_again, restored, moved, renamed, unusable_patterns, one_file_is_stuck):
            case(pair)
        kept_state(checks, place)
        offline_archives(checks, place)


if __name__ == "__main__":
    support.main(test)
