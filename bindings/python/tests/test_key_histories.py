# SPDX-License-Identifier: Apache-2.0
"""Three replicas and a newcomer converge on the right values after short random histories.

Each key has its own writes, undos and erasures. The keys of a run share the syncs, compactions,
tags and revocations. MESHSYNC_KEY_SEEDS=FIRST:END selects the seeds."""

import collections
import contextlib
import dataclasses
import itertools
import json
import os
import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import meshsync as ms
import pytest
from old_spaces import version_1_space
from meshsync._table import _ADD, _DELETE

pytestmark = pytest.mark.filterwarnings("ignore")
SEEDS = range(*map(int, os.environ.get("MESHSYNC_KEY_SEEDS", "0:2").split(":")))
SHARED = "compact compact compact sync sync all all all revoke revoke grant grant tag undotag"
KINDS = {"counter": "add add add add del del", "register": "put put put put del del erase ttl",
         "set": "put put put del del delrow", "map": "put put put sub del delrow setrow erase ttl",
         "mapcounter": "add add add add del delrow setrow",
         "mixed": "add add add put put del del delrow erase ttl"}


@dataclasses.dataclass(eq=False)
class Event:
    """An operation on one key. Its amount is a power of two, so a sum shows its increments."""
    op: str
    node: int
    saw: frozenset
    amount: int = 0
    version: object = None
    target: object = None


def bounds(kind, events, version, revoked):
    """The oracle. Returns the writes that must survive, and those that may, by causality alone."""
    undos = [e for e in events if e.op in ("undo", "undotag")]
    doubtful = {e for e in events if e.node == 2 and revoked}
    touched = {e for e in events
               if any(u.target is e or (u.op == "undotag" and e in u.saw) for u in undos)}
    must, may = set(), set()
    for write in (e for e in events if e.op in ("add", "put", "sub", "setrow")):
        removers = {"delrow", "setrow"} | ({"del"} if write.op != "setrow" else set())
        if write.op in ("put", "sub") and kind != "set":
            removers |= {"put", "sub", "ttl"}
        later = [e for e in events if write in e.saw]
        harmless = {"undo", "add"} if write.op == "add" else {"undo"}
        if write not in touched | doubtful and all(e.op in harmless for e in later):
            must.add(write)
        # An undo that a remover has not seen can bring the value back.
        if doubtful or (version == 1 and write.op == "add" and undos) or not any(
                (e.op in removers or e.target is write) and e not in touched and
                all(u is e or u in e.saw for u in undos) for e in later):
            may.add(write)
    return must, may


def check_value(kind, value, events, version, revoked):
    must, may = bounds(kind, events, version, revoked)
    row = {"f": value} if kind in ("counter", "register", "set") else value or {}
    for field in "fg":
        shown = row.get(field)
        needed, allowed = ([e for e in some if (e.op == "setrow") == (field == "g")]
                           for some in (must, may))
        # These undos restore a counter by adding to it, which two nodes can both do.
        if field == "f" and any(e.op == "add" for e in events) and any(
                e.op == "undotag" or (version == 1 and e.op == "undo") for e in events):
            continue
        if not shown:
            assert not needed
        elif field == "f" and isinstance(shown, int):
            least, most = (sum(e.amount for e in some if e.op == "add")
                           for some in (needed, allowed))
            assert shown & least == least and shown | most == most
        else:
            assert any(shown in (["e"], e.amount, f"v{e.amount}", {"h": e.amount}) for e in allowed)


