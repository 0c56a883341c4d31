# SPDX-License-Identifier: Apache-2.0
"""A hub whose cold tier is a prefix of a real bucket, behind a proxy that can inject faults. The
oracles are the SHA-256 of each file and the bucket's own listing."""

import contextlib
import hashlib
import os
import random
import sys
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / name) for name in ("e2e", "support")]
import s3_servers  # noqa: E402
import scrape  # noqa: E402
from diagnosis import SECONDS, SHAPES, Scene, do  # noqa: E402
from s3_proxy import Proxy  # noqa: E402
from support import Place, until  # noqa: E402

MIB = 1 << 20
BUDGET_BYTES = 4 * MIB
MARKER = b"plaintext-of-a-file"


def data_objects(server, prefix):
    """The size of each object, except those that hold the tier's key."""
    return {key: size for key, size in server.list(prefix).items() if "/keys/" not in key}


@contextlib.contextmanager
def s3_server(bucket="bucket"):
    """The server that MESHSYNC_S3_SERVER names. All child processes get its credentials."""
    with getattr(s3_servers, os.environ.get("MESHSYNC_S3_SERVER", "Minio"))(bucket) as server:
        os.environ.pop("AWS_SESSION_TOKEN", None)
        os.environ.update(server.environment())
        yield server


class Tier(Scene):
    """The founder of the space "s" is the hub."""

    def __init__(self, checks, place, server, proxy, name):
        super().__init__(checks, place)
        self.server, self.proxy, self.prefix = server, proxy, name + "/"
        self.url = f"{server.url(name)}?endpoint={proxy.endpoint}"
        self.random = random.Random(name)
        self.hashes = {}
        self.hub = self.founder()

    @classmethod
    @contextlib.contextmanager
    def open(cls, checks, server, name):
        with Proxy(server.port) as proxy, Place("cold") as place:
            yield cls(checks, place, server, proxy, name)

    def start(self, node=None, *options, **more):
        node = node or self.hub
        assert node.start(**more, extra=["--cold-tier", self.url, "--content-bytes-max",
                                         str(BUDGET_BYTES), "--metrics", "0", *options])

    def back_up(self):
        """Lets the hub's tier count as a copy."""
        do(self.hub, "backup", self.place.path("key.backup"))

    def put(self, node, key, size):
        data = MARKER + self.random.randbytes(size - len(MARKER))
        self.hashes[key] = hashlib.sha256(data).hexdigest()
        do(node, "put", "s", "c", key, "--content", "--file", self.place.write("upload", data))

    def evict(self, node=None):
        """Leaves the files only in the bucket."""
        flushed = do(node or self.hub, "content", "flush", "s", "--timeout", SECONDS,
                     seconds=2 * SECONDS)
        do(node or self.hub, "content", "clean", "s", "--cache")
        return flushed["cold"]

    def reads(self, node, when, keys=None):
        wanted = {key: self.hashes[key] for key in keys or self.hashes}
        answers = {key: node.run("get", "s", "c", key) for key in wanted}
        found = {key: answer.err if answer.code else hashlib.sha256(answer.raw).hexdigest()
                 for key, answer in answers.items()}
        self.checks.equal(found, wanted, f"the files {when}")

    def cold(self, node=None):
        info = do(node or self.hub, "content", "info", "s")
        assert not SHAPES.wrong("content-info", info), SHAPES.wrong("content-info", info)
        return info["cold"]

    def objects(self):
        return data_objects(self.server, self.prefix)

    def metric(self, name):
        samples = scrape.samples(self.hub)
        return samples.get(name, samples.get(name + '{space="s"}'))

    def eventually(self, condition, what):
        assert until(condition, SECONDS, 0.1), (what, self.cold())
        self.checks.passed += 1

    def fails(self, answer, words, what):
        self.checks.that(answer.code > 0 and words in answer.err, what, answer)
