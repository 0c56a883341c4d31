# SPDX-License-Identifier: Apache-2.0
"""No drop, merge, undo, widening or revocation hides a value or its type without notice."""

import contextlib
import re

import pytest

import meshsync as ms
from meshsync import _log

pa = pytest.importorskip("pyarrow")
Sites = pytest.importorskip("test_sites").Sites
pytestmark = pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")
ZONED = pa.timestamp("us", "Asia/Tokyo")
CATEGORY = pa.dictionary(pa.int8(), pa.string())


@pytest.fixture
def sites(tmp_path):
    with contextlib.closing(Sites(tmp_path, 3)) as made:
        yield made


def late_drops(sites, caplog):
    """Return the versions in the warnings of late writes. Reopening lets the nodes warn again."""
    sites.close()
    _log.drain()
    found = re.findall(r'column "price" of table "t" was dropped.* commit (\S+),', caplog.text)
    caplog.clear()
    sites._open()
    return found


def priced(sites, exchange, by_column=False):
    sites.spaces[0].create_table("t", [{"id": 1, "o": 0, "price": "1.5"}], key="id",
                                 by_column=by_column)
    exchange(*sites.spaces)
    return [space.table("t") for space in sites.spaces]


@pytest.mark.parametrize("by_column", [False, pytest.param(0, marks=pytest.mark.version3), True])
def test_values_written_to_a_replaced_column_are_reported(sites, exchange, caplog, by_column):
    a, b, _ = priced(sites, exchange, by_column)
    a.add_column("p2", float)
    a.load([{"id": 1, "p2": 1.5}])
    version = a.drop_column("price")
    a.rename_column("p2", "price")
    a.to_arrow()
    b.patch(1, {"price": "9.9"})
    b.load([{"id": 2, "o": 0, "price": "7"}])
    exchange(*sites.spaces)
    for table in (a, b, a, b):
        table.to_arrow()
    assert late_drops(sites, caplog) == [version] * 2
    table = sites.spaces[2].table("t")
    has_siblings = not by_column and table.space.info()["space_version"] < 4
    table.merge_conflicts() if has_siblings else list(table.items())
    assert late_drops(sites, caplog) == [version]

    sites.spaces[2].undo(version)
    table = sites.spaces[2].table("t")
    table.load([{"id": key, "price": float(row["price_2"])} for key, row in table.items()])
    table.drop_column("price_2")
    assert table.to_arrow()["price"].to_pylist() == [9.9, 7.0]
    assert not late_drops(sites, caplog)


def test_other_writes_around_a_drop_are_not_reported(sites, exchange, caplog):
    a, b, c = priced(sites, exchange)
    c.patch(1, {"price": "2"})
    exchange(*sites.spaces)
    a.drop_column("price")
    b.patch(1, {"o": 1})
    b.load([{"id": 2, "o": 0}])
    exchange(*sites.spaces)
    c.patch(1, {"o": 2})
    a.space.branch("t", "u")
    exchange(*sites.spaces)
    for table in (a, b, c, a.space.table("u"), c.space.table("u")):
        table.to_arrow()
    sites.close()
    _log.drain()
    assert "was dropped while" not in caplog.text


def test_a_branch_merge_keeps_the_hidden_edits_of_a_plain_table(sites, exchange):
    here, there, _ = sites.spaces
    table = here.table("t", dict.fromkeys("xyz", int))
    table.update(dict.fromkeys("kl", dict.fromkeys("xyz", 0)))
    exchange(*sites.spaces)
    table.patch("k", {"x": 1})
    there.table("t").patch("k", {"y": 1})
    exchange(*sites.spaces)
    here.branch("t", "b")
    here.table("b").patch("k", {"z": 1})
    here.merge("b")
    assert table["k"] == {"x": 1, "y": 1, "z": 1}


def test_an_undo_reverts_the_values_that_a_merge_has_copied(sites, exchange):
    a, b, _ = priced(sites, exchange)
    load = a.load([{"id": 1, "price": "bad"}, {"id": 2, "price": "bad"}])
    a.patch(2, {"o": 2})
    b.patch(1, {"o": 1})
    exchange(*sites.spaces)
    a.merge_conflicts()
    assert a.space.undo(load=load).left == 1  # The row that it inserted was edited since.
    assert a[1] == {"o": 1, "price": "1.5"} and a[2] == {"o": 2, "price": "bad"}


@pytest.mark.parametrize("listed", [False, True])
def test_widening_a_member_keeps_the_types_of_the_others(space, listed):
    def source(key, number, **more):
        kind = pa.struct({"n": number, "t": ZONED, "c": CATEGORY} | more)
        value = {"n": key, "t": 0, "c": "a"}
        return pa.table({"id": [key], "m": pa.array([[value] if listed else value],
                                                    pa.list_(kind) if listed else kind)})

    space.create_table("t", source(1, pa.int32()), key="id")
    wide = "struct[n:i8,t:time,c:str]"
    space.table("t", {"m": f"list[{wide}]" if listed else wide}, widen=True)
    assert space.table("t").to_arrow().equals(source(1, pa.int64()))
    later = source(1 << 40, pa.int64(), z=ZONED)
    space.table("t").load(later, add_columns=True)
    assert space.table("t").to_arrow().slice(1).equals(later)


def test_rows_keep_their_types_if_the_creator_of_the_table_is_revoked(sites, exchange):
    def source(key):
        return pa.table({"id": [key], "t": pa.array([0], ZONED), "c": pa.array(["x"], CATEGORY)})

    owner, creator, writer = sites.spaces
    creator.create_table("t", source(1), key="id")
    exchange(creator, writer)
    writer.table("t").load(source(2))
    owner.revoke(creator.node.id)
    exchange(owner, writer)
    for space in (owner, writer):
        assert space.table("t").to_arrow().equals(source(2))


def test_create_table_refuses_a_transaction(space):
    with pytest.raises(ms.WrongState, match="commits by itself"), space.txn():
        space.create_table("t", [{"id": 1, "x": 1}], key="id")


def test_a_member_of_an_undone_load_names_a_remedy(space):
    table = space.create_table("t", [{"id": 1, "m": {"a": 1}}], key="id")
    space.undo(load=table.load([{"id": 2, "m": {"zip": 1}}], add_columns=True))
    with pytest.raises(ms.WrongType, match="another name"):
        table.load([{"id": 2, "m": {"zip": "007"}}], add_columns=True)
    table.load([{"id": 2, "m": {"code": "007"}}], add_columns=True)
    assert table[2]["m"]["code"] == "007"


def test_a_file_that_outgrows_a_member_names_a_remedy(space, tmp_path):
    table = space.create_table("t", [{"id": 1, "m": {"n": 1, "s": "a"}}], key="id")
    (tmp_path / "a.jsonl").write_text('{"id": 2, "m": {"n": 1.5}}\n')
    with pytest.raises(ms.WrongType, match="widen the member"):
        table.load(tmp_path / "a.jsonl")
    space.table("t", {"m": "struct[n:f8,s:str]"}, widen=True).load(tmp_path / "a.jsonl")
