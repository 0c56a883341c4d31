#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures push and pull beside DVC, and prints one JSON line for each result. `make bench-push`
also stores the results; bench/results/push.md describes the method."""

import argparse
import contextlib
import json
import os
import random
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from peers import files_data, kit
from peers.table import lines_of

DVC = "3.68.0"
MODEL = "google/flan-t5-base"
# For each result: its title, its baseline, the highest acceptable ratio, and the aim.
ROWS = {
    "images": ("First push and pull of the images, CPU seconds", "DVC", 0.7, 0.4),
    "weights": ("First push and pull of the weights, CPU seconds", "DVC", 1.1, 0.7),
    "update": ("Push and pull of ten changed images, CPU seconds", "DVC", 0.3, 0.1),
    "status": ("`status` of the unchanged images, CPU seconds", "DVC", 0.2, 0.1),
    "switch": ("Cached switch between two branches, CPU seconds", "DVC", 0.2, 0.1),
    "images_disk": ("Disk of a reader of the images, MB", "the files", 1.1, 1.02),
    "weights_disk": ("Disk of a reader of the weights, MB", "the files", 1.1, 1.02),
    "versions": ("Push and pull of the 500th version, CPU seconds", "the fifth", 2, ""),
    **{f"heap_{word}": (f"Heap of `{word}` for a million files, MiB", "budget", 1, "")
       for word in ("push", "share", "clone", "status", "pull")},
}


def document(results):
    rows = []
    for one in sorted(results, key=lambda one: list(ROWS).index(one["what"])):
        title, against, target, aim = ROWS[one["what"]]
        ratio = one["meshsync"] / one["baseline"]
        rows.append([title, f"{one['meshsync']:,.4g}", f"{one['baseline']:,.4g} ({against})",
                     f"{ratio:.2f}" + " **missed**" * (ratio > target), str(target), str(aim)])
    return {"push": lines_of(["Work", "meshsync", "Baseline", "Ratio", "At most", "Aim"], rows)}


def report(what, meshsync, baseline, **more):
    print(json.dumps({"bench": "push", "what": what, "meshsync": round(meshsync, 3),
                      "baseline": round(baseline, 3), **more}), flush=True)


def disk_mb(path):
    return int(subprocess.check_output(["du", "-sB1", path]).split()[0]) / 1e6


class Tool:
    """An owner and a reader, each with a home that holds a Git repository and the path `data`."""

    def __init__(self, folder, program, hosts=kit.LOOPBACK):
        self.owner, self.reader = Path(folder, "owner"), Path(folder, "reader")
        self.hosts = {self.owner: hosts[0], self.reader: hosts[1]}
        self.program, self.server = program, None
        self.seconds, self.heap_mib = {}, {}
        for home in (self.owner, self.reader):
            subprocess.run(["git", "init", "--quiet", home / "project"], check=True)
        self.source, self.target = self.owner / "project/data", self.reader / "project/data"

    def start(self, home, words, **streams):
        environment = {"PATH": os.environ["PATH"], "HOME": str(home), "DVC_NO_ANALYTICS": "1",
                       "DVC_SITE_CACHE_DIR": str(home / "site")}
        return subprocess.Popen([*self.hosts[home].prefix, self.program, *words],
                                cwd=home / "project", env=environment, stdin=subprocess.DEVNULL,
                                **streams)

    def sample(self, process):
        word = process.args[process.args.index(self.program) + 1]
        with contextlib.suppress(OSError):
            status = Path(f"/proc/{process.pid}/status").read_text()
            if kib := re.search(r"RssAnon:\s*(\d+)", status):
                self.heap_mib[word] = max(self.heap_mib.get(word, 0), int(kib[1]) / 1024)

    def run(self, home, *words):
        with tempfile.TemporaryFile() as log:
            process = self.start(home, words, stdout=log, stderr=log)
            while not (ended := os.wait4(process.pid, os.WNOHANG))[0]:
                for running in filter(None, (process, self.server)):
                    self.sample(running)
                time.sleep(0.01)
            process.returncode = os.waitstatus_to_exitcode(ended[1])
            if process.returncode != 0:
                log.seek(0)
                sys.exit(f"{words[0]} failed: {log.read().decode()}")
        self.seconds[words[0]] = ended[2].ru_utime + ended[2].ru_stime

    def update(self):
        self.send()
        self.receive()

    def served_seconds(self):
        """Waits for the server's background work, and returns its CPU time."""
        before = -1
        while (now := kit.cpu_seconds(self.server.pid)) > before + 0.002:
            before = now
            self.sample(self.server)
            time.sleep(0.2)
        return now

    def cost(self, work):
        """Returns the CPU seconds of each command."""
        before = self.served_seconds() if self.server else 0
        self.seconds = {}
        work()
        if self.server:
            self.seconds["share"] = self.served_seconds() - before
        return {word: round(seconds, 3) for word, seconds in self.seconds.items()}

    def check(self):
        subprocess.run(["diff", "--recursive", "--brief", self.source, self.target], check=True,
                       stdout=sys.stderr)


