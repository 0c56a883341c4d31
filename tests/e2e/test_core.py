#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the first four layers implement core.h, and that examples/mesh_node.c replicates when
it is linked with only those layers, and when it is linked with the whole library."""

import re
import subprocess
import sys
from pathlib import Path

from support import ROOT, Checks, Place, command, main

sys.path.append(str(Path(ROOT, "tests/support")))
from ports import free_port  # noqa: E402

BUILD = Path(ROOT, "build")
ALONE = BUILD / "tests/core/mesh_node"
WHOLE = BUILD / "examples/mesh_node"
EXAMPLE_LINES_MAX = 300


class Shell:
    """A running mesh_node."""

    def __init__(self, program: Path, *arguments: str) -> None:
        self.process = subprocess.Popen([program, *arguments], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True, bufsize=1)
        self.events: list[str] = []

    def __enter__(self) -> Shell:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.communicate()

    def line(self) -> str:
        line = self.process.stdout.readline()
        assert line, f"mesh_node ended with {self.process.wait()}"
        if line.startswith("peer: "):
            self.events.append(line.rstrip("\n"))
        return line.rstrip("\n")

    def ask(self, request: str) -> list[str]:
        """The lines of the answer. The last one is "ok" or an error."""
        print(request, file=self.process.stdin)
        lines = [self.line()]
        while not lines[-1].startswith(("ok", "error: ")):
            lines.append(self.line())
        return [line for line in lines if not line.startswith("peer: ")]

    def await_event(self, event: str) -> None:
        while event not in self.events:
            self.line()

    def finish(self) -> int:
        self.process.stdin.close()
        self.process.stdin = None
        return self.process.wait()


def output(*argv: str | Path) -> str:
    return subprocess.run(argv, cwd=ROOT, check=True, capture_output=True, text=True).stdout


def interface(checks: Checks) -> None:
    header = output("cc", "-Iinclude", "-E", "-P", "include/meshsync/core.h")
    declared = set(re.findall(r'visibility\("default"\)[^;]*?\b(meshsync_\w+)\(', header))
    defined = set(re.findall(r" [Tt] (\w+)", output("nm", ALONE)))
    checks.that("meshsync_put" in declared, "the header's functions are found")
    checks.equal(declared - defined, {"meshsync_node_backup", "meshsync_restore"},
                 "only backups need a higher layer")
    source = Path(ROOT, "examples/mesh_node.c").read_text("utf-8")
    checks.equal(re.findall(r"#include <meshsync/(.*)>", source), ["core.h"], "one header")
    checks.that(source.count("\n") <= EXAMPLE_LINES_MAX, "the example is short")


def replication(checks: Checks, place: Place, founder: Path, joiner: Path) -> None:
    first = (founder, place.path("first"), f"127.0.0.1:{free_port()}")
    second = (joiner, place.path("second"), "127.0.0.1:0")
    with Shell(*first) as one:
        checks.equal(one.ask("put colour dark red"), ["ok"], "a put")
        with Shell(*second, one.ask("invite")[0]) as two:
            checks.equal(two.ask("get colour"), ["colour = dark red", "ok"], "joined")
            two.ask("put size 9")
            one.await_event("peer: size = 9")
            one.ask("del size")
            two.await_event("peer: size was deleted")
            checks.that(two.ask("get size")[0].startswith("error: "), "a deleted key")
            checks.that("the commands are" in two.ask("del a b")[0], "a malformed command")
            checks.equal(two.finish(), 1, "a failed command is reported")
        checks.equal(one.ask("put colour blue"), ["ok"], "a put without a peer, before a kill")
    with Shell(*second) as two:
        checks.equal(two.ask("put colour green"), ["ok"], "a concurrent put")
        with Shell(*first) as one:
            checks.equal((one.ask("wait"), two.ask("wait")), (["ok"], ["ok"]), "they meet again")
            checks.equal(one.ask("list"), two.ask("list"), "they agree")
            checks.that(re.fullmatch(r"colour = (blue|green) \(conflict\)", one.ask("list")[0]),
                        "both writes are kept")
            checks.equal((one.finish(), two.finish()), (0, 0), "a clean end")
    for name in ("first", "second"):
        checks.equal(command(place.path(name), "verify", "mesh").code, 0, f"{name} is sound")


def test(checks: Checks) -> None:
    interface(checks)
    for founder, joiner in ((ALONE, WHOLE), (WHOLE, ALONE)):
        with Place("core") as place:
            replication(checks, place, founder, joiner)


if __name__ == "__main__":
    main(test)
