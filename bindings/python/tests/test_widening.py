# SPDX-License-Identifier: Apache-2.0
"""A number becomes text and a required column nullable, and a widening changes nothing else."""

import contextlib
import datetime as dt

import pytest

import meshsync as ms

pytestmark = pytest.mark.optional
OLD = {"zip": "i8", "n": "i8"}
TOKYO = "Asia/Tokyo"


@pytest.fixture(autouse=True)
def pa():
    return pytest.importorskip("pyarrow")


@pytest.fixture(params=["cells", "rows", "fields"])
def sites(request, tmp_path, exchange):
    """Two spaces that share a table, in each of the ways that rows are stored."""
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(ms.open(tmp_path / name, network=False)) for name in "01"]
        first = nodes[0].space("lab", version=2)
        first.upgrade(version=4 if request.param == "cells" else 3)
        first.create_table("t", [{"id": i, "zip": 10115 + i, "n": 0} for i in (1, 2)], key="id",
                           by_column=request.param == "fields")
        spaces = [first, nodes[1].join(first.invite())]
        exchange(*spaces)
        yield spaces


def to_text(space, name="t"):
    return space.table(name, {"zip": str}, widen=True)


def zips(table):
    found = table.to_arrow()["zip"].to_pylist()
    assert found == [row["zip"] for row in table.values()] and not table.clashes
    return found


def test_the_refusal_of_leading_zeros_names_the_remedy(space, tmp_path):
    (first := tmp_path / "first.csv").write_text("id,zip\n1,10115\n")
    (later := tmp_path / "later.csv").write_text("id,zip\n2,01067\n")
    table = space.create_table("t", first, key="id")
    with pytest.raises(ms.Error, match="str.*widen=True"):
        table.load(later)
    to_text(space)
    table.load(later)
    assert zips(table) == ["10115", "01067"]
    assert table.load(first).unchanged == 1


@pytest.mark.parametrize("value, text", [
    (True, "true"), (dt.date(2024, 1, 31), "2024-01-31"), (dt.time(9, 30), "09:30:00"),
    (dt.datetime(2024, 1, 31), "2024-01-31T00:00:00"), (dt.timedelta(hours=36), "PT129600S"),
    (dt.datetime(2024, 1, 31, 9, tzinfo=dt.UTC), "2024-01-31T09:00:00Z")])
@pytest.mark.parametrize("mode", ["update", "mirror"])
def test_times_and_booleans_become_text(space, pa, value, text, mode):
    old = space.create_table("t", pa.table({"id": [1], "zip": [value]}), key="id")
    kind = dict(old.columns_kinds)["zip"]
    to_text(space).load(pa.table({"id": [1], "zip": [value]}), mode=mode)
    space.table("t").load([{"id": 2, "zip": "soon"}])
    assert zips(space.table("t")) == [text, "soon"]
    assert space.table("t", {"zip": kind})[1] == {"zip": value}


def test_bytes_do_not_become_text(space):
    space.table("t", {"zip": bytes})
    with pytest.raises(ms.WrongType):
        to_text(space)


def test_text_needs_consent_and_does_not_turn_back(sites):
    with pytest.raises(ms.WrongType, match="set widen"):
        sites[0].table("t", {"zip": str})
    to_text(sites[0])
    sites[0].table("t", {"zip": "f8"}, widen=True)[3] = {"zip": 2.5}
    assert zips(sites[0].table("t")) == ["10116", "10117", "2.5"]


def test_a_member_without_values_still_gets_its_type(space, pa):
    kind = pa.struct({"a": pa.int64(), "later": pa.null()})
    table = space.create_table("t", pa.table({"id": [1], "x": pa.array([{"a": 1}], kind)}),
                               key="id")
    space.table("t", {"x": "struct[a:str,later:str]"}, widen=True)
    table.load(pa.table({"id": [2], "x": [{"a": "01", "later": 5}]}))
    assert [row["x"] for row in table.values()] == [{"a": "1", "later": None},
                                                    {"a": "01", "later": 5}]


def test_a_program_with_the_old_type_goes_on(sites):
    old = sites[0].table("t", OLD)
    to_text(sites[0]).patch(2, {"zip": "01067"})
    old[3] = {"zip": 7, "n": 1}
    old.patch(2, {"n": 5})
    assert old[1] == sites[0].table("t", OLD)[1] == {"zip": 10116, "n": 0}
    with pytest.raises(ms.WrongType, match="01067.*current type"):
        old[2]
    table = sites[0].table("t")
    table[4] = {"zip": 8, "n": 1}
    assert zips(table) == ["10116", "01067", "7", "8"] and table[2]["n"] == 5
    assert list(table.find(zip="7")) == [3]


