#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares the cold tier with rclone on one MinIO server, and counts its requests for small files.
Run `make meshnode drivers python` first."""

import argparse
import filecmp
import importlib
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path += [str(ROOT / "tests/cold"), str(ROOT / "build/python")]
from cold_kit import MIB, Tier, do, s3_server, s3_servers  # noqa: E402
from support import MESHNODE, Checks  # noqa: E402

RATIO_MIN = 0.7
REQUESTS_MAX = 100


def seconds(*argv):
    os.sync()  # Neither program pays for the other's writes.
    begin = time.monotonic()
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL)
    return time.monotonic() - begin


def large_file(server, name, mib):
    """The seconds of each upload and download. All go to the server directly, from file to file."""
    rclone = [s3_servers.program("rclone", "rclone"), "copyto", "--config=", "--s3-provider=Minio",
              "--s3-env-auth", f"--s3-endpoint={server.endpoint}", "--s3-no-check-bucket"]
    remote = f":s3:{server.bucket}/{name}/rclone"
    with Tier.open(Checks(), server, name) as tier:
        source, copy = tier.place.path("source"), tier.place.path("copy")
        meshnode = [MESHNODE, "-d", tier.hub.folder]
        with open(source, "wb") as file:
            for _ in range(mib):
                file.write(os.urandom(MIB))

        def download(*argv):
            spent = seconds(*argv)
            assert filecmp.cmp(source, copy, shallow=False)
            os.unlink(copy)
            return spent

        do(tier.hub, "put", "s", "c", "large", "--file", source, seconds=600)
        do(tier.hub, "init", "--cold-tier", server.url(name))
        upload = seconds(*meshnode, "content", "flush", "s"), seconds(*rclone, source, remote)
        tier.evict()
        times = {"upload": upload,
                 "download": (download(*meshnode, "get", "s", "c", "large", "--file", copy),
                              download(*rclone, remote, copy))}
        for key in tier.objects():
            server.delete(key)
        return times


def small_files(server, count):
    """The requests of a running node, from its start until it has uploaded the files."""
    meshsync = importlib.import_module("meshsync")
    with Tier.open(Checks(), server, "small") as tier:
        os.mkdir(tier.place.path("files"))
        for number in range(count):
            tier.place.write(f"files/{number}", os.urandom(4096))
        assert tier.hub.start(extra=["--cold-tier", tier.url])
        with meshsync.open(tier.hub.folder, client=True) as node:
            space = node.space("s")
            space.files("small").add(tier.place.path("files"))
            space.contents.flush()
            assert space.contents.cold_status().files == count
        return len(tier.proxy.requests)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=int, default=1024, help="the size of the large file")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--files", type=int, default=10_000, help="the number of small files")
    args = parser.parse_args()
    with s3_server() as server:
        rounds = [large_file(server, f"large-{n}", args.mib) for n in range(args.rounds)]
        for way in ("upload", "download"):
            ours, theirs = (statistics.median(times[way][i] for times in rounds) for i in (0, 1))
            print(f"{way} of {args.mib} MiB: {args.mib / ours:.0f} MiB/s, rclone "
                  f"{args.mib / theirs:.0f} MiB/s, ratio {theirs / ours:.2f} (target {RATIO_MIN})")
        print(f"{args.files} files of 4 KiB: {small_files(server, args.files)} requests "
              f"(target: under {REQUESTS_MAX} for 10,000)")


if __name__ == "__main__":
    main()
