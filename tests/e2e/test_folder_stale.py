#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a stale directory undoes no deletion, edit or erasure, whatever history its node
lacks, and that folders resume over every route. Arguments select cases by name."""

import contextlib
import os
import shlex
import shutil
import socket
import sqlite3
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import support
from folder_steps import sync_rest

CURRENT = {"edited": "new", "same": "old"}
TICK_S = 0.03  # Exceeds the resolution of file times.


def do(node: support.Node, *words: object) -> support.Answer:
    answer = node.run(*words)
    assert answer.code == 0, (words, answer)
    return answer


def write(path: Path, text: str) -> None:
    time.sleep(TICK_S)
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"{text} {path.name}-data\n" * 50)


def tree(root: Path) -> dict[str, str]:
    return {path.name: path.read_text().split()[0] for path in root.iterdir() if path.is_file()}


def copy(source: object, target: object, flag: str = "-a") -> None:
    shutil.rmtree(str(target), ignore_errors=True)
    subprocess.run(["cp", flag, str(source), str(target)], check=True)


class Lab:
    """Node a has the current files in `here`. Node b and its directory `there` go stale."""

    def __init__(self, checks: support.Checks, place: support.Place, name: str) -> None:
        self.checks, self.place, self.name = checks, place, name
        self.a, self.b = place.node("a"), place.node("b")
        self.here, self.there, self.old, self.backup = (
            Path(place.path(name)) for name in ("here", "there", "old", "backup"))
        do(self.a, "space", "create", "s")
        for file in ("deleted", "edited", "erased", "same"):
            write(self.here / file, "old")
        do(self.a, "folder", "add", "s", self.here, "--collection", "f")

    def equal(self, got: object, wanted: object, what: str) -> None:
        self.checks.equal(got, wanted, f"{self.name}: {what}")

    def join(self, *options: str) -> None:
        do(self.b, "space", "join", do(self.a, "space", "invite", "s", *options).out.strip())

    def add(self, *options: str) -> None:
        do(self.b, "folder", "add", "s", self.there, "--collection", "f", *options)

    def begin(self) -> None:
        self.a.start()
        self.join()
        self.add()
        self.settle()
        write(self.here / "erased", "second")  # Leaves a version in b's .meshsync/old.
        self.settle()
        copy(self.there, self.old)

    def settle(self) -> Any:
        if self.b.process is None:
            self.b.start(peers=[self.a.address()])
        for source, target in ((self.a, self.b), (self.b, self.a)):
            status = sync_rest(source, "s")
            do(target, "wait", "s", "--version", status["version"])
        sync_rest(self.a, "s")
        return status["folders"][0]

    def move_on(self, compacts: bool) -> None:
        (self.here / "deleted").unlink()
        write(self.here / "edited", "new")
        do(self.a, "folder", "sync", "s")
        do(self.a, "erase", "s", "f", "erased")
        if self.b.process is not None:
            self.settle()
        if compacts:
            self.compact()

    def compact(self) -> None:
        for node in (self.a, self.b):
            if node.process is not None:
                do(node, "space", "compact", "s")

    def expect(self, what: str, held: str, **files: str) -> None:
        items = self.settle()["items"]
        self.equal(tree(self.here), {**CURRENT, **files}, what)
        self.equal([item["path"] for item in items if item["detail"].startswith("held")],
                   held.split(), f"{what}: the held files")

    def erasure_leaves(self) -> list[str]:
        """Finishes b's erasures, and returns the names of the files that they list."""
        answer = self.b.json("erase", "s")
        copies = answer.one()["copies"]
        self.equal((answer.code, answer.one()["held_by"]), (1, "copy") if copies else (0, None),
                   "only copies keep an erasure incomplete")
        return [Path(shlex.split(one["command"])[-1]).name for one in copies]

    def expect_no_trace(self) -> None:
        held = [item["path"] for item in sync_rest(self.b, "s")["folders"][0]["items"]
                if "erased" in item["detail"]]
        self.equal(self.erasure_leaves(), held, "files that are held as erased are listed copies")
        found = subprocess.run(["grep", "-rl", "erased-data", self.there, self.b.folder],
                               capture_output=True, text=True, check=False).stdout.splitlines()
        self.equal(set(found) - {str(self.there / "erased")}, set(), "copies of the erased file")

    def lose_node(self, event: str, *options: str) -> None:
        self.b.stop()
        if event == "restore":
            shutil.rmtree(self.b.folder)
            do(self.b, "restore", self.backup)
        elif event == "repair":
            os.truncate(Path(self.b.folder, "data.mdb"), 10000)
            do(self.b, "repair")
        else:
            do(self.b, "space", "leave", "s", "--erase", "--force")
        if event != "restore":
            self.join(*options)
        if event != "repair":
            self.add()


