#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a node is closed to an earlier release once this one has opened it for writing, that
the refusals lose nothing, and that processes of the two releases never share a node.
usage: upgraded_store.py RELEASE [CASE...]"""

import contextlib
import itertools
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Answer, Checks, Node, Place, command, main, until  # noqa: E402

OLD, NEW = sys.argv[1], "current"
SECONDS = 120
PROGRAM = """
import random, sys, meshsync as ms
DATA = random.Random(1).randbytes(1_200_000)
VERSIONS = {f"v{i}": DATA[:1_100_000 + 5000 * i] for i in range(4)}

def write():
    lab.table("rows", {"x": int}, key={"id": int}).load([{"id": i, "x": i} for i in range(17000)])
    for tag, data in VERSIONS.items():
        lab.files("data").write("file", data)
        lab.tag(tag)

def read():
    assert dict(lab.table("rows").items()) == {i: {"x": i} for i in range(17000)}
    for tag, data in VERSIONS.items():
        assert lab.at(tag).files("data").read("file", timeout=20) == data

with ms.open(sys.argv[1], **eval(sys.argv[2])) as node:
    lab = node.space("lab")
    for line in sys.stdin:
        exec(line)
        print("done", flush=True)
"""


class Program:
    """A Python process that has the space "lab" open."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process

    def do(self, statements: str) -> None:
        assert self.process.stdin and self.process.stdout and self.process.stderr
        with contextlib.suppress(BrokenPipeError):
            os.write(self.process.stdin.fileno(), f"{statements}\n".encode())
        if self.process.stdout.readline() != "done\n":
            raise RuntimeError(self.process.stderr.read())


