#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a file under a new name costs about as much as the same edit in place."""

import os
import random
from pathlib import Path

import support

MIB = 1 << 20
SLACK_BYTES = 4000


def do(node: support.Node, *words: object, data: bytes | None = None) -> support.Answer:
    answer = node.json(*words, data=data)
    assert answer.code == 0, (words, answer)
    return answer


def noise(seed: object, size: int = 2 * MIB) -> bytes:
    return random.Random(str(seed)).randbytes(size)


def edited(data: bytes, mark: bytes = b"edit") -> bytes:
    third = len(data) // 3
    return data[:third] + mark + data[third + 4:2 * third] + mark + data[2 * third + 4:]


class Pair:
    def __init__(self, place: support.Place) -> None:
        self.a, self.b = place.node("a"), place.node("b")
        do(self.a, "space", "create", "s")
        do(self.a, "collection", "s", "c", "--type", "register")
        self.a.start()
        do(self.b, "space", "join", self.a.run("space", "invite", "s").out.strip())
        self.b.start(peers=[self.a.address()])

    def received(self) -> int:
        return int(do(self.b, "content", "info", "s").one()["received_bytes"])

    def put(self, key: str, data: bytes) -> str:
        answer = do(self.a, "put", "s", "c", key, "--file", "-", "--content", data=data)
        return str(answer.one()["version"])

    def send(self, key: str, data: bytes) -> int:
        """Returns the bytes that b has received for the file."""
        before = self.received()
        do(self.b, "wait", "s", "--version", self.put(key, data), "--content")
        assert self.b.run("get", "s", "c", key).raw == data, key
        return self.received() - before


def names(checks: support.Checks, pair: Pair) -> None:
    # A decoy has a similar name and other bytes, and arrives between the two versions.
    for old, decoy, new, size in (
            ("step-1000.safetensors", "other.safetensors", "step-2000.safetensors", 2 * MIB),
            ("checkpoint-9/model-1-of-2", "checkpoint-10/model-2-of-2",
             "checkpoint-10/model-1-of-2", 2 * MIB),
            ("epoch=1-loss=0.52.ckpt", "last.ckpt", "epoch=2-loss=0.4.ckpt", 2 * MIB),
            ("run7/100.pt", "run6/200.pt", "run7/200.pt", 2 * MIB),
            ("base/weights.bin", "tuned/optimizer.bin", "tuned/weights.bin", 2 * MIB),
            ("net_100_rank0.pt", "net_200_rank1.pt", "net_200_rank0.pt", 300_000),
            ("v1/net-1-of-2", "v2/net-2-of-2", "v2/net-1-of-2", 300_000),
            ("adapter-1.npy", "labels-1.npy", "adapter-2.npy", 300_000)):
        data = noise(old, size)
        pair.send(old, edited(data, b"zero"))
        in_place = pair.send(old, edited(data))
        pair.send(decoy, noise(decoy, size))
        renamed = pair.send(new, edited(data, b"next"))
        checks.that(renamed <= 1.1 * in_place + SLACK_BYTES < size / 10, new, (renamed, in_place))


def events(checks: support.Checks, pair: Pair, bundle: str) -> None:
    data = noise("events")
    pair.send("model-1", data)
    pair.b.stop()
    do(pair.a, "del", "s", "c", "model-1")
    pair.b.start(peers=[pair.a.address()])
    cost = pair.send("model-2", edited(data))
    checks.that(cost < len(data) / 20, "a deleted base serves after a restart", cost)

    pair.b.stop()
    pair.put("model-3", edited(data, b"post"))
    do(pair.a, "bundle", "create", "s", f"{bundle}.keys", "--no-content")
    do(pair.b, "bundle", "apply", f"{bundle}.keys")
    do(pair.b, "bundle", "request", "s", f"{bundle}.request")
    do(pair.a, "bundle", "create", "s", bundle, "--since", f"{bundle}.request", "--content")
    do(pair.b, "bundle", "apply", bundle)
    checks.that(pair.b.run("get", "s", "c", "model-3").raw == edited(data, b"post")
                and os.path.getsize(bundle) < len(data) / 4, "a bundle has only changed chunks")

    do(pair.b, "content", "want", "s", "ask")
    pair.b.start(peers=[pair.a.address()])
    cost = pair.send("model-4", edited(data, b"asks"))
    checks.that(cost < len(data) / 20, "a file that is fetched on demand", cost)
    do(pair.b, "content", "want", "s", "all")


def rotation(checks: support.Checks, pair: Pair, here: Path, there: Path) -> None:
    for node, path in ((pair.a, here), (pair.b, there)):
        path.mkdir()
        do(node, "folder", "add", "s", path, "--collection", "run")
    for step in range(3):
        before, data = pair.received(), edited(noise("rotation"), b"%4d" % step)
        (here / f"step-{step}").write_bytes(data)
        (here / f"step-{step - 1}").unlink(missing_ok=True)
        do(pair.b, "wait", "s", "--version", do(pair.a, "folder", "sync", "s").one()["version"])
        do(pair.b, "folder", "sync", "s")
        cost = pair.received() - before
        checks.that((there / f"step-{step}").read_bytes() == data
                    and (step == 0 or cost < len(data) / 20), f"rotation {step}", cost)


def together(checks: support.Checks, pair: Pair) -> None:
    """Each step edits the one before it, so only the direct predecessor is a good base."""
    for name, shards, size in (("ckpt-{}/part-{}", 2, 2 * MIB), ("{}.lora", 1, 300_000),
                               ("epoch={0}-acc=0.{0}", 1, 2 * MIB)):
        pair.b.stop()
        files = [bytearray(noise((name, shard), size + 1)) for shard in range(shards)]
        for step in range(3):
            for shard, data in enumerate(files):
                data[step * size // 4:step * size // 4 + size // 10] = os.urandom(size // 10)
                version = pair.put(name.format(step, shard), bytes(data))
        pair.b.start(peers=[pair.a.address()])
        do(pair.b, "wait", "s", "--version", version, "--content")
        cost = pair.received() / shards / size
        checks.that(1 < cost < 1.28, f"{name} is fetched in turns", cost)


def lost_base(checks: support.Checks, pair: Pair, here: Path, there: Path) -> None:
    pair.b.stop()
    pair.a.stop()
    for step in (1, 2):
        (here / f"lost-{step}").write_bytes(edited(noise("lost"), b"%4d" % step))
        do(pair.a, "folder", "sync", "s")
    do(pair.a, "folder", "add", "s", here, "--collection", "run", "--ignore", "lost-1")
    (here / "lost-1").unlink()  # Its key stays, without any copy.
    pair.a.start()
    pair.b.start(peers=[pair.a.address()])
    checks.that(support.until((there / "lost-2").exists, 60), "a lost base is not awaited")


def unrelated(checks: support.Checks, pair: Pair) -> None:
    extra = [pair.send(f"shard-{i}.tar", noise(i, 8 * MIB)) - 8 * MIB for i in range(12)]
    checks.that(max(extra) < 0.02 * 8 * MIB and min(extra[-2:]) < extra[1] / 2,
                "guesses for unrelated files cost little, and then stop", extra)


def test(checks: support.Checks) -> None:
    with support.Place("deltas") as place:
        pair = Pair(place)
        names(checks, pair)
        events(checks, pair, place.path("bundle"))
        rotation(checks, pair, Path(place.path("here")), Path(place.path("there")))
        unrelated(checks, pair)
        together(checks, pair)
        lost_base(checks, pair, Path(place.path("here")), Path(place.path("there")))


if __name__ == "__main__":
    support.main(test)
