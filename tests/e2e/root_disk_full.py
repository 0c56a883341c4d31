#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests a node on a full disk, on each file system that the machine can create. The command and the
log must name the disk as the cause. Reads and deletes must still work, even after a kill, and no
acknowledged write may be lost. The same process must write again once space is freed."""

import os
import random
import shutil
import subprocess
import sys
from pathlib import Path

from scrape import samples
from diagnosis import SECONDS, Scene, do, id_of
from support import MESHNODE, Place, main, until
from test_relayed_files import get, put
from test_relayed_spaces import admit, begin, status, sync, value

MIB = 1 << 20
# Of each kind: the smallest disk that it takes, and its command.
KINDS = {
    "tmpfs": (16 * MIB, None),
    "ext4": (64 * MIB, ["mkfs.ext4", "-q"]),
    "xfs": (300 * MIB, ["mkfs.xfs", "-q"]),
    "btrfs": (128 * MIB, ["mkfs.btrfs", "-q"]),
}
ROWS = 10000  # Of a space that is erased on the full disk.


def mount(place, kind):
    """The folder on a new disk of that kind, or None. It goes with the namespace."""
    size, make = KINDS[kind]
    folder = place.path(kind)
    os.mkdir(folder)
    if make is None:
        command = ["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", folder]
    else:
        image = folder + ".img"
        with open(image, "wb") as file:
            file.truncate(size)
        if shutil.which(make[0]) is None or subprocess.run(
                [*make, image], capture_output=True, check=False).returncode != 0:
            return None
        command = ["mount", "-o", "loop", image, folder]
    return folder if subprocess.run(command, capture_output=True, check=False).returncode == 0 \
        else None


def fill(path):
    """Takes all that is left, to the last byte."""
    for size in (MIB, 4096, 512):
        with open(path, "ab", buffering=0) as file:
            try:
                while file.write(b"x" * size) == size:
                    pass
                os.fsync(file.fileno())
            except OSError:
                pass


def refused(checks, node, kind, prefix):
    """Puts large values and then smaller ones until each size is refused, and returns the keys that
    were written. The file system decides how much space the store has preallocated, so only the
    size of the disk bounds the number of puts."""
    taken = []
    for size in (100000, 20000):
        for _ in range(KINDS[kind][0] // size):
            key = f"{prefix} {len(taken)}"
            done = node.run("put", "s", "c", key, "v" * size)
            if done.code != 0:
                break
            taken.append(key)
        checks.that(done.code != 0 and "the disk of" in done.err and "is full" in done.err and
                    "free some space" in done.err, f"{kind}: a put is refused", done)
    return taken


def whole(checks, node, taken, what):
    keys = {line["key"] for line in node.json("scan", "s", "c").lines()}
    checks.equal(len(set(taken) - keys), 0, f"{what}: all that was taken")


def goes_on(checks, node, taken, kind, what):
    """On a full disk: reading, and deleting one key after the other."""
    whole(checks, node, taken, f"{kind}, {what}")
    for _ in range(8):
        key = taken.pop()
        checks.equal(node.run("del", "s", "c", key).code, 0, f"{kind}, {what}: a delete")
        checks.equal(node.run("get", "s", "c", key).code, 1, f"{kind}, {what}: it is gone")


def one(checks, place, kind):
    disk = mount(place, kind)
    if disk is None:
        print(f"no {kind} here: not tried")
        return
    node = place.node(os.path.join(kind, "node"))
    rows = place.path("rows.csv")
    with open(rows, "w", encoding="utf-8") as file:
        file.write("key,v\n" + "".join(f"{i:05},{'x' * 50}\n" for i in range(ROWS)))
    node.log = place.path(kind + ".log")
    node.run("space", "create", "s")
    node.run("collection", "s", "c", "--type", "register")
    node.run("space", "create", "t")
    node.run("collection", "t", "c", "--type", "register")
    checks.that(node.start(extra=["--metrics", "0"]), f"{kind}: it starts")
    checks.that(8 * MIB < samples(node)["store_free_bytes"] < KINDS[kind][0], f"{kind}: free space")
    checks.equal(node.run("import", "t", "c", rows, "--key", "key").code, 0, f"{kind}: rows")
    taken = [f"k{i}" for i in range(40)]
    for key in taken:
        checks.equal(node.run("put", "s", "c", key, "v" * 100).code, 0, f"{kind}: a put")
    filler = os.path.join(disk, "filler")
    fill(filler)
    taken += refused(checks, node, kind, "first")
    checks.that(samples(node)["store_free_bytes"] < 4 * MIB, f"{kind}: the metric shows it")
    Scene(checks, place).finds(node, "disk-full")
    goes_on(checks, node, taken, kind, "full")
    node.kill()
    fill(filler)
    if kind == "xfs":  # Without any free block it makes no socket for commands.
        os.truncate(filler, os.path.getsize(filler) - MIB // 4)
    checks.that(node.start(), f"{kind}: it starts on the full disk")
    taken += refused(checks, node, kind, "second")
    goes_on(checks, node, taken, kind, "after a kill")
    checks.equal(node.run("space", "leave", "t", "--erase", "--force").code,
                 0, f"{kind}: it erases a space")
    with open(node.log, encoding="utf-8") as log:
        checks.that("is full" in log.read(), f"{kind}: the log says so")
    os.unlink(filler)
    done = until(lambda: node.run("put", "s", "c", "after", "v" * 20000).code == 0, 20)
    checks.that(done, f"{kind}: with room the same process writes")
    whole(checks, node, [*taken, "after"], f"{kind}, with room")
    checks.equal(node.run("verify", "s").code, 0, f"{kind}: verify")
    checks.equal(node.stop(), 0, f"{kind}: it ends in order")


def by_itself(checks, place):
    """A store fills its disk with keys that lie far apart, each of which changes another page."""
    drawn = random.Random(1)
    for size in range(20, 26):
        disk = place.path(f"own-{size}")
        os.mkdir(disk)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}m", "tmpfs", disk], check=True)
        node = place.node(os.path.join(disk, "node"))
        node.log = disk + ".log"
        node.run("space", "create", "s")
        node.run("collection", "s", "c", "--type", "register")
        checks.that(node.start(), "it starts")
        keys = [f"{drawn.getrandbits(60):x}" for _ in range(100000)]
        rows = [f'{{"key":"{key}","value":"{"x" * 100}"}}\n' for key in keys]
        for at in range(0, len(rows), 1000):  # The copy of a large input would take free space.
            done = node.run("import", "s", "c", "-", data="".join(rows[at:at + 1000]))
            if done.code != 0:
                break
        checks.that("is full" in done.err, f"{size} MiB are full", done)
        for key in keys[:3]:
            done = node.run("del", "s", "c", key)
            checks.that(done.code == 0, f"{size} MiB: a delete", done)
        checks.equal(node.stop(), 0, f"{size} MiB: it ends in order")


def output(checks, place):
    """What a command prints goes to a file on a full disk."""
    node = place.node("prints")
    node.run("space", "create", "s")
    with open("/dev/full", "wb") as full:
        done = subprocess.run([MESHNODE, "-d", node.folder, "digest", "s"], stdout=full,
                              stderr=subprocess.PIPE, stdin=subprocess.DEVNULL, check=False)
    checks.that(done.returncode == 4 and b"No space left" in done.stderr, "lost output", done)


def relay(checks):
    """A relay on a full disk refuses uploads, still serves what it has, and recovers."""
    with Place("full-relay") as place:
        folder, scene = mount(place, "tmpfs"), Scene(checks, place)
        hub, a = place.node("tmpfs/hub"), scene.founder()
        hub.log = place.path("hub.log")
        assert hub.start()
        b = scene.member(a, "b")
        a.run("relay", "add", "s", hub.run("relay", "create").out.strip())
        scene.carry(a, b)
        a.run("put", "s", "c", "k", "stored")
        a.run("sync")
        fill(folder + "/filler")
        a.run("put", "s", "c", "k", "refused")
        checks.that("has a full disk" in a.run("sync").err, "a member names the relay's disk")
        scene.finds(hub, "mailbox-full", says="free")
        for wanted in ("stored", "refused"):
            b.run("sync")
            checks.equal(b.run("get", "s", "c", "k").out.strip(), wanted, "through the relay")
            os.truncate(folder + "/filler", 0)
            a.run("sync")
        hub.stop()
        subprocess.run(["umount", folder], check=True)


def shared_blocks(checks, kind):
    """After a snapshot or a reflink copy, even overwriting the store's files needs space."""
    with Place("full-shared") as place:
        disk = mount(place, kind)
        if disk is None:
            print(f"{kind}: not available")
            return
        node = place.node(f"{kind}/node")
        node.log = place.path("log")
        node.run("space", "create", "s")
        node.run("collection", "s", "c", "--type", "register")
        assert node.start() and node.run("relay", "create").code == 0
        kept = [f"before {i}" for i in range(6)]
        assert all(node.run("put", "s", "c", key, "v").code == 0 for key in kept)
        with open(f"/proc/{node.process.pid}/maps", encoding="utf-8") as maps:
            checks.equal([line for line in maps if " rw-s " in line and disk in line], [],
                         f"{kind}: no writable map on the disk")
        copy = ["btrfs", "subvolume", "snapshot", "-r", disk] if kind == "btrfs" else [
            "cp", "-a", "--reflink=always", node.folder]
        subprocess.run([*copy, f"{disk}/copy"], check=True, capture_output=True)
        for key in "abcdef":
            fill(f"{disk}/filler")
            kept += [key] * (node.run("put", "s", "c", key, "v" * 50000).code == 0)
            checks.equal(node.run("get", "s", "c", kept[0]).code, 0, f"{kind}: a read")
        os.unlink(f"{disk}/filler")
        subprocess.run(["sync", "-f", disk], check=True)
        checks.that(until(lambda: node.run("put", "s", "c", "after", "v").code == 0, 90, 0.5),
                    f"{kind}: writing resumes")
        checks.equal(node.kill(), -9, f"{kind}: the process has lived")
        checks.equal([key for key in (*kept, "after") if node.run("get", "s", "c", key).code], [],
                     f"{kind}: no write is lost")
        subprocess.run(["umount", disk], check=True)


