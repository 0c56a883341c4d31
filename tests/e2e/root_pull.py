#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Push and pull survive a disk that really fills, work in a path that is a mount point, notice
edits on a file system that counts only seconds, and record no half of a write."""

import contextlib
import ctypes
import fcntl
import mmap
import os
import platform
import re
import select
import struct
import subprocess
import sys
import threading

from root_disk_full import fill
from support import Place, main
from working_copies import EMPTY, User, noise, remove


@contextlib.contextmanager
def mounted(path, *source):
    subprocess.run(["mount", *(source or ("-t", "tmpfs", "-o", "size=32m", "tmpfs")), path],
                   check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "-l", path], check=True)


def version(seed):
    return {"big": noise(seed, 1_200_000), f"sub{seed}/x": ("x", noise(seed)), "e": EMPTY,
            "l": ("link", f"sub{seed}")}


def squeezed(user, disk, *words):
    """Repeats a command with more and more free space."""
    fill(disk / "filler")
    size = (disk / "filler").stat().st_size
    for free in (0, 12_000, 100_000, 1_000_000, size):
        os.truncate(disk / "filler", size - free)
        answer = user.run(*words)
        says = answer.err.lower()
        user.checks.that(answer.code == 0 if free == size else
                         answer.code > 0 and re.search("full|no space|disk space", says),
                         f"{words[0]} with {free} free bytes", answer)
    remove(disk / "filler")


def full_disk(ada):
    ben = User(ada.checks, ada.place, "ben")
    with mounted(ada.home), mounted(ben.home):
        for seed in (1, 2):
            ada.make(version(seed))
            squeezed(ada, ada.home, "push", "d", "--tag", f"v{seed}")
        squeezed(ada, ada.home, "pull", "d", "--at", "v1")
        ada.has(version(1), "a pull from the own node")
        _, ticket = ada.serve("d")
        squeezed(ben, ben.home, "clone", ticket)
        ben.has(version(2), "a clone")
        squeezed(ben, ben.home, "pull", "d", "--at", "v1")
        ben.has(version(1), "a pull from a peer")


def mount_point(ada):
    patterns = {".meshignore": b"filler\n"}
    first = ada.push(version(1) | patterns)
    ada.push(version(2) | patterns)
    with mounted(ada.d):
        ada.pulls(version(2) | patterns)
        squeezed(ada, ada.d, "pull", "d", "--at", first)
        ada.has(version(1) | patterns, "a mount point")


def coarse_times(ada):
    image = ada.place.path("image")
    subprocess.run(["mkfs.ext4", "-q", "-I", "128", image, "64M"], check=True, capture_output=True)
    with mounted(ada.home, "-o", "loop", image):
        for text in (b"1", b"2", b"3"):
            ada.write("d/a", text)
            ada.must("push", "d")
            for _ in range(2):
                ada.write("d/a", "x")
                ada.refuses("not pushed")
                ada.pulls({"a": text}, "--force")


USERFAULTFD = {"x86_64": 323, "aarch64": 282}
UFFDIO_API, UFFDIO_REGISTER = 0xC018AA3F, 0xC020AA00


@contextlib.contextmanager
def half_a_write(path, data):
    """Stops one write() of `data` and as many zeros halfway, at a page fault in its buffer."""
    faults = ctypes.CDLL(None).syscall(USERFAULTFD[platform.machine()],
                                       os.O_CLOEXEC | os.O_NONBLOCK)
    with mmap.mmap(-1, 2 * len(data), mmap.MAP_PRIVATE) as buffer, open(path, "r+b", 0) as file:
        start = ctypes.addressof(ctypes.c_char.from_buffer(buffer))
        fcntl.ioctl(faults, UFFDIO_API, struct.pack("3Q", 0xAA, 0, 0))
        fcntl.ioctl(faults, UFFDIO_REGISTER, struct.pack("4Q", start + len(data), len(data), 1, 0))
        buffer.write(data)
        writer = threading.Thread(target=file.write, args=(buffer,))
        writer.start()
        try:
            assert select.select([faults], [], [], 60)[0], "the write stops"
            yield
        finally:
            os.close(faults)
            writer.join()


def stalled_writer(ada):
    """The file's times change before the write begins, and not again."""
    half = 1 << 20
    (ada.home / "memory").mkdir()
    with mounted(ada.home / "memory"):
        for path in "d", "memory/d":
            ada.push({"a": noise(1, 2 * half)}, path=path)
            with half_a_write(ada.home / path / "a", noise(2, half)):
                push = ada.start("push", path).process
                with contextlib.suppress(subprocess.TimeoutExpired):
                    push.wait(2)  # Only a push that does not wait for the write can end.
            ada.checks.equal(push.wait(60), 0, f"the push of {path}")
            remove(ada.home / path)
            ada.pulls({"a": noise(2, half) + bytes(half)}, path=path)


def can_stall():
    faults = ctypes.CDLL(None).syscall(USERFAULTFD.get(platform.machine(), -1), os.O_CLOEXEC)
    if faults < 0:
        print("skipped: a stalled write needs userfaultfd")
        return False
    os.close(faults)
    return True


def test(checks):
    has_loops = os.access("/dev/loop-control", os.W_OK)
    if not has_loops:
        print("skipped: coarse times need a loop device")
    for case in (full_disk, mount_point, *[coarse_times] * has_loops,
                 *[stalled_writer] * can_stall()):
        with Place("pull") as place:
            case(User(checks, place, case.__name__))


if __name__ == "__main__":
    if sys.argv[1:] != ["inside"]:
        within = ["unshare", "-m" if os.geteuid() == 0 else "-rm"]
        if subprocess.run([*within, "true"], capture_output=True, check=False).returncode != 0:
            print("SKIP: no mount namespaces here")
            sys.exit(77)
        os.execvp("unshare", [*within, sys.executable, __file__, "inside"])
    main(test)
