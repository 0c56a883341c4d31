#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the kept stores in which a release used bulk rows, shared pieces, rules of dialect 2, a
backup of version 6, connectors and a cold tier. With --keep, the release's binary writes them into
tests/vectors instead. tests/e2e/test_released_stores.py has the other kinds of stores.
usage: kept_features.py RELEASE [--keep]"""

import glob
import json
import os
import sys
import tarfile
import time
from pathlib import Path
from unittest import mock

import releases

sys.path += [f"{releases.ROOT}/tests/{name}" for name in ("connect", "cold")]
from cold_kit import s3_server  # noqa: E402
from harness import MESHNODE, WAIT_SECONDS, Node, Place, main, section, wait  # noqa: E402
from puppet import Puppet  # noqa: E402
from support import Checks  # noqa: E402
from test_kept_store import event  # noqa: E402

ROWS = {str(number): {"x": number / 4} for number in range(300)}
# In dialect 1, a null member is absent, so these rules would hide {"note": null}.
RULES = {"required": ["note"], "properties": {"note": {"type": ["string", "null"]}}}
LOG = b"".join(b"%04d" % block * 1000 for block in range(150))
VERSIONS = {f"v{number}": LOG + b"appended\n" * number for number in range(3)}
COLD_FILES = {"small": LOG[:3000], "large": LOG[:70_000]}
COLD_URL = "s3://bucket/hub"


def node_in(place: Place, name: str, program: str = MESHNODE) -> Node:
    node = Node(place, name)
    node.program = program
    place.nodes.append(node)
    return node


def create(place: Place, name: str, program: str) -> Node:
    node = node_in(place, name, program)
    node.must("space", "create", "s")
    node.must("collection", "s", "c", "--type", "register")
    node.must("collection", "s", "t", "--key", "id:i8", "--columns", "x:f8")
    return node


def part_files(node: Node) -> list[Path]:
    return list(Path(node.folder).glob("content/*/data/*.part"))


def write_formats(place: Place, program: str) -> None:
    node = create(place, "formats", program).start()
    node.must("import", "s", "t", "-", "--format", "csv",
              data="id,x\n" + "".join(f"{key},{row['x']}\n" for key, row in ROWS.items()))
    node.must("collection", "s", "ruled", "--type", "register")
    node.must("rules", "s", "ruled", "-", data=json.dumps(RULES))
    node.must("put", "s", "ruled", "k", '{"note": null}', "--json-value")
    for tag, data in VERSIONS.items():
        node.must("put", "s", "c", "log", "--content", "--file", "-", data=data)
        node.must("tag", "s", tag)
    assert wait(lambda: len(part_files(node)) >= len(VERSIONS) - 1)
    assert node.stop() == 0
    node.must("backup", place.path("formats.backup"), "--content")


def check_formats(checks: Checks, place: Place) -> None:
    kept, restored = node_in(place, "formats"), node_in(place, "restored")
    backup = Path(place.path("formats.backup"))
    checks.equal(backup.read_bytes()[20:24], b"\0\0\0\6", "the store has bulk rows")
    checks.that(part_files(kept), "the store has shared pieces")
    checks.that("x-dialect" in kept.must("export", "s", "meshsync.rules").out, "and dialect 2")
    restored.must("restore", str(backup))
    for node in (kept, restored):
        checks.equal(node.values("t"), ROWS, f"{node.folder}: the rows")
        checks.equal(node.values("ruled"), {"k": {"note": None}}, "the rules keep their dialect")
        checks.equal(node.run("put", "s", "ruled", "k", "{}", "--json-value").code, 5, "and apply")
        node.must("put", "s", "t", "7", '{"x": -1}')
        node.must("space", "compact", "s")
        checks.equal(node.values("t"), ROWS | {"7": {"x": -1}}, "the rows after a compaction")
        for tag, data in VERSIONS.items():
            answer = node.run("get", "s", "c", "log", "--at", tag)
            checks.that(answer.raw == data, f"{node.folder}: the file at {tag}", answer.err)
        node.must("verify", "s")
        node.must("content", "verify", "s")


def start_connectors(place: Place, node: Node) -> tuple[Puppet, Puppet]:
    source, sink = (Puppet(place.path(f"{name}.sock"), WAIT_SECONDS) for name in ("in", "out"))
    node.configure(section("source", "in", source.settings, owns="t"),
                   section("sink", "out", sink.settings, collections="c", start="now")).start()
    return source, sink


def row(key: int, x: object) -> dict[str, object]:
    return {"op": "put", "collection": "t", "key": str(key), "value": {"x": x}}


def write_connectors(place: Place, program: str) -> None:
    node = create(place, "connectors", program)
    node.must("rules", "s", "t", "-", data='{"properties": {"x": {"minimum": 0}}}')
    source, sink = start_connectors(place, node)
    source.accept()
    source.send(row(1, 1), row(2, -2), row(3, "private"),
                {"reject": "x", "reason": "malformed", "raw": "?"}, {"commit": {"offset": 4}})
    assert source.receive() == {"ack": {"offset": 4}}
    sink.accept()
    node.must("put", "s", "c", "refused", "1")
    refused = event(sink)["id"]
    sink.send({"reject": refused, "reason": "unwanted"}, {"ack": refused})
    assert wait(lambda: node.dead_letters("out"))
    for driver in (source, sink):
        driver.exit(0)
    assert node.stop() == 0
    node.must("put", "s", "c", "waiting", "2")


def check_connectors(checks: Checks, place: Place) -> None:
    node = node_in(place, "connectors")

    def letters() -> list[str | None]:
        return [one["key"] for one in node.must("connector", "dead-letters").lines()]

    checks.equal(letters(), ["2", "3", None, "refused"], "the dead letters")
    checks.that("connector discard source/in" in node.run("erase", "s", "t", "3").err,
                "an erasure warns of the letter without a key")
    checks.equal(letters(), ["2", None, "refused"], "and removes the letter of its key")
    node.must("rules", "s", "t", "-", data="{}")
    source, sink = start_connectors(place, node)
    checks.equal(source.accept(), {"offset": 4}, "the source's position")
    source.send(row(5, 5), {"commit": {"offset": 5}})
    checks.equal(source.receive(), {"ack": {"offset": 5}}, "the source continues")
    sink.accept()
    waiting = event(sink)
    checks.equal(waiting.get("subject"), "c/waiting", "the sink's cursor")
    sink.send({"ack": waiting["id"]})
    for name in ("in", "out"):
        node.must("connector", "retry", name)
    checks.equal(event(sink)["subject"], "c/refused", "the sink's letter is sent again")
    wait(lambda: "2" in node.values("t"))
    checks.equal(node.values("t"), {"1": {"x": 1}, "2": {"x": -2}, "5": {"x": 5}}, "the rows")
    node.must("verify", "s")
    node.kill()


def write_cold(place: Place, program: str) -> None:
    with s3_server() as server:
        node = create(place, "cold", program)
        node.must("init", "--cold-tier", COLD_URL)
        for key, data in COLD_FILES.items():
            node.must("put", "s", "c", key, "--content", "--file", "-", data=data)
        node.must("content", "flush", "s")
        node.must("content", "clean", "s", "--cache")
        node.must("backup", place.path("cold.backup"))
        for key in server.list():
            path = Path(place.path("bucket"), key)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(server.get(key))


def check_cold(checks: Checks, place: Place) -> None:
    kept, restored = node_in(place, "cold"), node_in(place, "cold-restored")
    bucket = Path(place.path("bucket"))
    checks.equal(list(Path(kept.folder).glob("content/*/data/*")), [], "only the bucket has files")
    with s3_server() as server:
        for path in filter(Path.is_file, bucket.rglob("*")):
            server.put(str(path.relative_to(bucket)), path.read_bytes())
        for node in (kept, restored):
            if node is restored:
                node.must("restore", place.path("cold.backup"))
                node.must("init", "--cold-tier", COLD_URL)
            for key, data in COLD_FILES.items():
                answer = node.run("get", "s", "c", key)
                checks.that(answer.raw == data, f"{node.folder}: {key}", answer.err)
            node.must("content", "verify", "s")
        restored.must("space", "leave", "s", "--erase", "--force")
        checks.equal([key for key in server.list() if "/keys/" not in key], [],
                     "an erasure deletes the release's objects")


def archive_of(release: str) -> Path:
    return Path(releases.ROOT, f"tests/vectors/features-{release}.tar.xz")


def keep(release: str) -> None:
    program = f"{releases.built(release, 'build/meshnode-s3')}/meshnode"
    with Place("features") as place:
        for write in (write_formats, write_connectors, write_cold):
            write(place, program)
        with tarfile.open(archive_of(release), "w:xz") as archive:
            for name in ("formats", "formats.backup", "connectors", "cold", "cold.backup",
                         "bucket"):
                archive.add(place.path(name), name)


def test(checks: Checks) -> None:
    with Place("features") as place:
        with tarfile.open(archive_of(sys.argv[1])) as archive:
            archive.extractall(place.folder)
            written = max(member.mtime for member in archive)
        check_formats(checks, place)
        # Dead letters expire, so this node continues an hour after it was kept.
        with mock.patch.dict(os.environ, FAKETIME=f"{written + 3600 - time.time():+.0f}",
                             LD_PRELOAD=glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
                             FAKETIME_DONT_FAKE_MONOTONIC="1", FAKETIME_FORCE_MONOTONIC_FIX="0",
                             NO_FAKE_STAT="1"):
            check_connectors(checks, place)
        check_cold(checks, place)


if __name__ == "__main__":
    if sys.argv[2:] == ["--keep"]:
        keep(sys.argv[1])
    else:
        main(test)