def old_directory(lab: Lab, compacts: bool) -> None:
    lab.begin()
    lab.move_on(compacts)
    for flag, has_state in (("-a", True), ("-r", True), ("-a", False), ("-r", False)):
        lab.b.stop()
        copy(lab.old, lab.there, flag)
        if not has_state:
            shutil.rmtree(lab.there / ".meshsync")
            do(lab.b, "folder", "remove", "s")
            lab.add()
        lab.expect(f"cp {flag}, state {has_state}",
                   "deleted edited erased" if compacts else "deleted erased")
        lab.expect_no_trace()
    copy(lab.old, lab.backup, "-r")
    shutil.copy(lab.there / ".meshsync/id", lab.backup / ".meshsync")
    lab.there.rename(lab.there.with_name("replaced"))
    lab.backup.rename(lab.there)
    lab.expect("under a running node", "deleted edited erased" if compacts else "deleted erased")


def old_node(lab: Lab, event: str) -> None:
    lab.begin()
    do(lab.b, "backup", lab.backup)
    lab.b.stop()
    lab.move_on(False)
    (lab.there / "erased").rename(lab.there / "renamed")
    write(lab.there / "offline", "new")
    lab.lose_node(event)
    lab.expect("only the new file is published", "deleted renamed", offline="new")


def running_job(lab: Lab, event: str, journal: str) -> None:
    """Files that stay open while the node loses its records continue their synced versions."""
    lab.begin()
    do(lab.b, "backup", lab.backup)
    (lab.there / "log").write_text("first\n" * 20000)
    lab.settle()
    with (contextlib.closing(sqlite3.connect(lab.there / "db")) as database,
          (lab.there / "log").open("ab", 0) as log, (lab.there / "edited").open("r+b", 0) as half):
        database.executescript(f"pragma journal_mode = {journal}; create table steps (step)")
        do(lab.b, "tag", "s", "before")
        lab.settle()
        half.write(b"new")
        lab.lose_node(event)
        lab.equal([item["path"] for item in lab.settle()["items"]], ["edited"], "unfinished files")
        lab.equal((lab.here / "edited").read_text()[:3], "old", "a half-written file of equal size")
        os.pwrite(half.fileno(), b"old", 0)
        half.close()
        log.write(b"second\n")
        database.executescript("insert into steps values (2)")
        (lab.there / "deleted").unlink()
        lab.equal(do(lab.b, "tag", "s", "after").err, "", "the tag's warnings")
        lab.settle()
        lab.equal({path.name for path in lab.here.glob("[!.]*")},
                  {"db", "edited", "erased", "log", "same"}, "no conflict copy or deleted file")
        lab.equal((lab.here / "log").read_text().split()[-1], "second", "the end of the log")
    with contextlib.closing(sqlite3.connect(lab.here / "db")) as received:
        lab.equal(received.execute("select step from steps").fetchall(), [(2,)], "the database")


def offline_work_after_compaction(lab: Lab) -> None:
    lab.begin()
    lab.move_on(True)
    lab.b.stop()
    write(lab.there / "offline", "new")
    lab.lose_node("repair")
    lab.expect("the directory dates its files", "", offline="new")
    write(lab.old.with_name("first") / "file", "1")
    do(lab.b, "folder", "add", "s", lab.old.with_name("first"))
    status = do(lab.b, "--json", "folder", "sync", "s", "--collection", "first").one()
    lab.equal(status["folders"][0]["files"], 1, "a first folder needs no approval")


def name_used_again(lab: Lab) -> None:
    lab.begin()
    lab.move_on(False)
    write(lab.backup, "new")
    do(lab.a, "erase", "s", "f", "deleted")
    lab.settle()
    lab.b.stop()
    lab.backup.rename(lab.there / "erased")
    lab.expect("an erasure of another key holds no new file", "", erased="new")


