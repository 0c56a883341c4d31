# SPDX-License-Identifier: Apache-2.0
"""Offline nodes that take part in federated tasks, and exchange changes only when told to."""

import hashlib
import os
import shutil
from pathlib import Path

import meshsync as ms

ROOT = Path(__file__).resolve().parents[3]
NOISE = {"epsilon": 3, "delta": 1e-6}
VALID = b"\1\0\0\0"  # The start of a header that is not void.


def digest(data):
    return hashlib.blake2b(data, digest_size=32).digest()


class Sites:
    """Sites 0 and 1 are the aggregators."""

    def __init__(self, folder, count=3):
        self.folder, self.names = folder, list("abcde"[:count])
        self.nodes = [ms.open(folder / name, network=False) for name in self.names]
        self.ids = [node.id for node in self.nodes]
        self.ticket = self[0].invite()
        for site, name in enumerate(self.names):
            if site:
                self.nodes[site].join(self.ticket)
                self.send(0, site)
            self[site].name_device(name)
        self.sync()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            node.close()

    def __getitem__(self, site):
        return self.nodes[site].space("lab")

    def send(self, sender, *receivers):
        self[sender].create_bundle(self.folder / "changes", encrypt=False)
        for site in receivers:
            self.nodes[site].apply_bundle(self.folder / "changes")
        os.unlink(self.folder / "changes")

    def sync(self):
        for site in range(1, len(self.nodes)):
            self.send(site, 0)
        self.send(0, *range(1, len(self.nodes)))

    def create(self, name="t", **settings):
        """Create a task, make it the current one, and open its first round."""
        self.budget = "people" if "epsilon" in settings else None
        self.id = self[0].create_task(name, **{
            "size": 2, "clip": 1024, "rounds": 3, "minimum": 2, "wait": 0,
            "contributors": self.names, "aggregators": self.names[:2], **settings}).id
        self.aggregate()
        return self.id

    def task(self, site):
        return self[site].task(self.id, budget=self.budget)

    def aggregate(self):
        self.sync()
        for site in (0, 1, 0, 1):
            self.task(site).aggregate(once=True)
            self.send(site, 1 - site)
        self.send(0, *range(2, len(self.nodes)))

    def run(self, number, rows, weights=None):
        """Run a round with the rows of some sites, and return its result."""
        for site, own in rows.items():
            self.task(site).submit(number, own, weight=weights[site] if weights else 1)
        self.aggregate()
        return self.task(2).result(number, timeout=0)

    def records(self, site, number=1):
        return self[site].maps("meshsync.tasks")[self.id][f"{number:06}"]

    def reopen(self, site, between=None, **options):
        self.nodes[site].close()
        if between:
            between(self.folder / self.names[site])
        self.nodes[site] = ms.open(self.folder / self.names[site], **{"network": False, **options})

    def restore(self, site):
        def replace(folder):
            shutil.rmtree(folder)
            ms.restore(self.folder / "backup", folder)
        self.reopen(site, replace)
