#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a new version takes only its patch on disk, through kills, cleaning and erasure."""

import os
import random
import shutil
import subprocess
from pathlib import Path

import support

SECONDS = 60
SIZE = 3 << 20


def version(number: int) -> bytes:
    """Returns a file that has no chunk in common with the other versions, and a unique marker."""
    data = bytearray(random.Random(0).randbytes(SIZE))
    data[::4096] = random.Random(number + 1).randbytes(SIZE // 4096)
    return bytes(data) + bytes(200 * number) + marker(number)  # A patch has new bytes verbatim.


def marker(number: int) -> bytes:
    return random.Random(f"marker {number}").randbytes(200)


def run(node: support.Node, *words: object) -> str:
    result = node.run(*map(str, words))
    assert result.code == 0, (words, result)
    return str(result.out)


def stored(folder: str) -> bytes:
    """Returns all data files, or nothing if one has vanished meanwhile."""
    try:
        return b"".join(path.read_bytes() for path in Path(folder).glob("content/*/data/*"))
    except FileNotFoundError:
        return b""


def has_copies(folder: str, count: int) -> bool:
    return count * SIZE <= len(stored(folder)) <= (count + 0.05) * SIZE


def read(node: support.Node, key: str, *words: str) -> bytes:
    out = Path(node.folder + "-out")
    run(node, "get", "lab", "models", key, "--file", out, *words)
    data = out.read_bytes()
    out.unlink()
    return data


def pushes(checks: support.Checks, place: support.Place) -> None:
    home = Path(place.path("home"))
    data = home / "work/data"
    data.mkdir(parents=True)

    def command(*words: str) -> None:
        result = support.command(None, *words, cwd=data.parent,
                                 env={**os.environ, "HOME": str(home)})
        assert result.code == 0, (words, result)

    for number, name in enumerate(["100/model", "100/model", "200/model"]):
        (data / name).parent.mkdir(exist_ok=True)
        (data / name).write_bytes(version(number))
        command("push", "data", "--tag", f"v{number}")
        checks.that(has_copies(str(home / "meshnode-data"), 1), f"push {number} leaves one copy")
    shutil.rmtree(data)
    command("pull", "data", "--at", "v2", "--force")
    checks.that([path.read_bytes() for path in sorted(data.glob("*/model"))]
                == [version(1), version(2)], "a pull decodes the patches")


def kills_and_erasure(checks: support.Checks, place: support.Place) -> None:
    author, peer = place.node("author"), place.node("peer")

    def put(key: str, number: int) -> None:
        run(author, "put", "lab", "models", key, "--content", "--file",
            place.write("input", version(number)))

    run(author, "space", "create", "lab")
    run(author, "collection", "lab", "models", "--type", "register")
    for number, key in enumerate(["secret", "secret", "public", "public"]):
        author.start()
        run(author, "wait", "lab", "--content")  # The previous version is then indexed.
        put(key, number)
        run(author, "tag", "lab", f"t{number}")
        author.kill()
    author.start()
    checks.that(support.until(lambda: has_copies(author.folder, 1), SECONDS),
                "four versions take one copy, although the node was killed after each")
    run(peer, "space", "join", run(author, "space", "invite", "lab").strip())
    peer.start()
    assert support.converged([author, peer], "lab", SECONDS)
    checks.that(read(peer, "public") == version(3), "a peer gets a patched version")
    peer.stop()

    author.kill()
    shutil.rmtree(next(Path(author.folder).glob("content/*/index")))
    author.start()
    run(author, "content", "clean", "lab")
    checks.that(read(author, "secret", "--at", "t0") == version(0)
                and read(author, "public") == version(3), "a lost index loses no version")
    checks.that(all(marker(number)[64:128] in stored(author.folder) for number in (0, 1)),
                "the search can find both secrets")

    erase = [support.MESHNODE, "-d", author.folder, "erase", "lab", "models", "secret"]
    with subprocess.Popen(erase, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as first:
        support.until(lambda: first.poll() is not None or not has_copies(author.folder, 1),
                      SECONDS, pause=0.002)
        author.kill()
        first.kill()
    author.start()
    run(author, "erase", "lab", "models", "secret", "--if-present")
    author.kill()
    left = stored(author.folder)
    checks.that(not any(marker(number)[64:128] in left for number in (0, 1)),
                "an erasure leaves neither the base nor its patch")
    checks.that(has_copies(author.folder, 1), "the other key's versions share a new base")
    for number in (2, 3):
        checks.that(read(author, "public", "--at", f"t{number}") == version(number),
                    f"version {number} has outlived its base")


def test(checks: support.Checks) -> None:
    os.environ["MESHSYNC_UNFINISHED"] = "patches"
    with support.Place("patched-versions") as place:
        pushes(checks, place)
        kills_and_erasure(checks, place)


if __name__ == "__main__":
    support.main(test)
