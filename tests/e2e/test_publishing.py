#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Shares, folders and pushes publish no key and no excluded file, and an interrupted one leaves
neither a second space nor work that a pull discards. Arguments select cases."""

import os
import re
import shutil
import sys
import tarfile

from support import Place, main, until
from working_copies import User, noise, read_tree, remove

LISTEN = ("--listen", "127.0.0.1:0")


def refuses(user, says, *words, code=None):
    answer = user.run(*words)
    user.checks.that(answer.code > 0 and code in (None, answer.code) and says in answer.err,
                     f"{words} is refused with {says!r}", answer)


def spaces(user):
    return sorted(line.split(":")[0] for line in user.run("space", "list").out.splitlines())


def keys_of(user, space):
    return sorted(line.split()[0] for line in user.must("scan", space, space).out.splitlines())


def archive(user, *names):
    with tarfile.open(user.home / "archive", "w") as tar:
        for name in names:
            tar.add(user.home / name, name)
    return (user.home / "archive").read_bytes()


def make_secrets(user):
    """Returns the files that hold another node's keys, and files that only resemble them."""
    user.must("-d", "other", "init")
    made = user.must("-d", "other", "space", "create", "s")
    user.must("-d", "other", "backup", "open")
    recovery = re.search(r"msr1\S+", made.out + made.err)[0]
    secrets = {"monday.jpg": (user.home / "open").read_bytes(),
               "notes": (user.home / "other/identity.key").read_bytes(),
               "paper.txt": f"Recovery key: {recovery}\n".encode()}
    user.write("open.txt", noise(1, 5000))
    secrets["node"] = archive(user, "open.txt", "other")
    user.write("secret", os.urandom(16).hex())
    user.must("-d", "other", "key", "protect", "--cost", "minimal", "--new-secret-file", "secret")
    user.must("-d", "other", "backup", "locked", "--secret-file", "secret")
    return secrets, {"identity.key": b"MSYKEY is no key", "guide": b"msr1-" + b"abcd-" * 14,
                     "locked": (user.home / "locked").read_bytes(),
                     "protected": archive(user, "open.txt", "other")}


def pushed_keys(ada, _):
    secrets, harmless = make_secrets(ada)
    for name, data in secrets.items():
        ada.make({"a": b"1", f"sub/{name}": data})
        refuses(ada, f"sub/{name} holds an unprotected", "push", "d")
        refuses(ada, "unprotected", "push", "d", "--to", ada.home / "storage")
    ada.write("single", secrets["notes"])
    refuses(ada, "unprotected", "push", "single")
    ada.write("shared", secrets["monday.jpg"])
    refuses(ada, "unprotected", "share", "shared", *LISTEN)
    ada.make(harmless)
    shutil.copytree(ada.home / "other", ada.d / "copy")
    answer = ada.must("push", "d")
    ada.checks.that("leaves out copy" in answer.out + answer.err, "a node is named", answer)
    remove(ada.d)
    ada.pulls(harmless)


def folder_keys(ada, _):
    secrets, harmless = make_secrets(ada)
    ada.make({"edited": b"1"})
    ada.must("init")
    ada.must("space", "create", "d")
    ada.must("folder", "add", "d", "d", "--collection", "d")
    ada.must("folder", "sync", "d")
    before = ada.must("get", "d", "d", "edited").out
    ada.add({**secrets, **harmless, "edited": secrets["notes"]})
    shutil.copytree(ada.home / "other", ada.d / "deep/copy")
    for words in (("sync", "d"), ("approve", "d", "--publish"), ("sync", "d")):
        ada.run("folder", *words)
    ada.checks.equal(keys_of(ada, "d"), sorted([*harmless, "edited"]), "other files are synced")
    ada.checks.equal(ada.must("get", "d", "d", "edited").out, before, "a key replaces no file")
    status = ada.run("folder", "status", "d").out
    ada.checks.that(all(name in status for name in (*secrets, "deep/copy/data.mdb")),
                    "the status names them", status)
    ada.add({".meshignore": "\n".join([*secrets, "copy"]).encode(), "edited": b"2"})
    ada.must("folder", "sync", "d")


