# SPDX-License-Identifier: Apache-2.0
"""Compares the cold tier with rclone on one MinIO server, and counts requests for small files."""

import filecmp
import importlib
import os
import statistics
import subprocess
import sys
import time

import harness

sys.path += [str(harness.ROOT / "tests/cold"), str(harness.BUILD / "python")]
from cold_kit import MIB, Tier, do, s3_server, s3_servers  # noqa: E402
from support import MESHNODE, Checks  # noqa: E402

LARGE_MIB, ROUNDS, DOWNLOADS, RATIO_MIN = 512, 3, 3, 0.7
SMALL_FILES, REQUESTS_MAX = 10_000, 99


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
        tier.start()  # The node remembers this small budget, so no download comes from its disk.
        tier.hub.stop()
        times = {"upload": [upload],
                 "download": [(download(*meshnode, "get", "s", "c", "large", "--file", copy),
                               download(*rclone, remote, copy)) for _ in range(DOWNLOADS)]}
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
    with s3_server() as server:
        rounds = [large_file(server, f"large-{n}", LARGE_MIB) for n in range(ROUNDS)]
        requests = small_files(server, SMALL_FILES)
    results = []
    for way in ("upload", "download"):
        pairs = [pair for times in rounds for pair in times[way]]
        own, theirs = (LARGE_MIB / statistics.median(pair[i] for pair in pairs) for i in (0, 1))
        results.append(harness.result(f"Large file, {way}", "MiB/s", own, "rclone", theirs,
                                      at_least=RATIO_MIN))
    harness.record("cold", [*results, harness.result(
        "10,000 small files", "requests", requests, "the limit", REQUESTS_MAX, at_most=1)])


if __name__ == "__main__":
    main()