@contextlib.contextmanager
def opened(release: str, node: Node, **options: object) -> Iterator[Program]:
    package = f"{releases.BUILD}/python" if release == NEW else releases.python_package(release)
    with subprocess.Popen([sys.executable, "-c", PROGRAM, node.folder, repr(options)], text=True,
                          env={**os.environ, "PYTHONPATH": package}, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        program = Program(process)
        program.do("pass")
        yield program


def refusal(release: str, node: Node, **options: object) -> str:
    try:
        with opened(release, node, **options):
            return ""
    except RuntimeError as error:
        return str(error)


def binary(release: str) -> str:
    return MESHNODE if release == NEW else releases.meshnode(release)


def attempt(release: str, node: Node, *words: object) -> Answer:
    return command(node.folder, *words, program=binary(release))


def run(release: str, node: Node, *words: object) -> str:
    answer = attempt(release, node, *words)
    assert answer.code == 0, (release, node.folder, words, answer)
    return answer.out.strip()


def create(place: Place, name: str, release: str) -> Node:
    node = place.node(name)
    node.program = binary(release)
    run(release, node, "init")
    run(release, node, "space", "create", "lab")
    run(release, node, "collection", "lab", "notes", "--type", "register")
    run(release, node, "put", "lab", "notes", "first", "kept")
    return node


def stored(node: Node) -> list[bytes]:
    return [Path(node.folder, name).read_bytes() for name in ("data.mdb", "identity.key")]


def is_refused(checks: Checks, node: Node, looks_damaged: bool = False) -> None:
    reason = "journal" if looks_damaged else "has format 5" if OLD == "0.1" else "newer"
    for words in (("get", "lab", "notes", "first"), ("put", "lab", "notes", "first", "lost"),
                  ("run", "--listen", "127.0.0.1:0"), ("init",), ("repair",)):
        answer = attempt(OLD, node, *words)
        if words == ("repair",) and looks_damaged:
            checks.that("moved aside" in answer.out, "a repair keeps the files", answer)
            for file in Path(node.folder).glob("*.damaged-1"):
                file.rename(file.with_suffix(""))
            continue
        checks.that(answer.code > 0 and reason in answer.err,
                    f"release {OLD} refuses {words} on {Path(node.folder).name}", answer)


@contextlib.contextmanager
def old_reader(node: Node) -> Iterator[None]:
    """A scan that waits for its full pipe keeps the store open, in any release."""
    for key in range(3):
        run(OLD, node, "put", "lab", "notes", f"long{key}", "x" * 100_000)
    with subprocess.Popen([binary(OLD), "-d", node.folder, "scan", "lab", "notes"],
                          stdout=subprocess.PIPE) as process:
        assert process.stdout and os.read(process.stdout.fileno(), 1)
        yield
        assert len(process.stdout.read()) > 300_000
    assert process.returncode == 0


def reading_and_writing(checks: Checks, place: Place) -> None:
    node = create(place, "upgraded", OLD)
    before = stored(node)
    checks.equal(run(NEW, node, "get", "lab", "notes", "first"), "kept", "a command reads")
    checks.equal(refusal(NEW, node, read_only=True), "", "a program reads")
    checks.that(stored(node) == before, "reading changes nothing")
    run(OLD, node, "put", "lab", "notes", "second", "old")
    checks.equal(refusal(NEW, node, network=False), "", "a program opens it, and writes nothing")
    migrated = create(place, "migrated", OLD)
    for release in ("0.3", "0.4-rollback"):
        answer = attempt(NEW, migrated, "migrate", release)
        checks.that(answer.code == 2 and "restore the backup" in answer.err, release, answer)
    run(OLD, migrated, "put", "lab", "notes", "second", "old")
    run(NEW, migrated, "migrate", "0.5")
    for one in (node, migrated, create(place, "new", NEW)):
        before = stored(one)
        is_refused(checks, one)
        checks.that(stored(one) == before, "the refusals change nothing")
        checks.equal(run(NEW, one, "get", "lab", "notes", "first"), "kept", "the value")
        run(NEW, one, "verify", "lab")


def encrypted(checks: Checks, place: Place) -> None:
    if OLD < "0.3":
        return
    node, secret = create(place, "node", OLD), place.write("secret", os.urandom(32))
    os.chmod(secret, 0o600)
    unlock = ("--secret-file", secret)
    run(OLD, node, "encrypt", "--cost", "minimal", *unlock)
    run(NEW, node, "put", "lab", "notes", "second", "new", *unlock)
    run(NEW, node, "backup", place.path("backup"), *unlock)
    answer = attempt(OLD, node, "put", "lab", "notes", "first", "lost", *unlock)
    checks.that(answer.code > 0 and "newer" in answer.err, "the node is refused", answer)
    answer = attempt(OLD, place.node("refused"), "restore", place.path("backup"), *unlock)
    checks.that(answer.code > 0 and "format" in answer.err, "and its backup", answer)
    checks.equal(run(NEW, node, "get", "lab", "notes", "first", *unlock), "kept", "the value")


def killed(checks: Checks, place: Place) -> None:
    """The journal has a few records, or is extended and partly flushed."""
    for name, count, size in (("short", 20, 10), ("extended", 400, 60_000)):
        node = create(place, name, OLD)
        journal = Path(node.folder, "journal")
        with opened(NEW, node, network=False) as program:
            program.do(f"for i in range({count}): lab.table('many')[f'k{{i}}'] = 'x' * {size}")
            program.process.kill()
        checks.equal(journal.stat().st_size > 16 << 20, name == "extended", "the journal's size")
        # These two read the journal before the format, and take a long one for damaged.
        is_refused(checks, node, looks_damaged=name == "extended" and OLD < "0.3")
        with opened(NEW, node, network=False) as program:
            program.do(f"assert list(lab.table('many').values()) == ['x' * {size}] * {count}")
        run(NEW, node, "verify", "lab")


def backups(checks: Checks, place: Place) -> None:
    node, before, after = create(place, "node", OLD), place.path("before"), place.path("after")
    run(OLD, node, "backup", before)
    run(NEW, node, "backup", after)
    refused = place.node("refused")
    answer = attempt(OLD, refused, "restore", after)
    checks.that(answer.code > 0 and "format" in answer.err, "a later backup is refused", answer)
    checks.that(not Path(refused.folder, "data.mdb").exists(), "and nothing is restored")
    for release, file in ((OLD, before), (NEW, before), (NEW, after)):
        restored = place.node(f"{release}-{Path(file).name}")
        run(release, restored, "restore", file)
        run(release, restored, "put", "lab", "notes", "second", "new")
        checks.equal(run(release, restored, "get", "lab", "notes", "first"), "kept", release)


def beside_an_old_owner(checks: Checks, place: Place) -> None:
    node = create(place, "node", OLD)
    assert node.start()
    for options in ({"read_only": True}, {"client": True}, {}):
        message = refusal(NEW, node, **options)
        checks.that("before 0.6: stop that process" in message, f"opening with {options}", message)
        checks.that(OLD < "0.3" or f"(id {node.process.pid})" in message, "the owner", message)
    run(OLD, node, "put", "lab", "notes", "second", "old")
    node.stop()
    with opened(NEW, node, read_only=True):
        checks.that(not node.start(), "an old owner cannot start beside a reader")
        run(NEW, node, "put", "lab", "notes", "third", "new")  # That reader is no obstacle.
    checks.equal(run(NEW, node, "get", "lab", "notes", "second"), "old", "the old owner's write")


def beside_an_old_reader(checks: Checks, place: Place) -> None:
    node = create(place, "node", OLD)

    def refuses(kind: str) -> None:
        for words in (("put", "lab", "notes", "first", "new"), ("run",)):
            answer = attempt(NEW, node, *words)
            checks.that(answer.code > 0 and "before 0.6 has the node open" in answer.err,
                        f"{words} beside a {kind}", answer)
        checks.that(attempt(NEW, node, "migrate", "0.5").code > 0, f"migrate beside a {kind}")
        checks.equal(run(OLD, node, "get", "lab", "notes", "first"), "kept", "the node is old")

    with old_reader(node), opened(NEW, node, read_only=True):
        refuses("reader")
    if OLD >= "0.3":
        assert node.start()
        with opened(OLD, node, client=True):
            node.stop()
            refuses("client")
    node.program = MESHNODE
    checks.that(node.start(), "the node starts once they have ended")
    for options in [{"read_only": True}] * (OLD >= "0.2") + [{"client": True}] * (OLD >= "0.3"):
        message = refusal(OLD, node, **options)
        checks.that("newer" in message, f"a later old program with {options}", message)


def interrupted_migrations(checks: Checks, place: Place) -> None:
    """The release is killed at a sync of its rollback, and then of the way forward."""
    if OLD < "0.4":
        return
    original, node = create(place, "original", OLD), place.node("killed")
    with opened(OLD, original) as program:
        program.do("write()")
        assert until(lambda: len(list(Path(original.folder).glob("content/*/data/*.bin"))) == 1,
                     SECONDS)
    for target in ("0.3", "0.4"):
        for count in itertools.count(1, 1 if sys.argv[2:] else 3):  # Name the case for every sync.
            shutil.rmtree(node.folder, ignore_errors=True)
            shutil.copytree(original.folder, node.folder)
            code = subprocess.run(["strace", "-o", os.devnull, "-e", "trace=fdatasync", "-e",
                                   f"inject=fdatasync:signal=KILL:when={count}", binary(OLD), "-d",
                                   node.folder, "migrate", target], capture_output=True,
                                  timeout=SECONDS, check=False).returncode
            for options in ({"read_only": True}, {"network": False}):
                with opened(NEW, node, **options) as program:
                    program.do("read()")
            run(NEW, node, "migrate", "0.5")
            with opened(NEW, node) as program:
                assert until(lambda: any(Path(node.folder).glob("content/*/data/*.part")), SECONDS)
                program.do("read()")
            run(NEW, node, "verify", "lab")
            if code != -9:
                break
        checks.that(code == 0 and count > 3, f"migrate {target} was killed at several syncs", count)
        run(OLD, original, "migrate", target)


def test(checks: Checks) -> None:
    for case in (reading_and_writing, encrypted, killed, backups, beside_an_old_owner,
                 beside_an_old_reader, interrupted_migrations):
        if case.__name__ in sys.argv[2:] or not sys.argv[2:]:
            with Place(case.__name__) as place:
                case(checks, place)


if __name__ == "__main__":
    main(test)