def nested_push(ada, ben):
    public = {"raw/.meshignore": b"/p.csv\nward/\n!*.log\n", ".meshignore": b"*.log\n",
              "p.csv": b"1", "raw/deep/p.csv": b"2"}
    private = {"raw/p.csv": b"s", "raw/deep/ward/x": b"s", "raw/x.log": b"s"}
    ada.push({**public, **private})
    sharer, ticket = ada.serve("d", "--write")
    ben.must("clone", ticket, "d")
    ben.has(public, "each ignore file applies below its directory")
    ben.pulls({".meshignore": b"*.log\n", "p.csv": b"1"}, "--only", "p.csv")
    ben.add({"raw/p.csv": b"s"})
    refuses(ben, "raw/.meshignore was not pulled", "push", "d")
    ben.pulls({**public, "raw/p.csv": b"s"}, "--only", "**", "--merge")
    remove(ben.d / "raw")
    ben.add({"raw/deep/p.csv": b"2"})
    ben.must("push", "d")
    ada.must("pull", "d", "--at", "main")
    ada.checks.equal(ada.must("push", "d", "--json").one()["created"], False,
                     "a pull that removes an ignore file publishes nothing")
    ada.write("d/raw/.meshignore", "x".encode("utf-16"))
    refuses(ada, "d/raw/.meshignore must be", "push", "d")
    # A file of the base stays within reach of a pull, whatever a subdirectory says.
    ben.add({"raw/.meshignore": b"deep\n.meshignore\n"})
    ben.must("pull", "d")
    sharer.stop()


def nested_share(ada, ben):
    public = {"raw/.meshignore": b"p.csv\n", "raw/a": b"1", "raw/b": b"1"}
    ada.make({**public, "raw/p.csv": b"s"})
    sharer, ticket = ada.serve("d")
    answer = ben.must("clone", ticket, "d")
    ben.checks.equal((ben.tree("d"), "p.csv" in answer.err), (public, False), "it is left out")
    public["raw/.meshignore"] += b"a\n"
    ada.add({**public, "raw/a": b"private now"})
    ada.must("folder", "sync", "d")
    ada.run("folder", "approve", "d", "raw/p.csv", "--publish")
    ben.must("clone", ticket, "d")
    ben.checks.equal(ben.tree("d"), public, "so is the edit of a synced file")
    remove(ada.d / "raw/.meshignore")
    ada.checks.that(until(lambda: "raw/p.csv" in ada.run("folder", "status", "d").out, 60),
                    "without the ignore file, the file waits for an approval")
    sharer.stop()


def whole_trees(ada, ben):
    ada.make({"a": b"1", ".gitignore": b".env\n", ".env": b"s", "sub/b": b"1"})
    ada.git("init", "-q", cwd="d")
    ben.write(".ssh/id", "s")
    node = ("-d", ada.home / "ben-node")
    for user, path, says, more in ((ada, "d", ".git, .env", ()), (ben, ben.home, "home", node)):
        user.must(*more, "init")
        user.must(*more, "space", "create", "s")
        for words in (("push", path), ("share", path, *LISTEN), ("folder", "add", "s", path)):
            refuses(user, says, *more, *words)
    ada.checks.equal(spaces(ada), ["s"], "a refusal leaves no space")
    ada.must("folder", "add", "s", "d", "--receive-only")
    refuses(ada, ".meshignore", "folder", "add", "s", "d", "--reset")
    ada.must("folder", "remove", "s")
    ada.must("push", "d/sub")
    ada.write("d/.meshignore", "")
    ada.must("push", "d")
    ben.write(".meshignore", ".ssh\n")
    ben.must(*node, "folder", "add", "s", ben.home)


