# SPDX-License-Identifier: Apache-2.0
"""A partial write keeps the row's expiry time, and the concurrent edits of rows without stamps."""

import contextlib
import math
import random
import threading

import pytest

import meshsync as ms

SCHEMA = {"a": int, "b": int, "c": int, "d": "list[str]"}
FIRST = {"a": 0, "b": 0, "c": 0, "d": []}
YEAR = 365 * 86400
TABLES = [{"schema": SCHEMA}, {"schema": SCHEMA, "by_column": True}, {}]


def open_sites(stack, folder, exchange, **options):
    nodes = [stack.enter_context(ms.open(folder / name, network=False)) for name in "abc"]
    first = nodes[0].space("lab", **options)
    spaces = [first, *(node.join(first.invite()) for node in nodes[1:])]
    exchange(*spaces)
    return spaces


@pytest.fixture(params=[{}, {"version": 2}], ids=["default", "unstamped"])
def sites(request, tmp_path, exchange):
    with contextlib.ExitStack() as stack:
        yield open_sites(stack, tmp_path, exchange, **request.param)


@pytest.fixture
def unstamped(tmp_path, exchange):
    with contextlib.ExitStack() as stack:
        yield open_sites(stack, tmp_path, exchange, version=2)


def start(sites, exchange, keys=("k",), schema=SCHEMA):
    sites[0].table("t", schema).update(dict.fromkeys(keys, FIRST))
    exchange(*sites)
    return [space.table("t") for space in sites]


@pytest.mark.parametrize("options", TABLES)
def test_a_patch_keeps_the_expiry_time(sites, options):
    space = sites[0]
    table = space.table("t", **options)
    table.put("k", FIRST, ttl=YEAR)
    table["lasting"] = FIRST
    due = table.due("k")
    space.set_policy("t", ttl=3 * YEAR)
    for cells in ({"a": 1}, {"b": None}, {**FIRST, "c": 2}):
        for key in ("k", "lasting", "new"):
            table.patch(key, cells)
        assert (table.due("k"), table.due("lasting")) == (due, None)
    assert table.due("new") > due
    with space.txn():
        table.put("pending", FIRST, ttl=YEAR / 2)
        table.patch("pending", {"a": 1})
        table.patch("k", {"a": 5})
        table["after"] = FIRST
    assert table.due("pending") < table.due("k") == due < table.due("after")
    table.patch("k", {"a": 2}, ttl=2 * YEAR)
    assert due < table.due("k") < table.due("new")
    table.patch("k", {"a": 3}, ttl=math.inf)
    assert table.due("k") is None
    table["k"] = FIRST
    assert table.due("k") >= table.due("new")


@pytest.mark.parametrize("options", TABLES[:2])
def test_a_load_of_some_columns_keeps_the_expiry_time(sites, options):
    table = sites[0].table("t", **options)
    table.put("k", FIRST, ttl=YEAR)
    due = table.due("k")
    table.load([{"key": "k", "a": 7}])
    assert (table["k"], table.due("k")) == ({**FIRST, "a": 7}, due)
    table.load([{"key": "k", **FIRST}])
    assert table.due("k") is None


def test_a_repeated_patch_takes_the_expiry_time_of_the_row_that_it_meets(sites):
    table = sites[0].table("t", SCHEMA)
    table["k"] = FIRST
    other = threading.Thread(target=table.put, args=("k", FIRST), kwargs={"ttl": YEAR})
    with sites[0].txn():
        table.patch("k", {"a": 1})
        other.start()
        other.join()
    assert table["k"]["a"] == 1 and table.due("k") is not None


