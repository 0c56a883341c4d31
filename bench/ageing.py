#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Ages a mesh by a visiting job, a ticket and ten tags a day, and compares the CPU time of
everyday operations with that in a mesh of seven days. Fails if one has more than doubled, if
`doctor` finds a fault, or if the relay does not work.

Both meshes are aged in the past under libfaketime, and measured in turns on the real clock."""

import argparse
import glob
import json
import os
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from growth import WAIT_S, cpu_s

import meshsync

YOUNG_DAYS = 7
ROWS = 100
TAGS_A_DAY = 10
ROUNDS = 9
RATIO_MAX = 2


def free_address() -> str:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{probe.getsockname()[1]}"


class Mesh:
    """An office, a laptop and a relay, which keep their addresses."""

    def __init__(self, build: Path, folder: Path) -> None:
        self.build, self.folder = build, folder
        self.edits = 0

    def address(self, name: str) -> str:
        file = self.folder / f"{name}.address"
        if not file.exists():
            file.write_text(free_address())
        return file.read_text()

    def online(self, name: str, **options: Any) -> Any:
        return meshsync.open(self.folder / name, listen=[self.address(name)], lan=False, **options)

    def offline(self, name: str) -> Any:
        return meshsync.open(self.folder / name, network=False)

    def meshnode(self, node: str, *arguments: str) -> str:
        done = subprocess.run([self.build / "meshnode", "-d", self.folder / node, *arguments],
                              capture_output=True, text=True, timeout=WAIT_S, check=False)
        if done.returncode != 0:
            sys.exit(f"meshnode {arguments[0]} failed on the {node}:\n{done.stdout}{done.stderr}")
        return done.stdout.strip()

    def found(self) -> Any:
        """Creates the space, and returns the ticket for the jobs that visit by bundle."""
        with self.online("office") as office, self.online("laptop") as laptop:
            space = office.space("lab")
            space.table("rows").update({f"k{row}": "new" for row in range(ROWS)})
            laptop.join(space.invite(), wait=WAIT_S)
            ticket = space.invite(role="reader")
            space.create_bundle(self.folder / "first")
        return ticket

    def visit(self, office: Any, ticket: Any, *, clones: bool, leaves: bool) -> None:
        """Copying the whole space every day would take quadratic time, so most jobs only get the
        bundle of the first day."""
        first, reply = self.folder / "first", self.folder / "job" / "reply"
        with self.online("job") if clones else self.offline("job") as job:
            space = job.join(ticket, wait=WAIT_S if clones else None)
            if not clones:
                job.apply_bundle(first)
            if leaves:
                space.leave()
            if not clones:
                space.create_bundle(reply, since=first)
                office.apply_bundle(reply)
        shutil.rmtree(self.folder / "job")
        (self.folder / "job.address").unlink(missing_ok=True)

    def age(self, days: int, clone_every: int) -> None:
        standing = self.found()
        with self.online("office") as office:
            space = office.space("lab")
            for day in range(1, days + 1):
                os.environ["FAKETIME"] = f"-{days - day}d"
                ticket = space.invite(role="reader", expires="1h")
                clones = day % clone_every == 1 % clone_every
                self.visit(office, ticket if clones else standing, clones=clones,
                           leaves=day % 4 != 0)  # The others crash.
                for tag in range(day * TAGS_A_DAY, (day + 1) * TAGS_A_DAY):
                    space.table("rows")[f"k{tag % ROWS}"] = str(tag)
                    space.tag(f"v{tag}")

    def cost_ms(self, *arguments: str) -> float:
        start = cpu_s()
        self.meshnode("office", *arguments)
        return (cpu_s() - start) * 1e3

    def round(self) -> dict[str, float]:
        """Measures commands on the stopped office. A reconnection starts the laptop, brings it that
        put and that tag, and stops it. It includes the work of both nodes."""
        self.edits += 1
        tag = f"edit{self.edits}"
        costs = {"put": self.cost_ms("put", "lab", "rows", "k0", tag),
                 "get": self.cost_ms("get", "lab", "rows", "k0"),
                 "tag": self.cost_ms("tag", "lab", tag)}
        with self.online("office") as office:
            version = office.space("lab").version
            start = cpu_s()
            with self.online("laptop", peers=[self.address("office")]) as laptop:
                laptop.space("lab").wait(version, timeout=WAIT_S)
            costs["reconnection"] = (cpu_s() - start) * 1e3
        return costs

    def check(self) -> None:
        with self.online("relay") as relay:
            with self.online("office") as office, self.online("laptop") as laptop:
                space = office.space("lab")
                space.add_relay(relay.create_mailbox("lab", address=self.address("relay")))
                space.wait_relay(WAIT_S)
                laptop.space("lab").wait(space.version, timeout=WAIT_S)
                laptop.space("lab").wait_relay(WAIT_S)
            for sender, receiver in ("office", "laptop"), ("laptop", "office"):
                self.meshnode(sender, "put", "lab", "rows", "relayed", sender)
                for node in sender, receiver:
                    self.meshnode(node, "wait", "lab", "--relay", "--timeout", "120")
                if self.meshnode(receiver, "get", "lab", "rows", "relayed") != sender:
                    sys.exit(f"the relay did not bring the {sender}'s write to the {receiver}")
            with self.online("laptop", peers=[self.address("office")]) as laptop, subprocess.Popen(
                    [self.build / "meshnode", "-d", self.folder / "office", "run",
                     "--listen", self.address("office")], stdout=subprocess.DEVNULL) as server:
                try:
                    laptop.space("lab").wait(peers=1, agreed=True, timeout=WAIT_S)
                    self.meshnode("office", "wait", "lab", "--relay", "--timeout", "120")
                    self.meshnode("office", "doctor")
                finally:
                    server.terminate()


def aged(given: argparse.Namespace, folder: Path, days: int) -> Mesh:
    libraries = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not libraries:
        sys.exit("cannot simulate days: install the package libfaketime")
    folder.mkdir()
    clock = {"LD_PRELOAD": libraries[0], "FAKETIME": f"-{days}d", "FAKETIME_NO_CACHE": "1",
             "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0"}
    subprocess.run([sys.executable, __file__, "--age", folder, "--days", str(days),
                    "--clone-every", str(given.clone_every)], env=os.environ | clock, check=True)
    return Mesh(given.build, folder)


def compare(young: Mesh, old: Mesh, days: int) -> bool:
    """Prints a line of JSON for each operation, and returns whether all are within the limit."""
    rounds = [(young.round(), old.round()) for _ in range(ROUNDS + 1)][1:]
    passes = True
    for what in rounds[0][0]:
        before, after = (statistics.median(pair[side][what] for pair in rounds) for side in (0, 1))
        print(json.dumps({"bench": "ageing", "what": what, "days": days,
                          "young_ms": round(before, 2), "old_ms": round(after, 2),
                          "ratio": round(after / before, 2)}), flush=True)
        passes = passes and after <= RATIO_MAX * before
    return passes


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=Path("build"))
    parser.add_argument("--days", type=int, default=730)
    parser.add_argument("--clone-every", type=int, default=243, metavar="DAYS",
                        help="how often the job copies the whole space over the network")
    parser.add_argument("--age", type=Path, help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.days < 1 or given.clone_every < 1:
        parser.error("--days and --clone-every must be at least 1")
    if given.age:
        Mesh(given.build, given.age).age(given.days, given.clone_every)
        return
    with tempfile.TemporaryDirectory() as folder:
        young = aged(given, Path(folder, "young"), YOUNG_DAYS)
        old = aged(given, Path(folder, "old"), given.days)
        passes = compare(young, old, given.days)
        old.check()
    print("the relay works, and doctor passes", file=sys.stderr)
    if not passes:
        sys.exit(f"an operation costs more than {RATIO_MAX} times as much as on day {YOUNG_DAYS}")


if __name__ == "__main__":
    main()