def copied_node(lab: Lab, with_directory: bool) -> None:
    lab.begin()
    lab.b.stop()
    copy(lab.b.folder, lab.backup)
    write(lab.here / "edited", "interim")
    write(lab.here / "interim", "1")
    lab.settle()
    lab.b.stop()
    (lab.here / "interim").unlink()
    lab.move_on(with_directory)
    copy(lab.backup, lab.b.folder)
    if with_directory:
        copy(lab.old, lab.there, "-r")
    lab.b.run("folder", "sync", "s")
    lab.expect("nothing returns", "" if with_directory else "deleted erased interim")
    lab.expect_no_trace()


def copied_before_first_pass(lab: Lab) -> None:
    lab.a.start()
    lab.join()
    do(lab.b, "sync", "--peer", lab.a.address())
    lab.add()
    copy(lab.b.folder, lab.backup)
    write(lab.here / "interim", "1")
    lab.settle()
    lab.b.stop()
    (lab.here / "interim").unlink()
    lab.move_on(False)
    copy(lab.backup, lab.b.folder)
    lab.b.run("folder", "sync", "s")
    lab.settle()
    lab.equal(tree(lab.here), CURRENT, "nothing returns")


def open_during_erasure(lab: Lab) -> None:
    lab.begin()
    path = lab.there / "erased"
    with path.open("r+b", 0) as file:
        file.write(path.read_bytes())
        lab.move_on(False)
        do(lab.b, "erase", "s")
    lab.checks.that(support.until(lambda: not path.exists(), 60), "the closed file is removed")
    lab.settle()
    lab.expect_no_trace()


def newcomer(lab: Lab) -> None:
    lab.a.start()
    for name in ("extra", "more"):
        write(lab.here / name, "old")
    do(lab.a, "folder", "sync", "s")
    copy(lab.here, lab.old)
    shutil.rmtree(lab.old / ".meshsync")
    for name in ("extra", "more"):
        (lab.here / name).unlink()
    lab.move_on(True)
    lab.join()
    copy(lab.old, lab.there, "-r")
    lab.add("--receive-only")
    held = "deleted edited erased extra more"
    lab.expect("added before the first sync", held)
    lab.equal("receive-only" in lab.b.run("folder", "approve", "s", "--publish").err, True,
              "a receive-only folder publishes nothing")
    lab.add("--reset")
    do(lab.b, "folder", "approve", "s")
    lab.b.kill()
    copy(lab.there, lab.old)
    copy(lab.old, lab.there, "-r")
    lab.expect("after plain approval, a kill and another copy", held)
    waited = lab.b.run("folder", "sync", "s", "--peers", "1")
    lab.equal(waited.code != 0, True, "a wait for peers fails")
    for text in (waited.err, lab.b.run("folder", "sync", "s").err, lab.b.run("doctor").out,
                 do(lab.b, "folder", "status", "s").out, Path(lab.b.log).read_text()):
        lab.checks.that("--publish" in text, "the remedy is named", text)
    (lab.there / "deleted").rename(lab.there / "moved")
    (lab.there / "edited").unlink()
    write(lab.there / "extra", "mine")
    lab.expect("renamed, deleted and edited", "erased more moved", extra="mine")
    lab.equal(tree(lab.there)["edited"], "new", "the current version arrives")
    lab.equal(do(lab.b, "--json", "folder", "approve", "s", "mo*", "--publish").one()["count"], 2,
              "a pattern selects held files")
    lab.expect("approved", "erased", extra="mine", more="old", moved="old")


def conflicts_and_erasure(lab: Lab) -> None:
    lab.begin()
    lab.b.stop()
    for name in ("erased", "same"):
        write(lab.there / name, "loser")
    do(lab.b, "folder", "sync", "s")
    for name in ("erased", "same"):
        write(lab.here / name, "winner")
    lab.equal(lab.settle()["conflicts"], 2, "both keys conflict")
    do(lab.b, "folder", "remove", "s")
    lab.b.stop()
    resolved, = lab.here.glob("same (*")
    resolved.unlink()
    lab.move_on(False)
    do(lab.b, "sync")
    lab.add()
    lab.settle()
    lab.expect_no_trace()
    lab.equal(sorted(tree(lab.here)), ["edited", "same"], "no conflict copy becomes a key")
    (lab.there / resolved.name).unlink()
    write(lab.there / "erased", "changed")
    do(lab.a, "erase", "s", "f", "deleted")
    lab.settle()
    lab.equal(lab.erasure_leaves(), ["erased"], "the held file is a listed copy")
    lab.expect("an erasure reaches a held file, and outlasts an edit", "erased", same="winner")
    (lab.there / "erased").unlink()
    lab.settle()
    shutil.copy2(lab.old / "deleted", lab.there)
    write(lab.there / "erased", "unrelated")
    lab.expect("erased names", "deleted", same="winner", erased="unrelated")