class Mesh:
    def __init__(self, stack, root, version, signer, keys):
        self.root, self.keys, self.serial = root, keys, itertools.count()
        self.nodes = [stack.enter_context(ms.open(root / str(i), network=False)) for i in range(4)]
        self.spaces = [(version_1_space if version < 3 else ms.Node.space)(self.nodes[0], "s")]
        if version == 2:
            self.spaces[0].upgrade()
        self.version, self.revoked, self.was_revoked = version, False, False
        self.events = {key: [] for key in keys}
        self.known = [set() for _ in self.nodes]
        self.decisions = [0 for _ in self.nodes]  # Revocations and grants of node 2, in turn.
        self.tags, self.tables = [], {}
        for kind, _ in keys:
            self.table(0, kind)
        self.ticket = self.spaces[0].invite()
        self.join(1)
        self.join(2)
        if signer:
            self.spaces[0].grant(self.nodes[1].id, "signer")
        self.sync((0, 1), (0, 2))

    def join(self, i):
        self.spaces.append(self.nodes[i].join(self.ticket))
        self.sync((0, i), (i, 0))

    def table(self, i, kind):
        if (i, kind) not in self.tables:
            method = {"counter": "counters", "register": "table", "set": "sets"}.get(kind, "maps")
            self.tables[i, kind] = getattr(self.spaces[i], method)(kind)
        return self.tables[i, kind]

    def sync(self, *pairs):
        for a, b in pairs or ((1, 0), (2, 0), (0, 1), (0, 2)):
            if b != 2 or not self.revoked:
                request, bundle = (self.root / f"file{next(self.serial)}" for _ in range(2))
                self.spaces[b].request_bundle(request)
                if b == 2 and self.decisions[a] % 2:  # The sender has not seen the new grant.
                    with pytest.raises(ms.Refused, match="was removed"):
                        self.spaces[a].create_bundle(bundle, since=request)
                    continue
                self.spaces[a].create_bundle(bundle, since=request)
                try:
                    self.nodes[b].apply_bundle(bundle, trust=True)
                except ms.Error as error:
                    if not (a == 2 and self.was_revoked and "excluded, and" in str(error)):
                        raise
                self.known[b] |= self.known[a]
                self.decisions[b] = max(self.decisions[a], self.decisions[b])

    def read(self, snapshot):
        tables = {kind: snapshot[kind] for kind in {kind for kind, _ in self.keys}}

        def show(kind, k):
            if k not in tables[kind]:
                return None
            value = tables[kind][k]
            return sorted(value) if kind == "set" else getattr(value, "plain", lambda: value)()
        return {key: show(*key) for key in self.keys}

    def state(self, i):
        with self.spaces[i].snapshot() as now:
            return self.read(now), now.digest

    def note(self, key, op, i, **more):
        event = Event(op, i, frozenset(self.known[i].intersection(self.events[key])), **more)
        self.events[key].append(event)
        self.known[i].add(event)

    def write(self, key, op, i, choice, amount):
        (kind, k), space = key, self.spaces[i]
        table, path = self.table(i, kind), k if kind in ("counter", "register") else (k, "f")
        if op == "erase":
            self.note(key, op, i)
            space.erase(kind, path if choice % 2 else k, if_present=True, allow_pending=True)
        elif op == "undo":
            commits = [e for e in self.events[key] if e.version is not None]
            if commits:
                target = commits[-1 - choice % min(3, len(commits))]
                done = space.undo(target.version, table=kind, prefix=k)
                if done.commits:
                    self.note(key, op, i, version=done.version, target=target)
        else:
            with space.txn(**({"ttl": 0.001} if op == "ttl" else {})) as txn:
                if op == "add":
                    table._write(_ADD, path, amount)
                elif op == "delrow":
                    table._write(_DELETE, k)
                elif kind == "set":
                    (table[k].add if op == "put" else table[k].discard)("e")
                elif op == "del":
                    table._write(_DELETE, path)
                elif op == "setrow" or kind == "register":
                    table[k] = {"g": amount} if op == "setrow" else f"v{amount}"
                else:
                    table[k]["f"] = {"h": amount} if op == "sub" else f"v{amount}"
            self.note(key, op, i, amount=amount, version=txn.version)

    def share(self, op, i, choice):
        if op == "compact":
            self.spaces[i].compact()
        elif op == "sync":
            self.sync((i, (i + 1 + choice) % 3))
        elif op == "all":
            self.sync()
        elif op == "upgrade":
            self.spaces[0].upgrade(anyway=True, version=self.version + 1)
        elif op == "revoke" and self.version > 1 and not self.revoked:
            self.spaces[0].revoke(self.nodes[2].id)
            self.revoked = self.was_revoked = True
            self.decisions[0] += 1
        elif op == "grant" and self.revoked:
            self.spaces[0].grant(self.nodes[2].id, "member")
            self.revoked = False
            self.decisions[0] += 1
        elif op == "tag":
            name = f"t{next(self.serial)}"
            self.spaces[i % 2].tag(name)
            with self.spaces[i % 2].at(name) as then:
                self.tags.append((name, self.read(then)))
        elif op == "undotag" and self.tags and self.spaces[i].undo(to=self.tags[-1][0]).commits:
            for key in self.keys:
                self.note(key, op, i)

    def step(self, key, op, i, choice, amount):
        refusals = (ms.Refused, ms.WrongType, ms.NotFound, KeyError)
        if op in ("sync", "all", "upgrade"):
            refusals = ()
        elif op.startswith("undo"):
            refusals += (ms.Forgotten, ms.Invalid, ms.Busy, ms.Timeout)
        with contextlib.suppress(*refusals):
            if key:
                self.write(key, op, i, choice, amount)
            else:
                self.share(op, i, choice)

    def check(self):
        self.sync()
        if self.was_revoked:  # That has closed the ticket.
            self.ticket = self.spaces[0].invite()
        self.join(3)
        members = [0, 1, 3] if self.revoked else [0, 1, 2, 3]
        for _ in range(30):  # Expiries and erasures commit in the background.
            self.sync((3, 0), (1, 0), (2, 0), (0, 1), (0, 2), (0, 3))
            states = [self.state(i) for i in members]
            if states == states[:1] * len(states):
                break
        assert states == states[:1] * len(states)
        for key, value in states[0][0].items():
            try:
                check_value(key[0], value, self.events[key], self.version, self.was_revoked)
            except AssertionError:
                at = self.events[key].index
                pytest.fail(f"{key} is {value} after " + str([
                    (e.op, e.node, e.amount or (e.target and at(e.target)), sorted(map(at, e.saw)))
                    for e in self.events[key]]))
        for (name, values), i in itertools.product(self.tags if self.version == 3 else [], members):
            with contextlib.suppress(ms.Busy, ms.Forgotten), self.spaces[i].at(name) as then:
                for key, value in self.read(then).items():
                    assert value == values[key] or any(e.op == "erase" for e in self.events[key])
        return states[0][0]


