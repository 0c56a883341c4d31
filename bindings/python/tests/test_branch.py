# SPDX-License-Identifier: Apache-2.0
"""Branches copy every kind of collection, and merge like a three-way merge of dicts."""

import contextlib
import copy
import datetime as dt
import random
import re
import time
from collections.abc import Mapping

import pytest
from conftest import start
from test_docs import read_page

import meshsync as ms
from meshsync import _core


def plain(value):
    if not isinstance(value, Mapping):
        return set(value) if isinstance(value, ms.Elements) else value
    return {key: plain(value[key]) for key in value if value[key] is not None}


def read(space, name):
    with space.snapshot() as snapshot:
        return plain(snapshot[name])


def three_way(base, ours, theirs, prefer, nested, conflicts, path=()):
    merged = {}
    for key in sorted({*base, *ours, *theirs}):
        old, a, b = base.get(key), ours.get(key), theirs.get(key)
        if nested and isinstance(a, dict) and isinstance(b, dict):
            a = three_way(old if isinstance(old, dict) else {}, a, b, prefer, nested, conflicts,
                          (*path, key))
        elif a == old:
            a = b
        elif b not in (old, a):
            conflicts.append((*path, key) if path else key)
            a = a if prefer == "branch" else b
        if a is not None:
            merged[key] = a
    return merged


def tree(rng, depth=2):
    return {name: tree(rng, depth - 1) if depth and rng.random() < 0.4 else rng.randrange(2)
            for name in ("a", "ab", "b\0") if rng.random() < 0.6}


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize("kind", ("values", "rows", "columns", "maps"))
def test_against_a_three_way_dict_merge(space, kind, seed):
    rng, prefer = random.Random(seed), ("branch", "target")[seed % 2]

    def edit(name, model, schema):
        table = (space.maps(name) if kind == "maps" else space.table(name) if kind == "values"
                 else space.table(name, schema, key={"id": "i8"}, by_column=kind == "columns",
                                  widen=True))
        with space.txn():
            for key in rng.sample(range(80), 55):
                key = str(key) if kind in ("maps", "values") else key
                if key in model and rng.random() < 0.3:
                    del table[key], model[key]
                elif kind == "maps" and key in model and rng.random() < 0.6:
                    table[key]["a"] = model[key]["a"] = rng.choice([0, tree(rng, 1)])
                else:
                    table[key] = model[key] = (
                        tree(rng) if kind == "maps" else rng.randrange(3) if kind == "values" else
                        {c: rng.randrange(2) for c in schema if c == "n" or rng.random() < 0.3})
        return model

    base = edit("t", {}, {"n": "i4", "m": "i4"})
    space.tag("v1")
    theirs = edit("t", copy.deepcopy(base), {"n": "f8", "m": "i4", "theirs": "i8"})
    space.branch("t", "b", at="v1")
    assert read(space, "b") == base
    ours = edit("b", copy.deepcopy(base), {"n": "i4", "m": "i8", "ours": "i8"})
    if seed >= 4:
        space.compact()
    conflicts, before = [], space.digest
    expected = three_way(base, ours, theirs, prefer, True, conflicts)
    if kind == "rows":
        conflicts = sorted({path[0] if isinstance(path, tuple) else path for path in conflicts})
    assert space.merge("b", dry_run=True).conflicts == conflicts
    with pytest.raises(ms.Conflict, match="nothing was written"):
        space.merge("b")
    assert space.digest == before
    space.merge("b", prefer=prefer)
    assert (read(space, "t"), read(space, "b")) == (expected, ours)
    if kind in ("rows", "columns"):
        assert space.table("t").columns_kinds == (
            ("n", "f8"), ("m", "i8"), ("theirs", "i8"), ("ours", "i8"))
    before = space.digest
    assert space.merge("b", prefer=prefer).changes == 0 and space.digest == before