def outdated_peer(lab: Lab) -> None:
    lab.begin()
    do(lab.b, "backup", lab.backup)
    sleeper = lab.place.node("sleeper")
    do(sleeper, "space", "join", do(lab.a, "space", "invite", "s").out.strip())
    do(sleeper, "sync")
    for name in ("deleted", "edited", "erased"):
        write(lab.here / name, "interim")
    lab.settle()
    lab.b.stop()
    lab.move_on(False)
    lab.a.stop()
    write(lab.there / "offline", "new")
    lab.lose_node("restore")
    sleeper.start()
    lab.b.start(peers=[sleeper.address()])
    sync_rest(lab.b, "s")
    lab.a.start(peers=[lab.b.address()])
    lab.expect("a peer that has slept proves nothing", "deleted erased", offline="new")


def restored_with_marker_file(lab: Lab) -> None:
    """Adding the folder again rewrites the file that dates the directory's last sync."""
    layout = ("--work-dir", lab.place.path("work"))
    lab.a.start()
    lab.join()
    lab.add(*layout)
    third = lab.place.node("third")
    do(third, "space", "join", do(lab.a, "space", "invite", "s").out.strip())
    do(third, "sync")
    lab.settle()
    do(lab.b, "backup", lab.backup)
    lab.b.stop()
    write(lab.there / "unsent", "new")
    do(lab.b, "folder", "sync", "s")
    lab.move_on(False)
    write(lab.there / "offline", "new")
    lab.lose_node("restore")
    lab.expect("a file from after the last sync is new", "deleted erased unsent", offline="new")
    do(lab.b, "folder", "approve", "s", "--publish")
    lab.expect("publishing undoes no deletion", "deleted erased", offline="new", unsent="new")


def ignored_at_first(lab: Lab, compacts: bool) -> None:
    lab.begin()
    do(lab.b, "folder", "remove", "s")
    lab.add("--ignore", "*ed")
    lab.settle()
    lab.move_on(compacts)
    write(lab.there / "added", "new")
    lab.b.stop()
    lab.add("--reset", "--ignore", "other")
    lab.expect("no longer ignored", "deleted edited erased" if compacts else "deleted erased",
               added="new")


def renamed_while_asleep(lab: Lab, commits: bool) -> None:
    lab.begin()
    lab.b.stop()
    (lab.there / "erased").rename(lab.there / "renamed")
    lab.move_on(False)
    if commits:
        do(lab.b, "folder", "sync", "s")
    else:
        lab.there.rename(lab.backup)
        lab.b.run("sync")
        lab.backup.rename(lab.there)
    lab.settle()
    lab.equal(lab.erasure_leaves(), ["renamed"] * (1 + commits), "the file and its key are listed")
    lab.expect("the erasure follows the rename", "renamed")
    do(lab.b, "folder", "approve", "s", "renamed", "--publish")
    lab.settle()
    do(lab.a, "erase", "s", "f", "deleted")
    lab.expect("an approval lasts", "", renamed="second")


