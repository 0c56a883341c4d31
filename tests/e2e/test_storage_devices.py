#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A kept storage opens with its kept node, ticket and read key. Devices keep syncing through a
storage after a key rotation or a restore, and with wrong clocks. With --keep, this build first
writes the kept files of the unreleased formats."""

import json
import os
import random
import shutil
import sys
import tarfile
import time
from functools import partial
from pathlib import Path

from outlook_file import fast_clock
from read_keys import Owner, files
from stepped_bucket import URL, Actor, Bucket
from support import Place, main

VECTORS = Path(__file__).resolve().parents[1] / "vectors"
# 2 has sealed manifests. 3 continues 1, whose space has version 3, so its `id` has format 2.
KEPT = [VECTORS / f"storage-{number}.tar.xz" for number in (1, 2, 3)]
LARGE = random.Random(0).randbytes(210_000)  # Several chunks.


def tree(machine):
    return {name: (machine.home / "d" / name).read_bytes() for name in files(0)}


def set_clock(machine, offset):
    machine.env |= fast_clock() | {"FAKETIME": offset, "DONT_FAKE_MONOTONIC": "1"}


def archive_owner(owner, path):
    shared = owner.must("share", "d", "--write", "--expires", "never", "--json")
    owner.write("ticket", shared.one()["ticket"])
    owner.push("d", files(2))
    with tarfile.open(path, "w:xz") as archive:
        for name in ("key", "revoked", "ticket", "disk", "d.mesh", *(
                f"meshnode-data/{part}" for part in ("data.mdb", "identity.key", "writer.lock"))):
            archive.add(owner.home / name, name)


def keep():
    with Place("storage") as place:
        owner = Owner(place)
        owner.write("d/large", LARGE)
        # The URL is relative to each command's directory, so the files work anywhere.
        owner.push("d", files(1), "--tag", "v1", "--to", "/proc/self/cwd/disk")
        owner.write("revoked", owner.key("d", "old"))
        owner.write("key", owner.key("d"))
        owner.must("share", "d", "--revoke-key", "old")
        archive_owner(owner, KEPT[1])
        owner = Owner(place)
        os.mkdir(owner.node.folder, 0o700)
        with tarfile.open(KEPT[0]) as archive:
            archive.extractall(owner.home)
        owner.must("pull", "d")
        archive_owner(owner, KEPT[2])
        assert owner.text("disk/id").startswith("meshsync storage 2 ")


def kept(path, checks, place):
    owner, guest, job = (Owner(place) for _ in range(3))
    os.mkdir(owner.node.folder, 0o700)
    with tarfile.open(path) as archive:
        archive.extractall(owner.home)
        age_s = max(0, int(time.time() - archive.getmember("ticket").mtime) - 60)
    for machine in owner, guest, job:  # The ticket was valid for a day.
        set_clock(machine, f"-{age_s}")
    for machine in guest, job:
        (machine.home / "disk").symlink_to(owner.home / "disk")
    ticket, key, revoked = ((owner.home / name).read_text()
                            for name in ("ticket", "key", "revoked"))
    checks.equal("revoked" in job.run("clone", revoked).err, True, "the revoked key is refused")
    job.must("clone", key, "--at", "v1")
    checks.equal(tree(job), files(1), "the read key gets a version under the first storage key")
    guest.must("clone", ticket)
    checks.equal(tree(guest), files(2), "the ticket gets the last version")
    checks.equal((guest.home / "d/large").read_bytes() == LARGE, True, "and its large file")
    guest.push("d", files(3))
    owner.must("pull", "d", "--at", "main")
    checks.equal(tree(owner), files(3), "the kept node continues")


def rotated_and_restored(checks, place):
    owner, guest, late = (Owner(place) for _ in range(3))
    owner.push("d", files(1), "--to", place.path("disk"))
    guest.must("clone", owner.must("share", "d", "--write", "--json").one()["ticket"])
    for seed, (one, other) in enumerate([(owner, guest), (guest, owner)], 2):
        one.must("key", "rotate", "--anyway")
        one.push("d", files(seed))
        other.must("pull", "d", "--at", "main")
        checks.equal(tree(other), files(seed), "a push under a rotated key arrives")
    owner.must("backup", "saved")
    owner.push("d", files(4))
    shutil.rmtree(owner.node.folder)
    owner.must("restore", "saved", "-d", owner.node.folder)
    owner.push("d", files(5))
    late.must("clone", owner.must("share", "d", "--json").one()["ticket"])
    guest.must("pull", "d", "--at", "main")
    checks.equal([tree(late), tree(guest)], [files(5)] * 2, "a restored node catches up and pushes")


def after_the_ticket_expired(checks, place):
    with Bucket(place) as bucket:
        ada, timely, late, reader = map(bucket.machine, ("ada", "timely", "late", "reader"))
        ada.write("d/x", "1")
        ada.must("push", "d", "--to", URL)
        ticket = ada.share("d", "--write")
        timely.must("clone", ticket, "d")  # The owner first sees this after the expiry.
        bucket.is_read_only = True
        checks.that("read key" in reader.must("clone", ticket, "d").err, "read-only credentials")
        bucket.is_read_only = False
        bucket.ahead_s = 2 * 24 * 3600
        checks.that("s behind the storage" in late.must("clone", ticket, "d").err, "a slow clock")
        for machine in ada, timely, late, reader:
            set_clock(machine, "+2d")
        pull = "pull", "d", "--at", "main"
        timely.must("storage", "compact", "d")  # That replaces the envelope with its join.
        ada.write("d/x", "2")
        checks.equal(ada.must("push", "d").err.count("storage confirm"), 1, "one guest is named")
        key = ada.must("share", "d", "--read-key", "reader", "--json").one()["key"]
        timely.must(*pull)
        checks.equal((timely.text("d/x"), late.run(*pull).code, late.text("d/x")), ("2", 5, "1"),
                     "only a guest whose join reached the storage in time reads on")
        checks.equal("confirm" in timely.must("push", "d").err, True, "it knows the late one too")
        bucket.is_read_only = True
        answer = reader.run(*pull)
        checks.that(answer.code == 5 and "read key" in answer.err, "an unknown clone", answer)
        reader.env["MESHNODE_KEY"] = key
        answer = reader.run(*pull)
        checks.that(reader.text("d/x") == "2", "continues with a read key", answer)


def wrong_clocks(checks, place):
    """Each pusher's version reaches everyone, and spoils neither tickets nor the order."""
    owner, guest, newcomer = (Owner(place) for _ in range(3))
    owner.push("d", files(0), "--to", place.path("disk"))
    key = owner.key("d")
    ticket = owner.must("share", "d", "--write", "--json").one()["ticket"]
    guest.must("clone", ticket)
    for seed, (offset, other) in enumerate([("-1y", "+1y"), ("+10m", "+0"), ("+1y", "-1y")], 1):
        side = "behind" if offset[0] == "-" else "ahead of"
        set_clock(guest, offset)
        notes = guest.push("d", files(seed))["notes"]
        checks.that(f"s {side} the storage" in str(notes), "its owner is told", notes)
        job = guest.job(key)
        set_clock(job, other)
        job.must("pull")
        checks.equal(owner.must("pull", "d", "--at", "main").err.count("clock"), 0, "no one else")
        checks.equal([tree(job), tree(owner)], [files(seed)] * 2, f"a push at {offset} arrives")
    newcomer.must("clone", ticket)
    newcomer.push("d", files(4))
    owner.must("pull", "d", "--at", "main")
    owner.push("d", files(5))
    owner.must("prune", "d", "--keep", "2", "--yes")
    job = newcomer.job(key)
    job.must("pull")
    checks.equal(tree(job), files(4), "a prune keeps the last versions, whatever their dates")
    set_clock(guest, "+0")
    guest.must("pull", "d", "--at", "main", "--force")  # Its version was pruned.
    guest.push("d", files(6))
    owner.must("pull", "d", "--at", "main")
    last = json.loads(owner.must("log", "d", "--json").out.splitlines()[0])
    checks.that(tree(owner) == files(6) and last["time_ms"] < (time.time() + 300) * 1000,
                "a corrected clock dates its versions rightly again", last)
    set_clock(guest, "+1y")
    guest.push("d", files(7))
    owner.must("access", "revoke", "d", last["author"])
    owner.must("pull", "d", "--at", "main")
    checks.equal(tree(owner), files(7), "a revocation keeps what a fast clock had pushed")