class Meshnode(Tool):
    PIN, SWITCH = "data.mesh", ("pull",)

    def share(self, *words):
        """Starts the owner's server, and keeps the ticket that it prints."""
        self.server = self.start(
            self.owner, ["share", *words, f"--listen={self.hosts[self.owner].address}:0"],
            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        kit.Process.running.append(self.server)
        self.ticket = self.server.stdout.readline().split()[2]

    def send(self):
        self.run(self.owner, "push", "data")
        if not self.server:
            self.share("data")

    def receive(self):
        if self.target.exists():
            shutil.copy(f"{self.source}.mesh", self.target.parent)
            self.run(self.reader, "pull")
        else:
            self.run(self.reader, "clone", self.ticket, "data")

    def status(self):
        self.run(self.reader, "status", "data")


class Dvc(Tool):
    """The remote is a directory of the owner. With `ssh`, the reader fetches from that server."""

    PIN, SWITCH = "data.dvc", ("checkout", "--quiet")

    def __init__(self, folder, program, hosts=kit.LOOPBACK, ssh=None):
        super().__init__(folder, program, hosts)
        for home in (self.owner, self.reader):
            remote = f"url = {folder}/remote\n"
            if ssh and home == self.reader:
                remote = f"url = ssh://{ssh.login}:{ssh.port}{folder}/remote\nkeyfile = {ssh.key}\n"
            (home / ".config/dvc").mkdir(parents=True)
            (home / ".config/dvc/config").write_text(
                "[core]\nanalytics = false\ncheck_update = false\nremote = owner\n"
                f"['remote \"owner\"']\n{remote}")
            self.run(home, "init")

    def send(self):
        self.run(self.owner, "add", "--quiet", "data")
        self.run(self.owner, "push", "--quiet")

    def receive(self):
        shutil.copy(f"{self.source}.dvc", self.target.parent)
        self.run(self.reader, "pull", "--quiet")

    def status(self):
        self.run(self.reader, "status", "--quiet")


@contextlib.contextmanager
def started(kind, given):
    with tempfile.TemporaryDirectory(prefix="push-") as folder:
        try:
            yield kind(folder, given.dvc if kind is Dvc else f"{given.build}/meshnode")
        finally:
            kit.Process.end_all()


def write_images(root, numbers, chance, shrink=1):
    """Random bytes stand in for JPEG files, which do not compress either."""
    for number in numbers:
        path = root / f"{number // 1000:02}/{number:05}.jpg"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(chance.randbytes(chance.randint(40_000, 180_000) // shrink))


def total(cost):
    return sum(cost.values())


def measure(tool, part, given):
    chance, count = random.Random(1), int(20_000 * given.scale)
    if part == "images":
        write_images(tool.source, range(count), chance)
    else:
        tool.source.mkdir()
        copy = shutil.copyfile(given.weights, tool.source / "model.safetensors")
        os.truncate(copy, int(os.path.getsize(copy) * given.scale))
    os.sync()
    costs = {part: tool.cost(tool.update)}
    disk = disk_mb(tool.reader), disk_mb(tool.source)
    if part == "images":
        costs["status"] = sorted((tool.cost(tool.status) for _ in range(3)), key=total)[1]
        updates = []
        for _ in range(3):
            write_images(tool.source, chance.sample(range(count), 10), chance)
            updates.append(tool.cost(tool.update))
        costs["update"] = sorted(updates, key=total)[1]
    tool.check()
    return costs, disk


def compare(part, given):
    with started(Meshnode, given) as tool:
        ours, disk = measure(tool, part, given)
    with started(Dvc, given) as tool:
        theirs, their_disk = measure(tool, part, given)
    for what, cost in ours.items():
        report(what, total(cost), total(theirs[what]), commands=cost, dvc=theirs[what])
    report(f"{part}_disk", *disk, dvc=round(their_disk[0]))


def measure_switch(tool, given):
    """Writes the pins as `git checkout` would, while only the cache has the other files."""
    chance, count, pins = random.Random(3), int(20_000 * given.scale), []
    pin = tool.target.with_name(tool.PIN)
    for numbers in (range(count), chance.sample(range(count), 10)):
        write_images(tool.source, numbers, chance, shrink=20)
        tool.update()
        pins.append(pin.read_bytes())
    kit.Process.end_all()
    tool.server = None
    shutil.rmtree(tool.owner.with_name("remote"), ignore_errors=True)
    costs = []
    for text in pins * 2:
        pin.write_bytes(text)
        costs.append(total(tool.cost(lambda: tool.run(tool.reader, *tool.SWITCH))))
    tool.check()
    return statistics.median(costs[1:])


def switch(given):
    seconds = []
    for kind in (Meshnode, Dvc):
        with started(kind, given) as tool:
            seconds.append(measure_switch(tool, given))
    report("switch", *seconds)


def versions(given):
    chance, count, last = random.Random(2), 2000, max(int(500 * given.scale), 10)
    early, late = [], []
    with started(Meshnode, given) as tool:
        write_images(tool.source, range(count), chance)
        tool.update()
        for number in range(2, last + 3):
            write_images(tool.source, chance.sample(range(count), 10), chance)
            if abs(number - 5) <= 2 or abs(number - last) <= 2:
                (early if number < 8 else late).append(tool.cost(tool.update))
            else:
                tool.update()
        tool.check()
    report("versions", *(statistics.median(map(total, costs)) for costs in (late, early)),
           late=late[2], early=early[2])


def heap(given):
    with started(Meshnode, given) as tool:
        files_data.tree(tool.source, int(1_000_000 * given.scale), 256)
        seconds = tool.cost(tool.update)
        (tool.source / "0000/0000000.bin").write_bytes(bytes(300))
        seconds = tool.cost(tool.status) | tool.cost(tool.update) | seconds
        tool.check()
        for word, mib in tool.heap_mib.items():
            report(f"heap_{word}", mib, 256, seconds=seconds[word])


def install(build):
    """Returns the directory with the programs of a virtual environment that has DVC."""
    return kit.environment(f"{build}/peers/dvc-{DVC}", f"dvc[ssh]=={DVC}", "huggingface_hub")


def main():
    parts = ("images", "weights", "switch", "versions", "heap")
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--build", type=os.path.abspath, default=str(Path(__file__).parents[1] / "build"))
    add("--scale", type=float, default=1, help="the share of the full size, from 0.01 to 1")
    add("--parts", nargs="+", choices=parts, default=parts)
    given = parser.parse_args()
    if not 0.01 <= given.scale <= 1:
        parser.error("--scale must be from 0.01 to 1")
    for part in given.parts:
        if part in ("versions", "heap"):
            (versions if part == "versions" else heap)(given)
            continue
        given.dvc = install(given.build) / "dvc"
        if part == "switch":
            switch(given)
            continue
        given.weights = Path(given.build, "peers", MODEL, "model.safetensors")
        if part == "weights" and not given.weights.exists():
            subprocess.run([given.dvc.with_name("python"), "-c",
                            "import huggingface_hub as hub, sys; "
                            "hub.hf_hub_download(*sys.argv[1:3], local_dir=sys.argv[3])",
                            MODEL, given.weights.name, given.weights.parent], check=True,
                           env=os.environ | {"HF_HUB_DISABLE_TELEMETRY": "1"}, stdout=sys.stderr)
        compare(part, given)


if __name__ == "__main__":
    main()