def edited_while_asleep(lab: Lab, commits: int) -> None:
    """By the clock, the edit follows the erasure. With 2, a committed file is edited again."""
    def append() -> None:
        time.sleep(TICK_S)
        with path.open("a") as file:
            file.write("more\n")

    path = lab.there / "erased"
    lab.begin()
    lab.b.stop()
    lab.move_on(False)
    append()
    if commits:
        lab.a.stop()
        do(lab.b, "folder", "sync", "s")
        do(lab.b, "bundle", "create", "s", lab.backup)
        do(lab.a, "bundle", "apply", lab.backup)
        status, = sync_rest(lab.a, "s")["folders"]
        lab.equal((tree(lab.here), status["problems"]), (CURRENT, 1), "the edit is not installed")
        lab.a.start()
    lab.there.rename(lab.old.with_name("away"))
    lab.b.run("sync", "--peer", lab.a.address())
    lab.old.with_name("away").rename(lab.there)
    if commits == 2:
        append()
    edit = path.read_text()
    lab.settle()
    lab.expect("the edit stays on its device", "erased")
    summary = lab.b.run("folder", "sync", "s").err
    lab.checks.that("their names" in summary and "Git" not in summary, "the remedy fits", summary)
    lab.equal(lab.a.run("erase", "s").code, min(commits, 1), "a committed edit is a listed copy")
    lab.equal(lab.erasure_leaves(), ["erased"] * (1 + min(commits, 1)), "and so is the held file")
    do(lab.a, "erase", "s", "f", "erased")
    lab.expect("also after another erasure", "erased")
    lab.expect_no_trace()
    do(lab.a, "erase", "s")
    lab.equal(subprocess.run(["grep", "-rl", "erased-data", lab.here, lab.a.folder],
                             capture_output=True, check=False).stdout, b"", "no trace elsewhere")
    lab.equal(path.read_text(), edit, "the only copy is safe")
    write(path, "cleaned")
    do(lab.b, "folder", "approve", "s", "erased", "--publish")
    lab.expect("an approval publishes it", "", erased="cleaned")
    for directory, text in (lab.here, "later"), (lab.there, "last"):
        write(directory / "erased", text)
        lab.expect("later edits are ordinary", "", erased=text)


def renamed_while_open(lab: Lab) -> None:
    """The old key is removed before the file can be read under its new name."""
    lab.begin()
    lab.b.stop()
    (lab.there / "erased").rename(lab.there / "renamed")
    lab.move_on(False)
    with (lab.there / "renamed").open("a"):
        lab.settle()
        lab.erasure_leaves()
    lab.expect("the erasure follows the rename", "renamed")


def renamed_and_edited(lab: Lab, is_open: bool) -> None:
    lab.begin()
    lab.b.stop()
    lab.move_on(False)
    (lab.there / "erased").rename(lab.there / "renamed")
    with (lab.there / "renamed").open("a") as file:
        file.write("more\n")
    if subprocess.check_output(["stat", "-c", "%W", lab.there / "renamed"]).strip() == b"0":
        return  # The file system records no times of birth.
    write(lab.there / "unrelated", "new")
    lab.there.rename(lab.backup)
    lab.b.run("sync")
    lab.backup.rename(lab.there)
    with (lab.there / "renamed").open("a" if is_open else "r"):
        lab.settle()
    lab.expect("the edit stays on its device", "renamed", unrelated="new")
    lab.equal(lab.erasure_leaves(), ["renamed"], "it is a listed copy")
    lab.b.stop()
    (lab.there / "renamed").unlink()
    lab.equal(lab.erasure_leaves(), [], "until it is deleted")


def committed_steps(lab: Lab, steps: str) -> None:
    """Before the erasure, b renames (r) and edits (e) the file offline, and commits (c) that. An
    editor (s) saves it as a new file. With p, the device is also late to learn of the erasure."""
    path, keys = lab.there / "erased", set()
    lab.begin()
    if subprocess.check_output(["stat", "-c", "%W", path]).strip() == b"0":
        return  # The file system records no times of birth.
    lab.a.stop()
    lab.b.stop()
    (lab.there / "same").rename(lab.there / "moved")
    for step in steps.rstrip("p"):
        text = path.read_text() + "more\n"
        if step == "r":
            path = path.rename(path.with_name(path.name + "+"))
        elif step == "c":
            do(lab.b, "folder", "sync", "s")
            keys.add(path.name)
        else:
            if step == "s":
                path.rename(lab.backup)
            path.write_text(text)
    text = path.read_text()
    do(lab.a, "erase", "s", "f", "erased")
    if steps.endswith("p"):
        do(lab.b, "bundle", "create", "s", lab.backup)
        do(lab.a, "bundle", "apply", lab.backup)
        lab.equal(lab.a.run("erase", "s").code, 1, "the erasing node needs no help from b")
    lab.a.start()
    for _ in range(2):
        lab.settle()
    is_traced = "s" not in steps
    lab.equal(set(tree(lab.here)), {"deleted", "edited", "moved", *[path.name][:not is_traced]},
              "the copy stays on its device, and other work arrives")
    lab.equal(path.read_text(), text, "the only copy is safe")
    lab.checks.that(path.name in lab.erasure_leaves(), f"{lab.name}: its device lists it")
    while keys:  # Each key stays listed when an earlier name is erased.
        copies = lab.a.json("erase", "s").one()["copies"]
        lab.equal({shlex.split(one["command"])[-1] for one in copies}, keys, "the listed keys")
        answer = lab.a.run("erase", "s", "f", min(keys))
        keys.remove(min(keys))
        lab.equal(answer.code, int("the same file" in answer.err), "a renamed copy fails it")
    do(lab.a, "erase", "s")
    lab.settle()
    lab.equal(subprocess.run(["grep", "-rl", "erased-data", lab.here, lab.a.folder],
                             capture_output=True, check=False).stdout, b"", "no trace elsewhere")
    if is_traced:
        lab.b.stop()
        path.rename(lab.there / "last").write_text(text + "more\n")
        lab.settle()
        lab.equal((lab.erasure_leaves(), "last" in tree(lab.here)), (["last"], False),
                  "a held file stays held through a rename with an edit")


