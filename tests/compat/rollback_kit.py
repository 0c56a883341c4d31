# SPDX-License-Identifier: Apache-2.0
"""Writes and reads bulk rows and similar versions of files, with the programs of any release."""

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Answer, Node, command, until  # noqa: E402

SECONDS = 90
CURRENT = "current"
PROGRAM = """
import os, pathlib, random, sys, meshsync as ms
DATA = random.Random(1).randbytes(1_200_000)
VERSIONS = {f"v{i}": {"packed": DATA[:-600_000 - 5000 * i:-1], "plain": DATA[:1_100_000 + 5000 * i]}
            for i in range(4)}

def write_rows(name="rows"):
    lab.table(name, {"x": int}, key={"id": int}).load([{"id": i, "x": i} for i in range(1000)])

def read_rows(name="rows"):
    assert dict(lab.table(name).items()) == {i: {"x": i} for i in range(1000)}

def write_files():
    for tag, files in VERSIONS.items():
        for name, data in files.items():
            lab.files("data").write(name, data)
        lab.tag(tag)
    lab.contents.clean()

def read_files():
    for tag, files in VERSIONS.items():
        for name, data in files.items():
            assert lab.at(tag).files("data").read(name, timeout=20) == data

secret = pathlib.Path(os.environ.get("CREDENTIALS_DIRECTORY", sys.argv[1]), "meshsync.secret")
options = {"secret_file": secret} if "encrypted" in os.path.basename(sys.argv[1]) else {}
with ms.open(sys.argv[1], **options, **eval(sys.argv[2])) as node:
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
            raise RuntimeError(f"{statements}: {self.process.stderr.read()}")


@contextlib.contextmanager
def opened(release: str, node: Node, **options: object) -> Iterator[Program]:
    package = f"{releases.BUILD}/python" if release == CURRENT else releases.python_package(release)
    with subprocess.Popen([sys.executable, "-c", PROGRAM, node.folder, repr(options)], text=True,
                          env={**os.environ, "PYTHONPATH": package}, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        program = Program(process)
        program.do("pass")
        yield program


def attempt(release: str, node: Node, *words: object) -> Answer:
    return command(node.folder, *words,
                   program=MESHNODE if release == CURRENT else releases.meshnode(release))


def run(release: str, node: Node, *words: object) -> str:
    answer = attempt(release, node, *words)
    assert answer.code == 0, (release, node.folder, words, answer)
    return answer.out.strip()


def parts(node: Node) -> list[Path]:
    return sorted(Path(node.folder).glob("content/*/data/*.part"))


def await_pieces(node: Node) -> None:
    """Waits until the old versions of write_files() are split."""
    assert until(lambda: len(parts(node)) >= 6
                 and len(list(Path(node.folder).glob("content/*/data/*.bin"))) == 1, SECONDS)


def is_refused_by_0_3(node: Node) -> bool:
    try:
        with opened("0.3", node, read_only=True):
            return False
    except RuntimeError as error:
        assert "newer version" in str(error), error
        return True
