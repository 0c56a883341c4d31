# SPDX-License-Identifier: Apache-2.0
"""batches() returns what columns() does, whatever happens meanwhile, and load() generates keys."""

import io
import os
import threading
from datetime import UTC, date, datetime
from decimal import Decimal

import numpy as np
import pytest
from conftest import wait_child
from test_long_loops import outlive, until

import meshsync as ms


def rows_of(*batches):
    return [row for batch in batches
            for row in zip(*(map(repr, batch._objects(name)) for name in batch))]


def kinds_of(batch):
    return [(name, batch.kind(name)) for name in batch]


def check(table, size=7, **part):
    whole, batches = table.columns(**part), list(table.batches(size, **part))
    assert rows_of(*batches) == rows_of(whole)
    assert all(kinds_of(batch) == kinds_of(whole) for batch in batches)
    assert [batch.rows for batch in batches] == [min(size, whole.rows - at)
                                                 for at in range(0, whole.rows, size)]
    return whole


def numbers(space, count=40, **options):
    table = space.table("t", {"n": int, "s": str}, **options)
    table.update((f"{i:03}", (i, f"text {i}")) for i in range(count))
    return table


def put_object(space, key, value):
    """Write as a program does that knows nothing about the table's columns."""
    ms._core.Table(space, "t", None, None, None)._put(key, value)


@pytest.mark.parametrize("by_column", [False, True])
def test_every_type_and_range(space, by_column):
    values = {"bool": True, "i1": -128, "u2": 65535, "i8": -2**63, "u8": 2**64 - 1, "f2": 1.5,
              "f4": -0.25, "f8": 1e300, "str": "zürich", "bytes": b"\xff\0", "json": {"a": [1]},
              "time": datetime(2020, 1, 2, tzinfo=UTC), "date": date(1960, 1, 1),
              "decimal(5,2)": Decimal("1.25"), "f4[3]": [1, 2, 3], "bool[2]": [True, False],
              "list[str]": ["a", None]}
    table = space.table("t", {kind: kind for kind in values}, key={"g": str, "id": "i4"},
                        by_column=by_column)
    table.update((("ab"[i % 2], i - 9), {kind: value for at, (kind, value) in
                                         enumerate(values.items()) if (i + at) % 5})
                 for i in range(42))
    for names in (None, [], list(values)[-2::-1], *([kind] for kind in values)):
        # gather() uses the general decoder, and a scan the direct one.
        assert rows_of(check(table, names=names)) == rows_of(table.gather(list(table), names=names))
    for part in ({"prefix": ("b",)}, {"start": ("a", 3), "stop": ("b", 8)}, {"limit": 14},
                 {"limit": 15}, {"prefix": "c"}):
        check(table, **part)


def test_every_source(space, run):
    table = numbers(space)
    space.tag("v1")
    space.branch("t", "copy")
    wider = space.table("t", {"z": float, "s": str, "n": int})
    wider.update((f"{i:03}", (0.5, "", i)) for i in range(0, 50, 3))
    assert list(check(wider)) == ["key", "z", "s", "n"]
    assert rows_of(check(space.at("v1")["t"])) == rows_of(check(space.table("copy")))
    with space.snapshot() as snapshot:
        expected, batches = rows_of(check(snapshot["t"])), snapshot["t"].batches(3)
    with space.txn():
        table[""] = (-1, "uncommitted")
        inside, of_txn = rows_of(check(table)), table.batches(1)
        del table["039"]
    assert rows_of(*batches) == expected and rows_of(*of_txn) == inside
    assert run("""
        import sys, meshsync as ms
        table = ms.open(sys.argv[1], read_only=True).space("lab").table("t")
        abandoned = table.batches(1)
        print(sum(batch.rows for batch in table.batches(5)))
        """, space.node.path) == f"{len(table)}\n"


