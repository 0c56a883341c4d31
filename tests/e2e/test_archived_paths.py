#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Backups and bundles have the files that a node can read, also those of pushed paths, and fail
without one that it should have. Arguments select cases."""

import mmap
import os
import shutil
import sys

from support import Place, main
from working_copies import User, noise, remove

TREE = {"a": noise(1), "twin": noise(1), "sub/large": noise(2, 3 << 20), "tiny": b"1"}
ARCHIVES = (("backup",), ("bundle", "create", "d"))


def restores(user, tree, *words):
    """Replaces the user's node and files with what a backup has."""
    answer = user.must("backup", "saved", *words)
    for name in ("d", ".meshwork", "meshnode-data"):
        remove(user.home / name)
    user.must("restore", "saved")
    user.pulls(tree, "--offline", *(("--only", "a") if len(tree) == 1 else ()))
    return answer


def refuses(user, name, archives=ARCHIVES):
    for words in archives:
        answer = user.run(*words, "partial")
        user.checks.that(answer.code == 1 and name in answer.err, f"{words} misses {name}", answer)
        user.must(*words, "-", "--anyway")


def counts(user, *words):
    made = user.must(*words, "counted", "--json").one()
    remove(user.home / "counted")
    return made["files"], made["files_missing"]


def lost_storage(ada, _):
    storage = ada.home / "storage"
    ada.push(TREE, "--to", storage)
    ada.checks.equal(counts(ada, "backup"), (0, 2), "a storage's files are left out")
    shutil.rmtree(storage)
    ada.checks.equal(counts(ada, "backup"), (2, 0), "unless it is gone")
    ada.must("storage", "remove", "d", "--force")
    ada.add({"a": noise(3)})
    for words in ARCHIVES:
        ada.checks.equal(counts(ada, *words), (2, 0), f"{words} finds an unchanged twin")
    ada.add({"twin": noise(4)})
    refuses(ada, "d/files/a")
    ada.add(TREE)
    ada.checks.that("left out" not in restores(ada, TREE).err, "nothing is left out")


def damaged_storage(ada, _):
    storage = ada.home / "storage"
    ada.push(TREE, "--to", storage)
    ada.add({"sub/large": noise(3)})
    ada.must("backup", "-")  # The storage has the edited file.
    storage.rename(ada.home / "unmounted")
    refuses(ada, "d/files/sub/large", [("backup",)])
    (ada.home / "unmounted").rename(storage)
    max((path for path in storage.rglob("*") if path.is_file()),
        key=lambda path: path.stat().st_size).unlink()
    refuses(ada, "d/files/sub/large", [("backup",)])
    ada.add(TREE)
    ada.checks.that(counts(ada, "backup")[0] > 0, "the path replaces a lost pack")


def bundle_from_storage(ada, ben):
    storage = ada.home / "storage"
    ada.push(TREE, "--to", storage)
    tree = {**TREE, "a": noise(3), "sub/large": noise(4, 3 << 20)}
    ada.push(tree)
    ben.must("space", "join", ada.must("space", "invite", "d").out.strip())
    remove(ada.d)
    storage.rename(ada.home / "unmounted")
    refuses(ada, "d/files/", [("bundle", "create", "d")])
    (ada.home / "unmounted").rename(storage)
    made = ada.must("bundle", "create", "d", ben.home / "all", "--json").one()
    ada.checks.equal((made["files"], made["files_missing"]), (4, 0), "all versions are fetched")
    shutil.rmtree(storage)
    ben.must("bundle", "apply", "all")
    for name, data in tree.items():
        ada.checks.that(ben.must("get", "d", "files", name, "--file", "-").raw == data, name)


def bundle_of_stored_folder(ada, ben):
    (folder := ada.home / "live").mkdir()
    (folder / "a").write_bytes(noise(7))
    ada.must("space", "create", "lab")
    ada.must("folder", "add", "lab", folder)
    ada.must("storage", "add", "lab", ada.home / "storage")
    made = ada.must("bundle", "create", "lab", ben.home / "all", "--json").one()
    ada.checks.equal((made["files"], made["files_missing"]), (1, 0), "the folder's file is there")