@pytest.mark.parametrize("kind", ("values", "columns", "maps", "sets"))
def test_further_merges_correct_and_revert(space, kind):
    rng = random.Random(1)

    def edit(name):
        table = (space.table(name) if kind == "values" else getattr(space, kind)(name)
                 if kind != "columns" else space.table(name, {"n": int, "m": int}, by_column=True))
        for key in map(str, rng.sample(range(30), 20)):
            if kind == "sets":
                rng.choice([table[key].add, table[key].discard])(rng.choice("ab"))
            elif key in table and rng.random() < 0.3:
                del table[key]
            else:
                table[key] = tree(rng) if kind == "maps" else {c: rng.randrange(2) for c in "nm"}

    edit("t")
    space.branch("t", "b")
    for _ in range(5):
        edit("b")
        space.merge("b")
        assert read(space, "t") == read(space, "b")
        assert space.merge("b").changes == 0


def test_a_further_merge_keeps_the_edits_of_the_target(pair):
    here, there = pair
    here.table("t").update(dict.fromkeys("abcd", 0))
    here.branch("t", "b")
    here.table("b").update(dict.fromkeys("abcd", 1))
    there.wait(here.merge("b").version)
    there.table("t").update({"a": 7, "b": 7})
    there.table("b").update({"a": 0, "b": 2, "c": 0, "d": 2})
    here.wait(there.version)
    here.compact(force=True)
    assert here.merge("b", dry_run=True).conflicts == ["a", "b"]
    assert there.merge("b", prefer="target").conflicts == ["a", "b"]
    assert read(there, "t") == {"a": 7, "b": 7, "c": 0, "d": 2}


def test_sets_merge_without_conflicts(space):
    sets = space.sets("t")
    for key, element in ("a1", "a2", "b1", "c1"):
        sets[key].add(element)
    space.branch("t", "b")
    branch = space.sets("b")
    branch["a"].discard("1"), branch["b"].clear(), branch["c"].add("2"), branch["d"].add("1")
    sets["b"].add("2"), sets["c"].clear(), sets["d"].add("1")
    assert space.merge("b")[:3] == (3, 1, [])
    assert read(space, "t") == {"a": {"2"}, "b": {"2"}, "c": {"2"}, "d": {"1"}}


def test_files_are_edited_on_one_node_and_merged_on_another(pair):
    here, there = pair
    large = random.Random(1).randbytes(300_000)
    here.files("t").write("d/model", large)
    here.branch("t", "b")
    there.wait(here.version)
    branch = there.files("b")
    branch.write("d/new", branch.read("d/model")[::-1])
    here.wait(branch.delete("d/model"))
    here.merge("b")
    here.delete_branch("b")
    assert "d/model" not in here.files("t") and here.files("t").read("d/new") == large[::-1]


def test_expiry_times_are_copied_and_merged(space):
    table = space.table("t")
    table["forever"] = 1
    space.set_policy("t", ttl="1h")
    table["extended"] = 1
    with space.txn(ttl=1):
        table.update({"renewed": 1, "revived": 1, "expired": 1})
    space.tag("v1")
    space.branch("t", "b")
    branch = space.table("b")
    assert (branch.due("forever"), branch.due("extended")) == (None, table.due("extended"))
    branch.put("extended", 1, ttl="9h")
    table["renewed"] = branch["revived"] = 1
    while "expired" in table:
        time.sleep(0.05)
    _core.Table(space, "b", None, None, None)._write(1, "renewed")  # As a running node would.
    space.merge("b")
    assert set(table) == {"forever", "extended", "renewed", "revived"}
    assert all(table.due(key) == branch.due(key) is not None for key in ("extended", "revived"))
    space.branch("t", "old", at="v1")
    assert set(space.at("old.base")["old"]) == {"forever", "extended"}


@pytest.mark.parametrize("by_column", (False, True))
def test_rules_and_the_quarantine(space, by_column):
    table = space.table("t", {"n": "i8", "m": "i8"}, by_column=by_column)
    table.update({key: {"n": n, "m": 0} for key, n in (("good", 1), ("fix", -1), ("drop", -2))})
    space.set_rules("t", {"properties": {"n": {"minimum": 0}}}, force=True)
    space.branch("t", "b")
    assert read(space, "b") == read(space, "t") and len(space.quarantine("b")) == 2
    space.set_rules("b", {})
    branch = space.table("b")
    del branch["drop"]
    branch.update({"fix": {"n": 2}, "z": {"n": -3}})
    before = space.digest
    for dry_run in (True, False):
        with pytest.raises(ms.Refused, match="z.*minimum"):
            space.merge("b", dry_run=dry_run)
    assert space.digest == before
    del branch["z"]
    space.merge("b")
    assert read(space, "t") == read(space, "b") and not space.quarantine("t")