@pytest.mark.parametrize("fresh", [False, True])
def test_late_rows_decide_the_schema(space, fresh):
    table = numbers(space)

    def kinds():
        return dict(kinds_of(check(space.table("t") if fresh else table)))
    plain = kinds()
    put_object(space, "x", {"n": 1, "extra": 1, "key": "x"})
    assert kinds() == plain | {"extra": "i8"}
    put_object(space, "y", {"extra": 0.5, "key": "other"})
    assert kinds() == plain | {"extra": "f8", "key_": "str"}
    check(table, names=["extra"])
    version = space.version
    del table["x"], table["y"]
    assert kinds() == plain
    space.undo(to=version)
    assert "extra" in kinds()
    table[b"\xff"] = (1, "")
    assert kinds()["key"] == check(table, names=["n"]).kind("key") == "bytes"


def test_table_objects_share_only_the_surveys_that_apply(space):
    table, other = numbers(space), numbers(space.node.space("other"))
    put_object(space, "x", {"extra": 1})
    twin = space.table("twin", {"n": int, "s": str})
    space.tag("v1")
    for unrelated in (other, twin, space.table("t", {"n": int, "s": str, "extra": int})):
        check(unrelated)
        assert "extra" in list(check(table))
    put_object(space, "x", {"more": 1})
    with space.snapshot() as before:
        del table["x"]
        assert "more" not in list(check(table))
        assert "more" in list(check(before["t"])) and "extra" in list(check(space.at("v1")["t"]))


def test_a_client_process(space, run):
    table = numbers(space)
    assert run("""
        import sys, meshsync as ms
        space = ms.open(sys.argv[1], client=True).space("lab")
        table = space.table("t")
        before = table.batches(7)
        table.load({"n": [1, 2], "s": ["", ""]}, generate_keys=True)
        ms._core.Table(space, "t", None, None, None)._put("x", {"extra": 1})
        print(sum(batch.rows for batch in before), *next(table.batches()))
        """, space.node.path) == "40 key n s extra\n"
    assert check(table).rows == 43


def test_rules_and_expiry_hide_rows_and_their_members(space):
    table = numbers(space)
    table.put("brief", (0, ""), ttl=0.001)
    until(lambda: "brief" not in table)
    put_object(space, "x", {"n": 99, "extra": 1})
    space.set_rules("t", {"properties": {"n": {"maximum": 29}}}, force=True)
    assert check(table).rows == 30
    space.set_rules("t", None)
    assert "extra" in list(check(table))


def test_merges_and_generated_keys_of_offline_sites(space, tmp_path, exchange):
    threads = set()

    @space.node.merge("sum")
    def merge(rows):
        threads.add(threading.current_thread())
        return {"n": sum(row["n"] for row in rows), "s": "merged"}

    with ms.open(tmp_path / "other", network=False) as node:
        other = node.join(space.invite())
        exchange(space, other)
        table = numbers(space, merge="sum")
        check(table)
        other.table("t", {"n": int, "s": str}).update({"020": (1, ""), "039": (1, "")})
        for site in (space, other):
            site.table("log").load({"n": range(40)}, generate_keys=True)
        exchange(space, other)
    assert space.table("log").columns()["n"].tolist() == [*range(40)] * 2
    found = []
    reader = threading.Thread(target=found.extend, args=(table.batches(3),))
    reader.start()
    reader.join()
    assert rows_of(*found) == rows_of(check(table)) and found[-1]["n"].tolist() == [40]
    assert threads == {threading.current_thread()}


def test_a_stream_resumes_and_does_not_pin_the_store(tmp_path):
    with ms.open(tmp_path / "node", network=False) as node:
        numbers(node.space("lab"))
    with ms.open(tmp_path / "node", network=False, snapshot_ms_max=20) as node:
        table, found = node.space("lab").table("t"), []
        expected = rows_of(table.columns())
        for batch in table.batches(15):
            found.append(batch)
            del table[f"03{len(found)}"]
            outlive(table.space)
            until(lambda: ms._core.sweep() or node.stats()["snapshot_oldest_ms"] == 0)
        assert rows_of(*found) == expected
        batches = table.batches(1)
        for key in ("020", "021"):
            del table[key]
        outlive(table.space)
        table.space.compact(keep=0)
        with pytest.raises(ms.Error, match="compacted"):
            list(batches)