def lost_sharer(ada, ben):
    ada.push(TREE)
    sharer, ticket = ada.serve("d", "--write")
    ben.must("clone", ticket, "d")
    tree = {**TREE, "own": noise(5)}
    ben.push(tree)
    sharer.stop()
    ben.add({"own": noise(6)})
    ben.must("content", "clean", "d", "--cache")
    refuses(ben, "d/files/own", [("backup",)])
    ben.add(tree)
    restores(ben, tree)


def partial_clone(ada, ben):
    ada.push(TREE)
    sharer, ticket = ada.serve("d")
    ben.must("clone", ticket, "d", "--only", "a")
    sharer.stop()
    restores(ben, {"a": TREE["a"]})


def held_deletions(ada, _):
    ada.make({f"f{i}": noise(i, 200) for i in range(150)})
    ada.must("space", "create", "d")
    ada.must("folder", "add", "d", "d", "--collection", "d")
    ada.must("folder", "sync", "d")
    for file in ada.d.glob("f*"):
        file.unlink()
    refuses(ada, "d/d/f", [("backup",)])
    ada.must("bundle", "create", "d", "-")
    ada.must("folder", "approve", "d")
    ada.must("backup", "-")


def unfetched(ada, ben):
    ada.make({"a": TREE["a"]})
    sharer, ticket = ada.serve("d")
    ben.must("space", "join", ticket)
    ben.must("sync")
    sharer.stop()
    ada.add({"k": noise(7)})
    ada.must("folder", "sync", "d")
    ada.must("bundle", "create", "d", ben.home / "bare", "--no-content")
    ben.must("bundle", "apply", "bare")
    refuses(ben, "d/d/k")


def open_files(ada, ben):
    ada.make({"mapped": noise(1), "log": b"first line\n" * 500})
    ada.must("space", "create", "d")
    ada.must("folder", "add", "d", "d", "--collection", "d")
    ada.must("folder", "sync", "d")
    with open(ada.d / "log", "ab", buffering=0) as log:
        log.write(b"second line\n")
        for words in ARCHIVES:
            ada.must(*words, "-")
        with open(ada.d / "mapped", "r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
            memory[:4] = b"edit"
            log.write(b"third line\n")
            for words in ARCHIVES:
                answer = ada.run(*words, ben.home / words[0])
                ada.checks.that(answer.code == 6 and "d/d/mapped" in answer.err
                                and "d/log" not in answer.err, f"{words} is incomplete", answer)
            ada.must("backup", "-", "--anyway")
    ada.must("backup", "-")
    ben.must("restore", "backup")
    restored = ben.must("get", "d", "d", "log", "--file", "-").raw
    ada.checks.that(restored == (ada.d / "log").read_bytes(), "the backup has the whole log")


def silent_log(ada, ben):
    ada.make({"log": b"started\n"})
    ada.must("space", "create", "d")
    ada.must("folder", "add", "d", "d", "--collection", "d")
    with open(ada.d / "log", "ab", buffering=0) as log:
        os.utime(ada.d / "log", (0, 0))
        for words in ARCHIVES:
            ada.must(*words, "-")
        ada.checks.equal(ada.run("tag", "d", "t").code, 1, "it may be a stalled download")
        log.write(b"resumed\n")
        ada.must("backup", ben.home / "backup")
    ben.must("restore", "backup")
    restored = ben.must("get", "d", "d", "log", "--file", "-").raw
    ada.checks.equal(restored, b"started\nresumed\n", "the backup has the whole log")


def test(checks):
    for case in (lost_storage, damaged_storage, bundle_from_storage, lost_sharer, partial_clone,
                 held_deletions, unfetched, bundle_of_stored_folder, open_files, silent_log):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("archived-paths") as place:
                try:
                    case(User(checks, place, "ada"), User(checks, place, "ben"))
                except AssertionError as failure:
                    checks.that(False, f"{case.__name__} runs to its end", failure)


if __name__ == "__main__":
    main(test)