def restored_alone(lab: Lab) -> None:
    """The backup is all that is left of both devices."""
    lab.begin()
    do(lab.b, "backup", lab.backup)
    lab.a.stop()
    lab.b.stop()
    shutil.rmtree(lab.there)
    write(lab.there / "unknown", "new")
    lab.lose_node("restore")
    answer = lab.b.run("folder", "sync", "s")
    lab.checks.that(answer.code == 3 and "--assume" in answer.err, "the remedy is named", answer)
    (lab.there / "unknown").unlink()
    do(lab.b, "folder", "sync", "s")
    lab.equal(tree(lab.there), tree(lab.here), "an empty directory gets the files without a peer")
    write(lab.there / "later", "new")
    answer = lab.b.run("folder", "sync", "s")
    lab.checks.that(answer.code == 1 and "caught-up" in answer.err, "a change waits", answer)
    do(lab.b, "space", "caught-up", "s", "--assume")
    do(lab.b, "folder", "sync", "s")
    do(lab.b, "get", "s", "f", "later")


def refilled(lab: Lab) -> None:
    """The lost history reaches a directory that a backup has filled, and the work there."""
    write(lab.here / "dropped", "old")
    lab.begin()
    do(lab.b, "backup", lab.backup)
    lab.b.stop()
    write(lab.here / "interim", "1")
    do(lab.a, "folder", "sync", "s")
    (lab.here / "interim").rename(lab.old / "interim")
    (lab.here / ".meshignore").write_text("private\n")
    lab.move_on(False)
    shutil.rmtree(lab.there)
    lab.lose_node("restore")
    do(lab.b, "folder", "sync", "s")
    lab.equal(len(tree(lab.there)), 5, "the files of the backup")
    before = do(lab.b, "scan", "s", "f").out
    for name in "offline", "private":
        write(lab.there / name, "new")
    (lab.there / "dropped").unlink()
    shutil.copy(lab.old / "interim", lab.there)
    lab.equal(lab.b.run("folder", "sync", "s").code, 1, "local changes are not synced")
    lab.equal(do(lab.b, "scan", "s", "f").out, before, "nothing is committed")
    lab.b.start(peers=[lab.a.address()])
    assert support.until(lambda: lab.b.run("space", "caught-up", "s").code == 0, 60)
    files = {"offline": "new", ".meshignore": "private"}
    lab.expect("nothing returns or leaks", "interim", **files)
    lab.equal(tree(lab.there), {**CURRENT, **files, "private": "new", "interim": "1"}, "the result")
    lab.expect_no_trace()
    lab.equal(lab.b.run("get", "s", "f", "private").code, 1, "the later patterns apply")


def dropped(lab: Lab) -> None:
    lab.a.start()
    do(lab.a, "folder", "sync", "s")
    do(lab.a, "folder", "remove", "s")
    do(lab.a, "collection", "s", "f", "--drop")
    lab.compact()
    do(lab.a, "folder", "add", "s", lab.here, "--collection", "f")
    status, = sync_rest(lab.a, "s")["folders"]
    lab.equal((status["files"], status["problems"]), (0, 4), "the files of a dropped collection")


