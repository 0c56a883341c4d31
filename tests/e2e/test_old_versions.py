#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that 26 versions of a 5 MiB log take at most three times its size, and stay readable."""

import json
import os
import random
import shutil
import subprocess
from pathlib import Path

import support

SECONDS = 90


def run(node: support.Node, *words: object) -> str:
    result = node.run(*map(str, words))
    assert result.code == 0, (words, result)
    return result.out


class Mesh:
    """An author and a peer with folders, and a hub without one."""

    def __init__(self, place: support.Place) -> None:
        self.nodes = [place.node(name) for name in ("author", "peer", "hub")]
        self.author, self.peer, self.hub = self.nodes
        self.here, self.there = (Path(node.folder + "-files/data") for node in self.nodes[:2])
        self.out = Path(place.path("out"))
        self.versions: list[tuple[str, int]] = []
        run(self.author, "space", "create", "lab")
        self.author.start()
        for node in self.nodes[1:]:
            run(node, "space", "join", run(self.author, "space", "invite", "lab").strip())
            node.start()
        run(self.author, "folder", "add", "lab", self.here)
        run(self.peer, "folder", "add", "lab", self.there)
        for node in self.nodes[:2]:
            run(node, "folder", "sync", "lab")

    def send(self, data: bytes) -> None:
        self.out.write_bytes(data)
        os.utime(self.out, (1000, 1000 + len(self.versions)))
        self.out.rename(self.here / "log")
        version = json.loads(run(self.author, "--json", "folder", "sync", "lab"))["version"]
        for node in self.nodes[1:]:
            run(node, "wait", "lab", "--version", version)
        run(self.peer, "folder", "sync", "lab")
        run(self.hub, "wait", "lab", "--content")
        self.versions.append((version, len(data)))

    def read(self, node: support.Node, version: str) -> bytes:
        run(node, "get", "lab", "data", "log", "--at", version, "--file", self.out)
        data = self.out.read_bytes()
        self.out.unlink()
        return data


def disk_bytes(node: support.Node) -> int:
    # Files may vanish while du runs, and the hub has no directory.
    lines = subprocess.run(["du", "-scB1", node.folder, node.folder + "-files"],
                           capture_output=True, check=False).stdout.splitlines()
    return int(lines[-1].split()[0])


def expect_small(checks: support.Checks, node: support.Node, empty: int, size: int) -> None:
    is_small = support.until(lambda: disk_bytes(node) - empty <= 3 * size, SECONDS)
    checks.that(is_small, f"{Path(node.folder).name} takes at most three times the file",
                (disk_bytes(node) - empty) / size)


def test(checks: support.Checks) -> None:
    log = random.Random(1).randbytes((5 << 20) + 25 * 4000)
    with support.Place("old-versions") as place:
        mesh = Mesh(place)
        empty = [disk_bytes(node) for node in mesh.nodes]  # Stores have a fixed reserve.
        for number in range(26):
            mesh.send(log[:(5 << 20) + number * 4000])
            if number % 5 == 0:
                run(mesh.author, "tag", "lab", f"t{number}")
        for index, node in enumerate(mesh.nodes):
            expect_small(checks, node, empty[index], len(log))
        assert support.until(lambda: not os.listdir(mesh.there / ".meshsync/old"), SECONDS)
        run(mesh.peer, "tag", "lab", "t5", "--delete")
        run(mesh.peer, "content", "clean", "lab")
        mesh.author.stop()
        mesh.hub.stop()
        mesh.peer.kill()
        (mesh.here / "log").write_bytes(b"overwritten")
        shutil.rmtree(next(Path(mesh.peer.folder).glob("content/*/index")))
        mesh.peer.start()
        run(mesh.peer, "folder", "sync", "lab")
        for node in mesh.nodes:
            for version, size in mesh.versions[::20]:
                checks.that(mesh.read(node, version) == log[:size], "a version is read offline")
        status = json.loads(run(mesh.peer, "--json", "folder", "status", "lab", "--list", "old"))
        items = status["folders"][0]["items"]
        checks.equal([item["bytes"] for item in items], [size for _, size in mesh.versions[:-1]],
                     "all old versions are listed")
        run(mesh.peer, "folder", "get", "lab", items[3]["detail"])
        checks.that((mesh.there / items[3]["detail"]).read_bytes() == log[:items[3]["bytes"]],
                    "an old version becomes a file again")
        run(mesh.peer, "folder", "restore", "lab", "log")
        run(mesh.peer, "folder", "sync", "lab")
        checks.that((mesh.there / "log").read_bytes() == log[:-4000], "a version is restored")
        mesh.author.start(peers=mesh.peer.addresses)
        assert support.converged(mesh.nodes[:2], "lab", SECONDS)
        run(mesh.author, "erase", "lab", "data", "log")
        checks.that(support.until(lambda: not any(
            any(Path(node.folder).glob("content/*/data/*.part")) for node in mesh.nodes[:2]
        ), SECONDS), "an erasure removes the pieces")


if __name__ == "__main__":
    support.main(test)