def early_warning(checks, place):
    with Bucket(place) as bucket:
        ada, guest = bucket.machine("ada"), bucket.machine("guest")
        ada.write("d/a", "1")
        ada.must("push", "d", "--to", URL)
        guest.must("clone", ada.share("d", "--write"), "d")
        set_clock(guest, "+1y")
        guest.write("d/a", "2")
        push = Actor(bucket, guest, "push", "d")
        assert push.run(until="PUT ")
        push.kill()
        checks.that("ahead of the storage" in push.errors, "before any upload", push.errors)
        notes = guest.must("push", "d").err
        checks.that(notes.count("ahead of the storage") == 1 and "ticket had closed" not in notes,
                    "the clock is named once, and closes no ticket", notes)


def tag_after_a_fast_clock(checks, place):
    """The snapshot stores a future-dated change after the tag that includes it."""
    owner, guest = Owner(place), Owner(place)
    owner.push("d", files(0), "--to", place.path("disk"))
    key = owner.key("d")
    guest.must("clone", owner.must("share", "d", "--write", "--json").one()["ticket"])
    set_clock(guest, "+1y")
    guest.must("collection", "d", "notes", "--type", "register")  # No later change builds on it.
    guest.must("storage", "sync", "d")
    owner.must("pull", "d", "--at", "main")
    owner.push("d", files(1), "--tag", "kept")
    job = owner.job(key)
    for seed in 2, 3:
        owner.push("d", files(seed))
    owner.must("prune", "d", "--keep", "1", "--yes")
    job.must("pull")
    checks.equal(tree(job), files(1), "a job gets the tag after a prune")


