# SPDX-License-Identifier: Apache-2.0
"""Loops outlive snapshot_ms_max, see one state, and do not pin the store."""

import time

import pytest

import meshsync as ms

KEYS = [f"{i:03}" for i in range(120)]


@pytest.fixture
def space(tmp_path):
    with ms.open(tmp_path / "node", network=False, snapshot_ms_max=20) as node:
        yield node.space("lab")


def until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


def outlive(space):
    """Return once every snapshot that is open now has expired."""
    probe = ms._core.Snapshot(space)

    def expired():
        try:
            probe._cursor()
        except ms.Expired:
            return True
        return False
    until(expired)


@pytest.mark.parametrize("schema", [None, {"n": int}])
@pytest.mark.parametrize("source", ["live", "snapshot", "tag"])
@pytest.mark.parametrize("part", [{}, {"reverse": True, "start": "100", "limit": 70}])
def test_a_loop_sees_one_state(space, schema, source, part):
    def value(number):
        return {"n": number} if schema else number

    table = space.table("t", schema)
    table.update((key, value(int(key))) for key in KEYS)
    space.tag("v1")
    read = {"live": lambda: table, "snapshot": lambda: ms._core.Snapshot(space, None, True),
            "tag": lambda: space.at("v1")["t"]}[source]()
    if source == "snapshot":
        read = ms.Table._make(space, "t", read, None)
    seen = []
    for key, found in read.items(**part):
        seen.append((key, found))
        if len(seen) % 30 == 1:
            table.update((one + suffix, value(-1)) for one in KEYS for suffix in ("", "x"))
            table.pop("050")
            outlive(space)
            assert source == "live" or read["007"] == value(7)
    assert seen == [(key, value(int(key))) for key in (KEYS[100:30:-1] if part else KEYS)]


def test_a_loop_over_a_table_stored_by_column(tmp_path):
    with ms.open(tmp_path / "node", network=False) as node:  # Its writes read in a transaction.
        table = node.space("lab").table("t", {"a": int, "b": int}, key={"id": int}, by_column=True)
        table.update((i, (i, -i)) for i in range(100))
    with ms.open(tmp_path / "node", network=False, snapshot_ms_max=20) as node:
        table, seen = node.space("lab").table("t"), []
        for key, row in table.items():
            seen.append((key, row))
            if key % 40 == 0:
                del table[99 - key]
                outlive(table.space)
        assert seen == [(i, {"a": i, "b": -i}) for i in range(100)]


def test_a_live_loop_survives_compaction(space):
    table = space.table("t")
    table.update(dict.fromkeys(KEYS, "old"))
    scan = iter(table.items())
    seen = [next(scan)]
    table.update(dict.fromkeys(KEYS, "new"))
    table["last"] = "new"
    outlive(space)
    space.compact(keep=0)
    seen.extend(scan)
    assert seen == [(KEYS[0], "old"), *((key, "new") for key in [*KEYS[1:], "last"])]


def test_an_abandoned_loop_releases_the_store(space):
    table = space.table("t")
    table.update(dict.fromkeys(KEYS, "old"))
    scan = iter(table.values())
    assert next(scan) == table["000"] == "old"
    table.update(dict.fromkeys(KEYS, "new"))
    assert table["000"] == "new"
    outlive(space)
    until(lambda: space.node.stats()["snapshot_oldest_ms"] == 0)
    assert list(scan) == ["old"] * (len(KEYS) - 1)


def test_a_loop_inside_a_transaction(tmp_path):
    with ms.open(tmp_path / "slower", network=False, snapshot_ms_max=500) as node:
        space = node.space("lab")
        table = space.table("t", {"n": int})
        table.update((key, {"n": 1}) for key in KEYS)
        with space.txn():
            for key, row in table.items():
                if key == KEYS[1]:
                    outlive(space)
                table[key] = {"n": row["n"] + table[key]["n"]}
        assert dict(table) == {key: {"n": 2} for key in KEYS}


def test_a_loop_reports_a_damaged_value(tmp_path):
    with ms.open(tmp_path / "node", network=False) as node:
        for key in KEYS[:8]:
            node.space("lab").table("t")[key] = f"<{key}>" * 2000
    store = tmp_path / "node" / "data.mdb"
    store.write_bytes(store.read_bytes().replace(b"<005>" * 9, b"<xxx>" * 9))
    seen = []
    with ms.open(tmp_path / "node", read_only=True) as node, pytest.raises(ms.Corrupt):
        seen.extend(key for key, _ in node.space("lab").table("t").items())
    assert seen == KEYS[:5]
