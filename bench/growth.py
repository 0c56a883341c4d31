#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the bulk operations at one and ten times a size, and prints the CPU time per item as one
line of JSON for each. Everyday operations run after one and ten times a history instead.
bench_replay measures online repair, and verification in many passes."""

import argparse
import gc
import hashlib
import json
import random
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import meshsync

BATCH = 100
EDITS = 30000
REPEATS = 20
WAIT_S = 600
SECRET = "a secret that protects only the data of a benchmark"


def cpu_s() -> float:
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + children.ru_utime + children.ru_stime


def count(items: Iterable[Any]) -> int:
    return sum(1 for _ in items)


def wait_until(done: Callable[[], bool]) -> None:
    end = time.monotonic() + WAIT_S
    while not done():
        if time.monotonic() > end:
            raise TimeoutError("the node did not finish its background work")
        time.sleep(0.2)


class Run:
    """One workload at one size."""

    def __init__(self, build: Path, folder: Path, n: int) -> None:
        self.build, self.folder, self.n = build, folder, n
        self.random = random.Random(1)
        self.keys = [f"key{i:013}" for i in self.random.sample(range(n), n)]
        self.us_each: dict[str, float] = {}

    @contextmanager
    def timed(self, what: str, items: int = 0) -> Iterator[None]:
        self.random.shuffle(self.keys)  # No operation profits from the order of an earlier one.
        gc.collect()
        start = cpu_s()
        yield
        self.us_each[what] = (cpu_s() - start) * 1e6 / (items or self.n)

    def repeat(self, what: str, work: Callable[[int], Any], times: int = REPEATS) -> None:
        """Measures a call in a process that has made it before."""
        work(0)
        with self.timed(what, times):
            for i in range(times):
                work(i + 1)

    def open(self, name: str = "node", **options: Any) -> Any:
        return meshsync.open(self.folder / name, **(options or {"network": False}))

    def online(self, name: str = "node") -> Any:
        return self.open(name, listen=["127.0.0.1:0"], lan=False)

    def write(self, space: Any, batch: int, write: Callable[[str], Any]) -> None:
        for first in range(0, self.n, batch):
            with space.txn(mass=True):
                for key in self.keys[first:first + batch]:
                    write(key)

    def meshnode(self, what: str, *arguments: str | Path) -> bytes:
        with self.timed(what):
            return subprocess.run([self.build / "meshnode", "-d", self.folder / "node", *arguments],
                                  check=True, stdout=subprocess.PIPE).stdout


# How to open a collection, write an item, delete an item, and read all items.
KINDS: dict[str, tuple[Callable[..., Any], ...]] = {
    "registers": (lambda s: s.table("data"), lambda c, k, v: c.put(k, f"{v:100}"),
                  lambda c, k: c.__delitem__(k), lambda c: c.items()),
    "counters": (lambda s: s.counters("data"), lambda c, k, v: c.add(k, v),
                 lambda c, k: c.__delitem__(k), lambda c: c.items()),
    "sets": (lambda s: s.sets("data"), lambda c, k, v: c[k].add(str(v)),
             lambda c, k: c.__delitem__(k), lambda c: c.items()),
    "maps": (lambda s: s.maps("data"), lambda c, k, v: c.__setitem__(k, {"x": v}),
             lambda c, k: c.__delitem__(k), lambda c: c.items()),
    "elements of a set": (lambda s: s.sets("data"), lambda c, k, _: c["one"].add(k),
                          lambda c, k: c["one"].discard(k), lambda c: c["one"]),
    "fields of a map": (lambda s: s.maps("data"), lambda c, k, v: c["one"].__setitem__(k, v),
                        lambda c, k: c["one"].__delitem__(k), lambda c: c["one"].items()),
}


def collection(kind: str, batch: int | None, run: Run, **options: int) -> None:
    create, put, delete, items = KINDS[kind]
    batch = batch or run.n
    with run.open() as node:
        space = node.space("bench", **options)
        data = create(space)
        empty = space.version
        with run.timed("put"):
            run.write(space, batch, lambda key: put(data, key, 1))
        first = space.version
        with run.timed("overwrite"):
            run.write(space, batch, lambda key: put(data, key, 2))
        with run.timed("scan"):
            assert count(items(data)) == run.n
        with run.timed("scan of an earlier version"), space.at(first) as past:
            assert count(items(past["data"])) == run.n
        with run.timed("diff"):
            assert count(space.diff(empty, first)) > 0
        second = space.version
        with run.timed("delete"):
            run.write(space, batch, lambda key: delete(data, key))
        with run.timed("feed"), space.watch(since="") as feed:
            assert count(iter(lambda: feed.next(0), None)) >= run.n
        with run.timed("undo"):
            space.undo(to=second, mass=True)
        assert count(items(data)) == run.n
    run.meshnode("verify", "verify", "bench")
    with run.open() as node:
        space = node.space("bench")
        with run.timed("tag and compaction"):
            space.tag("first", version=first)
            space.compact()
        with run.timed("scan of a tag"), space.at("first") as past:
            assert count(items(past["data"])) == run.n
        with run.timed("drop"):
            space.drop("data", mass=True)


def clearing(run: Run) -> None:
    with run.open() as node:
        space = node.space("bench")
        maps, texts = space.maps("maps"), space.texts("texts")
        fields, elements = space.maps("fields")["one"], space.sets("sets")["one"]
        for what, data, put in (("maps", maps, lambda key: maps.update({key: {"x": 1}})),
                                ("texts", texts, lambda key: texts.write(key, "word")),
                                ("fields of a map", fields, lambda key: fields.update({key: 1})),
                                ("elements of a set", elements, elements.add)):
            run.write(space, BATCH, put)
            with run.timed(what):
                data.clear()
            assert count(data) == 0


def table(by_column: bool, run: Run) -> None:
    def columns(value: int) -> dict[str, list[Any]]:
        return {"id": run.keys, "x": [value] * run.n, "name": run.keys}
    with run.open() as node:
        space = node.space("bench")
        data = space.table("data", {"x": int, "name": str}, by_column=by_column)
        for what, value in (("load", 1), ("load of equal rows", 1), ("update", 2)):
            with run.timed(what):
                data.load(columns(value), "id")
        with run.timed("read as columns"):
            assert data.columns().rows == run.n
        with run.timed("filter"):
            assert count(data.find(x=2)) == run.n
        with run.timed("profile"):
            space.profile("data")
        with run.timed("branch"):
            space.branch("data", "trial")
        space.table("trial").load(columns(3), "id")
        with run.timed("merge"):
            space.merge("trial", mass=True)
        assert data[run.keys[0]]["x"] == 3
    file = run.folder / "rows.jsonl"
    file.write_bytes(run.meshnode("export", "export", "bench", "data"))
    with run.open() as node, run.timed("clear"), node.space("bench").txn(mass=True):
        node.space("bench").table("data").clear()
    run.meshnode("import", "import", "bench", "data", file)


def one_key(run: Run) -> None:
    with run.open() as node:
        space = node.space("bench")
        data, sums = space.table("data"), space.counters("sums")
        empty = space.version
        with run.timed("overwrite and increment"):
            run.write(space, 1, lambda key: (data.put("one", key), sums.add("one")))
        with run.timed("history"):
            assert count(data.history("one")) == run.n
        with run.timed("undo"):
            space.undo(to=empty)
        with run.timed("compaction"):
            assert space.compact().changes > 0


def sequences(run: Run) -> None:
    with run.open() as node:
        space = node.space("bench")
        items, texts = space.lists("lists")["one"], space.texts("texts")
        with run.timed("extend a list"):
            items.extend(run.keys)
        with run.timed("read a list"):
            assert count(items) == run.n
        with run.timed("clear a list"):
            items.clear()
        lines = list(run.keys)
        with run.timed("write a text"):
            texts["one"] = "\n".join(lines)
        with run.timed("edit a text"):
            texts["one"] = "\n".join(key.upper() if key[-1] == "0" else key for key in lines)


def removal(batch: int | None, run: Run) -> None:
    with run.open() as node:
        space = node.space("bench")
        data, brief = space.table("data"), space.table("brief")
        run.write(space, batch or run.n, lambda key: data.put(key, key))
        with run.timed("history of every key"):
            assert all(count(data.history(key)) == 1 for key in run.keys)
        with run.timed("erasure"):
            space.erase("data", *run.keys)
        assert len(data) == 0
        with run.timed("put and expiry"), brief.watch() as feed:
            run.write(space, batch or run.n, lambda key: brief.put(key, key, ttl=1))
            assert all(feed.next(WAIT_S) for _ in range(2 * run.n))


def replication(batch: int | None, run: Run) -> None:
    with run.online() as node:
        space, _ = node.create_administered("bench", compactable=True)
        data = space.table("data")
        run.write(space, batch or run.n, lambda key: data.put(key, f"{1:100}"))
        with run.online("member") as member:
            with run.timed("catch-up"):
                joined = member.join(space.invite())
                joined.wait(space.version, timeout=WAIT_S)
            device = member.id
        with run.open("member") as member:
            joined = member.space("bench")
            theirs = joined.table("data")
            run.write(joined, batch or run.n, lambda key: theirs.put(key, "theirs"))
            run.write(space, batch or run.n, lambda key: data.put(key, "ours"))
            with run.timed("create a bundle"):
                joined.create_bundle(run.folder / "bundle")
        with run.timed("apply a bundle of conflicts"):
            node.apply_bundle(run.folder / "bundle")
        with run.timed("list conflicts"):
            assert count(space.conflicts()) == run.n
        with run.timed("undo a device"):
            space.undo(device=device, mass=True)
        space.revoke(device, withdraw_tickets=True)
        with run.timed("compaction"):
            assert space.compact().changes > 0
        with run.online("newcomer") as newcomer, run.timed("snapshot install"):
            newcomer.join(space.invite()).wait(space.version, timeout=WAIT_S)


def loaded_by_a_peer(loads: int, run: Run) -> None:
    """Makes the same number of small edits to a table of either size."""
    with run.online() as node, run.online("editor") as editor:
        space = node.space("bench")
        for value in range(loads):
            space.table("data", {"x": int}).load({"id": run.keys, "x": [value] * run.n}, "id")
        editor.join(space.invite()).wait(space.version, timeout=WAIT_S)
    with run.open("editor") as editor:
        space = editor.space("bench")
        data = space.table("data")
        edits = min(EDITS, run.n)
        with run.timed("edits in small transactions", edits):
            for first in range(0, edits, BATCH):
                with space.txn():
                    data.update({key: {"x": -1} for key in run.keys[first:first + BATCH]})


def revocation(batch: int | None, run: Run) -> None:
    """A witness has applied writes that the administrator has not seen, and must exclude them."""
    with run.online() as node, run.online("member") as member, run.online("witness") as witness:
        space, _ = node.create_administered("bench", compactable=True)
        space.table("data")
        for other in (member, witness):
            other.join(space.invite()).wait(space.version, timeout=WAIT_S)
        space.wait(peers=2, agreed=True, timeout=WAIT_S)
    with run.open() as node, run.open("member") as member, run.open("witness") as witness:
        data, seen = (one.space("bench").table("data") for one in (member, witness))
        run.write(member.space("bench"), batch or run.n, lambda key: data.put(key, key))
        member.space("bench").create_bundle(run.folder / "writes")
        witness.apply_bundle(run.folder / "writes")
        assert len(seen) == run.n
        node.space("bench").revoke(member.id, withdraw_tickets=True)
        node.space("bench").create_bundle(run.folder / "revocation")
        with run.timed("exclude its writes"):
            witness.apply_bundle(run.folder / "revocation")
            wait_until(lambda: len(seen) == 0)


def store(run: Run) -> None:
    with run.open() as node:
        space = node.space("bench")
        data = space.table("data")
        run.write(space, 1000, lambda key: data.put(key, f"{1:100}"))
    with run.open() as node, run.timed("backup"):
        node.backup(run.folder / "backup")
    with run.timed("restore"):
        meshsync.restore(run.folder / "backup", run.folder / "restored")
    with run.timed("shrink"):
        meshsync.shrink(run.folder / "node")
    with run.timed("conversion to an encrypted store"):
        meshsync.encrypt(run.folder / "node", secret=SECRET, cost="minimal")
    with run.open(network=False, secret=SECRET) as node, run.timed("encrypted scan"):
        assert count(node.space("bench").table("data").items()) == run.n
    with run.timed("delete the space"), run.open("restored") as node:
        node.space("bench").leave(erase=True, force=True)


def drop_table(space: Any, name: str) -> None:
    space.table(name, {"x": int}).update({str(i): {"x": i} for i in range(10)})
    space.drop(name)


def delete_branch(space: Any, name: str) -> None:
    space.branch("rows", name)
    space.table(name)["0"] = {"x": space.table(name)["0"]["x"] + 1}
    space.merge(name)
    space.delete_branch(name)


# One event of each kind of history, given a space, a new name and another member.
PASTS: dict[str, Callable[[Any, str, str], Any]] = {
    "dropped tables": lambda space, name, _: drop_table(space, name),
    "drops of one table": lambda space, *_: drop_table(space, "scratch"),
    "deleted branches": lambda space, name, _: delete_branch(space, name),
    "deletions of one branch": lambda space, *_: delete_branch(space, "scratch"),
    "expired tickets": lambda space, *_: space.invite(expires=timedelta(seconds=1)),
    "earlier grants": lambda space, _, device: [space.grant(device, role)
                                                for role in ("reader", "writer")],
    "grants to other devices": lambda space, name, _: space.grant(
        hashlib.sha256(name.encode()).hexdigest(), "reader"),
}


def everyday(past: str, run: Run) -> None:
    with run.online() as node, run.online("member") as member:
        space, _ = node.create_administered("bench", compactable=True)
        data = space.table("data")
        space.table("rows", {"x": int}).update({str(i): {"x": i} for i in range(10)})
        joined = member.join(space.invite())
        joined.wait(space.version, timeout=WAIT_S)
        for key in run.keys:
            PASTS[past](space, key, member.id)
        time.sleep(1)  # The last ticket expires.
        run.repeat("replicated put", lambda i: (data.put("one", i),
                                                joined.wait(space.version, timeout=WAIT_S)))
        device = member.id
        with run.online("newcomer") as other, run.timed("join"):
            other.join(space.invite()).wait(space.version, timeout=WAIT_S)
            newcomer_id = other.id
    with run.open() as node:
        space = node.space("bench")
        data = space.table("data")
        run.repeat("put", lambda i: data.put("one", i))
        run.repeat("get", lambda _: data["one"])
        run.repeat("list tables", lambda _: space.tables())
        run.repeat("list branches", lambda _: space.branches())
        run.repeat("list tags", lambda _: space.tags())
        run.repeat("list conflicts", lambda _: count(space.conflicts()))
        run.repeat("describe the space", lambda _: space.info())
        run.repeat("digest", lambda _: space.digest)
        run.repeat("put and undo", lambda i: (before := space.version, data.put("one", -i),
                                              space.undo(to=before)))
        run.repeat("tag and untag", lambda i: (space.tag(f"t{i}"), space.untag(f"t{i}")), 5)
        run.repeat("revoke and reinstate", lambda _: (
            space.revoke(newcomer_id, withdraw_tickets=True), space.grant(newcomer_id, "reader")))
        run.repeat("invite", lambda _: space.invite())
        run.repeat("grant", lambda i: space.grant(newcomer_id, ("reader", "writer")[i % 2]))
        run.repeat("one more", lambda i: PASTS[past](space, f"more{i}", device), 5)

    def reopen(i: int) -> None:
        with run.open() as node:
            node.space("bench").table("data").put("one", i)
    run.repeat("open, put and close", reopen, 3)
    with run.open() as node, run.timed("first list of tables", 1):
        node.space("bench").tables()


def queue(kind: str, run: Run) -> None:
    create, put, delete, items = KINDS[kind]
    with run.open() as node:
        space = node.space("bench")
        data = create(space)
        run.write(space, 1000, lambda key: put(data, key, 1))
        run.write(space, 1000, lambda key: delete(data, key))
        run.repeat("poll the empty queue", lambda _: count(items(data)))

        def job(i: int) -> None:
            put(data, f"later{i:04}", 1)
            assert count(items(data)) == 1
            delete(data, f"later{i:04}")
        run.repeat("add, find and delete a job", job)
        with space.txn():
            run.repeat("the same in a transaction", lambda i: job(1000 + i))


# One step in the history of each type of collection, given a space and a new key.
STEPS: dict[str, Callable[[Any, str], Any]] = {
    "registers": lambda s, k: s.table("data").put("one", k),
    "rows by column": lambda s, k: s.table("data", {"x": str}, by_column=True).put("one", {"x": k}),
    "counters": lambda s, _: s.counters("data").add("one"),
    "deleted counters": lambda s, _: (s.counters("data").add("one"),
                                      s.counters("data").__delitem__("one")),
    "sets": lambda s, k: (s.sets("data")["one"].add(k), s.sets("data")["one"].discard(k)),
    "deleted sets": lambda s, k: (s.sets("data")["one"].add(k), s.sets("data").__delitem__("one")),
    "maps": lambda s, k: s.maps("data").__setitem__("one", {"x": k}),
    "maps with new fields": lambda s, k: s.maps("data").__setitem__("one", {k: 1}),
    "maps, replaced much later": lambda s, k: s.maps("data").update(
        {k: {"x": 1}, f"key{int(k[3:]) // 2:013}": {"x": 2}}),
    "lists": lambda s, k: (s.lists("data")["one"].append(k), s.lists("data")["one"].pop(0)),
    "texts": lambda s, k: s.texts("data").__setitem__("one", k),
}


def newcomer(kind: str, reopens: bool, run: Run) -> None:
    with run.open() as node:
        node.create_administered("bench", compactable=True)
    for keys in [[key] for key in run.keys] if reopens else [run.keys]:
        with run.open() as node:
            for key in keys:
                STEPS[kind](node.space("bench"), key)
    with run.online() as node, run.online("newcomer") as other:
        space = node.space("bench")
        ticket = space.invite()
        with run.timed("join"):
            other.join(ticket).wait(space.version, timeout=WAIT_S)
        run.repeat("one more", lambda i: STEPS[kind](space, f"key{run.n + i:013}"))
        space.wait(peers=1, agreed=True, timeout=WAIT_S)
        space.compact()
        with run.online("later") as later, run.timed("join after compaction"):
            later.join(space.invite()).wait(space.version, timeout=WAIT_S)


SHAPES = {"one transaction": None, "many transactions": BATCH}
# Each workload with its smaller size. Ten times 2,000 items still fit in one transaction.
WORKLOADS: dict[str, tuple[Callable[[Run], None], int]] = {
    **{f"{kind}, {shape}": (partial(collection, kind, batch), 2000)
       for kind in KINDS for shape, batch in SHAPES.items()},
    **{f"counters of space version {version}":
       (partial(collection, "counters", None, version=version), 2000) for version in (1, 2)},
    "table by row": (partial(table, False), 2000),
    "table by column": (partial(table, True), 2000),
    "table that a peer loaded once": (partial(loaded_by_a_peer, 1), EDITS),
    "table that a peer loaded twice": (partial(loaded_by_a_peer, 2), EDITS),
    "clear()": (clearing, 2000),
    "commits to one key": (one_key, 500),
    "lists and texts": (sequences, 1000),
    **{f"{workload.__name__}, {shape}": (partial(workload, batch), 2000)
       for workload in (removal, replication, revocation) for shape, batch in SHAPES.items()},
    "whole store": (store, 20000),
    **{f"after {past}": (partial(everyday, past), 50) for past in PASTS},
    **{f"queue of {kind}": (partial(queue, kind), 2000) for kind in KINDS},
    **{f"history of {kind}, {writer}": (partial(newcomer, kind, reopens), n) for kind in STEPS
       for writer, reopens, n in (("one opening", False, 200), ("reopened writer", True, 100))},
}


def measure(name: str, n: int, given: argparse.Namespace) -> dict[str, float]:
    """Returns the lowest time of each operation in several rounds."""
    rounds = []
    for _ in range(given.rounds):
        with tempfile.TemporaryDirectory() as folder:
            run = Run(given.build, Path(folder), n)
            WORKLOADS[name][0](run)
            rounds.append(run.us_each)
    return {what: round(min(one[what] for one in rounds), 3) for what in rounds[0]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=Path(__file__).parents[1] / "build")
    parser.add_argument("--only", default="", help="a part of the names of the workloads to run")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=float, default=1, help="multiplies all sizes")
    given = parser.parse_args()
    names = [name for name in WORKLOADS if given.only in name]
    if not names:
        sys.exit(f"no workload matches; choose from {'; '.join(WORKLOADS)}")
    gc.freeze()
    gc.disable()  # Python's collector would add a cost that grows with the heap.
    for name in names:
        n = round(WORKLOADS[name][1] * given.scale)
        small, large = measure(name, n, given), measure(name, 10 * n, given)
        for what, us_each in small.items():
            print(json.dumps({"bench": "growth", "workload": name, "what": what, "n": n,
                              "cpu_us_each": [us_each, large[what]]}), flush=True)


if __name__ == "__main__":
    main()