def erasure_after_a_fast_clock(checks, place):
    """A tag's lineage omits an erased commit, although that is dated after the erasure."""
    owner, guest = Owner(place), Owner(place)
    owner.must("space", "create", "lab")
    owner.must("collection", "lab", "people", "--type", "register")
    owner.must("storage", "add", "lab", place.path("disk"))
    guest.must("space", "join", owner.must("space", "invite", "lab").out.strip())
    for machine in guest, owner:
        machine.must("storage", "sync", "lab")
    set_clock(guest, "+1y")
    for key, why in ("a", "SECRET"), ("b", "public"):
        guest.must("put", "lab", "people", key, "1", "--job", key, "--why", why, "--input", "x")
    guest.must("del", "lab", "people", "a")
    for machine in guest, owner:
        machine.must("storage", "sync", "lab")
    owner.must("tag", "lab", "v1")
    owner.run("erase", "lab", "people", "a")
    for machine in owner, guest, owner:
        machine.run("storage", "sync", "lab")
    set_clock(owner, "+2y")
    owner.must("put", "lab", "people", "c", "1")
    owner.must("space", "compact", "lab")
    steps = owner.must("lineage", "lab", "people", "--at", "v1", "--json")
    checks.that("public" in steps.out and "SECRET" not in steps.out, "the lineage", steps)


def test(checks):
    if "--keep" in sys.argv:
        keep()
    for scenario in (*(partial(kept, path) for path in KEPT), rotated_and_restored,
                     after_the_ticket_expired, wrong_clocks, early_warning, tag_after_a_fast_clock,
                     erasure_after_a_fast_clock):
        with Place("storage") as place:
            scenario(checks, place)


if __name__ == "__main__":
    main(test)
