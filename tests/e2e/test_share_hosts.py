#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The commands of the README copy a data set, a folder and a table between two network namespaces.
Two hosts without a route to each other copy the folder and the table through a relay."""

import os
import re
import socket
from pathlib import Path

from network_namespaces import Networks, again, inside, run
from sharers import Machine, first_line
from support import ROOT, Place, main

ROWS = "id,total\n1,1.5\n2,2.5\n10,3.5\n"


def commands(heading):
    """Returns the arguments of each command in a section of the README."""
    section = Path(ROOT, "README.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"^    meshnode ([^#\n]*)", section, re.M)


def push_and_pull(checks, source, target):
    push, share, clone, pull = commands("Push and pull a data set")
    source.write("images/one", os.urandom(200_000))
    source.must(*push.split())
    ticket = first_line(source.start(*share.split())).split()[2]
    target.must(*clone.replace("TICKET", ticket).split())
    checks.equal(target.tree("images"), source.tree("images"), "the first version arrives")
    source.write("images/two", "x")
    source.must("push", "images")
    target.write("images.mesh", source.text("images.mesh"))  # As 'git pull' would.
    target.must(*pull.split())
    checks.equal(target.tree("images"), source.tree("images"), "the pinned version arrives")


def copy(checks, source, target, options=lambda: ()):
    """Follows the README. Returns the running sharer and the commands that it printed."""
    source.write("dataset/images/one", os.urandom(200_000))
    source.write("sales.csv", ROWS)
    lines = commands("Choose what to share, and how")
    sharers, printed = [], []
    for share, clone in zip(lines[::2], lines[1::2], strict=True):
        sharers.append(source.start(*share.split(), *options()))
        printed.append(first_line(sharers[-1]).split()[1:])
        checks.equal(printed[-1], clone.replace("TICKET", printed[-1][1]).split(), "the next line")
        checks.equal(target.must(*printed[-1]).err, "", "the clone has no complaint")
    checks.equal(sharers[1].process.wait(60), 0, "the second share uses the node of the first")
    checks.equal(target.tree("dataset"), source.tree("dataset"), "the folder arrives")
    checks.equal(target.text("sales.csv"), ROWS, "the table arrives")
    return sharers[0], printed


def test(checks):
    if not inside():
        again(checks)
        return
    with Networks() as networks, Place("hosts") as place:
        hosts = {}
        for number, name in enumerate(("left", "right")):
            hosts[name] = networks.add(name)
            run(f"ip address add 10.7.{number}.1/24 dev {name}")
            run(f"ip address add 10.7.{number}.2/24 dev {name}0", hosts[name])
        run("ip route add 10.7.0.1 via 10.7.1.1", hosts["right"])
        _, printed = copy(checks, Machine(place, "a", hosts["left"]), Machine(place, "b"))
        push_and_pull(checks, Machine(place, "ada", hosts["left"]), Machine(place, "ben"))
        lost = Machine(place, "lost", hosts["right"])
        attempt = lost.start(*printed[0])

        cloud = Machine(place, "cloud", hosts["left"])
        cloud.write("data/file", "x")
        line = first_line(cloud.start("share", "data", "--advertise", "10.7.0.2:7400"))
        socket.create_connection(("10.7.0.2", 7400), 60).close()  # It listens on that port.
        Machine(place, "visitor").must(*line.split()[1:])

        relay = place.node("relay")
        assert relay.start(listen=["10.7.0.1:0"])
        names = iter("mn")
        source, target = Machine(place, "c", hosts["left"]), Machine(place, "d", hosts["right"])
        sharer, printed = copy(checks, source, target, lambda: (
            "--relay", relay.json("relay", "create", next(names)).one()["ticket"]))
        source.write("dataset/later", os.urandom(5000))
        source.share("dataset")
        source.must("wait", "dataset", "--relay")
        sharer.stop()
        target.must(*printed[0], "--anyway")
        checks.equal(target.tree("dataset"), source.tree("dataset"), "the relay has the update")

        code, said = attempt.process.wait(60), lost.text(attempt.log)
        checks.that(code == 3 and "tried 10.7.0.2:" in said and "--relay" in said,
                    "a clone without a route names the address and a remedy", said)


if __name__ == "__main__":
    main(test)
