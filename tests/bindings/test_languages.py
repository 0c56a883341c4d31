#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A program in each language and an emulated Arm node write to one typed table during a partition,
and then read the same rows and digest.

Each language has a program `member FOLDER`, which starts a node that does not listen. The Arm node
is their only link, so stopping it isolates all of them. A member answers each request with a line:

    join TICKET    Join the space "lab", and wait for the first sync.
    dial ADDRESS   Add a peer.
    wait VERSION   Wait until this node has the version.
    write          Commit rows_of(its language) to the table "readings". Answer with the version.
    read           Answer with {"digest": HEX, "rows": [ROW, ...]}, with rows as in rows_of().
"""

import json
import sys
from contextlib import ExitStack, closing
from datetime import datetime, timedelta
from typing import Any

from toolchains import BUILD, LANGUAGES, ROOT, Program

sys.path.insert(0, str(ROOT / "tests/e2e"))
from ml_site import do  # noqa: E402
from support import Checks, Node, Place, main  # noqa: E402

NAMES = ("site", "n", "author", "score", "vector", "at")
EPOCH = datetime.fromisoformat("1970-01-01T00:00+00:00")
MICROSECOND = timedelta(microseconds=1)


def rows_of(author: str) -> list[list[Any]]:
    """All authors write the last key. Times are in microseconds."""
    return [[site, n, f"{author} é", n / 4 if n % 2 else None, [n, -0.5], 1700000000000000 + n]
            for site, n in [*((author, n) for n in range(20)), ("shared", 0)]]


def write_arm(arm: Node) -> str:
    rows = (dict(zip(NAMES, [*row, (EPOCH + at * MICROSECOND).isoformat()]))
            for *row, at in rows_of("Arm"))
    do(arm, "import lab readings - --format jsonl", "\n".join(map(json.dumps, rows)))
    return str(arm.json("wait", "lab").one()["version"])


def read_all(arm: Node, members: dict[str, Program]) -> dict[str, Any]:
    rows = []
    for line in arm.json("scan", "lab", "readings").lines():
        (site, n), (*cells, at) = line["key"].split("/"), line["value"].values()
        rows.append([site, int(n), *cells, (datetime.fromisoformat(at) - EPOCH) // MICROSECOND])
    return {"Arm": {"digest": arm.json("digest", "lab").one()["digest"], "rows": rows},
            **{name: json.loads(member.ask("read")) for name, member in members.items()}}


def test(checks: Checks) -> None:
    commands = {"Python": [sys.executable, str(ROOT / "tests/bindings/member.py")],
                **{name: [str(build("member"))] for name, build in LANGUAGES.items()}}
    with Place("languages") as place, ExitStack() as stack:
        arm = place.node("Arm")
        arm.program, arm.START_SECONDS = str(BUILD / "aarch64/qemu/meshnode"), 120
        do(arm, "space create lab")
        do(arm, "collection lab readings --key site:str,n:i8 "
                "--columns author:str,score:f8,vector:f4[2],at:time")
        assert arm.start()
        ticket = do(arm, "space invite lab")
        members = {name: stack.enter_context(closing(Program(*command, place.path(name))))
                   for name, command in commands.items()}
        for member in members.values():
            member.ask(f"join {ticket}")

        arm.stop()
        versions = [write_arm(arm), *(member.ask("write") for member in members.values())]
        for name, state in read_all(arm, members).items():
            checks.equal(state["rows"], rows_of(name), f"{name} has only its own rows")

        assert arm.start()
        for request in (f"dial {arm.address()}", *(f"wait {version}" for version in versions)):
            for member in members.values():
                member.ask(request)
        states = read_all(arm, members)
        *rows, winner = states["Arm"]["rows"]
        checks.equal(rows, [row for name in sorted(states) for row in rows_of(name)[:-1]],
                     "no row is lost or changed")
        checks.that(winner in [rows_of(name)[-1] for name in states], "one shared row wins")
        for name in members:
            checks.equal(states[name], states["Arm"], f"{name} reads the same rows and digest")
        conflicts = do(arm, "conflicts lab --json")
        checks.that(all(f'"{name} ' in conflicts for name in states),
                    "every shared row is kept as a sibling", conflicts)


if __name__ == "__main__":
    main(test)
