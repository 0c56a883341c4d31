# SPDX-License-Identifier: Apache-2.0
"""An owner of pushed paths, and jobs that pull them with read keys."""

import base64
import hashlib
import itertools
import random
import shutil
from pathlib import Path

from sharers import Machine
from support import until

SECONDS = 120
NUMBERS = itertools.count()
SLOW = ("--rate", "16KiB")


def files(seed):
    data = random.Random(seed)
    return {"labels.csv": data.randbytes(50), "a/0.bin": data.randbytes(3000),
            "a/1.bin": data.randbytes(9000)}


def seed_of(key):
    """Decodes a key as docs/internals/ticket.md describes."""
    raw = base64.urlsafe_b64decode(key.removeprefix("msk1") + "==")
    check = hashlib.blake2b(b"meshsync read key 1" + raw[:-4], digest_size=16).digest()
    assert raw[-4:] == check[:4]
    return raw[97:129]


def reveals(data, key):
    seed = seed_of(key)
    return any(form in data for form in (seed, seed.hex().encode(), key[136:172].encode()))


class Owner(Machine):
    def __init__(self, place):
        name = f"owner-{next(NUMBERS)}"
        super().__init__(place, name)
        self.node = place.node(f"{name}/meshnode-data")
        self.address = "unix:" + place.path(name + ".sock")

    def push(self, path, tree, *words):
        for name, data in tree.items():
            self.write(f"{path}/{name}", data)
        return self.must("push", path, "--json", *words).one()

    def listen(self, *options):
        self.node.stop()
        assert self.node.start([self.address], extra=options), Path(self.node.log).read_text()

    def key(self, path, name="ci"):
        return self.must("share", path, "--read-key", name).out.strip()

    def job(self, keys):
        """A machine with a checkout of the pins."""
        job = Machine(self.place, f"job-{next(NUMBERS)}")
        job.env.update(MESHNODE_KEY=keys, HOME="", TMPDIR=str(job.home))
        for pin in self.home.glob("*.mesh"):
            shutil.copy(pin, job.home)
        return job

    def stall(self, job):
        """Starts a pull that the owner's rate limit keeps from ending."""
        process = job.start("pull", "-v", "--timeout", str(SECONDS))
        log = Path(process.log)
        assert until(lambda: "fetching" in log.read_text(), SECONDS), log.read_text()
        return process


def outcome(process):
    return process.process.wait(SECONDS), Path(process.log).read_text()


def temporary(job):
    return list(job.home.rglob(".meshsync-read-key-*"))
