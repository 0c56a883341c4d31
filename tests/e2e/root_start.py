#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that an ordinary user's node still starts after root has run it, even if root's process was
killed, or else reports who owns the files. Also tests that no new node is created in place of one
whose disk is not mounted, and that meshnode can be process 1."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from support import MESHNODE, Place, main, until

USER = 65534


def as_user(binary, folder, *words, seconds=20):
    return subprocess.run([binary, "-d", folder, *words], user=USER, group=USER, extra_groups=[],
                          stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=seconds, check=False)


def foreign(folder):
    return [str(path) for path in Path(folder).rglob("*")
            if path.lstat().st_uid != USER and path.suffix != ".sock"]


def contents_as_root(checks, place, node):
    put = ("put", "s", "c", "file", "--content", "--file", place.write("file", "x" * 100_000))
    node.run(*put)
    os.mkdir(place.path("synced"))
    node.run("folder", "add", "s", place.path("synced"))
    checks.equal(foreign(node.folder), [], "files of root after it added a content and a folder")

    copy = place.node("home/copy")
    subprocess.run(["cp", "-a", node.folder, copy.folder], check=True)
    secret = place.write("secret", "a long enough passphrase")
    os.chmod(secret, 0o600)
    copy.run("encrypt", "--secret-file", secret, "--cost", "minimal")
    checks.equal(foreign(copy.folder), [], "files of root after it encrypted the node")

    disk = Path(place.path("home/disk"))
    disk.mkdir()
    os.chown(disk, USER, USER)
    own = place.node("own")
    own.run("init", "--content-path", str(disk))
    own.run("space", "create", "s")
    own.run("collection", "s", "c", "--type", "register")
    own.run(*put)
    checks.equal({path.stat().st_uid for path in disk.rglob("*")}, {0},
                 "owners of the contents of root's node in a user's directory")


def once_as_root(checks, place):
    binary = shutil.copy(MESHNODE, place.path("meshnode"))  # Where the user may run it.
    os.chmod(place.folder, 0o755)
    home = place.path("home")
    os.mkdir(home)
    os.chown(home, USER, USER)
    node = place.node("home/node")
    checks.equal(as_user(binary, node.folder, "space", "create", "s").returncode, 0, "made by it")
    node.run("collection", "s", "c", "--type", "register")
    for end in (signal.SIGTERM, signal.SIGKILL):
        checks.that(node.start(), "run by root")
        for i in range(10):  # More than go to the tree at once: the journal is made.
            node.run("put", "s", "c", f"k{i}", "v")
        node.end(end)
        checks.equal(foreign(node.folder), [], f"files of root after signal {end}")
        done = as_user(binary, node.folder, "put", "s", "c", "k", "v")
        checks.equal((done.returncode, done.stderr), (0, ""), "written to by its user again")
    contents_as_root(checks, place, node)
    os.chown(os.path.join(node.folder, "data.mdb"), 0, 0)
    done = as_user(binary, node.folder, "put", "s", "c", "k", "v")
    checks.equal(done.returncode, 5, "with a file of root's")
    checks.that("data.mdb belongs to user 0" in done.stderr and "chown" in done.stderr,
                "what is wrong and what to do", done.stderr)


def missing_disk(checks, place):
    disk = place.path("disk")
    os.mkdir(disk)
    fstab = place.write("fstab", f"tmpfs {disk} tmpfs noauto 0 0\n")
    script = f"""mount --make-rprivate / && mount --bind {fstab} /etc/fstab || exit 77
        mount {disk} || exit 77
        "$0" -d {disk}/node space create s || exit 1
        umount {disk}
        "$0" -d {disk}/node run; test $? = 5 || exit 2
        test -z "$(ls {disk})" || exit 3"""
    done = subprocess.run(["unshare", "-m", "sh", "-c", script, MESHNODE], capture_output=True,
                          text=True, timeout=60, check=False)
    if done.returncode == 77:
        print("no mounts here: the missing disk was not tried")
        return
    checks.equal(done.returncode, 0, "a node whose disk is missing")
    checks.that("nothing is mounted at" in done.stderr, "why", done.stderr)


def as_first_process(checks, place):
    """As the entry point of a container."""
    node = place.node("first")
    node.run("space", "create", "s")
    node.run("collection", "s", "c", "--type", "register")
    words = ["unshare", "--pid", "--fork", "--kill-child", MESHNODE, "-d", node.folder]
    if subprocess.run([*words[:4], "true"], check=False).returncode != 0:
        print("no process namespaces here: process 1 was not tried")
        return

    def children(pid):
        return Path(f"/proc/{pid}/task/{pid}/children").read_text().split()

    for command, code in ((["put", "s", "c", "k", "--file", "-"], 128 + signal.SIGTERM),
                          (["run", "--listen", "127.0.0.1:0"], 0)):
        with subprocess.Popen(words + command, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as outer:
            try:
                assert until(lambda: any(map(children, children(outer.pid))), 30)
                first, = children(outer.pid)
                if code == 0:
                    next(line for line in outer.stdout if line.startswith(b"ready"))
                    subprocess.run(["nsenter", "--target", first, "--pid", "sh", "-c", "true &"],
                                   check=True)
                    checks.that(until(lambda pid=first: len(children(pid)) == 1, 30), "no zombie")
                os.kill(int(first), signal.SIGTERM)
                checks.equal(outer.wait(30), code, f"SIGTERM ends {command[0]}")
            finally:
                outer.kill()


def test(checks):
    with Place("root") as place:
        once_as_root(checks, place)
        missing_disk(checks, place)
        as_first_process(checks, place)


def allowed():
    try:
        return os.geteuid() == 0 and subprocess.run(["true"], user=USER, group=USER,
                                                    extra_groups=[], check=False).returncode == 0
    except (OSError, subprocess.SubprocessError):
        return False


if __name__ == "__main__":
    if not allowed():
        print("SKIP: needs root, and a second user")
        sys.exit(77)
    main(test)