def test_concurrent_edits_with_both_types_merge(sites, exchange):
    here, there = to_text(sites[0]), sites[1].table("t")
    here.patch(1, {"zip": "01067"})
    there.patch(1, {"n": 1})
    there.patch(2, {"zip": 5})
    there[3] = {"zip": 6, "n": 0}
    sites[0].table("t").patch(2, {"n": 2})
    exchange(*sites)
    there.merge_conflicts()
    exchange(*sites)
    for space in sites:
        assert zips(table := space.table("t")) == ["01067", "5", "6"]
        assert [row["n"] for row in table.values()] == [1, 2, 0] and not list(space.conflicts())


def test_concurrent_widenings_end_in_text(sites, exchange):
    to_text(sites[0]).patch(1, {"zip": "01"})
    sites[1].table("t", {"zip": "f8"}, widen=True).patch(2, {"zip": 2.5})
    exchange(*sites)
    assert [zips(space.table("t")) for space in sites] == [["01", "2.5"]] * 2


def test_tags_keep_numbers_and_an_undo_keeps_text(sites):
    space, table = sites[0], sites[0].table("t")
    space.tag("before")
    edit = table.patch(1, {"zip": 1})
    to_text(space).patch(2, {"zip": "01067"})
    table.patch(1, {"n": 9})
    assert zips(space.at("before")["t"]) == [10116, 10117]
    space.undo(edit)
    assert table[1] == {"zip": "10116", "n": 9}
    space.undo(to="before")
    assert zips(table) == ["10116", "10117"]
    space.tag("text")
    space.drop("t")
    space.table("t", {"other": int})["k"] = {"other": 1}
    space.undo(to="text")
    assert zips(space.table("t")) == ["10116", "10117"]


@pytest.mark.parametrize("wide, narrow", ["tb", "bt"])
def test_a_branch_merges_whichever_side_was_widened(sites, wide, narrow):
    space = sites[0]
    space.branch("t", "b")
    to_text(space, wide).patch(1, {"zip": "01067"})
    space.table(wide).patch(2, {"n": 2})
    space.table(narrow).patch(1, {"n": 1})
    space.table(narrow).patch(2, {"zip": 5})
    assert not space.merge("b").conflicts
    assert list(space.table("t").values()) == [{"zip": "01067", "n": 1}, {"zip": "5", "n": 2}]
    space.branch("t", "again")
    assert zips(space.table("again")) == zips(space.table("t"))


def test_a_branch_with_its_own_text_does_not_widen_the_target(sites):
    space = sites[0]
    space.branch("t", "b")
    space.table("t", {"x": int}).patch(1, {"x": 1})
    space.table("b", {"x": str}).patch(2, {"x": "a"})
    with pytest.raises(ms.WrongType, match="one type in both"):
        space.merge("b")
    assert space.table("t")[1]["x"] == 1


def test_text_that_breaks_the_rules_is_refused(sites):
    space = sites[0]
    space.set_rules("t", {"properties": {"zip": {"type": "integer"}}})
    with pytest.raises(ms.Error, match="rules"):
        to_text(space)
    assert zips(space.table("t")) == [10116, 10117]


def test_a_required_column_becomes_nullable(sites, exchange, pa):
    inner = pa.struct([pa.field("m", pa.int64(), nullable=False)])
    schema = pa.schema([("id", pa.int64()),
                        pa.field("at", pa.timestamp("s", TOKYO), nullable=False),
                        ("s", inner), pa.field("kept", pa.int8(), nullable=False)])
    space = sites[0]
    table = space.create_table("r", pa.table([[1], [0], [{"m": 1}], [1]], schema), key="id")
    space.tag("before")
    space.branch("r", "b")
    with pytest.raises(ms.WrongType, match="make_nullable"):
        table[2] = {"kept": 2}
    with pytest.raises(ms.Invalid, match="key"):
        table.make_nullable("id")
    space.table("b").rename_column("at", "when")
    version = space.table("b").make_nullable("when")
    space.table("b")[2] = {"kept": 2}
    space.merge("b")
    space.undo(version)
    table.make_nullable("s")
    table.load([{"id": 3, "when": None, "s": {"m": None}, "kept": 3}])
    exchange(*sites)
    found = pa.table(sites[1].table("r"))
    assert found["when"].null_count == 2 and found.schema.field("when").type.tz == TOKYO
    assert [field.nullable for field in found.schema] == [True, True, True, False]
    assert space.at("before")["r"].to_arrow().schema == schema
