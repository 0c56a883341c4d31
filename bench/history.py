#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Counts a new job's requests and bytes as a path gains versions, and the download of a small push.

The owner pushes to a directory. Each measured command gets a copy of it from a stand-in for S3."""

import argparse
import collections
import os
import random
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path.append(str(ROOT / "tests/support"))
from s3_providers import Amazon  # noqa: E402
from s3_proxy import Proxy, Request, Response  # noqa: E402

MESHNODE = os.environ.get("MESHNODE", ROOT / "build/meshnode")
KINDS = ("log", "summary", "keys", "index", "packs", "listings")
FILE_BYTES = 200  # A smaller file would be part of its reference, and need no pack.
type Answers = list[tuple[str, int]]  # The kind and the size of each.


def show(what: str, answers: Answers) -> None:
    counts, sizes = collections.Counter[str](), collections.Counter[str]()
    for kind, size in answers:
        counts[kind] += 1
        sizes[kind] += size
    cells = " | ".join(f"{counts[kind]}, {sizes[kind]:,}" for kind in KINDS)
    print(f"| {what} | {counts.total()} | {sizes.total():,} | {cells} |", flush=True)


class Bench:
    def __init__(self, folder: Path, proxy: Proxy, files: int) -> None:
        self.folder, self.proxy, self.files = folder, proxy, files
        self.storage, self.data = folder / "storage", folder / "owner/data"
        self.data.mkdir(parents=True)
        for number in range(files):
            self.edit(number)
        self.run("owner", "push", "data", "--to", self.storage)

    def edit(self, number: int) -> None:
        (self.data / str(number)).write_bytes(os.urandom(FILE_BYTES))

    def run(self, who: str, *words: str | Path, **more: str) -> str:
        home = self.folder / who
        env = {"PATH": os.environ["PATH"], "HOME": str(home), "AWS_REGION": "us-east-1",
               "AWS_ENDPOINT_URL": self.proxy.endpoint, "AWS_EC2_METADATA_DISABLED": "true",
               "AWS_ACCESS_KEY_ID": "bench", "AWS_SECRET_ACCESS_KEY": "bench", **more}
        done = subprocess.run([MESHNODE, *words], cwd=home, env=env, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def copy_storage(self) -> Amazon:
        bucket = Amazon()
        for path in self.storage.rglob("*"):
            if path.is_file():
                bucket.store(f"data/{path.relative_to(self.storage)}", path.read_bytes())
        return bucket

    def measure(self, bucket: Amazon, who: str, *words: str, **more: str) -> Answers:
        answers: Answers = []

        def rule(request: Request) -> Response:
            response = bucket(request)
            kind = "listings" if "prefix" in request.query else request.target.split("/")[3]
            kind = "summary" if "/log/sum-" in request.target else kind
            answers.append((kind, len(response.body)))
            return response

        self.proxy.rule = rule
        self.run(who, *words, "--storage", "s3://bucket/data", **more)
        return answers

    def keep(self, name: str) -> Path:
        copy = self.folder / name / "data"
        shutil.copytree(self.data, copy)
        shutil.copy(self.data.with_suffix(".mesh"), copy.parent)
        return copy

    def job(self, what: str, key: str, data: Path | None = None, *words: str,
            bucket: Amazon | None = None) -> None:
        """Pulls the pin of `data`, unless `words` are another command that gets the same files."""
        home, data = self.folder / "job", data or self.data
        home.mkdir()
        if not words:
            shutil.copy(data.with_suffix(".mesh"), home)
        show(what, self.measure(bucket or self.copy_storage(), "job", *words or ["pull"],
                                MESHNODE_KEY=key))
        for path in data.iterdir():
            assert (home / "data" / path.name).read_bytes() == path.read_bytes(), path
        shutil.rmtree(home)

    def ageing(self, versions: list[int]) -> None:
        key = self.run("owner", "share", "data", "--read-key", "ci")
        choose, kept = random.Random(1).randrange, {}
        for version in range(2, max(versions) + 1):
            self.edit(choose(self.files))
            self.run("owner", "push", "data", *["--tag", "old"] * (version == 10))
            if version in versions:
                self.job(f"Job at version {version:,}", key)
            if version in (10, *(max(versions) - back for back in (10, 100, 500))):
                kept[version] = self.keep(f"version-{version}")
        for version, data in kept.items():
            self.job(f"Job for version {version:,} of {max(versions):,}", key, data)
        self.job("Clone", key, self.data, "clone", key)
        self.job("Clone at the tag of version 10", key, kept[10], "clone", key, "--at", "old")
        bucket = self.small_push()
        self.measure(bucket, "owner", "prune", "data", "--keep", "10", "--yes", "--grace", "0")
        self.job("Job after a prune to 10 versions", key, bucket=bucket)

    def small_push(self) -> Amazon:
        bucket, pushes = self.copy_storage(), []
        for number in range(9):  # One reads the storage at its new URL, and a later one merges.
            self.edit(number)
            pushes.append(self.measure(bucket, "owner", "push", "data"))
        show(f"Largest push of one file among {self.files:,}",
             max(pushes[1:], key=lambda answers: sum(size for _, size in answers)))
        return bucket


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--files", type=int, default=100)
    parser.add_argument("--versions", type=int, nargs="*", default=[10, 100, 1000],
                        help="where to measure; each version changes one random file")
    options = parser.parse_args()
    print(f"| Command | Requests | Bytes | {' | '.join(KINDS)} |\n{'| --- ' * (len(KINDS) + 3)}|")
    with tempfile.TemporaryDirectory() as folder, Proxy(0) as proxy:
        bench = Bench(Path(folder), proxy, options.files)
        if options.versions:
            bench.ageing(options.versions)
        else:
            bench.small_push()


if __name__ == "__main__":
    main()
