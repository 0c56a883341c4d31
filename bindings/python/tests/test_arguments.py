# SPDX-License-Identifier: Apache-2.0
"""An argument that cannot apply is refused if ignoring it would give a wrong result, and gives a
warning otherwise. A refused call leaves nothing behind."""

import contextlib
import math
import os
import warnings
from datetime import UTC, datetime, timedelta

import numpy as np
import pytest

import meshsync as ms

pytestmark = pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")
LOOPBACK = "127.0.0.1:0"


@contextlib.contextmanager
def warns(words):
    """Expect exactly one warning, attributed to this file."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        yield
    found = [one for one in caught if one.category is ms.ArgumentWarning]
    assert len(found) == 1 and words in str(found[0].message), [one.message for one in found]
    assert found[0].filename == __file__


@contextlib.contextmanager
def refused(space, error, words):
    before = space.digest, space.node.spaces()
    with pytest.raises(error, match=words):
        yield
    assert (space.digest, space.node.spaces()) == before


# Opening.

@pytest.mark.parametrize("arguments, error, words", [
    ({"network": False, "listen": LOOPBACK}, ms.WrongState, "listen needs the network"),
    ({"network": False, "lan": True}, ms.WrongState, "lan needs the network"),
    ({"read_only": True, "listen": LOOPBACK}, ms.WrongState, "read_only=True"),
    ({"read_only": True, "peers": "127.0.0.1:1"}, ms.ReadOnly, "dials no peers"),
    ({"listen": [LOOPBACK, "nonsense"]}, ms.Invalid, "nonsense"),
    ({"listen": ("127.0.0.1", 0)}, TypeError, "each item of listen"),
    ({"peers": "nonsense"}, ms.Invalid, "nonsense"),
    ({"compression": False}, TypeError, "4 turns it off"),
    ({"exchange": False}, TypeError, "2 .none"),
    ({"busy_wait_ms": True}, TypeError, "must be a number"),
    ({"keepalive_ms": "100\0"}, ms.Invalid, "null character")])
def test_a_refused_open_creates_nothing(tmp_path, arguments, error, words):
    (tmp_path / "notes.txt").write_text("mine")
    for folder in (tmp_path / "new", tmp_path):
        with pytest.raises(error, match=words):
            ms.open(folder, **arguments)
        assert os.listdir(tmp_path) == ["notes.txt"]


def test_a_refused_open_keeps_an_existing_node(tmp_path):
    with ms.open(tmp_path / "a", listen=LOOPBACK) as first:
        with ms.open(tmp_path / "b") as second:
            identity = second.id
        with pytest.raises(ms.Error):
            ms.open(tmp_path / "b", listen=first.addresses)  # The port is taken.
    with ms.open(tmp_path / "b", create=0) as second:
        assert second.id == identity


def test_options_without_effect_warn(tmp_path, node):
    for arguments in ({"peers": "127.0.0.1:1"}, {"send_bytes_per_s": "1MiB"}, {"history_ms": 5000}):
        with warns(f"{next(iter(arguments))} has no effect with network=False"):
            ms.open(tmp_path / "off", network=False, **arguments).close()
    for arguments in ({"network": True}, {"store_bytes_max": "1GiB"}, {"create": 2}, {"mode": 0}):
        with warns("has no effect with read_only=True"):
            ms.open(node.path, read_only=True, **arguments).close()
    with warns("network is off"):
        node.add_peer("127.0.0.1:1")
    with ms.open(node.path, mode=1, create=0, keepalive_ms=2000) as reader:
        assert reader.read_only


def test_reopening_applies_or_refuses(tmp_path, node):
    with ms.open(tmp_path / "on", store_bytes_max="1GiB") as online:
        assert ms.open(online.path, network=True, store_bytes_max=2**30, create=0, remember=True,
                       listen=LOOPBACK) is online and len(online.addresses) == 1
        for arguments in ({"network": False}, {"store_bytes_max": "2GiB"}, {"remember": False},
                          {"send_day_bytes": "1MiB"}, {"snapshot_ms_max": 5},
                          {"keepalive_ms": 500}, {"log_level": "debug"}, {"compression": 2},
                          {"readers_max": 77}, {"retry_ms_max": 5000}):
            with pytest.raises(ms.WrongState, match=f"{next(iter(arguments))}=.*Close that node"):
                ms.open(online.path, **arguments)
        with pytest.raises(ms.NotFound, match="nonsense"):
            ms.open(online.path, nonsense=1)
        with pytest.raises(ms.Invalid, match="nonsense"):
            ms.open(online.path, peers=["127.0.0.1:1", "nonsense"])
    for arguments in ({"network": True}, {"peers": "127.0.0.1:1"}, {"listen": LOOPBACK}):
        with pytest.raises(ms.WrongState, match="open with network=False"):
            ms.open(node.path, **arguments)
    with warns("stays offline"):
        assert ms.open(node.path) is node
    node.start()
    assert ms.open(node.path, network=True) is node


def test_reopening_turns_on_local_discovery(tmp_path, monkeypatch):
    started = []
    monkeypatch.setattr(ms.Node, "_lan", lambda node: started.append(node))  # No multicast here.
    with ms.open(tmp_path / "a") as node:
        ms.open(node.path, lan=True)
        ms.open(node.path, lan=True)
        assert started == [node]
        with pytest.raises(ms.WrongState, match="lan=False"):
            ms.open(node.path, lan=False)


# Spaces and tables.

def test_a_space_of_version_2(node, space):
    strict = node.space("strict", version=2)
    assert strict.info()["space_version"] == 2
    strict.table("t")["k"] = 1
    strict.table("t")["k"] = 2
    strict.compact()
    with warns("has version 4"):
        assert node.space("lab", version=2) is space
    with pytest.raises(ValueError, match="can only be"):
        node.space("old", version=1)


def test_compactable_needs_a_strict_space(node):
    with warns("compactable=False has no effect"):
        node.create_administered("lenient", strict=False, compactable=False)


def test_joining(tmp_path, node, space):
    with ms.open(tmp_path / "far", network=False) as far:
        ticket = far.space("far").invite()
    with refused(space, ms.Refused, "wait needs the network"):
        node.join(ticket, wait=1)
    with warns("wait=False"):
        joined = node.join(ticket, wait=False)
    with warns("already joined the space as 'far'"):
        assert node.join(ticket, "other") is joined
    joined.leave()
    with warns("already joined the space as 'far'"):
        assert not node.join(ticket, "other").info()["left"]


def test_a_ticket_never_outlives_its_expiry(space):
    for number in (500, 3600, -1):
        with refused(space, TypeError, "pass a timedelta"):
            space.invite(expires=number)
    with refused(space, ms.Invalid, "uses"):
        space.invite(uses=2**64)
    for past in (datetime(1970, 1, 1, tzinfo=UTC), timedelta(days=-36500), timedelta(seconds=-1)):
        with refused(space, ms.Invalid, "in the past"):
            space.invite(expires=past)
    assert not space.invitations()


def test_an_empty_id_selects_nothing(space):
    space.invite()
    with refused(space, ms.Invalid, "empty"):
        space.withdraw("")


def test_arguments_for_a_table_that_exists(node, space):
    space.table("t", {"n": int}, merge="max")
    space.table("c", {"n": int}, by_column=True)
    with refused(space, ms.WrongType, "i8"):
        space.table("t", {"n": str}, merge="min")
    with warns("stored by column"):
        assert isinstance(space.table("c", by_column=False), ms.ByColumn)
    with ms.open(node.path, read_only=True) as reader:
        reader.space("lab").table("t", merge="max")
        with pytest.raises(ms.ReadOnly, match="omit merge"):
            reader.space("lab").table("t", merge="all")
        with warns("does not exist"):
            reader.space("lab").table("missing", merge="all")
    with pytest.raises(ms.Invalid, match="built-in"):
        node.merge("max")


@pytest.mark.parametrize("by_column", [False, True])
def test_a_refused_schema_creates_no_table(space, by_column):
    for schema in ({}, {"key": int}, {"x": "nonsense"}, {1: int}, {"a\0": int}, ["x"],
                   dict.fromkeys(map(str, range(4097)), int)):
        with refused(space, (TypeError, ValueError), "column"):
            space.table("new", schema, by_column=by_column)


def test_a_refused_load_stores_no_schema(space):
    table = space.table("t")
    for arguments, words in (({"ttl": -1}, "ttl"), ({"whi": "x"}, "whi"), ({"key": []}, "empty"),
                             ({"why": "x" * 5000}, "4096"), ({"key": {"a", "b"}}, "order"),
                             ({"frame": {"a": [1, 2], "b": [1]}}, "different lengths")):
        with refused(space, (TypeError, ValueError), words):
            table.load(**{"frame": [{"a": 1, "b": 2, "c": 3}], "key": "a", **arguments})
    assert table.load([{"a": 1, "b": 2}, {"a": 2, "b": 2}], iter(["a"])) == len(table) == 2


# Writing.

def test_conditions_and_keys_are_not_dropped(space):
    table, sets = space.table("t"), space.sets("sets")
    table.put("k", 1, if_absent=True, if_seen=table.entry("k"))
    with refused(space, ms.Invalid, "contradicts"):
        table.put("k", 2, if_absent=True, if_seen=table.entry("k"))
    with refused(space, TypeError, "one str or bytes"):
        sets["a", "b"].add("x")
    rows = space.table("rows", {"x": int, "y": int}, by_column=True)
    rows["r"] = {"x": 1, "y": 2}
    with pytest.raises(TypeError, match="not the key of a row"):
        rows["r", "x"]
    with refused(space, ms.Invalid, "without a table"):
        space.erase(None, "k")
    with refused(space, ms.Invalid, "null character"), space.txn(notes={"n": "a\0b"}):
        table["k"] = 3
    with warns("why has no effect"):
        space.erase(why="w")
    maps = space.maps("m")
    for target, values in (table, {"a": 1}), (maps, {"a": {}}), (maps["a"], [("x", 1)]):
        with refused(space, TypeError, r"txn\(ttl="):
            target.update(values, ttl=60)
    table.update(ttl=61)
    assert table["ttl"] == 61


def test_a_commit_that_cannot_reach_peers_is_not_made(space):
    table = space.table("t")
    with refused(space, ms.Refused, "nothing was committed"), space.txn(peers=1):
        table["k"] = 1
    with refused(space, ms.WrongState, "peers=1 to the outer one"), space.txn():
        with space.txn(peers=1):
            table["k"] = 1
    with warns("timeout has no effect"), space.txn(timeout=5):
        table["k"] = 1
    assert table["k"] == 1


def test_an_inner_transaction_may_ask_for_what_the_outer_one_gives(pair):
    here, there = pair
    table = here.table("t")
    with here.txn(peers=1), here.txn(peers=1):
        table["k"] = 1
    assert there.table("t")["k"] == 1


def test_half_of_a_failed_inner_write_is_never_committed(space):
    maps, table = space.maps("maps"), space.table("t")
    maps["k"] = {"old": 1}
    for write in (lambda: maps.update(k={"a": 1, "b": object()}),
                  lambda: table.update(a=1, b=object())):
        with refused(space, ms.WrongState, "nothing was committed"), space.txn():
            with pytest.raises(TypeError):
                write()
    with space.txn():  # A failure before any write aborts nothing.
        with pytest.raises(TypeError):
            table.update(b=object())
        table["c"] = 1
    assert dict(table) == {"c": 1} and maps["k"].plain() == {"old": 1}


def test_a_time_to_live_needs_a_value(space):
    hits, sets, table = space.counters("hits"), space.sets("sets"), space.table("t")
    for write in (lambda: hits.add("k"), lambda: sets["k"].add("e")):
        with refused(space, ms.WrongType, "cannot expire"), space.txn(ttl=60):
            write()
    with space.txn(ttl=math.inf):
        hits.add("k")
    with space.txn(ttl=60):
        hits.add("k")
        table["k"] = 1
    assert hits["k"] == 2 and table.due("k") is not None


# Reading.

@pytest.mark.parametrize("by_column", [False, True])
def test_a_limit_of_0_or_an_empty_stop_selects_no_rows(space, by_column):
    table = space.table("t", {"x": int}, by_column=by_column)
    table.update({key: {"x": 1} for key in ("\0", "a", "b")})
    typed = space.table("typed", {"x": int}, key={"id": int}, by_column=by_column)
    typed[1] = {"x": 1}
    for of, nothing in ((table, {"limit": 0}), (table, {"stop": ""}), (typed, {"limit": 0}),
                        (table, {"stop": b"", "start": "a"}), (table, {"limit": 0, "prefix": "a"})):
        assert list(of.items(**nothing)) == [] and len(of.keys(**nothing)) == 0
        assert of.columns(**nothing).rows == sum(one.rows for one in of.batches(**nothing)) == 0
    assert list(table.values(limit=0, reverse=True)) == []
    assert list(table.keys(stop="", reverse=True)) == ["b", "a", "\0"]
    with pytest.raises(ms.Invalid, match="limit=-1"):
        table.keys(limit=-1)


def test_harmless_conversions_warn(space):
    table = space.table("t")
    table.update(a=1, b=2)
    for arguments, keys in (({"limit": True}, "a"), ({"reverse": "yes"}, "ba"),
                            ({"reverse": None}, "ab")):
        with warns("is treated as"):
            assert "".join(table.keys(**arguments)) == keys
    assert list(table.keys(limit=2**64 + 1, reverse=np.True_)) == ["b", "a"]
    assert list(table.keys(limit=np.int64(1), reverse=0)) == ["a"]
    with warns("timeout=-1 is treated as 0 s"):
        space.wait(timeout=-1)
    with pytest.raises(ms.Invalid, match="peers"):
        space.wait(peers=2**32)


def test_arrays_are_not_truncated(space):
    table = space.table("t", {"n": "i2", "x": float})
    table.update(a={"n": 300, "x": 1.5}, b={"x": 2.0})
    for out in (np.zeros((2, 2)), np.zeros((1, 1)), np.zeros((1, 2), int), np.zeros((1, 2), "u1")):
        with pytest.raises(ms.Invalid, match="out has the"):
            table.gather(["a"], out)
        assert not out.any()
    with warns("only the first 2"):
        assert table.gather(["a"], np.zeros((1, 3), "f4")).tolist() == [[300, 1.5, 0]]
    with pytest.raises(TypeError, match="must be a list"):
        table.gather("ab")
    for value in (1.5, math.nan, 70000):
        with pytest.raises(ms.Invalid, match="does not fit"):
            table.columns().filled("n", value)
    assert table.columns().filled("n", -1.0).tolist() == [300, -1]


def test_frozen_tables(space):
    space.table("t", {"n": int, "s": str}).update(a={"n": 1, "s": "x"}, b={"n": 2, "s": "y"})
    frozen = space.snapshot().freeze("t")
    assert frozen.texts("s", [-1, 0]).tolist() == ["y", "x"]
    with pytest.raises(ms.Invalid, match="not text"):
        frozen.texts("n", [0])
    with pytest.raises(TypeError, match="keep"):
        ms.clean(os.path.dirname(frozen.path), keep=None)
    assert os.path.exists(frozen.path)


# Integrations.

@pytest.mark.optional
def test_options_of_the_file_system(tmp_path):
    file_system = pytest.importorskip("meshsync.fs").MeshFileSystem
    with warns("anon has no effect"):
        files = file_system(tmp_path / "a", network=False, store_bytes_max="1GiB", anon=True)
    files.mkdir("lab/t")
    with ms.open(tmp_path / "a", network=False, store_bytes_max="1GiB") as node:
        space = node.space("lab")
        files.pipe_file("lab/t/a", b"1")
        with refused(space, ms.Invalid, "ttl is not supported"):
            files.pipe_file("lab/t/b", b"1", ttl=60)
        with refused(space, ms.Limit, "path"):
            files.pipe_file("lab/new/" + "k" * 4096, b"1")
        with refused(space, FileNotFoundError, "no such space"):
            files.mkdir("new/t", create_parents=False)
        with refused(space, ms.Invalid, "table name"):
            files.mkdir("new/" + "t" * 65)
        with refused(space, FileNotFoundError, "missing"):
            files.rm(["lab/t/a", "lab/t/missing"])
        with refused(space, FileExistsError, "exist_ok=True"):
            files.makedirs("lab/t")


@pytest.mark.optional
def test_lineage_names_the_space_of_each_table(node, space):
    emit = pytest.importorskip("meshsync.openlineage").emit
    events = []
    emit(space, "job", inputs=[node.space("other").table("t")],
         client=type("Client", (), {"emit": events.append})())
    assert events[0].inputs[0].namespace == "meshsync://other"
    with pytest.raises(TypeError, match="list of tables"):
        emit(space, "job", outputs=space.table("t"), client=object())


@pytest.mark.optional
def test_batches(space):
    batches = pytest.importorskip("meshsync.torch").Batches
    space.table("t", {"x": int, "y": int, "xy": int})["a"] = {"x": 1, "y": 2, "xy": 3}
    frozen = space.snapshot().freeze("t")
    with pytest.raises(TypeError, match="must be a list"):
        batches(frozen, 1, columns="xy")
    with warns("seed has no effect"):
        batches(frozen, 1, seed=7, shuffle=False)
