#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a peer of a folder with rotating checkpoints always has a complete one."""

import os
import shutil
import time
from functools import partial
from pathlib import Path

import support
from folder_steps import sync_rest

SECONDS = 90
FILES = ["config.json", "state/rng", "weights.bin"]


def write(path, data):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(os.urandom(data) if isinstance(data, int) else data)


class Machine:
    def __init__(self, place, name, inviter=None, options=()):
        self.node, self.data = place.node(name), Path(place.path(name + "-files/data"))
        self.data.mkdir(parents=True)
        if inviter:
            self("space", "join", inviter("space", "invite", "lab").out.strip())
        else:
            self("space", "create", "lab")
        self.node.start(extra=options)
        self("folder", "add", "lab", self.data, "--no-guard")
        self("folder", "sync", "lab")

    def __call__(self, *words):
        answer = self.node.run(*words)
        assert answer.code == 0, (words, answer)
        return answer

    def save(self, step, size=2000):
        draft = self.data.parent / "draft"
        for name, data in zip(FILES, (b"{}" * 100, 16, size)):
            write(draft / name, data)
        draft.rename(self.data / f"ckpt-{step}")
        draft.symlink_to(f"ckpt-{step}")
        draft.rename(self.data / "latest")

    def drop(self, step):
        shutil.rmtree(self.data / f"ckpt-{step}")

    def has_key(self, key):
        return "put (file" in self.node.run("history", "lab", "data", key).out

    def names(self):
        return sorted(set(os.listdir(self.data)) - {".meshsync"})

    def files(self, name):
        top = self.data / name
        return sorted(str(path.relative_to(top)) for path in top.rglob("*") if path.is_file())

    def carry(self, other, *options):
        """Sends the changes in a bundle, which has no bytes of files unless the options say so."""
        bundle = self.data.parent / "bundle"
        sync_rest(self.node, "lab")
        self("bundle", "create", "lab", bundle, *(options or ["--no-content"]))
        other("bundle", "apply", bundle, "--trust")
        bundle.unlink()


def stopped(place, name):
    first = Machine(place, name + "1")
    second = Machine(place, name + "2", first)
    first.node.stop()
    second.node.stop()
    return first, second


def stalled(place, name):
    """Returns two stopped machines. The second has checkpoint 0, and only knows of 2 and 3."""
    first, second = stopped(place, name)
    first.save(0)
    write(first.data / "secret", 500)
    first.carry(second, "--content")
    for step in (1, 2, 3):
        first.save(step)
        if step > 1:
            first.drop(step - 2)
        first.carry(second)
    return first, second


def waiting(checks, place):
    first, second = stalled(place, "wait")
    checks.equal(second.names(), ["ckpt-0", "latest", "secret"], "only whole checkpoints show")
    checks.equal(second.files("latest"), FILES, "the link leads to the checkpoint that is here")
    (first.data / "secret").unlink()
    first.carry(second)
    checks.that("secret" in second.names(), "a deletion waits for earlier files")
    first("erase", "lab", "data", "secret")
    first.carry(second)
    checks.equal(second.names(), ["ckpt-0", "latest"], "an erasure takes only its own file")
    first.carry(second, "--content")
    checks.equal(second.names(), ["ckpt-2", "ckpt-3", "latest"], "the bytes end the wait")
    checks.equal(os.readlink(second.data / "latest"), "ckpt-3", "the link follows")

    for size in (300, 400, 500):
        write(first.data / "log", size)
        first("folder", "sync", "lab")
    first.drop(2)
    first.carry(second)
    checks.equal(second.names(), ["ckpt-3", "latest"], "no deletion waits for a changing file")

    for number in range(4200):
        write(first.data / f"many/{number}", 1)
    write(first.data / "many/weights", 2000)
    first.carry(second)
    checks.that("many" not in second.names(), "a large directory waits for its last file")


def resuming(checks, place):
    _, second = stalled(place, "resume")
    second.node.start()
    checks.that(
        support.until(lambda: "wait for ckpt-2/" in second("folder", "status", "lab").out, SECONDS),
        "the status names the awaited file")
    second("folder", "restore", "lab", "ckpt-0")
    for step in (1, 2, 3, 4):
        second.save(step)
        if step > 1:
            second.drop(step - 1)
        write(second.data / "step", b"%d" % step)
        second("folder", "get", "lab", "step")
        checks.equal(second.files("latest"), FILES, "a reused name holds only the new files")
    checks.equal([name for name in second.names() if name.startswith("ckpt")],
                 ["ckpt-0", "ckpt-4"], "the lost checkpoints do not return in part")
    second("folder", "release", "lab", "ckpt-2", "ckpt-3")
    second("folder", "sync", "lab")
    checks.equal(second.files("ckpt-0"), FILES, "a restored checkpoint outlasts the wait")


