#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that every file argument in --help accepts '-' or another stream, that a directory is
reported as such, and that a failed stream leaves nothing behind. Runs with and without a running
node."""

import hashlib
import json
import os
import random
import subprocess

import placeholders
from support import COMMAND_SECONDS, MESHNODE, Answer, Place, main, until

LARGE = random.Random(1).randbytes(1_200_000)  # More than a pipe, a frame and a hash block hold.
FILE = object()  # Where the name goes in a command line.


def shell(place, node, words, name, before="", after=""):
    """Runs 'BEFORE meshnode WORDS AFTER' in bash, with name unquoted in the place of FILE."""
    line = " ".join(name if word is FILE else word for word in words)
    done = subprocess.run(["bash", "-c", f'{before} "$0" -d "$1" --json {line} {after}', MESHNODE,
                           node.folder], cwd=place.folder, capture_output=True, check=False,
                          stdin=subprocess.DEVNULL, timeout=COMMAND_SECONDS)
    return Answer(done.returncode, done.stdout, done.stderr)


def read(path):
    with open(path, "rb") as file:
        return file.read()


def sealed(data):
    """Whether data ends with the chained hash of docs/internals/backup-format.md."""
    digest, body = bytes(32), data[:-32]
    for at in range(0, len(body), 1 << 20):
        digest = hashlib.blake2b(digest + body[at:at + (1 << 20)], digest_size=32).digest()
    return data.startswith(b"meshsync b") and digest == data[-32:]


class World:
    """A node with data, the commands that name a file, and how to tell that each worked."""

    def __init__(self, checks, place):
        self.checks, self.place, self.count = checks, place, 0
        self.node = node = place.node("node")
        node.run("space", "create", "s")
        node.run("collection", "s", "r", "--type", "register")
        node.run("collection", "s", "m", "--type", "map")
        node.run("put", "s", "r", "large", "--file", place.write("value", LARGE))
        node.run("mset", "s", "m", "large", "f", "--content", "--file", place.path("value"))
        self.changes = node.json("bundle", "create", "s", place.path("bundle"),
                                 "--no-content").one()["changes"]
        self.export = node.json("audit", "export", "s", place.path("export")).one()
        node.run("backup", place.path("backup"), "--no-content")
        place.write("rows", "".join(json.dumps({"key": f"k{i}", "value": "v" * 999}) + "\n"
                                    for i in range(100)))
        place.write("text", LARGE[:100_000])
        place.write("prose", LARGE[:50_000].hex())
        place.write("schema", '{"title": "any"}')
        os.mkfifo(place.path("fifo"))
        os.mkdir(place.path("folder"))
        self.writers = {("backup", None): ["backup", FILE, "--no-content"],
                        ("get", "--file"): ["get", "s", "r", "large", "--file", FILE],
                        ("mget", "--file"): ["mget", "s", "m", "large", "f", "--file", FILE],
                        ("bundle create", None): ["bundle", "create", "s", FILE, "--no-content"],
                        ("audit export", None): ["audit", "export", "s", FILE],
                        ("bundle request", None): ["bundle", "request", "s", FILE]}
        self.readers = {
            ("put", "--file"): ("text", self.put), ("mset", "--file"): ("text", self.mset),
            ("text", "--file"): ("prose", self.text),
            ("import", None): ("rows", self.load), ("restore", None): ("backup", self.restore),
            ("rules", None): ("schema", self.rules),
            ("audit verify", None): ("export", self.verify),
            ("audit export", "--since"): ("export", lambda: self.since(("audit", "export"))),
            ("bundle apply", None): ("bundle", self.apply),
            ("bundle create", "--since"): ("bundle", self.since)}

    def fresh(self):
        self.count += 1
        return f"new{self.count}"

    # Each returns the node, the command line, and a test of the answer.

    def put(self):
        key = self.fresh()
        return self.node, ["put", "s", "r", key, "--file", FILE], lambda _: self.node.run(
            "get", "s", "r", key).raw == LARGE[:100_000]

    def text(self):
        key = self.fresh()
        return self.node, ["text", "s", "m", key, "--file", FILE], lambda _: self.node.run(
            "text", "s", "m", key).out == LARGE[:50_000].hex()

    def mset(self):
        key = self.fresh()
        return self.node, ["mset", "s", "m", key, "f", "--file", FILE], lambda _: self.node.run(
            "mget", "s", "m", key, "f").raw == LARGE[:100_000]

    def load(self):
        return self.node, ["import", "s", "r", FILE, "--format", "jsonl"], lambda answer: (
            answer.one()["rows"] == 100)

    def rules(self):
        return self.node, ["rules", "s", "unused", FILE], lambda answer: (
            answer.one()["rules"] == {"title": "any"})

    def restore(self):
        node = self.place.node(self.fresh())
        return node, ["restore", FILE], lambda _: node.run("get", "s", "r", "large").raw == LARGE

    def apply(self):
        return self.node, ["bundle", "apply", FILE], lambda answer: (
            answer.one()["changes"] == answer.one()["duplicate"] == self.changes)

    def verify(self):
        return self.node, ["audit", "verify", FILE, "--space", self.export["space"], "--digest",
                           self.export["digest"]], lambda answer: answer.one()["verified"]

    def since(self, name=("bundle", "create")):
        return self.node, [*name, "s", self.fresh(), "--since", FILE], lambda answer: (
            answer.one()["changes"] ==
            self.node.json("space", "info", "s").one()["changes"] - self.changes)

    def files(self):
        # A writer that is killed leaves its journal, which is part of the store.
        return (sorted(os.listdir(self.place.folder)),
                sorted({*os.listdir(self.node.folder), "journal"}))

    def refused(self, node, words, name, says, before="", after=""):
        files = self.files()
        answer = shell(self.place, node, words, name, before, after)
        self.checks.that(answer.code > 1 and says in answer.error().get("message", "")
                         and self.files() == files, f"{before} {words} {name} {after}", answer)


def writing(world, words, terminal):
    for before, name, after, report in (
            ("set -o pipefail;", "-", "| cat >out", "err"), ("", "/dev/stdout", ">out", "err"),
            ("", ">(cat >out)", "&& wait $!", "out"),
            ("cat fifo >out &", "fifo", "&& wait", "out")):
        answer = shell(world.place, world.node, words, name, before, after)
        data = read(world.place.path("out"))
        whole = data == LARGE if "--file" in words else sealed(data)
        if world.checks.that(answer.code == 0 and whole, f"{words} {name}", answer):
            said, = (line for line in map(json.loads, getattr(answer, report).splitlines())
                     if "left out" not in line.get("warning", {}).get("message", ""))
            world.checks.equal(said.get("bytes", len(data)), len(data), "the reported size")
    world.refused(world.node, words, "folder", "directory")
    world.refused(world.node, words, "-", "terminal", after=f">{terminal}")
    world.refused(world.node, words, "-", "No space left", after=">/dev/full")


def reading(world, source, make, terminal):
    for before, name in ((f"cat {source} |", "-"), (f"<{source}", "/dev/stdin"),
                         ("", f"<(cat {source})"), (f"cat {source} >fifo &", "fifo")):
        node, words, worked = make()
        answer = shell(world.place, node, words, name, before)
        world.checks.that(answer.code == 0 and worked(answer), f"{words} {name}", answer)
    node, words, _ = make()
    world.refused(node, words, "folder", "directory")
    world.refused(node, words, "-", "directory", before="<folder")
    if source in ("backup", "bundle"):
        for before, says in ((f"head -c -1 {source} |", "is truncated"), (": |", "is truncated"),
                             (f"cat {source} /dev/zero |", "extra bytes"), ("yes |", "is not a b"),
                             (f"(head -c -1000 {source}; head -c 1000 value) |", "damaged"),
                             (f"<{terminal}", "terminal")):
            world.refused(node, words, "-", says, before)


def pipelines(world):
    node, place = world.node, world.place
    world.refused(node, ["backup", FILE], "-", "incomplete", "set -o pipefail;", "| head -c 1")
    world.refused(node, ["put", "s", "r", "k", "--file", "-", "--file", FILE], "value", "--file")
    answer = node.run("import", "s", "r", "/dev/stdin", data=read(place.path("rows")))
    world.checks.equal(answer.code, 0, "/dev/stdin has the default format of '-'")
    other = place.node(world.fresh())
    other.run("space", "join", node.run("space", "invite", "s").out.strip())
    answer = shell(place, node, ["bundle", "create", "s", "-", "--since", FILE], "-",
                   f'set -o pipefail; "$0" -d {other.folder} bundle request s - |',
                   f'| "$0" -d {other.folder} bundle apply -')
    world.checks.that(answer.code == 0 and other.run("get", "s", "r", "large").raw == LARGE,
                      "request, create and apply in one pipeline", answer)


def spools(process):
    folder = f"/proc/{process.pid}/fd"
    paths = [os.path.join(folder, name) for name in os.listdir(folder)]
    return [path for path in paths if ".spool-" in os.path.realpath(path)]


def interrupted(world):
    """While a stream stalls, no file has the key; after kill -9, no file is left."""
    files, backup = world.files(), read(world.place.path("backup"))
    for folder, word in ((world.node.folder, "backup"), (world.place.path("killed"), "restore")):
        with subprocess.Popen([MESHNODE, "-d", folder, word, "-"], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as process:
            if word == "backup":
                process.stdout.read(1)
            else:
                process.stdin.write(backup[:-100])
                process.stdin.flush()
            found = until(lambda process=process: [data for data in map(read, spools(process))
                                                   if len(data) > 1 << 20], 20)
            world.checks.that(found and backup[80:112] not in found[0], f"{word}: no key on disk")
            process.kill()
        world.checks.equal(world.files(), files, f"{word}: nothing is left after a kill")


def test(checks):
    master, terminal = os.openpty()
    with Place("streams") as place:
        world = World(checks, place)
        elsewhere = (("run", "--config"), ("connector check", "--config"),
                     ("config check", None))  # In test_config.py.
        elsewhere += (("task create", None), ("task submit", None))  # In test_federated.py.
        checks.equal({use for use in placeholders.taking(placeholders.uses(), "FILE", "BUNDLE")
                      if "secret-file" not in str(use[1])},  # Those are in test_encryption.py.
                     {*world.writers, *world.readers, *elsewhere}, "every file in --help is tested")
        for running in (False, True):
            if running:
                checks.that(world.node.start(), "the node runs")
            for words in world.writers.values():
                writing(world, words, os.ttyname(terminal))
            for source, make in world.readers.values():
                if not (running and make in (world.restore, world.verify)):  # These use no node.
                    reading(world, source, make, os.ttyname(terminal))
            pipelines(world)
            if not running:
                interrupted(world)
        with open(world.place.path("redirected"), "wb") as file:
            os.fchmod(file.fileno(), 0o644)
            subprocess.run([MESHNODE, "-d", world.node.folder, "backup", "-"], stdout=file,
                           stderr=subprocess.DEVNULL, check=True)
            checks.equal(os.fstat(file.fileno()).st_mode & 0o777, 0o600, "a redirection is private")
        with subprocess.Popen([MESHNODE, "-d", world.node.folder, "backup", "-"],
                              stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
            process.stdout.read(1)
            world.node.kill()
            process.stdout.read()
        checks.equal(process.returncode, 3, "a node that dies during a backup fails the command")
    os.close(master)
    os.close(terminal)


if __name__ == "__main__":
    main(test)