def test_the_copy_has_the_sibling_that_reads_return(space, tmp_path, exchange):
    space.table("max", {"n": "i8"}, merge="max"), space.table("ruled", {"n": "i8"})
    with ms.open(tmp_path / "other", network=False) as node:
        other = node.join(space.invite())
        exchange(space, other)
        space.set_rules("ruled", {"properties": {"n": {"minimum": 0}}})
        for name in ("max", "ruled"):
            space.table(name).update({"j": {"n": 1}, "k": {"n": 1}})
            time.sleep(0.005)  # Within one millisecond, either write may win.
            other.table(name).update({"j": {"n": -9}, "k": {"n": 2}})
        exchange(space, other)
    for name in ("max", "ruled"):
        space.branch(name, "b")
        assert read(space, "b") == {"j": {"n": 1}, "k": {"n": 2}}
        space.table("b")["j"] = {"n": 0}
        space.merge("b")
        assert space.table(name)["j"] == {"n": 0}
        space.delete_branch("b")


def test_columns_without_a_type_stay_open(space):
    space.table("t").load([{"id": "a", "n": 1, "day": None, "x": []}], key="id")
    space.branch("t", "b")
    assert space.table("b").columns_kinds == space.table("t").columns_kinds
    row = {"n": 2, "day": dt.date(2026, 1, 2), "x": [7]}
    space.table("b").load([{"id": "b", **row}], key="id")
    space.merge("b")
    assert space.table("t")["b"] == row and not space.table("t").clashes


@pytest.mark.parametrize("sides", ("tb", "bt"))
@pytest.mark.parametrize("first, second", [({"x": "str"}, {"x": "i8"}), ({"n": "f8"}, {})])
def test_columns_that_disagree_stop_the_merge(space, sides, first, second):
    space.table("t", {"n": "i8"})
    space.branch("t", "b")
    space.table(sides[0], first, widen=True)
    space.table(sides[1], {"n": "i8", **second})["k"] = {"n": 2**53 + 1}
    before = space.digest
    with pytest.raises(ms.WrongType):
        space.merge("b", prefer="branch")
    assert space.digest == before


def test_rows_of_release_0_2_and_dropped_tables(space):
    space.table("t")
    space.table("meshsync.schemas")["t"] = {"columns": [["n", "i8"], ["s", "str"]]}
    _core.Table(space, "t", None, None, None)["a"] = [1, "x"]
    space.branch("t", "b")
    space.table("b").patch("a", {"n": 2})
    assert space.merge("b").changes == 1
    space.tag("v1")
    space.drop("t")
    space.branch("t", "c", at="v1")
    assert read(space, "c") == {"a": {"n": 2, "s": "x"}}


def test_refusals_write_nothing(space):
    space.table("t")["a"], space.table("other")["a"] = 1, 2
    space.counters("n").add("a")
    space.maps("m")._write(2, ("a", "hits"), 1)  # Adds to a counter field.
    space.branch("t", "b"), space.branch("b", "c"), space.tag("tagged.base")
    before = space.digest
    for error, source, name in [
            (ms.WrongType, "n", "x"), (ms.WrongType, "m", "x"), (ms.NotFound, "none", "x"),
            *((ms.Exists, "t", name) for name in ("other", "b", "n", "m", "tagged")),
            *((ms.Invalid, "t", name) for name in ("t", "", "x" * 60, "meshsync.rules"))]:
        with pytest.raises(error):
            space.branch(source, name)
    for name in ("t", "none", "tagged"):
        for call in (space.merge, space.delete_branch):
            with pytest.raises(ms.NotFound, match="not a branch"):
                call(name)
    with pytest.raises(ms.WrongState, match='has the branch "c"'):
        space.delete_branch("b")
    assert space.digest == before


def test_a_writer_merges_within_the_guard_but_cannot_branch(pair):
    here, there = pair
    here.table("t").update(dict.fromkeys("abcd", 1))
    here.branch("t", "b")
    here.set_policy("t", guard_keys=1)
    here.grant(there.node.id, "writer")
    there.wait(here.version)
    there.table("b").clear()
    for call in (lambda: there.branch("t", "c"), lambda: there.delete_branch("b"),
                 lambda: there.merge("b")):
        with pytest.raises(ms.Refused):
            call()
    assert there.merge("b", mass=True).changes == 4 and set(there.tables()) == {"t", "b"}


