#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that waits, hand-overs and reports count the same copies: kept ones, also behind a hub."""

import os
from pathlib import Path

import support

SECONDS = 90
BRIEFLY = ("--timeout", "0.4", "--json")
WAITS = (("folder", "sync", "s"), ("wait", "s", "--content"))


def must(node, *words):
    done = node.run(*words, seconds=2 * SECONDS)
    assert done.code == 0, (words, done)
    return done


class Star:
    """A camera with a folder, which knows only a hub that keeps nothing."""

    def __init__(self, checks, place):
        self.checks, self.place, self.hub = checks, place, place.node("hub")
        must(self.hub, "space", "create", "s")
        must(self.hub, "content", "want", "s", "ask")
        self.hub.start(extra=("--exchange", "none"))
        self.camera, self.data = self.join("camera"), Path(place.path("data"))
        self.data.mkdir()
        must(self.camera, "folder", "add", "s", self.data)

    def join(self, name, *role):
        node = self.place.node(name)
        must(node, "space", "join", must(self.hub, "space", "invite", "s", *role).out.strip())
        node.start((), extra=("--exchange", "none"))
        self.bring(self.hub, node)
        return node

    def bring(self, source, target):
        version = must(source, "wait", "s", "--json").one()["version"]
        must(target, "wait", "s", "--version", version, "--timeout", str(SECONDS))

    def counts(self, copies, what):
        for words in WAITS:
            must(self.camera, *words, "--peers", str(copies), "--timeout", str(SECONDS))
            more = self.camera.run(*words, "--peers", str(copies + 1), *BRIEFLY)
            self.checks.that("E_TIMEOUT" in more.err, f"{what} ({words[0]})", more)

    def kept(self):
        info = must(self.camera, "content", "info", "s", "data", "clip", "--json").one()
        return sum(holder["retained"] for holder in info["holders"])


def uncommitted(star):
    os.mkfifo(star.data / "pipe")
    with open(star.data / "log", "wb", buffering=0) as log:
        log.write(os.urandom(500))
        done = star.camera.run(*WAITS[0], "--peers", "1", seconds=SECONDS)
        star.checks.that(done.code != 0 and "'log'" in done.err, "an open file is named", done)
    must(star.camera, *WAITS[0], "--peers", "1", "--timeout", str(SECONDS))


def pinned(checks, place):
    star = Star(checks, place)
    (star.data / "clip").write_bytes(os.urandom(300_000))
    must(star.camera, *WAITS[0])
    star.bring(star.camera, star.hub)
    must(star.hub, "content", "pin", "s", "p", "data")
    star.counts(1, "a pin counts")
    checks.equal(star.kept(), 1, "content info agrees")
    must(star.hub, "content", "unpin", "s", "p")
    checks.equal(star.kept(), 0, "until it is removed")
    must(star.hub, "folder", "add", "s", place.path("mirror"), "--collection", "data")
    must(star.hub, "folder", "get", "s", "clip")
    star.counts(1, "a file that was fetched into a folder counts")
    must(star.hub, "folder", "release", "s", "clip")
    checks.that(support.until(lambda: star.kept() == 0, SECONDS), "until it is released")


def test(checks):
    with support.Place("pinned-copies") as place:
        pinned(checks, place)
    with support.Place("kept-copies") as place:
        star = Star(checks, place)
        camera, clip, data = star.camera, star.data / "clip", os.urandom(300_000)
        first = star.join("first")
        (star.data / "tiny").write_text("1")
        star.counts(2, "a tiny file is wherever its change is")
        first.stop()
        clip.write_bytes(data)
        must(camera, *WAITS[0])
        star.bring(camera, star.hub)
        must(star.hub, "get", "s", "data", "clip")
        star.counts(0, "a cache does not count")
        first.start((), [star.hub.address()], ("--exchange", "none"))
        star.bring(camera, first)
        must(first, "folder", "add", "s", place.path("mirror"), "--collection", "data")
        must(first, *WAITS[0], "--timeout", str(SECONDS))
        star.counts(1, "a folder behind the hub counts")
        checks.that(support.until(lambda: star.kept() == 1, SECONDS), "content info agrees")
        uncommitted(star)

        must(camera, "content", "want", "s", "data", "ask", "--until", "2")
        circular = first.run(*WAITS[1], "--peers", "1", *BRIEFLY)
        checks.that("E_TIMEOUT" in circular.err, "a copy that awaits its hand-over", circular)
        checks.that(clip.exists(), "one copy does not free the file")
        second = star.join("second", "--role", "reader")
        checks.that(support.until(lambda: not clip.exists(), SECONDS), "two copies free the file")
        os.unlink(os.path.join(camera.folder, "control.sock"))
        star.counts(2, "a client counts two nodes behind one hub")
        star.hub.kill()
        checks.that(must(second, "get", "s", "data", "clip").raw == data, "the copy is whole")
        alone = (*WAITS[1], "--peers", "1", "--timeout", "0.1")
        checks.that(support.until(lambda: "cannot confirm" in first.run(*alone).err, SECONDS),
                    "a node without peers names the routes that cannot count")


if __name__ == "__main__":
    support.main(test)
