#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Repeating a push, pull or clone repairs a kill or a failed write at any system call that changes
the disk. A pull keeps a file that is edited while it runs.

This tries a few calls of each command, or with --all every call. Other arguments select cases."""

import collections
import os
import re
import shutil
import signal
import sys
from pathlib import Path

from support import Place, main, until
from working_copies import EMPTY, User, noise, read_tree, remove

OLD = {"big": noise(1, 200_000), "x": noise(2), "y/f": b"1", "gone/f": b"1", "e": b"1", "same": b""}
NEW = {"big": noise(3, 200_000), "x/f": noise(2), "y": b"2", "l": ("link", "y"), "e": EMPTY,
       "same": b"", "z": b"2"}
CALLS = "/^(rename|mkdir|unlink|symlink|link|fsync|fdatasync|syncfs|pwrite|fallocate)"


def traced(user, start, words, calls, *more):
    user.within = ("strace", "-o", user.place.path("trace"), f"--trace={calls}", *more)
    try:
        return start(*words)
    finally:
        user.within = ()


def faults(user, *words):
    """Yields after each disturbed run, which starts from the present state of the user's home."""
    saved = Path(user.place.path("saved"))
    remove(saved)
    shutil.copytree(user.home, saved, symlinks=True)
    traced(user, user.must, words, CALLS, "-f")
    trace = Path(user.place.path("trace")).read_text()
    counts, points = collections.Counter(), {}
    for thread, call in re.findall(r"^(\d+) +(\w+)\(", trace, re.M):
        counts[thread, call] += 1  # strace counts for each thread.
        points |= {(call, counts[thread, call], how): 0 for how in ("signal=KILL", "error=ENOSPC")}
    step, failures = 1 if "--all" in sys.argv else len(points) // 6 | 1, 0
    for call, count, how in list(points)[step // 2::step]:
        remove(user.home)
        shutil.copytree(saved, user.home, symlinks=True)
        answer = traced(user, user.run, words, call, "-f", f"--inject={call}:{how}:when={count}")
        what = f"{user.home.name} after {how} at {call} {count}"
        user.checks.that(answer.code >= 0 or answer.code == -signal.SIGKILL, what, answer)
        failures += answer.code != 0
        yield what, answer.code == 0
    user.checks.that(failures > 0, "some faults were injected")


def repeats(user, what, *words):
    answer = user.run(*words)
    return user.checks.that(answer.code == 0, what, answer)


def at_old(ada):
    ada.push({"third": b"3"}, "--tag", "third")
    ada.push(OLD, "--tag", "old")
    ada.push(NEW)
    ada.pulls(OLD, "--at", "old")


def pull(ada):
    at_old(ada)
    for turn, (what, succeeded) in enumerate(faults(ada, "pull", "d", "--at", "main")):
        now = read_tree(ada.d)
        ada.checks.that(now == NEW if succeeded else
                        all(entry in (OLD.get(name), NEW.get(name), EMPTY)
                            for name, entry in now.items()), f"whole files: {what}")
        if now not in (OLD, NEW):
            ada.checks.that(ada.run("push", "d", "--force").code > 0, f"a mixture: {what}")
            ada.write("d/same", "edited")
            ada.refuses("('same')", "--at", "main")
            ada.write("d/same", "")
        version, tree = (("main", NEW), ("old", OLD), ("third", {"third": b"3"}))[turn % 3]
        repeats(ada, what, "pull", "d", "--at", version)
        ada.has(tree, what)
        ada.checks.that(not (ada.home / ".meshwork/d/staged").exists(), f"nothing is left: {what}")


def merge(ada):
    at_old(ada)
    remove(ada.d / "same")
    ada.must("push", "d", "--detach")
    ada.write("d/own", "own")
    words = "pull", "d", "--at", "main", "--merge"
    for what, _ in faults(ada, *words):
        repeats(ada, what, *words)
        ada.has({name: NEW[name] for name in NEW if name != "same"} | {"own": b"own"}, what)
        pushed = ada.must("push", "d", "--json").one()["versions"][0]
        ada.checks.equal(len(pushed["parents"]), 2, what)


def git_conflict(ada):
    ada.git("init", "-b", "main", "p", cwd=".")
    for words, tree in (((), OLD), (("-b", "side"), NEW), (("main",), OLD | {"same": b"ours"})):
        ada.git("checkout", *words, check=False)
        ada.push(tree, "--force", path="p/d")
        ada.commit()
    ada.git("merge", "side", check=False)
    ada.write("p/d/own", "own")
    merged = NEW | {"same": b"ours", "own": b"own"}
    for words in (("pull", "p/d"), ("push", "p/d")):
        for what, _ in faults(ada, *words):
            repeats(ada, what, *words)
            ada.has(merged, what, "p/d")
    ada.pulls(merged, "--force", path="p/d")


def push(ada):
    for count, tree in enumerate((OLD, NEW), 1):
        ada.make(tree)
        words = "push", "d", "--tag", f"v{count}"
        for what, succeeded in faults(ada, *words):
            ada.has(tree, what)
            if succeeded or repeats(ada, what, *words):
                remove(ada.d)
                repeats(ada, what, "pull")
                ada.has(tree, what)
                ada.checks.equal(len(ada.must("log", "d", "--json").lines()), count, what)


def undelivered(ben):
    """A push that is killed before it creates its version must not make the next one forget that
    the previous version is still undelivered."""
    ada = User(ben.checks, ben.place, "sharer")
    ada.push(OLD)
    server, ticket = ada.serve("d", "--write")
    ben.must("clone", ticket)
    server.stop()
    pinned, record = ben.text("d.mesh"), ben.home / ".meshwork/d/record"
    ben.make(NEW)
    ben.checks.that(ben.run("push", "d").code > 0, "nobody takes the version")
    before = record.read_bytes()
    ben.write("d/z", "another edit")
    for count in range(1, 10):
        traced(ben, ben.run, ("push", "d"), "fsync", "-f", "-P", str(record.parent),
               f"--inject=fsync:signal=KILL:when={count}")
        if record.read_bytes() != before:
            break
    ben.checks.that(record.read_bytes() != before, "the push was killed after noting its version")
    ben.make(NEW)
    answer = ben.run("push", "d")
    ben.checks.that(answer.code > 0 and "the pin is unchanged" in answer.err, "it fails", answer)
    ben.checks.equal(ben.text("d.mesh"), pinned, "the undelivered version is not pinned")


def lost_backlog(ben):
    """An offline version keeps a file of its base, which the sharer then prunes."""
    ada = User(ben.checks, ben.place, "sharer")
    ada.push({"base": noise(1)})
    ben.must("clone", ada.serve("d", "--write")[1])
    ben.must("content", "clean", "d")
    lost = ben.push({"base": noise(1), "new": noise(2)}, "--offline", "--detach")
    ada.push({"other": noise(3)})
    ada.must("prune", "d", "--keep", "1", "--yes")
    ben.make({"later": noise(4)})
    push = "push", "d", "--detach", "--timeout", "2s"
    answer = ben.run(*push)
    ben.checks.that(answer.code == 5 and f"{lost} --delete" in answer.err, "it is named", answer)
    ben.add({"base": noise(1)})
    ben.must(*push[:3], "--timeout", "5s")
    ada.pulls({"base": noise(1), "new": noise(2)}, "--at", lost)


def clone(ben):
    ada = User(ben.checks, ben.place, "sharer")
    ada.push(NEW)
    _, ticket = ada.serve("d")
    for what, succeeded in faults(ben, "clone", ticket):
        if succeeded or repeats(ben, what, "clone", ticket):
            ben.has(NEW, what)


def edited_meanwhile(ada):
    """The pull is stopped while it stages the link, or when it has changed its first file."""
    at_old(ada)
    trace = Path(ada.place.path("trace"))
    for call, name in (("symlinkat", "e"), ("/^fchmodat", "z")):
        trace.write_text("")
        process = traced(ada, ada.start, ("pull", "d", "--at", "main"), call, "-D",
                         f"--inject={call}:signal=STOP:when=1").process
        assert until(lambda: "stopped by" in trace.read_text(), 60)
        ada.write(f"d/{name}", "!")
        os.kill(process.pid, signal.SIGCONT)
        ada.checks.equal((process.wait(60), ada.text(f"d/{name}")), (1, "!"), f"an edit of {name}")
        if name == "e":
            ada.has({**OLD, "e": b"!"}, "an edit during the transfer leaves everything as it was")
        ada.pulls(OLD, "--force")


def without_modes(ada):
    """On FAT and many network mounts, every file is executable, and chmod does nothing."""
    ada.push({"plain": b"1", "script": ("x", b"1")})
    for file in (ada.d / "plain", ada.home / ".meshwork/d/lock"):
        file.chmod(0o755)
    traced(ada, ada.must, ("pull",), "fchmod", "-f", "--inject=fchmod:retval=0")
    ada.refuses("('plain')")


def test(checks):
    for case in (pull, merge, git_conflict, push, undelivered, lost_backlog, clone,
                 edited_meanwhile, without_modes):
        if case.__name__ in sys.argv or not {*sys.argv[1:]} - {"--all"}:
            with Place("pull") as place:
                case(User(checks, place, case.__name__))


if __name__ == "__main__":
    main(test)
