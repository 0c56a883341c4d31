#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""MESHSYNC_COMPAT and --compat select the results of release 0.3, wherever a command runs."""

import json
import os
from pathlib import Path

from http_support import Api, C
from scrape import get, url_of
from support import Answer, Checks, Node, Place, main, until

RULES = {"title": "Row", "properties": {"note": {"type": "string"}}}


def commands(checks: Checks, node: Node, name: str, variable: str, old: bool) -> None:
    def run(*words: object, data: str | None = None) -> Answer:
        return node.run(*words, data=data, env={**os.environ, "MESHSYNC_COMPAT": variable})

    def must(*words: object, data: str | None = None) -> Answer:
        answer = run(*words, data=data)
        assert answer.code == 0, (words, answer)
        return answer

    must("collection", "s", name, "--type", "register")
    must("rules", "s", name, "-", data=json.dumps(RULES))
    checks.equal(json.loads(must("rules", "s", name).out), RULES, f"{name}: rules read as given")
    checks.equal(run("put", "s", name, "k", "--json-value", '{"note": null}').code == 0, old,
                 f"{name}: the dialect")
    must("put", "s", name, "k", "--json-value", '{"note": "x"}')
    checks.equal([run("drift", f"s/{name}", f"s/{name}", *more).code
                  for more in ([], ["--strict"])],
                 [0 if old else 1, 1], f"{name}: a report that judged nothing")

    files = Path(node.folder).with_name(f"{name}-files")
    must("collection", "s", files.name, "--type", "register")
    must("folder", "add", "s", files, "--receive-only", "--ignore", "secret")
    (files / "secret").write_text("x")
    must("folder", "add", "s", files)
    (files / "new").write_text("x")
    must("folder", "sync", "s", files)
    checks.equal([row["key"] for row in run("scan", "s", files.name, "--json").lines()],
                 ["new"] if old else [], f"{name}: a folder that is added again")
    must("folder", "remove", "s", files)


def lists(checks: Checks, api: Api, old: bool) -> None:
    for path in (C, C + "/r/keys", C + "/e/keys/k"):
        plain, paged = (api.expect(200, "GET", path + query, None, {"Accept": "application/json"})
                        for query in ("", "?page_size=100"))
        checks.equal(paged.json()["items"], api.get(path).lines(), f"page_size at {path}")
        checks.equal(plain.body, (api.get(path) if old else paged).body, f"Accept at {path}")


def unscanned_changes(checks, place, node):
    """No daemon runs, so only `folder add` itself can notice the change."""
    changes = {"new": lambda root: (root / "local").write_text("x"),
               "edited": lambda root: (root / "shared").write_text("private"),
               "deleted": lambda root: (root / "shared").unlink(),
               "unchanged": lambda root: None}
    for name, change in changes.items():
        root = Path(place.path(name))
        root.mkdir()
        (root / "shared").write_text("x")
        for options in ((), ("--receive-only",)):
            assert node.run("folder", "add", "s", root, *options).code == 0
            assert node.run("folder", "sync", "s", root).code == 0
        before = node.run("scan", "s", name).out
        assert "shared" in before
        change(root)
        again = node.run("folder", "add", "s", root, env={**os.environ, "MESHSYNC_COMPAT": "0.3"})
        checks.equal(again.code != 0, name in ("new", "edited"), f"{name}: refused")
        assert node.run("folder", "sync", "s", root).code == 0
        checks.equal(node.run("scan", "s", name).out, before, f"{name}: nothing is published")


def test(checks: Checks) -> None:
    with Place("compat") as place:
        api = Api(checks, place)
        node = api.node
        api.fill()
        lists(checks, api, False)
        commands(checks, node, "variable", "0.3", True)
        wrong = node.run("status", env={**os.environ, "MESHSYNC_COMPAT": "3"})
        checks.that(wrong.code == 2 and "MESHSYNC_COMPAT" in wrong.err, "an unknown value", wrong)
        node.stop()
        commands(checks, node, "stopped", "0.3", True)
        commands(checks, node, "default", "", False)
        unscanned_changes(checks, place, node)

        mirror = Path(place.path("mirror"))
        node.run("collection", "s", "mirror", "--type", "register")
        node.run("folder", "add", "s", mirror, "--receive-only")
        (mirror / "local").write_text("x")
        api.start(f"[node]\ncompat = 0.3\n[folder mirror]\nspace = s\npath = {mirror}")
        lists(checks, api, True)
        commands(checks, node, "inherited", "", True)
        commands(checks, node, "overridden", "0.4", False)
        assert node.run("folder", "sync", "s", mirror).code == 0
        checks.equal(node.run("get", "s", "mirror", "local").code, 1, "[folder] resets nothing")
        again = node.run("folder", "add", "s", mirror)
        checks.that(again.code != 0 and "local changes" in again.err, "they stay local", again)
        assert node.run("folder", "add", "s", mirror, "--reset").code == 0
        assert node.run("folder", "sync", "s", mirror).code == 0
        checks.equal(node.run("get", "s", "mirror", "local").code, 0, "--reset publishes them")

        ticket = node.json("space", "invite", "s").one()["ticket"]
        node.stop()
        late = place.node("late")
        assert late.run("space", "join", ticket).code == 0
        assert late.start(extra=("--compat", "0.3", "--metrics", "127.0.0.1:0"))
        checks.that(until(lambda: get(url_of(late), "/readyz")[0] == 200, 30),
                    "readiness waits only for configured spaces")


if __name__ == "__main__":
    main(test)
