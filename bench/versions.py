#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the traffic for a checkpoint under a new name, and the disk space that the versions of a
log take at a peer. MESHNODE selects the binary."""

import random
import re
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "tests/e2e"))
from diagnosis import Scene, do  # noqa: E402
from support import Checks, Place  # noqa: E402

MIB = 1 << 20
CHANCE = random.Random(1)


class Folders:
    def __init__(self, place: Place) -> None:
        scene = Scene(Checks(), place)
        self.a = scene.founder()
        assert self.a.start()
        self.b = scene.join(self.a, "b")
        assert self.b.start()
        self.here, self.there = Path(place.path("here")), Path(place.path("there"))
        for node, path in ((self.a, self.here), (self.b, self.there)):
            do(node, "folder", "add", "s", path, "--collection", "run")

    def traffic(self) -> int:
        stats = do(self.b, "status")["stats"]
        return int(stats["bytes_in"] + stats["bytes_out"])

    def save(self, name: str, data: bytes, mode: str = "wb") -> int:
        """Returns the bytes that the change has cost, in both directions."""
        before = self.traffic()
        with open(self.here / name, mode) as file:
            file.write(data)
        do(self.b, "wait", "s", "--version", do(self.a, "folder", "sync", "s")["version"])
        do(self.b, "folder", "sync", "s")
        assert (self.there / name).read_bytes() == (self.here / name).read_bytes()
        return self.traffic() - before

    def disk(self) -> int:
        return int(subprocess.check_output(["du", "-cB1", self.there, self.b.folder]).split()[-2])


def checkpoints(folders: Folders) -> None:
    data = bytearray(CHANCE.randbytes(32 * MIB))

    def edited() -> bytes:
        for at in range(MIB, len(data), 8 * MIB):
            data[at:at + 1000] = CHANCE.randbytes(1000)
        return bytes(data)

    rsync = ["rsync", "-a", "--fuzzy", "--no-whole-file", "--stats", "--no-h",
             "--exclude=.meshsync", f"{folders.here}/", f"{folders.here}.rsync"]
    folders.save("step-1000.safetensors", edited())
    print("in place:", folders.save("step-1000.safetensors", edited()), "bytes")
    subprocess.check_output(rsync)
    print("under a new name:", folders.save("step-2000.safetensors", edited()), "bytes")
    totals = re.findall(r"Total bytes \w+: (\d+)", subprocess.check_output(rsync, text=True))
    print("rsync --fuzzy:", sum(map(int, totals)), "bytes")


def log(folders: Folders) -> None:
    folders.save("train.log", b"")
    empty = folders.disk()
    for size in (5 * MIB, *[4000] * 25):
        folders.save("train.log", CHANCE.randbytes(size // 2).hex().encode(), "ab")
    time.sleep(5)
    ratio = (folders.disk() - empty) / (folders.here / "train.log").stat().st_size
    print(f"a log with 25 appends: {ratio:.1f} times its size, besides {empty} bytes without it")


if __name__ == "__main__":
    for measure in (checkpoints, log):
        with Place("bench") as bench_place:
            measure(Folders(bench_place))