def inner_trees(ada, ben):
    ada.make({"a": b"1", "x/p/.gitignore": b".env\n", "x/p/.env": b"s", "x/p/.git/config": b"s"})
    ben.write("d/x/p/.ssh/id", "s")
    for user, says in (ada, "tree x/p, "), (ben, "home directory x/p, "):
        user.must("init")
        user.must("space", "create", "s")
        for words in (("push", "d"), ("share", "d", *LISTEN), ("folder", "add", "s", "d")):
            refuses(user, says, *words, code=5)
        user.checks.equal(spaces(user), ["s"], "a refusal leaves no space")
    for above in "d", "d/x", "d/x/p":
        ada.write(f"{above}/.meshignore", "")
        ada.must("push", "d")
        remove(ada.home / above / ".meshignore")
    refuses(ada, "tree x/p, ", "push", "d")
    ben.write("d/x/p/.git/config", "s")
    ben.write("d/old/a", "1")
    ben.must("folder", "add", "s", "d", "--ignore", "p/", "--collection", "s")
    ben.must("folder", "sync", "s")

    def published():
        return [key for key in keys_of(ben, "s") if ".git" in key or ".env" in key]

    ben.git("init", "-q", "--template=", cwd="d/old")
    ben.must("folder", "sync", "s")
    before = published()
    ben.checks.that("old/.git/config" in before, "a repository of synced files is synced", before)
    ben.git("remote", "add", "origin", "/srv/password.git", cwd="d/old")
    ada.write("d/x/p/large", noise(1))
    (ada.home / "d/x/p").rename(ben.home / "d/old/new")
    held = ben.run("folder", "sync", "s")
    ben.checks.that(held.code == 1 and "Git work tree" in held.out, "the cause is named", held)
    ben.checks.equal(published(), before, "a work tree that arrives is held")
    ben.checks.that("password" not in ben.must("get", "s", "s", "old/.git/config").out,
                    "and so is a remote")
    ben.write("d/old/.meshignore", ".env\n")
    ben.must("folder", "sync", "s")
    ben.checks.equal([key in published() for key in ("old/new/.git/config", "old/new/.env")],
                     [True, False], "until an ignore file above it decides")
    ben.must("content", "verify", "s")


def unreachable(ada, ben):
    one, two = {"a": b"1"}, {"a": noise(2), "new": noise(3)}
    ada.push(one, "--tag", "v1")
    sharer, ticket = ada.serve("d", "--write")
    ben.must("clone", ticket, "d")
    sharer.stop()
    brief = ("--timeout", "1")
    for words in (("pull", "d", "--at", "main"), ("pull", "d", "--at", "v2"),
                  ("clone", ticket, "d")):
        refuses(ben, "--offline", *words, *brief, code=3)
    for words in ((), ("--at", "v1"), ("--at", "main", "--offline")):
        ben.pulls(one, *words, *brief)
    ada.pulls(one, "--at", "main")
    ada.must("backup", "saved")
    remove(ada.home / "meshnode-data")
    ada.must("restore", "saved")
    refuses(ada, "--offline", "pull", "d", "--at", "main", *brief, code=3)
    for more in ((), ("--detach",)):
        ben.add(two)
        refuses(ben, "only on this machine", "push", "d", *more, *brief)
        for words in ((), ("--at", "v1")):
            ben.refuses("push has not finished", *words, *brief)
        ben.pulls(one if more else two, "--force" if more else "--merge", *brief)
    ada.checks.equal(read_tree(ada.d), one, "the owner's files are unchanged")


def killed(ada, _):
    """Each first command is killed between creating its space and linking the path to it."""
    def kill(calls, at, *words):
        ada.within = ("strace", "-fo", "/dev/null", *at, f"--trace={calls}",
                      f"--inject={calls}:signal=KILL")
        ada.checks.that(ada.run(*words).code in (-9, 137), f"{words} is killed")
        ada.within = ()

    ada.must("init")
    ada.must("space", "create", "mine")
    for name in ("mine", "pushed", "early", "late"):
        ada.write(f"{name}/a", "1")
    kill("rename,renameat,renameat2", (), "push", "pushed")
    ada.must("push", "pushed")
    for name, file in (("early", "meshnode-data/folders"), ("late", "late/.meshsync")):
        kill("fsync,fdatasync", ("-P", ada.home / file), "share", name, *LISTEN)
        ada.serve(name)[0].stop()
    ada.checks.equal(spaces(ada), ["early", "late", "mine", "pushed"], "a repeat finds its space")
    for name in ("pushed.mesh", ".meshwork/pushed"):
        remove(ada.home / name)
    ada.must("folder", "remove", "late")
    for name in ("mine", "pushed"):
        ada.must("push", name)
    ada.serve("late")[0].stop()
    ada.checks.that({"mine-2", "pushed-2", "late-2"} <= {*spaces(ada)}, "but takes no other one")


def test(checks):
    for case in (pushed_keys, folder_keys, nested_push, nested_share, whole_trees, inner_trees,
                 unreachable, killed):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("publishing") as place:
                try:
                    case(User(checks, place, "ada"), User(checks, place, "ben"))
                except AssertionError as failure:
                    checks.that(False, f"{case.__name__} runs to its end", failure)


if __name__ == "__main__":
    main(test)
