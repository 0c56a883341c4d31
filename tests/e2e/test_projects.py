#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Pushed paths survive the daily work in a Git project. Git itself is the oracle for what a commit
contains. Arguments select cases."""

import fcntl
import shutil
import subprocess
import sys
from pathlib import Path

from support import MESHNODE, Place, main, until
from working_copies import User, noise

ONE = {"a": noise(1), "sub/b": b"1"}


def says(ada, text, *words, code=0, expected=True):
    answer = ada.run(*words, cwd="p")
    ada.checks.that(answer.code == code and (text in answer.out + answer.err) == expected,
                    f"{words} exits with {code}, and says {text!r}: {expected}", answer)


def moved(ada):
    ada.push(ONE, "-d", "elsewhere", path="p/d")
    ada.commit()
    ada.write("p/deleted.mesh", ada.text("p/d.mesh"))  # This copy leaves a record behind.
    ada.must("pull", "p/deleted", "-d", "elsewhere")
    shutil.rmtree(ada.home / "p/deleted")
    (ada.home / "p/deleted.mesh").unlink()
    ada.must("pull", "p/d", "--only", "sub/**")
    (ada.home / "p/data").mkdir()
    ada.git("mv", "d.mesh", "data/e.mesh")
    ada.add({"sub/b": b"2"}, "p/d")
    says(ada, "data/e.mesh", "push", "d", code=5)
    (ada.home / "p/d").rename(ada.home / "p/data/e")
    says(ada, "0 added, 1 modified, 0 removed", "status", "data/e")
    ada.commit()
    ada.checks.equal(ada.git("ls-files", "data"), "data/e.mesh\n", "Git ignores the new name")
    says(ada, "elsewhere", "id", "--json")
    ada.must("push", "p/data/e")
    ada.push({"other": b"1"}, path="p/d")
    ada.pulls({**ONE, "sub/b": b"2"}, "--at", "main", "--only", "**", path="p/data/e")


def parts(ada):
    tree = {**ONE, ".meshignore": b"own/\n", "own/c": b"1"}
    ada.push(tree, path="p/d")
    for words in (("push", "d/sub"), ("push", "d/sub/b"), ("pull", "d/sub")):
        says(ada, "--only", *words, code=2)
    ada.has(tree, "nothing is put inside the path", "p/d")
    ada.must("push", "p/d/own")


def ignored_pins(ada):
    ada.push(ONE, path="p/data/d")
    for top, inner in (("", ""), ("data/", "!*.mesh"), ("data/*", "!*.mesh"), ("*.mesh", ""),
                       ("/data/**\n!/data/*.mesh", ""), ("d.mesh/", ""), ("!*.mesh", "/d*")):
        ada.write("p/.gitignore", top)
        ada.write("p/data/.gitignore", inner)
        says(ada, "git add -f", "push", "data/d", expected="d.mesh" not in ada.git("add", "-nA"))
    ada.git("add", "-f", "data/d/sub/b")
    says(ada, "git rm", "push", "data/d")
    ada.git("add", "-f", "data/d.mesh")
    says(ada, "Git", "push", "data/d", expected=False)


def backups(ada):
    ada.push(ONE, path="p/data/d")
    ada.commit()
    says(ada, "publish", "backup", "my [1].backup", expected=False)
    with open(ada.home / "p/data/piped", "wb") as out:
        subprocess.run([MESHNODE, "backup", "-"], cwd=ada.home, env=ada.env, stdout=out,
                       stderr=subprocess.DEVNULL, check=True, timeout=60)
    ada.checks.equal(ada.git("status", "-s"), "", "Git sees no backup")
    says(ada, "publish", "backup", "data/d/backup", code=5)
    ada.push({"new": noise(2)}, path="p/data/d")
    shutil.rmtree(ada.home / "meshnode-data")
    ada.must("restore", "my [1].backup", cwd="p")
    says(ada, "lacks this version", "status", "data/d")
    says(ada, "--force", "pull", "--timeout", "3600", code=3)
    ada.must("push", "p/data/d", "--force")


def busy(ada):
    """A pull holds the node while it waits for a version that nobody has."""
    def is_held():
        with open(ada.home / "meshnode-data/workcopy.lock", "r+b") as lock:
            found = fcntl.fcntl(lock, fcntl.F_GETLK, bytes([fcntl.F_WRLCK, *[0] * 31]))
        return found[0] != fcntl.F_UNLCK

    version = ada.push(ONE)
    ada.write("e.mesh", ada.text("d.mesh").replace(version, "push-" + "0" * 16))
    pull = ada.start("pull", "e", "--timeout", "600", "--peer", f"unix:{ada.home}/none")
    assert until(is_held, 60), Path(pull.log).read_text()
    waiting = (ada.start("tag", "d", "prod", "--as", "main"),
               ada.start("run", "--listen", "127.0.0.1:0"))
    ada.checks.that(until(lambda: all("waiting for the push" in Path(one.log).read_text()
                                      for one in waiting), 60), "the commands say why they wait")
    pull.process.kill()
    ada.checks.equal(waiting[0].process.wait(60), 0, "the tag is set afterwards")
    ada.checks.that(b"listening" in waiting[1].process.stdout.readline(), "the node starts")


def unadmitted(ada):
    ben, relay = User(ada.checks, ada.place, "ben"), ada.place.node("relay")
    assert relay.start()
    ada.push(ONE)
    server, ticket = ada.serve("d", "--relay", relay.json("relay", "create", "m").one()["ticket"])
    ada.must("wait", "d", "--relay")
    server.stop()
    answer = ben.run("clone", ticket, "--timeout", "70")  # Longer than a command may take.
    ada.checks.that(answer.code == 3 and "request to join" in answer.err, "no owner", answer)
    ada.serve("d")  # On another port, so that only the relay connects them.
    for user in (ben, User(ada.checks, ada.place, "cy")):
        user.must("clone", ticket)
        user.has(ONE, "an online owner admits in time")


def test(checks):
    for case in (moved, parts, ignored_pins, backups, busy, unadmitted):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("projects") as place:
                ada = User(checks, place, case.__name__)
                ada.git("init", "-b", "main", "p", cwd=".")
                case(ada)


if __name__ == "__main__":
    main(test)