@pytest.mark.parametrize("tagged", [False, True])
@pytest.mark.parametrize("size", [5, None])
def test_an_erasure_reaches_an_open_stream(space, tagged, size):
    table = numbers(space)
    if tagged:
        space.tag("v1")
    batches = (space.at("v1")["t"] if tagged else table).batches(size)
    table["031"] = (-1, "")
    space.erase("t", "030", allow_pending=True)
    assert [n for batch in batches for n in batch["n"]] == [n for n in range(40) if n != 30]


def test_default_batches_are_bounded(space):
    table = space.table("t", key={"id": int})
    table.load({"id": np.arange(150), "v": np.ones((150, 16384), "f4")})
    sizes = [batch.rows for batch in table.batches()]
    assert sum(sizes) == 150 and max(sizes) == 64


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_failures(space):
    table = numbers(space)
    with pytest.raises(ms.Invalid, match='"nope"'):
        table.batches(names=["nope"])
    with pytest.raises(ValueError, match="rows"):
        table.batches(0)
    with table.batches(1) as closed:
        next(closed)
        with pytest.raises(ms.WrongState, match="partly read"):
            closed.__arrow_c_stream__()
    with pytest.raises(ms.WrongState, match="closed"):
        next(closed)
    put_object(space, "x", {"n": "text"})
    batches = table.batches(5, names=["n"])
    if (pid := os.fork()) == 0:
        try:
            next(batches)
        except ms.Error as error:
            os._exit("parent process" not in str(error))
        os._exit(2)
    assert wait_child(pid) == 0
    for _ in range(2):
        with pytest.raises(ms.WrongType, match='key "x", column "n"'):
            list(batches)


def test_closing_the_node_under_readers(space):
    table, outcomes, started = numbers(space, 900), [], threading.Barrier(4)

    def read(batches):
        started.wait()
        try:
            outcomes.append(len(list(batches)) == 900)
        except ms.Error as error:
            outcomes.append("closed" in str(error))

    idle, kept, unread = table.batches(1), table.__arrow_c_stream__(), table.__arrow_c_stream__()
    readers = [threading.Thread(target=read, args=(table.batches(1),)) for _ in range(3)]
    for reader in readers:
        reader.start()
    started.wait()
    space.node.close()
    for reader in readers:
        reader.join()
    assert outcomes == [True] * 3
    with pytest.raises(ms.Error, match="closed"):
        list(idle)
    del unread
    assert [len(ms._core.stream_read(kept, True)) for _ in range(4)] == [256, 512, 132, 0]


def test_generated_keys_keep_the_order_of_rows_and_loads(space):
    table = space.table("t")
    table.load({"n": range(1100)}, generate_keys=True)
    with space.txn():  # Several of these loads share a millisecond.
        for n in range(1100, 1130):
            space.table("t").load([{"n": n}], generate_keys=True)
    table.load(io.BytesIO(b"n\n1130\n1131\n"), format="csv", generate_keys=True)
    last = table.load(io.BytesIO(b'{"n": 1132}\n'), format="jsonl", generate_keys=True)
    assert table.columns()["n"].tolist() == list(range(1133))
    space.undo(load=last)
    assert len(table) == 1132
    for into, frame, options, message in (
            (table, {"n": [1]}, {"key": "n"}, "contradicts"), (table, {"key": [1]}, {}, "rename"),
            (space.table("u", key={"id": int}), {"n": [1]}, {}, "typed key")):
        with pytest.raises(ms.Invalid, match=message):
            into.load(frame, generate_keys=True, **options)
    with pytest.raises(ms.Invalid) as refusal:
        table.load({"n": [1]})
    assert "generate_keys=True" in refusal.value.__notes__[0]
