#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures push and pull through one MinIO beside rclone and DVC, and prints the rows of
results/storage.md. It verifies every download, and exits with 1 if a target is missed."""

import argparse
import asyncio
import contextlib
import hashlib
import os
import random
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[1]
sys.path.append(str(ROOT / "tests/support"))
from s3_servers import Minio, installed, program  # noqa: E402

MESHNODE = os.environ.get("MESHNODE", ROOT / "build/meshnode")
DELAY_S = 0.05
REQUEST = re.compile(rb"(?:GET|PUT|POST|HEAD|DELETE) /\S* HTTP/1")


class Link:
    """Forwards TCP to the server, delays each request, and counts. No client pipelines."""

    def __init__(self, upstream: int) -> None:
        self.upstream, self.requests, self.received = upstream, 0, 0
        loop = asyncio.new_event_loop()
        server = loop.run_until_complete(asyncio.start_server(self.serve, "127.0.0.1", 0))
        self.endpoint = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        threading.Thread(target=loop.run_forever, daemon=True).start()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        answers, requests = await asyncio.open_connection("127.0.0.1", self.upstream)
        await asyncio.gather(self.copy(reader, requests, True), self.copy(answers, writer, False))

    async def copy(self, reader: asyncio.StreamReader, to: asyncio.StreamWriter, up: bool) -> None:
        with contextlib.suppress(OSError), contextlib.closing(to):
            while data := await reader.read(1 << 20):
                if not up:
                    self.received += len(data)
                elif REQUEST.match(data):
                    self.requests += 1
                    await asyncio.sleep(DELAY_S)
                to.write(data)
                await to.drain()


class Cost(NamedTuple):
    seconds: float
    requests: int
    received: int
    out: str


def digests(folder: Path) -> dict[Path, bytes]:
    return {path.relative_to(folder): hashlib.sha1(path.read_bytes()).digest()
            for path in folder.rglob("*") if path.is_file()}


class Bench:
    def __init__(self, server: Minio, folder: Path) -> None:
        self.server, self.folder, self.link = server, folder, Link(server.port)
        self.endpoint, self.has_missed = server.endpoint, False

    def run(self, who: str, *words: str | Path) -> Cost:
        home = self.folder / who
        home.mkdir(exist_ok=True)
        env = {"PATH": os.environ["PATH"], "HOME": str(home), "DVC_NO_ANALYTICS": "1",
               "DVC_SITE_CACHE_DIR": str(home / "site"), "RCLONE_S3_PROVIDER": "Minio",
               "RCLONE_S3_ENV_AUTH": "true", "RCLONE_S3_ENDPOINT": self.endpoint,
               **self.server.environment(self.endpoint)}
        (home / "aws").touch()  # DVC needs a regular file.
        env["AWS_CONFIG_FILE"] = env["AWS_SHARED_CREDENTIALS_FILE"] = str(home / "aws")
        self.link.requests = self.link.received = 0
        begin = time.monotonic()
        done = subprocess.run(words, cwd=home, env=env, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return Cost(time.monotonic() - begin, self.link.requests, self.link.received, done.stdout)

    def verify(self, who: str, path: str, wanted: dict[Path, bytes]) -> None:
        assert digests(self.folder / who / path) == wanted, f"{who} has wrong files"
        shutil.rmtree(self.folder / who)

    def row(self, what: str, ours: float, theirs: float, limit: float) -> None:
        is_met = ours <= theirs * limit
        self.has_missed |= not is_met
        print(f"| {what} | {round(ours, 2):,} | {round(theirs, 2):,} | {ours / theirs:.3f} | "
              f"{limit:.2f}{'' if is_met else ', missed'} |", flush=True)

    def large(self, rclone: Path, mebibytes: int, rounds: int) -> None:
        source, costs = self.folder / "large", []
        source.mkdir()
        for i in range(4):
            (source / str(i)).write_bytes(os.urandom(mebibytes << 18))
        wanted = digests(source)
        for i in range(rounds):
            who, remote = f"owner-{i}", f":s3:bucket/rclone-{i}"
            shutil.copytree(source, self.folder / who / "large", copy_function=os.link)
            push = self.run(who, MESHNODE, "push", "large", "--to", self.server.url(f"large-{i}"))
            upload = self.run(who, rclone, "copy", "large", remote)
            ticket = self.run(who, MESHNODE, "share", "large").out.split()[2]
            # A virtual machine reuses freed pages faster than it gets new ones, so both timed
            # downloads follow a deleted one.
            self.run("warm-up", rclone, "copy", remote, "large")
            self.verify("warm-up", "large", wanted)
            pull = self.run("clone", MESHNODE, "clone", ticket)
            self.verify("clone", "large", wanted)
            costs.append((push, upload, pull, self.run("rclone", rclone, "copy", remote, "large")))
            self.verify("rclone", "large", wanted)
            for key in self.server.list():
                self.server.delete(key)
        times = [statistics.median(each[i].seconds for each in costs) for i in range(4)]
        self.row(f"Push {mebibytes:,} MiB: seconds, beside rclone", times[0], times[1], 1 / 0.7)
        self.row(f"Clone {mebibytes:,} MiB: seconds, beside rclone", times[2], times[3], 1 / 0.7)

    def images(self, dvc: Path, count: int) -> None:
        self.endpoint = self.link.endpoint
        source, chance = self.folder / "ada/images", random.Random(1)
        for i in range(count):
            (source / str(i % 10)).mkdir(parents=True, exist_ok=True)
            (source / f"{i % 10}/{i}.jpg").write_bytes(os.urandom(chance.randrange(5000, 35000)))
        wanted = digests(source)
        push = self.run("ada", MESHNODE, "push", "images", "--to", self.server.url("images"))
        ticket = self.run("ada", MESHNODE, "share", "images").out.split()[2]
        for word in ("push", "pull"):
            self.row(f"A {word} without news: requests, beside the limit",
                     self.run("ada", MESHNODE, word, "images").requests, 5, 1)
        pull = self.run("clone", MESHNODE, "clone", ticket)
        self.verify("clone", "images", wanted)
        print(f"push: {push.requests} requests, {push.seconds:.1f} s; "
              f"clone: {pull.requests} requests, {pull.seconds:.1f} s", file=sys.stderr)
        part = self.run("part", MESHNODE, "clone", ticket, "--only", "3/**")
        self.verify("part", "images/3", digests(source / "3"))
        self.row("`--only` a tenth: MB with all metadata, beside the selection",
                 part.received / 1e6,
                 sum(path.stat().st_size for path in (source / "3").iterdir()) / 1e6, 1.2)
        for who in ("ada", "dvc"):
            (self.folder / who / ".dvc").mkdir(parents=True)
            (self.folder / who / ".dvc/config").write_text(
                "[core]\nno_scm = true\nanalytics = false\ncheck_update = false\nremote = r\n"
                f"['remote \"r\"']\nurl = s3://bucket/dvc\nendpointurl = {self.endpoint}\n")
        self.run("ada", dvc, "add", "-q", "images")
        shutil.copy(self.folder / "ada/images.dvc", self.folder / "dvc")
        for who, word, ours in (("ada", "push", push), ("dvc", "pull", pull)):
            theirs, what = self.run(who, dvc, word), f"{word.title()} {count:,} images"
            self.row(f"{what}: requests, beside DVC", ours.requests, theirs.requests, 0.05)
            self.row(f"{what}: seconds, beside DVC", ours.seconds, theirs.seconds, 0.5)
        self.verify("dvc", "images", wanted)


def install_dvc(folder: Path) -> None:
    subprocess.run([sys.executable, "-m", "venv", folder], check=True)
    subprocess.run([folder / "bin/pip", "install", "-q", "dvc[s3]"], check=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mebibytes", type=int, default=1024, help="of large files; 0 skips them")
    parser.add_argument("--rounds", type=int, default=3, help="for the large files")
    parser.add_argument("--images", type=int, default=20_000, help="0 skips them")
    parser.add_argument("--rclone", type=Path, help="the program, instead of installing it")
    parser.add_argument("--dvc", type=Path, help="the program, instead of installing it")
    args = parser.parse_args()
    with Minio() as server, tempfile.TemporaryDirectory() as folder:
        bench = Bench(server, Path(folder))
        if args.mebibytes:
            bench.large(args.rclone or program("rclone", "rclone"), args.mebibytes, args.rounds)
        if args.images:
            bench.images(args.dvc or installed("s3-tools/dvc", "dvc[s3]", install_dvc) / "bin/dvc",
                         args.images)
    return bench.has_missed


if __name__ == "__main__":
    sys.exit(main())