def test_concurrent_expiry_times(sites, exchange):
    a, b, _ = start(sites, exchange, ("both", "one"))
    a.patch("both", {"a": 1}, ttl=YEAR)
    b.patch("both", {"b": 1}, ttl=2 * YEAR)
    a.put("one", {**FIRST, "a": 1}, ttl=YEAR)
    b.patch("one", {"b": 1}, ttl=math.inf)
    due = a.due("both")
    exchange(*sites)
    b.patch("both", {"c": 1})
    assert b.due("both") == due
    with pytest.raises(ms.WrongState, match="TTL"):
        b.patch("one", {"c": 1})
    b.patch("one", {"c": 1}, ttl=math.inf)
    assert (b["one"], b.due("one")) == ({**FIRST, "a": 1, "b": 1, "c": 1}, None)


@pytest.mark.parametrize("schema", [SCHEMA, None])
def test_a_patch_keeps_each_concurrent_edit_or_fails(unstamped, exchange, schema):
    chance, keys = random.Random(1), [f"k{i:02}" for i in range(60)]
    tables = start(unstamped, exchange, keys, schema)
    for table in tables * 2:
        with table.space.txn():
            for key in chance.sample(keys, k=40):
                name = chance.choice("abcd")
                value = chance.choice([0, 1, 2, None])
                table.patch(key, {name: value if name != "d" else ["x"] * (value or 0)})
    edits = {key: {name: [table[key][name] for table in tables if table[key][name] != first]
                   for name, first in FIRST.items()} for key in keys}
    exchange(*unstamped)
    refused = 0
    for key, cells in edits.items():
        clashes = {name for name, found in cells.items() if len(set(map(repr, found))) > 1}
        if clashes - {"a"}:
            refused += 1
            with pytest.raises(ms.WrongState, match="concurrently"):
                tables[1].patch(key, {"a": 9})
            assert len(tables[1].entry(key).values) > 1
        if schema is None and clashes:
            continue
        given = {"a": 9} | dict.fromkeys(clashes - {"a"})
        tables[1].patch(key, given)
        merged = {name: (found or [FIRST[name]])[0] for name, found in cells.items()}
        assert tables[1].entry(key).values == [merged | given]
    assert 0 < refused < len(keys)


def test_a_load_keeps_edits_of_columns_that_it_lacks(unstamped, exchange):
    a, b, c = start(unstamped, exchange)
    a.load([{"key": "k", "e": "new"}], add_columns=True)
    b.patch("k", {"b": 2})
    c.patch("k", {"c": 3})
    a["both"], b["both"] = {"a": 1}, {"b": 2}
    exchange(*unstamped)
    c.load([{"key": key, "d": ["x"]} for key in ("k", "both")])
    read = unstamped[2].table("t")
    assert read["k"] == {"a": 0, "b": 2, "c": 3, "d": ["x"], "e": "new"}
    assert read["both"] == {"a": 1, "b": 2, "c": None, "d": ["x"], "e": None}


def test_without_the_common_row_every_difference_is_a_conflict(unstamped, exchange):
    a, b, _ = start(unstamped, exchange)
    a.patch("k", {"c": 1})
    exchange(*unstamped)
    a.patch("k", {"a": 1})
    b.patch("k", {"b": 2})
    exchange(*unstamped)
    for space in unstamped[1:]:
        unstamped[0].revoke(space.node.id)
    assert unstamped[0].compact(keep=0).changes
    with pytest.raises(ms.WrongState, match='column "a"'):
        a.patch("k", {"c": 3})
    a.patch("k", {"a": 1, "b": 2})
    assert a["k"] == {"a": 1, "b": 2, "c": 1, "d": []}


@pytest.mark.parametrize("schema", [SCHEMA, None])
def test_a_preferred_row_needs_no_merge(unstamped, exchange, schema):
    unstamped[0].set_rules("t", {"x-prefer": {"column": "a"}})
    a, b, _ = start(unstamped, exchange, schema=schema)
    a.patch("k", {"a": 2})
    b.patch("k", {"a": 1, "b": 1})
    exchange(*unstamped)
    b.patch("k", {"c": 3})
    assert b["k"] == {**FIRST, "a": 2, "c": 3}