def kept_holds(lab: Lab, sample: int) -> None:
    """A node of 0.4 that holds a deleted and an erased file. Sample 2 also has the date of its
    merge and the previous key of a renamed file. Sample 3, of 0.6, has two such keys."""
    archive = Path(support.ROOT, f"tests/vectors/folders-held-{sample}.tar.gz")
    subprocess.run(["tar", "-xzf", archive, "-C", lab.place.folder], check=True)
    node = lab.place.node("kept/node")
    do(node, "folder", "add", "s", lab.place.path("kept/data"))
    lab.equal(do(node, "--json", "folder", "approve", "s", "*", "--publish").one()["count"], 2,
              "the stored holds last")


def indirect(lab: Lab, route: str, role: str) -> None:
    def has_arrived(*paths: Path) -> bool:
        for source, target in ((lab.b, lab.a), (lab.a, lab.b)):
            if route == "relay":
                source.run("sync", "--timeout", "3")
            else:
                lab.old.unlink(missing_ok=True)
                source.run("bundle", "create", "s", lab.old, "--content")
                target.run("bundle", "apply", lab.old, "--trust")
        return all(path.exists() for path in paths)

    if route == "relay":
        with socket.create_server(("127.0.0.1", 0)) as probe:
            address = f"127.0.0.1:{probe.getsockname()[1]}"
        hub = lab.place.node("hub")
        mailbox = do(hub, "relay", "create", "s", "--address", address).out.strip()
        hub.start(listen=[address])
        do(lab.a, "relay", "add", "s", mailbox)
    lab.join("--role", role)
    do(lab.a, "access", "grant", "s", do(lab.b, "id").out.strip(), role)
    lab.add()
    assert support.until(lambda: has_arrived(lab.there / "same"), 60)
    do(lab.b, "backup", lab.backup)
    (lab.here / "deleted").unlink()
    for event in ("restore", "repair", "rejoin"):
        lab.lose_node(event, "--role", role)
        write(lab.here / event, "1")
        paths = [lab.there / event]
        if role != "reader":
            write(lab.there / f"{event}-reply", "1")
            paths.append(lab.here / f"{event}-reply")
        lab.checks.that(support.until(lambda paths=paths: has_arrived(*paths), 60),
                        f"{lab.name}: resumes after {event}", lab.b.run("folder", "sync", "s"))
        lab.equal((lab.here / "deleted").exists(), False, f"the deleted file after {event}")


def takeover_with_restart(lab: Lab) -> None:
    lab.begin()
    lab.b.stop()
    write(lab.there / "edited", "stale")
    lab.move_on(compacts=False)
    marker, = (path for path in (lab.there / ".meshsync", lab.there / ".meshsync/id")
               if path.is_file())
    space, _, folder = marker.read_text().rpartition(" ")
    marker.write_text(f"{space} {'0' * 16}{folder[16:]}")  # As `clone` releases a copy.
    lab.b = lab.place.node("successor")
    lab.join()
    lab.add()  # This process ends before the merge begins.
    lab.expect("an edit of an unknown version", "edited erased")


CASES: list[tuple[Callable[..., None], tuple[object, ...]]] = [
    *((case, (flag,)) for case in (old_directory, copied_node, ignored_at_first,
                                   renamed_while_asleep, renamed_and_edited)
      for flag in (False, True)),
    *((committed_steps, (steps,)) for steps in ("recp", "ecrc", "rcecrecre", "rsc")),
    *((edited_while_asleep, (commits,)) for commits in range(3)),
    (running_job, ("repair", "delete")), (running_job, ("restore", "wal")),
    *((old_node, (event,)) for event in ("restore", "repair", "rejoin")),
    *((case, ()) for case in (offline_work_after_compaction, newcomer, conflicts_and_erasure,
                              outdated_peer, renamed_while_open, dropped, name_used_again,
                              copied_before_first_pass, open_during_erasure,
                              takeover_with_restart, restored_with_marker_file, restored_alone,
                              refilled)),
    *((kept_holds, (sample,)) for sample in (1, 2, 3)),
    *((indirect, (route, role)) for route in ("bundle", "relay") for role in ("member", "reader"))]


def test(checks: support.Checks) -> None:
    for case, arguments in CASES:
        name = "-".join([case.__name__, *map(str, arguments)])
        if name.startswith(tuple(sys.argv[1:]) or ""):
            with support.Place("folder-stale") as place:
                try:
                    case(Lab(checks, place, name), *arguments)
                except AssertionError as failure:
                    checks.that(False, f"{name} runs to its end", failure)


if __name__ == "__main__":
    support.main(test)
