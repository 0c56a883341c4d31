# SPDX-License-Identifier: Apache-2.0
"""Each merge advances the base, through compaction, undo, drops and erasure."""

import contextlib
import copy
import os
import random

import pytest
from test_branch import read, three_way, tree

import meshsync as ms

SEEDS = int(os.environ.get("MESHSYNC_BRANCH_SEEDS", "1"))
RECORDS = "meshsync.branches"


class History:
    """Does random steps in a space, and in a model that has the target, the branch and the base."""

    def __init__(self, space, kind, rng):
        self.space, self.kind, self.rng = space, kind, rng
        self.model, self.saved = {"t": {}}, []
        self.edit("t")
        self.create()

    def open(self, name):
        if self.kind in ("rows", "columns"):
            return self.space.table(name, dict.fromkeys("nxy", int),
                                    by_column=self.kind == "columns")
        return self.space.maps(name) if self.kind == "maps" else self.space.table(name)

    def create(self):
        if "b" in self.model:
            self.space.delete_branch("b", mass=True)
        self.space.branch("t", "b")
        self.model.update(b=dict(self.model["t"]), base=dict(self.model["t"]), emptied=False)
        self.saved = []

    def edit(self, name):
        table, model, rng = self.open(name), self.model[name], self.rng
        with self.space.txn():
            for key in rng.sample("abcdefgh", 4):
                if key in model and rng.random() < 0.2:
                    del table[key], model[key]
                    continue
                row = {"n": 0, **model.get(key, {}), rng.choice("nxy"): rng.randrange(3)}
                row.pop(rng.choice("xy----"), None)
                table[key] = model[key] = tree(rng) if self.kind == "maps" else row

    def merge(self):
        model, prefer, conflicts = self.model, self.rng.choice(("branch", "target")), []
        merged = three_way(model["base"], model["b"], model["t"], prefer, True, conflicts)
        if self.kind in ("rows", "dicts"):
            conflicts = sorted({path[0] for path in conflicts})
        if model["emptied"] and set(model["t"]) - set(merged):
            with pytest.raises(ms.Refused, match="emptied"):
                self.space.merge("b", prefer=prefer)
        result = self.space.merge("b", prefer=prefer, mass=model["emptied"])
        assert result.conflicts == conflicts
        if result.version and self.rng.random() < 0.2:
            self.space.undo(result.version)
            merged = model["t"]
        model.update(t=merged, base=dict(model["b"]), emptied=False)

    def tag(self):
        self.saved.append((f"v{self.rng.random()}", copy.deepcopy(self.model)))
        self.space.tag(self.saved[-1][0])

    def reset(self):
        if self.saved:
            tag, model = copy.deepcopy(self.rng.choice(self.saved))
            self.space.undo(to=tag)
            self.model = model

    def drop(self):
        name = self.rng.choice("tb")
        self.space.drop(name)
        self.open(name)
        self.model[name] = {}
        self.model["emptied"] |= name == "b"

    def step(self):
        steps = {lambda: self.edit("t"): 6, lambda: self.edit("b"): 8, self.merge: 8, self.tag: 2,
                 self.reset: 2, self.drop: 0.7, self.create: 0.3,
                 lambda: self.space.compact(force=True): 1}
        self.rng.choices(list(steps), list(steps.values()))[0]()
        assert [read(self.space, name) for name in "tb"] == [self.model[name] for name in "tb"]


@pytest.mark.parametrize("seed", range(SEEDS))
@pytest.mark.parametrize("kind", ("dicts", "rows", "columns", "maps"))
def test_random_histories(node, kind, seed):
    space = node.space("lab", version=3 if kind == "columns" else 4)
    history = History(space, kind, random.Random(f"{kind}{seed}"))
    for _ in range(80):
        history.step()


def test_writers_merge_concurrently(space, tmp_path, exchange):
    space.table("t").update(dict.fromkeys("abc", 0))
    space.branch("t", "b")
    space.table("b")["a"] = 1
    with ms.open(tmp_path / "other", network=False) as node:
        other = node.join(space.invite(role="writer"))
        exchange(space, other)
        for site, key in ((space, "b"), (other, "c")):
            site.table("b")[key] = 1
            assert site.merge("b").changes == 2
        space.table("b")["unseen"] = 1
        exchange(space, other)
    space.table("t").update(dict.fromkeys("abc", 0))
    space.compact(force=True)
    assert space.merge("b").changes == 1
    assert read(space, "t") == {"a": 0, "b": 0, "c": 0, "unseen": 1}


@pytest.mark.parametrize("compacts", ("never", "before", "after", "both"))
@pytest.mark.parametrize("scope", ({}, {"table": "b"}, {"prefix": "c"},
                                   {"table": "b", "prefix": "c"}), ids=str)
def test_an_undone_copy_deletes_nothing(space, scope, compacts):
    space.table("t").update(dict.fromkeys("abcde", 0))
    space.tag("early")
    space.table("t")["a"] = 1
    space.branch("t", "b")
    if compacts in ("before", "both"):
        space.compact(force=True)
    undone = space.undo(to="early", **scope)
    assert undone.changed == (1 if "prefix" in scope else 5 if scope else 6)
    space.table("b")["new"] = 1
    if compacts in ("after", "both"):
        space.compact(force=True)
    with pytest.raises(ms.Refused, match=r"emptied.*mass=True"):
        space.merge("b", prefer="branch")
    if compacts == "never":
        space.undo(undone.version)
        del space.table("b")["e"]
        assert space.merge("b").changes == 2


