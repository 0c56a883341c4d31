#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`ls` and `cat` read the pinned or any other version without a checkout, and `push`, `pull` and
`status` find the pins from any subdirectory. Arguments select cases."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

from support import MESHNODE, Place, main
from working_copies import EMPTY, User, noise

BIG = noise(1, 3_000_000) + bytes(1_000_000) + b"end"
ONE = {"a": b"old", "big": BIG, "sub-x": b"", "sub/b": noise(2), "sub/deep/c": ("x", noise(3)),
       "void": EMPTY, "near": ("link", "sub"), "far": ("link", "./" * 80 + "sub/b"),
       "lost": ("link", "nothing")}
TWO = {**ONE, "a": b"new", "sub/b": noise(4)}


def run(user, *words, cwd="p"):
    return subprocess.run([MESHNODE, *words], cwd=user.home / cwd, env=user.env, timeout=120,
                          capture_output=True, check=False)


def prints(user, wanted, *words, cwd="p"):
    done = run(user, "cat", *words, cwd=cwd)
    user.checks.that((done.returncode, done.stdout) == (0, wanted), f"cat {words} in {cwd}",
                     (done.stdout[:40], done.stderr))


def fails(user, says, *words, cwd="p"):
    done = run(user, *words, cwd=cwd)
    user.checks.that(done.returncode > 0 and not done.stdout and says in done.stderr.decode(),
                     f"{words} fails with {says!r}", done)


def listed(user, *words, cwd="p"):
    return [(line["path"], line["kind"])
            for line in user.must("ls", "--json", *words, cwd=cwd).lines()]


def checkout(ada, name):
    user = User(ada.checks, ada.place, name)
    user.git("clone", str(ada.home / "p"), "p", cwd=".")
    (user.home / "tmp").mkdir()
    user.env["TMPDIR"] = str(user.home / "tmp")
    return user


def reads_all(user):
    """The pin is at ONE, and "main" at TWO."""
    prints(user, b"old", "data/d/a")
    prints(user, b"new", "d/a", "--at", "main", cwd="p/data")
    prints(user, TWO["sub/b"], str(user.home / "p/data/d/near/b"), "--at", "v2", cwd=".")
    prints(user, b"old", "data/d/a", "--at", "origin/main")
    prints(user, ONE["sub/b"], "data/d/far")
    prints(user, BIG, "data/d/big")
    prints(user, b"", "data/d/sub-x")
    user.checks.equal(listed(user, "data/d"), [
        ("a", "file"), ("big", "file"), ("far", "link"), ("lost", "link"), ("near", "link"),
        ("sub-x", "file"), ("sub", "directory"), ("void", "directory")], "the top")
    user.checks.equal(listed(user, "data/d/sub/", "--recursive"),
                      [("sub/b", "file"), ("sub/deep/c", "file")], "a whole folder")
    for says, *words in (("has no file", "cat", "data/d/b"), ("has no file", "cat", "data/d/a/b"),
                         ("leads to none", "cat", "data/d/lost"), ("directory", "cat", "data/d"),
                         ("has no version", "ls", "data/d", "--at", "v9"), ("no pin", "ls", "./x")):
        fails(user, says, *words)


def publish(ada, *words):
    ada.push(ONE, *words, path="p/data/d")
    ada.commit()
    ada.push(TWO, "--tag", "v2", path="p/data/d")


def with_a_key(ada):
    disk = Path(ada.place.path("disk"))
    publish(ada, "--to", disk)
    job = checkout(ada, "job")
    job.env["MESHNODE_KEY"] = ada.must("share", "p/data/d", "--read-key", "ci").out.strip()
    reads_all(job)
    prints(job, b"new", "d/a", cwd="tmp")
    head = subprocess.run(["bash", "-c", '"$0" cat data/d/big | head -c 9', MESHNODE], env=job.env,
                          cwd=job.home / "p", capture_output=True, timeout=120, check=False)
    ada.checks.equal((head.stdout, head.stderr), (BIG[:9], b""), "a closed pipe")
    ada.checks.equal((job.git("status", "--porcelain", "--ignored"),
                      list(job.home.rglob("identity.key"))), ("", []), "a job leaves no trace")
    # Damage in the middle of the large file shows which bytes a command needs.
    pack = max((path for path in disk.rglob("*") if path.is_file()),
               key=lambda at: at.stat().st_size)
    with pack.open("r+b") as file:
        file.seek(2_000_000)
        file.write(b"damage")
    prints(job, ONE["sub/b"], "data/d/sub/b")
    done = run(job, "cat", "data/d/big")
    ada.checks.that(done.returncode > 0 and 0 < len(done.stdout) < 2_000_000
                    and BIG.startswith(done.stdout), "only verified bytes", done.stderr)
    ada.must("share", "p/data/d", "--revoke-key", "ci")
    fails(job, "revoked", "cat", "data/d/a")