def run(root, version, signer, steps):
    with contextlib.ExitStack() as stack:
        mesh = Mesh(stack, root, version, signer, sorted({step[0] for step in steps if step[0]}))
        for step in steps:
            mesh.step(*step)
        values = mesh.check()
    for node, command in itertools.product("013", (["verify"], ["space", "resync"])):
        done = subprocess.run(["meshnode", "-d", root / node, *command, "s", "--json"], timeout=120,
                              capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        assert not json.loads(done.stdout.splitlines()[-1]).get("replaced"), done.stdout
    return values


def history(seed, version):
    draw = random.Random(seed)
    signer = draw.choice([version]) == 3 and draw.random() < 0.5
    omitted = {op for op, odds in (("erase", .6), ("ttl", .5), ("revoke", .25), ("tag", .4))
               if draw.random() < odds}
    keys = [(draw.choice(list(KINDS)), f"k{n:02}") for n in range(40)]
    steps, count = [], collections.Counter()

    def one_of(ops):
        return draw.choice([op for op in ops.split() if op not in omitted])
    for _ in range(draw.randint(4, 6)):
        for key in keys:
            i = draw.randrange(3)
            for _ in range(draw.randrange(4)):
                count[key] += 1
                steps.append((key, one_of(KINDS[key[0]] + " undo" * 3),
                              draw.choice([i, i, draw.randrange(3)]), draw.choice([0, 0, 1, 2]),
                              1 << count[key]))
        steps += [(None, one_of(SHARED), draw.choice([0, 0, 1, 2]), draw.randrange(2), 0)
                  for _ in range(draw.randint(2, 4))]
    return signer, steps


@pytest.mark.parametrize("version", [1, 2, 3])
@pytest.mark.parametrize("seed", SEEDS)
def test_random_histories(tmp_path, seed, version):
    run(tmp_path, version, *history(seed, version))


@pytest.mark.parametrize("seed", SEEDS)
def test_an_upgrade_among_them(tmp_path, seed):
    _, steps = history(seed, 1)
    middle = len(steps) // 2  # An undo that is concurrent with an upgrade has no effect.
    steps[middle:middle] = [(None, op, 0, 0, 0) for op in ("all", "upgrade", "all")]
    run(tmp_path, 1 + seed % 2, False, steps)


def test_an_erasure_can_interrupt_a_snapshot(tmp_path):
    with contextlib.ExitStack() as stack:
        mesh = Mesh(stack, tmp_path, 3, True, [("register", "kept")])
        signer = mesh.table(1, "register")
        signer["erased"] = "secret"
        mesh.sync()
        signer["0"] = "discarded"
        signer.update({str(n): n for n in range(30000)})  # Installing takes a while.
        mesh.spaces[1].compact()
        mesh.spaces[1].create_bundle(tmp_path / "snapshot")
        mesh.spaces[0].grant(mesh.nodes[1].id, "member")  # The erasure then needs no signer.
        mesh.spaces[0].erase("register", "erased", allow_pending=True)
        mesh.spaces[0].create_bundle(tmp_path / "erasure")
        with ThreadPoolExecutor() as pool:
            applied = pool.submit(mesh.nodes[2].apply_bundle, tmp_path / "snapshot", trust=True)
            while not applied.done() and "applying" not in str(mesh.spaces[2].info()["install"]):
                time.sleep(0.001)
            mesh.nodes[2].apply_bundle(tmp_path / "erasure", trust=True)
            applied.result()
        assert "erased" not in mesh.table(2, "register") and len(mesh.table(2, "register")) == 30000


def test_erasures_among_concurrent_snapshots(tmp_path):
    run(tmp_path, 3, *history(138, 3))


@pytest.mark.parametrize(("script", "value"), [
    ("add0 undo0 put0 del0 tag0 all0 compact0 all0 compact0 add0 del0", None),
    ("add0 undo0" + " put0" * 20 + " del0 tag0 all0 compact0 all0 compact0 add0 del0", None),
    ("add2 revoke0 all0 put0 del0 tag0 all0 compact0 all0 compact0 add0 del0 grant0", None),
    ("add0 undo0 all0", None),
    ("add0 undo0 add1 all0 compact0", {"f": 4})])
def test_a_counter_without_increments_in_effect(tmp_path, script, value):
    key = ("mixed", "k")
    steps = [(None if word[:-1] in SHARED.split() else key, word[:-1], int(word[-1]), 0, 1 << n)
             for n, word in enumerate(script.split())]
    assert (run(tmp_path, 2, False, steps)[key] or None) == value