def test_an_undo_of_a_prefix_keeps_the_base(space):
    space.table("t")["a"] = 0
    space.branch("t", "b")
    space.table("b")["a"] = 1
    space.merge("b")
    space.table("t").update(a=0, z=0)
    space.compact(force=True)
    space.undo(to="b.base", prefix="z")
    space.merge("b")
    assert read(space, "t") == {"a": 0}


def test_the_guard_judges_all_commits_first(space):
    space.table("t").update(dict.fromkeys("wxyz", 0))
    space.branch("t", "b")
    space.set_policy("t", guard_keys=1)
    space.table("b").clear()
    space.table("b").update(dict.fromkeys("abcde", bytes(1 << 20)))
    with pytest.raises(ms.Refused, match="delete guard"):
        space.merge("b")
    assert set(space.table("t")) == set("wxyz")
    assert space.merge("b", mass=True).changes == 9


def test_cells_keep_their_values(space):
    values = [None, True, -1, 200, -2**40, 2**62, 0.5, "", "é" * 200, bytes(70_000), [1] * 20,
              {"x": [b"", {}]}]
    first, second = ({f"{side}{i}": value for i, value in enumerate(values)} for side in "tb")
    space.table("t")["k"] = {"gone": None}
    space.branch("t", "b")
    space.table("t")["k"], space.table("b")["k"] = {"gone": None, **first}, second
    space.merge("b")
    assert space.table("t")["k"] == {**first, **second}


def test_columns_change_between_merges(space):
    space.table("t")["k"] = {"n": 1, "s": "a"}
    space.branch("t", "b")
    space.table("b")["k"] = {"n": 2, "s": "a"}
    space.merge("b")
    space.table("t", {"n": "f8", "s": str}).patch("k", {"n": 0.5})
    space.table("b")["k"] = {"n": 2, "s": "b"}
    space.merge("b")
    assert space.table("t")["k"] == {"n": 0.5, "s": "b"}


@pytest.mark.parametrize("value", (0.5, []))
@pytest.mark.parametrize("sides", ("tb", "bt"))
def test_a_new_column_merges_with_an_edit(space, sides, value):
    space.table("t").load([{"id": "k", "n": 1}], key="id")
    space.branch("t", "b")
    space.table(sides[0]).load([{"id": "k", "new": value}], key="id", add_columns=True)
    space.table(sides[1]).patch("k", {"n": 2})
    space.merge("b")
    assert space.table("t")["k"] == {"n": 2, "new": value}


@pytest.mark.parametrize("schema", (None, {"n": int, "m": int}))
def test_rules_apply_to_the_merged_row(space, schema):
    space.table("t", schema)["k"] = {"n": -1, "m": 0}
    space.branch("t", "b")
    space.table("t")["k"] = {"n": 1, "m": 0}
    space.set_rules("t", {"properties": {name: {"minimum": 0} for name in "nm"}})
    space.table("b")["k"] = {"n": -1, "m": -1}
    with pytest.raises(ms.Refused, match="minimum"):
        space.merge("b", dry_run=True)
    space.table("b")["k"] = {"n": -1, "m": 1}
    space.merge("b")
    assert space.table("t")["k"] == {"n": 1, "m": 1}


def records(snapshot):
    def leaves(value):
        return [value] if isinstance(value, bytes) else [
            leaf for key in value for leaf in leaves(value[key])]
    return leaves(snapshot[RECORDS]["b"]["base"])


@pytest.mark.filterwarnings("ignore::meshsync.ArgumentWarning")
@pytest.mark.parametrize("deleted", (False, True))
def test_an_erasure_destroys_the_hashes(space, deleted):
    space.table("t")
    space.branch("t", "b")
    space.table("b").update({"ann": {"age": 40}, "bob": {"age": 50, "town": "Ulm"}})
    space.merge("b")
    space.tag("merged")
    if deleted:
        space.delete_branch("b")
        space.compact(force=True)
    space.erase("b", "ann", allow_pending=deleted)  # Nothing proves that "t" is related.
    (record,) = records(space.at("merged"))
    # A kept sample of the format, without the time of the tag.
    assert (record[:4] + record[12:]).hex() == (
        "010101010000000000000000d35e300148b86e7bd35e300148b86e7b0003626f62"
        "5b566d63fa5d592645e32ac4ba667ccce9770e8613217ed2902a99da9225b8db")


def test_damaged_records_never_crash_a_merge(space):
    space.table("t")
    space.branch("t", "b")
    space.table("b")["k"] = {"n": 1}
    space.merge("b")
    with space.snapshot() as snapshot:
        (good,) = records(snapshot)
    refused = 0
    for at in range(len(good)):
        for bad in (good[:at], good[:at] + b"\xff" + good[at + 1:]):
            space.maps(RECORDS)["b"]["base"]["bad"] = bad
            try:
                space.merge("b", dry_run=True)
            except ms.Error as error:
                refused += "unknown format" in str(error)
    assert refused >= len(good)


@pytest.mark.parametrize("seed", range(SEEDS))
def test_random_histories_on_several_nodes(space, tmp_path, exchange, seed):
    rng, sites = random.Random(seed), [space]
    history = History(space, ("rows", "columns", "dicts", "maps")[seed % 4], rng)
    with contextlib.ExitStack() as stack:
        for turn in range(6):
            if turn in (0, 4):
                node = stack.enter_context(ms.open(tmp_path / str(turn), network=False))
                sites.append(node.join(space.invite()))
                exchange(*sites)
                space.grant(node.id, "admin")
            exchange(*sites)
            history.space = rng.choice(sites)
            for _ in range(6):
                history.step()