def relayed_member(checks, role):
    """A member with a full disk sends, but not to a device whose revocation it cannot store."""
    with Place("full-member") as place:
        folder, scene = mount(place, "tmpfs"), Scene(checks, place)
        hub, a = begin(scene)
        b, thief = admit(scene, a, "tmpfs/b"), admit(scene, a, "thief")
        b.log = place.path("b.log")
        do(a, "access", "grant", "s", id_of(b), role)
        sync(a, b)
        for key in "running", "stopped", "revoking":
            data = put(scene, b, "file", os.urandom(200000))
            do(b, "put", "s", "c", key, "--file", place.write("v", os.urandom(99999)))
            do(b, "put", "s", "c", "k", key)
            do(a, "put", "s", "c", "other", "--file", place.write("v", os.urandom(MIB)))
            if key == "revoking":
                do(a, "access", "revoke", "s", id_of(thief))
            sync(a)
            fill(folder + "/filler")
            before = set(Path(hub.folder).glob("mailboxes/*.bin"))
            if key == "running":
                assert b.start(listen=())
                until(lambda sent=data: sync(a) and get(scene, a, "file") == sent, SECONDS)
                b.stop()
            answer = b.run("sync")
            checks.that("full" in answer.err, "the sync reports the full disk", answer)
            sent = set(Path(hub.folder).glob("mailboxes/*.bin")) - before
            if key == "revoking":
                name = bytes.fromhex(id_of(thief))[:8]
                checks.equal([name in path.read_bytes() for path in sent],
                             [False], "the revoked device is no recipient")
            sync(a)
            checks.equal((value(a, "k"), get(scene, a, "file") == data), (key, key != "revoking"),
                         f"{role}, {key}: changes arrive, and files unless the secret has changed")
            os.unlink(folder + "/filler")
            sync(b, a)
            checks.that(get(scene, a, "file") == data, "with free space, the rest follows")
        checks.equal([status(node)["faults"] for node in (a, b)], [0, 0], "no false alarm")
        subprocess.run(["umount", folder], check=True)


