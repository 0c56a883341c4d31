# SPDX-License-Identifier: Apache-2.0
"""Shared code for the tests of `meshnode doctor` and `meshnode survey`."""

import os
import subprocess
import traceback
from concurrent.futures import ThreadPoolExecutor

from support import MESHNODE, ROOT, Place, Shapes, converged, until

SECONDS = 120
SHAPES = Shapes()


def do(node, *words, **more):
    answer = node.json(*words, **more)
    assert answer.code == 0, (words, answer)
    return answer.one()


def id_of(node):
    return do(node, "id")["id"]


def paste(line):
    """Runs a line as a user would, in a shell and in another directory."""
    path = os.path.dirname(MESHNODE) + os.pathsep + os.environ["PATH"]
    return subprocess.run(["bash", "-c", line], capture_output=True, text=True, cwd="/",
                          env=dict(os.environ, PATH=path), timeout=SECONDS, check=False)


class Scene:
    """Nodes that share the space "s", which has the collection "c"."""

    def __init__(self, checks, place):
        self.checks, self.place = checks, place

    def founder(self, *options):
        node = self.place.node("a")
        do(node, "space", "create", "s", *options)
        do(node, "collection", "s", "c", "--type", "register")
        return node

    def carry(self, source, target, code=0):
        bundle = self.place.path("bundle")
        do(source, "bundle", "create", "s", bundle)
        answer = target.json("bundle", "apply", bundle)
        assert answer.code == code, answer
        os.unlink(bundle)

    def join(self, member, name, *options):
        node = self.place.node(name)
        do(node, "space", "join", do(member, "space", "invite", "s", *options)["ticket"])
        return node

    def member(self, founder, name, *options):
        """A device that is admitted without the network."""
        node = self.join(founder, name, *options)
        self.carry(founder, node)
        self.carry(node, founder)
        return node

    def pair(self, *options):
        """Two running nodes with the same changes. The first runs with the options."""
        a = self.founder()
        b = self.member(a, "b")
        assert a.start(extra=options) and b.start(peers=[a.address()])
        self.connected(a, b)
        return a, b

    def connected(self, *nodes):
        def alive(node):
            rows = self.survey(node, "--cached")["nodes"]
            return sum(row["state"] == "alive" for row in rows) == len(nodes) and rows[0]["peers"]
        assert converged(nodes, "s", SECONDS)
        assert until(lambda: all(alive(node) for node in nodes), SECONDS, 0.2)

    def survey(self, node, *options):
        result = do(node, "survey", "s", *options, seconds=SECONDS)
        assert not SHAPES.wrong("survey", result), SHAPES.wrong("survey", result)
        return result

    def rows(self, node, *options):
        return {row["id"]: row for row in self.survey(node, *options)["nodes"]}

    def doctor(self, node, *words):
        answer = node.json("doctor", *words, seconds=SECONDS)
        result = answer.one()
        assert not SHAPES.wrong("doctor", result) and not answer.err, answer
        assert answer.code == bool(result["findings"]) != result["healthy"], answer
        return result

    def codes(self, node, *words):
        return [finding["code"] for finding in self.doctor(node, *words)["findings"]]

    def healthy(self, *nodes):
        for node in nodes:
            assert until(lambda node=node: not self.codes(node), SECONDS, 0.2), self.doctor(node)
            self.checks.passed += 1

    def finds(self, node, code, *words, says="", exits=(0,)):
        """Waits for a finding, checks its runbook, and runs its command unless `exits` is empty."""
        def found():
            return [finding for finding in self.doctor(node, *words)["findings"]
                    if finding["code"] == code and any(says in e for e in finding["evidence"])]
        findings = until(found, SECONDS, 0.2)
        assert findings, (code, says, self.doctor(node, *words))
        finding = findings[0]
        with open(os.path.join(ROOT, finding["runbook"]), encoding="utf-8") as page:
            self.checks.that(f"`{code}`" in page.read(), f"the runbook explains {code}")
        if exits:
            done = paste(finding["next"])
            self.checks.that(done.returncode in exits, f"the command of {code} works", done)
        return finding


def run_scenes(checks, *scenarios):
    """Runs the scenarios at the same time, because they mostly wait."""
    def run(scenario):
        with Place("doctor") as place:
            try:
                scenario(Scene(checks, place), checks)
            except Exception:
                checks.that(False, scenario.__name__, traceback.format_exc())
    with ThreadPoolExecutor(len(scenarios)) as pool:
        list(pool.map(run, scenarios))