def slow_link(checks, place):
    """Each checkpoint is deleted before the link can have carried it."""
    first = Machine(place, "slow1", options=("--rate", "400000"))
    second = Machine(place, "slow2", first)
    first.save(0)
    assert support.until(lambda: second.names() == ["ckpt-0", "latest"], SECONDS)
    step, end = 0, time.monotonic() + SECONDS
    while os.readlink(second.data / "latest") == "ckpt-0" and time.monotonic() < end:
        step += 1
        first.save(step, 1_200_000)
        first.drop(step - 1)
        # The job stays in step with its own node, however busy the machine is.
        committed = partial(first.has_key, f"ckpt-{step}/weights.bin")
        assert support.until(committed, SECONDS, 0.7)
    first.node.kill()
    second.node.stop()
    checks.that(os.readlink(second.data / "latest") != "ckpt-0", "the peer advances")
    for name in second.names():
        checks.equal(second.files(name), FILES, f"{name} is complete")


def overwritten_and_unwatched(checks, place):
    first, second = stalled(place, "over")
    first.carry(second, "--content")
    for size in (30_000, 30_001, 30_002):
        write(first.data / "pytorch_model.bin", size)
        first("folder", "sync", "lab")
    first.drop(2)
    first.carry(second)
    checks.that("ckpt-2" in second.names(), "a deletion waits for an overwritten checkpoint")
    first.carry(second, "--content")
    checks.that("ckpt-2" not in second.names(), "until one of its versions has arrived")

    first.save(4)
    os.utime(first.data / "ckpt-4/state/rng", (1000, 1000))
    first.node.start()
    assert support.until(partial(first.has_key, "ckpt-4/weights.bin"), SECONDS)
    first.node.stop()
    first.carry(second)
    checks.that("ckpt-4" not in second.names(), "a directory that a scan finds stays whole")


def deleted_first(checks, place):
    first, second = stopped(place, "early")
    for name in ("old", "secret", "which"):
        write(first.data / name, 2000)
    first.carry(second, "--content")
    with (first.data / "new").open("wb", 0) as new, (first.data / "lock").open("wb"):
        os.utime(first.data / "lock", (time.time() - 60,) * 2)
        new.write(os.urandom(100_000))
        (first.data / "old").unlink()
        (first.data / "secret").unlink()
        first.carry(second, "--content", "--anyway")
        checks.equal(second.names(), ["old", "secret", "which"], "deletions wait for an open file")
        first("erase", "lab", "data", "secret")
        os.utime(first.data / "new", (1000, 1000))
        first.carry(second, "--content", "--anyway")
        checks.equal(second.names(), ["new", "old", "which"], "also an idle one, unlike erasures")
        first.node.start()
        checks.that("data/new" in first.node.run("tag", "lab", "v1").err, "a tag names the file")
        checks.that("wait for new" in first("folder", "status", "lab").out, "the status names it")
        checks.that("folder-blocked" not in first.node.run("doctor").out, "it is no error")
        new.write(b"the rest")
        new.close()
        first.carry(second)
        checks.that("old" in second.names(), "the peer then waits for the bytes")
        first.carry(second, "--content")
        checks.equal(second.names(), ["new", "which"], "an open lock delays nothing")


def authors(checks, place):
    first = Machine(place, "author1")
    second, laptop = Machine(place, "author2", first), Machine(place, "author3", first)
    for machine in (first, second, laptop):
        machine.node.stop()

    def shown():
        return {name: (second.data / name).read_bytes() for name in second.names()}

    for name in "abcd":
        write(first.data / name, b"1")
    first.carry(second)
    first.carry(laptop)
    write(laptop.data / "video", 9000)
    laptop("folder", "sync", "lab")
    for machine, edited, deleted in ((laptop, "a", "b"), (first, "c", "d")):
        write(machine.data / edited, b"2")
        (machine.data / deleted).unlink()
        machine.carry(second)
    checks.equal(shown(), {"a": b"1", "b": b"1", "c": b"2"}, "only the laptop's changes wait")
    second("folder", "get", "lab", "a")
    checks.equal(shown(), {"a": b"2", "b": b"1", "c": b"2"}, "'folder get' does not wait")


def fragments(checks, place):
    first, second = stopped(place, "parts")
    first.save(0)
    first.carry(second, "--content")
    for step in (1, 2, 3):
        for name, size in (("state/rng", 16), ("weights.bin", 50_000)):
            write(first.data / f"ckpt-{step}" / name, size)
            first("folder", "sync", "lab")
        first.drop(step - 1)
        first.carry(second)
    checks.equal(second.names(), ["ckpt-0", "ckpt-3", "latest"], "skipped directories go")
    checks.equal(second.files("ckpt-0"), FILES, "the complete one stays")


def test(checks):
    for case in (waiting, resuming, overwritten_and_unwatched, deleted_first, authors, fragments,
                 slow_link):
        with support.Place("folder-order") as place:
            case(checks, place)


if __name__ == "__main__":
    support.main(test)
