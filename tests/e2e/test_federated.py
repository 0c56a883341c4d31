#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the commands of the federated learning guide on two nodes, and a task over bundles."""

import json
import os
import re
import signal
import struct
import subprocess

from support import MESHNODE, ROOT, Place, Shapes, converged, main, until


def npy(*rows):
    header = str({"descr": "<f8", "fortran_order": False, "shape": (len(rows), len(rows[0]))})
    return (b"\x93NUMPY\1\0" + struct.pack("<H", len(header)) + header.encode()
            + b"".join(struct.pack(f"<{len(row)}d", *row) for row in rows))


def guide(checks, place, nodes):
    with open(os.path.join(ROOT, "docs", "guides", "federated.md"), encoding="utf-8") as file:
        blocks = dict(re.findall(r"```(\w+)\n(.*?)```", file.read(), re.S))
    shells = []
    for i, node in enumerate(nodes):
        os.mkdir(place.path(str(i)))
        place.write(f"{i}/task.json", blocks["json"])
        place.write(f"{i}/rows.npy", npy(*[[k == i for k in range(10)]] * 1000))
        shells.append(subprocess.Popen(
            ["sh", "-ec", blocks["sh"] + "wait $!"], cwd=place.path(str(i)), text=True,
            stdout=subprocess.PIPE,
            env={**os.environ, "MESHNODE_DIR": node.folder,
                 "PATH": f"{os.path.dirname(os.path.abspath(MESHNODE))}:{os.environ['PATH']}"}))
    for i, shell in enumerate(shells):
        out = shell.communicate(timeout=90)[0]
        checks.that(shell.returncode == 0 and "submitted 1000 rows, 0 clipped" in out and
                    out.count("patients: spent epsilon 1 of 8") == 2, "the guide's commands", out)
        with open(place.path(f"{i}/mean.npy"), "rb") as file:
            mean = struct.unpack("<10d", file.read()[128:])
        checks.equal([round(4 * share) for share in mean], [2, 2] + [0] * 8, "the histogram")


def test(checks):
    shapes = Shapes()

    def ask(node, shape, *words, **more):
        answer = node.json(*words, **more)
        checks.that(answer.code == 0 and answer.lines() and
                    not any(shapes.wrong(shape, line) for line in answer.lines()), words, answer)
        return answer.one()

    def fails(code, text, *words, **more):
        answer = paris.run(*words, **more)
        checks.that(answer.code == code and text in answer.err and not answer.raw, words, answer)

    with Place("federated") as place:
        nodes = paris, oslo = place.node("paris"), place.node("oslo")
        paris.run("space", "create", "lab")
        checks.that(paris.start(), "paris runs")
        oslo.run("space", "join", paris.json("space", "invite", "lab").one()["ticket"])
        checks.that(oslo.start(peers=[paris.address()]) and converged(nodes, "lab"), "oslo runs")
        for node in nodes:
            node.run("access", "name", "lab", os.path.basename(node.folder))
        checks.that(converged(nodes, "lab"), "the names arrive")
        guide(checks, place, nodes)
        ask(paris, "task-budget", "task", "ledger", "lab")
        private = ask(paris, "task", "task", "lab")["id"]
        fails(5, "--budget", "task", "submit", "lab", private, "-", data=npy([0] * 10))

        task = "lab", ask(paris, "task-create", "task", "create", "lab", "-", data=json.dumps({
            "name": "\x1b[2J", "size": 2, "clip": 64, "rounds": 1, "aggregators": ["paris"],
            "contributors": ["paris", "oslo"]}))["id"]
        for words in (task[:1], task):
            checks.that("[2J" in (out := paris.run("task", *words).out) and "\x1b" not in out,
                        "a task's name is escaped", out)
        row = place.write("row.npy", npy([4, 8]))
        late = "timed out in round 1: 0 of 2 inputs, waiting for paris to aggregate"
        fails(1, late, "task", "submit", *task, row, "--timeout", "0.1")
        fails(1, late, "task", "result", *task, "1", "--timeout", "0.1")
        fails(2, "from 1 to 1", "task", "submit", *task, row, "--round", "2")
        fails(2, "directory", "task", "submit", *task, place.folder)
        with subprocess.Popen([MESHNODE, "-d", paris.folder, "task", "aggregate", *task],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as running:
            checks.that(until(lambda: '"open"' in oslo.json("task", *task).out, 30), "it opens")
            checks.equal([node.end(signal.SIGTERM) for node in nodes], [0, 0], "the nodes stop")
            checks.that(running.wait(30) != 0, "an unfinished aggregator reports the stop")

        fails(3, "no node is running", "task", "result", *task, "1")
        ask(paris, "task-submit", "task", "submit", *task, row, "--weight", "3")
        ask(oslo, "task-submit", "task", "submit", *task, "/dev/stdin", data=npy([0, 0]))
        oslo.run("bundle", "create", "lab", place.path("bundle"))
        paris.run("bundle", "apply", place.path("bundle"))
        ask(paris, "task-aggregate", "task", "aggregate", *task, "--once")
        result = ask(paris, "task-result", "task", "result", *task, "1")
        checks.equal(result["mean"], [3, 6], "the weighted mean")
        fails(2, "without quotes", "task", "create", "lab", "-", data='{"clip": "1"}')

        paris.run("backup", place.path("backup"))
        paris = place.node("restored")
        paris.run("restore", place.path("backup"))
        limit = "budget", "patients", "--epsilon", "8", "--delta", "1e-6"
        fails(1, "no budget", *limit[:2])
        fails(2, "both", *limit[:4])
        fails(5, "--spent", *limit)
        for stated, spent in (("0", 1), ("2", 2)):
            checks.equal(round(ask(paris, "task-budget", *limit, "--spent", stated)["spent"], 6),
                         spent, "the higher of the ledger and --spent")


if __name__ == "__main__":
    main(test)