def storage_member(checks):
    with Place("full") as place:
        scene, disk = Scene(checks, place), mount(place, "tmpfs")
        a, visit = scene.founder(), ("storage", "sync", "s")
        do(a, "storage", "add", "s", place.path("storage"))
        b = scene.join(a, "tmpfs/b")
        for node in b, a, b:
            do(node, *visit)
        text = os.urandom(100_000).hex()
        do(b, "put", "s", "c", "file", "--content", "--file", place.write("file", text))
        fill(f"{disk}/filler")
        last = refused(checks, b, "tmpfs", "k")[-1:]
        fill(f"{disk}/filler")
        answer = b.run(*visit, seconds=SECONDS)
        do(a, *visit)
        checks.that(answer.code == 0 and value(a, "file") == text
                    and all(value(a, key) for key in last), "a full node uploads", answer)
        subprocess.run(["umount", disk], check=False)


def test(checks):
    storage_member(checks)
    shared_blocks(checks, "btrfs")
    shared_blocks(checks, "xfs")
    for role in "writer", "admin":
        relayed_member(checks, role)
    relay(checks)
    with Place("full") as place:
        output(checks, place)
        by_itself(checks, place)
        for kind in KINDS:
            one(checks, place, kind)
        subprocess.run(f"umount {place.folder}/*/ 2>/dev/null", shell=True, check=False)


if __name__ == "__main__":
    if "MESHSYNC_MOUNTS" not in os.environ:
        within = ["unshare", "-m"] if os.geteuid() == 0 else ["unshare", "-rm"]
        if subprocess.run([*within, "true"], capture_output=True, check=False).returncode != 0:
            print("SKIP: no mount namespaces here")
            sys.exit(77)
        os.environ["MESHSYNC_MOUNTS"] = "own"
        os.execvp(within[0], [*within, sys.executable, *sys.argv])
    main(test)
