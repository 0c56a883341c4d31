# SPDX-License-Identifier: Apache-2.0
"""Queries equal a scan of the same snapshot throughout random histories of three nodes.

MESHSYNC_QUERY_SEEDS sets the number of histories for each kind of table, and MESHSYNC_RANDOM=1
chooses new ones.
"""

import os
import random
import shutil
import time
from contextlib import suppress

import pytest
from federated_kit import Sites
from query_kit import check_find, check_nearest, rows_read

import meshsync as ms

pytest.importorskip("numpy")
FIRST = random.randrange(2**32) if os.environ.get("MESHSYNC_RANDOM") else 0
SEEDS = range(FIRST, FIRST + int(os.environ.get("MESHSYNC_QUERY_SEEDS", "1")))
COLUMNS = {"n": "i4", "s": "str", "v": "f4[3]", "tags": "list[str]"}
KINDS = {"rows": {"schema": COLUMNS}, "fields": {"schema": COLUMNS, "by_column": True},
         "merged": {"schema": COLUMNS, "merge": "sum"}, "dicts": {}}
WORDS = [None, "a", "b", "a long text that is not inline"]
STEPS = {"write": 14, "bulk": 5, "delete": 4, "expiring": 6, "deliver": 16, "undo": 3, "rules": 3,
         "txn": 4, "remember": 3, "tag": 2, "index": 4, "erase": 2, "compact": 3, "revoke": 1,
         "widen": 1, "drop": 1, "restore": 1, "conflict": 4}


def merge(rows):
    return {**rows[0], "n": sum(row["n"] or 0 for row in rows) % 6}