def with_a_node(ada):
    disk = Path(ada.place.path("disk"))
    publish(ada, "--to", disk)
    ben = checkout(ada, "ben")
    ticket = ada.must("share", "p/data/d", "--write").out.split()[2]
    ben.must("clone", ticket, "--no-files", cwd="p")
    reads_all(ben)
    with subprocess.Popen([MESHNODE, "cat", "data/d/big"], cwd=ben.home / "p", env=ben.env,
                          stdout=subprocess.PIPE) as stalled:
        first = stalled.stdout.read(1)
        ben.must("pull", "--only", "a", cwd="p")
        ada.checks.that(first + stalled.stdout.read() == BIG, "a stalled reader delays no pull")
    ada.push({"a": b"newest"}, path="p/data/d")
    shutil.copy(ada.home / "p/data/d.mesh", ben.home / "p/data")
    disk.rename(f"{disk}-away")
    fails(ben, "disk", "cat", "data/d/a")
    fails(ben, "disk", "cat", "data/d/a", "--at", "main")
    fails(ben, "pinned version", "cat", "data/d/a", "--offline")
    prints(ben, b"new", "data/d/a", "--at", "v2")
    Path(f"{disk}-away").rename(disk)
    prints(ben, b"newest", "a", cwd="p/data/d")
    ben.write("p/data/d.mesh", re.sub(r"[0-9a-f]{64}", "0" * 64, ben.text("p/data/d.mesh")))
    fails(ben, "hash in the pin", "cat", "data/d/a")


def from_a_peer(ada):
    publish(ada)
    ticket = ada.serve("data/d", cwd="p")[1]
    job, ben = checkout(ada, "job"), checkout(ada, "ben")
    job.env["MESHNODE_KEY"] = ada.must("share", "p/data/d", "--read-key", "ci").out.strip()
    ben.must("clone", ticket, "--no-files", cwd="p")
    for user in (job, ben, ada):
        prints(user, BIG, "data/d/big")
    ada.must("erase", "p/data/d", "files", "big")
    fails(job, "erased", "cat", "data/d/big")
    prints(job, b"old", "data/d/a")
    ada.push({".": b"weights"}, path="p/model.bin")
    prints(ada, b"weights", "model.bin")


def all_pins(ada):
    def paths(*words, cwd="p/src/deep"):
        return [(line["path"], line["modified"])
                for line in ada.must(*words, "--json", cwd=cwd).lines()]

    for name in ("p/top", "p/src/near", "p/other/far", "p/gone"):
        ada.push({"a": b"1"}, path=name)
    (ada.home / "p/src/deep").mkdir()
    ada.commit()
    shutil.rmtree(ada.home / "p/gone")
    shutil.rmtree(ada.home / "p/.meshwork/gone")
    ada.add({"a": b"22"}, "p/other/far")
    here = [("../../other/far", 1), ("../near", 0), ("../../top", 0)]
    ada.checks.equal(paths("status"), [("../../gone", 0), *here], "the status of all")
    ada.checks.equal(paths("status", "top", "other/far", cwd="p"), [("top", 0), ("other/far", 1)],
                     "the status of two")
    node = ada.must("status", "-d", "~/meshnode-data", "--json", cwd="p").one()
    ada.checks.that("spaces" in node, "the status of the node", node)
    fails(ada, "name the paths", "pull", "--force", cwd="p/src")
    ada.checks.equal(paths("push"), here, "a push of all that are here")
    ada.git("checkout", ".")
    ada.checks.equal(paths("pull"), [("../../gone", 0), *here], "a pull of all")
    for name in ("p/gone", "p/other/far"):
        ada.has({"a": b"1"}, "the pinned version", name)
    ada.add({"a": b"33"}, "p/top")
    answer = ada.run("push", "absent", "top", cwd="p")
    ada.checks.that(answer.code > 0 and "1 modified" in answer.out, "one of two fails", answer)
    ada.git("init", "empty", cwd=".")
    fails(ada, "no pin", "push", cwd="empty")


def test(checks):
    for case in (with_a_key, with_a_node, from_a_peer, all_pins):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("reading") as place:
                ada = User(checks, place, "ada")
                ada.git("init", "-b", "main", "p", cwd=".")
                case(ada)


if __name__ == "__main__":
    main(test)