def test_erase_reaches_the_branches_and_a_merge_restores_nothing(space):
    space.table("t")["person"] = space.table("u")["person"] = 1
    space.branch("t", "b"), space.branch("b", "c"), space.branch("u", "unrelated")
    assert not space.erase("c", "person").copies
    space.merge("b")
    assert [len(read(space, name)) for name in ("t", "b", "c", "unrelated")] == [0, 0, 0, 1]


def test_a_killed_copy_or_merge_is_completed_by_a_rerun(tmp_path):
    """A thread kills the process when it sees the first of several commits."""
    def kill(call, table, value):
        process = start(f"""
            import os, sys, threading, meshsync as ms
            space = ms.open(sys.argv[1], network=False).space("lab")
            watch = space.watch()
            threading.Thread(target=lambda: space.{call}).start()
            for event in watch:
                if event.table == {table!r} and event.value[:1] == {value!r}:
                    os.kill(os.getpid(), 9)""", tmp_path / "n")
        try:
            assert process.communicate(timeout=60)[1] == "" and process.returncode == -9
        finally:
            process.kill()

    @contextlib.contextmanager
    def opened():
        with ms.open(tmp_path / "n", network=False) as node:
            yield node.space("lab")

    old, new = ({f"{i:02}": letter * 500_000 for i in range(30)} for letter in (b"o", b"n"))
    with opened() as space:
        space.table("t").update(old)
    kill("branch('t', 'b')", "b", b"o")
    with opened() as space:
        space.table("t")["00"] = b"changed"
        if not space.branches()[0].complete:
            with pytest.raises(ms.WrongState, match="incomplete"):
                space.merge("b")
            space.branch("t", "b")
        assert read(space, "b") == old
        space.table("b").update(new)
    kill("merge('b', prefer='target')", "t", b"n")
    with opened() as space:
        assert space.merge("b", prefer="target").skipped > 0
        assert read(space, "t") == {**new, "00": b"changed"}
        space.delete_branch("b")
        assert (space.tags(), list(space.tables())) == ([], ["t"])


@pytest.mark.parametrize("page", ("history", "rollouts"))
def test_the_guides(page, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    exec(re.search(r"```python\n(.*?)```", read_page(f"guides/{page}.md"), re.DOTALL)[1], {})


@pytest.mark.parametrize("prefer", ["branch", "target"])
@pytest.mark.parametrize("top", ["d", "/".join(["long" * 50] * 3)], ids=["short", "long"])
@pytest.mark.parametrize("in_base", [False, True])
@pytest.mark.parametrize("file_in_branch", [False, True])
def test_a_file_conflicts_with_a_directory(space, prefer, top, in_base, file_in_branch):
    file, directory = [top], [f"{top}/e/y", f"{top}/x"]
    ours, theirs = (file, directory) if file_in_branch else (directory, file)
    old = theirs if in_base else []
    target = space.files("t")
    for path in old:
        target.write(path, b"old")
    space.branch("t", "b")
    branch = space.files("b")
    for path in old:
        branch.delete(path)
    for path in ours:
        branch.write(path, b"ours")
    target.write(f"{top}2/x", b"unrelated")
    assert space.merge("b", dry_run=True).conflicts == []
    for path in theirs:
        target.write(path, b"theirs")
    assert len(space.merge("b", dry_run=True).conflicts) == len(ours + old)
    with pytest.raises(ms.Conflict):
        space.merge("b")
    for _ in range(2):
        space.merge("b", prefer=prefer)
        assert set(target) == {f"{top}2/x", *(ours if prefer == "branch" else theirs)}


def test_plain_keys_with_slashes_conflict_only_with_files(space):
    space.table("t")
    space.branch("t", "b")
    space.table("t").update({"a": b"1", "d": b"1", "n": 1})
    space.table("b")["a/x"] = b"2"
    for path in ("d/x", "n/x"):
        space.files("b").write(path, b"2")
    assert space.merge("b", dry_run=True).conflicts == ["d/x"]