class History(Sites):
    def __init__(self, folder, kind, seed):
        super().__init__(folder)
        # A snapshot that expired between a scan and a query would resume without erased rows.
        self.nodes[0].close()
        self.nodes[0] = ms.open(folder / "a", network=False, snapshot_ms_max=3_600_000)
        self.random, self.kind = random.Random(f"{kind} {seed}"), kind
        self.older, self.tags, self.versions, self.followed = [], [], [], 0
        for node in self.nodes:
            node.merge("sum")(merge)
        self.create_table()
        self.nodes[1].backup(folder / "backup")

    def create_table(self):
        self[0].table("t", key={"id": "i8"}, **KINDS[self.kind])
        self.bulk(0)
        self.sync()

    def send(self, sender, *receivers):
        for site in receivers:
            with suppress(ms.Refused):  # One of the two is revoked.
                super().send(sender, site)
            (self.folder / "changes").unlink(missing_ok=True)

    def key(self):
        return self.random.randrange(-5, 25)

    def row(self):
        pick = self.random.choice
        return {"n": pick([None, *range(6)]), "s": pick(WORDS),
                "tags": pick([None, [], WORDS[:2], WORDS[1:], WORDS[3:]]),
                "v": pick([None, *[[pick(range(-2, 3)) for _ in range(3)]] * 5])}

    def write(self, site, key=None, ttl=None):
        key, table = self.key() if key is None else key, self[site].table("t")
        if self.kind == "fields" and self.random.random() < 0.5:
            version = table.patch(key, dict([self.random.choice([*self.row().items()])]), ttl=ttl)
        else:
            version = table.put(key, self.row(), ttl=ttl)
        self.versions += filter(None, [version])

    def bulk(self, site):
        with self[site].txn() as txn:
            for _ in range(20):
                with suppress(ms.Refused):
                    self.write(site)
        self.versions += filter(None, [txn.version])

    def delete(self, site):
        self[site].table("t").pop(self.key(), None)

    def expiring(self, site):
        self.write(site, ttl=self.random.choice([0.05, 0.2]))
        self.check_site(site)
        time.sleep(0.05)

    def conflict(self, _):
        key = self.key()
        for site in (0, 1):
            self.write(site, key, self.random.choice([None, 0.2]))
        self.send(1, 0)

    def deliver(self, site):
        self.send(site, (site + self.random.randint(1, 2)) % 3)

    def undo(self, site):
        with suppress(ms.NotFound, ms.Forgotten):
            self[site].undo(self.random.choice(self.versions[-6:]))

    def rules(self, _):
        limit = {"properties": {"n": {"maximum": self.random.randint(2, 4)}}}
        self[0].set_rules("t", self.random.choice([limit, limit, None]), force=True)

    def txn(self, site):
        with suppress(InterruptedError), self[site].txn():
            for step in (self.write, self.delete, self.write):
                step(site)
                self.check(self[site].table("t"))
            if self.random.random() < 0.5:
                raise InterruptedError

    def remember(self, _):
        self.older = [*self.older[-1:], self[0].snapshot()]

    def tag(self, _):
        self.tags.append(f"v{len(self.tags)}")
        self[0].tag(self.tags[-1])

    def index(self, site):
        if table := self[site].table("t"):
            table.index(self.random.choice(["n", "s", "id"]))

    def erase(self, _):
        self[0].erase("t", self.key(), if_present=True, allow_pending=True)

    def compact(self, site):
        self.bulk(site)
        self.delete(site)
        self.sync()
        self[site].compact(keep=0, force=True)

    def revoke(self, _):
        self.bulk(2)
        self.send(2, 1)
        self.check_site(1)
        self[0].revoke(self.ids[2])
        self.send(0, 1)
        self.check_site(1)
        self[0].grant(self.ids[2], "writer")
        self.sync()

    def widen(self, _):
        if self.kind != "dicts":
            self[0].table("t", {"n": "f8", "v": "f8[3]", "more": "str"}, widen=True)

    def drop(self, _):
        self.sync()
        table = self[0].table("t")
        self[0].drop("t", mass=True)
        assert table.find() == {}
        self.create_table()

    def restore(self, _):
        self.nodes[1].close()
        shutil.rmtree(self.folder / "b")
        ms.restore(self.folder / "backup", self.folder / "b")
        self.nodes[1] = ms.open(self.folder / "b", network=False)
        self.nodes[1].merge("sum")(merge)
        self.check_site(1)
        self.send(0, 1)

    def check(self, table):
        rows, pick = dict(table.items()), self.random.choice
        conditions = {"n": pick([ms.Range(gt=pick(range(3)), le=pick(range(6))), [None, 2]]),
                      "s": pick(WORDS), "id": ms.Range(ge=self.key()),
                      "tags": ms.Contains(pick(WORDS))}
        for n in [None, *range(6)]:
            check_find(table, rows, {"n": n})
            self.followed += 0 < rows_read(table) < len(rows)
        where = dict(self.random.sample([*conditions.items()], pick([0, 1, 1, 2])))
        check_find(table, rows, where)
        check_find(table, rows, where, pick([1, 4, 20]))
        check_nearest(table, rows, [pick([-1, 1, 2]) for _ in range(3)], pick([1, 4, 50]),
                      pick(["cosine", "dot", "l2"]), where)

    def check_site(self, site):
        with self[site].snapshot() as snapshot:
            self.check(snapshot["t"])

    def step(self, name):
        with suppress(ms.Refused):  # By the rules.
            getattr(self, name)(self.random.randrange(3))
        for site in self.random.sample(range(3), 2):
            self.check_site(site)
        if self.older and self.random.random() < 0.2:
            self.check(self.random.choice(self.older)["t"])
        if self.tags and self.random.random() < 0.1:
            with self[0].at(self.random.choice(self.tags)) as snapshot:
                self.check(snapshot["t"])


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("kind", KINDS)
def test_queries_equal_a_scan(tmp_path, kind, seed):
    with History(tmp_path, kind, seed) as history:
        steps = [name for name, count in STEPS.items() for _ in range(count)]
        history.random.shuffle(steps)
        for name in steps:
            print(name)
            history.step(name)
        assert history.followed > 5, "the views were rebuilt instead of updated"
