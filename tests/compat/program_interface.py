#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks that meshnode and the Python package still have the interface of a release. Both builds
are described by sets of facts. Every released fact must remain, and nothing that the release had
may gain a fact of the form "X requires Y".
usage: program_interface.py RELEASE"""

import json
import os
import re
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from released_stores import SECRET, VECTORS, read, site_of  # noqa: E402
from support import COMMAND_SECONDS, Checks, Place, Shapes, command, main  # noqa: E402

HERE = Path(__file__).resolve().parent
# Arguments for the GET routes on the kept store "plain", by a word of the route.
COLLECTIONS = {"files": "files", "content": "files", "lineage": "models", "quarantine": "rows"}
QUERIES = {"diff": "?from=first", "events": "?from=start&limit=1", "profile": "?source=table",
           "drift": "?from=table&to=cells", "lineage": "?upstream"}
# None still selects the released default for a new folder. A known folder keeps its options.
RESTATED = {f"Space.add_folder has the default {name}={value}":
            f"Space.add_folder has the default {name}=None"
            for name, value in (("all_links", False), ("all_modes", False),
                                ("receive_only", False), ("guard", True))}
# None still ends a wait after 30 seconds, unless a transfer is moving.
RESTATED.update({f"{name} has the default timeout=30": f"{name} has the default timeout=None"
                 for name in ("ByColumn.to_dask", "Node.sync", "Space.catch_up", "Space.txn",
                              "Space.wait", "Space.wait_relay", "Table.to_dask")})
# The range includes the released type, with which generated Python clients could write no value.
PUT_BODY = ("OpenAPI paths /v1/spaces/{space}/collections/{collection}/keys/{key} put requestBody "
            "content application/")
RESTATED.update({f"{PUT_BODY}octet-stream{rest}": f"{PUT_BODY}*{rest}" for rest in (
    "", " schema", " schema type", " schema type = string", " schema format",
    " schema format = binary")})


def flags(build: str) -> Iterator[str]:
    def help_of(*words: str) -> str:
        return command(None, "help", *words, program=f"{build}/meshnode").out

    for name in re.findall(r"^  ([a-z]+(?: [a-z-]+(?= |$))?)(?: |$)", help_of(), re.M):
        options = help_of(*name.split()).split("\noptions:")[1]
        for short, long, value, rest in re.findall(r"^  (?:(-\w),|   ) (--[a-z-]+)( [A-Z])?(.*)$",
                                                   options, re.M):
            yield f"{name} {long}" + (" VALUE" if value else "")
            if short:
                yield f"{name} {short} means {long}"
            if rest.endswith("may be repeated"):
                yield f"{name} {long} may be repeated"


def types(at: str, value: Any) -> Iterator[str]:
    yield at
    if value is not None:
        yield f"{at} is {type(value).__name__}"
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from types(f"{at}.{key}", inner)
    elif isinstance(value, list):
        for inner in value:
            yield from types(f"{at}[]", inner)


def json_keys(tree: str) -> Iterator[str]:
    """The end-to-end tests compare the output of the commands with these samples."""
    for name, (sample, _, _) in Shapes(f"{tree}/docs/reference/cli.md").shapes.items():
        yield from types(name, sample)


def openapi(at: str, value: Any) -> Iterator[str]:
    yield at
    if isinstance(value, dict):
        for key, inner in value.items():
            if key == "parameters":
                for one in inner:
                    yield from openapi(f"{at} {one['in']} {one['name']}", one["schema"])
                    if one.get("required"):
                        yield f"{at} requires {one['name']}"
            elif not (key in ("summary", "description", "version") and isinstance(inner, str)):
                yield from openapi(f"{at} {key}", inner)
    elif isinstance(value, list):
        for inner in value:
            yield from openapi(at, inner)
    else:
        yield f"{at} = {value}"


def http(build: str, release: str, routes: list[str]) -> Iterator[str]:
    """The OpenAPI document, the metrics and the answers to `routes`, which the first call fills."""
    with site_of(f"{build}/meshnode") as site:
        site.unpack(release)
        node = site.node("plain")
        token = read(node, "token create admin --role admin")[0]["token"]
        assert node.start(extra=("--http", "127.0.0.1:0", "--metrics", "127.0.0.1:0"))
        said = {key: value for line in node.said for key, value in line.items()}
        client = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        client.addheaders = [("Authorization", f"Bearer {token}")]

        def get(url: str) -> tuple[str, bytes]:
            with client.open(url, timeout=COMMAND_SECONDS) as reply:
                return reply.headers.get_content_type(), reply.read()

        document = json.loads(get(said["http"] + "/openapi.json")[1])
        yield from openapi("OpenAPI", document)
        routes[:] = routes or [route for route, methods in document["paths"].items()
                               if "get" in methods and "{connector}" not in route]
        for route in routes:
            word = route.removesuffix("/{key}").rpartition("/")[2]
            collection = COLLECTIONS.get(word, "words")
            kind, body = get(said["http"] + route.format(
                space="lab", collection=collection, name="prod",
                key="small" if collection == "files" else "hello") + QUERIES.get(word, ""))
            yield f"GET {route} gives {kind}"
            # Findings depend on the machine and the moment.
            if kind.endswith("json") and word not in ("doctor", "survey"):
                for line in body.splitlines():
                    yield from types(f"GET {route}", json.loads(line))
        metrics = get(said["metrics"].removesuffix("/metrics") + "/metrics")[1].decode()
        yield from re.findall(r"^# TYPE .*", metrics, re.M)


def python(build: str) -> list[str]:
    return subprocess.check_output([sys.executable, HERE / "python_interface.py"], text=True,
                                   env={**os.environ, "PYTHONPATH": f"{build}/python"}).splitlines()


def settings(checks: Checks, release: str) -> None:
    with Place("settings") as place:
        config = place.write("node.conf", (VECTORS / f"released-{release}.conf").read_bytes())
        node = place.node("node")
        read(node, "space create lab --require-label eu")
        for name, line in (("space", "space invite lab"),
                           ("relay", "relay create --address unix:r")):
            place.write(f"{name}.ticket", read(node, line)[0]["ticket"])
        place.write("secret", SECRET)
        answer = command(None, "config", "check", config, program=f"{releases.BUILD}/meshnode")
        checks.that(answer.code == 0, "the release's configuration is valid", answer)


def test(checks: Checks) -> None:
    release = sys.argv[1]
    builds = releases.built(release), releases.BUILD
    trees = releases.source_tree(release), releases.ROOT
    routes: list[str] = []
    for subject, both in (("flags", map(flags, builds)), ("JSON", map(json_keys, trees)),
                          ("HTTP", (http(build, release, routes) for build in builds)),
                          ("Python", map(python, builds))):
        old, new = map(set, both)
        old = {RESTATED.get(fact, fact) for fact in old}
        print(f"{subject}: {len(old)} facts")
        checks.that(old, f"{subject}: the release is described")
        checks.equal(sorted(fact for fact in old - new if " requires " not in fact), [],
                     f"{subject}: lost since {release}")
        checks.equal(sorted(fact for fact in new - old if fact.partition(" requires ")[0] in old),
                     [], f"{subject}: required since {release}")
    settings(checks, release)


if __name__ == "__main__":
    main(test)
