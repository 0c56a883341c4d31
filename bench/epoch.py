#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures a shuffled PyTorch epoch over JPEG images on a local node against plain files.

Both sides use a DataLoader with two workers, read the same batches from the page cache, and take
turns. Each turn includes the start of its workers. A sample is decoded and cropped, and no model is
trained, so any real job spends a smaller share of its time on reading. The second result omits the
decoding too. The output has the format of the C benchmarks.
"""

import argparse
import hashlib
import importlib.util
import io
import itertools
import json
import math
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from nodes import figures

ROOT = Path(__file__).resolve().parents[1]
BATCH, WORKERS, CLASSES, CROP = 64, 2, 100, 224
# A shared machine's speed drifts within an epoch with decoding, so the sides take short turns.
TURN_BATCHES = 32


def make_images(folder, count):
    """Writes different images of about 500 x 375 pixels and 110 kB, like those of ImageNet."""
    import numpy as np
    from PIL import Image
    random = np.random.default_rng(0)
    shapes = Image.fromarray(random.integers(30, 226, (100, 100, 3), "u1")).resize((2000, 2000))
    scene = Image.fromarray(np.asarray(shapes) + random.integers(0, 30, (2000, 2000, 1), "u1"))
    size = 0
    for number, corner in enumerate(random.choice(1400**2, count, replace=False).tolist()):
        (left, top), scale = divmod(corner, 1400), random.uniform(0.8, 1.2)
        path = folder / str(number % CLASSES) / f"{number}.jpg"
        path.parent.mkdir(parents=True, exist_ok=True)
        scene.crop((left, top, left + int(500 * scale), top + int(375 * scale))).save(path,
                                                                                      quality=95)
        size += path.stat().st_size
    return size // count


def decode(data):
    import numpy as np
    import torch
    from PIL import Image
    return torch.from_numpy(np.array(Image.open(io.BytesIO(data)).crop((0, 0, CROP, CROP))))


def fingerprint(data):
    return int.from_bytes(hashlib.sha256(data).digest()[:7])


def label(path):
    return int(path.split("/")[1])


class PlainFiles:
    def __init__(self, folder, paths, transform):
        self.folder, self.paths, self.transform = str(folder), paths, transform

    def __getitem__(self, index):
        path = self.paths[index]
        with open(f"{self.folder}/{path}", "rb") as file:
            return self.transform(file.read()), label(path)


def cpu_seconds():
    used = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(one.ru_utime + one.ru_stime for one in used)


def epoch(data, sampler):
    """Returns the elapsed time, the processor time, and the label and a value of each sample."""
    from torch.utils.data import DataLoader
    begin, cpu = time.perf_counter(), cpu_seconds()
    seen = [(samples.reshape(len(labels), -1)[:, -1].tolist(), labels.tolist())
            for samples, labels in DataLoader(data, batch_sampler=sampler, num_workers=WORKERS,
                                              multiprocessing_context="fork")]
    return time.perf_counter() - begin, cpu_seconds() - cpu, seen


def compare(files, folder, transform, rounds, turn_batches=None):
    """Returns the elapsed and processor times of each side's epochs."""
    from meshsync.torch import Files
    data = Files(files, "train", transform=transform, label=label)
    sampler = data.batch_sampler(BATCH, seed=1)
    plain = PlainFiles(folder, data.paths, transform)
    runs = {"bare": [], "meshsync": []}
    for number in range(rounds):
        sampler.set_epoch(number)
        batches = list(sampler)
        sides = [("bare", plain, iter(batches)), ("meshsync", data, iter(sampler))]
        turns = {side: [] for side in runs}
        step = turn_batches or len(batches)
        for turn in range(number, number + math.ceil(len(batches) / step)):
            for side, dataset, rest in sides[::-1] if turn % 2 else sides:
                turns[side].append(epoch(dataset, itertools.islice(rest, step)))
        results = []
        for side, parts in turns.items():
            elapsed, cpu, seen = zip(*parts)
            runs[side].append((sum(elapsed), sum(cpu)))
            results.append(list(itertools.chain(*seen)))
        if results[0] != results[1] or sum(len(one) for _, one in results[0]) != len(data):
            sys.exit("epoch: the node and the plain files gave different samples")
    return runs


def measure(folder, count, rounds):
    import meshsync as ms
    size = make_images(folder / "train", count)
    with ms.open(folder / "node") as node:
        space = node.space("bench")
        space.files("images").add(folder / "train", "train")
        space.tag("v1")
        files = space.at("v1").files("images")
        os.sync()
        compare(files, folder, fingerprint, 1)  # Compares all bytes, and fills the page cache.
        for what, transform, turn_batches in (("shuffled epoch", decode, TURN_BATCHES),
                                              ("epoch without decoding", len, None)):
            runs = compare(files, folder, transform, rounds, turn_batches)
            rates = {side: figures([round(count / elapsed) for elapsed, _ in times])
                     for side, times in runs.items()}
            cpu_us = {side: round(statistics.median(cpu for _, cpu in times) / count * 1e6)
                      for side, times in runs.items()}
            print(json.dumps({
                "schema": "meshsync.bench/1", "bench": "epoch", "what": what, "unit": "images/s",
                "n": count, "against": "plain files", **rates,
                "ratio": round(rates["meshsync"]["median"] / rates["bare"]["median"], 3),
                "cpu_ratio": round(cpu_us["bare"] / cpu_us["meshsync"], 3),
                "cpu_us_per_image": cpu_us, "image_bytes": size}), flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--build", type=os.path.abspath, default=str(ROOT / "build"))
    parser.add_argument("--images", type=int, default=20_000)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--small", action="store_true", help="only check that the benchmark works")
    given = parser.parse_args()
    tested = f"{given.build}/venv-torch"  # The tests' environment has both packages.
    if not all(map(importlib.util.find_spec, ("torch", "PIL"))) and sys.prefix != tested:
        subprocess.run(["make", f"O={given.build}", f"{tested}/packages"], cwd=ROOT, check=True,
                       stdout=sys.stderr)
        os.execv(f"{tested}/bin/python", [f"{tested}/bin/python", *sys.argv])
    # bench/profile.py would hide the standard module of that name, which PyTorch imports.
    sys.path[0] = f"{given.build}/python"
    with tempfile.TemporaryDirectory() as folder:
        measure(Path(folder), *((200, 1) if given.small else (given.images, given.rounds)))


if __name__ == "__main__":
    main()
